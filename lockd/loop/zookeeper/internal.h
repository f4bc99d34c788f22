/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- the loop's part in serving ZooKeeper's clients.
 *
 *     port.c        passes packets to the service, and its output to the connections
 *     identities.c  the identities that an address, a certificate or a password proves
 *     words.c       the four-letter words
 *     listings.c    the words that list connections, sessions and watches
 */
#ifndef LOCKD_LOOP_ZOOKEEPER_INTERNAL_H
#define LOCKD_LOOP_ZOOKEEPER_INTERNAL_H

#include "lockd/core/znode/zookeeper.h"
#include "lockd/loop/internal.h"

/* Both return the `proven` of a struct zookeeper_request, which they write to `space`. */
struct bytes zookeeper_prove_peer(const struct conn_peer *peer, bool knows_aliases,
                                  uint8_t space[ZNODE_IDENTITIES_BYTES]);
struct bytes zookeeper_prove_auth(const struct config *config, const struct zk_request *auth,
                                  uint8_t space[ZNODE_IDENTITIES_BYTES]);

/* The first three kinds have a queue each, so that monitoring doesn't wait for listings. */
enum word_cost {
    WORD_COUNTS, /* Visits every connection, and has a short answer. */
    WORD_LISTS,  /* Prints a line for every connection. */
    WORD_LONG,   /* Lists watches or znodes, in pieces over several turns. */
    WORD_CHEAP,  /* Is answered at once. */
};

static_assert((int)WORD_CHEAP == LOOP_WORD_QUEUES, "each kind of costly word has a queue");

/* Only cheap words have arguments. */
enum word_cost zookeeper_word_cost(const struct conn_packet *word);

/* One word's request and answer. */
struct word_call {
    struct loop *l;
    const struct conn_packet *packet;
    uint64_t masterships_lost; /* When the word arrived. */
    struct loop_answer *answer;
    struct wire_buffer *out;
};

/* Appends the answer to a four-letter word, or its next piece.  While the answer is unfinished, no
 * other long word may begin. */
void zookeeper_answer_word(const struct word_call *call);

/* Appends at most a line of 255 bytes. */
__attribute__((format(printf, 2, 3))) void word_print(const struct word_call *call,
                                                      const char *format, ...);

/* Each appends a listing, which is cut at a few MiB.  The last two append one piece of it. */
void word_list_clients(const struct word_call *call, bool with_sessions);
void word_list_sessions(const struct word_call *call);
void word_list_watches(const struct word_call *call, bool by_path);
uint64_t word_count_watchers(const struct word_call *call); /* Connections that have watches. */

/* Logs the request if the trace mask selects it. */
void zookeeper_trace(const struct loop *l, const struct zookeeper_answer *answer);

/* Logs a refusal, but the same one of the same host only once a minute. */
void zookeeper_log_refusal(struct loop *l, const char *from, const char *reason);

#endif
