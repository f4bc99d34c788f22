/* SPDX-License-Identifier: Apache-2.0
 *
 * types.h -- what engines, sessions, locks and handles contain for groups, and what the rest of
 * the engine calls for them.
 */
#ifndef LIBCLIENT_GROUP_TYPES_H
#define LIBCLIENT_GROUP_TYPES_H

#include "libclient/engine/call.h"

/* An engine as one of a group's. */
struct group_engine {
    uint32_t index;         /* 0: the home.  In a set of cells, the engine is this bit. */
    uint64_t cell_id;       /* As its cell has reported it; 0: not yet. */
    uint64_t group_epoch;   /* Of that cell's map. */
    uint64_t endpoints_hash; /* Hash of the endpoints that the map has for the cell. */
    bool must_confirm;      /* Sequential reads go to the master, until it has answered one. */
    uint64_t confirm_after; /* Requests sent before that began; their answers don't count. */
    bool expects_twophase;     /* With `only_given`: the program has made such a transaction. */
    struct call *take;      /* group.take; NULL: none is under way. */
};

/* In a group, the program's session is a *whole*.  It sends nothing itself. */
struct group_session {
    struct list cell_sessions;  /* Of struct lockd_session. */
    struct list dirty;          /* In group->touched while it needs an update. */
    uint64_t binding_changes;   /* Counts each beginning and end of a binding. */
    size_t ambiguous_locations; /* Holdings that may be in more than one cell. */
    size_t lookups;             /* Calls that look for them. */
    uint64_t next_lookup_ms;    /* No such call begins before this time. */
    uint64_t next_fallback_ms;  /* The same for a part that only keeps the session alive. */
    enum lockd_rc close_rc;

    uint64_t
        reported_until_ms;   /* The highest `valid_until_ms` that the program may have read. */
    uint64_t reported_at_ms; /* When that has last grown. */
    bool lease_capped;       /* It must not grow, because a binding waits for a lease. */

    const char *reported_id; /* What the program gets as the session's id; NULL: `id_text`. */
    struct id_copy *ids; /* All that it has got, the newest first. */
    uint32_t ids_count;
};

/* A session at one cell, which belongs to a whole. */
struct cell_session {
    struct lockd_session *parent; /* NULL: the session is not a part. */
    struct list at;              /* In the whole's parts, or in group->ended. */
    size_t dependents;           /* Holdings that depend on this part. */
    uint64_t requested_cell;     /* Id of the cell to which it is to be bound; 0: none. */
    uint64_t requested_ms;       /* When its cell last requested that. */
    uint64_t bound_session;      /* Id of the session to which it is bound; 0: none. */
    uint64_t bound_cell;         /* Id of that session's cell. */
    uint64_t bound_mask;         /* That cell as a set. */
    uint64_t next_bind_ms;       /* After a refusal, no session.bind begins before this time. */
    uint64_t quiet_until_ms;     /* After `paused`, no command is sent before this time. */
    struct call *bind;           /* session.bind; NULL: none is under way. */
    uint64_t pending_mask;       /* The cell that it names, as a set. */
    const char *id_copy;         /* The whole's copy of its id; NULL: none yet. */
    bool dangling;               /* It may be bound to a part that has ended. */
    bool was_bound;
};

/* A lock or an opener of an ephemeral node, from when its request is sent. */
struct location {
    uint64_t cells; /* The set of cells in which it may be. */
    bool granted;
    struct call *lookup; /* Looks for it; NULL: none does. */
};

/* ------------------------------------------------------------------- group.c */

/* A client with `only_given` has no use for a group, until it sends a request with several
 * top-level names.  Call it before such a client makes a call. */
