/* SPDX-License-Identifier: Apache-2.0
 *
 * missing.h -- tells the user which part of a watched name doesn't exist.
 *
 * Missing nodes can be watched, but perhaps the name is wrong.
 */
#ifndef TOOLS_LOCKCTL_CLIENT_MISSING_H
#define TOOLS_LOCKCTL_CLIENT_MISSING_H

#include "tools/lockctl/lockctl.h"

struct missing;

/* Looks for the node `name`, and prints a message if there is none.  `next` says what follows.
 * `*owner` is the search while it runs.  Without memory for it, there is no message. */
void missing_begin(struct missing **owner, const struct lockctl *ctl, struct lockd_watch *watch,
                   const char *name, const char *next);

/* Call it before the watch is freed.  Takes NULL. */
void missing_end(struct missing *m);

#endif
