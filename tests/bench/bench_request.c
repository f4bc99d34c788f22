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
#include <sys/random.h>

#include "lockd/gateway/gateway.h"
#include "lockd/clients/message_copy.h"

enum { SELF = 1, REQUESTS = 32, LINE_MAX_HERE = 512, WALL_MS = 77 };

struct cell {
    struct service *service;
    struct gateway *gateway;
    uint64_t now_ms;
    struct wire_memory memory;
    struct wire_buffer out;
    char lines[REQUESTS][LINE_MAX_HERE];
    uint32_t answers;
    struct channel *requests, *replies; /* From and to the threads. */
    bool threads;
};

/* Replaces the C library's function: the gateway's random secrets must not vary. */
ssize_t getrandom(void *data, size_t size, unsigned flags)
{
    (void)flags;
    memset(data, 1, size);
    return (ssize_t)size;
}

static void *allocate(void *context, size_t size)
{
    (void)context;
    return malloc(size);
}

static void release(void *context, void *memory, size_t size)
{
    (void)context;
    (void)size;
    free(memory);
}

static __attribute__((noreturn)) void exhausted(void *context)
{
    (void)context;
    abort();
}

static const char *address_of(void *context, paxos_id replica, const char *principal)
{
    (void)context;
    (void)principal;
    return replica == SELF ? "h1:7400" : NULL;
}

/* ------------------------------------------------------------------- a replica */

static struct service *service_of(uint64_t now_ms)
{
    const struct service_config config = {.paxos = {.self = SELF,
                                                    .identity = 11,
                                                    .incarnation = 1,
                                                    .seed = 7,
                                                    .now_ms = now_ms,
                                                    .heartbeat_ms = 100,
                                                    .lease_ms = 500,
                                                    .jitter_ms_min = 50,
                                                    .jitter_ms_max = 150,
                                                    .disk_stall_ms = 2000,
                                                    .value_max = PAXOS_VALUE_MAX,
                                                    .part_bytes = PAXOS_PART_BYTES},
                                          .limits = LEASE_LIMITS_DEFAULT,
                                          .cell = "bench",
                                          .queue_commands_max = 1024,
                                          .queue_bytes_max = 1024 * 1024,
                                          .reads_max = 1024,
                                          .watches_max = 1024,
                                          .cache_lease_ms = 3000,
                                          .cached_max = 1024};
    struct paxos_restored restored = {.hard.members = {.number = 1,
                                                       .count = 1,
                                                       .settings.drift_ppm = 10000,
                                                       .level = PAXOS_LEVEL_NEWEST,
                                                       .id_max = SELF}};
    restored.hard.members.member[0] =
        (struct paxos_member){.id = SELF, .identity = 11, .address = "h1:7500"};
    struct service *s =
        service_new(&config, &(struct lease_allocator){allocate, release, exhausted, NULL});
    const bool started = service_loaded(s, 0, 0, 0) && service_start(s, &restored);
    assert(started);
    return s;
}

/* Runs the service until it has nothing left to do.  Writes complete at once. */
static void settle(struct cell *c)
{
    for (bool more = true; more;) {
        const struct service_output *output = service_turn(c->service, c->now_ms, WALL_MS);
        for (uint32_t i = 0; i < output->replies_count; i++) {
            assert(output->replies[i].outcome == SERVICE_DONE);
            struct wire_reply reply;
            gateway_reply(c->gateway, &output->replies[i], "local", &reply);
            if (c->threads) {
                message_pack_reply(c->replies, &reply);
            } else {
                reply.id = (struct bytes){.chars = "1234", .size = 4};
                wire_print_reply(&c->out, &reply);
            }
            c->answers++;
        }
        const struct store_batch *store = output->store;
        const uint64_t ticket = store == NULL ? 0 : store->ticket;
        const uint64_t set = store == NULL || store->set == NULL ? 0 : store->set->applied_slot;
        more = output->more || ticket != 0 || output->wake_at_ms <= c->now_ms;
        service_advance(c->service);
        if (ticket != 0) {
            service_durable(c->service, c->now_ms, ticket);
        }
        if (set != 0) {
            service_set_durable(c->service, set);
        }
    }
}

static void await_master(struct cell *c)
{
    struct service_status status;
    do {
        assert(c->now_ms < 60000);
        c->now_ms += 50;
        settle(c);
        service_status(c->service, c->now_ms, &status);
    } while (!status.paxos.serving);
}

/* ------------------------------------------------------------- the operation */

static void parse_line(struct cell *c, const char *text, struct wire_request *ret_request)
{
    const struct bytes line = {.chars = text, .size = strlen(text)};
    struct wire_refusal refusal;
    const bool parsed = wire_parse_request(&c->memory, line, ret_request, &refusal);
    assert(parsed);
}

static void take_request(struct cell *c, const struct wire_request *request)
{
    struct wire_request translated;
    gateway_request(c->gateway, request, wire_caller_of(/* client= */ 1, /* tag= */ 1, "local"),
                    &translated);
    service_request(c->service, c->now_ms, &translated);
}

static void turn(void *context)
{
    struct cell *c = context;
    c->now_ms++;
    c->out.size = 0;
    c->answers = 0;
    for (uint32_t i = 0; i < REQUESTS; i++) {
        struct wire_request request;
        parse_line(c, c->lines[i], &request);
        take_request(c, &request);
    }
    settle(c);
    assert(c->answers == REQUESTS && !c->out.failed);
}

/* What the threads do before and after a turn. */
static void use_channels(void *context)
{
    struct cell *c = context;
    struct batch *batch = channel_receive(c->replies);
    if (batch != NULL) {
        channel_release(c->replies, batch);
    }
    for (uint32_t i = 0; i < REQUESTS; i++) {
        struct wire_request request;
        parse_line(c, c->lines[i], &request);
        message_pack_request(c->requests, &request);
    }
    channel_send(c->requests);
}

static void turn_with_channels(void *context)
{
    struct cell *c = context;
    c->now_ms++;
    c->answers = 0;
    struct batch *batch = channel_receive(c->requests);
    while (batch->read < batch->size) {
        struct wire_request request;
        message_unpack_request(batch, &request);
        take_request(c, &request);
    }
    channel_release(c->requests, batch);
    settle(c);
    channel_send(c->replies);
    assert(c->answers == REQUESTS);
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
    static struct cell c = {.now_ms = 1000};
    char content[300];
    (void)snprintf(content, sizeof content, ",\"content\":\"%0256u\"", 1);
    c.gateway = gateway_new(
        &(struct gateway_config){.cell = "bench", .self = SELF, .client_address = address_of});
    assert(c.gateway != NULL);
    c.service = service_of(c.now_ms);
    await_master(&c);

    write_lines(&c, "node.put", content);
    bench(&(struct bench){.name = "request-32-puts", .count = 500, .run = turn, .context = &c});
    write_lines(&c, "node.stat", "");
    bench(
        &(struct bench){.name = "request-32-stats", .count = 500, .run = turn, .context = &c});
    write_lines(&c, "node.get", "");
    bench(&(struct bench){.name = "request-32-gets", .count = 500, .run = turn, .context = &c});

    c.threads = true;
    c.requests = channel_new(wake, NULL);
    c.replies = channel_new(wake, NULL);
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
    channel_free(c.replies);
    service_free(c.service);
    gateway_free(c.gateway);
    wire_memory_free(&c.memory);
    wire_buffer_free(&c.out);
    return 0;
}
