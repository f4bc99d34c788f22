/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/cell/replica.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "paxos/describe.h"
#include "tests/sim/cell/build_level.h"
#include "tests/sim/cell/forwarding.h"
#include "tests/sim/cell/net.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/checks/monitor.h"
#include "tests/sim/clients/operator.h"
#include "tests/sim/clients/workload.h"
#include "tests/sim/experiments/probes.h"
#include "tests/sim/faults/points.h"
#include "tests/sim/links/links.h"
#include "tests/sim/world/sometimes.h"

enum {
    TURNS_MAX = 1000, /* In a row. */
    REDIAL_US_MAX = 300000,
    WAKEUP_EVERY_US_MAX = 100000,
    BOOT_CLOCK_US_MAX = 3000000, /* What a clock shows after a boot of the machine. */
    LEAVE_US_MAX = 2000000,
    CHECK_EVERY = 16, /* Turns between two checks of all invariants. */
};

/* ----------------------------------------------------------------- output */

struct service *service_of(struct replica *r)
{
    build_level_set(r->level);
    meter_charge(&r->meter);
    return r->service;
}

/* Returns false if the process must die.  That can happen between any two sends, so that only
 * some peers get their messages. */
static bool send_all(struct world *w, struct replica *r, const struct paxos_message *messages,
                     uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        const enum point_verdict verdict = points_at_send(w, r);
        if (verdict == POINT_DIE_BEFORE) {
            return false;
        }
        audit_sent(w, r, &messages[i]);
        if (verdict != POINT_LOSE) {
            net_send(w, &messages[i]);
        }
        if (verdict == POINT_DIE_AFTER ||
            (r->crash_after_sends > 0 && --r->crash_after_sends == 0)) {
            return false;
        }
    }
    return true;
}

static void trace_store(struct world *w, const struct replica *r, const struct store_batch *b)
{
    world_trace(
        w, r->index + 1U, "store",
        "ticket %" PRIu64 "%s, %u entries from slot %" PRIu64 ", chosen %" PRIu64 "%s%" PRIu64,
        b->ticket, b->hard != NULL ? ", hard" : "", b->entries_count,
        b->entries_count > 0 ? b->entries[0].slot : 0, b->chosen_mark,
        b->set != NULL ? ", set to " : ", no set ", b->set != NULL ? b->set->applied_slot : 0);
}

static void trace_notes(struct world *w, const struct replica *r,
                        const struct service_output *out)
{
    for (uint32_t i = 0; i < out->notes_count; i++) {
        char text[256];
        world_trace(w, r->index + 1U, "note", "%s",
                    paxos_describe_note(&out->notes[i], text, sizeof text));
    }
}

static void pass_reply(struct world *w, struct replica *r, const struct service_reply *reply)
{
    audit_replied(w, r, reply);
    if (reply->client == OPERATOR_CLIENT) {
        operator_reply(w, reply);
    } else if (reply->client >= LINKS_FIRST) {
        links_reply(w, r, reply);
    } else if (reply->client >= PROBES_FIRST) {
        probes_reply(w, r, reply);
    } else {
        workload_reply(w, r, reply);
    }
}

/* Executes the output of a turn.  Returns false if the process must die meanwhile. */
static bool execute_output(struct world *w, struct replica *r, const struct service_output *out)
{
    if (w->tracing) {
        trace_notes(w, r, out);
    }
    for (uint32_t i = 0; i < out->notes_count; i++) {
        sometimes_if(out->notes[i].kind == PAXOS_NOTE_DISK_SLOW, slow_disk_left);
    }
    if (!send_all(w, r, out->at_once, out->at_once_count) ||
        !send_all(w, r, out->released, out->released_count)) {
        return false;
    }
    if (out->store != NULL) {
        if (w->tracing) {
            trace_store(w, r, out->store);
        }
        if (out->store->set != NULL) {
            r->set = out->store->set;
            r->set_members = r->set->members->number;
        }
        audit_proposed(w, r, out->store);
        disk_write(w, &r->disk, out->store);
    }
    for (uint32_t i = 0; i < out->reads_count; i++) {
        disk_read_log(w, &r->disk, &out->reads[i]);
    }
    for (uint32_t i = 0; i < out->parts_count; i++) {
        disk_read_part(w, &r->disk, &out->parts[i]);
    }
    if (out->end != PAXOS_END_NONE && r->end == PAXOS_END_NONE) {
        r->end = out->end;
        r->end_ticket = out->store != NULL ? out->store->ticket : 0;
    }
    for (uint32_t i = 0; w->hooks != NULL && i < out->relays_count; i++) {
        w->hooks->relay(w, r, &out->relays[i]);
    }
    if (w->hooks != NULL && out->reads_maps) {
        w->hooks->read_maps(w, r);
    }
    if (w->hooks != NULL && out->zookeeper != NULL) {
        w->hooks->zookeeper(w, r, out->zookeeper);
    }
    for (uint32_t i = 0; i < out->events_count; i++) {
        (w->hooks != NULL ? w->hooks->event : links_event)(w, r, &out->events[i]);
    }
    for (uint32_t i = 0; i < out->replies_count; i++) {
        (w->hooks != NULL ? w->hooks->reply : pass_reply)(w, r, &out->replies[i]);
    }
    return true;
}

