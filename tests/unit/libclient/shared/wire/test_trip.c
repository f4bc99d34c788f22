/* SPDX-License-Identifier: Apache-2.0
 *
 * test_trip.c -- a server parses requests as the client printed them, and survives damaged
 * ones.
 */
#include "tests/unit/libclient/shared/wire/sample_requests.h"
#include "tests/unit/libclient/shared/wire/support.h"

/* Replaces 0 in the table by what the parser sets for an absent parameter. */
static struct wire_request with_defaults(const struct wire_request *request)
{
    struct wire_request r = *request;
    if (r.method != OP_NODE_PUT && r.method != OP_NODE_DELETE && r.method != OP_NODE_SET_ACL) {
        r.if_generation = LEASE_ANY;
        r.if_instance = r.if_instance == 0 ? LEASE_ANY : r.if_instance;
    }
    if (r.method != OP_LOCK_ACQUIRE) {
        r.wait_ms = WIRE_FOR_EVER;
    }
    if (r.mode == LEASE_MODE_NONE) {
        r.mode = LEASE_EXCLUSIVE;
    }
    if (!r.sets_quota) {
        r.quota_nodes = r.quota_bytes = LEASE_ANY;
    }
    return r;
}

static void assert_session_equal(const struct wire_request *a, const struct wire_request *b)
{
    assert_int_equal(a->has_session, b->has_session);
    assert_int_equal(a->session, b->session);
    assert_true(same(a->secret, b->secret));
    assert_int_equal(a->request, b->request);
    assert_int_equal(a->ack_floor, b->ack_floor);
    assert_int_equal(a->acks_count, b->acks_count);
    for (uint32_t i = 0; i < a->acks_count; i++) {
        assert_int_equal(a->acks[i].first, b->acks[i].first);
        assert_int_equal(a->acks[i].last, b->acks[i].last);
    }
    assert_int_equal(a->lease_ms, b->lease_ms);
    assert_true(same(a->label, b->label));
}

static void assert_watches_equal(const struct wire_request *a, const struct wire_request *b)
{
    assert_int_equal(a->watches_count, b->watches_count);
    for (uint32_t i = 0; i < a->watches_count; i++) {
        assert_int_equal(a->watches[i].watch, b->watches[i].watch);
        assert_true(same(a->watches[i].name, b->watches[i].name));
        assert_int_equal(a->watches[i].scope, b->watches[i].scope);
        assert_int_equal(a->watches[i].watched, b->watches[i].watched);
        assert_true(a->watches[i].from == b->watches[i].from);
        assert_true(a->watches[i].if_instance == b->watches[i].if_instance);
        assert_int_equal(a->watches[i].content, b->watches[i].content);
        assert_int_equal(a->watches[i].old, b->watches[i].old);
    }
    assert_int_equal(a->unwatch_count, b->unwatch_count);
    for (uint32_t i = 0; i < a->unwatch_count; i++) {
        assert_int_equal(a->removed_watches[i], b->removed_watches[i]);
    }
}

static void assert_read_equal(const struct wire_request *a, const struct wire_request *b)
{
    assert_int_equal(a->level, b->level);
    assert_int_equal(a->min_revision, b->min_revision);
    assert_int_equal(a->read_wait_ms, b->read_wait_ms);
    assert_int_equal(a->max_age_ms, b->max_age_ms);
    assert_int_equal(a->cache, b->cache);
    assert_int_equal(a->cache_number, b->cache_number);
}

static void assert_guard_equal(const struct lease_guard *a, const struct lease_guard *b)
{
    assert_int_equal(a->path.data != NULL, b->path.data != NULL);
    assert_true(same(a->path, b->path));
    assert_int_equal(a->mode, b->mode);
    assert_int_equal(a->token, b->token);
}

/* What a write has by itself, and as an operation of a transaction. */
static void assert_operation_equal(const struct wire_request *a, const struct wire_request *b)
{
    assert_int_equal(a->method, b->method);
    assert_true(same(a->name, b->name));
    assert_int_equal(a->has_content, b->has_content);
    assert_true(same(a->content, b->content));
    assert_int_equal(a->kind, b->kind);
    assert_true(a->if_generation == b->if_generation);
    assert_true(a->if_instance == b->if_instance);
    assert_guard_equal(&a->guard, &b->guard);
    assert_true(a->ttl_ms == b->ttl_ms);
    assert_int_equal(a->sequential, b->sequential);
    for (unsigned i = 0; i < LEASE_RIGHTS; i++) {
        assert_int_equal(a->acl[i].data != NULL, b->acl[i].data != NULL);
        assert_true(same(a->acl[i], b->acl[i]));
    }
}

