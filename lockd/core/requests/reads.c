/* SPDX-License-Identifier: Apache-2.0
 *
 * reads.c -- linearizable reads: from the request through a round to the answer.
 *
 * A linearizable read needs no slot and no disk.  It waits for a confirmation round that
 * began after it arrived.  In that round a majority still followed our ballot.  So nothing
 * can have been chosen under another ballot and acknowledged before the read arrived.
 * Everything acknowledged under our own ballot is already applied here, because a master
 * applies before it acknowledges.  Therefore the state after the round may answer the read.
 * This holds for a refusal that depends on the state as well as for a value.
 */
#include "lockd/core/requests/reads.h"

#include "lease/api/group_map.h"
#include "lockd/core/access/access.h"
#include "lockd/core/access/operators.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/base/queue.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/requests/leader.h"
#include "lockd/core/requests/read_levels.h"
#include "lockd/core/sessions/locks.h"
#include "lockd/core/sessions/session_list.h"
#include "lockd/core/sessions/sessions.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    READ_TURN_BYTES = 4 * 1024 * 1024,        /* Content returned in one turn, beyond the
                                               * first file. */
    READ_TURN_CHILDREN = 16 * LEASE_LIST_MAX, /* Children listed in one turn. */
    READ_SMALL_BYTES = 4096,                  /* A file up to this size may overtake large reads. */
    READ_PASSED_BYTES = READ_TURN_BYTES / 2,  /* A turn's extra room for such files. */
    CHANGE_BYTES = 256, /* To read a change from the history costs as much as this content. */
};

/* What this turn's answers have used.  A turn is limited so that the event loop doesn't take too
 * long to print them. */
struct reads {
    struct lease_child *children; /* READ_TURN_CHILDREN elements. */
    uint32_t children_used;
    size_t content_bytes;
    size_t passed_bytes; /* The part of content_bytes that read_passes() has admitted. */
    uint32_t sessions_work; /* See session_list_answer(). */
};

/* ---------------------------------------------------------------- requests */

static uint32_t page_limit(uint32_t limit)
{
    return limit == 0 || limit > LEASE_LIST_MAX ? LEASE_LIST_MAX : limit;
}

static void copy_bytes(uint8_t *to, struct bytes from)
{
    if (from.size > 0) {
        memcpy(to, from.data, from.size);
    }
}

/* The text that is stored after the path. */
static struct bytes second_name(const struct wire_request *request)
{
    return request->method == OP_SESSION_LIST ? request->owner : request->after;
}

size_t read_names_size(const struct wire_request *request, struct bytes path)
{
    return path.size + second_name(request).size;
}

void read_fill(struct service *s, struct pending_read *read,
               const struct wire_request *request, struct bytes path, uint8_t *names)
{
    const bool lists_locks = request->method == OP_LOCK_LIST;
    const struct bytes after = second_name(request);
    read->client = request->caller.client;
    read->tag = request->caller.tag;
    read->op = (uint8_t)request->method;
    read->epoch = s->epoch;
    read->principal = access_principal(s, request->caller.principal);
    read->if_instance = request->if_instance;
    read->mode = (uint8_t)wire_request_mode(request);
    read->token = request->token;
    read->leader = request->leader;
    read->named = lists_locks && request->name.size > 0;
    read->skip = request->skip;
    read->page_cursor = request->page_cursor;
    read->limit = page_limit(request->limit);
    read->path_size = (uint16_t)path.size;
    read->after_size = (uint16_t)after.size;
    if (request->method == OP_SESSION_LIST) {
        read->target_session = request->target_session;
        read->named = request->name.size > 0;
        read->sees_all = is_operator(s, request);
    }
    copy_bytes(names, path);
    copy_bytes(names + path.size, after);
    hook_read_arrived(s, request, path);
}

void read_request(struct service *s, uint64_t now_ms, const struct wire_request *request,
                  struct bytes path)
{
    if (request->method == OP_NODE_LIST && request->after.size > LEASE_COMPONENT_MAX) {
        reply_to(s, request, SERVICE_BAD_NAME);
        return;
    }
    if (request->cache && request->session != 0 && session_denies(s, request)) {
        read_denied(s, now_ms, request);
        return;
    }
    uint8_t *names;
    struct pending_read *read =
        read_queue_add(s, now_ms, request, read_names_size(request, path), &names);
    if (read != NULL) {
        read_fill(s, read, request, path, names);
        const bool cacheable = request->method == OP_NODE_GET || request->method == OP_NODE_STAT;
        read->caching_session = request->cache && cacheable ? request->session : 0;
    }
}

/* ----------------------------------------------------------------- answers */

/* The name was unknown when the request arrived, and the round shows that the state was current. */
static void answer_bad_name(struct service *s, const struct pending_read *read,
                            const uint8_t *names)
{
    struct service_reply *reply = reply_add(s, read->client, read->tag, read->op, SERVICE_BAD_NAME);
    if (read->path_size > 0) {
        reply->refused_path = keep_copy(s, bytes_of(names, read->path_size));
    }
}

