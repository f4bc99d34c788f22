/* SPDX-License-Identifier: Apache-2.0
 *
 * A directory moves from one cell to another: what arrives, and orders that come late or twice.
 */
#include "lease/keeper.h"
#include "paxos/base/rng.h"
#include "tests/unit/lease/group_fixture.h"
#include "tests/unit/lease/simple_txn.h"

/* Sessions of the old cell, and of the new one. */
enum { A = 11, B = 12, PARTNER_A = 21, PARTNER_B = 22 };

enum { BEFORE_STEPS = LEASE_COMMAND_VERSION - LEASE_VERSION_STEPS + 1 }; /* For `versions_back`. */

/* Opens a session in each cell, and binds the first to the second.  Uses request number 1. */
static void open_bound(struct cells *c, uint64_t session, uint64_t partner)
{
    must(c->old.l, open_session(session));
    must(c->new.l, open_session(partner));
    must(c->old.l, bind_to(session, 1, NEW, partner));
}

static struct lease_command with_delay(struct lease_command command)
{
    command.delay_ms = 5000;
    return command;
}

/* Gives web/ every feature that a migration's payload can carry.  Uses request numbers up to 4. */
static void furnish(struct cells *c)
{
    struct lease_state *l = c->old.l;
    open_bound(c, A, PARTNER_A);
    open_bound(c, B, PARTNER_B);
    must(l, as("builder", create("web/sub", LEASE_DIRECTORY, "about")));
    struct lease_command timed = put("web/sub/timed", "soon gone");
    timed.ttl_ms = 60000;
    must(l, timed);
    must(l, put("web/sub/places", ""));
    must(l, (struct lease_command){.type = LEASE_CMD_SET_QUOTA,
                                   .path = text("web/sub"),
                                   .quota_nodes = 2,
                                   .quota_bytes = LEASE_QUOTA_NONE});
    must(l, with_delay(acquire(A, 2, "web/lock", LEASE_EXCLUSIVE)));
    must(l, open_ephemeral(A, 3, "web/alive", LEASE_FILE));
    for (uint64_t session = A; session <= B; session++) {
        struct lease_command semaphore_of_two = acquire(session, 4, "web/sub/places", LEASE_SHARED);
        semaphore_of_two.places = 2;
        must(l, semaphore_of_two);
    }
}

static void test_all_arrives(void **state)
{
    struct cells *c = *state;
    static const char *const paths[] = {"web",     "web/alive",      "web/lock",
                                        "web/sub", "web/sub/places", "web/sub/timed"};
    enum { COUNT = sizeof paths / sizeof paths[0] };
    furnish(c);
    struct lease_stat before[COUNT];
    for (int i = 0; i < COUNT; i++) {
        before[i] = stat_of(&c->old, paths[i]);
    }
    move(&c->old, &c->new, "web");

    for (int i = 0; i < COUNT; i++) {
        const struct lease_result a = {.stat = before[i]},
                                  b = {.stat = stat_of(&c->new, paths[i])};
        assert_same_result(&a, &b);
        assert_moved(&c->old, paths[i], NEW);
    }
    struct lease_more more;
    assert_int_equal(lease_get_more(c->new.l, text("web/sub"), &more), LEASE_OK);
    assert_true(bytes_equal(more.owner, text("builder")));
    assert_rc(LEASE_QUOTA, &c->new, put("web/sub/third", ""));
    assert_int_equal(lease_get_more(c->new.l, text("web/sub/timed"), &more), LEASE_OK);
    assert_int_equal(more.ttl_ms, 60000);
    const struct lease_counts left = lease_counts(c->old.l);
    assert_int_equal(left.held + left.opens + left.waiting, 0);
    assert_int_equal(lease_counts(c->new.l).held, 3);

    /* The session at the destination continues with the same handles, tokens and instances. */
    must(c->new.l,
         put_if("web/lock", "second", before[2].content_generation, before[2].instance));
    must(c->new.l, release(PARTNER_A, 1, "web/lock", before[2].lock_token));
    must(c->new.l, close_node(PARTNER_A, 2, "web/alive", before[1].instance));
    assert_int_equal(stat_of(&c->new, "web/alive").instance, 0);
}

