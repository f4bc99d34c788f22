/* SPDX-License-Identifier: Apache-2.0
 *
 * serve.c -- executes the requests of a connection in their order.
 *
 * Consecutive writes go through the log together.  Any other request waits until the writes before
 * it are applied, and holds back all requests after it.  A write is never refused for load: it
 * waits, and so does the connection.
 */
#include "lockd/core/znode/internal.h"

#include "lockd/core/access/shortage.h"

#include "paxos/base/pure.h"

enum {
    REQUEST_HEAD = 8, /* The xid and the type. */
    REQUEST_COST = 256,    /* A request that has waited counts as this many bytes of output. */
    COMMAND_HEAD_MAX = 64, /* What a command has besides its identities and its packet. */
    THROTTLES_PER_TIMEOUT = 6,
};

#define ABOVE_XIDS (UINT64_C(1) << 32) /* Lower request ids count as acknowledged. */

enum progress { WAITS, QUEUED, ANSWERED };

static void delay(struct service *s, struct zk_connection *c, uint64_t until_ms)
{
    c->resume_ms = until_ms;
    list_remove(&c->ready_at);
    list_push_back(&s->zookeeper->delayed, &c->ready_at);
}

static bool sets_watches(const struct zk_request *q)
{
    return q->type == ZK_SET_WATCHES || q->type == ZK_SET_WATCHES2;
}

/* A client takes a positive zxid as proof that it has all events up to that one.  On a new
 * connection, it authenticates before it sets its watches again, so those replies must have none.
 * Nor has the reply to a batch of watches, because the client may lose the connection before it
 * has sent the next batch.  The two values for "none" are ZooKeeper's. */
static int64_t zxid_of_reply(const struct service *s, const struct zk_request *q,
                             enum zk_error error)
{
    if (q->type == ZK_AUTH || q->type == ZK_SASL || sets_watches(q)) {
        return 0;
    }
    return error == ZK_UNIMPLEMENTED ? ZK_NO_ZXID : znode_counts(s->state).zxid;
}

struct writer zk_reply_begin(struct service *s, struct zk_connection *c, const struct zk_request *q,
                             enum zk_error error, size_t room)
{
    struct writer w = zk_packet_begin(s, c, ZK_REPLY_HEAD + room);
    zk_write_head(&w, q->xid, zk_overtakes(s, c, q->type) ? 0 : zxid_of_reply(s, q, error), error);
    return w;
}

/* ------------------------------------------------------------------ writes */

/* Which shortages forbid the operation?  Locks keep working until a shortage is critical, and so
 * does setACL, which may take rights away. */
static unsigned forbidden_by(const struct zk_request *q)
{
    const bool is_ephemeral = q->number == ZK_EPHEMERAL || q->number == ZK_EPHEMERAL_SEQUENTIAL;
    if (q->type == ZK_SET_ACL ||
        (zk_is(q->type, ZK_CREATES) && is_ephemeral && q->data.size <= LEASE_EVENT_CONTENT_MAX)) {
        return PAXOS_DISK_CRITICAL | PAXOS_MEMORY_CRITICAL;
    }
    return zk_is(q->type, ZK_CREATES) || q->type == ZK_SET_DATA ? PAXOS_DISK_LOW | PAXOS_MEMORY_LOW
                                                                : 0;
}

/* A command that is larger than the whole queue would wait forever. */
static bool fits_queue(const struct service *s, const struct zk_connection *c, struct bytes packet)
{
    return COMMAND_HEAD_MAX + c->identities_size + packet.size <= s->config.queue_bytes_max;
}

static bool lacks_space(const struct service *s, const struct zk_request *q)
{
    unsigned shortages = forbidden_by(q);
    struct reader r = reader_over(q->rest);
    struct zk_request operation;
    while (s->cell_shortages != 0 && q->type == ZK_MULTI && zk_next_operation(&r, &operation)) {
        shortages |= forbidden_by(&operation);
    }
    return s->cell_shortages != 0 && (shortages_of(s, ZNODE_PRINCIPAL) & shortages) != 0;
}

/* The writes of a connection wait for the events of its earlier ones, or a stream of them would
 * leave all watchers behind.  Its pings wait too, so its replies must keep the session alive. */
static bool is_throttled(struct service *s, struct zk_connection *c)
{
    if (!zk_causes_lag(s, c)) {
        return false;
    }
    if (c->throttled_ms == 0) {
        c->throttled_ms = s->now_ms + c->timeout_ms / THROTTLES_PER_TIMEOUT;
    }
    return s->now_ms < c->throttled_ms;
}

static enum progress queue_command(struct service *s, struct zk_connection *c,
                                   struct lease_command *command)
{
    if (zk_reads_pause_writes(s) || (command->type == LEASE_CMD_ZNODE && is_throttled(s, c)) ||
        !zk_queue_command(s, c, command)) {
        delay(s, c, s->now_ms + ZK_RETRY_MS);
        return WAITS;
    }
    c->state = command->type == LEASE_CMD_SESSION_CLOSE ? ZK_CLOSING : c->state;
    c->not_before_ms = c->throttled_ms = 0;
    return QUEUED;
}

