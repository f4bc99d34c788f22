/* SPDX-License-Identifier: Apache-2.0
 *
 * machine.c -- applies commands. Clients change the state in no other way.
 *
 * This file decides whether a command is executed at all. A session's request is executed at
 * most once, and only if its principal has the right. The commands themselves are in the other
 * files of this directory, and in quota.c and timer.c. Each first makes all checks that can refuse
 * it, and only then changes the state. So a refused command leaves only its stored outcome and the
 * acknowledgements that it carried.
 */
#include "lease/machine/machine.h"

#include "lease/state/acl_history.h"
#include "lease/state/acl_index.h"
#include "lease/state/history.h"
#include "lease/state/leftover.h"
#include "lease/state/longest.h"
#include "lease/state/outcome.h"
#include "lease/state/owner.h"
#include "lease/twophase/internal.h"
#include "lease/znode/internal.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    ROOT_INSTANCE = 1,
};

/* ---------------------------------------------------------------- lifetime */

struct lease_state *lease_new(const struct lease_allocator *allocator,
                              const struct lease_limits *limits)
{
    assert(limits->nodes >= 1);
    struct lease_state *l = allocator->allocate(allocator->context, sizeof *l);
    if (l == NULL) {
        allocator->exhausted(allocator->context);
    }
    *l = (struct lease_state){
        .allocator = *allocator,
        .limits = *limits,
        .counts = {.nodes = 1, .memory_bytes = sizeof *l},
        .counters = {.instances = ROOT_INSTANCE},
    };
    list_init(&l->dirty);
    l->scratch = memory_allocate(l, RECORD_VALUE_MAX);
    l->root = node_new(l, LEASE_DIRECTORY, bytes_of(NULL, 0));
    /* No ACLs: every principal may do everything. */
    l->root->acls =
        acls_intern(l, (const struct bytes[LEASE_RIGHTS]){0}, /* owner= */ bytes_of(NULL, 0));

    record_added(l, &l->counters.record, (struct record_key){.kind = RECORD_COUNTERS});
    record_added(l, &l->root->record,
                 (struct record_key){.kind = RECORD_NODE, .id = ROOT_INSTANCE});
    return l;
}

void lease_free(struct lease_state *l)
{
    if (l == NULL) {
        return;
    }
    const struct lease_allocator allocator = l->allocator;
    acl_history_release(l);
    acl_indexes_release(l);
    owners_drop_delays(l);
    record_release_all(l);
    sessions_release(l);
    longest_release(l);
    leftovers_release(l);
    memory_release(l, l->largest_owners.links,
                   l->owners_capacity * sizeof *l->largest_owners.links);
    memory_release(l, l->settled, l->settled_capacity * sizeof *l->settled);
    memory_release(l, l->delays, l->delays_capacity * sizeof *l->delays);
    memory_release(l, l->timers, l->timers_capacity * sizeof *l->timers);
    memory_release(l, l->results, l->results_capacity);
    memory_release(l, l->scratch, RECORD_VALUE_MAX);
    assert(l->counts.memory_bytes == sizeof *l);
    allocator.release(allocator.context, l, sizeof *l);
}

/* ------------------------------------------------------------------- epoch */

void lease_begin_epoch(struct lease_state *l, uint64_t slot, uint64_t epoch)
{
    assert(slot == l->slot + 1);
    assert(epoch < LEASE_NUMBER_MAX);
    /* A new master may propose an old master's first entry again, after its own no-op. This
     * must not lower the epoch. */
    if (epoch > l->counters.epoch) {
        l->counters.epoch = epoch;
        record_changed(l, &l->counters.record);
    }
}

bool lease_in_force(const struct lease_state *l, uint64_t epoch)
{
    return epoch >= l->counters.epoch;
}

void lease_slot_done(struct lease_state *l, uint64_t slot, uint32_t commands)
{
    assert(slot == l->slot + 1);
    l->slot = slot;
    l->position = commands;
    l->entry_reads = 0;
    l->entry_steps = 0;
    l->entry_chunks = 0;
}

/* ---------------------------------------------------------------- commands */

void machine_raise_revision(struct lease_state *l)
{
    if (!l->revision_raised) {
        next_number(&l->counters.revision);
        l->revision_raised = true;
    }
}

void machine_set_cause(struct lease_state *l, struct bytes principal)
{
    assert(principal.size <= sizeof l->cause);
    if (principal.size > 0) {
        memcpy(l->cause, principal.data, principal.size);
    }
    l->cause_size = (uint32_t)principal.size;
}

/* For commands that only return something, such as RELEASE and CLOSE, and for those of the
 * keeper, the master and the operator, whom the master has checked. */
enum { NO_RIGHT = LEASE_RIGHTS };

