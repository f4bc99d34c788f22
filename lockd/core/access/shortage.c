/* SPDX-License-Identifier: Apache-2.0
 *
 * shortage.c -- see shortage.h.
 */
#include "lockd/core/access/shortage.h"

#include "lease/znode/znode.h"
#include "lockd/core/access/access.h"
#include "lockd/core/access/budgets.h"
#include "lockd/core/access/credentials.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/base/names.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    DISK = PAXOS_DISK_LOW | PAXOS_DISK_CRITICAL,
    SMALL_USER_MAX = 16 * 1024 * 1024,
    SMALL_SESSIONS_MAX = 256 * 1024,     /* Sessions of this size never count as the cause. */
    SMALL_LOCAL_MAX = 2 * 1024 * 1024,   /* The same for watches, caches or connections. */
    OPERATOR_FREE_MIN = 4 * 1024 * 1024, /* With less free memory, no operator writes either. */
    MANY_HOLDINGS = 4096, /* A session with this many locks and handles could fill the disks. */
    CROWD_HOLDINGS = 65536,    /* A cell with this many locks and handles is crowded. */
    FEW_HOLDINGS = 16,         /* The limit for each session of a crowded cell. */
    CROWD_FREE_MIN = 20 << 20, /* With less disk space, a crowded cell grants no more. */
    MANY_ACL_SETS = 4096,
    MANY_RESULTS = 64,    /* Of a session that doesn't acknowledge them. */
    FEW_OTHERS = 4,       /* Operations that may accompany the deletions of a transaction. */
};

#define TOO_MANY_NODES                                                                         \
    "replicas have little memory left, and the largest users are refused first: this client's " \
    "principal, or the owner of the file, is one of them; delete what is not needed, or see "  \
    "`lockctl health`"
#define TOO_MANY_SESSIONS                                                                      \
    "replicas have little memory left, and the sessions and locks of this client's principal " \
    "use much of it; release locks or close sessions, or see `lockctl health`"
#define TOO_MANY_HOLDINGS                                                                      \
    "disks of the cell are nearly full, and this session has many locks or open "              \
    "nodes; release some, or see `lockctl health`"

/* ------------------------------------------------------------------- users */

/* A user with much of the state still gets as many watches and connections as small users. */
bool shortage_is_caused_by(const struct service *s, uint64_t bytes)
{
    if ((s->shortages & PAXOS_MEMORY_LOW) == 0 || bytes < SMALL_LOCAL_MAX) {
        return false;
    }
    const uint64_t largest = service_memory_use(s).largest_bytes;
    return bytes >= ((s->shortages & PAXOS_MEMORY_CRITICAL) != 0 ? largest / 16 : largest / 2);
}

void service_set_reserve(struct service *s, uint64_t bytes)
{
    s->negligible = min_of(bytes / 16, SMALL_USER_MAX);
}

bool service_set_connections(struct service *s, struct bytes principal, uint64_t bytes)
{
    s->connections.principal_size = min_of(principal.size, sizeof s->connections.principal);
    if (principal.size > 0) {
        memcpy(s->connections.principal, principal.data, s->connections.principal_size);
    }
    s->connections.bytes = bytes;
    return shortage_is_caused_by(s, bytes);
}

/* The master can refuse the writes of the right user instead, and the cell doesn't wait for a read
 * replica's memory.  So these two close connections only when little is left. */
bool service_has_too_many_connections(const struct service *s)
{
    if ((s->shortages & PAXOS_MEMORY_LOW) == 0 ||
        s->connections.bytes < max_of(4 * s->negligible, SMALL_LOCAL_MAX)) {
        return false;
    }
    struct paxos_status status;
    paxos_status(s->paxos, s->now_ms, &status);
    const struct memory_use use = service_memory_use(s);
    return bytes_equal(use.largest, connections_user(s)) &&
           s->connections.bytes >= use.largest_bytes / 2 &&
           ((s->shortages & PAXOS_MEMORY_CRITICAL) != 0 || (s->epoch == 0 && !status.read_replica));
}

struct verdict {
    unsigned shortages;
    bool is_alone;           /* There is no other user. */
    bool is_large;           /* The user is refused for its size. */
    bool has_large_sessions; /* Its sessions are too large to grow. */
};

/* Older replicas don't report the last stage. */
static bool is_exhausted(const struct service *s)
{
    return (s->cell_shortages &
            (s->level >= PAXOS_LEVEL_STEPS ? PAXOS_MEMORY_EXHAUSTED : PAXOS_MEMORY_CRITICAL)) != 0;
}

/* The master can measure the operators' part of the reserve only in its own memory. */
static bool has_room_for_operators(const struct service *s)
{
    return (s->shortages & PAXOS_MEMORY_LOW) != 0 && s->free_memory >= OPERATOR_FREE_MIN;
}

