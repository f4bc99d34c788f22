/* SPDX-License-Identifier: Apache-2.0
 *
 * test_fork_mark.c -- fork marks on a kernel that ignores MADV_WIPEONFORK.
 */
#include "libclient/driver/fork_mark.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

/* Replaces the C library's function, and behaves as under qemu. */
int madvise(void *address, size_t size, int advice)
{
    (void)address;
    (void)size;
    (void)advice;
    return 0;
}

static bool holds_in_child(bool (*condition)(struct fork_mark *), struct fork_mark *mark)
{
    int status = -1;
    const pid_t pid = fork();
    if (pid == 0) {
        _exit(condition(mark) ? 0 : 1);
    }
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

static bool is_set(struct fork_mark *mark)
{
    return fork_mark_is_set(mark);
}

static bool is_clear(struct fork_mark *mark)
{
    return !fork_mark_is_set(mark);
}

static void test_mark_is_clear_in_a_child(void **state)
{
    (void)state;
    struct fork_mark *mark = fork_mark_new();
    assert_true(holds_in_child(is_clear, mark));
    assert_true(fork_mark_is_set(mark));
    fork_mark_clear(mark);
    assert_false(fork_mark_is_set(mark));
    fork_mark_free(mark);
}

static bool set_and_fork(struct fork_mark *mark)
{
    fork_mark_set(mark);
    return holds_in_child(is_clear, mark) && fork_mark_is_set(mark);
}

static void test_child_sets_the_mark_for_itself(void **state)
{
    (void)state;
    struct fork_mark *mark = fork_mark_new();
    assert_true(holds_in_child(set_and_fork, mark));
    fork_mark_free(mark);
}

static struct fork_mark *set_by_handler;

static void set_in_child(void)
{
    if (set_by_handler != NULL) {
        fork_mark_set(set_by_handler);
    }
}

/* Like a program that makes the child's client in a fork handler of its own. */
static void test_earlier_handler_sets_a_mark(void **state)
{
    (void)state;
    set_by_handler = fork_mark_new();
    assert_true(holds_in_child(is_set, set_by_handler));
    fork_mark_free(set_by_handler);
    set_by_handler = NULL;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_mark_is_clear_in_a_child),
        cmocka_unit_test(test_child_sets_the_mark_for_itself),
        cmocka_unit_test(test_earlier_handler_sets_a_mark),
    };
    if (pthread_atfork(/* prepare= */ NULL, /* parent= */ NULL, set_in_child) != 0) {
        return 1;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
