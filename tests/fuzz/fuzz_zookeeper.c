/* SPDX-License-Identifier: Apache-2.0
 *
 * Packets of ZooKeeper's clients to a cell of one replica, through the service and the state.
 * Besides what cell.h requires, the output consists of whole packets.  A connection that stays open
 * gets one reply to each request, in their order.  Nothing is left when all have disconnected.
 *
 * Input: steps.  Each begins with a byte that selects a connection and an enum step.
 */
#define CELL_SERVES_ZOOKEEPER true
#include "tests/fuzz/cell.h"

#include "lockd/core/znode/zookeeper.h"
#include "paxos/base/min_max.h"

enum {
    CONNECTIONS = 3,
    STEPS_MAX = 200,
    PACKET_MAX = 4096,
    OPERATIONS_MAX = 4,
    WAITS_MS_MAX = 6000, /* Of an input.  It suffices for a session to expire. */
    DRAIN_MS = 200,
};

enum step { RAW, TYPED, TYPED_TOO, MULTI, TURN, WAIT, SLOW, DISCONNECT, STEPS };

struct connection {
    uint64_t client; /* 0: it is closed. */
    uint64_t sent, answered;
};

struct clients {
    struct cell *cell;
    struct connection connections[CONNECTIONS];
    uint64_t count; /* Also the id of the last session that was offered. */
    uint64_t waited_ms;
};

/* ------------------------------------------------------------------ output */

static struct connection *connection_of(struct clients *all, uint64_t client)
{
    for (struct connection *k = all->connections; k < all->connections + CONNECTIONS; k++) {
        if (k->client == client) {
            return k;
        }
    }
    return NULL;
}

static void look(void *context, const struct service_output *output)
{
    const struct zookeeper_output *out = output->zookeeper;
    for (uint32_t i = 0; i < out->answers_count; i++) {
        struct connection *k = connection_of(context, out->answers[i].client);
        if (k != NULL) {
            assert(out->answers[i].tag == k->answered);
            k->answered++;
        }
    }
    for (uint32_t i = 0; i < out->sends_count; i++) {
        struct connection *k = connection_of(context, out->sends[i].client);
        for (struct reader r = reader_over(out->sends[i].packets); read_left(&r) > 0;) {
            const struct bytes packet = read_bytes(&r);
            assert(packet.size >= ZK_REPLY_HEAD);
        }
        if (k != NULL && out->sends[i].closed != NULL) {
            k->client = 0;
        }
    }
}

/* ----------------------------------------------------------------- packets */

static void write_path(struct reader *r, struct writer *w)
{
    static const char *const paths[] = {"/a", "/b", "/a/a", "/a/", "/a/a/a", "/", "/zookeeper"};
    const uint32_t choice = pick(r, sizeof paths / sizeof *paths + 1);
    write_bytes(w, choice == 0 ? pick_bytes(r, UINT8_MAX) : word(paths[choice - 1]));
}

static void write_acl(struct reader *r, struct writer *w)
{
    static const char *const schemes[] = {"world", "auth", "ip", "digest", "x509"};
    const uint32_t scheme = pick(r, sizeof schemes / sizeof *schemes);
    write_u32(w, 1);
    write_u32(w, ZK_MAY_ALL - pick(r, ZK_MAY_ALL + 1));
    write_bytes(w, word(schemes[scheme]));
    write_bytes(w, scheme == 0 ? word("anyone") : pick_bytes(r, UINT8_MAX));
}

/* Well-formed for most types, because a fuzzer rarely guesses nested lengths. */
static void write_arguments(struct reader *r, int32_t type, struct writer *w)
{
    if (type == ZK_SET_WATCHES || type == ZK_SET_WATCHES2) {
        write_u64(w, pick_number(r));
        for (int list = 0; list < 5; list++) {
            write_u32(w, 1);
            write_path(r, w);
        }
        return;
    }
    if (type == ZK_AUTH) {
        write_u32(w, 0);
    }
    write_path(r, w);
    if (zk_is(type, ZK_CREATES) || type == ZK_SET_DATA || type == ZK_AUTH) {
        write_bytes(w, pick_bytes(r, 8));
    }
    if (zk_is(type, ZK_CREATES) || type == ZK_SET_ACL) {
        write_acl(r, w);
    }
    if (zk_is(type, ZK_READS)) {
        write_u8(w, (uint8_t)pick(r, 2));
    } else {
        write_u32(w, pick(r, ZK_TTL_SEQUENTIAL + 2) - 1);
    }
    if (type == ZK_CREATE_TTL) {
        write_u64(w, pick_number(r));
    }
}

static int32_t pick_type(struct reader *r)
{
    enum { LOW = ZK_MULTI_READ + 1, HIGH = ZK_WHO_AM_I - ZK_AUTH + 1 };
    const int32_t choice = (int32_t)pick(r, LOW + HIGH);
    return choice == 0 ? ZK_CLOSE_SESSION : choice < LOW ? choice : choice - LOW + ZK_AUTH;
}

