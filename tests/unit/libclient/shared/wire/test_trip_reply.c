/* SPDX-License-Identifier: Apache-2.0
 *
 * test_trip_reply.c -- a client parses replies as the server printed them, and survives
 * truncated and damaged ones.
 */
#include "tests/unit/libclient/shared/wire/sample_replies.h"
#include "tests/unit/libclient/shared/wire/support.h"

static void assert_stat_equal(const struct lease_stat *a, const struct lease_stat *b)
{
    assert_int_equal(a->kind, b->kind);
    assert_int_equal(a->instance, b->instance);
    assert_int_equal(a->content_generation, b->content_generation);
    assert_int_equal(a->lock_generation, b->lock_generation);
    assert_int_equal(a->acl_generation, b->acl_generation);
    assert_int_equal(a->checksum, b->checksum);
    assert_int_equal(a->revision, b->revision);
    assert_int_equal(a->modified_wall_ms, b->modified_wall_ms);
    assert_int_equal(a->size, b->size);
    assert_int_equal(a->children, b->children);
    assert_int_equal(a->lock_token, b->lock_token);
    assert_int_equal(a->ephemeral, b->ephemeral);
}

static void assert_status_equal(const struct wire_status *a, const struct wire_status *b)
{
    assert_true(same(a->version, b->version));
    assert_true(same(a->cell, b->cell));
    assert_true(same(a->cell_id, b->cell_id));
    assert_true(same(a->group, b->group));
    assert_int_equal(a->group_epoch, b->group_epoch);
    assert_int_equal(a->replica, b->replica);
    assert_true(same(a->role, b->role));
    assert_int_equal(a->serving, b->serving);
    assert_int_equal(a->master, b->master);
    assert_true(same(a->master_address, b->master_address));
    assert_int_equal(a->epoch, b->epoch);
    assert_int_equal(a->revision, b->revision);
    assert_int_equal(a->slot_chosen, b->slot_chosen);
    assert_int_equal(a->slot_applied, b->slot_applied);
    assert_int_equal(a->slot_last, b->slot_last);
    assert_int_equal(a->slot_tables, b->slot_tables);
    assert_int_equal(a->log_first, b->log_first);
    assert_int_equal(a->nodes, b->nodes);
    assert_int_equal(a->content_bytes, b->content_bytes);
    assert_int_equal(a->memory_bytes, b->memory_bytes);
    assert_int_equal(a->sessions, b->sessions);
    assert_int_equal(a->locks_held, b->locks_held);
    assert_int_equal(a->locks_waiting, b->locks_waiting);
    assert_int_equal(a->locks_delayed, b->locks_delayed);
    assert_int_equal(a->opens, b->opens);
    assert_int_equal(a->watches, b->watches);
    assert_int_equal(a->history_bytes, b->history_bytes);
    assert_int_equal(a->history_max, b->history_max);
    assert_int_equal(a->history_floor, b->history_floor);
    assert_int_equal(a->cached, b->cached);
    assert_int_equal(a->held, b->held);
    assert_int_equal(a->has_age, b->has_age);
    assert_int_equal(a->age_ms, b->age_ms);
    assert_int_equal(a->stretch_ms, b->stretch_ms);
    assert_int_equal(a->backup_ms_ago, b->backup_ms_ago);
    assert_int_equal(a->reservations, b->reservations);
    assert_int_equal(a->reserved_ms, b->reserved_ms);
    assert_true(same(a->reserved_home, b->reserved_home));
    assert_int_equal(a->decisions, b->decisions);
    assert_int_equal(a->group_sealed_ms, b->group_sealed_ms);
    assert_true(same(a->group_move, b->group_move));
    assert_int_equal(a->group_move_ms, b->group_move_ms);
    assert_true(same(a->group_move_cell, b->group_move_cell));
    assert_int_equal(a->group_links_count, b->group_links_count);
    for (uint32_t i = 0; i < a->group_links_count; i++) {
        assert_true(same(a->group_links[i].cell, b->group_links[i].cell));
        assert_true(same(a->group_links[i].state, b->group_links[i].state));
        assert_true(same(a->group_links[i].reason, b->group_links[i].reason));
    }
    assert_true(same(a->digest, b->digest));
    assert_int_equal(a->low_space, b->low_space);
    assert_int_equal(a->survives_known, b->survives_known);
    assert_int_equal(a->survives, b->survives);
    assert_int_equal(a->members_count, b->members_count);
    for (uint32_t i = 0; i < a->members_count; i++) {
        assert_int_equal(a->members[i].id, b->members[i].id);
        assert_true(same(a->members[i].peer, b->members[i].peer));
        assert_true(same(a->members[i].client, b->members[i].client));
        assert_int_equal(a->members[i].heard, b->members[i].heard);
        assert_int_equal(a->members[i].heard_ms_ago, b->members[i].heard_ms_ago);
        assert_int_equal(a->members[i].durable_slot, b->members[i].durable_slot);
        assert_int_equal(a->members[i].learner, b->members[i].learner);
        assert_int_equal(a->members[i].behind, b->members[i].behind);
        assert_int_equal(a->members[i].disk_ms, b->members[i].disk_ms);
        assert_int_equal(a->members[i].low_space, b->members[i].low_space);
    }
    assert_int_equal(a->stateless, b->stateless);
    assert_int_equal(a->receiving, b->receiving);
    assert_int_equal(a->closed_ms, b->closed_ms);
    assert_int_equal(a->changing, b->changing);
    assert_int_equal(a->level, b->level);
    assert_int_equal(a->members_number, b->members_number);
}

