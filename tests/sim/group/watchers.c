/* SPDX-License-Identifier: Apache-2.0
 *
 * The clients' watches and observers.  A program reads its nodes again after a gap, so a watch
 * must report every change that follows the last gap.
 */
#include "tests/sim/group/users.h"

enum { RENEW_PERCENT = 8 };

/* ----------------------------------------------------------------- watches */

_Noreturn static void fail_watch(const struct watcher *w, const struct node *n,
                                 const char *what)
{
    world_fail(&w->user->group->world, "event", "the watch of client %u on `%s' %s of `%s'",
               w->user->index, w->node->path, what, n->path);
}

static bool in_scope(const struct watcher *w, const struct node *n)
{
    return w->subtree ? n->top == w->node->top : n == w->node;
}

/* Returns whether the watch still has to report version `at` of the node.  No event reports the
 * creation of the watched directory itself. */
static bool is_due(const struct watcher *w, const struct node *n, uint32_t at)
{
    return at > n->reported[w->index] && n->versions[at].at_us > w->complete_us &&
           (n != w->node || n->versions[at].stat.kind != LEASE_DIRECTORY);
}

static bool describes(const struct lockd_event *event, const struct node *n, uint32_t at)
{
    const struct version *v = &n->versions[at];
    if (event->change == LOCKD_DELETED) {
        return !v->exists && n->versions[at - 1].stat.instance == event->instance;
    }
    return v->exists && v->stat.instance == event->instance &&
           v->stat.content_generation == event->generation;
}

/* Returns whether a deletion event matches a later version better than version `at`, which
 * precedes the last gap.  A restore can bring back a deleted instance, whose next deletion has
 * an identical event. */
static bool is_repeated_after_gap(const struct watcher *w, const struct lockd_event *event,
                                  const struct node *n, uint32_t at)
{
    if (event->change != LOCKD_DELETED || n->versions[at].at_us > w->complete_us) {
        return false;
    }
    for (uint32_t later = at + 1; later < n->versions_count; later++) {
        if (describes(event, n, later)) {
            return true;
        }
    }
    return false;
}

static void on_told(void *context, struct lockd_watch *watch, const struct lockd_event *event)
{
    struct watcher *w = context;
    struct group *g = w->user->group;
    (void)watch;
    world_trace(&g->world, WORLD_CLIENT + w->user->index, "event",
                "watch on %s: change %d of %s, instance %" PRIu64 ", generation %" PRIu64,
                w->node->path, (int)event->change, event->name, event->instance,
                event->generation);
    if (event->change == LOCKD_GAP) {
        w->complete_us = g->world.now_us;
        return;
    }
    struct node *n = user_node(w->user, event->name);
    uint32_t at = n->reported[w->index] + 1;
    while (at < n->versions_count &&
           (n->versions[at].at_us < w->since_us || !describes(event, n, at) ||
            is_repeated_after_gap(w, event, n, at))) {
        at++;
    }
    if (event->change == LOCKD_DELETED && event->failed && n->top->lost_us > w->since_us) {
        /* The node may have expired before its restored cell was readmitted. */
        w->complete_us = g->world.now_us;
        return;
    }
    if (!in_scope(w, n) || at >= n->versions_count) {
        fail_watch(w, n, "gets a repeated, old or invented change");
    }
    const uint32_t before = at > event->count ? at - (uint32_t)event->count : 0;
    if (is_due(w, n, before)) {
        fail_watch(w, n, "misses a change");
    }
    sometimes_if(n->top->moved_us > w->since_us && n->versions[at].at_us > n->top->moved_us,
                 watch_follows);
    n->reported[w->index] = at;
}

static void free_watch(struct watcher *w)
{
    world_trace(&w->user->group->world, WORLD_CLIENT + w->user->index, "frees",
                "the watch on %s", w->node->path);
    engine_watch_free(w->watch, user_now_ms(w->user));
    *w = (struct watcher){.watch = NULL};
}

static void on_watch_set(struct op *op, const struct lockd_answer *answer)
{
    struct watcher *w = &op->user->watchers[op->watcher_index];
    if (answer->rc != LOCKD_OK) {
        free_watch(w);
        return;
    }
    w->is_set = true;
    w->complete_us = op->user->group->world.now_us;
}

