/* SPDX-License-Identifier: Apache-2.0
 *
 * A master copies the root cell's ACLs: acl_sync.h with GROUP_READ_ACLS and GROUP_COPY_ACLS,
 * between the states of two cells.  The cell `old` is the root.
 */
#include "lease/group/acl_copy.h"
#include "lockd/steward/acl_sync.h"
#include "tests/unit/lease/twophase_fixture.h"

static struct {
    struct cells *cells;
    struct acl_sync *sync;
    uint64_t now_ms;
    uint32_t queries, orders; /* Of the last pass. */
    size_t read_bytes;
    /* Runs after each request; may be NULL. */
    void (*between)(enum acl_sync_step step);
} t;

#define ROOT (t.cells->old.l)
#define OWN (t.cells->new.l)

static enum acl_sync_step pass_after(uint64_t ms)
{
    t.now_ms += ms;
    t.queries = t.orders = 0;
    t.read_bytes = 0;
    acl_sync_begin(t.sync, OWN, t.now_ms);
    for (;;) {
        struct group_order order;
        const enum acl_sync_step step = acl_sync_next(t.sync, OWN, &order);
        if (step == ACL_SYNC_EQUAL || step == ACL_SYNC_UNFINISHED) {
            return step;
        }
        struct cell *cell = step == ACL_SYNC_ASK_ROOT ? &t.cells->old : &t.cells->new;
        tell(cell, order);
        t.queries += step == ACL_SYNC_ASK_ROOT;
        t.orders += step == ACL_SYNC_ASK_OWN;
        t.read_bytes += cell->report.data.size;
        acl_sync_receive(t.sync, &cell->report);
        if (t.between != NULL) {
            t.between(step);
        }
    }
}

static bool are_equal(void)
{
    assert_done(&t.cells->old, .step = GROUP_LOOK);
    assert_done(&t.cells->new, .step = GROUP_LOOK);
    return t.cells->old.report.acls_digest == t.cells->new.report.acls_digest;
}

static void new_master(void)
{
    acl_sync_destroy(t.sync);
    t.sync = acl_sync_create();
}

static void copy_now(void)
{
    new_master();
    assert_int_equal(pass_after(1000), ACL_SYNC_EQUAL);
}

static int set_up(void **state)
{
    group_of_two(state);
    memset(&t, 0, sizeof t);
    t.cells = *state;
    must(ROOT, create("acl", LEASE_DIRECTORY, ""));
    must(ROOT, put("acl/team", "ann\n"));
    copy_now();
    assert_true(are_equal());
    return 0;
}

static int tear_down(void **state)
{
    acl_sync_destroy(t.sync);
    return free_cells(state);
}

static bool own_has(const char *path)
{
    return stat_of(&t.cells->new, path).instance != 0;
}

static void add_credentials(unsigned count)
{
    must(ROOT, create("acl/credentials", LEASE_DIRECTORY, ""));
    for (unsigned i = 0; i < count; i++) {
        char path[64], content[80];
        snprintf(path, sizeof path, "acl/credentials/%016x", i);
        snprintf(content, sizeof content, "web sha256:%064x\n", i);
        must(ROOT, put(path, content));
    }
}

/* ------------------------------------------------------------------- passes */

static void test_a_later_difference_is_left_to_clients_for_a_second(void **state)
{
    (void)state;
    must(ROOT, put("acl/team", "bob\n"));
    assert_int_equal(pass_after(1000), ACL_SYNC_UNFINISHED);
    assert_int_equal(pass_after(100), ACL_SYNC_UNFINISHED);
    must(OWN, put("acl/team", "bob\n"));
    must(ROOT, put("acl/team", "eve\n"));
    assert_int_equal(pass_after(900), ACL_SYNC_UNFINISHED); /* It is a different change. */
    assert_int_equal(t.orders, 0);
    must(ROOT, put("acl/team", "joe\n"));
    assert_int_equal(pass_after(1000), ACL_SYNC_EQUAL);
    assert_true(are_equal());
}

