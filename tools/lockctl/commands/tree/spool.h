/* SPDX-License-Identifier: Apache-2.0
 *
 * spool.h -- an unnamed file in TMPDIR, to which import copies what it can't read twice.
 *
 * The file never takes more than 16 GiB, and leaves some of the space that was free when it was
 * created.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_SPOOL_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_SPOOL_H

#include "tools/lockctl/commands/tree/archive_library.h"

#include <stdint.h>

struct spool {
    int fd; /* Below 0: it isn't open. */
    uint64_t size, size_max;
    bool failed; /* The fault is TMPDIR's, not the archive's. */
};

/* If a function here returns false, it has written the reason to `why`. */
bool spool_open(struct spool *s, char why[ARCHIVE_WHY_MAX]);
bool spool_append(struct spool *s, const void *data, size_t size, char why[ARCHIVE_WHY_MAX]);
void spool_close(struct spool *s);

#endif
