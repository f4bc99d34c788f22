/* SPDX-License-Identifier: Apache-2.0
 *
 * test_invalid.c -- each cause of LOCKD_E_INVALID has a reason that names its argument.
 */
#include "tests/unit/libclient/driver/server.h"

#include "libclient/lockd_fence.h"

#define SIZED(type, ...) (&(struct type){.size = sizeof(struct type), __VA_ARGS__})
#define UNSIZED(type) (&(struct type){.size = 0})
#define OP(...) SIZED(lockd_op, __VA_ARGS__)
#define PUT(...) OP(.type = LOCKD_PUT, .name = F, __VA_ARGS__)
#define IF(...) SIZED(lockd_condition, __VA_ARGS__)
#define F "/ls/local/f"

enum { MS = 5000 };
#define TOO_HIGH (UINT64_C(1) << 53)

/* The call's reason must begin with `prefix` and `beginning`. */
#define REFUSED_IN(prefix, call, beginning)                                                    \
    (invalid_record("", "none"), assert_reason((call), (prefix), (beginning), __LINE__))
#define REFUSED(call, beginning) REFUSED_IN("", call, beginning)

static void assert_reason(enum lockd_rc rc, const char *prefix, const char *beginning, int line)
{
    char expected[INVALID_REASON_MAX];
    snprintf(expected, sizeof expected, "%s%s", prefix, beginning);
    if (rc != LOCKD_E_INVALID || strncmp(lockd_invalid_reason(), expected, strlen(expected)) != 0) {
        fail_msg("line %d: %s: \"%s\" instead of \"%s...\"", line, lockd_strerror(rc),
                 lockd_invalid_reason(), expected);
    }
}

/* Two clients, each with its own server, a session and a lock. */
static struct world {
    struct server server;
    struct lockd_client *client;
    struct lockd_session *session;
    struct lockd_lock *lock;
} worlds[2], *const own = &worlds[0], *const foreign = &worlds[1];

static int begin(void **state)
{
    (void)state;
    for (struct world *w = own; w <= foreign; w++) {
        server_start(&w->server);
        w->client = client_of(&w->server, "127.0.0.1");
        assert_int_equal(lockd_client_start(w->client), LOCKD_OK);
        assert_int_equal(lockd_session_open(w->client, NULL, MS, &w->session), LOCKD_OK);
        assert_int_equal(lockd_acquire(w->session, "/ls/local/l", NULL, MS, &w->lock), LOCKD_OK);
    }
    return 0;
}

static int end(void **state)
{
    (void)state;
    for (struct world *w = own; w <= foreign; w++) {
        lockd_client_free(w->client);
        server_stop(&w->server);
    }
    return 0;
}

static void test_clients_and_sessions(void **state)
{
    (void)state;
    struct lockd_client *c = NULL;
    struct lockd_session *s = NULL;
    REFUSED(lockd_client_new(NULL, NULL), "ret_client must not be NULL");
    REFUSED(lockd_client_new(UNSIZED(lockd_client_options), &c), "options->size");
    REFUSED(lockd_client_new(SIZED(lockd_client_options, .drift_ppm = 500000), &c),
            "options->drift_ppm must be less than 500000");
    REFUSED(lockd_client_start(own->client), "client already has a thread");
    REFUSED(lockd_session_open(own->client, NULL, MS, NULL), "ret_session");
    REFUSED(lockd_session_open_async(own->client, NULL, MS, NULL, NULL, NULL), "ret_session");
    REFUSED(lockd_session_open(own->client, UNSIZED(lockd_session_options), MS, &s),
            "options->size");
    REFUSED(lockd_session_open(own->client, SIZED(lockd_session_options, .lease_ms = 999), MS, &s),
            "options->lease_ms");
    c = client_of(&own->server, "127.0.0.1");
    REFUSED(lockd_get(c, F, NULL, MS, NULL), "client has no thread");
    lockd_client_free(c);
}