static void on_timer(struct world *w, const struct event *event);

static void set_timer(struct world *w, struct replica *r, uint64_t wake_at_ms)
{
    const uint64_t at_us = clock_when_us(&r->clock, w->now_us, wake_at_ms);
    if (at_us < r->timer_us) {
        r->timer_us = at_us;
        world_at(w, at_us, (struct event){.run = on_timer, .a = r->index, .b = r->run_id});
    }
}

static void after_turns(struct world *w, struct replica *r)
{
    if (r->turns++ % CHECK_EVERY == 0 && !w->plan.unchecked) {
        service_check(r->service); /* Slow, since it checks the whole state. */
        monitor_check(w, r);
    }
    if (r->leaving && ((service_idle(r->service) && forwarding_is_drained(r)) ||
                       w->now_us >= r->leave_deadline_us)) {
        replica_crash(w, r, /* dark= */ false);
    }
}

/* Kills the process in a turn, for an exhaustive run or for the nemesis. */
static void crash_in_turn(struct world *w, struct replica *r)
{
    if (w->points != NULL) {
        points_kill(w, r);
    } else {
        replica_crash(w, r, chance_percent(&w->chance, 30));
    }
}

static void turn(struct world *w, struct replica *r)
{
    for (uint32_t turns = 0;; turns++) {
        if (turns == TURNS_MAX) {
            world_fail(w, "bounded", "replica %u takes turns without end", r->index + 1);
        }
        const uint64_t now_ms = replica_now_ms(w, r);
        struct service *service = service_of(r);
        if (w->hooks != NULL && w->hooks->before_turn != NULL) {
            w->hooks->before_turn(w, r);
        }
        const struct service_output *out = service_turn(service, now_ms, w->now_us / WORLD_MS);
        meter_charge(NULL);
        paxos_status(service_paxos(r->service), now_ms, &r->status);
        audit_turned(w, r);
        forwarding_turned(w, r);
        if (!execute_output(w, r, out)) {
            crash_in_turn(w, r);
            return;
        }
        const bool more = out->more;
        const uint64_t wake_at_ms = out->wake_at_ms;
        service_advance(service_of(r));
        meter_end_turn(&r->meter);
        if (!more) {
            set_timer(w, r, wake_at_ms);
            if (w->hooks != NULL && w->hooks->wake_ms != NULL) {
                set_timer(w, r, w->hooks->wake_ms(w, r));
            }
            break;
        }
    }
    after_turns(w, r);
}

static void on_turn(struct world *w, const struct event *event)
{
    struct replica *r = w->replicas[event->a];
    if (event->b != r->run_id || replica_postpone(w, r, event)) {
        return;
    }
    r->turn_due = false;
    turn(w, r);
}

/* Call after each input.  Takes a turn now, or later to gather more input. */
static void schedule_turn(struct world *w, struct replica *r)
{
    meter_charge(NULL);
    if (r->turn_due) {
        return;
    }
    if (w->plan.turn_delay_us_max == 0 || w->healed) {
        turn(w, r);
    } else {
        r->turn_due = true;
        world_at(w, w->now_us + rng_below(&w->chance, w->plan.turn_delay_us_max),
                 (struct event){.run = on_turn, .a = r->index, .b = r->run_id});
    }
}

static void on_timer(struct world *w, const struct event *event)
{
    struct replica *r = w->replicas[event->a];
    if (event->b != r->run_id || replica_postpone(w, r, event)) {
        return;
    }
    if (r->timer_us <= w->now_us) { /* Else the timer has been set anew since. */
        r->timer_us = WORLD_NEVER;
        if (!r->turn_due) {
            turn(w, r);
        }
    }
}

