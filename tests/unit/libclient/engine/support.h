/* SPDX-License-Identifier: Apache-2.0
 *
 * support.h -- runs an engine with a virtual clock and a scripted cell.
 *
 * The test is both the driver and the server.  It receives each request as a struct, and
 * decides what to reply, when, or not at all.
 */
#ifndef TESTS_UNIT_LIBCLIENT_ENGINE_SUPPORT_H
#define TESTS_UNIT_LIBCLIENT_ENGINE_SUPPORT_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "libclient/engine/engine.h"

#define CREDENTIAL_SECRET "0123456789abcdef0123456789abcdef"
#define SESSION_ID UINT64_C(0x5f00000000000001)

enum { LEASE_MS = 12000, STATES_MAX = 32 };

struct world {
    struct engine *engine;
    uint64_t now_ms;
    uint64_t link;           /* Number of the current connection; 0: none. */
    struct wire_buffer sent; /* All bytes that the client has sent on it. */
    size_t taken;            /* Bytes of `sent` that the test has read. */
    struct wire_memory memory;
    enum lockd_state states[STATES_MAX];
    size_t states_count;
    uint64_t sessions_opened;
};

/* The result of a call. */
struct outcome {
    int times; /* How often it was reported. */
    enum lockd_rc rc;
    uint64_t slot;
    uint64_t revision;
    uint64_t instance;
    struct lockd_lock *lock;
    char detail[WIRE_DETAIL_MAX];
    char content[64];
};

static inline void done(void *context, const struct lockd_answer *answer)
{
    struct outcome *o = context;
    o->times++;
    o->rc = answer->rc;
    o->slot = answer->slot;
    o->revision = answer->revision;
    o->instance = answer->has_stat ? answer->stat.instance : 0;
    o->lock = answer->lock;
    snprintf(o->detail, sizeof o->detail, "%s", answer->detail);
    if (answer->content != NULL) {
        snprintf(o->content, sizeof o->content, "%s", (const char *)answer->content);
    }
}

static inline void changed(void *context, struct lockd_session *session, enum lockd_state state)
{
    struct world *w = context;
    (void)session;
    assert_true(w->states_count < STATES_MAX);
    w->states[w->states_count++] = state;
}

/* ---------------------------------------------------------------- the driver */

static inline void deliver(struct world *w)
{
    struct engine_event event;
    while (engine_event(w->engine, &event)) {
        if (event.changed != NULL) {
            event.changed(event.context, event.session, event.state);
        }
        if (event.done != NULL) {
            event.done(event.context, event.answer);
        }
        if (event.told != NULL) {
            event.told(event.context, event.watch, event.happened);
        }
        if (event.observed != NULL) {
            event.observed(event.context, event.observer, event.leader);
        }
        if (event.logged != NULL) {
            event.logged(event.context, event.severity, event.text);
        }
        lockd_answer_free(event.answer);
        lockd_event_free(event.happened);
        lockd_leader_free(event.leader);
    }
    engine_check(w->engine);
}

/* Sends the engine's output, and calls the callbacks that are due. */
static inline void flush(struct world *w)
{
    deliver(w);
    if (w->link != 0 && engine_request(w->engine)->link != w->link) {
        w->link = 0; /* The driver closes it. */
    }
    while (w->link != 0 && engine_request(w->engine)->output.size > 0) {
        const struct bytes output = engine_request(w->engine)->output;
        wire_append(&w->sent, output.chars, output.size);
        engine_sent(w->engine, w->now_ms, w->link, output.size);
        deliver(w);
    }
}

/* Advances the clock, with a tick whenever the engine requests one. */
static inline void advance(struct world *w, uint64_t ms)
{
    const uint64_t until_ms = w->now_ms + ms;
    for (;;) {
        const uint64_t wake_ms = engine_request(w->engine)->wake_at_ms;
        if (wake_ms > until_ms) {
            break;
        }
        w->now_ms = wake_ms > w->now_ms ? wake_ms : w->now_ms;
        engine_tick(w->engine, w->now_ms);
        flush(w);
        assert_true(engine_request(w->engine)->wake_at_ms > w->now_ms);
    }
    w->now_ms = until_ms;
    engine_tick(w->engine, w->now_ms);
    flush(w);
}

