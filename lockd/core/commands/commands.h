/* SPDX-License-Identifier: Apache-2.0
 *
 * commands.h -- the queue of commands, from their admission to their outcome.
 */
#ifndef LOCKD_CORE_COMMANDS_COMMANDS_H
#define LOCKD_CORE_COMMANDS_COMMANDS_H

#include "lockd/core/base/core.h"
#include "lockd/core/base/queue.h"

/* Queues the command for a request.  A refusal is answered. */
enum queued commands_queue(struct service *s, const struct wire_request *request,
                           const struct lease_command *command);

/* Queues a command that no client waits for.  If the command must wait for cache invalidations,
 * it holds back only later commands with the same key `order`.  The command gets the version that
 * all members support.  Returns false if it is refused. */
bool commands_queue_own(struct service *s, const struct lease_command *command, uint64_t order);

/* Queues a command of this client, which gets no reply.  The command may be as large as a log
 * entry.  It keeps its place among the client's commands, and is dropped only when the mastership
 * is lost.  Returns false if there is no room now. */
bool commands_queue_in_order(struct service *s, uint64_t client,
                             const struct lease_command *command);

/* Appends a command to the queue, which must have room for it.  `pending->size` is the size
 * of the encoded command. */
void commands_push(struct service *s, const struct pending *pending,
                   const struct lease_command *command);

/* Answers a command with its outcome.  The reply is borrowed until the next one. */
struct service_reply *commands_answer(struct service *s, const struct pending *asker,
                                      const struct lease_at *at,
                                      const struct lease_result *result);

/* The next turn also proposes the commands that don't force an entry of their own. */
void commands_end_delay(struct service *s);

/* Proposes queued commands while the window has room. */
void commands_propose(struct service *s, uint64_t wall_ms);
uint64_t commands_wake_ms(const struct service *s);

/* Is this the entry that this replica has proposed in its slot?  If so, and if the entry is in
 * force, call commands_take() for each of its commands. */
bool commands_are_ours(const struct service *s, const struct paxos_entry *entry);

/* Removes and returns the next command whose outcome is known. */
struct pending commands_take(struct service *s);

/* Call when the entry in `slot` is applied.  Answers the commands that it has displaced. */
void commands_settle(struct service *s, paxos_slot slot);

/* Call when the mastership is lost.  Refuses all commands that were not proposed yet. */
void commands_lost(struct service *s);

/* Answers commands with SERVICE_UNKNOWN if they were proposed in a mastership that was lost
 * too long ago. */
void commands_give_up(struct service *s);

/* Sets the members of a new command that depend on the cell's condition. */
void commands_stamp(const struct service *s, struct lease_command *command);

/* The command borrows `bytes`. */
void commands_decode(const struct pending *pending, const uint8_t *bytes,
                     struct lease_command *ret_command);

/* Call when a command has waited outside the queue.  The limits for waiting commands count only
 * their own bytes, but parents and results may need far more.  So such a command is refused if a
 * shortage has begun meanwhile.  Returns true if it is, and has replied. */
bool commands_refuse_for_space(struct service *s, const struct pending *pending,
                               const uint8_t *bytes);

/* Appends a command that is encoded already. */
void commands_push_encoded(struct service *s, const struct pending *pending,
                           const uint8_t *bytes);

/* Queues an encoded command, unless the caches hold or refuse it.  A refusal is not answered.
 */
enum queued commands_admit_encoded(struct service *s, struct pending *pending,
                                   const uint8_t *bytes);

const struct pending_queue *commands_pending(const struct service *s);

/* commands_count() counts all commands whose outcome is unknown, commands_unproposed() only
 * those that were not proposed yet. */
uint32_t commands_count(const struct service *s);
uint32_t commands_unproposed(const struct service *s);

/* How many more commands and bytes the queue can take. */
uint32_t commands_room(const struct service *s);
size_t commands_room_bytes(const struct service *s);

void commands_forget(struct service *s);

/* Calls `visit` for each command, with the service as its context. */
void commands_each(struct service *s, void (*visit)(void *context, struct pending *command));
void commands_check(const struct service *s);
void commands_init(struct service *s);
void commands_free(struct service *s);

#endif
