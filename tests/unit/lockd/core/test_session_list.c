/* SPDX-License-Identifier: Apache-2.0
 *
 * The list of sessions: what it shows to whom, and what a page may cost.
 */
#include "tests/unit/lockd/core/grouping.h"

enum { PREFIX = sizeof "/ls/test/" - 1 };

/* The last page, as "ID:PATH,PATH ID". */
static struct {
    char text[8192];
    uint32_t count, pages_in_turn;
    uint64_t next, renewed_ms_ago, left_ms;
    size_t paths_bytes;
} page;

static void see(void *context, uint32_t index, const struct service_output *output)
{
    uint32_t pages = 0;
    (void)context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        const struct wire_sessions *list = output->replies[i].sessions;
        if (list == NULL) {
            continue;
        }
        char *at = page.text;
        page.count = list->sessions_count;
        page.next = list->next;
        assert_int_equal(list->more, list->next != 0);
        page.paths_bytes = 0;
        page.pages_in_turn = ++pages;
        *at = '\0';
        for (const struct wire_session *s = list->sessions; s < list->sessions + page.count;
             s++) {
            at += sprintf(at, "%s%u", at == page.text ? "" : " ", (unsigned)s->session);
            for (uint32_t k = 0; k < s->locks_count; k++) {
                at += sprintf(at, "%c%c%s", k == 0 ? ':' : ',', s->locks[k].name.chars[PREFIX],
                              s->locks[k].held ? "" : "?");
                page.paths_bytes += s->locks[k].name.size - PREFIX;
            }
            page.renewed_ms_ago = s->renewed_ms_ago;
            page.left_ms = s->left_ms;
        }
    }
}

static struct cell *start(uint32_t replicas)
{
    struct cell *cell = cell_start(replicas);
    cell->look = see;
    await_master(cell);
    return cell;
}

static struct wire_request by(const char *principal, enum operation op, uint64_t session,
                              const char *name)
{
    struct wire_request request = request_of(op, next_tag(), session);
    request.caller.principal = word(principal);
    request.name = word(name);
    request.lease_ms = LEASE_SESSION_MS_MAX;
    request.create = true;
    request.wait_ms = WIRE_FOR_EVER;
    return request;
}

static void run(struct cell *cell, struct wire_request request)
{
    cell->answers_count = 0;
    submit(cell, await_master(cell), &request);
    pass(cell, SERVICE_PROPOSE_DELAY_MS + 1);
}

/* Only root may read "s".  Sessions 1 and 3 are ann's, 2 is bob's. */
static struct cell *start_guarded(void)
{
    struct cell *cell = start(1);
    make_directory(cell, "/ls/test/acl");
    run(cell, by(LEASE_ROOT, OP_NODE_PUT, 0, "/ls/test/acl/none"));
    run(cell, by(LEASE_ROOT, OP_NODE_PUT, 0, "/ls/test/s"));
    struct wire_request close = by(LEASE_ROOT, OP_NODE_SET_ACL, 0, "/ls/test/s");
    close.acl[LEASE_READ] = word("none");
    run(cell, close);
    for (uint64_t id = 1; id <= 3; id++) {
        run(cell, by(id == 2 ? "bob" : "ann", OP_SESSION_OPEN, id, ""));
    }
    run(cell, by("ann", OP_LOCK_ACQUIRE, 1, "/ls/test/s"));
    run(cell, by("ann", OP_LOCK_ACQUIRE, 1, "/ls/test/l"));
    run(cell, by("bob", OP_LOCK_ACQUIRE, 2, "/ls/test/l"));
    return cell;
}

