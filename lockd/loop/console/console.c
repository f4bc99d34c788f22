/* SPDX-License-Identifier: Apache-2.0
 *
 * console.c -- the queue of visits to the web console, and their share of the loop's time.
 *
 *     request --> search, in slices --> ask other replicas --> wait --> print --> reply
 *
 * Pages are made on the loop's thread, because only that may read the state.  Two rules keep
 * clients from noticing.  A turn of the loop runs at most one short slice of one visit.  And a
 * token bucket limits the time of all visits together, so a visitor that reloads without pause
 * waits longer for each page.
 */
#include "lockd/loop/console/internal.h"

#include "lockd/os/clock.h"
#include "paxos/base/min_max.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

/* What a page costs outside its slices: the connection, the headers, and sending its bytes. */
enum { PAGE_US = 500, BYTES_PER_US = 256 };

/* ------------------------------------------------------------------- pacing */

static void add_credit(struct console *c, uint64_t now_us)
{
    c->credit_us += (int64_t)((now_us - c->credited_us) * CONSOLE_SHARE_PERCENT / 100);
    c->credit_us = c->credit_us < CONSOLE_BURST_US ? c->credit_us : CONSOLE_BURST_US;
    c->credited_us = now_us;
}

/* A pause of the whole process must not close the console for twenty times as long. */
void console_charge(struct console *c, uint64_t since_us)
{
    const uint64_t now_us = clock_boottime_us();
    add_credit(c, now_us);
    c->credit_us -= (int64_t)min_of(now_us - since_us, CONSOLE_BURST_US / 4);
}

static void schedule(struct console *c)
{
    const uint64_t now_us = clock_boottime_us();
    uint64_t wake_us = UINT64_MAX;
    add_credit(c, now_us);
    if (!list_empty(&c->runnable)) {
        const uint64_t debt_us = c->credit_us < 0 ? (uint64_t)-c->credit_us : 0;
        wake_us = now_us + debt_us * 100 / CONSOLE_SHARE_PERCENT;
    }
    LIST_FOR_EACH(visit, &c->waiting, struct visit, at) {
        wake_us = min_of(wake_us, max_of(now_us, 1000 * visit->deadline_ms));
    }
    ev_timer_stop(c->loop->ev, &c->timer);
    if (wake_us != UINT64_MAX) {
        ev_timer_set(&c->timer, (double)(wake_us - now_us) / 1e6, /* repeat= */ 0.0);
        ev_timer_start(c->loop->ev, &c->timer);
    }
}

/* ------------------------------------------------------------------- visits */

static void move_to(struct list *list, struct visit *visit)
{
    list_remove(&visit->at);
    list_push_back(list, &visit->at);
}

static void free_visit(struct visit *visit)
{
    struct console *c = visit->console;
    c->large = c->large == visit ? NULL : c->large;
    list_remove(&visit->at);
    view_free(visit->view);
    wire_buffer_free(&visit->briefing);
    for (uint32_t i = 0; i < visit->cells_count; i++) {
        wire_buffer_free(&visit->cells[i].status);
        wire_buffer_free(&visit->cells[i].names);
    }
    free(visit);
}

void loop_console_abandon(void *job)
{
    free_visit(job);
}

struct visit *console_find(struct console *c, uint32_t tag)
{
    LIST_FOR_EACH(visit, &c->waiting, struct visit, at) {
        if (visit->tag == tag) {
            return visit;
        }
    }
    return NULL;
}

void console_answered(struct visit *visit)
{
    if (--visit->awaited == 0) {
        move_to(&visit->console->runnable, visit);
        schedule(visit->console);
    }
}

/* The tag is random, because anyone who reaches a plain peer port could send an answer.  It is
 * even, so that cells.c can use its lowest bit. */
static void ask(struct visit *visit)
{
    const struct view_needs needs = pages_needs(visit);
    if (getrandom(&visit->tag, sizeof visit->tag, GRND_NONBLOCK) != (ssize_t)sizeof visit->tag) {
        visit->tag = (uint32_t)visit->number << 2;
    }
    visit->tag = (visit->tag | 3) - 1;
    const uint32_t from_cells = needs.cells ? cells_ask(visit, &needs) : 0;
    visit->awaited = from_cells + (needs.master && briefing_ask(visit, &needs));
    visit->deadline_ms =
        clock_boottime_ms() + (from_cells > 0 ? CONSOLE_CELLS_MS : CONSOLE_MASTER_MS);
}

