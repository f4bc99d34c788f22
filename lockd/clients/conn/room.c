/* SPDX-License-Identifier: Apache-2.0
 *
 * room.c -- finds room for a new connection when there are clients_max.
 *
 * The newcomer replaces a connection without any request.  If there is none, it gets a *spare*
 * place, where it can show who it is but is served nothing that needs a principal.  Then the
 * handler decides whether it stays, usually at the cost of a larger user; see ../places.c.
 */
#include "lockd/clients/conn/forward.h"

#include "lockd/os/clock.h"
#include "lockd/os/trace.h"

#include <stdio.h>
#include <sys/socket.h>

static size_t placed_count(const struct conns *all)
{
    return all->table.count - all->spare_count;
}

void conns_set_full(struct conns *all, bool is_full)
{
    atomic_store_explicit(&all->is_full, is_full, memory_order_relaxed);
}

static size_t places_max(const struct conns *all)
{
    const bool is_full = atomic_load_explicit(&all->is_full, memory_order_relaxed);
    return is_full && placed_count(all) < all->clients_max ? placed_count(all) : all->clients_max;
}

/* Closes the connection that has been open longest without any request.  So idle connections
 * can't keep out clients that have requests.  Pending input is read first, because it may
 * contain a request.  The requests of a client without a principal don't count.  False:
 * every connection has had a request. */
static bool make_room(struct conns *all)
{
    while (!list_empty(&all->without_request)) {
        struct conn *c = LIST_ELEMENT(all->without_request.next, struct conn, no_request_at);
        if (!c->held && c->state == CONN_OPEN) {
            conn_read(c);
        }
        if (c->state == CONN_DEAD) {
            return true;
        }
        if (c->stranger) {
            conn_kill(c, "replaced by a new client before it identified itself");
            return true;
        }
        if (c->no_request && !c->held) {
            conn_kill(c, "replaced by a new client before its first request");
            return true;
        }
        conn_mark_requested(c);
    }
    return false;
}

enum conn_room conns_find_room(struct conns *all, bool is_local)
{
    /* An administrator can still connect to the local socket of a full replica. */
    if (placed_count(all) < places_max(all) + (is_local ? CONN_LOCAL_SPARE : 0) ||
        make_room(all)) {
        return CONN_ROOM;
    }
    if (all->handler.crowded == NULL || is_local) {
        return CONN_NO_ROOM;
    }
    if (all->spare_count >= all->spare_max) {
        conn_kill(LIST_FRONT(&all->spare, struct conn, spare_at), "too many connections");
    }
    return CONN_SPARE_ROOM;
}

void conn_enter_spare(struct conn *c)
{
    list_push_back(&c->all->spare, &c->spare_at);
    c->all->spare_count++;
    (conn_is_link(c) ? c->forward->client : c)->lacks_place = true;
}

void conn_leave_spare(struct conn *c)
{
    c->all->spare_count -= list_linked(&c->spare_at);
    list_remove(&c->spare_at);
    list_remove(&c->asking_at);
}

/* ------------------------------------------------------------------- asking */

static struct conn *link_of(const struct conn *c)
{
    return c->forward != NULL ? c->forward->link : NULL;
}

void conn_ask_for_place(struct conn *c)
{
    if (conn_awaits_place(c) && !c->has_asked && c->state == CONN_OPEN) {
        c->has_asked = true;
        list_push_back(&c->all->asking, &c->asking_at);
    }
}

static void grant(struct conn *c)
{
    if (list_linked(&c->spare_at) && !c->held) {
        conn_await_request(c);
    }
    c->lacks_place = c->has_asked = false;
    conn_leave_spare(c);
    if (link_of(c) != NULL) {
        conn_leave_spare(link_of(c));
    }
}

void conns_ask_for_places(struct conns *all)
{
    for (struct conn *c; (c = LIST_FRONT(&all->asking, struct conn, asking_at)) != NULL;) {
        const struct conn *link = link_of(c);
        const size_t needed = placed_count(all) + list_linked(&c->spare_at) +
                              (link != NULL && list_linked(&link->spare_at));
        const int excess = needed > places_max(all) ? (int)(needed - places_max(all)) : 0;
        list_remove(&c->asking_at);
        if (excess == 0) {
            grant(c); /* At once, or the next client would get the same place. */
        }
        all->handler.crowded(all->handler.context, c->number, excess);
    }
}

/* ----------------------------------------------------------------- refusing */

static void describe_limit(const struct conns *all, const char *replica,
                           char ret_detail[WIRE_DETAIL_MAX])
{
    if (places_max(all) < all->clients_max) {
        snprintf(ret_detail, WIRE_DETAIL_MAX,
                 "%s has too many connections for its memory; try again later", replica);
        return;
    }
    snprintf(ret_detail, WIRE_DETAIL_MAX,
             "%s has too many connections: at most %u (clients_max); try again later", replica,
             all->replica_max);
}

static void log_refusal(const char *from)
{
    trace_event(TRACE_WARN, "client.refused", trace_text("from", from),
                trace_text("reason", "too many connections"));
}

void conns_refuse_socket(const struct conns *all, int fd, bool is_plain, const char *from)
{
    struct wire_buffer out = {0};
    struct wire_refusal refusal = {.error = WIRE_OVERLOADED, .id = "null"};
    log_refusal(from);
    describe_limit(all, "this replica", refusal.detail);
    wire_print_refusal(&out, &refusal);
    if (!out.failed && is_plain) {
        const ssize_t sent = send(fd, out.data, out.size, MSG_NOSIGNAL | MSG_DONTWAIT);
        (void)sent;
    }
    wire_buffer_free(&out);
}

static void refuse(struct conn *c)
{
    struct conn_forward *f = c->forward;
    const bool is_forwarded = f != NULL && f->rule.is_link;
    char detail[WIRE_DETAIL_MAX], from[ADDRESS_MAX];
    c->lacks_place = c->has_asked = false;
    conn_address(c, from);
    describe_limit(c->all, is_forwarded ? "the master" : "this replica", detail);
    if (is_forwarded && c->use == CONN_WAITS) {
        conn_refuse_link(c, detail);
    } else if (f != NULL && f->rule.state == FORWARD_DIALING && !list_linked(&c->spare_at)) {
        conn_link_refuse_for_room(f);
    } else if (c->use == CONN_RELAYS || c->zookeeper || c->tags.count > 0) {
        log_refusal(from); /* No refusal is sent, because requests may have been executed. */
        conn_kill(c, "too many connections");
    } else {
        log_refusal(from);
        conn_refuse_all(c, clock_boottime_ms(), WIRE_OVERLOADED, detail);
    }
    if (list_linked(&c->spare_at)) { /* The next newcomer replaces this one first. */
        list_remove(&c->spare_at);
        list_push_front(&c->all->spare, &c->spare_at);
    }
}

void conns_place(struct conns *all, uint64_t client, bool granted)
{
    struct conn *c = conn_find(all, client);
    if (c != NULL && granted) {
        grant(c);
    } else if (c != NULL) {
        refuse(c);
    }
}
