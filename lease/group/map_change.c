/* SPDX-License-Identifier: Apache-2.0
 *
 * map_change.c -- executes the orders that replace a group's shard map, and takes a cell out of
 * service after a restore from backup, or when the group has given it up.
 *
 * The mover (the program behind `lockctl group`) changes the map in three phases, by sending
 * commands ("orders") to every cell:
 *
 *     SEAL     the cell stores the next map, and stops creating top-level names
 *     ASSIGN   the cell records the actual cell of each existing name that the next map
 *              assigns to a different cell (a "placement override")
 *     OPEN     the cell switches to the next map, and may create top-level names again
 *
 * All cells execute SEAL before any executes OPEN, so two cells never both create the same name.
 *
 * A sealed cell creates no top-level name at all, not even one that both maps assign to it.  Its
 * list of names therefore stays complete, and the mover can compare it with a restored cell's.
 *
 * check_seal() and twophase_blocks_seal() decide when a cell refuses SEAL.  If the SEAL names a
 * lost cell, it aborts the blocking transactions that the lost cell coordinates.  The change would
 * otherwise wait for the cell that it removes.
 *
 * Locks on acl/ and the root directory don't move.  A cell whose clients will take them elsewhere
 * therefore refuses SEAL while it has such a lock, and grants none while it is sealed.
 *
 * ASSIGN deletes a restored cell's outdated copies of names, and ends the sessions that hold
 * something in them.  OPEN may recreate a directory from an unfinished migration whose other cell
 * is lost.  The directory's lock holders then count as failed, and its generations are raised as in
 * a restore.
 */
#include "lease/group/internal.h"
#include "lease/state/history.h"
#include "lease/state/opener.h"
#include "lease/twophase/internal.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* -------------------------------------------------------------------- seal */

bool lease_group_next_map(const struct lease_state *l, struct group_map *ret_map)
{
    if (l->group == NULL || l->group->seal == 0) {
        return false;
    }
    const bool valid = group_map_parse(piece_data(l, l->group->seal, 0), ret_map);
    assert(valid);
    return true;
}

bool lease_group_is_leaving(const struct lease_state *l)
{
    struct group_map map;
    return lease_group_next_map(l, &map) && group_cell_by_id(&map, l->group->cell) == NULL;
}

/* The cell in which `map` is in force refuses a change whose mover didn't know that map. */
bool lease_group_seal_is_futile(const struct lease_state *l, const struct group_map *map)
{
    const struct group *g = l->group;
    return g->seal_known_epoch != 0 && map->epoch > g->seal_known_epoch &&
           g->membership == GROUP_MEMBER && group_names_count(l) == 0 &&
           group_cell_by_id(map, g->cell) == NULL;
}

bool lease_group_seal_gives_up(const struct lease_state *l)
{
    return l->group != NULL && l->group->seal != 0 && group_nonce_gives_up(l->group->nonce);
}

static bool is_of_other_group(const struct lease_state *l, const struct group_map *map)
{
    const struct group *g = l->group;
    if (g->membership != GROUP_ALONE) {
        return !bytes_equal(g->map.name, map->name);
    }
    struct group_map joined;
    return lease_group_next_map(l, &joined) && joined.cells_count > 1 &&
           !bytes_equal(joined.name, map->name);
}

/* Returns true if this migration prevents a map change from starting.  The change lists every
 * cell's top-level names, and would miss a directory in transit.  A migration whose other cell is
 * lost doesn't block: it can never finish, so the map change decides which cell gets the
 * directory. */
static bool migration_blocks_seal(const struct group *g, const struct migration *migration,
                                  const struct group_map *map, bool peer_is_lost)
{
    return migration->phase != GROUP_IDLE && g->membership != GROUP_RESTORED &&
           !(peer_is_lost && group_cell_by_id(map, migration->peer) == NULL);
}

/* A map must be newer than the last one that was proposed to this cell, and its sender must have
 * seen this cell's map, or it may not know all cells.  A recovery's epoch comes from the clock, and
 * so doesn't show that its sender has seen the last proposal. */
static bool seal_is_outdated(const struct lease_state *l, const struct group_order *order,
                             const struct group_map *map)
{
    const struct group *g = l->group;
    const bool is_in_force_elsewhere = order->seal.known_epoch == map->epoch;
    const bool has_mark = l->version >= LEASE_VERSION_STEPS && order->seal.mark != 0;
    return (map->epoch <= g->sealed_epoch &&
            !(is_in_force_elsewhere && lease_group_seal_is_futile(l, map))) ||
           (g->membership != GROUP_ALONE && g->map.epoch > order->seal.known_epoch) ||
           (has_mark && (order->seal.mark != g->mark.number ||
                         order->seal.known_sealed_epoch != g->sealed_epoch));
}

/* Returns true if clients lock acl/ and the root directory in this cell, whose id is `cell`, but in
 * a different cell once `map` is in force. */
