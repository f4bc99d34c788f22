/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks of applied entries, turns, leases and replies.  audit_acceptor.c has those of
 * messages and disks.
 */
#include "tests/sim/checks/audit.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "paxos/codec.h"
#include "tests/sim/agents/agents.h"
#include "tests/sim/checks/audit_internal.h"
#include "tests/sim/clients/workload.h"
#include "tests/sim/world/sometimes.h"

enum { SLOTS_MAX = 1000 * 1000 };

/* ------------------------------------------------------------------- slots */

struct audit_slot *audit_slot(struct world *w, paxos_slot slot)
{
    struct audit *a = w->audit;
    if (slot > SLOTS_MAX) {
        world_fail(w, "bounded", "slot %" PRIu64 " is too high", slot);
    }
    while (a->slots_count <= slot) {
        if (a->slots_count == a->slots_capacity) {
            a->slots_capacity *= 2;
            a->slots = sim_resize(a->slots, a->slots_capacity * sizeof *a->slots);
        }
        a->slots[a->slots_count++] = (struct audit_slot){.known = false};
    }
    return &a->slots[slot];
}

paxos_slot audit_last(const struct world *w)
{
    return w->audit->last;
}

uint64_t audit_digest(const struct world *w, paxos_slot slot)
{
    return slot == 0 ? 0 : w->audit->slots[slot].digest;
}

uint32_t audit_masters(const struct world *w)
{
    return w->audit->masters;
}

uint64_t audit_epoch(const struct world *w)
{
    return w->audit->epoch;
}

/* ----------------------------------------------------------------- applied */

const struct paxos_members *audit_members(const struct world *w)
{
    return &w->audit->members;
}

static const struct paxos_member *member_of(const struct paxos_members *members, paxos_id id)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->member[i].id == id) {
            return &members->member[i];
        }
    }
    return NULL;
}

/* A learner that gets a vote must have caught up, except for slots that were open while the
 * master decided to promote it and while that entry was chosen. */
static void check_promoted(struct world *w, const struct paxos_member *member)
{
    const struct disk *d = &w->replicas[member->id - 1]->disk;
    if (d->identity == member->identity && !w->audit->replicas[d->index].old_copy &&
        d->chosen_mark + 2 * (uint64_t)PAXOS_WINDOW < w->audit->last) {
        world_fail(w, "members",
                   "replica %u gets a vote at slot %" PRIu64
                   ", but has chosen slots only up to %" PRIu64,
                   member->id, w->audit->last, d->chosen_mark);
    }
}

/* An id must not get another store, which would lack the votes and promises of the first. */
static void check_members(struct world *w, const struct paxos_members *before,
                          const struct paxos_members *next)
{
    for (uint32_t i = 0; i < next->count; i++) {
        const struct paxos_member *member = &next->member[i];
        const struct paxos_member *was = member_of(before, member->id);
        if (was == NULL ? member->id <= before->id_max
                        : was->identity != 0 && was->identity != member->identity) {
            world_fail(w, "members", "id %u gets another store", member->id);
        }
        if (was != NULL && was->learner && !member->learner) {
            check_promoted(w, member);
        }
        if (was != NULL && was->read_replica && !member->learner) {
            world_fail(w, "members", "read replica %u gets a vote without a promotion", member->id);
        }
    }
    for (uint32_t i = 0; i < before->count; i++) {
        const struct paxos_member *was = &before->member[i], *member = member_of(next, was->id);
        if (was->read_replica) {
            sometimes_if(member == NULL, read_replica_removed);
            sometimes_if(member != NULL && member->identity != was->identity, read_replica_joined);
            sometimes_if(member != NULL && !member->read_replica, read_replica_promoted);
        }
    }
}

