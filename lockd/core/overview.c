/* SPDX-License-Identifier: Apache-2.0
 *
 * overview.c -- see overview.h.
 *
 * Any replica answers from its own state.  A request costs the same whatever the number of
 * locks and sessions: lease/ has them in order, and only some are looked at.
 */
#include "lockd/core/overview.h"

#include "lockd/core/access.h"
#include "lockd/core/exceeded.h"
#include "lockd/core/operators.h"

#include "paxos/base/pure.h"

enum {
    ASKED_MAX = 64,        /* Requests that wait for their turn. */
    CLAIMS_CHECKED = 4096, /* Claims searched for one that makes a session visible. */
    NAMES_CHECKED = 1024,  /* Reserved names searched for those that the client may read. */
};

/* A request that waits for the end of its turn, or of a later one. */
struct asked {
    uint64_t client;
    uint64_t tag;
    uint64_t quotas_after;
    uint32_t limit;
    bool identified;
    uint8_t principal_size;
    uint8_t principal[LEASE_PRINCIPAL_MAX];
};

struct overview {
    struct asked asked[ASKED_MAX];
    uint32_t asked_count;

    /* The newest last.  This history is not replicated. */
    struct service_master masters[SERVICE_MASTERS_MAX];
    uint32_t masters_count;

    /* What the answer of this turn borrows. */
    struct service_overview answer;
    struct service_master newest_first[SERVICE_MASTERS_MAX + 1];
    struct service_lease sessions[SERVICE_OVERVIEW_MAX];
    struct service_reservation reservations[SERVICE_RESERVATIONS_MAX];
    struct lease_lock *held; /* SERVICE_OVERVIEW_MAX elements each. */
    struct lease_lock *awaited;
    struct lease_quota *quotas;
};

/* ----------------------------------------------------------------- requests */

void overview_request(struct service *s, const struct service_request *request)
{
    struct overview *o = s->overview;
    assert(request->principal.size <= LEASE_PRINCIPAL_MAX);
    if (s->stateless) {
        reply_to(s, request, SERVICE_NO_STATE);
        return;
    }
    if (o->asked_count == ASKED_MAX) {
        exceeded_set(s, reply_to(s, request, SERVICE_OVERLOADED), SERVICE_LIMIT_METHOD_QUEUE,
                     ASKED_MAX);
        return;
    }
    struct asked *asked = &o->asked[o->asked_count++];
    *asked = (struct asked){
        .client = request->client,
        .tag = request->tag,
        .quotas_after = request->page_cursor,
        .limit = request->limit,
        .identified = request->identified,
        .principal_size = (uint8_t)request->principal.size,
    };
    if (request->principal.size > 0) {
        memcpy(asked->principal, request->principal.data, request->principal.size);
    }
}

void overviews_forget(struct service *s)
{
    struct overview *o = s->overview;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < o->asked_count; i++) {
        if (!has_disconnected(s, o->asked[i].client)) {
            o->asked[kept++] = o->asked[i];
        }
    }
    o->asked_count = kept;
}

/* ------------------------------------------------------------------ masters */

/* A master's first entry has no time, so the earliest known is taken: that of this replica when
 * it applies the entry, or that of the master's first commands.  The latter is better if this
 * replica lags or replays its log. */
void overview_applied(struct service *s, const struct paxos_value *value, uint64_t wall_ms)
{
    struct overview *o = s->overview;
    struct service_master *last =
        o->masters_count == 0 ? NULL : &o->masters[o->masters_count - 1];
    if (value->kind == PAXOS_COMMANDS) {
        if (last != NULL && value->epoch == last->epoch &&
            (last->wall_ms == 0 || value->wall_ms < last->wall_ms)) {
            last->wall_ms = value->wall_ms;
        }
        return;
    }
    const bool begins = value->kind == PAXOS_FIRST || value->kind == PAXOS_FOUNDING;
    if (!begins || (last != NULL && value->epoch <= last->epoch)) {
        return;
    }
    if (o->masters_count == SERVICE_MASTERS_MAX) {
        memmove(o->masters, o->masters + 1, (SERVICE_MASTERS_MAX - 1) * sizeof *o->masters);
        o->masters_count--;
    }
    o->masters[o->masters_count++] = (struct service_master){
        .epoch = value->epoch, .replica = paxos_epoch_id(value->epoch), .wall_ms = wall_ms};
}

