/* SPDX-License-Identifier: Apache-2.0
 *
 * zip_check.h -- compares the two copies that a zip archive has of each header.
 *
 * The format has checksums only for contents.  But names and sizes are stored before each
 * content, and again in the central directory at the end.  libarchive doesn't compare them, and
 * accepts an archive whose central directory is cut off.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_ZIP_CHECK_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_ZIP_CHECK_H

#include "tools/lockctl/commands/tree/archive_library.h"

#include <stdint.h>

struct zip_counts {
    uint64_t files, directories;
};

/* Checks the first `size` bytes of a file.  On success, a reader must find the entries that
 * `ret_counts` counts.  Returns false, with the reason in `why`, if the archive is refused. */
bool zip_check(int fd, uint64_t size, struct zip_counts *ret_counts, char why[ARCHIVE_WHY_MAX]);

#endif
