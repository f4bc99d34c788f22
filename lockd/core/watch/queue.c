/* SPDX-License-Identifier: Apache-2.0
 *
 * queue.c -- serves the watchers that are behind, in round-robin order.
 *
 * Each has its own cursor, and gets the same credit however many watches it has.  It may stop
 * at any watch of any change, and continues there when it is served again.
 *
 * Most watchers that fall behind lack only a few events.  So these *newcomers* are served once
 * before they join the queue, from a budget of their own.
 *
 * Neighbours in the queue often have the same cursor.  They are served together, as a *cohort*,
 * so that a change is read and printed once for all of them.
 *
 * With one shared cursor, all watchers would be as slow as the largest fan-out.  Separate cursors
 * cost an index by watcher and name, some 70 bytes for each pair.
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/base/core.h"

#include "paxos/base/pure.h"

enum {
    COHORT_MAX = 32,
    SWEPT_WATCHES_MAX = 4096, /* A watcher with more doesn't board, which visits them all. */
};

struct queue_member {
    struct watcher *watcher;
    int32_t granted; /* Its credit at the start. */
    int32_t matched; /* How much of that it has used for changes that concern it. */
};

/* ------------------------------------------------------------------- chores */

void chore_begin(struct service *s, struct watcher *c, enum chore chore, uint64_t revision)
{
    c->chore = chore;
    c->chore_revision = revision;
    c->cursor = cursor_after(revision);
    c->next_watch = c->watches;
    if (c->state != WATCHER_QUEUED) {
        watcher_queue(s, c, /* newcomer= */ true);
    }
}

static bool needs_gap(const struct watcher *c, const struct watch *w)
{
    return position_complete(watch_seen(w)) < c->chore_revision &&
           (w->rewinds == c->rewinds || c->rewound_from < c->chore_revision);
}

static void chore_visit(struct service *s, struct watcher *c, struct watch *w)
{
    if (c->chore == CHORE_GAPS && needs_gap(c, w)) {
        notify_charge(s, c, /* bytes= */ 0);
        notify_gap(s, w, c->chore_revision);
    } else if (c->chore == CHORE_STRAYS && watch_is_stray(s, w)) {
        notify_charge(s, c, /* bytes= */ 0);
        notify_moved(s, w, c->chore_revision);
    }
}

/* False: the chore isn't finished. */
static bool chore_continue(struct service *s, struct watcher *c)
{
    for (; c->next_watch != NULL; c->next_watch = c->next_watch->client_next) {
        if (!credit_left(s->watches, c, c->chore_revision)) {
            return false;
        }
        credit_use(s->watches, c, 1);
        if (!c->next_watch->ended) {
            chore_visit(s, c, c->next_watch);
        }
    }
    if (c->chore == CHORE_STRAYS && watcher_has_reached(s, c, c->chore_revision)) {
        notify_charge(s, c, /* bytes= */ 0);
        notify_progress(s, c, c->chore_revision);
    }
    c->chore = CHORE_NONE;
    return true;
}

/* Begins a gap if one is due.  False: a chore has used up the watcher's credit. */
static bool do_chores(struct service *s, struct watcher *c)
{
    if (c->chore != CHORE_NONE && !chore_continue(s, c)) {
        return false;
    }
    const uint64_t overdue = delayed_overdue(s, c);
    const uint64_t revision = overdue > s->watches->floor ? overdue : s->watches->floor;
    if (position_complete(c->cursor.position) >= revision) {
        return true;
    }
    chore_begin(s, c, CHORE_GAPS, revision);
    return chore_continue(s, c);
}

/* ------------------------------------------------------------------ changes */

/* Reports the change to the watcher, from `next_watch` on.  False: it isn't finished. */
static bool report(struct service *s, struct queue_member *member, struct change *change)
{
    struct watcher *c = member->watcher;
    if (!credit_left(s->watches, c, change->event.revision) ||
        delayed_precedes(c, change->event.revision)) {
        return false;
    }
    credit_use(s->watches, c, 1);
    struct watch *stopped = c->next_watch;
    if (change->event.change == LEASE_RELOCATED) {
        c->next_watch = notify_relocated(s, stopped != NULL ? stopped : c->watches, change);
        return c->next_watch == NULL;
    }
    for (uint32_t i = 0; i < change->matches_count; i++) {
        const struct match *match = &change->matches[i];
        if (stopped != NULL && stopped->interest->target != match->target) {
            continue;
        }
        const struct interest *interest = interest_find(s, c, match->target);
        if (interest == NULL) {
            credit_use(s->watches, c, 1);
            continue;
        }
        const int32_t before = c->credit;
        c->next_watch =
            notify_watches(s, stopped != NULL ? stopped : interest->watches, change, match);
        member->matched += before - c->credit;
        stopped = NULL;
        if (c->next_watch != NULL) {
            return false;
        }
    }
    assert(stopped == NULL);
    return true;
}

