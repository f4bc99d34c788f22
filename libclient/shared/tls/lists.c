/* SPDX-License-Identifier: Apache-2.0
 *
 * lists.c -- decides which certificates the revocation lists refuse.
 *
 * OpenSSL's own check uses one list of a CA, stops at the first trusted certificate, and
 * refuses everyone if a list's dates or scope don't fit.  The rules here are:
 *
 *   - Every list that the issuer of a certificate has signed applies, whatever its dates.
 *   - Revoking a CA revokes everything below it, even if that CA is itself trusted.
 *   - A certificate needs a list of some CA above it.  Otherwise it may have been revoked.
 *   - A list that vanishes from the file is carried over, so its loss never readmits a client.
 *
 * The signer of a list may be an intermediate CA that only its clients send.  Then each
 * handshake checks the signature.  The signer may also be a root that no file has, above a
 * trusted intermediate CA.  Then the list is matched by the root's name and key id.
 */
#include "libclient/shared/tls/internal.h"

#include "libclient/shared/tls/crl.h"

#include <stdlib.h>

enum { CARRIED_MAX = 64 };

struct revocation_list {
    X509_CRL *crl;
    X509 *signer;            /* NULL if the signer isn't among the known CAs. */
    AUTHORITY_KEYID *key_id; /* May be NULL. */
    bool carried;
};

/* A known CA: a certificate of the file `ca`, or a CA in this side's bundle. */
struct known {
    X509 *x509;
    bool trusted;
    bool in_use;   /* The CA is trusted, or below a trusted one. */
    bool revoked;  /* A list names this CA, or a CA above it. */
    bool covered;  /* This CA, or a CA above it, has a list. */
    bool is_above; /* Another known CA is below this one. */
    X509 *issuer;  /* NULL if the issuer isn't known. */
};

struct tls_lists {
    struct revocation_list *lists;
    size_t count;
    struct known *known;
    size_t known_count;
};

/* ------------------------------------------------------------------ signers */

/* Whether a CA with this name and key id, which may be NULL, could have signed the list. */
static bool may_be_from(const struct revocation_list *list, const X509_NAME *name,
                        const ASN1_OCTET_STRING *key_id)
{
    return X509_NAME_cmp(X509_CRL_get_issuer(list->crl), name) == 0 &&
           (key_id == NULL || list->key_id == NULL || list->key_id->keyid == NULL ||
            ASN1_OCTET_STRING_cmp(key_id, list->key_id->keyid) == 0);
}

static bool is_from(const struct revocation_list *list, const X509 *ca)
{
    if (list->signer != NULL) {
        return tls_is_same_ca(list->signer, ca);
    }
    return X509_NAME_cmp(X509_CRL_get_issuer(list->crl), X509_get_subject_name(ca)) == 0 &&
           X509_CRL_verify(list->crl, X509_get0_pubkey(ca)) == 1;
}

/* Whether the list comes from the issuer of the certificate.  `issuer` is NULL if the issuer's
 * certificate isn't available. */
static bool is_from_issuer(const struct revocation_list *list, X509 *certificate,
                           const X509 *issuer)
{
    return issuer != NULL         ? is_from(list, issuer)
           : list->signer != NULL ? tls_has_issued(list->signer, certificate)
                                  : may_be_from(list, X509_get_issuer_name(certificate),
                                                X509_get0_authority_key_id(certificate));
}

static bool has_list(const struct tls_lists *l, const X509 *ca)
{
    bool found = false;
    for (size_t i = 0; i < l->count && !found; i++) {
        found = is_from(&l->lists[i], ca);
    }
    return found;
}

static bool is_named(const struct tls_lists *l, X509 *certificate, const X509 *issuer)
{
    bool named = false;
    for (size_t i = 0; i < l->count && !named; i++) {
        const struct revocation_list *list = &l->lists[i];
        /* The lookup also compares the issuer's name.  A CA with a new key may list the
         * certificates of its old key, or restart its serial numbers. */
        named = tls_crl_names(list->crl, certificate) &&
                (is_from_issuer(list, certificate, issuer) ||
                 (list->signer != NULL && issuer != NULL && !has_list(l, issuer)));
    }
    return named;
}

