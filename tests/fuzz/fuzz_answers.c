/* SPDX-License-Identifier: Apache-2.0
 *
 * The client's parser for the server's lines.  It accepts a line as a reply, as a notification,
 * or not at all.  What it accepts can be printed, and parsing that gives the same again.
 * A status or overview that it accepts can be judged, and makes a well-formed page.
 *
 * Input: one byte for the request's method, then the line.
 */
#include "tests/fuzz/fuzz.h"

#include "libclient/shared/health/health.h"
#include "lockd/http/page/page.h"
#include "tests/unit/lockd/http/well_formed.h"

static struct bytes line_of(const struct wire_buffer *b)
{
    assert(!b->failed && b->size > 0 && b->data[b->size - 1] == '\n');
    return (struct bytes){.chars = b->data, .size = b->size - 1};
}

static void assert_same(struct wire_buffer *a, struct wire_buffer *b)
{
    assert(a->size == b->size && memcmp(a->data, b->data, a->size) == 0);
    wire_buffer_free(a);
    wire_buffer_free(b);
}

static void show(const struct wire_status *status, const struct wire_overview *overview)
{
    struct health health = {.count = 0};
    const struct health_answer answer = {.endpoint = "h:1", .status = status};
    health_judge_cell(&health, status->serving ? status : NULL, &answer, 1);
    assert(is_message(health.summary, sizeof health.summary));
    health_free(&health);

    struct wire_buffer page = {.data = NULL};
    page_print(&page, &(struct page){.status = status, .overview = overview, .now_ms = 1});
    wire_append(&page, "", 1);
    assert(find_malformed(page.data) == NULL);
    wire_buffer_free(&page);
}

static void read_reply(struct wire_memory *memory, enum operation method, struct bytes line)
{
    struct wire_reply reply;
    char detail[WIRE_DETAIL_MAX] = "";
    if (!wire_parse_reply(memory, method, line, &reply, detail)) {
        assert(detail[0] != 0 && memchr(detail, 0, sizeof detail) != NULL);
        return;
    }
    if (reply.error == WIRE_OK && method == OP_CELL_STATUS) {
        show(reply.status, /* overview= */ NULL);
    } else if (reply.error == WIRE_OK && method == OP_CELL_OVERVIEW) {
        show(&(struct wire_status){.serving = true}, reply.overview);
    }
    struct wire_buffer first = {.data = NULL};
    struct wire_buffer second = {.data = NULL};
    struct wire_memory other = {.root = NULL};
    wire_print_reply(&first, &reply);
    const bool parsed = wire_parse_reply(&other, method, line_of(&first), &reply, detail);
    assert(parsed);
    wire_print_reply(&second, &reply);
    assert_same(&first, &second);
    wire_memory_free(&other);
}

static void print(struct wire_buffer *b, const struct wire_notification *n)
{
    if (n->notice == WIRE_WATCH_EVENT) {
        wire_print_event_head(b, n->watch);
        wire_print_event_tail(b, &n->event);
    } else {
        wire_print_notification(b, n);
    }
}

static void read_notification(struct wire_memory *memory, struct bytes line)
{
    struct wire_notification n;
    char detail[WIRE_DETAIL_MAX] = "";
    if (!wire_parse_notification(memory, line, &n, detail)) {
        assert(detail[0] != 0 && memchr(detail, 0, sizeof detail) != NULL);
        return;
    }
    if (n.notice == WIRE_NO_NOTICE ||
        (n.notice == WIRE_WATCH_EVENT && n.event.change == WIRE_NO_CHANGE)) {
        return; /* Clients ignore unknown notifications and changes. */
    }
    struct wire_buffer first = {.data = NULL};
    struct wire_buffer second = {.data = NULL};
    struct wire_memory other = {.root = NULL};
    print(&first, &n);
    const bool parsed = wire_parse_notification(&other, line_of(&first), &n, detail);
    assert(parsed);
    print(&second, &n);
    assert_same(&first, &second);
    wire_memory_free(&other);
}

static const enum operation methods[] = {
#define METHOD(method, name, command, traits) method,
    OPERATION_MAP(METHOD)
#undef METHOD
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct wire_memory memory = {.root = NULL};
    if (size > 0) {
        const struct bytes line = bytes_of(data + 1, size - 1);
        read_reply(&memory, methods[data[0] % (sizeof methods / sizeof *methods)], line);
        read_notification(&memory, line);
    }
    wire_memory_free(&memory);
    return 0;
}
