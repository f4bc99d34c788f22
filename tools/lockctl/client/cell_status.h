/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_status.h -- the status of a cell as each of its replicas reports it.
 *
 * If the reports differ, the master's counts.  If several replicas report that they are the
 * master, the one with the highest epoch is.
 */
#ifndef TOOLS_LOCKCTL_CLIENT_CELL_STATUS_H
#define TOOLS_LOCKCTL_CLIENT_CELL_STATUS_H

#include "libclient/shared/health/health.h"
#include "tools/lockctl/client/cell_calls.h"

/* One endpoint's reply. */
struct view {
    bool answered;
    bool denied;             /* The replica has refused to give this client its status. */
    bool duplicate;          /* The same replica has answered at an earlier endpoint. */
    bool redundant;          /* No answer, but other views tell as much, so don't show it. */
    struct wire_buffer line; /* The reply. */
    struct wire_memory memory;
    const struct wire_status *status; /* The reply's result; points into `memory`. */
    char trouble[CELL_WHY_MAX]; /* Why there is no status, or why most of it is withheld. */
};

struct cell_status {
    struct view views[CELL_ENDPOINTS_MAX]; /* Indexed by endpoint. */
    size_t count;
    struct view of_master;            /* Of cell_status_find_master(). */
    const struct wire_status *master; /* Points into a view; NULL: no master has answered. */
    size_t master_endpoint;
};

/* Requests the status of all endpoints in parallel, including those that the replies name. Once
 * a replica has responded, the others get as long again, and CELL_PATIENCE_MS.  If no master has
 * answered by then, relays (see cell_add_relay()) seek it behind the given endpoints.  Their views
 * and endpoints remain until the next call. */
void cell_status_take(struct cell *cell, uint64_t deadline_ms, struct cell_status *ret_status);

/* Waits for a master, and requests only its status.  `views` stays empty, and `master_endpoint`
 * is CELL_MASTER. */
void cell_status_find_master(struct cell *cell, uint64_t deadline_ms,
                             struct cell_status *ret_status);

void cell_status_free(struct cell_status *s);

/* For a moment, replicas still count one that has just ended.  If such a one didn't answer,
 * this repeats the requests until the others have received something from it since, or no
 * longer count it.  So an endpoint that only lockctl can't reach is no alarm. */
void cell_status_confirm(struct cell *cell, uint64_t timeout_ms, struct cell_status *s);

/* Puts the status into words.  The caller frees `ret_health`. */
void cell_status_judge(const struct cell_status *s, const struct cell *cell,
                       const struct lockctl *ctl, struct health *ret_health);

/* In the functions below `master` is the master's status; NULL: there is no master. */

/* What the master reports of a replica; NULL: the replica is no member. */
const struct wire_member *cell_status_member(const struct wire_status *master, uint64_t id);

/* Whether the master counts a member as running.  `member` may be NULL. */
bool cell_status_is_in_contact(const struct wire_status *master, const struct wire_member *member);

/* What the master reports of the member that has this endpoint as its client address. */
const struct wire_member *cell_status_member_at(const struct wire_status *master,
                                                const char *endpoint);

/* Does a replica belong to another cell than the master?  Then the user has given endpoints of
 * several cells. */
bool cell_status_is_foreign(const struct wire_status *master, const struct wire_status *status);

/* Whether the replica is older than 0.4.0, and so doesn't say who may make a request that it
 * denies.  `status` must not be withheld. */
bool cell_status_denies_without_reason(const struct wire_status *status);

#endif
