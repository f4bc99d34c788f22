/* SPDX-License-Identifier: Apache-2.0
 *
 * write.c -- checks and executes the writes of clients, and the cell's own changes of znodes.
 *
 * The checks are in ZooKeeper's order, because a client sees only the first one that fails.
 */
#include "lease/state/leftover.h"
#include "lease/znode/internal.h"

#include "lease/state/session.h"
#include "lease/znode/usage.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    SUFFIX_DIGITS = 10,
    SUFFIX_MAX = SUFFIX_DIGITS + 1, /* A counter that has wrapped around has a sign. */
    /* A reply is at most this many times as large as its request, plus REPLY_EXTRA. */
    REPLY_FACTOR = 4,
    REPLY_EXTRA = 128,
    ACL_ENTRY_BYTES = 16, /* To check this much of an ACL takes as long as one line of a list. */
};

/* A client's write while it is executed. */
struct writing {
    struct lease_state *l;
    uint64_t session;
    struct bytes identities;
    int64_t wall_ms;
    size_t acl_bytes; /* See ZNODE_MULTI_ACLS_MAX. */
    struct writer reply;
};

/* ------------------------------------------------------------------ checks */

static bool has_room(const struct lease_state *l, size_t bytes)
{
    return l->znodes->bytes + l->znodes->planned_bytes + bytes <= l->limits.content_bytes;
}

static bool may(struct writing *x, const struct znode *node, enum zk_permission permission)
{
    x->acl_bytes += node->acl->size;
    return znode_acl_grants(znode_acl_list(node->acl), x->identities, permission);
}

static bool resolve_acl(struct writing *x, const struct zk_request *q, struct bytes *ret_acl)
{
    const bool valid = znode_acl_resolve(x->l->znodes, q->acl, x->identities, ret_acl);
    x->acl_bytes += ret_acl->size;
    return valid;
}

static bool has_version(const struct zk_request *q, int32_t version)
{
    return q->number == ZK_ANY_VERSION || q->number == version;
}

/* Splits the path at its last slash.  False: it has none, or has a NUL. */
static bool split_path(struct bytes path, struct bytes *ret_parent, struct bytes *ret_name)
{
    size_t at = path.size;
    while (at > 0 && path.data[at - 1] != '/') {
        at--;
    }
    *ret_parent = bytes_of(path.data, at > 0 ? at - 1 : 0);
    *ret_name = bytes_of(path.data + at, path.size - at);
    return at > 0 && memchr(path.data, '\0', path.size) == NULL;
}

/* Finds the znode that a setData, a setACL or a check concerns. */
static enum zk_error find_version(struct writing *x, const struct zk_request *q,
                                  enum zk_permission permission, struct znode **ret_node)
{
    struct znode *node = znode_find(x->l->znodes, q->path);
    *ret_node = node;
    if (node == NULL || q->path.size == 0) {
        return zk_path_valid(q->path) ? ZK_NO_NODE : ZK_BAD_ARGUMENTS;
    }
    if (!may(x, node, permission)) {
        return ZK_NO_AUTH;
    }
    return has_version(q, q->type == ZK_SET_ACL ? node->versions.aversion : node->versions.version)
               ? ZK_OK
               : ZK_BAD_VERSION;
}

/* Takes the size of the new data, because the znode keeps its old data until the commit. */
static void reply_stat(struct writing *x, const struct znode *node, size_t size)
{
    struct zk_stat stat = znode_stat_of(node);
    stat.size = (uint32_t)size;
    zk_write_stat(&x->reply, &stat);
}

/* ------------------------------------------------------------------ create */

static bool has_valid_mode(const struct zk_request *q)
{
    if (q->number == ZK_TTL || q->number == ZK_TTL_SEQUENTIAL) {
        return q->ttl_ms > 0 && q->ttl_ms <= ZNODE_TTL_MS_MAX;
    }
    return q->number >= ZK_PERSISTENT && q->number <= ZK_CONTAINER && q->ttl_ms < 0;
}