void zk_answer_command(struct service *s, struct zk_connection *c,
                       const struct lease_command *command, const struct lease_result *result)
{
    const struct zk_queued *first = c->first;
    const bool closes = command->type == LEASE_CMD_SESSION_CLOSE;
    struct reader request =
        reader_over(closes ? bytes_of(first->bytes, first->size) : command->packet);
    const int32_t xid = (int32_t)read_u32(&request);
    struct zookeeper_answer answer = {.tag = first->tag, .type = (int32_t)read_u32(&request)};
    struct writer w;
    zk_charge_writer(s, c);
    zk_catch_up(s, c);
    if (closes) {
        c->is_over = true;
        w = zk_reply_begin(s, c, &(struct zk_request){.xid = xid, .type = answer.type}, ZK_OK,
                           /* room= */ 0);
    } else {
        struct reader reply = reader_over(result->znode_reply);
        (void)read_raw(&reply, ZK_REPLY_HEAD - sizeof(int32_t));
        answer.error = (enum zk_error)(int32_t)read_u32(&reply);
        w = zk_packet_begin(s, c, reply.size);
        write_raw(&w, reply.data, reply.size);
    }
    zk_reply_end(s, c, &w, answer, first->size);
    zk_dequeue(s, c);
    if (closes) {
        zk_close(s, c, "the client has closed its session");
    } else if (c->first == c->waiting) {
        zk_make_ready(s, c);
    }
}

/* ---------------------------------------------------------- other requests */

/* For the requests whose replies have no results from the tree. */
static enum zk_error execute_other(struct service *s, struct zk_connection *c,
                                   const struct zk_request *q, struct bytes proven)
{
    switch (q->type) {
    case ZK_AUTH:
        return proven.data != NULL && zk_add_identities(s, c, proven) ? ZK_OK : ZK_AUTH_FAILED;
    case ZK_SASL:
        return ZK_AUTH_FAILED;
    case ZK_RECONFIG:
        return ZK_RECONFIG_DISABLED;
    case ZK_SET_WATCHES:
    case ZK_SET_WATCHES2:
        return ZK_OK; /* zk_set_watches() has finished. */
    default:
        return zk_watch_request(s, c, q);
    }
}

/* `error` is ZK_OK unless the request is refused without being executed. */
static enum progress answer(struct service *s, struct zk_connection *c,
                            const struct zookeeper_request *request, const struct zk_request *q,
                            enum zk_error error)
{
    struct writer w;
    if (error == ZK_OK && sets_watches(q) && !zk_set_watches(s, c, q)) {
        delay(s, c, s->now_ms);
        return WAITS;
    }
    if (error == ZK_OK && zk_is(q->type, ZK_READS)) {
        if (!zk_read(s, c, q, &w, &error)) {
            return WAITS;
        }
        zk_watch_read(s, c, q, error);
    } else {
        error = error == ZK_OK ? execute_other(s, c, q, request->proven) : error;
        w = zk_reply_begin(s, c, q, error, sizeof(int32_t));
        if (q->type == ZK_ADD_WATCH && error == ZK_OK) {
            write_u32(&w, ZK_OK);
        }
    }
    const struct zookeeper_answer answered = {.tag = request->tag, .type = q->type, .error = error};
    zk_reply_end(s, c, &w, answered, request->packet.size);
    if (error == ZK_AUTH_FAILED) {
        zk_refuse(s, c,
                  q->type == ZK_SASL
                      ? "it uses SASL, which lockd lacks; set zookeeper.sasl.client=false"
                      : "its authentication has an unknown scheme, or is one too many");
    } else if (error == ZK_UNIMPLEMENTED) {
        zk_refuse(s, c, "it has sent a request of an unknown type");
    }
    c->not_before_ms = 0;
    return ANSWERED;
}

/* ------------------------------------------------------------------- order */

/* A sync makes the following reads linearizable, so it needs a round that began after it came. */
static bool is_synced(struct service *s, struct zk_connection *c)
{
    if (!c->is_syncing) {
        zk_request_round(s, c);
    }
    c->is_syncing = list_linked(&c->round_at);
    return !c->is_syncing;
}

static bool has_room_for_output(struct service *s, struct zk_connection *c)
{
    if (s->zookeeper->turn_bytes >= ZK_TURN_BYTES && c != s->zookeeper->costly_reader) {
        delay(s, c, s->now_ms);
        return false;
    }
    return !c->slow && c->held_bytes + c->output.packets.size < ZK_OUTPUT_PAUSE;
}

/* No watch may change while others are becoming due.  Two kinds of requests add packets to the
 * output that can't be held, so they wait for the replies that are. */
static bool waits_for_events(struct service *s, struct zk_connection *c, const struct zk_request *q)
{
    if (s->zookeeper->triggered != NULL && (q->watch || !zk_is(q->type, ZK_READS))) {
        delay(s, c, s->now_ms + s->zookeeper->rest_ms);
        return true;
    }
    return c->first_held != NULL && (sets_watches(q) || q->type == ZK_CLOSE_SESSION);
}

