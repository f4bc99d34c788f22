/* SPDX-License-Identifier: Apache-2.0
 *
 * tunnel.h -- TLS in front of libmicrohttpd.
 *
 *     browser <--- TLS ---> tunnel <--- socket pair ---> libmicrohttpd
 *
 * libmicrohttpd's own TLS comes from GnuTLS.  With it, this port would judge certificates,
 * revocation lists and changed files by other rules than all other ports.
 *
 * A connection that doesn't begin with a TLS handshake is passed on as it is, so that plain probes
 * and scrapes keep working.
 */
#ifndef LOCKD_HTTP_TUNNEL_H
#define LOCKD_HTTP_TUNNEL_H

#include <ev.h>

#include "libclient/shared/tls/tls.h"
#include "lockd/os/handshake_thread.h"

/* After libmicrohttpd has closed its end, the other side has this long to read the rest. */
enum { TUNNEL_LINGER_S = 20 };

struct tunnel;

struct tunnel_config {
    struct ev_loop *loop;
    struct handshake_thread *handshakes; /* From tunnel_handshakes_new(). */
    struct tls_context *certificates;    /* The tunnel takes over this reference. */
    /* The connection is over, and the owner must free the tunnel.  `failure` is the reason if TLS
     * has failed, and otherwise NULL. */
    void (*ended)(void *owner, const char *failure);
    void *owner;
};

struct handshake_thread *tunnel_handshakes_new(struct ev_loop *loop);

/* Takes ownership of `fd`, also on failure.  The caller owns `*ret_inner`, the socket with the
 * plain bytes.  NULL: out of memory or descriptors. */
struct tunnel *tunnel_new(const struct tunnel_config *config, int fd, int *ret_inner);
void tunnel_free(struct tunnel *t); /* Takes NULL. */

/* Call when `*ret_inner` is closed. */
void tunnel_linger(struct tunnel *t);

/* Once plain bytes have arrived: the stream, for its certificate.  NULL: they came without TLS. */
const struct tls_stream *tunnel_stream(const struct tunnel *t);

#endif
