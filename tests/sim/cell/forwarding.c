/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/cell/forwarding.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "paxos/base/min_max.h"
#include "tests/sim/cell/net.h"
#include "tests/sim/world/sometimes.h"

enum { RETRANSMIT_US = 50000 };

/* The first line of a link in each direction. */
static const struct bytes origin = BYTES_LITERAL("{\"link\":\"is forwarded\"}\n");
static const struct bytes accepted = BYTES_LITERAL("{\"link\":\"is accepted\"}\n");

struct forwarding {
    struct world *w;
    struct replica *r;
    const struct forwarding_transport *transport;
    uint64_t connection;
    struct forwarding *client; /* Of a link. */
    struct forwarding *next;   /* In the replica's list, while `is_active`. */
    struct forward rule;
    bool is_bound, is_active, has_asked, has_passed_on;
    enum wire_error error; /* Of state FAILED. */
    uint64_t step_us;      /* When the next step runs. */

    uint64_t link; /* 0: none. */
    bool link_connected, link_lost; /* Since the last step. */
    struct wire_buffer input;       /* From the link; not relayed yet. */
};

static void on_step(struct world *w, const struct event *event);

/* ------------------------------------------------------------------------ life */

struct forwarding *forwarding_new(struct world *w, struct replica *r,
                                  const struct forwarding_transport *transport,
                                  uint64_t connection, bool is_bound, struct forwarding *client)
{
    struct forwarding *f = sim_allocate(sizeof *f);
    *f = (struct forwarding){.w = w,
                             .r = r,
                             .transport = transport,
                             .connection = connection,
                             .client = client,
                             .is_bound = client != NULL ? client->is_bound : is_bound,
                             .step_us = WORLD_NEVER};
    return f;
}

void forwarding_free(struct forwarding *f)
{
    wire_buffer_free(&f->input);
    free(f);
}

static void step_at(struct forwarding *f, uint64_t at_us)
{
    if (at_us < f->step_us) {
        f->step_us = at_us;
        world_at(f->w, at_us, (struct event){.run = on_step, .a = (uintptr_t)f});
    }
}

static void begin(struct forwarding *f)
{
    forward_begin(&f->rule, &f->r->view, /* is_link= */ f->client != NULL,
                  replica_now_ms(f->w, f->r));
    f->is_active = true;
    f->next = f->r->forwarded;
    f->r->forwarded = f;
    step_at(f, f->w->now_us);
}

static void close_link(struct forwarding *f)
{
    if (f->link != 0) {
        f->transport->hang_up(f->w, f->link);
    }
    f->link = 0;
    f->link_connected = f->link_lost = false;
    wire_buffer_free(&f->input);
    f->input = (struct wire_buffer){.data = NULL};
}

void forwarding_closed(struct forwarding *f)
{
    if (!f->is_active) {
        return;
    }
    struct forwarding **at = &f->r->forwarded;
    while (*at != f) {
        at = &(*at)->next;
    }
    *at = f->next;
    f->is_active = false;
    close_link(f);
}

static void close_connection(struct forwarding *f)
{
    forwarding_closed(f);
    f->transport->close(f->w, f->connection);
}

/* -------------------------------------------------------------------- requests */

static void send_buffer(struct forwarding *f, struct wire_buffer *b)
{
    f->transport->send_down(f->w, f->connection, (struct bytes){.chars = b->data, .size = b->size});
    wire_buffer_free(b);
}

/* Answers a request in the place of the service.  WIRE_OK confirms client.forward. */
static enum forwarding_verdict answer(struct forwarding *f, struct bytes line,
                                      enum wire_error error)
{
    struct wire_memory memory = {0};
    struct wire_buffer b = {.data = NULL};
    struct wire_request request;
    struct wire_refusal refusal;
    line.size--;
    if (!wire_parse_request(&memory, line, &request, &refusal)) {
        world_fail(f->w, "codec", "a client's line is refused: %s", refusal.detail);
    }
    struct wire_reply reply = {.id = request.id, .method = request.method, .error = error};
    if (error == WIRE_OK) {
        reply.master_id = f->r->index + 1;
        reply.via = f->client != NULL ? f->client->r->index + 1 : 0;
    }
    wire_print_reply(&b, &reply);
    send_buffer(f, &b);
    wire_memory_free(&memory);
    return FORWARDING_HANDLED;
}

