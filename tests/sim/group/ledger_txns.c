/* SPDX-License-Identifier: Apache-2.0
 *
 * The model of a transaction: it executes the client's own record of the call on the ledger.
 *
 * A lock may lose its holder between a vote and the decision, and the holder still counts.  So
 * a condition on a lock may be both true and false here, and the cell's choice is accepted.
 */
#include "tests/sim/group/txns.h"

struct truth {
    bool may_hold, may_fail;
};

/* ---------------------------------------------------------------- the state */

static bool writes(const struct txn_step *step)
{
    return step->method != OP_NODE_GET;
}

/* Returns the node's version after the transaction's first `count` operations. */
static const struct version *version_after(const struct txn *t, uint32_t count,
                                           const struct node *n)
{
    for (uint32_t i = count; i > 0; i--) {
        if (t->results[i - 1].node == n) {
            return &t->results[i - 1].after;
        }
    }
    if (node_now(n)->superseded_us != 0 && t->lost_tops == 0) {
        op_fail(t->op, "serial", "uses a node that an earlier transaction has yet to change");
    }
    return node_now(n);
}

/* Returns NULL for a top-level node. */
static struct node *directory_of(const struct txn *t, const struct node *n)
{
    const char *slash = strrchr(n->path, '/');
    return slash == NULL
               ? NULL
               : ledger_node(t->op->user->group, bytes_of(n->path, (size_t)(slash - n->path)));
}

static bool lacks_directory(const struct txn *t, uint32_t count, const struct node *n)
{
    const struct node *directory = directory_of(t, n);
    for (const struct txn_result *r = t->results; r < t->results + count; r++) {
        for (uint32_t i = 0; i < r->parents_count; i++) {
            if (r->parents[i] == directory) {
                return false;
            }
        }
    }
    return directory != NULL && !version_after(t, count, directory)->exists;
}

/* Returns whether the node is an implicit directory after the first `count` operations.  Clients
 * of a group open no directories, so every ephemeral one is implicit. */
static bool is_implicit(const struct txn *t, uint32_t count, const struct node *n)
{
    const struct lease_stat *stat = &version_after(t, count, n)->stat;
    bool implicit = stat->kind == LEASE_DIRECTORY && stat->ephemeral;
    for (const struct txn_result *r = t->results; r < t->results + count; r++) {
        implicit &=
            !r->created || !lease_is_at_or_below(bytes_of_string(r->node->path),
                                                 bytes_of_string(n->path));
    }
    return implicit;
}

/* Returns whether operation `at` makes a new version of its node. */
static bool makes_version(const struct txn *t, uint32_t at)
{
    return writes(&txn_executed(t)->steps[at]) && !t->results[at].adopted;
}

/* -------------------------------------------------------------- conditions */

/* Returns whether the program still holds the lock that a condition names.  A lock that the
 * program has given up may still be held by a per-cell session that has left the group
 * session. */
static bool is_kept(const struct txn *t, const struct txn_test *test)
{
    const struct seat *seat = t->op->seat;
    bool found = false;
    for (uint32_t i = 0; i < SEAT_HOLDS; i++) {
        const struct hold *h = &seat->holds[i];
        found |= h->node == test->node && h->lock != NULL && (!h->ending || h->op == t->op) &&
                 engine_lock_held(h->lock) && engine_lock_token(h->lock) == test->number;
    }
    return found;
}

static struct truth test_holding(const struct txn *t, const struct txn_test *test,
                                 uint64_t since_us)
{
    struct truth truth = {.may_fail = !node_was_held(test->node, test->number, WORLD_NEVER)};
    truth.may_fail |= test->by_session && !is_kept(t, test);
    for (uint32_t i = 0; i < test->node->holdings_count; i++) {
        const struct holding *h = &test->node->holdings[i];
        truth.may_hold |=
            h->until_us >= since_us &&
            (test->by_session ? h->process == t->process : h->token == test->number);
    }
    return truth;
}

