/* SPDX-License-Identifier: Apache-2.0
 *
 * work.c -- the operations that the clients of a load repeat.
 *
 * A worker begins its next operation when the previous one has ended and, at a fixed rate,
 * the next one is due.  In a watch load only the first worker writes, and the others watch the
 * file.  An operation ends when all of them were notified.
 */
#include "tools/lockbench/load.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

enum {
    OP_MS = 10000,    /* Timeout of an operation. */
    READY_MS = 30000, /* Timeout for opening a session or setting a watch. */
};

static void open_session(struct worker *w);

/* ----------------------------------------------------------------- outcomes */

/* Prints the reason and ends the load. */
static void give_up(struct worker *w, const char *what, enum lockd_rc rc)
{
    if (!w->load->clients.failed) {
        char text[128];
        snprintf(text, sizeof text, "%s %s", what, w->name);
        w->load->clients.failed = !bench_fail_call(w->client, text, rc);
    }
}

static void count_failure(const struct worker *w, enum lockd_rc rc)
{
    w->load->result->failures[rc] += w->load->measuring;
}

static void begin_operation(struct worker *w, uint64_t begun_us);

static void continue_work(struct worker *w)
{
    const struct load *l = w->load;
    if (l->ending || l->clients.failed) {
        return;
    }
    if (!l->paced) {
        begin_operation(w, bench_now_us());
    } else if (w->next < l->pace.due) {
        work_begin_due(w);
    } else {
        w->waits = true;
        w->load->waiting++;
    }
}

void work_begin_due(struct worker *w)
{
    w->load->waiting -= w->waits;
    w->waits = false;
    begin_operation(w, pace_due_us(&w->load->pace, w->next));
    w->next += w->load->workers_count;
}

static void end_operation(struct worker *w, enum lockd_rc rc, uint64_t latency_us)
{
    struct load *l = w->load;
    assert(l->busy > 0);
    l->busy--;
    if (rc != LOCKD_OK) {
        count_failure(w, rc);
    } else if (l->measuring) {
        histogram_add(&l->result->latencies, latency_us);
        l->result->ops++;
    }
    /* A failed operation makes the worker ready too, because overload must be measurable.  But a
     * stale read may have reached a follower before its file did. */
    if (!w->ready && rc != LOCKD_E_NO_NODE) {
        w->ready = true;
        l->ready++;
    }
    continue_work(w);
}

/* --------------------------------------------------------------- operations */

void work_name_node(struct worker *w)
{
    static const struct {
        const char *name;
        bool shared;
    } nodes[WORKLOADS_COUNT] = {[WORKLOAD_LOCK] = {"lock", false},
                                [WORKLOAD_PUT] = {"key", false},
                                [WORKLOAD_GET] = {"shared", true},
                                [WORKLOAD_MIXED] = {"mixed", true}, /* The files' folder. */
                                [WORKLOAD_ELECT] = {"election", false},
                                [WORKLOAD_APP] = {"election", false},
                                [WORKLOAD_HANDOFF] = {"handoff", true},
                                [WORKLOAD_WATCH] = {"watched", true}};
    const enum workload workload = w->load->settings->workload;
    const uint32_t number = (uint32_t)(w - w->load->workers);
    if (nodes[workload].shared) {
        snprintf(w->name, sizeof w->name, BENCH_FOLDER "/%s", nodes[workload].name);
    } else {
        snprintf(w->name, sizeof w->name, BENCH_FOLDER "/%s-%u", nodes[workload].name, number);
    }
}

static void on_released(void *context, const struct lockd_answer *answer)
{
    struct worker *w = context;
    lockd_lock_free(w->lock);
    w->lock = NULL;
    if (w->load->settings->workload == WORKLOAD_APP) {
        w->latency_us = bench_now_us() - w->begun_us;
    }
    end_operation(w, answer->rc, w->latency_us);
}

