/* SPDX-License-Identifier: Apache-2.0
 *
 * plan.h -- the cell, the clients and the faults that a seed draws.
 *
 * This is swarm testing (Groce and others, ISSTA 2012).  With all faults at once a
 * cell would hardly ever make progress.  So each seed draws the size of the cell, the
 * quality of its network, disks and clocks, and a random subset of the faults.
 *
 * In two thirds of the seeds the faults end, and then the cell must recover (G18).
 * In the others they never end, and only safety is checked.
 */
#ifndef TESTS_SIM_WORLD_PLAN_H
#define TESTS_SIM_WORLD_PLAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lease/types.h"
#include "paxos/base/rng.h"

enum {
    PLAN_FOUNDERS_MAX = 5,
    PLAN_REPLICAS_MAX = 8, /* With those that are added later. */
    PLAN_CLIENTS_MAX = 8,
    AGENTS_MAX = 3,
    AGENT_TOOL = AGENTS_MAX, /* The index of an operator's tool, which connects as agents do. */
    PLAN_HEARTBEAT_MS = 100,
    PLAN_LEASE_MS = 500,
    PLAN_JITTER_MS_MIN = 50,
    PLAN_JITTER_MS_MAX = 150,
    PLAN_DISK_STALL_MS = 2000,
    PLAN_DRIFT_PPM = 10000,
};

/* The faults of the nemesis.  Soft leases are master leases that aren't firm. */
#define FAULT_MAP(X)                                                                           \
    X(FAULT_CUT, "cuts off a replica, or cuts random links in one or both directions")         \
    X(FAULT_CLOG, "holds back a replica's incoming or outgoing frames, then releases them")    \
    X(FAULT_RESET, "resets links, and loses all frames in flight")                             \
    X(FAULT_SLOW, "slows some links down in one direction")                                    \
    X(FAULT_GRAPH, "leaves only links that form a chain, a star or a ring, maybe one-way")     \
    X(FAULT_CRASH, "kills a replica, and restarts it after 0 ms to 5 s")                       \
    X(FAULT_CRASH_ALL, "kills all replicas, and restarts each at its own time")                \
    X(FAULT_PAUSE, "stops a process while its clock runs, then delivers all its events")       \
    X(FAULT_FREEZE, "stops a process and its clock, as when a virtual machine is paused")      \
    X(FAULT_STALL, "stalls a disk")                                                            \
    X(FAULT_HAND_OVER, "shuts a replica down cleanly")                                         \
    X(FAULT_COUP, "cuts off the master, and restarts all others at once")                      \
    X(FAULT_SUCCESSION, "cuts off or kills several masters in a row, each once it serves")     \
    X(FAULT_CLIENT_CUT, "cuts the connection between clients and a replica")                   \
    X(FAULT_DUMB, "delivers agents' requests to a replica, but holds back all its replies")    \
    X(FAULT_LOW_SPACE,                                                                         \
      "tells a replica that disk or memory are low; the cell must refuse growth")              \
    X(FAULT_BURST, "sends the master many writes at once, loses some frames, and may kill it") \
    X(FAULT_LATE_ACKS, "delays heartbeat answers to the master, cuts it off, then stops it")   \
    X(FAULT_USURP,                                                                             \
      "reports the living master as gone, while clients send requests to it and to "           \
      "its successor (soft leases only)")                                                      \
    X(FAULT_FALSE_GONE, "reports a living peer as gone (soft leases only)")                    \
    X(FAULT_CLOCK_JUMP, "moves a clock forward (wild clocks only)")                            \
    X(FAULT_ORPHAN, "cuts off the master from all but its clients, then stops the clients")    \
    X(FAULT_LATE_KEEPALIVES, "delays KeepAlives so that they reach a stopped master")          \
    X(FAULT_BYGONE,                                                                            \
      "stops the master but keeps its connections, while clients send many requests to "       \
      "its successor")

