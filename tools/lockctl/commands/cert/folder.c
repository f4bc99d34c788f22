/* SPDX-License-Identifier: Apache-2.0
 *
 * folder.c -- see folder.h.
 */
#include "tools/lockctl/commands/cert/folder.h"

#include "libclient/shared/tls/crl.h"
#include "tools/lockctl/os/new_file.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define NO_CA "; create the CA first: lockctl cert ca"
#define DROPPED ".dropped" /* Not .pem, so that no script takes the file for a trusted one. */

static const struct {
    const char *name, *suffix; /* The name of the CA's file of this kind. */
    const char *noun;
} kinds[CERT_ITEMS] = {
    [CERT_CERTIFICATE] = {"ca", ".pem", "certificate"},
    [CERT_KEY] = {"ca", ".key", "key"},
    [CERT_LIST] = {"crl", ".pem", "list of revoked certificates"},
};

/* ------------------------------------------------------------------------ items */

static void *read_item(FILE *file, enum cert_item kind)
{
    return kind == CERT_CERTIFICATE ? (void *)PEM_read_X509(file, NULL, NULL, NULL)
           : kind == CERT_KEY       ? (void *)PEM_read_PrivateKey(file, NULL, NULL, NULL)
                                    : (void *)PEM_read_X509_CRL(file, NULL, NULL, NULL);
}

static bool print_item(FILE *file, enum cert_item kind, const void *item)
{
    return (kind == CERT_CERTIFICATE ? PEM_write_X509(file, item)
            : kind == CERT_KEY
                ? PEM_write_PKCS8PrivateKey(file, item, /* cipher= */ NULL, NULL, 0, NULL, NULL)
                : PEM_write_X509_CRL(file, item)) == 1;
}

static void free_item(enum cert_item kind, void *item)
{
    if (kind == CERT_CERTIFICATE) {
        X509_free(item);
    } else if (kind == CERT_KEY) {
        EVP_PKEY_free(item);
    } else {
        X509_CRL_free(item);
    }
}

static void free_items(enum cert_item kind, OPENSSL_STACK *items)
{
    while (OPENSSL_sk_num(items) > 0) {
        free_item(kind, OPENSSL_sk_pop(items));
    }
    OPENSSL_sk_free(items);
}

/* Inserts an item at the index `at`, or at the end for -1.  Takes ownership of the item, even
 * on failure. */
static bool insert(const struct cert_folder *f, OPENSSL_STACK **items, enum cert_item kind,
                   void *item, int at)
{
    *items = *items != NULL ? *items : OPENSSL_sk_new_null();
    if (*items == NULL || OPENSSL_sk_insert(*items, item, at) <= 0) {
        free_item(kind, item);
        print_error(f->ctl, f->dir, "out of memory");
        return false;
    }
    return true;
}

void cert_folder_free(struct cert_folder *folder)
{
    for (enum cert_item kind = 0; kind < CERT_ITEMS; kind++) {
        free_items(kind, folder->items[kind]);
    }
    if (folder->listing != NULL) {
        closedir(folder->listing);
    }
}

/* ------------------------------------------------------------------------ files */

bool cert_folder_path(const struct cert_folder *folder, const char *name, const char *suffix,
                      char ret_path[PATH_MAX])
{
    if (snprintf(ret_path, PATH_MAX, "%s/%s%s", folder->dir, name, suffix) >= PATH_MAX) {
        print_error(folder->ctl, name, "the path is too long");
        return false;
    }
    return true;
}

static bool fail(const struct cert_folder *f, const char *path, const char *hint)
{
    print_error(f->ctl, path, "%s%s", strerror(errno), errno == ENOENT ? hint : "");
    return false;
}

/* Reads the items of a file, which must have at least one.  `hint` extends the message for a
 * missing file. */
