/* SPDX-License-Identifier: Apache-2.0
 *
 * records.c -- encodes, loads and checks the records of the tree of znodes.
 *
 * Rows are loaded in the order of their keys: sessions, the tree's counters, ACLs, pieces, and then
 * znodes, each after its parent.  So everything that a row refers to is there already.
 */
#include "lease/znode/internal.h"

#include "lease/state/session.h"
#include "paxos/base/hash.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

#define NULL_DATA UINT32_MAX

static_assert(ZNODE_NAME_MAX + 128 <= RECORD_HEAD_MAX && ZNODE_ACL_MAX + 128 <= RECORD_HEAD_MAX,
              "a name and an ACL fit the head of a row");

#define RECORD_AS(type, pointer) tree_entry(pointer, struct type, record)

static struct record *first_of(const struct lease_state *l, enum record_kind kind)
{
    return record_from(l, (struct record_key){.kind = kind});
}

/* ------------------------------------------------------------------ values */

static uint64_t checksum_of(struct bytes data)
{
    return data.size == 0 ? 0 : hash64(data.data, data.size);
}

/* u64 parent | u64 ACL | u8 kind | u64 term | u64 czxid, mzxid, pzxid, ctime, mtime |
 * u32 version, aversion, creations | u32 length, name | u32 size, or all ones for null |
 * u64 checksum, or the number of the pieces | the data, unless it is in pieces. */
static void encode_znode(const struct znode *node, struct writer *w, struct bytes *ret_tail)
{
    write_u64(w, node->parent == NULL ? 0 : node->parent->record.key.id);
    write_u64(w, node->acl->record.key.id);
    write_u8(w, node->kind);
    write_u64(w, node->kind == ZNODE_PERSISTENT ? 0 : znode_lifetime(node)->term);
    write_u64(w, (uint64_t)node->czxid);
    write_u64(w, (uint64_t)node->versions.mzxid);
    write_u64(w, (uint64_t)node->versions.pzxid);
    write_u64(w, (uint64_t)node->ctime_ms);
    write_u64(w, (uint64_t)node->versions.mtime_ms);
    write_u32(w, (uint32_t)node->versions.version);
    write_u32(w, (uint32_t)node->versions.aversion);
    write_u32(w, node->versions.creations);
    write_bytes(w, znode_name(node));
    write_u32(w, node->is_null ? NULL_DATA : node->size);
    *ret_tail = znode_inline_data(node);
    write_u64(w, node->size > ZNODE_INLINE_MAX ? node->pieces : checksum_of(*ret_tail));
}

/* After the version: RECORD_ZNODES has u64 zxid | u64 last number | u64 import | u8 unfinished.
 * RECORD_ZNODE_ACL has the list.  RECORD_ZNODE_PIECE has u64 checksum | the data. */
void znode_record_encode(const struct record *record, struct writer *w, struct bytes *ret_tail)
{
    write_u8(w, RECORD_VERSION);
    if (record->key.kind == RECORD_ZNODE) {
        encode_znode(RECORD_AS(znode, record), w, ret_tail);
    } else if (record->key.kind == RECORD_ZNODES) {
        write_u64(w, (uint64_t)RECORD_AS(znodes, record)->zxid);
        write_u64(w, RECORD_AS(znodes, record)->numbers);
        write_u64(w, RECORD_AS(znodes, record)->import);
        write_u8(w, RECORD_AS(znodes, record)->is_importing);
    } else if (record->key.kind == RECORD_ZNODE_ACL) {
        write_raw(w, RECORD_AS(znode_acl, record)->list, RECORD_AS(znode_acl, record)->size);
    } else {
        const struct znode_piece *piece = RECORD_AS(znode_piece, record);
        write_u64(w, piece->checksum);
        *ret_tail = bytes_of(piece->data, piece->size);
    }
}

