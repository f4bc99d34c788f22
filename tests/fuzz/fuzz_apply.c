/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies valid and invalid commands in any order to the states of two replicas.  Their results
 * and digests must be equal, and both states must keep their invariants.  At times the second
 * replica restarts from the rows that the first has written.
 *
 * Input: steps.  Most are a command made from a few bytes, with few names and numbers, so that
 * commands conflict.  Other steps are a transaction, an encoded command, writing the rows, a
 * restart of the second replica, and a new epoch.
 */
#include "tests/fuzz/fuzz.h"

#include "lease/lease.h"

enum { STEPS_MAX = 100, ROWS_MAX = 1024, COMMAND_MAX = 1024, SESSIONS = 3 };

/* -------------------------------------------------------------------- the rows */

struct row {
    struct bytes key, value;
    uint8_t *memory;
};

/* Ordered by key, as in a store. */
struct rows {
    struct row row[ROWS_MAX];
    uint32_t count;
};

static void rows_put(void *context, const struct lease_row *row)
{
    struct rows *rows = context;
    uint32_t at = 0;
    while (at < rows->count && bytes_compare(rows->row[at].key, row->key) < 0) {
        at++;
    }
    struct row *here = &rows->row[at];
    if (at < rows->count && bytes_equal(here->key, row->key)) {
        free(here->memory);
        memmove(here, here + 1, (--rows->count - at) * sizeof *here);
    }
    if (row->value.data == NULL) {
        return;
    }
    assert(rows->count < ROWS_MAX);
    memmove(here + 1, here, (rows->count++ - at) * sizeof *here);
    uint8_t *memory = malloc(row->key.size + row->value.size);
    assert(memory != NULL);
    memcpy(memory, row->key.data, row->key.size);
    memcpy(memory + row->key.size, row->value.data, row->value.size);
    *here = (struct row){.key = bytes_of(memory, row->key.size),
                         .value = bytes_of(memory + row->key.size, row->value.size),
                         .memory = memory};
}

static void rows_free(struct rows *rows)
{
    for (uint32_t i = 0; i < rows->count; i++) {
        free(rows->row[i].memory);
    }
    free(rows);
}

/* ---------------------------------------------------------------- two replicas */

struct pair {
    struct lease_state *first, *second;
    size_t first_used, second_used;
    struct rows *rows; /* Written by the first replica. */
    uint64_t epoch;
    uint64_t requests[SESSIONS + 1]; /* The last request number of each session. */
    uint64_t token;                  /* Of the lock granted last. */
    struct lease_delay delay;        /* The lock-delay that began last. */
    struct lease_timer timer;        /* The timer that changed last. */
};

static const struct lease_limits limits = {.nodes = 12,
                                           .content_bytes = 2000,
                                           .sessions = 4,
                                           .claims = 12,
                                           .waiters = 4,
                                           .opens = 6,
                                           .history_bytes = 4096};

static void write_rows(struct pair *p)
{
    lease_rows_visit(p->first, rows_put, p->rows);
    lease_rows_mark_stored(p->first);
}

/* The second replica starts again from the rows of the first. */
static void restart(struct pair *p)
{
    const struct lease_position at = lease_position(p->first);
    write_rows(p);
    lease_free(p->second);
    assert(p->second_used == 0);
    p->second = lease_new(&FUZZ_ALLOCATOR(&p->second_used), &limits);
    for (uint32_t i = 0; i < p->rows->count; i++) {
        const struct lease_row row = {.key = p->rows->row[i].key,
                                      .value = p->rows->row[i].value};
        const bool loaded = lease_row_load(p->second, &row);
        assert(loaded);
    }
    const bool loaded = lease_loaded(p->second, at.slot, at.position, lease_digest(p->first));
    assert(loaded);
}

static void check_pair(const struct pair *p)
{
    assert(lease_digest(p->first) == lease_digest(p->second));
    lease_check(p->first);
    lease_check(p->second);
}

