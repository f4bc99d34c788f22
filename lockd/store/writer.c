/* SPDX-License-Identifier: Apache-2.0
 *
 * writer.c -- see writer.h.
 *
 *     pass:   all log batches that queued  ->  one transaction  ->  wake
 *             one read                     ->  wake
 *             a WAL checkpoint, if one is due
 *             one checkpoint               ->  one transaction  ->  wake
 *
 * A checkpoint often fills the WAL.  It comes last, so that votes are written between it and the
 * WAL checkpoint that it causes.
 *
 * Every pass begins with the log, so a vote waits for at most one step of each other kind.  A batch
 * is split when it is queued: one job has what belongs to the log, another one the checkpoint.
 * Batches are numbered.  A checkpoint or a read has to wait until the log part of every batch up to
 * its own number is written.  A received piece of a snapshot belongs to the log part, because the
 * ticket of its batch confirms it.
 */
#include "lockd/store/writer.h"

#include "lockd/store/writer_copy.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

struct read_request {
    struct list link;
    uint64_t number; /* Of the last batch queued before it. */
    bool is_part;
    struct paxos_wanted log;       /* Unless `is_part`. */
    struct paxos_part_wanted part; /* If `is_part`. */
    uint64_t tag;
};

struct store_writer {
    struct store *store; /* Only used by the thread. */
    void (*wake)(void *context);
    void *context;
    pthread_t thread;
    struct store_batch *batches; /* Only used by the thread: those of one transaction. */
    uint64_t part_us;            /* Only used by the thread: when a snapshot was last read. */
    uint64_t scrubbed_us;        /* Only used by the thread: when a round ended; 0: never. */
    uint64_t unchecked_bytes;    /* Only used by the thread: written since check_space(). */

    pthread_mutex_t lock; /* Protects all fields below. */
    pthread_cond_t work;
    struct list logs, sets;  /* struct job */
    struct list requests;    /* struct read_request */
    uint64_t queued_number;  /* Of the last batch queued. */
    uint64_t written_number; /* Of the last batch whose log part is written. */
    uint32_t jobs_count;     /* In `logs` and `sets`, or being written. */
    bool stopping;
    struct writer_report report; /* For the next writer_poll(). */
    struct writer_read **reads_last;
};

static uint64_t now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static struct job *first_job(const struct list *jobs)
{
    return list_empty(jobs) ? NULL : LIST_ELEMENT(jobs->next, struct job, link);
}

static void free_jobs(struct list *jobs)
{
    for (struct job *job = first_job(jobs); job != NULL; job = first_job(jobs)) {
        list_remove(&job->link);
        free(job);
    }
}

static struct read_request *first_request(const struct store_writer *w)
{
    return list_empty(&w->requests) ? NULL
                                    : LIST_ELEMENT(w->requests.next, struct read_request, link);
}

/* Call with the lock held.  True: the queued jobs will never be written. */
static bool has_ended(const struct store_writer *w)
{
    return w->report.failed || w->report.received;
}

static bool is_last_piece(const struct job *job)
{
    return job->batch.part != NULL && job->batch.part->next.size == 0;
}

/* Call with the lock held.  A failure is final: the queued jobs will never be written. */
static void set_failed(struct store_writer *w, const char *text)
{
    if (!w->report.failed) {
        w->report.failed = true;
        snprintf(w->report.failure, sizeof(w->report.failure), "%s", text);
    }
}

/* --------------------------------------------------------------- the thread */

/* Takes the log batches of one transaction, and returns their number.  Call with the lock held.
 * Nothing follows the last piece of a snapshot, because the store accepts no batch after it. */
static uint32_t take_logs(struct store_writer *w, struct list *jobs)
{
    size_t bytes = 0;
    uint32_t count = 0;
    bool last = false;
    struct job *job = NULL;
    while ((job = first_job(&w->logs)) != NULL && !last && count < WRITER_QUEUE_BATCHES &&
           (count == 0 || bytes + job->bytes <= WRITER_COMMIT_BYTES)) {
        bytes += job->bytes;
        last = is_last_piece(job);
        w->batches[count++] = job->batch;
        list_remove(&job->link);
        list_push_back(jobs, &job->link);
    }
    return count;
}

