/* SPDX-License-Identifier: Apache-2.0
 *
 * Clients that behave like ZooKeeper's Java client.  They pipeline their requests, send a ping
 * after a third of the timeout, and give a connection up after two thirds.  They register a watch
 * when its reply arrives, and set it again on each new connection, after they have authenticated.
 */
#include "tests/sim/zookeeper/internal.h"

enum {
    TICK_US = 40000,
    REDIAL_US_MAX = 200000,
    BURST_MAX = 40,
    PACKET_MAX = 16384,
    SMALL_DATA = 8,
    LARGE_DATA = 5000, /* It is stored in a row of its own. */
    TTL_MS = 700,
};

static const char *const data_paths[] = {"/a", "/b", "/c"};

static void trace(struct zoo *z, const struct zoo_client *c, const char *what, const char *text)
{
    world_trace(&z->world, WORLD_CLIENT + c->index, what, "session %" PRIu64 " connection %u: %s",
                c->session, c->connection, text);
}

/* ---------------------------------------------------------------- requests */

static void write_watches(const struct zoo_client *c, struct writer *w)
{
    write_u64(w, (uint64_t)c->zxid);
    for (enum zoo_watch_kind kind = OF_DATA; kind < WATCH_KINDS; kind++) {
        struct writer head = writer_over(write_reserve(w, sizeof(uint32_t)), sizeof(uint32_t));
        uint32_t count = 0;
        for (uint32_t i = 0; i < c->watches_count; i++) {
            if (c->watches[i].kind == kind) {
                write_bytes(w, bytes_of(c->watches[i].path, strlen(c->watches[i].path)));
                count++;
            }
        }
        write_u32(&head, count);
    }
}

void zoo_write_arguments(struct zoo *z, int32_t type, const char *path, int32_t number,
                         struct writer *w)
{
    static const uint8_t data[LARGE_DATA];
    const bool is_large = !z->world.plan.tight && zoo_percent(z, 3);
    write_bytes(w, bytes_of(path, strlen(path)));
    if (zk_is(type, ZK_CREATES) || type == ZK_SET_DATA) {
        write_bytes(w, bytes_of(data, is_large ? LARGE_DATA : SMALL_DATA));
    }
    if (zk_is(type, ZK_CREATES)) {
        write_u32(w, 1);
        write_u32(w, ZK_MAY_ALL);
        zk_write_id(w, (struct zk_id){ZK_TEXT("world"), ZK_TEXT("anyone")});
        write_u32(w, (uint32_t)number);
    } else if (zk_is(type, ZK_WRITES) || type == ZK_CHECK) {
        write_u32(w, (uint32_t)ZK_ANY_VERSION);
    } else if (type == ZK_GET_DATA || type == ZK_EXISTS || type == ZK_GET_CHILDREN2) {
        write_u8(w, (uint8_t)number);
    }
    if (type == ZK_CREATE_TTL) {
        write_u64(w, TTL_MS);
    }
}

struct zoo_request *zoo_send(struct zoo *z, struct zoo_client *c, int32_t type, const char *path,
                             int32_t number)
{
    struct zoo_connection *k = &z->connections[c->connection];
    z->requests = zoo_grow(z->requests, z->requests_count, sizeof *z->requests);
    const uint32_t xid = z->requests_count++;
    struct zoo_request *q = &z->requests[xid];
    *q = (struct zoo_request){.connection = c->connection,
                              .type = type,
                              .watch = zk_is(type, ZK_READS) && number != 0,
                              .writes_before = k->writes_sent,
                              .shown_zxid = z->shown_zxid};
    snprintf(q->path, sizeof q->path, "%s", path);
    k->writes_sent += zk_is(type, ZK_WRITES);
    z->requests[k->last].next = xid;
    k->last = xid;
    k->unanswered = k->unanswered == 0 ? xid : k->unanswered;

    uint8_t packet[PACKET_MAX];
    struct writer w = writer_over(packet, sizeof packet);
    write_u32(&w, xid);
    write_u32(&w, (uint32_t)type);
    if (type == ZK_SET_WATCHES) {
        write_watches(c, &w);
    } else if (type == ZK_MULTI || type == ZK_MULTI_READ) {
        zoo_multi_write(z, type, &w);
    } else if (type == ZK_SET_ACL) {
        q->readers = zoo_rights_write(z, c, &w);
    } else if (type == ZK_AUTH) {
        write_u32(&w, 0);
        zk_write_id(&w, (struct zk_id){ZK_TEXT("digest"), ZK_TEXT("user:password")});
    } else if (path[0] != '\0') {
        zoo_write_arguments(z, type, path, number, &w);
    }
    assert(!w.failed);
    world_trace(&z->world, WORLD_CLIENT + c->index, "send", "xid %u %s %s", xid,
                zk_type_name(type), path);
    c->sent_us = z->world.now_us;
    zoo_transmit(z, c->connection, bytes_of(packet, w.size));
    return q;
}

