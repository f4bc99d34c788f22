/* SPDX-License-Identifier: Apache-2.0
 *
 * tree.c -- znodes, their data and their indices.
 */
#include "lease/znode/internal.h"

#include "paxos/base/hash.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* ---------------------------------------------------------------- lifetime */

void znodes_new(struct lease_state *l)
{
    l->znodes = memory_allocate(l, sizeof *l->znodes);
    memset(l->znodes, 0, offsetof(struct znodes, path));
}

static size_t lifetime_size(enum znode_kind kind)
{
    return kind == ZNODE_PERSISTENT ? 0 : sizeof(struct znode_lifetime);
}

static size_t block_size(enum znode_kind kind, size_t name_size)
{
    return lifetime_size(kind) + sizeof(struct znode) + name_size;
}

struct znode *znode_new(struct lease_state *l, struct bytes name, struct znode_acl *acl,
                        enum znode_kind kind, uint64_t term)
{
    assert(name.size <= ZNODE_NAME_MAX);
    uint8_t *block = memory_allocate(l, block_size(kind, name.size));
    struct znode *node = (void *)(block + lifetime_size(kind));
    *node = (struct znode){
        .acl = acl, .name_size = name.size % (1 << ZNODE_NAME_BITS), .kind = kind & 3};
    if (name.size > 0) {
        memcpy(node->name, name.data, name.size);
    }
    if (kind != ZNODE_PERSISTENT) {
        *znode_lifetime(node) = (struct znode_lifetime){.term = term};
    }
    return node;
}

size_t znode_memory(const struct znode *node)
{
    return block_size(node->kind, node->name_size) + znode_inline_data(node).size;
}

static void release_inline_data(struct lease_state *l, const struct znode *node)
{
    const struct bytes data = znode_inline_data(node);
    memory_release(l, (void *)data.data, data.size);
}

void znode_free(struct lease_state *l, struct znode *node)
{
    release_inline_data(l, node);
    memory_release(l, (uint8_t *)node - lifetime_size(node->kind),
                   block_size(node->kind, node->name_size));
}

static int compare_name(const void *name, const struct tree_link *link)
{
    return bytes_compare(*(const struct bytes *)name,
                         znode_name(tree_entry(link, const struct znode, by_name)));
}

void znode_attach(struct znodes *z, struct znode *parent, struct znode *node)
{
    const struct bytes name = znode_name(node);
    assert(z->count < 1 << ZNODE_COUNT_BITS);
    node->parent = parent;
    if (parent == NULL) {
        z->root = node;
    } else {
        tree_insert(&parent->children, &name, &node->by_name, compare_name);
        parent->children_count++;
    }
    for (struct znode *above = parent; above != NULL; above = above->parent) {
        above->descendants++;
    }
    z->count++;
    z->ephemerals_count += node->kind == ZNODE_EPHEMERAL;
    z->bytes += name.size;
}

void znode_detach(struct znodes *z, struct znode *node)
{
    assert(node->children_count == 0);
    tree_remove(&node->parent->children, &node->by_name);
    node->parent->children_count--;
    for (struct znode *above = node->parent; above != NULL; above = above->parent) {
        above->descendants--;
    }
    z->count--;
    z->ephemerals_count -= node->kind == ZNODE_EPHEMERAL;
    z->bytes -= node->name_size;
}

/* ------------------------------------------------------------------- paths */

struct znode *znode_child(const struct znode *parent, struct bytes name)
{
    return znode_by_name(tree_find(&parent->children, &name, compare_name));
}

struct znode *znode_find(const struct znodes *z, struct bytes path)
{
    if (z == NULL || (path.size > 0 && path.data[0] != '/')) {
        return NULL;
    }
    struct znode *node = z->root;
    for (size_t at = 1; node != NULL && path.size > 1 && at <= path.size;) {
        const uint8_t *slash = memchr(path.data + at, '/', path.size - at);
        const size_t size = slash == NULL ? path.size - at : (size_t)(slash - path.data) - at;
        node = znode_child(node, bytes_of(path.data + at, size));
        at += size + 1;
    }
    return node;
}

bool znode_fits(const struct znode *parent, size_t name_size)
{
    size_t depth = 1, path_size = 1 + name_size;
    for (; parent->parent != NULL; parent = parent->parent) {
        depth++;
        path_size += 1u + parent->name_size;
    }
    return name_size <= ZNODE_NAME_MAX && depth <= ZNODE_DEPTH_MAX && path_size <= ZNODE_PATH_MAX;
}

bool znode_is_reserved(const struct znodes *z, const struct znode *node)
{
    const struct bytes name = znode_name(node);
    if (node == z->root || node->parent == z->root) {
        return node == z->root || bytes_equal(name, ZK_TEXT("zookeeper"));
    }
    return node->parent->parent == z->root &&
           bytes_equal(znode_name(node->parent), ZK_TEXT("zookeeper")) &&
           (bytes_equal(name, ZK_TEXT("config")) || bytes_equal(name, ZK_TEXT("quota")));
}

size_t znode_path_size(const struct znode *node)
{
    size_t size = 0;
    for (; node->parent != NULL; node = node->parent) {
        size += 1u + node->name_size;
    }
    return size == 0 ? 1 : size;
}

void znode_write_path(const struct znode *node, uint8_t *path, size_t size)
{
    path[0] = '/';
    for (; node->parent != NULL; node = node->parent) {
        size -= node->name_size;
        memcpy(path + size, node->name, node->name_size);
        path[--size] = '/';
    }
}

