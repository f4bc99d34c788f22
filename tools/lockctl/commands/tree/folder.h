/* SPDX-License-Identifier: Apache-2.0
 *
 * folder.h -- the local folder into which a tree is exported.
 *
 * A file is written under a temporary name in the same folder, and then renamed.  So it is
 * never incomplete under its own name.  Symbolic links below the folder are not followed, so
 * nothing is written outside it.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_FOLDER_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_FOLDER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The name of an unfinished file.  The next export overwrites it. */
#define FOLDER_UNFINISHED ".lockctl-unfinished"
/* A directory at the top of a folder whose export is running, or has failed.  It has an empty
 * directory for each such source, and no file, which programs would take for an exported one. */
#define FOLDER_PARTIAL ".lockctl-partial-export"
/* The file that has the content of the directory in which it is.  Archives have it, too. */
#define FOLDER_CONTENT ".lockctl-directory"

/* Whether `name` is the last component of the path. */
bool folder_is_named(const char *path, const char *name);

/* Opens or creates the folder, and locks it against other exports.  Close the descriptor to
 * release the lock.  Returns -1, with errno set, on failure; EWOULDBLOCK means that the folder
 * is locked. */
int folder_open(const char *path);

/* Creates a directory and its missing parents.  Returns false, with errno set, on failure. */
bool folder_add_directory(int folder, const char *path);

/* Adds or removes the mark in FOLDER_PARTIAL for `source`, a path in the cell.  Returns false, with
 * errno set, on failure. */
bool folder_set_partial(int folder, const char *source, bool is_partial);

/* Whether the folder has this file, with the same content. */
bool folder_has(int folder, const char *path, uint64_t size, uint64_t checksum);

/* Returns true if the file system takes `path` for an entry with a different name, as one that
 * ignores case does.  `*listings` is a cache that starts as NULL; pass the paths in the order of
 * ls -r, and free the cache with folder_forget(). */
struct folder_listing;
bool folder_has_alias(int folder, const char *path, struct folder_listing **listings);
void folder_forget(struct folder_listing **listings);

/* Writes a file, and creates its missing parents.  Returns false, with errno set, on
 * failure. */
bool folder_write(int folder, const char *path, const void *content, size_t size,
                  uint64_t modified_ms);

#endif
