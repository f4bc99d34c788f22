/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_page.c -- encodes and validates ACL nodes, and answers GROUP_READ_ACLS; see acl_copy.h.
 */
#include "lease/group/acl_copy.h"
#include "lease/group/internal.h"
#include "lease/state/quota.h"
#include "lease/state/timer.h"
#include "paxos/base/pure.h"

enum {
    PAGE_HEAD = 8 + 8 + 1,
    ENTRY_FIXED = 1 + 2 + 1 + LEASE_RIGHTS + 1 + 4 * 8 + 4,
    ENTRY_NAMES_MAX = LEASE_RIGHTS * LEASE_ACL_NAME_MAX + LEASE_PRINCIPAL_MAX,
};

/* The first page must also reach beyond the root directory, whose empty path asks for it. */
static_assert(PAGE_HEAD + 2 * (ENTRY_FIXED + ENTRY_NAMES_MAX) + LEASE_PATH_MAX +
                      LEASE_CONTENT_MAX <=
                  GROUP_ACLS_DATA_MAX,
              "the largest node must fit");

/* ----------------------------------------------------------------- entries */

size_t acl_entry_size(const struct acl_entry *e)
{
    size_t size = ENTRY_FIXED + e->path.size + e->owner.size + e->content.size;
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        size += e->names[right].size;
    }
    return size;
}

void acl_entry_encode(const struct acl_entry *e, struct writer *w)
{
    write_u8(w, e->flags);
    write_u16(w, (uint16_t)e->path.size);
    write_raw(w, e->path.data, e->path.size);
    write_u8(w, e->kind);
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        write_short(w, e->names[right]);
    }
    write_short(w, e->owner);
    write_u64(w, e->revision);
    write_u64(w, e->modified_wall_ms);
    write_u64(w, e->ttl_ms);
    write_u64(w, e->passed_ms);
    write_bytes(w, e->content);
}

static bool is_valid(const struct acl_entry *e)
{
    const bool is_file = e->kind == LEASE_FILE;
    const bool path_valid = e->path.size == 0 ? !is_file && e->content.size == 0
                                              : lease_path_check(e->path) == LEASE_OK &&
                                                    group_is_word(group_top(e->path), "acl");
    const bool ttl_valid = e->ttl_ms == 0 || (is_file && e->ttl_ms >= LEASE_TTL_MS_MIN &&
                                              e->ttl_ms <= LEASE_TTL_MS_MAX);
    return path_valid && ttl_valid && (is_file || e->kind == LEASE_DIRECTORY) &&
           acl_name_valid(e->names[LEASE_READ]) && acl_name_valid(e->names[LEASE_WRITE]) &&
           acl_name_valid(e->names[LEASE_CHANGE]) && e->owner.size <= LEASE_PRINCIPAL_MAX &&
           e->modified_wall_ms < LEASE_NUMBER_MAX && e->content.size <= LEASE_CONTENT_MAX;
}

bool acl_entry_decode(struct reader *r, struct acl_entry *ret_entry)
{
    struct acl_entry *e = ret_entry;
    e->flags = read_u8(r);
    e->path = read_sized(r, read_u16(r));
    e->kind = read_u8(r);
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        e->names[right] = read_short(r);
    }
    e->owner = read_short(r);
    e->revision = read_u64(r);
    e->modified_wall_ms = read_u64(r);
    e->ttl_ms = read_u64(r);
    e->passed_ms = read_u64(r);
    e->content = read_bytes(r);
    return !r->failed && is_valid(e);
}

static struct acl_entry entry_of(const struct lease_state *l, const struct node *node,
                                 uint8_t path[LEASE_PATH_MAX])
{
    const struct timer *timer = node->timed ? timer_of(l, node) : NULL;
    struct acl_entry e = {
        .flags = (uint8_t)((node->lock != NULL ? ACL_IS_LOCKED : 0) |
                           (node->ephemeral || node->expired ? ACL_IS_TRANSIENT : 0)),
        .kind = node->kind,
        .path = bytes_of(path, node_path(node, path)),
        .owner = owner_of(node),
        .revision = node->revision,
        .modified_wall_ms = timer == NULL ? 0 : node->modified_wall_ms,
        .ttl_ms = timer == NULL ? 0 : timer->ttl_ms,
        .passed_ms = timer == NULL ? 0 : timer_passed_ms(l, timer),
        .content = node == l->root ? bytes_of(NULL, 0) : node_content(node),
    };
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        e.names[right] = acls_name(node->acls, (enum lease_right)right);
    }
    return e;
}

/* ------------------------------------------------------------------- pages */

bool acl_page_decode(struct bytes data, struct acl_page *ret_page)
{
    struct reader r = reader_over(data);
    ret_page->revision = read_u64(&r);
    ret_page->changed = read_u64(&r);
    ret_page->has_more = read_u8(&r) != 0;
    ret_page->entries = read_sized(&r, read_left(&r));
    return !r.failed;
}

/* Returns the first node of `top` that follows `path` in depth-first order, or NULL if there is
 * none.  `path` is at or below `top`, and its node may have been deleted. */
static const struct node *node_after(const struct node *top, struct bytes path)
{
    const struct node *node = top;
    path_next(&path);
    while (path.size > 0 && node->kind == LEASE_DIRECTORY) {
        const struct bytes name = path_next(&path);
        const struct node *child = node_child(node, name);
        if (child == NULL) {
            const struct node *next = node_first_after(node, name);
            while (next == NULL && node != top) {
                next = node_next(node);
                node = node->parent;
            }
            return next;
        }
        node = child;
    }
    return directory_next(top, node);
}

bool acl_page_query_valid(const struct group_order *query)
{
    const struct bytes after = query->acls.data;
    return after.size == 0 ||
           (lease_path_check(after) == LEASE_OK && group_is_word(group_top(after), "acl"));
}

void acl_page_append(const struct lease_state *l, const struct group_order *query, struct writer *w)
{
    const size_t end = w->size + GROUP_ACLS_DATA_MAX;
    const uint64_t since = query->acls.version, changed = l->group->acls_changed;
    write_u64(w, l->counters.revision);
    write_u64(w, changed);
    const size_t has_more_at = w->size;
    write_u8(w, false);
    if (since != 0 && changed <= since && since <= l->counters.revision) {
        return;
    }
    const struct node *top = group_acl_directory(l);
    const struct node *node = query->acls.data.size == 0 ? l->root
                              : top == NULL              ? NULL
                                                         : node_after(top, query->acls.data);
    for (; node != NULL; node = node == l->root ? top : directory_next(top, node)) {
        uint8_t path[LEASE_PATH_MAX];
        const struct acl_entry entry = entry_of(l, node, path);
        if (w->size + acl_entry_size(&entry) > end) {
            w->data[has_more_at] = true;
            return;
        }
        acl_entry_encode(&entry, w);
    }
}
