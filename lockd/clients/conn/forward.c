/* SPDX-License-Identifier: Apache-2.0
 *
 * forward.c -- holds, forwards and dismisses connections, as lockd/core/replica/forward.h decides.
 *
 * The request that starts forwarding stays in the connection's input.  So the master answers it
 * if a link comes about, and otherwise this replica reads it a second time.
 */
#include "lockd/clients/conn/forward.h"

#include "lockd/os/clock.h"
#include "lockd/os/trace.h"
#include "paxos/base/min_max.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Links that one turn opens.  Each may cost a TLS handshake. */
enum { DIALS_MAX = 16 };

void conn_forward_wake(struct conns *all, struct conn_forward *f)
{
    list_remove(&f->at);
    list_push_back(&all->forward_due, &f->at);
    all->forward_wake_ms = 0;
}

struct conn_forward *conn_forward_begin(struct conn *c, bool is_link, uint64_t now_ms)
{
    struct conn_forward *f = calloc(1, sizeof *f);
    if (f == NULL) {
        conn_kill(c, "out of memory");
        return NULL;
    }
    list_init(&f->at);
    f->client = c;
    c->forward = f;
    c->use = CONN_WAITS;
    forward_begin(&f->rule, &c->all->master.view, is_link, now_ms);
    conn_forward_wake(c->all, f);
    return f;
}

/* ----------------------------------------------------------------- requests */

static void refuse(struct conn *c, const struct wire_request *request, enum wire_error error,
                   const char *detail)
{
    struct wire_refusal refusal = {.error = error, .method = request->method};
    snprintf(refusal.id, sizeof refusal.id, "%.*s", (int)request->id.size, request->id.chars);
    snprintf(refusal.detail, sizeof refusal.detail, "%s", detail);
    conn_refuse(c, &refusal);
}

static bool port_forwards(const struct conn *c)
{
    const struct config *config = c->all->config;
    return c->port < config->listeners_count && config->listeners[c->port].forward;
}

/* Otherwise a client that has identified itself here would act as its port's principal at the
 * master.  The conditions are those on which the loop takes a credential. */
static void keep_credential(struct conn *c, struct bytes text)
{
    struct credential_digest digest;
    const bool is_private = c->tls != NULL || c->port == c->all->config->listeners_count;
    if (c->credential != NULL || !is_private || !credential_parse(text.chars, text.size, &digest)) {
        return;
    }
    c->credential = malloc(sizeof digest);
    if (c->credential == NULL) {
        conn_kill(c, "out of memory");
    } else {
        *c->credential = digest;
        c->user = digest.id;
    }
}

/* The connection is an ordinary one again, which may ask again. */
static void give_up(struct conn *c)
{
    c->forward->client = NULL;
    conn_forward_wake(c->all, c->forward);
    c->forward = NULL;
}

enum conn_verdict conn_forward_request(struct conn *c, uint64_t now_ms,
                                       const struct wire_request *request)
{
    const bool asks = request->method == OP_CLIENT_FORWARD;
    struct conn_forward *f = c->forward;
    if (c->use == CONN_DISMISSED) {
        refuse(c, request, WIRE_UNAVAILABLE,
               "this connection no longer leads to the master; not executed; connect again");
        return CONN_HANDLED;
    }
    if (f == NULL && (asks || c->use == CONN_UNASKED)) {
        f = conn_forward_begin(c, /* is_link= */ false, now_ms);
        if (f != NULL) {
            f->asked = asks;
        }
        if (!c->stranger) {
            conn_mark_requested(c);
        }
        return CONN_NOT_YET;
    }
    if (!asks) {
        keep_credential(c, request->credential);
        return c->state == CONN_OPEN ? CONN_FOR_HANDLER : CONN_HANDLED;
    }
    if (f->rule.state != FORWARD_FAILED) {
        f->asked = !f->rule.is_link;
        return CONN_FOR_HANDLER;
    }
    refuse(c, request, f->error, f->detail);
    if (c->state != CONN_DEAD && !port_forwards(c)) {
        give_up(c);
    }
    return CONN_HANDLED;
}

/* ---------------------------------------------------------------- decisions */

