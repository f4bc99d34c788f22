/* SPDX-License-Identifier: Apache-2.0
 *
 * salvage_znodes.c -- rebuilds the tree of znodes from the rows that survive.
 *
 *     lost row         what takes its place
 *     the counters     the highest numbers in the other rows
 *     an ACL           the closed ACL, which grants nothing
 *     a piece          null data for its znode
 *     a parent         a znode with the closed ACL, and with the name in the damaged row if any
 *
 * Znodes inherit no rights, so a survivor keeps its own ACL wherever it ends up.
 */
#include "lease/loader/salvage_internal.h"

#include "lease/group/internal.h"
#include "lease/znode/internal.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

#define CLOSED_ACL ZK_TEXT("\0\0\0\1\0\0\0\0\0\0\0\5world\0\0\0\6anyone")

/* The numbers that znodes_on_session_opened() gives to the reserved znodes. */
enum { ROOT = 2, ZOOKEEPER = 3, QUOTA = 4, CONFIG = 6 };

enum { SUFFIX_DIGITS = 10 };

static struct record_key key_of(uint64_t number)
{
    return (struct record_key){.kind = RECORD_ZNODE, .id = number};
}

static struct znode *znode_of(struct record *record)
{
    return record == NULL ? NULL : tree_entry(record, struct znode, record);
}

static struct znode *find_znode(const struct lease_salvage *s, uint64_t number)
{
    return znode_of(record_find(s->l, key_of(number)));
}

static void report(const struct lease_salvage *s, enum lease_loss loss, const struct znode *node)
{
    const size_t size = znode_path_size(node);
    znode_write_path(node, s->l->znodes->path, size);
    s->report(s->context, loss, bytes_of(s->l->znodes->path, size));
}

/* Reports a znode that is missing in `parent`; NULL: in an unknown one. */
static void report_missing(const struct lease_salvage *s, const struct znode *parent,
                           struct bytes name)
{
    uint8_t *path = s->l->znodes->path;
    size_t size = 0;
    if (parent != NULL && name.size > 0 && znode_fits(parent, name.size)) {
        size = znode_path_size(parent);
        znode_write_path(parent, path, size);
        size -= parent->parent == NULL;
        path[size++] = '/';
    }
    if (name.size > 0) {
        memcpy(path + size, name.data, name.size);
    }
    s->report(s->context, LEASE_LOST_ZNODE, bytes_of(path, size + name.size));
}

/* ------------------------------------------------------------------- clues */

/* Any field of the result may be wrong, but its name is valid or empty. */
static bool decode(struct lease_state *l, struct bytes value, struct znode_row *ret_row)
{
    struct reader r = reader_over(value);
    const bool has_version = record_version_valid(RECORD_ZNODE, read_u8(&r));
    const bool decoded = znode_row_decode(&r, ret_row) && has_version;
    const struct bytes name = ret_row->name;
    bool valid = name.size == 0;
    if (name.size > 0 && name.size <= ZNODE_NAME_MAX && memchr(name.data, '/', name.size) == NULL) {
        uint8_t *path = memory_allocate(l, 1 + name.size);
        path[0] = '/';
        memcpy(path + 1, name.data, name.size);
        valid = zk_path_valid(bytes_of(path, 1 + name.size));
        memory_release(l, path, 1 + name.size);
    }
    ret_row->name.size = valid ? name.size : 0;
    return decoded && valid;
}

static void raise_to(uint64_t *counter, uint64_t number, uint64_t limit)
{
    *counter = number > *counter && number <= limit ? number : *counter;
}

void salvage_znodes_scan(struct lease_salvage *s, struct record_key key, struct bytes value)
{
    struct znode_row row;
    raise_to(&s->znode_numbers, key.id, GROUP_NUMBER_MAX);
    if (key.kind == RECORD_ZNODE && decode(s->l, value, &row)) {
        raise_to(&s->zxid, (uint64_t)row.czxid, ZNODE_ZXID_MAX);
        raise_to(&s->zxid, (uint64_t)row.versions.mzxid, ZNODE_ZXID_MAX);
        raise_to(&s->zxid, (uint64_t)row.versions.pzxid, ZNODE_ZXID_MAX);
        /* A new ACL or new data must not get the number of a lost one. */
        raise_to(&s->znode_numbers, row.acl, GROUP_NUMBER_MAX);
        raise_to(&s->znode_numbers, row.size > ZNODE_INLINE_MAX ? row.checksum : 0,
                 GROUP_NUMBER_MAX);
    }
}

