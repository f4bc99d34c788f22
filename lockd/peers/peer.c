/* SPDX-License-Identifier: Apache-2.0
 *
 * peer.c -- see peer.h.
 */
#include "lockd/peers/peer_internal.h"

#include "lockd/os/clock.h"
#include "lockd/os/trace.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct peer *peer_find(struct peers *all, paxos_id id)
{
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        if (all->peer[i].id == id) {
            return &all->peer[i];
        }
    }
    return NULL;
}

/* ------------------------------------------------------------------- inbound */

static const char *on_hello(void *context, const struct hello *hello, enum inbound_proof proof)
{
    struct peers *all = context;
    struct peer *p = peer_find(all, hello->from);
    if (strcmp(hello->cell, all->config.config->cell) != 0) {
        return HELLO_OTHER_NAME;
    }
    if (hello->to != all->config.config->replica) {
        return HELLO_OTHER_REPLICA "; see \"peers\" in the configuration of the connecting replica";
    }
    if (p == NULL && hello->from <= all->id_used) {
        return HELLO_REMOVED "; its id is never used again, see `lockctl member replace`";
    }
    /* This replica may have been left behind, and then only a later member can send it the list of
     * members; see paxos/joining.c.  Paxos drops a guest's other messages. */
    if (p == NULL && all->id_max != 0 && hello->from > all->id_max && proof != INBOUND_READ_ONLY &&
        !all->handler.has_master(all->handler.context)) {
        return INBOUND_GUEST;
    }
    if (p == NULL) {
        return HELLO_NO_MEMBER "; add it with `lockctl member add`";
    }
    p->proof = proof;
    if (proof == INBOUND_READ_ONLY && !p->may_be_read_only) {
        return "the connecting replica has a read-only certificate, but isn't a read replica; see "
               "`lockctl health`";
    }
    memcpy(p->clients, hello->clients, sizeof p->clients);
    p->clients_count = hello->clients_count;
    p->build = hello->build;
    p->has_hung_up = false;
    p->failing_ms = p->failing_ms != 0 ? clock_boottime_ms() : 0; /* It may have been down. */
    if (proof != INBOUND_PLAIN) {
        peer_link_upgrade(p);
    }
    if (p->state == PEER_WAITING) {
        peer_link_dial(p);
    }
    return NULL;
}

static void on_message(void *context, uint64_t now_ms, const struct paxos_message *message)
{
    struct peers *all = context;
    all->handler.message(all->handler.context, now_ms, message);
}

static void on_side_message(void *context, paxos_id from, struct bytes message)
{
    struct peers *all = context;
    if (peer_find(all, from) != NULL) {
        all->handler.side_message(all->handler.context, from, message);
    }
}

static struct tls_context *inbound_certificates(void *context)
{
    struct peers *all = context;
    return all->handler.certificates(all->handler.context);
}

static const char *inbound_role(void *context)
{
    struct peers *all = context;
    return all->handler.role(all->handler.context);
}

static void on_link(void *context, int fd, const struct address *from, struct tls_context *tls)
{
    struct peers *all = context;
    all->handler.link(all->handler.context, fd, from, tls);
}

static void on_inbound_ended(void *context, paxos_id peer)
{
    struct peer *p = peer_find(context, peer);
    if (p != NULL && p->state == PEER_WAITING) {
        peer_link_dial(p);
    } else if (p != NULL) {
        p->has_hung_up = true;
    }
}

void peers_accept(struct peers *all, int fd, const struct address *from)
{
    inbounds_accept(all->inbounds, fd, from);
}

/* ------------------------------------------------------------------- members */

/* The store has the list of members.  The configuration only has newer addresses for them. */
static const char *address_of(const struct config *config, const struct paxos_member *member)
{
    for (uint32_t i = 0; i < config->peers_count; i++) {
        if (config->peers[i].id == member->id) {
            return config->peers[i].address;
        }
    }
    return member->address;
}

static struct peer *add_peer(struct peers *all, const struct paxos_member *member)
{
    struct peer *p = peer_find(all, /* id= */ 0);
    assert(p != NULL);
    *p = (struct peer){.all = all, .id = member->id};
    snprintf(p->address, sizeof p->address, "%s", address_of(all->config.config, member));
    peer_link_init(p);
    return p;
}

static void drop_peer(struct peer *p)
{
    inquiry_end(p);
    peer_link_free(p);
    *p = (struct peer){0};
}

static bool is_among(const struct paxos_members *members, paxos_id id)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->member[i].id == id) {
            return true;
        }
    }
    return false;
}

/* List number 1 has the founders, so no member has been removed yet. */
static paxos_id id_used(const struct paxos_members *members)
{
    return members->number > 1 ? members->id_max : 0;
}

static void note_members(struct peers *all, const struct paxos_members *members)
{
    all->id_max = members->number > 0 ? members->id_max : 0;
    all->id_used = id_used(members);
    for (uint32_t i = 0; i < members->count; i++) {
        struct peer *p = peer_find(all, members->member[i].id);
        if (p != NULL) {
            p->may_be_read_only = members->member[i].read_replica || members->number == 0;
        }
    }
}

void peers_update(struct peers *all, const struct paxos_members *members)
{
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        struct peer *p = &all->peer[i];
        if (p->id != 0 && !is_among(members, p->id)) {
            trace_event(TRACE_INFO, "peer.removed", trace_number("replica", p->id));
            drop_peer(p);
        }
    }
    for (uint32_t i = 0; i < members->count; i++) {
        const paxos_id id = members->member[i].id;
        if (id != all->config.config->replica && peer_find(all, id) == NULL) {
            peer_link_dial(add_peer(all, &members->member[i]));
        }
    }
    note_members(all, members);
}

