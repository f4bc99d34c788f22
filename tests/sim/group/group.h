/* SPDX-License-Identifier: Apache-2.0
 *
 * group.h -- the components of a simulated group of cells.
 *
 *     run.c       the random plan of a seed, and the phases of a run
 *     cells.c     an inner world for each cell, and a copy of the cell's newest state
 *     restore.c   backups, and the loss and restore of cells
 *     cuts.c      backups of the whole group
 *     given_up.c  masters read each other's maps; a cell that was given up comes back
 *     tcp.c       connections to the real gateways
 *     relays.c    the messages between the masters of different cells
 *     movers.c    operators, who run the real mover (the code that drives migrations)
 *     stewards.c  the real steward in each replica, and its connections to other cells
 *     faults.c    faults of cells, links, clients and movers, some timed to a protocol step
 *     large.c     the stalls that the move of a large directory causes
 *     users.h     client processes on the real engine, and their calls
 *     ledger.h    the reference model: the one namespace that the cells together must equal
 *     txns.h      transactions, in one cell or in several
 *     disasters.h runs without clients, in which cells are lost, restored and come back
 *     scaling.c   the measurement of throughput
 *     rounds.c    the measurements of cross-cell transactions
 */
#ifndef TESTS_SIM_GROUP_GROUP_H
#define TESTS_SIM_GROUP_GROUP_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "lease/group/group.h"
#include "lease/twophase/twophase.h"
#include "libclient/shared/wire/wire.h"
#include "lockd/mover/mover.h"
#include "tests/sim/cell/replica.h"
#include "tests/sim/world/run.h"

#define GROUP_NAME "g"

enum {
    CELLS_MAX = 8,
    CELL_REPLICAS_MAX = 3,
    NO_CELL = CELLS_MAX,
    USERS_MAX = 32,
    MOVERS_MAX = 3,
    CELL_STALLS = 8,
    SESSION_MS_MAX = 6000, /* The longest lease that a client requests. */
    CLOSED_MS = 8000, /* How long a restored cell grants no locks; longer than any lease. */
};

/* The parameters of one run: the group's size, the workloads and the faults. */
struct group_plan {
    uint32_t cells, users;
    uint32_t delay_us_min, delay_us_max; /* The range of message delays, in all networks. */
    uint32_t request_us;  /* Time for which a request keeps a replica's processor busy. */
    uint32_t names;       /* How many top-level names a measurement writes. */
    uint32_t outstanding; /* The pending writes of each client in a measurement. */
    uint32_t think_us_max;
    uint32_t operate_us_max; /* The longest pause between two commands of an operator. */
    uint32_t operators;
    /* The percentage of migrations during which a client sends a burst of requests to the
     * migrating name. */
    uint32_t burst_percent;
    /* The percentage of account choices that go to the two hot accounts. */
    uint32_t hot_percent;
    uint32_t storms;       /* How often all clients compete for the hot accounts. */
    uint32_t workloads;    /* Mask of the enabled workloads (enum work). */
    bool large_files; /* One directory is so large that its migration needs several pieces. */
    uint32_t magnification; /* For the first top-level name, or 0; see magnify.h. */
    struct plan_front front; /* Of each cell.  For its users all addresses lead there. */
    bool stewards;    /* Masters run their stewards, as if the cells trusted each other. */
    bool measuring;   /* The run skips the ledger's checks. */

    bool mover_faults; /* Movers are killed and stopped; orders are lost, late and repeated. */
    bool user_faults;  /* Clients are killed, stopped and cut off; connections break. */
    bool cell_faults;  /* Each cell has a nemesis, and whole cells go down. */
    bool link_faults;  /* Links between cells are cut, lose messages or reorder them. */
    bool ends_sessions; /* An operator ends sessions. */
    uint32_t losses;   /* How many cells may be lost. */
    uint32_t fault_every_us;
    /* The percentage of executed orders of a mover that trigger a fault. */
    uint32_t aimed_percent;
    uint32_t break_ppm; /* Replies per million that stall or are lost with their connection. */
    /* Replies per million during whose processing one of the client's allocations fails. */
    uint32_t starve_ppm;
    /* The percentage of messages between cells that are delivered again later. */
    uint32_t copied_percent;
    uint32_t aimed_steps; /* Mask of the steps of two-phase commit that can trigger a fault. */
    uint32_t aimed_step_percent; /* The percentage of those steps that do trigger one. */
};

