/* SPDX-License-Identifier: Apache-2.0
 *
 * read_queue.h -- requests that wait for a confirmation round, in the order of arrival.
 *
 * Most are linearizable reads, which requests/reads.c answers.  The others are refusals that a
 * deposed master must not give.
 */
#ifndef LOCKD_CORE_BASE_READ_QUEUE_H
#define LOCKD_CORE_BASE_READ_QUEUE_H

#include "lockd/core/base/core.h"
#include "lockd/core/base/queue.h"

/* A read that waits for its confirmation round.  Its names, the path and `after`, are stored
 * separately. */
struct pending_read {
    uint64_t client;
    uint64_t tag;
    uint64_t round;
    uint64_t epoch;           /* The epoch of the mastership to which the round belongs. */
    uint64_t denied_session;  /* Refuse the request, because its secret doesn't belong to this
                               * session; 0: don't. */
    uint64_t caching_session; /* GET, STAT: asks to cache the answer; 0: none. */
    uint64_t if_instance;
    union {
        uint64_t token;          /* LOCK_CHECK. */
        uint64_t target_session; /* SESSION_LIST: the only session to list; 0: all. */
    };
    uint64_t page_cursor;    /* LOCK_LIST without a name, SESSION_LIST. */
    uint32_t skip;           /* LOCK_LIST with a name. */
    uint32_t limit;
    uint32_t principal; /* The principal's number from access_principal(). */
    uint16_t path_size;
    uint16_t after_size;
    uint8_t op;   /* 0: the client has disconnected. */
    uint8_t mode; /* LOCK_CHECK. */
    bool named;   /* LOCK_LIST, SESSION_LIST: only the lock at the path. */
    bool sees_all; /* SESSION_LIST: an operator has asked.  `after` is a principal. */
    bool leader;   /* GET: also report the leader. */
    bool bad_name; /* Refuse the request.  In place of the path is the name to quote, if any. */
};

struct read_queue {
    struct pending_read *reads; /* Ring of `capacity`.  Like `names`, it restarts when empty. */
    uint32_t capacity;
    uint32_t first;
    uint32_t count;
    struct byte_ring names; /* Of the reads, in the same order. */
};

/* Appends a request with room for `bytes` of names, to be answered after a round that begins now or
 * later.  NULL: the request is already answered with an error. */
struct pending_read *read_queue_add(struct service *s, uint64_t now_ms,
                                    const struct wire_request *request, size_t bytes,
                                    uint8_t **ret_names);

/* Refuses a request with a wrong secret, after a confirmation round: a deposed master must not
 * decide about rights. */
void read_denied(struct service *s, uint64_t now_ms, const struct wire_request *request);

static inline struct pending_read *read_queue_at(const struct read_queue *q, uint32_t index)
{
    assert(index < q->count);
    return &q->reads[((uint64_t)q->first + index) % q->capacity];
}

/* Removes the oldest request. */
static inline void read_queue_drop(struct read_queue *q)
{
    const struct pending_read *read = read_queue_at(q, 0);
    byte_ring_drop(&q->names, (size_t)read->path_size + read->after_size);
    q->count--;
    q->first = q->count == 0 || q->first + 1 == q->capacity ? 0 : q->first + 1;
}

void read_queue_lost(struct service *s); /* Call when the mastership is lost.  Refuses all. */
void read_queue_forget(struct service *s);
void read_queue_init(struct service *s);
void read_queue_free(struct service *s);
void read_queue_check(const struct service *s);

#endif
