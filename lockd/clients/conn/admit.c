/* SPDX-License-Identifier: Apache-2.0
 *
 * admit.c -- the master's end of a link; see forward.h.
 *
 * A link arrives as a stranger without a port.  Once its origin is accepted, it is a client of
 * this replica's port of the same kind, and is judged by that port's settings.
 */
#include "lockd/clients/conn/forward.h"

#include "lockd/clients/origin.h"
#include "lockd/os/clock.h"
#include "lockd/os/trace.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void send_control(struct conn *c, const char *line)
{
    conn_append(c, line, strlen(line));
}

static bool refuse(struct conn *c, uint64_t now_ms, const struct origin *origin,
                   enum wire_error error, const char *detail)
{
    char line[sizeof CONTROL_REFUSED + 32 + CERTIFICATES_PROBLEM_MAX];
    const bool logged = recent_was_logged(&c->all->refused, now_ms, "link", detail);
    trace_event(logged ? TRACE_DEBUG : TRACE_WARN, "client.refused",
                trace_text("from", origin->address), trace_number("via", origin->from),
                trace_text("reason", detail));
    snprintf(line, sizeof line, CONTROL_REFUSED "%s %s\n", wire_error_name(error), detail);
    send_control(c, line);
    conn_linger(c, now_ms);
    return false;
}

void conn_refuse_link(struct conn *c, const char *detail)
{
    struct origin origin = {.from = c->forward->via};
    memcpy(origin.address, c->forward->address, sizeof origin.address);
    refuse(c, clock_boottime_ms(), &origin, WIRE_OVERLOADED, detail);
}

static bool is_from_member(const struct conn *c, const struct origin *origin)
{
    const struct conns *all = c->all;
    char uri[CERTIFICATES_URI_MAX];
    certificates_uri(all->config->cell, origin->from, uri);
    return origin_is_from_member(origin, all->config->replica, &all->master.members) &&
           (c->tls == NULL || tls_stream_has_uri(c->tls, uri));
}

/* Does what the handshake at the connection's port would have done.  False: it is refused. */
static bool check_certificate(struct conn *c, uint64_t now_ms, const struct origin *origin,
                              struct certified *ret_who)
{
    const struct config *config = c->all->config;
    const struct config_tls *tls = &config->listeners[c->port].tls;
    char detail[CERTIFICATES_PROBLEM_MAX];
    if (tls->ca[0] == '\0' || (origin->certificates.size == 0 && tls->client_cert_optional)) {
        return true;
    }
    if (origin->certificates.size == 0) {
        return refuse(c, now_ms, origin, WIRE_DENIED, "the master requires a client certificate");
    }
    struct tls_stream *vouched = tls_stream_vouched(
        c->all->revoking[c->port], origin->certificates.data, origin->certificates.size);
    c->forward->vouched = vouched;
    if (vouched == NULL || tls_stream_state(vouched) != TLS_READY) {
        snprintf(detail, sizeof detail, "the master refuses this client: %s",
                 vouched == NULL ? "out of memory" : tls_stream_why(vouched));
        return refuse(c, now_ms, origin, vouched == NULL ? WIRE_OVERLOADED : WIRE_DENIED, detail);
    }
    return (c->zookeeper ? certificates_admit_to_znodes(vouched, detail)
                         : certificates_identify(config, vouched, ret_who, detail)) ||
           refuse(c, now_ms, origin, WIRE_DENIED, detail);
}

static void admit(struct conn *c, uint64_t now_ms, const struct origin *origin)
{
    struct conns *all = c->all;
    struct conn_forwarded client = {.via = origin->from,
                                    .is_bound = origin->forwards,
                                    .has_credential = origin->has_credential,
                                    .credential = origin->credential};
    char detail[WIRE_DETAIL_MAX];
    if (!is_from_member(c, origin)) {
        refuse(c, now_ms, origin, WIRE_DENIED,
               "the master doesn't know the forwarding replica as a member; see `lockctl status`");
        return;
    }
    if (c->tls != NULL && tls_stream_is_read_only(c->tls, /* ret_uri= */ NULL)) {
        refuse(c, now_ms, origin, WIRE_NOT_POSSIBLE,
               "a replica with a read-only certificate can't forward clients; connect to a voter");
        return;
    }
    if (!origin_find_port(origin, c->tls != NULL, all->config, &client.port, detail)) {
        refuse(c, now_ms, origin, WIRE_NOT_POSSIBLE, detail);
        return;
    }
    struct conn_forward *f = conn_forward_begin(c, /* is_link= */ true, now_ms);
    if (f == NULL) {
        return;
    }
    f->via = origin->from;
    memcpy(f->address, origin->address, sizeof f->address);
    c->port = client.port;
    c->zookeeper = origin->zookeeper;
    c->principal = conns_port_principal(all->config, client.port);
    if (origin->tls && !check_certificate(c, now_ms, origin, &client.who)) {
        return;
    }
    if (!conn_judge(c)) { /* Notes when the client's certificate expires. */
        return;
    }
    c->stranger =
        c->principal[0] == '\0' && client.who.principal[0] == '\0' && client.who.replica[0] == '\0';
    memcpy(client.address, origin->address, sizeof client.address);
    conn_set_user(c, client.who.principal[0] != '\0' ? client.who.principal : c->principal);
    c->user = origin->has_credential ? origin->credential.id : c->user;
    conn_set_host(c, origin->address);
    all->handler.forwarded(all->handler.context, c->number, &client);
    conn_ask_for_place(c);
}

void conn_take_origin(struct conn *c, uint64_t now_ms, struct bytes line)
{
    struct origin origin;
    uint8_t *scratch = malloc(line.size / 2 + 1);
    if (scratch == NULL) {
        conn_kill(c, "out of memory");
    } else if (origin_parse(line, scratch, &origin)) {
        admit(c, now_ms, &origin);
    } else {
        refuse(c, now_ms, &(struct origin){.address = "the peer port"}, WIRE_NOT_POSSIBLE,
               "the master can't read what the forwarding replica has sent; upgrade all replicas");
    }
    free(scratch);
}

void conn_admit_link(struct conn_forward *f)
{
    send_control(f->client, CONTROL_ACCEPTED "\n");
    if (!f->client->stranger) {
        conn_mark_identified(f->client);
    }
}

void conn_mark_identified(struct conn *c)
{
    struct conn_forward *f = c->forward;
    c->stranger = false;
    conn_mark_requested(c);
    if (f != NULL && f->rule.is_link && !f->identified) {
        f->identified = true;
        send_control(c, CONTROL_IDENTIFIED "\n");
    }
}
