/* SPDX-License-Identifier: Apache-2.0
 *
 * change.c -- performs one change of a group's shard map: stop every cell from creating top-level
 * names (SEAL), decide which cell keeps each top-level name (ASSIGN), and switch every cell to the
 * new map (OPEN).
 *
 * These requests ("orders") are sent one at a time, and the first refusal ends the change.  Old
 * members switch first, so if a joining cell has switched to a map, the old members have too.  An
 * interrupted change is never resumed: a new change is started, and supersedes the old one in each
 * cell.
 */
#include "lockd/mover/internal.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

static void seal_next(struct mover *m);
static void assign_next(struct mover *m);
static void open_next(struct mover *m);

static bool stays(const struct mover *m, const struct peer *peer)
{
    return group_cell_by_id(&m->change.target.map, peer->cell.id) != NULL;
}

void mover_reject(struct mover *m, const struct peer *peer, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(m->remembered.refusal, sizeof m->remembered.refusal, format, arguments);
    va_end(arguments);
    if (peer->is_successor || m->remembered.abandoned == peer->cell.id) {
        mover_end(m, MOVER_REFUSED, "%s", m->remembered.refusal);
        return;
    }
    m->remembered.abandoned = peer->cell.id;
    if (peer->cell.id != m->goal_cell.id) {
        mover_note(m, "%s", m->remembered.refusal);
    }
    mover_survey(m);
}

/* ---------------------------------------------------------- copies of names */

bool mover_is_in_change(const struct mover *m, uint64_t cell)
{
    for (uint32_t i = 0; i < m->change.count; i++) {
        if (m->change.peers[i]->cell.id == cell) {
            return true;
        }
    }
    return false;
}

/* Returns true if the serialised directory that `peer` stores for this migration may be the only
 * copy left.  That is so if the migration is committed, and either the other cell has failed
 * permanently or `peer` was restored from a backup.  A cell counts as failed if it takes no part in
 * the map change; a cell that is merely leaving the group does take part. */
static bool is_orphan(const struct mover *m, const struct peer *peer,
                      const struct group_migration *migration)
{
    return migration->phase == GROUP_COMMITTED &&
           (!mover_is_in_change(m, migration->peer) ||
            peer->cell.report.membership == GROUP_RESTORED);
}

/* Returns the id of a member cell that has failed permanently ("lost") and so takes no part in this
 * map change, or 0 if there is none.  The request that starts the change can name only one lost
 * cell, so each retry names the next one. */
static uint64_t choose_lost_cell(const struct mover *m)
{
    uint64_t lost[GROUP_CELLS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->in_force.map.cells_count; i++) {
        const uint64_t id = m->in_force.map.cells[i].id;
        if (!mover_is_in_change(m, id)) {
            lost[count++] = id;
        }
    }
    return count == 0 ? 0 : lost[m->reserved_waits % count];
}

static uint8_t orphans_of(const struct mover *m, const struct peer *peer)
{
    const struct group_report *report = &peer->cell.report;
    return (uint8_t)((is_orphan(m, peer, &report->outgoing) ? GROUP_ADOPT_OUTGOING : 0) |
                     (is_orphan(m, peer, &report->incoming) ? GROUP_ADOPT_INCOMING : 0));
}

static void add_orphans(struct mover *m)
{
    for (uint32_t i = 0; i < m->listing.count; i++) {
        struct peer *peer = m->listing.peers[i];
        const struct group_report *report = &peer->cell.report;
        const struct copy outgoing = {
            .name = report->outgoing.name, .rank = COPY_OUTGOING, .at = peer};
        const struct copy incoming = {
            .name = report->incoming.name, .rank = COPY_INCOMING, .at = peer};
        if ((is_orphan(m, peer, &report->outgoing) && !copy_list_add(&m->names, outgoing)) ||
            (is_orphan(m, peer, &report->incoming) && !copy_list_add(&m->names, incoming))) {
            mover_out_of_memory(m);
            return;
        }
    }
    copy_list_sort(&m->names);
    m->change.on_copies(m);
}