/* ---------------------------------------------------------------- known CAs */

/* Whether the CA is revoked.  A CA may have several certificates, and a client would send one
 * that isn't revoked.  So one revoked certificate suffices, unless the CA is trusted as a
 * root. */
static bool is_revoked_ca(const struct tls_lists *l, const X509 *ca)
{
    bool revoked = false;
    for (size_t i = 0; i < l->known_count; i++) {
        const struct known *k = &l->known[i];
        if (tls_is_same_ca(k->x509, ca)) {
            if (k->trusted && !k->revoked && tls_is_root(k->x509)) {
                return false;
            }
            revoked |= k->revoked;
        }
    }
    return revoked;
}

static bool is_covered_ca(const struct tls_lists *l, const X509 *ca)
{
    bool covered = false;
    for (size_t i = 0; i < l->known_count && !covered; i++) {
        covered = l->known[i].covered && tls_is_same_ca(l->known[i].x509, ca);
    }
    return covered;
}

static bool is_in_use(const struct tls_lists *l, const X509 *ca)
{
    bool used = false;
    for (size_t i = 0; i < l->known_count && !used; i++) {
        used = l->known[i].in_use && tls_is_same_ca(l->known[i].x509, ca);
    }
    return used;
}

static void judge_known(struct tls_lists *l, struct known *k)
{
    const bool root = tls_is_root(k->x509);
    for (size_t i = 0; i < l->known_count && !root; i++) {
        if (tls_has_issued(l->known[i].x509, k->x509)) {
            k->issuer = l->known[i].x509;
            l->known[i].is_above = true;
        }
    }
    k->revoked = is_named(l, k->x509, root ? k->x509 : k->issuer);
    k->covered = has_list(l, k->x509);
    for (size_t i = 0; i < l->count && !root && !k->covered; i++) {
        k->covered = is_from_issuer(&l->lists[i], k->x509, k->issuer);
    }
}

/* Passes the properties of each CA on to the CAs directly below it.  Returns whether anything
 * has changed. */
static bool inherit(struct tls_lists *l)
{
    bool changed = false;
    for (size_t i = 0; i < l->known_count; i++) {
        struct known *k = &l->known[i];
        const struct known before = *k;
        if (k->issuer != NULL) {
            k->in_use |= is_in_use(l, k->issuer);
            k->revoked |= is_revoked_ca(l, k->issuer);
            k->covered |= is_covered_ca(l, k->issuer);
        }
        changed |= k->in_use != before.in_use || k->revoked != before.revoked ||
                   k->covered != before.covered;
    }
    return changed;
}

/* ------------------------------------------------------------------ loading */

static void add_known(struct tls_lists *l, STACK_OF(X509) * certificates, bool trusted)
{
    for (int i = 0; i < sk_X509_num(certificates); i++) {
        X509 *x509 = sk_X509_value(certificates, i);
        if (trusted || X509_check_ca(x509) != 0) {
            l->known[l->known_count++] =
                (struct known){.x509 = x509, .trusted = trusted, .in_use = trusted};
        }
    }
}

/* Describes a revocation list, which it borrows.  The caller frees `key_id`.  Returns false if the
 * list claims to be from a known CA that hasn't signed it. */
static bool identify(const struct tls_lists *l, X509_CRL *crl, struct revocation_list *ret_list)
{
    bool claims = false;
    *ret_list = (struct revocation_list){
        .crl = crl, .key_id = X509_CRL_get_ext_d2i(crl, NID_authority_key_identifier, NULL, NULL)};
    for (size_t i = 0; i < l->known_count && ret_list->signer == NULL; i++) {
        X509 *ca = l->known[i].x509;
        ret_list->signer = is_from(ret_list, ca) ? ca : NULL;
        claims |= may_be_from(ret_list, X509_get_subject_name(ca), X509_get0_subject_key_id(ca));
    }
    return ret_list->signer != NULL || !claims;
}

