/* SPDX-License-Identifier: Apache-2.0
 *
 * test_txn.c -- writes with options and transactions through the public API: arguments, structs
 * of other releases, callbacks and locks.
 */
#include "tests/unit/libclient/driver/server.h"

#define OP(...) ((struct lockd_op){.size = sizeof(struct lockd_op), __VA_ARGS__})
#define IF(...) ((struct lockd_condition){.size = sizeof(struct lockd_condition), __VA_ARGS__})
#define F "/ls/local/f"

static const char held[] = "/ls/local/l:exclusive:7";

/* A client with a session, and with a lock that it holds. */
struct world {
    struct server server;
    struct lockd_client *client;
    struct lockd_session *session;
    struct lockd_lock *lock;
};

static void world_begin(struct world *w)
{
    server_start(&w->server);
    w->client = client_of(&w->server, "127.0.0.1");
    assert_int_equal(lockd_client_start(w->client), LOCKD_OK);
    assert_int_equal(lockd_session_open(w->client, NULL, 5000, &w->session), LOCKD_OK);
    assert_int_equal(lockd_acquire(w->session, "/ls/local/l", NULL, 5000, &w->lock), LOCKD_OK);
}

static void world_end(struct world *w)
{
    lockd_client_free(w->client);
    server_stop(&w->server);
}

static void must_not_run(void *context, const struct lockd_answer *answer)
{
    (void)context;
    fail_msg("the callback of a refused call runs: %s", lockd_strerror(answer->rc));
}

/* ----------------------------------------------------------------- arguments */

static void assert_write(struct world *w, const struct lockd_op *op, enum lockd_rc rc)
{
    struct lockd_answer *answer = (struct lockd_answer *)&answer;
    assert_int_equal(lockd_write(w->client, w->session, op, 5000, &answer), rc);
    if (rc == LOCKD_OK) {
        assert_non_null(answer);
    } else {
        assert_null(answer);
        assert_int_equal(lockd_write_async(w->client, w->session, op, 5000, must_not_run, NULL),
                         rc);
    }
    lockd_answer_free(answer);
}

