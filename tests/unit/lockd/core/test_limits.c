/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "lockd/core/access/limits.h"
#include "paxos/base/rng.h"

enum { SECOND = 1000, START_MS = 5000000, SEED = 17 };

static struct bytes text(const char *t)
{
    return bytes_of(t, strlen(t));
}

static struct limits *limits_of(const struct limits_rule *rules, uint32_t count)
{
    void *memory = calloc(1, limits_size());
    assert_non_null(memory);
    return limits_init(memory, rules, count);
}

static struct limits *limit_all(uint64_t requests, uint64_t bytes)
{
    const struct limits_rule rule = {.principal = text("*"), .per_second = {requests, bytes}};
    return limits_of(&rule, 1);
}

/* Returns 0, or after how many milliseconds the client should come back. */
static uint64_t ask(struct limits *l, uint64_t now_ms, const char *principal, uint64_t client,
                    enum operation op, size_t bytes)
{
    const struct limits_request request = {
        .principal = text(principal), .client = client, .op = op, .bytes = bytes};
    struct limits_refusal refusal;
    if (limits_admit(l, now_ms, &request, &refusal)) {
        return 0;
    }
    assert_true(refusal.retry_ms > 0);
    return refusal.retry_ms;
}

/* How many of `count` requests at the same time are accepted. */
static uint32_t burst(struct limits *l, uint64_t now_ms, const char *principal, uint32_t count)
{
    uint32_t accepted = 0;
    for (uint32_t i = 0; i < count; i++) {
        accepted += ask(l, now_ms, principal, 1, OP_NODE_GET, 100) == 0;
    }
    return accepted;
}

/* -------------------------------------------------------------------- rules */

static void test_each_principal_has_its_rule(void **state)
{
    (void)state;
    const struct limits_rule rules[] = {
        {.principal = text("batch"), .per_second = {[LIMITS_REQUESTS] = 20}},
        {.principal = text("*"), .per_second = {[LIMITS_REQUESTS] = 50}},
        {.principal = text("ops")},
    };
    static const struct {
        const char *principal;
        uint32_t accepted;
    } rows[] = {
        {"batch", 20}, {"ops", 1000}, {"other", 50}, {"another", 50}, {"root", 1000},
        {"", 1000},
    };
    struct limits *l = limits_of(rules, 3);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_int_equal(burst(l, START_MS, rows[i].principal, 1000), rows[i].accepted);
    }
    free(l);
    l = limits_of(rules, 1); /* Without a default. */
    assert_int_equal(burst(l, START_MS, "other", 1000), 1000);
    free(l);
}

static void test_what_keeps_or_frees_is_never_refused(void **state)
{
    (void)state;
#define OPERATION(operation, name, command, traits) operation,
    static const enum operation all[] = {OPERATION_MAP(OPERATION)};
#undef OPERATION
    static const enum operation never[] = {
        OP_SESSION_KEEPALIVE, OP_CACHE_BEGIN, OP_CACHE_ACK,  OP_SESSION_CLOSE,
        OP_LOCK_RELEASE,      OP_LOCK_CANCEL, OP_NODE_CLOSE, OP_CELL_STATUS,
        OP_WATCH_REMOVE,      OP_SESSION_BIND, OP_GROUP_TAKE, OP_GROUP_ORDER,
        OP_SESSION_END,
    };
    struct limits *l = limit_all(10, 0);
    assert_int_equal(burst(l, START_MS, "a", 11), 10);
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        bool expected = false;
        for (size_t j = 0; j < sizeof never / sizeof never[0]; j++) {
            expected = expected || all[i] == never[j];
        }
        assert_int_equal(ask(l, START_MS, "a", 1, all[i], 100) == 0, expected);
    }
    free(l);
}

/* ------------------------------------------------------------------- bounds */

/* Checks a limit the other way round: what was used leaks away at the rate of the limit, and
 * never exceeds one second's worth. */
struct leak {
    uint64_t rate, level, at_ms; /* `level` is in thousandths. */
};

static void leak_add(struct leak *k, uint64_t now_ms, uint64_t amount)
{
    const uint64_t leaked = (now_ms - k->at_ms) * k->rate;
    k->level = (k->level > leaked ? k->level - leaked : 0) + amount * 1000;
    k->at_ms = now_ms;
    assert_true(k->level <= k->rate * 1000 + k->rate / 1000 + 1);
}

