/* SPDX-License-Identifier: Apache-2.0
 *
 * locks.c -- locks: delayed outcomes of acquires, lists of locks, and lock-delays.
 *
 * The queue of a lock is replicated.  The master adds only the connection over which each
 * waiter can be answered.  Any command may settle waits: a release, an expiry, a deletion.
 * So after each command the service asks lease/ which acquires were settled.
 */
#include "lockd/core/sessions/locks.h"

#include "lockd/core/access/access.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/sessions/waiting.h"

#include "paxos/base/pure.h"

/* Limits for one turn. */
enum {
    CLAIMS_TURN = 4 * LEASE_LIST_MAX, /* Claims listed. */
    SKIPPED_TURN = LEASE_LIST_MAX,    /* Locks skipped because the client may not see them. */
    SKIPPED_CLAIMS = 32,              /* Skipping this many claims counts as one such lock. */
    PASSED_SKIP = 128,                /* So many claims that a list passes count as one of those. */
    PATH_BYTES_TURN = 256 * 1024,     /* Paths of listed locks; a page that has begun is ended. */
    HOLDERS_TURN = 256,               /* Failed holders named by refusals. */
};

/* Lists of long queues that clients can read at the same time.  Further ones fall back on
 * counting from the head of the queue. */
enum { BOOKMARKS_MAX = 256 };

/* Where a client's last page of a lock's claims ended.  To count `skip` claims again for the
 * next page would take quadratic time, and would omit claims if the queue has advanced. */
struct bookmark {
    uint64_t client;
    uint64_t instance;
    uint32_t skip;           /* Of the next page. */
    struct lease_claim last; /* Without its texts. */
};

/* What the replies of this turn borrow. */
struct locks {
    struct service_lock *locks;       /* CLAIMS_TURN elements. */
    struct lease_claim *claims;       /* CLAIMS_TURN elements. */
    uint64_t *left_ms;                /* For each claim, what is left of its lock-delay. */
    uint8_t (*paths)[LEASE_PATH_MAX]; /* One for each lock, and one for the next candidate. */
    uint32_t locks_used;
    uint32_t claims_used;
    uint32_t skipped;
    size_t path_bytes;
    struct lease_claim *failed; /* HOLDERS_TURN elements, for refusals during a lock-delay. */
    uint32_t failed_count;

    /* These outlast the turn.  A ring: a new bookmark replaces the oldest. */
    struct bookmark bookmarks[BOOKMARKS_MAX];
    uint32_t bookmarks_next;
};

/* ------------------------------------------------------------------ acquires */

/* After a fail-over every waiter repeats its acquire.  If these went through the log, all
 * writes would wait behind them.  They change only the session's acknowledgements, and its
 * later commands repeat those. */
bool locks_join(struct service *s, const struct wire_request *request,
                const struct lease_command *command)
{
    if (!lease_joins_wait(s->state, command)) {
        return false;
    }
    const struct pending asker = {
        .client = request->caller.client, .tag = request->caller.tag,
        .op = (uint8_t)request->method};
    waiting_add(s, &asker, command->session, command->request, command->mode, command->path);
    return true;
}

void locks_wait(struct service *s, const struct pending *asker, const struct lease_at *at,
                const struct lease_command *command)
{
    if (at->epoch == s->epoch) {
        const bool closes = command->type == LEASE_CMD_SESSION_CLOSE;
        waiting_add(s, asker, command->session, closes ? LEASE_REQUEST_CLOSE : command->request,
                    command->mode, command->path);
        return;
    }
    /* Proposed in an earlier mastership.  The acquire waits, and another master will report
     * its outcome. */
    reply_add(s, asker->client, asker->tag, asker->op, SERVICE_UNKNOWN)->master = s->master;
}

