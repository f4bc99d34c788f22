/* SPDX-License-Identifier: Apache-2.0
 *
 * sessions.c -- /sessions and /session/ID: the clients, their leases, and what they hold and await.
 *
 * As in the protocol, an operator sees all sessions with all their locks.  Any other visitor sees
 * the sessions of its own principal, and those that hold or await a lock that it may read.
 */
#include "lockd/http/views/internal.h"

#include "lease/api/group_map.h"

#include <string.h>

enum {
    CLAIMS_CHECKED = 4096,       /* To find a lock that makes one session visible... */
    CLAIMS_CHECKED_IN_LIST = 64, /* ...and each of many. */
    NAMES_IN_LIST = 3,
    NAMES_SHOWN = 100,
};

struct sessions {
    uint64_t cursor;
    uint64_t ids[VIEW_ROWS];
    uint32_t claims_checked; /* In this step. */
};

static bool may_see(const struct view *v, uint64_t id, struct bytes principal, uint32_t *steps)
{
    return v->source->is_operator || group_is_word(principal, v->frame->principal) ||
           lease_session_shown(v->source->state, id, &v->source->reader, steps);
}

bool sessions_find(const struct view *v, uint64_t id, struct lease_session *ret_session)
{
    uint32_t steps = v->type == &session_view ? CLAIMS_CHECKED : CLAIMS_CHECKED_IN_LIST;
    return lease_session_get(v->source->state, id, ret_session) &&
           may_see(v, id, ret_session->principal, &steps);
}

static void put_lease(struct wire_buffer *b, const struct lease_session *session, uint64_t left_ms)
{
    /* Clients renew a lease when a third of it has passed. */
    const bool overdue = left_ms < session->lease_ms / 2;
    if (left_ms == LEASE_ANY) {
        HTML(b, "not known");
    } else {
        wire_printf(b, "%s", overdue ? "<strong>" : "");
        html_duration(b, left_ms);
        wire_printf(b, "%s", overdue ? "</strong>" : "");
    }
    wire_printf(b, " <small>%s ", left_ms == LEASE_ANY ? "the lease is" : "of");
    html_duration(b, session->lease_ms);
    wire_printf(b, "%s</small>", session->ending ? ", ended by an operator"
                                 : overdue       ? ", renewal overdue"
                                                 : "");
}

/* The names of a session's holdings, waits or open nodes. */
struct names {
    const struct view *v;
    struct wire_buffer *b;
    bool held;
    uint32_t shown;
};

static bool may_name(const struct view *v, struct bytes path)
{
    return v->source->is_operator || view_may_read(v, path);
}

static void put_rest(struct wire_buffer *b, uint32_t shown, uint32_t count)
{
    if (count > shown) {
        wire_printf(b, "<small>%s", shown > 0 ? "and " : "");
        html_count(b, count - shown);
        wire_printf(b, " %s</small>", shown > 0 ? "more" : "not shown");
    }
}

/* ----------------------------------------------------------------- the list */

static void put_name(void *context, struct bytes path, const struct lease_claim *claim)
{
    struct names *names = context;
    if (claim->held == names->held && names->shown < NAMES_IN_LIST && may_name(names->v, path)) {
        frame_put_node(names->b, names->v->frame, "lock/", path);
        HTML(names->b, "<br />");
        names->shown++;
    }
}

static void put_names(const struct view *v, struct wire_buffer *b,
                      const struct lease_session *session, bool held)
{
    struct names names = {.v = v, .b = b, .held = held};
    const uint32_t count = held ? session->held : session->waiting;
    HTML(b, "<td>");
    if (count == 0) {
        HTML(b, "\xe2\x80\x93");
    } else {
        lease_session_claims(v->source->state, session->id, /* only= */ NULL,
                             CLAIMS_CHECKED_IN_LIST, put_name, &names);
        put_rest(b, names.shown, count);
    }
    HTML(b, "</td>");
}

static void begin_list(struct view *v)
{
    struct sessions *all = v->own;
    const char *after = v->url.after;
    if (after[0] != '\0' &&
        (strlen(after) != HEX_U64_DIGITS || !hex_decode_u64(after, &all->cursor))) {
        view_refuse_argument(v);
    }
    v->needs = (struct view_needs){.master = true, .sessions = all->ids};
}

