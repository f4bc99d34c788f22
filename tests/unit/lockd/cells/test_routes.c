/* SPDX-License-Identifier: Apache-2.0
 *
 * test_routes.c -- routes to a scripted master on a real socket, in the same event loop.
 */
#include "lockd/cells/routes.h"

#include "lease/twophase/message.h"
#include "libclient/shared/wire/wire.h"

#include <arpa/inet.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

enum { WEST = 7, TAKEN_MAX = 256, TURNS_MAX = 20000 };

static struct world {
    struct ev_loop *ev;
    struct routes *routes;
    struct group_map map;
    bool is_master;
    char endpoint[32];

    int listener, socket; /* The sockets of the other cell's master; -1: no connection. */
    struct wire_buffer in;
    struct wire_memory memory;
    uint32_t refusals; /* This many messages are refused with `error`. */
    enum wire_error error;
    uint8_t taken[TAKEN_MAX]; /* The first byte of each accepted message. */
    uint32_t taken_count;
    size_t taken_size; /* The size of the last accepted message. */

    uint32_t failures;
    bool refused;
    char why[ROUTE_WHY_MAX];
} w;

static const struct group_map *map_of(void *context)
{
    (void)context;
    return w.is_master ? &w.map : NULL;
}

static struct route_access access_of(void *context)
{
    (void)context;
    return (struct route_access){.self = "east", .tls_name = "", .credential = ""};
}

static void on_failed(void *context, uint64_t cell, bool refused, const char *why)
{
    (void)context;
    assert_int_equal(cell, WEST);
    w.failures++;
    w.refused = refused;
    snprintf(w.why, sizeof w.why, "%s", why);
}

/* ------------------------------------------------------------ the other cell */

static struct bytes text(const char *word)
{
    return (struct bytes){.chars = word, .size = strlen(word)};
}

static void answer(struct bytes line)
{
    const struct wire_status status = {.version = text("1"),
                                       .cell = text("west"),
                                       .cell_id = text("0000000000000007"),
                                       .replica = 1,
                                       .role = text("master"),
                                       .serving = true,
                                       .epoch = 1,
                                       .digest = text("0000000000000000"),
                                       .group = text("prod"),
                                       .group_epoch = 1};
    struct wire_request request;
    struct wire_refusal refusal;
    struct wire_buffer out = {.data = NULL};
    assert_true(wire_parse_request(&w.memory, line, &request, &refusal));
    struct wire_reply reply = {.id = request.id, .method = request.method};
    if (request.method == OP_CELL_STATUS) {
        reply.status = &status;
    } else if (w.refusals > 0) {
        w.refusals--;
        reply.error = w.error;
        reply.message = text("its reason");
    } else {
        /* A route sends nothing else; in particular, it doesn't read the group's map. */
        assert_int_equal(request.method, OP_GROUP_RELAY);
        assert_true(w.taken_count < TAKEN_MAX);
        w.taken[w.taken_count++] = (uint8_t)request.content.chars[0];
        w.taken_size = request.content.size;
    }
    wire_print_reply(&out, &reply);
    (void)send(w.socket, out.data, out.size, MSG_NOSIGNAL);
    wire_buffer_free(&out);
    wire_memory_reset(&w.memory);
}

static void hang_up(void)
{
    close(w.socket);
    w.socket = -1;
    w.in.size = 0;
}

static void serve(void)
{
    char input[65536];
    if (w.socket < 0) {
        w.socket = accept(w.listener, NULL, NULL);
        return;
    }
    const ssize_t size = recv(w.socket, input, sizeof input, MSG_DONTWAIT);
    if (size == 0) {
        hang_up();
    } else if (size > 0) {
        wire_append(&w.in, input, (size_t)size);
        for (const char *end; (end = memchr(w.in.data, '\n', w.in.size)) != NULL;) {
            const size_t line = (size_t)(end - w.in.data);
            answer((struct bytes){.chars = w.in.data, .size = line});
            w.in.size -= line + 1;
            memmove(w.in.data, end + 1, w.in.size);
        }
    }
}

