/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase.h -- transactions between cells, as the rest of the service uses them.
 *
 * Masters drive them, so a client's death blocks nothing.  All that is in this folder belongs
 * to one mastership; the next one continues from the records of lease/twophase/twophase.h.  Callers
 * test `s->in_group` first wherever a cell in no group would pay.
 */
#ifndef LOCKD_CORE_TWOPHASE_TWOPHASE_H
#define LOCKD_CORE_TWOPHASE_TWOPHASE_H

#include "lockd/core/core.h"
#include "lockd/core/queue.h"

struct pending_read;

/* Takes a transaction that has several top-level names.  False: it is an ordinary one. */
bool twophase_request(struct service *s, const struct service_request *request,
                      const struct lease_command *txn);

/* May this command of a span wait for the entry of another one, as an acquire does that must
 * wait for its lock?  Its own entry would keep the disks from the next span. */
bool twophase_may_delay(const struct service *s, const struct lease_command *command);

/* Call when a read of the newest state arrives: the order for which it waits may be delayed. */
void twophase_read_arrived(struct service *s, struct bytes path);

/* Call when a LEASE_CMD_TWOPHASE_START of this replica is applied.  True: `requester` is answered later. */
bool twophase_started(struct service *s, const struct pending *requester,
                      const struct lease_command *command, const struct lease_result *result);

/* Call for each reply to a command, when it has its directions. */
void twophase_answered(struct service *s, const struct lease_command *command,
                       struct service_reply *reply);

/* Call at the master after each command. */
void twophase_applied(struct service *s, const struct lease_at *at,
                      const struct lease_command *command, const struct lease_result *result);

/* Call for a read that must show the newest state, before it is answered.  True: a reservation
 * may change what it reads, so it is copied and answered after the decision, or refused. */
bool parked_take(struct service *s, const struct pending_read *read, const uint8_t *names);
bool parked_answer(struct service *s); /* False: some are left for the next turn. */
void parked_keep_principals(struct service *s);

/* Repeats messages and gives up on late votes.  Call before commands_propose(). */
void twophase_tick(struct service *s);
uint64_t twophase_wake_ms(const struct service *s);

/* May service_advance() make this replica a master that inherits spans?  They need a turn then.
 */
bool twophase_may_begin(const struct service *s, const struct paxos_ready *ready);

/* The messages of this turn, until twophase_recycle(). */
const struct service_relay *twophase_relays(const struct service *s, uint32_t *ret_count);
void twophase_recycle(struct service *s);

bool twophase_has_waiters(const struct service *s); /* Does a client wait for a decision? */
void twophase_forget(struct service *s);
void twophase_begin(struct service *s); /* Call when this replica begins to serve as master. */
void twophase_lost(struct service *s);
void twophase_init(struct service *s);
void twophase_free(struct service *s);

#endif
