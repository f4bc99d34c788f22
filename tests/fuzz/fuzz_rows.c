/* SPDX-License-Identifier: Apache-2.0
 *
 * Loading a state from any rows, as from a bad disk or peer.  A state that is accepted keeps
 * every invariant and writes the same rows again.  It can be used: all its sessions,
 * lock-delays, timers, reservations and decisions can be ended.  lockdump can describe any row.
 * From the rows of such a state, of which some are damaged, a valid new cell is salvaged.
 *
 * Input, for each row: one byte each for kind, id and sub of its key, two for the size of its
 * value, then the value.  With WIDE_KEY in the kind, id and sub have eight bytes each, as a
 * member of a group needs them.  Every checksum is 0.
 */
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/no_sums.h"

#include "lease/loader/salvage.h"
#include "lease/twophase/twophase.h"
#include "lease/znode/znode.h"

enum { KEY_SIZE = 17, SLOT = 9, DELAYS_MAX = 64, WIDE_KEY = 0x80 };

struct row {
    uint8_t key[KEY_SIZE];
    struct bytes value;
};

/* Returns false at the end of the input. */
static bool next_row(struct reader *r, struct row *ret_row)
{
    struct writer key = writer_over(ret_row->key, KEY_SIZE);
    const uint8_t kind = read_u8(r);
    write_u8(&key, (uint8_t)(kind & (WIDE_KEY - 1)));
    for (int i = 0; i < 2; i++) {
        write_u64(&key, (kind & WIDE_KEY) != 0 ? read_u64(r) : read_u8(r));
    }
    const size_t size = read_u16(r);
    ret_row->value = bytes_of(read_raw(r, size), size);
    return !r->failed;
}

static void describe(const struct lease_row *row)
{
    char text[256];
    struct lease_event event;
    lease_row_describe(row, text, sizeof text);
    for (uint32_t offset = 0; lease_row_next_event(row, &offset, &event);) {
        lease_event_describe(&event, text, sizeof text);
    }
}

static bool load_all(struct lease_state *l, struct bytes input)
{
    struct reader r = reader_over(input);
    struct row row;
    while (next_row(&r, &row)) {
        const struct lease_row loaded = {.key = bytes_of(row.key, KEY_SIZE),
                                         .value = row.value};
        describe(&loaded);
        if (!lease_row_load(l, &loaded)) {
            return false;
        }
    }
    return lease_loaded(l, SLOT, /* position= */ 1, lease_digest(l));
}

/* The state writes its rows in order of their keys, as they were in the input. */
static void check_row(void *context, const struct lease_row *row)
{
    struct row read;
    const bool more = next_row(context, &read);
    assert(more);
    assert(bytes_equal(row->key, bytes_of(read.key, KEY_SIZE)));
    assert(bytes_equal(row->value, read.value));
}

/* ------------------------------------------------------------- using the state */

static void apply(struct lease_state *l, const struct lease_command *command)
{
    const struct lease_position position = lease_position(l);
    const struct lease_at at = {
        .slot = position.slot + 1, .position = 1, .epoch = position.epoch, .wall_ms = 1};
    struct lease_result result;
    lease_apply(l, &at, command, &result);
    lease_slot_done(l, at.slot, 1);
    lease_check(l);
}

struct timers {
    struct lease_timer timer[DELAYS_MAX];
    uint32_t count;
};

static void keep_timer(void *context, const struct lease_timer *timer)
{
    struct timers *timers = context;
    if (timers->count < DELAYS_MAX) {
        timers->timer[timers->count++] = *timer;
    }
}

struct delays {
    struct lease_delay delay[DELAYS_MAX];
    uint32_t count;
};

static void keep_delay(void *context, const struct lease_delay *delay)
{
    struct delays *delays = context;
    if (delays->count < DELAYS_MAX) {
        delays->delay[delays->count++] = *delay;
    }
}

static void apply_step(struct lease_state *l, struct twophase_message message)
{
    uint8_t space[256];
    struct writer w = writer_over(space, sizeof space);
    twophase_message_encode(&message, &w);
    apply(l, &(struct lease_command){.type = LEASE_CMD_TWOPHASE_STEP,
                                     .content = bytes_of(space, w.size)});
}

