/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions_end.c -- lockctl sessions end: ends sessions, and reports when their locks pass on.
 */
#include "tools/lockctl/commands/sessions.h"

#include "tools/lockctl/os/clock.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

enum { POLL_MS = 100 };

struct ending_session {
    uint64_t id;
    char id_text[WIRE_SESSION_ID + 1];
    uint32_t cell;
    bool exists;   /* The session existed at the last lookup. */
    bool is_ended; /* The cell has accepted the command. */
    char label[LEASE_LABEL_MAX + 1], principal[LEASE_PRINCIPAL_MAX + 1];
    json_t *delayed;    /* The names of its locks with a lock-delay. */
    uint64_t delay_ms;  /* The longest of their lock-delays. */
    uint64_t closed_ms; /* The earliest end of that delay, once the session has expired. */
};

/* -------------------------------------------------------------------- ending */

/* Records what a lookup has found.  Each lookup records the lock-delays: the session may expire
 * before the next one, and a migration may still bring it locks. */
static void note(struct sessions_query *s, const struct wire_session *session, void *context)
{
    struct ending_session *t = context;
    t->exists = true;
    t->cell = s->cells.at;
    snprintf(t->label, sizeof t->label, "%.*s", width(session->label), session->label.chars);
    snprintf(t->principal, sizeof t->principal, "%.*s", width(session->principal),
             session->principal.chars);
    json_array_clear(t->delayed);
    t->delay_ms = 0;
    for (uint32_t i = 0; i < session->locks_count; i++) {
        const struct wire_session_lock *lock = &session->locks[i];
        if (lock->held && lock->delay_ms != 0) {
            json_array_append_new(t->delayed, json_stringn(lock->name.chars, lock->name.size));
            t->delay_ms = lock->delay_ms > t->delay_ms ? lock->delay_ms : t->delay_ms;
        }
    }
}

static enum exit_code look(struct sessions_query *s, struct ending_session *t, uint32_t cell,
                           sessions_visit *visit)
{
    t->exists = false;
    return sessions_read(s, cell, (struct wire_request){.target_session = t->id}, visit, t);
}

/* Explains why a session wasn't found.  A client that isn't an operator doesn't see the
 * sessions of others, and only session.end itself shows whether that is the reason.  Each cell
 * of a group has its own operators. */
static enum exit_code report_missing(struct sessions_query *s, const struct ending_session *t,
                                     const struct wire_request *request)
{
    for (uint32_t cell = 0; cell < s->cells.count; cell++) {
        struct wire_reply reply;
        const enum exit_code code = master_go_to(&s->master, &s->cells, cell)
                                        ? master_ask(&s->master, request, &reply)
                                        : EXIT_OTHER;
        if (code != EXIT_DONE) {
            return code;
        }
        if (reply.error != WIRE_OK && reply.error != WIRE_SESSION_EXPIRED) {
            if (s->cells.count > 1) {
                print_error(s->ctl, t->id_text, "not ended; the cell %s refuses the request",
                            s->cells.all[cell].name);
            }
            return master_refused(&s->master, &reply);
        }
    }
    print_error(s->ctl, t->id_text,
                "there is no such session; it may have ended; see: lockctl sessions");
    return EXIT_NO_NODE;
}

static void print_expiry(const struct sessions_query *s, const struct wire_session *session)
{
    uint64_t unnamed = session->held;
    printf("%016" PRIx64 " expires in %.1f s", session->session, seconds_of(session->left_ms));
    sessions_print_label(s, session);
    for (uint32_t i = 0; i < session->locks_count; i++) {
        const struct wire_session_lock *lock = &session->locks[i];
        if (lock->held) {
            unnamed--;
            fputs("  gives up ", stdout);
            print_escaped(lock->name.chars, lock->name.size);
            printf(" in %.1f s%s\n", seconds_of(session->left_ms + lock->delay_ms),
                   lock->delay_ms != 0 ? ", after its lock-delay" : "");
        }
    }
    if (unnamed > 0) {
        printf("  gives up %" PRIu64 " more, each after its lock-delay\n", unnamed);
    }
}

static void report(struct sessions_query *s, const struct wire_session *session, void *context)
{
    note(s, session, context);
    if (s->ctl->output == OUTPUT_JSON) {
        sessions_print_json(s, session);
    } else {
        print_expiry(s, session);
    }
}

static enum exit_code end(struct sessions_query *s, struct ending_session *t)
{
    struct wire_request request = {.method = OP_SESSION_END, .target_session = t->id};
    enum exit_code code = EXIT_DONE;
    for (uint32_t cell = 0; cell < s->cells.count && !t->exists; cell++) {
        const enum exit_code next =
            s->failed[cell] ? EXIT_UNAVAILABLE : look(s, t, cell, note);
        code = code == EXIT_DONE ? next : code;
    }
    if (!t->exists && code != EXIT_DONE) {
        print_error(s->ctl, t->id_text, "not ended; a cell that may have the session didn't list "
                                        "its sessions");
        return code;
    }
    if (!t->exists) {
        return report_missing(s, t, &request);
    }
    code = master_change(&s->master, &request, /* is_executed= */ NULL);
    t->is_ended = code == EXIT_DONE;
    if (t->is_ended && look(s, t, t->cell, report) != EXIT_DONE) {
        print_error(s->ctl, t->id_text, "the session is ending, but its times are unknown");
    }
    return code;
}

