/* SPDX-License-Identifier: Apache-2.0
 *
 * test_mover_backup.c -- the search for a group backup's cut, and movers that form a group from
 * the cells of such a backup.  The fixture fails any order to a detached map's endpoints.
 */
#include "lease/group/backup.h"
#include "lockd/mover/cut.h"
#include "tests/unit/tools/mover_fixture.h"

enum { NAMES = 12, SLOT = 7 };

/* ------------------------------------------------------------------ the cut */

struct answer {
    bool is_silent;
    struct group_report report;
    struct group_activity activity;
    uint64_t snapshot;
};

/* Changes the idle answers of the second cell. */
typedef void spoil(struct answer *a, const struct cut *c);

static void nothing(struct answer *a, const struct cut *c)
{
    (void)a, (void)c;
}

#define SPOIL(name, statement)                                                                     \
    static void name(struct answer *a, const struct cut *c)                                        \
    {                                                                                              \
        (void)c;                                                                                   \
        statement;                                                                                 \
    }
SPOIL(newer_map, a->report.epoch++)
SPOIL(older_map, a->report.epoch--)
SPOIL(restored, a->report.cell++)
SPOIL(silent_at_last, a->is_silent = c->phase == CUT_CONFIRM)
SPOIL(silent_in_release, a->is_silent = c->phase == CUT_RELEASE)
SPOIL(sealed, a->report.seal = 1)
SPOIL(sending, a->report.outgoing.phase = GROUP_COMMITTED)
SPOIL(receiving, a->report.incoming.phase = c->phase == CUT_SETTLE ? GROUP_IDLE : GROUP_PENDING)
SPOIL(reserved, a->activity.reservations = 1)
SPOIL(lagging, a->activity.tables_slot--)
SPOIL(old_snapshot, a->snapshot--)
SPOIL(active_at_last, a->activity.number += c->phase == CUT_CONFIRM)
SPOIL(active_after_release, a->activity.number += c->phase == CUT_RELEASE)

/* Runs one attempt, and asserts that it leaves no transaction held. */
static struct cut_action attempt(struct cut *c, spoil *change, uint64_t *now_ms)
{
    bool held[2] = {false, false};
    for (;; ++*now_ms) {
        const struct cut_action action = cut_next(c, *now_ms);
        struct answer a = {
            .report = {.cell = action.cell + 1, .epoch = 5, .membership = GROUP_MEMBER},
            .activity = {.number = 3, .slot = SLOT, .tables_slot = SLOT},
            .snapshot = SLOT};
        (action.cell == 1 ? change : nothing)(&a, c);
        uint8_t data[GROUP_ACTIVITY_SIZE];
        struct writer w = writer_over(data, sizeof data);
        group_activity_encode(&a.activity, &w);
        a.report.data = bytes_of(data, w.size);
        if (action.kind == CUT_ASK) {
            assert_in_range(action.query.hold.duration_ms, 0, GROUP_HOLD_MS_MAX);
            held[action.cell] = action.query.hold.transactions;
            cut_answered(c, a.is_silent ? NULL : &a.report);
        } else if (action.kind == CUT_PIN) {
            cut_pinned(c, a.snapshot);
        } else if (action.kind != CUT_WAIT) {
            assert_false(held[0] || held[1]);
            return action;
        }
    }
}

static void begin(struct cut *ret_cut)
{
    cut_begin(ret_cut,
              &(struct group_map){.epoch = 5, .cells_count = 2, .cells = {{.id = 1}, {.id = 2}}});
}

static void test_each_obstacle_fails_an_attempt_and_the_next_succeeds(void **state)
{
    (void)state;
    static const struct {
        spoil *change;
        enum cut_obstacle obstacle;
    } cases[] = {
        {nothing, CUT_NO_OBSTACLE},
        {silent_in_release, CUT_NO_OBSTACLE},
        {active_after_release, CUT_NO_OBSTACLE},
        {newer_map, CUT_NEWER_MAP},
        {older_map, CUT_MAP_CHANGE},
        {sealed, CUT_MAP_CHANGE},
        {restored, CUT_REPLACED},
        {silent_at_last, CUT_SILENT},
        {sending, CUT_MIGRATION},
        {receiving, CUT_MIGRATION},
        {reserved, CUT_RESERVED},
        {lagging, CUT_SLOW},
        {old_snapshot, CUT_NO_SNAPSHOT},
        {active_at_last, CUT_DISTURBED},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct cut c;
        uint64_t now_ms = 1;
        begin(&c);
        const struct cut_action end = attempt(&c, cases[i].change, &now_ms);
        assert_int_equal(end.obstacle, cases[i].obstacle);
        assert_int_equal(end.kind, end.obstacle == CUT_NO_OBSTACLE ? CUT_DONE : CUT_FAILED);
        assert_true(end.kind == CUT_DONE || end.cell == 1);
        assert_int_equal(attempt(&c, nothing, &now_ms).kind, CUT_DONE);
    }
}

