/* SPDX-License-Identifier: Apache-2.0
 *
 * loop.c -- see loop.h.
 */
#include "tools/lockctl/client/loop.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

static const int ending_signals[] = {SIGINT, SIGTERM, SIGHUP};
/* SIGCHLD reports the end of the user's command, and the command must get the others.  Without
 * a command lockctl starts no children.  If it has one, the program that exec'ed it left it. */
static const int command_signals[] = {SIGCHLD, SIGCONT, SIGTSTP, SIGQUIT,
                                      SIGUSR1, SIGUSR2, SIGWINCH};

/* The real-time signal that stands for a signal that lockctl passes on.  The kernel would merge
 * the signal itself with another pending one of the same number. */
static int number_to_pass_on(int number)
{
    return SIGRTMIN + number;
}

/* Adds a signal, unless lockctl was started with it ignored, as by nohup(1). */
static void add_signal(sigset_t *set, int number)
{
    struct sigaction action;
    if (sigaction(number, NULL, &action) == 0 && action.sa_handler != SIG_IGN) {
        sigaddset(set, number);
        sigaddset(set, number_to_pass_on(number));
    }
}

bool loop_begin(struct loop *l, struct lockctl *ctl, bool command)
{
    sigset_t set;
    *l = (struct loop){.ctl = ctl, .other_fd = -1};
    sigemptyset(&set);
    /* Process 1 of a container inherits orphans.  SIG_IGN makes the kernel reap them. */
    signal(SIGCHLD, !command && getpid() == 1 ? SIG_IGN : SIG_DFL);
    for (size_t i = 0; i < sizeof ending_signals / sizeof ending_signals[0]; i++) {
        add_signal(&set, ending_signals[i]);
    }
    for (size_t i = 0; command && i < sizeof command_signals / sizeof command_signals[0]; i++) {
        add_signal(&set, command_signals[i]);
    }
    sigprocmask(SIG_BLOCK, &set, &l->original_mask);
    l->signals = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    if (l->signals < 0) {
        print_error(ctl, /* name= */ NULL, "signalfd: %s", strerror(errno));
    }
    return l->signals >= 0;
}

void loop_ignore_output(void)
{
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGPIPE);
    sigaddset(&set, SIGTTOU);
    sigprocmask(SIG_BLOCK, &set, NULL);
}

void loop_end(struct loop *l)
{
    close(l->signals);
}

int loop_next_signal_from(const struct loop *l, bool *ret_passed_on)
{
    struct signalfd_siginfo info;
    if (read(l->signals, &info, sizeof info) != (ssize_t)sizeof info) {
        return 0;
    }
    const int number = (int)info.ssi_signo;
    *ret_passed_on = number >= SIGRTMIN;
    return *ret_passed_on ? number - SIGRTMIN : number;
}

int loop_next_signal(const struct loop *l)
{
    bool passed_on;
    return loop_next_signal_from(l, &passed_on);
}

void loop_pass_on(pid_t process, int number)
{
    /* Only SIGCONT itself continues a stopped process, and drops a SIGTSTP that is pending. */
    const bool as_it_is = number == SIGCONT || number == SIGTSTP;
    kill(process, as_it_is ? number : number_to_pass_on(number));
}

void loop_suspend(int number)
{
    sigset_t set, before;
    sigemptyset(&set);
    sigaddset(&set, number);
    kill(0, number);
    sigprocmask(SIG_UNBLOCK, &set, &before);
    /* The process stopped in the line above, and has been continued. */
    sigprocmask(SIG_SETMASK, &before, NULL);
}

void loop_interrupt(const struct loop *l, enum child_interrupt interrupted)
{
    if (interrupted == CHILD_NOT_INTERRUPTED) {
        return;
    }
    if (interrupted == CHILD_INTERRUPTED_ALONE) {
        kill(0, SIGINT);
    }
    raise(SIGINT);
    sigprocmask(SIG_SETMASK, &l->original_mask, NULL);
}

void loop_wait(const struct loop *l, uint64_t max_ms, bool client)
{
    const struct lockd_client *c = l->ctl->client; /* May be NULL without `client`. */
    const int client_ms = client ? lockd_timeout_ms(c) : -1;
    const int timeout_ms = max_ms < INT_MAX ? (int)max_ms : -1;
    struct pollfd ready[] = {
        {.fd = l->signals, .events = POLLIN},
        {.fd = l->needs_reader ? STDOUT_FILENO : -1}, /* Reports only errors. */
        {.fd = client ? lockd_fd(c) : -1, .events = POLLIN},
        {.fd = l->other_fd, .events = POLLIN},
    };
    poll(ready, sizeof ready / sizeof ready[0],
         timeout_ms < 0 || (client_ms >= 0 && client_ms < timeout_ms) ? client_ms : timeout_ms);
    if (ready[1].revents != 0) {
        raise(SIGPIPE);
        exit(EXIT_OTHER); /* SIGPIPE is ignored. */
    }
}
