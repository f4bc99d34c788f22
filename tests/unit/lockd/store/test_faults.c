/* SPDX-License-Identifier: Apache-2.0
 *
 * test_faults.c -- the store on a disk that fails at every single call.
 *
 * The script of scene.h runs once without faults, which yields a fingerprint of the store after
 * each step.  Then it runs once for each call to the disk, and that call fails.  When the store
 * is opened again, it must have all acknowledged steps, and all or nothing of the step that
 * failed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "tests/unit/lockd/store/drive.h"
#include "tests/unit/lockd/store/scene.h"

static struct drive *drive;
static char dir[SCENE_PATH];   /* The folder of the drive. */
static char fresh[SCENE_PATH]; /* The folder of a store that was only initialised. */
static char detail[512];
static uint64_t fingerprints[SCENE_STEPS_ALL + 1]; /* Before the first step, and after each. */
static long calls_in_all;

/* Puts a store that was only initialised on the drive, whose call `at` will fail. */
static void start_fresh(enum drive_mode mode, long at)
{
    scene_copy_dir(fresh, dir);
    drive_forget(drive);
    drive_begin(drive, mode, at);
}

/* Runs so many steps, and leaves what the last ones have written in the WAL. */
static void run_first_steps(unsigned steps)
{
    start_fresh(DRIVE_GOOD, 0);
    struct store *store = scene_open(dir);
    for (unsigned step = 0; step < steps; step++) {
        assert_int_equal(scene_step(store, step), STORE_OK);
    }
    store_close(store);
}

/* Opens the store and runs the script until a step fails.  Returns the number of acknowledged
 * steps, or -1 if opening failed. */
static int run_script(uint64_t *fingerprints_out)
{
    struct store *store = NULL;
    if (store_open(dir, STORE_SERVE, &store, detail, sizeof(detail)) != STORE_OK) {
        assert_true(strlen(detail) > 0);
        return -1;
    }
    unsigned step = 0;
    for (; step < SCENE_STEPS_ALL; step++) {
        if (fingerprints_out != NULL) {
            assert_int_equal(scene_fingerprint(store, &fingerprints_out[step]), STORE_OK);
        }
        if (scene_step(store, step) != STORE_OK) {
            /* A failure is final: the store makes no further call. */
            const long calls = drive_calls(drive);
            assert_int_equal(scene_step(store, 0), STORE_IO);
            assert_int_equal(scene_step(store, 8), STORE_IO);
            assert_int_equal(drive_calls(drive), calls);
            break;
        }
    }
    if (fingerprints_out != NULL && step == SCENE_STEPS_ALL) {
        assert_int_equal(scene_fingerprint(store, &fingerprints_out[step]), STORE_OK);
    }
    store_close(store);
    return (int)step;
}

/* Checks that the store has the result of `steps` steps, or of one more. */
static void check(int steps, const char *when, long at)
{
    uint64_t fingerprint = 0;
    struct store *store = NULL;
    enum store_rc rc = store_open(dir, STORE_SERVE, &store, detail, sizeof(detail));
    if (rc == STORE_OK) {
        rc = scene_fingerprint(store, &fingerprint);
    }
    store_close(store);
    const int done = steps < 0 ? 0 : steps;
    const bool good =
        rc == STORE_OK && (fingerprint == fingerprints[done] ||
                           (done < SCENE_STEPS_ALL && fingerprint == fingerprints[done + 1]));
    if (!good) {
        print_message("# call %ld, %s, after %d steps: %s %s\n", at, when, steps,
                      store_rc_text(rc), rc == STORE_OK ? "" : detail);
    }
    assert_true(good);
}

static int make_fresh(void **state)
{
    (void)state;
    drive_register();
    scene_make_dir(dir);
    drive = drive_new(dir);
    scene_make_dir(fresh);
    if (scene_init(fresh, detail, sizeof(detail)) != STORE_OK) {
        return -1;
    }
    start_fresh(DRIVE_GOOD, 0);
    const int steps = run_script(fingerprints);
    calls_in_all = drive_calls(drive);
    print_message("# %ld calls change something\n", calls_in_all);
    return steps == SCENE_STEPS_ALL ? 0 : -1;
}

