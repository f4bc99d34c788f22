/* SPDX-License-Identifier: Apache-2.0
 *
 * lost.c -- what a map change must do if it gives up or replaces cells, which can't be asked for
 * anything: wait until their leases have expired, and exceed their counters and epochs.
 * docs/internals/recovery.md has the rules.
 *
 * A lost cell that starts again serves only after another cell has confirmed it, and that voids the
 * other cell's mark.  So if all marks last for a minute, no lost cell has granted a lease in it.
 * Release 0.4.0 has neither questions nor marks, so the mover also watches the lost cells itself.
 *
 * The clock is all that this history shares with a lost one.  So counters stay under a line that
 * rises with the clock, and a recovery raises them to the line.
 */
#include "lockd/mover/internal.h"

#include "lease/api/group_backup.h"
#include "paxos/base/min_max.h"

#include <inttypes.h>

enum {
    NOTE_MS = 10000,
    WATCH_MS = 500,
    LINE_MARGIN_MS = 10, /* Covers the writes during a wait for the line. */
    LINE_SILENT_MS = 2000,
};

static const struct peer *first_lost(const struct mover *m)
{
    for (const struct peer *peer = m->peers; peer < m->peers + m->peers_count; peer++) {
        if (peer->lost) {
            return peer;
        }
    }
    return NULL;
}

static uint64_t wall_ms(const struct mover *m)
{
    return m->goal.wall_ms + (m->now_ms - m->start_ms);
}

bool mover_recovers(const struct mover *m)
{
    return first_lost(m) != NULL;
}

/* -------------------------------------------------------------------- marks */

/* Lists the cells of both known maps that take no part in the change, for GROUP_MARK. */
static struct bytes list_lost(struct mover *m)
{
    const struct group_map *sealed = mover_map_sealed(m);
    struct writer w = writer_over(m->change.lost, sizeof m->change.lost);
    for (const struct peer *peer = m->peers; peer < m->peers + m->peers_count; peer++) {
        const uint64_t id = peer->cell.id;
        const bool is_listed = peer->member || (sealed != NULL && group_cell_by_id(sealed, id));
        if (is_listed && !mover_is_in_change(m, id)) {
            write_u64(&w, id);
        }
    }
    assert(!w.failed);
    return bytes_of(w.data, w.size);
}

/* A cell that replaces a member is unknown to the lost cells, so they never ask it. */
static bool needs_mark(const struct peer *peer)
{
    return peer->has_recovery &&
           (peer->member || (peer->cell.report.seal != 0 && !peer->is_successor));
}

/* Returns true if the cell's mark isn't the one with which this mover began its wait. */
static bool has_other_mark(const struct mover *m, const struct peer *peer)
{
    for (uint32_t i = 0; i < m->remembered.marks_count; i++) {
        if (m->remembered.marks[i].cell == peer->cell.id) {
            return m->remembered.marks[i].number != peer->mark;
        }
    }
    return false;
}

static void on_marked(struct mover *m)
{
    (m->report.verdict == GROUP_DONE ? mover_survey : mover_retry_refused)(m);
}

static void refuse_after_run(struct mover *m, const struct peer *lost, bool is_certain)
{
    mover_end(m, MOVER_REFUSED,
              "the cell %.*s%s ran during the wait, and may have granted locks; stop its replicas "
              "for good, and repeat the command",
              SHOWN(lost->cell.name), is_certain ? "" : ", or another lost cell,");
}

/* The cell that is lost now may have opened a map that gave the barred cell up, and served its
 * names. */
static bool refuse_barred(struct mover *m)
{
    for (uint32_t i = 0; i < m->change.count; i++) {
        const struct peer *peer = m->change.peers[i];
        for (uint32_t j = 0; peer->has_recovery && j < peer->recovery.mark.barred; j++) {
            const uint64_t id = peer->recovery.mark.cells[j];
            if (group_cell_by_id(&m->change.target.map, id) != NULL) {
                mover_end(m, MOVER_REFUSED,
                          "an interrupted command may already have given up the cell %.*s; stop "
                          "it for good, and name it as lost too, or restore it",
                          SHOWN(mover_peer(m, id)->cell.name));
                return true;
            }
        }
    }
    return false;
}

