/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_clock.c -- see cell_clock.h.
 */
#include "lockd/core/commands/cell_clock.h"

#include "lockd/core/base/core.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    STEP_MS_MIN = 100,
    STEPS_PER_TERM = 4, /* A step is this fraction of the time that the master has served. */
};

bool clock_is_known(const struct service *s)
{
    return LEASE_COMMAND_VERSION - s->versions_back >= LEASE_VERSION_TRANSACTIONS;
}

void clock_begin(struct service *s)
{
    s->clock_begun_ms = s->clock_counted_ms = s->now_ms;
    s->clock_proposed = false;
}

static uint64_t limit_step(uint64_t step_ms)
{
    return min_of(step_ms, LEASE_CLOCK_STEP_MS);
}

/* The time after a master's last step is lost.  So a new master takes short steps, and the
 * clock keeps most of its pace however often the master changes. */
static uint64_t next_step_ms(const struct service *s)
{
    const uint64_t step_ms = (s->clock_counted_ms - s->clock_begun_ms) / STEPS_PER_TERM;
    return step_ms < STEP_MS_MIN ? STEP_MS_MIN : limit_step(step_ms);
}

uint64_t clock_wake_ms(const struct service *s)
{
    return lease_has_timers(s->state) && clock_is_known(s) && !s->clock_proposed
               ? s->clock_counted_ms + next_step_ms(s)
               : UINT64_MAX;
}

bool clock_due(struct service *s, struct lease_command *ret_command)
{
    if (s->now_ms < clock_wake_ms(s)) {
        return false;
    }
    *ret_command = (struct lease_command){
        .type = LEASE_CMD_CLOCK,
        .epoch = s->epoch,
        .clock_ms = lease_clock_ms(s->state) + limit_step(s->now_ms - s->clock_counted_ms),
    };
    s->clock_proposed = true;
    return true;
}

/* The next step counts from here, not from the proposal. A file that was written in between
 * would otherwise lose that time twice. */
void clock_applied(struct service *s)
{
    s->clock_counted_ms = s->now_ms;
    s->clock_proposed = false;
}
