/* SPDX-License-Identifier: Apache-2.0
 *
 * extensions.c -- attaches groups, cross-cell transactions and znodes to the rest of the core.
 *
 * It defines the functions of extensions.h and most of base/hooks.h, and only routes: the decisions
 * are in group/, twophase/ and znode/.
 */
#include "lockd/core/extensions.h"

#include "lease/znode/operator.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/base/names.h"
#include "lockd/core/group/gate.h"
#include "lockd/core/group/group.h"
#include "lockd/core/group/map_check.h"
#include "lockd/core/twophase/twophase.h"
#include "lockd/core/znode/orders.h"
#include "lockd/core/znode/port.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* -------------------------------------------------------------------- names */

bool hook_is_alias(const struct service *s, struct bytes word)
{
    return s->in_group && group_has_alias(s, word);
}

bool hook_serves(const struct service *s, struct bytes path)
{
    return group_serves(s, path);
}

enum lease_rc hook_direct(struct service *s, struct bytes path, struct service_reply *reply)
{
    return s->in_group ? group_direct(s, path, reply) : LEASE_OK;
}

/* ----------------------------------------------------------------- requests */

bool extensions_take_request(struct service *s, const struct wire_request *request)
{
    if (s->in_group && gate_refuses(s, request)) {
        reply_to(s, request, SERVICE_NOT_MASTER);
    } else if (!operation_is(request->method, OP_IS_EXTENSION)) {
        return false;
    } else if (request->method == OP_ZNODE_ORDER || request->method == OP_ZNODE_QUERY) {
        znode_orders_request(s, request);
    } else {
        orders_request(s, request);
    }
    return true;
}

bool hook_redirects_write(struct service *s, const struct wire_request *request, struct bytes path)
{
    return request->at_root && s->in_group && group_redirects_to_root(s, request, path);
}

/* Will the log only send the client to another cell of the group?  A full cell must do that
 * too, or its clients would never find the names that were moved away from it. */
static bool is_elsewhere(const struct service *s, const struct wire_request *request,
                         struct bytes path)
{
    if (request->method == OP_NODE_TXN) {
        const struct bytes home = request->txn.coordinating_name; /* Its cell stores the results. */
        if ((home.size > 0 && name_path(s, home, /* prefix= */ true, &path) &&
             group_serves(s, path)) ||
            !txn_first_path(s, &request->txn, &path)) {
            return false;
        }
    }
    return !group_serves(s, path);
}

bool hook_needs_space(const struct service *s, const struct wire_request *request,
                      struct bytes path, bool grows)
{
    return grows ? !is_elsewhere(s, request, path)
                 : (request->method == OP_GROUP_ORDER && order_grows(s, request->content)) ||
                       (request->method == OP_ZNODE_ORDER && znode_order_grows(request->content));
}

bool hook_takes_command(struct service *s, const struct wire_request *request,
                        struct lease_command *command)
{
    if (command->type == LEASE_CMD_GROUP) {
        command->group.cell = s->cell_id;
        /* The order may seal the cell, so a later transaction may be applied in a group. */
        s->may_join = s->level >= PAXOS_LEVEL_TWOPHASE;
    } else if (s->in_group && lease_command_is_prompt(command)) {
        command->release.voting_over = twophase_voting_over(s);
    }
    return request->method == OP_NODE_TXN && (s->in_group || s->may_join) &&
           twophase_request(s, request, command);
}

bool hook_may_delay(const struct service *s, const struct lease_command *command)
{
    return command->type >= LEASE_CMD_TWOPHASE_START && command->type <= LEASE_CMD_TWOPHASE_STEP &&
           twophase_may_delay(s, command);
}

void hook_read_arrived(struct service *s, const struct wire_request *request, struct bytes path)
{
    if (s->in_group && request->level <= WIRE_LEASE &&
        !operation_is(request->method, OP_IS_EXTENSION)) {
        twophase_read_arrived(s, path);
    }
}

bool hook_holds_read(struct service *s, const struct pending_read *read, const uint8_t *names)
{
    return s->in_group && parked_take(s, read, names);
}

bool hook_lists_root(struct service *s, struct service_reply *reply)
{
    return !s->in_group || group_direct_root_list(s, reply) == LEASE_OK;
}

bool hook_may_cache(const struct service *s, struct bytes path)
{
    return !s->in_group || group_may_cache(s, path);
}

size_t hook_answer_query(struct service *s, enum operation op, struct bytes query,
                         struct service_reply *reply)
{
    if (op == OP_ZNODE_QUERY) {
        znode_orders_answer_query(s, query, reply);
        return ZNODE_MESSAGE_MAX;
    }
    query_answer(s, query, reply);
    return GROUP_MESSAGE_MAX;
}

/* -------------------------------------------------- sessions and the keeper */

void hook_session_renewed(struct service *s, uint64_t session, struct service_reply *reply)
{
    if (s->in_group) {
        group_direct_session(s, session, reply);
    }
}

bool hook_suspends_keeper(const struct service *s)
{
    return gate_is_waiting(s);
}

uint64_t hook_due_ms(const struct service *s)
{
    return s->in_group ? orders_wake_ms(s) : UINT64_MAX;
}

bool hook_due(struct service *s, struct lease_command *ret_command)
{
    return orders_due(s, ret_command);
}

bool hook_defers_due(struct service *s, const struct lease_command *command)
{
    return s->in_group && orders_defer(s, command);
}

