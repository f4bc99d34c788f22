/* SPDX-License-Identifier: Apache-2.0
 *
 * salvage.h: whichever rows are lost, the state is valid, and grants no right that it denied.
 */
#include "lease/loader/salvage.h"
#include "lease/state/record.h"
#include "paxos/base/rng.h"
#include "tests/unit/lease/group_fixture.h"
#include "tests/unit/lease/reload.h"

enum { A = 0xa1, B = 0xb2, ROWS_MAX = 64 };

/* How rows are lost, and what is reported. */
struct damage {
    uint64_t rows;  /* A bit for each row, in the order of the keys. */
    bool fragments; /* Their bytes are still there. */
    bool no_history;
    bool old_rows; /* Deleted rows may have returned. */
    char report[8192]; /* A line for each loss: its number as a letter, and the path. */

    struct lease_salvage *salvage;
    unsigned next, missing;
    bool loading;
};

static void note_loss(void *context, enum lease_loss loss, struct bytes path)
{
    char *report = ((struct damage *)context)->report;
    const size_t size = strlen(report);
    snprintf(report + size, 8192 - size, "%c %.*s\n", 'a' + loss, (int)path.size,
             (const char *)path.data);
}

static bool reports(const struct damage *d, enum lease_loss loss, const char *path)
{
    char line[64];
    snprintf(line, sizeof line, "%c %s\n", 'a' + loss, path);
    return strstr(d->report, line) != NULL;
}

static void pass_row(void *context, const struct lease_row *row)
{
    struct damage *d = context;
    assert_true(d->next < ROWS_MAX);
    const bool lost = (d->rows >> d->next++ & 1) != 0;
    if (lost || (d->no_history && row->key.data[0] == RECORD_HISTORY)) {
        d->missing += lost && !d->loading;
        if (lost && d->fragments && !d->loading) {
            lease_salvage_fragment(d->salvage, row);
        }
    } else {
        (d->loading ? lease_salvage_load : lease_salvage_scan)(d->salvage, row);
    }
}

/* Returns the new cell's state.  `later` are commands in the log, up to one of type 0. */
static struct lease_state *salvaged(struct heap *heap, const struct lease_state *old,
                                    struct damage *d, const struct lease_command *later)
{
    struct lease_state *l = state_new(heap, LEASE_LIMITS_DEFAULT);
    d->salvage = lease_salvage_new(l, note_loss, d);
    lease_rows_all(old, pass_row, d);
    d->next = 0;
    d->loading = true;
    lease_rows_all(old, pass_row, d);
    (void)lease_salvage_loaded(d->salvage, lease_position(old).slot, 1, d->missing);
    for (; later != NULL && later->type != 0; later++) {
        const struct lease_at at = {.slot = lease_position(l).slot + 1,
                                    .position = 1,
                                    .epoch = lease_position(l).epoch};
        struct lease_result result;
        lease_apply(l, &at, later, &result);
        lease_slot_done(l, at.slot, 1);
    }
    if (d->old_rows) {
        lease_salvage_revoke_credentials(d->salvage);
    }
    lease_salvage_end(d->salvage);
    lease_check(l);
    lease_convert_to_new_cell(l, /* floor= */ 1000, /* epoch= */ 1000, /* closed_ms= */ 1);
    reload(heap, &l);
    return l;
}

/* The rows of the nodes follow those of the counters and the root. */
enum { ROOT = 1, ACL, STAFF, ADMINS, PUBLIC, HIDDEN, VAULT, DEEP, KEY };

static struct lease_state *old_cell(struct heap *heap, bool protected)
{
    struct lease_state *l = state_new(heap, LEASE_LIMITS_DEFAULT);
    must(l, create(protected ? "acl" : "lists", LEASE_DIRECTORY, ""));
    must(l, put(protected ? "acl/staff" : "lists/staff", "alice"));
    must(l, put(protected ? "acl/admins" : "lists/admins", "list staff"));
    must(l, put("public", "1"));
    must(l, put("secret", "2"));
    must(l, create("vault", LEASE_DIRECTORY, ""));
    must(l, create("vault/deep", LEASE_DIRECTORY, ""));
    must(l, put("vault/deep/key", "3"));
    struct lease_command timed = put("timed", "4");
    timed.ttl_ms = 60000;
    must(l, timed);
    must(l, open_session(A));
    must(l, open_session(B));
    must(l, open_ephemeral(A, 1, "e", LEASE_DIRECTORY));
    must(l, open_ephemeral(B, 1, "e/f", LEASE_FILE));
    must(l, acquire(A, 2, "public", LEASE_EXCLUSIVE));
    assert_int_equal(apply(l, acquire(B, 2, "public", LEASE_EXCLUSIVE)).rc, LEASE_WAITING);
    const char *const closed[] = {"acl/staff",  "acl/admins",     "secret", "vault",
                                  "vault/deep", "vault/deep/key", ""};
    for (size_t i = 0; protected && i < sizeof closed / sizeof closed[0]; i++) {
        must(l, as(LEASE_ROOT, set_acl(closed[i], "admins", "admins", "admins")));
    }
    return l;
}