static void test_numbers_never_fall(void **state)
{
    struct cells *c = *state;
    for (int i = 0; i < 20; i++) {
        must(c->old.l, create("web/other", LEASE_FILE, ""));
        must(c->old.l, delete_any("web/other"));
    }
    const uint64_t instance = must(c->old.l, put("web/other", "")).stat.instance;
    must(c->old.l, delete_any("web/other"));
    const uint64_t number = freeze(&c->old, &c->new, "web");
    const struct group_ticket ticket = fill(&c->old, &c->new);
    must(c->old.l, put("elsewhere", "while it is frozen"));
    assert_done(&c->old, .step = GROUP_GIVE, .migration = number, .peer = NEW, .ticket = ticket);
    assert_done(&c->new, .step = GROUP_TAKE, .ticket = ticket);

    assert_true(lease_position(c->new.l).revision > lease_position(c->old.l).revision);
    assert_true(must(c->new.l, put("web/other", "")).stat.instance > instance);
}

static void test_holders_bind_first(void **state)
{
    struct cells *c = *state;
    must(c->old.l, open_session(A));
    must(c->old.l, open_session(B));
    must(c->old.l, acquire(A, 1, "web/lock", LEASE_SHARED));
    assert_int_equal(lease_group_bind_target(c->old.l, A), 0);
    assert_done(&c->old, .step = GROUP_ANNOUNCE, .name = text("web"), .peer = NEW);
    assert_int_equal(lease_group_bind_target(c->old.l, A), NEW);
    assert_int_equal(lease_group_bind_target(c->old.l, B), 0);
    assert_verdict(GROUP_UNBOUND, &c->old, .step = GROUP_PROBE, .name = text("web"));
    assert_true(bytes_equal(c->old.report.unbound_label, text("label")));
    assert_verdict(GROUP_UNBOUND, &c->old, .step = GROUP_FREEZE, .name = text("web"));

    const struct lease_command second = acquire(B, 1, "web/lock", LEASE_SHARED);
    assert_rc(LEASE_PAUSED, &c->old, second);
    assert_int_equal(lease_group_refusal(c->old.l, &second).bind_to, NEW);
    must(c->old.l, bind_to(B, 2, NEW, PARTNER_B));
    must(c->old.l, second);
    must(c->old.l, bind_to(A, 2, NEW, PARTNER_A));
    assert_done(&c->old, .step = GROUP_FREEZE, .name = text("web"));
    assert_done(&c->old, .step = GROUP_WITHDRAW);
    assert_int_equal(c->old.report.outgoing.phase, GROUP_IDLE);
    assert_int_equal(lease_group_bind_target(c->old.l, A), 0);
}

static void test_partner_ends_on_the_way(void **state)
{
    struct cells *c = *state;
    furnish(c);
    const struct group_ticket ticket = give(&c->old, &c->new, "web");
    must(c->new.l, expire_session(PARTNER_A, 0));
    c->new.reloads = false;
    assert_done(&c->new, .step = GROUP_TAKE, .ticket = ticket);
    uint32_t count;
    const struct lease_delay delay = *lease_delays_begun(c->new.l, &count);
    assert_int_equal(count, 1);
    assert_int_equal(delay.delay_ms, 5000);
    assert_int_equal(stat_of(&c->new, "web/alive").instance, 0);
    assert_rc(LEASE_LOCK_DELAY, &c->new, try_acquire(PARTNER_B, 1, "web/lock", LEASE_SHARED));

    /* The lock-delay moves back, and the keeper learns that it has left. */
    assert_done(&c->old, .step = GROUP_ACK, .migration = c->old.report.outgoing.number);
    must(c->new.l, bind_to(PARTNER_B, 2, OLD, B));
    const struct group_ticket back = give(&c->new, &c->old, "web");
    assert_int_equal(lease_delays_begun(c->new.l, &count)->number, delay.number);
    assert_int_equal(lease_delays_begun(c->new.l, &count)->delay_ms, 0);
    assert_done(&c->old, .step = GROUP_TAKE, .ticket = back);
    assert_rc(LEASE_LOCK_DELAY, &c->old, try_acquire(A, 5, "web/lock", LEASE_SHARED));
}

