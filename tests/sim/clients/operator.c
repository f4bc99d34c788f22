/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/clients/operator.h"

#include <stdlib.h>
#include <string.h>

#include "paxos/describe.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/checks/backup.h"
#include "tests/sim/faults/nemesis_internal.h"
#include "tests/sim/world/sometimes.h"

enum {
    PAUSE_MS_MIN = 1500, /* Gives the master time to notice lost members. */
    COPY_MS_MIN = 1000,  /* Age of a copy when it is found to be outdated, ... */
    COPY_MS_MAX = 6000,
    REPORTED_MS = 500,        /* ... and how much later it is put back. */
    RECORDED_MS = 4000,       /* The same if all replicas restart. */
    DETECTED_MS = 3000,       /* A replica must have detected its old store by then. */
    ALL_RESTART_PERCENT = 50, /* Of the copies. */
    SAME_ID_PERCENT = 30,     /* Of lost stores; a new store gets the same id. */
};

struct operator
{
    struct rng rng;
    struct disk copy; /* Of a store; identity 0: none. */
    uint64_t copied_epoch;
    bool resting; /* Begins nothing more. */
};

/* -------------------------------------------------------------------- members */

/* Returns a set of replicas, by bit. */
static uint32_t member_set(const struct paxos_members *members, bool learners)
{
    uint32_t set = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        if (learners || !members->member[i].learner) {
            set |= UINT32_C(1) << (members->member[i].id - 1);
        }
    }
    return set;
}

static uint32_t all_members(const struct world *w)
{
    return member_set(audit_members(w), /* learners= */ true);
}

static uint32_t read_replicas(const struct world *w)
{
    const struct paxos_members *members = audit_members(w);
    uint32_t set = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        set |= members->member[i].read_replica ? UINT32_C(1) << (members->member[i].id - 1) : 0;
    }
    return set;
}

static bool is_changing(const struct world *w)
{
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        const struct replica *r = w->replicas[i];
        for (paxos_slot slot = audit_last(w) + 1; slot <= disk_log_last(&r->disk); slot++) {
            const struct paxos_entry *entry = disk_log_at(&r->disk, slot);
            if (entry != NULL && entry->value.kind == PAXOS_MEMBERS) {
                return true;
            }
        }
        const bool counts = (w->absent >> i & 1) == 0 && r->disk.identity != 0;
        if (counts && r->disk.hard.members.number != audit_members(w)->number) {
            /* It doesn't know the newest change yet, and the replica that is to be lost may be
             * the only one that does. */
            return true;
        }
        struct paxos_status status;
        if (replica_is_up(r)) {
            paxos_status(service_paxos(r->service), replica_now_ms(w, r), &status);
            if (status.changing) {
                return true;
            }
        }
    }
    return false;
}

static bool is_majority(uint32_t left, uint32_t all)
{
    return 2 * __builtin_popcount(left & all) > __builtin_popcount(all);
}

/* The remaining members must be a majority, now and after every learner got a vote. */
bool operator_may_lose(const struct world *w, uint32_t index)
{
    const uint32_t all = all_members(w);
    const uint32_t left =
        ~(w->absent | w->hurt | nemesis_disk_damaged(w) | UINT32_C(1) << index);
    return audit_last(w) > 0 && (all >> index & 1) != 0 && !is_changing(w) &&
           is_majority(left, all) && is_majority(left, all & ~read_replicas(w)) &&
           is_majority(left, member_set(audit_members(w), /* learners= */ false));
}

/* ------------------------------------------------------------------- requests */

static void ask_for(struct world *w, enum operation op, uint32_t id, bool read_replica)
{
    struct replica *master = replica_master(w);
    if (master == NULL || master->state != REPLICA_UP) {
        return;
    }
    char address[] = "sim:0";
    address[4] = (char)('0' + id);
    const struct wire_request request = {
        .caller.client = OPERATOR_CLIENT,
        .caller.tag = id,
        .method = op,
        .caller.principal = bytes_of(LEASE_ROOT, strlen(LEASE_ROOT)),
        .replica = (paxos_id)id,
        .read_replica = read_replica,
        .address = bytes_of(address, op == OP_MEMBER_ADD ? strlen(address) : 0),
        .history_bytes = op == OP_CELL_CONFIGURE ? 1000 * (uint64_t)id : 0,
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY};
    if (w->tracing) {
        world_trace(w, WORLD_ITSELF, "operator", "%s %u",
                    read_replica              ? "adds the read replica"
                    : op == OP_MEMBER_ADD     ? "adds"
                    : op == OP_MEMBER_PROMOTE ? "promotes"
                    : op == OP_MEMBER_REMOVE  ? "removes"
                    : op == OP_CELL_TRANSFER  ? "hands over to"
                                              : "sets history to KB",
                    id);
    }
    replica_request(w, master, &request);
}

