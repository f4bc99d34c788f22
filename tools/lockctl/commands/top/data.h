/* SPDX-License-Identifier: Apache-2.0
 *
 * data.h -- one sample of what `lockctl top` shows.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TOP_DATA_H
#define TOOLS_LOCKCTL_COMMANDS_TOP_DATA_H

#include "libclient/shared/health/health.h"
#include "tools/lockctl/client/cell_rows.h"
#include "tools/lockctl/client/survey.h"

/* Elements of each list that are shown: as many as fit into a tall terminal.  The overview has
 * one more if there are more. */
enum { TOP_LIST_SIZE = 50, TOP_LIST_ASKED = TOP_LIST_SIZE + 1 };

/* What a replica has done since its start. */
struct top_totals {
    uint64_t replica; /* 0: not known. */
    uint64_t counted_ms;
    uint64_t reads, writes, keepalives, events;
};

/* What the replica did per second since the last sample. */
struct top_rates {
    bool known;
    double reads, writes, keepalives, events;
};

struct top_data {
    uint64_t taken_ms; /* clock_now_ms() when the sample was complete. */
    uint64_t taken_wall_ms;
    struct cell_status status;
    struct health health;
    struct cell_row rows[CELL_ROWS_MAX]; /* The rows borrow from `status`. */
    size_t rows_count;

    /* The overview of the master or, if none serves, of another replica.  NULL: there is none,
     * for the reason in `trouble`. */
    const struct wire_overview *overview;
    struct wire_memory memory;
    struct wire_buffer line; /* The reply that contains the overview. */
    char trouble[CELL_ADDRESS_MAX + CELL_WHY_MAX + 2];
    struct top_rates rates;

    struct survey_sample *group; /* NULL: no group's map is known. */
    /* With `group`: the lists of all its cells, which are in the following arrays. */
    struct wire_overview lists;
    struct wire_overview_lock awaited[TOP_LIST_ASKED], held[TOP_LIST_ASKED];
    struct wire_overview_session sessions[TOP_LIST_ASKED];
};

/* Takes a sample: asks all replicas for their status, and one for its overview.  `totals` has
 * the totals of the last overview, for the rates, and receives the new ones; zero it before the
 * first call.  Returns NULL if out of memory.  The caller frees the result.  In a group, it
 * also asks all cells through `survey`, repeatedly if this is the only sample (`once`). */
struct top_data *top_data_take(const struct lockctl *ctl, struct cell *cell, struct survey *survey,
                               bool once, struct top_totals *totals);
void top_data_free(struct top_data *data);

#endif