static void assert_overview_claim_equal(const struct wire_overview_claim *a,
                                        const struct wire_overview_claim *b)
{
    assert_int_equal(a->mode, b->mode);
    assert_true(a->session == b->session);
    assert_true(same(a->label, b->label));
    assert_true(same(a->principal, b->principal));
    assert_int_equal(a->for_ms, b->for_ms);
    assert_int_equal(a->delayed, b->delayed);
}

static void assert_overview_locks_equal(const struct wire_overview_lock *a, uint32_t a_count,
                                        const struct wire_overview_lock *b, uint32_t b_count)
{
    assert_int_equal(a_count, b_count);
    for (uint32_t i = 0; i < a_count; i++) {
        assert_true(same(a[i].name, b[i].name));
        assert_int_equal(a[i].holders, b[i].holders);
        assert_int_equal(a[i].waiters, b[i].waiters);
        assert_int_equal(a[i].has_holder, b[i].has_holder);
        if (a[i].has_holder) {
            assert_overview_claim_equal(&a[i].holder, &b[i].holder);
        }
        assert_int_equal(a[i].queue_count, b[i].queue_count);
        for (uint32_t k = 0; k < a[i].queue_count; k++) {
            assert_overview_claim_equal(&a[i].queue[k], &b[i].queue[k]);
        }
    }
}

static void assert_quotas_equal(const struct wire_quota *a, uint32_t a_count,
                                const struct wire_quota *b, uint32_t b_count)
{
    assert_int_equal(a_count, b_count);
    for (uint32_t i = 0; i < a_count; i++) {
        assert_true(same(a[i].name, b[i].name));
        assert_true(same(a[i].principal, b[i].principal));
        assert_true(a[i].nodes == b[i].nodes);
        assert_true(a[i].bytes == b[i].bytes);
        assert_int_equal(a[i].used_nodes, b[i].used_nodes);
        assert_int_equal(a[i].used_bytes, b[i].used_bytes);
    }
}

static void assert_reservation_equal(const struct wire_reservation *a,
                                     const struct wire_reservation *b)
{
    assert_true(same(a->home, b->home));
    assert_true(same(a->label, b->label));
    assert_true(same(a->principal, b->principal));
    assert_int_equal(a->for_ms, b->for_ms);
    assert_int_equal(a->more_names, b->more_names);
    assert_int_equal(a->names_count, b->names_count);
    for (uint32_t i = 0; i < a->names_count; i++) {
        assert_true(same(a->names[i].name, b->names[i].name));
        assert_int_equal(a->names[i].written, b->names[i].written);
    }
}

