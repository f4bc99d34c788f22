/* SPDX-License-Identifier: Apache-2.0
 *
 * history.c -- events, in chunks; see history.h.
 *
 * History depends neither on time nor on watches. When it is larger than the cell's limit, the
 * oldest chunks are deleted, on every replica in the same command. After the limit was lowered, the
 * excess is a leftover (see leftover.h), and other commands only keep history from growing.
 *
 * Events are in causal order: CREATED before the GRANTED of the same acquire, RELEASED before the
 * next GRANTED, and a node's DELETED after its other events and before its directory's. The end of
 * a wait has no event, because only the waiter needs it and receives it as an outcome. Events have
 * no counter of their own, which programs would confuse with the revision.
 *
 * The old content in a write's event is usually the new content of an earlier event. The event then
 * stores only that revision, so history reaches nearly twice as far back. The old content is
 * repeated instead in these cases:
 *
 * - The earlier event is in the older half of history, and may soon be deleted.
 * - The file's ACLs have changed, or it was restored or migrated from another cell, so its revision
 *   may not belong to a write in this history.
 * - The same transaction has written the file, and an event can't refer to its own revision.
 *
 * A watcher that is more than half of history behind may therefore get `old_content_omitted`.
 * Without old contents, each watcher would need its own copy. Storing only references would lose
 * the old content of rarely written files, and compression costs CPU time. Only whole chunks are
 * deleted, because a shortened chunk would have to be written again.
 */
#include "lease/state/history.h"

#include "lease/state/acl_history.h"
#include "lease/group/internal.h"
#include "paxos/base/hash.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* ---------------------------------------------------------------- encoding */

/* An event begins with these fields:
 *
 *     u8 change | u8 flags | u64 revision | u64 instance | u64 wall_ms |
 *     u16 length, path | u8 length, name of the read ACL
 *
 * These follow in this order, depending on the change and the flags:
 *
 *     CREATED, WRITTEN     u64 generation | u32 size of the content
 *     CREATED, DELETED     u64 instance of the parent
 *     GRANTED, RELEASED, CONTENDED
 *                          u64 session | u64 token | u32 delay_ms
 *     EVENT_CONTENT        the content
 *     EVENT_OLD            u16 length, the old content
 *     EVENT_OLD_ELSEWHERE  u64 revision of the event that has the old content
 *     EVENT_PRINCIPAL      u8 length, principal; not empty
 */
enum {
    EVENT_DIRECTORY = 1,
    EVENT_EPHEMERAL = 2,
    EVENT_FAILED = 4,
    EVENT_SHARED = 8,
    EVENT_CONTENT = 16,
    EVENT_OLD = 32,
    EVENT_OLD_ELSEWHERE = 64,
    EVENT_PRINCIPAL = 128,

    EVENT_WRITE_SIZE = 8 + 4,
    EVENT_PARENT_SIZE = 8,
    EVENT_LOCK_SIZE = 8 + 8 + 4,
};

static bool writes_content(enum lease_change change)
{
    return change == LEASE_CREATED || change == LEASE_WRITTEN;
}

static bool creates_or_deletes(enum lease_change change)
{
    return change == LEASE_CREATED || change == LEASE_DELETED;
}

static bool changes_lock(enum lease_change change)
{
    return change == LEASE_GRANTED || change == LEASE_RELEASED || change == LEASE_CONTENDED;
}

static size_t event_size(const struct lease_event *e)
{
    size_t size = EVENT_FIXED_SIZE + e->path.size + e->acl_read.size;
    size += writes_content(e->change) ? EVENT_WRITE_SIZE : 0;
    size += creates_or_deletes(e->change) ? EVENT_PARENT_SIZE : 0;
    size += changes_lock(e->change) ? EVENT_LOCK_SIZE : 0;
    size += e->has_content ? e->content.size : 0;
    size += e->has_old ? 2 + e->old.size : 0;
    size += e->old_revision != 0 ? 8 : 0;
    size += e->principal.size > 0 ? 1 + e->principal.size : 0;
    return size;
}