/* Reservations are aborted.  Only the digest shows that a share still fits the nodes. */
static void end_twophase(struct lease_state *l)
{
    uint8_t space[16];
    struct lease_reservation r = {.number = 0};
    while (lease_reservation_next(l, r.number, &r)) {
        struct writer w = writer_over(space, sizeof space);
        twophase_decision_encode(&(struct twophase_decision){.rc = LEASE_PAUSED}, &w);
        apply_step(l, (struct twophase_message){.step = r.is_coordinator ? TWOPHASE_DECIDE
                                                                         : TWOPHASE_ABORT,
                                                .id = r.id,
                                                .reservation = r.number,
                                                .data = bytes_of(space, w.size)});
    }
    struct lease_decision d = {.number = 0};
    while (lease_decision_next(l, d.number, &d)) {
        struct writer w = writer_over(space, sizeof space);
        write_u64(&w, d.number);
        apply_step(
            l, (struct twophase_message){.step = TWOPHASE_FORGET, .data = bytes_of(space, w.size)});
    }
    assert(lease_twophase_counts(l).reservations + lease_twophase_counts(l).decisions == 0);
}

static void end_all(struct lease_state *l)
{
    const uint64_t epoch = lease_position(l).epoch;
    struct timers timers = {.count = 0};
    lease_timers_visit(l, /* instance= */ 0, UINT32_MAX, keep_timer, &timers);
    for (uint32_t i = 0; i < timers.count; i++) {
        apply(l, &(struct lease_command){.type = LEASE_CMD_NODE_OLD,
                                         .node_old.instance = timers.timer[i].instance,
                                         .node_old.generation = timers.timer[i].generation,
                                         .epoch = epoch});
    }
    for (uint64_t session = 0; (session = lease_session_next(l, session)) != 0;) {
        apply(l, &(struct lease_command){
                     .type = LEASE_CMD_SESSION_EXPIRE, .target.session = session, .epoch = epoch});
    }
    struct delays delays = {.count = 0};
    lease_delays_visit(l, keep_delay, &delays);
    for (uint32_t i = 0; i < delays.count; i++) {
        apply(l, &(struct lease_command){.type = LEASE_CMD_DELAY_OVER,
                                         .delay_over.instance = delays.delay[i].instance,
                                         .delay_over.claim = delays.delay[i].number,
                                         .epoch = epoch});
    }
    end_twophase(l);
    const struct lease_counts counts = lease_counts(l);
    assert(counts.sessions == 0 && counts.held == 0 && counts.waiting == 0);
}

/* ------------------------------------------------------------------- salvaging */

static void check_loss(void *context, enum lease_loss loss, struct bytes path)
{
    (void)context;
    assert(loss <= LEASE_LOST_ZNODE_RIGHTS);
    assert(path.size <=
           (loss < LEASE_LOST_ZNODE ? LEASE_PATH_MAX + 1 + UINT8_MAX : ZNODE_PATH_MAX));
}

/* Visits the rows whose number, modulo 64, is in the set. */
static void visit_some(struct lease_salvage *s, struct bytes input, uint64_t set,
                       void (*visit)(struct lease_salvage *s, const struct lease_row *row))
{
    struct reader r = reader_over(input);
    struct row row;
    for (unsigned i = 0; next_row(&r, &row); i++) {
        if ((set >> i % 64 & 1) != 0) {
            visit(s, &(struct lease_row){bytes_of(row.key, KEY_SIZE), row.value});
        }
    }
}

static void salvage(struct bytes input, uint64_t intact)
{
    size_t used = 0;
    struct lease_state *l = lease_new(&FUZZ_ALLOCATOR(&used), &LEASE_LIMITS_DEFAULT);
    struct lease_salvage *s = lease_salvage_new(l, check_loss, /* context= */ NULL);
    visit_some(s, input, intact, lease_salvage_scan);
    visit_some(s, input, ~intact, lease_salvage_fragment);
    visit_some(s, input, intact, lease_salvage_load);
    (void)lease_salvage_loaded(s, SLOT, /* position= */ 1, /* missing= */ UINT64_MAX);
    lease_salvage_end(s);
    lease_convert_to_new_cell(l, /* floor= */ UINT64_C(1) << 50, /* epoch= */ 0,
                              /* closed_ms= */ 1000);
    lease_check(l);
    lease_free(l);
    assert(used == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    size_t used = 0;
    struct lease_state *l = lease_new(&FUZZ_ALLOCATOR(&used), &LEASE_LIMITS_DEFAULT);
    const uint64_t some = group_hash(bytes_of(data, size)); /* Unlike hash64(), it isn't 0. */
    if (!load_all(l, bytes_of(data, size))) {
        salvage(bytes_of(data, size), /* intact= */ 0);
    } else {
        salvage(bytes_of(data, size), /* intact= */ some | some >> 32);
        struct reader r = reader_over(bytes_of(data, size));
        lease_check(l);
        lease_rows_all(l, check_row, &r);
        end_all(l);
    }
    lease_free(l);
    assert(used == 0);
    return 0;
}
