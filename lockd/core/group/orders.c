/* SPDX-License-Identifier: Apache-2.0
 *
 * orders.c -- handles the requests of the mover, the program that changes a group's shard map
 * and migrates directories between cells.
 *
 * The mover sends "orders", which go through the log, and "queries", which are linearizable reads.
 * The cell answers both with a report of its state.
 *
 * While disk space or memory is low, the only orders that are refused are EXPECT, PIECE, the
 * SEAL of a joining cell, and a COPY_ACLS that only creates nodes.  FREEZE, SEAL, ASSIGN, OPEN and
 * GIVE_UP invalidate all client caches, and COPY_ACLS invalidates what it changes.  The other
 * orders wait for no cache, even at a new master, and may overtake held commands.
 */
#include "lockd/core/group/group.h"

#include "lease/group/acl_copy.h"
#include "lockd/core/access/credentials.h"
#include "lockd/core/access/operators.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/group/gate.h"
#include "lockd/core/replica/tables.h"
#include "lockd/core/requests/reads.h"
#include "lockd/core/requests/writes.h"
#include "lockd/core/twophase/hold.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    /* Buffer size for an encoded struct group_order that has a name, and at most a path as its
     * data; 128 covers the fixed fields. */
    SHORT_ORDER_MAX = 128 + GROUP_TOP_MAX + LEASE_PATH_MAX,
};

static struct bytes encode_short(const struct group_order *order, uint8_t room[SHORT_ORDER_MAX])
{
    struct writer w = writer_over(room, SHORT_ORDER_MAX);
    group_order_encode(order, &w);
    assert(!w.failed);
    return bytes_of(w.data, w.size);
}

/* ------------------------------------------------------ the master's orders */

uint64_t service_steward_epoch(const struct service *s)
{
    return s->in_group && !s->closing && !s->group_given_up ? s->epoch : 0;
}

void orders_queue_own(struct service *s, struct group_order order)
{
    order.cell = s->cell_id;
    const size_t size = SHORT_ORDER_MAX + group_order_to_raw(&order).data.size;
    struct writer w = writer_over(keep_bytes(s, size), size);
    group_order_encode(&order, &w);
    assert(!w.failed);
    const struct lease_command command = {.type = LEASE_CMD_GROUP,
                                          .order = bytes_of(w.data, w.size),
                                          .if_generation = LEASE_ANY,
                                          .if_instance = LEASE_ANY,
                                          .group.cell = s->cell_id};
    commands_queue_own(s, &command, /* order= */ 0);
}

/* ----------------------------------------------------------------- requests */

static uint64_t or_unlimited(uint64_t free_bytes)
{
    return free_bytes == 0 ? UINT64_MAX : free_bytes;
}

static bool is_movable(const struct service *s, struct bytes top)
{
    struct lease_stat stat;
    struct bytes content;
    return group_is_sharded(top) && bytes_equal(group_top(top), top) &&
           lease_get(s->state, top, &stat, &content) == LEASE_OK;
}

/* The source deletes the directory in one checkpoint.  If its nodes lie between others, each takes
 * a page of the WAL. */
static bool may_fill_disk(const struct service *s, struct bytes top)
{
    const uint64_t free_bytes = tables_room(s);
    return free_bytes < 2 * lease_counts(s->state).memory_bytes && is_movable(s, top) &&
           lease_group_measure(s->state, top).nodes * TABLES_PAGE_BYTES > free_bytes / 4 * 3;
}

/* The source answers all waiters of the directory in one turn. */
static bool may_fill_memory(const struct service *s, struct bytes top)
{
    enum { ANSWER_BYTES = 1536 };
    const uint64_t fitting = or_unlimited(s->free_memory) / ANSWER_BYTES;
    return lease_counts(s->state).waiting > fitting && is_movable(s, top) &&
           lease_group_waiters(s->state, top) > fitting;
}