static void test_waiters_are_told(void **state)
{
    struct cells *c = *state;
    furnish(c);
    const struct lease_command waits = acquire(B, 5, "web/lock", LEASE_EXCLUSIVE);
    assert_rc(LEASE_WAITING, &c->old, waits);
    c->old.reloads = false;
    const struct group_ticket ticket = give(&c->old, &c->new, "web");
    uint32_t count;
    assert_int_equal(lease_settled(c->old.l, &count)->result.rc, LEASE_MOVED);
    assert_int_equal(count, 1);
    assert_rc(LEASE_MOVED, &c->old, waits);
    assert_int_equal(lease_group_refusal(c->old.l, &waits).ticket.secret, ticket.secret);
}

static void test_changes_thaw(void **state)
{
    struct cells *c = *state;
    furnish(c);
    const struct lease_command changes[] = {bind_to(B, 5, 0, 0), expire_session(A, 0)};
    for (uint64_t i = 0; i < 2; i++) {
        must(c->old.l, bind_to(B, 10 + i, NEW, PARTNER_B));
        const uint64_t number = freeze(&c->old, &c->new, "web");
        assert_false(placement_of(&c->old, "web/lock").cacheable);
        must(c->old.l, put("elsewhere", "thaws nothing"));
        assert_int_equal(lease_group_pending(c->old.l).frozen, number);
        must(c->old.l, changes[i]);
        assert_verdict(GROUP_OUTDATED, &c->old, .step = GROUP_GIVE, .migration = number,
                       .peer = NEW, .ticket = {1, 1});
        assert_true(placement_of(&c->old, "web/lock").cacheable);
    }
}

static void test_requests_once_and_in_order(void **state)
{
    struct cells *c = *state;
    open_bound(c, A, PARTNER_A);
    const struct lease_command first = by(A, 2, put("web/lock", "1"));
    const struct lease_command second = by(A, 3, put("web/lock", "2"));
    const uint64_t number = freeze(&c->old, &c->new, "web");
    assert_rc(LEASE_PAUSED, &c->old, first);
    assert_done(&c->old, .step = GROUP_THAW, .migration = number);
    assert_rc(LEASE_PAUSED, &c->old, second);
    must(c->old.l, first);
    const struct lease_command third = by(A, 4, put("web/lock", "3"));
    assert_rc(LEASE_PAUSED, &c->old, third);
    must(c->old.l, second);
    must(c->old.l, third);

    const struct group_ticket ticket = give(&c->old, &c->new, "web");
    must(c->old.l, second); /* It gets its stored outcome, and isn't redirected. */

    const struct lease_command early = by(PARTNER_A, 1, put("web/lock", "3"));
    const struct lease_command next = by(PARTNER_A, 2, put("web/lock", "4"));
    assert_rc(LEASE_MOVED, &c->new, early);
    assert_done(&c->new, .step = GROUP_TAKE, .ticket = ticket);
    assert_rc(LEASE_PAUSED, &c->new, next);
    assert_rc(LEASE_MOVED, &c->new, early);
    assert_int_equal(lease_group_refusal(c->new.l, &early).cell, NEW);
    must(c->new.l, with_ack(1, next));
}

/* What libclient/group/late_copy.c relies on.  A lost connection delivers the later two writes. */
static void test_late_write_after_a_round_trip(void **state)
{
    struct cells *c = *state;
    open_bound(c, A, PARTNER_A);
    const struct lease_command second = by(A, 3, put("web/lock", "2"));
    const struct lease_command third = by(A, 4, put("web/lock", "3"));
    move(&c->old, &c->new, "web");
    assert_rc(LEASE_MOVED, &c->old, by(A, 2, put("web/lock", "1")));
    move(&c->new, &c->old, "web");
    assert_rc(LEASE_PAUSED, &c->old, second);
    assert_rc(LEASE_CANCELLED, &c->old, cancel(A, 5, 3));
    must(c->old.l, with_ack(2, bind_to(A, 6, /* cell= */ 0, /* partner= */ 0)));
    assert_rc(LEASE_CANCELLED, &c->old, second);
    must(c->old.l, third); /* It wasn't cancelled, and so overtakes the first write. */
}

