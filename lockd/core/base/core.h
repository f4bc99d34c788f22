/* SPDX-License-Identifier: Apache-2.0
 *
 * core.h -- what all modules of the service share.
 *
 * Each module owns its state, which no other can see, and has a header with its functions.
 * docs/internals/service.md lists the folders.  A module calls only its own folder and lower ones,
 * except for the functions in hooks.h.
 */
#ifndef LOCKD_CORE_BASE_CORE_H
#define LOCKD_CORE_BASE_CORE_H

#include "lease/keeper.h"
#include "lockd/core/service.h"
#include "paxos/base/hash_table.h"

enum {
    FORGOTTEN_MAX = 256, /* Clients that may disconnect between two
                          * walks over all waiting requests. */
    REPLIES_FIRST = 256, /* Initial size of the table of replies. */
    REPLIES_STEP = 1024, /* Replies that one turn gives to a crowd whose wait has ended. */
};

struct service {
    struct service_config config;
    struct lease_allocator allocator;
    struct lease_state *state;
    struct paxos *paxos; /* NULL until service_start(). */
    uint32_t batch_bytes;
    uint64_t now_ms; /* The time of the latest event. */
    uint64_t wall_ms; /* The wall clock of the latest turn. */
    uint64_t turn;   /* Number of this turn, from 1. */
    uint64_t paused_ms; /* Of the latest service_paused(); 0: there was none. */

    /* The mastership after the last event.  A read that was accepted in one epoch is never
     * answered in another. */
    uint64_t epoch;          /* Of this replica's mastership while it serves; 0: it doesn't. */
    paxos_id master;         /* The replica to ask instead; 0: unknown. */
    struct {
        uint8_t principal[LEASE_PRINCIPAL_MAX];
        size_t principal_size;
        uint64_t bytes;
    } connections;           /* See service_set_connections(). */
    bool stateless;          /* This replica has no state yet and waits for a snapshot. */
    uint8_t versions_back;   /* The version of new commands; see struct lease_command. */
    uint32_t level;          /* The feature level that all members support. */
    uint64_t cell_id;        /* 0: not known yet. */
    unsigned shortages;      /* This replica's shortages: bits of enum paxos_shortage. */
    unsigned cell_shortages; /* The shortages that limit the whole cell. */
    uint64_t free_memory, free_disk; /* See service_set_free(); 0 until it is called. */
    uint64_t negligible;             /* See struct memory_use. */
    bool was_master;         /* It has lost a mastership since it started. */
    bool closing;            /* A clean shutdown has begun. */
    bool final_set;          /* In a shutdown: the last checkpoint was taken, or none was needed. */
    bool released;           /* In a shutdown: paxos was asked to hand the mastership over. */
    uint64_t release_by_ms;

    void (*warn_of_stall)(void *context); /* See service_warn_of_stalls(). */
    void *warn_context;

    bool awaits_lists;    /* See first_admin.h. */
    uint64_t lists_epoch; /* The epoch in which this replica proposed the first ACLs. */

    /* The cell's group, cached from the applied state by group_refresh(). */
    bool in_group;                     /* A map is in force, or the cell is sealed. */
    bool may_join;                     /* This replica has queued an order of a mover. */
    bool sealed;                       /* A change of the map is under way. */
    bool sealed_with_others;           /* Sealed, and the next map has another cell. */
    bool group_given_up;               /* The group has removed this cell as lost. */
    enum group_membership group_membership;
    uint64_t group_epoch;              /* The epoch of the map in force; 0: there is no map. */
    char group_name[SERVICE_CELL_MAX]; /* The group's name; "": there is no map. */

    /* The keeper has the deadlines of sessions while `epoch` is not 0, and always those of
     * lock-delays.  NULL while the log is replayed. */
    struct keeper *keeper;

    uint64_t clock_begun_ms;   /* When this master began to serve. */
    uint64_t clock_counted_ms; /* From when on the next step of the cell's clock counts. */
    bool clock_proposed;       /* A CLOCK command is proposed, but not applied yet. */

    struct hash_table interrupted; /* Connections; see resumption.h. */

    struct access *access;
    struct backlog *backlog;
    struct budgets *budgets;
    struct orphan *orphan;
    struct overview *overview;
    struct ownership *ownership;
    struct pacing *pace;
    struct caches *caches;
    struct commands *commands;
    struct credentials *credentials;
    struct due_commands *due;
    struct group_names *group;
    struct group_status *group_status;
    struct orders *orders;
    struct map_check *map_check;
    struct gate *gate;
    struct locks *locks;
    struct members *members;
    struct levels *levels;
    struct read_queue *read_queue;
    struct reads *reads;
    struct keepalive_queue *keepalives;
    struct snapshots *snapshots;
    struct twophase *twophase;
    struct stretch *stretch;
    struct tables *tables;
    struct waiting *waiting;
    struct watches *watches;
    struct zookeeper *zookeeper;

    uint8_t *txn_body;      /* `batch_bytes`, in which a transaction is encoded; NULL: there
                              * was none yet. */

    /* The replies of this turn. */
    struct service_reply *replies;
    uint32_t replies_count;
    size_t replies_capacity;
    struct kept_bytes *kept;   /* What they borrow; see keep_bytes(). */
    struct service_held *held; /* See reply_is_held(). */
    uint32_t held_count;
    size_t held_capacity;