void locks_settled(struct service *s, const struct lease_at *at)
{
    assert(s->epoch != 0);
    uint32_t count = 0;
    const struct lease_settled *settled = lease_settled(s->state, &count);
    for (uint32_t i = 0; i < count; i++) {
        const struct lease_settled *one = &settled[i];
        keeper_wait_ended(s->keeper, one->session, one->request);
        struct ended_wait wait;
        if (!waiting_end(s, one->session, one->request, &wait)) {
            continue; /* The client has disconnected, or has not sent its retry to this
                       * master yet. */
        }
        if (one->result.rc == LEASE_NO_SESSION && waiting_defer(s, &wait.asker, one->session)) {
            continue;
        }
        struct service_reply *reply = commands_answer(s, &wait.asker, at, &one->result);
        if (one->request == LEASE_REQUEST_CLOSE) {
            waiting_refuse_deferred(s, one->session, wait.deferred);
            continue;
        }
        reply->path = wait.path;
        reply->mode = wait.mode;
        reply->session = one->session;
        if (reply->rc == LEASE_MOVED) {
            hook_direct(s, wait.path, reply);
        }
    }
}

void locks_count_delays(struct service *s, const struct lease_command *command,
                        const struct lease_result *result)
{
    if (command->type == LEASE_CMD_DELAY_OVER && result->rc == LEASE_OK) {
        keeper_delay_ended(s->keeper, command->delay_over.instance, command->delay_over.claim);
    }
    uint32_t count = 0;
    const struct lease_delay *begun = lease_delays_begun(s->state, &count);
    for (uint32_t i = 0; i < count; i++) {
        if (begun[i].delay_ms == 0) { /* It has moved to another cell, or was deleted. */
            keeper_delay_ended(s->keeper, begun[i].instance, begun[i].number);
        } else {
            keeper_delay_begun(s->keeper, &begun[i], s->now_ms);
        }
    }
}

/* ---------------------------------------------------------------- lock-delays */

static uint64_t delay_left_ms(const struct service *s, const struct lease_claim *claim)
{
    return claim->delayed && s->epoch != 0
               ? keeper_delay_left_ms(s->keeper, claim->node_key, claim->number, s->now_ms)
               : 0;
}

uint32_t locks_closed_ms(const struct service *s, uint64_t now_ms)
{
    const uint32_t closed_ms = lease_closed_ms(s->state);
    if (closed_ms == 0 || s->epoch == 0) {
        return closed_ms;
    }
    const uint64_t left_ms = keeper_delay_left_ms(s->keeper, 0, 0, now_ms);
    /* The delay counts until the command that ends it is applied. */
    return left_ms == 0 ? 1 : (uint32_t)left_ms;
}

/* The right to acquire a lock doesn't include the right to see its holders. */
static bool may_see_holder(const struct service *s, const struct service_reply *reply)
{
    struct lease_session session;
    return lease_session_get(s->state, reply->session, &session) &&
           lease_check_right(s->state, reply->path, session.principal, LEASE_READ) == LEASE_OK;
}

/* Several sessions that shared the lock may have failed.  The lock opens when the last delay
 * is over; with places, the first one is enough.  The reply names the holder of that delay.
 * Delayed claims come before all others, because the lock is not held.  Only the first claims
 * are checked. */
static void report_delay(struct service *s, struct service_reply *reply)
{
    enum { CLAIMS_CHECKED = 16 };
    if (lease_closed_ms(s->state) != 0) {
        /* A restore closes all locks for a while, so there is no failed holder to report. */
        reply->left_ms = locks_closed_ms(s, s->now_ms);
        return;
    }
    struct lease_claim claims[CLAIMS_CHECKED];
    uint32_t count = 0;
    bool more = false;
    if (lease_claims(s->state, reply->path, /* skip= */ 0, CLAIMS_CHECKED, claims, &count,
                     &more) != LEASE_OK) {
        return;
    }
    struct lease_claim *failed = &s->locks->failed[s->locks->failed_count];
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t left_ms = delay_left_ms(s, &claims[i]);
        const bool decides =
            reply->holder == NULL ||
            (claims[i].places > 0 ? left_ms < reply->left_ms : left_ms > reply->left_ms);
        if (claims[i].delayed && decides) {
            *failed = claims[i];
            reply->holder = failed;
            reply->left_ms = left_ms;
        }
    }
    if (reply->holder != NULL && !may_see_holder(s, reply)) {
        reply->holder = NULL;
    }
    s->locks->failed_count += reply->holder != NULL;
}

