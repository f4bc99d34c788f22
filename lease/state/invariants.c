/* SPDX-License-Identifier: Apache-2.0
 *
 * invariants.c -- lease_check(): asserts what must hold between two commands: L1 to L27.
 * Some are in invariants_lock.c, L5 is in machine.c, L20 in longest.c, L24 and L25 in group/rows.c,
 * L26 in twophase/records.c, and L27 in leftover.c.
 */
#include "lease/state/invariants.h"

#include "lease/state/acl_history.h"
#include "lease/state/leftover.h"
#include "lease/state/longest.h"
#include "lease/twophase/internal.h"
#include "lease/znode/internal.h"
#include "paxos/base/pure.h"

/* L1  Every node but the root has a parent, which is an older directory and finds the node by
 *     its name. The path to the node is valid. */
static void check_place(const struct lease_state *l, const struct node *node)
{
    if (node == l->root) {
        assert(node->parent == NULL);
        assert(node->kind == LEASE_DIRECTORY);
        assert(node->name_size == 0);
        return;
    }
    assert(node->parent != NULL);
    assert(node->parent->kind == LEASE_DIRECTORY);
    assert(node->parent->record.key.id < node->record.key.id);
    assert(path_component_valid(node_name(node)));
    assert(node_child(node->parent, node_name(node)) == node);

    uint32_t depth = 0;
    size_t path_size = 0;
    for (const struct node *up = node; up != l->root; up = up->parent) {
        depth++;
        path_size += up->name_size + (up == node ? 0u : 1u);
    }
    assert(depth <= LEASE_DEPTH_MAX);
    assert(path_size <= LEASE_PATH_MAX);
}

/* L2  The children of a directory are in strict byte order of their names, in a balanced tree,
 *     and `children_count` is their number. The directory counts all nodes below it. */
static void check_children(const struct node *node)
{
    tree_check(&node->children);
    uint32_t count = 0;
    struct usage below = {0};
    const struct node *previous = NULL;
    for (const struct node *child = node_first_after(node, bytes_of(NULL, 0)); child != NULL;
         child = node_next(child)) {
        assert(child->parent == node);
        if (previous != NULL) {
            assert(bytes_compare(node_name(previous), node_name(child)) < 0);
        }
        previous = child;
        count++;
        below.nodes += 1u + child->nodes_below;
        below.bytes += child->content_size + child->bytes_below;
    }
    assert(count == node->children_count);
    assert(below.nodes == node->nodes_below && below.bytes == node->bytes_below);
}

/* L3  A file has been written at least once. What was written has the checksum of its content,
 *     and what never was has no content. */
static void check_content(const struct node *node)
{
    assert(node->content_size <= LEASE_CONTENT_MAX);
    if (node_has_content(node)) {
        assert(node->checksum == content_checksum(node_content(node)));
    } else {
        assert(node->kind == LEASE_DIRECTORY);
        assert(node->content == NULL);
        assert(node->content_size == 0);
        assert(node->checksum == 0);
    }
    if (node->kind == LEASE_FILE) {
        assert(node->children.root == NULL);
        assert(node->children_count == 0 && node->nodes_below == 0 && node->bytes_below == 0);
    } else {
        assert(node->kind == LEASE_DIRECTORY);
        check_children(node);
    }
}

/* L4  No number is above the counter that it comes from, and none is too large for a client to
 *     read exactly. */
static void check_numbers(const struct lease_state *l, const struct node *node)
{
    assert(node->record.key.id >= 1);
    assert(node->record.key.id <= l->counters.instances);
    assert(node->revision <= l->counters.revision);
    assert(node->content_generation < LEASE_NUMBER_MAX);
    assert(node->lock_generation < LEASE_NUMBER_MAX);
    assert(node->acl_generation < LEASE_NUMBER_MAX);
}

/* L5, one revision for a change and none for a refusal, is asserted in lease_apply(). */

static void check_node(const struct lease_state *l, const struct node *node, struct sums *sums)
{
    check_place(l, node);
    assert(node->acls != NULL);
    check_content(node);
    check_numbers(l, node);
    check_lock(l, node, sums);
    check_openers(l, node, sums);
    sums->nodes++;
    sums->content_bytes += node->content_size;
    assert(!node->expired || node->timed);
    sums->timed += node->timed;
    sums->limited += node->limited;
    sums->owned.nodes += node->acls->owner != NULL;
    sums->owned.bytes += node->acls->owner != NULL ? node->content_size : 0;
}

