/* SPDX-License-Identifier: Apache-2.0
 *
 * gate.c -- the one decision whether this replica serves, and the master's side of regaining
 * standing.  gate.h has the contract.
 */
#include "lockd/core/group/gate.h"

#include "lockd/core/group/group.h"
#include "lockd/core/group/map_check.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    /* The longest interval between confirmation rounds, whatever `heartbeat_ms` is.  The rounds
     * renew standing.  They also keep a follower's state, which may be three intervals old, recent
     * enough for other cells' reads of the map. */
    ROUND_MS = SERVICE_MAP_READ_MS / 4,
};

/* The wait of one master for standing. */
struct doubt {
    uint64_t epoch; /* Of that mastership; 0: there is no wait. */
    uint64_t since_ms;
    bool is_confirmed;
    uint64_t asked_ms, confirmed_ms;
};

struct gate {
    struct doubt doubt;
    bool acls_in_doubt;
    bool voids_mark;
    uint64_t round_at_ms;
};

/* ----------------------------------------------------------------- the gate */

/* Returns true if another cell could give this one up.  A cell that is only joining may receive
 * its OPEN at any later time. */
static bool depends_on_others(const struct service *s)
{
    return s->in_group && !s->group_given_up &&
           (s->sealed_with_others ||
            (s->group_membership == GROUP_MEMBER && lease_group_map(s->state)->cells_count > 1));
}

/* A replica that is only cut off keeps answering the reads that need no master. */
static bool follower_has_standing(const struct service *s)
{
    uint64_t as_of_ms;
    paxos_slot slot;
    (void)paxos_staleness(s->paxos, &as_of_ms, &slot);
    return !lease_group_requires_standing(s->state) || paxos_has_standing(s->paxos, as_of_ms);
}

static bool map_has_own_name(const struct service *s)
{
    const struct bytes name = bytes_of(s->config.cell, strlen(s->config.cell));
    return group_cell_by_name(lease_group_map(s->state), name) != NULL;
}

enum service_gate service_gate(const struct service *s, uint64_t now_ms)
{
    if (s->group_given_up || (s->group_membership == GROUP_FORMER && map_has_own_name(s))) {
        return SERVICE_GIVEN_UP;
    }
    /* The backup of a cell that had left the group competes with no member. */
    if (s->group_membership == GROUP_RESTORED && map_has_own_name(s)) {
        return SERVICE_RESTORED;
    }
    if (s->group_membership != GROUP_MEMBER || !depends_on_others(s)) {
        return SERVICE_SERVING;
    }
    const bool serves = s->epoch == 0 ? follower_has_standing(s)
                                      : paxos_has_standing(s->paxos, max_of(now_ms, s->now_ms)) &&
                                            !map_check_is_excluded(s);
    return serves ? SERVICE_SERVING : SERVICE_WAITING;
}

bool gate_is_waiting(const struct service *s)
{
    return s->in_group && service_gate(s, s->now_ms) == SERVICE_WAITING;
}

/* Stale reads promise nothing.  Orders and queries are how a waiting cell is repaired. */
bool gate_refuses(const struct service *s, const struct wire_request *request)
{
    return gate_is_waiting(s) && !operation_is(request->method, OP_IS_ADMIN) &&
           request->method != OP_GROUP_ORDER && request->method != OP_GROUP_QUERY &&
           !(operation_is(request->method, OP_HAS_LEVEL) && request->level == WIRE_STALE);
}

void gate_report(const struct service *s, struct service_status *status)
{
    const struct doubt *d = &s->gate->doubt;
    status->report.group_never_confirmed = s->group_membership == GROUP_MEMBER &&
                                           depends_on_others(s) &&
                                           !lease_group_requires_standing(s->state);
    if (s->epoch != 0 && service_gate(s, status->now_ms) == SERVICE_WAITING) {
        status->paxos.serving = false;
        status->report.group_waiting = !map_check_is_excluded(s);
        status->waiting_ms = d->epoch == s->epoch ? status->now_ms - d->since_ms : 0;
    }
}

/* -------------------------------------------------------- other cells' questions */

bool gate_admits_question(struct service *s, uint64_t asker)
{
    const struct group_mark mark = lease_group_recovery(s->state).mark;
    const uint32_t at = group_mark_find(&mark, asker);
    s->gate->voids_mark = s->gate->voids_mark || (at >= mark.barred && at < mark.count);
    return at == mark.count;
}

/* ------------------------------------------------------------ regaining standing */

/* Begins a wait if this master lacks standing, and drops an earlier mastership's wait. */
static void update_doubt(struct service *s)
{
    struct doubt *d = &s->gate->doubt;
    if (d->epoch != s->epoch) {
        const bool lacks_standing = s->epoch != 0 && !service_has_standing(s, s->now_ms);
        *d = (struct doubt){.epoch = lacks_standing ? s->epoch : 0, .since_ms = s->now_ms};
    }
}

