/* SPDX-License-Identifier: Apache-2.0
 *
 * group.c -- /group: the cells of the group, which of them stores each top-level name, the moves
 * between them, and the names that cross-cell transactions have reserved.
 *
 * Each cell's master answers for its own cell, so the page looks the same at every replica of the
 * group.  The top-level names need the right to read the root directory.
 */
#include "lockd/http/views/internal.h"

#include "lease/group/group.h"
#include "libclient/shared/health/health.h"

#include <string.h>

struct group_page {
    uint8_t after[LEASE_COMPONENT_MAX];
};

static const struct view_cell *answer_of(const struct view *v, uint64_t id)
{
    static const struct view_cell none = {.id = 0};
    for (uint32_t i = 0; i < v->source->cells_count; i++) {
        if (v->source->cells[i].id == id) {
            return &v->source->cells[i];
        }
    }
    return &none;
}

static bool is_own(const struct view *v, const struct group_cell *cell)
{
    uint64_t id = 0;
    return wire_hex_decode(v->source->own->cell_id, &id) && id == cell->id;
}

static const struct wire_status *status_of(const struct view *v, const struct group_cell *cell)
{
    return is_own(v, cell) ? v->source->status : answer_of(v, cell->id)->status;
}

/* Appends `text`, as a link to a page of the cell's console if that is known. */
static void put_link(const struct view *v, struct wire_buffer *b, const struct group_cell *cell,
                     const char *view, struct bytes path, struct bytes text)
{
    const struct bytes console = answer_of(v, cell->id)->console;
    if (!is_own(v, cell) && console.size == 0) {
        html_name(b, text);
        return;
    }
    HTML(b, "<a href=\"");
    if (is_own(v, cell)) {
        frame_put_url(b, v->frame, view, path);
    } else {
        html_text(b, console);
        wire_append(b, view, strlen(view));
        html_url_text(b, path);
    }
    HTML(b, "\">");
    html_name(b, text);
    HTML(b, "</a>");
}

static void put_cell_name(const struct view *v, struct wire_buffer *b, uint64_t id)
{
    const struct group_map *map = lease_group_map(v->source->state);
    const struct group_cell *cell = map == NULL ? NULL : group_cell_by_id(map, id);
    if (cell == NULL) {
        wire_printf(b, "cell %016" PRIx64, id);
    } else {
        put_link(v, b, cell, "", bytes_of(NULL, 0), cell->name);
    }
}

static void put_onward_link(const struct view *v, struct wire_buffer *b, struct bytes console)
{
    const bool has_revision = v->url.revision[0] != '\0';
    HTML(b, "<p><a class=\"go\" href=\"");
    html_text(b, console);
    wire_printf(b, "%s", v->type->prefix + 1);
    html_url_text(b, v->name);
    if (has_revision || v->url.show[0] != '\0') {
        wire_printf(b, "?%s=", has_revision ? "revision" : "show");
        html_url_text(b, wire_word(has_revision ? v->url.revision : v->url.show));
    }
    HTML(b, "\">Open it there</a></p>\n");
}

void group_put_elsewhere(const struct view *v, struct wire_buffer *b)
{
    const struct view_cell *answer = answer_of(v, v->needs.cell);
    put_node_heading(v, b);
    HTML(b, "<section>\n<h2>This name belongs to another cell</h2>\n<p>If it exists, it is stored "
            "in ");
    put_cell_name(v, b, v->needs.cell);
    wire_printf(b, ".%s</p>\n",
                answer->status == NULL      ? " No master of that cell answers this replica."
                : answer->console.size == 0 ? " Its master has no console that you could open."
                                            : "");
    if (answer->console.size > 0) {
        put_onward_link(v, b, answer->console);
    }
    HTML(b, "</section>\n");
    begin_commands(b);
    if (answer->status == NULL) {
        put_command(b, "Check the whole group", "health --group");
    } else {
        put_node_command(b, "lockctl finds the cell by itself", "stat", v->name, "");
    }
    end_commands(b);
}

/* -------------------------------------------------------------------- cells */