static bool read_file(const struct cert_folder *f, const char *path, enum cert_item kind,
                      const char *hint, OPENSSL_STACK **ret_items)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return fail(f, path, hint);
    }
    bool good = true;
    void *item = NULL;
    while (good && (item = read_item(file, kind)) != NULL) {
        good = insert(f, ret_items, kind, item, /* at= */ -1);
    }
    fclose(file);
    /* A damaged list must not get lost when the file is written again. */
    const bool damaged =
        kind == CERT_LIST && ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE;
    ERR_clear_error();
    if (good && (damaged || *ret_items == NULL)) {
        print_error(f->ctl, path,
                    damaged ? "a %s is damaged" : "it contains no %s in PEM format",
                    kinds[kind].noun);
        return false;
    }
    return good;
}

/* Replaces the file atomically.  Its content is `first`, unless that is NULL, and then all of
 * `others`. */
static bool write_path(const struct cert_folder *f, const char *path, enum cert_item kind,
                       const void *first, const OPENSSL_STACK *others)
{
    struct new_file new_file;
    const mode_t mode = S_IRUSR | S_IWUSR | (kind == CERT_KEY ? 0 : S_IRGRP | S_IROTH);
    FILE *file = new_file_begin(&new_file, path, mode) ? fdopen(new_file.fd, "w") : NULL;
    bool good = file != NULL && (first == NULL || print_item(file, kind, first));
    for (int i = 0; i < OPENSSL_sk_num(others) && good; i++) {
        good = print_item(file, kind, OPENSSL_sk_value(others, i));
    }
    good = (good && fflush(file) == 0 && new_file_publish(&new_file)) || fail(f, path, "");
    if (file != NULL) {
        fclose(file);
        new_file.fd = -1;
    }
    new_file_end(&new_file);
    return good;
}

/* Writes a file of the folder.  It replaces a symbolic link, and not the link's target, which
 * may belong to another subject. */
static bool write_file(const struct cert_folder *f, const char *name, enum cert_item kind,
                       const void *first, const OPENSSL_STACK *others)
{
    char path[PATH_MAX];
    return cert_folder_path(f, name, kinds[kind].suffix, path) &&
           write_path(f, path, kind, first, others);
}

static bool load(struct cert_folder *f, enum cert_item kind, const char *hint)
{
    char path[PATH_MAX];
    return cert_folder_path(f, kinds[kind].name, kinds[kind].suffix, path) &&
           read_file(f, path, kind, hint, &f->items[kind]);
}

/* Writes the CA's file of this kind.  It follows a symbolic link, because the key may be kept
 * on another disk, or the list may be shared. */
static bool save(const struct cert_folder *f, enum cert_item kind)
{
    char path[PATH_MAX], target[PATH_MAX];
    return cert_folder_path(f, kinds[kind].name, kinds[kind].suffix, path) &&
           write_path(f, realpath(path, target) != NULL ? target : path, kind,
                      /* first= */ NULL, f->items[kind]);
}

bool cert_folder_read_items(const struct cert_folder *folder, const char *path,
                            enum cert_item kind, OPENSSL_STACK **ret_items)
{
    return read_file(folder, path, kind, "", ret_items);
}

bool cert_folder_read(const struct cert_folder *folder, const char *name, X509 **ret_x509)
{
    char path[PATH_MAX];
    *ret_x509 = NULL;
    if (!cert_folder_path(folder, name, ".pem", path)) {
        return false;
    }
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return errno == ENOENT || fail(folder, path, "");
    }
    *ret_x509 = read_item(file, CERT_CERTIFICATE);
    const bool good = !ferror(file) || fail(folder, path, "");
    fclose(file);
    ERR_clear_error();
    return good;
}

static bool read_unexpired(const struct cert_folder *folder, const char *name, const char *suffix,
                           OPENSSL_STACK **ret_items)
{
    char path[PATH_MAX];
    if (!cert_folder_path(folder, name, suffix, path)) {
        return false;
    }
    if (access(path, F_OK) != 0) {
        return true;
    }
    const bool good = read_file(folder, path, CERT_CERTIFICATE, "", ret_items);
    for (int i = OPENSSL_sk_num(*ret_items) - 1; i >= 0; i--) {
        if (certificate_has_expired(OPENSSL_sk_value(*ret_items, i))) {
            X509_free(OPENSSL_sk_delete(*ret_items, i));
        }
    }
    return good;
}

