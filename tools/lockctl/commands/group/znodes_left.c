/* SPDX-License-Identifier: Apache-2.0
 *
 * znodes_left.c -- warns that `lockctl group remove` leaves a cell's znodes where they are.
 */
#include "tools/lockctl/commands/group/internal.h"

#include "paxos/base/min_max.h"

#include <inttypes.h>

enum { FAIL_OVER_MS = 2000 };

void znodes_left_note(struct znodes_left *left, struct remotes *all, const struct mover *m,
                      const struct mover_goal *goal)
{
    if (goal->kind != MOVER_REMOVE || goal->lost || left->remote != NULL) {
        return;
    }
    const struct group_map *map = mover_map_in_force(m);
    const struct group_cell *cell = map != NULL ? group_cell_by_name(map, goal->cell) : NULL;
    if (cell != NULL) {
        left->remote = remote_find(all, cell->id, cell->endpoints);
    }
}

void znodes_left_warn(const struct znodes_left *left, const struct lockctl *ctl, struct bytes cell)
{
    struct wire_request request = remote_request(OP_CELL_STATUS);
    struct wire_reply reply;
    if (left->remote == NULL) {
        return;
    }
    if (!remote_call(left->remote, &request, min_of(ctl->timeout_ms, FAIL_OVER_MS), &reply) ||
        reply.error != WIRE_OK) {
        print_error(ctl, /* name= */ NULL,
                    "warning: can't ask the cell %.*s whether it has znodes, which never move; "
                    "before you stop it: lockctl --endpoints %s health",
                    SHOWN(cell), remote_endpoints(left->remote));
    } else if (reply.status->znodes > 0) {
        print_error(ctl, /* name= */ NULL,
                    "warning: the cell %.*s still has the only copy of %" PRIu64
                    " znode%s, because znodes never move; before you stop it, save its data: "
                    "lockctl --endpoints %s backup FILE; or stop ZooKeeper's clients, and copy the "
                    "znodes from its ZooKeeper port to a cell that has none: lockctl --endpoints "
                    "OTHER-CELL znode import HOST:PORT",
                    SHOWN(cell), reply.status->znodes, reply.status->znodes == 1 ? "" : "s",
                    remote_endpoints(left->remote));
    }
}
