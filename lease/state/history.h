/* SPDX-License-Identifier: Apache-2.0
 *
 * history.h -- the events of recent changes, for watches.
 *
 * Every change of a node or a lock appends an event. Events are stored encoded, one after the
 * other, in *chunks* of a few KiB. Each chunk is a record:
 *
 *     floor     chunk            chunk            newest chunk
 *       | [e 7][e 8][e 8]  [e 8][e 9] ... [e 41]  [e 42][e 43]      ) capacity
 *       '-- older chunks are deleted
 *
 * History doesn't depend on watches: an event is encoded once, however many clients will
 * receive it.
 */
#ifndef LEASE_STATE_HISTORY_H
#define LEASE_STATE_HISTORY_H

#include "lease/state/lock.h"

enum {
    CHUNK_CAPACITY = 8 * 1024, /* Bytes of events. A larger event has a chunk of its own. */
    EVENT_FIXED_SIZE = 1 + 1 + 8 + 8 + 8 + 2 + 1, /* Bytes that every event has. */
    CHUNK_EVENTS_MAX = CHUNK_CAPACITY / EVENT_FIXED_SIZE + 1,
};

/* `key.id` is the revision of its first event. `key.sub` is how many chunks before it have
 * events of that revision. */
struct chunk {
    struct record record;
    uint64_t checksum; /* Over all events; the seed for each is the checksum before it. */
    uint64_t last;     /* Revision of the last event. */
    uint32_t size;     /* Bytes of events. */
    uint32_t capacity;
    bool changes_acls; /* One of the events is in the index of acl_history.h. */
    uint8_t events[];
};

/* Appends an event of the current command, at its revision. The caller sets `change` and the
 * members that belong to it. The others are set from `node` as it is now, and the principal
 * from machine_set_cause(). */
void history_append(struct lease_state *l, const struct lease_at *at, const struct node *node,
                    struct lease_event event);

/* Appends LEASE_RELOCATED for a top-level name, which may be empty. */
void history_append_relocated(struct lease_state *l, const struct lease_at *at,
                              struct bytes name);

/* Appends an event about a claim of this session. Call it before the claim leaves its lock,
 * whose token the event needs. */
void history_append_claim(struct lease_state *l, const struct lease_at *at,
                          const struct session *session, const struct claim *claim,
                          enum lease_change change, bool failed);

/* The revision of the event that includes the file's present content; 0: there is none in the
 * newer half of history. The older half doesn't count, because it may soon be deleted. */
uint64_t history_content_revision(const struct lease_state *l, const struct node *node);

/* Call at the end of each command. Updates the record of the newest chunk, and deletes the
 * oldest chunks if history is too large. */
void history_end_command(struct lease_state *l);

/* Deletes now some of the chunks that history_end_command() would delete, so that a command with
 * any number of events needs no more memory. From LEASE_VERSION_STEPS on, each new chunk does
 * this. An older command must not read history afterwards, or its result would change. */
void history_make_room(struct lease_state *l);

/* The size that history may have after the next command; see `caps_history` of a command. */
uint64_t history_room_for(const struct lease_state *l, bool is_capped);

/* Drops events beyond the size of history, but in one entry no more chunks than it has steps. */
void history_shrink(struct lease_state *l);

/* Deletes all events. History then begins at the present revision. */
void history_clear(struct lease_state *l);

/* The oldest chunk; NULL: there are no events. */
const struct chunk *history_first(const struct lease_state *l);

/* Reads the event at `offset`, and moves `offset` past it. False: it is malformed. */
__attribute__((warn_unused_result)) bool event_decode(struct bytes events, uint32_t *offset,
                                                      struct lease_event *ret_event);

/* Returns the path of the event at `offset`, and moves `offset` past it.  Several times faster than
 * event_decode(). */
struct bytes event_skip(const struct chunk *chunk, uint32_t *offset);

/* chunk_new() creates an empty chunk with room for `size` bytes. chunk_add() adds it to the
 * history; events from a row must be checked before. */
struct chunk *chunk_new(struct lease_state *l, size_t size);
void chunk_add(struct lease_state *l, struct chunk *chunk, struct record_key key);
uint64_t chunk_checksum(uint64_t before, const uint8_t *event, size_t size);
void chunk_release(struct lease_state *l, struct chunk *chunk);
void chunk_encode(const struct chunk *chunk, struct writer *w, struct bytes *ret_tail);

static inline struct bytes chunk_events(const struct chunk *chunk)
{
    return bytes_of(chunk->events, chunk->size);
}

static inline struct chunk *chunk_of(struct record *record)
{
    assert(record->key.kind == RECORD_HISTORY);
    return tree_entry(record, struct chunk, record);
}

#endif
