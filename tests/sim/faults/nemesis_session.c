/* SPDX-License-Identifier: Apache-2.0
 *
 * Faults that are aimed at sessions: answers from a deposed master, and deadlines that pass
 * while the master is stopped.
 */
#include "tests/sim/faults/nemesis_internal.h"

#include "tests/sim/agents/agents.h"
#include "tests/sim/cell/replica.h"
#include "tests/sim/clients/workload.h"
#include "tests/sim/links/links.h"

static void on_stop_agents(struct world *w, const struct event *event)
{
    if (!w->healed) {
        agents_stop_all(w, w->now_us + event->a);
    }
}

/* Cuts the master off from the other replicas but not from its clients, while the others elect
 * a new one.  Then the clients are stopped, so that they can't find the new one. */
void nemesis_orphan(struct world *w)
{
    struct replica *master = replica_master(w);
    if (master == NULL || master->state != REPLICA_UP) {
        return;
    }
    uint64_t until_us = between_ms(w, 350, 500); /* Its lease is still valid. */
    nemesis_cut_off(w, master->index, 3000 * MS);
    if (!w->plan.firm && chance_percent(&w->chance, 80)) {
        nemesis_report_gone(w, master);
    } else {
        until_us = between_ms(w, 700, 1600); /* It doesn't notice the end of its lease. */
        replica_pause(w, master, until_us);
        until_us += between_ms(w, 5, 50);
    }
    world_at(w, w->now_us + until_us,
             (struct event){.run = on_stop_agents, .a = between_ms(w, 2000, 8000)});
}

static void on_stop_master(struct world *w, const struct event *event)
{
    struct replica *r = w->replicas[event->a];
    if (!w->healed && event->b == r->run_id) {
        replica_pause(w, r, between_ms(w, 150, w->plan.replicas == 1 ? 2000 : 440));
    }
}

/* Delays KeepAlives and stops the master when they arrive.  A session's deadline may then pass
 * while its KeepAlive waits to be read. */
static void on_late_keepalives(struct world *w, const struct event *event)
{
    const struct replica *master = replica_master(w);
    if (w->healed || event->a == 0) {
        return;
    }
    if (master != NULL) {
        const uint64_t held_us = between_ms(w, 550, 1000);
        links_hold_requests(w, master->index, w->now_us + held_us);
        world_at(
            w, w->now_us + held_us - between_ms(w, 1, 60),
            (struct event){.run = on_stop_master, .a = master->index, .b = master->run_id});
    }
    world_at(w, w->now_us + between_ms(w, 1800, 2600),
             (struct event){.run = on_late_keepalives, .a = event->a - 1});
}

/* One attempt rarely hits a deadline. */
void nemesis_late_keepalives(struct world *w)
{
    enum { ATTEMPTS = 3 };
    on_late_keepalives(w, &(struct event){.a = ATTEMPTS});
}

/* Stops the master while its connections stay open.  Its clients use their caches until the
 * leases that it granted end.  The next master must not write before that. */
void nemesis_bygone(struct world *w)
{
    struct replica *master = replica_master(w);
    if (master == NULL || master->state != REPLICA_UP) {
        return;
    }
    const uint64_t for_us = between_ms(w, 1500, 6000);
    workload_rush(w, master->index, w->now_us + for_us);
    replica_pause(w, master, for_us);
    if (!w->plan.firm) {
        nemesis_report_gone(w, master);
    }
}

/* The replica that the old master keeps derives the age of its state from heartbeats that no
 * other replica confirms. */
void nemesis_schism(struct world *w, const struct replica *master)
{
    const uint32_t replicas = w->plan.replicas;
    const uint32_t follower =
        (master->index + 1 + (uint32_t)rng_below(&w->chance, replicas - 1)) % replicas;
    const uint64_t for_us = between_ms(w, 500, 1500);
    workload_rush(w, master->index, w->now_us + for_us);
    for (uint32_t i = 0; i < replicas; i++) {
        struct replica *r = w->replicas[i];
        if (i == master->index || i == follower) {
            continue;
        }
        nemesis_cut_link(w, i, master->index, for_us);
        nemesis_cut_link(w, master->index, i, for_us);
        nemesis_cut_link(w, i, follower, for_us);
        nemesis_cut_link(w, follower, i, for_us);
        if (r->state == REPLICA_UP) {
            replica_peer_gone(w, r, (paxos_id)(master->index + 1));
        }
    }
}
