/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the master's state for ZooKeeper's clients.  All of it ends with the mastership.
 *
 *     connection.c  connections, and their output
 *     session.c     handshakes, leases, and the end of sessions
 *     serve.c       the requests of a connection, in their order
 *     reads.c       the replies to reads, also in steps
 *     limits.c      delays requests beyond the rate limits
 *     watches.h     the files for watches and events
 *     budget.c      which connection a shortage of watches or buffers closes
 *     turn.c        the hooks of a turn, and the sweep
 */
#ifndef LOCKD_CORE_ZNODE_INTERNAL_H
#define LOCKD_CORE_ZNODE_INTERNAL_H

#include "lockd/core/znode/port.h"
#include "lockd/core/znode/zookeeper.h"
#include "paxos/base/heap.h"
#include "paxos/base/list.h"
#include "paxos/base/shares.h"

enum {
    ZK_SPARES_MAX = 256,
    ZK_OUTPUT_FIRST = 512,           /* Bytes of a new output buffer. */
    ZK_OUTPUT_PAUSE = 256 * 1024,    /* Output at which a connection's requests wait. */
    ZK_TURN_BYTES = 4 * 1024 * 1024, /* Output of a turn at which all requests wait. */
    ZK_NO_ZXID = -1,
    ZK_RETRY_MS = 5, /* Between the attempts of a write that must wait. */
    ZK_WATCH_KINDS = 4,
    ZK_TURN_SENDS = 1024, /* Connections whose output leaves in one turn. */
};

/* A request that waits, or whose command is on its way through the log. */
struct zk_queued {
    struct zk_queued *next;
    uint64_t tag;
    uint32_t size;        /* Of the packet. */
    uint32_t proven_size; /* UINT32_MAX: `proven.data` was NULL. */
    uint32_t stored;      /* Bytes below; 0 for a write that never had to wait. */
    uint8_t bytes[];      /* The packet, then `proven`. */
};

/* A reply that waits for events, or a piece of a large one. */
struct zk_held {
    struct zk_held *next;
    uint64_t after; /* The number of the last change before it. */
    uint32_t size;
    uint32_t request_size;    /* 0: this isn't the last piece. */
    uint32_t identities_size; /* Of the connection, for the events that follow. */
    bool continues;           /* This isn't the first piece, which begins with the length. */
    bool is_urgent;           /* It leaves even if the client is slow. */
    uint8_t bytes[];
};

/* A session that has a connection, or commands in the log. */
struct zk_session {
    struct hash_link by_id;
    uint64_t id;
    struct zk_connection *connection; /* NULL: it has none. */
    uint32_t commands;                /* Not applied yet, from this or an earlier connection. */
    bool awaits_cleanup; /* Its close counts as not applied until its znodes are deleted. */
};

enum zk_state {
    ZK_OPENING,  /* Its new session is on its way through the log. */
    ZK_RESUMING, /* It waits for a round, and for the commands of earlier connections. */
    ZK_SERVING,
    ZK_CLOSING, /* The end of its session is on its way through the log. */
    ZK_CLOSED,  /* It is freed with the next output. */
};

struct zk_connection {
    struct hash_link by_client;
    struct list all_at;
    struct list ready_at;  /* In zookeeper.ready, .delayed, .costly or .readers, or in none. */
    struct list round_at;  /* In zookeeper.unasked or zookeeper.confirming, or in neither. */
    struct list output_at; /* In zookeeper.with_output, or in no list. */
    uint64_t client;
    enum zk_state state;

    /* NULL: the connection is closed, or its handshake named no session that it may have. */
    struct zk_session *session;
    uint8_t password[ZK_PASSWORD_SIZE];
    uint32_t timeout_ms;
    uint64_t hello_tag;
    uint32_t hello_size;
    bool has_read_only; /* See struct zk_connect. */
    int64_t last_zxid;  /* Likewise. */
    bool has_numbered;  /* It has sent a request with an ordinary xid. */
    uint8_t *identities;
    uint32_t identities_size, identities_count;

