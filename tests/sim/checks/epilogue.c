/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/checks/epilogue.h"

#include <inttypes.h>

#include "tests/sim/agents/agents.h"
#include "tests/sim/cell/replica.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/checks/backup.h"
#include "tests/sim/clients/operator.h"
#include "tests/sim/disk/disk_internal.h"
#include "tests/sim/world/run.h"
#include "tests/sim/world/sometimes.h"

enum {
    ONE_IN = 8, /* Each test runs in the seeds with its own remainder modulo this. */
    BACKUP_SEEDS = 1,
    OLD_BACKUP_SEEDS = 2,
    ROT_SEEDS = 3,
    AHEAD_SEEDS = 5,
    RESTORE_SEEDS = 6,
    OLD_LEVEL = 3, /* The highest that the first release can load. */
    BACKUP_WITHIN_S = 40,
    STOPS_WITHIN_S = 20,
    BACK_WITHIN_S = 60,
    SERVES_WITHIN_S = 10,
    WRITE_EVERY_MS = 1000,
    CLOSED_MS = 60000,
    REVISION_BITS = 21, /* As in lockd/boot/recover.c. */
    SESSION = 1,
};

/* A process runs one world at a time. */
static struct epilogue {
    struct lease_state *backup;
    uint32_t rotten; /* Index of the replica. */
    paxos_slot slot; /* The log is to grow beyond this. */
} epilogue;

/* ---------------------------------------------------------------------- rot */

/* Replicas compare their states only while the log grows. */
static void on_write(struct world *w, const struct event *event)
{
    struct replica *master = replica_master(w);
    const struct wire_request request = {.caller.client = OPERATOR_CLIENT,
                                         .method = OP_NODE_PUT,
                                         .caller.principal =
                                                bytes_of(LEASE_ROOT, strlen(LEASE_ROOT)),
                                         .name = bytes_of("/ls/sim/epilogue", 16),
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY};
    if (master != NULL && master->state == REPLICA_UP) {
        replica_request(w, master, &request);
    }
    world_at(w, w->now_us + WRITE_EVERY_MS * WORLD_MS, *event);
}

static void put_row(void *context, const struct lease_row *row)
{
    platter_put_row(context, row);
}

/* Writes a state that differs from that of the log, with a valid checksum.  The added file is
 * in no later command, so the difference stays. */
static void rot(struct world *w, struct disk *d)
{
    struct lease_state *l = audit_state(w, d);
    const struct lease_position position = lease_position(l);
    const struct lease_at at = {
        .slot = position.slot + 1, .position = 1, .epoch = position.epoch};
    const struct lease_command command = {.type = LEASE_CMD_CREATE,
                                          .principal = bytes_of(LEASE_ROOT, strlen(LEASE_ROOT)),
                                          .path = bytes_of("rotten", 6),
                                          .kind = LEASE_FILE};
    struct lease_result result;
    lease_apply(l, &at, &command, &result);
    lease_rows_visit(l, put_row, d);
    d->digest = lease_digest(l);
    lease_free(l);
}

static bool has_stopped(struct world *w)
{
    return w->replicas[epilogue.rotten]->disk.hard.stateless;
}

static bool is_back(struct world *w)
{
    const struct replica *r = w->replicas[epilogue.rotten];
    return replica_is_up(r) && !r->disk.hard.stateless &&
           lease_position(service_state(r->service)).slot == audit_last(w) &&
           lease_digest(service_state(r->service)) == audit_digest(w, audit_last(w));
}

/* Returns a healthy follower, if the other healthy replicas are a majority; or NULL.  Also NULL
 * if states are never compared, because a member has never said that its build can do that. */
static struct replica *pick_follower(struct world *w)
{
    const struct paxos_members *members = audit_members(w);
    const struct replica *master = replica_master(w);
    struct replica *picked = NULL;
    uint32_t well = 0, size = 0; /* Without read replicas. */
    for (uint32_t i = 0; i < members->count; i++) {
        struct replica *r = w->replicas[members->member[i].id - 1];
        const bool good = replica_is_up(r) && !world_hurt(w, r->index);
        well += good && !members->member[i].read_replica;
        size += !members->member[i].read_replica;
        picked = good && r != master && r->disk.applied_slot > 0 ? r : picked;
    }
    const bool compared = members->level >= PAXOS_LEVEL_DIGESTS;
    return compared && 2 * (well - 1) > size && master != NULL ? picked : NULL;
}

