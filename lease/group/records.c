/* SPDX-License-Identifier: Apache-2.0
 *
 * records.c -- creates, finds and removes the records of a group.
 */
#include "lease/group/internal.h"
#include "paxos/base/pure.h"

void group_create(struct lease_state *l)
{
    assert(l->group == NULL);
    l->group = memory_allocate(l, sizeof *l->group);
    memset(l->group, 0, sizeof *l->group);
    record_added(l, &l->group->record, (struct record_key){.kind = RECORD_GROUP});
}

uint64_t group_next_number(struct lease_state *l)
{
    return next_number(&l->group->numbers); /* machine_group() stores it. */
}

void top_set(struct top_name *name, struct bytes text)
{
    assert(text.size <= sizeof name->text);
    name->size = (uint8_t)text.size;
    if (text.size > 0) {
        memcpy(name->text, text.data, text.size);
    }
}

/* ------------------------------------------------------------------- marks */

static int compare_name(const void *name, const struct tree_link *link)
{
    return bytes_compare(*(const struct bytes *)name,
                         mark_name(tree_entry(link, const struct mark, by_name)));
}

struct mark *mark_find(const struct tree *tree, struct bytes name)
{
    return mark_by_name(tree_find(tree, &name, compare_name));
}

struct mark *mark_add(struct lease_state *l, uint64_t number, struct bytes name, uint64_t cell,
                      uint64_t seal)
{
    assert(top_valid(name));
    struct group *g = l->group;
    struct mark *mark = memory_allocate(l, sizeof *mark + name.size);
    *mark = (struct mark){.cell = cell, .seal = seal, .name_size = (uint8_t)name.size};
    memcpy(mark->name, name.data, name.size);
    tree_insert(cell == 0 ? &g->announced : &g->marks, &name, &mark->by_name, compare_name);
    g->announced_count += cell == 0;
    record_added(l, &mark->record, (struct record_key){.kind = RECORD_NAME, .id = number});
    return mark;
}

void mark_set(struct lease_state *l, struct bytes name, uint64_t cell, uint64_t seal)
{
    assert(cell != 0);
    struct mark *mark = mark_find(&l->group->marks, name);
    if (mark == NULL) {
        mark_add(l, group_next_number(l), name, cell, seal);
        return;
    }
    mark->cell = cell;
    mark->seal = seal;
    record_changed(l, &mark->record);
}

void mark_remove(struct lease_state *l, struct mark *mark)
{
    if (mark == NULL) {
        return;
    }
    struct group *g = l->group;
    tree_remove(mark->cell == 0 ? &g->announced : &g->marks, &mark->by_name);
    if (mark->cell == 0 && --g->announced_count == 0) {
        g->announced_to = 0;
    }
    record_removed(l, &mark->record);
}

/* ---------------------------------------------------------------- bindings */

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

/* ------------------------------------------------------------------ pieces */

struct piece *piece_add(struct lease_state *l, uint64_t number, uint32_t index,
                        struct bytes data)
{
    static_assert((int)GROUP_PIECE_MAX <= (int)LEASE_CONTENT_MAX, "a piece fits into a row");
    assert(data.size > 0 && data.size <= GROUP_PIECE_MAX);
    struct piece *piece = memory_allocate(l, sizeof *piece + data.size);
    *piece = (struct piece){.checksum = content_checksum(data), .size = (uint32_t)data.size};
    memcpy(piece->data, data.data, data.size);
    record_added(l, &piece->record, (struct record_key){RECORD_PIECE, number, index});
    return piece;
}

struct bytes piece_data(const struct lease_state *l, uint64_t number, uint64_t index)
{
    const struct record *record =
        record_find(l, (struct record_key){RECORD_PIECE, number, index});
    if (record == NULL) {
        return bytes_of(NULL, 0);
    }
    const struct piece *piece = tree_entry(record, const struct piece, record);
    return bytes_of(piece->data, piece->size);
}

void pieces_remove(struct lease_state *l, uint64_t number)
{
    struct record *record;
    while ((record = record_from(l, (struct record_key){RECORD_PIECE, number, 0})) != NULL &&
           record->key.id == number) {
        record_removed(l, record);
    }
}

uint64_t move_key(const struct group *g, const struct migration *migration)
{
    return migration == &g->outgoing ? migration->number : migration->ticket.number;
}

void move_end(struct lease_state *l, struct migration *migration)
{
    if (migration->phase != GROUP_IDLE) {
        pieces_remove(l, move_key(l->group, migration));
        *migration = (struct migration){.phase = GROUP_IDLE};
        record_changed(l, &l->group->record);
    }
}
