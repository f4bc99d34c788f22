/* SPDX-License-Identifier: Apache-2.0
 *
 * forwarding.c -- see forwarding.h.
 */
#include "libclient/engine/internal.h"

#include <string.h>

enum {
    FORWARDING_LEVEL = 11, /* The format level from which replicas forward. */
    QUICK_MS = 100,        /* Added to two connection setups for a short timeout ... */
    BUSY_MS = 250,         /* ... or this, if the other end is there but may be busy. */
    QUICK_DOUBLINGS = 6,
    LEARNED_DOUBLINGS = 3,
    HOLD_MS = 500, /* The first wait for client.forward.  The follower may be cut off. */
    HOLD_DOUBLINGS = 3,
    /* The weight of a failure that the next attempt would meet again; others weigh 1.  After about
     * this many setbacks, the search includes endpoints that have never answered ... */
    SETBACK = 3,
    SETBACKS_AFTER_MISS = 12, /* ... or after this many, if a trial has missed a live master. */
    RETURN_MS = 2000,         /* Longest time until a trial, if the last one proved nothing ... */
    RETRY_MS = 30000,         /* ... and if it missed a live master. */
    RETRY_DOUBLINGS = 6,
    DRAIN_MS = 250, /* How long new calls wait for the outstanding replies before a trial. */
};

static uint64_t doubled(uint64_t ms, uint32_t times, uint32_t times_max)
{
    return ms << (times < times_max ? times : times_max);
}

/* Cuts the text if it is too long. */
static void copy_text(char *ret_text, size_t capacity, struct bytes text)
{
    const size_t size = text.size < capacity ? text.size : capacity - 1;
    if (size > 0) {
        memcpy(ret_text, text.chars, size);
    }
    ret_text[size] = 0;
}

static bool is_text(struct bytes text, const char *string)
{
    return text.size == strlen(string) &&
           (text.size == 0 || memcmp(text.chars, string, text.size) == 0);
}

/* Whether the client depends on direct connections, or has reason to trust them. */
static bool is_patient(const struct forwarding *f)
{
    return !f->supported || f->way == WAY_DIRECT || f->is_barred;
}

/* ------------------------------------------------------------------ the request */

/* A probe follows the request, so the link acts on the reply to that probe. */
static void on_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct forwarding *f = &c->engine->link.forwarding;
    (void)now_ms;
    call_detach(c);
    if (reply->error == WIRE_OK) {
        f->request = FORWARDING_GRANTED;
        f->via = reply->via;
        return;
    }
    f->request = FORWARDING_REFUSED;
    f->is_barred = reply->error != WIRE_UNAVAILABLE && reply->error != WIRE_OVERLOADED;
    if (reply->error != WIRE_METHOD_NOT_FOUND) {
        copy_text(f->refusal, sizeof f->refusal, reply->message);
    }
}

static void on_lost(struct call *c, uint64_t now_ms)
{
    (void)now_ms;
    call_detach(c);
}

static const struct call_kind forward = {
    .upkeep = true, .urgent = true, .answered = on_answered, .lost = on_lost};

bool forwarding_init(struct engine *e)
{
    const struct wire_request request = request_for(OP_CLIENT_FORWARD, /* name= */ NULL);
    e->link.forwarding.call =
        call_new(e, &forward, /* session= */ NULL, &request, /* answer= */ NULL);
    return e->link.forwarding.call != NULL;
}

void forwarding_ask(struct engine *e, uint64_t now_ms)
{
    struct forwarding *f = &e->link.forwarding;
    f->asked_for = f->master;
    call_detach(f->call);
    call_send(f->call, now_ms);
}

bool forwarding_is_ruled_out(const struct engine *e)
{
    const struct forwarding *f = &e->link.forwarding;
    return !f->supported || (f->request == FORWARDING_REFUSED && f->is_barred);
}

/* -------------------------------------------------------------------- attempts */

