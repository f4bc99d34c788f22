/* SPDX-License-Identifier: Apache-2.0
 *
 * peer.h -- connections to the other members of the cell.
 *
 * Each replica connects to every other, and sends only on the connections that it has opened.
 * It receives on those that the others have opened (inbound.h).  So each direction has one
 * owner, which alone decides when to retry, and a link that works in only one direction is
 * detected.  With one shared connection, both sides could connect at once, and a rule would have to
 * pick the survivor.
 *
 * With certificates, the connections use TLS, and each side must have a certificate that names
 * it as the member it claims to be.  While a cell moves to TLS, one replica after the other,
 * those that have not moved yet may connect without it.
 *
 * Sending never blocks.  What a slow or absent peer can't take is dropped, which Paxos
 * tolerates.
 *
 * If a master's port refuses connections, its process is gone.  service_peer_gone() then ends the
 * master's lease, unless that lease is firm.
 */
#ifndef LOCKD_PEERS_PEER_H
#define LOCKD_PEERS_PEER_H

#include <ev.h>

#include "lockd/config/config.h"
#include "lockd/peers/hello.h"
#include "paxos/paxos.h"

enum {
    PEER_BACKOFF_MS_MIN = 20,
    PEER_BACKOFF_MS_MAX = 1000,
    PEER_CONNECT_MS = 2000, /* Timeout for connecting. */
    PEER_STALL_MS = 5000,   /* No output could be sent for this long: reconnect, and drop the
                             * queue, because its messages are stale. */
    PEER_STEADY_MS = 1000,  /* A connection that lasts this long resets the backoff. */
    PEER_SIDE_BACKLOG = 128 * 1024, /* Unsent bytes at which side messages are dropped. */
};

struct peers_config {
    const struct config *config;         /* Borrowed. */
    const struct paxos_members *members; /* Copied. */
    const struct hello_client *clients;  /* Its addresses for clients; borrowed. */
    uint32_t clients_count;
    bool tls_only; /* Other replicas must use TLS. */
    uint64_t seed;
};

struct peers_handler {
    void (*message)(void *context, uint64_t now_ms, const struct paxos_message *message);

    /* See peers_send_side().  The message is borrowed for the call. */
    void (*side_message)(void *context, paxos_id from, struct bytes message);

    /* The peer's port refuses connections, so no replica is running there. */
    void (*gone)(void *context, uint64_t now_ms, paxos_id peer);

    /* See service_peer_refuses().  Called for each attempt to connect.  Returns true to ask the
     * replica at that address for its cell's ancestors, which ancestors_of() then receives.  A
     * replica of a different CA isn't asked, because drills have their own. */
    bool (*refuses)(void *context, paxos_id peer);
    void (*ancestors_of)(void *context, paxos_id peer, const char *line);

    /* Returns HELLO_MASTER or HELLO_ONLY_MEMBER while this replica's cell has a master and is in
     * no group, else NULL.  A group's map admits only one cell of each name. */
    const char *(*role)(void *context);

    bool (*has_master)(void *context);

    /* This replica's certificates; borrowed.  Returns NULL if it doesn't use TLS. */
    struct tls_context *(*certificates)(void *context);

    /* A follower has opened a link for a client.  Takes ownership of `fd`, whose first byte is
     * read.  `tls` is borrowed; NULL: the link is plain. */
    void (*link)(void *context, int fd, const struct address *from, struct tls_context *tls);
    void *context;
};

struct peers;

/* NULL: out of memory or descriptors. */
struct peers *peers_new(struct ev_loop *loop, const struct peers_config *config,
                        const struct peers_handler *handler);
void peers_free(struct peers *all); /* Takes NULL. */

void peers_start(struct peers *all); /* Starts to connect. */

/* Changes the list of members.  Connects to new members and disconnects removed ones, which
 * still receive everything that was flushed before. */
void peers_update(struct peers *all, const struct paxos_members *members);

/* Takes ownership of `fd`. */
void peers_accept(struct peers *all, int fd, const struct address *from);

/* Encodes a message into the queue of its receiver, or drops it.  peers_flush() sends the
 * queues, with one system call for each peer. */
void peers_send(struct peers *all, const struct paxos_message *message);
void peers_flush(struct peers *all);

/* Sends a *side message* at once.  Side messages are for the web console, and Paxos never sees
 * them.  Returns false if it is dropped, because the peer isn't connected, runs a build before
 * 0.4.0, or has a backlog that the message would add to. */
bool peers_send_side(struct peers *all, paxos_id to, struct bytes message);

/* Did any member run a build before 0.4.0 when it last connected to this replica?
 * `if_unknown` is the answer for a member that hasn't connected yet. */
bool peers_have_old_build(const struct peers *all, bool if_unknown);

/* Is each member connected with TLS in both directions, while others may still connect without
 * it?  peers_demand_tls() ends that. */
bool peers_all_use_tls(const struct peers *all);
void peers_demand_tls(struct peers *all);
bool peers_need_tls(const struct peers *all); /* Whether TLS is demanded. */

/* Closes the connections with replicas whose certificates `context` refuses. */
void peers_revoke(struct peers *all, const struct tls_context *context);

/* Connects to all members again, so that they see this replica's current certificate. */
void peers_redial(struct peers *all);

/* Whether the member had a read-only certificate when it last connected to this replica. */
bool peers_is_read_only(struct peers *all, paxos_id id);

/* Sets the answer to HELLO_ANCESTORS; copies `line`. */
void peers_set_ancestors(struct peers *all, const char *line);

/* Has each member connected to this replica, or turned out to be down or of a different CA? */
bool peers_are_accounted_for(const struct peers *all);

/* Whether this replica has failed to connect to the member for some seconds. */
bool peers_is_unreachable(struct peers *all, paxos_id id);

/* Lists the members that are not connected with TLS yet.  False: all must use it. */
bool peers_without_tls(const struct peers *all, char *ret_list, size_t size);

/* Where this replica last found the peer port of another one, and with which certificates it
 * connects there; NULL: without TLS.  Both are borrowed.  If unknown, the address has no bytes. */
const struct address *peers_route(struct peers *all, paxos_id id, struct tls_context **ret_tls);

/* The address of the port of a replica with the principal and TLS of `like`, as the replica
 * last announced itself.  Returns "" if that is unknown, or if it has no such port.  `like`
 * NULL: its first port. */
const char *peers_client_address(const struct peers *all, paxos_id id,
                                 const struct hello_client *like);

#endif
