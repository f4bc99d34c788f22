/* SPDX-License-Identifier: Apache-2.0
 *
 * invalid.h -- records why a call is LOCKD_E_INVALID, for lockd_invalid_reason().
 *
 * Each thread has one reason, as it has one errno.  The library only writes it, so no decision
 * depends on it.  A reason begins with the argument or member as lockd.h spells it, and repeats no
 * value that could be a secret.
 */
#ifndef LIBCLIENT_SHARED_INVALID_H
#define LIBCLIENT_SHARED_INVALID_H

#include "libclient/lockd.h"

enum { INVALID_REASON_MAX = 576 }; /* With the NUL.  A longer reason is cut. */

/* Sets the calling thread's reason to `prefix` and `reason`, which may be the current reason. */
void invalid_record(const char *prefix, const char *reason);

static inline enum lockd_rc invalid(const char *reason)
{
    invalid_record(/* prefix= */ "", reason);
    return LOCKD_E_INVALID;
}

#define INVALID_NULL(argument) invalid(#argument " must not be NULL")

/* Returns `rc`.  If that is LOCKD_E_INVALID, and its reason begins with a member, puts the path of
 * the member's structure before it, such as "op->". */
static inline enum lockd_rc invalid_within(const char *path, enum lockd_rc rc)
{
    if (rc == LOCKD_E_INVALID) {
        invalid_record(path, lockd_invalid_reason());
    }
    return rc;
}

#endif
