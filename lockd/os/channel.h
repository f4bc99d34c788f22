/* SPDX-License-Identifier: Apache-2.0
 *
 * channel.h -- passes messages from one thread to another, in batches and in order.
 *
 *     sender:    channel_begin(), channel_add() ...  channel_send() --> wake()
 *     receiver:  channel_receive() --> a batch --> channel_release()
 *
 * The channel itself never waits.  The sender can see how much the receiver has yet to read,
 * and must limit that.
 */
#ifndef LOCKD_OS_CHANNEL_H
#define LOCKD_OS_CHANNEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { CHANNEL_BATCH = 256 * 1024 /* Bytes at which a batch is sent. */ };

struct channel;

/* The messages of a batch are in `data`, from `read` to `size`. */
struct batch {
    struct batch *next;
    char *data;
    size_t size, capacity, read;
};

/* `wake(context)` is called on the sender's thread when a batch was sent.  It may wait until
 * the receiver has read enough.  NULL: out of memory. */
struct channel *channel_new(void (*wake)(void *context), void *context);
void channel_free(struct channel *c); /* Takes NULL. */

/* Begins a message.  Sends the batch if it is large already. */
void channel_begin(struct channel *c);

/* Returns room for `size` bytes more, whose address is a multiple of 8.  It is valid until the
 * next call.  Ends the process if there is no memory, because no message may be lost. */
void *channel_add(struct channel *c, size_t size);

/* Gives back the last `size` bytes that were added, a multiple of 8. */
void channel_take_back(struct channel *c, size_t size);

void channel_send(struct channel *c);

/* Bytes that were sent and not yet released. */
size_t channel_unread(struct channel *c);

/* Returns the oldest batch; NULL: there is none. */
struct batch *channel_receive(struct channel *c);
void channel_release(struct channel *c, struct batch *batch);

/* Returns the next `size` bytes of the batch, as they were added. */
static inline void *batch_read(struct batch *batch, size_t size)
{
    void *data = batch->data + batch->read;
    batch->read += (size + 7) / 8 * 8;
    return data;
}

#endif