static void test_locks(void **state)
{
    (void)state;
    const struct {
        const struct lockd_lock_options *options;
        const char *reason;
    } rows[] = {
        {UNSIZED(lockd_lock_options), "options->size"},
        {SIZED(lockd_lock_options, .delay_ms = 60001), "options->delay_ms"},
        {SIZED(lockd_lock_options, .places = 10001), "options->places"},
        {SIZED(lockd_lock_options, .places = 2, .mode = LOCKD_SHARED), "options->mode must be 0"},
        {SIZED(lockd_lock_options, .mode = (enum lockd_mode)3), "options->mode must be LOCKD_"},
    };
    struct lockd_session *s = own->session;
    struct lockd_lock *l = NULL;
    bool valid;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        REFUSED(lockd_acquire(s, F, rows[i].options, MS, &l), rows[i].reason);
        REFUSED(lockd_acquire_async(s, F, rows[i].options, MS, NULL, NULL, &l), rows[i].reason);
    }
    REFUSED(lockd_acquire(s, NULL, NULL, MS, &l), "name");
    REFUSED(lockd_acquire(s, F, NULL, MS, NULL), "ret_lock");
    REFUSED(lockd_acquire_async(s, F, NULL, MS, NULL, NULL, NULL), "done and ret_lock");
    REFUSED(lockd_campaign(s, F, "", 0, NULL, MS, NULL), "ret_lock");
    REFUSED(lockd_campaign(s, F, NULL, 1, NULL, MS, &l), "value");
    REFUSED(lockd_campaign(s, F, "", 0, SIZED(lockd_lock_options, .places = 2), MS, &l),
            "options->places");
    REFUSED(lockd_campaign(s, F, "", 0, SIZED(lockd_lock_options, .mode = LOCKD_SHARED), MS, &l),
            "options->mode");
    REFUSED(lockd_proclaim(own->lock, NULL, 1, MS), "value");
    REFUSED(lockd_check(own->client, F, MS, &valid), "sequencer");
    REFUSED(lockd_check_async(own->client, NULL, MS, NULL, NULL), "sequencer");
    REFUSED(lockd_check(own->client, lockd_lock_sequencer(own->lock), MS, NULL), "ret_valid");
}

static void test_files(void **state)
{
    (void)state;
    const struct {
        const struct lockd_read_options *options;
        const char *reason;
    } rows[] = {
        {UNSIZED(lockd_read_options), "options->size"},
        {SIZED(lockd_read_options, .level = (enum lockd_level)4), "options->level"},
        {SIZED(lockd_read_options, .max_age_ms = 1), "options->max_age_ms"},
        {SIZED(lockd_read_options, .session = foreign->session), "options->session belongs"},
        {SIZED(lockd_read_options, .session = own->session), "options->session has no cache"},
    };
    struct lockd_client *c = own->client;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        REFUSED(lockd_get(c, F, rows[i].options, MS, NULL), rows[i].reason);
        REFUSED(lockd_stat_node_async(c, F, rows[i].options, MS, NULL, NULL), rows[i].reason);
    }
    REFUSED(lockd_get(c, NULL, NULL, MS, NULL), "name");
    REFUSED(lockd_delete_async(c, NULL, NULL, LOCKD_ANY, MS, NULL, NULL), "name");
    REFUSED(lockd_put(c, NULL, F, NULL, 1, LOCKD_ANY, MS, NULL), "content");
    REFUSED(lockd_put(c, foreign->session, F, "", 0, LOCKD_ANY, MS, NULL), "session belongs");
    REFUSED(lockd_set_acl(c, NULL, F, NULL, LOCKD_ANY, MS, NULL), "acl");
    REFUSED(lockd_set_acl_async(c, NULL, F, NULL, LOCKD_ANY, MS, NULL, NULL), "acl");
}

