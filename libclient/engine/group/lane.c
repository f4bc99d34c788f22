/* SPDX-License-Identifier: Apache-2.0
 *
 * lane.c -- the order of a session's commands to one top-level name.
 *
 * A cell executes a session's commands in their order, but may refuse the first with `moved`
 * and execute the second, if the directory arrives in between.  So each name that has
 * unfinished commands has a lane, which lists them in order, whatever cell they are at:
 *
 *   - The first command of a lane is sent alone.
 *   - Once a cell has executed one, the lane is *confirmed* for that connection.  Further
 *     commands are pipelined.  If the directory freezes or leaves now, the cell refuses all
 *     from some point on.
 *   - A refusal ends the confirmation.  The commands come again one by one.
 *
 * An acquire that may wait leaves its lane when it is sent, since its reply may never come.
 */
#include "libclient/engine/group/internal.h"

#include <stdlib.h>

enum { BUCKETS_FIRST = 16 };

struct lane {
    struct hash_link link;
    struct lockd_session *whole;
    uint64_t hash;            /* Of the name and the whole. */
    size_t users;             /* Calls that point at it, also those that have left `calls`. */
    struct list calls;        /* Of struct call. */
    struct engine *confirmed; /* NULL: it isn't. */
    uint64_t confirmed_link;
};

/* --------------------------------------------------------------------- table */

static uint64_t hash_of_link(const void *context, const struct hash_link *link)
{
    (void)context;
    return HASH_ELEMENT(link, const struct lane, link)->hash;
}

static bool is_same(const struct hash_link *link, const void *key)
{
    const struct lane *lane = HASH_ELEMENT(link, const struct lane, link), *wanted = key;
    return lane->hash == wanted->hash && lane->whole == wanted->whole;
}

/* False: there is no table, and no memory for one. */
static bool reserve(struct hash_table *lanes)
{
    if (!hash_table_full(lanes)) {
        return true;
    }
    const size_t count = lanes->buckets == 0 ? (size_t)BUCKETS_FIRST : 2 * lanes->buckets;
    struct hash_link **first = calloc(count, sizeof *first);
    if (first == NULL) {
        return lanes->buckets > 0; /* The chains get longer instead. */
    }
    free(hash_table_rehash(lanes, first, count, hash_of_link, /* context= */ NULL));
    return true;
}

bool lane_attach(struct call *c)
{
    const struct wire_text name = route_name(c);
    if (name.size == 0 || !operation_is(c->request.method, OP_IS_COMMAND)) {
        return true;
    }
    struct hash_table *lanes = &c->engine->group->lanes;
    struct lane key = {.whole = session_whole(c->session)};
    key.hash = group_mix(group_hash(group_top_of(name)) + (uintptr_t)key.whole);
    struct hash_link *link = hash_table_find(lanes, key.hash, is_same, &key);
    struct lane *lane = link != NULL ? HASH_ELEMENT(link, struct lane, link) : NULL;
    if (lane == NULL) {
        lane = reserve(lanes) ? malloc(sizeof *lane) : NULL;
        if (lane == NULL) {
            return false;
        }
        *lane = key;
        list_init(&lane->calls);
        hash_table_add(lanes, &lane->link, lane->hash);
    }
    lane->users++;
    c->lane = lane;
    list_init(&c->in_lane);
    return true;
}

/* --------------------------------------------------------------------- order */

/* NULL: `at` is the lane's head. */
static struct call *call_at(const struct lane *lane, struct list *at)
{
    return at == &lane->calls ? NULL : LIST_ELEMENT(at, struct call, in_lane);
}

static bool is_in_lane(const struct call *c)
{
    return c->lane != NULL && list_linked(&c->in_lane);
}

/* Takes NULL. */
static void wake(struct call *c)
{
    if (c != NULL && c->held && session_usable(c->lane->whole)) {
        group_enqueue(c, /* front= */ false);
    }
}

