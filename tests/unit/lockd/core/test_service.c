/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/lockd/core/requests.h"

#include "paxos/base/rng.h"

/* ------------------------------------------------------------- one replica */

static void puts_and_reads(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    ask(cell, m, OP_NODE_CREATE, 1, 1, "/ls/test/d", NULL);
    ask(cell, m, OP_NODE_PUT, 1, 2, "/ls/local/d/f", "hello");
    ask(cell, m, OP_NODE_PUT, 1, 3, "/ls/test/none/f", "hello");
    settle(cell);
    ask(cell, m, OP_NODE_GET, 1, 4, "/ls/test/d/f", NULL);
    ask(cell, m, OP_NODE_LIST, 1, 5, "/ls/test", NULL);
    ask(cell, m, OP_NODE_GET, 1, 6, "/ls/test/d", NULL);
    ask(cell, m, OP_NODE_STAT, 1, 7, "/ls/test/d", NULL);
    ask(cell, m, OP_NODE_GET, 1, 8, "/ls/test/x", NULL);
    settle(cell);

    /* Both commands share a slot, because they came in the same turn. */
    const struct service_reply *made = &answer_to(cell, 1)->reply;
    const struct service_reply *put = &answer_to(cell, 2)->reply;
    assert_int_equal(made->outcome, SERVICE_DONE);
    assert_int_equal(put->outcome, SERVICE_DONE);
    assert_true(put->created);
    assert_int_equal(put->slot, made->slot);
    assert_int_equal(made->position, 1);
    assert_int_equal(put->position, 2);
    assert_int_equal(put->epoch, status_of(cell, m).paxos.epoch);
    assert_int_equal(put->stat.modified_wall_ms, 77);
    assert_int_equal(outcome_of(cell, 3), SERVICE_REFUSED);
    assert_int_equal(answer_to(cell, 3)->reply.rc, LEASE_NO_PARENT);

    assert_int_equal(outcome_of(cell, 4), SERVICE_DONE);
    assert_string_equal(answer_to(cell, 4)->content, "hello");
    assert_int_equal(answer_to(cell, 4)->reply.slot, put->slot);
    assert_int_equal(answer_to(cell, 4)->reply.position, 3);
    assert_int_equal(outcome_of(cell, 5), SERVICE_DONE);
    assert_string_equal(answer_to(cell, 5)->content, "d");
    assert_int_equal(answer_to(cell, 6)->reply.rc, LEASE_NOT_A_FILE);
    assert_int_equal(outcome_of(cell, 7), SERVICE_DONE);
    assert_int_equal(answer_to(cell, 8)->reply.rc, LEASE_NO_NODE);
    cell_free(cell);
}

static void names(void **state)
{
    (void)state;
    static const struct {
        const char *name;
        enum service_outcome outcome;
    } cases[] = {
        {"/ls/test", SERVICE_DONE},        {"/ls/local", SERVICE_DONE},
        {"/ls/test/", SERVICE_BAD_NAME},   {"/ls/other", SERVICE_BAD_NAME},
        {"/ls/test//a", SERVICE_BAD_NAME}, {"/ls/", SERVICE_BAD_NAME},
        {"/ls", SERVICE_BAD_NAME},         {"", SERVICE_BAD_NAME},
        {"ls/test", SERVICE_BAD_NAME},     {"/ls/test/a/../b", SERVICE_BAD_NAME},
        {"/ls/testa/b", SERVICE_BAD_NAME}, {"/ls/test/a/b", SERVICE_REFUSED},
        {"/ls/tes", SERVICE_BAD_NAME},     {"/ls/locals/x", SERVICE_BAD_NAME},
    };
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    for (uint32_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        ask(cell, m, OP_NODE_STAT, 1, i, cases[i].name, NULL);
        settle(cell);
        if (outcome_of(cell, i) != cases[i].outcome) {
            fail_msg("%s: %s", cases[i].name, service_outcome_text(outcome_of(cell, i)));
        }
    }
    cell_free(cell);
}

