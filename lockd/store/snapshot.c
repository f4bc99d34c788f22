/* SPDX-License-Identifier: Apache-2.0
 *
 * snapshot.c -- reads a snapshot of the state while the state changes.
 *
 *     key     in use      originals   the snapshot
 *     a       a 1                     a 1
 *     b       b 9         b 1         b 1      changed since it began
 *     c       c 9         none                 added since
 *     d                   d 1         d 1      deleted since
 *
 * A snapshot shows the state at one slot, but reading it takes minutes, and checkpoints are written
 * meanwhile.  So the transaction that first changes a row also saves the original in a separate
 * copy (copy on write).  That includes rows that a reader has already passed, because another
 * reader may have begun since, and a reader whose connection broke asks again.
 *
 * None of this has to survive the process.  The originals become garbage when the snapshot ends
 * or the process does.
 *
 * Originals can grow as large as the state, even by locks and deletions, which a full disk doesn't
 * forbid.  So the snapshot is dropped before they fill the disk, and its readers must begin again.
 *
 * A row's first change is therefore written twice.  Holding back checkpoints instead would keep the
 * log from being trimmed.  Sending the file itself won't do, because no other replica may have its
 * votes.
 */
#include "lockd/store/internal.h"

#include "paxos/base/hash.h"
#include "paxos/base/min_max.h"

#include <string.h>

/* --------------------------------------------------------------- originals */

enum {
    ORIGINAL_EXTRA_BYTES = 80, /* The key, the checksum and the entry in the index. */
    /* Always allowed, so that a quiet cell can be backed up from a nearly full disk. */
    ORIGINALS_BYTES_MIN = 1024 * 1024,
};

void store_limit_originals(struct store *store)
{
    struct store_snapshot *s = &store->snapshot;
    if (s->originals != 0) {
        s->saved_bytes_max = max_of(s->saved_bytes + store_spare_bytes(store), ORIGINALS_BYTES_MIN);
    }
}

/* Call for an original that was just saved.  False: reading failed. */
static bool count_original(struct store *store, struct bytes key)
{
    struct store_snapshot *s = &store->snapshot;
    sqlite3_stmt *stmt = store->stmt[STMT_ORIGINAL_SIZE];
    store_bind_u64(store, STMT_ORIGINAL_SIZE, 1, s->originals);
    store_bind_bytes(store, STMT_ORIGINAL_SIZE, 2, key);
    if (sqlite3_step(stmt) != SQLITE_ROW) {
        return false;
    }
    s->saved_bytes += store_column_u64(stmt, 0) + ORIGINAL_EXTRA_BYTES;
    sqlite3_reset(stmt);
    if (s->saved_bytes > s->saved_bytes_max) {
        store->dropped_snapshot = !s->all_read;
        store_snapshot_end(store);
    }
    return true;
}

bool store_dropped_snapshot(struct store *store)
{
    const bool dropped = store->dropped_snapshot;
    store->dropped_snapshot = false;
    return dropped;
}

bool store_save_original(struct store *store, struct bytes key)
{
    const uint64_t originals = store->snapshot.originals;
    if (originals == 0) {
        return true;
    }
    store_bind_u64(store, STMT_ORIGINAL_SAVE, 1, originals);
    store_bind_u64(store, STMT_ORIGINAL_SAVE, 2, store->copy);
    store_bind_bytes(store, STMT_ORIGINAL_SAVE, 3, key);
    if (!store_run(store, STMT_ORIGINAL_SAVE)) {
        return false;
    }
    if (sqlite3_changes(store->db) > 0) {
        return count_original(store, key);
    }
    /* Either the row doesn't exist, which is recorded here, or its original is already saved.
     * In the second case this statement changes nothing. */
    store_bind_u64(store, STMT_ORIGINAL_NONE, 1, originals);
    store_bind_bytes(store, STMT_ORIGINAL_NONE, 2, key);
    store_bind_u64(store, STMT_ORIGINAL_NONE, 3, store_sum_missing(key));
    return store_run(store, STMT_ORIGINAL_NONE) &&
           (sqlite3_changes(store->db) == 0 || count_original(store, key));
}

/* --------------------------------------------------------------------- walk */

/* Merges the rows in use with the originals, in the order of their keys. */
struct walk {
    sqlite3_stmt *in_use, *original;
    bool has_in_use, has_original; /* Is the statement on a row? */
    bool failed;
};

static bool step(struct walk *walk, sqlite3_stmt *stmt)
{
    const int code = walk->failed ? SQLITE_DONE : sqlite3_step(stmt);
    walk->failed = walk->failed || (code != SQLITE_ROW && code != SQLITE_DONE);
    return code == SQLITE_ROW;
}

