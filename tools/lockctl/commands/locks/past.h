/* SPDX-License-Identifier: Apache-2.0
 *
 * past.h -- reads the changes of a node that the cell still has in its history.
 *
 * A watch from an old revision reports them.  liblockd reports them to a program that also
 * wants the changes to come, and merges some if there are many.  Here all of them are needed,
 * one by one, but only up to now.  So this uses the protocol itself.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_LOCKS_PAST_H
#define TOOLS_LOCKCTL_COMMANDS_LOCKS_PAST_H

#include "tools/lockctl/lockctl.h"

struct past {
    struct lockd_event **events; /* In the order of revisions; malloc'ed, as each of them. */
    size_t count, capacity;
    uint64_t floor; /* History has all changes above this revision; 0: since the cell began. */
    uint64_t begins_ms; /* Unix time of the oldest change that history has; 0: not known. */
    bool moved;         /* At `floor`, the name came from another cell of the group. */
};

/* Reads the changes of a node, or of the tree below it, too.  Prints why if that fails.  Free
 * the result in any case. */
enum exit_code past_read(const struct lockctl *ctl, const char *name, bool tree,
                         struct past *ret_past);
void past_free(struct past *past);

#endif
