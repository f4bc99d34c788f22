/* SPDX-License-Identifier: Apache-2.0
 *
 * history.c -- /history/NAME: the changes of a node and of all nodes below it, the newest first.
 *
 * As with a watch, the visitor must be on the read list that the node had at the time of the event.
 * To see contents, it must also be on the lists that protect the name now (lease_history_guards()).
 * Unlike a watch, the page also leaves out names that the visitor may no longer see.
 */
#include "lockd/http/views/internal.h"

#include "lease/api/group_map.h"

#include <stdio.h>
#include <string.h>

enum { CHANGES_SHOWN = 25 };
enum { SHOWS_FILES, SHOWS_LOCKS };
static const char *const filters[] = {"", "locks", NULL};

struct history {
    struct lease_history_cursor cursor;
    unsigned filter;
    uint64_t revision; /* The only one to show; 0: all. */
    bool ends_step;    /* A content was printed, which takes as long as a step should. */
};

/* ------------------------------------------------------------------- events */

static bool is_about_lock(enum lease_change change)
{
    return change == LEASE_GRANTED || change == LEASE_RELEASED || change == LEASE_CONTENDED;
}

static bool may_see_contents(const struct view *v, const struct lease_event *event)
{
    const struct lease_reader *reader = &v->source->reader;
    struct lease_guards guards;
    lease_history_guards(v->source->state, event, &guards);
    for (uint32_t i = 0; i < guards.count; i++) {
        if (!reader->is_listed(reader->context, guards.acls[i])) {
            return false;
        }
    }
    return true;
}

static const char *verb_of(const struct lease_event *event)
{
    switch (event->change) {
    case LEASE_CREATED:
        return "Created";
    case LEASE_WRITTEN:
        return "Written";
    case LEASE_DELETED:
        return event->failed ? "Expired" : "Deleted";
    case LEASE_ACL_CHANGED:
        return "Access lists changed";
    case LEASE_GRANTED:
        return event->mode == LEASE_SHARED ? "Locked, shared" : "Locked";
    case LEASE_RELEASED:
        return event->failed ? "Lock lost" : "Released";
    case LEASE_CONTENDED:
        return "Began to wait";
    case LEASE_RELOCATED:
        return event->path.size > 0 ? "Moved between cells" : "New map of the group";
    }
    return "?";
}

static void put_note(struct wire_buffer *b, const char *text)
{
    wire_printf(b, "<p><small>%s</small></p>\n", text);
}

static void put_contents(const struct view *v, struct wire_buffer *b, struct lease_event event)
{
    const struct history *h = v->own;
    const bool writes = event.change != LEASE_DELETED;
    if (!may_see_contents(v, &event)) {
        put_note(b, "The present access lists hide the content from you.");
        return;
    }
    lease_history_fetch_old(v->source->state, &event);
    const bool has_both = event.change == LEASE_WRITTEN && event.has_content && event.has_old;
    const bool has_diff = has_both && content_is_text(event.old) && content_is_text(event.content);
    const struct bytes content = writes ? event.content : event.old;
    if (has_both && bytes_equal(event.old, event.content)) {
        put_note(b, "The content is the same as before.");
    } else if (has_diff) {
        diff_put(b, event.old, event.content);
    } else if (has_both) {
        put_note(b, "Binary contents have no diff, so this is the new content:");
    } else if (writes ? !event.has_content : !event.has_old) {
        put_note(b, "The history keeps no content above 4&#160;KiB.");
    } else if (event.change == LEASE_WRITTEN) {
        put_note(b, "The history lacks the content before, so this is the new content:");
    }
    if (has_diff && h->revision != 0) {
        put_note(b, "The whole new content:");
    }
    if ((!has_diff || h->revision != 0) && content.size > 0) {
        content_put_excerpt(b, content, h->revision != 0 ? 16 * LEASE_EVENT_CONTENT_MAX : 512);
    }
}

static void put_event(struct view *v, struct wire_buffer *b, const struct lease_event *event)
{
    wire_printf(b, "<li><p><span><b>%s</b> ", verb_of(event));
    if (event->path.size > v->name.size) {
        frame_put_node(b, v->frame, is_about_lock(event->change) ? "lock/" : "history/",
                       event->path);
    }
    if (is_about_lock(event->change)) {
        HTML(b, " by ");
        put_past_session(v, b, event->session);
        frame_put_principal(b, event->principal);
    } else if (event->principal.size > 0 && !event->failed && event->change != LEASE_RELOCATED) {
        HTML(b, " by ");
        html_name(b, event->principal);
    }
    if (event->change == LEASE_GRANTED) {
        wire_printf(b, " <small>token %" PRIu64 "</small>", event->token);
    } else if (event->change == LEASE_ACL_CHANGED) {
        HTML(b, " <small>read list ");
        html_name(b, event->acl_read.size > 0 ? event->acl_read : wire_word("anyone"));
        HTML(b, "</small>");
    }
    HTML(b, "</span> <small>");
    html_date(b, event->wall_ms);
    HTML(b, " UTC, <a href=\"");
    frame_put_url(b, v->frame, "history/", event->path);
    wire_printf(b, "?revision=%" PRIu64 "\">revision %" PRIu64 "</a></small></p>\n",
                event->revision, event->revision);
    if (event->change == LEASE_WRITTEN ||
        (event->kind == LEASE_FILE &&
         (event->change == LEASE_CREATED || event->change == LEASE_DELETED))) {
        put_contents(v, b, *event);
        ((struct history *)v->own)->ends_step = true;
    }
    HTML(b, "</li>\n");
}

