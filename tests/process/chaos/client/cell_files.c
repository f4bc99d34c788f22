/* SPDX-License-Identifier: Apache-2.0
 *
 * cell_files.c -- the files, the watch and the history of the workload for one cell.
 *
 * The process may be stopped and killed at any time.  So before a call that changes something,
 * its thread records it with an unknown outcome in its slot of the file client-PROCESS.pending,
 * which is mapped.  one_cell.py adds the remaining ones to the history.
 */
#include "tests/process/chaos/client/cell.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum { FILES = 8, PENDING_SIZE = THREADS_MAX * LINE_SIZE };

static char (*pending)[LINE_SIZE];

/* ----------------------------------------------------------------- history */

void map_pending(struct worker *w)
{
    char path[NAME_SIZE];
    snprintf(path, sizeof(path), "client-%d.pending", w->process);
    const int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0 || ftruncate(fd, PENDING_SIZE) != 0) {
        give_up(path, strerror(errno));
    }
    pending = mmap(NULL, PENDING_SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (pending == MAP_FAILED) {
        give_up(path, strerror(errno));
    }
}

uint64_t record_start(struct worker *w, const char *members)
{
    const uint64_t start = now();
    snprintf(pending[w->number] + 1, LINE_SIZE - 1,
             "\"start\":%" PRIu64 ",\"outcome\":\"unknown\",%s}", start, members);
    pending[w->number][0] = '{'; /* Last, because it makes the line valid. */
    return start;
}

void record_outcome(struct worker *w, uint64_t start, const char *members, const char *outcome)
{
    if (strcmp(outcome, "unknown") == 0) {
        record_line("{\"start\":%" PRIu64 ",\"outcome\":\"unknown\",%s}\n", start, members);
    } else {
        record_line("{\"start\":%" PRIu64 ",\"end\":%" PRIu64 ",\"outcome\":\"%s\",%s}\n",
                    start, now(), outcome, members);
    }
    pending[w->number][0] = '\0';
}

void record_lock(const char *op, const char *members, uint64_t start, uint64_t end)
{
    record_line("{\"op\":\"%s\",%s,\"start\":%" PRIu64 ",\"end\":%" PRIu64 "}\n", op, members,
                start, end);
}

void check_usage(enum lockd_rc rc, const char *what)
{
    if (rc == LOCKD_E_INVALID || rc == LOCKD_E_PROTOCOL || rc == LOCKD_E_DENIED) {
        give_up(what, lockd_strerror(rc));
    }
}

const char *quoted(char out[VALUE_SIZE + 2], const struct file *file)
{
    snprintf(out, VALUE_SIZE + 2, file->there ? "\"%s\"" : "null", file->value);
    return out;
}

void new_value(struct worker *w, struct file *file)
{
    file->there = true;
    snprintf(file->value, sizeof(file->value), "%d.%d.%" PRIu64, w->process, w->number,
             ++w->written);
}

/* ------------------------------------------------------------------- files */

static bool read_file(struct worker *w, const char *name, bool cached, struct file *ret_file)
{
    struct lockd_answer *answer = NULL;
    const struct lockd_read_options options = {.size = sizeof(options),
                                               .session = cached ? w->session : NULL};
    const uint64_t start = now();
    const enum lockd_rc rc = lockd_get(w->client, name, &options, CALL_MS, &answer);
    const uint64_t end = now();
    check_usage(rc, name);
    if (rc == LOCKD_OK || rc == LOCKD_E_NO_NODE) {
        char value[VALUE_SIZE + 2];
        *ret_file = (struct file){.there = rc == LOCKD_OK};
        if (rc == LOCKD_OK) {
            ret_file->generation = answer->stat.generation;
            snprintf(ret_file->value, VALUE_SIZE, "%s", (const char *)answer->content);
        }
        record_line("{\"op\":\"read\",\"name\":\"%s\",\"value\":%s,\"start\":%" PRIu64
                    ",\"end\":%" PRIu64 ",\"process\":\"%d.%d%s\"}\n",
                    name, quoted(value, ret_file), start, end, w->process, w->number,
                    answer != NULL && answer->cached ? " cached" : "");
    }
    lockd_answer_free(answer);
    return rc == LOCKD_OK || rc == LOCKD_E_NO_NODE;
}

static const char *outcome_of(enum lockd_rc rc)
{
    return rc == LOCKD_OK           ? "ok"
           : rc == LOCKD_E_CONFLICT ? "mismatch"
           : rc == LOCKD_E_UNKNOWN  ? "unknown"
                                    : "failed";
}