void forwarding_begin(struct engine *e, uint64_t now_ms)
{
    struct forwarding *f = &e->link.forwarding;
    f->request = FORWARDING_UNASKED;
    f->via = f->drain_ms = 0;
    f->begun_ms = now_ms;
    f->has_status = false;
}

uint64_t forwarding_timeout_ms(const struct engine *e, bool accepted, uint64_t usual_ms)
{
    const struct forwarding *f = &e->link.forwarding;
    const struct endpoints *all = &e->endpoints;
    const uint64_t setups_ms = 2 * f->setup_ms;
    const bool tls = e->config.tls;
    uint64_t ms = usual_ms;
    if (f->call->state == CALL_SENT) {
        return doubled(HOLD_MS + setups_ms, f->holds + (tls ? 1 : 0), HOLD_DOUBLINGS);
    }
    if (f->is_trial) {
        ms = (accepted ? BUSY_MS : QUICK_MS) + setups_ms;
    } else if (is_patient(f) || f->has_status) {
        return usual_ms;
    } else if (!endpoints_is_proven(all)) {
        const uint32_t rounds = e->link.rounds / all->count;
        ms = accepted ? usual_ms : doubled(QUICK_MS + setups_ms, rounds / 2, LEARNED_DOUBLINGS);
    } else if (f->way == WAY_RELAYED || endpoints_given_count(all) == 1) {
        /* A load balancer may have chosen a dead replica.  A wasted handshake costs much more than
         * a wasted plain connection. */
        ms = tls ? doubled(BUSY_MS + setups_ms, f->stalls, QUICK_DOUBLINGS)
                 : doubled(QUICK_MS + setups_ms, f->stalls / 2, QUICK_DOUBLINGS);
    }
    return ms < usual_ms ? ms : usual_ms;
}

void forwarding_timed_out(struct engine *e)
{
    struct forwarding *f = &e->link.forwarding;
    if (f->call->state == CALL_SENT) {
        f->holds++;
    } else if (!f->is_trial && endpoints_is_proven(&e->endpoints)) {
        f->stalls++;
    }
}

/* Makes an endpoint current at which the master may be.  False: none is left. */
static bool begin_trial(struct engine *e, uint64_t now_ms, struct bytes address,
                        uint64_t master)
{
    struct forwarding *f = &e->link.forwarding;
    f->is_trial = endpoints_try(&e->endpoints, now_ms, address, master);
    f->trial_epoch = f->is_trial ? e->endpoints.epoch : f->trial_epoch;
    return f->is_trial;
}

static struct bytes master_address(const struct forwarding *f)
{
    return (struct bytes){.chars = f->master_address, .size = strlen(f->master_address)};
}

static bool try_named_master(struct engine *e, uint64_t now_ms)
{
    const struct forwarding *f = &e->link.forwarding;
    return begin_trial(e, now_ms, master_address(f), f->master);
}

bool forwarding_next(struct engine *e, uint64_t now_ms, bool failed)
{
    struct forwarding *f = &e->link.forwarding;
    if (f->is_trial) {
        endpoints_end_trial(&e->endpoints, now_ms);
        if (!try_named_master(e, now_ms)) {
            f->way = WAY_RELAYED;
        }
        return true;
    }
    /* If an endpoint accepts a connection and then fails, it may be a load balancer that has other
     * replicas.  With TLS the link is still CONNECTING at that time. */
    const bool may_work = failed && (e->link.state != LINK_CONNECTING || e->link.is_accepted);
    f->setbacks += may_work ? 1 : SETBACK;
    const uint32_t limit = f->misses > 0 ? SETBACKS_AFTER_MISS : SETBACK;
    e->endpoints.only_proven =
        !is_patient(f) && f->setbacks < limit + endpoints_given_count(&e->endpoints) - 1;
    return false;
}

/* ---------------------------------------------------------------------- replies */

bool forwarding_is_astray(const struct engine *e, const struct wire_status *status)
{
    const struct forwarding *f = &e->link.forwarding;
    return f->is_trial && e->link.state == LINK_PROBING && !is_text(status->cell_id, f->cell_id);
}