static void close_link(struct conn_forward *f, const char *reason)
{
    struct conn *link = f->link;
    if (link != NULL) {
        f->link = NULL;
        link->forward = NULL;
        conn_kill(link, reason);
    }
}

/* Sets the reason for which no link has come about, unless the master has given one. */
static void explain_failure(struct conn_forward *f, const struct forward_view *view)
{
    char last[WIRE_DETAIL_MAX];
    if (f->error != WIRE_OK && f->error != WIRE_UNAVAILABLE) {
        return;
    }
    memcpy(last, f->detail, sizeof last);
    f->error = WIRE_UNAVAILABLE;
    if (view->stopping || view->master == 0) {
        snprintf(f->detail, sizeof f->detail, "this replica can't forward, because it %s",
                 view->stopping ? "is stopping" : "knows no master; see `lockctl health`");
    } else if (!view->supported) {
        f->error = WIRE_NOT_POSSIBLE;
        snprintf(f->detail, sizeof f->detail,
                 "some replicas are too old to forward; upgrade them, or connect to the master");
    } else {
        snprintf(f->detail, sizeof f->detail,
                 "this replica can't forward to the master, replica %u: %.160s", view->master,
                 last[0] != '\0' && f->dialed == view->master
                     ? last
                     : "it doesn't answer at its peer port");
    }
}

static void fail(struct conn_forward *f, uint64_t now_ms)
{
    struct conn *c = f->client;
    struct conns *all = c->all;
    const bool is_refused = f->error != WIRE_OK && f->error != WIRE_UNAVAILABLE;
    explain_failure(f, &all->master.view);
    if (c->zookeeper || (all->master.view.master != 0 && !all->master.view.stopping)) {
        char from[ADDRESS_MAX];
        conn_address(c, from);
        const bool logged = c->zookeeper
                                ? recent_was_logged_from(&all->refused, now_ms, from, f->detail)
                                : recent_was_logged(&all->refused, now_ms, "forward", f->detail);
        trace_event(logged ? TRACE_DEBUG : TRACE_WARN, "client.not_forwarded",
                    trace_text("principal", c->principal), trace_text("reason", f->detail),
                    trace_text("from", from));
    }
    c->use = CONN_PARSES;
    /* The client has no other way to learn the reason.  No follower answers a ZooKeeper client. */
    if ((is_refused && !f->asked) || c->zookeeper) {
        conn_refuse_all(c, now_ms, f->error, f->detail);
    }
}

static void dismiss(struct conn_forward *f)
{
    struct conn *c = f->client;
    c->use = CONN_DISMISSED;
    if (c->zookeeper) { /* Only the end of its connection makes such a client move. */
        conn_end_packets(c, clock_boottime_ms());
    } else if (f->asked) {
        conns_notify(c->all, c->number, &(struct wire_notification){.notice = WIRE_CLIENT_LEAVE});
    }
}

/* The client receives what is left for it, and then the end of the connection. */
static void close_client(struct conn *c, uint64_t now_ms)
{
    if (c->state == CONN_OPEN) {
        conn_linger(c, now_ms);
    }
    conn_mark_dirty(c);
}

static void act(struct conn_forward *f, enum forward_action action, uint64_t now_ms)
{
    struct conn *c = f->client;
    if (action != FORWARD_NOTHING && action != FORWARD_DISMISS) {
        close_link(f, "its client no longer needs it");
    }
    switch (action) {
    case FORWARD_NOTHING:
    case FORWARD_HOLD:
        break;
    case FORWARD_DIAL:
        if (!conn_kill_if_abandoned(c)) {
            conn_link_dial(f, now_ms);
        }
        break;
    case FORWARD_SERVE:
        c->use = CONN_PARSES;
        if (f->rule.is_link) {
            conn_admit_link(f);
        }
        break;
    case FORWARD_FAIL:
        fail(f, now_ms);
        break;
    case FORWARD_DISMISS:
        dismiss(f);
        break;
    case FORWARD_CLOSE:
        conn_kill(c, "it no longer leads to the master");
        break;
    }
}

static bool is_member(const struct paxos_members *members, paxos_id id)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->member[i].id == id) {
            return true;
        }
    }
    return false;
}

