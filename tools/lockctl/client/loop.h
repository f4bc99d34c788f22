/* SPDX-License-Identifier: Apache-2.0
 *
 * loop.h -- waits for the client and for signals in one poll().
 *
 * For subcommands that keep running and call lockd_process() themselves.  Signals come through
 * a descriptor, so that lockctl handles them between two of these calls, never within one.
 */
#ifndef TOOLS_LOCKCTL_CLIENT_LOOP_H
#define TOOLS_LOCKCTL_CLIENT_LOOP_H

#include "tools/lockctl/os/child.h"
#include "tools/lockctl/lockctl.h"

#include <signal.h>
#include <stdbool.h>
#include <stdint.h>

struct loop {
    struct lockctl *ctl;
    int signals;            /* A signalfd. */
    sigset_t original_mask; /* The signal mask that lockctl was started with. */
    int other_fd;      /* Another descriptor that ends a wait when it is readable; -1: none. */
    bool needs_reader; /* If standard output loses its reader, loop_wait() exits at once, not
                        * only when lockctl prints the next line. */
};

/* Blocks SIGINT, SIGTERM and SIGHUP, which loop_next_signal() then returns.  `command`: also
 * SIGCHLD and the signals that the user's command must get.  False: failed with a message. */
bool loop_begin(struct loop *l, struct lockctl *ctl, bool command);
void loop_end(struct loop *l);

/* From now on, printing a message neither ends lockctl if nothing reads it (SIGPIPE), nor stops
 * lockctl while the command has the terminal (SIGTTOU).  This blocks the signals instead of
 * ignoring them, because the command would inherit that. */
void loop_ignore_output(void);

/* Waits until a signal comes, `other_fd` is readable, `max_ms` have passed or, if `client`, the
 * client has something to do. */
void loop_wait(const struct loop *l, uint64_t max_ms, bool client);

/* The next signal that has come; 0: none. */
int loop_next_signal(const struct loop *l);
/* The same.  `ret_passed_on`: another process of lockctl sent it with loop_pass_on(). */
int loop_next_signal_from(const struct loop *l, bool *ret_passed_on);

/* Passes a signal on to another process of lockctl, which has the same loop.  If that process
 * also gets the signal directly, it receives both. */
void loop_pass_on(pid_t process, int number);

/* Stops this process and its group with SIGTSTP, SIGTTIN or SIGTTOU, as the terminal does.
 * Returns when this process is continued. */
void loop_suspend(int number);

/* If Ctrl-C has ended the command, ends this process by SIGINT, too.  The user also means the
 * script around lockctl, and a shell notices it that way.  Other programs need the signal
 * itself, so lockctl passes it on if the terminal sent it only to the command's group. */
void loop_interrupt(const struct loop *l, enum child_interrupt interrupted);

#endif
