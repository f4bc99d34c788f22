/* SPDX-License-Identifier: Apache-2.0
 *
 * test_callbacks.c -- watches, handles and elections through the public API, against the server
 * in server.h.
 */
#include "tests/unit/libclient/driver/server.h"

static void *put_soon(void *context)
{
    await_blocking_call(context);
    assert_int_equal(lockd_put(context, NULL, "/ls/local/f", "x", 1, LOCKD_ANY, 5000, NULL),
                     LOCKD_OK);
    return NULL;
}

static void test_watch_next(void **state)
{
    (void)state;
    struct server s;
    pthread_t thread;
    struct lockd_watch *watch = NULL;
    struct lockd_event *event = NULL;
    server_start(&s);
    struct lockd_client *client = client_of(&s, "127.0.0.1");
    assert_int_equal(lockd_client_start(client), LOCKD_OK);
    assert_int_equal(lockd_watch(client, "/ls/local/f", NULL, 5000, &watch), LOCKD_OK);
    assert_true(lockd_watch_current(watch));
    assert_string_equal(lockd_watch_name(watch), "/ls/local/f");
    assert_ptr_equal(lockd_watch_after(client, NULL), watch);
    assert_int_equal(lockd_watch_next(watch, 20, &event), LOCKD_E_TIMEOUT);
    for (uint64_t i = 1; i <= 2; i++) { /* The event arrives during the wait. */
        assert_int_equal(pthread_create(&thread, NULL, put_soon, client), 0);
        assert_int_equal(lockd_watch_next(watch, 5000, &event), LOCKD_OK);
        assert_int_equal(event->change, LOCKD_WRITTEN);
        assert_int_equal(event->revision, 100 + i);
        assert_string_equal(event->content, "x");
        lockd_event_free(event);
        pthread_join(thread, NULL);
    }
    assert_int_equal(lockd_watch_revision(watch), 102);
    lockd_watch_free(watch);
    lockd_client_free(client);
    server_stop(&s);
}

/* Puts the file, and returns how many events the watch then has. */
static int put_and_take(struct lockd_client *client, struct lockd_watch *watch, int puts)
{
    struct lockd_event *event = NULL;
    int taken = 0;
    for (int i = 0; i < puts; i++) {
        assert_int_equal(lockd_put(client, NULL, "/ls/local/f", "x", 1, LOCKD_ANY, 5000, NULL),
                         LOCKD_OK);
    }
    while (lockd_watch_next(watch, 0, &event) == LOCKD_OK) {
        lockd_event_free(event);
        taken++;
    }
    return taken;
}

static void count_ready(void *context, struct lockd_watch *watch)
{
    assert_non_null(watch);
    __atomic_add_fetch((int *)context, 1, __ATOMIC_SEQ_CST);
}

/* Called once for any number of events, until the program has taken them. */
static void test_watch_ready(void **state)
{
    (void)state;
    struct server s;
    struct lockd_watch *watch = NULL;
    int calls = 0;
    const struct lockd_watch_options options = {
        .size = sizeof options, .ready = count_ready, .context = &calls};
    server_start(&s);
    struct lockd_client *client = client_of(&s, "127.0.0.1");
    assert_int_equal(lockd_client_start(client), LOCKD_OK);
    assert_int_equal(lockd_watch(client, "/ls/local/f", &options, 5000, &watch), LOCKD_OK);
    assert_int_equal(put_and_take(client, watch, /* puts= */ 0), 0);
    assert_int_equal(__atomic_load_n(&calls, __ATOMIC_SEQ_CST), 0);
    assert_int_equal(put_and_take(client, watch, /* puts= */ 3), 3);
    assert_int_equal(__atomic_load_n(&calls, __ATOMIC_SEQ_CST), 1);
    assert_int_equal(put_and_take(client, watch, /* puts= */ 1), 1);
    lockd_watch_free(watch); /* Waits for a callback that still runs. */
    assert_int_equal(__atomic_load_n(&calls, __ATOMIC_SEQ_CST), 2);
    lockd_client_free(client);
    server_stop(&s);
}

static void keep(void *context, const struct lockd_answer *answer)
{
    *(struct lockd_answer **)context = lockd_answer_keep(answer);
}

static void test_answer_keep(void **state)
{
    (void)state;
    struct server s;
    struct lockd_answer *kept = NULL;
    server_start(&s);
    struct lockd_client *client = client_of(&s, "127.0.0.1");
    assert_int_equal(lockd_put(client, NULL, "/ls/local/f", "x", 1, LOCKD_ANY, 5000, NULL),
                     LOCKD_E_INVALID); /* Without a thread, only asynchronous calls work. */
    assert_int_equal(lockd_get_async(client, "/ls/local/f", NULL, 5000, keep, &kept), LOCKD_OK);
    while (kept == NULL) {
        lockd_process(client);
    }
    lockd_client_free(client);
    server_stop(&s);
    assert_int_equal(kept->rc, LOCKD_OK);
    assert_int_equal(strlen(kept->content), kept->content_size);
    lockd_answer_free(kept);
}

struct next {
    struct lockd_observer *observer;
    enum lockd_rc rc;
};

static void *wait_for_leader(void *context)
{
    struct next *n = context;
    struct lockd_leader *leader = NULL;
    n->rc = lockd_observer_next(n->observer, LOCKD_FOR_EVER, &leader);
    return NULL;
}

