/* SPDX-License-Identifier: Apache-2.0
 *
 * zk_sessions.h -- zkbench's clients.  Each has a session of ZooKeeper's single-threaded C
 * library, and all share one epoll loop.  Each function exits if it fails.
 */
#ifndef TESTS_PEERS_ZK_SESSIONS_H
#define TESTS_PEERS_ZK_SESSIONS_H

#include <stdbool.h>
#include <stdint.h>
#include <zookeeper/zookeeper.h>

enum { SERVERS = 3, CLIENTS_MAX = 4096, PATH_BYTES = 128, TICK_MS = 5 };

struct client {
    zhandle_t *handle;
    int fd; /* The socket that epoll watches, or -1. */
    uint32_t events;
    double due_ms;             /* When the library wants to ping or reconnect. */
    char home[PATH_BYTES / 2]; /* The client's own znode, or the shared lock. */
    char lock[PATH_BYTES];     /* The child of `home` that the client has created. */
    double begun_ms;           /* When the current operation began. */
};

extern struct client clients[CLIENTS_MAX];
extern int client_count;

/* Exits unless `rc` is ZOK. */
void require(int rc, const char *operation);

/* Spreads the clients over the hosts, and returns once each client has a session. */
void open_clients(int count, char *const hosts[SERVERS]);
bool is_connected(const struct client *c);

/* Completions and watchers run inside these two. */
void loop_once(int timeout_ms);
void loop_for(double ms);

/* Takes the result of sending a request, and returns the request's result.  The request's
 * completion must be, or call, on_void() or on_name(). */
int await(int sent);
void on_void(int rc, const void *context);
void on_name(int rc, const char *name, const void *context);

#endif
