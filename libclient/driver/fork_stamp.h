/* SPDX-License-Identifier: Apache-2.0
 *
 * fork_stamp.h -- distinguishes a forked child from the process that set a stamp.
 *
 * A stamp holds the identity of the process that set it, so a check needs no system call.  Two
 * mechanisms change the identity in a child, because each of them misses some children:
 *
 *   - The kernel clears the identity's page (MADV_WIPEONFORK), but not before Linux 4.14 or under
 *     qemu.
 *   - A pthread_atfork() handler renews the identity, but not after clone() or _Fork().
 */
#ifndef LIBCLIENT_DRIVER_FORK_STAMP_H
#define LIBCLIENT_DRIVER_FORK_STAMP_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct fork_stamp {
    uint64_t process;
};

extern _Atomic uint64_t *_Atomic fork_stamp_process; /* Only for fork_stamp_is_set(). */

/* Sets a new stamp.  False: out of memory. */
bool fork_stamp_init(struct fork_stamp *ret_stamp);

void fork_stamp_set(struct fork_stamp *stamp);
void fork_stamp_clear(struct fork_stamp *stamp);

/* Whether this process has set the stamp. */
static inline bool fork_stamp_is_set(const struct fork_stamp *stamp)
{
    return stamp->process == atomic_load_explicit(fork_stamp_process, memory_order_relaxed);
}

#endif
