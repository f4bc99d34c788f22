/* SPDX-License-Identifier: Apache-2.0
 *
 * watch_follow.c -- moves a watch to another cell when its name migrates.
 *
 * A watch is set in one cell, and belongs to the engine (the client's connection) for that cell.
 * When that cell ends the watch with the event `moved`, the client finds the new cell with a stat
 * of the name.  Like any call, the stat follows redirects, waits while the name is paused, and
 * completes an interrupted migration.
 *
 * A name's past events don't migrate.  A watch therefore starts afresh in the new cell.  It then
 * tells the program that events may be missing; see watch_owes_gap().
 */
#include "libclient/engine/internal.h"

#include <assert.h>

/* Moves a watch that isn't currently registered at any cell to the engine `to`.  If memory is
 * short, the watch stays with its engine, whose cell will refuse it again. */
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
    const struct bytes name = {.chars = w->name, .size = strlen(w->name)};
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

/* ----------------------------------------------- finding the watch's new cell */

/* Schedules the request that registers the watch at its new cell.  After repeated redirects there
 * is a backoff, because cells may redirect to each other while the group's map changes. */
static void set_again(struct lockd_watch *w, uint64_t now_ms)
{
    w->retry_ms = now_ms + (w->redirects > 1 ? group_pause_ms(w->engine, w->redirects - 1) : 0);
    watch_set_timer(w);
}

/* Handles the reply to a stat that was sent to find out which cell stores a watched name.  The cell
 * that answered stores the name, so the watch moves to that cell's engine. */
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
    } else if (reply->error == WIRE_MOVED && w->wanted) {
        engine_set_trouble(w->engine, ENGINE_ONLY_GIVEN);
        watch_strand(w);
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