/* Proposes GROUP_FREEZE or GROUP_TAKE, in the form that all replicas execute alike. */
static void request_with_times(struct service *s, const struct wire_request *request,
                               struct group_order order)
{
    uint8_t room[SHORT_ORDER_MAX];
    struct wire_request own = *request;
    if (order.step == GROUP_FREEZE && s->epoch != 0 && may_fill_disk(s, order.name)) {
        reply_to(s, request, SERVICE_LOW_SPACE)->detail =
            "to move this directory away, the cell may need 5 KiB of disk space for each of its "
            "nodes; free some, or first move smaller directories";
        return;
    }
    if (order.step == GROUP_FREEZE && s->epoch != 0 && may_fill_memory(s, order.name)) {
        reply_to(s, request, SERVICE_LOW_MEMORY)->detail =
            "to move this directory away, the cell needs 1.5 KiB of memory for each request that "
            "waits for a lock in it; add memory, or repeat the command when fewer are waiting";
        return;
    }
    order.exact_times = s->level >= PAXOS_LEVEL_ACL_COPIES;
    if (order.step == GROUP_FREEZE) {
        const uint64_t free_bytes =
            min_of(or_unlimited(s->free_memory), or_unlimited(s->free_disk));
        order.freeze.free_bytes = s->level >= PAXOS_LEVEL_STEPS ? free_bytes : 0;
    }
    own.content = encode_short(&order, room);
    write_request(s, &own, bytes_of(NULL, 0));
}

static void request_take(struct service *s, const struct wire_request *request)
{
    if (!s->in_group) {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->detail =
            "this cell is in no group; send the ticket to the cell that \"moved\" has named";
        return;
    }
    request_with_times(
        s, request,
        (struct group_order){.step = GROUP_TAKE, .cell = s->cell_id, .ticket = request->ticket});
}

static void request_order(struct service *s, const struct wire_request *request)
{
    struct group_order order;
    uint8_t room[SHORT_ORDER_MAX];
    const bool is_query = request->method == OP_GROUP_QUERY;
    if (!group_order_decode(request->content, &order) || group_is_query(order.step) != is_query ||
        order.step == GROUP_GIVE_UP || order.step == GROUP_REQUIRE_STANDING ||
        (order.step == GROUP_READ_ACLS && order.acls.data.size > LEASE_PATH_MAX)) {
        reply_to(s, request, SERVICE_BAD_ORDER);
    } else if (((order.step == GROUP_COPY_ACLS || order.large) &&
                s->level < PAXOS_LEVEL_ACL_COPIES) ||
               (order.step == GROUP_MARK && s->level < PAXOS_LEVEL_STEPS)) {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->members_rc = PAXOS_OLD_LEVEL;
    } else if (is_query) {
        orders_requested(s, order.step);
        read_request(s, s->now_ms, request, encode_short(&order, room));
    } else if (order.step == GROUP_FREEZE || order.step == GROUP_TAKE) {
        orders_requested(s, order.step);
        if (!hold_pauses_order(s, request, order.step)) {
            request_with_times(s, request, order);
        }
    } else if (!hold_pauses_order(s, request, order.step)) {
        write_request(s, request, bytes_of(NULL, 0));
    }
}

/* In a cell with ACLs, only root, administrators and the group's replicas may send orders and
 * queries.  Root can connect only on a replica's own machine, but a mover must reach all cells.
 * A replica of any cell may ask the question, because this cell may not know that cell yet. */
static bool may_order(const struct service *s, const struct wire_request *request)
{
    struct group_order order;
    if (request->method == OP_GROUP_TAKE || is_unrestricted(s, request->caller.principal) ||
        is_administrator(s, request->caller.principal)) {
        return true;
    }
    const bool decoded = group_order_decode(request->content, &order);
    return decoded && group_is_question(&order)
               ? replica_cell(request->caller.principal).size > 0
               : service_is_replica(s, request->caller.principal) &&
                     !(decoded && order.step == GROUP_CONFIRM);
}

void orders_request(struct service *s, const struct wire_request *request)
{
    /* A hold is part of a backup, so it needs the same right. */
    if (request->method == OP_GROUP_QUERY && group_order_step(request->content) == GROUP_HOLD) {
        if (operators_admit_at_master(s, request)) {
            request_order(s, request);
        }
        return;
    }
    if (!may_order(s, request)) {
        refuse_request(s, request, LEASE_DENIED);
    } else if (s->epoch == 0 || s->closing) {
        reply_to(s, request, SERVICE_NOT_MASTER);
    } else if (s->level < PAXOS_LEVEL_GROUPS) {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->members_rc = PAXOS_OLD_LEVEL;
    } else if (request->method == OP_GROUP_TAKE) {
        request_take(s, request);
    } else {
        request_order(s, request);
    }
}

/* Returns true if this order makes the cell receive a directory, join a group or only add ACL
 * nodes.  A cell that is short of space refuses only these orders, because it must still be able
 * to change its map, to migrate directories away, and to revoke rights. */
