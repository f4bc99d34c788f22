/* SPDX-License-Identifier: Apache-2.0
 *
 * The last sessions, watches and cached names go to smaller users and to operators, even if
 * requests come faster than the log answers them.
 */
#include "lockd/core/access/budgets.h"
#include "tests/unit/lockd/core/requests.h"

enum { SESSIONS = 1041, BURST = 100 }; /* 1,024 and the reserves of 16 and 1. */

static uint64_t last_tag;

static struct bytes text(const char *string)
{
    return bytes_of(string, strlen(string));
}

static struct cell *start(const char *first_admin)
{
    static struct lease_limits limits;
    limits = LEASE_LIMITS_DEFAULT;
    limits.sessions = SESSIONS;
    struct cell *cell = cell_new(1);
    cell->limits = &limits;
    cell->watches_max = cell->cached_max = 640;
    cell->replica[0].first_admin = first_admin;
    cell->replica[0].operators = "operators";
    replica_start(cell, 0);
    await_master(cell);
    last_tag = 0;
    return cell;
}

/* Sends bursts until one has a refusal.  Returns the number of new sessions. */
static uint32_t open_all(struct cell *cell, const char *principal, const char *label)
{
    for (uint32_t opened = 0, asked = BURST;; asked += BURST) {
        for (uint32_t i = 0; i < BURST; i++) {
            last_tag++;
            struct wire_request request = request_of(OP_SESSION_OPEN, last_tag, last_tag);
            request.caller.client = last_tag;
            request.caller.principal = text(principal);
            request.caller.identified = true;
            request.label = text(label);
            request.lease_ms = LEASE_SESSION_MS_MAX;
            submit(cell, 0, &request);
        }
        settle(cell);
        for (uint32_t i = 0; i < BURST; i++) {
            opened += outcome_of(cell, last_tag - i) == SERVICE_DONE;
        }
        if (opened < asked) {
            assert_int_equal(answer_to(cell, last_tag)->reply.rc, LEASE_LIMIT);
            return opened;
        }
    }
}

static void the_largest_user_is_refused_sessions_first(void **state)
{
    (void)state;
    struct budget_report report = {.count = 0};
    struct cell *cell = start("");
    assert_int_equal(open_all(cell, "leak", ""), 1024);
    assert_int_equal(open_all(cell, "other", ""), 15);
    assert_int_equal(open_all(cell, "third", ""), 0);
    assert_int_equal(open_all(cell, LEASE_ROOT, ""), 2);
    service_budgets(cell->replica[0].s, &report);
    assert_int_equal(report.rows[0].used, SESSIONS);
    assert_int_equal(report.rows[0].user_amount, 1024);
    assert_memory_equal(report.rows[0].user.chars, "leak", 4);
    cell_free(cell);
}

static void a_host_leaves_sessions_to_the_rest_of_the_zookeeper_port(void **state)
{
    (void)state;
    struct cell *cell = start("");
    assert_int_equal(open_all(cell, "#zookeeper", "zookeeper client 10.0.0.1:5"), 1024);
    assert_int_equal(open_all(cell, "#zookeeper", "zookeeper client 10.0.0.1:6"), 0);
    assert_int_equal(open_all(cell, "#zookeeper", "zookeeper client 10.0.0.2:5"), 7);
    assert_int_equal(open_all(cell, "native", ""), 8);
    cell_free(cell);
}

static void a_principal_without_rights_gets_few_sessions(void **state)
{
    (void)state;
    struct cell *cell = start("alice");
    assert_int_equal(open_all(cell, "eve", ""), 61);
    assert_true(open_all(cell, "alice", "") >= 1024 - 61);
    assert_int_equal(open_all(cell, "mallory", ""), 0);
    cell_free(cell);
}

/* Returns the number of new watches. */
static uint32_t watch_all(struct cell *cell, const char *principal, uint64_t client)
{
    for (uint32_t count = 0;; count++) {
        const struct wire_watch watch = {.watch = ++last_tag,
                                         .name = text("/ls/test/f"),
                                         .scope = WIRE_SCOPE_NODE,
                                         .watched = WIRE_WATCHED_ALL,
                                         .from = LEASE_ANY,
                                         .if_instance = LEASE_ANY};
        submit(cell, 0,
               &(struct wire_request){.caller.client = client,
                                      .caller.tag = last_tag,
                                      .method = OP_WATCH_ADD,
                                      .caller.principal = text(principal),
                                      .watches = &watch,
                                      .watches_count = 1});
        settle(cell);
        if (outcome_of(cell, last_tag) != SERVICE_DONE) {
            return count;
        }
    }
}

static void the_largest_user_is_refused_watches_first(void **state)
{
    (void)state;
    struct cell *cell = start("");
    assert_int_equal(watch_all(cell, "leak", 1), 640);
    assert_int_equal(watch_all(cell, "leak", 2), 4);
    assert_int_equal(watch_all(cell, "other", 3), 5);
    assert_int_equal(watch_all(cell, LEASE_ROOT, 4), 1);
    service_disconnected(cell->replica[0].s, 1);
    cell->replica[0].more = true;
    settle(cell);
    assert_true(watch_all(cell, "other", 3) >= 630);
    cell_free(cell);
}

/* Returns how many names a new session of the principal may cache. */
static uint32_t cache_all(struct cell *cell, const char *principal)
{
    const uint64_t session = ++last_tag;
    struct wire_request request = request_of(OP_SESSION_OPEN, session, session);
    request.caller.client = session;
    request.caller.principal = text(principal);
    request.cache = true;
    request.lease_ms = LEASE_SESSION_MS_MAX;
    submit(cell, 0, &request);
    settle(cell);
    for (uint32_t count = 0;; count++) {
        char name[32];
        snprintf(name, sizeof name, "/ls/test/%u", count);
        request.method = OP_NODE_STAT;
        request.caller.tag = ++last_tag;
        request.name = text(name);
        submit(cell, 0, &request);
        settle(cell);
        if (!answer_to(cell, last_tag)->reply.cached) {
            return count;
        }
    }
}

static void the_largest_user_stops_caching_first(void **state)
{
    (void)state;
    struct cell *cell = start("");
    assert_int_equal(cache_all(cell, "leak"), 640);
    assert_int_equal(cache_all(cell, "leak"), 0);
    assert_int_equal(cache_all(cell, "other"), 9);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_largest_user_is_refused_sessions_first),
        cmocka_unit_test(a_host_leaves_sessions_to_the_rest_of_the_zookeeper_port),
        cmocka_unit_test(a_principal_without_rights_gets_few_sessions),
        cmocka_unit_test(the_largest_user_is_refused_watches_first),
        cmocka_unit_test(the_largest_user_stops_caching_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
