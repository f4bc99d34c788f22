/* SPDX-License-Identifier: Apache-2.0
 *
 * child.c -- see child.h.
 */
#include "tools/lockctl/os/child.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    STATUS_CANNOT_RUN = 126,
    STATUS_NOT_FOUND = 127,
    STATUS_SIGNAL = 128, /* Plus the signal's number. */
};

/* ----------------------------------------------------------------- terminal */

/* Moves the terminal's foreground from one process group to another.  False: `from` doesn't
 * have it. */
static bool pass_terminal(const struct child *c, pid_t from, pid_t to)
{
    if (c->terminal < 0 || tcgetpgrp(c->terminal) != from) {
        return false;
    }
    /* A background process may do this only with SIGTTOU blocked. */
    sigset_t block, before;
    sigemptyset(&block);
    sigaddset(&block, SIGTTOU);
    sigprocmask(SIG_BLOCK, &block, &before);
    tcsetpgrp(c->terminal, to);
    sigprocmask(SIG_SETMASK, &before, NULL);
    return true;
}

/* ---------------------------------------------------------------------- start */

/* Executes the command in the new process. */
__attribute__((noreturn)) static void execute(const struct child *c,
                                              const struct child_start *start, pid_t parent)
{
    setpgid(0, 0);
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != parent) {
        _exit(STATUS_CANNOT_RUN); /* The parent died before prctl(). */
    }
    /* In a pipeline, other processes may need the terminal, such as a pager. */
    if (isatty(STDIN_FILENO) && isatty(STDOUT_FILENO)) {
        pass_terminal(c, c->lockctl_group, getpid());
    }
    if (start->input >= 0 && dup2(start->input, STDIN_FILENO) < 0) {
        _exit(STATUS_CANNOT_RUN);
    }
    for (char *const *at = start->environment; at != NULL && *at != NULL; at++) {
        putenv(*at);
    }
    sigprocmask(SIG_SETMASK, start->mask, NULL);
    execvp(start->argv[0], start->argv);
    const int error = errno;
    eventfd_write(c->unexecuted, 1);
    if (strchr(start->argv[0], ' ') != NULL) { /* A line for a shell, perhaps with secrets. */
        fprintf(stderr,
                "lockctl: %s: %s: give CMD and its arguments as separate words, or use a shell: sh "
                "-c 'CMD ARG...'\n",
                start->subcommand, strerror(error));
    } else {
        fprintf(stderr, "lockctl: %s: %s: %s\n", start->subcommand, start->argv[0],
                strerror(error));
    }
    _exit(error == ENOENT ? STATUS_NOT_FOUND : STATUS_CANNOT_RUN);
}

static void close_files(struct child *c)
{
    int *const files[] = {&c->terminal, &c->unexecuted};
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (*files[i] >= 0) {
            close(*files[i]);
            *files[i] = -1;
        }
    }
}

bool child_start(struct child *c, const struct child_start *start)
{
    *c = (struct child){.lockctl_group = start->lockctl_group,
                        .terminal = open("/dev/tty", O_RDWR | O_CLOEXEC | O_NOCTTY),
                        .unexecuted = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
    const pid_t parent = getpid();
    const pid_t pid = fork();
    if (pid == 0) {
        execute(c, start, parent);
    }
    if (pid < 0) {
        close_files(c);
        return false;
    }
    setpgid(pid, pid); /* Here too, because a signal may follow before the child has run. */
    c->pid = pid;
    return true;
}

/* -------------------------------------------------------------------- running */

bool child_signal(const struct child *c, int number)
{
    assert(c->pid > 0);
    return kill(-c->pid, number) == 0 || errno != EPERM;
}

void child_resume(const struct child *c)
{
    pass_terminal(c, c->lockctl_group, c->pid);
    child_signal(c, SIGCONT);
}

void child_background(const struct child *c)
{
    pass_terminal(c, c->pid, c->lockctl_group);
}

/* Must the caller stop as well, now that signal `number` has stopped the command?  Not if the
 * command only needs the terminal and `lockctl_group` has it.  Then the command gets the
 * terminal and continues. */
static bool must_suspend(const struct child *c, int number)
{
    const bool needs_terminal = number == SIGTTIN || number == SIGTTOU;
    if (needs_terminal && pass_terminal(c, c->lockctl_group, c->pid)) {
        child_signal(c, SIGCONT);
        return false;
    }
    if (c->terminal < 0 || (number != SIGTSTP && !needs_terminal)) {
        return false;
    }
    child_background(c);
    return true;
}

static enum child_interrupt interrupt_of(const struct child *c, const siginfo_t *info)
{
    const pid_t group = c->terminal >= 0 ? tcgetpgrp(c->terminal) : -1;
    if (info->si_code == CLD_EXITED || info->si_status != SIGINT) {
        return CHILD_NOT_INTERRUPTED;
    }
    return group == c->pid             ? CHILD_INTERRUPTED_ALONE
           : group == c->lockctl_group ? CHILD_INTERRUPTED
                                       : CHILD_NOT_INTERRUPTED;
}

enum child_event child_next(struct child *c, int *ret_number)
{
    siginfo_t info = {.si_pid = 0};
    while (waitid(P_ALL, 0, &info, WEXITED | WSTOPPED | WNOHANG | __WALL) == 0 &&
           info.si_pid != 0) {
        const bool stopped = info.si_code == CLD_STOPPED;
        if (info.si_pid != c->pid) {
            continue;
        }
        if (stopped && must_suspend(c, info.si_status)) {
            *ret_number = info.si_status;
            return CHILD_SUSPENDED;
        }
        if (!stopped) {
            c->interrupted = interrupt_of(c, &info);
            eventfd_t count;
            c->never_ran = eventfd_read(c->unexecuted, &count) == 0;
            child_background(c);
            close_files(c);
            c->pid = 0;
            c->killed = info.si_code != CLD_EXITED;
            *ret_number = c->killed ? STATUS_SIGNAL + info.si_status : info.si_status;
            return CHILD_ENDED;
        }
    }
    return CHILD_NO_EVENT;
}