enum sender {
    FROM_ANY,
    FROM_SESSION, /* A one-shot command is refused. */
    /* The command has an epoch, and is refused in an entry of another one. The next master has
     * started all deadlines again, and relies on the ceiling for stretched leases, because it
     * doesn't know which were granted. */
    FROM_MASTER,
};

static const struct command_kind {
    machine_execute *execute;
    machine_effects *effects; /* NULL: the command changes no node. */
    uint8_t right;
    uint8_t sender; /* enum sender. */
} kinds[] = {
    [LEASE_CMD_PUT] = {machine_put, effects_put, LEASE_WRITE, FROM_ANY},
    [LEASE_CMD_CREATE] = {machine_create, effects_create, LEASE_WRITE, FROM_ANY},
    [LEASE_CMD_DELETE] = {machine_delete, effects_delete, LEASE_WRITE, FROM_ANY},
    [LEASE_CMD_SET_ACL] = {machine_set_acl, effects_set_acl, LEASE_CHANGE, FROM_ANY},
    /* OPEN may need LEASE_WRITE instead; see right_to_open(). */
    [LEASE_CMD_OPEN] = {machine_open, effects_open, LEASE_READ, FROM_SESSION},
    [LEASE_CMD_CLOSE] = {machine_close, effects_close, NO_RIGHT, FROM_SESSION},
    [LEASE_CMD_ACQUIRE] = {machine_acquire, effects_acquire, LEASE_WRITE, FROM_SESSION},
    [LEASE_CMD_RELEASE] = {machine_release, effects_release, NO_RIGHT, FROM_SESSION},
    [LEASE_CMD_CANCEL] = {machine_cancel, effects_cancel, NO_RIGHT, FROM_SESSION},
    [LEASE_CMD_SESSION_OPEN] = {machine_session_open, NULL, NO_RIGHT, FROM_ANY},
    [LEASE_CMD_SESSION_CLOSE] = {machine_session_close, effects_session_close, NO_RIGHT,
                                 FROM_SESSION},
    [LEASE_CMD_SESSION_EXPIRE] = {machine_session_expire, effects_session_expire, NO_RIGHT,
                                  FROM_MASTER},
    [LEASE_CMD_TIMEOUT] = {machine_timeout, effects_timeout, NO_RIGHT, FROM_MASTER},
    [LEASE_CMD_DELAY_OVER] = {machine_delay_over, effects_delay_over, NO_RIGHT, FROM_MASTER},
    [LEASE_CMD_STRETCH] = {machine_stretch, NULL, NO_RIGHT, FROM_MASTER},
    [LEASE_CMD_CONFIGURE] = {machine_configure, NULL, NO_RIGHT, FROM_ANY},
    [LEASE_CMD_TXN] = {machine_txn, effects_txn, NO_RIGHT, FROM_ANY}, /* It checks its own. */
    [LEASE_CMD_GET] = {machine_get, NULL, LEASE_READ, FROM_ANY},
    [LEASE_CMD_SET_QUOTA] = {machine_set_quota, effects_set_quota, NO_RIGHT, FROM_ANY},
    [LEASE_CMD_NODE_OLD] = {machine_node_old, effects_node_old, NO_RIGHT, FROM_MASTER},
    [LEASE_CMD_CLOCK] = {machine_clock, NULL, NO_RIGHT, FROM_MASTER},
    [LEASE_CMD_GROUP] = {machine_group, effects_group, NO_RIGHT, FROM_ANY},
    [LEASE_CMD_BIND] = {machine_bind, NULL, NO_RIGHT, FROM_SESSION},
    [LEASE_CMD_TWOPHASE_START] = {machine_twophase_start, effects_txn, NO_RIGHT, FROM_ANY},
    [LEASE_CMD_RESERVE] = {machine_reserve, effects_txn, NO_RIGHT, FROM_ANY},
    /* Nothing that it may change is cached; see lease_reserved_near(). */
    [LEASE_CMD_TWOPHASE_STEP] = {machine_twophase_step, NULL, NO_RIGHT, FROM_ANY},
    [LEASE_CMD_SESSION_END] = {machine_session_end, NULL, NO_RIGHT, FROM_ANY},
    [LEASE_CMD_ZNODE] = {machine_znode, NULL, NO_RIGHT, FROM_ANY},
    [LEASE_CMD_CLEANUP] = {machine_cleanup, effects_cleanup, NO_RIGHT, FROM_MASTER},
};

static const struct command_kind *kind_of(const struct lease_command *c)
{
    assert(c->type < sizeof kinds / sizeof kinds[0] && kinds[c->type].execute != NULL);
    return &kinds[c->type];
}

/* Whether the command is a PUT that depends on the lock of the node that it writes, as a leader's
 * write does. Its guard needs no right to read, because a writer may acquire that lock anyway. */