static uint8_t event_flags(const struct lease_event *e)
{
    return (uint8_t)((e->kind == LEASE_DIRECTORY ? EVENT_DIRECTORY : 0) |
                     (e->ephemeral ? EVENT_EPHEMERAL : 0) | (e->failed ? EVENT_FAILED : 0) |
                     (e->mode == LEASE_SHARED ? EVENT_SHARED : 0) |
                     (e->has_content ? EVENT_CONTENT : 0) | (e->has_old ? EVENT_OLD : 0) |
                     (e->old_revision != 0 ? EVENT_OLD_ELSEWHERE : 0) |
                     (e->principal.size > 0 ? EVENT_PRINCIPAL : 0));
}

static void event_encode(const struct lease_event *e, struct writer *w)
{
    static_assert(LEASE_PATH_MAX <= UINT16_MAX && LEASE_EVENT_CONTENT_MAX <= UINT16_MAX,
                  "two bytes of length");
    write_u8(w, (uint8_t)e->change);
    write_u8(w, event_flags(e));
    write_u64(w, e->revision);
    write_u64(w, e->instance);
    write_u64(w, e->wall_ms);
    write_u16(w, (uint16_t)e->path.size);
    write_raw(w, e->path.data, e->path.size);
    write_short(w, e->acl_read);
    if (writes_content(e->change)) {
        write_u64(w, e->generation);
        write_u32(w, e->content_size);
    }
    if (creates_or_deletes(e->change)) {
        write_u64(w, e->parent);
    }
    if (changes_lock(e->change)) {
        write_u64(w, e->session);
        write_u64(w, e->token);
        write_u32(w, e->delay_ms);
    }
    if (e->has_content) {
        write_raw(w, e->content.data, e->content.size);
    }
    if (e->has_old) {
        write_u16(w, (uint16_t)e->old.size);
        write_raw(w, e->old.data, e->old.size);
    }
    if (e->old_revision != 0) {
        write_u64(w, e->old_revision);
    }
    if (e->principal.size > 0) {
        write_short(w, e->principal);
    }
}

/* Can this change have these flags? */
static bool flags_valid(enum lease_change change, uint8_t flags)
{
    uint8_t allowed = EVENT_DIRECTORY | EVENT_EPHEMERAL | EVENT_PRINCIPAL;
    if (changes_lock(change)) {
        allowed |= EVENT_SHARED | (change == LEASE_RELEASED ? EVENT_FAILED : 0);
    } else {
        allowed |= change == LEASE_DELETED ? EVENT_FAILED : 0;
        allowed |= writes_content(change) ? EVENT_CONTENT : 0;
        allowed |= change == LEASE_WRITTEN || change == LEASE_DELETED ? EVENT_OLD : 0;
        allowed |=
            change == LEASE_WRITTEN && (flags & EVENT_OLD) == 0 ? EVENT_OLD_ELSEWHERE : 0;
    }
    return (flags & ~allowed) == 0;
}

bool event_decode(struct bytes events, uint32_t *offset, struct lease_event *ret_event)
{
    struct reader r = reader_over(bytes_of(events.data + *offset, events.size - *offset));
    struct lease_event e = {.change = (enum lease_change)read_u8(&r)};
    const uint8_t flags = read_u8(&r);
    e.kind = (flags & EVENT_DIRECTORY) != 0 ? LEASE_DIRECTORY : LEASE_FILE;
    e.ephemeral = (flags & EVENT_EPHEMERAL) != 0;
    e.failed = (flags & EVENT_FAILED) != 0;
    e.has_content = (flags & EVENT_CONTENT) != 0;
    e.has_old = (flags & EVENT_OLD) != 0;
    e.revision = read_u64(&r);
    e.instance = read_u64(&r);
    e.wall_ms = read_u64(&r);
    e.path = read_sized(&r, read_u16(&r));
    e.acl_read = read_short(&r);
    if (writes_content(e.change)) {
        e.generation = read_u64(&r);
        e.content_size = read_u32(&r);
    }
    if (creates_or_deletes(e.change)) {
        e.parent = read_u64(&r);
    }
    if (changes_lock(e.change)) {
        e.mode = (flags & EVENT_SHARED) != 0 ? LEASE_SHARED : LEASE_EXCLUSIVE;
        e.session = read_u64(&r);
        e.token = read_u64(&r);
        e.delay_ms = read_u32(&r);
    }
    if (e.has_content) {
        e.content = read_sized(&r, e.content_size);
    }
    if (e.has_old) {
        e.old = read_sized(&r, read_u16(&r));
    }
    const bool elsewhere = (flags & EVENT_OLD_ELSEWHERE) != 0;
    if (elsewhere) {
        e.old_revision = read_u64(&r);
    }
    const bool named = (flags & EVENT_PRINCIPAL) != 0;
    if (named) {
        e.principal = read_short(&r);
    }
    if (r.failed || e.change < LEASE_CREATED || e.change > LEASE_RELOCATED ||
        !flags_valid(e.change, flags) || e.content.size > LEASE_EVENT_CONTENT_MAX ||
        e.old.size > LEASE_EVENT_CONTENT_MAX ||
        (elsewhere && (e.old_revision == 0 || e.old_revision >= e.revision)) ||
        named != (e.principal.size > 0) || e.principal.size > LEASE_PRINCIPAL_MAX) {
        return false;
    }
    *offset += (uint32_t)r.at;
    *ret_event = e;
    return true;
}

