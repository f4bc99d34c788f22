/* SPDX-License-Identifier: Apache-2.0
 *
 * cache.h -- the data structures of client caches.
 *
 * grants.c explains the protocol.
 *
 *     session --> client_cache --> cache_entry --> cached_name <-- mark <-- intent <-- command
 *                                                   |                       |
 *           names in it whose absence is cached <---'                       '--> command_queue
 *
 * All of this is in memory.  It belongs to one mastership, except the intents of proposed
 * commands: these are freed when the outcome of their command is known.
 */
#ifndef LOCKD_CORE_CACHE_CACHE_H
#define LOCKD_CORE_CACHE_CACHE_H

#include "lease/command.h"
#include "lockd/core/base/client_index.h"
#include "lockd/core/base/queue.h"
#include "paxos/base/shares.h"

struct service;

enum {
    CACHED_SESSION_MAX = 10 * 1000, /* Names that one session may cache. */
    CACHED_NAME_BYTES = 128,        /* Average size of a cached name, for the limit of all
                                     * together. */
    CACHE_MARKS_MAX = 1000 * 1000,  /* At this many marks new commands are refused. */
    CACHE_SWEEP_MAX = 16 * 1024,    /* Cached names that may be invalidated or freed in one
                                     * turn. */
};

/* A session has cached the node at a name, or its absence.  When the name is invalidated, the
 * entry moves to the `owed` list of the cache.  It remains there until the session acknowledges
 * that it has dropped the name. */
struct cache_entry {
    struct hash_link by_both; /* By session and name. */
    struct cache_entry *name_next;
    struct cache_entry **name_link;
    struct cache_entry *cache_next;
    struct cache_entry **cache_link;
    struct client_cache *cache;
    struct cached_name *name;
    uint64_t number; /* While owed: the invalidation that names it; 0: not sent yet. */
};

static_assert(sizeof(struct cache_entry) <= 64, "a million of them take 64 MB, besides names");

/* A name that sessions have cached, or that a command under way may change. */
struct cached_name {
    struct hash_link by_path; /* Also links the names that are freed later. */
    struct cache_entry *entries;
    struct mark *marks;
    struct cached_name *directory; /* Set when the absence of the node was cached. */
    struct cached_name *absent;    /* The names in this directory whose absence is cached. */
    struct cached_name *absent_next;
    struct cached_name **absent_link; /* NULL: its absence is not cached. */
    struct cached_name *sweep_next;
    uint64_t hash;
    uint32_t uses;                 /* Entries and marks, names of which this is the directory,
                                    * and 1 while `sweeping`.  At 0 the name is freed. */
    uint32_t awaited;              /* Acknowledgements owed by caches whose leases run. */
    uint32_t awaited_absent_names; /* The same for all names whose directory this is. */
    uint32_t existence;            /* Marks of commands that may create or delete the node. */
    uint32_t sight;                /* Marks of commands that may change which clients may learn
                                    * that a node is missing in this directory. */
    bool sweeping;                 /* Later turns must invalidate it for more sessions. */
    uint16_t path_size;
    uint8_t path[];
};

/* A command that may change the node of a name. */
struct mark {
    struct mark *next; /* The next mark of the same intent. */
    struct mark *name_next;
    struct mark **name_link;
    struct intent *intent;
    struct cached_name *name;
    bool existence; /* Counts in name->existence. */
    bool sight;     /* Counts in name->sight. */
    bool waits;     /* Sessions must still drop the name. */
};

/* The commands of one session, or the one-shot commands of one client.  They stay in order. */
struct command_queue {
    struct hash_link by_key;
    uint64_t key; /* The session; with `one_shot` the client. */
    bool one_shot;
    struct intent *held; /* In the order of arrival. */
    struct intent **held_end;
    uint32_t in_flight; /* Commands that were admitted and whose outcome is not known yet. */
};

/* A command that was admitted or is held, and what it may change. */
struct intent {
    struct intent *next; /* In its queue while held, or in a list of the keeper's commands. */
    struct intent **link;
    struct intent *ready_next;
    struct command_queue *queue; /* NULL: it is a command of the keeper. */
    struct mark *marks;
    uint32_t waits; /* Marks for which the command must wait. */
    uint8_t type;   /* enum lease_command_type */
    bool held;
    bool ready;             /* Held, but cache_release() may admit it. */
    bool blind;             /* What the command may change can be determined only after
                             * earlier commands of its session are applied. */
    bool copies_acls; /* Doesn't wait for the caches of earlier masters; see grants.c. */
    struct pending pending; /* While held: the element to put into the queue. */
    uint8_t *bytes;         /* While held: the encoded command. */
    uint64_t slot;          /* The keeper's: the slot in which it was proposed. */
};

