/* SPDX-License-Identifier: Apache-2.0
 *
 * watch_cursor.h -- the point in a cell's history from which a watch resumes.
 *
 * Clients treat a cursor as opaque text.  All replicas have the same history, so any master can
 * resume from it.  A different cell, or the same cell after a restore, starts with a gap instead.
 */
#ifndef LEASE_API_WATCH_CURSOR_H
#define LEASE_API_WATCH_CURSOR_H

#include <stdint.h>

#define WHOLE_REVISION UINT32_MAX /* As an index: after all changes of the revision. */

struct watch_cursor {
    uint64_t cell; /* The cell's id; 0: there is no cursor. */
    uint64_t revision;
    uint32_t index; /* The cursor is after this many changes of `revision`. */
};

#endif