bool cert_folder_read_superseded(const struct cert_folder *folder, const char *name,
                                 OPENSSL_STACK **ret_items)
{
    return read_unexpired(folder, name, CERT_SUPERSEDED, ret_items);
}

/* Adds a certificate to a file of earlier ones, and removes those that have expired. */
static bool archive(const struct cert_folder *f, const char *name, const char *suffix,
                    const X509 *x509)
{
    char path[PATH_MAX];
    OPENSSL_STACK *earlier = NULL;
    const bool good = cert_folder_path(f, name, suffix, path) &&
                      read_unexpired(f, name, suffix, &earlier) &&
                      write_path(f, path, CERT_CERTIFICATE, x509, earlier);
    free_items(CERT_CERTIFICATE, earlier);
    return good;
}

static bool keep_superseded(const struct cert_folder *f, const char *name)
{
    X509 *replaced = NULL;
    const bool good = cert_folder_read(f, name, &replaced) &&
                      (replaced == NULL || archive(f, name, CERT_SUPERSEDED, replaced));
    X509_free(replaced);
    return good;
}

bool cert_folder_write(const struct cert_folder *folder, const char *name,
                       const struct certificate *certificate)
{
    return keep_superseded(folder, name) &&
           write_file(folder, name, CERT_KEY, certificate->key, /* others= */ NULL) &&
           write_file(folder, name, CERT_CERTIFICATE, certificate->x509, /* others= */ NULL);
}

bool cert_folder_export(const struct cert_folder *folder, const char *name, const char *dir,
                        const char *new_name)
{
    const struct cert_folder to = {.ctl = folder->ctl, .dir = dir};
    bool good = write_file(&to, "ca", CERT_CERTIFICATE, NULL, folder->items[CERT_CERTIFICATE]) &&
                write_file(&to, "crl", CERT_LIST, NULL, folder->items[CERT_LIST]);
    for (enum cert_item kind = CERT_CERTIFICATE; good && kind <= CERT_KEY; kind++) {
        char path[PATH_MAX];
        OPENSSL_STACK *items = NULL;
        good = cert_folder_path(folder, name, kinds[kind].suffix, path) &&
               read_file(folder, path, kind, "", &items) &&
               write_file(&to, new_name, kind, OPENSSL_sk_value(items, 0), /* others= */ NULL);
        free_items(kind, items);
    }
    return good;
}

/* -------------------------------------------------------------------------- CAs */

/* Returns the CA with the index `at` among the CAs whose key is here, or {NULL, NULL} if there
 * are no more. */
static struct certificate own_ca(const struct cert_folder *f, int at)
{
    const OPENSSL_STACK *cas = f->items[CERT_CERTIFICATE], *keys = f->items[CERT_KEY];
    for (int k = 0; k < OPENSSL_sk_num(keys); k++) {
        struct certificate ca = {.key = OPENSSL_sk_value(keys, k)};
        for (int c = 0; c < OPENSSL_sk_num(cas) && ca.x509 == NULL; c++) {
            X509 *x509 = OPENSSL_sk_value(cas, c);
            ca.x509 = X509_check_private_key(x509, ca.key) == 1 ? x509 : NULL;
        }
        if (ca.x509 != NULL && at-- == 0) {
            return ca;
        }
    }
    return (struct certificate){.x509 = NULL};
}

/* Returns the index of a CA's revocation list, or -1 if it has none. */
static int find_list(const struct cert_folder *f, struct certificate ca)
{
    int at = OPENSSL_sk_num(f->items[CERT_LIST]) - 1;
    while (at >= 0 && X509_CRL_verify(OPENSSL_sk_value(f->items[CERT_LIST], at), ca.key) != 1) {
        at--;
    }
    return at;
}