    /* The queue: first the requests whose commands are in the log, then those from `waiting` on. */
    struct zk_queued *first, *last, *waiting;
    size_t queued_bytes;
    uint32_t queued_count;
    uint64_t not_before_ms; /* When the limits admit the next request; 0: it isn't counted yet. */
    uint64_t resume_ms; /* While it is in zookeeper.delayed. */
    bool slow;          /* See service_slow(). */
    bool is_syncing;    /* `waiting` is a ZK_SYNC for which a round was requested. */
    uint32_t watches_set; /* Paths that are done, if `waiting` is a ZK_SET_WATCHES. */

    uint64_t round, asked_ms; /* While it is in zookeeper.confirming. */
    uint64_t confirmed_ms;    /* This replica was the master at this time or later. */
    bool is_over;             /* Its last reply reports that the session has ended. */
    bool holds_lease;         /* The keeper doesn't expire the session. */

    struct list watches;
    struct heap due; /* Its watches that have events to send. */
    size_t due_capacity;
    struct list due_at; /* In zookeeper.newcomers or zookeeper.behind, or in neither. */
    uint64_t told;      /* The number of the last change that it has passed. */
    struct zk_held *first_held, *last_held; /* Replies that wait for events. */
    size_t held_bytes;
    uint32_t shown_identities;          /* `identities_size` as of the last reply in its output. */
    uint64_t caused_steps, caused_turn; /* The events of its writes; see zk_causes_lag(). */
    uint64_t throttled_ms;              /* Until when its next write waits for them; 0: unset. */

    struct share *count_share, *size_share; /* NULL: it has no watches, or is evicted. */
    char address[ZOOKEEPER_ADDRESS_MAX];
    uint64_t answered, sent; /* Packets; see zookeeper_list_clients(). */
    uint64_t listed_path;    /* The value of zk_listing.paths when it was last shown. */

    struct zookeeper_send output; /* Owns its packets. */
};

/* Where the latest listing of the watches continues; see listing.c. */
struct zk_listing {
    uint64_t number;
    bool by_path;
    bool is_in_group;                 /* It has shown a watch of the current connection or path. */
    uint64_t paths;                   /* How many all listings by path have entered. */
    size_t bucket;                    /* Of zookeeper.watched. */
    uint64_t hash;                    /* It has shown that bucket's paths with lower hashes. */
    struct zk_connection *connection; /* NULL: it has passed all. */
    struct list *next;                /* In the watches of `connection`, or their head. */
};

/* The last count of the connections' buffers for a report, and their largest host. */
struct zk_buffer_count {
    uint64_t again_ms;
    uint64_t used, host_bytes;
    char host[SHARE_NAME_MAX + 1];
};

struct zookeeper {
    struct hash_table connections, sessions;
    struct list all;
    struct list ready;       /* Their next request may be possible now. */
    struct list delayed;     /* Their next request waits for its time. */
    struct list unasked;     /* They need a round, which the next turn requests. */
    struct list confirming;  /* In the order of their rounds. */
    struct list with_output; /* Or closed. */
    struct list readers;     /* Their next request is a large read; see reads.c. */
    struct zk_reading *reading; /* NULL: the first of them hasn't begun. */
    struct list costly;         /* Connections whose read needs a long attempt; see reads.c. */
    struct zk_connection *costly_reader; /* The one that may make it now, or NULL. */
    uint64_t read_from_ms;      /* It lets writes pass until then; 0: they have had their turn. */
    uint32_t writes;            /* Of clients, on their way through the log. */
    uint64_t outstanding, masterships_lost;
    size_t buffered;   /* Bytes of all queues and outputs. */
    size_t turn_bytes; /* Output since the last turn. */
    bool output_left;  /* See zk_send_output(). */

    struct hash_table watched, watches;  /* By path and kind; by connection and those. */
    uint64_t watched_paths, watch_count; /* These two ignore the kinds. */
    uint64_t of_kind[ZK_WATCH_KINDS];    /* Elements of `watched`. */
    size_t watched_bytes;                /* Of their paths. */
    struct list gone;                    /* Connections that have only their watches left. */
    struct zk_listing listing;

