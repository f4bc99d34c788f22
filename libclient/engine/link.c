/* SPDX-License-Identifier: Apache-2.0
 *
 * link.c -- the one connection: find the master, supervise the connection, leave it.
 *
 *            needed             connected           "serving"
 *     NONE ---------> CONNECTING --------> PROBING -----------> READY
 *                      ^    |               ^  |                 |  |
 *                pause |    | fails         |  | no master       |  | refused, or
 *                over  |    v               |  v known           |  | lost
 *                     PAUSING <----------- WAITING <-------------+  |
 *                      ^      next endpoint                         v
 *                      +--------------- one-shots answered ----- LEAVING
 *
 * On a new connection the client first sends only cell.status, until the replica replies
 * that it is the serving master.  So if an endpoint accepts connections but doesn't answer,
 * no request is left with an unknown outcome.  If a follower knows no master either, the
 * client repeats cell.status on the same connection.  That is cheaper for both than trying
 * other endpoints, and the follower soon learns of a new master.
 *
 * If the master can't be reached directly, a follower forwards the connection, which is then READY
 * like any other.  forwarding.h decides that, and shortens some of the timeouts.
 *
 * Some reads may be answered by any replica.  While the client searches for the master, it
 * sends them to the replicas that it probes.  If there are no other calls, the client stays
 * with the first replica that can answer them, in state REPLICA, until a call needs the
 * master.
 *
 * silence.c decides when a connection in use has been silent for too long.
 */
#include "libclient/engine/internal.h"

#include <assert.h>
#include <string.h>

enum {
    PROBES_MAX = 12,           /* Probes of a follower before the next endpoint is tried. */
    PROBES_LATE_MAX = 3,       /* Probes once pauses are long: the follower may be cut off. */
    LEAVING_MS = 250,          /* How long to wait for answers before leaving a replica. */
    IDLE_MS = 30000,           /* After this time an unneeded connection is closed, before the
                                * cell closes it. */
    STABLE_MS = 1000,          /* After a connection that lasted this long, the client
                                * reconnects at once. */
    SHORT_LIVED_DOUBLINGS = 5, /* Limit on doubling the pause when connections keep breaking. */
    TOO_OLD_STAY_MS = 200,     /* Minimum stay with a replica whose state is too old. */
    TIMEOUT_DOUBLINGS = 2,     /* Limit on doubling the timeouts. */
    MEMBERS_MS = 60000,        /* Longest interval between requests for the list of members. */
    STALE_MS = 10000,          /* How long a master of an older epoch is refused. */
};

#define NO_CONNECTION "no connection in time"
#define NO_ANSWER "it accepts connections but doesn't answer"
#define WAITS_FOR_GROUP "its cell was down, and waits until its group confirms it"
#define NOT_LEADING "its connection no longer leads to the master"
#define NOT_FORWARDED "it is not a serving master, and has not reached one in time"

static const struct call_kind probe, identify;

bool link_init(struct engine *e)
{
    const struct wire_request request = request_for(OP_CELL_STATUS, /* name= */ NULL);
    const struct wire_request who = request_for(OP_CLIENT_IDENTIFY, /* name= */ NULL);
    e->link.state = LINK_NONE;
    e->link.timer.kind = TIMER_LINK;
    if (!timers_reserve(&e->timers)) {
        return false;
    }
    e->link.probe = call_new(e, &probe, /* session= */ NULL, &request, /* answer= */ NULL);
    e->link.identify = call_new(e, &identify, /* session= */ NULL, &who, /* answer= */ NULL);
    return e->link.probe != NULL && e->link.identify != NULL && forwarding_init(e);
}

void link_free(struct engine *e)
{
    call_free(e->link.probe);
    call_free(e->link.identify);
    call_free(e->link.forwarding.call);
    wire_buffer_free(&e->link.out);
    wire_buffer_free(&e->link.in);
}

bool link_connected(const struct link *l)
{
    return l->state == LINK_PROBING || l->state == LINK_WAITING || l->state == LINK_READY ||
           l->state == LINK_REPLICA || l->state == LINK_LEAVING;
}

size_t link_unsent(const struct link *l)
{
    return l->out.size - l->out_sent;
}

