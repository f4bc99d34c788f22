/* SPDX-License-Identifier: Apache-2.0
 *
 * records.c -- creates, finds and removes the in-memory records that a cell keeps for its group:
 * exceptions to the shard map ("placement overrides"), announcements of migrations, links to
 * sessions in other cells ("bindings"), and pieces of serialised directories.
 */
#include "lease/group/internal.h"
#include "paxos/base/pure.h"

void group_create(struct lease_state *l)
{
    assert(l->group == NULL);
    l->group = memory_allocate(l, sizeof *l->group);
    memset(l->group, 0, sizeof *l->group);
    l->group->acls_changed = l->counters.revision;
    record_added(l, &l->group->record, (struct record_key){.kind = RECORD_GROUP});
}

uint64_t group_next_number(struct lease_state *l)
{
    /* This changes the group's record, but needn't call record_changed(): machine_group() does that
     * after each successful command. */
    return next_number(&l->group->last_number);
}

void top_set(struct top_name *name, struct bytes text)
{
    assert(text.size <= sizeof name->text);
    name->size = (uint8_t)text.size;
    if (text.size > 0) {
        memcpy(name->text, text.data, text.size);
    }
}

/* ------------------------------------ placement overrides and announcements */

static int compare_name(const void *name, const struct tree_link *link)
{
    return bytes_compare(*(const struct bytes *)name,
                         name_record_text(tree_entry(link, const struct name_record, by_name)));
}

struct name_record *override_find(const struct group *g, struct bytes name)
{
    return name_record_of(tree_find(&g->overrides, &name, compare_name));
}

struct name_record *announcement_find(const struct group *g, struct bytes name)
{
    return name_record_of(tree_find(&g->announcements, &name, compare_name));
}

struct name_record *name_record_add(struct lease_state *l, uint64_t number, struct bytes name,
                                    uint64_t cell, uint64_t seal)
{
    assert(top_valid(name));
    struct group *g = l->group;
    struct name_record *entry = memory_allocate(l, sizeof *entry + name.size);
    *entry = (struct name_record){.cell = cell, .seal = seal, .name_size = (uint8_t)name.size};
    memcpy(entry->name, name.data, name.size);
    tree_insert(cell == 0 ? &g->announcements : &g->overrides, &name, &entry->by_name,
                compare_name);
    g->announced_count += cell == 0;
    record_added(l, &entry->record, (struct record_key){.kind = RECORD_NAME, .id = number});
    return entry;
}

void override_set(struct lease_state *l, struct bytes name, uint64_t cell, uint64_t seal)
{
    assert(cell != 0);
    struct name_record *entry = override_find(l->group, name);
    if (entry == NULL) {
        name_record_add(l, group_next_number(l), name, cell, seal);
        return;
    }
    entry->cell = cell;
    entry->seal = seal;
    record_changed(l, &entry->record);
}

void name_record_remove(struct lease_state *l, struct name_record *entry)
{
    if (entry == NULL) {
        return;
    }
    struct group *g = l->group;
    tree_remove(entry->cell == 0 ? &g->announcements : &g->overrides, &entry->by_name);
    if (entry->cell == 0 && --g->announced_count == 0) {
        g->announced_to = 0;
    }
    record_removed(l, &entry->record);
}

/* ----------------------------------------------------- bindings of sessions */

struct binding *binding_find(const struct lease_state *l, uint64_t session)
{
    struct record *record = record_find(l, (struct record_key){RECORD_BINDING, session, 0});
    return record == NULL ? NULL : tree_entry(record, struct binding, record);
}

struct binding *binding_ensure(struct lease_state *l, uint64_t session)
{
    struct binding *binding = binding_find(l, session);
    if (binding == NULL) {
        binding = memory_allocate(l, sizeof *binding);
        *binding = (struct binding){0};
        record_added(l, &binding->record, (struct record_key){RECORD_BINDING, session, 0});
    }
    return binding;
}

uint64_t binding_partner(const struct lease_state *l, uint64_t session, uint64_t cell)
{
    const struct binding *binding = binding_find(l, session);
    return binding != NULL && binding->cell == cell ? binding->partner : 0;
}

/* ------------------------------------------------------- pieces of payloads */

static struct piece *piece_new(struct lease_state *l, struct record_key key, struct bytes data,
                               uint32_t countdowns_count)
{
    static_assert((int)GROUP_PIECE_MAX <= (int)LEASE_CONTENT_MAX, "a piece fits into a row");
    assert(data.size > 0 && data.size <= GROUP_PIECE_MAX);
    struct piece *piece =
        memory_allocate(l, sizeof *piece + data.size + countdowns_count * sizeof(struct countdown));
    *piece = (struct piece){.checksum = content_checksum(data),
                            .size = (uint32_t)data.size,
                            .countdowns_count = countdowns_count};
    memcpy(piece->data, data.data, data.size);
    record_added(l, &piece->record, key);
    return piece;
}

struct piece *piece_add(struct lease_state *l, uint64_t number, uint32_t index, struct bytes data)
{
    return piece_new(l, (struct record_key){RECORD_PIECE, number, index}, data,
                     /* countdowns_count= */ 0);
}

void piece_add_with_countdowns(struct lease_state *l, uint64_t number, uint32_t index,
                               struct bytes data, const struct countdown *countdowns,
                               uint32_t count)
{
    struct piece *piece =
        piece_new(l, (struct record_key){RECORD_PIECE, number, index}, data, count);
    if (count > 0) {
        memcpy(piece->data + piece->size, countdowns, count * sizeof *countdowns);
    }
}

const struct piece *piece_find(const struct lease_state *l, uint64_t number, uint64_t index)
{
    const struct record *record = record_find(l, (struct record_key){RECORD_PIECE, number, index});
    return record == NULL ? NULL : tree_entry(record, const struct piece, record);
}

struct bytes piece_data(const struct lease_state *l, uint64_t number, uint64_t index)
{
    const struct piece *piece = piece_find(l, number, index);
    return piece == NULL ? bytes_of(NULL, 0) : bytes_of(piece->data, piece->size);
}

void pieces_remove(struct lease_state *l, uint64_t number)
{
    struct record *record;
    while ((record = record_from(l, (struct record_key){RECORD_PIECE, number, 0})) != NULL &&
           record->key.id == number) {
        record_removed(l, record);
    }
}

uint64_t migration_key(const struct group *g, const struct migration *migration)
{
    return migration == &g->outgoing ? migration->number : migration->ticket.number;
}

void migration_end(struct lease_state *l, struct migration *migration)
{
    if (migration->phase != GROUP_IDLE) {
        pieces_remove(l, migration_key(l->group, migration));
        *migration = (struct migration){.phase = GROUP_IDLE};
        record_changed(l, &l->group->record);
    }
}
