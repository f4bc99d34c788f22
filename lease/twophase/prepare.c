/* SPDX-License-Identifier: Apache-2.0
 *
 * prepare.c -- the first phase of two-phase commit, as a cell's log applies it: the cell checks its
 * *share* of a cross-cell transaction (the conditions and operations on the names that it serves),
 * reserves those names against conflicting commands, and produces its vote.
 *
 * Everything that could refuse the share is checked here, for both `then` and `else`, so the commit
 * can't fail.  The vote also contains the results of the operations, which lets the coordinator
 * answer the client as soon as it has decided.  The instance numbers of new nodes and the time of
 * the change must therefore be fixed here, too.
 */
#include "lease/machine/txn.h"
#include "lease/state/outcome.h"
#include "lease/twophase/internal.h"
#include "paxos/base/pure.h"

/* ------------------------------------------------------------------ results */

/* Returns the result that the operation `c` will have at commit. `plan` is a dry run that has just
 * simulated `c` on a copy of the node.  The dry run omits the node's content, checksum and
 * modification time, so this function fills them in. */
static struct lease_op_result predict(struct plan *plan, const struct lease_at *at,
                                      const struct lease_command *c)
{
    struct node *node = plan->subject;
    struct lease_result result = {.created = plan->created};
    if (plan->changed_subject) {
        node->revision = 0;
        node->modified_wall_ms = at->wall_ms;
    }
    if (c->type != LEASE_CMD_SET_ACL && plan->changed_subject && node_has_content(node)) {
        node->content = (uint8_t *)c->content.data;
        node->checksum = content_checksum(c->content);
    }
    if (node != NULL) {
        node_stat(node, &result.stat);
        result.content = node_content(node);
    }
    return txn_result_of(c, &result);
}

/* Returns an upper bound for the size of the encoded results of a transaction's `then` or `else`
 * branch. */
static size_t results_size(const struct lease_state *l, struct txn_list list)
{
    size_t reads = 0;
    for (uint32_t i = 0; i < list.count; i++) {
        struct lease_command c;
        struct node *node;
        lease_next_operation(&list.next, &c);
        if (c.type == LEASE_CMD_GET) {
            reads += list.next.txn->txn_body.size +
                     (node_find(l, c.path, &node) == LEASE_OK ? node->content_size : 0);
        }
    }
    return RESULTS_HEAD + list.count * (size_t)RESULT_MAX +
           (reads < LEASE_TXN_READS_MAX ? reads : LEASE_TXN_READS_MAX);
}

/* The results of the dry runs of a transaction's `then` and `else` branches.  The cell needs them
 * to record the transaction as prepared. */
struct plan_summary {
    uint64_t last_instance; /* The highest instance number that either branch uses. */
    uint8_t accepted;
    /* At least one branch creates a sequential node (one whose name ends in a generated number)
     * that might get a different number at commit.  The same field in struct plan explains why. */
    bool skipped_transient_name;
};

/* Checks this cell's operations in one branch (`then` or `else`) of a transaction, without
 * executing them.  Returns the branch's predicted outcome, and writes the predicted results to `w`.
 * If the branch can succeed, adds it to the summary `found`. */
static struct twophase_branch plan_branch(struct lease_state *l, const struct lease_at *at,
                                          struct txn_list list, const struct session *session,
                                          struct writer w, struct plan_summary *found)
{
    const struct writer empty = w;
    struct plan plan;
    plan_begin(&plan, l, session);
    txn_write_head(&w, list.succeeded, LEASE_SECTION_NONE, /* index= */ 0, list.count);
    enum lease_rc rc = LEASE_OK;
    for (uint32_t index = 0; index < list.count && rc == LEASE_OK; index++) {
        struct lease_command operation;
        lease_next_operation(&list.next, &operation);
        rc = guard_check(l, &operation.guard, session);
        rc = rc == LEASE_OK ? plan_operation(&plan, &operation) : rc;
        if (rc == LEASE_OK) {
            const struct lease_op_result result = predict(&plan, at, &operation);
            txn_write_result(&w, &result);
        } else {
            w = empty;
            txn_write_head(&w, list.succeeded,
                           list.succeeded ? LEASE_SECTION_THEN : LEASE_SECTION_ELSE, index, 0);
        }
    }
    if (rc == LEASE_OK) {
        l->entry_reads += plan.read_bytes;
        found->last_instance =
            plan.instances > found->last_instance ? plan.instances : found->last_instance;
        found->accepted |= list.succeeded ? ACCEPTS_THEN : ACCEPTS_ELSE;
        found->skipped_transient_name =
            found->skipped_transient_name || plan.skipped_transient_name;
    }
    plan_end(&plan);
    assert(!w.failed);
    return (struct twophase_branch){.rc = rc, .results = bytes_of(w.data, w.size)};
}