static void test_handles_and_elections(void **state)
{
    (void)state;
    struct server s;
    pthread_t thread;
    struct lockd_session *session = NULL;
    struct lockd_handle *handle = NULL;
    struct lockd_lock *lock = NULL;
    struct lockd_leader *leader = NULL;
    struct lockd_answer *answer = NULL;
    struct next n = {.rc = LOCKD_OK};
    bool valid = false;
    server_start(&s);
    struct lockd_client *client = client_of(&s, "127.0.0.1");
    assert_int_equal(lockd_client_start(client), LOCKD_OK);
    assert_int_equal(lockd_session_open(client, NULL, 5000, &session), LOCKD_OK);

    const struct lockd_open_options options = {
        .size = sizeof options, .create = LOCKD_FILE, .ephemeral = true};
    assert_int_equal(lockd_open(session, "/ls/local/f", &options, 5000, &handle), LOCKD_OK);
    assert_int_equal(lockd_handle_instance(handle), 7);
    assert_ptr_equal(lockd_handle_next(session, NULL), handle);
    assert_int_equal(lockd_handle_put(handle, "x", 1, LOCKD_ANY, 5000, NULL), LOCKD_OK);
    assert_int_equal(lockd_handle_get(handle, NULL, 5000, &answer), LOCKD_OK);
    assert_string_equal(answer->content, "hello");
    assert_int_equal(answer->stat.lock_token, 7);
    lockd_answer_free(answer);
    assert_int_equal(lockd_close(handle, 5000), LOCKD_OK);
    lockd_handle_free(handle);

    assert_int_equal(lockd_campaign(session, "/ls/local/f", "me", 2, NULL, 5000, &lock),
                     LOCKD_OK);
    assert_true(lockd_lock_held(lock));
    assert_int_equal(lockd_check(client, lockd_lock_sequencer(lock), 5000, &valid), LOCKD_OK);
    assert_true(valid);
    assert_int_equal(lockd_check(client, "nonsense", 5000, &valid), LOCKD_E_INVALID);
    assert_int_equal(lockd_proclaim(lock, "still me", 8, 5000), LOCKD_OK);

    assert_int_equal(lockd_observe(client, "/ls/local/f", NULL, NULL, &n.observer), LOCKD_OK);
    assert_int_equal(lockd_observer_next(n.observer, 5000, &leader), LOCKD_OK);
    assert_int_equal(leader->token, 7);
    assert_string_equal(leader->value, "hello");
    lockd_leader_free(leader);
    assert_int_equal(lockd_observer_next(n.observer, 0, &leader), LOCKD_E_TIMEOUT);
    assert_int_equal(lockd_resign(lock, 5000), LOCKD_OK);
    lockd_lock_free(lock);

    /* Freeing the client ends the wait. */
    assert_int_equal(pthread_create(&thread, NULL, wait_for_leader, &n), 0);
    await_blocking_call(client);
    lockd_client_free(client);
    pthread_join(thread, NULL);
    assert_int_equal(n.rc, LOCKD_E_CLOSED);
    server_stop(&s);
}

struct backlog {
    unsigned done, done_at_warning;
    bool is_warned;
};

static void dawdle(void *context, const struct lockd_answer *answer)
{
    struct backlog *b = context;
    (void)answer;
    b->done++;
    if (!__atomic_load_n(&b->is_warned, __ATOMIC_SEQ_CST)) {
        usleep(25 * 1000);
    }
}

static void note_warning(void *context, struct lockd_session *session, enum lockd_state state)
{
    struct backlog *b = context;
    (void)session;
    if (state != LOCKD_SAFE && !b->is_warned) {
        b->done_at_warning = b->done;
        __atomic_store_n(&b->is_warned, true, __ATOMIC_SEQ_CST);
    }
}

static void test_a_bad_state_overtakes_a_backlog(void **state)
{
    (void)state;
    enum { PUTS = 1000 };
    struct server s;
    struct backlog b = {.done = 0};
    struct lockd_session *session = NULL;
    struct lockd_lock *lock = NULL;
    const struct lockd_session_options options = {
        .size = sizeof options, .lease_ms = 2000, .changed = note_warning, .context = &b};
    server_start(&s);
    struct lockd_client *client = client_of(&s, "127.0.0.1");
    assert_int_equal(lockd_client_start(client), LOCKD_OK);
    assert_int_equal(lockd_session_open(client, &options, 5000, &session), LOCKD_OK);
    assert_int_equal(lockd_acquire(session, "/ls/local/l", NULL, 5000, &lock), LOCKD_OK);
    server_stop(&s);
    for (int i = 0; i < PUTS; i++) { /* They all time out at once. */
        assert_int_equal(
            lockd_put_async(client, NULL, "/ls/local/f", "x", 1, LOCKD_ANY, 1, dawdle, &b),
            LOCKD_OK);
    }
    while (!__atomic_load_n(&b.is_warned, __ATOMIC_SEQ_CST)) {
        usleep(1000);
    }
    lockd_client_free(client);
    assert_in_range(b.done_at_warning, 0, PUTS - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_watch_next),
        cmocka_unit_test(test_watch_ready),
        cmocka_unit_test(test_answer_keep),
        cmocka_unit_test(test_handles_and_elections),
        cmocka_unit_test(test_a_bad_state_overtakes_a_backlog),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
