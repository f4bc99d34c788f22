/* SPDX-License-Identifier: Apache-2.0
 *
 * link.c -- see link.h.
 */
#include "tools/lockctl/link.h"

#include "tools/lockctl/clock.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define LOCAL "unix:" /* Before the path of a replica's local socket. */

enum { RECEIVE_MAX = 64 * 1024, DEFAULT_PORT = 7400, PORT_MAX = 65535 };

static_assert(sizeof LOCAL + sizeof((struct sockaddr_un *)NULL)->sun_path <= LINK_ADDRESS_MAX,
              "the longest path has room");

static bool fail(char ret_why[LINK_WHY_MAX], const char *text)
{
    snprintf(ret_why, LINK_WHY_MAX, "%s", text);
    return false;
}

/* Waits until the socket is ready or the deadline has passed. */
static bool wait_ready(const struct link *l, short events, uint64_t deadline_ms,
                       char ret_why[LINK_WHY_MAX])
{
    for (;;) {
        const uint64_t left = clock_until_ms(deadline_ms);
        struct pollfd ready = {.fd = l->fd, .events = events};
        const int count = poll(&ready, 1, left < INT_MAX ? (int)left : INT_MAX);
        if (count > 0) {
            return true;
        }
        if (count < 0 && errno != EINTR) {
            return fail(ret_why, strerror(errno));
        }
        if (left == 0) {
            return fail(ret_why, "no answer in time");
        }
    }
}

/* ------------------------------------------------------------------ addresses */

static bool is_local(const char *data, size_t size)
{
    return size >= strlen(LOCAL) && memcmp(data, LOCAL, strlen(LOCAL)) == 0;
}

/* Copies "unix:/path". */
static bool copy_local_address(struct wire_text text, char ret_address[LINK_ADDRESS_MAX])
{
    const size_t path = text.size - strlen(LOCAL);
    if (path < 2 || text.data[strlen(LOCAL)] != '/' ||
        path >= sizeof((struct sockaddr_un *)NULL)->sun_path) {
        return false;
    }
    memcpy(ret_address, text.data, text.size);
    ret_address[text.size] = 0;
    return true;
}

/* Parses the decimal number of a port.  0: it is malformed, or no port has this number. */
static unsigned parse_port(const char *digits, size_t size)
{
    unsigned port = 0;
    for (size_t i = 0; i < size; i++) {
        if (digits[i] < '0' || digits[i] > '9') {
            return 0;
        }
        port = port * 10 + (unsigned)(digits[i] - '0');
        if (port > PORT_MAX) {
            return 0;
        }
    }
    return port;
}

bool link_address(struct wire_text text, char ret_address[LINK_ADDRESS_MAX])
{
    if (text.size == 0 || memchr(text.data, 0, text.size) != NULL) {
        return false;
    }
    if (is_local(text.data, text.size)) {
        return copy_local_address(text, ret_address);
    }
    size_t host = text.size; /* Including the brackets. */
    const bool bracketed = text.data[0] == '[';
    const char *host_end = memchr(text.data, bracketed ? ']' : ':', text.size);
    if (host_end != NULL) {
        host = (size_t)(host_end - text.data) + bracketed;
    } else if (bracketed) {
        return false;
    }
    if (host == 0 || host + sizeof ":65535" > LINK_ADDRESS_MAX) {
        return false;
    }
    unsigned port = DEFAULT_PORT;
    if (host < text.size) {
        port =
            text.data[host] == ':' ? parse_port(text.data + host + 1, text.size - host - 1) : 0;
    }
    if (port == 0) {
        return false;
    }
    snprintf(ret_address, LINK_ADDRESS_MAX, "%.*s:%u", (int)host, text.data, port);
    return !is_local(ret_address, strlen(ret_address)); /* The host "unix" with its port. */
}

