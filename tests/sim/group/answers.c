/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks the answers that clients get.  The ledger has the true time of each change, so an
 * answer is linearizable if it matches a version that was current at some time during the call.
 */
#include "tests/sim/group/users.h"

/* Returns the index of the version that was current when the call began.  If a transaction had
 * been decided by then, that is the version that the transaction writes, even if its cell
 * hasn't applied it yet. */
static uint32_t first_during(const struct op *op, const struct node *n)
{
    uint32_t at = n->versions_count - 1;
    while (at > 0 && n->versions[at].at_us >= op->begun_us) {
        at--;
    }
    const uint64_t superseded_us = n->versions[at].superseded_us;
    return superseded_us != 0 && superseded_us < op->begun_us ? at + 1 : at;
}

static bool existed(const struct op *op, const struct node *n, bool exists)
{
    bool found = false;
    for (uint32_t i = first_during(op, n); i < n->versions_count; i++) {
        found |= n->versions[i].exists == exists;
    }
    return found;
}

static bool matches(const struct version *v, const struct lockd_answer *answer)
{
    if (answer->rc != LOCKD_OK || !v->exists) {
        return answer->rc != LOCKD_OK && !v->exists;
    }
    return answer->stat.instance == v->stat.instance &&
           answer->stat.generation == v->stat.content_generation &&
           answer->stat.checksum == v->stat.checksum &&
           (answer->content_size == 0 ||
            bytes_equal(bytes_of(answer->content, answer->content_size), v->content));
}

/* Returns whether the answer matches a version with index `from` or later, and records that the
 * client has seen that version. */
static bool find_version(const struct op *op, const struct lockd_answer *answer, uint32_t from)
{
    struct node *n = op->node;
    uint32_t *known = &n->known[op->user->index];
    for (uint32_t i = from; i < n->versions_count; i++) {
        if (!n->versions[i].intermediate && matches(&n->versions[i], answer)) {
            *known = i > *known ? i : *known;
            return true;
        }
    }
    return false;
}

void answers_check_read(struct op *op, const struct lockd_answer *answer)
{
    if (answer->rc != LOCKD_OK && answer->rc != LOCKD_E_NO_NODE) {
        return;
    }
    sometimes_if(!op->sequential && node_now(op->node)->at_us > op->begun_us &&
                     op->node->versions_count > 1 &&
                     first_during(op, op->node) == op->node->versions_count - 1,
                 read_waits_for_twophase);
    sometimes_if(op->sequential && node_now(op->node)->superseded_us != 0, read_before_twophase);
    sometimes_if(answer->cached && cells_map(op->user->group) != NULL, cached_in_group);
    /* The loss of a cell may have destroyed the client's own write. */
    if (op->known > 0 && op->node->lost_write) {
        op->known--;
    }
    if (!find_version(op, answer, op->sequential ? op->known : first_during(op, op->node))) {
        op_fail(op, "read",
                op->sequential ? "returns an older version than the client had received"
                               : "returns no version that was current during the call");
    }
}

static bool had_other(const struct op *op)
{
    const struct node *n = op->node;
    bool found = false;
    for (uint32_t i = first_during(op, n); i < n->versions_count; i++) {
        const struct lease_stat *stat = &n->versions[i].stat;
        found |= op->if_generation != LEASE_ANY && stat->content_generation != op->if_generation;
        found |= op->if_instance != LEASE_ANY && stat->instance != op->if_instance;
    }
    return found;
}

static bool lacked_parent(const struct op *op)
{
    const char *slash = strrchr(op->node->path, '/');
    return slash != NULL &&
           existed(op,
                   ledger_node(op->user->group,
                               bytes_of(op->node->path, (size_t)(slash - op->node->path))),
                   /* exists= */ false);
}

void answers_check_write(struct op *op, const struct lockd_answer *answer)
{
    const enum lockd_rc rc = answer->rc;
    if (rc == LOCKD_OK && !find_version(op, answer, first_during(op, op->node))) {
        op_fail(op, "read", "returns a version that it hasn't made");
    }
    if (((rc == LOCKD_E_CONFLICT || rc == LOCKD_E_STALE) && !had_other(op)) ||
        (rc == LOCKD_E_NO_NODE && !had_other(op) && !lacked_parent(op)) ||
        (rc == LOCKD_E_EXISTS && !existed(op, op->node, /* exists= */ true)) ||
        (rc == LOCKD_E_NOT_HELD && op->guard != NULL &&
         node_stayed_held(op->guard, op->token, op->begun_us))) {
        op_fail(op, "read", "is refused for a reason that was never true during the call");
    }
}

void answers_check_delete(struct op *op, const struct lockd_answer *answer)
{
    const bool was_missing = existed(op, op->node, /* exists= */ false);
    if ((answer->rc == LOCKD_E_NO_NODE && !was_missing) ||
        (answer->rc == LOCKD_OK &&
         !(was_missing && existed(op, op->node, /* exists= */ true)))) {
        op_fail(op, "read", "has an outcome that contradicts the node's versions");
    }
}

void answers_check_root(struct op *op, const struct lockd_answer *answer)
{
    struct group *g = op->user->group;
    if (answer->rc != LOCKD_OK) {
        return;
    }
    for (size_t i = 1; i < answer->entries_count; i++) {
        if (strcmp(answer->entries[i - 1].name, answer->entries[i].name) >= 0) {
            op_fail(op, "list", "has a name twice, or out of order");
        }
    }
    for (const struct top *t = g->ledger->tops; t < g->ledger->tops + TOPS; t++) {
        bool listed = false;
        for (size_t i = 0; i < answer->entries_count; i++) {
            listed |= strcmp(answer->entries[i].name, t->name) == 0;
        }
        sometimes_if(t->moved_us > op->begun_us, root_listed_in_move);
        if (!t->in_doubt && !existed(op, t->nodes[0], listed)) {
            char text[64];
            snprintf(text, sizeof text, "%s `%s'", listed ? "has the missing" : "lacks",
                     t->name);
            op_fail(op, "list", text);
        }
    }
}

static void check_cache(const struct user *u, struct lockd_session *session,
                        const struct node *n)
{
    char name[NAME_SIZE];
    const struct wire_request request = {.method = OP_NODE_STAT,
                                         .name = user_name(u, n, name),
                                         .cache = true,
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY};
    struct lockd_answer *answer;
    if (!engine_cached(session, &request, &answer)) {
        return;
    }
    if (engine_cache_until_ms(session) > user_now_ms(u) &&
        (node_now(n)->superseded_us != 0 || !matches(node_now(n), answer) ||
         answer->stat.ephemeral != node_now(n)->stat.ephemeral)) {
        world_fail(&u->group->world, "cache", "client %u would answer with an old `%s'",
                   u->index, n->path);
    }
    lockd_answer_free(answer);
}

void answers_check_caches(struct group *g, const struct node *n)
{
    for (const struct user *u = g->users->all; u < g->users->all + g->plan.users; u++) {
        for (const struct seat *s = u->seats; s < u->seats + USER_SEATS; s++) {
            if (s->session != NULL && s->caches && !u->clock.frozen) {
                check_cache(u, s->session, n);
            }
        }
    }
}
