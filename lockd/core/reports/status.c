/* SPDX-License-Identifier: Apache-2.0
 *
 * status.c -- computes the result of cell.status.
 */
#include "lease/znode/znode.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/group/gate.h"
#include "lockd/core/group/status.h"
#include "lockd/core/replica/members.h"
#include "lockd/core/replica/orphan.h"
#include "lockd/core/replica/tables.h"
#include "lockd/core/requests/read_levels.h"
#include "lockd/core/sessions/locks.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/pure.h"

static void report_state(const struct service *s, struct service_status *status)
{
    struct wire_status *r = &status->report;
    r->revision = status->position.revision;
    r->slot_applied = status->position.slot;
    r->nodes = status->counts.nodes;
    r->znodes = znode_counts(s->state).created;
    r->content_bytes = status->counts.content_bytes;
    r->memory_bytes = status->counts.memory_bytes;
    r->sessions = status->counts.sessions;
    r->locks_held = status->counts.held;
    r->locks_waiting = status->counts.waiting;
    r->locks_delayed = status->counts.delayed;
    r->opens = status->counts.opens;
    r->history_bytes = status->counts.history_bytes;
    r->history_floor = lease_history_floor(s->state);
    r->history_max = lease_history_bytes_max(s->state);
    r->stretch_ms = lease_stretch_ms(s->state);
    r->closed_ms = locks_closed_ms(s, status->now_ms);
    r->watches = watches_count(s);
    r->low_space = (s->cell_shortages & PAXOS_DISK_LOW) != 0;
    r->low_memory = (s->cell_shortages & PAXOS_MEMORY_LOW) != 0;
    tables_status(s, r);
    caches_status(s, r);
}

static void report_replication(const struct service *s, struct service_status *status)
{
    const struct paxos_status *paxos = &status->paxos;
    struct wire_status *r = &status->report;
    r->serving = paxos->serving;
    r->master = paxos->master;
    r->epoch = paxos->master != 0 ? paxos->epoch : status->position.epoch;
    r->slot_chosen = paxos->chosen;
    r->slot_last = paxos->last;
    r->stateless = paxos->stateless;
    r->receiving = paxos->receiving;
    r->changing = paxos->changing;
    r->level = paxos->members->level;
    r->members_number = paxos->members->number;
    r->has_age = levels_age(s, status->now_ms, &r->age_ms);
    r->survives_known = paxos->serving || r->group_waiting;
    r->survives = members_survives(s, status->now_ms, paxos);
    orphan_report(s, status->now_ms, r);
}

void service_status(const struct service *s, uint64_t now_ms, struct service_status *ret_status)
{
    now_ms = now_ms > s->now_ms ? now_ms : s->now_ms;
    *ret_status = (struct service_status){
        .position = lease_position(s->state),
        .counts = lease_counts(s->state),
        .digest = lease_digest(s->state),
        .open = lease_has_no_acls(s->state),
        .awaits_lists = s->awaits_lists,
        .shortages = s->shortages,
        .cell_shortages = s->cell_shortages,
        .now_ms = now_ms,
    };
    paxos_status(s->paxos, now_ms, &ret_status->paxos);
    ret_status->paxos.serving = ret_status->paxos.serving && !s->awaits_lists;
    gate_report(s, ret_status);
    report_state(s, ret_status);
    report_replication(s, ret_status);
    group_status_report(s, now_ms, &ret_status->report);
}