/* Writes a new value.  If `found` is given, only if the file has not changed since then. */
static void write_file(struct worker *w, const char *name, bool in_session,
                       const struct file *found)
{
    struct file file;
    char members[MEMBERS_SIZE], value[VALUE_SIZE + 2], expected[VALUE_SIZE + 2];
    new_value(w, &file);
    quoted(value, &file);
    if (found == NULL) {
        snprintf(members, sizeof(members), "\"op\":\"write\",\"name\":\"%s\",\"value\":%s",
                 name, value);
    } else {
        snprintf(members, sizeof(members),
                 "\"op\":\"cas\",\"name\":\"%s\",\"value\":%s,\"expect\":%s", name, value,
                 quoted(expected, found));
    }
    const uint64_t start = record_start(w, members);
    const enum lockd_rc rc = lockd_put(
        w->client, in_session ? w->session : NULL, name, file.value, strlen(file.value),
        found == NULL ? LOCKD_ANY : found->generation, CALL_MS, NULL);
    check_usage(rc, name);
    record_outcome(w, start, members, outcome_of(rc));
}

/* Reads, writes and compare-and-sets, with and without a session and a cache. */
void use_files(struct worker *w)
{
    char name[VALUE_SIZE];
    struct file file;
    const bool caches = w->number > 0;
    const bool in_session =
        draw(w, 3) > 0 && has_session(w, 2000 + (uint32_t)draw(w, 6000), caches);
    snprintf(name, sizeof(name), "/ls/local/f%d", draw(w, FILES));
    const int choice = draw(w, 4);
    if (choice == 0) {
        write_file(w, name, in_session, /* found= */ NULL);
    } else if (read_file(w, name, in_session && caches, &file) && choice == 1) {
        write_file(w, name, in_session, &file);
    }
    rest(w, w->rest_ms);
}

/* ----------------------------------------------------------------- watches */

/* Checks that an event follows the last one of its file, whose generation is in `seen`.  Files
 * are never deleted, so the generation counts their writes. */
static void take_event(uint64_t seen[FILES], const struct lockd_event *event)
{
    static const char before[] = "/ls/chaos/f";
    if (event->change == LOCKD_GAP) {
        memset(seen, 0, FILES * sizeof(seen[0]));
        return;
    }
    if (strncmp(event->name, before, sizeof(before) - 1) != 0) {
        return;
    }
    uint64_t *last = &seen[atoi(event->name + sizeof(before) - 1)];
    if (*last != 0 && event->generation != *last + event->count) {
        fprintf(stderr,
                "%s: the event for generation %" PRIu64 " covers %" PRIu64
                " changes, but the last generation was %" PRIu64 "\n",
                event->name, event->generation, event->count, *last);
        give_up("watch", "events are missing or repeated");
    }
    *last = event->generation;
}

/* Reads events until they include the current generation of each file. */
static void catch_up(struct worker *w, struct lockd_watch *watch, uint64_t seen[FILES])
{
    char name[VALUE_SIZE];
    for (int i = 0; i < FILES; i++) {
        struct lockd_answer *answer = NULL;
        snprintf(name, sizeof(name), "/ls/local/f%d", i);
        const bool there = lockd_get(w->client, name, NULL, TIMEOUT_MS, &answer) == LOCKD_OK;
        /* Without an event since the start or the last gap there is nothing to compare. */
        while (there && seen[i] != 0 && seen[i] < answer->stat.generation) {
            struct lockd_event *event = NULL;
            if (lockd_watch_next(watch, TIMEOUT_MS, &event) != LOCKD_OK) {
                give_up(name, "no event for the last changes");
            }
            take_event(seen, event);
            lockd_event_free(event);
        }
        lockd_answer_free(answer);
    }
}

/* The watch must report each change once and in order. */
void watch_files(struct worker *w)
{
    uint64_t seen[FILES] = {0};
    struct lockd_watch *watch = NULL;
    const struct lockd_watch_options options = {
        .size = sizeof(options), .scope = LOCKD_SCOPE_CHILDREN, .watched = LOCKD_WATCH_CONTENT};
    while (!is_stopping() &&
           lockd_watch(w->client, "/ls/local", &options, CALL_MS, &watch) != LOCKD_OK) {
        lockd_watch_free(watch);
        watch = NULL;
    }
    while (!is_stopping()) {
        struct lockd_event *event = NULL;
        if (lockd_watch_next(watch, 200, &event) == LOCKD_OK) {
            take_event(seen, event);
            lockd_event_free(event);
        }
    }
    if (watch != NULL) {
        catch_up(w, watch, seen);
    }
    lockd_watch_free(watch);
}
