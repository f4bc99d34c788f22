/* SPDX-License-Identifier: Apache-2.0
 *
 * flaws.c -- judges this side's certificate as the other sides of connections will.
 *
 * Open connections hide a bad certificate until a restart, which may be months away.  Replicas
 * judge each other by the same CAs and revocation lists, so that verdict is exact.  Which CAs
 * the clients trust isn't known here, so on a client port a chain is only compared with its
 * predecessor.
 */
#include "libclient/shared/tls/internal.h"

#include <openssl/err.h>
#include <stdio.h>
#include <time.h>

enum { ROUNDS_MAX = 16 }; /* Rounds of a handshake in memory; each moves up to 17 KiB. */

struct verifying {
    struct tls_flaws *flaws;
    unsigned wrong_purpose; /* The flaw to record if the certificate's purpose doesn't fit. */
};

/* OpenSSL's verify callback: records the flaw, and lets OpenSSL look for more. */
static int on_finding(int good, X509_STORE_CTX *store)
{
    const struct verifying *v = X509_STORE_CTX_get_app_data(store);
    const int error = good ? X509_V_OK : X509_STORE_CTX_get_error(store);
    switch (error) {
    case X509_V_OK:
        break;
    case X509_V_ERR_CERT_HAS_EXPIRED:
        v->flaws->bits |= TLS_FLAW_EXPIRED;
        break;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        v->flaws->bits |= TLS_FLAW_EARLY;
        break;
    case X509_V_ERR_INVALID_PURPOSE:
        v->flaws->bits |= v->wrong_purpose;
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
        v->flaws->bits |= TLS_FLAW_UNTRUSTED;
        break;
    default:
        v->flaws->bits |= TLS_FLAW_INVALID;
        v->flaws->error = error;
    }
    return 1;
}

static void verify(const struct tls_context *c, bool as_server, struct tls_flaws *flaws)
{
    struct verifying v = {flaws, as_server ? TLS_FLAW_NO_SERVER : TLS_FLAW_NO_CLIENT};
    X509 *own = sk_X509_value(c->chain, 0);
    STACK_OF(X509) *sent = NULL;
    X509_STORE_CTX *store = X509_STORE_CTX_new();
    (void)SSL_CTX_get0_chain_certs(c->ssl, &sent);
    if (store != NULL &&
        X509_STORE_CTX_init(store, SSL_CTX_get_cert_store(c->ssl), own, sent) == 1 &&
        X509_STORE_CTX_set_default(store, as_server ? "ssl_server" : "ssl_client") == 1 &&
        X509_STORE_CTX_set_app_data(store, &v) == 1) {
        X509_VERIFY_PARAM *param = X509_STORE_CTX_get0_param(store);
        X509_VERIFY_PARAM_set_flags(param, X509_V_FLAG_PARTIAL_CHAIN);
        X509_VERIFY_PARAM_set_auth_level(param, SSL_CTX_get_security_level(c->ssl));
        X509_STORE_CTX_set_verify_cb(store, on_finding);
        (void)X509_verify_cert(store);
        STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(store);
        if (tls_lists_revoke(c->lists, own, chain)) {
            flaws->bits |= TLS_FLAW_REVOKED;
        } else if (c->mutual && sk_X509_num(chain) > 0 && !tls_lists_cover(c->lists, chain)) {
            flaws->bits |= TLS_FLAW_UNLISTED;
        }
    }
    X509_STORE_CTX_free(store);
}

static int accept_any(int good, X509_STORE_CTX *store)
{
    (void)good;
    (void)store;
    return 1;
}

/* Tries a handshake in memory, to detect a key that TLS can't sign with, such as one on an
 * unusual curve.  Also returns true if there is no memory for the trial. */
static bool can_shake_hands(const struct tls_context *c)
{
    SSL *client = SSL_new(c->ssl), *server = SSL_new(c->ssl);
    BIO *one = NULL, *other = NULL;
    bool done = client == NULL || server == NULL || BIO_new_bio_pair(&one, 0, &other, 0) != 1;
    if (!done) {
        SSL_set_bio(client, one, one);
        SSL_set_bio(server, other, other);
        SSL_set_verify(client, SSL_VERIFY_NONE, accept_any);
        SSL_set_verify(server, SSL_VERIFY_NONE, accept_any);
        SSL_set_connect_state(client);
        SSL_set_accept_state(server);
    }
    for (int round = 0; round < ROUNDS_MAX && !done; round++) {
        done = SSL_do_handshake(client) == 1;
        (void)SSL_do_handshake(server);
    }
    SSL_free(client);
    SSL_free(server);
    return done;
}

/* The next time at which a certificate of the chain begins or ceases to be valid. */
static int64_t next_change(const struct tls_context *c, int64_t now_s)
{
    int64_t next_s = INT64_MAX;
    for (int i = 0; i < sk_X509_num(c->chain); i++) {
        const struct tls_term term = tls_term_of(sk_X509_value(c->chain, i));
        const int64_t at_s = term.from_s >= now_s ? term.from_s : term.until_s;
        next_s = at_s >= now_s && at_s < next_s ? at_s : next_s;
    }
    return next_s;
}

