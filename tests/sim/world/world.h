/* SPDX-License-Identifier: Apache-2.0
 *
 * world.h -- virtual time, and everything that lives in it.
 *
 * One seed is one world: a heap of events, a true time in microseconds, and its
 * own random generators.  A world takes no input from the machine it runs on, so
 * the same seed gives the same world, event by event.
 *
 *     plan      what the seed draws: how many replicas, which faults
 *     nemesis   injects the faults
 *     net       frames between replicas
 *     disk      what a replica stores, and what of it survives a crash
 *     replica   the daemon's loop around the real service
 *     workload  clients without sessions, and the history of their requests
 *     agents    clients with sessions and locks, on the real client engine
 *     links     the agents' connections, each to a real gateway
 *     operator  adds and removes members
 *     audit     the checks that run at every step
 *     probes    clients that measure latencies, in worlds without faults
 *     run       the phases of a world
 *
 * A group of cells (group/) has one world for its clients, and an inner world for each cell.
 * An inner world has only a plan, a nemesis, a net and replicas with their disks.  ZooKeeper's
 * clients (zookeeper/) share a world with only these parts.
 *
 * To extend the simulator:
 *
 *     a fault            add a row to FAULT_MAP in plan.h, and a function in faults/
 *     a check            call world_fail(), and list the name in checks/audit.h
 *     a rare situation   add a row to sometimes.h, and call sometimes() where it occurs
 *     a scenario         add it to experiments/sweep_scenarios.c
 *     a kind of pile     add a row to piles/kinds.c
 *     a seed to keep     add a row to `seed_cases` in cases.c
 *
 * Each random draw changes all later draws of the same generator, and so every seed.  Give a new
 * part a generator of its own, as plan_draw_operator() does.
 *
 * These cases aren't simulated, and are left to other tests:
 *
 *     a founder lost for good during founding   tests/process/replicas/test_founding.py
 *     old copies of real stores                 tests/process/replicas/test_old_copy.py
 *     lost files, a damaged end of the WAL      tests/unit/lockd/store/test_loss.c, test_damage.c
 *     failed allocations in a replica           not tested, because they end the replica
 */
#ifndef TESTS_SIM_WORLD_WORLD_H
#define TESTS_SIM_WORLD_WORLD_H

#include <setjmp.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "paxos/base/rng.h"
#include "tests/sim/world/plan.h"

#define WORLD_NEVER UINT64_MAX
#define WORLD_MS UINT64_C(1000)
#define WORLD_SECOND UINT64_C(1000000)

struct world;

/* `run` is called at `at_us`.  It defines what `data`, `a` and `b` mean, and owns `data`. */
struct event {
    uint64_t at_us;
    uint64_t order; /* Events of the same time run in the order in which they were added. */
    void (*run)(struct world *w, const struct event *event);
    void *data;
    uint64_t a, b;
};

struct replica;
struct service_config;
struct service_event;
struct service_relay;
struct service_reply;
struct zookeeper_output;

/* What connects the replicas to the clients of a group, or to ZooKeeper's.  A hook that is never
 * needed may be NULL. */
struct world_hooks {
    void (*configure)(struct world *w, struct service_config *config); /* At each start. */
    void (*reply)(struct world *w, struct replica *r, const struct service_reply *reply);
    void (*event)(struct world *w, struct replica *r, const struct service_event *event);
    void (*relay)(struct world *w, struct replica *r, const struct service_relay *relay);
    void (*read_maps)(struct world *w, struct replica *r);
    void (*zookeeper)(struct world *w, struct replica *r, const struct zookeeper_output *output);
    /* Called before and after each turn of a replica.  The second returns when to take the next. */
    void (*before_turn)(struct world *w, struct replica *r);
    uint64_t (*wake_ms)(struct world *w, struct replica *r);
};

enum { WORLD_FAILURE_MAX = 768 };

struct world {
    uint64_t seed;
    struct plan plan;

    uint64_t now_us;
    struct event *heap;
    uint32_t heap_count, heap_capacity;
    uint64_t events; /* Added so far. */
    uint64_t events_run;

    struct rng chance; /* For the nemesis and all parts without a generator of their own. */
    bool healed;       /* The faults have ended: the liveness phase. */
    uint32_t hurt;     /* Replicas whose faults go on in the liveness phase, by bit. */
    uint32_t absent;   /* Replicas that aren't members, not yet or no longer, by bit. */

    struct net *net;
    struct audit *audit;
    struct workload *workload;
    struct agents *agents;
    struct links *links;
    struct operator* operator;
    struct probes *probes;                       /* NULL: no latencies are measured. */
    struct replica *replicas[PLAN_REPLICAS_MAX]; /* plan.replicas of them. */
    struct points *points; /* Where an exhaustive run injects its fault; else NULL. */

    struct world *outer;             /* NULL unless this is an inner world ... */
    const struct world_hooks *hooks; /* ... like this ... */
    char letter;                     /* ... which has this name in the trace. */

    bool tracing;
    uint64_t trace_hash; /* Over all events; equal worlds have equal hashes. */

    jmp_buf escape; /* Where world_fail() jumps to. */
    const char *failed_check;
    char failure[WORLD_FAILURE_MAX];
};

void world_init(struct world *w, uint64_t seed, bool tracing);
void world_free(struct world *w);

/* An empty state with the limits of the plan, for checkers.  The caller frees it. */
struct lease_state *world_new_state(const struct world *w);

/* Adds an event that runs at `at_us`, or now if that time has passed. */
void world_at(struct world *w, uint64_t at_us, struct event event);

/* Runs the next event.  If there is none up to `until_us`, it moves the time there and
 * returns false. */
bool world_step(struct world *w, uint64_t until_us);

static inline uint64_t world_next_us(const struct world *w)
{
    return w->heap_count == 0 ? WORLD_NEVER : w->heap[0].at_us;
}

static inline bool world_hurt(const struct world *w, uint32_t index)
{
    return ((w->hurt | w->absent) >> index & 1) != 0;
}

/* Reports that `check` failed, and ends the world. */
_Noreturn void world_fail(struct world *w, const char *check, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* ------------------------------------------------------------------- trace */

/* Adds a value to the hash of the trace. */
static inline void world_mix(struct world *w, uint64_t value)
{
    w->trace_hash = (w->trace_hash ^ value) * UINT64_C(0x9e3779b97f4a7c15);
    w->trace_hash ^= w->trace_hash >> 29;
}

/* The actor of a line in the trace: a replica's id, or one of these. */
enum {
    WORLD_ITSELF = 0,
    WORLD_AGENT = 100,  /* Plus the agent's index. */
    WORLD_CLIENT = 200, /* Plus the client's index. */
    WORLD_MOVER = 300,  /* Plus the mover's index. */
};

/* Prints one line of the readable trace: time, who, what, the replica's role, ballot,
 * promise and chosen slot, and the details.  Test w->tracing first on hot paths. */
void world_trace(struct world *w, unsigned who, const char *what, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* Prints the plan and the names of the columns. */
void world_trace_head(const struct world *w, const char *plan);

/* ------------------------------------------------------------------ chance */

static inline bool chance_ppm(struct rng *rng, uint32_t ppm)
{
    return ppm > 0 && rng_below(rng, 1000000) < ppm;
}

static inline bool chance_percent(struct rng *rng, uint32_t percent)
{
    return rng_below(rng, 100) < percent;
}

/* The world that is running, for assertions in the core; or NULL. */
extern struct world *world_current;

/* Allocate memory, or end the process. */
void *sim_allocate(size_t size);
void *sim_resize(void *memory, size_t size);

#endif
