/* SPDX-License-Identifier: Apache-2.0
 *
 * A read reports a leader only if the file was written after its lock was granted exclusively.
 */
#include "tests/unit/lockd/core/watching.h"

#define ELECTION W("election")

static uint64_t tags;

static const struct service_reply *done(struct watching *w, struct wire_request request)
{
    submit(w->cell, 0, &request);
    settle(w->cell);
    assert_int_equal(outcome_of(w->cell, request.caller.tag), SERVICE_DONE);
    return reply_to(w->cell, request.caller.tag);
}

static struct wire_request on_election(enum operation op)
{
    struct wire_request request = request_of(op, ++tags, 0);
    request.name = bytes_of(ELECTION, strlen(ELECTION));
    return request;
}

static uint64_t leader(struct watching *w)
{
    struct wire_request read = on_election(OP_NODE_GET);
    assert_int_equal(done(w, read)->token, 0);
    read.caller.tag = ++tags;
    read.leader = true;
    return done(w, read)->token;
}

static uint64_t grant(struct watching *w, enum lease_mode mode)
{
    struct wire_request request = acquire_of(++tags, 11, ELECTION);
    request.mode = mode;
    return done(w, request)->token;
}

static void set_change_list(struct watching *w, const char *list)
{
    struct wire_request request = on_election(OP_NODE_SET_ACL);
    request.caller.principal = bytes_of("root", 4);
    request.acl[LEASE_CHANGE] = bytes_of(list, strlen(list));
    done(w, request);
}

static struct watching *start_election(void)
{
    uint32_t m;
    struct watching *w = start(&m);
    open_session(w->cell, m, ++tags, 11);
    ask(w->cell, m, OP_NODE_CREATE, 9, ++tags, W("acl"), NULL);
    put(w, m, ++tags, W("acl/all"), "*");
    put(w, m, ++tags, ELECTION, "a former leader");
    return w;
}

static void the_exclusive_holder_leads_once_it_has_written(void **state)
{
    (void)state;
    struct watching *w = start_election();
    assert_int_equal(leader(w), 0);
    uint64_t token = grant(w, LEASE_EXCLUSIVE);
    assert_int_equal(leader(w), 0);
    put(w, 0, ++tags, ELECTION, "me");
    assert_int_equal(leader(w), token);
    release(w->cell, 0, ++tags, 11, ELECTION, token);
    token = grant(w, LEASE_SHARED);
    put(w, 0, ++tags, ELECTION, "a reader");
    assert_int_not_equal(token, 0);
    assert_int_equal(leader(w), 0);
    watching_free(w);
}

static void a_change_of_access_lists_is_no_write(void **state)
{
    (void)state;
    struct watching *w = start_election();
    const uint64_t token = grant(w, LEASE_EXCLUSIVE);
    put(w, 0, ++tags, W("other"), "1");
    put(w, 0, ++tags, W("other"), "2");
    set_change_list(w, "all");
    assert_int_equal(leader(w), 0);
    put(w, 0, ++tags, ELECTION, "me");
    assert_int_equal(leader(w), token);
    set_change_list(w, "");
    assert_int_equal(leader(w), token);

    /* The leader stays when the history has dropped its grant. */
    struct wire_request shorten = request_of(OP_CELL_CONFIGURE, ++tags, 0);
    shorten.history_bytes = 1;
    shorten.caller.principal = bytes_of("root", 4);
    done(w, shorten);
    w->cell->unchecked = true;
    while (status_of(w->cell, 0).report.history_floor < token) {
        put_many(w, 0, 500, 1);
    }
    assert_int_equal(leader(w), token);
    watching_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_exclusive_holder_leads_once_it_has_written),
        cmocka_unit_test(a_change_of_access_lists_is_no_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
