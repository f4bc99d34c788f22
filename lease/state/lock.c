/* SPDX-License-Identifier: Apache-2.0
 *
 * lock.c -- the claims on a node, and which of them hold its lock.
 */
#include "lease/state/lock.h"

#include "lease/state/history.h"
#include "lease/state/leftover.h"
#include "lease/state/longest.h"
#include "lease/state/outcome.h"
#include "lease/state/owner.h"
#include "lease/twophase/internal.h"
#include "paxos/base/pure.h"

/* ------------------------------------------------------------------- rules */

bool lock_compatible(const struct lease_state *l, const struct lock *lock, enum lease_mode mode)
{
    if (locks_closed(l)) {
        return false;
    }
    if (lock->first != NULL && lock->first->places > 0) {
        return lock_has_place(lock);
    }
    if (lock->delayed_count > 0) {
        return false;
    }
    if (lock->held_count == 0) {
        return true;
    }
    return mode == LEASE_SHARED && lock->first->mode == LEASE_SHARED;
}

bool lock_admits(const struct lease_state *l, const struct lock *lock, enum lease_mode mode)
{
    if (lock == NULL) {
        return !locks_closed(l);
    }
    return lock->waiting_count == 0 && lock_compatible(l, lock, mode);
}

/* ------------------------------------------------------------------ lookup */

static struct node_handle key_of(const struct claim *claim)
{
    return (struct node_handle){claim->node->record.key.id, claim->handle};
}

static int compare_handle(const void *key, const struct tree_link *link)
{
    return node_handle_compare(*(const struct node_handle *)key,
                               key_of(tree_entry(link, const struct claim, by_handle)));
}

static int compare_request(const void *request, const struct tree_link *link)
{
    return tree_compare_numbers(*(const uint64_t *)request,
                                tree_entry(link, const struct claim, by_request)->request);
}

struct claim *claim_find(const struct session *session, uint64_t instance, uint64_t handle)
{
    const struct node_handle key = {instance, handle};
    struct tree_link *link = tree_find(&session->claims, &key, compare_handle);
    return link == NULL ? NULL : claim_by_handle(link);
}

struct claim *claim_from(const struct session *session, uint64_t instance)
{
    const struct node_handle key = {instance, 0};
    struct tree_link *link =
        tree_find_nearest(&session->claims, &key, compare_handle, /* after= */ true);
    return link == NULL ? NULL : claim_by_handle(link);
}

struct claim *claim_waiting(const struct session *session, uint64_t request)
{
    struct tree_link *link = tree_find(&session->waiting, &request, compare_request);
    return link == NULL ? NULL : tree_entry(link, struct claim, by_request);
}

bool session_holds(const struct session *session, uint64_t instance)
{
    const struct node_handle from = {instance, 0};
    struct tree_link *link =
        tree_find_nearest(&session->claims, &from, compare_handle, /* after= */ true);
    /* Searches the session's claims and the lock's holders together, as either list may be long. */
    const struct claim *other = link == NULL ? NULL : claim_by_handle(link)->node->lock->first;
    for (; link != NULL && key_of(claim_by_handle(link)).instance == instance &&
           other->state != CLAIM_WAITS;
         link = tree_next(link), other = other->next) {
        if (claim_by_handle(link)->state == CLAIM_HELD ||
            (other->state == CLAIM_HELD && other->session == session->record.key.id)) {
            return true;
        }
    }
    return false;
}

struct place_token {
    uint64_t instance;
    uint64_t token;
};

/* Claims with places have tokens in the order of their numbers. */
static int compare_place(const void *key, const struct tree_link *link)
{
    const struct place_token *wanted = key;
    const struct record *record = tree_entry(link, const struct record, by_key);
    const int by_instance = tree_compare_numbers(wanted->instance, record->key.id);
    return by_instance != 0 ? by_instance
                            : tree_compare_numbers(
                                  wanted->token,
                                  claim_token(tree_entry(record, const struct claim, record)));
}

const struct claim *lock_find_holder(const struct lease_state *l, const struct lock *lock,
                                     uint64_t token)
{
    const struct place_token wanted = {lock->first->node->record.key.id, token};
    struct tree_link *link = tree_find(&l->records[RECORD_CLAIM], &wanted, compare_place);
    const struct claim *claim = link == NULL ? NULL : claim_of(record_by_key(link));
    return claim != NULL && claim->state == CLAIM_HELD ? claim : NULL;
}