static void a_write_waits_for_its_disk(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    cell->replica[m].stalled = true;
    ask(cell, m, OP_NODE_PUT, 1, 1, "/ls/test/f", "x");
    settle(cell);
    assert_null(answer_to(cell, 1));
    cell->replica[m].stalled = false;
    settle(cell);
    assert_int_equal(outcome_of(cell, 1), SERVICE_DONE);
    cell_free(cell);
}

static void limits(void **state)
{
    (void)state;
    struct cell *cell = cell_new(1);
    cell->commands_max = 8;
    cell->reads_max = 4;
    replica_start(cell, 0);
    await_master(cell);
    cell->replica[0].stalled = true;
    char name[32];
    for (uint32_t i = 0; i < 10; i++) {
        snprintf(name, sizeof name, "/ls/test/f%u", i);
        ask(cell, 0, OP_NODE_PUT, 1, i, name, "x");
        ask(cell, 0, OP_NODE_GET, 1, 100 + i, name, NULL);
    }
    service_set_shortages(cell->replica[0].s, PAXOS_DISK_LOW);
    turn(cell, 0);
    assert_int_equal(outcome_of(cell, 8), SERVICE_OVERLOADED);
    assert_int_equal(outcome_of(cell, 9), SERVICE_OVERLOADED);
    assert_int_equal(outcome_of(cell, 104), SERVICE_OVERLOADED);
    cell->replica[0].stalled = false;
    settle(cell);
    for (uint32_t i = 0; i < 8; i++) {
        assert_int_equal(outcome_of(cell, i), SERVICE_DONE);
    }

    ask(cell, 0, OP_NODE_PUT, 1, 20, "/ls/test/g", "x");
    ask(cell, 0, OP_NODE_CREATE, 1, 21, "/ls/test/g", NULL);
    ask(cell, 0, OP_NODE_DELETE, 1, 22, "/ls/test/f1", NULL);
    settle(cell);
    assert_int_equal(outcome_of(cell, 20), SERVICE_LOW_SPACE);
    assert_int_equal(outcome_of(cell, 21), SERVICE_LOW_SPACE);
    assert_int_equal(outcome_of(cell, 22), SERVICE_DONE);

    static char large[LEASE_CONTENT_MAX + 2];
    memset(large, 'x', sizeof large - 1);
    service_set_shortages(cell->replica[0].s, /* shortages= */ 0);
    ask(cell, 0, OP_NODE_PUT, 1, 30, "/ls/test/g", large);
    large[5000] = '\0'; /* Larger than value_max of this cell. */
    ask(cell, 0, OP_NODE_PUT, 1, 31, "/ls/test/g", large);
    settle(cell);
    assert_int_equal(outcome_of(cell, 30), SERVICE_TOO_LARGE);
    assert_int_equal(outcome_of(cell, 31), SERVICE_TOO_LARGE);
    cell_free(cell);
}

/* More commands than fit into the window and into one batch.  All are executed in order. */
static void many_commands(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    static char content[512];
    memset(content, 'x', sizeof content - 1);
    uint32_t asked = 0;
    for (uint32_t round = 0; round < 20; round++) {
        for (uint32_t i = 0; i < 50; i++, asked++) {
            content[100 + asked % 400] = '\0';
            ask(cell, m, OP_NODE_PUT, 1, asked, "/ls/test/f", content);
            content[100 + asked % 400] = 'x';
        }
        settle(cell);
    }
    uint64_t slot = 0;
    uint64_t position = 0;
    for (uint32_t i = 0; i < asked; i++) {
        const struct service_reply *reply = &answer_to(cell, i)->reply;
        assert_int_equal(reply->outcome, SERVICE_DONE);
        assert_int_equal(reply->stat.content_generation, i + 1);
        assert_true(reply->slot > slot || (reply->slot == slot && reply->position > position));
        slot = reply->slot;
        position = reply->position;
    }
    cell_free(cell);
}

/* Commands are refused when the oldest one has waited too long, and only if more are queued
 * than fit into one entry.  Commands that free something are always accepted. */
