/* SPDX-License-Identifier: Apache-2.0
 *
 * parts.c -- the program's session as a set of parts, one for each cell that it uses.
 *
 * The program's struct is the *whole*.  It has the locks and handles, their one counter, and
 * the state that the program sees.  A part is an ordinary session of one engine, with a lease,
 * a queue and a cache.  It is opened when a call or a binding needs it.
 *
 * A part *matters* while a holding depends on it.  The whole has the worst lease of these
 * parts, and expires with any of them.  Its other parts then expire too, rather than being
 * closed: the program may rely on its locks until the time that it has last read.
 *
 * A part that doesn't matter may end unnoticed.  Calls that it hasn't executed go to a new one.
 */
#include "libclient/group/internal.h"

#include <stdlib.h>

enum { IDS_MAX = 1024 }; /* After so many, a whole keeps its id. */

/* The program may read an id that it has got for as long as the whole exists, on any thread. */
struct id_copy {
    struct id_copy *next;
    char text[WIRE_SESSION_ID + 1];
};

/* --------------------------------------------------------------------- parts */

struct lockd_session *part_at(const struct lockd_session *s, const struct engine *e)
{
    FOR_EACH_PART(p, s)
    {
        if (p->engine == e) {
            return p;
        }
    }
    return NULL;
}

static void add_part(struct lockd_session *s, struct lockd_session *p)
{
    p->part.whole = s;
    list_push_back(&s->whole.parts, &p->part.at);
    whole_touch(s);
}

struct lockd_session *part_for(struct lockd_session *s, struct engine *e)
{
    struct lockd_session *p = part_at(s, e);
    if (p != NULL) {
        return p->closing == NULL ? p : NULL; /* Its cell had left the group, and is back. */
    }
    const struct lockd_session_options options = {
        .size = sizeof options, .grace_ms = (uint32_t)s->grace_ms, .cache = s->whole.caches};
    p = session_make(e, s->whole.lease_ms, &options, /* answer= */ NULL);
    if (p != NULL) {
        add_part(s, p);
        call_begin(p->opening, TIMER_NEVER);
    }
    return p;
}

bool part_is_sound(const struct lockd_session *p)
{
    return p->state == LOCKD_SAFE && p->engine->link.state == LINK_READY;
}

/* Without a map, the client knows one cell, and its sessions behave as in no group. */
bool part_matters(const struct lockd_session *p)
{
    return p->part.holdings > 0 || group_map_of(p->engine) == NULL;
}

void part_lend_id(struct lockd_session *p)
{
    struct lockd_session *s = p->part.whole;
    FOR_EACH_PART(other, s)
    {
        const bool has_lent = strcmp(other->id_text, engine_session_id(s)) == 0;
        if (has_lent && (other == p || other->part.holdings > 0)) {
            return;
        }
    }
    struct id_copy *copy =
        p->part.id == NULL && s->whole.ids_count < IDS_MAX ? malloc(sizeof *copy) : NULL;
    if (copy != NULL) {
        memcpy(copy->text, p->id_text, sizeof copy->text);
        copy->next = s->whole.ids;
        s->whole.ids = copy;
        s->whole.ids_count++;
        p->part.id = copy->text;
    }
    s->whole.id = p->part.id != NULL ? p->part.id : s->whole.id;
}

void part_opened(struct lockd_session *p, uint64_t now_ms, const struct wire_reply *reply)
{
    struct lockd_session *s = p->part.whole;
    if (s->opening != NULL) {
        memcpy(s->id_text, p->id_text, sizeof s->id_text);
        s->valid_until_ms = p->valid_until_ms;
        session_set_state(s, p->state);
        call_end_with(s->opening, now_ms, LOCKD_OK, reply);
    }
}

void part_refused(struct lockd_session *p, uint64_t now_ms, enum lockd_rc rc,
                  const struct wire_reply *reply)
{
    struct lockd_session *s = p->part.whole;
    FOR_EACH_PART(other, s)
    {
        other->part.wanted = 0; /* Or the next update would try again at once. */
    }
    struct list refused;
    list_init(&refused);
    list_splice(&refused, &p->queue.unsent);
    while (!list_empty(&refused)) {
        struct call *c = LIST_ELEMENT(refused.next, struct call, at);
        if (c->kind->must_arrive && c->lock == NULL && c->handle == NULL) {
            call_retry(c, now_ms);
        } else {
            call_fail(c, now_ms, rc, reply);
        }
    }
    if (s->opening != NULL) {
        call_end_with(s->opening, now_ms, rc, reply);
    } else {
        call_end(p->opening, now_ms, rc);
    }
}