static void play_rot(struct world *w)
{
    struct replica *r = pick_follower(w);
    if (r == NULL || w->plan.full) {
        return;
    }
    if (w->tracing) {
        world_trace(w, WORLD_ITSELF, "epilogue", "the state of %u rots", r->index + 1);
    }
    epilogue.rotten = r->index;
    replica_crash(w, r, /* dark= */ false);
    rot(w, &r->disk);
    audit_rotten(w, r);
    replica_boot(w, r);
    on_write(w, &(struct event){.run = on_write});
    run_until(w, has_stopped, STOPS_WITHIN_S, "a differing state was not detected");
    run_until(w, is_back, BACK_WITHIN_S,
              "the replica with the differing state has not recovered");
    sometimes(rot_noticed);
}

/* --------------------------------------------------------------------- ahead */

static bool has_grown(struct world *w)
{
    return audit_last(w) > epilogue.slot;
}

static bool has_master(struct world *w)
{
    return replica_master(w) != NULL;
}

/* Stops followers for good until a bare majority runs.  False: there are learners, or
 * no follower runs. */
static bool leave_bare_majority(struct world *w, const struct replica *master)
{
    const struct paxos_members *members = audit_members(w);
    uint32_t running = 1;
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->member[i].learner) {
            return false;
        }
    }
    for (uint32_t i = 0; i < members->count; i++) {
        struct replica *r = w->replicas[members->member[i].id - 1];
        if (r != master && !world_hurt(w, r->index) && 2 * running <= members->count) {
            running++;
        } else if (r != master) {
            w->hurt |= UINT32_C(1) << r->index;
            r->finished = true;
            if (replica_is_up(r)) {
                replica_crash(w, r, /* dark= */ false);
            }
        }
    }
    return running > 1;
}

static void play_ahead(struct world *w)
{
    struct replica *master = replica_master(w);
    if (master == NULL || world_hurt(w, master->index) || w->plan.full ||
        !leave_bare_majority(w, master)) {
        return;
    }
    if (w->tracing) {
        world_trace(w, WORLD_ITSELF, "epilogue", "%u will lose its state", master->index + 1);
    }
    on_write(w, &(struct event){.run = on_write});
    epilogue.slot = audit_last(w) + 1;
    run_until(w, has_grown, SERVES_WITHIN_S, "a bare majority chooses nothing");
    if (master != replica_master(w)) {
        return;
    }
    const paxos_slot chosen = audit_last(w);
    bool ahead = true;
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        struct replica *r = w->replicas[i];
        if (!world_hurt(w, i) && replica_is_up(r)) {
            replica_crash(w, r, /* dark= */ true);
            replica_boot_later(w, r, rng_below(&w->chance, WORLD_SECOND));
            ahead &= r == master || r->disk.chosen_mark < chosen;
        }
    }
    master->disk.chosen_mark = chosen; /* As after a clean stop. */
    platter_drop_state(&master->disk);
    run_until(w, has_master, SERVES_WITHIN_S, "no master serves beside a voter without state");
    sometimes_if(ahead, stateless_ahead);
}

/* ------------------------------------------------------------------- restore */

static void on_backup(struct world *w, const struct event *event)
{
    const struct disk *d = &w->replicas[event->a]->disk;
    if (d->applied_slot > 0 && !d->hard.stateless && epilogue.backup == NULL) {
        epilogue.backup = audit_state(w, d);
    }
}

static uint64_t highest_token(const struct model *m)
{
    uint64_t highest = 0;
    for (uint32_t i = 0; i < m->sessions_count; i++) {
        const struct model_session *s = &m->sessions[i];
        for (uint32_t j = 0; j < s->outcomes_count; j++) {
            highest = s->outcomes[j].token > highest ? s->outcomes[j].token : highest;
        }
    }
    return highest;
}

static struct lease_result apply(struct lease_state *l, struct lease_command command)
{
    const struct lease_position position = lease_position(l);
    const struct lease_at at = {
        .slot = position.slot + 1, .position = 1, .epoch = position.epoch};
    command.principal = bytes_of(LEASE_ROOT, strlen(LEASE_ROOT));
    command.epoch = position.epoch;
    struct lease_result result;
    lease_apply(l, &at, &command, &result);
    lease_slot_done(l, at.slot, 1);
    return result;
}

static struct lease_result lock(struct lease_state *l, uint64_t request, struct bytes path)
{
    return apply(l, (struct lease_command){.type = LEASE_CMD_ACQUIRE,
                                           .session = SESSION,
                                           .request = request,
                                           .handle = request,
                                           .path = path,
                                           .if_instance = LEASE_ANY,
                                           .mode = LEASE_EXCLUSIVE,
                                           .create = true});
}

