/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads below linearizable: which replica answers them, when, and which age of its state it
 * reports.
 */
#include "tests/unit/lockd/core/requests.h"

#include "paxos/base/rng.h"

#define NAME "/ls/test/f"

/* ------------------------------------------------------------------ requests */

static struct wire_request read_of(uint64_t tag, enum wire_level level)
{
    struct wire_request request = request_of(OP_NODE_GET, tag, 0);
    request.name = bytes_of(NAME, strlen(NAME));
    request.level = level;
    return request;
}

static void read_at(struct cell *cell, uint32_t index, uint64_t tag, enum wire_level level)
{
    const struct wire_request request = read_of(tag, level);
    submit(cell, index, &request);
}

/* Reads a state of at least `min_revision`, and waits for it up to `wait_ms`. */
static void read_behind(struct cell *cell, uint32_t index, uint64_t tag, uint64_t min_revision,
                        uint32_t wait_ms)
{
    struct wire_request request = read_of(tag, WIRE_SEQUENTIAL);
    request.min_revision = min_revision;
    request.read_wait_ms = wait_ms;
    submit(cell, index, &request);
}

static void read_fresh(struct cell *cell, uint32_t index, uint64_t tag, uint32_t max_age_ms)
{
    struct wire_request request = read_of(tag, WIRE_STALE);
    request.max_age_ms = max_age_ms;
    submit(cell, index, &request);
}

/* Returns the revision of the put. */
static uint64_t put(struct cell *cell, uint32_t index, uint64_t tag, const char *content)
{
    ask(cell, index, OP_NODE_PUT, 9, tag, NAME, content);
    settle(cell);
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
    return reply_to(cell, tag)->revision;
}

static void assert_level(const struct cell *cell, uint64_t tag, enum wire_level level,
                         const char *content)
{
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
    assert_int_equal(reply_to(cell, tag)->level, level);
    assert_string_equal(answer_to(cell, tag)->content, content);
}

static struct cell *start_firm(uint32_t count)
{
    struct cell *cell = cell_new(count);
    for (uint32_t i = 0; i < count; i++) {
        cell->replica[i].disk.hard.members.settings.firm = true;
        replica_start(cell, i);
    }
    return cell;
}

static uint32_t another(uint32_t index)
{
    return index == 0 ? 1 : 0;
}

/* ---------------------------------------------------------------- linearizable */

static void reads_are_linearizable_by_default(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    put(cell, m, 1, "a");
    read_at(cell, m, 2, WIRE_LINEARIZABLE);
    turn(cell, m);
    assert_null(answer_to(cell, 2)); /* The read waits for a round. */
    settle(cell);
    assert_level(cell, 2, WIRE_LINEARIZABLE, "a");
    assert_false(reply_to(cell, 2)->has_age);
    cell_free(cell);
}

/* ----------------------------------------------------------------------- lease */

static void a_lease_answers_without_a_round(void **state)
{
    (void)state;
    struct cell *cell = start_firm(3);
    const uint32_t m = await_master(cell);
    put(cell, m, 1, "a");
    pass(cell, 200);
    read_at(cell, m, 2, WIRE_LEASE);
    turn(cell, m);
    assert_level(cell, 2, WIRE_LEASE, "a");
    assert_true(reply_to(cell, 2)->has_age);
    assert_int_equal(reply_to(cell, 2)->age_ms, 0);

    read_at(cell, another(m), 3, WIRE_LEASE);
    settle(cell);
    assert_int_equal(outcome_of(cell, 3), SERVICE_NOT_MASTER);
    cell_free(cell);
}

/* The event loop requests the status with the time at which its turn began. */
static void a_status_may_be_requested_with_an_earlier_time(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    const uint64_t before_ms = cell->now_ms;
    pass(cell, 200);
    put(cell, m, 1, "a");
    struct service_status status;
    service_status(cell->replica[m].s, before_ms, &status);
    assert_true(status.report.has_age && status.report.age_ms <= 200);
    cell_free(cell);
}

