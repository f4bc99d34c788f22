/* SPDX-License-Identifier: Apache-2.0
 *
 * pack.c -- the source cell's side of a migration: serialises a directory, and deletes the
 * directory once it is handed over.
 *
 * internal.h describes the serialised format (the migration's "payload").  Requests that wait for a
 * lock aren't included; their clients retry at the destination cell.
 */
#include "lease/group/internal.h"
#include "lease/state/opener.h"
#include "lease/state/outcome.h"
#include "lease/state/quota.h"
#include "lease/state/timer.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* The sizes in bytes of the header and the entries of a serialised directory, excluding
 * variable-length names and content.  Each sum adds up the fields that internal.h lists for the
 * format. */
enum {
    HEADER_SIZE = 1 + 4 * 8,
    NODE_SIZE = 4 + 6 * 8 + LEASE_RIGHTS + 1 + 4 + 2 * 8 + 1 + 2 * 8 + 2 * 4,
    HOLDER_SIZE = 8 + 8 + 1,
    CLAIM_SIZE = 1 + 4 + 8 + 8 + 4 + 1 + HOLDER_SIZE,
};

const struct node *directory_next(const struct node *top, const struct node *node)
{
    if (node->children_count > 0) {
        return node_first_after(node, bytes_of(NULL, 0));
    }
    while (node != top && node_next(node) == NULL) {
        node = node->parent;
    }
    return node == top ? NULL : node_next(node);
}

/* Returns `claim`, or NULL if it is still waiting for the lock.  A lock's list of claims has its
 * holders and lock-delays first and its waiters last, so a loop with this function skips all
 * waiters. */
static const struct claim *unless_waiter(const struct claim *claim)
{
    return claim == NULL || claim->state == CLAIM_WAITS ? NULL : claim;
}

static const struct claim *first_claim(const struct node *node)
{
    return node->lock == NULL ? NULL : unless_waiter(node->lock->first);
}

/* ----------------------------------------------------------------- measure */

/* Bytes that count towards a directory's size, although they aren't in its payload. */
struct surcharge {
    size_t waiter, holder;
};

/* Waiters aren't serialised, but GROUP_GIVE answers each.  A holder's record is several times as
 * large as its serialised form, which matters when a cell checks its room for a large directory. */
static struct surcharge surcharge_of(const struct lease_state *l, bool large)
{
    enum { HOLDER_SURCHARGE = 50 };
    if (l->version < LEASE_VERSION_STEPS) {
        return (struct surcharge){0};
    }
    return (struct surcharge){.waiter = CLAIM_SIZE, .holder = large ? HOLDER_SURCHARGE : 0};
}

static size_t measure_node(const struct lease_state *l, const struct node *node,
                           struct surcharge surcharge)
{
    size_t size = (size_t)NODE_SIZE + node->name_size + owner_of(node).size + node->content_size;
    size += node->lock == NULL ? 0 : node->lock->waiting_count * surcharge.waiter;
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        size += acls_name(node->acls, (enum lease_right)right).size;
    }
    for (const struct claim *c = first_claim(node); c != NULL; c = unless_waiter(c->next)) {
        size += CLAIM_SIZE + claim_text_size(c) + surcharge.holder;
        if (c->state == CLAIM_HELD) {
            const struct session *session = session_find(l, c->session);
            size += session_label(session).size + session_principal(session).size;
        }
    }
    for (const struct opener *opener = node->openers; opener != NULL; opener = opener->next) {
        size += HOLDER_SIZE + session_principal(opener->session).size + surcharge.holder;
    }
    return size;
}

/* Stops as soon as it has counted more than `nodes_max` nodes. */
static struct group_size measure(const struct lease_state *l, const struct node *top,
                                 uint64_t nodes_max, struct surcharge surcharge)
{
    struct group_size size = {.bytes = HEADER_SIZE};
    for (const struct node *node = top; node != NULL && size.nodes <= nodes_max;
         node = directory_next(top, node)) {
        size.nodes++;
        size.bytes += measure_node(l, node, surcharge);
    }
    return size;
}

