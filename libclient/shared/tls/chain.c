/* SPDX-License-Identifier: Apache-2.0
 *
 * chain.c -- finds this side's certificate in a bundle, the CAs above it, and when they expire.
 *
 * Key stores export bundles in any order, and may include the root or earlier certificates.
 */
#include "libclient/shared/tls/internal.h"

#include <openssl/err.h>
#include <time.h>

enum {
    CHAIN_MAX = 16,
    DUE_S_MAX = 30 * 24 * 60 * 60,
    /* A renewal is overdue in the last quarter of a certificate's life.  Programs that renew
     * certificates do so when a half or a third is left. */
    DUE_DIVISOR = 4,
};

/* -------------------------------------------------------------------- times */

static int64_t seconds_of(const ASN1_TIME *time)
{
    struct tm tm;
    return time != NULL && ASN1_TIME_to_tm(time, &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}

struct tls_term tls_term_between(const ASN1_TIME *from, const ASN1_TIME *until)
{
    struct tls_term term = {.from_s = seconds_of(from), .until_s = seconds_of(until)};
    const int64_t overdue_s =
        term.until_s > term.from_s ? (term.until_s - term.from_s) / DUE_DIVISOR : 0;
    term.due_s = term.until_s - (overdue_s < DUE_S_MAX ? overdue_s : DUE_S_MAX);
    return term;
}

struct tls_term tls_term_of(const X509 *certificate)
{
    return tls_term_between(X509_get0_notBefore(certificate), X509_get0_notAfter(certificate));
}

void tls_term_note(struct tls_term *first, struct tls_term term)
{
    if (term.until_s != 0 && (first->until_s == 0 || term.due_s < first->due_s)) {
        *first = term;
    }
}

static bool is_current(const X509 *certificate)
{
    return X509_cmp_timeframe(/* vpm= */ NULL, X509_get0_notBefore(certificate),
                              X509_get0_notAfter(certificate)) == 0;
}

/* Whether `one` is a better certificate than `other`, which may be NULL.  The better
 * certificate is the one that is valid now, or else the one that expires later. */
static bool is_better(const X509 *one, const X509 *other)
{
    if (other == NULL || is_current(one) != is_current(other)) {
        return other == NULL || is_current(one);
    }
    return tls_term_of(one).until_s > tls_term_of(other).until_s;
}

/* ---------------------------------------------------------------- relations */

bool tls_is_root(X509 *certificate)
{
    return X509_self_signed(certificate, /* verify_signature= */ 0) == 1;
}

bool tls_is_same_ca(const X509 *one, const X509 *other)
{
    return one == other || (X509_subject_name_cmp(one, other) == 0 &&
                            EVP_PKEY_eq(X509_get0_pubkey(one), X509_get0_pubkey(other)) == 1);
}

bool tls_has_issued(const X509 *ca, X509 *certificate)
{
    return X509_NAME_cmp(X509_get_subject_name(ca), X509_get_issuer_name(certificate)) == 0 &&
           X509_verify(certificate, X509_get0_pubkey(ca)) == 1;
}

bool tls_has_ca(STACK_OF(X509) * certificates, const X509 *ca)
{
    bool found = false;
    for (int i = 0; i < sk_X509_num(certificates) && !found; i++) {
        found = tls_is_same_ca(sk_X509_value(certificates, i), ca);
    }
    return found;
}

/* -------------------------------------------------------------------- chain */

/* Returns the best certificate in the bundle that belongs to the key, or NULL if none does.
 * Without a key, returns the first certificate. */
static X509 *find_own(const struct tls_context *c)
{
    X509 *best = c->key == NULL ? sk_X509_value(c->bundle, 0) : NULL;
    for (int i = 0; c->key != NULL && i < sk_X509_num(c->bundle); i++) {
        X509 *each = sk_X509_value(c->bundle, i);
        if (X509_check_private_key(each, c->key) == 1 && is_better(each, best)) {
            best = each;
        }
    }
    return best;
}

static bool is_from_cas(const struct tls_context *c, X509 *certificate)
{
    bool found = false;
    for (int i = 0; i < sk_X509_num(c->cas) && !found; i++) {
        found = tls_has_issued(sk_X509_value(c->cas, i), certificate);
    }
    return found;
}

/* Whether `one` is a better next link of the chain than `other`.  The other side follows only
 * the first certificate of a cross-signed CA.  Unless we know which CAs that side trusts, the
 * order of the files decides. */
static bool is_better_link(const struct tls_context *c, X509 *one, X509 *other)
{
    if (other == NULL || is_current(one) != is_current(other) ||
        X509_issuer_name_cmp(one, other) == 0) {
        return is_better(one, other);
    }
    return c->mutual && is_from_cas(c, one) && !is_from_cas(c, other);
}

/* Returns the next link of the chain, or NULL if the chain is complete or the files lack the
 * rest of it. */
static X509 *find_issuer(const struct tls_context *c, X509 *certificate)
{
    STACK_OF(X509) *const sources[] = {c->bundle, c->cas};
    X509 *best = NULL;
    for (size_t source = 0; source < 2 && !tls_is_root(certificate); source++) {
        for (int i = 0; i < sk_X509_num(sources[source]); i++) {
            X509 *each = sk_X509_value(sources[source], i);
            if (tls_has_issued(each, certificate) && !tls_has_ca(c->chain, each) &&
                is_better_link(c, each, best)) {
                best = each;
            }
        }
    }
    return best;
}

/* Sends the chain without its root, which the other side has, and then the other intermediate
 * CAs of the bundle, which may lead to other roots. */
static bool send_intermediates(struct tls_context *c)
{
    bool good = true;
    (void)SSL_CTX_set_mode(c->ssl, SSL_MODE_NO_AUTO_CHAIN);
    for (int i = 1; i < sk_X509_num(c->chain) && good; i++) {
        X509 *ca = sk_X509_value(c->chain, i);
        if (!tls_is_root(ca)) {
            tls_term_note(&c->expiry.intermediate, tls_term_of(ca));
            /* A CA that is too weak to send may still be trusted directly. */
            good = SSL_CTX_add1_chain_cert(c->ssl, ca) == 1 || tls_has_ca(c->cas, ca);
        }
    }
    for (int i = 0; i < sk_X509_num(c->bundle) && good; i++) {
        X509 *ca = sk_X509_value(c->bundle, i);
        if (sk_X509_find(c->chain, ca) < 0 && X509_check_ca(ca) != 0 && !tls_is_root(ca) &&
            is_current(ca)) {
            good = SSL_CTX_add1_chain_cert(c->ssl, ca) == 1;
        }
    }
    return good;
}

bool tls_use_chain(struct tls_context *c, const struct tls_files *files,
                   char ret_error[TLS_ERROR_MAX])
{
    X509 *own = find_own(c);
    if (own == NULL) {
        return tls_refuse(ret_error, files->key, "this key does not match the certificate %.100s",
                          files->cert);
    }
    if (SSL_CTX_use_certificate(c->ssl, own) != 1 ||
        (c->key != NULL && SSL_CTX_use_PrivateKey(c->ssl, c->key) != 1)) {
        return tls_refuse(ret_error, files->cert, "the certificate is not usable: %s",
                          ERR_reason_error_string(ERR_peek_last_error()));
    }
    c->expiry.cert = tls_term_of(own);
    bool good = true;
    for (X509 *link = own; good && link != NULL && sk_X509_num(c->chain) < CHAIN_MAX;
         link = find_issuer(c, link)) {
        good = sk_X509_push(c->chain, link) > 0;
    }
    return (good && send_intermediates(c)) ||
           tls_refuse(ret_error, files->cert, "an intermediate certificate is not usable");
}

struct tls_term tls_term_of_cas(STACK_OF(X509) * cas)
{
    struct tls_term first = {0};
    for (int i = 0; i < sk_X509_num(cas); i++) {
        const X509 *ca = sk_X509_value(cas, i);
        bool renewed = false;
        for (int j = 0; j < sk_X509_num(cas) && !renewed; j++) {
            renewed = tls_is_same_ca(sk_X509_value(cas, j), ca) &&
                      is_better(sk_X509_value(cas, j), ca);
        }
        if (!renewed) {
            tls_term_note(&first, tls_term_of(ca));
        }
    }
    return first;
}
