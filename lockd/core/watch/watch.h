/* SPDX-License-Identifier: Apache-2.0
 *
 * watch.h -- the data structures of watches.
 *
 *     watches.c   sets and removes watches
 *     budget.c    which clients get the last watches
 *     watcher.c   the states of a client that watches
 *     index.c     finds the watches that a change concerns
 *     cursor.c    reads changes from the history
 *     notify.c    the turn; turns a change into an event for one watch
 *     walk.c      serves many watchers in one walk through the history
 *     queue.c     serves the watchers that are behind, in round-robin order
 *     delayed.c   delays replies until the events before them are sent
 *     moved.c     ends the watches of names that another cell of the group has
 */
#ifndef LOCKD_CORE_WATCH_WATCH_H
#define LOCKD_CORE_WATCH_WATCH_H

#include "lockd/core/base/client_index.h"
#include "lockd/core/service.h"
#include "lockd/core/watch/steps.h"
#include "paxos/base/hash_table.h"
#include "paxos/base/list.h"
#include "paxos/base/shares.h"

enum {
    PAGES_BYTES_MAX = 16 * 1024 * 1024, /* WATCH_ADD requests that wait for their rounds. */

    /* Limits for one turn. */
    PAGES_TURN = 8,       /* WATCH_ADD requests executed. */
    FORGET_TURN = 4096,   /* Ended watches freed. */
    PROGRESS_TURN = 1024, /* Progress events. */
};

/* A point in the history: after `index` changes of `revision`. */
struct position {
    uint64_t revision;
    uint32_t index;
};

/* A position, and where to continue reading without a search. */
struct cursor {
    struct position position;
    struct lease_history_place place;
    uint64_t place_revision; /* `place` is valid while the history has this revision; 0: it
                              * isn't set. */
};

/* The walks that watchers share. */
enum walk_kind { WALK_LIVE, WALK_SWEEP, WALKS };

struct watcher;
struct interest;

/* A name and a scope that are watched. */
struct target {
    struct hash_link by_path;
    struct interest *interests[WALKS]; /* Those that each walk visits. */
    uint64_t hash;                     /* Of the path. */
    uint32_t count;                    /* Of all its interests. */
    uint16_t path_size;
    uint8_t scope;
    uint8_t path[];
};

/* The watches that one client has of one target. */
struct interest {
    struct hash_link by_both; /* By watcher and target. */
    struct {
        struct interest *next;
        struct interest **link;
    } in[WALKS]; /* In target->interests, or in watcher->detached. */
    struct watcher *watcher;
    struct target *target;
    struct watch *watches;
};

/* There may be a million watches, so each is small. */
struct watch {
    struct hash_link by_id; /* By watcher and number. */
    struct watch *next;     /* Of the same interest. */
    struct watch **link;
    struct watch *client_next; /* Of the same watcher. */
    struct watch **client_link;
    struct interest *interest;
    uint64_t id;
    uint64_t start; /* The revision after which it began, or that of its last gap. */
    uint64_t if_instance;
    uint64_t
        seen_revision;   /* The position of the last change that it was compared with.  So a */
    uint32_t seen_index; /* change may be visited twice. */
    uint32_t principal;  /* Of access_principal(). */
    uint32_t last;       /* Index of its newest event of this turn.  It may be outdated; see
                          * last_event(). */
    uint8_t watched;
    uint8_t rewinds; /* Of its watcher, when it was set. */
    bool content : 1;
    bool old : 1;
    bool each : 1;
    bool has_cursor : 1; /* Its events carry cursors. */
    bool ended : 1; /* The expected instance is gone, or it is `moved`. */
    bool moved : 1; /* It was sent MOVED, and is removed at the end of the turn. */
};

/* See watcher.c. */
enum watcher_state {
    WATCHER_LIVE,
    WATCHER_QUEUED,
    WATCHER_PAUSED,
    WATCHER_BOARDING,
    WATCHER_SWEPT,
    WATCHER_GONE,
};

/* Work for all watches of a client, which may take many turns. */
enum chore {
    CHORE_NONE,
    CHORE_GAPS,   /* Report a gap up to `chore_revision`. */
    CHORE_STRAYS, /* End the watches of missing names, then report progress up to there. */
};

struct delayed_reply;

/* A client that has watches or delayed replies, or is slow. */
struct watcher {
    struct hash_link by_client; /* Not in the table once it is gone. */
    struct list in_state;       /* In the list of its state; none while paused. */
    struct list quiet;          /* In watches.quiet. */
    uint64_t quiet_ms;          /* Since when it has received no event. */
    uint64_t client;
    uint64_t serial; /* Unlike `client`, no watcher that is gone has the same. */
    enum watcher_state state;
    bool slow;
    bool coalesces; /* It was slow while behind, so its events are coalesced. */

