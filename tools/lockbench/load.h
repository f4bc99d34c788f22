/* SPDX-License-Identifier: Apache-2.0
 *
 * load.h -- the state of a load: its workers, their operations, and the rate.
 */
#ifndef TOOLS_LOCKBENCH_LOAD_H
#define TOOLS_LOCKBENCH_LOAD_H

#include "tools/lockbench/clients.h"

#define MIXED_FOLDER BENCH_FOLDER "/mixed"
#define APP_FOLDER BENCH_FOLDER "/app"

enum { WATCHES_EACH = 4 }; /* Of a worker of WORKLOAD_APP. */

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
    struct lockd_session *session; /* If the workload has locks. */
    struct lockd_lock *lock;       /* Between acquire and release. */
    uint64_t generation;           /* Of the watched file, from the last event. */
    char name[64];                 /* The node on which the worker operates. */
    uint64_t begun_us;             /* At a fixed rate: when the operation was due. */
    uint64_t latency_us;           /* Of the acquire, stored until the release is done. */
    uint64_t next;                 /* At a fixed rate: the number of its next operation. */
    bool ready;                    /* It has finished an operation, or its watch is set. */
    bool waits;                    /* It is idle until its next operation is due. */

    /* With WORKLOAD_WATCH, all workers but the first have one. */
    struct lockd_watch *watches[WATCHES_EACH];
};

struct load {
    const struct settings *settings;
    struct result *result;
    struct clients clients;
    struct pace pace;
    struct rng rng;
    struct worker *workers;
    uint32_t workers_count;
    char *pool; /* Of values. */

    /* How many workers are ready, have an operation in progress, have a session, and wait
     * until their next operation is due. */
    uint32_t ready, busy, sessions, waiting;

    uint64_t fresh_name;  /* The number in the newest name of a lock. */
    uint64_t released_us; /* WORKLOAD_HANDOFF: when the lock was last released. */

    /* WORKLOAD_WATCH. */
    uint64_t written_generation; /* That of the current write; 0: there is none. */
    uint32_t watching;           /* Workers whose watch is set. */
    uint32_t unnotified;         /* Those that were not notified of the current write. */

    bool paced; /* The fixed rate has begun. */
    bool measuring, ending;
};

/* Sets `name` to the worker's own node, or to the one that all workers share. */
void work_name_node(struct worker *w);

/* Starts a worker.  It repeats the operation of the workload until the load ends. */
void work_start(struct worker *w);

/* At a fixed rate: begins the worker's next operation, which must be due. */
void work_begin_due(struct worker *w);

/* Random choices of WORKLOAD_MIXED: the number of a file, and whether to read it. */
uint32_t mix_draw_file(const struct settings *s, struct rng *r);
bool mix_draw_read(const struct settings *s, struct rng *r);

enum app_operation { APP_GET, APP_PUT, APP_ORDER, APP_ELECTION };
enum app_operation app_draw_operation(struct rng *r);

/* Sets the watches of all workers.  False: it failed with a message. */
bool app_set_watches(struct load *l);

#endif
