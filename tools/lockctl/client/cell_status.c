/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_status.c -- see cell_status.h.
 */
#include "tools/lockctl/client/cell_status.h"

#include "libclient/engine/address.h"
#include "paxos/base/min_max.h"
#include "tools/lockctl/os/clock.h"

#include <stdio.h>

enum {
    CONFIRM_MS = 1000, /* Twice the default lease of a master. */
    PAUSE_MS = 50,
    TRANSLATED_MS = 300, /* In place of CELL_PATIENCE_MS; see patience_ms(). */
    HOLD_MS = 3000,      /* A port that forwards holds a request for 2 s during an election. */
    HEDGES_MAX = 2,      /* Relays to an endpoint that hasn't responded yet. */
    RELAYS_MAX = 7,      /* Further ones to each endpoint: one for each replica of a large cell. */
    MISSES_MAX = 2,      /* Those among them that time out, or reach a replica again. */
};

static const struct wire_request status_request = {.method = OP_CELL_STATUS};

static void free_view(struct view *view)
{
    wire_buffer_free(&view->line);
    wire_memory_free(&view->memory);
}

void cell_status_free(struct cell_status *s)
{
    for (size_t i = 0; i < s->count; i++) {
        free_view(&s->views[i]);
    }
    free_view(&s->of_master);
    *s = (struct cell_status){.count = 0};
}

/* Copies an endpoint's reply, or why there is none.  Replaces an earlier one. */
static bool store(struct view *view, const struct cell *cell, size_t endpoint,
                  enum cell_outcome outcome)
{
    struct wire_reply reply;
    view->answered = view->denied = false;
    view->line.size = 0;
    if (outcome != CELL_ANSWERED) {
        snprintf(view->trouble, sizeof view->trouble, "%s", cell_trouble(cell, endpoint));
        return false;
    }
    const struct bytes line = cell_reply_line(cell);
    wire_append(&view->line, line.chars, line.size);
    if (!wire_parse_reply(&view->memory, OP_CELL_STATUS, line, &reply, view->trouble)) {
        return false;
    }
    snprintf(view->trouble, sizeof view->trouble, "%.*s", width(reply.message),
             reply.message.size > 0 ? reply.message.chars : "");
    view->status = reply.status;
    view->answered = reply.error == WIRE_OK;
    view->denied = reply.error == WIRE_DENIED;
    return view->answered;
}

/* The status doesn't tell why it is withheld, but the refusal of client.identify does. */
static void explain_withheld(struct view *view, struct cell *cell, size_t endpoint)
{
    const struct wire_request request = {.method = OP_CLIENT_IDENTIFY};
    struct wire_reply reply;
    if (!health_is_withheld(view->status)) {
        return;
    }
    const bool refused = cell_call(cell, endpoint, &request, clock_now_ms() + CELL_PATIENCE_MS,
                                   &reply) == CELL_ANSWERED &&
                         reply.message.size > 0;
    const struct bytes why =
        refused ? reply.message : text_of("this client has not identified itself");
    snprintf(view->trouble, sizeof view->trouble, "%.*s", width(why), why.chars);
}

void cell_status_find_master(struct cell *cell, uint64_t deadline_ms,
                             struct cell_status *ret_status)
{
    struct cell_status *s = ret_status;
    struct wire_reply reply;
    enum cell_outcome outcome;
    *s = (struct cell_status){.master_endpoint = CELL_MASTER};
    do {
        outcome = cell_call(cell, CELL_MASTER, &status_request, deadline_ms, &reply);
    } while (outcome == CELL_LOST && clock_now_ms() < deadline_ms);
    if (store(&s->of_master, cell, CELL_MASTER, outcome)) {
        s->master = s->of_master.status;
        explain_withheld(&s->of_master, cell, CELL_MASTER);
    }
}

static bool is_same_replica(const struct view *view, const struct wire_status *status)
{
    return view->answered && view->status->replica == status->replica &&
           text_equals(view->status->cell_id, status->cell_id);
}

/* Is the replica of view `at` better shown by another view: an earlier one, or a direct one? */
static bool is_duplicate(const struct cell_status *s, size_t at)
{
    const struct wire_status *status = s->views[at].status;
    for (size_t i = 0; i < s->count; i++) {
        if (is_same_replica(&s->views[i], status)) {
            const bool direct = s->views[i].status->via == 0;
            if (direct == (status->via == 0) ? i < at : direct) {
                return true;
            }
        }
    }
    return false;
}

