/* SPDX-License-Identifier: Apache-2.0
 *
 * Transactions: what each operation finds, what they return, and that a refused one changes
 * nothing.  model/next_txn.c makes random ones.
 */
#include "tests/unit/lease/txn_fixture.h"

#include <stdio.h>

/* -------------------------------------------------------------- conditions */

static void test_conditions(void **state)
{
    (void)state;
    struct heap heap;
    uint64_t token;
    struct lease_state *l = state_with_locks(&heap, &token);
    const uint64_t instance = stat_of(l, "f").instance;
    struct lease_condition content = condition(LEASE_IF_CONTENT, "f", 0);
    content.content = text("xy");
    struct lease_condition of_directory = condition(LEASE_IF_CONTENT, "e", 0);
    of_directory.content = text("z");
    struct lease_condition never_written = condition(LEASE_IF_CONTENT, "d", 0);
    never_written.content = text("");
    struct lease_condition empty = condition(LEASE_IF_CONTENT, "s", 0);
    struct lease_guard in_other_mode = guard("f", token);
    in_other_mode.mode = LEASE_SHARED;
    const struct {
        const char *name;
        struct lease_condition condition;
        bool holds;
    } cases[] = {
        {"exists", exists("f"), true},
        {"exists: the root", exists(""), true},
        {"exists: missing", exists("m"), false},
        {"exists: below a file", exists("f/m"), false},
        {"missing", missing("m"), true},
        {"missing: its directory, too", missing("m/m"), true},
        {"missing: exists", missing("f"), false},
        {"generation", condition(LEASE_IF_GENERATION, "f", 2), true},
        {"generation: an older one", condition(LEASE_IF_GENERATION, "f", 1), false},
        {"generation 0: missing", condition(LEASE_IF_GENERATION, "m", 0), true},
        {"generation 0: exists", condition(LEASE_IF_GENERATION, "f", 0), false},
        {"generation 0: a directory", condition(LEASE_IF_GENERATION, "d", 0), false},
        {"generation of a directory", condition(LEASE_IF_GENERATION, "e", 1), true},
        {"instance", condition(LEASE_IF_INSTANCE, "f", instance), true},
        {"instance: another", condition(LEASE_IF_INSTANCE, "f", instance + 1), false},
        {"instance: missing", condition(LEASE_IF_INSTANCE, "m", 0), false},
        {"content", content, true},
        {"content of a directory", of_directory, true},
        {"content that was never written", never_written, false},
        {"empty content", empty, true},
        {"locked", condition(LEASE_IF_LOCKED, "f", 0), true},
        {"locked: free", condition(LEASE_IF_LOCKED, "s", 0), false},
        {"locked: missing", condition(LEASE_IF_LOCKED, "m", 0), false},
        {"free", condition(LEASE_IF_FREE, "s", 0), true},
        {"free: missing", condition(LEASE_IF_FREE, "m", 0), true},
        {"free: held", condition(LEASE_IF_FREE, "f", 0), false},
        {"held", {.test = LEASE_IF_HELD, .guard = guard("f", token)}, true},
        {"held: another token", {.test = LEASE_IF_HELD, .guard = guard("f", token + 1)}, false},
        {"held: another mode", {.test = LEASE_IF_HELD, .guard = in_other_mode}, false},
        {"held: missing", {.test = LEASE_IF_HELD, .guard = guard("m", token)}, false},
        {"held by no session", {.test = LEASE_IF_HELD, .guard = guard("f", 0)}, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        if (holds(l, 0, 0, cases[i].condition) != cases[i].holds) {
            fail_msg("%s", cases[i].name);
        }
    }
    const struct lease_condition own = {.test = LEASE_IF_HELD, .guard = guard("f", 0)};
    assert_true(holds(l, HOLDER, 2, own));
    assert_false(holds(l, OTHER, 1, own));
    must(l, release(HOLDER, 3, "f", token));
    assert_false(holds(l, HOLDER, 4, own));

    /* After a holder failed, the lock is neither held nor free. */
    struct lease_command fails = acquire(HOLDER, 5, "f", LEASE_EXCLUSIVE);
    fails.delay_ms = 1000;
    must(l, fails);
    must(l, expire_session(HOLDER, 0));
    assert_true(holds(l, 0, 0, condition(LEASE_IF_LOCKED, "f", 0)));
    assert_false(holds(l, OTHER, 2, own));
    finish(l, &heap);
}

static void test_branches(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = new_state(&heap);
    const struct lease_command either =
        txn(IF(missing("a"), missing("b")), THEN(put("a", "1")), ELSE(put("b", "2")));
    assert_true(last(l, either).created);
    assert_true(is_there(l, "a") && !is_there(l, "b"));
    assert_true(last(l, either).created);
    assert_content(l, "b", "2");

    /* No operation is left to execute. */
    const uint64_t digest = lease_digest(l);
    const struct lease_result result =
        must(l, txn(IF(missing("a")), THEN(put("a", "3")), NONE));
    const struct lease_txn_result results = lease_txn_result(result.results);
    assert_false(results.succeeded);
    assert_int_equal(results.refused, LEASE_SECTION_NONE);
    assert_int_equal(results.count, 0);
    must(l, txn(IF(exists("a")), NONE, NONE));
    must(l, txn(NONE, NONE, NONE));
    assert_true(lease_digest(l) == digest);
    finish(l, &heap);
}

/* -------------------------------------------------------------- operations */

static void test_results(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = new_state(&heap);
    must(l, put("old", "before"));
    const uint64_t revision = lease_position(l).revision;
    const struct lease_result result =
        must(l, txn(NONE,
                    THEN(put("new", "n"), put("old", "after"), create("d", LEASE_DIRECTORY, ""),
                         get("old"), get("missing"), get("d"), delete_any("old"), get("old")),
                    NONE));
    assert_int_equal(result.revision, revision + 1);
    struct lease_txn_result results = lease_txn_result(result.results);
    assert_true(results.succeeded);
    assert_int_equal(results.count, 8);
    static const struct {
        uint64_t instance, generation;
        const char *content; /* NULL: none is returned. */
        bool created;
    } wanted[] = {
        {3, 1, NULL, true},  {2, 2, NULL, false}, {4, 0, NULL, true},  {2, 2, "after", false},
        {0, 0, NULL, false}, {4, 0, NULL, false}, {0, 0, NULL, false}, {0, 0, NULL, false},
    };
    for (size_t i = 0; i < 8; i++) {
        struct lease_op_result part;
        lease_next_result(&results, &part);
        assert_int_equal(part.stat.instance, wanted[i].instance);
        assert_int_equal(part.stat.content_generation, wanted[i].generation);
        assert_int_equal(part.stat.revision, wanted[i].instance == 0 ? 0 : revision + 1);
        assert_int_equal(part.created, wanted[i].created);
        assert_int_equal(part.content.data != NULL, wanted[i].content != NULL);
        assert_true(wanted[i].content == NULL ||
                    bytes_equal(part.content, text(wanted[i].content)));
    }
    finish(l, &heap);
}

static void test_trees(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = new_state(&heap);
    must(l, txn(NONE,
                THEN(create("d", LEASE_DIRECTORY, ""), put_directory("d/e", "about e"),
                     put("d/e/f", "1"), put("d/g", "2")),
                NONE));
    assert_content(l, "d/e", "about e");
    assert_int_equal(stat_of(l, "d").children, 2);
    refused(l, txn(NONE, THEN(put("x", ""), put("m/n", ""), put("m", "")), NONE), LEASE_NO_PARENT,
            LEASE_SECTION_THEN, 1);
    refused(l, txn(NONE, THEN(put("x", ""), put("x/y", "")), NONE), LEASE_NOT_A_DIRECTORY,
            LEASE_SECTION_THEN, 1);
    refused(l, txn(NONE, THEN(delete_any("d/g"), delete_any("d/e")), NONE), LEASE_NOT_EMPTY,
            LEASE_SECTION_THEN, 1);
    refused(l, txn(NONE, THEN(delete_any("d/g"), delete_any("d/g")), NONE), LEASE_NO_NODE,
            LEASE_SECTION_THEN, 1);

    /* From the bottom up, and then a file where the directory was. */
    must(l, txn(NONE,
                THEN(delete_any("d/e/f"), delete_any("d/e"), delete_any("d/g"), delete_any("d"),
                     put("d", "a file")),
                NONE));
    assert_content(l, "d", "a file");
    assert_int_equal(lease_counts(l).nodes, 2);

    /* And a directory again, with a node of the same name as before. */
    must(l, txn(NONE,
                THEN(delete_any("d"), create("d", LEASE_DIRECTORY, ""), put("d/g", "new"),
                     delete_any("d/g"), put("d/g", "newer")),
                NONE));
    assert_content(l, "d/g", "newer");
    finish(l, &heap);
}

static void test_same_node(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = new_state(&heap);
    must(l, put("f", "0"));
    const uint64_t instance = stat_of(l, "f").instance;

    /* Each write has a generation of its own. */
    must(l,
         txn(NONE, THEN(put_if("f", "1", 1, instance), put_if("f", "2", 2, instance)), NONE));
    assert_int_equal(stat_of(l, "f").content_generation, 3);
    refused(l,
            txn(NONE, THEN(put_if("f", "3", 3, LEASE_ANY), put_if("f", "4", 3, LEASE_ANY)), NONE),
            LEASE_CONFLICT, LEASE_SECTION_THEN, 1);
    refused(l, txn(NONE, THEN(create("f", LEASE_FILE, "")), NONE), LEASE_EXISTS, LEASE_SECTION_THEN,
            0);

    /* A node that is created again has another instance, and begins anew. */
    refused(
        l,
        txn(NONE, THEN(delete_any("f"), put("f", ""), put_if("f", "", LEASE_ANY, instance)), NONE),
        LEASE_STALE_INSTANCE, LEASE_SECTION_THEN, 2);
    refused(l, txn(NONE, THEN(delete_any("f"), put_if("f", "", 3, LEASE_ANY)), NONE), LEASE_NO_NODE,
            LEASE_SECTION_THEN, 1);
    const struct lease_op_result again =
        last(l, txn(NONE,
                    THEN(delete_if("f", 3, instance), put_if("f", "a", 0, LEASE_ANY),
                         put_if("f", "b", 1, LEASE_ANY)),
                    NONE));
    assert_int_equal(again.stat.content_generation, 2);
    assert_true(again.stat.instance > instance);

    /* What is created and deleted leaves only events. */
    must(l, txn(NONE, THEN(put("short", ""), delete_any("short")), NONE));
    assert_false(is_there(l, "short"));
    refused(l, txn(NONE, THEN(delete_any("")), NONE), LEASE_IS_ROOT, LEASE_SECTION_THEN, 0);
    refused(l, txn(NONE, THEN(create("", LEASE_DIRECTORY, "")), NONE), LEASE_IS_ROOT,
            LEASE_SECTION_THEN, 0);
    refused(l, txn(NONE, THEN(get("s"), get("a//b")), NONE), LEASE_BAD_PATH, LEASE_SECTION_THEN, 1);
    finish(l, &heap);
}

static void test_acls(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = new_state(&heap);
    refused(l, txn(NONE, THEN(put("f", ""), set_acl("f", "team", NULL, NULL)), NONE), LEASE_NO_ACL,
            LEASE_SECTION_THEN, 1);
    refused(l, txn(NONE, THEN(set_acl("", "a/b", NULL, NULL)), NONE), LEASE_NO_ACL,
            LEASE_SECTION_THEN, 0);

    /* The access list, and all that it protects, at once. */
    must(l, txn(NONE,
                THEN(create("acl", LEASE_DIRECTORY, ""), put("acl/team", "alice"),
                     create("d", LEASE_DIRECTORY, ""), set_acl("d", "team", "team", "team"),
                     put("d/f", "")),
                NONE));
    struct bytes names[LEASE_RIGHTS];
    assert_int_equal(lease_acl(l, text("d/f"), names), LEASE_OK); /* Those of its directory. */
    assert_true(bytes_equal(names[LEASE_WRITE], text("team")));
    assert_int_equal(stat_of(l, "d").acl_generation, 1);

    refused(l, txn(NONE, THEN(delete_any("acl/team"), set_acl("acl", "team", NULL, NULL)), NONE),
            LEASE_NO_ACL, LEASE_SECTION_THEN, 1);
    /* The generation grows only if a name changes. */
    must(l, put("g", ""));
    struct lease_command third = set_acl("g", "", NULL, NULL);
    const struct lease_command same = set_acl("g", "team", NULL, NULL);
    third.if_generation = 2;
    refused(l, txn(NONE, THEN(same, same, third), NONE), LEASE_CONFLICT, LEASE_SECTION_THEN, 2);
    third.if_generation = 1;
    must(l, txn(NONE, THEN(same, same, third), NONE));

    /* The rights are those from before the transaction. */
    struct lease_command locks_out =
        as("alice", txn(NONE, THEN(put("acl/team", "bob"), put("d/f", "last")), NONE));
    must(l, locks_out);
    refused(l, locks_out, LEASE_DENIED, LEASE_SECTION_THEN, 1);
    finish(l, &heap);
}

static void test_rights(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    const uint64_t token =
        must(l, as("alice", acquire(ALICE, 2, "d/f", LEASE_EXCLUSIVE))).token;
    const struct {
        const char *principal;
        struct lease_condition condition;
        struct lease_command then, otherwise;
        enum lease_section denied;
    } cases[] = {
        {"alice", exists("d/f"), put("d/f", ""), get("d/o"), LEASE_SECTION_NONE},
        {"bob", exists("d/f"), get("d/f"), put("d/o", ""), LEASE_SECTION_NONE},
        {"carol", exists("d/f"), get("d/o"), get("d/o"), LEASE_SECTION_IF},
        {"carol", missing("d/m"), get("d/o"), get("d/o"), LEASE_SECTION_IF},
        {"bob", exists("d/f"), put("d/f", ""), get("d/o"), LEASE_SECTION_THEN},
        {"bob", exists("d/f"), get("d/o"), delete_any("d/f"), LEASE_SECTION_ELSE},
        {"bob", exists("d/f"), numbered(create("d/", LEASE_FILE, "")), get("d/o"),
         LEASE_SECTION_THEN},
        {"bob", exists("d/f"), set_acl("d/f", "", NULL, NULL), get("d/o"), LEASE_SECTION_THEN},
        {"carol", exists("d/o"), set_acl("d/f", "readers", NULL, NULL), get("d/o"),
         LEASE_SECTION_NONE},
        {"dave", exists("d/o"), get("d/f"), get("d/o"), LEASE_SECTION_THEN},
        /* A sequencer may come from the holder, but it also shows who holds the lock. */
        {"bob", exists("d/o"), guarded(guard("d/f", token), put("d/o", "")), get("d/o"),
         LEASE_SECTION_NONE},
        {"dave", exists("d/o"), guarded(guard("d/f", token), put("d/o", "")), get("d/o"),
         LEASE_SECTION_THEN},
        {"dave",
         {.test = LEASE_IF_HELD, .guard = guard("d/f", token)},
         get("d/o"),
         get("d/o"),
         LEASE_SECTION_IF},
        {"dave",
         {.test = LEASE_IF_HELD, .guard = guard("d/f", 0)},
         get("d/o"),
         get("d/o"),
         LEASE_SECTION_NONE},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct lease_result result =
            apply(l, as(cases[i].principal, txn(IF(cases[i].condition), THEN(cases[i].then),
                                                ELSE(cases[i].otherwise))));
        if (lease_txn_result(result.results).refused != cases[i].denied ||
            result.rc != (cases[i].denied == LEASE_SECTION_NONE ? LEASE_OK : LEASE_DENIED)) {
            fail_msg("case %zu: part %d, %s", i, lease_txn_result(result.results).refused,
                     lease_rc_text(result.rc));
        }
    }
    finish(l, &heap);
}

/* A node that is created again belongs to its directory, whose ACLs it gets. So deleting and
 * creating it in one transaction needs the same rights as two commands. */
static void test_rights_to_recreate(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap); /* On d/o every principal has all rights. */
    const struct lease_command again[] = {put("d/o", ""), create("d/o", LEASE_DIRECTORY, "")};
    for (size_t i = 0; i < sizeof again / sizeof again[0]; i++) {
        refused(l, as("bob", txn(NONE, THEN(delete_any("d/o"), again[i]), NONE)), LEASE_DENIED,
                LEASE_SECTION_THEN, 1);
        refused(l, as("bob", txn(NONE, THEN(get("d/o")), ELSE(delete_any("d/o"), again[i]))),
                LEASE_DENIED, LEASE_SECTION_ELSE, 1);
    }
    /* Alice may write in d, but not change the ACLs there. */
    refused(l,
            as("alice",
               txn(NONE, THEN(delete_any("d/o"), put("d/o", ""), set_acl("d/o", "", "", "readers")),
                   NONE)),
            LEASE_DENIED, LEASE_SECTION_THEN, 2);
    must(l, as("alice", txn(NONE, THEN(delete_any("d/o"), put("d/o", "")), NONE)));

    /* The same for what is created below it. */
    must(l, as(LEASE_ROOT, create("d/p", LEASE_DIRECTORY, "")));
    must(l, as(LEASE_ROOT, set_acl("d/p", "", "", "")));
    refused(l,
            as("alice", txn(NONE,
                            THEN(delete_any("d/p"), create("d/p", LEASE_DIRECTORY, ""),
                                 numbered(create("d/p/", LEASE_FILE, "")), put("d/p/f", ""),
                                 set_acl("d/p/f", "", "", "")),
                            NONE)),
            LEASE_DENIED, LEASE_SECTION_THEN, 4);
    /* Only in the list that deletes it, and only after that. */
    must(l, as(LEASE_ROOT, set_acl("d/o", "", "", "")));
    must(l,
         as("bob", txn(NONE, THEN(put("d/o", ""), delete_any("d/o")), ELSE(put("d/o", "")))));
    finish(l, &heap);
}