/* Could the locks of this large user take the memory in which others may still write?  The port's
 * locks are ephemeral znodes, which may have some data. */
static bool crowds_out(const struct service *s, const struct lease_user *user, uint64_t large,
                       uint64_t small)
{
    const bool has_many =
        bytes_equal(user->principal, ZNODE_PRINCIPAL)
            ? user->session_bytes + znode_counts(s->state).ephemerals * LEASE_EVENT_CONTENT_MAX >=
                  max_of(small, SMALL_SESSIONS_MAX)
            : user->session_bytes >= max_of(large, SMALL_SESSIONS_MAX);
    return has_many && user->bytes >= large;
}

static struct verdict judge(const struct service *s, struct bytes principal, bool is_privileged)
{
    if ((s->cell_shortages & PAXOS_MEMORY_LOW) == 0) {
        return (struct verdict){.shortages = s->cell_shortages};
    }
    struct lease_user user = lease_user_of(s->state, principal);
    struct memory_use all = service_memory_use(s);
    if ((s->shortages & PAXOS_MEMORY_LOW) != 0 && all.largest_bytes >= SMALL_LOCAL_MAX &&
        hook_local_bytes(s, all.largest) >= all.largest_bytes / 2) {
        user.bytes += hook_local_bytes(s, principal);
    } else {
        all = (struct memory_use){.bytes = lease_users_bytes(s->state),
                                  .largest_bytes = lease_largest_user(s->state).bytes};
    }
    const uint64_t largest = all.largest_bytes;
    const uint64_t large = largest - largest / 4, small = min_of(largest / 16, SMALL_USER_MAX);
    const bool is_critical =
        (s->cell_shortages & PAXOS_MEMORY_CRITICAL) != 0 ||
        (all.bytes - user.bytes >= small && crowds_out(s, &user, large, small));
    const bool is_alone = user.bytes == all.bytes;
    const uint64_t share = is_alone ? large : small;
    const uint64_t sessions_max = max_of(is_exhausted(s) ? 0 : share, SMALL_SESSIONS_MAX);
    const uint64_t large_min = max_of(is_critical ? small : large, s->negligible);
    struct verdict v = {.shortages = s->cell_shortages & DISK,
                        .is_alone = is_alone,
                        .is_large = user.bytes >= large_min,
                        .has_large_sessions = is_critical && user.session_bytes >= sessions_max};
    const bool has_no_share =
        is_exhausted(s) || is_alone || bytes_equal(principal, ZNODE_PRINCIPAL);
    if (v.has_large_sessions || (is_critical && has_no_share && !is_privileged)) {
        v.shortages |= PAXOS_MEMORY_LOW | PAXOS_MEMORY_CRITICAL;
    } else if (v.is_large || (is_exhausted(s) && !has_room_for_operators(s))) {
        v.shortages |= PAXOS_MEMORY_LOW;
    }
    return v;
}

unsigned shortages_of(const struct service *s, struct bytes principal)
{
    return judge(s, principal, /* is_privileged= */ false).shortages;
}

/* Unlike is_operator(), this doesn't hold for every client of a cell without access lists. */
static bool is_privileged(const struct service *s, const struct wire_request *request)
{
    const struct bytes principal = request->caller.principal;
    return bytes_equal(principal, bytes_of(LEASE_ROOT, strlen(LEASE_ROOT))) ||
           (request->caller.identified &&
            (service_lists_operator(s, principal) || is_administrator(s, principal)));
}

/* ---------------------------------------------------------------- requests */

typedef bool operation_test(const struct service *s, struct bytes principal,
                            const struct wire_request *operation);

/* Does the test hold for the request, or for an operation of its transaction? */
static bool any_operation(const struct service *s, const struct wire_request *request,
                          operation_test *test)
{
    if (request->method != OP_NODE_TXN) {
        return test(s, request->caller.principal, request);
    }
    const struct wire_txn *txn = &request->txn;
    bool found = false;
    for (uint32_t i = 0; i < txn->then_count && !found; i++) {
        found = test(s, request->caller.principal, &txn->then[i]);
    }
    for (uint32_t i = 0; i < txn->otherwise_count && !found; i++) {
        found = test(s, request->caller.principal, &txn->otherwise[i]);
    }
    return found;
}

static bool has_right(const struct service *s, struct bytes principal, struct bytes name,
                      enum lease_right right, struct bytes *ret_path)
{
    return name_path(s, name, /* prefix= */ false, ret_path) &&
           lease_check_right(s->state, *ret_path, principal, right) == LEASE_OK;
}

/* Content counts for a file's owner, not for its writer. */
static bool enlarges_large_user(const struct service *s, struct bytes principal,
                                const struct wire_request *operation)
{
    struct bytes path;
    struct lease_stat stat;
    struct lease_origin origin;
    return operation->method == OP_NODE_PUT &&
           has_right(s, principal, operation->name, LEASE_WRITE, &path) &&
           lease_get_stat(s->state, path, &stat, &origin) == LEASE_OK &&
           operation->content.size > stat.size &&
           (origin.owner.size == 0 || judge(s, origin.owner, /* is_privileged= */ false).is_large);
}

