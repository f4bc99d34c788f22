/* SPDX-License-Identifier: Apache-2.0
 *
 * polling.c -- see polling.h.
 */
#include "lockd/os/polling.h"

/* A long yield multiplies the pause by 4, and each window takes a sixteenth off it.  So the
 * pauses grow if more than about one window in twenty has such a yield. */
enum { PAUSE_GROWS = 4, PAUSE_SHRINKS = 16 };

bool polling_begins(struct polling *p, uint64_t now_us, uint64_t expected_us)
{
    if (expected_us >= p->window_us || now_us < p->paused_until_us) {
        return false;
    }
    p->pause_us -= p->pause_us / PAUSE_SHRINKS;
    p->until_us = now_us + p->window_us;
    return true;
}

bool polling_continues(struct polling *p, uint64_t before_us, uint64_t now_us)
{
    if (now_us - before_us >= p->window_us) {
        const uint64_t pause_us = p->pause_us * PAUSE_GROWS;
        p->pause_us = pause_us < POLLING_PAUSE_US_MIN   ? POLLING_PAUSE_US_MIN
                      : pause_us > POLLING_PAUSE_US_MAX ? POLLING_PAUSE_US_MAX
                                                        : pause_us;
        p->paused_until_us = now_us + p->pause_us;
    }
    return now_us < p->until_us;
}