static uint32_t u16_at(const uint8_t *at)
{
    return (uint32_t)at[0] << 8 | at[1];
}

/* The events of a chunk were checked when they entered the state. */
struct bytes event_skip(const struct chunk *chunk, uint32_t *offset)
{
    enum { PATH_AT = EVENT_FIXED_SIZE - 1 };
    const uint8_t *begin = chunk->events + *offset;
    const enum lease_change change = (enum lease_change)begin[0];
    const uint8_t flags = begin[1];
    const struct bytes path = bytes_of(begin + PATH_AT, u16_at(begin + PATH_AT - 2));
    const uint8_t *at = path.data + path.size;
    at += 1 + at[0];
    if (writes_content(change)) {
        at += EVENT_WRITE_SIZE;
        at += (flags & EVENT_CONTENT) != 0 ? u16_at(at - 2) : 0;
    }
    at += creates_or_deletes(change) ? EVENT_PARENT_SIZE : 0;
    at += changes_lock(change) ? EVENT_LOCK_SIZE : 0;
    at += (flags & EVENT_OLD) != 0 ? 2 + u16_at(at) : 0;
    at += (flags & EVENT_OLD_ELSEWHERE) != 0 ? 8 : 0;
    at += (flags & EVENT_PRINCIPAL) != 0 ? 1 + at[0] : 0;
    *offset += (uint32_t)(at - begin);
    assert(*offset <= chunk->size);
    return path;
}

/* ------------------------------------------------------------------ chunks */

uint64_t chunk_checksum(uint64_t before, const uint8_t *event, size_t size)
{
    return hash64_seeded(event, size, before);
}

struct chunk *chunk_new(struct lease_state *l, size_t size)
{
    const size_t capacity = size > CHUNK_CAPACITY ? size : CHUNK_CAPACITY;
    struct chunk *chunk = memory_allocate(l, sizeof *chunk + capacity);
    *chunk = (struct chunk){.capacity = (uint32_t)capacity};
    return chunk;
}

void chunk_release(struct lease_state *l, struct chunk *chunk)
{
    memory_release(l, chunk, sizeof *chunk + chunk->capacity);
}

void chunk_add(struct lease_state *l, struct chunk *chunk, struct record_key key)
{
    record_added(l, &chunk->record, key);
    l->history = chunk;
    l->counts.history_bytes += chunk->size;
}

/* u8 version | u64 checksum | u32 size | the events. */
void chunk_encode(const struct chunk *chunk, struct writer *w, struct bytes *ret_tail)
{
    write_u8(w, RECORD_VERSION);
    write_u64(w, chunk->checksum);
    write_u32(w, chunk->size);
    *ret_tail = chunk_events(chunk);
}

const struct chunk *history_first(const struct lease_state *l)
{
    struct tree_link *link = tree_first(&l->records[RECORD_HISTORY]);
    return link == NULL ? NULL : chunk_of(record_by_key(link));
}

static const struct chunk *chunk_next(const struct chunk *chunk)
{
    struct record *record = record_next(&chunk->record);
    return record == NULL ? NULL : chunk_of(record);
}

/* ------------------------------------------------------------------ append */

