/* SPDX-License-Identifier: Apache-2.0
 *
 * test_all_cells.c -- calls that involve all cells: listing the root directory, listing all
 * locks, and writing ACLs.
 */
#include "tests/unit/libclient/group/cells.h"

enum { NAMES_MAX = 8, TEXT_MAX = 128 };

static struct cells g;
static struct story {
    const char *names[CELLS][NAMES_MAX]; /* Each cell's names, sorted. */
    uint64_t moves[CELLS];
    const char *given[CELLS];
    bool always_migrating; /* The counts of migrations change with every reply. */
    int lists[CELLS];
    void (*before)(int cell, const struct wire_request *r);
    /* The content of each cell's file acl/a, which is one letter. */
    char letter[CELLS];
    uint64_t generation[CELLS];
    bool secret; /* The client may not read acl/a. */
} story;

static struct page {
    struct outcome outcome;
    char names[TEXT_MAX];
    char last[TEXT_MAX];
    bool more;
    uint64_t next;
} page;

/* -------------------------------------------------------------------- cells */

static void serve_list(int cell, const struct wire_request *r, struct wire_reply *reply)
{
    static struct lease_child children[NAMES_MAX];
    reply->children = children;
    for (const char *const *name = story.names[cell]; *name != NULL; name++) {
        const struct bytes after = r->after;
        if (bytes_compare(bytes_of(*name, strlen(*name)), after) <= 0) {
            continue;
        }
        reply->more = r->limit != 0 && reply->children_count == r->limit;
        if (!reply->more) {
            children[reply->children_count++] =
                (struct lease_child){.name = text_from(*name), .stat = reply->stat};
        }
    }
    story.moves[cell] += story.always_migrating ? 1 : 0;
    story.lists[cell]++;
    reply->moves = story.moves[cell];
    reply->given = text_from(story.given[cell] != NULL ? story.given[cell] : "");
}

/* Answers lock.list.  Each name has a lock, and each page has one lock. */
static void serve_locks(int cell, const struct wire_request *r, struct wire_reply *reply)
{
    static struct wire_lock lock;
    const char *name = story.names[cell][r->page_cursor];
    if (name != NULL) {
        lock = (struct wire_lock){.name = text_from(name), .instance = r->page_cursor + 1};
        reply->locks = &lock;
        reply->locks_count = 1;
        reply->more = story.names[cell][lock.instance] != NULL;
        reply->next_instance = lock.instance;
    }
}

static void set_letter(int cell, char letter)
{
    story.letter[cell] = letter;
    story.generation[cell]++;
}

/* Answers node.txn.  A transaction has one put, or two of which one must fail. */
static void serve_txn(int cell, const struct wire_request *r, struct wire_reply *reply)
{
    static const struct wire_result result;
    const uint64_t wanted = r->txn.then[0].if_generation;
    const bool holds = wanted == LEASE_ANY || wanted == story.generation[cell];
    if (holds && r->txn.then_count == 1) {
        set_letter(cell, r->txn.then[0].content.chars[0]);
        reply->succeeded = true;
        reply->results = &result;
        reply->results_count = 1;
    } else {
        reply->error = WIRE_CONFLICT;
        reply->refused_part = text_from("then");
        reply->refused_place = holds ? 1 : 0;
    }
}

static void serve_file(int cell, const struct wire_request *r, struct wire_reply *reply)
{
    if (r->method == OP_NODE_PUT) {
        set_letter(cell, r->content.chars[0]);
    } else if (story.secret) {
        reply->error = WIRE_DENIED;
        reply->has_stat = false;
        return;
    }
    reply->has_stat = true;
    reply->stat.content_generation = story.generation[cell];
    reply->stat.size = 1;
    reply->stat.checksum = (uint64_t)story.letter[cell];
    reply->has_acl = r->method == OP_NODE_GET_ACL;
    reply->has_content = r->method == OP_NODE_GET;
    reply->content = (struct bytes){.chars = &story.letter[cell], .size = 1};
}

static void serve(struct cells *cells, int cell, const struct wire_request *r,
                  struct wire_reply *reply)
{
    (void)cells;
    if (story.before != NULL) {
        story.before(cell, r);
    }
    if (r->method == OP_NODE_LIST) {
        serve_list(cell, r, reply);
    } else if (r->method == OP_LOCK_LIST) {
        serve_locks(cell, r, reply);
    } else if (r->method == OP_NODE_TXN) {
        serve_txn(cell, r, reply);
    } else {
        serve_file(cell, r, reply);
    }
}

/* ------------------------------------------------------------------- client */

static void add_name(const char *name)
{
    const size_t size = strlen(page.names);
    snprintf(page.names + size, sizeof page.names - size, "%s ", name);
    snprintf(page.last, sizeof page.last, "%s", name);
}

