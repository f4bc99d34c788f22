/* SPDX-License-Identifier: Apache-2.0
 *
 * operator.h -- the orders and queries of `lockctl znode`, which ignore the ACLs of znodes.
 *
 * An order begins with u8 enum znode_order | u64 the import's id, which isn't 0.  Then follow:
 *
 *     ZNODE_IMPORT_BEGIN  struct znode_plan
 *     ZNODE_IMPORT_ADD    any number of struct znode_entry, parents before their children
 *     ZNODE_IMPORT_END    u64 the number of znodes that were added
 *
 * From BEGIN to END the tree is marked as unfinished, and no client gets a session.  BEGIN deletes
 * a limited number of znodes, so repeat it until only the reserved ones are left.  A duplicate of
 * any order does no harm, however late it arrives.
 *
 * The answer to an order is a struct znode_status.  The answer to a query continues, if the znode
 * exists, with u8 enum znode_kind | u64 time to live in ms | stat | u32 size, ACL | a page:
 *
 *     ZNODE_QUERY_STAT   nothing
 *     ZNODE_QUERY_DATA   u8 is null | the data from `offset` on, as far as it fits
 *     ZNODE_QUERY_LIST   u8 more pages follow | (u32 size, name)...
 *     ZNODE_QUERY_WALK   the same for all descendants, with relative paths, depth first
 */
#ifndef LEASE_ZNODE_OPERATOR_H
#define LEASE_ZNODE_OPERATOR_H

#include "lease/znode/znode.h"

enum {
    ZNODE_MESSAGE_MAX = LEASE_CONTENT_MAX,   /* Bytes of an order or an answer. */
    ZNODE_ENTRY_DATA_MAX = 128 * 1024,       /* With this much data, any entry fits an order. */
    ZNODE_QUERY_MAX = ZNODE_PATH_MAX + 1024, /* Bytes. */
    ZNODE_STATUS_SIZE = 25,
    ZNODE_RESERVED = 4, /* The znodes of a new tree. */
};

/* The highest zxid of an import's source. */
#define ZNODE_IMPORT_ZXID_MAX (UINT64_C(1) << 61)

/* All zero if the cell has no tree. */
struct znode_status {
    uint64_t zxid, znodes;
    uint64_t import; /* The id of the last import. */
    bool is_importing;
};

struct znode_plan {
    uint64_t cell_zxid; /* From the last status.  If the tree has another one, nothing happens. */
    uint64_t source_zxid;
    uint64_t znodes, bytes; /* Totals of the import.  `bytes` counts names and data. */
    bool replaces;          /* Delete even znodes that aren't from an unfinished import. */
};

/* A persistent znode.  Larger data takes several entries, which differ only in their piece. */
struct znode_entry {
    struct bytes path, acl;
    struct zk_stat stat; /* As in the source. */
    uint32_t offset;
    struct bytes piece; /* `piece.data` is NULL for null data. */
};

enum znode_query_kind {
    ZNODE_QUERY_STAT = 1,
    ZNODE_QUERY_DATA,
    ZNODE_QUERY_LIST,
    ZNODE_QUERY_WALK,
};

struct znode_query {
    enum znode_query_kind kind;
    uint32_t offset;
    struct bytes path;
    struct bytes after; /* LIST, WALK: the last name of the previous page, which may be gone. */
};

/* ---------------------------------------------------------------- import.c */

void znode_plan_write(struct writer *w, const struct znode_plan *plan);
void znode_entry_write(struct writer *w, const struct znode_entry *entry);

/* Why no cell can store this znode, as a sentence about it.  NULL: there is no reason. */
const char *znode_entry_flaw(const struct znode_entry *entry);

/* Is it an order of an import, with an id?  Its arguments are checked when it is executed. */
bool znode_order_is_import(struct bytes order);

/* Does the order need disk space and memory, or announce orders that do? */
bool znode_order_grows(struct bytes order);

/* Why an import's order had this result, and what the operator can do. */
const char *znode_order_refusal(enum lease_rc rc);

/* ----------------------------------------------------------------- query.c */

void znode_status_write(const struct lease_state *l, struct writer *w);
struct znode_status znode_status_read(struct reader *r);

void znode_query_write(struct writer *w, const struct znode_query *query);

/* False: it is malformed, or too large.  The result borrows from `encoded`. */
bool znode_query_decode(struct bytes encoded, struct znode_query *ret_query);

/* `w` must have room for ZNODE_MESSAGE_MAX bytes.  The hash of a digest is replaced by "x". */
void znode_query_answer(const struct lease_state *l, const struct znode_query *query,
                        struct writer *w);

#endif