static int remove_fresh(void **state)
{
    (void)state;
    drive_free(drive);
    scene_remove_dir(dir);
    scene_remove_dir(fresh);
    return 0;
}

static void every_write_changes_the_fingerprint(void **state)
{
    (void)state;
    for (unsigned i = 0; i < SCENE_STEPS_ALL; i++) {
        const bool silent = i == 8 || i == 12 || i == 14 || i == 16;
        assert_int_equal(fingerprints[i] == fingerprints[i + 1], silent);
    }
    assert_true(calls_in_all > 100);
}

/* The process ends after a failed call and starts again, without a power cut. */
static void a_failed_call_is_final_and_loses_nothing(void **state)
{
    (void)state;
    for (long at = 1; at <= calls_in_all; at++) {
        start_fresh(DRIVE_FAILS, at);
        const int steps = run_script(NULL);
        assert_true(drive_hit(drive));
        assert_true(steps < SCENE_STEPS_ALL);
        drive_begin(drive, DRIVE_GOOD, 0);
        check(steps, "restart", at);
    }
}

/* Such a failure may be over when the replica starts again.  So it must not look like damage,
 * for which a replica drops its state. */
static void a_read_that_fails_once_costs_no_state(void **state)
{
    (void)state;
    uint32_t failed = 0, opened = 0;
    bool hit = true;
    for (long at = 1; hit; at += 1 + at / 8) {
        enum { STEPS = 12 };
        run_first_steps(STEPS);
        drive_begin(drive, DRIVE_CANT_READ, at);
        struct store *store = NULL;
        const enum store_rc rc = store_open(dir, STORE_SERVE, &store, detail, sizeof(detail));
        hit = drive_hit(drive);
        assert_true(rc == STORE_OK || (hit && rc == STORE_IO));
        assert_string_equal(rc == STORE_OK ? detail : "", ""); /* It would tell of a repair. */
        failed += rc != STORE_OK;
        opened += rc == STORE_OK && hit;
        store_close(store);
        drive_begin(drive, DRIVE_GOOD, 0);
        check(STEPS, "a failed read", at);
    }
    assert_true(failed > 0 && opened > 0);
}

/* A failed sync leaves pages in the cache that the disk doesn't have, and that no later sync
 * writes.  The next start reads these pages and relies on them, so it must write them again. */
static void pages_of_a_failed_sync_are_rewritten(void **state)
{
    (void)state;
    struct rng rng = {.state = 2};
    for (long at = 1; at <= calls_in_all; at++) {
        start_fresh(DRIVE_FAILS, at);
        const int steps = run_script(NULL);
        drive_begin(drive, DRIVE_GOOD, 0);

        struct store *store = NULL;
        uint64_t seen = 0;
        assert_int_equal(store_open(dir, STORE_SERVE, &store, detail, sizeof(detail)),
                         STORE_OK);
        assert_int_equal(scene_fingerprint(store, &seen), STORE_OK);
        store_close(store);
        drive_cut(drive, &rng, DRIVE_KEEP_NONE);

        uint64_t fingerprint = 0;
        store = scene_open(dir);
        assert_int_equal(scene_fingerprint(store, &fingerprint), STORE_OK);
        store_close(store);
        if (fingerprint != seen) {
            print_message("# call %ld: data read after %d steps is lost\n", at, steps);
        }
        assert_true(fingerprint == seen);
    }
}

static void cut_power_everywhere(enum drive_keep keep, const char *when, uint64_t seed)
{
    struct rng rng = {.state = seed};
    for (long at = 1; at <= calls_in_all; at++) {
        start_fresh(DRIVE_DIES, at);
        const int steps = run_script(NULL);
        assert_true(drive_hit(drive));
        drive_cut(drive, &rng, keep);
        if (at % 2 == 0 &&
            steps >= 0) { /* The last writes of the witness weren't synced either. */
            scene_unsync_witness(dir);
        }
        check(steps, when, at);
    }
}

