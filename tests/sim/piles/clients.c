/* SPDX-License-Identifier: Apache-2.0
 *
 * The clients of piles.  They call the master's service directly, and send their requests in
 * batches, as the daemon's loop reads only a limited number of them in a turn.
 */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/piles/internal.h"

enum {
    BATCH_MAX = SERVICE_BATCH_COMMANDS,
    BATCH_NAME_BYTES = 128 * 1024, /* Names are checked byte by byte. */
    SESSION_BATCH_MAX = LEASE_OUTCOMES_MAX - 1,
    WITHIN_MS = 40000,
    LEVEL_MS = 2000,
    MANY_READS = 40, /* Large ones that take several turns. */
    TAG_AWAITED = 1,
    TAG_IGNORED = 2,
};

struct invalidation {
    uint64_t session, number;
};

static struct {
    struct client *clients; /* By number, from 1. */
    uint32_t count, capacity;
    uint64_t epoch;
    bool has_failed_over;
    uint64_t batch;
    uint32_t sent; /* In this batch, like the next. */
    size_t name_bytes;
    uint32_t unanswered;
    struct invalidation *invalidations; /* To acknowledge. */
    size_t invalidations_count, invalidations_capacity;
} all;

void clients_start(uint32_t count)
{
    clients_stop();
    all.clients = calloc(count + 1, sizeof *all.clients);
    assert(all.clients != NULL);
    all.capacity = count;
}

void clients_stop(void)
{
    free(all.clients);
    free(all.invalidations);
    memset(&all, 0, sizeof all);
}

struct client *clients_add(struct pile *pile, uint32_t count)
{
    assert(all.count + count <= all.capacity);
    struct client *first = &all.clients[all.count + 1];
    for (uint32_t i = 0; i < count; i++) {
        first[i] = (struct client){.number = ++all.count, .pile = pile};
    }
    return first;
}

/* -------------------------------------------------------------------- time */

static void submit(struct client *c, struct wire_request *request)
{
    request->caller.client = c->number;
    request->if_generation = request->if_instance = LEASE_ANY;
    request->secret = PILE_TEXT("secret");
    if (request->caller.principal.size == 0) {
        const size_t size = strlen(c->principal);
        request->caller.principal = size > 0 ? bytes_of(c->principal, size) : PILE_TEXT("user");
    }
    service_request(host_begin_input(), host_now_ms(), request);
    host_end_input();
}

void clients_pass(void)
{
    const uint64_t deadline_ms = host_now_ms() + WITHIN_MS;
    for (host_pass(); host_master() == NULL; host_pass()) {
        if (host_now_ms() > deadline_ms) {
            piles_fail("liveness", "no master serves");
        }
    }
    const uint64_t epoch = lease_position(master_state()).epoch;
    if (epoch != all.epoch) {
        all.has_failed_over = all.epoch != 0;
        all.epoch = epoch;
        all.unanswered = 0;
        all.invalidations_count = 0;
    }
    for (uint32_t i = 0; i < BATCH_MAX && all.invalidations_count > 0; i++) {
        const struct invalidation owed = all.invalidations[--all.invalidations_count];
        submit(&all.clients[owed.session], &(struct wire_request){.method = OP_CACHE_ACK,
                                                                  .caller.tag = TAG_IGNORED,
                                                                  .session = owed.session,
                                                                  .cache_number = owed.number});
    }
}

void clients_await_level(void)
{
    for (const uint64_t until_ms = host_now_ms() + LEVEL_MS; host_now_ms() < until_ms;) {
        clients_pass();
    }
}

void clients_drain(void)
{
    const uint64_t deadline_ms = host_now_ms() + WITHIN_MS;
    for (clients_pass(); all.unanswered > 0; clients_pass()) {
        if (host_now_ms() > deadline_ms) {
            piles_fail("liveness", "%u requests have no reply", all.unanswered);
        }
    }
    all.batch++;
    all.sent = 0;
    all.name_bytes = 0;
}

uint64_t clients_epoch(void)
{
    return all.epoch;
}

/* ---------------------------------------------------------------- requests */

static void join_batch(struct client *c)
{
    if (all.sent == BATCH_MAX || all.name_bytes >= BATCH_NAME_BYTES ||
        (c->batch == all.batch && c->requests - c->acknowledged == SESSION_BATCH_MAX)) {
        clients_drain();
    }
    if (c->batch != all.batch) {
        c->batch = all.batch;
        c->acknowledged = c->withholds_acks ? 0 : c->requests;
    }
    c->epoch = all.epoch;
    all.sent++;
}

void client_send(struct client *c, struct wire_request request)
{
    join_batch(c);
    all.name_bytes += request.name.size;
    request.caller.tag = request.wait_ms != 0 ? TAG_IGNORED : TAG_AWAITED;
    all.unanswered += request.wait_ms == 0;
    if (request.request != 0) {
        request.request = ++c->requests;
        request.ack_floor = c->acknowledged;
    }
    submit(c, &request);
}

void client_send_numbered(struct client *c, struct wire_request request)
{
    request.session = c->number;
    request.request = 1;
    client_send(c, request);
}

void client_open_session(struct client *c, uint32_t lease_ms)
{
    client_send(c, (struct wire_request){.method = OP_SESSION_OPEN,
                                         .session = c->number,
                                         .lease_ms = lease_ms,
                                         .cache = pile_is(c->pile, CACHES)});
}

void client_disconnect(struct client *c)
{
    join_batch(c);
    service_disconnected(host_begin_input(), c->number);
    host_end_input();
}

