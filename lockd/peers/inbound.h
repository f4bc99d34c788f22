/* SPDX-License-Identifier: Apache-2.0
 *
 * inbound.h -- connections that other replicas have opened, and on which this one receives.
 *
 * A hello comes first (hello.h), then Paxos frames.  The connection is closed, and the reason
 * logged with its address, if its input is damaged, has an unknown version, or comes from
 * another replica than the hello.
 *
 * The first byte shows whether the other replica uses TLS.  If so, its certificate must name
 * the member that the hello claims.  The first byte also shows a link for a forwarded client, which
 * is passed on at once, so that it takes no place of a replica.
 *
 * A replica with a read-only certificate may only acknowledge, and ask for data.  Its other
 * messages are dropped.
 */
#ifndef LOCKD_PEERS_INBOUND_H
#define LOCKD_PEERS_INBOUND_H

#include <ev.h>

#include "libclient/shared/tls/tls.h"
#include "lockd/peers/hello.h"
#include "paxos/paxos.h"

enum {
    INBOUND_MAX = 64,               /* Connections, including those without a hello. */
    INBOUND_HELLO_MS = 5000,        /* Timeout for the hello. */
    INBOUND_READ_SIZE = 256 * 1024, /* Bytes of a buffer, unless a frame is larger. */
};

/* A side message (peer.h) has the frame: u32 length of what follows | u8 INBOUND_SIDE |
 * u64 checksum of the message | message.  The frames of Paxos have their version in that byte. */
enum { INBOUND_SIDE = 'S', INBOUND_SIDE_HEAD = 4 + 1 + 8, INBOUND_SIDE_MAX = 1024 * 1024 };

/* How a replica has identified itself. */
enum inbound_proof { INBOUND_PLAIN, INBOUND_CERTIFICATE, INBOUND_READ_ONLY };

/* A result of `hello` that accepts the connection only for the rest of INBOUND_HELLO_MS. */
#define INBOUND_GUEST ""

struct inbounds;

struct inbound_handler {
    /* Returns NULL to accept the connection, or the reason for refusing it as a string
     * literal. */
    const char *(*hello)(void *context, const struct hello *hello, enum inbound_proof proof);
    void (*message)(void *context, uint64_t now_ms, const struct paxos_message *message);
    void (*side_message)(void *context, paxos_id from, struct bytes message);
    void (*ended)(void *context, paxos_id peer);
    /* As in struct peers_handler. */
    struct tls_context *(*certificates)(void *context);
    const char *(*role)(void *context);
    void (*link)(void *context, int fd, const struct address *from, struct tls_context *tls);
    void *context;
};

/* `tls_only`: refuse replicas without TLS.  NULL: out of memory. */
struct inbounds *inbounds_new(struct ev_loop *loop, const struct inbound_handler *handler,
                              const char *cell, paxos_id replica, bool tls_only);
void inbounds_free(struct inbounds *all); /* Takes NULL. */

/* Ends the connections whose certificates `context` refuses. */
void inbounds_revoke(struct inbounds *all, const struct tls_context *context);

/* See peers_set_ancestors(). */
void inbounds_set_ancestors(struct inbounds *all, const char *line);

/* Refuses replicas without TLS from now on. */
void inbounds_demand_tls(struct inbounds *all);

/* Takes ownership of `fd`. */
void inbounds_accept(struct inbounds *all, int fd, const struct address *from);

#endif
