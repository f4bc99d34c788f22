/* SPDX-License-Identifier: Apache-2.0
 *
 * disasters.h -- simulates a group that loses cells again and again, and its operator.
 *
 * A `struct cell` stands for a set of machines here, which may get any name, backup and address.
 * The operator removes and readmits lost cells, restores the whole group, runs drills and confirms
 * waiting cells, in any order, with any earlier backup, and is often interrupted.  Lost cells start
 * again at any time.  The operator avoids only what docs/operating/shard.md calls impossible.
 *
 *     disasters.c         the operator, and the faults
 *     disasters_checks.c  the checks
 *
 * Not simulated: backups from before a cell joined, cells below the newest format level, and clocks
 * that differ.
 *
 * The checks, by the names that a failure reports:
 *
 *     owner      no cell serves once the group has opened a map without it, or in the lease before
 *     token      no counter is over the line, and a recovery exceeds all counters that were in use
 *     given-up   a cell retires only if the operator has declared it lost
 *     liveness   a cell that keeps running survives all others; if all members run, all serve
 *                without an operator; and a recovery that nothing disturbs succeeds
 *     epoch      each map that the group opens has a higher epoch than all earlier ones
 */
#ifndef TESTS_SIM_GROUP_DISASTERS_H
#define TESTS_SIM_GROUP_DISASTERS_H

#include "tests/sim/group/group.h"

enum { SITES = 4, BACKUPS_MAX = 4 };

enum machine_role {
    MACHINE_SPARE,
    MACHINE_CURRENT,  /* The operator regards it as the cell of its name. */
    MACHINE_DECLARED, /* The operator has declared it lost, but it may start again. */
    MACHINE_DRILL,
};

struct machine {
    enum machine_role role;
    uint32_t address;
    bool stays_down;
    uint64_t served_us; /* When it last served names of the group; 0: never. */
};

/* Backups of several cells from one moment.  A cell that has none has slot 0. */
struct backup_set {
    struct disk of[SITES];
    uint64_t group_backup; /* Not 0: the set is a complete group backup. */
};

struct disasters {
    struct machine machines[CELLS_MAX];
    struct backup_set backups[BACKUPS_MAX];
    bool holds_declared; /* No declared cell starts, because a command has yet to begin its wait. */
    bool restores_group; /* The operator is restoring all cells, and so expects no survivor. */
    bool needs_no_survivor; /* All cells were last restored from separate backups. */

    /* These belong to the checks. */
    uint64_t epoch; /* Of the newest map that the group has opened. */
    uint64_t ids[GROUP_CELLS_MAX];
    uint32_t ids_count;
    uint64_t highest_used; /* The highest counter with which a cell has served. */
};

static inline struct machine *machine_of(const struct cell *c)
{
    return &c->group->disasters->machines[c->index];
}

/* Call when the operator's mover has begun to wait for the lost cells' leases. */
void disasters_wait_begun(struct group *g);

/* Call after each order that a cell has applied. */
void disasters_applied(struct cell *c, const struct group_report *before);

/* Begins to check the cells at short intervals. */
void disasters_watch(struct group *g);

bool disasters_is_member(const struct cell *c); /* The group's newest map lists the cell. */
bool disasters_serves(struct cell *c);

#endif
