/* SPDX-License-Identifier: Apache-2.0
 *
 * cell.h -- a cell of one replica with its gateway, for the targets that send it requests.
 *
 * Every request gets at most one reply, which the client's parser accepts.  Only requests that
 * may wait can stay without one.  The cell's state keeps its invariants.  A second state that
 * applies the same log has the same digests.
 */
#ifndef TESTS_FUZZ_CELL_H
#define TESTS_FUZZ_CELL_H

#include "tests/fuzz/fuzz.h"

#include <stdio.h>
#include <sys/random.h>

#include "lockd/gateway/gateway.h"

/* A target may define it before it includes this file. */
#ifndef CELL_SERVES_ZOOKEEPER
#define CELL_SERVES_ZOOKEEPER false
#endif

enum { REQUESTS_MAX = 64, SELF = 1, MASTER_MS = 60000, TURNS_MAX = 10000, PARTS_MAX = 64 };

struct cell {
    struct service *service;
    uint64_t now_ms;
    size_t used; /* Bytes allocated by the service. */
    bool over;   /* The replica has ended: it was removed from the cell. */
    struct {
        enum operation method;
        char id[WIRE_ID_MAX];
        size_t id_size;
        bool answered;
    } requests[REQUESTS_MAX];
    uint32_t count;
    struct lease_state *second; /* Applies the same log. */
    size_t second_used;
    void (*look)(void *context, const struct service_output *output); /* NULL: not called. */
    void *look_context;
};

static struct gateway *gateway; /* Shared by all inputs: it has no state that changes. */
static uint64_t sessions;       /* Opened during this input. */

/* Replaces the C library's function.  Session ids count from 1, so that an input can contain
 * them; all other random bytes are 0. */
ssize_t getrandom(void *data, size_t size, unsigned flags)
{
    (void)flags;
    memset(data, 0, size);
    if (size == sizeof sessions) {
        sessions++;
        memcpy(data, &sessions, size);
    }
    return (ssize_t)size;
}

static const char *address_of(void *context, paxos_id replica, const char *principal)
{
    (void)context;
    (void)principal;
    return replica == SELF ? "h1:7400" : NULL;
}

/* ------------------------------------------------------------------- a replica */

/* Applies each entry to the second state, too. */
static void on_applied(void *context, const struct paxos_entry *entry, bool in_force,
                       uint64_t digest)
{
    struct cell *c = context;
    struct reader r = reader_over(entry->value.data);
    uint32_t position = 0;
    if (entry->value.kind != PAXOS_COMMANDS) {
        lease_begin_epoch(c->second, entry->slot, entry->value.epoch);
    }
    while (entry->value.kind == PAXOS_COMMANDS && in_force && !read_done(&r)) {
        struct lease_command command;
        struct lease_result result;
        const bool decoded = lease_command_decode(&r, &command);
        assert(decoded);
        position++;
        const struct lease_at at = {.slot = entry->slot,
                                    .position = position,
                                    .epoch = entry->value.epoch,
                                    .wall_ms = entry->value.wall_ms};
        lease_apply(c->second, &at, &command, &result);
    }
    lease_slot_done(c->second, entry->slot, position);
    assert(lease_digest(c->second) == digest);
}

static struct service *service_of(struct cell *c)
{
    const struct service_config config = {.paxos = {.self = SELF,
                                                    .identity = 1000,
                                                    .incarnation = 1,
                                                    .seed = 7,
                                                    .now_ms = c->now_ms,
                                                    .heartbeat_ms = 100,
                                                    .lease_ms = 500,
                                                    .jitter_ms_min = 50,
                                                    .jitter_ms_max = 150,
                                                    .disk_stall_ms = 2000,
                                                    .value_max = 16384,
                                                    .part_bytes = 4096,
                                                    .check_ms = 1000},
                                          .limits = LEASE_LIMITS_DEFAULT,
                                          .cell = "test",
                                          .queue_commands_max = REQUESTS_MAX,
                                          .queue_bytes_max = 64 * 1024,
                                          .reads_max = REQUESTS_MAX,
                                          .watches_max = 100,
                                          .cache_lease_ms = 3000,
                                          .cached_max = 100,
                                          .zookeeper = CELL_SERVES_ZOOKEEPER,
                                          .observe = on_applied,
                                          .observe_context = c};
    struct paxos_restored restored = {.hard.members = {.number = 1,
                                                       .count = 1,
                                                       .settings.drift_ppm = 10000,
                                                       .level = PAXOS_LEVEL_NEWEST,
                                                       .id_max = SELF}};
    restored.hard.members.member[0] =
        (struct paxos_member){.id = SELF, .identity = 1000, .address = "h1:7500"};
    struct service *s = service_new(&config, &FUZZ_ALLOCATOR(&c->used));
    const bool started = service_loaded(s, 0, 0, 0) && service_start(s, &restored);
    assert(started);
    return s;
}

/* --------------------------------------------------------------------- answers */

