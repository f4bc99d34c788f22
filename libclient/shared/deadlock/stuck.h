/* SPDX-License-Identifier: Apache-2.0
 *
 * stuck.h -- finds the sessions that wait forever, in time proportional to the claims.  lockctl and
 * the web console both use it.
 *
 * A session is *stuck* if it waits for:
 *
 *   - a stuck holder whose mode conflicts with its own, or a stuck earlier waiter, because
 *     queues are FIFO;
 *   - a semaphore whose holders are all stuck.  Any one of them could make room.
 *
 * A `lockctl lock` is also stuck if another session is stuck in its CMD, because it holds its
 * lock until CMD ends.
 */
#ifndef LIBCLIENT_SHARED_DEADLOCK_STUCK_H
#define LIBCLIENT_SHARED_DEADLOCK_STUCK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* In the label of a lockctl that runs in the CMD of another one, before that one's session. */
#define LABEL_WITHIN " within "

/* A session that holds or awaits something. */
struct party {
    struct party *outer; /* The session in whose CMD this one runs; NULL: none. */
    bool stuck;
    /* Why the session is stuck: its wait, and the claim for which it waits.  If both are NULL,
     * the reason is `inner`, the session in its CMD. */
    const struct party_claim *wait, *blocker;
    struct party *inner;
    /* Private to stuck.c: */
    size_t reasons; /* Its waits and inner sessions that may still be stuck. */
    size_t walk;    /* The walk of stuck_next_cycle() that has passed it, from 1. */
    struct party_claim *rows;
    struct party *next_freed;
};

struct party_claim {
    struct party *party;
    uint32_t lock;    /* The lock's index, from 0. */
    uint32_t places;  /* 0: the lock isn't a semaphore. */
    bool held, waits; /* Neither: its lock-delay runs. */
    bool exclusive;
    /* Private to stuck.c: */
    bool blocked;
    struct party_claim *next_of_party;
};

/* Sets `stuck` and its reason in all parties, and counts the stuck ones.  The rows are in the order
 * of their locks and, for each lock, of its queue.  Members that this function sets must be zero.
 * False: out of memory. */
bool stuck_find(struct party_claim *rows, size_t rows_count, struct party *parties,
                size_t parties_count, size_t *ret_stuck);

/* The session for which a stuck one waits. */
static inline struct party *stuck_next_party(const struct party *party)
{
    return party->wait != NULL ? party->blocker->party : party->inner;
}

/* Returns a party of the next cycle, and the cycle's length; NULL: no cycle is left.  `*cursor` is
 * 0 at first. */
const struct party *stuck_next_cycle(struct party *parties, size_t parties_count, size_t *cursor,
                                     size_t *ret_length);

#endif
