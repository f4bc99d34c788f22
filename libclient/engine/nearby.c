/* SPDX-License-Identifier: Apache-2.0
 *
 * nearby.c -- sends `sequential` and `stale` reads to a nearby read replica, while the main
 * connection leads to a distant master.
 *
 * A read replica counts as nearby if the program lists it before all voters.  So programs at the
 * main site may list it last.  The leading endpoints are checked in turn with cell.status, because
 * they may be aliases, or belong to other cells of a group.  Nothing is checked before a weak read
 * is waiting, and the cell is known to have a read replica.
 *
 * The second connection belongs to a raw engine, which supervises it and closes it when it is
 * idle.  A read stays with its own engine, and the raw engine sends a *twin*.  The twin's reply is
 * processed as if it had come over the main connection.  So deadlines, monotonic reads and the
 * routing in a group remain in one place.  A read whose twin fails returns to its queue.
 *
 * Reads never wait for a replica that has failed.  They use the main connection, and from time to
 * time one of them starts a check in the background.
 */
#include "libclient/engine/internal.h"

#include "paxos/base/min_max.h"

#include <string.h>

enum {
    LAGGING_MS = 5000,     /* With an older state, a replica counts as cut off from its master. */
    PATIENCE_MS_MIN = 200, /* The least time that the replica gets for a read. */
    CHECK_PAUSE_MS = 250,
    CHECK_PAUSE_DOUBLINGS = 6,
    ORDERED_MS = 1000, /* See nearby_note_overtaken(). */
};

static bool text_is(struct bytes text, const char *string)
{
    return text.size == strlen(string) &&
           (text.size == 0 || memcmp(text.chars, string, text.size) == 0);
}

static bool is_read_replica(const struct wire_status *status)
{
    for (uint32_t i = 0; i < status->members_count; i++) {
        if (status->members[i].id == status->replica) {
            return status->members[i].read_replica;
        }
    }
    return false;
}

static bool is_voter_address(const struct wire_status *status, const char *address)
{
    for (uint32_t i = 0; i < status->members_count; i++) {
        if (!status->members[i].read_replica && text_is(status->members[i].client, address)) {
            return true;
        }
    }
    return false;
}

void nearby_note_status(struct engine *e, const struct wire_status *status)
{
    struct nearby *n = &e->nearby;
    const struct endpoints *all = &e->endpoints;
    if (status->members_count == 0 || status->cell_id.size != sizeof n->cell_id - 1) {
        return;
    }
    if (n->link != 0 && n->cell_id[0] != 0 && !text_is(status->cell_id, n->cell_id)) {
        n->failed = true; /* The cell was recovered, and the read replica may be the old one's. */
    }
    memcpy(n->cell_id, status->cell_id.chars, status->cell_id.size);
    n->cell_has_read_replica = false;
    for (uint32_t i = 0; i < status->members_count; i++) {
        n->cell_has_read_replica |= status->members[i].read_replica;
    }
    n->candidates = 0;
    while (n->candidates < all->count && all->endpoints[n->candidates].given &&
           !is_voter_address(status, all->endpoints[n->candidates].address)) {
        n->candidates++;
    }
    n->is_main_at_read_replica = all->current < n->candidates && is_read_replica(status);
}

/* A steady stream of local reads could overtake every attempt of a read at the master.  On one
 * connection, replies arrive in the order of their states. */
void nearby_note_overtaken(struct engine *e, uint64_t now_ms)
{
    e->nearby.ordered_until_ms = now_ms + ORDERED_MS;
}

/* ------------------------------------------------------------------ replies */

/* An old state is better than none, so age counts only while the main connection works. */
static bool has_alternative(const struct engine *e)
{
    return e->link.state == LINK_READY || e->link.state == LINK_REPLICA;
}

static void postpone_check(struct engine *e, uint64_t now_ms)
{
    struct nearby *n = &e->nearby;
    const uint64_t pause_ms = (uint64_t)CHECK_PAUSE_MS << n->doublings;
    n->check_ms = now_ms + random_between(&e->endpoints, pause_ms / 2, pause_ms);
    n->doublings += n->doublings < CHECK_PAUSE_DOUBLINGS ? 1 : 0;
}

static void set_lagging(struct engine *e, uint64_t now_ms)
{
    if (!e->nearby.lagging) {
        LOG(e, LOCKD_WARNING, endpoints_address(&e->nearby.engine->endpoints),
            ": its state is too old; reads go to the master if they can");
        e->nearby.lagging = true;
        postpone_check(e, now_ms);
    }
}