static void on_acquired(void *context, const struct lockd_answer *answer)
{
    struct worker *w = context;
    const uint64_t released = w->load->released_us;
    w->latency_us = bench_now_us() - (w->begun_us > released ? w->begun_us : released);
    if (answer->rc == LOCKD_E_EXPIRED && !w->load->ending) {
        count_failure(w, answer->rc);
        w->load->busy--;
        lockd_session_free(w->session);
        w->session = NULL;
        w->load->sessions--;
        open_session(w);
    } else if (answer->rc != LOCKD_OK) {
        end_operation(w, answer->rc, 0);
    } else {
        w->lock = answer->lock;
        if (w->load->settings->workload == WORKLOAD_HANDOFF) {
            w->load->released_us = bench_now_us();
        }
        const enum lockd_rc rc = lockd_release_async(w->lock, OP_MS, on_released, w);
        if (rc != LOCKD_OK) { /* The session ended in the meantime. */
            on_released(w, &(const struct lockd_answer){.rc = rc});
        }
    }
}

static void on_done(void *context, const struct lockd_answer *answer)
{
    struct worker *w = context;
    end_operation(w, answer->rc, bench_now_us() - w->begun_us);
}

/* Ends the operation if the write was acknowledged and all watchers were notified. */
static void end_write(struct load *l)
{
    if (l->written_generation > 0 && l->unnotified == 0) {
        l->written_generation = 0;
        end_operation(&l->workers[0], LOCKD_OK, bench_now_us() - l->workers[0].begun_us);
    }
}

static void on_event(void *context, struct lockd_watch *watch, const struct lockd_event *event)
{
    struct worker *w = context;
    struct load *l = w->load;
    (void)watch;
    if (event->change == LOCKD_GAP) {
        l->result->gaps += l->measuring; /* The current operation may never end, because
                                          * changes in a gap are not reported. */
    } else {
        const bool was_unnotified =
            l->written_generation > 0 && w->generation < l->written_generation;
        w->generation = event->generation;
        l->unnotified -= was_unnotified && w->generation >= l->written_generation;
        end_write(l);
    }
}

static void on_written(void *context, const struct lockd_answer *answer)
{
    struct worker *w = context;
    struct load *l = w->load;
    if (answer->rc != LOCKD_OK) {
        end_operation(w, answer->rc, 0);
        return;
    }
    l->written_generation = answer->stat.generation;
    l->unnotified = 0;
    for (uint32_t i = 1; i < l->workers_count; i++) {
        l->unnotified += l->workers[i].generation < l->written_generation;
    }
    end_write(l);
}

static enum lockd_rc begin_put(struct worker *w, lockd_done *done)
{
    struct load *l = w->load;
    const char *value = values_draw(l->pool, l->settings->data, &l->rng);
    return lockd_put_async(w->client, /* session= */ NULL, w->name, value,
                           sizes_draw(&l->settings->value_bytes, &l->rng), LOCKD_ANY, OP_MS,
                           done, w);
}

static enum lockd_rc begin_get(struct worker *w)
{
    const struct lockd_read_options options = {.size = sizeof options,
                                               .level = w->load->settings->level};
    return lockd_get_async(w->client, w->name, &options, OP_MS, on_done, w);
}

static enum lockd_rc begin_acquire(struct worker *w, enum fresh fresh)
{
    const struct lockd_lock_options options = {.size = sizeof options,
                                               .create = true,
                                               .ephemeral = fresh != FRESH_NONE,
                                               .parents = fresh == FRESH_DIRECTORY};
    if (fresh != FRESH_NONE) {
        snprintf(w->name, sizeof w->name, BENCH_FOLDER "/%" PRIx64 "%s", ++w->load->fresh_name,
                 fresh == FRESH_DIRECTORY ? "/lock" : "");
    }
    return lockd_acquire_async(w->session, w->name, &options, OP_MS, on_acquired, w,
                               /* ret_lock= */ NULL);
}