static void write_request(struct reader *r, enum step step, struct writer *w)
{
    const int32_t type = step != MULTI ? pick_type(r) : pick(r, 2) ? ZK_MULTI_READ : ZK_MULTI;
    write_u32(w, /* xid= */ 1);
    write_u32(w, (uint32_t)type);
    if (step != MULTI) {
        write_arguments(r, type, w);
        return;
    }
    for (uint32_t count = pick(r, OPERATIONS_MAX + 1); count > 0; count--) {
        const int32_t inner = pick_type(r);
        zk_write_result_head(w, inner);
        write_arguments(r, inner, w);
    }
    zk_write_results_end(w);
}

/* All passwords are zeros, and sessions count from 1. */
static void write_handshake(struct reader *r, struct writer *w)
{
    static const uint8_t password[ZK_PASSWORD_SIZE];
    write_u32(w, 0);
    write_u64(w, 0);
    write_u32(w, (uint32_t)pick_number(r));
    write_u64(w, pick(r, 4));
    write_bytes(w, bytes_of(password, sizeof password));
}

/* The packet is in a block of its exact size, so that a sanitizer finds reads beyond its end. */
static void send_packet(struct clients *all, struct connection *k, enum step step, struct reader *r)
{
    uint8_t buffer[PACKET_MAX];
    struct writer w = writer_over(buffer, sizeof buffer);
    if (step == RAW) {
        const struct bytes raw = pick_bytes(r, UINT8_MAX);
        write_raw(&w, raw.data, raw.size);
    } else if (k->client == 0) {
        write_handshake(r, &w);
    } else {
        write_request(r, step, &w);
    }
    uint8_t *packet = malloc(w.size + (w.size == 0));
    assert(packet != NULL && !w.failed);
    memcpy(packet, buffer, w.size);
    struct zookeeper_request request = {
        .client = k->client, .tag = k->sent++, .packet = bytes_of(packet, w.size)};
    if (k->client == 0) {
        *k = (struct connection){.client = ++all->count, .sent = 1};
        request.client = k->client;
        request.tag = 0;
        request.proven = ZK_TEXT("\0\0\0\2ip\0\0\0\3::1");
        zookeeper_connect(all->cell->service, all->cell->now_ms, &request,
                          &(struct zookeeper_offer){.session = all->count});
    } else {
        request.proven = step == TYPED ? ZK_TEXT("\0\0\0\6digest\0\0\0\2u:") : bytes_of(NULL, 0);
        zookeeper_request(all->cell->service, all->cell->now_ms, &request);
    }
    free(packet);
}

/* ------------------------------------------------------------------- steps */

static void set_slow(struct clients *all, const struct connection *k, bool slow)
{
    if (k->client != 0) {
        service_slow(all->cell->service, k->client, slow);
    }
}

static void disconnect(struct clients *all, struct connection *k)
{
    if (k->client != 0) {
        service_disconnected(all->cell->service, k->client);
        k->client = 0;
    }
}

static void take_step(struct clients *all, struct reader *r)
{
    const uint32_t choice = pick(r, CONNECTIONS * STEPS);
    struct connection *k = &all->connections[choice / STEPS];
    const enum step step = (enum step)(choice % STEPS);
    if (step == TURN) {
        settle(all->cell);
    } else if (step == WAIT) {
        const uint64_t root = pick(r, 70), ms = min_of(root * root, WAITS_MS_MAX - all->waited_ms);
        all->waited_ms += ms;
        pass(all->cell, ms);
    } else if (step == SLOW) {
        set_slow(all, k, pick(r, 2) != 0);
    } else if (step == DISCONNECT) {
        disconnect(all, k);
    } else {
        send_packet(all, k, step, r);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (!LOCKD_ZOOKEEPER) {
        return 0;
    }
    struct clients all = {.cell = cell_begin()};
    struct reader r = reader_over(bytes_of(data, size));
    all.cell->look = look;
    all.cell->look_context = &all;
    for (uint32_t steps = 0; steps < STEPS_MAX && read_left(&r) > 0; steps++) {
        take_step(&all, &r);
    }
    for (struct connection *k = all.connections; k < all.connections + CONNECTIONS; k++) {
        set_slow(&all, k, /* slow= */ false);
    }
    pass(all.cell, DRAIN_MS);
    for (struct connection *k = all.connections; k < all.connections + CONNECTIONS; k++) {
        assert(k->client == 0 || k->answered == k->sent);
        disconnect(&all, k);
    }
    settle(all.cell);
    const struct zookeeper_counts left = zookeeper_counts(all.cell->service);
    assert(left.connections + left.outstanding + left.watches + left.watched_paths == 0);
    cell_end(all.cell);
    return 0;
}