struct zk_stat znode_stat_of(const struct znode *node)
{
    const struct znode_versions *v = &node->versions;
    return (struct zk_stat){
        .czxid = node->czxid,
        .mzxid = v->mzxid,
        .ctime_ms = node->ctime_ms,
        .mtime_ms = v->mtime_ms,
        .version = v->version,
        /* Each child was created once, and those that are gone were deleted once. */
        .cversion = (int32_t)(2 * v->creations - node->children_count),
        .aversion = v->aversion,
        .owner = node->kind == ZNODE_EPHEMERAL ? znode_lifetime(node)->term : 0,
        .size = node->size,
        .children = node->children_count,
        .pzxid = v->pzxid,
    };
}

/* -------------------------------------------------------------------- data */

static struct record *find_piece(const struct lease_state *l, const struct znode *node, size_t at)
{
    return record_find(l,
                       (struct record_key){RECORD_ZNODE_PIECE, node->pieces, at / ZNODE_PIECE_MAX});
}

struct record *znode_piece_add(struct lease_state *l, struct record_key key, struct bytes data)
{
    struct znode_piece *piece = memory_allocate(l, sizeof *piece + data.size);
    piece->size = (uint32_t)data.size;
    piece->checksum = hash64(data.data, data.size);
    memcpy(piece->data, data.data, data.size);
    record_added(l, &piece->record, key);
    return &piece->record;
}

static void add_pieces(struct lease_state *l, struct znode *node, struct bytes data)
{
    node->pieces = next_number(&l->znodes->numbers);
    for (size_t at = 0; at < data.size; at += ZNODE_PIECE_MAX) {
        const struct record_key key = {RECORD_ZNODE_PIECE, node->pieces, at / ZNODE_PIECE_MAX};
        znode_piece_add(l, key, bytes_of(data.data + at, min_of(data.size - at, ZNODE_PIECE_MAX)));
    }
}

void znode_set_data(struct lease_state *l, struct znode *node, struct bytes data)
{
    for (size_t at = 0; node->size > ZNODE_INLINE_MAX && at < node->size; at += ZNODE_PIECE_MAX) {
        record_removed(l, find_piece(l, node, at));
    }
    if (data.size != node->size) {
        release_inline_data(l, node);
        node->data =
            data.size > 0 && data.size <= ZNODE_INLINE_MAX ? memory_allocate(l, data.size) : NULL;
    }
    l->znodes->bytes += data.size - node->size;
    node->size = (uint32_t)data.size;
    node->is_null = data.data == NULL;
    if (data.size > ZNODE_INLINE_MAX) {
        add_pieces(l, node, data);
    } else if (data.size > 0) {
        memcpy(node->data, data.data, data.size);
    }
}

void znode_write_data(const struct lease_state *l, const struct znode *node, struct writer *w)
{
    write_u32(w, node->is_null ? UINT32_MAX : node->size);
    if (node->size <= ZNODE_INLINE_MAX) {
        write_raw(w, node->data, node->size);
        return;
    }
    for (size_t at = 0; at < node->size; at += ZNODE_PIECE_MAX) {
        const struct znode_piece *piece =
            tree_entry(find_piece(l, node, at), const struct znode_piece, record);
        write_raw(w, piece->data, piece->size);
    }
}

/* ----------------------------------------------------------------- indices */

struct index_key {
    uint64_t key, number;
};

static int compare_lifetime(const void *key, const struct tree_link *link)
{
    const struct index_key *wanted = key;
    const struct znode_lifetime *lifetime = tree_entry(link, const struct znode_lifetime, link);
    const int by_key = tree_compare_numbers(wanted->key, lifetime->key);
    const uint64_t number = znode_by_lifetime(link)->record.key.id;
    return by_key != 0 ? by_key : tree_compare_numbers(wanted->number, number);
}

static struct tree *index_of(struct znodes *z, const struct znode *node)
{
    return node->kind == ZNODE_EPHEMERAL ? &z->ephemerals : &z->due;
}

void znode_unindex(struct znodes *z, struct znode *node)
{
    if (node->kind != ZNODE_PERSISTENT && znode_lifetime(node)->is_indexed) {
        tree_remove(index_of(z, node), &znode_lifetime(node)->link);
        znode_lifetime(node)->is_indexed = false;
    }
}

/* A container that never had a child stays, because its creator is about to add one. */
bool znode_may_end(const struct znode *node)
{
    return node->kind != ZNODE_PERSISTENT && node->children_count == 0 &&
           (node->kind != ZNODE_CONTAINER || node->versions.creations > 0);
}

void znode_index(struct znodes *z, struct znode *node)
{
    znode_unindex(z, node);
    if (!znode_may_end(node)) {
        return;
    }
    struct znode_lifetime *lifetime = znode_lifetime(node);
    lifetime->key = lifetime->term;
    if (node->kind == ZNODE_TTL) {
        lifetime->key += (uint64_t)node->versions.mtime_ms + 1;
    }
    const struct index_key key = {lifetime->key, node->record.key.id};
    tree_insert(index_of(z, node), &key, &lifetime->link, compare_lifetime);
    lifetime->is_indexed = true;
}

static struct znode *if_owned(struct tree_link *link, uint64_t session)
{
    struct znode *node = znode_by_lifetime(link);
    return node != NULL && znode_lifetime(node)->term == session ? node : NULL;
}

struct znode *znode_first_ephemeral(const struct znodes *z, uint64_t session, uint64_t from)
{
    const struct index_key key = {.key = session, .number = from};
    return if_owned(tree_find_nearest(&z->ephemerals, &key, compare_lifetime, /* after= */ true),
                    session);
}

struct znode *znode_next_ephemeral(const struct znode *node)
{
    return if_owned(tree_next(&znode_lifetime(node)->link), znode_lifetime(node)->term);
}