    /* Those in [first, count) are still owed; see reply_not_master(). */
    struct refusal *refusals;
    size_t refusals_first, refusals_count, refusals_capacity;

    /* The digest of the state after the last PAXOS_CHECK entry.  service_advance() passes it
     * to paxos. */
    paxos_slot check_slot; /* 0: no such entry was applied since then. */
    uint64_t check_digest;

    uint64_t forgotten[FORGOTTEN_MAX]; /* Clients that have just disconnected, ascending. */
    uint32_t forgotten_count;
    uint64_t heard_ms; /* See service_heard(). */

    /* Only for the files at the top of lockd/core/. */
    struct service_status status;
    bool status_asked;
    void *paxos_block;
    bool turned;         /* Between service_turn() and service_advance(). */
    uint64_t wake_at_ms; /* When the last turn asked to be called again; 0: there was none. */
    uint64_t paxos_wake_ms;
    uint64_t members_number; /* The number of the membership that the last output reported. */
    struct store_batch batch;
    struct service_output output;
};

/* ---------------------------------------------------------------- replies.c */

/* Appends a reply.  `op` is an enum operation.  SERVICE_NOT_MASTER also names the master.  All
 * other fields are zero.  Borrowed until the next reply. */
struct service_reply *reply_add(struct service *s, uint64_t client, uint64_t tag, unsigned op,
                                enum service_outcome outcome);

/* Like reply_add(), for a request that is answered at once. */
struct service_reply *reply_to(struct service *s, const struct wire_request *request,
                               enum service_outcome outcome);
void refuse_request(struct service *s, const struct wire_request *request, enum lease_rc rc);

/* Answers SERVICE_NOT_MASTER, in a later turn if this one has REPLIES_STEP replies.  For the
 * requests that were waiting when a mastership ended. */
void reply_not_master(struct service *s, uint64_t client, uint64_t tag, unsigned op);
bool refusals_continue(struct service *s); /* Call in each turn.  True: more are owed. */
void refusals_forget(struct service *s);

/* Appends a reply with the position of the current state.  Its outcome follows from `rc`. */
struct service_reply *reply_from_state(struct service *s, uint64_t client, uint64_t tag,
                                       unsigned op, enum lease_rc rc);

/* Reports in the turn's output that this request's reply may take long; see struct service_held. */
void reply_is_held(struct service *s, uint64_t client, uint64_t tag);

/* Has the client disconnected since the last turn?  Only for the functions *_forget(s), which
 * drop the requests of all these clients in one walk. */
bool has_disconnected(const struct service *s, uint64_t client);

/* These allocate memory for a reply to borrow.  It is valid until replies_recycle(). */
void *keep_bytes(struct service *s, size_t size);
struct bytes keep_copy(struct service *s, struct bytes bytes);

void replies_recycle(struct service *s); /* Call when the turn's output has been sent. */
void replies_free(struct service *s);

/* --------------------------------------------------------------------- time */

/* Every event calls this first. */
static inline void service_set_time(struct service *s, uint64_t now_ms)
{
    assert(s->paxos != NULL && !s->turned);
    assert(now_ms >= s->now_ms);
    s->now_ms = now_ms;
}

/* The time from `from_ms` to `to_ms`; 0 if `from_ms` is later, because replicas' wall clocks may
 * differ. */
static inline uint64_t elapsed_ms(uint64_t from_ms, uint64_t to_ms)
{
    return from_ms < to_ms ? to_ms - from_ms : 0;
}

/* Was this machine paused at or after `since_ms`?  Then the clock can't tell how long ago that
 * was. */
static inline bool was_paused_since(const struct service *s, uint64_t since_ms)
{
    return s->paused_ms >= since_ms;
}

/* ---------------------------------------------------------------- memory.c */

/* Allocates `count` elements of `size` bytes, uninitialised.  Never returns NULL. */
void *table_new(struct service *s, size_t count, size_t size);
void table_free(struct service *s, void *table, size_t count, size_t size);

/* Grows the table to `wanted` elements at least.  The first `used` elements are preserved. */
void *table_grow(struct service *s, void *table, size_t used, size_t *capacity, size_t wanted,
                 size_t size);

/* Allocates the zero-initialised state of a module of the service. */
void *module_new(struct service *s, size_t size);
void module_free(struct service *s, void *module, size_t size);

/* A hash table that grows to as many buckets as it has elements.  `hash` is called with the
 * service as its context.  The table must be empty when it ends. */
void table_insert(struct service *s, struct hash_table *t, struct hash_link *link,
                  hash_function *hash);
void table_remove(const struct service *s, struct hash_table *t, struct hash_link *link,
                  hash_function *hash);
void table_end(struct service *s, struct hash_table *t);

struct hash_allocator table_allocator(struct service *s); /* It never returns NULL. */

/* Hashes of what clients choose.  They are seeded, so that clients can't choose a bucket. */
uint64_t table_hash_path(const struct service *s, struct bytes path);
uint64_t table_hash_pair(const struct service *s, uint64_t a, uint64_t b);

#endif
