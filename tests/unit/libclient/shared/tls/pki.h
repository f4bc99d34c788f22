/* SPDX-License-Identifier: Apache-2.0
 *
 * pki.h -- a company's CAs, certificates and lists by name, and files made of them.
 */
#ifndef TESTS_UNIT_LIBCLIENT_SHARED_TLS_PKI_H
#define TESTS_UNIT_LIBCLIENT_SHARED_TLS_PKI_H

#include "libclient/shared/tls/crl.h"
#include "libclient/shared/tls/internal.h"

#include <openssl/pem.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))
#define EACH(row, rows)                                                                        \
    for (__typeof__(*(rows)) *row = (rows); row < (rows) + COUNT(rows); row++)
#define URI "lockd://c/replica/1"

enum { HOUR = 3600, DAY = 24 * HOUR };

struct made {
    const char *name, *issuer; /* `issuer` NULL: it signs itself. */
    bool ca;
    const char *subject; /* NULL: `name`. */
    const char *key_of;  /* NULL: it has a key of its own. */
    const char *curve, *usage, *extended, *names;
    long from_s, until_s; /* From now; `until_s` 0: an hour ago, for a year. */
    long serial;          /* 0: a unique one. */
    X509 *x509;
    EVP_PKEY *key;
};

static struct made certificates[] = {
    {.name = "root", .ca = true},
    {.name = "mid", .issuer = "root", .ca = true},
    {.name = "low", .issuer = "mid", .ca = true},
    {.name = "side", .issuer = "root", .ca = true},
    {.name = "other", .ca = true},
    {.name = "root-rekeyed", .ca = true, .subject = "root"},
    {.name = "mid-rekeyed", .issuer = "root", .ca = true, .subject = "mid"},
    {.name = "root-renewed",
     .ca = true,
     .subject = "root",
     .key_of = "root",
     .until_s = 900 * DAY},
    {.name = "root-expired",
     .ca = true,
     .subject = "root",
     .key_of = "root",
     .from_s = -DAY,
     .until_s = -HOUR},
    {.name = "mid-expired",
     .issuer = "root",
     .ca = true,
     .subject = "mid",
     .key_of = "mid",
     .from_s = -DAY,
     .until_s = -HOUR},
    {.name = "mid-brief",
     .issuer = "root",
     .ca = true,
     .subject = "mid",
     .key_of = "mid",
     .from_s = -HOUR,
     .until_s = DAY},
    {.name = "mid-crossed", .issuer = "other", .ca = true, .subject = "mid", .key_of = "mid"},
    {.name = "root-crossed",
     .issuer = "other",
     .ca = true,
     .subject = "root",
     .key_of = "root"},
    {.name = "other-crossed",
     .issuer = "root",
     .ca = true,
     .subject = "other",
     .key_of = "other"},
    {.name = "ann", .issuer = "root", .serial = 1},
    {.name = "amy", .issuer = "root"},
    {.name = "bob", .issuer = "mid"},
    {.name = "ben", .issuer = "mid"},
    {.name = "cat", .issuer = "low"},
    {.name = "dan", .issuer = "root-rekeyed", .serial = 1},
    {.name = "eve", .issuer = "other"},
    {.name = "self"},
    {.name = "bob-expired", .issuer = "mid", .key_of = "bob", .from_s = -DAY, .until_s = -HOUR},
    {.name = "expired", .issuer = "root", .from_s = -DAY, .until_s = -HOUR},
    {.name = "early", .issuer = "root", .from_s = HOUR, .until_s = DAY},
    {.name = "server", .issuer = "root", .extended = "serverAuth"},
    {.name = "client", .issuer = "root", .extended = "clientAuth"},
    {.name = "encrypts", .issuer = "root", .usage = "keyEncipherment"},
    {.name = "koblitz", .issuer = "root", .curve = "secp256k1"},
    {.name = "elsewhere", .issuer = "root", .names = "DNS:b.example,URI:" URI},
    {.name = "nameless", .issuer = "root", .names = "DNS:a.example"},
    {.name = "below-ann", .issuer = "ann"},
    {.name = "recent", .issuer = "root", .from_s = -HOUR / 4, .until_s = DAY},
    {.name = "second", .issuer = "root", .names = "URI:lockd://c/replica/2"},
    {.name = "older", .ca = true, .from_s = -2 * DAY, .until_s = DAY},
    {.name = "newer", .ca = true, .from_s = -HOUR / 4, .until_s = DAY},
};