static void test_operations(void **state)
{
    (void)state;
    const struct {
        const struct lockd_op *op;
        const char *reason;
    } rows[] = {
        {UNSIZED(lockd_op), "size"},
        {OP(.name = F), "type"},
        {OP(.type = LOCKD_PUT), "name"},
        {PUT(.content_size = 1), "content is NULL"},
        {PUT(.kind = (enum lockd_kind)3), "kind must"},
        {PUT(.if_generation = 7), "if_generation requires"},
        {PUT(.generation_given = true, .if_generation = TOO_HIGH), "if_generation must"},
        {PUT(.if_instance = TOO_HIGH), "if_instance must"},
        {PUT(.ttl_ms = 999), "ttl_ms must"},
        {PUT(.ttl_ms = 1000, .kind = LOCKD_DIRECTORY), "ttl_ms is only for a file"},
        {PUT(.if_lock = own->lock, .if_held = ""), "if_lock and if_held are both"},
        {PUT(.if_lock = foreign->lock), "if_lock belongs"},
        {PUT(.if_held = F), "if_held must"},
        {PUT(.sequential = true), "sequential"},
        {PUT(.acl = &(struct lockd_acl){.read = ""}), "acl is only"},
        {PUT(.owner = own), "owner"},
        {OP(.type = LOCKD_SET_ACL, .name = F), "acl must not be NULL"},
        {OP(.type = LOCKD_CREATE, .name = F, .generation_given = true), "if_generation is only"},
        {OP(.type = LOCKD_CREATE, .name = F, .if_instance = 1), "if_instance isn't"},
        {OP(.type = LOCKD_DELETE, .name = F, .kind = LOCKD_FILE), "kind is only"},
        {OP(.type = LOCKD_DELETE, .name = F, .content = ""), "content is only"},
        {OP(.type = LOCKD_DELETE, .name = F, .ttl_ms = 1000), "ttl_ms is only"},
        {OP(.type = LOCKD_DELETE, .name = F, .parents = true), "parents"},
        {OP(.type = LOCKD_GET, .name = F, .if_lock = own->lock), "if_lock and if_held aren't"},
    };
    struct lockd_client *c = own->client;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct lockd_op list[] = {*PUT(), *rows[i].op};
        const struct lockd_txn *txn = SIZED(lockd_txn, .then = list, .then_count = 1,
                                            .otherwise = list, .otherwise_count = 2);
        REFUSED_IN("op->", lockd_write(c, NULL, rows[i].op, MS, NULL), rows[i].reason);
        REFUSED_IN("txn->otherwise[1].", lockd_commit(c, NULL, txn, MS, NULL), rows[i].reason);
    }
    REFUSED(lockd_write(c, NULL, NULL, MS, NULL), "op must not be NULL");
    REFUSED(lockd_write(c, NULL, OP(.type = LOCKD_GET, .name = F), MS, NULL), "op->type");
}

static void test_transactions(void **state)
{
    (void)state;
    const struct {
        const struct lockd_condition *condition;
        const char *reason;
    } rows[] = {
        {UNSIZED(lockd_condition), "size"},
        {IF(.name = F), "test"},
        {IF(.test = LOCKD_IF_EXISTS), "name must not"},
        {IF(.test = LOCKD_IF_LOCK, .name = F), "name must be NULL"},
        {IF(.test = LOCKD_IF_LOCK), "lock must not"},
        {IF(.test = LOCKD_IF_LOCK, .lock = foreign->lock), "lock belongs"},
        {IF(.test = LOCKD_IF_FREE, .name = F, .lock = own->lock), "lock is only"},
        {IF(.test = LOCKD_IF_HELD, .name = F), "name must be NAME:MODE:TOKEN"},
        {IF(.test = LOCKD_IF_FREE, .name = F, .number = 1), "number is only"},
        {IF(.test = LOCKD_IF_INSTANCE, .name = F), "number must"},
        {IF(.test = LOCKD_IF_CONTENT, .name = F, .content_size = 1), "content is NULL"},
        {IF(.test = LOCKD_IF_FREE, .name = F, .content = ""), "content is only"},
    };
    struct lockd_client *c = own->client;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct lockd_txn *txn = SIZED(lockd_txn, .conditions = rows[i].condition,
                                            .conditions_count = 1, .then = PUT(), .then_count = 1);
        REFUSED_IN("txn->conditions[0].", lockd_commit_async(c, NULL, txn, MS, NULL, NULL),
                   rows[i].reason);
    }
    REFUSED(lockd_commit(c, NULL, NULL, MS, NULL), "txn must not be NULL");
    REFUSED(lockd_commit(c, NULL, UNSIZED(lockd_txn), MS, NULL), "txn->size");
    REFUSED(lockd_commit(c, NULL, SIZED(lockd_txn, .then_count = 0), MS, NULL), "txn->then_count");
    REFUSED(lockd_commit(c, NULL, SIZED(lockd_txn, .then_count = 1), MS, NULL),
            "txn->then is NULL");
    REFUSED(lockd_commit(c, NULL, SIZED(lockd_txn, .then_count = 129), MS, NULL),
            "txn must have at most 128");
}