static bool has(const struct lease_state *l, const char *path)
{
    struct lease_stat stat;
    struct lease_origin origin;
    return lease_get_stat(l, text(path), &stat, &origin) == LEASE_OK;
}

static bool may(const struct lease_state *l, const char *principal, const char *path,
                enum lease_right right)
{
    return lease_check_right(l, text(path), text(principal), right) == LEASE_OK;
}

static void test_any_rows_may_be_lost(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *old = old_cell(&heap, /* protected= */ true);
    const struct lease_command later[] = {as("alice", put("secret", "new")),
                                          as("eve", put("acl/staff", "eve")),
                                          close_session(A, 3),
                                          {0}};
    const char *const closed[] = {"secret", "vault", "vault/deep/key", "acl/admins", "new"};
    struct rng rng = {.state = 1};
    for (unsigned i = 0; i < 600; i++) {
        const uint64_t some = rng_next(&rng);
        struct damage d = {.rows = i < 120 ? UINT64_C(1) << i / 4 : some & rng_next(&rng),
                           .fragments = i % 2 == 0,
                           .no_history = i % 4 < 2};
        struct lease_state *l = salvaged(&heap, old, &d, later);
        for (size_t j = 0; j < sizeof closed / sizeof closed[0]; j++) {
            assert_false(may(l, "eve", closed[j], LEASE_READ));
            assert_false(may(l, "eve", closed[j], LEASE_WRITE));
        }
        assert_true(has(l, "public") == ((d.rows >> PUBLIC & 1) == 0));
        lease_free(l);
    }
    lease_free(old);
}

/* The waiter's grant needs a token, although no other row may show a revision. */
static void test_a_waiter_may_survive_alone(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *old = state_new(&heap, LEASE_LIMITS_DEFAULT);
    must(old, open_session(A));
    must(old, open_session(B));
    must(old, acquire(A, 1, "", LEASE_EXCLUSIVE));
    assert_int_equal(apply(old, acquire(B, 1, "", LEASE_EXCLUSIVE)).rc, LEASE_WAITING);
    for (uint64_t rows = 0; rows < 1 << 8; rows++) {
        struct damage d = {.rows = rows, .no_history = true};
        struct lease_state *l = salvaged(&heap, old, &d, /* later= */ NULL);
        assert_true(has(l, "") && lease_counts(l).waiting == 0);
        lease_free(l);
    }
    lease_free(old);
}

static void test_lost_directories_come_back(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *old = old_cell(&heap, /* protected= */ false);
    for (unsigned clues = 0; clues < 3; clues++) {
        struct damage d = {.rows = 1 | 1 << ROOT | 1 << HIDDEN | 1 << VAULT | 1 << DEEP,
                           .fragments = clues == 1,
                           .no_history = clues < 2};
        struct lease_state *l = salvaged(&heap, old, &d, /* later= */ NULL);
        const char *const key = clues > 0 ? "vault/deep/key" : "lost-8/key";
        assert_true(has(l, key) && !lease_uses_acls(l));
        assert_true(reports(&d, LEASE_LOST_DIRECTORY, clues > 0 ? "vault/deep" : "lost-8"));
        assert_true(reports(&d, LEASE_LOST_FILE, "secret") == (clues > 0));
        assert_true(reports(&d, LEASE_LOST_COUNTERS, ""));
        lease_free(l);
    }
    lease_free(old);
}

