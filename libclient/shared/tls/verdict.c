/* SPDX-License-Identifier: Apache-2.0
 *
 * verdict.c -- judges a certificate outside a handshake, by the rules of a handshake.
 *
 * A replica judges all open connections after each change of its files.  Signatures cost too much
 * for that, and don't change.  So a verified chain is used again while it is valid and trusted.
 */
#include "libclient/shared/tls/internal.h"

#include <openssl/err.h>
#include <time.h>

int tls_verify(const struct tls_context *c, X509 *certificate, STACK_OF(X509) * sent,
               bool is_client, int64_t now_s, STACK_OF(X509) * *ret_chain)
{
    int error = X509_V_ERR_OUT_OF_MEM;
    X509_STORE_CTX *store = X509_STORE_CTX_new();
    /* The store is set up as libssl does it. */
    if (store != NULL &&
        X509_STORE_CTX_init(store, SSL_CTX_get_cert_store(c->ssl), certificate, sent) == 1 &&
        X509_STORE_CTX_set_default(store, is_client ? "ssl_client" : "ssl_server") == 1 &&
        X509_VERIFY_PARAM_set1(X509_STORE_CTX_get0_param(store), SSL_CTX_get0_param(c->ssl)) == 1) {
        X509_VERIFY_PARAM *parameters = X509_STORE_CTX_get0_param(store);
        X509_VERIFY_PARAM_set_auth_level(parameters, SSL_CTX_get_security_level(c->ssl));
        X509_VERIFY_PARAM_set_time(parameters, (time_t)now_s);
        if (X509_verify_cert(store) == 1) {
            error = tls_find_objection(c, certificate, X509_STORE_CTX_get0_chain(store));
        } else if (X509_STORE_CTX_get_error(store) != X509_V_OK) {
            error = X509_STORE_CTX_get_error(store);
        }
    }
    *ret_chain = error == X509_V_OK ? X509_STORE_CTX_get1_chain(store) : NULL;
    X509_STORE_CTX_free(store);
    return error == X509_V_OK && *ret_chain == NULL ? X509_V_ERR_OUT_OF_MEM : error;
}

/* When the certificate, or one of the CAs from index 1 of `chain`, expires. */
static int64_t expiry_of(const X509 *certificate, STACK_OF(X509) * chain)
{
    int64_t until_s = INT64_MAX;
    for (int i = 1; certificate != NULL; i++) {
        const int64_t own_s = tls_term_of(certificate).until_s;
        until_s = own_s < until_s ? own_s : until_s;
        certificate = sk_X509_value(chain, i); /* NULL after the last. */
    }
    return until_s;
}

static bool trusts(const struct tls_context *c, const X509 *certificate)
{
    bool found = false;
    for (int i = 0; i < sk_X509_num(c->cas) && !found; i++) {
        found = X509_cmp(sk_X509_value(c->cas, i), certificate) == 0;
    }
    return found;
}

/* Whether `c` trusts each certificate of the stream's chain that its own context trusts. */
static bool is_still_trusted(const struct tls_stream *s, const struct tls_context *c,
                             STACK_OF(X509) * chain)
{
    bool trusted = true;
    const X509 *certificate = tls_peer_certificate(s);
    for (int i = 1; certificate != NULL && trusted; i++) {
        trusted = !trusts(s->context, certificate) || trusts(c, certificate);
        certificate = sk_X509_value(chain, i);
    }
    return trusted;
}

/* Returns the certificates that the other side has sent, or NULL.  The caller frees only the stack.
 * A ticket has lost them, so they are taken to be the CAs that didn't come from the file `ca`. */
static STACK_OF(X509) * sent_by_peer(const struct tls_stream *s)
{
    STACK_OF(X509) *known = s->ssl != NULL ? SSL_get_peer_cert_chain(s->ssl) : s->vouched;
    if (known != NULL) {
        return sk_X509_dup(known);
    }
    STACK_OF(X509) *chain = tls_verified_chain(s), *sent = sk_X509_new_null();
    for (int i = 1; sent != NULL && i < sk_X509_num(chain); i++) {
        if (!trusts(s->context, sk_X509_value(chain, i))) {
            (void)sk_X509_push(sent, sk_X509_value(chain, i));
        }
    }
    return sent;
}

struct tls_verdict tls_stream_judge(const struct tls_stream *stream,
                                    const struct tls_context *context)
{
    X509 *certificate = tls_peer_certificate(stream);
    if (certificate == NULL) {
        return (struct tls_verdict){.until_s = INT64_MAX};
    }
    int64_t now_s = time(NULL);
    if (context->mutual) {
        const int64_t own_s = expiry_of(sk_X509_value(context->chain, 0), context->chain);
        now_s = now_s < own_s ? now_s : own_s - 1;
    }
    /* A connecting side that has resumed knows only what the server has once sent. */
    STACK_OF(X509) *chain = tls_verified_chain(stream);
    int64_t until_s =
        expiry_of(certificate, chain != NULL ? chain : SSL_get_peer_cert_chain(stream->ssl));
    int error = X509_V_OK;
    if (now_s < until_s && context == stream->context) {
        return (struct tls_verdict){.until_s = until_s};
    }
    if (now_s < until_s && chain != NULL && is_still_trusted(stream, context, chain)) {
        error = tls_find_objection(context, certificate, chain);
    } else { /* There may be another chain, through a renewed or cross-signed CA. */
        STACK_OF(X509) *sent = sent_by_peer(stream);
        const bool is_client = stream->ssl == NULL || SSL_is_server(stream->ssl);
        error = tls_verify(context, certificate, sent, is_client, now_s, &chain);
        until_s = expiry_of(certificate, chain);
        sk_X509_pop_free(chain, X509_free);
        sk_X509_free(sent);
    }
    ERR_clear_error();
    return (struct tls_verdict){.refusal = error == X509_V_OK ? NULL : tls_refusal_text(error),
                                .until_s = until_s};
}