static void leave(struct call *c)
{
    struct lane *lane = c->lane;
    if (!list_linked(&c->in_lane)) {
        return;
    }
    list_remove(&c->in_lane);
    if (list_empty(&lane->calls)) {
        lane->confirmed = NULL;
    }
    wake(call_at(lane, lane->calls.next));
}

void lane_join(struct call *c)
{
    leave(c);
    list_push_back(&c->lane->calls, &c->in_lane);
}

void lane_detach(struct call *c)
{
    struct lane *lane = c->lane;
    leave(c);
    c->lane = NULL;
    if (--lane->users == 0) {
        hash_table_remove(&c->engine->group->lanes, &lane->link, lane->hash);
        free(lane);
    }
}

struct engine *lane_engine(const struct call *c)
{
    struct engine *e = is_in_lane(c) ? c->lane->confirmed : NULL;
    const bool is_current =
        e != NULL && e->link.state == LINK_READY && e->link.number == c->lane->confirmed_link;
    return is_current ? e : NULL;
}

/* A repeated request may get a `moved` that the cell has stored long ago, while the name is
 * back.  So nothing is pipelined behind one. */
static bool may_follow(const struct call *c, const struct call *before)
{
    return !c->waits && lane_engine(c) == c->engine && before->state == CALL_SENT &&
           before->engine == c->engine && !before->maybe_executed;
}

bool lane_admits(struct call *c)
{
    if (!is_in_lane(c)) {
        return true;
    }
    const struct call *before = call_at(c->lane, c->in_lane.prev);
    if (before != NULL && !may_follow(c, before)) {
        return false;
    }
    /* An earlier command may have a new number, because it was routed elsewhere and back.  The
     * cell could pause that one and execute this one. */
    if (before != NULL && !c->maybe_executed && c->request.request < before->request.request) {
        call_acknowledge(c);
    }
    if (c->waits) {
        leave(c);
    } else if (lane_engine(c) == c->engine) {
        wake(call_at(c->lane, c->in_lane.next));
    }
    return true;
}

void lane_answered(struct call *c, const struct wire_reply *reply)
{
    if (!is_in_lane(c)) {
        return;
    }
    const bool is_executed = reply->has_position && reply->error != WIRE_MOVED &&
                             reply->error != WIRE_PAUSED && !c->maybe_executed;
    c->lane->confirmed = is_executed ? c->engine : NULL;
    c->lane->confirmed_link = c->engine->link.number;
}

/* ------------------------------------------------------------------- `paused` */

/* The first command has left the cell and come back, with a new number.  If `later` is still
 * unanswered under its old one, each would wait for the other.  So `later` is given up as if it
 * had timed out.  What goes on in the background loses its place. */
static void give_up_if_blocking(const struct call *first, struct call *later, uint64_t now_ms)
{
    if (!later->held || later->request.request >= first->request.request) {
        return;
    }
    if (later->answer != NULL) {
        later->deadline_ms = now_ms;
        call_set_timer(later);
    } else {
        list_remove(&later->in_lane);
        wake(later);
    }
}

/* The cell pauses all later requests of the session until the paused one comes again or is
 * acknowledged.  Acknowledging it lets commands to other names pass.  But it also lets those of
 * this lane pass, so none of them may be on its way. */
void lane_renumber(struct call *c, uint64_t now_ms)
{
    if (!is_in_lane(c)) {
        if (!c->maybe_executed) {
            call_acknowledge(c);
        }
        return;
    }
    const struct lane *lane = c->lane;
    for (struct list *at = lane->calls.next; at != &lane->calls; at = at->next) {
        struct call *other = call_at(lane, at);
        if (other->session == c->session && other != c && call_maybe_received(other)) {
            if (call_at(lane, lane->calls.next) == c) {
                give_up_if_blocking(c, other, now_ms);
            }
            return;
        }
    }
    for (struct list *at = lane->calls.next; !c->maybe_executed && at != &lane->calls;
         at = at->next) {
        if (call_at(lane, at)->session == c->session) {
            call_acknowledge(call_at(lane, at));
        }
    }
}
