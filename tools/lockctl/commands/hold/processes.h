/* SPDX-License-Identifier: Apache-2.0
 *
 * processes.h -- finds and signals all descendants of a process.
 *
 * It finds them whatever their process group or session, in /proc/PID/task/TID/children.  If
 * the kernel has no such files the list is empty, and callers must rely on process groups and
 * waitid().
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_HOLD_PROCESSES_H
#define TOOLS_LOCKCTL_COMMANDS_HOLD_PROCESSES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum {
    PROCESSES_MAX = 32768, /* The longest list.  To reach every process, list them repeatedly. */
    PROCESS_NAME_MAX = 16,
};

struct descendant {
    pid_t pid, parent;
};

/* False: /proc is missing, or has the pids of another namespace.  All lists are then empty. */
bool processes_are_visible(void);

/* Lists the descendants of `root`, parents before their children, and returns their number.
 * Leaves out children of `root` that started before `since` (see process_started()), and their
 * descendants.  The list is valid until the next call. */
size_t processes_below(pid_t root, uint64_t since, const struct descendant **ret_list);

/* Returns when a process started, in clock ticks since boot, or 0 if it is gone or /proc hides
 * it. */
uint64_t process_started(pid_t pid);

/* Writes the name of a process, with a question mark for each byte that is not printable ASCII,
 * or "?" if the process is gone. */
void process_name(pid_t pid, char ret_name[PROCESS_NAME_MAX]);

/* Sends a signal to a listed process, but not to a different process that has the same pid by
 * now.  A `number` of 0 only checks the permission.  Returns false if this process may not
 * signal it, because it belongs to another user. */
bool process_signal(const struct descendant *process, int number);

/* Returns the process group of a descendant, to kill the entire group.  Returns 0 if the
 * descendant has ended, or is in `lockctl_group` or in this process's own group. */
pid_t process_group(pid_t pid, pid_t lockctl_group);

/* Sends SIGKILL to all processes that processes_below() lists for this one, and to the process
 * groups of its children, except `lockctl_group` and its own.  The kernel kills a group in one
 * step, so processes that keep forking can't escape.  Returns how many processes it found.
 * Another call may find more, until waitid() reports that no child is left. */
size_t processes_kill(uint64_t since, pid_t lockctl_group);

#endif
