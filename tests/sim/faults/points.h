/* SPDX-License-Identifier: Apache-2.0
 *
 * points.h -- numbers the points of a scripted run, and breaks the run at one of them.
 *
 * A scripted run is deterministic, so its events can be numbered: each frame that a replica
 * sends, each transaction that its disk writes, and each line that an agent sends or
 * receives.  The first run of a script counts these points.  Each further run breaks at one
 * of them: a process is killed there, or the message is lost.
 */
#ifndef TESTS_SIM_FAULTS_POINTS_H
#define TESTS_SIM_FAULTS_POINTS_H

#include "tests/sim/cell/replica.h"

/* What can happen at a point.  The disk of the replica may have a transaction under way.  Each
 * of its batches is atomic, and they are written in order.
 *
 *                 frame is sent    on disk of the transaction    machine
 *     BEFORE      no               nothing                       stays up
 *     AFTER       yes              all, but not yet reported     stays up
 *     TORN        yes              the first half                stays up
 *     UNSYNCED    yes              nothing                       goes down too
 *     LOSS        no               (no process is killed)
 */
#define BREAK_MAP(X)                                                                           \
    X(BREAK_BEFORE, "before")                                                                  \
    X(BREAK_AFTER, "after")                                                                    \
    X(BREAK_TORN, "torn")                                                                      \
    X(BREAK_UNSYNCED, "unsynced")                                                              \
    X(BREAK_LOSS, "loss")

enum breakage {
#define BREAK_ENUM(name, text) name,
    BREAK_MAP(BREAK_ENUM)
#undef BREAK_ENUM
        BREAKS
};

enum { POINTS_MAX = 20000 };

struct points {
    bool counting;
    uint32_t count;               /* Points passed. */
    uint8_t possible[POINTS_MAX]; /* Set of enum breakage at each, by bit. */
    uint32_t break_at;            /* Counted from 1; 0: no break. */
    enum breakage how;
    bool later; /* Restart only after another master could take over, not at once. */
};

/* points_break_named() returns false if there is no such name. */
const char *points_break_name(enum breakage how);
bool points_break_named(const char *name, enum breakage *ret_how);

enum point_verdict { POINT_GO_ON, POINT_DIE_BEFORE, POINT_DIE_AFTER, POINT_LOSE };

/* Call before a frame is sent.  To kill the process, the caller calls points_kill(). */
enum point_verdict points_at_send(struct world *w, const struct replica *r);

/* Call before a transaction is written.  True: the process was killed. */
bool points_at_sync(struct world *w, struct replica *r);

/* Call before a line is sent to or by an agent.  True: the line is lost, and the caller must
 * break its connection. */
bool points_at_line(struct world *w);

/* Kills the process in the way of this run, and restarts it later. */
void points_kill(struct world *w, struct replica *r);

#endif
