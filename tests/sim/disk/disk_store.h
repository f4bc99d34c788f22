/* SPDX-License-Identifier: Apache-2.0
 *
 * disk_store.h -- a replica's real store, as in the daemon: SQLite on a simulated
 * drive that fails on request.
 *
 * The platter in memory has what was reported to the replica as durable.  At each
 * start the store is read and compared with it.  Both must be equal, except that the
 * store may also have the whole transaction that a crash interrupted.
 */
#ifndef TESTS_SIM_DISK_DISK_STORE_H
#define TESTS_SIM_DISK_DISK_STORE_H

#include "tests/sim/disk/disk.h"
#include "tests/unit/lockd/store/drive.h"

struct disk_store {
    char folder[64];
    struct drive *drive;
    struct store *store; /* NULL: no process has it open. */
    struct rng rng;
    struct disk_job *interrupted; /* The jobs in progress when the process died. */
    long write_calls;             /* Calls to the drive that the last transaction needed. */
    bool failed;                  /* A call has failed, so the process must end. */
    bool struck;                  /* Its files were damaged since the last start. */
    bool latent;                  /* Earlier damage may remain where a start doesn't read. */
    bool low_space;               /* As last reported to the replica. */
    uint64_t idle_since_us;
    uint64_t part_read_us; /* When a snapshot's part was last read. */
};

/* Creates a store as `lockd init` does. */
struct disk_store *disk_store_new(struct world *w, const struct disk *d,
                                  const struct paxos_hard *hard);

/* ------------------------------------------------------------ disk_damage.c */

/* Flip a bit of the store, and overwrite a page with another one.  They return false if they
 * found no suitable place. */
bool disk_damage_flip(struct world *w, struct disk *d);
bool disk_damage_misplace(struct world *w, struct disk *d);

#endif
