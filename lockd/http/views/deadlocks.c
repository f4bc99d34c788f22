/* SPDX-License-Identifier: Apache-2.0
 *
 * deadlocks.c -- /deadlocks: sessions that wait for each other in a cycle.
 *
 * The claims are collected in steps, while others come and go.  Only those count that are older
 * than the search.  Each of them existed when the search began, in the same order within its queue,
 * so a cycle among them existed at that moment too.
 */
#include "lockd/http/views/internal.h"

#include "libclient/shared/deadlock/stuck.h"
#include "paxos/base/hash_table.h"
#include "paxos/base/min_max.h"

#include <stdlib.h>
#include <string.h>

enum { CYCLES_SHOWN = 10, PARTIES_SHOWN = 20 };

/* The session of the party with the same index. */
struct party_id {
    struct hash_link link;
    uint64_t session;
    uint64_t outer; /* The session in whose CMD this one runs; 0: none. */
    bool may_be_stuck; /* It waits for a lock, or for its CMD. */
};

struct deadlocks {
    struct lease_claim_cursor cursor;
    uint64_t last_number; /* Of the claims that count. */
    uint32_t capacity;    /* Of each array. */
    struct party_claim *rows;
    uint64_t *node_keys; /* For each lock. */
    uint32_t rows_count, locks_count, parties_count;
    struct party *parties;
    struct party_id *ids;
    struct hash_table by_session;
    bool collected;
    size_t stuck;
};

/* ------------------------------------------------------------------- search */

static bool is_session(const struct hash_link *link, const void *session)
{
    return HASH_ELEMENT(link, const struct party_id, link)->session == *(const uint64_t *)session;
}

/* The ids of sessions are random, so they serve as their own hashes. */
static struct party *find_party(const struct deadlocks *d, uint64_t session)
{
    struct hash_link *link = hash_table_find(&d->by_session, session, is_session, &session);
    return link == NULL ? NULL : &d->parties[HASH_ELEMENT(link, struct party_id, link) - d->ids];
}

static uint64_t outer_session(struct bytes label)
{
    const size_t mark = sizeof LABEL_WITHIN - 1, tail = mark + HEX_U64_DIGITS;
    uint64_t session = 0;
    if (label.size < tail) {
        return 0;
    }
    const char *at = (const char *)label.data + label.size - tail;
    return memcmp(at, LABEL_WITHIN, mark) == 0 && hex_decode_u64(at + mark, &session) ? session : 0;
}

static struct party *party_of(const struct view *v, uint64_t session)
{
    struct deadlocks *d = v->own;
    struct party *party = find_party(d, session);
    struct lease_session found = {.id = 0};
    if (party != NULL) {
        return party;
    }
    (void)lease_session_get(v->source->state, session, &found);
    struct party_id *id = &d->ids[d->parties_count];
    *id = (struct party_id){.session = session, .outer = outer_session(found.label)};
    hash_table_add(&d->by_session, &id->link, id->session);
    return &d->parties[d->parties_count++];
}

static void take_claim(void *context, const struct lease_brief_claim *claim)
{
    struct view *v = context;
    struct deadlocks *d = v->own;
    if (!(claim->held || claim->waits) || claim->number > d->last_number) {
        return;
    }
    if (d->rows_count == d->capacity) {
        v->more = true;
        return;
    }
    const bool continues =
        d->locks_count > 0 && d->node_keys[d->locks_count - 1] == claim->node_key;
    if (!continues) {
        d->node_keys[d->locks_count++] = claim->node_key;
    }
    /* Behind a waiter of an earlier step, it was waiting then. */
    const bool waits = claim->waits || (continues && d->rows[d->rows_count - 1].waits);
    struct party *party = party_of(v, claim->session);
    d->ids[party - d->parties].may_be_stuck |= waits;
    d->rows[d->rows_count++] = (struct party_claim){.party = party,
                                                    .lock = d->locks_count - 1,
                                                    .places = claim->places,
                                                    .held = !waits,
                                                    .waits = waits,
                                                    .exclusive = claim->mode == LEASE_EXCLUSIVE};
}

