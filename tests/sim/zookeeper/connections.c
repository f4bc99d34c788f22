/* SPDX-License-Identifier: Apache-2.0
 *
 * The connections of ZooKeeper's clients.  Each direction keeps its order, and may stall for
 * seconds.  So a replica can receive requests long after their client has moved to another
 * connection, and a client can receive a reply long before the end of the connection.
 */
#include "paxos/base/min_max.h"
#include "tests/sim/cell/net.h"
#include "tests/sim/faults/nemesis_internal.h"
#include "tests/sim/zookeeper/internal.h"

enum {
    STALL_US_MAX = 8000000,
    DEPOSED_US_MAX = 4000000,
    SLOW_US_MAX = 500000,
    LATE_END_PERCENT = 30,
};

struct packet {
    uint64_t left_us;
    size_t size;
    uint8_t bytes[];
};

static bool has_trouble(const struct zoo *z)
{
    return z->trouble_every_us > 0 && !z->world.healed;
}

static void stall(struct zoo *z, uint32_t connection, enum zoo_direction direction)
{
    uint64_t *arrives_us = &z->connections[connection].arrives_us[direction];
    const uint64_t for_us = rng_below(&z->rng, STALL_US_MAX) >> rng_below(&z->rng, 4);
    *arrives_us = max_of(*arrives_us, z->world.now_us + for_us);
}

/* Schedules the arrival of a packet, or of the connection's end if `bytes.data` is NULL. */
static void carry(struct zoo *z, uint32_t connection, enum zoo_direction direction,
                  struct bytes bytes, void (*arrive)(struct world *w, const struct event *event))
{
    struct world *w = &z->world;
    struct packet *packet = NULL;
    uint64_t earliest_us = z->clients[z->connections[connection].client].cut_until_us;
    if (bytes.data != NULL) {
        packet = sim_allocate(sizeof *packet + bytes.size);
        *packet = (struct packet){.left_us = w->now_us, .size = bytes.size};
        memcpy(packet->bytes, bytes.data, bytes.size);
    } else if (w->now_us < z->late_ends_until_us) {
        earliest_us = max_of(earliest_us, w->now_us + STALL_US_MAX);
    } else if (has_trouble(z) && zoo_percent(z, LATE_END_PERCENT)) {
        stall(z, connection, direction);
    }
    uint64_t *arrives_us = &z->connections[connection].arrives_us[direction];
    *arrives_us = max_of(max_of(*arrives_us, earliest_us), w->now_us + net_delay_us(w, &z->rng));
    world_at(w, *arrives_us, (struct event){.run = arrive, .data = packet, .a = connection});
}

/* ------------------------------------------------------------ to the client */

static void on_at_client(struct world *w, const struct event *event)
{
    struct zoo *z = zoo_of(w);
    struct zoo_client *c = &z->clients[z->connections[event->a].client];
    struct packet *packet = event->data;
    if (c->connection == event->a && packet == NULL) {
        zoo_client_disconnect(z, c, "the replica has closed the connection");
    } else if (c->connection == event->a) {
        zoo_client_receive(z, c, bytes_of(packet->bytes, packet->size), packet->left_us);
    }
    free(packet);
}

static void close_at_replica(struct zoo *z, uint32_t connection)
{
    if (!z->connections[connection].is_closed) {
        z->connections[connection].is_closed = true;
        carry(z, connection, TO_CLIENT, bytes_of(NULL, 0), on_at_client);
    }
}

static void send_packets(struct zoo *z, uint32_t connection, const struct zookeeper_send *send)
{
    struct zoo_connection *k = &z->connections[connection];
    if (send->continues != (k->unsent_size > 0)) {
        world_fail(&z->world, "zk-order", "connection %u gets a piece out of place", connection);
    }
    sometimes_if(send->continues, zk_reply_in_pieces);
    k->unsent = sim_resize(k->unsent, k->unsent_size + send->packets.size);
    memcpy(k->unsent + k->unsent_size, send->packets.data, send->packets.size);
    struct reader all = reader_over(bytes_of(k->unsent, k->unsent_size + send->packets.size));
    size_t done = 0;
    for (struct bytes packet = read_bytes(&all); !all.failed; packet = read_bytes(&all)) {
        zoo_judge_packet(z, connection, packet);
        carry(z, connection, TO_CLIENT, packet, on_at_client);
        done = all.at;
    }
    k->unsent_size = all.size - done;
    memmove(k->unsent, k->unsent + done, k->unsent_size);
}