static char folder[] = "/tmp/lockd-unit-XXXXXX";

static inline struct made *named(const char *name)
{
    EACH(made, certificates)
    {
        if (strcmp(made->name, name) == 0) {
            return made;
        }
    }
    fail_msg("no certificate is named %s", name);
    abort();
}

static inline void extend(X509V3_CTX *context, X509 *x509, int id, const char *value)
{
    if (value != NULL) {
        X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, context, id, value);
        assert_true(extension != NULL && X509_add_ext(x509, extension, -1) == 1);
        X509_EXTENSION_free(extension);
    }
}

static inline void make(struct made *m)
{
    const struct made *issuer = m->issuer != NULL ? named(m->issuer) : m;
    X509 *x = m->x509 = X509_new();
    X509V3_CTX context;
    m->key = m->key_of != NULL ? EVP_PKEY_dup(named(m->key_of)->key)
                               : EVP_EC_gen(m->curve != NULL ? m->curve : "P-256");
    X509_set_version(x, X509_VERSION_3);
    ASN1_INTEGER_set(X509_get_serialNumber(x),
                     m->serial != 0 ? m->serial : 10 + m - certificates);
    X509_gmtime_adj(X509_getm_notBefore(x), m->until_s != 0 ? m->from_s : -HOUR);
    X509_gmtime_adj(X509_getm_notAfter(x), m->until_s != 0 ? m->until_s : 365 * DAY);
    X509_set_pubkey(x, m->key);
    X509_NAME_add_entry_by_txt(X509_get_subject_name(x), "CN", MBSTRING_UTF8,
                               (const uint8_t *)(m->subject != NULL ? m->subject : m->name), -1,
                               -1, 0);
    X509_set_issuer_name(x, X509_get_subject_name(issuer->x509));
    X509V3_set_ctx(&context, issuer->x509, x, NULL, NULL, 0);
    extend(&context, x, NID_subject_key_identifier, "hash");
    extend(&context, x, NID_authority_key_identifier, m->issuer != NULL ? "keyid" : NULL);
    extend(&context, x, NID_basic_constraints, m->ca ? "critical,CA:TRUE" : "CA:FALSE");
    extend(&context, x, NID_key_usage, m->usage);
    extend(&context, x, NID_ext_key_usage, m->extended);
    extend(&context, x, NID_subject_alt_name,
           m->ca              ? NULL
           : m->names != NULL ? m->names
                              : "DNS:a.example,URI:" URI);
    assert_true(X509_sign(x, issuer->key, EVP_sha256()) > 0);
}

static inline int pki_open(void **state)
{
    (void)state;
    EACH(made, certificates)
    {
        make(made);
    }
    return mkdtemp(folder) == NULL;
}

static inline int pki_close(void **state)
{
    char command[64];
    (void)state;
    EACH(made, certificates)
    {
        X509_free(made->x509);
        EVP_PKEY_free(made->key);
    }
    snprintf(command, sizeof command, "rm -r %s", folder);
    return system(command);
}

/* ------------------------------------------------------------------- files */

static inline void set_dates(X509_CRL *crl, long from_s, long until_s)
{
    ASN1_TIME *time = X509_gmtime_adj(NULL, from_s);
    X509_CRL_set1_lastUpdate(crl, time);
    X509_CRL_set1_nextUpdate(crl, X509_gmtime_adj(time, until_s));
    ASN1_TIME_free(time);
}

