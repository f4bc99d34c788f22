/* SPDX-License-Identifier: Apache-2.0
 *
 * fork_stamp.c -- see fork_stamp.h.
 */
#include "libclient/driver/fork_stamp.h"

#include <pthread.h>
#include <stddef.h>
#include <sys/mman.h>
#include <unistd.h>

#define NO_PROCESS UINT64_MAX

/* Points to a page that is never freed.  The low half of the identity is the pid.  The high half
 * counts identities, because a process may get the pid of an ancestor that has ended. */
_Atomic uint64_t *_Atomic fork_stamp_process;
static _Atomic uint32_t identities;

/* Renews the process's identity, once in each process, however many threads call this
 * function.  A program's own fork handler may set a stamp before our handler runs, and that
 * stamp must stay set. */
static void identify_process(void)
{
    uint64_t known = *fork_stamp_process;
    const uint32_t pid = (uint32_t)getpid();
    if ((uint32_t)known != pid) {
        const uint64_t identity = (uint64_t)++identities << 32 | pid;
        (void)atomic_compare_exchange_strong(fork_stamp_process, &known, identity);
    }
}

static bool map_page(void)
{
    if (fork_stamp_process != NULL) {
        return true;
    }
    const size_t size = (size_t)sysconf(_SC_PAGESIZE);
    void *page =
        mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, /* fd= */ -1, 0);
    if (page == MAP_FAILED) {
        return false;
    }
    (void)madvise(page, size, MADV_WIPEONFORK);
    _Atomic uint64_t *none = NULL;
    if (!atomic_compare_exchange_strong(&fork_stamp_process, &none, page)) {
        (void)munmap(page, size); /* Another thread was faster. */
    }
    return true;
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

bool fork_stamp_init(struct fork_stamp *ret_stamp)
{
    if (!map_page() || !register_handler()) {
        return false;
    }
    fork_stamp_set(ret_stamp);
    return true;
}

void fork_stamp_set(struct fork_stamp *stamp)
{
    identify_process();
    stamp->process = *fork_stamp_process;
}

void fork_stamp_clear(struct fork_stamp *stamp)
{
    stamp->process = NO_PROCESS;
}
