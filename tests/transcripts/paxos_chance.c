/* SPDX-License-Identifier: Apache-2.0
 *
 * Random tests of the cell that the transcripts use.
 *
 * Members are added, promoted and removed, logs are trimmed, replicas crash, and messages are
 * late or lost.
 *
 * After each step the invariants must hold, each slot must have a single value, and at
 * most one replica may have a firm lease.  A replica that has confirmed a round must have
 * applied all that was acknowledged before the round.  In the end all faults stop, and the cell
 * must serve.  Then its master dies during a change of the members, and the others must serve
 * soon if they are a majority of the members.
 *
 *     paxos_chance FIRST COUNT [--tell]
 */
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "paxos/base/rng.h"
#include "tests/transcripts/paxos_cluster.h"

enum {
    STEPS = 6000,
    SLOTS = LOG_MAX - 100,
    LINK_FULL = LINK_MAX - 200,
    TAIL = 12, /* Slots of the log that are never trimmed. */
    FAIL_OVER_MS = 1500,
};

/* A waiting read.  When `round` is confirmed, the replica must have applied `floor`. */
struct reader_waiting {
    uint64_t round; /* 0: none. */
    paxos_slot floor;
};

struct chance {
    struct cluster cluster;
    struct rng rng;
    paxos_slot acknowledged; /* The highest slot, by any master. */
    struct reader_waiting read[CELL_MAX + 1];
    bool has_read_replicas;
    uint32_t changes; /* Changes of the members, in all seeds. */
    uint32_t promotions;
};

static uint32_t below(struct chance *c, uint32_t limit)
{
    return (uint32_t)rng_between(&c->rng, 0, limit - 1);
}

static uint32_t anybody(struct chance *c)
{
    return 1 + below(c, c->cluster.count);
}

static struct paxos_status status_of(struct chance *c, uint32_t id)
{
    struct paxos_status status;
    paxos_status(c->cluster.replica[id - 1].paxos, c->cluster.now_ms, &status);
    return status;
}

/* 0: no replica serves. */
static uint32_t serving(struct chance *c)
{
    for (uint32_t id = 1; id <= c->cluster.count; id++) {
        if (cluster_replica(&c->cluster, id) != NULL && status_of(c, id).serving) {
            return id;
        }
    }
    return 0;
}

/* --------------------------------------------------------------------- checks */

static void look(struct chance *c)
{
    uint32_t leases = 0;
    for (uint32_t id = 1; id <= c->cluster.count; id++) {
        const struct replica *r = cluster_replica(&c->cluster, id);
        if (r == NULL || !status_of(c, id).serving) {
            c->read[id].round = 0; /* The client must ask another replica. */
            continue;
        }
        leases += paxos_lease_valid(r->paxos, c->cluster.now_ms);
        if (c->read[id].round != 0 && r->confirmed >= c->read[id].round) {
            assert(r->state.slot >= c->read[id].floor);
            c->read[id].round = 0;
        }
        if (r->state.slot > c->acknowledged) {
            c->acknowledged = r->state.slot;
        }
    }
    assert(leases <= 1);
    assert(!c->cluster.disagreed);
    assert(
        !c->cluster
             .noted[PAXOS_NOTE_ROLLED_BACK]); /* No replica may find different digests, ... */
    assert(!c->cluster.noted[PAXOS_NOTE_DIGEST_OWN]); /* ... because no disk is faulty. */
}

/* -------------------------------------------------------------------- actions */

static void carry(struct chance *c)
{
    const uint32_t from = anybody(c), to = anybody(c);
    if (below(c, 40) == 0 || cluster_link(&c->cluster, from, to)->count > LINK_FULL) {
        (void)cluster_lose(&c->cluster, from, to);
    } else {
        for (uint32_t left = below(c, 8); left > 0; left--) {
            (void)cluster_deliver(&c->cluster, from, to);
        }
    }
}

static void write_and_read(struct chance *c)
{
    const uint32_t id = anybody(c);
    if (cluster_replica(&c->cluster, id) != NULL) {
        (void)cluster_sync(&c->cluster, id);
    }
    if (cluster_replica(&c->cluster, id) != NULL) {
        (void)cluster_answer(&c->cluster, id);
    }
}

static void pass_time(struct chance *c)
{
    c->cluster.now_ms += below(c, 30);
    for (uint32_t id = 1; id <= c->cluster.count; id++) {
        const struct replica *r = cluster_replica(&c->cluster, id);
        if (r != NULL && r->wake_at_ms <= c->cluster.now_ms) {
            cluster_tick(&c->cluster, id);
        }
    }
}

