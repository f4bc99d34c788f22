/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks of files that expire: none does before its time, and each does in the end.
 */
#include <inttypes.h>

#include "tests/sim/checks/audit_internal.h"
#include "tests/sim/world/sometimes.h"

enum { ROUNDED_US = 2000 }; /* The master's clock counts milliseconds. */

static struct audit_write *find_write(const struct audit *a, uint64_t instance)
{
    for (uint32_t i = a->writes_count; i > 0; i--) {
        if (a->writes[i - 1].instance == instance) {
            return &a->writes[i - 1];
        }
    }
    return NULL;
}

void audit_file_written(struct world *w, const struct lease_event *event)
{
    struct audit *a = w->audit;
    const struct model_node *node = model_find_instance(&a->model, event->instance);
    if (node == NULL || node->ttl_ms == 0) {
        return;
    }
    struct audit_write *write = find_write(a, event->instance);
    if (write == NULL) {
        a->writes =
            alloc_grow(a->writes, a->writes_count, &a->writes_capacity, sizeof *a->writes);
        write = &a->writes[a->writes_count++];
    }
    *write = (struct audit_write){.instance = event->instance,
                                  .generation = event->generation,
                                  .at_us = w->now_us,
                                  .masters = a->masters};
}

/* Checks a command that expires a file.  The command has no effect if the file has a newer
 * write, which may not have been applied yet. */
void audit_expiry_of_file(struct world *w, const struct lease_command *c)
{
    const struct audit *a = w->audit;
    const struct model_node *node = model_find_instance(&a->model, c->node_old.instance);
    const struct audit_write *write = find_write(a, c->node_old.instance);
    if (node == NULL || node->ttl_ms == 0 || write == NULL || node->expired ||
        write->generation != c->node_old.generation) {
        return;
    }
    const uint64_t passed_us = w->now_us - write->at_us;
    const uint64_t ttl_us = node->ttl_ms * WORLD_MS;
    if (audit_timely(w) &&
        passed_us + ttl_us / 1000000 * PLAN_DRIFT_PPM + ROUNDED_US < ttl_us) {
        world_fail(w, "timer",
                   "%.*s may live for %" PRIu64
                   " ms without a write, and expires after %" PRIu64 " us",
                   (int)node->path.size, (const char *)node->path.data, node->ttl_ms,
                   passed_us);
    }
    sometimes_if(a->masters > write->masters, file_expires_after_failover);
    sometimes_if(a->masters > write->masters &&
                     w->now_us - a->master_since_us < ttl_us / 10 * 9,
                 timer_continues);
}

bool audit_files_expired(const struct world *w)
{
    const struct model *m = &w->audit->model;
    bool none = true;
    for (uint32_t i = 0; i < m->count; i++) {
        none &= m->nodes[i].ttl_ms == 0;
    }
    return none;
}