/* -------------------------------------------------------------------- votes */

/* Encodes the vote as the result of the command that is being applied. */
static void put_vote(struct lease_state *l, const struct twophase_vote *vote,
                     struct lease_result *ret_result)
{
    struct writer w = txn_begin_results(l, twophase_vote_size(vote));
    twophase_vote_encode(vote, &w);
    txn_end_results(l, &w, ret_result);
}

/* Returns whether the client's principal has all rights for this cell's conditions and operations.
 * If not, writes a vote that refuses the transaction and identifies the denied condition or
 * operation. */
static bool check_share_rights(struct lease_state *l, const struct lease_command *c,
                               struct lease_result *ret_result)
{
    enum lease_section section;
    uint32_t index = 0;
    const enum lease_rc rc = txn_find_denied(l, c, &section, &index);
    if (rc != LEASE_OK) {
        uint8_t head[RESULTS_HEAD];
        struct writer w = writer_over(head, sizeof head);
        txn_write_head(&w, /* succeeded= */ false, section, index, 0);
        put_vote(l,
                 &(struct twophase_vote){.rc = rc, .refusal.results = bytes_of(head, w.size)},
                 ret_result);
    }
    return rc == LEASE_OK;
}

/* Evaluates the transaction's conditions on this cell's nodes, makes a dry run of both the `then`
 * and the `else` branch, and writes the vote to `ret_result`. */
static struct plan_summary vote_on(struct lease_state *l, const struct lease_at *at,
                                   const struct lease_command *c, const struct session *session,
                                   struct lease_result *ret_result)
{
    struct twophase_vote vote = {.rc = LEASE_OK};
    struct lease_txn_reader body = lease_txn_reader_of(c);
    for (uint32_t i = 0; i < body.conditions; i++) {
        struct lease_condition condition;
        lease_next_condition(&body, &condition);
        vote.unmet[i / 8] |= (uint8_t)(txn_is_met(l, &condition, session) ? 0 : 1u << i % 8);
    }
    const struct txn_list then = txn_list_of(c, /* succeeded= */ true);
    const struct txn_list otherwise = txn_list_of(c, /* succeeded= */ false);
    const size_t half = results_size(l, then);
    const size_t size = half + results_size(l, otherwise);
    uint8_t *room = memory_allocate(l, size);
    struct plan_summary found = {.last_instance = l->counters.instances};
    vote.then = plan_branch(l, at, then, session, writer_over(room, half), &found);
    vote.otherwise =
        plan_branch(l, at, otherwise, session, writer_over(room + half, size - half), &found);
    put_vote(l, &vote, ret_result);
    memory_release(l, room, size);
    /* The dry runs set `refused_by` if they exceeded a quota.  Clear it: the vote reports that
     * error, and it must not look like a failure of the command that is being applied. */
    l->refused_by = NULL;
    return found;
}

/* Records a transaction as prepared after this cell has voted, and sets `ret_result->reservation`
 * to the record's number.  Returns false, and records nothing, if the number in a new sequential
 * node's name might differ between the vote and the commit.  That can happen if the vote skipped a
 * number because a node had that name, and that node could be deleted before the commit.  The
 * counter advances even then, so the client's next attempt starts past that number. */
static bool reserve(struct lease_state *l, const struct lease_at *at,
                    struct lease_reservation view, struct plan_summary found,
                    struct lease_result *ret_result)
{
    const struct vote_terms terms = {.instances = l->counters.instances,
                                     .accepted = found.accepted};
    l->counters_changed = l->counters_changed || found.last_instance != l->counters.instances;
    l->counters.instances = found.last_instance;
    if (found.skipped_transient_name) {
        ret_result->vote = bytes_of(NULL, 0);
        return false;
    }
    view.number = group_next_number(l);
    view.wall_ms = at->wall_ms;
    record_changed(l, &l->group->record);
    reservation_add(l, &view, terms, /* holder_lost= */ false);
    ret_result->reservation = view.number;
    return true;
}

/* ---------------------------------------------------------------- admission */

