/* SPDX-License-Identifier: Apache-2.0
 *
 * child.h -- runs the user's command as a child process, for an event or under a supervisor.
 *
 * The command has a process group of its own, so that signals also reach the processes that it
 * starts.  On a terminal that group is in the foreground, as under a shell.  In a pipeline it
 * gets the foreground only when it needs the terminal.  Ctrl-Z stops the command, and then the
 * caller must stop, too.  If this process is killed, the kernel kills the command.
 *
 * A process can run one command at a time.  child_next() reaps all children that end, not only
 * the command.  The command may leave some behind, and process 1 of a container inherits every
 * orphan.
 */
#ifndef TOOLS_LOCKCTL_OS_CHILD_H
#define TOOLS_LOCKCTL_OS_CHILD_H

#include <signal.h>
#include <stdbool.h>
#include <sys/types.h>

struct child {
    pid_t pid;           /* Also the id of its process group; 0: no command runs. */
    pid_t lockctl_group; /* The process group that lends it the terminal's foreground. */
    int terminal;        /* A descriptor; -1: there is none. */
    int unexecuted; /* An eventfd, which counts a failure to execute it; -1: there is none. */
    bool killed;    /* A signal has ended it. */
    bool never_ran; /* It could not be executed. */
    enum child_interrupt {
        CHILD_NOT_INTERRUPTED,
        CHILD_INTERRUPTED,       /* Ctrl-C has ended it; `lockctl_group` got the signal, too. */
        CHILD_INTERRUPTED_ALONE, /* Ctrl-C has ended it; `lockctl_group` got no signal. */
    } interrupted;
};

struct child_start {
    const char *subcommand;   /* Of lockctl, for messages. */
    char **argv;              /* argv[0] is looked up in PATH. */
    char *const *environment; /* Additional "NAME=VALUE", up to a NULL; NULL: none. */
    const sigset_t *mask;     /* Its signal mask. */
    int input;                /* Its standard input; -1: inherited. */
    pid_t lockctl_group;      /* The process group of lockctl. */
};

/* Starts a command.  If it can't be executed, the child prints why and exits with 126 or 127,
 * as under a shell.  False: there is no child; see errno. */
bool child_start(struct child *c, const struct child_start *start);

/* Sends a signal to the command's process group.  False: all its processes belong to another
 * user. */
bool child_signal(const struct child *c, int number);

enum child_event {
    CHILD_NO_EVENT,
    CHILD_SUSPENDED, /* The terminal stopped it with the signal `ret_number`.  Stop this process
                      * with the same signal, then call child_resume(). */
    CHILD_ENDED,     /* `ret_number` is the exit status that a shell would report. */
};

/* After SIGCHLD, call it until it returns CHILD_NO_EVENT. */
enum child_event child_next(struct child *c, int *ret_number);

/* Continues the command, in the foreground if `lockctl_group` has it. */
void child_resume(const struct child *c);

/* Returns the foreground to `lockctl_group`.  The command may run on. */
void child_background(const struct child *c);

#endif
