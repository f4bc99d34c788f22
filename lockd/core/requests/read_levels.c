/* SPDX-License-Identifier: Apache-2.0
 *
 * read_levels.c -- reads below linearizable, reads that wait for room, and the age of the state.
 *
 *     lease       From the master, while a majority is still bound by its promise to follow
 *                 no other replica.  Everything acknowledged by then was acknowledged by this
 *                 master, which applies before it acknowledges.  The lease is checked against
 *                 a time that was taken after the request arrived.  So the state was the newest
 *                 at a moment between the request and its answer.
 *     sequential  From any replica, once its state is as new as what the client has seen.
 *     stale       From any replica, as it is.
 *
 * The last two need no other replica, so a replica that is cut off answers them too.  It
 * reports how old its state may be, as given by paxos_staleness().  A client may limit the age.
 * If the state may be older, the read is refused.
 * An orphan (orphan.h) refuses sequential reads, because its state belongs to a history that has
 * ended.
 *
 * Nothing else at a replica needs a clock that never stands still.  Sessions, lock-delays and
 * cache leases that it grants, and its promise to a master, only last longer than they must.
 * So after a pause that the clock didn't count, just these two change: no lease from before it
 * answers reads, and no age is counted from before it.
 *
 * A read of any level whose answer doesn't fit into its turn waits in its client's *lane*, and the
 * lanes take turns.  So a client's read doesn't wait for all the large reads that came before it.
 * While there are lanes, only the small reads of other clients pass them.
 */
#include "lockd/core/requests/read_levels.h"

#include "lockd/core/access/access.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/replica/pace.h"
#include "lockd/core/requests/lanes.h"
#include "lockd/core/requests/reads.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/pure.h"

enum {
    DEFERRED_READ_BYTES = 256, /* Memory for each of config.reads_max linearizable reads. */
    /* A lane gets this much in each round: a connection's whole window of pipelined reads. */
    LANE_SHARE_BYTES = 256 * 1024,
    REPLY_BYTES = 256, /* What any reply costs. */
};

struct levels {
    struct level_read *first; /* The reads that are in no lane, in the order of arrival. */
    struct level_read **end;
    struct lanes lanes;
    size_t deferred_bytes; /* Of the linearizable reads in the lanes. */
    uint32_t count;    /* Of all other reads; at most config.reads_max. */
    bool check_all;    /* Check all reads in the next turn. */
    uint64_t revision; /* Lowest revision for which a read waits. */
    uint64_t until_ms; /* Earliest timeout of a read. */
};

struct level_read {
    struct lane_item in_lane; /* The first member. */
    struct level_read *next;
    size_t bytes; /* Size of this struct with `names`. */
    uint64_t min_revision;
    uint64_t until_ms; /* Timeout for `min_revision`; UINT64_MAX: none. */
    uint32_t max_age_ms;
    enum wire_level level;
    struct pending_read read; /* LEASE: answered at the latest when its round is confirmed. */
    uint8_t names[];
};

/* -------------------------------------------------------------------- pauses */

/* A lease counts from a heartbeat.  One that was sent before the pause no longer counts. */
bool levels_have_lease(const struct service *s, uint64_t now_ms)
{
    return (s->paused_ms == 0 || now_ms - s->paused_ms >= s->config.paxos.lease_ms) &&
           paxos_lease_valid(s->paxos, now_ms);
}

/* ------------------------------------------------------------------ requests */

static bool is_forming(const struct service *s)
{
    struct paxos_status status;
    paxos_status(s->paxos, s->now_ms, &status);
    return status.role == PAXOS_FORMING;
}

/* Only sequential reads have a timeout. */
static uint64_t timeout_at_ms(const struct service *s, const struct wire_request *request)
{
    if (request->level != WIRE_SEQUENTIAL) {
        return UINT64_MAX;
    }
    const uint32_t max_ms = WIRE_READ_WAIT_MS_MAX;
    return s->now_ms + (request->read_wait_ms < max_ms ? request->read_wait_ms : max_ms);
}

static void append(struct levels *q, struct level_read *r)
{
    r->next = NULL;
    *q->end = r;
    q->end = &r->next;
    q->check_all = true;
}

