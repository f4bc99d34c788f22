/* SPDX-License-Identifier: Apache-2.0
 *
 * guard.h -- the process between lockctl and a command that runs under a lock.
 *
 *     lockctl --- guard --- CMD --- all that CMD starts
 *
 * If a process below the guard ends, the guard becomes the parent of its children, whatever
 * their group or session.  So the guard finds all processes that CMD has started, and notices
 * when the last one ends.  It has its own copy of the lease's deadlines:
 *
 *     at `stop_at_ms`          SIGTERM to all these processes
 *     at `kill_at_ms`          SIGKILL, until none is left
 *     when lockctl has died    SIGTERM at once, then SIGKILL as above
 *
 * Processes of other users may not be signalled; terminal.h has what ends them.
 *
 * SIGSTOP may stop lockctl or the guard.  A message from the other one, or its death, continues
 * the stopped one, because the socket between them sends SIGCONT.  The guard's timers also send
 * SIGCONT to the guard, and SIGKILL if it is still stopped between `kill_at_ms` and
 * `end_at_ms`, the end of the lease.
 *
 * When the terminal stops the command, lockctl must stop as well.  A message would continue it
 * again.  So the guard writes the signal's number to an eventfd, and sends SIGCHLD.
 */
#ifndef TOOLS_LOCKCTL_HOLD_GUARD_H
#define TOOLS_LOCKCTL_HOLD_GUARD_H

#include "tools/lockctl/os/child.h"

#include <stdbool.h>
#include <stdint.h>

struct guard_message {
    enum guard_kind {
        /* To the guard: */
        GUARD_LEASE,  /* New deadlines, on CLOCK_BOOTTIME. */
        GUARD_SIGNAL, /* Pass the signal `number` to the command. */
        /* From the guard: */
        GUARD_FAILED,   /* The command could not be started; `number` is the errno. */
        GUARD_STOPPING, /* All processes get SIGTERM; `number` is 1 if the lease ends. */
        GUARD_ENDED,    /* The command has ended, with the exit status `number`. */
    } kind;
    int number;
    enum child_interrupt interrupted;           /* GUARD_ENDED: whether Ctrl-C ended it. */
    bool never_ran;                             /* GUARD_ENDED: it could not be executed. */
    uint64_t stop_at_ms, kill_at_ms, end_at_ms; /* GUARD_LEASE. */
};

struct guard_start {
    const struct child_start *command;
    struct guard_message lease; /* The first deadlines. */
    pid_t lockctl;
    int socket;         /* To lockctl. */
    int suspended;      /* The eventfd. */
    bool leave_running; /* Exit when CMD itself has ended; the other processes keep running. */
};

/* The exit status of a guard that has ended so that other users' processes get SIGHUP.  Some
 * may still run. */
enum { GUARD_HUNG_UP = 1 };

/* Runs the command, and exits with 0 when none of its processes is left.  The caller must have
 * blocked all signals. */
__attribute__((noreturn)) void guard_run(const struct guard_start *start);

/* Sends a message, or drops it if the socket is full.  That happens only while the receiver is
 * stopped.  The guard then uses the last deadlines that it received. */
void guard_send(int socket, const struct guard_message *message);

/* Makes the kernel send SIGCONT to this process when the socket has something to receive. */
void guard_wake_on(int socket);

#endif
