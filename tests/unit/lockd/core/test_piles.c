/* SPDX-License-Identifier: Apache-2.0
 *
 * The cost of a turn doesn't depend on the size of the state (tests/sim/piles/piles.h).  This host
 * is one replica with a disk that stores nothing.
 *
 *     test_lockd_core_piles [PATTERN [SEED]]
 *
 * runs the cases whose names match, with random mixes from this seed on.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "paxos/base/min_max.h"
#include "paxos/base/rng.h"
#include "tests/sim/piles/piles.h"

enum {
    CASES_MAX = 100,
    MIXES = 4,
    PERCENT_FIRST = 25,
    PERCENT_LAST = 400,
    SLACK_WORK = 100 * 1000,
    CHECKPOINT_WORK = 2200 * 1000, /* A small pile is built before a checkpoint is due. */
};

static struct {
    struct service *s;
    struct meter meter;
    uint64_t now_ms, wake_at_ms;
    bool has_input, serves;
} host;

/* -------------------------------------------------------------------- host */

static void turn(void)
{
    meter_charge(&host.meter);
    const struct service_output *out = service_turn(host.s, host.now_ms, host.now_ms);
    meter_charge(NULL);
    for (uint32_t i = 0; i < out->events_count; i++) {
        piles_event(&out->events[i]);
    }
    for (uint32_t i = 0; i < out->replies_count; i++) {
        piles_reply(&out->replies[i]);
    }
    if (out->zookeeper != NULL) {
        piles_zookeeper(out->zookeeper);
    }
    const struct store_batch batch = out->store != NULL ? *out->store : (struct store_batch){0};
    host.has_input = out->more || out->store != NULL;
    host.wake_at_ms = out->wake_at_ms;
    meter_charge(&host.meter);
    service_advance(host.s);
    meter_end_turn(&host.meter);

    meter_charge(&host.meter);
    if (batch.ticket != 0) {
        service_durable(host.s, host.now_ms, batch.ticket);
    }
    if (batch.set != NULL) {
        service_set_durable(host.s, batch.set->applied_slot);
    }
    meter_charge(NULL);
    struct paxos_status status;
    paxos_status(service_paxos(host.s), host.now_ms, &status);
    host.serves = status.serving;
}

void host_pass(void)
{
    host.has_input |= ++host.now_ms >= host.wake_at_ms;
    while (host.has_input) {
        turn();
    }
}

uint64_t host_now_ms(void)
{
    return host.now_ms;
}

const struct service *host_master(void)
{
    return host.serves ? host.s : NULL;
}

struct service *host_begin_input(void)
{
    meter_charge(&host.meter);
    return host.s;
}

void host_end_input(void)
{
    meter_charge(NULL);
    host.has_input = true;
}

struct meter *host_meter(uint32_t index)
{
    return index == 0 ? &host.meter : NULL;
}

void host_reached(enum piles_moment moment)
{
    if (moment == PILES_ENDING) {
        service_check(host.s);
    }
}

void host_fail(const char *check, const char *text)
{
    fail_msg("%s: %s", check, text);
    abort();
}

static void *allocate(void *meter, size_t size)
{
    meter_allocate(meter, size);
    return malloc(size);
}

static void release(void *context, void *memory, size_t size)
{
    struct meter *meter = context;
    meter->allocated -= size;
    free(memory);
}

static __attribute__((noreturn)) void exhausted(void *context)
{
    (void)context;
    abort();
}

static void start(void)
{
    const struct lease_allocator allocator = {allocate, release, exhausted, &host.meter};
    const struct paxos_restored restored = {
        .hard.members = {.number = 1,
                         .settings.drift_ppm = 10000,
                         .count = 1,
                         .member = {{.id = 1, .identity = 1, .address = "a"}}}};
    struct service_config config = {.paxos = {.self = 1,
                                              .identity = 1,
                                              .incarnation = 1,
                                              .heartbeat_ms = 100,
                                              .lease_ms = 500,
                                              .jitter_ms_min = 50,
                                              .jitter_ms_max = 150,
                                              .disk_stall_ms = 2000},
                                    .cell = "test"};
    piles_configure(&config);
    memset(&host, 0, sizeof host);
    host.s = service_new(&config, &allocator);
    assert_true(service_loaded(host.s, /* applied_slot= */ 0, /* position= */ 0, /* digest= */ 0));
    assert_true(service_start(host.s, &restored));
    meter_begin_turn(&host.meter);
}