bool cert_folder_lock(struct cert_folder *folder)
{
    folder->listing = folder->listing != NULL ? folder->listing : opendir(folder->dir);
    if (folder->listing == NULL) {
        return fail(folder, folder->dir, NO_CA);
    }
    (void)flock(dirfd(folder->listing), LOCK_EX); /* NFS can't lock a folder. */
    return true;
}

bool cert_folder_load(struct cert_folder *folder)
{
    char path[PATH_MAX];
    if (!cert_folder_lock(folder) || !load(folder, CERT_CERTIFICATE, NO_CA) ||
        !load(folder, CERT_KEY, "; only the holder of this key can make certificates")) {
        return false;
    }
    folder->newest = own_ca(folder, 0);
    if (folder->newest.x509 == NULL && cert_folder_path(folder, "ca", ".key", path)) {
        print_error(folder->ctl, path, "this is not the key of the CA beside it");
    }
    return folder->newest.x509 != NULL;
}

bool cert_folder_load_public(struct cert_folder *folder)
{
    return load(folder, CERT_CERTIFICATE, NO_CA) && load(folder, CERT_LIST, "");
}

bool cert_folder_load_lists(struct cert_folder *folder)
{
    return load(folder, CERT_LIST, "");
}

bool cert_folder_check_all_read(const struct cert_folder *folder)
{
    for (enum cert_item kind = 0; kind < CERT_ITEMS; kind++) {
        char path[PATH_MAX], line[128];
        if (!cert_folder_path(folder, kinds[kind].name, kinds[kind].suffix, path)) {
            return false;
        }
        FILE *file = fopen(path, "re");
        if (file == NULL) {
            return fail(folder, path, "");
        }
        int blocks = 0;
        while (fgets(line, sizeof line, file) != NULL) {
            /* openssl-ecparam(1) writes the name of the curve before a key. */
            blocks += strstr(line, "-----BEGIN ") != NULL && strstr(line, "PARAMETERS") == NULL;
        }
        fclose(file);
        if (blocks > OPENSSL_sk_num(folder->items[kind])) {
            print_error(folder->ctl, path,
                        "a PEM block is damaged or isn't a %s, and would be lost; repair it, or "
                        "move it to another file",
                        kinds[kind].noun);
            return false;
        }
    }
    return true;
}

struct certificate cert_folder_old_ca(const struct cert_folder *folder)
{
    return own_ca(folder, 1);
}

/* The key is written last: without it, the new CA can't issue a certificate. */
bool cert_folder_add_ca(struct cert_folder *folder, struct certificate ca, X509_CRL *list)
{
    void *const added[CERT_ITEMS] = {
        [CERT_CERTIFICATE] = ca.x509, [CERT_KEY] = ca.key, [CERT_LIST] = list};
    bool good = true;
    for (enum cert_item kind = 0; kind < CERT_ITEMS; kind++) {
        good = insert(folder, &folder->items[kind], kind, added[kind], /* at= */ 0) && good;
    }
    return good && save(folder, CERT_CERTIFICATE) && save(folder, CERT_LIST) &&
           save(folder, CERT_KEY);
}

/* The list is removed first: a replica doesn't start with the list of a CA that it lacks. */
bool cert_folder_drop_ca(struct cert_folder *folder, struct certificate ca)
{
    if (!archive(folder, "ca", DROPPED, ca.x509)) {
        return false;
    }
    for (int at = find_list(folder, ca); at >= 0; at = find_list(folder, ca)) {
        X509_CRL_free(OPENSSL_sk_delete(folder->items[CERT_LIST], at));
    }
    X509_free(OPENSSL_sk_delete_ptr(folder->items[CERT_CERTIFICATE], ca.x509));
    EVP_PKEY_free(OPENSSL_sk_delete_ptr(folder->items[CERT_KEY], ca.key));
    return save(folder, CERT_LIST) && save(folder, CERT_CERTIFICATE) && save(folder, CERT_KEY);
}

