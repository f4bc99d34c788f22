/* SPDX-License-Identifier: Apache-2.0
 *
 * lock.h -- the claims on a node: its holders, its waiters, and failed holders.
 *
 * A *claim* is a holder or a waiter of a lock. It is a record, and its number comes from one
 * counter of the cell. The claims of a node are in one list, in order of their numbers. New
 * claims never overtake waiting ones, so the claims that hold the lock, or keep it closed, are
 * at the front:
 *
 *     node --> lock --> claim 3 --> claim 7 --> claim 8 --> claim 9
 *                       shared      shared      exclusive   shared
 *                       delayed     held        waits       waits
 *                                               ^ first_waiting
 *
 * A *holding* lasts from the first grant to the last release. Its token is the revision at
 * which it began, and all its holders share it.
 *
 * A lock with *places* admits a limited number of holders. Each has a token of its own, because
 * there may always be one, and a common token would never end. It is the revision at which the
 * claim was made: only one claim is made at a revision, but one command can grant several. All
 * claims on a lock name the same number of places.
 *
 * If a holder's session expires, and its acquire asked for a lock-delay, the claim stays in the
 * list as a *delayed* claim of the same holding. Until the last of these delays is over, the
 * lock is granted to no other claim. With places, a delayed claim only keeps its own one.
 */
#ifndef LEASE_STATE_LOCK_H
#define LEASE_STATE_LOCK_H

#include "lease/state/node.h"
#include "lease/state/session.h"

enum claim_state {
    CLAIM_WAITS = 0,
    CLAIM_HELD = 1,
    CLAIM_DELAYED = 2, /* Its session has expired, and its lock-delay runs. */
};

struct claim {
    struct record record;        /* Key: the node's instance, and the claim's number. */
    struct tree_link by_handle;  /* In its session's `claims`, unless it is delayed. */
    struct tree_link by_request; /* In its session's `waiting`, while it waits. */
    struct node *node;
    struct claim *prev, *next; /* In the list of the lock. */
    uint64_t session;          /* An id, because a delayed claim outlives its session. */
    uint64_t handle;
    uint64_t request;
    uint64_t since_wall_ms;
    uint8_t *text; /* Of a delayed claim: copies of its session's label and principal. */
    uint32_t wait_ms;
    uint32_t delay_ms;
    uint32_t places; /* How many the lock has; 0: it isn't limited so. */
    uint8_t label_size;
    uint8_t principal_size;
    uint8_t mode;
    uint8_t state; /* enum claim_state. */
};

/* The own token of a claim with places. It follows the struct, so that other claims need no
 * room for it. */
static inline uint64_t *claim_own_token(const struct claim *claim)
{
    assert(claim->places > 0);
    return (uint64_t *)(claim + 1);
}

/* A node has a struct lock only while it has claims. */
struct lock {
    struct claim *first, *last;
    struct claim *first_waiting;
    uint64_t token; /* Of the present holding, or of the last one; 0: there was none. With
                     * places: of the first holder, while there is one. */
    struct heap_link by_holding; /* In lease.held, while it is held. */
    struct heap_link by_waiting; /* In lease.awaited, while others wait for it. */
    uint32_t held_count;
    uint32_t delayed_count;
    uint32_t waiting_count;
};

/* The token of the present holding; 0: the lock is not held. With places, that of the first
 * holder. `lock` may be NULL. */
static inline uint64_t lock_token(const struct lock *lock)
{
    return lock == NULL || lock->held_count == 0 ? 0 : lock->token;
}

/* Holders and waiters. `lock` may be NULL. */
static inline uint32_t lock_claims_count(const struct lock *lock)
{
    return lock == NULL ? 0 : lock->held_count + lock->waiting_count;
}

/* A cell that was created from an old state closes all locks for some time: none is held, and
 * none is granted. See new_cell.c. */
static inline bool locks_closed(const struct lease_state *l)
{
    return l->counters.closed_ms > 0;
}

/* The token of a holder or a delayed claim. */
static inline uint64_t claim_token(const struct claim *claim)
{
    return claim->places > 0 ? *claim_own_token(claim) : claim->node->lock->token;
}

/* Has a lock with places a free one? A failed holder keeps its place during its lock-delay. */
static inline bool lock_has_place(const struct lock *lock)
{
    return lock->held_count + lock->delayed_count < lock->first->places;
}

/* The refusal for an acquire that may not wait, or has reached its wait limit. `lock` may be
 * NULL only while all locks are closed. */
static inline enum lease_rc lock_refusal(const struct lease_state *l, const struct lock *lock)
{
    const bool closed = locks_closed(l) || (lock->held_count == 0 && lock->delayed_count > 0);
    return closed ? LEASE_LOCK_DELAY : LEASE_LOCKED;
}

/* Would a new claim hold the lock at once? Not while another claim waits, so that readers can't
 * starve a writer. `lock` may be NULL. */
bool lock_admits(const struct lease_state *l, const struct lock *lock, enum lease_mode mode);

