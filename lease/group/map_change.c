/* SPDX-License-Identifier: Apache-2.0
 *
 * map_change.c -- the orders that change the map, and what a restore does to a member.
 *
 * Every cell gives up its missing names (SEAL) before any cell gains one (OPEN).  In between,
 * the mover lists what each cell has, and marks what lies against the next map (ASSIGN).
 */
#include "lease/group/internal.h"
#include "lease/state/history.h"
#include "lease/twophase/internal.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* -------------------------------------------------------------------- seal */

static void next_map(const struct lease_state *l, struct group_map *ret_map)
{
    const bool valid = group_map_parse(piece_data(l, l->group->seal, 0), ret_map);
    assert(valid);
}

bool group_is_leaving(const struct lease_state *l)
{
    struct group_map map;
    if (l->group->seal == 0) {
        return false;
    }
    next_map(l, &map);
    return group_cell_by_id(&map, l->group->cell) == NULL;
}

static bool is_of_other_group(const struct lease_state *l, const struct group_map *map)
{
    const struct group *g = l->group;
    if (g->membership != GROUP_ALONE) {
        return !bytes_equal(g->map.name, map->name);
    }
    if (g->seal == 0) {
        return false;
    }
    struct group_map joined;
    next_map(l, &joined);
    return joined.cells_count > 1 && !bytes_equal(joined.name, map->name);
}

/* A directory on its way would be in no cell's list.  If the other cell is lost, the move can't
 * end, and the mover decides on the parcel. */
static bool migration_blocks_seal(const struct group *g, const struct migration *migration,
                                  const struct group_map *map, bool peer_is_lost)
{
    return migration->phase != GROUP_IDLE && g->membership != GROUP_RESTORED &&
           !(peer_is_lost && group_cell_by_id(map, migration->peer) == NULL);
}

static enum group_verdict check_seal(const struct lease_state *l,
                                     const struct group_order *order,
                                     const struct group_map *map)
{
    const struct group *g = l->group;
    if (!lease_in_group(l) && group_cell_by_id(map, order->cell) == NULL) {
        return GROUP_NO_MEMBER;
    }
    if (!lease_in_group(l) && node_child(l->root, group_file_name()) != NULL) {
        return GROUP_FILE_EXISTS;
    }
    if (locks_closed(l)) {
        return GROUP_LOCKS_CLOSED;
    }
    if (g == NULL) {
        return GROUP_DONE;
    }
    if (is_of_other_group(l, map)) {
        return GROUP_OTHER_GROUP;
    }
    /* A mover that hasn't seen this cell's map may not know all cells. */
    if (map->epoch <= g->sealed_epoch ||
        (g->membership != GROUP_ALONE && g->map.epoch > order->seal.known_epoch)) {
        return GROUP_OUTDATED;
    }
    const bool busy = g->outgoing.phase == GROUP_PENDING ||
                      migration_blocks_seal(g, &g->outgoing, map,
                                            (order->seal.orphans & GROUP_ADOPT_OUTGOING) != 0) ||
                      (g->incoming.phase == GROUP_COMMITTED &&
                       migration_blocks_seal(g, &g->incoming, map,
                                             (order->seal.orphans & GROUP_ADOPT_INCOMING) != 0));
    return busy ? GROUP_BUSY : GROUP_DONE;
}

/* A share could create a name after the mover has listed them.  And other cells abort the spans
 * of a home that has left the map. */
static bool twophase_blocks_seal(struct lease_state *l, const struct lease_at *at,
                                 const struct group_order *order, const struct group_map *map)
{
    if (l->group == NULL || l->group->membership != GROUP_MEMBER) {
        return false;
    }
    const uint64_t lost =
        group_cell_by_id(map, order->seal.lost_cell) == NULL ? order->seal.lost_cell : 0;
    return !twophase_free_missing_tops(l, at, lost) ||
           (group_cell_by_id(map, l->group->cell) == NULL && twophase_coordinates_any(l));
}