static enum znode_kind kind_of(const struct zk_request *q)
{
    if (q->number == ZK_TTL || q->number == ZK_TTL_SEQUENTIAL) {
        return ZNODE_TTL;
    }
    if (q->type == ZK_CREATE_CONTAINER || q->number == ZK_CONTAINER) {
        return ZNODE_CONTAINER;
    }
    return q->number == ZK_EPHEMERAL || q->number == ZK_EPHEMERAL_SEQUENTIAL ? ZNODE_EPHEMERAL
                                                                             : ZNODE_PERSISTENT;
}

/* Prints the counter as a signed number of 32 bits, like "%010d". */
static void write_suffix(struct writer *w, uint32_t counter)
{
    const bool is_negative = counter > INT32_MAX;
    uint32_t rest = is_negative ? 0 - counter : counter;
    const size_t size = is_negative && rest > 999999999 ? SUFFIX_MAX : SUFFIX_DIGITS;
    uint8_t digits[SUFFIX_MAX];
    for (size_t at = size; at > 0; rest /= 10) {
        digits[--at] = (uint8_t)('0' + rest % 10);
    }
    if (is_negative) {
        digits[0] = '-';
    }
    write_raw(w, digits, size);
}

/* Returns the path of the new znode, in z->path.  It is empty if it is too long. */
static struct bytes new_path(struct znodes *z, const struct zk_request *q,
                             const struct znode *parent)
{
    struct writer w = writer_over(z->path, sizeof z->path);
    write_raw(&w, q->path.data, q->path.size);
    if (q->number == ZK_PERSISTENT_SEQUENTIAL || q->number == ZK_EPHEMERAL_SEQUENTIAL ||
        q->number == ZK_TTL_SEQUENTIAL) {
        write_suffix(&w, parent->versions.creations);
    }
    return bytes_of(w.data, w.failed ? 0 : w.size);
}

static enum zk_error check_new_child(struct writing *x, const struct znode *parent,
                                     struct bytes path, struct bytes *ret_name)
{
    struct bytes parent_path;
    if (!may(x, parent, ZK_MAY_CREATE)) {
        return ZK_NO_AUTH;
    }
    if (!zk_path_valid(path) || !split_path(path, &parent_path, ret_name) ||
        !znode_fits(parent, ret_name->size)) {
        return ZK_BAD_ARGUMENTS;
    }
    if (ret_name->size == 0 || znode_child(parent, *ret_name) != NULL) {
        return ZK_NODE_EXISTS;
    }
    return parent->kind == ZNODE_EPHEMERAL ? ZK_EPHEMERAL_PARENT : ZK_OK;
}

static enum zk_error create(struct writing *x, const struct zk_request *q)
{
    struct znodes *z = x->l->znodes;
    struct bytes parent_path, name, acl;
    if (!has_valid_mode(q) || !split_path(q->path, &parent_path, &name)) {
        return ZK_BAD_ARGUMENTS;
    }
    if (!resolve_acl(x, q, &acl)) {
        return ZK_INVALID_ACL;
    }
    struct znode *parent = znode_find(z, parent_path);
    if (parent == NULL) {
        return ZK_NO_NODE;
    }
    const struct bytes path = new_path(z, q, parent);
    const enum zk_error error = check_new_child(x, parent, path, &name);
    if (error != ZK_OK) {
        return error;
    }
    if (!znodes_within_quota(x->l, /* node= */ NULL, name.size + q->data.size, acl)) {
        return ZK_QUOTA_EXCEEDED;
    }
    if (z->count >= x->l->limits.nodes || !has_room(x->l, name.size + q->data.size + acl.size)) {
        return ZK_SYSTEM_ERROR;
    }
    const enum znode_kind kind = kind_of(q);
    const uint64_t term = kind == ZNODE_EPHEMERAL ? x->session
                          : kind == ZNODE_TTL     ? (uint64_t)q->ttl_ms
                                                  : 0;
    const struct znode *node =
        update_create(x->l, parent, name, q->data, acl, kind, term, x->wall_ms);
    znodes_plan_data(x->l, (int64_t)q->data.size);
    write_bytes(&x->reply, path);
    if (q->type != ZK_CREATE) {
        reply_stat(x, node, q->data.size);
    }
    return ZK_OK;
}

