/* SPDX-License-Identifier: Apache-2.0
 *
 * group.c -- the daemon's view of its group (the cells that shard one namespace): recognises the
 * group's names in paths, and adds routing directions to replies, which tell a client which cell to
 * ask or when to retry.
 *
 * A sealed cell also accepts the cell names of the next map.  Cells open one after the other, so
 * the first may send clients to the last.
 *
 * A deposed master may have missed that its cell joined a group.  A master therefore refuses the
 * name of an unknown cell only after a confirmation round, and the followers of a group leave that
 * refusal to the master (base/names.c).  A follower that hasn't learned of its group yet answers
 * `bad_name`, and the library then asks the master.
 */
#include "lockd/core/group/group.h"

#include "lockd/core/base/names.h"
#include "lockd/core/group/status.h"

#include "paxos/base/pure.h"

/* How long a client should wait before it retries a paused request, by reason for the pause. */
enum {
    /* A migration takes only a few log entries.  So does registering the session that will inherit
     * a client's locks at the destination cell. */
    RETRY_MOVING_MS = 10,
    RETRY_SEALED_MS = 100, /* A map change takes several round trips to every cell. */
    /* The request conflicts with an undecided cross-cell transaction, which may be waiting for
     * another cell to elect a master. */
    RETRY_UNDECIDED_MS = 100,
    /* The cell was restored from a backup, and serves nothing until an operator readmits it to the
     * group. */
    RETRY_RESTORED_MS = 1000,
};

static_assert((int)GROUP_NAME_MAX < (int)SERVICE_CELL_MAX, "it stands where a cell's name does");

struct group_names {
    /* During a map change: the group's name (element 0) and the cells' names in the next map.
     * Cells switch to that map one at a time, so clients may use these names before this cell has
     * switched. */
    char next_names[1 + GROUP_CELLS_MAX][SERVICE_CELL_MAX];
    uint32_t next_count;
    uint64_t next_root; /* The id of the first cell in that map. */
};

/* -------------------------------------------------------------------- names */

static void copy_name(char to[SERVICE_CELL_MAX], struct bytes name)
{
    assert(name.size < SERVICE_CELL_MAX);
    if (name.size > 0) {
        memcpy(to, name.data, name.size);
    }
    to[name.size] = '\0';
}

/* Queries this cell's own state for the shard map that a change in progress will install.  The
 * result points into `room`, which must have GROUP_MESSAGE_MAX bytes. */
static struct group_report query_next_map(const struct service *s, uint8_t *room)
{
    struct writer w = writer_over(room, GROUP_MESSAGE_MAX);
    lease_group_query(s->state, s->cell_id,
                      &(struct group_order){.step = GROUP_MAPS, .maps.next = true}, &w);
    struct group_report report;
    const bool decoded = group_report_decode(bytes_of(w.data, w.size), &report);
    assert(decoded);
    (void)decoded;
    return report;
}

static void update_from_report(struct service *s)
{
    struct group_names *g = s->group;
    uint8_t *room = table_new(s, GROUP_MESSAGE_MAX, 1);
    const struct group_report report = query_next_map(s, room);
    struct group_map next;
    s->sealed = report.seal != 0;
    s->group_membership = report.membership;
    if (s->sealed && group_map_parse(report.map, &next)) {
        s->sealed_with_others = next.cells_count > 1;
        g->next_root = next.cells[0].id;
        copy_name(g->next_names[g->next_count++], next.name);
        for (uint32_t i = 0; i < next.cells_count; i++) {
            copy_name(g->next_names[g->next_count++], next.cells[i].name);
        }
    }
    table_free(s, room, GROUP_MESSAGE_MAX, 1);
}

void group_refresh(struct service *s)
{
    const struct group_map *map = lease_group_map(s->state);
    s->in_group = lease_in_group(s->state);
    copy_name(s->group_name, map == NULL ? bytes_of(NULL, 0) : map->name);
    s->group_epoch = map == NULL ? 0 : map->epoch;
    s->sealed = s->sealed_with_others = false;
    s->group_membership = GROUP_ALONE;
    s->group_given_up = lease_group_is_given_up(s->state);
    s->group->next_count = 0;
    if (s->in_group) {
        update_from_report(s);
        group_status_update(s);
    }
}

bool group_has_alias(const struct service *s, struct bytes word)
{
    const struct group_map *map = lease_group_map(s->state);
    return (map != NULL && bytes_equal(word, map->name)) || group_has_cell(s, word) ||
           (s->group->next_count > 0 && group_is_word(word, s->group->next_names[0]));
}

