/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- what the files of the group's client share; see group.h.
 */
#ifndef LIBCLIENT_GROUP_INTERNAL_H
#define LIBCLIENT_GROUP_INTERNAL_H

#include "libclient/engine/internal.h"
#include "paxos/base/hash_table.h"

enum {
    GROUP_HINTS = 4096, /* A hint displaces the one with the same remainder of its hash. */
};

static_assert(ENGINE_SUBENGINES_MAX < 64, "a set of cells has a bit for each engine");

/* A cell has said where a top-level name is. */
struct hint {
    uint64_t name_hash;
    uint64_t cell;  /* 0: the entry is free. */
    uint64_t epoch; /* Of the client's map when it got the hint. */
};

/* The map, and the text at which it points. */
struct map_copy {
    struct group_map map;
    uint8_t text[];
};

/* The program may read an id that it has got for as long as the whole exists, on any thread. */
struct id_copy {
    struct id_copy *next;
    char text[WIRE_SESSION_ID + 1];
};

/* See unapplied.c. */
struct unapplied {
    struct hash_table records;
    struct list idle;      /* The oldest first. */
    bool is_incomplete;    /* A write has no record, so every read needs the master. */
};

struct group {
    struct engine *entry_engine;
    bool updating;
    bool changed; /* The update must look at all engines once more. */

    struct map_copy *copy; /* NULL: no map has been read. */
    struct call *read;     /* Of the map; NULL: none is under way. */
    bool first_read_done;  /* The first read has ended. */
    bool refresh_due;      /* Another read is due. */
    struct engine *source; /* Has shown a newer map; NULL: any cell will do. */
    uint64_t newest_epoch; /* That any cell has shown. */
    uint64_t next_read_ms; /* No read begins before this time. */
    uint32_t fruitless_reads; /* In a row. */
    uint32_t round_robin;     /* Spreads choices over the cells. */
    uint64_t poll_ms;      /* When to look for cells that can't be reached; TIMER_NEVER. */
    struct timer timer;    /* Among the home's. */

    struct hint hints[GROUP_HINTS];
    struct engine *unreachable; /* While the calls of an unreachable cell are routed anew. */
    bool rerouted;          /* A name may have changed its engine. */

    struct list group_sessions; /* Of struct lockd_session. */
    size_t group_sessions_count;
    struct list dirty;   /* Wholes that need an update. */
    struct list ended;   /* Parts that are to be freed. */
    struct hash_table name_fifos;

    struct unapplied unapplied;
    struct wire_partner txn_sessions[GROUP_CELLS_MAX]; /* Of the call that is being sent. */
};

/* The home is the first. */
static inline struct engine *group_engine_at(const struct group *g, uint32_t index)
{
    return index == 0 ? g->entry_engine : g->entry_engine->subengines[index - 1];
}

static inline uint32_t group_engines_count(const struct group *g)
{
    return 1 + g->entry_engine->subengines_count;
}

/* The set that has only the engine's cell. */
static inline uint64_t cell_bit(const struct engine *e)
{
    return UINT64_C(1) << e->in_group.index;
}

#define FOR_EACH_CELL_SESSION(cs, s)                                                           \
    for (struct lockd_session * (cs) = cell_session_after((s), NULL); (cs) != NULL;            \
         (cs) = cell_session_after((s), (cs)))

/* The first part of a whole if `p` is NULL.  NULL: there is no further one. */
static inline struct lockd_session *cell_session_after(const struct lockd_session *s,
                                                       const struct lockd_session *cs)
{
    struct list *next =
        cs == NULL ? s->group_session.cell_sessions.next : cs->cell_session.at.next;
    return next == &s->group_session.cell_sessions
               ? NULL
               : LIST_ELEMENT(next, struct lockd_session, cell_session.at);
}

/* group.c */
/* NULL: the client hasn't used this cell yet. */
struct engine *group_find_engine(const struct group *g, const struct group_cell *cell);
/* NULL: the map doesn't have the engine's cell. */
const struct group_cell *cell_of_engine(const struct engine *e);
/* Whether the engine is needed, and has no replica to send to. */
bool engine_is_searching(const struct engine *e);
/* Tells the engine what a new map has for its cell. */
void engine_adopt_map(struct engine *e, uint64_t now_ms);

/* map.c */
/* Begins a read that is due. */
void map_update(struct group *g, uint64_t now_ms);
void map_set_timer(struct group *g, uint64_t now_ms);
/* Whether the engine has been searching for longer than a fail-over usually takes. */
bool engine_is_unreachable(const struct engine *e, uint64_t now_ms);

/* route.c */
/* What follows "/ls/<cell>/"; empty for the root, and for a malformed name. */
struct bytes route_path_of(struct wire_text name);
/* The name by which the call is routed; empty: it isn't routed. */
struct wire_text route_name(const struct call *c);
/* The client must have a map. */
const struct group_cell *route_cell_of_name(struct group *g, struct wire_text name);
void route_hint(struct engine *to, struct wire_text name, uint64_t cell);
/* Any name may have changed its engine. */
void route_changed(struct group *g);
/* Takes the call from a part that has ended, if possible.  It comes again in a new one. */
void route_rescue(struct call *c, uint64_t now_ms);
/* Pauses the call until the map is there, or until its lane lets it go on. */
void route_block(struct call *c);

