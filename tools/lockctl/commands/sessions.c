/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions.c -- lockctl sessions: its command line, and the list.
 */
#include "tools/lockctl/commands/sessions.h"

#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/output/json_members.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { IDS_MAX = 1000 };

/* --------------------------------------------------------------------- cells */

static enum exit_code find_cells(struct sessions_query *s)
{
    const enum exit_code code = master_list_cells(&s->master, /* with_others= */ true, &s->cells);
    if (code == EXIT_DONE && s->cells.is_partial) {
        print_error(s->ctl, /* name= */ NULL,
                    "a local socket reaches only the cell %s; for the others, see: lockctl "
                    "group show",
                    s->cells.all[0].name);
    }
    return code;
}

static enum exit_code read_pages(struct sessions_query *s, struct wire_request *request,
                                 sessions_visit *visit, void *context)
{
    for (;;) {
        struct wire_reply reply;
        const enum exit_code code = master_ask(&s->master, request, &reply);
        if (code != EXIT_DONE) {
            return code;
        }
        if (reply.error == WIRE_METHOD_NOT_FOUND) {
            print_error(s->ctl, /* name= */ NULL,
                        "some replicas run an older build; upgrade them first");
            return EXIT_CONFLICT;
        }
        if (reply.error == WIRE_DENIED && request->name.size > 0) {
            print_error(s->ctl, request->name.chars, "you may not read this lock");
            return EXIT_DENIED;
        }
        if (reply.error == WIRE_BAD_NAME) {
            usage_error(s->ctl, "--lock isn't a valid name in this cell; see: lockctl locks");
            return EXIT_USAGE;
        }
        if (reply.error != WIRE_OK) {
            return master_refused(&s->master, &reply);
        }
        for (uint32_t i = 0; i < reply.sessions->sessions_count; i++) {
            visit(s, &reply.sessions->sessions[i], context);
        }
        if (reply.sessions->next <= request->page_cursor) {
            return EXIT_DONE;
        }
        request->page_cursor = reply.sessions->next;
    }
}

/* Whether the cell has refused the filter itself.  Then no cell is missing, and no other cell
 * would list more. */
static bool is_bad_filter(const struct wire_request *filter, enum exit_code code)
{
    return code == EXIT_USAGE || (code == EXIT_DENIED && filter->name.size > 0);
}

enum exit_code sessions_read(struct sessions_query *s, uint32_t cell, struct wire_request filter,
                             sessions_visit *visit, void *context)
{
    filter.method = OP_SESSION_LIST;
    const enum exit_code code = master_go_to(&s->master, &s->cells, cell)
                                    ? read_pages(s, &filter, visit, context)
                                    : EXIT_OTHER;
    s->failed[cell] = code != EXIT_DONE;
    if (code != EXIT_DONE && s->cells.count > 1 && !is_bad_filter(&filter, code)) {
        print_error(s->ctl, /* name= */ NULL,
                    "the sessions of the cell %s are missing; see: lockctl group show",
                    s->cells.all[cell].name);
    }
    return code;
}

/* ------------------------------------------------------------------ printing */

static const char *mode_of(const struct wire_session_lock *lock)
{
    return mode_text(lock->mode == LEASE_SHARED ? LOCKD_SHARED : LOCKD_EXCLUSIVE);
}

/* Prints the session as session.list has it.  In a group, the cell's name follows the id. */
void sessions_print_json(const struct sessions_query *s, const struct wire_session *session)
{
    struct wire_buffer text = {.data = NULL};
    wire_print_listed_session(&text, session);
    json_t *listed = json_loadb(text.data, text.size, /* flags= */ 0, /* error= */ NULL);
    json_t *object = json_object();
    json_object_set(object, "session", json_object_get(listed, "session"));
    if (s->cells.all[s->cells.at].name[0] != 0) {
        set_text(object, "cell", s->cells.all[s->cells.at].name);
    }
    json_object_update(object, listed);
    print_line(object);
    json_decref(listed);
    wire_buffer_free(&text);
}

