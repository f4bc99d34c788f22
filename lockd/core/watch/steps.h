/* SPDX-License-Identifier: Apache-2.0
 *
 * steps.h -- the work that a turn may spend on watches.  Native watches and ZooKeeper's have these
 * budgets each.
 */
#ifndef LOCKD_CORE_WATCH_STEPS_H
#define LOCKD_CORE_WATCH_STEPS_H

/* Work is counted in steps of some 100 ns.  To read a change from the history, to look up a
 * name, and to compare a change with a watch are one step each. */
enum {
    STEPS_EVENT = 3,  /* To send an event... */
    STEP_BYTES = 256, /* ...and one more for this many bytes of its name and contents. */
    STEPS_SEND = 32,  /* A client's first event of a turn, which costs a system call. */
    STEPS_SEEK = 64,  /* To find a revision in the history. */
    STEP_HASHED_BYTES = 64, /* A lookup takes one more for this many bytes of the name. */

    /* The budgets of the stages of a turn.  A walk may use as much again to evict watchers. */
    STEPS_LIVE = 64 * 1024,
    STEPS_NEWCOMERS = 8 * 1024,
    STEPS_QUEUE = 16 * 1024,
    STEPS_SWEEP = 16 * 1024,
    STAGE_ACL_WORK = 100 * 1000, /* For each stage; see lease_acl_search(). */

    /* The steps of one watcher in a stage.  It gets fewer if many are queued. */
    CREDIT_MAX = 5 * 1024,
    CREDIT_MIN = 128,
    CREDIT_OVERDRAFT = 3, /* This many times as much again, to complete a revision. */
};

#endif
