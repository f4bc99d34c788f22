/* SPDX-License-Identifier: Apache-2.0
 *
 * follow.c -- a watch follows its name from cell to cell.
 *
 * A watch is in the lists, slots and timers of the engine at which it is set.  When that cell
 * ends it with the event `moved`, a stat of its name finds the next cell.  The stat follows
 * `moved`, waits while the name is paused, and completes a move that was interrupted.
 *
 * Events don't move with a name.  So a watch that was set in one cell begins anew in the next,
 * and reports a gap once it is set there; see watch_owes_gap().
 */
#include "libclient/engine/internal.h"

#include <assert.h>

/* The watch must not be at a cell.  Without memory it stays, and is refused again. */
static void hand_over(struct lockd_watch *w, struct engine *to)
{
    struct engine *from = w->engine;
    const enum watch_state state = w->state;
    assert(w->wanted && (state == WATCH_IDLE || state == WATCH_UNSET));
    if (to == NULL || to == from || to->closed ||
        !slots_reserve(&to->watches.slots, slots_used(&to->watches.slots) + 1) ||
        !timers_reserve(&to->timers)) {
        return;
    }
    slots_give_back(&from->watches.slots, w->slot);
    timers_forget(&from->timers, &w->timer);
    from->watches.wanted--;
    w->engine = to;
    w->slot = slots_take(&to->watches.slots, w);
    to->watches.wanted++;
    watch_enter(w, state);
}

void watch_route(struct lockd_watch *w)
{
    const struct wire_text name = {.data = w->name, .size = strlen(w->name)};
    hand_over(w, group_engine_of_name(w->engine, name));
}

void watches_reroute(struct engine *e)
{
    for (struct list *at = e->watches.unset.next; at != &e->watches.unset;) {
        struct lockd_watch *w = LIST_ELEMENT(at, struct lockd_watch, at);
        at = at->next;
        watch_route(w);
    }
}

/* ---------------------------------------------------------------- the search */

/* Cells may contradict each other while the map changes, so later attempts come after a pause.
 */
static void set_again(struct lockd_watch *w, uint64_t now_ms)
{
    w->retry_ms = now_ms + (w->redirects > 1 ? group_pause_ms(w->engine, w->redirects - 1) : 0);
    watch_set_timer(w);
}

static void on_found(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    (void)reply;
    hand_over(c->searching_watch, c->engine);
    call_end(c, now_ms, LOCKD_OK);
}

static void on_refused(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                       const struct wire_reply *reply)
{
    struct lockd_watch *w = c->searching_watch;
    if (rc == LOCKD_E_NO_NODE || rc == LOCKD_E_WRONG_KIND || rc == LOCKD_E_DENIED) {
        on_found(c, now_ms, reply);
        return;
    }
    if (w->answer != NULL) {
        answer_detail(w->answer, reply->message);
    }
    call_end(c, now_ms, rc);
}

static void on_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    struct lockd_watch *w = c->searching_watch;
    w->search = NULL;
    if (w->wanted && rc != LOCKD_OK && w->answer != NULL) {
        watch_report(w, rc, w->received_revision);
        watch_remove(w);
    } else if (w->wanted) {
        set_again(w, now_ms);
    }
}

static const struct call_kind watch_search = {
    .succeeded = on_found, .failed = on_refused, .ended = on_ended};

void watch_follow(struct lockd_watch *w, uint64_t now_ms)
{
    const struct wire_request stat = request_for(OP_NODE_STAT, w->name);
    assert(w->wanted && w->search == NULL);
    w->id = 0;
    w->moved = false;
    w->redirects++;
    watch_enter(w, WATCH_IDLE);
    w->search = call_new(w->engine, &watch_search, /* session= */ NULL, &stat,
                         /* answer= */ NULL);
    if (w->search == NULL) {
        set_again(w, now_ms);
        return;
    }
    w->search->searching_watch = w;
    call_begin(w->search, TIMER_NEVER);
}