void gate_update(struct service *s)
{
    if (depends_on_others(s)) {
        update_doubt(s);
    } else if (s->epoch != 0) {
        paxos_grant_standing(s->paxos, s->now_ms);
    }
}

bool service_has_standing(const struct service *s, uint64_t now_ms)
{
    return !depends_on_others(s) || paxos_has_standing(s->paxos, now_ms);
}

void service_heard_yes(struct service *s, uint64_t now_ms)
{
    service_set_time(s, now_ms);
    if (s->epoch != 0 && s->level >= PAXOS_LEVEL_STEPS && s->group_membership == GROUP_MEMBER &&
        !lease_group_requires_standing(s->state)) {
        orders_queue_own(s, (struct group_order){.step = GROUP_REQUIRE_STANDING});
    }
}

void service_confirmed(struct service *s, uint64_t now_ms, uint64_t asked_ms)
{
    struct doubt *d = &s->gate->doubt;
    service_set_time(s, now_ms);
    update_doubt(s);
    d->confirmed_ms = d->is_confirmed ? d->confirmed_ms : now_ms;
    d->asked_ms = max_of(d->asked_ms, asked_ms);
    d->is_confirmed = true;
}

void gate_confirm(struct service *s)
{
    paxos_grant_standing(s->paxos, s->now_ms);
}

void service_set_acls_in_doubt(struct service *s, uint64_t now_ms, bool in_doubt)
{
    service_set_time(s, now_ms);
    s->gate->acls_in_doubt = in_doubt;
}

/* Returns when the master will grant standing, unless something else happens. */
static uint64_t grant_at_ms(const struct service *s)
{
    const struct doubt *d = &s->gate->doubt;
    const uint64_t confirmed_ms =
        !d->is_confirmed ? UINT64_MAX
                         : d->confirmed_ms + (s->gate->acls_in_doubt ? SERVICE_DOUBT_MS : 0);
    return lease_group_requires_standing(s->state)
               ? confirmed_ms
               : min_of(confirmed_ms, d->since_ms + SERVICE_DOUBT_MS);
}

static void continue_doubt(struct service *s)
{
    struct doubt *d = &s->gate->doubt;
    update_doubt(s);
    if (d->epoch == 0) {
        return;
    }
    if (s->now_ms >= grant_at_ms(s)) {
        paxos_grant_standing(s->paxos,
                             lease_group_requires_standing(s->state) ? d->asked_ms : s->now_ms);
        d->is_confirmed = false; /* After a pause, the confirmation may have been too old. */
    }
    if (service_has_standing(s, s->now_ms)) {
        /* Clients couldn't renew their sessions meanwhile. */
        keeper_extend_all(s->keeper, s->group_membership == GROUP_MEMBER ? s->now_ms - d->since_ms
                                                                         : 0);
        d->epoch = 0;
    }
}

/* -------------------------------------------------------------------- turns */

static uint64_t next_round_ms(const struct service *s)
{
    return s->epoch != 0 && !s->closing && depends_on_others(s) &&
                   s->config.paxos.heartbeat_ms > ROUND_MS
               ? s->gate->round_at_ms
               : UINT64_MAX;
}

void gate_tick(struct service *s)
{
    struct gate *g = s->gate;
    continue_doubt(s);
    if (g->voids_mark && s->epoch != 0) {
        orders_queue_own(s, (struct group_order){.step = GROUP_MARK});
    }
    g->voids_mark = false;
    if (s->now_ms >= next_round_ms(s)) {
        uint64_t round;
        g->round_at_ms = s->now_ms + ROUND_MS;
        const enum paxos_rc rc = paxos_confirm(s->paxos, s->now_ms, /* urgent= */ true, &round);
        (void)rc; /* A master that is stepping down needs no round. */
    }
}

uint64_t gate_wake_ms(const struct service *s)
{
    const struct gate *g = s->gate;
    const bool is_in_doubt = s->epoch != 0 && g->doubt.epoch == s->epoch;
    const bool lacks_standing = s->epoch != 0 && !service_has_standing(s, s->now_ms);
    if (g->voids_mark || is_in_doubt != lacks_standing) {
        return 0;
    }
    return min_of(next_round_ms(s), is_in_doubt ? grant_at_ms(s) : UINT64_MAX);
}

void gate_init(struct service *s)
{
    s->gate = module_new(s, sizeof *s->gate);
}

void gate_free(struct service *s)
{
    module_free(s, s->gate, sizeof *s->gate);
}