/* Takes the next checkpoint, if the log part of its batch is written.  Call with the lock held. */
static uint32_t take_set(struct store_writer *w, struct list *jobs)
{
    struct job *job = first_job(&w->sets);
    if (job == NULL || job->number > w->written_number) {
        return 0;
    }
    w->batches[0] = job->batch;
    list_remove(&job->link);
    list_push_back(jobs, &job->link);
    return 1;
}

/* Call with the lock held, after the job was written. */
static void report_written(struct store_writer *w, const struct job *job)
{
    struct writer_report *report = &w->report;
    if (job->batch.set != NULL) {
        report->applied_slot = job->batch.set->applied_slot;
        report->sets_queued--;
        return;
    }
    w->written_number = job->number;
    report->received = report->received || is_last_piece(job);
    report->ticket = job->batch.ticket > report->ticket ? job->batch.ticket : report->ticket;
}

/* Writes the jobs that `take` selects, in one transaction, and reports the result. */
static void commit(struct store_writer *w,
                   uint32_t (*take)(struct store_writer *w, struct list *jobs))
{
    struct list jobs;
    list_init(&jobs);
    pthread_mutex_lock(&w->lock);
    const uint32_t count = has_ended(w) ? 0 : take(w, &jobs);
    pthread_mutex_unlock(&w->lock);
    if (count == 0) {
        return;
    }
    const uint64_t start_us = now_us();
    const enum store_rc rc = store_write(w->store, w->batches, count);
    const uint64_t took_us = now_us() - start_us;

    pthread_mutex_lock(&w->lock);
    if (rc != STORE_OK) {
        set_failed(w, store_error(w->store));
    } else {
        w->report.commits++;
        w->report.dropped_snapshot |= store_dropped_snapshot(w->store);
        w->report.batches += count;
        if (w->batches[0].set == NULL) {
            histogram_add(&w->report.log_commits, took_us);
            w->report.log_commit_us = took_us;
        }
    }
    for (const struct list *at = jobs.next; at != &jobs; at = at->next) {
        const struct job *job = LIST_ELEMENT(at, struct job, link);
        w->jobs_count--;
        w->report.queued_bytes -= job->bytes;
        w->unchecked_bytes += job->bytes;
        if (rc == STORE_OK) {
            report_written(w, job);
        }
    }
    pthread_mutex_unlock(&w->lock);
    w->wake(w->context);
    free_jobs(&jobs);
}

/* Reports a finished read.  `read` NULL: it has failed with `error`. */
static void report_read(struct store_writer *w, struct writer_read *read, const char *error)
{
    pthread_mutex_lock(&w->lock);
    if (read != NULL) {
        *w->reads_last = read;
        w->reads_last = &read->next;
    } else {
        set_failed(w, error);
    }
    pthread_mutex_unlock(&w->lock);
    w->wake(w->context);
}

static void read_log(struct store_writer *w, const struct paxos_wanted *wanted)
{
    const char *error = NULL;
    struct writer_read *read = read_new_log(w->store, wanted, &error);
    report_read(w, read, error);
}

/* Ends the open snapshot if it hasn't been read for `idle_ms`. */
static void end_idle_snapshot(struct store_writer *w, uint64_t idle_ms)
{
    if (store_snapshot_open(w->store) && now_us() - w->part_us >= idle_ms * 1000) {
        store_snapshot_end(w->store);
    }
}

/* Reports a damaged row of the state.  The replica needn't stop for that: the row can be
 * written again from memory, and then the snapshot can be read again. */
