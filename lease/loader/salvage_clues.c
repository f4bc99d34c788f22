/* SPDX-License-Identifier: Apache-2.0
 *
 * salvage_clues.c -- what the remaining rows show about the lost ones.
 *
 * The key of a node's row is only its instance.  But each event of history has the node's path,
 * and most damage leaves the name in a row readable.
 */
#include "lease/loader/salvage_internal.h"

#include "lease/group/internal.h"
#include "lease/state/history.h"
#include "paxos/base/pure.h"

static int compare_key(const void *key, const struct tree_link *link)
{
    return record_key_compare(*(const struct record_key *)key,
                              tree_entry(link, const struct clue, by_key)->key);
}

static struct record_key node_key(uint64_t instance)
{
    return (struct record_key){.kind = RECORD_NODE, .id = instance};
}

struct clue *clue_find_key(const struct lease_salvage *s, struct record_key key)
{
    return clue_of(tree_find(&s->clues, &key, compare_key));
}

struct clue *clue_find(const struct lease_salvage *s, uint64_t instance)
{
    return clue_find_key(s, node_key(instance));
}

struct clue *clue_ensure(struct lease_salvage *s, struct record_key key, struct bytes text)
{
    struct clue *clue = clue_find_key(s, key);
    if (clue == NULL) {
        clue = memory_allocate(s->l, sizeof *clue + text.size);
        *clue = (struct clue){.key = key, .size = (uint16_t)text.size};
        if (text.size > 0) {
            memcpy(clue->text, text.data, text.size);
        }
        tree_insert(&s->clues, &key, &clue->by_key, compare_key);
    }
    return clue;
}

static void clue_remove(struct lease_salvage *s, struct clue *clue)
{
    tree_remove(&s->clues, &clue->by_key);
    memory_release(s->l, clue, sizeof *clue + clue->size);
}

static void drop_map(struct lease_salvage *s)
{
    if (s->map != NULL) {
        memory_release(s->l, s->map, s->map_size);
        s->map = NULL;
    }
}

void clues_free(struct lease_salvage *s)
{
    while (s->clues.root != NULL) {
        clue_remove(s, clue_of(s->clues.root));
    }
    drop_map(s);
}

struct bytes clue_name(const struct clue *clue)
{
    const size_t directory = lease_directory_of(clue_text(clue)).size;
    const size_t skipped = directory == 0 ? 0 : directory + 1;
    return bytes_of(clue->text + skipped, clue->size - skipped);
}

struct node *clue_parent(const struct lease_salvage *s, const struct clue *clue)
{
    struct node *parent = NULL;
    if (clue->is_name) {
        parent = node_find_instance(s->l, clue->parent);
    } else if (node_find(s->l, lease_directory_of(clue_text(clue)), &parent) != LEASE_OK) {
        return NULL;
    }
    return parent != NULL && parent->kind == LEASE_DIRECTORY ? parent : NULL;
}

/* ------------------------------------------------------------------ history */

static void raise_to(uint64_t *counter, uint64_t number)
{
    *counter = number > *counter && number < GROUP_NUMBER_MAX ? number : *counter;
}

/* A directory leaves for another cell without events for its nodes. */
static void forget_directory(struct lease_salvage *s, struct bytes top)
{
    struct clue *clue = clue_of(tree_first(&s->clues));
    while (clue != NULL) {
        struct clue *next = clue_of(tree_next(&clue->by_key));
        if (bytes_equal(group_top(clue_text(clue)), top)) {
            clue_remove(s, clue);
        }
        clue = next;
    }
}

static void keep_map(struct lease_salvage *s, struct bytes content)
{
    drop_map(s);
    s->map = memory_allocate(s->l, content.size);
    s->map_size = content.size;
    memcpy(s->map, content.data, content.size);
}

