/* SPDX-License-Identifier: Apache-2.0
 *
 * forward.c -- the loop's part in forwarding: tells the connections where the master is, and
 * treats a follower's link as the client behind it.
 */
#include "lockd/loop/internal.h"

#include <string.h>

static_assert((int)CONN_LINK_PLAIN == (int)HELLO_LINK_PLAIN &&
                  (int)CONN_LINK_TLS == (int)HELLO_LINK_TLS,
              "the peer port recognizes a link");

void loop_update_master(struct loop *l, uint64_t now_ms)
{
    struct conns_master *master = &l->master;
    struct paxos_status status;
    struct tls_context *tls = NULL;
    paxos_status(service_paxos(l->service), now_ms, &status);
    const bool changed = forward_view_update(&master->view, &status, l->config->replica,
                                             l->config->master_lease_ms, l->stopping, now_ms);
    const struct address *address = peers_route(l->peers, master->view.master, &tls);
    const bool tls_only = peers_need_tls(l->peers);
    if (!changed && tls == master->tls && tls_only == master->tls_only &&
        status.members->number == master->members.number &&
        status.members->count == master->members.count && address->size == master->address.size &&
        memcmp(&address->storage, &master->address.storage, address->size) == 0) {
        return;
    }
    master->members = *status.members;
    master->address = *address;
    master->tls_only = tls_only;
    master->tls = tls; /* The workers' references keep a new context from getting this address. */
    clients_set_master(l->clients, master);
}

void loop_on_link(void *context, int fd, const struct address *from, struct tls_context *tls)
{
    struct loop *l = context;
    clients_accept(l->clients,
                   &(struct conn_accepted){.fd = fd,
                                           .from = *from,
                                           .port = CONN_PORT_PEERS,
                                           .principal = "",
                                           .tls = tls == NULL ? NULL : tls_context_share(tls)});
}

void loop_on_forwarded(void *context, uint64_t client, const struct conn_forwarded *who)
{
    struct loop *l = context;
    audit_forwarded(l->audit, client, who->address, who->via);
    if (who->has_credential) {
        loop_use_credential(l, client, &who->credential, &(struct service_reply){.op = OP_NONE});
    }
}

static paxos_id via_of(const struct loop *l, uint64_t client)
{
    const struct identity *identity = identities_find(clients_identities(l->clients), client);
    return identity != NULL ? identity->via : 0;
}

void loop_confirm_forward(struct loop *l, uint64_t client, uint64_t tag)
{
    loop_reply(l, client, tag,
               &(struct wire_reply){.method = OP_CLIENT_FORWARD,
                                    .master_id = l->config->replica,
                                    .via = via_of(l, client),
                                    .identified = *clients_principal(l->clients, client) != '\0'});
}

bool loop_hides_addresses(const struct loop *l, uint64_t client)
{
    const struct identity *identity = identities_find(clients_identities(l->clients), client);
    if (identity != NULL && identity->via != 0) {
        return identity->is_bound;
    }
    const uint32_t port = clients_port(l->clients, client);
    return port < l->config->listeners_count && l->config->listeners[port].forward;
}

void loop_adapt_reply(const struct loop *l, uint64_t client, struct wire_reply *reply)
{
    /* The gateway has made the status for this reply alone. */
    struct wire_status *status = (struct wire_status *)reply->status;
    if (status != NULL) {
        status->via = via_of(l, client);
    }
    if (!loop_hides_addresses(l, client)) {
        return;
    }
    reply->master.size = 0;
    for (uint32_t i = 0; status != NULL && i < status->members_count; i++) {
        ((struct wire_member *)status->members)[i].client.size = 0;
    }
    if (status != NULL) {
        status->master_address.size = 0;
    }
}
