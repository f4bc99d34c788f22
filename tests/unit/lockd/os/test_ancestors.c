/* SPDX-License-Identifier: Apache-2.0
 *
 * The file that names the cells which a recovered cell has replaced.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "lockd/os/ancestors.h"

static char folder[] = "/tmp/lockd-test-ancestors-XXXXXX";
static char path[sizeof folder + sizeof "/ancestors"];

static bool descends(uint64_t cell, uint64_t ancestor)
{
    char line[ANCESTORS_BYTES];
    ancestors_read(folder, cell, line);
    return ancestors_include(line, ancestor);
}

static void repeated_recoveries_keep_the_newest_ancestors(void **state)
{
    (void)state;
    for (uint64_t cell = 2; cell < 20; cell++) {
        assert_true(ancestors_add(folder, cell, cell - 1));
        for (uint64_t other = 1; other < 20; other++) {
            assert_int_equal(descends(cell, other), other < cell && other + ANCESTORS_MAX >= cell);
        }
    }
    assert_false(descends(20, 18)); /* The file is left from a different cell. */
    assert_int_equal(unlink(path), 0);
}

static void a_missing_file_or_a_pipe_names_no_ancestor(void **state)
{
    (void)state;
    assert_false(descends(2, 1));
    assert_int_equal(mkfifo(path, 0600), 0);
    assert_false(descends(2, 1));
    assert_int_equal(unlink(path), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(repeated_recoveries_keep_the_newest_ancestors),
        cmocka_unit_test(a_missing_file_or_a_pipe_names_no_ancestor),
    };
    if (mkdtemp(folder) == NULL) {
        return 1;
    }
    snprintf(path, sizeof path, "%s/ancestors", folder);
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    return rmdir(folder) == 0 ? failed : 1;
}
