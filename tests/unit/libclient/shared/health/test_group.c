/* SPDX-License-Identifier: Apache-2.0
 *
 * test_group.c -- which verdict the answers of a group's cells lead to, and when.
 */
#include "libclient/shared/health/group.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define TEXT BYTES_LITERAL
#define LINK(to, state_)                                                                       \
    .group_links = &(const struct wire_group_link){TEXT(to), TEXT(state_), TEXT("the reason")}, \
    .group_links_count = 1
#define LIST(issued)                                                                           \
    .revocation_lists = &(const struct wire_revocation_list){.ca = 1, .issued_ms = (issued)},  \
    .revocation_lists_count = 1
#define MOVE(phase, ms)                                                                        \
    .group_move = TEXT(phase), .group_move_ms = (ms), .group_move_cell = TEXT("east")

/* A group of two cells with one replica each.  A status has only what differs from a healthy
 * master's. */
struct row {
    const char *name;
    enum health_verdict first, later; /* At first sight, and if nothing changes. */
    enum health_state state;          /* Of west, later. */
    const char *finding;              /* A part of the first one, later; NULL: there is none. */
    struct wire_status east, west;
    bool is_silent, refuses, is_unlisted; /* These concern west. */
    uint64_t acls;
};

#define FINE HEALTH_HEALTHY, HEALTH_HEALTHY, HEALTH_CELL_HEALTHY, NULL
#define WEAK HEALTH_WEAK, HEALTH_WEAK, HEALTH_CELL_WEAK
#define WEAK_LATER HEALTH_HEALTHY, HEALTH_WEAK, HEALTH_CELL_WEAK
#define UNKNOWN HEALTH_UNKNOWN, HEALTH_UNKNOWN, HEALTH_CELL_UNKNOWN

static const struct row rows[] = {
    {"healthy", FINE, .west = {LINK("east", "up")}},
    {"dead", HEALTH_DOWN, HEALTH_DOWN, HEALTH_CELL_DOWN, "there: trouble",
     .east = {LINK("west", "silent")}, .is_silent = true},
    {"cut off from the client", UNKNOWN, "there: trouble", .east = {LINK("west", "up")},
     .is_silent = true},
    {"refuses the client", UNKNOWN, "the reason", .east = {LINK("west", "silent")},
     .is_silent = true, .refuses = true},
    {"restored", HEALTH_DOWN, HEALTH_DOWN, HEALTH_CELL_RESTORED, "group add",
     .west = {.cell_id = TEXT("3"), .group_restored = true}},
    {"replaced", HEALTH_DOWN, HEALTH_DOWN, HEALTH_CELL_REPLACED, "with the id 3",
     .west = {.cell_id = TEXT("3")}},
    {"given up", HEALTH_WEAK, HEALTH_WEAK, HEALTH_CELL_GIVEN_UP, "stop it",
     .west = {.group_given_up = true}, .is_unlisted = true},
    {"given up, and still serves", WEAK_LATER, "the same lock", .west = {.group_epoch = 6},
     .is_unlisted = true},
    {"removed", HEALTH_HEALTHY, HEALTH_HEALTHY, HEALTH_CELL_REMOVED, "only forwards",
     .west = {.group_removed = true}, .is_unlisted = true},
    {"refuses writes", WEAK, "are refused", .west = {.low_space = true}},
    {"an older map", WEAK_LATER, "epoch 6 instead of 7", .west = {.group_epoch = 6}},
    {"a change in progress", FINE,
     .west = {.group_epoch = 6, .group_sealed = true, .group_sealed_ms = 4999}},
    {"an unfinished change", WEAK, "being changed",
     .west = {.group_sealed = true, .group_sealed_ms = 5000}},
    {"a change in an older build", WEAK_LATER, "being changed", .west = {.group_sealed = true}},
    {"a move in progress", FINE, .west = {MOVE("given", 4999)}},
    {"an unfinished move", WEAK, "move to the cell east", .west = {MOVE("given", 5000)}},
    {"an unfinished arrival", WEAK, "move from the cell east", .west = {MOVE("received", 5000)}},
    {"a move that waits for holders", FINE, .west = {MOVE("announced", 29999)}},
    {"an old announcement", WEAK, "announced", .west = {MOVE("announced", 30000)}},
    {"a transaction in progress", FINE, .west = {.reservations = 9, .reserved_ms = 4999}},
    {"an old reservation", WEAK, "waits for the cell east",
     .west = {.reservations = 1, .reserved_ms = 5000, .reserved_home = TEXT("east")}},
    {"a refused link", WEAK, "the reason", .west = {LINK("east", "refused")}},
    {"a link to a stranger", WEAK, "the reason", .west = {LINK("east", "stranger")}},
    {"waiting", HEALTH_DOWN, HEALTH_DOWN, HEALTH_CELL_WAITING, "lockctl group confirm",
     .west = {.group_waiting = true}},
    {"waiting, with a link's failure among the warnings", HEALTH_DOWN, HEALTH_DOWN,
     HEALTH_CELL_WAITING, "the reason",
     .west = {.group_waiting = true, LINK("east", "refused"),
              .warnings = &(const struct bytes)TEXT("the reason"), .warnings_count = 1}},
    {"other access lists", WEAK_LATER, "access lists differ", .acls = 1},
    {"the same revocations", FINE, .east = {LIST(1000)}, .west = {LIST(1000)}},
    {"a missed revocation", HEALTH_HEALTHY, HEALTH_HEALTHY, HEALTH_CELL_HEALTHY,
     "older revocation list than the cell east", .east = {LIST(2000)}, .west = {LIST(1000)}},
    {"a missed drop of a CA", HEALTH_HEALTHY, HEALTH_HEALTHY, HEALTH_CELL_HEALTHY,
     "trusts a CA that the cell east doesn't", .east = {LIST(1000)},
     .west = {.revocation_lists = (const struct wire_revocation_list[]){{1, 1000, 0}, {2, 0, 0}},
              .revocation_lists_count = 2}},
};