static void on_checked(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct engine *e = c->engine->nearby_of;
    struct nearby *n = &e->nearby;
    const struct wire_status *status = reply->error == WIRE_OK ? reply->status : NULL;
    const bool is_ours = status != NULL && text_is(status->cell, e->cell) &&
                         (n->cell_id[0] == 0 || text_is(status->cell_id, n->cell_id));
    n->ends_round = status != NULL && !is_read_replica(status);
    if (!is_ours || n->ends_round) {
        call_end(c, now_ms, LOCKD_E_UNAVAILABLE);
        return;
    }
    call_end(c, now_ms, LOCKD_OK);
    if (!status->has_age || status->age_ms > LAGGING_MS) {
        set_lagging(e, now_ms);
    } else if (!n->found || n->lagging) {
        LOG(e, LOCKD_INFO, endpoints_address(&n->engine->endpoints), ": it answers reads");
        n->lagging = false;
    }
    n->found = true;
}

static void on_check_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    struct nearby *n = &c->engine->nearby_of->nearby;
    (void)now_ms;
    n->check = NULL;
    n->failed |= rc != LOCKD_OK;
}

static void return_read(struct call *read, struct call_queue *queue)
{
    call_change_queue(read, queue);
    call_enqueue(read, /* front= */ false);
}

static void on_twin_answered(struct call *twin, uint64_t now_ms, const struct wire_reply *reply)
{
    struct engine *e = twin->engine->nearby_of;
    struct nearby *n = &e->nearby;
    struct call *read = twin->twin;
    if (n->failed || error_is_not_master(reply->error)) {
        call_end(twin, now_ms, LOCKD_E_UNAVAILABLE);
        return;
    }
    call_free(twin);
    if (read == NULL) {
        return;
    }
    const bool is_too_old = reply->error == WIRE_TOO_OLD;
    const bool is_cut_off =
        reply->error == WIRE_OK && (!reply->has_age || reply->age_ms > LAGGING_MS);
    /* A strict `max_age_ms` of one read is no reason to send the others away. */
    if (is_cut_off || (is_too_old && read->request.max_age_ms == 0)) {
        set_lagging(e, now_ms);
    } else if (reply->error == WIRE_OK && !n->lagging) {
        n->doublings = 0;
    }
    read->too_old |= is_too_old;
    if (is_too_old || reply->error == WIRE_OVERLOADED ||
        (e->group == NULL && reply_shows_group(reply, e->config.only_given)) ||
        (e->link.state == LINK_READY && call_is_behind(read, reply))) {
        return_read(read, &e->common);
    } else if (is_cut_off && has_alternative(e)) {
        return_read(read, &e->replica_reads);
    } else {
        call_change_queue(read, &e->replica_reads);
        call_answered(read, now_ms, reply);
    }
}

static void on_twin_ended(struct call *twin, uint64_t now_ms, enum lockd_rc rc)
{
    struct engine *e = twin->engine->nearby_of;
    (void)now_ms;
    (void)rc;
    e->nearby.failed = true;
    if (twin->twin != NULL) {
        return_read(twin->twin, &e->replica_reads);
    }
}

static const struct call_kind check_kind = {
    .urgent = true, .answered = on_checked, .ended = on_check_ended};
static const struct call_kind twin_kind = {.answered = on_twin_answered, .ended = on_twin_ended};

/* --------------------------------------------------------------- connection */

/* False: out of memory. */
static bool add_engine(struct engine *e, const char *address)
{
    struct engine_config config = e->config;
    config.use = ENGINE_RAW_REPLICA;
    config.endpoints = address;
    config.only_given = true;
    config.only_cell = NULL;
    if (engine_new(&config, &e->nearby.engine) != LOCKD_OK) {
        return false;
    }
    e->nearby.engine->config.only_cell = e->cell; /* It must not begin a group of its own. */
    e->nearby.engine->nearby_of = e;
    engine_add_subengine(e->entry_engine, e->nearby.engine);
    return true;
}

/* Sends cell.status to the candidate, before all reads of a new connection.  False: out of
 * memory. */
static bool begin_check(struct engine *e, uint64_t now_ms)
{
    struct nearby *n = &e->nearby;
    const char *address = e->entry_engine->endpoints.endpoints[n->candidate].address;
    const struct wire_request request = request_for(OP_CELL_STATUS, /* name= */ NULL);
    if (n->engine == NULL && !add_engine(e, address)) {
        return false;
    }
    n->check = call_new(n->engine, &check_kind, /* session= */ NULL, &request, /* answer= */ NULL);
    if (n->check == NULL) {
        return false;
    }
    if (n->engine->link.state == LINK_NONE) {
        (void)endpoints_init(&n->engine->endpoints, address, /* only_given= */ true,
                             e->config.seed);
    }
    call_begin(n->check, TIMER_NEVER); /* The link has timeouts of its own. */
    link_update_alone(n->engine, now_ms);
    n->link = n->engine->link.number;
    return true;
}