/* The faults of disks, in full mode only. */
#define DISK_FAULT_MAP(X)                                                                      \
    X(DISK_FAILS, "fails one of the next calls to a disk")                                     \
    X(DISK_CANT_SYNC, "fails one of the next syncs of a disk")                                 \
    X(DISK_CANT_READ, "fails one of the next reads of a disk")                                 \
    X(DISK_FULL, "fills up a disk for a while")                                                \
    X(DISK_FLIP, "flips a bit of a store")                                                     \
    X(DISK_MISPLACE, "overwrites a page of a store with another page")

enum disk_fault {
#define DISK_FAULT_ENUM(name, text) name,
    DISK_FAULT_MAP(DISK_FAULT_ENUM)
#undef DISK_FAULT_ENUM
        DISK_FAULTS
};

enum fault {
#define FAULT_ENUM(name, text) name,
    FAULT_MAP(FAULT_ENUM)
#undef FAULT_ENUM
        FAULTS
};

/* The one address of some clients; see cell/front.h. */
struct plan_front {
    uint32_t clients; /* Those behind it, by bit; 0: there is no front. */
    bool balances;    /* Round robin.  Otherwise it leads to one replica. */
    bool forwards;    /* It leads to listeners that forward.  Otherwise the clients must ask. */
    bool drops;       /* Connections to advertised addresses time out, and aren't refused. */
};

struct plan {
    uint32_t founders; /* 1, 3 or 5. */
    uint32_t replicas; /* With those that an operator may add. */
    uint32_t clients;
    bool firm; /* Whether master leases are firm (docs/reference/glossary.md). */

    bool wild;      /* Clocks exceed the drift that leases rely on.  Checks that need clocks
                     * are left out. */
    bool unbounded; /* The faults never end. */
    bool spoiled;   /* Faults go on in a minority of the replicas when the others heal. */

    /* The network between replicas.  Clients have the same delays. */
    uint32_t delay_us_min, delay_us_max;
    uint32_t loss_ppm, duplicate_ppm;
    uint32_t replay_us_max; /* Extra delay of a duplicate; 0: none. */
    uint32_t damage_ppm;    /* Frames with a flipped bit. */
    uint32_t misvote_ppm;   /* Votes whose checksum names another value. */
    bool reorder;           /* Each frame has a delay of its own. */
    bool outlive;           /* A restarted process may receive frames sent to the old one. */

    /* Disks. */
    uint32_t sync_us_min, sync_us_max;
    uint32_t slower_us[PLAN_REPLICAS_MAX]; /* Extra time of each sync. */

    /* Processes. */
    uint32_t turn_delay_us_max; /* For which the loop gathers events before a turn. */
    bool spurious_wakeups;      /* Loops also take turns without an event or timer. */
    bool tight;                 /* Queues and values have limits small enough to be reached. */
    bool unchecked;             /* The state is too large to check its invariants often. */
    int32_t rate_ppm[PLAN_REPLICAS_MAX];
    bool no_digests; /* Masters propose no periodic comparison of the replicas' states. */
    uint64_t clock_base_ms[PLAN_REPLICAS_MAX];
    uint64_t start_us[PLAN_REPLICAS_MAX]; /* When a founder starts for the first time. */

    /* The cell. */
    uint64_t round_base;       /* All ballots have higher rounds. */
    uint64_t log_bytes;        /* As in struct service_config. */
    bool log_suffices;         /* No replica may ever need a copy of the state. */
    uint32_t operate_every_us; /* How often the operator changes the members; 0: never. */
    uint64_t history_bytes;   /* Small enough that resumed watches meet gaps; 0: the default. */
    bool few_claims;          /* Low limits on claims, waiters and openers. */
    uint32_t steps;           /* Of an entry; so few that work is left over.  0: the default. */
    uint32_t keepalives_busy; /* KeepAlives a second that stretch leases; 0: never. */
    uint32_t cache_lease_ms;  /* 0: clients may not cache. */
    bool few_cached;          /* A low limit on cached names. */
    bool rights;              /* Agents change ACLs. */
    bool quotas;              /* An operator sets quotas. */
    uint32_t requests_per_second; /* The rate limit of each principal; 0: there is none. */
    bool first_admin;         /* The cell makes access lists before it serves. */
    bool ends_sessions;       /* An operator ends sessions. */
    bool orders;              /* Agents use ephemeral locks, `parents` and `replace`. */
    const char *operators;    /* Their ACL.  NULL: there is none, and no operator's tool runs. */

