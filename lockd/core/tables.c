/* SPDX-License-Identifier: Apache-2.0
 *
 * tables.c -- copies changed rows for the tables.
 *
 * The writer thread can't read the live state, which changes with every applied entry.  So the rows
 * that changed since the last checkpoint are copied, and the copy doesn't change until it is on
 * disk.  There is one copy at a time.  Rows that change in the meantime are in the next checkpoint.
 */
#include "lockd/core/tables.h"

#include "lockd/core/core.h"

#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

enum { KEPT_BYTES_MAX = 64 << 20 }; /* Larger buffers are freed after their checkpoint. */

/* The rows of the last checkpoint. */
struct set_copy {
    struct lease_row *rows;
    size_t rows_capacity;
    uint8_t *bytes;
    size_t bytes_capacity;
    size_t bytes_size;
    struct paxos_members members;
    struct store_set set;
    bool outstanding; /* The checkpoint is not durable yet. */
};

struct tables {
    struct set_copy copy;
    bool dirty;         /* Slots were applied since the last checkpoint. */
    uint64_t dirty_ms;  /* When the first of those slots was applied. */
    bool wanted;        /* A peer needs those slots. */
    uint64_t slot;      /* The tables on disk hold the state after this slot. */
    uint64_t log_first; /* See struct service_status. */
};

static void copy_row(void *context, const struct lease_row *row)
{
    struct service *s = context;
    struct set_copy *copy = &s->tables->copy;
    const size_t bytes = row->key.size + row->value.size;
    copy->rows = table_grow(s, copy->rows, copy->set.rows_count, &copy->rows_capacity,
                            (size_t)copy->set.rows_count + 1, sizeof *copy->rows);
    copy->bytes = table_grow(s, copy->bytes, copy->bytes_size, &copy->bytes_capacity,
                             copy->bytes_size + bytes, 1);

    uint8_t *at = copy->bytes + copy->bytes_size;
    memcpy(at, row->key.data, row->key.size);
    if (row->value.size > 0) {
        memcpy(at + row->key.size, row->value.data, row->value.size);
    }
    copy->rows[copy->set.rows_count++] = *row;
    copy->bytes_size += bytes;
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
}

/* The size of the changed rows at which a checkpoint is due.  It differs between replicas, and from
 * one checkpoint to the next.  Otherwise all replicas would write their checkpoints at the same
 * time, and no majority would be free to vote. */
static size_t due_bytes(const struct service *s)
{
    const uint64_t last = s->tables->copy.set.applied_slot;
    const uint64_t chance = hash64_seeded(&last, sizeof last, s->config.paxos.seed);
    return SERVICE_SET_BYTES / 2 + chance % SERVICE_SET_BYTES;
}

void tables_changed(struct service *s)
{
    if (!s->tables->dirty) {
        s->tables->dirty = true;
        s->tables->dirty_ms = s->now_ms;
    }
}

void tables_hurry(struct service *s)
{
    s->tables->wanted = s->tables->dirty;
}

uint64_t tables_wake_ms(const struct service *s)
{
    return s->tables->dirty && !s->tables->copy.outstanding
               ? s->tables->dirty_ms + SERVICE_SET_MS
               : UINT64_MAX;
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

void tables_status(const struct service *s, struct wire_status *status)
{
    status->slot_tables = s->tables->slot;
    status->log_first = s->tables->log_first;
}

uint64_t tables_slot(const struct service *s)
{
    return s->tables->slot;
}

bool tables_due(const struct service *s)
{
    if (s->tables->copy.outstanding || !s->tables->dirty) {
        return false;
    }
    return lease_rows_bytes(s->state) >= due_bytes(s) ||
           s->now_ms >= s->tables->dirty_ms + SERVICE_SET_MS || s->tables->wanted ||
           (is_handed_over(s) && !s->final_set);
}

const struct store_set *tables_take_set(struct service *s, paxos_slot trim)
{
    struct set_copy *copy = &s->tables->copy;
    const struct lease_position position = lease_position(s->state);
    struct paxos_status status;
    paxos_status(s->paxos, s->now_ms, &status);
    assert(status.chosen == position.slot); /* All chosen entries have been applied. */
    const size_t expected = lease_rows_bytes(s->state);
    copy->bytes_size = 0;
    copy->bytes = table_grow(s, copy->bytes, 0, &copy->bytes_capacity, expected + 1, 1);
    copy->members = *status.members;
    copy->set = (struct store_set){
        .applied_slot = position.slot,
        .applied_position = position.position,
        .digest = lease_digest(s->state),
        .members = &copy->members,
        .trim = trim < position.slot ? trim : position.slot,
    };
    lease_rows_visit(s->state, copy_row, s);
    point_rows(copy);
    lease_rows_mark_stored(s->state);
    copy->outstanding = true;
    s->tables->dirty = false;
    s->tables->wanted = false;
    return &copy->set;
}

/* One command can change a whole directory, when it moves to another cell.  The buffers for such a
 * checkpoint would otherwise stay forever. */
static void release_oversized(struct service *s, struct set_copy *copy)
{
    if (copy->bytes_capacity + copy->rows_capacity * sizeof *copy->rows > KEPT_BYTES_MAX) {
        table_free(s, copy->rows, copy->rows_capacity, sizeof *copy->rows);
        table_free(s, copy->bytes, copy->bytes_capacity, 1);
        copy->set.rows = copy->rows = NULL;
        copy->bytes = NULL;
        copy->rows_capacity = copy->bytes_capacity = copy->set.rows_count = 0;
    }
}

void service_set_durable(struct service *s, uint64_t applied_slot)
{
    struct tables *all = s->tables;
    if (!all->copy.outstanding || applied_slot < all->copy.set.applied_slot) {
        return; /* An older set, or one that was reported before. */
    }
    all->copy.outstanding = false;
    release_oversized(s, &all->copy);
    all->slot = applied_slot;
    paxos_mark_stored(s->paxos, applied_slot);
    if (all->copy.set.trim > 0) {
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
}

void tables_free(struct service *s)
{
    const struct set_copy *copy = &s->tables->copy;
    table_free(s, copy->rows, copy->rows_capacity, sizeof *copy->rows);
    table_free(s, copy->bytes, copy->bytes_capacity, 1);
    module_free(s, s->tables, sizeof *s->tables);
}
