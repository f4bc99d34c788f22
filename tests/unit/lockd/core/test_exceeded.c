/* SPDX-License-Identifier: Apache-2.0
 *
 * A refusal by one of the cell's limits names that limit, although all have the same code.
 */
#include "tests/unit/lockd/core/requests.h"

static void see(void *context, uint32_t index, const struct service_output *output)
{
    struct service_exceeded *last = context;
    (void)index;
    for (uint32_t i = 0; i < output->replies_count; i++) {
        if (output->replies[i].exceeded != NULL) {
            *last = *output->replies[i].exceeded;
        }
    }
}

static void expect(struct cell *cell, enum service_limit limit, uint64_t value)
{
    struct service_exceeded *last = cell->look_context;
    settle(cell);
    assert_int_equal(last->limit, limit);
    assert_int_equal(last->value, value);
    *last = (struct service_exceeded){.value = 0};
}

static void names_the_limit(void **state)
{
    (void)state;
    const struct lease_limits limits = {
        .nodes = 5, .content_bytes = 10, .sessions = 3, .claims = 4, .waiters = 2, .opens = 0};
    struct service_exceeded last = {.value = 0};
    struct cell *cell = cell_new(1);
    cell->limits = &limits;
    cell->look = see;
    cell->look_context = &last;
    replica_start(cell, 0);
    await_master(cell);
    for (uint64_t session = 1; session <= 3; session++) {
        open_session(cell, 0, session, session);
    }
    struct wire_request request = request_of(OP_SESSION_OPEN, 4, 4);
    request.lease_ms = LEASE;
    submit(cell, 0, &request);
    expect(cell, SERVICE_LIMIT_SESSIONS, 3);

    request = acquire_of(5, 1, "/ls/test/e");
    request.method = OP_NODE_OPEN;
    request.ephemeral = true;
    submit(cell, 0, &request);
    expect(cell, SERVICE_LIMIT_OPENS, 0);

    for (uint64_t handle = 0; handle < 4; handle++) {
        request = acquire_of(6 + handle, 1, "/ls/test/a");
        request.handle = handle;
        submit(cell, 0, &request);
    }
    expect(cell, SERVICE_LIMIT_WAITERS, 2);
    ask(cell, 0, OP_NODE_PUT, 1, 10, "/ls/test/b", "eleven byte");
    expect(cell, SERVICE_LIMIT_CONTENT, 10);
    ask(cell, 0, OP_NODE_PUT, 1, 11, "/ls/test/b", "");
    ask(cell, 0, OP_NODE_PUT, 1, 12, "/ls/test/c", "");
    ask(cell, 0, OP_NODE_PUT, 1, 13, "/ls/test/d", "");
    acquire(cell, 0, 14, 2, "/ls/test/e");
    expect(cell, SERVICE_LIMIT_NODES, 5);
    acquire(cell, 0, 15, 2, "/ls/test/b");
    acquire(cell, 0, 16, 2, "/ls/test/c");
    expect(cell, SERVICE_LIMIT_CLAIMS, 4);
    cell_free(cell);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(names_the_limit)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
