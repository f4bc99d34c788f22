/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the types and functions that the files of this folder share.  group.h has the
 * overview and a map of the files.
 */
#ifndef LIBCLIENT_GROUP_INTERNAL_H
#define LIBCLIENT_GROUP_INTERNAL_H

#include "libclient/engine/internal.h"
#include "paxos/base/hash_table.h"

enum {
    /* The size of the direct-mapped cache of routing hints (struct hint).  A new hint replaces the
     * one in its slot. */
    GROUP_HINTS = 4096,
};

static_assert(ENGINE_OTHER_CELLS_MAX < 64, "a mask of cells has a bit for each engine");

/* A routing hint: the cell that stores a top-level name, as learned from a `moved` redirect or from
 * tracking where a lock is held.  A hint takes precedence over the group's map. */
struct hint {
    uint64_t name_hash;
    uint64_t cell;  /* The cell's id; 0 if this table slot is free. */
    uint64_t epoch; /* The epoch of the client's map when the hint was recorded. */
};

/* A parsed map of the group, together with the text that its strings point into. */
struct map_copy {
    struct group_map map;
    uint8_t text[];
};

/* A session id that the program may have read.  The string stays allocated as long as the group
 * session, because any thread of the program may still use it. */
struct id_copy {
    struct id_copy *next;
    char text[WIRE_SESSION_ID + 1];
};

/* The client's cross-cell writes that are committed, but that their cells may not have applied
 * yet; see unapplied.c. */
struct unapplied {
    struct hash_table records;
    /* The records of writes that aren't yet known to be applied, oldest first.  The client confirms
     * each write with a read from its cell.  While that read is pending, the record isn't in this
     * list. */
    struct list idle;
    /* The client failed to add a cross-cell write to `records`.  From now on, all reads at the
     * consistency level `sequential` go to the master, because a follower might not have applied
     * that write. */
    bool is_incomplete;
};

/* The search for any cell of the client's map; see stranger.c. */
struct roll_call {
    bool is_running;
    bool is_answered;  /* A replica has reported an id that the map lists. */
    uint32_t polls;    /* The checks for unreachable cells since the roll call began. */
    uint64_t until_ms; /* When it ends, unless the client reads an unrelated map again. */
    uint64_t next_ms;  /* The earliest time for the next roll call. */
};

/* The state that all of a client's engines share.  The client has one engine (a connection and its
 * queues) for each cell of the group that it uses. */
struct group {
    struct engine *entry_engine;
    struct engine *others[ENGINE_OTHER_CELLS_MAX]; /* The engines of the other cells; owned. */
    uint32_t others_count;
    /* group_update() is running; guards against reentry. */
    bool updating;
    bool changed; /* group_update() must make another pass over all engines. */

    struct map_copy *copy; /* The newest map; NULL until one has been read. */
    struct call *read;     /* The pending read of the map, or NULL. */
    bool first_read_done;  /* The first read of the map has succeeded or failed. */
    bool refresh_due;      /* The map may be outdated and must be read again. */
    /* The connection over which to read the group's map next, because its cell has reported a newer
     * map.  NULL if any cell will do. */
    struct engine *source;
    uint64_t newest_epoch;    /* The highest map epoch that any cell has reported. */
    uint64_t next_read_ms;    /* The earliest time for the next read of the map. */
    uint32_t fruitless_reads; /* Consecutive reads of the map that returned no newer one. */
    uint32_t round_robin;     /* Rotates the choice of a cell where any cell will do. */
    uint64_t poll_ms;         /* When to check next for unreachable cells, or TIMER_NEVER. */
    struct timer timer;       /* Runs group_tick().  `entry_engine` manages this timer. */
    struct roll_call roll_call;
    /* The id of the last unlisted member of a group that has answered at an endpoint that the
     * program gave; 0 if none has. */
    uint64_t given_cell_id;
    uint64_t restored_cell_id; /* The restored cell at which the client began; 0: none. */
    bool has_met_member; /* A cell has answered under an id that the client's map listed. */