bool order_grows(const struct service *s, struct bytes order)
{
    struct group_order decoded;
    const enum group_step step = group_order_decode(order, &decoded) ? decoded.step : 0;
    return step == GROUP_EXPECT || step == GROUP_PIECE ||
           (step == GROUP_COPY_ACLS && lease_acls_only_added(s->state, decoded.acls.data)) ||
           (step == GROUP_SEAL && lease_group_map(s->state) == NULL);
}

/* ------------------------------------------------------------------ replies */

void order_answer(struct service *s, const struct lease_result *result, struct service_reply *reply)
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
    } else if (verdict != GROUP_DONE) {
        /* This is OP_GROUP_TAKE, which any client may send.  So reply with only an error text; the
         * full report of the cell's state is for operators. */
        reply->outcome = SERVICE_NOT_POSSIBLE;
        reply->detail = group_verdict_text(verdict);
    }
}

/* Replaces the empty `data` with which the encoded report in `w` ends. */
static void set_data(struct writer *w, struct bytes data)
{
    w->size -= sizeof(uint32_t);
    write_bytes(w, data);
}

static void append_recovery(const struct service *s, struct writer *w)
{
    uint8_t room[GROUP_RECOVERY_SIZE_MAX];
    struct writer encoded = writer_over(room, sizeof room);
    struct group_recovery recovery = lease_group_recovery(s->state);
    recovery.is_waiting = gate_is_waiting(s);
    group_recovery_encode(&recovery, &encoded);
    set_data(w, bytes_of(room, encoded.size));
}

static void append_size(const struct service *s, struct bytes name, enum group_verdict verdict,
                        struct writer *w)
{
    struct group_size size =
        verdict == GROUP_TOO_LARGE ? lease_group_measure(s->state, name) : (struct group_size){0};
    size.free_memory = or_unlimited(s->free_memory);
    size.free_disk = or_unlimited(s->free_disk);
    uint8_t room[sizeof size];
    struct writer encoded = writer_over(room, sizeof room);
    group_size_encode(&size, &encoded);
    set_data(w, bytes_of(room, encoded.size));
}

/* Rewrites the report in `w` for a replica that may belong to no member, and so must not learn the
 * names and tickets of migrations. */
static void answer_question(struct service *s, uint64_t asker, struct group_report report,
                            struct writer *w)
{
    report.outgoing = report.incoming = (struct group_migration){.phase = GROUP_IDLE};
    report.lacks_standing = service_gate(s, s->now_ms) != SERVICE_SERVING;
    report.map = keep_copy(s, report.map);
    if (report.verdict == GROUP_DONE && !gate_admits_question(s, asker)) {
        report.verdict = GROUP_BUSY;
    }
    w->size = 0;
    group_report_encode(&report, w);
}

/* Adds what only the master has to the encoded report in `w`, which answers `query`. */
static void complete_report(struct service *s, const struct group_order *query, struct writer *w)
{
    struct group_report report;
    if (!group_report_decode(bytes_of(w->data, w->size), &report)) {
        return;
    }
    if (group_is_question(query)) {
        answer_question(s, query->peer, report, w);
    }
    if (s->epoch == 0) {
        return;
    }
    if (query->step == GROUP_READ && report.verdict == GROUP_DONE) {
        lease_group_update_piece(s->state, s->keeper, s->now_ms, query->read.index,
                                 w->data + w->size - report.piece.size);
    } else if (query->step == GROUP_PROBE && report.verdict != GROUP_UNBOUND &&
               s->level >= PAXOS_LEVEL_ACL_COPIES) {
        append_size(s, query->name, report.verdict, w);
    } else if (query->step == GROUP_LOOK && s->level >= PAXOS_LEVEL_STEPS) {
        append_recovery(s, w);
    } else if (query->step == GROUP_CONFIRM && report.verdict == GROUP_DONE) {
        gate_confirm(s);
    }
}

void query_answer(struct service *s, struct bytes query, struct service_reply *reply)
{
    struct group_order order;
    const bool decoded = group_order_decode(query, &order);
    assert(decoded); /* request_order() has encoded the query, so it is well formed. */
    (void)decoded;
    struct writer w = writer_over(keep_bytes(s, GROUP_MESSAGE_MAX), GROUP_MESSAGE_MAX);
    if (order.step == GROUP_HOLD) {
        hold_answer(s, &order, &w);
    } else {
        lease_group_query(s->state, s->cell_id, &order, &w);
        complete_report(s, &order, &w);
    }
    assert(!w.failed);
    reply->report = bytes_of(w.data, w.size);
}
