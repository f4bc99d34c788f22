/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_session.c -- per-cell sessions: the ordinary sessions, one for each cell in use, that
 * make up the program's group session.
 *
 * A per-cell session belongs to one engine and has its own lease, queue and cache.  It is opened
 * when a call needs it, or when it is to inherit locks in a migration (binding.c).
 *
 * A per-cell session is *essential* while a lock or an ephemeral handle depends on it.  The group
 * session has the shortest lease among its essential per-cell sessions, and expires with any of
 * them.  Its other per-cell sessions are then left to expire instead of being closed, because the
 * program may rely on its locks until the end of the last lease that it was told about.
 *
 * A per-cell session that isn't essential may end without the program noticing.  The calls that
 * it hasn't executed are retried in a new one, and so is an acquire that waits without a deadline.
 */
#include "libclient/group/internal.h"

#include <stdlib.h>

/* The maximum number of different session ids that one group session reports to the program during
 * its lifetime.  Each id stays allocated until the session is freed, so this bounds their
 * memory. */
enum { IDS_MAX = 1024 };

struct lockd_session *cell_session_at(const struct lockd_session *s, const struct engine *e)
{
    FOR_EACH_CELL_SESSION(cs, s)
    {
        if (cs->engine == e) {
            return cs;
        }
    }
    return NULL;
}

void cell_session_attach(struct lockd_session *s, struct lockd_session *cs)
{
    cs->cell_session.parent = s;
    list_push_back(&s->group_session.cell_sessions, &cs->cell_session.at);
    group_session_set_dirty(s);
}

struct lockd_session *cell_session_ensure(struct lockd_session *s, struct engine *e)
{
    struct lockd_session *cs = cell_session_at(s, e);
    if (cs != NULL) {
        /* A session that is closing can't be used.  This happens if its cell left the group and has
         * since rejoined. */
        return cs->closing == NULL ? cs : NULL;
    }
    const struct lockd_session_options options = {
        .size = sizeof options, .grace_ms = (uint32_t)s->grace_ms, .cache = s->wants_cache};
    cs = session_make(e, s->requested_lease_ms, &options, /* answer= */ NULL);
    if (cs != NULL) {
        cell_session_attach(s, cs);
        call_begin(cs->opening, TIMER_NEVER);
    }
    return cs;
}

bool cell_session_is_healthy(const struct lockd_session *cs)
{
    return cs->state == LOCKD_SAFE && cs->engine->link.state == LINK_READY;
}

/* Returns whether the application's session must expire if this per-cell session expires.  That is
 * so if a lock or ephemeral handle depends on `cs`.  It is also so until the client has read the
 * group's map, because until then it knows only one cell, like a client outside a group. */
bool cell_session_is_essential(const struct lockd_session *cs)
{
    return cs->cell_session.dependents > 0 || group_map_of(cs->engine) == NULL;
}

void cell_session_expose_id(struct lockd_session *cs)
{
    struct lockd_session *s = cs->cell_session.parent;
    FOR_EACH_CELL_SESSION(other, s)
    {
        const bool is_exposed = strcmp(other->id_text, engine_session_id(s)) == 0;
        if (is_exposed && (other == cs || other->cell_session.dependents > 0)) {
            return;
        }
    }
    struct id_copy *copy =
        cs->cell_session.id_copy == NULL && s->group_session.ids_count < IDS_MAX
            ? malloc(sizeof *copy)
            : NULL;
    if (copy != NULL) {
        memcpy(copy->text, cs->id_text, sizeof copy->text);
        copy->next = s->group_session.ids;
        s->group_session.ids = copy;
        s->group_session.ids_count++;
        cs->cell_session.id_copy = copy->text;
    }
    s->group_session.reported_id = cs->cell_session.id_copy != NULL
                                       ? cs->cell_session.id_copy
                                       : s->group_session.reported_id;
}

