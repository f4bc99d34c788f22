/* SPDX-License-Identifier: Apache-2.0
 *
 * disk.h -- a replica's disk, simulated in memory.  A crash loses all data that was
 * not synced.
 *
 * It works like the daemon's writer.  All queued log batches are committed in one
 * transaction (group commit).  A set of table rows is a transaction of its own, and
 * waits until no log batch is queued.  Reads of the log see all batches that were
 * queued before them.  After a crash, the transaction in progress is there as a
 * whole, or not at all.
 *
 * In full mode the replica also has a real store (disk_store.h).  The memory then
 * has what was reported as durable, and the store must have the same.
 */
#ifndef TESTS_SIM_DISK_DISK_H
#define TESTS_SIM_DISK_DISK_H

#include "lockd/core/service.h"
#include "tests/sim/world/world.h"

/* A row of the state's tables. */
struct disk_row {
    struct bytes key, value; /* One allocation, at key.data. */
};

/* A row of the log. */
struct disk_slot {
    bool present;
    struct paxos_entry entry; /* Its data is owned. */
};

struct disk_table {
    struct disk_row *rows;
    uint32_t count, capacity;
};

/* A copy of the tables that other replicas fetch in parts. */
struct disk_snapshot {
    struct paxos_part head; /* The fields that all parts share.  Slot 0: no snapshot. */
    struct disk_table table;
    uint64_t read_us; /* When a part was last read. */
    uint8_t *data;    /* Of the last part that was read. */
};

/* A snapshot that the replica is receiving. */
struct disk_incoming {
    struct disk_table table;
    uint64_t total;
};

struct disk_job;
struct disk_store;

/* How much of the transaction in progress survives a crash: a random choice, all of its
 * batches, the first half, or nothing. */
enum disk_fate { DISK_CHANCE, DISK_THERE, DISK_HALF, DISK_GONE };

struct disk {
    uint32_t index; /* Of the replica. */

    /* Durable data. */
    uint64_t identity;
    uint64_t incarnation;
    struct paxos_hard hard;
    struct paxos_peers peers;
    paxos_slot chosen_mark;
    uint64_t applied_slot;
    uint32_t applied_position;
    uint64_t digest;
    struct paxos_members applied_members;
    paxos_slot log_base; /* log[0] is this slot. */
    struct disk_slot *log;
    uint32_t log_count, log_capacity;
    struct disk_row *rows; /* By key. */
    uint32_t rows_count, rows_capacity;

    /* Snapshots; a crash drops them. */
    struct disk_snapshot snapshot;
    struct disk_incoming incoming;

    struct disk_job *queue_first, *queue_last;
    struct disk_job *writing; /* The jobs in progress, in order; NULL: idle. */
    bool
        received; /* The last piece of a snapshot is written, and nothing more until a start. */
    uint64_t operation;       /* Number of the last operation that was started. */
    uint64_t stalled_until_us;
    enum disk_fate fate;
    struct rng rng;

    struct disk_store *store; /* NULL unless in full mode. */
};

void disk_start(struct world *w, struct disk *d, uint32_t index);
void disk_stop(struct disk *d);
void disk_remove_files(struct disk *d);

/* Creates the store of a new replica, as `lockd init` does. */
void disk_format(struct world *w, struct disk *d, uint64_t identity,
                 const struct paxos_hard *hard);

/* Prepares the start of a process, which has a new incarnation.  Returns false if it can't
 * start.  The replica then restarts later, or, if the store is damaged, never. */
bool disk_boot(struct world *w, struct disk *d);

/* Queues a copy of the batch. */
void disk_write(struct world *w, struct disk *d, const struct store_batch *batch);

/* Queues a read of the log, and calls replica_log_was_read() when that is done. */
void disk_read_log(struct world *w, struct disk *d, const struct paxos_wanted *wanted);

/* Queues a read of a snapshot's part, and calls replica_part_was_read() when that is done. */
void disk_read_part(struct world *w, struct disk *d, const struct service_part *part);

/* Copy the durable data, and replace it by an old copy, as an operator might do by mistake. Not
 * in full mode.  disk_restore() leaves `copy` empty. */
void disk_copy(const struct disk *d, struct disk *ret_copy);
void disk_restore(struct disk *d, struct disk *copy);
void disk_copy_free(struct disk *copy);

/* Number of jobs in progress. */
uint32_t disk_under_way(const struct disk *d);

/* The process has died. */
void disk_crash(struct world *w, struct disk *d);

/* No operation that starts before `until_us` ends before then. */
void disk_stall(struct disk *d, uint64_t until_us);
void disk_end_stall(struct world *w, struct disk *d); /* Also for a write in progress. */

/* The durable entry of a slot, or NULL. */
const struct paxos_entry *disk_log_at(const struct disk *d, paxos_slot slot);
paxos_slot disk_log_last(const struct disk *d);

#endif
