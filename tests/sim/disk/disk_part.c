/* SPDX-License-Identifier: Apache-2.0
 *
 * Snapshots of the rows in memory.  A simple version of lockd/store/snapshot.c and
 * lockd/store/receive.c that copies whole tables.
 */
#include "tests/sim/disk/disk_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "paxos/base/hash.h"

enum { SNAPSHOT_IDLE_US = 10 * 1000 * 1000 };

/* ------------------------------------------------------------------- tables */

void table_clear(struct disk_table *table)
{
    for (uint32_t i = 0; i < table->count; i++) {
        free((void *)(uintptr_t)table->rows[i].key.data);
    }
    free(table->rows);
    *table = (struct disk_table){0};
}

static void table_append(struct disk_table *table, struct bytes key, struct bytes value)
{
    if (table->count == table->capacity) {
        table->capacity = table->capacity == 0 ? 64 : 2 * table->capacity;
        table->rows = sim_resize(table->rows, table->capacity * sizeof *table->rows);
    }
    uint8_t *copy = sim_allocate(key.size + value.size + 1);
    memcpy(copy, key.data, key.size);
    if (value.size > 0) {
        memcpy(copy + key.size, value.data, value.size);
    }
    table->rows[table->count++] = (struct disk_row){
        .key = bytes_of(copy, key.size), .value = bytes_of(copy + key.size, value.size)};
}

/* ------------------------------------------------------------------- sending */

static bool begin_snapshot(struct disk *d, const struct paxos_part_wanted *wanted)
{
    struct disk_snapshot *s = &d->snapshot;
    if (d->applied_slot == 0 || d->applied_slot < wanted->at_least || d->hard.stateless ||
        d->applied_members.number < wanted->members_number) {
        return false;
    }
    table_clear(&s->table);
    for (uint32_t i = 0; i < d->rows_count; i++) {
        table_append(&s->table, d->rows[i].key, d->rows[i].value);
    }
    s->head = (struct paxos_part){.slot = d->applied_slot,
                                  .position = d->applied_position,
                                  .digest = d->digest,
                                  .members = d->applied_members};
    return true;
}

static size_t row_bytes(const struct disk_row *row)
{
    return 1 + row->key.size + 4 + row->value.size;
}

/* Encodes rows from index `from` on, at most `bytes` but at least one row. */
static void encode_part(struct disk_snapshot *s, uint32_t from, uint32_t bytes,
                        struct paxos_part *part)
{
    size_t size = 0;
    uint32_t to = from;
    while (to < s->table.count &&
           (to == from || size + row_bytes(&s->table.rows[to]) <= bytes)) {
        size += row_bytes(&s->table.rows[to++]);
    }
    s->data = sim_resize(s->data, size + 1);
    struct writer w = writer_over(s->data, size);
    for (uint32_t i = from; i < to; i++) {
        const struct disk_row *row = &s->table.rows[i];
        write_u8(&w, (uint8_t)row->key.size);
        write_raw(&w, row->key.data, row->key.size);
        write_u32(&w, (uint32_t)row->value.size);
        write_raw(&w, row->value.data, row->value.size);
    }
    assert(!w.failed && w.size == size);
    part->data = bytes_of(s->data, size);
    part->checksum = hash64(s->data, size);
    if (to < s->table.count) {
        part->next.size = (uint8_t)s->table.rows[to - 1].key.size;
        memcpy(part->next.bytes, s->table.rows[to - 1].key.data, part->next.size);
    }
}

/* The sum of the checksums of all parts, which depends on their size. */
static uint64_t total_checksum(struct disk_snapshot *s, uint32_t bytes)
{
    uint64_t total = 0;
    uint32_t from = 0;
    do {
        struct paxos_part part = {0};
        encode_part(s, from, bytes, &part);
        total += part.checksum;
        for (size_t at = 0; at < part.data.size; from++) {
            at += row_bytes(&s->table.rows[from]);
        }
    } while (from < s->table.count);
    return total;
}

void platter_part(struct world *w, struct disk *d, const struct paxos_part_wanted *wanted,
                  struct paxos_part *ret_part)
{
    struct disk_snapshot *s = &d->snapshot;
    *ret_part = (struct paxos_part){0};
    const bool open = s->head.slot != 0 && w->now_us < s->read_us + SNAPSHOT_IDLE_US;
    const bool fits = open && (wanted->slot == s->head.slot ||
                               (wanted->slot == 0 && s->head.slot >= wanted->at_least &&
                                s->head.members.number >= wanted->members_number));
    if (!fits && (wanted->slot != 0 || !begin_snapshot(d, wanted))) {
        return;
    }
    s->read_us = w->now_us;
    uint32_t from = 0;
    const struct bytes at = bytes_of(wanted->at.bytes, wanted->slot == 0 ? 0 : wanted->at.size);
    while (at.size > 0 && from < s->table.count &&
           bytes_compare(s->table.rows[from].key, at) <= 0) {
        from++;
    }
    *ret_part = s->head;
    ret_part->at = at.size == 0 ? (struct paxos_cursor){0} : wanted->at;
    const uint64_t total = total_checksum(s, wanted->bytes);
    encode_part(s, from, wanted->bytes, ret_part);
    ret_part->total = ret_part->next.size == 0 ? total : 0;
}

/* ----------------------------------------------------------------- receiving */

static void install(struct disk *d, const struct paxos_part *part)
{
    struct disk_table old = {
        .rows = d->rows, .count = d->rows_count, .capacity = d->rows_capacity};
    table_clear(&old);
    d->rows = d->incoming.table.rows;
    d->rows_count = d->incoming.table.count;
    d->rows_capacity = d->incoming.table.capacity;
    d->incoming.table = (struct disk_table){0};
    d->applied_slot = part->slot;
    d->applied_position = part->position;
    d->digest = part->digest;
    d->applied_members = part->members;
    d->hard.members = part->members;
    d->hard.stateless = false;
    d->chosen_mark = part->slot;
    platter_trim(d, part->slot);
}

bool platter_receive(struct disk *d, const struct paxos_part *part)
{
    struct disk_incoming *in = &d->incoming;
    if (part->at.size == 0) {
        table_clear(&in->table);
        in->total = 0;
    }
    struct reader r = reader_over(part->data);
    while (read_left(&r) > 0) {
        const size_t key_size = read_u8(&r);
        const uint8_t *key = read_raw(&r, key_size);
        const size_t value_size = read_u32(&r);
        const uint8_t *value = read_raw(&r, value_size);
        assert(!r.failed);
        table_append(&in->table, bytes_of(key, key_size), bytes_of(value, value_size));
    }
    in->total += part->checksum;
    if (part->next.size != 0) {
        return false;
    }
    const bool good = in->total == part->total && part->slot >= d->chosen_mark;
    if (good) {
        install(d, part);
    }
    table_clear(&in->table);
    return good;
}

void platter_free_parts(struct disk *d)
{
    table_clear(&d->snapshot.table);
    table_clear(&d->incoming.table);
    free(d->snapshot.data);
    d->snapshot = (struct disk_snapshot){0};
}
