/* SPDX-License-Identifier: Apache-2.0
 *
 * connection.c -- see connection.h.
 */
#include "libclient/driver/connection.h"

#include "libclient/driver/fork_gate.h"
#include "libclient/shared/address/host_port.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum {
    CIPHERTEXT_MAX = 16 * 1024, /* Encrypted bytes that are read at once. */
    PLAINTEXT_MAX = 64 * 1024,  /* Bytes that are encrypted at once. */
};

static_assert(ENGINE_LOCAL_PATH_MAX < sizeof((struct sockaddr_un *)NULL)->sun_path,
              "a path that the engine accepts has room with its NUL");
static_assert((int)CIPHERTEXT_MAX + (int)TLS_HELD_MAX <= (int)CONNECTION_INPUT,
              "the content has room");

/* ------------------------------------------------------------------- closing */

bool connection_watch(int epoll, int fd, bool write)
{
    struct epoll_event event = {.events = EPOLLIN | (write ? (uint32_t)EPOLLOUT : 0),
                                .data = {.fd = fd}};
    return epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event) == 0;
}

/* Removes a descriptor from epoll.  Closing it would do that only if no forked child has a
 * copy.  Otherwise epoll would keep reporting the descriptor, and the client's thread would
 * never sleep. */
static void unwatch(const struct connection *c, int fd)
{
    (void)epoll_ctl(c->epoll, EPOLL_CTL_DEL, fd, NULL);
}

/* Closes the socket, but clears the variable first.  Another thread may fork after the close(),
 * and the child would then close a number that may already belong to a different file. */
static void close_descriptor(struct connection *c)
{
    const int fd = c->socket;
    c->socket = -1;
    if (fd >= 0) {
        close(fd);
    }
}

static void close_socket(struct connection *c)
{
    if (c->socket >= 0) {
        unwatch(c, c->socket);
        /* Otherwise a forked child's copy would keep the connection open. */
        (void)shutdown(c->socket, SHUT_RDWR);
        close_descriptor(c);
    }
}

static void stop_awaiting_lookup(struct connection *c)
{
    if (c->awaits_lookup) {
        unwatch(c, resolve_fd(c->target->lookup));
        c->awaits_lookup = false;
    }
}

/* Keeps the stream's ticket for the next connection. */
static void end_tls(struct connection *c)
{
    fork_gate_enter();
    struct tls_ticket *ticket = tls_stream_take_ticket(c->tls);
    if (ticket != NULL) {
        tls_ticket_free(c->ticket);
        c->ticket = ticket;
    }
    tls_stream_free(c->tls);
    c->tls = NULL;
    fork_gate_leave();
}

void connection_close(struct connection *c)
{
    close_socket(c);
    if (c->target != NULL) {
        stop_awaiting_lookup(c);
        host_leave(c->target, c->has_received);
        c->target = NULL;
    }
    if (c->tls != NULL) {
        end_tls(c);
    }
    c->state = CONNECTION_NONE;
}

void connection_abandon(struct connection *c)
{
    close_descriptor(c);
    c->target = NULL;
    c->awaits_lookup = false;
}

void connection_free_tls(struct connection *c)
{
    if (c->tls != NULL || c->ticket != NULL) {
        fork_gate_enter();
        tls_stream_free(c->tls);
        tls_ticket_free(c->ticket);
        fork_gate_leave();
    }
    c->tls = NULL;
    c->ticket = NULL;
}

void connection_tls_free(struct connection_tls *tls)
{
    if (tls->certificates != NULL) {
        fork_gate_enter();
        tls_source_close(tls->certificates);
        fork_gate_leave();
    }
    free(tls->name);
    free(tls->credential);
    *tls = (struct connection_tls){.certificates = NULL};
}

static void fail(struct connection *c, const char *why)
{
    snprintf(c->why, sizeof c->why, "%s", why);
    connection_close(c);
}

/* ------------------------------------------------------------------- opening */

/* Begins to connect to one address.  Returns false, with the reason in `why`, if that fails at
 * once. */
