/* SPDX-License-Identifier: Apache-2.0
 *
 * channel.c -- see channel.h.
 */
#include "lockd/os/channel.h"

#include "lockd/os/memory.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

enum {
    CAPACITY_FIRST = 64 * 1024,
    SPARES_MAX = 4,                     /* Unused batches that are retained, at most. */
    SPARE_CAPACITY = 2 * CHANNEL_BATCH, /* Larger ones are freed. */
};

struct channel {
    void (*wake)(void *context);
    void *context;
    struct batch *filling; /* Only the sender uses it; NULL: nothing was added. */

    pthread_mutex_t lock; /* Protects all fields below. */
    struct batch *first, *last;
    struct batch *spares;
    uint32_t spares_count;
    size_t unread;
};

struct channel *channel_new(void (*wake)(void *context), void *context)
{
    struct channel *c = calloc(1, sizeof *c);
    if (c != NULL) {
        c->wake = wake;
        c->context = context;
        pthread_mutex_init(&c->lock, NULL);
    }
    return c;
}

static void free_batch(struct batch *batch)
{
    free(batch->data);
    free(batch);
}

static void free_all(struct batch *batch)
{
    while (batch != NULL) {
        struct batch *next = batch->next;
        free_batch(batch);
        batch = next;
    }
}

void channel_free(struct channel *c)
{
    if (c == NULL) {
        return;
    }
    free_all(c->filling);
    free_all(c->first);
    free_all(c->spares);
    pthread_mutex_destroy(&c->lock);
    free(c);
}

/* ------------------------------------------------------------------- sender */

static struct batch *new_batch(struct channel *c)
{
    pthread_mutex_lock(&c->lock);
    struct batch *batch = c->spares;
    if (batch != NULL) {
        c->spares = batch->next;
        c->spares_count--;
    }
    pthread_mutex_unlock(&c->lock);
    if (batch == NULL) {
        batch = calloc(1, sizeof *batch);
        if (batch == NULL) {
            memory_exhausted();
        }
    }
    batch->next = NULL;
    batch->size = batch->read = 0;
    return batch;
}

static void grow(struct batch *batch, size_t size)
{
    size_t capacity = batch->capacity == 0 ? CAPACITY_FIRST : batch->capacity;
    while (capacity < size) {
        capacity *= 2;
    }
    char *data = realloc(batch->data, capacity);
    if (data == NULL) {
        memory_exhausted();
    }
    batch->data = data;
    batch->capacity = capacity;
}

void channel_begin(struct channel *c)
{
    if (c->filling != NULL && c->filling->size >= CHANNEL_BATCH) {
        channel_send(c);
    }
}

void *channel_add(struct channel *c, size_t size)
{
    const size_t rounded = (size + 7) / 8 * 8;
    if (c->filling == NULL) {
        c->filling = new_batch(c);
    }
    struct batch *batch = c->filling;
    if (batch->capacity - batch->size < rounded) {
        grow(batch, batch->size + rounded);
    }
    void *room = batch->data + batch->size;
    batch->size += rounded;
    return room;
}

void channel_take_back(struct channel *c, size_t size)
{
    assert(c->filling->size >= size && size % 8 == 0);
    c->filling->size -= size;
}

void channel_send(struct channel *c)
{
    struct batch *batch = c->filling;
    if (batch == NULL) {
        return;
    }
    c->filling = NULL;
    pthread_mutex_lock(&c->lock);
    if (c->first == NULL) {
        c->first = batch;
    } else {
        c->last->next = batch;
    }
    c->last = batch;
    c->unread += batch->size;
    pthread_mutex_unlock(&c->lock);
    c->wake(c->context);
}

size_t channel_unread(struct channel *c)
{
    pthread_mutex_lock(&c->lock);
    const size_t unread = c->unread;
    pthread_mutex_unlock(&c->lock);
    return unread;
}

/* ----------------------------------------------------------------- receiver */

struct batch *channel_receive(struct channel *c)
{
    pthread_mutex_lock(&c->lock);
    struct batch *batch = c->first;
    if (batch != NULL) {
        c->first = batch->next;
    }
    pthread_mutex_unlock(&c->lock);
    return batch;
}

void channel_release(struct channel *c, struct batch *batch)
{
    pthread_mutex_lock(&c->lock);
    c->unread -= batch->size;
    const bool keep = c->spares_count < SPARES_MAX && batch->capacity <= SPARE_CAPACITY;
    if (keep) {
        batch->next = c->spares;
        c->spares = batch;
        c->spares_count++;
    }
    pthread_mutex_unlock(&c->lock);
    if (!keep) {
        free_batch(batch);
    }
}
