/* SPDX-License-Identifier: Apache-2.0
 *
 * stuck.h -- finds the sessions that wait forever, in time proportional to the claims.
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
#ifndef TOOLS_LOCKCTL_COMMANDS_LOCKS_STUCK_H
#define TOOLS_LOCKCTL_COMMANDS_LOCKS_STUCK_H

#include "tools/lockctl/lockctl.h"

/* A session that holds or awaits something. */
struct party {
    const char *id, *label;
    struct party *outer; /* The session in whose CMD this one runs; NULL: none. */
    bool stuck;
    /* Why the session is stuck: its wait, and the claim for which it waits.  If both are NULL,
     * the reason is `inner`, the session in its CMD. */
    const struct listed_claim *wait, *blocker;
    struct party *inner;
    size_t seen; /* For the caller. */
    /* Private to stuck.c: */
    size_t reasons; /* Its waits and inner sessions that may still be stuck. */
    struct listed_claim *rows;
    struct party *next_freed;
};

struct listed_claim {
    const char *name; /* The name of the lock. */
    const struct lockd_claim *claim;
    size_t lock; /* The lock's index, from 0. */
    struct party *party;
    /* Private to stuck.c: */
    struct listed_claim *next_of_party;
    bool blocked;
};

static inline bool claim_waits(const struct lockd_claim *claim)
{
    return !claim->held && !claim->delayed;
}

/* Sets `stuck` and its reason in all parties, and returns how many are stuck.  The rows are in
 * the order of their locks and, for each lock, of the cell's list.  Members that this function
 * sets must be zero. */
size_t stuck_find(struct listed_claim *rows, size_t rows_count, struct party *parties,
                  size_t parties_count);

#endif
