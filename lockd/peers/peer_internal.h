/* SPDX-License-Identifier: Apache-2.0
 *
 * peer_internal.h -- shared by the files that connect to the other members.
 *
 *     peer.c       the list of members, and connections that they open
 *     peer_link.c  the connection that this replica opens to one of them
 *     inquiry.c    a question to one that refuses this replica
 */
#ifndef LOCKD_PEERS_PEER_INTERNAL_H
#define LOCKD_PEERS_PEER_INTERNAL_H

#include "lockd/os/resolve.h"
#include "lockd/peers/inbound.h"
#include "lockd/peers/peer.h"
#include "paxos/base/rng.h"

enum {
    PEERS_MAX = 2 * PAXOS_MEMBERS_MAX
}; /* Fixed, because a peer's watchers can't be moved. */

enum peer_state {
    PEER_WAITING,
    PEER_RESOLVING,
    PEER_CONNECTING,
    PEER_SHAKING, /* Only with TLS. */
    PEER_CONNECTED
};

struct peer {
    struct peers *all;
    paxos_id id; /* 0: this entry is free. */
    char address[ADDRESS_MAX];
    struct hello_client clients[HELLO_CLIENTS_MAX]; /* Its addresses for clients. */
    uint32_t clients_count;
    uint64_t build;      /* According to its last hello; 0: none has arrived. */
    bool may_be_read_only;    /* It is a read replica, or the members aren't known yet. */
    enum inbound_proof proof; /* Of its last connection to this replica. */
    bool has_hung_up;    /* That has ended, and this replica hasn't dialled since. */

    struct {
        uint64_t begun_ms; /* 0: none is under way. */
        ev_io io;
    } inquiry;

    /* The fields below belong to peer_link.c. */
    enum peer_state state;
    struct address resolved; /* What was dialed last. */
    bool is_guess;           /* The peer's name has other addresses, and this one may be unused. */
    uint64_t failing_ms;     /* Since when dialing fails; 0: the last attempt has succeeded. */
    bool may_descend;        /* Its last refusal may have come from a descendant of this cell. */
    int fd;       /* CONNECTING and later states; else -1. */
    struct tls_stream *tls; /* NULL: the connection is plain. */
    bool plain; /* Seems to have no TLS: connect without it next time, if that is allowed. */
    ev_io reader; /* For the end of the connection, and a refusal before it. */
    ev_io writer;
    /* WAITING: connect.  CONNECTING, SHAKING: give up.  CONNECTED: look for a stall. */
    ev_timer timer;
    uint32_t backoff_ms;
    uint64_t connected_ms;
    uint64_t progress_ms;            /* When output was last sent, or began to queue. */
    char failure[96];                /* The last one logged, so that it isn't repeated. */
    char refusal[HELLO_REFUSAL_MAX]; /* The last one received and logged. */

    uint8_t *out;
    size_t out_size, out_sent, out_capacity;
};

struct peers {
    struct ev_loop *loop;
    struct peers_config config;
    struct peers_handler handler;
    struct resolver *resolver;
    struct inbounds *inbounds;
    struct rng rng;
    paxos_id id_max;  /* Of the list of members; 0: the cell isn't formed here. */
    paxos_id id_used; /* Non-members with ids up to this were removed; 0: none was. */
    struct peer peer[PEERS_MAX];
};

/* NULL: there is none.  `id` 0 finds a free entry. */
struct peer *peer_find(struct peers *all, paxos_id id);

/* Prepares the link of a new peer, without connecting. */
void peer_link_init(struct peer *p);
void peer_link_free(struct peer *p);

/* Connects in the next turn of the loop.  The link must be waiting. */
void peer_link_dial(struct peer *p);

/* Replaces a connection that has begun with an earlier certificate of this replica. */
void peer_link_redial(struct peer *p);

/* Replaces a plain connection to a peer that uses TLS now. */
void peer_link_upgrade(struct peer *p);

/* Ends the connection if `context` refuses the peer's certificate. */
void peer_link_revoke(struct peer *p, const struct tls_context *context);

/* For the resolver.  `context` is the struct peers, `ticket` the id of the peer. */
void peer_link_resolved(void *context, uint64_t ticket, const char *error,
                        const struct addrinfo *list);

/* Does nothing while a recent inquiry is under way. */
void inquiry_begin(struct peer *p);
void inquiry_end(struct peer *p);

#endif