/* L21  A timed node is a file, and has one timer. Only a timed node has expired. */
static void check_timer(const struct lease_state *l, const struct timer *timer,
                        struct sums *sums)
{
    assert(timer->node == node_find_instance(l, timer->record.key.id));
    assert(timer->node->timed && timer->node->kind == LEASE_FILE);
    assert(timer_of(l, timer->node) == timer);
    assert(timer->record.key.sub >= 1);
    assert(timer->record.key.sub <= timer->node->content_generation);
    assert(timer->ttl_ms >= LEASE_TTL_MS_MIN && timer->ttl_ms <= LEASE_TTL_MS_MAX);
    assert(timer_written_valid(l, timer->written_ms));
    sums->timers++;
}

static struct usage count_owned(const struct lease_state *l, const struct owner *owner)
{
    struct usage usage = {0};
    for (struct tree_link *link = tree_first(&l->records[RECORD_NODE]); link != NULL;
         link = tree_next(link)) {
        const struct node *node = node_of_const(record_by_key(link));
        if (node->acls->owner == owner) {
            usage.nodes++;
            usage.bytes += node->content_size;
        }
    }
    return usage;
}

/* L22  A quota counts what it limits, and nothing is planned between two commands. */
static void check_quota(const struct lease_state *l, const struct quota *quota,
                        struct sums *sums)
{
    assert(!quota->is_planned && quota->planned_nodes == 0 && quota->planned_bytes == 0);
    if (quota->directory != NULL) {
        assert(quota->directory->kind == LEASE_DIRECTORY && quota->directory->limited);
        assert(quota->directory->record.key.id == quota->record.key.id);
        sums->quotas++;
    } else {
        const struct usage used = count_owned(l, quota->owner);
        assert(quota->owner->used.nodes == used.nodes && quota->owner->used.bytes == used.bytes);
        assert(quota->owner->quota == quota);
        sums->owned_quotas++;
    }
}

/* L23  An owner exists as long as nodes, sessions, lock-delays or a quota refer to it. All owners
 *      together have all nodes with an owner. */
static void check_owners(const struct lease_state *l, struct sums *sums)
{
    tree_check(&l->owners);
    uint64_t uses = 0;
    uint64_t quotas = 0;
    struct usage owned = {0};
    for (struct tree_link *link = tree_first(&l->owners); link != NULL;
         link = tree_next(link)) {
        const struct owner *owner = tree_entry(link, const struct owner, by_name);
        assert(owner->uses >= 1 && owner->name_size >= 1);
        uses += owner->uses;
        quotas += owner->quota != NULL;
        owned.nodes += owner->used.nodes;
        owned.bytes += owner->used.bytes;
        sums->memory_bytes += sizeof *owner + owner->name_size;
    }
    uint64_t acls = 0;
    for (struct tree_link *link = tree_first(&l->acls); link != NULL; link = tree_next(link)) {
        acls += acls_by_names(link)->owner != NULL;
    }
    uint64_t sessions = 0;
    for (struct tree_link *link = tree_first(&l->records[RECORD_SESSION]); link != NULL;
         link = tree_next(link)) {
        sessions += session_of(record_by_key(link))->owner != NULL;
    }
    uint64_t delays = 0;
    for (struct tree_link *link = tree_first(&l->records[RECORD_CLAIM]); link != NULL;
         link = tree_next(link)) {
        delays += claim_principal(claim_of(record_by_key(link))).size > 0;
    }
    sums->memory_bytes += owners_check(l);
    assert(uses == acls + sessions + delays + quotas);
    assert(quotas == sums->owned_quotas);
    assert(owned.nodes == sums->owned.nodes && owned.bytes == sums->owned.bytes);
}

/* L17  All ACL names of a node are valid. Nodes with the same three names and the same owner
 *      share one struct acls, which exists as long as a node has it. */