/* ------------------------------------------------------------------- locks */

static void test_guards(void **state)
{
    (void)state;
    struct heap heap;
    uint64_t token;
    struct lease_state *l = state_with_locks(&heap, &token);
    const struct lease_command commands[] = {put("s", "1"), create("n", LEASE_FILE, ""),
                                             set_acl("s", "", NULL, NULL), delete_any("n")};
    uint64_t request = 2;
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        const struct lease_command *c = &commands[i];
        assert_int_equal(apply(l, guarded(guard("f", token + 1), *c)).rc, LEASE_NOT_HELD);
        assert_int_equal(apply(l, guarded(guard("m", token), *c)).rc, LEASE_NOT_HELD);
        assert_int_equal(apply(l, guarded(guard("f", 0), *c)).rc, LEASE_NOT_HELD);
        assert_int_equal(apply(l, guarded(guard("f/", 0), *c)).rc, LEASE_BAD_PATH);
        assert_int_equal(apply(l, by(OTHER, request, guarded(guard("f", 0), *c))).rc,
                         LEASE_NOT_HELD);
        /* Any client that has the sequencer may use it. */
        must(l, i % 2 == 0 ? guarded(guard("f", token), *c)
                           : by(HOLDER, request, guarded(guard("f", 0), *c)));
        request++;
    }
    refused(l, txn(NONE, THEN(get("s"), guarded(guard("f", token + 1), put("s", ""))), NONE),
            LEASE_NOT_HELD, LEASE_SECTION_THEN, 1);
    refused(l, txn(IF({.test = LEASE_IF_HELD, .guard = guard("a//b", 0)}), THEN(get("s")), NONE),
            LEASE_BAD_PATH, LEASE_SECTION_IF, 0);

    /* The lock is that from before the transaction, which may delete its node. */
    must(l, by(HOLDER, request,
               txn(NONE,
                   THEN(guarded(guard("f", 0), delete_any("f")),
                        guarded(guard("f", token), put("s", "2"))),
                   NONE)));
    assert_content(l, "s", "2");
    assert_int_equal(lease_counts(l).held, 0);
    finish(l, &heap);
}

