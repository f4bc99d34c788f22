/* SPDX-License-Identifier: Apache-2.0
 *
 * clients.c -- many clients in one thread.
 *
 * A client's descriptor becomes readable whenever the client has something to do, even if
 * that is a timeout.  So one epoll instance can drive all clients.
 */
#include "tools/lockbench/clients.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    EVENTS_AT_ONCE = 256,
    CALLS_AT_ONCE = 16,    /* Of each client. */
    ALL_CALLS_MS = 300000, /* Timeout of clients_call_all(). */
    POLL_US = 100000,
};

#define LIMIT_HINT "; raise the hard limit (ulimit -Hn), or use fewer --connections"

/* Raises the limit on descriptors as far as allowed, because each client needs several. */
static void raise_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        setrlimit(RLIMIT_NOFILE, &limit);
    }
}

static bool add_client(struct clients *c, const char *endpoints, uint32_t number)
{
    char label[32];
    snprintf(label, sizeof label, "lockbench-%u", number);
    const struct lockd_client_options options = bench_client_options(endpoints, label);
    const enum lockd_rc rc = lockd_client_new(&options, &c->clients[number]);
    if (rc != LOCKD_OK) {
        return bench_fail("client %u: %s%s", number,
                          rc == LOCKD_E_SYSTEM ? strerror(errno) : lockd_strerror(rc),
                          rc == LOCKD_E_SYSTEM && errno == EMFILE ? LIMIT_HINT : "");
    }
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = c->clients[number]};
    return epoll_ctl(c->epoll, EPOLL_CTL_ADD, lockd_fd(c->clients[number]), &event) == 0 ||
           bench_fail("epoll: %s", strerror(errno));
}

bool clients_open(struct clients *c, const char *endpoints, uint32_t count)
{
    raise_limit();
    *c = (struct clients){.count = count,
                          .calls_max = count * CALLS_AT_ONCE,
                          .epoll = epoll_create1(EPOLL_CLOEXEC)};
    c->clients = calloc(count, sizeof(struct lockd_client *));
    if (c->epoll < 0 || c->clients == NULL) {
        return bench_fail("out of memory or descriptors: %s", strerror(errno));
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!add_client(c, endpoints, i)) {
            return false;
        }
    }
    return true;
}

void clients_close(struct clients *c)
{
    for (uint32_t i = 0; c->clients != NULL && i < c->count; i++) {
        lockd_client_free(c->clients[i]);
    }
    free(c->clients);
    c->clients = NULL;
    if (c->epoll >= 0) {
        close(c->epoll);
    }
    c->epoll = -1;
}

struct lockd_client *clients_pick(const struct clients *c, uint32_t item)
{
    return c->clients[item % c->count];
}

void clients_poll(struct clients *c, uint64_t timeout_us)
{
    struct epoll_event events[EVENTS_AT_ONCE];
    const int count =
        epoll_wait(c->epoll, events, EVENTS_AT_ONCE, (int)((timeout_us + 999) / 1000));
    for (int i = 0; i < count; i++) {
        if (events[i].data.ptr != NULL) { /* NULL: a descriptor that only ends the wait. */
            lockd_process(events[i].data.ptr);
        }
    }
    if (bench_interrupted() && !c->failed) {
        c->failed = !bench_fail("interrupted");
    }
}

void clients_poll_for(struct clients *c, uint64_t ms)
{
    const uint64_t until = bench_now_us() + ms * 1000;
    for (uint64_t now; (now = bench_now_us()) < until && !c->failed;) {
        clients_poll(c, until - now);
    }
}

void clients_done(void *context, const struct lockd_answer *answer)
{
    struct clients *c = context;
    c->ended++;
    /* If the node exists or the outcome is unknown, continue.  If the item is missing after
     * all, a later call that needs it fails. */
    if (answer->rc != LOCKD_OK && answer->rc != LOCKD_E_EXISTS &&
        answer->rc != LOCKD_E_UNKNOWN && !c->failed) {
        char what[128];
        snprintf(what, sizeof what, "call %u: %s", c->ended, answer->detail);
        c->failed = !bench_fail_call(c->clients[0], what, answer->rc);
    }
}

bool clients_call_all(struct clients *c, const char *what, uint32_t items,
                      clients_begin_call *begin, void *context)
{
    const uint64_t until_us = bench_now_us() + (uint64_t)ALL_CALLS_MS * 1000;
    c->begun = c->ended = 0;
    while (c->ended < items && !c->failed) {
        while (c->begun < items && c->begun - c->ended < c->calls_max && !c->failed) {
            const enum lockd_rc rc = begin(context, c->begun);
            if (rc != LOCKD_OK) {
                c->failed = !bench_fail("%s %u: %s", what, c->begun, lockd_strerror(rc));
            }
            c->begun++;
        }
        if (bench_now_us() > until_us && !c->failed) {
            c->failed = !bench_fail("only %u of %u %s were done in %d s", c->ended, items, what,
                                    ALL_CALLS_MS / 1000);
        }
        clients_poll(c, POLL_US);
    }
    return !c->failed;
}