static bool take_session(void *context, uint64_t id, struct bytes label, struct bytes principal)
{
    struct view *v = context;
    struct sessions *all = v->own;
    uint32_t steps = CLAIMS_CHECKED_IN_LIST;
    if (all->claims_checked >= VIEW_STEP) {
        return false;
    }
    if (view_matches_session(v, id, label, principal) && may_see(v, id, principal, &steps)) {
        v->more = v->needs.sessions_count == VIEW_ROWS;
        if (v->more) {
            return false;
        }
        all->ids[v->needs.sessions_count++] = id;
    }
    all->claims_checked += CLAIMS_CHECKED_IN_LIST - steps;
    return true;
}

static bool search_list(struct view *v)
{
    struct sessions *all = v->own;
    all->claims_checked = 0;
    return lease_browse_sessions(v->source->state, &all->cursor, VIEW_STEP, take_session, v) &&
           !v->more;
}

static void put_list(const struct view *v, struct wire_buffer *b)
{
    const struct sessions *all = v->own;
    begin_table(b, "clients", "Session|Lease left|Holds|Awaits|");
    for (uint32_t i = 0; i < v->needs.sessions_count; i++) {
        struct lease_session session;
        if (sessions_find(v, all->ids[i], &session)) {
            HTML(b, "<tr><th scope=\"row\">");
            frame_put_session(b, v->frame, session.id, session.label);
            frame_put_principal(b, session.principal);
            HTML(b, "</th><td>");
            put_lease(b, &session, v->source->left_ms[i]);
            HTML(b, "</td>");
            put_names(v, b, &session, /* held= */ true);
            put_names(v, b, &session, /* held= */ false);
            HTML(b, "</tr>\n");
        }
    }
    end_table(b);
}

static void print_list(struct view *v, struct wire_buffer *b)
{
    const struct sessions *all = v->own;
    char id[HEX_U64_DIGITS];
    hex_encode_u64(all->cursor, id);
    const struct bytes after = bytes_of(id, sizeof id);
    HTML(b, "<h1>Sessions</h1>\n<section>\n");
    put_search_form(v, b, "Label, principal or id");
    if (v->needs.sessions_count > 0) {
        put_list(v, b);
    } else {
        wire_printf(b, "<p>No session was found%s.</p>\n", v->more ? " so far" : "");
    }
    put_pager(v, b, v->more ? &after : NULL);
    if (!v->source->is_operator) {
        HTML(b, "<p class=\"more\">Only operators see all sessions. You see your own "
                "principal's sessions, and sessions with locks that you may read.</p>\n");
    }
    put_only_this_cell(v, b, "sessions");
    HTML(b, "</section>\n");
}

const struct view_type sessions_view = {.prefix = "/sessions",
                                        .title = "Sessions",
                                        .tab = FRAME_SESSIONS,
                                        .method = OP_SESSION_LIST,
                                        .own_size = sizeof(struct sessions),
                                        .begin = begin_list,
                                        .search = search_list,
                                        .print = print_list};

/* -------------------------------------------------------------- one session */

static void put_claim(void *context, struct bytes path, const struct lease_claim *claim)
{
    struct names *names = context;
    const struct view *v = names->v;
    struct wire_buffer *b = names->b;
    struct lease_locked_node node;
    if (claim->held != names->held || names->shown == NAMES_SHOWN || !may_name(v, path) ||
        !lease_locked_node(v->source->state, path, &node)) {
        return;
    }
    if (names->shown++ == 0) {
        begin_table(b, "locks", claim->held ? "Lock|For|Waiting for it|" : "Lock|For|Held by|");
    }
    HTML(b, "<tr><th scope=\"row\">");
    frame_put_node(b, v->frame, "lock/", path);
    wire_printf(b, "%s</th><td>",
                claim->mode == LEASE_SHARED ? " <span class=\"tag\">shared</span>" : "");
    put_age(v, b, claim->since_wall_ms);
    HTML(b, "</td><td>");
    if (claim->held) {
        html_count(b, node.lock.waiting);
    } else if (node.lock.has_holder && view_may_read(v, path)) {
        locks_put_claimant(v, b, &node.lock.holder);
    }
    HTML(b, "</td></tr>\n");
}

