/* SPDX-License-Identifier: Apache-2.0
 *
 * query.c -- answers the queries of operators about znodes, a page at a time; see operator.h.
 */
#include "lease/znode/internal.h"
#include "lease/znode/operator.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum { PAGE_NAMES_MAX = 4096 };

/* ---------------------------------------------------------------- encoding */

void znode_status_write(const struct lease_state *l, struct writer *w)
{
    const struct znode_counts counts = znode_counts(l);
    write_u64(w, (uint64_t)counts.zxid);
    write_u64(w, counts.znodes);
    write_u64(w, l->znodes == NULL ? 0 : l->znodes->import);
    write_u8(w, counts.is_importing);
}

struct znode_status znode_status_read(struct reader *r)
{
    struct znode_status status = {.zxid = read_u64(r)};
    status.znodes = read_u64(r);
    status.import = read_u64(r);
    status.is_importing = read_u8(r) != 0;
    return status;
}

void znode_query_write(struct writer *w, const struct znode_query *query)
{
    write_u8(w, (uint8_t)query->kind);
    write_u32(w, query->offset);
    write_bytes(w, query->path);
    write_bytes(w, query->after);
}

bool znode_query_decode(struct bytes encoded, struct znode_query *ret_query)
{
    struct reader r = reader_over(encoded);
    const uint8_t kind = read_u8(&r);
    ret_query->kind = (enum znode_query_kind)kind;
    ret_query->offset = read_u32(&r);
    ret_query->path = read_bytes(&r);
    ret_query->after = read_bytes(&r);
    return read_done(&r) && encoded.size <= ZNODE_QUERY_MAX && kind >= ZNODE_QUERY_STAT &&
           kind <= ZNODE_QUERY_WALK;
}

/* ------------------------------------------------------------------- names */

static int compare_name(const void *name, const struct tree_link *link)
{
    return bytes_compare(*(const struct bytes *)name,
                         znode_name(tree_entry(link, const struct znode, by_name)));
}

/* The next znode below `top` that isn't a descendant of `node`; NULL: there is none. */
static const struct znode *skip_subtree(const struct znode *top, const struct znode *node)
{
    while (node != top && tree_next(&node->by_name) == NULL) {
        node = node->parent;
    }
    return node == top ? NULL : znode_by_name(tree_next(&node->by_name));
}

static const struct znode *next_below(const struct znode *top, const struct znode *node,
                                      bool descends)
{
    return (descends || node == top) && node->children_count > 0
               ? znode_by_name(tree_first(&node->children))
               : skip_subtree(top, node);
}

/* The znode that follows the relative path `after`, whether or not that still exists. */
static const struct znode *first_after(const struct znode *top, struct bytes after, bool descends)
{
    const struct znode *node = top;
    for (size_t at = 0; at < after.size && (descends || node == top);) {
        const uint8_t *slash = memchr(after.data + at, '/', after.size - at);
        const size_t end = slash == NULL ? after.size : (size_t)(slash - after.data);
        const struct bytes name = bytes_of(after.data + at, end - at);
        const struct znode *nearest = znode_by_name(
            tree_find_nearest(&node->children, &name, compare_name, /* after= */ true));
        if (nearest == NULL || !bytes_equal(znode_name(nearest), name)) {
            return nearest != NULL ? nearest : skip_subtree(top, node);
        }
        node = nearest;
        at = end + 1;
    }
    return next_below(top, node, descends);
}

static void write_names(const struct lease_state *l, const struct znode *top,
                        const struct znode_query *query, struct writer *w)
{
    const bool descends = query->kind == ZNODE_QUERY_WALK;
    const size_t prefix = znode_path_size(top) + (top->parent != NULL);
    const struct znode *node = first_after(top, query->after, descends);
    uint8_t *more = write_reserve(w, 1), *path = l->znodes->path;
    for (uint32_t count = 0; node != NULL && count < PAGE_NAMES_MAX; count++) {
        const size_t size = znode_path_size(node);
        if (w->size + sizeof(uint32_t) + size > ZNODE_MESSAGE_MAX) {
            break;
        }
        znode_write_path(node, path, size);
        write_bytes(w, bytes_of(path + prefix, size - prefix));
        node = next_below(top, node, descends);
    }
    *more = node != NULL;
}

/* ----------------------------------------------------------------- answers */

/* A page of large data ends with its piece, at the latest. */
static void write_data(const struct lease_state *l, const struct znode *node, uint32_t offset,
                       struct writer *w)
{
    write_u8(w, node->is_null);
    if (offset >= node->size) {
        return;
    }
    struct bytes data = znode_inline_data(node);
    if (node->size > ZNODE_INLINE_MAX) {
        const struct record_key key = {RECORD_ZNODE_PIECE, node->pieces, offset / ZNODE_PIECE_MAX};
        const struct znode_piece *piece =
            tree_entry(record_find(l, key), const struct znode_piece, record);
        data = bytes_of(piece->data, piece->size);
        offset %= ZNODE_PIECE_MAX;
    }
    write_raw(w, data.data + offset, min_of(data.size - offset, ZNODE_MESSAGE_MAX - w->size));
}

void znode_query_answer(const struct lease_state *l, const struct znode_query *query,
                        struct writer *w)
{
    const struct znode *node = znode_find(l->znodes, query->path);
    znode_status_write(l, w);
    if (node == NULL) {
        return;
    }
    const struct zk_stat stat = znode_stat_of(node);
    write_u8(w, node->kind);
    write_u64(w, node->kind == ZNODE_TTL ? znode_lifetime(node)->term : 0);
    zk_write_stat(w, &stat);
    struct writer head = writer_over(write_reserve(w, sizeof(uint32_t)), sizeof(uint32_t));
    const size_t start = w->size;
    znode_acl_write(znode_acl_list(node->acl), /* shows_hashes= */ false, w);
    write_u32(&head, (uint32_t)(w->size - start));
    if (query->kind == ZNODE_QUERY_DATA) {
        write_data(l, node, query->offset, w);
    } else if (query->kind != ZNODE_QUERY_STAT) {
        write_names(l, node, query, w);
    }
    assert(!w->failed);
}