static void test_operations(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    const struct lockd_acl acl = {.read = "team"};
    const struct lockd_op right[] = {
        OP(.type = LOCKD_PUT, .name = F),
        OP(.type = LOCKD_PUT, .name = F, .kind = LOCKD_FILE, .ttl_ms = 1000),
        OP(.type = LOCKD_PUT, .name = F, .ttl_ms = LOCKD_FOR_EVER),
        OP(.type = LOCKD_PUT, .name = F, .generation_given = true),
        OP(.type = LOCKD_PUT, .name = F, .if_generation = LOCKD_ANY),
        OP(.type = LOCKD_PUT, .name = F, .kind = LOCKD_DIRECTORY, .content = "x"),
        OP(.type = LOCKD_PUT, .name = F, .if_lock = w.lock),
        OP(.type = LOCKD_PUT, .name = F, .if_held = held),
        OP(.type = LOCKD_CREATE, .name = F, .sequential = true, .ttl_ms = 1000),
        OP(.type = LOCKD_CREATE, .name = F, .kind = LOCKD_DIRECTORY, .if_lock = w.lock),
        OP(.type = LOCKD_CREATE, .name = F, .content = "x", .content_size = 1),
        OP(.type = LOCKD_DELETE, .name = F, .if_instance = 7, .if_lock = w.lock),
        OP(.type = LOCKD_SET_ACL, .name = F, .acl = &acl, .if_held = held),
    };
    const struct lockd_op wrong[] = {
        OP(.name = F),
        OP(.type = (enum lockd_op_type)6, .name = F),
        OP(.type = (enum lockd_op_type) - 1, .name = F),
        OP(.type = LOCKD_GET, .name = F), /* Only in a transaction. */
        OP(.type = LOCKD_PUT),
        OP(.type = LOCKD_PUT, .name = F, .content_size = 1),
        OP(.type = LOCKD_PUT, .name = F, .kind = (enum lockd_kind)3),
        OP(.type = LOCKD_PUT, .name = F, .if_generation = 7), /* Without generation_given. */
        OP(.type = LOCKD_PUT, .name = F, .generation_given = true,
           .if_generation = UINT64_C(1) << 53),
        OP(.type = LOCKD_PUT, .name = F, .if_instance = LOCKD_ANY),
        OP(.type = LOCKD_PUT, .name = F, .ttl_ms = 999),
        OP(.type = LOCKD_PUT, .name = F, .ttl_ms = -2),
        OP(.type = LOCKD_PUT, .name = F, .ttl_ms = INT64_MAX),
        OP(.type = LOCKD_PUT, .name = F, .ttl_ms = 1000, .kind = LOCKD_DIRECTORY),
        OP(.type = LOCKD_PUT, .name = F, .sequential = true),
        OP(.type = LOCKD_PUT, .name = F, .acl = &acl),
        OP(.type = LOCKD_PUT, .name = F, .if_lock = w.lock, .if_held = held),
        OP(.type = LOCKD_PUT, .name = F, .if_held = ""),
        OP(.type = LOCKD_PUT, .name = F, .if_held = "/ls/local/l"),
        OP(.type = LOCKD_PUT, .name = F, .if_held = "/ls/local/l:exclusive:0"),
        OP(.type = LOCKD_CREATE, .name = F, .generation_given = true),
        OP(.type = LOCKD_CREATE, .name = F, .if_instance = 7),
        OP(.type = LOCKD_DELETE, .name = F, .content = "x", .content_size = 1),
        OP(.type = LOCKD_DELETE, .name = F, .kind = LOCKD_FILE),
        OP(.type = LOCKD_DELETE, .name = F, .ttl_ms = 1000),
        OP(.type = LOCKD_SET_ACL, .name = F),
        OP(.type = LOCKD_SET_ACL, .name = F, .acl = &acl, .content = "x"),
        {.size = 0, .type = LOCKD_PUT, .name = F},
    };
    for (size_t i = 0; i < sizeof right / sizeof *right; i++) {
        assert_write(&w, &right[i], LOCKD_OK);
    }
    const int puts = w.server.puts;
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        assert_write(&w, &wrong[i], LOCKD_E_INVALID);
    }
    assert_write(&w, NULL, LOCKD_E_INVALID);
    assert_write(&w, &OP(.type = LOCKD_PUT, .name = "/ls/\xff"), LOCKD_E_BAD_NAME);
    assert_int_equal(w.server.puts, puts);
    world_end(&w);
}

static void assert_commit(struct world *w, const struct lockd_txn *txn, enum lockd_rc rc)
{
    struct lockd_answer *answer = NULL;
    const int commits = w->server.commits;
    assert_int_equal(lockd_commit(w->client, w->session, txn, 5000, &answer), rc);
    if (rc == LOCKD_OK) {
        assert_true(answer->succeeded);
        assert_int_equal(answer->results_count, txn->then_count);
    } else {
        assert_null(answer);
        assert_int_equal(
            lockd_commit_async(w->client, w->session, txn, 5000, must_not_run, NULL), rc);
    }
    lockd_answer_free(answer);
    assert_int_equal(w->server.commits, commits + (rc == LOCKD_OK ? 1 : 0));
}

