/* SPDX-License-Identifier: Apache-2.0
 *
 * bulk.h -- keeps a client's large commands from delaying its KeepAlives.
 *
 * A KeepAlive waits behind all bytes that were sent before it, in buffers that the client can't
 * see.  So the unanswered large commands may have only as many bytes as the replies show to get
 * through in a second.  A single command is always allowed.  Small calls of other queues pass.
 */
#ifndef LIBCLIENT_ENGINE_BULK_H
#define LIBCLIENT_ENGINE_BULK_H

#include "libclient/engine/call.h"

enum { BULK_BYTES = 1024 }; /* A command whose line has this size is large. */

struct bulk {
    size_t bytes_due;    /* Of the unanswered large commands. */
    size_t window;       /* The limit for `bytes_due`. */
    struct list waiting; /* Queues whose next call doesn't fit into the window. */
};

void bulk_init(struct bulk *bulk);

/* Whether the call, which is the next of its queue, must wait.  The queue is then woken later. */
bool bulk_holds_back(const struct call *c);

/* Call when a large command becomes sent, or stops being so. */
void bulk_count(struct call *c, bool sent);

/* Call when the reply to a large command arrives. */
void bulk_answered(const struct call *c, uint64_t now_ms);

#endif