/* Checks that this cell can execute or prepare the transaction `c` now: the cell serves all its
 * paths, and none of them is frozen for a migration or reserved by another transaction.  If the
 * cell doesn't serve a path or has frozen it, sets `ret_top` to the path's first component. */
static struct lease_placement check_placement(const struct lease_state *l,
                                              const struct lease_command *c,
                                              struct bytes *ret_top)
{
    struct twophase_name names[TWOPHASE_NAMES_MAX];
    const uint32_t count = lease_names_of(c, names);
    for (uint32_t i = 0; i < count; i++) {
        *ret_top = group_top(names[i].path);
        const struct lease_placement placement =
            group_is_frozen(l->group, *ret_top) ? group_paused(l->group, LEASE_PAUSE_MOVING)
                                                : lease_group_placement(l, *ret_top);
        if (placement.rc != LEASE_OK) {
            return placement;
        }
    }
    *ret_top = bytes_of(NULL, 0);
    return group_check_reservations(l, c);
}

static bool has_room(const struct lease_state *l, const struct lease_command *c)
{
    return l->twophase.reservations < TWOPHASE_RESERVATIONS_MAX &&
           l->twophase.shares_bytes + c->txn_body.size <= TWOPHASE_RESERVED_BYTES_MAX;
}

static enum lease_rc pause_txn(struct lease_state *l, enum lease_pause why)
{
    l->group->refusal = group_paused(l->group, why);
    return LEASE_PAUSED;
}

/* -------------------------------------------------------------- coordinator */

/* Runs the first phase of two-phase commit for the coordinator's own conditions and operations:
 * votes on them, and records them as prepared.  Returns LEASE_WAITING if the transaction now awaits
 * its decision. */
static enum lease_rc start_txn(struct lease_state *l, const struct lease_at *at,
                               const struct lease_command *c, const struct session *session,
                               struct lease_result *ret_result)
{
    const struct group *g = l->group;
    const struct twophase_id id = {
        .coordinator = g->cell, .epoch = at->epoch, .number = c->twophase.number};
    struct lease_decision known;
    /* A cell that is leaving the group must not become a coordinator: once it has left the shard
     * map, participants can no longer ask it for the decision. */
    if (g->membership != GROUP_MEMBER || lease_group_is_leaving(l)) {
        return pause_txn(l, LEASE_PAUSE_SEALED);
    }
    if (!has_room(l, c) ||
        l->twophase.reservations + l->twophase.decisions >= TWOPHASE_DECISIONS_MAX ||
        reservation_find(l, id) != NULL || lease_decision_find(l, id, &known)) {
        return pause_txn(l, LEASE_PAUSE_UNDECIDED);
    }
    /* If the client lacks an access right, an empty transaction is prepared, which reserves no
     * paths.  The coordinator then logs an abort, and so stores the denial as the request's
     * outcome, like any other refusal. */
    const bool allowed = check_share_rights(l, c, ret_result);
    const struct lease_reservation view = {
        .id = id,
        .is_coordinator = true,
        .coordinator = group_cell_by_id(&g->map, g->cell)->name,
        .principal = c->principal,
        .label = session == NULL ? bytes_of(NULL, 0) : session_label(session),
        .session = c->session,
        .request = c->request,
        .share = allowed ? c->txn_body : lease_empty_txn_body(),
    };
    const struct plan_summary found =
        allowed ? vote_on(l, at, c, session, ret_result)
                : (struct plan_summary){.last_instance = l->counters.instances};
    return reserve(l, at, view, found, ret_result) ? LEASE_WAITING
                                                   : pause_txn(l, LEASE_PAUSE_RESERVED);
}