/* Called at the end of the turn rather than at the refusal, because the replies borrow the
 * holders.  If the delay has ended by then, left_ms is 0. */
void locks_report_delays(struct service *s)
{
    s->locks->failed_count = 0;
    for (uint32_t i = 0; i < s->replies_count && s->locks->failed_count < HOLDERS_TURN; i++) {
        struct service_reply *reply = &s->replies[i];
        if (reply->op == OP_LOCK_ACQUIRE && reply->outcome == SERVICE_REFUSED &&
            reply->rc == LEASE_LOCK_DELAY) {
            report_delay(s, reply);
        }
    }
}

/* --------------------------------------------------------------------- lists */

static void add_bookmark(struct locks *all, uint64_t client, uint32_t skip,
                         const struct service_lock *lock)
{
    const struct lease_claim *last = &lock->claims[lock->claims_count - 1];
    all->bookmarks[all->bookmarks_next++ % BOOKMARKS_MAX] = (struct bookmark){
        .client = client,
        .instance = lock->instance,
        .skip = skip + lock->claims_count,
        .last = {.held = last->held, .delayed = last->delayed, .number = last->number}};
}

/* The client's newest bookmark in this lock, if `skip` continues from it; else NULL. */
static const struct bookmark *find_bookmark(const struct locks *all, uint64_t client,
                                            uint64_t instance, uint32_t skip)
{
    for (uint32_t age = 1; skip > 0 && age <= BOOKMARKS_MAX; age++) {
        const struct bookmark *b = &all->bookmarks[(all->bookmarks_next - age) % BOOKMARKS_MAX];
        if (b->client == client && b->instance == instance) {
            return b->skip == skip ? b : NULL;
        }
    }
    return NULL;
}

/* Lists the claims of the node at `path`, which must stay valid until the turn is over. */
static enum lease_rc list_claims(struct service *s, uint64_t client, struct bytes path,
                                 uint64_t instance, uint32_t skip, uint32_t limit)
{
    struct locks *all = s->locks;
    struct service_lock *lock = &all->locks[all->locks_used];
    struct lease_claim *claims = &all->claims[all->claims_used];
    uint64_t *left_ms = &all->left_ms[all->claims_used];
    *lock = (struct service_lock){
        .path = path, .instance = instance, .claims = claims, .left_ms = left_ms};
    const struct bookmark *bookmark = find_bookmark(all, client, instance, skip);
    const enum lease_rc rc = bookmark != NULL
                                 ? lease_claims_after(s->state, path, &bookmark->last, limit,
                                                      claims, &lock->claims_count, &lock->more)
                                 : lease_claims(s->state, path, skip, limit, claims,
                                                &lock->claims_count, &lock->more);
    if (rc == LEASE_OK) {
        if (skip > 0 || lock->more) { /* Otherwise it has passed only claims that it lists. */
            const uint32_t searched = bookmark != NULL ? 0 : skip;
            all->skipped += lease_claims_passed(s->state, path, searched) / PASSED_SKIP;
        }
        all->skipped += bookmark == NULL && lock->claims_count > 0 ? skip / SKIPPED_CLAIMS : 0;
        if (lock->more) {
            add_bookmark(all, client, skip, lock);
        }
        for (uint32_t i = 0; i < lock->claims_count; i++) {
            left_ms[i] = delay_left_ms(s, &claims[i]);
        }
        all->claims_used += lock->claims_count;
        all->path_bytes += path.size;
        all->locks_used++;
    }
    return rc;
}

