/* SPDX-License-Identifier: Apache-2.0
 *
 * fork_stamp.c -- see fork_stamp.h.
 */
#include "libclient/driver/fork_stamp.h"

#include <pthread.h>
#include <stddef.h>
#include <sys/mman.h>
#include <unistd.h>

/* The low half is the pid.  The high half counts forks, because a process may get the pid of an
 * ancestor that has ended. */
_Atomic uint64_t fork_stamp_process;

/* Updates the process's identity, once in each process, however many threads call this
 * function.  A program's own fork handler may set a stamp before our handler runs, and that
 * stamp must stay set. */
static void identify_process(void)
{
    const uint64_t known = fork_stamp_process;
    const uint32_t pid = (uint32_t)getpid();
    if ((uint32_t)known != pid) {
        fork_stamp_process = ((known >> 32) + 1) << 32 | pid;
    }
}

/* Threads that race here register the handler twice, which is harmless. */
static bool register_handler(void)
{
    static atomic_bool registered;
    if (!registered &&
        pthread_atfork(/* prepare= */ NULL, /* parent= */ NULL, identify_process) != 0) {
        return false;
    }
    registered = true;
    return true;
}

static size_t page_size(void)
{
    return (size_t)sysconf(_SC_PAGESIZE);
}

struct fork_stamp *fork_stamp_new(void)
{
    if (!register_handler()) {
        return NULL;
    }
    struct fork_stamp *stamp = mmap(NULL, page_size(), PROT_READ | PROT_WRITE,
                                    MAP_PRIVATE | MAP_ANONYMOUS, /* fd= */ -1, 0);
    if (stamp == MAP_FAILED) {
        return NULL;
    }
    (void)madvise(stamp, page_size(), MADV_WIPEONFORK);
    fork_stamp_set(stamp);
    return stamp;
}

void fork_stamp_free(struct fork_stamp *stamp)
{
    if (stamp != NULL) {
        (void)munmap(stamp, page_size());
    }
}

void fork_stamp_set(struct fork_stamp *stamp)
{
    identify_process();
    stamp->process = fork_stamp_process;
}

void fork_stamp_clear(struct fork_stamp *stamp)
{
    stamp->process = 0;
}
