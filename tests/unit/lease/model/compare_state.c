/* SPDX-License-Identifier: Apache-2.0
 *
 * compare_state.c -- compares the answers of the state machine's queries with the model.
 */
#include "tests/unit/lease/model/run.h"

void compare_stat(const struct run *run, const struct lease_stat *stat,
                  const struct lease_stat *expected, struct bytes path)
{
    const char *difference = history_stat_difference(stat, expected);
    if (difference != NULL) {
        print_error("The metadata differ in: %s\n", difference);
    }
    EXPECT(run, difference == NULL, path);
}

/* ------------------------------------------------------------------- nodes */

static void compare_node(const struct run *run, const struct model_node *node)
{
    const struct lease_stat expected = model_stat(&run->m, node);
    const struct bytes path = node->path;
    struct lease_stat stat;
    struct lease_more more;
    struct bytes content, acl[LEASE_RIGHTS];
    EXPECT(run, lease_get(run->l, path, &stat, &content) == LEASE_OK, path);
    compare_stat(run, &stat, &expected, path);
    EXPECT(run, bytes_equal(content, node->content), path);
    EXPECT(run, lease_get_more(run->l, path, &more) == LEASE_OK, path);
    EXPECT(run, bytes_equal(more.owner, node->owner) && more.ttl_ms == node->ttl_ms, path);
    EXPECT(run, lease_acl(run->l, path, acl) == LEASE_OK, path);
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        EXPECT(run, bytes_equal(acl[right], node->acl[right]), path);
    }
}

static void compare_missing(const struct run *run, struct bytes path)
{
    const enum lease_rc expected = model_explain_missing(&run->m, path);
    struct lease_stat stat;
    struct lease_claim claim;
    struct bytes content, acl[LEASE_RIGHTS];
    uint32_t count;
    bool more;
    EXPECT(run, lease_get(run->l, path, &stat, &content) == expected, path);
    EXPECT(run, lease_acl(run->l, path, acl) == expected, path);
    EXPECT(run, lease_claims(run->l, path, 0, 1, &claim, &count, &more) == expected, path);
}

void compare_nodes(const struct run *run)
{
    const struct model *m = &run->m;
    const struct lease_counts counts = lease_counts(run->l);
    EXPECT(run, counts.nodes == m->count, text(""));
    EXPECT(run, counts.content_bytes == model_content_bytes(m), text(""));
    EXPECT(run, lease_clock_ms(run->l) == m->clock_ms, text(""));
    for (uint32_t i = 0; i < m->count; i++) {
        compare_node(run, &m->nodes[i]);
    }
    for (uint32_t i = 0; i < run->paths_count; i++) {
        if (model_find(m, text(run->workload->paths[i])) == NULL) {
            compare_missing(run, text(run->workload->paths[i]));
        }
    }
}

void compare_rights(const struct run *run)
{
    for (uint32_t i = 0; i < run->paths_count; i++) {
        const struct bytes path = text(run->workload->paths[i]);
        for (uint32_t client = 0; client < run->clients_count; client++) {
            const struct bytes principal = text(run->workload->principals[client]);
            for (enum lease_right right = 0; right < (enum lease_right)LEASE_RIGHTS; right++) {
                const enum lease_rc rc = lease_check_right(run->l, path, principal, right);
                EXPECT(run, (rc == LEASE_OK) == model_may(&run->m, path, principal, right), path);
            }
        }
    }
}

/* ------------------------------------------------------------------- lists */

/* The directory's next child after `node`, which may be the directory; NULL: there is none. */
static const struct model_node *next_child(const struct model *m, struct bytes directory,
                                           const struct model_node *node)
{
    while (++node < m->nodes + m->count) {
        if (bytes_equal(model_parent_path(node->path), directory)) {
            return node;
        }
    }
    return NULL;
}

