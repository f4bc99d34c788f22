/* SPDX-License-Identifier: Apache-2.0
 *
 * requests.h -- requests of sessions to a cell in memory.
 */
#ifndef TESTS_UNIT_LOCKD_CORE_REQUESTS_H
#define TESTS_UNIT_LOCKD_CORE_REQUESTS_H

#include "tests/unit/lockd/core/support.h"

enum { LEASE = 1000 }; /* Default lease of the sessions in these tests. */

/* ----------------------------------------------------------------- requests */

static inline struct wire_request request_of(enum operation op, uint64_t tag,
                                             uint64_t session)
{
    return (struct wire_request){
        .caller.client = 1,
        .caller.tag = tag,
        .method = op,
        .caller.principal = bytes_of("p", 1),
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
        .session = session,
        .secret = bytes_of("secret", 6),
        .request = tag, /* A retry sets the old number. */
        .kind = LEASE_FILE,
        .mode = LEASE_EXCLUSIVE,
    };
}

static inline void submit(struct cell *cell, uint32_t index,
                          const struct wire_request *request)
{
    service_request(cell->replica[index].s, cell->now_ms, request);
    cell->replica[index].more = true;
}

static inline void open_session(struct cell *cell, uint32_t index, uint64_t tag,
                                uint64_t session)
{
    struct wire_request request = request_of(OP_SESSION_OPEN, tag, session);
    request.lease_ms = LEASE;
    request.label = bytes_of("a test", 6);
    submit(cell, index, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
    assert_int_equal(answer_to(cell, tag)->reply.session, session);
}

static inline void keepalive(struct cell *cell, uint32_t index, uint64_t tag, uint64_t session)
{
    const struct wire_request request = request_of(OP_SESSION_KEEPALIVE, tag, session);
    assert_true(tag < TAGS_MAX);
    cell->asked[tag].session = session;
    cell->asked[tag].ms = cell->now_ms;
    submit(cell, index, &request);
}

static inline struct wire_request acquire_of(uint64_t tag, uint64_t session,
                                             const char *name)
{
    struct wire_request request = request_of(OP_LOCK_ACQUIRE, tag, session);
    request.name = bytes_of(name, strlen(name));
    request.wait_ms = WIRE_FOR_EVER;
    request.create = true;
    return request;
}

static inline void acquire(struct cell *cell, uint32_t index, uint64_t tag, uint64_t session,
                           const char *name)
{
    const struct wire_request request = acquire_of(tag, session, name);
    submit(cell, index, &request);
}

static inline void release(struct cell *cell, uint32_t index, uint64_t tag, uint64_t session,
                           const char *name, uint64_t token)
{
    struct wire_request request = request_of(OP_LOCK_RELEASE, tag, session);
    request.name = bytes_of(name, strlen(name));
    request.token = token;
    submit(cell, index, &request);
}

static inline const struct service_reply *reply_to(const struct cell *cell, uint64_t tag)
{
    const struct answer *answer = answer_to(cell, tag);
    assert_non_null(answer);
    return &answer->reply;
}

static inline void assert_refused(const struct cell *cell, uint64_t tag, enum lease_rc rc)
{
    const struct service_reply *reply = reply_to(cell, tag);
    if (reply->outcome != SERVICE_REFUSED || reply->rc != rc) {
        fail_msg("tag %u: %s, %s, instead of: %s", (unsigned)tag,
                 service_outcome_text(reply->outcome), lease_rc_text(reply->rc),
                 lease_rc_text(rc));
    }
}

static inline bool session_exists(const struct cell *cell, uint32_t index, uint64_t session)
{
    struct lease_session known;
    return lease_session_get(service_state(cell->replica[index].s), session, &known);
}

/* Keeps the session alive for `ms`, with a KeepAlive every third of its lease.  `tag` is the
 * last tag used. */
static inline void keep_session_alive(struct cell *cell, uint32_t index, uint64_t *tag,
                                      uint64_t session, uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms; passed += LEASE / 3) {
        keepalive(cell, index, ++*tag, session);
        pass(cell, LEASE / 3);
        assert_int_equal(outcome_of(cell, *tag), SERVICE_DONE);
    }
}

/* ------------------------------------------------------- a cell that begins anew */

static inline void store_row(void *context, const struct lease_row *row)
{
    struct stored_row stored = {
        .key_size = row->key.size, .value = copy_of(row->value), .value_size = row->value.size};
    memcpy(stored.key, row->key.data, row->key.size);
    disk_put_row(context, &stored);
}

/* A cell after a restore.  Each disk has the restored state, as of slot 1. */
static inline struct cell *cell_restored(uint32_t count, uint32_t closed_ms)
{
    struct cell *cell = cell_new(count);
    const struct lease_allocator allocator = {.allocate = test_allocate,
                                              .release = test_release,
                                              .exhausted = test_exhausted,
                                              .context = cell};
    const struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    struct lease_state *l = lease_new(&allocator, &limits);
    lease_convert_to_new_cell(l, 1000, 0, closed_ms);
    for (uint32_t i = 0; i < count; i++) {
        struct disk *disk = &cell->replica[i].disk;
        lease_rows_all(l, store_row, disk);
        disk->chosen_mark = 1;
        disk->at = (struct store_set){.applied_slot = 1, .digest = lease_digest(l)};
    }
    lease_free(l);
    for (uint32_t i = 0; i < count; i++) {
        replica_start(cell, i);
    }
    return cell;
}

#endif
