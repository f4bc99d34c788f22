/* SPDX-License-Identifier: Apache-2.0
 *
 * overview.c -- see overview.h.
 *
 * Any replica answers from its own state.  A request costs the same whatever the number of
 * locks and sessions: lease/ has them in order, and only some are looked at.
 */
#include "lockd/core/reports/overview.h"

#include "lockd/core/access/access.h"
#include "lockd/core/access/operators.h"
#include "lockd/core/base/exceeded.h"
#include "lockd/core/base/names.h"

#include "paxos/base/pure.h"

enum {
    ASKED_MAX = 64,        /* Requests that wait for their turn. */
    CLAIMS_CHECKED = 4096, /* Claims searched for one that makes a session visible. */
    NAMES_CHECKED = 1024,  /* Reserved names searched for those that the client may read. */
};

static_assert((int)WIRE_OVERVIEW_QUEUE == (int)LEASE_WAITERS_SHOWN,
              "clients know how long a lock's queue can be");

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

    /* The changes of the master, the newest last.  This history is not replicated. */
    struct wire_overview_master masters[WIRE_OVERVIEW_MASTERS];
    uint32_t masters_count;

    /* The answer of this turn.  Its other lists and its names are from keep_bytes(). */
    struct wire_overview answer;
    struct wire_overview_master newest_first[WIRE_OVERVIEW_MASTERS + 1];
    struct wire_overview_session sessions[WIRE_OVERVIEW_MAX];
    struct wire_reservation reservations[WIRE_OVERVIEW_RESERVATIONS];
    struct wire_reserved_name names[WIRE_OVERVIEW_RESERVATIONS][WIRE_OVERVIEW_NAMES];

    struct lease_lock *found; /* Room for lease_longest(): WIRE_OVERVIEW_MAX elements. */
};

/* ----------------------------------------------------------------- requests */

void overview_request(struct service *s, const struct wire_request *request)
{
    struct overview *o = s->overview;
    assert(request->caller.principal.size <= LEASE_PRINCIPAL_MAX);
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
        .client = request->caller.client,
        .tag = request->caller.tag,
        .quotas_after = request->page_cursor,
        .limit = request->limit,
        .identified = request->caller.identified,
        .principal_size = (uint8_t)request->caller.principal.size,
    };
    if (request->caller.principal.size > 0) {
        memcpy(asked->principal, request->caller.principal.data, request->caller.principal.size);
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
    struct wire_overview_master *last =
        o->masters_count == 0 ? NULL : &o->masters[o->masters_count - 1];
    if (value->kind == PAXOS_COMMANDS) {
        if (last != NULL && value->epoch == last->epoch &&
            (last->since_ms == 0 || value->wall_ms < last->since_ms)) {
            last->since_ms = value->wall_ms;
        }
        return;
    }
    const bool begins = value->kind == PAXOS_FIRST || value->kind == PAXOS_FOUNDING;
    if (!begins || (last != NULL && value->epoch <= last->epoch)) {
        return;
    }
    if (o->masters_count == WIRE_OVERVIEW_MASTERS) {
        memmove(o->masters, o->masters + 1, (WIRE_OVERVIEW_MASTERS - 1) * sizeof *o->masters);
        o->masters_count--;
    }
    o->masters[o->masters_count++] = (struct wire_overview_master){
        .epoch = value->epoch, .replica = paxos_epoch_id(value->epoch), .since_ms = wall_ms};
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
            (struct wire_overview_master){.epoch = status.epoch, .replica = status.master};
    }
    for (uint32_t i = o->masters_count; i > 0 && count < WIRE_OVERVIEW_MASTERS; i--) {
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
    struct lease_reader reader;
    uint32_t limit;
    uint32_t claims_left; /* How many more claims may be checked for this client. */
};

