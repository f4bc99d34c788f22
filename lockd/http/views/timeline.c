/* SPDX-License-Identifier: Apache-2.0
 *
 * timeline.c -- see timeline.h.
 */
#include "lockd/http/views/timeline.h"

#include <assert.h>
#include <string.h>

static struct timeline_turn turn_of(uint64_t session, uint64_t token, struct bytes principal)
{
    struct timeline_turn turn = {
        .session = session, .token = token, .principal_size = (uint8_t)principal.size};
    if (principal.size > 0) {
        memcpy(turn.principal, principal.data, principal.size);
    }
    return turn;
}

bool timeline_add(struct timeline *t, const struct lease_event *event)
{
    if (event->change != LEASE_GRANTED && event->change != LEASE_RELEASED &&
        event->change != LEASE_CONTENDED) {
        return true;
    }
    if (t->events_count == TIMELINE_EVENTS) {
        return false;
    }
    struct timeline_event *e = &t->events[t->events_count++];
    *e = (struct timeline_event){.change = event->change,
                                 .revision = event->revision,
                                 .wall_ms = event->wall_ms,
                                 .delays = event->delay_ms > 0,
                                 .turn = turn_of(event->session, event->token, event->principal)};
    e->turn.mode = event->mode;
    e->turn.state = event->failed ? TURN_LOST : TURN_RELEASED;
    return true;
}

/* Returns the index of the newest unmatched event of this kind and session, from `from` on, or the
 * number of events. */
static uint32_t find(const struct timeline *t, uint32_t from, enum lease_change change,
                     const struct timeline_turn *turn)
{
    for (; from < t->events_count; from++) {
        const struct timeline_event *e = &t->events[from];
        if (!e->matched && e->change == change && e->turn.session == turn->session &&
            (change == LEASE_CONTENDED ? e->turn.mode == turn->mode
                                       : e->turn.token == turn->token)) {
            break;
        }
    }
    return from;
}

/* Gives each grant the time of its wait.  Waits from the event `oldest_wait` on are unmatched.
 *
 * A waiter is granted the lock by the command that frees it, so both events have the same revision.
 * Only the end of a lock-delay or of another wait frees it without an event. */
static void match_waits(struct timeline *t, uint32_t oldest_wait)
{
    for (uint32_t i = 0; i < t->events_count; i++) {
        struct timeline_event *e = &t->events[i];
        const struct timeline_event *before = i + 1 < t->events_count ? e + 1 : NULL;
        if (e->change != LEASE_GRANTED) {
            continue;
        }
        const bool waited = before != NULL && before->revision == e->revision;
        const bool may_have_waited =
            waited || (before != NULL && (before->change == LEASE_CONTENDED || before->delays));
        const uint32_t wait = find(t, i > oldest_wait ? i : oldest_wait, LEASE_CONTENDED, &e->turn);
        e->turn.granted_ms = e->wall_ms;
        e->turn.state = TURN_HOLDS;
        if (may_have_waited && wait < t->events_count) {
            t->events[wait].matched = true;
            e->turn.asked_ms = t->events[wait].wall_ms;
            oldest_wait = wait;
        } else if (!waited && i + 1 < TIMELINE_EVENTS) {
            e->turn.asked_ms = e->wall_ms;
        }
    }
}

/* Moves the end of each holding into its grant, if the events include that. */
static void match_releases(struct timeline *t)
{
    for (uint32_t i = t->events_count; i-- > 0;) {
        struct timeline_event *e = &t->events[i];
        if (e->change != LEASE_RELEASED) {
            continue;
        }
        e->turn.ended_ms = e->wall_ms;
        uint32_t grant = find(t, i, LEASE_GRANTED, &e->turn);
        while (grant < t->events_count && t->events[grant].turn.state != TURN_HOLDS) {
            grant = find(t, grant + 1, LEASE_GRANTED, &e->turn);
        }
        if (grant < t->events_count) {
            t->events[grant].turn.ended_ms = e->wall_ms;
            t->events[grant].turn.state = e->turn.state;
            e->matched = true;
        }
    }
}

static uint64_t begun_ms(const struct timeline_turn *turn)
{
    return turn->asked_ms != 0 ? turn->asked_ms : turn->granted_ms;
}

static void insert_turn(struct timeline *t, const struct timeline_turn *turn)
{
    assert(t->turns_count < TIMELINE_TURNS);
    uint32_t at = t->turns_count++;
    for (; at > 0 && begun_ms(&t->turns[at - 1]) < begun_ms(turn); at--) {
        t->turns[at] = t->turns[at - 1];
    }
    t->turns[at] = *turn;
}

/* Adds a present claim that began before all the events. */
static void add_claim(struct timeline *t, const struct lease_claim *claim)
{
    struct timeline_turn turn = turn_of(claim->session, claim->token, claim->principal);
    turn.state = claim->held ? TURN_HOLDS : TURN_WAITS;
    *(claim->held ? &turn.granted_ms : &turn.asked_ms) = claim->since_wall_ms;
    for (uint32_t i = 0; i < t->turns_count; i++) {
        const struct timeline_turn *known = &t->turns[i];
        if (known->session == turn.session &&
            (claim->held ? known->token == turn.token : known->asked_ms == turn.asked_ms)) {
            return;
        }
    }
    insert_turn(t, &turn);
}

void timeline_finish(struct timeline *t, const struct lease_claim *claims, uint32_t count,
                     bool (*still_waits)(void *context, uint64_t session, uint64_t since_ms),
                     void *context)
{
    uint32_t oldest_wait = 0;
    for (uint32_t i = 0; i < t->events_count; i++) {
        struct timeline_event *e = &t->events[i];
        if (e->change == LEASE_CONTENDED) {
            const bool waits = still_waits(context, e->turn.session, e->wall_ms);
            e->turn.asked_ms = e->wall_ms;
            e->turn.state = waits ? TURN_WAITS : TURN_GAVE_UP;
            oldest_wait = waits ? i + 1 : oldest_wait;
        }
    }
    match_waits(t, oldest_wait);
    match_releases(t);
    for (uint32_t i = 0; i < t->events_count; i++) {
        if (!t->events[i].matched) {
            insert_turn(t, &t->events[i].turn);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!claims[i].delayed) {
            add_claim(t, &claims[i]);
        }
    }
}

bool timeline_shorten(struct timeline *t)
{
    const uint32_t count = t->turns_count;
    uint32_t holders = 0, waiters = 0, gave_up = 0, past = 0;
    for (uint32_t i = 0; i < count; i++) {
        holders += t->turns[i].state == TURN_HOLDS;
        waiters += t->turns[i].state == TURN_WAITS;
    }
    t->turns_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct timeline_turn *turn = &t->turns[i];
        if (turn->state == TURN_HOLDS     ? holders-- <= TIMELINE_HOLDERS
            : turn->state == TURN_WAITS   ? waiters-- <= TIMELINE_WAITERS
            : turn->state == TURN_GAVE_UP ? ++gave_up <= TIMELINE_GAVE_UP
                                          : ++past <= TIMELINE_PAST) {
            t->turns[t->turns_count++] = *turn;
        }
    }
    return t->turns_count < count;
}
