/* SPDX-License-Identifier: Apache-2.0
 *
 * A connection that floods a slow service: how long a KeepAlive waits, and what is refused.
 * Time is virtual.
 */
#include "lockd/clients/conn/conn.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

enum {
    PIPE_BYTES = 1536 * 1024, /* What the buffers of both sides hold. */
    TAGS_MAX = 4096,
    STEP_MS = 5,
    THIRD_OF_LEASE_MS = 4000,
    END_MS = 6000,
};

static uint64_t clock_ms = 1000;

/* Replaces the function of the C library. */
int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    (void)clock;
    ret_time->tv_sec = (time_t)(clock_ms / 1000);
    ret_time->tv_nsec = (long)(clock_ms % 1000 * 1000000);
    return 0;
}

struct flood {
    const char *method;
    size_t value_bytes;
    unsigned count;    /* Of requests before the KeepAlive; 0: as many as fill the pipe. */
    bool has_session;  /* The connection has carried a KeepAlive before. */
    unsigned serve_ms; /* The service answers one request in this time; 0: it stalls. */
    size_t reply_bytes;
};

struct outcome {
    uint64_t keepalive_ms; /* How long it waited; END_MS: it was never read. */
    unsigned taken, refused;
    unsigned outstanding_max;
};

struct world {
    struct conns *conns;
    uint64_t tags[TAGS_MAX]; /* Ring. */
    unsigned answered, keepalives;
    struct outcome outcome;
};

static void on_request(void *context, uint64_t now_ms, uint64_t client, uint64_t tag,
                       const struct wire_request *request)
{
    (void)now_ms;
    (void)client;
    struct world *w = context;
    if (request->method == OP_SESSION_KEEPALIVE) {
        w->keepalives++;
        return;
    }
    w->tags[w->outcome.taken++ % TAGS_MAX] = tag;
    const unsigned outstanding = w->outcome.taken - w->answered;
    assert_true(outstanding <= TAGS_MAX);
    if (outstanding > w->outcome.outstanding_max) {
        w->outcome.outstanding_max = outstanding;
    }
}

static void on_refused(void *context, uint64_t client, enum operation method,
                       enum wire_error error)
{
    (void)client;
    (void)method;
    struct world *w = context;
    assert_int_equal(error, WIRE_OVERLOADED);
    w->outcome.refused++;
}

static void on_forget(void *context, uint64_t client)
{
    (void)context;
    (void)client;
}

static void on_slow(void *context, uint64_t client, bool slow)
{
    (void)context;
    (void)client;
    (void)slow;
}

#define HEAD "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":"
#define SESSION "\"session\":\"0000000000000001-00000000000000000000000000000000\""
#define PUT "\"name\":\"/ls/local/f\",\"content\":\"%0*d\""

static struct wire_buffer input_of(const struct flood *f)
{
    static const char keepalive[] = HEAD "\"session.keepalive\",\"params\":{" SESSION "}}\n";
    static char line[WIRE_LINE_MAX];
    const int width = (int)f->value_bytes;
    if (strcmp(f->method, "txn") == 0) {
        sprintf(line, HEAD "\"node.txn\",\"params\":{\"then\":[{\"op\":\"put\"," PUT "}]}}\n",
                width, 0);
    } else if (strcmp(f->method, "close") == 0) {
        sprintf(line, HEAD "\"session.close\",\"params\":{" SESSION ",\"request\":1}}\n");
    } else {
        sprintf(line, HEAD "\"node.put\",\"params\":{" PUT "}}\n", width, 0);
    }
    struct wire_buffer input = {.data = NULL};
    if (f->has_session) {
        wire_append(&input, keepalive, sizeof keepalive - 1);
    }
    for (unsigned i = 0; f->count > 0 ? i < f->count : input.size < PIPE_BYTES; i++) {
        wire_append(&input, line, strlen(line));
    }
    wire_append(&input, keepalive, sizeof keepalive - 1);
    return input;
}

static void serve(struct world *w, const struct flood *f)
{
    static char message[CONN_REPLY_ASSUMED];
    memset(message, 'x', f->reply_bytes);
    if (f->serve_ms > 0 && clock_ms % f->serve_ms < STEP_MS && w->answered < w->outcome.taken) {
        struct wire_reply reply = {.error = WIRE_DENIED,
                                   .message = {.chars = message, .size = f->reply_bytes}};
        conns_reply(w->conns, /* client= */ 1, w->tags[w->answered++ % TAGS_MAX], &reply);
    }
}