/* A leader that may write its file but not read it can still guard the write with its token. */
static void test_guard_on_the_written_node(void **state)
{
    (void)state;
    struct heap heap;
    uint64_t token;
    struct lease_state *l = state_with_locks(&heap, &token);
    must(l, as(LEASE_ROOT, create("acl", LEASE_DIRECTORY, "")));
    must(l, as(LEASE_ROOT, put("acl/alice", "alice")));
    must(l, as(LEASE_ROOT, set_acl("f", "alice", NULL, NULL)));

    struct lease_command write = as("bob", guarded(guard("f", token), put("f", "now")));
    must(l, write);
    assert_int_equal(apply(l, as("bob", guarded(guard("f", token - 1), put("f", "late")))).rc,
                     LEASE_NOT_HELD);
    assert_int_equal(apply(l, as("bob", guarded(guard("f", token), put("s", "")))).rc,
                     LEASE_DENIED);
    assert_content(l, "f", "now");

    /* Commands of earlier versions keep their result. */
    write.versions_back = LEASE_COMMAND_VERSION - LEASE_VERSION_TRANSACTIONS;
    assert_int_equal(lease_check_command(l, &write), LEASE_DENIED);
    must(l, as(LEASE_ROOT, set_acl("f", NULL, "alice", NULL)));
    write.versions_back = 0;
    assert_int_equal(apply(l, write).rc, LEASE_DENIED);
    finish(l, &heap);
}

