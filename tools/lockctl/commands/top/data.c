/* SPDX-License-Identifier: Apache-2.0
 *
 * data.c -- see data.h.
 */
#include "tools/lockctl/commands/top/data.h"

#include "paxos/base/min_max.h"
#include "tools/lockctl/commands/top/merge.h"
#include "tools/lockctl/os/clock.h"

#include <stdio.h>
#include <stdlib.h>

enum { CELL_WAIT_MS = 2000 /* A cell that hangs delays a live view by at most this long. */ };

/* Returns the master's endpoint or, without a master, the endpoint of a replica that answers
 * and has a state.  Returns CELL_ENDPOINTS_MAX if there is none. */
static size_t choose_endpoint(const struct cell_status *s)
{
    if (s->master != NULL) {
        return s->master_endpoint;
    }
    for (size_t i = 0; i < s->count; i++) {
        if (s->views[i].answered && !s->views[i].status->stateless) {
            return i;
        }
    }
    return CELL_ENDPOINTS_MAX;
}

/* Copies the reply, because the next request overwrites it. */
static bool store_overview(struct top_data *data, struct bytes line)
{
    struct wire_reply reply;
    wire_append(&data->line, line.chars, line.size);
    if (data->line.failed ||
        !wire_parse_reply(&data->memory, OP_CELL_OVERVIEW,
                          (struct bytes){.chars = data->line.data, .size = data->line.size},
                          &reply, data->trouble)) {
        return false;
    }
    data->overview = reply.overview;
    return true;
}

static void take_overview(struct top_data *data, struct cell *cell, uint64_t deadline_ms)
{
    struct wire_request request = {.method = OP_CELL_OVERVIEW, .limit = TOP_LIST_ASKED};
    struct wire_reply reply;
    const size_t endpoint = choose_endpoint(&data->status);
    if (endpoint == CELL_ENDPOINTS_MAX) {
        snprintf(data->trouble, sizeof data->trouble, "no replica that has a state has answered");
    } else if (cell_call(cell, endpoint, &request, deadline_ms, &reply) != CELL_ANSWERED) {
        snprintf(data->trouble, sizeof data->trouble, "%s: %s", cell_endpoint(cell, endpoint),
                 cell_trouble(cell, endpoint));
    } else if (reply.error == WIRE_METHOD_NOT_FOUND) {
        snprintf(data->trouble, sizeof data->trouble,
                 "replica %llu runs an older version, which has no overview of locks",
                 (unsigned long long)data->status.views[endpoint].status->replica);
    } else if (reply.error != WIRE_OK) {
        snprintf(data->trouble, sizeof data->trouble, "%.*s", width(reply.message),
                 reply.message.chars);
    } else {
        store_overview(data, cell_reply_line(cell));
    }
}

static struct top_totals totals_of(const struct wire_overview *o)
{
    if (o == NULL || !o->has_totals) {
        return (struct top_totals){.replica = 0};
    }
    return (struct top_totals){.replica = o->replica,
                               .counted_ms = o->totals.counted_ms,
                               .reads = o->totals.reads,
                               .writes = o->totals.writes,
                               .keepalives = o->totals.keepalives,
                               .events = o->totals.events};
}

/* Computes the rates between two totals.  They are unknown after a restart, because the replica
 * then counts from 0 again. */
static struct top_rates rates_of(const struct top_totals *now, const struct top_totals *before)
{
    if (now->replica == 0 || now->replica != before->replica ||
        now->counted_ms <= before->counted_ms || now->reads < before->reads ||
        now->writes < before->writes || now->keepalives < before->keepalives ||
        now->events < before->events) {
        return (struct top_rates){.known = false};
    }
    const double seconds = (double)(now->counted_ms - before->counted_ms) / 1000;
    return (struct top_rates){
        .known = true,
        .reads = (double)(now->reads - before->reads) / seconds,
        .writes = (double)(now->writes - before->writes) / seconds,
        .keepalives = (double)(now->keepalives - before->keepalives) / seconds,
        .events = (double)(now->events - before->events) / seconds,
    };
}

/* Later samples confirm the doubts of this one. */
static struct survey_sample *take_next(struct survey *survey, uint64_t wait_ms)
{
    struct survey_sample *sample = survey_take(survey, clock_now_ms() + wait_ms);
    if (sample != NULL && sample->is_outdated) {
        survey_sample_free(sample);
        sample = survey_take(survey, clock_now_ms() + wait_ms);
    }
    if (sample != NULL) {
        const uint64_t asked_ms = sample->group.asked_ms;
        (void)survey_judge(survey, sample, asked_ms - min_of(asked_ms, HEALTH_SETTLE_MS));
    }
    return sample;
}

static void take_group(struct top_data *data, const struct lockctl *ctl, struct cell *cell,
                       struct survey *survey, bool once)
{
    const uint64_t wait_ms = once ? ctl->timeout_ms / 2 : min_of(ctl->timeout_ms, CELL_WAIT_MS);
    if (!survey_find(survey, cell, &data->status, clock_now_ms() + wait_ms)) {
        return;
    }
    data->group = once ? survey_settle(survey, wait_ms, clock_now_ms() + ctl->timeout_ms)
                       : take_next(survey, wait_ms);
    if (data->group != NULL) {
        top_merge_lists(data);
    }
}

struct top_data *top_data_take(const struct lockctl *ctl, struct cell *cell, struct survey *survey,
                               bool once, struct top_totals *totals)
{
    struct top_data *data = calloc(1, sizeof *data);
    if (data == NULL) {
        return NULL;
    }
    cell_status_take(cell, clock_now_ms() + ctl->timeout_ms, &data->status);
    cell_status_judge(&data->status, cell, ctl, &data->health);
    data->rows_count = cell_rows_list(&data->status, cell, data->rows);
    take_overview(data, cell, clock_now_ms() + ctl->timeout_ms);
    take_group(data, ctl, cell, survey, once);
    const struct top_totals before = *totals;
    *totals = totals_of(data->overview);
    data->rates = rates_of(totals, &before);
    data->taken_ms = clock_now_ms();
    data->taken_wall_ms = clock_us(CLOCK_REALTIME) / 1000;
    return data;
}

void top_data_free(struct top_data *data)
{
    if (data != NULL) {
        survey_sample_free(data->group);
        cell_status_free(&data->status);
        health_free(&data->health);
        wire_memory_free(&data->memory);
        wire_buffer_free(&data->line);
        free(data);
    }
}
