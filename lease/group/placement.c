/* SPDX-License-Identifier: Apache-2.0
 *
 * placement.c -- decides whether this cell of a group serves a name or redirects the client, and
 * records which session in another cell inherits a session's locks (its "binding").
 *
 * A member serves every top-level name that exists in it.  It serves a name that doesn't exist, and
 * so may create it, only if the name is assigned to this cell and no map change is in progress.
 * The shard map assigns the name, unless the cell has stored an exception (a "placement override").
 * docs/internals/groups.md shows why two cells never serve the same name at the same time.
 *
 * A cell that has handed a name over keeps an override that points to the destination, unless the
 * map points there anyway.  A cell that has a name without being its default cell keeps an override
 * that points to itself, and that override outlives the deletion of the name.
 *
 * After `moved` or `paused`, the cell refuses the session's later requests until all earlier
 * refused requests are repeated or acknowledged.  That keeps a pipeline in order.
 *
 * A session that an operator has ended loses its binding and can't bind again, so a migration waits
 * for its expiry.  If only the session at the destination is ending, it inherits the claims as
 * usual, and they end with its lease.
 *
 * A cell keeps the group's names in its ordinary tree, not in a second one.  A cell with data
 * therefore becomes a group without copying anything, and /ls/local/ continues to work.  In
 * exchange, a member has no private names beside the group's.
 */
#include "lease/group/internal.h"
#include "lease/state/opener.h"
#include "lease/state/outcome.h"
#include "lease/twophase/internal.h"
#include "paxos/base/pure.h"

/* A session may hold millions of locks, and each of its KeepAlives asks whether it must bind. */
enum { HOLDINGS_SEARCHED_MAX = 2048 };

bool lease_in_group(const struct lease_state *l)
{
    return l->group != NULL && (l->group->membership != GROUP_ALONE || l->group->seal != 0);
}

const struct group_map *lease_group_map(const struct lease_state *l)
{
    return l->group == NULL || l->group->membership == GROUP_ALONE ? NULL : &l->group->map;
}

bool lease_group_is_given_up(const struct lease_state *l)
{
    const struct group *g = l->group;
    return g != NULL && g->membership == GROUP_MEMBER && group_cell_by_id(&g->map, g->cell) == NULL;
}

/* ------------------------------------------------------- placement of names */

static struct lease_placement placement_with(const struct group *g, enum lease_rc rc, uint64_t cell)
{
    return (struct lease_placement){
        .rc = rc, .cell = cell, .epoch = g->membership == GROUP_ALONE ? 0 : g->map.epoch};
}

struct lease_placement group_paused(const struct group *g, enum lease_pause why)
{
    struct lease_placement placement = placement_with(g, LEASE_PAUSED, /* cell= */ 0);
    placement.bind_to = why == LEASE_PAUSE_UNBOUND ? g->announced_to : 0;
    placement.pause = why;
    return placement;
}

static struct lease_placement placement_of_missing(const struct group *g, struct bytes top)
{
    const struct name_record *override = override_find(g, top);
    const uint64_t cell = g->membership == GROUP_ALONE ? g->cell
                          : override != NULL           ? override->cell
                                                       : group_default_cell(&g->map, top)->id;
    if (cell == g->cell) {
        return g->seal != 0 ? group_paused(g, LEASE_PAUSE_SEALED)
                            : placement_with(g, LEASE_OK, cell);
    }
    struct lease_placement placement = placement_with(g, LEASE_MOVED, cell);
    if (g->outgoing.phase == GROUP_COMMITTED && g->outgoing.peer == cell &&
        bytes_equal(top_text(&g->outgoing.name), top)) {
        placement.ticket = g->outgoing.ticket;
    }
    return placement;
}

