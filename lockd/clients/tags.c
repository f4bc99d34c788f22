/* SPDX-License-Identifier: Apache-2.0
 *
 * tags.c -- see tags.h.
 *
 * Slots are in chunks that never move, and a tag is the number of a slot.  `next` links the
 * free slots.  `next` and `previous` link the slots of a connection.
 */
#include "lockd/clients/tags.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum { CHUNK = 256 }; /* Slots in a chunk. */

struct slot {
    uint64_t client; /* 0: free. */
    uint32_t next, previous;
    uint32_t command_bytes;
    uint16_t size;
    uint8_t kind;
    char id[WIRE_ID_MAX];
};

struct tags {
    struct slot **chunks;
    uint32_t chunks_count;
    uint32_t free; /* The first free slot; 0: none. */
};

struct tags *tags_new(void)
{
    return calloc(1, sizeof(struct tags));
}

void tags_free(struct tags *t)
{
    if (t != NULL) {
        for (uint32_t i = 0; i < t->chunks_count; i++) {
            free(t->chunks[i]);
        }
        free(t->chunks);
        free(t);
    }
}

static struct slot *slot_at(const struct tags *t, uint32_t tag)
{
    assert(tag / CHUNK < t->chunks_count);
    return &t->chunks[tag / CHUNK][tag % CHUNK];
}

static bool grow(struct tags *t)
{
    struct slot **chunks = realloc(t->chunks, (t->chunks_count + 1) * sizeof chunks[0]);
    if (chunks == NULL) {
        return false;
    }
    t->chunks = chunks;
    struct slot *chunk = calloc(CHUNK, sizeof *chunk);
    if (chunk == NULL) {
        return false;
    }
    const uint32_t first = t->chunks_count * CHUNK;
    t->chunks[t->chunks_count++] = chunk;
    /* Slot 0 stays unused, because 0 means "none". */
    for (uint32_t i = CHUNK; i-- > (first == 0 ? 1u : 0u);) {
        chunk[i].next = t->free;
        t->free = first + i;
    }
    return true;
}

uint32_t tags_take(struct tags *t, struct tag_list *list, uint64_t client, struct bytes id,
                   enum tag_kind kind, uint32_t command_bytes)
{
    assert(client != 0);
    assert(id.size <= WIRE_ID_MAX);
    if (t->free == 0 && !grow(t)) {
        return 0;
    }
    const uint32_t tag = t->free;
    struct slot *slot = slot_at(t, tag);
    assert(slot->client == 0);
    t->free = slot->next;
    slot->client = client;
    slot->size = (uint16_t)id.size;
    slot->kind = (uint8_t)kind;
    slot->command_bytes = kind == TAG_PATIENT ? 0 : command_bytes;
    memcpy(slot->id, id.chars, id.size);

    slot->previous = 0;
    slot->next = list->first;
    if (list->first != 0) {
        slot_at(t, list->first)->previous = tag;
    }
    list->first = tag;
    list->count++;
    list->patient += kind == TAG_PATIENT;
    list->large += kind == TAG_LARGE;
    list->command_bytes += slot->command_bytes;
    return tag;
}

bool tags_find(const struct tags *t, uint64_t tag, uint64_t client, struct bytes *ret_id)
{
    if (tag == 0 || tag >= (uint64_t)t->chunks_count * CHUNK) {
        return false;
    }
    const struct slot *slot = slot_at(t, (uint32_t)tag);
    if (slot->client != client) {
        return false;
    }
    *ret_id = (struct bytes){.chars = slot->id, .size = slot->size};
    return true;
}

void tags_be_patient(struct tags *t, struct tag_list *list, uint64_t tag)
{
    struct slot *slot = slot_at(t, (uint32_t)tag);
    assert(slot->client != 0);
    list->patient += slot->kind != TAG_PATIENT;
    list->large -= slot->kind == TAG_LARGE;
    list->command_bytes -= slot->command_bytes;
    slot->command_bytes = 0;
    slot->kind = TAG_PATIENT;
}

void tags_release(struct tags *t, struct tag_list *list, uint64_t tag)
{
    struct slot *slot = slot_at(t, (uint32_t)tag);
    assert(slot->client != 0);
    assert(list->count > 0);
    if (slot->next != 0) {
        slot_at(t, slot->next)->previous = slot->previous;
    }
    if (slot->previous != 0) {
        slot_at(t, slot->previous)->next = slot->next;
    } else {
        assert(list->first == tag);
        list->first = slot->next;
    }
    list->count--;
    list->patient -= slot->kind == TAG_PATIENT;
    list->large -= slot->kind == TAG_LARGE;
    list->command_bytes -= slot->command_bytes;
    assert(list->patient + list->large <= list->count);
    slot->client = 0;
    slot->next = t->free;
    t->free = (uint32_t)tag;
}

void tags_release_all(struct tags *t, struct tag_list *list)
{
    while (list->first != 0) {
        tags_release(t, list, list->first);
    }
    assert(list->count == 0);
}
