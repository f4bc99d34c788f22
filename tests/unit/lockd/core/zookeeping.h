/* SPDX-License-Identifier: Apache-2.0
 *
 * zookeeping.h -- a cell of one replica without a store, and ZooKeeper's clients that talk to it.
 *
 * The cell records the most that any turn has sent, allocated and freed.
 */
#ifndef TESTS_UNIT_LOCKD_CORE_ZOOKEEPING_H
#define TESTS_UNIT_LOCKD_CORE_ZOOKEEPING_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "lockd/core/znode/zookeeper.h"
#include "paxos/base/min_max.h"

enum { MIB = 1024 * 1024, CLIENTS_MAX = 3000, TIMEOUT_MS = 6000 };

/* Its number and its session are its index, from 1. */
struct client {
    uint8_t *input; /* What it has received and not taken, unless it `discards`. */
    size_t size, taken, capacity;
    bool discards;
    uint64_t bytes; /* All that it has received. */
    uint32_t sent, answered;
    const char *closed;
};

struct peaks {
    uint64_t bytes, sends, blocks; /* Of one turn; `blocks` are allocated or freed. */
    uint64_t allocated;
};

struct cell {
    struct service *s;
    uint64_t now_ms, wake_ms;
    bool more;
    uint64_t allocated, blocks;
    struct peaks peaks;
    size_t audited; /* The size of the last reply, as the audit log gets it. */
    uint32_t count;
    struct client clients[CLIENTS_MAX + 1];
    struct writer request;
    uint8_t packet[ZK_PACKET_MAX];
};

/* A reply or an event. */
struct packet {
    int32_t xid;
    int64_t zxid;
    enum zk_error error;
    enum zk_event event;
    struct bytes path;
    struct reader results;
};

/* -------------------------------------------------------------------- cell */

static void *cell_allocate(void *context, size_t size)
{
    struct cell *cell = context;
    cell->allocated += size;
    cell->blocks++;
    cell->peaks.allocated = max_of(cell->peaks.allocated, cell->allocated);
    return malloc(size);
}

static void cell_release(void *context, void *memory, size_t size)
{
    struct cell *cell = context;
    cell->allocated -= size;
    cell->blocks++;
    explicit_bzero(memory, min_of(size, 256)); /* So that a dangling pointer shows. */
    free(memory);
}

static __attribute__((noreturn)) void cell_exhausted(void *context)
{
    (void)context;
    abort();
}

static void receive(struct client *c, const struct zookeeper_send *send)
{
    const size_t size = c->discards ? 0 : send->packets.size;
    if (c->size + size > c->capacity) {
        c->capacity = 2 * (c->size + size);
        c->input = realloc(c->input, c->capacity);
        assert_non_null(c->input);
    }
    if (size > 0) {
        memcpy(c->input + c->size, send->packets.data, size);
    }
    c->size += size;
    c->bytes += send->packets.size;
    c->answered += send->answered;
    c->closed = send->closed;
}

/* A turn takes a millisecond. */
static void turn(struct cell *cell)
{
    cell->now_ms++;
    const struct service_output *output = service_turn(cell->s, cell->now_ms, cell->now_ms);
    const struct store_batch *store = output->store;
    const uint64_t ticket = store == NULL ? 0 : store->ticket;
    const uint64_t set = store == NULL || store->set == NULL ? 0 : store->set->applied_slot;
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < output->zookeeper->sends_count; i++) {
        const struct zookeeper_send *send = &output->zookeeper->sends[i];
        receive(&cell->clients[send->client], send);
        bytes += send->packets.size;
    }
    for (uint32_t i = 0; i < output->zookeeper->answers_count; i++) {
        cell->audited = output->zookeeper->answers[i].reply.size;
    }
    cell->peaks.bytes = max_of(cell->peaks.bytes, bytes);
    cell->peaks.sends = max_of(cell->peaks.sends, output->zookeeper->sends_count);
    cell->more = output->more || ticket != 0 || set != 0;
    cell->wake_ms = output->wake_at_ms;
    service_advance(cell->s);
    if (ticket != 0) {
        service_durable(cell->s, cell->now_ms, ticket);
    }
    if (set != 0) {
        service_set_durable(cell->s, set);
    }
    cell->peaks.blocks = max_of(cell->peaks.blocks, cell->blocks);
    cell->blocks = 0;
}