static void a_queue_too_long(void **state)
{
    (void)state;
    enum { LARGE = 3900, PUTS = 40 };
    struct cell *cell = cell_new(1);
    cell->commands_max = 2 * PUTS;
    cell->bytes_max = 2 * PUTS * LARGE;
    replica_start(cell, 0);
    const uint32_t m = await_master(cell);
    static char content[LARGE + 1];
    memset(content, 'x', LARGE);
    open_session(cell, m, 100, /* session= */ 7);
    acquire(cell, m, 101, 7, "/ls/test/l");
    settle(cell);
    cell->replica[m].stalled = true;
    ask(cell, m, OP_NODE_PUT, 1, 1, "/ls/test/f", content);
    pass(cell, SERVICE_QUEUE_MS);
    ask(cell, m, OP_NODE_PUT, 1, 2, "/ls/test/f", "one waits");
    for (uint32_t i = 0; i < PUTS; i++) { /* More than there are slots in the window. */
        ask(cell, m, OP_NODE_PUT, 1, 10 + i, "/ls/test/f", content);
    }
    turn(cell, m);
    pass(cell, SERVICE_QUEUE_MS - 1);
    ask(cell, m, OP_NODE_PUT, 1, 3, "/ls/test/f", "not yet");
    pass(cell, 1);
    ask(cell, m, OP_NODE_PUT, 1, 4, "/ls/test/f", "too late");
    release(cell, m, 5, 7, "/ls/test/l", reply_to(cell, 101)->token);
    turn(cell, m);
    assert_null(answer_to(cell, 2));
    assert_null(answer_to(cell, 3));
    assert_null(answer_to(cell, 5));
    assert_int_equal(outcome_of(cell, 4), SERVICE_OVERLOADED);
    assert_int_equal(answer_to(cell, 4)->reply.retry_ms, SERVICE_QUEUE_MS);

    cell->replica[m].stalled = false;
    settle(cell);
    assert_int_equal(outcome_of(cell, 5), SERVICE_DONE);
    ask(cell, m, OP_NODE_PUT, 1, 6, "/ls/test/f", "as before");
    settle(cell);
    for (uint32_t i = 0; i < PUTS; i++) {
        assert_int_equal(outcome_of(cell, 10 + i), SERVICE_DONE);
    }
    assert_int_equal(outcome_of(cell, 6), SERVICE_DONE);
    cell_free(cell);
}

/* Fills the queue while the disk is stalled, and lets `ms` pass. */
static void stall_disk(struct cell *cell, uint32_t m, uint64_t tag, uint64_t ms)
{
    enum { LARGE = 3900, PUTS = 40 };
    static char content[LARGE + 1];
    memset(content, 'x', LARGE);
    settle(cell);
    cell->replica[m].stalled = true;
    for (uint32_t i = 0; i < PUTS; i++) {
        ask(cell, m, OP_NODE_PUT, 1, tag + i, "/ls/test/f", content);
        turn(cell, m);
    }
    pass(cell, ms);
}

/* Clients that were refused before have priority over new ones, until a command of theirs is
 * accepted. */
static void refused_clients_come_first(void **state)
{
    (void)state;
    /* The shell's numbers of clients are multiples of 256, or nearly. */
    enum { CLIENTS = 32, FIRST = 256, NEW = FIRST * (CLIENTS + 1) };
    struct cell *cell = cell_new(1);
    cell->commands_max = 100;
    cell->bytes_max = 400000;
    replica_start(cell, 0);
    const uint32_t m = await_master(cell);
    stall_disk(cell, m, 1000, SERVICE_QUEUE_MS);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        ask(cell, m, OP_NODE_PUT, FIRST * (1 + i), 100 + i, "/ls/test/f", "too late");
    }
    turn(cell, m);
    assert_int_equal(outcome_of(cell, 100), SERVICE_OVERLOADED);

    cell->replica[m].stalled = false;
    stall_disk(cell, m, 2000, SERVICE_QUEUE_MS + 100);
    ask(cell, m, OP_NODE_PUT, NEW, 2, "/ls/test/f", "too late");
    ask(cell, m, OP_NODE_PUT, FIRST, 3, "/ls/test/f", "at last");
    ask(cell, m, OP_NODE_PUT, FIRST, 4, "/ls/test/f", "one will do");
    turn(cell, m);
    assert_int_equal(outcome_of(cell, 2), SERVICE_OVERLOADED);
    assert_null(answer_to(cell, 3));
    assert_int_equal(outcome_of(cell, 4), SERVICE_OVERLOADED);
    cell->replica[m].stalled = false;
    settle(cell);
    assert_int_equal(outcome_of(cell, 3), SERVICE_DONE);
    cell_free(cell);
}

