/* SPDX-License-Identifier: Apache-2.0
 *
 * query_lock.c -- queries about sessions and locks.
 */
#include "lease/state/lock.h"
#include "lease/state/opener.h"
#include "paxos/base/pure.h"

/* ---------------------------------------------------------------- sessions */

bool lease_session_get(const struct lease_state *l, uint64_t id,
                       struct lease_session *ret_session)
{
    const struct session *session = session_find(l, id);
    if (session == NULL) {
        return false;
    }
    *ret_session = (struct lease_session){
        .id = id,
        .lease_ms = session->lease_ms,
        .opened_wall_ms = session->opened_wall_ms,
        .label = session_label(session),
        .principal = session_principal(session),
        .held = session->held_count,
        .waiting = session->waiting_count,
        .results = session->outcomes_count,
        .opens = session->openers_count,
        .ack_floor = session->ack_floor,
        .cache = session->cache,
        .ending = session->ending,
        .ended = session->end != SESSION_ALIVE,
    };
    return true;
}

bool lease_session_has_secret(const struct lease_state *l, uint64_t id, struct bytes secret)
{
    const struct session *session = session_find(l, id);
    uint64_t hash[2];
    lease_secret_hash(secret, hash);
    return session != NULL && session->secret_hash[0] == hash[0] &&
           session->secret_hash[1] == hash[1];
}

uint64_t lease_session_next(const struct lease_state *l, uint64_t after)
{
    if (after == UINT64_MAX) {
        return 0;
    }
    const struct record *record =
        record_from(l, (struct record_key){RECORD_SESSION, after + 1, 0});
    return record == NULL ? 0 : record->key.id;
}

uint32_t lease_stretch_ms(const struct lease_state *l)
{
    return l->counters.stretch_ms;
}

uint32_t lease_granted_ms_max(const struct lease_state *l, uint32_t lease_ms)
{
    const bool stretched =
        lease_ms >= LEASE_SESSION_MS_DEFAULT && l->counters.stretch_ms > lease_ms;
    return stretched ? l->counters.stretch_ms : lease_ms;
}

/* ------------------------------------------------------------------- locks */

struct lease_claim claim_view(const struct lease_state *l, const struct claim *claim)
{
    const bool waits = claim->state == CLAIM_WAITS;
    const bool delayed = claim->state == CLAIM_DELAYED;
    const struct session *session = delayed ? NULL : session_find(l, claim->session);
    assert(delayed || session != NULL);
    return (struct lease_claim){
        .held = claim->state == CLAIM_HELD,
        .delayed = delayed,
        .mode = (enum lease_mode)claim->mode,
        .places = claim->places,
        .session = claim->session,
        .handle = claim->handle,
        .request = claim->request,
        .node_key = claim->record.key.id,
        .number = claim->record.key.sub,
        .token = waits ? 0 : claim_token(claim),
        .since_wall_ms = claim->since_wall_ms,
        .delay_ms = waits ? 0 : claim->delay_ms,
        .wait_ms = waits ? claim->wait_ms : 0,
        .label = delayed ? claim_label(claim) : session_label(session),
        .principal = delayed ? claim_principal(claim) : session_principal(session),
    };
}

/* A page of claims, filled in several passes over the list. */
struct page {
    struct lease_claim *claims;
    uint32_t skip;
    uint32_t limit;
    uint32_t count;
    bool more;
};

/* Adds the claims in `state`, from `claim` on. Waiters are at the end of the list, so a search
 * for other states stops at the first of them. */
static void add_claims(const struct lease_state *l, const struct claim *claim,
                       enum claim_state state, struct page *page)
{
    for (; claim != NULL && !page->more; claim = claim->next) {
        if (claim->state != state) {
            if (claim->state == CLAIM_WAITS) {
                return;
            }
        } else if (page->skip > 0) {
            page->skip--;
        } else if (page->count < page->limit) {
            page->claims[page->count++] = claim_view(l, claim);
        } else {
            page->more = true;
        }
    }
}

/* Like add_claims() for all `count` claims in `state`, but doesn't search if the page has none. */
static void add_all_claims(const struct lease_state *l, const struct claim *first,
                           enum claim_state state, uint32_t count, struct page *page)
{
    if (page->skip >= count) {
        page->skip -= count;
    } else {
        add_claims(l, first, state, page);
    }
}

/* `ret_lock` is NULL if the node has no claims. */
static enum lease_rc find_lock(const struct lease_state *l, struct bytes path,
                               const struct lock **ret_lock)
{
    struct node *node = NULL;
    const enum lease_rc rc = node_find(l, path, &node);
    *ret_lock = rc == LEASE_OK ? node->lock : NULL;
    return rc;
}

