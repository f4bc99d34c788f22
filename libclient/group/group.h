/* SPDX-License-Identifier: Apache-2.0
 *
 * group.h -- the client of a group of cells: one engine for each cell, and which of them a name
 * belongs to.
 *
 *     group.c       the group's lifetime, the siblings, the update after any change
 *     map.c         reading the map, and reading it again
 *     route.c       which engine has a name, and how a call gets there
 *     refusal.c     `moved` and `paused`
 *     lane.c        the order of a session's commands to one top-level name
 *     twophase.c        a transaction with several top-level names
 *     unapplied.c   its writes, until their cells have applied them
 *     parts.c       a session as a set of parts, one for each cell
 *     update.c      the state of such a session, and its end
 *     binding.c     telling a cell which part takes over if a directory moves
 *     holding.c     the cells in which a lock or an opener may be
 *     follow.c      a watch follows its name from cell to cell
 *     errand.c      work that takes several requests to several cells:
 *     listing.c       the list of the root directory
 *     lock_list.c     the list of all locks
 *     copies.c        the copies of the ACLs; copier.c changes those of one cell
 *
 * `group` of an engine is NULL until a cell shows that it is in a group.  From then on the home
 * and its siblings share it.  Unless it says otherwise, a function takes any of these engines.
 * link_update() on one of them updates all.
 */
#ifndef LIBCLIENT_GROUP_GROUP_H
#define LIBCLIENT_GROUP_GROUP_H

#include "libclient/engine/call.h"
#include "lease/api/group_map.h"

/* ------------------------------------------------------------------- the map */

/* The newest map that was read, valid until the next reply is processed.  NULL: the client is
 * in no group, has no map yet, or may only use its given endpoints. */
const struct group_map *group_map_of(const struct engine *e);

/* Whether the first read of the map is under way.  group_reroute() follows when it ends. */
bool group_awaits_map(const struct engine *e);

/* The cell of `e` has a map of this epoch.  Reads it if it is newer. */
void group_note_epoch(struct engine *e, uint64_t epoch);

/* The map may be outdated.  Reads it again soon, from any cell. */
void group_refresh_map(struct engine *e);

/* ------------------------------------------------------------------- routing */

/* The first component after "/ls/<cell>/"; empty for the root, and for a malformed name. */
struct bytes group_top_of(struct wire_text name);

/* Makes the sibling if there is none yet.  NULL: out of memory, too many siblings, or malformed
 * endpoints; the home's trouble says which. */
struct engine *group_engine_of_cell(struct engine *e, const struct group_cell *cell);

/* The engine to ask about a name.  Without a map, also in no group, it is the home.  NULL: as
 * for group_engine_of_cell(). */
struct engine *group_engine_of_name(struct engine *e, struct wire_text name);

/* The cell of `e` has answered `moved` for the name.  Only `cell`, `group_epoch` and `ticket`
 * of the reply count.  group_engine_of_name() then returns that cell, if the map has it.  Sends
 * group.take before all other requests.  False: the client may not leave its endpoints. */
bool group_follow(struct engine *e, uint64_t now_ms, struct wire_text name,
                  const struct wire_reply *reply);

/* The pause after so many `moved` or `paused` in a row, from 1 on. */
uint64_t group_pause_ms(struct engine *e, uint32_t refusals);

/* Routes anew what waits at this engine.  Runs for all engines when a map has been read, and
 * repeatedly for one whose cell can't be reached. */
void group_reroute(struct engine *e, uint64_t now_ms);

/* call_begin() sends a call that names a node to the engine of that name, and the call follows
 * `moved` before its kind sees a reply.  So `engine` and `session` of a call may change.
 *
 * A call for a certain cell is made on that cell's engine, with `fixed` set before
 * call_begin().  It is repeated after `paused`, but its kind receives `moved`. */

#endif