static struct truth test_node(const struct txn *t, const struct txn_test *test,
                              uint64_t since_us)
{
    const struct node *n = test->node;
    const struct group *g = t->op->user->group;
    if (test->test == LEASE_IF_HELD) {
        return test_holding(t, test, since_us);
    }
    if (test->test == LEASE_IF_LOCKED || test->test == LEASE_IF_FREE) {
        const bool was = n->locked || n->unlocked_us >= since_us || g->losses > 0;
        if (test->test == LEASE_IF_LOCKED) {
            return (struct truth){.may_hold = was, .may_fail = !n->locked};
        }
        return (struct truth){.may_hold = !n->locked, .may_fail = was};
    }
    const struct version *v = version_after(t, 0, n);
    const bool holds = test->test == LEASE_IF_EXISTS     ? v->exists
                       : test->test == LEASE_IF_MISSING  ? !v->exists
                       : test->test == LEASE_IF_INSTANCE ? v->stat.instance == test->number
                       : test->test == LEASE_IF_CONTENT
                           ? v->exists && bytes_equal(v->content, test->content)
                           : v->stat.content_generation == test->number;
    return (struct truth){holds, !holds};
}

static void judge_tests(const struct txn *t, uint64_t since_us)
{
    struct truth all = {.may_hold = true};
    for (uint32_t i = 0; i < t->tests_count; i++) {
        const struct truth truth = test_node(t, &t->tests[i], since_us);
        sometimes_if(t->succeeded && t->tests[i].test == LEASE_IF_HELD && truth.may_fail,
                     twophase_outlives_holder);
        all.may_hold &= truth.may_hold;
        all.may_fail |= truth.may_fail;
    }
    if (t->succeeded ? !all.may_hold : !all.may_fail) {
        op_fail(t->op, "serial", "gets the list that its conditions don't choose");
    }
}

static void judge_rights(const struct txn *t, const struct txn_list *list)
{
    for (const struct txn_step *s = list->steps; s < list->steps + list->count; s++) {
        if (writes(s) && s->node->denied) {
            op_fail(t->op, "serial", "is not denied a right that it lacks");
        }
    }
}

/* ------------------------------------------------------------------- steps */

/* Returns the error that the nodes' versions require for operation `at`, or LEASE_OK. */
static enum lease_rc refusal_of(const struct txn *t, uint32_t at, const struct txn_step *s)
{
    if (!writes(s)) {
        return LEASE_OK;
    }
    const struct version *v = version_after(t, at, s->node);
    if (s->method == OP_NODE_DELETE) {
        struct group *g = t->op->user->group;
        const bool is_full =
            v->stat.kind == LEASE_DIRECTORY &&
            (version_after(t, at, files_child(g, s->node, "a"))->exists ||
             (group_has_orders(g) &&
              version_after(t, at, files_child(g, s->node, "lock"))->exists));
        return !v->exists ? LEASE_NO_NODE : is_full ? LEASE_NOT_EMPTY : LEASE_OK;
    }
    if (s->conditional && v->stat.content_generation != s->if_generation) {
        return !v->exists              ? LEASE_NO_NODE
               : s->if_generation == 0 ? LEASE_EXISTS
                                       : LEASE_CONFLICT;
    }
    if (!s->parents && lacks_directory(t, at, s->node)) {
        return LEASE_NO_NODE;
    }
    return s->method == OP_NODE_CREATE && v->exists && !is_implicit(t, at, s->node) ? LEASE_EXISTS
                                                                                    : LEASE_OK;
}

/* Returns whether the directory had an ephemeral lock in it at some time since `since_us`.  A
 * reservation of the directory doesn't keep that child. */
static bool had_lock(const struct txn *t, const struct node *directory, uint64_t since_us)
{
    struct group *g = t->op->user->group;
    if (!group_has_orders(g) || node_now(directory)->stat.kind != LEASE_DIRECTORY) {
        return false;
    }
    const struct node *lock = files_child(g, directory, "lock");
    return lock->versions_count > 1 && node_now(lock)->at_us >= since_us;
}