/* The new members count from the next slot on. */
static void change_members(struct world *w, const struct paxos_value *value)
{
    struct paxos_members *members = &w->audit->members;
    const bool founding = value->kind == PAXOS_FOUNDING;
    const struct paxos_members before = *members;
    uint64_t cell;
    struct reader r = reader_over(value->data);
    if (founding ? !paxos_founding_decode(value->data, &cell, members)
                 : !paxos_members_decode(&r, members)) {
        world_fail(w, "codec", "an entry with members can't be decoded");
    }
    if (!founding) {
        check_members(w, &before, members);
    }
    sometimes_if(w->plan.old_level > 0 && before.level < PAXOS_LEVEL_NEWEST &&
                     members->level == PAXOS_LEVEL_NEWEST && w->audit->model.count > 1,
                 level_rises);
    uint32_t present = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct paxos_member *member = &members->member[i];
        const struct replica *named = w->replicas[member->id - 1];
        if (named->disk.identity == member->identity && !named->finished &&
            !w->audit->replicas[named->index].old_copy) {
            present |= UINT32_C(1) << named->index;
        }
    }
    if (!founding) {
        w->absent = ~present;
    }
}

/* The first replica that applies a slot defines its value for all others. */
static void record_slot(struct world *w, struct replica *r, const struct paxos_entry *entry)
{
    struct audit *a = w->audit;
    if (entry->slot != a->last + 1) {
        world_fail(w, "order",
                   "replica %u applies slot %" PRIu64 ", but %" PRIu64
                   " is the last that any replica has applied",
                   r->index + 1, entry->slot, a->last);
    }
    audit_chosen(w, r, entry);
    struct audit_slot *slot = audit_slot(w, entry->slot);
    slot->known = true;
    slot->value = entry->value;
    slot->value.data = history_copy(&a->memory, entry->value.data);
    a->last = entry->slot;
    if (paxos_is_masters_own(entry->value.kind) && entry->value.epoch > a->epoch) {
        a->epoch = entry->value.epoch;
        a->masters++;
        a->master_since_us = w->now_us;
        sometimes_if(a->model.stretch_ms > 0, stretched_failover);
        sometimes_if(reads_any_cached(w), cache_over_failover);
    }
    slot->epoch = a->epoch;
    if (entry->value.kind == PAXOS_FOUNDING || entry->value.kind == PAXOS_MEMBERS) {
        change_members(w, &slot->value);
    }
    audit_sessions_applied(w, r, entry->slot, &slot->value);
}

static void compare_slot(struct world *w, struct replica *r, const struct paxos_entry *entry,
                         bool in_force, uint64_t digest)
{
    struct audit_slot *slot = audit_slot(w, entry->slot);
    if (slot->value.checksum != entry->value.checksum ||
        slot->value.checksum != paxos_value_checksum(&entry->value)) {
        world_fail(w, "agreement", "slot %" PRIu64 " has another value at replica %u",
                   entry->slot, r->index + 1);
    }
    if (!paxos_is_masters_own(entry->value.kind) &&
        in_force != (entry->value.epoch >= slot->epoch)) {
        world_fail(w, "epoch",
                   "replica %u %s slot %" PRIu64 " of epoch %" PRIx64
                   " after the first entry of epoch %" PRIx64,
                   r->index + 1, in_force ? "applies" : "skips", entry->slot,
                   entry->value.epoch, slot->epoch);
    }
    if (w->audit->replicas[r->index].rotten) {
        return;
    }
    /* The first sound replica defines the digest. */
    if (!slot->has_digest) {
        slot->digest = digest;
        slot->has_digest = true;
    }
    if (slot->digest != digest) {
        world_fail(w, "digest", "replica %u has a different state after slot %" PRIu64,
                   r->index + 1, entry->slot);
    }
}

