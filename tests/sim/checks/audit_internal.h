/* SPDX-License-Identifier: Apache-2.0
 *
 * Types and functions that the sources of the audit share.
 */
#ifndef TESTS_SIM_CHECKS_AUDIT_INTERNAL_H
#define TESTS_SIM_CHECKS_AUDIT_INTERNAL_H

#include "tests/sim/checks/audit.h"
#include "tools/check/model.h"

/* A value that a master proposed in a slot, and the votes for it.  Both sets are by replica
 * index. */
struct audit_proposal {
    uint32_t next; /* Another proposal in the same slot; 0: none. */
    struct paxos_ballot ballot;
    uint64_t checksum;
    uint32_t votes_sent;
    uint32_t votes_counted; /* Those that have reached the master, and its own. */
};

struct audit_slot {
    bool known;      /* A replica has applied it: `value` and `epoch` are set. */
    bool has_digest; /* So has a replica whose state no test has corrupted. */
    struct paxos_value value;
    uint64_t digest;    /* Of the state after this slot. */
    uint64_t epoch;     /* The newest epoch whose first entry is in this slot or before it. */
    uint32_t proposals; /* The first one; 0: none. */
};

struct audit_vote {
    struct paxos_ballot ballot; /* The highest in this slot; round 0: none. */
};

/* What a replica has sent, and its progress. */
struct audit_replica {
    struct paxos_ballot promise_sent;
    uint64_t round_sent;      /* The highest round that any of its processes prepared ... */
    uint64_t round_before;    /* ... and that earlier processes prepared. */
    struct audit_vote *votes; /* Sent, by slot. */
    uint64_t votes_count;

    struct audit_vote *reported; /* In the promise that it is sending, by slot. */
    uint64_t reported_count;

    struct paxos_ballot promised; /* By this process, up to its last turn. */
    paxos_slot chosen;
    paxos_slot applied;
    paxos_slot chosen_ever; /* By any of its processes. */
    paxos_slot applied_ever;
    bool old_copy; /* Its store has lost votes and promises, so the others must reject it. */
    bool rotten;   /* A test has corrupted its state; until it installs a snapshot. */
};

/* A lock that no session may get yet, because its holder's session expired. */
struct audit_delay {
    struct bytes path;
    uint64_t instance, number;
    uint64_t until_us;
    uint32_t masters; /* audit.masters when the delay began. */
};

/* The newest KeepAlive of a session, and the time when its expiry was proposed. */
struct audit_session_times {
    uint64_t session;
    uint64_t keepalive_us, expiry_us; /* 0: never. */
};

/* The newest write of a file that may expire. */
struct audit_write {
    uint64_t instance, generation;
    uint64_t at_us;
    uint32_t masters; /* audit.masters by then. */
};

struct audit {
    struct audit_slot *slots; /* By slot; [0] is unused. */
    uint64_t slots_count, slots_capacity;
    struct audit_proposal *proposals; /* [0] is unused. */
    uint32_t proposals_count, proposals_capacity;
    paxos_slot last;       /* The newest slot that any replica has applied. */
    uint64_t epoch;        /* The newest epoch whose first entry was applied ... */
    uint32_t masters;      /* ... and how many such epochs there were. */
    struct history memory; /* Owns the bytes of the values. */
    struct model model;    /* The state after slot `last`. */
    struct audit_delay *delays;
    uint32_t delays_count, delays_capacity;
    struct audit_session_times *session_times;
    uint32_t session_times_count, session_times_capacity;
    struct audit_write *writes;
    uint32_t writes_count, writes_capacity;
    uint64_t master_since_us;       /* When that epoch's first entry was applied. */
    struct model_outcome *outcomes; /* Of transactions, and of commands without a session, by
                                     * ascending index. */
    uint32_t outcomes_count, outcomes_capacity;
    paxos_slot lists_slot;        /* That has made the first access lists; 0: none yet. */
    uint64_t revision_compared;   /* Up to which the replicated history was compared. */
    struct paxos_members members; /* In force from slot `last` + 1 on. */
    struct audit_replica replicas[PLAN_REPLICAS_MAX];
};

struct audit_slot *audit_slot(struct world *w, paxos_slot slot);

/* Executes the newest slot on the model, and compares it with the state of the first replica
 * that has applied it. */
void audit_sessions_applied(struct world *w, const struct replica *r, paxos_slot slot,
                            const struct paxos_value *value);

/* The model has executed a command, which caused its events from `first` on. */
void audit_events_applied(struct world *w, const struct history_entry *entry, uint32_t first,
                          enum lease_rc rc);

/* Compares the replicated history with the model's events. */
void audit_compare_history(struct world *w, const struct lease_state *l);

/* Checks whether the node is ephemeral, and whether it may still exist. */
void audit_compare_ephemeral(struct world *w, const struct lease_state *l,
                             const struct model_node *node);

/* Counts of the model before a command. */
struct audit_before {
    uint32_t events, opens, made_permanent;
};

/* Call the first before the model executes a command, and the second afterwards. */
struct audit_before audit_orders_before(const struct model *m);
void audit_orders_applied(const struct model *m, const struct audit_before *before,
                          const struct lease_command *c, enum lease_rc rc);

/* A file that may expire was created or written. */
void audit_file_written(struct world *w, const struct lease_event *event);

/* A master proposes a LEASE_CMD_NODE_OLD. */
void audit_expiry_of_file(struct world *w, const struct lease_command *c);

/* A master proposes the expiry of a session. */
void audit_expiry_proposed(struct world *w, uint64_t session);

/* Checks that an entry was chosen that no other replica has applied yet. */
void audit_chosen(struct world *w, const struct replica *r, const struct paxos_entry *entry);

#endif
