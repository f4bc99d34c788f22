/* SPDX-License-Identifier: Apache-2.0
 *
 * next_ephemeral.c -- generators for ephemeral locks, `parents` and `replace`.  In *crowded* runs,
 * many claims and openers meet on two nodes.
 */
#include "tests/unit/lease/model/run.h"

enum { HANDLES = 2, OPERATIONS_MAX = 3 };

static const char *const contents[] = {"", "", "1", "a longer content"};

/* Deletes mostly nodes that can be deleted, so that directories are often missing. */
static struct lease_command any_delete(struct run *run)
{
    struct lease_command c = delete_any(any_path(run));
    for (uint32_t i = 1; i < run->m.count; i++) {
        const struct model_node *node = &run->m.nodes[i];
        if (node->children == 0 && !node->ephemeral &&
            !lease_is_at_or_below(node->path, text("acl")) && percent(run, 60)) {
            c.path = node->path;
        }
    }
    return c;
}

/* Often of a claimed node, so that waiters lose their right. */
static struct lease_command any_acl_change(struct run *run, const char *path)
{
    const struct model *m = &run->m;
    struct lease_command c =
        set_acl(path, /* read= */ NULL, percent(run, 50) ? "x" : "", /* change= */ NULL);
    if (m->claims_count > 0 && percent(run, 50)) {
        c.path = model_find_instance(m, m->claims[below(run, m->claims_count)].instance)->path;
    }
    return c;
}

static struct lease_command any_write(struct run *run)
{
    const char *path = any_path(run);
    const uint64_t kind = below(run, 10);
    if (kind < 4) {
        return any_delete(run);
    }
    if (kind < 5) {
        return any_acl_change(run, path);
    }
    struct lease_command c = put(path, ANY(run, contents));
    c.type = kind < 8 ? LEASE_CMD_CREATE : LEASE_CMD_PUT;
    c.kind = percent(run, 50) ? LEASE_DIRECTORY : LEASE_FILE;
    c.parents = percent(run, 70);
    c.sequential = c.type == LEASE_CMD_CREATE && percent(run, 15);
    c.ttl_ms = c.kind == LEASE_FILE && percent(run, 20) ? LEASE_TTL_MS_MIN : 0;
    if (c.type == LEASE_CMD_PUT && percent(run, 20)) {
        c.if_generation = below(run, 2);
    }
    return c;
}

static struct lease_command any_txn(struct run *run)
{
    struct lease_command operations[OPERATIONS_MAX];
    const uint32_t count = 1 + (uint32_t)below(run, OPERATIONS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        operations[i] = percent(run, 20) ? get(any_path(run)) : any_write(run);
    }
    return txn(NONE, operations, count, NONE);
}

static struct lease_command any_acquire(struct run *run, bool crowded)
{
    const bool shared = percent(run, crowded ? 75 : 30);
    struct lease_command c = acquire(0, 0, crowded ? "a/b/c" : any_path(run),
                                     shared ? LEASE_SHARED : LEASE_EXCLUSIVE);
    c.wait = percent(run, 60);
    c.create = percent(run, 95);
    c.ephemeral = percent(run, 90);
    c.parents = percent(run, 90);
    c.delay_ms = percent(run, 50) ? LEASE_TTL_MS_MIN : 0;
    c.if_instance = percent(run, 3) ? run->m.instances : LEASE_ANY;
    return c;
}

static struct lease_command any_open(struct run *run, bool crowded)
{
    struct lease_command c = open_node(0, 0, crowded ? "g" : any_path(run));
    c.kind = percent(run, 15) ? 0 : percent(run, 30) ? LEASE_DIRECTORY : LEASE_FILE;
    c.ephemeral = c.kind != 0 && percent(run, 80);
    c.parents = percent(run, 40);
    c.replace = c.ephemeral && c.kind == LEASE_FILE && percent(run, crowded ? 15 : 70);
    c.content = text(c.kind == LEASE_FILE ? ANY(run, contents) : "");
    c.if_instance = percent(run, 90) ? LEASE_ANY : percent(run, 50) ? 0 : run->m.instances;
    return c;
}

static struct lease_command end_claim(struct run *run, const struct model_claim *claim)
{
    const struct model *m = &run->m;
    if (claim->delayed) {
        return delay_over(claim->instance, claim->number, run->at.epoch);
    }
    if (claim->held) {
        const struct lease_command c = at_path(model_find_instance(m, claim->instance)->path,
                                               release(0, 0, "", model_token(m, claim)));
        return run_request(run, claim->session, with_handle(claim->handle, c));
    }
    return percent(run, 50) ? run_request(run, claim->session, cancel(0, 0, claim->request))
                            : time_out(claim->session, claim->request, run->at.epoch);
}

static struct lease_command end_opener(struct run *run, const struct model_open *open)
{
    struct lease_command c = close_node(0, 0, "", open->instance);
    c.path = open->closed ? c.path : model_find_instance(&run->m, open->instance)->path;
    return run_request(run, open->session, with_handle(open->handle, c));
}

static struct lease_command expire_file(struct run *run)
{
    const struct model_node *node = &run->m.nodes[below(run, run->m.count)];
    return (struct lease_command){.type = LEASE_CMD_NODE_OLD,
                                  .node_old = {node->instance, node->content_generation},
                                  .epoch = run->at.epoch};
}

static struct lease_command next_command(struct run *run, bool crowded)
{
    const struct model *m = &run->m;
    const uint64_t client = below(run, run->clients_count), session = run->sessions[client];
    const uint64_t handle = 1 + below(run, crowded ? 2 * HANDLES : HANDLES);
    const uint64_t kind = below(run, 100);
    if (!model_session_lives(m, session)) {
        return run_open_session(run, client);
    }
    if (lease_has_leftovers(run->l) && percent(run, 25)) {
        return (struct lease_command){.type = LEASE_CMD_CLEANUP, .epoch = run->at.epoch};
    }
    if (kind < 25 || (crowded && kind >= 90)) {
        return run_request(run, session, with_handle(handle, any_acquire(run, crowded)));
    }
    if (kind < (crowded ? 45 : 37)) {
        return run_request(run, session, with_handle(handle, any_open(run, crowded)));
    }
    if (kind < 55) {
        return run_request(run, session, kind < 47 ? any_write(run) : any_txn(run));
    }
    if (kind < 57) {
        return any_quota(run, any_path(run), /* nodes_max= */ 5, /* bytes_max= */ 19);
    }
    if (kind < 61) {
        return kind < 60 ? expire_session(session, run->at.epoch)
                         : run_request(run, session, close_session(0, 0));
    }
    if (kind < 64) {
        return expire_file(run);
    }
    if (kind < 68 && m->closed_ms > 0) {
        return delay_over(/* instance= */ 0, /* number= */ 0, run->at.epoch);
    }
    if (kind < 72 && m->opens_count > 0) {
        return end_opener(run, &m->opens[below(run, m->opens_count)]);
    }
    if (kind < 87 && m->claims_count > 0) {
        return end_claim(run, &m->claims[below(run, m->claims_count)]);
    }
    return as("p", any_delete(run));
}

struct lease_command next_ephemeral_command(struct run *run)
{
    return next_command(run, /* crowded= */ false);
}

struct lease_command next_crowded_command(struct run *run)
{
    return next_command(run, /* crowded= */ true);
}