struct scene {
    struct wire_status status[2];
    struct health own[2], verdict;
    struct health_cell cells[2];
};

static void set_cell(struct scene *s, size_t i, const char *name, const char *id,
                     const struct wire_status *status)
{
    static const struct wire_member member = {.id = 1, .peer = TEXT("h:1"), .heard = true};
    struct wire_status *master = &s->status[i];
    *master = *status;
    master->cell = (struct bytes){.chars = name, .size = strlen(name)};
    master->cell_id =
        status->cell_id.size > 0 ? status->cell_id : (struct bytes){.chars = id, .size = 1};
    master->group = (struct bytes)TEXT("prod");
    master->group_epoch = status->group_epoch != 0 ? status->group_epoch : 7;
    master->serving = !status->group_waiting;
    master->members = &member;
    master->members_count = 1;
    health_judge_replica(&s->own[i], master);
    s->cells[i] = (struct health_cell){name, id, .is_listed = true, .status = master,
                                       .own = &s->own[i], .has_acls = true};
}

static void set_scene(struct scene *s, const struct row *row)
{
    *s = (struct scene){.verdict.count = 0};
    set_cell(s, 0, "east", "1", &row->east);
    set_cell(s, 1, "west", "2", &row->west);
    s->cells[1].is_listed = !row->is_unlisted;
    s->cells[1].acls_digest = row->acls;
    if (row->is_silent) {
        const struct health_answer answer = {
            .endpoint = "there", .trouble = "trouble", .refused = row->refuses};
        health_judge_cell(&s->own[1], /* master= */ NULL, &answer, /* count= */ 1);
        s->cells[1].status = NULL;
        s->cells[1].refused = row->refuses;
    }
}

static void free_scene(struct scene *s)
{
    health_free(&s->own[0]);
    health_free(&s->own[1]);
    health_free(&s->verdict);
}

/* `step` counts intervals of HEALTH_SETTLE_MS, from 1. */
static bool judge(struct scene *s, uint64_t step)
{
    const struct health_group group = {"prod", 7, s->cells, 2, .asked_ms = step * HEALTH_SETTLE_MS,
                                       .settled_ms = (step - 1) * HEALTH_SETTLE_MS};
    return health_judge_group(&s->verdict, &group);
}

static void verdicts(void **state)
{
    (void)state;
    for (const struct row *row = rows; row < rows + sizeof rows / sizeof rows[0]; row++) {
        struct scene s;
        set_scene(&s, row);
        print_message("# %s\n", row->name);
        const bool settled = judge(&s, 1);
        assert_int_equal(s.verdict.verdict, row->first);
        assert_true(row->first == row->later || !settled);
        assert_true(judge(&s, 2));
        assert_int_equal(s.verdict.verdict, row->later);
        assert_int_equal(s.cells[1].state, row->state);
        assert_int_equal(s.verdict.count > 0, row->finding != NULL);
        assert_true(row->finding == NULL || strstr(s.verdict.findings[0].text, row->finding));
        assert_int_equal(strstr(s.verdict.summary, "west is") != NULL,
                         row->later != HEALTH_HEALTHY);
        free_scene(&s);
    }
}

static void a_copy_that_lags_but_changes_is_in_progress(void **state)
{
    (void)state;
    struct scene s;
    set_scene(&s, &rows[0]);
    for (uint64_t step = 1; step < 5; step++) {
        s.cells[0].acls_digest = step + 1;
        s.cells[1].acls_digest = step;
        assert_false(judge(&s, step));
        assert_int_equal(s.verdict.verdict, HEALTH_HEALTHY);
    }
    free_scene(&s);
}

static void a_silent_link_is_only_a_warning_for_the_cell(void **state)
{
    (void)state;
    struct scene s;
    set_scene(&s, &(struct row){.west = {LINK("east", "silent")}});
    assert_int_equal(s.own[1].verdict, HEALTH_HEALTHY);
    assert_int_equal(s.own[1].count, 2);
    assert_non_null(strstr(s.own[1].findings[1].text, "can't finish interrupted changes"));
    free_scene(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(verdicts),
        cmocka_unit_test(a_copy_that_lags_but_changes_is_in_progress),
        cmocka_unit_test(a_silent_link_is_only_a_warning_for_the_cell),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
