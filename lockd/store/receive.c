/* SPDX-License-Identifier: Apache-2.0
 *
 * receive.c -- replaces the state by another replica's snapshot.
 *
 * Each piece is written to a separate copy in the table `state`, in the transaction of its
 * batch.  The last piece changes which copy is in use: a number in one row of `meta`, and in
 * the same transaction everything that must match it.  So after a crash the store has the old
 * state or the new one.  Half a snapshot is just garbage: a copy that isn't in use.
 * store_delete_garbage() deletes such copies a little at a time.
 *
 * A snapshot that doesn't fit is dropped.  The replica then keeps its old state, and tries later.
 */
#include "lockd/store/internal.h"

#include "paxos/base/hash.h"

#include <string.h>

/* Limits of one deletion of garbage. */
enum {
    DELETE_BYTES_MAX = 1024 * 1024,
    DELETE_ROWS_MAX = 1000,
    DELETE_ROWS_RECEIVING = 8000, /* More than a piece has, so that its rows reuse the space. */
};

/* So much of a snapshot is always accepted, so that a small state can replace a damaged one on a
 * nearly full disk. */
enum { RECEIVED_BYTES_MIN = 8 * 1024 * 1024 };

/* ------------------------------------------------------------------- pieces */

static bool read_row(struct reader *r, struct lease_row *ret_row)
{
    const size_t key_size = read_u8(r);
    const uint8_t *key = read_raw(r, key_size);
    const size_t value_size = read_u32(r);
    const uint8_t *value = read_raw(r, value_size);
    *ret_row = (struct lease_row){.key = bytes_of(key, key_size),
                                  .value = bytes_of(value, value_size)};
    return !r->failed && key_size > 0 && key_size <= PAXOS_CURSOR_MAX;
}

/* Does the piece follow the previous ones, intact and with its keys in order?  A position in a
 * snapshot is the key of the last row before it. */
static bool is_good(const struct store_receiving *in, const struct paxos_part *part)
{
    if (in->copy == 0 || in->slot != part->slot ||
        store_cursor_compare(&in->next, &part->at) != 0 ||
        hash64(part->data.data, part->data.size) != part->checksum) {
        return false;
    }
    struct bytes last = bytes_of(part->at.bytes, part->at.size);
    struct reader r = reader_over(part->data);
    while (read_left(&r) > 0) {
        struct lease_row row;
        if (!read_row(&r, &row) || bytes_compare(last, row.key) >= 0) {
            return false;
        }
        last = row.key;
    }
    return part->next.size == 0 ||
           bytes_equal(last, bytes_of(part->next.bytes, part->next.size));
}

static bool add_rows(struct store *store, const struct paxos_part *part)
{
    struct store_receiving *in = &store->receiving;
    struct reader r = reader_over(part->data);
    struct lease_row row;
    while (read_left(&r) > 0 && read_row(&r, &row)) {
        if (!store_row_add(store, in->copy, &row)) {
            return false;
        }
        in->rows++;
    }
    in->next = part->next;
    in->total += part->checksum;
    in->bytes += part->data.size;
    return true;
}

static void discard_pieces(struct store *store)
{
    store->has_garbage = store->has_garbage || store->receiving.copy != 0;
    store->receiving = (struct store_receiving){0};
}

/* The only function that replaces the state. */
static bool become_state(struct store *store, const struct paxos_part *part)
{
    struct paxos_hard hard;
    if (store_hard_get(store, &hard) != STORE_OK) {
        return false;
    }
    hard.members = part->members;
    hard.stateless = false;
    store->copy = store->receiving.copy;
    store->rows = store->receiving.rows;
    store_snapshot_end(store);
    const struct store_set at = {.applied_slot = part->slot,
                                 .applied_position = part->position,
                                 .digest = part->digest,
                                 .members = &part->members};
    /* Votes up to this slot are no longer needed, and some are not for the values that were
     * chosen.  A later start must not take them for chosen values. */
    store_bind_u64(store, STMT_LOG_TRIM, 1, part->slot);
    return store_applied_put(store, &at) && store_hard_put(store, &hard) &&
           store_chosen_put(store, part->slot) && store_run(store, STMT_LOG_TRIM);
}

