/* SPDX-License-Identifier: Apache-2.0
 *
 * service.c -- the turn: takes events in, returns one batch of output.
 *
 * A turn first proposes the queued commands, so that they leave with its own output.  Then it
 * takes one output from paxos and applies some chosen entries.  It answers reads last, because
 * their replies borrow from the state.  The output of paxos is borrowed until paxos_advance().
 * Work that results from it is left for the next turn, which `more` requests.
 */
#include "lockd/core/access/credentials.h"
#include "lockd/core/access/first_admin.h"
#include "lockd/core/apply.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/base/resumption.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/commands/backlog.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/commands/due.h"
#include "lockd/core/extensions.h"
#include "lockd/core/replica/members.h"
#include "lockd/core/replica/orphan.h"
#include "lockd/core/replica/pace.h"
#include "lockd/core/replica/snapshots.h"
#include "lockd/core/replica/tables.h"
#include "lockd/core/reports/overview.h"
#include "lockd/core/requests/read_levels.h"
#include "lockd/core/requests/reads.h"
#include "lockd/core/sessions/locks.h"
#include "lockd/core/sessions/ownership.h"
#include "lockd/core/sessions/sessions.h"
#include "lockd/core/sessions/waiting.h"
#include "lockd/core/shutdown.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* --------------------------------------------------------------- mastership */

/* How far the newest commands that all members support are behind those of this build. */
static uint8_t versions_back(uint32_t level)
{
    const unsigned version = level >= PAXOS_LEVEL_STEPS ? LEASE_VERSION_STEPS
                             : level >= PAXOS_LEVEL_ACL_COPIES ? LEASE_VERSION_PROMPT_RELEASE
                             : level >= PAXOS_LEVEL_EPHEMERAL ? LEASE_VERSION_EPHEMERAL
                             : level >= PAXOS_LEVEL_TRANSACTIONS ? LEASE_VERSION_TRANSACTIONS
                             : level >= PAXOS_LEVEL_PRINCIPALS ? LEASE_VERSION_PRINCIPALS
                             : level >= PAXOS_LEVEL_SHARED_OLD_CONTENT
                                 ? LEASE_VERSION_SHARED_OLD_CONTENT
                                 : LEASE_VERSION_MIN;
    return (uint8_t)(LEASE_COMMAND_VERSION - version);
}

/* At most one mastership ends between two calls.  To win another one, a replica must first
 * store votes, which only a turn hands out. */
void service_update_mastership(struct service *s)
{
    struct paxos_status status;
    paxos_status(s->paxos, s->now_ms, &status);
    s->master = status.master == s->config.paxos.self ? 0 : status.master;
    s->stateless = status.stateless;
    s->cell_shortages = members_shortages(s, &status);
    s->versions_back = versions_back(status.members->level);
    s->level = status.members->level;
    s->cell_id = status.cell;

    const uint64_t epoch = status.serving ? status.epoch : 0;
    const uint64_t old_epoch = s->epoch;
    s->epoch = epoch;
    extensions_stepped(s);
    if (epoch == old_epoch) {
        return;
    }
    if (old_epoch != 0) {
        s->was_master = true;
        extensions_losing(s);
        backlog_lost(s);
        commands_lost(s);
        read_queue_lost(s);
        sessions_lost(s);
        watchers_lost(s);
        caches_lost(s);
        members_lost(s);
        extensions_lost(s);
    }
    if (epoch != 0) {
        ownership_begin(s);
        sessions_begin(s);
        watches_begin(s);
        caches_begin(s);
        extensions_begin(s);
    }
}

/* ------------------------------------------------------------------- events */

enum paxos_drop service_step(struct service *s, const struct paxos_event *event)
{
    service_set_time(s, event->now_ms);
    const enum paxos_drop why = paxos_step(s->paxos, event);
    service_update_mastership(s);
    orphan_step(s, event);
    return why;
}

enum paxos_drop service_receive(struct service *s, uint64_t now_ms,
                                const struct paxos_message *message)
{
    service_set_time(s, now_ms);
    if (message->type == PAXOS_MSG_PART && !snapshots_accepted(s)) {
        return PAXOS_DROP_NO_ROOM;
    }
    return service_step(
        s, &(struct paxos_event){.type = PAXOS_RECEIVE, .now_ms = now_ms, .message = message});
}