bool directory_is_large(const struct lease_state *l, const struct node *top)
{
    const struct group_size size =
        measure(l, top, GROUP_MIGRATION_NODES_MAX, surcharge_of(l, /* large= */ false));
    return size.nodes > GROUP_MIGRATION_NODES_MAX || size.bytes > GROUP_MIGRATION_BYTES_MAX;
}

struct group_size lease_group_measure(const struct lease_state *l, struct bytes name)
{
    return measure(l, node_child(l->root, name), /* nodes_max= */ UINT64_MAX,
                   surcharge_of(l, /* large= */ true));
}

uint64_t lease_group_waiters(const struct lease_state *l, struct bytes name)
{
    const struct node *top = node_child(l->root, name);
    uint64_t count = 0;
    for (const struct node *node = top; node != NULL; node = directory_next(top, node)) {
        count += node->lock == NULL ? 0 : node->lock->waiting_count;
    }
    return count;
}

/* ----------------------------------------------------------------- holders */

static const struct session *unbound_at(const struct lease_state *l, const struct node *node,
                                        uint64_t peer)
{
    for (const struct claim *c = first_claim(node); c != NULL; c = unless_waiter(c->next)) {
        if (c->state == CLAIM_HELD && binding_partner(l, c->session, peer) == 0) {
            return session_find(l, c->session);
        }
    }
    for (const struct opener *opener = node->openers; opener != NULL; opener = opener->next) {
        if (binding_partner(l, opener->session->record.key.id, peer) == 0) {
            return opener->session;
        }
    }
    return NULL;
}

/* Looks at each node of the cell that has a record of this kind, RECORD_CLAIM or RECORD_OPENER. */
static const struct session *unbound_among(const struct lease_state *l, enum record_kind kind,
                                           const struct node *top, uint64_t peer)
{
    const struct session *unbound = NULL;
    struct record *record = record_from(l, (struct record_key){.kind = kind});
    while (record != NULL && unbound == NULL) {
        const struct node *node =
            kind == RECORD_CLAIM ? claim_of(record)->node : node_find_instance(l, record->key.id);
        const struct node *up = node;
        while (up != NULL && up != top) {
            up = up->parent;
        }
        unbound = up == top ? unbound_at(l, node, peer) : NULL;
        record = record_from(l, (struct record_key){.kind = kind, .id = record->key.id + 1});
    }
    return unbound;
}

const struct session *directory_find_unbound(const struct lease_state *l, const struct node *top,
                                             uint64_t peer, bool large)
{
    /* A mover asks several times a second while it waits, so avoid walking a large directory. */
    if (large) {
        const struct session *unbound = unbound_among(l, RECORD_CLAIM, top, peer);
        return unbound != NULL ? unbound : unbound_among(l, RECORD_OPENER, top, peer);
    }
    const struct session *unbound = NULL;
    for (const struct node *node = top; node != NULL && unbound == NULL;
         node = directory_next(top, node)) {
        unbound = unbound_at(l, node, peer);
    }
    return unbound;
}

/* Returns the session that inherits the holder's locks. */
static uint64_t mark_holder(const struct lease_state *l, uint64_t session)
{
    struct binding *binding = binding_find(l, session);
    if (binding == NULL) {
        return 0;
    }
    binding->packed_in = l->group->outgoing.number;
    return binding->partner;
}

void migration_mark_holders(struct lease_state *l)
{
    const struct migration *migration = &l->group->outgoing;
    const struct node *top =
        migration->phase == GROUP_PENDING ? node_child(l->root, top_text(&migration->name)) : NULL;
    for (const struct node *node = top; node != NULL; node = directory_next(top, node)) {
        for (const struct claim *c = first_claim(node); c != NULL; c = unless_waiter(c->next)) {
            if (c->state == CLAIM_HELD) {
                mark_holder(l, c->session);
            }
        }
        for (const struct opener *opener = node->openers; opener != NULL; opener = opener->next) {
            mark_holder(l, opener->session->record.key.id);
        }
    }
}