/* The requests that judge.c passes on to multi.c and rights.c, or checks against the recipe. */
static void send_special(struct zoo *z, struct zoo_client *c)
{
    static const struct {
        int32_t type, number;
        const char *path;
    } choices[] = {{ZK_MULTI, 0, ""},             {ZK_MULTI, 0, ""},
                   {ZK_MULTI_READ, 0, ""},        {ZK_GET_DATA, 1, ZOO_PAIR},
                   {ZK_CREATE, 0, ZOO_GUARDED},   {ZK_SET_ACL, 0, ZOO_GUARDED},
                   {ZK_GET_DATA, 0, ZOO_GUARDED}, {ZK_GET_ACL, 0, ZOO_GUARDED},
                   {ZK_WHO_AM_I, 0, ""},          {ZK_GET_EPHEMERALS, 0, ZOO_LOCK}};
    const uint64_t choice = rng_below(&z->rng, sizeof choices / sizeof *choices);
    zoo_send(z, c, choices[choice].type, choices[choice].path, choices[choice].number);
}

static void send_any(struct zoo *z, struct zoo_client *c)
{
    static const struct {
        int32_t type, number;
    } choices[] = {{ZK_CREATE, ZK_PERSISTENT}, {ZK_CREATE, ZK_EPHEMERAL}, {ZK_CREATE_TTL, ZK_TTL},
                   {ZK_DELETE, 0},   {ZK_SET_DATA, 0}, {ZK_SET_DATA, 0},  {ZK_SET_DATA, 0},
                   {ZK_GET_DATA, 0}, {ZK_GET_DATA, 1}, {ZK_EXISTS, 1},    {ZK_GET_CHILDREN2, 1},
                   {ZK_SYNC, 0}};
    const uint64_t choice = rng_below(&z->rng, sizeof choices / sizeof *choices);
    const int32_t type = choices[choice].type;
    const char *path = data_paths[rng_below(&z->rng, sizeof data_paths / sizeof *data_paths)];
    zoo_send(z, c, type, type == ZK_GET_CHILDREN2 ? ZOO_LOCK : path, choices[choice].number);
}

/* ---------------------------------------------------------------- sessions */

static void dial(struct zoo *z, struct zoo_client *c)
{
    uint8_t packet[64];
    struct writer w = writer_over(packet, sizeof packet);
    write_u32(&w, 0);
    write_u64(&w, (uint64_t)c->zxid);
    /* Every third client alternates between the extremes, and so renegotiates its timeout. */
    write_u32(&w, c->index % 3 != 2                         ? c->timeout_ms
                  : c->timeout_ms == ZOOKEEPER_TIMEOUT_MS_MIN ? ZOO_TIMEOUT_MS_MAX
                                                              : ZOOKEEPER_TIMEOUT_MS_MIN);
    write_u64(&w, c->session);
    write_bytes(&w, bytes_of(c->password, sizeof c->password));
    c->connection = zoo_dial(z, c);
    c->received_us = z->world.now_us;
    trace(z, c, "dial", "handshake");
    zoo_transmit(z, c->connection, bytes_of(packet, w.size));
}

static void forget_session(struct zoo_client *c)
{
    c->session = 0;
    c->is_closing = false;
    c->watches_count = 0;
    c->recipe = (struct zoo_recipe){.grants = c->recipe.grants};
}

void zoo_client_disconnect(struct zoo *z, struct zoo_client *c, const char *reason)
{
    trace(z, c, "lost", reason);
    if (z->is_settled && c->is_connected && !c->is_closing) {
        world_fail(&z->world, "liveness", "client %u is disconnected without a fault: %s",
                   c->index, reason);
    }
    zoo_hang_up(z, c->connection);
    c->connection = 0;
    c->is_connected = false;
    c->relies_until_us = 0;
    c->dial_us = z->world.now_us + rng_below(&z->rng, REDIAL_US_MAX);
    zoo_recipe_disconnected(c);
    if (c->is_closing) {
        forget_session(c);
    }
    if (zoo_percent(z, 30) && !z->world.healed) { /* While its writes are still under way. */
        dial(z, c);
    }
}

