/* SPDX-License-Identifier: Apache-2.0
 *
 * stuck.c -- see stuck.h.
 *
 * All sessions count as stuck at first.  A session that has no reason to be stuck is *freed*.
 * That may unblock the waits for its claims, and so free other sessions.  The sessions that
 * remain are stuck.
 */
#include "tools/lockctl/commands/locks/stuck.h"

#include "tools/lockctl/commands/tree/batch.h"

#include <stdlib.h>

/* The claims of a lock, as its waiters of one mode see them.  Exclusive waiters conflict with
 * all claims, and shared waiters with exclusive claims.  On a semaphore, only holders count. */
struct conflict_queue {
    bool exclusive;
    uint64_t holders; /* The stuck holders that conflict. */
    /* The first stuck waiter that conflicts, and the first such waiter of another session: a
     * session doesn't wait for its own earlier wait.  Both only advance. */
    struct listed_claim *first, *second;
    struct listed_claim *end;
};

struct stuck_search {
    struct conflict_queue (*queues)[2]; /* For each lock: shared, exclusive. */
    struct party *freed;                /* Freed sessions whose claims have yet to be visited. */
};

static bool is_exclusive(const struct listed_claim *row)
{
    return row->claim->mode == LOCKD_EXCLUSIVE;
}

static bool conflicts(const struct conflict_queue *q, const struct listed_claim *row)
{
    return q->exclusive || is_exclusive(row) || (row->claim->places > 0 && row->claim->held);
}

static void drop_reason(struct stuck_search *s, struct party *party)
{
    if (--party->reasons == 0) {
        party->stuck = false;
        party->next_freed = s->freed;
        s->freed = party;
    }
}

static void unblock(struct stuck_search *s, const struct conflict_queue *q,
                    struct listed_claim *row)
{
    if (row->blocked && is_exclusive(row) == q->exclusive) {
        row->blocked = false;
        drop_reason(s, row->party);
    }
}

static bool blocks(const struct conflict_queue *q, const struct listed_claim *row)
{
    return claim_waits(row->claim) && row->party->stuck && conflicts(q, row);
}

/* Unblocks the waits that no stuck claim is ahead of. */
static void advance(struct stuck_search *s, struct conflict_queue *q)
{
    const uint64_t places = q->end[-1].claim->places;
    if (q->holders >= (places > 0 ? places : 1)) {
        return;
    }
    for (; q->first < q->end; q->first++) {
        unblock(s, q, q->first);
        if (blocks(q, q->first)) {
            break;
        }
    }
    for (q->second = q->second > q->first ? q->second : q->first; q->second < q->end;
         q->second++) {
        if (q->second->party == q->first->party) {
            unblock(s, q, q->second);
        } else if (blocks(q, q->second)) {
            break;
        }
    }
}

static void add_row(struct stuck_search *s, struct listed_claim *row)
{
    row->blocked = claim_waits(row->claim);
    row->party->reasons += row->blocked;
    row->next_of_party = row->party->rows;
    row->party->rows = row;
    for (int i = 0; i < 2; i++) {
        struct conflict_queue *q = &s->queues[row->lock][i];
        if (q->end == NULL) {
            *q = (struct conflict_queue){.exclusive = i == 1, .first = row, .second = row};
        }
        q->end = row + 1;
        q->holders += row->claim->held && conflicts(q, row);
    }
}

static void visit_freed(struct stuck_search *s)
{
    while (s->freed != NULL) {
        const struct party *party = s->freed;
        s->freed = party->next_freed;
        for (const struct listed_claim *row = party->rows; row != NULL;
             row = row->next_of_party) {
            for (int i = 0; i < 2; i++) {
                struct conflict_queue *q = &s->queues[row->lock][i];
                q->holders -= row->claim->held && conflicts(q, row);
                advance(s, q);
            }
        }
        if (party->outer != NULL) {
            drop_reason(s, party->outer);
        }
    }
}

/* Gives each stuck session its first wait that is blocked, and a claim that blocks it. */
static void name_blockers(const struct stuck_search *s, struct listed_claim *rows, size_t count)
{
    const struct listed_claim *holder = NULL; /* All holders of a lock have the same mode. */
    for (const struct listed_claim *row = rows; row < rows + count; row++) {
        const struct conflict_queue *q = &s->queues[row->lock][is_exclusive(row)];
        holder = row->claim->held && row->party->stuck ? row : holder;
        if (row->blocked && row->party->wait == NULL) {
            row->party->wait = row;
            row->party->blocker = q->holders > 0                  ? holder
                                  : q->first->party != row->party ? q->first
                                                                  : q->second;
        }
    }
}

size_t stuck_find(struct listed_claim *rows, size_t rows_count, struct party *parties,
                  size_t parties_count)
{
    if (rows_count == 0) {
        return 0;
    }
    const size_t locks_count = rows[rows_count - 1].lock + 1;
    struct stuck_search s = {.queues = batch_allocate(locks_count * sizeof *s.queues)};
    for (size_t i = 0; i < rows_count; i++) {
        add_row(&s, &rows[i]);
    }
    for (struct party *party = parties; party < parties + parties_count; party++) {
        party->stuck = true;
        party->reasons++; /* Keeps it stuck until all reasons are counted. */
        if (party->outer != NULL) {
            party->outer->reasons++;
        }
    }
    for (size_t i = 0; i < parties_count; i++) {
        drop_reason(&s, &parties[i]);
    }
    for (size_t i = 0; i < rows_count; i++) {
        advance(&s, &s.queues[rows[i].lock][is_exclusive(&rows[i])]);
    }
    visit_freed(&s);
    name_blockers(&s, rows, rows_count);
    free((void *)s.queues);
    size_t stuck = 0;
    for (struct party *party = parties; party < parties + parties_count; party++) {
        stuck += party->stuck;
        if (party->stuck && party->outer != NULL) {
            party->outer->inner = party;
        }
    }
    return stuck;
}
