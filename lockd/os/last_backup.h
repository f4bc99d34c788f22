/* SPDX-License-Identifier: Apache-2.0
 *
 * last_backup.h -- remembers when the newest good backup was made.
 *
 * lockctl reports a backup once it is verified and on disk.  The time is kept in the file
 * `last-backup` in data_dir, which a thread writes, so the caller never waits for the disk.  If
 * that write is lost, the backup only seems older after a restart.  All times are Unix times.
 */
#ifndef LOCKD_OS_LAST_BACKUP_H
#define LOCKD_OS_LAST_BACKUP_H

#include <stdint.h>

struct last_backup;

/* Reads the file, if there is one.  NULL: out of memory. */
struct last_backup *last_backup_open(const char *data_dir);

/* Notes a backup that was made `age_ms` ago, unless a newer one is known. */
void last_backup_note(struct last_backup *b, uint64_t now_ms, uint64_t age_ms);

/* At most `now_ms`; 0: no backup is known.  A time in the future doesn't count, because a wrong
 * clock has produced it, and it would hide that backups have stopped. */
uint64_t last_backup_ms(const struct last_backup *b, uint64_t now_ms);

/* Waits for the last write.  Takes NULL. */
void last_backup_close(struct last_backup *b);

#endif