/* -------------------------------------------------------------- other cells */

/* Warns of a session in another cell that may belong to the same program.  No cell records
 * which per-cell sessions belong together, so only the label can suggest it. */
static void warn_of_related(struct sessions_query *s, const struct wire_session *session,
                            void *context)
{
    const struct ending_session *t = context;
    if (!session->ending && session->held + session->waiting > 0 &&
        text_equals(session->label, text_of(t->label))) {
        print_error(s->ctl, t->id_text,
                    "a session with the same label has locks in the cell %s; if it belongs to the "
                    "same program and doesn't end, run: lockctl sessions end %016" PRIx64,
                    s->cells.all[s->cells.at].name, session->session);
    }
}

static void warn_of_all_related(struct sessions_query *s, struct ending_session *t)
{
    const struct wire_request filter = {.owner = text_of(t->principal)};
    for (uint32_t cell = 0; cell < s->cells.count; cell++) {
        if (cell != t->cell && !s->failed[cell]) {
            (void)sessions_read(s, cell, filter, warn_of_related,
                                t); /* It prints why it fails. */
        }
    }
}

/* ------------------------------------------------------------------- waiting */

static enum exit_code await_expiry(struct sessions_query *s, struct ending_session *t)
{
    enum exit_code code;
    while ((code = look(s, t, t->cell, note)) == EXIT_DONE && t->exists) {
        clock_sleep_ms(POLL_MS);
    }
    t->closed_ms = clock_now_ms() + t->delay_ms;
    return code;
}

static bool shows_claim(const struct wire_reply *reply, uint64_t session)
{
    for (uint32_t i = 0; reply->locks_count > 0 && i < reply->locks[0].claims_count; i++) {
        if (reply->locks[0].claims[i].session == session) {
            return true;
        }
    }
    return false;
}

/* Waits until the session's lock-delays are over.  A fail-over makes a lock-delay longer, which
 * only the lock shows.  If the operator may not read the lock, or the lock has moved, the
 * nominal delay must do. */
static enum exit_code await_delays(struct sessions_query *s, const struct ending_session *t)
{
    while (clock_until_ms(t->closed_ms) > 0) {
        clock_sleep_ms(POLL_MS);
    }
    enum exit_code code = master_go_to(&s->master, &s->cells, t->cell) ? EXIT_DONE : EXIT_OTHER;
    for (size_t i = 0; code == EXIT_DONE && i < json_array_size(t->delayed); i++) {
        const struct wire_request request = {
            .method = OP_LOCK_LIST,
            .name = text_of(json_string_value(json_array_get(t->delayed, i))),
            .if_instance = LEASE_ANY};
        struct wire_reply reply;
        while ((code = master_ask(&s->master, &request, &reply)) == EXIT_DONE &&
               shows_claim(&reply, t->id)) {
            clock_sleep_ms(POLL_MS);
        }
    }
    if (code == EXIT_DONE && s->ctl->output != OUTPUT_JSON) {
        printf("%s has expired%s\n", t->id_text,
               t->delay_ms != 0 ? ", and its lock-delays are over" : "");
    }
    return code;
}

static enum exit_code await_all(struct sessions_query *s, struct ending_session *targets,
                                size_t count)
{
    enum exit_code code = EXIT_DONE;
    for (size_t i = 0; code == EXIT_DONE && i < count; i++) {
        code = targets[i].is_ended ? await_expiry(s, &targets[i]) : EXIT_DONE;
    }
    for (size_t i = 0; code == EXIT_DONE && i < count; i++) {
        code = targets[i].is_ended ? await_delays(s, &targets[i]) : EXIT_DONE;
    }
    if (code != EXIT_DONE) {
        print_error(s->ctl, /* name= */ NULL, "the wait failed, but the sessions are still ending");
    }
    return code;
}

enum exit_code sessions_end(struct sessions_query *s, const uint64_t *ids, size_t count,
                            bool waits)
{
    struct ending_session *targets = calloc(count, sizeof *targets);
    if (targets == NULL) {
        print_error(s->ctl, /* name= */ NULL, "out of memory");
        return EXIT_OTHER;
    }
    enum exit_code code = EXIT_DONE;
    for (size_t i = 0; i < count; i++) {
        struct ending_session *t = &targets[i];
        *t = (struct ending_session){.id = ids[i], .delayed = json_array()};
        snprintf(t->id_text, sizeof t->id_text, "%016" PRIx64, t->id);
        const enum exit_code next = end(s, t);
        code = code == EXIT_DONE ? next : code;
    }
    fflush(stdout);
    for (size_t i = 0; i < count; i++) {
        if (targets[i].is_ended) {
            warn_of_all_related(s, &targets[i]);
        }
    }
    const enum exit_code waited = waits ? await_all(s, targets, count) : EXIT_DONE;
    for (size_t i = 0; i < count; i++) {
        json_decref(targets[i].delayed);
    }
    free(targets);
    return code == EXIT_DONE ? waited : code;
}