/* The machine may have been paused for so long that the lease is over, without the clock. */
static void a_pause_ends_the_lease(void **state)
{
    (void)state;
    struct cell *cell = start_firm(3);
    const uint32_t m = await_master(cell);
    put(cell, m, 1, "a");
    pass(cell, 200);
    read_at(cell, m, 2, WIRE_LEASE); /* This read has come before the pause is noticed. */
    service_paused(cell->replica[m].s, cell->now_ms);
    read_at(cell, m, 3, WIRE_LEASE);
    turn(cell, m);
    assert_null(answer_to(cell, 2));
    assert_null(answer_to(cell, 3));
    settle(cell);
    assert_level(cell, 2, WIRE_LINEARIZABLE, "a");
    assert_level(cell, 3, WIRE_LINEARIZABLE, "a");

    pass(cell, 1000); /* Now each lease has begun after the pause. */
    read_at(cell, m, 4, WIRE_LEASE);
    turn(cell, m);
    assert_level(cell, 4, WIRE_LEASE, "a");
    cell_free(cell);
}

static void without_firm_leases_it_is_linearizable(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    put(cell, m, 1, "a");
    pass(cell, 200);
    read_at(cell, m, 2, WIRE_LEASE);
    turn(cell, m);
    assert_null(answer_to(cell, 2));
    settle(cell);
    assert_level(cell, 2, WIRE_LINEARIZABLE, "a");
    assert_false(reply_to(cell, 2)->has_age);
    cell_free(cell);
}

/* The lease is checked when the read is answered, not when the request arrives.  It ends
 * before the master steps down, because clocks differ. */
static void a_lease_that_ran_out_answers_nothing(void **state)
{
    (void)state;
    uint32_t seen[3] = {0};
    for (uint64_t ms = 380; ms <= 520; ms += 3) {
        struct cell *cell = start_firm(3);
        const uint32_t m = await_master(cell);
        put(cell, m, 1, "a");
        pass(cell, 200);
        cell->replica[m].cut = true;
        read_at(cell, m, 2, WIRE_LEASE);
        cell->replica[m].paused = true;
        pass(cell, ms);
        cell->replica[m].paused = false;
        const bool valid = paxos_lease_valid(service_paxos(cell->replica[m].s), cell->now_ms);
        turn(cell, m);
        const struct answer *answer = answer_to(cell, 2);
        assert_int_equal(answer != NULL && answer->reply.outcome == SERVICE_DONE, valid);
        seen[valid ? 0 : answer == NULL ? 1 : 2]++;
        pass(cell, 100);
        assert_int_equal(outcome_of(cell, 2), valid ? SERVICE_DONE : SERVICE_NOT_MASTER);
        cell_free(cell);
    }
    assert_true(seen[0] > 0 && seen[1] > 0 && seen[2] > 0);
}

/* The lease of a master that is cut off ends before another replica can be master. */
static void a_lease_ends_before_another_master(void **state)
{
    (void)state;
    struct cell *cell = start_firm(3);
    const uint32_t m = await_master(cell);
    put(cell, m, 1, "a");
    pass(cell, 200);
    cell->replica[m].cut = true;
    uint64_t last_ms = 0;
    const uint64_t cut_ms = cell->now_ms;
    for (uint64_t tag = 2; cell->now_ms < cut_ms + 600; tag++) {
        read_at(cell, m, tag, WIRE_LEASE);
        pass(cell, 5);
        const struct answer *answer = answer_to(cell, tag);
        if (answer != NULL && answer->reply.outcome == SERVICE_DONE) {
            assert_int_equal(answer->reply.level, WIRE_LEASE);
            last_ms = answer->at_ms;
        }
    }
    assert_true(last_ms > cut_ms + 300 && last_ms < cut_ms + 500);
    assert_true(await_master(cell) != m);
    cell_free(cell);
}