void cell_session_on_opened(struct lockd_session *cs, uint64_t now_ms,
                            const struct wire_reply *reply)
{
    struct lockd_session *s = cs->cell_session.parent;
    cs->cell_session.opened_number = ++s->group_session.opened_count;
    if (s->opening != NULL) {
        memcpy(s->id_text, cs->id_text, sizeof s->id_text);
        s->valid_until_ms = cs->valid_until_ms;
        session_set_state(s, cs->state);
        call_end_with(s->opening, now_ms, LOCKD_OK, reply);
    }
}

/* Returns whether the call is an acquire or campaign for which the program waits without a
 * deadline. */
static bool stands_by(const struct call *c)
{
    return c->waits && c->lock != NULL && c->deadline_ms == TIMER_NEVER && !c->cancelling;
}

void cell_session_on_refused(struct lockd_session *cs, uint64_t now_ms, enum lockd_rc rc,
                             const struct wire_reply *reply)
{
    struct lockd_session *s = cs->cell_session.parent;
    FOR_EACH_CELL_SESSION(other, s)
    {
        /* Another cell may have asked the client to open `cs`, so that locks can migrate to it.
         * But `cs` was refused.  Forget all such requests, or the client would try to open it again
         * at once. */
        other->cell_session.requested_cell = 0;
    }
    struct list refused;
    list_init(&refused);
    list_splice(&refused, &cs->queue.unsent);
    while (!list_empty(&refused)) {
        struct call *c = LIST_ELEMENT(refused.next, struct call, at);
        /* After an outage, the cell may be full of sessions that have yet to expire. */
        const bool waits_on = stands_by(c) && c->retries > 0 && rc == LOCKD_E_OVERLOADED;
        if (waits_on || (c->kind->must_arrive && c->lock == NULL && c->handle == NULL)) {
            call_retry(c, now_ms);
        } else {
            call_fail(c, now_ms, rc, reply);
        }
    }
    if (s->opening != NULL) {
        call_end_with(s->opening, now_ms, rc, reply);
    } else {
        call_end(cs->opening, now_ms, rc);
    }
}

void cell_session_on_closed(struct lockd_session *cs, enum lockd_rc rc)
{
    struct group_session *state = &cs->cell_session.parent->group_session;
    if (state->close_rc == LOCKD_OK && cell_session_is_essential(cs)) {
        state->close_rc = rc;
    }
}

/* Returns whether one of the calls is an acquire or open that the program has abandoned, but that
 * the cell may have granted.  Such an orphaned lock or handle may have migrated to another cell, so
 * only ending the client's sessions at all cells is sure to release it. */
static bool may_have_orphans(const struct lockd_session *cs, const struct list *calls)
{
    for (struct list *at = calls->next; cs->cell_session.was_bound && at != calls;
         at = at->next) {
        const struct call *c = LIST_ELEMENT(at, struct call, at);
        const enum operation method = c->request.method;
        if ((method == OP_LOCK_ACQUIRE || method == OP_NODE_OPEN) && c->lock == NULL &&
            c->handle == NULL && call_maybe_received(c)) {
            return true;
        }
    }
    return false;
}

/* Returns whether any of the calls is a cross-cell transaction that deletes a node and may still
 * commit.  Such a transaction is sent to one cell, but it also acts for the client's sessions at
 * other cells.  Those sessions can't cancel it. */
static bool may_delete_elsewhere(const struct list *calls)
{
    for (struct list *at = calls->next; at != calls; at = at->next) {
        const struct call *c = LIST_ELEMENT(at, struct call, at);
        if (c->deletion != NULL && c->request.txn.partners_count > 0 && call_maybe_received(c)) {
            return true;
        }
    }
    return false;
}

/* Returns whether one of the calls releases a lock or closes a handle that may be in any cell.  If
 * the program waits for the call, its location is still tracked, and makes the right per-cell
 * sessions essential. */