void salvage_znodes_fragment(struct lease_salvage *s, struct record_key key, struct bytes value)
{
    struct znode_row row;
    (void)decode(s->l, value, &row);
    struct clue *clue = clue_ensure(s, key, row.name);
    clue->parent = row.parent;
    clue->is_ephemeral = row.kind == ZNODE_EPHEMERAL;
}

/* --------------------------------------------------------------- stand-ins */

static void ensure_counters(struct lease_salvage *s)
{
    struct lease_state *l = s->l;
    const struct record_key key = {.kind = RECORD_ZNODES};
    if (l->znodes == NULL) {
        znodes_new(l);
        record_added(l, &l->znodes->record, key);
        (void)clue_ensure(s, key, bytes_of(NULL, 0));
        s->report(s->context, LEASE_LOST_ZXID, bytes_of(NULL, 0));
    }
    struct znodes *z = l->znodes;
    s->znode_numbers = max_of(s->znode_numbers, CONFIG);
    if ((uint64_t)z->zxid < s->zxid || z->numbers < s->znode_numbers) {
        z->zxid = (int64_t)max_of((uint64_t)z->zxid, s->zxid);
        z->numbers = max_of(z->numbers, s->znode_numbers);
        record_changed(l, &z->record);
    }
}

/* salvage_znodes_loaded() removes the ACL if no znode uses it then. */
static uint64_t closed_acl(struct lease_salvage *s)
{
    struct znode_acl *acl = znode_acl_share(s->l, CLOSED_ACL);
    acl->users--;
    record_changed(s->l, &s->l->znodes->record);
    return acl->record.key.id;
}

/* The clue of a lost znode.  The names of the reserved ones are certain. */
static struct clue *clue_of_lost(struct lease_salvage *s, uint64_t number)
{
    struct clue *clue = clue_ensure(s, key_of(number), bytes_of(NULL, 0));
    if (number == ZOOKEEPER || number == QUOTA || number == CONFIG) {
        clue->parent = number == ZOOKEEPER ? ROOT : ZOOKEEPER;
    }
    return clue;
}

static struct bytes name_of_lost(const struct clue *clue)
{
    return clue->key.id == ROOT        ? ZK_TEXT("")
           : clue->key.id == ZOOKEEPER ? ZK_TEXT("zookeeper")
           : clue->key.id == QUOTA     ? ZK_TEXT("quota")
           : clue->key.id == CONFIG    ? ZK_TEXT("config")
                                       : clue_text(clue);
}

/* Recreates a lost znode at its old path or, if that isn't known, as /lost-NUMBER. */
static void add_stand_in(struct lease_salvage *s, struct clue *clue)
{
    const struct znode *root = s->l->znodes->root;
    struct znode_row row = {.parent = root == NULL ? 0 : clue->parent,
                            .acl = closed_acl(s),
                            .name = name_of_lost(clue),
                            .is_null = true};
    struct znode *node =
        row.parent < clue->key.id ? znode_row_load(s->l, clue->key, &row) : NULL;
    uint8_t text[SALVAGE_NAME_MAX];
    for (uint64_t number = clue->key.id; node == NULL; number++) {
        assert(root != NULL);
        row.parent = root->record.key.id;
        row.name = salvage_name("lost", number, text);
        node = znode_row_load(s->l, clue->key, &row);
    }
    clue->is_directory = true;
    report(s, LEASE_LOST_ZNODE_PARENT, node);
}