bool link_is_uploading(const struct link *l)
{
    return l->in.size > 0 && l->in.data[l->in.size - 1] == ' ' && l->in.data[0] == ' ';
}

/* Whether a call, session or watch needs the master. */
static bool needs_master(const struct engine *e)
{
    return e->program_calls > e->replica_reads_count || e->live_sessions > 0 ||
           e->watches.wanted > 0;
}

static bool is_needed(const struct engine *e)
{
    return !e->closed && (needs_master(e) || e->replica_reads_count > 0);
}

/* The timeout for a connection attempt and for a probe.  It grows after each round without
 * success, so that the client reaches a slow cell in the end.
 *
 * If a follower names an endpoint as the master that has just failed, that endpoint gets only
 * a short timeout.  If its process was merely suspended, it answers as soon as it resumes,
 * and the round comes to it anyway. */
static uint64_t connect_timeout_ms(const struct engine *e)
{
    if (endpoints_is_doubtful(&e->endpoints) && e->config.connect_ms > SILENCE_MS) {
        return SILENCE_MS;
    }
    const uint32_t rounds = e->link.rounds / e->endpoints.count;
    const uint32_t doublings =
        rounds < TIMEOUT_DOUBLINGS ? rounds : (uint32_t)TIMEOUT_DOUBLINGS;
    return (uint64_t)e->config.connect_ms << doublings;
}

uint64_t link_patient_timeout_ms(const struct engine *e)
{
    return (uint64_t)e->config.connect_ms << TIMEOUT_DOUBLINGS;
}

static void enter_state(struct engine *e, enum link_state state, uint64_t timer_ms)
{
    e->link.state = state;
    timers_set(&e->timers, &e->link.timer, timer_ms);
}

/* Enters CONNECTING or PROBING, which wait for the other end. */
static void await(struct engine *e, enum link_state state, uint64_t now_ms, uint64_t usual_ms)
{
    enter_state(e, state, now_ms + forwarding_timeout_ms(e, e->link.is_accepted, usual_ms));
}

/* -------------------------------------------------------- finding the master */

/* Requests a new connection to the current endpoint of the search. */
static void connect_to_current(struct engine *e, uint64_t now_ms)
{
    struct link *l = &e->link;
    assert(e->in_flight == 0);
    endpoints_begin(&e->endpoints, now_ms);
    l->number++;
    l->failed_probes = 0;
    l->answers_reads = l->is_accepted = l->was_ready = false;
    l->out.size = l->out_sent = l->in.size = 0;
    l->out.failed = l->in.failed = false;
    l->out_before = 0;
    forwarding_begin(e, now_ms);
    await(e, LINK_CONNECTING, now_ms, connect_timeout_ms(e));
}

/* Unanswered calls wait for the next connection if they may be repeated.  The others end. */
static void drop_connection(struct engine *e, uint64_t now_ms)
{
    call_detach(e->link.probe);
    call_detach(e->link.identify);
    call_detach(e->link.forwarding.call);
    raw_notify(e, (struct bytes){.chars = NULL});
    e->link.state = LINK_PAUSING;
    caches_unlinked(e);
    call_queues_lost(e, now_ms);
    watches_lost(e);
    if (e->config.use == ENGINE_RAW_REPLICA) {
        call_queues_give_up(e, now_ms);
    }
}

static void next_endpoint(struct engine *e, uint64_t now_ms, bool failed)
{
    const bool was_trial = forwarding_next(e, now_ms, failed);
    drop_connection(e, now_ms);
    e->link.rounds += was_trial ? 0 : 1;
    const uint64_t pause_ms = was_trial ? 0 : endpoints_next(&e->endpoints, now_ms, failed);
    if (pause_ms == 0) {
        connect_to_current(e, now_ms);
    } else {
        enter_state(e, LINK_PAUSING, now_ms + pause_ms);
    }
}

void link_leave(struct engine *e, uint64_t now_ms, const char *why)
{
    engine_set_trouble(e, why);
    next_endpoint(e, now_ms, /* failed= */ true);
}

void link_stop(struct engine *e, uint64_t now_ms)
{
    drop_connection(e, now_ms);
    enter_state(e, LINK_NONE, TIMER_NEVER);
}

/* Connects to the same master again.  A broken connection doesn't mean that the master has
 * failed, and a lease may be too short for a whole round of endpoints.  If connections keep
 * breaking, the pauses between them grow.  That doesn't count masters that die in a row. */