size_t znode_record_size(const struct record *record)
{
    if (record->key.kind == RECORD_ZNODE) {
        return znode_memory(RECORD_AS(znode, record));
    }
    if (record->key.kind == RECORD_ZNODES) {
        const struct znodes *z = RECORD_AS(znodes, record);
        return sizeof *z + z->steps_capacity * sizeof *z->steps + z->reply_capacity;
    }
    return record->key.kind == RECORD_ZNODE_ACL
               ? sizeof(struct znode_acl) + RECORD_AS(znode_acl, record)->size
               : sizeof(struct znode_piece) + RECORD_AS(znode_piece, record)->size;
}

void znode_record_release(struct lease_state *l, struct record *record)
{
    if (record->key.kind == RECORD_ZNODE) {
        znode_free(l, RECORD_AS(znode, record));
    } else if (record->key.kind == RECORD_ZNODES) {
        struct znodes *z = RECORD_AS(znodes, record);
        memory_release(l, z->steps, z->steps_capacity * sizeof *z->steps);
        memory_release(l, z->reply, z->reply_capacity);
        memory_release(l, z, sizeof *z);
    } else {
        memory_release(l, record, znode_record_size(record));
    }
}

/* -------------------------------------------------------------------- load */

static struct bytes read_rest(struct reader *r)
{
    return read_sized(r, read_left(r));
}

static struct record *load_counters(struct lease_state *l, struct record_key key, struct reader *r)
{
    const uint64_t zxid = read_u64(r);
    const uint64_t numbers = read_u64(r);
    const uint64_t import = read_u64(r);
    const uint8_t is_importing = read_u8(r);
    if (!read_done(r) || key.id != 0 || key.sub != 0 || zxid > ZNODE_ZXID_MAX ||
        numbers >= LEASE_NUMBER_MAX || is_importing > (import != 0)) {
        return NULL;
    }
    znodes_new(l);
    l->znodes->zxid = (int64_t)zxid;
    l->znodes->numbers = numbers;
    l->znodes->import = import;
    l->znodes->is_importing = is_importing;
    record_added(l, &l->znodes->record, key);
    return &l->znodes->record;
}

static struct record *load_acl(struct lease_state *l, struct record_key key, struct reader *r)
{
    const struct bytes list = read_rest(r);
    struct znode_acl *acl =
        key.sub == 0 && znode_acl_well_formed(list) ? znode_acl_add(l, key.id, list) : NULL;
    return acl == NULL ? NULL : &acl->record;
}

static struct record *load_piece(struct lease_state *l, struct record_key key, struct reader *r)
{
    const uint64_t checksum = read_u64(r);
    const struct bytes data = read_rest(r);
    return data.size > 0 && data.size <= ZNODE_PIECE_MAX && checksum == hash64(data.data, data.size)
               ? znode_piece_add(l, key, data)
               : NULL;
}

bool znode_row_decode(struct reader *r, struct znode_row *ret_row)
{
    struct znode_row row = {.parent = read_u64(r)};
    row.acl = read_u64(r);
    row.kind = read_u8(r);
    row.term = read_u64(r);
    row.czxid = (int64_t)read_u64(r);
    row.versions.mzxid = (int64_t)read_u64(r);
    row.versions.pzxid = (int64_t)read_u64(r);
    row.ctime_ms = (int64_t)read_u64(r);
    row.versions.mtime_ms = (int64_t)read_u64(r);
    row.versions.version = (int32_t)read_u32(r);
    row.versions.aversion = (int32_t)read_u32(r);
    row.versions.creations = read_u32(r);
    row.name = read_bytes(r);
    const uint32_t size = read_u32(r);
    row.is_null = size == NULL_DATA;
    row.size = row.is_null ? 0 : size;
    row.checksum = read_u64(r);
    row.data = read_sized(r, row.size <= ZNODE_INLINE_MAX ? row.size : 0);
    *ret_row = row;
    return read_done(r);
}

static bool has_pieces(const struct lease_state *l, uint64_t number, uint32_t size)
{
    for (uint32_t at = 0; at < size; at += ZNODE_PIECE_MAX) {
        const struct record *piece =
            record_find(l, (struct record_key){RECORD_ZNODE_PIECE, number, at / ZNODE_PIECE_MAX});
        if (piece == NULL ||
            RECORD_AS(znode_piece, piece)->size != min_of(size - at, ZNODE_PIECE_MAX)) {
            return false;
        }
    }
    return true;
}

