/* SPDX-License-Identifier: Apache-2.0
 *
 * test_wal.c -- how much space and memory, and how many writes, commits take.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/statvfs.h>

#include <cmocka.h>
#include <sqlite3.h>

#include "paxos/base/hash.h"
#include "tests/unit/lockd/store/drive.h"
#include "tests/unit/lockd/store/scene.h"

enum { MIB = 1024 * 1024, ENTRY_BYTES = 100000 };

static struct drive *drive;
static struct store *store;
static char dir[SCENE_PATH];
static uint64_t size_mib, free_mib;

int fstatvfs(int fd, struct statvfs *fs)
{
    (void)fd;
    *fs = (struct statvfs){.f_frsize = MIB, .f_blocks = size_mib, .f_bavail = free_mib};
    return 0;
}

static int open_store(void **state)
{
    (void)state;
    char detail[512];
    size_mib = UINT32_MAX;
    scene_make_dir(dir);
    drive = drive_new(dir);
    assert_int_equal(scene_init(dir, detail, sizeof(detail)), STORE_OK);
    store = scene_open(dir);
    return 0;
}

static int remove_store(void **state)
{
    (void)state;
    store_close(store);
    drive_free(drive);
    scene_remove_dir(dir);
    return 0;
}

/* Returns the WAL's size in whole MiB, after 12 MB of commits without a pause. */
static size_t busy_wal_mib(void)
{
    static uint8_t data[ENTRY_BYTES];
    for (uint64_t round = 1; round <= 120; round++) {
        const struct paxos_entry entry = scene_entry(/* slot= */ 1, round, data, sizeof(data));
        const struct store_batch batch = {.entries = &entry, .entries_count = 1};
        assert_int_equal(store_write(store, &batch, 1), STORE_OK);
        assert_int_equal(store_maintain(store, /* idle= */ false), STORE_OK);
    }
    size_t size = 0;
    assert_non_null(drive_read_disk(drive, "store.db-wal", &size));
    return size / MIB;
}

static void the_wal_is_small_even_with_ample_space(void **state)
{
    (void)state;
    free_mib = 100000;
    (void)store_free_bytes(store);
    assert_int_equal(busy_wal_mib(), 4);
}

static void the_wal_is_smaller_while_a_snapshot_arrives(void **state)
{
    (void)state;
    static const uint8_t row[] = {1, 'k', 0, 0, 0, 1, 'v'};
    const struct paxos_part first = {.slot = 1,
                                     .next = {.size = 1, .bytes = {'k'}},
                                     .data = bytes_of(row, sizeof(row)),
                                     .checksum = hash64(row, sizeof(row))};
    assert_int_equal(store_write(store, &(struct store_batch){.part = &first}, 1), STORE_OK);
    assert_int_equal(busy_wal_mib(), 1);
}

static void the_cache_is_large_only_while_the_store_is_busy(void **state)
{
    (void)state;
    enum { ROWS = 4000 };
    static uint8_t keys[ROWS][2], value[3000];
    static struct lease_row rows[ROWS];
    for (unsigned i = 0; i < ROWS; i++) {
        keys[i][0] = (uint8_t)(i >> 8);
        keys[i][1] = (uint8_t)i;
        rows[i] = (struct lease_row){bytes_of(keys[i], 2), bytes_of(value, sizeof(value))};
    }
    const struct store_set set = {.rows = rows, .rows_count = ROWS};
    assert_int_equal(store_write(store, &(struct store_batch){.set = &set}, 1), STORE_OK);
    assert_int_equal(store_maintain(store, /* idle= */ false), STORE_OK);
    assert_in_range(sqlite3_memory_used(), 7 * MIB, 9 * MIB);
    assert_int_equal(store_maintain(store, /* idle= */ true), STORE_OK);
    assert_in_range(sqlite3_memory_used(), 0, 2 * MIB);
}

/* Like a checkpoint, it exceeds SQLite's cache, and finally changes its first pages again. */
static void a_commit_of_3_mb_takes_few_writes(void **state)
{
    (void)state;
    enum { SLOTS = 30 };
    static uint8_t data[SLOTS + 1][ENTRY_BYTES];
    struct paxos_entry entries[SLOTS + 1];
    for (uint64_t i = 0; i <= SLOTS; i++) {
        entries[i] = scene_entry(1 + i % SLOTS, /* round= */ 1 + i / SLOTS, data[i], ENTRY_BYTES);
    }
    const struct store_batch batch = {.entries = entries, .entries_count = SLOTS + 1};
    drive_begin(drive, DRIVE_GOOD, /* at= */ 0);
    assert_int_equal(store_write(store, &batch, 1), STORE_OK);
    assert_in_range(drive_calls(drive), 1, 60);
}

/* ramfs, for example, reports no blocks at all. */
static void a_file_system_without_a_size_is_not_full(void **state)
{
    (void)state;
    free_mib = 0;
    assert_int_equal(store_free_bytes(store), 0);
    size_mib = 0;
    assert_true(store_free_bytes(store) >= UINT64_C(1) << 40);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_store, remove_store)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(the_wal_is_small_even_with_ample_space),
        TEST(the_wal_is_smaller_while_a_snapshot_arrives),
        TEST(the_cache_is_large_only_while_the_store_is_busy),
        TEST(a_commit_of_3_mb_takes_few_writes),
        TEST(a_file_system_without_a_size_is_not_full),
    };
    drive_register();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
