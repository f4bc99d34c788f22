/* SPDX-License-Identifier: Apache-2.0
 *
 * Connections that threads serve: the loop sees the same as without threads.
 */
#include "lockd/clients/clients.h"

#include "lockd/os/clock.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

enum { CLIENTS = 5, THREADS = 2, LIMIT_MS = 60000 };

struct client {
    int fd;
    char got[1024 * 1024];
    size_t got_size;
    bool ended;
};

static const char *const principals[] = {"local", "ops"}; /* Of the ports. */

struct world {
    struct ev_loop *loop;
    struct config config;
    struct clients *clients;
    struct client client[CLIENTS];
    unsigned requests, forgotten, slow, fast;
    uint64_t answered; /* Also the revision of the last progress event. */
    uint64_t last;     /* Client that sent a request. */
    bool silent;       /* Requests get no answer. */
};

/* Each request is answered by an event and a reply. */
static void on_request(void *context, uint64_t now_ms, uint64_t client, uint64_t tag,
                       const struct wire_request *request)
{
    struct world *w = context;
    assert_true(now_ms <= clock_boottime_ms());
    assert_int_equal(request->method, OP_NODE_GET);
    assert_memory_equal(request->name.chars, "/ls/a/f", 7);
    assert_string_equal(clients_principal(w->clients, client),
                        principals[clients_port(w->clients, client)]);
    w->requests++;
    w->last = client;
    if (!w->silent) {
        const struct wire_notification event = {.notice = WIRE_WATCH_PROGRESS,
                                                .revision = ++w->answered};
        struct wire_reply reply = {.method = OP_NODE_GET, .error = WIRE_NO_NODE};
        clients_notify(w->clients, client, &event);
        clients_reply(w->clients, client, tag, &reply);
    }
}

static void on_forget(void *context, uint64_t client)
{
    (void)client;
    struct world *w = context;
    w->forgotten++;
}

static void on_slow(void *context, uint64_t client, bool slow)
{
    (void)client;
    struct world *w = context;
    *(slow ? &w->slow : &w->fast) += 1;
}

static void turn(struct world *w)
{
    ev_run(w->loop, EVRUN_NOWAIT);
    clients_read(w->clients);
    clients_resume(w->clients);
    clients_flush(w->clients);
}

static void read_client(struct client *c)
{
    ssize_t got = 0;
    do {
        c->got_size += (size_t)got;
        got = read(c->fd, c->got + c->got_size, sizeof c->got - 1 - c->got_size);
    } while (got > 0);
    c->ended = got == 0;
    c->got[c->got_size] = 0;
}

static bool in_time(uint64_t begun_ms)
{
    assert_true(clock_boottime_ms() - begun_ms < LIMIT_MS);
    return true;
}

static int open_world(void **state)
{
    struct world *w = calloc(1, sizeof *w);
    *state = w;
    w->loop = ev_default_loop(EVFLAG_AUTO);
    w->config = (struct config){.clients_max = 100,
                                .requests_max = 64,
                                .output_max_bytes = 64 * 1024 * 1024,
                                .buffered_max = 1u << 30,
                                .line_deadline_ms = 10000,
                                .idle_deadline_ms = 60000,
                                .io_uring = false, /* valgrind doesn't see what it writes. */
                                .io_threads = THREADS,
                                .io_busy_percent = 0};
    const struct conns_handler handler = {
        .request = on_request, .forget = on_forget, .slow = on_slow, .context = w};
    w->clients = clients_new(w->loop, &w->config, &handler);
    assert_non_null(w->clients);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        int pair[2];
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
        w->client[i].fd = pair[1];
        clients_accept(w->clients, &(struct conn_accepted){.fd = pair[0],
                                                           .port = i % 2,
                                                           .principal = principals[i % 2]});
        turn(w); /* The later ones are accepted by threads. */
    }
    return 0;
}

static int close_world(void **state)
{
    struct world *w = *state;
    clients_free(w->clients);
    for (int i = 0; i < CLIENTS; i++) {
        close(w->client[i].fd);
    }
    free(w);
    return 0;
}

static void ask(const struct client *c, unsigned id)
{
    char line[128];
    const int size = snprintf(line, sizeof line,
                              "{\"jsonrpc\":\"2.0\",\"id\":%u,\"method\":\"node.get\","
                              "\"params\":{\"name\":\"/ls/a/f\"}}\n",
                              id);
    assert_int_equal(write(c->fd, line, (size_t)size), size);
}

