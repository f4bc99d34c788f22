/* SPDX-License-Identifier: Apache-2.0
 *
 * The cells of a group and its mover, whose orders and reports are damaged on the way, with the
 * maps, lists of names and payloads in them.  Each state keeps its invariants, and can be loaded
 * from its rows.  An order that is refused changes nothing.  A cell's reports can be decoded.
 * A map assigns each name to one of its cells.
 *
 * At first the cells a and b are a group, and c is alone.  a has all names.
 *
 * Input: steps.  Each is a run of the mover, an order, a map, a payload, a client's command, a
 * restore, or a copy of ACLs.  Orders are made from the cell's last report, so most of them concern
 * its move.
 */
#include "tests/fuzz/fuzz.h"

#include "lease/group/acl_copy.h"
#include "lease/group/internal.h"
#include "lockd/mover/mover.h"
#include "lockd/steward/acl_sync.h"

enum { CELLS = 3, STEPS_MAX = 16, ACTIONS_MAX = 80, SESSIONS = 2, SPACE = 8192 };

struct cell {
    struct lease_state *l;
    uint64_t id;
    struct group_report report; /* The last one. */
    struct bytes encoded;       /* The same; in `answer`. */
    uint8_t answer[GROUP_MESSAGE_MAX];
};

static struct cell cells[CELLS];
static struct reader input;
static size_t used;
static uint64_t requests;

/* The name of a cell is also its endpoint. */
static const char *const cell_names[CELLS] = {"a", "b", "c"};
static const char *const paths[] = {"x",        "y", "x/f",   "x/d",   "x/d/e",   "acl",
                                    GROUP_FILE, "",  "acl/f", "acl/d", "acl/d/e", "acl/d.e"};

static struct bytes pick_path(void)
{
    return word(paths[pick(&input, sizeof paths / sizeof *paths)]);
}

/* ----------------------------------------------------------------------- cells */

static uint64_t apply(struct cell *cell, struct lease_command command)
{
    uint8_t space[2 * SPACE];
    struct writer w = writer_over(space, sizeof space);
    const struct lease_position position = lease_position(cell->l);
    const struct lease_at at = {
        .slot = position.slot + 1, .position = 1, .epoch = position.epoch, .wall_ms = 1};
    struct lease_result result = {.verdict = GROUP_MALFORMED};
    command.principal = word("p");
    command.request = command.session != 0 ? ++requests : 0;
    command.if_generation = command.if_instance = LEASE_ANY;
    command.epoch = position.epoch;
    lease_command_encode(&command, &w);
    struct reader r = reader_over(bytes_of(space, w.size));
    if (lease_command_decode(&r, &command)) {
        lease_apply(cell->l, &at, &command, &result);
        lease_slot_done(cell->l, at.slot, 1);
    }
    return result.verdict;
}

static void load_row(void *context, const struct lease_row *row)
{
    const bool loaded = lease_row_load(context, row);
    assert(loaded);
}

static void reload(struct cell *cell)
{
    const struct lease_position at = lease_position(cell->l);
    struct lease_state *copy = lease_new(&FUZZ_ALLOCATOR(&used), &LEASE_LIMITS_DEFAULT);
    lease_check(cell->l);
    lease_rows_all(cell->l, load_row, copy);
    const bool loaded = lease_loaded(copy, at.slot, at.position, lease_digest(cell->l));
    assert(loaded);
    lease_free(cell->l);
    cell->l = copy;
}

static void deliver(struct cell *cell, struct bytes encoded)
{
    struct writer w = writer_over(cell->answer, sizeof cell->answer);
    struct group_order order;
    const bool decoded = group_order_decode(encoded, &order);
    if (decoded && group_is_query(order.step)) {
        lease_group_query(cell->l, cell->id, &order, &w);
    } else {
        const uint64_t digest = lease_digest(cell->l);
        const uint64_t verdict =
            apply(cell, (struct lease_command){
                            .type = LEASE_CMD_GROUP, .group.cell = cell->id, .order = encoded});
        assert(verdict == GROUP_DONE ? decoded : digest == lease_digest(cell->l));
        lease_group_report(cell->l, cell->id, (enum group_verdict)verdict, &w);
        lease_check(cell->l);
    }
    cell->encoded = bytes_of(cell->answer, w.size);
    const bool reported = group_report_decode(cell->encoded, &cell->report);
    assert(reported);
}