/* A turn answers a limited number of reads.  The rest needs another turn. */
static void more_reads_than_a_turn_answers(void **state)
{
    (void)state;
    enum { READS = 1800, SIZE = 3900 };
    struct cell *cell = cell_new(1);
    cell->reads_max = READS;
    replica_start(cell, 0);
    await_master(cell);
    static char content[SIZE + 1];
    memset(content, 'x', SIZE);
    ask(cell, 0, OP_NODE_PUT, 1, 5000, "/ls/test/f", content);
    settle(cell);
    for (uint32_t i = 0; i < READS; i++) {
        ask(cell, 0, i % 2 == 0 ? OP_NODE_GET : OP_NODE_LIST, 1, i,
            i % 2 == 0 ? "/ls/test/f" : "/ls/test", NULL);
    }
    settle(cell);
    cell->answers_count = 0;
    for (uint32_t i = 0; i < READS; i++) {
        ask(cell, 0, OP_NODE_GET, 1, i, "/ls/test/f", NULL);
    }
    turn(cell, 0);
    assert_true(cell->replica[0].more);
    assert_true(cell->answers_count > 0 && cell->answers_count < READS);
    settle(cell);
    for (uint32_t i = 0; i < READS; i++) {
        assert_int_equal(outcome_of(cell, i), SERVICE_DONE);
        assert_int_equal(answer_to(cell, i)->reply.content.size, SIZE);
    }
    cell_free(cell);
}

static void forgotten_clients(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    struct service *s = cell->replica[m].s;
    for (uint64_t client = 1; client <= 600; client++) {
        ask(cell, m, OP_NODE_PUT, client, client, "/ls/test/f", "x");
        ask(cell, m, client % 3 == 0 ? OP_NODE_GET : OP_CELL_STATUS, client, 1000 + client,
            "/ls/test/f", NULL);
        if (client % 2 == 0) {
            service_disconnected(s, client);
            service_disconnected(s, client);
        }
    }
    settle(cell);
    for (uint64_t client = 1; client <= 600; client++) {
        assert_int_equal(answer_to(cell, client) == NULL, client % 2 == 0);
        assert_int_equal(answer_to(cell, 1000 + client) == NULL, client % 2 == 0);
    }
    struct lease_stat stat;
    struct bytes content;
    assert_int_equal(lease_get(service_state(s), bytes_of("f", 1), &stat, &content), LEASE_OK);
    assert_int_equal(stat.content_generation, 600); /* The commands of disconnected clients
                                                     * were executed. */
    cell_free(cell);
}

static void sets_of_rows(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    struct replica *r = &cell->replica[m];
    pass(cell, 3000);
    const uint32_t idle = r->disk.sets;
    assert_int_equal(status_of(cell, m).report.slot_tables, status_of(cell, m).position.slot);
    pass(cell, 5000);
    assert_int_equal(r->disk.sets, idle); /* Nothing was applied. */

    ask(cell, m, OP_NODE_PUT, 1, 1, "/ls/test/f", "x");
    settle(cell);
    const uint64_t slot = answer_to(cell, 1)->reply.slot;
    assert_true(status_of(cell, m).report.slot_tables < slot);
    pass(cell, SERVICE_SET_MS);
    assert_int_equal(status_of(cell, m).report.slot_tables, slot);
    assert_int_equal(r->disk.sets, idle + 1);
    assert_int_equal(r->disk.at.digest, lease_digest(service_state(r->s)));

    /* Only one set is written at a time.  The next one has all changes since then. */
    r->stalled = true;
    ask(cell, m, OP_NODE_DELETE, 1, 2, "/ls/test/f", NULL);
    pass(cell, 10);
    r->stalled = false;
    pass(cell, 3 * SERVICE_SET_MS);
    assert_int_equal(r->disk.at.digest, lease_digest(service_state(r->s)));
    cell_free(cell);
}