static enum lease_rc answer_get(struct service *s, const struct pending_read *read,
                                struct bytes path, struct service_reply *reply)
{
    struct bytes content;
    const enum lease_rc rc = lease_get(s->state, path, &reply->stat, &content);
    if (rc == LEASE_OK) {
        if (reply->stat.content_generation == 0) {
            return LEASE_NOT_A_FILE; /* A directory to which nothing was ever written. */
        }
        reply->content = content;
        s->reads->content_bytes += content.size;
        if (read->leader) {
            uint64_t steps = 0;
            reply->token = leader_token(s->state, path, &reply->stat, &steps);
            s->reads->content_bytes += steps * CHANGE_BYTES;
        }
    }
    return rc;
}

static enum lease_rc answer_stat(struct service *s, struct bytes path,
                                 struct service_reply *reply)
{
    const enum lease_rc rc = lease_get_stat(s->state, path, &reply->stat, &reply->origin);
    if (rc == LEASE_OK && reply->origin.ttl_ms != 0 && s->keeper != NULL) {
        /* The master's deadline is more exact than the cell's clock. */
        struct lease_origin *origin = &reply->origin;
        origin->ttl_left_ms = min_of(origin->ttl_left_ms,
                                     keeper_timer_left_ms(s->keeper, origin->node_key, s->now_ms));
    }
    if (rc == LEASE_OK && reply->origin.has_quota) {
        struct lease_more *more = keep_bytes(s, sizeof *more);
        lease_get_more(s->state, path, more);
        reply->more_stat = more;
    }
    return rc;
}

static enum lease_rc answer_list(struct service *s, const struct pending_read *read,
                                 struct bytes path, struct bytes after,
                                 struct service_reply *reply)
{
    if (path.size == 0 && !hook_lists_root(s, reply)) {
        return LEASE_PAUSED;
    }
    struct lease_child *children = s->reads->children + s->reads->children_used;
    uint32_t count = 0;
    const enum lease_rc rc =
        lease_list(s->state, path, after, read->limit, access_name(s, read->principal),
                   children, &count, &reply->more);
    if (rc == LEASE_OK) {
        reply->children = children;
        reply->children_count = count;
        s->reads->children_used += count;
    }
    return rc;
}

/* CheckSequencer (Chubby, 2.4).  If the lock is not held in this way, or its node is gone,
 * the answer is `valid` = false.  Other errors refuse the request. */
static enum lease_rc answer_check(const struct service *s, const struct pending_read *read,
                                  struct bytes path, struct service_reply *reply)
{
    const enum lease_rc rc =
        lease_check_token(s->state, path, (enum lease_mode)read->mode, read->token);
    reply->valid = rc == LEASE_OK;
    return rc == LEASE_NOT_HELD || rc == LEASE_NO_NODE ? LEASE_OK : rc;
}

/* The session may have ended in the meantime.  Its secret can't have changed. */
static enum lease_rc answer_denied(const struct service *s, uint64_t session,
                                   struct service_reply *reply)
{
    struct lease_session known;
    if (!lease_session_get(s->state, session, &known)) {
        return LEASE_NO_SESSION;
    }
    reply->detail = "not allowed without the session's key";
    return LEASE_DENIED;
}

/* Does the request expect another instance than the node at the path? */
static bool is_stale(const struct service *s, const struct pending_read *read,
                     struct bytes path)
{
    if (read->if_instance == LEASE_ANY) {
        return false;
    }
    struct lease_stat stat;
    struct bytes content;
    return lease_get(s->state, path, &stat, &content) != LEASE_OK ||
           stat.instance != read->if_instance;
}

/* The right to read is checked first, so that a denied client learns nothing else about the
 * node.  In a group, only the cell that serves the name knows that right. */
static enum lease_rc answer_op(struct service *s, const struct pending_read *read,
                               struct bytes path, struct bytes after,
                               struct service_reply *reply)
{
    if (read->denied_session != 0) {
        return answer_denied(s, read->denied_session, reply);
    }
    if (read->op == OP_LOCK_LIST && !read->named) {
        locks_list_all(s, read->principal, read->page_cursor, read->limit, reply);
        return LEASE_OK;
    }
    if (read->op == OP_SESSION_LIST) {
        return session_list_answer(s, read, path, after, reply, &s->reads->sessions_work);
    }
    if (operation_is(read->op, OP_IS_EXTENSION)) {
        s->reads->content_bytes +=
            hook_answer_query(s, read->op, bytes_of(path.data, path.size + after.size), reply);
        return LEASE_OK;
    }
    /* A mover reads a former member's acl/ and root directory before it adds the cell again. */
    const bool is_in_every_cell = !group_is_sharded(group_top(path));
    const enum lease_rc here = is_in_every_cell ? LEASE_OK : hook_direct(s, path, reply);
    if (here != LEASE_OK) {
        return here;
    }
    const enum lease_rc may = read->op == OP_NODE_GET_ACL
                                  ? access_acl(s, read->principal, path)
                                  : access_read(s, read->principal, path);
    if (may != LEASE_OK) {
        return may;
    }
    if (is_stale(s, read, path)) {
        return LEASE_STALE_INSTANCE;
    }
    switch (read->op) {
    case OP_NODE_LIST:
        return answer_list(s, read, path, after, reply);
    case OP_LOCK_LIST:
        return locks_list_one(s, path, read->skip, read->limit, reply);
    case OP_LOCK_CHECK:
        return answer_check(s, read, path, reply);
    case OP_NODE_GET_ACL:
        return lease_acl(s->state, path, reply->acl);
    case OP_NODE_STAT:
        return answer_stat(s, path, reply);
    default:
        return answer_get(s, read, path, reply);
    }
}