/* The newest chunk if `size` more bytes fit into it, else a new one. */
static struct chunk *chunk_with_space(struct lease_state *l, size_t size)
{
    struct chunk *newest = l->history;
    if (newest != NULL && newest->capacity - newest->size >= size &&
        newest->size < CHUNK_CAPACITY) {
        return newest;
    }
    const uint64_t revision = l->counters.revision;
    struct record_key key = {.kind = RECORD_HISTORY, .id = revision};
    if (newest != NULL) {
        if (newest->last == revision) {
            key.sub = newest->record.key.id == revision ? newest->record.key.sub + 1 : 1;
        }
        record_changed(l, &newest->record);
    }
    struct chunk *chunk = chunk_new(l, size);
    chunk_add(l, chunk, key);
    if (l->version >= LEASE_VERSION_STEPS) {
        history_make_room(l);
    }
    return chunk;
}

void history_append(struct lease_state *l, const struct lease_at *at, const struct node *node,
                    struct lease_event event)
{
    assert(l->revision_raised);
    uint8_t path[LEASE_PATH_MAX];
    if (event.change != LEASE_RELOCATED) {
        event.path = bytes_of(path, node_path(node, path));
        event.instance = node_instance(node);
    }
    if (l->group != NULL) {
        group_path_changed(l, event.path);
        if (!changes_lock(event.change)) {
            group_node_changed(l, event.path);
        }
    }
    event.revision = l->counters.revision;
    event.kind = (enum lease_kind)node->kind;
    event.ephemeral = node->ephemeral;
    event.parent = creates_or_deletes(event.change) ? node_instance(node->parent) : 0;
    event.wall_ms = at->wall_ms;
    event.acl_read = acls_name(node->acls, LEASE_READ);
    if (!changes_lock(event.change)) {
        event.principal = bytes_of(l->cause, l->cause_size);
    }
    if (l->version < LEASE_VERSION_PRINCIPALS) {
        event.principal = bytes_of(NULL, 0);
    }

    const size_t size = event_size(&event);
    struct chunk *chunk = chunk_with_space(l, size);
    if (!l->event_appended) {
        l->newest_events = (struct lease_history_place){.chunk = chunk, .offset = chunk->size};
    }
    uint8_t *encoded = chunk->events + chunk->size;
    struct writer w = writer_over(encoded, size);
    event_encode(&event, &w);
    assert(!w.failed && w.size == size);
    chunk->checksum = chunk_checksum(chunk->checksum, encoded, size);
    chunk->size += (uint32_t)size;
    chunk->last = event.revision;
    l->counts.history_bytes += size;
    l->event_appended = true;
    if (acl_history_indexes(event.change)) {
        acl_history_add(l, chunk, chunk->size - (uint32_t)size);
    }
}

void history_append_relocated(struct lease_state *l, const struct lease_at *at,
                              struct bytes name)
{
    history_append(l, at, l->root,
                   (struct lease_event){.change = LEASE_RELOCATED,
                                        .path = name,
                                        .instance = l->counters.instances});
}

void history_append_claim(struct lease_state *l, const struct lease_at *at,
                          const struct session *session, const struct claim *claim,
                          enum lease_change change, bool failed)
{
    l->counts.locks_granted += change == LEASE_GRANTED;
    l->counts.locks_released += change == LEASE_RELEASED && !failed;
    l->counts.locks_lost += change == LEASE_RELEASED && failed;
    history_append(l, at, claim->node,
                   (struct lease_event){
                       .change = change,
                       .principal = session_principal(session),
                       .session = claim->session,
                       .mode = (enum lease_mode)claim->mode,
                       .token = change == LEASE_CONTENDED ? 0 : claim_token(claim),
                       .delay_ms = failed ? claim->delay_ms : 0,
                       .failed = failed,
                   });
}

static void delete_oldest(struct lease_state *l)
{
    struct chunk *chunk = chunk_of(record_by_key(tree_first(&l->records[RECORD_HISTORY])));
    if (chunk == l->history) {
        l->history = NULL;
    }
    if (chunk == l->newest_events.chunk) {
        l->newest_events.chunk = NULL;
    }
    l->counts.history_bytes -= chunk->size;
    acl_history_drop(l, chunk);
    const struct record record = chunk->record;
    record_discard(l, &chunk->record);
    if (record.stored) {
        /* Only the key is needed until a checkpoint has deleted the row. */
        chunk = memory_allocate(l, sizeof *chunk);
        *chunk = (struct chunk){0};
        record_gone(l, &chunk->record, record.key);
    }
}

void history_clear(struct lease_state *l)
{
    while (l->history != NULL) {
        delete_oldest(l);
    }
    l->event_appended = false;
}