static void restart_replays(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    await_master(cell);
    struct replica *r = &cell->replica[0];
    uint64_t replayed = 0;
    char name[32];
    for (uint32_t i = 0; i < 200; i++) {
        snprintf(name, sizeof name, "/ls/test/f%u", i % 17);
        ask(cell, 0, i % 5 == 4 ? OP_NODE_DELETE : OP_NODE_PUT, 1, i, name, "x");
        pass(cell, 1 + i % 40);
        if (i % 50 == 49) {
            const struct lease_position before = lease_position(service_state(r->s));
            pass(cell, i == 99 ? 2000 : 200);
            replica_stop(r);
            replica_start(cell, 0); /* During the replay test_observe() compares the digests. */
            assert_int_equal(status_of(cell, 0).position.slot, r->disk.chosen_mark);
            replayed += r->disk.chosen_mark - r->disk.at.applied_slot;
            await_master(cell);
            const struct lease_position after = lease_position(service_state(r->s));
            assert_true(after.slot > before.slot); /* Each mastership begins with an entry of
                                                    * its own. */
            assert_true(after.epoch > before.epoch);
            assert_int_equal(after.revision, before.revision);
        }
    }
    assert_true(replayed > 0);
    cell_free(cell);
}

static void clean_shutdown(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    const uint32_t m = await_master(cell);
    struct replica *r = &cell->replica[m];
    r->stalled = true;
    ask(cell, m, OP_NODE_PUT, 1, 1, "/ls/test/f", "x");
    ask(cell, m, OP_NODE_GET, 1, 2, "/ls/test/f", NULL);
    service_hand_over(r->s, cell->now_ms);
    ask(cell, m, OP_NODE_PUT, 1, 3, "/ls/test/f", "y");
    settle(cell);
    assert_int_equal(outcome_of(cell, 3), SERVICE_NOT_MASTER);
    assert_false(service_idle(r->s));
    r->stalled = false;
    pass(cell, 100);
    assert_int_equal(outcome_of(cell, 1), SERVICE_DONE);
    assert_non_null(answer_to(cell, 2));
    assert_true(service_idle(r->s));
    assert_int_equal(r->disk.at.applied_slot, lease_position(service_state(r->s)).slot);
    assert_int_equal(r->disk.at.digest, lease_digest(service_state(r->s)));
    cell_free(cell);
}

/* ----------------------------------------------------------- three replicas */

static void three_replicas(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    const uint32_t f = (m + 1) % 3;
    ask(cell, m, OP_NODE_PUT, 1, 1, "/ls/test/f", "x");
    ask(cell, f, OP_NODE_PUT, 1, 2, "/ls/test/f", "y");
    ask(cell, f, OP_NODE_GET, 1, 3, "/ls/test/f", NULL);
    ask(cell, f, OP_CELL_STATUS, 1, 4, "", NULL);
    pass(cell, 300);
    ask(cell, m, OP_CELL_STATUS, 1, 5, "", NULL);
    settle(cell);
    assert_int_equal(outcome_of(cell, 1), SERVICE_DONE);
    assert_int_equal(outcome_of(cell, 2), SERVICE_NOT_MASTER);
    assert_int_equal(answer_to(cell, 2)->reply.master, m + 1);
    assert_int_equal(outcome_of(cell, 3), SERVICE_NOT_MASTER);
    assert_string_equal(answer_to(cell, 4)->content, "survives 0");
    assert_string_equal(answer_to(cell, 5)->content, "survives 1");
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(status_of(cell, i).digest, status_of(cell, m).digest);
        assert_int_equal(status_of(cell, i).position.slot, status_of(cell, m).position.slot);
    }
    for (uint64_t tag = 6; tag < 6 + PAXOS_WINDOW; tag++) { /* The last PAXOS_WINDOW entries
                                                             * are retained. */
        ask(cell, m, OP_NODE_PUT, 1, tag, "/ls/test/f", "y");
        pass(cell, 20);
    }
    pass(cell, 3000);
    ask(cell, m, OP_NODE_PUT, 1, 99, "/ls/test/f", "y");
    pass(cell, 3000);
    assert_true(status_of(cell, m).report.log_first > 1); /* All replicas have the trimmed
                                                           * entries on disk. */
    cell_free(cell);
}