static bool has_untracked_release(const struct list *calls)
{
    for (struct list *at = calls->next; at != calls; at = at->next) {
        const struct call *c = LIST_ELEMENT(at, struct call, at);
        const enum operation method = c->request.method;
        if ((method == OP_LOCK_RELEASE || method == OP_NODE_CLOSE) && c->lock == NULL &&
            c->handle == NULL) {
            return true;
        }
    }
    return false;
}

static bool queue_has_untracked_release(const struct call_queue *q)
{
    return has_untracked_release(&q->sent) || has_untracked_release(&q->paused) ||
           has_untracked_release(&q->unsent);
}

/* Returns whether a lock or handle could stay held forever, although the program is releasing it.
 * This can happen when the client considers the session `cs` expired, but the cell keeps `cs` for
 * another lease period.  No other session can release the locks of `cs` during that time.  A
 * migration could then pass them to the client's session at the destination cell, which stays
 * alive. */
static bool may_strand_release(const struct lockd_session *cs)
{
    bool is_freeing = queue_has_untracked_release(&cs->queue) ||
                      queue_has_untracked_release(&cs->cell_session.parent->queue);
    FOR_EACH_CELL_SESSION(other, cs->cell_session.parent)
    {
        is_freeing = is_freeing || queue_has_untracked_release(&other->queue);
    }
    return is_freeing && cs->state == LOCKD_EXPIRED && binding_exists(cs);
}

/* Call when a per-cell session has ended.  Moves its calls to a new per-cell session if they can
 * safely be retried.  That is true of reads, unsent commands, lock releases and handle closes.  A
 * release or close is harmless if executed twice, and is still needed if its lock or handle has
 * migrated to another cell.
 *
 * It is also true of an acquire without a deadline.  The ended session may have been granted the
 * lock, but the program doesn't rely on that grant, and it expires with the session.  The grant
 * can't migrate to a session that stays alive, or the ended session would have been essential. */
static void rescue(struct list *calls, uint64_t now_ms)
{
    for (struct list *at = calls->next, *next; at != calls; at = next) {
        struct call *c = LIST_ELEMENT(at, struct call, at);
        const bool may_repeat = c->kind->must_arrive || stands_by(c) ||
                                !operation_is(c->request.method, OP_IS_COMMAND);
        next = at->next;
        if (route_name(c).size == 0 || (!may_repeat && call_maybe_received(c))) {
            continue;
        }
        /* The call will be retried in a new session at the cell.  That session knows nothing of the
         * earlier attempt, and could wrongly report "not executed".  So tell the program now that
         * the outcome is unknown, and continue the call in the background. */
        if (c->kind->timed_out != NULL && !stands_by(c) &&
            call_abandoned_rc(c, LOCKD_OK) == LOCKD_E_UNKNOWN) {
            c->kind->timed_out(c, now_ms);
        }
        route_rescue(c, now_ms);
    }
}

void cell_session_on_end(struct lockd_session *cs, uint64_t now_ms)
{
    struct lockd_session *s = cs->cell_session.parent;
    struct call_queue *q = &cs->queue;
    list_remove(&cs->cell_session.at);
    list_push_back(&cs->engine->group->ended, &cs->cell_session.at);
    group_session_set_dirty(s);
    if (!session_usable(s)) {
        return;
    }
    if (cell_session_is_essential(cs) || may_have_orphans(cs, &q->sent) ||
        may_have_orphans(cs, &q->paused) || may_have_orphans(cs, &q->unsent) ||
        may_strand_release(cs) || may_delete_elsewhere(&q->sent) ||
        may_delete_elsewhere(&q->paused) || may_delete_elsewhere(&q->unsent)) {
        session_end(s, now_ms, LOCKD_EXPIRED);
        return;
    }
    bindings_on_session_end(cs);
    rescue(&q->sent, now_ms);
    rescue(&q->paused, now_ms);
    rescue(&q->unsent, now_ms);
}