void hook_was_away(struct service *s, uint64_t away_ms)
{
    orders_add_away(s, away_ms);
}

/* -------------------------------------------------------- applying an entry */

void service_warn_of_stalls(struct service *s, void (*warn)(void *context), void *context)
{
    s->warn_of_stall = warn;
    s->warn_context = context;
}

static void warn_of_stall(const struct service *s)
{
    if (s->in_group && s->warn_of_stall != NULL && lease_group_pending(s->state).may_stall) {
        s->warn_of_stall(s->warn_context);
    }
}

void extensions_before_entry(struct service *s)
{
    warn_of_stall(s);
}

void extensions_refresh(struct service *s, const struct lease_command *command)
{
    if (command->type == LEASE_CMD_GROUP) {
        group_refresh(s);
        warn_of_stall(s); /* The same entry may have the next order. */
    }
}

bool extensions_take_outcome(struct service *s, const struct pending *asker,
                             const struct lease_command *command, const struct lease_result *result)
{
    return command->type == LEASE_CMD_TWOPHASE_START && twophase_started(s, asker, command, result);
}

void extensions_complete_reply(struct service *s, const struct lease_command *command,
                               const struct lease_result *result, struct service_reply *reply)
{
    if (command->type == LEASE_CMD_GROUP) {
        order_answer(s, result, reply);
    } else if (command->type == LEASE_CMD_ZNODE) {
        znode_orders_answer(s, reply);
    } else if (s->in_group) {
        group_direct_command(s, command, reply);
        twophase_answered(s, command, reply);
    }
}

void extensions_applied(struct service *s, const struct lease_at *at,
                        const struct lease_command *command, const struct lease_result *result)
{
    if (SERVES_ZOOKEEPER(s)) {
        zookeeper_applied(s, at, command, result);
    }
    if (s->in_group || command->type == LEASE_CMD_GROUP) {
        orders_applied(s, command);
        twophase_applied(s, at, command, result);
    }
}

/* ------------------------------------------------------------------- a turn */

void extensions_forget(struct service *s)
{
    twophase_forget(s);
    for (uint32_t i = 0; SERVES_ZOOKEEPER(s) && i < s->forgotten_count; i++) {
        zookeeper_forget(s, s->forgotten[i]);
    }
}

void extensions_propose(struct service *s)
{
    if (s->in_group) {
        twophase_tick(s);
        gate_tick(s);
    }
    if (SERVES_ZOOKEEPER(s)) {
        zookeeper_propose(s);
    }
}

bool extensions_answer_reads(struct service *s)
{
    return !s->in_group || parked_answer(s);
}

void extensions_fill_output(struct service *s, const struct paxos_ready *ready,
                            struct service_output *output)
{
    if (s->in_group) {
        output->relays = twophase_relays(s, &output->relays_count);
        output->reads_maps = map_check_tick(s);
        output->more = output->more || twophase_may_begin(s, ready);
    }
    if (SERVES_ZOOKEEPER(s)) {
        zookeeper_answer(s, ready->confirmed, output);
    }
}

uint64_t extensions_wake_ms(const struct service *s)
{
    uint64_t at_ms = SERVES_ZOOKEEPER(s) ? zookeeper_wake_ms(s) : UINT64_MAX;
    if (s->in_group) {
        at_ms = min_of(at_ms, min_of(twophase_wake_ms(s), map_check_wake_ms(s)));
        at_ms = min_of(at_ms, gate_wake_ms(s));
    }
    return at_ms;
}

void extensions_recycle(struct service *s)
{
    twophase_recycle(s);
    if (SERVES_ZOOKEEPER(s)) {
        zookeeper_recycle(s);
    }
}

/* ------------------------------------------------------ mastership and life */

void extensions_stepped(struct service *s)
{
    gate_update(s);
}

void extensions_begin(struct service *s)
{
    orders_begin(s);
    twophase_begin(s);
    if (SERVES_ZOOKEEPER(s)) {
        zookeeper_begin(s);
    }
}

void extensions_losing(struct service *s)
{
    if (SERVES_ZOOKEEPER(s)) {
        zookeeper_lost(s);
    }
}

void extensions_lost(struct service *s)
{
    twophase_lost(s);
}

void extensions_paused(struct service *s)
{
    if (SERVES_ZOOKEEPER(s)) {
        zookeeper_paused(s);
    }
}

bool extensions_set_slow(struct service *s, uint64_t client, bool slow)
{
    return SERVES_ZOOKEEPER(s) && zookeeper_slow(s, client, slow);
}

bool extensions_have_waiters(const struct service *s)
{
    return twophase_has_waiters(s);
}

void extensions_keep_principals(struct service *s)
{
    parked_keep_principals(s);
}

void extensions_init(struct service *s)
{
    group_init(s);
    orders_init(s);
    twophase_init(s);
    map_check_init(s);
    gate_init(s);
    if (SERVES_ZOOKEEPER(s)) {
        zookeeper_init(s);
    }
}

void extensions_loaded(struct service *s)
{
    group_refresh(s);
}

void extensions_free(struct service *s)
{
    if (SERVES_ZOOKEEPER(s)) {
        zookeeper_free(s);
    }
    twophase_free(s);
    map_check_free(s);
    gate_free(s);
    orders_free(s);
    group_destroy(s);
}
