/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_diff.c -- see acl_diff.h.
 *
 * A difference that fits into one order takes effect atomically.  A larger one is arranged so that
 * no state in between grants a right that neither the old nor the new state grants:
 *
 *     1. deletions    A missing list or credential grants nothing, so rights only shrink.
 *     2. updates      One order changes all nodes that both cells have.
 *     3. creations    Rights only grow, and never exceed the new state's rights.
 *
 * If the updates alone exceed an order, their files are emptied first, then all names of lists are
 * set, and then the files are written.  A client may be denied in between.  There is one exception
 * to the rule: while an included list is empty or missing, a check may reach a list that otherwise
 * lies beyond its limit of LEASE_ACL_LISTS_MAX.
 */
#include "lockd/steward/acl_diff.h"

#include <stdlib.h>

/* A path that either cell has.  The `kind` of a missing node is 0. */
struct pair {
    struct acl_entry original, copy;
    bool deletes, creates;
    uint8_t updates; /* ACL_SET_CONTENT and ACL_SET_NAMES. */
};

struct orders {
    const struct acl_diff_input *input;
    struct acl_buffer *out;
    size_t begin; /* Where the last order's data begins; 0 if the next entry starts an order. */
};

/* ----------------------------------------------------------------- buffers */

static uint8_t *extend(struct acl_buffer *b, size_t size)
{
    if (!b->failed && b->size + size > b->capacity) {
        const size_t capacity = 2 * (b->size + size);
        uint8_t *data = realloc(b->data, capacity);
        b->failed = data == NULL;
        if (data != NULL) {
            b->data = data;
            b->capacity = capacity;
        }
    }
    if (b->failed) {
        return NULL;
    }
    b->size += size;
    return b->data + b->size - size;
}

void acl_buffer_append(struct acl_buffer *buffer, const void *data, size_t size)
{
    uint8_t *room = size == 0 ? NULL : extend(buffer, size);
    if (room != NULL) {
        memcpy(room, data, size);
    }
}

void acl_buffer_free(struct acl_buffer *buffer)
{
    free(buffer->data);
    *buffer = (struct acl_buffer){0};
}

/* --------------------------------------------------------------- comparing */

int acl_path_compare(struct bytes a, struct bytes b)
{
    for (size_t i = 0; i < a.size && i < b.size; i++) {
        if (a.data[i] != b.data[i]) {
            return a.data[i] == '/' || (b.data[i] != '/' && a.data[i] < b.data[i]) ? -1 : 1;
        }
    }
    return (a.size > b.size) - (a.size < b.size);
}

static struct acl_entry next_entry(struct reader *r)
{
    struct acl_entry entry;
    return !read_done(r) && acl_entry_decode(r, &entry) ? entry : (struct acl_entry){0};
}

/* Skips ephemeral and expired nodes without children, because a copy would outlive them. */
static struct acl_entry next_original(struct reader *r)
{
    for (;;) {
        const struct acl_entry entry = next_entry(r);
        struct reader ahead = *r;
        if ((entry.flags & ACL_IS_TRANSIENT) == 0 ||
            lease_is_at_or_below(next_entry(&ahead).path, entry.path)) {
            return entry;
        }
    }
}

static uint8_t updates_of(const struct acl_entry *original, const struct acl_entry *copy)
{
    const bool refreshed =
        original->ttl_ms != 0 && original->modified_wall_ms > copy->modified_wall_ms;
    uint8_t flags = refreshed || original->ttl_ms != copy->ttl_ms ||
                            (copy->flags & ACL_IS_TRANSIENT) != 0 ||
                            !bytes_equal(original->content, copy->content)
                        ? ACL_SET_CONTENT
                        : 0;
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        flags |= bytes_equal(original->names[right], copy->names[right]) ? 0 : ACL_SET_NAMES;
    }
    return flags;
}

/* Appends a struct pair for each path that differs. */
static void find_differences(const struct acl_diff_input *input, struct acl_buffer *pairs)
{
    struct reader originals = reader_over(input->originals), copies = reader_over(input->copies);
    struct acl_entry original = next_original(&originals), copy = next_entry(&copies);
    while (original.kind != 0 || copy.kind != 0) {
        const int order = original.kind == 0 ? 1
                          : copy.kind == 0   ? -1
                                             : acl_path_compare(original.path, copy.path);
        struct pair p = {0};
        if (order <= 0) {
            p.original = original;
            original = next_original(&originals);
        }
        if (order >= 0) {
            p.copy = copy;
            copy = next_entry(&copies);
        }
        const bool same_kind = p.original.kind == p.copy.kind;
        p.deletes = !same_kind && p.copy.kind != 0;
        p.creates = !same_kind && p.original.kind != 0;
        p.updates = same_kind ? updates_of(&p.original, &p.copy) : 0;
        if (!same_kind || p.updates != 0) {
            acl_buffer_append(pairs, &p, sizeof p);
        }
    }
}

/* A locked copy and the directories above it can only be emptied.  Drops the changes that would
 * have no effect for that reason, so that they aren't ordered again and again. */
