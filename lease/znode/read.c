/* SPDX-License-Identifier: Apache-2.0
 *
 * read.c -- answers the reads of clients, and the master's questions about the tree.
 */
#include "lease/znode/internal.h"

#include "lease/znode/operator.h"

#include "paxos/base/pure.h"

enum {
    STEP_BYTES = 32, /* A step handles this many bytes of a path or an ACL. */
    CHILD_STEPS = 2, /* The children of a large znode are rarely in a CPU cache. */
};

void znode_observe(struct lease_state *l, const struct znode_observer *observer)
{
    l->znode_observer = observer;
}

struct znode_counts znode_counts(const struct lease_state *l)
{
    const struct znodes *z = l->znodes;
    if (z == NULL) {
        return (struct znode_counts){.zxid = 0};
    }
    return (struct znode_counts){.zxid = z->zxid,
                                 .znodes = z->count,
                                 .created = z->count - ZNODE_RESERVED,
                                 .ephemerals = z->ephemerals_count,
                                 .bytes = z->bytes,
                                 .is_importing = z->is_importing};
}

int64_t znode_due_ms(const struct lease_state *l)
{
    const struct znode *node =
        l->znodes == NULL ? NULL : znode_by_lifetime(tree_first(&l->znodes->due));
    return node == NULL ? INT64_MAX : (int64_t)znode_lifetime(node)->key;
}

struct bytes znode_list_ephemeral(const struct lease_state *l, struct znode_listing *listing,
                                  uint8_t space[ZNODE_PATH_MAX])
{
    const struct znode *node =
        l->znodes == NULL ? NULL
                          : znode_first_ephemeral(l->znodes, listing->session, listing->from);
    if (node == NULL || node->czxid > listing->zxid) {
        return bytes_of(space, 0);
    }
    const size_t size = znode_path_size(node);
    znode_write_path(node, space, size);
    listing->from = node->record.key.id + 1;
    return bytes_of(space, size);
}

bool znode_stat(const struct lease_state *l, struct bytes path, struct zk_stat *ret_stat)
{
    const struct znode *node = znode_find(l->znodes, path);
    if (node != NULL) {
        *ret_stat = znode_stat_of(node);
    }
    return node != NULL;
}

/* ----------------------------------------------------------------- results */

static bool may_continue(const struct znode_cursor *cursor, const struct writer *w)
{
    return cursor->steps > 0 && w->size < cursor->size_max && !w->failed;
}

/* Writes the names from `cursor->next` on, and what follows the last one. */
static void write_children(int32_t type, struct znode_cursor *cursor, struct writer *w)
{
    while (cursor->next != NULL && may_continue(cursor, w)) {
        const struct znode *child = cursor->next;
        write_bytes(w, znode_name(child));
        cursor->next = znode_by_name(tree_next(&child->by_name));
        cursor->steps -= CHILD_STEPS;
        if (cursor->next == NULL && type == ZK_GET_CHILDREN2) {
            const struct zk_stat stat = znode_stat_of(child->parent);
            zk_write_stat(w, &stat);
        }
    }
}

/* The user of a digest, or all of another identity. */
static struct bytes user_of(struct zk_id id)
{
    const uint8_t *colon = memchr(id.id.data, ':', id.id.size);
    return colon != NULL && bytes_equal(id.scheme, ZK_TEXT("digest"))
               ? bytes_of(id.id.data, (size_t)(colon - id.id.data))
               : id.id;
}

void znode_acl_write(struct bytes acl, bool shows_hashes, struct writer *w)
{
    struct reader r = reader_over(acl);
    uint32_t count = zk_read_count(&r);
    for (write_u32(w, count); count > 0; count--) {
        write_u32(w, read_u32(&r));
        const struct zk_id subject = zk_read_id(&r);
        const struct bytes shown = shows_hashes ? subject.id : user_of(subject);
        const struct bytes mask = shown.size < subject.id.size ? ZK_TEXT(":x") : ZK_TEXT("");
        write_bytes(w, subject.scheme);
        write_u32(w, (uint32_t)(shown.size + mask.size));
        write_raw(w, shown.data, shown.size);
        write_raw(w, mask.data, mask.size);
    }
}

static void set_count(struct writer *w, size_t at, uint32_t count)
{
    if (!w->failed) {
        struct writer head = writer_over(w->data + at, sizeof count);
        write_u32(&head, count);
    }
}

static void write_identities(struct bytes identities, struct writer *w)
{
    const size_t count_at = w->size;
    uint32_t count = 0;
    write_u32(w, 0);
    for (struct reader r = reader_over(identities); read_left(&r) > 0;) {
        const struct zk_id own = zk_read_id(&r);
        if (!bytes_equal(own.scheme, ZNODE_X509_ALIAS)) {
            zk_write_id(w, (struct zk_id){own.scheme, user_of(own)});
            count++;
        }
    }
    set_count(w, count_at, count);
}

/* The prefix is one of the text, and needn't end with a name. */
static void write_ephemerals(const struct znodes *z, uint64_t session, struct bytes prefix,
                             struct znode_cursor *cursor, struct writer *w)
{
    const size_t count_at = w->size;
    if (!cursor->is_unfinished) {
        write_u32(w, 0);
        cursor->next = z == NULL ? NULL : znode_first_ephemeral(z, session, /* from= */ 0);
    }
    for (; cursor->next != NULL && may_continue(cursor, w);
         cursor->next = znode_next_ephemeral(cursor->next)) {
        const size_t start = w->size, size = znode_path_size(cursor->next);
        cursor->steps -= (int64_t)(1 + size / STEP_BYTES);
        write_u32(w, (uint32_t)size);
        uint8_t *path = write_reserve(w, size);
        if (path == NULL) {
            return;
        }
        znode_write_path(cursor->next, path, size);
        if (size >= prefix.size && memcmp(path, prefix.data, prefix.size) == 0) {
            cursor->count++;
        } else {
            w->size = start;
        }
    }
    if (!cursor->is_unfinished && cursor->next == NULL) {
        set_count(w, count_at, cursor->count);
    }
}

