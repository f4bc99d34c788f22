/* SPDX-License-Identifier: Apache-2.0
 *
 * driver.c -- see driver.h.
 */
#include "libclient/driver/driver.h"

#include "paxos/base/min_max.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum { READY_MAX = 2 * (1 + ENGINE_SUBENGINES_MAX) + 3 }; /* Connections, timer, eventfd. */

uint64_t driver_now_ms(void)
{
    return channel_now_ms();
}

void driver_look(struct driver *d, struct engine *e)
{
    const uint64_t paused_ms = pauses_look_ms(&d->pauses);
    d->looked_ms = (uint64_t)d->pauses.last.ns / 1000000;
    if (paused_ms > 0) {
        engine_paused(e, d->looked_ms, paused_ms, d->pauses.witness == PAUSES_COUNTER);
        driver_wake(d); /* For the KeepAlives. */
    }
}

/* ----------------------------------------------------------------- lifetime */

enum lockd_rc driver_init(struct driver *d, struct engine *entry_engine)
{
    *d = (struct driver){.armed_ms = ENGINE_NEVER, .shared = {.entry_engine = entry_engine}};
    d->epoll = epoll_create1(EPOLL_CLOEXEC);
    d->timer = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
    d->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    channel_init(&d->entry_channel, &d->shared, d->epoll);
    if (d->epoll < 0 || d->timer < 0 || d->wake < 0 ||
        !connection_watch(d->epoll, d->timer, /* write= */ false) ||
        !connection_watch(d->epoll, d->wake, /* write= */ false)) {
        const int error = errno;
        driver_free(d);
        errno = error;
        return LOCKD_E_SYSTEM;
    }
    return LOCKD_OK;
}

/* Clears the variable first.  Another thread may fork after the close(), and the child would
 * close a number that may stand for another file by then. */
static void close_if_open(int *fd)
{
    const int open_fd = *fd;
    if (open_fd >= 0) {
        *fd = -1;
        close(open_fd);
    }
}

void driver_use_tls(struct driver *d, const struct connection_tls *tls)
{
    d->shared.tls = *tls;
}

void driver_free_memory(struct driver *d)
{
    channel_free_tls(&d->entry_channel);
    for (uint32_t i = 0; i < d->subchannels_count; i++) {
        channel_free_tls(d->subchannels[i]);
        free(d->subchannels[i]);
    }
    d->subchannels_count = 0;
    connection_tls_free(&d->shared.tls);
}

void driver_free(struct driver *d)
{
    channel_close(&d->entry_channel);
    for (uint32_t i = 0; i < d->subchannels_count; i++) {
        channel_close(d->subchannels[i]);
    }
    close_if_open(&d->timer);
    close_if_open(&d->wake);
    close_if_open(&d->epoll);
}

void driver_abandon(struct driver *d)
{
    channel_abandon(&d->entry_channel);
    for (uint32_t i = 0; i < d->subchannels_count; i++) {
        channel_abandon(d->subchannels[i]);
    }
    close_if_open(&d->timer);
    close_if_open(&d->wake);
    close_if_open(&d->epoll);
}

enum lockd_rc driver_renew(struct driver *d)
{
    const int epoll = d->epoll, timer = d->timer, wake = d->wake;
    const struct connection_tls tls = d->shared.tls;
    const enum lockd_rc rc = driver_init(d, d->shared.entry_engine);
    d->shared.tls = tls;
    if (rc == LOCKD_OK) {
        (void)dup3(d->epoll, epoll, O_CLOEXEC);
        close(d->epoll);
        close(timer);
        close(wake);
    } else {
        d->timer = timer;
        d->wake = wake;
    }
    d->epoll = epoll;
    channel_init(&d->entry_channel, &d->shared, epoll);
    return rc;
}

/* ---------------------------------------------------- requests of the engine */

/* Sets the timer only if it must expire earlier.  A timer that expires too early is set again.
 * So a call with a deadline usually costs no system call.
 *
 * The kernel's timers run up to a tenth slower than the steady clock while the time of day is
 * slewed.  That delays the end of a lease little, because a session without answers wakes up
 * several times before. */
static void arm(struct driver *d, uint64_t wake_at_ms)
{
    if (wake_at_ms >= d->armed_ms) {
        return;
    }
    const uint64_t now_ms = driver_now_ms();
    const uint64_t left_ms = wake_at_ms > now_ms ? wake_at_ms - now_ms : 1;
    const struct itimerspec when = {.it_value = {.tv_sec = (time_t)(left_ms / 1000),
                                                 .tv_nsec = (long)(left_ms % 1000) * 1000000}};
    (void)timerfd_settime(d->timer, /* flags= */ 0, &when, NULL);
    d->armed_ms = wake_at_ms;
}