/* From where the client runs, an advertised address may lead to a different cell. */
static bool is_of_given_cell(const struct cell_status *s, const struct cell *cell, size_t at)
{
    bool found = at < cell_given_count(cell) || cell_is_relay(cell, at);
    for (size_t i = 0; i < s->count && !found; i++) {
        found = (i < cell_given_count(cell) || cell_is_relay(cell, i)) && s->views[i].answered &&
                !cell_status_is_foreign(s->views[i].status, s->views[at].status);
    }
    return found;
}

/* Goes by the order of the endpoints, so that the result doesn't depend on which was faster. */
static void find_master_and_duplicates(struct cell_status *s, const struct cell *cell)
{
    s->master = NULL;
    for (size_t i = 0; i < s->count; i++) {
        struct view *view = &s->views[i];
        view->duplicate = view->answered && is_duplicate(s, i);
        if (view->answered && wire_is_master(view->status) && is_of_given_cell(s, cell, i) &&
            (s->master == NULL || view->status->epoch > s->master->epoch)) {
            s->master = view->status;
            s->master_endpoint = i;
        }
    }
}

/* Has a replica answered at an address that it doesn't advertise, as behind a load balancer? */
static bool is_translated(const struct cell_status *s, const struct cell *cell, size_t i)
{
    const char *endpoint = cell_endpoint(cell, i);
    return s->views[i].answered && !address_is_local(text_of(endpoint)) &&
           cell_status_member_at(s->views[i].status, endpoint) == NULL;
}

/* How much longer to wait for the other endpoints.  While all signs are that this client can't
 * reach the advertised addresses, it doesn't wait long for them. */
static uint64_t patience_ms(const struct cell_status *s, const struct cell *cell)
{
    for (size_t i = 0; i < s->count; i++) {
        if ((i < cell_given_count(cell) || s->views[i].answered) && !is_translated(s, cell, i)) {
            return CELL_PATIENCE_MS;
        }
    }
    return TRANSLATED_MS;
}

/* The only endpoint may be a load balancer, so another connection may reach another replica. */
static bool may_be_balancer(const struct cell *cell)
{
    return cell_given_count(cell) == 1 && !cell_is_local(cell);
}

/* Returns how long the first response took; 0: none came. */
static uint64_t ask_all(struct cell *cell, uint64_t deadline_ms, struct cell_status *s)
{
    const uint64_t start_ms = clock_now_ms();
    uint64_t until_ms = UINT64_MAX, first_ms = 0;
    bool over[CELL_ENDPOINTS_MAX] = {false};
    struct wire_reply reply;
    for (;;) {
        for (; s->count < cell_endpoint_count(cell); s->count++) {
            cell_begin(cell, s->count, &status_request, deadline_ms);
        }
        /* A load balancer may have chosen a replica that hangs. */
        const uint64_t again_ms = start_ms + s->count * CELL_PATIENCE_MS;
        const bool hedges = first_ms == 0 && may_be_balancer(cell) && s->count <= HEDGES_MAX &&
                            again_ms < deadline_ms;
        const size_t i = cell_await(cell, hedges ? again_ms : until_ms);
        if (i == CELL_ENDPOINTS_MAX) {
            if (hedges && clock_now_ms() >= again_ms && cell_add_relay(cell, /* endpoint= */ 0)) {
                continue;
            }
            break;
        }
        over[i] = true;
        if (store(&s->views[i], cell, i, cell_end(cell, i, &reply))) {
            cell_learn(cell, s->views[i].status);
        }
        if (s->views[i].answered || cell_is_refused(cell, i)) {
            const uint64_t now_ms = clock_now_ms();
            first_ms = first_ms != 0 ? first_ms : now_ms - start_ms + 1;
            until_ms = now_ms + (now_ms - start_ms) + patience_ms(s, cell);
        }
    }
    for (size_t i = 0; i < s->count; i++) {
        if (!over[i]) {
            (void)store(&s->views[i], cell, i, cell_end(cell, i, &reply));
        }
    }
    find_master_and_duplicates(s, cell);
    return first_ms;
}

/* If a relay has reached a follower, replaces its view by the master's.  A replica that knows no
 * master isn't asked, because it would hold the request. */
