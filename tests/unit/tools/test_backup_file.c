/* SPDX-License-Identifier: Apache-2.0
 *
 * test_backup_file.c -- a backup that can't be loaded is kept only if its level is unknown, and
 * verification finds a changed bit wherever it is.
 */
#include "lease/lease.h"
#include "paxos/base/hash.h"
#include "tools/lockctl/commands/backup/file_check.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

/* A key of 17 bytes with an unknown kind, and a value of one byte. */
static const uint8_t unknown_row[1 + 17 + 4 + 1] = {17, 200, [21] = 1, 4};

/* `reason` NULL: the backup must be kept. */
static void expect(size_t size, unsigned level, uint64_t total_error, const char *reason)
{
    char folder[] = "/tmp/lockd-test-XXXXXX", path[64], why[BACKUP_WHY_MAX];
    assert_non_null(mkdtemp(folder));
    snprintf(path, sizeof path, "%s/backup", folder);
    const uint64_t checksum = hash64(unknown_row, size);
    const struct backup_facts facts = {
        .slot = 1, .digest = 1, .level = level, .total = checksum + total_error};
    struct backup_result result = {.loaded = true};
    struct backup_file *f = backup_begin(path, why);
    assert_non_null(f);
    assert_true(backup_add(f, unknown_row, size, checksum, why));
    assert_int_equal(backup_finish(f, &facts, &result, why), reason == NULL);
    backup_end(f);
    assert_int_equal(unlink(path) == 0, reason == NULL);
    assert_int_equal(rmdir(folder), 0);
    assert_true(reason == NULL ? !result.loaded : strstr(why, reason) != NULL);
}

static void a_higher_level_is_kept_if_its_checksums_are_right(void **state)
{
    (void)state;
    expect(sizeof unknown_row, backup_max_level() + 1u, /* total_error= */ 0,
           /* reason= */ NULL);
    expect(sizeof unknown_row, backup_max_level() + 1u, /* total_error= */ 1, "is missing");
}

static void a_supported_level_must_load(void **state)
{
    (void)state;
    expect(sizeof unknown_row, backup_max_level(), /* total_error= */ 0, "isn't a valid state");
    expect(/* size= */ 0, backup_max_level(), /* total_error= */ 0, "isn't a valid state");
}

static void put_row(void *context, const struct lease_row *row)
{
    write_u8(context, (uint8_t)row->key.size);
    write_raw(context, row->key.data, row->key.size);
    write_u32(context, (uint32_t)row->value.size);
    write_raw(context, row->value.data, row->value.size);
}

static void write_empty_cell(const char *path, uint64_t made_ms)
{
    uint8_t rows[4096];
    char why[BACKUP_WHY_MAX];
    struct writer w = writer_over(rows, sizeof rows);
    struct lease_state *l = backup_new_state(/* unfinished= */ NULL);
    lease_rows_all(l, put_row, &w);
    const struct backup_facts facts = {.cell = "a",
                                       .cell_id = "0123456789abcdef",
                                       .slot = 1,
                                       .digest = lease_digest(l),
                                       .total = hash64(rows, w.size),
                                       .made_ms = made_ms};
    lease_free(l);
    struct backup_result result;
    struct backup_file *f = backup_begin(path, why);
    assert_true(backup_add(f, rows, w.size, facts.total, why));
    assert_true(backup_finish(f, &facts, &result, why));
    backup_end(f);
}

static void flip(int fd, off_t at)
{
    uint8_t byte = 0;
    assert_int_equal(pread(fd, &byte, 1, at), 1);
    byte ^= (uint8_t)(1u << at % 8);
    assert_int_equal(pwrite(fd, &byte, 1, at), 1);
}

/* Each byte of the header and of the description, which ends the second page, and some others.
 */
static void a_changed_bit_is_found(void **state)
{
    (void)state;
    enum { NOW_MS = 1000000 };
    char folder[] = "/tmp/lockd-test-XXXXXX", path[64], why[BACKUP_WHY_MAX];
    struct backup_summary summary;
    assert_non_null(mkdtemp(folder));
    snprintf(path, sizeof path, "%s/backup", folder);
    write_empty_cell(path, NOW_MS);
    assert_int_equal(backup_check(path, /* now_ms= */ 0, &summary, why), BACKUP_UNKNOWN);
    assert_non_null(strstr(why, "clock"));
    assert_int_equal(backup_check(path, NOW_MS, &summary, why), BACKUP_GOOD);
    const off_t size = (off_t)summary.file_bytes;
    const int fd = open(path, O_RDWR);
    for (off_t at = 0; at < size; at += at < 100 || (at > 7800 && at < 8192) ? 1 : 61) {
        flip(fd, at);
        if (backup_check(path, NOW_MS, &summary, why) != BACKUP_BAD) {
            fail_msg("byte %ld: %s", (long)at, why);
        }
        flip(fd, at);
    }
    close(fd);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(rmdir(folder), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_higher_level_is_kept_if_its_checksums_are_right),
        cmocka_unit_test(a_supported_level_must_load),
        cmocka_unit_test(a_changed_bit_is_found),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
