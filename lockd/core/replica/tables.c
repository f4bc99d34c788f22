/* SPDX-License-Identifier: Apache-2.0
 *
 * tables.c -- copies changed rows for the tables.
 *
 * The writer thread can't read the live state, which changes with every applied entry.  So the rows
 * that changed since the last checkpoint are copied, and the copy doesn't change until it is on
 * disk.  There is one copy at a time.  Rows that change in the meantime are in the next checkpoint.
 *
 * A checkpoint is the state after one slot, so it can't be split.  It is bounded by applying
 * nothing while the changed rows are at their limit.  Only one entry can exceed that limit.  A
 * large checkpoint is copied over several turns, between which nothing is applied either.
 *
 * A row has its file's content, so a small entry that locks many large files changes many bytes.
 * A copy of those could double the memory of the state.  Such a checkpoint borrows the contents,
 * and nothing is applied until it is durable.
 */
#include "lockd/core/replica/tables.h"

#include "lockd/core/base/core.h"
#include "lockd/core/replica/pace.h"

#include "paxos/base/hash.h"
#include "paxos/base/min_max.h"
#include "paxos/codec.h"
#include "paxos/base/pure.h"

/* The limits, as multiples of `config.turn_work`. */
enum {
    TURN_ROWS = 2,        /* A turn copies 16,384 rows... */
    TURN_BYTES = 512,     /* ...or 4 MiB. */
    UPDATED_ROWS = 1,     /* A checkpoint is due by 8,192 updated rows. */
    CHANGED_ROWS = 8,     /* Applying stops at 65,536 changed rows... */
    CHANGED_BYTES = 1024, /* ...or 8 MiB. */
    COPIED_BYTES = 2048,  /* A checkpoint above 16 MiB borrows. */
};

enum {
    KEPT_BYTES_MAX = 24 << 20, /* Buffers that a busy replica keeps for its next checkpoint. */
    WAIT_ROOM_MIN = 256 << 20, /* With less room for the WAL, updates don't wait. */
    CHANGED_ROWS_MIN = 256,    /* However full the disk is. */
    ROW_BYTES_MIN = 64,        /* Smaller rows, such as deletions, take as long to write. */
};

/* The rows of the last checkpoint. */
struct set_copy {
    struct lease_row *rows;
    size_t rows_capacity;
    struct bytes *tails; /* Only while the checkpoint `borrows`. */
    size_t tails_capacity;
    uint8_t *bytes;
    size_t bytes_capacity;
    size_t bytes_size;
    struct paxos_members members;
    struct store_set set;
    bool copying;     /* It has only some of the changed rows so far. */
    bool borrows;     /* Its tails are in the live state. */
    bool busy;        /* Its size made it due, so another one will probably follow soon. */
    bool outstanding; /* The checkpoint is not durable yet. */
};

struct tables {
    struct set_copy copy;
    /* After the last applied slot; paxos has those after the last chosen one.  In a replay, none
     * until an entry changes them. */
    struct paxos_members members;
    bool dirty;         /* Slots were applied since the last checkpoint. */
    uint64_t due_ms;    /* When their checkpoint is due at the latest. */
    uint16_t stagger;   /* Random; see staggered(). */
    uint64_t wal_room;  /* See service_set_wal_room(); UINT64_MAX until it is called. */
    bool wanted;        /* A peer needs those slots. */
    uint64_t slot;      /* The tables on disk hold the state after this slot. */
    uint64_t log_first; /* See struct service_status. */
};

static uint64_t scaled(const struct service *s, uint64_t limit)
{
    return limit * s->config.turn_work;
}

static void copy_bytes(struct service *s, struct set_copy *copy, struct bytes bytes)
{
    if (bytes.size > 0) {
        copy->bytes = table_grow(s, copy->bytes, copy->bytes_size, &copy->bytes_capacity,
                                 copy->bytes_size + bytes.size, 1);
        memcpy(copy->bytes + copy->bytes_size, bytes.data, bytes.size);
        copy->bytes_size += bytes.size;
    }
}

static void copy_row(struct service *s, struct set_copy *copy)
{
    const size_t at = copy->set.rows_count++;
    copy->rows = table_grow(s, copy->rows, at, &copy->rows_capacity, at + 1, sizeof *copy->rows);
    struct lease_row *row = &copy->rows[at];
    struct bytes tail;
    lease_row_take(s->state, row, &tail);
    copy_bytes(s, copy, row->key);
    copy_bytes(s, copy, row->value);
    if (copy->borrows) {
        copy->tails =
            table_grow(s, copy->tails, at, &copy->tails_capacity, at + 1, sizeof *copy->tails);
        copy->tails[at] = tail;
    } else {
        copy_bytes(s, copy, tail);
        row->value.size += tail.size;
    }
}

/* The buffer no longer moves, so the rows can point into it. */
static void point_rows(struct set_copy *copy)
{
    const uint8_t *at = copy->bytes;
    for (uint32_t i = 0; i < copy->set.rows_count; i++) {
        struct lease_row *row = &copy->rows[i];
        row->key.data = at;
        if (row->value.data != NULL) {
            row->value.data = at + row->key.size;
        }
        at += row->key.size + row->value.size;
    }
    copy->set.rows = copy->rows;
    copy->set.tails = copy->tails;
}