bool migration_has_holder(const struct lease_state *l, uint64_t session)
{
    const struct migration *migration = &l->group->outgoing;
    const struct binding *binding = binding_find(l, session);
    return migration->phase == GROUP_PENDING && binding != NULL &&
           binding->packed_in == migration->number;
}

/* -------------------------------------------------------------------- pack */

struct packing {
    struct lease_state *l;
    struct writer w;
    struct countdown *countdowns; /* In the order of their offsets. */
    uint32_t countdowns_count, countdowns_capacity;
};

/* Notes that the next field depends on the time. */
static void note_countdown(struct packing *p, const struct node *node, uint64_t claim)
{
    if (p->countdowns_count == p->countdowns_capacity) {
        p->countdowns =
            memory_grow(p->l, p->countdowns, &p->countdowns_capacity, sizeof *p->countdowns);
    }
    p->countdowns[p->countdowns_count++] =
        (struct countdown){.offset = p->w.size, .instance = node->record.key.id, .claim = claim};
}

static void pack_holder(const struct lease_state *l, const struct session *session, uint64_t handle,
                        struct writer *w)
{
    write_u64(w, mark_holder(l, session->record.key.id));
    write_u64(w, handle);
    write_short(w, session_principal(session));
}

static void pack_claims(struct packing *p, const struct node *node)
{
    const struct lease_state *l = p->l;
    struct writer *w = &p->w;
    write_u32(w, node->lock == NULL ? 0 : node->lock->held_count + node->lock->delayed_count);
    for (const struct claim *c = first_claim(node); c != NULL; c = unless_waiter(c->next)) {
        write_u8(w, c->mode);
        write_u32(w, c->places);
        write_u64(w, claim_token(c));
        write_u64(w, c->since_wall_ms);
        if (c->state == CLAIM_DELAYED) {
            note_countdown(p, node, c->record.key.sub);
        }
        write_u32(w, c->delay_ms);
        if (c->state == CLAIM_HELD) {
            const struct session *session = session_find(l, c->session);
            write_short(w, session_label(session));
            pack_holder(l, session, c->handle, w);
        } else {
            write_short(w, claim_label(c));
            write_u64(w, 0);
            write_u64(w, c->handle);
            write_short(w, claim_principal(c));
        }
    }
}

static void pack_openers(const struct lease_state *l, const struct node *node, struct writer *w)
{
    uint32_t count = 0;
    for (const struct opener *opener = node->openers; opener != NULL; opener = opener->next) {
        count++;
    }
    write_u32(w, count);
    for (const struct opener *opener = node->openers; opener != NULL; opener = opener->next) {
        pack_holder(l, opener->session, opener->handle, w);
    }
}

static void pack_node(struct packing *p, const struct node *node)
{
    const struct lease_state *l = p->l;
    struct writer *w = &p->w;
    uint8_t depth = 0;
    for (const struct node *up = node->parent; up != l->root; up = up->parent) {
        depth++;
    }
    write_u8(w, depth);
    write_short(w, node_name(node));
    write_u8(w, node->kind);
    write_u8(w, (uint8_t)node_lifetime(node));
    write_u64(w, node_instance(node));
    write_u64(w, node->content_generation);
    write_u64(w, node->lock_generation);
    write_u64(w, node->acl_generation);
    write_u64(w, node->revision);
    write_u64(w, node->modified_wall_ms);
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        write_short(w, acls_name(node->acls, (enum lease_right)right));
    }
    write_short(w, owner_of(node));
    write_bytes(w, node_content(node));

    const struct timer *timer = node->timed ? timer_of(l, node) : NULL;
    write_u64(w, timer == NULL ? 0 : timer->ttl_ms);
    if (timer != NULL) {
        note_countdown(p, node, /* claim= */ 0);
    }
    write_u64(w, timer == NULL ? 0 : timer_passed_ms(l, timer));
    write_u8(w, node->expired);
    const struct quota *quota = quota_of(l, node);
    write_u64(w, quota == NULL ? LEASE_QUOTA_NONE : quota->most.nodes);
    write_u64(w, quota == NULL ? LEASE_QUOTA_NONE : quota->most.bytes);
    pack_claims(p, node);
    pack_openers(l, node, w);
}