/* The service must not rely on sleeping until the time that it asked for. */
static void on_spurious_wakeup(struct world *w, const struct event *event)
{
    struct replica *r = w->replicas[event->a];
    if (event->b == r->run_id && !w->healed) {
        if (r->state == REPLICA_UP) {
            schedule_turn(w, r);
        }
        world_at(w, w->now_us + rng_between(&w->chance, 1000, WAKEUP_EVERY_US_MAX), *event);
    }
}

/* -------------------------------------------------------------------- input */

void replica_receive(struct world *w, struct replica *r, const struct paxos_message *message)
{
    audit_received(w, r, message);
    const enum paxos_drop drop = service_receive(service_of(r), replica_now_ms(w, r), message);
    if (w->tracing && drop != PAXOS_DROP_NONE) {
        world_trace(w, r->index + 1U, "drop", "   %s", paxos_describe_drop(drop));
    }
    schedule_turn(w, r);
}

void replica_request(struct world *w, struct replica *r, const struct wire_request *request)
{
    service_request(service_of(r), replica_now_ms(w, r), request);
    schedule_turn(w, r);
}

enum service_outcome replica_relayed(struct world *w, struct replica *r, struct bytes principal,
                                     struct bytes message)
{
    const enum service_outcome outcome =
        service_relayed(service_of(r), replica_now_ms(w, r), principal, message);
    schedule_turn(w, r);
    return outcome;
}

void replica_relay_failed(struct world *w, struct replica *r, uint64_t cell)
{
    service_relay_failed(service_of(r), replica_now_ms(w, r), cell, /* refused= */ false,
                         "No route to host");
    schedule_turn(w, r);
}

void replica_map_read(struct world *w, struct replica *r, uint64_t cell, struct bytes map)
{
    service_map_read(service_of(r), replica_now_ms(w, r), cell, map);
    schedule_turn(w, r);
}

void replica_wake(struct world *w, struct replica *r)
{
    schedule_turn(w, r);
}

void replica_forget(struct world *w, struct replica *r, uint64_t connection)
{
    service_disconnected(service_of(r), connection);
    schedule_turn(w, r);
}

void replica_slow(struct world *w, struct replica *r, uint64_t connection, bool slow)
{
    service_slow(service_of(r), connection, slow);
    schedule_turn(w, r);
}

void replica_peer_gone(struct world *w, struct replica *r, paxos_id peer)
{
    if (w->tracing) {
        world_trace(w, r->index + 1U, "gone", "<- %u", peer);
    }
    service_peer_gone(service_of(r), replica_now_ms(w, r), peer);
    schedule_turn(w, r);
}

void replica_retire(struct world *w, struct replica *r)
{
    r->finished = true;
    w->absent |= UINT32_C(1) << r->index;
}

/* The process ends, since its identity has ended.  A replica whose state differed from the
 * others' restarts and fetches a snapshot. */
static void handle_identity_end(struct world *w, struct replica *r)
{
    const enum paxos_end end = r->end;
    if (w->tracing) {
        world_trace(w, r->index + 1U, "ends", "%s", paxos_describe_end(end));
    }
    audit_ended(w, r);
    replica_crash(w, r, /* dark= */ false);
    if (end == PAXOS_END_DIVERGED) {
        replica_boot_later(w, r, 1000);
    } else {
        replica_retire(w, r);
    }
}

void replica_durable(struct world *w, struct replica *r, uint64_t ticket)
{
    if (w->tracing) {
        world_trace(w, r->index + 1U, "durable", "ticket %" PRIu64, ticket);
    }
    service_durable(service_of(r), replica_now_ms(w, r), ticket);
    if (r->end != PAXOS_END_NONE && ticket >= r->end_ticket) {
        handle_identity_end(w, r);
        return;
    }
    schedule_turn(w, r);
}

void replica_set_durable(struct world *w, struct replica *r, uint64_t applied_slot)
{
    if (r->state == REPLICA_DOWN) {
        return; /* An earlier report of the same operation ended the process. */
    }
    const uint64_t slot = lease_position(service_state(r->service)).slot;
    sometimes_if(r->set->tails != NULL, checkpoint_borrows);
    sometimes_if(slot < r->status.chosen, applying_waits);
    sometimes_if(slot < r->status.chosen && r->status.serving, applying_waits_at_master);
    if (r->set->members->number != r->set_members ||
        (r->set->tails != NULL && slot != r->set->applied_slot)) {
        world_fail(w, "tables", "replica %u changed a set while it was written", r->index + 1);
    }
    service_set_durable(service_of(r), applied_slot);
    schedule_turn(w, r);
}

