/* SPDX-License-Identifier: Apache-2.0
 *
 * file_seal.h -- a checksum of all bytes of a backup, stored in the backup.
 *
 * The state's digest covers only what `lockd restore` needs.  The seal shows any other damage
 * too, and with it a disk or a copy that can't be trusted.  It is the value `checksum` in the
 * table `backup`, which fits into the file's second page.  It is computed over the file with
 * BACKUP_SEAL_BLANK instead of the seal, and written there without SQLite.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_BACKUP_FILE_SEAL_H
#define TOOLS_LOCKCTL_COMMANDS_BACKUP_FILE_SEAL_H

#include <stdbool.h>

#define BACKUP_SEAL_BLANK "xxh3:0000000000000000"

/* Replaces the blank with the seal, in a file that SQLite has closed.  Returns false, with
 * errno set, on failure. */
bool backup_seal_write(int fd);

enum backup_seal { SEAL_INTACT, SEAL_BROKEN, SEAL_ABSENT, SEAL_UNREADABLE /* See errno. */ };

enum backup_seal backup_seal_check(int fd);

#endif
