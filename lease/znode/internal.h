/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the tree of znodes in memory, and its hooks in the rest of lease/.
 *
 *     protocol.c  decodes requests
 *     write.c     checks and executes writes
 *     update.c    makes the steps of a write permanent, or takes them back
 *     read.c      answers reads
 *     import.c    copies a tree into the cell
 *     usage.c     counts the tree toward a quota
 *     query.c     answers the queries of operators
 *     acl.c       ACLs, and whom they admit
 *     ip.c        addresses in ACLs
 *     tree.c      znodes, their data and their indices
 *     records.c   encodes, loads and checks the records
 */
#ifndef LEASE_ZNODE_INTERNAL_H
#define LEASE_ZNODE_INTERNAL_H

#include "lease/machine/machine.h"
#include "lease/znode/znode.h"

enum {
    /* Larger data has rows of its own, because each new child rewrites its parent's row. */
    ZNODE_INLINE_MAX = 4096,
    ZNODE_PIECE_MAX = LEASE_CONTENT_MAX,
    ZNODE_NAME_BITS = 15,
    ZNODE_COUNT_BITS = 23, /* Enough for twice the default of lease_limits.nodes. */
};

/* The highest zxid that is loaded.  It leaves room for all later writes and restores. */
#define ZNODE_ZXID_MAX (UINT64_C(1) << 62)

#define ACL_OF_ANYONE(permissions) \
    ZK_TEXT("\0\0\0\1\0\0\0" permissions "\0\0\0\5world\0\0\0\6anyone")

/* A distinct ACL.  It ends with its last znode. */
struct znode_acl {
    struct record record; /* `key.id` is a number. */
    struct tree_link by_list;
    uint32_t users;
    uint32_t size;
    uint8_t list[]; /* As in struct zk_request. */
};

struct znode_piece {
    struct record record; /* `key.id` is the number of the data, `key.sub` the piece's index. */
    uint64_t checksum;
    uint32_t size;
    uint8_t data[];
};

/* Precedes a znode that isn't ZNODE_PERSISTENT, in the same block of memory. */
struct znode_lifetime {
    struct tree_link link; /* In znodes.ephemerals, or in znodes.due while `is_indexed`. */
    uint64_t term; /* The owner's session, the time to live in ms, or 0 for a container. */
    uint64_t key;  /* In that index: the session, or the wall clock at which it is due. */
    bool is_indexed;
};

/* The part of a znode's stat that writes change.  Packed, so that no padding follows it. */
struct __attribute__((packed, aligned(4))) znode_versions {
    int64_t mzxid, pzxid, mtime_ms;
    int32_t version, aversion;
    uint32_t creations; /* Children ever created: the next suffix, and the base of `cversion`. */
};

struct znode {
    struct record record; /* `key.id` is a number, which is higher than its parent's. */
    struct tree_link by_name;
    struct tree children;
    struct znode *parent; /* NULL: this is the root. */
    struct znode_acl *acl;
    union {
        uint8_t *data;   /* Up to ZNODE_INLINE_MAX; see znode_inline_data(). */
        uint64_t pieces; /* The number of larger data. */
    };
    int64_t czxid, ctime_ms;
    struct znode_versions versions;
    uint32_t size;
    uint64_t children_count : ZNODE_COUNT_BITS, descendants : ZNODE_COUNT_BITS;
    uint64_t name_size : ZNODE_NAME_BITS;
    uint64_t kind : 2; /* enum znode_kind. */
    bool is_null : 1;  /* Its data is null instead of empty. */
    uint8_t name[];
};

static_assert(sizeof(struct znode) <= 192, "most of a replica's memory may be znodes");
static_assert(ZNODE_NAME_MAX < 1 << ZNODE_NAME_BITS, "the size of any name fits");

/* One step of the write that is under way.  Until update_commit(), a step has changed only the
 * links, versions and ACL of znodes in memory, so it is easy to take back. */
struct znode_step {
    enum { STEP_CREATE, STEP_DELETE, STEP_SET_DATA, STEP_SET_ACL } kind;
    struct znode *node;
    struct znode_versions before; /* CREATE, DELETE: of the parent. */
    struct znode_acl *acl_before;
    struct bytes data; /* Borrowed from the command. */
};

struct znodes {
    struct record record; /* Has the next four members. */
    int64_t zxid;
    uint64_t numbers; /* The last one that a znode, an ACL or large data has got. */
    uint64_t import;  /* The id of the last import; 0: there was none. */
    bool is_importing; /* That import is unfinished, so no client gets a session. */

