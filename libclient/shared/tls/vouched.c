/* SPDX-License-Identifier: Apache-2.0
 *
 * vouched.c -- a client's certificate that one server has seen, and another must judge.
 *
 * The first server's handshake has proved that the client has the key.  The second server relies
 * on that, and checks everything else by its own CAs and lists, as its own handshake would.
 */
#include "libclient/shared/tls/internal.h"

#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static bool append_der(X509 *certificate, uint8_t **bytes, size_t *size)
{
    const int added = i2d_X509(certificate, /* out= */ NULL);
    uint8_t *grown = added > 0 ? realloc(*bytes, *size + (size_t)added) : NULL;
    if (grown == NULL) {
        return false;
    }
    uint8_t *end = grown + *size;
    *bytes = grown;
    *size += (size_t)added;
    return i2d_X509(certificate, &end) == added;
}

bool tls_stream_export(const struct tls_stream *stream, uint8_t **ret_bytes, size_t *ret_size)
{
    X509 *certificate = tls_peer_certificate(stream);
    STACK_OF(X509) *chain = tls_verified_chain(stream);
    *ret_bytes = NULL;
    *ret_size = 0;
    bool good = certificate == NULL || append_der(certificate, ret_bytes, ret_size);
    for (int i = 1; certificate != NULL && good && i < sk_X509_num(chain); i++) {
        X509 *ca = sk_X509_value(chain, i);
        /* The other server must have the root itself, and parsing one takes long. */
        good = tls_is_root(ca) || append_der(ca, ret_bytes, ret_size);
    }
    ERR_clear_error();
    if (!good) {
        free(*ret_bytes);
        *ret_bytes = NULL;
    }
    return good;
}

/* NULL: the bytes aren't certificates. */
static STACK_OF(X509) * parse(const uint8_t *bytes, size_t size)
{
    STACK_OF(X509) *sent = sk_X509_new_null();
    const uint8_t *end = bytes + size;
    while (sent != NULL && bytes < end) {
        X509 *certificate = d2i_X509(/* a= */ NULL, &bytes, end - bytes);
        if (certificate == NULL || sk_X509_push(sent, certificate) <= 0) {
            X509_free(certificate);
            sk_X509_pop_free(sent, X509_free);
            sent = NULL;
        }
    }
    return sent;
}

/* Sets up `store` as libssl does for a client's certificate. */
static bool prepare(X509_STORE_CTX *store, SSL_CTX *ssl, STACK_OF(X509) * sent)
{
    X509 *certificate = sk_X509_value(sent, 0);
    if (X509_STORE_CTX_init(store, SSL_CTX_get_cert_store(ssl), certificate, sent) != 1) {
        return false;
    }
    X509_VERIFY_PARAM *parameters = X509_STORE_CTX_get0_param(store);
    X509_VERIFY_PARAM_set_auth_level(parameters, SSL_CTX_get_security_level(ssl));
    return X509_STORE_CTX_set_default(store, "ssl_client") == 1 &&
           X509_VERIFY_PARAM_set1(parameters, SSL_CTX_get0_param(ssl)) == 1;
}

static void judge(struct tls_stream *s, X509_STORE_CTX *store)
{
    if (X509_verify_cert(store) == 1) {
        X509_STORE_CTX_set_error(store, tls_find_objection(s, X509_STORE_CTX_get0_chain(store)));
        if (X509_STORE_CTX_get_error(store) == X509_V_OK) {
            s->vouched = X509_STORE_CTX_get1_chain(store);
            return;
        }
    }
    tls_explain_certificate(s, store);
}

struct tls_stream *tls_stream_vouched(struct tls_context *context, const uint8_t *bytes,
                                      size_t size)
{
    struct tls_stream *s = calloc(1, sizeof *s);
    if (s == NULL) {
        return NULL;
    }
    s->context = tls_context_share(context);
    s->fault = TLS_FAULT_CERTIFICATE;
    snprintf(s->why, sizeof s->why, "its certificate can't be read");
    STACK_OF(X509) *sent = parse(bytes, size);
    X509_STORE_CTX *store = X509_STORE_CTX_new();
    if (sk_X509_num(sent) > 0 && store != NULL && prepare(store, context->ssl, sent)) {
        judge(s, store);
    }
    X509_STORE_CTX_free(store);
    sk_X509_pop_free(sent, X509_free);
    ERR_clear_error();
    s->state = s->vouched != NULL ? TLS_READY : TLS_FAILED;
    if (s->state == TLS_READY) {
        s->fault = TLS_FAULT_NONE;
        s->why[0] = '\0';
    }
    return s;
}