static void link_outer_sessions(struct deadlocks *d)
{
    for (uint32_t i = 0; i < d->parties_count; i++) {
        struct party *outer = d->ids[i].outer == 0 ? NULL : find_party(d, d->ids[i].outer);
        if (outer != NULL) {
            d->parties[i].outer = outer;
            d->ids[outer - d->parties].may_be_stuck = true;
        }
    }
}

/* stuck_find() can't be interrupted, so it gets only the claims that may block or be blocked.  Most
 * holders wait for nothing, and then a lock with one waiter doesn't matter at all. */
static void drop_harmless_claims(struct deadlocks *d)
{
    uint32_t kept = 0, locks = 0;
    for (uint32_t at = 0; at < d->rows_count;) {
        const uint32_t first = kept, lock = d->rows[at].lock;
        for (; at < d->rows_count && d->rows[at].lock == lock; at++) {
            if (d->ids[d->rows[at].party - d->parties].may_be_stuck) {
                d->rows[kept] = d->rows[at];
                d->rows[kept++].lock = locks;
            }
        }
        if (kept - first < 2) {
            kept = first;
        } else {
            d->node_keys[locks++] = d->node_keys[lock];
        }
    }
    d->rows_count = kept;
}

static void refuse_for_memory(struct view *v)
{
    view_refuse(v, 503, "This replica is short of memory",
                "<code>lockctl locks --deadlocks</code> makes the same search on your machine.");
}

static void begin(struct view *v)
{
    struct deadlocks *d = v->own;
    const struct lease_counts counts = lease_counts(v->source->state);
    d->collected = counts.waiting == 0;
    if (d->collected) {
        return;
    }
    d->last_number = lease_last_claim_number(v->source->state);
    d->capacity = (uint32_t)min_of(counts.held + counts.waiting, VIEW_DEADLOCK_CLAIMS);
    const size_t parties_max = min_of(counts.sessions, d->capacity);
    for (d->by_session.buckets = 1; d->by_session.buckets < parties_max;) {
        d->by_session.buckets *= 2;
    }
    d->by_session.first =
        (struct hash_link **)calloc(d->by_session.buckets, sizeof(struct hash_link *));
    d->rows = calloc(d->capacity, sizeof *d->rows);
    d->node_keys = calloc(d->capacity, sizeof *d->node_keys);
    d->parties = calloc(parties_max, sizeof *d->parties);
    d->ids = calloc(parties_max, sizeof *d->ids);
    if (d->by_session.first == NULL || d->rows == NULL || d->node_keys == NULL ||
        d->parties == NULL || d->ids == NULL) {
        refuse_for_memory(v);
    }
}

static bool search(struct view *v)
{
    struct deadlocks *d = v->own;
    if (!d->collected) {
        const bool left = lease_browse_queues(v->source->state, &d->cursor, VIEW_STEP,
                                              &v->source->reader, take_claim, v);
        d->collected = !left || v->more;
        return true;
    }
    link_outer_sessions(d);
    drop_harmless_claims(d);
    if (!stuck_find(d->rows, d->rows_count, d->parties, d->parties_count, &d->stuck)) {
        refuse_for_memory(v);
    }
    return false;
}

static void end(struct view *v)
{
    struct deadlocks *d = v->own;
    free((void *)d->by_session.first);
    free(d->rows);
    free(d->node_keys);
    free(d->parties);
    free(d->ids);
}

/* --------------------------------------------------------------------- page */

static uint64_t session_of(const struct deadlocks *d, const struct party *party)
{
    return d->ids[party - d->parties].session;
}

