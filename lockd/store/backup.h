/* SPDX-License-Identifier: Apache-2.0
 *
 * backup.h -- reads a file that `lockctl backup` has written.
 *
 * `lockd restore` and `lockctl backup --verify` share this code, so they refuse the same files.
 * It uses nothing else of the store.  docs/internals/storage.md describes the format.
 *
 * The rows of the table `backup`:
 *
 *     cell, cell_id           the cell's name and id
 *     slot, position          the last command that the state includes
 *     digest, members_number  of the state, and of the list of members there
 *     revision, made_ms       the state's revision, and the Unix time of the backup
 *     rows, total             the number of rows, and the sum of the pieces' checksums
 *     level, lockd            the cell's level if known, and the version of lockctl
 *     maybe_old               1: no master confirmed that the state has all earlier writes
 *     group_backup            only in a backup of a whole group: the id that its files share
 *     checksum                XXH3 of the whole file in chunks of 64 KiB, each seeded with the
 *                             hash of the one before, with zeros in place of its own digits
 *
 * `lockd restore` ignores `checksum`.  A backup before 0.4.0 has none, so `lockctl backup --verify`
 * runs SQLite's integrity check instead, and compares the files in `nodes` with the state.
 */
#ifndef LOCKD_STORE_BACKUP_H
#define LOCKD_STORE_BACKUP_H

#include <sqlite3.h>

#include "lockd/store/store.h"

/* The versions of the format.  The files of a group backup have their own, so that a build refuses
 * them if it would restore them with the addresses of the live group. */
enum { BACKUP_VERSION = 1, BACKUP_VERSION_GROUP = 2 };

struct backup_input {
    const char *name; /* For messages. */
    sqlite3 *db;
    int fd;               /* Of the same file, which is a regular one. */
    uint64_t size;        /* In bytes. */
    uint64_t stated_size; /* According to the file's header. */
    uint32_t version;     /* Of the format. */
};

/* Opens `file`, which it borrows; "-" is standard input.  A pipe is copied to a scratch file.
 * STORE_DAMAGED: it isn't a backup.  STORE_IO: see errno.  Close `ret_input` in any case. */
enum store_rc backup_input_open(struct backup_input *ret_input, const char *file,
                                char *ret_detail, size_t detail_size);

/* See store_backup_read(). */
enum store_rc backup_input_read(const struct backup_input *input,
                                struct store_backup *ret_backup,
                                bool (*visit)(void *context, const struct lease_row *row),
                                void *context, char *ret_detail, size_t detail_size);

/* Returns the id of the group backup to which the file belongs; 0: it is a backup of one cell. */
uint64_t backup_input_group_id(const struct backup_input *input);
void backup_input_close(struct backup_input *input);

/* sqlite3_open_v2(), but no name is a URI or stands for memory.  If it fails, `ret_db` is NULL.
 */
int backup_open_named(const char *file, int sqlite_flags, sqlite3 **ret_db);

/* Opens an empty database in a private file that has no name, so nothing can leave it behind.
 * The file is in the first of $TMPDIR, /var/tmp, /tmp and /dev/shm that is writable.  Returns
 * another descriptor of it, to be closed after the database; -1: see errno. */
int backup_scratch_open(int sqlite_flags, sqlite3 **ret_db);

/* Writes the rest of `from` to `to`, but at most `size_max` bytes.  False: see errno. */
bool backup_copy(int from, int to, uint64_t size_max);

/* The bytes of a column, valid until the statement's next step. */
struct bytes backup_column(sqlite3_stmt *stmt, int index);

#endif
