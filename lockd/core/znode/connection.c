/* SPDX-License-Identifier: Apache-2.0
 *
 * connection.c -- the connections of ZooKeeper's clients: their queues and their output.
 *
 * Replies and events share one buffer for each connection, in the order of the state's changes.
 */
#include "lockd/core/znode/internal.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* ---------------------------------------------------------------- lifetime */

static uint64_t hash_of_connection(const void *s, const struct hash_link *link)
{
    return table_hash_pair(s, HASH_ELEMENT(link, const struct zk_connection, by_client)->client, 0);
}

static bool is_of_client(const struct hash_link *link, const void *client)
{
    return HASH_ELEMENT(link, const struct zk_connection, by_client)->client ==
           *(const uint64_t *)client;
}

struct zk_connection *zk_connection_new(struct service *s, uint64_t client)
{
    struct zk_connection *c = module_new(s, sizeof *c);
    c->client = c->output.client = client;
    list_init(&c->ready_at);
    list_init(&c->round_at);
    list_init(&c->output_at);
    list_init(&c->watches);
    list_init(&c->due_at);
    list_push_back(&s->zookeeper->all, &c->all_at);
    table_insert(s, &s->zookeeper->connections, &c->by_client, hash_of_connection);
    return c;
}

struct zk_connection *zk_connection_find(const struct service *s, uint64_t client)
{
    struct hash_link *link = hash_table_find(&s->zookeeper->connections,
                                             table_hash_pair(s, client, 0), is_of_client, &client);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct zk_connection, by_client);
}

void zk_mark_output(struct service *s, struct zk_connection *c)
{
    if (!list_linked(&c->output_at)) {
        list_push_back(&s->zookeeper->with_output, &c->output_at);
    }
}

void zk_close(struct service *s, struct zk_connection *c, const char *reason)
{
    if (c->state != ZK_CLOSED) {
        c->state = ZK_CLOSED;
        c->output.closed = reason;
        list_remove(&c->ready_at);
        zk_leave_due(s, c);
        zk_reads_leave(s, c);
        zk_session_leave(s, c);
        zk_mark_output(s, c);
    }
}

void zk_refuse(struct service *s, struct zk_connection *c, const char *reason)
{
    if (c->state != ZK_CLOSED) {
        c->output.refused = c->address;
    }
    zk_close(s, c, reason);
}

void zk_dismiss(struct service *s, struct zk_connection *c)
{
    const bool is_new = c->state == ZK_OPENING || c->state == ZK_RESUMING;
    (is_new ? zk_refuse : zk_close)(s, c, "this replica is no longer the master");
}

const char *zk_gate_refusal(const struct service *s)
{
    static const char *const reasons[] = {
        [SERVICE_SERVING] = NULL,
        [SERVICE_WAITING] = "the cell waits until its group confirms it; see `lockctl health`",
        [SERVICE_RESTORED] = "the cell was restored, and its group hasn't readmitted it yet",
        [SERVICE_GIVEN_UP] = "the group has given this cell up as lost",
    };
    return reasons[service_gate(s, s->now_ms)];
}

void zk_connection_end(struct service *s, struct zk_connection *c)
{
    assert(c->state == ZK_CLOSED);
    while (c->first != NULL) {
        zk_dequeue(s, c);
    }
    while (c->first_held != NULL) {
        zk_drop_held(s, c);
    }
    s->zookeeper->buffered -= c->output.capacity;
    table_free(s, (void *)c->output.packets.data, c->output.capacity, 1);
    table_free(s, c->identities, c->identities_size, 1);
    zk_listing_drop_connection(s, c);
    list_remove(&c->output_at);
    list_remove(&c->all_at);
    table_remove(s, &s->zookeeper->connections, &c->by_client, hash_of_connection);
    list_push_back(&s->zookeeper->gone, &c->all_at);
    if (c->due.count == 0 && list_empty(&c->watches)) {
        zk_connection_free(s, c);
    }
}

void zk_connection_free(struct service *s, struct zk_connection *c)
{
    list_remove(&c->all_at);
    table_free(s, c->due.links, c->due_capacity, sizeof(struct heap_link *));
    module_free(s, c, sizeof *c);
}

void zk_make_ready(struct service *s, struct zk_connection *c)
{
    if (c->state == ZK_SERVING && c->waiting != NULL && !list_linked(&c->ready_at)) {
        list_push_back(&s->zookeeper->ready, &c->ready_at);
    }
    zk_make_due(s, c);
}

