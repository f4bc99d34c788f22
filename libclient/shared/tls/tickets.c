/* SPDX-License-Identifier: Apache-2.0
 *
 * tickets.c -- resumed sessions.
 *
 * Only the context that issued a ticket can read it, so the lists that accepted the client are
 * still the lists in use.  But a later list may revoke a CA above the client while it is
 * connected, and OpenSSL keeps only the client's own certificate in a ticket.  So the context
 * keeps each distinct chain of CAs, and a ticket has the index of its chain.
 */
#include "libclient/shared/tls/internal.h"

#include <stdlib.h>

enum {
    TICKET_S = 7 * 24 * 60 * 60
}; /* How long a ticket is valid: the most that TLS allows. */

struct tls_ticket {
    SSL_SESSION *session;
    struct tls_context *context; /* Has the identity and the CAs that the session stands for. */
};

/* ------------------------------------------------------------------- chains */

static bool have_same_cas(STACK_OF(X509) * one, STACK_OF(X509) * other)
{
    bool same = sk_X509_num(one) == sk_X509_num(other);
    for (int i = 1; i < sk_X509_num(one) && same; i++) {
        same = X509_cmp(sk_X509_value(one, i), sk_X509_value(other, i)) == 0;
    }
    return same;
}

/* Stores a chain of CAs unless the context has it already, and returns its index.  Returns
 * TLS_CHAINS_MAX if there is no room.  Several threads may call this function at once. */
static uint8_t keep_chain(struct tls_context *c, STACK_OF(X509) * chain)
{
    for (size_t i = 0; i < TLS_CHAINS_MAX; i++) {
        STACK_OF(X509) *kept = atomic_load(&c->chains[i]);
        if (kept == NULL) {
            STACK_OF(X509) *copy = X509_chain_up_ref(chain);
            if (copy == NULL) {
                break;
            }
            if (atomic_compare_exchange_strong(&c->chains[i], &kept, copy)) {
                return (uint8_t)i;
            }
            sk_X509_pop_free(copy, X509_free);
        }
        if (have_same_cas(kept, chain)) {
            return (uint8_t)i;
        }
    }
    return TLS_CHAINS_MAX;
}

static STACK_OF(X509) * chain_of(struct tls_context *c, SSL_SESSION *session)
{
    void *data = NULL;
    size_t size = 0;
    (void)SSL_SESSION_get0_ticket_appdata(session, &data, &size);
    const uint8_t index = size == 1 ? *(const uint8_t *)data : TLS_CHAINS_MAX;
    return index < TLS_CHAINS_MAX ? atomic_load(&c->chains[index]) : NULL;
}

STACK_OF(X509) * tls_verified_chain(const struct tls_stream *stream)
{
    if (stream->ssl == NULL) {
        return stream->vouched;
    }
    return SSL_session_reused(stream->ssl)
               ? chain_of(stream->context, SSL_get_session(stream->ssl))
               : SSL_get0_verified_chain(stream->ssl);
}

void tls_forget_chains(struct tls_context *context)
{
    for (size_t i = 0; i < TLS_CHAINS_MAX; i++) {
        sk_X509_pop_free(atomic_load(&context->chains[i]), X509_free);
    }
}

/* ------------------------------------------------------- the accepting side */

static int on_ticket_made(SSL *ssl, void *context)
{
    const struct tls_stream *s = SSL_get_app_data(ssl);
    STACK_OF(X509) *chain = s != NULL ? tls_verified_chain(s) : NULL;
    const uint8_t index = chain != NULL ? keep_chain(s->context, chain) : TLS_CHAINS_MAX;
    (void)context;
    return SSL_SESSION_set1_ticket_appdata(SSL_get_session(ssl), &index, sizeof index);
}

/* Whether the session's chain is known, and none of its certificates has expired since. */
static bool is_still_good(struct tls_context *c, SSL_SESSION *session)
{
    const X509 *certificate = SSL_SESSION_get0_peer(session);
    STACK_OF(X509) *chain = chain_of(c, session);
    bool good = certificate == NULL || chain != NULL;
    for (int i = 1; certificate != NULL && good; i++) {
        good = X509_cmp_current_time(X509_get0_notAfter(certificate)) > 0;
        certificate = sk_X509_value(chain, i); /* NULL after the last. */
    }
    return good;
}

/* Decides whether a client's ticket is accepted.  A ticket that is no longer good leads to a
 * full handshake, which tells the client why. */
static SSL_TICKET_RETURN on_ticket_used(SSL *ssl, SSL_SESSION *session,
                                        const unsigned char *name, size_t name_size,
                                        SSL_TICKET_STATUS status, void *context)
{
    const struct tls_stream *s = SSL_get_app_data(ssl);
    (void)name;
    (void)name_size;
    (void)context;
    if ((status != SSL_TICKET_SUCCESS && status != SSL_TICKET_SUCCESS_RENEW) ||
        !is_still_good(s->context, session)) {
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    }
    /* The client keeps its ticket, which saves the time to issue another. */
    (void)SSL_set_num_tickets(ssl, 0);
    return SSL_TICKET_RETURN_USE;
}

/* ------------------------------------------------------ the connecting side */

/* Called by OpenSSL for each ticket from a server.  Returns 1 if the stream keeps the reference
 * to the session. */
static int on_ticket(SSL *ssl, SSL_SESSION *session)
{
    struct tls_stream *s = SSL_get_app_data(ssl);
    if (s == NULL) { /* The trial of flaws.c has no streams. */
        return 0;
    }
    SSL_SESSION_free(s->ticket);
    s->ticket = session;
    return 1;
}

/* Offers a copy of the ticket for the stream's handshake.  OpenSSL uses a session only once, so
 * that its ticket doesn't reveal who reconnects.  That doesn't matter here, and a server issues
 * no new ticket for a good one.  If the offer fails, there is a full handshake. */
void tls_offer_ticket(struct tls_stream *stream, struct tls_ticket *ticket)
{
    SSL_SESSION *copy = ticket != NULL && ticket->context == stream->context
                            ? SSL_SESSION_dup(ticket->session)
                            : NULL;
    if (copy != NULL) {
        (void)SSL_set_session(stream->ssl, copy);
        SSL_SESSION_free(copy);
    }
}

void tls_ticket_free(struct tls_ticket *ticket)
{
    if (ticket != NULL) {
        SSL_SESSION_free(ticket->session);
        tls_context_release(ticket->context);
        free(ticket);
    }
}

struct tls_ticket *tls_stream_take_ticket(struct tls_stream *stream)
{
    struct tls_ticket *ticket = stream->ticket != NULL ? malloc(sizeof *ticket) : NULL;
    if (ticket != NULL) {
        *ticket = (struct tls_ticket){.session = stream->ticket,
                                      .context = tls_context_share(stream->context)};
        stream->ticket = NULL;
    }
    return ticket;
}

bool tls_use_tickets(SSL_CTX *context)
{
    static const unsigned char scope[] = "lockd"; /* OpenSSL requires a session id context. */
    (void)SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_CLIENT |
                                                      SSL_SESS_CACHE_NO_INTERNAL_STORE);
    SSL_CTX_sess_set_new_cb(context, on_ticket);
    (void)SSL_CTX_set_timeout(context, TICKET_S);
    return SSL_CTX_set_session_id_context(context, scope, sizeof scope - 1) == 1 &&
           SSL_CTX_set_num_tickets(context, 1) == 1 &&
           SSL_CTX_set_session_ticket_cb(context, on_ticket_made, on_ticket_used,
                                         /* arg= */ NULL) == 1;
}
