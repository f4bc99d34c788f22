/* SPDX-License-Identifier: Apache-2.0
 *
 * model_open.c -- openers of ephemeral nodes.
 */
#include "tools/check/model.h"

bool model_is_open(const struct model *m, uint64_t instance)
{
    for (uint32_t i = 0; i < m->opens_count; i++) {
        if (m->opens[i].instance == instance && !m->opens[i].closed) {
            return true;
        }
    }
    return false;
}

/* Returns the index of the opener; `opens_count`: there is none. */
static uint32_t find_opener(const struct model *m, uint64_t instance, uint64_t session,
                            uint64_t handle)
{
    uint32_t i = 0;
    while (i < m->opens_count &&
           (m->opens[i].instance != instance || m->opens[i].session != session ||
            m->opens[i].handle != handle)) {
        i++;
    }
    return i;
}

static bool has_open(const struct model *m, uint64_t instance, const struct lease_command *c)
{
    const uint32_t index = find_opener(m, instance, c->session, c->handle);
    return index < m->opens_count && !m->opens[index].closed;
}

static void remove_opener(struct model *m, uint32_t index)
{
    m->opens_count--;
    memmove(&m->opens[index], &m->opens[index + 1],
            (m->opens_count - index) * sizeof *m->opens);
}

static void add_opener(struct model_step *step, uint64_t instance)
{
    struct model *m = step->m;
    const struct lease_command *c = step->command;
    const uint32_t closed = find_opener(m, instance, c->session, c->handle);
    if (closed < m->opens_count) {
        remove_opener(m, closed);
    }
    m->opens = alloc_grow(m->opens, m->opens_count, &m->opens_capacity, sizeof *m->opens);
    m->opens[m->opens_count++] =
        (struct model_open){.instance = instance, .session = c->session, .handle = c->handle};
}

/* ------------------------------------------------------------------ commands */

static enum lease_rc open_missing(struct model_step *step)
{
    const struct model *m = step->m;
    const struct lease_command *c = step->command;
    if (c->if_instance != LEASE_ANY && c->if_instance != 0) {
        return LEASE_STALE_INSTANCE;
    }
    if (c->kind == 0) {
        return LEASE_NO_NODE;
    }
    const struct bytes content = c->kind == LEASE_FILE ? c->content : bytes_of(NULL, 0);
    const enum lease_rc rc = model_allow_new(step, c->path, content.size);
    if (rc != LEASE_OK) {
        return rc;
    }
    if (c->ephemeral && m->opens_count >= m->limits.opens) {
        return LEASE_LIMIT;
    }
    model_make_parents(step, c->path, /* implicit= */ false);
    const struct model_node *node =
        model_make_node(step, c->path, c->kind, content, c->ephemeral);
    if (node->ephemeral) {
        add_opener(step, node->instance);
    }
    return LEASE_OK;
}

static enum lease_rc check_open(const struct lease_command *c, const struct model_node *node)
{
    if (c->if_instance == 0) {
        return LEASE_EXISTS;
    }
    if (model_is_other(node, c->if_instance)) {
        return LEASE_STALE_INSTANCE;
    }
    if (c->kind != 0 && c->kind != node->kind) {
        return c->kind == LEASE_FILE ? LEASE_NOT_A_FILE : LEASE_NOT_A_DIRECTORY;
    }
    return LEASE_OK;
}

/* Writes an ephemeral file, and takes it over from all its openers. */
static enum lease_rc replace(struct model_step *step, struct model_node *node)
{
    struct model *m = step->m;
    const struct lease_command *c = step->command;
    if (!node->ephemeral) {
        return LEASE_EXISTS;
    }
    if (model_claimed_by_others(m, node->instance, c->session)) {
        return LEASE_LOCKED;
    }
    enum lease_rc rc = model_allow_growth(m, node, c->content.size);
    if (rc == LEASE_OK && !model_is_open(m, node->instance) && m->opens_count >= m->limits.opens) {
        rc = LEASE_LIMIT;
    }
    rc = rc == LEASE_OK ? model_write(step, node, c->content) : rc;
    if (rc == LEASE_OK) {
        model_close_node(m, node->instance);
        add_opener(step, node->instance);
    }
    return rc;
}