static struct outcome outcome_of(struct flood f)
{
    static char replies[1024 * 1024];
    const struct config config = {.clients_max = 1,
                                  .requests_max = 64,
                                  .output_max_bytes = 1u << 26,
                                  .buffered_max = 1u << 30,
                                  .line_deadline_ms = 60000,
                                  .idle_deadline_ms = 60000};
    struct world w = {.outcome.keepalive_ms = 0};
    struct ev_loop *loop = ev_loop_new(EVFLAG_AUTO);
    const struct conns_handler handler = {.request = on_request,
                                          .refused = on_refused,
                                          .forget = on_forget,
                                          .slow = on_slow,
                                          .context = &w};
    int pair[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    w.conns = conns_new(loop, &config, /* workers= */ 1, &handler);
    conns_accept(w.conns, /* client= */ 1,
                 &(struct conn_accepted){.fd = pair[0], .principal = "p"});
    struct wire_buffer input = input_of(&f);
    for (size_t sent = 0;
         w.keepalives < 1u + f.has_session && w.outcome.keepalive_ms < END_MS;) {
        const ssize_t more = write(pair[1], input.data + sent, input.size - sent);
        sent += more > 0 ? (size_t)more : 0;
        ev_run(loop, EVRUN_NOWAIT);
        conns_read(w.conns);
        serve(&w, &f);
        conns_resume(w.conns);
        conns_flush(w.conns);
        while (read(pair[1], replies, sizeof replies) > 0) {
        }
        clock_ms += STEP_MS;
        w.outcome.keepalive_ms += STEP_MS;
    }
    wire_buffer_free(&input);
    conns_free(w.conns);
    ev_loop_destroy(loop);
    close(pair[1]);
    return w.outcome;
}

/* -------------------------------------------------------------------- tests */

static void a_keepalive_behind_a_flood_is_read_in_time(void **state)
{
    (void)state;
    static const struct flood floods[] = {
        {"put", .value_bytes = 20, .has_session = true, .serve_ms = 10},
        {"put", .value_bytes = 100000, .has_session = true, .serve_ms = 1000},
        {"put", .value_bytes = 262144, .has_session = true, .serve_ms = 3000},
        {"txn", .value_bytes = 20, .has_session = true, .serve_ms = 10, .reply_bytes = 8000},
        {"put", .value_bytes = 20, .serve_ms = 0},
    };
    for (size_t i = 0; i < sizeof floods / sizeof floods[0]; i++) {
        const struct outcome outcome = outcome_of(floods[i]);
        assert_in_range(outcome.keepalive_ms, CONN_OVERDUE_MS, THIRD_OF_LEASE_MS);
        assert_true(outcome.refused > 0);
        assert_true(outcome.outstanding_max <= 64 + CONN_OVERDUE_REQUESTS);
    }
}

/* TCP slows such a client down. */
static void a_bulk_load_without_a_session_is_not_refused(void **state)
{
    (void)state;
    const struct outcome small = outcome_of((struct flood){"put", 20, .serve_ms = 100});
    assert_int_equal(small.refused, 0);
    assert_int_equal(small.outstanding_max, 64);
    const struct outcome large = outcome_of((struct flood){"put", 100000, .serve_ms = 400});
    assert_int_equal(large.refused, 0);
    assert_int_equal(large.outstanding_max, CONN_COMMAND_BYTES / 100000 + 1);
}

static void a_session_that_is_served_quickly_is_not_refused(void **state)
{
    (void)state;
    const struct outcome outcome = outcome_of(
        (struct flood){"put", 10000, .count = 500, .has_session = true, .serve_ms = 10});
    assert_int_equal(outcome.taken, 500);
}

/* A session of liblockd has up to 100 calls outstanding.  A refusal could change their order.
 */
static void few_commands_are_not_refused(void **state)
{
    (void)state;
    const struct outcome puts =
        outcome_of((struct flood){"put", 1000, .count = 100, .has_session = true});
    assert_int_equal(puts.taken, 100);
    assert_true(puts.keepalive_ms < 2 * CONN_OVERDUE_MS);
    const struct outcome txns = outcome_of((struct flood){
        "txn", 200, .count = 100, .has_session = true, .serve_ms = 20, .reply_bytes = 16000});
    assert_int_equal(txns.taken, 100);
}

static void commands_that_free_something_are_not_refused(void **state)
{
    (void)state;
    const struct outcome outcome =
        outcome_of((struct flood){"close", .count = 2 * CONN_OVERDUE_REQUESTS});
    assert_int_equal(outcome.taken, 2 * CONN_OVERDUE_REQUESTS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_keepalive_behind_a_flood_is_read_in_time),
        cmocka_unit_test(a_bulk_load_without_a_session_is_not_refused),
        cmocka_unit_test(a_session_that_is_served_quickly_is_not_refused),
        cmocka_unit_test(few_commands_are_not_refused),
        cmocka_unit_test(commands_that_free_something_are_not_refused),
    };
    return cmocka_run_group_tests_name("conn_window", tests, NULL, NULL);
}
