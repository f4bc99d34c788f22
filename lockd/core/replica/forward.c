/* SPDX-License-Identifier: Apache-2.0
 *
 * forward.c -- see forward.h.
 */
#include "lockd/core/replica/forward.h"

#include "paxos/base/min_max.h"

#include <assert.h>

#include "paxos/base/pure.h"

enum { RETRY_DOUBLINGS = 5 };

static bool has_master(const struct forward_view *view)
{
    return view->master != 0 || view->serving;
}

static uint64_t hold_ms(const struct forward_view *view)
{
    return (uint64_t)view->lease_ms * FORWARD_HOLD_LEASES;
}

/* After an election has taken this long, waiting for it would only delay the clients' search. */
static uint64_t hopeless_ms(const struct forward_view *view)
{
    return has_master(view) ? UINT64_MAX : view->lost_ms + hold_ms(view);
}

bool forward_view_update(struct forward_view *view, const struct paxos_status *status,
                         paxos_id self, uint32_t lease_ms, bool stopping, uint64_t now_ms)
{
    const struct forward_view before = *view;
    *view = (struct forward_view){
        .self = self,
        .master = status->master == self ? 0 : status->master,
        .serving = status->serving,
        /* A replica doesn't know the level until its cell is formed, or until it has joined. */
        .supported = status->members->level >= PAXOS_LEVEL_FORWARDING || status->cell == 0 ||
                     status->members->number == 0,
        .stopping = stopping,
        .lease_ms = (uint32_t)min_of(max_of(lease_ms, FORWARD_LEASE_MS_MIN), FORWARD_LEASE_MS_MAX),
        .lost_ms = before.self == 0 || has_master(&before) ? now_ms : before.lost_ms,
    };
    return view->self != before.self || view->master != before.master ||
           view->serving != before.serving || view->supported != before.supported ||
           view->stopping != before.stopping;
}

void forward_begin(struct forward *f, const struct forward_view *view, bool is_link,
                   uint64_t now_ms)
{
    *f = (struct forward){
        .state = FORWARD_HELD, .is_link = is_link, .until_ms = now_ms + hold_ms(view)};
}

void forward_hold_briefly(struct forward *f, uint64_t now_ms)
{
    assert(f->state == FORWARD_HELD);
    f->until_ms = now_ms + (uint64_t)FORWARD_LEASE_MS_MIN * FORWARD_HOLD_LEASES;
}

void forward_link_accepted(struct forward *f)
{
    assert(f->state == FORWARD_DIALING);
    f->state = FORWARD_RELAYING;
}

void forward_link_lost(struct forward *f, uint64_t now_ms)
{
    assert(f->state == FORWARD_DIALING);
    f->state = FORWARD_HELD;
    f->dial_ms = now_ms + ((uint64_t)FORWARD_RETRY_MS << f->failures);
    f->failures += f->failures < RETRY_DOUBLINGS;
}

void forward_link_refused(struct forward *f)
{
    assert(f->state == FORWARD_DIALING);
    f->until_ms = 0;
}

static enum forward_action enter(struct forward *f, enum forward_state state,
                                 enum forward_action action)
{
    f->state = state;
    return action;
}

static enum forward_action find_master(struct forward *f, const struct forward_view *view,
                                       uint64_t now_ms)
{
    if (view->serving && !view->stopping) {
        return enter(f, FORWARD_LOCAL, FORWARD_SERVE);
    }
    const bool too_old = view->master != 0 && !view->supported;
    if (view->stopping || too_old || now_ms >= min_of(f->until_ms, hopeless_ms(view))) {
        f->master = view->master;
        return enter(f, FORWARD_FAILED, f->is_link ? FORWARD_CLOSE : FORWARD_FAIL);
    }
    if (f->is_link) {
        return FORWARD_NOTHING; /* The follower may have heard of this master first. */
    }
    if (view->master != f->master) {
        f->master = view->master;
        f->failures = 0;
        f->dial_ms = 0;
        return f->master == 0 ? enter(f, FORWARD_HELD, FORWARD_HOLD)
                              : enter(f, FORWARD_DIALING, FORWARD_DIAL);
    }
    return f->state == FORWARD_HELD && f->master != 0 && now_ms >= f->dial_ms
               ? enter(f, FORWARD_DIALING, FORWARD_DIAL)
               : FORWARD_NOTHING;
}

/* Would a new connection be better for the client than this one? */
static bool is_outdated(const struct forward *f, const struct forward_view *view, uint64_t now_ms)
{
    if (view->stopping) {
        return true;
    }
    if (f->state == FORWARD_LOCAL) {
        /* The follower decides when a link has outlived its master. */
        return !view->serving && !f->is_link;
    }
    /* A follower that only misses a few heartbeats may still have a working link. */
    return (has_master(view) && (view->serving || view->master != f->master)) ||
           (f->state == FORWARD_RELAYING && now_ms >= hopeless_ms(view));
}

enum forward_action forward_step(struct forward *f, const struct forward_view *view,
                                 uint64_t now_ms)
{
    switch (f->state) {
    case FORWARD_OFF:
        break;
    case FORWARD_HELD:
    case FORWARD_DIALING:
        return find_master(f, view, now_ms);
    case FORWARD_RELAYING:
    case FORWARD_LOCAL:
    case FORWARD_FAILED:
        if (is_outdated(f, view, now_ms)) {
            f->until_ms = now_ms + (uint64_t)view->lease_ms * FORWARD_LINGER_LEASES;
            return enter(f, FORWARD_DISMISSED, FORWARD_DISMISS);
        }
        break;
    case FORWARD_DISMISSED:
        return now_ms >= f->until_ms ? FORWARD_CLOSE : FORWARD_NOTHING;
    }
    return FORWARD_NOTHING;
}

uint64_t forward_wake_ms(const struct forward *f, const struct forward_view *view)
{
    switch (f->state) {
    case FORWARD_HELD:
    case FORWARD_DIALING: {
        const bool will_dial = f->state == FORWARD_HELD && f->master != 0 && !f->is_link;
        return min_of(min_of(f->until_ms, hopeless_ms(view)), will_dial ? f->dial_ms : UINT64_MAX);
    }
    case FORWARD_RELAYING:
        return hopeless_ms(view);
    case FORWARD_DISMISSED:
        return f->until_ms;
    case FORWARD_OFF:
    case FORWARD_LOCAL:
    case FORWARD_FAILED:
        break;
    }
    return UINT64_MAX;
}
