/* SPDX-License-Identifier: Apache-2.0
 *
 * cells.h -- runs an entry engine and its subengines against three cells that answer
 * automatically.
 *
 * The cells answer cell.status and reads of the map.  All other requests go to the test's
 * function, which changes a prepared reply.
 */
#ifndef TESTS_UNIT_LIBCLIENT_GROUP_CELLS_H
#define TESTS_UNIT_LIBCLIENT_GROUP_CELLS_H

#include "lease/api/group_map.h"
#include "tests/unit/libclient/engine/support.h"

enum { EAST, WEST, NORTH, CELLS };

#define CELLS_TEXT                                                                             \
    "cell east 1 1 east:1\n"                                                                   \
    "cell west 2 0 west:1\n"                                                                   \
    "cell north 3 0 north:1\n"

struct cells;
typedef void cells_serve(struct cells *g, int cell, const struct wire_request *r,
                         struct wire_reply *reply);

struct fake_cell {
    bool down;
    uint64_t revision;
    struct engine *engine; /* The engine connected to this cell, or NULL. */
    uint64_t link;
    struct wire_buffer out; /* The bytes to send to the client. */
};

struct cells {
    struct engine *entry_engine; /* Configured with EAST's endpoint. */
    uint64_t now_ms;
    const char *map;
    uint64_t epoch;
    struct fake_cell cells[CELLS];
    cells_serve *serve;
    struct wire_memory memory;
};

static const char *const cell_names[CELLS] = {"east", "west", "north"};

static inline struct bytes text_from(const char *text)
{
    return (struct bytes){.chars = text, .size = strlen(text)};
}

static inline bool text_ends_with(struct bytes text, const char *end)
{
    const size_t size = strlen(end);
    return text.size >= size && memcmp(text.chars + text.size - size, end, size) == 0;
}

static inline void cells_begin(struct cells *g, const char *map, cells_serve *serve)
{
    const struct engine_config config = {
        .endpoints = "east:1", .label = "test", .drift_ppm = 10000, .connect_ms = 1000};
    *g = (struct cells){.now_ms = 1000000, .map = map, .epoch = 1, .serve = serve};
    assert_int_equal(engine_new(&config, &g->entry_engine), LOCKD_OK);
}

static inline void cells_end(struct cells *g)
{
    engine_free(g->entry_engine);
    wire_memory_free(&g->memory);
    for (int i = 0; i < CELLS; i++) {
        wire_buffer_free(&g->cells[i].out);
    }
}

static inline void cells_send_event(struct cells *g, int cell, uint64_t watch,
                                    struct wire_event event)
{
    wire_print_event_head(&g->cells[cell].out, watch);
    wire_print_event_tail(&g->cells[cell].out, &event);
}

static inline void cells_answer(struct cells *g, int cell, const struct wire_request *r)
{
    static const char *const ids[CELLS] = {"0000000000000001", "0000000000000002",
                                           "0000000000000003"};
    const struct wire_status status = {.cell = text_from(cell_names[cell]),
                                       .cell_id = text_from(ids[cell]),
                                       .role = text_from("master"),
                                       .serving = true,
                                       .epoch = 65537,
                                       .group = text_from("prod"),
                                       .group_epoch = g->epoch};
    struct wire_reply reply = {.id = r->id,
                               .method = r->method,
                               .has_position = true,
                               .epoch = 65537,
                               .revision = g->cells[cell].revision,
                               .status = &status,
                               .stat = {.kind = LEASE_FILE, .instance = 7},
                               .group_epoch = g->epoch};
    reply.has_stat = r->method == OP_NODE_GET || r->method == OP_NODE_STAT;
    if (text_ends_with(r->name, "/" GROUP_FILE)) {
        reply.has_content = true;
        reply.content = text_from(g->map);
    } else if (r->method != OP_CELL_STATUS) {
        g->serve(g, cell, r, &reply);
    }
    wire_print_reply(&g->cells[cell].out, &reply);
}

static inline void cells_read(struct cells *g, int cell, struct bytes output)
{
    for (const char *at = output.chars, *end = at + output.size; at < end;) {
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        struct wire_request r;
        struct wire_refusal refusal;
        if (!wire_parse_request(&g->memory,
                                (struct bytes){.chars = at, .size = (size_t)(newline - at)}, &r,
                                &refusal)) {
            fail_msg("%s", refusal.detail);
        }
        cells_answer(g, cell, &r);
        at = newline + 1;
    }
}

/* Carries out the engine's next request.  Returns false if it has none. */
static inline bool cells_drive(struct cells *g, struct engine *e)
{
    const struct engine_request request = *engine_request(e);
    const int index = request.address[0] == 'e'   ? EAST
                      : request.address[0] == 'w' ? WEST
                                                  : NORTH;
    struct fake_cell *cell = &g->cells[index];
    if (request.wake_at_ms <= g->now_ms) {
        engine_tick(e, g->now_ms);
    } else if (request.link == 0) {
        return false;
    } else if (cell->down) {
        engine_lost(e, g->now_ms, request.link, "Connection refused");
    } else if (cell->engine != e || cell->link != request.link) {
        cell->engine = e;
        cell->link = request.link;
        cell->out.size = 0;
        engine_connected(e, g->now_ms, request.link);
    } else if (request.output.size > 0) {
        cells_read(g, index, request.output);
        engine_sent(e, g->now_ms, request.link, request.output.size);
    } else if (cell->out.size > 0) {
        engine_received(e, g->now_ms, request.link, cell->out.data, cell->out.size);
        cell->out.size = 0;
    } else {
        return false;
    }
    return true;
}

/* Lets time pass, and calls the callbacks. */
static inline void cells_run(struct cells *g, uint64_t ms)
{
    for (const uint64_t until_ms = g->now_ms + ms; g->now_ms < until_ms;) {
        bool busy = cells_drive(g, g->entry_engine);
        for (uint32_t i = 0; i < engine_subengines_count(g->entry_engine); i++) {
            busy |= cells_drive(g, engine_subengine(g->entry_engine, i));
        }
        deliver(&(struct world){.engine = g->entry_engine});
        g->now_ms += busy ? 0 : 5;
    }
}

#endif