/* Adds a revocation list, with a reference of its own.  Returns what identify() does. */
static bool add_list(struct tls_lists *l, X509_CRL *crl, bool carried)
{
    struct revocation_list *list = &l->lists[l->count++];
    (void)X509_CRL_up_ref(crl);
    /* Sort the entries now.  Otherwise the first lookup would sort them while other threads
     * read them. */
    sk_X509_REVOKED_sort(X509_CRL_get_REVOKED(crl));
    const bool is_genuine = identify(l, crl, list);
    list->carried = carried;
    return is_genuine;
}

static void drop_last(struct tls_lists *l)
{
    l->count--;
    X509_CRL_free(l->lists[l->count].crl);
    AUTHORITY_KEYID_free(l->lists[l->count].key_id);
}

static bool is_same_ca(const struct revocation_list *one, const struct revocation_list *other)
{
    if (one->signer != NULL || other->signer != NULL) {
        return one->signer != NULL && other->signer != NULL &&
               tls_is_same_ca(one->signer, other->signer);
    }
    return may_be_from(one, X509_CRL_get_issuer(other->crl),
                       other->key_id != NULL ? other->key_id->keyid : NULL);
}

/* Returns the list's issuing distribution point, by which a CA may partition its list.  Returns
 * NULL for a list that covers all certificates of its CA. */
static const ASN1_OCTET_STRING *scope_of(const struct revocation_list *list)
{
    const int at = X509_CRL_get_ext_by_NID(list->crl, NID_issuing_distribution_point, -1);
    return at < 0 ? NULL : X509_EXTENSION_get_data(X509_CRL_get_ext(list->crl, at));
}

/* Whether this is a delta list, which has only the changes since a complete list. */
static bool is_delta(const struct revocation_list *list)
{
    return X509_CRL_get_ext_by_NID(list->crl, NID_delta_crl, -1) >= 0;
}

static struct tls_term term_of(const struct revocation_list *list)
{
    return tls_term_between(X509_CRL_get0_lastUpdate(list->crl),
                            X509_CRL_get0_nextUpdate(list->crl));
}

/* Whether `list`, from the file, replaces `old`.  Even an older list of the same kind replaces
 * it, so that an operator can undo a revocation. */
static bool replaces(const struct revocation_list *list, const struct revocation_list *old)
{
    const bool includes = is_delta(list) == is_delta(old) ||
                          (is_delta(old) && term_of(list).from_s >= term_of(old).from_s);
    return !list->carried && includes && is_same_ca(list, old) &&
           (scope_of(list) == NULL ||
            (scope_of(old) != NULL && ASN1_OCTET_STRING_cmp(scope_of(list), scope_of(old)) == 0));
}

static void carry_over(struct tls_lists *l, STACK_OF(X509_CRL) * earlier)
{
    const size_t most = l->count + CARRIED_MAX;
    for (int i = 0; i < sk_X509_CRL_num(earlier) && l->count < most; i++) {
        bool needed = add_list(l, sk_X509_CRL_value(earlier, i), /* carried= */ true);
        for (size_t j = 0; j + 1 < l->count && needed; j++) {
            needed = !replaces(&l->lists[j], &l->lists[l->count - 1]);
        }
        if (!needed) {
            drop_last(l);
        }
    }
}

struct tls_lists *tls_lists_new(const struct tls_context *c, STACK_OF(X509_CRL) * crls,
                                STACK_OF(X509_CRL) * earlier, bool *ret_forged)
{
    struct tls_lists *l = calloc(1, sizeof *l);
    *ret_forged = false;
    if (l == NULL) {
        return NULL;
    }
    l->lists = calloc((size_t)sk_X509_CRL_num(crls) + CARRIED_MAX, sizeof *l->lists);
    l->known =
        calloc((size_t)sk_X509_num(c->cas) + (size_t)sk_X509_num(c->bundle), sizeof *l->known);
    if (l->lists == NULL || l->known == NULL) {
        tls_lists_free(l);
        return NULL;
    }
    add_known(l, c->cas, /* trusted= */ true);
    add_known(l, c->bundle, /* trusted= */ false);
    for (int i = 0; i < sk_X509_CRL_num(crls); i++) {
        *ret_forged |= !add_list(l, sk_X509_CRL_value(crls, i), /* carried= */ false);
    }
    carry_over(l, earlier);
    for (size_t i = 0; i < l->known_count; i++) {
        judge_known(l, &l->known[i]);
    }
    while (inherit(l)) {
    }
    return l;
}

