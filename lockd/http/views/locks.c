/* SPDX-License-Identifier: Apache-2.0
 *
 * locks.c -- /locks: all locks that are held or awaited, and the elections among them.
 *
 * They come in the order in which their nodes were created.  Sorting by name would mean looking at
 * every lock for every page.
 */
#include "lockd/http/views/internal.h"

#include "lockd/core/requests/leader.h"

enum { SHOWS_ALL, SHOWS_WAITING, SHOWS_ELECTIONS };
static const char *const filters[] = {"", "waiting", "elections", NULL};

enum {
    VALUE_SHOWN = 120, /* Bytes of a leader's value. */
    MISMATCHES = 16 * 1024,
    EVENTS_IN_STEP = 4096,
};

struct locks {
    uint64_t cursor;
    unsigned filter;
    uint64_t events_read; /* In this step, to find leaders. */
    uint64_t mismatches[MISMATCHES]; /* A cache of the sessions that don't match the search. */
};

void locks_put_claimant(const struct view *v, struct wire_buffer *b,
                        const struct lease_claim *claim)
{
    if (claim->delayed) { /* Its session has ended, and has no page. */
        html_name(b, claim->label.size > 0 ? claim->label : wire_word("a session"));
    } else {
        frame_put_session(b, v->frame, claim->session, claim->label);
    }
}

void locks_put_heading(const struct view *v, struct wire_buffer *b)
{
    static const char *const tabs[][2] = {{"locks", "All"},
                                          {"locks?show=waiting", "Awaited"},
                                          {"locks?show=elections", "Elections"},
                                          {"deadlocks", "Deadlocks"}};
    const size_t count = sizeof tabs / sizeof tabs[0];
    const size_t current =
        v->type == &locks_view ? ((const struct locks *)v->own)->filter : count - 1;
    HTML(b, "<h1>Locks</h1>\n<div class=\"tabs\">");
    for (size_t i = 0; i < count; i++) {
        wire_printf(b, "<a %shref=\"", i == current ? "aria-current=\"page\" " : "");
        frame_put_url(b, v->frame, tabs[i][0], wire_word(""));
        wire_printf(b, "\">%s</a>", tabs[i][1]);
    }
    HTML(b, "</div>\n");
}

/* --------------------------------------------------------------------- rows */

static void put_holder(const struct view *v, struct wire_buffer *b, const struct lease_lock *lock)
{
    if (!lock->has_holder) {
        HTML(b, "no client");
        return;
    }
    locks_put_claimant(v, b, &lock->holder);
    wire_printf(b, " <small>%s ", lock->holder.delayed ? "failed" : "for");
    put_age(v, b, lock->holder.since_wall_ms);
    if (lock->holder.delayed) {
        HTML(b, " ago; its lock-delay runs");
    }
    if (lock->held > 1) {
        HTML(b, ", and ");
        html_count(b, lock->held - 1);
        HTML(b, " more");
    }
    HTML(b, "</small>");
}

static void put_lock(const struct view *v, struct wire_buffer *b,
                     const struct lease_locked_node *node, bool has_leader)
{
    const struct lease_lock *lock = &node->lock;
    HTML(b, "<tr><th scope=\"row\">");
    frame_put_node(b, v->frame, "lock/", bytes_of(lock->path, lock->path_size));
    if (node->places > 0) {
        wire_printf(b, " <span class=\"tag\">%" PRIu32 " of %" PRIu32 " places</span>", lock->held,
                    node->places);
    } else if (lock->has_holder && lock->holder.mode == LEASE_SHARED) {
        HTML(b, " <span class=\"tag\">shared</span>");
    } else if (has_leader) {
        const size_t size = wire_clip(node->content, VALUE_SHOWN);
        HTML(b, " <span class=\"tag\">election</span> <small>");
        html_name(b, bytes_of(node->content.data, size));
        wire_printf(b, "%s</small>", size < node->content.size ? "\xe2\x80\xa6" : "");
    }
    HTML(b, "</th><td>");
    put_holder(v, b, lock);
    HTML(b, "</td><td>");
    if (lock->waiters_count == 0) {
        HTML(b, "no client");
    } else {
        html_count(b, lock->waiting);
        wire_printf(b, " client%s <small>the first for ", lock->waiting == 1 ? "" : "s");
        put_age(v, b, lock->waiters[0].since_wall_ms);
        HTML(b, "</small>");
    }
    HTML(b, "</td></tr>\n");
}

/* ------------------------------------------------------------------- search */

static bool holder_matches(struct view *v, uint64_t id)
{
    struct locks *locks = v->own;
    uint64_t *mismatch = &locks->mismatches[id % MISMATCHES];
    struct lease_session session;
    if (id == 0 || *mismatch == id || !lease_session_get(v->source->state, id, &session)) {
        return false;
    }
    const bool matches = view_matches_session(v, id, session.label, session.principal);
    *mismatch = matches ? *mismatch : id;
    return matches;
}

static bool take_lock(void *context, const struct lease_brief_lock *lock)
{
    struct view *v = context;
    struct locks *locks = v->own;
    struct lease_locked_node node;
    if (locks->events_read > EVENTS_IN_STEP) {
        return false;
    }
    if ((locks->filter == SHOWS_WAITING && lock->waiting == 0) ||
        (locks->filter == SHOWS_ELECTIONS && !lock->changed_while_held) ||
        !(view_matches(v, lock->path) || holder_matches(v, lock->holder)) ||
        !lease_locked_node(v->source->state, lock->path, &node)) {
        return true;
    }
    const bool has_leader =
        leader_token(v->source->state, lock->path, &node.stat, &locks->events_read) != 0;
    if (locks->filter == SHOWS_ELECTIONS && !has_leader) {
        return true;
    }
    v->more = view_is_full(v, VIEW_ROWS);
    if (!v->more) {
        put_lock(v, &v->rows, &node, has_leader);
        v->rows_count++;
    }
    return !v->more;
}

static void begin(struct view *v)
{
    struct locks *locks = v->own;
    locks->filter = view_read_show(v, filters);
    (void)view_read_number(v, v->url.after, &locks->cursor);
}

static bool search(struct view *v)
{
    struct locks *locks = v->own;
    locks->events_read = 0;
    return lease_browse_locks(v->source->state, &locks->cursor, VIEW_STEP, &v->source->reader,
                              take_lock, v) &&
           !v->more;
}

static void print(struct view *v, struct wire_buffer *b)
{
    static const char *const nothing[] = {[SHOWS_ALL] = "No lock that you may read",
                                          [SHOWS_WAITING] = "No awaited lock that you may read",
                                          [SHOWS_ELECTIONS] = "No election that you may read"};
    const struct locks *locks = v->own;
    locks_put_heading(v, b);
    HTML(b, "<section>\n");
    put_search_form(v, b, "Name or holder");
    if (v->rows_count > 0) {
        begin_table(b, "locks", "Lock|Held by|Waiting|");
        put_rows(v, b);
        end_table(b);
    } else {
        wire_printf(b, "<p>%s was found%s.</p>\n", nothing[locks->filter],
                    v->more ? " so far" : "");
    }
    put_number_pager(v, b, locks->cursor);
    put_only_this_cell(v, b, "locks");
    HTML(b, "</section>\n");
}

const struct view_type locks_view = {.prefix = "/locks",
                                     .title = "Locks",
                                     .tab = FRAME_LOCKS,
                                     .method = OP_LOCK_LIST,
                                     .own_size = sizeof(struct locks),
                                     .begin = begin,
                                     .search = search,
                                     .print = print};