static bool may_end_with(const struct txn *t, uint32_t at, enum lease_rc rc, uint64_t since_us)
{
    const struct txn_step *s = &txn_executed(t)->steps[at];
    const struct node *n = s->node;
    struct truth guard = {.may_hold = true};
    if (s->guard.node != NULL) {
        guard = test_holding(t, &s->guard, since_us);
    }
    if (rc == LEASE_NOT_HELD || !guard.may_hold) {
        return rc == LEASE_NOT_HELD && guard.may_fail;
    }
    if (rc == LEASE_STALE_INSTANCE && s->method == OP_NODE_DELETE) {
        return s->claimed;
    }
    if (rc == LEASE_NOT_EMPTY && had_lock(t, n, since_us)) {
        return true;
    }
    const enum lease_rc due = refusal_of(t, at, s);
    if (due != LEASE_OK) {
        /* Several error codes can report a missing node or directory. */
        return rc == due ||
               (due == LEASE_NO_NODE &&
                (rc == LEASE_NO_PARENT || (s->conditional && rc == LEASE_CONFLICT)));
    }
    if (s->method == OP_NODE_DELETE) {
        const bool was_own =
            t->op->seat != NULL &&
            test_holding(t, &(struct txn_test){.node = s->node, .by_session = true}, since_us)
                .may_hold;
        const bool was_locked = n->locked || n->waiters > 0 || n->unlocked_us >= since_us ||
                                t->op->user->group->losses > 0;
        return rc == LEASE_OK ? !n->locked || was_own
                              : (rc == LEASE_LOCKED || rc == LEASE_LOCK_DELAY) && was_locked;
    }
    if (rc == LEASE_QUOTA && writes(s)) {
        sometimes(txn_over_quota);
        return n->top->nodes[0]->quota_nodes != 0 || n->top->nodes[0]->quota_us >= since_us;
    }
    return rc == LEASE_OK;
}

static struct node *numbered_node(const struct txn *t, const struct node *n, uint64_t instance)
{
    char path[PATH_SIZE + LEASE_SEQUENCE_DIGITS + 8];
    snprintf(path, sizeof path, "%s%0*" PRIu64, n->path, (int)LEASE_SEQUENCE_DIGITS, instance);
    return ledger_node(t->op->user->group, bytes_of_string(path));
}

/* Records the directories that operation `at` creates above the node. */
static void take_parents(struct txn *t, uint32_t at, const struct node *n)
{
    struct txn_result *r = &t->results[at];
    for (const struct node *below = n; lacks_directory(t, at, below); below = r->parents[0]) {
        assert(r->parents_count < TXN_PARENTS_MAX);
        memmove(r->parents + 1, r->parents, r->parents_count++ * sizeof(struct node *));
        r->parents[0] = directory_of(t, below);
    }
}

/* Records the model's result of operation `at`.  Only the cell can choose a new instance, so
 * that comes from the cell's result, `given`. */
static void take_step(struct txn *t, uint32_t at, const struct lease_stat *given)
{
    const struct txn_step *s = &txn_executed(t)->steps[at];
    struct txn_result *r = &t->results[at];
    *r = (struct txn_result){.node = s->node};
    if (s->numbered) {
        r->node = given->instance == 0 ? NULL : numbered_node(t, s->node, given->instance);
    }
    r->version = r->node == NULL ? 0 : r->node->versions_count - !writes(s);
    if (r->node == NULL || s->method == OP_NODE_DELETE) {
        return;
    }
    r->after = *version_after(t, at, r->node);
    if (!writes(s)) {
        return;
    }
    if (s->directory && r->after.exists) {
        r->adopted = r->created = true;
        r->version--;
        r->after.stat.ephemeral = false;
        return;
    }
    if (s->parents && (ledger_top_bit(t->op->user->group, r->node) & t->lost_tops) == 0) {
        take_parents(t, at, r->node);
    }
    r->created = !r->after.exists;
    r->after.exists = true;
    r->after.content = bytes_of_string(s->content);
    r->after.ttl_ms = s->ttl_ms != 0 ? s->ttl_ms : r->after.ttl_ms;
    r->after.stat.kind = s->directory ? LEASE_DIRECTORY : LEASE_FILE;
    r->after.stat.instance = r->created ? given->instance : r->after.stat.instance;
    r->after.stat.content_generation += !s->directory;
    r->after.stat.size = r->after.content.size;
    r->after.stat.checksum = given->checksum; /* Checked later against the node. */
    r->after.stat.revision = given->revision;
}

