/* SPDX-License-Identifier: Apache-2.0
 *
 * watch.c -- lockctl watch: prints each change of a node, or runs a command for it.
 *
 * The command runs for one event at a time, and the others wait in a short queue.  When the
 * queue is full, lockctl stops reading from the connection.  The master then merges several
 * events of a node into one.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/loop.h"
#include "tools/lockctl/client/missing.h"
#include "tools/lockctl/os/child.h"
#include "tools/lockctl/os/clock.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

enum {
    QUEUE_MAX = 256,
    VARIABLES_MAX = 24,
    SILENCE_MS = 3000, /* Usually, a fail-over is over by then. */
};

/* An event, ready to be printed or passed to the command. */
struct queued_event {
    struct queued_event *next;
    uint64_t revision;
    char *line;                         /* JSON, without newline. */
    char *variables[VARIABLES_MAX + 1]; /* For the command's environment, up to a NULL. */
    size_t variables_count;
};

struct watch {
    struct lockctl *ctl;
    char *name;     /* In full; malloc'ed. */
    char **command; /* NULL: the lines go to standard output. */
    struct lockd_watch_options options;
    uint64_t count;  /* How many events to handle; 0: no limit. */
    bool keep_going; /* Even if the command fails. */

    struct lockd_watch *watch;
    struct missing *missing; /* NULL: no search for it is under way. */
    struct loop loop;
    struct child child;
    struct queued_event *first, **last; /* The events that are not handled yet. */
    size_t queued_count;
    uint64_t handled_count;
    uint64_t unfinished; /* The newest event's revision, if more of its events may follow. */
    bool accepted; /* By the cell. */
    bool current;  /* The last lockd_watch_current(). */
    uint64_t lost_ms; /* When it became false; 0: it is true, or the user knows. */
    bool ending;   /* A signal came; `over` follows when the command has ended. */
    bool over;
    enum exit_code code;
};

/* -------------------------------------------------------------------- events */

static void queued_event_free(struct queued_event *queued)
{
    for (size_t i = 0; i < queued->variables_count; i++) {
        free(queued->variables[i]);
    }
    free(queued->line);
    free(queued);
}

__attribute__((format(printf, 2, 3))) static void add_variable(struct queued_event *queued,
                                                               const char *format, ...)
{
    va_list arguments;
    assert(queued->variables_count < VARIABLES_MAX);
    va_start(arguments, format);
    char *text = NULL;
    if (vasprintf(&text, format, arguments) >= 0) {
        queued->variables[queued->variables_count++] = text;
    }
    va_end(arguments);
}

static void add_number(struct queued_event *queued, const char *key, uint64_t number)
{
    add_variable(queued, "LOCKD_%s=%llu", key, (unsigned long long)number);
}

/* Leaves out content with a NUL, because an environment variable can't have one. */
static void add_content(struct queued_event *queued, const char *key, const void *content,
                        size_t size)
{
    if (content != NULL && memchr(content, 0, size) == NULL) {
        add_variable(queued, "LOCKD_%s=%.*s", key, (int)size, (const char *)content);
    }
}

static void add_variables(struct queued_event *queued, const struct lockd_event *event)
{
    const bool has_content = event->kind == LOCKD_FILE || event->generation > 0;
    add_variable(queued, "LOCKD_EVENT_KIND=%s", change_text(event->change));
    add_number(queued, "EVENT_REVISION", event->revision);
    if (event->change == LOCKD_GAP) {
        return;
    }
    add_number(queued, "EVENT_FIRST_REVISION", event->first_revision);
    add_number(queued, "EVENT_COUNT", event->count);
    add_variable(queued, "LOCKD_EVENT_NAME=%s", event->name);
    add_variable(queued, "LOCKD_EVENT_NODE_KIND=%s", kind_text(event->kind));
    add_number(queued, "EVENT_INSTANCE", event->instance);
    if (event->principal[0] != 0) {
        add_variable(queued, "LOCKD_EVENT_PRINCIPAL=%s", event->principal);
    }
    if (has_content && (event->change == LOCKD_CREATED || event->change == LOCKD_WRITTEN)) {
        add_number(queued, "EVENT_GENERATION", event->generation);
        add_number(queued, "EVENT_SIZE", event->size);
    }
    if (event->session != NULL && event->session[0] != 0) {
        add_variable(queued, "LOCKD_EVENT_SESSION=%s", event->session);
        add_variable(queued, "LOCKD_EVENT_MODE=%s", mode_text(event->mode));
    }
    if (event->change == LOCKD_GRANTED || event->change == LOCKD_RELEASED) {
        add_number(queued, "EVENT_TOKEN", event->token);
    }
    if (event->failed) {
        add_variable(queued, "LOCKD_EVENT_FAILED=1");
        if (event->change == LOCKD_RELEASED) {
            add_number(queued, "EVENT_LOCK_DELAY_MS", event->delay_ms);
        }
    }
    add_content(queued, "EVENT_CONTENT", event->content, event->content_size);
    add_content(queued, "EVENT_OLD_CONTENT", event->old_content, event->old_size);
}