struct lease_placement lease_group_placement(const struct lease_state *l, struct bytes path)
{
    if (!lease_in_group(l)) {
        return (struct lease_placement){.rc = LEASE_OK, .cacheable = true};
    }
    const struct group *g = l->group;
    const struct bytes top = group_top(path);
    struct lease_placement placement = placement_with(g, LEASE_OK, g->cell);
    if (group_is_sharded(top) && g->membership == GROUP_RESTORED) {
        placement = group_paused(g, LEASE_PAUSE_RESTORED);
    } else if (group_is_sharded(top) &&
               (node_child(l->root, top) == NULL || lease_group_is_given_up(l)) && top_valid(top)) {
        placement = placement_of_missing(g, top);
    }
    /* Clients must not cache a directory that is migrating away, or the root directory.  A
     * migration removes the directory and changes the root's child count without waiting for caches
     * to be invalidated. */
    placement.cacheable = placement.rc == LEASE_OK && path.size > 0 && !group_is_frozen(g, top);
    return placement;
}

/* ---------------------------------------------------- admission of commands */

/* A summary of the paths that a command uses.  It determines which cell must execute the
 * command. */
struct path_summary {
    bool named;
    /* The paths may belong to different cells: their top-level names differ, or one is a top-level
     * name that has yet to get its sequence number appended. */
    bool has_several_tops;
    bool writes_map; /* The command would modify or lock the map file, GROUP_FILE. */
    struct bytes top;
};

static void add_path(struct path_summary *summary, struct bytes path)
{
    const struct bytes top = group_top(path);
    summary->has_several_tops =
        summary->has_several_tops || (summary->named && !bytes_equal(summary->top, top));
    summary->named = true;
    summary->top = top;
}

static void add_operation(struct path_summary *summary, const struct lease_command *c)
{
    add_path(summary, c->path);
    summary->has_several_tops =
        summary->has_several_tops || (c->sequential && summary->top.size == c->path.size);
    const bool reads = c->type == LEASE_CMD_GET || (c->type == LEASE_CMD_OPEN && c->kind == 0);
    summary->writes_map =
        summary->writes_map || (!reads && group_is_word(summary->top, GROUP_FILE));
    if (c->guard.path.data != NULL) {
        add_path(summary, c->guard.path);
    }
}

static void add_transaction(struct path_summary *summary, const struct lease_command *txn)
{
    struct lease_txn_reader body = lease_txn_reader_of(txn);
    for (uint32_t i = 0; i < body.conditions; i++) {
        struct lease_condition condition;
        lease_next_condition(&body, &condition);
        add_path(summary, lease_condition_path(&condition));
    }
    for (uint32_t i = 0; i < body.then + body.otherwise; i++) {
        struct lease_command operation;
        lease_next_operation(&body, &operation);
        add_operation(summary, &operation);
    }
}

static struct path_summary summarise_paths(const struct lease_command *c)
{
    struct path_summary summary = {0};
    const enum lease_command_type type = c->type;
    if (type == LEASE_CMD_TXN) {
        add_transaction(&summary, c);
    } else if (type == LEASE_CMD_PUT || type == LEASE_CMD_CREATE || type == LEASE_CMD_DELETE ||
               type == LEASE_CMD_SET_ACL || type == LEASE_CMD_OPEN || type == LEASE_CMD_CLOSE ||
               type == LEASE_CMD_ACQUIRE || type == LEASE_CMD_RELEASE ||
               (type == LEASE_CMD_SET_QUOTA && c->owner.data == NULL)) {
        add_operation(&summary, c);
    }
    return summary;
}

/* Checks whether the session's later requests must wait for its earlier request `request`, to stay
 * in order.  Returns LEASE_OK if they needn't.  Returns LEASE_PAUSED if the client has yet to
 * resend `request`.  Returns LEASE_MOVED if `request` was redirected to another cell; the client
 * will then resend it under a new number. */
static enum lease_rc deferral_of(const struct lease_state *l, const struct session *session,
                                 uint64_t request)
{
    if (session_acknowledged(session, request) || claim_waiting(session, request) != NULL) {
        return LEASE_OK;
    }
    const struct outcome *outcome = outcome_find(l, session, request);
    return outcome == NULL ? LEASE_PAUSED : outcome->rc == LEASE_MOVED ? LEASE_MOVED : LEASE_OK;
}