static void forward_relay(struct cell *cell, size_t relay, uint64_t deadline_ms,
                          struct cell_status *s)
{
    struct view *view = &s->views[relay], forwarded = {.answered = false};
    struct wire_reply reply;
    if (s->master != NULL || !view->answered || view->status->master == 0) {
        return;
    }
    cell_set_forwarded(cell, relay, /* forwarded= */ true);
    const enum cell_outcome outcome = cell_call(cell, relay, &status_request, deadline_ms, &reply);
    if (store(&forwarded, cell, relay, outcome) && wire_is_master(forwarded.status)) {
        free_view(view);
        *view = forwarded;
        find_master_and_duplicates(s, cell);
    } else {
        free_view(&forwarded);
        cell_set_forwarded(cell, relay, /* forwarded= */ false);
    }
}

/* Seeks the master through new connections to an endpoint.  A load balancer may lead some of them
 * to replicas that are down or cut off, so this continues until the replicas repeat. */
static void ask_through(struct cell *cell, size_t endpoint, uint64_t wait_ms, uint64_t deadline_ms,
                        struct cell_status *s)
{
    const struct view *given = &s->views[endpoint];
    const bool varies = given->answered ? is_translated(s, cell, endpoint)
                                        : may_be_balancer(cell) && given->line.size == 0 &&
                                              !cell_is_refused(cell, endpoint);
    const bool follows = given->answered && given->status->master != 0;
    unsigned tries = varies ? RELAYS_MAX : follows ? 1 : 0, misses = 0;
    for (; tries > 0 && misses < MISSES_MAX && s->master == NULL && clock_now_ms() < deadline_ms &&
           cell_add_relay(cell, endpoint);
         tries--) {
        const size_t i = s->count++;
        const uint64_t until_ms =
            min_of(deadline_ms, clock_now_ms() + (given->answered ? wait_ms : HOLD_MS));
        struct wire_reply reply;
        (void)store(&s->views[i], cell, i, cell_call(cell, i, &status_request, until_ms, &reply));
        find_master_and_duplicates(s, cell);
        forward_relay(cell, i, min_of(deadline_ms, clock_now_ms() + wait_ms), s);
        misses += s->views[i].duplicate || clock_now_ms() >= until_ms;
    }
}

/* An endpoint's failure tells nothing if a relay has succeeded there or, for a learned endpoint,
 * if its replica has answered at a translated address or through a relay. */
static bool is_redundant(const struct cell_status *s, const struct cell *cell, size_t at)
{
    const char *endpoint = cell_endpoint(cell, at);
    bool redundant = cell_is_relay(cell, at);
    for (size_t i = 0; i < s->count && !redundant; i++) {
        if (s->views[i].answered) {
            const struct wire_status *status = s->views[i].status;
            const struct wire_member *m = cell_status_member_at(status, endpoint);
            redundant = strcmp(endpoint, cell_endpoint(cell, i)) == 0 ||
                        (at >= cell_given_count(cell) && m != NULL && m->id == status->replica &&
                         (is_translated(s, cell, i) || cell_is_relay(cell, i)));
        }
    }
    return redundant;
}

void cell_status_take(struct cell *cell, uint64_t deadline_ms, struct cell_status *ret_status)
{
    struct cell_status *s = ret_status;
    *s = (struct cell_status){.count = 0};
    cell_drop_relays(cell);
    /* A relay needs two connections, the client's and the follower's. */
    const uint64_t wait_ms = CELL_PATIENCE_MS + 2 * ask_all(cell, deadline_ms, s);
    for (size_t i = 0; i < s->count; i++) {
        if (cell_is_relay(cell, i)) {
            forward_relay(cell, i, min_of(deadline_ms, clock_now_ms() + wait_ms), s);
        }
    }
    for (size_t i = 0; i < cell_given_count(cell); i++) {
        ask_through(cell, i, wait_ms, deadline_ms, s);
    }
    for (size_t i = 0; i < s->count; i++) {
        s->views[i].redundant = !s->views[i].answered && is_redundant(s, cell, i);
    }
    if (s->master != NULL) {
        explain_withheld(&s->views[s->master_endpoint], cell, s->master_endpoint);
    }
}

/* Is there a member that doesn't answer here, while the master still counts it, but has
 * received nothing from it for the last `silent_ms`? */
static bool doubts_member(const struct cell_status *s, uint64_t silent_ms)
{
    for (uint32_t at = 0; at < s->master->members_count; at++) {
        const struct wire_member *m = &s->master->members[at];
        bool answered = false;
        for (size_t i = 0; i < s->count && !answered; i++) {
            answered = s->views[i].answered && s->views[i].status->replica == m->id &&
                       !cell_status_is_foreign(s->master, s->views[i].status);
        }
        if (!answered && !health_is_silent(s->master, m) && m->heard_ms_ago >= silent_ms) {
            return true;
        }
    }
    return false;
}