static void report_damage(struct store_writer *w, const struct paxos_cursor *key)
{
    struct store_scrub scrub = {.found = true, .state = true, .key_size = key->size};
    memcpy(scrub.key, key->bytes, key->size);
    snprintf(scrub.what, sizeof(scrub.what), "%s", store_error(w->store));
    pthread_mutex_lock(&w->lock);
    scrub.rounds = w->report.scrub.rounds;
    w->report.scrub = w->report.scrub.found ? w->report.scrub : scrub;
    pthread_mutex_unlock(&w->lock);
}

static void read_part(struct store_writer *w, const struct read_request *request)
{
    struct paxos_part part;
    enum store_rc rc = store_part(w->store, &request->part, &part);
    if (rc == STORE_OK && part.slot == 0 && request->part.slot == 0) {
        end_idle_snapshot(w, WRITER_SNAPSHOT_BUSY_MS);
        rc = store_part(w->store, &request->part, &part);
    }
    if (rc == STORE_DAMAGED && part.at.size > 0) {
        report_damage(w, &part.at);
        part = (struct paxos_part){0};
        rc = STORE_OK;
    }
    w->part_us = part.slot != 0 ? now_us() : w->part_us;
    if (rc == STORE_OK) {
        report_read(w, read_new_part(&request->part, request->tag, &part), "out of memory");
    } else {
        report_read(w, NULL, store_error(w->store));
    }
}

/* Has everything been written that was queued before the request?  Call with the lock held. */
static bool is_ready(const struct store_writer *w, const struct read_request *request)
{
    const struct job *set = first_job(&w->sets);
    return request->number <= w->written_number &&
           (!request->is_part || set == NULL || set->number > request->number);
}

static void read_one(struct store_writer *w)
{
    pthread_mutex_lock(&w->lock);
    struct read_request *request = has_ended(w) ? NULL : first_request(w);
    if (request != NULL && is_ready(w, request)) {
        list_remove(&request->link);
    } else {
        request = NULL;
    }
    pthread_mutex_unlock(&w->lock);
    if (request != NULL && request->is_part) {
        read_part(w, request);
    } else if (request != NULL) {
        read_log(w, &request->log);
    }
    free(request);
}

static void report_result(struct store_writer *w, enum store_rc rc)
{
    if (rc != STORE_OK) {
        pthread_mutex_lock(&w->lock);
        set_failed(w, store_error(w->store));
        pthread_mutex_unlock(&w->lock);
        w->wake(w->context);
    }
}

static void maintain(struct store_writer *w, bool idle)
{
    report_result(w, store_maintain(w->store, idle));
}

static void check_space(struct store_writer *w)
{
    const uint64_t free_bytes = store_free_bytes(w->store);
    w->unchecked_bytes = 0;
    pthread_mutex_lock(&w->lock);
    w->report.space_checks++;
    w->report.free_bytes = free_bytes;
    w->report.wal_room = store_wal_room(w->store);
    pthread_mutex_unlock(&w->lock);
    w->wake(w->context);
}

/* Checks a part of the store for damage.  `left` is what remains to be checked in this second.
 * Returns its new value, which is 0 when the whole store has been checked. */
static uint32_t scrub(struct store_writer *w, uint32_t left)
{
    struct store_scrub found = {.found = false};
    pthread_mutex_lock(&w->lock);
    const bool reported = w->report.scrub.found; /* The report has room for one only. */
    pthread_mutex_unlock(&w->lock);
    if (reported) {
        return 0;
    }
    const bool begins = w->scrubbed_us != 0;
    w->scrubbed_us = 0;
    enum store_rc rc = begins ? store_settle(w->store) : STORE_OK;
    if (rc == STORE_OK) {
        rc = store_scrub(w->store, WRITER_SCRUB_SLICE, &found);
    }
    pthread_mutex_lock(&w->lock);
    const bool finished = found.rounds != w->report.scrub.rounds;
    const bool changed = rc != STORE_OK || found.found;
    if (rc != STORE_OK) {
        set_failed(w, store_error(w->store));
    } else if (changed) {
        w->report.scrub = found;
    }
    w->report.scrub.rounds = found.rounds;
    w->scrubbed_us = finished ? now_us() : 0;
    const bool stop = finished || has_ended(w);
    pthread_mutex_unlock(&w->lock);
    if (changed) {
        w->wake(w->context);
    }
    return stop || left < WRITER_SCRUB_SLICE ? 0 : left - WRITER_SCRUB_SLICE;
}

