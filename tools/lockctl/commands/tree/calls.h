/* SPDX-License-Identifier: Apache-2.0
 *
 * calls.h -- many asynchronous calls at a time, whose answers the main thread takes.
 *
 *     struct tree_call call;
 *     call_init(&call, &calls);
 *     call_begun(&call, lockd_delete_async(client, ..., call_done, &call));
 *     ...                                     other calls
 *     call_wait(&call);                       call.rc, call.answer
 *     call_clear(&call);
 *
 * The client has a thread of its own.  So it keeps receiving answers while the main thread
 * waits for a slow disk or pager.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_CALLS_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_CALLS_H

#include "tools/lockctl/lockctl.h"

#include <pthread.h>
#include <stdatomic.h>

enum {
    /* A replica works on 64 requests of a connection at a time.  Another 64 can be in
     * transit. */
    CALLS_MAX = 128,
    /* Bytes of content in flight.  More would not be faster, and on a slow line the last call
     * would reach its timeout. */
    CALLS_BYTES_MAX = 1024 * 1024,
};

struct calls {
    struct lockctl *ctl;
    pthread_mutex_t mutex;
    pthread_cond_t any_done;
    size_t running; /* Under the mutex. */
};

/* One call.  It must not move in memory until it has ended. */
struct tree_call {
    struct calls *calls;
    atomic_bool done;
    enum lockd_rc rc;
    struct lockd_answer *answer; /* NULL: the call could not begin. */
};

void calls_begin(struct calls *calls, struct lockctl *ctl);
/* If calls still run, frees the client, which ends them. */
void calls_end(struct calls *calls);

void call_init(struct tree_call *call, struct calls *calls);
/* Records `rc`, the return value of the asynchronous function. */
void call_begun(struct tree_call *call, enum lockd_rc rc);
/* The callback, with the struct tree_call as its context. */
void call_done(void *context, const struct lockd_answer *answer);
void call_wait(struct tree_call *call);
/* Frees the answer. */
void call_clear(struct tree_call *call);

#endif