static enum forwarding_verdict answer_forward(struct forwarding *f, struct bytes line)
{
    if (f->rule.state != FORWARD_FAILED) {
        f->has_asked = f->client == NULL;
        return answer(f, line, WIRE_OK);
    }
    if (!f->is_bound) {
        forwarding_closed(f); /* It is an ordinary connection again, which may ask again. */
    }
    return answer(f, line, f->error);
}

enum forwarding_verdict forwarding_take(struct forwarding *f, struct bytes line)
{
    static const char method[] = "\"client.forward\"";
    const bool asks = memmem(line.chars, line.size, method, sizeof method - 1) != NULL;
    if (f->r->level < PAXOS_LEVEL_FORWARDING && f->client == NULL) {
        return asks ? answer(f, line, WIRE_METHOD_NOT_FOUND) : FORWARDING_FOR_SERVICE;
    }
    if (!f->is_active) {
        if (!asks && !f->is_bound && f->client == NULL) {
            return FORWARDING_FOR_SERVICE;
        }
        f->has_asked = asks;
        begin(f);
        return f->client != NULL ? FORWARDING_HANDLED : FORWARDING_NOT_YET;
    }
    switch (f->rule.state) {
    case FORWARD_HELD:
    case FORWARD_DIALING:
        return FORWARDING_NOT_YET;
    case FORWARD_RELAYING:
        f->has_passed_on = true;
        f->transport->send_up(f->w, f->link, line);
        return FORWARDING_HANDLED;
    case FORWARD_DISMISSED:
        sometimes(forward_refused);
        return answer(f, line, WIRE_UNAVAILABLE);
    case FORWARD_OFF:
    case FORWARD_LOCAL:
    case FORWARD_FAILED:
        break;
    }
    return asks ? answer_forward(f, line) : FORWARDING_FOR_SERVICE;
}

void forwarding_adapt_reply(const struct forwarding *f, struct wire_reply *reply)
{
    /* The gateway has made the status for this reply alone. */
    struct wire_status *status = (struct wire_status *)reply->status;
    if (status != NULL && f->client != NULL) {
        status->via = f->client->r->index + 1;
    }
    if (!f->is_bound) {
        return;
    }
    reply->master.size = 0;
    for (uint32_t i = 0; status != NULL && i < status->members_count; i++) {
        ((struct wire_member *)status->members)[i].client.size = 0;
    }
    if (status != NULL) {
        status->master_address.size = 0;
    }
}

void forwarding_adapt_event(const struct forwarding *f, struct wire_notification *event)
{
    if (f->is_bound) {
        event->master.size = 0;
    }
}

/* ------------------------------------------------------------------- the link */

/* Returns the link's client, which is about to take a step. */
static struct forwarding *wake_client(struct forwarding *link)
{
    assert(link->client->link == link->connection);
    step_at(link->client, link->w->now_us);
    return link->client;
}

void forwarding_link_connected(struct forwarding *link)
{
    wake_client(link)->link_connected = true;
}

void forwarding_link_received(struct forwarding *link, struct bytes data)
{
    wire_append(&wake_client(link)->input, data.chars, data.size);
}

void forwarding_link_lost(struct forwarding *link)
{
    wake_client(link)->link_lost = true;
}

uint64_t forwarding_link_blocked_until_us(const struct forwarding *link)
{
    const struct world *w = link->w;
    const struct link *up = &w->net->links[link->client->r->index][link->r->index];
    const struct link *down = &w->net->links[link->r->index][link->client->r->index];
    const bool is_clogged = max_of(up->clogged_until_us, down->clogged_until_us) > w->now_us;
    return up->cut || down->cut || is_clogged ? w->now_us + RETRANSMIT_US : 0;
}

static void relay_lines(struct forwarding *f)
{
    size_t at = 0;
    for (const char *end;
         at < f->input.size && (end = memchr(f->input.data + at, '\n', f->input.size - at));) {
        const struct bytes line =
            {.chars = f->input.data + at, .size = (size_t)(end - f->input.data) + 1 - at};
        at += line.size;
        if (f->rule.state == FORWARD_DIALING) {
            forward_link_accepted(&f->rule);
            f->transport->resume(f->w, f->connection);
        } else {
            sometimes_if(f->rule.state == FORWARD_DISMISSED, forward_last_reply);
            f->transport->send_down(f->w, f->connection, line);
        }
    }
    if (at > 0) {
        f->input.size -= at;
        memmove(f->input.data, f->input.data + at, f->input.size);
    }
}