void forwarding_note_status(struct engine *e, uint64_t now_ms, const struct wire_status *status)
{
    struct forwarding *f = &e->link.forwarding;
    if (e->link.state == LINK_LEAVING) {
        return; /* The current endpoint may already be that of the next connection. */
    }
    const uint64_t replica = f->via != 0 ? f->via : status->replica;
    const bool is_balancer = endpoints_note_reached(&e->endpoints, replica);
    endpoints_members(&e->endpoints, status);
    if (!f->has_status) {
        f->setup_ms = now_ms - f->begun_ms;
        f->has_status = true;
    }
    /* A client that has lost its master behind a load balancer has no time for a trial. */
    if (is_balancer && f->way == WAY_UNKNOWN && e->link.epoch != 0) {
        f->way = WAY_RELAYED;
    }
    if (status->master != f->master) {
        endpoints_forget_trials(&e->endpoints);
    }
    f->is_trial = false;
    f->supported = status->level >= FORWARDING_LEVEL;
    f->master = status->master;
    copy_text(f->master_address, sizeof f->master_address, status->master_address);
    copy_text(f->cell_id, sizeof f->cell_id, status->cell_id);
}

/* Whether the replica has received a message from its master after `since_ms`. */
static bool has_heard_master(const struct engine *e, const struct wire_status *status,
                             uint64_t since_ms)
{
    for (uint32_t i = 0; i < status->members_count; i++) {
        const struct wire_member *m = &status->members[i];
        if (m->id == status->master) {
            return m->heard && since_ms + m->heard_ms_ago < e->link.probe->sent_ms;
        }
    }
    return false;
}

/* A patient client asks only if it has no address to go to, or if that address keeps failing
 * although the master is alive.  A single failure may mean that the master is overloaded. */
static bool must_ask(struct engine *e, const struct wire_status *status)
{
    const struct endpoint *master = endpoints_find_other(&e->endpoints, status->master_address);
    return master == NULL ||
           (master->failures >= 2 && has_heard_master(e, status, master->failed_ms));
}

enum forwarding_step forwarding_at_follower(struct engine *e, uint64_t now_ms,
                                            const struct wire_status *status)
{
    struct forwarding *f = &e->link.forwarding;
    const bool names_master = status->master != 0 && status->master != status->replica;
    if (f->request == FORWARDING_GRANTED) {
        return FORWARDING_LEAVE;
    }
    if (!f->supported || wire_is_forming(status)) {
        return FORWARDING_SEARCH;
    }
    const bool has_asked = f->request == FORWARDING_REFUSED &&
                           (!names_master || status->master == f->asked_for);
    if (is_patient(f)) {
        return names_master && !has_asked && must_ask(e, status) ? FORWARDING_ASK
                                                                 : FORWARDING_SEARCH;
    }
    if (has_asked) {
        return names_master ? FORWARDING_LEAVE : FORWARDING_WAIT;
    }
    if (f->way == WAY_RELAYED) {
        return FORWARDING_ASK;
    }
    /* If a direct connection to this master worked and then failed, it is probably dead. */
    const struct endpoint *lost = endpoints_find_lost(&e->endpoints, status->master);
    if (!names_master || (lost != NULL && !has_heard_master(e, status, lost->failed_ms))) {
        return FORWARDING_WAIT;
    }
    if (try_named_master(e, now_ms)) {
        return FORWARDING_TRY;
    }
    f->way = WAY_RELAYED;
    return FORWARDING_ASK;
}

