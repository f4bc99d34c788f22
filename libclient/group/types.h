/* SPDX-License-Identifier: Apache-2.0
 *
 * types.h -- the group's state inside engines, sessions, locks and handles, and the functions
 * through which the engine calls the group code.  group.h has the overview.
 */
#ifndef LIBCLIENT_GROUP_TYPES_H
#define LIBCLIENT_GROUP_TYPES_H

#include "libclient/engine/call.h"

/* The client's check of a cell whose id its map doesn't list; see stranger.c. */
struct inspection {
    /* The pending read of that cell's map, or NULL.  Until it ends, the link stays in PROBING. */
    struct call *read;
    uint64_t link;   /* The number of the connection that the other members describe. */
    bool is_master;  /* The replica is a master that serves clients. */
    bool has_master; /* The replica is such a master, or follows a master. */
    /* The client will adopt the cell's map once it has reached the cell's master. */
    bool is_successor;
};

/* The state that an engine (a client's connection to one cell, with its queues) has when the client
 * talks to a group of cells. */
struct group_engine {
    /* The index of this engine (the client's connection to one cell); 0 for the engine that the
     * program created.  It is also the cell's bit position in bit masks of cells. */
    uint32_t index;
    uint64_t cell_id; /* The id that the engine's cell has reported; 0 until it has. */
    /* By the last status of the engine's cell: no map with a higher epoch lists that cell yet. */
    uint64_t group_epoch;
    /* Hash of the cell's endpoints in the map, to detect that a new map changes them. */
    uint64_t endpoints_hash;
    /* Names may have migrated to this cell, and its followers may still have outdated data for
     * them.  So reads at the consistency level `sequential` go to the master, until the master has
     * answered a request. */
    bool must_confirm;
    /* The number of the last request sent before `must_confirm` was set.  Only the answer to a
     * later request clears that flag. */
    uint64_t confirm_after;
    /* Set once the program has requested a cross-cell transaction.  Until then, a client that is
     * restricted to its configured endpoints (`only_given`) doesn't create its struct group. */
    bool expects_twophase;
    /* The pending request that completes a migration to this cell (group.take), or NULL. */
    struct call *take;
    struct inspection inspection;
    /* The pending request that asks whether this cell still exists, or NULL; see stranger.c. */
    struct call *roll_call;
    uint32_t rounds_before; /* The link's `rounds` when `roll_call` began. */
    bool is_called;         /* A request of the current roll call has ended. */
};

/* The state of a group session: the session that the program sees in a group of cells.  It
 * sends no requests itself; its per-cell sessions do. */
struct group_session {
    struct list cell_sessions; /* The session's per-cell sessions (struct lockd_session). */
    /* Links the session into the list group->dirty while it waits for group_update() to process
     * it. */
    struct list dirty;
    /* Incremented whenever a session.bind request may have changed the cells to which the session's
     * locks can migrate.  If this happens while the client is asking which cell has a lock, the
     * reply is ignored. */
    uint64_t binding_changes;
    uint64_t opened_count; /* How many per-cell sessions have been opened so far. */
    /* The number of locks and ephemeral handles whose cell is uncertain, because they may have
     * migrated. */
    size_t ambiguous_locations;
    /* The number of pending lookups.  A lookup is a read that finds out which cell has a lock or
     * handle after a possible migration. */
    size_t lookups;
    /* The earliest time to start more lookups: reads that find out which cell has a lock or handle
     * that may have migrated. */
    uint64_t next_lookup_ms;
    /* The earliest time at which another fallback session may be opened: a per-cell session
     * whose only purpose is to keep the group session alive. */
    uint64_t next_fallback_ms;
    /* The result to report when the group session has closed: the first error from closing a
     * per-cell session.  An error counts only if a lock or handle depends on that session, or if
     * the client has no map of the group. */
    enum lockd_rc close_rc;

