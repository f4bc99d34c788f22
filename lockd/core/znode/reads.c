/* SPDX-License-Identifier: Apache-2.0
 *
 * reads.c -- writes the replies to reads, the large ones over several turns.
 *
 * A reply must show one state of the tree.  So connections with a large read take turns, and new
 * writes of znodes wait while one of them reads.  The end of a session can still change the tree.
 * The read then goes to the back of the line, and begins again.
 *
 * A reply's size shows only while it is written, and one attempt may use most of a turn.  So while
 * other connections wait, a read first gets a short attempt.  If that fails, it waits in
 * zookeeper.costly for the long one, where it delays no ping, write or small read.
 */
#include "lockd/core/znode/internal.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    READ_ROOM = 256, /* The room for the first attempt to write a reply. */
    READ_GROWTH = 4, /* The factor between attempts. */
    SHORT_ATTEMPT_BYTES = 64 * 1024,
    SHORT_ATTEMPT_STEPS = 2048,
    STEP_COST = 64,  /* A step counts as this many bytes of output. */
    PIECE_BYTES = 256 * 1024,
    OUTLINE_FACTOR = 6, /* An outline is at most this many times as large as its request. */
};

/* The large read of the first connection in zookeeper.readers. */
struct zk_reading {
    uint64_t client;
    int64_t zxid;
    struct znode_cursor cursor;
    struct zk_held *first, *last; /* The pieces of the reply. */
    size_t size;                  /* Of all pieces. */
    size_t size_max;
};

/* ------------------------------------------------------------- small reads */

bool zk_read(struct service *s, struct zk_connection *c, const struct zk_request *q,
             struct writer *ret_reply, enum zk_error *ret_error)
{
    struct zookeeper *z = s->zookeeper;
    const bool others_wait = !list_empty(&z->ready) || !list_empty(&z->costly);
    const bool is_short = others_wait && c != z->costly_reader;
    const size_t room_max = is_short ? SHORT_ATTEMPT_BYTES : ZK_TURN_BYTES / 2;
    const int64_t steps =
        is_short && z->stage_steps > SHORT_ATTEMPT_STEPS ? SHORT_ATTEMPT_STEPS : z->stage_steps;
    z->costly_reader = NULL;
    for (size_t room = READ_ROOM, tried = 0; tried < room_max;) {
        struct znode_cursor cursor = {.steps = steps, .size_max = SIZE_MAX};
        struct writer w = zk_reply_begin(s, c, q, ZK_OK, room);
        *ret_error = znode_read_some(s->state, c->session->id, zk_identities(c), q, &cursor, &w);
        z->turn_bytes += STEP_COST * (size_t)(steps - cursor.steps);
        if (!w.failed && cursor.is_unfinished) {
            break;
        }
        if (!w.failed) {
            *ret_reply =
                *ret_error == ZK_OK ? w : zk_reply_begin(s, c, q, *ret_error, /* room= */ 0);
            return true;
        }
        tried = w.capacity;
        z->turn_bytes += w.size;
        room = min_of(READ_GROWTH * tried, room_max);
    }
    list_remove(&c->ready_at);
    list_push_back(is_short ? &z->costly : &z->readers, &c->ready_at);
    zk_mark_output(s, c); /* So that the buffer is freed. */
    return false;
}

/* ------------------------------------------------------------- large reads */

bool zk_reads_pause_writes(const struct service *s)
{
    return !list_empty(&s->zookeeper->readers) && s->zookeeper->read_from_ms == 0;
}

uint64_t zk_reads_wake_ms(const struct service *s)
{
    const struct zookeeper *z = s->zookeeper;
    const bool is_changing = z->writes > 0 || z->sweep_ms == UINT64_MAX;
    return list_empty(&z->readers) || is_changing || s->closing ? UINT64_MAX : z->read_from_ms;
}

/* The writes that have waited get their turn before the next read. */
static void end_reading(struct service *s)
{
    struct zookeeper *z = s->zookeeper;
    struct zk_reading *reading = z->reading;
    for (struct zk_held *piece = reading->first, *next; piece != NULL; piece = next) {
        next = piece->next;
        zk_held_free(s, piece);
    }
    table_free(s, reading->cursor.outline.data, reading->cursor.outline.capacity, 1);
    module_free(s, reading, sizeof *reading);
    z->reading = NULL;
    z->read_from_ms = s->now_ms + ZK_RETRY_MS;
}

void zk_reads_leave(struct service *s, const struct zk_connection *c)
{
    if (s->zookeeper->reading != NULL && s->zookeeper->reading->client == c->client) {
        end_reading(s);
    }
}

