/* SPDX-License-Identifier: Apache-2.0
 *
 * group_files.c -- the chaos client's writes, reads and watches.
 *
 * A write that is executed twice must leave a trace.  An append creates a numbered node, so it
 * would create two.  An increment is conditional, so it would fail although it was executed.
 */
#include "tests/process/chaos/client/client.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct watched {
    int directory;
    _Atomic uint64_t value; /* Of the last event. */
};

static struct watched counters[DIRECTORIES_MAX];

static void append(struct worker *w, int directory)
{
    char word[48], node[64], name[NAME_SIZE];
    snprintf(word, sizeof(word), "%d.%d.%" PRIu64, w->process, w->number, ++w->written);
    snprintf(node, sizeof(node), "log/%s-", word);
    const struct lockd_op op = {.size = sizeof(op),
                                .type = LOCKD_CREATE,
                                .name = name_in(name, directory, node),
                                .sequential = true};
    const uint64_t start = now();
    const enum lockd_rc rc = lockd_write(w->client, w->session, &op, TIMEOUT_MS, NULL);
    record("append", directory, start, now(), rc, word, 0);
}

static void increment(struct worker *w, int directory, bool cached)
{
    char name[NAME_SIZE], text[24];
    name_in(name, directory, "counter");
    const struct lockd_read_options options = {.size = sizeof(options),
                                               .session = cached ? w->session : NULL};
    struct lockd_answer *answer = NULL;
    uint64_t start = now();
    enum lockd_rc rc = lockd_get(w->client, name, &options, TIMEOUT_MS, &answer);
    const uint64_t value = rc == LOCKD_OK ? strtoull(answer->content, NULL, 10) : 0;
    record("read", directory, start, now(), rc, "-", value);
    if (rc == LOCKD_OK) {
        snprintf(text, sizeof(text), "%" PRIu64, value + 1);
        start = now();
        rc = lockd_put(w->client, w->session, name, text, strlen(text), answer->stat.generation,
                       TIMEOUT_MS, NULL);
        record("increment", directory, start, now(), rc, "-", value + 1);
    }
    lockd_answer_free(answer);
}

void write_files(struct worker *w)
{
    const bool cache = w->number % 2 == 0;
    if (!has_session(w, w->lease_ms, cache)) {
        return;
    }
    if (draw(w, 2) == 0) {
        append(w, draw_directory(w));
    } else {
        increment(w, draw_directory(w), cache);
    }
    rest(w, 30);
}

/* No other thread uses its file, so a call waits only for the cells. */
void probe(struct worker *w)
{
    if (!has_session(w, w->lease_ms, /* cache= */ false)) {
        return;
    }
    const int directory = focus();
    char node[32], name[NAME_SIZE];
    snprintf(node, sizeof(node), "probe-%d", w->process);
    name_in(name, directory, node);

    uint64_t start = now();
    enum lockd_rc rc =
        lockd_put(w->client, w->session, name, "", 0, LOCKD_ANY, TIMEOUT_MS, NULL);
    record("probe", directory, start, now(), rc, "put", 0);

    const struct lockd_lock_options options = {.size = sizeof(options)};
    struct lockd_lock *lock = NULL;
    start = now();
    rc = lockd_acquire(w->session, name, &options, TIMEOUT_MS, &lock);
    record("probe", directory, start, now(), rc, "acquire", 0);
    if (rc == LOCKD_OK) {
        start = now();
        rc = lockd_release(lock, TIMEOUT_MS);
        record("probe", directory, start, now(), rc, "release", 0);
    }
    lockd_lock_free(lock);
    rest(w, 20);
}

static void on_event(void *context, struct lockd_watch *watch, const struct lockd_event *event)
{
    (void)watch;
    struct watched *counter = context;
    const uint64_t at = now();
    if (event->change == LOCKD_GAP) {
        record("gap", counter->directory, at, at, LOCKD_OK, "-", 0);
    } else if (event->content != NULL) {
        char changes[24];
        snprintf(changes, sizeof(changes), "%" PRIu64, event->count);
        counter->value = strtoull(event->content, NULL, 10);
        record("event", counter->directory, at, at, LOCKD_OK, changes, counter->value);
    }
}

void watch_counters(struct worker *w)
{
    for (int directory = 0; directory < w->directories; directory++) {
        counters[directory].directory = directory;
        const struct lockd_watch_options options = {.size = sizeof(options),
                                                    .watched = LOCKD_WATCH_CONTENT,
                                                    .content = true,
                                                    .told = on_event,
                                                    .context = &counters[directory]};
        char name[NAME_SIZE];
        struct lockd_watch *watch = NULL; /* Freed with the client. */
        const uint64_t start = now();
        const enum lockd_rc rc = lockd_watch(w->client, name_in(name, directory, "counter"),
                                             &options, TIMEOUT_MS, &watch);
        record("watch", directory, start, now(), rc, "set", 0);
    }
}

/* Writes each counter until its watch reports that. */
void check_watches(struct worker *w)
{
    const uint64_t deadline = now() + (uint64_t)TIMEOUT_MS * MS;
    for (int directory = 0; directory < w->directories; directory++) {
        const uint64_t start = now();
        const uint64_t before = counters[directory].value;
        while (counters[directory].value == before && now() < deadline) {
            if (has_session(w, w->lease_ms, /* cache= */ false)) {
                increment(w, directory, /* cached= */ false);
            }
            rest(w, 10);
        }
        const bool reported = counters[directory].value != before;
        record("watch", directory, start, now(), reported ? LOCKD_OK : LOCKD_E_TIMEOUT, "alive",
               0);
    }
    end_session(w);
}