    struct hint hints[GROUP_HINTS];
    /* The engine of an unreachable cell, while its calls are being routed again; NULL at all other
     * times. */
    struct engine *unreachable;
    /* At least one name is now routed to a different cell than before.  That cell's followers may
     * have outdated data for the name, so every new engine starts by sending its sequential reads
     * to the master (see `must_confirm`). */
    bool rerouted;

    struct list group_sessions; /* All group sessions (struct lockd_session). */
    size_t group_sessions_count;
    struct list dirty; /* The group sessions that await an update. */
    struct list ended; /* Ended per-cell sessions, which group_update() frees. */
    /* The FIFOs that keep commands in order: one for each group session and top-level name with
     * unfinished commands. */
    struct hash_table name_fifos;

    struct unapplied unapplied;
    /* Scratch space for the list of per-cell sessions in the cross-cell transaction that is
     * being sent. */
    struct wire_partner txn_sessions[GROUP_CELLS_MAX];
};

/* Returns one of the client's engines, each of which is the connection to one cell.  Index 0 is the
 * engine that the program created; the engines for the group's other cells follow. */
static inline struct engine *group_engine_at(const struct group *g, uint32_t index)
{
    return index == 0 ? g->entry_engine : g->others[index - 1];
}

static inline uint32_t group_engines_count(const struct group *g)
{
    return 1 + g->others_count;
}

/* Returns the bit that represents the engine's cell in a mask of cells. */
static inline uint64_t cell_bit(const struct engine *e)
{
    return UINT64_C(1) << e->in_group.index;
}

#define FOR_EACH_CELL_SESSION(cs, s)                                                           \
    for (struct lockd_session * (cs) = cell_session_after((s), NULL); (cs) != NULL;            \
         (cs) = cell_session_after((s), (cs)))

/* Iterates over the per-cell sessions of the group session `s`: returns the one after `cs`, or
 * the first if `cs` is NULL.  Returns NULL at the end. */
static inline struct lockd_session *cell_session_after(const struct lockd_session *s,
                                                       const struct lockd_session *cs)
{
    struct list *next =
        cs == NULL ? s->group_session.cell_sessions.next : cs->cell_session.at.next;
    return next == &s->group_session.cell_sessions
               ? NULL
               : LIST_ELEMENT(next, struct lockd_session, cell_session.at);
}

/* ------------------------------------------------------------------- group.c */

/* Returns the engine for a cell of the map, or NULL if the client hasn't used that cell yet. */
struct engine *group_find_engine(const struct group *g, const struct group_cell *cell);
/* Returns the map's entry for the engine's cell; NULL if there is no map, or the cell isn't in
 * it. */
const struct group_cell *cell_of_engine(const struct engine *e);
/* Returns whether the engine has calls, sessions or watches, but no connection to a replica
 * that could serve them. */
bool engine_is_searching(const struct engine *e);
/* Applies a new map of the group to one engine.  Gives the engine its cell's new endpoints, and
 * disconnects it if the connected replica has a different cell id from the one in the map. */
void engine_adopt_map(struct engine *e, uint64_t now_ms);

/* --------------------------------------------------------------------- map.c */

/* Returns the request that reads a cell's map. */
struct wire_request map_request(void);
/* Parses the text of a map into a new allocation.  Returns NULL if the text isn't a valid map of a
 * group with the same name, or if out of memory. */
struct map_copy *map_parse(const struct group *g, struct bytes text);
/* Replaces the client's map with `copy`, and takes ownership of it.  Then updates the connections
 * to the cells, the sessions and waiting calls. */
void map_adopt(struct group *g, uint64_t now_ms, struct map_copy *copy);
/* Starts a read of the group's map if one is due. */
void map_update(struct group *g, uint64_t now_ms);
/* Sets the group's timer for the next read of the map or the next check for unreachable
 * cells. */