enum cell_fate {
    CELL_ALIVE,
    CELL_LOST,     /* Its data is lost; it may be restored later. */
    CELL_GIVEN_UP, /* Lost, and removed from the map. */
};

/* An entry that takes long to apply. */
struct stall {
    uint64_t slot, for_us;
};

/* What large.c keeps for each replica.  A life is a value of replica_life(). */
struct cell_replica {
    struct cell *cell;
    bool warned;             /* The service has warned of a stall in the current entry. */
    uint64_t listening_life; /* The life in which it can do that. */
    uint64_t stalled_life, stalled_until_us;
};

struct cell {
    struct world world;
    struct group *group;
    uint32_t index;
    char name[8];
    char endpoints[CELL_REPLICAS_MAX * 8];
    char addresses[CELL_REPLICAS_MAX][8];
    uint64_t id; /* 0 until the cell is founded. */
    enum cell_fate fate;
    uint64_t lost_epoch; /* The last mastership before the cell was lost. */
    const struct op *copy; /* The write whose content its copy of the ACL has; see copies.c. */
    bool outside;       /* The cell isn't a member in the newest map. */
    uint64_t joined_us; /* When the cell last became a member. */

    /* A copy of the cell's state after the newest slot that any replica has applied. */
    struct lease_state *state;
    struct group_report report; /* The group report of `state`, without `data`. */
    uint8_t report_bytes[LEASE_GROUP_REPORT_MAX];
    uint64_t *digests; /* The digest of the state after each slot. */
    uint64_t digests_capacity;

    /* The latest backup: only the rows and their log position.  Slot 0 means that there is
     * none. */
    struct disk backup;
    bool backup_due; /* Take a backup at the end of the next slot. */

    /* These belong to large.c. */
    struct cell_replica replicas[CELL_REPLICAS_MAX];
    struct stall stalls[CELL_STALLS]; /* The latest ones, in a ring. */
    uint32_t stalls_count;
    bool has_large;
    bool must_stay_frozen; /* The mover of the frozen directory is alive, and has no faults. */
    uint64_t packed_epoch; /* The mastership in which the large directory was last packed. */
};

struct group {
    struct world world;
    struct group_plan plan;
    struct cell cells[CELLS_MAX];
    struct tcp *tcp;
    struct relays *relays;
    struct movers *movers;
    struct stewards *stewards;
    struct users *users;
    struct cuts *cuts;
    struct ledger *ledger;
    struct disasters *disasters;        /* NULL in other kinds of runs. */
    struct cell *at_address[CELLS_MAX]; /* The cell that answers at the addresses of each letter. */
    uint32_t losses;  /* How many cells have been lost so far. */
    uint32_t masters; /* How many masterships have begun, in all cells together. */
    /* When the last fault that faults.c has injected into a cell or link ends. */
    uint64_t faults_until_us;
    struct group_size large_size; /* Of the magnified directory. */
    uint32_t large_cancelled;     /* Its cancelled migrations while `rebalancing`. */
    bool rebalancing;             /* The first rebalance after the faults is running. */
    bool repaired;          /* A mover has finished after the faults. */
    bool settled;           /* No fault is active, and earlier faults have no more effects. */
};

static inline struct group *group_of(struct world *w)
{
    return (struct group *)(w->outer != NULL ? w->outer : w);
}

static inline struct bytes bytes_of_string(const char *text)
{
    return bytes_of(text, strlen(text));
}