    struct zk_change *first_change, *last_change;
    size_t changes_bytes;
    uint64_t event_number;        /* Of the last change. */
    uint64_t cut_number;          /* Connections that needed changes up to here were closed. */
    struct zk_watched *triggered; /* The paths with watches that are yet to become due. */
    struct list newcomers;        /* Connections that can take events now... */
    struct list behind;           /* ...and those among them that have had a share. */
    uint32_t due_count;           /* In both lists. */
    uint32_t stage_steps, rest_ms; /* See zookeeper_set_pace(). */
    uint64_t steps;                /* Used since the last turn. */
    uint64_t caused_steps;         /* For the events of the command that is being applied. */
    uint64_t calm_turn;            /* The last one that left no events for a later one. */
    bool is_untidy;                /* Watches or changes are left to be freed. */
    struct znode_observer observer;

    struct shares watch_counts, watch_sizes; /* By host and client. */
    uint64_t overdraft_max; /* For `buffered`, until zk_budget_shed_buffers(); 0: no shortage. */
    struct zk_buffer_count buffer_count;

    struct limits *limits; /* NULL: there are none. */
    struct bytes principal;

    uint64_t sweep_ms; /* When the next sweep may be proposed; UINT64_MAX: one is in the log. */

    struct zookeeper_output output;
    struct zookeeper_send *sends;
    struct zookeeper_answer *answers;
    size_t sends_capacity, answers_capacity;

    /* Unused output buffers of ZK_OUTPUT_FIRST bytes.  If each reply freed its buffer, new znodes
     * would fill these gaps and leave an unusable fragment in each. */
    void *spares[ZK_SPARES_MAX];
    uint32_t spares_count;
};

static inline struct bytes zk_identities(const struct zk_connection *c)
{
    return bytes_of(c->identities, c->identities_size);
}

/* May events of earlier changes be missing from the connection's output? */
static inline bool zk_is_behind(const struct service *s, const struct zk_connection *c)
{
    return c->due.count > 0 || (s->zookeeper->triggered != NULL && !list_empty(&c->watches));
}

/* Does a reply to this type of request leave before earlier events?  Then it must have no zxid. */
static inline bool zk_overtakes(const struct service *s, const struct zk_connection *c,
                                int32_t type)
{
    return (type == ZK_PING || type == ZK_CLOSE_SESSION) && c->first_held == NULL &&
           zk_is_behind(s, c);
}

/* Call it when a reply joins the output. */
static inline void zk_count_sent(struct zk_connection *c, size_t request_size,
                                 uint32_t identities_size)
{
    c->output.answered++;
    c->output.answered_bytes += (uint32_t)request_size;
    c->shown_identities = identities_size;
}

/* ------------------------------------------------------------ connection.c */

struct zk_connection *zk_connection_new(struct service *s, uint64_t client);
struct zk_connection *zk_connection_find(const struct service *s, uint64_t client); /* Or NULL. */

/* Moves a closed connection to zookeeper.gone, and frees it there once it has no watches. */
void zk_connection_end(struct service *s, struct zk_connection *c);
void zk_connection_free(struct service *s, struct zk_connection *c);

/* The connection gets the output that it has so far, and nothing more.  It stays valid until
 * zk_send_output().  `reason` is a constant.  zk_refuse() also tells the operator. */
void zk_close(struct service *s, struct zk_connection *c, const char *reason);
void zk_refuse(struct service *s, struct zk_connection *c, const char *reason);

/* Closes it because the mastership has ended, which is a refusal if it isn't served yet. */
void zk_dismiss(struct service *s, struct zk_connection *c);

/* Returns why the cell's state in its group forbids serving, or NULL if it doesn't. */
const char *zk_gate_refusal(const struct service *s);

/* All connections together may buffer as much as the queue of commands. */
void zk_close_if_too_large(struct service *s, struct zk_connection *c);