static void push(struct service *s, const struct wire_request *request, uint64_t round,
                 struct bytes path)
{
    struct levels *q = s->levels;
    if (q->count == s->config.reads_max) {
        reply_to(s, request, SERVICE_OVERLOADED);
        return;
    }
    const size_t bytes = sizeof(struct level_read) + read_names_size(request, path);
    struct level_read *r = table_new(s, bytes, 1);
    *r = (struct level_read){
        .bytes = bytes,
        .min_revision = request->level == WIRE_SEQUENTIAL ? request->min_revision : 0,
        .until_ms = timeout_at_ms(s, request),
        .max_age_ms = (uint32_t)request->max_age_ms,
        .level = request->level,
    };
    read_fill(s, &r->read, request, path, r->names);
    r->read.round = round;
    q->count++;
    append(q, r);
}

/* The answer comes at the end of the turn, because it borrows from the state. */
void level_request(struct service *s, uint64_t now_ms, const struct wire_request *request,
                   struct bytes path)
{
    if (request->method == OP_NODE_LIST && request->after.size > LEASE_COMPONENT_MAX) {
        reply_to(s, request, SERVICE_BAD_NAME);
        return;
    }
    uint64_t round = 0;
    if (request->level == WIRE_LEASE) {
        if (!levels_have_lease(s, now_ms)) {
            read_request(s, now_ms, request, path);
            return;
        }
        if (paxos_confirm(s->paxos, now_ms, /* urgent= */ false, &round) != PAXOS_OK) {
            reply_to(s, request, SERVICE_NOT_MASTER);
            return;
        }
    }
    if (s->closing || s->stateless || is_forming(s)) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return;
    }
    push(s, request, round, path);
}

/* ----------------------------------------------------------------------- age */

bool levels_age(const struct service *s, uint64_t now_ms, uint64_t *ret_age_ms)
{
    const uint64_t as_of_ms = pace_as_of_ms(s);
    if (as_of_ms == 0 || was_paused_since(s, as_of_ms)) {
        return false;
    }
    assert(as_of_ms <= now_ms);
    *ret_age_ms = now_ms - as_of_ms;
    return true;
}

/* ------------------------------------------------------------------- answers */

/* What the answers of one turn depend on. */
struct view {
    uint64_t revision;
    uint64_t confirmed; /* The last confirmed round. */
    bool leased;        /* The master's lease is valid. */
    bool is_orphaned;
    bool has_age;
    uint64_t age_ms;
};

/* No read overtakes a WATCH_ADD that came before it.  So while any WATCH_ADD waits for its
 * round, reads at level LEASE also wait for theirs. */
static struct view view_of(const struct service *s, uint64_t confirmed)
{
    struct view view = {
        .revision = lease_position(s->state).revision,
        .confirmed = confirmed,
        .leased = s->epoch != 0 && !watches_wait(s) && !pace_is_behind(s) &&
                  levels_have_lease(s, s->now_ms),
        .is_orphaned = service_orphan(s, s->now_ms).cause != SERVICE_ORPHAN_NONE,
    };
    view.has_age = levels_age(s, s->now_ms, &view.age_ms);
    return view;
}

enum verdict { WAITS, ANSWERED, TOO_OLD, NOT_MASTER };

static enum verdict judge_lease(const struct service *s, const struct view *view,
                                const struct level_read *r)
{
    if (r->read.epoch != s->epoch) {
        return NOT_MASTER;
    }
    return view->leased || r->read.round <= view->confirmed ? ANSWERED : WAITS;
}

static enum verdict judge(const struct service *s, const struct view *view,
                          const struct level_read *r)
{
    if (r->level == WIRE_LINEARIZABLE) {
        return r->read.epoch == s->epoch ? ANSWERED : NOT_MASTER;
    }
    if (s->closing) {
        return NOT_MASTER;
    }
    if (r->level == WIRE_LEASE) {
        return judge_lease(s, view, r);
    }
    if (r->level == WIRE_SEQUENTIAL && view->is_orphaned) {
        return TOO_OLD;
    }
    if (view->revision < r->min_revision) {
        return s->now_ms < r->until_ms ? WAITS : TOO_OLD;
    }
    const bool bounded = r->max_age_ms > 0;
    return bounded && (!view->has_age || view->age_ms > r->max_age_ms) ? TOO_OLD : ANSWERED;
}