/* Whether the cell may have granted what the program has given up, and has passed it on.  Only
 * the end of all parts then frees it. */
static bool may_have_strays(const struct lockd_session *p, const struct list *calls)
{
    for (struct list *at = calls->next; p->part.was_bound && at != calls; at = at->next) {
        const struct call *c = LIST_ELEMENT(at, struct call, at);
        const enum operation method = c->request.method;
        if ((method == OP_LOCK_ACQUIRE || method == OP_NODE_OPEN) && c->lock == NULL &&
            c->handle == NULL && call_maybe_received(c)) {
            return true;
        }
    }
    return false;
}

/* Whether the cell may still commit a delete for the other parts, which can't cancel it. */
static bool may_delete_elsewhere(const struct list *calls)
{
    for (struct list *at = calls->next; at != calls; at = at->next) {
        const struct call *c = LIST_ELEMENT(at, struct call, at);
        if (c->deletion != NULL && c->request.partners_count > 0 && call_maybe_received(c)) {
            return true;
        }
    }
    return false;
}

static bool frees_holding(const struct list *calls)
{
    for (struct list *at = calls->next; at != calls; at = at->next) {
        const enum operation method = LIST_ELEMENT(at, struct call, at)->request.method;
        if (method == OP_LOCK_RELEASE || method == OP_NODE_CLOSE) {
            return true;
        }
    }
    return false;
}

static bool queue_frees_holding(const struct call_queue *q)
{
    return frees_holding(&q->sent) || frees_holding(&q->paused) || frees_holding(&q->unsent);
}

/* A part that the client gives up may live on in its cell for a lease.  No other part can free
 * what it holds there, and if it is bound, a move passes that on to its partner. */
static bool may_strand_release(const struct lockd_session *p)
{
    bool is_freeing =
        queue_frees_holding(&p->queue) || queue_frees_holding(&p->part.whole->queue);
    FOR_EACH_PART(other, p->part.whole)
    {
        is_freeing = is_freeing || queue_frees_holding(&other->queue);
    }
    return is_freeing && p->state == LOCKD_EXPIRED && binding_exists(p);
}

/* A release or a close may be executed twice, and what it frees may be in another cell. */
static void rescue(struct list *calls, uint64_t now_ms)
{
    for (struct list *at = calls->next, *next; at != calls; at = next) {
        struct call *c = LIST_ELEMENT(at, struct call, at);
        const bool may_repeat =
            c->kind->must_arrive || !operation_is(c->request.method, OP_IS_COMMAND);
        next = at->next;
        if (route_name(c).size == 0 || (!may_repeat && call_maybe_received(c))) {
            continue;
        }
        /* The next part doesn't know of this attempt, and would report "not executed".  So the
         * program learns now that the outcome is unknown, and the call goes on. */
        if (c->kind->timed_out != NULL && call_abandoned_rc(c, LOCKD_OK) == LOCKD_E_UNKNOWN) {
            c->kind->timed_out(c, now_ms);
        }
        route_rescue(c, now_ms);
    }
}

void part_ended(struct lockd_session *p, uint64_t now_ms)
{
    struct lockd_session *s = p->part.whole;
    struct call_queue *q = &p->queue;
    list_remove(&p->part.at);
    list_push_back(&p->engine->group->ended, &p->part.at);
    whole_touch(s);
    if (!session_usable(s)) {
        return;
    }
    if (part_matters(p) || may_have_strays(p, &q->sent) || may_have_strays(p, &q->paused) ||
        may_have_strays(p, &q->unsent) || may_strand_release(p) ||
        may_delete_elsewhere(&q->sent) || may_delete_elsewhere(&q->paused) ||
        may_delete_elsewhere(&q->unsent)) {
        session_end(s, now_ms, LOCKD_EXPIRED);
        return;
    }
    bindings_part_ended(p);
    rescue(&q->sent, now_ms);
    rescue(&q->paused, now_ms);
    rescue(&q->unsent, now_ms);
}

/* -------------------------------------------------------------------- wholes */

void whole_touch(struct lockd_session *s)
{
    if (session_alive(s) && !list_linked(&s->whole.touched)) {
        list_push_back(&s->engine->group->touched, &s->whole.touched);
    }
}