/* ---------------------------------------------------------------- requests */

static enum zk_error find_readable(const struct lease_state *l, struct bytes identities,
                                   const struct zk_request *q, struct znode_cursor *cursor,
                                   const struct znode **ret_node)
{
    const unsigned needed = ZK_MAY_READ | (q->type == ZK_GET_ACL ? ZK_MAY_ADMIN : 0);
    *ret_node = znode_find(l->znodes, q->path);
    const size_t acl_size = *ret_node == NULL ? 0 : (*ret_node)->acl->size;
    cursor->acl_bytes += acl_size;
    cursor->steps -= (int64_t)(1 + (q->path.size + acl_size + identities.size) / STEP_BYTES);
    if (*ret_node == NULL) {
        const bool has_nul = memchr(q->path.data, '\0', q->path.size) != NULL;
        return q->type == ZK_EXISTS && has_nul ? ZK_BAD_ARGUMENTS : ZK_NO_NODE;
    }
    return znode_acl_grants(znode_acl_list((*ret_node)->acl), identities, needed) ? ZK_OK
                                                                                  : ZK_NO_AUTH;
}

static void write_results(const struct lease_state *l, struct bytes identities, int32_t type,
                          const struct znode *node, struct znode_cursor *cursor, struct writer *w)
{
    const struct zk_stat stat = znode_stat_of(node);
    if (type == ZK_GET_DATA) {
        znode_write_data(l, node, w);
    } else if (type == ZK_GET_CHILDREN || type == ZK_GET_CHILDREN2) {
        write_u32(w, node->children_count);
        cursor->next = znode_by_name(tree_first(&node->children));
    } else if (type == ZK_GET_ACL) {
        /* A password can be guessed from its hash, so only an administrator gets that. */
        const struct bytes acl = znode_acl_list(node->acl);
        znode_acl_write(acl, znode_acl_grants(acl, identities, ZK_MAY_ADMIN), w);
    }
    if (type == ZK_COUNT_DESCENDANTS) {
        write_u32(w, node->descendants);
    } else if (type != ZK_GET_CHILDREN && cursor->next == NULL) {
        zk_write_stat(w, &stat);
    }
}

static void write_outline(int32_t type, enum zk_error error, struct writer *w)
{
    if (error != ZK_OK) {
        zk_write_error_result(w, error);
        return;
    }
    zk_write_result_head(w, type);
    write_u32(w, 0);
    if (type == ZK_GET_DATA) {
        zk_write_stat(w, &(struct zk_stat){.size = 0});
    }
}

/* Each operation succeeds or fails by itself.  False: it has paused. */
static bool read_multi(const struct lease_state *l, struct bytes identities,
                       const struct zk_request *q, struct znode_cursor *cursor, struct writer *w)
{
    struct reader r = reader_over(q->rest);
    struct zk_request operation;
    (void)read_raw(&r, cursor->operation_at);
    for (write_children(ZK_GET_CHILDREN, cursor, w); may_continue(cursor, w);
         write_children(ZK_GET_CHILDREN, cursor, w)) {
        if (!zk_next_operation(&r, &operation)) {
            zk_write_results_end(w);
            return true;
        }
        const struct znode *node = NULL;
        const enum zk_error error = cursor->acl_bytes < ZNODE_MULTI_ACLS_MAX
                                        ? find_readable(l, identities, &operation, cursor, &node)
                                        : ZK_SYSTEM_ERROR;
        cursor->operation_at = r.at;
        write_outline(operation.type, error, &cursor->outline);
        if (error == ZK_OK) {
            zk_write_result_head(w, operation.type);
            write_results(l, identities, operation.type, node, cursor, w);
        } else {
            zk_write_error_result(w, error);
        }
    }
    return false;
}

enum zk_error znode_read_some(const struct lease_state *l, uint64_t session,
                              struct bytes identities, const struct zk_request *request,
                              struct znode_cursor *cursor, struct writer *w)
{
    assert(zk_is(request->type, ZK_READS));
    switch (request->type) {
    case ZK_PING:
        return ZK_OK;
    case ZK_SYNC:
        write_bytes(w, request->path);
        return ZK_OK;
    case ZK_WHO_AM_I:
        write_identities(identities, w);
        return ZK_OK;
    case ZK_GET_EPHEMERALS:
        write_ephemerals(l->znodes, session, request->path, cursor, w);
        cursor->is_unfinished = cursor->next != NULL;
        return ZK_OK;
    case ZK_MULTI_READ:
        cursor->is_unfinished = !read_multi(l, identities, request, cursor, w);
        return ZK_OK;
    default:
        break;
    }
    if (!cursor->is_unfinished) {
        const struct znode *node;
        const enum zk_error error = find_readable(l, identities, request, cursor, &node);
        if (error != ZK_OK) {
            return error;
        }
        write_results(l, identities, request->type, node, cursor, w);
    }
    write_children(request->type, cursor, w);
    cursor->is_unfinished = cursor->next != NULL;
    return ZK_OK;
}

enum zk_error znode_read(const struct lease_state *l, uint64_t session, struct bytes identities,
                         const struct zk_request *request, struct writer *w)
{
    struct znode_cursor cursor = {.steps = INT64_MAX, .size_max = SIZE_MAX};
    return znode_read_some(l, session, identities, request, &cursor, w);
}
