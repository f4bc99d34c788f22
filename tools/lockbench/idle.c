/* SPDX-License-Identifier: Apache-2.0
 *
 * idle.c -- the memory and CPU time that idle sessions cost.
 *
 * The replicas' memory is read before the first session is opened, and again at the end of
 * the window.  The CPU time that they use in the window is spent on KeepAlives.
 */
#include "tools/lockbench/clients.h"

#include <stdlib.h>

enum { SETTLE_MS = 1000 }; /* Until memory is stable enough to be read. */

struct idle {
    struct clients clients;
    struct lockd_session **sessions;
};

static enum lockd_rc begin_session(void *context, uint32_t item)
{
    struct idle *idle = context;
    return lockd_session_open_async(clients_pick(&idle->clients, item), /* options= */ NULL,
                                    CALL_TIMEOUT_MS, clients_done, &idle->clients,
                                    &idle->sessions[item]);
}

static enum lockd_rc begin_close(void *context, uint32_t item)
{
    struct idle *idle = context;
    return lockd_session_close_async(idle->sessions[item], CALL_TIMEOUT_MS, clients_done,
                                     &idle->clients);
}

static void count_lost(const struct idle *idle, struct run *run)
{
    for (uint32_t item = 0; item < run->settings->clients; item++) {
        const enum lockd_state state = lockd_session_state(idle->sessions[item]);
        run->result.failures[LOCKD_E_EXPIRED] +=
            state != LOCKD_SAFE && state != LOCKD_LEASE_LOW;
    }
}

/* The reply shows that the cell serves, so that the replicas' memory is worth reading. */
static enum lockd_rc begin_first_read(void *context, uint32_t item)
{
    struct idle *idle = context;
    (void)item;
    return lockd_stat_node_async(idle->clients.clients[0], "/ls/local", /* options= */ NULL,
                                 CALL_TIMEOUT_MS, clients_done, &idle->clients);
}

static bool measure(struct idle *idle, struct run *run)
{
    const struct settings *s = run->settings;
    if (!clients_call_all(&idle->clients, "first read", 1, begin_first_read, idle)) {
        return false;
    }
    clients_poll_for(&idle->clients, SETTLE_MS);
    meter_begin(run);
    const uint64_t empty_kib = run->result.before.server_rss_kib;
    if (!clients_call_all(&idle->clients, "sessions", s->clients, begin_session, idle)) {
        return false;
    }
    clients_poll_for(&idle->clients, (uint64_t)(s->warmup * 1000));
    meter_begin(run);
    clients_poll_for(&idle->clients, (uint64_t)(s->seconds * 1000));
    meter_end(run);
    run->result.before.server_rss_kib = empty_kib;
    count_lost(idle, run);
    return !idle->clients.failed &&
           clients_call_all(&idle->clients, "closed sessions", s->clients, begin_close, idle);
}

bool idle_run(struct run *run)
{
    const struct settings *s = run->settings;
    struct idle idle = {.clients.epoll = -1,
                        .sessions = calloc(s->clients, sizeof(struct lockd_session *))};
    const bool ok =
        (idle.sessions != NULL || bench_fail("not enough memory for %u sessions", s->clients)) &&
        clients_open(&idle.clients, run->endpoints,
                     s->connections > 0 ? s->connections : s->clients) &&
        measure(&idle, run);
    clients_close(&idle.clients);
    free(idle.sessions);
    return ok;
}
