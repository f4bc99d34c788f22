/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase_fixture.h -- the replicated states of a group's cells, and builders for the commands
 * of two-phase commit, so that a test can play the masters.
 *
 * The cells have the ids 1, 2, ...  The top-level names a, b, c and d are pinned to them in
 * turn.  All commands pass through their encoding, and the state is checked after each.
 */
#ifndef TESTS_UNIT_LEASE_TWOPHASE_FIXTURE_H
#define TESTS_UNIT_LEASE_TWOPHASE_FIXTURE_H

#include "lease/twophase/share.h"
#include "lease/twophase/twophase.h"
#include "tests/unit/lease/group_fixture.h"
#include "tests/unit/lease/txn_commands.h"

enum { TOPS = 4, TWOPHASE_SPACE = TWOPHASE_MESSAGE_MAX + TWOPHASE_SHARE_MAX };

struct twophase_group {
    struct cell cell[TOPS];
    uint32_t count;
};

/* Applies a command to the cell.  The result is borrowed until the cell's next command. */
static inline struct lease_result run(struct cell *cell, struct lease_command command)
{
    static uint8_t space[TWOPHASE_SPACE];
    if (cell->reloads) {
        reload(&cell->heap, &cell->l);
    }
    struct writer w = writer_over(space, sizeof space);
    lease_command_encode(&command, &w);
    struct reader r = reader_over(bytes_of(space, w.size));
    assert_true(!w.failed && lease_command_decode(&r, &command));
    const struct lease_result result = apply(cell->l, command);
    lease_check(cell->l);
    return result;
}

#define assert_run(expected, cell, command)                                                    \
    assert_string_equal(lease_rc_text(run(cell, command).rc), lease_rc_text(expected))
#define assert_ok(cell, command) assert_run(LEASE_OK, cell, command)

/* Returns the SESSION_OPEN for a session whose secret's hash equals its id, so that a PREPARE
 * can prove the session. */
static inline struct lease_command open_proven(uint64_t session)
{
    struct lease_command command = open_session(session);
    command.secret_hash[0] = session;
    return command;
}

/* ----------------------------------------------------------------- commands */

/* Encodes the message into a buffer that the next call overwrites. */
static inline struct bytes encoded_message(struct twophase_message message)
{
    static uint8_t space[TWOPHASE_SPACE];
    struct writer w = writer_over(space, sizeof space);
    twophase_message_encode(&message, &w);
    assert_true(!w.failed && w.size <= twophase_message_size(&message));
    return bytes_of(space, w.size);
}

/* Returns the coordinator's START command for `share`, a transaction that may belong to a
 * session.  The coordinator must serve the name `top`. */
static inline struct lease_command start_at(const char *top, uint64_t number,
                                            struct lease_command share)
{
    share.type = LEASE_CMD_TWOPHASE_START;
    share.path = text(top);
    share.twophase.number = number;
    share.outline = lease_empty_txn_body();
    return share;
}

/* Returns the participant's RESERVE command for `share`, whose session is the client's session
 * in that cell. */
static inline struct lease_command reserve_at(const struct cell *cell, struct twophase_id id,
                                              struct lease_command share)
{
    const struct twophase_message prepare = {.step = TWOPHASE_PREPARE,
                                             .from = id.coordinator,
                                             .to = cell->id,
                                             .id = id,
                                             .principal = share.principal,
                                             .label = text("client"),
                                             .session = share.session,
                                             .secret_hash = {share.session}};
    return (struct lease_command){.type = LEASE_CMD_RESERVE,
                                  .principal = share.principal,
                                  .txn_body = share.txn_body,
                                  .message = encoded_message(prepare)};
}

static inline struct lease_command step_of(struct twophase_message message)
{
    return (struct lease_command){.type = LEASE_CMD_TWOPHASE_STEP,
                                  .message = encoded_message(message)};
}

static inline struct lease_command order_of(enum twophase_step step, struct twophase_id id,
                                            uint64_t reservation, bool succeeded)
{
    return step_of((struct twophase_message){
        .step = step, .id = id, .reservation = reservation, .succeeded = succeeded});
}

static inline struct lease_command decide_of(struct twophase_id id, uint64_t reservation,
                                             bool succeeded,
                                             const struct twophase_decision *decision)
{
    static uint8_t space[TWOPHASE_MESSAGE_MAX];
    struct writer w = writer_over(space, sizeof space);
    twophase_decision_encode(decision, &w);
    assert_true(!w.failed && w.size <= twophase_decision_size(decision));
    return step_of((struct twophase_message){.step = TWOPHASE_DECIDE,
                                             .id = id,
                                             .reservation = reservation,
                                             .succeeded = succeeded,
                                             .data = bytes_of(space, w.size)});
}

static inline struct lease_command forget_of(uint64_t decision)
{
    uint8_t space[sizeof decision];
    struct writer w = writer_over(space, sizeof space);
    write_u64(&w, decision);
    return step_of(
        (struct twophase_message){.step = TWOPHASE_FORGET, .data = bytes_of(space, w.size)});
}

/* Returns the SET_QUOTA for the principal `owner` or, if that is NULL, for the directory at
 * `path`. */
static inline struct lease_command set_quota(const char *path, const char *owner,
                                             uint64_t nodes, uint64_t bytes)
{
    return (struct lease_command){.type = LEASE_CMD_SET_QUOTA,
                                  .path = text(path),
                                  .owner = owner == NULL ? bytes_of(NULL, 0) : text(owner),
                                  .quota_nodes = nodes,
                                  .quota_bytes = bytes};
}

static inline struct lease_command node_old(struct lease_stat stat)
{
    return (struct lease_command){.type = LEASE_CMD_NODE_OLD,
                                  .node_old.instance = stat.instance,
                                  .node_old.generation = stat.content_generation};
}

/* --------------------------------------------------------------------- life */

static inline void cell_begin(struct cell *cell, uint64_t id, struct lease_limits limits)
{
    cell->heap = heap_new();
    cell->l = state_new(&cell->heap, limits);
    cell->id = id;
}

static inline void cell_end(struct cell *cell)
{
    lease_free(cell->l);
    assert_int_equal(cell->heap.used, 0);
}

static inline struct twophase_group *twophase_group_new(uint32_t count,
                                                        struct lease_limits limits)
{
    struct twophase_group *g = calloc(1, sizeof *g);
    assert_non_null(g);
    g->count = count;
    char map[200];
    int size = 0;
    for (uint32_t i = 1; i <= count; i++) {
        size += snprintf(map + size, 24, "cell c%u %u 1 h:1\n", i % 10, i % 10);
    }
    for (uint32_t i = 0; i < TOPS; i++) {
        size += snprintf(map + size, 16, "pin c%u %c\n", (1 + i % count) % 10, (int)('a' + i));
    }
    for (uint32_t i = 0; i < count; i++) {
        struct cell *cell = &g->cell[i];
        cell_begin(cell, i + 1, limits);
        assert_int_equal(tell(cell, seal_order(1, map)), GROUP_DONE);
        assert_done(cell, .step = GROUP_OPEN, .open.seal = cell->report.seal,
                    .open.revision_floor = 10);
    }
    return g;
}

static inline void twophase_group_free(struct twophase_group *g)
{
    for (uint32_t i = 0; i < g->count; i++) {
        cell_end(&g->cell[i]);
    }
    free(g);
}

#endif
