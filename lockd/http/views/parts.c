/* SPDX-License-Identifier: Apache-2.0
 *
 * parts.c -- the pieces of HTML that several views have.
 */
#include "lockd/http/views/internal.h"

#include "lease/api/group_map.h"

#include <stdio.h>
#include <string.h>

/* --------------------------------------------------------------- navigation */

static void put_breadcrumbs(const struct view *v, struct wire_buffer *b)
{
    const struct wire_status *own = v->source->own;
    struct bytes rest = v->name;
    struct bytes part = own->group.size > 0 ? own->group : own->cell;
    size_t through = 0;
    HTML(b, "<h1>");
    while (rest.size > 0) {
        frame_begin_link(b, v->frame, "files/", bytes_of(v->name.data, through));
        HTML(b, "<bdi>");
        html_name_text(b, part);
        HTML(b, "</bdi></a><span>/</span>");
        part = group_cut(&rest, '/');
        through = (size_t)(part.chars - (const char *)v->name.data) + part.size;
    }
    HTML(b, "<bdi>");
    html_name_text(b, part);
    HTML(b, "</bdi></h1>\n");
}

void put_node_heading(const struct view *v, struct wire_buffer *b)
{
    static const struct {
        const struct view_type *type;
        const char *title;
    } tabs[] = {{&files_view, "Content"}, {&history_view, "History"}, {&lock_view, "Lock"}};
    put_breadcrumbs(v, b);
    HTML(b, "<div class=\"tabs\">");
    for (size_t i = 0; i < sizeof tabs / sizeof tabs[0]; i++) {
        wire_printf(b, "<a %shref=\"", tabs[i].type == v->type ? "aria-current=\"page\" " : "");
        frame_put_url(b, v->frame, tabs[i].type->prefix + 1, v->name);
        wire_printf(b, "\">%s</a>", tabs[i].title);
    }
    HTML(b, "</div>\n");
}

/* Appends the URL of this page with these arguments, of which any may be empty. */
static void put_own_url(const struct view *v, struct wire_buffer *b, const char *show,
                        struct bytes after)
{
    const struct {
        const char *name;
        struct bytes value;
    } arguments[] = {{"show", wire_word(show)}, {"q", v->typed}, {"after", after}};
    const char *separator = "?";
    frame_put_url(b, v->frame, v->type->prefix + 1, v->name);
    for (size_t i = 0; i < sizeof arguments / sizeof arguments[0]; i++) {
        if (arguments[i].value.size > 0) {
            wire_printf(b, "%s%s=", separator, arguments[i].name);
            html_url_text(b, arguments[i].value);
            separator = "&amp;";
        }
    }
}

void put_show_tab(const struct view *v, struct wire_buffer *b, const char *show, const char *title,
                  bool current)
{
    wire_printf(b, "<a %shref=\"", current ? "aria-current=\"true\" " : "");
    put_own_url(v, b, show, wire_word(""));
    wire_printf(b, "\">%s</a>", title);
}

void put_search_form(const struct view *v, struct wire_buffer *b, const char *label)
{
    HTML(b, "<form role=\"search\">");
    if (v->url.show[0] != '\0') {
        HTML(b, "<input type=\"hidden\" name=\"show\" value=\"");
        html_text(b, wire_word(v->url.show));
        HTML(b, "\" />");
    }
    wire_printf(b,
                "<input type=\"search\" name=\"q\" aria-label=\"%s\" placeholder=\"%s\" "
                "autocapitalize=\"none\" spellcheck=\"false\" value=\"",
                label, label);
    html_text(b, v->typed);
    HTML(b, "\" /><button>Search</button></form>\n");
}

void put_pager(const struct view *v, struct wire_buffer *b, const struct bytes *after)
{
    if (after == NULL && v->url.after[0] == '\0') {
        return;
    }
    HTML(b, "<p class=\"pager\">");
    if (v->url.after[0] != '\0') {
        put_show_tab(v, b, v->url.show, "First page", /* current= */ false);
    }
    if (after != NULL) {
        HTML(b, "<a rel=\"next\" href=\"");
        put_own_url(v, b, v->url.show, *after);
        wire_printf(b, "\">%s</a>", v->is_cut ? "Search further" : "Next page");
    }
    HTML(b, "</p>\n");
}

