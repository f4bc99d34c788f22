/* SPDX-License-Identifier: Apache-2.0
 *
 * nearby.h -- a second connection, for weak reads at a nearby read replica; see nearby.c.
 */
#ifndef LIBCLIENT_ENGINE_NEARBY_H
#define LIBCLIENT_ENGINE_NEARBY_H

#include "libclient/engine/call.h"

struct nearby {
    /* From the last cell.status on the main connection. */
    bool cell_has_read_replica;
    bool is_main_at_read_replica; /* A given endpoint. */
    uint32_t candidates;          /* The number of given endpoints before the first known voter. */
    char cell_id[17];             /* "": not known yet. */

    struct engine *engine; /* Has the second connection.  Owned; NULL: not needed so far. */
    uint64_t link;         /* The number of that connection; 0: none. */
    struct call *check;    /* The cell.status under way there; NULL: none. */
    struct call_queue lent; /* Reads that wait, PAUSED, for the replies to their twins. */
    uint32_t candidate;    /* Index of the given endpoint in use, or to be checked next. */
    bool found;            /* The candidate was a read replica of this cell when last checked. */
    bool lagging;          /* Its state is too old. */
    bool failed;           /* nearby_update() must leave the candidate ... */
    bool ends_round;       /* ... and must not try those after it. */
    uint32_t doublings;    /* Of the pause between checks. */
    uint64_t check_ms;     /* The earliest time for the next check. */
    uint64_t ordered_until_ms; /* Until then, sequential reads use the main connection. */
};

/* Ends the second connection, and returns its reads to the main one. */
void nearby_close(struct engine *e, uint64_t now_ms);

/* Call with each cell.status of the engine's own cell. */
void nearby_note_status(struct engine *e, const struct wire_status *status);

/* Call when a read must be repeated because a newer state has overtaken its reply. */
void nearby_note_overtaken(struct engine *e, uint64_t now_ms);

/* Sends waiting weak reads to the read replica, if there is one.  Call before the main
 * connection sends, and after any change of the second connection's engine. */
void nearby_update(struct engine *e, uint64_t now_ms);

#endif
