/* SPDX-License-Identifier: Apache-2.0
 *
 * audit.h -- the checks that run at every step of a world.
 *
 * They see what no single replica can see: all disks, all frames and true time.
 * The first check that fails ends the world and is named in the report.  An inner world has no
 * audit; the functions that replicas and disks call do nothing there.
 *
 * Replicas:
 *
 *     agreement    a slot has one value, on all replicas and at all times   (G1)
 *     order        slots are applied one after the other
 *     digest       replicas have equal states at equal slots                (G1)
 *     majority     a slot is chosen by durable votes of a majority, which
 *                  have reached the master and name the value
 *     one-value    all Accepts of a ballot and slot have the same value
 *     one-ballot   no two incarnations use the same round
 *     durable      what a Prepare, promise or vote relies on is on disk
 *                  before the message leaves
 *     promise      no vote is below an earlier promise, and a promise reports
 *                  all earlier votes
 *     monotone     promises, chosen marks and applied slots never decrease,
 *                  also over restarts
 *     amnesia      a restarted replica has every vote and promise that it sent
 *     healthy      no replica is told that its store is an old copy unless it is one
 *     formation    no replica promises before all founders have pinned all
 *     members      an id never gets another store, and a learner gets a vote
 *                  only when it has caught up
 *     trimmed      in a scenario without joiners or a limit of the log, no replica
 *                  needs a copy of the state
 *     marked       the disk has a value for each slot up to its chosen mark
 *     tables       the tables on disk are the effects of slots 1 to applied_slot
 *     lease        at any true time one firm lease at most is valid, and no
 *                  newer master has an applied entry                       (G15)
 *     epoch        after a master's first entry, older masters' commands have no
 *                  effect, and its reads see that entry                     (G5)
 *     reply        each request gets one reply, and none after its end
 *     forward      no link is forwarded, and no connection that has passed on a request
 *                  gets another link
 *     addressed    a message has the right sender and receiver
 *     replay       a replica can load its tables and replay its log when it starts
 *
 * Sessions, locks, events and caches.  "The model" is tools/check/model.h, which
 * executes the same log with code of its own:
 *
 *     queue, token the holders and waiters of each lock, their order and their
 *                  tokens are those of the model                        (G6, G7)
 *     at-most-once the revision is that of the model, so no command took effect
 *                  twice                                                    (G4)
 *     owners       there are as many sessions and claims as in the model    (G6)
 *     outcome      a repeated request gets its first outcome and index      (G4)
 *     expiry       no session has ended that its client believes alive      (G6)
 *     judged       no session expires while a KeepAlive of it can be read
 *     belief       a client that believes it holds a lock does hold it      (G9)
 *     fence        a fenced resource accepts no token below an earlier one,
 *                  even after crashes of its host                           (G8)
 *     nodes        the nodes and their openers are those of the model
 *     ephemeral    an ephemeral node has a claim, an opener or a child, and no ephemeral
 *                  lock or its directory is permanent unless a client made it so
 *     history      the events in the replicated history are those of the model
 *     lock-delay   no lock is granted before its lock-delay has ended      (G10)
 *     places       a lock never has more holders than places, and a failed one
 *                  keeps its place during its lock-delay
 *     answer       all results of a write or transaction are those of the model
 *     quota        the quotas, and what they count, are those of the model
 *     timer        no file expires early, and each does in the end
 *     level        no command is of a version that a member may not support
 *     event        a watch gets each change in its scope once and in order (G11)
 *     gap          a watch gets a gap only if history was trimmed or the
 *                  client was slow
 *     event-order  no reply, read or progress overtakes an event           (G11)
 *     handle       a call by handle affects the instance that was opened   (G14)
 *     leader       an observer gets only values that the leader wrote itself
 *     sequencer    a sequencer is valid exactly as long as its lock is held
 *     calls        each call of the library ends once, and in time
 *     cache        what a client may answer from its cache is current      (G12)
 *     age          a state that is said to be at most N ms old has all that was
 *                  acknowledged N ms ago
 *     rights       no client learns of a node that it may not read
 *     session-order
 *                  a session's later reads never return an older state     (G13)
 */
#ifndef TESTS_SIM_CHECKS_AUDIT_H
#define TESTS_SIM_CHECKS_AUDIT_H

#include "tests/sim/cell/replica.h"
#include "tools/check/history.h"
#include "tools/check/model.h"