static void ask(struct world *w, enum operation op, uint32_t id)
{
    ask_for(w, op, id, /* read_replica= */ false);
}

void operator_reply(struct world *w, const struct service_reply *reply)
{
    if (w->tracing) {
        world_trace(
            w, WORLD_ITSELF, "operator", "reply: %s%s%s", service_outcome_text(reply->outcome),
            reply->outcome == SERVICE_NOT_POSSIBLE ? ": " : "",
            reply->outcome == SERVICE_NOT_POSSIBLE ? paxos_describe_rc(reply->members_rc) : "");
    }
    if (reply->op == OP_CELL_BACKUP) {
        backup_reply(w, reply);
    } else if (reply->outcome == SERVICE_DONE) {
        sometimes_if(reply->op == OP_MEMBER_ADD, member_added);
        sometimes_if(reply->op == OP_MEMBER_REMOVE, member_removed);
        sometimes_if(reply->op == OP_CELL_TRANSFER, mastership_transferred);
        sometimes_if(reply->op == OP_CELL_CONFIGURE, cell_configured);
    }
}

/* ------------------------------------------------------------------------ adding */

/* Does what `lockd init --join` does, then starts the replica. */
static void start_new_replica(struct world *w, uint32_t index)
{
    struct replica *r = w->replicas[index];
    struct paxos_hard hard = {.members = *audit_members(w)};
    struct paxos_members *hint = &hard.members;
    const uint64_t identity = rng_next(&w->operator->rng) | 1;
    uint32_t at = 0;
    while (at < hint->count && hint->member[at].id != index + 1) {
        hint->member[at++].identity = 0;
    }
    for (uint32_t i = at; i < hint->count; i++) {
        hint->member[i].identity = 0;
    }
    if (at == hint->count) {
        if (hint->count == PAXOS_MEMBERS_MAX) {
            return;
        }
        hint->member[hint->count++] = (struct paxos_member){.id = (paxos_id)(index + 1)};
    }
    hint->number = 0;
    hint->member[at].identity = identity;
    hint->member[at].learner = hint->member[at].read_replica = false;
    disk_stop(&r->disk);
    disk_start(w, &r->disk, index);
    disk_format(w, &r->disk, identity, &hard);
    audit_reborn(w, r);
    r->finished = false;
    replica_boot_later(w, r, between_ms(w, 0, 2000));
}

void operator_change(struct world *w, bool adds, uint32_t id)
{
    if (adds && w->replicas[id - 1]->disk.identity == 0) {
        start_new_replica(w, id - 1);
    }
    ask(w, adds ? OP_MEMBER_ADD : OP_MEMBER_REMOVE, id);
}

void operator_transfer(struct world *w, uint32_t id)
{
    ask(w, OP_CELL_TRANSFER, id);
}

static bool add_replica(struct world *w)
{
    const struct paxos_members *members = audit_members(w);
    const uint32_t index = members->id_max; /* The next id. */
    const uint32_t size = members->count - (uint32_t)__builtin_popcount(read_replicas(w));
    if (index >= w->plan.replicas || size > w->plan.founders) {
        return false;
    }
    const bool read_replica = w->plan.nearby && chance_percent(&w->operator->rng, 70);
    const bool store_first = chance_percent(&w->operator->rng, 50);
    if (store_first && w->replicas[index]->disk.identity == 0) {
        start_new_replica(w, index);
    }
    ask_for(w, OP_MEMBER_ADD, index + 1, read_replica);
    if (!store_first && w->replicas[index]->disk.identity == 0) {
        start_new_replica(w, index);
    }
    return true;
}

