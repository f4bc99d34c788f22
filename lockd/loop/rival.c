/* SPDX-License-Identifier: Apache-2.0
 *
 * rival.c -- stops a restored or recovered cell that has a twin on another host.
 *
 * `lockd restore` can't see a copy that isn't running yet, and etcd's users restore on all hosts
 * before they start any.  A new cell grants no lock for a minute, so it keeps asking until then.
 * Two copies that start together may both stop.
 */
#include "lockd/loop/internal.h"

#include "lease/group/group.h"
#include "lockd/boot/boot.h"
#include "lockd/boot/rival.h"
#include "lockd/os/trace.h"

#include <pthread.h>
#include <stdatomic.h>

/* Static, because nothing waits for the thread: a lookup may outlast the loop. */
static struct {
    atomic_bool is_running; /* The thread owns the other fields meanwhile. */
    struct config config;
    struct rival rival;
} search;

static void *run_search(void *unused)
{
    (void)unused;
    search.rival = rival_find(&search.config);
    atomic_store(&search.is_running, false);
    return NULL;
}

/* If no thread can be started, the next tick tries again. */
static void start_search(const struct config *config)
{
    pthread_t thread;
    search.config = *config;
    atomic_store(&search.is_running, true);
    if (pthread_create(&thread, NULL, run_search, NULL) == 0) {
        pthread_detach(thread);
    } else {
        atomic_store(&search.is_running, false);
    }
}

/* A restored cell beside a larger one may be a drill.  A recovered one has its old store. */
static bool is_twin(const struct loop *l, struct rival rival)
{
    return rival.is_alone || (rival.address != NULL && boot_has_file(l->config, "store.db.before"));
}

static void on_tick(struct ev_loop *ev, ev_timer *timer, int events)
{
    (void)events;
    struct loop *l = timer->data;
    if (lease_closed_ms(service_state(l->service)) == 0 || l->master.members.count > 1) {
        ev_timer_stop(ev, timer);
    } else if (atomic_load(&search.is_running)) {
        return;
    } else if (!is_twin(l, search.rival)) {
        start_search(l->config);
    } else {
        trace_event(TRACE_ERROR, "replica.ended",
                    trace_text("reason", "another host serves a restored copy of this cell, or the "
                                         "original, and both would grant the same locks"),
                    trace_text("address", search.rival.address),
                    trace_text("help", "run only one of the copies, and prefer the original, which "
                                       "has the newest data; add the other hosts as new replicas"));
        l->has_rival = true;
        ev_break(ev, EVBREAK_ALL);
    }
}

void loop_watch_for_rival(struct loop *l)
{
    const struct lease_state *state = service_state(l->service);
    if (l->single && lease_closed_ms(state) != 0 && !lease_in_group(state)) {
        ev_timer_init(&l->rival_timer, on_tick, /* after= */ 0.0, /* repeat= */ 0.5);
        l->rival_timer.data = l;
        ev_timer_start(l->ev, &l->rival_timer);
    }
}