static void ask(struct chance *c)
{
    const uint32_t id = serving(c);
    if (id == 0) {
        return;
    }
    struct paxos *p = c->cluster.replica[id - 1].paxos;
    paxos_slot slot = 0;
    uint64_t round = 0;
    char word[16];
    (void)snprintf(word, sizeof word, "w%u", below(c, 1000));
    const enum paxos_rc rc =
        paxos_propose(p, c->cluster.now_ms, 0, bytes_of(word, strlen(word)), &slot);
    if (c->read[id].round == 0 &&
        paxos_confirm(p, c->cluster.now_ms, below(c, 2) == 0, &round) == PAXOS_OK) {
        c->read[id] = (struct reader_waiting){.round = round, .floor = c->acknowledged};
    }
    (void)rc; /* The replica may be busy. */
    cluster_drain(&c->cluster, id);
}

static uint32_t count_without_read_replicas(const struct paxos_members *members)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        count += !members->member[i].read_replica;
    }
    return count;
}

static void begin_change(struct chance *c, uint32_t id, uint32_t members_min)
{
    if (id == 0) {
        return;
    }
    const bool adds = below(c, 2) == 0 && c->cluster.count < CELL_MAX;
    const bool of_read_replica = c->has_read_replicas && below(c, 3) != 0;
    const struct paxos_change change = {
        .type = adds ? (of_read_replica ? PAXOS_ADD_READ_REPLICA : PAXOS_ADD)
                     : (of_read_replica ? PAXOS_PROMOTE : PAXOS_REMOVE),
        .id = (paxos_id)(adds ? c->cluster.count + 1 : anybody(c)),
        .address = "somewhere"};
    uint64_t number = 0;
    struct paxos *p = c->cluster.replica[id - 1].paxos;
    const uint32_t size = count_without_read_replicas(status_of(c, id).members);
    const bool taken = (change.type != PAXOS_REMOVE || size > members_min) &&
                       paxos_change_members(p, c->cluster.now_ms, &change, &number) == PAXOS_OK;
    cluster_drain(&c->cluster, id);
    c->changes += taken;
    c->promotions += taken && change.type == PAXOS_PROMOTE;
    if (taken && adds) {
        c->cluster.count++;
        cluster_wipe(&c->cluster, change.id, 0x1d00 + change.id, /* join= */ true);
        cluster_restart(&c->cluster, change.id);
    }
}

static void transfer(struct chance *c)
{
    const uint32_t id = serving(c);
    if (id != 0) {
        const enum paxos_rc rc = paxos_transfer(c->cluster.replica[id - 1].paxos,
                                                c->cluster.now_ms, (paxos_id)below(c, 3));
        (void)rc;
        cluster_drain(&c->cluster, id);
    }
}

static void start(struct chance *c, uint32_t id)
{
    if (cluster_replica(&c->cluster, id) == NULL &&
        c->cluster.replica[id - 1].disk.hard.end == PAXOS_END_NONE) {
        cluster_restart(&c->cluster, id);
    }
}

/* Sometimes the tables are damaged, but never those of all replicas. */
static void crash_or_start(struct chance *c)
{
    const uint32_t id = anybody(c);
    if (cluster_replica(&c->cluster, id) == NULL) {
        start(c, id);
        return;
    }
    cluster_crash(&c->cluster, id);
    if (id == 2 && below(c, 2) == 0) {
        c->cluster.replica[id - 1].disk.hard.stateless = true;
        c->cluster.replica[id - 1].disk.state = (struct state){0};
    }
}

static void act(struct chance *c)
{
    const uint32_t dice = below(c, 1000);
    if (dice < 600) {
        carry(c);
    } else if (dice < 800) {
        write_and_read(c);
    } else if (dice < 930) {
        pass_time(c);
    } else if (dice < 980) {
        ask(c);
    } else if (dice < 985) {
        begin_change(c, serving(c), /* members_min= */ 3);
    } else if (dice < 988) {
        transfer(c);
    } else if (dice < 992) {
        crash_or_start(c);
    } else if (cluster_replica(&c->cluster, 1 + dice % c->cluster.count) != NULL) {
        cluster_trim(&c->cluster, 1 + dice % c->cluster.count,
                     c->acknowledged > TAIL ? c->acknowledged - TAIL : 0);
    }
}

/* ----------------------------------------------------------------------- runs */

static void tell_all(struct chance *c)
{
    for (uint32_t id = 1; id <= c->cluster.count; id++) {
        if (cluster_replica(&c->cluster, id) == NULL) {
            printf("# %u: ended %d\n", id, c->cluster.replica[id - 1].disk.hard.end);
            continue;
        }
        const struct paxos_status s = status_of(c, id);
        printf("# %u: role %d chosen %" PRIu64 " last %" PRIu64 " stateless %d members %" PRIu64
               ":",
               id, s.role, s.chosen, s.last, s.stateless, s.members->number);
        for (uint32_t i = 0; i < s.members->count; i++) {
            printf(" %u%s", s.members->member[i].id, s.members->member[i].learner ? "l" : "");
        }
        printf("\n");
    }
}