void put_number_pager(const struct view *v, struct wire_buffer *b, uint64_t after)
{
    char number[sizeof "18446744073709551615"];
    snprintf(number, sizeof number, "%" PRIu64, after);
    const struct bytes text = wire_word(number);
    put_pager(v, b, v->more ? &text : NULL);
}

void put_only_this_cell(const struct view *v, struct wire_buffer *b, const char *things)
{
    if (v->frame->in_group) {
        wire_printf(b, "<p class=\"more\">These are the %s in the cell ", things);
        html_name(b, v->source->own->cell);
        HTML(b, ". See also the ");
        frame_begin_link(b, v->frame, "group", wire_word(""));
        HTML(b, "other cells of the group</a>.</p>\n");
    }
}

/* --------------------------------------------------------- tables and facts */

void begin_table(struct wire_buffer *b, const char *class, const char *columns)
{
    wire_printf(b, "<table class=\"%s\">\n<thead><tr>", class);
    for (const char *end; (end = strchr(columns, '|')) != NULL; columns = end + 1) {
        wire_printf(b, "<th scope=\"col\">%.*s</th>", (int)(end - columns), columns);
    }
    HTML(b, "</tr></thead>\n<tbody>\n");
}

void end_table(struct wire_buffer *b)
{
    HTML(b, "</tbody>\n</table>\n");
}

void put_rows(const struct view *v, struct wire_buffer *b)
{
    wire_append(b, v->rows.data, v->rows.size);
    b->failed |= v->rows.failed;
}

void begin_fact(struct wire_buffer *b, const char *name)
{
    wire_printf(b, "<div><dt>%s</dt><dd>", name);
}

void end_fact(struct wire_buffer *b)
{
    HTML(b, "</dd></div>\n");
}

void put_count_fact(struct wire_buffer *b, const char *name, uint64_t count)
{
    begin_fact(b, name);
    html_count(b, count);
    end_fact(b);
}

void put_number_fact(struct wire_buffer *b, const char *name, uint64_t number)
{
    begin_fact(b, name);
    wire_put_number(b, number);
    end_fact(b);
}

void put_age(const struct view *v, struct wire_buffer *b, uint64_t wall_ms)
{
    const uint64_t now_ms = v->source->now_ms;
    html_since(b, now_ms, now_ms > wall_ms ? now_ms - wall_ms : 0);
}

void put_past_session(const struct view *v, struct wire_buffer *b, uint64_t session)
{
    struct lease_session found;
    if (sessions_find(v, session, &found)) {
        frame_put_session(b, v->frame, session, found.label);
    } else {
        wire_printf(b, "session %016" PRIx64, session);
    }
}

/* ----------------------------------------------------------------- commands */

void begin_commands(struct wire_buffer *b)
{
    HTML(b, "<section>\n<h2>Commands</h2>\n<dl class=\"commands\">\n");
}

static void begin_command(struct wire_buffer *b, const char *purpose, const char *before)
{
    wire_printf(b, "<dt>%s</dt><dd><code class=\"command\">lockctl %s", purpose, before);
}

void put_command(struct wire_buffer *b, const char *purpose, const char *command)
{
    begin_command(b, purpose, command);
    HTML(b, "</code></dd>\n");
}

void put_node_command(struct wire_buffer *b, const char *purpose, const char *before,
                      struct bytes path, const char *after)
{
    begin_command(b, purpose, before);
    if (path.size == 0) {
        HTML(b, " /");
    } else {
        /* lockctl must not take the name for an option. */
        wire_printf(b, " %s", path.data[0] == '-' ? "/ls/local/" : "");
        html_shell_word(b, path);
    }
    wire_printf(b, "%s</code></dd>\n", after);
}

void put_end_command(const struct view *v, struct wire_buffer *b, const char *when,
                     uint64_t session)
{
    struct lease_session found;
    if (lease_session_get(v->source->state, session, &found) && !found.ending) {
        wire_printf(b, "<dt>%s, end ", when);
        put_past_session(v, b, session);
        wire_printf(b,
                    ", which loses all its locks</dt><dd><code class=\"command\">lockctl sessions "
                    "end %016" PRIx64 "</code></dd>\n",
                    session);
    }
}

void end_commands(struct wire_buffer *b)
{
    HTML(b, "</dl>\n</section>\n");
}
