/* SPDX-License-Identifier: Apache-2.0
 *
 * archive_target.h -- the tar archive into which a tree is exported: a file, or standard
 * output.
 *
 * The same entries always give the same bytes.  Memory doesn't grow with their number.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_ARCHIVE_TARGET_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_ARCHIVE_TARGET_H

#include "tools/lockctl/commands/tree/archive_file.h"

struct archive_target;

/* Whether the path names an archive.  Sets `*ret_filter` to its compression, or NULL. */
bool archive_target_is_named(const char *path, const char **ret_filter);

/* Begins an archive, or returns NULL on failure.  `path` may be "-".  All functions write the
 * reason for a failure to `why`, which must outlive the result. */
struct archive_target *archive_target_begin(const char *path, char why[ARCHIVE_WHY_MAX]);
bool archive_target_add(struct archive_target *t, const struct archived *entry,
                        const void *content);
/* Writes the end of the archive, and gives the file its name.  `is_partial`: the export has failed
 * for some nodes. */
bool archive_target_finish(struct archive_target *t, bool is_partial);
/* Frees the writer, and deletes the file unless it is finished.  Takes NULL. */
void archive_target_end(struct archive_target *t);

#endif
