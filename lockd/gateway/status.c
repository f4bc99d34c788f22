/* SPDX-License-Identifier: Apache-2.0
 *
 * status.c -- completes the results of cell.status and cell.overview, which the core has
 * computed, with what depends on the configuration, the shell or the client.
 */
#include "lockd/gateway/internal.h"

#include <assert.h>
#include <stdio.h>

static void format_hex(uint64_t number, char ret_text[GATEWAY_HEX_SIZE])
{
    snprintf(ret_text, GATEWAY_HEX_SIZE, "%016llx", (unsigned long long)number);
}

static const char *role_name(enum paxos_role role)
{
    switch (role) {
    case PAXOS_FORMING:
        return "forming";
    case PAXOS_FOLLOWER:
        return "follower";
    case PAXOS_PREVOTER:
    case PAXOS_PREPARER:
        return "candidate";
    case PAXOS_MASTER:
        return "master";
    }
    assert(false && "paxos has no other role");
    return "?";
}

static const struct paxos_peer_status *find_peer(const struct paxos_status *status, paxos_id id)
{
    for (uint32_t i = 0; i < status->peers_count; i++) {
        if (status->peers[i].id == id) {
            return &status->peers[i];
        }
    }
    return NULL;
}

static struct bytes address_of(const struct gateway *g, paxos_id replica,
                               const char *principal)
{
    return gateway_text(g->config.client_address(g->config.context, replica, principal));
}

static struct wire_member member_of(const struct gateway *g,
                                    const struct service_status *status,
                                    const struct paxos_member *member, const char *principal)
{
    struct wire_member out = {
        .id = member->id,
        .peer = gateway_text(member->address),
        .client = address_of(g, member->id, principal),
        .learner = member->learner,
        .read_replica = member->read_replica,
    };
    unsigned shortages = 0;
    const struct paxos_peer_status *peer = find_peer(&status->paxos, member->id);
    if (member->id == g->config.self) {
        out.heard = true;
        out.durable_slot = status->paxos.durable;
        /* A write that hasn't finished may already be the slowest. */
        out.disk_ms = status->paxos.disk_ms > status->paxos.disk_stalled_ms
                          ? status->paxos.disk_ms
                          : status->paxos.disk_stalled_ms;
        shortages = status->shortages;
    } else if (peer != NULL) {
        out.unreachable = g->config.is_unreachable != NULL &&
                          g->config.is_unreachable(g->config.context, member->id);
        out.heard = peer->received_ms != 0;
        out.heard_ms_ago = out.heard && status->now_ms > peer->received_ms
                               ? status->now_ms - peer->received_ms
                               : 0;
        if (status->paxos.role == PAXOS_MASTER) {
            out.durable_slot = peer->durable;
            out.disk_ms = peer->disk_ms;
            shortages = peer->shortages;
        }
    }
    out.low_space = (shortages & PAXOS_DISK_LOW) != 0;
    out.low_memory = (shortages & PAXOS_MEMORY_LOW) != 0;
    if (out.durable_slot != 0 && out.durable_slot < status->paxos.chosen) {
        out.behind = status->paxos.chosen - out.durable_slot;
    }
    return out;
}

/* With the digest, a client could verify a guess about the content of a file that it may not
 * read. */
static bool may_see_digest(const struct service_status *status, const char *principal)
{
    return status->open || (principal != NULL && strcmp(principal, LEASE_ROOT) == 0);
}

static uint32_t put_warnings(struct gateway *g)
{
    uint32_t count = 0;
    const char *text = NULL;
    while (g->config.warning != NULL && count < GATEWAY_WARNINGS_MAX &&
           (text = g->config.warning(g->config.context, count)) != NULL) {
        g->warnings[count++] = gateway_text(text);
    }
    return count;
}

void gateway_put_status(struct gateway *g, const struct service_status *status,
                        const char *principal, struct wire_reply *out)
{
    const struct paxos_status *paxos = &status->paxos;
    format_hex(paxos->cell, g->cell_id);
    format_hex(status->digest, g->digest);
    assert(paxos->members->count <= PAXOS_MEMBERS_MAX);
    for (uint32_t i = 0; i < paxos->members->count; i++) {
        g->members[i] = member_of(g, status, &paxos->members->member[i], principal);
    }
    struct wire_status *r = &g->status;
    *r = status->report;
    r->version = gateway_text(LOCKD_VERSION);
    r->cell = gateway_text(g->config.cell);
    r->cell_id = gateway_text(g->cell_id);
    r->replica = g->config.self;
    r->role = gateway_text(role_name(paxos->role));
    r->master_address =
        paxos->master == 0 ? gateway_text(NULL) : address_of(g, paxos->master, principal);
    r->console = gateway_text(g->config.console);
    r->digest = gateway_text(may_see_digest(status, principal) ? g->digest : "");
    r->backup_ms_ago =
        g->config.backup_ms_ago != NULL ? g->config.backup_ms_ago(g->config.context) : 0;
    r->members = g->members;
    r->members_count = paxos->members->count;
    if (r->members_count > 0 && paxos->members->id_max > g->members[r->members_count - 1].id) {
        r->retired_id = paxos->members->id_max;
    }
    r->warnings = g->warnings;
    r->warnings_count = put_warnings(g);
    if (g->config.revocation_lists != NULL) {
        r->revocation_lists = g->revocation_lists;
        r->revocation_lists_count =
            g->config.revocation_lists(g->config.context, g->revocation_lists);
    }
    if (wire_is_master(r) && g->config.group_links != NULL) {
        r->group_links = g->group_links;
        r->group_links_count = g->config.group_links(g->config.context, g->group_links);
    }
    out->status = r;
}

void gateway_put_overview(struct gateway *g, const struct wire_overview *overview,
                          struct wire_reply *out)
{
    g->overview = *overview;
    if (g->config.totals != NULL) {
        g->overview.has_totals = true;
        g->overview.totals = g->config.totals(g->config.context);
    }
    out->overview = &g->overview;
}

void gateway_hide_status(struct wire_reply *reply)
{
    static const char text[] =
        "this client has not identified itself, so most of the status is left out";
    static const struct bytes warning = {.chars = text, .size = sizeof text - 1};
    if (reply->status == NULL) {
        return;
    }
    struct wire_status *status = (struct wire_status *)reply->status;
    const struct wire_status all = *status;
    *status = (struct wire_status){
        .version = gateway_text(""),
        .cell = all.cell,
        .cell_id = all.cell_id,
        .group = all.group,
        .group_epoch = all.group_epoch,
        .group_waiting = all.group_waiting,
        .replica = all.replica,
        .role = all.role,
        .serving = all.serving,
        .orphaned = all.orphaned,
        .orphaned_by = all.orphaned_by,
        .master = all.master,
        .master_address = all.master_address,
        .epoch = all.epoch,
        .digest = gateway_text(""),
        .stateless = all.stateless,
        .level = all.level,
        .members_number = all.members_number,
        .members = all.members,
        .members_count = all.members_count,
        .warnings = &warning,
        .warnings_count = 1,
    };
}