/* A number from `low` to `high` that differs between replicas, and from one checkpoint to the next.
 * With fixed thresholds, all replicas would write their checkpoints at the same time, and no
 * majority would be free to vote. */
static uint64_t staggered(const struct service *s, uint64_t low, uint64_t high)
{
    return low + (high - low) * s->tables->stagger / UINT16_MAX;
}

/* New rows are appended, and cost the same whenever they are written, so small checkpoints suit
 * them.  Updates get cheaper by waiting: a row that changes again is written once, and neighbors
 * share a page.  So updates postpone a checkpoint until new rows outweigh them.  Their number is
 * limited, because in a large state each may take a page of its own.  A replica with little disk
 * space or memory can't afford to wait. */
static bool has_enough_rows(const struct service *s)
{
    const bool may_wait = s->shortages == 0 && s->tables->wal_room >= WAIT_ROOM_MIN;
    const struct lease_updates updates =
        may_wait ? lease_rows_updated(s->state) : (struct lease_updates){0};
    const uint64_t bytes = lease_rows_bytes(s->state), full = scaled(s, CHANGED_BYTES);
    const uint64_t updates_max = scaled(s, UPDATED_ROWS);
    const uint64_t due = staggered(s, SERVICE_SET_BYTES / 2, SERVICE_SET_BYTES * 3 / 2);
    return bytes - updates.bytes >= due + updates.bytes ||
           bytes >= staggered(s, full - full / 8, full) ||
           updates.count >= staggered(s, updates_max / 2, updates_max) ||
           lease_rows_count(s->state) >= due / ROW_BYTES_MIN;
}

static void tables_changed(struct service *s)
{
    if (!s->tables->dirty) {
        const uint64_t last = s->tables->copy.set.applied_slot;
        s->tables->dirty = true;
        s->tables->stagger = (uint16_t)hash64_seeded(&last, sizeof last, s->config.paxos.seed);
        s->tables->due_ms = s->now_ms + staggered(s, SERVICE_SET_MS * 3 / 4, SERVICE_SET_MS);
    }
}

void tables_applied(struct service *s, const struct paxos_value *value)
{
    tables_changed(s);
    if (value->kind != PAXOS_FOUNDING && value->kind != PAXOS_MEMBERS) {
        return;
    }
    struct paxos_members members;
    struct reader r = reader_over(value->data);
    uint64_t cell;
    const bool decoded = value->kind == PAXOS_FOUNDING
                             ? paxos_founding_decode(value->data, &cell, &members)
                             : paxos_members_decode(&r, &members);
    /* A replica that joins has a newer list than the first entries. */
    if (decoded && members.number >= s->tables->members.number) {
        s->tables->members = members;
    }
}

void tables_hurry(struct service *s)
{
    s->tables->wanted = s->tables->dirty;
}

void service_set_wal_room(struct service *s, uint64_t free_bytes)
{
    s->tables->wal_room = free_bytes;
}

/* `free_disk` lacks the space that is promised, but includes the free pages of the store's file,
 * which the WAL can't use.  Deletions free such pages. */
uint64_t tables_room(const struct service *s)
{
    return min_of(s->tables->wal_room, s->free_disk == 0 ? UINT64_MAX : s->free_disk);
}

uint64_t tables_wake_ms(const struct service *s)
{
    return s->tables->dirty && !s->tables->copy.outstanding ? s->tables->due_ms : UINT64_MAX;
}

bool tables_current(const struct service *s)
{
    return !s->tables->dirty;
}

bool tables_written(const struct service *s)
{
    return !s->tables->copy.outstanding;
}

void tables_loaded(struct service *s, uint64_t slot)
{
    s->tables->slot = slot;
}

void tables_started(struct service *s, const struct paxos_members *members)
{
    s->tables->members = *members;
}

paxos_slot tables_log_first(const struct service *s)
{
    return s->tables->log_first;
}

void tables_status(const struct service *s, struct wire_status *status)
{
    status->slot_tables = s->tables->slot;
    status->log_first = tables_log_first(s);
}

uint64_t tables_slot(const struct service *s)
{
    return s->tables->slot;
}

/* A checkpoint must fit the disk. */
static uint64_t changed_rows_max(const struct service *s)
{
    enum { FREE_SHARE = 8 };
    const uint64_t fitting = tables_room(s) / FREE_SHARE / TABLES_PAGE_BYTES;
    return min_of(scaled(s, CHANGED_ROWS), max_of(fitting, CHANGED_ROWS_MIN));
}

static bool is_full(const struct service *s)
{
    return s->tables->dirty && (lease_rows_count(s->state) >= changed_rows_max(s) ||
                                lease_rows_bytes(s->state) >= scaled(s, CHANGED_BYTES));
}

bool tables_allow_changes(const struct service *s)
{
    return !s->tables->copy.copying && !s->tables->copy.borrows && !is_full(s);
}

bool tables_copying(const struct service *s)
{
    return s->tables->copy.copying;
}