static void test_only_a_slow_cell_makes_the_pause_longer(void **state)
{
    (void)state;
    struct cut c;
    uint64_t now_ms = 1;
    begin(&c);
    for (int i = 0; i < 5; i++) {
        attempt(&c, reserved, &now_ms);
    }
    assert_int_equal(c.paused_ms, 1000);
    for (int i = 0; i < 5; i++) {
        attempt(&c, lagging, &now_ms);
    }
    assert_int_equal(c.paused_ms, GROUP_HOLD_MS_MAX);
}

/* -------------------------------------------------------------- the restore */

static void restore_from(struct world *w, unsigned cell, uint64_t backup)
{
    struct lease_state *l = back_up(w, cell);
    lease_group_detach(l, backup, /* wall_ms= */ 1);
    restore(w, cell, l);
    open_locks(&w->cells[cell]);
}

/* `lockctl group add a b c`, or without c. */
static struct mover_goal adding_all(const struct world *w, unsigned count)
{
    static struct group_cell others[2];
    struct mover_goal goal = adding(w, A);
    for (unsigned i = B; i < count; i++) {
        others[goal.restored_count++] = (struct group_cell){
            .name = text(cell_names[i]), .id = w->cells[i].id, .endpoints = text(cell_names[i])};
    }
    goal.restored_cells = others;
    return goal;
}

static void test_forming_the_copy_can_be_repeated_after_any_order(void **state)
{
    (void)state;
    for (unsigned entry = A; entry <= C; entry++) {
        int outcome = KILLED;
        for (uint64_t orders = 1; outcome == KILLED; orders++) {
            struct world w;
            form(&w, 3, NAMES);
            succeed(&w, goal_of(&w, MOVER_MOVE, name_of(first_in(&w, A)), B));
            for (unsigned cell = A; cell <= C; cell++) {
                restore_from(&w, cell, /* backup= */ 1);
            }
            outcome = run_for(&w, adding_all(&w, 3), orders);
            succeed(&w, through(entry, adding_all(&w, 3)));
            assert_balanced(&w, A, 3);
            world_end(&w);
        }
        assert_int_equal(outcome, MOVER_DONE);
    }
}

static void test_a_partial_or_mixed_set_forms_no_group(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    restore_from(&w, A, /* backup= */ 1);
    restore_from(&w, B, /* backup= */ 1);
    const uint64_t seals = w.steps[GROUP_SEAL];
    expect(&w, adding_all(&w, 2), MOVER_REFUSED, "c of the group backup is missing");
    expect(&w, adding_all(&w, 3), MOVER_REFUSED, "is missing"); /* c is live. */
    expect(&w, adding(&w, C), MOVER_REFUSED, "same group backup");
    struct mover_goal without_c = adding_all(&w, 2);
    without_c.kind = MOVER_REMOVE;
    without_c.lost = true;
    without_c.cell = text("c");
    without_c.id = 0;
    expect(&w, without_c, MOVER_REFUSED, "--no-survivor");
    restore_from(&w, C, /* backup= */ 2);
    expect(&w, adding_all(&w, 3), MOVER_REFUSED, "same group backup");
    assert_int_equal(w.steps[GROUP_SEAL], seals);
    world_end(&w);
}

static void test_a_survivor_readmits_cells_of_a_group_backup(void **state)
{
    (void)state;
    struct world w;
    form(&w, 3, NAMES);
    restore_from(&w, A, /* backup= */ 1);
    restore_from(&w, B, /* backup= */ 1);
    succeed(&w, through(C, adding_all(&w, 2)));
    assert_balanced(&w, A, 3);
    world_end(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_each_obstacle_fails_an_attempt_and_the_next_succeeds),
        cmocka_unit_test(test_only_a_slow_cell_makes_the_pause_longer),
        cmocka_unit_test(test_forming_the_copy_can_be_repeated_after_any_order),
        cmocka_unit_test(test_a_partial_or_mixed_set_forms_no_group),
        cmocka_unit_test(test_a_survivor_readmits_cells_of_a_group_backup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
