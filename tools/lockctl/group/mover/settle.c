/* SPDX-License-Identifier: Apache-2.0
 *
 * settle.c -- ends the moves that the survey has found under way.
 *
 * Their mover may be dead, and nothing tells.  If it lives, it finds its move thawed or
 * finished.  A move whose other cell is silent or gone stays as it is, unless one cell can end
 * it alone.  Each cell is visited once, so a mover that goes on working doesn't hold this one.
 */
#include "tools/lockctl/group/mover/internal.h"

static void next_outgoing(struct mover *m);
static void next_incoming(struct mover *m);
static void next_announcer(struct mover *m);

void mover_settle(struct mover *m)
{
    m->settle.next = 0;
    next_outgoing(m);
}

/* NULL: all have been visited, and the next walk begins at the first. */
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

/* ---------------------------------------------------------------- outgoing */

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
        if (report->outgoing.phase == GROUP_PENDING) {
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

/* ---------------------------------------------------------------- incoming */

static void drop(struct mover *m, bool even_if_full)
{
    const struct group_order order = {.step = GROUP_DROP,
                                      .ticket = m->settle.migration.ticket,
                                      .drop.even_if_full = even_if_full};
    mover_send(m, m->settle.peer, order, next_incoming);
}

/* This report is newer than the one that showed the parcel, and numbers aren't used again. */
static void on_source_seen(struct mover *m)
{
    const struct group_migration *outgoing = &m->report.outgoing;
    if (m->report.cell != m->settle.migration.peer) {
        mover_retry(m, "another cell answers in place of %.*s", SHOWN(m->asked->cell.name));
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

/* ----------------------------------------------------------- announcements */

static void next_announcer(struct mover *m)
{
    for (const struct group_report *report; (report = next_report(m)) != NULL;) {
        if (report->announced_count > 0) {
            mover_send(m, m->settle.peer, (struct group_order){.step = GROUP_WITHDRAW},
                       next_announcer);
            return;
        }
    }
    mover_decide(m);
}