    /* The highest lease expiry time (`valid_until_ms`) that the program may have seen.  The program
     * may rely on its locks until then. */
    uint64_t reported_until_ms;
    uint64_t reported_at_ms; /* When `reported_until_ms` last increased. */
    /* While this is set, `reported_until_ms` must not increase.  Locks may migrate only once the
     * session's lease in the destination cell lasts until `reported_until_ms`, so that lease needs
     * time to catch up. */
    bool lease_capped;

    /* The session id that the program sees.  NULL means the session's own `id_text`. */
    const char *reported_id;
    struct id_copy *ids; /* Every session id that the program may have read, newest first. */
    uint32_t ids_count;
};

/* The state of a per-cell session: an ordinary session at one cell, which acts for a group
 * session. */
struct cell_session {
    /* The group session; NULL if this isn't a per-cell session. */
    struct lockd_session *parent;
    /* Link in the parent's `cell_sessions`, or in group->ended once this session has ended. */
    struct list at;
    /* The number of locks and ephemeral handles that depend on this session's lease. */
    size_t dependents;
    uint64_t opened_number; /* The parent's `opened_count` just after this session was opened. */
    /* Before a migration, this session's cell asks the client to name a session at the destination
     * cell that will inherit the locks.  This is the id of that destination cell, or 0 if the cell
     * isn't asking. */
    uint64_t requested_cell;
    /* When the cell last asked the client to name a session that will inherit this session's locks
     * (session.bind).  The cell also asks in its replies to KeepAlives, but those don't update this
     * time. */
    uint64_t requested_ms;
    /* The id of the session that inherits this session's locks if they migrate; 0 if there is
     * none. */
    uint64_t bound_session;
    uint64_t bound_cell; /* The id of the cell of `bound_session`. */
    uint64_t bound_mask; /* A bit mask of cells in which only the bit for `bound_cell` is set. */
    /* The earliest time for repeating a failed session.bind, the request that names the session
     * that inherits migrating locks. */
    uint64_t next_bind_ms;
    /* After the error `paused`, the session sends no command before this time. */
    uint64_t quiet_until_ms;
    /* The request numbers that commands must not acknowledge yet, or {0, 0}, and the number of
     * pending cancellations that must be answered first.  See late_copy.c. */
    struct lease_range withheld;
    size_t cancellations;
    /* The pending session.bind request, or NULL.  It tells the cell which session inherits this
     * session's locks if they migrate. */
    struct call *bind;
    /* The cell that the pending session.bind request (`bind`) names, as a mask with one bit.  This
     * session's locks may migrate to that cell.  0 if no request is pending, or if it names no
     * cell. */
    uint64_t pending_mask;
    /* A copy of this session's id, made when the id is first reported to the application; NULL
     * before that.  The copy belongs to the list `ids` of the parent session. */
    const char *id_copy;
    /* This session has named a session in another cell to inherit its locks in a migration, but
     * that other session may have ended. */
    bool dangling;
    /* At some point, this session has designated a session in another cell to inherit its locks.
     * The locks may therefore have migrated. */
    bool was_bound;
};

/* Tracks which cells may currently store a lock or an open handle of an ephemeral node.  A
 * migration can move the lock or handle to another cell without telling the client.  Tracking
 * starts when the acquire or open request is sent. */
struct location {
    uint64_t cells; /* Mask of the cells that may have the lock or handle. */
    /* A cell has granted the acquire or open request. */
    bool granted;
    /* The pending read that finds out which cell has the lock or handle, or NULL. */
    struct call *lookup;
};

/* ------------------------------------------------------------------- group.c */

/* Call this before each request if the client may use only the endpoints that it was given
 * (`only_given`).  Such a client needs a struct group only for cross-cell transactions.  If
 * `request` may need such a transaction, this function creates the struct.  If the cell isn't yet
 * known to be in a group, it only records that the struct is needed. */