/* The cache of a session, bound to the connection over which it receives invalidations.  If
 * the session binds its cache to another connection, a new cache replaces this one, which
 * remains until its lease is over. */
struct client_cache {
    struct hash_link by_session; /* Not in the table once it is replaced. */
    struct client_cache *all_next;
    struct client_cache **all_link;
    struct client_link by_client; /* While bound. */
    struct client_cache *notify_next;
    uint64_t session;
    uint64_t client;
    uint64_t until_ms; /* The client may answer reads from its cache until then. */
    uint32_t cache_ms; /* The full length of its lease. */
    uint32_t count;    /* Cached and owed names. */
    struct share *share; /* Its principal's, in caches.shares; NULL while `count` is 0. */
    struct cache_entry *entries;
    struct cache_entry *owed; /* In the order in which they are sent. */
    struct cache_entry **owed_end;
    struct cache_entry *unsent; /* The first owed name that was not sent yet. */
    uint64_t number;            /* The last invalidation sent to it. */
    uint64_t acknowledged; /* The last invalidation that it has acknowledged.  Some of those
                            * names may not be freed yet. */
    uint64_t due;          /* Invalidations up to this one must be acknowledged before its
                            * lease is renewed. */
    bool bound;            /* Its connection is open. */
    bool current;          /* False: it was replaced or removed, but is not freed yet. */
    bool lease_over;
    bool sending;  /* It is in the list `to_notify`. */
    bool drop_all; /* The next invalidation tells it to drop all names. */
};

enum { CACHE_VISITS_TURN = 4096 };

struct caches {
    bool active; /* Some session has declared a cache, or had while commands were held. */

    struct hash_table names;   /* By path. */
    struct hash_table entries; /* By session and name; without those that are owed. */
    struct hash_table caches_by_session;
    struct hash_table queues;
    struct client_index clients; /* Bound caches. */
    uint32_t count;              /* Cached and owed names of all sessions. */
    uint32_t marks_count;
    uint64_t names_bytes;
    struct shares shares; /* The bytes of `count`, by principal; each at least CACHED_NAME_BYTES. */

    struct client_cache *all; /* Including those that are not current. */
    uint32_t all_count;
    struct cached_name *everything; /* Marked by commands that may change the right to read
                                     * anything.  `awaited` counts all names. */
    struct hash_link *unused;       /* Freed names that events may still borrow. */
    uint64_t over_ms;   /* No lease for which commands wait ends before this time. */
    uint64_t search_ms; /* Don't search for expired leases before this time. */

    /* Marked names that more sessions have cached than a turn can invalidate. */
    struct cached_name *sweeps;
    struct cached_name **sweeps_end;
    bool acknowledging; /* Some acknowledged names must still be freed. */
    uint32_t swept;     /* Names invalidated or freed in this turn. */
    uint32_t visits;    /* Left for this turn; see struct lease_effects. */

    /* The invalidations of this turn. */
    struct client_cache *to_notify;
    struct client_cache **to_notify_end;
    uint32_t unsent; /* Names in them. */
    uint64_t number; /* Number of the last invalidation. */
    struct bytes *sent_names;
    size_t sent_names_capacity;

    /* After an election: how many sessions have not sent CACHE_BEGIN yet, and until when
     * commands wait for them. */
    uint64_t missing_sessions;
    uint64_t missing_until_ms;

    /* Commands that came before the first cache was declared.  They have no marks.  The same
     * goes for those that were checked before a directory arrived from another cell. */
    bool arrived;           /* One has in the entry that is being applied. */
    uint32_t unmarked;      /* Those in the queue. */
    uint64_t unmarked_slot; /* The last slot with such commands of the keeper. */

    struct intent *ready; /* Held commands that may be admitted now. */
    struct intent **ready_end;
    uint32_t held; /* Number of all held commands. */
    uint64_t held_bytes;
    uint64_t held_kib; /* The parents that they create, and their results. */

    /* Commands of the keeper. */
    struct intent *keeper_admitted; /* Not proposed yet. */
    struct intent *keeper_proposed; /* In the order of slots. */
    struct intent **keeper_proposed_end;
    struct intent *keeper_postponed;
};

/* -------------------------------------------------- index.c */

/* The functions *_make() return the existing element if there is one. */
struct cached_name *cached_name_find(const struct service *s, struct bytes path);
struct cached_name *cached_name_make(struct service *s, struct bytes path);
void cached_name_unref(struct service *s, struct cached_name *name); /* Drops one use. */

/* The cache of a session.  It must not have one when client_cache_new() is called, and no names
 * when client_cache_free() is. */
