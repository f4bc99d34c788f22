/* SPDX-License-Identifier: Apache-2.0
 *
 * When a cell that the group has left behind ends its map change.  The test stands in for
 * steward.c: it plays the sealed cell, and a member that shows its map.
 */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include "lockd/steward/internal.h"

#include <cmocka.h>

enum { OWN_CELL = 2, FIRST_EPOCH = 5, MAP_MAX = 64 };

static struct steward steward;
static uint64_t epoch_in_force; /* In the member. */

static struct bytes print_map(uint64_t epoch, char text[MAP_MAX])
{
    snprintf(text, MAP_MAX, "group g\nepoch %" PRIu64 "\ncell a 0000000000000001 1 a:1\n", epoch);
    return bytes_of(text, strlen(text));
}

static void seal(uint64_t epoch)
{
    static char text[MAP_MAX];
    steward.report.seal++;
    steward.report.sealed_epoch = epoch;
    steward.report.map = print_map(epoch, text);
    assert_true(group_map_parse(steward.report.map, &steward.next_map));
}

void steward_call(struct steward *s, struct call *call, const struct group_cell *to,
                  const struct group_order *order, call_ended *ended)
{
    char text[MAP_MAX];
    assert_int_equal(to->id != OWN_CELL, group_is_question(order));
    if (group_is_question(order)) {
        uint8_t room[LEASE_GROUP_REPORT_MAX];
        struct writer w = writer_over(room, sizeof room);
        group_report_encode(&(struct group_report){.cell = to->id,
                                                   .epoch = epoch_in_force,
                                                   .map = print_map(epoch_in_force, text)},
                            &w);
        ended(s, call, bytes_of(room, w.size));
    } else if (order->step == GROUP_SEAL) {
        seal(order->seal.known_epoch);
    } else {
        assert_int_equal(order->step, GROUP_OPEN);
        assert_int_equal(order->open.seal, s->report.seal);
        s->report.seal = 0;
    }
}

static void run_for(int ms)
{
    for (; ms > 0; ms -= STEWARD_TICK_MS) {
        steward.now_ms += STEWARD_TICK_MS;
        stalls_tick(&steward);
        questions_tick(&steward);
    }
}

/* Runs until the cell has sealed itself with the member's newer map. */
static int catch_up(void **state)
{
    (void)state;
    memset(&steward, 0, sizeof steward);
    steward.cell = OWN_CELL;
    steward.report.membership = GROUP_FORMER;
    seal(FIRST_EPOCH);
    epoch_in_force = FIRST_EPOCH + 1;
    run_for(STEWARD_PATIENCE_MS);
    assert_int_equal(steward.report.sealed_epoch, FIRST_EPOCH);
    run_for(STEWARD_TICK_MS);
    assert_int_equal(steward.report.sealed_epoch, epoch_in_force);
    return 0;
}

static void the_cell_opens_one_tick_after_its_last_own_seal(void **state)
{
    (void)state;
    for (int i = 0; i < 3; i++) {
        epoch_in_force++;
        run_for(STEWARD_TICK_MS);
        assert_int_equal(steward.report.sealed_epoch, epoch_in_force);
        assert_int_not_equal(steward.report.seal, 0);
    }
    run_for(STEWARD_TICK_MS);
    assert_int_equal(steward.report.seal, 0);
}

static void a_mover_that_seals_the_cell_again_gets_time(void **state)
{
    (void)state;
    seal(++epoch_in_force);
    run_for(2 * STEWARD_PATIENCE_MS);
    assert_int_not_equal(steward.report.seal, 0);
    run_for(STEWARD_TICK_MS);
    assert_int_equal(steward.report.seal, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(the_cell_opens_one_tick_after_its_last_own_seal, catch_up),
        cmocka_unit_test_setup(a_mover_that_seals_the_cell_again_gets_time, catch_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