void service_durable(struct service *s, uint64_t now_ms, uint64_t ticket)
{
    service_step(
        s, &(struct paxos_event){.type = PAXOS_DURABLE, .now_ms = now_ms, .ticket = ticket});
}

void service_log_read(struct service *s, uint64_t now_ms, const struct paxos_log_read *answer)
{
    service_step(s, &(struct paxos_event){
                        .type = PAXOS_LOG_READ, .now_ms = now_ms, .log_read = *answer});
}

void service_peer_gone(struct service *s, uint64_t now_ms, paxos_id peer)
{
    service_step(
        s, &(struct paxos_event){.type = PAXOS_PEER_GONE, .now_ms = now_ms, .peer = peer});
}

void service_set_shortages(struct service *s, unsigned shortages)
{
    s->shortages = shortages;
    paxos_set_shortages(s->paxos, shortages);
    service_update_mastership(s);
}

void service_set_free(struct service *s, enum paxos_shortage of, uint64_t free_bytes)
{
    *(of == PAXOS_MEMORY_LOW ? &s->free_memory : &s->free_disk) = max_of(free_bytes, 1);
}

/* ------------------------------------------------------ disconnected clients */

static void forget_replies(struct service *s)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < s->replies_count; i++) {
        if (!has_disconnected(s, s->replies[i].client)) {
            s->replies[kept++] = s->replies[i];
        }
    }
    s->replies_count = kept;
}

/* Walks once over all waiting requests, for all clients that disconnected since the last
 * walk. */
static void forget_all(struct service *s)
{
    if (s->forgotten_count == 0) {
        return;
    }
    commands_forget(s);
    backlog_forget(s);
    read_queue_forget(s);
    keepalives_forget(s);
    levels_forget(s);
    intents_forget(s);
    members_forget(s);
    backups_forget(s);
    overviews_forget(s);
    refusals_forget(s);
    for (uint32_t i = 0; i < s->forgotten_count; i++) {
        caches_forget(s, s->forgotten[i]);
        resumption_forget(s, s->forgotten[i]);
        waiting_forget(s, s->forgotten[i]);
        watches_forget(s, s->forgotten[i]);
    }
    extensions_forget(s);
    if (!s->turned) { /* Otherwise the caller borrows the output. */
        forget_replies(s);
        events_forget(s);
    }
    s->forgotten_count = 0;
}

void service_heard(struct service *s, uint64_t heard_ms)
{
    assert(s->heard_ms == UINT64_MAX || heard_ms >= s->heard_ms);
    s->heard_ms = heard_ms;
}

void service_paused(struct service *s, uint64_t now_ms)
{
    service_set_time(s, now_ms);
    s->paused_ms = now_ms;
    extensions_paused(s);
}

void service_slow(struct service *s, uint64_t client, bool slow)
{
    if (!extensions_set_slow(s, client, slow)) {
        watches_set_slow(s, client, slow);
    }
}

void hook_keep_principals(struct service *s)
{
    reads_keep_principals(s);
    levels_keep_principals(s);
    watches_keep_principals(s);
    extensions_keep_principals(s);
}

bool service_has_lease(const struct service *s, uint64_t now_ms)
{
    return levels_have_lease(s, now_ms);
}

void service_disconnected(struct service *s, uint64_t client)
{
    if (has_disconnected(s, client)) {
        return;
    }
    if (s->forgotten_count == FORGOTTEN_MAX) {
        forget_all(s);
    }
    uint32_t at = s->forgotten_count;
    for (; at > 0 && s->forgotten[at - 1] > client; at--) {
        s->forgotten[at] = s->forgotten[at - 1];
    }
    s->forgotten[at] = client;
    s->forgotten_count++;
}

/* ------------------------------------------------------------------- status */

const struct lease_state *service_state(const struct service *s)
{
    return s->state;
}

const struct paxos *service_paxos(const struct service *s)
{
    return s->paxos;
}

