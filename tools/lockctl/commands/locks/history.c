/* SPDX-License-Identifier: Apache-2.0
 *
 * history.c -- lockctl history: what has happened to a node and its lock.
 *
 * A line stands for a change of the node, or for an entire holding of its lock: when it began,
 * and how long it lasted.  The cell's history has both ends of a holding as events.  It lacks
 * the labels of sessions, so labels are known only for sessions that hold or await the lock
 * now.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/commands/locks/claims.h"
#include "tools/lockctl/commands/locks/past.h"
#include "tools/lockctl/commands/tree/batch.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/output/json_members.h"
#include "tools/lockctl/output/json_memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

/* A line of the output. */
struct history_row {
    const struct lockd_event *event;
    const struct lockd_event *end; /* GRANTED: the release; NULL: the lock is still held. */
    uint64_t waited_ms;            /* GRANTED: how long the session waited; 0 if it didn't. */
    const char *label;             /* The session's label; NULL: not known. */
    struct history_row *held_before; /* GRANTED: the grant before it that has no release yet. */
    bool hidden;                     /* Another row includes this event. */
    bool was_free;                   /* GRANTED: the session can't have come from the queue. */
};

struct node_history {
    struct lockctl *ctl;
    char *name;
    bool tree;
    uint64_t limit;    /* How many rows, the newest ones; 0: all. */
    uint64_t since_ms; /* Unix time; 0: no limit. */
    uint64_t now_ms;   /* The current Unix time. */
    struct past past;
    struct history_row *rows;    /* One for each event. */
    struct history_row **claims; /* The rows of lock events, sorted by session and lock. */
    size_t claims_count;
    struct claim_reader present; /* The current claims, which have the labels. */
};

/* ----------------------------------------------------------------- holdings */

static bool is_of_lock(const struct lockd_event *event)
{
    return event->change == LOCKD_GRANTED || event->change == LOCKD_RELEASED ||
           event->change == LOCKD_CONTENDED;
}

static int compare_locks(const void *a, const void *b)
{
    const struct history_row *x = *(struct history_row *const *)a,
                             *y = *(struct history_row *const *)b;
    if (x->event->instance != y->event->instance) {
        return x->event->instance < y->event->instance ? -1 : 1;
    }
    return x < y ? -1 : x > y;
}

static int compare_claims(const void *a, const void *b)
{
    const struct history_row *x = *(struct history_row *const *)a,
                             *y = *(struct history_row *const *)b;
    const int sessions = strcmp(x->event->session, y->event->session);
    return sessions != 0 ? sessions : compare_locks(a, b);
}

static uint64_t between_ms(const struct lockd_event *first, const struct lockd_event *last)
{
    return last->modified_ms > first->modified_ms ? last->modified_ms - first->modified_ms : 0;
}

static bool is_same_claim(const struct history_row *a, const struct history_row *b)
{
    return a->event->instance == b->event->instance &&
           strcmp(a->event->session, b->event->session) == 0;
}

static int compare_holdings(const void *a, const void *b)
{
    const struct history_row *x = *(struct history_row *const *)a,
                             *y = *(struct history_row *const *)b;
    if (is_same_claim(x, y) && x->event->token != y->event->token) {
        return x->event->token < y->event->token ? -1 : 1;
    }
    return compare_claims(a, b);
}

/* Adds each release to the holding that it ends.  A session can hold a lock several times, also
 * under one token. */
static void join_releases(struct node_history *h)
{
    struct history_row *held = NULL;
    qsort((void *)h->claims, h->claims_count, sizeof *h->claims, compare_holdings);
    for (size_t i = 0; i < h->claims_count; i++) {
        struct history_row *row = h->claims[i];
        if (held != NULL &&
            (!is_same_claim(held, row) || held->event->token != row->event->token)) {
            held = NULL;
        }
        if (row->event->change == LOCKD_GRANTED) {
            row->held_before = held;
            held = row;
        } else if (row->event->change == LOCKD_RELEASED && held != NULL) {
            held->end = row->event;
            row->hidden = true;
            held = held->held_before;
        }
    }
}

/* The end of a wait is no event.  But the release that frees a lock without a lock-delay also
 * grants it to an exclusive waiter, so a later grant follows no wait. */