bool group_has_cell(const struct service *s, struct bytes word)
{
    const struct group_map *map = lease_group_map(s->state);
    if (map != NULL && group_cell_by_name(map, word) != NULL) {
        return true;
    }
    for (uint32_t i = 1; i < s->group->next_count; i++) {
        if (group_is_word(word, s->group->next_names[i])) {
            return true;
        }
    }
    return false;
}

/* ----------------------------------------------------------------- replicas */

struct bytes replica_cell(struct bytes principal)
{
    struct bytes rest = principal;
    const bool has_scheme =
        group_is_word(group_cut(&rest, '/'), "lockd:") && group_cut(&rest, '/').size == 0;
    const struct bytes cell = group_cut(&rest, '/');
    return has_scheme && group_is_word(group_cut(&rest, '/'), "replica") && rest.size > 0
               ? cell
               : bytes_of(NULL, 0);
}

/* Only a read replica's own cell can recognize it without a read-only certificate. */
static bool is_own_read_replica(const struct service *s, struct bytes principal)
{
    const struct bytes cell = replica_cell(principal);
    const struct group_map *map = lease_group_map(s->state);
    const struct group_cell *own = map != NULL ? group_cell_by_id(map, s->cell_id) : NULL;
    struct paxos_status status;
    uint64_t id = 0;
    if (own == NULL || !bytes_equal(own->name, cell)) {
        return false;
    }
    for (size_t at = strlen("lockd:///replica/") + cell.size; at < principal.size; at++) {
        id = 10 * id + (uint8_t)(principal.data[at] - '0');
    }
    paxos_status(s->paxos, s->now_ms, &status);
    for (uint32_t i = 0; i < status.members->count; i++) {
        if (status.members->member[i].id == id) {
            return status.members->member[i].read_replica;
        }
    }
    return false;
}

bool service_is_replica(const struct service *s, struct bytes principal)
{
    const struct bytes cell = replica_cell(principal);
    return cell.size > 0 && group_has_cell(s, cell) && !is_own_read_replica(s, principal);
}

/* ------------------------------------------------------- routing directions */

static struct service_directions *add_directions(struct service *s, struct service_reply *reply)
{
    struct service_directions *directions = keep_bytes(s, sizeof *directions);
    *directions = (struct service_directions){.cell = 0};
    reply->directions = directions;
    return directions;
}

static uint32_t retry_ms(enum lease_pause pause)
{
    return pause == LEASE_PAUSE_RESTORED                                   ? RETRY_RESTORED_MS
           : pause == LEASE_PAUSE_SEALED                                   ? RETRY_SEALED_MS
           : pause == LEASE_PAUSE_UNDECIDED || pause == LEASE_PAUSE_SILENT ? RETRY_UNDECIDED_MS
                                                                           : RETRY_MOVING_MS;
}

/* Adds directions with the name and the endpoints of the cell `id`, if the map lists it. */
static struct service_directions *add_directions_to(struct service *s, uint64_t id,
                                                    struct service_reply *reply)
{
    const struct group_map *map = lease_group_map(s->state);
    const struct group_cell *cell = map == NULL ? NULL : group_cell_by_id(map, id);
    struct service_directions *directions = add_directions(s, reply);
    if (cell != NULL) {
        copy_name(directions->cell_name, cell->name);
        directions->endpoints = keep_copy(s, cell->endpoints);
    }
    return directions;
}

static void direct(struct service *s, enum lease_rc rc, const struct lease_placement *placement,
                   struct service_reply *reply)
{
    struct service_directions *directions = add_directions_to(
        s, placement->pause == LEASE_PAUSE_UNBOUND ? placement->bind_to : placement->cell, reply);
    if (rc == LEASE_MOVED) {
        directions->cell = placement->cell;
        directions->ticket = placement->ticket;
        return;
    }
    directions->pause = placement->pause;
    directions->bind = placement->bind_to;
    reply->retry_ms = retry_ms(placement->pause);
}

void group_direct_pause(struct service *s, enum lease_pause pause, struct service_reply *reply)
{
    direct(s, LEASE_PAUSED, &(struct lease_placement){.pause = pause}, reply);
}

/* Nothing updates a former member's copy of acl/ and of the root directory, so their watchers
 * must leave. */
