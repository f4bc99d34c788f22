/* SPDX-License-Identifier: Apache-2.0
 *
 * rows.c -- reads and writes the tables.
 *
 * Every row that is read is checked: its checksum, its form and, at the start, whether the
 * marks and the log match.  store_write() uses one transaction.  After the first step that
 * fails, the store writes nothing more.
 */
#include "lockd/store/internal.h"

#include "paxos/base/min_max.h"

#include <stdlib.h>
#include <string.h>

enum {
    TRIM_EXTRA_BYTES = 2 << 20, /* A checkpoint may trim this much more than the log has grown. */
    TRIM_ROW_BYTES_MIN = 512,   /* A smaller row counts as this much work. */
    LARGE_SET_ROWS = 256,       /* From this many rows, a checkpoint needs the large cache. */
};

/* --------------------------------------------------------------------- read */

static enum store_rc malformed(struct store *store, const char *what)
{
    return store_fail(store, STORE_DAMAGED, "%s: %s is malformed", store->path, what);
}

static enum store_rc boot_identity(struct store *store, struct store_boot *boot)
{
    uint8_t buffer[STORE_IDENTITY_MAX];
    struct bytes value;
    enum store_rc rc = store_meta_get(store, META_IDENTITY, buffer, sizeof(buffer), &value);
    if (rc != STORE_OK) {
        return rc;
    }
    struct reader r = reader_over(value);
    boot->identity.replica = read_u16(&r);
    boot->identity.identity = read_u64(&r);
    const size_t length = read_left(&r);
    const uint8_t *cell = read_raw(&r, length);
    if (!read_done(&r) || length >= STORE_CELL_MAX) {
        return malformed(store, "the identity");
    }
    memcpy(boot->identity.cell, cell, length);

    rc = store_meta_get(store, META_INCARNATION, buffer, sizeof(buffer), &value);
    if (rc != STORE_OK) {
        return rc;
    }
    r = reader_over(value);
    boot->incarnation = read_u64(&r);
    return read_done(&r) ? STORE_OK : malformed(store, "the incarnation");
}

static enum store_rc boot_chosen(struct store *store, struct store_boot *boot)
{
    uint8_t buffer[8];
    struct bytes value;
    const enum store_rc rc = store_meta_get(store, META_CHOSEN, buffer, sizeof(buffer), &value);
    if (rc != STORE_OK) {
        return rc;
    }
    struct reader r = reader_over(value);
    boot->chosen_mark = read_u64(&r);
    return read_done(&r) && boot->chosen_mark <= INT64_MAX
               ? STORE_OK
               : malformed(store, "the chosen mark");
}

/* Without this row the replica has only forgotten what others had reported.  Stores of older
 * builds don't have it. */
static void boot_peers(struct store *store, struct store_boot *boot)
{
    uint8_t buffer[PAXOS_PEERS_MAX];
    struct bytes value;
    if (store_meta_get(store, META_PEERS, buffer, sizeof(buffer), &value) != STORE_OK ||
        !paxos_peers_decode(value, &boot->peers)) {
        boot->peers.count = 0;
    }
}

enum store_rc store_boot_own(struct store *store, struct store_boot *boot)
{
    boot_peers(store, boot);
    enum store_rc rc = boot_identity(store, boot);
    if (rc == STORE_OK) {
        rc = store_hard_get(store, &boot->hard);
    }
    return rc == STORE_OK ? boot_chosen(store, boot) : rc;
}

static enum store_rc boot_applied(struct store *store, struct store_boot *boot)
{
    uint8_t buffer[STORE_APPLIED_MAX];
    struct bytes value;
    const enum store_rc rc =
        store_meta_get(store, META_APPLIED, buffer, sizeof(buffer), &value);
    if (rc != STORE_OK) {
        return rc;
    }
    struct reader r = reader_over(value);
    boot->applied_slot = read_u64(&r);
    boot->applied_position = read_u32(&r);
    boot->digest = read_u64(&r);
    store->copy = read_u64(&r);
    store->rows = boot->rows = read_u64(&r);
    const bool has_mark = (boot->lacks & STORE_BOOT_CHOSEN) == 0;
    if (!paxos_members_decode(&r, &boot->applied_members) || !read_done(&r) ||
        store->copy == 0 || store->copy > INT64_MAX ||
        (has_mark && boot->applied_slot > boot->chosen_mark)) {
        return malformed(store, "the applied position");
    }
    return STORE_OK;
}