/* Which holding a guard means (G20). */
static void test_guarded_holdings(void **state)
{
    (void)state;
    struct heap heap;
    uint64_t first;
    struct lease_state *l = state_with_locks(&heap, &first);
    must(l, release(HOLDER, 2, "f", first));
    must(l, acquire(HOLDER, 3, "f", LEASE_EXCLUSIVE));
    assert_int_equal(apply(l, guarded(guard("f", first), put("s", "1"))).rc, LEASE_NOT_HELD);
    must(l, by(HOLDER, 4, guarded(guard("f", 0), put("s", "2")))); /* Any of the session. */

    /* A holding that is shared lasts until the last holder has left. */
    const uint64_t shared = must(l, acquire(HOLDER, 5, "s", LEASE_SHARED)).token;
    must(l, acquire(OTHER, 1, "s", LEASE_SHARED));
    struct lease_guard sequencer = guard("s", shared);
    sequencer.mode = LEASE_SHARED;
    must(l, release(HOLDER, 6, "s", shared));
    must(l, guarded(sequencer, put("f", "3")));
    assert_int_equal(apply(l, by(HOLDER, 7, guarded(guard("s", 0), put("f", "4")))).rc,
                     LEASE_NOT_HELD);
    must(l, release(OTHER, 2, "s", shared));
    assert_int_equal(apply(l, guarded(sequencer, put("f", "5"))).rc, LEASE_NOT_HELD);
    finish(l, &heap);
}

