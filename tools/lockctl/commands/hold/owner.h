/* SPDX-License-Identifier: Apache-2.0
 *
 * owner.h -- notices the end of the script for which lockctl holds a lock.
 *
 * A lock without a command belongs to the script that started lockctl.  If the script is
 * killed, lockctl must release the lock.  It assumes that the script has ended if both are
 * true:
 *
 *   - The process that started lockctl has ended.  That alone is not enough: a shell may run
 *     `lockctl lock x &` and exit, to leave the lock to other processes.
 *   - The pipe that lockctl prints to has no reader.  That alone is not enough: a script may
 *     read the line with the token, close the pipe and continue.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_HOLD_OWNER_H
#define TOOLS_LOCKCTL_COMMANDS_HOLD_OWNER_H

#include <stdbool.h>
#include <sys/types.h>

struct owner_watch {
    int epoll;           /* Readable when owner_gone() has something to check. */
    int process, parent; /* Descriptors of processes; -1: not watched. */
    bool process_ended, parent_ended, reader_gone;
};

/* Watches `process`, which comes from --while-pid (0: none).  With `script`, also watches the
 * process that started lockctl and the reader of its output.  Returns false, with errno set, on
 * failure; ESRCH means that there is no such process. */
bool owner_begin(struct owner_watch *o, pid_t process, bool script);
/* Stops watching.  owner_gone() then returns NULL, and another call does nothing. */
void owner_end(struct owner_watch *o);

/* Returns why lockctl must release the lock, for a message, or NULL if the owner still runs. */
const char *owner_gone(struct owner_watch *o);

#endif
