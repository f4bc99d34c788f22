/* SPDX-License-Identifier: Apache-2.0
 *
 * invalid.c -- see invalid.h.
 */
#include "libclient/shared/invalid.h"

#include <stdio.h>
#include <string.h>

/* Not empty, also because mold 1.10 can link a program wrongly if all of its thread-local data is
 * zero. */
static _Thread_local char last_reason[INVALID_REASON_MAX] = "no call has been invalid";

void invalid_record(const char *prefix, const char *reason)
{
    char joined[INVALID_REASON_MAX];
    snprintf(joined, sizeof joined, "%s%s", prefix, reason);
    memcpy(last_reason, joined, strlen(joined) + 1);
}

const char *lockd_invalid_reason(void)
{
    return last_reason;
}