/* ------------------------------------------------------------------- cases */

static struct piles_result play(const struct pile_order *orders, uint32_t count)
{
    char text[256];
    start();
    const struct piles_result result = piles_play(orders, count);
    service_free(host.s);
    for (uint32_t i = 0; i < count; i++) {
        printf("# %u %% of: %s\n", orders[i].percent, piles_kind_name(orders[i].kind));
    }
    printf("#   %s\n", piles_describe(&result, text, sizeof text));
    assert_int_equal(host.meter.allocated, 0);
    assert_true(result.ending.work > 0); /* The core is the counted one. */
    piles_judge(&result);
    return result;
}

static bool has_grown(struct piles_result small, struct piles_result large)
{
    return large.piling.work > 2 * max_of(small.piling.work, CHECKPOINT_WORK) ||
           large.ending.work > 2 * small.ending.work + SLACK_WORK;
}

/* A cheap loop over a pile stays below the bound at these sizes, but grows with the pile.  So does
 * bounded work until it has reached its budget, which the third size tells apart. */
static void test_growth(void **state)
{
    const uint32_t kind = *(const uint32_t *)*state;
    struct piles_result last = play(&(struct pile_order){kind, PERCENT_FIRST}, 1);
    for (uint32_t percent = 4 * PERCENT_FIRST; percent <= PERCENT_LAST; percent *= 4) {
        const struct piles_result next = play(&(struct pile_order){kind, percent}, 1);
        if (!has_grown(last, next)) {
            return;
        }
        last = next;
    }
    host_fail("work", "the longest turn grows with the pile");
}

static void test_mix(void **state)
{
    struct rng rng = {.state = *(const uint32_t *)*state};
    struct pile_order orders[PILES_MAX];
    const uint32_t count = (uint32_t)rng_between(&rng, 2, PILES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        orders[i].kind = (uint32_t)rng_below(&rng, piles_kinds());
        orders[i].percent = (uint32_t)rng_between(&rng, 5, 100);
    }
    play(orders, count);
}

static struct pile_order order_of(const char *name, uint32_t percent)
{
    uint32_t kind = 0;
    while (strcmp(piles_kind_name(kind), name) != 0) {
        assert_true(++kind < piles_kinds());
    }
    return (struct pile_order){kind, percent};
}

/* Watches and caches look up each directory above a change. */
static void test_long_paths(void **state)
{
    (void)state;
    const struct pile_order deep = order_of("deep ephemeral locks with a lock-delay", 100);
    play((struct pile_order[]){order_of("watchers that lose their right", 46), deep}, 2);
    play((struct pile_order[]){order_of("cached names in a directory that gets an ACL", 6), deep},
         2);
}

/* The master predicts what each expiry deletes, and applies other entries in the same turn. */
static void test_deep_expiries(void **state)
{
    (void)state;
    const struct pile_order orders[] = {
        order_of("sessions with deep locks that expire together", 83),
        order_of("holders of a lock that expire with a lock-delay", 60),
        order_of("cached names of sessions that close", 91),
        order_of("ephemeral files with content of a session that closes", 66)};
    play(orders, sizeof orders / sizeof *orders);
}

int main(int argc, char **argv)
{
    static uint32_t numbers[CASES_MAX];
    static char mixes[MIXES][32];
    struct CMUnitTest tests[CASES_MAX];
    const uint32_t first_seed = argc > 2 ? (uint32_t)strtoul(argv[2], NULL, 10) : 1;
    uint32_t count = 0;
    assert_true(piles_kinds() + MIXES + 2 <= CASES_MAX);
    for (; count < piles_kinds(); count++) {
        numbers[count] = count;
        tests[count] = (struct CMUnitTest){.name = piles_kind_name(count),
                                           .test_func = test_growth,
                                           .initial_state = &numbers[count]};
    }
    for (uint32_t i = 0; i < MIXES; i++, count++) {
        numbers[count] = first_seed + i;
        snprintf(mixes[i], sizeof mixes[i], "mix %u", numbers[count]);
        tests[count] = (struct CMUnitTest){
            .name = mixes[i], .test_func = test_mix, .initial_state = &numbers[count]};
    }
    tests[count++] = (struct CMUnitTest){.name = "long paths", .test_func = test_long_paths};
    tests[count++] = (struct CMUnitTest){.name = "deep expiries", .test_func = test_deep_expiries};
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return _cmocka_run_group_tests("piles", tests, count, NULL, NULL);
}