void zk_close_if_too_large(struct service *s, struct zk_connection *c)
{
    if (s->zookeeper->buffered > zk_budget_buffers(s)) {
        zk_budget_overdraw(s, c);
    }
}

/* -------------------------------------------------------------- identities */

static bool has_identity(const struct zk_connection *c, struct zk_id id)
{
    for (struct reader r = reader_over(zk_identities(c)); read_left(&r) > 0;) {
        const struct zk_id own = zk_read_id(&r);
        if (bytes_equal(own.scheme, id.scheme) && bytes_equal(own.id, id.id)) {
            return true;
        }
    }
    return false;
}

bool zk_add_identities(struct service *s, struct zk_connection *c, struct bytes identities)
{
    for (struct reader r = reader_over(identities); read_left(&r) > 0;) {
        const size_t start = r.at;
        if (has_identity(c, zk_read_id(&r))) {
            continue;
        }
        const size_t size = c->identities_size + (r.at - start);
        if (r.failed || size > ZNODE_IDENTITIES_BYTES ||
            c->identities_count == ZNODE_IDENTITIES_MAX) {
            return false;
        }
        struct writer w = writer_over(table_new(s, size, 1), size);
        write_raw(&w, c->identities, c->identities_size);
        write_raw(&w, identities.data + start, r.at - start);
        table_free(s, c->identities, c->identities_size, 1);
        c->identities = w.data;
        c->identities_size = (uint32_t)size;
        c->identities_count++;
    }
    return true;
}

/* ------------------------------------------------------------------- queue */

struct zk_queued *zk_enqueue(struct service *s, struct zk_connection *c,
                             const struct zookeeper_request *request, bool stores)
{
    const size_t stored = stores ? request->packet.size + request->proven.size : 0;
    struct zk_queued *q = table_new(s, 1, sizeof *q + stored);
    *q = (struct zk_queued){
        .tag = request->tag,
        .size = (uint32_t)request->packet.size,
        .proven_size = request->proven.data == NULL ? UINT32_MAX : (uint32_t)request->proven.size,
        .stored = (uint32_t)stored,
    };
    if (stores) {
        struct writer w = writer_over(q->bytes, stored);
        write_raw(&w, request->packet.data, request->packet.size);
        write_raw(&w, request->proven.data, request->proven.size);
    }
    *(c->first == NULL ? &c->first : &c->last->next) = q;
    c->last = q;
    c->queued_bytes += stored;
    c->queued_count++;
    s->zookeeper->buffered += stored;
    s->zookeeper->outstanding++;
    zk_close_if_too_large(s, c);
    return q;
}

void zk_dequeue(struct service *s, struct zk_connection *c)
{
    struct zk_queued *q = c->first;
    c->first = q->next;
    c->waiting = c->waiting == q ? q->next : c->waiting;
    c->queued_bytes -= q->stored;
    c->queued_count--;
    s->zookeeper->buffered -= q->stored;
    s->zookeeper->outstanding--;
    table_free(s, q, 1, sizeof *q + q->stored);
}

/* ------------------------------------------------------------------ output */

struct writer zk_packet_begin(struct service *s, struct zk_connection *c, size_t room)
{
    struct zookeeper *z = s->zookeeper;
    struct zookeeper_send *out = &c->output;
    const size_t start = out->packets.size + ZK_LENGTH_SIZE;
    z->buffered -= out->capacity;
    if (out->capacity == 0 && z->spares_count > 0) {
        out->packets.data = z->spares[--z->spares_count];
        out->capacity = ZK_OUTPUT_FIRST;
    }
    uint8_t *data = table_grow(s, (void *)out->packets.data, out->packets.size, &out->capacity,
                               max_of(start + room, ZK_OUTPUT_FIRST), 1);
    z->buffered += out->capacity;
    out->packets.data = data;
    return writer_over(data + start, out->capacity - start);
}

void zk_packet_end(struct service *s, struct zk_connection *c, const struct writer *w)
{
    struct writer length = writer_over(w->data - ZK_LENGTH_SIZE, ZK_LENGTH_SIZE);
    assert(!w->failed);
    if (c->state == ZK_CLOSED) {
        return; /* An event or a watch may be missing before this packet. */
    }
    write_u32(&length, (uint32_t)w->size);
    c->output.packets.size += ZK_LENGTH_SIZE + w->size;
    s->zookeeper->turn_bytes += ZK_LENGTH_SIZE + w->size;
    c->sent++;
    zk_mark_output(s, c);
    zk_close_if_too_large(s, c);
}