/* -------------------------------------------------------- other operations */

static enum zk_error delete_znode(struct writing *x, const struct zk_request *q)
{
    const struct znodes *z = x->l->znodes;
    struct bytes parent_path, name;
    struct znode *node = znode_find(z, q->path);
    if (!split_path(q->path, &parent_path, &name) || (node != NULL && znode_is_reserved(z, node))) {
        return ZK_BAD_ARGUMENTS;
    }
    const struct znode *parent = node != NULL ? node->parent : znode_find(z, parent_path);
    if (parent != NULL && !may(x, parent, ZK_MAY_DELETE)) {
        return ZK_NO_AUTH;
    }
    if (node == NULL) {
        return ZK_NO_NODE;
    }
    if (!has_version(q, node->versions.version)) {
        return ZK_BAD_VERSION;
    }
    if (node->children_count > 0) {
        return ZK_NOT_EMPTY;
    }
    x->acl_bytes += node->acl->size; /* The master checks this ACL for each watcher. */
    znodes_plan_data(x->l, -(int64_t)node->size);
    update_delete(x->l, node);
    return ZK_OK;
}

static enum zk_error set_data(struct writing *x, const struct zk_request *q)
{
    struct znode *node;
    const enum zk_error error = find_version(x, q, ZK_MAY_WRITE, &node);
    if (error != ZK_OK) {
        return error;
    }
    /* A later operation of a multi sees the old size, so shrinking makes no room for it. */
    const size_t more = q->data.size > node->size ? q->data.size - node->size : 0;
    if (more > 0 && !znodes_within_quota(x->l, node, more, /* acl= */ bytes_of(NULL, 0))) {
        return ZK_QUOTA_EXCEEDED;
    }
    if (more > 0 && !has_room(x->l, more)) {
        return ZK_SYSTEM_ERROR;
    }
    znodes_plan_data(x->l, (int64_t)more);
    update_set_data(x->l, node, q->data, x->wall_ms);
    reply_stat(x, node, q->data.size);
    return ZK_OK;
}

static enum zk_error set_acl(struct writing *x, const struct zk_request *q)
{
    struct bytes acl;
    struct znode *node;
    if (!resolve_acl(x, q, &acl)) {
        return zk_path_valid(q->path) ? ZK_INVALID_ACL : ZK_BAD_ARGUMENTS;
    }
    const enum zk_error error = find_version(x, q, ZK_MAY_ADMIN, &node);
    if (error != ZK_OK) {
        return error;
    }
    if (!znodes_within_quota(x->l, node, /* bytes= */ 0, acl)) {
        return ZK_QUOTA_EXCEEDED;
    }
    if (!bytes_equal(acl, znode_acl_list(node->acl)) && !has_room(x->l, acl.size)) {
        return ZK_SYSTEM_ERROR;
    }
    update_set_acl(x->l, node, acl);
    reply_stat(x, node, node->size);
    return ZK_OK;
}

/* Adds the operation's step, and writes its results. */
static enum zk_error execute(struct writing *x, const struct zk_request *q)
{
    struct znode *node;
    switch (q->type) {
    case ZK_DELETE:
        return delete_znode(x, q);
    case ZK_SET_DATA:
        return set_data(x, q);
    case ZK_SET_ACL:
        return set_acl(x, q);
    case ZK_CHECK:
        return find_version(x, q, ZK_MAY_READ, &node);
    default:
        return create(x, q);
    }
}