void zoo_on_output(struct world *w, struct replica *r, const struct zookeeper_output *output)
{
    struct zoo *z = zoo_of(w);
    sometimes_if(output->limit.report, zk_request_delayed);
    for (uint32_t i = 0; i < output->sends_count; i++) {
        const struct zookeeper_send *send = &output->sends[i];
        const uint32_t connection = (uint32_t)send->client;
        if (send->packets.size > 0) {
            send_packets(z, connection, send);
        }
        if (send->closed != NULL) {
            world_trace(w, r->index + 1, "close", "connection %u: %s", connection, send->closed);
            sometimes_if(send->answered > 0 && send->packets.size == 0, zk_reply_dropped);
            sometimes_if(lease_closed_ms(z->state) != 0 && send->refused != NULL,
                         zk_session_refused);
            close_at_replica(z, connection);
        }
    }
}

/* ----------------------------------------------------------- to the replica */

/* The replica that handles the connection's event now.  NULL: the process has ended, or it is
 * stopped and has taken the event. */
static struct replica *receiver_of(struct world *w, const struct event *event)
{
    struct zoo *z = zoo_of(w);
    const struct zoo_connection *k = &z->connections[event->a];
    struct replica *r = w->replicas[k->replica];
    if (!replica_is_up(r) || replica_life(r) != k->life) {
        free(event->data);
        if (!r->dark) {
            close_at_replica(z, (uint32_t)event->a);
        }
        return NULL;
    }
    return replica_postpone(w, r, event) ? NULL : r;
}

static void pass_handshake(struct zoo *z, struct replica *r, const struct zookeeper_request *hello)
{
    z->sessions = zoo_grow(z->sessions, z->sessions_count, sizeof *z->sessions);
    struct zookeeper_offer offer = {.session = z->sessions_count++};
    memset(offer.password, (int)(offer.session % 255 + 1), sizeof offer.password);
    zookeeper_connect(r->service, replica_now_ms(&z->world, r), hello, &offer);
}

static void on_at_replica(struct world *w, const struct event *event)
{
    struct zoo *z = zoo_of(w);
    struct replica *r = receiver_of(w, event);
    if (r == NULL) {
        return;
    }
    struct zoo_connection *k = &z->connections[event->a];
    struct packet *packet = event->data;
    if (packet == NULL) {
        k->is_closed = true;
        replica_forget(w, r, event->a);
        return;
    }
    struct zookeeper_request request = {.client = event->a,
                                        .packet = bytes_of(packet->bytes, packet->size)};
    struct reader xid = reader_over(request.packet);
    const int32_t type = k->is_known ? z->requests[read_u32(&xid)].type : ZK_CONNECT;
    uint8_t identity[2 * ZOO_PATH_MAX];
    if (type == ZK_CONNECT || type == ZK_AUTH) {
        struct writer proven = writer_over(identity, sizeof identity);
        zoo_rights_prove(k->client, type, &proven);
        request.proven = bytes_of(identity, proven.size);
    }
    if (k->is_known) {
        sometimes_if(k->session != 0 && z->sessions[k->session].newest > event->a,
                     zk_request_after_move);
        zookeeper_request(r->service, replica_now_ms(w, r), &request);
    } else {
        k->is_known = true;
        pass_handshake(z, r, &request);
    }
    free(packet);
    replica_wake(w, r);
}

uint32_t zoo_dial(struct zoo *z, const struct zoo_client *c)
{
    struct world *w = &z->world;
    const struct replica *r = replica_master(w);
    if (r == NULL || zoo_percent(z, 40)) {
        r = w->replicas[rng_below(&z->rng, w->plan.replicas)];
    }
    z->connections = zoo_grow(z->connections, z->connections_count, sizeof *z->connections);
    z->connections[z->connections_count] = (struct zoo_connection){.client = c->index,
                                                                   .replica = r->index,
                                                                   .life = replica_life(r),
                                                                   .restores = z->restores,
                                                                   .session = c->session};
    return z->connections_count++;
}

