/* SPDX-License-Identifier: Apache-2.0
 *
 * group.h -- the client of a group: several cells that shard one namespace by top-level name.
 *
 * The client has one engine (a connection and its queues) for each cell that it uses.  The
 * *entry engine* is the one that the program created, for the entry cell whose endpoints it
 * gave.  That engine creates a *subengine* for each further cell.  A call is routed by the
 * group's map to the cell that stores its name.  A cell refuses a name that it doesn't store
 * with the error `moved`, and one that is temporarily unavailable, as during a migration, with
 * `paused`.
 *
 * The program's session is a *group session*. It consists of one ordinary session for each cell
 * in use, its *per-cell sessions*.
 *
 *     Routing
 *       group.c            the shared state, the subengines, the update after any change
 *       map.c              reading and refreshing the group's map
 *       stranger.c         switching to a restored or recreated group's map
 *       route.c            choosing the engine for a name, and sending a call there
 *       refusal.c          retrying after the errors `moved` and `paused`
 *       name_fifo.c        keeping a session's commands to one top-level name in order
 *       late_copy.c        keeping that order when a lost connection delivers a command late
 *       stall.c            keeping a call that waits for a cell from holding up its session
 *       watch_follow.c     moving a watch to the cell to which its name has migrated
 *     Sessions
 *       group_session.c    opening and closing a group session
 *       cell_session.c     opening a per-cell session, and what happens when it ends
 *       session_update.c   deriving a group session's lease and state from its cells
 *       binding.c          naming the session that inherits locks in a migration
 *       location.c         tracking the cells in which a lock or ephemeral handle may be
 *     Cross-cell transactions
 *       twophase.c         choosing the coordinator, and interpreting its reply
 *       unapplied.c        read-your-writes until all participants have applied the writes
 *     Calls that involve all cells (all_cells.h)
 *       fanout.c           running requests to several cells in steps
 *       root_list.c        listing the root directory
 *       lock_list.c        listing all locks
 *       acl_copies.c       copying a change of the ACLs to all cells
 *       acl_copier.c       copying such a change to one cell
 *
 * An engine's `group` is NULL until a cell reports that it belongs to a group.  From then on
 * the entry engine and its subengines share that struct.  A function accepts any of these
 * engines unless its comment says otherwise.  link_update() on one of them updates all.
 */
#ifndef LIBCLIENT_GROUP_GROUP_H
#define LIBCLIENT_GROUP_GROUP_H

#include "lease/api/group_map.h"
#include "libclient/engine/call.h"

/* ------------------------------------------------------------ the group's map */

/* Returns the newest map of the group that the client has read.  The pointer is valid until the
 * next reply is processed.  Returns NULL if the client isn't in a group, has no map yet, or is
 * restricted to the endpoints that the program configured. */
const struct group_map *group_map_of(const struct engine *e);

/* Returns whether the client is still waiting for its first read of the group's map.  When that
 * read ends, group_reroute() routes the calls that were waiting for it. */
bool group_awaits_map(const struct engine *e);

/* Returns whether the call is the client's own read of the group's map. */
bool group_reads_map(const struct call *c);

/* Records that the cell of engine `e` has reported this epoch (version) of the group's map.
 * Schedules a read of that map if it is newer than the client's. */
void group_note_epoch(struct engine *e, uint64_t epoch);

/* Schedules a new read of the group's map, from any cell.  Call it when the client's map may be
 * outdated. */
void group_refresh_map(struct engine *e);

/* ----------------------------------------------------- routing names to cells */

/* Returns the top-level name of a path: its first component after "/ls/<cell>/".  The result is
 * empty for the root directory and for a malformed path. */
struct bytes group_top_of(struct bytes name);

/* Returns the engine (a connection and its queues) for a cell of the group's map, and creates it on
 * first use.  NULL if memory is short, the client has too many engines, or the cell's endpoints are
 * malformed.  The reason is then in `e->entry_engine->trouble`. */
struct engine *group_engine_of_cell(struct engine *e, const struct group_cell *cell);

/* Returns the engine (a connection and its queues) to use for requests about `name`.  Outside a
 * group, or until the group's map has been read, this is the engine that the program created.
 * Returns NULL if group_engine_of_cell() can't create the engine. */
struct engine *group_engine_of_name(struct engine *e, struct bytes name);

/* Follows a redirect: the cell of engine `e` has answered `moved` for the name.  Afterwards
 * group_engine_of_name() returns the engine of the cell named in the reply, if the group's map has
 * that cell.  Returns false if the client may only use its given endpoints.
 *
 * The reply may carry a ticket, the proof that a migration's source has handed the directory over.
 * The destination then gets the ticket (group.take) before all other requests, and so starts
 * serving the directory.  Reads only `cell`, `group_epoch` and `ticket` of the reply. */
bool group_follow(struct engine *e, uint64_t now_ms, struct bytes name,
                  const struct wire_reply *reply);

/* Returns the backoff, with jitter, before the next attempt of a request.  `refusals` (at least 1)
 * is how many times in a row cells have answered it with `moved` or `paused`. */
uint64_t group_pause_ms(struct engine *e, uint32_t refusals);

/* Chooses a cell again for each call and watch that is waiting at this engine.  This function runs
 * for all engines after a new map has been read.  It also runs periodically for an engine whose
 * cell is unreachable. */
void group_reroute(struct engine *e, uint64_t now_ms);

/* In a group, call_begin() sends a call that names a node to the engine for that name, and the
 * call follows `moved` redirects before its callbacks see a reply.  A call's `engine` and
 * `session` may therefore change while it runs.
 *
 * To address one particular cell, create the call on that cell's engine and set `fixed_cell`
 * before call_begin().  Such a call is still retried after `paused`, but its callbacks receive
 * `moved` as an error. */

#endif