static void put_awaited(const struct view *v, struct wire_buffer *b, uint64_t node_key)
{
    uint8_t path[LEASE_PATH_MAX];
    size_t size = 0;
    if (lease_locked_next(v->source->state, node_key - 1, path, &size) == node_key) {
        frame_put_node(b, v->frame, "lock/", bytes_of(path, size));
    } else {
        HTML(b, "a lock that is free now");
    }
}

static void put_party(const struct view *v, struct wire_buffer *b, const struct party *party)
{
    const struct deadlocks *d = v->own;
    const struct party *next = stuck_next_party(party);
    HTML(b, "<tr><th scope=\"row\">");
    put_past_session(v, b, session_of(d, party));
    HTML(b, "</th><td>");
    if (party->wait == NULL) {
        HTML(b, "its own command");
    } else {
        put_awaited(v, b, d->node_keys[party->wait->lock]);
    }
    HTML(b, "</td><td>");
    put_past_session(v, b, session_of(d, next));
    wire_printf(b, " <small>%s</small></td></tr>\n",
                party->wait == NULL     ? "runs in that command"
                : !party->blocker->held ? "is ahead in the queue"
                : next == party         ? "holds it itself"
                : party->wait->places > 1 ? "holds a place, and all others are stuck too"
                                          : "holds it");
}

static void put_cycle(const struct view *v, struct wire_buffer *b, const struct party *party,
                      size_t length)
{
    const uint64_t first = session_of(v->own, party);
    HTML(b, "<section>\n<h2>A deadlock of ");
    html_count(b, length);
    wire_printf(b, " session%s</h2>\n", length == 1 ? "" : "s");
    begin_table(b, "cycle", "Session|Waits for|Because of|");
    for (size_t i = 0; i < min_of(length, PARTIES_SHOWN); i++, party = stuck_next_party(party)) {
        put_party(v, b, party);
    }
    end_table(b);
    if (length > PARTIES_SHOWN) {
        HTML(b, "<p class=\"more\">These are the first of them.</p>\n");
    }
    HTML(b, "<dl class=\"commands\">");
    put_end_command(v, b, "To break the cycle", first);
    HTML(b, "</dl>\n<p class=\"more\">To prevent it, make all jobs take their locks in the same "
            "order.</p>\n</section>\n");
}

static void print(struct view *v, struct wire_buffer *b)
{
    struct deadlocks *d = v->own;
    size_t cursor = 0, length = 0, shown = 0;
    locks_put_heading(v, b);
    for (unsigned cycles = 0; cycles < CYCLES_SHOWN && d->stuck > 0; cycles++) {
        const struct party *party =
            stuck_next_cycle(d->parties, d->parties_count, &cursor, &length);
        if (party != NULL) {
            put_cycle(v, b, party, length);
            shown += length;
        }
    }
    HTML(b, "<section>\n<p>");
    if (d->stuck == 0) {
        wire_printf(b, "No deadlock was found among the locks that you may read.");
    } else if (d->stuck > shown) {
        html_count(b, d->stuck - shown);
        wire_printf(b, " more session%s stuck.", d->stuck - shown == 1 ? " is" : "s are");
    } else {
        HTML(b, "No other session is stuck.");
    }
    if (v->more) {
        HTML(b, " <strong>There are too many waiters to search them all here.</strong>");
    }
    if (v->frame->in_group) {
        HTML(b, " This page can't find a deadlock that involves another cell.");
    }
    HTML(b, "</p>\n<dl class=\"commands\">");
    put_command(b, "Search all locks, and print all deadlocks", "locks --deadlocks");
    end_commands(b);
}

const struct view_type deadlocks_view = {.prefix = "/deadlocks",
                                         .title = "Deadlocks",
                                         .tab = FRAME_LOCKS,
                                         .method = OP_LOCK_LIST,
                                         .is_large = true,
                                         .own_size = sizeof(struct deadlocks),
                                         .begin = begin,
                                         .search = search,
                                         .end = end,
                                         .print = print};