static bool has_valid_data(const struct lease_state *l, const struct znode_row *row)
{
    if (row->size > ZNODE_INLINE_MAX) {
        return row->size <= ZK_PACKET_MAX && has_pieces(l, row->checksum, row->size);
    }
    return row->checksum == checksum_of(row->data);
}

static bool has_valid_lifetime(const struct lease_state *l, const struct znode_row *row)
{
    if (row->kind == ZNODE_EPHEMERAL) {
        const struct session *owner = session_find(l, row->term);
        return owner != NULL && bytes_equal(session_principal(owner), ZNODE_PRINCIPAL);
    }
    return row->kind == ZNODE_TTL ? row->term > 0 && row->term <= ZNODE_TTL_MS_MAX
                                  : row->kind < ZNODE_TTL && row->term == 0;
}

static bool has_valid_numbers(const struct znodes *z, const struct znode_row *row)
{
    const uint64_t zxid = (uint64_t)z->zxid;
    return (uint64_t)row->czxid <= zxid && (uint64_t)row->versions.mzxid <= zxid &&
           (uint64_t)row->versions.pzxid <= zxid &&
           (uint64_t)row->versions.mtime_ms < LEASE_NUMBER_MAX;
}

/* `parent` is NULL if no znode has the number that the row names. */
static bool has_valid_place(struct znodes *z, const struct znode_row *row,
                            const struct znode *parent)
{
    if (z->root == NULL) {
        return row->parent == 0 && row->name.size == 0 && row->kind == ZNODE_PERSISTENT;
    }
    if (parent == NULL || parent->kind == ZNODE_EPHEMERAL || row->name.size == 0 ||
        !znode_fits(parent, row->name.size) || znode_child(parent, row->name) != NULL) {
        return false;
    }
    z->path[0] = '/';
    memcpy(z->path + 1, row->name.data, row->name.size);
    return memchr(row->name.data, '/', row->name.size) == NULL &&
           zk_path_valid(bytes_of(z->path, 1 + row->name.size));
}

struct znode *znode_row_load(struct lease_state *l, struct record_key key,
                             const struct znode_row *row)
{
    struct znodes *z = l->znodes;
    struct record *above = record_find(l, (struct record_key){RECORD_ZNODE, row->parent, 0});
    struct record *acl = record_find(l, (struct record_key){RECORD_ZNODE_ACL, row->acl, 0});
    struct znode *parent = above == NULL ? NULL : RECORD_AS(znode, above);
    if (key.sub != 0 || acl == NULL || !has_valid_place(z, row, parent) ||
        !has_valid_data(l, row) || !has_valid_lifetime(l, row) || !has_valid_numbers(z, row)) {
        return NULL;
    }
    struct znode *node =
        znode_new(l, row->name, RECORD_AS(znode_acl, acl), (enum znode_kind)row->kind, row->term);
    node->acl->users++;
    node->czxid = row->czxid;
    node->ctime_ms = row->ctime_ms;
    node->versions = row->versions;
    znode_set_data(l, node, row->data);
    if (row->size > ZNODE_INLINE_MAX) {
        z->bytes += row->size;
        node->size = row->size;
        node->pieces = row->checksum;
    }
    node->is_null = row->is_null;
    znode_attach(z, parent, node);
    record_added(l, &node->record, key);
    znode_index(z, node);
    if (parent != NULL) {
        znode_index(z, parent);
    }
    return node;
}

static struct record *load_znode(struct lease_state *l, struct record_key key, struct reader *r)
{
    struct znode_row row;
    struct znode *node = znode_row_decode(r, &row) ? znode_row_load(l, key, &row) : NULL;
    return node == NULL ? NULL : &node->record;
}

