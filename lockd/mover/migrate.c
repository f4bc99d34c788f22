/* SPDX-License-Identifier: Apache-2.0
 *
 * migrate.c -- one attempt to migrate one directory between two cells: pause its writes and
 * serialise it at the source (FREEZE), copy the bytes piece by piece, commit (GIVE), and activate
 * it at the destination (TAKE).  lease/group/migration.c executes these requests ("orders") in the
 * cells.
 *
 * Writes to the directory are paused from FREEZE to TAKE, so nothing here sleeps or prints.  A
 * second mover (another `lockctl group`) may advance or cancel the same migration concurrently.  So
 * each step looks at the state in the cell's report, not only at the verdict on its own order.
 */
#include "lockd/mover/internal.h"

#include "paxos/base/min_max.h"

static void read_next(struct mover *m);

static bool is_our_migration(const struct mover *m, const struct group_migration *outgoing,
                             enum group_phase phase)
{
    return outgoing->phase == phase && outgoing->number == m->migration.number;
}

static void end_attempt(struct mover *m)
{
    m->migration.then(m);
}

/* -------------------------------------------- after the commit point (GIVE) */

static void count_done(struct mover *m)
{
    const uint64_t pause_ms = m->now_ms - m->migration.frozen_ms;
    if (pause_ms > m->totals.longest_pause_ms) {
        m->totals.longest_pause_ms = pause_ms;
    }
    m->migration.result = MIGRATION_DONE;
}

static void on_taken(struct mover *m)
{
    if (m->report.verdict != GROUP_DONE) {
        mover_retry_refused(m);
        return;
    }
    count_done(m);
    mover_send(m, m->migration.from,
               (struct group_order){.step = GROUP_ACK, .migration = m->migration.number},
               end_attempt);
}

/* Continues after the source cell has answered a request to commit or to cancel the migration.  If
 * the source has handed the directory over, tells the destination to start serving it.  That
 * request uses the transfer id (`ticket`) from the source's answer, because another mover may have
 * committed the migration under a different id.  If the migration was cancelled, tells the
 * destination to discard what it has received. */
static void take_or_drop(struct mover *m)
{
    const struct group_migration *outgoing = &m->report.outgoing;
    if (is_our_migration(m, outgoing, GROUP_COMMITTED)) {
        mover_send(m, m->migration.to,
                   (struct group_order){.step = GROUP_TAKE, .ticket = outgoing->ticket}, on_taken);
    } else if (is_our_migration(m, outgoing, GROUP_PENDING)) {
        mover_retry_refused(m);
    } else if (m->migration.ticket.number != 0) {
        const struct group_order drop = {
            .step = GROUP_DROP, .ticket = m->migration.ticket, .drop.even_if_full = true};
        mover_send(m, m->migration.to, drop, end_attempt);
    } else {
        end_attempt(m);
    }
}

/* ------------------------------------------- before the commit point (GIVE) */

static void thaw(struct mover *m)
{
    m->migration.verdict = m->report.verdict;
    m->migration.result = m->report.verdict == GROUP_OUTDATED && m->order.step != GROUP_EXPECT
                              ? MIGRATION_THAWED
                              : MIGRATION_REFUSED;
    m->migration.took_ms = m->now_ms - m->migration.frozen_ms;
    if (m->asked == m->migration.from && !is_our_migration(m, &m->report.outgoing, GROUP_PENDING)) {
        m->migration.result = MIGRATION_THAWED;
        take_or_drop(m);
    } else {
        const struct group_order order = {.step = GROUP_THAW, .migration = m->migration.number};
        mover_send(m, m->migration.from, order, take_or_drop);
    }
}

static void on_source_probed(struct mover *m)
{
    if (m->report.verdict == GROUP_MISSING) {
        count_done(m);
        take_or_drop(m);
    } else {
        thaw(m);
    }
}

static void on_handed_over(struct mover *m)
{
    if (is_our_migration(m, &m->report.outgoing, GROUP_COMMITTED)) {
        take_or_drop(m);
    } else if (is_our_migration(m, &m->report.outgoing, GROUP_PENDING)) {
        thaw(m);
    } else {
        /* The migration was cancelled, or a master has completed it while the answer was late. */
        const struct group_order probe = {
            .step = GROUP_PROBE, .name = m->migration.name, .large = m->migration.large};
        mover_send(m, m->migration.from, probe, on_source_probed);
    }
}

