/* SPDX-License-Identifier: Apache-2.0
 *
 * last_backup.c -- see last_backup.h.
 */
#include "lockd/os/last_backup.h"

#include "lockd/os/trace.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    DIGITS = 20,           /* The file has a fixed size, so one write replaces its content. */
    CLOCK_STEP_MS = 60000, /* A clock that is set back by less was not wrong. */
};

struct last_backup {
    char *path;
    pthread_t thread;
    bool joinable;
    pthread_mutex_t mutex; /* For the members below; only the caller changes `made_ms`. */
    uint64_t made_ms;
    bool writing; /* The thread will still see a change of `made_ms`. */
};

static uint64_t read_time(const char *path)
{
    char text[DIGITS + 2] = "";
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return 0;
    }
    const bool whole = read(fd, text, DIGITS + 1) == DIGITS + 1;
    close(fd);
    return whole && strspn(text, "0123456789") == DIGITS ? strtoull(text, NULL, 10) : 0;
}

static void warn(int error)
{
    trace_event(TRACE_WARN, "backup.not_noted", trace_text("reason", strerror(error)),
                trace_text("help", "after a restart, the last backup will seem older"));
}

static void write_time(const char *path, uint64_t made_ms)
{
    char text[DIGITS + 2];
    snprintf(text, sizeof text, "%0*" PRIu64 "\n", DIGITS, made_ms);
    const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
    if (fd < 0 || write(fd, text, DIGITS + 1) != DIGITS + 1 || fsync(fd) != 0) {
        warn(errno);
    }
    if (fd >= 0) {
        close(fd);
    }
}

static void *write_until_current(void *context)
{
    struct last_backup *b = context;
    pthread_mutex_lock(&b->mutex);
    for (uint64_t written_ms = 0; written_ms != b->made_ms;) {
        written_ms = b->made_ms;
        pthread_mutex_unlock(&b->mutex);
        write_time(b->path, written_ms);
        pthread_mutex_lock(&b->mutex);
    }
    b->writing = false;
    pthread_mutex_unlock(&b->mutex);
    return NULL;
}

struct last_backup *last_backup_open(const char *data_dir)
{
    struct last_backup *b = calloc(1, sizeof *b);
    if (b == NULL || asprintf(&b->path, "%s/last-backup", data_dir) < 0) {
        free(b);
        return NULL;
    }
    pthread_mutex_init(&b->mutex, NULL);
    b->made_ms = read_time(b->path);
    return b;
}

void last_backup_note(struct last_backup *b, uint64_t now_ms, uint64_t age_ms)
{
    if (age_ms >= now_ms || now_ms - age_ms <= last_backup_ms(b, now_ms)) {
        return;
    }
    pthread_mutex_lock(&b->mutex);
    b->made_ms = now_ms - age_ms;
    if (!b->writing) {
        if (b->joinable) {
            pthread_join(b->thread, NULL); /* It has nothing left to do but return. */
        }
        const int error = pthread_create(&b->thread, NULL, write_until_current, b);
        b->writing = b->joinable = error == 0;
        if (error != 0) {
            warn(error);
        }
    }
    pthread_mutex_unlock(&b->mutex);
}

uint64_t last_backup_ms(const struct last_backup *b, uint64_t now_ms)
{
    if (b->made_ms <= now_ms) {
        return b->made_ms;
    }
    return b->made_ms - now_ms < CLOCK_STEP_MS ? now_ms : 0;
}

void last_backup_close(struct last_backup *b)
{
    if (b == NULL) {
        return;
    }
    if (b->joinable) {
        pthread_join(b->thread, NULL);
    }
    pthread_mutex_destroy(&b->mutex);
    free(b->path);
    free(b);
}