static void on_event(void *context, struct lockd_watch *watch, const struct lockd_event *event)
{
    struct watch *w = context;
    (void)watch;
    struct queued_event *queued = calloc(1, sizeof *queued);
    char *line = json_event(event, w->options.content, w->options.old_content);
    if (queued == NULL || line == NULL) {
        free(line);
        free(queued);
        print_error(w->ctl, w->name, "out of memory");
        w->code = EXIT_OTHER;
        w->over = true;
        return;
    }
    *queued = (struct queued_event){.revision = event->revision, .line = line};
    if (w->command != NULL) {
        add_variables(queued, event);
    }
    *w->last = queued;
    w->last = &queued->next;
    w->queued_count++;
    w->unfinished = event->more ? event->revision : 0;
}

/* Removes the first event. */
static void finish_event(struct watch *w)
{
    struct queued_event *queued = w->first;
    w->first = queued->next;
    if (w->first == NULL) {
        w->last = &w->first;
    }
    w->queued_count--;
    w->handled_count++;
    w->over = w->over || (w->count > 0 && w->handled_count >= w->count);
    queued_event_free(queued);
}

/* The revision for --from, to continue later without a gap.  If only some events of a revision
 * were handled, all of them come again. */
static uint64_t resume_from(const struct watch *w)
{
    const uint64_t revision = lockd_watch_revision(w->watch);
    if (w->first != NULL) {
        return w->first->revision - 1;
    }
    return revision != 0 && revision == w->unfinished ? revision - 1 : revision;
}

/* ------------------------------------------------------------------ handling */

/* Writes a line to a new file for the command's standard input.  -1: see errno. */
static int open_line(const char *line)
{
    const int file = memfd_create("event", MFD_CLOEXEC);
    if (file >= 0 && dprintf(file, "%s\n", line) > 0 && lseek(file, 0, SEEK_SET) == 0) {
        return file;
    }
    if (file >= 0) {
        close(file);
    }
    return -1;
}

static void run_command(struct watch *w)
{
    const int input = open_line(w->first->line);
    const struct child_start start = {.subcommand = w->ctl->command->name,
                                      .argv = w->command,
                                      .environment = w->first->variables,
                                      .mask = &w->loop.original_mask,
                                      .input = input,
                                      .lockctl_group = getpgrp()};
    if (input < 0 || !child_start(&w->child, &start)) {
        print_error(w->ctl, w->name, "can't start a process: %s", strerror(errno));
        w->code = EXIT_OTHER;
        w->over = true;
    }
    if (input >= 0) {
        close(input);
    }
}

static void print_event(struct watch *w)
{
    printf("%s\n", w->first->line);
    if (fflush(stdout) != 0) {
        w->over = true; /* main() reports why. */
    } else {
        finish_event(w);
    }
}

/* Handles events until the queue is empty or a command runs. */
static void handle_events(struct watch *w)
{
    while (!w->over && w->first != NULL && w->child.pid == 0) {
        if (w->command != NULL) {
            run_command(w);
        } else {
            print_event(w);
        }
    }
}

static void on_command_ended(struct watch *w, int status)
{
    const bool failed = status != 0 && !w->keep_going;
    if (status == 0 || (w->keep_going && !w->ending)) {
        finish_event(w); /* Otherwise the event stays, and --from will repeat it. */
    } else if (failed) {
        w->code = (enum exit_code)status; /* The user's command may return any status. */
    }
    w->over = w->over || failed || w->ending;
}

static void on_child(struct watch *w)
{
    int number;
    for (enum child_event event; (event = child_next(&w->child, &number)) != CHILD_NO_EVENT;) {
        if (event == CHILD_ENDED) {
            on_command_ended(w, number);
        } else {
            loop_suspend(number); /* Stops lockctl, too, so that the shell returns. */
            child_resume(&w->child);
        }
    }
}

static void on_signal(struct watch *w, int number)
{
    if (number == SIGCHLD) {
        on_child(w);
        return;
    }
    const bool ends = number == SIGINT || number == SIGTERM || number == SIGHUP;
    if (w->child.pid > 0) {
        child_signal(&w->child, number);
    } else if (number == SIGTSTP) {
        loop_suspend(number);
    }
    w->ending = w->ending || ends;
    w->over = w->over || (ends && w->child.pid == 0);
}