void audit_applied(struct world *w, struct replica *r, const struct paxos_entry *entry,
                   bool in_force, uint64_t digest)
{
    struct audit_replica *me = &w->audit->replicas[r->index];
    const paxos_slot expected = me->applied + 1;
    if (entry->slot != expected) {
        world_fail(w, "order", "replica %u applies slot %" PRIu64 " after %" PRIu64,
                   r->index + 1, entry->slot, expected - 1);
    }
    if (entry->slot > w->audit->last) {
        record_slot(w, r, entry);
    }
    compare_slot(w, r, entry, in_force, digest);
    me->applied = entry->slot;
    if (me->applied > me->applied_ever) {
        me->applied_ever = me->applied;
    }
    world_mix(w, digest);
    if (w->tracing) {
        world_trace(w, r->index + 1U, "apply",
                    "slot %" PRIu64 " epoch %" PRIx64 "%s digest %016" PRIx64, entry->slot,
                    entry->value.epoch, in_force ? "" : " (not in force)", digest);
    }
}

/* -------------------------------------------------------------------- ages */

/* If a replica believes that its state is at most N ms old, it must know all slots that any
 * replica had acknowledged N ms ago. */
static void check_fresh(struct world *w, const struct replica *r)
{
    uint64_t as_of_ms;
    paxos_slot slot;
    struct service_status status;
    service_status(r->service, replica_now_ms(w, r), &status);
    if (!status.report.has_age ||
        !paxos_staleness(service_paxos(r->service), &as_of_ms, &slot)) {
        return;
    }
    const uint64_t age_ms = replica_now_ms(w, r) - as_of_ms;
    const struct history_index acknowledged =
        reads_acknowledged_before(w, reads_as_of_us(w, w->now_us, age_ms));
    if (acknowledged.slot > slot) {
        world_fail(w, "age",
                   "replica %u believes that slot %" PRIu64 " was the last one %" PRIu64
                   " ms ago, but slot %" PRIu64 " was acknowledged by then",
                   r->index + 1, slot, age_ms, acknowledged.slot);
    }
}

/* ------------------------------------------------------------------- turns */

void audit_turned(struct world *w, struct replica *r)
{
    if (w->audit == NULL) {
        return;
    }
    struct audit_replica *me = &w->audit->replicas[r->index];
    const struct paxos_status *status = &r->status;
    if (paxos_ballot_compare(status->promised, me->promised) < 0) {
        world_fail(w, "monotone", "the promise of replica %u decreased", r->index + 1);
    }
    if (status->chosen < me->chosen) {
        world_fail(w, "monotone", "the chosen mark of replica %u decreased", r->index + 1);
    }
    if (me->applied > status->chosen) {
        world_fail(w, "monotone", "replica %u applied slot %" PRIu64 ", which is not chosen",
                   r->index + 1, me->applied);
    }
    check_fresh(w, r);
    me->promised = status->promised;
    me->chosen = status->chosen;
    if (me->chosen > me->chosen_ever) {
        me->chosen_ever = me->chosen;
    }
}

/* ------------------------------------------------------------------ leases */

/* At this true time, each replica's clock decides whether its lease is valid.  That includes
 * stopped replicas, which look at the clock first when they continue.  If the clock stands
 * still as well, they also notice that then.  A lease begins only at an event of its holder, so
 * a check after each event misses no overlap. */
static void check_leases(struct world *w)
{
    const struct replica *holder = NULL;
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        const struct replica *r = w->replicas[i];
        if (!replica_is_up(r) || r->clock.frozen ||
            !service_has_lease(r->service, replica_now_ms(w, r))) {
            continue;
        }
        if (holder != NULL) {
            world_fail(w, "lease", "replicas %u and %u both hold a valid lease",
                       holder->index + 1, r->index + 1);
        }
        holder = r;
        if (r->status.epoch < w->audit->epoch) {
            world_fail(w, "lease",
                       "replica %u holds a valid lease of epoch %" PRIx64
                       " while an entry of epoch %" PRIx64 " is chosen",
                       r->index + 1, r->status.epoch, w->audit->epoch);
        }
    }
}

void audit_step(struct world *w)
{
    if (w->plan.firm && !w->plan.wild) {
        check_leases(w);
    }
}

