/* SPDX-License-Identifier: Apache-2.0
 *
 * group_orders.c -- orders and queries, and the orders that the master gives itself.
 *
 * An order is a command and a query is a linearizable read.  Both are answered with a report.
 *
 * The mover may die at any time.  So the master thaws a directory that has been frozen for its
 * time, and withdraws announcements that the mover no longer attends to.  Both orders are safe
 * at any time, so neither depends on the accuracy of a clock.
 */
#include "lockd/core/group.h"

#include "lockd/core/cache/caches.h"
#include "lockd/core/commands.h"
#include "lockd/core/credentials.h"
#include "lockd/core/operators.h"
#include "lockd/core/reads.h"
#include "lockd/core/txn.h"

#include "paxos/base/pure.h"

enum {
    /* Bytes of an encoded order without data. */
    SHORT_ORDER_MAX = 128 + GROUP_TOP_MAX,
    /* A new master thaws after this time at the latest, because writers have already waited for
     * its election. */
    INHERITED_FREEZE_MS = 200,
};

/* Of this mastership. */
struct orders {
    uint64_t frozen;         /* The number of the frozen directory; 0: there is none. */
    uint64_t thaw_at_ms;     /* UINT64_MAX: there is none, or the order is proposed. */
    uint64_t withdraw_at_ms; /* UINT64_MAX: nothing is announced. */
    uint64_t relocations;          /* Of lease_group_migrations(), after the last order. */
    uint8_t due[SHORT_ORDER_MAX];
};

/* Returns 0 if the order is malformed. */
static enum group_step step_of(struct bytes encoded)
{
    struct group_order order;
    return group_order_decode(encoded, &order) ? order.step : (enum group_step)0;
}

static struct bytes encode_short(const struct group_order *order, uint8_t room[SHORT_ORDER_MAX])
{
    struct writer w = writer_over(room, SHORT_ORDER_MAX);
    group_order_encode(order, &w);
    assert(!w.failed);
    return bytes_of(w.data, w.size);
}

/* ----------------------------------------------------------------- requests */

static void request_take(struct service *s, const struct service_request *request)
{
    if (!s->in_group) {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->detail =
            "this cell is in no group; send the ticket to the cell that \"moved\" has named";
        return;
    }
    uint8_t room[SHORT_ORDER_MAX];
    struct service_request take = *request;
    take.order = encode_short(
        &(struct group_order){.step = GROUP_TAKE, .cell = s->cell_id, .ticket = request->ticket},
        room);
    commands_request(s, &take, bytes_of(NULL, 0));
}

static void request_order(struct service *s, const struct service_request *request)
{
    struct group_order order;
    uint8_t room[SHORT_ORDER_MAX];
    const bool is_query = request->op == OP_GROUP_QUERY;
    if (!group_order_decode(request->order, &order) || group_is_query(order.step) != is_query) {
        reply_to(s, request, SERVICE_BAD_ORDER);
    } else if (is_query) {
        read_request(s, s->now_ms, request, encode_short(&order, room));
    } else {
        commands_request(s, request, bytes_of(NULL, 0));
    }
}

void orders_request(struct service *s, const struct service_request *request)
{
    /* Root exists only on a replica's own machine, and a mover needs all cells. */
    if (request->op != OP_GROUP_TAKE && !is_unrestricted(s, request->principal) &&
        !is_administrator(s, request->principal)) {
        refuse_request(s, request, LEASE_DENIED);
    } else if (s->epoch == 0 || s->closing) {
        reply_to(s, request, SERVICE_NOT_MASTER);
    } else if (s->level < PAXOS_LEVEL_GROUPS) {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->members_rc = PAXOS_OLD_LEVEL;
    } else if (request->op == OP_GROUP_TAKE) {
        request_take(s, request);
    } else {
        request_order(s, request);
    }
}

/* A member that is short of space must still change its map and give names away. */
bool order_grows(const struct service *s, struct bytes order)
{
    const enum group_step step = step_of(order);
    return step == GROUP_EXPECT || step == GROUP_PIECE ||
           (step == GROUP_SEAL && lease_group_map(s->state) == NULL);
}

bool order_concerns_caches(struct bytes order)
{
    const enum group_step step = step_of(order);
    return step == GROUP_FREEZE || step == GROUP_SEAL || step == GROUP_ASSIGN ||
           step == GROUP_OPEN;
}

/* ------------------------------------------------------------------ replies */

