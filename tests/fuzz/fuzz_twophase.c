/* SPDX-License-Identifier: Apache-2.0
 *
 * A cell of a group, whose other cells send it any messages about transactions between cells.
 * They have an administrator's rights, but must not stop a replica.  Besides what cell.h
 * checks, the state can always be loaded from its rows, and the coordinator ends all its own
 * reservations.
 *
 * The map places b in the cell 2, c in the cell 3, and all other names here.
 *
 * Input: steps.  Each is a client's request, a mover's order, a message, or time that passes.
 * Messages are made from a few bytes, so most of them concern a transaction that exists.
 */
#include "tests/fuzz/cell.h"

#include "lease/state/outcome.h"
#include "lease/twophase/twophase.h"

enum { STEPS_MAX = 48, LIST_MAX = 4, SPACE = 2048, SESSIONS = 2, OTHERS = 2 };

struct scene {
    struct cell *cell;
    struct reader *input;
    uint64_t id, epoch; /* Of this cell, and of its last map. */
    /* The last message to each other cell that names a transaction, without its byte strings. */
    struct twophase_message last[OTHERS];
    enum twophase_step answers[OTHERS]; /* What a correct cell would send next. */
    uint32_t addressed;                 /* Which of them got the very last one. */
    uint8_t operations[OTHERS][2];      /* In both lists of the last share that it was sent. */
};

#define PICK(s, array) (array)[pick((s)->input, sizeof(array) / sizeof *(array))]

/* The first ones are picked most often: those of this cell, then two of others. */
enum { LOCAL_NAMES = 5, USUAL_NAMES = 7 };
static const char *const names[] = {"/ls/g/a/f",
                                    "/ls/g/a/d",
                                    "/ls/g/a/d/f",
                                    "/ls/g/d",
                                    "/ls/g/a",
                                    "/ls/g/b/f",
                                    "/ls/g/c",
                                    "/ls/g/a/",
                                    "/ls/g/acl/x",
                                    "/ls/g/acl",
                                    "/ls/g/a/f0000000000000024"};
static const char *const principals[] = {"local", "local", "q", "", LEASE_ROOT, "* #\n\xff"};

static struct bytes pick_word(struct scene *s, const char *const *words, uint32_t count)
{
    return word(words[pick(s->input, count)]);
}

#define PICK_WORD(s, words) pick_word((s), (words), sizeof(words) / sizeof *(words))

/* A path is a name without its prefix. */
static struct bytes pick_name(struct scene *s, bool as_path)
{
    const struct bytes name = pick(s->input, 16) == 15
                                  ? PICK_WORD(s, names)
                                  : pick_word(s, names, as_path ? LOCAL_NAMES : USUAL_NAMES);
    const size_t skip = as_path ? sizeof "/ls/g/" - 1 : 0;
    return bytes_of(name.data + skip, name.size - skip);
}

static void look(void *context, const struct service_output *output)
{
    struct scene *s = context;
    for (uint32_t i = 0; i < output->relays_count; i++) {
        struct twophase_message m;
        const bool decoded = twophase_message_decode(output->relays[i].message, &m);
        assert(decoded && m.to == output->relays[i].cell && m.to - 2 < OTHERS);
        if (m.step == TWOPHASE_PREPARE) {
            memcpy(s->operations[m.to - 2], m.data.data + 1, 2);
        }
        if (m.id.number != 0) {
            s->answers[m.to - 2] = m.step == TWOPHASE_PREPARE  ? TWOPHASE_VOTE
                                   : m.step == TWOPHASE_COMMIT ? TWOPHASE_DONE
                                   : m.reservation != 0 && m.step != TWOPHASE_ABORT
                                       ? TWOPHASE_COMMIT
                                       : TWOPHASE_PREPARE;
            s->addressed = (uint32_t)m.to - 2;
            s->last[m.to - 2] =
                (struct twophase_message){.id = m.id, .reservation = m.reservation};
        }
    }
}

/* -------------------------------------------------------------------- requests */