static uint32_t position_in_command(const struct mover *m, uint64_t id)
{
    uint32_t i = 0;
    while (i < m->goal.restored_count && m->goal.restored_cells[i].id != id) {
        i++;
    }
    return id == m->goal_cell.id ? 0 : i + 1;
}

void mover_list_copies(struct mover *m, mover_step *then)
{
    m->listing.count = 0;
    for (uint32_t i = 0; i < m->change.count; i++) {
        /* Skip a cell that started to join the group but has since been dropped from the new map.
         * Its top-level names don't belong to the group. */
        struct peer *peer = m->change.peers[i];
        peer->position = position_in_command(m, peer->cell.id);
        if (stays(m, peer) || !mover_is_joining(peer)) {
            m->listing.peers[m->listing.count++] = peer;
        }
    }
    m->change.on_copies = then;
    mover_list(m, /* only= */ bytes_of(NULL, 0), add_orphans);
}

static bool is_first_copy(const struct mover *m, size_t i)
{
    return i == 0 || !bytes_equal(m->names.copies[i - 1].name, m->names.copies[i].name);
}

bool mover_abandon_clashing(struct mover *m)
{
    const struct copy *first = NULL;
    uint64_t count = 0;
    for (size_t i = 0; i < m->names.count; i++) {
        const struct copy *copy = &m->names.copies[i];
        if (copy->rank == COPY_JOINING && !is_first_copy(m, i) &&
            (first == NULL || first->at == copy->at)) {
            first = first == NULL ? copy : first;
            count++;
        }
    }
    if (first == NULL) {
        return false;
    }
    char more[48] = "";
    if (count > 1) {
        snprintf(more, sizeof more, " (and %" PRIu64 " more)", count - 1);
    }
    mover_reject(m, first->at,
                 "the cell %.*s can't join: both it and the group have the top-level name %.*s%s; "
                 "remove it from one of them",
                 SHOWN(first->at->cell.name), SHOWN(first->name), more);
    return true;
}

/* -------------------------------------------------------------------- seal */

void mover_change(struct mover *m)
{
    m->change.next = 0;
    seal_next(m);
}

static void on_sealed(struct mover *m)
{
    const enum group_verdict verdict = m->report.verdict;
    struct peer *peer = m->asked;
    if (verdict == GROUP_DONE && m->report.seal != 0 &&
        m->report.sealed_epoch == m->change.target.map.epoch) {
        peer->seal = m->report.seal;
        m->reserved_waits = 0;
        m->change.next++;
        seal_next(m);
    } else if (mover_is_joining(peer) && stays(m, peer) &&
               (verdict == GROUP_FILE_EXISTS || verdict == GROUP_OTHER_GROUP ||
                verdict == GROUP_NO_ROOM || verdict == GROUP_ROOT_LOCKED)) {
        mover_reject(m, peer, "the cell %.*s can't join: %s", SHOWN(peer->cell.name),
                     group_verdict_text(verdict));
    } else if (verdict == GROUP_ROOT_LOCKED) {
        mover_end(m, MOVER_REFUSED,
                  "the root cell %.*s can't leave: %s; repeat the command once `lockctl locks` "
                  "shows none",
                  SHOWN(peer->cell.name), group_verdict_text(verdict));
    } else if (!mover_await_twophase(m, verdict, seal_next)) {
        mover_retry_refused(m);
    }
}

/* Postpones the removal of a cell from the group, because the cell still stores a top-level name.
 * The mover starts over, and keeps the cell in the map until it is empty. */
static void keep(struct mover *m, const struct peer *peer)
{
    if (m->remembered.kept_count < GROUP_CELLS_MAX) {
        m->remembered.kept[m->remembered.kept_count++] = peer->cell.id;
    }
    mover_retry(m, "names keep arriving in the cell %.*s", SHOWN(peer->cell.name));
}

/* Decides which cell keeps each top-level name, and then starts telling the cells.  After a restore
 * or an interrupted migration, several cells may have a copy of the same directory.  `m->names`
 * lists each name's preferred copy first, and that copy's cell becomes the `owner` of all of
 * them. */
