/* SPDX-License-Identifier: Apache-2.0
 *
 * calls.h -- many asynchronous calls at a time, whose answers the main thread takes.
 *
 *     for (each node) {
 *         calls_add(&calls, &node->call, bytes);
 *         call_init(&node->call, &calls);
 *         call_begun(&node->call, lockd_get_async(client, ..., call_done, &node->call));
 *         while ((call = calls_next(&calls, CALLS_UNTIL_ROOM)) != NULL) {
 *             use call->rc and call->answer, then call_clear(call);
 *         }
 *     }
 *     the same inner loop with CALLS_UNTIL_EMPTY
 *
 * The *window* is the queue of calls that were added and not yet taken.  It limits their number and
 * size, and returns them in order.  A call may also stay outside it; call_wait() then awaits it.
 *
 * The client has a thread of its own.  So it keeps receiving answers while the main thread
 * waits for a slow disk or pager.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_CALLS_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_CALLS_H

#include "paxos/base/list.h"
#include "tools/lockctl/commands/tree/batch.h"

#include <pthread.h>
#include <stdatomic.h>

struct calls {
    struct lockctl *ctl;
    struct node_batch *batch;
    struct list window; /* Of struct tree_call, the oldest first. */
    size_t window_count, window_bytes;
    pthread_mutex_t mutex;
    pthread_cond_t any_done;
    size_t running; /* Under the mutex. */
};

/* One call.  It must not move in memory until it has ended.  A zeroed call counts as ended. */
struct tree_call {
    struct list at; /* In the window. */
    size_t bytes;
    struct calls *calls;
    atomic_bool is_running;
    enum lockd_rc rc;
    struct lockd_answer *answer; /* NULL: the call could not begin. */
};

void calls_begin(struct calls *calls, struct lockctl *ctl, struct node_batch *batch);
/* If calls still run, frees the client, which ends them.  The caller then frees the calls that
 * remain in `calls->window`. */
void calls_end(struct calls *calls);

/* Appends a call to the window.  `bytes` is the size of the content that it sends or receives. */
void calls_add(struct calls *calls, struct tree_call *call, size_t bytes);
bool calls_are_full(const struct calls *calls);

enum calls_until { CALLS_UNTIL_ROOM, CALLS_UNTIL_EMPTY };

/* Waits for the window's oldest call, and removes it.  Returns NULL instead once the window has
 * room or is empty, as `until` selects, or if the batch has stopped. */
struct tree_call *calls_next(struct calls *calls, enum calls_until until);

void call_init(struct tree_call *call, struct calls *calls);
/* Records `rc`, the return value of the asynchronous function. */
void call_begun(struct tree_call *call, enum lockd_rc rc);
/* The callback, with the struct tree_call as its context. */
void call_done(void *context, const struct lockd_answer *answer);
void call_wait(struct tree_call *call);
/* Frees the answer. */
void call_clear(struct tree_call *call);

#endif