bool znode_record_load(struct lease_state *l, struct record_key key, struct reader *r)
{
    struct record *record = NULL;
    if (key.kind == RECORD_ZNODES) {
        record = load_counters(l, key, r);
    } else if (l->znodes != NULL && key.id > 0 && key.id <= l->znodes->numbers) {
        record = key.kind == RECORD_ZNODE       ? load_znode(l, key, r)
                 : key.kind == RECORD_ZNODE_ACL ? load_acl(l, key, r)
                                                : load_piece(l, key, r);
    }
    if (record != NULL) {
        record_loaded(l, record);
    }
    return record != NULL;
}

/* -------------------------------------------------------------- invariants */

struct sums {
    uint64_t znodes, ephemerals, bytes, acl_users, indexed;
    uint64_t pieces; /* A sum of hashes, to which each piece must contribute exactly once. */
};

static uint64_t hash_of_piece(uint64_t number, uint64_t index)
{
    return hash64_seeded(&number, sizeof number, index);
}

static bool add_znode(const struct znode *node, struct sums *sums)
{
    uint64_t children = 0, descendants = 0;
    for (struct tree_link *link = tree_first(&node->children); link != NULL;
         link = tree_next(link)) {
        children += znode_by_name(link)->parent == node;
        descendants += 1u + znode_by_name(link)->descendants;
    }
    for (uint32_t at = 0; node->size > ZNODE_INLINE_MAX && at < node->size; at += ZNODE_PIECE_MAX) {
        sums->pieces += hash_of_piece(node->pieces, at / ZNODE_PIECE_MAX);
    }
    const bool is_indexed = node->kind != ZNODE_PERSISTENT && znode_lifetime(node)->is_indexed;
    sums->znodes++;
    sums->ephemerals += node->kind == ZNODE_EPHEMERAL;
    sums->bytes += node->name_size + node->size;
    sums->indexed += is_indexed;
    return children == node->children_count && descendants == node->descendants &&
           is_indexed == znode_may_end(node);
}

static uint64_t count_of(const struct tree *tree)
{
    uint64_t count = 0;
    for (struct tree_link *link = tree_first(tree); link != NULL; link = tree_next(link)) {
        count++;
    }
    return count;
}

bool znodes_have_sessions(const struct lease_state *l)
{
    struct record *record = first_of(l, RECORD_SESSION);
    while (record != NULL && !bytes_equal(session_principal(session_of(record)), ZNODE_PRINCIPAL)) {
        record = record_next(record);
    }
    return record != NULL;
}

bool znodes_consistent(const struct lease_state *l)
{
    const struct znodes *z = l->znodes;
    struct sums sums = {.znodes = 0};
    bool valid = true;
    if (z == NULL) {
        return !znodes_have_sessions(l);
    }
    if (z->is_importing && znodes_have_sessions(l)) {
        return false;
    }
    for (struct record *r = first_of(l, RECORD_ZNODE); r != NULL; r = record_next(r)) {
        const struct znode *node = RECORD_AS(znode, r);
        const bool is_orphan =
            node->kind == ZNODE_EPHEMERAL && session_find(l, znode_lifetime(node)->term) == NULL;
        valid = add_znode(node, &sums) && valid && !is_orphan;
    }
    for (struct record *r = first_of(l, RECORD_ZNODE_ACL); r != NULL; r = record_next(r)) {
        valid = valid && RECORD_AS(znode_acl, r)->users > 0;
        sums.acl_users += RECORD_AS(znode_acl, r)->users;
        sums.bytes += RECORD_AS(znode_acl, r)->size;
    }
    for (struct record *r = first_of(l, RECORD_ZNODE_PIECE); r != NULL; r = record_next(r)) {
        sums.pieces -= hash_of_piece(r->key.id, r->key.sub);
    }
    return valid && z->root != NULL && z->steps_count == 0 && sums.pieces == 0 &&
           sums.znodes == z->count && sums.znodes == z->root->descendants + 1u &&
           sums.acl_users == z->count && sums.ephemerals == z->ephemerals_count &&
           sums.bytes == z->bytes && sums.indexed == count_of(&z->ephemerals) + count_of(&z->due);
}