void zoo_transmit(struct zoo *z, uint32_t connection, struct bytes packet)
{
    carry(z, connection, TO_REPLICA, packet, on_at_replica);
}

void zoo_hang_up(struct zoo *z, uint32_t connection)
{
    carry(z, connection, TO_REPLICA, bytes_of(NULL, 0), on_at_replica);
}

/* ------------------------------------------------------------------ faults */

/* `b`: whether the client leaves its output unread. */
static void on_slow(struct world *w, const struct event *event)
{
    struct replica *r = receiver_of(w, event);
    const struct zoo_connection *k = &zoo_of(w)->connections[event->a];
    if (r != NULL && k->is_known && !k->is_closed) {
        replica_slow(w, r, event->a, event->b != 0);
    }
}

/* The master is cut off and stopped.  When it continues, it has a successor and the pings of
 * clients that are still waiting.  They aren't going to learn that it closes their connections. */
static void depose_master(struct zoo *z)
{
    struct world *w = &z->world;
    struct replica *master = replica_master(w);
    const uint64_t for_us = rng_below(&z->rng, DEPOSED_US_MAX);
    if (master != NULL) {
        world_trace(w, WORLD_ITSELF, "nemesis", "deposes the master");
        nemesis_cut_off(w, master->index, for_us + WORLD_SECOND);
        (zoo_percent(z, 50) ? replica_pause : replica_freeze)(w, master, for_us);
        z->late_ends_until_us = w->now_us + for_us + WORLD_SECOND;
    }
}

/* The others elect a master at once, and one client moves there.  The remaining clients send
 * requests to the old master, which still relies on its lease. */
static void usurp_master(struct zoo *z, struct zoo_client *moving)
{
    struct world *w = &z->world;
    const struct replica *master = replica_master(w);
    if (master == NULL || w->plan.firm) {
        return;
    }
    world_trace(w, WORLD_ITSELF, "nemesis", "reports the living master as gone");
    nemesis_cut_off(w, master->index, WORLD_SECOND);
    nemesis_report_gone(w, master);
    zoo_client_disconnect(z, moving, "the connection was reset");
    for (struct zoo_client *c = z->clients; c < z->clients + z->clients_count; c++) {
        c->work_us = w->now_us + (c == moving ? 0 : rng_below(&z->rng, PLAN_LEASE_MS * WORLD_MS));
    }
}

/* Cuts `victim` off if no client holds the lock. */
static void cut_off_holder(struct zoo *z, struct zoo_client *victim)
{
    for (struct zoo_client *c = z->clients; c < z->clients + z->clients_count; c++) {
        victim = c->recipe.phase == HOLDING ? c : victim;
    }
    victim->cut_until_us = z->world.now_us + rng_between(&z->rng, STALL_US_MAX / 2, STALL_US_MAX);
}

static void strike(struct zoo *z, struct zoo_client *c)
{
    struct world *w = &z->world;
    const uint64_t kind = rng_below(&z->rng, 13);
    if (kind < 4) {
        zoo_client_disconnect(z, c, "the connection was reset");
    } else if (kind < 8) {
        stall(z, c->connection, kind < 6 ? TO_REPLICA : TO_CLIENT);
    } else if (kind == 8) {
        cut_off_holder(z, c);
    } else if (kind == 9) {
        depose_master(z);
    } else if (kind == 10) {
        usurp_master(z, c);
    } else {
        world_at(w, w->now_us, (struct event){.run = on_slow, .a = c->connection, .b = 1});
        world_at(w, w->now_us + rng_below(&z->rng, SLOW_US_MAX),
                 (struct event){.run = on_slow, .a = c->connection});
    }
}

static void on_trouble(struct world *w, const struct event *event)
{
    struct zoo *z = zoo_of(w);
    struct zoo_client *c = &z->clients[rng_below(&z->rng, z->clients_count)];
    if (!has_trouble(z)) {
        return;
    }
    if (c->connection != 0) {
        strike(z, c);
    }
    world_at(w, w->now_us + rng_below(&z->rng, 2 * (uint64_t)z->trouble_every_us), *event);
}

void zoo_trouble_start(struct zoo *z)
{
    world_at(&z->world, z->trouble_every_us, (struct event){.run = on_trouble});
}
