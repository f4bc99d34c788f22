/* SPDX-License-Identifier: Apache-2.0
 *
 * writer.c -- see writer.h.
 *
 * The lines wait in a plain buffer instead of a channel (lockd/os/channel.h), whose batches
 * would take far more memory than their lines while the disk doesn't answer.
 */
#include "lockd/audit/writer.h"

#include "libclient/shared/wire/wire.h"
#include "lockd/os/trace.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { BUFFER_KEPT = 1024 * 1024 /* A larger buffer is freed when it is written. */ };

struct audit_writer {
    pthread_t thread;

    /* Only the thread uses these. */
    struct audit_file file;
    struct wire_buffer taken; /* Lines, of which `written` bytes are in the file. */
    size_t written;
    bool reopens; /* The path has yet to be opened again. */

    pthread_mutex_t lock; /* Protects all fields below. */
    pthread_cond_t work;
    struct wire_buffer waiting;
    bool idle; /* The thread must be woken for new lines. */
    bool reopen_requested;
    bool stopping;
    char reason[AUDIT_REASON_MAX]; /* Of the last error; "": all is well. */
};

/* --------------------------------------------------------------- the thread */

static bool has_taken(const struct audit_writer *w)
{
    return w->written < w->taken.size;
}

/* Waits for something to do.  False: the writer stops. */
static bool wait_for_work(struct audit_writer *w)
{
    pthread_mutex_lock(&w->lock);
    while (!w->stopping && !w->reopen_requested && w->waiting.size == 0 && !w->reopens &&
           !has_taken(w)) {
        w->idle = true;
        pthread_cond_wait(&w->work, &w->lock);
    }
    w->idle = false;
    w->reopens = w->reopens || w->reopen_requested;
    w->reopen_requested = false;
    const bool stopping = w->stopping;
    pthread_mutex_unlock(&w->lock);
    return !stopping;
}

/* Lets lines gather.  Ends early if the writer stops. */
static void rest(struct audit_writer *w, uint32_t ms)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    const long nsec = until.tv_nsec + (long)(ms % 1000) * 1000000;
    until.tv_sec += (time_t)(ms / 1000 + (uint32_t)(nsec / 1000000000));
    until.tv_nsec = nsec % 1000000000;
    pthread_mutex_lock(&w->lock);
    for (int rc = 0; !w->stopping && rc != ETIMEDOUT;) {
        rc = pthread_cond_timedwait(&w->work, &w->lock, &until);
    }
    pthread_mutex_unlock(&w->lock);
}

/* Takes the lines that wait, if all earlier ones are written.  False: there are none. */
static bool take_lines(struct audit_writer *w)
{
    if (!has_taken(w)) {
        struct wire_buffer empty = w->taken;
        if (empty.capacity > BUFFER_KEPT) {
            wire_buffer_free(&empty);
        }
        empty.size = w->written = 0;
        pthread_mutex_lock(&w->lock);
        w->taken = w->waiting;
        w->waiting = empty;
        pthread_mutex_unlock(&w->lock);
    }
    return has_taken(w);
}

static bool write_lines(struct audit_writer *w, char ret_reason[AUDIT_REASON_MAX])
{
    while (has_taken(w)) {
        const size_t size = audit_file_write(&w->file, w->taken.data + w->written,
                                             w->taken.size - w->written, ret_reason);
        if (size == 0) {
            return false;
        }
        w->written += size;
    }
    return true;
}

static void reopen(struct audit_writer *w, char ret_reason[AUDIT_REASON_MAX])
{
    bool changed = false;
    w->reopens = !audit_file_reopen(&w->file, &changed, ret_reason);
    /* A line must not begin in one file and end in another. */
    while (changed && w->written > 0 && w->taken.data[w->written - 1] != '\n') {
        w->written--;
    }
}

/* `reason` "": all is well. */
static void report(struct audit_writer *w, const char *reason)
{
    pthread_mutex_lock(&w->lock);
    const bool changed = strcmp(w->reason, reason) != 0;
    memcpy(w->reason, reason, strlen(reason) + 1);
    pthread_mutex_unlock(&w->lock);
    if (changed && *reason != '\0') {
        trace_event(TRACE_ERROR, "audit.failed", trace_text("reason", reason),
                    trace_text("file", w->file.path),
                    trace_text("consequence", "requests continue; lines wait, and are dropped if "
                                              "there are too many"));
    } else if (changed) {
        trace_event(TRACE_INFO, "audit.resumed", trace_text("file", w->file.path));
    }
}

