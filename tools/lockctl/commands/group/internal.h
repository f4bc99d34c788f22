/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the functions shared by the files of the command `lockctl group`.
 *
 * group.c turns the command line into a goal for the mover (lockd/mover/), the state machine that
 * changes the shard map and migrates directories.  drive.c runs the mover over the connections of
 * remote.h.  copy_acls.c copies access control lists between cells when the mover asks for that,
 * and show.c prints the state that the mover has read.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_GROUP_INTERNAL_H
#define TOOLS_LOCKCTL_COMMANDS_GROUP_INTERNAL_H

#include "tools/lockctl/commands/group/remote.h"
#include "lockd/mover/mover.h"

/* Runs the mover (the state machine for map changes and migrations) until it reaches `goal` or
 * fails, and prints its progress messages and its result. */
enum exit_code drive_mover(struct remotes *all, const struct mover_goal *goal);

/* Copies the access control lists from the cell `from` to the cell `to`: the directory acl/, and
 * the names of the lists that protect the root directory.  Refuses to overwrite or delete a list
 * of a joining cell's own.  Prints the reason if it fails. */
enum exit_code copy_acls(const struct lockctl *ctl, struct remote *from, struct remote *to,
                         const struct mover_action *action);

/* Zero-initialise it, and call znodes_left_note() after each step of the mover, because the final
 * map lacks the removed cell.  znodes_left_warn() then prints a warning if the goal has removed a
 * running cell that has znodes. */
struct znodes_left {
    struct remote *remote;
};

void znodes_left_note(struct znodes_left *left, struct remotes *all, const struct mover *m,
                      const struct mover_goal *goal);
void znodes_left_warn(const struct znodes_left *left, const struct lockctl *ctl, struct bytes cell);

/* show_group() prints the state of the whole group. show_name() prints which cell stores the
 * top-level name `name`. `m` must have completed the goal MOVER_SHOW. */
void show_group(struct remotes *all, const struct mover *m);
void show_name(const struct lockctl *ctl, const struct mover *m, struct bytes name);

/* Runs `lockctl group confirm` for the cell `r`. */
enum exit_code confirm_cell(const struct lockctl *ctl, struct remote *r);

#endif
