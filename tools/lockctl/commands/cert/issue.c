/* SPDX-License-Identifier: Apache-2.0
 *
 * issue.c -- see issue.h.
 */
#include "tools/lockctl/commands/cert/issue.h"

#include "libclient/shared/tls/secret.h"
#include "libclient/shared/tls/tls.h"

#include <arpa/inet.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum {
    CA_DAYS = 3650,
    DAYS = 365,
    NAME_MAX_BYTES = 64, /* The longest common name. */
    NAMES_MAX_BYTES = 4096,
    URI_SIZE = 96,
    KEY_MIN_BYTES = 64, /* An Ed25519 key in base64. */
};

#define REPLICA_URI "lockd://%s/replica/%u"
#define ALL_REPLICAS_URI "lockd://%s/replica/*"

/* ------------------------------------------------------------------------- names */

bool cert_is_principal(const char *name)
{
    const size_t size = strlen(name);
    for (const char *c = name; *c != 0; c++) {
        if (*c <= ' ' || *c > '~' || *c == '#' || *c == '/') {
            return false;
        }
    }
    return size > 0 && size <= NAME_MAX_BYTES && name[0] != '.';
}

bool cert_check_cell(const struct lockctl *ctl, const char *name)
{
    if (name[0] == 0 || strlen(name) > CERT_CELL_MAX_BYTES ||
        strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != strlen(name)) {
        usage_error(ctl, "the name of a cell has up to %d characters: a-z, digits, -, _ and .",
                    CERT_CELL_MAX_BYTES);
        return false;
    }
    return true;
}

bool cert_check_path(const struct lockctl *ctl, const char *what, const char *path)
{
    /* The path of a folder that can be made may look like a key by chance. */
    char parent[PATH_MAX];
    const char *name = strrchr(path, '/') != NULL ? strrchr(path, '/') + 1 : path;
    snprintf(parent, sizeof parent, "%.*s.", (int)(name - path), path);
    const bool can_be_made = strlen(name) < KEY_MIN_BYTES && access(parent, F_OK) == 0;
    if (!can_be_made && secret_path(path) != path) {
        usage_error(ctl, "%s takes a path, and this looks like a key or certificate itself",
                    what);
        return false;
    }
    return true;
}

bool cert_take_folder(const struct option_input *in)
{
    return store_text(in) && cert_check_path(in->ctl, in->name, in->argument);
}

static const char *const dns_characters =
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._*";

/* Appends a host to a value of subjectAltName.  Returns false, with a message, if the host is
 * invalid or doesn't fit. */
static bool add_host(const struct lockctl *ctl, const char *host, char names[NAMES_MAX_BYTES])
{
    unsigned char address[sizeof(struct in6_addr)];
    const bool numeric =
        inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1;
    const size_t size = strlen(names);
    if (!numeric && (host[0] == 0 || strspn(host, dns_characters) != strlen(host))) {
        usage_error(ctl,
                    "a HOST is neither a DNS name nor an address; give it without its port");
        return false;
    }
    const int added =
        snprintf(names + size, NAMES_MAX_BYTES - size, ",%s:%s", numeric ? "IP" : "DNS", host);
    if (added < 0 || (size_t)added >= NAMES_MAX_BYTES - size) {
        usage_error(ctl, "there are too many hosts");
        return false;
    }
    return true;
}

/* ---------------------------------------------------------------------- subjects */

static bool equals(const ASN1_STRING *string, const char *text)
{
    return (size_t)ASN1_STRING_length(string) == strlen(text) &&
           memcmp(ASN1_STRING_get0_data(string), text, strlen(text)) == 0;
}

/* Whether the certificate belongs to `subject`.  As for a principal, the common name counts
 * only without URIs and DNS names. */
static bool is_for(const X509 *x509, const char *subject)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(x509, NID_subject_alt_name, NULL, NULL);
    bool has_names = false, found = false;
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        int type = 0;
        const ASN1_STRING *name =
            GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &type);
        if (type == GEN_URI || type == GEN_DNS) {
            has_names = true;
            found = found || equals(name, subject);
        }
    }
    GENERAL_NAMES_free(names);
    const X509_NAME *own = X509_get_subject_name(x509);
    const int at = X509_NAME_get_index_by_NID(own, NID_commonName, /* lastpos= */ -1);
    return has_names || at < 0
               ? found
               : equals(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(own, at)), subject);
}

