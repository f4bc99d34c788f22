/* SPDX-License-Identifier: Apache-2.0
 *
 * fuse.h -- makes the kernel kill process groups when this process dies.
 *
 * A fuse is a pair of connected sockets that only this process has open.  Each is set to send
 * SIGKILL to a process group on any event.  When this process dies, the kernel closes one of
 * them, which is an event for the other.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_HOLD_FUSE_H
#define TOOLS_LOCKCTL_COMMANDS_HOLD_FUSE_H

#include <sys/types.h>

/* Sets a fuse for each process group below this process, except `lockctl_group` and its own; 64
 * at most.  Call it again when there may be new groups. */
void fuses_arm(pid_t lockctl_group);

/* Removes all fuses: the groups survive the end of this process. */
void fuses_disarm(void);

#endif
