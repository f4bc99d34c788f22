/* SPDX-License-Identifier: Apache-2.0
 *
 * test_scrub.c -- damage on the disk that the page cache hides.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include <cmocka.h>

#include "tests/unit/lockd/store/drive.h"
#include "tests/unit/lockd/store/scene.h"

enum { PAGE = 4096 };

static struct drive *drive;
static struct store *store;
static char dir[SCENE_PATH];

int fstatvfs(int fd, struct statvfs *fs)
{
    (void)fd;
    const uint64_t room = drive_room(drive);
    *fs = (struct statvfs){
        .f_frsize = 1, .f_blocks = INT64_MAX, .f_bavail = room < INT64_MAX ? room : INT64_MAX};
    return 0;
}

static int open_store(void **state)
{
    (void)state;
    static bool registered;
    if (!registered) {
        drive_register();
        registered = true;
    }
    char detail[512];
    scene_make_dir(dir);
    drive = drive_new(dir);
    assert_int_equal(scene_init(dir, detail, sizeof(detail)), STORE_OK);
    scene_live(dir, 6);
    store = scene_open(dir);
    return 0;
}

static int close_store(void **state)
{
    (void)state;
    store_close(store);
    drive_free(drive);
    scene_remove_dir(dir);
    return 0;
}

/* Scrubs until damage is found, or two whole rounds are over. */
static struct store_scrub scrub_twice(void)
{
    struct store_scrub scrub;
    assert_int_equal(store_scrub(store, 64, &scrub), STORE_OK);
    for (const uint64_t last = scrub.rounds + 2; !scrub.found && scrub.rounds < last;) {
        assert_int_equal(store_scrub(store, 64, &scrub), STORE_OK);
    }
    return scrub;
}

/* Returns the offset of a value of the state, which is a run of equal bytes. */
static size_t find_value(void)
{
    uint8_t value[100];
    memset(value, 3, sizeof(value));
    size_t size = 0;
    const uint8_t *disk = drive_read_disk(drive, "store.db", &size);
    const uint8_t *at = memmem(disk, size, value, sizeof(value));
    assert_non_null(at);
    return (size_t)(at - disk);
}

static void each_page_that_only_the_disk_lost_is_written_again(void **state)
{
    (void)state;
    assert_false(scrub_twice().found);
    size_t size = 0;
    (void)drive_read_disk(drive, "store.db", &size);
    assert_true(size > 4 * PAGE);
    for (size_t page = 1; page <= size / PAGE; page++) {
        uint8_t before[PAGE];
        memcpy(before, drive_read_disk(drive, "store.db", &size) + (page - 1) * PAGE, PAGE);
        drive_lose_page(drive, "store.db", page);
        const struct store_scrub scrub = scrub_twice();
        char what[64];
        snprintf(what, sizeof(what), "page %zu of the file, written again", page);
        assert_true(scrub.found && !scrub.fatal && !scrub.state && scrub.slot == 0);
        assert_string_equal(scrub.what, what);
        assert_memory_equal(drive_read_disk(drive, "store.db", &size) + (page - 1) * PAGE,
                            before, PAGE);
        assert_false(scrub_twice().found);
    }
}

/* SQLite's own cache still has the page, but doesn't hide the damage. */
static void the_damaged_row_of_a_lost_page_is_found(void **state)
{
    (void)state;
    assert_false(scrub_twice().found);
    drive_damage(drive, "store.db", find_value(), "x", 1);
    const struct store_scrub scrub = scrub_twice();
    assert_true(scrub.found && scrub.state && !scrub.fatal);
}

/* The disk and the kernel's cache have old pages, which are intact.  SQLite has the new ones.
 */
static void a_promise_survives_a_lost_write(void **state)
{
    (void)state;
    size_t size = 0;
    const uint8_t *disk = drive_read_disk(drive, "store.db", &size);
    uint8_t *old = malloc(size);
    assert_non_null(old);
    memcpy(old, disk, size);
    const size_t old_size = size;

    struct store_boot boot;
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    boot.hard.promised.round = 9;
    const struct store_batch batch = {.hard = &boot.hard};
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    assert_int_equal(store_settle(store), STORE_OK);
    drive_damage(drive, "store.db", 0, old, old_size);
    free(old);
    assert_true(scrub_twice().found);
    store_close(store);
    store = scene_open(dir);
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    assert_int_equal(boot.hard.promised.round, 9);
}

/* The checkpoint writes more pages than SQLite's cache holds.  `zeros`: how many bytes are lost at
 * the start of a page of the vote, which links to its next page.  `idle`: the cache shrinks. */
