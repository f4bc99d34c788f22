/* SPDX-License-Identifier: Apache-2.0
 *
 * timeouts.c -- cancels the uncommitted migrations of a mover that has stopped.
 *
 * The mover may die at any time.  So after a timeout the master itself resumes the writes that a
 * migration has paused (it "thaws" the "frozen" directory), and withdraws the announcements of
 * planned migrations.  A withdrawal thaws too, so a directory doesn't stay frozen for the whole
 * pause that the operator has allowed.  Both actions are safe at any time, so neither depends on an
 * accurate clock.
 */
#include "lockd/core/group/group.h"

#include "lockd/core/cache/caches.h"

#include "paxos/base/pure.h"

enum {
    /* If a newly elected master finds writes paused for a migration, it resumes them after at most
     * this long, because the writers have already had to wait for the election. */
    INHERITED_FREEZE_MS = 200,
    /* Each step of a large migration may stall a cell, and with it the mover.  So the mover may be
     * silent for this much longer for each piece of the payload, which is 1 s for 50 MiB. */
    SILENCE_MS_PER_PIECE = 5,
    DEFERRED_MS = 500, /* How often the master reconsiders an expiry in a frozen directory. */
};

/* The master's timeouts for migrations.  They are reset whenever this replica becomes master. */
struct orders {
    /* The number of the migration that has paused ("frozen") writes to its directory; 0 if none
     * has. */
    uint64_t frozen;
    /* When to cancel the migration whose number is in `frozen`.  UINT64_MAX if there is no such
     * migration, or if its cancellation has already been proposed. */
    uint64_t thaw_at_ms;
    /* When to withdraw the migration announcements; UINT64_MAX if there are none. */
    uint64_t withdraw_at_ms;
    /* The cell's count of migrations and map changes, as of the previous LEASE_CMD_GROUP.  If a
     * GROUP_TAKE command raises the count, a directory has arrived, and caches_names_arrived() must
     * be called. */
    uint64_t relocations;
    uint8_t due[GROUP_MESSAGE_MAX - GROUP_PIECE_MAX];
};

/* Returns true for the steps that a mover sends to the source of an announced migration.  Others
 * may come from clients, from monitoring, or from a mover that does something else. */
static bool shows_mover(enum group_step step)
{
    return step == GROUP_ANNOUNCE || step == GROUP_WITHDRAW || step == GROUP_PROBE ||
           step == GROUP_FREEZE || step == GROUP_READ || step == GROUP_GIVE || step == GROUP_ACK ||
           step == GROUP_THAW;
}

static bool is_large(const struct lease_group_pending *pending)
{
    return pending->frozen_pieces > GROUP_MIGRATION_BYTES_MAX / GROUP_PIECE_MAX;
}

static void postpone_withdrawal(struct service *s)
{
    const struct lease_group_pending pending = lease_group_pending(s->state);
    const uint64_t more_ms =
        is_large(&pending) ? (uint64_t)pending.frozen_pieces * SILENCE_MS_PER_PIECE : 0;
    s->orders->withdraw_at_ms =
        pending.announced ? s->now_ms + GROUP_ANNOUNCE_MS + more_ms : UINT64_MAX;
}

static void update_thaw_timeout(struct service *s, uint32_t freeze_ms_max)
{
    struct orders *o = s->orders;
    const struct lease_group_pending pending = lease_group_pending(s->state);
    if (pending.frozen == o->frozen) {
        return;
    }
    const uint32_t freeze_ms =
        pending.freeze_ms < freeze_ms_max ? pending.freeze_ms : freeze_ms_max;
    o->frozen = pending.frozen;
    o->thaw_at_ms = pending.frozen == 0 ? UINT64_MAX : s->now_ms + freeze_ms;
}

void orders_begin(struct service *s)
{
    *s->orders = (struct orders){.thaw_at_ms = UINT64_MAX, .withdraw_at_ms = UINT64_MAX};
    if (s->in_group) {
        s->orders->relocations = lease_group_migrations(s->state).count;
        /* Freezing a large directory may itself have caused the election, and would again. */
        const struct lease_group_pending pending = lease_group_pending(s->state);
        update_thaw_timeout(s, is_large(&pending) ? UINT32_MAX : INHERITED_FREEZE_MS);
        postpone_withdrawal(s);
    }
}

void orders_applied(struct service *s, const struct lease_command *command)
{
    /* Writes to a directory are paused while it migrates, and a timeout limits that pause.  Update
     * the timeout after every command, because any command that does change the directory cancels
     * the migration. */
    update_thaw_timeout(s, /* freeze_ms_max= */ UINT32_MAX);
    if (command->type != LEASE_CMD_GROUP) {
        return;
    }
    const enum group_step step = group_order_step(command->order);
    if (shows_mover(step)) {
        postpone_withdrawal(s);
    }
    const uint64_t relocations = lease_group_migrations(s->state).count;
    if (step == GROUP_OPEN || (step == GROUP_TAKE && relocations != s->orders->relocations)) {
        caches_names_arrived(s);
    }
    s->orders->relocations = relocations;
}

void orders_requested(struct service *s, enum group_step step)
{
    if (s->in_group && shows_mover(step)) {
        postpone_withdrawal(s);
    }
}

void orders_add_away(struct service *s, uint64_t away_ms)
{
    if (s->orders->withdraw_at_ms != UINT64_MAX) {
        s->orders->withdraw_at_ms += away_ms;
    }
}

uint64_t orders_wake_ms(const struct service *s)
{
    const struct orders *o = s->orders;
    return o->thaw_at_ms < o->withdraw_at_ms ? o->thaw_at_ms : o->withdraw_at_ms;
}

bool orders_due(struct service *s, struct lease_command *ret_command)
{
    struct orders *o = s->orders;
    struct group_order order = {.cell = s->cell_id};
    if (s->now_ms >= o->thaw_at_ms) {
        order.step = GROUP_THAW;
        order.migration = o->frozen;
        o->thaw_at_ms = UINT64_MAX;
    } else if (s->now_ms >= o->withdraw_at_ms) {
        order.step = GROUP_WITHDRAW;
        o->withdraw_at_ms = UINT64_MAX;
    } else {
        return false;
    }
    struct writer w = writer_over(o->due, sizeof o->due);
    group_order_encode(&order, &w);
    assert(!w.failed);
    *ret_command = (struct lease_command){
        .type = LEASE_CMD_GROUP,
        .order = bytes_of(w.data, w.size),
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY,
        .group.cell = s->cell_id,
    };
    return true;
}

/* A busy directory would otherwise never stay unchanged for long enough.  Sessions, lock-delays and
 * files may always end late. */
bool orders_defer(struct service *s, const struct lease_command *command)
{
    const struct lease_group_pending pending = lease_group_pending(s->state);
    if (pending.frozen == 0 || pending.freeze_ms <= GROUP_FREEZE_MS_DEFAULT ||
        !lease_group_would_cancel(s->state, command)) {
        return false;
    }
    keeper_defer(s->keeper, command, s->now_ms + DEFERRED_MS);
    return true;
}

/* ------------------------------------------------- creation and destruction */

void orders_init(struct service *s)
{
    s->orders = module_new(s, sizeof *s->orders);
    orders_begin(s);
}

void orders_free(struct service *s)
{
    module_free(s, s->orders, sizeof *s->orders);
}