void clients_disconnect_all(void)
{
    for (uint32_t number = 1; number <= all.count; number++) {
        client_disconnect(&all.clients[number]);
    }
}

void client_connect_zookeeper(struct client *c, uint32_t timeout_ms)
{
    const struct zookeeper_offer offer = {.session = c->number};
    uint8_t packet[64];
    struct writer w = writer_over(packet, sizeof packet);
    write_u32(&w, 0);
    write_u64(&w, 0);
    write_u32(&w, timeout_ms);
    write_u64(&w, c->epoch == 0 ? 0 : c->number);
    write_bytes(&w, bytes_of(offer.password, sizeof offer.password));
    join_batch(c);
    c->has_missed = c->is_closing = false;
    c->unanswered = 1;
    all.unanswered++;
    const struct zookeeper_request hello = {.client = c->number,
                                            .packet = bytes_of(packet, w.size)};
    zookeeper_connect(host_begin_input(), host_now_ms(), &hello, &offer);
    host_end_input();
}

void client_send_packet(struct client *c, struct bytes packet)
{
    join_batch(c);
    c->requests++;
    c->unanswered++;
    all.unanswered++;
    zookeeper_request(host_begin_input(), host_now_ms(),
                      &(struct zookeeper_request){.client = c->number, .packet = packet});
    host_end_input();
}

bool client_awaits(const struct client *c, uint64_t changes)
{
    return c->changes < changes && !c->has_missed && c->epoch == all.epoch;
}

/* ------------------------------------------------------------------ output */

static void check_closed(const struct client *c)
{
    if (!pile_is(c->pile, EACH) && !pile_is_gone(c->pile)) {
        piles_fail("close", "%s: the close is answered while item %u is left", c->pile->kind->name,
                   c->pile->gone);
    }
}

/* The other client reads once, after the owner has sent all its reads. */
static void count_read(struct client *c)
{
    const struct pile *pile = c->pile;
    c->changes++;
    if (c == pile->other && pile->owner->changes == pile->count &&
        pile->count % BATCH_MAX >= MANY_READS && !all.has_failed_over) {
        piles_fail("fairness", "%s: a read has waited for all of them", pile->kind->name);
    }
}

void piles_reply(const struct service_reply *reply)
{
    struct client *c = &all.clients[reply->client];
    if (reply->tag != TAG_AWAITED) {
        return;
    }
    all.unanswered--;
    if (reply->op == OP_NODE_GET && pile_is(c->pile, READS)) {
        count_read(c);
    }
    if (c->may_be_refused) {
        c->refused += reply->outcome == SERVICE_LOW_MEMORY ||
                      reply->outcome == SERVICE_OVERLOADED || reply->rc == LEASE_OUTCOMES_FULL;
    } else if (reply->outcome == SERVICE_DONE && reply->op == OP_SESSION_CLOSE) {
        check_closed(c);
    } else if (reply->outcome != SERVICE_DONE && !reply->cached && !all.has_failed_over) {
        piles_fail("pile", "%s: %s fails: %s", c->pile->kind->name, operation_name(reply->op),
                   reply->outcome == SERVICE_REFUSED ? lease_rc_text(reply->rc)
                                                     : service_outcome_text(reply->outcome));
    }
}

void piles_event(const struct service_event *event)
{
    struct client *c = &all.clients[event->client];
    c->changes += event->kind == SERVICE_EVENT_CHANGE ? event->count : 0;
    c->has_missed |= event->kind == SERVICE_EVENT_GAP;
    if (event->kind != SERVICE_EVENT_INVALIDATE) {
        return;
    }
    if (all.invalidations_count == all.invalidations_capacity) {
        all.invalidations_capacity = 2 * all.invalidations_capacity + BATCH_MAX;
        all.invalidations =
            realloc(all.invalidations, all.invalidations_capacity * sizeof *all.invalidations);
        assert(all.invalidations != NULL);
    }
    all.invalidations[all.invalidations_count++] =
        (struct invalidation){event->session, event->number};
}

static void receive_packets(struct client *c, const struct zookeeper_send *send)
{
    for (struct reader r = reader_over(send->packets); read_left(&r) > 0;) {
        struct reader packet = reader_over(read_bytes(&r));
        c->changes += (int32_t)read_u32(&packet) == ZK_XID_EVENT;
    }
    if (c->is_closing && send->answered > 0) {
        check_closed(c);
    }
    const uint32_t answered = send->closed != NULL ? c->unanswered : send->answered;
    c->unanswered -= answered;
    all.unanswered -= answered;
    c->has_missed |= send->closed != NULL;
    c->refused += send->refused != NULL;
}

void piles_zookeeper(const struct zookeeper_output *output)
{
    for (uint32_t i = 0; i < output->answers_count; i++) {
        const struct zookeeper_answer *answer = &output->answers[i];
        struct client *c = &all.clients[answer->client];
        const bool has_failed = answer->error != ZK_OK && answer->type != ZK_EXISTS;
        if (c->may_be_refused) {
            c->refused += has_failed && answer->type == ZK_CREATE;
        } else if (has_failed && !all.has_failed_over) {
            piles_fail("pile", "%s: %s fails: %s", c->pile->kind->name, zk_type_name(answer->type),
                       zk_error_name(answer->error));
        }
    }
    for (uint32_t i = 0; i < output->sends_count; i++) {
        receive_packets(&all.clients[output->sends[i].client], &output->sends[i]);
    }
}