/* Stores the payload in pieces.  The master can't update a countdown that spans two pieces, so with
 * `keeps_countdowns_whole` the first of them ends before it. */
static void store_pieces(struct packing *p, bool keeps_countdowns_whole)
{
    struct migration *migration = &p->l->group->outgoing;
    uint32_t next = 0;
    for (size_t begin = 0, end; begin < p->w.size; begin = end) {
        end = min_of(begin + GROUP_PIECE_MAX, p->w.size);
        const uint32_t first = next;
        uint32_t count = 0;
        while (next < p->countdowns_count && p->countdowns[next].offset < end) {
            struct countdown *countdown = &p->countdowns[next];
            const bool fits = countdown->offset + countdown_size(countdown) <= end;
            if (!fits && keeps_countdowns_whole) {
                end = countdown->offset;
                break;
            }
            countdown->offset -= begin;
            count += fits;
            next++;
        }
        piece_add_with_countdowns(p->l, migration->number, migration->pieces++,
                                  bytes_of(p->w.data + begin, end - begin),
                                  count == 0 ? NULL : &p->countdowns[first], count);
    }
}

void migration_pack(struct lease_state *l, const struct node *top,
                    const struct group_order *freeze)
{
    const struct migration *migration = &l->group->outgoing;
    const size_t size = measure(l, top, /* nodes_max= */ UINT64_MAX, (struct surcharge){0}).bytes;
    const uint64_t gap = freeze->large ? GROUP_LARGE_REVISION_GAP : GROUP_REVISION_GAP;
    struct packing p = {.l = l, .w = writer_over(memory_allocate(l, size), size)};
    write_u8(&p.w, MIGRATION_FORMAT);
    write_u64(&p.w, migration->number);
    write_u64(&p.w, l->counters.revision + gap);
    write_u64(&p.w, l->counters.instances);
    write_u64(&p.w, group_acls_digest(l));
    for (const struct node *node = top; node != NULL; node = directory_next(top, node)) {
        pack_node(&p, node);
    }
    assert(!p.w.failed && p.w.size == size);

    /* Shorter pieces must not become more than the destination accepts. */
    const bool has_slack = size + GROUP_PIECES_MAX * sizeof(uint64_t) <= GROUP_MIGRATION_BYTES_MAX;
    store_pieces(&p, freeze->exact_times && (freeze->large || has_slack));
    memory_release(l, p.w.data, size);
    memory_release(l, p.countdowns, p.countdowns_capacity * sizeof *p.countdowns);
}

/* ------------------------------------------------------------------ remove */

static void remove_node(struct lease_state *l, const struct lease_at *at, struct node *node)
{
    while (node->lock != NULL) {
        struct claim *claim = node->lock->first;
        if (claim->state == CLAIM_WAITS) {
            outcome_settle(l, at, claim, LEASE_MOVED);
        }
        lock_export_claim(l, claim);
    }
    node_close_openers(l, node);
    node_remove(l, node);
}

void directory_remove(struct lease_state *l, const struct lease_at *at, struct node *top)
{
    struct node *node = top;
    while (node != l->root) {
        while (node->children_count > 0) {
            node = node_first_after(node, bytes_of(NULL, 0));
        }
        struct node *parent = node->parent;
        remove_node(l, at, node);
        node = parent;
    }
}