/* ---------------------------------------------------------------- this master */

/* Each turn takes a millisecond, so a slow machine doesn't make messages expire. */
static uint64_t clock_ms = 1000000;

/* Replaces the function of the C library. */
int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    (void)clock;
    ret_time->tv_sec = (time_t)(clock_ms / 1000);
    ret_time->tv_nsec = (long)(clock_ms % 1000 * 1000000);
    return 0;
}

static void turn(void)
{
    struct pollfd fd = {.fd = w.socket >= 0 ? w.socket : w.listener, .events = POLLIN};
    ev_run(w.ev, EVRUN_NOWAIT);
    if (poll(&fd, 1, /* timeout= */ 1) > 0) {
        serve();
    }
    clock_ms++;
}

#define RUN_UNTIL(condition)                                                                   \
    for (int turns = 0; !(condition); turns++) {                                               \
        assert_true(turns < TURNS_MAX);                                                        \
        turn();                                                                                \
    }

static void send_sized(uint8_t first, size_t size)
{
    static uint8_t message[TWOPHASE_MESSAGE_MAX];
    message[0] = first;
    routes_send(w.routes, &w.map.cells[0], bytes_of(message, size));
    routes_flush(w.routes);
}

static void send_small(uint8_t first)
{
    send_sized(first, 2);
}

/* Sends messages until a route that was locked out tries again. */
static void send_until_it_works(void)
{
    RUN_UNTIL((send_small(0), w.taken_count = 0, routes_warning(w.routes, 0) == NULL));
}