/* Otherwise the client would miss a change between the read and the watch. */
static void no_read_overtakes_a_page_of_watches(void **state)
{
    (void)state;
    struct cell *cell = start_firm(3);
    const uint32_t m = await_master(cell);
    put(cell, m, 1, "a");
    pass(cell, 200);
    const struct wire_watch watch = {.watch = 1,
                                     .name = bytes_of(NAME, strlen(NAME)),
                                     .scope = WIRE_SCOPE_NODE,
                                     .watched = WIRE_WATCHED_ALL,
                                     .from = LEASE_ANY,
                                     .if_instance = LEASE_ANY};
    struct wire_request request = request_of(OP_WATCH_ADD, 2, 0);
    request.watches = &watch;
    request.watches_count = 1;
    submit(cell, m, &request);
    read_at(cell, m, 3, WIRE_LEASE);
    turn(cell, m);
    assert_null(answer_to(cell, 2));
    assert_null(answer_to(cell, 3));
    settle(cell);
    assert_int_equal(outcome_of(cell, 2), SERVICE_DONE);
    assert_true(answer_to(cell, 2) < answer_to(cell, 3));
    cell_free(cell);
}

/* ------------------------------------------------------------------ sequential */

static void a_sequential_read_waits_for_its_revision(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    const uint32_t f = another(m);
    const uint64_t old = put(cell, m, 1, "old");
    pass(cell, 300);
    cell->replica[f].cut = true;
    const uint64_t new = put(cell, m, 2, "new");
    assert_true(new > old);
    read_behind(cell, f, 3, old, 0);
    read_behind(cell, f, 4, new, 5000);
    read_behind(cell, f, 5, new, 100);
    read_behind(cell, f, 6, new, 0);
    read_behind(cell, m, 7, new, 0);
    settle(cell);
    assert_level(cell, 3, WIRE_SEQUENTIAL, "old");
    assert_int_equal(reply_to(cell, 3)->revision, old);
    assert_null(answer_to(cell, 4));
    assert_null(answer_to(cell, 5));
    assert_int_equal(outcome_of(cell, 6), SERVICE_TOO_OLD);
    assert_int_equal(reply_to(cell, 6)->level, WIRE_SEQUENTIAL);
    assert_level(cell, 7, WIRE_SEQUENTIAL, "new");

    const uint64_t asked_ms = cell->now_ms;
    pass(cell, 150);
    assert_int_equal(outcome_of(cell, 5), SERVICE_TOO_OLD);
    assert_int_equal(answer_to(cell, 5)->at_ms, asked_ms + 100);
    assert_null(answer_to(cell, 4));

    cell->replica[f].cut = false;
    pass(cell, 500);
    assert_level(cell, 4, WIRE_SEQUENTIAL, "new");
    assert_int_equal(reply_to(cell, 4)->revision, new);
    cell_free(cell);
}

static void a_wait_has_a_limit(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    read_behind(cell, m, 1, LEASE_ANY - 1, UINT32_MAX);
    const uint64_t asked_ms = cell->now_ms;
    pass(cell, WIRE_READ_WAIT_MS_MAX - 1);
    assert_null(answer_to(cell, 1));
    pass(cell, 2);
    assert_int_equal(outcome_of(cell, 1), SERVICE_TOO_OLD);
    assert_int_equal(answer_to(cell, 1)->at_ms, asked_ms + WIRE_READ_WAIT_MS_MAX);
    cell_free(cell);
}

/* ----------------------------------------------------------------------- stale */

static void a_replica_alone_answers_stale_reads(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    const uint32_t f = another(m);
    put(cell, m, 1, "a");
    pass(cell, 500);
    cell->replica[f].cut = true;
    pass(cell, 2000);
    read_at(cell, f, 2, WIRE_STALE);
    read_fresh(cell, f, 3, 2000);
    read_fresh(cell, f, 4, 3000);
    settle(cell);
    assert_level(cell, 2, WIRE_STALE, "a");
    assert_true(reply_to(cell, 2)->has_age);
    assert_in_range(reply_to(cell, 2)->age_ms, 2000, 2000 + 300);
    assert_int_equal(outcome_of(cell, 3), SERVICE_TOO_OLD);
    assert_true(reply_to(cell, 3)->has_age);
    assert_level(cell, 4, WIRE_STALE, "a");
    assert_int_equal(status_of(cell, f).report.age_ms, reply_to(cell, 2)->age_ms);
    cell_free(cell);
}

