/* SPDX-License-Identifier: Apache-2.0
 *
 * walk.c -- serves many watchers in one walk through the history.
 *
 * A walk reads each change once, and visits only the interests of its targets.  So members that
 * a change doesn't concern cost nothing.  There are two walks.  The *live* one follows the
 * newest changes.  The *sweep* starts at the oldest cursor of the watchers that have boarded,
 * as after a fail-over, and hands them to the live walk at its end.
 *
 * All members advance together, so a walk never waits for one.  It *evicts* a member to the
 * queue if that is slow or has used up its credit.  When the walk's budget is used up, it still
 * serves a few watchers of each change that have cost little so far, and evicts the others.  So
 * the watchers of popular names don't delay the rest.
 *
 * If even the evictions are too many, the next turn begins again with the same change.  The
 * evicted interests are detached by then, and the other watches skip what they have seen.
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/base/core.h"

#include "paxos/base/pure.h"

enum { STEPS_CHANGE = 4 * STEPS_SEND }; /* For each change beyond the budget. */

/* What a walk does in one turn. */
struct pass {
    enum walk_kind kind;
    uint64_t budget_end; /* The turn's steps at which the budget is used up... */
    uint64_t end;        /* ...and at which the walk stops. */
};

static struct watcher *watcher_at(struct list *node)
{
    return LIST_ELEMENT(node, struct watcher, in_state);
}

/* The watcher has all events up to the cursor of its walk. */
static void adopt_cursor(struct watcher *c, const struct walk *walk)
{
    if (position_before(c->cursor.position, walk->cursor.position)) {
        c->cursor = walk->cursor;
    }
}

/* A watcher that has used up its credit has had its share, so it isn't a newcomer. */
static void evict(struct service *s, struct watcher *c, const struct walk *walk)
{
    if (c->state != WATCHER_BOARDING) {
        adopt_cursor(c, walk);
    }
    watcher_queue(s, c, c->credit_stage != s->watches->stage || c->credit > 0);
}

/* Evicts the members that have watches and lack events up to `position`. */
static void evict_all(struct service *s, struct walk *walk, struct position position)
{
    for (struct list *at = walk->members.next, *next; at != &walk->members; at = next) {
        next = at->next;
        struct watcher *c = watcher_at(at);
        s->watches->steps++;
        if (c->count > 0 && position_before(c->cursor.position, position)) {
            evict(s, c, walk);
        }
    }
}

static bool is_attached(const struct watcher *c, enum walk_kind kind)
{
    return kind == WALK_LIVE ? c->state == WATCHER_LIVE
                             : c->state == WATCHER_SWEPT || c->state == WATCHER_BOARDING;
}

/* Reports the change to one watcher's matching watches.  Returns false if the watcher must be
 * evicted from the walk. */
static bool serve(struct service *s, const struct pass *pass, struct interest *interest,
                  struct change *change, const struct match *match)
{
    struct watches *all = s->watches;
    struct watcher *c = interest->watcher;
    if (c->state == WATCHER_BOARDING ||
        !position_before(c->cursor.position, change->after.position)) {
        return all->steps++ < pass->budget_end;
    }
    if (c->credit_stage != all->stage) {
        credit_grant(s, c, CREDIT_MAX);
    } else if (all->steps >= pass->budget_end && c->credit < CREDIT_MAX - CREDIT_MIN) {
        return false;
    }
    return !delayed_precedes(c, change->event.revision) &&
           notify_watches(s, interest->watches, change, match) == NULL;
}

/* Reports the change to all interests in one target.  Returns false if the pass ran out of
 * steps before all were visited. */
static bool visit_target(struct service *s, const struct pass *pass, struct change *change,
                         const struct match *match)
{
    struct watches *all = s->watches;
    const enum walk_kind kind = pass->kind;
    for (struct interest *at = match->target->interests[kind], *next; at != NULL; at = next) {
        next = at->in[kind].next;
        if (all->steps >= pass->end) {
            return false;
        }
        if (is_attached(at->watcher, kind)) {
            if (serve(s, pass, at, change, match)) {
                continue;
            }
            evict(s, at->watcher, &all->walks[kind]);
        }
        all->steps++;
        interest_detach(at, kind);
    }
    return true;
}

/* Advances a walk through the history within the budget.  Returns true if it has reached the
 * state's revision. */
static bool advance(struct service *s, enum walk_kind kind, uint32_t budget)
{
    struct watches *all = s->watches;
    struct walk *walk = &all->walks[kind];
    stage_begin(s, budget);
    const struct pass pass = {
        .kind = kind, .budget_end = all->steps_max, .end = all->steps_max + budget};
    if (cursor_is_trimmed(s, &walk->cursor)) {
        evict_all(s, walk, cursor_after(all->floor).position);
        walk->cursor = cursor_after(all->floor);
    }
    struct change change;
    while (cursor_peek(s, &walk->cursor, &change)) {
        if (all->steps >= pass.end) {
            return false;
        }
        if (all->steps_max < all->steps + STEPS_CHANGE) {
            all->steps_max = all->steps + STEPS_CHANGE;
        }
        if (change.event.change == LEASE_RELOCATED) {
            evict_all(s, walk, change.after.position); /* A migration may concern any watch. */
        }
        for (uint32_t i = 0; i < change.matches_count; i++) {
            if (!visit_target(s, &pass, &change, &change.matches[i])) {
                return false;
            }
        }
        walk->cursor = change.after;
    }
    return true;
}

void walk_live(struct service *s)
{
    if (position_complete(s->watches->walks[WALK_LIVE].cursor.position) <
        s->watches->revision) {
        (void)advance(s, WALK_LIVE, STEPS_LIVE);
    }
}

static void sweep_begin(struct service *s)
{
    struct watches *all = s->watches;
    struct cursor *oldest = &all->walks[WALK_SWEEP].cursor;
    *oldest = cursor_after(all->revision);
    while (!list_empty(&all->boarding)) {
        struct watcher *c = watcher_at(all->boarding.next);
        *oldest = position_before(c->cursor.position, oldest->position) ? c->cursor : *oldest;
        watcher_enter(s, c, WATCHER_SWEPT);
        all->steps++;
    }
}

static void sweep_end(struct service *s)
{
    struct watches *all = s->watches;
    struct walk *sweep = &all->walks[WALK_SWEEP];
    const uint64_t steps_end = all->steps + STEPS_SWEEP;
    while (!list_empty(&sweep->members)) {
        struct watcher *c = watcher_at(sweep->members.next);
        adopt_cursor(c, sweep);
        if (interests_attach(s, c, WALK_LIVE, (int64_t)steps_end - (int64_t)all->steps)) {
            watcher_enter(s, c, WATCHER_LIVE);
        } else {
            watcher_queue(s, c, /* newcomer= */ false);
        }
        all->steps++;
    }
}

void walk_sweep(struct service *s)
{
    struct watches *all = s->watches;
    if (all->states[WATCHER_SWEPT] == 0 && all->states[WATCHER_BOARDING] > 0) {
        sweep_begin(s);
    }
    if (all->states[WATCHER_SWEPT] > 0 && advance(s, WALK_SWEEP, STEPS_SWEEP)) {
        sweep_end(s);
    }
}