static void viewers_and_filters(void **state)
{
    (void)state;
    static const struct {
        const char *viewer, *owner, *name;
        uint64_t subject;
        const char *shown; /* NULL: denied. */
    } cases[] = {
        {LEASE_ROOT, "", "", 0, "1:s,l 2:l? 3"},
        {LEASE_ROOT, "ann", "", 0, "1:s,l 3"},
        {LEASE_ROOT, "", "/ls/test/l", 0, "1:l 2:l?"},
        {LEASE_ROOT, "", "/ls/test/s", 0, "1:s"},
        {LEASE_ROOT, "", "/ls/test/missing", 0, ""},
        {LEASE_ROOT, "", "/ls/test", 0, ""},
        {LEASE_ROOT, "", "", 2, "2:l?"},
        {LEASE_ROOT, "", "", 9, ""},
        {"ann", "", "", 0, "1:l 3"},
        {"ann", "bob", "", 0, ""},
        {"ann", "", "", 2, ""},
        {"ann", "", "/ls/test/l", 0, "1:l"},
        {"ann", "", "/ls/test/s", 0, NULL},
        {"eve", "", "", 0, ""},
    };
    struct cell *cell = start_guarded();
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct wire_request request = by(cases[i].viewer, OP_SESSION_LIST, 0, cases[i].name);
        request.owner = word(cases[i].owner);
        request.target_session = cases[i].subject;
        run(cell, request);
        if (cases[i].shown == NULL) {
            assert_refused(cell, request.caller.tag, LEASE_DENIED);
        } else {
            assert_int_equal(outcome_of(cell, request.caller.tag), SERVICE_DONE);
            assert_string_equal(page.text, cases[i].shown);
        }
    }
    struct wire_request end = by("ann", OP_SESSION_END, 0, "");
    end.target_session = 1;
    run(cell, end);
    assert_refused(cell, end.caller.tag, LEASE_DENIED);
    cell_free(cell);
}

static void renewals_are_those_of_this_master(void **state)
{
    (void)state;
    struct cell *cell = start(3);
    run(cell, by("p", OP_SESSION_OPEN, 1, ""));
    pass(cell, 700);
    run(cell, by("p", OP_SESSION_LIST, 0, ""));
    assert_in_range(page.renewed_ms_ago, 700, 710);
    assert_int_equal(page.left_ms, LEASE_SESSION_MS_MAX - page.renewed_ms_ago);
    fail_over(cell);
    run(cell, by("p", OP_SESSION_LIST, 0, ""));
    assert_true(page.renewed_ms_ago == UINT64_MAX);
    run(cell, by("p", OP_SESSION_KEEPALIVE, 1, ""));
    pass(cell, 300);
    run(cell, by("p", OP_SESSION_LIST, 0, ""));
    assert_in_range(page.renewed_ms_ago, 0, 310);
    cell_free(cell);
}

/* Returns the number of pages. */
static uint32_t list_all(struct cell *cell, const char *owner, uint32_t expected)
{
    uint32_t pages = 0, count = 0;
    page.next = 0;
    do {
        struct wire_request request = by("p", OP_SESSION_LIST, 0, "");
        request.owner = word(owner);
        request.page_cursor = page.next;
        run(cell, request);
        assert_true(page.paths_bytes < 64 * 1024 + SERVICE_SESSION_CLAIMS * LEASE_PATH_MAX);
        count += page.count;
        pages++;
    } while (page.next != 0);
    assert_int_equal(count, expected);
    return pages;
}

static void pages_and_turns_are_limited(void **state)
{
    (void)state;
    enum { SESSIONS = 2048 + 100 /* Above SESSION_LIST_WORK. */, LONG_NAMED = 100 };
    struct cell *cell = start(1);
    for (uint64_t id = 1; id <= SESSIONS; id++) {
        const struct wire_request request =
            by(id == SESSIONS ? "last" : "p", OP_SESSION_OPEN, id, "");
        submit(cell, 0, &request);
        if (id % 50 == 0 || id == SESSIONS) {
            settle(cell);
            cell->answers_count = 0;
        }
    }
    assert_int_equal(list_all(cell, "", SESSIONS), SESSIONS / SERVICE_SESSIONS_PAGE + 1);
    assert_int_equal(list_all(cell, "last", 1), 2);

    struct wire_request costly = by("p", OP_SESSION_LIST, 0, "");
    costly.owner = word("last");
    submit(cell, 0, &costly);
    costly.caller.tag = next_tag();
    run(cell, costly);
    assert_int_equal(outcome_of(cell, costly.caller.tag), SERVICE_DONE);
    assert_int_equal(page.pages_in_turn, 1);

    char name[LEASE_PATH_MAX] = "/ls/test";
    for (int depth = 0; depth < 4; depth++) {
        sprintf(name + strlen(name), "/%0250d", depth);
        make_directory(cell, name);
    }
    for (uint64_t id = 1; id <= LONG_NAMED; id++) {
        run(cell, by("p", OP_LOCK_ACQUIRE, id, name));
    }
    list_all(cell, "", SESSIONS);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(viewers_and_filters),
        cmocka_unit_test(renewals_are_those_of_this_master),
        cmocka_unit_test(pages_and_turns_are_limited),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