static void apply(struct pair *p, const struct lease_command *command)
{
    const struct lease_at at = {.slot = lease_position(p->first).slot + 1,
                                .position = 1,
                                .epoch = p->epoch,
                                .wall_ms = 1000};
    struct lease_result first, second;
    lease_apply(p->first, &at, command, &first);
    lease_apply(p->second, &at, command, &second);
    lease_slot_done(p->first, at.slot, 1);
    lease_slot_done(p->second, at.slot, 1);
    assert(first.rc == second.rc && first.revision == second.revision &&
           first.token == second.token && first.created == second.created &&
           first.slot == second.slot && first.position == second.position &&
           first.stat.instance == second.stat.instance &&
           first.stat.checksum == second.stat.checksum &&
           bytes_equal(first.results, second.results));
    uint32_t count = 0;
    const struct lease_delay *delays = lease_delays_begun(p->first, &count);
    p->delay = count > 0 ? delays[count - 1] : p->delay;
    const struct lease_timer *timers = lease_timers_changed(p->first, &count);
    p->timer = count > 0 ? timers[count - 1] : p->timer;
    p->token = first.token != 0 ? first.token : p->token;
}

static void begin_epoch(struct pair *p)
{
    const uint64_t slot = lease_position(p->first).slot + 1;
    p->epoch++;
    lease_begin_epoch(p->first, slot, p->epoch);
    lease_begin_epoch(p->second, slot, p->epoch);
    lease_slot_done(p->first, slot, 0);
    lease_slot_done(p->second, slot, 0);
}

/* -------------------------------------------------------------------- commands */

static struct bytes pick_text(struct reader *r, const char *const *texts, uint32_t count)
{
    const char *text = texts[pick(r, count)];
    return bytes_of(text, strlen(text));
}

#define PICK_TEXT(r, texts) pick_text((r), (texts), sizeof(texts) / sizeof *(texts))

static const char *const paths[] = {"a",     "b",     "d", "d/e", "d/e/f", "acl",
                                    "acl/x", "acl/y", "",  "/",   "d/..",  "d/\xff"};
static const char *const principals[] = {"p", "q", "root", ""};
static const char *const contents[] = {
    "", "1", "p\n", "*\n", "q # p\n", "list y\nLIST\tx #", "\xef\xbb\xbfp\n", "list z\nq"};
static const char *const acls[] = {"x", "y", "", "z", "/"};

static bool by_session(enum lease_command_type type)
{
    return type != LEASE_CMD_SESSION_OPEN && type != LEASE_CMD_SESSION_EXPIRE &&
           type != LEASE_CMD_TIMEOUT && type != LEASE_CMD_DELAY_OVER &&
           type != LEASE_CMD_STRETCH && type != LEASE_CMD_CONFIGURE &&
           type != LEASE_CMD_SET_QUOTA && type != LEASE_CMD_NODE_OLD && type != LEASE_CMD_CLOCK;
}

/* A command that a correct client or master could send. */
static struct lease_command pick_valid(const struct pair *p, struct reader *r)
{
    const uint32_t session = 1 + pick(r, SESSIONS);
    struct lease_command c = {
        .type = (enum lease_command_type)(1 + pick(r, LEASE_CMD_CONFIGURE)),
        .path = PICK_TEXT(r, paths),
        .principal = bytes_of("p", 1),
        .content = PICK_TEXT(r, contents),
        .label = bytes_of("l", 1),
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
        .lease_ms = 5000,
        .stretch_ms = 5000,
        .target.session = session,
        .target.request = p->requests[session],
        .epoch = p->epoch,
        .token = p->token,
    };
    const uint32_t flags = pick(r, 256);
    c.kind = (flags & 1) == 0 ? LEASE_FILE : LEASE_DIRECTORY;
    c.mode = (flags & 2) == 0 ? LEASE_EXCLUSIVE : LEASE_SHARED;
    c.ephemeral = (flags & 4) != 0;
    c.wait = (flags & 8) != 0;
    c.create = (flags & 16) != 0;
    c.cache = (flags & 32) != 0;
    c.delay_ms = (flags & 64) != 0 ? 1000 : 0;
    c.handle = flags >> 7;
    if (c.type == LEASE_CMD_ACQUIRE || c.type == LEASE_CMD_OPEN) {
        c.parents = (flags & 32) != 0;
    }
    c.replace = c.type == LEASE_CMD_OPEN && c.kind == LEASE_FILE && c.ephemeral && c.wait;
    if (by_session(c.type)) {
        c.session = session;
        c.request = p->requests[session] + 1;
        c.ack_floor = (flags & 32) != 0 ? p->requests[session] : 0;
    }
    if (c.type == LEASE_CMD_DELAY_OVER) {
        c.delay_over.instance = p->delay.instance;
        c.delay_over.claim = p->delay.number;
    }
    if (c.type == LEASE_CMD_SET_ACL) {
        c.acl[LEASE_READ] = PICK_TEXT(r, acls);
        c.acl[pick(r, LEASE_RIGHTS)] = PICK_TEXT(r, acls);
    }
    return c;
}