bool tables_due(const struct service *s, bool is_last)
{
    if (s->tables->copy.outstanding || !s->tables->dirty) {
        return false;
    }
    return !tables_allow_changes(s) || has_enough_rows(s) || s->now_ms >= s->tables->due_ms ||
           s->tables->wanted || is_last;
}

/* Like table_grow() for a table whose elements aren't needed, but it doesn't round up. */
static void *reserve(struct service *s, void *table, size_t *capacity, size_t wanted, size_t size)
{
    if (wanted <= *capacity) {
        return table;
    }
    table_free(s, table, *capacity, size);
    *capacity = wanted;
    return table_new(s, wanted, size);
}

static void begin_copy(struct service *s, struct set_copy *copy)
{
    const struct lease_position position = lease_position(s->state);
    const size_t rows = lease_rows_count(s->state);
    const size_t bytes = lease_rows_bytes(s->state);
    copy->copying = true;
    copy->busy = has_enough_rows(s);
    copy->borrows = bytes > scaled(s, COPIED_BYTES);
    copy->rows = reserve(s, copy->rows, &copy->rows_capacity, rows, sizeof *copy->rows);
    if (!copy->borrows) {
        copy->bytes = reserve(s, copy->bytes, &copy->bytes_capacity, bytes, 1);
    }
    copy->bytes_size = 0;
    if (s->paxos != NULL && !pace_is_behind(s)) {
        struct paxos_status status;
        paxos_status(s->paxos, s->now_ms, &status);
        assert(status.chosen == position.slot);
        s->tables->members = *status.members;
    }
    copy->members = s->tables->members;
    copy->set = (struct store_set){
        .applied_slot = position.slot,
        .applied_position = position.position,
        .digest = lease_digest(s->state),
        .members = &copy->members,
    };
}

const struct store_set *tables_take_set(struct service *s, paxos_slot trim)
{
    struct set_copy *copy = &s->tables->copy;
    if (!copy->copying) {
        begin_copy(s, copy);
    }
    const uint64_t rows_end = copy->set.rows_count + scaled(s, TURN_ROWS);
    const uint64_t bytes_end = copy->bytes_size + scaled(s, TURN_BYTES);
    while (lease_rows_count(s->state) > 0) {
        if (copy->set.rows_count >= rows_end || copy->bytes_size >= bytes_end) {
            return NULL;
        }
        copy_row(s, copy);
    }
    assert(copy->set.applied_slot == lease_position(s->state).slot);
    point_rows(copy);
    copy->set.trim = trim < copy->set.applied_slot ? trim : copy->set.applied_slot;
    copy->copying = false;
    copy->outstanding = true;
    s->tables->dirty = false;
    s->tables->wanted = false;
    return &copy->set;
}

const struct store_set *service_replay_set(struct service *s)
{
    assert(s->paxos == NULL && !s->tables->copy.outstanding);
    const struct store_set *set = NULL;
    while (!tables_allow_changes(s) && set == NULL) {
        set = tables_take_set(s, /* trim= */ 0);
    }
    if (s->tables->members.count == 0) {
        s->tables->copy.set.members = NULL;
    }
    return set;
}

static void free_buffers(struct service *s, struct set_copy *copy)
{
    table_free(s, copy->rows, copy->rows_capacity, sizeof *copy->rows);
    table_free(s, copy->tails, copy->tails_capacity, sizeof *copy->tails);
    table_free(s, copy->bytes, copy->bytes_capacity, 1);
    copy->set.rows = copy->rows = NULL;
    copy->set.tails = copy->tails = NULL;
    copy->bytes = NULL;
    copy->rows_capacity = copy->tails_capacity = copy->bytes_capacity = copy->set.rows_count = 0;
}

void service_set_durable(struct service *s, uint64_t applied_slot)
{
    struct tables *all = s->tables;
    if (!all->copy.outstanding || applied_slot < all->copy.set.applied_slot) {
        return; /* An older set, or one that was reported before. */
    }
    all->copy.outstanding = false;
    if (all->copy.borrows || !all->copy.busy ||
        all->copy.bytes_capacity + all->copy.rows_capacity * sizeof *all->copy.rows >
            KEPT_BYTES_MAX) {
        free_buffers(s, &all->copy);
    }
    all->copy.borrows = false;
    all->slot = applied_slot;
    if (s->paxos != NULL) {
        paxos_mark_stored(s->paxos, applied_slot);
    }
    if (all->copy.set.trim > 0 && all->copy.set.trim >= all->log_first) {
        all->log_first = all->copy.set.trim + 1;
    }
}

bool service_row_damaged(struct service *s, struct bytes key)
{
    if (s->stateless || !lease_row_rewrite(s->state, key)) {
        return false;
    }
    tables_changed(s);
    return true;
}

void tables_init(struct service *s)
{
    s->tables = module_new(s, sizeof *s->tables);
    s->tables->wal_room = UINT64_MAX;
}

void tables_free(struct service *s)
{
    free_buffers(s, &s->tables->copy);
    module_free(s, s->tables, sizeof *s->tables);
}
