/* SPDX-License-Identifier: Apache-2.0
 *
 * scrub.c -- finds damage while it can still be repaired.
 *
 * A disk reports a lost sector only when that is read, and most of a store is read only at a
 * start.  By then a second replica may be damaged too.  So the whole file is read from the disk
 * again and again, a little at a time.  If a page is lost, all rows are compared with their
 * checksums, to find out which ones are damaged.  The first round does that in any case.
 *
 *     meta, all of it --> log, by slot --> state, by key --> the file, by page --> ...
 *            ^                                                    |
 *            +--------------------- a page is lost ---------------+
 *
 * If SQLite itself finds a damaged page, it fails, and the replica stops.  Its next start
 * repairs what it can.
 */
#include "lockd/store/internal.h"

#include <stdio.h>
#include <string.h>

enum {
    ROW_BYTES = 1024,     /* A larger row counts as more than one. */
    ROWS_FOR_A_READ = 64, /* So many rows cost about as much as a read from the disk. */
};

/* Subtracts a row from the number that may still be checked. */
static void count_row(uint32_t *rows, struct bytes value)
{
    const uint32_t cost = 1 + (uint32_t)(value.size / ROW_BYTES);
    *rows -= cost < *rows ? cost : *rows;
}

/* Checks the rows that no other replica can restore.  The next start repairs the rest of
 * `meta`, or refuses the store if the file's identity is damaged. */
static enum store_rc scrub_meta(struct store *store, struct store_scrub *scrub)
{
    static const enum store_meta ids[] = {META_IDENTITY, META_INCARNATION, META_HARD,
                                          META_CHOSEN};
    for (size_t i = 0; i < sizeof(ids) / sizeof(ids[0]); i++) {
        uint8_t buffer[PAXOS_HARD_MAX];
        struct bytes value;
        const enum store_rc rc = store_meta_get(store, ids[i], buffer, sizeof(buffer), &value);
        if (rc == STORE_DAMAGED) {
            scrub->found = scrub->fatal = true;
            snprintf(scrub->what, sizeof(scrub->what), "row %d of meta", (int)ids[i]);
            return STORE_OK;
        }
        if (rc != STORE_OK) {
            return rc;
        }
    }
    store->scrub.table = SCRUB_LOG;
    store->scrub.slot = 0;
    return STORE_OK;
}

/* Resets the statement, and moves on to `next` after the last row. */
static enum store_rc end_scan(struct store *store, enum store_stmt which, int step,
                              enum scrub_table next)
{
    const bool failed = step != SQLITE_ROW && step != SQLITE_DONE;
    const enum store_rc rc = failed ? store_fail_sqlite(store, "looking for damage") : STORE_OK;
    sqlite3_reset(store->stmt[which]);
    if (step == SQLITE_DONE) {
        store->scrub.table = next;
        store->scrub.key_size = 0;
    }
    return rc;
}

/* Returns the result of the last step, and leaves the statement for the caller to reset. */
static int scan_log(struct store *store, uint32_t *rows, struct store_scrub *scrub)
{
    sqlite3_stmt *stmt = store->stmt[STMT_LOG_GET];
    store_bind_u64(store, STMT_LOG_GET, 1, store->scrub.slot + 1);
    store_bind_u64(store, STMT_LOG_GET, 2, INT64_MAX);
    store_bind_u64(store, STMT_LOG_GET, 3, INT64_MAX);
    int step = SQLITE_ROW;
    while (*rows > 0 && !scrub->found && (step = sqlite3_step(stmt)) == SQLITE_ROW) {
        const uint64_t slot = store_column_u64(stmt, 0);
        const struct bytes value = store_column_bytes(stmt, 2);
        if (store_column_u64(stmt, 3) !=
            store_sum_log(slot, store_column_u64(stmt, 1), value)) {
            scrub->found = true;
            scrub->slot = slot;
            scrub->fatal = slot > store->chosen_mark;
            store->scrub.damaged_slot = scrub->fatal ? store->scrub.damaged_slot : slot;
            snprintf(scrub->what, sizeof(scrub->what), "slot %llu of the log%s",
                     (unsigned long long)slot, scrub->fatal ? ", a vote that counts" : "");
        }
        store->scrub.slot = slot;
        count_row(rows, value);
    }
    return step;
}

/* Since version 3.45, SQLite reads large values from the file even if its cache has them, except
 * while it writes.  So the cache may still be able to restore a vote that looks lost. */