/* After a restart the age is unknown, so every limit for the age refuses the read. */
static void an_unknown_age_is_too_old(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    const uint32_t f = another(m);
    put(cell, m, 1, "a");
    pass(cell, 1500);
    replica_stop(&cell->replica[f]);
    replica_start(cell, f);
    cell->replica[f].cut = true;
    assert_false(status_of(cell, f).report.has_age);
    read_at(cell, f, 2, WIRE_STALE);
    read_fresh(cell, f, 3, UINT32_MAX);
    struct wire_request request = read_of(4, WIRE_SEQUENTIAL);
    request.max_age_ms = UINT32_MAX;
    submit(cell, f, &request);
    settle(cell);
    assert_level(cell, 2, WIRE_STALE, "a");
    assert_false(reply_to(cell, 2)->has_age);
    assert_int_equal(outcome_of(cell, 3), SERVICE_TOO_OLD);
    assert_int_equal(outcome_of(cell, 4), SERVICE_TOO_OLD);
    cell_free(cell);
}

/* After a pause the age is unknown until the master has sent another heartbeat. */
static void no_age_is_counted_over_a_pause(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    const uint32_t f = another(m);
    put(cell, m, 1, "a");
    pass(cell, 1500);
    read_fresh(cell, f, 2, 1000);
    service_paused(cell->replica[f].s, cell->now_ms);
    read_fresh(cell, f, 3, 1000);
    settle(cell);
    assert_int_equal(outcome_of(cell, 2), SERVICE_TOO_OLD);
    assert_int_equal(outcome_of(cell, 3), SERVICE_TOO_OLD);
    pass(cell, 500);
    read_fresh(cell, f, 4, 1000);
    settle(cell);
    assert_level(cell, 4, WIRE_STALE, "a");
    cell_free(cell);
}

/* ------------------------------------------------------------------ all of them */

static void refusals_report_their_level(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    const uint32_t f = another(m);
    put(cell, m, 1, "a");
    pass(cell, 500);
    struct wire_request request = read_of(2, WIRE_STALE);
    request.name = bytes_of("/ls/test/none", 13);
    submit(cell, f, &request);
    request.caller.tag = 3;
    request.name = bytes_of("/ls/test/../x", 13);
    submit(cell, f, &request);
    request = read_of(4, WIRE_SEQUENTIAL);
    request.if_instance = 4711;
    submit(cell, f, &request);
    request = read_of(5, WIRE_STALE);
    request.method = OP_NODE_LIST;
    request.name = bytes_of("/ls/test", 8);
    submit(cell, f, &request);
    uint8_t after[LEASE_COMPONENT_MAX + 1] = {0};
    request.after = bytes_of(after, sizeof after);
    request.caller.tag = 6;
    submit(cell, f, &request);
    settle(cell);
    assert_refused(cell, 2, LEASE_NO_NODE);
    assert_int_equal(reply_to(cell, 2)->level, WIRE_STALE);
    assert_true(reply_to(cell, 2)->has_age && reply_to(cell, 2)->revision > 0);
    assert_int_equal(outcome_of(cell, 3), SERVICE_BAD_NAME);
    assert_refused(cell, 4, LEASE_STALE_INSTANCE);
    assert_int_equal(reply_to(cell, 4)->level, WIRE_SEQUENTIAL);
    assert_level(cell, 5, WIRE_STALE, "f");
    assert_int_equal(outcome_of(cell, 6), SERVICE_BAD_NAME);
    cell_free(cell);
}

/* A replica that has not met the others may belong to another cell. */
static void a_forming_replica_answers_nothing(void **state)
{
    (void)state;
    struct cell *cell = cell_new(3);
    replica_start(cell, 0);
    replica_start(cell, 1);
    pass(cell, 500);
    read_at(cell, 0, 1, WIRE_STALE);
    read_at(cell, 0, 2, WIRE_SEQUENTIAL);
    read_at(cell, 0, 3, WIRE_LEASE);
    settle(cell);
    for (uint64_t tag = 1; tag <= 3; tag++) {
        assert_int_equal(outcome_of(cell, tag), SERVICE_NOT_MASTER);
    }
    replica_start(cell, 2);
    cell_free(cell);
}

