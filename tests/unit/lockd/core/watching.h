/* SPDX-License-Identifier: Apache-2.0
 *
 * watching.h -- clients that watch a cell in memory, and the events that they received.
 */
#ifndef TESTS_UNIT_LOCKD_CORE_WATCHING_H
#define TESTS_UNIT_LOCKD_CORE_WATCHING_H

#include "tests/unit/lockd/core/requests.h"

#define W(NAME) "/ls/test/" NAME

enum { RECEIVED_MAX = 1 << 17 };

/* An event with copies of what it borrowed, and the number of its output. */
struct received_event {
    struct service_event event;
    enum lease_change change;
    uint64_t instance;
    uint32_t output;
    char path[48];
    char content[16];
    char old[16];
};

struct watching {
    struct cell *cell;
    struct received_event *received;
    uint32_t count;
    uint32_t read; /* How many of them expect() has compared. */
    uint32_t outputs;
    uint64_t base; /* Revisions are printed relative to this one. */
};

static void print_bytes(char *to, size_t size, bool there, struct bytes from)
{
    snprintf(to, size, "%.*s", there ? (int)from.size : 0, (const char *)from.data);
}

static inline void record_events(void *context, uint32_t index,
                                 const struct service_output *output)
{
    struct watching *w = context;
    (void)index;
    w->outputs++;
    for (uint32_t i = 0; i < output->events_count; i++) {
        assert_true(w->count < RECEIVED_MAX);
        struct received_event *received = &w->received[w->count++];
        *received = (struct received_event){.event = output->events[i], .output = w->outputs};
        const struct lease_event *change = output->events[i].change;
        assert_int_equal(change != NULL, output->events[i].kind == SERVICE_EVENT_CHANGE);
        if (change != NULL) {
            assert_int_equal(change->revision, received->event.revision);
            received->change = change->change;
            received->instance = change->instance;
            print_bytes(received->path, sizeof received->path, true, change->path);
            print_bytes(received->content, sizeof received->content,
                        received->event.content && change->has_content, change->content);
            print_bytes(received->old, sizeof received->old,
                        received->event.old && change->has_old, change->old);
        }
    }
}

static inline struct watching *watching_new(struct cell *cell)
{
    struct watching *w = calloc(1, sizeof *w);
    assert_non_null(w);
    w->cell = cell;
    w->received = calloc(RECEIVED_MAX, sizeof *w->received);
    assert_non_null(w->received);
    cell->look = record_events;
    cell->look_context = w;
    return w;
}

static inline void watching_free(struct watching *w)
{
    cell_free(w->cell);
    free(w->received);
    free(w);
}

static inline uint64_t revision_of(const struct watching *w, uint32_t index)
{
    return status_of(w->cell, index).position.revision;
}

static inline const char *change_text(enum lease_change change)
{
    static const char *const texts[] = {"",    "created", "written",  "deleted",
                                        "acl", "granted", "released", "contended"};
    return texts[change];
}

/* Prints "watch+revision change path".  Then follow " x" with the number of coalesced
 * changes, " =" with the content, and " <" with the old content. */
static inline size_t print_event(const struct watching *w,
                                 const struct received_event *received, char *text, size_t size)
{
    const struct service_event *e = &received->event;
    const int watch = (int)e->watch;
    const int revision = (int)(e->revision - w->base);
    switch (e->kind) {
    case SERVICE_EVENT_GAP:
        return (size_t)snprintf(text, size, "%d+%d gap", watch, revision);
    case SERVICE_EVENT_MOVED:
        return (size_t)snprintf(text, size, "%d+%d moved", watch, revision);
    case SERVICE_EVENT_PROGRESS:
        return (size_t)snprintf(text, size, "+%d progress", revision);
    case SERVICE_EVENT_END:
        return (size_t)snprintf(text, size, "end %d", (int)e->master);
    case SERVICE_EVENT_INVALIDATE:
        return (size_t)snprintf(text, size, "invalidate %d", (int)e->number);
    case SERVICE_EVENT_CHANGE:
        break;
    }
    int used = snprintf(text, size, "%d+%d %s %s", watch, revision,
                        change_text(received->change), received->path);
    if (e->count > 1) {
        used += snprintf(text + used, size - (size_t)used, " x%d from +%d", (int)e->count,
                         (int)(e->first_revision - w->base));
    }
    if (e->content) {
        used += snprintf(text + used, size - (size_t)used, " =%s", received->content);
    }
    if (e->old) {
        used += snprintf(text + used, size - (size_t)used, " <%s", received->old);
    }
    return (size_t)used;
}

/* Compares all events since the last call, joined by ", ". */
static inline void expect(struct watching *w, const char *expected)
{
    char text[4096] = "";
    size_t used = 0;
    for (; w->read < w->count; w->read++) {
        assert_true(used + 200 < sizeof text);
        used += (size_t)snprintf(text + used, sizeof text - used, used == 0 ? "" : ", ");
        used += print_event(w, &w->received[w->read], text + used, sizeof text - used);
    }
    assert_string_equal(text, expected);
}

static inline struct wire_watch watch_of(uint64_t watch, const char *name,
                                         enum wire_scope scope, uint32_t watched)
{
    return (struct wire_watch){
        .watch = watch,
        .name = bytes_of(name, strlen(name)),
        .scope = scope,
        .watched = watched,
        .from = LEASE_ANY,
        .if_instance = LEASE_ANY,
    };
}

static inline void submit_watches(struct watching *w, uint32_t index, uint64_t client,
                                  uint64_t tag, const struct wire_watch *watches,
                                  uint32_t count)
{
    struct wire_request request = request_of(OP_WATCH_ADD, tag, 0);
    request.caller.client = client;
    request.watches = watches;
    request.watches_count = count;
    submit(w->cell, index, &request);
}

static inline void set_one(struct watching *w, uint32_t index, uint64_t client, uint64_t tag,
                           const struct wire_watch *watch)
{
    submit_watches(w, index, client, tag, watch, 1);
    settle(w->cell);
    assert_int_equal(outcome_of(w->cell, tag), SERVICE_DONE);
}

static inline void remove_watch(struct watching *w, uint32_t index, uint64_t client,
                                uint64_t tag, uint64_t watch)
{
    struct wire_request request = request_of(OP_WATCH_REMOVE, tag, 0);
    request.caller.client = client;
    request.removed_watches = &watch;
    request.unwatch_count = 1;
    submit(w->cell, index, &request);
}

/* Writes as client 9, which has no watches unless a test sets some. */
static inline void put(struct watching *w, uint32_t index, uint64_t tag, const char *name,
                       const char *content)
{
    ask(w->cell, index, OP_NODE_PUT, 9, tag, name, content);
    settle(w->cell);
    assert_int_equal(outcome_of(w->cell, tag), SERVICE_DONE);
}

/* Makes `puts` revisions of `files` files, in few slots. */
static inline void put_many(struct watching *w, uint32_t index, uint32_t puts, uint32_t files)
{
    for (uint32_t i = 0; i < puts; i++) {
        char name[32];
        snprintf(name, sizeof name, "/ls/test/%u", i % files);
        ask(w->cell, index, OP_NODE_PUT, 9, 1000000 + i, name, "");
        if (i % 500 == 499 || i + 1 == puts) {
            settle(w->cell);
            w->cell->answers_count = 0;
        }
    }
}

static inline struct watching *start(uint32_t *ret_index)
{
    struct cell *cell = cell_start(1);
    *ret_index = await_master(cell);
    return watching_new(cell);
}

#endif