static void answer(struct service *s, const struct view *view, const struct level_read *r,
                   enum verdict verdict)
{
    const struct pending_read *read = &r->read;
    if (verdict == NOT_MASTER) {
        reply_add(s, read->client, read->tag, read->op, SERVICE_NOT_MASTER);
        return;
    }
    if (r->level <= WIRE_LEASE && hook_holds_read(s, read, r->names)) {
        return;
    }
    struct service_reply *reply =
        verdict == TOO_OLD ? reply_add(s, read->client, read->tag, read->op, SERVICE_TOO_OLD)
                           : read_answer(s, read, r->names);
    if (r->level == WIRE_LINEARIZABLE || (r->level == WIRE_LEASE && !view->leased)) {
        return; /* It was answered as linearizable. */
    }
    reply->level = r->level;
    reply->has_age = r->level == WIRE_LEASE || view->has_age;
    reply->age_ms = r->level == WIRE_LEASE || !view->has_age ? 0 : view->age_ms;
}

static struct level_read *unlink_read(struct levels *q, struct level_read **link)
{
    struct level_read *r = *link;
    *link = r->next;
    if (r->next == NULL) {
        q->end = link;
    }
    return r;
}

static void free_read(struct service *s, struct level_read *r)
{
    if (r->level == WIRE_LINEARIZABLE) {
        s->levels->deferred_bytes -= r->bytes;
    } else {
        s->levels->count--;
    }
    table_free(s, r, r->bytes, 1);
}

/* Notes when this read must be checked again. */
static void wait_for(struct levels *q, const struct level_read *r)
{
    q->check_all |= r->level == WIRE_LEASE;
    q->revision = r->min_revision < q->revision ? r->min_revision : q->revision;
    q->until_ms = r->until_ms < q->until_ms ? r->until_ms : q->until_ms;
}

static bool answer_new(struct service *s, const struct view *view)
{
    struct levels *q = s->levels;
    if (!q->check_all && !s->closing && view->revision < q->revision &&
        s->now_ms < q->until_ms) {
        return true;
    }
    q->check_all = false;
    q->revision = UINT64_MAX;
    q->until_ms = UINT64_MAX;
    uint32_t refused = 0;
    for (struct level_read **link = &q->first; *link != NULL;) {
        const struct level_read *r = *link;
        const enum verdict verdict = judge(s, view, r);
        if (verdict == WAITS) {
            wait_for(q, r);
            link = &(*link)->next;
        } else if (verdict == ANSWERED && levels_must_defer(s, &r->read, r->names)) {
            lanes_push(s, &q->lanes, r->read.client, &unlink_read(q, link)->in_lane);
        } else if (verdict != ANSWERED && ++refused > REPLIES_STEP) {
            q->check_all = true;
            return false;
        } else {
            answer(s, view, r, verdict);
            free_read(s, unlink_read(q, link));
        }
    }
    return true;
}

/* --------------------------------------------------------------------- lanes */

bool levels_must_defer(struct service *s, const struct pending_read *read, const uint8_t *names)
{
    const struct lanes *lanes = &s->levels->lanes;
    if (lanes_front(lanes) == NULL && read_fits(s, read)) {
        return false;
    }
    return lanes_has(s, lanes, read->client) || !read_passes(s, read, names);
}

bool levels_defer(struct service *s, const struct pending_read *read, const uint8_t *names)
{
    struct levels *q = s->levels;
    const size_t names_size = (size_t)read->path_size + read->after_size;
    const size_t bytes = sizeof(struct level_read) + names_size;
    if (q->deferred_bytes >= (size_t)s->config.reads_max * DEFERRED_READ_BYTES) {
        return false;
    }
    struct level_read *r = table_new(s, bytes, 1);
    *r = (struct level_read){.bytes = bytes, .level = WIRE_LINEARIZABLE, .read = *read};
    memcpy(r->names, names, names_size);
    q->deferred_bytes += bytes;
    lanes_push(s, &q->lanes, read->client, &r->in_lane);
    return true;
}

bool levels_have_deferred(const struct service *s)
{
    return s->levels->deferred_bytes > 0;
}