void order_answer(struct service *s, const struct lease_result *result,
                  struct service_reply *reply)
{
    const enum group_verdict verdict = result->verdict;
    if (result->rc != LEASE_OK) {
        return;
    }
    if (reply->op == OP_GROUP_ORDER) {
        struct writer w =
            writer_over(keep_bytes(s, LEASE_GROUP_REPORT_MAX), LEASE_GROUP_REPORT_MAX);
        lease_group_report(s->state, s->cell_id, verdict, &w);
        assert(!w.failed);
        reply->report = bytes_of(w.data, w.size);
    } else if (verdict != GROUP_DONE) { /* A report is only for operators. */
        reply->outcome = SERVICE_NOT_POSSIBLE;
        reply->detail = group_verdict_text(verdict);
    }
}

static void postpone_withdrawal(struct service *s)
{
    s->orders->withdraw_at_ms =
        lease_group_pending(s->state).announced ? s->now_ms + GROUP_ANNOUNCE_MS : UINT64_MAX;
}

void query_answer(struct service *s, struct bytes query, struct service_reply *reply)
{
    struct group_order order;
    const bool decoded = group_order_decode(query, &order);
    assert(decoded); /* We encoded it. */
    (void)decoded;
    struct writer w = writer_over(keep_bytes(s, GROUP_MESSAGE_MAX), GROUP_MESSAGE_MAX);
    lease_group_query(s->state, s->cell_id, &order, &w);
    assert(!w.failed);
    reply->report = bytes_of(w.data, w.size);

    /* These show that a mover is at work.  The others may come from monitoring. */
    if (s->in_group && (order.step == GROUP_PROBE || order.step == GROUP_READ)) {
        postpone_withdrawal(s);
    }
}

/* ------------------------------------------------------- the master's orders */

static void update_thaw_timeout(struct service *s, uint32_t freeze_ms_max)
{
    struct orders *o = s->orders;
    const struct lease_group_pending pending = lease_group_pending(s->state);
    if (pending.frozen == o->frozen) {
        return;
    }
    const uint32_t freeze_ms =
        pending.freeze_ms < freeze_ms_max ? pending.freeze_ms : freeze_ms_max;
    o->frozen = pending.frozen;
    o->thaw_at_ms = pending.frozen == 0 ? UINT64_MAX : s->now_ms + freeze_ms;
}

void orders_begin(struct service *s)
{
    *s->orders = (struct orders){.thaw_at_ms = UINT64_MAX, .withdraw_at_ms = UINT64_MAX};
    if (s->in_group) {
        s->orders->relocations = lease_group_migrations(s->state).count;
        update_thaw_timeout(s, INHERITED_FREEZE_MS);
        postpone_withdrawal(s);
    }
}

void orders_applied(struct service *s, const struct lease_command *command)
{
    update_thaw_timeout(s, GROUP_FREEZE_MS_MAX); /* Any command may thaw. */
    if (command->type != LEASE_CMD_GROUP) {
        return;
    }
    const enum group_step step = step_of(command->order);
    if (step != GROUP_TAKE) { /* Any client may send that. */
        postpone_withdrawal(s);
    }
    const uint64_t relocations = lease_group_migrations(s->state).count;
    if (step == GROUP_OPEN || (step == GROUP_TAKE && relocations != s->orders->relocations)) {
        caches_names_arrived(s);
    }
    s->orders->relocations = relocations;
}

uint64_t orders_wake_ms(const struct service *s)
{
    const struct orders *o = s->orders;
    return o->thaw_at_ms < o->withdraw_at_ms ? o->thaw_at_ms : o->withdraw_at_ms;
}

bool orders_due(struct service *s, struct lease_command *ret_command)
{
    struct orders *o = s->orders;
    struct group_order order = {.cell = s->cell_id};
    if (s->now_ms >= o->thaw_at_ms) {
        order.step = GROUP_THAW;
        order.migration = o->frozen;
        o->thaw_at_ms = UINT64_MAX;
    } else if (s->now_ms >= o->withdraw_at_ms) {
        order.step = GROUP_WITHDRAW;
        o->withdraw_at_ms = UINT64_MAX;
    } else {
        return false;
    }
    *ret_command = (struct lease_command){
        .type = LEASE_CMD_GROUP,
        .order = encode_short(&order, o->due),
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
        .group.cell = s->cell_id,
    };
    return true;
}

/* --------------------------------------------------------------------- life */

void orders_init(struct service *s)
{
    s->orders = module_new(s, sizeof *s->orders);
    orders_begin(s);
}

void orders_free(struct service *s)
{
    module_free(s, s->orders, sizeof *s->orders);
}
