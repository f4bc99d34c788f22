/* SPDX-License-Identifier: Apache-2.0
 *
 * crowd.c -- see crowd.h.
 */
#include "lockd/clients/crowd.h"

static void advance(struct crowd *crowd, uint64_t now_ms)
{
    const uint64_t interval = now_ms / CROWD_INTERVAL_MS + 1; /* A new member has 0. */
    if (interval > crowd->interval) {
        *crowd = (struct crowd){.interval = interval,
                                .active = interval == crowd->interval + 1 ? crowd->senders : 0};
    }
}

void crowd_on_input(struct crowd *crowd, struct crowd_member *member, uint64_t now_ms)
{
    advance(crowd, now_ms);
    if (member->interval != crowd->interval) {
        *member = (struct crowd_member){.interval = crowd->interval};
        crowd->senders++;
    }
    if (!member->waits) {
        member->waits = true;
        crowd->waiting++;
    }
}

void crowd_on_output(struct crowd *crowd, struct crowd_member *member)
{
    if (member->waits && member->interval == crowd->interval) {
        member->waits = false;
        crowd->waiting--;
    }
}

struct crowd_count crowd_count(struct crowd *crowd, uint64_t now_ms)
{
    advance(crowd, now_ms);
    const uint32_t ready = crowd->active > crowd->waiting ? crowd->active - crowd->waiting : 0;
    return (struct crowd_count){.active = crowd->active, .ready = ready};
}