struct client_cache *client_cache_find(const struct service *s, uint64_t session);
struct client_cache *client_cache_new(struct service *s, uint64_t session);
void client_cache_free(struct service *s, struct client_cache *c);

void client_cache_bind(struct service *s, struct client_cache *c, uint64_t client);
void client_cache_unbind(struct client_cache *c);

/* Any cache that is bound to this client; NULL: none. */
struct client_cache *client_cache_of_client(const struct service *s, uint64_t client);

/* Unbinds the cache.  The session may have another one now. */
void client_cache_replace(struct service *s, struct client_cache *c);

/* Replaces and removes every cache, without the cost of taking each out of the indexes. */
void client_caches_remove_all(struct service *s);

struct cache_entry *cache_entry_find(const struct service *s, const struct client_cache *c,
                                     const struct cached_name *name);
struct bytes cache_principal(const struct service *s, const struct client_cache *c);
void cache_entry_new(struct service *s, struct client_cache *c, struct cached_name *name);

/* Moves the entry from `entries` to `owed`. */
void cache_entry_invalidate(struct service *s, struct cache_entry *entry);

/* The entry must be in `entries`, or the first in `owed`. */
void cache_entry_free(struct service *s, struct cache_entry *entry);

struct command_queue *command_queue_find(const struct service *s, uint64_t key, bool one_shot);
struct command_queue *command_queue_make(struct service *s, uint64_t key, bool one_shot);
void command_queue_free_if_empty(struct service *s, struct command_queue *queue);
void command_queues_each(struct service *s,
                         void (*visit)(struct service *s, struct command_queue *queue));

void cache_index_free(struct service *s);
void cache_index_check(const struct service *s);

/* --------------------------------------------------- marks.c */

/* Marks what the command may change, as far as that can be determined now, and invalidates
 * the marked names for all sessions that have cached them.  Sets intent->waits and
 * intent->blind.  The intent must have no marks. */
void intent_mark(struct service *s, struct intent *intent, const struct lease_command *command);
void intent_unmark(struct service *s, struct intent *intent);

/* Must any session still drop what is marked, or be sent the invalidation? */
bool mark_awaited(const struct service *s, const struct mark *mark);

/* Call when fewer sessions must drop the name.  Admits commands that no longer wait. */
void marks_recheck(struct service *s, struct cached_name *name);

/* Are commands without marks under way? */
bool caches_have_unmarked_commands(const struct service *s);

/* --------------------------------------------------- held.c */

/* Call when something for which the command waited is over.  If it waits for nothing else,
 * cache_release() will admit it. */
void intent_try_admit(struct service *s, struct intent *intent);
void intents_try_admit_all(struct service *s);
bool intents_may_release(const struct service *s); /* Can cache_release() admit one now? */

/* Frees the intents of the keeper's commands that were applied up to `slot`. */
void intents_applied(struct service *s, uint64_t slot);

void intents_lost(struct service *s);
void intents_check(const struct service *s);

/* -------------------------------------------------- lease.c */

/* Frees all names of the cache. */
void client_cache_clear(struct service *s, struct client_cache *c);

/* Frees the names that were sent in invalidations. */
void client_cache_drop_sent(struct service *s, struct client_cache *c);

/* Frees the names whose invalidations are acknowledged, as far as this turn has time. */
void client_cache_drop_acknowledged(struct service *s, struct client_cache *c);

/* Removes the cache with all its names.  If this turn has no time for that, a later one frees
 * them. */
void client_cache_remove(struct service *s, struct client_cache *c);

/* Ends the lease if it has expired.  True: the cache had no connection either, so all of its
 * names were freed. */
bool client_cache_end_if_expired(struct service *s, struct client_cache *c);

/* Must commands wait until the lease of this cache is over?  Also true for a cache that remains
 * only because there was no time to free its names. */
bool client_cache_is_awaited(const struct client_cache *c);

/* If commands wait for this cache, caches_end_leases() will end its lease in time. */
void client_cache_schedule_end(struct service *s, const struct client_cache *c);

/* Ends the leases that have expired, so that commands no longer wait for them. */
void caches_end_leases(struct service *s);

/* -------------------------------------------------- sweep.c */

/* Invalidates a marked name for all sessions that have cached it.  What this turn has no time
 * for is left to the next ones. */
void cache_invalidate(struct service *s, struct cached_name *name);

/* Continues what earlier turns have left, and frees acknowledged names. */
void caches_sweep(struct service *s);

/* Call when no session has cached anything any longer. */
void caches_end_sweeps(struct service *s);

/* Has this turn time to invalidate or free more names?  The work for one session is never
 * interrupted, so it may exceed the limit. */
bool caches_have_time(const struct service *s);

#endif
