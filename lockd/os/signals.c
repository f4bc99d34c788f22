/* SPDX-License-Identifier: Apache-2.0
 *
 * signals.c -- see signals.h.
 */
#include "lockd/os/signals.h"

#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

/* No request is in progress, and the store survives an exit at any point. */
static void exit_at_once(int number)
{
    (void)number;
    _exit(0);
}

/* The kernel discards a signal for process 1 that has its default action. */
static void die_of(int number)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, number);
    signal(number, SIG_DFL);
    pthread_sigmask(SIG_UNBLOCK, &set, NULL);
    raise(number);
    _exit(128 + number);
}

static sigset_t stop_signals(void)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    return set;
}

void signals_without_loop(void)
{
    const sigset_t stop = stop_signals();
    sigset_t hangup;
    sigemptyset(&hangup);
    sigaddset(&hangup, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &hangup, NULL);
    signal(SIGPIPE, SIG_IGN); /* Writing to a closed socket must be an error of write(). */
    signal(SIGXFSZ, SIG_IGN); /* So must writing to a log that has reached its limit. */
    signal(SIGTERM, exit_at_once);
    signal(SIGINT, exit_at_once);
    pthread_sigmask(SIG_UNBLOCK, &stop, NULL);
}

static void die_unless_ignored(int number)
{
    struct sigaction before;
    if (sigaction(number, NULL, &before) == 0 && before.sa_handler != SIG_IGN) {
        signal(number, die_of);
    }
}

void signals_for_command(void)
{
    const sigset_t stop = stop_signals();
    die_unless_ignored(SIGTERM);
    die_unless_ignored(SIGINT);
    pthread_sigmask(SIG_UNBLOCK, &stop, NULL);
}

int signals_open(void)
{
    sigset_t set = stop_signals();
    sigaddset(&set, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    return signalfd(-1, &set, SFD_NONBLOCK | SFD_CLOEXEC);
}

int signals_next(int fd)
{
    struct signalfd_siginfo info;
    return read(fd, &info, sizeof info) == (ssize_t)sizeof info ? (int)info.ssi_signo : 0;
}

bool signals_stop_pending(void)
{
    sigset_t set;
    return sigpending(&set) == 0 &&
           (sigismember(&set, SIGTERM) == 1 || sigismember(&set, SIGINT) == 1);
}
