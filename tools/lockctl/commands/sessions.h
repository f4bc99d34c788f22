/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions.h -- what lockctl sessions and lockctl sessions end share: the sessions of a cell,
 * or of each cell of a group.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_SESSIONS_H
#define TOOLS_LOCKCTL_COMMANDS_SESSIONS_H

#include "tools/lockctl/client/master.h"

struct sessions_query {
    const struct lockctl *ctl;
    struct master master;
    struct master_cells cells;
    bool failed[GROUP_CELLS_MAX + 1]; /* The cell gave no answer, so it isn't asked again. */
};

/* Receives a session of the cell `s->cells.at`.  The session is borrowed, and the callback must not
 * send a request. */
typedef void sessions_visit(struct sessions_query *s, const struct wire_session *session,
                            void *context);

/* Visits the sessions of a cell that match the filters of a session.list request.  Prints the
 * reason for a failure. */
enum exit_code sessions_read(struct sessions_query *s, uint32_t cell, struct wire_request filter,
                             sessions_visit *visit, void *context);

/* sessions_print_json() prints a session as a line of JSON.  sessions_print_label() prints the
 * session's cell and label, and ends the line. */
void sessions_print_json(const struct sessions_query *s, const struct wire_session *session);
void sessions_print_label(const struct sessions_query *s, const struct wire_session *session);

/* Ends the sessions.  With `waits`, returns only when they have expired and their lock-delays
 * are over. */
enum exit_code sessions_end(struct sessions_query *s, const uint64_t *ids, size_t count,
                            bool waits);

static inline double seconds_of(uint64_t ms)
{
    return (double)ms / 1000;
}

#endif
