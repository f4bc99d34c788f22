/* SPDX-License-Identifier: Apache-2.0
 *
 * browse.h -- searches of the state that take several calls, for the web console.
 *
 * Each call does little work, and the state may change before the next one.  So a search continues
 * from a *cursor*, which is a key and not a pointer.  Any value is a valid cursor, and has the same
 * meaning at every replica.  Whatever a visitor receives is borrowed for that call.
 */
#ifndef LEASE_BROWSE_H
#define LEASE_BROWSE_H

#include "lease/lease.h"

/* A node that has claims. */
struct lease_locked_node {
    struct lease_lock lock;
    uint32_t places;  /* 0: the lock isn't a semaphore. */
    uint32_t delayed; /* Failed holders whose lock-delay runs. */
    struct lease_stat stat;
    struct bytes content;
};

/* False: the node is missing, or has no claims.  The result is valid until the next change. */
bool lease_locked_node(const struct lease_state *l, struct bytes path,
                       struct lease_locked_node *ret_node);

/* The searches visit only what is cheap to find. */
struct lease_brief_lock {
    struct bytes path;
    uint64_t holder; /* The session of the first claim, if that holds the lock; otherwise 0. */
    uint32_t waiting;
    bool changed_while_held; /* It is held exclusively, and its node has changed since the grant. */
};

struct lease_brief_claim {
    uint64_t node_key, number, session;
    uint32_t places;
    bool held, waits; /* Neither: its lock-delay runs. */
    enum lease_mode mode;
};

/* Visits the locks that the reader may read, oldest node first, and looks at no more than `steps`
 * locks.  `*cursor` is 0 at first.  If `visit` returns false, the call ends, and the next one
 * begins with the same lock.  Returns false if no lock is left. */
bool lease_browse_locks(const struct lease_state *l, uint64_t *cursor, uint32_t steps,
                        const struct lease_reader *reader,
                        bool (*visit)(void *context, const struct lease_brief_lock *lock),
                        void *context);

/* The last claim that was looked at; all zero at first. */
struct lease_claim_cursor {
    uint64_t node_key, number;
};

/* Visits the claims on locks that have waiters, and that the reader may read.  The claims on a lock
 * come in the order of their numbers.  Returns false if no claim is left. */
bool lease_browse_queues(const struct lease_state *l, struct lease_claim_cursor *cursor,
                         uint32_t steps, const struct lease_reader *reader,
                         void (*visit)(void *context, const struct lease_brief_claim *claim),
                         void *context);

/* Later claims get higher numbers than this one. */
uint64_t lease_last_claim_number(const struct lease_state *l);

/* Like lease_browse_locks(), for all sessions in the order of their ids. */
bool lease_browse_sessions(const struct lease_state *l, uint64_t *cursor, uint32_t steps,
                           bool (*visit)(void *context, uint64_t session, struct bytes label,
                                         struct bytes principal),
                           void *context);

/* Visits the paths of the first `limit` ephemeral nodes that the session has open. */
void lease_session_opens(const struct lease_state *l, uint64_t session, uint32_t limit,
                         void (*visit)(void *context, struct bytes path), void *context);

/* A position between two events of the history. */
struct lease_history_cursor {
    uint64_t revision, part; /* The key of a chunk.  Its first event has this revision. */
    uint64_t offset;
};

/* The position after all events up to this revision, and after some later ones. */
static inline struct lease_history_cursor lease_history_cursor_after(uint64_t revision)
{
    return (struct lease_history_cursor){revision, UINT64_MAX, UINT64_MAX};
}

/* Searches a few KiB of the history before the cursor, and visits the events of `path`, newest
 * first.  With `below`, the events of all nodes below `path` count too.  If `visit` returns false,
 * the call ends, and the next one begins with the same event.  Returns false if no event is left.
 * The caller must check the rights. */
bool lease_browse_history(const struct lease_state *l, struct lease_history_cursor *cursor,
                          struct bytes path, bool below,
                          bool (*visit)(void *context, const struct lease_event *event),
                          void *context);

#endif
