/* SPDX-License-Identifier: Apache-2.0
 *
 * test_watch.c -- watches and observers follow their names from cell to cell.
 */
#include "tests/unit/libclient/group/cells.h"

#define MAP "group prod\nepoch 1\n" CELLS_TEXT
#define NAME "/ls/prod/d/f"

static struct cells g;
static struct story {
    int owner;
    bool circles;          /* Cells answer a stat of the name, but still refuse the watch. */
    uint64_t watch[CELLS]; /* The id of the last watch set at each cell. */
    uint64_t from[CELLS];
    int adds;
    struct lease_stat stat;
} story;

static void send_moved(int cell)
{
    cells_send_event(&g, cell, story.watch[cell],
                     (struct wire_event){.change = WIRE_MOVED_AWAY, .revision = 1});
}

static void serve(struct cells *cells, int cell, const struct wire_request *r,
                  struct wire_reply *reply)
{
    (void)cells;
    if (r->method == OP_WATCH_ADD) {
        story.adds++;
        story.watch[cell] = r->watches[0].watch;
        story.from[cell] = r->watches[0].from;
        if (cell != story.owner || story.circles) {
            send_moved(cell);
        }
    } else if (r->method != OP_WATCH_REMOVE && cell != story.owner) {
        reply->error = WIRE_MOVED;
        reply->cell = (uint64_t)story.owner + 1;
        reply->has_stat = false;
    } else {
        reply->stat = story.stat;
        reply->has_content = r->method == OP_NODE_GET;
        reply->content = text_from("leader");
    }
}

static void move_to(int cell, uint64_t revision)
{
    send_moved(story.owner);
    story.owner = cell;
    g.cells[cell].revision = revision;
}

static void write_at(uint64_t revision)
{
    g.cells[story.owner].revision = revision;
    cells_send_event(&g, story.owner, story.watch[story.owner],
                     (struct wire_event){.change = WIRE_WRITTEN,
                                         .revision = revision,
                                         .name = text_from(NAME),
                                         .kind = LEASE_FILE});
}

static struct lockd_watch *watch_from(uint64_t from, struct outcome *o)
{
    const struct lockd_watch_options options = {
        .size = sizeof options, .from_given = from != 0, .from = from};
    struct lockd_watch *watch = NULL;
    assert_int_equal(
        engine_watch(g.entry_engine, g.now_ms, NAME, &options, 5000, done, o, &watch),
        LOCKD_OK);
    cells_run(&g, 1000);
    return watch;
}

static void expect_event(struct lockd_watch *watch, enum lockd_change change, uint64_t revision)
{
    struct lockd_event *event = engine_watch_next(watch, g.now_ms);
    assert_non_null(event);
    assert_int_equal(event->change, change);
    assert_int_equal(event->revision, revision);
    assert_int_equal(engine_watch_revision(watch), revision);
    lockd_event_free(event);
}

static int setup(void **state)
{
    (void)state;
    story = (struct story){.owner = EAST, .stat = {.kind = LEASE_FILE}};
    cells_begin(&g, MAP, serve);
    g.cells[EAST].revision = 10;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    cells_end(&g);
    return 0;
}

static void a_move_is_one_gap_between_the_changes(void **state)
{
    (void)state;
    struct outcome o = {.times = 0};
    struct lockd_watch *watch = watch_from(0, &o);
    write_at(11);
    g.cells[WEST].down = true;
    move_to(WEST, 50);
    cells_run(&g, 1000);
    expect_event(watch, LOCKD_WRITTEN, 11);
    assert_false(engine_watch_current(watch));
    assert_null(engine_watch_next(watch, g.now_ms)); /* A write after the gap would be lost. */

    g.cells[WEST].down = false;
    cells_run(&g, 5000);
    write_at(51);
    cells_run(&g, 100);
    assert_int_equal(story.from[WEST], LEASE_ANY);
    expect_event(watch, LOCKD_GAP, 50);
    expect_event(watch, LOCKD_WRITTEN, 51);
    assert_null(engine_watch_next(watch, g.now_ms));
    assert_true(engine_watch_current(watch));
    assert_ptr_equal(engine_watch_after(g.entry_engine, NULL), watch);
    assert_ptr_equal(engine_of_watch(watch), g.entry_engine);
    assert_int_equal(o.times, 1);
}

