/* SPDX-License-Identifier: Apache-2.0
 *
 * test_paused.c -- what a program learns right after its machine was paused.
 */
#include "libclient/shared/clock/pauses.h"
#include "libclient/shared/clock/steady.h"
#include "tests/unit/libclient/driver/server.h"

#include <sys/syscall.h>
#include <sys/timerfd.h>

#define F "/ls/local/f"

static atomic_uint paused_ms; /* Not noticed yet. */

/* Replaces the library's function. */
uint64_t pauses_look_ms(struct pauses *p)
{
    p->last.ns = steady_ns();
    return atomic_exchange(&paused_ms, 0);
}

static atomic_bool timers_off;

/* Replaces the C library's function.  With `timers_off`, only a timer that is due expires. */
int timerfd_settime(int fd, int flags, const struct itimerspec *when, struct itimerspec *ret_old)
{
    const struct itimerspec never = {.it_value = {.tv_sec = 0}};
    const bool is_due = when->it_value.tv_sec == 0 && when->it_value.tv_nsec <= 1000000;
    return (int)syscall(SYS_timerfd_settime, fd, flags, timers_off && !is_due ? &never : when,
                        ret_old);
}

struct result {
    int times;
    struct lockd_lock *lock;
};

static void on_done(void *context, const struct lockd_answer *answer)
{
    struct result *r = context;
    assert_int_equal(answer->rc, LOCKD_OK);
    r->lock = answer->lock;
    r->times++;
}

static void process(struct lockd_client *client)
{
    struct pollfd ready = {.fd = lockd_fd(client), .events = lockd_events(client)};
    poll(&ready, 1, lockd_timeout_ms(client));
    lockd_process(client);
}

static void process_until_done(struct lockd_client *client, const struct result *r)
{
    while (r->times == 0) {
        process(client);
    }
}

/* No thread drives the client, so each call itself must notice the pause. */
static void each_call_notices_the_pause(void **state)
{
    (void)state;
    struct server s;
    server_start(&s);
    s.cache_ms = 3000;
    struct lockd_client *client = client_of(&s, "127.0.0.1");
    const struct lockd_session_options caching = {.size = sizeof caching, .cache = true};
    struct lockd_session *session = NULL;
    struct lockd_lock *lock = NULL;
    struct result opened = {.times = 0}, held = {.times = 0}, read = {.times = 0};
    assert_int_equal(
        lockd_session_open_async(client, &caching, 5000, on_done, &opened, &session), LOCKD_OK);
    process_until_done(client, &opened);
    assert_int_equal(
        lockd_acquire_async(session, "/ls/local/l", NULL, 5000, on_done, &held, &lock),
        LOCKD_OK);
    process_until_done(client, &held);
    const struct lockd_read_options cached = {.size = sizeof cached, .session = session};
    assert_int_equal(lockd_get_async(client, F, &cached, 5000, on_done, &read), LOCKD_OK);
    process_until_done(client, &read);

    for (int i = 0; i < 4; i++) {
        assert_true(lockd_lock_valid_for_ms(lock) > 5000);
        assert_int_equal(lockd_get(client, F, &cached, 5000, NULL), LOCKD_OK);
        paused_ms = 20000;
        switch (i) {
        case 0:
            assert_int_equal(lockd_lock_valid_for_ms(lock), 0);
            break;
        case 1:
            assert_int_equal(lockd_session_valid_for_ms(session), 0);
            break;
        case 2:
            assert_int_equal(lockd_session_state(session), LOCKD_JEOPARDY);
            break;
        default: /* Not answered from the cache, and no thread could fetch it. */
            assert_int_equal(lockd_get(client, F, &cached, 5000, NULL), LOCKD_E_INVALID);
            break;
        }
        assert_true(lockd_lock_held(lock));
        while (lockd_session_state(session) != LOCKD_SAFE) {
            process(client);
        }
    }
    lockd_client_free(client);
    server_stop(&s);
}

/* The KeepAlive is sent at once, by the client's thread, which no timer wakes. */
static void the_thread_renews_the_lease(void **state)
{
    (void)state;
    struct server s;
    server_start(&s);
    timers_off = true;
    struct lockd_client *client = client_of(&s, "127.0.0.1");
    struct lockd_session *session = NULL;
    assert_int_equal(lockd_client_start(client), LOCKD_OK);
    assert_int_equal(lockd_session_open(client, NULL, 5000, &session), LOCKD_OK);
    usleep(100 * 1000); /* Until the thread waits. */
    paused_ms = 20000;
    assert_int_equal(lockd_session_valid_for_ms(session), 0);
    while (lockd_session_state(session) != LOCKD_SAFE) {
        usleep(1000);
    }
    assert_true(lockd_session_valid_for_ms(session) > 0);
    lockd_client_free(client);
    server_stop(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_call_notices_the_pause),
        cmocka_unit_test(the_thread_renews_the_lease),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