void zk_output_add(struct service *s, struct zk_connection *c, struct bytes bytes)
{
    const struct writer w = zk_packet_begin(s, c, bytes.size);
    memcpy(w.data - ZK_LENGTH_SIZE, bytes.data, bytes.size);
    c->output.packets.size += bytes.size;
    zk_mark_output(s, c);
}

void zk_note_answer(struct service *s, struct zk_connection *c, struct zookeeper_answer answer,
                    struct bytes reply, size_t size)
{
    struct zookeeper *z = s->zookeeper;
    answer.client = c->client;
    answer.session = c->session == NULL ? 0 : c->session->id;
    answer.zxid = znode_counts(s->state).zxid;
    zk_count_reply(s, answer.type, size);
    if (s->config.zookeeper_replies &&
        (zk_is(answer.type, ZK_WRITES) || answer.type == ZK_MULTI_READ)) {
        answer.reply = keep_copy(s, reply);
    }
    z->answers = table_grow(s, z->answers, z->output.answers_count, &z->answers_capacity,
                            (size_t)z->output.answers_count + 1, sizeof *z->answers);
    z->answers[z->output.answers_count++] = answer;
    c->answered++;
}

void zk_reply_end(struct service *s, struct zk_connection *c, const struct writer *w,
                  struct zookeeper_answer answer, size_t request_size)
{
    zk_note_answer(s, c, answer, bytes_of(w->data, w->size), w->size);
    if ((c->first_held != NULL || zk_is_behind(s, c)) && !zk_overtakes(s, c, answer.type)) {
        struct writer length = writer_over(w->data - ZK_LENGTH_SIZE, ZK_LENGTH_SIZE);
        write_u32(&length, (uint32_t)w->size);
        zk_mark_output(s, c); /* So that the buffer is freed. */
        zk_hold(s, c, zk_held_new(s, bytes_of(length.data, length.size + w->size)), request_size);
    } else {
        zk_count_sent(c, request_size, c->identities_size);
        zk_packet_end(s, c, w);
    }
}

static void move_output(struct service *s, struct zk_connection *c)
{
    struct zookeeper *z = s->zookeeper;
    z->sends = table_grow(s, z->sends, z->output.sends_count, &z->sends_capacity,
                          (size_t)z->output.sends_count + 1, sizeof *z->sends);
    if (c->output.refused != NULL) { /* The connection is freed before the output is read. */
        c->output.refused = memcpy(keep_bytes(s, sizeof c->address), c->address, sizeof c->address);
    }
    z->sends[z->output.sends_count++] = c->output;
    z->buffered -= c->output.capacity;
    c->output = (struct zookeeper_send){.client = c->client};
}

/* A closed connection drops the replies that wait for a round, because its client may receive them
 * long before the end of the connection. */
bool zk_send_output(struct service *s)
{
    LIST_FOR_EACH(c, &s->zookeeper->with_output, struct zk_connection, output_at) {
        if (s->zookeeper->output.sends_count == ZK_TURN_SENDS) {
            return true;
        }
        if (c->state == ZK_CLOSED) {
            if (c->output.answered > 0 && !zk_may_reply(s, c)) {
                c->output.packets.size = 0;
            }
            move_output(s, c);
            zk_connection_end(s, c);
        } else if (c->output.answered == 0 || zk_may_reply(s, c)) {
            const bool was_paused = c->output.packets.size >= ZK_OUTPUT_PAUSE;
            move_output(s, c);
            list_remove(&c->output_at);
            if (was_paused) {
                zk_make_ready(s, c);
            }
        } else if (!list_linked(&c->round_at)) {
            zk_request_round(s, c);
        }
    }
    return false;
}

/* ----------------------------------------------------------------- listing */

void zookeeper_list_clients(const struct service *s,
                            void (*visit)(void *context, const struct zookeeper_client *client),
                            void *context)
{
    LIST_FOR_EACH(c, &s->zookeeper->all, const struct zk_connection, all_at) {
        struct zookeeper_client client = {
            .address = c->address,
            .session = c->session == NULL ? 0 : c->session->id,
            .timeout_ms = c->timeout_ms,
            .queued = c->state == ZK_OPENING || c->state == ZK_RESUMING, /* The handshake. */
            .sent = c->sent,
            .has_watches = !list_empty(&c->watches),
        };
        client.queued += c->queued_count;
        client.received = c->answered + client.queued;
        visit(context, &client);
    }
}

void zookeeper_reset_clients(struct service *s)
{
    LIST_FOR_EACH(c, &s->zookeeper->all, struct zk_connection, all_at) {
        c->answered = c->sent = 0;
    }
}