/* --------------------------------------------------------------------- watching */

static void on_accepted(void *context, const struct lockd_answer *answer)
{
    struct watch *w = context;
    if (answer->rc == LOCKD_OK && w->watch != NULL) {
        w->accepted = w->current = true;
        print_verbose(w->ctl, w->name, "watching from revision %llu",
                      (unsigned long long)answer->revision);
        missing_begin(&w->missing, w->ctl, w->watch, w->name,
                      w->options.instance != 0 ? "a new one will have a different instance"
                                               : "lockctl waits until it is created");
    } else if (!w->over) {
        w->code = report_failure(w->ctl, w->name, answer->rc, answer, /* creates= */ false);
        w->over = true;
    }
}

/* Tells the user if no events have come for longer than a fail-over takes. */
static void note_silence(struct watch *w)
{
    char trouble[512];
    if (w->lost_ms == 0 || clock_until_ms(w->lost_ms + SILENCE_MS) > 0) {
        return;
    }
    w->lost_ms = 0;
    lockd_client_trouble(w->ctl->client, trouble, sizeof trouble);
    print_error(w->ctl, w->name, "no more events are arriving; lockctl keeps trying%s%s",
                trouble[0] == '\0' ? "" : "; ", trouble);
}

/* Only with --verbose, because a fail-over loses no events. */
static void note_failover(struct watch *w)
{
    const bool current = lockd_watch_current(w->watch);
    if (!w->accepted || current == w->current) {
        return;
    }
    w->current = current;
    w->lost_ms = current ? 0 : clock_now_ms();
    print_verbose(w->ctl, w->name,
                  current ? "watching again, from revision %llu"
                          : "lost the master; events received up to revision %llu",
                  (unsigned long long)lockd_watch_revision(w->watch));
}

static void turn(struct watch *w)
{
    const bool room = w->queued_count < QUEUE_MAX;
    loop_wait(&w->loop,
              w->lost_ms == 0 ? UINT64_MAX : clock_until_ms(w->lost_ms + SILENCE_MS) + 1, room);
    for (int number; (number = loop_next_signal(&w->loop)) != 0;) {
        on_signal(w, number);
    }
    if (room && !w->over) {
        lockd_process(w->ctl->client);
        note_failover(w);
        note_silence(w);
    }
    handle_events(w);
}

static void run_watch(struct watch *w)
{
    const enum lockd_rc rc =
        lockd_watch_async(w->ctl->client, w->name, &w->options, (int)w->ctl->timeout_ms,
                          on_accepted, w, &w->watch);
    if (rc != LOCKD_OK) {
        w->code = report_failure(w->ctl, w->name, rc, /* answer= */ NULL, /* creates= */ false);
        return;
    }
    while (!w->over || w->child.pid > 0) {
        turn(w);
    }
    if (w->accepted || w->handled_count > 0) { /* Old events may precede the answer. */
        print_verbose(w->ctl, w->name, "to continue, use watch --from %llu",
                      (unsigned long long)resume_from(w));
    }
    missing_end(w->missing);
    lockd_watch_free(w->watch);
    w->watch = NULL;
    lockd_process(w->ctl->client); /* Calls on_accepted(), if that is still due. */
}

/* ------------------------------------------------------------------- command */

static bool take_kind(struct watch *w, const char *word, size_t size)
{
    static const struct {
        const char *word;
        unsigned bit;
    } kinds[] = {{"content", LOCKD_WATCH_CONTENT}, {"child", LOCKD_WATCH_CHILD},
                 {"acl", LOCKD_WATCH_ACL},         {"lock", LOCKD_WATCH_LOCK},
                 {"delete", LOCKD_WATCH_DELETE},   {"conflict", LOCKD_WATCH_CONFLICT},
                 {"all", LOCKD_WATCH_ALL}};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (strlen(kinds[i].word) == size && memcmp(kinds[i].word, word, size) == 0) {
            w->options.watched |= kinds[i].bit;
            return true;
        }
    }
    usage_error(w->ctl,
                "--kinds takes content, child, acl, lock, delete, conflict or all, separated by "
                "commas");
    return false;
}

static bool take_kinds(const struct option_input *in)
{
    struct watch *w = in->target;
    for (const char *at = in->argument;; at++) {
        const size_t size = strcspn(at, ",");
        if (!take_kind(w, at, size)) {
            return false;
        }
        at += size;
        if (*at == 0) {
            return true;
        }
    }
}

