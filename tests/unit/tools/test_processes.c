/* SPDX-License-Identifier: Apache-2.0
 *
 * `lockctl hold` ignores a /proc of another pid namespace, whose pids name other processes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "tools/lockctl/commands/hold/processes.h"

static pid_t pid_offset; /* Not 0: this process has a different pid than /proc shows. */

pid_t getpid(void)
{
    return (pid_t)syscall(SYS_getpid) + pid_offset;
}

static void a_proc_of_another_namespace_shows_no_process(void **state)
{
    (void)state;
    const pid_t self = getpid();
    char path[64];
    snprintf(path, sizeof path, "/proc/self/task/%d/children", (int)self);
    if (access(path, R_OK) != 0) {
        skip();
    }
    const pid_t child = fork(); /* /proc lists it until it is reaped. */
    if (child == 0) {
        _exit(0);
    }
    assert_true(child > 0);
    assert_int_equal(waitid(P_PID, (id_t)child, &(siginfo_t){0}, WEXITED | WNOWAIT), 0);

    const struct descendant *list;
    assert_true(processes_are_visible());
    assert_int_equal(processes_below(self, /* since= */ 0, &list), 1);
    assert_int_equal(list[0].pid, child);
    assert_int_not_equal(process_started(child), 0);

    pid_offset = 1;
    assert_false(processes_are_visible());
    assert_int_equal(processes_below(self, /* since= */ 0, &list), 0);
    assert_int_equal(process_started(child), 0);
    pid_offset = 0;
    assert_int_equal(waitpid(child, NULL, 0), child);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_proc_of_another_namespace_shows_no_process),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