uint64_t driver_wake_at_ms(struct engine *e)
{
    uint64_t at_ms = engine_request(e)->wake_at_ms;
    for (uint32_t i = 0; i < engine_subengines_count(e); i++) {
        at_ms = min_of(at_ms, engine_request(engine_subengine(e, i))->wake_at_ms);
    }
    return at_ms;
}

/* Creates the channel for the next subengine.  Returns false if out of memory. */
static bool add_channel(struct driver *d)
{
    struct engine_channel *c = malloc(sizeof *c);
    if (c == NULL) {
        return false;
    }
    channel_init(c, &d->shared, d->epoll);
    d->subchannels[d->subchannels_count] = c;
    /* A child that another thread forks meanwhile closes the channels that are counted. */
    __atomic_store_n(&d->subchannels_count, d->subchannels_count + 1, __ATOMIC_RELEASE);
    return true;
}

/* Carries out the requests of all engines of a client.  A report to one engine may create work
 * for any other, so this repeats until no engine gets a report.  If memory for a subengine's
 * channel is short, its connection attempts time out. */
static void apply_group(struct driver *d, struct engine *e)
{
    for (bool reported = true; reported;) {
        while (d->subchannels_count < engine_subengines_count(e) && add_channel(d)) {
        }
        reported = channel_apply(&d->entry_channel, e);
        for (uint32_t i = 0; i < d->subchannels_count; i++) {
            reported |= channel_apply(d->subchannels[i], engine_subengine(e, i));
        }
    }
    uint64_t at_ms = driver_wake_at_ms(e);
    for (uint32_t i = 0; i < d->subchannels_count; i++) {
        at_ms = min_of(at_ms, d->subchannels[i]->spare_ms);
    }
    arm(d, at_ms);
}

void driver_apply(struct driver *d, struct engine *e)
{
    (void)channel_apply(&d->entry_channel, e);
    if (engine_subengines_count(e) > 0) {
        apply_group(d, e);
    }
    arm(d, min_of(d->entry_channel.spare_ms, engine_request(e)->wake_at_ms));
}

static void drain(int fd)
{
    uint64_t count;
    const ssize_t size = read(fd, &count, sizeof count);
    (void)size; /* The counter may be 0 already. */
}

static void pass_to_channel(struct driver *d, struct engine *e, int fd, uint32_t events)
{
    bool passed = channel_ready(&d->entry_channel, e, fd, events);
    for (uint32_t i = 0; i < d->subchannels_count && !passed; i++) {
        passed = channel_ready(d->subchannels[i], engine_subengine(e, i), fd, events);
    }
}

static void handle_ready(struct driver *d, struct engine *e)
{
    struct epoll_event ready[READY_MAX];
    const int count = epoll_wait(d->epoll, ready, READY_MAX, 0);
    for (int i = 0; i < count; i++) {
        const int fd = ready[i].data.fd;
        if (fd == d->timer) {
            drain(fd);
            d->armed_ms = ENGINE_NEVER;
        } else if (fd == d->wake) {
            drain(fd);
            d->woken = false;
        } else {
            pass_to_channel(d, e, fd, ready[i].events);
        }
    }
}

static void tick(struct engine *e, uint64_t now_ms)
{
    if (engine_request(e)->wake_at_ms <= now_ms) {
        engine_tick(e, now_ms);
    }
}

void driver_turn(struct driver *d, struct engine *e)
{
    /* With one cell, usually an answer has arrived, and the socket is all that needs reading.
     * Anything else that is ready starts the next turn. */
    if (d->subchannels_count > 0 || d->entry_channel.connection.state != CONNECTION_OPEN ||
        !channel_read(&d->entry_channel, e)) {
        handle_ready(d, e);
    }
    /* Read the input first: it may contain the answer that a timer was set for. */
    const uint64_t now_ms = driver_now_ms();
    tick(e, now_ms);
    for (uint32_t i = 0; i < engine_subengines_count(e); i++) {
        tick(engine_subengine(e, i), now_ms);
    }
    driver_apply(d, e);
}

void driver_wake(struct driver *d)
{
    if (!d->woken) {
        const uint64_t one = 1;
        const ssize_t size = write(d->wake, &one, sizeof one);
        (void)size; /* Can't fail, because the eventfd's counter is 0. */
        d->woken = true;
    }
}
