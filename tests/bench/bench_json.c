/* SPDX-License-Identifier: Apache-2.0
 *
 * bench_json.c -- parsing and printing the client protocol.
 *
 * The daemon parses a request twice: once in the plain form that clients send, which has a
 * parser of its own, and once with an escape, which needs jansson.  It prints an event and a
 * reply, and the client parses the reply.
 */
#include "tests/bench/bench.h"

#include <jansson.h>

#include "libclient/shared/wire/wire.h"

enum { CONTENT = 256 };

#define LITERAL(text) ((struct bytes){.chars = (text), .size = sizeof(text) - 1})

#define TEXT_64 "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define TEXT_255                                                                               \
    TEXT_64 TEXT_64 TEXT_64 "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcde"
#define PUT(last)                                                                              \
    "{\"jsonrpc\":\"2.0\",\"id\":1234,\"method\":\"node.put\",\"params\":{\"name\":"           \
    "\"/ls/local/service/web/config\",\"content\":\"" TEXT_255 last "\"}}"

struct text {
    struct bytes line;
    struct wire_memory memory;
    struct wire_buffer out;
    const struct wire_reply *reply;
    const struct wire_event *event;
};

static void read_request(void *context)
{
    struct text *t = context;
    struct wire_request request;
    struct wire_refusal refusal;
    const bool parsed = wire_parse_request(&t->memory, t->line, &request, &refusal);
    assert(parsed && request.method == OP_NODE_PUT && request.content.size == CONTENT);
}

static void print_reply(void *context)
{
    struct text *t = context;
    t->out.size = 0;
    wire_print_reply(&t->out, t->reply);
    assert(!t->out.failed);
}

static void read_reply(void *context)
{
    struct text *t = context;
    struct wire_reply reply;
    char detail[WIRE_DETAIL_MAX];
    const bool parsed = wire_parse_reply(&t->memory, OP_NODE_GET, t->line, &reply, detail);
    assert(parsed && reply.error == WIRE_OK && reply.content.size == CONTENT);
}

static void print_event(void *context)
{
    struct text *t = context;
    t->out.size = 0;
    wire_print_event_head(&t->out, /* watch= */ 7);
    wire_print_event_tail(&t->out, t->event);
    assert(!t->out.failed);
}

int main(void)
{
    const struct bytes content = LITERAL(TEXT_255 "f");
    const struct wire_reply reply = {.id = LITERAL("1234"),
                                     .method = OP_NODE_GET,
                                     .has_position = true,
                                     .epoch = 65537,
                                     .revision = 123456,
                                     .slot = 23456,
                                     .position = 12,
                                     .has_stat = true,
                                     .stat = {.kind = LEASE_FILE,
                                              .instance = 345,
                                              .content_generation = 67,
                                              .checksum = 0x9555e8555c62dcfd,
                                              .revision = 123455,
                                              .modified_wall_ms = 1795263147843,
                                              .size = CONTENT},
                                     .has_content = true,
                                     .content = content};
    const struct wire_event event = {.change = WIRE_WRITTEN,
                                     .revision = 123456,
                                     .count = 1,
                                     .name = LITERAL("/ls/local/service/web/config"),
                                     .kind = LEASE_FILE,
                                     .instance = 345,
                                     .modified_ms = 1795263147843,
                                     .generation = 67,
                                     .size = CONTENT,
                                     .wants_content = true,
                                     .has_content = true,
                                     .content = content};
    struct text t = {.line = LITERAL(PUT("f")), .reply = &reply, .event = &event};

    json_object_seed(1); /* Otherwise jansson seeds its hash tables at random. */

    bench(&(struct bench){
        .name = "json-read-put", .count = 2000, .run = read_request, .context = &t});
    t.line = LITERAL(PUT("\\u0066"));
    bench(&(struct bench){
        .name = "json-read-put-jansson", .count = 500, .run = read_request, .context = &t});
    bench(&(struct bench){
        .name = "json-print-event", .count = 2000, .run = print_event, .context = &t});
    bench(&(struct bench){
        .name = "json-print-get", .count = 2000, .run = print_reply, .context = &t});
    t.line = (struct bytes){.chars = t.out.data, .size = t.out.size - 1};
    bench(&(struct bench){
        .name = "json-read-get", .count = 2000, .run = read_reply, .context = &t});

    wire_memory_free(&t.memory);
    wire_buffer_free(&t.out);
    return 0;
}