/* All replicas run, and no message is lost any more. */
static void recover(struct chance *c, uint64_t seed)
{
    for (uint32_t id = 1; id <= c->cluster.count; id++) {
        start(c, id);
    }
    cluster_wait(&c->cluster, 15000, /* settle= */ true);
    const uint32_t id = serving(c);
    const paxos_slot before = c->acknowledged;
    ask(c);
    cluster_wait(&c->cluster, 300, /* settle= */ true);
    look(c);
    if (id == 0 || c->acknowledged == before) {
        printf("# seed %" PRIu64 ": the cell does not serve\n", seed);
        tell_all(c);
        exit(1);
    }
}

/* Is a majority running, by the newest list that a running replica has?  With two learners it
 * must be a majority of the voters. */
static bool majority_runs(struct chance *c)
{
    const struct paxos_members *newest = NULL;
    for (uint32_t id = 1; id <= c->cluster.count; id++) {
        if (cluster_replica(&c->cluster, id) != NULL &&
            (newest == NULL || status_of(c, id).members->number > newest->number)) {
            newest = status_of(c, id).members;
        }
    }
    uint32_t all[2] = {0}, running[2] = {0}; /* Voters, learners. */
    for (uint32_t i = 0; newest != NULL && i < newest->count; i++) {
        const struct paxos_member *member = &newest->member[i];
        if (member->read_replica) {
            continue;
        }
        all[member->learner] += member->identity != 0;
        running[member->learner] +=
            member->identity != 0 && cluster_replica(&c->cluster, member->id) != NULL;
    }
    return 2 * running[0] > all[0] ||
           (all[1] == 1 && 2 * (running[0] + running[1]) > all[0] + all[1]);
}

static void kill_master_in_change(struct chance *c, uint64_t seed)
{
    const uint32_t master = serving(c);
    if (below(c, 4) == 0) {
        transfer(c);
    } else {
        begin_change(c, master, /* members_min= */ 1);
    }
    for (uint32_t left = below(c, 1 << below(c, 11)); left > 0; left--) {
        const uint32_t from = anybody(c);
        (void)cluster_deliver(&c->cluster, from, anybody(c));
        if (below(c, 4) == 0) {
            write_and_read(c);
        } else if (below(c, 40) == 0) {
            pass_time(c);
        }
        look(c);
    }
    cluster_crash(&c->cluster, master);
    cluster_wait(&c->cluster, FAIL_OVER_MS, /* settle= */ true);
    look(c);
    if (serving(c) == 0 && majority_runs(c)) {
        printf("# seed %" PRIu64 ": no master follows replica %u\n", seed, master);
        tell_all(c);
        exit(1);
    }
    recover(c, seed);
}

static void run(struct chance *c, uint64_t seed, struct text *out)
{
    c->rng.state = seed;
    c->acknowledged = 0;
    c->has_read_replicas = seed % 3 == 0;
    memset(c->read, 0, sizeof c->read);
    c->cluster.out = out;
    c->cluster.check_ms = below(c, 2) == 0 ? 0 : 1000;
    c->cluster.mark_lag = seed % 2 == 0 ? 0 : 8;
    cluster_begin(&c->cluster, 3, /* firm= */ below(c, 2) == 0, 1024, 0);
    cluster_wait(&c->cluster, 1000, /* settle= */ true);
    for (uint32_t i = 0; i < STEPS && c->acknowledged < SLOTS; i++) {
        act(c);
        look(c);
        if (out != NULL && out->size > 0) {
            (void)fwrite(out->data, 1, out->size, stdout);
            text_free(out);
            *out = (struct text){0};
        }
    }
    recover(c, seed);
    kill_master_in_change(c, seed);
    cluster_end(&c->cluster);
}

int main(int argc, char **argv)
{
    const uint64_t first = argc > 1 ? strtoul(argv[1], NULL, 10) : 1;
    const uint64_t count = argc > 2 ? strtoul(argv[2], NULL, 10) : 100;
    struct text out = {0};
    static struct chance chance;
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    printf("1..1\n");
    for (uint64_t seed = first; seed < first + count; seed++) {
        printf("# seed %" PRIu64 "\n", seed); /* Identifies the seed of a failed assertion. */
        run(&chance, seed, argc > 3 ? &out : NULL);
    }
    int notes = 0;
    for (int i = 0; i < PAXOS_NOTES; i++) {
        notes += chance.cluster.noted[i];
    }
    printf("# %u changes of the members, %u promotions, %d of %d kinds of notes\n",
           chance.changes, chance.promotions, notes, PAXOS_NOTES);
    printf("ok 1 - chance finds no fault\n");
    return 0;
}