static void on_copies(struct mover *m)
{
    if (mover_abandon_clashing(m) || mover_refuse_deletions(m)) {
        return;
    }
    for (size_t i = 0; i < m->names.count; i++) {
        struct copy *copy = &m->names.copies[i];
        const bool first = is_first_copy(m, i);
        copy->owner = first ? copy->at : copy[-1].owner;
        copy->default_cell = group_default_cell(&m->change.target.map, copy->name)->id;
        if (first && !stays(m, copy->at)) {
            keep(m, copy->at);
            return;
        }
        if (!first && copy->rank == COPY_LIVE) {
            mover_end(m, MOVER_REFUSED,
                      "both %.*s and %.*s serve %.*s; remove it from one of them, and repeat the "
                      "command",
                      SHOWN(copy->owner->cell.name), SHOWN(copy->at->cell.name), SHOWN(copy->name));
            return;
        }
        /* This cell keeps the directory, but its copy is still in the serialised form of a
         * migration, so tell the cell to unpack it.  If the cell has several copies of the
         * directory, it chooses among them itself. */
        if (copy->owner == copy->at &&
            (copy->rank == COPY_OUTGOING || copy->rank == COPY_INCOMING)) {
            copy->at->adopt |=
                copy->rank == COPY_OUTGOING ? GROUP_ADOPT_OUTGOING : GROUP_ADOPT_INCOMING;
        }
    }
    mover_note_deletions(m);
    m->change.floor = mover_counter_floor(m);
    m->change.next = 0;
    m->change.next_copy = 0;
    assign_next(m);
}

/* Returns true if the new map omits members, and all of them are lost. */
static bool gives_up(struct mover *m)
{
    bool omits = false;
    for (uint32_t i = 0; i < m->in_force.map.cells_count; i++) {
        const struct peer *peer = mover_peer(m, m->in_force.map.cells[i].id);
        if (!stays(m, peer) && !peer->lost) {
            return false;
        }
        omits = omits || peer->lost;
    }
    return omits;
}

static void on_new_root_seen(struct mover *m)
{
    const struct peer *old_root = mover_peer(m, m->in_force.map.cells[0].id);
    if (m->report.acls_digest == old_root->cell.report.acls_digest) {
        mover_list_copies(m, on_copies);
    } else {
        mover_retry(m, "the ACLs of %.*s keep changing", SHOWN(old_root->cell.name));
    }
}

static void on_old_root_seen(struct mover *m)
{
    mover_send(m, mover_peer(m, m->change.target.map.cells[0].id),
               (struct group_order){.step = GROUP_LOOK}, on_new_root_seen);
}

/* A root cell that is about to leave accepts changes of the ACLs until it is sealed.  Those changes
 * would be lost unless its successor has them. */
static void on_all_sealed(struct mover *m)
{
    const struct group_map *old = &m->in_force.map;
    if (old->cells_count > 0 && old->cells[0].id != m->change.target.map.cells[0].id &&
        mover_is_in_change(m, old->cells[0].id)) {
        mover_send(m, mover_peer(m, old->cells[0].id), (struct group_order){.step = GROUP_LOOK},
                   on_old_root_seen);
    } else {
        mover_list_copies(m, on_copies);
    }
}

static void seal_next(struct mover *m)
{
    if (m->change.next == m->change.count) {
        on_all_sealed(m);
        return;
    }
    struct peer *peer = m->change.peers[m->change.next];
    const struct group_order seal = {
        .step = GROUP_SEAL,
        .seal.map = bytes_of(m->change.target.text, m->change.target.size),
        .seal.known_epoch = m->in_force.map.epoch,
        .seal.nonce = group_nonce(m->random, gives_up(m)),
        .seal.orphans = orphans_of(m, peer),
        .seal.lost_cell = choose_lost_cell(m),
        .seal.mark = peer->mark,
        .seal.known_sealed_epoch = peer->mark != 0 ? peer->surveyed_sealed_epoch : 0,
    };
    mover_send(m, peer, seal, on_sealed);
}