/* Promotes or removes a read replica, if there is one that isn't lost. */
static bool change_read_replica(struct world *w)
{
    const uint32_t well = read_replicas(w) & ~(w->absent | w->hurt | nemesis_disk_damaged(w));
    if (well == 0 || !chance_percent(&w->operator->rng, 25)) {
        return false;
    }
    const bool promotes = chance_percent(&w->operator->rng, 60);
    if (!promotes && is_changing(w)) {
        return false; /* It may just have been promoted. */
    }
    ask(w, promotes ? OP_MEMBER_PROMOTE : OP_MEMBER_REMOVE, (uint32_t)__builtin_ctz(well) + 1);
    return true;
}

/* --------------------------------------------------------------------- losses */

static void lose_disk(struct world *w, uint32_t index)
{
    struct replica *r = w->replicas[index];
    if (!operator_may_lose(w, index)) {
        return;
    }
    if (w->tracing) {
        world_trace(w, WORLD_ITSELF, "operator", "loses the disk of %u", index + 1);
    }
    sometimes(disk_lost);
    if (replica_is_up(r)) {
        replica_crash(w, r, /* dark= */ true);
    }
    replica_retire(w, r);
    if (chance_percent(&w->operator->rng, SAME_ID_PERCENT)) {
        start_new_replica(w, index); /* A mistake: the id still belongs to the lost store. */
    }
}

static bool remove_lost(struct world *w)
{
    const uint32_t lost = all_members(w) & w->absent;
    if (lost == 0) {
        return false;
    }
    ask(w, OP_MEMBER_REMOVE, (uint32_t)__builtin_ctz(lost) + 1);
    return true;
}

/* -------------------------------------------------------------------- old copies */

/* Old copies are put back only in worlds without other faults.  There the others tell the
 * replica in time that its store is old. */
static bool is_quiet(const struct world *w)
{
    return w->plan.loss_ppm == 0 && w->plan.delay_us_max <= 20000 && w->plan.damage_ppm == 0 &&
           !w->plan.wild && w->plan.faults == 0 && !w->plan.full;
}

static void on_check_old_copy(struct world *w, const struct event *event)
{
    const struct replica *r = w->replicas[event->a];
    if (r->run_id == event->b) {
        world_fail(w, "old-copy", "replica %u still runs on an old copy of its store",
                   r->index + 1);
    }
    sometimes(old_copy_ended);
}

/* All replicas lose what they had only in memory. */
static void restart_others(struct world *w, const struct replica *r)
{
    const bool dark = chance_percent(&w->operator->rng, 50);
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        struct replica *other = w->replicas[i];
        if (other != r && replica_is_up(other)) {
            replica_crash(w, other, dark);
            replica_boot_later(w, other, between_ms(w, 0, 500));
        }
    }
    sometimes(old_copy_restarted);
}

static void put_back(struct world *w, struct replica *r, bool all_restart)
{
    if (w->tracing) {
        world_trace(w, WORLD_ITSELF, "operator", "puts an old copy back at %u%s", r->index + 1,
                    all_restart ? ", and restarts all others" : "");
    }
    replica_crash(w, r, /* dark= */ false);
    if (all_restart) {
        restart_others(w, r);
    }
    disk_restore(&r->disk, &w->operator->copy);
    w->absent |= UINT32_C(1) << r->index;
    audit_reborn(w, r);
    replica_boot(w, r);
    world_at(w, w->now_us + DETECTED_MS * MS,
             (struct event){.run = on_check_old_copy, .a = r->index, .b = r->run_id});
}

/* Has nothing happened since the copy was made that could keep the others from noticing it? */
static bool may_put_back(struct world *w, const struct replica *r)
{
    const struct operator* o = w->operator;
    const struct replica *master = replica_master(w);
    return !o->resting && !w->healed && master != NULL &&
           master->status.epoch == o->copied_epoch && replica_is_up(r) &&
           operator_may_lose(w, r->index) && r->disk.identity == o->copy.identity;
}

/* By now the replica has reported what it had on disk in on_outdated().  `b`: all replicas
 * restart, and the others have recorded the report. */
