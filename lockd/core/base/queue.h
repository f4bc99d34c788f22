/* SPDX-License-Identifier: Apache-2.0
 *
 * queue.h -- commands from their arrival to their outcome.
 *
 * A new command is appended and waits for a slot.  The oldest queued commands are proposed
 * together as a batch.  They then wait for the entry that is chosen in their slot:
 *
 *              taken in order                          pushed
 *        <---- [ proposed: slots s, s+1, ... ][ queued ] <----
 *
 * One queue is enough, because the log fills and applies its slots in order.  So nothing is
 * ever searched for, and nothing is allocated after the start.
 *
 * The queue stores the encoding of a command only until the command is proposed.
 */
#ifndef LOCKD_CORE_BASE_QUEUE_H
#define LOCKD_CORE_BASE_QUEUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "paxos/base/bytes.h"

/* ------------------------------------------------------------- byte ring */

/* Pieces of bytes in the order of arrival.  Each is contiguous.  An empty ring restarts at its
 * beginning, so in ordinary use only its first pages are ever touched. */
struct byte_ring {
    uint8_t *data;
    size_t capacity;
    size_t first; /* Start of the oldest piece. */
    size_t end;   /* End of the newest piece. */
    size_t wrap;  /* While `wrapped`: end of the last piece before the end of `data`. */
    size_t used;  /* Size of all pieces; the gap at a wrap is not counted. */
    bool wrapped; /* The newest piece lies before the oldest. */
};

/* Returns contiguous space for one piece.  NULL: there is none. */
uint8_t *byte_ring_push(struct byte_ring *ring, size_t size);

/* Frees the oldest pieces, which take `size` contiguous bytes. */
void byte_ring_drop(struct byte_ring *ring, size_t size);

/* --------------------------------------------------------------- the queue */

struct intent;

/* A command, and the client that waits for its outcome.  The queue doesn't interpret
 * `client`, `tag`, `intent` and `op`, except that op 0 means that no client waits: the
 * command is executed, and its outcome is not reported. */
struct pending {
    uint64_t client;
    uint64_t tag;
    struct intent *intent; /* NULL: none. */
    uint64_t since_ms;     /* When the command was queued. */
    uint32_t size;         /* Of the encoded command. */
    uint16_t reads_kib;    /* Content that it returns, about. */
    uint16_t cost;         /* See backlog.h; 0: no client has sent the command. */
    bool is_bulk;
    uint8_t shortages; /* Those that refuse it if they begin while it waits. */
    uint8_t op;
};

/* What has become of a new command. */
enum queued {
    QUEUE_JOINED = 1,
    QUEUE_HELD, /* It waits in the backlog, or until clients have dropped what it may change. */
    QUEUE_REFUSED,
};

/* Commands that share a slot. */
struct pending_slot {
    uint64_t slot;
    uint64_t epoch; /* Of the mastership in which the commands were proposed. */
    uint32_t count;
    size_t size;
    size_t reads;
};

enum { PENDING_SLOTS_MAX = 256 }; /* Slots proposed and not yet applied. */

struct pending_queue {
    struct pending *commands; /* Ring of `capacity`.  Like `bytes`, it restarts when empty. */
    uint32_t capacity;
    uint32_t first;
    uint32_t count;
    uint32_t queued; /* The newest `queued` commands are not yet proposed. */
    uint32_t bulk_count; /* Commands that are bulk... */
    uint64_t bulk_cost;  /* ...and their cost. */

    struct byte_ring bytes;
    size_t next;      /* Offset in `bytes` of the oldest queued command. */
    size_t reads;     /* What all queued commands return. */
    size_t bytes_max; /* Largest size of all queued commands. */

    struct pending_slot slots[PENDING_SLOTS_MAX]; /* Ring. */
    uint32_t slots_first;
    uint32_t slots_count;
    size_t slots_bytes; /* Size of the commands in those slots, and of what they return. */
};

/* The capacity that a ring needs so that `bytes_max` bytes in pieces of at most `piece_max`
 * always fit, wherever it wraps. */
static inline size_t pending_ring_size(size_t bytes_max, size_t piece_max)
{
    return bytes_max + piece_max;
}

/* Queues a command.  Returns the space into which the caller writes command->size bytes.
 * NULL: a limit is reached. */
uint8_t *pending_push(struct pending_queue *q, const struct pending *command);

/* Returns the encoded commands of the next batch to propose, in order: at most `count_max`
 * commands.  They return about `ret_reads` bytes.  That, or their size, is more than `size_max`
 * only for a single command.  False when nothing is queued or too many slots are open. */
bool pending_next_batch(const struct pending_queue *q, uint32_t count_max, size_t size_max,
                        struct bytes *ret_bytes, uint32_t *ret_count, size_t *ret_reads);

/* The next `count` commands, which take `size` bytes and return `reads`, were proposed in
 * `slot`. */
void pending_proposed(struct pending_queue *q, uint64_t slot, uint64_t epoch, uint32_t count,
                      size_t size, size_t reads);

/* The oldest proposed slot whose outcome is not known yet; NULL: none. */
const struct pending_slot *pending_oldest(const struct pending_queue *q);

/* Removes and returns the next command of the oldest slot.  The slot is removed with its
 * last command. */
struct pending pending_take(struct pending_queue *q);

/* pending_queued() returns a command that is not yet proposed; `index` is below q->queued.
 * pending_drop_queued() removes all of them: they will never be proposed. */
const struct pending *pending_queued(const struct pending_queue *q, uint32_t index);
void pending_drop_queued(struct pending_queue *q);

/* Calls `change` for each command in the queue. */
void pending_each(struct pending_queue *q,
                  void (*change)(void *context, struct pending *command), void *context);

/* Asserts the invariants of the queue. */
void pending_check(const struct pending_queue *q);

#endif