/* The log may no longer have the first entry of the present master. */
static void list_masters(struct service *s)
{
    struct overview *o = s->overview;
    struct paxos_status status;
    uint32_t count = 0;
    paxos_status(s->paxos, s->now_ms, &status);
    if (status.master != 0 &&
        (o->masters_count == 0 || o->masters[o->masters_count - 1].epoch < status.epoch)) {
        o->newest_first[count++] =
            (struct service_master){.epoch = status.epoch, .replica = status.master};
    }
    for (uint32_t i = o->masters_count; i > 0 && count < SERVICE_MASTERS_MAX; i--) {
        o->newest_first[count++] = o->masters[i - 1];
    }
    o->answer.masters = o->newest_first;
    o->answer.masters_count = count;
}

/* ----------------------------------------------------------------- sessions */

/* The client for which an overview is made. */
struct viewer {
    struct service *s;
    uint32_t principal;
    bool sees_all;
    uint32_t limit;
    uint32_t claims_left; /* How many more claims may be checked for this client. */
};

static bool is_listed(void *context, struct bytes acl)
{
    const struct viewer *viewer = context;
    return access_listed(viewer->s, viewer->principal, acl);
}

static bool add_session(void *context, uint64_t session, uint64_t left_ms)
{
    struct viewer *viewer = context;
    struct overview *o = viewer->s->overview;
    const struct lease_state *state = viewer->s->state;
    const struct lease_reader reader = {.context = viewer, .is_listed = is_listed};
    struct service_lease *lease = &o->sessions[o->answer.sessions_count];
    if ((viewer->sees_all ||
         lease_session_shown(state, session, &reader, &viewer->claims_left)) &&
        lease_session_get(state, session, &lease->session)) {
        lease->left_ms = left_ms;
        o->answer.sessions_count++;
    }
    return o->answer.sessions_count < viewer->limit && viewer->claims_left > 0;
}

/* Only the master knows when leases end. */
static void list_sessions(struct service *s, struct viewer *viewer)
{
    struct service_overview *answer = &s->overview->answer;
    answer->has_sessions = s->epoch != 0;
    answer->sessions = s->overview->sessions;
    if (answer->has_sessions) {
        const bool all = keeper_visit_sessions(s->keeper, s->now_ms, add_session, viewer);
        answer->partial |= !all || viewer->claims_left == 0;
    }
}

/* ------------------------------------------------------------- reservations */

void overview_status(const struct service *s, struct service_status *status)
{
    struct lease_reservation oldest;
    status->twophase = lease_twophase_counts(s->state);
    if (lease_reservation_next(s->state, /* after= */ 0, &oldest)) {
        status->reserved_ms = s->wall_ms > oldest.wall_ms ? s->wall_ms - oldest.wall_ms : 0;
        status->reserved_coordinator = oldest.coordinator;
    }
}

/* Returns how many names it has checked. */
static uint32_t list_names(const struct viewer *viewer, struct service_reservation *r)
{
    uint32_t i = 0;
    r->names_count = 0;
    for (; i < r->reservation.names && r->names_count < SERVICE_RESERVED_NAMES; i++) {
        const struct lease_reserved_name name =
            lease_reserved_name(viewer->s->state, r->reservation.number, i);
        if (access_read(viewer->s, viewer->principal, name.path) == LEASE_OK) {
            r->names[r->names_count++] = name;
        }
    }
    return i;
}

/* As with a lock, the right to read a name includes that to see which client has it. */
static void list_reservations(struct service *s, const struct viewer *viewer)
{
    struct overview *o = s->overview;
    uint32_t count = 0, checked = 0;
    struct lease_reservation found = {.number = 0};
    while (count < SERVICE_RESERVATIONS_MAX && count < viewer->limit &&
           lease_reservation_next(s->state, found.number, &found)) {
        if (checked >= NAMES_CHECKED) {
            o->answer.partial = true;
            break;
        }
        struct service_reservation *r = &o->reservations[count];
        r->reservation = found;
        checked += list_names(viewer, r);
        count += r->names_count > 0 || viewer->sees_all;
    }
    o->answer.reservations = o->reservations;
    o->answer.reservations_count = count;
}