static void assert_overview_equal(const struct wire_overview *a, const struct wire_overview *b)
{
    assert_int_equal(a->replica, b->replica);
    assert_int_equal(a->now_ms, b->now_ms);
    assert_overview_locks_equal(a->held, a->held_count, b->held, b->held_count);
    assert_overview_locks_equal(a->awaited, a->awaited_count, b->awaited, b->awaited_count);
    assert_int_equal(a->has_sessions, b->has_sessions);
    assert_int_equal(a->sessions_count, b->sessions_count);
    for (uint32_t i = 0; i < a->sessions_count; i++) {
        assert_true(a->sessions[i].session == b->sessions[i].session);
        assert_true(same(a->sessions[i].label, b->sessions[i].label));
        assert_true(same(a->sessions[i].principal, b->sessions[i].principal));
        assert_int_equal(a->sessions[i].lease_ms, b->sessions[i].lease_ms);
        assert_int_equal(a->sessions[i].left_ms, b->sessions[i].left_ms);
        assert_int_equal(a->sessions[i].held, b->sessions[i].held);
        assert_int_equal(a->sessions[i].waiting, b->sessions[i].waiting);
    }
    assert_int_equal(a->masters_count, b->masters_count);
    for (uint32_t i = 0; i < a->masters_count; i++) {
        assert_int_equal(a->masters[i].epoch, b->masters[i].epoch);
        assert_int_equal(a->masters[i].replica, b->masters[i].replica);
        assert_int_equal(a->masters[i].since_ms, b->masters[i].since_ms);
    }
    assert_int_equal(a->partial, b->partial);
    assert_quotas_equal(a->quotas, a->quotas_count, b->quotas, b->quotas_count);
    assert_int_equal(a->reservations_count, b->reservations_count);
    for (uint32_t i = 0; i < a->reservations_count; i++) {
        assert_reservation_equal(&a->reservations[i], &b->reservations[i]);
    }
    assert_int_equal(a->has_totals, b->has_totals);
    assert_int_equal(a->totals.counted_ms, b->totals.counted_ms);
    assert_int_equal(a->totals.reads, b->totals.reads);
    assert_int_equal(a->totals.writes, b->totals.writes);
    assert_int_equal(a->totals.keepalives, b->totals.keepalives);
    assert_int_equal(a->totals.events, b->totals.events);
}

static void assert_place_equal(const struct paxos_cursor *a,
                               const struct paxos_cursor *b)
{
    assert_int_equal(a->size, b->size);
    assert_memory_equal(a->bytes, b->bytes, sizeof a->bytes);
}

static void assert_part_equal(const struct wire_snapshot_piece *a,
                              const struct wire_snapshot_piece *b)
{
    assert_int_equal(a->slot, b->slot);
    assert_int_equal(a->position, b->position);
    assert_true(a->digest == b->digest);
    assert_int_equal(a->members_number, b->members_number);
    assert_int_equal(a->cell_level, b->cell_level);
    assert_int_equal(a->wrapped, b->wrapped);
    assert_place_equal(&a->at, &b->at);
    assert_place_equal(&a->next, &b->next);
    assert_true(a->total == b->total);
    assert_true(a->checksum == b->checksum);
    assert_true(same(a->data, b->data));
}

static void assert_claim_equal(const struct wire_claim *a, const struct wire_claim *b)
{
    assert_int_equal(a->held, b->held);
    assert_int_equal(a->delayed, b->delayed);
    assert_int_equal(a->delay_ms, b->delay_ms);
    assert_int_equal(a->left_ms, b->left_ms);
    assert_int_equal(a->mode, b->mode);
    assert_int_equal(a->places, b->places);
    assert_true(a->session == b->session);
    assert_true(same(a->label, b->label));
    assert_int_equal(a->handle, b->handle);
    assert_int_equal(a->token, b->token);
    assert_int_equal(a->since_ms, b->since_ms);
}

static void assert_lock_equal(const struct wire_lock *a, const struct wire_lock *b)
{
    assert_true(same(a->name, b->name));
    assert_int_equal(a->instance, b->instance);
    assert_int_equal(a->more, b->more);
    assert_int_equal(a->claims_count, b->claims_count);
    for (uint32_t i = 0; i < a->claims_count; i++) {
        assert_claim_equal(&a->claims[i], &b->claims[i]);
    }
}