static bool hands_root_over(const struct lease_state *l, uint64_t cell, const struct group_map *map)
{
    const struct group_map *old = lease_group_map(l);
    const bool is_root = old == NULL
                             ? group_cell_by_id(map, cell) != NULL
                             : l->group->membership == GROUP_MEMBER && old->cells[0].id == cell;
    return l->version >= LEASE_VERSION_STEPS && is_root && map->cells[0].id != cell;
}

bool group_is_handing_root_over(const struct lease_state *l)
{
    struct group_map map;
    return lease_group_next_map(l, &map) && hands_root_over(l, l->group->cell, &map);
}

static bool has_unsharded_lock(const struct lease_state *l)
{
    const struct node *top = group_acl_directory(l), *node = top;
    while (node != NULL && node->lock == NULL) {
        node = directory_next(top, node);
    }
    return node != NULL || l->root->lock != NULL;
}

static enum group_verdict check_seal(const struct lease_state *l, const struct group_order *order,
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
    if (seal_is_outdated(l, order, map)) {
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

/* Returns true if a cross-cell transaction prevents a map change from starting.  That happens in
 * two cases.  First, the transaction could create a top-level name here after the map change has
 * listed this cell's names.  Second, this cell coordinates the transaction and is about to leave
 * the map; the participants would then abort the transaction. */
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
        l->group->seal = l->group->seal_known_epoch = 0;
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
    if (hands_root_over(l, order->cell, &map) && has_unsharded_lock(l)) {
        return GROUP_ROOT_LOCKED;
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
    if (l->version >= LEASE_VERSION_STEPS) {
        g->seal_known_epoch = order->seal.known_epoch;
        if (order->seal.mark != 0) {
            mark_bar_omitted(&g->mark, &map);
        }
    }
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
        /* Assigning a name to another cell deletes this cell's directory of that name.  Allow that
         * only after a restore from backup, which is the only way for a cell to have an outdated
         * directory. */
        if (cell != l->group->cell && !is_restored && node_child(l->root, name) != NULL) {
            return GROUP_OWNED;
        }
    }
    return GROUP_DONE;
}

/* Ends a session as an operator would.  Its KeepAlives are refused from now on, so its client stops
 * relying on its locks. */
static void end_session(struct lease_state *l, uint64_t id)
{
    struct session *session = session_find_alive(l, id);
    if (session != NULL) { /* An ended session may have left claims and openers behind. */
        session->ending = true;
        record_changed(l, &session->record);
        binding_on_session_ending(l, session);
    }
}

/* A cell whose backup predates its joining has served this directory since the restore. */
static void end_holders_in(struct lease_state *l, const struct node *top)
{
    for (const struct node *node = top; node != NULL; node = directory_next(top, node)) {
        const struct claim *claim = node->lock == NULL ? NULL : node->lock->first;
        for (; claim != NULL; claim = claim->next) {
            if (claim->state == CLAIM_HELD) {
                end_session(l, claim->session);
            }
        }
        for (const struct opener *opener = node->openers; opener != NULL; opener = opener->next) {
            end_session(l, opener->session->record.key.id);
        }
    }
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
            if (l->version >= LEASE_VERSION_STEPS) {
                end_holders_in(l, copy);
            }
            directory_remove(l, at, copy);
        }
        override_set(l, name, cell, g->seal);
    }
    return verdict;
}

/* -------------------------------------------------------------------- open */

/* Removes the placement overrides, which are exceptions to the shard map.  Keeps only those that
 * were written by map change number `seal`.  If `seal` is 0, keeps none. */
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

void group_write_map(struct lease_state *l, const struct lease_at *at, struct bytes text)
{
    struct node_lookup lookup = {.parent = l->root, .name = group_file_name()};
    struct node *file = node_child(l->root, lookup.name);
    if (file == NULL) {
        struct acls *open =
            acls_intern(l, (const struct bytes[LEASE_RIGHTS]){0}, bytes_of(NULL, 0));
        file = node_create_with(l, at, &lookup, LEASE_FILE, /* ephemeral= */ false, text, open);
    } else {
        const struct lease_command put = {.type = LEASE_CMD_PUT, .content = text};
        node_write(l, at, &put, file);
    }
    const bool valid = group_map_parse(node_content(file), &l->group->map);
    assert(valid);
}

/* Returns the revision in the header of a migration's serialised directory, if this cell will
 * unpack ("adopt") that directory.  It will if `wanted` is true and the migration is committed.
 * Otherwise returns 0. */
static uint64_t adopted_revision(const struct lease_state *l, const struct migration *migration,
                                 bool wanted)
{
    struct reader r = reader_over(piece_data(l, migration_key(l->group, migration), 0));
    struct migration_header header;
    return wanted && migration->phase == GROUP_COMMITTED && migration_read_header(&r, &header)
               ? header.revision
               : 0;
}

/* Ends a migration whose other cell is lost.  If `adopts` is true and the directory doesn't exist
 * here, first recreates it from the migration's serialised copy. */