static void reconnect_to_master(struct engine *e, uint64_t now_ms)
{
    struct link *l = &e->link;
    drop_connection(e, now_ms);
    if (now_ms - l->ready_ms >= STABLE_MS || l->has_new_master) {
        l->short_lived = 0;
        connect_to_current(e, now_ms);
        return;
    }
    endpoints_begin(&e->endpoints, now_ms);
    enter_state(e, LINK_PAUSING,
                now_ms + (endpoints_pause(&e->endpoints, now_ms) << l->short_lived));
    l->short_lived += l->short_lived < SHORT_LIVED_DOUBLINGS;
}

/* Ends the calls and watches that no open session has.  Those of a session wait as long as it
 * lives.  In a group, the session may live in other cells without ever having reached this one.
 */
static void give_up(struct engine *e, uint64_t now_ms)
{
    call_queue_give_up(&e->common, now_ms);
    watches_give_up(e, now_ms);
    for (struct list *at = e->sessions.next; e->link.epoch == 0 && at != &e->sessions;
         at = at->next) {
        const struct lockd_session *s = LIST_ELEMENT(at, struct lockd_session, at);
        if (s->cell_session.parent != NULL) {
            call_queue_give_up_waiting(&s->queue, now_ms);
        }
    }
}

void link_on_refused(struct engine *e, uint64_t now_ms, const char *why)
{
    endpoints_set_misfit(&e->endpoints, /* misfit= */ true);
    const bool hopeless = e->link.epoch == 0 && endpoints_all_misfit(&e->endpoints);
    link_leave(e, now_ms, why);
    if (hopeless && e->cell[0] == 0) {
        call_queues_give_up(e, now_ms);
        watches_give_up(e, now_ms);
    } else if (hopeless && e->config.use != ENGINE_ORDINARY) {
        give_up(e, now_ms);
    }
}

void link_explain_wait(struct engine *e)
{
    if (e->link.forwarding.call->state == CALL_SENT) {
        engine_note_trouble(e, NOT_FORWARDED);
    } else if (e->trouble[0] == 0 && e->link.state == LINK_CONNECTING) {
        engine_note_trouble(e, NO_CONNECTION);
    } else if (e->trouble[0] == 0 && e->link.state == LINK_PROBING) {
        engine_note_trouble(e, NO_ANSWER);
    }
}

void link_on_lost(struct engine *e, uint64_t now_ms, const char *why)
{
    struct link *l = &e->link;
    endpoints_set_misfit(&e->endpoints, /* misfit= */ false);
    engine_set_trouble(e, why);
    if (!is_needed(e)) {
        link_stop(e, now_ms);
    } else if (l->state == LINK_READY) {
        reconnect_to_master(e, now_ms);
    } else if (l->state == LINK_LEAVING) {
        drop_connection(e, now_ms);
        connect_to_current(e, now_ms);
    } else {
        next_endpoint(e, now_ms, /* failed= */ true);
    }
}

/* ------------------------------------------------------------------ probing */

static void probe_master(struct engine *e, uint64_t now_ms)
{
    const bool patient = e->config.tls && !endpoints_is_doubtful(&e->endpoints);
    await(e, LINK_PROBING, now_ms, patient ? link_patient_timeout_ms(e) : connect_timeout_ms(e));
    call_detach(e->link.probe); /* In state REPLICA a probe may be under way already. */
    call_send(e->link.probe, now_ms);
}

void link_on_accepted(struct engine *e, uint64_t now_ms)
{
    /* A process that is suspended also accepts connections.  If that is likely, don't wait.  Nor
     * does an operator's tool, which is often run for that reason, before it has tried all. */
    const bool defers =
        engine_is_raw(e) && e->endpoints.count > 1 && e->link.rounds < e->endpoints.count;
    const bool is_patient =
        e->link.forwarding.is_trial || (!endpoints_is_doubtful(&e->endpoints) && !defers);
    e->link.is_accepted = true;
    if (e->link.state == LINK_CONNECTING && is_patient) {
        await(e, LINK_CONNECTING, now_ms, link_patient_timeout_ms(e));
    }
}

/* The cell refuses all other requests of a client whose credential it doesn't accept, and says
 * why.  So nothing depends on this reply. */
