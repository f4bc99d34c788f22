/* SPDX-License-Identifier: Apache-2.0
 *
 * migrate.c -- one attempt to move one directory.
 *
 * The directory's writes are paused from FREEZE to TAKE, so nothing here waits or prints.
 * Another mover may carry the same parcel, or thaw it.  So each step goes by the state in the
 * report, not by the verdict alone.
 */
#include "tools/lockctl/group/mover/internal.h"

static void read_next(struct mover *m);

static bool is_our_parcel(const struct mover *m, const struct group_migration *outgoing,
                          enum group_phase phase)
{
    return outgoing->phase == phase && outgoing->number == m->carry.number;
}

static void end_carry(struct mover *m)
{
    m->carry.then(m);
}

/* ------------------------------------------------------------- after GIVE */

static void on_taken(struct mover *m)
{
    if (m->report.verdict != GROUP_DONE) {
        mover_retry_refused(m);
        return;
    }
    const uint64_t pause_ms = m->now_ms - m->carry.frozen_ms;
    if (pause_ms > m->totals.longest_pause_ms) {
        m->totals.longest_pause_ms = pause_ms;
    }
    m->carry.end = CARRY_MOVED;
    mover_send(m, m->carry.from,
               (struct group_order){.step = GROUP_ACK, .number = m->carry.number}, end_carry);
}

/* The old cell has answered GIVE or THAW.  Only the ticket that it has accepted may be taken.
 */
static void take_or_drop(struct mover *m)
{
    const struct group_migration *outgoing = &m->report.outgoing;
    if (is_our_parcel(m, outgoing, GROUP_COMMITTED)) {
        mover_send(m, m->carry.to,
                   (struct group_order){.step = GROUP_TAKE, .ticket = outgoing->ticket},
                   on_taken);
    } else if (is_our_parcel(m, outgoing, GROUP_PENDING)) {
        mover_retry_refused(m);
    } else if (m->carry.ticket.number != 0) {
        const struct group_order drop = {
            .step = GROUP_DROP, .ticket = m->carry.ticket, .amount = 1};
        mover_send(m, m->carry.to, drop, end_carry);
    } else {
        end_carry(m);
    }
}

/* ------------------------------------------------------------ before GIVE */

static void thaw(struct mover *m)
{
    m->carry.verdict = m->report.verdict;
    m->carry.end = m->report.verdict == GROUP_OUTDATED && m->order.step != GROUP_EXPECT
                       ? CARRY_THAWED
                       : CARRY_REFUSED;
    m->carry.took_ms = m->now_ms - m->carry.frozen_ms;
    if (m->asked == m->carry.from && !is_our_parcel(m, &m->report.outgoing, GROUP_PENDING)) {
        m->carry.end = CARRY_THAWED;
        take_or_drop(m);
    } else {
        const struct group_order order = {.step = GROUP_THAW, .number = m->carry.number};
        mover_send(m, m->carry.from, order, take_or_drop);
    }
}

static void on_given(struct mover *m)
{
    (is_our_parcel(m, &m->report.outgoing, GROUP_COMMITTED) ? take_or_drop : thaw)(m);
}

static void on_full(struct mover *m)
{
    if (m->report.verdict != GROUP_DONE) {
        thaw(m);
        return;
    }
    const struct group_order give = {.step = GROUP_GIVE,
                                     .peer = m->carry.to->cell.id,
                                     .number = m->carry.number,
                                     .ticket = m->carry.ticket};
    mover_send(m, m->carry.from, give, on_given);
}

static void on_piece_stored(struct mover *m)
{
    m->carry.piece++;
    (m->report.verdict == GROUP_DONE ? read_next : thaw)(m);
}

static void on_piece_read(struct mover *m)
{
    if (m->report.verdict != GROUP_DONE) {
        thaw(m);
        return;
    }
    /* Nothing overwrites the data before the answer. */
    const struct group_order piece = {.step = GROUP_PIECE,
                                      .ticket = m->carry.ticket,
                                      .amount = m->carry.piece,
                                      .data = m->report.data};
    mover_send(m, m->carry.to, piece, on_piece_stored);
}

static void read_next(struct mover *m)
{
    if (m->carry.piece == m->carry.pieces) {
        const struct group_order full = {.step = GROUP_FULL, .ticket = m->carry.ticket};
        mover_send(m, m->carry.to, full, on_full);
    } else {
        const struct group_order read = {
            .step = GROUP_READ, .number = m->carry.number, .amount = m->carry.piece};
        mover_send(m, m->carry.from, read, on_piece_read);
    }
}

static void on_expected(struct mover *m)
{
    const struct group_migration *incoming = &m->report.incoming;
    if (incoming->phase == GROUP_IDLE || incoming->peer != m->carry.from->cell.id ||
        incoming->number != m->carry.number) {
        thaw(m);
        return;
    }
    m->carry.ticket = incoming->ticket;
    read_next(m);
}

static void on_frozen(struct mover *m)
{
    const struct group_migration *outgoing = &m->report.outgoing;
    if (outgoing->phase != GROUP_PENDING || outgoing->peer != m->carry.to->cell.id ||
        !bytes_equal(outgoing->name, m->carry.name)) {
        m->carry.end = CARRY_REFUSED;
        m->carry.verdict = m->report.verdict == GROUP_DONE ? GROUP_BUSY : m->report.verdict;
        end_carry(m);
        return;
    }
    m->carry.number = outgoing->number;
    m->carry.pieces = outgoing->pieces;
    const struct group_order expect = {.step = GROUP_EXPECT,
                                       .name = m->carry.name,
                                       .peer = m->carry.from->cell.id,
                                       .number = outgoing->number,
                                       .amount = m->report.epoch,
                                       .ticket.secret = m->random};
    mover_send(m, m->carry.to, expect, on_expected);
}

void mover_carry(struct mover *m, const struct copy *copy, mover_step *then)
{
    memset(&m->carry, 0, sizeof m->carry);
    m->carry.from = copy->at;
    m->carry.to = copy->to;
    m->carry.name = copy->name;
    m->carry.frozen_ms = m->now_ms;
    m->carry.then = then;
    const struct group_order freeze = {.step = GROUP_FREEZE,
                                       .name = copy->name,
                                       .peer = copy->to->cell.id,
                                       .amount = m->goal.freeze_ms};
    mover_send(m, copy->at, freeze, on_frozen);
}