static void make_whole(struct lockd_session *s)
{
    struct group *g = s->engine->group;
    s->whole.is_whole = true;
    list_push_back(&g->wholes, &s->at);
    g->wholes_count++;
    whole_touch(s);
}

/* The calls of a whole are never sent.  They hold the answer and the deadline. */
static void on_own_deadline(struct call *c, uint64_t now_ms)
{
    const struct lockd_session *s = c->session;
    enum lockd_rc rc = LOCKD_E_UNAVAILABLE;
    FOR_EACH_PART(p, s)
    {
        const struct call *own = c == s->opening ? p->opening : p->closing;
        const char *why = p->engine->trouble;
        rc = own != NULL ? call_abandoned_rc(own, rc) : rc;
        /* If the home is a follower's local socket, the others' trouble only follows from that. */
        const bool keeps = c->answer != NULL && c->answer->detail[0] != 0 &&
                           endpoints_is_local(&s->engine->endpoints);
        if (c->answer != NULL && why[0] != 0 && !keeps) {
            answer_detail(c->answer, (struct wire_text){.data = why, .size = strlen(why)});
        }
    }
    call_end(c, now_ms, rc);
}

static const struct call_kind whole_opening = {
    .upkeep = true, .timed_out = on_own_deadline, .ended = session_open_ended};
static const struct call_kind whole_closing = {
    .upkeep = true, .timed_out = on_own_deadline, .ended = session_close_ended};

/* NULL: out of memory. */
static struct call *own_call(struct lockd_session *s, const struct call_kind *kind,
                             uint64_t deadline_ms, struct answer *answer)
{
    const struct wire_request none = request_for(OP_SESSION_KEEPALIVE, /* name= */ NULL);
    struct call *c = call_new(s->engine, kind, s, &none, answer);
    if (c != NULL) {
        c->deadline_ms = deadline_ms;
        call_set_timer(c);
    }
    return c;
}

struct lockd_session *whole_open(struct engine *home, uint64_t deadline_ms,
                                 const struct lockd_session_options *options, uint32_t lease_ms,
                                 struct answer *answer)
{
    struct lockd_session *s = session_alloc(home, lease_ms, options);
    if (s == NULL) {
        return NULL;
    }
    make_whole(s);
    s->opening = own_call(s, &whole_opening, deadline_ms, answer);
    if (s->opening == NULL) {
        session_destroy(s, /* now_ms= */ 0);
        return NULL;
    }
    return s;
}

void whole_ended(struct lockd_session *s, uint64_t now_ms)
{
    list_remove(&s->whole.touched);
    holdings_stop_locating(s);
    if (s->closing != NULL) {
        call_end(s->closing, now_ms, LOCKD_E_UNKNOWN);
    }
    for (struct lockd_session *p; (p = part_after(s, NULL)) != NULL;) {
        session_end(p, now_ms, s->state);
    }
}

void whole_destroyed(struct lockd_session *s)
{
    for (struct id_copy *copy = s->whole.ids, *next; copy != NULL; copy = next) {
        next = copy->next;
        free(copy);
    }
    unapplied_disown(s->engine->group, s);
    s->engine->group->wholes_count--;
}

size_t wholes_count(const struct engine *home)
{
    return home->group->wholes_count;
}

/* ------------------------------------------------- a session becomes a whole */

static void hand_over_call(struct call *c, struct lockd_session *p)
{
    if (c != NULL) {
        c->queue = c->queue == &c->session->queue ? &p->queue : c->queue;
        c->session = p;
    }
}

static void hand_over_calls(struct list *from, struct list *to, struct lockd_session *p)
{
    list_splice(to, from);
    for (struct list *at = to->next; at != to; at = at->next) {
        hand_over_call(LIST_ELEMENT(at, struct call, at), p);
    }
}

static void hand_over_lease(struct lockd_session *s, struct lockd_session *p)
{
    p->state = s->state;
    p->id = s->id;
    memcpy(p->id_text, s->id_text, sizeof p->id_text);
    memcpy(p->secret, s->secret, sizeof p->secret);
    p->lease_ms = s->lease_ms;
    p->grace_ms = s->grace_ms;
    p->renewed_ms = s->renewed_ms;
    p->valid_until_ms = s->valid_until_ms;
    p->doubted_ms = s->doubted_ms;
    p->doubted_until_ms = s->doubted_until_ms;
    p->next_keepalive_ms = s->next_keepalive_ms;
}

