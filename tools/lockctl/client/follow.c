/* SPDX-License-Identifier: Apache-2.0
 *
 * follow.c -- see follow.h.
 */
#include "tools/lockctl/client/follow.h"

#include <stdio.h>
#include <stdlib.h>

enum { HOPS_MAX = 4 }; /* Cells may name each other while the map changes. */

static bool ask_master(struct admin_request *a, struct wire_request request,
                       uint64_t deadline_ms, struct wire_reply *ret_reply)
{
    request.if_generation = request.if_instance = LEASE_ANY;
    return a->cell_status.master != NULL &&
           cell_call(a->cell, CELL_MASTER, &request, deadline_ms, ret_reply) == CELL_ANSWERED;
}

bool follow_read_map(struct admin_request *a, uint64_t deadline_ms, struct group_map *ret_map)
{
    const struct wire_request get = {.method = OP_NODE_GET,
                                     .name = text_of("/ls/local/" GROUP_FILE)};
    struct wire_reply reply;
    return ask_master(a, get, deadline_ms, &reply) && reply.error == WIRE_OK &&
           group_map_parse(reply.content, ret_map);
}

/* Goes to a cell of the present cell's map.  False: the map can't be
 * read, or lacks that cell. */
static bool go_to(struct admin_request *a, uint64_t id, uint64_t deadline_ms)
{
    struct group_map map;
    const struct group_cell *next =
        follow_read_map(a, deadline_ms, &map) ? group_cell_by_id(&map, id) : NULL;
    if (next == NULL) {
        return false;
    }
    char endpoints[GROUP_ENDPOINTS_MAX + 1];
    snprintf(endpoints, sizeof endpoints, "%.*s", (int)next->endpoints.size,
             (const char *)next->endpoints.data);
    snprintf(a->followed, sizeof a->followed, "%.*s", (int)next->name.size,
             (const char *)next->name.data);
    if (!admin_request_use_endpoints(a, endpoints)) {
        return false;
    }
    cell_set_from_map(a->cell);
    cell_status_find_master(a->cell, deadline_ms, &a->cell_status);
    return true;
}

void follow_name(struct admin_request *a, uint64_t deadline_ms)
{
    const struct wire_request stat = {.method = OP_NODE_STAT, .name = text_of(a->name)};
    struct wire_reply reply;
    for (int hop = 0; hop < HOPS_MAX && ask_master(a, stat, deadline_ms, &reply); hop++) {
        if (reply.error != WIRE_MOVED && reply.error != WIRE_PAUSED) {
            return;
        }
        const struct wire_request take = {.method = OP_GROUP_TAKE, .ticket = reply.ticket};
        if (reply.error == WIRE_PAUSED || !go_to(a, reply.cell, deadline_ms) ||
            (take.ticket.number != 0 && !ask_master(a, take, deadline_ms, &reply))) {
            break;
        }
    }
    cell_status_free(&a->cell_status);
}
