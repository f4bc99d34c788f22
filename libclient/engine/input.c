/* SPDX-License-Identifier: Apache-2.0
 *
 * input.c -- received bytes, split into lines and matched with calls.
 *
 * How a reply is parsed depends on the method that it answers, so its id is needed first.
 * The members of a reply may come in any order, but the daemon puts the id first.  That keeps
 * the search for it short.
 */
#include "libclient/engine/internal.h"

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

static void on_notification(struct engine *e, uint64_t now_ms, struct wire_text line)
{
    struct wire_notification n;
    char detail[WIRE_DETAIL_MAX];
    if (!wire_parse_notification(&e->memory, line, &n, detail)) {
        const bool foreign = e->link.epoch == 0 && line.size > 0 && line.data[0] != '{';
        link_leave(e, now_ms,
                   foreign ? "it doesn't speak lockd's protocol for clients; check the port"
                           : detail);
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
static void on_refusal(struct engine *e, uint64_t now_ms, struct wire_text line)
{
    struct wire_reply reply;
    char why[WIRE_DETAIL_MAX];
    if (!wire_parse_reply(&e->memory, OP_CELL_STATUS, line, &reply, why) ||
        reply.error == WIRE_OK || reply.message.size == 0 || reply.message.size >= sizeof why) {
        link_leave(e, now_ms, "it did not understand a request");
    } else {
        memcpy(why, reply.message.data, reply.message.size);
        why[reply.message.size] = 0;
        if (reply.error == WIRE_DENIED) {
            link_on_refused(e, now_ms, why);
        } else {
            link_leave(e, now_ms, why);
        }
    }
    wire_memory_reset(&e->memory);
}

static void on_line(struct engine *e, uint64_t now_ms, const char *line, const char *end)
{
    const struct wire_text text = {.data = line, .size = (size_t)(end - line)};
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

/* Processes the complete lines, until one of them ends the connection.  Returns the number
 * of bytes consumed. */
static size_t on_lines(struct engine *e, uint64_t now_ms)
{
    struct link *l = &e->link;
    const uint64_t number = l->number;
    size_t consumed = 0;
    while (l->number == number && link_connected(l)) {
        const char *line = l->in.data + consumed;
        const char *newline =
            memchr(l->in.data + l->in_scanned, '\n', l->in.size - l->in_scanned);
        if (newline == NULL) {
            l->in_scanned = l->in.size;
            break;
        }
        consumed = l->in_scanned = (size_t)(newline - l->in.data) + 1;
        on_line(e, now_ms, line, newline);
    }
    return consumed;
}

void input_received(struct engine *e, uint64_t now_ms, const void *data, size_t size)
{
    struct link *l = &e->link;
    if (size == 0) {
        return;
    }
    l->received_ms = now_ms;
    l->in_scanned = l->in.size;
    wire_append(&l->in, data, size);
    if (l->in.failed) {
        link_leave(e, now_ms, "out of memory");
        return;
    }
    const uint64_t number = l->number;
    const size_t consumed = on_lines(e, now_ms);
    if (l->number != number || !link_connected(l)) {
        l->in.size = 0;
        return;
    }
    assert(consumed <= l->in.size);
    memmove(l->in.data, l->in.data + consumed, l->in.size - consumed);
    l->in.size -= consumed;
    if (l->in.size > WIRE_LINE_MAX) {
        link_leave(e, now_ms, "it sent an unterminated line");
    }
}