static enum store_rc check_log_count(struct store *store, const struct store_boot *boot,
                                     uint64_t found)
{
    if (found != boot->chosen_mark - boot->applied_slot && !boot->hard.stateless) {
        return store_fail(store, STORE_DAMAGED,
                          "%s: the log lacks chosen slots between %llu and %llu", store->path,
                          (unsigned long long)boot->applied_slot + 1,
                          (unsigned long long)boot->chosen_mark);
    }
    return STORE_OK;
}

/* Reads the ends of the log, and checks that it has all slots to be replayed. */
static enum store_rc boot_log(struct store *store, struct store_boot *boot)
{
    sqlite3_stmt *ends = store->stmt[STMT_LOG_ENDS];
    if (sqlite3_step(ends) != SQLITE_ROW) {
        return store_fail_sqlite(store, "reading the log");
    }
    boot->log_first = store_column_u64(ends, 0); /* NULL reads as 0. */
    boot->log_last = store_column_u64(ends, 1);
    sqlite3_reset(ends);

    store_bind_u64(store, STMT_LOG_COUNT, 1, boot->applied_slot + 1);
    store_bind_u64(store, STMT_LOG_COUNT, 2, boot->chosen_mark);
    sqlite3_stmt *count = store->stmt[STMT_LOG_COUNT];
    if (sqlite3_step(count) != SQLITE_ROW) {
        return store_fail_sqlite(store, "reading the log");
    }
    const uint64_t found = store_column_u64(count, 0);
    sqlite3_reset(count);
    return check_log_count(store, boot, found);
}

/* Reads each part that is intact.  A failure describes the last one that isn't. */
static enum store_rc boot_survey(struct store *store, struct store_boot *boot)
{
    *boot = (struct store_boot){.lacks = 0};
    boot_peers(store, boot);
    boot->lacks |= boot_identity(store, boot) == STORE_OK ? 0 : STORE_BOOT_IDENTITY;
    boot->lacks |= store_hard_get(store, &boot->hard) == STORE_OK ? 0 : STORE_BOOT_HARD;
    boot->lacks |= boot_chosen(store, boot) == STORE_OK ? 0 : STORE_BOOT_CHOSEN;
    boot->lacks |= boot_applied(store, boot) == STORE_OK ? 0 : STORE_BOOT_APPLIED;
    const uint64_t found = survey_log_count(store, boot);
    return boot->lacks != 0 ? STORE_DAMAGED : check_log_count(store, boot, found);
}

enum store_rc store_boot(struct store *store, struct store_boot *ret_boot)
{
    if (store->survey != NULL) {
        return boot_survey(store, ret_boot);
    }
    struct store_boot boot = {0};
    enum store_rc rc = store_boot_own(store, &boot);
    if (rc == STORE_OK) {
        rc = boot_applied(store, &boot);
    }
    if (rc == STORE_OK) {
        rc = boot_log(store, &boot);
    }
    if (rc == STORE_OK) {
        store->chosen_mark = boot.chosen_mark;
        store->applied_slot = boot.applied_slot;
        store->stateless = boot.hard.stateless;
        store->applied_members = boot.applied_members;
        store->log_first = boot.log_first;
        *ret_boot = boot;
    }
    return rc;
}