bool lease_knows_request(const struct lease_state *l, uint64_t session, uint64_t request)
{
    const struct session *found = session == 0 ? NULL : session_find(l, session);
    return found != NULL && deferral_of(l, found, request) != LEASE_PAUSED;
}

/* Returns true if executing `request` would overtake an earlier request of the same session that
 * was paused or redirected.  That can happen when a migration ends in the middle of a client's
 * pipeline of requests.  `rc` is the result that `request` would get on its own. */
static bool overtakes(struct lease_state *l, const struct session *session, uint64_t request,
                      enum lease_rc rc)
{
    struct binding *binding = binding_find(l, session->record.key.id);
    if (binding == NULL || binding->deferred.first == 0) {
        return false;
    }
    struct lease_range *range = &binding->deferred;
    bool blocked = false;
    for (uint64_t n = range->first; n < request && n <= range->last && !blocked; n++) {
        const enum lease_rc earlier = deferral_of(l, session, n);
        range->first += earlier == LEASE_OK && n == range->first;
        blocked = earlier == LEASE_PAUSED || (earlier == LEASE_MOVED && rc != LEASE_MOVED);
    }
    if (range->first > range->last) {
        *range = (struct lease_range){0};
    }
    record_changed(l, &binding->record);
    return blocked;
}

static void defer(struct lease_state *l, uint64_t session, uint64_t request)
{
    struct binding *binding = binding_ensure(l, session);
    struct lease_range *range = &binding->deferred;
    range->first = range->first == 0 || request < range->first ? request : range->first;
    range->last = request > range->last ? request : range->last;
    if (range->last - range->first >= GROUP_DEFERRED_MAX) {
        range->last = range->first + GROUP_DEFERRED_MAX - 1;
    }
    record_changed(l, &binding->record);
}

/* Returns true if the command must wait until its client has registered a session at a migration's
 * destination cell.  That applies to acquiring or opening a node in a directory that is about to
 * migrate.  Without this rule, a busy lock could always have a holder without such a session, and
 * its directory could never migrate. */
static bool must_bind(const struct lease_state *l, const struct lease_command *c, struct bytes top)
{
    const struct group *g = l->group;
    return g->announced_count > 0 && (c->type == LEASE_CMD_ACQUIRE || c->type == LEASE_CMD_OPEN) &&
           announcement_find(g, top) != NULL &&
           binding_partner(l, c->session, g->announced_to) == 0;
}

struct lease_placement group_check_reservations(const struct lease_state *l,
                                                const struct lease_command *c)
{
    const uint64_t number = lease_reserved_against(l, c);
    struct lease_placement placement = number == 0
                                           ? placement_with(l->group, LEASE_OK, l->group->cell)
                                           : group_paused(l->group, LEASE_PAUSE_RESERVED);
    placement.reservation = number;
    return placement;
}

/* Only the root cell grants locks on acl/ and the root directory.  A client with an outdated map
 * takes a different cell for the root cell. */
static bool is_lock_of_another_root(const struct lease_state *l, const struct lease_command *c,
                                    struct bytes top)
{
    const struct group *g = l->group;
    return c->type == LEASE_CMD_ACQUIRE && !group_is_sharded(top) &&
           l->version >= LEASE_VERSION_STEPS &&
           (g->membership == GROUP_FORMER || g->membership == GROUP_MEMBER) &&
           g->map.cells[0].id != g->cell;
}

