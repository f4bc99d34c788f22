/* SPDX-License-Identifier: Apache-2.0
 *
 * model.h -- a simple model of a cell's files, sessions and locks, for comparison.
 *
 * The model shares no code with lease/, so an error remains unnoticed only if both have it.
 * They share the types of commands, results and events.  All data is in arrays, and most
 * look-ups search them from one end to the other:
 *
 *     model.c          files and directories
 *     model_acl.c      access rights
 *     model_lock.c     locks, waiters and lock-delays
 *     model_open.c     openers of ephemeral nodes
 *     model_parents.c  directories that a command creates above its node
 *     model_quota.c    limits, quotas, files that expire, and the cell's clock
 *     model_txn.c      transactions, and writes that depend on a lock
 *     model_session.c  sessions and their outcomes; calls the function for a command
 */
#ifndef TOOLS_CHECK_MODEL_H
#define TOOLS_CHECK_MODEL_H

#include "lease/lease.h"
#include "tools/check/alloc.h"
#include "tools/check/history.h"

struct model_node {
    struct bytes path; /* It and the content point to the requests' bytes. */
    struct bytes content;
    enum lease_kind kind;
    uint64_t instance;
    uint64_t content_generation;
    uint64_t revision;
    uint64_t modified_wall_ms;
    uint64_t children;
    uint64_t lock_generation;
    uint64_t token; /* Of the last grant. */
    bool ephemeral;
    bool implicit; /* An ephemeral directory that the acquire of a lock has created. */
    struct bytes acl[LEASE_RIGHTS];
    uint64_t acl_generation;
    struct bytes owner; /* The principal that created it; empty: not known. */
    uint64_t ttl_ms;    /* How long it lives without a write; 0: for ever. */
    bool expired;       /* That time is over.  The node remains only while it is claimed. */
};

/* A holder or a waiter of a node's lock, or a former holder whose lock-delay runs. */
struct model_claim {
    uint64_t instance;
    uint64_t session, handle, request;
    uint64_t number; /* Unique among all claims, ended ones included. */
    enum lease_mode mode;
    uint32_t delay_ms;
    bool held;
    bool delayed;           /* No longer held: its lock-delay runs. */
    struct bytes principal; /* Of the session, once it is delayed. */
    uint32_t places;        /* How many may hold the lock; 0: it has no places. */
    uint64_t token;         /* With places: its own, from the start. */
};

/* Limits a directory or a principal. */
struct model_quota {
    uint64_t instance; /* Of the directory; 0: `principal` is limited. */
    struct bytes principal;
    uint64_t nodes, bytes; /* LEASE_QUOTA_NONE: no limit. */
};

/* An opener: a session and handle that have an ephemeral node open. */
struct model_open {
    uint64_t instance, session, handle;
    bool closed; /* It has no effect, and waits for a cleanup. */
};

struct model_event {
    struct lease_event event;
    uint64_t by; /* The session whose command caused it; 0: none. */
};

/* The outcome of a session's request.  It is never removed, even when acknowledged. */
struct model_outcome {
    uint64_t request;
    enum lease_rc rc;
    uint64_t token;
    struct history_index index;
    struct lease_stat stat; /* This and `created`: as in struct lease_result. */
    bool created;
    struct bytes results; /* TXN: see model_results_begin(). */
};

struct model_session {
    uint64_t id;
    struct bytes principal;
    bool over;
    bool failed;          /* It is over because it has expired. */
    uint64_t over_slot;   /* In which it was closed or has expired; 0: in none. */
    uint64_t left_slot;   /* It is over, but had holdings after this slot; 0: it has none. */
    uint64_t ending_slot; /* In which an operator has ended it; 0: none has. */
    uint64_t ack_floor;
    struct lease_range *acks; /* Above the floor, in the order of arrival. */
    uint32_t acks_count, acks_capacity;
    struct model_outcome *outcomes; /* In the order of arrival. */
    uint32_t outcomes_count, outcomes_capacity;
};

/* Zero-initialise, then call model_start(). */
struct model {
    struct model_node *nodes; /* Sorted by path.  The first is the root, "". */
    uint32_t count, capacity;
    uint64_t revision;
    uint64_t instances;
    unsigned version; /* Of the command that is being executed; otherwise the newest. */
    struct lease_limits limits;
    struct model_claim *claims; /* In the order of the acquires. */
    uint32_t claims_count, claims_capacity;
    uint64_t claims_made;
    uint64_t steps_slot, steps; /* The last slot, and the steps that it has taken. */
    uint32_t ended_waiting;   /* Waiters that were refused because their session was ending. */
    uint32_t denied_waiting;  /* Waiters that were refused because they had lost the right to
                               * the lock. */
    uint32_t made_permanent;  /* Implicit directories that became permanent. */
    struct model_open *opens; /* In the order of opening. */
    uint32_t opens_count, opens_capacity;
    struct model_quota *quotas;
    uint32_t quotas_count, quotas_capacity;
    struct model_quota refusing; /* The cause of the last LEASE_QUOTA. */
    uint64_t clock_ms;           /* The cell's clock. */
    uint32_t stretch_ms;
    uint32_t closed_ms;         /* How long all locks are closed after model_new_cell(); 0: they
                                 * aren't. */
    struct model_event *events; /* All events, in causal order.  None is removed. */
    uint32_t events_count, events_capacity;
    struct model_session *sessions; /* In the order of opening.  Ended ones remain. */
    uint32_t sessions_count, sessions_capacity;
    uint8_t *scratch; /* The last list or ACL names that were returned. */
    size_t scratch_size;
    struct history kept; /* Owns the paths of numbered nodes, and results of transactions. */
};

