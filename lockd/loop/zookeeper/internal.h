/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the loop's part in serving ZooKeeper's clients.
 *
 *     port.c        passes packets to the service, and its output to the connections
 *     identities.c  the identities that an address, a certificate or a password proves
 *     words.c       the four-letter words
 */
#ifndef LOCKD_LOOP_ZOOKEEPER_INTERNAL_H
#define LOCKD_LOOP_ZOOKEEPER_INTERNAL_H

#include "lockd/core/znode/zookeeper.h"
#include "lockd/loop/internal.h"

/* Both return the `proven` of a struct zookeeper_request, which they write to `space`. */
struct bytes zookeeper_prove_peer(const struct conn_peer *peer,
                                  uint8_t space[ZNODE_IDENTITIES_BYTES]);
struct bytes zookeeper_prove_auth(const struct config *config, const struct zk_request *auth,
                                  uint8_t space[ZNODE_IDENTITIES_BYTES]);

/* Appends the answer to a four-letter word. */
void zookeeper_answer_word(struct loop *l, const struct conn_packet *word, struct wire_buffer *out);

#endif