static bool add_session(void *context, uint64_t session, uint64_t left_ms)
{
    struct viewer *viewer = context;
    struct overview *o = viewer->s->overview;
    const struct lease_state *state = viewer->s->state;
    struct lease_session found;
    if ((viewer->sees_all ||
         lease_session_shown(state, session, &viewer->reader, &viewer->claims_left)) &&
        lease_session_get(state, session, &found)) {
        o->sessions[o->answer.sessions_count++] = (struct wire_overview_session){
            .session = found.id,
            .label = found.label,
            .principal = found.principal,
            .lease_ms = found.lease_ms,
            .left_ms = left_ms,
            .held = found.held,
            .waiting = found.waiting,
        };
    }
    return o->answer.sessions_count < viewer->limit && viewer->claims_left > 0;
}

/* Only the master knows when leases end. */
static void list_sessions(struct service *s, struct viewer *viewer)
{
    struct wire_overview *answer = &s->overview->answer;
    answer->has_sessions = s->epoch != 0;
    answer->sessions = s->overview->sessions;
    if (answer->has_sessions) {
        const bool all = keeper_visit_sessions(s->keeper, s->now_ms, add_session, viewer);
        answer->partial |= !all || viewer->claims_left == 0;
    }
}

/* ------------------------------------------------------------- reservations */

/* Lists the first names of a reservation that the viewer may read.  Returns how many names it
 * has checked. */
static uint32_t list_names(const struct viewer *viewer, const struct lease_reservation *r,
                           struct wire_reserved_name *ret_names, uint32_t *ret_count)
{
    uint32_t i = 0, count = 0;
    for (; i < r->names && count < WIRE_OVERVIEW_NAMES; i++) {
        const struct lease_reserved_name name =
            lease_reserved_name(viewer->s->state, r->number, i);
        if (access_read(viewer->s, viewer->principal, name.path) == LEASE_OK) {
            ret_names[count++] = (struct wire_reserved_name){
                .name = name_of_path(viewer->s, name.path), .written = name.written};
        }
    }
    *ret_count = count;
    return i;
}

/* As with a lock, a viewer that may read a name may also see which client has reserved it. */
static void list_reservations(struct service *s, const struct viewer *viewer)
{
    struct overview *o = s->overview;
    uint32_t count = 0, checked = 0;
    struct lease_reservation found = {.number = 0};
    while (count < WIRE_OVERVIEW_RESERVATIONS && count < viewer->limit &&
           lease_reservation_next(s->state, found.number, &found)) {
        if (checked >= NAMES_CHECKED) {
            o->answer.partial = true;
            break;
        }
        struct wire_reservation *r = &o->reservations[count];
        *r = (struct wire_reservation){
            .home = found.coordinator,
            .for_ms = elapsed_ms(found.wall_ms, o->answer.now_ms),
            .label = found.label,
            .principal = found.principal,
            .names = o->names[count],
        };
        checked += list_names(viewer, &found, o->names[count], &r->names_count);
        r->more_names = found.names - r->names_count;
        count += r->names_count > 0 || viewer->sees_all;
    }
    o->answer.reservations = o->reservations;
    o->answer.reservations_count = count;
}

/* ------------------------------------------------------------------ answers */

static struct wire_overview_claim claim_of(const struct lease_claim *claim, uint64_t now_ms)
{
    return (struct wire_overview_claim){
        .session = claim->session,
        .label = claim->label,
        .principal = claim->principal,
        .mode = claim->mode,
        .for_ms = elapsed_ms(claim->since_wall_ms, now_ms),
        .delayed = claim->delayed,
    };
}

static struct wire_overview_lock lock_of(struct service *s, const struct lease_lock *lock)
{
    const uint64_t now_ms = s->overview->answer.now_ms;
    struct wire_overview_claim *queue = keep_bytes(s, lock->waiters_count * sizeof *queue);
    for (uint32_t i = 0; i < lock->waiters_count; i++) {
        queue[i] = claim_of(&lock->waiters[i], now_ms);
    }
    struct wire_overview_lock listed = {
        .name = name_of_path(s, bytes_of(lock->path, lock->path_size)),
        .holders = lock->held,
        .waiters = lock->waiting,
        .has_holder = lock->has_holder,
        .queue = queue,
        .queue_count = lock->waiters_count,
    };
    if (lock->has_holder) {
        listed.holder = claim_of(&lock->holder, now_ms);
    }
    return listed;
}