static bool is_guarded_by_own_node(const struct lease_command *c)
{
    return c->type == LEASE_CMD_PUT && c->guard.token != 0 && bytes_equal(c->guard.path, c->path) &&
           lease_command_version(c) >= LEASE_VERSION_EPHEMERAL;
}

static enum lease_rc check_right(const struct lease_state *l, const struct lease_command *c,
                                 enum lease_right right, struct granted *granted)
{
    const unsigned version = lease_command_version(c);
    /* The new name of a numbered node belongs to no node yet. */
    const struct bytes path = c->sequential ? lease_directory_of(c->path) : c->path;
    const enum lease_rc rc = acl_check_path(l, path, c->principal, right, version, granted);
    return rc != LEASE_OK || is_guarded_by_own_node(c)
               ? rc
               : guard_check_right(l, &c->guard, c->principal, version, granted);
}

enum lease_rc lease_check_command(const struct lease_state *l,
                                  const struct lease_command *command)
{
    const unsigned right = kind_of(command)->right;
    if (lease_has_no_acls(l)) {
        return LEASE_OK;
    }
    if (lease_command_is_txn(command)) {
        return txn_check_rights(l, command);
    }
    if (right == NO_RIGHT) {
        return LEASE_OK;
    }
    return check_right(l, command,
                       command->type == LEASE_CMD_OPEN ? right_to_open(l, command)
                                                       : (enum lease_right)right,
                       /* granted= */ NULL);
}

enum lease_rc machine_check_op(const struct lease_state *l, const struct lease_command *c,
                               struct granted *granted)
{
    return lease_has_no_acls(l)
               ? LEASE_OK
               : check_right(l, c, (enum lease_right)kind_of(c)->right, granted);
}

bool lease_effects(const struct lease_state *l, const struct lease_command *command,
                   const struct lease_effects *effects)
{
    machine_effects *const report = kind_of(command)->effects;
    return report == NULL || report(&(struct effects_context){.l = l, .caller = effects}, command);
}

static enum lease_rc execute(struct lease_state *l, const struct lease_at *at,
                             const struct lease_command *c, struct session *session,
                             struct lease_result *ret_result)
{
    enum lease_rc rc = l->group == NULL ? LEASE_OK : group_admit(l, c, session);
    /* Before all other checks, so that a refusal reveals nothing else. */
    if (rc == LEASE_OK && !lease_command_is_txn(c)) {
        rc = lease_check_command(l, c);
    }
    if (rc == LEASE_OK && c->guard.path.data != NULL) {
        rc = guard_check(l, &c->guard, session);
    }
    if (rc != LEASE_OK) {
        return rc;
    }
    rc = kind_of(c)->execute(l, at, c, session, ret_result);
    /* LEASE_CONFLICT shows the node's metadata only to principals that may read it, because the
     * checksum of a short content gives the content away. SET_ACL is an exception: it returns
     * the metadata when it succeeds, too. */
    if (rc == LEASE_CONFLICT && c->type != LEASE_CMD_SET_ACL &&
        acl_check_path(l, c->path, c->principal, LEASE_READ, l->version, /* granted= */ NULL) !=
            LEASE_OK) {
        ret_result->stat = (struct lease_stat){0};
    }
    return rc;
}

enum lease_rc machine_execute_op(struct lease_state *l, const struct lease_at *at,
                                 const struct lease_command *c, struct session *session,
                                 struct lease_result *ret_result)
{
    return kind_of(c)->execute(l, at, c, session, ret_result);
}

static void set_result(const struct lease_state *l, enum lease_rc rc,
                       struct lease_result *ret_result)
{
    ret_result->rc = rc;
    ret_result->revision = l->counters.revision;
}

/* A command without a session is executed each time that it arrives. */
static void apply_one_shot(struct lease_state *l, const struct lease_at *at,
                           const struct lease_command *c, struct lease_result *ret_result)
{
    const unsigned sender = kind_of(c)->sender;
    const enum lease_rc rc = sender == FROM_SESSION ? LEASE_NO_SESSION
                             : sender == FROM_MASTER && c->epoch != at->epoch
                                 ? LEASE_OLD_EPOCH
                                 : execute(l, at, c, /* session= */ NULL, ret_result);
    set_result(l, rc, ret_result);
}

/* Is there no room for another outcome of this session? A session can always close, because
 * that leaves no outcome. */
static bool outcomes_full(const struct session *session, const struct lease_command *c)
{
    return (session->outcomes_count >= LEASE_OUTCOMES_MAX &&
            c->type != LEASE_CMD_SESSION_CLOSE) ||
           (lease_command_is_txn(c) && session->results_bytes >= LEASE_RESULTS_BYTES_MAX);
}