/* Overwrites a few bytes, and may cut off the end. */
static void damage(struct writer *w)
{
    for (uint32_t left = 1 + pick(&input, 3); left > 0; left--) {
        const size_t at = read_u16(&input) % w->size;
        w->data[at] = read_u8(&input);
    }
    w->size -= pick(&input, 16) == 15;
}

static void tell(struct cell *cell, struct group_order order, bool damaged)
{
    uint8_t space[SPACE];
    struct writer w = writer_over(space, sizeof space);
    group_order_encode(&order, &w);
    if (damaged && !w.failed) {
        damage(&w);
    }
    deliver(cell, bytes_of(space, w.size));
}

#define TELL(to, ...) tell(to, (struct group_order){.cell = (to)->id, __VA_ARGS__}, false)

/* ----------------------------------------------------------------------- mover */

static void pass_report(struct mover *m, uint64_t now_ms, struct bytes encoded, bool damaged)
{
    struct writer w = writer_over(malloc(encoded.size), encoded.size);
    struct group_report report;
    write_raw(&w, encoded.data, encoded.size);
    if (damaged) {
        damage(&w);
    }
    const bool decoded = group_report_decode(bytes_of(w.data, w.size), &report);
    mover_receive(m, now_ms, decoded ? &report : NULL);
    free(w.data);
}

static void carry(struct mover *m, uint64_t now_ms, const struct mover_action *action)
{
    enum { ORDER_DAMAGED = 12, REPORT_DAMAGED, REPORT_LOST, ORDER_LOST, FATES };
    const uint32_t fate = pick(&input, FATES);
    struct cell *cell = NULL;
    for (int i = 0; i < CELLS; i++) {
        cell = bytes_equal(action->endpoints, word(cell_names[i])) ? &cells[i] : cell;
    }
    if (cell != NULL && fate != ORDER_LOST) {
        tell(cell, action->order, fate == ORDER_DAMAGED);
    }
    if (cell != NULL && fate < REPORT_LOST) {
        pass_report(m, now_ms, cell->encoded, fate == REPORT_DAMAGED);
    } else {
        mover_receive(m, now_ms, /* report= */ NULL);
    }
}

static void run_mover(uint32_t at)
{
    struct mover_goal goal = {.kind = (enum mover_goal_kind)pick(&input, MOVER_REBALANCE + 1),
                              .cell = word(cell_names[at]),
                              .id = cells[at].id,
                              .endpoints = word(cell_names[at]),
                              .above = UINT64_C(1) << 40,
                              .bind_ms = 100,
                              .timeout_ms = 100};
    const uint32_t flags = pick(&input, 256);
    goal.name = goal.group_name = word(paths[flags & 1]);
    goal.lost = goal.kind == MOVER_REMOVE && (flags & 2) != 0;
    goal.no_survivor = (flags & 4) != 0;
    goal.entry = word(cell_names[(flags >> 3) % CELLS]);
    struct mover *m = mover_create(&goal);
    uint64_t now_ms = 0;
    for (uint32_t left = ACTIONS_MAX - pick(&input, ACTIONS_MAX); left > 0; left--) {
        const struct mover_action *action = mover_next(m, ++now_ms, /* random= */ 77);
        if (action->kind == MOVER_SEND) {
            carry(m, now_ms, action);
        } else if (action->kind == MOVER_WAIT) {
            now_ms = action->until_ms;
        } else if (action->kind == MOVER_END) {
            assert(action->outcome == MOVER_DONE || strlen(action->text) > 0);
            break;
        }
    }
    mover_destroy(m);
}

/* ----------------------------------------------------------------------- steps */

static void send_order(struct cell *cell)
{
    const struct group_report *last = &cell->report;
    const enum group_step step = (enum group_step)(1 + pick(&input, GROUP_STEP_LAST));
    const bool quotes_seal = step <= GROUP_OPEN && step != GROUP_READ;
    struct group_raw_order order = {.step = step,
                                    .cell = cell->id,
                                    .number = quotes_seal ? last->seal : last->outgoing.number,
                                    .ticket = last->incoming.ticket};
    order.peer = cells[pick(&input, CELLS)].id;
    order.amount = pick_number(&input);
    order.flags = read_u8(&input);
    order.name = pick_path();
    order.ticket.number += step == GROUP_GIVE;
    order.data = step == GROUP_ASSIGN || step == GROUP_PIECE ? pick_bytes(&input, 64) : word("");
    tell(cell, group_order_from_raw(&order), /* damaged= */ pick(&input, 4) == 3);
}