static void disconnect(struct nearby *n, uint64_t now_ms)
{
    link_stop(n->engine, now_ms);
    if (n->check != NULL) {
        call_end(n->check, now_ms, LOCKD_E_UNAVAILABLE);
    }
    struct list *const twins[] = {&n->engine->replica_reads.unsent,
                                  &n->engine->replica_reads.paused};
    for (size_t i = 0; i < sizeof twins / sizeof twins[0]; i++) {
        while (!list_empty(twins[i])) {
            call_end(LIST_ELEMENT(twins[i]->next, struct call, at), now_ms, LOCKD_E_UNAVAILABLE);
        }
    }
    n->link = 0;
    n->found = n->lagging = n->failed = false;
}

void nearby_close(struct engine *e, uint64_t now_ms)
{
    if (e->nearby.engine != NULL) {
        disconnect(&e->nearby, now_ms);
        engine_close(e->nearby.engine, now_ms);
    }
}

static bool has_failed(const struct nearby *n)
{
    if (n->link == 0) {
        return false;
    }
    const struct link *l = &n->engine->link;
    return n->failed || l->state == LINK_PAUSING || l->number != n->link;
}

/* Checks the next candidate at once, or the first one after a pause. */
static void leave_candidate(struct engine *e, uint64_t now_ms)
{
    struct nearby *n = &e->nearby;
    if (n->found) {
        LOG(e, LOCKD_WARNING, endpoints_address(&n->engine->endpoints),
            ": it no longer answers reads; they go to another replica");
    }
    disconnect(n, now_ms);
    n->candidate++;
    if (n->ends_round || n->candidate >= e->entry_engine->nearby.candidates ||
        !begin_check(e, now_ms)) {
        n->candidate = 0;
        postpone_check(e, now_ms);
    }
    n->ends_round = false;
}

/* -------------------------------------------------------------------- reads */

/* The first waiting read of the program; NULL: none.  A group's map is left to the main
 * connection, so that a program without weak reads needs no second one. */
static struct call *next_read(const struct engine *e)
{
    const struct list *unsent = &e->replica_reads.unsent;
    for (struct list *at = unsent->next; at != unsent; at = at->next) {
        struct call *c = LIST_ELEMENT(at, struct call, at);
        if (!group_reads_map(c)) {
            return c;
        }
    }
    return NULL;
}

/* The twin gets half of the read's time, so that the master has the other half.  False: out of
 * memory. */
static bool lend(struct call *read, uint64_t now_ms)
{
    struct engine *e = read->engine;
    struct call *twin = call_new(e->nearby.engine, &twin_kind, /* session= */ NULL, &read->request,
                                 /* answer= */ NULL);
    if (twin == NULL) {
        return false;
    }
    const uint64_t half_ms = read->deadline_ms > now_ms ? (read->deadline_ms - now_ms) / 2 : 0;
    twin->twin = read;
    read->twin = twin;
    call_change_queue(read, &e->nearby.lent);
    call_pause_until(read, TIMER_NEVER);
    call_begin(twin, now_ms + max_of(min_of(half_ms, e->config.connect_ms), PATIENCE_MS_MIN));
    return true;
}

static void lend_reads(struct engine *e, uint64_t now_ms)
{
    struct nearby *n = &e->nearby;
    const bool is_ordered = now_ms < n->ordered_until_ms && e->link.state == LINK_READY;
    for (struct call *c; (c = next_read(e)) != NULL;) {
        if (is_ordered && c->request.level == WIRE_SEQUENTIAL) {
            return_read(c, &e->common);
        } else if ((e->group == NULL || group_admits(c, now_ms)) && !lend(c, now_ms)) {
            break;
        }
    }
    n->engine->newest_revision = e->newest_revision; /* The twins' `min_revision`. */
    link_update_alone(n->engine, now_ms);
}

void nearby_update(struct engine *e, uint64_t now_ms)
{
    struct nearby *n = &e->nearby;
    if (has_failed(n)) {
        leave_candidate(e, now_ms);
    }
    if (!n->cell_has_read_replica || e->closed || next_read(e) == NULL ||
        (e->link.state == LINK_REPLICA && n->is_main_at_read_replica)) {
        return;
    }
    if (n->candidate >= e->entry_engine->nearby.candidates) {
        n->failed = n->link != 0; /* The replica in use has been promoted. */
        return;
    }
    if (n->found && !(n->lagging && has_alternative(e))) {
        if (n->engine->link.state != LINK_NONE || begin_check(e, now_ms)) {
            lend_reads(e, now_ms);
        }
    } else if (n->check == NULL && now_ms >= n->check_ms && begin_check(e, now_ms) && n->found) {
        postpone_check(e, now_ms);
    }
}