static inline void add_entry(X509_CRL *crl, ASN1_INTEGER *serial, ASN1_TIME *date)
{
    X509_REVOKED *entry = X509_REVOKED_new();
    X509_REVOKED_set_serialNumber(entry, serial);
    X509_REVOKED_set_revocationDate(entry, date);
    X509_CRL_add0_revoked(crl, entry);
}

static inline void add_to_list(X509_CRL *crl, const char *word)
{
    char value[64];
    if (strcmp(word, "+early") == 0) {
        set_dates(crl, 400 * DAY, 430 * DAY);
    } else if (strcmp(word, "+old") == 0) {
        set_dates(crl, -2 * DAY, -DAY);
    } else if (strcmp(word, "+delta") == 0) {
        ASN1_INTEGER *base = ASN1_INTEGER_new();
        assert_int_equal(X509_CRL_add1_ext_i2d(crl, NID_delta_crl, base, 1, 0), 1);
        ASN1_INTEGER_free(base);
    } else if (strcmp(word, "+replica") == 0) {
        ASN1_INTEGER *serial = tls_crl_replica_serial(URI);
        ASN1_TIME *date = X509_gmtime_adj(NULL, -HOUR / 2);
        add_entry(crl, serial, date);
        ASN1_INTEGER_free(serial);
        ASN1_TIME_free(date);
    } else if (word[0] == '@') {
        X509V3_CTX context;
        X509V3_set_ctx(&context, NULL, NULL, NULL, crl, 0);
        snprintf(value, sizeof value, "critical,fullname:URI:http://a.example/%s", word + 1);
        X509_EXTENSION *part =
            X509V3_EXT_conf_nid(NULL, &context, NID_issuing_distribution_point, value);
        assert_true(part != NULL && X509_CRL_add_ext(crl, part, -1) == 1);
        X509_EXTENSION_free(part);
    } else if (word[0] != '+') {
        add_entry(crl, X509_get_serialNumber(named(word)->x509),
                  X509_getm_notBefore(named(word)->x509));
    }
}

/* "CA:WORD:WORD" is a list of that CA.  A word is a revoked certificate, @ and the name of a
 * distribution point, +early, +old, +delta, +forged or +der.  +replica revokes URI as of half an
 * hour ago, and with +lockctl the list lasts as long as its CA. */
static inline void write_list(FILE *file, char *words)
{
    const bool forged = strstr(words, "+forged") != NULL, der = strstr(words, "+der") != NULL;
    const bool by_lockctl = strstr(words, "+lockctl") != NULL;
    const struct made *ca = named(strsep(&words, ":"));
    X509_CRL *crl = X509_CRL_new();
    AUTHORITY_KEYID id = {.keyid = (ASN1_OCTET_STRING *)X509_get0_subject_key_id(ca->x509)};
    X509_CRL_set_version(crl, X509_CRL_VERSION_2);
    X509_CRL_set_issuer_name(crl, X509_get_subject_name(ca->x509));
    X509_CRL_add1_ext_i2d(crl, NID_authority_key_identifier, &id, 0, 0);
    set_dates(crl, -HOUR, 30 * DAY);
    while (words != NULL && *words != '\0') {
        add_to_list(crl, strsep(&words, ":"));
    }
    if (by_lockctl) {
        X509_CRL_set1_nextUpdate(crl, X509_get0_notAfter(ca->x509));
    }
    assert_true(X509_CRL_sign(crl, forged ? named("self")->key : ca->key, EVP_sha256()) > 0);
    assert_int_equal(der ? i2d_X509_CRL_fp(file, crl) : PEM_write_X509_CRL(file, crl), 1);
    X509_CRL_free(crl);
}

/* Writes a file of certificates, lists, and keys ("NAME.key"); NULL: none.  Returns its path,
 * which lasts for 15 more calls. */