static void repeated_snapshots_do_not_hold_the_log_forever(void **state)
{
    (void)state;
    struct cell *cell = cell_new(3);
    cell->log_bytes = 1000;
    for (uint32_t i = 0; i < 3; i++) {
        replica_start(cell, i);
    }
    const uint32_t m = await_master(cell);
    replica_stop(&cell->replica[(m + 1) % 3]); /* Log that all members have is never held. */
    uint64_t tag = 1;
    for (paxos_slot slot = 10; slot <= 12; slot++) { /* A snapshot holds the log for 60 s. */
        service_part_read(cell->replica[m].s, cell->now_ms, &(struct paxos_part_wanted){.peer = 9},
                          /* tag= */ 0, &(struct paxos_part){.slot = slot});
        for (uint32_t i = 0; i < 2 * PAXOS_WINDOW; i++) {
            ask(cell, m, OP_NODE_PUT, 1, tag++, "/ls/test/f", "x");
            pass(cell, 20);
        }
        pass(cell, 40000);
        assert_int_equal(status_of(cell, m).report.log_first, slot < 12 ? 11 : 13);
    }
    cell_free(cell);
}

static void a_read_waits_for_its_round(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    ask(cell, m, OP_NODE_PUT, 1, 1, "/ls/test/f", "old");
    settle(cell);
    cell->replica[m].cut = true;
    ask(cell, m, OP_NODE_GET, 1, 2, "/ls/test/f", NULL);
    settle(cell);
    assert_null(answer_to(cell, 2));

    const uint32_t n = await_master(cell);
    assert_int_not_equal(n, m);
    ask(cell, n, OP_NODE_PUT, 1, 3, "/ls/test/f", "new");
    pass(cell, 1000);
    assert_int_equal(outcome_of(cell, 3), SERVICE_DONE);
    assert_int_equal(outcome_of(cell, 2), SERVICE_NOT_MASTER);
    cell->replica[m].cut = false;
    ask(cell, n, OP_NODE_GET, 1, 4, "/ls/test/f", NULL);
    pass(cell, 1000);
    assert_string_equal(answer_to(cell, 4)->content, "new");
    cell_free(cell);
}

/* A deposed master answers `not_master` once a later master's own entry excludes the
 * command.  If it never receives that entry, the outcome is unknown. */
static void lost_writes(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    cell->replica[m].cut = true;
    ask(cell, m, OP_NODE_PUT, 1, 1, "/ls/test/f", "lost");
    settle(cell);
    ask(cell, m, OP_NODE_PUT, 1, 2, "/ls/test/f", "lost too");
    settle(cell);
    pass(cell, 700); /* One master lease has passed since then, but not two more. */
    ask(cell, m, OP_NODE_PUT, 1, 3, "/ls/test/f", "late");
    settle(cell);
    assert_int_equal(outcome_of(cell, 3), SERVICE_NOT_MASTER);
    assert_null(answer_to(cell, 1));
    await_master(cell);
    cell->replica[m].cut = false;
    pass(cell, 300);
    assert_int_equal(outcome_of(cell, 1), SERVICE_NOT_MASTER);
    assert_int_equal(outcome_of(cell, 2), SERVICE_NOT_MASTER);

    const uint32_t n = await_master(cell);
    cell->replica[n].cut = true;
    ask(cell, n, OP_NODE_PUT, 1, 4, "/ls/test/f", "lost again");
    pass(cell, 1400);
    assert_null(answer_to(cell, 4));
    pass(cell, 300);
    assert_int_equal(outcome_of(cell, 4), SERVICE_UNKNOWN);
    cell->replica[n].cut = false;
    pass(cell, 1000);
    assert_int_equal(outcome_of(cell, 4), SERVICE_UNKNOWN);
    struct lease_stat stat;
    struct bytes content;
    assert_int_equal(
        lease_get(service_state(cell->replica[n].s), bytes_of("f", 1), &stat, &content),
        LEASE_NO_NODE);
    cell_free(cell);
}