static void put_count_cell(struct wire_buffer *b, bool known, uint64_t count)
{
    HTML(b, "<td>");
    if (known) {
        html_count(b, count);
    } else {
        HTML(b, "\xe2\x80\x93");
    }
    HTML(b, "</td>");
}

static void put_cell(const struct view *v, struct wire_buffer *b, const struct group_cell *cell,
                     bool is_root, const struct health *health)
{
    const struct wire_status *status = status_of(v, cell);
    const struct group_report *report = answer_of(v, cell->id)->report;
    const bool known = status != NULL && !health_is_withheld(status);
    const char *class = status == NULL || health->verdict == HEALTH_NO_MASTER ? "down"
                        : health->verdict == HEALTH_HEALTHY                   ? "healthy"
                        : health->verdict == HEALTH_WEAK                      ? "weak"
                                                                              : "neutral";
    HTML(b, "<tr><th scope=\"row\">");
    put_cell_name(v, b, cell->id);
    wire_printf(b, " <span class=\"tag %s\">%s</span> <small>%s%sweight %" PRIu32 "</small><small>",
                class, status == NULL ? "no answer" : health_word(health->verdict),
                is_own(v, cell) ? "this cell, " : "", is_root ? "root cell, " : "", cell->weight);
    for (struct bytes rest = cell->endpoints; rest.size > 0;) {
        html_text(b, group_cut(&rest, ','));
        wire_printf(b, "%s", rest.size > 0 ? ", " : "");
    }
    HTML(b, "</small></th>");
    put_count_cell(b, report != NULL, report != NULL ? report->names_count : 0);
    put_count_cell(b, known, known ? status->nodes : 0);
    put_count_cell(b, known, known ? status->locks_held : 0);
    HTML(b, "</tr>\n");
}

static void put_findings(const struct view *v, struct wire_buffer *b, const struct group_cell *cell,
                         const struct health *health)
{
    const struct view_cell *answer = answer_of(v, cell->id);
    const bool silent = status_of(v, cell) == NULL;
    if (health->count == 0 && answer->trouble.size == 0 && !silent) {
        return;
    }
    HTML(b, "<section class=\"findings\">\n<h2>Cell ");
    html_name(b, cell->name);
    HTML(b, "</h2>\n<ul>\n");
    if (answer->trouble.size > 0) {
        HTML(b, "<li>");
        html_advice(b, answer->trouble);
        HTML(b, "</li>\n");
    } else if (silent) {
        HTML(b, "<li>no master of this cell answers; to see what its replicas report: "
                "<code>lockctl health --group</code></li>\n");
    }
    for (uint32_t i = 0; i < health->count && i < PAGE_ROWS_MAX; i++) {
        page_put_finding(b, &health->findings[i]);
    }
    HTML(b, "</ul>\n</section>\n");
}

static void put_cells(const struct view *v, struct wire_buffer *b, const struct group_map *map)
{
    struct wire_buffer findings = {.data = NULL};
    struct wire_buffer rows = {.data = NULL};
    uint32_t silent = 0, weak = 0;
    for (uint32_t i = 0; i < map->cells_count; i++) {
        const struct wire_status *status = status_of(v, &map->cells[i]);
        struct health health = {.count = 0};
        if (status != NULL) {
            health_judge_replica(&health, status);
        }
        silent += status == NULL;
        weak += status != NULL && health.verdict != HEALTH_HEALTHY;
        put_cell(v, &rows, &map->cells[i], /* is_root= */ i == 0, &health);
        put_findings(v, &findings, &map->cells[i], &health);
        health_free(&health);
    }
    wire_printf(b, "<p class=\"verdict %s</p>\n<section>\n<h2>Cells</h2>\n",
                silent > 0 ? "down\">Not all cells answer. This page lacks their names, moves and "
                             "reservations."
                : weak > 0 ? "weak\">All cells answer, but not all are healthy."
                           : "healthy\">All cells are healthy.");
    begin_table(b, "cells", "Cell|Top-level names|Files and directories|Locks held|");
    wire_append(b, rows.data, rows.size);
    end_table(b);
    HTML(b, "</section>\n");
    wire_append(b, findings.data, findings.size);
    b->failed |= rows.failed || findings.failed;
    wire_buffer_free(&rows);
    wire_buffer_free(&findings);
}