void tls_lists_free(struct tls_lists *l)
{
    if (l != NULL) {
        while (l->count > 0) {
            drop_last(l);
        }
        free(l->lists);
        free(l->known);
        free(l);
    }
}

/* ---------------------------------------------------------------- questions */

bool tls_lists_revoke(const struct tls_lists *l, X509 *certificate, STACK_OF(X509) * chain)
{
    bool revoked = false;
    for (int i = 1; l != NULL && certificate != NULL && !revoked; i++) {
        X509 *issuer = sk_X509_value(chain, i); /* NULL after the last. */
        revoked = is_named(l, certificate, issuer) || is_revoked_ca(l, certificate);
        certificate = issuer;
    }
    return revoked;
}

bool tls_lists_cover_ca(const struct tls_lists *l, const X509 *ca)
{
    return l == NULL || is_covered_ca(l, ca);
}

bool tls_lists_cover(const struct tls_lists *l, STACK_OF(X509) * chain)
{
    const int top = sk_X509_num(chain) - 1;
    bool covered = tls_lists_cover_ca(l, sk_X509_value(chain, top));
    for (int i = 1; i < top && !covered; i++) {
        covered = has_list(l, sk_X509_value(chain, i));
    }
    return covered;
}

/* The list of a dropped CA is carried over, but has no effect, and is never updated. */
static bool is_current(const struct tls_lists *l, const struct revocation_list *list)
{
    return !list->carried || (list->signer != NULL && is_in_use(l, list->signer));
}

static bool has_entry(const struct tls_lists *l, const struct revocation_list *from,
                      const X509_REVOKED *entry)
{
    bool found = false;
    for (size_t i = 0; i < l->count && !found; i++) {
        found = tls_crl_has_entry(l->lists[i].crl, entry) && is_same_ca(&l->lists[i], from);
    }
    return found;
}

enum tls_comparison tls_lists_compare(const struct tls_lists *l, X509_CRL *crl)
{
    const STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(crl);
    struct revocation_list other;
    bool is_comparable = false, is_settled = false, lacks = false;
    if (l == NULL || sk_X509_REVOKED_num(entries) <= 0) {
        return TLS_LISTS_INCLUDE;
    }
    (void)identify(l, crl, &other);
    for (const struct revocation_list *list = l->lists; list < l->lists + l->count; list++) {
        if (is_current(l, list) && is_same_ca(list, &other)) {
            is_comparable = true;
            is_settled |= X509_CRL_match(list->crl, crl) == 0 ||
                          tls_crl_may_be_pruned(list->crl, crl, list->signer);
        }
    }
    const int count = is_comparable && !is_settled ? sk_X509_REVOKED_num(entries) : 0;
    for (int i = 0; i < count && !lacks; i++) {
        lacks = !has_entry(l, &other, sk_X509_REVOKED_value(entries, i));
    }
    AUTHORITY_KEYID_free(other.key_id);
    return lacks ? TLS_LISTS_LACK_ENTRY : is_comparable ? TLS_LISTS_INCLUDE : TLS_LISTS_LACK_CA;
}

X509 *tls_lists_unlisted(const struct tls_lists *l)
{
    for (size_t i = 0; l != NULL && i < l->known_count; i++) {
        const struct known *k = &l->known[i];
        /* A root needs no list as long as only its intermediate CAs issue certificates. */
        if (k->trusted && !k->is_above && !is_covered_ca(l, k->x509)) {
            return k->x509;
        }
    }
    return NULL;
}

X509 *tls_lists_lost(const struct tls_lists *l)
{
    for (size_t i = 0; l != NULL && i < l->count; i++) {
        const struct revocation_list *list = &l->lists[i];
        bool lost = list->carried && list->signer != NULL && is_in_use(l, list->signer);
        for (size_t j = 0; j < l->count && lost; j++) {
            const struct revocation_list *other = &l->lists[j];
            lost = other->carried || !is_same_ca(other, list) ||
                   (is_delta(other) && !is_delta(list));
        }
        if (lost) {
            return list->signer;
        }
    }
    return NULL;
}