/* Executes (session, request) at most once. */
static void apply_request(struct lease_state *l, const struct lease_at *at,
                          const struct lease_command *c, struct lease_result *ret_result)
{
    struct session *session = session_find(l, c->session);
    if (session == NULL || session->ending) {
        ret_result->was_ending = session_is_ending(session);
        ret_result->unfinished =
            c->type == LEASE_CMD_SESSION_CLOSE && session != NULL && session->end == SESSION_CLOSED;
        set_result(l, LEASE_NO_SESSION, ret_result);
        return;
    }
    /* As with a wrong secret, the command doesn't count as one of this session's. */
    if (!bytes_equal(c->principal, session_principal(session))) {
        set_result(l, LEASE_DENIED, ret_result);
        return;
    }
    /* Before the check of the limit, so that a session with too many outcomes can acknowledge
     * some. */
    const bool acks_stored = session_acknowledge(l, session, c);
    if (session_acknowledged(session, c->request)) {
        set_result(l, LEASE_ACKNOWLEDGED, ret_result);
        return;
    }
    const struct outcome *known = outcome_find(l, session, c->request);
    if (known != NULL) {
        outcome_get_result(known, ret_result);
        return;
    }
    if (claim_waiting(session, c->request) != NULL) {
        set_result(l, LEASE_WAITING, ret_result); /* A retry joins the waiting acquire. */
        return;
    }
    if (!acks_stored || outcomes_full(session, c)) {
        set_result(l, LEASE_OUTCOMES_FULL, ret_result);
        return;
    }
    set_result(l, execute(l, at, c, session, ret_result), ret_result);
    if (ret_result->rc != LEASE_WAITING && ret_result->rc != LEASE_PAUSED &&
        c->type != LEASE_CMD_SESSION_CLOSE) {
        outcome_store(l, session, c->request, ret_result);
    }
}

/* L5  A command that changes a node or a lock's holders, or adds a waiter, raises the revision
 * by one. A refused one changes only acknowledgements and outcomes. */
static void check_revision(const struct lease_state *l, const struct lease_command *c,
                           const struct lease_result *result)
{
    const bool of_node =
        c->type == LEASE_CMD_PUT || c->type == LEASE_CMD_CREATE || c->type == LEASE_CMD_DELETE;
    if ((of_node || c->type == LEASE_CMD_SET_ACL) && l->revision_raised) {
        assert(result->rc == LEASE_OK);
    }
    /* A CREATE may only have made an implicit directory permanent. */
    const bool is_mkdir = c->type == LEASE_CMD_CREATE && c->kind == LEASE_DIRECTORY;
    if (of_node && !is_mkdir && c->session == 0 && result->rc == LEASE_OK) {
        assert(l->revision_raised);
    }
}

void lease_apply(struct lease_state *l, const struct lease_at *at,
                 const struct lease_command *command, struct lease_result *ret_result)
{
    assert(at->slot == l->slot + 1);
    assert(at->position >= 1);
    assert(lease_in_force(l, at->epoch));
    l->settled_count = 0;
    l->delays_count = 0;
    l->timers_count = 0;
    l->refused_by = NULL;
    if (l->group != NULL) {
        l->group->refusal.rc = LEASE_OK;
    }
    l->version = lease_command_version(command);
    machine_set_cause(l, command->principal);
    l->revision_raised = false;
    l->counters_changed = false;
    l->event_appended = false;
    l->history_room = history_room_for(l, command->caps_history);

    *ret_result = (struct lease_result){.slot = at->slot, .position = at->position};
    if (command->session == 0) {
        apply_one_shot(l, at, command, ret_result);
    } else {
        apply_request(l, at, command, ret_result);
        owner_charge_session(l, session_find(l, command->session));
    }
    outcome_store_settled(l);
    check_revision(l, command, ret_result);
    history_end_command(l);
    if (l->revision_raised || l->counters_changed) {
        record_changed(l, &l->counters.record);
    }
}

bool lease_apply_entry(struct lease_state *l, const struct lease_entry *entry,
                       void (*applied)(void *context, const struct lease_at *at,
                                       const struct lease_command *command,
                                       const struct lease_result *result),
                       void *context)
{
    struct lease_at at = {
        .slot = entry->slot, .epoch = entry->epoch, .wall_ms = entry->wall_ms};
    const bool applies = !entry->self_made && lease_in_force(l, entry->epoch);
    struct reader r = reader_over(entry->commands);
    if (entry->self_made) {
        lease_begin_epoch(l, entry->slot, entry->epoch);
    }
    while (applies && !read_done(&r)) {
        struct lease_command command;
        struct lease_result result;
        if (!lease_command_decode(&r, &command)) {
            return false;
        }
        at.position++;
        lease_apply(l, &at, &command, &result);
        if (applied != NULL) {
            applied(context, &at, &command, &result);
        }
    }
    lease_slot_done(l, entry->slot, at.position);
    return true;
}