/* A multi that fails is no error itself.  Its results tell which operation has failed. */
static void execute_multi(struct writing *x, const struct zk_request *q)
{
    const size_t start = x->reply.size;
    struct reader r = reader_over(q->rest);
    struct zk_request operation;
    enum zk_error error = ZK_OK;
    uint32_t tried = 0;
    for (; error == ZK_OK && zk_next_operation(&r, &operation); tried++) {
        const bool with_stat = zk_is(operation.type, ZK_CREATES) && operation.type != ZK_CREATE;
        zk_write_result_head(&x->reply, with_stat ? ZK_CREATE2 : operation.type);
        error = x->acl_bytes < ZNODE_MULTI_ACLS_MAX ? execute(x, &operation) : ZK_SYSTEM_ERROR;
    }
    if (error != ZK_OK) {
        update_roll_back(x->l);
        x->reply.size = start;
        for (uint32_t i = 1; i <= tried; i++) {
            zk_write_error_result(&x->reply, i == tried ? error : ZK_OK);
        }
        while (zk_next_operation(&r, &operation)) {
            zk_write_error_result(&x->reply, ZK_ROLLED_BACK);
        }
    }
    zk_write_results_end(&x->reply);
}

/* ---------------------------------------------------------------- commands */

static struct writer reply_writer(struct lease_state *l, size_t request_size)
{
    struct znodes *z = l->znodes;
    const size_t needed = REPLY_FACTOR * request_size + REPLY_EXTRA;
    if (needed > z->reply_capacity) {
        memory_release(l, z->reply, z->reply_capacity);
        z->reply_capacity = max_of(needed, 2 * z->reply_capacity);
        z->reply = memory_allocate(l, z->reply_capacity);
    }
    return writer_over(z->reply, z->reply_capacity);
}

static struct bytes execute_request(struct writing *x, struct bytes packet)
{
    struct zk_request q;
    x->reply = reply_writer(x->l, packet.size);
    struct writer head = writer_over(write_reserve(&x->reply, ZK_REPLY_HEAD), ZK_REPLY_HEAD);
    enum zk_error error = zk_request_decode(packet, &q);
    if (error == ZK_OK && (!zk_is(q.type, ZK_WRITES) || packet.size > ZK_PACKET_MAX)) {
        error = ZK_UNIMPLEMENTED;
    } else if (error == ZK_OK && q.type == ZK_MULTI) {
        execute_multi(x, &q);
    } else if (error == ZK_OK) {
        error = execute(x, &q);
    }
    quota_plan_end(x->l);
    update_commit(x->l);
    zk_write_head(&head, q.xid, x->l->znodes->zxid, error);
    assert(!x->reply.failed);
    return bytes_of(x->reply.data, x->reply.size);
}

/* Each deletion has a zxid of its own, because it may make the parent due. */
static void sweep(struct lease_state *l, int64_t wall_ms)
{
    size_t weight = 0;
    for (uint32_t i = 0; i < ZNODE_SWEEP_MAX && znode_due_ms(l) <= wall_ms; i++) {
        if (!update_discard(l, znode_by_lifetime(tree_first(&l->znodes->due)), &weight)) {
            return;
        }
    }
}

static enum lease_rc execute_order(struct lease_state *l, struct bytes order, int64_t wall_ms)
{
    struct reader r = reader_over(order);
    if (read_u8(&r) != ZNODE_SWEEP) {
        return znodes_import(l, order);
    }
    sweep(l, wall_ms);
    return LEASE_OK;
}

/* Returns false if the command isn't a resumption; see ZNODE_RESUME_SIZE. */
static bool resume(struct lease_state *l, const struct lease_command *c, struct session *session)
{
    struct reader r = reader_over(c->packet);
    if (c->packet.size != ZNODE_RESUME_SIZE || read_u32(&r) != 0 ||
        (int32_t)read_u32(&r) != ZK_CONNECT || lease_command_version(c) < LEASE_VERSION_STEPS) {
        return false;
    }
    const uint64_t timeout_ms = min_of(read_u32(&r), LEASE_SESSION_MS_MAX);
    session->lease_ms = (uint32_t)max_of(session->lease_ms, timeout_ms);
    session->ack_floor = timeout_ms == ZNODE_FORGET_XID ? 0 : session->ack_floor;
    record_changed(l, &session->record);
    return true;
}

