/* SPDX-License-Identifier: Apache-2.0
 *
 * watch.h -- the data structures of watches.
 *
 *     watches.c   sets and removes watches
 *     index.c     finds the watches that a change concerns
 *     notify.c    sends them events
 *     moved.c     ends the watches of names that another cell of the group has
 */
#ifndef LOCKD_CORE_WATCH_WATCH_H
#define LOCKD_CORE_WATCH_WATCH_H

#include "lockd/core/service.h"
#include "paxos/base/hash_table.h"
#include "paxos/base/list.h"

enum {
    PAGES_BYTES_MAX = 16 * 1024 * 1024, /* WATCH_ADD requests that wait for their rounds. */
    NOTIFY_COMPARISONS = 25000, /* Pairs of an event and a watch compared in one walk. */

    /* Limits for one turn.  The sizes are those of the names and contents in the events. */
    PAGES_TURN = 8,                      /* WATCH_ADD requests executed. */
    NOTIFY_CREDIT = 1024,                /* Events sent to one client. */
    NOTIFY_CREDIT_BYTES = 1024 * 1024,   /* Their size. */
    NOTIFY_MAX = 65536,                  /* Events sent to all clients. */
    NOTIFY_MAX_BYTES = 16 * 1024 * 1024, /* Their size. */
    NOTIFY_SCAN = 20000,                 /* Past events visited for watchers that are behind. */
    FORGET_TURN = 8192,                  /* Watches of disconnected clients freed. */
    PROGRESS_TURN = 1024,                /* Progress events. */
};

struct watcher;
struct watched_name;

/* There may be a million watches, so each is small. */
struct watch {
    struct hash_link by_id;  /* By client and number. */
    struct watch *name_next; /* The next watch of the same name and scope. */
    struct watch **name_link;
    struct watch *client_next; /* The next watch of the same client. */
    struct watch **client_link;
    struct watcher *watcher;
    struct watched_name *name;
    uint64_t id;
    uint64_t start; /* Changes up to this revision are not reported. */
    uint64_t if_instance;
    uint32_t principal; /* Of access_principal(). */
    uint32_t last;      /* Index of its newest event of this turn.  It may be outdated; see
                         * last_event(). */
    uint8_t scope;
    uint8_t watched;
    bool content;
    bool old;
    bool ended; /* The expected instance is gone, or it is `moved`. */
    bool moved; /* It was sent MOVED, and is removed at the end of the turn. */
};

/* A client that has watches or is slow.  It is *behind* if it must still be sent events up to
 * watches.notified. */
struct watcher {
    struct hash_link by_client;
    struct list quiet; /* In watches.quiet. */
    uint64_t quiet_ms; /* Since when it has received no event. */
    struct watcher *behind_next;
    struct watcher **behind_link; /* NULL: it is not behind. */
    struct watch *watches;
    uint64_t client;
    uint32_t count;         /* Of its watches. */
    uint64_t cursor;        /* While behind: it has received all events up to this revision. */
    uint64_t sent_revision; /* The revision of the newest event sent to it. */
    uint64_t turn;          /* The turn to which the credit belongs. */
    uint32_t credit;
    uint32_t credit_bytes;
    bool slow;
    bool gone;      /* The client has disconnected; behind_next links all of these. */
    bool coalesces; /* It was slow while behind, so its events are coalesced. */
    bool in_sweep;  /* The sweep serves it, so it has also received all events up to
                     * sweep.at. */
    bool urgent;    /* It must be brought up to date in this turn. */
};

struct watched_name {
    struct hash_link by_path;
    struct watch *watches[SERVICE_SCOPE_SUBTREE]; /* Indexed by scope, from
                                                   * SERVICE_SCOPE_NODE on. */
    uint64_t hash;
    uint32_t count;
    uint16_t path_size;
    uint8_t path[];
};

/* One walk through the history for all watchers that are behind.  It begins at the oldest
 * cursor.  A watcher that falls behind later is included if it has already received all events
 * up to the current position. */
struct sweep {
    bool running;
    uint64_t at; /* Its watchers have received all events up to this revision. */
};

struct watch_page;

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

struct watches {
    struct hash_table names; /* By path. */
    struct hash_table by_id; /* By client and number. */
    struct hash_table watchers;
    uint32_t subtrees; /* Number of watches that cover a subtree. */
    struct watcher *behind;
    struct watcher *gone; /* Disconnected.  Their watches are freed over several turns. */