static void *run(void *argument)
{
    struct audit_writer *w = argument;
    char reason[AUDIT_REASON_MAX] = "";
    pthread_setname_np(pthread_self(), "lockd-audit");
    while (wait_for_work(w)) {
        reason[0] = '\0';
        if (w->reopens) {
            reopen(w, reason);
        }
        take_lines(w);
        write_lines(w, reason);
        report(w, reason);
        rest(w, reason[0] == '\0' ? AUDIT_GATHER_MS : AUDIT_RETRY_MS);
    }
    if (w->reopens) {
        reopen(w, reason);
    }
    while (take_lines(w) && write_lines(w, reason)) {
    }
    return NULL;
}

/* ----------------------------------------------------------------- the loop */

static void free_memory(struct audit_writer *w)
{
    audit_file_close(&w->file);
    wire_buffer_free(&w->taken);
    wire_buffer_free(&w->waiting);
    pthread_cond_destroy(&w->work);
    pthread_mutex_destroy(&w->lock);
    free(w);
}

static bool start_thread(struct audit_writer *w)
{
    sigset_t all, before;
    sigfillset(&all); /* The loop's thread handles signals. */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    const bool started = pthread_create(&w->thread, NULL, run, w) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return started;
}

struct audit_writer *audit_writer_new(const char *path, uint64_t bytes_max,
                                      char ret_reason[AUDIT_REASON_MAX])
{
    struct audit_writer *w = calloc(1, sizeof *w);
    pthread_condattr_t attributes;
    snprintf(ret_reason, AUDIT_REASON_MAX, "out of memory, or of threads");
    if (w == NULL) {
        return NULL;
    }
    pthread_mutex_init(&w->lock, NULL);
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&w->work, &attributes);
    pthread_condattr_destroy(&attributes);
    if (!audit_file_open(&w->file, path, bytes_max, ret_reason) || !start_thread(w)) {
        free_memory(w);
        return NULL;
    }
    return w;
}

static void set(struct audit_writer *w, bool *flag)
{
    pthread_mutex_lock(&w->lock);
    *flag = true;
    pthread_mutex_unlock(&w->lock);
    pthread_cond_signal(&w->work);
}

static uint64_t count_lines(const struct wire_buffer *b, size_t from)
{
    uint64_t count = 0;
    for (size_t at = from; at < b->size; at++) {
        count += b->data[at] == '\n';
    }
    return count;
}

uint64_t audit_writer_free(struct audit_writer *w)
{
    set(w, &w->stopping);
    pthread_join(w->thread, NULL);
    const uint64_t lost = count_lines(&w->taken, w->written) + count_lines(&w->waiting, 0);
    free_memory(w);
    return lost;
}

void audit_writer_reopen(struct audit_writer *w)
{
    set(w, &w->reopen_requested);
}

bool audit_writer_put(struct audit_writer *w, const char *lines, size_t size)
{
    pthread_mutex_lock(&w->lock);
    const size_t before = w->waiting.size;
    if (before + size <= AUDIT_WAITING_MAX) {
        wire_append(&w->waiting, lines, size);
        w->waiting.failed = false; /* There may be memory for later lines. */
    }
    const bool taken = w->waiting.size > before;
    const bool idle = w->idle;
    pthread_mutex_unlock(&w->lock);
    if (idle && taken) {
        pthread_cond_signal(&w->work);
    }
    return taken;
}

bool audit_writer_failing(struct audit_writer *w, char ret_reason[AUDIT_REASON_MAX])
{
    pthread_mutex_lock(&w->lock);
    const bool is_slow = w->reason[0] == '\0' && w->waiting.size > AUDIT_WAITING_MAX / 2;
    snprintf(ret_reason, AUDIT_REASON_MAX, "%s", is_slow ? "the disk is too slow" : w->reason);
    pthread_mutex_unlock(&w->lock);
    return ret_reason[0] != '\0';
}

void audit_writer_leave_free(struct audit_writer *w, uint64_t bytes)
{
    w->file.free_min = bytes;
}
