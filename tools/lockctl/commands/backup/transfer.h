/* SPDX-License-Identifier: Apache-2.0
 *
 * transfer.h -- the progress of one snapshot from a replica into a file.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_BACKUP_TRANSFER_H
#define TOOLS_LOCKCTL_COMMANDS_BACKUP_TRANSFER_H

#include "tools/lockctl/client/cell_calls.h"
#include "tools/lockctl/commands/backup/file.h"

/* To begin with a new snapshot, set `file` and the cell's name and id, and zero the rest. */
struct transfer {
    struct backup_file *file;         /* Borrowed. */
    struct backup_facts facts;        /* Of the snapshot; slot 0: no piece of it has come yet. */
    struct paxos_cursor next; /* Where the next piece begins; empty after the last. */
    uint64_t bytes;                   /* Received of this snapshot. */
};

/* Returns the request for the next piece. */
struct wire_request transfer_request(const struct transfer *t);

/* Is it the requested piece, and of the same snapshot as the earlier ones?  Takes NULL. */
bool transfer_expects(const struct transfer *t, const struct wire_snapshot_piece *piece);

/* Adds the expected piece to the file.  A first piece replaces the rows that the file has. */
bool transfer_store(struct transfer *t, const struct wire_snapshot_piece *piece,
                    char ret_why[BACKUP_WHY_MAX]);

#endif
