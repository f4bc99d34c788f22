/* SPDX-License-Identifier: Apache-2.0
 *
 * new_file.h -- writes a file under a temporary name until it is complete.
 *
 * If lockctl fails, or a signal ends it, the temporary file is deleted, and an older file of
 * the same name stays.  There can be one such file at a time.
 */
#ifndef TOOLS_LOCKCTL_OS_NEW_FILE_H
#define TOOLS_LOCKCTL_OS_NEW_FILE_H

#include <stdbool.h>
#include <sys/types.h>

struct new_file {
    int fd;
    char *path;
    char *temporary; /* Beside `path`; NULL: there is no unfinished file. */
};

/* Creates the temporary file.  `mode` is for open(2).  Returns false, with errno set, on
 * failure. */
bool new_file_begin(struct new_file *f, const char *path, mode_t mode);
/* Changes `path` to a different name in the same folder.  Returns false, with errno set, on
 * failure. */
bool new_file_rename(struct new_file *f, const char *path);
/* Syncs the file, and then gives it its name.  Returns false, with errno set, on failure. */
bool new_file_publish(struct new_file *f);
/* Closes the file, and deletes it unless it was published.  Also accepts a zeroed struct. */
void new_file_end(struct new_file *f);

#endif
