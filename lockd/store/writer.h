/* SPDX-License-Identifier: Apache-2.0
 *
 * writer.h -- the only thread that uses the store.
 *
 *     loop:    writer_put() ---> queue ---> one transaction, one sync
 *              writer_poll() <-- wake() <-- "durable up to ticket n"
 *
 * Group commit: the thread writes everything that has queued since its last sync as one
 * transaction.  So all batches that arrive during one sync share the next.  A checkpoint of the
 * changed rows has a transaction of its own, after the log rows of its batch.  Log rows that have
 * queued meanwhile go before the next checkpoint.  So the loop never waits for a disk, and a vote
 * waits for one checkpoint at most, besides a read or a step of maintenance.
 *
 * A snapshot that other replicas read here stays open between their reads.  If a replica needs
 * a newer one, it gets that when the open one hasn't been read for a while.
 *
 * All functions must be called on the loop's thread.  Only writer_stop() waits for the disk.
 */
#ifndef LOCKD_STORE_WRITER_H
#define LOCKD_STORE_WRITER_H

#include "lockd/store/store.h"
#include "paxos/base/histogram.h"

enum {
    WRITER_QUEUE_BATCHES = 1024,           /* Queued batches at which writer_full() is true. */
    WRITER_QUEUE_BYTES = 64 * 1024 * 1024, /* Queued bytes at which writer_full() is true. */
    WRITER_COMMIT_BYTES = 8 * 1024 * 1024, /* Log bytes in a transaction; one batch at least. */
    WRITER_IDLE_MS = 50,                   /* Without work for this long: idle WAL checkpoint. */
    WRITER_SCRUB_ROWS = 1024,              /* Checked for damage in a second. */
    WRITER_SCRUB_SLICE = 64,               /* Checked at once, while a vote may wait. */
    WRITER_SCRUB_PAUSE_MS = 600000,        /* Between two rounds, so that a disk can rest. */
    /* A snapshot ends when it hasn't been read for this long. */
    WRITER_SNAPSHOT_MS = 10000,
    /* A snapshot ends after this time already if a replica needs a newer one. */
    WRITER_SNAPSHOT_BUSY_MS = 2000,
    WRITER_SPACE_MS = 1000,   /* Interval between checks of the files and the free space. */
    WRITER_FAILURE_MAX = 512, /* Bytes of the failure text, with its NUL. */
    /* The free space is also checked after this much log, because a fast disk can fill between
     * two of the regular checks. */
    WRITER_SPACE_BYTES = 16 * 1024 * 1024,
};

struct store_writer; /* `struct writer` is the cursor of bytes.h. */

/* Starts the thread, which owns the store until writer_stop() returns.  Then the caller must
 * close the store.  The thread calls `wake(context)` whenever writer_poll() has news.
 * `wake` must be quick and thread-safe, as ev_async_send() is.  NULL: the thread could not
 * be started. */
struct store_writer *writer_new(struct store *store, void (*wake)(void *context),
                                void *context);

/* Queues a copy of the batch.  Its set is borrowed instead, until a later report has no
 * `sets_queued`, or writer_stop() returns.  Batches become durable in the order in which they
 * were queued.  After a failure, further batches are dropped, and are never reported as
 * durable. */
void writer_put(struct store_writer *w, const struct store_batch *batch);

/* Backpressure: if this is true, take no requests until it is false after a wake.  A batch is
 * queued all the same, because a vote can't be taken back once it is cast.  The window of paxos
 * limits how much that can be. */
bool writer_full(struct store_writer *w);

/* Queues a read of the log, which sees all batches queued before it. */
void writer_read_log(struct store_writer *w, const struct paxos_wanted *wanted);

/* Queues a read of a piece of a snapshot, which sees all batches and checkpoints queued before it.
 * The result has the same `tag`.  Its slot is 0 if there is no such piece now; retry in a
 * moment. */
void writer_read_part(struct store_writer *w, const struct paxos_part_wanted *wanted,
                      uint64_t tag);

/* A finished read.  It and everything it points to are valid until writer_read_done(). */
struct writer_read {
    struct writer_read *next;
    struct paxos_log_read answer; /* Consecutive entries; none: no longer in the log. */

    bool is_part; /* A piece of a snapshot, in the fields below; else `answer`. */
    uint64_t tag;
    struct paxos_part_wanted wanted;
    struct paxos_part part;
};

/* The progress since writer_new().  Numbers are totals.  `reads` are those finished since the
 * last poll, and belong to the caller. */
struct writer_report {
    uint64_t ticket;       /* All tickets up to here are durable; 0: none yet. */
    uint64_t applied_slot; /* The newest durable set; 0: none yet. */
    uint32_t sets_queued;  /* Not yet durable; they may have the same `applied_slot`. */
    bool failed;           /* Final: stop the replica, answer nothing more. */
    char failure[WRITER_FAILURE_MAX];
    struct writer_read *reads;
    /* The last piece of a snapshot is written: start again from the store.  Batches that were
     * queued after it are not written. */
    bool received;
    /* Damage found since the last poll, by a scan or by a read of a snapshot. */
    struct store_scrub scrub;

    uint64_t free_bytes;     /* That the store can still use; UINT64_MAX: not yet known. */
    uint64_t space_checks;   /* How often that was measured. */
    bool dropped_snapshot;   /* Since the last poll; see store_dropped_snapshot(). */
    uint64_t wal_room;       /* See store_wal_room(). */
    uint64_t commits;        /* Transactions, including sets. */
    uint64_t batches;        /* Batches in these transactions. */
    struct histogram log_commits; /* How long log transactions took, with their syncs. */
    uint64_t log_commit_us;       /* The last of these. */
    uint64_t queued_bytes; /* Queued and not yet written. */
};

void writer_poll(struct store_writer *w, struct writer_report *ret_report);
void writer_read_done(struct writer_read *read); /* Takes NULL. */

/* Writes everything that is queued, ends the thread and frees everything, including reads not
 * yet polled.  After this returns, `wake` isn't called any more.  False: something could not be
 * written.  Takes NULL. */
bool writer_stop(struct store_writer *w);

#endif
