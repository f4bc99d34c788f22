/* SPDX-License-Identifier: Apache-2.0
 *
 * pace.c -- a fixed rate: operations are due at given times, however long earlier ones take.
 *
 * Operations are numbered from 0 and spread evenly over time and clients.  Operation n is due
 * n / rate seconds after the start, and client n % clients executes it.  A busy client begins
 * its operation late, but the latency counts from when the operation was due.  This avoids
 * coordinated omission: while the cell stalls, operations that no client can begin count as
 * slow, too.
 */
#include "tools/lockbench/load.h"

#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

bool pace_open(struct pace *p, uint32_t rate, int epoll)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = NULL}; /* Only ends the wait. */
    *p = (struct pace){.rate = rate,
                       .timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK)};
    return (p->timer >= 0 && epoll_ctl(epoll, EPOLL_CTL_ADD, p->timer, &event) == 0) ||
           bench_fail("can't create a timer: %s", strerror(errno));
}

void pace_close(struct pace *p)
{
    if (p->timer > 0) {
        close(p->timer);
    }
    p->timer = 0;
}

uint64_t pace_due_us(const struct pace *p, uint64_t number)
{
    return p->begun_us + number * 1000000 / p->rate;
}

void pace_begin(struct pace *p)
{
    p->begun_us = bench_now_us();
}

uint64_t pace_advance(struct pace *p)
{
    const uint64_t elapsed_us = bench_now_us() - p->begun_us, before = p->due;
    p->due = ((elapsed_us + 1) * p->rate + 999999) / 1000000;
    return p->due - before;
}

void pace_set_timer(struct pace *p, bool wanted)
{
    const uint64_t number = wanted ? p->due : 0;
    const uint64_t us = wanted ? pace_due_us(p, number) : 0;
    const struct itimerspec when = {
        .it_value = {.tv_sec = (time_t)(us / 1000000), .tv_nsec = (long)(us % 1000000) * 1000}};
    if (number != p->armed) {
        timerfd_settime(p->timer, TFD_TIMER_ABSTIME, &when, NULL);
        p->armed = number;
    }
}
