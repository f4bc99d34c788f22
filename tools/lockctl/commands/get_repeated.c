/* SPDX-License-Identifier: Apache-2.0
 *
 * get_repeated.c -- lockctl get --every: repeated reads, and where each answer came from.
 *
 *     OPENING --> PAUSING <--> READING
 *        |           |            |
 *        '-----------'------------'--> CLOSING --> OVER
 *
 * lockctl must close a session with a cache before it exits.  Otherwise writes to the file
 * would wait until the session's cache lease ends.  So a signal must not end the process at
 * once, and the client is driven by hand.
 */
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/client/loop.h"
#include "tools/lockctl/commands/read.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum { CLOSE_MS = 2000 };

enum phase { OPENING, PAUSING, READING, CLOSING, OVER };

struct repeated_get {
    struct reading *reading;
    struct lockctl *ctl;
    struct loop loop;
    struct lockd_session *session; /* NULL: reads without a cache. */
    enum phase phase;
    uint64_t next_ms; /* PAUSING: when to read next. */
    /* READING: when the read began, in Unix and monotonic time. */
    uint64_t began_unix_us, began_us;
    uint64_t printed; /* How many reads. */
    enum exit_code code;
};

/* -------------------------------------------------------------------- closing */

static void on_closed(void *context, const struct lockd_answer *answer)
{
    struct repeated_get *g = context;
    (void)answer; /* If closing failed, the session ends with its lease. */
    g->phase = OVER;
}

/* Closes the session, if there is one, to exit with `code`. */
static void finish(struct repeated_get *g, enum exit_code code)
{
    assert(g->phase != CLOSING && g->phase != OVER);
    g->code = code;
    g->phase = CLOSING;
    if (g->session == NULL ||
        lockd_session_close_async(g->session, CLOSE_MS, on_closed, g) != LOCKD_OK) {
        g->phase = OVER;
    }
}

/* -------------------------------------------------------------------- reading */

/* The protocol's name of an error that a later read may not have; NULL: any other error. */
static const char *temporary_error(enum lockd_rc rc)
{
    switch ((int)rc) {
    case LOCKD_E_NO_NODE:
        return "no_node";
    case LOCKD_E_WRONG_KIND:
        return "wrong_kind";
    case LOCKD_E_DENIED:
        return "denied";
    case LOCKD_E_TOO_OLD:
        return "too_old";
    case LOCKD_E_OVERLOADED:
        return "overloaded";
    case LOCKD_E_UNAVAILABLE:
        return "unavailable";
    default:
        return NULL;
    }
}

static const char *source_of(const struct lockd_answer *answer)
{
    if (answer->rc == LOCKD_E_UNAVAILABLE) {
        return "nobody";
    }
    if (answer->cached) {
        return "memory";
    }
    return answer->level == LOCKD_SEQUENTIAL || answer->level == LOCKD_STALE ? "replica"
                                                                             : "master";
}

static void print_text(const struct repeated_get *g, const struct lockd_answer *answer,
                       uint64_t took_us)
{
    char time[32];
    time_text(g->began_unix_us / 1000, time);
    printf("%.19s.%06lluZ  %-7s  %8llu us  revision %llu", time,
           (unsigned long long)(g->began_unix_us % 1000000), source_of(answer),
           (unsigned long long)took_us, (unsigned long long)answer->revision);
    if (answer->has_age) {
        printf("  age %llu ms", (unsigned long long)answer->age_ms);
    }
    fputs("  ", stdout);
    if (answer->rc == LOCKD_OK) {
        print_escaped(answer->content, answer->content_size);
    } else {
        printf("(%s)", lockd_strerror(answer->rc));
    }
    putchar('\n');
}