    struct watch *watches;
    uint32_t count;                   /* Of its watches. */
    struct share *count_share, *size_share; /* NULL while it has no watches. */
    bool has_cursors;                 /* It has set a watch with a cursor. */
    bool mixed;                       /* Its watches may have different principals. */
    struct interest *detached[WALKS]; /* Its interests that each walk doesn't visit. */

    struct cursor cursor;     /* It has all events up to here; see watcher_position(). */
    struct watch *next_watch; /* Where its chore, or else the change after the cursor,
                               * continues; NULL: at the end, or at the beginning. */
    enum chore chore;
    uint64_t chore_revision;
    uint64_t rewound_from; /* Watches that were set before the last of the `rewinds` have */
    uint8_t rewinds;       /* reported everything up to this revision. */

    uint64_t credit_stage; /* The stage to which the credit belongs. */
    int32_t credit;
    int32_t overdraft;
    uint64_t sent_revision; /* Of the newest event sent to it. */
    uint64_t sent_turn;
    uint64_t served_turn; /* In which the queue last served it. */
    uint64_t steps;       /* All that it has used, except for chores. */

    struct delayed_reply *delayed; /* In the order in which they are sent. */
    struct delayed_reply **delayed_end;
    struct list delaying; /* In watches.delaying while it has any. */
    size_t delayed_bytes;
    uint64_t delayed_revision; /* The first of them must follow the events up to here. */
    uint64_t delayed_newest;   /* The same for the last. */
    uint64_t reading_ms;       /* When it last stopped being slow. */
};

/* A walk through the history that serves all its members. */
struct walk {
    struct cursor cursor;
    struct list members;
};

/* A target whose scope includes a change. */
struct match {
    struct target *target;
    uint32_t kinds; /* The bits of enum wire_watched that the change matches there. */
    bool is_child;  /* The changed node is below the target's name. */
};

enum { MATCHES_MAX = LEASE_DEPTH_MAX + 4 };

/* A change on its way to the watches. */
struct change {
    struct lease_event event;
    struct cursor after;
    uint32_t sent;    /* Its index in watches.changes; 0: not reported to any watch yet. */
    uint32_t bare;    /* The same for a copy without contents. */
    bool old_fetched; /* Into the first copy. */
    bool more;        /* Once it was reported: further changes have its revision. */
    bool has_guards;
    struct lease_guards guards; /* Of its contents. */
    uint32_t matches_count;
    struct match matches[MATCHES_MAX];
};

/* The changes that an event reports, as indexes into watches.changes, from 1.  The two differ
 * if several changes were coalesced. */
struct change_range {
    uint32_t newest;
    uint32_t oldest;
};

/* A change that is reported in this turn.  All watches share it. */
struct sent_change {
    struct lease_event event;
    uint32_t coalesced; /* Index of the copy that has the old content of `coalesced_oldest`; 0:
                         * none. */
    uint32_t coalesced_oldest;
};

struct watch_page;

struct watches {
    struct hash_table targets;
    struct hash_table interests;
    struct hash_table by_id;
    struct hash_table watchers;
    uint32_t scopes[WIRE_SCOPE_SUBTREE + 1]; /* The number of targets with each scope. */
    uint64_t serial;                            /* Of the newest watcher. */

    /* By principal and client: the watches, their bytes, and the bytes of `pages`. */
    struct shares counts, sizes, queued;

    /* The watchers, by their states. */
    struct walk walks[WALKS];
    struct list newcomers; /* Queued since the last turn, the newest first. */
    struct list queue;
    struct list boarding;
    struct list gone;
    uint32_t states[WATCHER_GONE + 1]; /* How many have each. */
    struct list quiet;                 /* All that aren't gone, by `quiet_ms`. */

    /* WATCH_ADD requests that wait for their rounds, in the order of arrival. */
    struct watch_page *pages;
    struct watch_page **pages_end;
    struct client_index page_clients;

    struct list delaying; /* The watchers with delayed replies. */
    uint32_t delaying_count;
    size_t delayed_bytes;
    struct delayed_reply *released; /* Replies of this turn borrow from them. */
    bool releases_left;             /* This turn had no room for some that are due. */

