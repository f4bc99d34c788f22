/* SPDX-License-Identifier: Apache-2.0
 *
 * backup.h -- the requests of lockctl backup to a cell.  Each function prints the reason for a
 * failure.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_BACKUP_BACKUP_H
#define TOOLS_LOCKCTL_COMMANDS_BACKUP_BACKUP_H

#include "tools/lockctl/client/master.h"
#include "tools/lockctl/commands/backup/file_check.h"

struct backup_fetched {
    struct backup_facts facts;
    uint64_t bytes; /* The size of the rows. */
    size_t source;  /* The endpoint that has sent the rows. */
};

/* Adds the rows of a snapshot to `file`.  If no master confirms that the snapshot has all
 * writes acknowledged before the call, this sets `facts.maybe_old`, or with `only_current`
 * fails. */
enum exit_code backup_fetch(struct master *m, struct backup_file *file,
                            bool only_current, struct backup_fetched *ret_fetched);

/* Reports a good backup to the endpoint that has sent it.  A failure doesn't fail the backup.
 */
void backup_report(struct master *m, size_t source, uint64_t age_ms);

/* Reports a good backup of the cell with this id to any of its replicas. */
enum exit_code backup_report_anywhere(struct master *m, const char *cell_id,
                                      uint64_t age_ms);

/* Verifies a file, and prints only a failure. */
enum exit_code backup_verify(const struct lockctl *ctl, const char *file,
                             struct backup_summary *ret_summary);

#endif
