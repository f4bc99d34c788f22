/* SPDX-License-Identifier: Apache-2.0
 *
 * bench_request.c -- puts and gets through a whole replica, which is the only one of its cell.
 * This includes parsing the line, the gateway, the service, the log, the state and printing the
 * reply.  Only sockets and the disk are left out.
 *
 * One operation is one turn of the event loop with 32 requests, as on a busy replica.  In those
 * whose name begins with "loop", threads serve the clients, and only the loop's work counts.
 */
#include "tests/bench/bench.h"

#include <stdio.h>

#include "tests/bench/replica.h"

enum { REQUESTS = 32, LINE_MAX_HERE = 512 };

struct cell {
    struct replica replica;
    char lines[REQUESTS][LINE_MAX_HERE];
    struct channel *requests; /* From the threads. */
};

static void turn(void *context)
{
    struct cell *c = context;
    c->replica.now_ms++;
    c->replica.out.size = 0;
    c->replica.answers = 0;
    for (uint32_t i = 0; i < REQUESTS; i++) {
        struct wire_request request;
        replica_parse(&c->replica, c->lines[i], &request);
        replica_request(&c->replica, /* client= */ 0, &request);
    }
    replica_settle(&c->replica);
    assert(c->replica.answers == REQUESTS && !c->replica.out.failed);
}

/* What the threads do before and after a turn. */
static void use_channels(void *context)
{
    struct cell *c = context;
    struct batch *batch = channel_receive(c->replica.replies);
    if (batch != NULL) {
        channel_release(c->replica.replies, batch);
    }
    for (uint32_t i = 0; i < REQUESTS; i++) {
        struct wire_request request;
        replica_parse(&c->replica, c->lines[i], &request);
        message_pack_request(c->requests, &request);
    }
    channel_send(c->requests);
}

static void turn_with_channels(void *context)
{
    struct cell *c = context;
    c->replica.now_ms++;
    c->replica.answers = 0;
    struct batch *batch = channel_receive(c->requests);
    while (batch->read < batch->size) {
        struct wire_request request;
        message_unpack_request(batch, &request);
        replica_request(&c->replica, /* client= */ 0, &request);
    }
    channel_release(c->requests, batch);
    replica_settle(&c->replica);
    channel_send(c->replica.replies);
    assert(c->replica.answers == REQUESTS);
}

static void wake(void *context)
{
    (void)context;
}

/* Each request is for a file of its own. */
static void write_lines(struct cell *c, const char *method, const char *parameters)
{
    for (uint32_t i = 0; i < REQUESTS; i++) {
        const int size = snprintf(c->lines[i], sizeof c->lines[i],
                                  "{\"jsonrpc\":\"2.0\",\"id\":1234,\"method\":\"%s\","
                                  "\"params\":{\"name\":\"/ls/local/file-%02u\"%s}}",
                                  method, i, parameters);
        assert(size > 0 && (size_t)size < sizeof c->lines[i]);
    }
}

int main(void)
{
    static struct cell c;
    char content[300];
    (void)snprintf(content, sizeof content, ",\"content\":\"%0256u\"", 1U);
    replica_start(&c.replica, /* dir= */ NULL);

    write_lines(&c, "node.put", content);
    bench(&(struct bench){.name = "request-32-puts", .count = 500, .run = turn, .context = &c});
    write_lines(&c, "node.stat", "");
    bench(
        &(struct bench){.name = "request-32-stats", .count = 500, .run = turn, .context = &c});
    write_lines(&c, "node.get", "");
    bench(&(struct bench){.name = "request-32-gets", .count = 500, .run = turn, .context = &c});

    c.requests = channel_new(wake, NULL);
    c.replica.replies = channel_new(wake, NULL);
    struct bench loop = {.name = "loop-32-gets",
                         .count = 500,
                         .prepare = use_channels,
                         .run = turn_with_channels,
                         .context = &c};
    bench(&loop);
    write_lines(&c, "node.put", content);
    loop.name = "loop-32-puts";
    bench(&loop);

    channel_free(c.requests);
    channel_free(c.replica.replies);
    replica_stop(&c.replica);
    return 0;
}
