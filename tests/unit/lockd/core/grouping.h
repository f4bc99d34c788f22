/* SPDX-License-Identifier: Apache-2.0
 *
 * grouping.h -- two cells in memory, and the orders that make a group of them and move names.
 *
 * The map of the group "g" assigns every name to the cell "east", which is the root.  Each cell
 * has its own time.
 */
#ifndef TESTS_UNIT_LOCKD_CORE_GROUPING_H
#define TESTS_UNIT_LOCKD_CORE_GROUPING_H

#include "tests/unit/lockd/core/requests.h"

enum { MOVER = 77, SECRET = 0x5ec7e7 };

struct pair {
    struct cell *east, *west;
    uint64_t epoch; /* The epoch of the latest map. */
};

/* Above the tags that tests choose. */
static inline uint64_t next_tag(void)
{
    static uint64_t tag = 100000;
    return ++tag;
}

static inline struct bytes word(const char *text)
{
    return bytes_of(text, strlen(text));
}

static inline uint64_t id_of(struct cell *cell)
{
    return status_of(cell, await_master(cell)).paxos.cell;
}

/* Sends the request to the master.  NULL: it has no answer yet. */
static inline const struct answer *execute(struct cell *cell,
                                           const struct wire_request *request)
{
    submit(cell, await_master(cell), request);
    settle(cell);
    return answer_to(cell, request->caller.tag);
}

/* A request without a session. */
static inline struct wire_request about(enum operation op, const char *name)
{
    struct wire_request request = request_of(op, next_tag(), 0);
    request.name = word(name);
    return request;
}

static inline const struct answer *try_name(struct cell *cell, enum operation op,
                                            const char *name)
{
    const struct wire_request request = about(op, name);
    const struct answer *answer = execute(cell, &request);
    assert_non_null(answer);
    return answer;
}

static inline void make_directory(struct cell *cell, const char *name)
{
    struct wire_request request = about(OP_NODE_CREATE, name);
    request.kind = LEASE_DIRECTORY;
    assert_int_equal(execute(cell, &request)->reply.outcome, SERVICE_DONE);
}

/* ------------------------------------------------------------------- orders */

/* Returns the tag.  The cell has not had a turn yet. */
static inline uint64_t send_order(struct cell *cell, enum operation op,
                                  struct group_order order)
{
    uint8_t room[4096];
    struct writer w = writer_over(room, sizeof room);
    order.cell = id_of(cell);
    group_order_encode(&order, &w);
    assert_false(w.failed);
    struct wire_request request = request_of(op, next_tag(), 0);
    request.caller.client = MOVER;
    request.content = bytes_of(w.data, w.size);
    submit(cell, await_master(cell), &request);
    return request.caller.tag;
}

/* The last report, which must answer `tag` with GROUP_DONE. */
static inline struct group_report report_for(struct cell *cell, uint64_t tag)
{
    struct group_report report;
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
    assert_true(group_report_decode(
        bytes_of(cell->report, answer_to(cell, tag)->reply.content.size), &report));
    assert_string_equal(group_verdict_text(report.verdict), "done");
    assert_int_equal(report.cell, id_of(cell));
    return report;
}

static inline struct group_report order(struct cell *cell, struct group_order order)
{
    const uint64_t tag =
        send_order(cell, group_is_query(order.step) ? OP_GROUP_QUERY : OP_GROUP_ORDER, order);
    settle(cell);
    return report_for(cell, tag);
}

static inline struct group_report look(struct cell *cell)
{
    return order(cell, (struct group_order){.step = GROUP_LOOK});
}

/* ------------------------------------------------------------------ the map */

/* The order for the next map, with these lines at its end.  Valid until the next call. */
static inline struct group_order seal_of(const struct pair *p, const char *pins)
{
    static char text[256];
    snprintf(text, sizeof text,
             "group g\nepoch %u\ncell east %016llx 1 e:1\ncell west %016llx 0 w:1\n%s",
             (unsigned)p->epoch + 1, (unsigned long long)id_of(p->east),
             (unsigned long long)id_of(p->west), pins);
    return (struct group_order){
        .step = GROUP_SEAL, .seal.nonce = 1, .seal.known_epoch = p->epoch, .seal.map = word(text)};
}

static inline void seal_both(struct pair *p, const char *pins)
{
    order(p->east, seal_of(p, pins));
    order(p->west, seal_of(p, pins));
    p->epoch++;
}