static void on_full(struct mover *m)
{
    if (m->report.verdict != GROUP_DONE) {
        thaw(m);
        return;
    }
    const struct group_order give = {.step = GROUP_GIVE,
                                     .peer = m->migration.to->cell.id,
                                     .migration = m->migration.number,
                                     .ticket = m->migration.ticket};
    mover_send(m, m->migration.from, give, on_handed_over);
}

static void on_piece_stored(struct mover *m)
{
    m->migration.piece++;
    /* A new master of the source allows a large directory its whole pause again. */
    if (m->migration.large && m->now_ms - m->migration.frozen_ms >= m->goal.freeze_ms) {
        m->report.verdict = GROUP_OUTDATED;
    }
    (m->report.verdict == GROUP_DONE ? read_next : thaw)(m);
}

static void on_piece_read(struct mover *m)
{
    if (m->report.verdict != GROUP_DONE) {
        thaw(m);
        return;
    }
    /* The piece's bytes needn't be copied: `m->report` keeps them until this request is
     * answered. */
    const struct group_order piece = {.step = GROUP_PIECE,
                                      .ticket = m->migration.ticket,
                                      .large = m->migration.large,
                                      .piece.index = m->migration.piece,
                                      .piece.data = m->report.piece};
    mover_send(m, m->migration.to, piece, on_piece_stored);
}

static void read_next(struct mover *m)
{
    if (m->migration.piece == m->migration.pieces) {
        const struct group_order full = {
            .step = GROUP_FULL, .ticket = m->migration.ticket, .large = m->migration.large};
        mover_send(m, m->migration.to, full, on_full);
    } else {
        const struct group_order read = {
            .step = GROUP_READ, .migration = m->migration.number, .read.index = m->migration.piece};
        mover_send(m, m->migration.from, read, on_piece_read);
    }
}

static void on_expected(struct mover *m)
{
    const struct group_migration *incoming = &m->report.incoming;
    if (incoming->phase == GROUP_IDLE || incoming->peer != m->migration.from->cell.id ||
        incoming->number != m->migration.number) {
        thaw(m);
        return;
    }
    m->migration.ticket = incoming->ticket;
    read_next(m);
}

static void on_frozen(struct mover *m)
{
    const struct group_migration *outgoing = &m->report.outgoing;
    if (outgoing->phase != GROUP_PENDING || outgoing->peer != m->migration.to->cell.id ||
        !bytes_equal(outgoing->name, m->migration.name)) {
        m->migration.result = MIGRATION_REFUSED;
        m->migration.verdict = m->report.verdict == GROUP_DONE ? GROUP_BUSY : m->report.verdict;
        end_attempt(m);
        return;
    }
    m->migration.number = outgoing->number;
    m->migration.pieces = outgoing->pieces;
    const struct group_order expect = {.step = GROUP_EXPECT,
                                       .name = m->migration.name,
                                       .peer = m->migration.from->cell.id,
                                       .migration = outgoing->number,
                                       .expect.epoch = m->report.epoch,
                                       .ticket.secret = m->random};
    mover_send(m, m->migration.to, expect, on_expected);
}

void mover_migrate(struct mover *m, const struct copy *copy, bool large, mover_step *then)
{
    memset(&m->migration, 0, sizeof m->migration);
    m->migration.from = copy->at;
    m->migration.to = copy->to;
    m->migration.name = copy->name;
    m->migration.frozen_ms = m->now_ms;
    m->migration.large = large;
    m->migration.then = then;
    const uint64_t pause_ms =
        large ? m->goal.freeze_ms : min_of(m->goal.freeze_ms, GROUP_FREEZE_MS_MAX);
    const struct group_order freeze = {.step = GROUP_FREEZE,
                                       .name = copy->name,
                                       .peer = copy->to->cell.id,
                                       .large = large,
                                       .freeze.duration_ms = pause_ms};
    mover_send(m, copy->at, freeze, on_frozen);
}