static bool scrub_is_due(const struct store_writer *w)
{
    return w->scrubbed_us == 0 ||
           now_us() - w->scrubbed_us >= WRITER_SCRUB_PAUSE_MS * UINT64_C(1000);
}

/* Call with the lock held. */
static bool has_work(const struct store_writer *w)
{
    return !has_ended(w) &&
           !(list_empty(&w->logs) && list_empty(&w->sets) && list_empty(&w->requests));
}

/* Waits up to `timeout_us` for work.  False: there is none. */
static bool wait_for_work(struct store_writer *w, uint64_t timeout_us)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    const uint64_t nsec = (uint64_t)until.tv_nsec + timeout_us % 1000000 * 1000;
    until.tv_sec += (time_t)(timeout_us / 1000000 + nsec / 1000000000);
    until.tv_nsec = (long)(nsec % 1000000000);

    pthread_mutex_lock(&w->lock);
    int rc = 0;
    while (!has_work(w) && !w->stopping && rc == 0) {
        rc = pthread_cond_timedwait(&w->work, &w->lock, &until);
    }
    const bool work = has_work(w);
    pthread_mutex_unlock(&w->lock);
    return work;
}

static bool should_end(struct store_writer *w)
{
    pthread_mutex_lock(&w->lock);
    const bool end = w->stopping && !has_work(w);
    pthread_mutex_unlock(&w->lock);
    return end;
}

static void *run(void *argument)
{
    struct store_writer *w = argument;
    uint64_t checked_us = 0; /* When the free space was last checked; 0: never. */
    uint32_t scrub_left = 0; /* Rows still to check for damage in this second. */
    bool maintained = true;  /* There was no work since the last idle WAL checkpoint. */
    pthread_setname_np(pthread_self(), "lockd-store");
    while (!should_end(w)) {
        if (checked_us == 0 || now_us() - checked_us >= WRITER_SPACE_MS * UINT64_C(1000)) {
            report_result(w, store_watch(w->store));
            check_space(w);
            checked_us = now_us();
            scrub_left = scrub_is_due(w) ? WRITER_SCRUB_ROWS : 0;
        } else if (w->unchecked_bytes >= WRITER_SPACE_BYTES) {
            check_space(w);
        }
        end_idle_snapshot(w, WRITER_SNAPSHOT_MS);
        maintained = maintained && !store_has_garbage(w->store);
        scrub_left = scrub_left > 0 ? scrub(w, scrub_left) : 0;
        /* An idle replica wakes up once a second, to check its files and its free space, and
         * to look for damage. */
        const uint64_t wait_ms = maintained ? WRITER_SPACE_MS : WRITER_IDLE_MS;
        if (wait_for_work(w, scrub_left > 0 ? 0 : wait_ms * 1000)) {
            commit(w, take_logs);
            read_one(w);
            maintain(w, /* idle= */ false);
            commit(w, take_set);
            maintained = false;
        } else if (!maintained && scrub_left == 0) {
            maintain(w, /* idle= */ true);
            maintained = true;
        }
    }
    return NULL;
}

/* --------------------------------------------------------- the loop's side */

struct store_writer *writer_new(struct store *store, void (*wake)(void *context), void *context)
{
    struct store_writer *w = calloc(1, sizeof(*w));
    if (w == NULL) {
        return NULL;
    }
    *w = (struct store_writer){.store = store,
                               .wake = wake,
                               .context = context,
                               .reads_last = &w->report.reads,
                               .report.free_bytes = UINT64_MAX};
    list_init(&w->logs);
    list_init(&w->sets);
    list_init(&w->requests);
    w->batches = calloc(WRITER_QUEUE_BATCHES, sizeof(*w->batches));
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_mutex_init(&w->lock, NULL);
    pthread_cond_init(&w->work, &attributes);
    pthread_condattr_destroy(&attributes);
    if (w->batches == NULL || pthread_create(&w->thread, NULL, run, w) != 0) {
        pthread_cond_destroy(&w->work);
        pthread_mutex_destroy(&w->lock);
        free(w->batches);
        free(w);
        return NULL;
    }
    return w;
}

