/* SPDX-License-Identifier: Apache-2.0
 *
 * zk_sessions.c -- drives many handles of ZooKeeper's library from one thread.
 */
#include "tests/peers/zk_sessions.h"

#include "tests/peers/measure.h"
#include "tests/peers/zk_tls.h"

#include <err.h>
#include <errno.h>
#include <stdio.h>
#include <sys/epoll.h>

enum {
    SESSION_TIMEOUT_MS = 12000,
    CONNECTING_MAX = 32, /* More could overflow ZooKeeper's listen backlog. */
};

struct client clients[CLIENTS_MAX];
int client_count;
static int epoll_fd;

void require(int rc, const char *operation)
{
    if (rc != ZOK) {
        errx(1, "%s: %s", operation, zerror(rc));
    }
}

/* --------------------------------------------------------------- sessions */

bool is_connected(const struct client *c)
{
    return zoo_state(c->handle) == ZOO_CONNECTED_STATE;
}

/* Runs the library's timers, and passes its interest in the socket on to epoll. */
static void arm(struct client *c)
{
    int fd = -1;
    int interest = 0;
    struct timeval timeout = {0};
    const int rc = zookeeper_interest(c->handle, &fd, &interest, &timeout);
    c->due_ms = now_ms() + (double)timeout.tv_sec * 1e3 + (double)timeout.tv_usec / 1e3;
    if (rc != ZOK || fd < 0) {
        c->fd = -1;
        return;
    }
    struct epoll_event event = {.data.ptr = c};
    event.events |= (interest & ZOOKEEPER_READ) != 0 ? EPOLLIN : 0;
    event.events |= (interest & ZOOKEEPER_WRITE) != 0 ? EPOLLOUT : 0;
    if (fd == c->fd && event.events == c->events && is_connected(c)) {
        return;
    }
    if (epoll_ctl(epoll_fd, EPOLL_CTL_MOD, fd, &event) != 0 &&
        (errno != ENOENT || epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0)) {
        err(1, "epoll_ctl");
    }
    c->fd = fd;
    c->events = event.events;
}

void loop_once(int timeout_ms)
{
    static double ticked_ms;
    struct epoll_event ready[512];
    const int count = epoll_wait(epoll_fd, ready, sizeof ready / sizeof *ready, timeout_ms);
    for (int i = 0; i < count; i++) {
        struct client *c = ready[i].data.ptr;
        int events = (ready[i].events & EPOLLOUT) != 0 ? ZOOKEEPER_WRITE : 0;
        events |= (ready[i].events & (EPOLLIN | EPOLLHUP | EPOLLERR)) != 0 ? ZOOKEEPER_READ : 0;
        do {
            if (zookeeper_process(c->handle, events) != ZOK) {
                c->fd = -1;
            }
            arm(c);
            events = ZOOKEEPER_READ;
        } while (tls_has_input(c->fd));
    }
    const double now = now_ms();
    if (now - ticked_ms < TICK_MS) {
        return;
    }
    ticked_ms = now;
    for (int i = 0; i < client_count; i++) {
        if (now >= clients[i].due_ms) {
            arm(&clients[i]);
        }
    }
}

void loop_for(double ms)
{
    for (const double end = now_ms() + ms; now_ms() < end;) {
        loop_once(TICK_MS);
    }
}

static void await_session(const struct client *c)
{
    while (!is_connected(c)) {
        loop_once(TICK_MS);
    }
}

void open_clients(int count, char *const hosts[SERVERS])
{
    epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (epoll_fd < 0) {
        err(1, "epoll_create1");
    }
    zoo_set_debug_level(0);
    zoo_deterministic_conn_order(1);
    while (client_count < count) {
        const int i = client_count++;
        struct client *c = &clients[i];
        char list[256];
        snprintf(list, sizeof list, "%s,%s,%s", hosts[i % SERVERS], hosts[(i + 1) % SERVERS],
                 hosts[(i + 2) % SERVERS]);
        c->handle = zookeeper_init(list, /* watcher= */ NULL, SESSION_TIMEOUT_MS,
                                   /* clientid= */ NULL, c, 0);
        if (c->handle == NULL) {
            err(1, "%s", list);
        }
        /* By default, the library calls getaddrinfo() in each turn of the loop. */
        zoo_set_servers_resolution_delay(c->handle, -1);
        c->fd = -1;
        snprintf(c->home, sizeof c->home, "/bench/%05d", i);
        arm(c);
        loop_once(0); /* TLS handshakes block, and earlier clients could time out. */
        if (i >= CONNECTING_MAX) {
            await_session(&clients[i - CONNECTING_MAX]);
        }
    }
    for (int i = 0; i < count; i++) {
        await_session(&clients[i]);
    }
}

/* ------------------------------------------------------ one call at a time */

static struct {
    bool done;
    int rc;
} reply;

void on_void(int rc, const void *context)
{
    (void)context;
    reply.done = true;
    reply.rc = rc;
}

void on_name(int rc, const char *name, const void *context)
{
    (void)name;
    on_void(rc, context);
}

int await(int sent)
{
    for (reply.done = false; sent == ZOK && !reply.done;) {
        loop_once(TICK_MS);
    }
    return sent == ZOK ? reply.rc : sent;
}
