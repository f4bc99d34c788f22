/* SPDX-License-Identifier: Apache-2.0
 *
 * cells.c -- asks the other cells of the group for their status and their top-level names.
 *
 * Any replica may ask, with the same identity as a master that connects to another cell.  The
 * connections are opened for the first page that needs them, and close when they are idle.
 */
#include "lockd/loop/console/internal.h"

#include <stdlib.h>
#include <string.h>

enum { NAMES_BIT = 1 }; /* In the tag of a question. */

static void on_answered(void *context, uint64_t cell, uint32_t tag, struct bytes line)
{
    const struct loop *l = context;
    struct visit *visit = console_find(l->console, tag & ~(uint32_t)NAMES_BIT);
    for (uint32_t i = 0; visit != NULL && i < visit->cells_count; i++) {
        struct cell_answers *answers = &visit->cells[i];
        if (answers->cell == cell) {
            wire_append((tag & NAMES_BIT) != 0 ? &answers->names : &answers->status, line.data,
                        line.size);
            console_answered(visit);
            return;
        }
    }
}

static uint64_t own_id(const struct loop *l)
{
    struct paxos_status status;
    paxos_status(service_paxos(l->service), l->polled_ms, &status);
    return status.cell;
}

static struct group_order names_query(uint64_t cell, const struct view_needs *needs)
{
    return (struct group_order){.step = GROUP_NAMES, .cell = cell, .names.after = needs->after};
}

static uint32_t ask_cell(struct visit *visit, const struct view_needs *needs,
                         const struct group_cell *cell)
{
    struct routes *routes = visit->console->routes;
    routes_ask(routes, cell, &(struct route_question){.tag = visit->tag, .method = OP_CELL_STATUS});
    if (!needs->names) {
        return 1;
    }
    const struct group_order query = names_query(cell->id, needs);
    uint8_t room[128 + 2 * GROUP_TOP_MAX];
    struct writer w = writer_over(room, sizeof room);
    group_order_encode(&query, &w);
    assert(!w.failed);
    routes_ask(routes, cell,
               &(struct route_question){.tag = visit->tag | NAMES_BIT,
                                        .method = OP_GROUP_QUERY,
                                        .order = bytes_of(w.data, w.size)});
    return 2;
}

uint32_t cells_ask(struct visit *visit, const struct view_needs *needs)
{
    struct console *c = visit->console;
    const struct routes_handler handler = {
        .access = loop_route_access, .answered = on_answered, .raw = true, .context = c->loop};
    const struct group_map *map = lease_group_map(service_state(c->loop->service));
    uint32_t questions = 0;
    c->routes = c->routes != NULL || map == NULL ? c->routes : routes_new(c->loop->ev, &handler);
    if (map == NULL || c->routes == NULL) {
        return 0;
    }
    for (const struct group_cell *cell = map->cells; cell < map->cells + map->cells_count; cell++) {
        if (needs->cell == 0 || needs->cell == cell->id) {
            visit->cells[visit->cells_count++].cell = cell->id;
            questions += cell->id == own_id(c->loop) ? 0 : ask_cell(visit, needs, cell);
        }
    }
    routes_flush(c->routes);
    return questions;
}

/* ------------------------------------------------------------------ answers */

/* Returns false, and may set the cell's `trouble`, if the line has no result. */
static bool parse(const struct wire_buffer *line, struct wire_memory *memory, enum operation method,
                  struct view_cell *cell, struct wire_reply *ret_reply)
{
    char detail[WIRE_DETAIL_MAX];
    if (line->size == 0 || !wire_parse_reply(memory, method, bytes_of(line->data, line->size),
                                             ret_reply, detail)) {
        return false;
    }
    if (ret_reply->error == WIRE_DENIED) {
        cell->trouble = wire_word("this replica may not ask the cell for its names; see "
                                  "\"other_cells\" in lockd.conf(5)");
    }
    return ret_reply->error == WIRE_OK;
}

static void read_status(const struct visit *visit, const struct wire_buffer *line,
                        struct wire_memory *memory, struct view_cell *cell)
{
    struct wire_reply reply;
    struct route_link link;
    uint64_t id = 0;
    if (!parse(line, memory, OP_CELL_STATUS, cell, &reply)) {
        for (uint32_t i = 0; routes_link(visit->console->routes, i, &link); i++) {
            if (link.id == cell->id && link.state == ROUTE_LOCKED_OUT) {
                cell->trouble = wire_word(link.why);
            }
        }
    } else if (!wire_hex_decode(reply.status->cell_id, &id) || id != cell->id) {
        cell->trouble = wire_word("a different cell of this name answers at its endpoints");
    } else {
        cell->status = reply.status;
        cell->console = pages_can_open(visit, reply.status->console) ? reply.status->console
                                                                     : wire_word("");
    }
}

static void read_report(struct bytes encoded, struct group_report *report, struct view_cell *cell)
{
    if (group_report_decode(encoded, report) && report->verdict == GROUP_DONE) {
        cell->report = report;
    }
}

void cells_read(const struct visit *visit, const struct view_needs *needs,
                struct cells_reading *reading)
{
    const struct loop *l = visit->console->loop;
    for (uint32_t i = 0; i < visit->cells_count; i++) {
        const struct cell_answers *answers = &visit->cells[i];
        struct view_cell *cell = &reading->cells[reading->count++];
        struct wire_reply reply;
        cell->id = answers->cell;
        if (cell->id != own_id(l)) {
            read_status(visit, &answers->status, &reading->memory[i][0], cell);
            if (parse(&answers->names, &reading->memory[i][1], OP_GROUP_QUERY, cell, &reply)) {
                read_report(reply.content, &reading->reports[i],
                            cell);
            }
        } else if (needs->names && (reading->own_names = malloc(GROUP_MESSAGE_MAX)) != NULL) {
            const struct group_order query = names_query(cell->id, needs);
            struct writer w = writer_over(reading->own_names, GROUP_MESSAGE_MAX);
            lease_group_query(service_state(l->service), cell->id, &query, &w);
            read_report(bytes_of(w.data, w.size), &reading->reports[i], cell);
        }
    }
}

void cells_free(struct cells_reading *reading)
{
    for (uint32_t i = 0; i < reading->count; i++) {
        wire_memory_free(&reading->memory[i][0]);
        wire_memory_free(&reading->memory[i][1]);
    }
    free(reading->own_names);
}
