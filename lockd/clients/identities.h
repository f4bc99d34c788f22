/* SPDX-License-Identifier: Apache-2.0
 *
 * identities.h -- the clients that have identified themselves, or that a follower forwards.
 *
 * All others act as the principal of their port, and need no entry here.
 */
#ifndef LOCKD_CLIENTS_IDENTITIES_H
#define LOCKD_CLIENTS_IDENTITIES_H

#include "lockd/core/service.h"
#include "lockd/os/certificates.h"
#include "paxos/base/hash_table.h"

struct identity {
    uint64_t client;
    bool by_credential; /* And not by its certificate. */
    struct service_credential credential;
    /* "": the cell doesn't accept the credential, at least not yet.  Without a credential, the
     * client then acts as the principal of its port. */
    char principal[LEASE_PRINCIPAL_MAX + 1];
    char replica[CERTIFICATES_URI_MAX]; /* As in struct certified. */
    /* As in struct conn_forwarded; `via` 0: the client isn't forwarded. */
    paxos_id via;
    uint32_t port;
    bool is_bound;
    struct hash_link by_client;
};

struct identities {
    struct hash_table table;
};

/* False: the client acts as the principal of its port.  Takes NULL. */
static inline bool identity_is_own(const struct identity *identity)
{
    return identity != NULL && (identity->by_credential || identity->principal[0] != '\0');
}

/* NULL: it has not identified itself. */
struct identity *identities_find(const struct identities *all, uint64_t client);

/* Returns the client's identity, without a principal if it is new.  Never NULL. */
struct identity *identities_add(struct identities *all, uint64_t client);
void identities_remove(struct identities *all, uint64_t client);
void identities_free(struct identities *all);

#endif