/* Makes the requested connection.  Bytes sent over the last one are lost. */
static inline void connect_link(struct world *w)
{
    flush(w);
    assert_int_not_equal(engine_request(w->engine)->link, 0);
    assert_int_not_equal(engine_request(w->engine)->link, w->link);
    w->link = engine_request(w->engine)->link;
    w->sent.size = w->taken = 0;
    engine_connected(w->engine, w->now_ms, w->link);
    flush(w);
}

static inline void lose_link(struct world *w)
{
    const uint64_t link = w->link;
    w->link = 0;
    engine_lost(w->engine, w->now_ms, link, "Connection reset by peer");
    flush(w);
}

static inline void refuse_link(struct world *w)
{
    flush(w);
    assert_int_equal(w->link, 0);
    engine_lost(w->engine, w->now_ms, engine_request(w->engine)->link, "Connection refused");
    flush(w);
}

/* Refuses all connection attempts until `until_ms`. */
static inline void refuse_until(struct world *w, uint64_t until_ms)
{
    while (w->now_ms < until_ms) {
        if (engine_request(w->engine)->link != 0) {
            refuse_link(w);
        }
        const uint64_t wake_ms = engine_request(w->engine)->wake_at_ms;
        advance(w, (wake_ms < until_ms ? wake_ms : until_ms) - w->now_ms);
    }
}

/* ---------------------------------------------------------------- the server */

/* Reads the next request that the client has sent.  It is valid until the next call.  False:
 * there is none. */
static inline bool next_request(struct world *w, struct wire_request *ret_request)
{
    flush(w);
    const char *from = w->sent.data + w->taken;
    const char *newline =
        w->sent.size == w->taken ? NULL : memchr(from, '\n', w->sent.size - w->taken);
    if (newline == NULL) {
        return false;
    }
    struct wire_refusal refusal;
    const struct bytes line = {.chars = from, .size = (size_t)(newline - from)};
    w->taken += line.size + 1;
    if (!wire_parse_request(&w->memory, line, ret_request, &refusal)) {
        fail_msg("%.*s: %s", (int)line.size, line.chars, refusal.detail);
    }
    return true;
}

static inline struct wire_request expect(struct world *w, enum operation method)
{
    struct wire_request r;
    if (!next_request(w, &r)) {
        fail_msg("no request; %s was expected", operation_name(method));
    }
    assert_string_equal(operation_name(r.method), operation_name(method));
    return r;
}

static inline void expect_nothing(struct world *w)
{
    struct wire_request r;
    if (next_request(w, &r)) {
        fail_msg("%s was not expected", operation_name(r.method));
    }
}

static inline void reply(struct world *w, const struct wire_request *to, struct wire_reply r)
{
    struct wire_buffer b = {.data = NULL};
    r.id = to->id;
    r.method = to->method;
    wire_print_reply(&b, &r);
    engine_received(w->engine, w->now_ms, w->link, b.data, b.size);
    wire_buffer_free(&b);
    flush(w);
}

static inline void reply_error(struct world *w, const struct wire_request *to,
                               enum wire_error error)
{
    reply(w, to, (struct wire_reply){.error = error});
}

static inline void reply_status(struct world *w, const struct wire_request *to, bool serving,
                                const char *master, uint64_t epoch)
{
    const struct bytes zero = {.chars = "0000000000000000", .size = 16};
    const struct wire_status status = {
        .version = {.chars = "1", .size = 1},
        .cell = {.chars = "test", .size = 4},
        .cell_id = zero,
        .replica = 1,
        .role = {.chars = "master", .size = 6},
        .serving = serving,
        .master = master == NULL ? 0 : 2,
        .master_address = {.chars = master, .size = master == NULL ? 0 : strlen(master)},
        .epoch = epoch,
        .digest = zero,
    };
    reply(w, to, (struct wire_reply){.status = &status});
}

static inline void notify(struct world *w, const struct wire_notification *n)
{
    struct wire_buffer b = {.data = NULL};
    if (n->notice == WIRE_WATCH_EVENT) {
        wire_print_event_head(&b, n->watch);
        wire_print_event_tail(&b, &n->event);
    } else {
        wire_print_notification(&b, n);
    }
    engine_received(w->engine, w->now_ms, w->link, b.data, b.size);
    wire_buffer_free(&b);
    flush(w);
}