static void receive_handshake(struct zoo *z, struct zoo_client *c, struct reader *r)
{
    (void)read_u32(r);
    const uint32_t timeout_ms = read_u32(r);
    const uint64_t session = read_u64(r);
    if (session == 0) {
        forget_session(c);
        zoo_client_disconnect(z, c, "the session has expired");
        return;
    }
    c->session = session;
    c->timeout_ms = timeout_ms;
    memcpy(c->password, read_bytes(r).data, sizeof c->password);
    c->is_connected = true;
    c->sent_us = z->world.now_us;
    trace(z, c, "accept", "connected");
    zoo_send(z, c, ZK_AUTH, "", 0);
    if (c->watches_count > 0) {
        zoo_send(z, c, ZK_SET_WATCHES, "", 0);
    }
}

static void close_session(struct zoo *z, struct zoo_client *c)
{
    c->is_closing = z->sessions[c->session].is_given_up = true;
    c->recipe = (struct zoo_recipe){.grants = c->recipe.grants};
    zoo_send(z, c, ZK_CLOSE_SESSION, "", 0);
}

/* ----------------------------------------------------------------- watches */

static struct zoo_watch *find_watch(struct zoo_client *c, const char *path)
{
    for (uint32_t i = 0; i < c->watches_count; i++) {
        if (strcmp(c->watches[i].path, path) == 0) {
            return &c->watches[i];
        }
    }
    return NULL;
}

/* The changes of a cell that was lost are forgotten, but its last packets may still arrive. */
static bool is_of_lost_cell(const struct zoo *z, const struct zoo_client *c)
{
    return z->connections[c->connection].restores != z->restores;
}

static void receive_event(struct zoo *z, struct zoo_client *c, int64_t zxid, struct reader *r)
{
    char path[ZOO_PATH_MAX];
    (void)read_u64(r);
    const struct bytes name = read_bytes(r);
    snprintf(path, sizeof path, "%.*s", (int)name.size, (const char *)name.data);
    trace(z, c, "event", path);
    struct zoo_watch *watch = find_watch(c, path);
    if (watch == NULL || (!is_of_lost_cell(z, c) &&
                          zoo_last_change(z, path, watch->kind, watch->zxid, INT64_MAX) == NULL)) {
        world_fail(&z->world, "zk-watch", "client %u gets an event for %s without a %s", c->index,
                   path, watch == NULL ? "watch" : "change");
    }
    sometimes_if(zxid < 0, zk_event_made_up_for);
    *watch = c->watches[--c->watches_count];
    zoo_recipe_event(c, path);
}

/* As in ZooKeeper, a znode may come and go unnoticed while its watcher is disconnected. */
static void check_watches(struct zoo *z, struct zoo_client *c, int64_t zxid)
{
    for (uint32_t i = 0; i < c->watches_count && !is_of_lost_cell(z, c); i++) {
        struct zoo_watch *watch = &c->watches[i];
        const struct zoo_change *change =
            zoo_last_change(z, watch->path, watch->kind, watch->zxid, zxid);
        if (change != NULL &&
            !(c->has_set_watches && watch->kind == OF_MISSING && change->event == ZK_DELETED)) {
            world_fail(&z->world, "zk-watch",
                       "client %u gets zxid %" PRId64 " without the event of %s at %" PRId64,
                       c->index, zxid, watch->path, change->zxid);
        }
        watch->zxid = zxid;
    }
    c->has_set_watches = false;
}

static void add_watch(struct zoo_client *c, const struct zoo_request *q, enum zk_error error,
                      int64_t zxid)
{
    if (!q->watch || (error != ZK_OK && q->type != ZK_EXISTS) || find_watch(c, q->path) != NULL) {
        return;
    }
    assert(c->watches_count < ZOO_WATCHES_MAX);
    struct zoo_watch *watch = &c->watches[c->watches_count++];
    memcpy(watch->path, q->path, sizeof watch->path);
    watch->kind = q->type == ZK_GET_CHILDREN2 ? OF_CHILDREN : error == ZK_OK ? OF_DATA : OF_MISSING;
    watch->zxid = zxid;
}

/* -------------------------------------------------------------------- life */

