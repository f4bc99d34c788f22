/* SPDX-License-Identifier: Apache-2.0
 *
 * Shared by the sources of the connections:
 *
 *     links.c        requests, replies and events
 *     links_pipe.c   bytes, their delays and their losses
 *     links_forward.c  the front, and the followers' links
 *     links_watch.c  checks of the events that each watch gets
 *     wrong_server.c          answers that don't come from this cell's replicas
 */
#ifndef TESTS_SIM_LINKS_LINKS_INTERNAL_H
#define TESTS_SIM_LINKS_LINKS_INTERNAL_H

#include <assert.h>

#include "libclient/shared/wire/wire.h"
#include "lockd/gateway/gateway.h"
#include "tests/sim/agents/agents.h"
#include "tests/sim/cell/forwarding.h"
#include "tests/sim/links/links.h"
#include "tests/sim/links/links_watch.h"

/* One direction of a connection.  Events say up to which byte data has arrived. */
struct pipe {
    char *data;
    size_t size, capacity;
    size_t taken; /* Bytes that the receiver has read. */
    size_t arrived; /* Bytes that it could read. */
    uint64_t last_at_us;
    uint64_t stalled_until_us;
    uint64_t slower_us; /* Added to every delay. */
};

/* A request without a reply yet. */
struct pending_request {
    uint64_t tag;
    uint64_t session, request;
    uint64_t min_revision;     /* Of a sequential read. */
    bool arrived_while_paused; /* A KeepAlive that arrived while the process was stopped. */
    bool removes_watches;
    bool names_node;
    bool asks_leader;
    struct bytes path;
    uint64_t *watches; /* The watches that it adds; owned. */
    uint32_t watches_count;
    struct tool_request tool;
    char id[WIRE_ID_MAX + 1];
    size_t id_size;
};

struct agent_link {
    uint32_t agent, replica;
    uint64_t run_id;     /* Of the replica's process; 0: not connected. */
    bool agent_closed;   /* The agent has closed it. */
    bool replica_closed; /* The replica knows that it is closed. */
    bool silent;         /* Broken, or the other end never reads. */
    bool torn;           /* Nothing more can be sent.  Bytes in flight still arrive. */
    bool single_bytes;   /* Accepts and delivers one byte at a time. */
    bool half_open;      /* The replica notices late that the agent has closed it. */
    bool slow;           /* The service was told that the agent reads too slowly. */
    bool was_slow;       /* `slow` was true at some time. */
    bool unreachable;    /* The agent is behind the front, and has dialed another address. */
    uint64_t client;     /* Of a follower's link, whose follower has the agent's part; else 0. */
    uint64_t paused;     /* The link that isn't read until the agent has read more; or 0. */
    struct forwarding *forwarding;
    struct pipe up, down;
    struct wire_buffer held_reply; /* Waits until an event has overtaken it. */
    struct link_watches watches;
    struct pending_request *pending;
    uint32_t pending_count, pending_capacity;
};

struct links {
    struct rng rng;
    struct agent_link *all; /* By number, from LINKS_FIRST. */
    uint64_t count, capacity;
    uint64_t last_tag;
    uint32_t front_turn;
    uint64_t session_replies; /* Counts replies to requests of sessions. */

    /* Probabilities of faults, by what they are drawn for. */
    uint32_t silent_ppm, single_bytes_ppm, half_open_ppm, slow_ppm; /* Connections. */
    uint32_t refused_ppm;                                           /* Handshakes. */
    uint32_t reset_ppm, stall_ppm;                                  /* Replies. */
    uint32_t deadline_ppm; /* KeepAlive replies; the next KeepAlive meets its deadline. */
    uint32_t overtake_ppm; /* Cacheable replies. */
    uint32_t tear_ppm;     /* Sent data, in both directions. */
    uint32_t garble_ppm;   /* Data sent by replicas. */
    uint32_t odd_ppm;      /* Requests; see wrong_server.c. */

    uint32_t unread_bytes_max;                         /* More than this is slow. */
    uint64_t requests_held_until_us[AGENT_TOOL + 1];   /* By sending agent. */
    uint64_t replies_held_until_us[PLAN_REPLICAS_MAX]; /* By sending replica. */
    bool gap_agents[AGENTS_MAX];                       /* Agents that were sent a gap. */
    struct gateway *gateways[PLAN_REPLICAS_MAX];
    struct wire_memory memory;
    struct wire_buffer buffer;
};

static inline struct agent_link *link_at(struct world *w, uint64_t link)
{
    assert(link >= LINKS_FIRST && link - LINKS_FIRST < w->links->count);
    return &w->links->all[link - LINKS_FIRST];
}

/* ------------------------------------------------------------ links_pipe.c */

/* Draws how often connections fail in this world. */
void links_draw(struct world *w, bool calm);

/* Dials the connection that `c` describes.  `is_bound`: the listener forwards. */
uint64_t link_open(struct world *w, struct agent_link c, bool is_bound);

/* Event: the replica closes connection `a`. */
void links_on_replica_closed(struct world *w, const struct event *event);

/* The time until which the network holds back the connection's bytes. */
uint64_t link_cut_until_us(const struct world *w, const struct agent_link *c);

/* Sends the links' buffer to the agent. */
void link_send_down(struct world *w, uint64_t link);

/* May hold the buffer back for a short time, until an event has overtaken it.  Only a cacheable
 * reply may be overtaken, because its number shows that it is older.  False: the caller must
 * send the buffer. */
bool link_hold_reply(struct world *w, uint64_t link, bool cacheable);
void link_release_reply(struct world *w, uint64_t link);

/* Notifies the agent later that the connection broke. */
void link_reset(struct world *w, uint64_t link);

/* --------------------------------------------------------- links_forward.c */

extern const struct forwarding_transport links_transport;

/* ------------------------------------------------------------------- wrong_server.c */

/* May answer in the place of the replica, as another server that knows the protocol would.
 * False: the replica gets the request. */
bool odd_answer(struct world *w, uint64_t link, const struct wire_request *wire);

/* ----------------------------------------------------------------- links.c */

/* Event: the agent's bytes up to `b` have arrived on connection `a`. */
void links_on_up(struct world *w, const struct event *event);

/* Event: tells the service whether connection `a` is slow now. */
void links_on_unread_changed(struct world *w, const struct event *event);

#endif
