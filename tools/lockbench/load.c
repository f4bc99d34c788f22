/* SPDX-License-Identifier: Apache-2.0
 *
 * load.c -- clients that repeat operations, driven by one thread, and the measured window.
 *
 *     fill the cell --> make files --> every client is ready --> warm-up --> window --> end
 *
 * Each client begins its next operation when its previous one has ended.  With a fixed rate,
 * operations are due at given times instead, from the warm-up on.
 */
#include "tools/lockbench/load.h"

#include "tools/lockbench/contents.h"

#include <stdlib.h>

enum {
    READY_MS = 30000, /* Until every client is ready. */
    END_MS = 5000,    /* For the last operations, and again for closing the sessions. */
    REASON_MAX = 512,
};

/* ------------------------------------------------------------------ set up */

static bool set_up(struct load *l, const char *endpoints)
{
    const struct settings *s = l->settings;
    l->workers_count = s->workload == WORKLOAD_WATCH ? 1 + s->watchers : s->clients;
    l->workers = calloc(l->workers_count, sizeof *l->workers);
    l->fresh_name = bench_now_us(); /* So that successive runs use different names. */
    l->pool = values_new_pool(s);
    if (l->workers == NULL || l->pool == NULL) {
        return bench_fail("not enough memory for %u clients", l->workers_count);
    }
    if (!clients_open(&l->clients, endpoints,
                      s->connections > 0 ? s->connections : l->workers_count) ||
        (s->rate > 0 && !pace_open(&l->pace, s->rate, l->clients.epoll))) {
        return false;
    }
    for (uint32_t i = 0; i < l->workers_count; i++) {
        l->workers[i] =
            (struct worker){.load = l, .client = clients_pick(&l->clients, i), .next = i};
        work_name_node(&l->workers[i]);
    }
    return true;
}

static enum lockd_rc begin_worker_file(void *context, uint32_t item)
{
    struct load *l = context;
    return lockd_put_async(l->workers[item].client, /* session= */ NULL, l->workers[item].name,
                           values_draw(l->pool, l->settings->data, &l->rng),
                           sizes_largest(&l->settings->value_bytes), LOCKD_ANY, CALL_TIMEOUT_MS,
                           clients_done, &l->clients);
}

/* Writes the files of the first `count` workers. */
static bool make_worker_files(struct load *l, uint32_t count)
{
    return clients_write_all(&l->clients, count, sizes_largest(&l->settings->value_bytes),
                             begin_worker_file, l);
}

static bool make_many_files(struct load *l, const char *folder)
{
    struct fill fill = {.clients = &l->clients,
                        .folder = folder,
                        .nodes = l->settings->names,
                        .sizes = &l->settings->value_bytes,
                        .rng = l->rng,
                        .pool = l->pool,
                        .data = l->settings->data};
    return fill_make(&fill);
}

/* Makes what must exist before the first operation. */
static bool make_files(struct load *l)
{
    const enum workload workload = l->settings->workload;
    if (!clients_make_folder(&l->clients)) {
        return false;
    }
    if (workload == WORKLOAD_GET) {
        return make_worker_files(l, 1);
    }
    if (workload == WORKLOAD_ELECT) {
        return make_worker_files(l, l->workers_count);
    }
    if (workload == WORKLOAD_APP) {
        return make_worker_files(l, l->workers_count) && make_many_files(l, APP_FOLDER) &&
               app_set_watches(l);
    }
    return workload != WORKLOAD_MIXED || make_many_files(l, MIXED_FOLDER);
}

/* -------------------------------------------------------------------- run */

/* Begins the operations that are due, except those of busy workers, which begin them later.
 * Checks each worker only once, however many operations are due. */
static void begin_due(struct load *l)
{
    const uint64_t first = l->pace.due, count = pace_advance(&l->pace);
    uint64_t begun = 0;
    for (uint64_t i = 0; i < count && i < l->workers_count; i++) {
        struct worker *w = &l->workers[(first + i) % l->workers_count];
        if (w->waits) {
            work_begin_due(w);
            begun++;
        }
    }
    l->result->late += l->measuring ? count - begun : 0;
    pace_set_timer(&l->pace, l->waiting > 0);
}

