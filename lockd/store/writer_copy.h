/* SPDX-License-Identifier: Apache-2.0
 *
 * writer_copy.h -- copies of the data that passes between the loop and the writer's thread.
 *
 * Each copy is one block of memory with everything that it points to, so free() releases it.  Only
 * a checkpoint isn't copied, because it is large, and its owner keeps it until it is written.  All
 * functions return NULL if memory runs out.
 */
#ifndef LOCKD_STORE_WRITER_COPY_H
#define LOCKD_STORE_WRITER_COPY_H

#include "lockd/store/writer.h"
#include "paxos/base/list.h"

/* The log part of a batch, or its checkpoint. */
struct job {
    struct list link;
    uint64_t number; /* Of the batch: 1, 2, 3, ... */
    size_t bytes;    /* Size of the block, and of the checkpoint's rows. */
    struct store_batch batch;
};

struct job *job_new_log(const struct store_batch *batch); /* Everything but the checkpoint. */
struct job *job_new_checkpoint(const struct store_set *set);

/* Reads the requested entries from the log, up to the first gap and the limits of a message.
 * NULL: `ret_error` has the reason. */
struct writer_read *read_new_log(struct store *store, const struct paxos_wanted *wanted,
                                 const char **ret_error);

/* `part` is the result of store_part(). */
struct writer_read *read_new_part(const struct paxos_part_wanted *wanted, uint64_t tag,
                                  const struct paxos_part *part);

#endif
