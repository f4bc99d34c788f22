/* SPDX-License-Identifier: Apache-2.0
 *
 * history.c -- loads the chunks of events from rows; see load.c.
 */
#include "lease/state/acl_history.h"
#include "paxos/base/pure.h"

/* Does the chunk follow the one before it without a gap? */
static bool follows(const struct chunk *before, struct record_key key, bool may_jump)
{
    if (before == NULL) {
        return true; /* The oldest chunk: those before it were dropped. */
    }
    if (key.id != before->last) {
        return (key.id == before->last + 1 || (may_jump && key.id > before->last)) &&
               key.sub == 0;
    }
    return key.sub == (before->record.key.id == key.id ? before->record.key.sub + 1 : 1);
}

static bool event_valid(const struct lease_state *l, const struct lease_event *event)
{
    return event->instance >= 1 && event->instance <= l->counters.instances &&
           event->parent < event->instance && lease_path_check(event->path) == LEASE_OK &&
           acl_name_valid(event->acl_read) && event->token <= l->counters.revision &&
           event->generation < LEASE_NUMBER_MAX && event->content_size <= LEASE_CONTENT_MAX &&
           event->delay_ms <= LEASE_DELAY_MS_MAX;
}

/* Could successive commands have appended these events, and is the checksum right? */
static bool events_valid(const struct lease_state *l, struct chunk *chunk, uint64_t revision)
{
    uint64_t checksum = 0;
    struct lease_event event = {0};
    for (uint32_t at = 0; at < chunk->size;) {
        const uint32_t from = at;
        if (!event_decode(chunk_events(chunk), &at, &event) || !event_valid(l, &event)) {
            return false;
        }
        const bool first = from == 0;
        const uint64_t most = event.change == LEASE_RELOCATED ? UINT64_MAX : chunk->last + 1;
        if (first ? event.revision != revision
                  : event.revision < chunk->last || event.revision > most) {
            return false;
        }
        checksum = chunk_checksum(checksum, chunk->events + from, at - from);
        chunk->last = event.revision;
        chunk->changes_acls |= acl_history_indexes(event.change);
        if (at > CHUNK_CAPACITY && !first) {
            return false;
        }
    }
    return checksum == chunk->checksum && chunk->last <= l->counters.revision;
}

bool load_history(struct lease_state *l, struct record_key key, struct reader *r)
{
    const uint64_t checksum = read_u64(r);
    const struct bytes events = read_bytes(r);
    if (!read_done(r) || !l->root->record.stored || key.id == 0 || events.size == 0 ||
        !follows(l->history, key, /* may_jump= */ events.data[0] == LEASE_RELOCATED)) {
        return false;
    }
    struct chunk *chunk = chunk_new(l, events.size);
    chunk->checksum = checksum;
    chunk->size = (uint32_t)events.size;
    memcpy(chunk->events, events.data, events.size);
    if (!events_valid(l, chunk, key.id)) {
        chunk_release(l, chunk);
        return false;
    }
    chunk_add(l, chunk, key);
    acl_history_load(l, chunk);
    record_loaded(l, &chunk->record);
    return true;
}