static void scan_event(struct lease_salvage *s, const struct lease_event *event)
{
    raise_to(&s->least.revision, event->revision);
    raise_to(&s->least.instances, event->instance);
    s->saw_acls = s->saw_acls || event->acl_read.size > 0 || event->change == LEASE_ACL_CHANGED;
    if (event->path.size == 0 || lease_path_check(event->path) != LEASE_OK) {
        return;
    }
    if (event->change == LEASE_RELOCATED) {
        forget_directory(s, event->path);
        return;
    }
    if (bytes_equal(event->path, group_file_name()) && event->content.size > 0) {
        keep_map(s, event->content);
    }
    const struct bytes directory = lease_directory_of(event->path);
    if (event->parent != 0 && directory.size > 0) {
        clue_ensure(s, node_key(event->parent), directory)->is_directory = true;
    }
    struct clue *clue = clue_ensure(s, node_key(event->instance), event->path);
    clue->parent = event->parent != 0 ? event->parent : clue->parent;
    clue->is_directory = event->kind == LEASE_DIRECTORY;
    /* An implicit directory may have become permanent since, which has no event. */
    clue->is_ephemeral = event->ephemeral && !clue->is_directory;
    if (event->change == LEASE_DELETED) {
        clue_remove(s, clue);
    }
}

/* --------------------------------------------------------------------- rows */

/* The first fields of a node's row; see node_encode(). */
struct node_head {
    uint64_t parent, revision;
    struct bytes name;
    uint8_t kind;
    bool ephemeral, names_acl;
};

static struct node_head read_node_head(struct bytes value)
{
    struct reader r = reader_over(value);
    (void)read_u8(&r);
    struct node_head head = {.parent = read_u64(&r)};
    head.name = read_short(&r);
    head.kind = read_u8(&r);
    const uint8_t lifetime = read_u8(&r);
    head.ephemeral = lifetime != NODE_PERMANENT && node_lifetime_valid(lifetime, head.kind);
    (void)read_raw(&r, 3 * sizeof(uint64_t)); /* The generations. */
    head.revision = read_u64(&r);
    (void)read_u64(&r);
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        const struct bytes name = read_short(&r);
        head.names_acl = head.names_acl || (name.size > 0 && acl_name_valid(name));
    }
    return head;
}

void lease_salvage_scan(struct lease_salvage *s, const struct lease_row *row)
{
    struct record_key key;
    if (!record_key_decode(row->key, &key)) {
        return;
    }
    struct lease_event event;
    if (key.kind == RECORD_COUNTERS) {
        (void)!lease_row_load(s->l, row);
    } else if (key.kind == RECORD_NODE) {
        raise_to(&s->least.instances, key.id);
        raise_to(&s->least.revision, read_node_head(row->value).revision);
    } else if (key.kind == RECORD_CLAIM) {
        raise_to(&s->least.claims, key.sub);
        raise_to(&s->least.revision, 1); /* A waiter may be granted, and 0 is no token. */
    } else if (key.kind == RECORD_OPENER) {
        raise_to(&s->least.openers, key.sub);
    } else if (key.kind == RECORD_QUOTA) {
        raise_to(&s->least.instances, key.id > key.sub ? key.id : key.sub);
    } else if (key.kind == RECORD_TIMER) {
        struct reader r = reader_over(row->value);
        (void)read_raw(&r, 1 + sizeof(uint64_t)); /* See timer_encode(). */
        raise_to(&s->least.clock_ms, read_u64(&r));
    } else if (key.kind >= RECORD_ZNODES) {
        salvage_znodes_scan(s, key, row->value);
    } else if (key.kind == RECORD_HISTORY) {
        struct reader r = reader_over(row->value);
        (void)read_raw(&r, 1 + sizeof(uint64_t)); /* See chunk_encode(). */
        const struct bytes events = read_bytes(&r);
        for (uint32_t at = 0; at < events.size && event_decode(events, &at, &event);) {
            scan_event(s, &event);
        }
    }
}

void lease_salvage_fragment(struct lease_salvage *s, const struct lease_row *row)
{
    struct record_key key;
    if (!record_key_decode(row->key, &key)) {
        return;
    }
    if (key.kind == RECORD_ZNODE && key.sub == 0) {
        salvage_znodes_fragment(s, key, row->value);
        return;
    }
    if (key.kind != RECORD_NODE) {
        (void)clue_ensure(s, key, bytes_of(NULL, 0));
        return;
    }
    const struct node_head head = read_node_head(row->value);
    s->saw_acls = s->saw_acls || head.names_acl;
    if (clue_find(s, key.id) == NULL && path_component_valid(head.name)) {
        struct clue *clue = clue_ensure(s, node_key(key.id), head.name);
        clue->is_name = true;
        clue->parent = head.parent;
        clue->is_directory = head.kind == LEASE_DIRECTORY;
        clue->is_ephemeral = head.ephemeral;
    }
}