static enum store_rc scrub_log(struct store *store, uint32_t *rows, struct store_scrub *scrub)
{
    int step = scan_log(store, rows, scrub);
    if (!scrub->fatal && (step == SQLITE_ROW || step == SQLITE_DONE)) {
        return end_scan(store, STMT_LOG_GET, step, SCRUB_STATE);
    }
    sqlite3_reset(store->stmt[STMT_LOG_GET]);
    const enum store_rc rc = store_rewrite_own(store);
    if (rc != STORE_OK) {
        return rc;
    }
    store->scrub.slot -= scrub->fatal;
    *scrub = (struct store_scrub){.found = false};
    uint32_t again = 1;
    step = scan_log(store, &again, scrub);
    if (step == SQLITE_ROW && !scrub->found) {
        scrub->found = true;
        snprintf(scrub->what, sizeof(scrub->what), "slot %llu of the log, written again",
                 (unsigned long long)store->scrub.slot);
    }
    return end_scan(store, STMT_LOG_GET, step, SCRUB_STATE);
}

static void report_row(struct store_scrub *scrub, struct bytes key)
{
    scrub->found = scrub->state = true;
    scrub->key_size = (uint8_t)key.size;
    memcpy(scrub->key, key.data, key.size);
    int at = snprintf(scrub->what, sizeof(scrub->what), "a row of the state, key ");
    for (size_t i = 0; i < key.size; i++) {
        at += snprintf(scrub->what + at, sizeof(scrub->what) - (size_t)at, "%02x",
                       ((const uint8_t *)key.data)[i]);
    }
}

static enum store_rc scrub_state(struct store *store, uint32_t *rows, struct store_scrub *scrub)
{
    sqlite3_stmt *stmt = store->stmt[STMT_ROW_AFTER];
    store_bind_u64(store, STMT_ROW_AFTER, 1, store->copy);
    store_bind_bytes(store, STMT_ROW_AFTER, 2,
                     bytes_of(store->scrub.key, store->scrub.key_size));
    uint8_t last[PAXOS_CURSOR_MAX]; /* Bound bytes must not change before the reset. */
    uint8_t last_size = store->scrub.key_size;
    memcpy(last, store->scrub.key, sizeof(last));
    int step = SQLITE_ROW;
    while (*rows > 0 && !scrub->found && (step = sqlite3_step(stmt)) == SQLITE_ROW) {
        struct bytes key = store_column_bytes(stmt, 0);
        const struct bytes value = store_column_bytes(stmt, 1);
        const uint64_t sum = store_sum_state(key, value);
        key.size = key.size < sizeof(last) ? key.size : sizeof(last);
        if (store_column_u64(stmt, 2) != sum) {
            report_row(scrub, key);
        }
        last_size = (uint8_t)key.size;
        memcpy(last, key.data, key.size);
        count_row(rows, value);
    }
    memcpy(store->scrub.key, last, sizeof(last));
    store->scrub.key_size = last_size;
    return end_scan(store, STMT_ROW_AFTER, step, SCRUB_DISK);
}

static enum store_rc scrub_disk(struct store *store, uint32_t *rows, struct store_scrub *scrub)
{
    bool lost = false;
    const enum store_rc rc = store_check_disk(store, scrub, &lost);
    *rows -= ROWS_FOR_A_READ < *rows ? ROWS_FOR_A_READ : *rows;
    if (lost) {
        store->scrub.table = SCRUB_META;
    }
    return rc;
}

enum store_rc store_scrub(struct store *store, uint32_t rows, struct store_scrub *ret_scrub)
{
    assert(rows > 0);
    struct store_scrub scrub = {.found = false};
    enum store_rc rc = STORE_OK;
    const uint64_t rounds = store->scrub.rounds;
    while (rc == STORE_OK && rows > 0 && !scrub.found && store->scrub.rounds == rounds) {
        switch (store->scrub.table) {
        case SCRUB_META:
            rc = scrub_meta(store, &scrub);
            break;
        case SCRUB_LOG:
            rc = scrub_log(store, &rows, &scrub);
            break;
        case SCRUB_STATE:
            rc = scrub_state(store, &rows, &scrub);
            store_cache_votes(store);
            break;
        case SCRUB_DISK:
            rc = scrub_disk(store, &rows, &scrub);
            break;
        }
    }
    scrub.rounds = store->scrub.rounds;
    *ret_scrub = scrub;
    return rc;
}
