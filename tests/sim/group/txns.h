/* SPDX-License-Identifier: Apache-2.0
 *
 * txns.h -- the clients' transactions, in one cell or in several, and their checks.
 *
 * A transaction takes effect at one true time: when a cell applies its TXN command, or when its
 * coordinator applies DECIDE.  At that moment a model executes it on the ledger, and the cell's
 * outcome must equal the model's.  From then on the old versions of its nodes are superseded,
 * so no linearizable read may return them.  Each cell must make the model's changes when its
 * reservation ends, and the client must get the model's results.
 *
 *     txns.c             builds random transactions, starts them, and checks their answers
 *     bank.c             transfers and audits of accounts, whose sum is constant
 *     ledger_txns.c      the model
 *     ledger_twophase.c  tracks reservations and decisions, and limits their age
 */
#ifndef TESTS_SIM_GROUP_TXNS_H
#define TESTS_SIM_GROUP_TXNS_H

#include "tests/sim/group/users.h"

enum { TXN_TESTS_MAX = 8, TXN_STEPS_MAX = 8, TXN_PARENTS_MAX = 2 };

/* A condition of a transaction, or the guard of one of its operations. */
struct txn_test {
    enum lease_test test;
    struct node *node;    /* NULL for an operation without a guard. */
    uint64_t number;      /* A generation, an instance or a token. */
    struct bytes content; /* Borrowed from a version. */
    /* For LEASE_IF_HELD: the request names no token, and so refers to the session's own lock. */
    bool by_session;
};

/* One operation of a transaction. */
struct txn_step {
    enum operation method;
    /* NULL for a read of a nonexistent name that only carries the call's id. */
    struct node *node;
    bool directory, numbered;
    bool conditional;
    bool parents; /* Only in a transaction that deletes nothing. */
    /* The session had locked or opened the node, so the library may make a delete fail. */
    bool claimed;
    uint64_t if_generation;
    uint64_t ttl_ms;
    struct txn_test guard;
    char content[CONTENT_SIZE];
    int64_t amount; /* The change to the balance of an account. */
};

struct txn_list {
    struct txn_step steps[TXN_STEPS_MAX];
    uint32_t count;
};

struct txn_result {
    struct node *node;
    /* The node after the operation.  The content is borrowed from a version or an operation. */
    struct version after;
    bool created;
    bool adopted; /* It has created a directory where an implicit one was, and so no version. */
    /* The missing directories that the operation creates, from the top. */
    struct node *parents[TXN_PARENTS_MAX];
    uint32_t parents_count;
    uint32_t version; /* The index of the version that the operation reads or creates. */
};

struct txn {
    struct op *op;
    uint32_t process;
    struct txn_test tests[TXN_TESTS_MAX];
    uint32_t tests_count;
    struct txn_list then, otherwise;
    uint32_t tops; /* Mask of the transaction's top-level names. */
    bool audits;
    bool in_group; /* The group existed when the transaction began. */
    bool plain;    /* The only operation is sent as a plain call. */

    /* The latest outcome that a cell has decided. */
    bool succeeded;
    enum lease_section refused;
    uint32_t refused_index;
    struct txn_result results[TXN_STEPS_MAX];
    int64_t total; /* The sum of all accounts at that time. */
    uint32_t written_tops;
    /* Mask of the top-level names whose cells were lost between vote and decision. */
    uint32_t lost_tops;
};

static inline const struct txn_list *txn_executed(const struct txn *t)
{
    return t->succeeded ? &t->then : &t->otherwise;
}

/* ------------------------------------------------------------------ txns.c */

/* Creates an empty transaction and its call, which owns it.  `seat` may be NULL. */
struct txn *txn_new(struct user *u, struct seat *seat, const char *what);
void txn_add_test(struct txn *t, struct txn_test test);
struct txn_step *txn_add_step(struct txn *t, struct txn_list *list, enum operation method,
                              struct node *n);

/* Sometimes makes the transaction depend on a lock under any top-level name. */
void txn_add_lock(struct txn *t);
void txn_begin(struct txn *t);

void txns_act(struct user *u, struct seat *seat);

/* Returns the transaction to which the encoded body of a command or share belongs, or NULL if
 * the body doesn't contain the call's id. */
struct txn *txn_of_body(struct group *g, struct bytes body);

/* ------------------------------------------------------------------ bank.c */

struct node *bank_any_account(struct group *g);
void bank_act(struct user *u, struct seat *seat);

/* Makes all clients use the same two accounts continuously for this long. */
void bank_storm(struct group *g, uint64_t for_us);

/* Call before the ledger adds a version that a restore has brought back. */
void bank_restored(struct group *g, const struct node *n, struct bytes content);

void bank_check_audit(const struct txn *t, const struct lockd_answer *answer);
void bank_check_total(struct group *g);

/* Returns the sum of the accounts that are stored in one state. */
int64_t bank_sum(struct group *g, const struct lease_state *l);

/* ----------------------------------------------------------- ledger_txns.c */

/* The outcome of a transaction, as a cell has decided it. */
struct txn_outcome {
    enum lease_rc rc;
    struct bytes results;
    uint64_t since_us; /* The conditions were tested at this time or later. */
};

/* Compares a cell's outcome with the model, and records it.  With LEASE_OK, the transaction
 * takes effect now. */
void txn_judge(struct txn *t, const struct txn_outcome *outcome);

/* Checks that the cell has just executed the transaction's operations under the top-level names
 * in the mask `tops`, and adds their versions to the ledger. */
void txn_take_effect(const struct applied *a, struct txn *t, uint32_t tops);

/* Records that the loss of a cell has destroyed the transaction's writes under the top-level
 * names in the mask `tops`. */
void txn_drop(struct txn *t, uint32_t tops);

/* ---------------------------------------------------------- ledger_twophase.c */

void shares_start(struct group *g);
void shares_stop(struct group *g);

/* Tracks the reservations and decisions after a command.  Call before the ledger compares its
 * nodes with the cell. */
void shares_applied(const struct applied *a);

void shares_cell_lost(const struct cell *c);
void shares_cell_restored(const struct cell *c);

/* Returns whether any cell currently has a reservation that names this node. */
bool shares_reserve(const struct group *g, const struct node *n);
bool shares_reserve_since(const struct group *g, const struct node *n, uint64_t since_us);

/* Call when a RELEASE ends a holding.  A transaction that has reserved the node may then commit
 * only with the shares that it has reserved so far. */
void shares_released(const struct group *g, const struct node *n);

/* Returns a text if any cell still has a reservation or a decision, otherwise NULL. */
const char *shares_left(struct group *g);

#endif
