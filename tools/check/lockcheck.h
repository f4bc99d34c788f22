/* SPDX-License-Identifier: Apache-2.0
 *
 * lockcheck.h -- the record of calls that lockcheck reads.
 */
#ifndef TOOLS_CHECK_LOCKCHECK_H
#define TOOLS_CHECK_LOCKCHECK_H

#include "paxos/base/hash_table.h"
#include "tools/check/application.h"

#include <stdio.h>

struct recording {
    struct application_op *ops; /* A write that depends on a lock has two. */
    uint32_t count, capacity;
    uint32_t calls;
    struct hash_table words; /* Names and values, each stored once. */
};

/* Reads all lines.  False: `ret_error` names the invalid line and the reason. */
bool recording_read(struct recording *recording, FILE *file, char *ret_error,
                    size_t error_size);
void recording_free(struct recording *recording);

#endif