static void a_clean_shutdown_refuses_reads(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    put(cell, m, 1, "a");
    pass(cell, 200);
    read_behind(cell, m, 2, LEASE_ANY, 60000);
    settle(cell);
    service_hand_over(cell->replica[m].s, cell->now_ms);
    cell->replica[m].more = true;
    read_at(cell, m, 3, WIRE_STALE);
    pass(cell, 1500);
    assert_int_equal(outcome_of(cell, 2), SERVICE_NOT_MASTER);
    assert_int_equal(outcome_of(cell, 3), SERVICE_NOT_MASTER);
    assert_true(service_idle(cell->replica[m].s));
    cell_free(cell);
}

static void waiting_reads_have_a_limit(void **state)
{
    (void)state;
    struct cell *cell = cell_new(1);
    cell->reads_max = 3;
    replica_start(cell, 0);
    await_master(cell);
    put(cell, 0, 1, "a");
    struct wire_request request = read_of(10, WIRE_SEQUENTIAL);
    request.min_revision = LEASE_ANY;
    request.read_wait_ms = 1000;
    for (uint64_t tag = 10; tag < 14; tag++) {
        request.caller.tag = tag;
        request.caller.client = tag;
        submit(cell, 0, &request);
    }
    settle(cell);
    assert_int_equal(outcome_of(cell, 13), SERVICE_OVERLOADED);
    service_disconnected(cell->replica[0].s, 12);
    service_disconnected(cell->replica[0].s, 10);
    turn(cell, 0);
    read_at(cell, 0, 20, WIRE_STALE);
    read_at(cell, 0, 21, WIRE_SEQUENTIAL);
    read_at(cell, 0, 22, WIRE_SEQUENTIAL);
    settle(cell);
    assert_int_equal(outcome_of(cell, 20), SERVICE_DONE);
    assert_int_equal(outcome_of(cell, 21), SERVICE_DONE);
    assert_int_equal(outcome_of(cell, 22), SERVICE_OVERLOADED);
    pass(cell, 1000);
    assert_int_equal(outcome_of(cell, 11), SERVICE_TOO_OLD);
    assert_null(answer_to(cell, 10));
    assert_null(answer_to(cell, 12));
    cell_free(cell);
}

/* The content returned in one turn is limited.  The other reads are answered in later turns. */
static void many_answers_take_several_turns(void **state)
{
    (void)state;
    enum { READS = 60 };
    struct cell *cell = cell_start(1);
    await_master(cell);
    for (uint64_t tag = 1; tag <= READS; tag++) {
        struct wire_request request = read_of(tag, WIRE_STALE);
        request.method = OP_NODE_LIST;
        request.name = bytes_of("/ls/test", 8);
        submit(cell, 0, &request);
    }
    ask(cell, 0, OP_NODE_LIST, 1, 100, "/ls/test", NULL);
    for (uint32_t turns = 1; turns <= READS; turns++) {
        turn(cell, 0);
        if (!cell->replica[0].more) {
            break;
        }
    }
    settle(cell);
    for (uint64_t tag = 1; tag <= READS; tag++) {
        assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
    }
    cell_free(cell);
}

/* ------------------------------------------------------------------------- age */

enum { ACKED_MAX = 4096, LIFE_MS = 3000, SEEDS = 3 };

/* What a cell has acknowledged under faults, and which ages its replicas have reported. */
struct trouble {
    struct cell *cell;
    struct rng rng;
    uint64_t tag;
    uint64_t calm_ms; /* No new fault before this time. */
    struct {
        uint64_t ms;
        uint64_t revision; /* The highest revision acknowledged so far. */
    } acked[ACKED_MAX];
    uint32_t acked_count;
    uint32_t received; /* Answers with an age. */
    uint32_t behind;   /* Those from a state that lacked something acknowledged. */
    uint32_t unknown;  /* Answers without an age. */
    uint64_t age_ms_max;
};