static void test_conditions(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    const struct lockd_condition right[] = {
        IF(.test = LOCKD_IF_EXISTS, .name = F),
        IF(.test = LOCKD_IF_MISSING, .name = F),
        IF(.test = LOCKD_IF_GENERATION, .name = F),
        IF(.test = LOCKD_IF_INSTANCE, .name = F, .number = 7),
        IF(.test = LOCKD_IF_CONTENT, .name = F),
        IF(.test = LOCKD_IF_CONTENT, .name = F, .content = "\0", .content_size = 1),
        IF(.test = LOCKD_IF_LOCKED, .name = F),
        IF(.test = LOCKD_IF_FREE, .name = F),
        IF(.test = LOCKD_IF_HELD, .name = held),
        IF(.test = LOCKD_IF_LOCK, .lock = w.lock),
    };
    const struct lockd_condition wrong[] = {
        IF(.name = F),
        IF(.test = (enum lockd_test)10, .name = F),
        IF(.test = (enum lockd_test) - 1, .name = F),
        IF(.test = LOCKD_IF_EXISTS),
        IF(.test = LOCKD_IF_EXISTS, .name = F, .number = 1),
        IF(.test = LOCKD_IF_EXISTS, .name = F, .content = "x", .content_size = 1),
        IF(.test = LOCKD_IF_EXISTS, .name = F, .lock = w.lock),
        IF(.test = LOCKD_IF_GENERATION, .name = F, .number = LOCKD_ANY),
        IF(.test = LOCKD_IF_INSTANCE, .name = F),
        IF(.test = LOCKD_IF_CONTENT, .name = F, .content_size = 1),
        IF(.test = LOCKD_IF_HELD, .name = F),
        IF(.test = LOCKD_IF_HELD, .name = "/ls/local/l:exclusive:0"),
        IF(.test = LOCKD_IF_HELD, .lock = w.lock),
        IF(.test = LOCKD_IF_LOCK),
        IF(.test = LOCKD_IF_LOCK, .name = F, .lock = w.lock),
        {.size = 7, .test = LOCKD_IF_EXISTS, .name = F},
    };
    const struct lockd_op get = OP(.type = LOCKD_GET, .name = F);
    struct lockd_txn txn = {.size = sizeof txn,
                            .conditions = right,
                            .conditions_count = sizeof right / sizeof *right,
                            .then = &get,
                            .then_count = 1};
    assert_commit(&w, &txn, LOCKD_OK);
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        txn.conditions = &wrong[i];
        txn.conditions_count = 1;
        assert_commit(&w, &txn, LOCKD_E_INVALID);
    }
    world_end(&w);
}

static void test_transactions(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    struct lockd_op ops[LEASE_TXN_MAX + 1];
    for (size_t i = 0; i < sizeof ops / sizeof *ops; i++) {
        ops[i] = OP(.type = LOCKD_GET, .name = F);
    }
    const struct lockd_condition exists = IF(.test = LOCKD_IF_EXISTS, .name = F);
    const struct {
        struct lockd_txn txn;
        enum lockd_rc rc;
    } cases[] = {
        {{.then = ops, .then_count = 1}, LOCKD_OK},
        {{.then = ops, .then_count = LEASE_TXN_MAX}, LOCKD_OK},
        {{.then = ops, .then_count = LEASE_TXN_MAX + 1}, LOCKD_E_INVALID},
        {{.then = ops, .then_count = SIZE_MAX}, LOCKD_E_INVALID},
        {{.then = ops, .then_count = 100, .otherwise = ops, .otherwise_count = 28}, LOCKD_OK},
        {{.then = ops, .then_count = 100, .otherwise = ops, .otherwise_count = 29},
         LOCKD_E_INVALID},
        {{.conditions = &exists, .conditions_count = 1, .then = ops, .then_count = 128},
         LOCKD_E_INVALID},
        {{.conditions = &exists, .conditions_count = 1}, LOCKD_E_INVALID},
        {{.then = NULL}, LOCKD_E_INVALID},
        {{.then_count = 1}, LOCKD_E_INVALID},
        {{.then = ops, .then_count = 1, .otherwise_count = 1}, LOCKD_E_INVALID},
        {{.then = ops, .then_count = 1, .conditions_count = 1}, LOCKD_E_INVALID},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct lockd_txn txn = cases[i].txn;
        txn.size = sizeof txn;
        assert_commit(&w, &txn, cases[i].rc);
    }
    assert_commit(&w, NULL, LOCKD_E_INVALID);
    const struct lockd_txn without_size = {.then = ops, .then_count = 1};
    assert_commit(&w, &without_size, LOCKD_E_INVALID);
    world_end(&w);
}

/* ------------------------------------------------- programs of other releases */

/* A program may have been compiled with a header in which these structs have fewer members, or
 * more. */
static void test_strides(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    static const size_t strides[] = {
        offsetof(struct lockd_op, if_lock), /* Shorter. */
        sizeof(struct lockd_op) + 24,       /* Longer. */
    };
    for (size_t i = 0; i < sizeof strides / sizeof *strides; i++) {
        const size_t stride = strides[i];
        char ops[3 * (sizeof(struct lockd_op) + 24)];
        memset(ops, 0xff, sizeof ops);
        for (size_t j = 0; j < 3; j++) {
            struct lockd_op op = OP(.type = LOCKD_GET, .name = F);
            op.size = stride;
            memcpy(ops + j * stride, &op, stride < sizeof op ? stride : sizeof op);
        }
        const struct lockd_txn txn = {
            .size = sizeof txn, .then = (const struct lockd_op *)ops, .then_count = 3};
        assert_commit(&w, &txn, LOCKD_OK);
        const size_t other = stride + 8;
        memcpy(ops + 2 * stride, &other, sizeof other);
        assert_commit(&w, &txn, LOCKD_E_INVALID);
    }
    world_end(&w);
}