/* ----------------------------------------------------------------- replies */

void audit_replied(struct world *w, struct replica *r, const struct service_reply *reply)
{
    const bool executed = reply->outcome == SERVICE_DONE || reply->outcome == SERVICE_REFUSED;
    if (executed && w->plan.first_admin && w->audit->lists_slot == 0 &&
        r->index < w->plan.founders && reply->op != OP_CELL_STATUS) {
        world_fail(w, "first-admin", "replica %u answers %s before the first lists",
                   r->index + 1, operation_name(reply->op));
    }
    const bool current = reply->level == WIRE_LINEARIZABLE || reply->level == WIRE_LEASE;
    if (executed && reply->level == WIRE_LINEARIZABLE) {
        reads_acknowledged(
            w, (struct history_index){.slot = reply->slot, .position = reply->position});
    }
    const bool read = current && (reply->op == OP_NODE_GET || reply->op == OP_NODE_STAT ||
                                  reply->op == OP_NODE_LIST);
    struct paxos_status status;
    if (!executed || !read) {
        return;
    }
    paxos_status(service_paxos(r->service), replica_now_ms(w, r), &status);
    if (status.role == PAXOS_MASTER && status.epoch != reply->epoch) {
        world_fail(w, "epoch",
                   "the master of epoch %" PRIx64 " (replica %u) answers a read from a state "
                   "of epoch %" PRIx64,
                   status.epoch, r->index + 1, reply->epoch);
    }
}

/* --------------------------------------------------------------------- log */

static struct history_request request_of(struct history *h, const struct lease_command *c)
{
    struct history_request request = {.principal = history_copy(h, c->principal),
                                      .path = history_copy(h, c->path),
                                      .if_generation = HISTORY_ANY,
                                      .if_instance = HISTORY_ANY};
    switch (c->type) {
    case LEASE_CMD_PUT:
        request.type = HISTORY_PUT;
        request.kind = c->kind == LEASE_DIRECTORY ? LEASE_DIRECTORY : 0;
        request.content = history_copy(h, c->content);
        request.if_generation = c->if_generation;
        request.if_instance = c->if_instance;
        break;
    case LEASE_CMD_CREATE:
        request.type = HISTORY_CREATE;
        request.kind = c->kind;
        request.content = history_copy(h, c->content);
        break;
    case LEASE_CMD_DELETE:
        request.type = HISTORY_DELETE;
        request.if_generation = c->if_generation;
        request.if_instance = c->if_instance;
        break;
    case LEASE_CMD_SESSION_OPEN:
    case LEASE_CMD_SESSION_CLOSE:
    case LEASE_CMD_SESSION_EXPIRE:
    case LEASE_CMD_ACQUIRE:
    case LEASE_CMD_RELEASE:
    case LEASE_CMD_CANCEL:
    case LEASE_CMD_TIMEOUT:
    case LEASE_CMD_OPEN:
    case LEASE_CMD_CLOSE:
    case LEASE_CMD_DELAY_OVER:
    case LEASE_CMD_CONFIGURE:
    case LEASE_CMD_STRETCH:
    case LEASE_CMD_SET_ACL:
    case LEASE_CMD_TXN:
    case LEASE_CMD_GET:
    case LEASE_CMD_SET_QUOTA:
    case LEASE_CMD_NODE_OLD:
    case LEASE_CMD_CLOCK:
    case LEASE_CMD_CLEANUP:
    case LEASE_CMD_GROUP:
    case LEASE_CMD_BIND:
    case LEASE_CMD_TWOPHASE_START:
    case LEASE_CMD_RESERVE:
    case LEASE_CMD_TWOPHASE_STEP:
    case LEASE_CMD_SESSION_END:
    case LEASE_CMD_ZNODE:
        break; /* Not a request of a file; history_entry.command has the command. */
    }
    return request;
}