    /* The work of this turn. */
    uint64_t revision; /* Of the state. */
    uint64_t floor;    /* Of the history. */
    uint64_t steps;
    uint64_t steps_max; /* No watch is served beyond this. */
    int64_t acl_work;   /* What is left in this stage. */
    uint64_t stage;     /* Its number, from 1. */
    bool has_moved;     /* An event is MOVED. */

    /* The events of this turn. */
    struct service_event *events;
    struct change_range *ranges; /* One for each event. */
    size_t events_capacity;
    size_t ranges_capacity;
    uint32_t events_count;
    struct sent_change *changes; /* Referred to by indexes from 1. */
    size_t changes_capacity;
    uint32_t changes_count;
};

/* ---------------------------------------------------------- budget.c */

/* A WATCH_ADD. */
struct watch_asker {
    uint64_t client;
    uint64_t tag;
    uint32_t principal; /* Of access_principal(). */
    bool identified;    /* As in a request. */
};

/* Adds `bytes` to the client's share of watches.queued.  NULL: the request is refused. */
struct share *watch_budget_queue(struct service *s, const struct watch_asker *asker, size_t bytes);

/* False: the request is refused. */
bool watch_budget_admit(struct service *s, const struct watch_asker *asker, uint32_t count);

/* Call these while the watch is in all indexes. */
void watch_budget_add(struct service *s, const struct watch_asker *asker, const struct watch *w);
void watch_budget_remove(struct service *s, const struct watch *w);

/* ---------------------------------------------------------- cursor.c */

static inline bool position_before(struct position a, struct position b)
{
    return a.revision < b.revision || (a.revision == b.revision && a.index < b.index);
}

/* The newest revision all of whose changes are before the position. */
static inline uint64_t position_complete(struct position p)
{
    return p.index == WHOLE_REVISION ? p.revision : p.revision - 1;
}

static inline struct cursor cursor_after(uint64_t revision)
{
    return (struct cursor){.position = {.revision = revision, .index = WHOLE_REVISION}};
}

/* Has the history dropped changes after the cursor? */
bool cursor_is_trimmed(const struct service *s, const struct cursor *cursor);

/* Reads the change after the cursor, which must not be trimmed, and finds its matches.  The
 * cursor stays before it.  False: there is none, and the cursor is at the state's revision. */
bool cursor_peek(struct service *s, struct cursor *cursor, struct change *ret_change);

/* --------------------------------------------------------- watcher.c */

struct watcher *watcher_find(const struct service *s, uint64_t client);
struct watcher *watcher_make(struct service *s, uint64_t client); /* Finds or creates it. */

/* Call when the watcher has lost a watch or a delayed reply, or is no longer slow.  May free
 * it. */
void watcher_free_if_unused(struct service *s, struct watcher *c);

/* Call when the watcher receives an event. */
void watcher_not_quiet(const struct service *s, struct watcher *c);

/* Changes the state, and appends the watcher to that state's list. */
void watcher_enter(struct service *s, struct watcher *c, enum watcher_state state);

/* Queues the watcher, or pauses it if it is slow.  A newcomer is served first. */
void watcher_queue(struct service *s, struct watcher *c, bool newcomer);

/* The position up to which the watcher has received all events, unless it has a chore. */
struct position watcher_position(const struct service *s, const struct watcher *c);

/* Has the watcher received all events up to the revision? */
bool watcher_has_reached(const struct service *s, const struct watcher *c, uint64_t revision);

/* Call before a watch is added that reports the changes after `revision`. */
void watcher_rewind(struct service *s, struct watcher *c, uint64_t revision);

/* Ends all watches, reports that, and sends the delayed replies.  May free the watcher. */
void watcher_end(struct service *s, struct watcher *c);

/* The same for a client that has disconnected, and receives nothing. */
void watcher_forget(struct service *s, struct watcher *c);

/* Frees the watches of watchers that are gone, as far as this turn has time. */
void watchers_free_gone(struct service *s);

/* Calls `visit` for each watcher that isn't gone.  `visit` may end or free it.  A watcher that
 * takes the place of an ended one may be visited, too. */
void watchers_each(struct service *s, void (*visit)(struct service *s, struct watcher *c));

/* ----------------------------------------------------------- index.c */

static inline struct bytes watch_path(const struct watch *w)
{
    return bytes_of(w->interest->target->path, w->interest->target->path_size);
}

static inline struct position watch_seen(const struct watch *w)
{
    return (struct position){.revision = w->seen_revision, .index = w->seen_index};
}

struct watch *watch_find(const struct service *s, uint64_t client, uint64_t id);