    /* The level of the founders' builds, and when each gets the newest one; 0: from the start.
     */
    uint32_t old_level;
    uint64_t upgrade_us[PLAN_FOUNDERS_MAX];

    /* Clients. */
    uint32_t think_us_max;
    uint32_t pipeline_max; /* Requests that a client has outstanding. */
    uint32_t timeout_us;
    uint32_t actors; /* Agents that follow a script; 0: a few agents that act at random. */
    struct plan_front front;
    bool nearby;     /* The operator adds read replicas, and agents list them before the voters. */
    bool tls;        /* Agents' connections begin with a handshake, which may be refused. */
    bool inquiries;  /* Agents ask for leaders and for the cell's health, and keep a log. */

    bool full;            /* Replicas use real stores. */
    uint32_t disk_faults; /* Set of enum disk_fault, by bit; in full mode only. */
    uint32_t disk_fault_every_us;

    uint32_t faults; /* Set of enum fault, by bit. */
    uint32_t fault_every_us;
    uint64_t lose_answer; /* Number of the reply to a session that gets lost; 0: none. */
};

enum plan_profile {
    PROFILE_SWARM, /* All that the seed draws. */
    PROFILE_CALM,  /* No faults. */
    PROFILE_LOSE,  /* No faults, but one reply to a session is lost with its connection.  The
                    * seed is the number of that reply. */
};

/* Draws the plan of a seed. */
void plan_draw(struct plan *plan, struct rng *rng, enum plan_profile profile);

/* Adds an operator, and replicas that it can add, to some plans.  Draws from a generator of its
 * own, so that the rest of the plan stays the same. */
void plan_draw_operator(struct plan *plan, uint64_t seed);

/* Makes one disk much slower than the others in some plans.  Has its own generator, too. */
void plan_draw_slow_disk(struct plan *plan, uint64_t seed);

/* Lets some cells begin with an older build or a first administrator, and have quotas.  The same.
 */
void plan_draw_upgrade(struct plan *plan, uint64_t seed);

/* Lets agents of some seeds use what needs PAXOS_LEVEL_EPHEMERAL.  Draws nothing. */
void plan_choose_orders(struct plan *plan, uint64_t seed);

/* Chooses whether agents meet a rate limit until the faults end. */
void plan_choose_rate_limit(struct plan *plan, uint64_t seed);

/* Chooses `tls` and `inquiries`.  Draws nothing. */
void plan_choose_clients(struct plan *plan, uint64_t seed);

/* Returns the front of a seed, which most seeds lack.  Has its own generator. */
struct plan_front plan_draw_front(uint64_t seed);

/* Returns a text that begins with a comma, or "". */
const char *plan_describe_front(const struct plan_front *front);

static inline bool plan_is_behind(const struct plan_front *front, uint32_t client)
{
    return (front->clients >> client & 1) != 0;
}

uint32_t plan_draw_steps(uint64_t seed);
struct lease_limits plan_limits(const struct plan *plan);

/* Writes one line of text, at most `size` bytes with the NUL. */
const char *plan_describe(const struct plan *plan, char *text, size_t size);

static inline bool plan_has(const struct plan *plan, enum fault fault)
{
    return (plan->faults >> fault & 1) != 0;
}

/* Reads by lease return the newest state only if clocks drift no more than allowed. */
static inline bool plan_reads_current(const struct plan *plan)
{
    return !plan->wild || !plan->firm;
}

static inline uint32_t plan_majority(const struct plan *plan)
{
    return plan->founders / 2 + 1;
}

#endif