static void read_answer(struct cell *c, const struct service_reply *reply)
{
    assert(reply->tag < c->count && !c->requests[reply->tag].answered);
    c->requests[reply->tag].answered = true;

    struct wire_buffer out = {.data = NULL};
    struct wire_memory memory = {.root = NULL};
    struct wire_reply answer;
    char detail[WIRE_DETAIL_MAX];
    struct wire_reply translated;
    gateway_reply(gateway, reply, "local", &translated);
    translated.id = (struct bytes){.chars = c->requests[reply->tag].id,
                                   .size = c->requests[reply->tag].id_size};
    wire_print_reply(&out, &translated);
    assert(out.size > 0 && memchr(out.data, '\n', out.size) == out.data + out.size - 1);
    const struct bytes line = {.chars = out.data, .size = out.size - 1};
    if (!wire_parse_reply(&memory, c->requests[reply->tag].method, line, &answer, detail)) {
        fprintf(stderr, "%.*s: %s\n", (int)line.size, line.chars, detail);
        abort();
    }
    wire_memory_free(&memory);
    wire_buffer_free(&out);
}

static void read_event(const struct service_event *event)
{
    struct wire_buffer out = {.data = NULL};
    struct wire_memory memory = {.root = NULL};
    struct wire_notification parsed_event;
    char detail[WIRE_DETAIL_MAX];
    struct wire_notification translated;
    gateway_event(gateway, event, "local", &translated);
    wire_print_notification(&out, &translated);
    const struct bytes line = {.chars = out.data, .size = out.size - 1};
    const bool parsed = wire_parse_notification(&memory, line, &parsed_event, detail);
    assert(parsed && parsed_event.notice != WIRE_NO_NOTICE);
    wire_memory_free(&memory);
    wire_buffer_free(&out);
}

/* Answers the request for a part of a snapshot.  There is no store, so all parts are the same.
 */
static void read_part(struct cell *c, const struct service_part *request)
{
    const struct paxos_part part = {.slot = 1, .position = 1, .data = bytes_of("rows", 4)};
    service_part_read(c->service, c->now_ms, &request->wanted, request->tag, &part);
}

/* Runs the service until it has nothing left to do.  Writes complete at once. */
static void settle(struct cell *c)
{
    struct service_part parts[PARTS_MAX];
    bool more = true;
    for (uint32_t turns = 0; more && !c->over; turns++) {
        assert(turns < TURNS_MAX);
        const struct service_output *output = service_turn(c->service, c->now_ms, 77);
        for (uint32_t i = 0; i < output->events_count; i++) {
            read_event(&output->events[i]);
        }
        for (uint32_t i = 0; i < output->replies_count; i++) {
            read_answer(c, &output->replies[i]);
        }
        if (c->look != NULL) {
            c->look(c->look_context, output);
        }
        const uint64_t ticket = output->store == NULL ? 0 : output->store->ticket;
        const uint64_t set = output->store == NULL || output->store->set == NULL
                                 ? 0
                                 : output->store->set->applied_slot;
        const uint32_t parts_count = output->parts_count;
        assert(parts_count <= PARTS_MAX);
        memcpy(parts, output->parts, parts_count * sizeof *parts);
        more =
            output->more || ticket != 0 || parts_count > 0 || output->wake_at_ms <= c->now_ms;
        c->over = output->end != PAXOS_END_NONE;
        service_advance(c->service);
        for (uint32_t i = 0; i < parts_count; i++) {
            read_part(c, &parts[i]);
        }
        if (ticket != 0) {
            service_durable(c->service, c->now_ms, ticket);
        }
        if (set != 0) {
            service_set_durable(c->service, set);
        }
    }
}

static void pass(struct cell *c, uint64_t ms)
{
    for (const uint64_t end_ms = c->now_ms + ms; c->now_ms < end_ms;) {
        const uint64_t left_ms = end_ms - c->now_ms;
        c->now_ms += left_ms < 50 ? left_ms : 50;
        settle(c);
    }
}

static void await_master(struct cell *c)
{
    struct service_status status;
    const uint64_t until_ms = c->now_ms + MASTER_MS;
    do {
        assert(c->now_ms < until_ms);
        pass(c, 50);
        service_status(c->service, c->now_ms, &status);
    } while (!status.paxos.serving);
}

/* ------------------------------------------------------------------------ life */

/* An acquire is answered when the lock is granted, and a KeepAlive may be held back. */
static bool may_wait(enum operation method)
{
    return method == OP_LOCK_ACQUIRE || method == OP_SESSION_KEEPALIVE;
}

static bool has_unanswered(const struct cell *c)
{
    bool unanswered = false;
    for (uint32_t i = 0; i < c->count && !c->over; i++) {
        unanswered =
            unanswered || !(c->requests[i].answered || may_wait(c->requests[i].method));
    }
    return unanswered;
}

static struct cell *cell_begin(void)
{
    if (gateway == NULL) {
        gateway = gateway_new(&(struct gateway_config){
            .cell = "test", .self = SELF, .client_address = address_of});
        assert(gateway != NULL);
    }
    struct cell *c = calloc(1, sizeof *c);
    assert(c != NULL);
    sessions = 0;
    c->now_ms = 1000;
    c->second = lease_new(&FUZZ_ALLOCATOR(&c->second_used), &LEASE_LIMITS_DEFAULT);
    c->service = service_of(c);
    await_master(c);
    return c;
}

static void cell_end(struct cell *c)
{
    settle(c);
    service_check(c->service);
    lease_check(c->second);
    pass(c, 4000); /* Longer than a cache lease, for which a write may have to wait. */
    for (uint32_t ms = 0; ms <= WIRE_READ_WAIT_MS_MAX && has_unanswered(c); ms += 1000) {
        pass(c, 1000);
    }
    assert(!has_unanswered(c));
    service_check(c->service);

    service_free(c->service);
    lease_free(c->second);
    assert(c->used == 0 && c->second_used == 0);
    free(c);
}

#endif
