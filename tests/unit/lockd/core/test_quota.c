/* SPDX-License-Identifier: Apache-2.0
 *
 * Refusals name the quota that decided, also if it is removed before they are sent.
 */
#include "tests/unit/lockd/core/requests.h"

enum { REFUSALS_MAX = 8 };

/* "principal:path" of each refusal, in order. */
struct refusals {
    char quota[REFUSALS_MAX][32];
    uint32_t count;
};

static void see(void *context, uint32_t index, const struct service_output *output)
{
    struct refusals *refusals = context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        const struct service_reply *reply = &output->replies[i];
        if (reply->outcome != SERVICE_REFUSED || reply->rc != LEASE_QUOTA) {
            continue;
        }
        assert_true(refusals->count < REFUSALS_MAX);
        char *text = refusals->quota[refusals->count++];
        const struct lease_quota *quota = reply->quota;
        if (quota != NULL) {
            snprintf(text, sizeof refusals->quota[0], "%.*s:%.*s", (int)quota->principal.size,
                     (const char *)quota->principal.data, (int)quota->path_size,
                     (const char *)quota->path);
        }
    }
}

static struct wire_request named(enum operation op, uint64_t tag, const char *name)
{
    struct wire_request request = request_of(op, tag, 0);
    request.name = bytes_of(name, strlen(name));
    return request;
}

static void limit(struct cell *cell, uint64_t tag, const char *name, const char *owner,
                  uint64_t nodes)
{
    struct wire_request request = named(OP_CELL_CONFIGURE, tag, name);
    request.sets_quota = true;
    request.owner = owner == NULL ? bytes_of(NULL, 0) : bytes_of(owner, strlen(owner));
    request.quota_nodes = nodes;
    request.quota_bytes = LEASE_QUOTA_NONE;
    submit(cell, 0, &request);
}

static void refusals(void **state)
{
    (void)state;
    struct cell *cell = cell_start(1);
    struct refusals seen = {.count = 0};
    cell->look = see;
    cell->look_context = &seen;
    await_master(cell);
    ask(cell, 0, OP_NODE_CREATE, 1, 1, "/ls/test/d", NULL);
    settle(cell);
    limit(cell, 2, "/ls/test/d", NULL, 1);
    settle(cell);

    /* There is room for each of the two files, but not for both. */
    const struct wire_request operations[] = {named(OP_NODE_PUT, 0, "/ls/test/d/a"),
                                              named(OP_NODE_PUT, 0, "/ls/test/d/b")};
    const struct wire_txn txn = {.then = operations, .then_count = 2};
    struct wire_request request = request_of(OP_NODE_TXN, 3, 0);
    request.txn = txn;
    submit(cell, 0, &request);
    settle(cell);
    assert_int_equal(seen.count, 1);
    assert_string_equal(seen.quota[0], ":d");

    /* The prefix of a numbered name may exist itself. */
    ask(cell, 0, OP_NODE_PUT, 1, 4, "/ls/test/d/a", "");
    settle(cell);
    request = named(OP_NODE_CREATE, 5, "/ls/test/d/a");
    request.sequential = true;
    submit(cell, 0, &request);
    settle(cell);
    assert_int_equal(seen.count, 2);
    assert_string_equal(seen.quota[1], ":d");

    /* In one turn: a quota, a refusal, and the end of the quota. */
    limit(cell, 6, "", "p", 0);
    ask(cell, 0, OP_NODE_PUT, 1, 7, "/ls/test/f", "");
    limit(cell, 8, "", "p", LEASE_QUOTA_NONE);
    settle(cell);
    assert_int_equal(seen.count, 3);
    assert_string_equal(seen.quota[2], "p:");
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(refusals)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