static void mark_free_locks(struct node_history *h)
{
    qsort((void *)h->claims, h->claims_count, sizeof *h->claims, compare_locks);
    bool delayed = false; /* A lock-delay has begun since the last grant. */
    for (size_t i = 1; i < h->claims_count; i++) {
        const struct lockd_event *before = h->claims[i - 1]->event, *event = h->claims[i]->event;
        delayed = before->change != LOCKD_GRANTED && (delayed || before->delay_ms > 0);
        h->claims[i]->was_free = event->mode == LOCKD_EXCLUSIVE && !delayed &&
                                 before->change == LOCKD_RELEASED &&
                                 before->revision != event->revision;
    }
}

/* Joins the events of each holding, and the wait before it. */
static void join_claims(struct node_history *h)
{
    const size_t count = h->past.count;
    h->rows = batch_allocate((count + 1) * sizeof *h->rows);
    h->claims = batch_allocate((count + 1) * sizeof *h->claims);
    for (size_t i = 0; i < count; i++) {
        h->rows[i].event = h->past.events[i];
        if (is_of_lock(h->past.events[i])) {
            h->claims[h->claims_count++] = &h->rows[i];
        }
    }
    mark_free_locks(h);
    qsort((void *)h->claims, h->claims_count, sizeof *h->claims, compare_claims);
    for (size_t i = 0; i < h->claims_count; i++) {
        struct history_row *row = h->claims[i];
        const struct history_row *before = i > 0 ? h->claims[i - 1] : NULL;
        if (row->event->change == LOCKD_CONTENDED) {
            row->hidden = true;
        } else if (row->event->change == LOCKD_GRANTED && !row->was_free && before != NULL &&
                   before->event->change == LOCKD_CONTENDED && is_same_claim(before, row) &&
                   before->event->mode == row->event->mode) {
            row->waited_ms = between_ms(before->event, row->event);
        }
    }
    join_releases(h);
}

/* ------------------------------------------------------------------- labels */

/* Sets the label of a session in the rows of its locks, once.  These rows are sorted by
 * session. */
static void set_label(struct node_history *h, const struct lockd_claim *claim)
{
    size_t first = 0, end = h->claims_count;
    while (first < end) {
        const size_t middle = first + (end - first) / 2;
        if (strcmp(h->claims[middle]->event->session, claim->session) < 0) {
            first = middle + 1;
        } else {
            end = middle;
        }
    }
    for (; first < h->claims_count && h->claims[first]->label == NULL &&
           strcmp(h->claims[first]->event->session, claim->session) == 0;
         first++) {
        h->claims[first]->label = claim->label;
    }
}

static void set_labels(void *context, const struct lockd_claims *lock)
{
    for (size_t i = 0; i < lock->count; i++) {
        set_label(context, &lock->claims[i]);
    }
}

/* Reads the current claims, for their labels.  If that fails, the rest is still worth
 * printing. */
static void read_labels(struct node_history *h)
{
    h->present = (struct claim_reader){
        .ctl = h->ctl, .visit = set_labels, .context = h, .keeps = true, .quiet = true};
    if (h->claims_count > 0) {
        (void)claims_read(&h->present, h->tree ? NULL : h->name);
    }
}

/* ------------------------------------------------------------------- output */

/* Returns when the row's change was over.  A holding counts until its end, so that --since
 * includes the session that held the lock then. */
static uint64_t last_ms(const struct node_history *h, const struct history_row *row)
{
    return row->event->change != LOCKD_GRANTED ? row->event->modified_ms
           : row->end == NULL                  ? h->now_ms
                                               : row->end->modified_ms;
}

static void put_size(const struct lockd_event *event)
{
    if (event->kind == LOCKD_FILE || event->size > 0) {
        printf(", %llu byte%s", (unsigned long long)event->size, event->size == 1 ? "" : "s");
    }
}

static void put_holding(const struct node_history *h, const struct history_row *row)
{
    const struct lockd_event *event = row->event;
    printf(", session %s", event->session);
    if (row->label != NULL && row->label[0] != 0) {
        printf(" (%s)", row->label);
    }
    if (row->waited_ms > 0) {
        printf(", after a wait of %.1f s", (double)row->waited_ms / 1000);
    }
    if (event->change == LOCKD_RELEASED) {
        printf(", which already held it when history began");
    } else if (row->end == NULL) {
        const uint64_t held_ms =
            h->now_ms > event->modified_ms ? h->now_ms - event->modified_ms : 0;
        printf(", held for %.1f s until now", (double)held_ms / 1000);
    } else {
        printf(", held for %.1f s", (double)between_ms(event, row->end) / 1000);
    }
    const struct lockd_event *end = event->change == LOCKD_RELEASED ? event : row->end;
    if (end != NULL && end->failed) {
        printf(", until the session expired");
    }
    if (end != NULL && end->delay_ms > 0) {
        printf("; then closed for %.1f s", (double)end->delay_ms / 1000);
    }
}