/* Splits an address that link_address() has written. */
static void split_address(const char *address, char ret_host[LINK_ADDRESS_MAX],
                          const char **ret_port)
{
    const char *colon = strrchr(address, ':');
    assert(colon != NULL);
    const bool bracketed = address[0] == '[';
    const size_t size = (size_t)(colon - address) - (bracketed ? 2 : 0);
    memcpy(ret_host, address + bracketed, size);
    ret_host[size] = 0;
    *ret_port = colon + 1;
}

/* ------------------------------------------------------------------ open, close */

static bool connect_to(struct link *l, const struct addrinfo *to, uint64_t deadline_ms,
                       char ret_why[LINK_WHY_MAX])
{
    l->fd =
        socket(to->ai_family, to->ai_socktype | SOCK_CLOEXEC | SOCK_NONBLOCK, to->ai_protocol);
    if (l->fd < 0) {
        return fail(ret_why, strerror(errno));
    }
    if (connect(l->fd, to->ai_addr, to->ai_addrlen) != 0) {
        if (errno != EINPROGRESS) {
            return fail(ret_why, strerror(errno));
        }
        int error = 0;
        socklen_t size = sizeof error;
        if (!wait_ready(l, POLLOUT, deadline_ms, ret_why)) {
            return false;
        }
        if (getsockopt(l->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0 || error != 0) {
            return fail(ret_why, strerror(error != 0 ? error : errno));
        }
    }
    const int on = 1; /* Fails on a local socket, which doesn't need it. */
    setsockopt(l->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    return true;
}

static bool open_local(struct link *l, const char *path, uint64_t deadline_ms,
                       char ret_why[LINK_WHY_MAX])
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    memcpy(name.sun_path, path, strlen(path) + 1);
    const struct addrinfo to = {.ai_family = AF_UNIX,
                                .ai_socktype = SOCK_STREAM,
                                .ai_addr = (struct sockaddr *)&name,
                                .ai_addrlen = sizeof name};
    const bool connected = connect_to(l, &to, deadline_ms, ret_why);
    if (!connected) {
        link_close(l);
    }
    return connected;
}

/* ------------------------------------------------------------------------- TLS */

static bool send_all(struct link *l, const void *data, size_t size, uint64_t deadline_ms,
                     char ret_why[LINK_WHY_MAX])
{
    size_t sent = 0;
    while (sent < size) {
        const ssize_t count = send(l->fd, (const char *)data + sent, size - sent, MSG_NOSIGNAL);
        if (count >= 0) {
            sent += (size_t)count;
        } else if (errno == EAGAIN) {
            if (!wait_ready(l, POLLOUT, deadline_ms, ret_why)) {
                return false;
            }
        } else if (errno != EINTR) {
            return fail(ret_why, strerror(errno));
        }
    }
    return true;
}

static bool flush_tls(struct link *l, uint64_t deadline_ms, char ret_why[LINK_WHY_MAX])
{
    size_t size = 0;
    const void *output = tls_stream_output(l->tls, &size);
    const bool sent = send_all(l, output, size, deadline_ms, ret_why);
    tls_stream_sent(l->tls, size);
    return sent;
}

/* Waits for data and adds it to the buffer.  False: the replica closed the connection, the
 * deadline has passed, or there was an error.  With TLS there may be no content yet. */
static bool receive(struct link *l, uint64_t deadline_ms, char ret_why[LINK_WHY_MAX])
{
    char data[RECEIVE_MAX], content[RECEIVE_MAX + TLS_HELD_MAX];
    ssize_t count = 0;
    do {
        if (!wait_ready(l, POLLIN, deadline_ms, ret_why)) {
            return false;
        }
        count = recv(l->fd, data, sizeof data, 0);
    } while (count < 0 && (errno == EINTR || errno == EAGAIN));
    if (count < 0) {
        return fail(ret_why, strerror(errno));
    }
    if (count == 0) {
        return fail(ret_why, "the replica closed the connection");
    }
    if (l->tls == NULL) {
        wire_append(&l->in, data, (size_t)count);
    } else {
        wire_append(&l->in, content, tls_stream_receive(l->tls, data, (size_t)count, content));
    }
    if (l->tls != NULL && tls_stream_state(l->tls) == TLS_FAILED) {
        char unheard[LINK_WHY_MAX];
        (void)flush_tls(l, deadline_ms, unheard); /* Tells the replica why. */
        return fail(ret_why, tls_stream_why(l->tls));
    }
    return !l->in.failed || fail(ret_why, "out of memory");
}

static bool shake_hands(struct link *l, const struct link_tls *tls, const char *host,
                        uint64_t deadline_ms, char ret_why[LINK_WHY_MAX])
{
    l->tls = tls_stream_connect(tls->context, tls->name != NULL ? tls->name : host,
                                /* uri= */ NULL, /* ticket= */ NULL);
    if (l->tls == NULL) {
        return fail(ret_why, "out of memory");
    }
    while (tls_stream_state(l->tls) == TLS_SHAKING) {
        if (!flush_tls(l, deadline_ms, ret_why) || !receive(l, deadline_ms, ret_why)) {
            return false;
        }
    }
    return flush_tls(l, deadline_ms, ret_why);
}

bool link_open(struct link *l, const char *address, const struct link_tls *tls,
               uint64_t deadline_ms, char ret_why[LINK_WHY_MAX])
{
    assert(l->fd < 0);
    if (is_local(address, strlen(address))) {
        return open_local(l, address + strlen(LOCAL), deadline_ms, ret_why);
    }
    char host[LINK_ADDRESS_MAX];
    const char *port;
    split_address(address, host, &port);
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *list = NULL;
    const int error = getaddrinfo(host, port, &hints, &list);
    if (error != 0) {
        return fail(ret_why, gai_strerror(error));
    }
    bool connected = false;
    for (const struct addrinfo *to = list; to != NULL && !connected; to = to->ai_next) {
        link_close(l);
        connected = connect_to(l, to, deadline_ms, ret_why);
    }
    freeaddrinfo(list);
    connected =
        connected && (tls->context == NULL || shake_hands(l, tls, host, deadline_ms, ret_why));
    if (!connected) {
        link_close(l);
    }
    return connected;
}

bool link_is_private(const struct link *l, const char *address)
{
    return l->tls != NULL || is_local(address, strlen(address));
}

void link_close(struct link *l)
{
    if (l->fd >= 0) {
        close(l->fd);
    }
    tls_stream_free(l->tls);
    wire_buffer_free(&l->in);
    *l = LINK_CLOSED;
}

/* ------------------------------------------------------------------ send, receive */

bool link_send(struct link *l, const void *data, size_t size, uint64_t deadline_ms,
               char ret_why[LINK_WHY_MAX])
{
    if (l->tls == NULL) {
        return send_all(l, data, size, deadline_ms, ret_why);
    }
    return tls_stream_send(l->tls, data, size) ? flush_tls(l, deadline_ms, ret_why)
                                               : fail(ret_why, tls_stream_why(l->tls));
}

bool link_receive_line(struct link *l, uint64_t deadline_ms, struct wire_text *ret_line,
                       char ret_why[LINK_WHY_MAX])
{
    if (l->used > 0) {
        memmove(l->in.data, l->in.data + l->used, l->in.size - l->used);
        l->in.size -= l->used;
        l->used = 0;
    }
    size_t searched = 0;
    for (;;) {
        const char *end = l->in.size > searched
                              ? memchr(l->in.data + searched, '\n', l->in.size - searched)
                              : NULL;
        if (end != NULL) {
            ret_line->data = l->in.data;
            ret_line->size = (size_t)(end - l->in.data);
            l->used = ret_line->size + 1;
            return true;
        }
        searched = l->in.size;
        if (searched >= WIRE_LINE_MAX) {
            return fail(ret_why, "the reply is longer than a line may be");
        }
        if (!receive(l, deadline_ms, ret_why)) {
            return false;
        }
    }
}
