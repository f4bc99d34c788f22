/* SPDX-License-Identifier: Apache-2.0
 *
 * recent.h -- the refusals that were logged recently.
 *
 * A refused client or replica tries again, often many times a second.  One line a minute is
 * enough.
 */
#ifndef LOCKD_OS_RECENT_H
#define LOCKD_OS_RECENT_H

#include "lockd/config/address.h"

enum {
    RECENT_MAX = 32,   /* Refusals that are recorded. */
    RECENT_MS = 60000, /* Interval for logging the same refusal again. */
    RECENT_REASON_MAX = 256,
};

struct recent {
    struct {
        char who[ADDRESS_MAX];
        char reason[RECENT_REASON_MAX];
        uint64_t logged_ms; /* 0: this entry is free. */
    } entries[RECENT_MAX];
};

/* Was the same refusal logged recently?  If not, records it as logged now. */
bool recent_was_logged(struct recent *recent, uint64_t now_ms, const char *who,
                       const char *reason);

/* The same for the host of `address`, because a client has a different port each time. */
bool recent_was_logged_from(struct recent *recent, uint64_t now_ms, const char *address,
                            const char *reason);

#endif
