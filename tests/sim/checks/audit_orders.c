/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that ephemeral nodes don't outlive their use, and notes the rare situations of ephemeral
 * locks, `parents` and `replace`.
 */
#include <inttypes.h>

#include "tests/sim/agents/agents.h"
#include "tests/sim/checks/audit_internal.h"
#include "tests/sim/world/sometimes.h"

static bool is_untouched(struct bytes path)
{
    return lease_is_at_or_below(path, bytes_of(AGENTS_UNTOUCHED, strlen(AGENTS_UNTOUCHED)));
}

static bool is_claimed(const struct lease_state *l, struct bytes path)
{
    struct lease_claim claim;
    uint32_t count = 0;
    bool more = false;
    return lease_claims(l, path, /* skip= */ 0, 1, &claim, &count, &more) == LEASE_OK && count > 0;
}

/* A directory becomes permanent without an event, so history doesn't show it.  The other two
 * rules don't depend on the model's decisions.  They also show an option that was lost between
 * the client and the log. */
void audit_compare_ephemeral(struct world *w, const struct lease_state *l,
                             const struct model_node *node)
{
    struct lease_stat stat = {0};
    struct bytes content;
    (void)lease_get(l, node->path, &stat, &content);
    const char *wrong = NULL;
    if (stat.ephemeral != node->ephemeral) {
        wrong = "differs from the model in whether it is ephemeral";
    } else if (!stat.ephemeral && is_untouched(node->path)) {
        wrong = "is permanent, but only ephemeral locks were acquired there";
    } else if (stat.ephemeral && stat.children == 0 && !is_claimed(l, node->path) &&
               !model_is_open(&w->audit->model, node->instance)) {
        wrong = "is ephemeral and unused";
    }
    if (wrong != NULL) {
        world_fail(w, "ephemeral", "after slot %" PRIu64 " %.*s %s", w->audit->last,
                   (int)node->path.size, (const char *)node->path.data, wrong);
    }
}

/* ------------------------------------------------------------------ situations */

struct audit_before audit_orders_before(const struct model *m)
{
    return (struct audit_before){
        .events = m->events_count, .opens = m->opens_count, .made_permanent = m->made_permanent};
}

static void note_locks(const struct lease_command *c, const struct lease_event *e)
{
    const bool deleted = e->change == LEASE_DELETED && e->parent == 1 && is_untouched(e->path);
    sometimes_if(deleted && c->type == LEASE_CMD_RELEASE, order_released);
    sometimes_if(deleted && c->type == LEASE_CMD_SESSION_EXPIRE, order_expires);
    sometimes_if(deleted && c->type == LEASE_CMD_DELAY_OVER, order_after_delay);
    if (e->change == LEASE_GRANTED) {
        sometimes_if(is_untouched(e->path) && c->type != LEASE_CMD_ACQUIRE, order_handed_over);
        sometimes_if(c->type == LEASE_CMD_ACQUIRE && c->ephemeral && !e->ephemeral,
                     order_on_permanent);
    }
}

void audit_orders_applied(const struct model *m, const struct audit_before *before,
                          const struct lease_command *c, enum lease_rc rc)
{
    const uint32_t kept = m->made_permanent - before->made_permanent;
    uint32_t directories = 0; /* New ones without content. */
    for (uint32_t i = before->events; i < m->events_count; i++) {
        const struct lease_event *e = &m->events[i].event;
        directories += e->change == LEASE_CREATED && e->generation == 0;
        note_locks(c, e);
    }
    sometimes_if(rc == LEASE_OK && kept > 0, implicit_kept);
    sometimes_if(rc == LEASE_OK && kept > 1 && m->events_count == before->events,
                 implicit_kept_silently);
    sometimes_if(rc == LEASE_OK && kept > 0 && c->type == LEASE_CMD_TXN, implicit_kept_by_txn);
    sometimes_if(directories > 1 && c->type == LEASE_CMD_PUT, parents_made);
    sometimes_if(directories > 0 && c->type == LEASE_CMD_TXN, parents_made_by_txn);
    sometimes_if(rc == LEASE_QUOTA && model_missing_parents(m, c->path) > 0, parents_over_quota);
    sometimes_if(c->replace && rc == LEASE_OK && m->opens_count <= before->opens,
                 replace_takes_over);
    sometimes_if(c->replace && rc == LEASE_LOCKED, replace_locked);
}