/* Like cert_find_client(), but prints nothing for EXIT_CONFLICT. */
static enum exit_code find(const struct cert_folder *f, const char *file, const char *subject,
                           X509 **ret_x509)
{
    if (!cert_folder_read(f, file, ret_x509)) {
        return EXIT_OTHER;
    }
    if (*ret_x509 != NULL && !is_for(*ret_x509, subject)) {
        X509_free(*ret_x509);
        *ret_x509 = NULL;
        return EXIT_CONFLICT;
    }
    return EXIT_DONE;
}

static enum exit_code explain(const struct cert_folder *f, const char *file,
                              const char *subject, enum exit_code code)
{
    if (code == EXIT_CONFLICT) {
        print_error(f->ctl, subject,
                    "%s/%s.pem is the certificate of a different subject; move it and its key away",
                    f->dir, file);
    }
    return code;
}

bool cert_revoke_replica(struct cert_folder *folder, const char *cell, uint16_t id)
{
    char uri[URI_SIZE];
    snprintf(uri, sizeof uri, REPLICA_URI, cell, id);
    return cert_folder_revoke_replica(folder, uri);
}

bool cert_revoke_cell(struct cert_folder *folder, const char *cell)
{
    char uri[URI_SIZE];
    snprintf(uri, sizeof uri, ALL_REPLICAS_URI, cell);
    return cert_folder_revoke_replica(folder, uri);
}

enum exit_code cert_find_replica(const struct cert_folder *folder, const char *cell,
                                 uint16_t id, char ret_file[CERT_FILE_SIZE], X509 **ret_x509)
{
    char uri[URI_SIZE], short_file[CERT_FILE_SIZE];
    snprintf(uri, sizeof uri, REPLICA_URI, cell, id);
    snprintf(short_file, sizeof short_file, "replica-%u", id);
    snprintf(ret_file, CERT_FILE_SIZE, "replica-%u-%s", id, cell);
    const enum exit_code by_cell = find(folder, ret_file, uri, ret_x509);
    if (*ret_x509 != NULL || by_cell == EXIT_OTHER) {
        return by_cell;
    }
    const enum exit_code by_id = find(folder, short_file, uri, ret_x509);
    if (by_id == EXIT_CONFLICT) {
        return explain(folder, ret_file, uri, by_cell);
    }
    memcpy(ret_file, short_file, sizeof short_file);
    return by_id;
}

enum exit_code cert_find_client(const struct cert_folder *folder, const char *name,
                                char ret_file[CERT_FILE_SIZE], X509 **ret_x509)
{
    snprintf(ret_file, CERT_FILE_SIZE, "client-%s", name);
    return explain(folder, ret_file, name, find(folder, ret_file, name, ret_x509));
}

/* ------------------------------------------------------------------ certificates */

static enum exit_code openssl_failed(const struct cert_folder *f, const char *file)
{
    print_error(f->ctl, file, "%s", ERR_reason_error_string(ERR_peek_last_error()));
    return EXIT_OTHER;
}

enum exit_code cert_issue_ca(struct cert_folder *folder, int days)
{
    struct certificate ca = {.x509 = NULL};
    X509_CRL *crl = NULL;
    if (!certificate_make_ca(days > 0 ? days : CA_DAYS, &ca) ||
        (crl = certificate_revoke(&ca, NULL, NULL)) == NULL) {
        certificate_free(&ca);
        return openssl_failed(folder, "ca");
    }
    if (!cert_folder_add_ca(folder, ca, crl)) {
        return EXIT_OTHER;
    }
    folder->newest = ca;
    return EXIT_DONE;
}

/* Renames a file to the first free name of FILE.old, FILE.old.2 and so on.  Replacing a symbolic
 * link or an empty file loses nothing. */
static bool set_aside(const struct cert_folder *f, const char *path)
{
    char kept[PATH_MAX + sizeof ".old.4294967295"];
    struct stat status;
    if (lstat(path, &status) != 0 || !S_ISREG(status.st_mode) || status.st_size == 0) {
        return true;
    }
    snprintf(kept, sizeof kept, "%s.old", path);
    for (unsigned number = 2; lstat(kept, &status) == 0; number++) {
        snprintf(kept, sizeof kept, "%s.old.%u", path, number);
    }
    if (rename(path, kept) != 0) {
        print_error(f->ctl, path, "%s", strerror(errno));
        return false;
    }
    print_error(f->ctl, path, "warning: it isn't from this folder's CA, and is kept as %s", kept);
    return true;
}

static bool has_key_of(const char *path, const X509 *x509)
{
    char no_passphrase[] = ""; /* Otherwise OpenSSL would prompt for one. */
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    EVP_PKEY *key = PEM_read_PrivateKey(file, NULL, NULL, no_passphrase);
    const bool matches = key != NULL && X509_check_private_key(x509, key) == 1;
    EVP_PKEY_free(key);
    fclose(file);
    return matches;
}