static void set_watch(struct user *u, uint32_t at)
{
    struct group *g = u->group;
    struct watcher *w = &u->watchers[at];
    char name[NAME_SIZE];
    const bool subtree = draw_percent(g, 60);
    *w = (struct watcher){.user = u,
                          .index = u->index * USER_WATCHES + at,
                          .node = subtree ? ledger_any_top(g)->nodes[0] : files_node(g, "a"),
                          .subtree = subtree,
                          .since_us = g->world.now_us,
                          .complete_us = WORLD_NEVER};
    assert(w->index < WATCHES_MAX);
    for (uint32_t i = 0; i < w->node->top->nodes_count; i++) {
        w->node->top->nodes[i]->reported[w->index] = 0;
    }
    const struct lockd_watch_options options = {
        .size = sizeof options,
        .scope = subtree ? LOCKD_SCOPE_SUBTREE : LOCKD_SCOPE_NODE,
        .watched = LOCKD_WATCH_CONTENT | LOCKD_WATCH_CHILD | LOCKD_WATCH_DELETE,
        .told = on_told,
        .context = w};
    struct op *op = op_new(u, /* seat= */ NULL, "watch", w->node);
    op->watcher_index = at;
    op->ended = on_watch_set;
    user_name(u, w->node, name);
    op_begun(op, engine_watch(u->engine, user_now_ms(u), name, &options, op->timeout_ms,
                              op_done, op, &w->watch));
}

/* --------------------------------------------------------------- observers */

static void on_observed(void *context, struct lockd_observer *observer,
                        const struct lockd_leader *leader)
{
    struct user *u = context;
    struct world *w = &u->group->world;
    const struct node *n = u->observed;
    bool found = leader->token == 0;
    if (leader->rc == LOCKD_E_CLOSED) {
        return;
    }
    (void)observer;
    world_trace(w, WORLD_CLIENT + u->index, "leader", "of %s: token %" PRIu64, n->path,
                leader->token);
    for (uint32_t i = 0; i < n->versions_count; i++) {
        found |= n->versions[i].stat.lock_token == leader->token &&
                 bytes_equal(n->versions[i].content, bytes_of(leader->value, leader->size));
    }
    if (leader->rc != LOCKD_OK || !found ||
        (leader->token != 0 && leader->token < u->last_term)) {
        world_fail(w, "leader", "client %u gets a wrong or earlier leader of `%s' (%s)",
                   u->index, n->path, lockd_strerror(leader->rc));
    }
    sometimes_if(leader->token > u->last_term && n->top->moved_us > u->observing_us,
                 observer_follows);
    u->leader_token = leader->token;
    u->last_term = leader->token != 0 ? leader->token : u->last_term;
}

static void observe(struct user *u)
{
    char name[NAME_SIZE];
    if (u->observer != NULL) {
        engine_observer_free(u->observer, user_now_ms(u));
    }
    u->observer = NULL;
    u->observed = files_node(u->group, "election");
    u->observing_us = u->group->world.now_us;
    u->leader_token = u->last_term = 0;
    user_name(u, u->observed, name);
    world_trace(&u->group->world, WORLD_CLIENT + u->index, "observe", "%s", name);
    (void)engine_observe(u->engine, user_now_ms(u), name, on_observed, u, &u->observer);
}

/* --------------------------------------------- watches and observers together */

void watchers_act(struct user *u, enum work workload)
{
    const uint32_t at = (uint32_t)draw_below(u->group, USER_WATCHES);
    const bool renews = draw_percent(u->group, RENEW_PERCENT);
    if (workload == WORK_OBSERVERS) {
        if (u->observer == NULL || renews) {
            observe(u);
        }
    } else if (u->watchers[at].watch == NULL) {
        set_watch(u, at);
    } else if (u->watchers[at].is_set && renews) {
        free_watch(&u->watchers[at]);
    }
}

/* Returns a node whose latest change the watch hasn't reported yet, or NULL. */
static const struct node *unreported(const struct watcher *w)
{
    for (uint32_t i = 0; w->is_set && i < w->node->top->nodes_count; i++) {
        const struct node *n = w->node->top->nodes[i];
        if (in_scope(w, n) && is_due(w, n, n->versions_count - 1)) {
            return n;
        }
    }
    return NULL;
}

static uint64_t leader_of(const struct node *n)
{
    const uint64_t token = node_now(n)->stat.lock_token;
    return node_now(n)->content.size > 0 && node_was_held(n, token, WORLD_NEVER) ? token : 0;
}

const char *watchers_behind(struct group *g)
{
    static char text[128];
    for (const struct user *u = g->users->all; u < g->users->all + g->plan.users; u++) {
        for (const struct watcher *w = u->watchers; w < u->watchers + USER_WATCHES; w++) {
            const struct node *n = unreported(w);
            if (n != NULL) {
                snprintf(text, sizeof text, "a watch of client %u lacks a change of `%s'",
                         u->index, n->path);
                return text;
            }
        }
        if (u->observer != NULL && u->leader_token != leader_of(u->observed)) {
            snprintf(text, sizeof text, "client %u lacks the leader of `%s'", u->index,
                     u->observed->path);
            return text;
        }
    }
    return NULL;
}