/* The label comes last, so that it can't pass for one of the other facts. */
void sessions_print_label(const struct sessions_query *s, const struct wire_session *session)
{
    if (s->cells.all[s->cells.at].name[0] != 0) {
        printf(", cell %s", s->cells.all[s->cells.at].name);
    }
    fputs(session->label.size > 0 ? ": " : "", stdout);
    print_escaped(session->label.chars, session->label.size);
    putchar('\n');
}

static void print_locks(const struct wire_session *session)
{
    uint64_t held = session->held, waiting = session->waiting;
    for (uint32_t i = 0; i < session->locks_count; i++) {
        const struct wire_session_lock *lock = &session->locks[i];
        *(lock->held ? &held : &waiting) -= 1;
        fputs(lock->held ? "  holds " : "  waits for ", stdout);
        print_escaped(lock->name.chars, lock->name.size);
        printf(", %s", mode_of(lock));
        if (lock->delay_ms != 0) {
            printf(", lock-delay %g s", seconds_of(lock->delay_ms));
        }
        putchar('\n');
    }
    if (held + waiting > 0) {
        printf("  not shown: %" PRIu64 " held, %" PRIu64 " awaited\n", held, waiting);
    }
}

static void print_session(const struct sessions_query *s, const struct wire_session *session)
{
    printf("%016" PRIx64 "  principal ", session->session);
    print_escaped(session->principal.chars, session->principal.size);
    printf(", lease %g s, ", seconds_of(session->lease_ms));
    if (session->renewed_ms_ago == LEASE_ANY) {
        printf("not renewed by this master");
    } else {
        printf("renewed %.1f s ago", seconds_of(session->renewed_ms_ago));
    }
    if (session->ending) {
        printf(", ending in %.1f s", seconds_of(session->left_ms));
    }
    sessions_print_label(s, session);
    print_locks(session);
}

/* ------------------------------------------------------------------- listing */

struct sessions_line {
    const char *principal, *label; /* NULL: any. */
    char *lock;                    /* The lock's full name; malloc'ed; NULL: any. */
    bool ends, waits;
    uint64_t ids[IDS_MAX];
    size_t ids_count;
    size_t found;
};

static void show(struct sessions_query *s, const struct wire_session *session, void *context)
{
    struct sessions_line *line = context;
    if (line->label != NULL && memmem(session->label.chars, session->label.size, line->label,
                                      strlen(line->label)) == NULL) {
        return;
    }
    line->found++;
    if (s->ctl->output == OUTPUT_JSON) {
        sessions_print_json(s, session);
    } else {
        print_session(s, session);
    }
}

/* Lists the sessions of all cells.  Continues after a cell that fails. */
static enum exit_code list(struct sessions_query *s, struct sessions_line *line)
{
    struct wire_request filter = {.target_session = line->ids[0]};
    if (line->principal != NULL) {
        filter.owner = text_of(line->principal);
    }
    if (line->lock != NULL) {
        filter.name = text_of(line->lock);
    }
    enum exit_code code = EXIT_DONE;
    for (uint32_t cell = 0; cell < s->cells.count; cell++) {
        const enum exit_code next = sessions_read(s, cell, filter, show, line);
        if (is_bad_filter(&filter, next) && line->found == 0) {
            return next;
        }
        code = code == EXIT_DONE ? next : code;
    }
    if (code != EXIT_DONE && line->found > 0 && s->ctl->output == OUTPUT_JSON) {
        puts("{\"more\":true}");
    }
    if (code != EXIT_DONE || line->found > 0) {
        return code;
    }
    print_error(s->ctl, /* name= */ NULL,
                "no session found; operators see all, and others those of their principal");
    return line->ids_count > 0 ? EXIT_NO_NODE : EXIT_DONE;
}

/* ------------------------------------------------------------------- command */

/* Parses a session id.  The error doesn't repeat the text, which may be a session's key with
 * its secret. */