/* Whether struct history_request has all that the command says. */
static bool is_plain(const struct lease_command *c)
{
    const bool of_file =
        c->type == LEASE_CMD_PUT || c->type == LEASE_CMD_CREATE || c->type == LEASE_CMD_DELETE;
    return of_file && c->session == 0 && c->guard.path.data == NULL && c->ttl_ms == 0 &&
           !c->sequential && !c->parents;
}

/* No member may get a command that its build may not support. */
static void check_version(struct world *w, paxos_slot slot, const struct lease_command *c)
{
    const unsigned version = lease_command_version(c);
    const uint32_t needed = version >= LEASE_VERSION_PROMPT_RELEASE ? PAXOS_LEVEL_ACL_COPIES
                            : version >= LEASE_VERSION_EPHEMERAL    ? PAXOS_LEVEL_EPHEMERAL
                            : version >= LEASE_VERSION_TRANSACTIONS ? PAXOS_LEVEL_TRANSACTIONS
                                                                    : 0;
    if (audit_members(w)->level < needed) {
        world_fail(w, "level", "slot %" PRIu64 " has a command of version %u at level %u", slot,
                   version, audit_members(w)->level);
    }
    if (c->type == LEASE_CMD_SESSION_END && audit_members(w)->level < PAXOS_LEVEL_ENDING) {
        world_fail(w, "level", "slot %" PRIu64 " ends a session at level %u", slot,
                   audit_members(w)->level);
    }
}

void audit_log_commands(struct world *w, struct history *h, paxos_slot slot,
                        const struct paxos_value *value)
{
    struct reader r = reader_over(value->data);
    for (uint32_t position = 1; read_left(&r) > 0; position++) {
        struct lease_command command;
        if (!lease_command_decode(&r, &command)) {
            world_fail(w, "codec", "a command in slot %" PRIu64 " can't be decoded", slot);
        }
        check_version(w, slot, &command);
        const struct history_entry entry = {
            .index = {.slot = slot, .position = position},
            .epoch = value->epoch,
            .wall_ms = value->wall_ms,
            .op = workload_op_of(command.principal),
            .request = request_of(h, &command),
            .versions_back = command.versions_back,
            .command = is_plain(&command) ? NULL : history_copy_command(h, &command),
        };
        history_entry_add(h, &entry);
    }
}

void audit_log(struct world *w, struct history *h)
{
    h->limits = plan_limits(&w->plan);
    for (paxos_slot slot = 1; slot <= w->audit->last; slot++) {
        const struct paxos_value *value = &w->audit->slots[slot].value;
        if (paxos_is_masters_own(value->kind)) {
            const struct history_entry entry = {
                .index = {.slot = slot}, .epoch = value->epoch, .self_made = true};
            history_entry_add(h, &entry);
        } else {
            audit_log_commands(w, h, slot, value);
        }
    }
}

/* ------------------------------------------------------------- start and stop */

void audit_start(struct world *w)
{
    struct audit *a = sim_allocate(sizeof *a);
    *a = (struct audit){.slots_capacity = 256, .proposals_capacity = 256, .proposals_count = 1};
    a->slots = sim_allocate(a->slots_capacity * sizeof *a->slots);
    a->proposals = sim_allocate(a->proposals_capacity * sizeof *a->proposals);
    const struct lease_limits limits = plan_limits(&w->plan);
    model_start(&a->model, &limits);
    w->audit = a;
}

void audit_stop(struct world *w)
{
    struct audit *a = w->audit;
    for (uint32_t i = 0; i < PLAN_REPLICAS_MAX; i++) {
        free(a->replicas[i].votes);
        free(a->replicas[i].reported);
    }
    model_free(&a->model);
    free(a->delays);
    free(a->outcomes);
    free(a->writes);
    free(a->session_times);
    history_free(&a->memory);
    free(a->slots);
    free(a->proposals);
    free(a);
    w->audit = NULL;
}