static void acknowledged(struct trouble *t, uint64_t revision)
{
    assert_true(t->acked_count < ACKED_MAX);
    const uint64_t before = t->acked_count == 0 ? 0 : t->acked[t->acked_count - 1].revision;
    t->acked[t->acked_count].ms = t->cell->now_ms;
    t->acked[t->acked_count++].revision = revision > before ? revision : before;
}

/* Checks that the state contains everything that was acknowledged `age_ms` ago. */
static void check_age(struct trouble *t, const struct service_reply *reply)
{
    if (!reply->has_age) {
        t->unknown++;
        return;
    }
    const uint64_t as_of_ms = t->cell->now_ms - reply->age_ms;
    uint64_t revision = 0;
    uint64_t newest = 0;
    for (uint32_t i = 0; i < t->acked_count; i++) {
        revision = t->acked[i].ms < as_of_ms ? t->acked[i].revision : revision;
        newest = t->acked[i].revision;
    }
    if (reply->revision < revision) {
        fail_msg("revision %d, which is %d ms old it says, lacks %d", (int)reply->revision,
                 (int)reply->age_ms, (int)revision);
    }
    t->received++;
    t->behind += reply->revision < newest;
    t->age_ms_max = reply->age_ms > t->age_ms_max ? reply->age_ms : t->age_ms_max;
}

static void look_at_ages(void *context, uint32_t index, const struct service_output *output)
{
    struct trouble *t = context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        const struct service_reply *reply = &output->replies[i];
        if (reply->op == OP_NODE_PUT && reply->outcome == SERVICE_DONE) {
            acknowledged(t, reply->revision);
        } else if (reply->level == WIRE_STALE) {
            check_age(t, reply);
        }
    }
    t->cell->answers_count = 0;
}

static void nothing_befalls(struct trouble *t)
{
    (void)t;
}

/* Delays messages between two replicas, in one direction only. */
static void one_way_is_slow(struct trouble *t)
{
    const uint64_t from = rng_below(&t->rng, t->cell->count);
    const uint64_t to = rng_below(&t->rng, t->cell->count);
    t->cell->delay_ms[from][to] = (uint32_t)rng_below(&t->rng, 300);
    t->calm_ms = t->cell->now_ms + 300;
}

static void one_stands_still(struct trouble *t)
{
    for (uint32_t i = 0; i < t->cell->count; i++) {
        t->cell->replica[i].paused = false;
    }
    t->cell->replica[rng_below(&t->rng, t->cell->count)].paused = rng_below(&t->rng, 2) == 0;
    t->calm_ms = t->cell->now_ms + 50 + rng_below(&t->rng, 800);
}

static void one_is_cut_off(struct trouble *t)
{
    for (uint32_t i = 0; i < t->cell->count; i++) {
        t->cell->replica[i].cut = false;
    }
    t->cell->replica[rng_below(&t->rng, t->cell->count)].cut = rng_below(&t->rng, 3) > 0;
    t->calm_ms = t->cell->now_ms + 100 + rng_below(&t->rng, 1000);
}

static void one_begins_anew(struct trouble *t)
{
    const uint32_t index = (uint32_t)rng_below(&t->rng, t->cell->count);
    replica_stop(&t->cell->replica[index]);
    replica_start(t->cell, index);
    t->calm_ms = t->cell->now_ms + 200 + rng_below(&t->rng, 800);
}

static void anything_befalls(struct trouble *t)
{
    static void (*const all[])(struct trouble * t) = {one_way_is_slow, one_stands_still,
                                                      one_is_cut_off, one_begins_anew};
    all[rng_below(&t->rng, sizeof all / sizeof *all)](t);
}

/* Splits the cell.  The replicas that can't reach the master may elect another one, while
 * some still follow the old master. */