/* refusal.c */
void refusal_moved(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
void refusal_paused(struct call *c, uint64_t now_ms, const struct wire_reply *reply);

/* twophase.c */
/* Like wire_txn_next_name(), but yields only the first name below each top-level name. */
bool request_next_top(const struct wire_request *txn, uint32_t *at, struct wire_text *ret_name);
/* Whether it is a plain write that would span as a transaction, because of its lock. */
bool request_guard_needs_twophase(const struct wire_request *r);
/* Makes such a write a transaction, if no cell may have received it.  It must have no lane. */
void twophase_call_wrap(struct call *c);
/* The same for one that was sent before the client knew of the group, and is refused now. True:
 * it has dealt with the call. */
bool twophase_call_wrap_refused(struct call *c, uint64_t now_ms, const struct wire_reply *reply);
/* These take a call whose request spans.  The first returns the name that is best as `home`. */
struct wire_text twophase_call_coordinating_name(const struct call *c);
/* For a client without a map: makes the next top-level name `home`.  False: there is none. */
bool twophase_call_try_next_coordinator(struct call *c);
/* The caller must send the call at once. */
void twophase_call_add_sessions(struct call *c);
/* True: it has dealt with the call. */
bool twophase_call_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply);

/* unapplied.c */
/* The home has committed these operations of the call, whose request spans. */
void unapplied_note(const struct call *c, uint64_t now_ms,
                    const struct wire_request *operations, uint32_t count);
/* Whether a replica might answer this sequential read without the client's own writes. */
bool unapplied_concerns_read(const struct call *c, uint64_t now_ms);
/* Whether the command might overtake its session's writes.  If so, it has left its queue. */
bool unapplied_delays(struct call *c, uint64_t now_ms);
/* The whole is being destroyed. */
void unapplied_disown(struct group *g, const struct lockd_session *session);
void unapplied_free(struct group *g);

/* lane.c */
/* Gives a new command of a whole its lanes.  False: out of memory. */
bool name_fifo_attach(struct call *c);
/* Whether the call is in exactly one lane. */
bool name_fifo_is_single(const struct call *c);
/* Whether it is, and another call is behind it. */
bool name_fifo_has_later(const struct call *c);
/* Lets the first call of this lane try again, if there is one. */
void name_fifo_wake(struct group *g, struct lockd_session *session, uint64_t top_hash);
/* The engine that is known to have the lane's name; NULL: none. */
struct engine *name_fifo_engine(const struct call *c);
/* Whether it is the call's turn.  If so, the caller must send it. */
bool name_fifo_admits(struct call *c);
void name_fifo_answered(struct call *c, const struct wire_reply *reply);
/* Acknowledges the paused call, and others of its lane, as soon as that keeps their order. */
void name_fifo_renumber(struct call *c, uint64_t now_ms);

/* parts.c */
/* Makes a whole of a session, with its state at the cell as the only part.  If memory runs out,
 * the session expires. */
void group_session_convert(struct lockd_session *s, uint64_t now_ms);

/* cell_session.c */
/* Adds a per-cell session to the group session `s`. */
void cell_session_attach(struct lockd_session *s, struct lockd_session *cs);
/* NULL: the whole has no part at this engine. */
struct lockd_session *cell_session_at(const struct lockd_session *s, const struct engine *e);
/* Opens the part if there is none.  NULL: out of memory, or the part is being closed. */
struct lockd_session *cell_session_ensure(struct lockd_session *s, struct engine *e);
/* The part has or requests a holding.  Gives the whole its id, unless the part whose id it has
 * holds something too. */
void cell_session_expose_id(struct lockd_session *cs);
/* Whether its lease is renewed in time, and its master is connected. */
bool cell_session_is_healthy(const struct lockd_session *cs);
/* Whether the whole can't go on without the part. */
bool cell_session_is_essential(const struct lockd_session *cs);

/* binding.c */
/* The part's cell requests a binding to `cell`, or with 0 none, in its reply to `c`. */
void binding_requested(struct call *c, uint64_t now_ms, uint64_t cell);
/* Begins and ends bindings.  True: one exists or is requested, so the parts must be watched. */
bool bindings_update(struct lockd_session *s, uint64_t now_ms);
void bindings_on_session_end(struct lockd_session *cs);
/* The set of cells to which a directory may take what the part holds, including its own. */
uint64_t binding_reachable_cells(const struct lockd_session *cs);
/* Whether that may lead to a part that has ended. */
bool binding_dangles(const struct lockd_session *cs);
bool binding_exists(const struct lockd_session *cs);

/* holding.c */
/* The call is about to be sent.  False: not now, because what it requests might be lost. */
bool location_on_request(struct call *c);
/* The cell hasn't executed the call, and won't. */
void location_on_refused(struct call *c);
/* All that the session holds or has requested is at the home. */
void locations_init(struct lockd_session *s);
/* What may be in the part's cell may now also be in those of its reach. */
void locations_widen(struct lockd_session *cs);
void locations_look_up(struct lockd_session *s, uint64_t now_ms);
void locations_stop_lookups(struct lockd_session *s);

#endif