void group_expect(struct engine *e, uint64_t now_ms, const struct wire_request *request);
/* Prepares a new call for routing.  If a write requires a lock that may be in another cell, wraps
 * the write in a transaction.  If the call belongs to a session, attaches it to the FIFOs that keep
 * the session's commands to each top-level name in order.  Returns false if out of memory. */
bool group_prepare(struct call *c);
/* Ends all of the program's sessions, and closes the client's connections to all cells of the
 * group. */
void group_close(struct engine *entry_engine, uint64_t now_ms);
/* Frees all group sessions.  Call it before group_free(). */
void group_destroy_sessions(struct engine *entry_engine);
/* Frees the state that all engines share, and every engine except `entry_engine`. */
void group_free(struct engine *entry_engine);
/* Does the work that earlier events have deferred.  Updates the group sessions that are marked
 * dirty, starts reading the group's map if that is due, and updates every engine's connection. */
void group_update(struct engine *e, uint64_t now_ms);
/* If the client needs a cell that it can't reach, returns the text of the connection error.
 * Otherwise returns NULL. */
const char *group_trouble(const struct engine *entry_engine);
/* Processes the group-related fields of a reply to cell.status.  Returns the reason if the
 * client must disconnect from this replica, otherwise NULL. */
const char *group_status(struct engine *e, uint64_t now_ms, const struct wire_status *status);

/* Returns whether a reply reveals that its cell belongs to a group.  `only_given` means that the
 * client may connect only to the endpoints that the program gave it.  Such a client ignores the
 * reply's `group_epoch`. */
static inline bool reply_shows_group(const struct wire_reply *reply, bool only_given)
{
    return reply->error == WIRE_MOVED || reply->error == WIRE_PAUSED || reply->bind != 0 ||
           (reply->group_epoch != 0 && !only_given);
}

/* Handles the group-related parts of a reply, such as redirects, before the call's own callbacks
 * run.  Returns true if it has consumed the reply; the caller must then not touch the call
 * again. */
bool group_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply);

/* --------------------------------------------------------------------- map.c */

/* Handles the group's timer: if a cell has become unreachable, refreshes the map and routes
 * that cell's waiting calls again. */
void group_tick(struct engine *entry_engine, uint64_t now_ms);

/* ------------------------------------------------------------------- route.c */

/* Queues the call for the cell that stores its name.  Like call_enqueue(), but first assigns the
 * call to the client's connection and session at that cell. */
void group_enqueue(struct call *c, bool front);
/* Returns whether this call, which is first in its send queue, may be sent now.  If not, this
 * function has already paused or ended the call, or moved it to another queue. */
bool group_admits(struct call *c, uint64_t now_ms);

/* ---------------------------------------------------------------- name_fifo.c */

/* Permanently removes the call from its FIFOs, and frees those that no other call uses.  A session
 * has one FIFO for each top-level name, to keep its commands to that name in order. */
void name_fifo_detach(struct call *c);
/* Appends the call to the FIFO of each top-level name that it touches, so that it runs after
 * the session's earlier commands to those names. */
void name_fifo_join(struct call *c);

/* --------------------------------------------------------------- late_copy.c */

/* Call when the cell may receive an attempt of the command although no reply will arrive.  If the
 * attempt could overtake a command that got `moved`, cancels its request number. */
void late_copy_cancel(struct call *c);

/* ------------------------------------------------------------------- stall.c */

/* If the call is queued behind a call that a cell refuses or doesn't answer, writes that cause to
 * the call's error detail. */
void group_explain_wait(struct call *c);

/* ----------------------------------------------------------------- twophase.c */

/* Returns whether the request is a transaction that may involve several cells, because it uses
 * several top-level names.  Returns false if it uses acl/ or the root directory, of which every
 * cell has a copy. */
bool request_needs_twophase(const struct wire_request *r);
/* Call when a call's deadline has passed.  For a cross-cell transaction, writes an error detail
 * that names the cell that didn't answer. */
