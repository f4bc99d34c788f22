/* SPDX-License-Identifier: Apache-2.0
 *
 * Quotas: what they count and refuse.
 */
#include "tests/unit/lease/reload.h"
#include "tests/unit/lease/simple_txn.h"

#define NO_LIMIT LEASE_QUOTA_NONE

static struct lease_command limit_directory(const char *path, uint64_t nodes, uint64_t bytes)
{
    return (struct lease_command){.type = LEASE_CMD_SET_QUOTA,
                                  .path = text(path),
                                  .quota_nodes = nodes,
                                  .quota_bytes = bytes};
}

static struct lease_command limit_principal(const char *owner, uint64_t nodes, uint64_t bytes)
{
    struct lease_command command = limit_directory("", nodes, bytes);
    command.owner = text(owner);
    return command;
}

static struct lease_state *fixture(struct heap *heap)
{
    *heap = heap_new();
    return state_new(heap, LEASE_LIMITS_DEFAULT);
}

static void end(struct heap *heap, struct lease_state *l)
{
    lease_check(l);
    lease_free(l);
    assert_int_equal(heap->used, 0);
}

/* The quota that has just refused a command: "" and a principal, or a path. */
static void assert_refused(struct lease_state *l, struct lease_command command,
                           const char *path, const char *principal)
{
    struct lease_quota quota;
    assert_int_equal(apply(l, command).rc, LEASE_QUOTA);
    assert_true(lease_quota_refusing(l, &quota));
    assert_true(bytes_equal(quota.principal, text(principal)));
    assert_true(bytes_equal(bytes_of(quota.path, quota.path_size), text(path)));
    assert_true(lease_quota_forbidding(l, command.path, command.principal, command.content.size,
                                       &quota));
    assert_true(bytes_equal(quota.principal, text(principal)));
    assert_true(bytes_equal(bytes_of(quota.path, quota.path_size), text(path)));
    lease_check(l);
}

static void assert_used(const struct lease_state *l, const char *path, uint64_t nodes,
                        uint64_t bytes)
{
    struct lease_more more;
    assert_int_equal(lease_get_more(l, text(path), &more), LEASE_OK);
    assert_true(more.has_quota);
    assert_int_equal(more.quota.used_nodes, nodes);
    assert_int_equal(more.quota.used_bytes, bytes);
}

/* ---------------------------------------------------------------- the rules */

static void test_directories(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, create("d", LEASE_DIRECTORY, ""));
    must(l, create("d/e", LEASE_DIRECTORY, ""));
    must(l, put("d/e/f", "12345"));
    must(l, limit_directory("d", 3, 10));
    assert_used(l, "d", 2, 5); /* Not the directory itself. */
    must(l, limit_directory("d/e", NO_LIMIT, 7));
    assert_used(l, "d/e", 1, 5);

    must(l, put("d/g", "12345"));
    assert_refused(l, put("d/h", ""), "d", "");
    assert_refused(l, put("d/g", "123456"), "d", "");
    assert_refused(l, put("d/e/f", "12345678"), "d/e", ""); /* The nearest one. */
    must(l, put("d/g", "123"));
    must(l, put("d/e/f", "1234567"));
    assert_used(l, "d", 3, 10);

    /* Above a lower quota, nothing may grow, and all may shrink. */
    must(l, limit_directory("d", 1, 1));
    must(l, put("d/g", "321"));
    must(l, put("d/g", "1"));
    assert_refused(l, put("d/g", "12"), "d", "");
    must(l, delete_any("d/g"));
    must(l, limit_directory("d", NO_LIMIT, NO_LIMIT));
    must(l, limit_directory("d", NO_LIMIT, NO_LIMIT));
    must(l, put("d/g", "12345"));

    /* A quota goes with its directory. */
    must(l, delete_any("d/e/f"));
    must(l, delete_any("d/e"));
    must(l, create("d/e", LEASE_DIRECTORY, ""));
    must(l, put("d/e/f", "12345678"));
    struct lease_quota quota = {.nodes = 0};
    assert_false(lease_quota_next(l, &quota));

    assert_int_equal(apply(l, limit_directory("n", 1, 1)).rc, LEASE_NO_NODE);
    assert_int_equal(apply(l, limit_directory("d/g", 1, 1)).rc, LEASE_NOT_A_DIRECTORY);
    must(l, limit_directory("", 5, NO_LIMIT)); /* The whole cell. */
    must(l, put("n", ""));
    assert_refused(l, put("m", ""), "", "");
    end(&heap, l);
}