struct claim *claim_first(const struct session *session)
{
    struct tree_link *link = tree_first(&session->claims);
    return link == NULL ? NULL : claim_by_handle(link);
}

/* ------------------------------------------------------------------- links */

static size_t size_with(uint32_t places)
{
    return sizeof(struct claim) + (places > 0 ? sizeof(uint64_t) : 0);
}

struct claim *claim_new(struct lease_state *l, uint32_t places)
{
    struct claim *claim = memory_allocate(l, size_with(places));
    memset(claim, 0, size_with(places));
    claim->places = places;
    return claim;
}

size_t claim_size(const struct claim *claim)
{
    return size_with(claim->places) + claim_text_size(claim);
}

void claim_release(struct lease_state *l, struct claim *claim)
{
    memory_release(l, claim->text, claim_text_size(claim));
    memory_release(l, claim, size_with(claim->places));
}

void claim_set_text(struct lease_state *l, struct claim *claim, struct bytes label,
                    struct bytes principal)
{
    assert(claim->text == NULL);
    assert(label.size <= LEASE_LABEL_MAX && principal.size <= LEASE_PRINCIPAL_MAX);
    claim->label_size = (uint8_t)label.size;
    claim->principal_size = (uint8_t)principal.size;
    const size_t size = claim_text_size(claim);
    if (size > 0) {
        claim->text = memory_allocate(l, size);
        struct writer w = writer_over(claim->text, size);
        write_raw(&w, label.data, label.size);
        write_raw(&w, principal.data, principal.size);
    }
}

size_t claim_text_size(const struct claim *claim)
{
    return (size_t)claim->label_size + claim->principal_size;
}

struct lock *lock_ensure(struct lease_state *l, struct node *node)
{
    if (node->lock == NULL) {
        node->lock = memory_allocate(l, sizeof *node->lock);
        *node->lock = (struct lock){0};
    }
    return node->lock;
}

/* Appends the claim to the list of its node. */
static void queue_append(struct lease_state *l, struct claim *claim)
{
    struct lock *lock = lock_ensure(l, claim->node);
    claim->prev = lock->last;
    if (lock->last == NULL) {
        lock->first = claim;
    } else {
        lock->last->next = claim;
    }
    lock->last = claim;
}

static void queue_remove(struct lease_state *l, struct claim *claim)
{
    struct lock *lock = claim->node->lock;
    if (claim->prev == NULL) {
        lock->first = claim->next;
    } else {
        claim->prev->next = claim->next;
    }
    if (claim->next == NULL) {
        lock->last = claim->prev;
    } else {
        claim->next->prev = claim->prev;
    }
    claim->prev = NULL;
    claim->next = NULL;
    if (lock->first == NULL) {
        assert(lock->held_count == 0 && lock->delayed_count == 0 && lock->waiting_count == 0);
        memory_release(l, lock, sizeof *lock);
        claim->node->lock = NULL;
    }
}

/* A lock with places has the token of its first holder, which is about to leave, while others
 * stay. The next one follows in the list, so no claim is passed twice. */
static void pass_token(struct lease_state *l, struct lock *lock, const struct claim *leaving)
{
    const struct claim *next = leaving->next;
    while (next->state != CLAIM_HELD) {
        next = next->next;
    }
    longest_remove_held(l, lock);
    lock->token = claim_token(next);
    longest_add_held(l, lock);
}

/* Counts the claim under its present state: in its lock, in the cell, and in its session unless
 * that is NULL. */
static void enter_state(struct lease_state *l, struct session *session, struct claim *claim)
{
    struct lock *lock = claim->node->lock;
    l->counts.delayable += claim->delay_ms > 0 && claim->state != CLAIM_DELAYED;
    switch ((enum claim_state)claim->state) {
    case CLAIM_HELD:
        if (lock->held_count == 0) {
            lock->token = claim_token(claim);
            longest_add_held(l, lock);
        }
        lock->held_count++;
        l->counts.held++;
        if (session != NULL) {
            session->held_count++;
        }
        break;
    case CLAIM_DELAYED:
        lock->delayed_count++;
        l->counts.delayed++;
        owner_add_delay(l, claim);
        break;
    case CLAIM_WAITS:
        assert(session != NULL);
        if (lock->first_waiting == NULL) {
            lock->first_waiting = claim;
            longest_add_awaited(l, lock);
        }
        lock->waiting_count++;
        l->counts.waiting++;
        session->waiting_count++;
        tree_insert(&session->waiting, &claim->request, &claim->by_request, compare_request);
        break;
    }
}