static inline void notify_event(struct world *w, uint64_t watch, struct wire_event event)
{
    event.name = event.name.data != NULL || event.change == WIRE_GAP
                     ? event.name
                     : (struct bytes){.chars = "/ls/local/f", .size = 11};
    event.kind = event.change == WIRE_GAP ? LEASE_KIND_NONE : LEASE_FILE;
    const struct wire_notification n = {
        .notice = WIRE_WATCH_EVENT, .watch = watch, .event = event};
    notify(w, &n);
}

static inline void notify_progress(struct world *w, uint64_t revision)
{
    const struct wire_notification n = {.notice = WIRE_WATCH_PROGRESS, .revision = revision};
    notify(w, &n);
}

/* Replies with a typical result for the method, at `slot`. */
static inline void reply_ok_at(struct world *w, const struct wire_request *to, uint64_t slot)
{
    struct wire_reply r = {
        .has_position = true, .epoch = 65537, .revision = slot, .slot = slot, .position = 1};
    static const struct wire_result results[LEASE_TXN_MAX];
    char sequencer[128];
    const bool is_shared = to->mode == LEASE_SHARED;
    switch (to->method) {
    case OP_SESSION_OPEN:
        r.session = SESSION_ID + w->sessions_opened++;
        r.secret = (struct bytes){.chars = CREDENTIAL_SECRET, .size = WIRE_SECRET};
        r.lease_ms = to->lease_ms;
        break;
    case OP_SESSION_KEEPALIVE:
        r.lease_ms = LEASE_MS;
        break;
    case OP_LOCK_ACQUIRE:
        r.token = 100 + slot;
        snprintf(sequencer, sizeof sequencer, "%.*s:%s:%llu", (int)to->name.size, to->name.chars,
                 is_shared ? "shared" : "exclusive", (unsigned long long)r.token);
        r.sequencer = (struct bytes){.chars = sequencer, .size = strlen(sequencer)};
        break;
    case OP_NODE_GET:
        r.has_content = true;
        r.content = (struct bytes){.chars = "hello", .size = 5};
        r.stat.kind = LEASE_FILE;
        r.has_stat = true;
        break;
    case OP_NODE_OPEN:
    case OP_NODE_PUT:
    case OP_NODE_CREATE:
    case OP_NODE_STAT:
        r.stat = (struct lease_stat){.kind = LEASE_FILE, .instance = 7};
        r.stat.ephemeral = to->method == OP_NODE_OPEN && to->ephemeral;
        r.has_stat = true;
        break;
    case OP_LOCK_CHECK:
        r.valid = true;
        break;
    case OP_NODE_TXN:
        r.succeeded = true;
        r.results = results;
        r.results_count = to->txn.then_count;
        break;
    case OP_NODE_GET_ACL:
        r.has_acl = true;
        r.acl[1] = (struct bytes){.chars = "admins", .size = 6};
        break;
    case OP_NONE:
    case OP_NODE_LIST:
    case OP_NODE_DELETE:
    case OP_SESSION_CLOSE:
    case OP_LOCK_RELEASE:
    case OP_LOCK_CANCEL:
    case OP_LOCK_LIST:
    case OP_CELL_STATUS:
    case OP_CELL_OVERVIEW:
    case OP_NODE_CLOSE:
    case OP_WATCH_ADD:
    case OP_WATCH_REMOVE:
    case OP_NODE_SET_ACL:
    case OP_CACHE_BEGIN:
    case OP_CACHE_ACK:
    case OP_MEMBER_ADD:
    case OP_MEMBER_REMOVE:
    case OP_MEMBER_PROMOTE:
    case OP_CELL_TRANSFER:
    case OP_CELL_CONFIGURE:
    case OP_CELL_BACKUP:
    case OP_CLIENT_IDENTIFY:
    case OP_CLIENT_FORWARD:
    case OP_SESSION_BIND:
    case OP_SESSION_LIST:
    case OP_SESSION_END:
    case OP_GROUP_TAKE:
    case OP_GROUP_RELAY:
    case OP_GROUP_ORDER:
    case OP_GROUP_QUERY:
    case OP_ZNODE_ORDER:
    case OP_ZNODE_QUERY:
        break;
    }
    reply(w, to, r);
}

