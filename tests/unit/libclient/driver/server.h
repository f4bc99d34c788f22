/* SPDX-License-Identifier: Apache-2.0
 *
 * server.h -- a small lockd server on a thread of the test, for tests of the public API.
 */
#ifndef TESTS_UNIT_LIBCLIENT_DRIVER_SERVER_H
#define TESTS_UNIT_LIBCLIENT_DRIVER_SERVER_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <arpa/inet.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "libclient/driver/client.h"
#include "libclient/lockd.h"
#include "libclient/shared/wire/wire.h"

#define ZERO ((struct bytes){.chars = "0000000000000000", .size = 16})

/* -------------------------------------------------------------------- server */

/* Serves one connection at a time.  Never answers an acquire of a name that ends in "busy". */
struct server {
    int listener;
    uint16_t port;
    pthread_t thread;
    char *input; /* Here, so that a forked child doesn't see a leak. */
    atomic_bool stop;
    atomic_int puts;
    atomic_int reads;   /* Gets and stats. */
    atomic_int commits; /* Transactions. */
    atomic_uint places; /* Of the last acquire. */
    atomic_int connections;
    atomic_uint cache_ms;
    atomic_bool mute;         /* Answer no KeepAlives. */
    atomic_bool hang_up;      /* Close the connection at the next request. */
    pthread_mutex_t serving;  /* Held while a line is served. */
    uint64_t watch;           /* The last watch that was set; 0: none. */
    const char *_Atomic name; /* Of its cell. */
    const char *_Atomic map;  /* Of its group; NULL: it is in none. */
};

/* Each put sends an event to the watch. */
static inline void print_event(const struct server *s, struct wire_buffer *out)
{
    if (s->watch != 0) {
        const uint64_t revision = 100 + (uint64_t)s->puts;
        const struct wire_event event = {.change = WIRE_WRITTEN,
                                         .revision = revision,
                                         .first_revision = revision,
                                         .count = 1,
                                         .name = {.chars = "/ls/local/f", .size = 11},
                                         .kind = LEASE_FILE,
                                         .instance = 7,
                                         .generation = 2,
                                         .size = 1,
                                         .wants_content = true,
                                         .has_content = true,
                                         .content = {.chars = "x", .size = 1}};
        wire_print_event_head(out, s->watch);
        wire_print_event_tail(out, &event);
    }
}

/* All conditions of a transaction hold, and each file that it reads contains "hello". */
static inline void add_results(const struct wire_request *txn, struct wire_result *ret_results,
                               struct wire_reply *reply)
{
    for (uint32_t i = 0; i < txn->txn.then_count; i++) {
        const enum operation method = txn->txn.then[i].method;
        ret_results[i] = (struct wire_result){
            .has_stat = method != OP_NODE_DELETE,
            .stat = {.kind = LEASE_FILE, .instance = 7},
            .created = method == OP_NODE_CREATE,
            .has_content = method == OP_NODE_GET,
            .content = {.chars = "hello", .size = 5},
        };
    }
    reply->succeeded = true;
    reply->results = ret_results;
    reply->results_count = txn->txn.then_count;
}

static inline void print_result(struct server *s, const struct wire_request *r,
                                struct wire_buffer *out)
{
    static const char sequencer[] = "/ls/local/l:exclusive:7";
    const char *map = s->map, *name = s->name;
    const struct wire_status status = {.serving = true,
                                       .cell = {.chars = name, .size = strlen(name)},
                                       .role = ZERO,
                                       .cell_id = ZERO,
                                       .digest = ZERO,
                                       .epoch = 65537,
                                       .group = {.chars = "prod", .size = map != NULL ? 4 : 0},
                                       .group_epoch = map != NULL ? 1 : 0};
    struct wire_reply reply = {
        .id = r->id, .method = r->method, .has_position = true, .epoch = 65537, .slot = 3};
    reply.status = &status;
    reply.session = 0x5f;
    reply.secret = (struct bytes){.chars = "0123456789abcdef0123456789abcdef", .size = 32};
    reply.lease_ms = r->method == OP_SESSION_OPEN && r->lease_ms != 0 ? r->lease_ms : 12000;
    reply.cache_ms = r->cache || r->method == OP_SESSION_KEEPALIVE ? s->cache_ms : 0;
    reply.cached = r->cache && r->method != OP_SESSION_OPEN;
    reply.token = 7;
    reply.sequencer = (struct bytes){.chars = sequencer, .size = sizeof sequencer - 1};
    reply.has_stat = r->method == OP_NODE_PUT || r->method == OP_NODE_GET ||
                     r->method == OP_NODE_OPEN || r->method == OP_NODE_STAT ||
                     r->method == OP_NODE_CREATE || r->method == OP_NODE_SET_ACL;
    reply.stat = (struct lease_stat){
        .kind = LEASE_FILE, .instance = 7, .revision = 9, .size = 5, .lock_token = 7};
    reply.stat.ephemeral = r->ephemeral;
    reply.has_content = r->method == OP_NODE_GET;
    reply.content = (struct bytes){.chars = "hello", .size = 5};
    if (map != NULL && r->name.size > 0 && memchr(r->name.chars, '.', r->name.size) != NULL) {
        reply.content = (struct bytes){.chars = map, .size = strlen(map)};
    }
    reply.valid = r->method == OP_LOCK_CHECK && r->token == 7;
    struct wire_result results[LEASE_TXN_MAX];
    if (r->method == OP_NODE_TXN) {
        add_results(r, results, &reply);
        s->commits++;
    }
    s->places = r->method == OP_LOCK_ACQUIRE ? (unsigned)r->places : s->places;
    s->puts += r->method == OP_NODE_PUT ? 1 : 0;
    s->reads += r->method == OP_NODE_GET || r->method == OP_NODE_STAT ? 1 : 0;
    if (r->method == OP_NODE_PUT) {
        print_event(s, out);
    }
    if (r->method == OP_WATCH_ADD) {
        s->watch = r->watches[r->watches_count - 1].watch;
    }
    wire_print_reply(out, &reply);
}

