/* SPDX-License-Identifier: Apache-2.0
 *
 * recent.c -- see recent.h.
 */
#include "lockd/os/recent.h"

#include <stdio.h>
#include <string.h>

bool recent_was_logged(struct recent *recent, uint64_t now_ms, const char *who,
                       const char *reason)
{
    size_t oldest = 0;
    for (size_t i = 0; i < RECENT_MAX; i++) {
        if (recent->entries[i].logged_ms != 0 &&
            now_ms - recent->entries[i].logged_ms < RECENT_MS &&
            strncmp(recent->entries[i].who, who, ADDRESS_MAX - 1) == 0 &&
            strncmp(recent->entries[i].reason, reason, RECENT_REASON_MAX - 1) == 0) {
            return true;
        }
        if (recent->entries[i].logged_ms < recent->entries[oldest].logged_ms) {
            oldest = i;
        }
    }
    snprintf(recent->entries[oldest].who, ADDRESS_MAX, "%s", who);
    snprintf(recent->entries[oldest].reason, RECENT_REASON_MAX, "%s", reason);
    recent->entries[oldest].logged_ms = now_ms;
    return false;
}

bool recent_was_logged_from(struct recent *recent, uint64_t now_ms, const char *address,
                            const char *reason)
{
    char host[ADDRESS_MAX] = "";
    uint16_t port = 0;
    (void)address_split(address, host, &port);
    return recent_was_logged(recent, now_ms, host, reason);
}
