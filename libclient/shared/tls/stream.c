/* SPDX-License-Identifier: Apache-2.0
 *
 * stream.c -- one connection with TLS, as a machine without I/O.
 *
 * OpenSSL reads received bytes directly from the caller's buffer.  It takes all of them before
 * tls_stream_receive() returns, so nothing but an unfinished record is held back, and that is
 * inside OpenSSL.
 */
#include "libclient/shared/tls/internal.h"

#include <arpa/inet.h>
#include <assert.h>
#include <limits.h>
#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    OUT_MIN = 512,
    OUT_KEPT = 1024, /* A larger buffer is freed when it is empty. */
};

/* --------------------------------------------------- how OpenSSL does its I/O */

static int read_received(BIO *bio, char *ret_data, size_t size, size_t *ret_size)
{
    struct tls_stream *s = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    *ret_size = size < s->received_size ? size : s->received_size;
    if (*ret_size == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(ret_data, s->received, *ret_size);
    s->received += *ret_size;
    s->received_size -= *ret_size;
    return 1;
}

static int write_output(BIO *bio, const char *data, size_t size, size_t *ret_size)
{
    struct tls_stream *s = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (s->out_size + size > s->out_capacity) {
        const size_t doubled = s->out_capacity == 0 ? OUT_MIN : 2 * s->out_capacity;
        const size_t needed = s->out_size + size;
        const size_t capacity = doubled > needed ? doubled : needed;
        char *out = realloc(s->out, capacity);
        if (out == NULL) {
            return 0;
        }
        s->out = out;
        s->out_capacity = capacity;
    }
    memcpy(s->out + s->out_size, data, size);
    s->out_size += size;
    *ret_size = size;
    return 1;
}

static long control(BIO *bio, int command, long number, void *pointer)
{
    (void)bio;
    (void)number;
    (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

BIO_METHOD *tls_bio_method(void)
{
    BIO_METHOD *method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "memory of a stream");
    if (method != NULL && (BIO_meth_set_read_ex(method, read_received) != 1 ||
                           BIO_meth_set_write_ex(method, write_output) != 1 ||
                           BIO_meth_set_ctrl(method, control) != 1)) {
        BIO_meth_free(method);
        return NULL;
    }
    return method;
}

/* ----------------------------------------------------------------- lifetime */

static struct tls_stream *stream_new(struct tls_context *context)
{
    struct tls_stream *s = calloc(1, sizeof *s);
    if (s == NULL) {
        return NULL;
    }
    s->context = tls_context_share(context);
    s->ssl = SSL_new(context->ssl);
    BIO *bio = s->ssl != NULL ? BIO_new(context->method) : NULL;
    if (bio == NULL) {
        ERR_clear_error();
        tls_stream_free(s);
        return NULL;
    }
    BIO_set_data(bio, s);
    BIO_set_init(bio, 1);
    SSL_set_bio(s->ssl, bio, bio);
    SSL_set_app_data(s->ssl, s);
    return s;
}

void tls_stream_free(struct tls_stream *stream)
{
    if (stream != NULL) {
        SSL_SESSION_free(stream->ticket);
        if (stream->ssl != NULL) { /* Otherwise OpenSSL would invalidate the ticket. */
            SSL_set_shutdown(stream->ssl, SSL_SENT_SHUTDOWN | SSL_RECEIVED_SHUTDOWN);
        }
        SSL_free(stream->ssl);
        sk_X509_pop_free(stream->vouched, X509_free);
        tls_context_release(stream->context);
        free(stream->out);
        free(stream->uri);
        free(stream);
    }
}

/* Clears OpenSSL's error queue.  The program may have left errors of its own there, which
 * SSL_get_error() would mistake for errors of a stream. */
static void forget_errors(void)
{
    if (ERR_peek_error() != 0) { /* Peeking is faster than clearing. */
        ERR_clear_error();
    }
}

void tls_end_thread(void)
{
    OPENSSL_thread_stop();
}

static void fail(struct tls_stream *s, int error)
{
    s->state = TLS_FAILED;
    tls_explain(s, error);
}

static void shake_hands(struct tls_stream *s)
{
    forget_errors();
    const int rc = SSL_do_handshake(s->ssl);
    const int error = rc == 1 ? SSL_ERROR_NONE : SSL_get_error(s->ssl, rc);
    if (rc == 1) {
        s->state = TLS_READY;
    } else if (error != SSL_ERROR_WANT_READ) {
        fail(s, error);
    }
}

struct tls_stream *tls_stream_accept(struct tls_context *context)
{
    struct tls_stream *s = stream_new(context);
    if (s != NULL) {
        SSL_set_accept_state(s->ssl);
    }
    return s;
}

void tls_stream_allow_no_certificate(struct tls_stream *stream)
{
    SSL_set_verify(stream->ssl,
                   SSL_get_verify_mode(stream->ssl) & ~SSL_VERIFY_FAIL_IF_NO_PEER_CERT,
                   SSL_get_verify_callback(stream->ssl));
}

static bool expect_host(struct tls_stream *s, const char *host)
{
    unsigned char address[sizeof(struct in6_addr)];
    if (inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1) {
        return X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(s->ssl), host) == 1;
    }
    SSL_set_hostflags(s->ssl, TLS_HOST_FLAGS);
    return SSL_set1_host(s->ssl, host) == 1 && SSL_set_tlsext_host_name(s->ssl, host) == 1;
}

struct tls_stream *tls_stream_connect(struct tls_context *context, const char *host,
                                      const char *uri, struct tls_ticket *ticket)
{
    assert(context->has_ca && (host == NULL) != (uri == NULL));
    struct tls_stream *s = stream_new(context);
    if (s == NULL) {
        return NULL;
    }
    s->uri = uri != NULL ? strdup(uri) : NULL;
    if (uri != NULL ? s->uri == NULL : !expect_host(s, host)) {
        ERR_clear_error();
        tls_stream_free(s);
        return NULL;
    }
    SSL_set_connect_state(s->ssl);
    tls_offer_ticket(s, ticket);
    shake_hands(s);
    return s;
}

enum tls_state tls_stream_state(const struct tls_stream *stream)
{
    return stream->state;
}

const char *tls_stream_why(const struct tls_stream *stream)
{
    return stream->why;
}

enum tls_fault tls_stream_fault(const struct tls_stream *stream)
{
    return stream->fault;
}

/* -------------------------------------------------------------------- bytes */

static size_t read_content(struct tls_stream *s, char *ret_content, size_t room)
{
    size_t total = 0;
    bool more = true;
    while (s->state == TLS_READY && more) {
        size_t size = 0;
        forget_errors();
        const int rc = SSL_read_ex(s->ssl, ret_content + total, room - total, &size);
        const int error = rc == 1 ? SSL_ERROR_NONE : SSL_get_error(s->ssl, rc);
        total += size;
        more = error == SSL_ERROR_NONE && (s->received_size > 0 || SSL_pending(s->ssl) > 0);
        if (error == SSL_ERROR_ZERO_RETURN) {
            s->state = TLS_ENDED;
        } else if (error != SSL_ERROR_NONE && error != SSL_ERROR_WANT_READ) {
            fail(s, error);
        }
    }
    return total;
}

size_t tls_stream_receive(struct tls_stream *stream, const void *received, size_t size,
                          void *ret_content)
{
    size_t total = 0;
    stream->received = received;
    stream->received_size = size;
    if (stream->state == TLS_HANDSHAKING) {
        shake_hands(stream);
    }
    if (stream->state == TLS_READY) {
        total = read_content(stream, ret_content, size + TLS_HELD_MAX);
    }
    if (stream->received_size > 0 && stream->state < TLS_ENDED) {
        fail(stream, SSL_ERROR_SSL); /* OpenSSL has left bytes unread, which would be lost. */
    }
    stream->received = NULL;
    stream->received_size = 0;
    return total;
}

bool tls_stream_send(struct tls_stream *stream, const void *content, size_t size)
{
    if (stream->state != TLS_READY && stream->state != TLS_ENDED) {
        return false;
    }
    for (size_t sent = 0, chunk = 0; sent < size; sent += chunk) {
        forget_errors();
        const int rc =
            SSL_write_ex(stream->ssl, (const char *)content + sent, size - sent, &chunk);
        if (rc != 1) {
            fail(stream, SSL_get_error(stream->ssl, rc));
            return false;
        }
    }
    return true;
}

void tls_stream_end(struct tls_stream *stream)
{
    if (stream->state == TLS_READY || stream->state == TLS_ENDED) {
        (void)SSL_shutdown(stream->ssl);
        ERR_clear_error();
    }
}

const void *tls_stream_output(const struct tls_stream *stream, size_t *ret_size)
{
    *ret_size = stream->out_size - stream->out_sent;
    return stream->out == NULL ? NULL : stream->out + stream->out_sent;
}

void tls_stream_sent(struct tls_stream *stream, size_t size)
{
    assert(size <= stream->out_size - stream->out_sent);
    stream->out_sent += size;
    if (stream->out_sent == stream->out_size) {
        stream->out_size = stream->out_sent = 0;
        if (stream->out_capacity > OUT_KEPT) {
            free(stream->out);
            stream->out = NULL;
            stream->out_capacity = 0;
        }
    }
}

bool tls_may_free_buffers(unsigned long version)
{
    /* The first fixed patch release of 3.0, 3.1, 3.2 and 3.3. */
    static const unsigned long first_patch[] = {14, 6, 2, 1};
    const unsigned long major = version >> 28, minor = version >> 20 & 0xff;
    return major > 3 || minor > 3 || (version >> 4 & 0xff) >= first_patch[minor];
}

bool tls_stream_holds_input(const struct tls_stream *stream)
{
    return SSL_has_pending(stream->ssl) == 1;
}

void tls_stream_trim(struct tls_stream *stream)
{
    if (tls_may_free_buffers(OpenSSL_version_num())) {
        (void)SSL_free_buffers(stream->ssl); /* Does nothing if they are in use. */
    }
}

/* -------------------------------------------------------------------- names */

X509 *tls_peer_certificate(const struct tls_stream *stream)
{
    return stream->ssl != NULL ? SSL_get0_peer_certificate(stream->ssl)
                               : sk_X509_value(stream->vouched, 0);
}

bool tls_stream_has_uri(const struct tls_stream *stream, const char *uri)
{
    return tls_certificate_has_uri(tls_peer_certificate(stream), uri,
                                   /* exact= */ true);
}

bool tls_stream_has_uri_below(const struct tls_stream *stream, const char *beginning)
{
    return tls_certificate_has_uri(tls_peer_certificate(stream), beginning,
                                   /* exact= */ false);
}

bool tls_stream_name(const struct tls_stream *stream, size_t at, char ret_name[TLS_NAME_MAX])
{
    return tls_certificate_name(tls_peer_certificate(stream), at, ret_name);
}

const char *tls_stream_names(const struct tls_stream *stream, char ret_names[TLS_NAMES_MAX])
{
    return tls_certificate_names(tls_peer_certificate(stream), ret_names);
}
