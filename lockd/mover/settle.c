/* SPDX-License-Identifier: Apache-2.0
 *
 * settle.c -- completes or cancels the migrations that the mover (the state machine behind `lockctl
 * group`) finds in progress when it reads the cells' state.
 *
 * The mover that started such a migration may be dead, and there is no way to tell.  If it is
 * alive, it finds its migration cancelled or completed, which is harmless.  A migration whose other
 * cell is unavailable is left as it is, unless one cell can end it alone.  Each cell is visited
 * only once per pass, so another mover that keeps starting migrations can't hold this one up.
 *
 * MOVER_FINISH cancels nothing at a source, because each source's own timeouts can tell whether the
 * mover is alive.
 */
#include "lockd/mover/internal.h"

static void next_outgoing(struct mover *m);
static void next_incoming(struct mover *m);
static void next_announcer(struct mover *m);

void mover_settle(struct mover *m)
{
    if (m->goal.kind == MOVER_FINISH && !mover_may_finish(m)) {
        mover_end(m, MOVER_REFUSED, "the newest map doesn't list this cell");
        return;
    }
    m->settle.next = 0;
    next_outgoing(m);
}

/* Advances `settle.peer` to the next cell that has answered, and returns that cell's latest report.
 * Skips cells that were restored from a backup and not yet readmitted.  After the last cell,
 * returns NULL, and the next call starts again at the first. */
static const struct group_report *next_report(struct mover *m)
{
    while (m->settle.next < m->peers_count) {
        m->settle.peer = mover_live_peer(m, m->peers[m->settle.next++].cell.id);
        if (m->settle.peer != NULL) {
            return &m->settle.peer->cell.report;
        }
    }
    m->settle.next = 0;
    return NULL;
}

/* ------------------------------------------------------ outgoing migrations */

static void on_taken(struct mover *m)
{
    const struct group_migration *migration = &m->settle.peer->cell.report.outgoing;
    if (m->report.verdict != GROUP_DONE) {
        next_outgoing(m);
        return;
    }
    mover_send(m, m->settle.peer,
               (struct group_order){.step = GROUP_ACK, .migration = migration->number},
               next_outgoing);
}

static void finish_if_handed_over(struct mover *m)
{
    const struct group_migration *migration = &m->settle.peer->cell.report.outgoing;
    struct peer *to = mover_live_peer(m, migration->peer);
    if (migration->phase != GROUP_COMMITTED || to == NULL) {
        next_outgoing(m);
        return;
    }
    mover_send(m, to, (struct group_order){.step = GROUP_TAKE, .ticket = migration->ticket},
               on_taken);
}

static void next_outgoing(struct mover *m)
{
    for (const struct group_report *report; (report = next_report(m)) != NULL;) {
        if (report->outgoing.phase == GROUP_PENDING && m->goal.kind != MOVER_FINISH) {
            const struct group_order thaw = {.step = GROUP_THAW,
                                             .migration = report->outgoing.number};
            mover_send(m, m->settle.peer, thaw, finish_if_handed_over);
            return;
        }
        if (report->outgoing.phase == GROUP_COMMITTED) {
            finish_if_handed_over(m);
            return;
        }
    }
    next_incoming(m);
}

/* ------------------------------------------------------ incoming migrations */

static void drop(struct mover *m, bool even_if_full)
{
    const struct group_order order = {.step = GROUP_DROP,
                                      .ticket = m->settle.migration.ticket,
                                      .drop.even_if_full = even_if_full};
    mover_send(m, m->settle.peer, order, next_incoming);
}

/* Decides about an incoming migration, now that its source cell has reported its current state.  If
 * the source no longer has a migration with that number, the migration is over for good, because
 * numbers are never reused.  The destination may then discard the received directory, even a
 * complete one. */
static void on_source_seen(struct mover *m)
{
    const struct group_migration *outgoing = &m->report.outgoing;
    if (m->report.cell != m->settle.migration.peer) {
        mover_retry(m, "a different cell answers at the endpoints of %.*s",
                    SHOWN(m->asked->cell.name));
    } else if (outgoing->phase != GROUP_IDLE && outgoing->number == m->settle.migration.number) {
        next_incoming(m);
    } else {
        drop(m, /* even_if_full= */ true);
    }
}

static void next_incoming(struct mover *m)
{
    for (const struct group_report *report; (report = next_report(m)) != NULL;) {
        struct peer *from = mover_live_peer(m, report->incoming.peer);
        m->settle.migration = report->incoming;
        if (report->incoming.phase != GROUP_IDLE && from != NULL) {
            mover_send(m, from, (struct group_order){.step = GROUP_LOOK}, on_source_seen);
            return;
        }
        if (report->incoming.phase == GROUP_PENDING) {
            drop(m, /* even_if_full= */ false);
            return;
        }
    }
    next_announcer(m);
}

/* ----------------------------------------------------- announced migrations */

static void next_announcer(struct mover *m)
{
    for (const struct group_report *report; (report = next_report(m)) != NULL;) {
        if (report->announced_count > 0 && m->goal.kind != MOVER_FINISH) {
            mover_send(m, m->settle.peer, (struct group_order){.step = GROUP_WITHDRAW},
                       next_announcer);
            return;
        }
    }
    mover_decide(m);
}
