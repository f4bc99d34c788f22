/* SPDX-License-Identifier: Apache-2.0
 *
 * input.c -- parses received bytes into requests.
 *
 * While a connection has no unfinished line, its input is read into a buffer that all
 * connections share, and lines are parsed in place.  Only an unfinished line is copied to a
 * buffer of the connection's own, and the next read appends to that.
 */
#include "lockd/clients/conn/forward.h"

#include "paxos/base/min_max.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { LONG_LINE = 4096, BLANK_MS = 100 }; /* See show_progress(). */

bool conn_has_share(const struct conn *c)
{
    return c->turn != c->all->turn || c->taken < CONN_SHARE;
}

static void use_share(struct conn *c, uint32_t requests)
{
    if (c->turn != c->all->turn) {
        c->turn = c->all->turn;
        c->taken = 0;
    }
    c->taken += requests;
    c->all->taken += requests;
}

void conn_count_request(struct conn *c, uint64_t now_ms, size_t bytes)
{
    use_share(c, 1 + (uint32_t)(bytes / CONN_UNIT));
    if (c->marked && (--c->mark_left == 0 || now_ms >= c->all->mark_ms + CONN_MARK_MS)) {
        conn_unmark(c);
    }
}

/* Returns the number of patient requests on a connection at which this one is refused.  0: it
 * isn't patient (see conn.h). */
static uint32_t patient_limit_of(const struct wire_request *request)
{
    if (request->method == OP_SESSION_KEEPALIVE) {
        return CONN_PATIENT_MAX;
    }
    return request->method == OP_LOCK_ACQUIRE && request->wait_ms != 0 ? CONN_WAITING_MAX : 0;
}

/* The request is refused and the connection continues.  Its next requests may be KeepAlives, or
 * the releases for which other acquires wait. */
static void refuse_patient(struct conn *c, const struct wire_request *request)
{
    struct wire_refusal refusal = {.error = WIRE_OVERLOADED, .method = request->method};
    snprintf(refusal.id, sizeof refusal.id, "%.*s", (int)request->id.size, request->id.chars);
    snprintf(refusal.detail, sizeof refusal.detail,
             "%u acquires and KeepAlives wait on this connection already; not executed",
             c->tags.patient);
    conn_refuse(c, &refusal);
}

static void handle_request(struct conn *c, uint64_t now_ms, const struct wire_request *request,
                           size_t bytes)
{
    struct conns *all = c->all;
    const uint32_t patient_limit = patient_limit_of(request);
    const bool patient = patient_limit > 0;
    if (patient && c->tags.patient >= patient_limit) {
        refuse_patient(c, request);
        return;
    }
    if (c->overdue && conn_must_refuse(c, request->method)) {
        conn_refuse_overdue(c, request);
        return;
    }
    c->used_session = c->used_session || request->has_session ||
                      request->method == OP_SESSION_OPEN || request->method == OP_WATCH_ADD;
    const bool is_large = operation_is(request->method, OP_IS_LARGE);
    const enum tag_kind kind = patient ? TAG_PATIENT : is_large ? TAG_LARGE : TAG_PLAIN;
    const uint32_t tag =
        tags_take(all->tags, &c->tags, c->number, request->id, kind,
                  operation_is(request->method, OP_IS_COMMAND) ? (uint32_t)bytes : 0);
    if (tag == 0) {
        conn_kill(c, "out of memory");
        return;
    }
    if (kind == TAG_LARGE && c->has_replied) {
        use_share(c, (uint32_t)(c->reply_bytes / CONN_UNIT));
    }
    if (!c->stranger) {
        conn_mark_requested(c);
    }
    all->requests = true;
    all->handler.request(all->handler.context, now_ms, c->number, tag, request);
}

/* False: the line must be handled again later. */
static bool handle_line(struct conn *c, uint64_t now_ms, struct bytes line)
{
    struct conns *all = c->all;
    if (c->use == CONN_UNKNOWN) {
        conn_take_origin(c, now_ms, line);
        return true;
    }
    if (line.size > 0 && line.chars[line.size - 1] == '\r') {
        line.size--;
    }
    if (line.size == 0) {
        return true;
    }
    struct wire_request request;
    struct wire_refusal refusal;
    enum conn_verdict verdict = CONN_FOR_HANDLER;
    if (!wire_parse_request(&all->memory, line, &request, &refusal)) {
        conn_refuse(c, &refusal);
        verdict = CONN_HANDLED;
    } else if (conn_awaits_place(c) && request.method != OP_CLIENT_IDENTIFY) {
        conn_ask_for_place(c); /* Not earlier, because a credential changes the principal. */
        verdict = CONN_NOT_YET;
    } else if (c->use != CONN_PARSES || request.method == OP_CLIENT_FORWARD ||
               request.method == OP_CLIENT_IDENTIFY) {
        verdict = conn_forward_request(c, now_ms, &request);
    }
    if (verdict == CONN_FOR_HANDLER) {
        handle_request(c, now_ms, &request, line.size);
    }
    wire_memory_reset(&all->memory);
    return verdict != CONN_NOT_YET;
}

void conn_refuse_long_line(struct conn *c, uint64_t now_ms)
{
    conn_refuse_all(c, now_ms, WIRE_TOO_LARGE,
                    "a line is longer than 768 KiB; the connection ends here");
}