static void test_handles(void **state)
{
    (void)state;
#define OPEN(...) SIZED(lockd_open_options, __VA_ARGS__)
    const struct {
        const struct lockd_open_options *options;
        const char *reason;
    } rows[] = {
        {UNSIZED(lockd_open_options), "size"},
        {OPEN(.create = (enum lockd_kind)3), "create"},
        {OPEN(.ephemeral = true), "ephemeral"},
        {OPEN(.exclusive = true), "exclusive"},
        {OPEN(.parents = true), "parents"},
        {OPEN(.content = "x", .content_size = 1), "content requires"},
        {OPEN(.create = LOCKD_FILE, .content_size = 1), "content is NULL"},
        {OPEN(.create = LOCKD_DIRECTORY, .replace = true), "replace requires that create"},
        {OPEN(.create = LOCKD_FILE, .replace = true), "replace requires ephemeral"},
        {OPEN(.create = LOCKD_FILE, .replace = true, .exclusive = true), "replace contradicts"},
    };
    struct lockd_session *s = own->session, *second = NULL;
    struct lockd_handle *h = NULL;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        REFUSED_IN("options->", lockd_open(s, F, rows[i].options, MS, &h), rows[i].reason);
    }
    REFUSED(lockd_open(s, NULL, NULL, MS, &h), "name");
    REFUSED(lockd_open(s, F, NULL, MS, NULL), "ret_handle");
    REFUSED(lockd_open_async(s, F, NULL, MS, NULL, NULL, NULL), "ret_handle");
    assert_int_equal(lockd_open(s, F, NULL, MS, &h), LOCKD_OK);
    assert_int_equal(lockd_session_open(own->client, NULL, MS, &second), LOCKD_OK);
    REFUSED(lockd_handle_get(h, SIZED(lockd_read_options, .session = second), MS, NULL),
            "options->session must be the handle's");
    REFUSED(lockd_handle_put(h, NULL, 1, LOCKD_ANY, MS, NULL), "content");
    REFUSED(lockd_handle_acquire(h, NULL, MS, NULL), "ret_lock");
    assert_int_equal(lockd_close(h, MS), LOCKD_OK);
    REFUSED(lockd_close(h, MS), "handle isn't open");
}

static void test_watches(void **state)
{
    (void)state;
#define WATCH(...) SIZED(lockd_watch_options, __VA_ARGS__)
    const struct {
        const struct lockd_watch_options *options;
        const char *reason;
    } rows[] = {
        {UNSIZED(lockd_watch_options), "size"},
        {WATCH(.watched = LOCKD_WATCH_ALL + 1), "watched"},
        {WATCH(.scope = (enum lockd_scope)4), "scope"},
        {WATCH(.from_given = true, .from = TOO_HIGH), "from"},
        {WATCH(.scope = LOCKD_SCOPE_SUBTREE, .instance = 1), "instance"},
    };
    struct lockd_client *c = own->client;
    struct lockd_watch *w = NULL;
    struct lockd_observer *o = NULL;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        REFUSED_IN("options->", lockd_watch(c, F, rows[i].options, MS, &w), rows[i].reason);
    }
    REFUSED(lockd_watch(c, NULL, NULL, MS, &w), "name");
    REFUSED(lockd_watch(c, F, NULL, MS, NULL), "ret_watch");
    REFUSED(lockd_watch_async(c, F, NULL, MS, NULL, NULL, NULL), "ret_watch");
    REFUSED(lockd_watch_next(w, 0, NULL), "ret_event");
    REFUSED(lockd_observe(c, NULL, NULL, NULL, &o), "name");
    REFUSED(lockd_observe(c, F, NULL, NULL, NULL), "ret_observer");
    REFUSED(lockd_observer_next(o, 0, NULL), "ret_leader");
}