static inline struct bytes text_of_string(const char *text)
{
    return (struct bytes){.chars = text, .size = strlen(text)};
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

/* One scenario: `set` fills in the plans of the group and of its cells, and `live` runs the
 * group. */
struct group_play {
    void (*set)(struct group *g, void *context);
    void (*live)(struct group *g, void *context);
    void *context;
};

void group_play(uint64_t seed, bool tracing, const struct group_play *play,
                struct run_result *ret_result);

void group_run_for(struct group *g, uint64_t for_us);

/* Runs the simulation until `missing` returns NULL.  If that takes more than `within_s`
 * seconds, fails with the text that `missing` returns. */
void group_run_until(struct group *g, const char *(*missing)(struct group *g),
                     uint32_t within_s);

/* ----------------------------------------------------------------- cells.c */

void cells_init(struct group *g); /* Call before setting the cells' plans. */
void cells_start(struct group *g);
void cells_stop(struct group *g);

/* Like world_step(), but for the outer world and all cells' worlds together. */
bool cells_step(struct group *g, uint64_t until_us);

/* Returns a new, empty state with the cell's limits. */
struct lease_state *cell_new_state(const struct cell *c);

/* Replaces the copy of the cell's state.  The cell takes ownership of `state`. */
void cell_set_state(struct cell *c, struct lease_state *state);

/* Returns a new state that is loaded from the rows of a disk.  The caller owns the state. */
struct lease_state *cell_load_state(struct cell *c, const struct disk *d);

void cell_crash_all(struct cell *c);

/* Gives the cell the addresses with this index, where it replaces any other cell. */
void cell_set_address(struct cell *c, uint32_t address);

/* Returns the cell to which an address or a list of addresses belongs.  Also stores the
 * replica's index, unless `ret_replica` is NULL. */
struct cell *cell_at(struct group *g, struct bytes address, uint32_t *ret_replica);

/* Returns the newest map that is in force in any living cell, or NULL if there is none. */
const struct group_map *cells_map(const struct group *g);

/* Returns a random living member of the group, or the first cell if there is none. */
struct cell *cells_any_member(struct group *g);

/* Checks the invariants of all states, and that all replicas could restart from their rows. */
void cells_check(struct group *g);

/* --------------------------------------------------------------- restore.c */

/* Call at the end of each slot.  Takes the cell's backup if one is due. */
void restore_slot_done(struct cell *c);

/* Replaces `ret_backup` by a backup of the cell's newest state. */
void restore_back_up(const struct cell *c, struct disk *ret_backup);

/* Makes the stopped cell a new one with this backup, and starts it.  `group_backup` is the id of
 * the group backup that it belongs to, or 0. */
void restore_from(struct cell *c, const struct disk *backup, uint64_t group_backup);

/* Destroys the cell's data, if the group can survive that now.  Most lost cells are restored
 * later. */
void restore_lose(struct cell *c);

/* ------------------------------------------------------------------ cuts.c */

/* In some runs, takes one backup of the group after the other, and checks each. */
void cuts_start(struct group *g);

/* For group_run_until(): no backup has succeeded since the first call.  Afterwards none is made. */
const char *cuts_missing(struct group *g);

/* -------------------------------------------------------------- given_up.c */

/* Lets a master read the maps of the other cells. */
void given_up_read_maps(struct world *w, struct replica *r);

/* Call after each command that a cell has applied. */
void given_up_applied(struct cell *c, const struct lease_command *command,
                      const struct lease_result *result);

/* Restarts the cells that were given up, with the disks that they had.  Call it without faults. */
void given_up_return(struct group *g);

/* For group_run_until(): a cell that came back hasn't noticed yet, or still has a holder. */
const char *given_up_unaware(struct group *g);

/* ------------------------------------------------------------------- tcp.c */

/* The callbacks of a connection's client side.  `who` and `what` are numbers that the client
 * has passed to tcp_dial(). */
struct tcp_client {
    /* Returns the time before which no data arrives in this direction, because the client is
     * stopped or cut off.  A past time means that data flows. */
    uint64_t (*blocked_until_us)(struct group *g, uint32_t who, uint32_t cell, bool to_client);
    void (*connected)(struct group *g, uint32_t who, uint64_t what);
    void (*received)(struct group *g, uint32_t who, uint64_t what, struct bytes data);
    void (*lost)(struct group *g, uint32_t who, uint64_t what, const char *why);
    bool uses_front; /* The plan's front applies to `who`. */
    const char *principal;
    unsigned actor; /* The actor in trace lines; `who` is added to it. */
};

void tcp_start(struct group *g);
void tcp_stop(struct group *g);

/* Starts connecting to a replica.  Returns the connection's number, which is at least 1. */
uint64_t tcp_dial(struct group *g, const struct tcp_client *client, uint32_t who, uint64_t what,
                  const struct cell *c, uint32_t replica);

/* Sends data, which arrives `late_us` later than usual.  May be called before the connection is
 * established. */
void tcp_send(struct group *g, uint64_t connection, struct bytes data, uint64_t late_us);

/* Closes a connection.  The client gets no more callbacks, but the data that it has sent still
 * arrives. */
void tcp_close(struct group *g, uint64_t connection);

void tcp_reply(struct world *w, struct replica *r, const struct service_reply *reply);
void tcp_event(struct world *w, struct replica *r, const struct service_event *event);

/* ---------------------------------------------------------------- relays.c */

enum relay_trouble { RELAY_CUT, RELAY_LOSSY, RELAY_SHUFFLED, RELAY_TROUBLES };

void relays_start(struct group *g);
void relays_stop(struct group *g);
void relays_send(struct world *w, struct replica *r, const struct service_relay *relay);

/* Returns whether a message from one cell to another would be lost now. */
bool relays_lose(const struct cell *from, const struct cell *to);

/* Cuts, degrades or reorders the link from one cell to another for a while, in that direction
 * only. */
void relays_trouble(const struct cell *from, const struct cell *to, enum relay_trouble trouble,
                    uint64_t for_us);

/* ---------------------------------------------------------------- movers.c */

void movers_start(struct group *g);
void movers_stop(struct group *g);

/* Starts the operators, who run one `lockctl group` command after the other until the faults
 * end. */
void movers_operate(struct group *g);

/* Runs one mover to its end, and fails the run unless the mover succeeds.  `cell` is for the
 * goals that need one. */
void movers_run_goal(struct group *g, enum mover_goal_kind kind, const struct cell *cell);
/* Like movers_run_goal(), for migrating one top-level name. */
void movers_move(struct group *g, const char *top, const struct cell *to);

/* Starts a mover with exactly this goal, which dies after it has sent `fatal_count` orders
 * `fatal_step`, unless that count is 0.  The second function returns its last message, and NULL if
 * it has succeeded. */
void movers_launch(struct group *g, const struct mover_goal *goal, enum group_step fatal_step,
                   uint32_t fatal_count);
const char *movers_failure(const struct group *g);

/* Creates the group if there is none; otherwise readmits a restored cell or removes a lost
 * one. */
void movers_repair(struct group *g);

/* Runs a mover that dies in the middle of a migration or map change, unless it ends first. */
void movers_abandon(struct group *g);

const char *movers_running(struct group *g);
/* If there are several operators, makes the last one start a command immediately. */
void movers_start_rival(struct group *g);
void movers_kill_one(struct group *g);
void movers_stop_one(struct group *g, uint64_t for_us);

/* Sends a request as an operator, and ignores the reply. */
void movers_send(struct group *g, struct cell *c, const struct wire_request *request);

/* -------------------------------------------------------------- stewards.c */

void stewards_start(struct group *g);
void stewards_stop(struct group *g);
void stewards_run(struct world *w, struct replica *r);
uint64_t stewards_wake_ms(struct world *w, struct replica *r);
void stewards_reply(struct world *w, struct replica *r, const struct service_reply *reply);

/* For group_run_until(): work is unfinished, although no operator is needed for it. */
const char *stewards_unfinished(struct group *g);

/* ---------------------------------------------------------------- faults.c */

void faults_start(struct group *g);
void faults_end(struct group *g);

/* Call when a cell has executed a mover's order.  May inject a fault or a burst of requests
 * right after it. */
void faults_aim(struct cell *c, const struct group_order *order);

/* Call when a cell sends a step of two-phase commit, or has applied one.  May inject a fault.
 * `peer` is another cell of the transaction, or NULL if unknown. */
void faults_aim_at_twophase(struct cell *c, struct cell *peer, enum twophase_step step,
                            bool is_applied);

/* Returns whether a cell may currently lack a majority or a master, or a link between cells may
 * be broken. */
bool faults_active(struct group *g);

/* ----------------------------------------------------------------- large.c */

struct applied;

uint32_t large_draw_factor(const struct group *g);
void large_start(struct group *g);
void large_state_replaced(struct cell *c);

/* The first lets the goal pause a directory for long enough.  The second may then aim it at the
 * large directory, and allow a pause that is just enough, or only the default. */
void large_allow(const struct group *g, struct mover_goal *goal);
void large_vary(struct group *g, struct mover_goal *goal);
/* Makes the large directory grow when a mover whose pause is just enough has learned its size. */
void large_reported(struct group *g, const struct mover_goal *goal,
                    const struct group_report *report);

void large_applied(const struct applied *a);
void large_before_turn(struct cell_replica *own, struct replica *r);
void large_entry_applied(struct cell_replica *own, uint64_t slot);
uint64_t large_stall_left_us(const struct cell *c, const struct replica *r);
uint32_t large_move_s(const struct group *g); /* How long one large move may take. */
const char *large_stalling(struct group *g); /* For group_run_until(). */

/* copies.c.  Call the first after each command; `order` is NULL unless the command is one.  The
 * second returns NULL if all members have the same ACL. */
void copies_applied(struct cell *c, const struct group_order *order);
const char *copies_unequal(struct group *g);
/* Changes the protection of an ACL at the root cell only, so that the masters must copy it. */
void copies_change_original(struct group *g);

#endif
