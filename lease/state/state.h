/* SPDX-License-Identifier: Apache-2.0
 *
 * state.h -- struct lease_state: the state as it is in memory.
 *
 * The files of lease/, from the top down:
 *
 *     machine/machine.c           applies a command: each request at most once
 *     the rest of machine/        checks a command, then executes it
 *     acl.c  node.c  opener.c     the objects and their indices
 *     lock.c  session.c  outcome.c
 *     timer.c  quota.c  owner.c
 *     longest.c                   the locks in the order in which they were taken
 *     leftover.c                  work that is left for later entries
 *     history.c                   events of recent changes, for watches
 *     record.c                    what is stored and digested, and what has changed since
 *     tree.c  memory.c
 *
 * group/ has all that only a cell of a group needs, and twophase/ its cross-cell transactions.
 * znode/ has the tree of ZooKeeper's clients.
 *
 * query*.c and browse.c read the state, and invariants*.c check it. loader/ fills an empty one from
 * rows. keeper.c has the master's deadlines, which are not part of the state.
 */
#ifndef LEASE_STATE_STATE_H
#define LEASE_STATE_STATE_H

#include "lease/state/record.h"
#include "paxos/base/hash_table.h"
#include "paxos/base/heap.h"
#include "paxos/base/shares.h"

struct counters {
    struct record record;
    uint64_t revision;      /* The cell's revision. */
    uint64_t instances;     /* The last instance given to a node. */
    uint64_t epoch;         /* Entries of lower epochs are not in force. */
    uint64_t claims;        /* The last number given to a claim. */
    uint64_t openers;       /* The last number given to an opener. */
    uint32_t stretch_ms;    /* Ceiling for stretched leases; 0: none. */
    uint32_t closed_ms;     /* How long all locks are closed; 0: they are open. */
    uint64_t history_bytes; /* The size of history; 0: the default from the limits. */
    uint64_t clock_ms;      /* See timer.h. */
};

/* Locks in an order; see longest.h. */
struct lock_order {
    struct heap heap;
    uint32_t capacity;
};

/* Indices and totals for the records of two-phase commit; see twophase/internal.h. */
struct twophase_index {
    uint64_t reservations, decisions;
    uint64_t shares_bytes;
    int64_t nodes, bytes; /* The space that reserved shares may need. */
    struct tree reservation_ids, decision_ids;
    struct tree requests;      /* The coordinator's reservations, by session and request. */
    struct tree written, read; /* Reserved names. */
    /* A committed share is being executed, so no limit or lock-delay may refuse it. */
    bool executing;
};

/* See leftover.h. */
enum leftover_kind {
    LEFTOVER_QUEUE,   /* A lock whose first waiter can be granted, or only waits for `closed_ms`. */
    LEFTOVER_SESSION, /* An ended session that still has claims, openers or ephemeral znodes. */
    LEFTOVER_OPENERS, /* Closed openers of a node that are still records; see opener.h. */
    LEFTOVER_KINDS,
};

struct node;  /* In node.h. */
struct chunk; /* In history.h. */
struct quota; /* In quota.h. */
struct group; /* In group/internal.h. */
struct znodes; /* In znode/internal.h. */
struct znode_observer;

struct lease_state {
    struct lease_allocator allocator;
    struct lease_limits limits;
    struct lease_counts counts;

    uint64_t slot;     /* The last applied slot. */
    uint32_t position; /* How many commands it had. */

    struct counters counters;
    struct node *root;
    struct tree records[RECORD_KIND_LAST + 1]; /* All records, by kind and then by key. */
    uint64_t digest;                           /* Sum of all records' hashes. */
    struct tree acls;                          /* All structs acls in use, by names. */
    uint64_t acls_named;                       /* How many structs in `acls` name any ACL. */
    struct tree acl_indexes;                   /* By the key of their file. */
    uint64_t acl_set;                          /* Counts creations and deletions in acl/. */
    uint64_t acl_work;                         /* Of all checks, as in lease_acl_search(). */
    struct tree acl_changes;                   /* See acl_history.h. */
    struct tree owners;                        /* By name. */
    struct heap largest_owners;                /* By the memory that they use. */
    uint32_t owners_capacity;                  /* Of that heap. */
    uint64_t owned_bytes;                      /* The memory that all owners use. */
    struct tree caching;                       /* Sessions with a cache, by id. */
    struct hash_table sessions;                /* By id: each command looks for its session. */
    struct shares session_shares;              /* See lease/session_shares.h. */
    struct lock_order held;                    /* The locks that are held. */
    struct lock_order awaited;                 /* The locks with waiters. */
    struct tree leftovers[LEFTOVER_KINDS];
    struct group *group;                       /* NULL if the cell was never in a group. */
    struct twophase_index twophase;
    struct znodes *znodes; /* NULL if the cell never had a ZooKeeper client. */
    const struct znode_observer *znode_observer;