static void test_many_credentials_and_a_cheap_idle_pass(void **state)
{
    (void)state;
    add_credentials(10000);
    copy_now();
    assert_true(are_equal() && t.orders > 1);
    must(ROOT, put("web/lock", "other"));
    assert_int_equal(pass_after(1000), ACL_SYNC_EQUAL);
    assert_true(t.queries == 1 && t.orders == 0 && t.read_bytes < 32);
}

static void test_the_largest_file_with_the_longest_path(void **state)
{
    (void)state;
    static char content[LEASE_CONTENT_MAX + 1];
    char path[LEASE_PATH_MAX + 1] = "acl";
    memset(content, 'x', LEASE_CONTENT_MAX);
    for (size_t size = 3; size < LEASE_PATH_MAX; size = strlen(path)) {
        const size_t name = LEASE_PATH_MAX - size - 1 < 255 ? LEASE_PATH_MAX - size - 1 : 255;
        path[size] = '/';
        memset(path + size + 1, 'n', name);
        must(ROOT, create(path, LEASE_DIRECTORY, content));
    }
    copy_now();
    assert_true(are_equal());
}

static void churn(enum acl_sync_step step)
{
    if (step == ACL_SYNC_ASK_ROOT) {
        must(ROOT, put("acl/team", "eve\n"));
    }
}

static void test_pages_of_different_states_only_delete(void **state)
{
    (void)state;
    add_credentials(2000);
    copy_now();
    must(ROOT, delete_any("acl/credentials/0000000000000007"));
    t.between = churn;
    new_master();
    assert_int_equal(pass_after(1000), ACL_SYNC_UNFINISHED);
    assert_false(own_has("acl/credentials/0000000000000007"));
    assert_false(lease_acl_lists(OWN, text("team"), text("eve")));
    t.between = NULL;
    assert_int_equal(pass_after(1000), ACL_SYNC_EQUAL);
    assert_true(are_equal());
}

static void change_back(enum acl_sync_step step)
{
    if (step == ACL_SYNC_ASK_OWN && t.orders == 1) {
        must(ROOT, delete_any("acl/brief"));
    }
}

static void test_a_change_that_the_root_undoes_is_undone_in_the_same_pass(void **state)
{
    (void)state;
    must(ROOT, put("acl/brief", "eve\n"));
    t.between = change_back;
    assert_int_equal(pass_after(1000), ACL_SYNC_UNFINISHED);
    assert_int_equal(pass_after(1000), ACL_SYNC_EQUAL);
    assert_true(t.orders == 2 && are_equal());
}

static void test_a_refresh_reaches_the_copy(void **state)
{
    (void)state;
    struct lease_command timed = put("acl/timed", "ann\n");
    timed.ttl_ms = 5000;
    for (uint64_t generation = 1; generation <= 2; generation++) {
        must(ROOT, timed);
        copy_now();
        uint32_t count;
        const struct lease_timer *timers = lease_timers_changed(OWN, &count);
        assert_true(count == 0 || timers[count - 1].left_ms == 5000);
        assert_true(lease_has_timers(OWN));
        copy_now();
        assert_int_equal(stat_of(&t.cells->new, "acl/timed").content_generation, generation);
    }
    timed.ttl_ms = LEASE_TTL_NONE;
    must(ROOT, timed);
    copy_now();
    assert_false(lease_has_timers(OWN));
}

static void test_ephemeral_nodes_are_not_copied(void **state)
{
    (void)state;
    must(ROOT, open_session(1));
    must(ROOT, open_ephemeral(1, 1, "acl/brief", LEASE_FILE));
    must(OWN, open_session(1));
    must(OWN, open_ephemeral(1, 1, "acl/stray", LEASE_FILE));
    must(OWN, open_ephemeral(1, 2, "acl/both", LEASE_FILE));
    must(ROOT, put("acl/both", "ann\n"));
    copy_now();
    must(OWN, close_session(1, 3));
    assert_true(!own_has("acl/brief") && !own_has("acl/stray") && own_has("acl/both"));
}

