/* SPDX-License-Identifier: Apache-2.0
 *
 * recheck.c -- a connection lasts only while a new one like it would be admitted.
 *
 * The answer may change when a port loads new files, a certificate expires, or the peer port begins
 * to demand TLS.  Each of these may affect thousands of connections at once, so they are queued,
 * and each turn judges some.  The replicated state decides the rest: forward.c closes the links of
 * a removed member, and lockd/loop/identity.c the connections of a revoked credential.
 */
#include "lockd/clients/conn/forward.h"

#include "lockd/os/clock.h"
#include "lockd/os/trace.h"

enum { TURN_US = 1000 }; /* The time that a turn spends on the queue. */

/* Is it a follower's link that stands for a client here? */
static bool is_forwarded(const struct conn *c)
{
    return c->forward != NULL && c->forward->rule.is_link;
}

const struct tls_stream *conn_certificate(const struct conn *c, uint32_t port)
{
    if (c->state == CONN_SHAKING || c->state == CONN_LINGERING) {
        return NULL;
    }
    if (is_forwarded(c) && port == c->port) {
        return c->forward->vouched;
    }
    return port == (is_forwarded(c) ? CONN_PORT_PEERS : c->port) ? c->tls : NULL;
}

static bool lacks_tls(const struct conn *c)
{
    return is_forwarded(c) && c->tls == NULL && c->all->master.tls_only;
}

static const char *refusal_at(struct conn *c, uint32_t port)
{
    const struct tls_stream *certificate = conn_certificate(c, port);
    if (certificate == NULL || c->all->revoking[port] == NULL) {
        return NULL;
    }
    const struct tls_verdict verdict = tls_stream_judge(certificate, c->all->revoking[port]);
    if (verdict.until_s < c->admitted_until_s) {
        c->admitted_until_s = verdict.until_s;
    }
    return verdict.refusal;
}

bool conn_judge(struct conn *c)
{
    c->admitted_until_s = INT64_MAX;
    const char *refusal = lacks_tls(c) ? "replicas must use TLS" : refusal_at(c, c->port);
    refusal = refusal == NULL && is_forwarded(c) ? refusal_at(c, CONN_PORT_PEERS) : refusal;
    if (refusal != NULL) {
        char from[ADDRESS_MAX];
        conn_address(c, from);
        const bool logged =
            recent_was_logged(&c->all->refused, clock_boottime_ms(), "open", refusal);
        trace_event(logged ? TRACE_DEBUG : TRACE_WARN, "client.refused",
                    trace_number("client", c->number), trace_text("reason", refusal),
                    trace_text("from", from));
        conn_kill(c, refusal);
    }
    return refusal == NULL;
}

static void queue(struct conn *c)
{
    if (list_empty(&c->unjudged_at)) {
        list_push_back(&c->all->unjudged, &c->unjudged_at);
    }
}

void conn_recheck(struct conn *c, int64_t wall_s)
{
    if (wall_s >= c->admitted_until_s || lacks_tls(c)) {
        queue(c);
    }
}

void conns_revoke(struct conns *all, uint32_t port, struct tls_context *context)
{
    tls_context_release(all->revoking[port]);
    all->revoking[port] = context;
    LIST_FOR_EACH(c, &all->open, struct conn, open_at) {
        if (conn_certificate(c, port) != NULL) {
            queue(c);
        }
    }
    conns_judge(all);
}

void conns_judge(struct conns *all)
{
    const uint64_t end_us = list_empty(&all->unjudged) ? 0 : clock_boottime_us() + TURN_US;
    for (bool has_time = true; has_time && !list_empty(&all->unjudged);) {
        struct conn *c = LIST_ELEMENT(all->unjudged.next, struct conn, unjudged_at);
        list_remove(&c->unjudged_at);
        (void)conn_judge(c);
        has_time = clock_boottime_us() < end_us;
    }
}