static void test_late_orders(void **state)
{
    struct cells *c = *state;
    const uint64_t number = freeze(&c->old, &c->new, "web");
    const struct group_ticket ticket = fill(&c->old, &c->new);
    const struct group_ticket guessed = {ticket.number, SECRET + 1};
    assert_int_equal(placement_of(&c->old, "web").ticket.number, 0);
    assert_verdict(GROUP_OUTDATED, &c->new, .step = GROUP_TAKE, .ticket = guessed);
    assert_verdict(GROUP_OUTDATED, &c->new, .step = GROUP_DROP, .ticket = ticket);
    assert_verdict(GROUP_OUTDATED, &c->old, .step = GROUP_ACK, .migration = number);
    assert_verdict(GROUP_OUTDATED, &c->old, .step = GROUP_GIVE, .migration = number, .peer = 3,
                   .ticket = ticket);
    for (int twice = 0; twice < 2; twice++) {
        assert_done(&c->old, .step = GROUP_GIVE, .migration = number, .peer = NEW,
                    .ticket = ticket);
    }
    assert_verdict(GROUP_OUTDATED, &c->old, .step = GROUP_GIVE, .migration = number, .peer = NEW,
                   .ticket = guessed);
    assert_verdict(GROUP_OUTDATED, &c->old, .step = GROUP_THAW, .migration = number);
    assert_verdict(GROUP_OTHER_CELL, &c->new, .step = GROUP_TAKE, .cell = 3, .ticket = ticket);
    assert_done(&c->new, .step = GROUP_TAKE, .ticket = ticket);
    assert_verdict(GROUP_OWNED, &c->new, .step = GROUP_EXPECT, .name = text("web"), .peer = OLD,
                   .migration = number, .expect.epoch = c->epoch);
    assert_done(&c->old, .step = GROUP_ACK, .migration = number);

    move(&c->new, &c->old, "web");
    assert_done(&c->new, .step = GROUP_TAKE, .ticket = ticket);
    assert_moved(&c->new, "web", OLD);
    assert_served(&c->old, "web");
}

static void test_deleted_against_the_map(void **state)
{
    struct cells *c = *state;
    move(&c->old, &c->new, "web");
    must(c->new.l, delete_any("web/lock"));
    must(c->new.l, delete_any("web"));
    assert_rc(LEASE_MOVED, &c->old, put("web", ""));
    assert_rc(LEASE_OK, &c->new, put("web", ""));
}

static void test_refused_before_give(void **state)
{
    struct cells *c = *state;
    must(c->old.l, open_session(A));
    must(c->new.l, as("other", open_session(PARTNER_A)));
    must(c->old.l, bind_to(A, 1, NEW, PARTNER_A));
    must(c->old.l, acquire(A, 2, "web/lock", LEASE_EXCLUSIVE));
    freeze(&c->old, &c->new, "web");
    const struct group_ticket ticket = copy(&c->old, &c->new);
    must(c->new.l, create("acl", LEASE_DIRECTORY, ""));
    assert_verdict(GROUP_OTHER_ACLS, &c->new, .step = GROUP_FULL, .ticket = ticket);
    must(c->new.l, delete_any("acl"));
    assert_verdict(GROUP_OTHER_PRINCIPAL, &c->new, .step = GROUP_FULL, .ticket = ticket);
    must(c->new.l, expire_session(PARTNER_A, 0));
    must(c->new.l, (struct lease_command){.type = LEASE_CMD_SET_QUOTA,
                                          .path = text(""),
                                          .quota_nodes = 2,
                                          .quota_bytes = LEASE_QUOTA_NONE});
    assert_verdict(GROUP_NO_ROOM, &c->new, .step = GROUP_FULL, .ticket = ticket);
    assert_done(&c->new, .step = GROUP_DROP, .ticket = ticket);
    assert_int_equal(c->new.report.incoming.phase, GROUP_IDLE);
}

