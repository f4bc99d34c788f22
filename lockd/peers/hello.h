/* SPDX-License-Identifier: Apache-2.0
 *
 * hello.h -- the first frame on a connection between replicas.
 *
 * The replica that connects sends a hello to identify itself.  The Paxos frames that follow
 * carry identities, which are checked.  The hello exists for two more reasons: a
 * misconfigured address is refused with a reason instead of silently, and Paxos doesn't need to
 * carry the sender's addresses for clients.
 *
 *     u32 magic "LKPR" | u16 length of what follows | u16 version |
 *     u16 from | u16 to | u64 build | bytes cell | u8 number of ports for clients |
 *     for each: bytes principal, bytes client address | u64 checksum of all before
 *
 * The principal of a port with TLS is followed by '#', which can't be part of a name.  Older
 * replicas take that for another principal, and so send no client there.  The port for browsers
 * has the principal "*", which no client can have.
 *
 * `build` is HELLO_BUILD.  Builds before 0.4.0 send their random identity there, and accept any
 * value but 0.
 *
 * Integers are big-endian.  Magic, length and version keep their places in every version.
 *
 * The accepting replica only answers to refuse: with a line of ASCII that has the reason, and
 * the end of the connection.  The connecting replica logs that line.  The line may not be
 * authenticated, so it never changes a store or a vote.  It only counts as evidence that a replica
 * without a master is orphaned (lockd/core/replica/orphan.h).
 */
#ifndef LOCKD_PEERS_HELLO_H
#define LOCKD_PEERS_HELLO_H

#include "lease/types.h"
#include "lockd/config/address.h"
#include "lockd/store/store.h"
#include "paxos/base/bytes.h"

#define HELLO_BUILD UINT64_C(0x6c6f636b64000400) /* "lockd", 0.4.0 or later. */

enum {
    HELLO_VERSION = 2,
    HELLO_HEAD = 6,          /* Bytes of magic and length. */
    HELLO_MAX = 4096,        /* Bytes of a hello of any version. */
    HELLO_REFUSAL_MAX = 160, /* Bytes of the line that refuses. */
    HELLO_CLIENTS_MAX = 8
};

/* The first byte of a connection to the peer port that is a follower's link for a client, with
 * or without TLS.  Such a connection has no hello; see lockd/clients/conn/forward.h. */
enum { HELLO_LINK_PLAIN = 'F', HELLO_LINK_TLS = 'T' };

/* The only byte of a connection that asks whether the cell has a master; see lockd/boot/rival.h.
 * The answer is a line with one of these words, the cell's name and the replica's id, or "no". */
enum { HELLO_QUESTION = 'Q' };
#define HELLO_MASTER "master"
#define HELLO_ONLY_MEMBER "only-member"

/* The only byte of a connection that asks for the cell's ancestors.  The answer is a line as in
 * lockd/os/ancestors.h, without the cell's own id. */
enum { HELLO_ANCESTORS = 'A' };

/* The beginnings of the refusals that deny the connecting replica's membership.  Other builds
 * recognize them, so keep the words. */
#define HELLO_OTHER_NAME "this replica's cell has a different name"
#define HELLO_OTHER_REPLICA "this is not the expected replica"
#define HELLO_REMOVED "this replica was removed from the cell"
#define HELLO_NO_MEMBER "no member has this id"

/* The address at which clients with this principal reach the sender, with or without TLS. */
struct hello_client {
    char principal[LEASE_PRINCIPAL_MAX + 1];
    bool tls; /* Then the principal has at most LEASE_PRINCIPAL_MAX - 1 bytes. */
    char address[ADDRESS_MAX];
};

struct hello {
    paxos_id from;
    paxos_id to;
    uint64_t build;
    char cell[STORE_CELL_MAX];
    struct hello_client clients[HELLO_CLIENTS_MAX];
    uint32_t clients_count;
};

enum hello_decode {
    HELLO_DECODED,
    HELLO_MORE, /* The hello isn't complete yet. */
    HELLO_VERSION_UNKNOWN,
    HELLO_DAMAGED, /* Not a hello, or a damaged one. */
};

/* The writer must have room for HELLO_MAX bytes. */
void hello_encode(const struct hello *hello, struct writer *w);

/* `ret_size` is the size of the decoded hello in bytes, or its version if that is unknown. */
enum hello_decode hello_decode(struct bytes input, struct hello *ret_hello, size_t *ret_size);

#endif