static void test_locked_nodes(void **state)
{
    (void)state;
    struct heap heap;
    uint64_t token;
    struct lease_state *l = state_with_locks(&heap, &token);
    refused(l, txn(NONE, THEN(put("s", "1"), delete_any("f")), NONE), LEASE_LOCKED,
            LEASE_SECTION_THEN, 1);

    /* The session deletes nodes that it holds and awaits, and creates them again. */
    must(l, acquire(OTHER, 1, "s", LEASE_EXCLUSIVE));
    must(l, by(OTHER, 2, txn(NONE, THEN(delete_any("s"), put("s", "new")), NONE)));
    assert_int_equal(stat_of(l, "s").lock_token, 0);
    must(l, acquire(OTHER, 3, "s", LEASE_EXCLUSIVE));
    assert_int_equal(apply(l, with_handle(2, acquire(OTHER, 4, "s", LEASE_EXCLUSIVE))).rc,
                     LEASE_WAITING);
    must(l, by(OTHER, 5, txn(NONE, THEN(delete_any("s"), put("s", "newer")), NONE)));
    uint32_t count;
    const struct lease_settled *settled = lease_settled(l, &count);
    assert_int_equal(count, 1);
    assert_int_equal(settled->request, 4);
    assert_int_equal(settled->result.rc, LEASE_NO_NODE);
    assert_int_equal(settled->result.revision, lease_position(l).revision);
    assert_int_equal(apply(l, with_handle(2, acquire(OTHER, 4, "s", LEASE_EXCLUSIVE))).rc,
                     LEASE_NO_NODE);
    finish(l, &heap);
}