static bool take_id(const struct lockctl *ctl, const char *text, uint64_t *ret_id)
{
    const bool is_hex = strlen(text) == WIRE_SESSION_ID &&
                        strspn(text, "0123456789abcdefABCDEF") == WIRE_SESSION_ID;
    *ret_id = is_hex ? strtoull(text, NULL, 16) : 0;
    if (*ret_id == 0) {
        usage_error(ctl, "expected end, or the ID of a session: 16 hexadecimal digits, as lockctl "
                         "sessions and lockctl locks show them");
    }
    return *ret_id != 0;
}

static const char *check_line(const struct sessions_line *line, int operands)
{
    if (!line->ends) {
        return line->waits    ? "--wait is only for sessions end"
               : operands > 1 ? "expected at most one ID"
                              : NULL;
    }
    return line->principal != NULL || line->label != NULL || line->lock != NULL
               ? "end takes only IDs; list the sessions first"
           : operands == 0      ? "the ID of a session is missing; see: lockctl sessions"
           : operands > IDS_MAX ? "expected at most 1000 IDs"
                                : NULL;
}

static bool take_lock(const struct option_input *in)
{
    struct sessions_line *line = in->target;
    free(line->lock);
    line->lock = full_name(in->ctl, in->argument);
    return line->lock != NULL;
}

static const struct option_row sessions_options[] = {
    {"principal", .argument = "P", SETS_TEXT(struct sessions_line, principal),
     .excludes = {"end"}, .help = "list only the sessions of this principal"},
    {"label", .argument = "TEXT", SETS_TEXT(struct sessions_line, label), .excludes = {"end"},
     .help = "list only the sessions whose label contains TEXT, such as a host name"},
    {"lock", .argument = "NAME", .take = take_lock, .completes = COMPLETE_NODE,
     .excludes = {"end"}, .help = "list only the sessions that hold or await this lock"},
    {"wait", SETS_FLAG(struct sessions_line, waits), .verbs = {"end"},
     .help = "return only when the sessions have expired and their lock-delays are over"},
    OPTIONS_END};

static bool take_line(struct lockctl *ctl, int argc, char **argv, struct sessions_line *line)
{
    if (!parse_options(ctl, argc, argv, line)) {
        return false;
    }
    line->ends = optind < argc && strcmp(argv[optind], "end") == 0;
    optind += line->ends;
    const char *wrong = check_line(line, argc - optind);
    if (wrong != NULL) {
        usage_error(ctl, "%s", wrong);
        return false;
    }
    while (optind < argc) {
        if (!take_id(ctl, argv[optind++], &line->ids[line->ids_count++])) {
            return false;
        }
    }
    return true;
}

static enum exit_code cmd_sessions(struct lockctl *ctl, int argc, char **argv)
{
    struct sessions_line line = {.principal = NULL};
    struct sessions_query s = {.ctl = ctl};
    enum exit_code code = EXIT_USAGE;
    if (take_line(ctl, argc, argv, &line)) {
        code = EXIT_OTHER;
        if (master_begin(&s.master, ctl)) {
            code = find_cells(&s);
            if (code == EXIT_DONE) {
                code = line.ends ? sessions_end(&s, line.ids, line.ids_count, line.waits)
                                 : list(&s, &line);
            }
            master_end(&s.master);
        }
    }
    free(line.lock);
    return code;
}

const struct command sessions_command = {
    .name = "sessions",
    .run = cmd_sessions,
    .driver = DRIVER_COMMAND,
    .options = sessions_options,
    .forms = {{.operands = "[ID]"},
              {.verb = "end", .operands = "ID...",
               .help = "stop renewing these sessions, permanently; only for operators. Their "
                       "locks pass to the next waiters after the last lease and the lock-delay"}},
    .summary = "List sessions and their locks, or end a hung holder's session.",
    .text = "Operators see all sessions; other clients see those of their own principal. In\n"
            "a group, all cells are queried. This command and lockctl locks show the IDs.\n",
    .notes = "Exit status: 66 there is no session with this ID.\n"};