enum forwarding_step forwarding_at_deposed(struct engine *e, uint64_t now_ms,
                                           struct bytes master)
{
    struct forwarding *f = &e->link.forwarding;
    if (f->request == FORWARDING_GRANTED) {
        return FORWARDING_LEAVE;
    }
    if (is_patient(f)) {
        return FORWARDING_SEARCH;
    }
    f->master = 0;
    f->master_address[0] = 0;
    if (f->way == WAY_UNKNOWN && begin_trial(e, now_ms, master, /* master= */ 0)) {
        return FORWARDING_TRY;
    }
    /* Commands in flight must get their replies before the connection is passed on. */
    return e->one_shots > 0 ? FORWARDING_LEAVE : FORWARDING_WAIT;
}

/* ------------------------------------------------------------------- the return */

/* Whether the current endpoint is the address that the master advertises, and no other member
 * advertises it too, as they might a load balancer's. */
static bool is_advertised(struct engine *e, const struct wire_status *status)
{
    uint32_t count = 0;
    bool is_masters = false;
    for (uint32_t i = 0; i < status->members_count; i++) {
        const bool is_here = endpoints_is_current(&e->endpoints, status->members[i].client);
        count += is_here ? 1 : 0;
        is_masters |= is_here && status->members[i].id == status->replica;
    }
    return is_masters && count == 1;
}

static void plan_return(struct engine *e, uint64_t now_ms, uint64_t epoch)
{
    struct forwarding *f = &e->link.forwarding;
    if (f->trial_epoch == epoch) {
        const uint64_t ms = doubled(RETRY_MS, f->misses++, RETRY_DOUBLINGS);
        f->return_ms = now_ms + random_between(&e->endpoints, ms / 2, ms);
    }
    if (f->return_ms < now_ms + RETURN_MS / 2) {
        f->return_ms = now_ms + random_between(&e->endpoints, RETURN_MS / 2, RETURN_MS);
    }
}

void forwarding_found(struct engine *e, uint64_t now_ms, const struct wire_status *status)
{
    struct forwarding *f = &e->link.forwarding;
    f->setbacks = f->stalls = f->holds = 0;
    f->is_barred = false;
    f->refusal[0] = 0;
    endpoints_forget_trials(&e->endpoints);
    if (status == NULL) {
        return;
    }
    if (f->via == 0 && is_advertised(e, status)) {
        f->way = WAY_DIRECT;
        f->misses = 0;
        f->return_ms = 0;
    } else if (f->via != 0 || f->way == WAY_RELAYED) {
        f->way = WAY_RELAYED;
        plan_return(e, now_ms, status->epoch);
    }
    f->trial_epoch = 0;
    e->endpoints.only_proven = f->way == WAY_RELAYED; /* For the choice of the spare. */
}

static bool is_drained(const struct engine *e)
{
    return e->answers_due == 0 && e->one_shots == 0;
}

enum forwarding_step forwarding_return(struct engine *e, uint64_t now_ms)
{
    struct forwarding *f = &e->link.forwarding;
    /* A tool's requests may depend on their connection.  Other clients begin just after a reply,
     * so that the trial doesn't delay a KeepAlive that is due. */
    if (now_ms < f->return_ms || engine_is_raw(e) ||
        (f->drain_ms == 0 && e->link.received_ms != now_ms)) {
        return FORWARDING_SEARCH;
    }
    if (f->drain_ms == 0) {
        f->drain_ms = now_ms + DRAIN_MS;
        f->has_emptied = false;
    }
    /* If a connection ends with names in a cache, all writes to them wait for the cache lease. */
    if (is_drained(e) && !f->has_emptied &&
        endpoints_can_try(&e->endpoints, master_address(f), f->master)) {
        caches_empty(e, now_ms);
        f->has_emptied = true;
        f->drain_ms = now_ms + DRAIN_MS + f->setup_ms;
    }
    if (!is_drained(e) && now_ms < f->drain_ms) {
        return FORWARDING_WAIT;
    }
    f->drain_ms = 0;
    if (is_drained(e) && try_named_master(e, now_ms)) {
        f->way = WAY_UNKNOWN;
        return FORWARDING_TRY;
    }
    f->return_ms = now_ms + RETRY_MS;
    return FORWARDING_SEARCH;
}
