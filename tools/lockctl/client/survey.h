/* SPDX-License-Identifier: Apache-2.0
 *
 * survey.h -- asks all cells of a group for their status, in parallel, and judges the group.
 *
 *     survey_find(survey, cell, &status, deadline_ms);        reads the map at the user's endpoints
 *     sample = survey_settle(survey, step_ms, deadline_ms);
 *
 * A cell is asked at the user's endpoints if it has answered at any, because those may be a local
 * socket or a load balancer.  The other cells are asked at their endpoints in the map.
 */
#ifndef TOOLS_LOCKCTL_CLIENT_SURVEY_H
#define TOOLS_LOCKCTL_CLIENT_SURVEY_H

#include "lease/api/group_map.h"
#include "libclient/shared/health/group.h"
#include "tools/lockctl/client/cell_status.h"

/* The map's cells, and former members that still answer at the user's endpoints. */
enum { SURVEY_CELLS_MAX = GROUP_CELLS_MAX + CELL_ENDPOINTS_MAX };

/* What one cell has answered. */
struct survey_cell {
    char name[GROUP_NAME_MAX + 1];
    char id[sizeof "0123456789abcdef"];
    struct cell_status status;
    struct health own;
    const struct wire_overview *overview; /* The master's; NULL: not requested, or no answer. */
    struct wire_memory memory;            /* Of `overview`. */
    struct wire_buffer line;              /* The reply that contains the overview. */
};

/* The answers of all cells.  It doesn't borrow from the survey. */
struct survey_sample {
    char name[GROUP_NAME_MAX + 1];
    struct health_group group; /* Its cells are `judged`. */
    struct health_cell judged[SURVEY_CELLS_MAX];
    struct survey_cell *cells; /* In the same order; malloc'ed. */
    bool is_outdated;          /* A cell had a newer map, which the next sample will use. */
    bool acls_denied;          /* Only an administrator can compare the access lists. */
    struct health health;      /* From survey_judge(). */
};

/* The newest map, the connections to the cells, and the doubts of earlier samples. */
struct survey;

/* Borrows `ctl`.  Unless `overview_limit` is 0, samples also have each master's overview, with
 * lists of that size.  Returns NULL if out of memory. */
struct survey *survey_new(const struct lockctl *ctl, uint32_t overview_limit);
void survey_free(struct survey *s); /* `s` may be NULL. */

/* Returns the status of the first replica that has a group's map, or NULL. */
const struct wire_status *survey_first_in_group(const struct cell_status *status);

/* Reads the newest map that the replicas in `status` have, and notes which cell is at which of the
 * user's endpoints.  It needs no master.  Returns false if no call has found a map yet;
 * survey_trouble() then has the reason. */
bool survey_find(struct survey *s, struct cell *cell, const struct cell_status *status,
                 uint64_t deadline_ms);
const char *survey_trouble(const struct survey *s);

/* Asks all cells.  survey_find() must have succeeded.  Returns NULL if out of memory. */
struct survey_sample *survey_take(struct survey *s, uint64_t deadline_ms);
void survey_sample_free(struct survey_sample *sample); /* `sample` may be NULL. */

/* Judges the latest sample; see health_judge_group() for `settled_ms` and the result. */
bool survey_judge(struct survey *s, struct survey_sample *sample, uint64_t settled_ms);

/* Takes and judges samples until no doubt is left, or the doubts have lasted for HEALTH_SETTLE_MS,
 * or there is no time for another sample.  Each may take `step_ms`.  Returns the last one, or NULL
 * if out of memory. */
struct survey_sample *survey_settle(struct survey *s, uint64_t step_ms, uint64_t deadline_ms);

#endif