static void a_wrong_first_cell_leaves_no_trace(void **state)
{
    (void)state;
    struct outcome o = {.times = 0};
    story.owner = NORTH;
    g.cells[NORTH].revision = 8;
    struct lockd_watch *watch = watch_from(5, &o);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_int_equal(o.revision, 5);
    assert_int_equal(story.from[NORTH], 5);
    assert_true(engine_watch_current(watch));
    assert_null(engine_watch_next(watch, g.now_ms));
}

static void the_gap_waits_for_room(void **state)
{
    (void)state;
    struct outcome o = {.times = 0};
    struct lockd_watch *watch = watch_from(0, &o);
    for (uint64_t i = 1; i <= ENGINE_WATCH_EVENTS; i++) {
        write_at(10 + i);
    }
    move_to(WEST, 5000);
    cells_run(&g, 1000);
    for (uint64_t i = 1; i <= ENGINE_WATCH_EVENTS; i++) {
        expect_event(watch, LOCKD_WRITTEN, 10 + i);
    }
    cells_run(&g, 1000);
    expect_event(watch, LOCKD_GAP, 5000);
    assert_true(engine_watch_current(watch));
}

static void a_watch_that_circles_backs_off_until_its_deadline(void **state)
{
    (void)state;
    struct outcome o = {.times = 0};
    story.circles = true;
    (void)watch_from(0, &o);
    cells_run(&g, 5000);
    assert_int_equal(o.rc, LOCKD_E_UNAVAILABLE);
    assert_in_range(story.adds, 3, 150);
}

static void a_watch_leaves_a_cell_that_is_down_for_good(void **state)
{
    (void)state;
    struct outcome o = {.times = 0};
    g.map = MAP "pin west d\n";
    story.owner = WEST;
    struct lockd_watch *watch = watch_from(0, &o);
    g.cells[WEST].down = true;
    cells_run(&g, 3000);
    g.map = "group prod\nepoch 2\ncell east 1 1 east:1\ncell north 3 0 north:1\n";
    g.epoch = 2;
    story.owner = EAST;
    cells_run(&g, 30000);
    expect_event(watch, LOCKD_GAP, 10);
    assert_true(engine_watch_current(watch));
}

static void a_watch_can_be_freed_during_the_search(void **state)
{
    (void)state;
    struct outcome o = {.times = 0};
    struct lockd_watch *watch = watch_from(0, &o);
    g.cells[WEST].down = true;
    move_to(WEST, 50);
    cells_run(&g, 1000);
    engine_watch_free(watch, g.now_ms);
    g.cells[WEST].down = false;
    cells_run(&g, 5000);
    assert_int_equal(story.watch[WEST], 0);
}

/* A change of the file's ACLs raises its revision, as a write does. */
static void an_observer_reports_only_real_changes(void **state)
{
    (void)state;
    struct lockd_observer *observer = NULL;
    story.stat =
        (struct lease_stat){.kind = LEASE_FILE, .lock_token = 5, .revision = 6,
                            .content_generation = 2};
    assert_int_equal(engine_observe(g.entry_engine, g.now_ms, NAME, NULL, NULL, &observer),
                     LOCKD_OK);
    cells_run(&g, 1000);
    lockd_leader_free(engine_observer_next(observer, g.now_ms));
    story.stat.acl_generation = 1;
    story.stat.revision = 9;
    move_to(WEST, 50);
    cells_run(&g, 3000);
    assert_null(engine_observer_next(observer, g.now_ms));

    story.stat = (struct lease_stat){
        .kind = LEASE_FILE, .lock_token = 60, .revision = 61, .content_generation = 3};
    move_to(NORTH, 70);
    cells_run(&g, 3000);
    struct lockd_leader *leader = engine_observer_next(observer, g.now_ms);
    assert_non_null(leader);
    assert_int_equal(leader->token, 60);
    lockd_leader_free(leader);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_move_is_one_gap_between_the_changes),
        TEST(a_wrong_first_cell_leaves_no_trace),
        TEST(the_gap_waits_for_room),
        TEST(a_watch_that_circles_backs_off_until_its_deadline),
        TEST(a_watch_leaves_a_cell_that_is_down_for_good),
        TEST(a_watch_can_be_freed_during_the_search),
        TEST(an_observer_reports_only_real_changes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
