/* SPDX-License-Identifier: Apache-2.0
 *
 * json_memory.h -- prevents incomplete JSON if memory runs out.
 *
 * jansson's functions fail quietly then: an object lacks members, or nothing is printed, and
 * the subcommand succeeds.  With this allocator, lockctl exits instead.
 */
#ifndef TOOLS_LOCKCTL_OUTPUT_JSON_MEMORY_H
#define TOOLS_LOCKCTL_OUTPUT_JSON_MEMORY_H

#include "tools/lockctl/lockctl.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

static inline void *json_allocate_or_exit(size_t size)
{
    void *memory = malloc(size);
    if (memory == NULL && size > 0) {
        fputs("lockctl: out of memory\n", stderr);
        exit(EXIT_OTHER);
    }
    return memory;
}

/* Installs the allocator.  Memory that jansson already has can still be freed. */
static inline void json_require_memory(void)
{
    json_set_alloc_funcs(json_allocate_or_exit, free);
}

#endif