enum lease_rc machine_twophase_start(struct lease_state *l, const struct lease_at *at,
                                     const struct lease_command *c, struct session *session,
                                     struct lease_result *ret_result)
{
    if (!lease_in_group(l) && c->twophase.number == 0) {
        /* The master queued this command on the assumption that the cell would have joined a group
         * of cells by now.  It hasn't, so execute an ordinary, single-cell transaction. */
        return machine_txn(l, at, c, session, ret_result);
    }
    if (!lease_in_group(l) || !lease_share_is_sharded(c)) {
        return LEASE_SEVERAL_TOP_NAMES;
    }
    const struct reservation *open =
        session == NULL ? NULL : reservation_of_request(l, c->session, c->request);
    if (open != NULL) {
        /* The request is a retry, and waits for the decision on its earlier attempt. */
        ret_result->reservation = open->view.number;
        return LEASE_WAITING;
    }
    const enum lease_rc rc = group_admit_twophase(l, c, session);
    if (rc != LEASE_OK) {
        return rc;
    }
    if (c->twophase.refusal == LEASE_TOO_LARGE ||
        (c->twophase.number != 0 && c->txn_body.size > TWOPHASE_SHARE_MAX)) {
        return LEASE_TOO_LARGE;
    }
    if (c->twophase.refusal != LEASE_OK) {
        return pause_txn(l, c->twophase.silent_cell != 0 ? LEASE_PAUSE_SILENT
                                                         : LEASE_PAUSE_OUTRANKED);
    }
    struct bytes top;
    l->group->refusal = check_placement(l, c, &top);
    /* If a directory has migrated since the master divided the transaction among the cells, the
     * client must retry. */
    if (l->group->refusal.rc == LEASE_MOVED) {
        return pause_txn(l, LEASE_PAUSE_MOVING);
    }
    if (l->group->refusal.rc != LEASE_OK) {
        return l->group->refusal.rc;
    }
    return c->twophase.number == 0 ? machine_txn(l, at, c, session, ret_result)
                                   : start_txn(l, at, c, session, ret_result);
}

/* -------------------------------------------------------------- participant */

/* Returns the session that the PREPARE message `m` names as the client's session in this cell.
 * Returns NULL if there is no such session, or if its secret or principal doesn't match the
 * message. */
static const struct session *session_of_client(const struct lease_state *l,
                                               const struct twophase_message *m)
{
    const struct session *session = m->session == 0 ? NULL : session_find_alive(l, m->session);
    const bool proven =
        session != NULL && session->secret_hash[0] == m->secret_hash[0] &&
        session->secret_hash[1] == m->secret_hash[1] &&
        (m->principal.size == 0 || bytes_equal(m->principal, session_principal(session)));
    return proven ? session : NULL;
}

/* Applies a PREPARE message at a participant: prepares the transaction if possible, and sets
 * `ret_result->vote`.  A malformed or repeated PREPARE produces no vote. */
enum lease_rc machine_reserve(struct lease_state *l, const struct lease_at *at,
                              const struct lease_command *c, struct session *session,
                              struct lease_result *ret_result)
{
    (void)session;
    struct twophase_message m;
    struct lease_decision known;
    const struct group *g = l->group;
    if (!lease_in_group(l) || !twophase_message_decode(c->message, &m) || m.to != g->cell ||
        m.id.coordinator == g->cell || c->txn_body.size > TWOPHASE_SHARE_MAX ||
        !lease_share_is_sharded(c) || reservation_find(l, m.id) != NULL ||
        lease_decision_find(l, m.id, &known)) {
        return LEASE_OK;
    }
    const struct group_cell *coordinator =
        g->membership == GROUP_ALONE ? NULL : group_cell_by_id(&g->map, m.id.coordinator);
    struct bytes top;
    struct lease_placement placement = check_placement(l, c, &top);
    if (placement.rc == LEASE_OK && (coordinator == NULL || g->membership != GROUP_MEMBER)) {
        placement = group_paused(g, LEASE_PAUSE_SEALED);
    } else if (placement.rc == LEASE_OK && !has_room(l, c)) {
        placement = group_paused(g, LEASE_PAUSE_UNDECIDED);
    }
    l->group->refusal = placement;
    if (placement.rc != LEASE_OK) {
        const struct twophase_vote vote = {.rc = placement.rc,
                                           .pause = (uint8_t)placement.pause,
                                           .top = top,
                                           .cell = placement.cell,
                                           .ticket = placement.ticket};
        put_vote(l, &vote, ret_result);
    } else if (coordinator != NULL && check_share_rights(l, c, ret_result)) {
        const struct session *client = session_of_client(l, &m);
        const struct lease_reservation view = {.id = m.id,
                                               .coordinator = coordinator->name,
                                               .principal = c->principal,
                                               .label = m.label,
                                               .session = client == NULL ? 0 : m.session,
                                               .share = c->txn_body};
        if (!reserve(l, at, view, vote_on(l, at, c, client, ret_result), ret_result)) {
            put_vote(l,
                     &(struct twophase_vote){.rc = pause_txn(l, LEASE_PAUSE_RESERVED),
                                             .pause = LEASE_PAUSE_RESERVED},
                     ret_result);
        }
    }
    return LEASE_OK;
}