static struct bytes pick_long(void)
{
    size_t size = read_u16(&input) % (SPACE / 2);
    size = size < read_left(&input) ? size : read_left(&input);
    return bytes_of(size > 0 ? read_raw(&input, size) : (const uint8_t *)"", size);
}

static void send_map(struct cell *cell)
{
    static struct group_map map;
    const struct bytes text = pick_long();
    const bool valid = group_map_parse(text, &map);
    if (valid) {
        assert(group_cell_by_id(&map, group_default_cell(&map, word("x"))->id) != NULL);
        for (uint32_t i = 0; i < map.pins_count; i++) {
            assert(group_default_cell(&map, map.pins[i].name) == &map.cells[map.pins[i].cell]);
        }
    }
    TELL(cell, .step = GROUP_SEAL, .seal.known_epoch = cell->report.epoch, .seal.map = text);
    assert(valid != (cell->report.verdict == GROUP_MALFORMED));
}

/* The head is valid, and the nodes come from the input. */
static void send_payload(struct cell *cell)
{
    uint8_t space[SPACE];
    struct writer w = writer_over(space, sizeof space);
    write_u8(&w, MIGRATION_FORMAT);
    write_u64(&w, /* number */ 1);
    write_u64(&w, /* revision */ pick_number(&input));
    write_u64(&w, /* instances */ pick_number(&input));
    write_u64(&w, group_acls_digest(cell->l));
    const struct bytes nodes = pick_long();
    write_raw(&w, nodes.data, nodes.size);
    TELL(cell, .step = GROUP_EXPECT, .name = word("z"), .peer = cells[0].id, .migration = 1,
         .expect.epoch = cell->report.epoch);
    const struct group_ticket ticket = cell->report.incoming.ticket;
    TELL(cell, .step = GROUP_PIECE, .ticket = ticket, .piece.data = bytes_of(space, w.size));
    TELL(cell, .step = GROUP_FULL, .ticket = ticket);
    TELL(cell, .step = GROUP_TAKE, .ticket = ticket);
}

static void send_command(struct cell *cell)
{
    static const enum lease_command_type types[] = {
        LEASE_CMD_PUT,  LEASE_CMD_DELETE, LEASE_CMD_ACQUIRE,
        LEASE_CMD_OPEN, LEASE_CMD_BIND,   LEASE_CMD_SESSION_EXPIRE};
    const uint32_t flags = pick(&input, 256);
    const uint64_t session = 1 + flags % SESSIONS;
    struct lease_command c = {.type = types[pick(&input, sizeof types / sizeof *types)],
                              .kind = (flags & 2) == 0 ? LEASE_FILE : LEASE_DIRECTORY,
                              .mode = (flags & 4) == 0 ? LEASE_EXCLUSIVE : LEASE_SHARED,
                              .delay_ms = flags & 8,
                              .wait = true,
                              .ephemeral = true};
    c.session = c.type == LEASE_CMD_SESSION_EXPIRE ? 0 : session;
    if (c.type == LEASE_CMD_BIND) {
        c.bind.cell = cells[(flags >> 5) % CELLS].id;
        c.bind.partner = session;
    } else {
        c.target.session = session;
    }
    c.ttl_ms = c.type == LEASE_CMD_PUT && (flags & 18) == 16 ? LEASE_TTL_MS_MIN : 0;
    c.path = pick_path();
    apply(cell, c);
}

