/* SPDX-License-Identifier: Apache-2.0
 *
 * front.h -- lets lockctl return while the lock is still held.
 *
 *     caller --- front --- holder --- supervisor --- CMD
 *
 * With --min-hold, CMD may end before lockctl may release the lock.  So lockctl forks before it
 * uses its client.  The *holder* has the session and does all the work.  The *front* is the
 * process that the caller has started and waits for.  It passes signals on to the holder, and
 * exits with the status that the holder reports.
 *
 * The holder has a process group of its own, so that it gets each signal of the terminal once,
 * from the front.  When it stops itself, because the terminal has stopped the command, the
 * front stops its own group, and continues the holder when it is continued.  If one of the two
 * is stopped, a report or the death of the other continues it, because the pipe between them
 * sends SIGCONT.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_HOLD_FRONT_H
#define TOOLS_LOCKCTL_COMMANDS_HOLD_FRONT_H

#include "tools/lockctl/client/loop.h"
#include "tools/lockctl/os/child.h"

#include <stdbool.h>
#include <sys/types.h>

struct front {
    int pipe;    /* The pipe to the front; -1 if there is no front, or it has its report. */
    pid_t group; /* The process group that the caller has started. */
};

/* Sets up a process without a front: it is the process that the caller has started. */
void front_none(struct front *f);

/* Forks, and returns true in the holder.  Returns false in the front after the holder's report,
 * and after a failure; lockctl must then exit with `*ret_status`. */
bool front_begin(struct front *f, const struct loop *loop, int *ret_status);

/* Whether the front has died before the report.  Returns true only once. */
bool front_gone(struct front *f);

/* Makes the front exit with this status. */
void front_report(struct front *f, int status, enum child_interrupt interrupted);

/* Gives up everything for which another process may wait: standard files, inherited
 * descriptors, the terminal and the working directory. */
void front_detach(const struct front *f);

#endif