/* Begins the wait again, for the marks that the cells have now. */
static void begin_wait(struct mover *m)
{
    m->remembered.leases_end_ms = m->now_ms + m->goal.lost_ms;
    m->remembered.epoch = m->in_force.map.epoch;
    m->remembered.marks_count = 0;
    mover_note_replaced_acls(m);
    for (uint32_t i = 0; i < m->change.count; i++) {
        const struct peer *peer = m->change.peers[i];
        if (needs_mark(peer)) {
            m->remembered.marks[m->remembered.marks_count++] =
                (struct seen_mark){.cell = peer->cell.id, .number = peer->mark};
        }
        if (peer->member && !peer->has_recovery) {
            mover_note(m,
                       "warning: %.*s has replicas before 0.5.0, so only this command can notice a "
                       "lost cell that runs during the wait; keep the lost cells stopped",
                       SHOWN(peer->cell.name));
        }
        if (group_is_over_line(peer->cell.report.highest, wall_ms(m))) {
            mover_note(m,
                       "warning: the fencing tokens of %.*s are ahead of this machine's clock, so "
                       "this command adds six days' worth to them; if a clock is wrong, interrupt "
                       "it, set the clock, and repeat it once the clock has caught up",
                       SHOWN(peer->cell.name));
        }
        if (peer->cell.is_waiting) {
            mover_note(m,
                       "warning: no cell has confirmed %.*s since its restart; if the group has "
                       "given %.*s up, interrupt this command, or two cells will grant one lock",
                       SHOWN(peer->cell.name), SHOWN(peer->cell.name));
        }
    }
}

static void watch_from(struct mover *m, struct peer *first);

static void watch_all(struct mover *m)
{
    m->watched_ms = m->now_ms;
    watch_from(m, m->peers);
}

static void on_watched(struct mover *m)
{
    if (m->answered && m->report.cell == m->asked->cell.id) {
        refuse_after_run(m, m->asked, /* is_certain= */ true);
    } else {
        watch_from(m, m->asked + 1);
    }
}

/* Asks the lost cells in turn, until the next survey is due.  That includes a cell whose successor
 * answers at one of its endpoints. */
static void watch_from(struct mover *m, struct peer *first)
{
    if (m->now_ms >= m->survey_at_ms) {
        mover_survey(m);
        return;
    }
    for (struct peer *peer = first; peer < m->peers + m->peers_count; peer++) {
        if (peer->lost && peer->cell.presence != MOVER_PRESENT &&
            !group_endpoints_detached(peer->cell.endpoints)) {
            mover_send_once(m, peer, (struct group_order){.step = GROUP_LOOK}, on_watched);
            m->action.is_watch = true;
            return;
        }
    }
    const uint64_t next_ms = min_of(m->watched_ms + WATCH_MS, m->survey_at_ms);
    mover_wait(m, next_ms > m->now_ms ? next_ms - m->now_ms : 1, watch_all);
}

/* The survey after each interval notices a voided mark early. */
static bool count_down(struct mover *m)
{
    if (m->now_ms >= m->remembered.leases_end_ms) {
        return false;
    }
    const uint64_t left_ms = m->remembered.leases_end_ms - m->now_ms;
    mover_note(m, "waiting %" PRIu64 " s until no client holds a lock of the lost cell%s",
               (left_ms + 999) / 1000,
               m->goal.no_survivor ? "; interrupt this if any cell serves the group, even one that "
                                     "you have just readmitted, or both will grant its locks"
                                   : "");
    mover_progress(m);
    m->survey_at_ms = m->now_ms + (left_ms - 1) % NOTE_MS + 1;
    watch_all(m);
    return true;
}

/* Only an operator may decide that a cell is lost.  A master therefore continues only where every
 * cell shows that the operator's mover has waited. */
static bool refuse_unless_barred(struct mover *m, struct bytes lost)
{
    for (uint32_t i = 0; i < m->change.count; i++) {
        const struct peer *peer = m->change.peers[i];
        const struct group_mark *mark = &peer->recovery.mark;
        if (needs_mark(peer) && !group_mark_covers(mark, mark->barred, lost)) {
            mover_end(m, MOVER_REFUSED,
                      "only an operator can finish giving up the cell %.*s; make sure that it is "
                      "stopped, and repeat the interrupted 'lockctl group'",
                      SHOWN(first_lost(m)->cell.name));
            return true;
        }
    }
    return false;
}