static enum lease_rc open_node(struct model_step *step)
{
    struct model *m = step->m;
    const struct lease_command *c = step->command;
    const enum lease_rc parents = model_check_way(step, c->path);
    if (parents != LEASE_OK) {
        const bool pinned = c->if_instance != LEASE_ANY && c->if_instance != 0;
        return pinned                                       ? LEASE_STALE_INSTANCE
               : parents == LEASE_NO_PARENT && c->kind == 0 ? LEASE_NO_NODE
                                                            : parents;
    }
    struct model_node *node = model_find(m, c->path);
    if (node == NULL) {
        return open_missing(step);
    }
    const enum lease_rc rc = check_open(c, node);
    if (rc == LEASE_OK && c->replace) {
        return replace(step, node);
    }
    if (rc == LEASE_OK && c->kind == LEASE_DIRECTORY && !c->ephemeral) {
        model_make_permanent(m, node);
    }
    if (rc != LEASE_OK || !node->ephemeral || has_open(m, node->instance, c)) {
        return rc;
    }
    if (m->opens_count >= m->limits.opens) {
        return LEASE_LIMIT;
    }
    add_opener(step, node->instance);
    return LEASE_OK;
}

enum lease_rc model_open(struct model_step *step, struct model_outcome *outcome)
{
    const struct model *m = step->m;
    const uint64_t instances = m->instances;
    const enum lease_rc rc = open_node(step);
    if (rc == LEASE_OK) {
        outcome->stat = model_stat(m, model_find(m, step->command->path));
        outcome->created = m->instances > instances;
    }
    return rc;
}

enum lease_rc model_close(struct model_step *step)
{
    struct model *m = step->m;
    const struct lease_command *c = step->command;
    if (has_open(m, c->if_instance, c)) {
        remove_opener(m, find_opener(m, c->if_instance, c->session, c->handle));
        model_remove_unused(step, c->if_instance);
    }
    return LEASE_OK;
}

/* ------------------------------------------------- end of a node or a session */

void model_close_node(struct model *m, uint64_t instance)
{
    uint32_t removed = 0;
    for (uint32_t i = m->opens_count; i > 0; i--) {
        struct model_open *open = &m->opens[i - 1];
        if (open->instance != instance || open->closed) {
            continue;
        }
        open->closed = true;
        if (removed == 0 || model_has_steps(m)) {
            m->steps += removed++ > 0;
            remove_opener(m, i - 1);
        }
    }
}

/* By instance, and the newest of a node first. */
void model_remove_closed_openers(struct model *m)
{
    for (; model_has_steps(m); m->steps++) {
        uint32_t next = m->opens_count;
        for (uint32_t i = 0; i < m->opens_count; i++) {
            if (m->opens[i].closed &&
                (next == m->opens_count || m->opens[i].instance <= m->opens[next].instance)) {
                next = i;
            }
        }
        if (next == m->opens_count) {
            return;
        }
        remove_opener(m, next);
    }
}

/* The session's first opener by instance and handle; `opens_count`: it has none. */
static uint32_t first_opener(const struct model *m, uint64_t session)
{
    uint32_t first = m->opens_count;
    for (uint32_t i = 0; i < m->opens_count; i++) {
        const struct model_open *open = &m->opens[i];
        const struct model_open *other = &m->opens[first];
        if (open->session == session &&
            (first == m->opens_count || open->instance < other->instance ||
             (open->instance == other->instance && open->handle < other->handle))) {
            first = i;
        }
    }
    return first;
}

void model_close_session(struct model_step *step, uint64_t session)
{
    struct model *m = step->m;
    for (uint32_t i; (i = first_opener(m, session)) < m->opens_count && model_has_steps(m);) {
        const uint64_t instance = m->opens[i].instance;
        const uint32_t nodes = m->count;
        remove_opener(m, i);
        model_remove_unused(step, instance);
        m->steps += 1 + nodes - m->count;
    }
}