static void assert_read_equal(const struct wire_reply *a, const struct wire_reply *b)
{
    assert_int_equal(a->level, b->level);
    assert_int_equal(a->has_age, b->has_age);
    assert_int_equal(a->age_ms, b->age_ms);
    assert_int_equal(a->cached, b->cached);
    assert_int_equal(a->cache_number, b->cache_number);
    assert_int_equal(a->cache_ms, b->cache_ms);
    assert_int_equal(a->has_acl, b->has_acl);
    for (unsigned i = 0; i < LEASE_RIGHTS; i++) {
        assert_true(same(a->acl[i], b->acl[i]));
    }
}

static void assert_txn_equal(const struct wire_reply *a, const struct wire_reply *b)
{
    assert_true(same(a->refused_part, b->refused_part));
    assert_int_equal(a->refused_place, b->refused_place);
    assert_int_equal(a->succeeded, b->succeeded);
    assert_int_equal(a->results_count, b->results_count);
    for (uint32_t i = 0; i < a->results_count; i++) {
        assert_int_equal(a->results[i].has_stat, b->results[i].has_stat);
        assert_stat_equal(&a->results[i].stat, &b->results[i].stat);
        assert_int_equal(a->results[i].created, b->results[i].created);
        assert_int_equal(a->results[i].has_content, b->results[i].has_content);
        assert_true(same(a->results[i].content, b->results[i].content));
        assert_true(same(a->results[i].name, b->results[i].name));
    }
}

static void assert_group_equal(const struct wire_reply *a, const struct wire_reply *b)
{
    assert_int_equal(a->cell, b->cell);
    assert_int_equal(a->group_epoch, b->group_epoch);
    assert_memory_equal(&a->ticket, &b->ticket, sizeof a->ticket);
    assert_int_equal(a->bind, b->bind);
    assert_int_equal(a->moves, b->moves);
    assert_true(same(a->given, b->given));
}

static void assert_reply_equal(const struct wire_reply *a, const struct wire_reply *b)
{
    assert_group_equal(a, b);
    assert_true(same(a->id, b->id));
    assert_int_equal(a->error, b->error);
    assert_int_equal(a->method, b->method);
    assert_true(same(a->master, b->master));
    assert_int_equal(a->master_id, b->master_id);
    assert_int_equal(a->has_position, b->has_position);
    assert_int_equal(a->epoch, b->epoch);
    assert_int_equal(a->revision, b->revision);
    assert_int_equal(a->slot, b->slot);
    assert_int_equal(a->position, b->position);
    assert_int_equal(a->has_stat, b->has_stat);
    assert_stat_equal(&a->stat, &b->stat);
    assert_int_equal(a->created, b->created);
    assert_int_equal(a->has_content, b->has_content);
    assert_true(same(a->content, b->content));
    assert_int_equal(a->more, b->more);
    assert_int_equal(a->children_count, b->children_count);
    for (uint32_t i = 0; i < a->children_count; i++) {
        assert_true(same(a->children[i].name, b->children[i].name));
        assert_stat_equal(&a->children[i].stat, &b->children[i].stat);
        assert_int_equal(a->children[i].denied, b->children[i].denied);
    }
    assert_read_equal(a, b);
    assert_txn_equal(a, b);
    assert_true(same(a->name, b->name));
    assert_true(same(a->owner, b->owner));
    assert_quotas_equal(a->quota, a->quota != NULL, b->quota, b->quota != NULL);
    assert_quotas_equal(a->owner_quota, a->owner_quota != NULL, b->owner_quota,
                        b->owner_quota != NULL);
    assert_int_equal(a->ttl_ms, b->ttl_ms);
    assert_int_equal(a->places, b->places);
    assert_int_equal(a->session, b->session);
    assert_true(same(a->secret, b->secret));
    assert_int_equal(a->lease_ms, b->lease_ms);
    assert_int_equal(a->token, b->token);
    assert_true(same(a->sequencer, b->sequencer));
    assert_int_equal(a->next_instance, b->next_instance);
    assert_int_equal(a->valid, b->valid);
    assert_int_equal(a->left_ms, b->left_ms);
    assert_int_equal(a->holder != NULL, b->holder != NULL);
    if (a->holder != NULL) {
        assert_claim_equal(a->holder, b->holder);
    }
    assert_int_equal(a->locks_count, b->locks_count);
    for (uint32_t i = 0; i < a->locks_count; i++) {
        assert_lock_equal(&a->locks[i], &b->locks[i]);
    }
    assert_int_equal(a->status != NULL, b->status != NULL);
    if (a->status != NULL) {
        assert_status_equal(a->status, b->status);
    }
    assert_int_equal(a->overview != NULL, b->overview != NULL);
    if (a->overview != NULL) {
        assert_overview_equal(a->overview, b->overview);
    }
    assert_int_equal(a->members_number, b->members_number);
    assert_int_equal(a->piece != NULL, b->piece != NULL);
    if (a->piece != NULL) {
        assert_part_equal(a->piece, b->piece);
    }
}