static void spare_locked(struct pair *pairs, size_t count)
{
    struct bytes locked = bytes_of(NULL, 0);
    for (size_t i = count; i-- > 0;) {
        struct pair *p = &pairs[i];
        locked = p->deletes && (p->copy.flags & ACL_IS_LOCKED) != 0 ? p->copy.path : locked;
        if (!p->deletes || !lease_is_at_or_below(locked, p->copy.path)) {
            continue;
        }
        p->deletes = p->copy.content.size > 0;
        for (size_t k = i; k < count && pairs[k].creates &&
                           lease_is_at_or_below(pairs[k].original.path, p->copy.path);
             k++) {
            pairs[k].creates = false;
        }
    }
}

/* ------------------------------------------------------------------ orders */

static void make_room(struct orders *o, size_t size)
{
    if (o->out->size - o->begin + size > GROUP_ACLS_DATA_MAX) {
        o->begin = 0;
    }
}

static struct acl_entry with_flags(struct acl_entry entry, uint8_t flags)
{
    entry.flags = flags;
    entry.content.size = (flags & ACL_SET_CONTENT) != 0 ? entry.content.size : 0;
    return entry;
}

static void add(struct orders *o, struct acl_entry entry)
{
    const size_t size = acl_entry_size(&entry);
    make_room(o, size);
    const size_t head = o->begin == 0 ? sizeof(uint32_t) + ACL_CHANGES_HEAD : 0;
    uint8_t *room = extend(o->out, head + size);
    if (room == NULL) {
        return;
    }
    struct writer w = writer_over(room, head + size);
    if (head > 0) {
        o->begin = (size_t)(room - o->out->data) + sizeof(uint32_t);
        write_u32(&w, 0);
        write_u64(&w, o->input->root);
        write_u64(&w, o->input->epoch);
    }
    acl_entry_encode(&entry, &w);
    w = writer_over(o->out->data + o->begin - sizeof(uint32_t), sizeof(uint32_t));
    write_u32(&w, (uint32_t)(o->out->size - o->begin));
}

/* A credential counts only while its file has these names. */
static bool is_protected(const struct acl_entry *e)
{
    return e->names[LEASE_WRITE].size > 0 &&
           bytes_equal(e->names[LEASE_WRITE], e->names[LEASE_CHANGE]);
}

static bool must_be_emptied(const struct pair *p)
{
    return p->updates != 0 && p->copy.kind == LEASE_FILE &&
           (!bytes_equal(p->original.content, p->copy.content) ||
            is_protected(&p->original) != is_protected(&p->copy));
}

static void add_updates_in_phases(struct orders *o, const struct pair *pairs, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (must_be_emptied(&pairs[i])) {
            struct acl_entry empty = with_flags(pairs[i].original, ACL_SET_CONTENT);
            empty.content.size = 0;
            add(o, empty);
        }
    }
    for (size_t i = 0; i < count; i++) {
        if ((pairs[i].updates & ACL_SET_NAMES) != 0) {
            add(o, with_flags(pairs[i].original, ACL_SET_NAMES));
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (must_be_emptied(&pairs[i]) || (pairs[i].updates & ACL_SET_CONTENT) != 0) {
            add(o, with_flags(pairs[i].original, ACL_SET_CONTENT));
        }
    }
}

static void add_updates(struct orders *o, const struct pair *pairs, size_t count)
{
    size_t size = 0;
    for (size_t i = 0; i < count; i++) {
        const struct acl_entry entry = with_flags(pairs[i].original, pairs[i].updates);
        size += pairs[i].updates != 0 ? acl_entry_size(&entry) : 0;
    }
    if (ACL_CHANGES_HEAD + size > GROUP_ACLS_DATA_MAX) {
        add_updates_in_phases(o, pairs, count);
        return;
    }
    make_room(o, size);
    for (size_t i = 0; i < count; i++) {
        if (pairs[i].updates != 0) {
            add(o, with_flags(pairs[i].original, pairs[i].updates));
        }
    }
}

bool acl_diff(const struct acl_diff_input *input, struct acl_buffer *ret_orders)
{
    struct acl_buffer found = {0};
    find_differences(input, &found);
    struct pair *pairs = (void *)found.data;
    const size_t count = found.size / sizeof *pairs;
    spare_locked(pairs, count);

    struct orders o = {.input = input, .out = ret_orders};
    for (size_t i = count; i-- > 0;) {
        const struct pair *p = &pairs[i];
        if (p->deletes || p->creates || p->updates != 0) {
            input->differs(input->context, p->copy.kind != 0 ? p->copy.path : p->original.path,
                           p->copy.revision);
        }
        if (p->deletes) {
            add(&o, with_flags(p->copy, ACL_DELETE));
        }
    }
    if (!input->only_deletions) {
        add_updates(&o, pairs, count);
        for (size_t i = 0; i < count; i++) {
            if (pairs[i].creates) {
                add(&o, with_flags(pairs[i].original, ACL_SET_CONTENT | ACL_SET_NAMES));
            }
        }
    }
    const bool failed = found.failed || ret_orders->failed;
    acl_buffer_free(&found);
    return !failed;
}