/* ----------------------------------------------------- what newer versions have */

/* A lock that the client may hold. */
static struct lease_guard pick_guard(const struct pair *p, struct reader *r)
{
    struct lease_guard guard = {.path = PICK_TEXT(r, paths)};
    if (pick(r, 2) == 0) {
        guard.token = p->token + 1 - pick(r, 2);
        guard.mode = pick(r, 2) == 0 ? LEASE_EXCLUSIVE : LEASE_SHARED;
        guard.mode = guard.token == 0 ? 0 : guard.mode;
    }
    return guard;
}

static struct lease_command pick_write(const struct pair *p, struct reader *r, bool in_txn)
{
    static const enum lease_command_type types[] = {LEASE_CMD_PUT,     LEASE_CMD_CREATE,
                                                    LEASE_CMD_DELETE,  LEASE_CMD_PUT,
                                                    LEASE_CMD_SET_ACL, LEASE_CMD_GET};
    struct lease_command c = {.type = types[pick(r, in_txn ? 6 : 5)],
                              .principal = PICK_TEXT(r, principals),
                              .path = PICK_TEXT(r, paths),
                              .if_generation = LEASE_ANY,
                              .if_instance = LEASE_ANY};
    const uint32_t flags = pick(r, 256);
    const bool writes = c.type == LEASE_CMD_PUT || c.type == LEASE_CMD_CREATE;
    if (writes) {
        c.kind = (flags & 1) == 0 ? LEASE_FILE : LEASE_DIRECTORY;
        c.content = PICK_TEXT(r, contents);
        c.sequential = c.type == LEASE_CMD_CREATE && (flags & 2) != 0;
        c.parents = (flags & 48) == 16;
    }
    if (writes && c.kind == LEASE_FILE && (flags & 4) != 0) {
        c.ttl_ms = (flags & 8) != 0 ? LEASE_TTL_NONE : LEASE_TTL_MS_MIN + flags;
    }
    if (c.type != LEASE_CMD_GET && (flags & 48) == 48) {
        c.guard = pick_guard(p, r);
    }
    if (c.type != LEASE_CMD_CREATE && (flags & 192) == 192) {
        c.if_generation = c.type == LEASE_CMD_GET ? LEASE_ANY : pick(r, 4);
        c.if_instance = pick(r, 2) == 0 ? LEASE_ANY : pick(r, 16);
    }
    if (c.type == LEASE_CMD_SET_ACL) {
        c.acl[pick(r, LEASE_RIGHTS)] = PICK_TEXT(r, acls);
    }
    return c;
}

static struct lease_condition pick_condition(const struct pair *p, struct reader *r)
{
    struct lease_condition c = {.test = (enum lease_test)(LEASE_IF_EXISTS + pick(r, 8))};
    if (c.test == LEASE_IF_HELD) {
        c.guard = pick_guard(p, r);
        return c;
    }
    c.path = PICK_TEXT(r, paths);
    if (c.test == LEASE_IF_CONTENT) {
        c.content = PICK_TEXT(r, contents);
    } else if (c.test == LEASE_IF_GENERATION || c.test == LEASE_IF_INSTANCE) {
        c.number = pick(r, 16);
    }
    return c;
}

