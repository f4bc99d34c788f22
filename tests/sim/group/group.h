/* SPDX-License-Identifier: Apache-2.0
 *
 * group.h -- the parts of a simulated group.
 *
 *     run.c       what a seed draws, and its phases
 *     cells.c     an inner world for each cell, and a copy of the cell's newest state
 *     restore.c   backups, and cells that are lost
 *     tcp.c       connections to the real gateways
 *     relays.c    the messages between the masters of different cells
 *     movers.c    operators, who run the real mover
 *     faults.c    faults of cells, links, clients and movers, some aimed at a step
 *     users.h     client processes on the real engine, and their calls
 *     ledger.h    the one namespace that the cells must amount to
 *     txns.h      transactions, in one cell or in several
 *     scaling.c   the measurement of throughput
 *     rounds.c    the measurements of transactions between cells
 */
#ifndef TESTS_SIM_GROUP_GROUP_H
#define TESTS_SIM_GROUP_GROUP_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "lease/group/group.h"
#include "lease/twophase/twophase.h"
#include "libclient/shared/wire/wire.h"
#include "tests/sim/cell/replica.h"
#include "tests/sim/world/run.h"
#include "tools/lockctl/group/mover/mover.h"

#define GROUP_NAME "g"

enum {
    CELLS_MAX = 8,
    CELL_REPLICAS_MAX = 3,
    NO_CELL = CELLS_MAX,
    USERS_MAX = 32,
    MOVERS_MAX = 3,
    SESSION_MS_MAX = 6000, /* The longest lease that a client requests. */
    CLOSED_MS = 8000,      /* For a restore: longer than any lease. */
};

struct group_plan {
    uint32_t cells, users;
    uint32_t delay_us_min, delay_us_max; /* Of all networks. */
    uint32_t request_us;  /* Time for which a request keeps a replica's processor busy. */
    uint32_t names;       /* Top-level names that a measurement writes. */
    uint32_t outstanding; /* Writes of each of its clients. */
    uint32_t think_us_max;
    uint32_t operate_us_max; /* Between two commands of an operator. */
    uint32_t operators;
    uint32_t rush_percent; /* Of the moves, so many meet a client that is very busy. */
    uint32_t hot_percent;  /* Of the accounts that clients choose, so many are the hot ones. */
    uint32_t storms;       /* How often all clients compete for the hot accounts. */
    uint32_t workloads;    /* Set of enum work, by bit. */
    bool ballast;          /* One directory is too large for one piece. */
    bool measuring;        /* There is no ledger. */

    bool mover_faults; /* Movers are killed and stopped; orders are lost, late and repeated. */
    bool user_faults;  /* Clients are killed, stopped and cut off; connections break. */
    bool cell_faults;  /* Each cell has a nemesis, and whole cells go down. */
    bool link_faults;  /* Links between cells are cut, lose messages or reorder them. */
    bool ends_sessions; /* An operator ends sessions. */
    uint32_t losses;   /* How many cells may be lost. */
    uint32_t fault_every_us;
    uint32_t aimed_percent;  /* Of the orders that a cell executes, so many trigger a fault. */
    uint32_t break_ppm;      /* Of replies, so many are lost with their connection. */
    uint32_t starve_ppm;     /* While a client processes so many, an allocation fails. */
    uint32_t copied_percent; /* Of the messages between cells, so many arrive again later. */
    uint32_t aimed_steps;    /* Set of the steps of a span that trigger faults, by bit ... */
    uint32_t aimed_step_percent; /* ... in so many cases. */
};

enum cell_fate {
    CELL_ALIVE,
    CELL_LOST,     /* Until it is restored, or for ever. */
    CELL_GIVEN_UP, /* Lost, and removed from the map. */
};

struct cell {
    struct world world;
    struct group *group;
    uint32_t index;
    char name[8];
    char endpoints[CELL_REPLICAS_MAX * 8];
    char addresses[CELL_REPLICAS_MAX][8];
    uint64_t id; /* 0 until it is founded. */
    enum cell_fate fate;
    bool outside;       /* It is no member of the newest map. */
    uint64_t joined_us; /* When that last ended. */

    struct lease_state *state;  /* After the newest slot that any replica has applied. */
    struct group_report report; /* Of that state, without `data`. */
    uint8_t report_bytes[LEASE_GROUP_REPORT_MAX];
    uint64_t *digests; /* By slot. */
    uint64_t digests_capacity;

    struct disk backup; /* Only rows and their position; slot 0: there is none. */
    bool backup_due;    /* At the end of the next slot. */
};

struct group {
    struct world world;
    struct group_plan plan;
    struct cell cells[CELLS_MAX];
    struct tcp *tcp;
    struct relays *relays;
    struct movers *movers;
    struct users *users;
    struct ledger *ledger;
    uint32_t losses;        /* So far. */
    uint32_t masters;       /* Of all cells together. */
    uint64_t hurt_until_us; /* When the last fault of faults.c ends for cells and links. */
    bool repaired;          /* A mover has finished after the faults. */
    bool settled;           /* There are no faults, and no effects of earlier ones. */
};

static inline struct group *group_of(struct world *w)
{
    return (struct group *)(w->outer != NULL ? w->outer : w);
}

static inline struct bytes bytes_of_string(const char *text)
{
    return bytes_of(text, strlen(text));
}

static inline struct wire_text text_of_string(const char *text)
{
    return (struct wire_text){.data = text, .size = strlen(text)};
}

static inline uint64_t draw_below(struct group *g, uint64_t bound)
{
    return rng_below(&g->world.chance, bound);
}

static inline uint64_t draw_between(struct group *g, uint64_t low, uint64_t high)
{
    return rng_between(&g->world.chance, low, high);
}

