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

/* Copies the text of `map`, with the endpoints of each cell replaced. */
static void write_detached(struct writer *w, struct bytes text, const struct group_map *map,
                           uint64_t backup)
{
    const uint8_t *from = text.data;
    for (const struct group_cell *cell = map->cells; cell < map->cells + map->cells_count; cell++) {
        write_raw(w, from, (size_t)(cell->endpoints.data - from));
        write_raw(w, GROUP_DETACHED, sizeof GROUP_DETACHED - 1);
        for (int digit = ID_DIGITS - 1; digit >= 0; digit--) {
            write_u8(w, (uint8_t) "0123456789abcdef"[backup >> 4 * digit & 15]);
        }
        from = cell->endpoints.data + cell->endpoints.size;
    }
    write_raw(w, from, (size_t)(text.data + text.size - from));
}

void lease_group_detach(struct lease_state *l, uint64_t backup, uint64_t wall_ms)
{
    struct node *file = node_child(l->root, group_file_name());
    uint8_t *room = memory_allocate(l, GROUP_MAP_MAX);
    struct writer w = writer_over(room, GROUP_MAP_MAX);
    write_detached(&w, node_content(file), &l->group->map, backup);
    const struct lease_command put = {.type = LEASE_CMD_PUT, .content = bytes_of(w.data, w.size)};
    node_write(l, &(struct lease_at){.slot = l->slot, .wall_ms = wall_ms}, &put, file);
    const bool valid = !w.failed && group_map_parse(node_content(file), &l->group->map);
    assert(valid);
    memory_release(l, room, GROUP_MAP_MAX);

    /* No cell had a reservation at the backup's cut, so no cell needs these decisions. */
    struct lease_decision decision;
    while (lease_decision_next(l, 0, &decision)) {
        decision_remove(l, decision.number);
    }
}