/* Creates a watch and adds it to all indexes.  The caller fills in the remaining fields. */
struct watch *watch_make(struct service *s, struct watcher *c, uint64_t id,
                         enum wire_scope scope, struct bytes path);
void watch_free(struct service *s, struct watch *w);

/* Sets the matches of the change. */
void change_match(struct service *s, struct change *change);

/* NULL: the watcher has no watch of the target. */
struct interest *interest_find(const struct service *s, const struct watcher *c,
                               const struct target *target);

/* The walk no longer visits the interest. */
void interest_detach(struct interest *interest, enum walk_kind kind);

/* Lets the walk visit all interests of the watcher, in `steps` steps at most.  False: some are
 * still detached. */
bool interests_attach(struct service *s, struct watcher *c, enum walk_kind kind, int64_t steps);

void watch_index_free(struct service *s);
void watch_index_check(const struct service *s, const struct watcher *c);

/* ---------------------------------------------------------- notify.c */

/* Begins a part of the turn that has its own budget. */
void stage_begin(struct service *s, uint32_t steps);

/* Gives the watcher its credit for this stage. */
void credit_grant(const struct service *s, struct watcher *c, int32_t steps);

/* May the watcher, and the stage, do more work for a change of this revision? */
static inline bool credit_left(const struct watches *all, const struct watcher *c,
                               uint64_t revision)
{
    return all->steps < all->steps_max &&
           (c->credit > 0 || (c->sent_revision == revision && c->credit > -c->overdraft));
}

static inline void credit_use(struct watches *all, struct watcher *c, uint32_t steps)
{
    all->steps += steps;
    c->credit -= (int32_t)steps;
}

/* Reports the change to `first` and the later watches of its interest.  Returns the first one
 * that must wait for another turn; NULL: none. */
struct watch *notify_watches(struct service *s, struct watch *first, struct change *change,
                             const struct match *match);

/* Reports to the watch that changes up to `revision` are left out.  If its name has left this
 * cell, which may be one of them, the watch is sent MOVED instead. */
void notify_gap(struct service *s, struct watch *w, uint64_t revision);
void notify_progress(struct service *s, const struct watcher *c, uint64_t revision);

/* Charges the watcher for an event with this many bytes of name and contents. */
void notify_charge(struct service *s, struct watcher *c, size_t bytes);

/* ----------------------------------------------------- walk.c, queue.c */

void walk_live(struct service *s);
void walk_sweep(struct service *s);
void queue_serve(struct service *s);

/* Queues the watcher, whose cursor must be up to date, for a chore. */
void chore_begin(struct service *s, struct watcher *c, enum chore chore, uint64_t revision);

/* --------------------------------------------------------- delayed.c */

/* Must a reply be sent before the watcher's events of this revision? */
static inline bool delayed_precedes(const struct watcher *c, uint64_t revision)
{
    return c->delayed != NULL && c->delayed_revision < revision;
}

/* Delays the replies of this turn that would overtake events, and adds earlier ones whose
 * events are sent. */
void delayed_update(struct service *s);

/* If the watcher's first delayed reply has waited too long, returns the revision up to which a
 * gap lets all of them pass.  Otherwise 0. */
uint64_t delayed_overdue(const struct service *s, const struct watcher *c);

/* Ends the watches of clients whose delayed replies take too much memory. */
void delayed_limit(struct service *s);

/* Removes all delayed replies of the watcher.  With `answer`, they become replies of this turn.
 */
void delayed_flush(struct service *s, struct watcher *c, bool answer);
void delayed_recycle(struct service *s);

/* ----------------------------------------------------------- moved.c */

/* Returns true if this cell is in a group and the watch is on the root directory's children, which
 * are spread over all cells. */
bool watch_covers_all_cells(const struct service *s, struct bytes path, uint8_t scope);

/* Returns true if this cell of a group can't serve the watch now, because it doesn't serve all of
 * the watched names. */
bool watch_is_stray(const struct service *s, const struct watch *w);

/* Ends the watch with a MOVED event, because another cell serves its name.  moved_watches_remove()
 * frees the watch after the last stage of the event loop's turn. */
void notify_moved(struct service *s, struct watch *w, uint64_t revision);
void moved_watches_remove(struct service *s);

/* Reports a LEASE_RELOCATED event (a migration or a map change) to `first` and the later watches of
 * the same client, like notify_watches().  Each affected watch gets MOVED or, if its name is in
 * this cell now, a gap. */
struct watch *notify_relocated(struct service *s, struct watch *first,
                               const struct change *change);

#endif
