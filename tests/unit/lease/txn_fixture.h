/* SPDX-License-Identifier: Apache-2.0
 *
 * txn_fixture.h -- executes transactions, and looks at what they did.
 */
#ifndef TESTS_UNIT_LEASE_TXN_FIXTURE_H
#define TESTS_UNIT_LEASE_TXN_FIXTURE_H

#include "tests/unit/lease/acl_fixture.h"
#include "tests/unit/lease/txn_commands.h"

enum { HOLDER = 7, OTHER = 8 };

static inline void assert_content(const struct lease_state *l, const char *path,
                                  const char *wanted)
{
    struct lease_stat stat;
    struct bytes content;
    assert_int_equal(lease_get(l, text(path), &stat, &content), LEASE_OK);
    assert_true(bytes_equal(content, text(wanted)));
}

static inline bool is_there(const struct lease_state *l, const char *path)
{
    struct lease_stat stat;
    struct bytes content;
    return lease_get(l, text(path), &stat, &content) == LEASE_OK;
}

/* The command must be refused by this part, and change nothing. */
static inline void refused(struct lease_state *l, struct lease_command command, enum lease_rc rc,
                           enum lease_section part, uint32_t place)
{
    assert_int_equal(command.session, 0); /* It would store an outcome. */
    const uint64_t digest = lease_digest(l);
    const struct lease_result result = apply(l, command);
    const struct lease_txn_result results = lease_txn_result(result.results);
    assert_int_equal(result.rc, rc);
    assert_int_equal(results.refused, part);
    assert_int_equal(results.index, place);
    assert_int_equal(results.count, 0);
    assert_true(lease_digest(l) == digest);
    lease_check(l);
}

/* Executes a transaction, and returns the result of its last operation. */
static inline struct lease_op_result last(struct lease_state *l, struct lease_command command)
{
    const struct lease_result result = must(l, command);
    struct lease_txn_result results = lease_txn_result(result.results);
    struct lease_op_result part = {.created = false};
    assert_true(results.count > 0);
    for (uint32_t i = 0; i < results.count; i++) {
        lease_next_result(&results, &part);
    }
    assert_true(read_done(&results.reader));
    lease_check(l);
    return part;
}

static inline struct lease_state *new_state(struct heap *heap)
{
    *heap = heap_new();
    return state_new(heap, LEASE_LIMITS_DEFAULT);
}

/* "f" is held by HOLDER, "s" is free, "d" has no content, "e" has some. */
static inline struct lease_state *state_with_locks(struct heap *heap, uint64_t *ret_token)
{
    struct lease_state *l = new_state(heap);
    must(l, open_session(HOLDER));
    must(l, open_session(OTHER));
    must(l, put("f", "x"));
    must(l, put("f", "xy"));
    must(l, put("s", ""));
    must(l, create("d", LEASE_DIRECTORY, ""));
    must(l, create("e", LEASE_DIRECTORY, "z"));
    *ret_token = must(l, acquire(HOLDER, 1, "f", LEASE_EXCLUSIVE)).token;
    return l;
}

static inline bool holds(struct lease_state *l, uint64_t session, uint64_t request,
                         struct lease_condition c)
{
    struct lease_command command = txn(IF(c), THEN(get("s")), ELSE(get("s")));
    if (session != 0) {
        command = with_ack(request - 1, by(session, request, command));
    }
    return lease_txn_result(must(l, command).results).succeeded;
}

#endif