static void test_fences(void **state)
{
    (void)state;
    char folder[] = "/tmp/lockd-invalid-XXXXXX", path[sizeof folder + sizeof "/fence.lock"];
    char long_text[2 * LOCKD_FENCE_NAME_MAX] = "";
    struct lockd_fence *f = NULL;
    memset(long_text, 'x', sizeof long_text - 1);
    assert_non_null(mkdtemp(folder));
    snprintf(path, sizeof path, "%s/fence", folder);
    REFUSED(lockd_fence_open("", NULL, &f), "path must not");
    REFUSED(lockd_fence_open("/", NULL, &f), "path ends");
    REFUSED(lockd_fence_open(path, NULL, NULL), "ret_fence");
    REFUSED(lockd_fence_open(path, UNSIZED(lockd_fence_options), &f), "options->size");
    REFUSED(lockd_fence_open(path, SIZED(lockd_fence_options, .names_max = UINT32_MAX), &f),
            "options->names_max");
    assert_int_equal(lockd_fence_open(path, NULL, &f), LOCKD_OK);
    REFUSED(lockd_fence_check(NULL, F, 1), "fence");
    REFUSED(lockd_fence_check(f, "", 1), "name");
    REFUSED(lockd_fence_check(f, F, 0), "token");
    REFUSED(lockd_fence_check_sequencer(f, F), "sequencer must");
    REFUSED(lockd_fence_check_sequencer(f, long_text), "sequencer is too long");
    lockd_fence_close(f);
    assert_int_equal(unlink(path), 0);
    snprintf(path, sizeof path, "%s/fence.lock", folder);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(rmdir(folder), 0);
}

static void call_synchronously(void *context, const struct lockd_answer *answer)
{
    (void)answer;
    (void)lockd_get(own->client, F, NULL, MS, NULL);
    snprintf(context, INVALID_REASON_MAX, "%s", lockd_invalid_reason());
}

static void test_each_thread_has_its_own_reason(void **state)
{
    (void)state;
    char in_callback[INVALID_REASON_MAX] = "";
    REFUSED(lockd_get(own->client, NULL, NULL, MS, NULL), "name");
    assert_int_equal(lockd_get_async(own->client, F, NULL, MS, call_synchronously, in_callback),
                     LOCKD_OK);
    assert_int_equal(lockd_get(own->client, F, NULL, MS, NULL), LOCKD_OK); /* Answered later. */
    assert_non_null(strstr(in_callback, "can't wait within a callback"));
    assert_string_equal(lockd_invalid_reason(), "name must not be NULL");
}

static void test_an_old_cell_differs_from_a_bad_argument(void **state)
{
    (void)state;
    static const struct {
        const char *message;
        enum wire_error error;
        bool unsupported;
    } rows[] = {
        {"lock.acquire has no parameter \"ephemeral\"", WIRE_INVALID_PARAMS, true},
        {"then[0]: node.put has no parameter \"parents\"", WIRE_INVALID_PARAMS, true},
        {"", WIRE_METHOD_NOT_FOUND, true},
        {"", WIRE_NOT_POSSIBLE, true},
        {"\"read\" must be the name of an ACL", WIRE_INVALID_PARAMS, false},
        {"the name \"it has no parameter \" is not valid", WIRE_BAD_NAME, false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct wire_reply reply = {.error = rows[i].error,
                                         .message = client_text(rows[i].message)};
        assert_int_equal(wire_is_unsupported(&reply), rows[i].unsupported);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clients_and_sessions),
        cmocka_unit_test(test_locks),
        cmocka_unit_test(test_files),
        cmocka_unit_test(test_operations),
        cmocka_unit_test(test_transactions),
        cmocka_unit_test(test_handles),
        cmocka_unit_test(test_watches),
        cmocka_unit_test(test_fences),
        cmocka_unit_test(test_each_thread_has_its_own_reason),
        cmocka_unit_test(test_an_old_cell_differs_from_a_bad_argument),
    };
    return cmocka_run_group_tests(tests, begin, end);
}
