/* SPDX-License-Identifier: Apache-2.0
 *
 * test_fork_gate.c -- what a fork waits for, on a clock that only the tests advance.
 */
#include "libclient/driver/fork_gate.h"

#include "libclient/shared/address/resolve.h"

#include <netdb.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

/* A thread that stays inside until it may leave. */
struct visitor {
    pthread_t thread;
    atomic_bool has_waited, oversleeps, is_inside, may_leave;
};

static struct visitor first, second;
static _Thread_local struct visitor *self;
static void (*while_fork_waits)(void);
static atomic_long seconds;

/* --------------------------------------------- replacements for the C library */

int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    (void)clock;
    *ret_time = (struct timespec){.tv_sec = seconds};
    return 0;
}

int nanosleep(const struct timespec *duration, struct timespec *remaining)
{
    (void)duration;
    (void)remaining;
    if (self != NULL) {
        self->has_waited = true;
        while (self->oversleeps) {
            sched_yield();
        }
    } else {
        while_fork_waits();
    }
    return sched_yield();
}

int pthread_rwlock_timedwrlock(pthread_rwlock_t *lock, const struct timespec *until)
{
    (void)until;
    while (pthread_rwlock_trywrlock(lock) != 0) {
        while_fork_waits();
        sched_yield();
    }
    return 0;
}

static void await(const atomic_bool *condition)
{
    while (!*condition) {
        sched_yield();
    }
}

static void stay(struct visitor *v)
{
    v->is_inside = true;
    await(&v->may_leave);
    v->is_inside = false;
}

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **ret_list)
{
    (void)host;
    (void)port;
    (void)ret_list;
    if ((hints->ai_flags & AI_NUMERICHOST) == 0) {
        stay(&first);
    }
    return EAI_NONAME;
}

/* -------------------------------------------------------------------- helpers */

static void *visit(void *context)
{
    self = context;
    fork_gate_enter();
    stay(self);
    fork_gate_leave();
    return NULL;
}

static void start(struct visitor *v)
{
    *v = (struct visitor){.oversleeps = v->oversleeps};
    assert_int_equal(pthread_create(&v->thread, NULL, visit, v), 0);
}

static void finish(struct visitor *v)
{
    await(&v->is_inside);
    v->may_leave = true;
    assert_int_equal(pthread_join(v->thread, NULL), 0);
}

/* Returns how many visitors the child finds inside.  The child must be able to enter. */
static int inside_at_fork(void (*while_waiting)(void))
{
    int status = -1;
    while_fork_waits = while_waiting;
    const pid_t pid = fork();
    if (pid == 0) {
        while_fork_waits = abort;
        fork_gate_enter();
        fork_gate_leave();
        /* In _exit(), ThreadSanitizer would report the parent's finished threads as leaks. */
        (void)syscall(SYS_exit_group, first.is_inside + second.is_inside);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

/* ---------------------------------------------------------------------- tests */

static void let_first_leave(void)
{
    first.may_leave = true;
}

static void send_second_then_let_first_leave(void)
{
    if (!first.may_leave) {
        start(&second);
        while (!second.has_waited && !second.is_inside) {
            sched_yield();
        }
        assert_false(second.is_inside);
        let_first_leave();
    }
}

static void test_fork_waits_for_threads_inside_and_admits_no_more(void **state)
{
    (void)state;
    start(&first);
    await(&first.is_inside);
    assert_int_equal(inside_at_fork(send_second_then_let_first_leave), 0);
    assert_int_equal(pthread_join(first.thread, NULL), 0);
    finish(&second);
}

static void wake_second(void)
{
    second.may_leave = true;
    second.oversleeps = false;
}

static void test_next_fork_lets_a_waiting_thread_go_first(void **state)
{
    (void)state;
    second.oversleeps = true;
    start(&first);
    await(&first.is_inside);
    assert_int_equal(inside_at_fork(send_second_then_let_first_leave), 0);
    assert_int_equal(pthread_join(first.thread, NULL), 0);
    assert_int_equal(inside_at_fork(wake_second), 0);
    assert_false(second.oversleeps);
    assert_int_equal(pthread_join(second.thread, NULL), 0);
}

static void let_time_pass(void)
{
    seconds++;
}

static void test_fork_does_not_wait_forever(void **state)
{
    (void)state;
    const long before = seconds;
    start(&first);
    await(&first.is_inside);
    assert_int_equal(inside_at_fork(let_time_pass), 1);
    assert_int_equal(seconds - before, FORK_GATE_MS / 1000);
    finish(&first);
}

static void test_fork_does_not_wait_for_its_own_thread(void **state)
{
    (void)state;
    const long before = seconds;
    fork_gate_enter();
    assert_int_equal(inside_at_fork(let_time_pass), 0);
    fork_gate_leave();
    assert_int_equal(seconds, before);
}

static void test_fork_waits_for_a_lookup(void **state)
{
    (void)state;
    struct resolve *lookup = NULL;
    struct addrinfo *list = NULL;
    char why[RESOLVE_ERROR_MAX];
    first = (struct visitor){.may_leave = false};
    assert_false(resolve_begin("cell.test:7400", &lookup, &list, why));
    await(&first.is_inside);
    assert_int_equal(inside_at_fork(let_first_leave), 0);
    resolve_close(lookup);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_fork_waits_for_threads_inside_and_admits_no_more),
        cmocka_unit_test(test_next_fork_lets_a_waiting_thread_go_first),
        cmocka_unit_test(test_fork_does_not_wait_forever),
        cmocka_unit_test(test_fork_does_not_wait_for_its_own_thread),
        cmocka_unit_test(test_fork_waits_for_a_lookup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