static int open_world(void **state)
{
    (void)state;
    const struct routes_handler handler = {.map = map_of,
                                           .access = access_of,
                                           .failed = on_failed,
                                           .failed_event = "relay.failed",
                                           .works_event = "relay.works"};
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr = {.s_addr = htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof address;
    w = (struct world){.ev = ev_loop_new(EVFLAG_AUTO), .is_master = true, .socket = -1};
    w.listener = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(bind(w.listener, (struct sockaddr *)&address, size), 0);
    assert_int_equal(listen(w.listener, 8), 0);
    assert_int_equal(getsockname(w.listener, (struct sockaddr *)&address, &size), 0);
    snprintf(w.endpoint, sizeof w.endpoint, "127.0.0.1:%u", ntohs(address.sin_port));
    w.map.cells_count = 1;
    w.map.cells[0] = (struct group_cell){.name = bytes_of("west", 4),
                                         .id = WEST,
                                         .endpoints = bytes_of(w.endpoint, strlen(w.endpoint))};
    w.routes = routes_new(w.ev, &handler);
    return w.routes == NULL;
}

static int close_world(void **state)
{
    (void)state;
    routes_free(w.routes);
    ev_loop_destroy(w.ev);
    close(w.listener);
    if (w.socket >= 0) {
        hang_up();
    }
    wire_buffer_free(&w.in);
    wire_memory_free(&w.memory);
    return 0;
}

/* ---------------------------------------------------------------------- tests */

static void a_flush_reaches_the_socket_without_a_turn(void **state)
{
    (void)state;
    send_sized(1, TWOPHASE_MESSAGE_MAX);
    RUN_UNTIL(w.taken_count == 1);
    assert_int_equal(w.taken_size, TWOPHASE_MESSAGE_MAX);
    send_small(2);
    send_small(3);
    for (int i = 0; i < TURNS_MAX && w.taken_count < 3; i++) {
        (void)poll(&(struct pollfd){.fd = w.socket, .events = POLLIN}, 1, /* timeout= */ 1);
        serve();
    }
    assert_memory_equal(w.taken, "\1\2\3", 3);
}

static void messages_keep_their_order_at_the_next_master(void **state)
{
    (void)state;
    w.error = WIRE_UNAVAILABLE;
    w.refusals = 3;
    for (uint8_t i = 1; i <= 3; i++) {
        send_small(i);
    }
    RUN_UNTIL(w.taken_count == 3);
    assert_memory_equal(w.taken, "\1\2\3", 3);
}

static void the_queue_is_bounded(void **state)
{
    (void)state;
    enum { SIZE = 512 * 1024, FITTING = ROUTE_QUEUE_BYTES / SIZE - 1 };
    for (int i = 0; i < FITTING + 8; i++) {
        send_sized(1, SIZE);
    }
    send_small(2);
    RUN_UNTIL(w.taken_count > 0 && w.taken[w.taken_count - 1] == 2);
    assert_int_equal(w.taken_count, FITTING + 1);
}

static void refusals_name_their_cause_until_they_end(void **state)
{
    (void)state;
    static const struct {
        enum wire_error error;
        const char *why;
        bool locked_out;
    } rows[] = {
        {WIRE_DENIED, "east can't use the cell west: access is denied (its reason)", true},
        {WIRE_METHOD_NOT_FOUND, "too old", true},
        {WIRE_NOT_POSSIBLE, "west: its reason", false},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        w.error = rows[i].error;
        w.refusals = UINT32_MAX;
        w.failures = 0;
        RUN_UNTIL((send_small(1), w.failures > 0 && strstr(w.why, rows[i].why) != NULL));
        assert_true(w.refused);
        assert_string_equal(routes_warning(w.routes, 0), w.why);
        assert_null(routes_warning(w.routes, 1));
        assert_int_equal(routes_heard(w.routes, WEST) != NULL, rows[i].locked_out);
    }
    /* A message from that cell has cleared the warning. */
    assert_null(routes_warning(w.routes, 0));
    w.error = WIRE_DENIED;
    RUN_UNTIL((send_small(1), routes_heard(w.routes, WEST) != NULL));
    w.refusals = 0;
    send_until_it_works();
}

static void a_master_that_hangs_is_reported_as_silent(void **state)
{
    (void)state;
    send_small(1);
    for (int turns = 0; w.failures == 0; turns++) {
        assert_true(turns < TURNS_MAX);
        ev_run(w.ev, EVRUN_NOWAIT);
        usleep(1000); /* The route's timerfd runs in real time, and must not be late. */
        clock_ms++;
    }
    assert_false(w.refused);
    assert_non_null(strstr(w.why, w.endpoint));
    assert_null(routes_heard(w.routes, WEST));
}

static void a_route_ends_with_the_mastership(void **state)
{
    (void)state;
    send_small(1);
    RUN_UNTIL(w.taken_count == 1);
    w.is_master = false;
    RUN_UNTIL(w.socket < 0);
}

/* A local socket would make this replica root there. */
static void other_endpoints_end_a_route_and_local_ones_are_refused(void **state)
{
    (void)state;
    static const char local[] = "unix:/dev/null";
    send_small(1);
    RUN_UNTIL(w.taken_count == 1);
    w.map.cells[0].endpoints = bytes_of(local, sizeof local - 1);
    RUN_UNTIL(w.socket < 0);
    w.failures = 0;
    send_small(2);
    RUN_UNTIL(w.failures > 0);
    assert_true(w.refused);
    assert_non_null(strstr(w.why, "local endpoints"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_world, close_world)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_flush_reaches_the_socket_without_a_turn),
        TEST(messages_keep_their_order_at_the_next_master),
        TEST(the_queue_is_bounded),
        TEST(refusals_name_their_cause_until_they_end),
        TEST(a_master_that_hangs_is_reported_as_silent),
        TEST(a_route_ends_with_the_mastership),
        TEST(other_endpoints_end_a_route_and_local_ones_are_refused),
    };
    return cmocka_run_group_tests_name("routes", tests, NULL, NULL);
}
