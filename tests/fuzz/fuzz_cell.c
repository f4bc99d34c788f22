/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests to a cell of one replica, from the client's line to the reply: parser, gateway and
 * service.  cell.h has what must hold.
 *
 * Input: lines.  If a line begins with a byte below 32, the square of that byte is a number of
 * milliseconds that pass first.
 */
#include "tests/fuzz/cell.h"

static void send_request(struct cell *c, const struct wire_request *request)
{
    struct wire_request translated;
    c->requests[c->count].method = request->method;
    c->requests[c->count].id_size = request->id.size;
    memcpy(c->requests[c->count].id, request->id.chars, request->id.size);
    gateway_request(gateway, request,
                    wire_caller_of(/* client= */ 1, /* tag= */ c->count++, "local"), &translated);
    service_request(c->service, c->now_ms, &translated);
}

static void read_lines(struct cell *c, struct bytes input)
{
    struct wire_memory memory = {.root = NULL};
    const char *at = (const char *)input.data;
    const char *end = at + input.size;
    while (at < end && c->count < REQUESTS_MAX) {
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        const char *line_end = newline == NULL ? end : newline;
        struct wire_request request;
        struct wire_refusal refusal;
        if (at < line_end && (uint8_t)*at < 32) {
            pass(c, (uint64_t)*at * (uint64_t)*at);
            at++;
        }
        const struct bytes line = {.chars = at, .size = (size_t)(line_end - at)};
        if (wire_parse_request(&memory, line, &request, &refusal)) {
            send_request(c, &request);
        }
        at = line_end + 1;
    }
    wire_memory_free(&memory);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct cell *c = cell_begin();
    read_lines(c, bytes_of(data, size));
    cell_end(c);
    return 0;
}