/* Creates the znode if it is lost, and first the lost ones above it. */
static void ensure_znode(struct lease_salvage *s, uint64_t number)
{
    if (s->l->znodes->root == NULL) {
        add_stand_in(s, clue_of_lost(s, ROOT));
    }
    const uint64_t root = s->l->znodes->root->record.key.id;
    while (number > root && find_znode(s, number) == NULL) {
        struct clue *clue = clue_of_lost(s, number);
        while (clue->parent > root && clue->parent < clue->key.id &&
               find_znode(s, clue->parent) == NULL) {
            clue = clue_of_lost(s, clue->parent);
        }
        add_stand_in(s, clue);
    }
}

/* The next sequential child of a stand-in must sort after those that have survived. */
static void count_child(struct lease_salvage *s, const struct znode *child)
{
    struct znode *parent = child->parent;
    const struct clue *clue = clue_find_key(s, parent->record.key);
    uint64_t suffix = 0;
    if (clue == NULL || !clue->is_directory) {
        return;
    }
    uint64_t creations = max_of(parent->versions.creations, parent->children_count);
    if (child->name_size >= SUFFIX_DIGITS) {
        const uint8_t *at = child->name + child->name_size - SUFFIX_DIGITS;
        unsigned digits = 0;
        for (; digits < SUFFIX_DIGITS && at[digits] >= '0' && at[digits] <= '9'; digits++) {
            suffix = 10 * suffix + (uint64_t)(at[digits] - '0');
        }
        raise_to(&creations, digits == SUFFIX_DIGITS ? suffix + 1 : 0, INT32_MAX);
    }
    parent->versions.creations = (uint32_t)creations;
    record_changed(s->l, &parent->record);
}

/* -------------------------------------------------------------------- rows */

/* Copies the data to new pieces.  So all loaded pieces can be removed in the end, and none is left
 * without a znode or with two. */
static bool copy_pieces(struct lease_salvage *s, struct znode *node, uint64_t number, uint32_t size)
{
    if (size > ZK_PACKET_MAX) {
        return false;
    }
    struct writer w = writer_over(memory_allocate(s->l, size), size);
    for (uint32_t at = 0; at < size; at += ZNODE_PIECE_MAX) {
        const struct record_key key = {RECORD_ZNODE_PIECE, number, at / ZNODE_PIECE_MAX};
        struct record *record = record_find(s->l, key);
        if (record == NULL) {
            (void)clue_ensure(s, key, bytes_of(NULL, 0));
        } else {
            const struct znode_piece *piece = tree_entry(record, struct znode_piece, record);
            write_raw(&w, piece->data, piece->size);
        }
    }
    const bool is_whole = !w.failed && w.size == size;
    if (is_whole) {
        znode_set_data(s->l, node, bytes_of(w.data, size));
        record_changed(s->l, &node->record);
        record_changed(s->l, &s->l->znodes->record);
    }
    memory_release(s->l, w.data, size);
    return is_whole;
}

static void load_znode(struct lease_salvage *s, struct record_key key, struct bytes value)
{
    struct znode_row row;
    const bool decoded = decode(s->l, value, &row) && key.sub == 0 && key.id >= ROOT &&
                         key.id <= s->znode_numbers && row.parent < key.id;
    if (decoded && row.kind == ZNODE_EPHEMERAL && session_find(s->l, row.term) == NULL) {
        return; /* It would have ended with its session. */
    }
    if (decoded && row.parent != 0) {
        ensure_znode(s, row.parent);
    }
    const struct znode_row stored = row;
    const struct record_key acl = {.kind = RECORD_ZNODE_ACL, .id = row.acl};
    const bool has_acl = record_find(s->l, acl) != NULL;
    if (decoded && !has_acl) {
        (void)clue_ensure(s, acl, bytes_of(NULL, 0));
        row.acl = closed_acl(s);
    }
    if (row.size > ZNODE_INLINE_MAX) {
        row.is_null = true;
        row.checksum = row.size = 0;
    }
    struct znode *node =
        decoded && find_znode(s, key.id) == NULL ? znode_row_load(s->l, key, &row) : NULL;
    if (node == NULL) {
        s->lost_znodes = true;
        report_missing(s, find_znode(s, row.parent), row.name);
        return;
    }
    const bool has_data =
        stored.size <= ZNODE_INLINE_MAX || copy_pieces(s, node, stored.checksum, stored.size);
    if (!has_data && row.kind != ZNODE_EPHEMERAL) {
        report(s, LEASE_LOST_ZNODE_DATA, node);
    }
    if (!has_acl && row.kind != ZNODE_EPHEMERAL) {
        report(s, LEASE_LOST_ZNODE_RIGHTS, node);
    }
    if (node->parent != NULL) {
        count_child(s, node);
    }
}

