/* SPDX-License-Identifier: Apache-2.0
 *
 * headroom.h -- how much more memory this process can use.
 *
 * The kernel kills a process when its cgroup or the machine has no memory left.  All replicas
 * hold the same state, so they would die together.  A replica that knows its headroom can
 * report it in time.
 */
#ifndef LOCKD_OS_HEADROOM_H
#define LOCKD_OS_HEADROOM_H

#include <stdint.h>

struct headroom {
    uint64_t limit; /* Bytes that this process could use if nothing else ran. */
    uint64_t free;  /* Bytes that it can still use now. */
};

/* The least of what the machine, each cgroup of this process, and `configured` allow.
 * `configured` limits the process itself; 0: it doesn't.  Files are read below `root`, which is
 * "" except in tests.  What can't be read doesn't count. */
struct headroom headroom_read(const char *root, uint64_t configured);

/* How much must stay free, so that buffers and the master's other work have room. */
uint64_t headroom_reserve(uint64_t limit);

#endif
