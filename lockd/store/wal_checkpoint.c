/* SPDX-License-Identifier: Apache-2.0
 *
 * wal_checkpoint.c -- commits and checkpoints, in the order on which witness.c relies.
 *
 *     commit        COMMIT, which syncs -> are the files in place? -> witness
 *     checkpoint    witness: "copying" -> copy the WAL, sync the file
 *     generation    checkpoint -> COMMIT of the next stamp -> witness, synced
 *     clean stop    generation, with a closed stamp -> checkpoint -> truncate the WAL
 */
#include "lockd/store/internal.h"

/* SQLite counts a frame that only fills the last sector, and that a crash may cut off. */
static uint32_t synced_frames(const struct store *store)
{
    return store->wal_frames > 0 ? store->wal_frames - 1 : 0;
}

static enum store_rc make_final(struct store *store, enum store_rc rc)
{
    store->failed = store->failed || rc != STORE_OK;
    return rc;
}

enum store_rc store_confirm(struct store *store)
{
    if (!store->watch.on) {
        return STORE_OK; /* A new file, which has no WAL yet. */
    }
    const enum store_rc rc = store_watch_files(store);
    store->wal.frames = synced_frames(store);
    return make_final(store, rc != STORE_OK ? rc
                                            : store_witness_put(store, /* copying= */ false,
                                                                /* sync= */ false));
}

static enum store_rc copy_wal(struct store *store, int mode)
{
    int frames = 0;
    int copied = 0;
    if (sqlite3_wal_checkpoint_v2(store->db, "main", mode, &frames, &copied) != SQLITE_OK) {
        return store_fail_sqlite(store, "the checkpoint");
    }
    if (frames != copied) { /* Only a reader on another connection could cause this. */
        return store_fail(store, STORE_IO, "%s: the checkpoint copied %d of %d frames",
                          store->path, copied, frames);
    }
    store->wal_frames = 0;
    store->wal.frames = 0;
    return STORE_OK;
}

enum store_rc store_wal_checkpoint(struct store *store, bool truncate)
{
    enum store_rc rc = store_watch_length(store);
    if (rc == STORE_OK) {
        rc = store_watch_files(store);
    }
    if (rc == STORE_OK && store->wal.frames > 0) {
        rc = store_witness_put(store, /* copying= */ true, /* sync= */ false);
    }
    if (rc == STORE_OK) {
        rc = copy_wal(store, SQLITE_CHECKPOINT_PASSIVE);
    }
    if (rc == STORE_OK && truncate) {
        rc = store_witness_put(store, /* copying= */ false, /* sync= */ true);
    }
    if (rc == STORE_OK && truncate) {
        rc = copy_wal(store, SQLITE_CHECKPOINT_TRUNCATE);
    }
    return rc == STORE_OK && store->watch.on ? store_watch_reset(store) : rc;
}

enum store_rc store_commit_stamp(struct store *store)
{
    store->stamp.stamped = true;
    if (!store_stamp_put(store) || !store_run(store, STMT_COMMIT)) {
        return store_fail_sqlite(store, "beginning the WAL");
    }
    store->wal.frames = synced_frames(store);
    if (!wal_read_salt(store->wal_file, &store->wal.salt)) {
        return store_fail(store, STORE_IO, "%s: the header was lost", store->wal_path);
    }
    return store_witness_put(store, /* copying= */ false, /* sync= */ true);
}

static enum store_rc begin_generation(struct store *store, bool truncate, bool closed)
{
    const enum store_rc rc = store_wal_checkpoint(store, truncate);
    if (rc != STORE_OK) {
        return rc;
    }
    store->stamp.generation++;
    store->stamp.closed = closed;
    return store_run(store, STMT_BEGIN) ? store_commit_stamp(store)
                                        : store_fail_sqlite(store, "beginning the WAL");
}

enum store_rc store_restart_wal(struct store *store, bool truncate)
{
    return make_final(store, begin_generation(store, truncate, /* closed= */ false));
}

enum store_rc store_finish(struct store *store)
{
    assert(store->mode == STORE_SERVE);
    if (store->failed) {
        return STORE_IO;
    }
    /* A WAL checkpoint verifies no frame, and would hide damage from the next start. */
    struct wal_scan scan;
    enum store_rc rc = store_scan_wal(store, &scan);
    if (rc == STORE_OK && scan.frames < store->wal.frames) {
        /* store.lock may have been overwritten too. */
        (void)store_witness_put(store, /* copying= */ false, /* sync= */ true);
        rc = store_fail(store, STORE_DAMAGED, "%s: it was damaged while the replica ran",
                        store->wal_path);
    }
    /* Two WAL checkpoints, so that the file never has a closed stamp before all other pages. */
    if (rc == STORE_OK) {
        rc = begin_generation(store, /* truncate= */ false, /* closed= */ true);
    }
    if (rc == STORE_OK) {
        rc = store_wal_checkpoint(store, /* truncate= */ true);
    }
    store->failed = true; /* Nothing may follow the closed stamp. */
    return rc;
}