/* Adds those that are new.  False: the connection would have too many. */
bool zk_add_identities(struct service *s, struct zk_connection *c, struct bytes identities);

/* Makes this turn or the next one look at the connection's requests and events. */
void zk_make_ready(struct service *s, struct zk_connection *c);

/* Makes the turn pass on the connection's output, or free its buffer. */
void zk_mark_output(struct service *s, struct zk_connection *c);

/* To add a packet to the output, write it with the writer of zk_packet_begin(), which has at least
 * `room` bytes, and call zk_packet_end().  That may close the connection. */
struct writer zk_packet_begin(struct service *s, struct zk_connection *c, size_t room);
void zk_packet_end(struct service *s, struct zk_connection *c, const struct writer *w);

/* Adds bytes that have their lengths already to the output. */
void zk_output_add(struct service *s, struct zk_connection *c, struct bytes bytes);

/* Reports a reply of `size` bytes for metrics and the audit log, which gets `reply`. */
void zk_note_answer(struct service *s, struct zk_connection *c, struct zookeeper_answer answer,
                    struct bytes reply, size_t size);

/* Ends the packet as the reply to a request of `request_size` bytes, or holds it behind events.  Of
 * `answer`, the caller sets the tag, the type and the error. */
void zk_reply_end(struct service *s, struct zk_connection *c, const struct writer *w,
                  struct zookeeper_answer answer, size_t request_size);

/* Appends a request to the queue.  Without `stores`, it keeps no bytes.  May close the
 * connection. */
struct zk_queued *zk_enqueue(struct service *s, struct zk_connection *c,
                             const struct zookeeper_request *request, bool stores);
void zk_dequeue(struct service *s, struct zk_connection *c); /* Frees the first request. */

/* Moves the output that may leave to zookeeper.output, and ends the closed connections.  True: some
 * is left for the next turn. */
bool zk_send_output(struct service *s);

/* --------------------------------------------------------------- session.c */

/* Call it for each request that arrives. */
void zk_renew_if_due(struct service *s, struct zk_connection *c);

/* May the client take a reply that is sent now as proof that its session lives? */
bool zk_may_reply(const struct service *s, const struct zk_connection *c);

/* Requests a round that begins after this call.  Its confirmation renews the session. */
void zk_request_round(struct service *s, struct zk_connection *c);
void zk_ask_rounds(struct service *s);
void zk_confirm_rounds(struct service *s, uint64_t confirmed);

/* Queues a command for the connection's session.  False: there is no room now. */
bool zk_queue_command(struct service *s, struct zk_connection *c, struct lease_command *command);

void zk_session_applied(struct service *s, const struct lease_command *command,
                        const struct lease_result *result);
void zk_cleanup_applied(struct service *s); /* Answers the closes that it has finished. */
void zk_session_leave(struct service *s, struct zk_connection *c); /* For zk_close(). */
void zk_sessions_drop(struct service *s); /* Call it when no connection has a session. */

/* ----------------------------------------------------------------- serve.c */

/* Serves the connections that are ready, as far as the turn has room. */
void zk_serve_ready(struct service *s);
void zk_serve_costly(struct service *s);

/* Begins a packet with the head of the reply, and `room` bytes for results. */
struct writer zk_reply_begin(struct service *s, struct zk_connection *c, const struct zk_request *q,
                             enum zk_error error, size_t room);

/* Answers the first request of the queue, whose command was applied. */
void zk_answer_command(struct service *s, struct zk_connection *c,
                       const struct lease_command *command, const struct lease_result *result);

/* ----------------------------------------------------------------- reads.c */

/* Writes the whole reply to a read.  False: it is large, so the connection has joined
 * zookeeper.costly or .readers, from where its waiting request is going to be answered. */
bool zk_read(struct service *s, struct zk_connection *c, const struct zk_request *q,
             struct writer *ret_reply, enum zk_error *ret_error);
void zk_continue_reading(struct service *s); /* Call it once in each turn. */
uint64_t zk_reads_wake_ms(const struct service *s);
bool zk_reads_pause_writes(const struct service *s);
void zk_reads_leave(struct service *s, const struct zk_connection *c); /* For zk_close(). */

