/* SPDX-License-Identifier: Apache-2.0
 *
 * record.c -- the state as a set of records.
 *
 * The life of a record:
 *
 *     added ---> changed ... changed ---> removed
 *                                            |
 *                      without a stored row it is released at once;
 *                      with one it stays in the dirty list,
 *                      until the next checkpoint has deleted the row
 *
 * A record is in the dirty list at most once, however often it changes.
 */
#include "lease/state/record.h"

#include "lease/state/history.h"
#include "lease/state/lock.h"
#include "lease/state/opener.h"
#include "lease/state/outcome.h"
#include "lease/state/quota.h"
#include "lease/twophase/internal.h"
#include "lease/znode/internal.h"
#include "lease/state/timer.h"
#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

/* -------------------------------------------------------------------- keys */

/* Compares the keys of two records of one kind. */
static int compare_within_kind(struct record_key a, struct record_key b)
{
    const int by_id = tree_compare_numbers(a.id, b.id);
    return by_id != 0 ? by_id : tree_compare_numbers(a.sub, b.sub);
}

static int compare_key(const void *key, const struct tree_link *link)
{
    return compare_within_kind(*(const struct record_key *)key,
                               tree_entry(link, const struct record, by_key)->key);
}

int record_key_compare(struct record_key a, struct record_key b)
{
    const int by_kind = tree_compare_numbers(a.kind, b.kind);
    return by_kind != 0 ? by_kind : compare_within_kind(a, b);
}

void record_key_encode(struct record_key key, struct writer *w)
{
    write_u8(w, (uint8_t)key.kind);
    write_u64(w, key.id);
    write_u64(w, key.sub);
}

bool record_key_decode(struct bytes bytes, struct record_key *ret_key)
{
    struct reader r = reader_over(bytes);
    const uint8_t kind = read_u8(&r);
    const uint64_t id = read_u64(&r);
    const uint64_t sub = read_u64(&r);
    if (!read_done(&r) || kind < RECORD_COUNTERS || kind > RECORD_KIND_LAST) {
        return false;
    }
    *ret_key = (struct record_key){.kind = (enum record_kind)kind, .id = id, .sub = sub};
    return true;
}

struct record *record_find(const struct lease_state *l, struct record_key key)
{
    return record_by_key(tree_find(&l->records[key.kind], &key, compare_key));
}

struct record *record_from(const struct lease_state *l, struct record_key key)
{
    return record_by_key(
        tree_find_nearest(&l->records[key.kind], &key, compare_key, /* after= */ true));
}

struct record *record_upto(const struct lease_state *l, struct record_key key)
{
    return record_by_key(
        tree_find_nearest(&l->records[key.kind], &key, compare_key, /* after= */ false));
}

struct record *record_next(const struct record *record)
{
    return record_by_key(tree_next(&record->by_key));
}

/* ------------------------------------------------------------------ values */

/* u8 version | u64 revision, last instance, epoch, last claim, last opener | u32 stretch_ms |
 * u32 closed_ms | from RECORD_VERSION_SETTINGS: u64 history_bytes | with
 * RECORD_VERSION_TRANSACTIONS: u64 clock_ms. */
static void counters_encode(const struct counters *counters, struct writer *w)
{
    const bool has_clock = counters->clock_ms != 0;
    const bool has_settings = has_clock || counters->history_bytes != 0;
    write_u8(w, has_clock      ? RECORD_VERSION_TRANSACTIONS
                : has_settings ? RECORD_VERSION_SETTINGS
                               : RECORD_VERSION);
    write_u64(w, counters->revision);
    write_u64(w, counters->instances);
    write_u64(w, counters->epoch);
    write_u64(w, counters->claims);
    write_u64(w, counters->openers);
    write_u32(w, counters->stretch_ms);
    write_u32(w, counters->closed_ms);
    if (has_settings) {
        write_u64(w, counters->history_bytes);
    }
    if (has_clock) {
        write_u64(w, counters->clock_ms);
    }
}

void record_encode(const struct record *record, struct writer *w, struct bytes *ret_tail)
{
    *ret_tail = bytes_of(NULL, 0);
    switch (record->key.kind) {
    case RECORD_COUNTERS:
        counters_encode(tree_entry(record, const struct counters, record), w);
        break;
    case RECORD_NODE:
        node_encode(node_of_const(record), w, ret_tail);
        break;
    case RECORD_SESSION:
        session_encode(tree_entry(record, const struct session, record), w);
        break;
    case RECORD_CLAIM:
        claim_encode(tree_entry(record, const struct claim, record), w);
        break;
    case RECORD_OUTCOME:
        outcome_encode(tree_entry(record, const struct outcome, record), w, ret_tail);
        break;
    case RECORD_OPENER:
        opener_encode(tree_entry(record, const struct opener, record), w);
        break;
    case RECORD_HISTORY:
        chunk_encode(tree_entry(record, const struct chunk, record), w, ret_tail);
        break;
    case RECORD_TIMER:
        timer_encode(tree_entry(record, const struct timer, record), w);
        break;
    case RECORD_QUOTA:
        quota_encode(tree_entry(record, const struct quota, record), w);
        break;
    case RECORD_GROUP:
    case RECORD_NAME:
    case RECORD_BINDING:
    case RECORD_PIECE:
        group_record_encode(record, w, ret_tail);
        break;
    case RECORD_RESERVATION:
    case RECORD_DECISION:
        twophase_record_encode(record, w, ret_tail);
        break;
    case RECORD_ZNODES:
    case RECORD_ZNODE_ACL:
    case RECORD_ZNODE_PIECE:
    case RECORD_ZNODE:
        znode_record_encode(record, w, ret_tail);
        break;
    }
    assert(!w->failed);
}