static struct wire_request request_of(enum operation op)
{
    return (struct wire_request){.method = op,
                                 .caller.client = 1,
                                 .caller.principal = word("local"),
                                 .secret = word("secret"),
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

static void submit(struct scene *s, struct wire_request request)
{
    struct cell *c = s->cell;
    request.caller.tag = c->count++;
    c->requests[request.caller.tag].method = request.method;
    c->requests[request.caller.tag].id[0] = '1';
    c->requests[request.caller.tag].id_size = 1;
    service_request(c->service, c->now_ms, &request);
}

static struct lease_command pick_operation(struct scene *s, bool as_path)
{
    static const enum lease_command_type types[] = {
        LEASE_CMD_PUT, LEASE_CMD_CREATE, LEASE_CMD_DELETE, LEASE_CMD_GET, LEASE_CMD_SET_ACL};
    static const char *const contents[] = {"", "local", "q"};
    struct lease_command c = {
        .type = PICK(s, types), .if_generation = LEASE_ANY, .if_instance = LEASE_ANY};
    c.path = pick_name(s, as_path);
    const uint32_t flags = pick(s->input, 256);
    if (c.type == LEASE_CMD_PUT || c.type == LEASE_CMD_CREATE) {
        c.kind = (flags & 1) == 0 ? LEASE_FILE : LEASE_DIRECTORY;
        c.content = PICK_WORD(s, contents);
        c.sequential = c.type == LEASE_CMD_CREATE && (flags & 2) != 0;
        c.parents = (flags & 8) != 0;
        c.ttl_ms = (flags & 5) == 4 ? LEASE_TTL_MS_MIN : 0;
    }
    if (c.type == LEASE_CMD_SET_ACL) {
        c.acl[flags % LEASE_RIGHTS] = bytes_of("x", flags >> 2 & 1);
    }
    if (c.type != LEASE_CMD_GET && (flags & 48) == 48) {
        c.guard.path = pick_name(s, as_path);
    }
    return c;
}

static struct lease_condition pick_condition(struct scene *s, bool as_path)
{
    struct lease_condition c = {.test = (enum lease_test)(LEASE_IF_EXISTS + pick(s->input, 8))};
    *(c.test == LEASE_IF_HELD ? &c.guard.path : &c.path) = pick_name(s, as_path);
    return c;
}

static struct wire_request pick_write(struct scene *s)
{
    const struct lease_command c = pick_operation(s, /* as_path= */ false);
    struct wire_request request = request_of(c.type == LEASE_CMD_PUT      ? OP_NODE_PUT
                                                : c.type == LEASE_CMD_CREATE ? OP_NODE_CREATE
                                                : c.type == LEASE_CMD_DELETE ? OP_NODE_DELETE
                                                : c.type == LEASE_CMD_GET    ? OP_NODE_GET
                                                                             : OP_NODE_SET_ACL);
    request.name = c.path;
    request.kind = c.kind;
    request.content = c.content;
    request.sequential = c.sequential;
    request.parents = c.parents;
    request.ttl_ms = c.ttl_ms;
    request.guard = c.guard;
    memcpy(request.acl, c.acl, sizeof c.acl);
    return request;
}

/* Its number is sometimes that of an earlier request. */
static void submit_in_session(struct scene *s, struct wire_request request, uint64_t session)
{
    const uint32_t back = pick(s->input, 16);
    request.session = session;
    request.request = session == 0 ? 0 : s->cell->count - (back < 4 ? back : 0);
    request.ack_floor = session == 0 || back == 15 ? 0 : request.request - 1;
    submit(s, request);
}

static void send_txn(struct scene *s)
{
    struct lease_condition conditions[LIST_MAX];
    struct wire_request operations[2 * LIST_MAX];
    struct wire_txn txn = {.conditions = conditions, .then = operations};
    txn.conditions_count = pick(s->input, LIST_MAX);
    txn.then_count = pick(s->input, LIST_MAX);
    txn.otherwise_count = pick(s->input, LIST_MAX);
    txn.otherwise = operations + txn.then_count;
    for (uint32_t i = 0; i < txn.conditions_count; i++) {
        conditions[i] = pick_condition(s, /* as_path= */ false);
    }
    for (uint32_t i = 0; i < txn.then_count + txn.otherwise_count; i++) {
        operations[i] = pick_write(s);
    }
    struct wire_request request = request_of(OP_NODE_TXN);
    txn.coordinating_name = word(pick(s->input, 4) == 3 ? "" : "/ls/g/a");
    request.txn = txn;
    submit_in_session(s, request, pick(s->input, SESSIONS + 1));
}

static void send_lock_request(struct scene *s)
{
    static const enum operation ops[] = {OP_LOCK_ACQUIRE, OP_LOCK_ACQUIRE, OP_NODE_OPEN,
                                         OP_LOCK_CANCEL, OP_SESSION_CLOSE};
    struct wire_request request = request_of(PICK(s, ops));
    if (request.method == OP_LOCK_ACQUIRE || request.method == OP_NODE_OPEN) {
        request.name = pick_name(s, /* as_path= */ false);
    }
    const uint32_t flags = pick(s->input, 256);
    request.mode = LEASE_EXCLUSIVE;
    request.kind = (flags & 1) == 0 ? LEASE_FILE : LEASE_DIRECTORY;
    request.ephemeral = request.method == OP_NODE_OPEN || (flags & 4) != 0;
    request.parents = (flags & 8) != 0;
    request.replace = request.method == OP_NODE_OPEN && request.kind == LEASE_FILE &&
        (flags & 4) != 0;
    request.create = true;
    request.wait_ms = WIRE_FOR_EVER;
    request.delay_ms = (flags & 2) == 0 ? 0 : 500;
    request.cancel = 1 + (flags >> 2);
    submit_in_session(s, request, 1 + pick(s->input, SESSIONS));
}

/* ---------------------------------------------------------------------- orders */

static void order(struct scene *s, struct group_order order)
{
    uint8_t space[SPACE];
    struct writer w = writer_over(space, sizeof space);
    order.cell = s->id;
    group_order_encode(&order, &w);
    struct wire_request request = request_of(OP_GROUP_ORDER);
    request.content = bytes_of(space, w.size);
    submit(s, request);
    settle(s->cell);
}

/* `cells` is the set of those that stay, of this one and the cell 2. */
static void seal(struct scene *s, uint32_t cells)
{
    char own[48], map[192];
    snprintf(own, sizeof own, "cell test %llx 1 h:1\n", (unsigned long long)s->id);
    snprintf(map, sizeof map, "group g\nepoch %u\n%s%scell three 3 %d h:3\n%spin three c\n",
             (unsigned)++s->epoch, (cells & 1) != 0 ? own : "",
             (cells & 2) != 0 ? "cell two 2 0 h:2\n" : "", (cells & 1) == 0,
             (cells & 2) != 0 ? "pin two b\n" : "");
    order(s, (struct group_order){.step = GROUP_SEAL,
                                  .seal.nonce = s->epoch,
                                  .seal.known_epoch = s->epoch - 1,
                                  .seal.lost_cell = 2,
                                  .seal.map = word(map)});
}

static void open_seal(struct scene *s)
{
    uint8_t space[SPACE];
    struct writer w = writer_over(space, sizeof space);
    struct group_report report;
    lease_group_report(s->cell->second, s->id, GROUP_DONE, &w);
    const bool decoded = group_report_decode(bytes_of(space, w.size), &report);
    assert(decoded);
    order(s, (struct group_order){
                 .step = GROUP_OPEN, .open.seal = report.seal, .open.revision_floor = 20});
}

static void send_order(struct scene *s)
{
    const uint32_t choice = pick(s->input, 8);
    if (choice < 4) {
        seal(s, choice);
    } else if (choice < 6) {
        open_seal(s);
    } else {
        order(s, (struct group_order){.step = choice == 6 ? GROUP_ANNOUNCE : GROUP_FREEZE,
                                      .peer = 2,
                                      .name = word("a")});
    }
}

/* -------------------------------------------------------------------- messages */

static void write_share(struct scene *s, struct writer *w)
{
    const uint32_t conditions = pick(s->input, LIST_MAX);
    const uint32_t then = pick(s->input, LIST_MAX);
    const uint32_t otherwise = pick(s->input, LIST_MAX);
    lease_txn_body_begin(w, conditions, then, otherwise);
    for (uint32_t i = 0; i < conditions; i++) {
        const struct lease_condition condition = pick_condition(s, /* as_path= */ true);
        lease_condition_encode(&condition, w);
    }
    for (uint32_t i = 0; i < then + otherwise; i++) {
        const struct lease_command operation = pick_operation(s, /* as_path= */ true);
        lease_operation_encode(&operation, w);
    }
}

/* See txn_write_head() and txn_write_result(). */
static struct twophase_branch pick_branch(struct scene *s, uint8_t count, uint8_t *space)
{
    struct writer w = writer_over(space, SPACE / 4);
    const struct bytes head = pick(s->input, 4) == 3 ? pick_bytes(s->input, 4) : word("");
    write_raw(&w, head.size == 4 ? head.data : (const uint8_t[]){1, 0, 0, count}, 4);
    for (uint32_t i = 0; i < count; i++) {
        write_u8(&w, (uint8_t)(2 | pick(s->input, 2)));
        struct lease_stat stat = {.kind = pick(s->input, 16) == 15 ? 0 : LEASE_FILE};
        stat.instance = pick_number(s->input);
        stat.size = pick_number(s->input);
        stat_encode(&stat, &w);
    }
    const uint32_t rc = head.size == 4 ? pick(s->input, LEASE_RC_LAST + 1) : 0;
    return (struct twophase_branch){(enum lease_rc)rc, bytes_of(space, w.size)};
}

static void write_vote(struct scene *s, uint32_t other, struct writer *w)
{
    uint8_t spaces[2][SPACE / 4];
    struct twophase_vote vote = {.unmet = {read_u8(s->input)}, .top = word("b")};
    vote.then = pick_branch(s, s->operations[other][0], spaces[0]);
    vote.otherwise = pick_branch(s, s->operations[other][1], spaces[1]);
    if (pick(s->input, 4) == 3) {
        vote.rc = (enum lease_rc)pick(s->input, LEASE_RC_LAST + 1);
        vote.outcome = read_u8(s->input);
        vote.pause = read_u8(s->input);
        vote.cell = pick(s->input, 2) == 0 ? s->id : pick_number(s->input);
        vote.ticket.number = pick(s->input, 4);
    }
    twophase_vote_encode(&vote, w);
}

/* Sets one field to any value. */
static void change_field(struct scene *s, struct twophase_message *m)
{
    uint64_t *const numbers[] = {
        &m->from,        &m->to,      &m->id.coordinator, &m->id.epoch, &m->id.number,
        &m->reservation, &m->session, &m->rank.since_ms,  &m->rank.key, &m->ticket.number};
    uint64_t *const number = PICK(s, numbers);
    *number = pick(s->input, 8) == 0 ? s->id : pick_number(s->input);
}

static void relay(struct scene *s, struct bytes message)
{
    service_relayed(s->cell->service, s->cell->now_ms, word(LEASE_ROOT), message);
}

static void relay_message(struct scene *s, struct twophase_message m)
{
    uint8_t space[2 * SPACE];
    struct writer w = writer_over(space, sizeof space);
    twophase_message_encode(&m, &w);
    assert(!w.failed);
    relay(s, bytes_of(space, w.size));
}

static void send_message(struct scene *s)
{
    uint8_t space[SPACE];
    struct writer w = writer_over(space, sizeof space);
    const uint32_t other = (s->addressed + (pick(s->input, 4) == 3)) % OTHERS;
    struct twophase_message m = s->last[other];
    const uint32_t choice = pick(s->input, 4 * TWOPHASE_STEP_LAST);
    m.step = choice < TWOPHASE_STEP_LAST ? (enum twophase_step)(TWOPHASE_PREPARE + choice)
                                         : s->answers[other];
    m.from = 2 + other;
    m.to = s->id;
    m.succeeded = pick(s->input, 2) == 0;
    if (m.step == TWOPHASE_PREPARE) {
        m.id = (struct twophase_id){.coordinator = m.from, .number = 1 + pick(s->input, 4)};
        m.principal = PICK_WORD(s, principals);
        m.label = PICK_WORD(s, principals);
        m.session = pick(s->input, SESSIONS + 1);
        lease_secret_hash(word("secret"), m.secret_hash);
        write_share(s, &w);
    } else if (m.step == TWOPHASE_VOTE) {
        m.reservation = 7;
        write_vote(s, other, &w);
    }
    m.data = bytes_of(space, w.size);
    const uint32_t damage = pick(s->input, 8);
    if (damage == 5) {
        change_field(s, &m);
    } else if (damage == 6 && w.size > 0) {
        const size_t offset = read_u16(s->input) % w.size;
        space[offset] = read_u8(s->input);
    } else if (damage == 7) {
        m.data = pick_bytes(s->input, UINT8_MAX);
    }
    relay_message(s, m);
}

/* ----------------------------------------------------------------------- steps */

static void load_row(void *context, const struct lease_row *row)
{
    char text[256];
    lease_row_describe(row, text, sizeof text);
    const bool loaded = lease_row_load(context, row);
    assert(loaded);
}

/* The second state continues from its rows. */
static void reload(struct cell *c)
{
    const struct lease_position at = lease_position(c->second);
    struct lease_state *copy =
        lease_new(&FUZZ_ALLOCATOR(&c->second_used), &LEASE_LIMITS_DEFAULT);
    lease_rows_all(c->second, load_row, copy);
    const bool loaded = lease_loaded(copy, at.slot, at.position, lease_digest(c->second));
    assert(loaded);
    lease_check(copy);
    lease_free(c->second);
    c->second = copy;
}

static void step(struct scene *s)
{
    struct cell *c = s->cell;
    const uint32_t choice = pick(s->input, 16);
    if (choice < 6) {
        send_message(s);
    } else if (choice < 9) {
        send_txn(s);
    } else if (choice < 11) {
        send_lock_request(s);
    } else if (choice == 11) {
        submit(s, pick_write(s));
    } else if (choice == 12) {
        send_order(s);
    } else if (choice == 13) {
        pass(c, UINT64_C(5) * pick(s->input, 256));
    } else if (choice == 14) {
        const uint32_t flags = pick(s->input, 8);
        service_relay_failed(c->service, c->now_ms, flags / 2, flags % 2 != 0, "down");
    } else {
        relay(s, pick_bytes(s->input, UINT8_MAX));
    }
    const uint32_t after = pick(s->input, 8); /* Some steps share a turn. */
    if (after < 7) {
        settle(c);
    }
    if (after == 1) {
        reload(c);
    }
}

static void begin(struct scene *s)
{
    struct service_status status;
    service_status(s->cell->service, s->cell->now_ms, &status);
    s->id = status.paxos.cell;
    s->cell->look = look;
    s->cell->look_context = s;
    seal(s, /* cells= */ 3);
    open_seal(s);
    assert(lease_group_map(s->cell->second) != NULL);
    struct wire_request request = request_of(OP_NODE_CREATE);
    request.name = word("/ls/g/a");
    request.kind = LEASE_DIRECTORY;
    submit(s, request);
    for (uint64_t i = 0; i < SESSIONS; i++) {
        request = request_of(OP_SESSION_OPEN);
        request.session = 1 + i;
        request.lease_ms = i == 0 ? LEASE_SESSION_MS_MIN : 0;
        submit(s, request);
    }
    for (uint64_t i = 0; i < OTHERS; i++) {
        relay_message(
            s, (struct twophase_message){.step = TWOPHASE_PONG, .from = 2 + i, .to = s->id});
    }
    settle(s->cell);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader r = reader_over(bytes_of(data, size));
    struct scene s = {
        .cell = cell_begin(), .input = &r, .answers = {TWOPHASE_PREPARE, TWOPHASE_PREPARE}};
    begin(&s);
    for (uint32_t i = 0; i < STEPS_MAX && read_left(&r) > 0; i++) {
        step(&s);
    }
    settle(s.cell);
    reload(s.cell);
    pass(s.cell, 2500); /* Longer than the coordinator waits for votes. */
    struct lease_reservation left = {.number = 0};
    while (lease_reservation_next(s.cell->second, left.number, &left)) {
        assert(!left.is_coordinator);
    }
    cell_end(s.cell);
    return 0;
}