static void a_power_cut_loses_only_unsynced_writes(void **state)
{
    (void)state;
    cut_power_everywhere(DRIVE_KEEP_NONE, "power cut, nothing kept", 3);
}

static void a_power_cut_may_keep_unsynced_writes(void **state)
{
    (void)state;
    cut_power_everywhere(DRIVE_KEEP_ALL, "power cut, all kept", 4);
}

static void a_power_cut_may_keep_any_sectors(void **state)
{
    (void)state;
    cut_power_everywhere(DRIVE_KEEP_SOME, "power cut, some sectors kept", 5);
}

static void a_power_cut_may_tear_a_sector(void **state)
{
    (void)state;
    cut_power_everywhere(DRIVE_KEEP_TORN, "power cut, a sector torn", 7);
}

/* A second power cut happens during the recovery from the first one. */
static void a_power_cut_during_recovery_loses_nothing(void **state)
{
    (void)state;
    struct rng rng = {.state = 6};
    for (long at = 1; at <= calls_in_all; at += calls_in_all / 12 + 1) {
        for (long again = 1; again < 400; again += 1 + again / 8) {
            start_fresh(DRIVE_DIES, at);
            const int steps = run_script(NULL);
            drive_cut(drive, &rng, DRIVE_KEEP_SOME);
            drive_begin(drive, DRIVE_DIES, again);
            struct store *store = NULL;
            if (store_open(dir, STORE_SERVE, &store, detail, sizeof(detail)) == STORE_OK) {
                store_close(store);
                again = 400; /* The recovery has ended before that call. */
            }
            drive_cut(drive, &rng, DRIVE_KEEP_SOME);
            check(steps, "power cut during recovery", at);
        }
    }
}

/* Settles, writes and stops, until a call fails.  Returns the number of acknowledged steps. */
static int settle_and_stop(enum drive_mode mode, long at)
{
    start_fresh(DRIVE_GOOD, 0);
    struct store *store = scene_open(dir);
    assert_int_equal(scene_step(store, 0), STORE_OK);
    drive_begin(drive, mode, at);
    const bool written = store_settle(store) == STORE_OK && scene_step(store, 1) == STORE_OK;
    assert_true((store_finish(store) == STORE_OK) == !drive_hit(drive));
    store_close(store);
    return written ? 2 : 1;
}

static void an_interrupted_stop_is_a_crash(void **state)
{
    (void)state;
    struct rng rng = {.state = 8};
    bool hit = true;
    for (long at = 1; hit; at++) {
        for (enum drive_keep keep = DRIVE_KEEP_NONE; keep <= DRIVE_KEEP_TORN; keep++) {
            const int steps = settle_and_stop(DRIVE_DIES, at);
            hit = drive_hit(drive);
            drive_cut(drive, &rng, keep);
            check(steps, "power cut in a stop", at);
        }
        const int steps = settle_and_stop(DRIVE_FAILS, at);
        drive_begin(drive, DRIVE_GOOD, 0);
        check(steps, "failure in a stop", at);
    }
}

static void init_makes_a_complete_store_or_none(void **state)
{
    (void)state;
    struct store *store = NULL;
    bool complete = false;
    for (long at = 1; !complete; at++) {
        char path[2 * SCENE_PATH];
        snprintf(path, sizeof(path), "%s/new", dir);
        drive_forget(drive);
        drive_begin(drive, DRIVE_DIES, at);
        complete = scene_init(path, detail, sizeof(detail)) == STORE_OK;
        drive_forget(drive);
        drive_begin(drive, DRIVE_GOOD, 0);
        if (!complete) {
            assert_int_equal(store_open(path, STORE_SERVE, &store, detail, sizeof(detail)),
                             STORE_MISSING);
            assert_int_equal(scene_init(path, detail, sizeof(detail)), STORE_OK);
        }
        store_close(scene_open(path));
        scene_remove_dir(path);
    }
}

