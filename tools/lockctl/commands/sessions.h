/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions.h -- what lockctl sessions and lockctl sessions end share: the sessions of a cell,
 * or of each cell of a group.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_SESSIONS_H
#define TOOLS_LOCKCTL_COMMANDS_SESSIONS_H

#include "tools/lockctl/client/admin_request.h"

struct sessions_cell {
    char name[GROUP_NAME_MAX + 1]; /* "" outside a group. */
    char endpoints[GROUP_ENDPOINTS_MAX + 1];
    bool failed; /* It gave no answer, so it isn't asked again. */
};

struct sessions {
    const struct lockctl *ctl;
    struct admin_request request;
    /* The first is that of --endpoints. */
    struct sessions_cell cells[GROUP_CELLS_MAX + 1];
    uint32_t cells_count;
    uint32_t at; /* The cell that `request` reaches. */
};

/* Receives a session of the cell `s->at`.  It is borrowed, and no request may be sent. */
typedef void sessions_visit(struct sessions *s, const struct wire_session *session,
                            void *context);

/* Goes on with another cell.  False: failed with a message. */
bool sessions_go_to(struct sessions *s, uint32_t cell);

/* Visits the sessions of a cell that a session.list with these filters has.  Prints why if it
 * fails. */
enum exit_code sessions_read(struct sessions *s, uint32_t cell, struct wire_request filter,
                             sessions_visit *visit, void *context);

/* Print a session as a line of JSON, and a label with the end of its line. */
void sessions_print_json(const struct sessions *s, const struct wire_session *session);
void sessions_print_label(const struct sessions *s, const struct wire_session *session);

/* Ends the sessions.  With `waits`, it returns when their locks have passed on. */
enum exit_code sessions_end(struct sessions *s, const uint64_t *ids, size_t count, bool waits);

static inline double seconds_of(uint64_t ms)
{
    return (double)ms / 1000;
}

#endif
