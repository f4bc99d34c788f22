/* SPDX-License-Identifier: Apache-2.0
 *
 * test_sockets.c -- batched calls have the same results as single ones, in every state of a
 * socket.
 */
#include "lockd/os/sockets.h"

#include <errno.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

enum { ROOM = 100, A_LOT = 4 * 1024 * 1024 };

/* What the other end of a socket has done, and the expected results for ours. */
static const struct {
    const char *what;
    size_t written;
    bool gone, full;
    ssize_t received, sent;
} states[] = {
    {.what = "silent", .received = -EAGAIN, .sent = 7},
    {.what = "has written", .written = 10, .received = 10, .sent = 7},
    {.what = "has written more than fits", .written = 2 * ROOM, .received = ROOM, .sent = 7},
    {.what = "gone", .gone = true, .received = 0, .sent = -EPIPE},
    {.what = "gone after writing", .written = 10, .gone = true, .received = 10, .sent = -EPIPE},
    {.what = "reads nothing", .full = true, .received = -EAGAIN, .sent = -EAGAIN},
};

enum { STATES = sizeof states / sizeof states[0] };

struct pair {
    int ours, theirs;
};

static struct pair open_pair(int state)
{
    static char bytes[A_LOT];
    int pair[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    if (states[state].written > 0) {
        assert_int_equal(write(pair[1], bytes, states[state].written), states[state].written);
    }
    while (states[state].full && write(pair[0], bytes, sizeof bytes) > 0) {
    }
    if (states[state].gone) {
        close(pair[1]);
    }
    return (struct pair){.ours = pair[0], .theirs = states[state].gone ? -1 : pair[1]};
}

/* Tests `count` sockets at once, which have the states in turn. */
static void check(struct sockets *sockets, uint32_t count)
{
    static char in[SOCKETS_MAX][ROOM];
    struct pair pairs[SOCKETS_MAX];
    struct iovec vectors[SOCKETS_MAX][2];
    struct socket_call calls[SOCKETS_MAX];
    for (uint32_t i = 0; i < count; i++) {
        pairs[i] = open_pair((int)i % STATES);
        vectors[i][0] = (struct iovec){.iov_base = in[i], .iov_len = ROOM};
        calls[i] = (struct socket_call){
            .fd = pairs[i].ours, .vectors = vectors[i], .vectors_count = 1};
    }
    sockets_receive(sockets, calls, count);
    for (uint32_t i = 0; i < count; i++) {
        assert_int_equal(calls[i].result, states[i % STATES].received);
        vectors[i][0] = (struct iovec){.iov_base = "1234567", .iov_len = i % 2 == 0 ? 7 : 3};
        vectors[i][1] = (struct iovec){.iov_base = "4567", .iov_len = 4};
        calls[i].vectors_count = i % 2 == 0 ? 1 : 2;
    }
    sockets_send(sockets, calls, count);
    for (uint32_t i = 0; i < count; i++) {
        char data[8] = "";
        assert_int_equal(calls[i].result, states[i % STATES].sent);
        if (calls[i].result > 0) {
            assert_int_equal(read(pairs[i].theirs, data, sizeof data), 7);
            assert_string_equal(data, "1234567");
        }
        close(pairs[i].ours);
        close(pairs[i].theirs);
    }
}

static void check_counts(bool together)
{
    struct sockets *sockets = sockets_new(together);
    assert_non_null(sockets);
    if (together && !sockets_batched(sockets)) {
        sockets_free(sockets);
        print_message("# this kernel doesn't offer io_uring\n");
        return; /* Not skip(): meson takes that for a failure. */
    }
    assert_int_equal(sockets_batched(sockets), together);
    static const uint32_t counts[] = {0, 1, 2, 3, STATES, SOCKETS_MAX - 1, SOCKETS_MAX};
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        check(sockets, counts[i]);
    }
    sockets_free(sockets);
}

static void one_by_one(void **state)
{
    (void)state;
    check_counts(false);
}

static void together(void **state)
{
    (void)state;
    check_counts(true);
}

static void *make_sockets(void *unused)
{
    (void)unused;
    return sockets_new(/* together= */ true);
}

/* The kernel refuses a ring to every thread but its maker. */
static void a_failed_ring_costs_only_the_calls_in_progress(void **state)
{
    (void)state;
    pthread_t maker;
    void *sockets = NULL;
    assert_int_equal(pthread_create(&maker, NULL, make_sockets, NULL), 0);
    assert_int_equal(pthread_join(maker, &sockets), 0);
    const ssize_t expected = sockets_batched(sockets) ? -EIO : -EBADF;
    char in[ROOM];
    struct iovec vector = {.iov_base = in, .iov_len = sizeof in};
    struct socket_call calls[STATES];
    for (int i = 0; i < STATES; i++) {
        calls[i] = (struct socket_call){.fd = -1, .vectors = &vector, .vectors_count = 1};
    }
    sockets_receive(sockets, calls, STATES);
    for (int i = 0; i < STATES; i++) {
        assert_int_equal(calls[i].result, expected);
    }
    assert_false(sockets_batched(sockets));
    check(sockets, STATES);
    sockets_free(sockets);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_by_one), cmocka_unit_test(together),
        cmocka_unit_test(a_failed_ring_costs_only_the_calls_in_progress)};
    return cmocka_run_group_tests_name("sockets", tests, NULL, NULL);
}