static bool answer_lanes(struct service *s, const struct view *view)
{
    struct levels *q = s->levels;
    struct level_read *r;
    for (uint32_t count = 0; (r = (struct level_read *)lanes_front(&q->lanes)) != NULL; count++) {
        const enum verdict verdict = judge(s, view, r);
        if (count == REPLIES_STEP || (verdict == ANSWERED && !read_fits(s, &r->read))) {
            return false;
        }
        if (verdict == WAITS) { /* The master's lease has run out meanwhile. */
            lanes_pop(s, &q->lanes, /* cost= */ 0);
            append(q, r);
            continue;
        }
        /* The lists of locks and of sessions have budgets of their own. */
        const bool is_list = r->read.op == OP_LOCK_LIST || r->read.op == OP_SESSION_LIST;
        const size_t spent = reads_spent(s);
        answer(s, view, r, verdict);
        lanes_pop(s, &q->lanes, is_list ? LANE_SHARE_BYTES : REPLY_BYTES + reads_spent(s) - spent);
        free_read(s, r);
    }
    return true;
}

bool levels_answer(struct service *s, uint64_t confirmed)
{
    if (s->levels->count == 0 && !levels_have_deferred(s)) {
        return true;
    }
    const struct view view = view_of(s, confirmed);
    const bool is_done = answer_new(s, &view);
    return answer_lanes(s, &view) && is_done;
}

/* ---------------------------------------------------------------------- life */

static void free_lane(struct service *s, uint64_t client)
{
    struct lane_item *item = lanes_remove(s, &s->levels->lanes, client);
    while (item != NULL) {
        struct level_read *r = (struct level_read *)item;
        item = item->next;
        free_read(s, r);
    }
}

void levels_forget(struct service *s)
{
    for (struct level_read **link = &s->levels->first; *link != NULL;) {
        if (has_disconnected(s, (*link)->read.client)) {
            free_read(s, unlink_read(s->levels, link));
        } else {
            link = &(*link)->next;
        }
    }
    for (uint32_t i = 0; i < s->forgotten_count; i++) {
        free_lane(s, s->forgotten[i]);
    }
}

void levels_keep_principals(struct service *s)
{
    for (const struct level_read *r = s->levels->first; r != NULL; r = r->next) {
        access_keep(s, r->read.principal);
    }
    LIST_FOR_EACH(lane, &s->levels->lanes.order, struct lane, at) {
        for (const struct lane_item *item = lane->first; item != NULL; item = item->next) {
            access_keep(s, ((const struct level_read *)item)->read.principal);
        }
    }
}

uint64_t levels_wake_ms(const struct service *s)
{
    return s->levels->first == NULL ? UINT64_MAX : s->levels->until_ms;
}

void levels_init(struct service *s)
{
    s->levels = module_new(s, sizeof *s->levels);
    s->levels->end = &s->levels->first;
    s->levels->until_ms = UINT64_MAX;
    lanes_init(&s->levels->lanes, LANE_SHARE_BYTES);
}

void levels_free(struct service *s)
{
    while (s->levels->first != NULL) {
        free_read(s, unlink_read(s->levels, &s->levels->first));
    }
    LIST_FOR_EACH(lane, &s->levels->lanes.order, struct lane, at) {
        free_lane(s, lane->client);
    }
    lanes_end(s, &s->levels->lanes);
    module_free(s, s->levels, sizeof *s->levels);
}

void levels_check(const struct service *s)
{
    const struct levels *q = s->levels;
    uint32_t count = 0;
    for (const struct level_read *r = q->first; r != NULL; r = r->next) {
        assert(r->level != WIRE_LINEARIZABLE);
        assert(r->next != NULL || q->end == &r->next);
        assert(q->check_all || (r->min_revision >= q->revision && r->until_ms >= q->until_ms));
        count++;
    }
    assert(count > 0 || q->end == &q->first);
    LIST_FOR_EACH(lane, &q->lanes.order, struct lane, at) {
        for (const struct lane_item *item = lane->first; item != NULL; item = item->next) {
            count += ((const struct level_read *)item)->level != WIRE_LINEARIZABLE;
        }
    }
    assert(count == q->count);
}