static void on_page(void *context, const struct lockd_answer *answer)
{
    done(context, answer);
    for (size_t i = 0; i < answer->entries_count; i++) {
        add_name(answer->entries[i].name);
    }
    for (size_t i = 0; i < answer->locks_count; i++) {
        add_name(answer->locks[i].name);
    }
    page.more = answer->more;
    page.next = answer->next;
}

static enum lockd_rc call(struct wire_request r)
{
    r.if_generation = r.if_instance = LEASE_ANY;
    page.outcome.times = 0;
    assert_int_equal(
        engine_call(g.entry_engine, g.now_ms, NULL, &r, 3000, on_page, &page.outcome),
        LOCKD_OK);
    cells_run(&g, 3100);
    assert_int_equal(page.outcome.times, 1);
    return page.outcome.rc;
}

static enum lockd_rc list_page(uint32_t limit)
{
    return call((struct wire_request){.method = OP_NODE_LIST,
                                      .name = text_from("/ls/prod"),
                                      .after = text_from(page.last),
                                      .limit = limit});
}

static enum lockd_rc put_letter(const char *letter)
{
    return call((struct wire_request){.method = OP_NODE_PUT,
                                      .name = text_from("/ls/prod/acl/a"),
                                      .has_content = true,
                                      .content = text_from(letter)});
}

static int setup(void **state)
{
    (void)state;
    story = (struct story){.names = {{".group", "acl", "b", "e"},
                                     {".group", "acl", "c"},
                                     {".group", "a", "acl", "c", "f"}},
                           .letter = {'o', 'o', 'o'},
                           .generation = {1, 4, 9}};
    page = (struct page){.more = false};
    cells_begin(&g, "group prod\nepoch 1\n" CELLS_TEXT, serve);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    cells_end(&g);
    return 0;
}

/* -------------------------------------------------------------------- lists */

static void pages_of_any_size_have_each_name_once(void **state)
{
    (void)state;
    for (uint32_t limit = 1; limit <= 7; limit++) {
        uint32_t pages = 0;
        for (page = (struct page){.more = true}; page.more; pages++) {
            assert_int_equal(list_page(limit), LOCKD_OK);
        }
        assert_string_equal(page.names, "a acl b c e f ");
        assert_int_equal(pages, (6 + limit - 1) / limit);
    }
}

/* z moves from NORTH to WEST after WEST has answered, and before NORTH does. */
static void move_between_answers(int cell, const struct wire_request *r)
{
    if (r->method == OP_NODE_LIST && cell == NORTH && story.lists[NORTH] == 0) {
        assert_int_equal(story.lists[WEST], 1);
        story.names[WEST][3] = "z";
        story.moves[WEST]++;
        story.moves[NORTH]++;
    }
}

static void a_name_that_moves_between_two_answers_is_listed(void **state)
{
    (void)state;
    story.before = move_between_answers;
    assert_int_equal(list_page(0), LOCKD_OK);
    assert_string_equal(page.names, "a acl b c e f z ");
}

static void a_name_that_is_under_way_is_listed(void **state)
{
    (void)state;
    story.given[WEST] = "d";
    assert_int_equal(list_page(0), LOCKD_OK);
    assert_string_equal(page.names, "a acl b c d e f ");
}

static void a_list_ends_although_names_keep_moving(void **state)
{
    (void)state;
    story.always_migrating = true;
    assert_int_equal(list_page(0), LOCKD_OK);
    assert_string_equal(page.names, "a acl b c e f ");
}

static void a_list_includes_a_cell_that_the_client_did_not_know(void **state)
{
    (void)state;
    g.map = "group prod\nepoch 1\ncell east 1 1 east:1\n";
    assert_int_equal(list_page(0), LOCKD_OK);
    g.map = "group prod\nepoch 2\n" CELLS_TEXT;
    g.epoch = 2;
    page = (struct page){.more = false};
    assert_int_equal(list_page(0), LOCKD_OK);
    assert_string_equal(page.names, "a acl b c e f ");
}

static void a_list_names_the_cell_that_is_down(void **state)
{
    (void)state;
    g.cells[NORTH].down = true;
    assert_int_equal(list_page(0), LOCKD_E_UNAVAILABLE);
    assert_non_null(strstr(page.outcome.detail, "the cell north"));
}

static void the_locks_of_all_cells_come_in_pages(void **state)
{
    (void)state;
    story = (struct story){.names = {{"a", "b"}, {NULL}, {"c", "d"}}};
    for (page.more = true; page.more;) {
        const uint64_t next = page.next;
        assert_int_equal(
            call((struct wire_request){.method = OP_LOCK_LIST, .page_cursor = next}),
            LOCKD_OK);
        assert_true(!page.more || page.next > next);
    }
    assert_string_equal(page.names, "a b c d ");
}