struct tls_flaws tls_find_flaws(const struct tls_context *c, const struct tls_needs *needs)
{
    struct tls_flaws flaws = {.found_s = time(NULL)};
    const int links = sk_X509_num(c->chain);
    flaws.until_s = next_change(c, flaws.found_s);
    flaws.bits = tls_lists_lost(c->lists) != NULL ? TLS_FLAW_LOST : 0;
    flaws.bits |= tls_lists_are_foreign(c->lists) ? TLS_FLAW_FOREIGN : 0;
    if (links == 0 || !(needs->as_server || needs->as_client)) {
        return flaws;
    }
    if (needs->as_server) {
        verify(c, /* as_server= */ true, &flaws);
    }
    if (needs->as_client) {
        verify(c, /* as_server= */ false, &flaws);
    }
    flaws.rooted = links > 1 && tls_is_root(sk_X509_value(c->chain, links - 1));
    if (!c->mutual && (flaws.bits & TLS_FLAW_UNTRUSTED) != 0) {
        flaws.bits ^= TLS_FLAW_UNTRUSTED | TLS_FLAW_OTHER_CA;
        flaws.bits |= links - flaws.rooted == 1 ? TLS_FLAW_ALONE : 0;
        flaws.rooted &= !needs->from_ca;
    }
    if (needs->host[0] != '\0' &&
        !tls_certificate_has_host(sk_X509_value(c->chain, 0), needs->host)) {
        flaws.bits |= TLS_FLAW_HOST;
    }
    flaws.bits |= can_shake_hands(c) ? 0 : TLS_FLAW_KEY;
    ERR_clear_error();
    return flaws;
}

static const char *text_of(unsigned bits)
{
    static const struct {
        unsigned bits;
        const char *text;
    } texts[] = {
        {TLS_FLAW_REVOKED, "the certificate, or a CA certificate above it, was revoked"},
        {TLS_FLAW_EXPIRED, "the certificate, or a CA certificate above it, has expired"},
        {TLS_FLAW_EARLY,
         "the certificate, or a CA certificate above it, isn't valid yet; compare the clocks"},
        {TLS_FLAW_NO_SERVER, "the certificate isn't meant for a server; it needs serverAuth and "
                             "digitalSignature in its key usages"},
        {TLS_FLAW_NO_CLIENT,
         "the certificate isn't meant for a client, which this replica is to others; it needs "
         "clientAuth and digitalSignature in its key usages"},
        {TLS_FLAW_UNTRUSTED,
         "other replicas would refuse the certificate: it leads to no CA in \"ca\"; renew it if "
         "its CA was dropped, add its intermediate CAs to this file, or correct the file in "
         "\"ca\""},
        {TLS_FLAW_UNLISTED, "other replicas would refuse the certificate, because its CA has no "
                            "list in \"crl\""},
        {TLS_FLAW_KEY, "TLS can't use the certificate's kind of key"},
        {TLS_FLAW_OTHER_CA | TLS_FLAW_ALONE,
         "clients may refuse the certificate: unlike the one before, it comes without its CAs; "
         "add its intermediate CAs to this file, and if the CA is a new one, its root"},
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if ((bits & texts[i].bits) != 0) {
            return texts[i].text;
        }
    }
    return NULL;
}

void tls_describe_flaws(const struct tls_context *c, struct tls_flaws flaws,
                        const struct tls_files *files, const struct tls_needs *needs,
                        char ret_text[TLS_ERROR_MAX])
{
    char name[TLS_NAMES_MAX] = "";
    if (needs->from_ca && (flaws.bits & TLS_FLAWS_SUSPECTED) != 0) {
        flaws.bits |= TLS_FLAW_UNTRUSTED;
    }
    if ((flaws.bits & TLS_FLAW_LOST) != 0) {
        X509_NAME_oneline(X509_get_subject_name(tls_lists_lost(c->lists)), name, sizeof name);
        tls_refuse(ret_text, files->crl,
                   "the list of the CA %s is missing; add it, or if you mean to drop that CA, "
                   "remove it from \"ca\"",
                   name);
    } else if ((flaws.bits & TLS_FLAW_FOREIGN) != 0) {
        tls_refuse(ret_text, files->crl,
                   "no CA in %.100s has signed a list in it; one of the two files is wrong",
                   files->ca);
    } else if ((flaws.bits & TLS_FLAW_INVALID) != 0) {
        tls_refuse(ret_text, files->cert, "the certificate would be refused: %s",
                   X509_verify_cert_error_string(flaws.error));
    } else if (text_of(flaws.bits) != NULL) {
        tls_refuse(ret_text, files->cert, "%s", text_of(flaws.bits));
    } else {
        tls_refuse(ret_text, files->cert,
                   "the certificate isn't valid for %s, which is where clients are sent",
                   needs->host);
    }
}