void group_expect(struct engine *e, uint64_t now_ms, const struct wire_request *request);
/* Gives a new call what it needs in a group.  False: out of memory. */
bool group_prepare(struct call *c);
/* Ends the wholes and closes the siblings. */
void group_close(struct engine *entry_engine, uint64_t now_ms);
void group_destroy_sessions(struct engine *entry_engine);
void group_free(struct engine *entry_engine);
/* Acts on what has changed, in all engines. */
void group_update(struct engine *e, uint64_t now_ms);
/* Why a cell that is needed can't be reached; NULL: all can. */
const char *group_trouble(const struct engine *entry_engine);
/* Processes the reply to cell.status.  Returns why the replica must be left; NULL: it needn't.
 */
const char *group_status(struct engine *e, uint64_t now_ms, const struct wire_status *status);

static inline bool reply_shows_group(const struct wire_reply *reply, bool only_given)
{
    return reply->error == WIRE_MOVED || reply->error == WIRE_PAUSED || reply->bind != 0 ||
           (reply->group_epoch != 0 && !only_given);
}

/* Sees each reply first.  True: it has dealt with the call. */
bool group_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply);

/* --------------------------------------------------------------------- map.c */

void group_tick(struct engine *entry_engine, uint64_t now_ms);

/* ------------------------------------------------------------------- route.c */

/* Like call_enqueue(), at the engine and the part that the call's name belongs to. */
void group_enqueue(struct call *c, bool front);
/* Whether the call, which is next in its queue, may be sent.  If not, it has left the queue. */
bool group_admits(struct call *c, uint64_t now_ms);

/* -------------------------------------------------------------------- lane.c */

void name_fifo_detach(struct call *c);
/* Makes the call the last of its lanes. */
void name_fifo_join(struct call *c);

/* -------------------------------------------------------------------- twophase.c */

/* Whether it is a transaction with several top-level names, all of which the map places. */
bool request_needs_twophase(const struct wire_request *r);
/* The call's deadline has passed.  If it is such a transaction, names the silent cell. */
void twophase_call_timed_out(struct call *c);
/* Its home has executed these operations, and the answer is filled. */
void twophase_call_committed(struct call *c, uint64_t now_ms, const struct wire_request *operations,
                             uint32_t count);

/* ------------------------------------------------------------------- parts.c */

/* These take over from the functions of session.c for a whole.  They own `answer` if they
 * succeed. */
struct lockd_session *group_session_open(struct engine *entry_engine, uint64_t deadline_ms,
                                         const struct lockd_session_options *options,
                                         uint32_t lease_ms, struct answer *answer);
bool group_session_close(struct lockd_session *s, uint64_t deadline_ms, struct answer *answer);
void group_session_update(struct lockd_session *s, uint64_t now_ms);
void group_session_on_end(struct lockd_session *s, uint64_t now_ms);
void group_session_on_destroy(struct lockd_session *s);
size_t group_sessions_count(const struct engine *entry_engine);
/* The next group_update() calls group_session_update(). */
void group_session_set_dirty(struct lockd_session *s);
/* The part whose cache may have the name; NULL: none. */
struct lockd_session *group_session_cache_of(struct lockd_session *s, struct wire_text name);
uint64_t group_session_cache_until_ms(const struct lockd_session *s);

void cell_session_on_opened(struct lockd_session *cs, uint64_t now_ms,
                            const struct wire_reply *reply);
void cell_session_on_refused(struct lockd_session *cs, uint64_t now_ms, enum lockd_rc rc,
                             const struct wire_reply *reply);
void cell_session_on_closed(struct lockd_session *cs, enum lockd_rc rc);
/* The part is over.  Call it before its calls are ended. */
void cell_session_on_end(struct lockd_session *cs, uint64_t now_ms);

/* ----------------------------------------------------------------- holding.c */

/* The cell has granted what the call requested. */
void location_on_granted(struct call *c);
void location_clear(struct lockd_session *s, struct location *location);
/* Routes the name to the cell that has the holding, if that is known. */
void location_hint_route(struct lockd_session *s, const struct location *location,
                         const char *name);

#endif