static void on_identified(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    (void)now_ms;
    (void)reply;
    call_detach(c);
}

static void start_using(struct engine *e, uint64_t now_ms, enum link_state state)
{
    struct link *l = &e->link;
    l->answers_reads = true;
    l->rounds = 0;
    l->ready_ms = l->received_ms = now_ms;
    e->trouble[0] = 0;
    enter_state(e, state, now_ms + silence_timeout_ms(e, now_ms));
}

void link_on_connected(struct engine *e, uint64_t now_ms)
{
    struct link *l = &e->link;
    if (l->state == LINK_CONNECTING) {
        l->is_accepted = true;
        if (l->credential[0] != 0) {
            l->identify->request.credential =
                (struct bytes){.chars = l->credential, .size = strlen(l->credential)};
            call_send(l->identify, now_ms);
        }
        if (e->config.use == ENGINE_RAW_REPLICA) {
            start_using(e, now_ms, LINK_READY);
            call_queues_wake_all(e);
        } else {
            probe_master(e, now_ms);
        }
    }
}

/* Call it while connected to the master, with the newest list of members. */
static void choose_spare(struct engine *e)
{
    const char *address = endpoints_successor(&e->endpoints);
    e->link.spare[0] = 0;
    if (address != NULL) {
        memcpy(e->link.spare, address, strlen(address) + 1);
    }
}

/* Whether the master is older than the last one, and so can't renew a session.  If no other master
 * appears for a long time, the cell has gone back to an old copy of its store. */
static bool is_stale(struct link *l, uint64_t now_ms, const struct wire_status *status)
{
    if (status->epoch >= l->epoch || status->cell_id.size != sizeof l->cell_id ||
        memcmp(status->cell_id.chars, l->cell_id, sizeof l->cell_id) != 0) {
        return false;
    }
    l->stale_until_ms = l->stale_until_ms != 0 ? l->stale_until_ms : now_ms + STALE_MS;
    return now_ms < l->stale_until_ms;
}

static bool is_new_cell_id(const struct link *l, struct bytes id)
{
    return id.size == sizeof l->cell_id && l->cell_id[0] != 0 &&
           memcmp(id.chars, l->cell_id, id.size) != 0;
}

static void note_cell_id(struct engine *e, struct bytes id)
{
    if (is_new_cell_id(&e->link, id)) {
        engine_cell_replaced(e);
    }
    if (id.size == sizeof e->link.cell_id) {
        memcpy(e->link.cell_id, id.chars, id.size);
    }
}

static void use_master(struct engine *e, uint64_t now_ms, const struct wire_status *status)
{
    struct link *l = &e->link;
    const uint64_t epoch = status->epoch;
    endpoints_found(&e->endpoints, epoch);
    forwarding_found(e, now_ms, status);
    l->was_ready = true;
    if (epoch == l->silent_epoch) {
        l->silence_doublings += l->silence_doublings < TIMEOUT_DOUBLINGS ? 1 : 0;
    } else if (epoch != l->epoch) {
        l->silence_doublings = 0;
    }
    l->has_new_master = l->epoch != 0 && epoch != l->epoch;
    l->epoch = epoch;
    note_cell_id(e, status->cell_id);
    l->stale_until_ms = 0;
    l->silent_epoch = 0;
    choose_spare(e);
    start_using(e, now_ms, LINK_READY);
    caches_rebind(e);
    call_queues_wake_all(e);
    LOG(e, LOCKD_INFO, endpoints_address(&e->endpoints),
        l->forwarding.via != 0 ? ": it forwards to the master" : ": it is the master");
}

/* Stays with a replica that isn't the master, because no call needs the master. */
static void use_replica(struct engine *e, uint64_t now_ms, uint64_t epoch)
{
    endpoints_found(&e->endpoints, epoch);
    forwarding_found(e, now_ms, /* status= */ NULL);
    start_using(e, now_ms, LINK_REPLICA);
    LOG(e, LOCKD_INFO, endpoints_address(&e->endpoints), ": it answers reads");
}

/* Whether answers are due for which it is worth staying a little longer. */
static bool has_answers_to_wait_for(const struct engine *e)
{
    return e->one_shots > 0 || e->replica_reads.in_flight > 0;
}

