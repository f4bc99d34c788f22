/* SPDX-License-Identifier: Apache-2.0
 *
 * survey.c -- asks each cell of a group on a thread of its own.  survey.h has the contract.
 */
#include "tools/lockctl/client/survey.h"

#include "lease/api/group_backup.h"
#include "lease/api/group_order.h"
#include "paxos/base/min_max.h"
#include "tools/lockctl/os/clock.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    LIST_MAX = CELL_ENDPOINTS_MAX * CELL_ADDRESS_MAX, /* Bytes of a list of endpoints. */
    PAUSE_MS = 200,                                   /* Between the samples of survey_settle(). */
};

static_assert((int)LIST_MAX > (int)GROUP_ENDPOINTS_MAX, "a cell's endpoints in the map fit");

/* A cell of the group that has answered at some of the user's endpoints. */
struct given {
    char name[GROUP_NAME_MAX + 1];
    uint64_t id;
    bool is_restored;
    char endpoints[LIST_MAX];
};

/* A cell to ask. */
struct probe {
    uint64_t id;
    char endpoints[LIST_MAX];
    struct cell *cell; /* NULL: the endpoints are malformed, or memory ran out. */
    struct health_doubts doubts;
    bool acls_denied; /* The query isn't repeated, because the cell audits each denial. */

    /* For one sample. */
    const struct survey *survey;
    uint64_t deadline_ms;
    struct survey_cell *answer;
    struct health_cell *judged;
    struct wire_buffer newer_map; /* The text of the cell's map, if that is newer. */
};

struct survey {
    const struct lockctl *ctl;
    uint32_t overview_limit;
    struct wire_buffer text; /* Of the map; empty: none was found yet. */
    struct group_map map;
    struct given given[CELL_ENDPOINTS_MAX];
    uint32_t given_count;
    struct probe probes[SURVEY_CELLS_MAX];
    char trouble[CELL_ADDRESS_MAX + CELL_WHY_MAX + 2];
};

struct survey *survey_new(const struct lockctl *ctl, uint32_t overview_limit)
{
    struct survey *s = calloc(1, sizeof *s);
    if (s != NULL) {
        s->ctl = ctl;
        s->overview_limit = overview_limit;
    }
    return s;
}

void survey_free(struct survey *s)
{
    if (s == NULL) {
        return;
    }
    for (uint32_t i = 0; i < SURVEY_CELLS_MAX; i++) {
        cell_free(s->probes[i].cell);
    }
    wire_buffer_free(&s->text);
    free(s);
}

/* ---------------------------------------------------------------------- map */

/* Returns 0 if the replica has yet to join its cell. */
static uint64_t id_of(const struct wire_status *status)
{
    uint64_t id;
    return group_parse_number(status->cell_id, 16, &id) ? id : 0;
}

static bool has_newer_map(const struct survey *s, const struct wire_status *status)
{
    return status->group.size > 0 &&
           (s->text.size == 0 || (bytes_equal(status->group, s->map.name) &&
                                  status->group_epoch > s->map.epoch));
}

/* A stale read, which any replica answers, even without a master. */
static enum cell_outcome read_map(struct cell *cell, size_t endpoint, uint64_t deadline_ms,
                                  struct wire_reply *ret_reply)
{
    const struct wire_request get = {.method = OP_NODE_GET,
                                     .name = text_of("/ls/local/" GROUP_FILE),
                                     .level = WIRE_STALE,
                                     .if_generation = LEASE_ANY,
                                     .if_instance = LEASE_ANY};
    return cell_call(cell, endpoint, &get, deadline_ms, ret_reply);
}

/* Returns false unless `text` is a valid map, and the newest so far. */
static bool adopt_map(struct survey *s, struct bytes text)
{
    struct wire_buffer copy = {.size = 0};
    struct group_map map;
    wire_append(&copy, text.chars, text.size);
    if (copy.failed || !group_map_parse(bytes_of(copy.data, copy.size), &map) ||
        (s->text.size > 0 && map.epoch <= s->map.epoch)) {
        wire_buffer_free(&copy);
        return false;
    }
    wire_buffer_free(&s->text);
    s->text = copy;
    s->map = map;
    return true;
}

