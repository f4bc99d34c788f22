/* SPDX-License-Identifier: Apache-2.0
 *
 * The ledger's nodes: compares them with the cells after each command, and records their
 * versions.
 */
#include "tests/sim/group/ledger.h"

#include "tests/sim/group/txns.h"

enum { CHILDREN_MAX = 128 };

static struct node *add_node(struct top *t, struct bytes path)
{
    struct node *n = sim_allocate(sizeof *n);
    assert(path.size < PATH_SIZE);
    *n = (struct node){
        .top = t, .versions = sim_allocate(sizeof *n->versions), .versions_count = 1};
    memcpy(n->path, path.data, path.size);
    n->versions[0] = (struct version){.exists = false};
    t->nodes = sim_resize(t->nodes, (t->nodes_count + 1) * sizeof(struct node *));
    t->nodes[t->nodes_count++] = n;
    return n;
}

void ledger_start(struct group *g)
{
    static const char letters[TOPS + 1] = "dddsflea";
    /* A random suffix gives the names different default cells in each seed. */
    const unsigned suffix = (unsigned)draw_below(g, 256);
    g->ledger = sim_allocate(sizeof *g->ledger);
    *g->ledger = (struct ledger){.total = 0};
    for (uint32_t i = 0; i < TOPS; i++) {
        struct top *t = &g->ledger->tops[i];
        *t = (struct top){.had = 1};
        snprintf(t->name, sizeof t->name, "%c%u-%02x", letters[i], i, suffix);
        add_node(t, bytes_of_string(t->name));
    }
    shares_start(g);
}

void ledger_stop(struct group *g)
{
    for (struct top *t = g->ledger->tops; t < g->ledger->tops + TOPS; t++) {
        for (uint32_t i = 0; i < t->nodes_count; i++) {
            struct node *n = t->nodes[i];
            for (uint32_t j = 0; j < n->versions_count; j++) {
                free((void *)(uintptr_t)n->versions[j].content.data);
            }
            free(n->versions);
            free(n->holdings);
            free(n);
        }
        free(t->nodes);
    }
    shares_stop(g);
    free(g->ledger);
}

struct top *ledger_any_top(struct group *g)
{
    return &g->ledger->tops[draw_below(g, draw_percent(g, 40) ? TOP_DIRECTORIES : TOPS)];
}

struct node *ledger_node(struct group *g, struct bytes path)
{
    for (struct top *t = g->ledger->tops; t < g->ledger->tops + TOPS; t++) {
        if (!group_is_word(group_top(path), t->name)) {
            continue;
        }
        for (uint32_t i = 0; i < t->nodes_count; i++) {
            if (group_is_word(path, t->nodes[i]->path)) {
                return t->nodes[i];
            }
        }
        return add_node(t, path);
    }
    world_fail(&g->world, "read", "no client has made a node `%.*s'", (int)path.size,
               (const char *)path.data);
}

/* ---------------------------------------------------------------- versions */

void ledger_add_version(const struct applied *a, struct node *n, struct version version)
{
    struct group *g = a->cell->group;
    uint8_t *copy = sim_allocate(version.content.size + 1);
    if (version.content.size > 0) {
        memcpy(copy, version.content.data, version.content.size);
    }
    version.content.data = copy;
    version.at_us = g->world.now_us;
    n->versions = sim_resize(n->versions, (n->versions_count + 1) * sizeof *n->versions);
    n->versions[n->versions_count++] = version;
    if (version.stat.instance > n->highest_instance) {
        n->highest_instance = version.stat.instance;
    }
    if (g->world.tracing) {
        world_trace(&g->world, WORLD_ITSELF, "ledger",
                    "%s  version %u: %s, instance %" PRIu64 ", generation %" PRIu64, n->path,
                    n->versions_count - 1, version.exists ? "exists" : "missing",
                    version.stat.instance, version.stat.content_generation);
    }
    answers_check_caches(g, n);
}

_Noreturn static void fail_node(const struct applied *a, const char *check,
                                const struct node *n, const char *what)
{
    char text[256];
    world_fail(&a->cell->world, check, "`%s' %s when %s applies %s", n->path, what,
               a->cell->name, lease_command_describe(a->command, text, sizeof text));
}

/* Describes how two versions of a node differ.  Returns NULL if they are equal. */
static const char *difference(const struct version *old, const struct version *now)
{
    const struct lease_stat *x = &old->stat, *y = &now->stat;
    return old->exists != now->exists                           ? "appears or disappears"
           : x->instance != y->instance                         ? "gets a different instance"
           : x->content_generation != y->content_generation     ? "gets a different generation"
           : !bytes_equal(old->content, now->content)           ? "gets different content"
           : x->kind != y->kind || x->ephemeral != y->ephemeral ? "gets a different kind"
           : x->acl_generation != y->acl_generation     ? "gets a different ACL generation"
           : x->revision != y->revision                 ? "gets a different revision"
           : x->modified_wall_ms != y->modified_wall_ms ? "gets a different time of change"
           : old->ttl_ms != now->ttl_ms                 ? "gets a different ttl"
                                                        : NULL;
}