static void they_part(struct trouble *t)
{
    struct cell *cell = t->cell;
    const uint64_t side = rng_below(&t->rng, 1 << cell->count);
    for (uint32_t i = 0; i < cell->count; i++) {
        for (uint32_t j = 0; j < cell->count; j++) {
            const bool apart = ((side >> i ^ side >> j) & 1) != 0;
            cell->delay_ms[i][j] = apart ? LOST : 0;
            if (apart) {
                service_peer_gone(cell->replica[i].s, cell->now_ms, (paxos_id)(j + 1));
                cell->replica[i].more = true;
            }
        }
    }
    t->calm_ms = cell->now_ms + 100 + rng_below(&t->rng, 1000);
}

static const struct {
    const char *what;
    uint32_t replicas;
    void (*befall)(struct trouble *t);
    uint64_t age_ms_max; /* 0: no limit. */
} troubles[] = {
    {"none", 3, nothing_befalls, 3 * 100}, /* Three heartbeats. */
    {"delays one way", 3, one_way_is_slow, 0},
    {"pauses", 3, one_stands_still, 0},
    {"one cut off, and changes of master", 3, one_is_cut_off, 0},
    {"restarts", 3, one_begins_anew, 0},
    {"all of them", 3, anything_befalls, 0},
    {"partitions", 5, they_part, 0},
};

static void ask_all(struct trouble *t)
{
    for (uint32_t i = 0; i < t->cell->count; i++) {
        const struct replica *r = &t->cell->replica[i];
        if (r->paused) {
            continue;
        }
        if (t->cell->now_ms % 10 == 0 && status_of(t->cell, i).paxos.serving) {
            ask(t->cell, i, OP_NODE_PUT, 9, ++t->tag, NAME, "x");
        }
        read_at(t->cell, i, ++t->tag, WIRE_STALE);
    }
}

static void live_in_trouble(uint32_t which, struct trouble *t)
{
    struct cell *cell = cell_start(troubles[which].replicas);
    t->cell = cell;
    t->acked_count = 0;
    cell->unchecked = true;
    await_master(cell);
    pass(cell, 1000);
    cell->look = look_at_ages;
    cell->look_context = t;
    for (uint64_t end_ms = cell->now_ms + LIFE_MS; cell->now_ms < end_ms;) {
        if (cell->now_ms >= t->calm_ms) {
            troubles[which].befall(t);
        }
        ask_all(t);
        pass(cell, 1);
    }
    cell_free(cell);
}

static void no_state_is_older_than_reported(void **state)
{
    (void)state;
    for (uint32_t which = 0; which < sizeof troubles / sizeof *troubles; which++) {
        static struct trouble t;
        t = (struct trouble){.rng = {.state = which}};
        for (uint32_t seed = 0; seed < SEEDS; seed++) {
            t.calm_ms = 0;
            live_in_trouble(which, &t);
        }
        assert_true(t.received > 10000);
        const uint64_t max = troubles[which].age_ms_max;
        if (max > 0) {
            assert_true(t.age_ms_max <= max && t.unknown == 0);
        } else {
            assert_true(t.behind > 100);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_are_linearizable_by_default),
        cmocka_unit_test(a_lease_answers_without_a_round),
        cmocka_unit_test(a_status_may_be_requested_with_an_earlier_time),
        cmocka_unit_test(a_pause_ends_the_lease),
        cmocka_unit_test(without_firm_leases_it_is_linearizable),
        cmocka_unit_test(a_lease_that_ran_out_answers_nothing),
        cmocka_unit_test(a_lease_ends_before_another_master),
        cmocka_unit_test(no_read_overtakes_a_page_of_watches),
        cmocka_unit_test(a_sequential_read_waits_for_its_revision),
        cmocka_unit_test(a_wait_has_a_limit),
        cmocka_unit_test(a_replica_alone_answers_stale_reads),
        cmocka_unit_test(an_unknown_age_is_too_old),
        cmocka_unit_test(no_age_is_counted_over_a_pause),
        cmocka_unit_test(refusals_report_their_level),
        cmocka_unit_test(a_forming_replica_answers_nothing),
        cmocka_unit_test(a_clean_shutdown_refuses_reads),
        cmocka_unit_test(waiting_reads_have_a_limit),
        cmocka_unit_test(many_answers_take_several_turns),
        cmocka_unit_test(no_state_is_older_than_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