static void check_numbers(struct world *w, const struct lease_result *granted,
                          uint64_t instance)
{
    const struct model *m = audit_model(w);
    if (granted->rc != LEASE_OK) {
        world_fail(w, "restore", "a restored cell grants no lock: %s",
                   lease_rc_text(granted->rc));
    }
    if (granted->token <= highest_token(m) || granted->revision <= m->revision ||
        instance <= m->instances) {
        world_fail(w, "restore",
                   "a restored cell returns token %" PRIu64 ", revision %" PRIu64
                   " and instance %" PRIu64 "; the old one reached %" PRIu64 ", %" PRIu64
                   " and %" PRIu64,
                   granted->token, granted->revision, instance, highest_token(m), m->revision,
                   m->instances);
    }
}

/* Whether one of the agents' ephemeral locks exists, or an empty ephemeral directory of theirs.
 * One that isn't empty may stay, because a client can put a permanent node into it. */
static bool has_orders(const struct lease_state *l)
{
    static const char *const paths[] = {
        AGENTS_UNTOUCHED, AGENTS_UNTOUCHED "/v", AGENTS_UNTOUCHED "/v/l",
        "o", "o/l", "o/d", "o/d/l", "q/d", "q/d/x"};
    bool found = false;
    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
        struct lease_stat stat;
        struct bytes content;
        found |= lease_get(l, bytes_of(paths[i], strlen(paths[i])), &stat, &content) == LEASE_OK &&
                 stat.ephemeral && stat.children == 0;
    }
    return found;
}

static void play_restore(struct world *w, struct lease_state *l)
{
    const uint64_t known = audit_epoch(w) | UINT16_MAX;
    sometimes_if(has_orders(l), order_in_backup);
    lease_convert_to_new_cell(l, w->now_us / WORLD_SECOND << REVISION_BITS, known, CLOSED_MS);
    lease_check(l);
    const struct lease_counts counts = lease_counts(l);
    if (counts.sessions + counts.opens + counts.held + counts.waiting + counts.delayed != 0 ||
        lease_closed_ms(l) != CLOSED_MS || lease_in_force(l, known)) {
        world_fail(w, "restore", "a restored cell has sessions or locks of the old one");
    }
    if (has_orders(l)) {
        world_fail(w, "restore", "a restored cell has an ephemeral lock or its directory");
    }
    const uint64_t slot = lease_position(l).slot + 1;
    lease_begin_epoch(l, slot, known + 1);
    lease_slot_done(l, slot, 0);
    (void)apply(l, (struct lease_command){.type = LEASE_CMD_SESSION_OPEN,
                                          .target.session = SESSION,
                                          .lease_ms = CLOSED_MS});
    const struct bytes path = bytes_of("epilogue", 8);
    if (lock(l, 1, path).rc == LEASE_OK) {
        world_fail(w, "restore",
                   "a restored cell grants a lock that the old one's clients may hold");
    }
    (void)apply(l, (struct lease_command){.type = LEASE_CMD_DELAY_OVER});
    const struct lease_result granted = lock(l, 2, path);
    struct lease_stat stat = {0};
    struct bytes content;
    (void)lease_get(l, path, &stat, &content);
    check_numbers(w, &granted, stat.instance);
    lease_check(l);
    sometimes(cell_restored);
}

/* ----------------------------------------------------------------------- all */

void epilogue_start(struct world *w)
{
    epilogue = (struct epilogue){.backup = NULL};
    if (w->seed % ONE_IN == RESTORE_SEEDS) {
        struct rng rng = {.state = w->seed};
        /* The first of these events that finds a state takes the backup. */
        for (uint32_t i = 0; i < w->plan.replicas; i++) {
            world_at(w, rng_below(&rng, BACKUP_WITHIN_S * WORLD_SECOND),
                     (struct event){.run = on_backup, .a = i});
        }
    }
}

void epilogue_play(struct world *w)
{
    if (w->seed % ONE_IN == BACKUP_SEEDS) {
        backup_play(w, (uint8_t)paxos_level);
    } else if (w->seed % ONE_IN == OLD_BACKUP_SEEDS) {
        backup_play(w, OLD_LEVEL);
    } else if (w->seed % ONE_IN == ROT_SEEDS) {
        play_rot(w);
    } else if (w->seed % ONE_IN == AHEAD_SEEDS) {
        play_ahead(w);
    } else if (epilogue.backup != NULL) {
        play_restore(w, epilogue.backup);
        lease_free(epilogue.backup);
        epilogue.backup = NULL;
    }
}