/* The struct of the first release has padding at its end, which its programs leave as it is. */
static void test_first_lock_options(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    struct {
        size_t size;
        enum lockd_mode mode;
        bool create;
        uint32_t delay_ms;
    } first;
    memset(&first, 0xff, sizeof first);
    first.size = sizeof first;
    first.mode = LOCKD_SHARED;
    first.create = false;
    first.delay_ms = 0;
    struct lockd_lock_options options;
    memset(&options, 0xff, sizeof options);
    memcpy(&options, &first, sizeof first);
    struct lockd_lock *lock = NULL;
    assert_int_equal(lockd_acquire(w.session, "/ls/local/m", &options, 5000, &lock), LOCKD_OK);
    assert_int_equal(w.server.places, 0);
    options = (struct lockd_lock_options){.size = sizeof options, .places = 3};
    assert_int_equal(lockd_acquire(w.session, "/ls/local/n", &options, 5000, &lock), LOCKD_OK);
    assert_int_equal(w.server.places, 3);
    world_end(&w);
}

/* ------------------------------------------------------------------- callbacks */

struct pipeline {
    struct lockd_client *client;
    struct lockd_answer *kept;
    atomic_int steps;
};

static void on_committed(void *context, const struct lockd_answer *answer)
{
    struct pipeline *p = context;
    assert_int_equal(answer->rc, LOCKD_OK);
    assert_string_equal(answer->results[0]->content, "hello");
    p->kept = lockd_answer_keep(answer);
    p->steps++;
}

static void on_written(void *context, const struct lockd_answer *answer)
{
    struct pipeline *p = context;
    const struct lockd_op get = OP(.type = LOCKD_GET, .name = F);
    const struct lockd_txn txn = {.size = sizeof txn, .then = &get, .then_count = 1};
    assert_int_equal(answer->rc, LOCKD_OK);
    assert_int_equal(lockd_commit(p->client, NULL, &txn, 5000, NULL), LOCKD_E_INVALID);
    assert_int_equal(lockd_commit_async(p->client, NULL, &txn, 5000, on_committed, p),
                     LOCKD_OK);
    p->steps++;
}

static void test_callbacks(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    struct pipeline p = {.client = w.client};
    const struct lockd_op put = OP(.type = LOCKD_PUT, .name = F);
    assert_int_equal(lockd_write_async(w.client, w.session, &put, 5000, on_written, &p),
                     LOCKD_OK);
    for (int i = 0; i < 5000 && p.steps < 2; i++) {
        usleep(1000);
    }
    assert_int_equal(p.steps, 2);
    world_end(&w);
    assert_string_equal(p.kept->results[0]->content, "hello"); /* Also after the client. */
    lockd_answer_free(p.kept);
}

/* ----------------------------------------------------------------------- locks */

static void test_lock_lost(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    const struct lockd_op put = OP(.type = LOCKD_PUT, .name = F, .if_lock = w.lock);
    const struct lockd_condition condition = IF(.test = LOCKD_IF_LOCK, .lock = w.lock);
    const struct lockd_txn txn = {.size = sizeof txn,
                                  .conditions = &condition,
                                  .conditions_count = 1,
                                  .then = &put,
                                  .then_count = 1};
    assert_write(&w, &put, LOCKD_OK);
    assert_commit(&w, &txn, LOCKD_OK);

    struct lockd_client *other = client_of(&w.server, "127.0.0.1");
    assert_int_equal(lockd_write_async(other, NULL, &put, 5000, must_not_run, NULL),
                     LOCKD_E_INVALID);
    assert_int_equal(lockd_write_async(other, w.session, &OP(.type = LOCKD_PUT, .name = F),
                                       5000, must_not_run, NULL),
                     LOCKD_E_INVALID);
    lockd_client_free(other);

    assert_int_equal(lockd_release(w.lock, 5000), LOCKD_OK);
    const int puts = w.server.puts;
    assert_write(&w, &put, LOCKD_E_NOT_HELD);
    assert_commit(&w, &txn, LOCKD_E_NOT_HELD);
    assert_int_equal(w.server.puts, puts);
    world_end(&w);
}