/* Checks that `client` got an event before each reply, and both in order. */
static void expect_answers(struct client *c, unsigned count)
{
    unsigned long long revision = 0;
    const char *at = c->got;
    for (unsigned id = 0; id < count; id++) {
        char expected[64];
        const char *event = strstr(at, "\"revision\":");
        assert_non_null(event);
        const unsigned long long next = strtoull(event + 11, NULL, 10);
        assert_true(next > revision);
        revision = next;
        snprintf(expected, sizeof expected, "\"id\":%u,", id);
        const char *reply = strstr(at, expected);
        assert_true(reply != NULL && reply > event);
        at = strchr(reply, '\n') + 1;
    }
    assert_int_equal(*at, 0);
    c->got_size = 0;
}

static void exchange(struct world *w, unsigned count)
{
    const uint64_t begun_ms = clock_boottime_ms();
    const unsigned before = w->requests;
    for (unsigned id = 0; id < count; id++) {
        for (int i = 0; i < CLIENTS; i++) {
            ask(&w->client[i], id);
        }
        turn(w);
    }
    size_t lines = 0;
    while (w->requests - before < count * CLIENTS || lines < 2ul * count * CLIENTS) {
        turn(w);
        lines = 0;
        for (int i = 0; i < CLIENTS; i++) {
            read_client(&w->client[i]);
            for (size_t k = 0; k < w->client[i].got_size; k++) {
                lines += w->client[i].got[k] == '\n';
            }
        }
        assert_true(in_time(begun_ms));
    }
    for (int i = 0; i < CLIENTS; i++) {
        expect_answers(&w->client[i], count);
    }
}

static void threads_answer_in_order(void **state)
{
    struct world *w = *state;
    exchange(w, 250); /* Fewer than a socket takes in without a reader. */
    assert_false(clients_drained(w->clients)); /* That can't be known while threads run. */
    assert_int_equal(w->forgotten, 0);
}

/* The connections outlive the threads, and what was under way arrives. */
static void the_loop_takes_over_again(void **state)
{
    struct world *w = *state;
    const uint64_t begun_ms = clock_boottime_ms();
    exchange(w, 10);
    for (int i = 0; i < CLIENTS; i++) {
        ask(&w->client[i], 0);
    }
    clients_end_threads(w->clients);
    while (!clients_drained(w->clients) || w->requests < 11 * CLIENTS) {
        turn(w);
        assert_true(in_time(begun_ms));
    }
    for (int i = 0; i < CLIENTS; i++) {
        read_client(&w->client[i]);
        expect_answers(&w->client[i], 1);
    }
    exchange(w, 10);
    assert_true(clients_drained(w->clients));
}

/* An event is printed once for the clients of a thread, and arrives before later replies. */
static void events_reach_all_threads(void **state)
{
    struct world *w = *state;
    const uint64_t begun_ms = clock_boottime_ms();
    uint64_t numbers[CLIENTS];
    w->silent = true;
    for (int i = 0; i < CLIENTS; i++) {
        const unsigned before = w->requests;
        ask(&w->client[i], 0);
        while (w->requests == before && in_time(begun_ms)) {
            turn(w);
        }
        numbers[i] = w->last;
    }
    for (uint64_t revision = 1; revision <= 2; revision++) {
        const struct wire_notification event = {.notice = WIRE_WATCH_EVENT,
                                                .event = {.change = WIRE_DELETED,
                                                          .revision = revision,
                                                          .count = 1,
                                                          .name = BYTES_LITERAL("/ls/a/f"),
                                                          .kind = LEASE_FILE}};
        clients_set_event(w->clients, &event);
        for (int i = 0; i < CLIENTS; i++) {
            clients_tell(w->clients, numbers[i], (uint64_t)i);
        }
    }
    for (int i = 0; i < CLIENTS; i++) {
        struct client *c = &w->client[i];
        char first[96], second[96];
        snprintf(first, sizeof first,
                 "\"watch\":%d,\"event\":{\"kind\":\"deleted\",\"revision\":1,", i);
        snprintf(second, sizeof second,
                 "\"watch\":%d,\"event\":{\"kind\":\"deleted\",\"revision\":2,", i);
        while (strstr(c->got, second) == NULL && in_time(begun_ms)) {
            turn(w);
            read_client(c);
        }
        assert_true(strstr(c->got, first) < strstr(c->got, second));
        assert_non_null(strstr(c->got, first));
    }
}