/* --------------------------------------------------- moves and reservations */

/* `name` is empty for moves that are only announced, because cells report just their `count`. */
static void put_move(struct view *v, struct bytes name, uint32_t count, uint64_t from, uint64_t to,
                     const char *phase)
{
    struct wire_buffer *b = &v->rows;
    HTML(b, "<tr><th scope=\"row\">");
    if (name.size > 0 && view_may_read(v, bytes_of("", 0))) {
        frame_put_node(b, v->frame, "files/", name);
    } else {
        wire_printf(b, "<small>%" PRIu32 " name%s</small>", count, count == 1 ? "" : "s");
    }
    HTML(b, "</th><td>");
    put_cell_name(v, b, from);
    HTML(b, " to ");
    put_cell_name(v, b, to);
    wire_printf(b, "</td><td>%s</td></tr>\n", phase);
    v->rows_count++;
}

static void put_moves(struct view *v, struct wire_buffer *b)
{
    for (uint32_t i = 0; i < v->source->cells_count; i++) {
        const struct group_report *r = v->source->cells[i].report;
        if (r != NULL && r->outgoing.phase != GROUP_IDLE) {
            put_move(v, r->outgoing.name, 1, r->cell, r->outgoing.peer,
                     r->outgoing.phase == GROUP_PENDING ? "frozen: its writes are paused"
                                                        : "given to the new cell");
        } else if (r != NULL && r->announced_count > 0) {
            put_move(v, bytes_of(NULL, 0), r->announced_count, r->cell, r->announced_to,
                     "announced: waits until the holders have sessions in the new cell");
        }
        if (r != NULL && r->incoming.phase != GROUP_IDLE) {
            put_move(v, r->incoming.name, 1, r->incoming.peer, r->cell,
                     r->incoming.phase == GROUP_PENDING ? "being received" : "received");
        }
    }
    if (v->rows_count == 0) {
        HTML(b, "<section class=\"quiet\">\n<h2>Moves</h2>\n<p>none</p>\n</section>\n");
        return;
    }
    HTML(b, "<section>\n<h2>Moves</h2>\n");
    begin_table(b, "locks", "Name|Between|Phase|");
    put_rows(v, b);
    end_table(b);
    HTML(b, "<dl class=\"commands\">");
    put_command(b, "If a move stays in its phase, finish it", "group move");
    end_commands(b);
}

/* Another cell's names are protected by lists that this cell doesn't know. */
static void put_reservations(const struct view *v, struct wire_buffer *b,
                             const struct group_map *map)
{
    const size_t before = b->size;
    page_put_reservations(b, &(struct page){.frame = *v->frame,
                                            .status = v->source->status,
                                            .overview = v->source->overview,
                                            .now_ms = v->source->now_ms});
    for (const struct group_cell *cell = map->cells; cell < map->cells + map->cells_count; cell++) {
        const struct wire_status *status = status_of(v, cell);
        if (!is_own(v, cell) && status != NULL && status->reservations > 0) {
            HTML(b, "<section>\n<p>Cross-cell transactions with reserved names in ");
            put_cell_name(v, b, cell->id);
            wire_printf(b, ": %" PRIu64 ". The oldest began ", status->reservations);
            html_duration(b, status->reserved_ms);
            HTML(b, " ago.</p>\n</section>\n");
        }
    }
    if (b->size == before) {
        HTML(b, "<section class=\"quiet\">\n<h2>Reserved by cross-cell transactions</h2>\n"
                "<p>none</p>\n</section>\n");
    }
}

/* ---------------------------------------------------------------- placement */