static bool deletes_or_revokes(const struct service *s, struct bytes principal,
                               const struct wire_request *operation)
{
    struct bytes path;
    if (operation->method == OP_NODE_DELETE || operation->method == OP_NODE_SET_ACL) {
        return has_right(s, principal, operation->name,
                         operation->method == OP_NODE_DELETE ? LEASE_WRITE : LEASE_CHANGE, &path);
    }
    return access_may_revoke(s, principal, operation);
}

static bool sets_acl(const struct service *s, struct bytes principal,
                     const struct wire_request *operation)
{
    (void)s;
    (void)principal;
    return operation->method == OP_NODE_SET_ACL;
}

bool shortage_counts_acls(const struct service *s, const struct wire_request *request)
{
    return lease_acl_sets(s->state) >= MANY_ACL_SETS && any_operation(s, request, sets_acl) &&
           !is_privileged(s, request);
}

static uint32_t count_others(const struct wire_request *operations, uint32_t count)
{
    uint32_t others = 0;
    for (uint32_t i = 0; i < count; i++) {
        others += operations[i].method != OP_NODE_DELETE;
    }
    return others;
}

/* Would the request's result take more memory than the request is likely to free? */
static bool piles_up_results(const struct wire_request *request,
                             const struct lease_session *session)
{
    const struct wire_txn *txn = &request->txn;
    uint32_t others = 0;
    if (request->method == OP_NODE_TXN) {
        others = count_others(txn->then, txn->then_count) +
                 count_others(txn->otherwise, txn->otherwise_count);
    }
    return others > FEW_OTHERS || (session->results >= MANY_RESULTS && request->acks_count == 0 &&
                                   request->ack_floor <= session->ack_floor);
}

/* Each new request of a session stores an outcome, even if it is denied.  So all of them count,
 * but for those that may free something. */
static bool enlarges_session(const struct service *s, const struct wire_request *request)
{
    struct lease_session session;
    if (!operation_is(request->method, OP_IS_NUMBERED) || request->method == OP_SESSION_CLOSE ||
        !lease_session_get(s->state, request->session, &session) ||
        lease_is_retry(s->state, request->session, request->request)) {
        return false;
    }
    return operation_is(request->method, OP_FREES)
               ? session.held == 0 && session.waiting == 0 && session.opens == 0
               : !any_operation(s, request, deletes_or_revokes) ||
                     piles_up_results(request, &session);
}

static bool holds_many(const struct service *s, const struct wire_request *request)
{
    struct lease_session session;
    const struct lease_counts all = lease_counts(s->state);
    const bool is_crowded = all.held + all.waiting + all.opens >= CROWD_HOLDINGS;
    const uint64_t few = s->free_disk != 0 && s->free_disk < CROWD_FREE_MIN ? 0 : FEW_HOLDINGS;
    return lease_session_get(s->state, request->session, &session) &&
           (uint64_t)session.held + session.waiting + session.opens >=
               (is_crowded ? few : MANY_HOLDINGS);
}

bool shortage_refuses(struct service *s, const struct wire_request *request,
                      unsigned forbidding)
{
    if ((s->cell_shortages & PAXOS_DISK_CRITICAL) != 0 && holds_many(s, request) &&
        enlarges_session(s, request)) {
        reply_to(s, request, SERVICE_LOW_SPACE)->detail = TOO_MANY_HOLDINGS;
        return true;
    }
    if ((s->cell_shortages & forbidding & DISK) != 0) {
        reply_to(s, request, SERVICE_LOW_SPACE);
        return true;
    }
    if ((s->cell_shortages & PAXOS_MEMORY_LOW) == 0) {
        return false;
    }
    const bool privileged = is_privileged(s, request);
    const bool grows = (forbidding & PAXOS_MEMORY_LOW) != 0;
    const struct verdict v = judge(s, request->caller.principal, privileged);
    const char *detail = NULL;
    if (v.has_large_sessions && (forbidding != 0 || enlarges_session(s, request))) {
        detail = TOO_MANY_SESSIONS;
    } else if (grows && (request->method == OP_GROUP_ORDER || request->method == OP_ZNODE_ORDER)) {
        detail = NULL; /* Moves and imports are large, and count for other users. */
    } else if (grows && (v.is_large ||
                         (!privileged && any_operation(s, request, enlarges_large_user)))) {
        detail = v.is_alone ? NULL : TOO_MANY_NODES;
    } else if ((v.shortages & forbidding) == 0) {
        return false;
    }
    reply_to(s, request, SERVICE_LOW_MEMORY)->detail = detail;
    return true;
}