static struct lease_placement placement_of_command(struct lease_state *l,
                                                   const struct lease_command *c,
                                                   const struct session *session, struct bytes top)
{
    const struct group *g = l->group;
    const bool is_twophase = c->type == LEASE_CMD_TWOPHASE_START;
    struct lease_placement placement = must_bind(l, c, top) ? group_paused(g, LEASE_PAUSE_UNBOUND)
                                       : group_is_frozen(g, top)
                                           ? group_paused(g, LEASE_PAUSE_MOVING)
                                           : lease_group_placement(l, top);
    if (is_lock_of_another_root(l, c, top)) {
        placement = placement_with(g, LEASE_MOVED, g->map.cells[0].id);
    } else if (c->type == LEASE_CMD_ACQUIRE && !group_is_sharded(top) &&
               group_is_handing_root_over(l)) {
        placement = group_paused(g, LEASE_PAUSE_SEALED);
    }
    if (placement.rc == LEASE_OK && l->twophase.reservations > 0 && !is_twophase) {
        placement = group_check_reservations(l, c);
    }
    if (session == NULL) {
        return placement;
    }
    if (overtakes(l, session, c->request, placement.rc) && placement.rc != LEASE_PAUSED) {
        placement = group_paused(g, LEASE_PAUSE_MOVING);
    }
    /* Remember the refused request, so that the session's later requests don't overtake it.  A
     * cross-cell transaction isn't remembered: it may be aborted, so its order isn't guaranteed
     * anyway. */
    if (placement.rc != LEASE_OK && !is_twophase) {
        defer(l, c->session, c->request);
    }
    return placement;
}

enum lease_rc group_admit(struct lease_state *l, const struct lease_command *c,
                          const struct session *session)
{
    const struct path_summary summary = summarise_paths(c);
    if (!summary.named || !lease_in_group(l)) {
        return LEASE_OK;
    }
    if (summary.has_several_tops || summary.writes_map) {
        return summary.has_several_tops ? LEASE_SEVERAL_TOP_NAMES : LEASE_DENIED;
    }
    l->group->refusal = placement_of_command(l, c, session, summary.top);
    return l->group->refusal.rc;
}

enum lease_rc group_admit_twophase(struct lease_state *l, const struct lease_command *c,
                                   const struct session *session)
{
    l->group->refusal = placement_of_command(l, c, session, group_top(c->path));
    return l->group->refusal.rc;
}

struct lease_placement lease_group_refusal(const struct lease_state *l,
                                           const struct lease_command *command)
{
    const struct group *g = l->group;
    if (g->refusal.rc != LEASE_OK) {
        return g->refusal;
    }
    /* The command is a retry, and was answered with the LEASE_MOVED that was stored for the
     * original request.  The name may have migrated again since then, so look up where it is
     * now. */
    struct path_summary summary = summarise_paths(command);
    if (command->type == LEASE_CMD_TWOPHASE_START) {
        add_path(&summary, command->path);
    }
    if (summary.named && !group_is_sharded(summary.top) && lease_group_map(l) != NULL) {
        return placement_with(g, LEASE_MOVED, g->map.cells[0].id);
    }
    const struct lease_placement now = lease_group_placement(l, summary.top);
    return now.rc == LEASE_MOVED ? now
                                 : placement_with(g, LEASE_MOVED, summary.named ? g->cell : 0);
}

void group_path_changed(struct lease_state *l, struct bytes path)
{
    if (group_is_frozen(l->group, group_top(path))) {
        migration_end(l, &l->group->outgoing);
    }
}

/* ----------------------------------------------------- bindings of sessions */

static struct bytes top_of(const struct node *node)
{
    while (node->parent != NULL && node->parent->parent != NULL) {
        node = node->parent;
    }
    return node_name(node);
}

static bool is_announced(const struct group *g, struct bytes top)
{
    return announcement_find(g, top) != NULL;
}

/* Returns true if the session holds or awaits a lock, or has an ephemeral node open, under any
 * top-level name for which `matches` returns true.  Looks at no more than `*budget` claims and
 * openers, and subtracts their number. */