/* Reverses enter_state(). The claim stays in its lists. */
static void leave_state(struct lease_state *l, struct session *session, struct claim *claim)
{
    struct lock *lock = claim->node->lock;
    l->counts.delayable -= claim->delay_ms > 0 && claim->state != CLAIM_DELAYED;
    switch ((enum claim_state)claim->state) {
    case CLAIM_HELD:
        assert(lock->held_count > 0 && l->counts.held > 0);
        lock->held_count--;
        if (lock->held_count == 0) {
            longest_remove_held(l, lock);
        } else if (claim->places > 0 && claim_token(claim) == lock->token) {
            pass_token(l, lock, claim);
        }
        l->counts.held--;
        if (session != NULL) {
            assert(session->held_count > 0);
            session->held_count--;
        }
        break;
    case CLAIM_DELAYED:
        assert(lock->delayed_count > 0 && l->counts.delayed > 0);
        lock->delayed_count--;
        l->counts.delayed--;
        owner_drop_delay(l, claim);
        break;
    case CLAIM_WAITS:
        assert(lock->waiting_count > 0 && l->counts.waiting > 0);
        if (lock->first_waiting == claim) {
            longest_remove_awaited(l, lock);
            lock->first_waiting = claim->next;
            if (lock->first_waiting != NULL) {
                longest_add_awaited(l, lock);
            }
        }
        lock->waiting_count--;
        l->counts.waiting--;
        if (session != NULL) {
            assert(session->waiting_count > 0);
            session->waiting_count--;
            tree_remove(&session->waiting, &claim->by_request);
        }
        break;
    }
}

void claim_link(struct lease_state *l, struct session *session, struct claim *claim)
{
    const struct node_handle key = key_of(claim);
    if (session != NULL) {
        tree_insert(&session->claims, &key, &claim->by_handle, compare_handle);
    }
    queue_append(l, claim);
    /* Holders and delayed claims are at the front of the list. */
    assert(claim->state == CLAIM_WAITS || claim->node->lock->waiting_count == 0);
    enter_state(l, session, claim);
}

/* ----------------------------------------------------------------- changes */

/* Call before a claim becomes a holder. It joins the present holding or begins a new one. With
 * places, each claim has a holding of its own. A new token is a revision of the cell. So it is
 * higher than all earlier ones of this path, even if the node was deleted and created again
 * (sequencers in Chubby, 2.4). */
static void join_holding(struct lease_state *l, struct node *node, const struct claim *claim)
{
    struct lock *lock = node->lock;
    machine_raise_revision(l);
    if (claim->places == 0) {
        if (lock->held_count > 0) {
            return;
        }
        assert(lock->token < l->counters.revision);
        lock->token = l->counters.revision;
    }
    next_number(&node->lock_generation);
    record_changed(l, &node->record);
}

uint64_t lock_add_claim(struct lease_state *l, const struct lease_at *at, struct node *node,
                        struct session *session, const struct lease_command *c, bool held)
{
    const struct lock *lock = lock_ensure(l, node);
    assert(lock->first == NULL || lock->first->places == c->places);
    machine_raise_revision(l);
    struct claim *claim = claim_new(l, c->places);
    if (c->places > 0) {
        *claim_own_token(claim) = l->counters.revision;
    }
    if (held) {
        assert(lock_admits(l, lock, c->mode));
        join_holding(l, node, claim);
    }
    claim->node = node;
    claim->session = session->record.key.id;
    claim->handle = c->handle;
    claim->request = c->request;
    claim->since_wall_ms = at->wall_ms;
    claim->wait_ms = c->wait_ms;
    claim->delay_ms = c->delay_ms < LEASE_DELAY_MS_MAX ? c->delay_ms : LEASE_DELAY_MS_MAX;
    claim->mode = (uint8_t)c->mode;
    claim->state = held ? CLAIM_HELD : CLAIM_WAITS;
    claim->record.key = (struct record_key){RECORD_CLAIM, node->record.key.id,
                                            next_number(&l->counters.claims)};
    l->counters_changed = true;
    claim_link(l, session, claim);
    record_added(l, &claim->record, claim->record.key);
    history_append_claim(l, at, session, claim, held ? LEASE_GRANTED : LEASE_CONTENDED,
                         /* failed= */ false);
    if (locks_closed(l)) {
        leftover_add(l, LEFTOVER_QUEUE, (struct leftover_key){.id = node->record.key.id});
    }
    return held ? claim_token(claim) : 0;
}