static void judge_result(const struct txn *t, uint32_t at, const struct lease_op_result *given)
{
    const struct txn_result *r = &t->results[at];
    const struct lease_stat *x = &r->after.stat, *y = &given->stat;
    if (x->instance != y->instance || x->content_generation != y->content_generation ||
        x->kind != y->kind || x->size != y->size || x->checksum != y->checksum ||
        x->acl_generation != y->acl_generation || x->ephemeral != y->ephemeral ||
        r->created != given->created ||
        (!writes(&txn_executed(t)->steps[at]) &&
         !bytes_equal(r->after.content, given->content))) {
        op_fail(t->op, "serial", "gets a different result than it has when it is decided");
    }
}

/* ---------------------------------------------------------------- outcomes */

/* Marks the current versions of the result's node and of its new directories. */
static void set_superseded(struct group *g, const struct txn_result *r, uint64_t at_us)
{
    for (uint32_t i = 0; i <= r->parents_count; i++) {
        struct node *n = i < r->parents_count ? r->parents[i] : r->node;
        n->versions[n->versions_count - 1].superseded_us = at_us;
        if (at_us != 0) {
            answers_check_caches(g, n);
        }
    }
}

static void supersede(struct txn *t)
{
    struct group *g = t->op->user->group;
    const struct txn_list *list = txn_executed(t);
    uint32_t written = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        struct node *n = t->results[i].node;
        if (makes_version(t, i) && (ledger_top_bit(g, n) & t->lost_tops) == 0) {
            set_superseded(g, &t->results[i], g->world.now_us);
            written |= ledger_top_bit(g, n);
        }
    }
    t->total = g->ledger->total;
    t->written_tops = written;
    op_committed(t->op, written);
}

void txn_judge(struct txn *t, const struct txn_outcome *outcome)
{
    struct lease_txn_result given = lease_txn_result(outcome->results);
    const bool commits = outcome->rc == LEASE_OK;
    if (t->op->effects > 0) {
        op_fail(t->op, "once", "is decided again after it has taken effect");
    }
    t->succeeded = given.succeeded;
    t->refused = given.refused;
    t->refused_index = given.index;
    if (outcome->rc == LEASE_DENIED || (!commits && t->lost_tops != 0)) {
        return;
    }
    const struct txn_list *list = txn_executed(t);
    if (commits ? given.count != list->count : given.index >= list->count) {
        op_fail(t->op, "serial", "gets results that don't match its list");
    }
    if (t->lost_tops == 0) {
        judge_rights(t, &t->then);
        judge_rights(t, &t->otherwise);
        judge_tests(t, outcome->since_us);
    }
    for (uint32_t i = 0; i < (commits ? list->count : given.index + 1); i++) {
        struct lease_op_result result = {.created = false};
        const enum lease_rc rc = commits || i < given.index ? LEASE_OK : outcome->rc;
        if (commits) {
            lease_next_result(&given, &result);
        }
        if (t->lost_tops == 0 && !may_end_with(t, i, rc, outcome->since_us)) {
            op_fail(t->op, "serial",
                    rc == LEASE_OK ? "passes an operation that must be refused"
                                   : "is refused for a reason that isn't true");
        }
        take_step(t, i, &result.stat);
        if (commits && t->lost_tops == 0) {
            judge_result(t, i, &result);
        }
    }
    if (commits) {
        supersede(t);
    }
}

/* --------------------------------------------------------------- execution */

static bool is_written_again(const struct txn *t, uint32_t at)
{
    const struct txn_list *list = txn_executed(t);
    bool found = false;
    for (uint32_t i = at + 1; i < list->count; i++) {
        found |= makes_version(t, i) && t->results[i].node == t->results[at].node;
    }
    return found;
}

/* Compares a transaction's last write of a node with the cell's state, and completes the
 * version `v` from that state. */