void map_set_timer(struct group *g, uint64_t now_ms);
/* Returns whether the engine has been looking for a usable replica for longer than a fail-over
 * usually takes. */
bool engine_is_unreachable(const struct engine *e, uint64_t now_ms);

/* ---------------------------------------------------------------- stranger.c */

enum stranger_step {
    STRANGER_NONE, /* The usual rules decide whether the client may use the replica. */
    /* The client keeps the connection, to read the cell's map or to reach its master. */
    STRANGER_PENDING,
    STRANGER_RESTORED, /* The cell awaits readmission, so the client leaves the connection. */
    STRANGER_NO_MEMORY,
};

/* Call with each status, after the engine's `cell_id` has been set from it. */
enum stranger_step stranger_note_status(struct engine *e, uint64_t now_ms,
                                        const struct wire_status *status);
/* Returns whether the client's map lists neither the cell from which `map` was read, nor any cell
 * of `map`. */
bool stranger_is_unrelated(const struct engine *source, const struct group_map *map);
/* Call at each check for unreachable cells. */
void roll_call_poll(struct group *g);
/* Ends the roll call if it was answered, or is no longer needed. */
void roll_call_update(struct group *g, uint64_t now_ms);
void roll_call_end(struct group *g, uint64_t now_ms);

/* ------------------------------------------------------------------- route.c */

/* Returns the rest of a path after "/ls/<cell>/".  The result is empty for the root directory
 * and for a malformed path. */
struct bytes route_path_of(struct bytes name);
/* Returns the name that determines which cell the call is sent to.  The result is empty if the call
 * is tied to a particular cell, or has no name. */
struct bytes route_name(const struct call *c);
/* Returns the cell to ask about a name: the cell that a redirect has named for it, or else the
 * name's default cell in the group's map.  The client must have that map. */
const struct group_cell *route_cell_of_name(struct group *g, struct bytes name);
/* Caches a redirect: remembers that the cell with this id stores the top-level directory or file in
 * the path `name`. */
void route_hint(struct engine *to, struct bytes name, uint64_t cell);
/* Call whenever the routing of a name may have changed.  The followers of the name's new cell may
 * have outdated data for it.  So the client then sends each cell's sequential reads to its master,
 * until that master has answered once. */
void route_changed(struct group *g);
/* Moves a call from a per-cell session that has ended to the group session, which retries it in
 * a new per-cell session.  Does nothing if the call is being cancelled or memory is short. */
void route_rescue(struct call *c, uint64_t now_ms);
/* Pauses the call without a timer.  It resumes when the group's map has been read, or when the
 * earlier commands to its top-level name no longer hold it up. */
void route_block(struct call *c);
/* Below level 10, a guard with a token needs the right to read the lock, which a leader may lack.
 * So if the reply denies a leader's write, sends it again guarded by the session's own lock, and
 * returns true. */
bool route_retry_leader_write(struct call *c, const struct wire_reply *reply);

/* ----------------------------------------------------------------- refusal.c */

