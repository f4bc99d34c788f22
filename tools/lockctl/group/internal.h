/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- what the files of `lockctl group` share.
 *
 * group.c makes a goal of the command line.  drive.c runs the mover (mover.h) with it, on the
 * connections of remote.h.  copy_acls.c does the mover's one job that needs no orders, and
 * show.c prints what it has found.
 */
#ifndef TOOLS_LOCKCTL_GROUP_INTERNAL_H
#define TOOLS_LOCKCTL_GROUP_INTERNAL_H

#include "tools/lockctl/group/mover/mover.h"
#include "tools/lockctl/group/remote.h"

/* Runs a mover to its end, and prints its notes and its result. */
enum exit_code drive_mover(struct remotes *all, const struct mover_goal *goal);

/* Makes acl/ and the root directory's ACL names in `to` the same as in `from`.  `joining`: `to`
 * is refused if that would replace or delete a node.  Prints why if it fails. */
enum exit_code copy_acls(const struct lockctl *ctl, struct remote *from, struct remote *to,
                         bool joining);

/* For a mover that has finished MOVER_SHOW. */
void show_group(struct remotes *all, const struct mover *m);
void show_name(const struct lockctl *ctl, const struct mover *m, struct bytes name);

#endif
