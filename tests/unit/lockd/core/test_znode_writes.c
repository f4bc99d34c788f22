/* SPDX-License-Identifier: Apache-2.0
 *
 * When the write of a ZooKeeper client must wait, and when it closes its connection.
 */
#include "tests/unit/lockd/core/zookeeping.h"

static void set_data(struct cell *cell, uint32_t client, uint32_t xid, uint32_t size)
{
    cell->request = writer_over(cell->packet, sizeof cell->packet);
    struct writer *w = &cell->request;
    write_u32(w, xid);
    write_u32(w, ZK_SET_DATA);
    write_bytes(w, ZK_TEXT("/"));
    write_u32(w, size);
    memset(write_reserve(w, size), 'x', size);
    write_u32(w, UINT32_MAX);
    send_request(cell, client);
}

/* A queued write can't be refused, so the queue may take only 1/32 of the free space. */
static void test_burst_is_queued_as_far_as_it_fits_the_disk(void **state)
{
    enum { BURST = 20, LARGE = 10000, SMALL = 10 };
    (void)state;
    static const struct {
        uint64_t free_bytes; /* 0: not reported yet. */
        uint32_t size, queued;
    } rows[] = {
        {0, LARGE, BURST},
        {32 * BURST * LARGE, LARGE, BURST},
        {32 * 5 * LARGE, LARGE, 5},
        {1, LARGE, 1},
        {1, SMALL, BURST},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct cell *cell = cell_start(/* watches_max= */ 10);
        const uint32_t client = connect_clients(cell, 1);
        struct client *c = &cell->clients[client];
        if (rows[i].free_bytes != 0) {
            service_set_free(cell->s, PAXOS_DISK_LOW, rows[i].free_bytes);
        }
        for (uint32_t xid = 1; xid <= BURST; xid++) {
            set_data(cell, client, xid, rows[i].size);
        }
        while (c->answered == 0 && c->closed == NULL) {
            turn(cell);
        }
        if (c->answered != rows[i].queued) {
            fail_msg("row %zu: %u writes", i, c->answered);
        }
        await_replies(cell, client);
        for (int32_t xid = 1; xid <= BURST; xid++) {
            assert_int_equal(expect_reply(c, ZK_OK).xid, xid);
        }
        cell_free(cell);
    }
}

/* Continues the session on a new connection, and returns its client. */
static uint32_t resume(struct cell *cell, uint64_t session, int64_t zxid)
{
    static const uint8_t password[ZK_PASSWORD_SIZE];
    const uint32_t client = ++cell->count;
    struct writer w = writer_over(cell->packet, sizeof cell->packet);
    write_u32(&w, 0);
    write_u64(&w, (uint64_t)zxid);
    write_u32(&w, TIMEOUT_MS);
    write_u64(&w, session);
    write_bytes(&w, bytes_of(password, sizeof password));
    zookeeper_connect(
        cell->s, cell->now_ms,
        &(struct zookeeper_request){.client = client, .packet = bytes_of(w.data, w.size)},
        &(struct zookeeper_offer){.session = client});
    settle(cell);
    struct client *c = &cell->clients[client];
    assert_true(c->answered == 1 && c->closed == NULL);
    c->answered = 0;
    c->size = 0;
    return client;
}

/* A session that has read for long after its last write may have wrapped its xids around. */
static void test_only_xids_just_behind_the_last_write_are_suspect(void **state)
{
    enum { WRITTEN = 1000000, WINDOW = 65536 };
    (void)state;
    static const struct {
        uint32_t xid;
        bool is_closed;
    } rows[] = {
        {WRITTEN + 1, false},
        {WRITTEN, true},
        {WRITTEN - WINDOW + 1, true},
        {WRITTEN - WINDOW, false},
        {2, false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct cell *cell = cell_start(/* watches_max= */ 10);
        const uint32_t first = connect_clients(cell, 1);
        set_data(cell, first, WRITTEN, /* size= */ 1);
        await_replies(cell, first);
        const int64_t zxid = expect_reply(&cell->clients[first], ZK_OK).zxid;
        const uint32_t second = resume(cell, /* session= */ first, zxid);
        struct client *c = &cell->clients[second];
        set_data(cell, second, rows[i].xid, /* size= */ 2);
        settle(cell);
        if ((c->closed != NULL) != rows[i].is_closed) {
            fail_msg("row %zu", i);
        }
        const uint32_t reader = connect_clients(cell, 1);
        ask(cell, reader, ZK_GET_DATA, "/", /* number= */ false);
        await_replies(cell, reader);
        struct packet reply = expect_reply(&cell->clients[reader], ZK_OK);
        assert_int_equal(read_bytes(&reply.results).size, rows[i].is_closed ? 1 : 2);
        cell_free(cell);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_burst_is_queued_as_far_as_it_fits_the_disk),
        cmocka_unit_test(test_only_xids_just_behind_the_last_write_are_suspect),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