static void test_ephemeral(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = new_state(&heap);
    must(l, open_session(HOLDER));
    must(l, open_ephemeral(HOLDER, 1, "e", LEASE_DIRECTORY));
    must(l, open_ephemeral(HOLDER, 2, "e/e", LEASE_DIRECTORY));
    must(l, put("e/e/f", ""));
    must(l, close_node(HOLDER, 3, "e", stat_of(l, "e").instance));
    must(l, close_node(HOLDER, 4, "e/e", stat_of(l, "e/e").instance));

    /* They are still there for the next operation, but not after the transaction. */
    must(l, txn(NONE, THEN(delete_any("e/e/f"), put("e/e/g", ""), get("e/e")), NONE));
    assert_true(is_there(l, "e/e/g"));
    const struct lease_op_result seen =
        last(l, txn(NONE, THEN(delete_any("e/e/g"), get("e/e")), NONE));
    assert_true(seen.stat.ephemeral);
    assert_false(is_there(l, "e"));

    must(l, open_ephemeral(HOLDER, 5, "e", LEASE_DIRECTORY));
    must(l, put("e/f", ""));
    must(l, close_node(HOLDER, 6, "e", stat_of(l, "e").instance));
    must(l, txn(NONE, THEN(delete_any("e/f"), delete_any("e"), put("e", "permanent")), NONE));
    assert_content(l, "e", "permanent");
    finish(l, &heap);
}