static void test_never_more_than_the_rate_and_a_burst(void **state)
{
    (void)state;
    enum { REQUESTS = 700, BYTES = 300000, ROUNDS = 200000, LARGEST = 2000 };
    struct rng rng = {SEED};
    struct limits *l = limit_all(REQUESTS, BYTES);
    struct leak requests = {.rate = REQUESTS}, bytes = {.rate = BYTES};
    uint64_t now_ms = START_MS, accepted = 0;
    for (uint32_t i = 0; i < ROUNDS; i++) {
        /* Sometimes silence, so that the buckets fill. */
        now_ms += rng_below(&rng, 1000) == 0 ? rng_below(&rng, 3000) : rng_below(&rng, 2);
        const size_t size = 1 + rng_below(&rng, LARGEST);
        if (ask(l, now_ms, "a", rng_below(&rng, 20), OP_NODE_PUT, size) == 0) {
            leak_add(&requests, now_ms, 1);
            leak_add(&bytes, now_ms, size);
            accepted++;
        }
    }
    assert_true(accepted > ROUNDS / 100);
    free(l);
}

static void test_large_replies_are_paid_for_later(void **state)
{
    (void)state;
    struct limits *l = limit_all(0, 1000000);
    assert_int_equal(ask(l, START_MS, "a", 1, OP_NODE_LIST, 100), 0);
    limits_replied(l, START_MS, text("a"), OP_NODE_LIST, 4000000);
    /* One second's worth was saved. */
    assert_int_equal(ask(l, START_MS, "a", 1, OP_NODE_GET, 100), 3001);
    assert_int_equal(ask(l, START_MS + 1000, "a", 2, OP_NODE_GET, 100), 2001);
    assert_int_equal(ask(l, START_MS, "b", 3, OP_NODE_GET, 100), 0);
    assert_int_equal(ask(l, START_MS + 3001, "a", 1, OP_NODE_GET, 100), 0);
    free(l);
}

static void test_what_exceeds_a_bucket_needs_a_full_one(void **state)
{
    (void)state;
    struct limits *l = limit_all(0, 1000);
    assert_int_equal(ask(l, START_MS, "a", 1, OP_NODE_PUT, 5000), 0);
    assert_int_equal(ask(l, START_MS, "a", 1, OP_NODE_PUT, 5000), 5000);
    assert_true(ask(l, START_MS + 4999, "a", 1, OP_NODE_PUT, 5000) > 0);
    assert_int_equal(ask(l, START_MS + 5000, "a", 1, OP_NODE_PUT, 5000), 0);
    free(l);
}

/* ------------------------------------------------------------------- shares */

/* Clients that each repeat a request as soon as it is accepted, in virtual time.  Those that
 * obey wait as liblockd does: for one to two times as long as they are told. */
enum { OBEYING_MAX = 200, FLOODS_MAX = 4, FLOOD_A_MS = 20, RUN_MS = 20 * SECOND };

struct crowd {
    struct limits *limits;
    struct rng rng;
    uint32_t obeying, floods, upkeep_a_ms;
    size_t reply_bytes;
    uint64_t next_ms[OBEYING_MAX];
    uint32_t accepted[OBEYING_MAX];
    uint32_t total, in_tenth, busiest_tenth;
};

static void crowd_turn(struct crowd *c, uint64_t ms)
{
    const uint64_t now_ms = START_MS + ms;
    for (uint32_t i = 0; i < c->upkeep_a_ms; i++) {
        assert_int_equal(ask(c->limits, now_ms, "a", 1, OP_SESSION_KEEPALIVE, 100), 0);
    }
    for (uint32_t i = 0; i < c->floods * FLOOD_A_MS; i++) {
        const uint64_t client = OBEYING_MAX + i % c->floods;
        c->total += ask(c->limits, now_ms, "a", client, OP_NODE_GET, 100) == 0;
    }
    for (uint32_t turn = 0; turn < c->obeying; turn++) {
        const uint32_t i = (uint32_t)((turn + ms) % c->obeying); /* None is always first. */
        if (c->next_ms[i] > ms) {
            continue;
        }
        const uint64_t retry_ms = ask(c->limits, now_ms, "a", i, OP_NODE_GET, 100);
        c->next_ms[i] = ms + (retry_ms == 0 ? 1 : rng_between(&c->rng, retry_ms, 2 * retry_ms));
        if (retry_ms == 0) {
            c->accepted[i]++;
            c->total++;
            c->in_tenth++;
            limits_replied(c->limits, now_ms, text("a"), OP_NODE_GET, c->reply_bytes);
        }
    }
    if (ms % 100 == 99) {
        const bool is_steady = ms > 3 * SECOND; /* The first burst is used up. */
        c->busiest_tenth =
            is_steady && c->in_tenth > c->busiest_tenth ? c->in_tenth : c->busiest_tenth;
        c->in_tenth = 0;
    }
}