bool tls_lists_are_foreign(const struct tls_lists *l)
{
    bool foreign = l != NULL;
    for (size_t i = 0; foreign && i < l->known_count; i++) {
        foreign = !l->known[i].covered || !l->known[i].in_use;
    }
    return foreign;
}

struct tls_term tls_lists_term(const struct tls_lists *l)
{
    struct tls_term first = {0};
    for (size_t i = 0; l != NULL && i < l->count; i++) {
        const struct tls_term term = term_of(&l->lists[i]);
        bool replaced = l->lists[i].carried;
        for (size_t j = 0; j < l->count && !replaced; j++) {
            replaced = replaces(&l->lists[j], &l->lists[i]) &&
                       term_of(&l->lists[j]).until_s > term.until_s;
        }
        if (!replaced) {
            tls_term_note(&first, term);
        }
    }
    return first;
}

/* Returns the first `count` lists. */
static STACK_OF(X509_CRL) * copy_lists(const struct tls_lists *l, size_t count)
{
    STACK_OF(X509_CRL) *all = sk_X509_CRL_new_reserve(NULL, (int)count);
    for (size_t i = 0; all != NULL && i < count; i++) {
        (void)X509_CRL_up_ref(l->lists[i].crl);
        (void)sk_X509_CRL_push(all, l->lists[i].crl); /* The stack has room. */
    }
    return all;
}

STACK_OF(X509_CRL) * tls_lists_all(const struct tls_lists *l)
{
    return copy_lists(l, l != NULL ? l->count : 0);
}

STACK_OF(X509_CRL) * tls_lists_from_file(const struct tls_lists *l)
{
    size_t count = 0;
    while (l != NULL && count < l->count && !l->lists[count].carried) {
        count++;
    }
    return copy_lists(l, count);
}

/* ----------------------------------------------------------------- versions */

static struct tls_list_version version_of(const struct revocation_list *list)
{
    const int revoked = sk_X509_REVOKED_num(X509_CRL_get_REVOKED(list->crl));
    const ASN1_OCTET_STRING *key_id = list->key_id != NULL ? list->key_id->keyid : NULL;
    uint64_t ca = X509_NAME_hash_ex(X509_CRL_get_issuer(list->crl), /* libctx= */ NULL,
                                    /* propq= */ NULL, /* ok= */ NULL);
    for (int i = 0; key_id != NULL && i < ASN1_STRING_length(key_id); i++) {
        ca = ca * 257 + ASN1_STRING_get0_data(key_id)[i];
    }
    return (struct tls_list_version){
        .ca = ca, .issued_s = term_of(list).from_s, .revoked = revoked > 0 ? (uint32_t)revoked : 0};
}

static void note_version(struct tls_list_versions *all, struct tls_list_version v, bool keep_older)
{
    for (uint32_t i = 0; i < all->count; i++) {
        struct tls_list_version *known = &all->of[i];
        if (known->ca == v.ca) {
            const bool is_older = v.issued_s != known->issued_s ? v.issued_s < known->issued_s
                                                                : v.revoked < known->revoked;
            *known = is_older == keep_older ? v : *known;
            return;
        }
    }
    if (all->count < TLS_LIST_VERSIONS_MAX) {
        all->of[all->count++] = v;
    }
}

void tls_context_note_lists(const struct tls_context *context, struct tls_list_versions *versions)
{
    const struct tls_lists *l = context->lists;
    struct tls_list_versions own = {.count = 0};
    for (size_t i = 0; l != NULL && i < l->count; i++) {
        const struct revocation_list *list = &l->lists[i];
        if (is_current(l, list)) {
            /* All lists of a context apply together, so a CA's newest one counts. */
            note_version(&own, version_of(list), /* keep_older= */ false);
        }
    }
    for (uint32_t i = 0; i < own.count; i++) {
        note_version(versions, own.of[i], /* keep_older= */ true);
    }
}