bool store_receive(struct store *store, const struct paxos_part *part)
{
    if (part->at.size == 0) {
        discard_pieces(store);
        store->receiving =
            (struct store_receiving){.copy = ++store->copy_last, .slot = part->slot};
    }
    if (!is_good(&store->receiving, part)) {
        discard_pieces(store);
    } else if (part->next.size != 0 && store->receiving.bytes > RECEIVED_BYTES_MIN &&
               !store_may_grow(store)) {
        discard_pieces(store);
        store->dropped_snapshot = true;
    } else if (!add_rows(store, part)) {
        return false;
    }
    if (part->next.size != 0) {
        return true;
    }
    /* An older snapshot would lose slots that are known to be chosen here. */
    const bool whole = store->receiving.copy != 0 && store->receiving.total == part->total &&
                       part->slot >= store->chosen_mark;
    const bool written = !whole || become_state(store, part);
    discard_pieces(store);
    store->received = true;
    return written;
}

/* ------------------------------------------------------------------ garbage */

static bool is_needed(const struct store *store, uint64_t copy)
{
    return copy == store->copy || copy == store->snapshot.originals ||
           copy == store->receiving.copy;
}

/* Finds the lowest copy that isn't needed; 0: there is none.  False: reading failed. */
static bool find_garbage(struct store *store, uint64_t *ret_copy)
{
    uint64_t copy = 0;
    bool good;
    do {
        sqlite3_stmt *stmt = store->stmt[STMT_COPY_NEXT];
        store_bind_u64(store, STMT_COPY_NEXT, 1, copy);
        good = sqlite3_step(stmt) == SQLITE_ROW;
        copy = good ? store_column_u64(stmt, 0) : 0; /* NULL reads as 0. */
        sqlite3_reset(stmt);
    } while (copy != 0 && is_needed(store, copy));
    *ret_copy = copy;
    return good;
}

/* Finds the last of the keys that are deleted together.  It is stored in the scratch buffer. */
static bool find_last_key(struct store *store, uint64_t copy, struct bytes *ret_key)
{
    sqlite3_stmt *stmt = store->stmt[STMT_COPY_SIZES];
    store_bind_u64(store, STMT_COPY_SIZES, 1, copy);
    const uint32_t rows_max = store->receiving.copy != 0 ? DELETE_ROWS_RECEIVING : DELETE_ROWS_MAX;
    uint64_t bytes = 0;
    int step = SQLITE_ROW;
    for (uint32_t rows = 0; rows < rows_max && bytes < DELETE_BYTES_MAX; rows++) {
        step = sqlite3_step(stmt);
        if (step != SQLITE_ROW) {
            break;
        }
        const struct bytes key = store_column_bytes(stmt, 0);
        uint8_t *last = store_scratch(store, key.size + 1);
        if (last == NULL) {
            step = SQLITE_NOMEM;
            break;
        }
        memcpy(last, key.data, key.size);
        *ret_key = bytes_of(last, key.size);
        bytes += store_column_u64(stmt, 1);
    }
    sqlite3_reset(stmt);
    return step == SQLITE_ROW || step == SQLITE_DONE;
}

bool store_delete_garbage(struct store *store)
{
    uint64_t copy;
    struct bytes last = bytes_of("", 0);
    if (!find_garbage(store, &copy)) {
        return false;
    }
    store->has_garbage = copy != 0;
    if (copy == 0) {
        return true;
    }
    if (!find_last_key(store, copy, &last)) {
        return false;
    }
    store_bind_u64(store, STMT_COPY_DELETE, 1, copy);
    store_bind_bytes(store, STMT_COPY_DELETE, 2, last);
    return store_run(store, STMT_BEGIN) && store_run(store, STMT_COPY_DELETE) &&
           store_run(store, STMT_COMMIT);
}

bool store_has_garbage(const struct store *store)
{
    return store->has_garbage;
}
