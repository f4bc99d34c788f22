/* SPDX-License-Identifier: Apache-2.0
 *
 * writer_copy.c -- see writer_copy.h.
 */
#include "lockd/store/writer_copy.h"

#include <stdlib.h>
#include <string.h>

/* -------------------------------------------------------------------- blocks */

/* A block of memory that is filled piece by piece.  Each piece is aligned for any type. */
struct copy_block {
    uint8_t *at; /* The next piece goes here. */
    uint8_t *end;
};

static size_t aligned(size_t size)
{
    return (size + _Alignof(max_align_t) - 1) & ~(_Alignof(max_align_t) - 1);
}

/* False: out of memory. */
static bool block_new(struct copy_block *ret_block, size_t size)
{
    uint8_t *data = malloc(size);
    if (data == NULL) {
        return false;
    }
    *ret_block = (struct copy_block){.at = data, .end = data + size};
    return true;
}

static void *block_add(struct copy_block *block, const void *data, size_t size)
{
    assert((size_t)(block->end - block->at) >= aligned(size));
    void *copy = block->at;
    block->at += aligned(size);
    if (size > 0) {
        memcpy(copy, data, size);
    }
    return copy;
}

static struct bytes block_add_bytes(struct copy_block *block, struct bytes bytes)
{
    /* A row with a NULL value is deleted, one with an empty value isn't. */
    return bytes.data == NULL ? bytes
                              : bytes_of(block_add(block, bytes.data, bytes.size), bytes.size);
}

/* ---------------------------------------------------------------------- jobs */

struct job *job_new_log(const struct store_batch *batch)
{
    size_t size = aligned(sizeof(struct job));
    size += batch->hard == NULL ? 0 : aligned(sizeof(*batch->hard));
    size += batch->peers == NULL ? 0 : aligned(sizeof(*batch->peers));
    size += aligned(batch->entries_count * sizeof(*batch->entries));
    for (uint32_t i = 0; i < batch->entries_count; i++) {
        size += aligned(batch->entries[i].value.data.size);
    }
    size += batch->part == NULL
                ? 0
                : aligned(sizeof(*batch->part)) + aligned(batch->part->data.size);
    struct copy_block block;
    if (!block_new(&block, size)) {
        return NULL;
    }
    struct job *job =
        block_add(&block, &(struct job){.bytes = size, .batch = *batch}, sizeof(*job));
    job->batch.set = NULL;
    if (batch->hard != NULL) {
        job->batch.hard = block_add(&block, batch->hard, sizeof(*batch->hard));
    }
    if (batch->peers != NULL) {
        job->batch.peers = block_add(&block, batch->peers, sizeof(*batch->peers));
    }
    struct paxos_entry *entries =
        block_add(&block, batch->entries, batch->entries_count * sizeof(*batch->entries));
    for (uint32_t i = 0; i < batch->entries_count; i++) {
        entries[i].value.data = block_add_bytes(&block, entries[i].value.data);
    }
    job->batch.entries = entries;
    if (batch->part != NULL) {
        struct paxos_part *part = block_add(&block, batch->part, sizeof(*batch->part));
        part->data = block_add_bytes(&block, part->data);
        job->batch.part = part;
    }
    assert(block.at == block.end);
    return job;
}

struct job *job_new_checkpoint(const struct store_set *set)
{
    struct job *job = malloc(sizeof(*job));
    if (job != NULL) {
        *job = (struct job){.bytes = sizeof(*job), .batch.set = set};
        for (uint32_t i = 0; i < set->rows_count; i++) {
            job->bytes += set->rows[i].key.size + set->rows[i].value.size;
        }
    }
    return job;
}

/* --------------------------------------------------------------------- reads */

/* A read of the log in progress.  Its block begins with the struct writer_read. */
struct log_read {
    struct writer_read *read;
    struct paxos_entry *entries;
    uint8_t *data; /* Of all entries, one after the other. */
    size_t size;
};

static bool add_entry(void *context, const struct paxos_entry *entry)
{
    struct log_read *r = context;
    struct paxos_log_read *answer = &r->read->answer;
    const struct bytes data = entry->value.data;
    if (entry->slot != answer->slot + answer->entries_count ||
        data.size > PAXOS_MESSAGE_BYTES - r->size) {
        return false;
    }
    struct paxos_entry *copy = &r->entries[answer->entries_count++];
    *copy = *entry;
    copy->value.data.data = r->data + r->size;
    if (data.size > 0) {
        memcpy(r->data + r->size, data.data, data.size);
    }
    r->size += data.size;
    /* Writes wait meanwhile, so don't read an entry that is unlikely to fit. */
    return data.size <= PAXOS_MESSAGE_BYTES - r->size;
}

struct writer_read *read_new_log(struct store *store, const struct paxos_wanted *wanted,
                                 const char **ret_error)
{
    static_assert((size_t)PAXOS_VALUE_MAX <= PAXOS_MESSAGE_BYTES, "the first entry always fits");
    const size_t entries_size = aligned(PAXOS_MESSAGE_ENTRIES * sizeof(struct paxos_entry));
    struct copy_block block;
    if (!block_new(&block,
                   aligned(sizeof(struct writer_read)) + entries_size + PAXOS_MESSAGE_BYTES)) {
        *ret_error = "out of memory";
        return NULL;
    }
    struct log_read r = {.read = block_add(&block, &(struct writer_read){0}, sizeof *r.read)};
    r.entries = (void *)block.at;
    r.data = block.at + entries_size;
    r.read->answer =
        (struct paxos_log_read){.peer = wanted->peer, .slot = wanted->slot, .entries = r.entries};
    if (store_visit_log(store, wanted->slot, wanted->last, PAXOS_MESSAGE_ENTRIES, add_entry, &r) !=
        STORE_OK) {
        *ret_error = store_error(store);
        free(r.read);
        return NULL;
    }
    return r.read;
}

struct writer_read *read_new_part(const struct paxos_part_wanted *wanted, uint64_t tag,
                                  const struct paxos_part *part)
{
    struct copy_block block;
    if (!block_new(&block, aligned(sizeof(struct writer_read)) + aligned(part->data.size))) {
        return NULL;
    }
    const struct writer_read head = {
        .is_part = true, .tag = tag, .wanted = *wanted, .part = *part};
    struct writer_read *read = block_add(&block, &head, sizeof(head));
    read->part.data = block_add_bytes(&block, part->data);
    return read;
}