/* Returns the first of all cells' remaining names, and removes it; empty: none is left. */
static struct bytes next_name(const struct view *v, struct bytes rests[GROUP_CELLS_MAX],
                              uint64_t *ret_cell)
{
    struct bytes first = bytes_of(NULL, 0);
    uint32_t owner = 0;
    for (uint32_t i = 0; i < v->source->cells_count; i++) {
        struct bytes rest = rests[i];
        const struct bytes name = group_cut(&rest, '\n');
        if (name.size > 0 && (first.size == 0 || bytes_compare(name, first) < 0)) {
            first = name;
            owner = i;
        }
    }
    if (first.size > 0) {
        (void)group_cut(&rests[owner], '\n');
        *ret_cell = v->source->cells[owner].id;
    }
    const bool matches = first.size >= v->typed.size && first.size > 0 &&
                         memcmp(first.data, v->typed.chars, v->typed.size) == 0;
    return matches ? first : bytes_of(NULL, 0);
}

static void put_name(const struct view *v, struct wire_buffer *b, const struct group_map *map,
                     struct bytes name, const struct group_cell *cell)
{
    const struct group_cell *planned = group_default_cell(map, name);
    HTML(b, "<tr><th scope=\"row\">");
    put_link(v, b, cell, "files/", name, name);
    HTML(b, "</th><td>");
    put_cell_name(v, b, cell->id);
    wire_printf(b, "</td><td>%s", group_find_pin(map, name) != NULL ? "pinned" : "hashed");
    if (planned == cell) {
        HTML(b, " there");
    } else {
        HTML(b, " to ");
        put_cell_name(v, b, planned->id);
    }
    HTML(b, "</td></tr>\n");
}

static void put_placement(const struct view *v, struct wire_buffer *b, const struct group_map *map)
{
    struct bytes rests[GROUP_CELLS_MAX] = {{.size = 0}}, last = bytes_of(NULL, 0);
    uint32_t answered = 0, shown = 0;
    uint64_t id = 0;
    for (uint32_t i = 0; i < v->source->cells_count; i++) {
        const struct group_report *report = v->source->cells[i].report;
        rests[i] = report != NULL ? report->names : bytes_of(NULL, 0);
        answered += report != NULL;
    }
    put_search_form(v, b, "Start of a name");
    begin_table(b, "placement", "Name|Stored in|By the map|");
    struct bytes name = next_name(v, rests, &id);
    for (; name.size > 0 && shown < VIEW_ROWS; name = next_name(v, rests, &id), shown++) {
        const struct group_cell *cell = group_cell_by_id(map, id);
        if (cell != NULL) {
            put_name(v, b, map, name, cell);
        }
        last = name;
    }
    end_table(b);
    const struct bytes after = last;
    put_pager(v, b, name.size > 0 ? &after : NULL);
    if (answered < map->cells_count) {
        HTML(b,
             "<p class=\"alert\">The names of the cells that haven't answered are missing.</p>\n");
    }
}

/* --------------------------------------------------------------------- view */

static void begin(struct view *v)
{
    struct group_page *page = v->own;
    const struct bytes after = view_list_after(v, page->after);
    v->needs = (struct view_needs){
        .master = true, .overview = true, .cells = true, .names = true, .after = after};
}

static void print(struct view *v, struct wire_buffer *b)
{
    const struct group_map *map = lease_group_map(v->source->state);
    if (map == NULL) {
        view_refuse(v, 404, "This cell is in no group",
                    "It stores all its names itself. <code>lockctl group create NAME</code> "
                    "begins a group.");
        return;
    }
    HTML(b, "<h1>Group ");
    html_name(b, map->name);
    wire_printf(b, " <small>map %" PRIu64 "</small></h1>\n", map->epoch);
    put_cells(v, b, map);
    put_moves(v, b);
    put_reservations(v, b, map);
    HTML(b, "<section>\n<h2>Placement</h2>\n");
    if (view_may_read(v, bytes_of("", 0))) {
        put_placement(v, b, map);
    } else {
        HTML(b, "<p>You may not read the root directory, which has these names.</p>\n");
    }
    HTML(b, "</section>\n");
    begin_commands(b);
    put_command(b, "Check the whole group", "health --group");
    put_command(b, "Move a top-level name to another cell", "group move NAME CELL");
    end_commands(b);
}

const struct view_type group_view = {.prefix = "/group",
                                     .title = "Group",
                                     .tab = FRAME_GROUP,
                                     .method = OP_GROUP_QUERY,
                                     .own_size = sizeof(struct group_page),
                                     .begin = begin,
                                     .print = print};