void model_start(struct model *m, const struct lease_limits *limits);
void model_free(struct model *m);

/* Turns the state into that of a new cell, as lease_convert_to_new_cell() does. */
void model_new_cell(struct model *m, uint64_t floor, uint32_t closed_ms);

/* Executes a command or a read.  Sets all of `ret_result` except epoch and index.  Its bytes
 * are valid until the next call. */
void model_execute(struct model *m, const struct history_request *request, uint64_t wall_ms,
                   struct history_result *ret_result);

/* The same for an entry of the log without a command. */
void model_execute_entry(struct model *m, const struct history_entry *entry,
                         struct history_result *ret_result);

/* Executes a command of a session or of the keeper.  The outcome of an acquire that waits is
 * LEASE_WAITING. */
void model_command(struct model *m, const struct history_entry *entry,
                   struct model_outcome *ret_outcome);

/* Finds a session, which may have ended.  NULL: there is none. */
const struct model_session *model_session(const struct model *m, uint64_t id);
bool model_session_lives(const struct model *m, uint64_t id);

/* The outcome of a session's request; NULL: there is none yet. */
const struct model_outcome *model_outcome(const struct model *m, uint64_t session,
                                          uint64_t request);

/* Whether the principal has this right at the path. */
bool model_may(const struct model *m, struct bytes path, struct bytes principal,
               enum lease_right right);

/* Whether the ACL lists the principal. */
bool model_acl_lists(const struct model *m, struct bytes acl, struct bytes principal);

/* Whether the ACL hasn't changed since this revision. */
bool model_acl_unchanged_since(const struct model *m, struct bytes acl, uint64_t revision);

/* The token with which the claim holds the lock, or held it. */
uint64_t model_token(const struct model *m, const struct model_claim *claim);

/* What the cell's limits count.  An ended session counts until its holdings are cleared. */
uint64_t model_content_bytes(const struct model *m);
uint64_t model_counted_sessions(const struct model *m);

/* How much a quota counts at present. */
struct model_usage {
    uint64_t nodes, bytes;
};
struct model_usage model_usage(const struct model *m, const struct model_quota *quota);

/* Encode the results of a transaction, so that they can be compared: first how it ended, then
 * the result of each operation. */
enum { MODEL_RESULT_MAX = 1 + 1 + 10 * 8 + 1 + 4 }; /* Without the content. */
void model_results_begin(struct writer *w, bool succeeded, enum lease_section refused,
                         uint32_t index, uint32_t count);
void model_result_encode(struct writer *w, const struct lease_op_result *result);

/* -------------------------------------------------------- inside the model */

/* A command that is being executed. */
struct model_step {
    struct model *m;
    const struct lease_command *command; /* NULL: of neither a session nor the keeper. */
    struct history_index index;
    uint64_t epoch;
    uint64_t wall_ms;
    uint64_t revision;  /* That of all its changes. */
    uint64_t session;   /* The session that sent the command; 0: none. */
    bool in_txn;        /* Directories that become unused are removed at the end. */
    struct bytes cause; /* The principal that causes changes of nodes. */
};

/* Whether the entry may take another step. */
static inline bool model_has_steps(const struct model *m)
{
    return m->version < LEASE_VERSION_STEPS || m->steps < lease_limits_steps(&m->limits);
}

static inline void model_enter_slot(struct model *m, uint64_t slot)
{
    m->steps = slot == m->steps_slot ? m->steps : 0;
    m->steps_slot = slot;
}

/* The parts of LEASE_CMD_CLEANUP, and whether a session still has claims or openers. */
void model_serve_queues(struct model_step *step);
void model_remove_closed_openers(struct model *m);
bool model_has_holdings(const struct model *m, uint64_t session);

/* Whether the command's principal has the right that it needs.  This is checked first, so a
 * refusal doesn't show whether the node exists. */
bool model_may_command(const struct model *m, const struct lease_command *c);
enum lease_rc model_set_acl(struct model_step *step, struct lease_stat *ret_stat);

