/* SPDX-License-Identifier: Apache-2.0
 *
 * stuck.c -- see stuck.h.
 *
 * All sessions count as stuck at first.  A session that has no reason to be stuck is *freed*.
 * That may unblock the waits for its claims, and so free other sessions.  The sessions that
 * remain are stuck.
 */
#include "libclient/shared/deadlock/stuck.h"

#include <stdlib.h>

/* The claims of a lock, as its waiters of one mode see them.  Exclusive waiters conflict with
 * all claims, and shared waiters with exclusive claims.  On a semaphore, only holders count. */
struct conflict_queue {
    bool exclusive;
    uint64_t holders; /* The stuck holders that conflict. */
    /* The first stuck waiter that conflicts, and the first such waiter of another session: a
     * session doesn't wait for its own earlier wait.  Both only advance. */
    struct party_claim *first, *second;
    struct party_claim *end;
};

struct stuck_search {
    struct conflict_queue (*queues)[2]; /* For each lock: shared, exclusive. */
    struct party *freed;                /* Freed sessions whose claims have yet to be visited. */
};

static bool conflicts(const struct conflict_queue *q, const struct party_claim *row)
{
    return q->exclusive || row->exclusive || (row->places > 0 && row->held);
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
                    struct party_claim *row)
{
    if (row->blocked && row->exclusive == q->exclusive) {
        row->blocked = false;
        drop_reason(s, row->party);
    }
}

static bool blocks(const struct conflict_queue *q, const struct party_claim *row)
{
    return row->waits && row->party->stuck && conflicts(q, row);
}

/* Unblocks the waits that no stuck claim is ahead of. */
static void advance(struct stuck_search *s, struct conflict_queue *q)
{
    const uint64_t places = q->end[-1].places;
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

static void add_row(struct stuck_search *s, struct party_claim *row)
{
    row->blocked = row->waits;
    row->party->reasons += row->blocked;
    row->next_of_party = row->party->rows;
    row->party->rows = row;
    for (int i = 0; i < 2; i++) {
        struct conflict_queue *q = &s->queues[row->lock][i];
        if (q->end == NULL) {
            *q = (struct conflict_queue){.exclusive = i == 1, .first = row, .second = row};
        }
        q->end = row + 1;
        q->holders += row->held && conflicts(q, row);
    }
}

static void visit_freed(struct stuck_search *s)
{
    while (s->freed != NULL) {
        const struct party *party = s->freed;
        s->freed = party->next_freed;
        for (const struct party_claim *row = party->rows; row != NULL;
             row = row->next_of_party) {
            for (int i = 0; i < 2; i++) {
                struct conflict_queue *q = &s->queues[row->lock][i];
                q->holders -= row->held && conflicts(q, row);
                advance(s, q);
            }
        }
        if (party->outer != NULL) {
            drop_reason(s, party->outer);
        }
    }
}

/* Gives each stuck session its first wait that is blocked, and a claim that blocks it. */
static void name_blockers(const struct stuck_search *s, struct party_claim *rows, size_t count)
{
    const struct party_claim *holder = NULL; /* All holders of a lock have the same mode. */
    for (const struct party_claim *row = rows; row < rows + count; row++) {
        const struct conflict_queue *q = &s->queues[row->lock][row->exclusive];
        holder = row->held && row->party->stuck ? row : holder;
        if (row->blocked && row->party->wait == NULL) {
            row->party->wait = row;
            row->party->blocker = q->holders > 0                  ? holder
                                  : q->first->party != row->party ? q->first
                                                                  : q->second;
        }
    }
}

bool stuck_find(struct party_claim *rows, size_t rows_count, struct party *parties,
                size_t parties_count, size_t *ret_stuck)
{
    *ret_stuck = 0;
    if (rows_count == 0) {
        return true;
    }
    const size_t locks_count = (size_t)rows[rows_count - 1].lock + 1;
    struct stuck_search s = {.queues = calloc(locks_count, sizeof *s.queues)};
    if (s.queues == NULL) {
        return false;
    }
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
        advance(&s, &s.queues[rows[i].lock][rows[i].exclusive]);
    }
    visit_freed(&s);
    name_blockers(&s, rows, rows_count);
    free((void *)s.queues);
    for (struct party *party = parties; party < parties + parties_count; party++) {
        *ret_stuck += party->stuck;
        if (party->stuck && party->outer != NULL) {
            party->outer->inner = party;
        }
    }
    return true;
}

/* Walks from each stuck session until it meets a session that was seen before.  If a walk meets
 * itself, that session is in a new cycle. */
const struct party *stuck_next_cycle(struct party *parties, size_t parties_count, size_t *cursor,
                                     size_t *ret_length)
{
    while (*cursor < parties_count) {
        struct party *party = &parties[(*cursor)++];
        while (party->stuck && party->walk == 0) {
            party->walk = *cursor;
            party = stuck_next_party(party);
        }
        if (party->stuck && party->walk == *cursor) {
            *ret_length = 1;
            for (const struct party *p = stuck_next_party(party); p != party;
                 p = stuck_next_party(p)) {
                ++*ret_length;
            }
            return party;
        }
    }
    return NULL;
}