static void unseal(struct lease_state *l)
{
    if (l->group->seal != 0) {
        pieces_remove(l, l->group->seal);
        l->group->seal = 0;
    }
}

enum group_verdict order_seal(struct lease_state *l, const struct lease_at *at,
                              const struct group_order *order)
{
    struct group_map map;
    if (!group_map_parse(order->seal.map, &map)) {
        return GROUP_MALFORMED;
    }
    if (l->group != NULL && l->group->seal != 0 && l->group->nonce == order->seal.nonce &&
        bytes_equal(piece_data(l, l->group->seal, 0), order->seal.map)) {
        return GROUP_DONE;
    }
    const enum group_verdict verdict = check_seal(l, order, &map);
    if (verdict != GROUP_DONE) {
        return verdict;
    }
    if (twophase_blocks_seal(l, at, order, &map)) {
        return GROUP_RESERVED;
    }
    if (l->group == NULL) {
        group_create(l);
    }
    struct group *g = l->group;
    announcements_withdraw_all(l);
    if (g->incoming.phase == GROUP_PENDING) {
        migration_end(l, &g->incoming);
    }
    unseal(l);
    g->cell = order->cell;
    g->sealed_epoch = map.epoch;
    g->nonce = order->seal.nonce;
    g->seal = group_next_number(l);
    piece_add(l, g->seal, 0, order->seal.map);
    return GROUP_DONE;
}

/* ------------------------------------------------------------------ assign */

static enum group_verdict check_assignments(const struct lease_state *l,
                                            const struct group_order *order)
{
    const enum group_membership membership = l->group->membership;
    const bool is_restored =
        membership == GROUP_RESTORED || (membership == GROUP_ALONE && order->assign.restored);
    struct reader r = reader_over(order->assign.entries);
    while (!read_done(&r)) {
        const uint64_t cell = read_u64(&r);
        const struct bytes name = read_short(&r);
        if (r.failed || cell == 0 || !top_valid(name)) {
            return GROUP_MALFORMED;
        }
        /* Only a restored cell can have a copy that is out of date. */
        if (cell != l->group->cell && !is_restored && node_child(l->root, name) != NULL) {
            return GROUP_OWNED;
        }
    }
    return GROUP_DONE;
}

enum group_verdict order_assign(struct lease_state *l, const struct lease_at *at,
                                const struct group_order *order)
{
    const struct group *g = l->group;
    if (g->seal == 0 || order->assign.seal != g->seal) {
        return GROUP_OUTDATED;
    }
    const enum group_verdict verdict = check_assignments(l, order);
    struct reader r = reader_over(order->assign.entries);
    while (verdict == GROUP_DONE && !read_done(&r)) {
        const uint64_t cell = read_u64(&r);
        const struct bytes name = read_short(&r);
        struct node *copy = node_child(l->root, name);
        if (copy != NULL && cell != g->cell) {
            directory_remove(l, at, copy);
        }
        override_set(l, name, cell, g->seal);
    }
    return verdict;
}

/* -------------------------------------------------------------------- open */

/* Removes the marks that weren't assigned under this seal; 0: all. */
static void keep_overrides_of(struct lease_state *l, uint64_t seal)
{
    struct name_record *override = name_record_of(tree_first(&l->group->overrides));
    while (override != NULL) {
        struct name_record *next = name_record_of(tree_next(&override->by_name));
        if (seal == 0 || override->seal != seal) {
            name_record_remove(l, override);
        }
        override = next;
    }
}

/* The file belongs to no principal, and names no ACL. */
static void write_map(struct lease_state *l, const struct lease_at *at, struct bytes text)
{
    struct node_lookup place = {.parent = l->root, .name = group_file_name()};
    struct node *file = node_child(l->root, place.name);
    if (file == NULL) {
        struct acls *open =
            acls_intern(l, (const struct bytes[LEASE_RIGHTS]){0}, bytes_of(NULL, 0));
        file = node_create_with(l, at, &place, LEASE_FILE, /* ephemeral= */ false, text, open);
    } else {
        const struct lease_command put = {.type = LEASE_CMD_PUT, .content = text};
        node_write(l, at, &put, file);
    }
    const bool valid = group_map_parse(node_content(file), &l->group->map);
    assert(valid);
}

