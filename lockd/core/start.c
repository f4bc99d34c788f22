/* SPDX-License-Identifier: Apache-2.0
 *
 * start.c -- allocates a service and restores it from the store.
 *
 * The queues for requests are allocated once, at their full size.  Most operating systems spend
 * memory on a page only when it is first written, so unused queues cost nothing.
 */
#include "lockd/core/access/access.h"
#include "lockd/core/access/budgets.h"
#include "lockd/core/access/credentials.h"
#include "lockd/core/access/first_admin.h"
#include "lockd/core/apply.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/resumption.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/commands/backlog.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/commands/due.h"
#include "lockd/core/commands/stretch.h"
#include "lockd/core/extensions.h"
#include "lockd/core/replica/members.h"
#include "lockd/core/replica/orphan.h"
#include "lockd/core/replica/pace.h"
#include "lockd/core/replica/snapshots.h"
#include "lockd/core/replica/tables.h"
#include "lockd/core/reports/overview.h"
#include "lockd/core/requests/encode.h"
#include "lockd/core/requests/read_levels.h"
#include "lockd/core/requests/reads.h"
#include "lockd/core/sessions/locks.h"
#include "lockd/core/sessions/ownership.h"
#include "lockd/core/sessions/sessions.h"
#include "lockd/core/sessions/waiting.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/pure.h"

/* -------------------------------------------------------------- allocation */

/* In the order in which service_new() creates them. */
static void (*const inits[])(struct service *s) = {
    access_init,  commands_init,  read_queue_init,  reads_init,    levels_init,
    locks_init,   stretch_init,   due_init,         sessions_init, waiting_init,
    members_init, snapshots_init, tables_init,      watchers_init, caches_init,
    budgets_init, ownership_init, credentials_init, overview_init, backlog_init,
    pace_init,    orphan_init,    extensions_init,
};

struct service *service_new(const struct service_config *config,
                            const struct lease_allocator *allocator)
{
    assert(config->queue_commands_max > 0 && config->reads_max > 0);
    assert(config->paxos.value_max <= PAXOS_VALUE_MAX);
    assert(memchr(config->cell, '\0', sizeof config->cell) != NULL);

    struct service *s = allocator->allocate(allocator->context, sizeof *s);
    if (s == NULL) {
        allocator->exhausted(allocator->context);
    }
    memset(s, 0, sizeof *s);
    s->config = *config;
    s->config.paxos.terms = first_admin_terms(config);
    s->config.turn_work = config->turn_work != 0 ? config->turn_work : SERVICE_TURN_WORK;
    s->allocator = *allocator;
    s->now_ms = config->paxos.now_ms;
    s->heard_ms = UINT64_MAX;
    s->batch_bytes = config->paxos.value_max < SERVICE_BATCH_BYTES ? config->paxos.value_max
                                                                   : SERVICE_BATCH_BYTES;
    s->replies =
        table_grow(s, NULL, 0, &s->replies_capacity, REPLIES_FIRST, sizeof *s->replies);
    for (size_t i = 0; i < sizeof inits / sizeof inits[0]; i++) {
        inits[i](s);
    }
    s->state = lease_new(allocator, &config->limits);
    s->paxos_block = table_new(s, paxos_size(&config->paxos), 1);
    return s;
}

void service_free(struct service *s)
{
    if (s == NULL) {
        return;
    }
    extensions_free(s);
    orphan_free(s);
    budgets_free(s);
    backlog_free(s);
    encode_free(s);
    overview_free(s);
    credentials_free(s);
    ownership_free(s);
    caches_free(s);
    levels_free(s);
    snapshots_free(s);
    access_free(s);
    table_free(s, s->paxos_block, paxos_size(&s->config.paxos), 1);
    if (s->keeper != NULL) {
        keeper_free(s->keeper);
    }
    lease_free(s->state);
    waiting_free(s);
    watchers_free(s);
    commands_free(s);
    reads_free(s);
    locks_free(s);
    stretch_free(s);
    sessions_free(s);
    due_free(s);
    members_free(s);
    tables_free(s);
    pace_free(s);
    read_queue_free(s);
    resumption_free(s);
    replies_free(s);
    s->allocator.release(s->allocator.context, s, sizeof *s);
}

/* ----------------------------------------------------------------- restore */

bool service_load_row(struct service *s, const struct lease_row *row)
{
    assert(s->paxos == NULL);
    return lease_row_load(s->state, row);
}

bool service_loaded(struct service *s, uint64_t applied_slot, uint32_t applied_position,
                    uint64_t digest)
{
    assert(s->paxos == NULL);
    if (!lease_loaded(s->state, applied_slot, applied_position, digest)) {
        return false;
    }
    tables_loaded(s, applied_slot);
    extensions_loaded(s);
    return true;
}

bool service_replay(struct service *s, const struct paxos_entry *entry)
{
    assert(s->paxos == NULL);
    return entry->slot == lease_position(s->state).slot + 1 && entry_apply(s, entry);
}

bool service_start(struct service *s, const struct paxos_restored *restored)
{
    assert(s->paxos == NULL);
    if (restored->chosen != lease_position(s->state).slot && !restored->hard.stateless) {
        return false;
    }
    s->stateless = restored->hard.stateless;
    s->cell_id = restored->hard.cell;
    tables_started(s, &restored->hard.members);
    first_admin_refresh(s);
    s->keeper = keeper_new(&s->allocator, restored->hard.members.settings.drift_ppm);
    keeper_load_delays(s->keeper, s->state, s->now_ms);
    return paxos_init(s->paxos_block, &s->config.paxos, restored, &s->paxos) == PAXOS_OK;
}