static void test_a_locked_copy_is_emptied_and_keeps_its_holder(void **state)
{
    (void)state;
    must(OWN, open_session(1));
    struct lease_command old = try_acquire(1, 1, "acl/team", LEASE_EXCLUSIVE);
    old.versions_back = LEASE_COMMAND_VERSION - (LEASE_VERSION_STEPS - 1); /* It locks a copy. */
    must(OWN, old);
    must(ROOT, delete_any("acl/team"));
    must(ROOT, delete_any("acl"));
    copy_now();
    assert_false(lease_acl_lists(OWN, text("team"), text("ann")));
    assert_int_not_equal(stat_of(&t.cells->new, "acl/team").lock_token, 0);
    copy_now();
    assert_int_equal(t.orders, 0);
    must(OWN, close_session(1, 2));
    pass_after(30000);
    assert_int_equal(pass_after(1000), ACL_SYNC_EQUAL);
    assert_true(are_equal());
}

static void test_a_reserved_new_name_holds_up_all_but_deletions(void **state)
{
    (void)state;
    seal_both(t.cells, ALL_NEW);
    assign(&t.cells->old, "web", OLD);
    open_both(t.cells, /* adopt= */ 0);
    const struct twophase_id id = {.coordinator = OLD, .number = 1};
    const struct lease_command creation = put("fresh", "");
    run(&t.cells->new, reserve_at(&t.cells->new, id, txn(NONE, &creation, 1, NONE)));
    struct lease_reservation reservation;
    assert_true(lease_reservation_next(OWN, 0, &reservation));

    must(ROOT, put("acl/other", "bob\n"));
    must(ROOT, set_acl("", NULL, NULL, "other"));
    must(ROOT, delete_any("acl/team"));
    new_master();
    assert_int_equal(pass_after(1000), ACL_SYNC_UNFINISHED);
    assert_true(!own_has("acl/team") && !own_has("acl/other"));
    run(&t.cells->new, order_of(TWOPHASE_ABORT, id, reservation.number, /* succeeded= */ false));
    assert_int_equal(pass_after(1000), ACL_SYNC_EQUAL);
    assert_true(are_equal());
}

/* ------------------------------------------------------------------- orders */

static enum group_verdict order_entry(struct cell *cell, uint64_t version, uint64_t root,
                                      uint64_t epoch, struct acl_entry entry)
{
    uint8_t room[256];
    struct writer w = writer_over(room, sizeof room);
    write_u64(&w, root);
    write_u64(&w, epoch);
    acl_entry_encode(&entry, &w);
    return tell(cell, ORDER(.step = GROUP_COPY_ACLS, .acls = {version, bytes_of(room, w.size)}));
}

static struct acl_entry file_entry(const char *path)
{
    return (struct acl_entry){
        .flags = ACL_SET_CONTENT | ACL_SET_NAMES, .kind = LEASE_FILE, .path = text(path)};
}

static void test_an_outdated_order_is_refused(void **state)
{
    (void)state;
    struct cell *own = &t.cells->new;
    const struct acl_entry entry = file_entry("acl/late");
    uint64_t version = lease_acls_version(OWN);
    must(OWN, put("acl/late", ""));
    must(OWN, delete_any("acl/late"));
    reload(&own->heap, &own->l);
    assert_int_equal(order_entry(own, version, OLD, 1, entry), GROUP_OUTDATED);
    version = lease_acls_version(OWN);
    assert_int_equal(order_entry(own, version, NEW, 1, entry), GROUP_OUTDATED);
    assert_int_equal(order_entry(own, version, OLD, 2, entry), GROUP_OUTDATED);
    assert_int_equal(order_entry(own, version, OLD, 1, entry), GROUP_DONE);
    assert_int_equal(order_entry(own, version, OLD, 1, entry), GROUP_OUTDATED);

    const uint8_t head[ACL_CHANGES_HEAD] = {[7] = OLD, [15] = 1};
    assert_verdict(GROUP_OUTDATED, &t.cells->old, .step = GROUP_COPY_ACLS,
                   .acls.data = bytes_of(head, sizeof head));
}

static void test_an_order_changes_only_acl_nodes(void **state)
{
    (void)state;
    static const char *const paths[] = {"web", "aclx", GROUP_FILE, "acl/", "acl/../web", ""};
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        assert_int_equal(
            order_entry(&t.cells->new, lease_acls_version(OWN), OLD, 1, file_entry(paths[i])),
            GROUP_MALFORMED);
    }
    assert_verdict(GROUP_MALFORMED, &t.cells->old, .step = GROUP_READ_ACLS,
                   .acls.data = text("web"));
}