static const char *text_of_change(const struct lockd_event *event)
{
    switch (event->change) {
    case LOCKD_CREATED:
        return event->kind == LOCKD_DIRECTORY ? "directory created"
               : event->ephemeral             ? "ephemeral file created"
                                              : "created";
    case LOCKD_WRITTEN:
        return "written";
    case LOCKD_DELETED:
        return event->failed                                   ? "expired"
               : event->ephemeral && event->kind == LOCKD_FILE ? "ephemeral file deleted"
                                                               : "deleted";
    case LOCKD_ACL_CHANGED:
        return "access changed";
    case LOCKD_GRANTED:
        return event->mode == LOCKD_SHARED ? "locked shared" : "locked";
    case LOCKD_RELEASED:
        return "unlocked";
    case LOCKD_CONTENDED:
    case LOCKD_GAP:
        break;
    }
    return "changed";
}

static void print_text(const struct node_history *h, const struct history_row *row)
{
    const struct lockd_event *event = row->event;
    char time[32];
    time_text(event->modified_ms, time);
    printf("%s  revision %llu  ", time, (unsigned long long)event->revision);
    if (h->tree) {
        printf("%s  ", event->name);
    }
    printf("%s", text_of_change(event));
    if (event->principal[0] != 0 && !(event->change == LOCKD_DELETED && event->failed)) {
        printf(" by %s", event->principal);
    }
    if (event->change == LOCKD_CREATED || event->change == LOCKD_WRITTEN) {
        put_size(event);
    } else if (is_of_lock(event)) {
        put_holding(h, row);
    }
    putchar('\n');
}

static void print_table_row(const struct node_history *h, const struct history_row *row)
{
    const struct lockd_event *event = row->event;
    char time[32], held[32] = "-";
    time_text(event->modified_ms, time);
    if (event->change == LOCKD_GRANTED) {
        snprintf(held, sizeof held, "%.1f%s",
                 (double)(last_ms(h, row) - event->modified_ms) / 1000,
                 row->end == NULL ? "+" : "");
    }
    printf("%-20s  %10llu  %-22s  %9s  %-16s  %-16s  %-24s  %s\n", time,
           (unsigned long long)event->revision, text_of_change(event), held,
           event->principal[0] != 0 ? event->principal : "-",
           is_of_lock(event) ? event->session : "-", row->label != NULL ? row->label : "-",
           event->name);
}

static void print_row_of(const struct node_history *h, const struct history_row *row)
{
    if (h->ctl->output == OUTPUT_JSON) {
        print_json_past(row->event, row->end, row->waited_ms, row->label);
    } else if (h->ctl->output == OUTPUT_TABLE) {
        print_table_row(h, row);
    } else {
        print_text(h, row);
    }
}

/* Prints where the cell's history begins. */
static void print_begin(const struct node_history *h)
{
    const struct past *past = &h->past;
    char time[32];
    if (h->ctl->output == OUTPUT_JSON) {
        if (past->floor > 0) {
            print_json_past_begin(past->floor, past->begins_ms);
        }
        return;
    }
    if (past->floor == 0) {
        printf("history begins with the cell, and is complete\n");
        return;
    }
    if (past->moved) {
        printf("history begins at revision %llu, when the name moved to this cell\n",
               (unsigned long long)past->floor);
        return;
    }
    time_text(past->begins_ms, time);
    printf("history begins at %s%srevision %llu; older changes are gone\n",
           past->begins_ms > 0 ? time : "", past->begins_ms > 0 ? ", " : "",
           (unsigned long long)past->floor);
}

static void print_history(const struct node_history *h)
{
    size_t first = 0, shown = 0;
    for (size_t i = h->past.count; i-- > 0 && (h->limit == 0 || shown < h->limit);) {
        h->rows[i].hidden = h->rows[i].hidden || last_ms(h, &h->rows[i]) < h->since_ms;
        shown += !h->rows[i].hidden;
        first = i;
    }
    const bool cut = h->limit > 0 && shown == h->limit;
    const bool reaches_begin =
        h->since_ms == 0 ||
        (h->past.floor > 0 && (h->past.begins_ms == 0 || h->since_ms <= h->past.begins_ms));
    if (!cut && reaches_begin) {
        print_begin(h);
    }
    if (h->ctl->output == OUTPUT_TABLE) {
        printf("%-20s  %10s  %-22s  %9s  %-16s  %-16s  %-24s  %s\n", "TIME", "REVISION",
               "CHANGE", "HELD", "PRINCIPAL", "SESSION", "LABEL", "NAME");
    }
    for (size_t i = first; i < h->past.count; i++) {
        if (!h->rows[i].hidden) {
            print_row_of(h, &h->rows[i]);
        }
    }
}