static bool try_address(struct connection *c, const struct sockaddr *address, socklen_t size)
{
    const int one = 1;
    c->socket = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (c->socket < 0) {
        snprintf(c->why, sizeof c->why, "%s", strerror(errno));
        return false;
    }
    /* Send small requests at once.  Fails on a local socket, which doesn't need it. */
    (void)setsockopt(c->socket, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    const int error = connect(c->socket, address, size) == 0 ? 0 : errno;
    c->unroutable = c->unroutable && error == ENETUNREACH;
    if ((error != 0 && error != EINPROGRESS) ||
        !connection_watch(c->epoll, c->socket, /* write= */ true)) {
        c->refused = address->sa_family == AF_UNIX && errno == EACCES;
        snprintf(c->why, sizeof c->why, "%s%s", strerror(errno),
                 c->refused ? "; only root and the replica's user may use its local socket" : "");
        close_socket(c);
        return false;
    }
    c->watch_write = true;
    return true;
}

static void try_local(struct connection *c, const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const size_t size = strlen(path);
    assert(size < sizeof address.sun_path); /* The engine has checked the length. */
    memcpy(address.sun_path, path, size);
    if (!try_address(c, (const struct sockaddr *)&address, sizeof address)) {
        connection_close(c);
    }
}

static void try_next(struct connection *c)
{
    close_socket(c);
    while (c->addresses_left > 0) {
        const struct addrinfo *a = host_next_address(c->target);
        c->addresses_left--;
        if (try_address(c, a->ai_addr, a->ai_addrlen)) {
            return;
        }
    }
    connection_close(c);
}

/* `why` is the reason if the target has no addresses. */
static void use_addresses(struct connection *c, const char *why)
{
    c->addresses_left = host_addresses_count(c->target);
    snprintf(c->why, sizeof c->why, "%s", c->addresses_left == 0 ? why : "");
    /* If the name service doesn't answer, the fault is on the client's side.  If the name doesn't
     * exist, the replica's container may be gone. */
    c->unroutable = c->addresses_left > 0 || resolve_is_temporary(why);
    try_next(c);
}

void connection_begin(struct connection *c, struct hosts *hosts, const char *address)
{
    char why[RESOLVE_ERROR_MAX] = "";
    assert(c->state == CONNECTION_NONE && strlen(address) < sizeof c->address);
    if (strcmp(c->address, address) != 0) {
        connection_free_tls(c);
        memcpy(c->address, address, strlen(address) + 1);
    }
    c->state = CONNECTION_OPENING;
    c->why[0] = c->host[0] = 0;
    c->refused = c->unroutable = c->has_received = false;
    c->addresses_left = 0;
    c->fault = TLS_FAULT_NONE;
    if (strncmp(address, ENGINE_LOCAL, sizeof ENGINE_LOCAL - 1) == 0) {
        try_local(c, address + sizeof ENGINE_LOCAL - 1);
        return;
    }
    (void)host_port_copy_host(host_port_split(address, strlen(address)), c->host,
                              sizeof c->host);
    c->target = hosts_enter(hosts, address);
    if (c->target == NULL) {
        fail(c, "out of memory");
    } else if (host_look_up(c->target, why)) {
        use_addresses(c, why);
    } else if (connection_watch(c->epoll, resolve_fd(c->target->lookup), /* write= */ false)) {
        c->awaits_lookup = true;
    } else {
        fail(c, strerror(errno));
    }
}

bool connection_owns(const struct connection *c, int fd)
{
    return fd == c->socket || (c->awaits_lookup && fd == resolve_fd(c->target->lookup));
}

static void end_lookup(struct connection *c)
{
    char why[RESOLVE_ERROR_MAX];
    stop_awaiting_lookup(c);
    host_end_lookup(c->target, why);
    use_addresses(c, why);
}

static void watch_writing(struct connection *c, bool write)
{
    if (c->watch_write != write) {
        struct epoll_event event = {.events = EPOLLIN | (write ? (uint32_t)EPOLLOUT : 0),
                                    .data = {.fd = c->socket}};
        (void)epoll_ctl(c->epoll, EPOLL_CTL_MOD, c->socket, &event);
        c->watch_write = write;
    }
}

/* Sends the encrypted output.  Returns false, with errno set, if the socket is full or has
 * failed. */
static bool flush_tls(struct connection *c)
{
    for (;;) {
        size_t size = 0;
        const void *output = tls_stream_output(c->tls, &size);
        if (size == 0) {
            watch_writing(c, false);
            return true;
        }
        const ssize_t sent = send(c->socket, output, size, MSG_NOSIGNAL);
        if (sent >= 0) {
            tls_stream_sent(c->tls, (size_t)sent);
        } else if (errno != EINTR) {
            watch_writing(c, errno == EAGAIN);
            return false;
        }
    }
}

static size_t decrypt_input(struct connection *c, const char *input, size_t size, char *ret_content)
{
    fork_gate_enter();
    const size_t content_size = tls_stream_receive(c->tls, input, size, ret_content);
    fork_gate_leave();
    return content_size;
}

static bool encrypt_output(struct connection *c, const char *content, size_t size)
{
    fork_gate_enter();
    const bool encrypted = tls_stream_send(c->tls, content, size);
    fork_gate_leave();
    return encrypted;
}

static void begin_tls(struct connection *c, struct connection_tls *tls)
{
    fork_gate_enter();
    (void)tls_source_update(tls->certificates, TLS_UPDATE_CHANGED);
    c->tls =
        tls_stream_connect(tls_source_context(tls->certificates),
                           tls->name != NULL ? tls->name : c->host, /* uri= */ NULL, c->ticket);
    fork_gate_leave();
    if (c->tls == NULL) {
        fail(c, "out of memory");
        return;
    }
    c->state = CONNECTION_HANDSHAKING;
    (void)flush_tls(c); /* An error is reported by the next read. */
}

static void continue_tls(struct connection *c, const struct connection_tls *tls)
{
    char ciphertext[CIPHERTEXT_MAX], content[CIPHERTEXT_MAX + TLS_HELD_MAX];
    const ssize_t got = recv(c->socket, ciphertext, sizeof ciphertext, 0);
    if (got < 0 && (errno == EAGAIN || errno == EINTR)) {
        (void)flush_tls(c);
        return;
    }
    if (got <= 0) {
        fail(c,
             got == 0 || errno == ECONNRESET
                 ? "it closed the connection before the handshake; it may have too many clients"
                 : strerror(errno));
        return;
    }
    c->has_received = true;
    /* This yields no content yet, because a replica never sends before the client does. */
    (void)decrypt_input(c, ciphertext, (size_t)got, content);
    (void)flush_tls(c);
    if (tls_stream_state(c->tls) == TLS_READY && tls->shuns_read_only &&
        tls_stream_is_read_only(c->tls, /* ret_uri= */ NULL)) {
        fail(c, "it has a read-only certificate");
    } else if (tls_stream_state(c->tls) == TLS_READY) {
        c->state = CONNECTION_OPEN;
    } else if (tls_stream_state(c->tls) != TLS_HANDSHAKING) {
        fail(c, connection_end_reason(c));
    }
}

static void end_connect(struct connection *c, struct connection_tls *tls)
{
    int error = 0;
    socklen_t size = sizeof error;
    if (getsockopt(c->socket, SOL_SOCKET, SO_ERROR, &error, &size) != 0) {
        error = errno;
    }
    if (error != 0) {
        snprintf(c->why, sizeof c->why, "%s", strerror(error));
        try_next(c);
    } else if (tls->certificates != NULL && c->host[0] != 0) {
        begin_tls(c, tls);
    } else {
        c->state = CONNECTION_OPEN;
    }
}

void connection_continue(struct connection *c, struct connection_tls *tls)
{
    if (c->awaits_lookup) {
        end_lookup(c);
    } else if (c->state == CONNECTION_HANDSHAKING) {
        continue_tls(c, tls);
    } else {
        end_connect(c, tls);
    }
}

const char *connection_credential(struct connection *c, struct connection_tls *tls)
{
    char error[CREDENTIAL_ERROR_MAX];
    if (tls->credential != NULL && c->tls == NULL && c->host[0] != 0) {
        fail(c, "a credential is only sent over TLS, which needs the file of a CA");
        c->refused = true;
        return NULL;
    }
    if (tls->credential != NULL) {
        fork_gate_enter();
        (void)credential_read(tls->credential, tls->credential_text, error);
        fork_gate_leave();
    }
    return tls->credential_text;
}

/* --------------------------------------------------------------------- bytes */

const char *connection_end_reason(struct connection *c)
{
    c->refused = c->tls != NULL && tls_stream_state(c->tls) == TLS_FAILED;
    c->fault = c->refused ? tls_stream_fault(c->tls) : TLS_FAULT_NONE;
    return c->refused ? tls_stream_why(c->tls) : "it closed the connection";
}

ssize_t connection_receive(struct connection *c, char *ret_input, bool *ret_full)
{
    char ciphertext[CIPHERTEXT_MAX];
    if (c->tls == NULL) {
        const ssize_t size = recv(c->socket, ret_input, CONNECTION_INPUT, 0);
        c->has_received |= size > 0;
        *ret_full = size == CONNECTION_INPUT;
        return size;
    }
    const ssize_t got = recv(c->socket, ciphertext, sizeof ciphertext, 0);
    *ret_full = got == (ssize_t)sizeof ciphertext;
    if (got <= 0) {
        return got;
    }
    const size_t size = decrypt_input(c, ciphertext, (size_t)got, ret_input);
    (void)flush_tls(c);
    errno = *ret_full ? EINTR : EAGAIN;
    return size > 0 ? (ssize_t)size : tls_stream_state(c->tls) >= TLS_ENDED ? 0 : -1;
}

ssize_t connection_send(struct connection *c, const char *data, size_t size)
{
    if (c->tls == NULL) {
        const ssize_t sent = send(c->socket, data, size, MSG_NOSIGNAL);
        if (sent < 0 && errno == EAGAIN) {
            watch_writing(c, true);
        }
        return sent;
    }
    const size_t chunk = size < PLAINTEXT_MAX ? size : (size_t)PLAINTEXT_MAX;
    if (!flush_tls(c)) {
        return -1;
    }
    if (!encrypt_output(c, data, chunk)) {
        errno = EPIPE;
        return -1;
    }
    (void)flush_tls(c); /* The next call reports an error. */
    return (ssize_t)chunk;
}

void connection_flush(struct connection *c)
{
    if (c->tls == NULL) {
        watch_writing(c, false);
    } else {
        (void)flush_tls(c);
    }
}