static void on_confirmed(struct mover *m)
{
    mover_retry(m, "the cell %.*s keeps waiting for its group", SHOWN(m->asked->cell.name));
}

/* The operator has named this cell or another survivor, so the new map would confirm it anyway.
 * But it may first have to serve the copying of ACLs. */
static bool confirm_survivor(struct mover *m)
{
    for (uint32_t i = 0; i < m->change.count; i++) {
        struct peer *peer = m->change.peers[i];
        if (peer->cell.is_waiting && group_cell_by_id(&m->change.target.map, peer->cell.id)) {
            mover_send(m, peer, (struct group_order){.step = GROUP_CONFIRM}, on_confirmed);
            return true;
        }
    }
    return false;
}

static bool mark_and_wait(struct mover *m, struct bytes lost)
{
    const bool is_waiting = m->remembered.leases_end_ms != 0 &&
                            m->remembered.lost == group_hash(lost) &&
                            m->remembered.epoch == m->in_force.map.epoch;
    uint32_t marked = 0;
    for (uint32_t i = 0; i < m->change.count; i++) {
        struct peer *peer = m->change.peers[i];
        const struct group_mark *mark = &peer->recovery.mark;
        if (needs_mark(peer) && is_waiting && has_other_mark(m, peer)) {
            refuse_after_run(m, first_lost(m), /* is_certain= */ lost.size == sizeof(uint64_t));
            return true;
        }
        if (needs_mark(peer) && !group_mark_covers(mark, mark->count, lost)) {
            mover_send(m, peer, (struct group_order){.step = GROUP_MARK, .mark.cells = lost},
                       on_marked);
            return true;
        }
        marked += needs_mark(peer);
    }
    if (!is_waiting || marked > m->remembered.marks_count) {
        m->remembered.lost = group_hash(lost);
        begin_wait(m);
    }
    return count_down(m) || confirm_survivor(m);
}

bool mover_await_lost_leases(struct mover *m)
{
    if (!mover_recovers(m)) {
        return false;
    }
    for (uint32_t i = 0; i < m->change.count; i++) {
        struct peer *peer = m->change.peers[i];
        peer->mark = needs_mark(peer) ? peer->recovery.mark.number : 0;
    }
    const struct bytes lost = list_lost(m);
    return refuse_barred(m) ||
           (m->goal.kind == MOVER_FINISH ? refuse_unless_barred(m, lost) : mark_and_wait(m, lost));
}

/* ----------------------------------------------------------------- the clock */

/* Clients keep the map with the highest epoch, and may have seen maps that no backup has. */
uint64_t mover_next_epoch(const struct mover *m)
{
    const uint64_t recovered = max_of(wall_ms(m), m->in_force.map.epoch + RECOVERY_EPOCHS_MIN);
    return max_of(m->highest_epoch + 1, mover_recovers(m) ? recovered : 0);
}

uint64_t mover_counter_floor(const struct mover *m)
{
    uint64_t highest = 0;
    for (uint32_t i = 0; i < m->change.count; i++) {
        highest = max_of(highest, m->change.peers[i]->cell.report.highest);
    }
    const uint64_t lost = group_is_over_line(highest, wall_ms(m))
                              ? highest + LOST_LEAD_MAX
                              : group_line(wall_ms(m)) - GROUP_REVISION_GAP;
    return max_of(max_of(highest, mover_recovers(m) ? lost : 0), m->goal.above);
}

bool mover_await_line(struct mover *m, uint64_t counter)
{
    const uint64_t line = group_line(wall_ms(m));
    /* Counters that are far over the line would need days to get back under it. */
    if (counter <= line || group_is_over_line(counter - GROUP_LARGE_REVISION_GAP, wall_ms(m))) {
        return false;
    }
    const uint64_t wait_ms = (counter - line) * 1000 / GROUP_LINE_PER_SECOND + LINE_MARGIN_MS;
    if (wait_ms >= LINE_SILENT_MS) {
        mover_note(m,
                   "waiting %" PRIu64 " s, because a recent recovery has raised the fencing tokens "
                   "as far as the clock allows",
                   (wait_ms + 999) / 1000);
    }
    mover_wait(m, wait_ms, mover_survey);
    return true;
}