/* ------------------------------------------------------------------ command */

/* Parses --since: a duration before now, or a time as history prints it. */
static bool take_since(const struct option_input *in)
{
    struct node_history *h = in->target;
    const char *text = in->argument;
    static const char *const forms[] = {"%Y-%m-%dT%H:%M:%S", "%Y-%m-%d %H:%M:%S",
                                        "%Y-%m-%dT%H:%M", "%Y-%m-%d %H:%M", "%Y-%m-%d"};
    uint64_t ms;
    if (parse_long_duration(text, &ms)) {
        h->since_ms = h->now_ms - ms;
        return true;
    }
    for (size_t i = 0; i < sizeof forms / sizeof forms[0]; i++) {
        struct tm time = {.tm_mday = 1};
        const char *rest = strptime(text, forms[i], &time);
        if (rest != NULL && (*rest == 0 || strcmp(rest, "Z") == 0)) {
            const time_t seconds = timegm(&time);
            h->since_ms = seconds > 0 ? (uint64_t)seconds * 1000 : 0;
            return true;
        }
    }
    usage_error(h->ctl,
                "--since takes a duration before now, such as 2h or 3d, or a time in UTC such as "
                "2026-01-31T08:00");
    return false;
}

static const struct option_row history_options[] = {
    {"recursive", .letters = "rR", SETS_FLAG(struct node_history, tree),
     .help = "show the node and everything below it"},
    {"since", .argument = "T", .take = take_since,
     .help = "show only what happened since T, which is a duration before now, such as 2h or "
             "3d, or a time in UTC, such as 2026-01-31T08:00"},
    {"limit", .letters = "n", .argument = "N", SETS_NUMBER(struct node_history, limit), .min = 1,
     .help = "show only the newest N lines"},
    OPTIONS_END};

static bool take_options(struct node_history *h, int argc, char **argv)
{
    if (!parse_options(h->ctl, argc, argv, h)) {
        return false;
    }
    h->name = take_name(h->ctl, argc, argv);
    return h->name != NULL;
}

/* Reads the node's history.  It first stats the node, which shows whether the user may see it.
 * A deleted node has a history, too. */
static enum exit_code read_history(struct node_history *h)
{
    struct lockd_answer *answer = NULL;
    const enum lockd_rc rc = lockd_stat_node(h->ctl->client, h->name, /* options= */ NULL,
                                             (int)h->ctl->timeout_ms, &answer);
    const bool missing = rc == LOCKD_E_NO_NODE || rc == LOCKD_E_WRONG_KIND;
    enum exit_code code = EXIT_DONE;
    if (rc != LOCKD_OK && !missing) {
        code = report_failure(h->ctl, h->name, rc, answer, /* creates= */ false);
    }
    lockd_answer_free(answer);
    code = code == EXIT_DONE ? past_read(h->ctl, h->name, h->tree, &h->past) : code;
    if (code == EXIT_DONE && missing && h->past.count == 0) {
        print_error(h->ctl, h->name, "there is no such node, and the history has no changes under "
                                     "this name");
        return EXIT_NO_NODE;
    }
    return code;
}

static enum exit_code cmd_history(struct lockctl *ctl, int argc, char **argv)
{
    struct node_history h = {.ctl = ctl, .now_ms = clock_us(CLOCK_REALTIME) / 1000};
    json_require_memory();
    if (!take_options(&h, argc, argv)) {
        return EXIT_USAGE;
    }
    const enum exit_code code = read_history(&h);
    if (code == EXIT_DONE) {
        join_claims(&h);
        read_labels(&h);
        print_history(&h);
    }
    claims_free(&h.present);
    free((void *)h.claims);
    free(h.rows);
    past_free(&h.past);
    free(h.name);
    return code;
}

const struct command history_command = {
    .name = "history",
    .run = cmd_history,
    .driver = DRIVER_THREAD,
    .options = history_options,
    .forms = {{.operands = "NAME"}},
    .summary = "Show a node's past changes, and who held its lock for how long.",
    .text = "Prints the oldest change first. The node may have been deleted. The cell keeps\n"
            "the newest changes of all nodes together, and the first line shows how far back\n"
            "they go. A session's label is shown only while the session holds or awaits a\n"
            "lock.\n"};