static void test_size_limit(void **state)
{
    struct cells *c = *state;
    static uint8_t content[LEASE_CONTENT_MAX];
    c->old.reloads = c->new.reloads = false;
    char path[16];
    for (int i = 0; i < GROUP_MIGRATION_BYTES_MAX / LEASE_CONTENT_MAX; i++) {
        snprintf(path, sizeof path, "web/%d", i);
        struct lease_command large = put(path, "");
        large.content = bytes_of(content, sizeof content);
        content[i] = 1;
        must(c->old.l, large);
    }
    assert_done(&c->old, .step = GROUP_ANNOUNCE, .name = text("web"), .peer = NEW);
    assert_verdict(GROUP_TOO_LARGE, &c->old, .step = GROUP_FREEZE, .name = text("web"));
    must(c->old.l, delete_any("web/0"));
    const uint64_t checksum = stat_of(&c->old, path).checksum;
    move(&c->old, &c->new, "web");
    assert_int_equal(stat_of(&c->new, path).checksum, checksum);
}

/* Puts `count` files of `size` bytes into web/. */
static void put_many(struct cell *cell, int count, size_t size, uint64_t ttl_ms)
{
    static uint8_t content[LEASE_CONTENT_MAX];
    for (int i = 0; i < count; i++) {
        char path[16];
        snprintf(path, sizeof path, "web/%d", i);
        struct lease_command file = put(path, "");
        file.content = bytes_of(content, size);
        file.ttl_ms = ttl_ms;
        must(cell->l, file);
    }
}

/* Without the flag, each order must have the verdict of older builds. */
static void move_large(struct cells *c, int files, size_t size)
{
    c->old.reloads = c->new.reloads = false;
    put_many(&c->old, files, size, /* ttl_ms= */ 0);
    must(c->old.l, open_session(A));
    must(c->old.l, open_ephemeral(A, 1, "web/alive", LEASE_FILE));
    must(c->old.l, open_session(B));
    must(c->old.l, acquire(B, 1, "web/lock", LEASE_EXCLUSIVE));
    must(c->old.l, put("elsewhere", ""));
    must(c->old.l, open_session(B + 1));
    must(c->old.l, acquire(B + 1, 1, "elsewhere", LEASE_EXCLUSIVE));
    assert_done(&c->old, .step = GROUP_ANNOUNCE, .name = text("web"), .peer = NEW);
    assert_verdict(GROUP_TOO_LARGE, &c->old, .step = GROUP_FREEZE, .name = text("web"));
    const struct group_order pause = {.step = GROUP_FREEZE,
                                      .name = text("web"),
                                      .large = true,
                                      .freeze.duration_ms = GROUP_LARGE_FREEZE_MS_MAX};
    for (uint64_t session = B; session >= A; session--) {
        assert_int_equal(tell(&c->old, pause), GROUP_UNBOUND);
        must(c->new.l, open_session(session + PARTNER_A - A));
        must(c->old.l, bind_to(session, 2, NEW, session + PARTNER_A - A));
    }
    assert_int_equal(tell(&c->old, pause), GROUP_DONE);
    const struct group_migration move = c->old.report.outgoing;
    assert_done(&c->new, .step = GROUP_EXPECT, .name = text("web"), .peer = OLD,
                .migration = move.number, .expect.epoch = c->epoch);
    const struct group_ticket ticket = c->new.report.incoming.ticket;
    for (uint32_t i = 0; i < move.pieces; i++) {
        assert_done(&c->old, .step = GROUP_READ, .migration = move.number, .read.index = i);
        struct group_order piece = {.step = GROUP_PIECE,
                                    .ticket = ticket,
                                    .piece.index = i,
                                    .piece.data = c->old.report.piece};
        if (i >= GROUP_MIGRATION_BYTES_MAX / GROUP_PIECE_MAX) {
            assert_int_equal(tell(&c->new, piece), GROUP_MALFORMED);
        }
        piece.large = true;
        assert_int_equal(tell(&c->new, piece), GROUP_DONE);
    }
    if (files >= GROUP_MIGRATION_NODES_MAX) {
        assert_verdict(GROUP_MALFORMED, &c->new, .step = GROUP_FULL, .ticket = ticket);
    }
    c->old.reloads = c->new.reloads = true;
    assert_done(&c->new, .step = GROUP_FULL, .ticket = ticket, .large = true);
    assert_done(&c->old, .step = GROUP_GIVE, .migration = move.number, .peer = NEW,
                .ticket = ticket);
    assert_done(&c->new, .step = GROUP_TAKE, .ticket = ticket);
    assert_int_equal(stat_of(&c->new, "web").children, files + 2);
    assert_int_equal(lease_counts(c->new.l).held, 1);
    assert_true(lease_position(c->new.l).revision > lease_position(c->old.l).revision + (1 << 27));
}