/* Has the watcher used its credit mostly to read changes that don't concern it? */
static bool should_board(const struct queue_member *member)
{
    const struct watcher *c = member->watcher;
    return c->credit <= 0 && member->matched < member->granted / 4 && c->next_watch == NULL &&
           c->count <= SWEPT_WATCHES_MAX;
}

/* Ends the service of a member, which has all events up to `cursor`. */
static void dismiss(struct service *s, const struct queue_member *member,
                    const struct cursor *cursor)
{
    struct watches *all = s->watches;
    struct watcher *c = member->watcher;
    const bool advanced =
        member->matched > 0 || position_before(c->cursor.position, cursor->position);
    const bool has_time = all->steps < all->steps_max;
    c->cursor = *cursor;
    c->steps += (uint64_t)(member->granted - c->credit);
    if (position_complete(cursor->position) == all->revision) {
        if (interests_attach(s, c, WALK_LIVE, member->granted)) {
            watcher_enter(s, c, WATCHER_LIVE);
            return;
        }
    } else if (has_time && should_board(member)) {
        (void)interests_attach(s, c, WALK_SWEEP, SWEPT_WATCHES_MAX);
        watcher_enter(s, c, WATCHER_BOARDING);
        return;
    }
    /* A watcher that got no work done, because the stage's budget was used up, keeps its
     * position in the queue. */
    if (advanced || (has_time && all->acl_work > 0)) {
        watcher_queue(s, c, /* newcomer= */ false);
    }
}

static void serve_cohort(struct service *s, struct queue_member *members, uint32_t count)
{
    struct cursor cursor = members[0].watcher->cursor;
    struct change change;
    while (count > 0 && cursor_peek(s, &cursor, &change)) {
        uint32_t kept = 0;
        for (uint32_t i = 0; i < count; i++) {
            if (report(s, &members[i], &change)) {
                members[kept++] = members[i];
            } else {
                dismiss(s, &members[i], &cursor);
            }
        }
        count = kept;
        cursor = change.after;
    }
    for (uint32_t i = 0; i < count; i++) {
        dismiss(s, &members[i], &cursor);
    }
}

/* -------------------------------------------------------------------- stages */

static bool is_at(const struct watcher *c, struct position position)
{
    return c->cursor.position.revision == position.revision &&
           c->cursor.position.index == position.index;
}

static int32_t fair_credit(const struct watches *all)
{
    const uint32_t share = STEPS_QUEUE / all->states[WATCHER_QUEUED];
    return (int32_t)(share < CREDIT_MIN ? CREDIT_MIN : share > CREDIT_MAX ? CREDIT_MAX : share);
}

/* Serves the first watcher of the list, with its cohort.  False: it was served already. */
static bool serve_first(struct service *s, struct list *list)
{
    struct watches *all = s->watches;
    const int32_t credit = fair_credit(all);
    struct queue_member members[COHORT_MAX];
    uint32_t count = 0;
    for (struct list *at = list->next; at != list && count < COHORT_MAX; at = at->next) {
        struct watcher *c = LIST_ELEMENT(at, struct watcher, in_state);
        if (c->served_turn == s->turn ||
            (count > 0 && (!is_at(c, members[0].watcher->cursor.position) ||
                           c->chore != CHORE_NONE || delayed_overdue(s, c) != 0))) {
            break;
        }
        c->served_turn = s->turn;
        all->steps++;
        credit_grant(s, c, credit);
        if (count == 0 && (!do_chores(s, c) || cursor_is_trimmed(s, &c->cursor))) {
            watcher_queue(s, c, /* newcomer= */ false);
            return true;
        }
        members[count++] = (struct queue_member){.watcher = c, .granted = c->credit};
    }
    if (count > 0) {
        serve_cohort(s, members, count);
    }
    return count > 0;
}

static void serve_list(struct service *s, struct list *list, uint32_t budget)
{
    const struct watches *all = s->watches;
    stage_begin(s, budget);
    while (!list_empty(list) && all->steps < all->steps_max && all->acl_work > 0 &&
           serve_first(s, list)) {
    }
}

void queue_serve(struct service *s)
{
    struct watches *all = s->watches;
    if (all->states[WATCHER_QUEUED] > 0) {
        serve_list(s, &all->newcomers, STEPS_NEWCOMERS);
        list_splice(&all->queue, &all->newcomers);
        serve_list(s, &all->queue, STEPS_QUEUE);
    }
}