static sqlite3_stmt *start(struct store *store, enum store_stmt which, uint64_t copy,
                           struct bytes after)
{
    store_bind_u64(store, which, 1, copy);
    store_bind_bytes(store, which, 2, after);
    return store->stmt[which];
}

static struct walk walk_begin(struct store *store, struct bytes after)
{
    struct walk walk = {
        .in_use = start(store, STMT_ROW_AFTER, store->copy, after),
        .original = start(store, STMT_ORIGINAL_AFTER, store->snapshot.originals, after),
    };
    walk.has_in_use = step(&walk, walk.in_use);
    walk.has_original = step(&walk, walk.original);
    return walk;
}

static void walk_end(const struct walk *walk)
{
    sqlite3_reset(walk->in_use);
    sqlite3_reset(walk->original);
}

/* Selects the next row.  Below 0: the one in use.  Above 0: the original.  0: both have the
 * same key, and the original replaces the one in use. */
static int walk_order(const struct walk *walk)
{
    return !walk->has_original ? -1
           : !walk->has_in_use ? 1
                               : bytes_compare(store_column_bytes(walk->in_use, 0),
                                               store_column_bytes(walk->original, 0));
}

static void walk_next(struct walk *walk)
{
    const int order = walk_order(walk);
    if (order <= 0) {
        walk->has_in_use = step(walk, walk->in_use);
    }
    if (order >= 0) {
        walk->has_original = step(walk, walk->original);
    }
}

/* -------------------------------------------------------------------- pieces */

/* A piece that is being filled. */
struct filling {
    struct store *store;
    struct paxos_part *part;
    size_t size, first_size; /* Bytes of the data, and of its first row. */
    uint64_t rows;
};

enum filled { ROW_ADDED, PIECE_FULL, NO_MEMORY };

static enum filled add_row(struct filling *f, const struct lease_row *row)
{
    const size_t size = 1 + row->key.size + 4 + row->value.size;
    if (f->rows > 0 && f->size + size - f->first_size > f->store->snapshot.piece_bytes) {
        return PIECE_FULL;
    }
    uint8_t *buffer = store_scratch(f->store, f->size + size);
    if (buffer == NULL) {
        return NO_MEMORY;
    }
    struct writer w = writer_over(buffer + f->size, size);
    write_u8(&w, (uint8_t)row->key.size);
    write_raw(&w, row->key.data, row->key.size);
    write_u32(&w, (uint32_t)row->value.size);
    write_raw(&w, row->value.data, row->value.size);
    assert(!w.failed && w.size == size);

    f->size += size;
    f->first_size = f->rows == 0 ? size : f->first_size;
    f->rows++;
    f->part->next.size = (uint8_t)row->key.size;
    memcpy(f->part->next.bytes, row->key.data, row->key.size);
    return ROW_ADDED;
}

/* Reports a damaged row.  `ret_part->at` is its key, so that the caller can have it written
 * again. */
static enum store_rc damaged(struct store *store, struct bytes key, struct paxos_part *ret_part)
{
    const size_t size = key.size <= PAXOS_CURSOR_MAX ? key.size : 0;
    *ret_part = (struct paxos_part){.at.size = (uint8_t)size};
    memcpy(ret_part->at.bytes, key.data, size);
    return store_fail(store, STORE_DAMAGED, "%s: a row of state does not match its sum",
                      store->path);
}

/* Adds rows to the piece until it is full.  `ret_more`: further rows follow. */
static enum store_rc fill(struct filling *f, struct walk *walk, bool *ret_more)
{
    for (; walk->has_in_use || walk->has_original; walk_next(walk)) {
        sqlite3_stmt *stmt = walk_order(walk) < 0 ? walk->in_use : walk->original;
        const struct lease_row row = {.key = store_column_bytes(stmt, 0),
                                      .value = store_column_bytes(stmt, 1)};
        const uint64_t sum = store_column_u64(stmt, 2);
        if (stmt == walk->original && sum == store_sum_missing(row.key)) {
            continue; /* Added since the snapshot began. */
        }
        if (sum != store_sum_state(row.key, row.value) || row.key.size > PAXOS_CURSOR_MAX) {
            return damaged(f->store, row.key, f->part);
        }
        const enum filled filled = add_row(f, &row);
        if (filled != ROW_ADDED) {
            *ret_more = true;
            return filled == PIECE_FULL ? STORE_OK
                                        : store_fail(f->store, STORE_IO, "out of memory");
        }
    }
    return walk->failed ? store_fail_sqlite(f->store, "reading a snapshot") : STORE_OK;
}

