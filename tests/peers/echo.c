/* SPDX-License-Identifier: Apache-2.0
 *
 * echo.c -- measures how many requests per second the machine's sockets allow.
 *
 *     echo CONNECTIONS SECONDS
 *
 * A server process replies to each request.  A client process keeps one request in progress on
 * each connection.  Both use epoll and parse nothing.  The messages have about the sizes of a
 * get of 256 bytes.
 */
#include "tests/peers/loopback.h"
#include "tests/peers/measure.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <sys/epoll.h>

enum {
    REQUEST_BYTES = 100,
    REPLY_BYTES = 450,
    CONNECTIONS_MAX = 1024,
    WARM_UP_MS = 500,
    TICK_MS = 100,
};

static void watch(int epoll_fd, int fd)
{
    struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};
    check(epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &event), "epoll_ctl");
}

/* Sends a message for each one that arrives.  Returns their number per second. */
static double exchange(int epoll_fd, int received_bytes, int sent_bytes, double duration_ms)
{
    const double start_ms = now_ms();
    long messages = 0;
    while (now_ms() - start_ms < duration_ms) {
        struct epoll_event ready[CONNECTIONS_MAX];
        const int count = epoll_wait(epoll_fd, ready, CONNECTIONS_MAX, TICK_MS);
        if (count < 0 && errno != EINTR) {
            err(1, "epoll_wait");
        }
        for (int i = 0; i < count; i++) {
            loopback_receive(ready[i].data.fd, received_bytes);
            loopback_send(ready[i].data.fd, sent_bytes);
            messages++;
        }
    }
    return (double)messages * 1e3 / (now_ms() - start_ms);
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        errx(64, "usage: echo CONNECTIONS SECONDS");
    }
    const long connections = number(argv[1], 1, CONNECTIONS_MAX);
    const double duration_ms = (double)number(argv[2], 1, SECONDS_MAX) * 1e3;

    const int client_epoll = check(epoll_create1(0), "epoll_create1");
    const int server_epoll = check(epoll_create1(0), "epoll_create1");
    for (long i = 0; i < connections; i++) {
        int client, server;
        loopback_connect(&client, &server);
        watch(client_epoll, client);
        watch(server_epoll, server);
        loopback_send(client, REQUEST_BYTES);
    }
    if (fork_server()) {
        exchange(server_epoll, REQUEST_BYTES, REPLY_BYTES, INFINITY);
    }
    exchange(client_epoll, REPLY_BYTES, REQUEST_BYTES, WARM_UP_MS);
    printf("%.1f\n", exchange(client_epoll, REPLY_BYTES, REQUEST_BYTES, duration_ms));
    return 0;
}