static void test_many_nodes(void **state)
{
    move_large(*state, GROUP_MIGRATION_NODES_MAX, /* size= */ 0);
}

static void test_many_bytes(void **state)
{
    move_large(*state, GROUP_MIGRATION_BYTES_MAX / LEASE_CONTENT_MAX + 1, LEASE_CONTENT_MAX);
}

static void test_large_directory_that_has_grown_stays(void **state)
{
    struct cells *c = *state;
    static char content[LEASE_CONTENT_MAX + 1];
    memset(content, 'x', LEASE_CONTENT_MAX);
    const struct group_size accepted = lease_group_measure(c->old.l, text("web"));
    assert_done(&c->old, .step = GROUP_ANNOUNCE, .name = text("web"), .peer = NEW);
    must(c->old.l, put("web/more", content));
    const struct group_size now = lease_group_measure(c->old.l, text("web"));
    const struct {
        struct group_size pause, room;
        uint8_t versions_back;
        enum group_verdict verdict;
    } rows[] = {{accepted, now, 0, GROUP_NO_ROOM},
                {now, accepted, 0, GROUP_NO_ROOM},
                {now, now, 0, GROUP_DONE},
                {accepted, accepted, BEFORE_STEPS, GROUP_DONE}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct lease_command order = order_command(
            &c->old,
            ORDER(.step = GROUP_FREEZE, .name = text("web"), .large = true,
                  .freeze.duration_ms = group_size_pause_ms(rows[i].pause),
                  .freeze.free_bytes = group_size_room(rows[i].room, GROUP_SOURCE_COPIES)));
        order.versions_back = rows[i].versions_back;
        assert_int_equal(must(c->old.l, order).verdict, rows[i].verdict);
        assert_done(&c->old, .step = GROUP_THAW, .migration = lease_group_pending(c->old.l).frozen);
    }
}

static void test_many_waiters_make_a_directory_large(void **state)
{
    struct cells *c = *state;
    enum { LOCKS = 500, SESSIONS = 500, FIRST = 100 };
    for (uint64_t session = FIRST; session < FIRST + SESSIONS; session++) {
        open_bound(c, session, session);
        for (unsigned i = 0; i < LOCKS; i++) {
            char path[32];
            snprintf(path, sizeof path, "web/%u", i);
            struct lease_command command = acquire(session, i + 2, path, LEASE_EXCLUSIVE);
            command.create = true;
            command.ack_floor = session == FIRST ? i + 1 : 0;
            apply(c->old.l, command);
        }
    }
    assert_int_equal(lease_counts(c->old.l).waiting, LOCKS * (SESSIONS - 1));
    must(c->old.l,
         order_command(&c->old, ORDER(.step = GROUP_ANNOUNCE, .name = text("web"), .peer = NEW)));
    struct lease_command order =
        order_command(&c->old, ORDER(.step = GROUP_FREEZE, .name = text("web")));
    assert_int_equal(must(c->old.l, order).verdict, GROUP_TOO_LARGE);
    order.versions_back = BEFORE_STEPS;
    assert_int_equal(must(c->old.l, order).verdict, GROUP_DONE);
}

