/* SPDX-License-Identifier: Apache-2.0
 *
 * history.c -- notices CAs and lists that admit certificates which earlier ones refused.
 *
 * Restoring an old file is how an operator undoes a mistaken revocation or the premature drop of a
 * CA.  A replica can't tell that from an accident, so it uses the file, and warns until the newer
 * file returns or the operator accepts the change.  Comparing replicas with each other isn't
 * enough, because all may have been given the same old file.
 *
 * A history never changes once it is made.  It is kept in two files of PEM blocks.  `cas` has the
 * CAs.  `readmitted` has the undone lists, and exists only while there is a warning, so deleting
 * it accepts the change, whether the replica runs or not, and forgets nothing else.
 */
#include "libclient/shared/tls/internal.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { DROPPED_MAX = 64, UNDONE_MAX = 8 };
enum { TRUSTED, DROPPED, CA_KINDS };

static const char *const labels[CA_KINDS] = {[TRUSTED] = "TRUSTED CA", [DROPPED] = "DROPPED CA"};

struct tls_history {
    atomic_uint references;
    /* The CAs whose certificates are admitted, in the order of their file, and the CAs that were
     * dropped, the last one first. */
    STACK_OF(X509) * cas[CA_KINDS];
    STACK_OF(X509_CRL) * undone; /* Earlier lists with entries that the lists in use lack. */
};

/* ----------------------------------------------------------------- lifetime */

static struct tls_history *new_history(void)
{
    struct tls_history *h = malloc(sizeof *h);
    if (h == NULL) {
        return NULL;
    }
    *h = (struct tls_history){.references = 1,
                              .cas = {sk_X509_new_null(), sk_X509_new_null()},
                              .undone = sk_X509_CRL_new_reserve(NULL, UNDONE_MAX)};
    if (h->cas[TRUSTED] == NULL || h->cas[DROPPED] == NULL || h->undone == NULL) {
        tls_history_release(h);
        return NULL;
    }
    return h;
}

struct tls_history *tls_history_share(struct tls_history *h)
{
    if (h != NULL) {
        atomic_fetch_add(&h->references, 1);
    }
    return h;
}

void tls_history_release(struct tls_history *h)
{
    if (h != NULL && atomic_fetch_sub(&h->references, 1) == 1) {
        sk_X509_pop_free(h->cas[TRUSTED], X509_free);
        sk_X509_pop_free(h->cas[DROPPED], X509_free);
        sk_X509_CRL_pop_free(h->undone, X509_CRL_free);
        free(h);
    }
}

/* The next two functions skip an item for which there is no room or no memory. */

static void add_ca(struct tls_history *h, size_t kind, X509 *ca)
{
    if (ca != NULL && (kind == TRUSTED || sk_X509_num(h->cas[kind]) < DROPPED_MAX) &&
        !tls_has_ca(h->cas[kind], ca)) {
        (void)X509_add_cert(h->cas[kind], ca, X509_ADD_FLAG_UP_REF);
    }
}

static void add_undone(struct tls_history *h, X509_CRL *crl)
{
    bool is_known = false;
    for (int i = 0; crl != NULL && i < sk_X509_CRL_num(h->undone); i++) {
        is_known |= X509_CRL_match(sk_X509_CRL_value(h->undone, i), crl) == 0;
    }
    if (crl != NULL && !is_known && sk_X509_CRL_num(h->undone) < UNDONE_MAX) {
        (void)X509_CRL_up_ref(crl);
        (void)sk_X509_CRL_push(h->undone, crl); /* The stack has room. */
    }
}

/* Returns a dropped CA that is trusted again, or NULL. */
static const X509 *find_returned(const struct tls_history *h)
{
    for (int i = 0; i < sk_X509_num(h->cas[DROPPED]); i++) {
        if (tls_has_ca(h->cas[TRUSTED], sk_X509_value(h->cas[DROPPED], i))) {
            return sk_X509_value(h->cas[DROPPED], i);
        }
    }
    return NULL;
}

/* -------------------------------------------------------------------- files */

static void read_block(struct tls_history *h, const char *label, const uint8_t *der, long size)
{
    if (strcmp(label, PEM_STRING_X509_CRL) == 0) {
        X509_CRL *crl = d2i_X509_CRL(NULL, &der, size);
        add_undone(h, crl);
        X509_CRL_free(crl);
        return;
    }
    X509 *ca = d2i_X509(NULL, &der, size);
    add_ca(h, strcmp(label, labels[DROPPED]) == 0 ? DROPPED : TRUSTED, ca);
    X509_free(ca);
}

static void read_file(struct tls_history *h, const char *path)
{
    FILE *file = fopen(path, "re");
    char *label = NULL, *header = NULL;
    uint8_t *der = NULL;
    long size = 0;
    while (file != NULL && PEM_read(file, &label, &header, &der, &size) == 1) {
        read_block(h, label, der, size);
        OPENSSL_free(label);
        OPENSSL_free(header);
        OPENSSL_free(der);
    }
    if (file != NULL) {
        fclose(file);
    }
    ERR_clear_error();
}

struct tls_history *tls_history_read(const char *cas, const char *readmitted)
{
    struct tls_history *h = new_history();
    if (h != NULL) {
        read_file(h, cas);
        read_file(h, readmitted);
    }
    return h;
}

static bool write_ca(BIO *pem, const char *label, const X509 *ca)
{
    uint8_t *der = NULL;
    const int size = i2d_X509(ca, &der);
    const bool good = size > 0 && PEM_write_bio(pem, label, /* hdr= */ "", der, size) > 0;
    OPENSSL_free(der);
    return good;
}

