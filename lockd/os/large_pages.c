/* SPDX-License-Identifier: Apache-2.0
 *
 * large_pages.c -- see large_pages.h.
 */
#include "lockd/os/large_pages.h"

#include <malloc.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    PAGE_BYTES = 2 * 1024 * 1024,
    LARGE_BYTES = 64 * 1024 * 1024, /* Growth from which a heap counts as large. */
    STEP_BYTES = 64 * 1024 * 1024,
    SMALL_STEP_BYTES = 256 * 1024,
    /* Setting the step ends the C library's own adaptation of this value.  Larger blocks come
     * from the kernel, and return to it. */
    MMAP_BYTES = 4 * 1024 * 1024,
};

static bool is_large;

/* Also limits the free memory at the end of each thread's arena to two steps. */
static bool grow_in_steps_of(int bytes)
{
#ifdef __GLIBC__
    return getenv("GLIBC_TUNABLES") == NULL && mallopt(M_TOP_PAD, bytes) == 1 &&
           mallopt(M_TRIM_THRESHOLD, 2 * bytes) == 1 && mallopt(M_MMAP_THRESHOLD, MMAP_BYTES) == 1;
#else
    (void)bytes;
    return false;
#endif
}

/* Such a limit counts the untouched part of a step too, in the heap and in each thread's arena, and
 * malloc() fails if a whole step doesn't fit. */
static bool is_address_space_limited(void)
{
    struct rlimit data, all;
    return getrlimit(RLIMIT_DATA, &data) != 0 || data.rlim_cur != RLIM_INFINITY ||
           getrlimit(RLIMIT_AS, &all) != 0 || all.rlim_cur != RLIM_INFINITY;
}

void large_pages_trim_heap(void)
{
#ifdef __GLIBC__ /* musl returns free memory at once. */
    (void)malloc_trim(0);
#endif
}

void large_pages_merge_free_blocks(void)
{
#ifdef __GLIBC__
    enum { UNCACHED_BYTES = 4096 };
    void *volatile block = malloc(UNCACHED_BYTES);
    free(block);
#endif
}

void large_pages_trim_small_heap(void)
{
    if (!is_large && grow_in_steps_of(SMALL_STEP_BYTES)) {
        large_pages_trim_heap();
    }
}

void large_pages_grow_heap(void)
{
    static uintptr_t done; /* The address up to which the heap has been prepared. */
    static bool refused;
    const uintptr_t end = (uintptr_t)sbrk(0);
    if (done == 0 || end < done) {
        done = end;
    }
    if (refused || end - done < (is_large ? PAGE_BYTES : LARGE_BYTES)) {
        return;
    }
    is_large = is_large || (!is_address_space_limited() && grow_in_steps_of(STEP_BYTES));
    refused = !is_large;
    const uintptr_t from = (done + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
    const uintptr_t to = end / PAGE_BYTES * PAGE_BYTES;
    if (is_large && to > from) {
        /* Where the kernel gives them only on request.  If that fails, small pages will do. */
        (void)madvise((void *)from, to - from, MADV_HUGEPAGE);
        done = to;
    }
}
