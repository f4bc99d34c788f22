/* SPDX-License-Identifier: Apache-2.0
 *
 * Handshakes on a thread: they succeed, and streams whose owners have gone are freed.
 */
#include "lockd/os/handshake_thread.h"
#include "tests/unit/libclient/shared/tls/certificates.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { STREAMS = 20 };

struct owner {
    struct tls_stream *accepts, *connects;
    struct handshake_step *step;
    unsigned done;
    char content[16];
    struct owner *abandons; /* When its own step has ended. */
};

struct world {
    struct ev_loop *loop;
    struct handshake_thread *handshake_thread, *second;
    struct authority authority;
    struct tls_context *server, *client;
    struct owner owner[STREAMS];
};

static void abandon(struct owner *o)
{
    handshake_abandon(o->step);
    o->step = NULL;
    o->accepts = NULL;
}

static void on_done(void *owner, const void *content, size_t size)
{
    struct owner *o = owner;
    o->step = NULL;
    o->done++;
    assert_true(size < sizeof o->content);
    memcpy(o->content, content, size);
    if (o->abandons != NULL) {
        abandon(o->abandons);
    }
}

static int open_world(void **state)
{
    struct world *w = calloc(1, sizeof *w);
    *state = w;
    authority_open(&w->authority);
    const struct pair server =
        authority_make(&w->authority, "server", "DNS:a.example", 10, false);
    const struct pair client = authority_make(&w->authority, "client", NULL, 10, false);
    w->server = load(&server, w->authority.path, NULL);
    w->client = load(&client, w->authority.path, NULL);
    w->loop = ev_loop_new(EVFLAG_AUTO);
    w->handshake_thread = handshake_thread_new(w->loop, on_done);
    w->second = handshake_thread_new(w->loop, on_done);
    assert_true(w->handshake_thread != NULL && w->second != NULL);
    for (int i = 0; i < STREAMS; i++) {
        w->owner[i].accepts = tls_stream_accept(w->server);
        w->owner[i].connects = tls_stream_connect(w->client, "a.example", NULL, NULL);
    }
    return 0;
}

static int close_world(void **state)
{
    struct world *w = *state;
    for (int i = 0; i < STREAMS; i++) {
        tls_stream_free(w->owner[i].accepts);
        tls_stream_free(w->owner[i].connects);
    }
    handshake_thread_free(w->handshake_thread);
    handshake_thread_free(w->second);
    ev_loop_destroy(w->loop);
    tls_context_release(w->server);
    tls_context_release(w->client);
    authority_close(&w->authority);
    free(w);
    return 0;
}

/* Gives what the client has to say to a shaker. */
static void begin(struct handshake_thread *s, struct owner *o)
{
    size_t size = 0;
    const void *output = tls_stream_output(o->connects, &size);
    o->step = handshake_begin(s, o->accepts, output, size, o);
    assert_non_null(o->step);
    tls_stream_sent(o->connects, size);
}

static void wait_for_all(struct world *w)
{
    while (handshake_steps_pending(w->handshake_thread) + handshake_steps_pending(w->second) > 0) {
        ev_run(w->loop, EVRUN_ONCE);
    }
}

/* Two threads check certificates against the same CA at the same time. */
static void handshakes_end_and_return_content(void **state)
{
    struct world *w = *state;
    char none[64 * 1024];
    for (int i = 0; i < STREAMS; i++) {
        begin(i % 2 == 0 ? w->handshake_thread : w->second, &w->owner[i]);
    }
    assert_int_equal(handshake_steps_pending(w->handshake_thread), STREAMS / 2);
    wait_for_all(w);
    for (int i = 0; i < STREAMS; i++) {
        struct owner *o = &w->owner[i];
        size_t size = 0;
        const void *output = tls_stream_output(o->accepts, &size);
        assert_int_equal(tls_stream_receive(o->connects, output, size, none), 0);
        tls_stream_sent(o->accepts, size);
        assert_true(tls_stream_send(o->connects, "hello", 5)); /* Together with its answer. */
    }
    for (int i = 0; i < STREAMS; i++) {
        begin(i % 2 == 0 ? w->handshake_thread : w->second, &w->owner[i]);
    }
    wait_for_all(w);
    for (int i = 0; i < STREAMS; i++) {
        assert_int_equal(w->owner[i].done, 2);
        assert_int_equal(tls_stream_state(w->owner[i].accepts), TLS_READY);
        assert_string_equal(w->owner[i].content, "hello");
    }
}

/* Also by another owner, when both steps have ended. */
static void abandoned_streams_are_freed(void **state)
{
    struct world *w = *state;
    w->owner[0].abandons = &w->owner[1];
    for (int i = 0; i < STREAMS; i++) {
        begin(w->handshake_thread, &w->owner[i]);
    }
    for (int i = 2; i < STREAMS; i++) {
        abandon(&w->owner[i]);
    }
    wait_for_all(w);
    assert_int_equal(w->owner[0].done, 1);
    for (int i = 1; i < STREAMS; i++) {
        assert_int_equal(w->owner[i].done, 0);
    }
}

/* The thread may be at work. */
static void a_shaker_ends_with_abandoned_steps(void **state)
{
    struct world *w = *state;
    for (int i = 0; i < STREAMS; i++) {
        begin(w->handshake_thread, &w->owner[i]);
        abandon(&w->owner[i]);
    }
}

#define IN_A_WORLD(test) cmocka_unit_test_setup_teardown(test, open_world, close_world)

int main(void)
{
    const struct CMUnitTest tests[] = {
        IN_A_WORLD(handshakes_end_and_return_content),
        IN_A_WORLD(abandoned_streams_are_freed),
        IN_A_WORLD(a_shaker_ends_with_abandoned_steps),
    };
    return cmocka_run_group_tests_name("handshake_thread", tests, NULL, NULL);
}
