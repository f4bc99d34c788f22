/* SPDX-License-Identifier: Apache-2.0
 *
 * recovery.c -- the replicated state with which a group gives up lost cells safely: the mark that
 * names them, and whether this cell requires standing.  docs/internals/recovery.md has the rules.
 */
#include "lease/group/internal.h"
#include "paxos/base/pure.h"

struct group_recovery lease_group_recovery(const struct lease_state *l)
{
    const struct group *g = l->group;
    if (g == NULL) {
        return (struct group_recovery){.is_waiting = false};
    }
    return (struct group_recovery){.seal_known_epoch = g->seal_known_epoch, .mark = g->mark};
}

bool lease_group_requires_standing(const struct lease_state *l)
{
    return l->group != NULL && l->group->requires_standing;
}

enum group_verdict order_mark(struct lease_state *l, const struct lease_at *at,
                              const struct group_order *order)
{
    (void)at;
    const struct bytes cells = order->mark.cells;
    struct group_mark mark = l->group->mark;
    if (cells.size % sizeof(uint64_t) != 0) {
        return GROUP_MALFORMED;
    }
    mark.count = cells.size == 0 ? mark.barred : mark.count;
    for (struct reader r = reader_over(cells); !read_done(&r);) {
        const uint64_t cell = read_u64(&r);
        const uint32_t i = group_mark_find(&mark, cell);
        if (i == GROUP_MARKED_MAX) {
            return GROUP_NO_ROOM;
        }
        mark.cells[i] = cell;
        mark.count += i == mark.count;
    }
    if (mark.count != l->group->mark.count) {
        mark.number = mark.count == 0 ? 0 : group_next_number(l);
        l->group->mark = mark;
    }
    return GROUP_DONE;
}

void mark_bar_omitted(struct group_mark *mark, const struct group_map *map)
{
    for (uint32_t i = mark->barred; i < mark->count; i++) {
        const uint64_t cell = mark->cells[i];
        if (group_cell_by_id(map, cell) == NULL) {
            mark->cells[i] = mark->cells[mark->barred];
            mark->cells[mark->barred++] = cell;
        }
    }
}

enum group_verdict order_require_standing(struct lease_state *l, const struct lease_at *at,
                                          const struct group_order *order)
{
    (void)at;
    (void)order;
    l->group->requires_standing = true;
    return GROUP_DONE;
}