/* ---------------------------------------------------------- numbered names */

static void test_numbered(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = new_state(&heap);
    must(l, create("q", LEASE_DIRECTORY, "")); /* Instance 2. */
    assert_int_equal(must(l, numbered(create("q/", LEASE_FILE, "a"))).stat.instance, 3);
    assert_int_equal(must(l, numbered(create("q/job-", LEASE_FILE, "b"))).stat.instance, 4);
    assert_int_equal(must(l, numbered(create("", LEASE_DIRECTORY, ""))).stat.instance, 5);
    assert_content(l, "q/0000000000000003", "a");
    assert_content(l, "q/job-0000000000000004", "b");
    assert_true(is_there(l, "0000000000000005"));

    /* Clients have taken the next numbers, one of them in the same transaction. */
    must(l, put("q/0000000000000008", ""));
    must(l, put("q/0000000000000009", ""));
    const struct lease_op_result third =
        last(l, txn(NONE,
                    THEN(put("q/0000000000000010", ""), numbered(create("q/", LEASE_FILE, "c")),
                         delete_any("q/0000000000000010"), numbered(create("q/", LEASE_FILE, "d"))),
                    NONE));
    assert_int_equal(third.stat.instance, 13);
    assert_content(l, "q/0000000000000012", "c"); /* 9 and 10 are taken. */
    assert_content(l, "q/0000000000000013", "d");

    /* The next number is taken in only one of the directories. */
    must(l, create("r", LEASE_DIRECTORY, ""));
    must(l, put("q/0000000000000016", ""));
    refused(l,
            txn(NONE,
                THEN(numbered(create("q/", LEASE_FILE, "")), numbered(create("r/", LEASE_FILE, "")),
                     create("r/0000000000000018", LEASE_FILE, "")),
                NONE),
            LEASE_EXISTS, LEASE_SECTION_THEN, 2);

    /* A refused one takes no number. */
    refused(l, txn(NONE, THEN(numbered(create("q/", LEASE_FILE, "")), put("m/n", "")), NONE),
            LEASE_NO_PARENT, LEASE_SECTION_THEN, 1);
    assert_int_equal(apply(l, numbered(create("m/", LEASE_FILE, ""))).rc, LEASE_NO_PARENT);
    assert_int_equal(apply(l, numbered(create("q//", LEASE_FILE, ""))).rc, LEASE_BAD_PATH);
    assert_int_equal(must(l, put("n", "")).stat.instance, 16);

    char name[LEASE_COMPONENT_MAX + 1];
    memset(name, 'n', sizeof name);
    name[LEASE_COMPONENT_MAX - LEASE_SEQUENCE_DIGITS] = '\0';
    must(l, numbered(create(name, LEASE_FILE, "")));
    name[LEASE_COMPONENT_MAX - LEASE_SEQUENCE_DIGITS] = 'n';
    name[LEASE_COMPONENT_MAX - LEASE_SEQUENCE_DIGITS + 1] = '\0';
    assert_int_equal(apply(l, numbered(create(name, LEASE_FILE, ""))).rc, LEASE_BAD_PATH);
    finish(l, &heap);
}

