/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase.h -- two-phase commit for cross-cell transactions, as the rest of the service uses
 * it.
 *
 * The cells' masters drive the protocol, so a client that dies blocks nothing.  All state in this
 * folder is in memory and is dropped when the replica stops being master; the next master continues
 * from the stored records of lease/twophase/twophase.h.  The rest of the core reaches this folder
 * only through extensions.c.
 *
 * Messages go to the client ports of the other cells.  The map has these endpoints already, the
 * client library can find a master there, and peer ports stay private to one cell.
 */
#ifndef LOCKD_CORE_TWOPHASE_TWOPHASE_H
#define LOCKD_CORE_TWOPHASE_TWOPHASE_H

#include "lockd/core/base/core.h"
#include "lockd/core/base/queue.h"

struct pending_read;

/* Handles a client's transaction and returns true, if the transaction uses several top-level names
 * and so may involve several cells.  Otherwise returns false, and the caller queues the transaction
 * as usual. */
bool twophase_request(struct service *s, const struct wire_request *request,
                      const struct lease_command *txn);

/* Returns whether this two-phase commit command may wait briefly to share a log entry with a later
 * command.  Writing a separate entry for it would keep the disks busy just when the client's next
 * transaction arrives.  COMMIT, ABORT, FORGET and a START that the master refuses may wait. */
bool twophase_may_delay(const struct service *s, const struct lease_command *command);

/* Returns the number up to which this cell's reservations are so old that their coordinators accept
 * no more votes.  Each of these transactions has reserved all its names, or will never commit. */
uint64_t twophase_voting_over(const struct service *s);

/* Call when a linearizable read arrives.  If a prepared transaction blocks the read, this function
 * proposes all delayed commands at once (see twophase_may_delay()), because the transaction's
 * COMMIT or ABORT may be among them. */
void twophase_read_arrived(struct service *s, struct bytes path);

/* Call when a LEASE_CMD_TWOPHASE_START that this replica proposed is applied.  Returns true if
 * the transaction awaits its decision; this module then answers `requester`, and the caller
 * must not. */
bool twophase_started(struct service *s, const struct pending *requester,
                      const struct lease_command *command, const struct lease_result *result);

/* Counts a refusal and sets the client's backoff in `reply`, if the command was refused because of
 * a cross-cell transaction.  In a cell that belongs to a group, call this on every reply to a
 * command, after group_direct_command(). */
void twophase_answered(struct service *s, const struct lease_command *command,
                       struct service_reply *reply);

/* Call at the master after each applied command.  Sends the votes, decisions and
 * acknowledgements that follow from the command. */
void twophase_applied(struct service *s, const struct lease_at *at,
                      const struct lease_command *command, const struct lease_result *result);

/* Call before answering a linearizable read.  Returns true if an undecided cross-cell
 * transaction may change what the read returns.  The read is then either refused, or copied and
 * answered after the decision; the caller must not answer it. */
bool parked_take(struct service *s, const struct pending_read *read, const uint8_t *names);

/* Answers the reads that parked_take() has held back, if they are no longer blocked by a prepared
 * transaction.  Returns false if some replies didn't fit into the output for this turn of the event
 * loop. */
bool parked_answer(struct service *s);

void parked_keep_principals(struct service *s);

/* Retransmits unanswered messages, aborts transactions whose votes are late, and starts those whose
 * conflict has ended.  Call before commands_propose(). */
void twophase_tick(struct service *s);
uint64_t twophase_wake_ms(const struct service *s);

/* Returns whether this replica has unfinished cross-cell transactions and may become the master in
 * the next call of service_advance().  If so, the event loop must run the service again at once, so
 * that the new master resumes those transactions. */
bool twophase_may_begin(const struct service *s, const struct paxos_ready *ready);

/* Returns the messages to send to other cells in this turn of the event loop.  They are valid until
 * twophase_recycle(). */
const struct service_relay *twophase_relays(const struct service *s, uint32_t *ret_count);
void twophase_recycle(struct service *s);

/* Returns whether any client's transaction or read is waiting for a cross-cell transaction to
 * commit or abort. */
bool twophase_has_waiters(const struct service *s);

/* Drops the waiting requests of clients that have disconnected.  Their transactions continue. */
void twophase_forget(struct service *s);

/* Call when this replica begins to serve as master.  Aborts the undecided transactions that the
 * cell coordinates, and resumes the committed ones. */
void twophase_begin(struct service *s);

/* Call when this replica stops being master.  Answers all waiting clients, and drops the
 * in-memory state. */
void twophase_lost(struct service *s);
void twophase_init(struct service *s);
void twophase_free(struct service *s);

#endif
