/* SPDX-License-Identifier: Apache-2.0
 *
 * members.c -- operators change the members, or transfer the mastership.
 *
 * Paxos accepts one change at a time and returns the number of the resulting configuration.
 * The operator receives the answer when that configuration is in force.  If the mastership
 * ends before, this replica can't determine whether the change was chosen.  Then the outcome
 * is unknown, and the operator must check the list of members.
 */
#include "lockd/core/replica/members.h"

#include "lockd/core/access/operators.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/replica/tables.h"

#include "paxos/base/pure.h"

/* A change requested by an operator, and the client that waits for it. */
struct member_change {
    uint64_t client;
    uint64_t tag;
    uint64_t number; /* Of the configuration that results from the change; 0: not begun yet. */
    uint8_t op;      /* 0: no request is waiting. */
};

struct members {
    struct member_change change;
    struct member_change transfer;
    struct paxos_change wanted; /* That of `change`. */
    uint64_t confirm_by_ms;     /* A removal is refused if it hasn't begun by then. */
};

enum { CONFIRM_MS = 1000 };

static void refuse(struct service *s, const struct wire_request *request, enum paxos_rc rc)
{
    if (rc == PAXOS_NOT_MASTER) {
        reply_to(s, request, SERVICE_NOT_MASTER);
    } else {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->members_rc = rc;
    }
}

static enum paxos_rc change_members(struct service *s, const struct wire_request *request,
                                    uint64_t *ret_number)
{
    struct paxos_change change = {
        .type = request->method == OP_MEMBER_REMOVE    ? PAXOS_REMOVE
                : request->method == OP_MEMBER_PROMOTE ? PAXOS_PROMOTE
                : request->read_replica            ? PAXOS_ADD_READ_REPLICA
                                                   : PAXOS_ADD,
        .id = (paxos_id)request->replica,
    };
    assert(request->address.size < PAXOS_ADDRESS_MAX);
    if (request->address.size > 0) {
        memcpy(change.address, request->address.data, request->address.size);
    }
    if (change.type == PAXOS_REMOVE &&
        paxos_confirm(s->paxos, s->now_ms, /* urgent= */ true, &change.round) != PAXOS_OK) {
        return PAXOS_NOT_MASTER;
    }
    s->members->wanted = change;
    s->members->confirm_by_ms = s->now_ms + s->config.paxos.lease_ms + CONFIRM_MS;
    return paxos_change_members(s->paxos, s->now_ms, &change, ret_number);
}

void members_request(struct service *s, const struct wire_request *request)
{
    if (!operators_admit_at_master(s, request)) {
        return;
    }
    const bool transfers = request->method == OP_CELL_TRANSFER;
    struct member_change *waiting = transfers ? &s->members->transfer : &s->members->change;
    struct member_change accepted = {
        .client = request->caller.client, .tag = request->caller.tag,
        .op = (uint8_t)request->method};
    if (waiting->op != 0) {
        refuse(s, request, PAXOS_CHANGING);
        return;
    }
    if (request->method == OP_MEMBER_PROMOTE && request->read_replica) {
        reply_to(s, request, SERVICE_NOT_POSSIBLE)->detail =
            "it has a read-only certificate; first run lockctl setup --promote HOST and deliver "
            "its folder, or give it one from lockctl cert replica; it reconnects within seconds";
        return;
    }
    if (transfers && request->replica == s->config.paxos.self) {
        reply_to(s, request, SERVICE_DONE);
        return;
    }
    const enum paxos_rc rc = transfers
                                 ? paxos_transfer(s->paxos, s->now_ms, (paxos_id)request->replica)
                                 : change_members(s, request, &accepted.number);
    if (rc == PAXOS_IS_MASTER) {
        /* A master can't remove itself.  The operator must ask the next master. */
        refuse(s, request,
               paxos_transfer(s->paxos, s->now_ms, 0) == PAXOS_OK ? PAXOS_NOT_MASTER
                                                                  : PAXOS_NO_SUCCESSOR);
        service_update_mastership(s);
        return;
    }
    if (rc != PAXOS_OK) {
        refuse(s, request, rc);
        return;
    }
    *waiting = accepted;
    /* If no slot was open, paxos has already handed the mastership over. */
    service_update_mastership(s);
}

bool service_transfer(struct service *s, uint64_t now_ms)
{
    service_set_time(s, now_ms);
    if (s->epoch == 0 || s->closing || s->members->transfer.op != 0) {
        return false;
    }
    const enum paxos_rc rc = paxos_transfer(s->paxos, s->now_ms, /* successor= */ 0);
    service_update_mastership(s);
    return rc == PAXOS_OK;
}

static void answer(struct service *s, struct member_change *waiting,
                   enum service_outcome outcome)
{
    if (waiting->op != 0) {
        struct service_reply *reply =
            reply_add(s, waiting->client, waiting->tag, waiting->op, outcome);
        reply->members_number = waiting->number;
        reply->epoch = lease_position(s->state).epoch;
    }
    *waiting = (struct member_change){0};
}