static bool take_scope(const struct option_input *in)
{
    struct watch *w = in->target;
    const enum lockd_scope scope =
        strcmp(in->row->name, "children") == 0 ? LOCKD_SCOPE_CHILDREN : LOCKD_SCOPE_SUBTREE;
    if (w->options.scope != 0 && w->options.scope != scope) {
        usage_error(w->ctl, "--children and --recursive are mutually exclusive");
        return false;
    }
    w->options.scope = scope;
    return true;
}

static bool take_from(const struct option_input *in)
{
    struct watch *w = in->target;
    w->options.from_given = true;
    return take_number(in, &w->options.from);
}

static const struct option_row watch_options[] = {
    {"recursive", .letters = "r", .take = take_scope,
     .help = "watch the node and everything below it"},
    {"children", .take = take_scope, .excludes = {"--recursive"},
     .help = "watch the direct children of the node"},
    {"kinds", .argument = "K,...", .take = take_kinds,
     .words = "content child acl lock delete conflict",
     .help = "report only these changes: content (a file was created or written), child (a "
             "node was created or deleted in a watched directory), acl, lock (granted, "
             "released or lost), delete, conflict (a session began to wait for a lock); the "
             "default is all"},
    {"from", .argument = "REV", .take = take_from,
     .help = "start after this revision instead of now, as far back as the cell keeps changes"},
    {"content", SETS_FLAG(struct watch, options.content),
     .help = "include the new content, if the cell keeps it (up to 4 KiB)"},
    {"old-content", SETS_FLAG(struct watch, options.old_content),
     .help = "likewise include the content before the change"},
    {"instance", .argument = "I", SETS_NUMBER(struct watch, options.instance), .min = 1,
     .help = "watch only this instance of the node"},
    {"count", .argument = "N", SETS_NUMBER(struct watch, count), .min = 1,
     .help = "stop after N events"},
    {"keep-going", SETS_FLAG(struct watch, keep_going),
     .help = "continue when CMD fails, instead of exiting with its status"},
    OPTIONS_END};

/* Parses [OPTION]... NAME [OPTION]... [-- CMD ARG...].  False: refused with a message. */
static bool take_line(struct watch *w, int argc, char **argv)
{
    if (!parse_options(w->ctl, argc, argv, w)) {
        return false;
    }
    if (optind == argc) {
        usage_error(w->ctl, "missing NAME");
        return false;
    }
    argc -= optind;
    argv += optind;
    optind = 0; /* Restarts getopt, which skips the NAME. */
    if (!parse_options(w->ctl, argc, argv, w)) {
        return false;
    }
    const bool has_dashes = optind > 1 && strcmp(argv[optind - 1], "--") == 0;
    if (has_dashes != (optind < argc)) { /* Without --, it may be a second NAME. */
        usage_error(w->ctl, has_dashes ? "no CMD follows --"
                                       : "expected one NAME; put -- before CMD");
        return false;
    }
    w->command = has_dashes ? argv + optind : NULL;
    w->name = full_name(w->ctl, argv[0]);
    return w->name != NULL;
}

static enum exit_code cmd_watch(struct lockctl *ctl, int argc, char **argv)
{
    struct watch w = {.ctl = ctl, .options = {.size = sizeof w.options, .told = on_event}};
    w.options.context = &w;
    w.last = &w.first;
    if (!take_line(&w, argc, argv)) {
        return EXIT_USAGE;
    }
    if (loop_begin(&w.loop, ctl, w.command != NULL)) {
        w.loop.needs_reader = w.command == NULL;
        run_watch(&w);
        loop_end(&w.loop);
    } else {
        w.code = EXIT_OTHER;
    }
    while (w.first != NULL) {
        struct queued_event *next = w.first->next;
        queued_event_free(w.first);
        w.first = next;
    }
    free(w.name);
    return w.code;
}

const struct command watch_command = {
    .name = "watch",
    .run = cmd_watch,
    .driver = DRIVER_COMMAND,
    .options = watch_options,
    .stops_at_operand = true,
    .forms = {{.operands = "NAME [OPTION]... [-- CMD ARG...]"}},
    .summary = "Print each change of a node as a line of JSON, or run CMD for it.",
    .text = "Each change is reported once and in order, even across a fail-over. An event of\n"
            "kind \"gap\" means that changes up to its revision may be missing. CMD gets the\n"
            "event on its standard input and in the variables LOCKD_EVENT_*. lockctl(1)\n"
            "lists the members and the variables.\n",
    .notes = "With -v, lockctl prints the revision to resume from when it exits.\n"};
