/* SPDX-License-Identifier: Apache-2.0
 *
 * top.c -- lockctl top: a live view of what an operator looks at first.
 *
 * On a terminal it takes the whole window.  Otherwise it prints pages or JSON objects, one
 * after the other.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/loop.h"
#include "tools/lockctl/client/master.h"
#include "tools/lockctl/commands/survey_json.h"
#include "tools/lockctl/commands/top/feed.h"
#include "tools/lockctl/commands/top/screen.h"
#include "tools/lockctl/commands/top/view.h"
#include "tools/lockctl/os/clock.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    INTERVAL_MS = 2000,
    INTERVAL_MS_MIN = 100,
    PLAIN_COLUMNS = 120, /* Without a terminal. */
};

struct top {
    struct lockctl *ctl;
    struct loop loop;
    struct screen screen;
    struct top_feed feed;
    struct frame frame;
    struct top_data *data; /* NULL: none yet. */
};

/* ----------------------------------------------------------------- terminal */

/* Returns how long the next sample is overdue, because a replica doesn't answer. */
static uint64_t late_ms(const struct top *t)
{
    enum { USUAL_MS = 2000 };
    const uint64_t due_ms = t->data->taken_ms + t->feed.interval_ms;
    const uint64_t now_ms = clock_now_ms();
    return now_ms > due_ms + USUAL_MS ? now_ms - due_ms : 0;
}

static bool draw(struct top *t)
{
    unsigned columns, rows;
    screen_size(&columns, &rows);
    frame_begin(&t->frame, columns, rows, /* terminal= */ true);
    if (t->data != NULL) {
        top_draw(&t->frame, t->data, late_ms(t));
    } else {
        frame_addf(&t->frame, "asking %s ...", t->ctl->endpoints);
        frame_end_row(&t->frame);
        frame_end(&t->frame);
    }
    return screen_write(t->frame.out.data, t->frame.out.size);
}

/* Lets the shell have the terminal until the user continues this process. */
static void suspend(const struct top *t)
{
    screen_leave(&t->screen);
    loop_suspend(SIGTSTP);
    screen_enter(&t->screen);
}

/* Handles a signal.  Returns false if the signal ends the program. */
static bool on_signal(const struct top *t, int number)
{
    switch (number) {
    case SIGTSTP:
        suspend(t);
        return true;
    case SIGCONT: /* Also after a SIGSTOP, before which nothing could be restored. */
        screen_enter(&t->screen);
        return true;
    case SIGWINCH:
    case SIGCHLD:
        return true;
    default:
        return false;
    }
}

/* Reads the keys that were typed.  Returns false if the user wants to quit, or the terminal is
 * gone. */
static bool on_keys(void)
{
    char keys[64];
    const ssize_t size = read(STDIN_FILENO, keys, sizeof keys);
    for (ssize_t i = 0; i < size; i++) {
        if (keys[i] == 'q' || keys[i] == 'Q') {
            return false;
        }
    }
    return size > 0 || (size < 0 && errno == EINTR);
}

/* Waits for a signal, a key or a sample, and handles it.  Returns false if the program must
 * end. */
static bool handle_events(struct top *t)
{
    enum { REDRAW_MS = 1000 /* To show the age of old data. */ };
    struct pollfd ready[] = {
        {.fd = t->loop.signals, .events = POLLIN},
        {.fd = t->feed.fd, .events = POLLIN},
        {.fd = t->screen.has_keys ? STDIN_FILENO : -1, .events = POLLIN},
        {.fd = STDOUT_FILENO}, /* Reports only errors. */
    };
    poll(ready, sizeof ready / sizeof ready[0], REDRAW_MS);
    for (int number; (number = loop_next_signal(&t->loop)) != 0;) {
        if (!on_signal(t, number)) {
            return false;
        }
    }
    if ((ready[2].revents != 0 && !on_keys()) || ready[3].revents != 0) {
        return false;
    }
    for (struct top_data *data; (data = top_feed_next(&t->feed)) != NULL;) {
        top_data_free(t->data);
        t->data = data;
    }
    return true;
}

static enum exit_code run_on_screen(struct top *t)
{
    if (!loop_begin(&t->loop, t->ctl, /* command= */ true)) {
        return EXIT_OTHER;
    }
    if (!top_feed_start(&t->feed)) {
        print_error(t->ctl, /* name= */ NULL, "can't start a thread: %s", strerror(errno));
        return EXIT_OTHER;
    }
    screen_begin(&t->screen);
    screen_enter(&t->screen);
    while (draw(t) && handle_events(t)) {
    }
    screen_leave(&t->screen);
    if (!top_feed_end(&t->feed)) {
        _exit(EXIT_DONE); /* What exit() cleans up may be in use by the thread. */
    }
    loop_end(&t->loop);
    top_data_free(t->data);
    return EXIT_DONE;
}

/* ------------------------------------------------------------- one by one */

/* Returns the result of cell.overview in `line`, with its lists cut to their size.  The member
 * `more` names the lists that are incomplete, and also "cells" if `is_part` is set. */
static json_t *overview_json(const struct wire_buffer *line, const struct wire_status *master,
                             bool is_part)
{
    static const char *const lists[] = {"awaited", "held", "sessions", "quotas"};
    json_t *root = json_loadb(line->data, line->size, 0, NULL);
    json_t *result = json_incref(json_object_get(root, "result"));
    json_t *more = json_array();
    json_decref(root);
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++) {
        if (json_array_remove(json_object_get(result, lists[i]), TOP_LIST_SIZE) == 0) {
            json_array_append_new(more, json_string(lists[i]));
        }
    }
    if (master != NULL &&
        master->reservations > json_array_size(json_object_get(result, "reservations"))) {
        json_array_append_new(more, json_string("reservations"));
    }
    if (is_part) {
        json_array_append_new(more, json_string("cells"));
    }
    json_object_del(result, "quotas_next");
    if (json_array_size(more) > 0) {
        json_object_set(result, "more", more);
    }
    json_decref(more);
    return result;
}