static void test_replies_round_trip(void **state)
{
    (void)state;
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer b = {.data = NULL};
    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++) {
        const struct wire_reply *sent = &replies[i];
        struct wire_reply got;
        char detail[WIRE_DETAIL_MAX];
        b.size = 0;
        wire_print_reply(&b, sent);
        if (!wire_parse_reply(&memory, sent->method, line_of(&b), &got, detail)) {
            fail_msg("%.*s: %s", (int)b.size, b.data, detail);
        }
        assert_reply_equal(&got, sent);
        if (sent->error != WIRE_OK) {
            assert_text(got.message, sent->message.size > 0 ? sent->message.chars
                                                            : wire_error_text(sent->error));
        }
    }
    wire_buffer_free(&b);
    wire_memory_free(&memory);
}

/* A reply that was truncated at any byte is refused. */
static void test_replies_truncated(void **state)
{
    (void)state;
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer b = {.data = NULL};
    for (size_t i = 0; i < sizeof replies / sizeof replies[0]; i++) {
        b.size = 0;
        wire_print_reply(&b, &replies[i]);
        const struct bytes line = line_of(&b);
        for (size_t cut = 0; cut < line.size; cut++) {
            struct wire_reply got;
            char detail[WIRE_DETAIL_MAX] = "";
            assert_false(wire_parse_reply(&memory, replies[i].method,
                                          bytes_of(line.chars, cut), &got, detail));
            assert_true(detail[0] != 0);
        }
    }
    wire_buffer_free(&b);
    wire_memory_free(&memory);
}

/* Damaged replies are parsed or refused.  Printing the result again lets a sanitizer detect
 * invalid pointers in it. */
static void test_replies_mutated(void **state)
{
    (void)state;
    enum { ROUNDS = 20000, COUNT = sizeof replies / sizeof replies[0] };
    struct wire_memory memory = {.root = NULL};
    struct wire_buffer b = {.data = NULL};
    struct wire_buffer again = {.data = NULL};
    struct rng rng = {.state = 19980501};
    unsigned accepted = 0;
    for (unsigned i = 0; i < ROUNDS; i++) {
        const enum operation method = replies[i % COUNT].method;
        struct wire_reply got;
        char detail[WIRE_DETAIL_MAX];
        b.size = 0;
        wire_print_reply(&b, &replies[i % COUNT]);
        wire_append(&b, "    ", 4); /* Room to grow. */
        size_t size = b.size - 5;
        mutate(&rng, b.data, &size);
        if (wire_parse_reply(&memory, method, bytes_of(b.data, size), &got, detail)) {
            accepted++;
            again.size = 0;
            wire_print_reply(&again, &got);
        }
    }
    /* The test is useful only if some are accepted and some refused. */
    assert_true(accepted > ROUNDS / 100 && accepted < ROUNDS / 2);
    wire_buffer_free(&again);
    wire_buffer_free(&b);
    wire_memory_free(&memory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replies_round_trip),
        cmocka_unit_test(test_replies_truncated),
        cmocka_unit_test(test_replies_mutated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