static void test_principals(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, as("alice", create("d", LEASE_DIRECTORY, "")));
    must(l, as("alice", put("d/a", "123")));
    must(l, as("bob", put("d/b", "123")));
    must(l, limit_principal("alice", 3, 5));

    /* Content counts for the owner of the file, not for the client that writes it. */
    assert_refused(l, as("bob", put("d/a", "123456")), "", "alice");
    must(l, as("alice", put("d/b", "123456")));
    must(l, as("alice", put("c", "12")));
    assert_refused(l, as("alice", put("e", "")), "", "alice");
    must(l, as("bob", put("e", "")));

    /* Locks and opened nodes belong to the principal of the session. */
    struct lease_command open = open_session(1);
    must(l, as("alice", open));
    struct lease_command lock = as("alice", acquire(1, 1, "lock", LEASE_EXCLUSIVE));
    lock.create = true;
    assert_refused(l, lock, "", "alice");
    assert_refused(l, as("alice", open_ephemeral(1, 2, "e1", LEASE_FILE)), "", "alice");
    must(l, as("bob", delete_any("c")));
    must(l, as("alice", open_ephemeral(1, 3, "e1", LEASE_FILE)));
    must(l, as("alice", close_session(1, 4)));

    /* Neither ACLs nor a new owner's name change what others own. */
    must(l, create("acl", LEASE_DIRECTORY, ""));
    must(l, put("acl/all", "*"));
    must(l, set_acl("d/a", "all", "all", "all"));
    struct lease_more more;
    assert_int_equal(lease_get_more(l, text("d/a"), &more), LEASE_OK);
    assert_true(bytes_equal(more.owner, text("alice")));
    assert_true(more.has_owner_quota);
    assert_int_equal(more.owner_quota.used_nodes, 2);
    assert_int_equal(more.owner_quota.used_bytes, 3);
    assert_int_equal(lease_get_more(l, text("d/b"), &more), LEASE_OK);
    assert_false(more.has_owner_quota);

    assert_int_equal(apply(l, limit_principal(LEASE_ROOT, 1, 1)).rc, LEASE_BAD_PATH);
    assert_int_equal(apply(l, limit_principal("", 1, 1)).rc, LEASE_BAD_PATH);
    must(l, limit_principal("carol", 0, 0)); /* She owns nothing yet. */
    assert_refused(l, as("carol", put("f", "")), "", "carol");
    end(&heap, l); /* With quotas of principals. */
}

/* Commands of older versions leave no owner, so all replicas of a mixed cell agree. */
static void test_old_versions(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, limit_principal("alice", 0, NO_LIMIT));
    struct lease_command command = as("alice", put("f", ""));
    command.versions_back = LEASE_COMMAND_VERSION - LEASE_VERSION_PRINCIPALS;
    must(l, command);
    struct lease_more more;
    assert_int_equal(lease_get_more(l, text("f"), &more), LEASE_OK);
    assert_int_equal(more.owner.size, 0);
    end(&heap, l);
}

/* The quota that refuses a transaction may have room for each of its operations alone. */
static void test_transaction(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, create("d", LEASE_DIRECTORY, ""));
    must(l, limit_directory("d", 2, NO_LIMIT));
    must(l, limit_principal("alice", NO_LIMIT, 5));
    uint8_t space[512];
    const struct lease_command three[] = {put("d/a", ""), put("d/b", ""), put("d/c", "")};
    assert_int_equal(apply(l, simple_txn(three, 3, space, sizeof space)).rc, LEASE_QUOTA);
    struct lease_quota quota;
    assert_true(lease_quota_refusing(l, &quota));
    assert_true(bytes_equal(bytes_of(quota.path, quota.path_size), text("d")));
    assert_int_equal(quota.used_nodes, 0);
    const struct lease_command bytes[] = {put("a", "123"), put("b", "123")};
    assert_int_equal(apply(l, as("alice", simple_txn(bytes, 2, space, sizeof space))).rc,
                     LEASE_QUOTA);
    assert_true(lease_quota_refusing(l, &quota));
    assert_true(bytes_equal(quota.principal, text("alice")));

    must(l, put("n", ""));
    assert_false(lease_quota_refusing(l, &quota));

    /* What an operation deletes, the next one may use. */
    must(l, simple_txn(three, 2, space, sizeof space));
    const struct lease_command swap[] = {delete_any("d/a"), put("d/c", "")};
    must(l, simple_txn(swap, 2, space, sizeof space));
    const struct lease_command late[] = {put("d/a", ""), delete_any("d/b")};
    assert_int_equal(apply(l, simple_txn(late, 2, space, sizeof space)).rc, LEASE_QUOTA);
    end(&heap, l);
}

static void test_list(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, limit_principal("alice", 1, 2));
    must(l, create("d", LEASE_DIRECTORY, ""));
    must(l, limit_directory("d", 3, 4));
    must(l, limit_principal("bob", 5, 6));
    must(l, limit_directory("", 7, 8));
    reload(&heap, &l);
    static const uint64_t nodes[] = {7, 1, 3, 5}; /* In the order of their keys. */
    struct lease_quota quota = {.nodes = 0};
    for (size_t i = 0; i < 4; i++) {
        assert_true(lease_quota_next(l, &quota));
        assert_int_equal(quota.nodes, nodes[i]);
        assert_int_equal(quota.bytes, nodes[i] + 1);
        assert_int_equal(quota.principal.size > 0, nodes[i] == 1 || nodes[i] == 5);
    }
    assert_false(lease_quota_next(l, &quota));
    end(&heap, l);
}

static void note_deleted(void *context, const struct lease_row *row)
{
    uint8_t *deleted = context; /* The last deleted key. */
    if (row->value.data == NULL) {
        memcpy(deleted, row->key.data, row->key.size);
    } else {
        assert_memory_not_equal(deleted, row->key.data, row->key.size);
    }
}

/* A new quota of the same directory doesn't take the key of the deleted row. */
static void test_keys(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, create("d", LEASE_DIRECTORY, ""));
    must(l, limit_directory("d", 1, 1));
    lease_rows_mark_stored(l);
    must(l, limit_directory("d", NO_LIMIT, NO_LIMIT));
    must(l, limit_directory("d", 2, 2));
    uint8_t deleted[17] = {0};
    lease_rows_visit(l, note_deleted, deleted);
    assert_int_not_equal(deleted[0], 0);
    end(&heap, l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_directories),  cmocka_unit_test(test_principals),
        cmocka_unit_test(test_old_versions), cmocka_unit_test(test_transaction),
        cmocka_unit_test(test_list),         cmocka_unit_test(test_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
