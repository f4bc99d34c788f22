/* SPDX-License-Identifier: Apache-2.0
 *
 * The client's engine with a server that sends any bytes, split anywhere.  Every call ends
 * exactly once, and the engine keeps its invariants.
 *
 * Input: steps.  Some let time pass, begin a call or break the connection.  Most are bytes from
 * the server, up to a newline.  In them the byte 1 stands for the id of the oldest unanswered
 * request, so that inputs can contain valid replies.
 */
#include "tests/fuzz/fuzz.h"

#include <stdio.h>

#include "libclient/engine/engine.h"

enum { CALLS_MAX = 32, STEPS_MAX = 200, REQUEST_ID = 1 };

struct call {
    unsigned ended; /* How many times its callback ran. */
};

struct client {
    struct engine *engine;
    uint64_t now_ms;
    uint64_t link;           /* The engine's number of the connection; 0: none. */
    struct wire_buffer sent; /* The client's bytes on this connection. */
    size_t answered;         /* How many of them the server has answered. */
    struct call calls[CALLS_MAX];
    uint32_t calls_count;
    struct lockd_session *session;
    struct lockd_watch *watch;
};

static const struct bytes name = {.chars = "/ls/local/f", .size = 11};

/* ------------------------------------------------------------------- the driver */

static void on_done(void *context, const struct lockd_answer *answer)
{
    struct call *call = context;
    (void)answer;
    call->ended++;
}

static void on_told(void *context, struct lockd_watch *watch, const struct lockd_event *event)
{
    (void)context;
    (void)watch;
    (void)event;
}

static void take_events(struct client *c)
{
    struct engine_event event;
    while (engine_event(c->engine, &event)) {
        if (event.done != NULL) {
            event.done(event.context, event.answer);
        }
        lockd_answer_free(event.answer);
        lockd_event_free(event.happened);
        lockd_leader_free(event.leader);
    }
    engine_check(c->engine);
}

/* Does what the engine requests.  Every connection attempt succeeds. */
static void drive(struct client *c)
{
    take_events(c);
    const uint64_t wanted = engine_request(c->engine)->link;
    if (wanted != c->link) {
        c->link = wanted;
        c->sent.size = c->answered = 0;
        if (wanted != 0) {
            engine_connected(c->engine, c->now_ms, wanted);
            take_events(c);
        }
    }
    const struct engine_request *request = engine_request(c->engine);
    if (c->link != 0 && request->link == c->link && request->output.size > 0) {
        const size_t size = request->output.size;
        wire_append(&c->sent, request->output.chars, size);
        engine_sent(c->engine, c->now_ms, c->link, size);
        take_events(c);
    }
}

static void pass(struct client *c, uint64_t ms)
{
    const uint64_t until_ms = c->now_ms + ms;
    for (;;) {
        const uint64_t wake_ms = engine_request(c->engine)->wake_at_ms;
        if (wake_ms > until_ms) {
            break;
        }
        c->now_ms = wake_ms > c->now_ms ? wake_ms : c->now_ms;
        engine_tick(c->engine, c->now_ms);
        drive(c);
    }
    c->now_ms = until_ms;
    engine_tick(c->engine, c->now_ms);
    drive(c);
}

/* ------------------------------------------------------------------- the server */

/* The id of the oldest unanswered request.  It counts as answered from then on. */
static struct bytes next_id(struct client *c)
{
    static const char key[] = "\"id\":";
    const size_t left = c->sent.size - c->answered;
    if (left == 0) {
        return (struct bytes){.chars = "0", .size = 1};
    }
    const char *from = c->sent.data + c->answered;
    const char *at = memmem(from, left, key, sizeof key - 1);
    const char *newline = memchr(from, '\n', left);
    assert(at != NULL && newline != NULL && at < newline); /* The client sends whole lines. */
    at += sizeof key - 1;
    c->answered += (size_t)(newline - from) + 1;
    return (struct bytes){.chars = at, .size = strcspn(at, ",}")};
}

static void receive(struct client *c, const void *data, size_t size)
{
    if (size > 0 && c->link != 0) {
        engine_received(c->engine, c->now_ms, c->link, data, size);
        drive(c);
    }
}