enum store_rc store_visit_rows(struct store *store,
                               bool (*visit)(void *context, const struct lease_row *row),
                               void *context)
{
    if (store->survey != NULL) {
        return survey_visit_rows(store, visit, context);
    }
    sqlite3_stmt *stmt = store->stmt[STMT_ROW_AFTER];
    store_bind_u64(store, STMT_ROW_AFTER, 1, store->copy);
    store_bind_bytes(store, STMT_ROW_AFTER, 2, bytes_of("", 0));
    enum store_rc rc = STORE_OK;
    int step = SQLITE_DONE;
    uint64_t count = 0;
    store_read_ahead(store, true);
    for (; rc == STORE_OK && (step = sqlite3_step(stmt)) == SQLITE_ROW; count++) {
        const struct lease_row row = {.key = store_column_bytes(stmt, 0),
                                      .value = store_column_bytes(stmt, 1)};
        const bool damaged = store_column_u64(stmt, 2) != store_sum_state(row.key, row.value);
        if (damaged) {
            rc = store_fail(store, STORE_DAMAGED, "%s: a row of state does not match its sum",
                            store->path);
        } else if (!visit(context, &row)) {
            rc = malformed(store, "a row of state");
        }
    }
    if (rc == STORE_OK && step != SQLITE_DONE) {
        rc = store_fail_sqlite(store, "reading the state");
    } else if (rc == STORE_OK && count != store->rows) {
        rc =
            store_fail(store, STORE_DAMAGED, "%s: %llu rows of state were found instead of %llu",
                       store->path, (unsigned long long)count, (unsigned long long)store->rows);
    }
    sqlite3_reset(stmt);
    store_read_ahead(store, false);
    return rc;
}

bool store_entry_decode(uint64_t slot, uint64_t ballot, struct bytes value,
                        struct paxos_entry *ret_entry)
{
    *ret_entry = (struct paxos_entry){
        .slot = slot, .ballot = {.round = ballot >> 16, .id = (paxos_id)ballot}};
    struct reader r = reader_over(value);
    return paxos_value_decode(&r, &ret_entry->value) && read_done(&r);
}

/* Decodes the statement's current row.  False: it is damaged. */
static bool log_row_decode(sqlite3_stmt *stmt, struct paxos_entry *ret_entry)
{
    const uint64_t slot = store_column_u64(stmt, 0);
    const uint64_t ballot = store_column_u64(stmt, 1);
    const struct bytes value = store_column_bytes(stmt, 2);
    if (store_column_u64(stmt, 3) != store_sum_log(slot, ballot, value)) {
        return false;
    }
    return store_entry_decode(slot, ballot, value, ret_entry);
}

enum store_rc store_visit_log(struct store *store, uint64_t first, uint64_t last,
                              uint32_t limit,
                              bool (*visit)(void *context, const struct paxos_entry *entry),
                              void *context)
{
    if (store->survey != NULL) {
        return survey_visit_log(store, first, last, limit, visit, context);
    }
    sqlite3_stmt *stmt = store->stmt[STMT_LOG_GET];
    store_bind_u64(store, STMT_LOG_GET, 1, first < INT64_MAX ? first : INT64_MAX);
    store_bind_u64(store, STMT_LOG_GET, 2, last < INT64_MAX ? last : INT64_MAX);
    store_bind_u64(store, STMT_LOG_GET, 3, limit);
    enum store_rc rc = STORE_OK;
    int step = SQLITE_DONE;
    while (rc == STORE_OK && (step = sqlite3_step(stmt)) == SQLITE_ROW) {
        struct paxos_entry entry;
        const bool damaged = !log_row_decode(stmt, &entry);
        if (damaged) {
            const uint64_t slot = store_column_u64(stmt, 0);
            if (slot <= (store->stateless ? store->chosen_mark : store->applied_slot)) {
                store->scrub.damaged_slot =
                    slot > store->scrub.damaged_slot ? slot : store->scrub.damaged_slot;
                step = SQLITE_DONE; /* Counts as trimmed; a later set deletes it. */
                break;
            }
            rc = store_fail(store, STORE_DAMAGED,
                            "%s: slot %llu of the log does not match its sum", store->path,
                            (unsigned long long)slot);
        } else if (!visit(context, &entry)) {
            step = SQLITE_DONE;
            break;
        }
    }
    if (rc == STORE_OK && step != SQLITE_DONE) {
        rc = store_fail_sqlite(store, "reading the log");
    }
    sqlite3_reset(stmt);
    return rc;
}

