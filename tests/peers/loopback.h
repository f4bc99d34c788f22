/* SPDX-License-Identifier: Apache-2.0
 *
 * loopback.h -- blocking TCP connections between the processes of echo.c and of floor.c.  Each
 * function exits if it fails.
 */
#ifndef TESTS_PEERS_LOOPBACK_H
#define TESTS_PEERS_LOOPBACK_H

#include <err.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <signal.h>
#include <stdbool.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

enum { MESSAGE_BYTES_MAX = 512 };

/* Returns the result of a system call, unless it is an error. */
static inline int check(long result, const char *call)
{
    if (result < 0) {
        err(1, "%s", call);
    }
    return (int)result;
}

/* Connects two new sockets to each other. */
static inline void loopback_connect(int *ret_near, int *ret_far)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    const int listener = check(socket(AF_INET, SOCK_STREAM, 0), "socket");
    check(bind(listener, (struct sockaddr *)&address, size), "bind");
    check(listen(listener, 1), "listen");
    check(getsockname(listener, (struct sockaddr *)&address, &size), "getsockname");
    *ret_near = check(socket(AF_INET, SOCK_STREAM, 0), "socket");
    check(connect(*ret_near, (struct sockaddr *)&address, size), "connect");
    *ret_far = check(accept(listener, NULL, NULL), "accept");
    close(listener);

    const int on = 1;
    check(setsockopt(*ret_near, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
    check(setsockopt(*ret_far, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
}

static inline void loopback_send(int fd, int bytes)
{
    static const char message[MESSAGE_BYTES_MAX];
    if (check(send(fd, message, (size_t)bytes, MSG_NOSIGNAL), "send") != bytes) {
        errx(1, "a message was sent only in part");
    }
}

static inline void loopback_receive(int fd, int bytes)
{
    char message[MESSAGE_BYTES_MAX];
    if (check(recv(fd, message, (size_t)bytes, MSG_WAITALL), "recv") != bytes) {
        errx(1, "a connection was closed");
    }
}

static inline void on_server_exit(int signal_number)
{
    (void)signal_number;
    _exit(1); /* The server has printed the reason. */
}

/* Forks, and returns true in the child.  If either process exits, the other one ends too. */
static inline bool fork_server(void)
{
    const struct sigaction action = {.sa_handler = on_server_exit, .sa_flags = SA_NOCLDSTOP};
    check(sigaction(SIGCHLD, &action, NULL), "sigaction");
    if (check(fork(), "fork") > 0) {
        return false;
    }
    check(prctl(PR_SET_PDEATHSIG, SIGKILL), "prctl");
    return true;
}

#endif