static struct bytes pick_parts(const struct pair *p, struct reader *r, uint8_t *space,
                               size_t size)
{
    struct writer w = writer_over(space, size);
    const uint32_t conditions = pick(r, 3);
    const uint32_t then = pick(r, 6);
    const uint32_t otherwise = pick(r, 3);
    lease_txn_body_begin(&w, conditions, then, otherwise);
    for (uint32_t i = 0; i < conditions; i++) {
        const struct lease_condition condition = pick_condition(p, r);
        lease_condition_encode(&condition, &w);
    }
    for (uint32_t i = 0; i < then + otherwise; i++) {
        const struct lease_command operation = pick_write(p, r, /* in_txn= */ true);
        lease_operation_encode(&operation, &w);
    }
    assert(!w.failed);
    return bytes_of(space, w.size);
}

/* `space` has the parts of a transaction, and must live as long as the command. */
static struct lease_command pick_newer(struct pair *p, struct reader *r, uint8_t *space,
                                       size_t size)
{
    const uint32_t session = pick(r, SESSIONS + 1);
    struct lease_command c = {.principal = PICK_TEXT(r, principals), .epoch = p->epoch};
    switch (pick(r, 8)) {
    case 0:
        c.type = LEASE_CMD_SET_QUOTA;
        c.path = PICK_TEXT(r, paths);
        c.owner = pick(r, 2) == 0 ? bytes_of(NULL, 0) : PICK_TEXT(r, principals);
        c.quota_nodes = pick(r, 2) == 0 ? LEASE_QUOTA_NONE : pick(r, 8);
        c.quota_bytes = pick(r, 2) == 0 ? LEASE_QUOTA_NONE : pick(r, 16);
        return c;
    case 1:
        c.type = LEASE_CMD_NODE_OLD;
        c.node_old.instance = p->timer.instance;
        c.node_old.generation = p->timer.generation;
        return c;
    case 2:
        c.type = LEASE_CMD_CLOCK;
        c.clock_ms = lease_clock_ms(p->first) + pick(r, 256) * UINT64_C(50);
        return c;
    case 3:
        c = pick_write(p, r, /* in_txn= */ false);
        break;
    default:
        c.type = LEASE_CMD_TXN;
        c.txn_body = pick_parts(p, r, space, size);
    }
    if (session != 0) {
        c.principal = bytes_of("p", 1);
        c.session = session;
        c.request = p->requests[session] + (pick(r, 8) == 0 ? 0 : 1); /* Or a retry. */
        c.ack_floor = pick(r, 2) == 0 || c.request == 0 ? 0 : c.request - 1;
        p->requests[session] = c.request;
    }
    return c;
}

/* Sets one field to any value. */
static void change_field(struct lease_command *c, struct reader *r)
{
    uint64_t *const numbers[] = {&c->request,       &c->ack_floor,       &c->if_generation,
                                 &c->if_instance,   &c->target.session,         &c->epoch,
                                 &c->token,         &c->target.request, &c->handle,
                                 &c->acks[0].first, &c->acks[0].last,    &c->acks[1].first,
                                 &c->acks[1].last};
    enum { NUMBERS = sizeof numbers / sizeof *numbers };
    const uint32_t which = pick(r, NUMBERS + 6);
    if (which < NUMBERS) {
        *numbers[which] = pick_number(r);
    } else if (which == NUMBERS) {
        c->principal = PICK_TEXT(r, principals);
    } else if (which == NUMBERS + 1) {
        c->lease_ms = c->stretch_ms = (uint32_t)pick_number(r);
    } else if (which == NUMBERS + 2) {
        c->wait_ms = (uint32_t)pick_number(r);
        c->delay_ms = (uint32_t)pick_number(r);
    } else if (which == NUMBERS + 3) {
        c->session = by_session(c->type) ? pick(r, SESSIONS + 2) : 0;
    } else if (which == NUMBERS + 4) {
        c->versions_back = (uint8_t)pick(r, LEASE_COMMAND_VERSION - LEASE_VERSION_MIN + 1);
    } else {
        c->acks_count = pick(r, 3);
    }
}

