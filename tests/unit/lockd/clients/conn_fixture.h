/* SPDX-License-Identifier: Apache-2.0
 *
 * A worker's connections to three clients, with a clock that can stop and sockets that take little.
 * It replaces functions of the C library, so only one file of a program may include it.
 */
#ifndef TESTS_UNIT_LOCKD_CLIENTS_CONN_FIXTURE_H
#define TESTS_UNIT_LOCKD_CLIENTS_CONN_FIXTURE_H

#include "lockd/clients/conn/internal.h"

#include "lockd/os/clock.h"

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

enum { CLIENTS = 3, GOT_MAX = 1024 * 1024 };

static const char *const principals[CLIENTS] = {"local", "ops", "root"};

/* ------------------------------------------------------ a clock that can stop */

static uint64_t stopped_ms; /* 0: the clock runs. */

/* Replaces the function of the C library. */
int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    if (stopped_ms == 0) {
        return (int)syscall(SYS_clock_gettime, clock, ret_time);
    }
    ret_time->tv_sec = (time_t)(stopped_ms / 1000);
    ret_time->tv_nsec = (long)(stopped_ms % 1000 * 1000000);
    return 0;
}

/* ----------------------------------------------- a socket that takes little */

static size_t take_max = SIZE_MAX;

/* Replaces the function of the C library.  Each call sends at most take_max bytes. */
ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
    static char bytes[GOT_MAX];
    size_t size = 0;
    for (size_t i = 0; i < (size_t)message->msg_iovlen; i++) {
        const struct iovec *vector = &message->msg_iov[i];
        const size_t left =
            take_max - size < sizeof bytes - size ? take_max - size : sizeof bytes - size;
        const size_t part = vector->iov_len < left ? vector->iov_len : left;
        memcpy(bytes + size, vector->iov_base, part);
        size += part;
    }
    if (size == 0) {
        errno = EAGAIN;
        return -1;
    }
    return send(fd, bytes, size, flags);
}

/* -------------------------------------------------------------- the fixture */

struct world {
    struct ev_loop *loop;
    struct config config;
    struct conns *conns;
    int fd[CLIENTS]; /* The clients' ends.  Client i + 1 has fd[i]. */
    char got[CLIENTS][GOT_MAX];
    size_t got_size[CLIENTS];
    unsigned slow, fast, forgotten, requests;
    uint32_t takes_ms;     /* How long each request takes while the clock is stopped. */
    uint64_t clients[4];   /* Of the first requests. */
    uint64_t last;         /* Client. */
    uint64_t tag;          /* Of the last request. */
};

static inline void on_request(void *context, uint64_t now_ms, uint64_t client, uint64_t tag,
                              const struct wire_request *request)
{
    (void)now_ms;
    (void)request;
    struct world *w = context;
    stopped_ms += stopped_ms == 0 ? 0 : w->takes_ms;
    if (w->requests < sizeof w->clients / sizeof w->clients[0]) {
        w->clients[w->requests] = client;
    }
    w->tag = tag;
    w->requests++;
}

static inline void on_forget(void *context, uint64_t client)
{
    (void)client;
    struct world *w = context;
    w->forgotten++;
}

static inline void on_slow(void *context, uint64_t client, bool slow)
{
    (void)client;
    struct world *w = context;
    *(slow ? &w->slow : &w->fast) += 1;
}

static inline int open_as(void **state, bool io_uring)
{
    struct world *w = calloc(1, sizeof *w);
    *state = w;
    take_max = SIZE_MAX;
    w->loop = ev_loop_new(EVFLAG_AUTO);
    w->config = (struct config){.clients_max = CLIENTS,
                                .requests_max = 64,
                                .output_max_bytes = 512 * 1024,
                                .buffered_max = 1u << 30,
                                .line_deadline_ms = 10000,
                                .idle_deadline_ms = 60000,
                                .io_uring = io_uring};
    const struct conns_handler handler = {
        .request = on_request, .forget = on_forget, .slow = on_slow, .context = w};
    w->last = CLIENTS;
    w->conns = conns_new(w->loop, &w->config, /* workers= */ 1, &handler);
    for (int i = 0; i < CLIENTS; i++) {
        int pair[2];
        if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair) != 0) {
            return -1;
        }
        const int room = 1024 * 1024;
        (void)setsockopt(pair[0], SOL_SOCKET, SO_SNDBUF, &room, sizeof room);
        w->fd[i] = pair[1];
        conns_accept(w->conns, (uint64_t)i + 1,
                     &(struct conn_accepted){.fd = pair[0], .principal = principals[i]});
    }
    return w->conns == NULL;
}

static inline int open_world(void **state)
{
    return open_as(state, /* io_uring= */ false);
}

/* valgrind doesn't see what io_uring writes, and would take it for uninitialised. */
static inline int open_together(void **state)
{
    const char *preloaded = getenv("LD_PRELOAD");
    const bool under_valgrind = preloaded != NULL && strstr(preloaded, "vgpreload") != NULL;
    return open_as(state, /* io_uring= */ !under_valgrind);
}

static inline int close_world(void **state)
{
    struct world *w = *state;
    stopped_ms = 0;
    conns_free(w->conns);
    ev_loop_destroy(w->loop);
    for (int i = 0; i < CLIENTS; i++) {
        close(w->fd[i]);
    }
    free(w);
    return 0;
}

/* Reads what has arrived.  False: the connection has ended. */
static inline bool read_client(struct world *w, int client)
{
    ssize_t got = 0;
    do {
        w->got_size[client] += (size_t)got;
        got = read(w->fd[client], w->got[client] + w->got_size[client],
                   GOT_MAX - w->got_size[client]);
    } while (got > 0);
    return got < 0 && errno == EAGAIN;
}

static inline struct conn_shared *share(struct world *w, const char *text)
{
    struct wire_buffer bytes = {.data = NULL};
    wire_append(&bytes, text, strlen(text));
    return conn_shared_new(w->conns, &bytes);
}

static inline struct bytes text_of(const char *text)
{
    return (struct bytes){.chars = text, .size = strlen(text)};
}

/* From now on, only requests take time. */
static inline void stop_clock(struct world *w, uint32_t takes_ms)
{
    stopped_ms = clock_boottime_ms();
    w->takes_ms = takes_ms;
}

/* Reads all clients that have sent something. */
static inline void read_clients(struct world *w)
{
    ev_run(w->loop, EVRUN_NOWAIT);
    conns_read(w->conns);
}

#define IN_A_WORLD(test) cmocka_unit_test_setup_teardown(test, open_world, close_world)

#endif
