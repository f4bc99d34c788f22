/* SPDX-License-Identifier: Apache-2.0
 *
 * test_loss.c -- files of the store that are deleted, cut off or replaced: between two starts,
 * and while the store is open.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "tests/unit/lockd/store/scene.h"

/* The store, and copies of it: in its previous start, a checkpoint ago, and a commit ago. */
static char dir[SCENE_PATH], start[SCENE_PATH], old[SCENE_PATH], last[SCENE_PATH];
static char foreign[SCENE_PATH];
static char detail[1024];
static struct store *store;
static uint64_t expected; /* The fingerprint of all that was written. */

/* Runs a command in the store's folder.  It finds the copies in variables of their names. */
static void shell(const char *command)
{
    char line[8 * SCENE_PATH];
    snprintf(line, sizeof(line), "cd %s && start=%s old=%s last=%s foreign=%s && (%s)", dir,
             start, old, last, foreign, command);
    FILE *pipe = popen(line, "r");
    assert_non_null(pipe);
    assert_int_equal(pclose(pipe), 0);
}

static void run_steps(unsigned first, unsigned end)
{
    for (unsigned step = first; step < end; step++) {
        assert_int_equal(scene_step(store, step), STORE_OK);
    }
}

/* Leaves `store` open, with commits in its WAL. */
static void make_stores(void)
{
    char *const folders[] = {dir, start, old, last, foreign};
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        scene_make_dir(folders[i]);
    }
    const struct store_identity other = {.cell = "test", .replica = 1, .identity = 7};
    assert_int_equal(
        store_init(foreign, &other, &(struct paxos_hard){.cell = 0}, /* companion= */ NULL, detail,
                   sizeof(detail)),
        STORE_OK);
    scene_live(foreign, 0);
    assert_int_equal(scene_init(dir, detail, sizeof(detail)), STORE_OK);
    scene_live(dir, 1);
    scene_copy_dir(dir, start);
    store = scene_open(dir);
    run_steps(1, 2);
    scene_copy_dir(dir, old);
    assert_int_equal(store_settle(store), STORE_OK);
    run_steps(2, 5);
    scene_copy_dir(dir, last);
    run_steps(5, 6);
    assert_int_equal(scene_fingerprint(store, &expected), STORE_OK);
}

static void remove_stores(void)
{
    const char *const folders[] = {dir, start, old, last, foreign};
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        scene_remove_dir(folders[i]);
    }
}

/* `refusal` NULL: the store must have everything. */
static void check_start(const char *command, const char *refusal)
{
    const enum store_rc rc = store_open(dir, STORE_SERVE, &store, detail, sizeof(detail));
    if (rc != (refusal == NULL ? STORE_OK : STORE_INCOMPLETE) ||
        (refusal != NULL && strstr(detail, refusal) == NULL)) {
        fail_msg("%s: %s: %s", command, store_rc_text(rc), detail);
    }
    if (refusal == NULL) {
        uint64_t fingerprint = 0;
        assert_int_equal(scene_fingerprint(store, &fingerprint), STORE_OK);
        assert_true(fingerprint == expected);
        store_close(store);
        return;
    }
    assert_non_null(strstr(detail, "lockd recover --force"));
    assert_int_equal(store_adopt(dir, /* companion= */ NULL, detail, sizeof(detail)),
                     STORE_INCOMPLETE);
    assert_int_equal(store_open(dir, STORE_RECOVER, &store, detail, sizeof(detail)), STORE_OK);
    uint64_t fingerprint = 0;
    assert_int_equal(scene_fingerprint(store, &fingerprint), STORE_OK);
    assert_int_equal(store_loss(store), STORE_LOSS_END);
    store_close(store);
    /* None of these has made the store look complete. */
    assert_int_equal(store_open(dir, STORE_SERVE, &store, detail, sizeof(detail)),
                     STORE_INCOMPLETE);
}

