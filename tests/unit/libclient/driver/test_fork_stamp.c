/* SPDX-License-Identifier: Apache-2.0
 *
 * test_fork_stamp.c -- fork stamps on a kernel that ignores MADV_WIPEONFORK.
 */
#include "libclient/driver/fork_stamp.h"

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

static bool holds_in_child(bool (*condition)(struct fork_stamp *), struct fork_stamp *stamp)
{
    int status = -1;
    const pid_t pid = fork();
    if (pid == 0) {
        _exit(condition(stamp) ? 0 : 1);
    }
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

static bool is_set(struct fork_stamp *stamp)
{
    return fork_stamp_is_set(stamp);
}

static bool is_clear(struct fork_stamp *stamp)
{
    return !fork_stamp_is_set(stamp);
}

static void test_stamp_is_clear_in_a_child(void **state)
{
    (void)state;
    struct fork_stamp stamp;
    assert_true(fork_stamp_init(&stamp));
    assert_true(holds_in_child(is_clear, &stamp));
    assert_true(fork_stamp_is_set(&stamp));
    fork_stamp_clear(&stamp);
    assert_false(fork_stamp_is_set(&stamp));
}

static bool set_and_fork(struct fork_stamp *stamp)
{
    fork_stamp_set(stamp);
    return holds_in_child(is_clear, stamp) && fork_stamp_is_set(stamp);
}

static void test_child_sets_the_stamp_for_itself(void **state)
{
    (void)state;
    struct fork_stamp stamp;
    assert_true(fork_stamp_init(&stamp));
    assert_true(holds_in_child(set_and_fork, &stamp));
}

static struct fork_stamp *set_by_handler;

static void set_in_child(void)
{
    if (set_by_handler != NULL) {
        fork_stamp_set(set_by_handler);
    }
}

/* Like a program that makes the child's client in a fork handler of its own. */
static void test_earlier_handler_sets_a_stamp(void **state)
{
    (void)state;
    struct fork_stamp stamp;
    assert_true(fork_stamp_init(&stamp));
    set_by_handler = &stamp;
    assert_true(holds_in_child(is_set, set_by_handler));
    set_by_handler = NULL;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_stamp_is_clear_in_a_child),
        cmocka_unit_test(test_child_sets_the_stamp_for_itself),
        cmocka_unit_test(test_earlier_handler_sets_a_stamp),
    };
    if (pthread_atfork(/* prepare= */ NULL, /* parent= */ NULL, set_in_child) != 0) {
        return 1;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
