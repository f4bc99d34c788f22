/* SPDX-License-Identifier: Apache-2.0
 *
 * read_queue.c -- see read_queue.h.
 */
#include "lockd/core/base/read_queue.h"


#include "paxos/base/pure.h"

enum { READ_NAME_BYTES = 128 }; /* Space for names per waiting read, on average. */

/* Appends a read, with `bytes` bytes for names.  NULL: the queue is full. */
static struct pending_read *read_push(struct read_queue *q, size_t bytes, uint8_t **ret_names)
{
    if (q->count == q->capacity) {
        return NULL;
    }
    *ret_names = byte_ring_push(&q->names, bytes);
    if (*ret_names == NULL) {
        return NULL;
    }
    q->count++;
    return read_queue_at(q, q->count - 1);
}

struct pending_read *read_queue_add(struct service *s, uint64_t now_ms,
                                    const struct wire_request *request, size_t bytes,
                                    uint8_t **ret_names)
{
    uint64_t round = 0;
    if (s->epoch == 0 || s->closing ||
        paxos_confirm(s->paxos, now_ms, /* urgent= */ true, &round) != PAXOS_OK) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return NULL;
    }
    struct pending_read *read = read_push(s->read_queue, bytes, ret_names);
    if (read == NULL) {
        reply_to(s, request, SERVICE_OVERLOADED);
        return NULL;
    }
    *read = (struct pending_read){
        .client = request->caller.client,
        .tag = request->caller.tag,
        .round = round,
        .epoch = s->epoch,
        .op = (uint8_t)request->method,
    };
    return read;
}

void read_denied(struct service *s, uint64_t now_ms, const struct wire_request *request)
{
    uint8_t *names;
    struct pending_read *read = read_queue_add(s, now_ms, request, /* bytes= */ 0, &names);
    if (read != NULL) {
        read->denied_session = request->session;
    }
}

void read_queue_lost(struct service *s)
{
    while (s->read_queue->count > 0) {
        const struct pending_read *read = read_queue_at(s->read_queue, 0);
        if (read->op != 0) {
            reply_not_master(s, read->client, read->tag, read->op);
        }
        read_queue_drop(s->read_queue);
    }
}

void read_queue_forget(struct service *s)
{
    for (uint32_t i = 0; i < s->read_queue->count; i++) {
        struct pending_read *read = read_queue_at(s->read_queue, i);
        if (has_disconnected(s, read->client)) {
            read->op = 0;
        }
    }
}

static size_t names_size(const struct service *s)
{
    return (size_t)s->config.reads_max * READ_NAME_BYTES + LEASE_PATH_MAX + LEASE_COMPONENT_MAX;
}

void read_queue_init(struct service *s)
{
    struct read_queue *q = module_new(s, sizeof *q);
    s->read_queue = q;
    q->capacity = s->config.reads_max;
    q->reads = table_new(s, q->capacity, sizeof *q->reads);
    q->names.capacity = names_size(s);
    q->names.data = table_new(s, q->names.capacity, 1);
}

void read_queue_free(struct service *s)
{
    struct read_queue *q = s->read_queue;
    table_free(s, q->reads, q->capacity, sizeof *q->reads);
    table_free(s, q->names.data, q->names.capacity, 1);
    module_free(s, q, sizeof *q);
}

void read_queue_check(const struct service *s)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < s->read_queue->count; i++) {
        const struct pending_read *read = read_queue_at(s->read_queue, i);
        assert(read->epoch == s->epoch);
        bytes += (size_t)read->path_size + read->after_size;
    }
    assert(bytes == s->read_queue->names.used);
    assert(s->read_queue->count > 0 || s->read_queue->first == 0);
}