static void test_restored_cell_expects_to_remove_directories(void **state)
{
    struct cells *c = *state;
    restore(&c->old, /* opens_locks= */ true);
    assert_false(lease_group_pending(c->old.l).may_stall);
    seal_both(c, "cell old 9 1 a:1\ncell new 2 0 b:1\n");
    assert_true(lease_group_pending(c->old.l).may_stall);
    assert_false(lease_group_pending(c->new.l).may_stall);
}

/* The cell doesn't search all that such a session holds, and still knows the holders. */
static void test_session_with_many_locks(void **state)
{
    struct cells *c = *state;
    enum { LOCKS = 3000 };
    for (uint64_t session = A; session <= B; session++) {
        must(c->old.l, open_session(session));
        for (unsigned i = 0; i <= LOCKS; i++) {
            char path[32];
            snprintf(path, sizeof path, i == LOCKS && session == A ? "web/%u" : "n%u", i);
            struct lease_command command = acquire(session, i + 1, path, LEASE_SHARED);
            command.create = true;
            command.ack_floor = i;
            must(c->old.l, command);
        }
    }
    assert_done(&c->old, .step = GROUP_ANNOUNCE, .name = text("web"), .peer = NEW);
    for (uint64_t session = A; session <= B; session++) {
        assert_int_equal(lease_group_bind_target(c->old.l, session), NEW);
        must(c->old.l, bind_to(session, LOCKS + 2, NEW, session));
    }
    for (uint64_t reloads = 0; reloads < 2; reloads++) {
        c->old.reloads = reloads == 1;
        const uint64_t number = freeze(&c->old, &c->new, "web");
        for (uint64_t session = B; session >= A; session--) {
            const struct lease_command expiry = expire_session(session, 0);
            assert_int_equal(lease_group_would_cancel(c->old.l, &expiry), session == A);
            must(c->old.l, bind_to(session, LOCKS + 3 + reloads, NEW, PARTNER_A + reloads));
            assert_int_equal(lease_group_pending(c->old.l).frozen, session == A ? 0 : number);
        }
    }
}

/* The end of the first piece passes over the field for a file's age. */
static void test_no_piece_splits_a_time(void **state)
{
    struct cells *c = *state;
    enum { TTL_MS = 100000, PASSED_MS = 0x12345 };
    const struct lease_allocator allocator = heap_allocator(&c->old.heap);
    c->old.reloads = false;
    unsigned shortened = 0;
    for (size_t size = GROUP_PIECE_MAX - 320; size < GROUP_PIECE_MAX - 160; size++) {
        put_many(&c->old, 1, size, TTL_MS);
        struct keeper *k = keeper_new(&allocator, /* drift_ppm= */ 0);
        keeper_begin(k, c->old.l, /* now_ms= */ 0);
        assert_done(&c->old, .step = GROUP_ANNOUNCE, .name = text("web"), .peer = NEW);
        assert_done(&c->old, .step = GROUP_FREEZE, .name = text("web"), .exact_times = true);
        const struct group_migration move = c->old.report.outgoing;
        unsigned changed = 0;
        for (uint32_t i = 0; i < move.pieces; i++) {
            static uint8_t updated[GROUP_PIECE_MAX];
            assert_done(&c->old, .step = GROUP_READ, .migration = move.number, .read.index = i);
            const struct bytes piece = c->old.report.piece;
            memcpy(updated, piece.data, piece.size);
            lease_group_update_piece(c->old.l, k, PASSED_MS, i, updated);
            changed += memcmp(updated, piece.data, piece.size) != 0;
            shortened += i + 1 < move.pieces && piece.size < GROUP_PIECE_MAX;
        }
        assert_int_equal(changed, 1);
        assert_done(&c->old, .step = GROUP_WITHDRAW);
        keeper_free(k);
    }
    assert_int_equal(shortened, sizeof(uint64_t) - 1);
}