static bool is_above(const struct node *n, struct bytes path)
{
    return path.size > strlen(n->path) && lease_is_at_or_below(path, bytes_of_string(n->path));
}

static bool may_change(const struct lease_command *c, const struct node *n)
{
    return (c->type == LEASE_CMD_CREATE && c->sequential) ||
           (c->parents && !node_now(n)->exists && is_above(n, c->path)) ||
           (c->type != LEASE_CMD_GROUP && c->type != LEASE_CMD_TWOPHASE_START &&
            group_is_word(c->path, n->path));
}

static void check_deleted(const struct applied *a, const struct node *n)
{
    const struct version *old = node_now(n);
    const uint64_t age_us = a->cell->world.now_us - old->at_us;
    const bool requested = a->command->type == LEASE_CMD_DELETE && may_change(a->command, n);
    if (requested || old->stat.ephemeral) {
        /* An ephemeral node may vanish at any time; holds.c checks those that clients rely
         * on. */
        return;
    }
    if (old->ttl_ms == 0) {
        fail_node(a, "moved", n, "disappears");
    }
    if (age_us + age_us / 100 + 2 * WORLD_MS < old->ttl_ms * WORLD_MS) {
        fail_node(a, "timer", n, "expires early");
    }
}

static void check_written(const struct applied *a, struct node *n, const struct version *now,
                          const char *what)
{
    const struct version *old = node_now(n);
    if (!may_change(a->command, n)) {
        fail_node(a, "moved", n, what);
    }
    if (!old->exists && now->stat.instance <= n->highest_instance) {
        fail_node(a, "token", n, "gets an instance that isn't higher than all before");
    }
    if (old->exists && (now->stat.instance != old->stat.instance ||
                        now->stat.content_generation != old->stat.content_generation + 1)) {
        fail_node(a, "moved", n, "gets a different instance, or skips a generation");
    }
    if (now->content.size > 0) {
        op_took_effect(a->cell, now->content, n);
    }
    if (a->command->replace && old->exists) {
        sometimes_if(n->top->moved_us > old->at_us, replaced_after_move);
        n->replaced_by = op_of_content(a->cell->group, now->content)->id;
        n->replaced_us = a->cell->world.now_us;
    }
}

/* Checks that a restored node has content that it once had.  Generations aren't compared,
 * because a restore raises them. */
static void check_restored(const struct applied *a, const struct node *n,
                           const struct version *now)
{
    bool found = !now->exists;
    for (uint32_t i = 0; i < n->versions_count; i++) {
        const struct version *v = &n->versions[i];
        const bool same = bytes_equal(v->content, now->content);
        if (v->exists && v->stat.instance == now->stat.instance) {
            found |= same;
        }
    }
    if (!found) {
        fail_node(a, "restore", n, "comes back with content that it never had");
    }
    sometimes_if(!bytes_equal(node_now(n)->content, now->content), restore_loses_writes);
}

/* Checks the quota and the lock generation, which may change without a new version, but not
 * through a migration. */
static void compare_rest(const struct applied *a, struct node *n, const struct version *now,
                         const struct lease_more *more, bool restored)
{
    const uint64_t quota_nodes = more->has_quota ? more->quota.nodes : 0;
    const uint64_t used_nodes = more->has_quota ? more->quota.used_nodes : 0;
    if (a->order != NULL && !restored && now->exists) {
        if (quota_nodes != n->quota_nodes) {
            fail_node(a, "moved", n, "gets a different quota");
        }
        /* A seal may grant a lock; check_grant() checks that grant. */
        const bool is_granted =
            a->order->step == GROUP_SEAL && now->stat.lock_generation > n->lock_generation;
        if (now->stat.lock_generation != n->lock_generation && !is_granted) {
            fail_node(a, "moved", n, "gets a different lock generation");
        }
    }
    n->quota_us = n->quota_nodes != quota_nodes ? a->cell->world.now_us : n->quota_us;
    n->quota_nodes = quota_nodes;
    n->used_nodes = used_nodes;
    n->lock_generation = now->stat.lock_generation;
}

/* A change of the ACL names makes no new version, because watches don't report it. */
static void compare_rights(const struct applied *a, struct node *n, const struct version *now)
{
    struct bytes names[LEASE_RIGHTS];
    const bool denied =
        now->stat.acl_generation > 0 &&
        lease_acl(a->cell->state, bytes_of_string(n->path), names) == LEASE_OK &&
        names[LEASE_WRITE].size > 0;
    n->allowed_us = n->denied && !denied ? a->cell->world.now_us : n->allowed_us;
    n->denied = denied;
    if (a->command->type == LEASE_CMD_SET_ACL && may_change(a->command, n)) {
        struct lease_stat *stat = &n->versions[n->versions_count - 1].stat;
        stat->acl_generation = now->stat.acl_generation;
        stat->revision = now->stat.revision;
        stat->modified_wall_ms = now->stat.modified_wall_ms;
    }
}

/* An implicit directory becomes permanent without a new version, because no event reports that.
 * A command must have named it, or a node below it.  Transactions have their own model. */