/* The client receives the input up to the next newline, and the newline. */
static void receive_line(struct client *c, struct reader *r)
{
    const uint8_t *from = r->data + r->at;
    const uint8_t *newline = memchr(from, '\n', read_left(r));
    const uint8_t *end = newline == NULL ? from + read_left(r) : newline + 1;
    (void)read_raw(r, (size_t)(end - from));
    for (const uint8_t *mark; from < end; from = mark + 1) {
        mark = memchr(from, REQUEST_ID, (size_t)(end - from));
        receive(c, from, (size_t)((mark == NULL ? end : mark) - from));
        if (mark == NULL) {
            return;
        }
        const struct bytes id = next_id(c);
        char copy[WIRE_ID_MAX];
        const size_t size = id.size < sizeof copy ? id.size : sizeof copy;
        memcpy(copy, id.chars, size);
        receive(c, copy, size);
    }
}

/* -------------------------------------------------------------------- the calls */

static void begin_call(struct client *c, uint32_t which)
{
    static const enum operation methods[] = {OP_NODE_GET,    OP_NODE_STAT, OP_NODE_LIST,
                                             OP_NODE_PUT,    OP_LOCK_LIST, OP_LOCK_CHECK,
                                             OP_NODE_GET_ACL};
    enum { METHODS = sizeof methods / sizeof *methods };
    struct call *call = &c->calls[c->calls_count];
    enum lockd_rc rc = LOCKD_E_INVALID;
    if (c->calls_count == CALLS_MAX) {
        return;
    }
    if (which < METHODS) {
        const bool is_put = methods[which] == OP_NODE_PUT;
        const struct wire_request request = {
            .method = methods[which],
            .name = name,
            .has_content = is_put,
            .content = name,
            .mode = LEASE_EXCLUSIVE,
            /* A put with a token proclaims, which needs a session. */
            .token = is_put && c->session == NULL ? 0 : 7,
            .if_generation = LEASE_ANY,
            .if_instance = LEASE_ANY};
        const bool in_session = which < 2 || is_put;
        rc = engine_call(c->engine, c->now_ms, in_session ? c->session : NULL, &request, 5000,
                         on_done, call);
    } else if (which == METHODS && c->session != NULL) {
        struct lockd_lock *lock = NULL;
        rc = engine_acquire(c->session, c->now_ms, name.chars, NULL, 5000, on_done, call, &lock);
    } else if (which == METHODS + 1 && c->session != NULL) {
        struct lockd_handle *handle = NULL;
        rc = engine_open(c->session, c->now_ms, name.chars, NULL, 5000, on_done, call, &handle);
    } else if (which == METHODS + 2 && c->watch == NULL) {
        const struct lockd_watch_options options = {.size = sizeof options, .told = on_told};
        rc = engine_watch(c->engine, c->now_ms, name.chars, &options, 5000, on_done, call,
                          &c->watch);
    } else if (which > METHODS + 2 && c->session == NULL) {
        const struct lockd_session_options options = {
            .size = sizeof options, .lease_ms = 12000, .cache = which % 2 == 0};
        rc = engine_session_open(c->engine, c->now_ms, &options, 5000, on_done, call,
                                 &c->session);
    }
    if (rc == LOCKD_OK) {
        c->calls_count++;
    }
    drive(c);
}

static void step(struct client *c, struct reader *r)
{
    const uint32_t what = pick(r, 64);
    if (what < 16) {
        begin_call(c, what);
    } else if (what < 24) {
        pass(c, UINT64_C(4) << (2 * (what - 16)));
    } else if (what == 24 && c->link != 0) {
        engine_lost(c->engine, c->now_ms, c->link, "Connection reset by peer");
        c->link = 0;
        drive(c);
    } else if (what == 25) {
        const struct bytes part = pick_bytes(r, UINT8_MAX);
        receive(c, part.data, part.size);
    } else {
        receive_line(c, r);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct client c = {.now_ms = 1000000};
    struct reader r = reader_over(bytes_of(data, size));
    const struct engine_config config = {.endpoints = "10.0.0.1,10.0.0.2",
                                         .label = "test",
                                         .drift_ppm = 10000,
                                         .connect_ms = 1000,
                                         .seed = 7};
    const enum lockd_rc rc = engine_new(&config, &c.engine);
    assert(rc == LOCKD_OK);
    drive(&c);
    for (uint32_t i = 0; i < STEPS_MAX && read_left(&r) > 0; i++) {
        step(&c, &r);
    }
    if (size % 2 == 0) { /* All calls time out, or the client is closed. */
        pass(&c, 10000);
    } else {
        engine_close(c.engine, c.now_ms);
        take_events(&c);
    }
    for (uint32_t i = 0; i < c.calls_count; i++) {
        assert(c.calls[i].ended == 1);
    }
    engine_free(c.engine);
    wire_buffer_free(&c.sent);
    return 0;
}