/* ------------------------------------------------------------------- search */

/* Whether the visitor could still learn the name by listing its directory, or by reading it. */
static bool may_see_name(const struct view *v, struct bytes path)
{
    return view_may_read(v, path) || (path.size > 0 && view_may_read(v, lease_directory_of(path)));
}

static bool take_event(void *context, const struct lease_event *event)
{
    struct view *v = context;
    const struct history *h = v->own;
    const struct lease_reader *reader = &v->source->reader;
    const bool wanted = h->revision != 0
                            ? event->revision == h->revision
                            : is_about_lock(event->change) == (h->filter == SHOWS_LOCKS);
    if (!wanted || !reader->is_listed(reader->context, event->acl_read)) {
        return true;
    }
    if (!may_see_name(v, event->path)) {
        return true;
    }
    v->more = view_is_full(v, h->revision != 0 ? LEASE_TXN_MAX : CHANGES_SHOWN);
    if (v->more || h->ends_step) {
        return false;
    }
    put_event(v, &v->rows, event);
    v->rows_count++;
    return true;
}

static bool read_cursor(const char *text, struct lease_history_cursor *ret_cursor)
{
    struct bytes rest = bytes_of(text, strlen(text));
    return group_parse_number(group_cut(&rest, '.'), 10, &ret_cursor->revision) &&
           group_parse_number(group_cut(&rest, '.'), 10, &ret_cursor->part) &&
           group_parse_number(rest, 10, &ret_cursor->offset);
}

static void begin(struct view *v)
{
    struct history *h = v->own;
    h->filter = view_read_show(v, filters);
    (void)view_read_number(v, v->url.revision, &h->revision);
    h->cursor = lease_history_cursor_after(h->revision != 0 ? h->revision : UINT64_MAX);
    if (v->url.after[0] != '\0' && !read_cursor(v->url.after, &h->cursor)) {
        view_refuse_argument(v);
    }
}

static bool search(struct view *v)
{
    struct history *h = v->own;
    h->ends_step = false;
    if (!lease_browse_history(v->source->state, &h->cursor, v->name, /* below= */ true, take_event,
                              v) ||
        (h->cursor.revision < h->revision && h->cursor.offset == 0)) {
        return false;
    }
    return !v->more;
}

/* --------------------------------------------------------------------- page */

void history_put_reach(const struct view *v, struct wire_buffer *b)
{
    const struct lease_state *state = v->source->state;
    const uint64_t floor = lease_history_floor(state);
    struct lease_history_place place = lease_history_seek(state, floor);
    struct lease_event oldest;
    if (v->frame->in_group) {
        put_note(b, "When a name moves to another cell, its history stays behind.");
    }
    if (floor > 0 && lease_history_next(state, &place, &oldest)) {
        HTML(b, "<p><small>The cell's history goes back ");
        put_age(v, b, oldest.wall_ms);
        wire_printf(b, ", to revision %" PRIu64 ".</small></p>\n", oldest.revision);
    }
}

static void put_older(const struct view *v, struct wire_buffer *b)
{
    const struct history *h = v->own;
    char cursor[3 * sizeof "18446744073709551615"];
    snprintf(cursor, sizeof cursor, "%" PRIu64 ".%" PRIu64 ".%" PRIu64, h->cursor.revision,
             h->cursor.part, h->cursor.offset);
    const struct bytes after = wire_word(cursor);
    put_pager(v, b, v->more ? &after : NULL);
}

static void print(struct view *v, struct wire_buffer *b)
{
    const struct history *h = v->own;
    put_node_heading(v, b);
    HTML(b, "<section>\n<div class=\"bar\">");
    if (h->revision != 0) {
        wire_printf(b, "<h2>Revision %" PRIu64 "</h2>", h->revision);
    } else {
        HTML(b, "<h2>Newest changes</h2>");
    }
    HTML(b, "<div class=\"tabs\">");
    put_show_tab(v, b, filters[SHOWS_FILES], "Of files",
                 h->revision == 0 && h->filter == SHOWS_FILES);
    put_show_tab(v, b, filters[SHOWS_LOCKS], "Of locks",
                 h->revision == 0 && h->filter == SHOWS_LOCKS);
    HTML(b, "</div></div>\n");
    if (v->rows_count == 0) {
        wire_printf(b, "<p>%s history has no such change, or none that you may see.</p>\n",
                    v->more ? "This part of the" : "The");
    } else {
        HTML(b, "<ol class=\"changes\">\n");
        put_rows(v, b);
        HTML(b, "</ol>\n");
    }
    if (h->revision == 0) {
        put_older(v, b);
    } else if (v->more) {
        put_note(b, "This revision has more changes. The list of all changes has them.");
    }
    if (!v->more) {
        history_put_reach(v, b);
    }
    HTML(b, "</section>\n");
    begin_commands(b);
    put_node_command(b, "Print all of this history", "history -r", v->name, "");
    put_command(b, "Keep a longer history", "settings history=SIZE");
    end_commands(b);
}

const struct view_type history_view = {.prefix = "/history/",
                                       .title = "History",
                                       .tab = FRAME_FILES,
                                       .method = OP_WATCH_ADD,
                                       .names_node = true,
                                       .own_size = sizeof(struct history),
                                       .begin = begin,
                                       .search = search,
                                       .print = print};