void history_end_command(struct lease_state *l)
{
    assert(l->event_appended == l->revision_raised);
    if (!l->event_appended || l->history == NULL) {
        return;
    }
    record_changed(l, &l->history->record);
    while (l->counts.history_bytes > l->history_room) {
        delete_oldest(l);
    }
}

void history_make_room(struct lease_state *l)
{
    while (l->counts.history_bytes > l->history_room && history_first(l) != l->history) {
        delete_oldest(l);
    }
}

uint64_t lease_history_bytes_max(const struct lease_state *l)
{
    return l->counters.history_bytes != 0 ? l->counters.history_bytes : l->limits.history_bytes;
}

/* A cap at the exact size would fall with each chunk that is deleted. */
uint64_t history_room_for(const struct lease_state *l, bool is_capped)
{
    enum { CAP_STEP = 1024 * 1024 };
    const uint64_t size = l->counts.history_bytes, max = lease_history_bytes_max(l);
    const uint64_t cap = (max_of(size, 1) + CAP_STEP - 1) / CAP_STEP * CAP_STEP;
    return max_of(size, is_capped ? min_of(cap, max) : max);
}

void history_shrink(struct lease_state *l)
{
    while (l->counts.history_bytes > lease_history_bytes_max(l) &&
           (l->version < LEASE_VERSION_STEPS || l->entry_chunks < lease_limits_steps(&l->limits))) {
        delete_oldest(l);
        l->entry_chunks++;
    }
}

/* ----------------------------------------------------------------- queries */

uint64_t lease_history_floor(const struct lease_state *l)
{
    const struct chunk *first = history_first(l);
    if (first == NULL) {
        return l->counters.revision;
    }
    /* If `key.sub` isn't 0, older chunks had events of that revision, and are deleted. */
    return first->record.key.sub == 0 ? first->record.key.id - 1 : first->record.key.id;
}

struct lease_history_place lease_history_seek(const struct lease_state *l, uint64_t revision)
{
    assert(revision >= lease_history_floor(l));
    if (l->newest_events.chunk != NULL && revision + 1 == l->counters.revision) {
        return l->newest_events;
    }
    const struct record_key key = {RECORD_HISTORY, revision, UINT64_MAX};
    struct record *record = record_upto(l, key);
    struct lease_history_place place = {.chunk = record == NULL ? history_first(l)
                                                                : chunk_of(record)};
    struct lease_history_place before = place;
    struct lease_event event;
    while (lease_history_next(l, &place, &event) && event.revision <= revision) {
        before = place;
    }
    return before;
}

bool lease_history_next(const struct lease_state *l, struct lease_history_place *place,
                        struct lease_event *ret_event)
{
    (void)l;
    const struct chunk *chunk = place->chunk;
    if (chunk != NULL && place->offset == chunk->size) {
        const struct chunk *next = chunk_next(chunk);
        if (next == NULL) {
            return false;
        }
        *place = (struct lease_history_place){.chunk = next};
        chunk = next;
    }
    if (chunk == NULL) {
        return false;
    }
    const bool decoded = event_decode(chunk_events(chunk), &place->offset, ret_event);
    assert(decoded);
    return true;
}

uint64_t history_content_revision(const struct lease_state *l, const struct node *node)
{
    const uint64_t floor = lease_history_floor(l);
    const uint64_t half = floor + (l->counters.revision - floor + 1) / 2;
    if (node->record.key.sub != 0 && l->group != NULL && node->revision <= l->group->relocated) {
        return 0; /* The node migrated here, so its last write may be in another cell's history. */
    }
    /* A node's revision is that of its last change. This was surely a write only if the ACLs
     * never changed. An earlier operation of the same transaction has the present revision. */
    return node->acl_generation == 0 && node->revision >= half &&
                   node->revision < l->counters.revision
               ? node->revision
               : 0;
}

void lease_history_fetch_old(const struct lease_state *l, struct lease_event *event)
{
    if (event->has_old || event->old_revision <= lease_history_floor(l)) {
        return;
    }
    struct lease_history_place place = lease_history_seek(l, event->old_revision - 1);
    struct lease_event before;
    while (lease_history_next(l, &place, &before) && before.revision == event->old_revision) {
        if (before.instance == event->instance && before.has_content) {
            event->has_old = true;
            event->old = before.content;
        }
    }
}