static inline bool draw_percent(struct group *g, uint32_t percent)
{
    return chance_percent(&g->world.chance, percent);
}

static inline void group_after(struct group *g, uint64_t delay_us, struct event event)
{
    world_at(&g->world, g->world.now_us + delay_us, event);
}

/* ------------------------------------------------------------------- run.c */

/* `set` fills in the plans of the group and of its cells.  `live` runs the group. */
struct group_play {
    void (*set)(struct group *g, void *context);
    void (*live)(struct group *g, void *context);
    void *context;
};

void group_play(uint64_t seed, bool tracing, const struct group_play *play,
                struct run_result *ret_result);

void group_run_for(struct group *g, uint64_t for_us);

/* Runs events until `missing` returns NULL.  After `within_s`, fails with the text it returns.
 */
void group_run_until(struct group *g, const char *(*missing)(struct group *g),
                     uint32_t within_s);

/* ----------------------------------------------------------------- cells.c */

void cells_init(struct group *g); /* Then the cells' plans can be set. */
void cells_start(struct group *g);
void cells_stop(struct group *g);

/* As world_step(), for the outer world and all inner ones. */
bool cells_step(struct group *g, uint64_t until_us);

/* An empty state with the cell's limits. */
struct lease_state *cell_new_state(const struct cell *c);

/* The cell continues from this state, which it then owns. */
void cell_set_state(struct cell *c, struct lease_state *state);

/* Loads the rows of a disk.  The caller owns the state. */
struct lease_state *cell_load_state(struct cell *c, const struct disk *d);

void cell_crash_all(struct cell *c);

/* The cell of an address, or of a list of them; and the replica's index, unless NULL. */
struct cell *cell_at(struct group *g, struct bytes address, uint32_t *ret_replica);

/* The newest map that is in force in a living cell; NULL: there is none. */
const struct group_map *cells_map(const struct group *g);

/* A random living member; the first cell if there is none. */
struct cell *cells_any_member(struct group *g);

/* Checks the invariants of all states, and that all replicas could restart from their rows. */
void cells_check(struct group *g);

/* --------------------------------------------------------------- restore.c */

/* Call at the end of each slot. */
void restore_slot_done(struct cell *c);

/* Loses the cell, if the group can do without it now.  Most are restored later. */
void restore_lose(struct cell *c);

/* ------------------------------------------------------------------- tcp.c */

/* The client's side of a connection.  `who` and `what` are the client's own numbers. */
struct tcp_client {
    /* Nothing arrives before this time, because the client is stopped or cut off; else 0. */
    uint64_t (*blocked_until_us)(struct group *g, uint32_t who, uint32_t cell, bool to_client);
    void (*connected)(struct group *g, uint32_t who, uint64_t what);
    void (*received)(struct group *g, uint32_t who, uint64_t what, struct wire_text data);
    void (*lost)(struct group *g, uint32_t who, uint64_t what, const char *why);
    const char *principal;
    unsigned actor; /* For the trace; `who` is added. */
};

void tcp_start(struct group *g);
void tcp_stop(struct group *g);

/* Returns the connection's number, from 1. */
uint64_t tcp_dial(struct group *g, const struct tcp_client *client, uint32_t who, uint64_t what,
                  const struct cell *c, uint32_t replica);

/* May also be called before the connection is made.  The data arrives `late_us` late. */
void tcp_send(struct group *g, uint64_t connection, struct wire_text data, uint64_t late_us);

/* The client gets no more callbacks.  What it has sent still arrives. */
void tcp_close(struct group *g, uint64_t connection);

void tcp_reply(struct world *w, struct replica *r, const struct service_reply *reply);
void tcp_event(struct world *w, struct replica *r, const struct service_event *event);

/* ---------------------------------------------------------------- relays.c */

enum relay_trouble { RELAY_CUT, RELAY_LOSSY, RELAY_SHUFFLED, RELAY_TROUBLES };

void relays_start(struct group *g);
void relays_stop(struct group *g);
void relays_send(struct world *w, struct replica *r, const struct service_relay *relay);

/* Affects one direction only. */
void relays_trouble(const struct cell *from, const struct cell *to, enum relay_trouble trouble,
                    uint64_t for_us);

/* ---------------------------------------------------------------- movers.c */

void movers_start(struct group *g);
void movers_stop(struct group *g);

/* Operators run one command after the other, until the faults end. */
void movers_operate(struct group *g);

/* Runs one mover to its end, and fails unless it succeeds.  `cell` is for the aims that need
 * one. */
void movers_achieve(struct group *g, enum mover_goal_kind aim, const struct cell *cell);
void movers_move(struct group *g, const char *top, const struct cell *to); /* The same. */

/* Makes the group if there is none, and readmits or removes a lost cell. */
void movers_repair(struct group *g);

const char *movers_running(struct group *g);
void movers_intrude(struct group *g); /* The last of several operators begins at once. */
void movers_kill_one(struct group *g);
void movers_stop_one(struct group *g, uint64_t for_us);

/* Sends a request as an operator, and ignores the reply. */
void movers_send(struct group *g, struct cell *c, const struct wire_request *request);

/* ---------------------------------------------------------------- faults.c */

void faults_start(struct group *g);
void faults_end(struct group *g);

/* Call when a cell has executed an order. */
void faults_aim(struct cell *c, const struct group_order *order);

/* Call when a cell sends a step of a span, or has applied one.  `peer` is another cell of the
 * span; NULL: it isn't known. */
void faults_aim_at_twophase(struct cell *c, struct cell *peer, enum twophase_step step,
                            bool is_applied);

/* May a cell lack a majority or a master now, or a link between cells not work? */
bool faults_last(struct group *g);

#endif
