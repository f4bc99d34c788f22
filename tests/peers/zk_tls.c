/* SPDX-License-Identifier: Apache-2.0
 *
 * zk_tls.c -- defines connect(), send() and recv(), so that the dynamic linker binds
 * ZooKeeper's library to them instead of libc's.  OpenSSL itself uses read() and write().
 *
 * A proxy, or the Java client with its JIT compiler, would take CPU time from the servers.
 */
#include "tests/peers/zk_tls.h"

#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { SOCKETS_MAX = 8192, PREFIX_BYTES = 4, REQUEST_BYTES_MAX = 1 << 20 };

struct connection {
    SSL *ssl; /* Freed when connect() gets the same descriptor again. */
    struct sockaddr_storage server;
    bool last_read_succeeded;
    bool has_prefix;
    char prefix[PREFIX_BYTES]; /* The length of the next request. */
};

static SSL_CTX *context;
static struct connection connections[SOCKETS_MAX];

static _Noreturn void fail(const char *step)
{
    ERR_print_errors_fp(stderr);
    errx(1, "TLS: can't %s", step);
}

/* Returns NULL for a socket without TLS. */
static struct connection *find(int fd)
{
    return fd >= 0 && fd < SOCKETS_MAX && connections[fd].ssl != NULL ? &connections[fd] : NULL;
}

void tls_enable(const char *ca, const char *cert, const char *key)
{
    context = SSL_CTX_new(TLS_client_method());
    if (context == NULL || SSL_CTX_load_verify_file(context, ca) != 1 ||
        SSL_CTX_use_certificate_chain_file(context, cert) != 1 ||
        SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_set1_groups_list(context, "X25519:P-256") != 1) {
        fail("load the certificates");
    }
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, /* callback= */ NULL);
    SSL_CTX_set_read_ahead(context, 1);
}

bool tls_has_input(int fd)
{
    const struct connection *c = find(fd);
    return c != NULL && c->last_read_succeeded && SSL_has_pending(c->ssl) == 1;
}

/* Offers the ticket of an earlier connection to the server, because hundreds of full handshakes
 * take a JVM seconds.  If that fails, the handshake is a full one. */
static void offer_ticket(int fd)
{
    const struct connection *c = &connections[fd];
    for (int other = fd - 1; other >= 0; other--) {
        const struct connection *earlier = find(other);
        if (earlier != NULL && memcmp(&earlier->server, &c->server, sizeof c->server) == 0 &&
            SSL_SESSION_is_resumable(SSL_get_session(earlier->ssl)) == 1) {
            SSL_set_session(c->ssl, SSL_get_session(earlier->ssl));
            return;
        }
    }
}

/* With TLS, it blocks until the handshake is complete. */
int connect(int fd, const struct sockaddr *addr, socklen_t len)
{
    if (context == NULL) {
        return (int)syscall(SYS_connect, fd, addr, len);
    }
    const int flags = fcntl(fd, F_GETFL);
    if (fd >= SOCKETS_MAX || flags < 0 || fcntl(fd, F_SETFL, flags & ~O_NONBLOCK) != 0 ||
        syscall(SYS_connect, fd, addr, len) != 0) {
        fail("connect");
    }
    struct connection *c = &connections[fd];
    SSL_free(c->ssl);
    *c = (struct connection){.ssl = SSL_new(context)};
    if (c->ssl == NULL || SSL_set_fd(c->ssl, fd) != 1) {
        fail("allocate a connection");
    }
    memcpy(&c->server, addr, len);
    offer_ticket(fd);
    if (SSL_connect(c->ssl) != 1) {
        fail("complete the handshake");
    }
    return fcntl(fd, F_SETFL, flags);
}

/* The library sends a request's length and its body separately.  Joining them saves the server
 * from decrypting two records. */
ssize_t send(int fd, const void *buf, size_t n, int flags)
{
    static char request[PREFIX_BYTES + REQUEST_BYTES_MAX];
    struct connection *c = find(fd);
    if (c == NULL) {
        return sendto(fd, buf, n, flags, /* addr= */ NULL, 0);
    }
    if (c->has_prefix ? n > REQUEST_BYTES_MAX : n != PREFIX_BYTES) {
        fail("frame a request");
    }
    if (!c->has_prefix) {
        memcpy(c->prefix, buf, PREFIX_BYTES);
        c->has_prefix = true;
        return PREFIX_BYTES;
    }
    c->has_prefix = false;
    memcpy(request, c->prefix, PREFIX_BYTES);
    memcpy(request + PREFIX_BYTES, buf, n);
    for (int rc; (rc = SSL_write(c->ssl, request, PREFIX_BYTES + (int)n)) <= 0;) {
        struct pollfd writable = {.fd = fd, .events = POLLOUT};
        if (SSL_get_error(c->ssl, rc) != SSL_ERROR_WANT_WRITE || poll(&writable, 1, -1) < 0) {
            fail("send");
        }
    }
    return (ssize_t)n;
}

ssize_t recv(int fd, void *buf, size_t n, int flags)
{
    struct connection *c = find(fd);
    if (c == NULL) {
        return recvfrom(fd, buf, n, flags, /* addr= */ NULL, /* addr_len= */ NULL);
    }
    const int rc = SSL_read(c->ssl, buf, (int)n);
    c->last_read_succeeded = rc > 0;
    if (rc > 0) {
        return rc;
    }
    if (SSL_get_error(c->ssl, rc) != SSL_ERROR_WANT_READ) {
        fail("receive");
    }
    errno = EAGAIN;
    return -1;
}