/* Returns when to look at it again. */
static uint64_t step(struct conns *all, struct conn_forward *f, uint64_t now_ms)
{
    struct conn *c = f->client;
    if (f->rule.is_link && !is_member(&all->master.members, f->via)) {
        conn_kill(c, "the replica that forwarded it was removed");
    } else if (f->link_ended || c->state == CONN_LINGERING) {
        f->rule.state = FORWARD_OFF;
        f->link_ended = false;
        close_link(f, "its client was refused");
        close_client(c, now_ms);
    } else {
        act(f, forward_step(&f->rule, &all->master.view, now_ms), now_ms);
    }
    return f->client == NULL ? 0 : forward_wake_ms(&f->rule, &all->master.view);
}

static void free_forward(struct conn_forward *f)
{
    close_link(f, "its client is gone");
    list_remove(&f->at);
    tls_stream_free(f->vouched);
    free(f);
}

void conns_forward(struct conns *all)
{
    const uint64_t now_ms = list_empty(&all->forward_due) ? 0 : clock_boottime_ms();
    if (now_ms == 0 || now_ms < all->forward_wake_ms) {
        return;
    }
    /* A step may wake any connection, which then waits in forward_due for the next pass. */
    struct list pass;
    uint32_t dials = 0;
    list_init(&pass);
    list_splice(&pass, &all->forward_due);
    all->forward_wake_ms = UINT64_MAX;
    for (struct conn_forward *f; (f = LIST_FRONT(&pass, struct conn_forward, at)) != NULL;) {
        if (f->client == NULL) {
            free_forward(f);
            continue;
        }
        const bool was_held = f->rule.state == FORWARD_HELD;
        const uint64_t wake_ms = was_held && dials == DIALS_MAX ? 0 : step(all, f, now_ms);
        dials += was_held && f->rule.state == FORWARD_DIALING;
        all->forward_wake_ms = min_of(all->forward_wake_ms, wake_ms);
        list_remove(&f->at);
        list_push_back(wake_ms == UINT64_MAX ? &all->forward_steady : &all->forward_due, &f->at);
    }
}

uint64_t conns_wake_ms(const struct conns *all)
{
    if (!list_empty(&all->unjudged) || !list_empty(&all->asking) || !list_empty(&all->dirty) ||
        !list_empty(&all->closing)) {
        return 0;
    }
    return list_empty(&all->forward_due) ? UINT64_MAX : all->forward_wake_ms;
}

void conns_set_master(struct conns *all, const struct conns_master *master)
{
    if (master->view.master != all->master.view.master || master->tls != all->master.tls) {
        tls_ticket_free(all->ticket); /* It would be taken for proof of the new master's name. */
        all->ticket = NULL;
    }
    tls_context_release(all->master.tls);
    all->master = *master;
    list_splice(&all->forward_due, &all->forward_steady);
    all->forward_wake_ms = 0;
}

bool conns_forward_drained(const struct conns *all)
{
    LIST_FOR_EACH(f, &all->forward_due, struct conn_forward, at) {
        if (f->client != NULL && f->rule.state != FORWARD_OFF) {
            return false;
        }
    }
    return true;
}

/* ----------------------------------------------------------------- lifetime */

void conn_forward_end(struct conn *c, const char *reason)
{
    struct conn_forward *f = c->forward;
    c->forward = NULL;
    conn_forward_wake(c->all, f);
    if (c == f->client) {
        f->client = NULL;
        return;
    }
    f->link = NULL;
    if (f->rule.state != FORWARD_DIALING) {
        f->link_ended = true;
    } else if (f->error == WIRE_OK || f->error == WIRE_UNAVAILABLE) {
        f->error = WIRE_UNAVAILABLE;
        snprintf(f->detail, sizeof f->detail, "%s", reason);
        forward_link_lost(&f->rule, clock_boottime_ms());
    }
}

void conns_forward_free(struct conns *all)
{
    list_splice(&all->forward_due, &all->forward_steady);
    LIST_FOR_EACH(f, &all->forward_due, struct conn_forward, at) {
        free_forward(f);
    }
    tls_ticket_free(all->ticket);
    tls_context_release(all->master.tls);
}