/* Gives all that concerns the cell to `p`, which takes the session's place in its engine. */
static void hand_over(struct lockd_session *s, struct lockd_session *p)
{
    hand_over_lease(s, p);
    p->last_request = s->last_request;
    p->outstanding = s->outstanding;
    p->acks = s->acks;
    p->opening = s->opening;
    p->closing = s->closing;
    p->keepalive = s->keepalive;
    p->cache = s->cache;
    p->queue.in_flight = s->queue.in_flight;
    list_init(&p->cache.at);
    list_push_back(&s->cache.at, &p->cache.at);
    list_remove(&s->cache.at);
    list_push_back(&s->at, &p->at);
    list_remove(&s->at);
    list_remove(&s->queue.runnable);
    hand_over_calls(&s->queue.sent, &p->queue.sent, p);
    hand_over_calls(&s->queue.paused, &p->queue.paused, p);
    hand_over_calls(&s->queue.unsent, &p->queue.unsent, p);
    struct call *const others[] = {p->opening, p->keepalive, p->cache.begin, p->cache.ack};
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        hand_over_call(others[i], p);
    }
    s->outstanding = s->queue.in_flight = 0;
    s->acks = (struct acks){.floor = 0};
    s->opening = s->closing = s->keepalive = NULL;
    s->cache = (struct cache){.begin = NULL};
    list_init(&s->cache.at);
    call_queue_wake(p->engine, &p->queue);
}

/* The whole takes the answer and the deadline of a part's call.  False: out of memory. */
static bool take_answer(struct lockd_session *s, const struct call_kind *kind,
                        struct call *from, struct call **ret_own)
{
    if (from == NULL) {
        return true;
    }
    *ret_own = own_call(s, kind, from->deadline_ms, from->answer);
    if (*ret_own == NULL) {
        return false;
    }
    from->answer = NULL;
    from->deadline_ms = TIMER_NEVER;
    call_set_timer(from);
    return true;
}

static bool join_lanes(const struct list *calls)
{
    for (struct list *at = calls->next; at != calls; at = at->next) {
        struct call *c = LIST_ELEMENT(at, struct call, at);
        if (!group_prepare(c)) {
            return false;
        }
        if (c->places != NULL && !(c->waits && call_maybe_received(c))) {
            lane_join(c);
        }
    }
    return true;
}

void whole_from_session(struct lockd_session *s, uint64_t now_ms)
{
    struct lockd_session *p = session_alloc(s->engine, s->whole.lease_ms, /* options= */ NULL);
    if (p == NULL) {
        session_end(s, now_ms, LOCKD_EXPIRED);
        return;
    }
    hand_over(s, p);
    const bool has_memory = deletions_join_group(s, p);
    s->whole.promised_ms = s->valid_until_ms;
    s->whole.promised_at_ms = now_ms;
    make_whole(s);
    add_part(s, p);
    session_set_timer(p);
    holdings_adopt(s);
    if (!has_memory || !take_answer(s, &whole_opening, p->opening, &s->opening) ||
        !take_answer(s, &whole_closing, p->closing, &s->closing) ||
        !join_lanes(&p->queue.sent) || !join_lanes(&p->queue.paused) ||
        !join_lanes(&p->queue.unsent)) {
        session_end(s, now_ms, LOCKD_EXPIRED);
    }
}

/* ------------------------------------------------------------------- closing */

bool whole_close(struct lockd_session *s, uint64_t deadline_ms, struct answer *answer)
{
    s->closing = own_call(s, &whole_closing, deadline_ms, answer);
    whole_touch(s);
    return s->closing != NULL;
}

void part_closed(struct lockd_session *p, enum lockd_rc rc)
{
    struct whole *whole = &p->part.whole->whole;
    if (whole->close_rc == LOCKD_OK && part_matters(p)) {
        whole->close_rc = rc;
    }
}

/* -------------------------------------------------------------------- caches */

struct lockd_session *whole_cache_of(struct lockd_session *s, struct wire_text name)
{
    return part_at(s, group_engine_of_name(s->engine, name));
}

uint64_t whole_cache_until_ms(const struct lockd_session *s)
{
    uint64_t until_ms = engine_session_valid_until_ms(s);
    FOR_EACH_PART(p, s)
    {
        if (p->cache.table.names.count > 0 && engine_cache_until_ms(p) < until_ms) {
            until_ms = engine_cache_until_ms(p);
        }
    }
    return until_ms;
}
