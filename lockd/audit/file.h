/* SPDX-License-Identifier: Apache-2.0
 *
 * file.h -- the file of the audit log: whole lines are appended, and its size is limited.
 *
 *     FILE      grows up to `bytes_max`, then becomes
 *     FILE.1    which replaces the one before
 *
 * All functions may wait for the disk.  Those that can fail write the reason to `ret_reason`.
 */
#ifndef LOCKD_AUDIT_FILE_H
#define LOCKD_AUDIT_FILE_H

#include "lockd/config/config.h"

enum { AUDIT_REASON_MAX = 160 };

struct audit_file {
    char path[CONFIG_PATH_MAX];
    uint64_t bytes_max; /* Must have room for the longest line. */
    uint64_t size;
    _Atomic uint64_t free_min; /* With less free space on its disk, writes fail. */
    int fd;
};

/* Can files be made and renamed in the folder of this path?  Changes nothing. */
bool audit_file_check(const char *path, char ret_reason[AUDIT_REASON_MAX]);

/* Opens the file, or makes it.  Ends its last line, if a crash has left that incomplete. */
bool audit_file_open(struct audit_file *f, const char *path, uint64_t bytes_max,
                     char ret_reason[AUDIT_REASON_MAX]);
void audit_file_close(struct audit_file *f);

/* Opens the path again, because the file may have been renamed.  If that fails, the old file
 * stays open.  `ret_changed`: another file is open now. */
bool audit_file_reopen(struct audit_file *f, bool *ret_changed,
                       char ret_reason[AUDIT_REASON_MAX]);

/* Appends up to `size` bytes of lines.  Returns how many it has written; 0: it has failed.  The
 * next call must begin with the rest, unless another file was opened. */
size_t audit_file_write(struct audit_file *f, const char *lines, size_t size,
                        char ret_reason[AUDIT_REASON_MAX]);

#endif