bool cert_folder_put_dropped_cas(const struct cert_folder *folder, const char *prefix, FILE *file)
{
    OPENSSL_STACK *cas = NULL;
    bool good = read_unexpired(folder, "ca", DROPPED, &cas);
    for (X509 *ca; (ca = OPENSSL_sk_pop(cas)) != NULL; X509_free(ca)) {
        unsigned char *der = NULL;
        const int size = i2d_X509(ca, &der);
        unsigned char *text = size > 0 ? malloc(EVP_ENCODE_LENGTH((size_t)size)) : NULL;
        if (text != NULL) {
            EVP_EncodeBlock(text, der, size);
            fprintf(file, "%s%s\n", prefix, (const char *)text);
        } else {
            print_error(folder->ctl, folder->dir, "out of memory");
            good = false;
        }
        free(text);
        OPENSSL_free(der);
    }
    OPENSSL_sk_free(cas);
    return good;
}

/* ------------------------------------------------------------------- revocation */

/* Returns the CA that issued the certificate, or {NULL, NULL} if that CA's key isn't here. */
static struct certificate find_issuer(const struct cert_folder *f, X509 *x509)
{
    struct certificate ca = f->newest;
    for (int at = 1; ca.x509 != NULL && X509_verify(x509, ca.key) != 1; at++) {
        ca = own_ca(f, at);
    }
    return ca;
}

bool cert_folder_has_issued(const struct cert_folder *folder, X509 *x509)
{
    return find_issuer(folder, x509).x509 != NULL;
}

/* Replaces the list with the index `at` by `longer`, which is NULL if it couldn't be made.  `path`
 * is for messages. */
static bool replace_list(struct cert_folder *f, const char *path, int at, X509_CRL *longer)
{
    X509_CRL *list = OPENSSL_sk_value(f->items[CERT_LIST], at);
    if (longer == NULL) {
        print_error(f->ctl, path, "%s", ERR_reason_error_string(ERR_peek_last_error()));
        return false;
    }
    (void)OPENSSL_sk_set(f->items[CERT_LIST], at, longer);
    X509_CRL_free(list);
    return true;
}

bool cert_folder_revoke(struct cert_folder *f, const char *path, X509 *revoked)
{
    const struct certificate ca = find_issuer(f, revoked);
    if (ca.x509 == NULL) {
        print_error(f->ctl, path, "the CA in %s didn't issue this certificate", f->dir);
        return false;
    }
    if (X509_cmp(revoked, ca.x509) == 0) {
        print_error(f->ctl, path, "this is the CA itself; to change it: lockctl cert new-ca");
        return false;
    }
    const int at = find_list(f, ca);
    if (at < 0) {
        print_error(f->ctl, path, "%s/crl.pem lacks the list of its CA; copy it from a replica",
                    f->dir);
        return false;
    }
    /* Older replicas need this entry even if a replica entry covers the certificate. */
    X509_CRL *list = OPENSSL_sk_value(f->items[CERT_LIST], at);
    return X509_CRL_get0_by_cert(list, /* ret= */ NULL, revoked) != 0 ||
           replace_list(f, path, at,
                        certificate_revoke(&ca, list, X509_get0_serialNumber(revoked)));
}

bool cert_folder_revoke_replica(struct cert_folder *f, const char *uri)
{
    const bool is_for_all = strcmp(strrchr(uri, '/'), "/*") == 0;
    ASN1_INTEGER *serial = tls_crl_replica_serial(uri);
    bool good = serial != NULL;
    if (!good) {
        print_error(f->ctl, f->dir, "out of memory");
    }
    for (int i = 0; good && own_ca(f, i).x509 != NULL; i++) {
        const struct certificate ca = own_ca(f, i);
        const int at = find_list(f, ca);
        if (at >= 0) {
            const X509_CRL *list = OPENSSL_sk_value(f->items[CERT_LIST], at);
            good = replace_list(f, f->dir, at,
                                is_for_all ? certificate_revoke_earlier(&ca, list, serial)
                                           : certificate_revoke(&ca, list, serial));
        }
    }
    ASN1_INTEGER_free(serial);
    return good;
}

