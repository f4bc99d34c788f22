/* SPDX-License-Identifier: Apache-2.0
 *
 * watch.h -- watches; see watch.c and watch_pages.c.
 */
#ifndef LIBCLIENT_ENGINE_WATCH_H
#define LIBCLIENT_ENGINE_WATCH_H

#include "libclient/engine/answer.h"
#include "libclient/engine/event.h"
#include "libclient/engine/slots.h"
#include "libclient/engine/timers.h"
#include "paxos/base/list.h"

struct call;
struct engine;

enum watch_state {
    WATCH_IDLE = 1, /* Not at the cell; waits for its timer or for the program. */
    WATCH_UNSET,    /* Waits to be included in a page. */
    WATCH_SETTING,
    WATCH_SET,
    WATCH_REMOVING, /* Waits for removal at the cell. */
};

struct lockd_watch {
    struct engine *entry_engine; /* Constant, so it may be read without the client's mutex. */
    struct engine *engine;       /* In a group, the engine of the cell that has the watch. */
    struct list all;       /* In the entry engine's watches.all, unless an observer owns it. */
    struct list at;        /* In the list for its state, or in its page. */
    struct timer timer;
    struct lockd_observer *observer; /* Receives the events; NULL: the program does. */
    struct answer *answer;           /* The result of creating the watch; NULL once reported. */
    uint64_t deadline_ms;            /* For `answer`. */
    uint64_t retry_ms;               /* While IDLE: when to set it again; TIMER_NEVER. */
    enum watch_state state;
    bool wanted; /* The engine sets the watch again whenever the cell has lost it. */
    /* The program has freed the watch.  It is destroyed once the cell doesn't have it
     * either. */
    bool freed;
    /* The watch needs a page of its own, because a page that it shared was refused. */
    bool alone;
    bool has_revision; /* `received_revision` is valid: resume from there. */
    bool was_set;
    bool moved;            /* While SETTING: the cell has sent the event `moved`. */
    bool left_source;      /* The name has left the cell of `source`, or that was replaced. */
    bool is_stranded;      /* A gap has reported that the client may not follow the name. */
    uint32_t redirects;    /* Events `moved` since the watch was last set. */
    /* The engine whose cell has sent the events so far; NULL: none has yet. */
    struct engine *source;
    struct call *search; /* While IDLE: looks for the name's cell; NULL: none does. */
    bool missed; /* An event didn't fit into the queue.  The cell must send it again later. */
    uint32_t refusals; /* Consecutive refusals; the pause doubles with each. */
    uint32_t slot;
    uint64_t id;                /* The id on the wire; a new one each time the watch is set. */
    uint64_t received_revision; /* Newest revision received, as an event or as progress. */
    uint64_t taken_revision;    /* Revision of the event last taken. */
    /* The hashes of the events of `received_revision`, while that revision may be incomplete.
     * Counting the events isn't enough: if rights have changed, the cell may send different
     * ones. */
    uint64_t *hashes;
    uint32_t hashes_count;      /* 0: the revision is complete. */
    uint32_t hashes_capacity;
    uint32_t resent_count; /* Events that the cell will send again.  They are the first of
                            * `hashes`. */
    enum lockd_scope scope;
    uint32_t watched;
    uint64_t instance;
    bool content, old;
    lockd_watched *told;
    lockd_watch_ready *ready;
    void *context;
    struct event_node event;
    struct list queue; /* Of struct client_event. */
    uint32_t queued;
    size_t queued_bytes;
    char name[];
};

struct engine_watches {
    struct list all;
    struct list unset;
    struct list set;
    struct list removing;
    struct slots slots;
    size_t wanted;
    uint32_t pages; /* Pages of watches that were sent and are not answered yet. */
};

void watches_init(struct engine_watches *all);
void watches_close(struct engine *e);
/* Times out the watches that were never set, except for those without a deadline. */
void watches_give_up(struct engine *e, uint64_t now_ms);
void watches_free(struct engine *e);
/* Makes the watches report a gap when they are set again. */
void watches_cell_replaced(struct engine *e);
void watches_notified(struct engine *e, uint64_t now_ms, const struct wire_notification *n);
void watches_check(const struct engine *e);

/* Creates a watch.  Returns NULL if there are too many watches, or no memory. */
struct lockd_watch *watch_new(struct engine *e, const char *name,
                              const struct lockd_watch_options *options);
/* Sets the watch at the master, and keeps it set from now on. */
void watch_begin(struct lockd_watch *w);
/* Removes the watch from the cell.  May free it. */
void watch_remove(struct lockd_watch *w);
/* Frees the watch, at once or after its removal from the cell. */
void watch_discard(struct lockd_watch *w);

/* Takes the next event, which must exist. */
struct client_event *watch_take(struct lockd_watch *w);
/* Reports the result of creating the watch, once. */
void watch_report(struct lockd_watch *w, enum lockd_rc rc, uint64_t revision);

void watch_enter(struct lockd_watch *w, enum watch_state state);
/* Call when the cell no longer has the watch, or soon won't.  May free the watch. */
void watch_left_cell(struct lockd_watch *w);
void watch_set_timer(struct lockd_watch *w);
void watch_tick(struct lockd_watch *w, uint64_t now_ms);

/* Whether the watch must report a gap: it can't resume, because its name has moved to a
 * different cell, or the cell was replaced.  The watch is then set from the current revision. */
static inline bool watch_owes_gap(const struct lockd_watch *w)
{
    return w->source != NULL && (w->source != w->engine || w->left_source);
}

/* Call when the cell has confirmed that it reports all changes after `revision`.  Reports the
 * gap, if one is owed.  Returns false if the queue has no room for the gap, so the watch must
 * be set again later. */
bool watch_settle(struct lockd_watch *w, uint64_t revision);

/* The name is in a cell to which the client may not connect.  Reports a gap, once, so that the
 * program reads the name and gets the reason. */
void watch_strand(struct lockd_watch *w);

/* ---------------------------------------------------------- group/watch_follow.c */

/* Moves a watch that isn't set at any cell to the engine of the cell that stores its name. */
void watch_route(struct lockd_watch *w);
/* Calls watch_route() for all watches that are waiting to be set at this engine. */
void watches_reroute(struct engine *e);
/* Call when the cell has ended the watch with `moved`.  Finds the name's new cell, and sets the
 * watch there. */
void watch_follow(struct lockd_watch *w, uint64_t now_ms);

/* ----------------------------------------------------------- watch_pages.c */

/* Sends what is needed to set and remove watches. */
void watches_pump(struct engine *e, uint64_t now_ms);
/* Call when the cell has lost all watches of this engine. */
void watches_lost(struct engine *e);

#endif
