/* SPDX-License-Identifier: Apache-2.0
 *
 * clients.h -- all client connections, and the threads that serve them.
 *
 *     few busy clients:    loop <--> connections
 *     many:                loop <--> thread <--> its share of the connections
 *                               <--> thread <--> its share of the connections
 *
 * Reading, parsing, printing and writing take several times as long as what the service does
 * for a request.  So when clients keep a processor busy, threads take over their connections,
 * and the loop only exchanges parsed requests and replies with them.  When there is less to do,
 * the loop serves all connections itself again, because passing a request to another thread
 * takes time.
 *
 * A *worker* is a share of the connections, with a thread or without.  A connection stays with its
 * worker.  Replies and events reach it in the order in which the loop sends them.
 *
 * All functions must be called on the loop's thread.
 *
 * A connection can't move to another worker, because its replies may be on their way to the first.
 *
 * The loop produces events faster than a thread prints them.  It therefore waits for a thread that
 * is CLIENTS_REPLIES_BYTES behind, or it would overflow a connection before it noticed that the
 * client is slow.
 *
 * With CLIENTS_CROWD ready clients (crowd.h), turns are delayed a little.  Each turn has a fixed
 * cost, so larger turns shorten the wait for all.  The number of requests in a turn would be a bad
 * trigger, because it is small exactly when turns should be rarer.  So would the load, because 16
 * clients keep a master as busy as 256.
 */
#ifndef LOCKD_CLIENTS_CLIENTS_H
#define LOCKD_CLIENTS_CLIENTS_H

#include "lockd/clients/conn/conn.h"
#include "lockd/clients/identities.h"

enum {
    /* Requests from a thread that the loop has yet to take.  Above this, the thread reads no
     * more. */
    CLIENTS_REQUESTS_BYTES = 1024 * 1024,
    /* Replies and events that a thread has yet to take.  Above this, the loop waits for it. */
    CLIENTS_REPLIES_BYTES = 4 * 1024 * 1024,
    CLIENTS_WAIT_US = 50,
    /* New connections that a full worker's thread has yet to take.  Each has a descriptor, and only
     * the thread makes room for it. */
    CLIENTS_ACCEPTS_MAX = 4,
    /* With this many ready clients, turns are delayed: see clients_gather(). */
    CLIENTS_CROWD = 50,
    CLIENTS_GATHER_US = 4,        /* Delay between turns for each ready client. */
    CLIENTS_GATHER_MAX_US = 1000, /* The longest delay between turns. */
    CLIENTS_BALANCE_MS = 100, /* Interval for comparing the load with the following limits. */
    CLIENTS_IDLE_MS = 1000,   /* Threads end when there was little to do for this long. */
    /* A thread reports at least this often up to what time it has read its input. */
    CLIENTS_TICK_MS = 20,
};

struct clients;

/* Borrows the configuration.  NULL, with errno: out of memory or descriptors. */
struct clients *clients_new(struct ev_loop *loop, const struct config *config,
                            const struct conns_handler *handler);
void clients_free(struct clients *all); /* Closes all connections.  Takes NULL. */

/* See conns_accept(). */
void clients_accept(struct clients *all, const struct conn_accepted *accepted);

/* True if descriptors could run out unless new connections wait for a thread. */
bool clients_are_busy(const struct clients *all);

/* True while enough clients are active that the loop's turns may be delayed. */
bool clients_are_crowd(const struct clients *all);

/* The port to which the client has connected or is forwarded: its number, and its principal. */
uint32_t clients_port(const struct clients *all, uint64_t client);
const char *clients_port_principal(const struct clients *all, uint64_t client);

/* Returns the principal as which the client has identified itself, or else its port's.  "":
 * none. */
const char *clients_principal(const struct clients *all, uint64_t client);
struct identities *clients_identities(struct clients *all);

/* Call it when the client's principal has changed. */
void clients_recount(struct clients *all, uint64_t client);

/* The memory of the user with the most connections.  Borrows its name like clients_budget(). */
enum { CLIENTS_TLS_BYTES = 28 * 1024, CLIENTS_PLAIN_BYTES = 1024 };
uint64_t clients_largest_memory(const struct clients *all, struct bytes *ret_user,
                                bool *ret_is_zookeeper);

uint64_t clients_count(const struct clients *all);

/* While `is_full`, the present number of connections acts as clients_max. */
void clients_set_full(struct clients *all, bool is_full);

/* Closes some of the user's newest connections, but never all. */
void clients_shed(struct clients *all, struct bytes user);

/* Reports the buffers of the fullest worker, because each has a limit of its own.  False: none has
 * recently used half of its limit.  The row borrows its names until the next turn. */
bool clients_buffers_budget(const struct clients *all, struct wire_budget *ret_row);

/* Limits the buffers of all connections to half of the replica's free memory. */
void clients_fit_buffers(struct clients *all, uint64_t free_bytes);

/* The use of clients_max().  Borrows the names until a client connects, disconnects or changes. */
struct wire_budget clients_budget(const struct clients *all);

/* See the functions of the same names in conn.h. */
void clients_close(struct clients *all, uint64_t client, const char *reason);
void clients_revoke(struct clients *all, uint32_t port, struct tls_context *context);
void clients_set_master(struct clients *all, const struct conns_master *master); /* Borrows. */
uint32_t clients_links(const struct clients *all);

/* How many connections there can be, as conns_max(). */
uint32_t clients_max(const struct clients *all);

/* True if one system call reads, or writes to, many connections. */
bool clients_use_batches(const struct clients *all);

/* See the functions of the same names in conn.h. */
void clients_reply(struct clients *all, uint64_t client, uint64_t tag,
                   struct wire_reply *reply);
void clients_notify(struct clients *all, uint64_t client, const struct wire_notification *n);
void clients_send_packets(struct clients *all, uint64_t client, const struct conn_output *output);
void clients_tell(struct clients *all, uint64_t client, uint64_t watch);
void clients_extend_deadline(struct clients *all, uint64_t client, uint64_t tag);
void clients_pause(struct clients *all, bool paused);
bool clients_drained(const struct clients *all);

/* The event must be valid until the last clients_tell() that sends it. */
void clients_set_event(struct clients *all, const struct wire_notification *event);

/* Takes the requests that have arrived. */
void clients_read(struct clients *all);

/* Continues with paused connections.  True: this brought requests. */
bool clients_resume(struct clients *all);

/* True if requests are left that the next turn could take. */
bool clients_have_more(const struct clients *all);

/* When the next turn must begin at the latest. */
uint64_t clients_wake_ms(const struct clients *all);

/* Ends the turn: sends all output, and lets threads begin or end.  Call it right before the
 * loop polls. */
void clients_flush(struct clients *all);

/* Every request that had arrived at this time has been taken, unless its client must first read
 * replies. */
uint64_t clients_heard_ms(const struct clients *all);

/* The loop serves all connections from now on, before it stops. */
void clients_end_threads(struct clients *all);

#endif