static void note_given(struct survey *s, const char *endpoint, const struct wire_status *status)
{
    const uint64_t id = id_of(status);
    struct given *g = s->given;
    while (g < s->given + s->given_count && g->id != id) {
        g++;
    }
    if (g == s->given + s->given_count) {
        s->given_count++;
        *g = (struct given){.id = id, .is_restored = status->group_restored};
        snprintf(g->name, sizeof g->name, "%.*s", width(status->cell), status->cell.chars);
    }
    const size_t used = strlen(g->endpoints);
    if (used == 0 || strcmp(g->endpoints, endpoint) != 0) {
        snprintf(g->endpoints + used, sizeof g->endpoints - used, "%s%s", used > 0 ? "," : "",
                 endpoint);
    }
}

const struct wire_status *survey_first_in_group(const struct cell_status *status)
{
    for (size_t i = 0; i < status->count; i++) {
        if (status->views[i].answered && status->views[i].status->group.size > 0) {
            return status->views[i].status;
        }
    }
    return NULL;
}

bool survey_find(struct survey *s, struct cell *cell, const struct cell_status *status,
                 uint64_t deadline_ms)
{
    s->given_count = 0;
    for (size_t i = 0; i < status->count; i++) {
        const struct view *view = &status->views[i];
        struct wire_reply reply;
        if (view->answered && has_newer_map(s, view->status)) {
            const struct bytes why =
                read_map(cell, i, deadline_ms, &reply) != CELL_ANSWERED
                    ? text_of(cell_trouble(cell, i))
                : reply.error != WIRE_OK       ? reply.message
                : !adopt_map(s, reply.content) ? text_of("it is malformed")
                                               : text_of("");
            snprintf(s->trouble, sizeof s->trouble, "%s: %.*s", cell_endpoint(cell, i), width(why),
                     why.chars);
        }
    }
    for (size_t i = 0; s->text.size > 0 && i < status->count; i++) {
        const struct view *view = &status->views[i];
        if (view->answered && (i < cell_given_count(cell) || cell_is_relay(cell, i)) &&
            bytes_equal(view->status->group, s->map.name)) {
            note_given(s, cell_endpoint(cell, i), view->status);
        }
    }
    return s->text.size > 0;
}

const char *survey_trouble(const struct survey *s)
{
    return s->trouble;
}

/* ----------------------------------------------------------------- one cell */

/* Returns the view that speaks for the cell, or NULL if no replica has answered.  A different cell
 * may have taken over some of the endpoints, so a replica of the right cell is preferred. */
static const struct view *choose_view(struct cell_status *status, uint64_t id)
{
    const struct view *best =
        status->master != NULL ? &status->views[status->master_endpoint] : NULL;
    for (const struct view *view = status->views; view < status->views + status->count; view++) {
        if (view->answered &&
            (best == NULL || (id_of(view->status) == id &&
                              (id_of(best->status) != id ||
                               (wire_is_master(view->status) && !wire_is_master(best->status)))))) {
            best = view;
        }
    }
    status->master = best != NULL && wire_is_master(best->status) ? best->status : NULL;
    status->master_endpoint = best != NULL ? (size_t)(best - status->views) : 0;
    return best;
}

static void ask_acls(struct probe *p, size_t master)
{
    uint8_t order[GROUP_MESSAGE_MAX - GROUP_PIECE_MAX];
    struct writer w = writer_over(order, sizeof order);
    group_order_encode(&(struct group_order){.step = GROUP_LOOK, .cell = p->id}, &w);
    const struct wire_request query = {.method = OP_GROUP_QUERY,
                                       .has_content = true,
                                       .content = bytes_of(w.data, w.size),
                                       .if_generation = LEASE_ANY,
                                       .if_instance = LEASE_ANY};
    struct wire_reply reply;
    struct group_report report;
    if (cell_call(p->cell, master, &query, p->deadline_ms, &reply) != CELL_ANSWERED) {
        return;
    }
    p->acls_denied = reply.error == WIRE_DENIED;
    if (reply.error == WIRE_OK && group_report_decode(reply.content, &report) &&
        report.verdict == GROUP_DONE) {
        p->judged->has_acls = true;
        p->judged->acls_digest = report.acls_digest;
    }
}