/* The head is valid, and the entries come from the input. */
static void send_acl_changes(struct cell *cell)
{
    uint8_t space[SPACE / 2];
    struct writer w = writer_over(space, sizeof space);
    write_u64(&w, cells[0].id);
    write_u64(&w, cell->report.epoch);
    const struct bytes head = bytes_of(space, w.size);
    TELL(cell, .step = GROUP_COPY_ACLS, .acls.data = head);
    for (uint32_t left = pick(&input, 8); left > 0; left--) {
        struct acl_entry entry = {.flags = (uint8_t)(ACL_SET_CONTENT * (1 + pick(&input, 4)))};
        entry.kind = pick(&input, 2) == 0 ? LEASE_DIRECTORY : LEASE_FILE;
        entry.path = pick_path();
        entry.names[LEASE_CHANGE] = word(pick(&input, 2) == 0 ? "" : "f");
        entry.ttl_ms = pick(&input, 4) == 3 ? LEASE_TTL_MS_MIN : 0;
        entry.passed_ms = pick_number(&input);
        entry.content = pick_bytes(&input, 8);
        acl_entry_encode(&entry, &w);
    }
    tell(cell,
         (struct group_order){.step = GROUP_COPY_ACLS,
                              .cell = cell->id,
                              .acls = {lease_acls_version(cell->l), bytes_of(space, w.size)}},
         /* damaged= */ pick(&input, 4) == 3);
}

/* Runs a master's pass, whose pages may be damaged. */
static void sync_acls(struct cell *cell)
{
    struct acl_sync *sync = acl_sync_create();
    struct group_order order;
    enum acl_sync_step next;
    acl_sync_begin(sync, cell->l, /* now_ms= */ 1);
    while ((next = acl_sync_next(sync, cell->l, &order)) <= ACL_SYNC_ASK_OWN) {
        struct cell *to = next == ACL_SYNC_ASK_ROOT ? &cells[0] : cell;
        order.cell = to->id;
        tell(to, order, /* damaged= */ false);
        struct writer w = writer_over(malloc(to->encoded.size), to->encoded.size);
        struct group_report report;
        write_raw(&w, to->encoded.data, to->encoded.size);
        if (pick(&input, 4) == 3) {
            damage(&w);
        }
        const bool decoded = group_report_decode(bytes_of(w.data, w.size), &report);
        acl_sync_receive(sync, decoded ? &report : NULL);
        free(w.data);
    }
    acl_sync_destroy(sync);
}

static void restore(struct cell *cell)
{
    lease_convert_to_new_cell(cell->l, /* floor= */ UINT64_C(1) << 50, /* epoch= */ 0,
                              /* closed_ms= */ 1000);
    cell->id += CELLS;
    apply(cell, (struct lease_command){.type = LEASE_CMD_DELAY_OVER});
    TELL(cell, .step = GROUP_LOOK);
}

static void step(void)
{
    static void (*const steps[])(struct cell *cell) = {send_order,  send_command, send_map,
                                                       send_payload, restore,      reload};
    const uint32_t choice = pick(&input, 10), at = pick(&input, CELLS);
    if (choice < sizeof steps / sizeof *steps) {
        steps[choice](&cells[at]);
    } else if (choice >= 8) {
        (choice == 8 ? send_acl_changes : sync_acls)(&cells[at]);
    } else {
        run_mover(at);
    }
}

static void begin(struct cell *cell, uint64_t id)
{
    cell->l = lease_new(&FUZZ_ALLOCATOR(&used), &LEASE_LIMITS_DEFAULT);
    cell->id = id;
    for (uint64_t session = 1; session <= SESSIONS; session++) {
        apply(cell,
              (struct lease_command){.type = LEASE_CMD_SESSION_OPEN, .target.session = session});
    }
    TELL(cell, .step = GROUP_SEAL,
         .seal.map = word("group g\nepoch 1\ncell a 1 1 a\ncell b 2 0 b\n"));
    TELL(cell, .step = GROUP_OPEN, .open.seal = cell->report.seal);
    assert((cell->report.membership == GROUP_MEMBER) == (id < CELLS));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    input = reader_over(bytes_of(data, size));
    requests = 0;
    for (unsigned i = 0; i < CELLS; i++) {
        begin(&cells[i], /* id= */ i + 1);
    }
    apply(cells, (struct lease_command){
                     .type = LEASE_CMD_CREATE, .path = word("x"), .kind = LEASE_DIRECTORY});
    apply(cells, (struct lease_command){
                     .type = LEASE_CMD_CREATE, .path = word("x/f"), .kind = LEASE_FILE});
    assert(lease_counts(cells[0].l).nodes == lease_counts(cells[1].l).nodes + 2);
    for (int i = 0; i < STEPS_MAX && read_left(&input) > 0; i++) {
        step();
    }
    for (unsigned i = 0; i < CELLS; i++) {
        reload(&cells[i]);
        lease_free(cells[i].l);
    }
    assert(used == 0);
    return 0;
}