static void check_executed(const struct applied *a, const struct txn *t, const struct node *n,
                           struct version *v)
{
    struct lease_stat stat = {.instance = 0};
    struct bytes content = {.size = 0};
    const bool exists =
        lease_get(a->cell->state, bytes_of_string(n->path), &stat, &content) == LEASE_OK;
    if (!exists && v->stat.ephemeral) {
        /* The ephemeral node was abandoned while it was reserved. */
        sometimes(twophase_keeps_ephemeral);
        return;
    }
    if (exists != v->exists ||
        (exists && (stat.instance != v->stat.instance || stat.checksum != v->stat.checksum ||
                    stat.content_generation != v->stat.content_generation ||
                    !bytes_equal(content, v->content)))) {
        char text[128];
        snprintf(text, sizeof text, "is committed, but %s leaves `%s' in a different state",
                 a->cell->name, n->path);
        op_fail(t->op, "atomic", text);
    }
    v->stat = exists ? stat : v->stat;
}

/* Adds the directories that an operation has created, and makes the implicit ones permanent that
 * it has created a node in, or has created again. */
static void change_directories(const struct applied *a, const struct txn *t,
                               const struct txn_result *r)
{
    for (uint32_t i = 0; i < r->parents_count; i++) {
        struct version v = {.exists = true};
        if (lease_get(a->cell->state, bytes_of_string(r->parents[i]->path), &v.stat, &v.content) !=
                LEASE_OK ||
            v.stat.ephemeral || v.stat.instance <= r->parents[i]->highest_instance) {
            op_fail(t->op, "atomic", "is committed, but makes no new permanent directory");
        }
        sometimes_if(a->step != NULL, twophase_makes_parents);
        ledger_add_version(a, r->parents[i], v);
    }
    for (struct node *n = r->adopted ? r->node : directory_of(t, r->node); n != NULL && r->created;
         n = directory_of(t, n)) {
        struct lease_stat *stat = &n->versions[n->versions_count - 1].stat;
        sometimes_if(stat->ephemeral && a->step != NULL, twophase_keeps_implicit);
        stat->ephemeral = false;
    }
}

void txn_take_effect(const struct applied *a, struct txn *t, uint32_t tops)
{
    const struct txn_list *list = txn_executed(t);
    uint64_t revision = 0;
    for (uint32_t i = 0; i < list->count; i++) {
        struct node *n = t->results[i].node;
        struct version v = t->results[i].after;
        if (!writes(&list->steps[i]) || (ledger_top_bit(a->cell->group, n) & tops) == 0) {
            continue;
        }
        change_directories(a, t, &t->results[i]);
        if (t->results[i].adopted) {
            continue;
        }
        if (t->results[i].created && v.stat.instance <= n->highest_instance) {
            op_fail(t->op, "token", "gives an instance that isn't higher than all before");
        }
        v.superseded_us = 0;
        v.intermediate = is_written_again(t, i);
        if (!v.intermediate) {
            check_executed(a, t, n, &v);
        }
        if (!v.intermediate && v.exists && !v.stat.ephemeral) {
            if (revision != 0 && v.stat.revision != revision) {
                op_fail(t->op, "atomic", "has several revisions in one cell");
            }
            revision = v.stat.revision;
        }
        ledger_add_version(a, n, v);
        /* If the holder has failed since the vote, the delete counts as having happened first,
         * so no lock-delay applies. */
        sometimes_if(!v.exists && n->locked, txn_deletes_own_lock);
        for (uint32_t j = n->holdings_over; !v.exists && j < n->holdings_count; j++) {
            n->holdings[j].closed_until_us = 0;
        }
        if (!v.exists && !v.intermediate) {
            ledger_compare_lock(a, n, /* restored= */ false);
        }
    }
}

void txn_drop(struct txn *t, uint32_t tops)
{
    struct group *g = t->op->user->group;
    const struct txn_list *list = txn_executed(t);
    for (uint32_t i = 0; i < list->count; i++) {
        struct node *n = t->results[i].node;
        if (makes_version(t, i) && (ledger_top_bit(g, n) & tops) != 0) {
            sometimes(restore_loses_share);
            n->lost_write = true;
            g->ledger->total -= list->steps[i].amount;
            if ((ledger_top_bit(g, n) & t->lost_tops) == 0) {
                set_superseded(g, &t->results[i], /* at_us= */ 0);
            }
        }
    }
}