void service_check(const struct service *s)
{
    if (s->paxos != NULL) {
        paxos_check(s->paxos);
    }
    lease_check(s->state);
    commands_check(s);
    backlog_check(s);
    read_queue_check(s);
    levels_check(s);
    sessions_check(s);
    due_check(s);
    waiting_check(s);
    watchers_check(s);
    caches_check(s);
}

/* --------------------------------------------------------------------- turn */

static void tick(struct service *s)
{
    if (s->now_ms >= s->paxos_wake_ms) {
        service_step(s, &(struct paxos_event){.type = PAXOS_TICK, .now_ms = s->now_ms});
    }
}

static void answer_status(struct service *s)
{
    if (!s->status_asked) {
        return;
    }
    s->status_asked = false;
    service_status(s, s->now_ms, &s->status);
    for (uint32_t i = 0; i < s->replies_count; i++) {
        struct service_reply *reply = &s->replies[i];
        if (reply->op == OP_CELL_STATUS) {
            reply->epoch = s->status.position.epoch;
            reply->revision = s->status.position.revision;
            reply->slot = s->status.position.slot;
            reply->position = s->status.position.position;
            reply->status = &s->status;
        }
    }
}

/* All that the turn must store, as one transaction; NULL: nothing. */
static const struct store_batch *fill_batch(struct service *s, const struct paxos_ready *ready)
{
    const bool is_last = is_handed_over(s) && !s->final_set;
    const struct store_set *set =
        tables_due(s, is_last) ? tables_take_set(s, tail_trim(s, ready->trim)) : NULL;
    if (is_handed_over(s) && tables_current(s)) {
        s->final_set = true;
    }
    /* A checkpoint comes about once a second while there are changes, and needs a sync anyway. */
    const struct paxos_peers *peers =
        paxos_take_peers(s->paxos, /* at_once= */ set != NULL || is_handed_over(s));
    if (ready->ticket == 0 && ready->hard == NULL && ready->written_count == 0 && set == NULL &&
        peers == NULL) {
        return NULL;
    }
    /* A checkpoint may have advanced the stored chosen mark past the one in paxos. */
    const paxos_slot stored = set != NULL ? set->applied_slot : s->batch.chosen_mark;
    s->batch = (struct store_batch){
        .ticket = ready->ticket,
        .hard = ready->hard,
        .entries = ready->written,
        .entries_count = ready->written_count,
        .chosen_mark = ready->chosen_mark > stored ? ready->chosen_mark : stored,
        .peers = peers,
        .part = ready->part,
        .set = set,
    };
    return &s->batch;
}

/* The members, if they changed since the last output; else NULL. */
static const struct paxos_members *new_members(struct service *s, enum paxos_end end)
{
    struct paxos_status status;
    paxos_status(s->paxos, s->now_ms, &status);
    members_changed(s, &status, end);
    if (status.members->number == s->members_number) {
        return NULL;
    }
    s->members_number = status.members->number;
    return status.members;
}

static uint64_t wake_at(const struct service *s)
{
    uint64_t at_ms = s->paxos_wake_ms;
    at_ms = min_of(at_ms, tables_wake_ms(s));
    at_ms = min_of(at_ms, shutdown_wake_ms(s));
    at_ms = min_of(at_ms, commands_wake_ms(s));
    at_ms = min_of(at_ms, backlog_wake_ms(s));
    at_ms = min_of(at_ms, due_wake_ms(s));
    at_ms = min_of(at_ms, events_wake_ms(s));
    at_ms = min_of(at_ms, caches_wake_ms(s));
    at_ms = min_of(at_ms, levels_wake_ms(s));
    at_ms = min_of(at_ms, extensions_wake_ms(s));
    /* An earlier time than now would make the next turn count as late. */
    return at_ms > s->now_ms ? at_ms : s->now_ms;
}

/* How much later than requested this turn comes. */
static uint64_t late_ms(const struct service *s)
{
    return s->wake_at_ms != 0 && s->now_ms > s->wake_at_ms ? s->now_ms - s->wake_at_ms : 0;
}