static void check_acls(const struct lease_state *l, struct sums *sums)
{
    tree_check(&l->acls);
    uint64_t nodes = 0;
    uint64_t named = 0;
    for (struct tree_link *link = tree_first(&l->acls); link != NULL; link = tree_next(link)) {
        const struct acls *acls = acls_by_names(link);
        assert(acls->nodes >= 1);
        for (int right = 0; right < LEASE_RIGHTS; right++) {
            assert(acl_name_valid(acls_name(acls, (enum lease_right)right)));
        }
        nodes += acls->nodes;
        named += acls_named(acls);
        sums->memory_bytes += acls_size(acls);
    }
    assert(nodes == sums->nodes);
    assert(named == l->acls_named);
}

/* Bytes of the struct that embeds the record, and of all that it owns. */
static size_t memory_of(struct record *record)
{
    switch (record->key.kind) {
    case RECORD_COUNTERS:
        return 0; /* Embedded in struct lease_state. */
    case RECORD_NODE: {
        const struct node *node = node_of(record);
        return sizeof *node + node->name_size + content_capacity(node->content_size) +
               (node->lock == NULL ? 0 : sizeof *node->lock);
    }
    case RECORD_SESSION: {
        const struct session *session = session_of(record);
        return session_size(session) + session->ranges_capacity * sizeof *session->ranges;
    }
    case RECORD_CLAIM:
        return claim_size(claim_of(record));
    case RECORD_OUTCOME:
        return outcome_size(outcome_of(record));
    case RECORD_OPENER:
        return sizeof(struct opener);
    case RECORD_HISTORY:
        return sizeof(struct chunk) + chunk_of(record)->capacity;
    case RECORD_TIMER:
        return sizeof(struct timer);
    case RECORD_QUOTA:
        return sizeof(struct quota);
    case RECORD_GROUP:
    case RECORD_NAME:
    case RECORD_BINDING:
    case RECORD_PIECE:
        return group_record_size(record);
    case RECORD_RESERVATION:
    case RECORD_DECISION:
        return twophase_record_size(record);
    case RECORD_ZNODES:
    case RECORD_ZNODE_ACL:
    case RECORD_ZNODE_PIECE:
    case RECORD_ZNODE:
        return znode_record_size(record);
    }
    assert(/* every kind is handled above */ false);
    return 0;
}

/* L7  A record's hash is that of its key and value, and is part of the digest. */
static void check_record(struct record *record, struct sums *sums)
{
    uint32_t row_size = 0;
    sums->memory_bytes += memory_of(record);
    assert(!record->removed);
    assert(record_hash(record, &row_size) == record->hash);
    assert(row_size == record->row_size);
    sums->digest += record->hash;
    if (record->dirty) {
        sums->dirty++;
        sums->dirty_bytes += row_size;
    } else {
        assert(record->stored);
    }
}

static void check_records(const struct lease_state *l, enum record_kind kind, struct sums *sums)
{
    tree_check(&l->records[kind]);
    const struct record *previous = NULL;
    for (struct tree_link *link = tree_first(&l->records[kind]); link != NULL;
         link = tree_next(link)) {
        struct record *record = record_by_key(link);
        assert(record->key.kind == kind);
        if (previous != NULL) {
            assert(record_key_compare(previous->key, record->key) < 0);
        }
        previous = record;
        check_record(record, sums);
        switch (record->key.kind) {
        case RECORD_COUNTERS:
            assert(record == &l->counters.record);
            break;
        case RECORD_NODE:
            check_node(l, node_of_const(record), sums);
            break;
        case RECORD_SESSION:
            check_session(l, session_of(record), sums);
            break;
        case RECORD_CLAIM:
            check_claim(l, claim_of(record), sums);
            break;
        case RECORD_OUTCOME:
            check_outcome(l, outcome_of(record), sums);
            break;
        case RECORD_OPENER:
            check_opener(l, opener_of(record), sums);
            break;
        case RECORD_HISTORY:
            check_chunk(l, chunk_of(record), sums);
            break;
        case RECORD_TIMER:
            check_timer(l, timer_of_record(record), sums);
            break;
        case RECORD_QUOTA:
            check_quota(l, quota_of_record(record), sums);
            break;
        case RECORD_GROUP:
            /* While a state is loaded, rows may still be missing. */
            assert(l->slot == 0 || (group_consistent(l) && twophase_consistent(l)));
            break;
        case RECORD_BINDING:
            assert(session_find(l, record->key.id) != NULL);
            break;
        case RECORD_NAME:
        case RECORD_PIECE:
        case RECORD_RESERVATION:
        case RECORD_DECISION:
        case RECORD_ZNODE_ACL:
        case RECORD_ZNODE_PIECE:
        case RECORD_ZNODE:
            break;
        case RECORD_ZNODES:
            assert(l->slot == 0 || znodes_consistent(l));
            break;
        }
    }
}