/* ------------------------------------------------------------------ assign */

/* Returns true if `peer` must be told which cell keeps the directory `m->names.copies[i]`.  There
 * are two cases.  If `peer` has a superseded copy, it must delete that copy.  If the surviving copy
 * isn't in the cell that the new map prescribes, both of those cells must record an exception to
 * the map. */
static bool needs_assignment(const struct mover *m, size_t i, const struct peer *peer)
{
    const struct copy *copy = &m->names.copies[i];
    if (!is_first_copy(m, i)) {
        return copy->at == peer && copy->owner != peer;
    }
    return copy->default_cell != copy->at->cell.id &&
           (peer == copy->at || peer->cell.id == copy->default_cell);
}

static void on_assigned(struct mover *m)
{
    (m->report.verdict == GROUP_DONE ? assign_next : mover_retry_refused)(m);
}

static void assign_next(struct mover *m)
{
    /* The longest entry in `assign.entries`: a cell id, a length byte and a name. */
    enum { ASSIGNMENT_MAX = 8 + 1 + GROUP_TOP_MAX };
    for (; m->change.next < m->change.count; m->change.next++, m->change.next_copy = 0) {
        struct peer *peer = m->change.peers[m->change.next];
        struct writer w = writer_over(m->change.assignments, sizeof m->change.assignments);
        for (; m->change.next_copy < m->names.count && w.capacity - w.size >= ASSIGNMENT_MAX;
             m->change.next_copy++) {
            const struct copy *copy = &m->names.copies[m->change.next_copy];
            if (needs_assignment(m, m->change.next_copy, peer)) {
                write_u64(&w, copy->owner->cell.id);
                write_u8(&w, (uint8_t)copy->name.size);
                write_raw(&w, copy->name.data, copy->name.size);
            }
        }
        if (w.size > 0) {
            const struct group_order assign = {.step = GROUP_ASSIGN,
                                               .assign.seal = peer->seal,
                                               .assign.restored = peer->is_successor,
                                               .assign.entries = bytes_of(w.data, w.size)};
            mover_send(m, peer, assign, on_assigned);
            return;
        }
    }
    m->change.next = 0;
    m->change.open_turn = OPEN_STAYING;
    open_next(m);
}

/* -------------------------------------------------------------------- open */

/* Handles a cell's answer to the request to switch to the new map (GROUP_OPEN).  Success is judged
 * by the cell's state rather than by its verdict, because a resent request is refused even if the
 * first one was executed. */
static void on_opened(struct mover *m)
{
    if (m->report.seal == 0 && m->report.sealed_epoch == m->change.target.map.epoch) {
        m->change.next++;
        open_next(m);
    } else {
        mover_retry_refused(m);
    }
}

static enum open_turn turn_of(const struct mover *m, const struct peer *peer)
{
    if (!stays(m, peer)) {
        return OPEN_LEAVING;
    }
    return peer->member ? OPEN_STAYING : OPEN_NEW;
}

static void open_next(struct mover *m)
{
    for (; m->change.open_turn < OPEN_TURNS; m->change.open_turn++, m->change.next = 0) {
        for (; m->change.next < m->change.count; m->change.next++) {
            struct peer *peer = m->change.peers[m->change.next];
            if (turn_of(m, peer) == m->change.open_turn) {
                const struct group_order open = {.step = GROUP_OPEN,
                                                 .open.seal = peer->seal,
                                                 .open.revision_floor = m->change.floor,
                                                 .open.adopt = peer->adopt};
                mover_send(m, peer, open, on_opened);
                return;
            }
        }
    }
    mover_note(m, "the map of epoch %" PRIu64 " is in force", m->change.target.map.epoch);
    m->totals.changes++;
    m->remembered.has_used_acls_from |= mover_root_is_lost(m);
    m->remembered.kept_count = 0;
    mover_progress(m);
    mover_survey(m);
}