/* Goes to the current endpoint of the search, after waiting briefly for answers that are
 * due. */
static void go_to_current(struct engine *e, uint64_t now_ms)
{
    if (has_answers_to_wait_for(e)) {
        enter_state(e, LINK_LEAVING, now_ms + LEAVING_MS);
        return;
    }
    drop_connection(e, now_ms);
    connect_to_current(e, now_ms);
}

/* Sets the trouble text, with the master's address if the replica has returned one. */
static void set_not_serving(struct engine *e, struct bytes master)
{
    char address[ENGINE_ADDRESS_MAX] = "";
    char why[ENGINE_ERROR_TEXT_MAX];
    const bool is_known = master.size > 0 && master.size < sizeof address;
    if (is_known) {
        memcpy(address, master.chars, master.size);
    }
    JOIN(why, "it is not a serving master", is_known ? "; that is " : "", address);
    engine_set_trouble(e, why);
}

/* Does the replica follow a master to which it can't send this client?  A local socket leads
 * nowhere else, and the master may have no port for the client's principal.  The replica must
 * have received a message from that master since it first named it here.  Otherwise the master
 * may have just died, and this replica may win the election. */
static bool is_dead_end(struct engine *e, uint64_t now_ms, const struct wire_status *status)
{
    struct link *l = &e->link;
    const bool changed = l->named_master != 0 && status->master != l->named_master;
    if (changed) { /* An endpoint that led nowhere may have the master now. */
        endpoints_forget_misfits(&e->endpoints);
    }
    if (changed || l->failed_probes == 0 || l->named_master == 0) {
        l->first_probe_ms = now_ms;
    }
    l->named_master = status->master;
    /* In a group, the map that is being read may send the calls to other cells. */
    const bool may_read_map = e->group != NULL && e->replica_reads_count > 0;
    if (status->master == status->replica || may_read_map ||
        (status->master_address.size > 0 && !endpoints_is_local(&e->endpoints))) {
        return false;
    }
    for (uint32_t i = 0; i < status->members_count; i++) {
        const struct wire_member *m = &status->members[i];
        if (m->id == status->master) {
            return m->heard && l->first_probe_ms + m->heard_ms_ago < l->probe->sent_ms;
        }
    }
    return false;
}

/* A program's calls wait for their deadlines, because this replica may become the master.  Those
 * of a command end if no other endpoint is left. */
static void stop_at_dead_end(struct engine *e, uint64_t now_ms, const struct wire_status *status)
{
    char id[24] = "", address[ENGINE_ADDRESS_MAX] = "", why[ENGINE_ERROR_TEXT_MAX];
    const struct bytes master = status->master_address;
    if (master.size > 0 && master.size < sizeof address) {
        memcpy(address, master.chars, master.size);
    }
    JOIN(why, "it is not a serving master; that is replica ",
         digits(id + sizeof id - 1, status->master), address[0] != 0 ? " at " : "", address,
         endpoints_is_local(&e->endpoints)
             ? "; use its port, or the local socket on its machine"
             : ", which has no port like this one; use another of its ports");
    endpoints_set_misfit(&e->endpoints, /* misfit= */ e->config.use != ENGINE_ORDINARY);
    engine_set_trouble(e, why);
    if (endpoints_all_misfit(&e->endpoints)) {
        give_up(e, now_ms);
    }
}

/* Counts the failed probe.  False: time to try another endpoint. */
static bool may_probe_again(struct engine *e, uint64_t now_ms)
{
    const bool late = endpoints_is_late(&e->endpoints, now_ms);
    return ++e->link.failed_probes < (late ? PROBES_LATE_MAX : PROBES_MAX);
}