void replica_log_was_read(struct world *w, struct replica *r, const struct paxos_wanted *wanted)
{
    if (r->state == REPLICA_DOWN) {
        return;
    }
    struct paxos_entry entries[PAXOS_MESSAGE_ENTRIES];
    uint32_t count = 0;
    size_t bytes = 0;
    while (count < PAXOS_MESSAGE_ENTRIES && wanted->slot + count <= wanted->last) {
        const struct paxos_entry *entry = disk_log_at(&r->disk, wanted->slot + count);
        if (entry == NULL || bytes + entry->value.data.size > PAXOS_MESSAGE_BYTES) {
            break;
        }
        bytes += entry->value.data.size;
        entries[count++] = *entry;
    }
    const struct paxos_log_read result = {
        .peer = wanted->peer, .slot = wanted->slot, .entries = entries, .entries_count = count};
    service_log_read(service_of(r), replica_now_ms(w, r), &result);
    schedule_turn(w, r);
}

void replica_part_was_read(struct world *w, struct replica *r,
                           const struct service_part *wanted, const struct paxos_part *part)
{
    if (r->state == REPLICA_DOWN) {
        return;
    }
    service_part_read(service_of(r), replica_now_ms(w, r), &wanted->wanted, wanted->tag, part);
    schedule_turn(w, r);
}

void replica_snapshot_received(struct world *w, struct replica *r)
{
    if (r->state == REPLICA_DOWN) {
        return;
    }
    sometimes(snapshot_installed);
    if (w->plan.log_suffices) {
        world_fail(w, "trimmed",
                   "replica %u took a copy, because others had deleted log entries",
                   r->index + 1);
        return;
    }
    replica_crash(w, r, /* dark= */ false);
    replica_boot(w, r);
}

/* -------------------------------------------------------------------- boot */

void replica_boot(struct world *w, struct replica *r)
{
    assert(r->state == REPLICA_DOWN);
    if (!disk_boot(w, &r->disk)) {
        return;
    }
    if (r->disk.hard.end != PAXOS_END_NONE) {
        replica_retire(w, r); /* It was killed after it had stored the end of its identity. */
        return;
    }
    r->run_id++;
    if (w->tracing) {
        world_trace(w, r->index + 1U, "boot",
                    "incarnation %" PRIu64 ", promised %" PRIu64 ".%u, chosen %" PRIu64
                    ", tables to %" PRIu64,
                    r->disk.incarnation, r->disk.hard.promised.round, r->disk.hard.promised.id,
                    r->disk.chosen_mark, r->disk.applied_slot);
    }
    audit_booting(w, r);
    r->state = REPLICA_UP;
    r->timer_us = WORLD_NEVER;
    r->turn_due = false;
    r->leaving = false;
    r->crash_after_sends = 0;
    r->turns = 0;
    r->end = PAXOS_END_NONE;
    replica_load(w, r);
    meter_begin_turn(&r->meter);
    if (w->plan.spurious_wakeups) {
        world_at(w, w->now_us,
                 (struct event){.run = on_spurious_wakeup, .a = r->index, .b = r->run_id});
    }
    turn(w, r);
}

static void on_boot(struct world *w, const struct event *event)
{
    struct replica *r = w->replicas[event->a];
    if (r->state == REPLICA_DOWN && !r->finished) {
        replica_boot(w, r);
    }
}

void replica_boot_later(struct world *w, struct replica *r, uint64_t delay_us)
{
    world_at(w, w->now_us + delay_us, (struct event){.run = on_boot, .a = r->index});
}

/* -------------------------------------------------------------------- crash */

/* While the process is down but its machine is up, each peer dials again and again, and is
 * refused. */
static void on_refused(struct world *w, const struct event *event)
{
    struct replica *r = w->replicas[event->a];
    if (replica_is_up(r) && !replica_postpone(w, r, event)) {
        replica_peer_gone(w, r, (paxos_id)(event->b + 1));
    }
}