/* Can a claim in this mode hold the lock together with its present holders? False while a
 * lock-delay runs or all locks are closed. */
bool lock_compatible(const struct lease_state *l, const struct lock *lock,
                     enum lease_mode mode);

/* Adds a claim for the acquire `c`: as a holder if `held`, else at the end of the queue.
 * Returns the holder's token, or 0. */
uint64_t lock_add_claim(struct lease_state *l, const struct lease_at *at, struct node *node,
                        struct session *session, const struct lease_command *c, bool held);

/* Removes a claim from its lock and from its session, which is NULL for a delayed claim. Call
 * lock_serve_queue() afterwards. */
void lock_remove_claim(struct lease_state *l, const struct lease_at *at,
                       struct session *session, struct claim *claim);

/* For a directory that moves between cells; neither appends an event. An imported claim holds
 * the lock under this token or, without a session, begins its lock-delay. Its other members are
 * set as for claim_link(), but for its key and state. */
void lock_export_claim(struct lease_state *l, struct claim *claim);
void lock_import_claim(struct lease_state *l, struct session *session, struct claim *claim,
                       uint64_t token);

/* For a holder whose session has expired: starts the claim's lock-delay or, if it has none,
 * removes the claim. Call lock_serve_queue() afterwards. */
void lock_fail_holder(struct lease_state *l, const struct lease_at *at, struct session *session,
                      struct claim *claim);

/* Reports through lease_delays_begun() that a delayed claim is about to be removed early. */
void lock_note_delay_gone(struct lease_state *l, const struct claim *claim);

/* Grants the lock to waiters from the head of the queue on, as long as they are compatible with
 * the holders. A waiter whose principal may no longer write the node gets LEASE_DENIED instead.
 * Deletes the node if that leaves it abandoned. A reservation puts both off until it ends.
 * Each waiter after the first takes a step, and without steps the queue becomes a leftover. */
void lock_serve_queue(struct lease_state *l, const struct lease_at *at, struct node *node);

/* Is the node's queue a LEFTOVER_QUEUE? */
bool lock_is_unserved(const struct lease_state *l, const struct node *node);

/* A session's claims: by node and handle, by the request that waits, and the first one in order
 * of nodes and handles. NULL: there is none. */
struct claim *claim_find(const struct session *session, uint64_t instance, uint64_t handle);
struct claim *claim_waiting(const struct session *session, uint64_t request);
struct claim *claim_first(const struct session *session);
struct claim *claim_from(const struct session *session, uint64_t instance); /* Or above. */

/* Does the session hold the lock of this node, under any handle? */
bool session_holds(const struct session *session, uint64_t instance);

/* The holder of this lock with places that has the token; NULL: there is none. Both functions may
 * be called 128 times in a transaction, so neither walks over all holders. */
const struct claim *lock_find_holder(const struct lease_state *l, const struct lock *lock,
                                     uint64_t token);

/* Has the session of this holder or waiter ended? */
static inline bool claim_is_leftover(const struct lease_state *l, const struct claim *claim)
{
    return l->leftovers[LEFTOVER_SESSION].root != NULL &&
           session_find_alive(l, claim->session) == NULL;
}

/* Returns the node's lock. Creates it if the node has none. */
struct lock *lock_ensure(struct lease_state *l, struct node *node);

/* Describes the lock-delay of a delayed claim. */
struct lease_delay lock_delay(const struct claim *claim);

/* claim_link() adds a claim to its lock and its session, which is NULL for a delayed claim. All
 * members but the links must be set, with the record's key and the lock's token. The session
 * must not have a claim of this node and handle yet, and no other claim that waits under this
 * request. */
struct claim *claim_new(struct lease_state *l, uint32_t places);
size_t claim_size(const struct claim *claim);
void claim_set_text(struct lease_state *l, struct claim *claim, struct bytes label,
                    struct bytes principal);
size_t claim_text_size(const struct claim *claim);
void claim_link(struct lease_state *l, struct session *session, struct claim *claim);
void claim_release(struct lease_state *l, struct claim *claim);
void claim_encode(const struct claim *claim, struct writer *w);

/* The claim as queries show it. */
struct lease_claim claim_view(const struct lease_state *l, const struct claim *claim);

static inline struct bytes claim_label(const struct claim *claim)
{
    return bytes_of(claim->text, claim->label_size);
}

/* Empty if the session ended by a command below LEASE_VERSION_PRINCIPALS. */
static inline struct bytes claim_principal(const struct claim *claim)
{
    return claim->principal_size == 0
               ? bytes_of(NULL, 0)
               : bytes_of(claim->text + claim->label_size, claim->principal_size);
}

static inline struct claim *claim_by_handle(struct tree_link *by_handle)
{
    return tree_entry(by_handle, struct claim, by_handle);
}

static inline struct claim *claim_of(struct record *record)
{
    assert(record->key.kind == RECORD_CLAIM);
    return tree_entry(record, struct claim, record);
}

#endif