/* The mark stays behind a request that isn't taken, and passes it afterwards. */
static void what_is_heard(void **state)
{
    struct world *w = *state;
    const uint64_t begun_ms = clock_boottime_ms();
    exchange(w, 1);
    clients_pause(w->clients, true);
    turn(w);
    usleep(2000);
    const uint64_t asked_ms = clock_boottime_ms();
    ask(&w->client[0], 0);
    ask(&w->client[1], 0);
    for (unsigned i = 0; i < 20; i++) {
        usleep(5000);
        turn(w);
        assert_true(clients_heard_ms(w->clients) <= asked_ms);
    }
    assert_int_equal(w->requests, CLIENTS);
    clients_pause(w->clients, false);
    while (clients_heard_ms(w->clients) <= asked_ms && in_time(begun_ms)) {
        turn(w);
    }
    assert_int_equal(w->requests, CLIENTS + 2);
}

static void ends_and_slow_readers_are_reported(void **state)
{
    struct world *w = *state;
    const uint64_t begun_ms = clock_boottime_ms();
    exchange(w, 1);
    const uint64_t last = w->last;
    static char text[16 * 1024];
    memset(text, 'x', sizeof text);
    struct wire_notification event =
        {.notice = WIRE_WATCH_END, .master = {.chars = text, .size = sizeof text}};
    for (int i = 0; i < 100; i++) { /* More than the socket has room for. */
        clients_notify(w->clients, last, &event);
    }
    while (w->slow == 0 && in_time(begun_ms)) {
        turn(w);
    }
    while (w->fast == 0 && in_time(begun_ms)) {
        for (int i = 0; i < CLIENTS; i++) {
            w->client[i].got_size = 0;
            read_client(&w->client[i]);
        }
        turn(w);
    }
    assert_int_equal(w->forgotten, 0);
    for (int i = 0; i < 2; i++) {
        shutdown(w->client[i].fd, SHUT_RDWR);
    }
    while (w->forgotten < 2 && in_time(begun_ms)) {
        turn(w);
    }
    clients_end_threads(w->clients);
    while (!clients_drained(w->clients) && in_time(begun_ms)) {
        turn(w);
        for (int i = 0; i < CLIENTS; i++) { /* Threads decide who asked last. */
            w->client[i].got_size = 0;
            read_client(&w->client[i]);
        }
    }
    assert_int_equal(w->forgotten, 2);
}

static void full_buffers_are_reported(void **state)
{
    struct world *w = *state;
    const uint64_t begun_ms = clock_boottime_ms();
    static char text[16 * 1024];
    memset(text, 'x', sizeof text);
    struct wire_notification event =
        {.notice = WIRE_WATCH_END, .master = {.chars = text, .size = sizeof text}};
    struct wire_budget row;
    exchange(w, 1);
    clients_fit_buffers(w->clients, /* free_bytes= */ 0);
    assert_false(clients_buffers_budget(w->clients, &row));
    /* The buffer doubles until it is half of the limit. */
    for (size_t sent = 0; sent < CONN_BUFFERED_MIN * 15 / 32; sent += sizeof text) {
        clients_notify(w->clients, w->last, &event);
    }
    while (!clients_buffers_budget(w->clients, &row) && in_time(begun_ms)) {
        turn(w);
    }
    assert_int_equal(row.limit, CONN_BUFFERED_MIN);
    assert_in_range(row.user_amount, row.limit / 2, row.used);
    assert_string_equal(row.user.chars, clients_principal(w->clients, w->last));
    while (w->forgotten == 0 && in_time(begun_ms)) {
        clients_notify(w->clients, w->last, &event);
        turn(w);
    }
    assert_false(clients_buffers_budget(w->clients, &row));
}

/* Threads begin when the loop is busy, and end when it isn't. */
static void threads_follow_the_load(void **state)
{
    struct world *w = *state;
    const uint64_t begun_ms = clock_boottime_ms();
    w->config.io_busy_percent = 10; /* The machine may have more to do than this. */
    while (!clients_drained(w->clients) && in_time(begun_ms)) {
        turn(w);
        usleep(50000);
    }
    exchange(w, 1);
    while (clients_drained(w->clients) && in_time(begun_ms)) {
        turn(w); /* Without a pause. */
    }
    exchange(w, 10);
}

#define IN_A_WORLD(test) cmocka_unit_test_setup_teardown(test, open_world, close_world)

int main(void)
{
    const struct CMUnitTest tests[] = {
        IN_A_WORLD(threads_answer_in_order),
        IN_A_WORLD(the_loop_takes_over_again),
        IN_A_WORLD(events_reach_all_threads),
        IN_A_WORLD(what_is_heard),
        IN_A_WORLD(ends_and_slow_readers_are_reported),
        IN_A_WORLD(full_buffers_are_reported),
        IN_A_WORLD(threads_follow_the_load),
    };
    return cmocka_run_group_tests_name("clients", tests, NULL, NULL);
}