/* ------------------------------------------------------------- replacement */

enum { NEW_IDENTITY = 0x4711, ROWS = 300 };

static void show_rows(void *source, void (*visit)(void *context, const struct lease_row *row),
                      void *context)
{
    (void)source;
    for (uint8_t i = 0; i < ROWS / 2; i++) {
        const uint8_t key[] = {1, i};
        const uint8_t value[500] = {i};
        visit(context, &(struct lease_row){.key = bytes_of(key, sizeof(key)),
                                           .value = bytes_of(value, sizeof(value))});
    }
}

static bool count_row(void *context, const struct lease_row *row)
{
    *(uint32_t *)context += row->value.size == 500;
    return true;
}

/* Replaces the store, as `lockd recover` does. */
static enum store_rc replace_store(void)
{
    struct store *old = NULL;
    enum store_rc rc = store_open(dir, STORE_RECOVER, &old, detail, sizeof(detail));
    if (rc != STORE_OK) {
        return rc;
    }
    const struct store_identity identity = {
        .cell = "store", .replica = 1, .identity = NEW_IDENTITY};
    const struct paxos_hard hard = {
        .cell = 7,
        .members = {.number = 1,
                    .level = PAXOS_LEVEL_MIN,
                    .id_max = 1,
                    .count = 1,
                    .member = {{.id = 1, .identity = NEW_IDENTITY, .address = "host:1"}}}};
    const struct store_state state = {.rows = show_rows,
                                      .at = {.applied_slot = 50, .members = &hard.members}};
    rc = store_init_state(dir, &identity, &hard, &state, old, detail, sizeof(detail));
    store_close(old);
    return rc;
}

/* If any call fails while a store is replaced, either the old or the new one is there, and it
 * is complete. */
static void a_new_cell_replaces_the_store_completely_or_not(void **state)
{
    (void)state;
    bool done = false;
    uint32_t kept = 0;
    for (long at = 1; !done; at += 1 + at / 40) {
        start_fresh(DRIVE_GOOD, 0);
        assert_int_equal(run_script(NULL), SCENE_STEPS_ALL);
        drive_forget(drive);
        drive_begin(drive, DRIVE_DIES, at);
        done = replace_store() == STORE_OK;
        drive_forget(drive);
        drive_begin(drive, DRIVE_GOOD, 0);

        struct store *store = NULL;
        struct store_boot boot;
        uint32_t rows = 0;
        assert_int_equal(store_open(dir, STORE_SERVE, &store, detail, sizeof(detail)),
                         STORE_OK);
        assert_int_equal(store_boot(store, &boot), STORE_OK);
        assert_int_equal(store_visit_rows(store, count_row, &rows), STORE_OK);
        const bool replaced = boot.identity.identity == NEW_IDENTITY;
        assert_true(replaced || !done);
        assert_int_equal(replaced ? rows : ROWS / 2, ROWS / 2);
        assert_int_equal(boot.applied_slot == 50, replaced);
        kept += !replaced;
        store_close(store);
    }
    assert_true(kept > 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_write_changes_the_fingerprint),
        cmocka_unit_test(a_failed_call_is_final_and_loses_nothing),
        cmocka_unit_test(a_read_that_fails_once_costs_no_state),
        cmocka_unit_test(pages_of_a_failed_sync_are_rewritten),
        cmocka_unit_test(a_power_cut_loses_only_unsynced_writes),
        cmocka_unit_test(a_power_cut_may_keep_unsynced_writes),
        cmocka_unit_test(a_power_cut_may_keep_any_sectors),
        cmocka_unit_test(a_power_cut_may_tear_a_sector),
        cmocka_unit_test(a_power_cut_during_recovery_loses_nothing),
        cmocka_unit_test(an_interrupted_stop_is_a_crash),
        cmocka_unit_test(init_makes_a_complete_store_or_none),
        cmocka_unit_test(a_new_cell_replaces_the_store_completely_or_not),
    };
    return cmocka_run_group_tests_name("faults", tests, make_fresh, remove_fresh);
}