/* The next master proposes again what a peer has voted for.  The old master reports the
 * outcome to its client. */
static void writes_chosen_under_another_master(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    pass(cell, 150);
    ask(cell, m, OP_NODE_PUT, 1, 1, "/ls/test/f", "carried");
    turn(cell, m); /* The Accepts are delivered. */
    while (cell->mail_count > 0) {
        deliver(cell);
    }
    cell->replica[m].cut = true; /* No vote returns. */
    settle(cell);
    assert_null(answer_to(cell, 1));
    await_master(cell);
    cell->replica[m].cut = false;
    pass(cell, 300);
    assert_int_equal(outcome_of(cell, 1), SERVICE_DONE);
    assert_false(status_of(cell, m).paxos.serving);
    cell_free(cell);
}

/* Only the second of two writes reaches a peer.  Open slots come into force only up to the
 * first gap. */
static void writes_after_a_gap(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    pass(cell, 150);
    ask(cell, m, OP_NODE_PUT, 1, 1, "/ls/test/first", "x");
    turn(cell, m);
    while (cell->mail_count > 0) {
        free(cell->mail[--cell->mail_count].frame);
    }
    ask(cell, m, OP_NODE_PUT, 1, 2, "/ls/test/second", "x");
    turn(cell, m);
    while (cell->mail_count > 0) {
        deliver(cell);
    }
    cell->replica[m].cut = true;
    const uint32_t n = await_master(cell);
    cell->replica[m].cut = false;
    pass(cell, 300);
    assert_int_equal(outcome_of(cell, 1), SERVICE_NOT_MASTER);
    assert_int_equal(outcome_of(cell, 2), SERVICE_NOT_MASTER);
    assert_int_equal(status_of(cell, n).counts.nodes, 1); /* The root. */
    cell_free(cell);
}

static void hand_over_to_another(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    pass(cell, 300);
    ask(cell, m, OP_NODE_PUT, 1, 1, "/ls/test/f", "x");
    service_hand_over(cell->replica[m].s, cell->now_ms);
    pass(cell, 400);
    assert_int_equal(outcome_of(cell, 1), SERVICE_DONE);
    assert_true(service_idle(cell->replica[m].s));
    const uint32_t n = await_master(cell);
    assert_int_not_equal(n, m);
    ask(cell, m, OP_NODE_PUT, 1, 2, "/ls/test/f", "y");
    settle(cell);
    assert_int_equal(answer_to(cell, 2)->reply.master, n + 1);
    cell_free(cell);
}

/* KeepAlives usually wait for the next heartbeat, but a clean shutdown doesn't wait for it. */
static void hand_over_at_once(void **state)
{
    (void)state;
    struct cell *cell = cell_start(3);
    const uint32_t m = await_master(cell);
    open_session(cell, m, 1, 11);
    pass(cell, 300);
    keepalive(cell, m, 2, 11);
    settle(cell);
    assert_null(answer_to(cell, 2));
    service_hand_over(cell->replica[m].s, cell->now_ms);
    turn(cell, m);
    settle(cell);
    assert_int_equal(outcome_of(cell, 2), SERVICE_DONE);
    pass(cell, 10);
    assert_int_not_equal(await_master(cell), m);
    cell_free(cell);
}

/* ------------------------------------------------------------------- faults */

static void one_fault(struct cell *cell, struct rng *rng)
{
    const uint32_t index = (uint32_t)rng_below(rng, cell->count);
    struct replica *r = &cell->replica[index];
    switch (rng_below(rng, 4)) {
    case 0:
        r->cut = !r->cut;
        break;
    case 1:
        r->stalled = !r->stalled;
        break;
    case 2:
        if (r->s != NULL) {
            replica_stop(r);
        } else {
            replica_start(cell, index);
        }
        break;
    default:
        while (cell->mail_count > 0 && rng_below(rng, 4) != 0) {
            free(cell->mail[--cell->mail_count].frame);
        }
        break;
    }
}

