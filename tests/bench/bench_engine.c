/* SPDX-License-Identifier: Apache-2.0
 *
 * bench_engine.c -- a get in the client library's engine, without the driver and its sockets.
 *
 * One operation receives the reply to a get, takes the answer, and sends the next get.  A real
 * replica writes the replies, but its work doesn't count.
 */
#include "tests/bench/bench.h"

#include <stdio.h>

#include "libclient/engine/engine.h"
#include "tests/bench/replica.h"

enum { GETS = 500, TIMEOUT_MS = 10000 };

struct client {
    struct replica replica;
    struct engine *engine;
    uint64_t link;
    char sent[1024]; /* Lines that the replica hasn't answered. */
    uint32_t answers;
};

static void on_answer(void *context, const struct lockd_answer *answer);

static void begin_get(struct client *c)
{
    static const char name[] = "/ls/local/file";
    const struct wire_request get = {.method = OP_NODE_GET,
                                     .name = {.chars = name, .size = sizeof name - 1},
                                     .if_generation = LEASE_ANY,
                                     .if_instance = LEASE_ANY};
    const enum lockd_rc rc = engine_call(c->engine, c->replica.now_ms, /* session= */ NULL, &get,
                                         TIMEOUT_MS, on_answer, c);
    assert(rc == LOCKD_OK);
}

static void on_answer(void *context, const struct lockd_answer *answer)
{
    struct client *c = context;
    assert(answer->rc == LOCKD_OK);
    c->answers++;
    begin_get(c);
}

static void send_output(struct client *c)
{
    const struct bytes output = engine_request(c->engine)->output;
    assert(output.size > 0 && output.size < sizeof c->sent);
    memcpy(c->sent, output.data, output.size);
    c->sent[output.size] = 0;
    engine_sent(c->engine, c->replica.now_ms, c->link, output.size);
}

static void serve(void *context)
{
    struct client *c = context;
    c->replica.out.size = 0;
    for (char *line = c->sent, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        struct wire_request request;
        *end = 0;
        replica_parse(&c->replica, line, &request);
        c->replica.reply_id = request.id;
        replica_request(&c->replica, /* client= */ 0, &request);
        replica_settle(&c->replica);
    }
}

static void receive_and_send(void *context)
{
    struct client *c = context;
    struct engine_event event;
    engine_received(c->engine, c->replica.now_ms, c->link, c->replica.out.data,
                    c->replica.out.size);
    while (engine_event(c->engine, &event)) {
        assert(event.done != NULL);
        event.done(event.context, event.answer);
        lockd_answer_free(event.answer);
    }
    send_output(c);
}

int main(void)
{
    static struct client c;
    replica_start(&c.replica, /* dir= */ NULL);
    (void)snprintf(c.sent, sizeof c.sent,
                   "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"node.put\","
                   "\"params\":{\"name\":\"/ls/local/file\",\"content\":\"%0256u\"}}\n",
                   1U);
    serve(&c);

    const struct engine_config config = {
        .endpoints = "h1:7400", .label = "bench", .connect_ms = TIMEOUT_MS, .seed = 1};
    const enum lockd_rc rc = engine_new(&config, &c.engine);
    assert(rc == LOCKD_OK);
    begin_get(&c);
    c.link = engine_request(c.engine)->link;
    engine_connected(c.engine, c.replica.now_ms, c.link);
    send_output(&c);
    bench(&(struct bench){.name = "engine-get",
                          .count = GETS,
                          .prepare = serve,
                          .run = receive_and_send,
                          .context = &c});
    assert(c.answers >= GETS);

    engine_free(c.engine);
    replica_stop(&c.replica);
    return 0;
}
