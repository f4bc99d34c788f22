/* SPDX-License-Identifier: Apache-2.0
 *
 * replica.c -- see replica.h.
 */
#include "tests/bench/replica.h"

#include <stdio.h>
#include <sys/random.h>

#include "tests/bench/bench.h"

enum { SELF = 1, WALL_MS = 77 };

static const struct paxos_restored founded = {
    .hard.members = {.number = 1,
                     .count = 1,
                     .member = {{.id = SELF, .identity = 11, .address = "h1:7500"}},
                     .settings.drift_ppm = 10000,
                     .level = PAXOS_LEVEL_NEWEST,
                     .id_max = SELF}};

/* Replaces the C library's function: the gateway's secrets and ids must not vary between runs. */
ssize_t getrandom(void *data, size_t size, unsigned flags)
{
    static uint8_t calls;
    (void)flags;
    memset(data, ++calls, size);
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
                                          .queue_bytes_max = UINT64_C(1024) * 1024,
                                          .reads_max = 1024,
                                          .watches_max = 1024,
                                          .cache_lease_ms = 3000,
                                          .cached_max = 1024};
    struct service *s =
        service_new(&config, &(struct lease_allocator){allocate, release, exhausted, NULL});
    const bool started = service_loaded(s, 0, 0, 0) && service_start(s, &founded);
    assert(started);
    return s;
}

static struct store *store_at(const char *dir)
{
    const struct store_identity identity = {.cell = "bench", .replica = SELF, .identity = 11};
    char detail[512] = "";
    struct store *store = NULL;
    if (store_init(dir, &identity, &founded.hard, /* companion= */ NULL, detail, sizeof detail) !=
            STORE_OK ||
        store_open(dir, STORE_SERVE, &store, detail, sizeof detail) != STORE_OK) {
        fprintf(stderr, "%s\n", detail);
        exit(1);
    }
    return store;
}

void replica_start(struct replica *r, const char *dir)
{
    *r = (struct replica){.now_ms = 1000, .reply_id = {.chars = "1234", .size = 4}};
    r->gateway = gateway_new(
        &(struct gateway_config){.cell = "bench", .self = SELF, .client_address = address_of});
    assert(r->gateway != NULL);
    r->service = service_of(r->now_ms);
    r->store = dir != NULL ? store_at(dir) : NULL;
    struct service_status status;
    do {
        assert(r->now_ms < 60000);
        r->now_ms += 50;
        replica_settle(r);
        service_status(r->service, r->now_ms, &status);
    } while (!status.paxos.serving);
}

void replica_stop(struct replica *r)
{
    store_close(r->store);
    service_free(r->service);
    gateway_free(r->gateway);
    wire_memory_free(&r->memory);
    wire_buffer_free(&r->out);
}

void replica_parse(struct replica *r, const char *line, struct wire_request *ret_request)
{
    struct wire_refusal refusal;
    const bool parsed =
        wire_parse_request(&r->memory, bytes_of(line, strlen(line)), ret_request, &refusal);
    assert(parsed);
}

void replica_request(struct replica *r, uint32_t client, const struct wire_request *request)
{
    struct wire_request translated;
    gateway_request(r->gateway, request, wire_caller_of(client + 1, /* tag= */ 1, "local"),
                    &translated);
    service_request(r->service, r->now_ms, &translated);
}

static void send_output(struct replica *r, const struct service_output *output)
{
    for (uint32_t i = 0; i < output->events_count; i++) {
        struct wire_notification notification;
        gateway_event(r->gateway, &output->events[i], "local", &notification);
        wire_print_notification(&r->out, &notification);
        r->events += output->events[i].change != NULL;
    }
    for (uint32_t i = 0; i < output->replies_count; i++) {
        assert(output->replies[i].outcome == SERVICE_DONE);
        struct wire_reply reply;
        gateway_reply(r->gateway, &output->replies[i], "local", &reply);
        if (r->replies != NULL) {
            message_pack_reply(r->replies, &reply);
        } else {
            reply.id = r->reply_id;
            wire_print_reply(&r->out, &reply);
            r->tokens[output->replies[i].client - 1] = reply.token;
        }
    }
    r->answers += output->replies_count;
}

static void write_batch(struct store *store, const struct store_batch *batch)
{
    if (store_write(store, batch, 1) != STORE_OK ||
        store_maintain(store, /* idle= */ false) != STORE_OK) {
        fprintf(stderr, "%s\n", store_error(store));
        exit(1);
    }
}

void replica_settle(struct replica *r)
{
    for (bool more = true; more;) {
        const struct service_output *output = service_turn(r->service, r->now_ms, WALL_MS);
        send_output(r, output);
        const struct store_batch *batch = output->store;
        if (batch != NULL && r->store != NULL) {
            write_batch(r->store, batch);
        }
        const uint64_t ticket = batch == NULL ? 0 : batch->ticket;
        const uint64_t set = batch == NULL || batch->set == NULL ? 0 : batch->set->applied_slot;
        more = output->more || ticket != 0 || set != 0 || output->wake_at_ms <= r->now_ms;
        service_advance(r->service);
        if (ticket != 0) {
            service_durable(r->service, r->now_ms, ticket);
        }
        if (set != 0) {
            service_set_durable(r->service, set);
            r->checkpoints++;
        }
    }
}
