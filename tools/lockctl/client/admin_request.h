/* SPDX-License-Identifier: Apache-2.0
 *
 * admin_request.h -- sends an operator's request to the master until its outcome is known.
 *
 * These requests belong to no session, so the cell can't recognise a repeated one.  If a reply
 * is lost, lockctl finds out from the status of the cell whether the request was executed: from
 * its members, or from which replica is the master.
 */
#ifndef TOOLS_LOCKCTL_CLIENT_ADMIN_REQUEST_H
#define TOOLS_LOCKCTL_CLIENT_ADMIN_REQUEST_H

#include "lease/api/group_map.h"
#include "tools/lockctl/client/cell_status.h"
#include "tools/lockctl/lockctl.h"

struct admin_request {
    const struct lockctl *ctl;
    struct cell *cell;
    struct cell_status cell_status; /* The latest. */
    uint64_t first_master; /* The id of the first master that was found; 0: none yet. */
    /* Set it to reach, in a group, the cell that has this full name.  Then each function here
     * may replace `cell`.  Borrowed; NULL: the cell of --endpoints is meant. */
    const char *name;
    char followed[GROUP_NAME_MAX + 1]; /* The cell to which `name` has led; "": none. */
};

/* False: failed with a message. */
bool admin_request_begin(struct admin_request *a, const struct lockctl *ctl);
void admin_request_end(struct admin_request *a);

/* Goes on with another cell.  False: the endpoints are malformed, or out of memory. */
bool admin_request_use_endpoints(struct admin_request *a, const char *endpoints);

/* Waits until a master serves, and returns its status.  It is valid until the next call of a
 * function here.  NULL: none was reached within --timeout, or none can be; return
 * admin_request_no_master() then. */
const struct wire_status *admin_request_find_master(struct admin_request *a);

/* After a handover, waits for the next master.  Returns its status or, if this client can't
 * reach it, the status of a replica that follows it.  NULL: no master serves within --timeout.
 */
const struct wire_status *admin_request_find_successor(struct admin_request *a);

/* Does the master's status, in `a->cell_status`, show that `request` was executed? */
typedef bool admin_request_is_executed(const struct admin_request *a,
                                       const struct wire_request *request);

/* Sends the request to the master, and retries within --timeout.  Prints why if it fails. */
enum exit_code admin_request_run(struct admin_request *a, struct wire_request *request,
                                 admin_request_is_executed *is_executed);

/* Sends a request that may be repeated to the master, until a reply comes or --timeout has
 * passed.  Prints why if none comes.  The reply may be an error. */
enum exit_code admin_request_ask(struct admin_request *a, const struct wire_request *request,
                                 struct wire_reply *ret_reply);

/* Prints an error reply, and returns the exit code. */
enum exit_code admin_request_refused(const struct admin_request *a,
                                     const struct wire_reply *reply);

/* After a denial: names the master if the user has given a follower's local socket. */
void admin_request_note_detour(const struct admin_request *a);

/* Prints why no master was reached, and returns the exit code. */
enum exit_code admin_request_no_master(const struct admin_request *a);

#endif