static void receive_reply(struct zoo *z, struct zoo_client *c, const struct zoo_request *q,
                          int64_t zxid, struct reader *r)
{
    const enum zk_error error = (enum zk_error)(int32_t)read_u32(r);
    z->answered++;
    c->has_set_watches = c->has_set_watches || q->type == ZK_SET_WATCHES;
    if (zxid == 0 && (q->type == ZK_AUTH || q->type == ZK_SET_WATCHES || q->type == ZK_PING ||
                      q->type == ZK_CLOSE_SESSION)) {
        return; /* The Go client records a nonzero zxid from every reply, even from this one. */
    }
    check_watches(z, c, zxid);
    add_watch(c, q, error, zxid);
    if (q->type != ZK_PING || c->index % 2 == 0) { /* Some libraries ignore the zxid of a ping. */
        c->zxid = zxid;
    }
    if (q->is_of_recipe && !c->is_closing) {
        zoo_recipe_reply(z, c, error, r);
    }
}

void zoo_client_receive(struct zoo *z, struct zoo_client *c, struct bytes packet, uint64_t left_us)
{
    struct reader r = reader_over(packet);
    c->received_us = z->world.now_us;
    if (!c->is_connected) {
        receive_handshake(z, c, &r);
    } else {
        const int32_t xid = (int32_t)read_u32(&r);
        const int64_t zxid = (int64_t)read_u64(&r);
        if (xid == ZK_XID_EVENT) {
            (void)read_u32(&r);
            receive_event(z, c, zxid, &r);
            return;
        }
        receive_reply(z, c, &z->requests[xid], zxid, &r);
    }
    if (c->is_connected && !c->is_closing) {
        c->relies_until_us = left_us + zoo_reliance_us(c->timeout_ms);
        zoo_recipe_step(z, c);
    }
}

static void work(struct zoo *z, struct zoo_client *c)
{
    const bool is_quiet = zoo_percent(z, 10); /* Only pings keep its session alive. */
    c->work_us = z->world.now_us +
                 rng_below(&z->rng, is_quiet ? 2 * WORLD_MS * c->timeout_ms : z->think_us_max);
    const bool is_idle = z->connections[c->connection].unanswered == 0;
    if (!is_idle && z->world.plan.requests_per_second > 0) {
        return; /* Or its queue would grow without end. */
    }
    const uint64_t most = is_idle && zoo_percent(z, 15) ? BURST_MAX : 3;
    for (uint64_t count = rng_between(&z->rng, 1, most); count > 0; count--) {
        (zoo_percent(z, 25) ? send_special : send_any)(z, c);
    }
    if (!z->world.healed && zoo_percent(z, 1)) {
        close_session(z, c);
    } else if (!z->world.healed && z->trouble_every_us > 0 && zoo_percent(z, 5)) {
        zoo_client_disconnect(z, c, "the connection was reset");
    }
}

static void on_tick(struct world *w, const struct event *event)
{
    struct zoo *z = zoo_of(w);
    struct zoo_client *c = &z->clients[event->a];
    const uint64_t third_us = c->timeout_ms * WORLD_MS / 3;
    world_at(w, w->now_us + rng_between(&z->rng, TICK_US / 2, TICK_US), *event);
    if (c->connection == 0) {
        if (w->now_us >= c->dial_us && (c->session != 0 || !z->is_quitting)) {
            dial(z, c);
        }
    } else if (w->now_us - c->received_us >= (c->is_connected ? 2 : 1) * third_us) {
        zoo_client_disconnect(z, c, "the replica is silent");
    } else if (!c->is_connected || c->is_closing) {
        return;
    } else if (z->is_quitting) {
        close_session(z, c);
    } else if (w->now_us >= c->work_us) {
        work(z, c);
    } else if (w->now_us - c->sent_us >= third_us) {
        zoo_send(z, c, ZK_PING, "", 0);
    } else {
        zoo_recipe_step(z, c);
    }
}

void zoo_clients_start(struct zoo *z)
{
    for (uint32_t i = 0; i < z->clients_count; i++) {
        const uint64_t timeout_ms =
            rng_between(&z->rng, ZOOKEEPER_TIMEOUT_MS_MIN, ZOO_TIMEOUT_MS_MAX);
        z->clients[i] = (struct zoo_client){.index = i, .timeout_ms = (uint32_t)timeout_ms};
        world_at(&z->world, z->world.now_us, (struct event){.run = on_tick, .a = i});
    }
}