/* Heartbeats cause enough turns to notice the deadline. */
void members_continue(struct service *s)
{
    struct member_change *waiting = &s->members->change;
    if (waiting->op == 0 || waiting->number != 0) {
        return;
    }
    const enum paxos_rc rc =
        s->now_ms > s->members->confirm_by_ms
            ? PAXOS_NO_MAJORITY
            : paxos_change_members(s->paxos, s->now_ms, &s->members->wanted, &waiting->number);
    if (rc != PAXOS_OK) {
        const enum service_outcome outcome =
            rc == PAXOS_NOT_MASTER ? SERVICE_NOT_MASTER : SERVICE_NOT_POSSIBLE;
        reply_add(s, waiting->client, waiting->tag, waiting->op, outcome)->members_rc =
            rc == PAXOS_NOT_MASTER ? PAXOS_OK : rc;
        *waiting = (struct member_change){0};
    }
    service_update_mastership(s);
}

void members_changed(struct service *s, const struct paxos_status *status, enum paxos_end end)
{
    if (s->members->change.op != 0 && s->members->change.number != 0 &&
        (status->members->number >= s->members->change.number || end == PAXOS_END_REMOVED)) {
        answer(s, &s->members->change, SERVICE_DONE);
    }
}

void members_lost(struct service *s)
{
    answer(s, &s->members->change,
           s->members->change.number != 0 ? SERVICE_UNKNOWN : SERVICE_NOT_MASTER);
    answer(s, &s->members->transfer, SERVICE_DONE); /* Whichever replica is master next. */
}

void members_forget(struct service *s)
{
    if (s->members->change.op != 0 && has_disconnected(s, s->members->change.client)) {
        s->members->change = (struct member_change){0};
    }
    if (s->members->transfer.op != 0 && has_disconnected(s, s->members->transfer.client)) {
        s->members->transfer = (struct member_change){0};
    }
}

/* -------------------------------------------------------------------- health */

static bool has_vote(const struct paxos_members *members, paxos_id id)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->member[i].id == id) {
            return !members->member[i].learner;
        }
    }
    return false;
}

static bool is_in_contact(const struct service *s, uint64_t now_ms,
                          const struct paxos_peer_status *peer)
{
    return peer->received_ms != 0 && now_ms <= peer->received_ms + s->config.paxos.lease_ms;
}

/* Whether no majority can vote without a follower that has reported this shortage.  The disk of a
 * voter that is down is of no use. */
static bool majority_needs_short_voter(const struct service *s, const struct paxos_status *status,
                                       unsigned shortage)
{
    uint32_t with_room = 1, without = 0;
    for (uint32_t i = 0; i < status->peers_count; i++) {
        const struct paxos_peer_status *peer = &status->peers[i];
        if (has_vote(status->members, peer->id)) {
            const bool is_short = (peer->shortages & shortage) != 0;
            with_room += !is_short && is_in_contact(s, s->now_ms, peer);
            without += is_short;
        }
    }
    return without > 0 && with_room < status->quorum;
}

unsigned members_shortages(const struct service *s, const struct paxos_status *status)
{
    unsigned shortages = s->shortages;
    if (status->role != PAXOS_MASTER) {
        return shortages;
    }
    for (unsigned disk = PAXOS_DISK_LOW; disk <= PAXOS_DISK_CRITICAL; disk *= 2) {
        shortages |= majority_needs_short_voter(s, status, disk) ? disk : 0;
    }
    for (uint32_t i = 0; i < status->peers_count; i++) {
        const struct paxos_peer_status *peer = &status->peers[i];
        if (has_vote(status->members, peer->id) && is_in_contact(s, s->now_ms, peer)) {
            shortages |= peer->shortages & ~(unsigned)(PAXOS_DISK_LOW | PAXOS_DISK_CRITICAL);
        }
    }
    return shortages;
}

/* Such a voter can't replace another.  It may never catch up, if its disk lacks the room. */
static bool needs_snapshot(const struct service *s, const struct paxos_peer_status *peer)
{
    return peer->awaits_snapshot || (peer->durable != 0 && peer->durable + 1 < tables_log_first(s));
}

uint32_t members_survives(const struct service *s, uint64_t now_ms,
                          const struct paxos_status *status)
{
    if (status->role != PAXOS_MASTER) {
        return 0;
    }
    /* Voters that were in contact within a master's lease, this replica included. */
    uint32_t responsive = 1;
    for (uint32_t i = 0; i < status->peers_count; i++) {
        responsive += is_in_contact(s, now_ms, &status->peers[i]) &&
                      has_vote(status->members, status->peers[i].id) &&
                      !needs_snapshot(s, &status->peers[i]);
    }
    return responsive > status->quorum ? responsive - status->quorum : 0;
}

void members_init(struct service *s)
{
    s->members = module_new(s, sizeof *s->members);
}

void members_free(struct service *s)
{
    module_free(s, s->members, sizeof *s->members);
}