static void settle_orphan(struct lease_state *l, const struct lease_at *at,
                          struct migration *migration, bool adopts)
{
    if (adopts && node_child(l->root, top_text(&migration->name)) == NULL) {
        migration_unpack(l, at, migration, /* orphan= */ true, /* exact_times= */ false);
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

    /* After a restore from backup, watchers may have seen changes that are now lost.  Clear the
     * event history, so that they are told that they have missed events.  The jump in revisions at
     * the restore doesn't ensure that, because it is based on the wall clock, and the group's
     * revisions may be ahead of the clock. */
    if (g->membership == GROUP_RESTORED) {
        history_clear(l);
    }
    /* Raise this cell's revision and instance counters above those of all cells.  The new map may
     * give it names that another cell used before, and a name's fencing tokens and instance numbers
     * must never decrease. */
    group_relocated(l, at, bytes_of(NULL, 0), floor, order->open.revision_floor);
    group_write_map(l, at, piece_data(l, g->seal, 0));
    keep_overrides_of(l, is_in_map ? g->seal : 0);
    g->membership = is_in_map ? GROUP_MEMBER : GROUP_FORMER;
    /* Unpack the incoming migration before the outgoing one.  If both carry the same directory,
     * then it left this cell and was on its way back, so the incoming copy is the newer one. */
    settle_orphan(l, at, &g->incoming, incoming != 0);
    settle_orphan(l, at, &g->outgoing, outgoing != 0);
}

enum group_verdict order_open(struct lease_state *l, const struct lease_at *at,
                              const struct group_order *order)
{
    struct group *g = l->group;
    struct group_map map;
    if (order->open.revision_floor >= GROUP_NUMBER_MAX) {
        return GROUP_MALFORMED;
    }
    if (order->open.seal != g->seal || !lease_group_next_map(l, &map)) {
        return GROUP_OUTDATED;
    }
    const bool is_in_map = group_cell_by_id(&map, g->cell) != NULL;
    const bool has_served = g->membership == GROUP_MEMBER || g->membership == GROUP_FORMER;
    if (!is_in_map && has_served && group_names_count(l) > 0) {
        return GROUP_OWNED;
    }
    if (is_in_map || has_served) {
        put_in_force(l, at, order, is_in_map);
    } else {
        /* The cell was joining the group, but the final map omits it.  Delete all of the cell's
         * records that override the map's placement of a name. */
        keep_overrides_of(l, 0);
    }
    unseal(l);
    g->mark = (struct group_mark){.number = 0};
    return GROUP_DONE;
}

/* ----------------------------------------------------------------- give up */

bool lease_group_is_given_up_by(const struct lease_state *l, struct bytes text)
{
    const struct group *g = l->group;
    struct group_map map;
    /* In an orderly removal, the other cells switch to a map without this cell before it does.  By
     * then it is sealed and empty, so it serves no name, and the mover must be able to finish. */
    if (g == NULL || g->membership != GROUP_MEMBER || (g->seal != 0 && group_names_count(l) == 0)) {
        return false;
    }
    return group_map_parse(text, &map) && bytes_equal(map.name, g->map.name) &&
           map.epoch > g->map.epoch && group_cell_by_id(&map, g->cell) == NULL;
}

/* Ends each session that holds or awaits a lock, or has a node open. */
static void end_holders(struct lease_state *l)
{
    for (uint64_t id = 0; (id = lease_session_next(l, id)) != 0;) {
        const struct session *session = session_find(l, id);
        if (claim_first(session) != NULL || opener_first(session) != NULL) {
            end_session(l, id);
        }
    }
}

/* Deletes no node, because the operator may want data that only this cell has. */
enum group_verdict order_give_up(struct lease_state *l, const struct lease_at *at,
                                 const struct group_order *order)
{
    if (!lease_group_is_given_up_by(l, order->give_up.map)) {
        return GROUP_OUTDATED;
    }
    announcements_withdraw_all(l);
    end_holders(l); /* First, so that the end of a reservation grants no lock. */
    twophase_abort_all(l, at);
    keep_overrides_of(l, 0);
    unseal(l);
    group_relocated(l, at, bytes_of(NULL, 0), /* revision= */ 0, /* instances= */ 0);
    group_write_map(l, at, order->give_up.map);
    return GROUP_DONE;
}

/* ----------------------------------------------------------------- restore */

/* Takes a cell that was restored from a backup out of service until a map lists its new id.  The
 * serialised directories of committed migrations (handed over, or fully received) are kept, because
 * each may be the last copy of its directory. */
void group_restored(struct lease_state *l)
{
    struct group *g = l->group;
    announcements_withdraw_all(l);
    if (g->incoming.phase == GROUP_PENDING) {
        migration_end(l, &g->incoming);
    }
    keep_overrides_of(l, 0);
    unseal(l);
    g->mark = (struct group_mark){.number = 0};
    g->requires_standing = false; /* The new cell may have no links to the others. */
    if (g->membership != GROUP_ALONE) {
        g->membership = GROUP_RESTORED;
    }
    record_changed(l, &g->record);
}
