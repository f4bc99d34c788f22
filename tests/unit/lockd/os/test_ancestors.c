/* SPDX-License-Identifier: Apache-2.0
 *
 * The file that names the cells which a recovered cell has replaced.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lockd/os/ancestors.h"

static char folder[] = "/tmp/lockd-test-ancestors-XXXXXX";
static char path[sizeof folder + sizeof "/ancestors"];

static bool prepare(uint64_t cell, uint64_t parent)
{
    return ancestors_prepare(folder, (struct descent){.cell = cell, .parent = parent});
}

static bool descends(uint64_t cell, uint64_t ancestor)
{
    struct ancestors file;
    assert_true(ancestors_read(folder, cell, &file));
    return ancestors_include(ancestors_of(&file, cell), ancestor);
}

static void assert_damaged(void)
{
    struct ancestors file;
    assert_false(ancestors_read(folder, 2, &file));
    assert_int_equal(errno, EBADMSG);
    assert_false(prepare(2, 1));
}

static void write_file(const char *text, size_t size)
{
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_int_equal(fwrite(text, 1, size, file), size);
    assert_int_equal(fclose(file), 0);
}

static void repeated_recoveries_keep_the_newest_ancestors(void **state)
{
    (void)state;
    for (uint64_t cell = 2; cell < 20; cell++) {
        assert_true(prepare(cell, cell - 1));
        for (uint64_t other = 1; other < 20; other++) {
            assert_int_equal(descends(cell, other), other < cell && other + ANCESTORS_MAX >= cell);
        }
    }
    assert_false(descends(20, 18)); /* The file is left from a different cell. */
    assert_int_equal(unlink(path), 0);
}

static void cells_that_never_ran_are_forgotten_first(void **state)
{
    (void)state;
    assert_true(prepare(2, 1));
    for (uint64_t cell = 3; cell < 20; cell++) {
        const struct descent descent = {.cell = cell, .parent = cell - 1, .is_parent_unused = true};
        assert_true(ancestors_prepare(folder, descent));
        assert_true(descends(cell, 1));
    }
    assert_int_equal(unlink(path), 0);
}

static void a_prepared_version_applies_only_to_its_cell(void **state)
{
    (void)state;
    assert_true(prepare(2, 1));
    assert_true(prepare(3, 2));  /* The store of 2 was made, but never started. */
    assert_true(descends(2, 1)); /* That of 3 wasn't made. */
    assert_true(prepare(4, 2));
    assert_true(descends(4, 2) && descends(4, 1));
    assert_false(descends(4, 3));

    char left[sizeof path + ANCESTORS_ID_BYTES];
    struct ancestors file;
    snprintf(left, sizeof left, "%s.0000000000000003", path);
    assert_int_equal(truncate(left, 20), 0);
    assert_true(descends(4, 1));
    assert_false(ancestors_read(folder, 3, &file));
    assert_int_equal(errno, EBADMSG);
    assert_int_equal(unlink(path), 0);
}

static void a_missing_file_is_no_damage_but_a_pipe_is(void **state)
{
    (void)state;
    assert_false(descends(2, 1));
    assert_int_equal(mkfifo(path, 0600), 0);
    assert_damaged();
    assert_int_equal(unlink(path), 0);
}

static void each_truncation_and_each_flipped_bit_is_noticed(void **state)
{
    (void)state;
    /* Also a sample of the format, which later builds must read. */
    char text[] = "0000000000000002 0000000000000001 18761d3a45d7d45b\n";
    const size_t size = strlen(text);
    write_file(text, size);
    assert_true(descends(2, 1));
    write_file(text, size + 1);
    assert_damaged();
    for (size_t at = 0; at < size; at++) {
        write_file(text, at);
        assert_damaged();
        for (int bit = 0; bit < 8; bit++) {
            text[at] = (char)(text[at] ^ 1 << bit);
            write_file(text, size);
            assert_damaged();
            text[at] = (char)(text[at] ^ 1 << bit);
        }
    }
    assert_int_equal(unlink(path), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(repeated_recoveries_keep_the_newest_ancestors),
        cmocka_unit_test(cells_that_never_ran_are_forgotten_first),
        cmocka_unit_test(a_prepared_version_applies_only_to_its_cell),
        cmocka_unit_test(a_missing_file_is_no_damage_but_a_pipe_is),
        cmocka_unit_test(each_truncation_and_each_flipped_bit_is_noticed),
    };
    if (mkdtemp(folder) == NULL) {
        return 1;
    }
    snprintf(path, sizeof path, "%s/ancestors", folder);
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    return rmdir(folder) == 0 ? failed : 1;
}