/* ---------------------------------------------------------------- budget.c */

/* Call it before a watch is made.  May close any connection.  False: this one is closed.  All
 * kinds of watches of one *pair* of connection and path count as one watch.  A path is stored
 * once, so only one of its watches is charged for its `bytes`. */
bool zk_budget_add_watch(struct service *s, struct zk_connection *c, bool is_new_pair,
                         size_t bytes);
void zk_budget_remove_watch(struct service *s, struct zk_connection *c, bool ends_pair,
                            size_t bytes);
void zk_budget_charge(struct service *s, struct zk_connection *c, size_t bytes);

/* Lowers `limit` to the replica's free memory divided by `divisor`; see budget_fit(). */
uint64_t zk_budget_fitted(const struct service *s, uint64_t limit, uint32_t divisor);
uint64_t zk_budget_buffers(const struct service *s); /* The limit for `buffered`. */

/* Call it when the connection needs more than the buffers have left.  It may usually continue, and
 * zk_budget_shed_buffers() closes the connections that have buffered the most. */
void zk_budget_overdraw(struct service *s, struct zk_connection *c);
void zk_budget_shed_buffers(struct service *s);

/* ---------------------------------------------------------------- limits.c */

/* Counts the connection's next request, unless that is done, and returns when it may be executed.
 * Zero `not_before_ms` when it has been. */
uint64_t zk_admit(struct service *s, struct zk_connection *c, int32_t type, size_t size);
void zk_count_reply(struct service *s, int32_t type, size_t size);

/* --------------------------------------------------------------- watches.c */

/* Sets the watch that a read with this result asks for, if any.  May close the connection. */
void zk_watch_read(struct service *s, struct zk_connection *c, const struct zk_request *request,
                   enum zk_error error);

/* Executes a part of a ZK_SET_WATCHES or ZK_SET_WATCHES2.  May add events, or close the connection.
 * False: the turn has no room for the rest. */
bool zk_set_watches(struct service *s, struct zk_connection *c, const struct zk_request *q);

/* Executes another request that only concerns watches.  May close the connection. */
enum zk_error zk_watch_request(struct service *s, struct zk_connection *c,
                               const struct zk_request *request);

/* --------------------------------------------------------------- listing.c */

/* Call it before the connection leaves zookeeper.all. */
void zk_listing_drop_connection(struct service *s, const struct zk_connection *c);

/* --------------------------------------------------------------- changes.c */

/* The function of zookeeper.observer; `service` is its context. */
void zk_on_change(void *service, const struct znode_change *change);

bool zk_changes_overflow(const struct service *s); /* Do the kept changes exceed their limit? */

/* ---------------------------------------------------------------- events.c */

/* Queues the connection if it can take its events or held replies; takes it out of that queue. */
void zk_make_due(struct service *s, struct zk_connection *c);
void zk_leave_due(struct service *s, struct zk_connection *c);

struct zk_held *zk_held_new(struct service *s, struct bytes bytes);
void zk_held_free(struct service *s, struct zk_held *held);

/* Takes over the chain of a reply's pieces, to be sent after the events of all changes so far. */
void zk_hold(struct service *s, struct zk_connection *c, struct zk_held *first,
             size_t request_size);
void zk_drop_held(struct service *s, struct zk_connection *c); /* Frees the first one. */

/* Sends the connection's events at once if that is little work.  May close the connection. */
void zk_catch_up(struct service *s, struct zk_connection *c);

/* Call these two once in each turn, before and after zk_send_output(). */
void zk_send_events(struct service *s);
void zk_tidy_events(struct service *s);
bool zk_events_left(const struct service *s);

/* Call zk_charge_writer() for each applied command of a connection.  The connection causes lag if
 * its writes have had many events since the last turn that sent all it could. */
void zk_charge_writer(struct service *s, struct zk_connection *c);
bool zk_causes_lag(const struct service *s, const struct zk_connection *c);

#endif