static inline const char *file_of(const char *name, const char *items)
{
    static char paths[16][64];
    static unsigned calls;
    char *path = paths[calls++ % COUNT(paths)], text[200], *rest = text, next[80];
    if (items == NULL) {
        return NULL;
    }
    snprintf(path, sizeof paths[0], "%s/%s", folder, name);
    snprintf(next, sizeof next, "%s.%u", path, calls);
    snprintf(text, sizeof text, "%s", items);
    FILE *file = fopen(next, "we");
    assert_non_null(file);
    if (strstr(items, "+der") == NULL) { /* The size shows the change, whatever the clock. */
        fprintf(file, "%*s\n", (int)calls, "text");
    }
    for (char *item = NULL; (item = strsep(&rest, " ")) != NULL;) {
        if (strchr(item, ':') != NULL) {
            write_list(file, item);
        } else if (strchr(item, '.') != NULL) {
            PEM_write_PrivateKey(file, named(strsep(&item, "."))->key, NULL, NULL, 0, NULL,
                                 NULL);
        } else {
            PEM_write_X509(file, named(item)->x509);
        }
    }
    assert_true(fclose(file) == 0 && rename(next, path) == 0);
    return path;
}

/* The key is in `own`, or else that of its first certificate. */
static inline struct tls_files files_of(const char *own, const char *ca, const char *crl)
{
    char key[64];
    snprintf(key, sizeof key, "%.*s.key", (int)strcspn(own, " "), own);
    return (struct tls_files){.cert = file_of("cert", own),
                              .key = file_of("key", strchr(own, '.') != NULL ? own : key),
                              .ca = file_of("ca", ca),
                              .crl = file_of("crl", crl)};
}

static inline struct tls_context *context_of(const char *own, const char *ca, const char *crl)
{
    char error[TLS_ERROR_MAX];
    const struct tls_files files = files_of(own, ca, crl);
    struct tls_context *context = tls_context_new(&files, error);
    if (context == NULL) {
        fail_msg("%s, %s, %s: %s", own, ca, crl, error);
    }
    return context;
}

/* -------------------------------------------------------------- handshakes */

static inline bool pass(struct tls_stream *from, struct tls_stream *to)
{
    static char content[4 * TLS_HELD_MAX];
    size_t size = 0;
    const void *output = tls_stream_output(from, &size);
    if (size > 0) {
        (void)tls_stream_receive(to, output, size, content);
        tls_stream_sent(from, size);
    }
    return size > 0;
}

/* Returns the accepting stream.  Uses `*ticket`, or sets it; `ticket` may be NULL. */
static inline struct tls_stream *meet(struct tls_context *server, struct tls_context *client,
                                      struct tls_ticket **ticket)
{
    struct tls_stream *accepts = tls_stream_accept(server);
    struct tls_stream *connects =
        tls_stream_connect(client, "a.example", NULL, ticket != NULL ? *ticket : NULL);
    while (pass(connects, accepts) || pass(accepts, connects)) {
    }
    if (ticket != NULL && *ticket == NULL) {
        *ticket = tls_stream_take_ticket(connects);
    }
    tls_stream_free(connects);
    return accepts;
}

/* Why the handshake fails, or "".  Valid until the next call. */
static inline const char *refusal_of(struct tls_context *server, struct tls_context *client)
{
    static char why[TLS_WHY_MAX];
    struct tls_stream *stream = meet(server, client, /* ticket= */ NULL);
    assert_int_not_equal(tls_stream_state(stream), TLS_HANDSHAKING);
    snprintf(why, sizeof why, "%s", tls_stream_why(stream));
    tls_stream_free(stream);
    return why;
}

/* Does the text have `expected` in it, or are both empty? */
static inline bool fits(const char *text, const char *expected)
{
    return expected[0] == '\0' ? text[0] == '\0' : strstr(text, expected) != NULL;
}

#endif