/* No event records that an implicit directory has become permanent. */
static void test_a_lost_directory_that_was_implicit_comes_back(void **state)
{
    (void)state;
    enum { ORDERS = ROOT + 1, LOCK };
    struct heap heap = heap_new();
    struct lease_state *old = state_new(&heap, LEASE_LIMITS_DEFAULT);
    struct lease_command lock = acquire(A, 1, "orders/17", LEASE_EXCLUSIVE);
    lock.create = lock.ephemeral = lock.parents = true;
    must(old, open_session(A));
    must(old, lock);
    must(old, create("orders", LEASE_DIRECTORY, ""));
    struct damage d = {.rows = 1 << ORDERS | 1 << LOCK};
    struct lease_state *l = salvaged(&heap, old, &d, /* later= */ NULL);
    assert_true(has(l, "orders") && reports(&d, LEASE_LOST_DIRECTORY, "orders"));
    assert_false(has(l, "orders/17") || reports(&d, LEASE_LOST_FILE, "orders/17"));
    lease_free(l);
    lease_free(old);
}

/* Otherwise the log, or any client, would create them with the rights of their directory. */
static void test_successors_of_lost_files_are_closed(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *old = old_cell(&heap, /* protected= */ true);
    must(old, as(LEASE_ROOT, set_acl("", "", "", "")));
    const struct lease_command later[] = {
        as("alice", put("secret", "new")), as("eve", put("other", "")), {0}};
    struct damage d = {.rows = 1 << STAFF | 1 << HIDDEN};
    struct lease_state *l = salvaged(&heap, old, &d, later);
    assert_true(has(l, "secret") && !may(l, "eve", "secret", LEASE_READ));
    assert_true(may(l, "eve", "other", LEASE_READ));
    assert_false(may(l, "eve", "acl/staff", LEASE_WRITE));
    assert_false(may(l, "eve", "acl/salvaged-1", LEASE_WRITE));
    assert_true(reports(&d, LEASE_LOST_LIST, "acl/staff"));
    assert_true(reports(&d, LEASE_LOST_RIGHTS, "secret"));
    lease_free(l);
    lease_free(old);
}

static void test_credentials_end_if_deleted_rows_may_return(void **state)
{
    (void)state;
    struct heap heap = heap_new();
    struct lease_state *old = old_cell(&heap, /* protected= */ true);
    must(old, as(LEASE_ROOT, create("acl/credentials", LEASE_DIRECTORY, "")));
    must(old, as(LEASE_ROOT, put("acl/credentials/1", "web")));
    for (int old_rows = 0; old_rows < 2; old_rows++) {
        struct damage d = {.old_rows = old_rows == 1};
        struct lease_state *l = salvaged(&heap, old, &d, /* later= */ NULL);
        struct lease_stat stat;
        struct bytes content;
        assert_int_equal(lease_get(l, text("acl/credentials/1"), &stat, &content), LEASE_OK);
        assert_int_equal(content.size, d.old_rows ? 0 : 3);
        assert_int_equal(reports(&d, LEASE_LOST_LIST, "acl/credentials/1"), d.old_rows);
        lease_free(l);
    }
    lease_free(old);
}

static void check_member(const struct lease_state *old)
{
    struct heap heap = heap_new();
    for (unsigned i = 0; i < 2 * 24; i++) {
        struct damage d = {.rows = UINT64_C(1) << i / 2, .no_history = i % 2 == 0};
        struct lease_state *l = salvaged(&heap, old, &d, /* later= */ NULL);
        assert_true(lease_group_placement(l, text("d")).rc == LEASE_PAUSED ||
                    (d.no_history && reports(&d, LEASE_LOST_MAP, "")));
        lease_free(l);
    }
}

static void test_a_member_of_a_group_serves_no_name(void **state)
{
    struct cells *c = *state;
    must(c->old.l, create("d", LEASE_DIRECTORY, ""));
    must(c->old.l, put("d/f", "1"));
    (void)freeze(&c->old, &c->new, "d");
    (void)fill(&c->old, &c->new);
    check_member(c->old.l);
    check_member(c->new.l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_rows_may_be_lost),
        cmocka_unit_test(test_a_waiter_may_survive_alone),
        cmocka_unit_test(test_lost_directories_come_back),
        cmocka_unit_test(test_a_lost_directory_that_was_implicit_comes_back),
        cmocka_unit_test(test_successors_of_lost_files_are_closed),
        cmocka_unit_test(test_credentials_end_if_deleted_rows_may_return),
        group_test(test_a_member_of_a_group_serves_no_name),
    };
    return cmocka_run_group_tests_name("salvage", tests, NULL, NULL);
}