static void heal(struct cell *cell)
{
    for (uint32_t i = 0; i < cell->count; i++) {
        cell->replica[i].cut = false;
        cell->replica[i].stalled = false;
        if (cell->replica[i].s == NULL) {
            replica_start(cell, i);
        }
    }
    await_master(cell);
    pass(cell, 3000);
}

/* Checks the answer to a put.  "Done" and "not executed" must be true for ever. */
static void judge(const struct cell *cell, uint64_t tag, uint32_t seen[SERVICE_UNKNOWN + 1])
{
    const struct answer *answer = answer_to(cell, tag);
    if (answer == NULL) {
        return; /* Its replica was stopped. */
    }
    seen[answer->reply.outcome]++;
    switch (answer->reply.outcome) {
    case SERVICE_DONE:
        assert_int_equal(cell->executed[tag], answer->reply.slot);
        break;
    case SERVICE_NOT_MASTER:
    case SERVICE_OVERLOADED:
    case SERVICE_LOW_SPACE:
    case SERVICE_LOW_MEMORY:
        assert_int_equal(cell->executed[tag], 0);
        break;
    case SERVICE_UNKNOWN:
        break;
    case SERVICE_REFUSED:
    case SERVICE_BAD_NAME:
    case SERVICE_TOO_LARGE:
    case SERVICE_TOO_OLD:
    case SERVICE_NOT_POSSIBLE:
    case SERVICE_NO_STATE:
    case SERVICE_BAD_ORDER:
        fail_msg("%s", service_outcome_text(answer->reply.outcome));
    }
}

static void outcomes_are_true(void **state)
{
    (void)state;
    uint32_t seen[SERVICE_UNKNOWN + 1] = {0};
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct rng rng = {.state = seed};
        struct cell *cell = cell_start(3);
        uint64_t tag = 0;
        char content[16];
        for (uint32_t step = 0; step < 600; step++) {
            for (uint32_t i = 0; i < 3; i++) {
                if (cell->replica[i].s != NULL && rng_below(&rng, 2) == 0) {
                    snprintf(content, sizeof content, "#%u", (unsigned)++tag);
                    ask(cell, i, OP_NODE_PUT, 1, tag, "/ls/test/f", content);
                }
            }
            if (rng_below(&rng, 12) == 0) {
                for (uint32_t i = 0; i < 3; i++) { /* The fault comes after a turn, before
                                                    * its messages arrive. */
                    if (cell->replica[i].s != NULL && cell->replica[i].more) {
                        turn(cell, i);
                    }
                }
                one_fault(cell, &rng);
            }
            pass(cell, rng_below(&rng, 20));
        }
        heal(cell);
        for (uint64_t i = 1; i <= tag; i++) {
            judge(cell, i, seen);
        }
        cell_free(cell);
    }
    assert_true(seen[SERVICE_DONE] > 0 && seen[SERVICE_NOT_MASTER] > 0);
    assert_true(seen[SERVICE_UNKNOWN] > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(puts_and_reads),
        cmocka_unit_test(names),
        cmocka_unit_test(a_write_waits_for_its_disk),
        cmocka_unit_test(limits),
        cmocka_unit_test(a_queue_too_long),
        cmocka_unit_test(refused_clients_come_first),
        cmocka_unit_test(many_commands),
        cmocka_unit_test(more_reads_than_a_turn_answers),
        cmocka_unit_test(forgotten_clients),
        cmocka_unit_test(sets_of_rows),
        cmocka_unit_test(restart_replays),
        cmocka_unit_test(clean_shutdown),
        cmocka_unit_test(three_replicas),
        cmocka_unit_test(repeated_snapshots_do_not_hold_the_log_forever),
        cmocka_unit_test(a_read_waits_for_its_round),
        cmocka_unit_test(lost_writes),
        cmocka_unit_test(writes_chosen_under_another_master),
        cmocka_unit_test(writes_after_a_gap),
        cmocka_unit_test(hand_over_to_another),
        cmocka_unit_test(hand_over_at_once),
        cmocka_unit_test(outcomes_are_true),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
