/* SPDX-License-Identifier: Apache-2.0
 *
 * bulk.c -- see bulk.h.
 */
#include "libclient/engine/internal.h"

#include "paxos/base/min_max.h"

enum {
    WINDOW_MS = 1000,
    WINDOW_BYTES_MIN = 64 * 1024,
};

void bulk_init(struct bulk *bulk)
{
    *bulk = (struct bulk){.window = WINDOW_BYTES_MIN};
    list_init(&bulk->waiting);
}

bool bulk_holds_back(const struct call *c)
{
    struct bulk *bulk = &c->engine->bulk;
    if (bulk->bytes_due == 0 || !operation_is(c->request.method, OP_IS_COMMAND)) {
        return false;
    }
    const size_t size = request_bytes(&c->request) / 3 * 4; /* Content may need base64. */
    if (size < BULK_BYTES || bulk->bytes_due + size <= bulk->window) {
        return false;
    }
    list_push_back(&bulk->waiting, &c->queue->runnable);
    return true;
}

/* Wakes the queues that have waited longest, until their calls would fill the window. */
static void wake_waiting(struct engine *e)
{
    struct bulk *bulk = &e->bulk;
    for (size_t bytes = bulk->bytes_due; !list_empty(&bulk->waiting) &&
                                         (bytes < bulk->window || bulk->bytes_due == 0);
         bytes += BULK_BYTES) {
        struct call_queue *queue = LIST_ELEMENT(bulk->waiting.next, struct call_queue, runnable);
        list_remove(&queue->runnable);
        call_queue_wake(e, queue);
    }
}

void bulk_count(struct call *c, bool sent)
{
    struct bulk *bulk = &c->engine->bulk;
    if (sent) {
        bulk->bytes_due += c->command_bytes;
        c->bulk_bytes_ahead = bulk->bytes_due;
    } else {
        bulk->bytes_due -= c->command_bytes;
        wake_waiting(c->engine);
    }
}

void bulk_answered(const struct call *c, uint64_t now_ms)
{
    const uint64_t bytes = c->bulk_bytes_ahead * WINDOW_MS / max_of(now_ms - c->sent_ms, 1);
    c->engine->bulk.window = (size_t)min_of(max_of(bytes, WINDOW_BYTES_MIN), ENGINE_COMMAND_BYTES);
}
