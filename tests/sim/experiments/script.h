/* SPDX-License-Identifier: Apache-2.0
 *
 * script.h -- runs a fixed scenario in a small world.
 *
 * A scenario has concurrent lanes of steps.  Each agent has a lane for its calls.  The
 * director's lane kills, stops and adds replicas.  A step begins when the previous one of its
 * lane has ended with the expected result.  So a scenario still completes, though later, when
 * one process or message is lost.
 */
#ifndef TESTS_SIM_EXPERIMENTS_SCRIPT_H
#define TESTS_SIM_EXPERIMENTS_SCRIPT_H

#include "libclient/lockd.h"
#include "tests/sim/world/world.h"

enum script_verb {
    SCRIPT_END,
    SCRIPT_BARRIER, /* Waits for all other lanes that have a barrier with this `number`. */

    /* Steps of agents.  `name` is an index in agent_names.  `number` is the agent's lock,
     * handle or watch.  `ms` is the timeout of the call; 0: a long one. */
    SCRIPT_OPEN_SESSION, /* `ms` is its lease. */
    SCRIPT_CLOSE_SESSION,
    SCRIPT_ACQUIRE, /* `delay_ms`: the lock-delay. */
    SCRIPT_CAMPAIGN,
    SCRIPT_RELEASE,
    SCRIPT_PUT,
    SCRIPT_GET,
    SCRIPT_MKDIR,
    SCRIPT_COMMIT, /* Writes the file and creates a numbered one, if the agent's lock is held.
                    */
    SCRIPT_OPEN_NODE, /* Opens an ephemeral node. */
    SCRIPT_CLOSE_NODE,
    SCRIPT_WATCH,      /* Watches all nodes. */
    SCRIPT_DISCONNECT, /* Breaks the agent's connection. */
    SCRIPT_KILL,       /* Kills the agent's process. */

    /* Steps of the director.  All but the first wait until there is a master.  Killed replicas
     * restart after `ms`. */
    SCRIPT_COUNT, /* Starts counting points. */
    SCRIPT_AWAIT_MASTER,
    SCRIPT_BURST, /* A client sends many writes to the master. */
    SCRIPT_KILL_MASTER,
    SCRIPT_KILL_FOLLOWER,
    SCRIPT_KILL_ALL,
    SCRIPT_SHUT_DOWN_MASTER, /* Cleanly; it restarts after `ms`. */
    SCRIPT_PAUSE_MASTER,     /* For `ms`. */
    SCRIPT_MUTE_MASTER,      /* All frames that it sends are lost for `ms`. */
    SCRIPT_ADD,              /* Adds replica `number`, with an empty store. */
    SCRIPT_AWAIT_VOTE,       /* Waits until replica `number` has a vote. */
    SCRIPT_REMOVE,           /* Removes replica `number`. */
    SCRIPT_TRANSFER,         /* The master hands over to a replica of its choice. */
    SCRIPT_VERBS
};

enum { SCRIPT_STEPS_MAX = 24, SCRIPT_DIRECTOR = 3, SCRIPT_LANES };

struct script_step {
    uint32_t lane; /* The agent's index, or SCRIPT_DIRECTOR. */
    enum script_verb verb;
    uint32_t wait_ms; /* After the end of the previous step. */
    uint32_t name, number, ms, delay_ms;
    enum lockd_rc expect;
    bool alone; /* SCRIPT_PUT: without the session. */
    bool async; /* The next step doesn't wait until this one ends. */
};

struct scenario {
    const char *name;
    uint32_t clients;         /* Plain clients that read and write all the time. */
    uint32_t pipeline_max;    /* Outstanding requests of each of them; 0: one. */
    uint32_t sync_us_max;     /* 0: a fast disk. */
    uint32_t late_ms;         /* The third founder starts this much later. */
    uint32_t slow_ms;         /* Each sync of its disk takes this much longer. */
    uint32_t keepalives_busy; /* As in plan.h. */
    uint32_t log_bytes;       /* As in plan.h. */
    uint32_t replicas;        /* With those added later; 0: only the three founders. */
    struct plan_front front;  /* As in plan.h. */
    struct script_step steps[SCRIPT_STEPS_MAX];
};

/* The plan of a scenario: three replicas with firm leases, and no random faults. */
void script_plan(struct plan *plan, const struct scenario *scenario);

/* Begins the call of an agent's step, outside a scenario. */
void script_call(struct world *w, const struct script_step *s);

/* Runs the scenario until all lanes have ended, then ends all faults.  The world fails unless
 * the cell works again and all checks pass. */
void script_play(struct world *w, const struct scenario *scenario);

#endif