enum lease_rc lease_claims(const struct lease_state *l, struct bytes path, uint32_t skip,
                           uint32_t limit, struct lease_claim *ret_claims, uint32_t *ret_count,
                           bool *ret_more)
{
    const struct lock *lock;
    const enum lease_rc rc = find_lock(l, path, &lock);
    if (rc != LEASE_OK) {
        return rc;
    }
    struct page page = {.claims = ret_claims, .skip = skip, .limit = limit};
    if (lock != NULL) {
        add_all_claims(l, lock->first, CLAIM_HELD, lock->held_count, &page);
        add_all_claims(l, lock->first, CLAIM_DELAYED, lock->delayed_count, &page);
        add_all_claims(l, lock->first_waiting, CLAIM_WAITS, lock->waiting_count, &page);
    }
    *ret_count = page.count;
    *ret_more = page.more;
    return LEASE_OK;
}

/* The first claim of the lock with a higher number; NULL: there is none. */
static const struct claim *claim_after(const struct lease_state *l, const struct lock *lock,
                                       uint64_t number)
{
    const uint64_t instance = lock->first->record.key.id;
    struct record *record =
        record_from(l, (struct record_key){RECORD_CLAIM, instance, number + 1});
    return record != NULL && record->key.id == instance ? claim_of(record) : NULL;
}

/* Waiters behind `last` may have become holders meanwhile.  They are listed as such. */
enum lease_rc lease_claims_after(const struct lease_state *l, struct bytes path,
                                 const struct lease_claim *last, uint32_t limit,
                                 struct lease_claim *ret_claims, uint32_t *ret_count,
                                 bool *ret_more)
{
    const struct lock *lock;
    const enum lease_rc rc = find_lock(l, path, &lock);
    if (rc != LEASE_OK) {
        return rc;
    }
    struct page page = {.claims = ret_claims, .limit = limit};
    if (lock != NULL) {
        const struct claim *next = claim_after(l, lock, last->number);
        if (!last->delayed && lock->held_count > 0) {
            add_claims(l, next, CLAIM_HELD, &page);
        }
        add_all_claims(l, last->held ? lock->first : next, CLAIM_DELAYED, lock->delayed_count,
                       &page);
        const bool in_queue = next == NULL || next->state == CLAIM_WAITS;
        add_claims(l, in_queue ? next : lock->first_waiting, CLAIM_WAITS, &page);
    }
    *ret_count = page.count;
    *ret_more = page.more;
    return LEASE_OK;
}

enum lease_rc lease_check_token(const struct lease_state *l, struct bytes path,
                                enum lease_mode mode, uint64_t token)
{
    const struct lock *lock;
    const enum lease_rc rc = find_lock(l, path, &lock);
    if (rc != LEASE_OK) {
        return rc;
    }
    if (lock == NULL || lock->held_count == 0 || lock->first->mode != mode) {
        return LEASE_NOT_HELD; /* All holders have the same mode. */
    }
    if (mode == LEASE_SHARED && lock->first->places == 0) {
        return lock->token == token ? LEASE_OK : LEASE_NOT_HELD;
    }
    /* All locks of a session are lost at once, even if its claims are cleared later. */
    const struct claim *holder = mode == LEASE_SHARED   ? lock_find_holder(l, lock, token)
                                 : lock->token == token ? lock->first
                                                        : NULL;
    return holder != NULL && !claim_is_leftover(l, holder) ? LEASE_OK : LEASE_NOT_HELD;
}

void lease_session_claims(const struct lease_state *l, uint64_t id, const struct bytes *only,
                          uint32_t limit,
                          void (*visit)(void *context, struct bytes path,
                                        const struct lease_claim *claim),
                          void *context)
{
    const struct session *session = session_find(l, id);
    struct node *node = NULL;
    if (session == NULL || (only != NULL && node_find(l, *only, &node) != LEASE_OK)) {
        return;
    }
    const struct claim *claim = claim_from(session, node == NULL ? 0 : node->record.key.id);
    for (; claim != NULL && limit > 0 && (node == NULL || claim->node == node); limit--) {
        uint8_t path[LEASE_PATH_MAX];
        const struct lease_claim view = claim_view(l, claim);
        visit(context, bytes_of(path, node_path(claim->node, path)), &view);
        struct tree_link *next = tree_next(&claim->by_handle);
        claim = next == NULL ? NULL : claim_by_handle(next);
    }
}

