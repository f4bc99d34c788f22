/* SPDX-License-Identifier: Apache-2.0
 *
 * pauses.c -- see pauses.h.
 *
 * QEMU stops and restores only kvm-clock.  With the clock source `tsc` the clock is the
 * counter, so it keeps running during a pause as well.
 */
#include "libclient/shared/clock/pauses.h"

#include "libclient/shared/clock/steady.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

#if defined(__x86_64__) || defined(__i386__)
#include <cpuid.h>
#include <x86intrin.h>
#endif

#define MS INT64_C(1000000)
#define SOURCE "/sys/devices/system/clocksource/clocksource0/current_clocksource"

enum {
    MEASURED_MS = 1, /* The shortest time over which the counter's rate is measured. */
    /* After this time the comparison restarts, so that short pauses don't add up. */
    COMPARED_MS = 10000,
    SLACK_MS = 10, /* A shorter pause isn't noticed. */
    /* A pause of less than the compared time divided by this number isn't noticed either. */
    SLACK_DIVISOR = 200,
    /* A reading is precise if it took less than the compared time divided by this number. */
    PRECISION = 1000,
    STEP_MS = 1000,   /* A smaller step of the time of day is common, and is ignored. */
    DOUBTS_MAX = 10,  /* A witness that raises more doubts in a row is ignored. */
    QUIET_MS = 10000, /* The count of doubts restarts after this long without one. */
};

/* ------------------------------------------------------------------ judging */

static bool is_credible(const struct pauses *p, enum pauses_witness witness)
{
    return p->doubts[witness].times <= DOUBTS_MAX;
}

static void count_doubt(struct pauses *p, enum pauses_witness witness, int64_t ns)
{
    const bool again = ns - p->doubts[witness].ns < QUIET_MS * MS;
    p->doubts[witness].times = again ? p->doubts[witness].times + 1 : 1;
    p->doubts[witness].ns = ns;
}

static uint64_t report(struct pauses *p, enum pauses_witness witness, int64_t clock_ns,
                       int64_t stood_ns)
{
    p->witness = witness;
    p->clock_ms = (uint64_t)(clock_ns / MS);
    p->witness_ms = (uint64_t)((clock_ns + stood_ns) / MS);
    return (uint64_t)((stood_ns + MS - 1) / MS);
}

/* Compares the time stamp counter with the clock, and returns the length of a pause in
 * milliseconds, or 0.  A thread may be interrupted while it reads the clock.  Using the
 * counter's earlier value now, and its later value at the base, makes the counter's time too
 * short rather than too long. */
static uint64_t judge_counter(struct pauses *p, const struct pauses_reading *now)
{
    const struct pauses_reading *base = &p->base;
    if (now->ticks_before == 0 || !is_credible(p, PAUSES_COUNTER)) {
        return 0;
    }
    if (now->ticks_before < base->ticks_after) {
        p->doubts[PAUSES_COUNTER].times = DOUBTS_MAX + 1; /* The counter ran backwards. */
        return 0;
    }
    const int64_t clock_ns = now->ns - base->ns;
    const double ticks = (double)(now->ticks_before - base->ticks_after);
    const uint64_t unsure =
        now->ticks_after - now->ticks_before + base->ticks_after - base->ticks_before;
    const bool precise = (double)unsure * PRECISION < ticks;
    if (p->ticks_per_ns == 0) {
        if (base->ticks_after == 0 || (clock_ns >= MEASURED_MS * MS && !precise)) {
            p->base = *now;
        } else if (clock_ns >= MEASURED_MS * MS) {
            p->ticks_per_ns = ticks / (double)clock_ns;
        }
        return 0;
    }
    const int64_t stood_ns = (int64_t)(ticks / p->ticks_per_ns) - clock_ns;
    const int64_t slack_ns = SLACK_MS * MS + clock_ns / SLACK_DIVISOR;
    if (stood_ns > slack_ns || (precise && stood_ns < -slack_ns)) {
        /* If the counter seems slow, its rate was measured during a pause. */
        count_doubt(p, PAUSES_COUNTER, now->ns);
        p->base = *now;
        p->ticks_per_ns = 0;
        return stood_ns > 0 ? report(p, PAUSES_COUNTER, clock_ns, stood_ns) : 0;
    }
    if (clock_ns >= COMPARED_MS * MS && precise) {
        p->base = *now;
    }
    return 0;
}

static uint64_t judge_time_of_day(struct pauses *p, const struct pauses_reading *now)
{
    const int64_t step_ns = now->wall_ns - p->last.wall_ns;
    if (p->last.wall_ns == 0 || step_ns <= STEP_MS * MS ||
        !is_credible(p, PAUSES_TIME_OF_DAY)) {
        return 0;
    }
    count_doubt(p, PAUSES_TIME_OF_DAY, now->ns);
    return report(p, PAUSES_TIME_OF_DAY, now->ns - p->last.ns, step_ns);
}

uint64_t pauses_judge_ms(struct pauses *p, const struct pauses_reading *now)
{
    const uint64_t by_time_of_day_ms = judge_time_of_day(p, now);
    const uint64_t by_counter_ms = judge_counter(p, now);
    p->last = *now;
    return by_counter_ms > 0 ? by_counter_ms : by_time_of_day_ms;
}

/* ------------------------------------------------------------------ reading */

enum machine {
    MACHINE_UNKNOWN,
    MACHINE_REAL,    /* Nothing can stop its clocks. */
    MACHINE_VIRTUAL, /* Only the time of day can show a pause. */
    MACHINE_KVM,     /* The time stamp counter can show a pause, too. */
};

#if defined(__x86_64__) || defined(__i386__)

static bool has_kvm_clock(void)
{
    char source[16] = "";
    const int fd = open(SOURCE, O_RDONLY | O_CLOEXEC);
    const ssize_t size = fd < 0 ? 0 : read(fd, source, sizeof source - 1);
    if (fd >= 0) {
        close(fd);
    }
    return size > 0 && strncmp(source, "kvm-clock", strlen("kvm-clock")) == 0;
}

static enum machine find_machine(void)
{
    enum { FEATURES = 1 };
    const unsigned hypervisor = 1U << 31;
    unsigned a, b, c = 0, d;
    if (__get_cpuid(FEATURES, &a, &b, &c, &d) == 0 || (c & hypervisor) == 0) {
        return MACHINE_REAL;
    }
    return has_kvm_clock() ? MACHINE_KVM : MACHINE_VIRTUAL;
}

static uint64_t read_counter(void)
{
    return __rdtsc();
}

#else

/* Other architectures count as real machines.  Many of them have no clock that runs while they
 * are off.  So their time of day takes a large step after each start, and would be a poor
 * witness. */
static enum machine find_machine(void)
{
    return MACHINE_REAL;
}

static uint64_t read_counter(void)
{
    return 0;
}

#endif

uint64_t pauses_look_ms(struct pauses *p)
{
    static _Atomic enum machine found;
    enum machine machine = atomic_load_explicit(&found, memory_order_relaxed);
    if (machine == MACHINE_UNKNOWN) {
        machine = find_machine();
        atomic_store_explicit(&found, machine, memory_order_relaxed);
    }
    if (machine == MACHINE_REAL) {
        p->last.ns = steady_ns();
        return 0;
    }
    struct pauses_reading now;
    now.ticks_before = machine == MACHINE_KVM ? read_counter() : 0;
    now.ns = steady_ns();
    now.wall_ns = steady_to_wall_ns();
    now.ticks_after = machine == MACHINE_KVM ? read_counter() : 0;
    return pauses_judge_ms(p, &now);
}