    struct znode *root;
    struct tree acls;       /* By list. */
    struct tree ephemerals; /* By session, then by age. */
    struct tree due;        /* Containers and TTL znodes that a sweep may delete, by time. */
    uint64_t count, ephemerals_count, bytes;

    struct znode_step *steps;
    uint32_t steps_count, steps_capacity;
    uint64_t numbers_before; /* `numbers` before the first step. */
    uint64_t planned_bytes;  /* The data of the steps. */
    uint8_t *reply;          /* Of the last command. */
    size_t reply_capacity;
    uint8_t path[ZNODE_PATH_MAX]; /* Scratch. */
    uint8_t list[ZNODE_ACL_MAX];  /* Scratch. */
};

/* ------------------------------------------------------------------- hooks */

machine_execute machine_znode;

/* A session of ZNODE_PRINCIPAL creates the tree, unless there is one.  The end of a session deletes
 * its ephemeral znodes, as far as the entry has steps, and returns false if some are left. */
void znodes_on_session_opened(struct lease_state *l);
bool znodes_clear_session(struct lease_state *l, uint64_t session);

/* For records of the four kinds from RECORD_ZNODES on.  znode_record_size() includes all memory
 * that the record owns. */
void znode_record_encode(const struct record *record, struct writer *w, struct bytes *ret_tail);
bool znode_record_load(struct lease_state *l, struct record_key key, struct reader *r);
size_t znode_record_size(const struct record *record);
void znode_record_release(struct lease_state *l, struct record *record);

/* Do the records form a valid tree, with the right indices and counts?  O(size of the tree). */
bool znodes_consistent(const struct lease_state *l);

/* ------------------------------------------------------------------ tree.c */

static inline struct bytes znode_name(const struct znode *node)
{
    return bytes_of(node->name, node->name_size);
}

static inline struct znode *znode_by_name(struct tree_link *link)
{
    return link == NULL ? NULL : tree_entry(link, struct znode, by_name);
}

/* Empty if the data is in pieces. */
static inline struct bytes znode_inline_data(const struct znode *node)
{
    return node->size <= ZNODE_INLINE_MAX ? bytes_of(node->data, node->size) : bytes_of(NULL, 0);
}

/* The znode must not be ZNODE_PERSISTENT. */
static inline struct znode_lifetime *znode_lifetime(const struct znode *node)
{
    assert(node->kind != ZNODE_PERSISTENT);
    return (struct znode_lifetime *)(void *)node - 1;
}

static inline struct znode *znode_by_lifetime(const struct tree_link *link)
{
    return link == NULL ? NULL : (void *)(tree_entry(link, struct znode_lifetime, link) + 1);
}

/* Sets l->znodes to a tree without a root.  The caller adds its record. */
void znodes_new(struct lease_state *l);

/* Returns a znode without data, versions and record, which is in no tree yet.  It takes over a
 * reference to `acl`.  `term` is as in struct znode_lifetime. */
struct znode *znode_new(struct lease_state *l, struct bytes name, struct znode_acl *acl,
                        enum znode_kind kind, uint64_t term);

/* znode_memory() is the size of what znode_free() releases: the znode and its inline data. */
size_t znode_memory(const struct znode *node);
void znode_free(struct lease_state *l, struct znode *node);

/* These change links and counts, but no versions.  A detached znode keeps its `parent`.  `parent`
 * is NULL for the root. */
void znode_attach(struct znodes *z, struct znode *parent, struct znode *node);
void znode_detach(struct znodes *z, struct znode *node);

/* NULL: there is none.  As in ZooKeeper, the empty path is the root.  `z` may be NULL. */
struct znode *znode_find(const struct znodes *z, struct bytes path);
struct znode *znode_child(const struct znode *parent, struct bytes name);

/* May the parent have a child with a name of this size? */
bool znode_fits(const struct znode *parent, size_t name_size);

/* Is it the root, /zookeeper, or one of the two children with which that begins? */
bool znode_is_reserved(const struct znodes *z, const struct znode *node);

/* znode_write_path() fills exactly znode_path_size() bytes. */
size_t znode_path_size(const struct znode *node);
void znode_write_path(const struct znode *node, uint8_t *path, size_t size);

struct zk_stat znode_stat_of(const struct znode *node);

/* Replaces the data; `data.data` is NULL for null.  The caller updates the znode's record. */
void znode_set_data(struct lease_state *l, struct znode *node, struct bytes data);

/* Adds a piece of large data, which znode_set_data() does by itself. */
struct record *znode_piece_add(struct lease_state *l, struct record_key key, struct bytes data);

/* Writes the data as a buffer of the protocol. */
void znode_write_data(const struct lease_state *l, const struct znode *node, struct writer *w);