static void on_read(void *context, const struct lockd_answer *answer)
{
    struct repeated_get *g = context;
    if (g->phase != READING) {
        return; /* The session is being closed. */
    }
    const char *error = temporary_error(answer->rc);
    const uint64_t took_us = clock_us(CLOCK_MONOTONIC) - g->began_us;
    if (answer->rc != LOCKD_OK && error == NULL) {
        finish(g, report_failure(g->ctl, g->reading->name, answer->rc, answer,
                                 /* creates= */ false));
        return;
    }
    if (g->ctl->output == OUTPUT_JSON) {
        print_json_read(answer, error, g->began_unix_us, took_us);
    } else {
        print_text(g, answer, took_us);
    }
    g->phase = PAUSING;
    g->next_ms = clock_now_ms() + g->reading->every_ms;
    if (fflush(stdout) != 0 || ++g->printed == g->reading->count) {
        finish(g, EXIT_DONE); /* main() reports a failed write. */
    }
}

/* While the client is driven by hand, lockd_get() returns an answer only from the cache.  If it
 * has none, lockctl requests one from the cell without blocking. */
static void start_read(struct repeated_get *g)
{
    const struct reading *r = g->reading;
    struct lockd_answer *answer = NULL;
    g->phase = READING;
    g->began_us = clock_us(CLOCK_MONOTONIC);
    g->began_unix_us = clock_us(CLOCK_REALTIME);
    if (r->cache) {
        lockd_get(g->ctl->client, r->name, &r->options, (int)g->ctl->timeout_ms, &answer);
    }
    if (answer != NULL) {
        on_read(g, answer);
        lockd_answer_free(answer);
        return;
    }
    const enum lockd_rc rc = lockd_get_async(g->ctl->client, r->name, &r->options,
                                             (int)g->ctl->timeout_ms, on_read, g);
    if (rc != LOCKD_OK) {
        finish(g,
               report_failure(g->ctl, r->name, rc, /* answer= */ NULL, /* creates= */ false));
    }
}

/* ----------------------------------------------------------------------- loop */

static void on_opened(void *context, const struct lockd_answer *answer)
{
    struct repeated_get *g = context;
    if (g->phase != OPENING) {
        return;
    }
    g->phase = PAUSING;
    if (answer->rc != LOCKD_OK) {
        finish(g, report_failure(g->ctl, g->reading->name, opening_result(answer->rc), answer,
                                 /* creates= */ false));
    }
}

static void begin(struct repeated_get *g)
{
    static const struct lockd_session_options options = {.size = sizeof options, .cache = true};
    if (!g->reading->cache) {
        g->phase = PAUSING;
        return;
    }
    signal(SIGPIPE, SIG_IGN); /* It would end lockctl before it closes the session. */
    const enum lockd_rc rc = lockd_session_open_async(
        g->ctl->client, &options, (int)g->ctl->timeout_ms, on_opened, g, &g->session);
    g->reading->options.session = g->session;
    if (rc != LOCKD_OK) {
        finish(g, report_failure(g->ctl, g->reading->name, rc, /* answer= */ NULL,
                                 /* creates= */ false));
    }
}

static void turn(struct repeated_get *g)
{
    loop_wait(&g->loop, g->phase == PAUSING ? clock_until_ms(g->next_ms) : UINT64_MAX,
              /* client= */ true);
    while (loop_next_signal(&g->loop) != 0) {
        if (g->phase == CLOSING) {
            g->phase = OVER; /* A second signal: don't wait for the cell. */
        } else if (g->phase != OVER) {
            finish(g, EXIT_DONE);
        }
    }
    lockd_process(g->ctl->client);
    if (g->phase == PAUSING && clock_now_ms() >= g->next_ms) {
        start_read(g);
    }
}

enum exit_code read_repeatedly(struct reading *r)
{
    struct repeated_get g = {.reading = r, .ctl = r->ctl};
    if (!loop_begin(&g.loop, r->ctl, /* command= */ false)) {
        return EXIT_OTHER;
    }
    begin(&g);
    while (g.phase != OVER) {
        turn(&g);
    }
    lockd_session_free(g.session);
    loop_end(&g.loop);
    return g.code;
}