static void test_a_full_disk_refuses_only_additions(void **state)
{
    (void)state;
    uint8_t room[256] = {0};
    struct writer w = writer_over(room, sizeof room);
    const struct acl_entry added = file_entry("acl/new"), changed = file_entry("acl/team");
    write_reserve(&w, ACL_CHANGES_HEAD);
    assert_false(lease_acls_only_added(OWN, bytes_of(room, w.size)));
    acl_entry_encode(&added, &w);
    assert_true(lease_acls_only_added(OWN, bytes_of(room, w.size)));
    acl_entry_encode(&changed, &w);
    assert_false(lease_acls_only_added(OWN, bytes_of(room, w.size)));
}

/* ------------------------------------------------------------ random changes */

enum { LISTS = 5, PRINCIPALS = 3 };

static const char *const lists[LISTS] = {"a", "a.b", "b", "c", "d"};
static const char *const principals[PRINCIPALS] = {"ann", "bob", "eve"};
static uint64_t seed;
static uint32_t allowed;

static uint32_t draw(uint32_t bound)
{
    seed = seed * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(seed >> 33) % bound;
}

/* A bit for each principal and each right on the root directory. */
static uint32_t rights_in(const struct lease_state *l)
{
    uint32_t bits = 0;
    for (int i = 0; i < PRINCIPALS * LEASE_RIGHTS; i++) {
        const enum lease_rc rc = lease_check_right(l, text(""), text(principals[i % PRINCIPALS]),
                                                   (enum lease_right)(i / PRINCIPALS));
        bits |= (uint32_t)(rc == LEASE_OK) << i;
    }
    return bits;
}

static void check_rights(enum acl_sync_step step)
{
    (void)step;
    assert_int_equal(rights_in(OWN) & ~allowed, 0);
}

static void change_at_random(struct lease_state *l)
{
    static char content[LEASE_CONTENT_MAX];
    char path[32];
    const uint32_t what = draw(10);
    snprintf(path, sizeof path, "acl/%s%s", lists[draw(LISTS)], draw(6) == 0 ? "/x" : "");
    const int size = snprintf(content, sizeof content, "%s\nlist %s\n",
                              draw(2) == 0 ? "" : principals[draw(PRINCIPALS)], lists[draw(LISTS)]);
    const size_t padding = draw(3) == 0 ? 0 : 150000;
    memset(content + size, '#', padding);
    content[(size_t)size + padding] = '\0';
    apply(l, as(LEASE_ROOT,
                what < 5    ? put(path, content)
                : what < 7  ? delete_any(path)
                : what == 7 ? create(path, LEASE_DIRECTORY, "")
                            : set_acl(what == 8 ? "" : path, lists[draw(LISTS)], NULL,
                                      lists[draw(LISTS)])));
}

static void test_no_state_in_between_grants_a_new_right(void **state)
{
    (void)state;
    t.cells->new.reloads = false;
    t.between = check_rights;
    for (int round = 0; round < 300; round++) {
        for (uint32_t left = draw(16); left > 0; left--) {
            change_at_random(draw(4) == 0 ? OWN : ROOT);
        }
        allowed = rights_in(OWN) | rights_in(ROOT);
        copy_now();
        assert_true(are_equal());
    }
}

#define sync_test(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        sync_test(test_a_later_difference_is_left_to_clients_for_a_second),
        sync_test(test_many_credentials_and_a_cheap_idle_pass),
        sync_test(test_the_largest_file_with_the_longest_path),
        sync_test(test_pages_of_different_states_only_delete),
        sync_test(test_a_change_that_the_root_undoes_is_undone_in_the_same_pass),
        sync_test(test_a_refresh_reaches_the_copy),
        sync_test(test_ephemeral_nodes_are_not_copied),
        sync_test(test_a_locked_copy_is_emptied_and_keeps_its_holder),
        sync_test(test_a_reserved_new_name_holds_up_all_but_deletions),
        sync_test(test_a_full_disk_refuses_only_additions),
        sync_test(test_an_outdated_order_is_refused),
        sync_test(test_an_order_changes_only_acl_nodes),
        sync_test(test_no_state_in_between_grants_a_new_right),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