/* L8  The dirty list has each record whose row is missing or out of date, and each removed
 * record that still has a row. None is in it twice. */
static void check_dirty(const struct lease_state *l, struct sums *sums)
{
    uint64_t dirty = 0;
    struct lease_updates updates = {0};
    const struct list *previous = &l->dirty;
    LIST_FOR_EACH(record, &l->dirty, struct record, dirty_at) {
        assert(record->dirty);
        assert(record->dirty_at.prev == previous);
        previous = &record->dirty_at;
        if (record->removed) {
            assert(record->stored);
            assert(record->row_size == RECORD_KEY_SIZE);
            sums->dirty_bytes += record->row_size;
            sums->memory_bytes += memory_of(record);
        } else {
            dirty++;
            updates.count += record->stored;
            updates.bytes += record->stored ? record->row_size : 0;
        }
    }
    assert(previous == l->dirty.prev);
    assert(dirty == sums->dirty);
    assert(l->dirty_bytes == sums->dirty_bytes);
    assert(l->updates.count == updates.count && l->updates.bytes == updates.bytes);
}

void lease_check(const struct lease_state *l)
{
    struct sums sums = {
        .memory_bytes =
            sizeof *l + RECORD_VALUE_MAX + l->settled_capacity * sizeof *l->settled +
            l->delays_capacity * sizeof *l->delays + l->timers_capacity * sizeof *l->timers +
            l->results_capacity + l->sessions.buckets * sizeof *l->sessions.first};
    assert(l->records[0].root == NULL);
    for (int kind = 1; kind <= RECORD_KIND_LAST; kind++) {
        check_records(l, (enum record_kind)kind, &sums);
    }
    check_acls(l, &sums);
    check_owners(l, &sums);
    sums.memory_bytes += l->session_shares.bytes;
    assert(l->session_shares.whole.amount == l->counts.sessions);
    sums.memory_bytes += longest_check(l, sums.held_locks, sums.awaited_locks);
    check_history(l);
    sums.memory_bytes += acl_history_check(l) + leftovers_check(l);
    check_dirty(l, &sums);
    assert(l->digest == sums.digest);

    /* L4 for the counters themselves. */
    assert(l->counters.revision < LEASE_NUMBER_MAX);
    assert(l->counters.instances < LEASE_NUMBER_MAX);
    assert(l->counters.epoch < LEASE_NUMBER_MAX);
    assert(l->counters.claims < LEASE_NUMBER_MAX);
    assert(l->counters.openers < LEASE_NUMBER_MAX);
    assert(l->counters.stretch_ms <= LEASE_SESSION_MS_MAX);
    assert(l->counters.closed_ms <= LEASE_DELAY_MS_MAX);

    /* L6  The counts are those of the records. */
    assert(l->counts.nodes == sums.nodes);
    assert(l->counts.content_bytes == sums.content_bytes);
    assert(l->counts.sessions == sums.sessions);
    assert(l->counts.sessions == l->sessions.count);
    assert(l->counts.caching == sums.caching);
    assert(l->counts.caching == check_caching(l));
    assert(l->counts.held == sums.held);
    assert(l->counts.delayed == sums.delayed);
    assert(l->counts.waiting == sums.waiting);
    assert(sums.claims == sums.held + sums.delayed + sums.waiting);
    assert(l->counts.opens == sums.opens);
    assert(sums.opens == sums.openers_of_sessions);
    assert(sums.opens == sums.openers_of_nodes);
    assert(l->counts.history_bytes == sums.history_bytes);
    assert(sums.results == sums.outcomes_of_sessions);
    assert(sums.results_bytes == sums.results_of_sessions);
    assert(l->counts.memory_bytes == sums.memory_bytes);
    assert(sums.timed == sums.timers);
    assert(sums.limited == sums.quotas);
    assert(l->planned_nodes == 0 && l->planned_bytes == 0 && !l->is_txn);
}