static void ask_overview(struct probe *p, size_t master)
{
    const struct wire_request request = {.method = OP_CELL_OVERVIEW,
                                         .limit = p->survey->overview_limit};
    struct survey_cell *answer = p->answer;
    struct wire_reply reply;
    char detail[WIRE_DETAIL_MAX];
    if (cell_call(p->cell, master, &request, p->deadline_ms, &reply) != CELL_ANSWERED ||
        reply.error != WIRE_OK) {
        return;
    }
    const struct bytes line = cell_reply_line(p->cell);
    wire_append(&answer->line, line.chars, line.size);
    if (!answer->line.failed &&
        wire_parse_reply(&answer->memory, OP_CELL_OVERVIEW,
                         (struct bytes){.chars = answer->line.data, .size = answer->line.size},
                         &reply, detail)) {
        answer->overview = reply.overview;
    }
}

/* A thread's function.  It only reads the survey. */
static void *ask_cell(void *context)
{
    struct probe *p = context;
    struct cell_status *status = &p->answer->status;
    struct wire_reply reply;
    if (p->cell == NULL) {
        p->judged->refused = true;
        p->answer->own.verdict = HEALTH_UNKNOWN;
        strcpy(p->answer->own.summary, "its endpoints in the map are malformed, or this client is "
                                       "out of memory; see: lockctl group show");
        return NULL;
    }
    cell_status_take(p->cell, p->deadline_ms, status);
    /* It may take twice its timeout, and less than this isn't enough for an answer. */
    if (clock_until_ms(p->deadline_ms) >= CELL_PATIENCE_MS / 2) {
        cell_status_confirm(p->cell, clock_until_ms(p->deadline_ms) / 2, status);
    }
    const struct view *view = choose_view(status, p->id);
    cell_status_judge(status, p->cell, p->survey->ctl, &p->answer->own);
    for (size_t i = 0; i < status->count; i++) {
        p->judged->refused = p->judged->refused || status->views[i].denied ||
                             (!status->views[i].answered && cell_is_refused(p->cell, i));
    }
    if (view == NULL) {
        return NULL;
    }
    const size_t endpoint = (size_t)(view - status->views);
    p->judged->status = view->status;
    if (has_newer_map(p->survey, view->status) &&
        read_map(p->cell, endpoint, p->deadline_ms, &reply) == CELL_ANSWERED &&
        reply.error == WIRE_OK) {
        wire_append(&p->newer_map, reply.content.chars, reply.content.size);
    }
    if (status->master != NULL && id_of(status->master) == p->id) {
        if (!p->acls_denied) {
            ask_acls(p, endpoint);
        }
        if (p->survey->overview_limit > 0) {
            ask_overview(p, endpoint);
        }
    }
    return NULL;
}

/* ---------------------------------------------------------------- all cells */

/* Makes `cell` the sample's next cell.  Keeps the connections and doubts of the last sample if the
 * same cell had that position. */
static void add_cell(struct survey *s, struct survey_sample *sample, const struct group_cell *cell,
                     const struct given *given)
{
    const uint32_t i = sample->group.count++;
    struct probe *p = &s->probes[i];
    const struct bytes endpoints =
        given != NULL ? text_of(given->endpoints) : cell->endpoints;
    if (p->id != cell->id || !group_is_word(endpoints, p->endpoints)) {
        cell_free(p->cell);
        *p = (struct probe){.id = cell->id, .survey = s};
        memcpy(p->endpoints, endpoints.data, endpoints.size);
        p->cell = cell_new(s->ctl, p->endpoints, /* with_credential= */ true);
        if (p->cell != NULL && given == NULL) {
            cell_set_from_map(p->cell);
        }
    }
    p->answer = &sample->cells[i];
    p->judged = &sample->judged[i];
    memcpy(p->answer->name, cell->name.data, cell->name.size);
    snprintf(p->answer->id, sizeof p->answer->id, "%016" PRIx64, cell->id);
    *p->judged = (struct health_cell){.name = p->answer->name,
                                      .id = p->answer->id,
                                      .is_listed = i < s->map.cells_count,
                                      .is_detached = group_endpoints_detached(endpoints),
                                      .own = &p->answer->own,
                                      .doubts = p->doubts};
}

