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
#include <time.h>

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

struct tls_stream *tls_stream_vouched(struct tls_context *context, const uint8_t *bytes,
                                      size_t size)
{
    struct tls_stream *s = calloc(1, sizeof *s);
    if (s == NULL) {
        return NULL;
    }
    s->context = tls_context_share(context);
    STACK_OF(X509) *sent = parse(bytes, size);
    const char *why = "its certificate can't be read";
    if (sk_X509_num(sent) > 0) {
        const int error = tls_verify(context, sk_X509_value(sent, 0), sent, /* is_client= */ true,
                                     time(NULL), &s->vouched);
        why = error == X509_V_OK ? "" : tls_refusal_text(error);
    }
    sk_X509_pop_free(sent, X509_free);
    ERR_clear_error();
    s->state = s->vouched != NULL ? TLS_READY : TLS_FAILED;
    s->fault = s->vouched != NULL ? TLS_FAULT_NONE : TLS_FAULT_CERTIFICATE;
    snprintf(s->why, sizeof s->why, "%s", why);
    return s;
}