/* False: close the connection. */
static inline bool serve_line(struct server *s, int fd, struct bytes line)
{
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer out = {.data = NULL};
    struct wire_request r;
    struct wire_refusal refusal;
    bool go_on = wire_parse_request(&memory, line, &r, &refusal);
    const bool busy = go_on && r.method == OP_LOCK_ACQUIRE && r.name.size > 4 &&
                      memcmp(r.name.chars + r.name.size - 4, "busy", 4) == 0;
    const bool muted = go_on && s->mute && r.method == OP_SESSION_KEEPALIVE;
    if (go_on && r.method != OP_CELL_STATUS && atomic_exchange(&s->hang_up, false)) {
        go_on = false;
    } else if (go_on && !busy && !muted) {
        print_result(s, &r, &out);
        go_on = send(fd, out.data, out.size, MSG_NOSIGNAL) == (ssize_t)out.size;
    }
    wire_buffer_free(&out);
    wire_memory_free(&memory);
    return go_on;
}

enum { SERVER_INPUT = 1024 * 1024 };

static inline void serve(struct server *s, int fd, char *buffer)
{
    size_t size = 0;
    for (;;) {
        struct pollfd ready = {.fd = fd, .events = POLLIN};
        if (s->stop) {
            return;
        }
        if (poll(&ready, 1, 20) <= 0) {
            continue;
        }
        const ssize_t got = recv(fd, buffer + size, SERVER_INPUT - size, 0);
        if (got <= 0) {
            return;
        }
        size += (size_t)got;
        for (char *end; (end = memchr(buffer, '\n', size)) != NULL;) {
            const size_t line = (size_t)(end - buffer);
            pthread_mutex_lock(&s->serving);
            const bool go_on =
                serve_line(s, fd, (struct bytes){.chars = buffer, .size = line});
            pthread_mutex_unlock(&s->serving);
            if (!go_on) {
                return;
            }
            size -= line + 1;
            memmove(buffer, end + 1, size);
        }
    }
}

static inline void *server_run(void *context)
{
    struct server *s = context;
    s->input = malloc(SERVER_INPUT);
    assert_non_null(s->input);
    while (!s->stop) {
        struct pollfd ready = {.fd = s->listener, .events = POLLIN};
        if (poll(&ready, 1, 20) > 0) {
            const int fd = accept(s->listener, NULL, NULL);
            s->connections++;
            serve(s, fd, s->input);
            shutdown(fd, SHUT_RDWR); /* A child that a test forked may have a copy. */
            close(fd);
        }
    }
    free(s->input);
    return NULL;
}

static inline void server_start(struct server *s)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    s->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(s->listener >= 0);
    assert_int_equal(bind(s->listener, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(s->listener, 16), 0);
    assert_int_equal(getsockname(s->listener, (struct sockaddr *)&address, &size), 0);
    s->port = ntohs(address.sin_port);
    s->stop = s->hang_up = s->mute = false;
    s->cache_ms = 3000;
    s->puts = s->reads = s->commits = s->connections = 0;
    s->places = 0;
    s->watch = 0;
    s->name = "";
    s->map = NULL;
    assert_int_equal(pthread_mutex_init(&s->serving, NULL), 0);
    assert_int_equal(pthread_create(&s->thread, NULL, server_run, s), 0);
}

static inline void server_stop(struct server *s)
{
    s->stop = true;
    pthread_join(s->thread, NULL);
    pthread_mutex_destroy(&s->serving);
    close(s->listener);
}

/* Returns when another thread waits inside a call of the client. */
static inline void await_blocking_call(struct lockd_client *client)
{
    for (bool waits = false; !waits; usleep(1000)) {
        pthread_mutex_lock(&client->mutex);
        waits = client->blocking_calls > 0;
        pthread_mutex_unlock(&client->mutex);
    }
}

static inline struct lockd_client *client_of(const struct server *s, const char *host)
{
    char endpoints[64];
    struct lockd_client *client = NULL;
    snprintf(endpoints, sizeof endpoints, "%s:%u", host, (unsigned)s->port);
    const struct lockd_client_options options = {.size = sizeof options,
                                                 .endpoints = endpoints};
    assert_int_equal(lockd_client_new(&options, &client), LOCKD_OK);
    return client;
}

#endif