/* The same for a master that a follower names.  Also true if all members answer, because they may
 * have just started, and be about to elect their first master. */
static bool doubts_master(const struct cell_status *s, uint64_t silent_ms)
{
    uint32_t answered = 0;
    for (size_t i = 0; i < s->count; i++) {
        const struct wire_status *status = s->views[i].answered ? s->views[i].status : NULL;
        const struct wire_member *m =
            status != NULL ? cell_status_member(status, status->master) : NULL;
        answered += status != NULL && !s->views[i].duplicate;
        if ((m != NULL && m->heard_ms_ago >= silent_ms) ||
            (status != NULL && answered == status->members_count)) {
            return true;
        }
    }
    return false;
}

/* Replaces the master's status by a new one.  False: it isn't the master any more. */
static bool ask_master_again(struct cell *cell, uint64_t timeout_ms, struct cell_status *s)
{
    struct view *view = &s->views[s->master_endpoint];
    struct wire_reply reply;
    const uint64_t deadline_ms = clock_now_ms() + min_of(timeout_ms, CELL_PATIENCE_MS);
    const bool serves =
        store(view, cell, s->master_endpoint,
              cell_call(cell, s->master_endpoint, &status_request, deadline_ms, &reply)) &&
        wire_is_master(view->status);
    s->master = view->status;
    return serves;
}

void cell_status_confirm(struct cell *cell, uint64_t timeout_ms, struct cell_status *s)
{
    const uint64_t since_ms = clock_now_ms();
    uint64_t silent_ms = 0;
    while (clock_now_ms() < since_ms + min_of(CONFIRM_MS, timeout_ms) &&
           (s->master == NULL
                ? doubts_master(s, silent_ms)
                : !health_is_withheld(s->master) && doubts_member(s, silent_ms))) {
        clock_sleep_ms(PAUSE_MS);
        silent_ms = clock_now_ms() - since_ms;
        if (s->master == NULL || !ask_master_again(cell, timeout_ms, s)) {
            cell_status_free(s);
            cell_status_take(cell, clock_now_ms() + timeout_ms, s);
        }
    }
}

void cell_status_judge(const struct cell_status *s, const struct cell *cell,
                       const struct lockctl *ctl, struct health *ret_health)
{
    struct health_answer answers[CELL_ENDPOINTS_MAX];
    size_t count = 0;
    for (size_t i = 0; i < s->count; i++) {
        const struct view *view = &s->views[i];
        if (view->redundant) {
            continue;
        }
        const bool withheld = view->answered && health_is_withheld(view->status);
        answers[count++] = (struct health_answer){
            .endpoint = cell_endpoint(cell, i),
            .status = view->answered ? view->status : NULL,
            .trouble = view->trouble,
            .advice =
                endpoint_advice(ctl, withheld ? identity_advice(ctl) : cell_tls_advice(cell, i)),
            .refused = !view->answered && (view->line.size > 0 || cell_is_refused(cell, i) ||
                                           cell_was_turned_away(cell, i)),
            .unroutable = cell_is_unroutable(cell, i),
            .duplicate = view->duplicate,
            .learned = i >= cell_given_count(cell) && !cell_is_relay(cell, i),
            .foreign = view->answered && cell_status_is_foreign(s->master, view->status)};
    }
    health_judge_cell(ret_health, s->master, answers, count);
}

const struct wire_member *cell_status_member(const struct wire_status *master, uint64_t id)
{
    for (uint32_t i = 0; master != NULL && i < master->members_count; i++) {
        if (master->members[i].id == id) {
            return &master->members[i];
        }
    }
    return NULL;
}

bool cell_status_is_in_contact(const struct wire_status *master, const struct wire_member *member)
{
    return member != NULL && !health_is_withheld(master) && !health_is_silent(master, member);
}

bool cell_status_is_foreign(const struct wire_status *master, const struct wire_status *status)
{
    return master != NULL && !text_equals(master->cell, status->cell);
}

const struct wire_member *cell_status_member_at(const struct wire_status *master,
                                                const char *endpoint)
{
    for (uint32_t i = 0; master != NULL && i < master->members_count; i++) {
        if (text_equals(master->members[i].client, text_of(endpoint))) {
            return &master->members[i];
        }
    }
    return NULL;
}

bool cell_status_denies_without_reason(const struct wire_status *status)
{
    char version[sizeof "255.255.255"];
    snprintf(version, sizeof version, "%.*s", width(status->version), status->version.chars);
    return strverscmp(version, "0.4.0") < 0;
}