static inline void open_cell(const struct pair *p, struct cell *cell)
{
    const uint64_t east = look(p->east).highest, west = look(p->west).highest;
    order(cell, (struct group_order){.step = GROUP_OPEN,
                                     .open.seal = look(cell).seal,
                                     .open.revision_floor = east > west ? east : west});
}

static inline void change_map(struct pair *p, const char *pins)
{
    seal_both(p, pins);
    open_cell(p, p->east);
    open_cell(p, p->west);
}

/* Two cells in no group. */
static inline struct pair pair_start(uint32_t replicas)
{
    struct pair p = {.east = cell_start(replicas), .west = cell_new(replicas)};
    p.west->seed = 7000;
    for (uint32_t i = 0; i < replicas; i++) {
        replica_start(p.west, i);
    }
    assert_int_not_equal(id_of(p.east), id_of(p.west));
    settle(p.east);
    settle(p.west);
    return p;
}

/* Makes the cells a group in which east has the directory d with the file f. */
static inline struct pair group_of(struct pair p)
{
    make_directory(p.east, "/ls/test/d");
    assert_int_equal(try_name(p.east, OP_NODE_PUT, "/ls/test/d/f")->reply.rc, LEASE_OK);
    change_map(&p, "");
    return p;
}

static inline struct pair group_start(uint32_t replicas)
{
    return group_of(pair_start(replicas));
}

static inline void pair_free(struct pair *p)
{
    cell_free(p->east);
    cell_free(p->west);
}

/* -------------------------------------------------------------- a move of d */

static inline void announce(struct cell *from, struct cell *to)
{
    order(from,
          (struct group_order){.step = GROUP_ANNOUNCE, .peer = id_of(to), .name = word("d")});
}

static inline struct group_order freeze_of(struct cell *to, uint32_t ms)
{
    return (struct group_order){
        .step = GROUP_FREEZE, .peer = id_of(to), .name = word("d"), .freeze.duration_ms = ms};
}

static inline void freeze(struct cell *from, struct cell *to, uint32_t ms)
{
    announce(from, to);
    order(from, freeze_of(to, ms));
}

/* Copies the frozen directory.  Returns the GIVE order that hands it over. */
static inline struct group_order copy_payload(struct cell *from, struct cell *to)
{
    const struct group_report old = look(from);
    const uint64_t number = old.outgoing.number;
    const struct group_ticket ticket = {
        .number = order(to, (struct group_order){.step = GROUP_EXPECT,
                                                 .peer = old.cell,
                                                 .migration = number,
                                                 .expect.epoch = old.epoch,
                                                 .ticket = {.secret = SECRET},
                                                 .name = word("d")})
                      .incoming.ticket.number,
        .secret = SECRET};
    for (uint32_t i = 0; i < old.outgoing.pieces; i++) {
        const struct group_report read = order(
            from, (struct group_order){.step = GROUP_READ, .migration = number, .read.index = i});
        order(to, (struct group_order){.step = GROUP_PIECE,
                                       .ticket = ticket,
                                       .piece.index = i,
                                       .piece.data = read.piece});
    }
    order(to, (struct group_order){.step = GROUP_FULL, .ticket = ticket});
    return (struct group_order){
        .step = GROUP_GIVE, .peer = id_of(to), .migration = number, .ticket = ticket};
}

static inline struct wire_request take_of(struct group_ticket ticket)
{
    struct wire_request request = request_of(OP_GROUP_TAKE, next_tag(), 0);
    request.ticket = ticket;
    return request;
}

static inline void move(struct cell *from, struct cell *to)
{
    freeze(from, to, GROUP_FREEZE_MS_DEFAULT);
    const struct group_order give = copy_payload(from, to);
    order(from, give);
    order(to, (struct group_order){.step = GROUP_TAKE, .ticket = give.ticket});
    order(from, (struct group_order){.step = GROUP_ACK, .migration = give.migration});
}

static inline void bind_session(struct cell *from, uint64_t tag, uint64_t session,
                                struct cell *to, uint64_t partner)
{
    struct wire_request request = request_of(OP_SESSION_BIND, tag, session);
    request.cell = id_of(to);
    request.partner = partner;
    assert_int_equal(execute(from, &request)->reply.outcome, SERVICE_DONE);
}

/* Kills the master.  Returns the index of the next one. */
static inline uint32_t fail_over(struct cell *cell)
{
    replica_stop(&cell->replica[await_master(cell)]);
    return await_master(cell);
}

#endif
