/* SPDX-License-Identifier: Apache-2.0
 *
 * revoke.c -- see revoke.h.
 */
#include "tools/lockctl/commands/cert/revoke.h"

#include "libclient/shared/tls/crl.h"

#include <fnmatch.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* ------------------------------------------------------------------ predecessors */

/* The other valid certificates of a subject. */
struct relatives {
    X509 *x509;
    STACK_OF(X509) * earlier; /* Owned. */
    bool has_later;
};

/* Replicas of cells with long names differ only in their URI, which is their first name. */
static bool is_same_subject(const X509 *one, const X509 *other)
{
    GENERAL_NAMES *a = X509_get_ext_d2i(one, NID_subject_alt_name, NULL, NULL);
    GENERAL_NAMES *b = X509_get_ext_d2i(other, NID_subject_alt_name, NULL, NULL);
    GENERAL_NAME *first = sk_GENERAL_NAME_value(a, 0);
    const bool same = X509_subject_name_cmp(one, other) == 0 &&
                      (first == NULL || first->type != GEN_URI ||
                       GENERAL_NAME_cmp(first, sk_GENERAL_NAME_value(b, 0)) == 0);
    GENERAL_NAMES_free(a);
    GENERAL_NAMES_free(b);
    return same;
}

static int find_certificate(const STACK_OF(X509) * all, const X509 *x509)
{
    int at = sk_X509_num(all) - 1;
    while (at >= 0 && X509_cmp(sk_X509_value(all, at), x509) != 0) {
        at--;
    }
    return at;
}

/* Appends what it can read: the damaged file of another subject must not stop a revocation. */
static void read_certificates(const char *path, STACK_OF(X509) * all)
{
    FILE *file = fopen(path, "re");
    for (X509 *x509; file != NULL && (x509 = PEM_read_X509(file, NULL, NULL, NULL)) != NULL;) {
        if (sk_X509_push(all, x509) <= 0) {
            X509_free(x509);
        }
    }
    if (file != NULL) {
        fclose(file);
    }
}

/* `history` has the newest certificate first.  Dates are too coarse to order renewals, so they
 * count only if `r->x509` isn't in it. */
static bool add_relatives(const struct cert_folder *f, const STACK_OF(X509) * history,
                          struct relatives *r)
{
    const int own = find_certificate(history, r->x509);
    for (int i = 0; i < sk_X509_num(history); i++) {
        X509 *other = sk_X509_value(history, i);
        if (!is_same_subject(r->x509, other) || certificate_has_expired(other) ||
            !cert_folder_has_issued(f, other) || cert_folder_is_revoked(f, other) ||
            find_certificate(r->earlier, other) >= 0) {
            continue;
        }
        if (own >= 0 ? i < own
                     : ASN1_TIME_compare(X509_get0_notBefore(other),
                                         X509_get0_notBefore(r->x509)) > 0) {
            r->has_later = true;
        } else if (X509_add_cert(r->earlier, other, X509_ADD_FLAG_UP_REF) != 1) {
            print_error(f->ctl, f->dir, "out of memory");
            return false;
        }
    }
    return true;
}

/* A copy may have any name, so this reads the history of every subject. */
static bool find_in_folder(const struct cert_folder *f, struct relatives *r)
{
    bool good = true;
    rewinddir(f->listing);
    for (const struct dirent *entry; good && (entry = readdir(f->listing)) != NULL;) {
        char name[sizeof entry->d_name], current[PATH_MAX], replaced[PATH_MAX];
        if (fnmatch("*" CERT_SUPERSEDED, entry->d_name, /* flags= */ 0) != 0) {
            continue;
        }
        snprintf(name, sizeof name, "%.*s", (int)(strlen(entry->d_name) - strlen(CERT_SUPERSEDED)),
                 entry->d_name);
        STACK_OF(X509) *history = sk_X509_new_null();
        good = cert_folder_path(f, name, ".pem", current) &&
               cert_folder_path(f, name, CERT_SUPERSEDED, replaced);
        if (good) {
            read_certificates(current, history);
            read_certificates(replaced, history);
            good = add_relatives(f, history, r);
        }
        sk_X509_pop_free(history, X509_free);
    }
    return good;
}

static bool find_beside(const struct cert_folder *f, const char *path, struct relatives *r)
{
    char beside[PATH_MAX + sizeof CERT_SUPERSEDED];
    const char *suffix = strrchr(path, '.');
    if (suffix == NULL || strcmp(suffix, ".pem") != 0) {
        return true;
    }
    snprintf(beside, sizeof beside, "%.*s" CERT_SUPERSEDED, (int)(suffix - path), path);
    if (access(beside, F_OK) != 0) {
        return true;
    }
    OPENSSL_STACK *history = NULL;
    const bool good = cert_folder_read_items(f, path, CERT_CERTIFICATE, &history) &&
                      cert_folder_read_items(f, beside, CERT_CERTIFICATE, &history) &&
                      add_relatives(f, (STACK_OF(X509) *)history, r);
    sk_X509_pop_free((STACK_OF(X509) *)history, X509_free);
    return good;
}