static void test_equal_shares(void **state)
{
    (void)state;
    static const struct {
        uint32_t requests, obeying, floods, upkeep_a_ms;
        size_t reply_bytes;    /* Not 0: bytes are limited instead, to so many requests. */
        uint32_t used_percent; /* Of the limit, by what isn't upkeep. */
    } rows[] = {
        {1000, 100, 0, 0, 0, 97},    /* Clients wait for a tenth of a second. */
        {1000, 100, 4, 0, 0, 97},    /* Some ignore refusals. */
        {50, 200, 0, 0, 0, 95},      /* They wait for four seconds. */
        {1000, 100, 0, 10, 0, 48},   /* Upkeep alone would need ten times the limit. */
        {1000, 3, 0, 0, 0, 97},      /* Few clients use it, too. */
        {1000, 100, 0, 0, 9900, 97}, /* The size of replies counts. */
    };
    for (size_t row = 0; row < sizeof rows / sizeof rows[0]; row++) {
        const uint32_t requests = rows[row].requests;
        const size_t reply_bytes = rows[row].reply_bytes;
        struct crowd c = {.limits = reply_bytes == 0
                                        ? limit_all(requests, 0)
                                        : limit_all(0, requests * (100 + reply_bytes)),
                          .rng = {SEED},
                          .obeying = rows[row].obeying,
                          .floods = rows[row].floods,
                          .upkeep_a_ms = rows[row].upkeep_a_ms,
                          .reply_bytes = reply_bytes};
        for (uint64_t ms = 0; ms < RUN_MS; ms++) {
            crowd_turn(&c, ms);
        }
        const uint32_t allowed = requests * (RUN_MS / SECOND + 1);
        const uint32_t share = c.total / (c.obeying + c.floods);
        uint32_t least = UINT32_MAX;
        for (uint32_t i = 0; i < c.obeying; i++) {
            least = c.accepted[i] < least ? c.accepted[i] : least;
        }
        print_message("# row %zu: %u of %u, share %u, least %u, busiest tenth %u\n", row,
                      c.total, allowed, share, least, c.busiest_tenth);
        assert_true(c.total <= allowed);
        assert_true(c.total >= allowed * rows[row].used_percent / 100);
        assert_true(least >= share * 3 / 4);
        assert_true(c.busiest_tenth <= 2 * requests / 10 + 10);
        free(c.limits);
    }
}

/* -------------------------------------------------------------------- table */

static const char *name_of(uint32_t number, char name[16])
{
    snprintf(name, 16, "p%u", number);
    return name;
}

static void test_principals_come_and_go(void **state)
{
    (void)state;
    enum { PRINCIPALS = 3 * LIMITS_ACTIVE_MAX };
    char name[16];
    struct limits *l = limit_all(2, 0);
    assert_int_equal(burst(l, START_MS, "busy", 5), 2);
    /* A few at a time: silent ones make room, and the busy one keeps its account. */
    uint64_t now_ms = START_MS;
    for (uint32_t i = 0; i < PRINCIPALS; i++) {
        now_ms += i % 50 == 0;
        assert_int_equal(burst(l, now_ms, name_of(i, name), 3), 2);
        if (i % 50 == 0) {
            const uint64_t allowed = 2 * (now_ms - START_MS) / SECOND;
            assert_true(burst(l, now_ms, "busy", 1) <= allowed);
        }
    }
    /* All at once: the first ones are forgotten. */
    now_ms += 10 * SECOND;
    for (uint32_t i = 0; i <= LIMITS_ACTIVE_MAX; i++) {
        assert_int_equal(burst(l, now_ms, name_of(i, name), 3), 2);
    }
    assert_int_equal(burst(l, now_ms, name_of(LIMITS_ACTIVE_MAX, name), 3), 0);
    assert_int_equal(burst(l, now_ms, name_of(0, name), 3), 2);
    free(l);
}