/* Ends the present state of the claim, and removes it from its session, which is NULL for a
 * delayed claim. The claim stays in the list of its lock. */
static void detach(struct lease_state *l, const struct lease_at *at, struct session *session,
                   struct claim *claim, bool failed)
{
    if (claim->state == CLAIM_HELD) {
        machine_raise_revision(l);
        history_append_claim(l, at, session, claim, LEASE_RELEASED, failed);
    }
    if (l->twophase.reservations > 0 && claim->state != CLAIM_WAITS) {
        reserved_lock_lost(l, claim->node);
    }
    leave_state(l, session, claim);
    if (session != NULL) {
        tree_remove(&session->claims, &claim->by_handle);
    }
}

static void remove_claim(struct lease_state *l, const struct lease_at *at,
                         struct session *session, struct claim *claim, bool failed)
{
    detach(l, at, session, claim, failed);
    queue_remove(l, claim);
    record_removed(l, &claim->record);
}

void lock_remove_claim(struct lease_state *l, const struct lease_at *at,
                       struct session *session, struct claim *claim)
{
    remove_claim(l, at, session, claim, /* failed= */ false);
}

/* -------------------------------------------------------------- lock-delay */

struct lease_delay lock_delay(const struct claim *claim)
{
    assert(claim->state == CLAIM_DELAYED);
    return (struct lease_delay){
        .instance = claim->record.key.id,
        .number = claim->record.key.sub,
        .delay_ms = claim->delay_ms,
    };
}

static void note_delay(struct lease_state *l, const struct claim *claim)
{
    if (l->delays_count == l->delays_capacity) {
        l->delays = memory_grow(l, l->delays, &l->delays_capacity, sizeof *l->delays);
    }
    l->delays[l->delays_count++] = lock_delay(claim);
}

void lock_note_delay_gone(struct lease_state *l, const struct claim *claim)
{
    note_delay(l, claim);
    l->delays[l->delays_count - 1].delay_ms = 0;
}

const struct lease_delay *lease_delays_begun(const struct lease_state *l, uint32_t *ret_count)
{
    *ret_count = l->delays_count;
    return l->delays;
}

void lock_fail_holder(struct lease_state *l, const struct lease_at *at, struct session *session,
                      struct claim *claim)
{
    assert(claim->state == CLAIM_HELD);
    if (claim->delay_ms == 0) {
        remove_claim(l, at, session, claim, /* failed= */ true);
        return;
    }
    detach(l, at, session, claim, /* failed= */ true);
    claim->state = CLAIM_DELAYED;
    claim->since_wall_ms = at->wall_ms;
    claim_set_text(l, claim, session_label(session),
                   l->version < LEASE_VERSION_PRINCIPALS ? bytes_of(NULL, 0)
                                                         : session_principal(session));
    enter_state(l, /* session= */ NULL, claim);
    record_changed(l, &claim->record);
    note_delay(l, claim);
}

/* ------------------------------------------------------------------- moves */

void lock_export_claim(struct lease_state *l, struct claim *claim)
{
    struct session *session = NULL;
    if (claim->state == CLAIM_DELAYED) {
        lock_note_delay_gone(l, claim);
    } else {
        session = session_find(l, claim->session);
        tree_remove(&session->claims, &claim->by_handle);
    }
    leave_state(l, session, claim);
    queue_remove(l, claim);
    record_removed(l, &claim->record);
}

void lock_import_claim(struct lease_state *l, struct session *session, struct claim *claim,
                       uint64_t token)
{
    struct lock *lock = lock_ensure(l, claim->node);
    *(claim->places > 0 ? claim_own_token(claim) : &lock->token) = token;
    claim->state = session != NULL ? CLAIM_HELD : CLAIM_DELAYED;
    claim->record.key = (struct record_key){RECORD_CLAIM, claim->node->record.key.id,
                                            next_number(&l->counters.claims)};
    l->counters_changed = true;
    claim_link(l, session, claim);
    record_added(l, &claim->record, claim->record.key);
    if (session == NULL) {
        note_delay(l, claim);
    }
}

/* ------------------------------------------------------------------ grants */

/* Makes the head of the queue a holder. */
static void grant(struct lease_state *l, const struct lease_at *at, struct session *session,
                  struct claim *claim)
{
    assert(claim->state == CLAIM_WAITS);
    assert(claim == claim->node->lock->first_waiting);
    join_holding(l, claim->node, claim);
    leave_state(l, session, claim);
    claim->state = CLAIM_HELD;
    claim->since_wall_ms = at->wall_ms;
    enter_state(l, session, claim);
    record_changed(l, &claim->record);
    history_append_claim(l, at, session, claim, LEASE_GRANTED, /* failed= */ false);
    outcome_settle(l, at, claim, LEASE_OK);
}

