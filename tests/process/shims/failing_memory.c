/* SPDX-License-Identifier: Apache-2.0
 *
 * failing_memory.c -- one allocation fails, in a process with this library in LD_PRELOAD.
 *
 * LOCKD_TEST_ALLOCATION is its number, from 1.
 */
#include <errno.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>

/* Those of glibc; dlsym() would allocate memory itself. */
void *__libc_malloc(size_t size);
void *__libc_calloc(size_t count, size_t size);
void *__libc_realloc(void *memory, size_t size);

static atomic_long allocations;
static long failing; /* 0: not read yet. */

static bool fails(void)
{
    if (failing == 0) {
        const char *number = getenv("LOCKD_TEST_ALLOCATION");
        failing = number != NULL ? atol(number) : -1;
    }
    const bool now = ++allocations == failing;
    if (now) {
        errno = ENOMEM;
    }
    return now;
}

void *malloc(size_t size)
{
    return fails() ? NULL : __libc_malloc(size);
}

void *calloc(size_t count, size_t size)
{
    return fails() ? NULL : __libc_calloc(count, size);
}

void *realloc(void *memory, size_t size)
{
    return fails() ? NULL : __libc_realloc(memory, size);
}