static struct lease_placement placement_for_watches(const struct service *s, struct bytes path)
{
    struct lease_placement placement = lease_group_placement(s->state, path);
    const struct bytes top = group_top(path);
    if (s->group_membership == GROUP_FORMER && (top.size == 0 || group_is_word(top, "acl"))) {
        placement.rc = LEASE_MOVED;
        placement.cell = lease_group_map(s->state)->cells[0].id;
    }
    return placement;
}

bool group_serves(const struct service *s, struct bytes path)
{
    return !s->in_group || placement_for_watches(s, path).rc == LEASE_OK;
}

enum lease_rc group_direct(struct service *s, struct bytes path, struct service_reply *reply)
{
    const struct lease_placement placement = placement_for_watches(s, path);
    if (placement.rc != LEASE_OK) {
        direct(s, placement.rc, &placement, reply);
    }
    return placement.rc;
}

/* Returns whether clients may cache this path.  They may not cache the root directory (the empty
 * path), because a migration changes its metadata without waiting for cache invalidation.  Nor may
 * they cache a path that a prepared cross-cell transaction may change, or a copy of the root
 * cell's acl/, which a new master changes without waiting. */
bool group_may_cache(const struct service *s, struct bytes path)
{
    const struct group_map *map = lease_group_map(s->state);
    const bool is_copy =
        map != NULL && map->cells[0].id != s->cell_id && group_is_word(group_top(path), "acl");
    return path.size > 0 && !is_copy && lease_group_placement(s->state, path).cacheable &&
           !lease_reserved_near(s->state, path);
}

void group_direct_command(struct service *s, const struct lease_command *command,
                          struct service_reply *reply)
{
    if (reply->rc == LEASE_MOVED || reply->rc == LEASE_PAUSED) {
        const struct lease_placement placement = lease_group_refusal(s->state, command);
        direct(s, reply->rc, &placement, reply);
    }
}

/* Returns true if the command writes, reads or locks acl/ or the root directory.  A transaction
 * can't mix these with other names.  A lock or handle can always be given back where it is. */
static bool uses_acl_nodes(const struct service *s, const struct wire_request *request,
                           struct bytes path)
{
    const bool has_path = request->method == OP_NODE_TXN
                              ? txn_first_path(s, &request->txn, &path)
                              : operation_is(request->method, OP_NAMES_NODE) &&
                                    request->method != OP_LOCK_RELEASE &&
                                        request->method != OP_NODE_CLOSE;
    return has_path && (path.size == 0 || group_is_word(group_top(path), "acl"));
}

bool group_redirects_to_root(struct service *s, const struct wire_request *request,
                             struct bytes path)
{
    if (!uses_acl_nodes(s, request, path) ||
        lease_knows_request(s->state, request->session, request->request)) {
        return false;
    }
    const struct group_map *map = lease_group_map(s->state);
    struct lease_placement placement = {.rc = LEASE_PAUSED};
    if (s->group_membership == GROUP_RESTORED) {
        placement.pause = LEASE_PAUSE_RESTORED;
    } else if (map == NULL || (s->sealed && s->group->next_root != map->cells[0].id)) {
        placement.pause = LEASE_PAUSE_SEALED;
    } else if (map->cells[0].id != s->cell_id) {
        placement = (struct lease_placement){.rc = LEASE_MOVED, .cell = map->cells[0].id};
    } else {
        return false;
    }
    struct service_reply *reply = reply_to(s, request, SERVICE_REFUSED);
    reply->rc = placement.rc;
    direct(s, placement.rc, &placement, reply);
    return true;
}

void group_direct_session(struct service *s, uint64_t session, struct service_reply *reply)
{
    const uint64_t cell = lease_group_bind_target(s->state, session);
    if (cell != 0) {
        add_directions_to(s, cell, reply)->bind = cell;
    }
}

enum lease_rc group_direct_root_list(struct service *s, struct service_reply *reply)
{
    const struct lease_migrations moves = lease_group_migrations(s->state);
    if (moves.stale) {
        group_direct_pause(s, LEASE_PAUSE_RESTORED, reply);
        return LEASE_PAUSED;
    }
    add_directions(s, reply)->moves = moves;
    return LEASE_OK;
}

/* ------------------------------------------------- creation and destruction */

void group_init(struct service *s)
{
    s->group = module_new(s, sizeof *s->group);
    group_status_init(s);
}

void group_destroy(struct service *s)
{
    group_status_free(s);
    module_free(s, s->group, sizeof *s->group);
}