static bool write_cas(const struct tls_history *h, const char *path)
{
    BIO *pem = BIO_new(BIO_s_mem());
    bool good = pem != NULL;
    for (size_t kind = 0; kind < CA_KINDS; kind++) {
        for (int i = 0; good && i < sk_X509_num(h->cas[kind]); i++) {
            good = write_ca(pem, labels[kind], sk_X509_value(h->cas[kind], i));
        }
    }
    good = good && tls_save(path, pem);
    BIO_free(pem);
    return good;
}

static bool write_readmitted(const struct tls_history *h, const char *path)
{
    if (!tls_history_warns(h)) {
        return unlink(path) == 0 || errno == ENOENT;
    }
    BIO *pem = BIO_new(BIO_s_mem());
    /* Without the title, the file could be empty, and tls_save() wouldn't create it. */
    bool good = pem != NULL && BIO_puts(pem, "A record of readmitted certificates\n") > 0;
    for (int i = 0; good && i < sk_X509_CRL_num(h->undone); i++) {
        good = PEM_write_bio_X509_CRL(pem, sk_X509_CRL_value(h->undone, i)) == 1;
    }
    good = good && tls_save(path, pem);
    BIO_free(pem);
    return good;
}

bool tls_history_write(const struct tls_history *h, const char *cas, const char *readmitted)
{
    /* In the other order, a crash in between would look like the operator's acceptance. */
    return write_readmitted(h, readmitted) && write_cas(h, cas);
}

/* ------------------------------------------------------------------ changes */

/* Whether the CA with the index `at` of `before` is dropped.  Two changes that remove a CA don't
 * count, because the CA is expected to return: a wrong file that replaces all CAs, and the rollback
 * of a change of the CA, which removes the file's first and newest CA. */
static bool is_dropped(STACK_OF(X509) * before, int at, STACK_OF(X509) * after)
{
    const X509 *ca = sk_X509_value(before, at);
    bool has_successor = false;
    if (tls_has_ca(after, ca)) {
        return false;
    }
    for (int i = 0; !has_successor && i < sk_X509_num(before); i++) {
        const X509 *other = sk_X509_value(before, i);
        has_successor = tls_has_ca(after, other) &&
                        (at > 0 || tls_term_of(other).from_s > tls_term_of(ca).from_s);
    }
    return has_successor;
}

static void add_lacking(struct tls_history *h, STACK_OF(X509_CRL) * crls, const struct tls_lists *l)
{
    for (int i = 0; i < sk_X509_CRL_num(crls); i++) {
        if (tls_lists_compare(l, sk_X509_CRL_value(crls, i)) == TLS_LISTS_LACK_ENTRY) {
            add_undone(h, sk_X509_CRL_value(crls, i));
        }
    }
}

struct tls_history *tls_history_next(const struct tls_history *before,
                                     STACK_OF(X509_CRL) * earlier, const struct tls_context *c)
{
    struct tls_history *h = new_history();
    if (h == NULL) {
        return NULL;
    }
    for (int i = 0; i < sk_X509_num(c->cas); i++) {
        if (tls_lists_cover_ca(c->lists, sk_X509_value(c->cas, i))) {
            add_ca(h, TRUSTED, sk_X509_value(c->cas, i));
        }
    }
    for (int i = 0; i < sk_X509_num(before->cas[TRUSTED]); i++) {
        if (is_dropped(before->cas[TRUSTED], i, c->cas)) {
            add_ca(h, DROPPED, sk_X509_value(before->cas[TRUSTED], i));
        }
    }
    for (int i = 0; i < sk_X509_num(before->cas[DROPPED]); i++) {
        add_ca(h, DROPPED, sk_X509_value(before->cas[DROPPED], i));
    }
    add_lacking(h, before->undone, c->lists);
    add_lacking(h, earlier, c->lists);
    ERR_clear_error();
    return h;
}

struct tls_history *tls_history_accept(const struct tls_history *before)
{
    struct tls_history *h = new_history();
    for (size_t kind = 0; h != NULL && kind < CA_KINDS; kind++) {
        for (int i = 0; i < sk_X509_num(before->cas[kind]); i++) {
            X509 *ca = sk_X509_value(before->cas[kind], i);
            if (kind == TRUSTED || !tls_has_ca(before->cas[TRUSTED], ca)) {
                add_ca(h, kind, ca);
            }
        }
    }
    return h;
}

/* ----------------------------------------------------------------- warnings */

bool tls_history_warns(const struct tls_history *h)
{
    return sk_X509_CRL_num(h->undone) > 0 || find_returned(h) != NULL;
}

void tls_history_describe(const struct tls_history *h, enum tls_problem kind,
                          const char *readmitted, char ret_text[TLS_ERROR_MAX])
{
    const X509 *returned = kind == TLS_PROBLEM_RETURNED ? find_returned(h) : NULL;
    char name[TLS_NAMES_MAX] = "";
    if (kind == TLS_PROBLEM_UNDONE && sk_X509_CRL_num(h->undone) > 0) {
        snprintf(ret_text, TLS_ERROR_MAX,
                 "its revocation list lacks entries that an earlier one had, so it admits revoked "
                 "certificates; deliver the current crl.pem, or if you mean to admit them, delete "
                 "%.250s",
                 readmitted);
    } else if (returned != NULL) {
        X509_NAME_oneline(X509_get_subject_name(returned), name, sizeof name);
        snprintf(ret_text, TLS_ERROR_MAX,
                 "it admits the certificates of the CA %s, which was dropped; deliver the current "
                 "ca.pem, or if you mean to admit them, delete %.250s",
                 name, readmitted);
    }
}