time_t cert_folder_revoked_until(const struct cert_folder *f, const char *uri)
{
    char path[PATH_MAX];
    time_t until_s = 0;
    FILE *file = cert_folder_path(f, "crl", ".pem", path) ? fopen(path, "re") : NULL;
    if (file == NULL) {
        return 0;
    }
    ASN1_INTEGER *serial = tls_crl_replica_serial(uri);
    for (X509_CRL *list; serial != NULL && (list = read_item(file, CERT_LIST)) != NULL;) {
        X509_REVOKED *entry = NULL;
        struct tm date;
        if (X509_CRL_get0_by_serial(list, &entry, serial) == 1 &&
            ASN1_TIME_to_tm(X509_REVOKED_get0_revocationDate(entry), &date) == 1 &&
            timegm(&date) > until_s) {
            until_s = timegm(&date);
        }
        X509_CRL_free(list);
    }
    ASN1_INTEGER_free(serial);
    ERR_clear_error();
    fclose(file);
    return until_s;
}

bool cert_folder_revoke_own(struct cert_folder *folder, X509 *revoked)
{
    return !cert_folder_has_issued(folder, revoked) ||
           cert_folder_revoke(folder, folder->dir, revoked);
}

/* `at` is the index of the CA's list, or -1 if `other` becomes that list. */
static bool merge_into(struct cert_folder *folder, struct certificate ca, int at, X509_CRL *other)
{
    OPENSSL_STACK **lists = &folder->items[CERT_LIST];
    X509_CRL *merged =
        certificate_merge(&ca, at >= 0 ? OPENSSL_sk_value(*lists, at) : other, other);
    if (merged == NULL) {
        print_error(folder->ctl, folder->dir, "%s", ERR_reason_error_string(ERR_peek_last_error()));
        return false;
    }
    X509_CRL_free(OPENSSL_sk_delete(*lists, at));
    return insert(folder, lists, CERT_LIST, merged, at);
}

bool cert_folder_merge_list(struct cert_folder *folder, X509_CRL *other)
{
    struct certificate signer = folder->newest;
    for (int i = 1; signer.x509 != NULL && X509_CRL_verify(other, signer.key) != 1; i++) {
        signer = own_ca(folder, i);
    }
    bool good = true;
    /* The copy in which a replica was removed may have lacked the other CA. */
    for (int i = 0; good && signer.x509 != NULL && own_ca(folder, i).x509 != NULL; i++) {
        const struct certificate ca = own_ca(folder, i);
        const int at = find_list(folder, ca);
        good = (at < 0 && ca.x509 != signer.x509) || merge_into(folder, ca, at, other);
    }
    return good;
}

bool cert_folder_is_revoked(const struct cert_folder *folder, X509 *x509)
{
    const OPENSSL_STACK *lists = folder->items[CERT_LIST];
    for (int i = 0; i < OPENSSL_sk_num(lists); i++) {
        if (tls_crl_names(OPENSSL_sk_value(lists, i), x509)) {
            return true;
        }
    }
    return false;
}

bool cert_folder_write_lists(const struct cert_folder *folder)
{
    return save(folder, CERT_LIST);
}

int cert_folder_count_revoked(const struct cert_folder *folder, bool replicas)
{
    int count = 0;
    for (int i = 0; i < OPENSSL_sk_num(folder->items[CERT_LIST]); i++) {
        const STACK_OF(X509_REVOKED) *entries =
            X509_CRL_get_REVOKED(OPENSSL_sk_value(folder->items[CERT_LIST], i));
        for (int k = 0; k < sk_X509_REVOKED_num(entries); k++) {
            count += tls_crl_is_replica_entry(sk_X509_REVOKED_value(entries, k)) == replicas;
        }
    }
    return count;
}