/* False: the other replica is up again, or its machine is down. */
static bool dial(struct world *w, const struct event *event)
{
    const struct replica *gone = w->replicas[event->b];
    const struct link *out = &w->net->links[event->a][event->b];
    const struct link *back = &w->net->links[event->b][event->a];
    if (replica_is_up(gone) || gone->dark) {
        return false;
    }
    if (!out->cut && !back->cut) {
        world_at(w, w->now_us + net_delay_us(w, &w->net->rng),
                 (struct event){.run = on_refused, .a = event->a, .b = event->b});
    }
    return true;
}

static void on_dial(struct world *w, const struct event *event)
{
    if (dial(w, event)) {
        world_at(w, w->now_us + rng_between(&w->chance, 20000, REDIAL_US_MAX), *event);
    }
}

/* A peer also dials when the dead process's own connection ends, after its last frame. */
static void on_inbound_ended(struct world *w, const struct event *event)
{
    (void)dial(w, event);
}

static void let_peers_dial(struct world *w, const struct replica *r)
{
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        if (i != r->index) {
            world_at(w, w->now_us + net_delay_us(w, &w->net->rng),
                     (struct event){.run = on_dial, .a = i, .b = r->index});
            world_at(w, w->net->links[r->index][i].last_at_us,
                     (struct event){.run = on_inbound_ended, .a = i, .b = r->index});
        }
    }
}

static void drop_backlog(struct replica *r)
{
    for (uint32_t i = 0; i < r->backlog_count; i++) {
        free(r->backlog[i].data);
    }
    r->backlog_count = 0;
}

void replica_crash(struct world *w, struct replica *r, bool dark)
{
    assert(r->state != REPLICA_DOWN);
    if (w->tracing) {
        world_trace(w, r->index + 1U, "down", "%s%s", r->leaving ? "left" : "killed",
                    dark ? ", with its machine" : "");
    }
    r->state = REPLICA_DOWN;
    r->run_id++;
    r->dark = dark;
    service_free(r->service);
    r->service = NULL;
    if (r->meter.allocated != 0) {
        world_fail(w, "memory", "replica %u left %" PRIu64 " bytes behind", r->index + 1,
                   r->meter.allocated);
    }
    drop_backlog(r);
    forwarding_crashed(r);
    disk_crash(w, &r->disk);
    audit_crashed(w, r);
    clock_freeze(&r->clock, w->now_us, /* frozen= */ false);
    if (dark) {
        r->clock.base_us = rng_below(&w->chance, BOOT_CLOCK_US_MAX);
    } else {
        let_peers_dial(w, r);
    }
}

static void on_come_back(struct world *w, const struct event *event)
{
    struct replica *r = w->replicas[event->a];
    if (event->b == r->run_id && replica_is_up(r) && !r->finished) {
        replica_crash(w, r, /* dark= */ false);
    }
    if (!replica_is_up(r) && !r->finished) {
        replica_boot(w, r);
    }
}

void replica_leave(struct world *w, struct replica *r, uint64_t away_us)
{
    if (r->state != REPLICA_UP || r->leaving) {
        return;
    }
    r->leaving = true;
    r->leave_deadline_us = w->now_us + LEAVE_US_MAX;
    world_at(w, r->leave_deadline_us + away_us,
             (struct event){.run = on_come_back, .a = r->index, .b = r->run_id});
    service_hand_over(service_of(r), replica_now_ms(w, r));
    schedule_turn(w, r);
}

/* -------------------------------------------------------------------- pause */

static void on_resume(struct world *w, const struct event *event)
{
    struct replica *r = w->replicas[event->a];
    if (event->b == r->run_id && !r->finished) {
        replica_resume(w, r);
    }
}

void replica_pause(struct world *w, struct replica *r, uint64_t for_us)
{
    if (r->state != REPLICA_UP) {
        return;
    }
    if (w->tracing) {
        world_trace(w, r->index + 1U, "stop", "for %" PRIu64 " ms", for_us / WORLD_MS);
    }
    r->state = REPLICA_PAUSED;
    world_at(w, w->now_us + for_us,
             (struct event){.run = on_resume, .a = r->index, .b = r->run_id});
}

void replica_freeze(struct world *w, struct replica *r, uint64_t for_us)
{
    if (r->state == REPLICA_UP) {
        sometimes_if(r->status.serving, master_frozen);
        clock_freeze(&r->clock, w->now_us, /* frozen= */ true);
        replica_pause(w, r, for_us);
    }
}