static void begin_reading(struct service *s, const struct zk_connection *c,
                          const struct zk_request *q)
{
    struct zk_reading *reading = module_new(s, sizeof *reading);
    reading->client = c->client;
    reading->zxid = znode_counts(s->state).zxid;
    reading->size_max = ZK_LENGTH_SIZE + zk_budget_fitted(s, ZOOKEEPER_REPLY_MAX, /* divisor= */ 3);
    reading->cursor.size_max = PIECE_BYTES;
    if (s->config.zookeeper_replies && q->type == ZK_MULTI_READ) {
        const size_t room = ZK_REPLY_HEAD + OUTLINE_FACTOR * (size_t)c->waiting->size;
        reading->cursor.outline = writer_over(table_new(s, room, 1), room);
        zk_write_head(&reading->cursor.outline, q->xid, reading->zxid, ZK_OK);
    }
    s->zookeeper->reading = reading;
}

/* The piece is written into the room of the connection's output, and copied from there. */
static enum zk_error read_piece(struct service *s, struct zk_connection *c,
                                const struct zk_request *q)
{
    struct zk_reading *reading = s->zookeeper->reading;
    struct writer w = zk_packet_begin(s, c, PIECE_BYTES + ZNODE_PIECE_ROOM);
    if (reading->first == NULL) {
        write_u32(&w, 0); /* The length, which answer_reading() sets. */
        zk_write_head(&w, q->xid, reading->zxid, ZK_OK);
    }
    const enum zk_error error =
        znode_read_some(s->state, c->session->id, zk_identities(c), q, &reading->cursor, &w);
    assert(!w.failed);
    struct zk_held *piece = zk_held_new(s, bytes_of(w.data, w.size));
    *(reading->first == NULL ? &reading->first : &reading->last->next) = piece;
    reading->last = piece;
    reading->size += w.size;
    reading->cursor.steps -= (int64_t)(w.size / STEP_COST);
    zk_mark_output(s, c);
    return reading->size > reading->size_max ? ZK_MALFORMED : error;
}

static void answer_reading(struct service *s, struct zk_connection *c, const struct zk_request *q,
                           enum zk_error error)
{
    struct zk_reading *reading = s->zookeeper->reading;
    const struct zookeeper_answer answer = {
        .tag = c->waiting->tag, .type = q->type, .error = error};
    if (error != ZK_OK) {
        const struct writer w = zk_reply_begin(s, c, q, error, /* room= */ 0);
        end_reading(s);
        zk_watch_read(s, c, q, error);
        zk_reply_end(s, c, &w, answer, c->waiting->size);
        return;
    }
    const struct writer *outline = &reading->cursor.outline;
    const size_t size = reading->size - ZK_LENGTH_SIZE;
    struct writer head = writer_over(reading->first->bytes, reading->first->size);
    write_u32(&head, (uint32_t)size);
    if (q->type == ZK_GET_EPHEMERALS) {
        (void)write_reserve(&head, ZK_REPLY_HEAD);
        write_u32(&head, reading->cursor.count);
    }
    zk_note_answer(s, c, answer, bytes_of(outline->data, outline->size), size);
    struct zk_held *pieces = reading->first;
    reading->first = NULL;
    end_reading(s);
    zk_hold(s, c, pieces, c->waiting->size);
    zk_watch_read(s, c, q, ZK_OK);
}

void zk_continue_reading(struct service *s)
{
    struct zookeeper *z = s->zookeeper;
    struct zk_connection *c = LIST_FRONT(&z->readers, struct zk_connection, ready_at);
    if (zk_reads_wake_ms(s) != 0 || z->triggered != NULL) {
        return;
    }
    struct zk_request q;
    (void)zk_request_decode(bytes_of(c->waiting->bytes, c->waiting->size), &q);
    if (z->reading == NULL) {
        begin_reading(s, c, &q);
    } else if (z->reading->zxid != znode_counts(s->state).zxid) {
        end_reading(s);
        list_remove(&c->ready_at);
        list_push_back(&z->readers, &c->ready_at);
        return;
    }
    struct znode_cursor *cursor = &z->reading->cursor;
    enum zk_error error;
    cursor->steps = z->stage_steps;
    do {
        error = read_piece(s, c, &q);
    } while (error == ZK_OK && cursor->is_unfinished && cursor->steps > 0);
    if (error != ZK_OK || !cursor->is_unfinished) {
        answer_reading(s, c, &q, error);
        c->not_before_ms = 0;
        zk_dequeue(s, c);
        list_remove(&c->ready_at);
        zk_make_ready(s, c);
    }
}
