/* SPDX-License-Identifier: Apache-2.0
 *
 * origin.h -- what a follower tells the master about a client that it forwards, and how much of
 * that the master accepts.
 *
 * The origin is the first line on a link.  It has these fields, in hexadecimal digits:
 *
 *     u8 version | u16 from | u16 to | u64 identity | u8 flags | bytes principal |
 *     bytes address | u64 credential's id | 32 bytes credential's hash | bytes certificates
 *
 * The follower passes on evidence and no conclusions, so the master's own configuration decides
 * who the client is.
 *
 * A link without TLS has only the identity of the follower's store as its proof.  That identity
 * is also all that a Paxos frame needs, so the link opens the peer port to nobody new.  Such a
 * link can't claim anything that depends on privacy: TLS, a certificate, a credential or the local
 * socket.
 */
#ifndef LOCKD_CLIENTS_ORIGIN_H
#define LOCKD_CLIENTS_ORIGIN_H

#include "libclient/shared/tls/credential.h"
#include "libclient/shared/wire/wire.h"
#include "lockd/config/config.h"
#include "paxos/paxos.h"

struct origin {
    paxos_id from, to; /* The follower and the master. */
    uint64_t identity; /* Of the follower's store. */
    /* The kind of the follower's listener: */
    char principal[LEASE_PRINCIPAL_MAX + 1];
    bool tls;
    bool local;    /* It is the local socket. */
    bool forwards; /* It forwards all its connections. */
    bool zookeeper; /* It speaks ZooKeeper's protocol. */
    /* The client: */
    char address[ADDRESS_MAX];
    bool has_credential;
    struct credential_digest credential;
    struct bytes certificates; /* From tls_stream_export(); borrowed. */
};

/* Appends the line, with its newline. */
void origin_print(const struct origin *origin, struct wire_buffer *out);

/* `line` has no newline.  `ret_origin` borrows from `scratch`, which must have room for half of
 * the line.  False: the line isn't an origin. */
bool origin_parse(struct bytes line, uint8_t *scratch, struct origin *ret_origin);

/* True if the sender is another member with the recorded store, and addresses this replica. */
bool origin_is_from_member(const struct origin *origin, paxos_id self,
                           const struct paxos_members *members);

/* Finds the port of this replica whose client the origin's client becomes; the local socket comes
 * after the listeners.  False: there is none, and `ret_detail` has the reason, for the client. */
bool origin_find_port(const struct origin *origin, bool link_has_tls, const struct config *config,
                      uint32_t *ret_port, char ret_detail[WIRE_DETAIL_MAX]);

#endif