    unsigned version;                   /* The version of the current command. */
    uint8_t cause[LEASE_PRINCIPAL_MAX]; /* See machine_set_cause(). */
    uint32_t cause_size;

    bool revision_raised;          /* The current command has raised the revision. */
    bool counters_changed;         /* The current command has changed another counter. */
    bool event_appended;           /* The current command has appended an event. */
    struct lease_settled *settled; /* Waiting acquires that the last command ended. */
    uint32_t settled_count;
    uint32_t settled_capacity;
    struct lease_delay *delays; /* Lock-delays that the last command started. */
    uint32_t delays_count;
    uint32_t delays_capacity;
    struct lease_timer *timers; /* Timers that the last command began or ended. */
    uint32_t timers_count;
    uint32_t timers_capacity;

    /* While the operations of a transaction are checked: what those before will add. */
    int64_t planned_nodes;
    int64_t planned_bytes;
    struct quota *planned_quotas;
    const struct quota *refused_by; /* Why the last command was refused, if a quota did it. */
    bool is_txn;      /* Abandoned nodes are deleted at the end of the transaction. */
    uint64_t entry_reads; /* Content that transactions of the present entry have returned. */
    uint64_t entry_steps; /* Steps that the present entry has taken; see leftover.h. */
    uint64_t entry_chunks; /* Chunks that history_shrink() has deleted in the present entry. */
    uint8_t *results;     /* The results of the last transaction. */
    uint32_t results_size;
    uint32_t results_capacity;

    /* The label of the session that ended last. */
    uint8_t ended_label[LEASE_LABEL_MAX];
    uint32_t ended_label_size;

    /* The size to which the current command must trim history: the limit, or the size before the
     * command if that is larger. */
    uint64_t history_room;
    struct chunk *history; /* Takes the next event; NULL: there are no events. */
    /* Where the events of the present revision begin, because they are read after each command.
     * If `chunk` is NULL, they must be searched. */
    struct lease_history_place newest_events;

    struct list dirty; /* Changed records, in the order of their first change. */
    uint64_t dirty_bytes;
    uint64_t dirty_count;
    struct lease_updates updates;

    struct record_key loaded; /* Key of the last loaded row; kind 0: none. */
    uint8_t *scratch;         /* RECORD_VALUE_MAX bytes, in which one row is encoded. */
};

/* Clients read these numbers from JSON, and some JSON readers would round a larger one.
 * Stopping the replica is better than that. */
static inline uint64_t next_number(uint64_t *counter)
{
    assert(*counter + 1 < LEASE_NUMBER_MAX);
    return ++*counter;
}

/* Raises the revision. Call it in every command that changes a node or a lock. Only the first
 * call in a command has an effect. */
void machine_raise_revision(struct lease_state *l);

/* Sets the principal that causes the changes of nodes from here on, for their events. At first
 * it is the command's principal. Commands of the master have none, and set that of the session
 * on whose behalf they act. The name is copied, because the session or claim that has it may
 * end. */
void machine_set_cause(struct lease_state *l, struct bytes principal);

/* ------------------------------------------------------------------ memory */

/* memory_allocate() never returns NULL: if memory runs out, the replica stops. */
void *memory_allocate(struct lease_state *l, size_t size);

void memory_release(struct lease_state *l, void *memory, size_t size);

/* Doubles the capacity of a full array, which may be NULL. Returns the new array. */
void *memory_grow(struct lease_state *l, void *array, uint32_t *capacity, size_t element_size);

#endif