/* The foremost reader adds up the checksums of the pieces.  The others use its sum. */
static enum store_rc add_to_total(struct filling *f)
{
    struct store_snapshot *s = &f->store->snapshot;
    struct paxos_part *part = f->part;
    if (!s->all_read && store_cursor_compare(&part->at, &s->reached) == 0) {
        s->total += part->checksum;
        s->reached_rows += f->rows;
        s->reached = part->next;
        s->all_read = part->next.size == 0;
    }
    if (part->next.size != 0) {
        return STORE_OK;
    }
    if (!s->all_read) { /* A client has made up a position, and passed the foremost reader. */
        *part = (struct paxos_part){0};
        return STORE_OK;
    }
    part->total = s->total;
    if (s->reached_rows != s->rows) {
        *part = (struct paxos_part){0};
        return store_fail(f->store, STORE_DAMAGED, "%s: rows of state are missing",
                          f->store->path);
    }
    return STORE_OK;
}

static enum store_rc read_piece(struct store *store, const struct paxos_cursor *at,
                                struct paxos_part *ret_part)
{
    *ret_part = store->snapshot.head;
    ret_part->at = *at;
    struct filling f = {.store = store, .part = ret_part};
    bool more = false;
    struct walk walk = walk_begin(store, bytes_of(at->bytes, at->size));
    const enum store_rc rc = fill(&f, &walk, &more);
    walk_end(&walk);
    if (rc != STORE_OK) {
        return rc;
    }
    if (!more) {
        ret_part->next = (struct paxos_cursor){0};
    }
    ret_part->data = bytes_of(f.size == 0 ? (const uint8_t *)"" : store->scratch, f.size);
    ret_part->checksum = hash64(ret_part->data.data, f.size);
    return add_to_total(&f);
}

/* ---------------------------------------------------------------- snapshots */

/* Begins a snapshot of the current tables, if they meet the request. */
static enum store_rc begin(struct store *store, const struct paxos_part_wanted *wanted)
{
    struct store_boot boot;
    const enum store_rc rc = store_boot(store, &boot);
    if (rc != STORE_OK || boot.hard.stateless || boot.applied_slot == 0 ||
        boot.applied_slot < wanted->at_least ||
        boot.applied_members.number < wanted->members_number) {
        return rc;
    }
    store->snapshot = (struct store_snapshot){
        .originals = ++store->copy_last,
        .head = {.slot = boot.applied_slot,
                 .position = boot.applied_position,
                 .digest = boot.digest,
                 .members = boot.applied_members},
        .piece_bytes = wanted->bytes < PAXOS_PART_BYTES ? wanted->bytes : PAXOS_PART_BYTES,
        .rows = store->rows,
    };
    return STORE_OK;
}

/* Can the open snapshot answer the request?  All readers must get the same pieces, because
 * otherwise the sum of their checksums would differ.  A valid request never names a position
 * that no piece has led to. */
static bool can_answer(const struct store_snapshot *s, const struct paxos_part_wanted *wanted)
{
    if (s->originals == 0 || s->piece_bytes > wanted->bytes) {
        return false;
    }
    return wanted->slot == 0
               ? s->head.slot >= wanted->at_least &&
                     s->head.members.number >= wanted->members_number
               : s->head.slot == wanted->slot &&
                     (s->all_read || store_cursor_compare(&wanted->at, &s->reached) <= 0);
}

enum store_rc store_part(struct store *store, const struct paxos_part_wanted *wanted,
                         struct paxos_part *ret_part)
{
    assert(store->mode == STORE_SERVE);
    *ret_part = (struct paxos_part){0};
    enum store_rc rc = STORE_OK;
    if (wanted->slot == 0 && store->snapshot.originals == 0) {
        rc = begin(store, wanted);
    }
    if (rc != STORE_OK || !can_answer(&store->snapshot, wanted)) {
        return rc;
    }
    const struct paxos_cursor start = {0};
    rc = read_piece(store, wanted->slot == 0 ? &start : &wanted->at, ret_part);
    if (rc != STORE_OK) {
        /* When the damaged row is written again, its damaged version would be saved. */
        store_snapshot_end(store);
    }
    return rc;
}

void store_snapshot_end(struct store *store)
{
    store->has_garbage = store->has_garbage || store->snapshot.originals != 0;
    store->snapshot = (struct store_snapshot){0};
}

bool store_snapshot_open(const struct store *store)
{
    return store->snapshot.originals != 0;
}