/* Takes turns until the service requests a longer rest than any of its retries. */
static void settle(struct cell *cell)
{
    do {
        turn(cell);
    } while (cell->more || cell->wake_ms <= cell->now_ms + 10);
}

static inline void reset_peaks(struct cell *cell)
{
    cell->peaks = (struct peaks){.allocated = cell->allocated};
    cell->blocks = 0;
}

static struct cell *cell_start(uint32_t watches_max)
{
    struct cell *cell = calloc(1, sizeof *cell);
    assert_non_null(cell);
    cell->now_ms = 1000;
    const struct service_config config = {
        .paxos = {.self = 1, .identity = 1, .incarnation = 1, .seed = 1, .now_ms = cell->now_ms,
                  .heartbeat_ms = 100, .lease_ms = 500, .jitter_ms_min = 50, .jitter_ms_max = 150,
                  .disk_stall_ms = 2000, .value_max = PAXOS_VALUE_MAX},
        .limits = LEASE_LIMITS_DEFAULT,
        .cell = "test",
        .queue_commands_max = 4096,
        .queue_bytes_max = 32 * MIB,
        .reads_max = 64,
        .watches_max = watches_max,
        .zookeeper = true,
        .zookeeper_replies = true,
    };
    const struct paxos_restored restored = {
        .hard.members = {.number = 1,
                         .count = 1,
                         .settings.drift_ppm = 10000,
                         .member[0] = {.id = 1, .identity = 1, .address = "a"}}};
    cell->s = service_new(&config, &(struct lease_allocator){.allocate = cell_allocate,
                                                             .release = cell_release,
                                                             .exhausted = cell_exhausted,
                                                             .context = cell});
    assert_true(service_loaded(cell->s, 0, 0, lease_digest(service_state(cell->s))));
    assert_true(service_start(cell->s, &restored));
    while (cell->now_ms < 4000) {
        turn(cell);
    }
    return cell;
}

static void cell_free(struct cell *cell)
{
    service_free(cell->s);
    assert_int_equal(cell->allocated, 0);
    for (uint32_t i = 1; i <= cell->count; i++) {
        free(cell->clients[i].input);
    }
    free(cell);
}

/* ---------------------------------------------------------------- requests */

static struct bytes text(const char *chars)
{
    return bytes_of(chars, strlen(chars));
}

/* Opens `count` sessions, and returns the first of their clients. */
static uint32_t connect_clients(struct cell *cell, uint32_t count)
{
    const uint32_t first = cell->count + 1;
    struct writer w = writer_over(cell->packet, sizeof cell->packet);
    write_u32(&w, 0);
    write_u64(&w, 0);
    write_u32(&w, TIMEOUT_MS);
    write_u64(&w, 0);
    write_u32(&w, 0);
    for (cell->count += count; count > 0; count--) {
        const uint32_t client = cell->count + 1 - count;
        assert_true(client <= CLIENTS_MAX);
        zookeeper_connect(
            cell->s, cell->now_ms,
            &(struct zookeeper_request){.client = client, .packet = bytes_of(w.data, w.size)},
            &(struct zookeeper_offer){.session = client});
    }
    settle(cell);
    for (struct client *c = cell->clients + first; c <= cell->clients + cell->count; c++) {
        assert_true(c->answered == 1 && c->closed == NULL);
        c->answered = 0;
        c->size = c->bytes = 0;
    }
    return first;
}

static struct writer *begin(struct cell *cell, int32_t type)
{
    cell->request = writer_over(cell->packet, sizeof cell->packet);
    write_u32(&cell->request, /* xid= */ 1);
    write_u32(&cell->request, (uint32_t)type);
    return &cell->request;
}