/* The revision of the parcel's head; 0: it isn't to be adopted. */
static uint64_t adopted_revision(const struct lease_state *l, const struct migration *migration,
                                 bool wanted)
{
    struct reader r = reader_over(piece_data(l, migration_key(l->group, migration), 0));
    struct migration_header header;
    return wanted && migration->phase == GROUP_COMMITTED && migration_read_header(&r, &header)
               ? header.revision
               : 0;
}

static void settle_orphan(struct lease_state *l, const struct lease_at *at,
                          struct migration *migration, bool adopts)
{
    if (adopts && node_child(l->root, top_text(&migration->name)) == NULL) {
        migration_unpack(l, at, migration, /* orphan= */ true);
    }
    migration_end(l, migration);
}

static void put_in_force(struct lease_state *l, const struct lease_at *at,
                         const struct group_order *order, bool is_in_map)
{
    struct group *g = l->group;
    const uint64_t outgoing = adopted_revision(
        l, &g->outgoing, is_in_map && (order->open.adopt & GROUP_ADOPT_OUTGOING) != 0);
    const uint64_t incoming = adopted_revision(
        l, &g->incoming, is_in_map && (order->open.adopt & GROUP_ADOPT_INCOMING) != 0);
    const uint64_t floor =
        max_of(order->open.revision_floor + GROUP_REVISION_GAP, max_of(outgoing, incoming));

    /* Watchers may have received changes that are lost.  If the group's numbers were ahead of
     * the clock, the restore has not raised the floor of history above those. */
    if (g->membership == GROUP_RESTORED) {
        history_clear(l);
    }
    /* Any missing name may have been another cell's, with its tokens and instances. */
    group_relocated(l, at, bytes_of(NULL, 0), floor, order->open.revision_floor);
    write_map(l, at, piece_data(l, g->seal, 0));
    keep_overrides_of(l, is_in_map ? g->seal : 0);
    g->membership = is_in_map ? GROUP_MEMBER : GROUP_FORMER;
    /* The incoming parcel first: if both have one name, it has left and was to come back. */
    settle_orphan(l, at, &g->incoming, incoming != 0);
    settle_orphan(l, at, &g->outgoing, outgoing != 0);
}

enum group_verdict order_open(struct lease_state *l, const struct lease_at *at,
                              const struct group_order *order)
{
    const struct group *g = l->group;
    if (order->open.revision_floor >= GROUP_NUMBER_MAX) {
        return GROUP_MALFORMED;
    }
    if (g->seal == 0 || order->open.seal != g->seal) {
        return GROUP_OUTDATED;
    }
    struct group_map map;
    next_map(l, &map);
    const bool is_in_map = group_cell_by_id(&map, g->cell) != NULL;
    const bool has_served = g->membership == GROUP_MEMBER || g->membership == GROUP_FORMER;
    if (!is_in_map && has_served && group_names_count(l) > 0) {
        return GROUP_OWNED;
    }
    if (is_in_map || has_served) {
        put_in_force(l, at, order, is_in_map);
    } else {
        keep_overrides_of(l, 0); /* It hasn't joined after all. */
    }
    unseal(l);
    return GROUP_DONE;
}

/* ----------------------------------------------------------------- restore */

/* Parcels that were given or full stay, because each may be the last copy of its directory. */
void group_restored(struct lease_state *l)
{
    struct group *g = l->group;
    announcements_withdraw_all(l);
    if (g->incoming.phase == GROUP_PENDING) {
        migration_end(l, &g->incoming);
    }
    keep_overrides_of(l, 0);
    unseal(l);
    if (g->membership != GROUP_ALONE) {
        g->membership = GROUP_RESTORED;
    }
    record_changed(l, &g->record);
}