static struct lease_command pick_command(struct pair *p, struct reader *r)
{
    struct lease_command c = pick_valid(p, r);
    for (uint32_t changes = pick(r, 8); changes > 5; changes--) {
        change_field(&c, r);
    }
    if (lease_command_version(&c) < LEASE_VERSION_EPHEMERAL) {
        c.parents = c.replace = false;
        c.ephemeral &= c.type == LEASE_CMD_OPEN;
    }
    if (c.type == LEASE_CMD_CLOSE && c.if_instance == LEASE_ANY) {
        c.if_instance = 2 + pick(r, 8);
    }
    if (c.session != 0 && c.session <= SESSIONS && c.request == p->requests[c.session] + 1) {
        p->requests[c.session]++;
    }
    return c;
}

/* Decodes and applies a command.  Encoding it again must give the same bytes. */
static void apply_encoded(struct pair *p, struct bytes bytes)
{
    uint8_t encoded_again[COMMAND_MAX];
    struct lease_command command;
    struct reader r = reader_over(bytes);
    struct writer w = writer_over(encoded_again, sizeof encoded_again);
    if (!lease_command_decode(&r, &command)) {
        return;
    }
    lease_command_encode(&command, &w);
    assert(!w.failed && w.size == lease_command_size(&command));
    assert(bytes_equal(bytes, bytes_of(encoded_again, w.size)));
    apply(p, &command);
}

static void encode_and_apply(struct pair *p, const struct lease_command *command)
{
    uint8_t bytes[COMMAND_MAX];
    struct writer w = writer_over(bytes, sizeof bytes);
    struct lease_command read;
    lease_command_encode(command, &w);
    struct reader encoded = reader_over(bytes_of(bytes, w.size));
    const bool decoded = lease_command_decode(&encoded, &read);
    assert(!w.failed && decoded && read_done(&encoded));
    apply_encoded(p, bytes_of(bytes, w.size));
}

static void apply_picked(struct pair *p, struct reader *r)
{
    const struct lease_command command = pick_command(p, r);
    encode_and_apply(p, &command);
}

static void apply_newer(struct pair *p, struct reader *r)
{
    uint8_t parts[COMMAND_MAX / 2];
    const struct lease_command command = pick_newer(p, r, parts, sizeof parts);
    encode_and_apply(p, &command);
}

/* Applies a command whose bytes are input, except for its length and version. */
static void apply_raw(struct pair *p, struct reader *r)
{
    uint8_t bytes[COMMAND_MAX];
    struct writer w = writer_over(bytes, sizeof bytes);
    const struct bytes body = pick_bytes(r, UINT8_MAX);
    write_u32(&w, (uint32_t)body.size + 1);
    write_u8(&w, LEASE_COMMAND_VERSION);
    write_raw(&w, body.data, body.size);
    apply_encoded(p, bytes_of(bytes, w.size));
}

static void step(struct pair *p, struct reader *r)
{
    switch (pick(r, 16)) {
    case 0:
        apply_raw(p, r);
        break;
    case 1:
        write_rows(p);
        break;
    case 2:
        restart(p);
        break;
    case 3:
        begin_epoch(p);
        break;
    case 13:
    case 14:
    case 15:
        apply_newer(p, r);
        break;
    default:
        apply_picked(p, r);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader r = reader_over(bytes_of(data, size));
    struct pair p = {.rows = calloc(1, sizeof *p.rows)};
    assert(p.rows != NULL);
    p.first = lease_new(&FUZZ_ALLOCATOR(&p.first_used), &limits);
    p.second = lease_new(&FUZZ_ALLOCATOR(&p.second_used), &limits);
    begin_epoch(&p);
    for (uint64_t session = 1; session <= SESSIONS; session++) {
        apply(&p, &(struct lease_command){.type = LEASE_CMD_SESSION_OPEN,
                                          .target.session = session,
                                          .principal = bytes_of("p", 1),
                                          .lease_ms = 5000});
    }
    for (uint32_t i = 0; i < STEPS_MAX && read_left(&r) > 0; i++) {
        step(&p, &r);
        check_pair(&p);
    }
    restart(&p);
    check_pair(&p);
    lease_free(p.first);
    lease_free(p.second);
    rows_free(p.rows);
    assert(p.first_used == 0 && p.second_used == 0);
    return 0;
}