/* Lists the locks that have been held or awaited for longest, among those that the viewer may
 * read. */
static const struct wire_overview_lock *
list_locks(struct viewer *viewer, enum lease_longest order, uint32_t *ret_count)
{
    struct service *s = viewer->s;
    struct overview *o = s->overview;
    bool partial = false;
    *ret_count = lease_longest(s->state, order, &viewer->reader, viewer->limit, o->found, &partial);
    o->answer.partial |= partial;
    struct wire_overview_lock *locks = keep_bytes(s, *ret_count * sizeof *locks);
    for (uint32_t i = 0; i < *ret_count; i++) {
        locks[i] = lock_of(s, &o->found[i]);
    }
    return locks;
}

/* Only operators see quotas, which name principals and directories that others may not see. */
static void list_quotas(struct service *s, const struct viewer *viewer, uint64_t after)
{
    struct overview *o = s->overview;
    /* No two quotas have the same first number in their keys. */
    struct lease_quota quota = {.key = {after, UINT64_MAX - 1}};
    struct wire_quota *quotas = keep_bytes(s, viewer->limit * sizeof *quotas);
    uint32_t count = 0;
    while (viewer->sees_all && count < viewer->limit && lease_quota_next(s->state, &quota)) {
        quotas[count++] =
            service_wire_quota(&quota, name_of_path(s, bytes_of(quota.path, quota.path_size)));
    }
    o->answer.quotas = quotas;
    o->answer.quotas_count = count;
    o->answer.quotas_next = count == viewer->limit ? quota.key[0] : 0;
}

static const struct wire_overview *make_overview(struct service_viewer client, uint64_t wall_ms,
                                                 uint32_t limit, uint64_t quotas_after)
{
    struct service *s = client.s;
    struct viewer viewer = {
        .s = s,
        .principal = client.principal,
        .sees_all = client.is_operator,
        .reader = service_reader(&client),
        .limit = limit == 0                  ? WIRE_OVERVIEW_DEFAULT
                 : limit > WIRE_OVERVIEW_MAX ? WIRE_OVERVIEW_MAX
                                             : limit,
        .claims_left = CLAIMS_CHECKED,
    };
    struct wire_overview *answer = &s->overview->answer;
    *answer = (struct wire_overview){.replica = s->config.paxos.self, .now_ms = wall_ms};
    answer->held = list_locks(&viewer, LEASE_LONGEST_HELD, &answer->held_count);
    answer->awaited = list_locks(&viewer, LEASE_LONGEST_AWAITED, &answer->awaited_count);
    list_sessions(s, &viewer);
    list_masters(s);
    list_quotas(s, &viewer, quotas_after);
    list_reservations(s, &viewer);
    return answer;
}

const struct wire_overview *service_overview(struct service_viewer viewer, uint64_t wall_ms,
                                             uint32_t limit)
{
    return make_overview(viewer, wall_ms, limit, /* quotas_after= */ 0);
}

uint64_t service_lease_left_ms(const struct service *s, uint64_t now_ms, uint64_t session)
{
    struct lease_session found;
    return s->epoch != 0 && lease_session_get(s->state, session, &found)
               ? keeper_lease_left_ms(s->keeper, session, now_ms > s->now_ms ? now_ms : s->now_ms)
               : LEASE_ANY;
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
    const struct service_viewer viewer =
        service_viewer(s, bytes_of(asked.principal, asked.principal_size), asked.identified);
    reply_add(s, asked.client, asked.tag, OP_CELL_OVERVIEW, SERVICE_DONE)->overview =
        make_overview(viewer, s->wall_ms, asked.limit, asked.quotas_after);
    return o->asked_count == 0;
}

/* --------------------------------------------------------------------- life */

void overview_init(struct service *s)
{
    s->overview = module_new(s, sizeof *s->overview);
    s->overview->found = table_new(s, WIRE_OVERVIEW_MAX, sizeof *s->overview->found);
}

void overview_free(struct service *s)
{
    table_free(s, s->overview->found, WIRE_OVERVIEW_MAX, sizeof *s->overview->found);
    module_free(s, s->overview, sizeof *s->overview);
}