/* A renewal replaces only a certificate from this folder, and that certificate's key.  Any other
 * key may be waiting for its certificate, or be in use with a different CA. */
static bool keep_foreign_files(const struct cert_folder *f, const char *file)
{
    char pem[PATH_MAX], key[PATH_MAX];
    X509 *x509 = NULL;
    bool good = cert_folder_path(f, file, ".pem", pem) && cert_folder_path(f, file, ".key", key) &&
                cert_folder_read(f, file, &x509);
    const bool own = x509 != NULL && cert_folder_has_issued(f, x509);
    good = good && ((own && has_key_of(key, x509)) || set_aside(f, key)) &&
           (own || set_aside(f, pem));
    X509_free(x509);
    return good;
}

/* Creates a certificate and writes its files.  `names` is NULL for a client.  The certificate
 * begins no earlier than `from_s`. */
static enum exit_code issue(const struct cert_folder *f, const char *file, const char *name,
                            const char *names, time_t from_s, int days)
{
    struct certificate made;
    if (!certificate_make(&f->newest, name, names, /* serves= */ names != NULL,
                          days > 0 ? days : DAYS, &made) ||
        !certificate_postpone(&f->newest, made.x509, from_s)) {
        certificate_free(&made);
        return openssl_failed(f, file);
    }
    const bool written = keep_foreign_files(f, file) && cert_folder_write(f, file, &made);
    certificate_free(&made);
    return written ? EXIT_DONE : EXIT_OTHER;
}

/* Returns the time from which a new certificate escapes the replica's revocation by name, or 0.
 * Warns unless the certificate `before`, which may be NULL, has already escaped it. */
static time_t readmit(const struct cert_folder *folder, const char *cell, uint16_t id,
                      const X509 *before)
{
    char uri[URI_SIZE];
    snprintf(uri, sizeof uri, REPLICA_URI, cell, id);
    const time_t until_s = cert_folder_revoked_until(folder, uri);
    if (until_s != 0 &&
        (before == NULL || ASN1_TIME_cmp_time_t(X509_get0_notBefore(before), until_s) < 0)) {
        print_error(folder->ctl, uri,
                    "warning: this replica was removed or revoked by name, and the new certificate "
                    "admits it again; if its host has left the cell, don't deliver that "
                    "certificate, and use lockctl setup --remove");
    }
    while (until_s == time(NULL) + 1) { /* A new entry is dated a second ahead. */
        usleep(50000);
    }
    snprintf(uri, sizeof uri, ALL_REPLICAS_URI, cell);
    const time_t all_until_s = cert_folder_revoked_until(folder, uri);
    return until_s > all_until_s ? until_s : all_until_s;
}

enum exit_code cert_issue_replica(struct cert_folder *folder, const struct cert_replica *replica,
                                  int days, char ret_file[CERT_FILE_SIZE])
{
    const char *cell = replica->cell;
    const uint16_t id = replica->id;
    char names[NAMES_MAX_BYTES], name[NAME_MAX_BYTES + 1];
    snprintf(name, sizeof name, "replica %u of %.40s", id, cell);
    const int size = snprintf(names, sizeof names, "URI:" REPLICA_URI, cell, id);
    if (replica->read_only) {
        snprintf(names + size, sizeof names - (size_t)size, ",URI:" TLS_READ_ONLY_URI, cell, id);
    }
    for (const char *const *hosts = replica->hosts; *hosts != NULL; hosts++) {
        if (!add_host(folder->ctl, *hosts, names)) {
            return EXIT_USAGE;
        }
    }
    if (folder->newest.x509 == NULL && !cert_folder_load(folder)) {
        return EXIT_OTHER;
    }
    X509 *before = NULL;
    const enum exit_code code = cert_find_replica(folder, cell, id, ret_file, &before);
    const time_t from_s = code == EXIT_DONE ? readmit(folder, cell, id, before) : 0;
    X509_free(before);
    return code != EXIT_DONE ? code : issue(folder, ret_file, name, names, from_s, days);
}

enum exit_code cert_issue_client(struct cert_folder *folder, const char *name, int days,
                                 char ret_file[CERT_FILE_SIZE])
{
    if (folder->newest.x509 == NULL && !cert_folder_load(folder)) {
        return EXIT_OTHER;
    }
    X509 *before = NULL;
    const enum exit_code code = cert_find_client(folder, name, ret_file, &before);
    X509_free(before);
    return code != EXIT_DONE
               ? code
               : issue(folder, ret_file, name, /* names= */ NULL, /* from_s= */ 0, days);
}