struct service_reply *read_answer(struct service *s, const struct pending_read *read,
                                  const uint8_t *names)
{
    const struct bytes path = bytes_of(names, read->path_size);
    const struct bytes after = bytes_of(names + read->path_size, read->after_size);
    struct service_reply *reply =
        reply_from_state(s, read->client, read->tag, read->op, LEASE_OK);
    reply->rc = answer_op(s, read, path, after, reply);
    if (reply->rc != LEASE_OK) {
        reply->outcome = SERVICE_REFUSED;
    }
    if (read->caching_session != 0 && (reply->rc == LEASE_OK || reply->rc == LEASE_NO_NODE) &&
        hook_may_cache(s, path)) {
        reply->cached =
            cache_grant(s, read->client, read->caching_session, path, &reply->cache_number);
    }
    return reply;
}

bool read_passes(struct service *s, const struct pending_read *read, const uint8_t *names)
{
    struct lease_stat stat;
    struct bytes content = bytes_of(NULL, 0);
    if (read->op != OP_NODE_GET) {
        return !operation_is(read->op, OP_IS_LARGE);
    }
    /* To find a leader may take long, however small its file is. */
    if (read->leader || s->reads->passed_bytes >= READ_PASSED_BYTES ||
        (lease_get(s->state, bytes_of(names, read->path_size), &stat, &content) == LEASE_OK &&
         content.size > READ_SMALL_BYTES)) {
        return false;
    }
    s->reads->passed_bytes += content.size;
    return true;
}

bool read_fits(const struct service *s, const struct pending_read *read)
{
    if (read->op == OP_NODE_GET || operation_is(read->op, OP_IS_EXTENSION)) {
        return s->reads->content_bytes < READ_TURN_BYTES + s->reads->passed_bytes;
    }
    switch (read->op) {
    case OP_NODE_LIST:
        return READ_TURN_CHILDREN - s->reads->children_used >= read->limit;
    case OP_LOCK_LIST:
        return locks_fit(s, read->limit);
    case OP_SESSION_LIST:
        return s->reads->sessions_work < SESSION_LIST_WORK;
    default:
        return true;
    }
}

size_t reads_spent(const struct service *s)
{
    const struct reads *q = s->reads;
    return q->content_bytes + (size_t)q->children_used * (READ_TURN_BYTES / READ_TURN_CHILDREN);
}

void reads_recycle(struct service *s)
{
    s->reads->children_used = 0;
    s->reads->content_bytes = s->reads->passed_bytes = 0;
    s->reads->sessions_work = 0;
}

/* False: the read must stay in the queue. */
static bool answer_or_defer(struct service *s, const struct pending_read *read,
                            const uint8_t *names)
{
    if (read->bad_name) {
        answer_bad_name(s, read, names);
    } else if (levels_must_defer(s, read, names)) {
        return levels_defer(s, read, names);
    } else if (!hook_holds_read(s, read, names)) {
        read_answer(s, read, names);
    }
    return true;
}

bool reads_answer(struct service *s, uint64_t confirmed)
{
    const struct byte_ring *names = &s->read_queue->names;
    while (s->read_queue->count > 0) {
        const struct pending_read *read = read_queue_at(s->read_queue, 0);
        assert(read->epoch == s->epoch);
        if (read->round > confirmed) {
            break;
        }
        if (read->op != 0 && !answer_or_defer(s, read, names->data + names->first)) {
            return false;
        }
        read_queue_drop(s->read_queue);
    }
    return true;
}

void reads_keep_principals(struct service *s)
{
    for (uint32_t i = 0; i < s->read_queue->count; i++) {
        access_keep(s, read_queue_at(s->read_queue, i)->principal);
    }
}

bool reads_wait(const struct service *s)
{
    return s->read_queue->count > 0 || levels_have_deferred(s);
}

void reads_init(struct service *s)
{
    struct reads *q = module_new(s, sizeof *q);
    s->reads = q;
    q->children = table_new(s, READ_TURN_CHILDREN, sizeof *q->children);
}

void reads_free(struct service *s)
{
    struct reads *q = s->reads;
    table_free(s, q->children, READ_TURN_CHILDREN, sizeof *q->children);
    module_free(s, q, sizeof *q);
}