static void compare_permanence(const struct applied *a, struct node *n, const struct version *now)
{
    struct lease_stat *stat = &n->versions[n->versions_count - 1].stat;
    const struct lease_command *c = a->command;
    if (stat->kind == LEASE_DIRECTORY && stat->ephemeral && stat->instance == now->stat.instance &&
        !now->stat.ephemeral && c->type != LEASE_CMD_TWOPHASE_START && a->order == NULL &&
        !(c->type == LEASE_CMD_ACQUIRE && c->ephemeral) &&
        lease_is_at_or_below(c->path, bytes_of_string(n->path))) {
        sometimes_if(n->top->moved_us > node_now(n)->at_us, implicit_kept_after_move);
        stat->ephemeral = false;
        answers_check_caches(a->cell->group, n);
    }
}

/* No client opens a lock or a directory, so only a claim, a child or a reservation keeps an
 * ephemeral one. */
static void check_used(const struct applied *a, const struct node *n, const struct version *now)
{
    const bool only_locked = now->stat.kind == LEASE_DIRECTORY || strstr(n->path, "lock") != NULL ||
                             n->top == &a->cell->group->ledger->tops[TOP_LOCK];
    if (now->stat.ephemeral && only_locked && now->stat.children == 0 && !n->locked &&
        n->waiters == 0 && lease_twophase_counts(a->cell->state).reservations == 0) {
        fail_node(a, "ephemeral", n, "is ephemeral and unused");
    }
}

static void compare_node(const struct applied *a, struct node *n, bool restored)
{
    const struct bytes path = bytes_of_string(n->path);
    struct version now = {0};
    struct lease_more more = {0};
    if (lease_get(a->cell->state, path, &now.stat, &now.content) == LEASE_OK) {
        (void)lease_get_more(a->cell->state, path, &more);
        now.exists = true;
        now.ttl_ms = more.ttl_ms;
    } else {
        now = (struct version){.exists = false};
    }
    compare_rights(a, n, &now);
    compare_permanence(a, n, &now);
    const char *what = difference(node_now(n), &now);
    if (what != NULL) {
        if (node_now(n)->superseded_us != 0) {
            fail_node(a, "serial", n, "changes before a decided transaction is executed");
        }
        if (restored) {
            check_restored(a, n, &now);
            bank_restored(a->cell->group, n, now.content);
        } else if (now.exists) {
            check_written(a, n, &now, what);
        } else {
            check_deleted(a, n);
        }
        ledger_add_version(a, n, now);
    }
    compare_rest(a, n, &now, &more, restored);
    ledger_compare_lock(a, n, restored);
    check_used(a, n, &now);
    n->seen = true;
}

/* Compares the children of a directory with the cell.  It needn't recurse, because the only
 * subdirectory in this simulation is `sub`, which the caller passes separately. */
static void compare_children(const struct applied *a, const char *directory, bool restored)
{
    static struct lease_child children[CHILDREN_MAX];
    uint32_t count = 0;
    bool more = false;
    if (lease_list(a->cell->state, bytes_of_string(directory), bytes_of("", 0), CHILDREN_MAX,
                   bytes_of_string(LEASE_ROOT), children, &count, &more) != LEASE_OK) {
        return;
    }
    assert(!more);
    for (uint32_t i = 0; i < count; i++) {
        char path[PATH_SIZE];
        struct writer w = writer_over(path, sizeof path);
        write_raw(&w, directory, strlen(directory));
        write_u8(&w, '/');
        write_raw(&w, children[i].name.data, children[i].name.size);
        compare_node(a, ledger_node(a->cell->group, bytes_of(path, w.size)), restored);
    }
}

void ledger_compare(const struct applied *a, struct top *t, bool restored)
{
    char sub[PATH_SIZE];
    const uint64_t used_before = t->nodes[0]->used_nodes;
    uint64_t below = 0;
    for (uint32_t i = 0; i < t->nodes_count; i++) {
        t->nodes[i]->seen = false;
    }
    compare_node(a, t->nodes[0], restored);
    compare_children(a, t->name, restored);
    snprintf(sub, sizeof sub, "%s/sub", t->name);
    compare_children(a, sub, restored);
    for (uint32_t i = 0; i < t->nodes_count; i++) {
        if (!t->nodes[i]->seen && node_now(t->nodes[i])->exists) {
            compare_node(a, t->nodes[i], restored);
        }
        below += i > 0 && node_now(t->nodes[i])->exists;
    }
    if (t->nodes[0]->quota_nodes != 0 && t->nodes[0]->used_nodes != below) {
        fail_node(a, "moved", t->nodes[0], "has a quota that miscounts its nodes");
    }
    const bool voted_before =
        a->step != NULL && a->cell->group->ledger->voted_us <= t->nodes[0]->quota_us;
    if (a->order == NULL && a->command->type != LEASE_CMD_SET_QUOTA && !restored &&
        !voted_before && t->nodes[0]->quota_nodes != 0 && below > used_before &&
        below > t->nodes[0]->quota_nodes) {
        fail_node(a, "quota", t->nodes[0], "grows beyond its quota");
    }
}
