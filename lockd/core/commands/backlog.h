/* SPDX-License-Identifier: Apache-2.0
 *
 * backlog.h -- fair queueing of commands, so that a flood delays only its own client.
 *
 *     new command --+-- light, or bulk within the budget ------> caches, queue, log
 *                   '-- backlog: clients take turns by cost ---'
 *
 * A command costs 1, plus 1 for each KiB that it carries or returns, and for each operation of
 * a multi or in a transaction's longest list.  It is *light* if it is small and its client has few
 * others outstanding.  All others are *bulk*.  The bulk commands in the queue and in the log's open
 * slots have a budget, because a light command waits for all of them.
 *
 * Commands of one client keep their order, and so do commands of one session.
 *
 * Light commands have no budget, so hundreds of ordinary clients share one large entry and never
 * pass through the backlog.  The backlog is in the core rather than in unread sockets, because
 * reads would wait behind unread commands, and the connections' threads would have to share a
 * scheduler.
 */
#ifndef LOCKD_CORE_COMMANDS_BACKLOG_H
#define LOCKD_CORE_COMMANDS_BACKLOG_H

#include "lockd/core/base/queue.h"
#include "lockd/core/service.h"

enum {
    BACKLOG_COST_BYTES = 1024,
    BACKLOG_LIGHT_COST = 8,  /* The largest cost of a light command. */
    BACKLOG_LIGHT_COUNT = 4, /* With this much cost in the queue, a client sends bulk. */
    BACKLOG_BUDGET = 1024,
    /* The budget while a quiet client has competed with bulk within BACKLOG_QUIET_MS... */
    BACKLOG_SHARED_BUDGET = 64,
    /* ...or this much for each millisecond that a write takes without bulk, so that a slow disk
     * or a distant majority still gets large entries. */
    BACKLOG_BUDGET_PER_MS = 32,
    BACKLOG_QUIET_MS = 2000,
    /* A command that has waited this long is refused, with the later ones of its client. */
    BACKLOG_WAIT_MS = 4000,
};

/* Call it for each command of a client.  Sets `cost` and `is_bulk`.  True: the command must
 * wait, so pass it to backlog_add(). */
bool backlog_delays(struct service *s, struct pending *pending,
                    const struct lease_command *command);

/* May another bulk command join the queue? */
bool backlog_is_within_budget(const struct service *s);

/* Copies the command.  False: the backlog is full. */
bool backlog_add(struct service *s, const struct pending *pending,
                 const struct lease_command *command);

/* Moves commands to the queue as far as the budget allows, and refuses those that have waited
 * too long. */
void backlog_release(struct service *s);

/* Call these when a command joins the queue, and when it has left. */
void backlog_queued(struct service *s, const struct pending *pending);
void backlog_settled(struct service *s, const struct pending *pending);

uint32_t backlog_count(const struct service *s);
size_t backlog_bytes(const struct service *s);
uint64_t backlog_wake_ms(const struct service *s);
void backlog_lost(struct service *s); /* Call when the mastership is lost.  Refuses all. */
void backlog_forget(struct service *s);
void backlog_check(const struct service *s);
void backlog_init(struct service *s);
void backlog_free(struct service *s);

#endif
