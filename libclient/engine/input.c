/* SPDX-License-Identifier: Apache-2.0
 *
 * input.c -- received bytes, split into lines and matched with calls.
 *
 * How a reply is parsed depends on the method that it answers, so its id is needed first.
 * The members of a reply may come in any order, but the daemon puts the id first.  That keeps
 * the search for it short.
 */
#include "libclient/engine/internal.h"

#include "paxos/base/prefetch.h"

#include <assert.h>
#include <string.h>

/* -------------------------------------------------------------------- the id */

/* Returns the position after the string that begins at `at`. */
static const char *skip_string(const char *at, const char *end)
{
    for (at++; at < end && *at != '"'; at++) {
        if (*at == '\\') {
            at++;
        }
    }
    return at < end ? at + 1 : end;
}

static const char *skip_blanks(const char *at, const char *end)
{
    while (at < end && (*at == ' ' || *at == '\t' || *at == '\r')) {
        at++;
    }
    return at;
}

/* If the string at `at` is the key "id", returns the start of its value; otherwise NULL. */
static const char *id_value(const char *at, const char *end)
{
    if (end - at < 5 || memcmp(at, "\"id\"", 4) != 0) {
        return NULL;
    }
    at = skip_blanks(at + 4, end);
    return at < end && *at == ':' ? skip_blanks(at + 1, end) : NULL;
}

/* The value of the outermost member "id"; NULL: there is none. */
static const char *find_id(const char *at, const char *end)
{
    int depth = 0;
    while (at < end) {
        if (*at == '"') {
            const char *id = depth == 1 ? id_value(at, end) : NULL;
            if (id != NULL) {
                return id;
            }
            at = skip_string(at, end);
            continue;
        }
        depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
        at++;
    }
    return NULL;
}

/* False: the id isn't one of the client's.  A delimiter must follow the number.  If an invalid
 * byte could end it, the shortened number could match another call, and its own call would
 * never end. */
static bool parse_id(const char *at, const char *end, uint64_t *ret_id)
{
    uint64_t id = 0;
    const char *first = at;
    for (; at < end && *at >= '0' && *at <= '9' && at - first < 17; at++) {
        id = id * 10 + (uint64_t)(*at - '0');
    }
    *ret_id = id;
    return at > first && at < end && memchr(",} \t\r", *at, 5) != NULL;
}

/* -------------------------------------------------------------------- lines */

static void on_notification(struct engine *e, uint64_t now_ms, struct bytes line)
{
    struct wire_notification n;
    char detail[WIRE_DETAIL_MAX];
    if (!wire_parse_notification(&e->memory, line, &n, detail)) {
        const bool foreign = e->link.epoch == 0 && line.size > 0 && line.chars[0] != '{';
        link_leave(e, now_ms,
                   foreign ? "it doesn't speak lockd's protocol for clients; check the port"
                           : detail);
        e->trouble_is_reply = true;
    } else if (n.notice == WIRE_CLIENT_LEAVE && e->config.use != ENGINE_RAW_REPLICA) {
        link_dismissed(e, now_ms);
    } else if (engine_is_raw(e)) {
        raw_notify(e, line);
    } else if (n.notice == WIRE_CACHE_INVALIDATE) {
        caches_invalidated(e, &n);
    } else if (n.notice != WIRE_NO_NOTICE) {
        watches_notified(e, now_ms, &n);
    }
    wire_memory_reset(&e->memory);
}

/* An error without the id of a request concerns the whole connection. */
static void on_refusal(struct engine *e, uint64_t now_ms, struct bytes line)
{
    struct wire_reply reply;
    char why[WIRE_DETAIL_MAX];
    if (!wire_parse_reply(&e->memory, OP_CELL_STATUS, line, &reply, why) ||
        reply.error == WIRE_OK || reply.message.size == 0 || reply.message.size >= sizeof why) {
        link_leave(e, now_ms, "it did not understand a request");
    } else {
        memcpy(why, reply.message.chars, reply.message.size);
        why[reply.message.size] = 0;
        if (reply.error == WIRE_DENIED) {
            link_on_refused(e, now_ms, why);
        } else {
            link_leave(e, now_ms, why);
        }
    }
    e->trouble_is_reply = true;
    wire_memory_reset(&e->memory);
}

static void on_line(struct engine *e, uint64_t now_ms, const char *line, const char *end)
{
    const struct bytes text = {.chars = line, .size = (size_t)(end - line)};
    const char *at = find_id(line, end);
    uint64_t id = 0;
    if (at == NULL) {
        if (skip_blanks(line, end) < end) {
            on_notification(e, now_ms, text);
        }
        return;
    }
    if (!parse_id(at, end, &id)) {
        on_refusal(e, now_ms, text);
        return;
    }
    struct call *c = call_of_id(e, id);
    if (c == NULL) {
        return; /* The client no longer waits for this reply. */
    }
    prefetch(c->answer, sizeof *c->answer);
    prefetch(c->session, offsetof(struct lockd_session, cache));
    prefetch(c->lock, sizeof *c->lock);
    struct wire_reply reply;
    char detail[WIRE_DETAIL_MAX];
    if (!wire_parse_reply(&e->memory, c->request.method, text, &reply, detail)) {
        call_reply_malformed(c, now_ms, detail);
    } else if (c->kind == &call_raw) {
        raw_answered(c, now_ms, &reply, text);
    } else {
        call_answered(c, now_ms, &reply);
    }
    wire_memory_reset(&e->memory);
}

/* Adds bytes to the unfinished line.  False: the link has ended. */
static bool keep(struct engine *e, uint64_t now_ms, const char *from, const char *to)
{
    struct wire_buffer *in = &e->link.in;
    wire_append(in, from, (size_t)(to - from));
    if (in->failed) {
        link_leave(e, now_ms, "out of memory");
        return false;
    }
    return true;
}

/* Processes the complete lines, until one of them ends the connection. */
static void on_bytes(struct engine *e, uint64_t now_ms, const char *at, const char *end)
{
    struct link *l = &e->link;
    const uint64_t number = l->number;
    while (at < end && l->number == number && link_connected(l)) {
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        if (newline == NULL) {
            if (keep(e, now_ms, at, end) && l->in.size > WIRE_LINE_MAX) {
                link_leave(e, now_ms, "it sent an unterminated line");
            }
            return;
        }
        if (l->in.size == 0) {
            on_line(e, now_ms, at, newline);
        } else if (keep(e, now_ms, at, newline)) {
            on_line(e, now_ms, l->in.data, l->in.data + l->in.size);
            l->in.size = 0;
        }
        at = newline + 1;
    }
}

void input_received(struct engine *e, uint64_t now_ms, const void *data, size_t size)
{
    if (size > 0) {
        e->link.received_ms = now_ms;
        on_bytes(e, now_ms, data, (const char *)data + size);
    }
}

void engine_prefetch(const struct engine *e)
{
    enum { USUAL_REQUEST = 192 };
    prefetch(e, offsetof(struct engine, endpoints.endpoints));
    prefetch(e->newest_sent, sizeof *e->newest_sent);
    prefetch(e->slots.items, sizeof *e->slots.items);
    prefetch(e->slots.free, CACHE_LINE);
    prefetch(e->timers.heap.links, sizeof *e->timers.heap.links);
    prefetch(e->link.out.data, USUAL_REQUEST);
    wire_memory_prefetch(&e->memory);
}