static void test_one_directory_a_request(void **state)
{
    struct cells *c = *state;
    uint8_t space[256];
    const struct lease_command within[] = {put("web/a", ""), put("web/b", "")};
    const struct lease_command across[] = {put("web/a", ""), put("other", "")};
    assert_rc(LEASE_OK, &c->old, simple_txn(within, 2, space, sizeof space));
    assert_rc(LEASE_MOVED, &c->new, simple_txn(within, 2, space, sizeof space));
    assert_rc(LEASE_SEVERAL_TOP_NAMES, &c->old, simple_txn(across, 2, space, sizeof space));
    struct lease_command guarded = put("other", "");
    guarded.guard.path = text("web/lock");
    assert_rc(LEASE_SEVERAL_TOP_NAMES, &c->old, guarded);
    struct lease_command numbered = create("job-", LEASE_FILE, "");
    numbered.sequential = true;
    assert_rc(LEASE_SEVERAL_TOP_NAMES, &c->old, numbered);
    numbered.path = text("web/");
    assert_rc(LEASE_OK, &c->old, numbered);
    assert_rc(LEASE_DENIED, &c->old, put(GROUP_FILE, ""));
    assert_rc(LEASE_DENIED, &c->old, delete_any(GROUP_FILE));
}

/* Whatever FULL accepts, TAKE turns into a state that holds its invariants and loads again. */
static void test_damaged_payloads(void **state)
{
    struct cells *c = *state;
    furnish(c);
    const uint64_t number = freeze(&c->old, &c->new, "web");
    assert_done(&c->old, .step = GROUP_READ, .migration = number);
    const struct bytes payload = c->old.report.piece;
    struct lease_state *const before = c->new.l;
    struct rng rng = {.state = 29};
    unsigned accepted = 0;
    for (size_t at = 0; at < 2 * payload.size; at++) {
        uint8_t damaged[2048];
        assert_true(payload.size <= sizeof damaged);
        memcpy(damaged, payload.data, payload.size);
        damaged[at / 2] ^= (uint8_t)(at % 2 == 0 ? rng_between(&rng, 1, 3) : rng_next(&rng));
        c->new.l = loaded(&c->new.heap, before);
        c->new.reloads = false;
        assert_done(&c->new, .step = GROUP_EXPECT, .name = text("web"), .peer = OLD,
                    .migration = number, .expect.epoch = c->epoch);
        const struct group_ticket ticket = c->new.report.incoming.ticket;
        assert_done(&c->new, .step = GROUP_PIECE, .ticket = ticket,
                    .piece.data = bytes_of(damaged, payload.size));
        if (tell(&c->new, ORDER(.step = GROUP_FULL, .ticket = ticket)) == GROUP_DONE) {
            c->new.reloads = true;
            assert_done(&c->new, .step = GROUP_TAKE, .ticket = ticket);
            accepted++;
        }
        lease_free(c->new.l);
    }
    c->new.l = before;
    assert_in_range(accepted, payload.size / 4, 3 * payload.size / 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        group_test(test_all_arrives),
        group_test(test_numbers_never_fall),
        group_test(test_holders_bind_first),
        group_test(test_partner_ends_on_the_way),
        group_test(test_waiters_are_told),
        group_test(test_changes_thaw),
        group_test(test_requests_once_and_in_order),
        group_test(test_late_write_after_a_round_trip),
        group_test(test_late_orders),
        group_test(test_deleted_against_the_map),
        group_test(test_refused_before_give),
        group_test(test_size_limit),
        group_test(test_many_nodes),
        group_test(test_many_bytes),
        group_test(test_large_directory_that_has_grown_stays),
        group_test(test_many_waiters_make_a_directory_large),
        group_test(test_session_with_many_locks),
        group_test(test_restored_cell_expects_to_remove_directories),
        group_test(test_no_piece_splits_a_time),
        group_test(test_one_directory_a_request),
        group_test(test_damaged_payloads),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