/* -------------------------------------------------------------------- write */

static uint64_t trim_cost(uint64_t value_size)
{
    return max_of(value_size, TRIM_ROW_BYTES_MIN);
}

static bool put_entry(struct store *store, const struct paxos_entry *entry)
{
    assert(entry->slot >= 1 && entry->slot <= INT64_MAX);
    assert(entry->ballot.round < UINT64_C(1) << 48);
    assert(entry->value.checksum == paxos_value_checksum(&entry->value));
    const size_t size = paxos_value_size(&entry->value);
    uint8_t *buffer = store_scratch(store, size);
    if (buffer == NULL) {
        return false;
    }
    struct writer w = writer_over(buffer, size);
    paxos_value_encode(&entry->value, &w);
    assert(!w.failed && w.size == size);

    const struct bytes value = bytes_of(buffer, size);
    const uint64_t ballot = paxos_epoch(entry->ballot);
    store_bind_u64(store, STMT_LOG_PUT, 1, entry->slot);
    store_bind_u64(store, STMT_LOG_PUT, 2, ballot);
    store_bind_bytes(store, STMT_LOG_PUT, 3, value);
    store_bind_u64(store, STMT_LOG_PUT, 4, store_sum_log(entry->slot, ballot, value));
    if (store->log_first == 0 || entry->slot < store->log_first) {
        store->log_first = entry->slot;
    }
    store->log_growth += trim_cost(size);
    return store_run(store, STMT_LOG_PUT);
}

/* Lowers `*last` to the slot at which the log's total trim_cost() reaches `budget`. */
static bool limit_trim(struct store *store, uint64_t budget, uint64_t *last)
{
    sqlite3_stmt *stmt = store->stmt[STMT_LOG_SIZES];
    store_bind_u64(store, STMT_LOG_SIZES, 1, *last);
    uint64_t cost = 0;
    int step = SQLITE_ROW;
    while (cost < budget && (step = sqlite3_step(stmt)) == SQLITE_ROW) {
        cost += trim_cost(store_column_u64(stmt, 1));
    }
    if (step == SQLITE_ROW) {
        *last = store_column_u64(stmt, 0);
    }
    sqlite3_reset(stmt);
    return step == SQLITE_ROW || step == SQLITE_DONE;
}

/* When an absent member has caught up, all replicas trim a long log at the same time, and no vote
 * is written meanwhile.  So each checkpoint deletes only a little more than the log has grown. */
static bool trim_log(struct store *store, uint64_t trim, uint64_t applied_slot)
{
    const uint64_t budget = store->log_growth + TRIM_EXTRA_BYTES;
    uint64_t last = min_of(trim, applied_slot);
    store->log_growth = 0;
    if (store->log_first == 0 || last < store->log_first) {
        return true;
    }
    if (!limit_trim(store, budget, &last)) {
        return false;
    }
    store_bind_u64(store, STMT_LOG_TRIM, 1, last);
    store->log_first = last + 1;
    return store_run(store, STMT_LOG_TRIM);
}

/* Rows with equal keys keep their order. */
static int compare_rows(const void *left, const void *right)
{
    const struct lease_row *a = *(const struct lease_row *const *)left;
    const struct lease_row *b = *(const struct lease_row *const *)right;
    const int order = bytes_compare(a->key, b->key);
    return order != 0 ? order : (a > b) - (a < b);
}

static bool put_row(struct store *store, const struct store_set *set, const struct lease_row *row)
{
    const struct bytes tail = set->tails == NULL ? bytes_of(NULL, 0) : set->tails[row - set->rows];
    if (tail.size == 0) {
        return store_row_put(store, row);
    }
    const size_t size = row->value.size + tail.size;
    uint8_t *value = store_scratch(store, size);
    if (value == NULL) {
        return false;
    }
    memcpy(value, row->value.data, row->value.size);
    memcpy(value + row->value.size, tail.data, tail.size);
    const struct lease_row whole = {.key = row->key, .value = bytes_of(value, size)};
    return store_row_put(store, &whole);
}

