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
 *
 * A transaction with several top-level names keeps no order at the cells.  It is in the lane of
 * each, and is sent alone when it is the first of all.  It joins them at once, so all lanes
 * have their calls in the same order, and no two calls wait for each other.
 */
#include "libclient/group/internal.h"

#include <stdlib.h>

enum { BUCKETS_FIRST = 16 };

struct lane {
    struct hash_link link;
    struct lockd_session *whole;
    uint64_t hash;            /* Of the name and the whole. */
    size_t users;             /* Places that point at it, also those that have left `calls`. */
    struct list calls;        /* Of struct lane_place. */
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

static struct lane key_of(struct lockd_session *whole, uint64_t top_hash)
{
    return (struct lane){.whole = whole, .hash = group_mix(top_hash + (uintptr_t)whole)};
}

static struct lane *find(const struct hash_table *lanes, const struct lane *key)
{
    struct hash_link *link = hash_table_find(lanes, key->hash, is_same, key);
    return link != NULL ? HASH_ELEMENT(link, struct lane, link) : NULL;
}

/* False: out of memory. */
static bool add_place(struct call *c, struct wire_text name)
{
    struct hash_table *lanes = &c->engine->group->lanes;
    const struct lane key = key_of(session_whole(c->session), group_hash(group_top_of(name)));
    struct lane *lane = find(lanes, &key);
    if (lane == NULL) {
        lane = reserve(lanes) ? malloc(sizeof *lane) : NULL;
        if (lane == NULL) {
            return false;
        }
        *lane = key;
        list_init(&lane->calls);
        hash_table_add(lanes, &lane->link, lane->hash);
    }
    for (uint32_t i = 0; i < c->places_count; i++) {
        if (c->places[i].lane == lane) {
            return true; /* Two names have one hash, and the call would wait for itself. */
        }
    }
    struct lane_place *place = &c->places[c->places_count++];
    *place = (struct lane_place){.lane = lane, .call = c};
    list_init(&place->at);
    lane->users++;
    return true;
}

static bool add_places(struct call *c)
{
    struct wire_text name;
    size_t count = 0;
    for (uint32_t at = 0; request_next_top(&c->request, &at, &name);) {
        count++;
    }
    assert(count > 1);
    c->places = calloc(count, sizeof *c->places);
    bool has_memory = c->places != NULL;
    for (uint32_t at = 0; has_memory && request_next_top(&c->request, &at, &name);) {
        has_memory = add_place(c, name);
    }
    return has_memory;
}

bool lane_attach(struct call *c)
{
    const struct wire_text name = route_name(c);
    if (name.size == 0 || !operation_is(c->request.method, OP_IS_COMMAND)) {
        return true;
    }
    if (request_needs_twophase(&c->request)) {
        return add_places(c);
    }
    c->places = &c->only_place;
    return add_place(c, name);
}

/* --------------------------------------------------------------------- order */

/* NULL: `at` is the lane's head. */
static struct call *call_at(const struct lane *lane, struct list *at)
{
    return at == &lane->calls ? NULL : LIST_ELEMENT(at, struct lane_place, at)->call;
}

static struct call *first_of(const struct lane *lane)
{
    return call_at(lane, lane->calls.next);
}

/* A call is in all of its lanes or in none. */
static bool is_in_lanes(const struct call *c)
{
    return c->places_count > 0 && list_linked(&c->places[0].at);
}

bool lane_is_plain(const struct call *c)
{
    return c->places == &c->only_place && is_in_lanes(c);
}

bool lane_has_later(const struct call *c)
{
    return lane_is_plain(c) && call_at(c->only_place.lane, c->only_place.at.next) != NULL;
}

/* Takes NULL. */
static void wake(struct call *c)
{
    if (c != NULL && c->held && session_usable(session_whole(c->session))) {
        group_enqueue(c, /* front= */ false);
    }
}

void lane_wake(struct group *g, struct lockd_session *whole, uint64_t top_hash)
{
    const struct lane key = key_of(whole, top_hash);
    const struct lane *lane = find(&g->lanes, &key);
    wake(lane != NULL ? first_of(lane) : NULL);
}

static void leave(struct call *c)
{
    if (!is_in_lanes(c)) {
        return;
    }
    for (uint32_t i = 0; i < c->places_count; i++) {
        struct lane *lane = c->places[i].lane;
        list_remove(&c->places[i].at);
        if (list_empty(&lane->calls)) {
            lane->confirmed = NULL;
        }
        wake(first_of(lane));
    }
}

void lane_join(struct call *c)
{
    leave(c);
    for (uint32_t i = 0; i < c->places_count; i++) {
        list_push_back(&c->places[i].lane->calls, &c->places[i].at);
    }
}

void lane_detach(struct call *c)
{
    leave(c);
    for (uint32_t i = 0; i < c->places_count; i++) {
        struct lane *lane = c->places[i].lane;
        if (--lane->users == 0) {
            hash_table_remove(&c->engine->group->lanes, &lane->link, lane->hash);
            free(lane);
        }
    }
    if (c->places != &c->only_place) {
        free(c->places);
    }
    c->places = NULL;
    c->places_count = 0;
}

struct engine *lane_engine(const struct call *c)
{
    const struct lane *lane = c->only_place.lane;
    struct engine *e = lane_is_plain(c) ? lane->confirmed : NULL;
    const bool is_current =
        e != NULL && e->link.state == LINK_READY && e->link.number == lane->confirmed_link;
    return is_current ? e : NULL;
}

/* A repeated request may get a `moved` that the cell has stored long ago, while the name is
 * back.  So nothing is pipelined behind one. */
static bool may_follow(const struct call *c, const struct call *before)
{
    return !c->waits && lane_engine(c) == c->engine && lane_is_plain(before) &&
           before->state == CALL_SENT && before->engine == c->engine && !before->maybe_executed;
}

static bool is_first_of_all(const struct call *c)
{
    for (uint32_t i = 0; i < c->places_count; i++) {
        if (first_of(c->places[i].lane) != c) {
            return false;
        }
    }
    return true;
}

bool lane_admits(struct call *c)
{
    if (!lane_is_plain(c)) {
        return !is_in_lanes(c) || is_first_of_all(c);
    }
    const struct lane_place *place = &c->only_place;
    const struct call *before = call_at(place->lane, place->at.prev);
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
        wake(call_at(place->lane, place->at.next));
    }
    return true;
}