/* A client may send requests behind its handshake, give the connection up, and continue on another
 * one.  If that handshake arrives late, the first request behind it has a lower xid than the
 * session's last write.  A low xid proves nothing if the client counts from 0 or 1 on each
 * connection, or is a new process, which has no zxid. */
static bool is_abandoned(const struct service *s, struct zk_connection *c, int32_t xid)
{
    enum { XIDS_BEHIND_MAX = 1 << 16 }; /* Few, because xids wrap around. */
    struct lease_session session;
    if (c->has_numbered || xid < 0) {
        return false;
    }
    c->has_numbered = true;
    return xid > 1 && c->last_zxid > 0 && lease_session_get(s->state, c->session->id, &session) &&
           (uint32_t)session.ack_floor - (uint32_t)xid < XIDS_BEHIND_MAX;
}

/* Call it when no earlier request of the connection waits. */
static enum progress serve(struct service *s, struct zk_connection *c,
                           const struct zookeeper_request *request)
{
    struct zk_request q;
    if (c->state != ZK_SERVING || s->closing) {
        return WAITS;
    }
    enum zk_error error = zk_request_decode(request->packet, &q);
    if (is_abandoned(s, c, q.xid)) {
        zk_close(s, c, "its session has sent later requests on another connection");
        return WAITS;
    }
    if (zk_admit(s, c, q.type, request->packet.size) > s->now_ms) {
        delay(s, c, c->not_before_ms);
        return WAITS;
    }
    if (error == ZK_OK && zk_is(q.type, ZK_WRITES)) {
        if (!lacks_space(s, &q) && fits_queue(s, c, request->packet)) {
            return queue_command(s, c,
                                 &(struct lease_command){.type = LEASE_CMD_ZNODE,
                                                         .packet = request->packet,
                                                         .identities = zk_identities(c)});
        }
        error = ZK_SYSTEM_ERROR;
    }
    if (c->session->commands > 0 || !has_room_for_output(s, c) || waits_for_events(s, c, &q) ||
        (q.type == ZK_SYNC && !is_synced(s, c))) {
        return WAITS;
    }
    if (q.type == ZK_CLOSE_SESSION) {
        struct lease_command command = {.type = LEASE_CMD_SESSION_CLOSE, .request = ABOVE_XIDS};
        return queue_command(s, c, &command);
    }
    return answer(s, c, request, &q, error);
}

void zookeeper_request(struct service *s, uint64_t now_ms, const struct zookeeper_request *request)
{
    service_set_time(s, now_ms);
    struct zk_connection *c = zk_connection_find(s, request->client);
    if (c == NULL || c->state == ZK_CLOSED) {
        return;
    }
    if (request->packet.size < REQUEST_HEAD) { /* A reply would have no xid. */
        zk_refuse(s, c, "it has sent a packet without a header");
        return;
    }
    zk_renew_if_due(s, c);
    const enum progress progress = c->waiting == NULL ? serve(s, c, request) : WAITS;
    if (progress != ANSWERED) {
        struct zk_queued *queued =
            zk_enqueue(s, c, request, /* stores= */ progress == WAITS || c->state == ZK_CLOSING);
        c->waiting = c->waiting == NULL && progress == WAITS ? queued : c->waiting;
    }
}

static void serve_queue(struct service *s, struct zk_connection *c)
{
    enum progress progress = ANSWERED;
    while (c->waiting != NULL && progress != WAITS) {
        const struct zk_queued *q = c->waiting;
        const struct zookeeper_request request = {
            .tag = q->tag,
            .packet = bytes_of(q->bytes, q->size),
            .proven = q->proven_size == UINT32_MAX ? bytes_of(NULL, 0)
                                                   : bytes_of(q->bytes + q->size, q->proven_size),
        };
        progress = serve(s, c, &request);
        s->zookeeper->turn_bytes += REQUEST_COST + q->size;
        if (progress == QUEUED) {
            c->waiting = q->next;
        } else if (progress == ANSWERED) {
            zk_dequeue(s, c);
        }
    }
}

void zk_serve_ready(struct service *s)
{
    struct zookeeper *z = s->zookeeper;
    struct zk_connection *c;
    while (z->turn_bytes < ZK_TURN_BYTES &&
           (c = LIST_FRONT(&z->ready, struct zk_connection, ready_at)) != NULL) {
        list_remove(&c->ready_at);
        serve_queue(s, c);
    }
}

/* Serves at least one, so that other requests can't starve them. */
void zk_serve_costly(struct service *s)
{
    struct zookeeper *z = s->zookeeper;
    struct zk_connection *c;
    for (bool has_room = true;
         has_room && (c = LIST_FRONT(&z->costly, struct zk_connection, ready_at)) != NULL;
         has_room = z->turn_bytes < ZK_TURN_BYTES) {
        list_remove(&c->ready_at);
        z->costly_reader = c;
        serve_queue(s, c);
        z->costly_reader = NULL;
    }
}
