/* SPDX-License-Identifier: Apache-2.0
 *
 * identity.c -- who a client is.
 *
 * A client acts as the first of these:
 *
 *     the principal of the credential that it has sent
 *     the principal of its certificate
 *     the principal of its port; if this is "", the client can do nothing yet
 *
 * A credential that the cell doesn't accept leaves the client without any principal, rather than
 * with a different one from the one that it asked for.  A follower may not have a new credential
 * yet.  So it is looked up again for each request.
 */
#include "lockd/loop/internal.h"

#include "libclient/shared/tls/credential.h"
#include "lockd/os/trace.h"

#include <string.h>

static_assert((int)CREDENTIAL_HASH == (int)SERVICE_CREDENTIAL_HASH, "the same hash");

/* Is what the client sends safe from others? */
static bool is_private(const struct loop *l, uint64_t client)
{
    const uint32_t port = clients_port(l->clients, client);
    return port >= l->config->listeners_count || l->ports[port].certificates != NULL;
}

/* Looks the credential up, and sets the reply accordingly. */
static void look_up(const struct loop *l, struct identity *identity,
                    struct service_reply *ret_reply)
{
    service_identify(l->service, &identity->credential, ret_reply);
    const struct bytes principal = ret_reply->principal;
    if (principal.size > 0) {
        memcpy(identity->principal, principal.data, principal.size);
    }
    identity->principal[principal.size] = '\0';
    clients_recount(l->clients, identity->client);
}

static void refuse(struct service_reply *ret_reply, const char *detail)
{
    *ret_reply = (struct service_reply){.op = OP_CLIENT_IDENTIFY,
                                        .outcome = SERVICE_REFUSED,
                                        .rc = LEASE_DENIED,
                                        .detail = detail};
}

void loop_use_credential(struct loop *l, uint64_t client, const struct credential_digest *digest,
                         struct service_reply *ret_reply)
{
    struct identity *identity = identities_add(clients_identities(l->clients), client);
    identity->by_credential = true;
    identity->credential.id = digest->id;
    memcpy(identity->credential.hash, digest->hash, sizeof digest->hash);
    look_up(l, identity, ret_reply);
}

static void take_credential(struct loop *l, uint64_t client, struct bytes text,
                            struct service_reply *ret_reply)
{
    struct credential_digest digest;
    struct identity *identity = identities_find(clients_identities(l->clients), client);
    if (identity != NULL && identity->by_credential) {
        refuse(ret_reply, "this connection has a credential already; open another one");
    } else if (!is_private(l, client)) {
        trace_event(TRACE_WARN, "client.credential_exposed",
                    trace_text("port", clients_port_principal(l->clients, client)));
        refuse(ret_reply, "credentials are accepted only over TLS or the local socket; others may "
                          "have read this one, so revoke it");
    } else if (!credential_parse(text.chars, text.size, &digest)) {
        refuse(ret_reply, "this is not a credential; \"lockctl credential create\" prints one");
    } else {
        loop_use_credential(l, client, &digest, ret_reply);
    }
}

/* The client has no principal.  False: it has one now. */
static bool refuse_stranger(struct loop *l, uint64_t client, struct service_reply *ret_reply)
{
    struct identity *identity = identities_find(clients_identities(l->clients), client);
    if (!identity_is_own(identity)) {
        refuse(ret_reply, "this port serves only clients that identify themselves, by a "
                          "certificate or a credential");
        return true;
    }
    look_up(l, identity, ret_reply);
    return ret_reply->outcome != SERVICE_DONE;
}

static const char *identity_name(const struct loop *l, uint64_t client)
{
    const struct identity *identity =
        identities_find(clients_identities(l->clients), client);
    if (!identity_is_own(identity)) {
        return "port";
    }
    return identity->by_credential ? "credential" : "certificate";
}

static void identify(struct loop *l, uint64_t client, const struct wire_request *request,
                     struct service_reply *ret_reply)
{
    if (request->credential.size > 0) {
        take_credential(l, client, request->credential, ret_reply);
    } else if (*clients_principal(l->clients, client) != '\0' ||
               !refuse_stranger(l, client, ret_reply)) {
        const char *principal = clients_principal(l->clients, client);
        *ret_reply = (struct service_reply){.op = OP_CLIENT_IDENTIFY,
                                            .outcome = SERVICE_DONE,
                                            .principal = bytes_of(principal, strlen(principal))};
    }
}

bool loop_identify(struct loop *l, uint64_t client, uint64_t tag,
                   const struct wire_request *request)
{
    struct service_reply reply;
    struct wire_reply wire;
    if (request->method == OP_CLIENT_IDENTIFY) {
        identify(l, client, request, &reply);
    } else if (request->method == OP_CELL_STATUS ||
               *clients_principal(l->clients, client) != '\0' ||
               !refuse_stranger(l, client, &reply)) {
        return false;
    }
    reply.op = request->method;
    gateway_reply(l->gateway, &reply, clients_port_principal(l->clients, client), &wire);
    wire.identity.chars = identity_name(l, client);
    wire.identity.size = strlen(wire.identity.chars);
    wire.is_operator = reply.outcome == SERVICE_DONE &&
                       identity_is_own(identities_find(clients_identities(l->clients), client)) &&
                       service_lists_operator(l->service, reply.principal);
    audit_request(l->audit, client, tag, clients_principal(l->clients, client), request);
    loop_reply(l, client, tag, &wire);
    return true;
}

void loop_revoke(struct loop *l, const struct service_output *out)
{
    if (out->revoked_count == 0) {
        return;
    }
    struct hash_walk walk = {.table = &clients_identities(l->clients)->table};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        struct identity *identity = HASH_ELEMENT(link, struct identity, by_client);
        struct service_reply reply;
        bool affected = out->revoked_count > SERVICE_REVOKED_MAX;
        for (uint32_t i = 0; i < out->revoked_count && !affected; i++) {
            affected = identity->credential.id == out->revoked[i];
        }
        if (!identity->by_credential || !affected || identity->principal[0] == '\0') {
            continue;
        }
        char before[sizeof identity->principal];
        memcpy(before, identity->principal, sizeof before);
        look_up(l, identity, &reply);
        if (strcmp(before, identity->principal) != 0) {
            clients_close(l->clients, identity->client, "its credential has been revoked");
        }
    }
}
