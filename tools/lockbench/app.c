/* SPDX-License-Identifier: Apache-2.0
 *
 * app.c -- the definition of the workload `app`: its operations, sizes and watches.
 *
 * The load generators in tests/peers/ put the same load on other systems, so change them too.
 */
#include "tools/lockbench/load.h"

const struct sizes app_sizes = {.count = 3, .of = {{100, 60}, {1000, 35}, {10000, 5}}};

enum app_operation app_draw_operation(struct rng *r)
{
    static const uint32_t percent[] = {
        [APP_GET] = 70, [APP_PUT] = 20, [APP_ORDER] = 9, [APP_ELECTION] = 1};
    uint32_t drawn = rng_below(r, 100), operation = APP_GET;
    while (operation < APP_ELECTION && drawn >= percent[operation]) {
        drawn -= percent[operation++];
    }
    return (enum app_operation)operation;
}

static void count_event(void *context, struct lockd_watch *watch, const struct lockd_event *event)
{
    struct load *l = context;
    (void)watch;
    if (event->change == LOCKD_GAP) {
        l->result->gaps += l->measuring;
    } else {
        l->result->events += l->measuring;
    }
}

static enum lockd_rc begin_watch(void *context, uint32_t item)
{
    struct load *l = context;
    struct worker *w = &l->workers[item / WATCHES_EACH];
    const struct lockd_watch_options options = {
        .size = sizeof options, .watched = LOCKD_WATCH_CONTENT, .told = count_event, .context = l};
    char name[64];
    return lockd_watch_async(w->client, fill_name(APP_FOLDER, item % l->settings->names, name),
                             &options, CALL_TIMEOUT_MS, clients_done, &l->clients,
                             &w->watches[item % WATCHES_EACH]);
}

bool app_set_watches(struct load *l)
{
    return clients_call_all(&l->clients, "watches", l->workers_count * WATCHES_EACH, begin_watch,
                            l);
}