static void a_start_refuses_exactly_the_stores_that_lack_commits(void **state)
{
    (void)state;
    static const struct {
        bool crashed;
        const char *command, *refusal;
    } cases[] = {
        {true, "true", NULL},
        {true, "rm store.lock", NULL},
        {true, "cp $last/store.lock .", NULL}, /* As after a power cut. */
        {true, "cp $foreign/store.lock .", NULL},
        {true, "rm store.db-wal", "store.db-wal is missing"},
        {true, "rm store.db-wal store.lock", "store.db-wal is missing"},
        {true, "rm store.db-wal; cp $start/store.lock .", "store.db-wal is missing"},
        {true, "truncate -s 0 store.db-wal", "empty"},
        {true, "truncate -s 0 store.db-wal store.lock", "empty"},
        {true, "truncate -s 32 store.db-wal", "empty"},
        {true, "truncate -s -6000 store.db-wal", "cut off"},
        {true, "dd if=/dev/zero of=store.db-wal count=1 conv=notrunc status=none", "wiped"},
        {true, "cp $last/store.db-wal .", "lacks its last transactions"},
        {true, "cp $old/store.db-wal .", "lacks its last transactions"},
        {true, "cp $start/store.db-wal .", "store.db-wal is an old copy"},
        {true, "cp $foreign/store.db-wal .", "different stores"},
        {true, "cp $old/store.db .", "store.db is an old copy"},
        {true, "cp $start/store.db .", "store.db is an old copy"},
        {true, "cp $start/store.db* .", "has recorded later writes"},
        {false, "rm store.db-wal", NULL},
        {false, "rm store.db-wal store.lock", NULL},
        {false, "cp $last/store.db-wal .", "store.db-wal is an old copy"},
        {false, "cp $foreign/store.db-wal .", "different stores"},
        {false, "cp $last/store.db* .", "has recorded later writes"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        make_stores();
        assert_true(cases[i].crashed || store_finish(store) == STORE_OK);
        store_close(store);
        shell(cases[i].command);
        check_start(cases[i].command, cases[i].refusal);
        remove_stores();
    }
}

/* sqlite3(1) copies the WAL into the file, and deletes it. */
static void a_checkpoint_by_another_program_loses_nothing(void **state)
{
    (void)state;
    make_stores();
    store_close(store);
    scene_sql(dir, "store.db", "SELECT * FROM meta");
    shell("test ! -e store.db-wal");
    check_start("sqlite3", /* refusal= */ NULL);
    remove_stores();
}

/* Such a build raises the incarnation, but writes neither stamp nor witness. */
static void the_wal_of_an_old_build_is_missed(void **state)
{
    (void)state;
    make_stores();
    store_close(store);
    scene_sql(dir, "store.db", "DELETE FROM meta WHERE id = 9");
    shell("test ! -e store.db-wal; rm store.lock");
    assert_int_equal(store_adopt(dir, /* companion= */ NULL, detail, sizeof(detail)),
                     STORE_INCOMPLETE);
    assert_non_null(strstr(detail, "create an empty one"));
    assert_false(store_has_old_builds(dir));
    shell("touch store.db-wal");
    check_start("touch", /* refusal= */ NULL);
    assert_true(store_has_old_builds(dir));
    remove_stores();
}

static void a_socket_shows_a_run_that_the_file_lacks(void **state)
{
    (void)state;
    make_stores();
    assert_int_equal(store_finish(store), STORE_OK);
    store_close(store);
    assert_int_equal(mknod(scene_path(dir, "lockd.sock"), S_IFSOCK | 0600, 0), 0);
    shell("rm store.db-wal; touch -d @2 lockd.sock; touch -d @1 store.db");
    check_start("a later socket", "store.db-wal is missing");
    shell("touch -d @3 store.db");
    check_start("an earlier socket", /* refusal= */ NULL);
    assert_false(store_has_old_builds(dir));
    remove_stores();
}

static void a_deletion_shows_the_first_run_of_an_old_build(void **state)
{
    (void)state;
    static const struct {
        bool old_build;
        const char *command; /* `later` is a deletion some time after the store was made. */
        enum store_rc rc;
    } cases[] = {
        {true, "later", STORE_INCOMPLETE},
        {true, "touch x; sleep 0.1; rm x; chmod u+r store.lock", STORE_INCOMPLETE},
        {true, "sleep 0.1; rm store.lock", STORE_INCOMPLETE}, /* As in release 0.1.0. */
        {true, "touch -d @1 ballast; touch store.db.before; later", STORE_INCOMPLETE},
        {true, "touch store.db-wal; later", STORE_OK},
        {true, "rm ballast; later", STORE_OK},
        {true, "sleep 0.1; touch lockd.json", STORE_OK},
        {false, "later", STORE_OK},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char command[128];
        scene_make_dir(dir);
        assert_int_equal(scene_init(dir, detail, sizeof(detail)), STORE_OK);
        if (cases[i].old_build) {
            scene_sql(dir, "store.db", "DELETE FROM meta WHERE id = 9");
        }
        snprintf(command, sizeof(command), "later() { touch -d '1 hour' .; }; touch ballast; %s",
                 cases[i].command);
        shell(command);
        for (int attempt = 0; attempt < 2; attempt++) {
            store = NULL;
            if (store_open(dir, STORE_SERVE, &store, detail, sizeof(detail)) != cases[i].rc) {
                fail_msg("%s: attempt %d: %s", cases[i].command, attempt, detail);
            }
            store_close(store);
        }
        scene_remove_dir(dir);
    }
}

static void no_commit_counts_after_the_files_have_changed(void **state)
{
    (void)state;
    static const struct {
        const char *command, *failure;
        const char *remedy; /* After this the store has everything; NULL: there is none. */
    } cases[] = {
        {"rm store.db-wal", "store.db has all writes", "true"},
        {"cp store.db-wal x; mv x store.db-wal", "so delete store.db-wal", "rm store.db-wal"},
        {"truncate -s 0 store.db-wal", "truncated", NULL},
        {"truncate -s -2000 store.db-wal", "truncated", NULL},
        {"cp $foreign/store.db-wal .; truncate -s 1M store.db-wal", "overwritten", NULL},
        {"rm store.db", "store.db.rescued", "mv store.db.rescued store.db"},
        {"rm store.*", "store.db.rescued", "mv store.db.rescued store.db"},
        {"mv store.db x", "put it back", "mv x store.db"},
        {"truncate -s 8192 store.db", "truncated", NULL},
        {"cp $old/store.db .; touch -d @1 store.db", "overwritten", NULL},
        {"mv $PWD $old/moved; mkdir $PWD", "folder", "mv $old/moved/* .; rmdir $old/moved"},
    };
    for (size_t i = 0; i < 2 * sizeof(cases) / sizeof(cases[0]); i++) {
        make_stores();
        shell(cases[i / 2].command);
        /* This step writes again what the store has. */
        const enum store_rc rc = i % 2 == 0 ? scene_step(store, 5) : store_watch(store);
        if (rc != STORE_IO || strstr(store_error(store), cases[i / 2].failure) == NULL) {
            fail_msg("%s: %s: %s", cases[i / 2].command, store_rc_text(rc), store_error(store));
        }
        assert_int_equal(store_finish(store), STORE_IO);
        store_close(store);
        if (cases[i / 2].remedy != NULL) {
            shell(cases[i / 2].remedy);
            check_start(cases[i / 2].command, /* refusal= */ NULL);
        }
        remove_stores();
    }
}

static void old_contents_of_all_files_are_refused_if_the_replica_saw_them(void **state)
{
    (void)state;
    for (int stops = 0; stops < 2; stops++) {
        make_stores();
        shell("cp $start/store.* .");
        assert_int_not_equal(stops ? store_finish(store) : store_watch(store), STORE_OK);
        store_close(store);
        check_start("cp", "has recorded later writes");
        remove_stores();
    }
}

static void harmless_changes_stop_nothing(void **state)
{
    (void)state;
    make_stores();
    shell("touch -d @1 store.*; chmod g+r store.*; ln store.db other; rm ballast");
    assert_int_equal(store_watch(store), STORE_OK);
    run_steps(5, 6);
    shell("rm store.lock"); /* It no longer keeps other machines out. */
    assert_int_equal(store_watch(store), STORE_IO);
    store_close(store);
    check_start("rm store.lock", /* refusal= */ NULL);
    remove_stores();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_start_refuses_exactly_the_stores_that_lack_commits),
        cmocka_unit_test(a_checkpoint_by_another_program_loses_nothing),
        cmocka_unit_test(the_wal_of_an_old_build_is_missed),
        cmocka_unit_test(a_socket_shows_a_run_that_the_file_lacks),
        cmocka_unit_test(a_deletion_shows_the_first_run_of_an_old_build),
        cmocka_unit_test(no_commit_counts_after_the_files_have_changed),
        cmocka_unit_test(old_contents_of_all_files_are_refused_if_the_replica_saw_them),
        cmocka_unit_test(harmless_changes_stop_nothing),
    };
    return cmocka_run_group_tests_name("loss", tests, NULL, NULL);
}