static void damage_an_open_vote(size_t zeros, bool idle)
{
    enum { ROWS = 4000 };
    static uint8_t data[3 * PAGE], keys[ROWS][2], value[3000];
    static struct lease_row rows[ROWS];
    struct store_boot boot;
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    memset(data, 'v', sizeof(data));
    const struct paxos_entry vote = scene_entry(boot.log_last + 1, 9, data, sizeof(data));
    assert_int_equal(
        store_write(store, &(struct store_batch){.entries = &vote, .entries_count = 1}, 1),
        STORE_OK);
    for (unsigned i = 0; i < ROWS; i++) {
        keys[i][0] = (uint8_t)(i >> 8);
        keys[i][1] = (uint8_t)i;
        rows[i] = (struct lease_row){bytes_of(keys[i], 2), bytes_of(value, sizeof(value))};
    }
    const struct store_set set = {
        .rows = rows, .rows_count = ROWS, .applied_slot = boot.applied_slot};
    assert_int_equal(store_write(store, &(struct store_batch){.set = &set}, 1), STORE_OK);
    if (idle) { /* A snapshot's pages become the most recently used. */
        struct paxos_part part = {0};
        for (unsigned i = 0; i < 8; i++) {
            const struct paxos_part_wanted wanted = {
                .slot = part.slot, .at = part.next, .bytes = PAXOS_PART_BYTES};
            assert_int_equal(store_part(store, &wanted, &part), STORE_OK);
        }
        assert_int_equal(store_maintain(store, /* idle= */ true), STORE_OK);
    }
    assert_int_equal(store_settle(store), STORE_OK);

    size_t size = 0;
    const uint8_t *disk = drive_read_disk(drive, "store.db", &size);
    const uint8_t *at = memmem(disk, size, data, PAGE / 2);
    assert_non_null(at);
    static const uint8_t nothing[PAGE];
    const size_t offset = (size_t)(at - disk);
    if (zeros > 0) {
        drive_damage(drive, "store.db", offset - offset % PAGE, nothing, zeros);
    } else {
        drive_damage(drive, "store.db", offset, "x", 1);
    }
    const struct store_scrub scrub = scrub_twice();
    assert_true(scrub.found && !scrub.fatal);
    store_close(store);
    store = scene_open(dir);
    assert_false(scrub_twice().found); /* The first round checks each row. */
}

static void an_open_vote_survives_damage_after_a_large_checkpoint(void **state)
{
    (void)state;
    damage_an_open_vote(/* zeros= */ 0, /* idle= */ false);
}

static void an_open_vote_survives_damage_after_the_cache_shrinks(void **state)
{
    (void)state;
    damage_an_open_vote(/* zeros= */ 0, /* idle= */ true);
}

static void an_open_vote_survives_a_lost_sector(void **state)
{
    (void)state;
    damage_an_open_vote(/* zeros= */ 512, /* idle= */ false);
}

/* The file grows by the checkpoint that writes the votes again. */
static void a_page_is_lost_while_the_file_grows(void **state)
{
    (void)state;
    assert_false(scrub_twice().found);
    const size_t at = find_value();
    struct store_boot boot;
    assert_int_equal(store_boot(store, &boot), STORE_OK);
    static uint8_t data[3000];
    for (unsigned i = 1; i <= 200; i++) {
        const struct paxos_entry e = scene_entry(boot.log_last + i, 9, data, sizeof(data));
        const struct store_batch batch = {.entries = &e, .entries_count = 1};
        assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    }
    drive_damage(drive, "store.db", at, "x", 1);
    assert_true(scrub_twice().found);
}

static void a_row_is_lost_on_a_full_disk(void **state)
{
    (void)state;
    assert_false(scrub_twice().found);
    const size_t at = find_value();
    drive_limit(drive, drive_used(drive));
    drive_damage(drive, "store.db", at, "x", 1);
    const struct store_scrub scrub = scrub_twice();
    assert_true(scrub.found && scrub.state && !scrub.fatal);
}

static void a_disk_that_refuses_the_page_fails_the_store(void **state)
{
    (void)state;
    assert_false(scrub_twice().found);
    drive_lose_page(drive, "store.db", 2);
    drive_begin(drive, DRIVE_DIES, 1);
    struct store_scrub scrub;
    enum store_rc rc = STORE_OK;
    for (unsigned i = 0; i < 10 && rc == STORE_OK; i++) {
        rc = store_scrub(store, 64, &scrub);
    }
    assert_int_equal(rc, STORE_IO);
    assert_non_null(strstr(store_error(store), "page 2"));
    assert_int_equal(scene_step(store, 0), STORE_IO); /* Final. */
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_store, close_store)
    const struct CMUnitTest tests[] = {
        TEST(each_page_that_only_the_disk_lost_is_written_again),
        TEST(the_damaged_row_of_a_lost_page_is_found),
        TEST(a_promise_survives_a_lost_write),
        TEST(an_open_vote_survives_damage_after_a_large_checkpoint),
        TEST(an_open_vote_survives_damage_after_the_cache_shrinks),
        TEST(an_open_vote_survives_a_lost_sector),
        TEST(a_page_is_lost_while_the_file_grows),
        TEST(a_row_is_lost_on_a_full_disk),
        TEST(a_disk_that_refuses_the_page_fails_the_store),
    };
#undef TEST
    return cmocka_run_group_tests_name("scrub", tests, NULL, NULL);
}
