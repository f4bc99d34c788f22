/* SPDX-License-Identifier: Apache-2.0
 *
 * fork_stamp.h -- distinguishes a forked child from the process that set a stamp.
 *
 * A stamp holds the identity of the process that set it, so a check needs no system call.  Two
 * mechanisms make the stamp differ in a child, because each of them misses some children:
 *
 *   - The kernel clears the stamp's page (MADV_WIPEONFORK), but not before Linux 4.14 or under
 *     qemu.
 *   - A pthread_atfork() handler changes the identity, but not after clone() or _Fork().
 */
#ifndef LIBCLIENT_DRIVER_FORK_MARK_H
#define LIBCLIENT_DRIVER_FORK_MARK_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct fork_mark {
    uint64_t process; /* 0: not set. */
};

extern _Atomic uint64_t fork_mark_process; /* Only for fork_mark_is_set(). */

/* Returns a new stamp that is already set, or NULL if out of memory. */
struct fork_mark *fork_mark_new(void);

/* Takes NULL. */
void fork_mark_free(struct fork_mark *mark);

void fork_mark_set(struct fork_mark *mark);
void fork_mark_clear(struct fork_mark *mark);

/* Whether this process has set the stamp. */
static inline bool fork_mark_is_set(const struct fork_mark *mark)
{
    return mark->process == atomic_load_explicit(&fork_mark_process, memory_order_relaxed);
}

#endif
