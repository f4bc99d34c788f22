/* SPDX-License-Identifier: Apache-2.0
 *
 * orphan.c -- see orphan.h.
 *
 * Silence alone proves nothing: a replica that is cut off belongs to a cell that may be well.  A
 * refusal alone proves nothing either, because a member that lags refuses a newly added replica.
 */
#include "lockd/core/replica/orphan.h"

#include "lease/group/group.h"
#include "paxos/base/pure.h"

struct orphan {
    bool has_started;
    bool has_had_master;
    bool is_delayed; /* paxos_delay_campaigns() may be in effect. */
    uint64_t master_ms; /* The last contact with a master; without one, the first event. */
    struct service_orphan evidence; /* Since `master_ms`. */
};

/* Another cell id is the stronger evidence, so a refusal doesn't replace it. */
static void note_evidence(struct service *s, enum service_orphan_cause cause, paxos_id peer)
{
    struct orphan *o = s->orphan;
    /* A replica without a cell is waiting to be added, and is refused until then. */
    if (o->has_started && s->cell_id != 0 && cause > o->evidence.cause) {
        o->evidence = (struct service_orphan){.cause = cause, .peer = peer};
    }
}

/* The replica that a read replica names as the master may be only a candidate by now. */
static bool is_from_master(const struct service *s, const struct paxos_message *m)
{
    return m->from == s->master && m->cell == s->cell_id &&
           (m->type == PAXOS_MSG_HEARTBEAT || m->type == PAXOS_MSG_ACCEPT);
}

void orphan_step(struct service *s, const struct paxos_event *event)
{
    const struct paxos_message *m = event->type == PAXOS_RECEIVE ? event->message : NULL;
    struct orphan *o = s->orphan;
    if (s->epoch != 0 || (m != NULL && is_from_master(s, m))) {
        if (o->is_delayed) {
            paxos_delay_campaigns(s->paxos, 0);
        }
        *o = (struct orphan){.has_started = true, .has_had_master = true, .master_ms = s->now_ms};
    } else if (!o->has_started) {
        o->has_started = true;
        o->master_ms = s->now_ms;
    } else if (m != NULL && m->cell != 0 && m->cell != s->cell_id) {
        note_evidence(s, SERVICE_ORPHAN_OTHER_CELL, m->from);
    }
}

void service_peer_refuses(struct service *s, paxos_id peer)
{
    note_evidence(s, SERVICE_ORPHAN_REFUSED, peer);
}

static void delay_campaigns(struct service *s, uint64_t until_ms)
{
    s->orphan->is_delayed = true;
    paxos_delay_campaigns(s->paxos, until_ms);
}

/* In a group, the map decides which of the two cells serves. */
bool service_may_be_replaced(const struct service *s, uint64_t now_ms)
{
    const struct orphan *o = s->orphan;
    return s->cell_id != 0 && !lease_in_group(s->state) &&
           o->evidence.cause != SERVICE_ORPHAN_REPLACED &&
           (!o->has_had_master || service_orphan(s, now_ms).cause != SERVICE_ORPHAN_NONE);
}

void service_await_members(struct service *s, uint64_t until_ms)
{
    if (service_may_be_replaced(s, s->now_ms)) {
        delay_campaigns(s, until_ms);
    }
}

void service_peer_descends(struct service *s, uint64_t now_ms, paxos_id peer)
{
    if (service_may_be_replaced(s, now_ms)) {
        note_evidence(s, SERVICE_ORPHAN_REPLACED, peer);
        delay_campaigns(s, UINT64_MAX);
    }
}

struct service_orphan service_orphan(const struct service *s, uint64_t now_ms)
{
    const struct orphan *o = s->orphan;
    const bool is_replaced = o->evidence.cause == SERVICE_ORPHAN_REPLACED;
    return s->epoch == 0 && (is_replaced || now_ms >= o->master_ms + SERVICE_ORPHAN_MS)
               ? o->evidence
               : (struct service_orphan){.cause = SERVICE_ORPHAN_NONE};
}

void orphan_report(const struct service *s, uint64_t now_ms, struct wire_status *r)
{
    const struct service_orphan orphan = service_orphan(s, now_ms);
    if (orphan.cause != SERVICE_ORPHAN_NONE) {
        const char *word = orphan.cause == SERVICE_ORPHAN_REFUSED ? "refused" : "other_cell";
        r->orphaned = bytes_of(word, strlen(word));
        r->orphaned_by = orphan.peer;
    }
}

void orphan_init(struct service *s)
{
    s->orphan = module_new(s, sizeof *s->orphan);
}

void orphan_free(struct service *s)
{
    module_free(s, s->orphan, sizeof *s->orphan);
}