void twophase_call_timed_out(struct call *c);
/* Call when a call's deadline has passed.  If a retry is still unanswered, writes an error detail
 * with the cell's reason for refusing an earlier attempt. */
void refusal_call_timed_out(struct call *c);
/* Finishes a cross-cell transaction that the coordinator has committed.  The results of
 * `operations` must already be in the call's `answer`.  Corrects the revisions in the results for
 * other cells' nodes, which arrive with the coordinator's revision.  Also records the writes that
 * those cells may not have applied yet. */
void twophase_call_committed(struct call *c, uint64_t now_ms, const struct wire_request *operations,
                             uint32_t count);

/* ------------------------------------------ group_session.c, session_update.c */

/* Starts opening a group session.  On success the session owns `answer`.  Returns NULL if out
 * of memory. */
struct lockd_session *group_session_open(struct engine *entry_engine, uint64_t deadline_ms,
                                         const struct lockd_session_options *options,
                                         uint32_t lease_ms, struct answer *answer);
/* Starts closing a group session.  On success the session owns `answer`.  Returns false if out of
 * memory. */
bool group_session_close(struct lockd_session *s, uint64_t deadline_ms, struct answer *answer);
/* Opens and closes per-cell sessions as needed, and tells the cells which sessions inherit the
 * locks in a migration.  Then derives the group session's state and lease from those of its
 * per-cell sessions. */
void group_session_update(struct lockd_session *s, uint64_t now_ms);
/* Call when a group session has expired or closed.  Ends its per-cell sessions too. */
void group_session_on_end(struct lockd_session *s, uint64_t now_ms);
/* Call when a group session is being freed.  Frees what the group code keeps for it. */
void group_session_on_destroy(struct lockd_session *s);
size_t group_sessions_count(const struct engine *entry_engine);
/* Marks a group session as dirty, so that the next group_update() updates it. */
void group_session_set_dirty(struct lockd_session *s);
/* Returns the per-cell session whose cache may contain the name, or NULL if there is none. */
struct lockd_session *group_session_cache_of(struct lockd_session *s, struct bytes name);
/* Returns the time at which the group session's cached data stops being valid.  That is when the
 * first of these leases ends: the group session's own, or that of a per-cell session whose cache
 * isn't empty. */
uint64_t group_session_cache_until_ms(const struct lockd_session *s);

/* Call when a cell has opened a per-cell session.  The first one completes the opening of the
 * group session. */
void cell_session_on_opened(struct lockd_session *cs, uint64_t now_ms,
                            const struct wire_reply *reply);
/* Call when a cell has refused to open a per-cell session.  Fails the calls that were waiting
 * for that session. */
void cell_session_on_refused(struct lockd_session *cs, uint64_t now_ms, enum lockd_rc rc,
                             const struct wire_reply *reply);
/* Call when a per-cell session has finished closing, with the result `rc`.  The program's session
 * (the group session) gets the same result, if it depends on `cs` and has no close error yet. */
void cell_session_on_closed(struct lockd_session *cs, enum lockd_rc rc);
/* Call when a per-cell session has ended, before its calls are ended.  Expires the group session if
 * it can't safely continue, as when a lock depended on `cs`.  Otherwise saves the calls that a new
 * per-cell session can retry. */
void cell_session_on_end(struct lockd_session *cs, uint64_t now_ms);

/* ----------------------------------------------------------------- location.c */

/* Records that the cell has granted the lock or ephemeral handle that the call requested. */
void location_on_granted(struct call *c);
/* Stops tracking a lock or handle that the session no longer holds or requests. */
void location_clear(struct lockd_session *s, struct location *location);
/* Records a routing hint, so that further requests for `name` go to the cell that has the lock or
 * handle.  Does nothing unless `location` has narrowed that down to one cell. */
void location_hint_route(struct lockd_session *s, const struct location *location,
                         const char *name);

#endif
