/* SPDX-License-Identifier: Apache-2.0
 *
 * A large read of a ZooKeeper client takes several turns, and shows one state of the tree.
 */
#include "tests/unit/lockd/core/zookeeping.h"

enum { OWNER = 1, READER, WRITER, CHILDREN = 70000, BATCH = 10000, TURN_BYTES_MAX = 6 * MIB };

/* OWNER has ephemeral children in /d. */
static struct cell *start_with_children(void)
{
    struct cell *cell = cell_start(/* watches_max= */ 10);
    ask(cell, connect_clients(cell, WRITER), ZK_CREATE, "/d", ZK_PERSISTENT);
    for (uint32_t first = 0; first < CHILDREN; first += BATCH) {
        ask_multi(cell, OWNER, ZK_CREATE, "/d/", first, BATCH, ZK_EPHEMERAL);
        await_replies(cell, OWNER);
    }
    cell->clients[OWNER].size = 0;
    return cell;
}

static void expect_names(struct reader *r, const char *prefix, uint32_t first, uint32_t count)
{
    char name[16];
    assert_int_equal(read_u32(r), count);
    for (uint32_t i = first; i < first + count; i++) {
        snprintf(name, sizeof name, "%s%06u", prefix, i);
        assert_true(bytes_equal(read_bytes(r), text(name)));
    }
}

static void test_listings_take_turns_with_writes(void **state)
{
    (void)state;
    struct cell *cell = start_with_children();
    struct client *reader = &cell->clients[READER];
    ask(cell, READER, ZK_GET_CHILDREN2, "/d", /* number= */ true);
    ask(cell, OWNER, ZK_GET_EPHEMERALS, "/d/0", 0);
    turn(cell);
    assert_int_equal(zookeeper_counts(cell->s).outstanding, 2);
    ask(cell, WRITER, ZK_DELETE, "/d/000000", 0);
    await_replies(cell, OWNER);

    struct packet reply = expect_reply(reader, ZK_OK);
    expect_names(&reply.results, "", 0, CHILDREN);
    assert_int_equal(zk_read_stat(&reply.results).children, CHILDREN);
    assert_true(read_done(&reply.results));
    expect_event(reader, ZK_CHILDREN_CHANGED, "/d");
    reply = expect_reply(&cell->clients[OWNER], ZK_OK);
    expect_names(&reply.results, "/d/", 1, CHILDREN - 1);
    cell_free(cell);
}

static void test_listing_begins_again_after_the_end_of_a_session(void **state)
{
    (void)state;
    struct cell *cell = start_with_children();
    zookeeper_set_pace(cell->s, /* steps= */ 10, /* rest_ms= */ 0); /* OWNER expires meanwhile. */
    ask(cell, READER, ZK_GET_CHILDREN, "/d", /* number= */ false);
    while (cell->clients[READER].answered == 0) {
        if (cell->now_ms % 1000 == 0) {
            ask(cell, READER, ZK_PING, "", 0);
        }
        turn(cell);
    }
    struct packet reply = expect_reply(&cell->clients[READER], ZK_OK);
    expect_names(&reply.results, "", 0, 0);
    cell_free(cell);
}

static void test_writes_continue_when_the_reader_is_gone(void **state)
{
    (void)state;
    struct cell *cell = start_with_children();
    ask(cell, READER, ZK_GET_CHILDREN, "/d", /* number= */ false);
    turn(cell);
    ask(cell, WRITER, ZK_SET_DATA, "/d", 0);
    service_disconnected(cell->s, READER);
    await_replies(cell, WRITER);
    cell_free(cell);
}

/* Each of these listings takes about a turn only to find that it is large. */
static void test_small_requests_pass_a_crowd_of_listings(void **state)
{
    enum { CROWD = 200, TURNS_MAX = CROWD / 5 };
    (void)state;
    struct cell *cell = start_with_children();
    const uint32_t first = connect_clients(cell, CROWD);
    for (uint32_t client = first; client < first + CROWD; client++) {
        ask(cell, client, ZK_GET_CHILDREN, "/d", /* number= */ false);
    }
    const uint64_t begun_ms = cell->now_ms;
    ask(cell, READER, ZK_GET_DATA, "/d", /* number= */ false);
    ask(cell, READER, ZK_SET_DATA, "/d", 0);
    ask(cell, READER, ZK_PING, "", 0);
    await_replies(cell, READER);
    assert_in_range(cell->now_ms - begun_ms, 1, TURNS_MAX);

    for (uint32_t client = first + 2; client < first + CROWD; client++) {
        service_disconnected(cell->s, client);
    }
    await_replies(cell, first + 1);
    struct packet reply = expect_reply(&cell->clients[first + 1], ZK_OK);
    expect_names(&reply.results, "", 0, CHILDREN);
    cell_free(cell);
}

static void ask_for_data(struct cell *cell, uint32_t count)
{
    struct writer *w = begin(cell, ZK_MULTI_READ);
    for (uint32_t i = 0; i <= count; i++) {
        zk_write_result_head(w, ZK_GET_DATA);
        write_arguments(w, ZK_GET_DATA, i == count ? "/missing" : "/", /* number= */ false);
    }
    zk_write_results_end(w);
    send_request(cell, OWNER);
}

static void test_large_multi_read_leaves_in_pieces(void **state)
{
    enum { DATA = 1000000, COUNT = 20, RESULT_HEAD = 9, STAT = 68 };
    (void)state;
    struct cell *cell = cell_start(/* watches_max= */ 10);
    struct client *c = &cell->clients[connect_clients(cell, 1)];
    struct writer *w = begin(cell, ZK_SET_DATA);
    write_bytes(w, ZK_TEXT("/"));
    write_u32(w, DATA);
    memset(write_reserve(w, DATA), 'x', DATA);
    write_u32(w, UINT32_MAX);
    send_request(cell, OWNER);
    ask_for_data(cell, ZOOKEEPER_REPLY_MAX / DATA + 1);
    ask_for_data(cell, COUNT);
    await_replies(cell, OWNER);

    expect_reply(c, ZK_OK);
    expect_reply(c, ZK_MALFORMED);
    struct packet reply = expect_reply(c, ZK_OK);
    for (uint32_t i = 0; i < COUNT; i++) {
        (void)read_raw(&reply.results, RESULT_HEAD);
        assert_int_equal(read_bytes(&reply.results).size, DATA);
        assert_int_equal(zk_read_stat(&reply.results).size, DATA);
    }
    (void)read_raw(&reply.results, RESULT_HEAD);
    assert_int_equal((int32_t)read_u32(&reply.results), ZK_NO_NODE);
    assert_int_equal(read_left(&reply.results), RESULT_HEAD);
    assert_int_equal(cell->audited, ZK_REPLY_HEAD + (COUNT + 1) * (RESULT_HEAD + 4) + COUNT * STAT);
    assert_in_range(cell->peaks.bytes, 1, TURN_BYTES_MAX);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_listings_take_turns_with_writes),
        cmocka_unit_test(test_listing_begins_again_after_the_end_of_a_session),
        cmocka_unit_test(test_writes_continue_when_the_reader_is_gone),
        cmocka_unit_test(test_small_requests_pass_a_crowd_of_listings),
        cmocka_unit_test(test_large_multi_read_leaves_in_pieces),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