void lane_answered(struct call *c, const struct wire_reply *reply)
{
    if (!is_in_lanes(c)) {
        return;
    }
    const bool confirms = lane_is_plain(c) && reply->has_position &&
                          reply->error != WIRE_MOVED && reply->error != WIRE_PAUSED &&
                          !c->maybe_executed;
    for (uint32_t i = 0; i < c->places_count; i++) {
        c->places[i].lane->confirmed = confirms ? c->engine : NULL;
        c->places[i].lane->confirmed_link = c->engine->link.number;
    }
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
        for (uint32_t i = 0; i < later->places_count; i++) {
            list_remove(&later->places[i].at);
        }
        wake(later);
    }
}

/* Whether the cell may have received another call of the lane in the same part. */
static bool has_other_on_its_way(const struct lane *lane, const struct call *c, uint64_t now_ms)
{
    for (struct list *at = lane->calls.next; at != &lane->calls; at = at->next) {
        struct call *other = call_at(lane, at);
        if (other->session == c->session && other != c && call_maybe_received(other)) {
            if (first_of(lane) == c) {
                give_up_if_blocking(c, other, now_ms);
            }
            return true;
        }
    }
    return false;
}

/* The cell pauses all later requests of the session until the paused one comes again or is
 * acknowledged.  Acknowledging it lets commands to other names pass.  But it also lets those of
 * its lanes pass, so none of them may be on its way. */
void lane_renumber(struct call *c, uint64_t now_ms)
{
    const uint32_t count = is_in_lanes(c) ? c->places_count : 0;
    bool keeps_number = c->maybe_executed;
    for (uint32_t i = 0; i < count; i++) {
        keeps_number = has_other_on_its_way(c->places[i].lane, c, now_ms) || keeps_number;
    }
    if (keeps_number) {
        return;
    }
    call_acknowledge(c);
    for (uint32_t i = 0; i < count; i++) {
        const struct lane *lane = c->places[i].lane;
        for (struct list *at = lane->calls.next; at != &lane->calls; at = at->next) {
            if (call_at(lane, at)->session == c->session) {
                call_acknowledge(call_at(lane, at));
            }
        }
    }
}