static inline void reply_ok(struct world *w, const struct wire_request *to)
{
    reply_ok_at(w, to, 10);
}

/* ---------------------------------------------------------------------- setup */

static inline struct world *world_new(const char *endpoints)
{
    struct world *w = calloc(1, sizeof *w);
    assert_non_null(w);
    w->now_ms = 1000000;
    const struct engine_config config = {.endpoints = endpoints,
                                         .label = "test",
                                         .drift_ppm = 10000,
                                         .connect_ms = 1000,
                                         .seed = 7,
                                         .owner = w};
    assert_int_equal(engine_new(&config, &w->engine), LOCKD_OK);
    return w;
}

static inline void world_free(struct world *w)
{
    engine_free(w->engine);
    wire_buffer_free(&w->sent);
    wire_memory_free(&w->memory);
    free(w);
}

/* Connects to a replica that replies that it is the master. */
static inline void connect_to_master(struct world *w)
{
    connect_link(w);
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply_status(w, &r, /* serving= */ true, NULL, 65537);
}

/* Waits until the engine requests a connection again. */
static inline void await_link_request(struct world *w)
{
    while (engine_request(w->engine)->link == 0) {
        advance(w, 10);
    }
}

static inline void reconnect_to_master(struct world *w)
{
    await_link_request(w);
    connect_to_master(w);
}

/* Reconnects to the master of a cell with a different id, as after a wipe or a restore. */
static inline void reconnect_to_new_cell(struct world *w)
{
    const struct bytes id = {.chars = "0000000000000002", .size = 16};
    const struct wire_status status = {.serving = true, .epoch = 1, .cell_id = id, .digest = id};
    await_link_request(w);
    connect_link(w);
    const struct wire_request r = expect(w, OP_CELL_STATUS);
    reply(w, &r, (struct wire_reply){.status = &status});
}

static inline struct lockd_session *begin_session(struct world *w, struct outcome *o)
{
    const struct lockd_session_options options = {
        .size = sizeof options, .lease_ms = LEASE_MS, .changed = changed, .context = w};
    struct lockd_session *session = NULL;
    assert_int_equal(
        engine_session_open(w->engine, w->now_ms, &options, 5000, done, o, &session), LOCKD_OK);
    flush(w);
    return session;
}

/* Opens a session.  Its lease begins now. */
static inline struct lockd_session *open_session(struct world *w)
{
    struct outcome o = {.times = 0};
    struct lockd_session *session = begin_session(w, &o);
    if (w->link == 0) {
        connect_to_master(w);
    }
    const struct wire_request r = expect(w, OP_SESSION_OPEN);
    reply_ok(w, &r);
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_int_equal(engine_session_state(session), LOCKD_SAFE);
    return session;
}

static inline void put(struct world *w, struct lockd_session *session, struct outcome *o)
{
    const struct wire_request r = {.method = OP_NODE_PUT,
                                   .name = {.chars = "/ls/local/f", .size = 11},
                                   .has_content = true,
                                   .content = {.chars = "x", .size = 1},
                                   .if_generation = LEASE_ANY,
                                   .if_instance = LEASE_ANY};
    assert_int_equal(engine_call(w->engine, w->now_ms, session, &r, 5000, done, o), LOCKD_OK);
    flush(w);
}

static inline struct lockd_lock *acquire(struct world *w, struct lockd_session *session,
                                         int timeout_ms, struct outcome *o)
{
    struct lockd_lock *lock = NULL;
    assert_int_equal(
        engine_acquire(session, w->now_ms, "/ls/local/l", NULL, timeout_ms, done, o, &lock),
        LOCKD_OK);
    flush(w);
    return lock;
}

static inline struct lockd_lock *hold(struct world *w, struct lockd_session *session)
{
    struct outcome o = {.times = 0};
    struct lockd_lock *lock = acquire(w, session, 1000, &o);
    const struct wire_request r = expect(w, OP_LOCK_ACQUIRE);
    reply_ok(w, &r);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_true(engine_lock_held(lock));
    return lock;
}

#endif