/* Handles the complete lines in `data`, whose first `scanned` bytes contain no newline.
 * Returns the number of handled bytes. */
static size_t handle_lines(struct conn *c, uint64_t now_ms, const char *data, size_t size,
                           size_t scanned)
{
    size_t at = 0;
    if (c->use == CONN_RELAYS || c->zookeeper) {
        conn_ask_for_place(c);
    }
    if (c->use == CONN_RELAYS) {
        const struct bytes input = {.chars = data, .size = size};
        return conn_takes_requests(c) ? conn_relay(c, now_ms, input, scanned) : 0;
    }
    if (c->zookeeper) {
        return conn_handle_packets(c, now_ms, data, size);
    }
    while (c->state == CONN_OPEN && conn_takes_requests(c) && conn_has_share(c)) {
        const size_t from = at > scanned ? at : scanned;
        const char *newline = size > from ? memchr(data + from, '\n', size - from) : NULL;
        const size_t line = newline != NULL ? (size_t)(newline - data) - at : size - at;
        if (line >= WIRE_LINE_MAX) {
            conn_refuse_long_line(c, now_ms);
            return size;
        }
        if (newline == NULL) {
            break;
        }
        conn_count_request(c, now_ms, line);
        if (!handle_line(c, now_ms, (struct bytes){.chars = data + at, .size = line})) {
            break;
        }
        if (c->due_us != 0) {
            conn_on_taken(c, now_ms, line + 1);
        }
        at += line + 1;
    }
    return c->state == CONN_OPEN ? at : size;
}

bool conn_reserve_input(struct conn *c, size_t capacity)
{
    if (capacity <= c->in_capacity) {
        return true;
    }
    const uint64_t buffered_max = c->all->buffered_max / (c->stranger ? 2 : 1);
    if (capacity > CONN_SMALL_BUFFER && c->all->buffered > buffered_max && !conn_may_overdraw(c)) {
        conn_kill_overdrawn(c);
        return false;
    }
    char *in = realloc(c->in, capacity);
    if (in == NULL) {
        conn_kill(c, "out of memory");
        return false;
    }
    c->all->buffered += capacity - c->in_capacity;
    c->in = in;
    c->in_capacity = capacity;
    if (capacity > CONN_TINY_BUFFER && capacity <= CONN_SMALL_BUFFER) {
        conns_note_growth(c->all, capacity);
    }
    return true;
}

void conn_buffer_rest(struct conn *c, uint64_t now_ms, const char *rest, size_t size)
{
    if (size == 0) {
        c->in_size = c->in_scanned = 0;
        c->line_ms = 0;
        if (c->in_capacity > CONN_SMALL_BUFFER) {
            conn_drop_input(c);
        }
        return;
    }
    const bool own = c->in != NULL && rest >= c->in && rest <= c->in + c->in_size;
    if (own) {
        memmove(c->in, rest, size);
    } else if (conn_reserve_input(c, size)) {
        memcpy(c->in, rest, size);
    } else {
        return;
    }
    c->in_size = size;
    if (c->line_ms == 0) {
        c->line_ms = now_ms;
    }
}

/* On a slow link, a client's probes wait behind its long line, so it would take the replica for
 * dead.  A blank shows that the line is arriving.  JSON ignores it before the next message. */
static void show_progress(struct conn *c, uint64_t now_ms)
{
    if (c->in_size < LONG_LINE || now_ms - max_of(c->line_ms, c->blank_ms) < BLANK_MS) {
        return;
    }
    const bool leads_to_replica = conn_is_link(c) || (c->forward != NULL && c->forward->via != 0);
    if (!leads_to_replica && !c->zookeeper && conn_unsent(c) == 0) {
        c->blank_ms = now_ms;
        conn_append(c, " ", 1);
    }
}

void conn_handle_input(struct conn *c, uint64_t now_ms, const char *data, size_t size)
{
    if (data[0] == TLS_FIRST_BYTE && c->tls == NULL && !conn_is_link(c) && !c->zookeeper) {
        conn_refuse_all(c, now_ms, WIRE_INVALID_REQUEST, "this port has no TLS");
        return;
    }
    const size_t done = handle_lines(c, now_ms, data, size, c->in_scanned);
    if (c->state != CONN_OPEN) {
        return;
    }
    if (done > 0) {
        c->line_ms = 0; /* The deadline is for one line, not for the connection. */
    }
    conn_buffer_rest(c, now_ms, data + done, size - done);
    if (c->state != CONN_OPEN) {
        return;
    }
    if (!conn_takes_requests(c)) {
        c->in_scanned = 0;
        conn_hold(c);
    } else if (!conn_has_share(c) && c->in_size > 0) {
        c->in_scanned = 0;
        conn_defer(c);
    } else {
        c->in_scanned = c->in_size;
        show_progress(c, now_ms);
    }
}

void conn_handle_held(struct conn *c, uint64_t now_ms)
{
    if (c->in_size > 0 && c->state == CONN_OPEN) {
        c->line_ms = 0; /* The time on hold doesn't count. */
        conn_handle_input(c, now_ms, c->in, c->in_size);
    }
}