static void assert_txn_equal(const struct wire_request *a, const struct wire_request *b)
{
    assert_int_equal(a->txn.conditions_count, b->txn.conditions_count);
    for (uint32_t i = 0; i < a->txn.conditions_count; i++) {
        assert_int_equal(a->txn.conditions[i].test, b->txn.conditions[i].test);
        assert_true(same(a->txn.conditions[i].path, b->txn.conditions[i].path));
        assert_int_equal(a->txn.conditions[i].number, b->txn.conditions[i].number);
        assert_true(same(a->txn.conditions[i].content, b->txn.conditions[i].content));
        assert_guard_equal(&a->txn.conditions[i].guard, &b->txn.conditions[i].guard);
    }
    assert_int_equal(a->txn.then_count, b->txn.then_count);
    for (uint32_t i = 0; i < a->txn.then_count; i++) {
        assert_operation_equal(&a->txn.then[i], &b->txn.then[i]);
    }
    assert_int_equal(a->txn.otherwise_count, b->txn.otherwise_count);
    for (uint32_t i = 0; i < a->txn.otherwise_count; i++) {
        assert_operation_equal(&a->txn.otherwise[i], &b->txn.otherwise[i]);
    }
    assert_true(same(a->txn.coordinating_name, b->txn.coordinating_name));
    assert_int_equal(a->txn.partners_count, b->txn.partners_count);
    for (uint32_t i = 0; i < a->txn.partners_count; i++) {
        assert_int_equal(a->txn.partners[i].cell, b->txn.partners[i].cell);
        assert_int_equal(a->txn.partners[i].session, b->txn.partners[i].session);
        assert_true(same(a->txn.partners[i].secret, b->txn.partners[i].secret));
    }
}

static void assert_request_equal(const struct wire_request *a, const struct wire_request *b)
{
    assert_true(same(a->id, b->id));
    assert_operation_equal(a, b);
    assert_txn_equal(a, b);
    assert_int_equal(a->places, b->places);
    assert_int_equal(a->sets_quota, b->sets_quota);
    assert_true(same(a->owner, b->owner));
    assert_true(a->quota_nodes == b->quota_nodes);
    assert_true(a->quota_bytes == b->quota_bytes);
    assert_int_equal(a->history_bytes, b->history_bytes);
    assert_true(same(a->after, b->after));
    assert_int_equal(a->limit, b->limit);
    assert_session_equal(a, b);
    assert_int_equal(a->mode, b->mode);
    assert_int_equal(a->wait_ms, b->wait_ms);
    assert_int_equal(a->create, b->create);
    assert_int_equal(a->handle, b->handle);
    assert_int_equal(a->token, b->token);
    assert_int_equal(a->cancel, b->cancel);
    assert_int_equal(a->page_cursor, b->page_cursor);
    assert_int_equal(a->skip, b->skip);
    assert_int_equal(a->ephemeral, b->ephemeral);
    assert_int_equal(a->delay_ms, b->delay_ms);
    assert_watches_equal(a, b);
    assert_read_equal(a, b);
    assert_int_equal(a->replica, b->replica);
    assert_true(same(a->address, b->address));
    assert_int_equal(a->cell, b->cell);
    assert_int_equal(a->partner, b->partner);
    assert_memory_equal(&a->ticket, &b->ticket, sizeof a->ticket);
    assert_int_equal(a->part_slot, b->part_slot);
    assert_int_equal(a->max_level, b->max_level);
    assert_int_equal(a->stored_age_ms, b->stored_age_ms);
    assert_int_equal(a->part_at.size, b->part_at.size);
    assert_memory_equal(a->part_at.bytes, b->part_at.bytes, sizeof a->part_at.bytes);
}

/* Damaged requests are parsed or refused.  Printing the result again lets a sanitizer detect
 * invalid pointers in it. */
static void test_requests_mutated(void **state)
{
    (void)state;
    enum { ROUNDS = 20000, COUNT = sizeof requests / sizeof requests[0] };
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer b = {.data = NULL};
    struct wire_buffer again = {.data = NULL};
    struct rng rng = {.state = 20060411};
    unsigned accepted = 0;
    for (unsigned i = 0; i < ROUNDS; i++) {
        const struct wire_request sent = with_defaults(&requests[i % COUNT]);
        struct wire_request got;
        struct wire_refusal refusal;
        b.size = 0;
        wire_print_request(&b, &sent);
        wire_append(&b, "    ", 4); /* Room to grow. */
        size_t size = b.size - 5;
        mutate(&rng, b.data, &size);
        if (wire_parse_request(&memory, bytes_of(b.data, size), &got, &refusal)) {
            accepted++;
            again.size = 0;
            wire_print_request(&again, &got);
        }
    }
    /* The test is useful only if some are accepted and some refused. */
    assert_true(accepted > ROUNDS / 100 && accepted < ROUNDS / 2);
    wire_buffer_free(&again);
    wire_buffer_free(&b);
    wire_memory_free(&memory);
}

static void test_requests_round_trip(void **state)
{
    (void)state;
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer b = {.data = NULL};
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        const struct wire_request sent = with_defaults(&requests[i]);
        struct wire_request got;
        struct wire_refusal refusal;
        b.size = 0;
        wire_print_request(&b, &sent);
        if (!wire_parse_request(&memory, line_of(&b), &got, &refusal)) {
            fail_msg("%.*s: %s", (int)b.size, b.data, refusal.detail);
        }
        assert_request_equal(&got, &sent);
    }
    wire_buffer_free(&b);
    wire_memory_free(&memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_requests_round_trip),
        cmocka_unit_test(test_requests_mutated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
