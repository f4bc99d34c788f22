/* SPDX-License-Identifier: Apache-2.0
 *
 * backup.c -- see backup.h.
 */
#include "lease/group/backup.h"

#include "lease/group/internal.h"
#include "lease/twophase/internal.h"
#include "paxos/base/pure.h"

enum { ID_DIGITS = 16 };

struct group_activity lease_group_activity(const struct lease_state *l)
{
    return (struct group_activity){.number = l->group == NULL ? 0 : l->group->last_number,
                                   .reservations = lease_twophase_counts(l).reservations,
                                   .slot = lease_position(l).slot};
}

static void write_id(struct writer *w, uint64_t id)
{
    for (int digit = ID_DIGITS - 1; digit >= 0; digit--) {
        write_u8(w, (uint8_t) "0123456789abcdef"[id >> 4 * digit & 15]);
    }
}

/* Copies the text of `map`, with the endpoints of each cell replaced. */
static void write_detached(struct writer *w, struct bytes text, const struct group_map *map,
                           uint64_t backup)
{
    const uint8_t *from = text.data;
    for (const struct group_cell *cell = map->cells; cell < map->cells + map->cells_count; cell++) {
        write_raw(w, from, (size_t)(cell->endpoints.data - from));
        write_raw(w, GROUP_DETACHED, sizeof GROUP_DETACHED - 1);
        write_id(w, backup);
        from = cell->endpoints.data + cell->endpoints.size;
    }
    write_raw(w, from, (size_t)(text.data + text.size - from));
}

void lease_group_detach(struct lease_state *l, uint64_t backup, uint64_t wall_ms)
{
    const struct node *file = node_child(l->root, group_file_name());
    uint8_t *room = memory_allocate(l, GROUP_MAP_MAX);
    struct writer w = writer_over(room, GROUP_MAP_MAX);
    write_detached(&w, node_content(file), &l->group->map, backup);
    assert(!w.failed);
    group_write_map(l, &(struct lease_at){.slot = l->slot, .wall_ms = wall_ms},
                    bytes_of(w.data, w.size));
    memory_release(l, room, GROUP_MAP_MAX);

    /* No cell had a reservation at the backup's cut, so no cell needs these decisions. */
    struct lease_decision decision;
    while (lease_decision_next(l, 0, &decision)) {
        decision_remove(l, decision.number);
    }
}

static void write_after(struct writer *w, const char *before, struct bytes text)
{
    write_raw(w, before, strlen(before));
    write_raw(w, text.data, text.size);
}

bool lease_group_assume(struct lease_state *l, struct bytes group, const struct group_cell *cell,
                        uint64_t wall_ms)
{
    uint8_t room[2 * GROUP_ENDPOINTS_MAX];
    struct writer w = writer_over(room, sizeof room);
    write_after(&w, "group ", group);
    write_after(&w, "\nepoch 1\ncell ", cell->name);
    write_u8(&w, ' ');
    write_id(&w, cell->id);
    write_after(&w, " 1 ", cell->endpoints);
    write_u8(&w, '\n');
    struct group_map map;
    if (w.failed || !group_name_valid(group) || !group_map_parse(bytes_of(room, w.size), &map) ||
        (lease_group_map(l) == NULL && node_child(l->root, group_file_name()) != NULL)) {
        return false;
    }
    if (l->group == NULL) {
        group_create(l);
    }
    group_write_map(l, &(struct lease_at){.slot = l->slot, .wall_ms = wall_ms},
                    bytes_of(room, w.size));
    l->group->cell = cell->id;
    l->group->membership = GROUP_RESTORED;
    return true;
}