static void add_cells(struct survey *s, struct survey_sample *sample)
{
    bool used[CELL_ENDPOINTS_MAX] = {false};
    for (const struct group_cell *cell = s->map.cells; cell < s->map.cells + s->map.cells_count;
         cell++) {
        const struct given *found = NULL;
        for (const struct given *g = s->given; g < s->given + s->given_count; g++) {
            const bool succeeds = g->is_restored && group_is_word(cell->name, g->name);
            found = g->id == cell->id || (found == NULL && succeeds) ? g : found;
        }
        if (found != NULL) {
            used[found - s->given] = true;
        }
        add_cell(s, sample, cell, found);
    }
    for (uint32_t i = 0; i < s->given_count; i++) {
        const struct given *g = &s->given[i];
        if (!used[i]) {
            add_cell(s, sample, &(struct group_cell){text_of(g->name), .id = g->id}, g);
        }
    }
}

struct survey_sample *survey_take(struct survey *s, uint64_t deadline_ms)
{
    struct survey_sample *sample = calloc(1, sizeof *sample);
    if (sample == NULL || (sample->cells = calloc(s->map.cells_count + s->given_count,
                                                  sizeof *sample->cells)) == NULL) {
        free(sample);
        return NULL;
    }
    memcpy(sample->name, s->map.name.data, s->map.name.size);
    sample->group = (struct health_group){.name = sample->name,
                                          .epoch = s->map.epoch,
                                          .cells = sample->judged,
                                          .asked_ms = clock_now_ms()};
    add_cells(s, sample);

    const uint32_t count = sample->group.count;
    pthread_t threads[SURVEY_CELLS_MAX];
    bool started[SURVEY_CELLS_MAX];
    for (uint32_t i = 0; i < count; i++) {
        s->probes[i].deadline_ms = deadline_ms;
        started[i] =
            pthread_create(&threads[i], /* attributes= */ NULL, ask_cell, &s->probes[i]) == 0;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (started[i]) {
            pthread_join(threads[i], /* ret_value= */ NULL);
        } else {
            (void)ask_cell(&s->probes[i]);
        }
    }
    for (struct probe *p = s->probes; p < s->probes + count; p++) {
        const struct bytes text = {.chars = p->newer_map.data, .size = p->newer_map.size};
        if (text.size > 0 && adopt_map(s, text)) {
            sample->is_outdated = true;
        }
        wire_buffer_free(&p->newer_map);
        sample->acls_denied = sample->acls_denied || p->acls_denied;
    }
    return sample;
}

void survey_sample_free(struct survey_sample *sample)
{
    if (sample == NULL) {
        return;
    }
    for (struct survey_cell *c = sample->cells; c < sample->cells + sample->group.count; c++) {
        cell_status_free(&c->status);
        health_free(&c->own);
        wire_memory_free(&c->memory);
        wire_buffer_free(&c->line);
    }
    health_free(&sample->health);
    free(sample->cells);
    free(sample);
}

bool survey_judge(struct survey *s, struct survey_sample *sample, uint64_t settled_ms)
{
    sample->group.settled_ms = settled_ms;
    const bool settled = health_judge_group(&sample->health, &sample->group);
    for (uint32_t i = 0; i < sample->group.count; i++) {
        s->probes[i].doubts = sample->judged[i].doubts;
    }
    return settled;
}

struct survey_sample *survey_settle(struct survey *s, uint64_t step_ms, uint64_t deadline_ms)
{
    uint64_t first_ms = 0;
    for (bool is_first = true;; is_first = false) {
        const uint64_t until_ms = min_of(deadline_ms, clock_now_ms() + step_ms);
        struct survey_sample *sample = survey_take(s, until_ms);
        if (sample == NULL) {
            return NULL;
        }
        const uint64_t asked_ms = sample->group.asked_ms;
        first_ms = first_ms != 0 ? first_ms : asked_ms;
        /* A sample that is cut short would report cells that are merely slow. */
        const uint64_t needed_ms = clock_now_ms() - asked_ms + CELL_PATIENCE_MS / 2;
        const bool last = asked_ms - first_ms >= HEALTH_SETTLE_MS ||
                          clock_until_ms(deadline_ms) < needed_ms + PAUSE_MS;
        const bool settled = survey_judge(s, sample, last ? first_ms : 0);
        if (sample->is_outdated && !last) {
            first_ms = is_first ? 0 : first_ms; /* The endpoints had an old map, so start again. */
            survey_sample_free(sample);
            continue;
        }
        if (settled || last) {
            return sample;
        }
        survey_sample_free(sample);
        clock_sleep_ms(PAUSE_MS);
    }
}
