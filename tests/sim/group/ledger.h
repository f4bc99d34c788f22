/* SPDX-License-Identifier: Apache-2.0
 *
 * ledger.h -- the one namespace that the cells of a group must amount to.
 *
 * The ledger has every version of every node, and every holding of every lock, with true times.
 * After each command it compares itself with the cell that serves a name.  A difference must be
 * one that the command explains, and becomes a new version.  An order explains none, so a move
 * must preserve everything.  Answers to clients are then checked against the versions.
 *
 * The ledger reads the cells' states, but shares no deciding code with them.
 *
 *     ledger.c        nodes
 *     ledger_locks.c  locks
 *     ledger_moves.c  which cell has a name, and what a restore may lose
 *
 * txns.h has its parts for transactions.
 */
#ifndef TESTS_SIM_GROUP_LEDGER_H
#define TESTS_SIM_GROUP_LEDGER_H

#include "tests/sim/group/group.h"

enum {
    TOPS = 8,
    TOP_DIRECTORIES = 3, /* The first tops.  They stay, and have all kinds of nodes. */
    TOP_SMALL = 3,       /* A directory that comes and goes. */
    TOP_FILE = 4,
    TOP_LOCK = 5,
    TOP_EPHEMERAL = 6,
    TOP_ACCOUNT = 7,
    PATH_SIZE = 48,
    WATCHES_MAX = 16, /* Of all clients. */
};

struct version {
    uint64_t at_us;
    bool exists;
    struct lease_stat stat;
    struct bytes content; /* Owned. */
    uint64_t ttl_ms;
    uint64_t superseded_us; /* When a transaction that changes it was decided; 0: none was. */
    bool fleeting;          /* The same transaction has made the next version. */
};

struct holding {
    uint32_t process; /* The number in the label of the holder's session. */
    uint64_t token, handle;
    enum lease_mode mode;
    uint32_t places, delay_ms;
    uint64_t from_us, until_us; /* WORLD_NEVER: it lasts. */
    uint64_t closed_until_us;   /* The holder failed, and its lock-delay runs so long. */
    uint32_t moves;
    bool seen;
};

struct node {
    struct top *top;
    char path[PATH_SIZE];
    struct version *versions; /* In the first one it doesn't exist. */
    uint32_t versions_count;
    struct holding *holdings;
    uint32_t holdings_count;
    uint32_t holdings_over; /* So many of the first have ended, with their lock-delays. */
    uint64_t highest_token, highest_instance;
    uint64_t lock_generation, quota_nodes, used_nodes;
    uint64_t quota_us; /* When the quota last changed. */
    uint32_t waiters;
    bool halved;         /* The loss of a cell has destroyed a committed write of it. */
    bool locked, denied; /* The lock is held or delayed.  Clients may not write the node. */
    uint64_t unlocked_us, allowed_us; /* When these last ended. */
    bool seen;

    /* Indices of versions, for the checks of clients. */
    uint32_t known[USERS_MAX];  /* The newest that the process has received. */
    uint32_t told[WATCHES_MAX]; /* The newest that the watch has reported. */
};

struct top {
    char name[8];
    struct node **nodes; /* The first is the top-level node itself. */
    uint32_t nodes_count;
    uint32_t cell;      /* That serves it, or did last. */
    uint32_t had;       /* Set of cells, by bit. */
    uint64_t moved_us;  /* When it last arrived. */
    uint64_t paused_us; /* Since when it is frozen or on its way; 0: it isn't. */

    bool in_doubt;    /* Its cell is lost, and no other serves it yet. */
    bool must_return; /* In doubt, but a copy has survived. */
    bool may_return;  /* Even if it is deleted, a restore may bring a copy back. */
    uint64_t lost_us; /* When it was last in doubt. */
};

struct ledger {
    struct top tops[TOPS];
    struct twophase *twophase;
    uint64_t voted_us; /* When the share that was executed last had been reserved. */
    int64_t total;     /* Of all accounts, with all decided transfers. */
};

/* A command that a cell has just applied. */
struct applied {
    struct cell *cell;
    const struct lease_at *at;
    const struct lease_command *command;
    const struct lease_result *result;
    const struct group_order *order;   /* NULL: it is none. */
    const struct twophase_message *step;   /* The same. */
    const struct group_report *before; /* Its names are not valid. */
};

void ledger_start(struct group *g);
void ledger_stop(struct group *g);

void ledger_applied(const struct applied *a);

/* Call after a cell was lost, and after it got its restored state. */
void ledger_cell_lost(struct cell *c);
void ledger_cell_restored(struct cell *c);

/* NULL if each name is in the cell where the map places it, and no move or change is left. */
const char *ledger_out_of_place(struct group *g);

struct top *ledger_any_top(struct group *g);

/* Adds the node if it is new.  The result is valid as long as the ledger. */
struct node *ledger_node(struct group *g, struct bytes path);

/* The node's top-level name as a member of a set; nothing for NULL. */
static inline uint32_t ledger_top_bit(const struct group *g, const struct node *n)
{
    return n == NULL ? 0 : 1U << (n->top - g->ledger->tops);
}

static inline const struct version *node_now(const struct node *n)
{
    return &n->versions[n->versions_count - 1];
}

/* When the next version took this one's place. */
static inline uint64_t version_until_us(const struct node *n, uint32_t at)
{
    return at + 1 < n->versions_count ? n->versions[at + 1].at_us : WORLD_NEVER;
}

/* Was the lock held under this token at any time since then, and at all times since then? */
bool node_was_held(const struct node *n, uint64_t token, uint64_t since_us);
bool node_stayed_held(const struct node *n, uint64_t token, uint64_t since_us);

bool node_is_held_by(const struct node *n, uint64_t token, uint32_t process);
uint32_t node_holders(const struct node *n);

/* ------------------------------------------------- within the ledger's files */

/* Compares a name with the cell that serves it.  `restored`: it may be in any earlier state. */
void ledger_compare(const struct applied *a, struct top *t, bool restored);
void ledger_compare_lock(const struct applied *a, struct node *n, bool restored);

/* Copies the content. */
void ledger_add_version(const struct applied *a, struct node *n, struct version version);

#endif