/* Call with the lock held.  `job` NULL: there was no memory for it, which is a failure. */
static void enqueue(struct store_writer *w, struct list *queue, struct job *job)
{
    if (job == NULL) {
        set_failed(w, "out of memory");
        return;
    }
    job->number = w->queued_number;
    w->jobs_count++;
    w->report.queued_bytes += job->bytes;
    list_push_back(queue, &job->link);
}

void writer_put(struct store_writer *w, const struct store_batch *batch)
{
    struct job *log = job_new_log(batch);
    struct job *set = batch->set == NULL ? NULL : job_new_checkpoint(batch->set);

    pthread_mutex_lock(&w->lock);
    if (has_ended(w)) {
        free(log);
        free(set);
    } else {
        w->queued_number++;
        enqueue(w, &w->logs, log);
        if (batch->set != NULL) {
            enqueue(w, &w->sets, set);
            w->report.sets_queued++;
        }
    }
    const bool failed = w->report.failed;
    pthread_mutex_unlock(&w->lock);
    pthread_cond_signal(&w->work); /* After unlocking, because the thread locks first. */
    if (failed) {
        w->wake(w->context);
    }
}

bool writer_full(struct store_writer *w)
{
    pthread_mutex_lock(&w->lock);
    const bool full =
        w->jobs_count >= WRITER_QUEUE_BATCHES || w->report.queued_bytes >= WRITER_QUEUE_BYTES;
    pthread_mutex_unlock(&w->lock);
    return full;
}

static void request_read(struct store_writer *w, const struct read_request *request)
{
    struct read_request *copy = malloc(sizeof(*copy));
    pthread_mutex_lock(&w->lock);
    if (copy == NULL) {
        set_failed(w, "out of memory");
    } else {
        *copy = *request;
        copy->number = w->queued_number;
        list_push_back(&w->requests, &copy->link);
    }
    pthread_mutex_unlock(&w->lock);
    pthread_cond_signal(&w->work);
}

void writer_read_log(struct store_writer *w, const struct paxos_wanted *wanted)
{
    request_read(w, &(struct read_request){.log = *wanted});
}

void writer_read_part(struct store_writer *w, const struct paxos_part_wanted *wanted,
                      uint64_t tag)
{
    request_read(w, &(struct read_request){.is_part = true, .part = *wanted, .tag = tag});
}

void writer_poll(struct store_writer *w, struct writer_report *ret_report)
{
    pthread_mutex_lock(&w->lock);
    *ret_report = w->report;
    w->report.reads = NULL;
    w->report.scrub.found = false;
    w->report.dropped_snapshot = false;
    w->reads_last = &w->report.reads;
    pthread_mutex_unlock(&w->lock);
}

void writer_read_done(struct writer_read *read)
{
    free(read);
}

bool writer_stop(struct store_writer *w)
{
    if (w == NULL) {
        return true;
    }
    pthread_mutex_lock(&w->lock);
    w->stopping = true;
    pthread_cond_signal(&w->work);
    pthread_mutex_unlock(&w->lock);
    pthread_join(w->thread, NULL);

    const bool written = !w->report.failed;
    while (w->report.reads != NULL) {
        struct writer_read *next = w->report.reads->next;
        writer_read_done(w->report.reads);
        w->report.reads = next;
    }
    free_jobs(&w->logs);
    free_jobs(&w->sets);
    for (struct read_request *at = first_request(w); at != NULL; at = first_request(w)) {
        list_remove(&at->link);
        free(at);
    }
    pthread_cond_destroy(&w->work);
    pthread_mutex_destroy(&w->lock);
    free(w->batches);
    free(w);
    return written;
}