enum lease_rc locks_list_one(struct service *s, struct bytes path, uint32_t skip,
                             uint32_t limit, struct service_reply *reply)
{
    struct locks *all = s->locks;
    struct lease_stat stat;
    struct bytes content;
    enum lease_rc rc = lease_get(s->state, path, &stat, &content);
    if (rc == LEASE_OK) {
        uint8_t *copy = all->paths[all->locks_used];
        if (path.size > 0) {
            memcpy(copy, path.data, path.size);
        }
        reply->locks = &all->locks[all->locks_used];
        rc = list_claims(s, reply->client, bytes_of(copy, path.size), stat.instance, skip,
                         limit);
    }
    if (rc == LEASE_OK) {
        reply->locks_count = 1;
        reply->more = reply->locks->more;
    }
    return rc;
}

void locks_list_all(struct service *s, uint32_t principal, uint64_t after_instance,
                    uint32_t limit, struct service_reply *reply)
{
    struct locks *all = s->locks;
    const uint32_t first = all->locks_used;
    const uint32_t claims_end = all->claims_used + limit;
    /* In a cell that was given up, claims remain until their sessions expire, but are void. */
    while (!s->group_given_up) {
        uint8_t *path = all->paths[all->locks_used];
        size_t path_size;
        const uint64_t instance = lease_locked_next(s->state, after_instance, path, &path_size);
        if (instance == 0) {
            break;
        }
        if (all->claims_used == claims_end || all->skipped >= SKIPPED_TURN) {
            reply->more = true;
            reply->next_cursor = after_instance;
            break;
        }
        after_instance = instance;
        if (!access_lock(s, principal, bytes_of(path, path_size))) {
            all->skipped++;
            continue;
        }
        const uint32_t used = all->claims_used;
        const enum lease_rc rc =
            list_claims(s, reply->client, bytes_of(path, path_size), instance,
                        /* skip= */ 0, claims_end - used);
        assert(rc == LEASE_OK && all->claims_used > used);
        (void)rc;
    }
    reply->locks = &all->locks[first];
    reply->locks_count = all->locks_used - first;
}

bool locks_fit(const struct service *s, uint32_t limit)
{
    const struct locks *all = s->locks;
    return CLAIMS_TURN - all->claims_used >= limit && CLAIMS_TURN - all->locks_used >= limit &&
           all->skipped < SKIPPED_TURN && all->path_bytes < PATH_BYTES_TURN;
}

/* ----------------------------------------------------------------------- life */

void locks_recycle(struct service *s)
{
    s->locks->locks_used = 0;
    s->locks->claims_used = 0;
    s->locks->skipped = 0;
    s->locks->path_bytes = 0;
}

void locks_init(struct service *s)
{
    struct locks *all = module_new(s, sizeof *all);
    s->locks = all;
    all->locks = table_new(s, CLAIMS_TURN, sizeof *all->locks);
    all->claims = table_new(s, CLAIMS_TURN, sizeof *all->claims);
    all->left_ms = table_new(s, CLAIMS_TURN, sizeof *all->left_ms);
    all->paths = table_new(s, CLAIMS_TURN + 1, sizeof *all->paths);
    all->failed = table_new(s, HOLDERS_TURN, sizeof *all->failed);
}

void locks_free(struct service *s)
{
    struct locks *all = s->locks;
    table_free(s, all->locks, CLAIMS_TURN, sizeof *all->locks);
    table_free(s, all->claims, CLAIMS_TURN, sizeof *all->claims);
    table_free(s, all->left_ms, CLAIMS_TURN, sizeof *all->left_ms);
    table_free(s, all->paths, CLAIMS_TURN + 1, sizeof *all->paths);
    table_free(s, all->failed, HOLDERS_TURN, sizeof *all->failed);
    module_free(s, all, sizeof *all);
}