static void not_serving(struct engine *e, uint64_t now_ms, const struct wire_status *status)
{
    /* After a wipe, the replica would never reach the client's revision.  Finding the master
     * resets that. */
    const bool may_be_wiped =
        is_new_cell_id(&e->link, status->cell_id) && status->revision < e->newest_revision;
    e->link.answers_reads = !wire_is_forming(status) && !may_be_wiped;
    if (e->link.answers_reads && !needs_master(e) &&
        e->link.forwarding.request != FORWARDING_GRANTED) {
        if (e->link.cell_id[0] == 0) { /* Only a master can show that the cell was replaced. */
            note_cell_id(e, status->cell_id);
        }
        use_replica(e, now_ms, status->epoch);
        return;
    }
    if (is_dead_end(e, now_ms, status) && forwarding_is_ruled_out(e)) {
        stop_at_dead_end(e, now_ms, status);
    } else {
        endpoints_set_misfit(&e->endpoints, /* misfit= */ false);
        if (status->group_waiting) {
            engine_set_trouble(e, WAITS_FOR_GROUP);
        } else {
            set_not_serving(e, status->master_address);
        }
    }
    if (e->link.answers_reads) {
        call_queues_pump_replica_reads(e, now_ms);
    }
    const enum forwarding_step step = forwarding_at_follower(e, now_ms, status);
    if (step == FORWARDING_ASK) {
        forwarding_ask(e, now_ms);
        probe_master(e, now_ms);
    } else if (step == FORWARDING_LEAVE && e->link.was_ready) {
        link_dismissed(e, now_ms);
    } else if (step == FORWARDING_TRY ||
               (step == FORWARDING_SEARCH &&
                endpoints_hint(&e->endpoints, now_ms, status->master_address))) {
        go_to_current(e, now_ms);
    } else if (step != FORWARDING_LEAVE && may_probe_again(e, now_ms)) {
        endpoints_begin(&e->endpoints, now_ms);
        enter_state(e, LINK_WAITING, now_ms + endpoints_probe_pause(&e->endpoints, now_ms));
    } else {
        next_endpoint(e, now_ms, /* failed= */ false);
    }
}

/* If the endpoints belong to two cells, that is a configuration error.  The client stays with
 * the cell that it found first.  The other cell would report its sessions as expired while
 * they still hold locks here.  Cells are compared by name, since a cell that was recovered
 * after a loss has a new id. */
static bool is_our_cell(struct engine *e, struct bytes name)
{
    if (e->cell[0] == 0 && name.size < sizeof e->cell) {
        memcpy(e->cell, name.chars, name.size);
        e->cell[name.size] = 0;
    }
    return name.size == 0 ||
           (name.size == strlen(e->cell) && memcmp(e->cell, name.chars, name.size) == 0);
}

/* A replica that has yet to join its cell has no id, and answers nothing. */
static bool is_stranger(const struct engine *e, const struct wire_status *status)
{
    uint64_t id;
    return e->config.only_cell_id != 0 &&
           group_parse_number(status->cell_id, 16, &id) &&
           id != 0 && id != e->config.only_cell_id;
}

/* A master that waits for its group still answers operators and other cells. */
static bool is_usable_master(const struct engine *e, const struct wire_status *status)
{
    return status->serving || (status->group_waiting && (e->config.use == ENGINE_RAW_MASTER ||
                                                         e->config.only_cell_id != 0));
}

static void on_probe_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct engine *e = c->engine;
    call_detach(c);
    const struct wire_status *status = reply->status;
    if (e->config.use == ENGINE_RAW_REPLICA) {
        return; /* The probe has only checked a silent connection. */
    }
    if (reply->error == WIRE_UNAVAILABLE) { /* A port that forwards sends no client.leave. */
        link_dismissed(e, now_ms);
        return;
    }
    if (reply->error != WIRE_OK || status == NULL) {
        link_leave(e, now_ms, "it refuses cell.status");
        return;
    }
    if (is_stranger(e, status)) {
        link_on_refused(e, now_ms, ENGINE_STRANGER);
        return;
    }
    if (!is_our_cell(e, status->cell) || forwarding_is_astray(e, status)) {
        link_leave(e, now_ms, "it belongs to another cell");
        return;
    }
    e->link.waits_for_group = status->group_waiting;
    const bool in_group = !engine_is_raw(e) && (e->group != NULL || status->group_epoch != 0);
    const char *why = in_group ? group_status(e, now_ms, status) : NULL;
    if (why != NULL) {
        link_leave(e, now_ms, why);
        return;
    }
    if (e->in_group.inspection.read != NULL) {
        return; /* libclient/group/stranger.c sends the next probe, or leaves. */
    }
    forwarding_note_status(e, now_ms, status);
    nearby_note_status(e, status);
    e->link.members_ms = now_ms + random_between(&e->endpoints, MEMBERS_MS / 2, MEMBERS_MS);
    endpoints_note_epoch(&e->endpoints, status->epoch);
    const bool is_master = is_usable_master(e, status);
    if (e->link.state == LINK_LEAVING || (e->link.state == LINK_READY && is_master) ||
        (e->link.state == LINK_REPLICA && !wire_is_forming(status))) {
        if (e->link.state == LINK_READY) {
            choose_spare(e);
        }
        e->link.idle_probes++;
        return;
    }
    if (is_master && is_stale(&e->link, now_ms, status)) {
        link_leave(e, now_ms, "its master is older than one already seen");
    } else if (is_master) {
        use_master(e, now_ms, status);
    } else {
        not_serving(e, now_ms, status);
    }
}