static void put_number(struct lease_state *l, const char *directory, uint64_t number)
{
    char name[LEASE_COMPONENT_MAX];
    snprintf(name, sizeof name, "%s%016llu", directory, (unsigned long long)number);
    must(l, put(name, ""));
}

/* The search for a free number is short, however many clients have taken. */
static void test_taken_numbers(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = new_state(&heap);
    must(l, create("q", LEASE_DIRECTORY, "")); /* Instance 2. */
    enum { ROW = 1000 };
    for (uint64_t i = 0; i < ROW; i++) { /* The next instance is the first of them. */
        put_number(l, "q/", 3 + ROW + i);
    }
    const struct lease_command in_row = numbered(create("q/", LEASE_FILE, ""));
    assert_int_equal(last(l, txn(NONE, THEN(in_row), NONE)).stat.instance, 3 + ROW + 1023);
    assert_int_equal(must(l, in_row).stat.instance, 3 + ROW + 1024);

    /* All that it tries: 0, 1, 3, 7 and so on after the next number. */
    const uint64_t next = 3 + ROW + 1025 + LEASE_NUMBER_TRIES_MAX;
    for (uint64_t i = 0; i < LEASE_NUMBER_TRIES_MAX; i++) {
        put_number(l, "", next + (UINT64_C(1) << i) - 1);
    }
    const struct lease_command command = numbered(create("", LEASE_FILE, ""));
    refused(l, txn(NONE, THEN(command), NONE), LEASE_EXISTS, LEASE_SECTION_THEN, 0);
    assert_int_equal(apply(l, command).rc, LEASE_EXISTS);
    must(l, put("another", "")); /* That takes a number, too. */
    assert_int_equal(must(l, command).stat.instance, next + 2);
    finish(l, &heap);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_conditions),   cmocka_unit_test(test_branches),
        cmocka_unit_test(test_results),      cmocka_unit_test(test_trees),
        cmocka_unit_test(test_same_node),    cmocka_unit_test(test_acls),
        cmocka_unit_test(test_rights),       cmocka_unit_test(test_rights_to_recreate),
        cmocka_unit_test(test_guards),       cmocka_unit_test(test_guarded_holdings),
        cmocka_unit_test(test_locked_nodes), cmocka_unit_test(test_ephemeral),
        cmocka_unit_test(test_numbered),     cmocka_unit_test(test_taken_numbers),
        cmocka_unit_test(test_guard_on_the_written_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
