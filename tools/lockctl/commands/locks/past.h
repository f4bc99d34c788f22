/* SPDX-License-Identifier: Apache-2.0
 *
 * past.h -- reads the changes of a node that the cell still has in its history.
 *
 * A watch from an old revision reports these changes.  But liblockd's watches also report
 * future changes, and merge events if there are many.  lockctl history needs every event
 * separately, and only up to now.  So this file uses the protocol directly.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_LOCKS_PAST_H
#define TOOLS_LOCKCTL_COMMANDS_LOCKS_PAST_H

#include "tools/lockctl/lockctl.h"

struct past {
    /* In the order of revisions.  The array and each event are malloc'ed. */
    struct lockd_event **events;
    size_t count, capacity;
    uint64_t floor; /* History has all changes above this revision; 0: since the cell began. */
    uint64_t begins_ms; /* Unix time of the oldest change that history has; 0: not known. */
    bool moved;         /* At `floor`, the name came from another cell of the group. */
};

/* Reads the changes of a node or, with `tree`, of the node and everything below it.  Prints the
 * reason for a failure.  Free the result in any case. */
enum exit_code past_read(const struct lockctl *ctl, const char *name, bool tree,
                         struct past *ret_past);
void past_free(struct past *past);

#endif
