/* SPDX-License-Identifier: Apache-2.0
 *
 * balance.c -- decides whether threads serve the connections.
 *
 * The measure is the processor time of the loop and of the threads together.  It hardly changes
 * when threads take over the connections.  The loop's time alone would drop, and end them
 * again.
 */
#include "lockd/clients/internal.h"

#include <time.h>

static uint64_t cpu_ns(clockid_t clock)
{
    struct timespec used = {.tv_sec = 0};
    clock_gettime(clock, &used);
    return (uint64_t)used.tv_sec * 1000000000 + (uint64_t)used.tv_nsec;
}

/* The processor time since the last call. */
static uint64_t used_ns(struct clients *all)
{
    const uint64_t own_ns = cpu_ns(CLOCK_THREAD_CPUTIME_ID);
    uint64_t sum_ns = own_ns - all->cpu_ns;
    all->cpu_ns = own_ns;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        struct worker *w = &all->workers[i];
        clockid_t clock;
        if (w->threaded && pthread_getcpuclockid(w->thread, &clock) == 0) {
            const uint64_t thread_ns = cpu_ns(clock);
            sum_ns += thread_ns > w->cpu_ns ? thread_ns - w->cpu_ns : 0;
            w->cpu_ns = thread_ns;
        }
    }
    return sum_ns;
}

void clients_balance(struct clients *all, uint64_t now_ms)
{
    const uint64_t passed_ms = now_ms - all->balanced_ms;
    if (!all->threads || all->threads_ended || passed_ms < CLIENTS_BALANCE_MS) {
        return;
    }
    all->balanced_ms = now_ms;
    const uint64_t busy_percent = used_ns(all) / 10000 / passed_ms;
    const uint32_t limit = all->config->io_busy_percent;
    const bool threaded = all->workers[0].threaded;
    if (busy_percent >= (threaded ? limit / 2 : limit)) {
        all->busy_ms = now_ms;
    }
    const bool busy = all->busy_ms == now_ms;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        struct worker *w = &all->workers[i];
        if (busy && !w->threaded) {
            worker_start_thread(w);
        } else if (w->threaded && now_ms - all->busy_ms >= CLIENTS_IDLE_MS) {
            worker_stop_thread(w);
        }
    }
}