/* --------------------------------------------------------- the owner of a lock */

static void *delete_locked(void *context)
{
    const struct world *w = context;
    (void)lockd_delete(w->client, w->session, "/ls/local/l", LOCKD_ANY, 5000, NULL);
    return NULL;
}

static void *acquire_again(void *context)
{
    struct world *w = context;
    lockd_lock_free(w->lock);
    (void)lockd_acquire(w->session, "/ls/local/l", NULL, 5000, &w->lock);
    return NULL;
}

static void on_a_thread(void *(*function)(void *), struct world *w)
{
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, function, w), 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
}

static void delete_in_callback(void *context, const struct lockd_answer *answer)
{
    const struct world *w = context;
    (void)answer;
    (void)lockd_delete_async(w->client, w->session, "/ls/local/l", LOCKD_ANY, 5000, NULL, NULL);
}

static void test_owner(void **state)
{
    (void)state;
    struct world w;
    world_begin(&w);
    on_a_thread(delete_locked, &w);
    assert_true(lockd_lock_held(w.lock));
    assert_int_equal(lockd_get_async(w.client, F, NULL, 5000, delete_in_callback, &w),
                     LOCKD_OK);
    assert_int_equal(lockd_get(w.client, F, NULL, 5000, NULL),
                     LOCKD_OK); /* After the callback. */
    assert_int_equal(lockd_lock_valid_for_ms(w.lock), 0);

    on_a_thread(acquire_again, &w);
    on_a_thread(delete_locked, &w); /* It probably has the same pthread_t. */
    assert_true(lockd_lock_held(w.lock));

    const struct lockd_lock_options options = {.size = sizeof options, .owner = &w};
    assert_int_equal(lockd_acquire(w.session, F, &options, 5000, &w.lock), LOCKD_OK);
    assert_write(&w, &OP(.type = LOCKD_DELETE, .name = F), LOCKD_OK);
    assert_true(lockd_lock_held(w.lock));
    assert_write(&w, &OP(.type = LOCKD_DELETE, .name = F, .owner = &w), LOCKD_OK);
    assert_false(lockd_lock_held(w.lock));
    world_end(&w);
}

static void keep_warning(void *context, enum lockd_severity severity, const char *text)
{
    if (severity == LOCKD_WARNING) {
        snprintf(context, 256, "%s", text);
    }
}

static void test_limits_are_logged(void **state)
{
    char warning[256] = "";
    struct lockd_client *client = NULL;
    struct lockd_session *session = NULL;
    const struct lockd_client_options options = {
        .size = sizeof options, .log = keep_warning, .log_context = warning};
    const struct lockd_op op = OP(.type = LOCKD_PUT, .name = F, .ttl_ms = INT64_MAX);
    const struct lockd_txn txn = {
        .size = sizeof txn, .then = &op, .then_count = SIZE_MAX, .otherwise_count = 2};
    const struct lockd_session_options lease = {.size = sizeof lease, .lease_ms = 60001};
    (void)state;
    assert_int_equal(lockd_client_new(&options, &client), LOCKD_OK);
    assert_int_equal(lockd_write_async(client, NULL, &op, 1, must_not_run, NULL),
                     LOCKD_E_INVALID);
    lockd_process(client);
    assert_non_null(strstr(warning, "315360000000"));
    assert_int_equal(lockd_commit_async(client, NULL, &txn, 1, must_not_run, NULL),
                     LOCKD_E_INVALID);
    lockd_process(client);
    assert_non_null(strstr(warning, "at most 128"));
    assert_int_equal(lockd_session_open_async(client, &lease, 1, must_not_run, NULL, &session),
                     LOCKD_E_INVALID);
    lockd_process(client);
    assert_non_null(strstr(warning, "to 60000"));
    lockd_client_free(client);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_operations),         cmocka_unit_test(test_conditions),
        cmocka_unit_test(test_transactions),       cmocka_unit_test(test_strides),
        cmocka_unit_test(test_first_lock_options), cmocka_unit_test(test_callbacks),
        cmocka_unit_test(test_lock_lost),          cmocka_unit_test(test_owner),
        cmocka_unit_test(test_limits_are_logged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