struct peers *peers_new(struct ev_loop *loop, const struct peers_config *config,
                        const struct peers_handler *handler)
{
    struct peers *all = calloc(1, sizeof *all);
    if (all == NULL) {
        return NULL;
    }
    all->loop = loop;
    all->config = *config;
    all->config.members = NULL;
    all->handler = *handler;
    all->rng = (struct rng){.state = config->seed};
    all->resolver = resolver_new(loop, peer_link_resolved, all);
    const struct inbound_handler inbound = {.hello = on_hello,
                                            .message = on_message,
                                            .side_message = on_side_message,
                                            .ended = on_inbound_ended,
                                            .link = on_link,
                                            .certificates = inbound_certificates,
                                            .role = inbound_role,
                                            .context = all};
    all->inbounds = inbounds_new(loop, &inbound, config->config->cell, config->config->replica,
                                 config->tls_only);
    for (uint32_t i = 0; i < config->members->count; i++) {
        if (config->members->member[i].id != config->config->replica) {
            (void)add_peer(all, &config->members->member[i]);
        }
    }
    note_members(all, config->members);
    if (all->resolver == NULL || all->inbounds == NULL) {
        peers_free(all);
        return NULL;
    }
    return all;
}

void peers_free(struct peers *all)
{
    if (all == NULL) {
        return;
    }
    inbounds_free(all->inbounds);
    resolver_free(all->resolver);
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        if (all->peer[i].id != 0) {
            drop_peer(&all->peer[i]);
        }
    }
    free(all);
}

void peers_start(struct peers *all)
{
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        if (all->peer[i].id != 0) {
            peer_link_dial(&all->peer[i]);
        }
    }
}

void peers_set_ancestors(struct peers *all, const char *line)
{
    inbounds_set_ancestors(all->inbounds, line);
}

bool peers_are_accounted_for(const struct peers *all)
{
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        const struct peer *p = &all->peer[i];
        const bool is_down = p->failing_ms != 0 && !p->may_descend;
        if (p->id != 0 && p->build == 0 && !is_down) {
            return false;
        }
    }
    return true;
}

bool peers_have_old_build(const struct peers *all, bool if_unknown)
{
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        const struct peer *p = &all->peer[i];
        if (p->id != 0 && (p->build == 0 ? if_unknown : p->build != HELLO_BUILD)) {
            return true;
        }
    }
    return false;
}

/* --------------------------------------------------------------------- TLS */

static bool uses_tls(const struct peer *p)
{
    return p->proof != INBOUND_PLAIN && p->state == PEER_CONNECTED && p->tls != NULL;
}

bool peers_all_use_tls(const struct peers *all)
{
    if (all->config.tls_only || all->handler.certificates(all->handler.context) == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        if (all->peer[i].id != 0 && !uses_tls(&all->peer[i])) {
            return false;
        }
    }
    return true;
}

void peers_demand_tls(struct peers *all)
{
    all->config.tls_only = true;
    inbounds_demand_tls(all->inbounds);
}

bool peers_need_tls(const struct peers *all)
{
    return all->config.tls_only;
}

void peers_revoke(struct peers *all, const struct tls_context *context)
{
    inbounds_revoke(all->inbounds, context);
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        if (all->peer[i].id != 0) {
            peer_link_revoke(&all->peer[i], context);
        }
    }
}

void peers_redial(struct peers *all)
{
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        if (all->peer[i].id != 0) {
            peer_link_redial(&all->peer[i]);
        }
    }
}

bool peers_is_read_only(struct peers *all, paxos_id id)
{
    const struct peer *p = peer_find(all, id);
    return p != NULL && p->proof == INBOUND_READ_ONLY;
}

bool peers_without_tls(const struct peers *all, char *ret_list, size_t size)
{
    size_t used = 0;
    ret_list[0] = '\0';
    for (uint32_t i = 0; i < PEERS_MAX && !all->config.tls_only; i++) {
        const struct peer *p = &all->peer[i];
        if (p->id != 0 && !uses_tls(p) && used < size) {
            used += (size_t)snprintf(ret_list + used, size - used, "%sreplica %u",
                                     used == 0 ? "" : ", ", p->id);
        }
    }
    return !all->config.tls_only;
}

/* ------------------------------------------------------------ ports of others */

static const char *address_for(const struct hello_client *clients, uint32_t count,
                               const struct hello_client *like)
{
    for (uint32_t i = 0; i < count; i++) {
        if (like == NULL || (strcmp(clients[i].principal, like->principal) == 0 &&
                             clients[i].tls == like->tls)) {
            return clients[i].address;
        }
    }
    return "";
}

bool peers_is_unreachable(struct peers *all, paxos_id id)
{
    const struct peer *p = peer_find(all, id);
    return p != NULL && p->failing_ms != 0 &&
           clock_boottime_ms() - p->failing_ms > PEER_CONNECT_MS + PEER_BACKOFF_MS_MAX;
}

const char *peers_client_address(const struct peers *all, paxos_id id,
                                 const struct hello_client *like)
{
    if (id == all->config.config->replica) {
        return address_for(all->config.clients, all->config.clients_count, like);
    }
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        if (all->peer[i].id == id) {
            return address_for(all->peer[i].clients, all->peer[i].clients_count, like);
        }
    }
    return "";
}