static bool holds_something_in(const struct lease_state *l, const struct session *session,
                               bool (*matches)(const struct group *g, struct bytes top),
                               uint64_t *budget)
{
    const struct group *g = l->group;
    for (struct tree_link *at = tree_first(&session->claims); at != NULL && *budget > 0;
         at = tree_next(at), --*budget) {
        if (matches(g, top_of(claim_by_handle(at)->node))) {
            return true;
        }
    }
    for (struct tree_link *at = tree_first(&session->openers); at != NULL && *budget > 0;
         at = tree_next(at), --*budget) {
        const struct node *node = opener_node(l, opener_by_handle(at));
        if (node != NULL && matches(g, top_of(node))) {
            return true;
        }
    }
    return false;
}

/* Cancels the outgoing migration if its directory is already serialised and this session holds a
 * lock or ephemeral node there.  Call before the session's binding changes, because the serialised
 * copy would pass them to the session that was named before. */
static void thaw_if_holder(struct lease_state *l, const struct session *session)
{
    uint64_t budget = UINT64_MAX;
    if (l->group->outgoing.phase == GROUP_PENDING &&
        (l->version >= LEASE_VERSION_STEPS
             ? migration_has_holder(l, session->record.key.id)
             : holds_something_in(l, session, group_is_frozen, &budget))) {
        migration_end(l, &l->group->outgoing);
    }
}

bool lease_group_would_cancel(const struct lease_state *l, const struct lease_command *command)
{
    if (command->type == LEASE_CMD_SESSION_EXPIRE) {
        const struct session *session = session_find(l, command->target.session);
        uint64_t budget = HOLDINGS_SEARCHED_MAX;
        return session != NULL &&
               (holds_something_in(l, session, group_is_frozen, &budget) ||
                (budget == 0 && migration_has_holder(l, command->target.session)));
    }
    const uint64_t instance = command->type == LEASE_CMD_NODE_OLD     ? command->node_old.instance
                              : command->type == LEASE_CMD_DELAY_OVER ? command->delay_over.instance
                                                                      : 0;
    const struct node *node = node_find_instance(l, instance);
    return node != NULL && group_is_frozen(l->group, top_of(node));
}

uint64_t lease_group_bind_target(const struct lease_state *l, uint64_t id)
{
    const struct group *g = l->group;
    if (g == NULL || g->announced_count == 0) {
        return 0;
    }
    const struct session *session = session_find(l, id);
    /* A client needs a session at the destination cell if it holds something in a directory that is
     * about to migrate.  If it has already registered such a session, it keeps that session while
     * any migration is announced, even if it holds nothing in those directories.  One session can
     * then serve a whole series of migrations.  A session with too much to search binds too. */
    uint64_t budget = HOLDINGS_SEARCHED_MAX;
    const bool wanted =
        session != NULL && (binding_partner(l, id, g->announced_to) != 0 ||
                            holds_something_in(l, session, is_announced, &budget) || budget == 0);
    return wanted ? g->announced_to : 0;
}

static void set_binding(struct lease_state *l, const struct session *session, uint64_t cell,
                        uint64_t partner)
{
    struct binding *binding = binding_ensure(l, session->record.key.id);
    if (binding->cell == cell && binding->partner == partner) {
        return;
    }
    thaw_if_holder(l, session);
    binding->cell = cell;
    binding->partner = partner;
    record_changed(l, &binding->record);
}

enum lease_rc machine_bind(struct lease_state *l, const struct lease_at *at,
                           const struct lease_command *c, struct session *session,
                           struct lease_result *ret_result)
{
    (void)at;
    (void)ret_result;
    /* Outside a group no directory can migrate, so the command is ignored. */
    if (l->group != NULL) {
        const uint64_t partner = c->bind.cell == 0 ? 0 : c->bind.partner;
        set_binding(l, session, partner == 0 ? 0 : c->bind.cell, partner);
    }
    return LEASE_OK;
}

void binding_on_session_ending(struct lease_state *l, const struct session *session)
{
    set_binding(l, session, /* cell= */ 0, /* partner= */ 0);
}

void binding_on_session_ended(struct lease_state *l, const struct session *session)
{
    struct binding *binding = binding_find(l, session->record.key.id);
    if (binding != NULL) {
        thaw_if_holder(l, session);
        record_removed(l, &binding->record);
    }
}
