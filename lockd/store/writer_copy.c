/* SPDX-License-Identifier: Apache-2.0
 *
 * writer_copy.c -- see writer_copy.h.
 */
#include "lockd/store/writer_copy.h"

#include <stdlib.h>
#include <string.h>

/* -------------------------------------------------------------------- blocks */

/* A block of memory that is filled piece by piece.  Each piece is aligned for any type. */
struct block {
    uint8_t *at; /* The next piece goes here. */
    uint8_t *end;
};

static size_t aligned(size_t size)
{
    return (size + _Alignof(max_align_t) - 1) & ~(_Alignof(max_align_t) - 1);
}

/* False: out of memory. */
static bool block_new(struct block *ret_block, size_t size)
{
    uint8_t *data = malloc(size);
    if (data == NULL) {
        return false;
    }
    *ret_block = (struct block){.at = data, .end = data + size};
    return true;
}

static void *block_add(struct block *block, const void *data, size_t size)
{
    assert((size_t)(block->end - block->at) >= aligned(size));
    void *copy = block->at;
    block->at += aligned(size);
    if (size > 0) {
        memcpy(copy, data, size);
    }
    return copy;
}

static struct bytes block_add_bytes(struct block *block, struct bytes bytes)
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
    struct block block;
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

struct job *job_new_set(const struct store_set *set)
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

/* A read of the log in progress.  `data` moves when it grows, so the entries' pointers to it
 * are set at the end. */
struct log_read {
    uint64_t next_slot;
    uint32_t count;
    struct paxos_entry entries[PAXOS_MESSAGE_ENTRIES];
    uint8_t *data;
    size_t size, capacity;
    bool out_of_memory;
};

static bool add_entry(void *context, const struct paxos_entry *entry)
{
    struct log_read *r = context;
    const struct bytes data = entry->value.data;
    const size_t first_size = r->count == 0 ? 0 : r->entries[0].value.data.size;
    if (entry->slot != r->next_slot ||
        (r->count > 0 && r->size - first_size + data.size > PAXOS_MESSAGE_BYTES)) {
        return false;
    }
    if (r->capacity - r->size < data.size) {
        const size_t capacity = 2 * r->capacity + data.size;
        uint8_t *grown = realloc(r->data, capacity);
        if (grown == NULL) {
            r->out_of_memory = true;
            return false;
        }
        r->data = grown;
        r->capacity = capacity;
    }
    if (data.size > 0) {
        memcpy(r->data + r->size, data.data, data.size);
    }
    r->size += data.size;
    r->entries[r->count++] = *entry;
    r->next_slot++;
    return true;
}

static struct writer_read *finish_log_read(const struct paxos_wanted *wanted,
                                           const struct log_read *r)
{
    const size_t entries_size = r->count * sizeof(r->entries[0]);
    struct block block;
    if (!block_new(&block, aligned(sizeof(struct writer_read)) + aligned(entries_size) +
                               aligned(r->size))) {
        return NULL;
    }
    struct writer_read *read = block_add(&block, &(struct writer_read){0}, sizeof(*read));
    struct paxos_entry *entries = block_add(&block, r->entries, entries_size);
    const uint8_t *data = block_add(&block, r->data, r->size);
    for (uint32_t i = 0; i < r->count; i++) {
        entries[i].value.data.data = data;
        data += r->entries[i].value.data.size;
    }
    read->answer = (struct paxos_log_read){.peer = wanted->peer,
                                           .slot = wanted->slot,
                                           .entries = entries,
                                           .entries_count = r->count};
    return read;
}

struct writer_read *read_new_log(struct store *store, const struct paxos_wanted *wanted,
                                 const char **ret_error)
{
    struct log_read r = {.next_slot = wanted->slot};
    const enum store_rc rc = store_visit_log(store, wanted->slot, wanted->last,
                                             PAXOS_MESSAGE_ENTRIES, add_entry, &r);
    struct writer_read *read =
        rc == STORE_OK && !r.out_of_memory ? finish_log_read(wanted, &r) : NULL;
    free(r.data);
    *ret_error = rc == STORE_OK ? "out of memory" : store_error(store);
    return read;
}

struct writer_read *read_new_part(const struct paxos_part_wanted *wanted, uint64_t tag,
                                  const struct paxos_part *part)
{
    struct block block;
    if (!block_new(&block, aligned(sizeof(struct writer_read)) + aligned(part->data.size))) {
        return NULL;
    }
    const struct writer_read head = {
        .is_part = true, .tag = tag, .wanted = *wanted, .part = *part};
    struct writer_read *read = block_add(&block, &head, sizeof(head));
    read->part.data = block_add_bytes(&block, part->data);
    return read;
}