/* The last answer of may_hold() for one queue, whose waiters often have the same principal. */
struct last_right {
    const struct session *session;
    bool may_hold;
};

/* May the waiter's principal still write the node? Its rights can change during the wait. */
static bool may_hold(const struct lease_state *l, const struct session *session,
                     const struct node *node, struct last_right *last)
{
    const struct bytes principal = session_principal(session);
    if (last->session == NULL || !bytes_equal(principal, session_principal(last->session))) {
        *last = (struct last_right){session,
                                    acl_allows(l, node, principal, LEASE_WRITE, l->version)};
    }
    return last->may_hold;
}

bool lock_is_unserved(const struct lease_state *l, const struct node *node)
{
    const struct claim *waiter = node->lock == NULL ? NULL : node->lock->first_waiting;
    return waiter != NULL &&
           (locks_closed(l) || (lock_compatible(l, node->lock, (enum lease_mode)waiter->mode) &&
                                !reserved_lock(l, node)));
}

void lock_serve_queue(struct lease_state *l, const struct lease_at *at, struct node *node)
{
    const struct leftover_key key = {.id = node->record.key.id};
    struct last_right last = {0};
    bool is_first = true;
    const bool is_reserved = l->twophase.reservations > 0 && reserved_lock(l, node);
    /* The struct lock is freed with its last claim, so read node->lock again each time. */
    while (!is_reserved && node->lock != NULL && node->lock->first_waiting != NULL) {
        struct claim *claim = node->lock->first_waiting;
        if (!lock_compatible(l, node->lock, (enum lease_mode)claim->mode)) {
            break;
        }
        if (!is_first && !has_steps(l)) {
            leftover_add(l, LEFTOVER_QUEUE, key);
            return;
        }
        l->entry_steps += !is_first;
        is_first = false;
        /* A session is removed only after its waiting claims (L12). A lock that was granted to a
         * missing session would never be released. */
        struct session *session = session_find(l, claim->session);
        assert(session != NULL);
        if (session->ending) {
            outcome_settle(l, at, claim, LEASE_NO_SESSION);
            lock_remove_claim(l, at, session, claim);
        } else if (may_hold(l, session, node, &last)) {
            grant(l, at, session, claim);
        } else {
            outcome_settle(l, at, claim, LEASE_DENIED);
            lock_remove_claim(l, at, session, claim);
        }
    }
    if (locks_closed(l) && lock_is_unserved(l, node)) {
        leftover_add(l, LEFTOVER_QUEUE, key);
    } else if (l->leftovers[LEFTOVER_QUEUE].root != NULL) {
        leftover_remove(l, LEFTOVER_QUEUE, key);
    }
    node_delete_if_abandoned(l, at, node);
}

/* u8 version | u64 session | u64 handle | u64 request | u8 mode | u8 state |
 * u64 token, 0 for a waiter | u64 since_wall_ms | u32 wait_ms | u32 delay_ms |
 * u8 length, label of a delayed claim | with RECORD_VERSION_PRINCIPAL: u8 length, principal of
 * a delayed claim, not empty. A claim on a place has RECORD_VERSION_TRANSACTIONS: its token
 * also while it waits, u32 places after delay_ms, and the principal, which may be empty. */
void claim_encode(const struct claim *claim, struct writer *w)
{
    const struct bytes principal = claim_principal(claim);
    write_u8(w, claim->places > 0    ? RECORD_VERSION_TRANSACTIONS
                : principal.size > 0 ? RECORD_VERSION_PRINCIPAL
                                     : RECORD_VERSION);
    write_u64(w, claim->session);
    write_u64(w, claim->handle);
    write_u64(w, claim->request);
    write_u8(w, claim->mode);
    write_u8(w, claim->state);
    write_u64(w, claim->places == 0 && claim->state == CLAIM_WAITS ? 0 : claim_token(claim));
    write_u64(w, claim->since_wall_ms);
    write_u32(w, claim->wait_ms);
    write_u32(w, claim->delay_ms);
    if (claim->places > 0) {
        write_u32(w, claim->places);
    }
    write_short(w, claim_label(claim));
    if (claim->places > 0 || principal.size > 0) {
        write_short(w, principal);
    }
}