/* ------------------------------------------------------------------- copies */

/* Another client writes the original, and its own copies arrive first or are not needed. */
static void overtake(int cell, const struct wire_request *r)
{
    if (r->method == OP_NODE_TXN && cell == WEST) {
        story.before = NULL;
        set_letter(EAST, 'o');
    }
}

static void a_writer_that_is_overtaken_copies_the_newer_state(void **state)
{
    (void)state;
    story.before = overtake;
    assert_int_equal(put_letter("x"), LOCKD_OK);
    assert_memory_equal(story.letter, "ooo", CELLS);
}

static void copy_newer_state(int cell, const struct wire_request *r)
{
    if (r->method == OP_NODE_TXN && cell == WEST) {
        story.before = NULL;
        set_letter(EAST, 'y');
        set_letter(WEST, 'y');
    }
}

static void an_older_state_never_replaces_a_newer_copy(void **state)
{
    (void)state;
    story.before = copy_newer_state;
    assert_int_equal(put_letter("x"), LOCKD_OK);
    assert_memory_equal(story.letter, "yyy", CELLS);
    assert_int_equal(story.generation[WEST], 5);
}

static void a_writer_that_may_not_read_notices_another(void **state)
{
    (void)state;
    story.secret = true;
    assert_int_equal(put_letter("x"), LOCKD_OK);
    assert_memory_equal(story.letter, "xxx", CELLS);
    story.before = copy_newer_state;
    assert_int_equal(put_letter("z"), LOCKD_E_UNKNOWN);
}

static void a_cell_that_is_down_delays_no_other_copy(void **state)
{
    (void)state;
    g.cells[WEST].down = true;
    assert_int_equal(put_letter("x"), LOCKD_E_UNKNOWN);
    assert_memory_equal(story.letter, "xox", CELLS);
    assert_non_null(strstr(page.outcome.detail, "the cell west"));
    assert_non_null(strstr(page.outcome.detail, "lockctl group move"));
}

/* `lockctl group` could overwrite the write with the new root cell's copy, and all copies would
 * then be equal. */
static void a_write_to_a_former_root_cell_has_an_unknown_outcome(void **state)
{
    (void)state;
    assert_int_equal(put_letter("x"), LOCKD_OK);
    g.map = "group prod\nepoch 3\n"
            "cell west 2 0 west:1\ncell north 3 0 north:1\ncell east 1 1 east:1\n";
    g.epoch = 3;
    assert_int_equal(put_letter("y"), LOCKD_E_UNKNOWN);
    assert_non_null(strstr(page.outcome.detail, "no longer the root cell"));
    assert_null(strstr(page.outcome.detail, "repair"));
    assert_int_equal(put_letter("z"), LOCKD_OK);
    assert_memory_equal(story.letter, "zzz", CELLS);
}

static void closing_ends_what_waits_for_a_cell(void **state)
{
    (void)state;
    struct outcome listed = {.times = 0}, written = {.times = 0};
    struct wire_request r = {.method = OP_NODE_LIST,
                             .name = text_from("/ls/local"),
                             .if_generation = LEASE_ANY,
                             .if_instance = LEASE_ANY};
    g.cells[WEST].down = true;
    assert_int_equal(engine_call(g.entry_engine, g.now_ms, NULL, &r, -1, done, &listed),
                     LOCKD_OK);
    r.method = OP_NODE_PUT;
    r.name = text_from("/ls/local/acl/a");
    r.has_content = true;
    r.content = text_from("x");
    assert_int_equal(engine_call(g.entry_engine, g.now_ms, NULL, &r, -1, done, &written),
                     LOCKD_OK);
    cells_run(&g, 1000);
    engine_close(g.entry_engine, g.now_ms);
    cells_run(&g, 10);
    assert_int_equal(listed.rc, LOCKD_E_CLOSED);
    assert_int_equal(written.rc, LOCKD_E_UNKNOWN);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(pages_of_any_size_have_each_name_once),
        TEST(a_name_that_moves_between_two_answers_is_listed),
        TEST(a_name_that_is_under_way_is_listed),
        TEST(a_list_ends_although_names_keep_moving),
        TEST(a_list_includes_a_cell_that_the_client_did_not_know),
        TEST(a_list_names_the_cell_that_is_down),
        TEST(the_locks_of_all_cells_come_in_pages),
        TEST(a_writer_that_is_overtaken_copies_the_newer_state),
        TEST(an_older_state_never_replaces_a_newer_copy),
        TEST(a_writer_that_may_not_read_notices_another),
        TEST(a_cell_that_is_down_delays_no_other_copy),
        TEST(a_write_to_a_former_root_cell_has_an_unknown_outcome),
        TEST(closing_ends_what_waits_for_a_cell),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