static enum lockd_rc begin_app_call(struct worker *w)
{
    struct load *l = w->load;
    const enum app_operation operation = app_draw_operation(&l->rng);
    if (operation == APP_ORDER) {
        return begin_acquire(w, FRESH_FILE);
    }
    if (operation == APP_ELECTION) {
        work_name_node(w);
        return begin_acquire(w, FRESH_NONE);
    }
    fill_name(APP_FOLDER, rng_below(&l->rng, l->settings->names), w->name);
    return operation == APP_GET ? begin_get(w) : begin_put(w, on_done);
}

static enum lockd_rc begin_call(struct worker *w)
{
    struct load *l = w->load;
    switch (l->settings->workload) {
    case WORKLOAD_LOCK:
    case WORKLOAD_HANDOFF:
    case WORKLOAD_ELECT:
        return begin_acquire(w, l->settings->fresh);
    case WORKLOAD_APP:
        return begin_app_call(w);
    case WORKLOAD_PUT:
        return begin_put(w, on_done);
    case WORKLOAD_GET:
        return begin_get(w);
    case WORKLOAD_MIXED:
        fill_name(MIXED_FOLDER, mix_draw_file(l->settings, &l->rng), w->name);
        return mix_draw_read(l->settings, &l->rng) ? begin_get(w) : begin_put(w, on_done);
    case WORKLOAD_WATCH:
        return begin_put(w, on_written);
    case WORKLOAD_CACHED:
    case WORKLOAD_IDLE:
    case WORKLOAD_FAILOVER:
    case WORKLOAD_RECONNECT:
    case WORKLOAD_RESTART:
    case WORKLOAD_SCALE:
    case WORKLOADS_COUNT:
        break; /* Not run by load.c. */
    }
    assert(false);
    return LOCKD_E_INVALID;
}

static void begin_operation(struct worker *w, uint64_t begun_us)
{
    w->begun_us = begun_us;
    const enum lockd_rc rc = begin_call(w);
    if (rc == LOCKD_OK) {
        w->load->busy++;
    } else {
        give_up(w, "operation on", rc);
    }
}

/* ------------------------------------------------------------------ start */

static void on_opened(void *context, const struct lockd_answer *answer)
{
    struct worker *w = context;
    if (answer->rc != LOCKD_OK) {
        give_up(w, "session for", answer->rc);
    } else {
        w->load->sessions++;
        continue_work(w);
    }
}

static void open_session(struct worker *w)
{
    const enum lockd_rc rc = lockd_session_open_async(w->client, /* options= */ NULL, READY_MS,
                                                      on_opened, w, &w->session);
    if (rc != LOCKD_OK) {
        give_up(w, "session for", rc);
    }
}

/* The first worker begins to write when all watches are set. */
static void on_watching(void *context, const struct lockd_answer *answer)
{
    struct worker *w = context;
    struct load *l = w->load;
    if (answer->rc != LOCKD_OK) {
        give_up(w, "watch of", answer->rc);
        return;
    }
    w->ready = true;
    l->ready++;
    l->watching++;
    if (l->watching == l->settings->watchers) {
        continue_work(&l->workers[0]);
    }
}

static void begin_watch(struct worker *w)
{
    const struct lockd_watch_options options = {
        .size = sizeof options, .watched = LOCKD_WATCH_CONTENT, .told = on_event, .context = w};
    const enum lockd_rc rc =
        lockd_watch_async(w->client, w->name, &options, READY_MS, on_watching, w, &w->watches[0]);
    if (rc != LOCKD_OK) {
        give_up(w, "watch of", rc);
    }
}

void work_start(struct worker *w)
{
    const enum workload workload = w->load->settings->workload;
    if (workload == WORKLOAD_LOCK || workload == WORKLOAD_HANDOFF || workload == WORKLOAD_ELECT ||
        workload == WORKLOAD_APP) {
        open_session(w);
    } else if (workload != WORKLOAD_WATCH) {
        continue_work(w);
    } else if (w != w->load->workers) {
        begin_watch(w);
    }
}
