/* SPDX-License-Identifier: Apache-2.0
 *
 * replica.h -- a simulated process of lockd, with the real service in it.
 *
 * It does the work of the daemon's loop.  It passes frames, requests, ticks and
 * reports of the disk to the service, lets it take a turn, and executes the output:
 * messages, writes and replies.
 *
 * A process can be killed between any two events, and in a turn between any two
 * sends.  It can be stopped while its clock runs.  It restarts from its disk.
 */
#ifndef TESTS_SIM_CELL_REPLICA_H
#define TESTS_SIM_CELL_REPLICA_H

#include "lockd/core/replica/forward.h"
#include "lockd/core/access/limits.h"
#include "lockd/core/service.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/piles/meter.h"
#include "tests/sim/world/clock.h"
#include "tests/sim/world/world.h"

enum replica_state {
    REPLICA_DOWN,
    REPLICA_UP,
    REPLICA_PAUSED, /* Stopped: it handles no events.  Its clock runs unless it is frozen. */
};

struct replica {
    uint32_t index; /* The replica's id - 1. */
    enum replica_state state;
    uint64_t run_id; /* Grows with each start and each end of a process; even while down. */
    bool dark;       /* Its machine is down, too, so connections time out and aren't refused. */
    bool leaving;    /* It shuts down cleanly. */
    bool finished;   /* It never starts or continues, unless an operator adds it again. */
    enum paxos_end end;  /* Why its identity has ended; or PAXOS_END_NONE. */
    uint64_t end_ticket; /* It stops when this ticket is durable. */
    uint64_t leave_deadline_us;

    uint32_t level; /* That its build supports. */
    struct service *service;
    struct limits *limits; /* NULL: the plan has no rate limit. */
    struct clock clock;
    struct disk disk;
    struct meter meter;

    uint64_t timer_us;          /* When the next timer event runs. */
    bool turn_due;              /* An event for the next turn has been added. */
    uint64_t turns;             /* Since the process started. */
    uint32_t crash_after_sends; /* It dies after so many sends; 0: never. */

    uint64_t resumed_us;   /* When it last continued after a stop. */
    struct event *backlog; /* Events that came while it was stopped. */
    uint32_t backlog_count, backlog_capacity;

    const struct store_set *set; /* The last one, which the daemon's writer would borrow. */
    uint64_t set_members;        /* The number of its members when it was handed out. */

    struct paxos_status status; /* After the last turn. */

    struct forward_view view;     /* These two belong to forwarding.c. */
    struct forwarding *forwarded; /* A list. */
};

void replicas_start(struct world *w);
void replicas_stop(struct world *w);

/* Removes the files of all stores, after a check has failed. */
void replicas_remove_files(struct world *w);

/* Creates the store of a founder. */
void replica_init_store(struct world *w, struct replica *r, uint64_t identity);

/* Starts the service from the data on disk. */
void replica_load(struct world *w, struct replica *r);

/* Starts a process. */
void replica_boot(struct world *w, struct replica *r);

/* Kills the process.  `dark`: its machine goes down, too. */
void replica_crash(struct world *w, struct replica *r, bool dark);

/* Starts a process after `delay_us`, unless the replica is up by then. */
void replica_boot_later(struct world *w, struct replica *r, uint64_t delay_us);

/* The replica is no longer a member, and never starts again. */
void replica_retire(struct world *w, struct replica *r);

/* Stop the process; replica_freeze() also stops its clock. */
void replica_pause(struct world *w, struct replica *r, uint64_t for_us);
void replica_freeze(struct world *w, struct replica *r, uint64_t for_us);
void replica_resume(struct world *w, struct replica *r);

/* The stopped process continues, and handles this event before all that have waited. */
void replica_resume_with(struct world *w, struct replica *r, const struct event *event);

/* Shuts the process down cleanly.  It ends when it has handed over the mastership, or after two
 * seconds.  The replica restarts `away_us` after these two seconds. */
void replica_leave(struct world *w, struct replica *r, uint64_t away_us);

static inline bool replica_is_up(const struct replica *r)
{
    return r->state != REPLICA_DOWN;
}

static inline uint64_t replica_life(const struct replica *r)
{
    return r->run_id;
}

/* If the process is stopped, takes the event and returns true.  The event then runs when the
 * process continues, before any later one. */
bool replica_postpone(struct world *w, struct replica *r, const struct event *event);

/* --------------------------------------------------- input of the process */

/* The replica's service, whose code is about to run.  Its work counts until replica_wake(). */
struct service *service_of(struct replica *r);

void replica_receive(struct world *w, struct replica *r, const struct paxos_message *message);
void replica_request(struct world *w, struct replica *r, const struct wire_request *request);
enum service_outcome replica_relayed(struct world *w, struct replica *r, struct bytes principal,
                                     struct bytes message);
void replica_relay_failed(struct world *w, struct replica *r, uint64_t cell);
void replica_map_read(struct world *w, struct replica *r, uint64_t cell, struct bytes map);
void replica_wake(struct world *w, struct replica *r); /* After input that a hook has given. */
void replica_forget(struct world *w, struct replica *r, uint64_t connection);
void replica_slow(struct world *w, struct replica *r, uint64_t connection, bool slow);
void replica_peer_gone(struct world *w, struct replica *r, paxos_id peer);
void replica_durable(struct world *w, struct replica *r, uint64_t ticket);
void replica_set_durable(struct world *w, struct replica *r, uint64_t applied_slot);
void replica_log_was_read(struct world *w, struct replica *r,
                          const struct paxos_wanted *wanted);
void replica_part_was_read(struct world *w, struct replica *r,
                           const struct service_part *wanted, const struct paxos_part *part);

/* The last part of a snapshot was written, and the snapshot was installed or rejected.  The
 * process restarts. */
void replica_snapshot_received(struct world *w, struct replica *r);

/* The master that serves under the highest epoch, or NULL. */
struct replica *replica_master(struct world *w);

static inline uint64_t replica_now_ms(const struct world *w, const struct replica *r)
{
    return clock_ms(&r->clock, w->now_us);
}

#endif