/* Runs the load until `until_us`, or until `is_done` is true. */
static void run_until(struct load *l, uint64_t until_us, bool (*is_done)(const struct load *))
{
    for (;;) {
        const uint64_t now = bench_now_us();
        if (now >= until_us || l->clients.failed || (is_done != NULL && is_done(l))) {
            return;
        }
        if (l->paced && !l->ending) {
            begin_due(l);
        }
        clients_poll(&l->clients, until_us - now);
    }
}

static bool all_ready(const struct load *l)
{
    return l->ready == l->workers_count;
}

static bool none_busy(const struct load *l)
{
    return l->busy == 0;
}

static bool no_sessions(const struct load *l)
{
    return l->sessions == 0;
}

static uint64_t us_after_ms(uint64_t ms)
{
    return bench_now_us() + ms * 1000;
}

/* Waits until all workers are ready.  False: it failed with a message. */
static bool start_workers(struct load *l)
{
    for (uint32_t i = 0; i < l->workers_count && !l->clients.failed; i++) {
        work_start(&l->workers[i]);
    }
    run_until(l, us_after_ms(READY_MS), all_ready);
    if (!all_ready(l) && !l->clients.failed) {
        char reason[REASON_MAX];
        lockd_client_trouble(l->workers[0].client, reason, sizeof reason);
        return bench_fail("only %u of %u clients were ready after %d s; %s", l->ready,
                          l->workers_count, READY_MS / 1000, reason);
    }
    return !l->clients.failed;
}

/* Counts the operations that are due but have not begun. */
static uint64_t count_unbegun(const struct load *l)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < l->workers_count; i++) {
        const uint64_t next = l->workers[i].next;
        if (next < l->pace.due) {
            count += (l->pace.due - next - 1) / l->workers_count + 1;
        }
    }
    return count;
}

static bool measure(struct load *l, struct run *run)
{
    const struct settings *s = l->settings;
    if (s->rate > 0) {
        l->paced = true;
        pace_begin(&l->pace);
    }
    run_until(l, us_after_ms((uint64_t)(s->warmup * 1000)), NULL);
    meter_begin(run);
    l->measuring = true;
    run_until(l, run->result.begun_us + (uint64_t)(s->seconds * 1e6), NULL);
    l->measuring = false;
    meter_end(run);
    run->result.unbegun = count_unbegun(l);
    return !l->clients.failed;
}

/* --------------------------------------------------------------------- end */

static void on_closed(void *context, const struct lockd_answer *answer)
{
    struct load *l = context;
    (void)answer; /* If closing failed, the session expires. */
    l->sessions--;
}

/* Waits for the last operations and closes the sessions. */
static void finish(struct load *l)
{
    l->ending = true;
    run_until(l, us_after_ms(END_MS), none_busy);
    for (uint32_t i = 0; i < l->workers_count; i++) {
        struct lockd_session *session = l->workers[i].session;
        if (session != NULL &&
            lockd_session_close_async(session, END_MS, on_closed, l) != LOCKD_OK) {
            l->sessions--;
        }
    }
    run_until(l, us_after_ms(END_MS), no_sessions);
}

static void tear_down(struct load *l)
{
    l->ending = true; /* Freeing a client ends its operations.  They must not begin new ones. */
    for (uint32_t i = 0; l->workers != NULL && i < l->workers_count; i++) {
        for (uint32_t k = 0; k < WATCHES_EACH; k++) {
            lockd_watch_free(l->workers[i].watches[k]);
        }
    }
    pace_close(&l->pace);
    clients_close(&l->clients);
    free(l->workers);
    free(l->pool);
}

bool load_run(struct run *run)
{
    struct load l = {.settings = run->settings, .result = &run->result, .clients.epoll = -1};
    struct filler filler;
    rng_seed(&l.rng, run->settings->seed);
    const bool ok = filler_start(&filler, run) && set_up(&l, run->endpoints) &&
                    make_files(&l) && start_workers(&l) && measure(&l, run);
    if (ok) {
        finish(&l);
    }
    tear_down(&l);
    return filler_end(&filler) && ok;
}
