/* SPDX-License-Identifier: Apache-2.0
 *
 * fork_gate.c -- see fork_gate.h.
 *
 * Both sides poll.  Forks are rare, and a child can reset counters but not a lock with waiters.
 */
#include "libclient/driver/fork_gate.h"

#include "libclient/shared/tls/tls.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <time.h>

enum { POLL_NS = 50 * 1000 };

static atomic_int threads_inside, threads_waiting, forks;
static _Atomic int64_t closed_until_ms; /* Only while there are `forks`. */
static _Thread_local bool has_entered, is_inside, is_forking;

/* Registers a function that glibc calls when the thread exits, before OpenSSL cleans up the
 * thread's state in a pthread key's destructor.  NULL with other C libraries. */
extern int at_thread_exit(void (*function)(void *), void *argument, void *in_module) __asm__(
    "__cxa_thread_atexit_impl") __attribute__((weak));

static int64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static bool is_closed(void)
{
    return forks > 0 && now_ms() < closed_until_ms;
}

static void pause_briefly(void)
{
    (void)nanosleep(&(struct timespec){.tv_nsec = POLL_NS}, /* remaining= */ NULL);
}

static void before_fork(void)
{
    const int64_t until_ms = now_ms() + FORK_GATE_MS;
    /* Otherwise a series of forks could keep the gate closed until a session expires. */
    while (threads_waiting > 0 && now_ms() < until_ms) {
        pause_briefly();
    }
    is_forking = true;
    closed_until_ms = until_ms;
    forks++;
    while (threads_inside > (int)is_inside && is_closed()) { /* A signal handler may fork. */
        pause_briefly();
    }
}

static void in_parent(void)
{
    forks--;
    is_forking = false;
}

static void in_child(void)
{
    threads_inside = (int)is_inside;
    threads_waiting = 0;
    forks = 0;
    is_forking = false;
}

/* The earliest handler runs last before a fork, so the program's handlers find the gate open. */
__attribute__((constructor)) static void register_handlers(void)
{
    (void)pthread_atfork(before_fork, in_parent, in_child); /* Fails only without memory. */
}

static void end_thread(void *unused)
{
    (void)unused;
    fork_gate_end_thread();
}

static void enter_after_fork(void)
{
    threads_waiting++;
    do {
        threads_inside--;
        while (is_closed()) {
            pause_briefly();
        }
        threads_inside++;
    } while (is_closed());
    threads_waiting--;
}

void fork_gate_enter(void)
{
    if (!has_entered && at_thread_exit != NULL) {
        (void)at_thread_exit(end_thread, /* argument= */ NULL, /* in_module= */ &forks);
    }
    has_entered = true;
    threads_inside++;
    if (is_closed() && !is_forking) {
        enter_after_fork();
    }
    is_inside = true;
}

void fork_gate_leave(void)
{
    is_inside = false;
    threads_inside--;
}

void fork_gate_end_thread(void)
{
    if (has_entered) {
        fork_gate_enter();
        tls_end_thread();
        fork_gate_leave();
    }
}