static void on_put_back(struct world *w, const struct event *event)
{
    struct replica *r = w->replicas[event->a];
    if (may_put_back(w, r)) {
        put_back(w, r, event->b != 0);
    } else {
        disk_copy_free(&w->operator->copy);
    }
}

/* The copy may be outdated by now. */
static void on_outdated(struct world *w, const struct event *event)
{
    struct disk *copy = &w->operator->copy;
    const struct replica *r = w->replicas[event->a];
    const paxos_slot last =
        disk_log_last(copy) > copy->chosen_mark ? disk_log_last(copy) : copy->chosen_mark;
    if (may_put_back(w, r) && r->status.durable > last) {
        const bool all_restart = chance_percent(&w->operator->rng, ALL_RESTART_PERCENT);
        const uint64_t wait_ms = all_restart ? RECORDED_MS : REPORTED_MS;
        world_at(w, w->now_us + wait_ms * MS,
                 (struct event){.run = on_put_back, .a = event->a, .b = all_restart ? 1 : 0});
    } else {
        disk_copy_free(copy);
    }
}

static void copy_store(struct world *w)
{
    struct operator* o = w->operator;
    const struct replica *master = replica_master(w);
    const struct replica *r = w->replicas[nemesis_random_index(w)];
    if (!is_quiet(w) || o->copy.identity != 0 || master == NULL || !replica_is_up(r) ||
        world_hurt(w, r->index)) {
        return;
    }
    disk_copy(&r->disk, &o->copy);
    o->copied_epoch = master->status.epoch;
    world_at(w, w->now_us + between_ms(w, COPY_MS_MIN, COPY_MS_MAX),
             (struct event){.run = on_outdated, .a = r->index});
}

/* -------------------------------------------------------------------- schedule */

/* A master refuses to remove a member that the others need.  But it may count a lost member as
 * alive when an old message of it arrives seconds late. */
static bool lost_may_seem_alive(const struct world *w)
{
    return w->plan.replay_us_max > 0 && (all_members(w) & w->absent) != 0;
}

static void operate(struct world *w)
{
    struct rng *rng = &w->operator->rng;
    if (chance_percent(rng, 60) && remove_lost(w)) {
        return;
    }
    if (change_read_replica(w)) {
        return;
    }
    if (is_quiet(w) && chance_percent(rng, 40)) {
        copy_store(w);
        return;
    }
    if (w->plan.history_bytes > 0 && chance_percent(rng, 20)) {
        ask(w, OP_CELL_CONFIGURE, 2 + (uint32_t)rng_below(rng, 18));
        return;
    }
    switch (rng_below(rng, 7)) {
    case 0:
    case 1:
    case 2:
        if (add_replica(w)) {
            return;
        }
        break;
    case 3:
        if (nemesis_disk_damaged(w) != 0 || lost_may_seem_alive(w)) {
            return; /* The removal could leave the cell without a majority. */
        }
        ask(w, OP_MEMBER_REMOVE, 1 + (uint32_t)rng_below(rng, w->plan.replicas));
        return;
    case 4:
        lose_disk(w, (uint32_t)rng_below(rng, w->plan.replicas));
        return;
    case 5:
        copy_store(w);
        return;
    }
    ask(w, OP_CELL_TRANSFER, (uint32_t)rng_below(rng, w->plan.replicas + 1));
}

static void on_operate(struct world *w, const struct event *event)
{
    if (w->operator->resting) {
        return;
    }
    operate(w);
    const uint64_t pause_us = rng_below(&w->operator->rng, w->plan.operate_every_us);
    world_at(w, w->now_us + PAUSE_MS_MIN * MS + pause_us, *event);
}

void operator_start(struct world *w)
{
    struct operator* o = sim_allocate(sizeof *o);
    *o = (struct operator){.rng = {.state = w->seed * UINT64_C(0xd1342543de82ef95) + 1}};
    w->operator= o;
    if (w->plan.operate_every_us > 0) {
        world_at(w, 2 * WORLD_SECOND, (struct event){.run = on_operate});
    }
}

void operator_stop(struct world *w)
{
    disk_copy_free(&w->operator->copy);
    free(w->operator);
    w->operator= NULL;
}

void operator_rest(struct world *w)
{
    w->operator->resting = true;
}