static void on_probe_lost(struct call *c, uint64_t now_ms)
{
    (void)now_ms;
    call_detach(c);
}

static const struct call_kind probe = {
    .upkeep = true, .urgent = true, .answered = on_probe_answered, .lost = on_probe_lost};
static const struct call_kind identify = {
    .upkeep = true, .urgent = true, .answered = on_identified, .lost = on_probe_lost};

/* The old master still answers, so commands that can't be repeated get the full timeout. */
static void leave_dismissed(struct engine *e, uint64_t now_ms)
{
    struct link *l = &e->link;
    const bool is_repeated = l->dismissed_epoch == l->epoch;
    l->dismissed_epoch = l->epoch;
    watches_lost(e);
    caches_unlinked(e);
    if (has_answers_to_wait_for(e)) {
        const uint64_t wait_ms = e->one_shots > 0 ? e->config.connect_ms : 0;
        enter_state(e, LINK_LEAVING, now_ms + LEAVING_MS + wait_ms);
    } else if (is_repeated) {
        reconnect_to_master(e, now_ms);
    } else {
        go_to_current(e, now_ms);
    }
}

void link_dismissed(struct engine *e, uint64_t now_ms)
{
    if (e->link.state == LINK_LEAVING) {
        return;
    }
    if (e->link.was_ready) {
        engine_set_trouble(e, NOT_LEADING);
        leave_dismissed(e, now_ms);
    } else {
        link_leave(e, now_ms, NOT_LEADING);
    }
}

void link_refused(struct engine *e, uint64_t now_ms, struct bytes master)
{
    if (e->link.state == LINK_REPLICA) {
        link_leave(e, now_ms, "it does not answer reads");
        return;
    }
    if (e->link.state != LINK_READY) {
        return;
    }
    engine_set_trouble(e, e->link.waits_for_group       ? WAITS_FOR_GROUP
                          : e->link.forwarding.via != 0 ? NOT_LEADING
                                                        : "it is not the master any more");
    const enum forwarding_step step = forwarding_at_deposed(e, now_ms, master);
    if (step == FORWARDING_LEAVE) {
        leave_dismissed(e, now_ms);
        return;
    }
    watches_lost(e);
    caches_unlinked(e);
    e->link.failed_probes = 0;
    if (step == FORWARDING_TRY ||
        (step == FORWARDING_SEARCH && endpoints_hint(&e->endpoints, now_ms, master))) {
        go_to_current(e, now_ms);
    } else {
        endpoints_begin(&e->endpoints, now_ms);
        call_detach(e->link.probe);
        enter_state(e, LINK_WAITING, now_ms + endpoints_pause(&e->endpoints, now_ms));
    }
}

void link_too_old(struct engine *e, uint64_t now_ms)
{
    const struct link *l = &e->link;
    if (l->state == LINK_REPLICA && e->endpoints.count > 1 &&
        now_ms - l->ready_ms >= TOO_OLD_STAY_MS) {
        next_endpoint(e, now_ms, /* failed= */ false);
    }
}

/* -------------------------------------------------------------- supervising */

/* No answer is due.  Closes the connection if it is no longer needed. */
static void supervise_idle(struct engine *e, uint64_t now_ms)
{
    const uint64_t until_ms = e->link.received_ms + IDLE_MS;
    if (is_needed(e)) {
        timers_set(&e->timers, &e->link.timer, TIMER_NEVER); /* The next request sets it. */
    } else if (now_ms >= until_ms) {
        link_stop(e, now_ms);
    } else {
        timers_set(&e->timers, &e->link.timer, until_ms);
    }
}

