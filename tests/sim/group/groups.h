/* SPDX-License-Identifier: Apache-2.0
 *
 * groups.h -- simulates a group of cells, whose map changes and whose directories migrate.
 *
 * This is the interface of group/; group.h lists its files.
 *
 * The checks, by the names that a failure reports:
 *
 *     owner        at most one cell serves a top-level name, and no other has it
 *     moved        only a client's command changes a node; a migration preserves all of it
 *     once         an acknowledged write took effect once, and a failed one never
 *     order        a session's writes to one top-level name take effect in order
 *     condition    a write takes effect only if its generation, instance and lock are as stated
 *     serial       a transaction has the outcome and results of a model that executes it at the
 *                  time of its decision, and its answer reports these
 *     atomic       each cell of a committed transaction executes its share, once
 *     sum          transfers keep the sum of all accounts, in each audit and at the end
 *     reserved     no reservation or decision lasts 4 s while all cells and links work
 *     quota        no directory grows beyond its quota
 *     read         an answer was true at some time during its call
 *     cache        what a client may answer from its cache is current
 *     list         a list of the root has each permanent name once
 *     token        the tokens and instances of a name never fall
 *     exclusion    no two holders conflict, in the cells or as the clients assume, and no
 *                  reserved lock is granted
 *     belief       a lock or ephemeral node exists while its client relies on it
 *     ephemeral    no ephemeral lock or its directory outlives its claims
 *     lock-delay   no lock is granted before its lock-delay has ended
 *     healthy      without faults of cells and clients, no session or lock is lost
 *     timer        no file expires early
 *     late         while cells work, a move extends a TTL or lock-delay by at most its pause
 *     event        a watch misses no change without a gap, and gets none twice
 *     leader       an observer gets only values that a leader wrote
 *     copies       each member has an ACL once its write has succeeded
 *     restore      a restore loses only what the lost cell alone had
 *     pause        without faults, no directory is paused for a second
 *     stall        a large move begins only with a pause that an operator has accepted, a replica
 *                  warns of each stall, and no master cancels the move because of the stalls
 *     calls        each call ends in time, and with an outcome that is possible
 *     liveness     after the faults a mover finishes, each name is in its default cell, and
 *                  no claim, session or migration is left behind
 *                  (stewards alone leave no cell sealed and no migration unfinished)
 *     digest       replicas have equal states at equal slots
 *
 * A cross-cell transaction takes effect when its coordinator applies the decision.  A lost cell
 * excuses only its own shares, and the decisions that its backup lacks.
 *
 * Not simulated in groups: real stores, changes of a cell's members, ACLs that deny reads, limits
 * of bytes and sizes, a refused link between cells, cells below the newest format level, clocks
 * that drift too far, and backups from before a cell joined.
 */
#ifndef TESTS_SIM_GROUP_GROUPS_H
#define TESTS_SIM_GROUP_GROUPS_H

#include "tests/sim/world/run.h"

/* Like run_seed(), but simulates a group of cells. */
void group_run_seed(uint64_t seed, const struct run_options *options,
                    struct run_result *ret_result);

/* The same for a group that loses cells; disasters.h lists its checks. */
void disasters_run_seed(uint64_t seed, const struct run_options *options,
                        struct run_result *ret_result);

/* Prints the throughput of groups of several sizes.  Returns an exit status. */
int scaling_run(bool tracing);

/* Prints the latency of cross-cell transactions, alone and under contention.  Returns an exit
 * status. */
int rounds_run(bool tracing);

#endif
