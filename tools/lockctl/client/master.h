/* SPDX-License-Identifier: Apache-2.0
 *
 * master.h -- asks a cell's master, across fail-overs, for subcommands that use the protocol
 * themselves.  liblockd does that for the others.
 *
 * These requests belong to no session, so the cell can't recognise a repeated one.  Choose:
 *
 *     master_ask()      for a request that may be executed twice
 *     master_change()   for a change; checks the cell's status before it repeats the request
 *     master_call()     as master_ask(), for a caller that reports failures itself
 */
#ifndef TOOLS_LOCKCTL_CLIENT_MASTER_H
#define TOOLS_LOCKCTL_CLIENT_MASTER_H

#include "lease/api/group_map.h"
#include "tools/lockctl/client/cell_status.h"
#include "tools/lockctl/lockctl.h"

/* The connection to whichever replica is the master. */
struct master {
    const struct lockctl *ctl;
    struct cell *cell;
    struct cell_status cell_status; /* The latest. */
    uint64_t first_master; /* The id of the first master that was found; 0: none yet. */
    /* Set it to reach, in a group, the cell that has this full name.  Then each function here
     * may replace `cell`.  Borrowed; NULL: the cell of --endpoints is meant. */
    const char *name;
    char followed[GROUP_NAME_MAX + 1]; /* The cell to which `name` has led; "": none. */
    /* Each request that times out roughly doubles `answer_ms`, the minimum timeout of the next
     * one.  Set `answer_ms_max` to allow that for a slow cell. */
    uint64_t answer_ms, answer_ms_max;
};

/* Connects to the cell of --endpoints.  False: failed with a message. */
bool master_begin(struct master *m, const struct lockctl *ctl);
void master_end(struct master *m);

/* Replaces the connection, if there is one.  False: the endpoints are malformed, or out of
 * memory. */
bool master_connect(struct master *m, const char *endpoints, bool with_credential);

/* ------------------------------------------------------------------- finding */

/* Waits until a master serves, and returns its status.  It is valid until the next call of a
 * function here.  NULL: none was reached within --timeout, or none can be; return
 * master_unreached() then. */
const struct wire_status *master_find(struct master *m);

/* After a handover, waits for the next master.  Returns its status or, if this client can't
 * reach it, the status of a replica that follows it.  NULL: no master serves within --timeout.
 */
const struct wire_status *master_find_successor(struct master *m);

/* -------------------------------------------------------------------- asking */

/* Sends the request until a reply comes or --timeout has passed.  Prints why if none comes.  The
 * reply may be an error, and is valid until the next request. */
enum exit_code master_ask(struct master *m, const struct wire_request *request,
                          struct wire_reply *ret_reply);

typedef bool master_is_retried(const struct wire_reply *reply);

/* Sends the request until the deadline, or until a reply comes for which `is_retried` is NULL or
 * false.  Returns whether the last attempt got a reply; if not, see cell_trouble(). */
bool master_call(struct master *m, const struct wire_request *request, uint64_t deadline_ms,
                 master_is_retried *is_retried, struct wire_reply *ret_reply);

/* Does the master's status, in `m->cell_status`, show that `request` was executed? */
typedef bool master_is_executed(const struct master *m, const struct wire_request *request);

/* Sends the request until its outcome is known or --timeout has passed.  Prints why if it fails.
 * `is_executed` is NULL if the status doesn't show the change, and repeating it does no harm. */
enum exit_code master_change(struct master *m, const struct wire_request *request,
                             master_is_executed *is_executed);

/* ------------------------------------------------------------------ failures */

/* These print an error reply, or why no master was reached, and return the exit code. */
enum exit_code master_refused(const struct master *m, const struct wire_reply *reply);
enum exit_code master_unreached(const struct master *m);

/* After a denial: names the master if the user has given a follower's local socket. */
void master_note_detour(const struct master *m);

/* ------------------------------------------------------------ a group's cells */

struct master_cells {
    /* The first is the cell of --endpoints, which the map may have with other addresses. */
    struct master_cell {
        char name[GROUP_NAME_MAX + 1]; /* "" outside a group. */
        char endpoints[GROUP_ENDPOINTS_MAX + 1];
    } all[GROUP_CELLS_MAX + 1];
    uint32_t count;
    uint32_t at;     /* The cell that receives the requests. */
    bool is_partial; /* The cell is in a group, whose other cells aren't listed. */
};

/* Finds the master, and lists its cell.  With `with_others`, adds the rest of its group, except at
 * a local socket, whose rights don't reach other cells.  Prints why if it fails. */
enum exit_code master_list_cells(struct master *m, bool with_others,
                                 struct master_cells *ret_cells);

/* Directs further requests to the cell with this index.  False: failed with a message. */
bool master_go_to(struct master *m, struct master_cells *cells, uint32_t index);

#endif