/* Does it end with its session, or by a sweep unless it gets a child? */
bool znode_may_end(const struct znode *node);

/* Call znode_index() when a znode has got its record, and after its children or its mtime have
 * changed.  Call znode_unindex() before its record is removed. */
void znode_index(struct znodes *z, struct znode *node);
void znode_unindex(struct znodes *z, struct znode *node);

/* The session's oldest ephemeral znode whose number is at least `from`, and the one after `node`;
 * NULL: there is none. */
struct znode *znode_first_ephemeral(const struct znodes *z, uint64_t session, uint64_t from);
struct znode *znode_next_ephemeral(const struct znode *node);

/* ------------------------------------------------------------------- acl.c */

static inline struct bytes znode_acl_list(const struct znode_acl *acl)
{
    return bytes_of(acl->list, acl->size);
}

/* Checks a client's ACL, removes duplicates, and replaces the scheme "auth" by the identities.
 * `ret_list` is in z->list.  False: the ACL is invalid, or too large. */
bool znode_acl_resolve(struct znodes *z, struct bytes requested, struct bytes identities,
                       struct bytes *ret_list);

/* Is it a list that can be stored?  Its schemes aren't checked. */
bool znode_acl_well_formed(struct bytes list);

/* Could a client have set each entry of this well-formed list? */
bool znode_acl_supported(struct bytes list);

/* NULL: no znode has this list. */
struct znode_acl *znode_acl_find(const struct znodes *z, struct bytes list);

/* Returns a reference to the ACL with this list, which is added if it is new. */
struct znode_acl *znode_acl_share(struct lease_state *l, struct bytes list);
void znode_acl_unshare(struct lease_state *l, struct znode_acl *acl);

/* Adds an ACL without users.  NULL: there is one with this list already. */
struct znode_acl *znode_acl_add(struct lease_state *l, uint64_t number, struct bytes list);

/* ------------------------------------------------------------------ read.c */

/* Writes the list.  Unless `shows_hashes`, each digest has "x" in place of its hash. */
void znode_acl_write(struct bytes acl, bool shows_hashes, struct writer *w);

/* ---------------------------------------------------------------- import.c */

/* Executes an order of operator.h.  znode_order_refusal() explains the result. */
enum lease_rc znodes_import(struct lease_state *l, struct bytes order);

/* -------------------------------------------------------------------- ip.c */

/* `range` is an IPv4 or IPv6 address, maybe followed by a slash and a number of bits. */
bool znode_ip_valid(struct bytes range);
bool znode_ip_matches(struct bytes range, struct bytes address);

/* --------------------------------------------------------------- records.c */

/* Is there a session of ZNODE_PRINCIPAL?  O(sessions). */
bool znodes_have_sessions(const struct lease_state *l);

/* A znode's row, decoded and not yet checked. */
struct znode_row {
    uint64_t parent, acl, term;
    uint8_t kind;
    int64_t czxid, ctime_ms;
    struct znode_versions versions;
    struct bytes name;
    bool is_null;
    uint32_t size;
    uint64_t checksum; /* Or the number of the pieces. */
    struct bytes data; /* Empty if it is in pieces. */
};

/* Decodes the rest of a row, after its key and version.  False: it is malformed. */
bool znode_row_decode(struct reader *r, struct znode_row *ret_row);

/* Adds the row's znode.  NULL: the row isn't valid, or refers to something that is missing. */
struct znode *znode_row_load(struct lease_state *l, struct record_key key,
                             const struct znode_row *row);

/* ---------------------------------------------------------------- update.c */

/* Each of these adds a step, which the caller has checked.  All steps of a write get one zxid. */
struct znode *update_create(struct lease_state *l, struct znode *parent, struct bytes name,
                            struct bytes data, struct bytes acl, enum znode_kind kind,
                            uint64_t term, int64_t wall_ms);
void update_delete(struct lease_state *l, struct znode *node);
void update_set_data(struct lease_state *l, struct znode *node, struct bytes data, int64_t wall_ms);
void update_set_acl(struct lease_state *l, struct znode *node, struct bytes acl);

/* The bytes that the deletion of a znode copies for its events, and how many one command may. */
enum { UPDATE_WEIGHT_MAX = 1024 * 1024 };
size_t update_weight(const struct znode *node);

/* Deletes the znode with a zxid of its own, and adds its weight to `*weight`, which begins at 0.
 * False: the command has deleted enough long paths, ACLs and data. */
bool update_discard(struct lease_state *l, struct znode *node, size_t *weight);

/* One of these must follow.  update_commit() stores the data, updates the records, and calls the
 * observer. */
void update_commit(struct lease_state *l);
void update_roll_back(struct lease_state *l);

#endif
