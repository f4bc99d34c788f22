/* SPDX-License-Identifier: Apache-2.0
 *
 * notify.c -- reports the state of this replica to its service manager.
 *
 * Each message has the whole state, so one that was lost is made up for by the next.  A timer
 * of the event loop sends them, which also feeds the manager's watchdog: a loop that hangs
 * sends none, and the manager restarts the process.  While the store is read there is no loop,
 * and the watchdog is off.
 */
#include "lockd/loop/internal.h"

#include "lockd/os/clock.h"
#include "lockd/os/notify.h"

#include <stdio.h>
#include <string.h>

static void describe_role(const struct loop *l, char *text, size_t size)
{
    struct service_status status;
    service_status(l->service, l->polled_ms, &status);
    const struct paxos_status *paxos = &status.paxos;
    if (paxos->serving) {
        snprintf(text, size, "master, epoch %llu", (unsigned long long)paxos->epoch);
    } else if (status.report.orphaned.size > 0) {
        snprintf(text, size, "orphaned; see lockctl health");
    } else if (status.report.group_waiting) {
        snprintf(text, size, "master, waiting for its group; see lockctl health");
    } else if (paxos->master == l->config->replica) {
        snprintf(text, size, "becoming master");
    } else if (paxos->master != 0) {
        snprintf(text, size, "%s replica %u",
                 paxos->stateless      ? "fetching the state, following"
                 : paxos->read_replica ? "read replica, following"
                 : paxos->learner      ? "no vote yet, following"
                                       : "following",
                 paxos->master);
    } else {
        snprintf(text, size, "no master known");
    }
}

static void describe(const struct loop *l, char text[LOOP_NOTIFIED_MAX])
{
    char role[64] = "stopping";
    if (!l->stopping) {
        describe_role(l, role, sizeof role);
    }
    snprintf(text, LOOP_NOTIFIED_MAX, "%sSTATUS=replica %u of cell %s: %s",
             l->stopping    ? "STOPPING=1\n"
             : l->announced ? "READY=1\n"
                            : "",
             l->config->replica, l->config->cell, role);
}

void loop_notify(struct loop *l)
{
    char state[LOOP_NOTIFIED_MAX];
    char message[LOOP_NOTIFIED_MAX + 64];
    if (!notify_wanted()) {
        return;
    }
    const uint64_t now_ms = clock_boottime_ms();
    const uint64_t watchdog_ms = notify_watchdog_ms();
    /* The timer expires after half the period, but by a clock that may be slewed. */
    const bool due = watchdog_ms > 0 && now_ms >= l->notified_ms + watchdog_ms / 4;
    describe(l, state);
    if (!due && strcmp(state, l->notified) == 0) {
        return;
    }
    snprintf(message, sizeof message, "%s", state);
    if (watchdog_ms > 0) { /* The period turns it on again after loop_notify_end(). */
        snprintf(message, sizeof message, "%s\nWATCHDOG_USEC=%llu\nWATCHDOG=1", state,
                 (unsigned long long)watchdog_ms * 1000);
    }
    if (notify_send(message)) {
        memcpy(l->notified, state, sizeof state);
        l->notified_ms = now_ms;
    }
}

static void on_look(struct ev_loop *ev, ev_timer *timer, int events)
{
    (void)ev;
    (void)events;
    loop_notify(timer->data);
}

void loop_notify_start(struct loop *l)
{
    const uint64_t look_ms = notify_interval_ms(notify_watchdog_ms());
    if (notify_wanted()) {
        ev_timer_init(&l->notify_timer, on_look, 0.0, (double)look_ms / 1000.0);
        l->notify_timer.data = l;
        ev_timer_start(l->ev, &l->notify_timer);
    }
}

void loop_notify_end(struct loop *l)
{
    if (l->restart != NULL) {
        (void)notify_send("WATCHDOG_USEC=0\nSTATUS=reading its store again");
        return;
    }
    l->stopping = true;
    loop_notify(l);
}