/* Handles what has arrived on the link.  False: the connection has been closed. */
static bool read_link(struct forwarding *f, uint64_t now_ms)
{
    if (f->link_connected) {
        f->link_connected = false;
        f->transport->send_up(f->w, f->link, origin);
    }
    relay_lines(f);
    if (f->link_lost && f->rule.state == FORWARD_DIALING) {
        close_link(f);
        forward_link_lost(&f->rule, now_ms);
    } else if (f->link_lost) {
        sometimes(forward_link_ended);
        close_connection(f);
    }
    return f->is_active;
}

/* ------------------------------------------------------------------- decisions */

static void dial(struct forwarding *f)
{
    if (f->client != NULL || f->has_passed_on) {
        world_fail(f->w, "forward", "replica %u forwards %s", f->r->index + 1,
                   f->client != NULL ? "another replica's link" : "a connection a second time");
    }
    sometimes_if(f->rule.failures > 0, forward_redialed);
    f->link = f->transport->dial(f->w, f->connection, f->rule.master - 1U);
}

static void dismiss(struct forwarding *f)
{
    sometimes_if(f->r->leaving && f->link != 0, forward_stopping);
    if (f->has_asked) {
        struct wire_buffer b = {.data = NULL};
        wire_print_notification(&b, &(struct wire_notification){.notice = WIRE_CLIENT_LEAVE});
        send_buffer(f, &b);
    }
}

static void act(struct forwarding *f, enum forward_action action)
{
    static const char *const names[] = {
        [FORWARD_HOLD] = "hold",   [FORWARD_DIAL] = "dial",       [FORWARD_SERVE] = "serve",
        [FORWARD_FAIL] = "fail",   [FORWARD_DISMISS] = "dismiss", [FORWARD_CLOSE] = "close"};
    const struct forward_view *view = &f->r->view;
    if (action == FORWARD_NOTHING) {
        return;
    }
    if (f->w->tracing) {
        world_trace(f->w, f->r->index + 1U, "forward", "%s %" PRIu32 "  %s, master %u",
                    f->client != NULL ? "link" : "connection", (uint32_t)f->connection,
                    names[action], view->master);
    }
    if (action != FORWARD_DISMISS) {
        close_link(f);
    }
    switch (action) {
    case FORWARD_NOTHING:
    case FORWARD_HOLD:
        break;
    case FORWARD_DIAL:
        dial(f);
        break;
    case FORWARD_SERVE:
        if (f->client != NULL) {
            f->transport->send_down(f->w, f->connection, accepted);
        }
        f->transport->resume(f->w, f->connection);
        break;
    case FORWARD_FAIL:
        sometimes(forward_failed);
        f->error = view->master != 0 && !view->supported ? WIRE_NOT_POSSIBLE : WIRE_UNAVAILABLE;
        f->transport->resume(f->w, f->connection);
        break;
    case FORWARD_DISMISS:
        dismiss(f);
        break;
    case FORWARD_CLOSE:
        close_connection(f);
        break;
    }
}

static void on_step(struct world *w, const struct event *event)
{
    struct forwarding *f = (struct forwarding *)(uintptr_t)event->a;
    struct replica *r = f->r;
    if (f->step_us > w->now_us || (f->is_active && replica_postpone(w, r, event))) {
        return;
    }
    f->step_us = WORLD_NEVER;
    if (!f->is_active || !read_link(f, replica_now_ms(w, r))) {
        return;
    }
    act(f, forward_step(&f->rule, &r->view, replica_now_ms(w, r)));
    sometimes_if(f->rule.state == FORWARD_HELD && f->client != NULL, forward_link_held);
    const uint64_t wake_ms = forward_wake_ms(&f->rule, &r->view);
    if (f->is_active && wake_ms != UINT64_MAX) {
        if (wake_ms <= replica_now_ms(w, r)) {
            world_fail(w, "bounded", "replica %u steps a connection without end", r->index + 1);
        }
        step_at(f, clock_when_us(&r->clock, w->now_us, wake_ms));
    }
}

/* ----------------------------------------------------------------- the replica */

void forwarding_turned(struct world *w, struct replica *r)
{
    if (forward_view_update(&r->view, &r->status, (paxos_id)(r->index + 1), PLAN_LEASE_MS,
                            r->leaving, replica_now_ms(w, r))) {
        for (struct forwarding *f = r->forwarded; f != NULL; f = f->next) {
            step_at(f, w->now_us);
        }
    }
}

void forwarding_crashed(struct replica *r)
{
    r->view = (struct forward_view){.self = 0};
    while (r->forwarded != NULL) {
        (r->dark ? forwarding_closed : close_connection)(r->forwarded);
    }
}