    /* WATCH_ADD requests that wait for their rounds, in the order of arrival. */
    struct watch_page *pages;
    struct watch_page **pages_end;
    size_t pages_bytes;

    uint64_t notified; /* Watchers that are not behind have received all events up to this
                        * revision. */
    struct sweep sweep;
    struct list quiet; /* All watchers, by `quiet_ms`. */

    bool has_moved; /* An event of this turn is MOVED. */

    /* The events of this turn. */
    struct service_event *events;
    struct change_range *ranges; /* One for each event. */
    size_t events_capacity;
    size_t ranges_capacity;
    uint32_t events_count;
    uint64_t events_bytes;       /* Size of the names and contents of the events. */
    uint64_t comparisons;        /* Pairs of an event and a watch compared in this walk. */
    struct sent_change *changes; /* Referred to by indexes from 1. */
    size_t changes_capacity;
    uint32_t changes_count;
};

/* --------------------------------------------------------- watches.c */

/* Call when the watcher has received all events.  It is no longer behind. */
void watcher_set_current(struct watcher *c);

/* The watcher is behind: it has received all events up to `cursor` only. */
void watcher_set_behind(struct service *s, struct watcher *c, uint64_t cursor);

/* The revision up to which a watcher that is behind has received all events. */
uint64_t watcher_cursor(const struct service *s, const struct watcher *c);

/* Frees the watch, and its watcher if that is no longer needed. */
void watch_delete(struct service *s, struct watch *w);

/* Frees the watches of disconnected clients, as far as this turn has time. */
void watchers_free_gone(struct service *s);

/* --------------------------------------------------- index.c */

struct watcher *watcher_find(const struct service *s, uint64_t client);
struct watcher *watcher_make(struct service *s, uint64_t client); /* Finds or creates it. */
void watcher_free(struct service *s, struct watcher *c);          /* It must have no watches. */

/* Call when the watcher receives an event. */
void watcher_not_quiet(const struct service *s, struct watcher *c);

struct watch *watch_find(const struct service *s, uint64_t client, uint64_t id);

/* Creates a watch and adds it to all indexes.  The caller fills in the remaining fields. */
struct watch *watch_make(struct service *s, struct watcher *c, uint64_t id,
                         enum service_scope scope, struct bytes path);
void watch_free(struct service *s, struct watch *w);

/* Calls `visit` once for each watch whose scope includes the event, even if it doesn't report
 * such changes.  `kinds` are the bits of enum service_watched that the change matches for this
 * watch. */
void watch_match(const struct service *s, const struct lease_event *event,
                 void (*visit)(void *context, struct watch *w, uint32_t kinds, bool is_child),
                 void *context);

/* Calls `visit` for each watcher.  `visit` may free it. */
void watchers_each(struct service *s, void (*visit)(struct service *s, struct watcher *c));

void watch_index_free(struct service *s);

/* ---------------------------------------------------------- notify.c */

/* Reports to the watch that changes up to `revision` are left out.  If its name has left this
 * cell, which may be one of them, the watch is sent MOVED instead. */
void notify_gap(struct service *s, struct watch *w, uint64_t revision);
void notify_end(struct service *s, const struct watcher *c);

/* ----------------------------------------------------------- moved.c */

/* Would the watch cover names in several cells? */
bool watch_spans_cells(const struct service *s, struct bytes path, uint8_t scope);

/* Is this cell unable to serve the watch now? */
bool watch_is_stray(const struct service *s, const struct watch *w);

/* May this LEASE_RELOCATED event have moved the name of the watch? */
bool watch_is_relocated(const struct service *s, const struct watch *w,
                        const struct lease_event *event);

/* Ends the watch.  moved_watches_remove() frees it, after the turn's last walk. */
void notify_moved(struct service *s, struct watch *w, uint64_t revision);
void moved_watches_remove(struct service *s);

/* Sends MOVED or, if the name is here now, a gap that names its top-level name. */
void notify_relocated(struct service *s, struct watch *w, uint64_t revision);

/* Ends the watches of missing names.  Call before a sealed cell reports progress. */
void notify_strays(struct service *s, struct watcher *c);

#endif