/* Returns true if the answer is complete. */
static bool run_slice(struct visit *visit, uint64_t until_us)
{
    struct console *c = visit->console;
    if (visit->tag == 0) {
        if (pages_search(visit, until_us)) {
            move_to(&c->runnable, visit);
            return false;
        }
        ask(visit);
        if (visit->awaited > 0) {
            move_to(&c->waiting, visit);
            return false;
        }
    }
    pages_print(visit);
    c->credit_us -= PAGE_US + (int64_t)(visit->answer->body.size / BYTES_PER_US);
    return true;
}

/* NULL: all wait for the visit that has the large view. */
static struct visit *next_visit(struct console *c)
{
    LIST_FOR_EACH(visit, &c->runnable, struct visit, at) {
        if (visit->view == NULL || !view_is_large(visit->view)) {
            return visit;
        }
        if (c->large == NULL || c->large == visit) {
            c->large = visit;
            return visit;
        }
    }
    return NULL;
}

static void on_timer(struct ev_loop *ev, ev_timer *timer, int events)
{
    (void)ev;
    (void)events;
    struct console *c = timer->data;
    const uint64_t now_us = clock_boottime_us();
    LIST_FOR_EACH(late, &c->waiting, struct visit, at) {
        if (1000 * late->deadline_ms <= now_us) {
            move_to(&c->runnable, late);
        }
    }
    add_credit(c, now_us);
    struct visit *visit = c->credit_us < 0 ? NULL : next_visit(c);
    if (visit != NULL) {
        const struct http_request *request = visit->request;
        const bool complete = run_slice(visit, now_us + CONSOLE_SLICE_US);
        if (complete) {
            free_visit(visit);
        }
        console_charge(c, now_us);
        if (complete) {
            http_finish(request);
        }
    }
    schedule(c);
}

static struct view *view_for(const struct http_request *request)
{
    return view_new(&(struct view_url){.path = request->path,
                                       .q = http_argument(request, "q"),
                                       .show = http_argument(request, "show"),
                                       .after = http_argument(request, "after"),
                                       .revision = http_argument(request, "revision")});
}

bool loop_console_take(struct loop *l, const struct http_request *request,
                       struct http_answer *answer)
{
    struct console *c = l->console;
    const bool has_view = view_exists(request->path);
    if (!has_view && strcmp(request->path, "/") != 0 &&
        strcmp(request->path, CONSOLE_SIGN_IN) != 0 && !http_is_browser(request)) {
        return false;
    }
    struct visit *visit = calloc(1, sizeof *visit);
    if (visit == NULL) {
        answer->body.failed = true;
        return true;
    }
    *visit = (struct visit){
        .console = c, .number = ++c->visits, .request = request, .answer = answer};
    list_push_back(&c->runnable, &visit->at);
    visitor_admit(visit);
    if (has_view && visit->refusal == NULL) {
        visit->view = view_for(request);
        answer->body.failed = visit->view == NULL;
    }
    answer->job = visit;
    schedule(c);
    return true;
}

/* --------------------------------------------------------------------- life */

static void on_sample(struct ev_loop *ev, ev_timer *timer, int events)
{
    (void)ev;
    (void)events;
    struct console *c = timer->data;
    const struct loop *l = c->loop;
    const struct meter_totals requests = meter_totals(&l->meter);
    const struct trend_totals totals = {.now_ms = clock_boottime_ms(),
                                        .reads = requests.reads,
                                        .writes = requests.writes,
                                        .latencies = meter_latencies(&l->meter),
                                        .syncs = l->report.log_commits};
    trend_add(&c->trend, &c->totals, &totals);
    c->totals = totals;
}

bool loop_open_console(struct loop *l)
{
    struct console *c = l->console = calloc(1, sizeof *c);
    if (c == NULL) {
        return false;
    }
    c->loop = l;
    c->credit_us = CONSOLE_BURST_US;
    c->credited_us = clock_boottime_us();
    c->totals.now_ms = c->credited_us / 1000;
    list_init(&c->runnable);
    list_init(&c->waiting);
    ev_timer_init(&c->timer, on_timer, 0.0, 0.0);
    ev_timer_init(&c->trend_timer, on_sample, TREND_STEP_MS / 1000.0, TREND_STEP_MS / 1000.0);
    c->timer.data = c->trend_timer.data = c;
    ev_timer_start(l->ev, &c->trend_timer);
    return true;
}

void loop_close_console(struct loop *l)
{
    struct console *c = l->console;
    if (c != NULL) {
        assert(list_empty(&c->runnable) && list_empty(&c->waiting));
        ev_timer_stop(l->ev, &c->timer);
        ev_timer_stop(l->ev, &c->trend_timer);
        routes_free(c->routes);
        free(c);
    }
}
