/* SPDX-License-Identifier: Apache-2.0
 *
 * model_quota.c -- limits, quotas, files that expire, and the cell's clock.
 *
 * Nothing is counted in advance. Every check looks at all nodes.
 */
#include "tools/check/model.h"

/* -------------------------------------------------------------------- quotas */

struct bytes model_owner(const struct model_step *step)
{
    return step->m->version >= LEASE_VERSION_TRANSACTIONS ? step->cause : bytes_of(NULL, 0);
}

static bool is_below(struct bytes path, struct bytes directory)
{
    return directory.size == 0
               ? path.size > 0
               : path.size > directory.size && path.data[directory.size] == '/' &&
                     memcmp(path.data, directory.data, directory.size) == 0;
}

/* Whether the quota counts a node with this path and owner, which needn't exist yet. */
static bool counts(const struct model *m, const struct model_quota *quota, struct bytes path,
                   struct bytes owner)
{
    return quota->instance == 0 ? bytes_equal(owner, quota->principal)
                                : is_below(path, model_find_instance(m, quota->instance)->path);
}

struct model_usage model_usage(const struct model *m, const struct model_quota *quota)
{
    struct model_usage usage = {0};
    for (uint32_t i = 0; i < m->count; i++) {
        if (counts(m, quota, m->nodes[i].path, m->nodes[i].owner)) {
            usage.nodes++;
            usage.bytes += m->nodes[i].content.size;
        }
    }
    return usage;
}

uint64_t model_content_bytes(const struct model *m)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < m->count; i++) {
        bytes += m->nodes[i].content.size;
    }
    return bytes;
}

/* If several quotas refuse a command, the one with the highest rank is reported: that of the
 * owner, or else that of the nearest directory. */
static size_t rank(const struct model *m, const struct model_quota *quota)
{
    return quota->instance == 0 ? SIZE_MAX : model_find_instance(m, quota->instance)->path.size;
}

/* What doesn't grow is allowed, even if a quota is exceeded because it was lowered. */
static enum lease_rc allow_more(struct model *m, struct bytes path, struct bytes owner,
                                uint64_t nodes, uint64_t bytes)
{
    if ((nodes > 0 && m->count + nodes > m->limits.nodes) ||
        (bytes > 0 && model_content_bytes(m) + bytes > m->limits.content_bytes)) {
        return LEASE_LIMIT;
    }
    enum lease_rc rc = LEASE_OK;
    for (uint32_t i = 0; i < m->quotas_count; i++) {
        const struct model_quota *quota = &m->quotas[i];
        if (counts(m, quota, path, owner) &&
            (rc == LEASE_OK || rank(m, quota) > rank(m, &m->refusing))) {
            const struct model_usage usage = model_usage(m, quota);
            if ((nodes > 0 && usage.nodes + nodes > quota->nodes) ||
                (bytes > 0 && usage.bytes + bytes > quota->bytes)) {
                m->refusing = *quota;
                rc = LEASE_QUOTA;
            }
        }
    }
    return rc;
}

enum lease_rc model_allow_new(const struct model_step *step, struct bytes path, uint64_t bytes)
{
    const uint64_t nodes = 1 + model_missing_parents(step->m, path);
    return allow_more(step->m, path, model_owner(step), nodes, bytes);
}

enum lease_rc model_allow_growth(struct model *m, const struct model_node *node, uint64_t new_size)
{
    const uint64_t size = node->content.size;
    return allow_more(m, node->path, node->owner, /* nodes= */ 0,
                      new_size > size ? new_size - size : 0);
}

static void drop_quota(struct model *m, uint32_t index)
{
    m->quotas[index] = m->quotas[--m->quotas_count];
}

/* Of a directory. */
void model_remove_quota(struct model *m, uint64_t instance)
{
    for (uint32_t i = 0; i < m->quotas_count; i++) {
        if (m->quotas[i].instance == instance) {
            drop_quota(m, i);
            return;
        }
    }
}

/* A new quota takes a number from the counter of instances. */
static void replace_quota(struct model *m, const struct model_quota *quota)
{
    const bool limits = quota->nodes != LEASE_QUOTA_NONE || quota->bytes != LEASE_QUOTA_NONE;
    uint32_t i = 0;
    while (i < m->quotas_count && (m->quotas[i].instance != quota->instance ||
                                   !bytes_equal(m->quotas[i].principal, quota->principal))) {
        i++;
    }
    if (!limits) {
        if (i < m->quotas_count) {
            drop_quota(m, i);
        }
        return;
    }
    if (i == m->quotas_count) {
        m->quotas =
            alloc_grow(m->quotas, m->quotas_count, &m->quotas_capacity, sizeof *m->quotas);
        m->quotas_count++;
        m->instances++;
    }
    m->quotas[i] = *quota;
}

enum lease_rc model_set_quota(struct model_step *step)
{
    struct model *m = step->m;
    const struct lease_command *c = step->command;
    struct model_quota quota = {.nodes = c->quota_nodes, .bytes = c->quota_bytes};
    if (c->owner.data != NULL) {
        quota.principal = c->owner;
    } else {
        struct model_node *node = model_find(m, c->path);
        if (node == NULL) {
            return model_explain_missing(m, c->path);
        }
        if (node->kind != LEASE_DIRECTORY) {
            return LEASE_NOT_A_DIRECTORY;
        }
        quota.instance = node->instance;
        if (quota.nodes != LEASE_QUOTA_NONE || quota.bytes != LEASE_QUOTA_NONE) {
            model_make_permanent(m, node);
        }
    }
    replace_quota(m, &quota);
    return LEASE_OK;
}

/* --------------------------------------------------------- files that expire */

void model_renew(struct model_node *node, uint64_t ttl_ms)
{
    if (ttl_ms != 0) {
        node->ttl_ms = ttl_ms == LEASE_TTL_NONE ? 0 : ttl_ms;
    }
    node->expired = false;
}

/* The command names the write since which the time has passed. */
enum lease_rc model_node_old(struct model_step *step)
{
    const struct lease_command *c = step->command;
    struct model_node *node = model_find_instance(step->m, c->node_old.instance);
    if (node != NULL && node->ttl_ms != 0 && node->content_generation == c->node_old.generation) {
        node->expired = true;
        model_remove_unused(step, c->node_old.instance);
    }
    return LEASE_OK;
}

/* The clock never goes back, and each command advances it by a limited time. */
enum lease_rc model_advance_clock(struct model *m, uint64_t clock_ms)
{
    if (clock_ms <= m->clock_ms || clock_ms > m->clock_ms + LEASE_CLOCK_STEP_MS) {
        return LEASE_CONFLICT;
    }
    m->clock_ms = clock_ms;
    return LEASE_OK;
}
