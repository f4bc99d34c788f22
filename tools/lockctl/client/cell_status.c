/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_status.c -- see cell_status.h.
 */
#include "tools/lockctl/client/cell_status.h"

#include "paxos/base/min_max.h"
#include "tools/lockctl/os/clock.h"

#include <stdio.h>

enum {
    CONFIRM_MS = 1000, /* Twice the default lease of a master. */
    PAUSE_MS = 50,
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
    const struct wire_text line = cell_reply_line(cell);
    wire_append(&view->line, line.data, line.size);
    if (!wire_parse_reply(&view->memory, OP_CELL_STATUS, line, &reply, view->trouble)) {
        return false;
    }
    snprintf(view->trouble, sizeof view->trouble, "%.*s", width(reply.message),
             reply.message.size > 0 ? reply.message.data : "");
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
    const struct wire_text why =
        refused ? reply.message : text_of("this client has not identified itself");
    snprintf(view->trouble, sizeof view->trouble, "%.*s", width(why), why.data);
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

static bool has_answered(const struct cell_status *s, size_t before,
                         const struct wire_status *status)
{
    for (size_t i = 0; i < before; i++) {
        const struct view *view = &s->views[i];
        if (view->answered && view->status->replica == status->replica &&
            text_equals(view->status->cell_id, status->cell_id)) {
            return true;
        }
    }
    return false;
}

/* Goes by the order of the endpoints, so that the result doesn't depend on which was faster. */
static void find_master_and_duplicates(struct cell_status *s)
{
    s->master = NULL;
    for (size_t i = 0; i < s->count; i++) {
        struct view *view = &s->views[i];
        view->duplicate = view->answered && has_answered(s, i, view->status);
        if (view->answered && view->status->serving &&
            (s->master == NULL || view->status->epoch > s->master->epoch)) {
            s->master = view->status;
            s->master_endpoint = i;
        }
    }
}

void cell_status_take(struct cell *cell, uint64_t deadline_ms, struct cell_status *ret_status)
{
    struct cell_status *s = ret_status;
    const uint64_t start_ms = clock_now_ms();
    uint64_t until_ms = UINT64_MAX;
    bool over[CELL_ENDPOINTS_MAX] = {false};
    struct wire_reply reply;
    *s = (struct cell_status){.count = 0};
    for (;;) {
        for (; s->count < cell_endpoint_count(cell); s->count++) {
            cell_begin(cell, s->count, &status_request, deadline_ms);
        }
        const size_t i = cell_await(cell, until_ms);
        if (i == CELL_ENDPOINTS_MAX) {
            break;
        }
        over[i] = true;
        if (store(&s->views[i], cell, i, cell_end(cell, i, &reply))) {
            cell_learn(cell, s->views[i].status);
        }
        if (s->views[i].answered || cell_is_refused(cell, i)) {
            const uint64_t now_ms = clock_now_ms();
            until_ms = now_ms + (now_ms - start_ms) + CELL_PATIENCE_MS;
        }
    }
    for (size_t i = 0; i < s->count; i++) {
        if (!over[i]) {
            (void)store(&s->views[i], cell, i, cell_end(cell, i, &reply));
        }
    }
    find_master_and_duplicates(s);
    if (s->master != NULL) {
        explain_withheld(&s->views[s->master_endpoint], cell, s->master_endpoint);
    }
}

/* Is there a member that doesn't answer here, while the master still counts it, but has
 * received nothing from it for the last `silent_ms`? */
static bool doubts_member(const struct cell_status *s, const struct cell *cell,
                          uint64_t silent_ms)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct wire_member *m =
            s->views[i].answered ? NULL
                                 : cell_status_member_at(s->master, cell_endpoint(cell, i));
        if (m != NULL && !health_is_silent(s->master, m) && m->heard_ms_ago >= silent_ms) {
            return true;
        }
    }
    return false;
}

/* The same for a master that a follower names. */
static bool doubts_master(const struct cell_status *s, uint64_t silent_ms)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct wire_status *status = s->views[i].answered ? s->views[i].status : NULL;
        const struct wire_member *m =
            status != NULL ? cell_status_member(status, status->master) : NULL;
        if (m != NULL && m->heard_ms_ago >= silent_ms) {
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
        view->status->serving;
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
                : !health_is_withheld(s->master) && doubts_member(s, cell, silent_ms))) {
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
    for (size_t i = 0; i < s->count; i++) {
        const struct view *view = &s->views[i];
        const bool withheld = view->answered && health_is_withheld(view->status);
        answers[i] = (struct health_answer){
            .endpoint = cell_endpoint(cell, i),
            .status = view->answered ? view->status : NULL,
            .trouble = view->trouble,
            .advice =
                endpoint_advice(ctl, withheld ? identity_advice(ctl) : cell_tls_advice(cell, i)),
            .refused = !view->answered && (view->line.size > 0 || cell_is_refused(cell, i)),
            .duplicate = view->duplicate,
            .foreign = view->answered && cell_status_is_foreign(s->master, view->status)};
    }
    health_judge_cell(ret_health, s->master, answers, s->count);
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
    snprintf(version, sizeof version, "%.*s", width(status->version), status->version.data);
    return strverscmp(version, "0.4.0") < 0;
}