/* ------------------------------------------------------------------ reports */

static void test_refusals_are_reported_once_a_period(void **state)
{
    (void)state;
    enum { PERIOD = LIMITS_PERIOD_MS };
    struct limits *l = limit_all(10, 0);
    struct limits_refused refused;
    uint32_t reports = 0, counts[2] = {0};
    assert_false(limits_refused(l, START_MS, 0, &refused));
    for (uint64_t ms = 0; ms < 2 * PERIOD; ms++) {
        const struct limits_request request = {
            .principal = text("a"), .client = 1, .op = OP_NODE_GET};
        struct limits_refusal refusal;
        if (limits_admit(l, START_MS + ms, &request, &refusal)) {
            continue;
        }
        if (refusal.report) {
            assert_int_equal(refusal.before, counts[0]);
            reports++;
        }
        counts[ms / PERIOD]++;
    }
    assert_int_equal(reports, 2);
    assert_true(limits_refused(l, START_MS + 2 * PERIOD - 1, 0, &refused));
    assert_true(bytes_equal(refused.principal, text("a")));
    assert_int_equal(refused.kind, LIMITS_REQUESTS);
    assert_int_equal(refused.per_second, 10);
    assert_int_equal(refused.requests, counts[0]);
    assert_false(limits_refused(l, START_MS + 2 * PERIOD - 1, 1, &refused));
    assert_true(limits_refused(l, START_MS + 3 * PERIOD - 1, 0, &refused));
    assert_false(limits_refused(l, START_MS + 3 * PERIOD, 0, &refused));
    free(l);
}

static void test_few_principals_are_reported(void **state)
{
    (void)state;
    char name[16];
    struct limits *l = limit_all(1, 0);
    uint32_t reports = 0;
    for (uint32_t i = 0; i < 10 * LIMITS_REPORTED_MAX; i++) {
        const struct limits_request request = {
            .principal = text(name_of(i, name)), .client = i, .op = OP_NODE_GET};
        struct limits_refusal refusal;
        assert_true(limits_admit(l, START_MS, &request, &refusal));
        assert_false(limits_admit(l, START_MS, &request, &refusal));
        reports += refusal.report;
    }
    assert_int_equal(reports, LIMITS_REPORTED_MAX);
    struct limits_refused refused;
    assert_true(limits_refused(l, START_MS, LIMITS_REPORTED_MAX - 1, &refused));
    assert_false(limits_refused(l, START_MS, LIMITS_REPORTED_MAX, &refused));
    free(l);
}

static void test_reservations_are_served_in_order_and_owe_a_period_at_most(void **state)
{
    (void)state;
    enum { RATE = 10 };
    struct limits *l = limit_all(RATE, 0);
    struct limits_refusal delay;
    for (uint32_t i = 0; i < RATE; i++) {
        assert_true(limits_reserve(l, START_MS, text("a"), 1, &delay));
    }
    for (uint64_t i = 1; i <= 1000; i++) {
        const uint64_t due_ms = i * SECOND / RATE, longest_ms = LIMITS_PERIOD_MS + SECOND / RATE;
        assert_false(limits_reserve(l, START_MS, text("a"), 1, &delay));
        assert_int_equal(delay.retry_ms, due_ms < longest_ms ? due_ms : longest_ms);
        assert_int_equal(delay.report, i == 1);
    }
    assert_true(limits_reserve(l, START_MS + LIMITS_PERIOD_MS + SECOND, text("a"), 1, &delay));
    free(l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_principal_has_its_rule),
        cmocka_unit_test(test_what_keeps_or_frees_is_never_refused),
        cmocka_unit_test(test_never_more_than_the_rate_and_a_burst),
        cmocka_unit_test(test_large_replies_are_paid_for_later),
        cmocka_unit_test(test_what_exceeds_a_bucket_needs_a_full_one),
        cmocka_unit_test(test_equal_shares),
        cmocka_unit_test(test_principals_come_and_go),
        cmocka_unit_test(test_refusals_are_reported_once_a_period),
        cmocka_unit_test(test_few_principals_are_reported),
        cmocka_unit_test(test_reservations_are_served_in_order_and_owe_a_period_at_most),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
