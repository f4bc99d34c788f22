/* SPDX-License-Identifier: Apache-2.0
 *
 * session.h -- sessions, and which of their requests are acknowledged.
 *
 *     acknowledged: floor, ranges     not seen yet
 *     |------|  |----|   |-|  ........................>  request ids
 *             ^^      ^^^
 *             gaps: each of these requests waits for a lock or has a stored outcome
 *
 * Session ids are visible to other clients, so a request also needs the session's secret. The
 * gateway derives the secret from the id with a keyed hash (SipHash), and so stores nothing between
 * `session.open` and its reply. XXH3 wouldn't do there, because one id and its secret would reveal
 * the seed. The state has only a hash of the secret, which every replica can check.
 */
#ifndef LEASE_STATE_SESSION_H
#define LEASE_STATE_SESSION_H

#include "lease/state/state.h"

enum {
    /* Ranges of acknowledged ids above a session's floor. Each stored outcome and each waiting
     * acquire leaves at most one gap, so a correct client needs no more. */
    SESSION_RANGES_MAX = LEASE_OUTCOMES_MAX + LEASE_WAITING_MAX,

    /* Stored outcomes of a session. Those of granted waiters come on top of LEASE_OUTCOMES_MAX,
     * and a cancel can store two. */
    SESSION_OUTCOMES_MAX = LEASE_OUTCOMES_MAX + LEASE_WAITING_MAX + 1,
};

/* The key of a claim or an opener within its session. */
struct node_handle {
    uint64_t instance; /* Of the node. */
    uint64_t handle;
};

static inline int node_handle_compare(struct node_handle a, struct node_handle b)
{
    const int by_instance = tree_compare_numbers(a.instance, b.instance);
    return by_instance != 0 ? by_instance : tree_compare_numbers(a.handle, b.handle);
}

/* An ended session is removed as soon as it has no holdings, usually by the command that ends it.
 * Until then it is `ending`, and the tokens that it doesn't share are invalid. */
enum session_end {
    SESSION_ALIVE = 0,
    SESSION_CLOSED = 1,
    SESSION_EXPIRED = 2,
};

struct session {
    struct record record;        /* `key.id` is the session's id. */
    struct hash_link by_id;      /* In lease.sessions. */
    struct tree claims;          /* Claims that hold or wait, by node and handle. */
    struct tree waiting;         /* Claims that wait, by request id. */
    struct tree openers;         /* Openers of ephemeral nodes, by node and handle. */
    struct tree_link by_caching; /* In lease.caching, if `cache`. */
    struct owner *owner;         /* Its principal; NULL: that is empty. */
    uint64_t charged_bytes;      /* See owner_charge_session(). */
    uint64_t secret_hash[2];
    uint64_t opened_wall_ms;
    uint64_t ack_floor;    /* For a ZooKeeper session: the xid of its last write. */
    uint64_t cleanup_slot; /* If it has ended: the last slot that has cleared its holdings. */
    struct lease_range *ranges; /* Acknowledged ids above the floor: ascending, with gaps. */
    uint32_t ranges_count;
    uint32_t ranges_capacity;
    uint32_t held_count;
    uint32_t waiting_count;
    uint32_t outcomes_count;
    uint32_t results_bytes; /* Of the stored results of transactions. */
    uint32_t openers_count;
    uint32_t lease_ms;
    bool cache;
    bool ending; /* See struct lease_session. */
    uint8_t end; /* enum session_end. */
    uint8_t label_size;
    uint8_t principal_size;
    uint8_t text[]; /* The label, then the principal. */
};

/* Create a session, set its members, then add it. */
struct session *session_new(struct lease_state *l, struct bytes label, struct bytes principal);
void session_add(struct lease_state *l, struct session *session, uint64_t id);

/* The session must have no claims, openers or outcomes left. */
void session_remove(struct lease_state *l, struct session *session);
void session_release(struct lease_state *l, struct session *session);
void sessions_release(struct lease_state *l); /* The table in which session_find() looks. */
size_t session_size(const struct session *session);
void session_encode(const struct session *session, struct writer *w);

/* Finds or creates the session's place in lease_state.session_shares. */
struct share *session_share(struct lease_state *l, const struct session *session);

/* NULL: it was removed, or never existed. session_find_alive() also omits an ended session. */
struct session *session_find(const struct lease_state *l, uint64_t id);
struct session *session_find_alive(const struct lease_state *l, uint64_t id);

/* An ended session has no cache. */
void session_drop_cache(struct lease_state *l, struct session *session);

/* Has an operator ended the session, which hasn't expired yet? `session` may be NULL. */
static inline bool session_is_ending(const struct session *session)
{
    return session != NULL && session->ending && session->end == SESSION_ALIVE;
}

/* Where session_find() begins to look, for prefetching.  There must be a session. */
struct hash_link *const *session_bucket(const struct lease_state *l, uint64_t id);

static inline struct session *session_of(struct record *record)
{
    assert(record->key.kind == RECORD_SESSION);
    return tree_entry(record, struct session, record);
}

static inline struct session *session_by_caching(struct tree_link *link)
{
    return tree_entry(link, struct session, by_caching);
}

static inline struct bytes session_label(const struct session *session)
{
    return bytes_of(session->text, session->label_size);
}

static inline struct bytes session_principal(const struct session *session)
{
    return bytes_of(session->text + session->label_size, session->principal_size);
}

/* Records what the command acknowledges, and deletes those outcomes. False: there is no room
 * for another range. The command must then be refused, because an acknowledged request could be
 * executed again. */
__attribute__((warn_unused_result)) bool session_acknowledge(struct lease_state *l,
                                                             struct session *session,
                                                             const struct lease_command *c);
bool session_acknowledged(const struct session *session, uint64_t request);

#endif