/* Writes in the order of the keys, so that SQLite needs each page once and a small cache suffices.
 * Without memory for sorting, any order will do. */
static bool put_rows(struct store *store, const struct store_set *set)
{
    const struct lease_row *rows = set->rows;
    const uint32_t count = set->rows_count;
    const struct lease_row **sorted = count > 1 ? malloc(count * sizeof(void *)) : NULL;
    bool written = true;
    store_limit_originals(store);
    if (sorted != NULL) {
        for (uint32_t i = 0; i < count; i++) {
            sorted[i] = &rows[i];
        }
        qsort(sorted, count, sizeof(void *), compare_rows);
    }
    for (uint32_t i = 0; i < count && written; i++) {
        written = put_row(store, set, sorted != NULL ? sorted[i] : &rows[i]);
    }
    free(sorted);
    return written;
}

static bool put_set(struct store *store, const struct store_set *set)
{
    assert(set->applied_slot >= store->applied_slot);
    const uint64_t damaged = store->scrub.damaged_slot;
    return put_rows(store, set) && store_applied_put(store, set) &&
           trim_log(store, set->trim > damaged ? set->trim : damaged, set->applied_slot);
}

static bool put_peers(struct store *store, const struct paxos_peers *peers)
{
    uint8_t buffer[PAXOS_PEERS_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    paxos_peers_encode(peers, &w);
    assert(!w.failed);
    return store_meta_put(store, META_PEERS, bytes_of(buffer, w.size));
}

/* Call this last, because the last piece of a snapshot overrides the hard state and the
 * marks. */
static bool put_parts(struct store *store, const struct store_batch *batches, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        assert(!store->received);
        if (batches[i].part != NULL && !store_receive(store, batches[i].part)) {
            return false;
        }
    }
    return true;
}

/* Writes all batches.  If several have a hard state, a mark or reports of peers, only the last
 * one is written. */
static bool put_batches(struct store *store, const struct store_batch *batches, uint32_t count)
{
    const struct paxos_hard *hard = NULL;
    const struct paxos_peers *peers = NULL;
    uint64_t mark = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct store_batch *batch = &batches[i];
        for (uint32_t j = 0; j < batch->entries_count; j++) {
            if (!put_entry(store, &batch->entries[j])) {
                return false;
            }
        }
        if (batch->set != NULL && !put_set(store, batch->set)) {
            return false;
        }
        hard = batch->hard != NULL ? batch->hard : hard;
        peers = batch->peers != NULL ? batch->peers : peers;
        mark = batch->chosen_mark > mark ? batch->chosen_mark : mark;
    }
    /* Every applied slot is chosen. */
    mark = mark > store->applied_slot ? mark : store->applied_slot;
    return (hard == NULL || store_hard_put(store, hard)) &&
           (peers == NULL || put_peers(store, peers)) && store_chosen_put(store, mark) &&
           put_parts(store, batches, count);
}

enum store_rc store_write(struct store *store, const struct store_batch *batches,
                          uint32_t count)
{
    assert(store->mode == STORE_SERVE);
    if (store->failed) {
        return STORE_IO;
    }
    assert(!store->received);
    if (store_watch_length(store) != STORE_OK) {
        return STORE_IO;
    }
    const struct store_set *set = count > 0 ? batches[count - 1].set : NULL;
    if (set != NULL && set->rows_count >= LARGE_SET_ROWS) {
        store_size_cache(store, /* large= */ true);
    }
    if (store_run(store, STMT_BEGIN) && put_batches(store, batches, count) &&
        store_run(store, STMT_COMMIT)) {
        if (set != NULL) {
            store_cache_votes(store);
        }
        return store_confirm(store);
    }
    store->failed = true;
    (void)store_fail_sqlite(store, "writing");
    return STORE_IO;
}