/* ------------------------------------------------------------------ answers */

static void list_locks(struct service *s, struct viewer *viewer)
{
    struct overview *o = s->overview;
    const struct lease_reader reader = {.context = viewer, .is_listed = is_listed};
    bool partial = false;
    o->answer.held = o->held;
    o->answer.held_count =
        lease_longest(s->state, LEASE_LONGEST_HELD, &reader, viewer->limit, o->held, &partial);
    o->answer.partial |= partial;
    o->answer.awaited = o->awaited;
    o->answer.awaited_count = lease_longest(s->state, LEASE_LONGEST_AWAITED, &reader,
                                            viewer->limit, o->awaited, &partial);
    o->answer.partial |= partial;
}

/* They name principals and directories that others may not see. */
static void list_quotas(struct service *s, const struct viewer *viewer, uint64_t after)
{
    struct overview *o = s->overview;
    /* No two quotas have the same first number in their keys. */
    struct lease_quota quota = {.key = {after, UINT64_MAX - 1}};
    uint32_t count = 0;
    while (viewer->sees_all && count < viewer->limit && lease_quota_next(s->state, &quota)) {
        o->quotas[count++] = quota;
    }
    o->answer.quotas = o->quotas;
    o->answer.quotas_count = count;
    o->answer.quotas_next = count == viewer->limit ? quota.key[0] : 0;
}

static const struct service_overview *make_overview(struct service *s, uint64_t wall_ms,
                                                    const struct service_request *request)
{
    const uint32_t limit = request->limit;
    struct viewer viewer = {
        .s = s,
        .principal = access_principal(s, request->principal),
        .sees_all = is_operator(s, request),
        .limit = limit == 0                     ? SERVICE_OVERVIEW_DEFAULT
                 : limit > SERVICE_OVERVIEW_MAX ? SERVICE_OVERVIEW_MAX
                                                : limit,
        .claims_left = CLAIMS_CHECKED,
    };
    s->overview->answer = (struct service_overview){.wall_ms = wall_ms};
    list_locks(s, &viewer);
    list_sessions(s, &viewer);
    list_masters(s);
    list_quotas(s, &viewer, request->page_cursor);
    list_reservations(s, &viewer);
    return &s->overview->answer;
}

const struct service_overview *service_overview(struct service *s, uint64_t wall_ms,
                                                struct bytes principal, uint32_t limit)
{
    return make_overview(s, wall_ms,
                         &(struct service_request){.principal = principal, .limit = limit});
}

bool overviews_answer(struct service *s)
{
    struct overview *o = s->overview;
    if (o->asked_count == 0) {
        return true;
    }
    const struct asked asked = o->asked[0];
    o->asked_count--;
    memmove(o->asked, o->asked + 1, o->asked_count * sizeof *o->asked);
    const struct service_request request = {
        .principal = bytes_of(asked.principal, asked.principal_size),
        .identified = asked.identified,
        .limit = asked.limit,
        .page_cursor = asked.quotas_after,
    };
    reply_add(s, asked.client, asked.tag, OP_CELL_OVERVIEW, SERVICE_DONE)->overview =
        make_overview(s, s->wall_ms, &request);
    return o->asked_count == 0;
}

/* --------------------------------------------------------------------- life */

void overview_init(struct service *s)
{
    s->overview = module_new(s, sizeof *s->overview);
    s->overview->held = table_new(s, SERVICE_OVERVIEW_MAX, sizeof *s->overview->held);
    s->overview->awaited = table_new(s, SERVICE_OVERVIEW_MAX, sizeof *s->overview->awaited);
    s->overview->quotas = table_new(s, SERVICE_OVERVIEW_MAX, sizeof *s->overview->quotas);
}

void overview_free(struct service *s)
{
    table_free(s, s->overview->held, SERVICE_OVERVIEW_MAX, sizeof *s->overview->held);
    table_free(s, s->overview->awaited, SERVICE_OVERVIEW_MAX, sizeof *s->overview->awaited);
    table_free(s, s->overview->quotas, SERVICE_OVERVIEW_MAX, sizeof *s->overview->quotas);
    module_free(s, s->overview, sizeof *s->overview);
}