/* `proven` is for a ZK_AUTH. */
static void send_proving(struct cell *cell, uint32_t client, struct bytes proven)
{
    assert_false(cell->request.failed);
    cell->clients[client].sent++;
    zookeeper_request(cell->s, cell->now_ms,
                      &(struct zookeeper_request){
                          .client = client,
                          .packet = bytes_of(cell->packet, cell->request.size),
                          .proven = proven});
}

static void send_request(struct cell *cell, uint32_t client)
{
    send_proving(cell, client, bytes_of(NULL, 0));
}

/* `number` is a mode, the kind of a watch, or whether a read sets one. */
static void write_arguments(struct writer *w, int32_t type, const char *path, uint32_t number)
{
    write_bytes(w, text(path));
    if (type == ZK_CREATE || type == ZK_SET_DATA) {
        write_u32(w, 0);
    }
    if (type == ZK_CREATE) {
        write_u32(w, 1);
        write_u32(w, ZK_MAY_ALL);
        zk_write_id(w, (struct zk_id){ZK_TEXT("world"), ZK_TEXT("anyone")});
    }
    if (zk_is(type, ZK_READS)) {
        write_u8(w, (uint8_t)number);
    } else {
        write_u32(w, type == ZK_SET_DATA || type == ZK_DELETE ? UINT32_MAX : number);
    }
}

static void ask(struct cell *cell, uint32_t client, int32_t type, const char *path, uint32_t number)
{
    write_arguments(begin(cell, type), type, path, number);
    send_request(cell, client);
}

/* The paths are `prefix` with the numbers from `first` on, in 6 digits. */
static inline void ask_multi(struct cell *cell, uint32_t client, int32_t type, const char *prefix,
                             uint32_t first, uint32_t count, uint32_t number)
{
    static char path[ZNODE_PATH_MAX];
    struct writer *w = begin(cell, ZK_MULTI);
    for (uint32_t i = first; i < first + count; i++) {
        snprintf(path, sizeof path, "%s%06u", prefix, i);
        zk_write_result_head(w, type);
        write_arguments(w, type, path, number);
    }
    zk_write_results_end(w);
    send_request(cell, client);
}

static inline void await_replies(struct cell *cell, uint32_t client)
{
    while (cell->clients[client].answered < cell->clients[client].sent) {
        if (cell->clients[client].closed != NULL) {
            fail_msg("client %u is closed: %s", client, cell->clients[client].closed);
        }
        turn(cell);
    }
}

/* False: the client has no further packet.  The result is valid until the next turn. */
static bool take(struct client *c, struct packet *ret_packet)
{
    if (c->taken == c->size) {
        return false;
    }
    struct reader all = reader_over(bytes_of(c->input + c->taken, c->size - c->taken));
    struct reader r = reader_over(read_bytes(&all));
    c->taken += all.at;
    *ret_packet = (struct packet){.xid = (int32_t)read_u32(&r)};
    ret_packet->zxid = (int64_t)read_u64(&r);
    ret_packet->error = (enum zk_error)(int32_t)read_u32(&r);
    if (ret_packet->xid == ZK_XID_EVENT) {
        ret_packet->event = (enum zk_event)read_u32(&r);
        (void)read_u32(&r);
        ret_packet->path = read_bytes(&r);
    }
    ret_packet->results = r;
    assert_false(r.failed || all.failed);
    return true;
}

static struct packet expect_reply(struct client *c, enum zk_error error)
{
    struct packet packet;
    assert_true(take(c, &packet));
    assert_int_not_equal(packet.xid, ZK_XID_EVENT);
    assert_int_equal(packet.error, error);
    return packet;
}

static inline void expect_event(struct client *c, enum zk_event event, const char *path)
{
    struct packet packet;
    assert_true(take(c, &packet));
    assert_int_equal(packet.event, event);
    assert_true(bytes_equal(packet.path, text(path)));
}

#endif