void link_tick(struct engine *e, uint64_t now_ms)
{
    /* The state's own handler sets it again if necessary. */
    timers_set(&e->timers, &e->link.timer, TIMER_NEVER);
    switch (e->link.state) {
    case LINK_NONE:
        break;
    case LINK_PAUSING:
        connect_to_current(e, now_ms);
        break;
    case LINK_CONNECTING:
        forwarding_timed_out(e);
        link_leave(e, now_ms, NO_CONNECTION);
        break;
    case LINK_PROBING:
        forwarding_timed_out(e);
        link_leave(e, now_ms,
                   e->link.forwarding.call->state == CALL_SENT ? NOT_FORWARDED : NO_ANSWER);
        break;
    case LINK_WAITING:
        probe_master(e, now_ms);
        break;
    case LINK_READY:
    case LINK_REPLICA:
        if (e->in_flight == 0 && list_empty(&e->watches.set)) {
            supervise_idle(e, now_ms);
        } else {
            silence_check(e, now_ms);
        }
        break;
    case LINK_LEAVING:
        drop_connection(e, now_ms);
        connect_to_current(e, now_ms);
        break;
    }
}

/* All members may be replaced while one connection lasts, so the client requests the list from
 * time to time.  This has no timer of its own, but accompanies other activity, such as
 * KeepAlives. */
static void probe_for_members(struct engine *e, uint64_t now_ms)
{
    const struct link *l = &e->link;
    if (now_ms >= l->members_ms && l->probe->state != CALL_SENT && !e->config.only_given &&
        is_needed(e)) {
        call_send(l->probe, now_ms);
    }
}

static void pump(struct engine *e, uint64_t now_ms)
{
    if (e->link.forwarding.via != 0 && e->link.state == LINK_READY && is_needed(e)) {
        const enum forwarding_step step = forwarding_return(e, now_ms);
        if (step == FORWARDING_TRY) {
            go_to_current(e, now_ms);
        }
        if (step != FORWARDING_SEARCH) {
            return;
        }
    }
    probe_for_members(e, now_ms);
    if (e->link.state == LINK_READY) {
        call_queues_pump(e, now_ms);
    } else {
        call_queues_pump_replica_reads(e, now_ms);
    }
}

void link_update(struct engine *e, uint64_t now_ms)
{
    if (e->group != NULL) {
        group_update(e, now_ms);
    } else {
        link_update_alone(e, now_ms);
    }
    if (e->nearby_of != NULL) {
        link_update(e->nearby_of, now_ms);
    }
}

/* Whether the process was frozen beyond the time at which it would have used or closed the
 * connection.  That may have died unnoticed, and would leave a one-shot's outcome unknown. */
static bool has_slept(const struct engine *e, uint64_t now_ms)
{
    return now_ms >= e->link.received_ms + IDLE_MS + STABLE_MS && e->link.state == LINK_READY &&
           e->in_flight == 0 && e->config.use == ENGINE_ORDINARY && is_needed(e);
}

void link_update_alone(struct engine *e, uint64_t now_ms)
{
    struct link *l = &e->link;
    if (e->nearby.cell_has_read_replica || e->nearby.link != 0) {
        nearby_update(e, now_ms);
    }
    if (l->state == LINK_NONE && is_needed(e)) {
        connect_to_current(e, now_ms);
    } else if (has_slept(e, now_ms) || (l->state == LINK_LEAVING && !has_answers_to_wait_for(e))) {
        drop_connection(e, now_ms);
        connect_to_current(e, now_ms);
    } else if (l->state == LINK_REPLICA && needs_master(e)) {
        probe_master(e, now_ms);
    } else if (l->state == LINK_READY || l->state == LINK_REPLICA) {
        pump(e, now_ms);
        if (!is_needed(e) && !timer_set(&l->timer)) {
            supervise_idle(e, now_ms);
        }
    } else if (l->state != LINK_NONE && !is_needed(e)) {
        link_stop(e, now_ms);
    } else if (l->answers_reads && (l->state == LINK_PROBING || l->state == LINK_WAITING)) {
        call_queues_pump_replica_reads(e, now_ms);
    }
    if (link_connected(l) && l->out.failed) {
        link_leave(e, now_ms, "out of memory");
    }
}
