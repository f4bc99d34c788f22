/* SPDX-License-Identifier: Apache-2.0
 *
 * test_backup_file.c -- a backup that can't be loaded is kept only if its level is unknown.
 */
#include "paxos/base/hash.h"
#include "tools/lockctl/backup_file.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_higher_level_is_kept_if_its_checksums_are_right),
        cmocka_unit_test(a_supported_level_must_load),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