/* Pages of random sizes must add up to all children, in order. */
static void compare_list(struct run *run, const struct model_node *directory,
                         struct bytes principal)
{
    const struct model *m = &run->m;
    const struct bytes path = directory->path;
    const size_t prefix = path.size + (path.size > 0);
    const struct model_node *node = next_child(m, path, directory);
    struct bytes name = text("");
    for (bool more = true; more;) {
        struct lease_child page[4];
        const uint32_t limit = 1 + (uint32_t)below(run, COUNT(page));
        uint32_t count = 0;
        EXPECT(run,
               lease_list(run->l, path, name, limit, principal, page, &count, &more) == LEASE_OK,
               path);
        for (uint32_t i = 0; i < count; i++, node = next_child(m, path, node)) {
            EXPECT(run, node != NULL, path);
            const bool denied = !model_may(m, node->path, principal, LEASE_READ);
            const struct lease_stat expected =
                denied ? (struct lease_stat){.kind = node->kind} : model_stat(m, node);
            name = bytes_of(node->path.data + prefix, node->path.size - prefix);
            EXPECT(run, bytes_equal(page[i].name, name) && page[i].denied == denied, node->path);
            compare_stat(run, &page[i].stat, &expected, node->path);
        }
        EXPECT(run, more == (node != NULL) && (more ? count == limit : count <= limit), path);
    }
}

void compare_lists(struct run *run)
{
    const struct bytes principal = text(any_principal(run));
    for (uint32_t i = 0; i < run->m.count; i++) {
        if (run->m.nodes[i].kind == LEASE_DIRECTORY) {
            compare_list(run, &run->m.nodes[i], principal);
        }
    }
}

/* ------------------------------------------------------------------- locks */

/* A token is valid in the mode of a holder that has it. */
static void compare_token(const struct run *run, const struct model_node *node, uint64_t token)
{
    for (enum lease_mode mode = LEASE_EXCLUSIVE; token != 0 && mode <= LEASE_SHARED; mode++) {
        const struct lease_guard guard = {.path = node->path, .token = token, .mode = mode};
        const bool holds = model_guard_holds(&run->m, &guard, /* session= */ 0);
        EXPECT(run,
               lease_check_token(run->l, node->path, mode, token) ==
                   (holds ? LEASE_OK : LEASE_NOT_HELD),
               node->path);
    }
}

static void compare_claim(const struct run *run, const struct lease_claim *c,
                          const struct model_claim *x, struct bytes path)
{
    const bool waits = !x->held && !x->delayed;
    EXPECT(run, c->number == x->number && c->held == x->held && c->delayed == x->delayed, path);
    EXPECT(run, c->session == x->session && c->handle == x->handle, path);
    EXPECT(run, c->request == x->request && bytes_equal(c->label, text("label")), path);
    EXPECT(run, c->mode == x->mode && c->places == x->places, path);
    EXPECT(run, c->token == (waits ? 0 : model_token(&run->m, x)), path);
    EXPECT(run, c->delay_ms == (waits ? 0 : x->delay_ms), path);
}

/* Holders come first, then delayed claims, then waiters. */
static void compare_lock(const struct run *run, const struct model_node *node)
{
    const struct model *m = &run->m;
    const struct bytes path = node->path;
    struct lease_claim claims[CLAIMS_MAX];
    uint32_t count = 0, seen = 0, places = 0;
    bool more = true;
    EXPECT(run, lease_claims(run->l, path, 0, CLAIMS_MAX, claims, &count, &more) == LEASE_OK, path);
    for (int part = 0; part < 3; part++) {
        for (uint32_t i = 0; i < m->claims_count; i++) {
            const struct model_claim *x = &m->claims[i];
            if (x->instance == node->instance && part == (x->held ? 0 : x->delayed ? 1 : 2)) {
                EXPECT(run, seen < count, path);
                compare_claim(run, &claims[seen++], x, path);
                compare_token(run, node, model_token(m, x));
                places = x->places;
            }
        }
    }
    EXPECT(run, seen == count && !more, path);
    EXPECT(run, lease_places(run->l, path) == places, path);
    compare_token(run, node, node->token);
    compare_token(run, node, node->token + 1);
}

void compare_locks(const struct run *run)
{
    const struct model *m = &run->m;
    const struct lease_counts counts = lease_counts(run->l);
    EXPECT(run, counts.held + counts.delayed + counts.waiting == m->claims_count, text(""));
    EXPECT(run, counts.opens == m->opens_count, text(""));
    EXPECT(run, counts.sessions == model_counted_sessions(m), text(""));
    for (uint32_t i = 0; m->claims_made > 0 && i < m->count; i++) {
        compare_lock(run, &m->nodes[i]);
    }
}