enum lease_rc machine_znode(struct lease_state *l, const struct lease_at *at,
                            const struct lease_command *c, struct session *session,
                            struct lease_result *ret_result)
{
    const int64_t wall_ms = (int64_t)min_of(at->wall_ms, LEASE_NUMBER_MAX - 1);
    if (c->target.session == 0) {
        return execute_order(l, c->packet, wall_ms);
    }
    session = session_find(l, c->target.session);
    if (session == NULL || session->ending ||
        !bytes_equal(session_principal(session), ZNODE_PRINCIPAL)) {
        return LEASE_NO_SESSION;
    }
    if (resume(l, c, session)) {
        return LEASE_OK;
    }
    if (lease_command_version(c) >= LEASE_VERSION_STEPS) {
        struct reader head = reader_over(c->packet);
        session->ack_floor = read_u32(&head);
        record_changed(l, &session->record);
    }
    struct writing x = {
        .l = l, .session = c->target.session, .identities = c->identities, .wall_ms = wall_ms};
    ret_result->znode_reply = execute_request(&x, c->packet);
    l->acl_work += x.acl_bytes / ACL_ENTRY_BYTES;
    return LEASE_OK;
}

/* ------------------------------------------------------------------- hooks */

static struct znode *add_reserved(struct lease_state *l, struct znode *parent, struct bytes name,
                                  struct bytes acl, int32_t aversion)
{
    struct znode *node = znode_new(l, name, znode_acl_share(l, acl), ZNODE_PERSISTENT, 0);
    node->versions.aversion = aversion;
    znode_attach(l->znodes, parent, node);
    record_added(l, &node->record,
                 (struct record_key){.kind = RECORD_ZNODE, .id = next_number(&l->znodes->numbers)});
    return node;
}

/* /zookeeper/config stays empty, or Curator would replace its list of servers by the content. */
void znodes_on_session_opened(struct lease_state *l)
{
    if (l->znodes != NULL) {
        return;
    }
    const struct bytes open = ACL_OF_ANYONE("\37");
    znodes_new(l);
    /* A cell that was restored from an earlier backup has a revision above all its old zxids. */
    l->znodes->zxid = (int64_t)l->counters.revision;
    struct znode *root = add_reserved(l, /* parent= */ NULL, ZK_TEXT(""), open, /* aversion= */ 0);
    struct znode *own = add_reserved(l, root, ZK_TEXT("zookeeper"), open, /* aversion= */ 0);
    add_reserved(l, own, ZK_TEXT("quota"), open, /* aversion= */ 0);
    add_reserved(l, own, ZK_TEXT("config"), ACL_OF_ANYONE("\1"), /* aversion= */ -1);
    record_added(l, &l->znodes->record, (struct record_key){.kind = RECORD_ZNODES});
}

bool znodes_clear_session(struct lease_state *l, uint64_t session)
{
    struct znode *node = znode_first_ephemeral(l->znodes, session, /* from= */ 0);
    for (; node != NULL && has_steps(l); node = znode_next_ephemeral(node)) {
        l->entry_steps += 1 + update_weight(node) / (UPDATE_WEIGHT_MAX / LEASE_STEPS);
        update_delete(l, node);
    }
    update_commit(l);
    return node == NULL;
}

void znode_raise_zxid(struct lease_state *l, uint64_t floor)
{
    struct znodes *z = l->znodes;
    if (z != NULL) {
        z->zxid = (int64_t)max_of((uint64_t)z->zxid, floor);
        record_changed(l, &z->record);
    }
}