static json_t *group_json(const struct survey_sample *sample)
{
    json_t *group = survey_json(sample);
    for (uint32_t i = 0; i < sample->group.count; i++) {
        const struct survey_cell *cell = &sample->cells[i];
        if (cell->overview != NULL) {
            json_object_set_new(
                json_array_get(json_object_get(group, "cells"), i), "overview",
                overview_json(&cell->line, cell->status.master, /* is_part= */ false));
        }
    }
    return group;
}

static void print_json(const struct top *t, const struct top_data *data)
{
    const struct wire_status *master = data->status.master;
    const bool unknown = data->health.is_unconfirmed;
    if (unknown || data->overview == NULL) {
        print_error(t->ctl, /* name= */ NULL, "%s",
                    unknown ? data->health.summary : data->trouble);
    }
    if (data->overview == NULL) {
        return;
    }
    json_t *result = overview_json(&data->line, master, master != NULL && master->group.size > 0);
    if (data->group != NULL) {
        json_object_set_new(result, "group", group_json(data->group));
    }
    json_dumpf(result, stdout, JSON_COMPACT);
    json_decref(result);
    putchar('\n');
}

static void print_page(struct top *t, const struct top_data *data)
{
    unsigned columns = PLAIN_COLUMNS, rows;
    if (isatty(STDOUT_FILENO)) {
        screen_size(&columns, &rows);
    }
    frame_begin(&t->frame, columns, FRAME_UNLIMITED, /* terminal= */ false);
    top_draw(&t->frame, data, /* late_ms= */ 0);
    fwrite(t->frame.out.data, 1, t->frame.out.size, stdout);
}

/* Prints the cell's current state and, unless `once` is set, repeats that after each
 * interval. */
static enum exit_code run_plain(struct top *t, bool once)
{
    struct top_totals totals = {.replica = 0};
    for (;;) {
        const uint64_t next_ms = clock_now_ms() + t->feed.interval_ms;
        struct top_data *data = top_data_take(t->ctl, t->feed.cell, t->feed.survey, once, &totals);
        if (data == NULL) {
            print_error(t->ctl, /* name= */ NULL, "out of memory");
            return EXIT_OTHER;
        }
        if (t->ctl->output == OUTPUT_JSON) {
            print_json(t, data);
        } else {
            print_page(t, data);
        }
        const struct wire_status *master = data->status.master;
        const bool empty = t->ctl->output == OUTPUT_JSON && data->overview == NULL;
        const enum exit_code code = master == NULL                        ? EXIT_UNAVAILABLE
                                    : empty && health_is_withheld(master) ? EXIT_DENIED
                                                                          : EXIT_DONE;
        top_data_free(data);
        if (once || fflush(stdout) != 0) {
            return code;
        }
        if (t->ctl->output != OUTPUT_JSON) {
            putchar('\n');
        }
        for (uint64_t left_ms; (left_ms = clock_until_ms(next_ms)) > 0;) {
            clock_sleep_ms(left_ms < 500 ? (long)left_ms : 500);
        }
    }
}

/* ------------------------------------------------------------------ command */

struct top_line {
    uint64_t interval_ms;
    bool once;
};

static const struct option_row top_options[] = {
    {"interval", .argument = "D", SETS_DURATION(struct top_line, interval_ms),
     .min = INTERVAL_MS_MIN, .help = "refresh every D (default 2s)"},
    {"once", SETS_FLAG(struct top_line, once), .help = "print one page and exit"},
    OPTIONS_END};

static enum exit_code cmd_top(struct lockctl *ctl, int argc, char **argv)
{
    struct top_line line = {.interval_ms = INTERVAL_MS};
    struct master m;
    if (!parse_options(ctl, argc, argv, &line)) {
        return EXIT_USAGE;
    }
    if (optind != argc) {
        return usage_error(ctl, "expected no arguments");
    }
    if (!master_begin(&m, ctl)) {
        return EXIT_OTHER;
    }
    struct top t = {.ctl = ctl,
                    .feed = {.ctl = ctl, .cell = m.cell, .interval_ms = line.interval_ms}};
    t.feed.survey = survey_new(ctl, TOP_LIST_ASKED);
    if (t.feed.survey == NULL) {
        print_error(ctl, /* name= */ NULL, "out of memory");
        master_end(&m);
        return EXIT_OTHER;
    }
    frame_new(&t.frame);
    const bool live = !line.once && ctl->output != OUTPUT_JSON && screen_is_possible();
    const enum exit_code code = live ? run_on_screen(&t) : run_plain(&t, line.once);
    frame_free(&t.frame);
    survey_free(t.feed.survey);
    master_end(&m);
    return code;
}

const struct command top_command = {
    .name = "top",
    .run = cmd_top,
    .driver = DRIVER_COMMAND,
    .options = top_options,
    .forms = {{.operands = ""}},
    .summary = "Live view of the cell's health and its longest holds and waits.",
    .text = "Shows the replicas, the load, the recent masters, the locks that have been\n"
            "awaited and held the longest, and the sessions whose leases end next, limited\n"
            "to what you may read. Press q to quit. Without a terminal, each refresh prints\n"
            "a page; with -o json, it prints the result of cell.overview on one line.\n"
            "In a group, it also shows the verdict, the locks and the sessions of all cells.\n"};