static bool revoke_one(struct cert_folder *folder, const char *path, X509 *x509, bool superseded)
{
    struct relatives r = {.x509 = x509, .earlier = sk_X509_new_null()};
    bool good = cert_folder_revoke(folder, path, x509) && find_beside(folder, path, &r) &&
                find_in_folder(folder, &r);
    const int valid = sk_X509_num(r.earlier);
    for (int i = 0; good && superseded && i < valid; i++) {
        good = cert_folder_revoke(folder, path, sk_X509_value(r.earlier, i));
    }
    if (good && !superseded && valid > 0) {
        print_error(folder->ctl, path,
                    "warning: %d certificate%s from before a renewal %s still valid; to revoke "
                    "all, repeat the command with --superseded",
                    valid, valid == 1 ? "" : "s", valid == 1 ? "is" : "are");
    }
    if (good && superseded && r.has_later) {
        print_error(folder->ctl, path,
                    "warning: a later certificate of this subject is still valid; to revoke all, "
                    "repeat the command with the subject's file in %s",
                    folder->dir);
    }
    sk_X509_pop_free(r.earlier, X509_free);
    return good;
}

bool cert_revoke_file(struct cert_folder *folder, const char *path, bool superseded)
{
    OPENSSL_STACK *all = NULL;
    bool good = cert_folder_read_items(folder, path, CERT_CERTIFICATE, &all);
    for (int i = 0; good && i < OPENSSL_sk_num(all); i++) {
        X509 *x509 = OPENSSL_sk_value(all, i);
        /* The first certificate may be followed by its chain. */
        if (i == 0 || (X509_check_ca(x509) == 0 && cert_folder_has_issued(folder, x509))) {
            good = revoke_one(folder, path, x509, superseded);
        }
    }
    sk_X509_pop_free((STACK_OF(X509) *)all, X509_free);
    return good;
}

/* ------------------------------------------------------------------- other lists */

/* Returns the CA of ca.pem that signed the list, or NULL. */
static const X509 *find_signer(const struct cert_folder *f, X509_CRL *list)
{
    for (int i = 0; i < OPENSSL_sk_num(f->items[CERT_CERTIFICATE]); i++) {
        const X509 *ca = OPENSSL_sk_value(f->items[CERT_CERTIFICATE], i);
        if (X509_CRL_verify(list, X509_get0_pubkey(ca)) == 1) {
            return ca;
        }
    }
    return NULL;
}

static int count_readmitted(const struct cert_folder *f, X509_CRL *other)
{
    const X509 *ca = find_signer(f, other);
    if (ca == NULL) {
        return 0; /* The folder admits no certificate of that CA. */
    }
    STACK_OF(X509_REVOKED) *lacking = sk_X509_REVOKED_dup(X509_CRL_get_REVOKED(other));
    for (int i = 0; i < OPENSSL_sk_num(f->items[CERT_LIST]); i++) {
        X509_CRL *list = OPENSSL_sk_value(f->items[CERT_LIST], i);
        if (X509_CRL_verify(list, X509_get0_pubkey(ca)) != 1) {
            continue;
        }
        const bool pruned = tls_crl_may_be_pruned(list, other, ca);
        for (int k = sk_X509_REVOKED_num(lacking) - 1; k >= 0; k--) {
            if (pruned || tls_crl_has_entry(list, sk_X509_REVOKED_value(lacking, k))) {
                (void)sk_X509_REVOKED_delete(lacking, k);
            }
        }
    }
    const int count = sk_X509_REVOKED_num(lacking != NULL ? lacking : X509_CRL_get_REVOKED(other));
    sk_X509_REVOKED_free(lacking);
    return count > 0 ? count : 0;
}

bool cert_count_readmitted(struct cert_folder *folder, const char *path, bool merge, int *ret_count)
{
    OPENSSL_STACK *others = NULL;
    bool good = cert_folder_read_items(folder, path, CERT_LIST, &others);
    *ret_count = 0;
    for (int i = 0; good && i < OPENSSL_sk_num(others); i++) {
        X509_CRL *other = OPENSSL_sk_value(others, i);
        if (merge && find_signer(folder, other) == NULL) {
            print_error(folder->ctl, path,
                        "warning: it has the list of a CA that %s lacks, and a delivery from there "
                        "refuses that CA's clients; unless that CA was dropped, use a newer copy "
                        "of the folder, or first give those clients certificates from this one",
                        folder->dir);
        }
        good = !merge || cert_folder_merge_list(folder, other);
        *ret_count += count_readmitted(folder, other);
    }
    sk_X509_CRL_pop_free((STACK_OF(X509_CRL) *)others, X509_CRL_free);
    return good;
}