/* Whether the holding exists on which a command of the session depends. */
bool model_guard_holds(const struct model *m, const struct lease_guard *guard,
                       uint64_t session);
enum lease_rc model_txn(struct model_step *step, struct model_outcome *outcome);

/* Executes a PUT, CREATE or DELETE, without the checks of rights and guards. */
enum lease_rc model_execute_file(struct model_step *step, struct lease_stat *ret_stat,
                                 bool *ret_created);

/* LEASE_OK if the step may create a node of this size at the path, with the directories that
 * are missing above it, or let a node grow. */
enum lease_rc model_allow_new(const struct model_step *step, struct bytes path, uint64_t bytes);
enum lease_rc model_allow_growth(struct model *m, const struct model_node *node, uint64_t new_size);
enum lease_rc model_set_quota(struct model_step *step);
void model_remove_quota(struct model *m, uint64_t instance);

/* The file was written by a command with this `ttl_ms`. */
void model_renew(struct model_node *node, uint64_t ttl_ms);
enum lease_rc model_node_old(struct model_step *step);
enum lease_rc model_advance_clock(struct model *m, uint64_t clock_ms);

/* The principal that owns what the step creates. */
struct bytes model_owner(const struct model_step *step);

struct model_node *model_find(const struct model *m, struct bytes path);
struct model_node *model_find_instance(const struct model *m, uint64_t instance);
struct bytes model_parent_path(struct bytes path);

/* The error if no directory can hold `path`.  The first component above it that is missing or
 * a file decides. */
enum lease_rc model_check_parents(const struct model *m, struct bytes path);

/* The same, but missing directories are no error if the step's command creates them. */
enum lease_rc model_check_way(const struct model_step *step, struct bytes path);
uint32_t model_missing_parents(const struct model *m, struct bytes path);
void model_make_parents(struct model_step *step, struct bytes path, bool implicit);

/* Makes an implicit directory permanent, and the implicit ones directly above it.  Does nothing
 * to other nodes. */
void model_make_permanent(struct model *m, struct model_node *node);

/* The error for a node that doesn't exist. */
enum lease_rc model_explain_missing(const struct model *m, struct bytes path);

/* Whether the node isn't the instance that a command requires. */
bool model_is_other(const struct model_node *node, uint64_t if_instance);

struct lease_stat model_stat(const struct model *m, const struct model_node *node);
void model_execute_step(struct model_step *step, const struct history_request *request,
                        struct history_result *ret_result);

/* Adds an event, and sets those of its fields that describe the node. */
void model_add_event(struct model_step *step, const struct model_node *node,
                     const struct lease_event *event);
struct model_node *model_make_node(struct model_step *step, struct bytes path,
                                   enum lease_kind kind, struct bytes content, bool ephemeral);

/* Writes the content, unless that exceeds a limit or a quota. */
enum lease_rc model_write(struct model_step *step, struct model_node *node, struct bytes content);

/* Also ends the node's claims and openers, and removes its parent if that is now unused. */
void model_remove_node(struct model_step *step, const struct model_node *node);

/* Removes the node if it is ephemeral or expired, and has no claims, openers or children. */
void model_remove_unused(struct model_step *step, uint64_t instance);

/* Claims.  model_claimed_by_others() is also true while any lock-delay runs, even one of
 * `session` itself. */
bool model_claimed_by_others(const struct model *m, uint64_t instance, uint64_t session);
bool model_held(const struct model *m, uint64_t instance);
struct model_claim *model_find_waiter(const struct model *m, uint64_t session,
                                      uint64_t request);
void model_end_wait(struct model_step *step, const struct model_claim *claim, enum lease_rc rc);
enum lease_rc model_acquire(struct model_step *step, struct model_outcome *outcome);
enum lease_rc model_release(struct model_step *step);
enum lease_rc model_end_timed_out_wait(struct model_step *step);
enum lease_rc model_end_lock_delay(struct model_step *step);

/* Openers. */
bool model_is_open(const struct model *m, uint64_t instance);
enum lease_rc model_open(struct model_step *step, struct model_outcome *outcome);
enum lease_rc model_close(struct model_step *step);
void model_close_node(struct model *m, uint64_t instance);
void model_close_session(struct model_step *step, uint64_t session);

/* End all claims and openers of a node that is about to be removed, or of a session. */
void model_end_node_uses(struct model_step *step, uint64_t instance);
void model_end_session_uses(struct model_step *step, uint64_t session, bool failed);

/* Stores the outcome of an acquire that waited. */
void model_settle(struct model_step *step, const struct model_claim *claim, enum lease_rc rc,
                  uint64_t token);

/* Forgets all but the first `count` outcomes of the session. */
void model_drop_outcomes(struct model *m, uint64_t session, uint32_t count);
void model_free_sessions(struct model *m);

#endif