void audit_start(struct world *w);
void audit_stop(struct world *w);

/* Call before a replica sends a message, and before it processes one. */
void audit_sent(struct world *w, struct replica *r, const struct paxos_message *message);
void audit_received(struct world *w, struct replica *r, const struct paxos_message *message);

/* Call before a log batch is committed, and after the chosen mark on disk has changed. */
void audit_committed(struct world *w, struct disk *d, const struct store_batch *batch);
void audit_marked(struct world *w, const struct disk *d);

/* The members after the newest applied slot. */
const struct paxos_members *audit_members(const struct world *w);

/* The store has installed another replica's snapshot. */
void audit_installed(struct world *w, const struct disk *d);

/* The replica's store was replaced, by a new one or an old copy. */
void audit_reborn(struct world *w, struct replica *r);

/* The replica stops because its identity has ended. */
void audit_ended(struct world *w, const struct replica *r);

/* Call before a process starts from its disk, and after one has ended. */
void audit_booting(struct world *w, struct replica *r);
void audit_crashed(struct world *w, struct replica *r);

/* The replica has applied an entry.  `in_force`: it had an effect.  `digest`: of the state. */
void audit_applied(struct world *w, struct replica *r, const struct paxos_entry *entry,
                   bool in_force, uint64_t digest);

/* Call after a turn of the service, before its output is executed. */
void audit_turned(struct world *w, struct replica *r);

void audit_replied(struct world *w, struct replica *r, const struct service_reply *reply);

/* Call after every event. */
void audit_step(struct world *w);

/* The newest slot that any replica has applied, and the digest of the state after a slot. */
paxos_slot audit_last(const struct world *w);
uint64_t audit_digest(const struct world *w, paxos_slot slot);

/* Number of masterships whose first entry was applied. */
uint32_t audit_masters(const struct world *w);

/* Call before a batch is stored.  Its entries of the replica's own epoch are proposals. */
void audit_proposed(struct world *w, const struct replica *r, const struct store_batch *batch);

/* Adds the commands of a value to the history's log. */
void audit_log_commands(struct world *w, struct history *h, paxos_slot slot,
                        const struct paxos_value *value);

/* Checks the reply to a request of a session: it must be the request's first outcome. */
void audit_answered(struct world *w, const struct replica *r, uint64_t session,
                    uint64_t request, const struct service_reply *reply);

/* Check the reply to an agent's read, and an event that an agent's watch receives.  The
 * principal must have the right to read them.  The state must not be older than
 * `min_revision`. */
void audit_read(struct world *w, const struct replica *r, const char *principal,
                uint64_t min_revision, const struct service_reply *reply);
void audit_told(struct world *w, const struct replica *r, const char *principal,
                const struct service_event *event);

/* A client with an accurate clock believes that its session is alive, or that it holds a lock.
 * Fail if that is wrong. */
void audit_believes(struct world *w, uint64_t session);
void audit_believes_held(struct world *w, uint64_t session, struct bytes path, uint64_t token);

/* The state of files, sessions, locks and events after the newest applied slot. */
const struct model *audit_model(const struct world *w);

/* Executes a read on the model. */
void audit_execute(struct world *w, const struct history_request *request,
                   struct history_result *ret_result);

/* The outcome of a transaction, or of another command that no session sent; NULL: there is none
 * at this index. */
const struct model_outcome *audit_outcome_at(const struct world *w, struct history_index index);

/* Returns a copy that is valid as long as the world. */
struct bytes audit_keep(struct world *w, struct bytes bytes);

/* A replica has read a KeepAlive of the session. */
void audit_kept_alive(struct world *w, uint64_t session);

/* Whether no file is left that may expire. */
bool audit_files_expired(const struct world *w);

/* Whether clocks drift no more than allowed, so that leases can be checked. */
bool audit_timely(const struct world *w);

/* Adds the final log to the history. */
void audit_log(struct world *w, struct history *h);

/* The highest epoch whose first entry was applied. */
uint64_t audit_epoch(const struct world *w);

/* Load the tables on the disk into a new state, and check that they are the effects of the log.
 * The caller owns the state. */
struct lease_state *audit_state(struct world *w, const struct disk *d);
void audit_tables(struct world *w, const struct disk *d);

/* A test has corrupted the replica's tables.  Its state isn't checked until it has installed a
 * snapshot. */
void audit_rotten(struct world *w, const struct replica *r);

#endif