void salvage_znodes_load(struct lease_salvage *s, struct record_key key,
                         const struct lease_row *row)
{
    if (key.kind == RECORD_ZNODES) {
        if (s->l->znodes == NULL) {
            (void)!lease_row_load(s->l, row);
        }
        return;
    }
    ensure_counters(s);
    if (key.kind == RECORD_ZNODE) {
        load_znode(s, key, row->value);
    } else if (key.id <= s->znode_numbers && s->l->znodes->root == NULL) {
        (void)!lease_row_load(s->l, row);
    }
}

/* ------------------------------------------------------------------- after */

static void remove_unused(struct lease_salvage *s)
{
    struct lease_state *l = s->l;
    struct record *record;
    while ((record = record_from(l, (struct record_key){.kind = RECORD_ZNODE_PIECE})) != NULL &&
           record->key.id <= s->znode_numbers) {
        record_removed(l, record);
    }
    struct record_key key = {.kind = RECORD_ZNODE_ACL};
    while ((record = record_from(l, key)) != NULL) {
        struct znode_acl *acl = tree_entry(record, struct znode_acl, record);
        key.id = record->key.id + 1;
        acl->users++;
        znode_acl_unshare(l, acl);
    }
}

void salvage_znodes_loaded(struct lease_salvage *s)
{
    struct lease_state *l = s->l;
    const bool has_sessions = znodes_have_sessions(l);
    if (l->znodes == NULL && !has_sessions) {
        return;
    }
    ensure_counters(s);
    ensure_znode(s, QUOTA);
    ensure_znode(s, CONFIG);
    for (const struct clue *clue = clue_of(tree_first(&s->clues)); clue != NULL;
         clue = clue_of(tree_next(&clue->by_key))) {
        if (clue->key.kind == RECORD_ZNODE && record_find(l, clue->key) == NULL) {
            s->lost_znodes = true;
            if (!clue->is_ephemeral) {
                report_missing(s, find_znode(s, clue->parent), clue_text(clue));
            }
        }
        s->lost_znodes |= clue->key.kind == RECORD_ZNODE && clue->is_directory;
    }
    s->hid_znodes = lease_hides_znodes(l); /* Also with the ACLs that only lost znodes had. */
    remove_unused(s);
    l->znodes->is_importing = l->znodes->is_importing && !has_sessions;
    record_changed(l, &l->znodes->record);
    s->znode_numbers = l->znodes->numbers;
}

bool lease_hides_znodes(const struct lease_state *l)
{
    struct record *record = record_from(l, (struct record_key){.kind = RECORD_ZNODE_ACL});
    while (record != NULL &&
           znode_acl_grants(znode_acl_list(tree_entry(record, struct znode_acl, record)),
                            /* identities= */ bytes_of(NULL, 0), ZK_MAY_READ)) {
        record = record_next(record);
    }
    return record != NULL;
}

/* A create in the log may have failed because a lost znode had its path.  It has succeeded now, and
 * its znode may have got data that was meant for the lost one. */
void salvage_znodes_close(struct lease_salvage *s)
{
    if (!s->hid_znodes || (!s->lost_znodes && s->unidentified == 0)) {
        return;
    }
    for (struct record *record = record_from(s->l, key_of(s->znode_numbers + 1)); record != NULL;
         record = record_next(record)) {
        struct znode *node = znode_of(record);
        if (node->kind != ZNODE_EPHEMERAL) {
            update_set_acl(s->l, node, CLOSED_ACL);
            update_commit(s->l);
            report(s, LEASE_LOST_ZNODE_RIGHTS, node);
        }
    }
}
