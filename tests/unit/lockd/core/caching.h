/* SPDX-License-Identifier: Apache-2.0
 *
 * caching.h -- sessions that cache what they read from a cell in memory.
 *
 * All invalidations that the sessions receive are recorded.
 */
#ifndef TESTS_UNIT_LOCKD_CORE_CACHING_H
#define TESTS_UNIT_LOCKD_CORE_CACHING_H

#include "tests/unit/lockd/core/requests.h"

enum {
    RECEIVED_MAX = 64,
    NAMES_TEXT = 512,
    CACHE_LEASE = 3000, /* Of the cell.  The leases of the sessions are longer. */
    LONG_LEASE = 12000,
};

/* An invalidation.  `names` is like "/a /b/c", or "*" for all names. */
struct invalidation {
    uint64_t session;
    uint64_t client;
    uint64_t number;
    uint64_t at_ms;
    char names[NAMES_TEXT];
};

struct received_invalidations {
    struct cell *cell;
    struct invalidation invalidations[RECEIVED_MAX];
    uint32_t count;
};

static int compare_names(const void *a, const void *b)
{
    return bytes_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

/* Sorts the names, because their order in an invalidation doesn't matter. */
static inline void print_names(const struct service_event *event, char text[NAMES_TEXT])
{
    struct bytes names[WIRE_INVALIDATE_MAX];
    size_t used = 0;
    text[0] = '\0';
    if (event->names_count == 0) {
        snprintf(text, NAMES_TEXT, "*");
        return;
    }
    memcpy(names, event->names, event->names_count * sizeof *names);
    qsort(names, event->names_count, sizeof *names, compare_names);
    for (uint32_t i = 0; i < event->names_count && used < NAMES_TEXT - 80; i++) {
        used += (size_t)snprintf(text + used, NAMES_TEXT - used, "%s/%.*s", i == 0 ? "" : " ",
                                 (int)names[i].size, (const char *)names[i].data);
    }
}

static inline void record_invalidations(void *context, uint32_t index,
                                        const struct service_output *output)
{
    struct received_invalidations *received = context;
    (void)index;
    bool others = false;
    for (uint32_t i = 0; i < output->events_count; i++) {
        const struct service_event *event = &output->events[i];
        if (event->kind != SERVICE_EVENT_INVALIDATE) {
            others = true;
            continue;
        }
        assert_false(others); /* Invalidations come before all other events. */
        assert_true(received->count < RECEIVED_MAX);
        struct invalidation *invalidation = &received->invalidations[received->count++];
        *invalidation = (struct invalidation){.session = event->session,
                                              .client = event->client,
                                              .number = event->number,
                                              .at_ms = received->cell->now_ms};
        print_names(event, invalidation->names);
    }
}

static inline struct cell *record_from(struct received_invalidations *received,
                                       struct cell *cell)
{
    *received = (struct received_invalidations){.cell = cell};
    cell->look = record_invalidations;
    cell->look_context = received;
    return cell;
}

/* The invalidation sent to the session since index `from`; NULL: none.  There must not be
 * two. */
static inline const struct invalidation *
invalidation_of(const struct received_invalidations *received, uint64_t session, uint32_t from)
{
    const struct invalidation *found = NULL;
    for (uint32_t i = from; i < received->count; i++) {
        if (received->invalidations[i].session == session) {
            assert_null(found);
            found = &received->invalidations[i];
        }
    }
    return found;
}

static inline void assert_invalidated(const struct received_invalidations *received,
                                      uint64_t session, uint32_t from, const char *names)
{
    const struct invalidation *invalidation = invalidation_of(received, session, from);
    assert_non_null(invalidation);
    assert_string_equal(invalidation->names, names);
}

/* ----------------------------------------------------------------- requests */

/* By default each session has a connection of its own. */
static inline uint64_t client_of(uint64_t session)
{
    return 1000 + session;
}

static inline struct wire_request cache_request_of(enum operation op, uint64_t tag,
                                                   uint64_t session)
{
    struct wire_request request = request_of(op, tag, session);
    request.caller.client = client_of(session);
    request.cache = true;
    return request;
}

static inline uint32_t open_cache(struct cell *cell, uint32_t index, uint64_t tag,
                                  uint64_t session)
{
    struct wire_request request = cache_request_of(OP_SESSION_OPEN, tag, session);
    request.lease_ms = LONG_LEASE;
    submit(cell, index, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
    return reply_to(cell, tag)->cache_ms;
}

static inline const struct service_reply *ask_cached(struct cell *cell, uint32_t index,
                                                     enum operation op, uint64_t tag,
                                                     uint64_t session, uint64_t client,
                                                     const char *name)
{
    struct wire_request request = cache_request_of(op, tag, session);
    request.caller.client = client;
    request.name = bytes_of(name, strlen(name));
    submit(cell, index, &request);
    settle(cell);
    return reply_to(cell, tag);
}

/* Reads the node.  May the session cache the answer? */
static inline bool may_cache(struct cell *cell, uint32_t index, uint64_t tag, uint64_t session,
                             const char *name)
{
    return ask_cached(cell, index, OP_NODE_STAT, tag, session, client_of(session), name)
        ->cached;
}

static inline void acknowledge(struct cell *cell, uint32_t index, uint64_t tag,
                               uint64_t session, uint64_t number)
{
    struct wire_request request = cache_request_of(OP_CACHE_ACK, tag, session);
    request.cache_number = number;
    submit(cell, index, &request);
    settle(cell);
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
}

/* Acknowledges all invalidations of the session. */
static inline void acknowledge_all(struct cell *cell, uint32_t index, uint64_t tag,
                                   uint64_t session)
{
    acknowledge(cell, index, tag, session, UINT64_MAX);
}

static inline const struct service_reply *
begin_cache(struct cell *cell, uint32_t index, uint64_t tag, uint64_t session, uint64_t client)
{
    struct wire_request request = cache_request_of(OP_CACHE_BEGIN, tag, session);
    request.caller.client = client;
    submit(cell, index, &request);
    settle(cell);
    return reply_to(cell, tag);
}

static inline uint32_t renew_cache(struct cell *cell, uint32_t index, uint64_t tag,
                                   uint64_t session, uint64_t client)
{
    struct wire_request request = cache_request_of(OP_SESSION_KEEPALIVE, tag, session);
    request.caller.client = client;
    submit(cell, index, &request);
    pass(cell, 150); /* The KeepAlive waits for the round of the next heartbeat. */
    assert_int_equal(outcome_of(cell, tag), SERVICE_DONE);
    return reply_to(cell, tag)->cache_ms;
}

static inline void put(struct cell *cell, uint32_t index, uint64_t tag, const char *name,
                       const char *content)
{
    ask(cell, index, OP_NODE_PUT, 1, tag, name, content);
    settle(cell);
}

static inline bool is_open(const struct cell *cell, uint64_t tag)
{
    return answer_to(cell, tag) == NULL;
}

static inline uint64_t held_count(const struct cell *cell, uint32_t index)
{
    return status_of(cell, index).report.held;
}

#endif