uint64_t lease_locked_next(const struct lease_state *l, uint64_t after,
                           uint8_t path[LEASE_PATH_MAX], size_t *ret_path_size)
{
    if (after == UINT64_MAX) {
        return 0;
    }
    struct record *record = record_from(l, (struct record_key){RECORD_CLAIM, after + 1, 0});
    if (record == NULL) {
        return 0;
    }
    *ret_path_size = node_path(claim_of(record)->node, path);
    return record->key.id;
}

uint32_t lease_claims_passed(const struct lease_state *l, struct bytes path, uint32_t skip)
{
    const struct lock *lock;
    if (find_lock(l, path, &lock) != LEASE_OK || lock == NULL) {
        return 0;
    }
    const uint32_t taken = lock->held_count + lock->delayed_count;
    const uint32_t all = taken + lock->waiting_count;
    const bool is_mixed = lock->held_count > 0 && lock->delayed_count > 0;
    return (skip < all ? skip : all) + (is_mixed ? taken : 0);
}

uint32_t lease_places(const struct lease_state *l, struct bytes path)
{
    const struct lock *lock;
    return find_lock(l, path, &lock) == LEASE_OK && lock != NULL ? lock->first->places : 0;
}

bool lease_acquire_would_wait(const struct lease_state *l, struct bytes path,
                              enum lease_mode mode)
{
    const struct lock *lock;
    return find_lock(l, path, &lock) == LEASE_OK && !lock_admits(l, lock, mode);
}

bool lease_waiting(const struct lease_state *l, uint64_t id, uint64_t request,
                   uint32_t *ret_wait_ms)
{
    const struct session *session = session_find(l, id);
    const struct claim *claim = session == NULL ? NULL : claim_waiting(session, request);
    if (claim == NULL) {
        return false;
    }
    *ret_wait_ms = claim->wait_ms;
    return true;
}

bool lease_joins_wait(const struct lease_state *l, const struct lease_command *c)
{
    enum { FEW_OUTCOMES = LEASE_OUTCOMES_MAX / 16 };
    const struct session *session = session_find_alive(l, c->session);
    if (session == NULL || claim_waiting(session, c->request) == NULL ||
        session->outcomes_count > FEW_OUTCOMES || session->results_bytes > 0) {
        return false;
    }
    bool acknowledged = session_acknowledged(session, c->request) || c->request <= c->ack_floor;
    for (uint32_t i = 0; i < c->acks_count; i++) {
        acknowledged |= c->acks[i].first <= c->request && c->request <= c->acks[i].last;
    }
    return !acknowledged && bytes_equal(c->principal, session_principal(session));
}

bool lease_claims_visit(const struct lease_state *l, struct lease_claim_place *place,
                        uint32_t count,
                        void (*wait)(void *context, uint64_t session, uint64_t request,
                                     uint32_t wait_ms),
                        void (*delay)(void *context, const struct lease_delay *delay),
                        void *context)
{
    struct record *record =
        record_from(l, (struct record_key){RECORD_CLAIM, place->instance, place->number});
    for (; record != NULL && count > 0; record = record_next(record), count--) {
        const struct claim *claim = claim_of(record);
        if (claim->state == CLAIM_WAITS) {
            wait(context, claim->session, claim->request, claim->wait_ms);
        } else if (claim->state == CLAIM_DELAYED) {
            const struct lease_delay running = lock_delay(claim);
            delay(context, &running);
        }
        *place = (struct lease_claim_place){record->key.id, record->key.sub + 1};
    }
    return record != NULL;
}

void lease_waiting_visit(const struct lease_state *l,
                         void (*visit)(void *context, uint64_t session, uint64_t request,
                                       uint32_t wait_ms),
                         void *context)
{
    struct record *record = record_from(l, (struct record_key){RECORD_CLAIM, 0, 0});
    for (; record != NULL; record = record_next(record)) {
        const struct claim *claim = claim_of(record);
        if (claim->state == CLAIM_WAITS && !claim_is_leftover(l, claim)) {
            visit(context, claim->session, claim->request, claim->wait_ms);
        }
    }
}

void lease_delays_visit(const struct lease_state *l,
                        void (*visit)(void *context, const struct lease_delay *delay),
                        void *context)
{
    if (locks_closed(l)) {
        visit(context, &(struct lease_delay){.delay_ms = l->counters.closed_ms});
    }
    struct record *record = record_from(l, (struct record_key){RECORD_CLAIM, 0, 0});
    for (; record != NULL; record = record_next(record)) {
        const struct claim *claim = claim_of(record);
        if (claim->state == CLAIM_DELAYED) {
            const struct lease_delay delay = lock_delay(claim);
            visit(context, &delay);
        }
    }
}