uint64_t record_hash(const struct record *record, uint32_t *ret_row_size)
{
    uint8_t space[RECORD_KEY_SIZE + RECORD_HEAD_MAX];
    struct writer w = writer_over(space, sizeof space);
    struct bytes tail;
    record_key_encode(record->key, &w);
    record_encode(record, &w, &tail);
    *ret_row_size = (uint32_t)(w.size + tail.size);
    return hash64(space, w.size);
}

/* -------------------------------------------------------------- dirty list */

static bool is_update(const struct record *record)
{
    return record->stored && !record->removed;
}

static void dirty_append(struct lease_state *l, struct record *record)
{
    assert(!record->dirty);
    record->dirty = true;
    list_push_back(&l->dirty, &record->dirty_at);
    l->dirty_bytes += record->row_size;
    l->dirty_count++;
    if (is_update(record)) {
        l->updates.count++;
        l->updates.bytes += record->row_size;
    }
}

static void dirty_unlink(struct lease_state *l, struct record *record)
{
    assert(record->dirty);
    assert(l->dirty_bytes >= record->row_size);
    list_unlink(&record->dirty_at);
    record->dirty = false;
    l->dirty_count--;
    l->dirty_bytes -= record->row_size;
    if (is_update(record)) {
        l->updates.count--;
        l->updates.bytes -= record->row_size;
    }
}

/* ---------------------------------------------------------------- lifetime */

/* Updates the digest and the sizes after the record has changed. */
static void update_hash(struct lease_state *l, struct record *record)
{
    uint32_t row_size = 0;
    const uint64_t hash = record_hash(record, &row_size);
    l->digest += hash - record->hash;
    record->hash = hash;
    if (record->dirty) {
        const uint64_t growth = (uint64_t)row_size - record->row_size; /* Wraps if negative. */
        l->dirty_bytes += growth;
        l->updates.bytes += is_update(record) ? growth : 0;
    }
    record->row_size = row_size;
}

void record_added(struct lease_state *l, struct record *record, struct record_key key)
{
    *record = (struct record){.key = key};
    tree_insert(&l->records[key.kind], &key, &record->by_key, compare_key);
    record_changed(l, record);
}

void record_changed(struct lease_state *l, struct record *record)
{
    assert(!record->removed);
    l->counts.changes++;
    update_hash(l, record);
    if (!record->dirty) {
        dirty_append(l, record);
    }
}

void record_loaded(struct lease_state *l, struct record *record)
{
    assert(!record->stored);
    update_hash(l, record);
    if (record->dirty) {
        dirty_unlink(l, record);
    }
    record->stored = true;
}

static void release(struct lease_state *l, struct record *record)
{
    assert(!record->dirty);
    switch (record->key.kind) {
    case RECORD_COUNTERS:
        break; /* Embedded in struct lease_state. */
    case RECORD_NODE:
        node_release(l, node_of(record));
        break;
    case RECORD_SESSION:
        session_release(l, session_of(record));
        break;
    case RECORD_CLAIM:
        claim_release(l, claim_of(record));
        break;
    case RECORD_OUTCOME:
        outcome_release(l, outcome_of(record));
        break;
    case RECORD_OPENER:
        opener_release(l, opener_of(record));
        break;
    case RECORD_HISTORY:
        chunk_release(l, chunk_of(record));
        break;
    case RECORD_TIMER:
        timer_release(l, timer_of_record(record));
        break;
    case RECORD_QUOTA:
        quota_release(l, quota_of_record(record));
        break;
    case RECORD_GROUP:
    case RECORD_NAME:
    case RECORD_BINDING:
    case RECORD_PIECE:
        memory_release(l, record, group_record_size(record));
        break;
    case RECORD_RESERVATION:
    case RECORD_DECISION:
        memory_release(l, record, twophase_record_size(record));
        break;
    case RECORD_ZNODES:
    case RECORD_ZNODE_ACL:
    case RECORD_ZNODE_PIECE:
    case RECORD_ZNODE:
        znode_record_release(l, record);
        break;
    }
}

static void detach(struct lease_state *l, struct record *record)
{
    assert(!record->removed);
    assert(record->key.kind != RECORD_COUNTERS);
    l->counts.changes++;
    tree_remove(&l->records[record->key.kind], &record->by_key);
    l->digest -= record->hash;
    if (record->dirty) {
        dirty_unlink(l, record);
    }
}