/* Handles the error `moved`: sends the call to the cell that the reply names. */
void refusal_moved(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
/* Handles the error `paused`: retries the call after a backoff. */
void refusal_paused(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
/* Handles a reply for which reply_confirms_withdrawal() is true: retries the call as a new
 * request. */
void refusal_withdrawn(struct call *c, uint64_t now_ms);

/* --------------------------------------------------------------- late_copy.c */

/* Call when a cell has answered `c` with `moved`, before the request number is acknowledged. */
void late_copy_on_moved(const struct call *c);
/* Call with each reply.  Returns true if it has consumed the reply. */
bool late_copy_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply);

/* ------------------------------------------------------------------- stall.c */

/* Takes a reply with the error `paused`.  Returns whether the pause may last for an outage. */
bool stall_note_pause(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
/* Returns whether the program can't rely on the order between this call of a session and later
 * calls: a thread or task is waiting for it, or it runs in the background. */
bool call_is_independent(const struct call *c);
/* Call after a reply for which stall_note_pause() is true, when the call is detached.  Lets the
 * session's later commands pass, as far as that keeps the order of pipelined calls. */
void stall_on_refused(struct call *c);
/* Call periodically while the engine's cell is unreachable.  Keeps the calls that wait for that
 * cell from holding up commands to names in other cells. */
void stall_on_unreachable(struct engine *e);
/* Call before sending `c`.  If it has let later calls pass and is no longer awaited, times it out
 * and returns true.  The call may then have been freed. */
bool stall_ends_abandoned(struct call *c, uint64_t now_ms);
/* Returns whether the reply shows that the cell will never execute the request number that
 * stall_on_refused() has cancelled. */
bool reply_confirms_withdrawal(const struct call *c, const struct wire_reply *reply);

/* ---------------------------------------------------------------- twophase.c */

/* Iterates over the names of a transaction like wire_txn_next_name(), but yields only the first
 * name under each top-level name. */
bool request_next_top(const struct wire_request *txn, uint32_t *at, struct bytes *ret_name);
/* Returns whether the request is a single write that needs a cross-cell transaction: its guard (a
 * lock that must be held for the write to take effect) is under a different top-level name from its
 * node. */
bool request_guard_needs_twophase(const struct wire_request *r);
/* If a write is conditional on a lock that may be in another cell, turns the write into a
 * transaction with one operation.  Does nothing if a cell may already have received the write.
 * Must be called before name_fifo_attach(). */
void twophase_call_wrap(struct call *c);
/* Resends a refused write as a cross-cell transaction, if the write requires a lock in a different
 * top-level directory.  This is needed only if the write was sent before the client discovered the
 * group, because later ones start as transactions.  Returns true if it has consumed the reply. */
bool twophase_call_wrap_refused(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
/* Chooses the coordinator of a cross-cell transaction: the participating cell with the lowest id.
 * Returns a path from the transaction that this cell stores.  The request identifies its
 * coordinator by that path, in the field `home`. */
struct bytes twophase_call_coordinating_name(const struct call *c);
/* Picks another coordinator after a cell has refused to coordinate a transaction.  Used when the
 * client has no map of the group.  The coordinator is whichever cell stores the path in the
 * request's `home` field.  So this function sets `home` to the transaction's next top-level name.
 * Returns false if no name is left. */
bool twophase_call_try_next_coordinator(struct call *c);
/* Adds the client's sessions in the other cells to the request for a cross-cell transaction.  Does
 * so only if those cells need the sessions, for example to check that the client holds a lock.  The
 * list of sessions is in shared scratch space, so the caller must send the call immediately. */
void twophase_call_add_sessions(struct call *c);
/* Returns whether a cell may still execute such a transaction that was sent before the per-cell
 * session `omitted` was opened.  It wouldn't recognize a lock of that session as the client's. */
bool twophase_omits_session(const struct lockd_session *omitted);
/* Handles two special refusals of a cross-cell transaction: one that leaves the outcome unknown,
 * and one from a cell whose version of lockd predates such transactions.  Returns true if it has
 * ended the call. */
bool twophase_call_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply);

/* --------------------------------------------------------------- unapplied.c */

/* Records the names in a cross-cell transaction that the coordinator has committed, because the
 * other cells may not have applied these operations yet. */
void unapplied_note(const struct call *c, uint64_t now_ms,
                    const struct wire_request *operations, uint32_t count);
/* Returns whether a follower might answer this sequential read before it has applied the client's
 * own committed cross-cell writes.  If so, also starts linearizable reads whose replies will
 * confirm that those writes are applied. */
bool unapplied_concerns_read(const struct call *c, uint64_t now_ms);
/* Returns whether the command must wait for an earlier cross-cell transaction of its session.  The
 * transaction has committed, but the cell may not have applied it yet, so the command could
 * overtake it.  If the result is true, this function has already paused the call. */
bool unapplied_delays(struct call *c, uint64_t now_ms);
/* Call when a call without a session has stalled.  If it is the read for which unapplied_delays()
 * makes commands wait, only pipelined commands wait from now on. */
void unapplied_on_stall(const struct call *c);
/* Call when a group session is being freed.  Clears all pointers to it from the records of
 * committed writes that a cell may not have applied yet (struct unapplied_record). */
void unapplied_disown(struct group *g, const struct lockd_session *session);
void unapplied_free(struct group *g);

/* --------------------------------------------------------------- name_fifo.c */

/* Finds or creates the FIFOs that will keep a session's new command in order: one for each
 * top-level name that it touches.  The call is queued in them later, by name_fifo_join().  Returns
 * false if out of memory. */
bool name_fifo_attach(struct call *c);
/* Returns whether the call touches only one top-level name, and is queued in the FIFO that orders
 * its session's commands to that name. */
bool name_fifo_is_single(const struct call *c);
/* Returns whether the call touches a single top-level name, and a later command is queued
 * behind it in that name's FIFO. */
bool name_fifo_has_later(const struct call *c);
/* Returns the next command in the call's FIFO, if it could be pipelined behind the call.  Returns
 * NULL if there is none, or if either is a cross-cell transaction. */
struct call *name_fifo_next(const struct call *c);
/* Returns whether the call is queued in its FIFOs, and is the first in all of them. */
bool name_fifo_is_first(const struct call *c);
/* Returns the first call of a FIFO in which `c` is queued behind it, or NULL if there is none. */
const struct call *name_fifo_blocker(const struct call *c);
/* Returns whether the call is first in its FIFOs, and is a cross-cell transaction or has one queued
 * behind it.  Commands to other top-level names may then have to wait for the call. */
bool name_fifo_holds_up_other_names(const struct call *c);
/* Returns whether the cell may have received another command that shares a FIFO with `c`. */
bool name_fifo_has_in_flight(const struct call *c);
/* Removes the call from the FIFOs in which it is queued, and wakes the calls that are now first in
 * them. */
void name_fifo_leave(struct call *c);
/* Resumes the session's oldest unfinished command to this top-level name, if route_block() has
 * paused it. */
void name_fifo_wake(struct group *g, struct lockd_session *session, uint64_t top_hash);
/* Returns the engine (connection) of the cell that is known to store the call's top-level
 * directory, or NULL if there is none.  The cell is known if it has just executed another command
 * of the same session in that directory. */
struct engine *name_fifo_engine(const struct call *c);
/* Returns whether the session's earlier commands to the same top-level names allow this call to
 * be sent now.  If so, the caller must send it. */
bool name_fifo_admits(struct call *c);
/* Updates the call's FIFOs from the reply to its command.  If the reply proves that the cell stores
 * the call's top-level name, later commands to that name may be pipelined to that cell.  After any
 * other reply they may not, until a new reply proves it again. */
void name_fifo_answered(struct call *c, const struct wire_reply *reply);
/* Call when a cell has refused `c` with the error `paused`.  The cell then refuses the session's
 * later requests too, until the client retries `c` or gives up its request number.  This function
 * gives up the numbers of `c` and of the session's other commands to the same top-level names, so
 * that their retries get new numbers.  It keeps the numbers if renumbering could reorder these
 * commands, or if `c` may already have been executed. */
void name_fifo_renumber(struct call *c, uint64_t now_ms);

/* ----------------------------------------------------------- group_session.c */

/* Converts an ordinary session into a group session, when the client discovers the group.  The
 * session's state at its cell becomes the first per-cell session.  If memory runs out, the
 * session expires. */
void group_session_convert(struct lockd_session *s, uint64_t now_ms);

/* ------------------------------------------------------------ cell_session.c */

/* Adds a per-cell session to the group session `s`. */
void cell_session_attach(struct lockd_session *s, struct lockd_session *cs);
/* Returns the per-cell session of the group session `s` at this engine, or NULL if there is
 * none. */
struct lockd_session *cell_session_at(const struct lockd_session *s, const struct engine *e);
/* Returns the per-cell session of the group session `s` at this engine, and starts opening one if
 * there is none.  Returns NULL if out of memory, or if the existing session is being closed. */
struct lockd_session *cell_session_ensure(struct lockd_session *s, struct engine *e);
/* Makes the id of the per-cell session `cs` the session id that the program sees.  Call this
 * function when `cs` holds or requests a lock or ephemeral handle.  Does nothing if the program
 * already sees the id of another per-cell session that holds a lock or ephemeral handle. */
void cell_session_expose_id(struct lockd_session *cs);
/* Returns whether the per-cell session's lease is being renewed in time and its engine is
 * connected to the master. */
bool cell_session_is_healthy(const struct lockd_session *cs);
/* Returns whether the group session must expire if this per-cell session expires.  That is so while
 * a lock or ephemeral handle depends on it, or the client has no map of the group. */
bool cell_session_is_essential(const struct lockd_session *cs);

/* ----------------------------------------------------------------- binding.c */

/* Before a migration, the source cell asks the client for a session at the destination cell, to
 * inherit the client's locks.  This function records that the reply to `c` asks for such a session
 * at `cell`.  A `cell` of 0 means that none is needed. */
void binding_requested(struct call *c, uint64_t now_ms, uint64_t cell);
/* Sends any session.bind requests that are due.  Before a directory migrates, such a request tells
 * the source cell which session at the destination will inherit the client's locks.  It can also
 * revoke that choice.  Returns true while a cell is asking for such a choice or one is in effect;
 * the caller must then call again periodically. */
bool bindings_update(struct lockd_session *s, uint64_t now_ms);
/* Call this when the per-cell session `cs` has ended.  Finds the client's sessions at other cells
 * whose locks `cs` was to inherit in a migration.  Sets their `dangling` flag, because a migration
 * could now lose those locks. */
void bindings_on_session_end(struct lockd_session *cs);
/* Returns a bit mask of the cells that this session's locks could reach through one or more
 * migrations, including the session's own cell.  A lock can migrate only to a cell that its session
 * has named in a session.bind request. */
uint64_t binding_reachable_cells(const struct lockd_session *cs);
/* Returns whether migrations could lose the locks of `cs` by passing them to a session that has
 * ended, either directly or through other cells. */
bool binding_dangles(const struct lockd_session *cs);
/* Returns whether the per-cell session has named a session at another cell to inherit its locks in
 * a migration.  A session.bind request that is still unanswered counts too. */
bool binding_exists(const struct lockd_session *cs);

/* ---------------------------------------------------------------- location.c */

/* Call just before sending `c`.  If `c` requests a lock or an ephemeral handle, starts tracking the
 * cells to which that lock or handle could migrate.  Returns false if `c` must wait, because a
 * migration could transfer the lock or handle to a session that has ended. */
bool location_on_request(struct call *c);
/* Call when it is certain that the cell hasn't executed an acquire or open request, and never will.
 * Stops tracking which cells may have the requested lock or handle. */
void location_on_refused(struct call *c);
/* Call when an ordinary session has just been converted to one that spans the group's cells.
 * Records that all its locks and ephemeral handles, held or requested, are in the cell that the
 * program connected to. */
void locations_init(struct lockd_session *s);
/* Marks this per-cell session's locks and ephemeral handles as possibly present in every cell
 * to which they can migrate. */
void locations_widen(struct lockd_session *cs);
/* Starts a read for each lock or handle of the session that may be in several cells, to find
 * out which cell has it. */
void locations_look_up(struct lockd_session *s, uint64_t now_ms);
/* Cancels the session's pending reads that find out which cell has a lock or handle. */
void locations_stop_lookups(struct lockd_session *s);

#endif