static void put_claims(const struct view *v, struct wire_buffer *b,
                       const struct lease_session *session, bool held)
{
    struct names names = {.v = v, .b = b, .held = held};
    const uint32_t count = held ? session->held : session->waiting;
    wire_printf(b, "<section%s>\n<h2>%s</h2>\n", count == 0 ? " class=\"quiet\"" : "",
                held ? "Holds" : "Awaits");
    lease_session_claims(v->source->state, session->id, /* only= */ NULL,
                         count == 0 ? 0 : CLAIMS_CHECKED, put_claim, &names);
    if (names.shown > 0) {
        end_table(b);
    }
    if (count == 0) {
        HTML(b, "<p>no lock</p>\n");
    } else if (count > names.shown) {
        HTML(b, "<p>");
        put_rest(b, names.shown, count);
        if (held) {
            HTML(b, " <a href=\"");
            frame_put_url(b, v->frame, "locks?q=", v->name);
            HTML(b, "\">Search for its locks</a>");
        }
        HTML(b, "</p>\n");
    }
    HTML(b, "</section>\n");
}

static void put_open_node(void *context, struct bytes path)
{
    struct names *names = context;
    if (view_may_read(names->v, path)) {
        HTML(names->b, "<li>");
        frame_put_node(names->b, names->v->frame, "files/", path);
        HTML(names->b, "</li>\n");
        names->shown++;
    }
}

static void put_open_nodes(const struct view *v, struct wire_buffer *b,
                           const struct lease_session *session)
{
    struct names names = {.v = v, .b = b};
    if (session->opens > 0) {
        HTML(b, "<section>\n<h2>Keeps these ephemeral nodes open</h2>\n<ol>\n");
        lease_session_opens(v->source->state, session->id, NAMES_SHOWN, put_open_node, &names);
        HTML(b, "</ol>\n");
        put_rest(b, names.shown, session->opens);
        HTML(b, "</section>\n");
    }
}

static void begin_one(struct view *v)
{
    uint64_t *id = v->own;
    if (v->name.size != HEX_U64_DIGITS || !hex_decode_u64((const char *)v->name.data, id)) {
        view_refuse(v, 400, "This isn't the id of a session",
                    "An id has 16 hexadecimal digits in lower case. Leave out the dash and the "
                    "secret that may follow them.");
        v->name.size = 0;
    }
    v->needs = (struct view_needs){.master = true, .sessions = id, .sessions_count = 1};
}

static void print_one(struct view *v, struct wire_buffer *b)
{
    struct lease_session session;
    if (!sessions_find(v, *(const uint64_t *)v->own, &session)) {
        view_refuse(v, 404, "There is no such session",
                    "It has ended, or belongs to another cell, or you may not see it.");
        return;
    }
    HTML(b, "<h1>");
    html_name(b, session.label.size > 0 ? session.label : wire_word("Session"));
    HTML(b, "</h1>\n<section>\n<dl class=\"counts\">\n");
    begin_fact(b, "Id");
    wire_printf(b, "<code>%016" PRIx64 "</code>", session.id);
    end_fact(b);
    begin_fact(b, "Principal");
    html_name(b, session.principal);
    end_fact(b);
    begin_fact(b, "Lease left");
    put_lease(b, &session, v->source->left_ms[0]);
    end_fact(b);
    begin_fact(b, "Open for");
    put_age(v, b, session.opened_wall_ms);
    end_fact(b);
    HTML(b, "</dl>\n</section>\n");
    put_claims(v, b, &session, /* held= */ true);
    put_claims(v, b, &session, /* held= */ false);
    put_open_nodes(v, b, &session);
    begin_commands(b);
    put_end_command(v, b, "If its client hangs", session.id);
    put_command(b, "List all sessions", "sessions");
    end_commands(b);
}

const struct view_type session_view = {.prefix = "/session/",
                                       .title = "Session",
                                       .tab = FRAME_SESSIONS,
                                       .method = OP_SESSION_LIST,
                                       .own_size = sizeof(uint64_t),
                                       .begin = begin_one,
                                       .print = print_one};