bool replica_postpone(struct world *w, struct replica *r, const struct event *event)
{
    (void)w;
    if (r->state != REPLICA_PAUSED) {
        return false;
    }
    if (r->backlog_count == r->backlog_capacity) {
        r->backlog_capacity = r->backlog_capacity == 0 ? 64 : r->backlog_capacity * 2;
        r->backlog = sim_resize(r->backlog, r->backlog_capacity * sizeof *r->backlog);
    }
    r->backlog[r->backlog_count++] = *event;
    return true;
}

/* All events that came meanwhile run now.  The loop may handle them in one turn or in several,
 * so it may read the clock before or after them. */
void replica_resume(struct world *w, struct replica *r)
{
    if (r->state != REPLICA_PAUSED) {
        return;
    }
    if (w->tracing) {
        world_trace(w, r->index + 1U, "go on", "%u events waited", r->backlog_count);
    }
    r->state = REPLICA_UP;
    r->resumed_us = w->now_us;
    if (r->clock.frozen) {
        clock_freeze(&r->clock, w->now_us, /* frozen= */ false);
        service_paused(service_of(r), replica_now_ms(w, r));
    }
    struct event *backlog = r->backlog;
    const uint32_t count = r->backlog_count;
    r->backlog = NULL;
    r->backlog_count = r->backlog_capacity = 0;
    r->turn_due = chance_percent(&w->chance, 50);
    world_at(w, w->now_us, (struct event){.run = on_turn, .a = r->index, .b = r->run_id});
    for (uint32_t i = 0; i < count; i++) { /* Before other events of the same time. */
        backlog[i].run(w, &backlog[i]);
    }
    free(backlog);
}

void replica_resume_with(struct world *w, struct replica *r, const struct event *event)
{
    if (replica_postpone(w, r, event)) {
        memmove(r->backlog + 1, r->backlog, (r->backlog_count - 1) * sizeof *r->backlog);
        r->backlog[0] = *event;
        replica_resume(w, r);
    } else {
        event->run(w, event);
    }
}

/* -------------------------------------------------------------------- all */

/* Installs the newest build, and restarts the process. */
static void on_upgrade(struct world *w, const struct event *event)
{
    struct replica *r = w->replicas[event->a];
    if (replica_is_up(r) && replica_postpone(w, r, event)) {
        return;
    }
    if (!w->healed && replica_is_up(r)) {
        replica_crash(w, r, /* dark= */ false);
        replica_boot_later(w, r, 100 * WORLD_MS);
    }
    r->level = w->healed ? r->level : PAXOS_LEVEL_NEWEST;
}

void replicas_start(struct world *w)
{
    build_level_set(PAXOS_LEVEL_NEWEST);
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        struct replica *r = sim_allocate(sizeof *r);
        *r = (struct replica){.index = i,
                              .dark = true,
                              .timer_us = WORLD_NEVER,
                              .level = PAXOS_LEVEL_NEWEST,
                              .clock = {.base_us = w->plan.clock_base_ms[i] * 1000,
                                        .rate_ppm = w->plan.rate_ppm[i]}};
        w->replicas[i] = r;
        if (i >= w->plan.founders) {
            r->disk = (struct disk){.index = i, .log_base = 1};
            r->finished = true; /* Until an operator adds it. */
            w->absent |= UINT32_C(1) << i;
            continue;
        }
        disk_start(w, &r->disk, i);
        const uint64_t identity = rng_next(&w->chance) | 1;
        replica_init_store(w, r, identity);
        replica_boot_later(w, r, w->plan.start_us[i]);
        if (w->plan.old_level > 0) {
            r->level = w->plan.old_level;
            world_at(w, w->plan.upgrade_us[i], (struct event){.run = on_upgrade, .a = i});
        }
    }
}

void replicas_stop(struct world *w)
{
    meter_charge(NULL);
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        struct replica *r = w->replicas[i];
        drop_backlog(r);
        free(r->backlog);
        service_free(r->service);
        free(r->limits);
        disk_stop(&r->disk);
        free(r);
        w->replicas[i] = NULL;
    }
}

void replicas_remove_files(struct world *w)
{
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        if (w->replicas[i] != NULL) {
            disk_remove_files(&w->replicas[i]->disk);
        }
    }
}

struct replica *replica_master(struct world *w)
{
    struct replica *master = NULL;
    for (uint32_t i = 0; i < w->plan.replicas; i++) {
        struct replica *r = w->replicas[i];
        if (replica_is_up(r) && r->status.serving &&
            (master == NULL || r->status.epoch > master->status.epoch)) {
            master = r;
        }
    }
    return master;
}