/* The keeper's earlier commands are proposed first, before later ones of the same sessions.
 * The keeper is asked again only after that.  This is the last step of a turn that checks
 * commands against client caches, so invalidations precede all reads that the turn answers. */
static void propose(struct service *s, uint64_t wall_ms)
{
    if (s->awaits_lists) {
        first_admin_propose(s, wall_ms);
    }
    due_add_away(s, late_ms(s));
    extensions_propose(s);
    cache_release(s);
    backlog_release(s);
    due_propose(s, wall_ms);
    commands_propose(s, wall_ms);
    due_ask_keeper(s);
    due_propose(s, wall_ms);
    caches_notify(s);
}

/* Continues with what an ended mastership or connection has left.  True: there is more. */
static bool continue_ended(struct service *s)
{
    const bool refusals_left = refusals_continue(s);
    const bool waiters_left = waiting_continue(s);
    return keeper_free_ended(s->keeper) || refusals_left || waiters_left;
}

const struct service_output *service_turn(struct service *s, uint64_t now_ms, uint64_t wall_ms)
{
    service_set_time(s, now_ms);
    s->wall_ms = wall_ms;
    s->turn++;
    forget_all(s);
    tick(s);
    members_continue(s);
    propose(s, wall_ms);
    shutdown_continue(s);

    const struct paxos_ready *ready = paxos_ready(s->paxos);
    s->paxos_wake_ms = ready->wake_at_ms;
    pace_apply(s, ready, entry_apply);
    pieces_for_peers(s, ready);
    const struct paxos_members *members = new_members(s, ready->end);
    commands_give_up(s);
    const bool keepalives_left = !keepalives_answer(s, ready->confirmed);
    const bool ended_left = continue_ended(s);
    const uint64_t round = watches_answer(s, pace_confirmed(s));
    bool reads_left = !reads_answer(s, round) || round < pace_confirmed(s);
    reads_left |= !levels_answer(s, round);
    reads_left |= !extensions_answer_reads(s);
    answer_status(s);
    const bool overviews_left = !overviews_answer(s);
    locks_report_delays(s);
    events_notify(s);

    /* Chosen slots make room in the window for queued commands. */
    const bool room = ready->chosen_count > 0 && s->epoch != 0 &&
                      commands_unproposed(s) + backlog_count(s) > 0;
    s->output = (struct service_output){
        .at_once = ready->at_once,
        .released = ready->released,
        .at_once_count = ready->at_once_count,
        .released_count = ready->released_count,
        .store = fill_batch(s, ready),
        .reads = ready->reads,
        .reads_count = ready->reads_count,
        .members = members,
        .end = ready->end,
        .replies = s->replies,
        .replies_count = s->replies_count,
        .held = s->held,
        .held_count = s->held_count,
        .notes = ready->notes,
        .notes_count = ready->notes_count,
        .group = s->group_name,
        .more = reads_left || overviews_left || room || events_left(s) || caches_ready(s),
    };
    s->output.more |= keepalives_left || ended_left || pace_wants_turn(s);
    s->output.parts = snapshots_wanted(s, &s->output.parts_count);
    s->output.events = events_of_turn(s, &s->output.events_count);
    s->output.ownership = ownership_of_turn(s, &s->output.ownership_count);
    s->output.revoked = credentials_revoked(s, &s->output.revoked_count);
    extensions_fill_output(s, ready, &s->output);
    s->wake_at_ms = wake_at(s);
    s->output.wake_at_ms = s->wake_at_ms;
    s->turned = true;
    return &s->output;
}

void service_advance(struct service *s)
{
    assert(s->turned);
    s->turned = false;
    replies_recycle(s);
    ownership_recycle(s);
    credentials_recycle(s);
    reads_recycle(s);
    locks_recycle(s);
    events_recycle(s);
    waiting_recycle(s);
    caches_recycle(s);
    snapshots_recycle(s);
    extensions_recycle(s);
    paxos_advance(s->paxos);
    if (s->check_slot != 0) {
        paxos_checked(s->paxos, s->check_slot, s->check_digest);
        s->check_slot = 0;
    }
    service_update_mastership(s);
}
