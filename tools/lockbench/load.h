/* SPDX-License-Identifier: Apache-2.0
 *
 * load.h -- the state of a load: its workers, their operations, and the rate.
 */
#ifndef TOOLS_LOCKBENCH_LOAD_H
#define TOOLS_LOCKBENCH_LOAD_H

#include "tools/lockbench/clients.h"

#define MIXED_FOLDER BENCH_FOLDER "/mixed"

/* When operations are due, at a fixed rate. */
struct pace {
    uint32_t rate; /* Operations a second; 0: no fixed rate. */
    int timer;
    uint64_t begun_us;
    uint64_t due;   /* The number of operations that were due so far. */
    uint64_t armed; /* The operation for which the timer is set; 0: it is not set. */
};

/* Adds a timer to `epoll` that ends epoll_wait().  False: it failed with a message. */
bool pace_open(struct pace *p, uint32_t rate, int epoll);
void pace_close(struct pace *p);
void pace_begin(struct pace *p);
uint64_t pace_due_us(const struct pace *p, uint64_t number);

/* Updates `due`.  Returns how many more operations are due. */
uint64_t pace_advance(struct pace *p);

/* Sets the timer for the next operation, or clears it if it is not `wanted`. */
void pace_set_timer(struct pace *p, bool wanted);

struct worker {
    struct load *load;
    struct lockd_client *client;   /* Workers may share a client. */
    struct lockd_session *session; /* WORKLOAD_LOCK and WORKLOAD_HANDOFF. */
    struct lockd_lock *lock;       /* Between acquire and release. */
    struct lockd_watch *watch;     /* WORKLOAD_WATCH: of all workers but the first. */
    uint64_t generation;           /* Of the watched file, from the last event. */
    char name[64];                 /* The node on which the worker operates. */
    uint64_t begun_us;             /* At a fixed rate: when the operation was due. */
    uint64_t latency_us;           /* Of the acquire, stored until the release is done. */
    uint64_t next;                 /* At a fixed rate: the number of its next operation. */
    bool ready;                    /* It has finished an operation, or its watch is set. */
    bool waits;                    /* It is idle until its next operation is due. */
};

struct load {
    const struct settings *settings;
    struct result *result;
    struct clients clients;
    struct pace pace;
    struct rng rng;
    struct worker *workers;
    uint32_t workers_count;
    char *value;

    /* How many workers are ready, have an operation in progress, have a session, and wait
     * until their next operation is due. */
    uint32_t ready, busy, sessions, waiting;

    uint64_t fresh_name;  /* With --fresh: the number in the newest name. */
    uint64_t released_us; /* WORKLOAD_HANDOFF: when the lock was last released. */

    /* WORKLOAD_WATCH. */
    uint64_t written_generation; /* That of the current write; 0: there is none. */
    uint32_t watching;           /* Workers whose watch is set. */
    uint32_t unnotified;         /* Those that were not notified of the current write. */

    bool paced; /* The fixed rate has begun. */
    bool measuring, ending;
};

/* Starts a worker.  It repeats the operation of the workload until the load ends. */
void work_start(struct worker *w);

/* At a fixed rate: begins the worker's next operation, which must be due. */
void work_begin_due(struct worker *w);

/* Random choices of WORKLOAD_MIXED: the number of a file, and whether to read it. */
uint32_t mix_draw_file(const struct settings *s, struct rng *r);
bool mix_draw_read(const struct settings *s, struct rng *r);

#endif