void record_removed(struct lease_state *l, struct record *record)
{
    detach(l, record);
    if (record->stored) {
        record_gone(l, record, record->key);
    } else {
        release(l, record);
    }
}

void record_discard(struct lease_state *l, struct record *record)
{
    detach(l, record);
    release(l, record);
}

void record_gone(struct lease_state *l, struct record *record, struct record_key key)
{
    *record =
        (struct record){.key = key, .stored = true, .removed = true, .row_size = RECORD_KEY_SIZE};
    dirty_append(l, record);
}

void record_unstore_all(struct lease_state *l)
{
    lease_rows_mark_stored(l); /* Releases the removed records: they have no row to delete. */
    for (int kind = 1; kind <= RECORD_KIND_LAST; kind++) {
        for (struct tree_link *link = tree_first(&l->records[kind]); link != NULL;
             link = tree_next(link)) {
            struct record *record = record_by_key(link);
            record->stored = false;
            dirty_append(l, record);
        }
    }
}

void record_release_all(struct lease_state *l)
{
    /* Removed records are only in the dirty list. lease_rows_mark_stored() releases them. */
    for (int kind = 1; kind <= RECORD_KIND_LAST; kind++) {
        struct tree_link *link = tree_first_leaf(&l->records[kind]);
        while (link != NULL) {
            struct record *record = record_by_key(link);
            link = tree_next_up(link);
            if (record->dirty) {
                dirty_unlink(l, record);
            }
            release(l, record);
        }
        l->records[kind].root = NULL;
    }
    lease_rows_mark_stored(l);
}

/* -------------------------------------------------------------------- rows */

static void visit_row(const struct lease_state *l, const struct record *record,
                      void (*visit)(void *context, const struct lease_row *row), void *context)
{
    uint8_t key[RECORD_KEY_SIZE];
    struct writer w = writer_over(key, sizeof key);
    record_key_encode(record->key, &w);
    struct lease_row row = {.key = bytes_of(key, w.size)};

    if (!record->removed) {
        struct writer value = writer_over(l->scratch, RECORD_VALUE_MAX);
        struct bytes tail;
        record_encode(record, &value, &tail);
        write_raw(&value, tail.data, tail.size);
        assert(!value.failed);
        row.value = bytes_of(l->scratch, value.size);
    }
    assert(row.key.size + row.value.size == record->row_size);
    visit(context, &row);
}

uint64_t lease_rows_bytes(const struct lease_state *l)
{
    return l->dirty_bytes;
}

uint64_t lease_rows_count(const struct lease_state *l)
{
    return l->dirty_count;
}

struct lease_updates lease_rows_updated(const struct lease_state *l)
{
    return l->updates;
}

void lease_rows_visit(const struct lease_state *l,
                      void (*visit)(void *context, const struct lease_row *row), void *context)
{
    LIST_FOR_EACH(record, &l->dirty, struct record, dirty_at) {
        visit_row(l, record, visit, context);
    }
}

static void mark_stored(struct lease_state *l, struct record *record)
{
    dirty_unlink(l, record);
    record->stored = true;
    if (record->removed) {
        release(l, record);
    }
}

void lease_rows_mark_stored(struct lease_state *l)
{
    LIST_FOR_EACH(record, &l->dirty, struct record, dirty_at) {
        mark_stored(l, record);
    }
    assert(l->dirty_bytes == 0 && l->dirty_count == 0);
}

void lease_row_take(struct lease_state *l, struct lease_row *ret_row, struct bytes *ret_tail)
{
    assert(l->dirty_count > 0);
    struct record *record = LIST_ELEMENT(l->dirty.next, struct record, dirty_at);
    struct writer w = writer_over(l->scratch, RECORD_VALUE_MAX);
    record_key_encode(record->key, &w);
    *ret_row = (struct lease_row){.key = bytes_of(l->scratch, RECORD_KEY_SIZE)};
    *ret_tail = bytes_of(NULL, 0);
    if (!record->removed) {
        record_encode(record, &w, ret_tail);
        ret_row->value = bytes_of(l->scratch + RECORD_KEY_SIZE, w.size - RECORD_KEY_SIZE);
    }
    assert(w.size + ret_tail->size == record->row_size);
    mark_stored(l, record);
}

bool lease_row_rewrite(struct lease_state *l, struct bytes key)
{
    struct record_key wanted;
    struct record *record = record_key_decode(key, &wanted) ? record_find(l, wanted) : NULL;
    if (record != NULL && !record->dirty) {
        dirty_append(l, record);
    }
    return record != NULL;
}

void lease_rows_all(const struct lease_state *l,
                    void (*visit)(void *context, const struct lease_row *row), void *context)
{
    for (int kind = 1; kind <= RECORD_KIND_LAST; kind++) {
        for (struct tree_link *link = tree_first(&l->records[kind]); link != NULL;
             link = tree_next(link)) {
            visit_row(l, record_by_key(link), visit, context);
        }
    }
}
