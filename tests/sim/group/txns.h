/* SPDX-License-Identifier: Apache-2.0
 *
 * txns.h -- the clients' transactions, in one cell or in several, and their checks.
 *
 * A transaction takes effect at one true time: when a cell applies its TXN, or when its home
 * applies DECIDE.  At that moment a model executes it on the ledger, and the cell's outcome
 * must equal the model's.  From then on its nodes' old versions are superseded, so no
 * linearizable read may return them.  Each cell must make the model's changes when its
 * reservation ends, and the client must get the model's results.
 *
 *     txns.c          builds random transactions, begins them, and checks their answers
 *     bank.c          transfers and audits of accounts, whose sum is constant
 *     ledger_txns.c   the model
 *     ledger_twophase.c  follows reservations and decisions, and limits their age
 */
#ifndef TESTS_SIM_GROUP_TXNS_H
#define TESTS_SIM_GROUP_TXNS_H

#include "tests/sim/group/users.h"

enum { TXN_TESTS_MAX = 8, TXN_STEPS_MAX = 8 };

/* A condition, or the guard of a step. */
struct txn_test {
    enum wire_test test;
    struct node *node;    /* NULL: there is no guard. */
    uint64_t number;      /* A generation, an instance or a token. */
    struct bytes content; /* Borrowed from a version. */
    bool by_session;      /* WIRE_IF_HELD: the token is not sent. */
};

/* An operation. */
struct txn_step {
    enum operation method;
    struct node *node; /* NULL: it reads a missing name that has the call's id. */
    bool directory, numbered;
    bool conditional;
    bool claimed; /* The session had a hold of the node, so the library may spoil a delete. */
    uint64_t if_generation;
    uint64_t ttl_ms;
    struct txn_test guard;
    char content[CONTENT_SIZE];
    int64_t amount; /* By which it changes the balance of an account. */
};

struct txn_list {
    struct txn_step steps[TXN_STEPS_MAX];
    uint32_t count;
};

struct txn_result {
    struct node *node;
    struct version after; /* Its content is borrowed from a version or a step. */
    bool created;
    uint32_t version; /* The index of the one that it reads or makes. */
};

struct txn {
    struct op *op;
    uint32_t process;
    struct txn_test tests[TXN_TESTS_MAX];
    uint32_t tests_count;
    struct txn_list then, otherwise;
    uint32_t tops; /* Set of its top-level names, by bit. */
    bool audits;
    bool in_group; /* The group existed when it began. */
    bool plain;    /* Its only step is sent as a call of its own. */

    /* The latest outcome at a cell. */
    bool succeeded;
    enum lease_section refused;
    uint32_t refused_place;
    struct txn_result results[TXN_STEPS_MAX];
    int64_t total; /* Of all accounts at that time. */
    uint32_t written_tops;
    uint32_t lost_tops; /* Those whose cells were lost between vote and decision. */
};

static inline const struct txn_list *txn_executed(const struct txn *t)
{
    return t->succeeded ? &t->then : &t->otherwise;
}

/* ------------------------------------------------------------------ txns.c */

/* `seat` may be NULL.  The call owns the result. */
struct txn *txn_new(struct user *u, struct seat *seat, const char *what);
void txn_add_test(struct txn *t, struct txn_test test);
struct txn_step *txn_add_step(struct txn *t, struct txn_list *list, enum operation method,
                              struct node *n);

/* At times, makes the transaction depend on a lock of any top-level name. */
void txn_add_lock(struct txn *t);
void txn_begin(struct txn *t);

void txns_act(struct user *u, struct seat *seat);

/* The transaction that these parts of a command or share belong to.  NULL: they don't show it.
 */
struct txn *txn_of_parts(struct group *g, struct bytes parts);

/* ------------------------------------------------------------------ bank.c */

struct node *bank_any_account(struct group *g);
void bank_act(struct user *u, struct seat *seat);

/* All clients use the same two accounts without a break, for so long. */
void bank_storm(struct group *g, uint64_t for_us);

/* Call before the ledger adds a version that a restore has brought back. */
void bank_restored(struct group *g, const struct node *n, struct bytes content);

void bank_check_audit(const struct txn *t, const struct lockd_answer *answer);
void bank_check_total(struct group *g);

/* ----------------------------------------------------------- ledger_txns.c */

/* What a cell has decided. */
struct txn_outcome {
    enum lease_rc rc;
    struct bytes results;
    uint64_t since_us; /* The conditions were tested at this time or later. */
};

/* Compares the outcome with the model, and notes it.  With LEASE_OK, the transaction takes
 * effect now. */
void txn_judge(struct txn *t, const struct txn_outcome *outcome);

/* The cell must just have executed the steps that concern this set of top-level names. */
void txn_take_effect(const struct applied *a, struct txn *t, uint32_t tops);

/* The loss of a cell has destroyed these steps. */
void txn_drop(struct txn *t, uint32_t tops);

/* ---------------------------------------------------------- ledger_twophase.c */

void shares_start(struct group *g);
void shares_stop(struct group *g);

/* Call before the ledger compares its nodes with the cell. */
void shares_applied(const struct applied *a);

void shares_cell_lost(const struct cell *c);
void shares_cell_restored(const struct cell *c);

/* Does a share that is reserved now name this node? */
bool shares_reserve(const struct group *g, const struct node *n);

/* NULL if no cell has a reservation or a decision. */
const char *shares_left(struct group *g);

#endif
