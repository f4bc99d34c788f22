/* SPDX-License-Identifier: Apache-2.0
 *
 * window.c -- migrates many directories in batches, one pair of source and destination cells at a
 * time.
 *
 * Before a directory can migrate, its lock holders must open sessions at the destination, which
 * will inherit their locks.  They learn of the announced migration only with their next KeepAlive,
 * which may take seconds.  So the mover announces a sliding window of directories at once.  Each
 * pass ("turn") refills the window, and migrates the directories whose holders are ready.  A
 * directory that must wait keeps its slot in the window without delaying the others.
 *
 * A client can't lock anything in an announced directory until it has a session at the destination.
 * So the announcements must not outlast that cell.  While the mover waits for holders, it checks
 * the destination, and withdraws them if it is silent.  While the mover waits for the destination
 * itself, it sends nothing to the source, whose master then withdraws them.
 */
#include "lockd/mover/internal.h"

#include "paxos/base/min_max.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    /* The mover skips a directory after this many cancelled attempts to migrate it. */
    THAWS_MAX = 8,
    /* A cell may refuse this mover's requests because another `lockctl group` is running.  After
     * this many such refusals in a row, this mover starts over, and ends the other mover's
     * migration. */
    BUSY_MAX = 8,
    BUSY_MS = 100, /* The longest random wait after a refusal due to another mover. */
    /* The wait after a pass over the pending directories in which none migrated.  The wait grows by
     * this much with each such pass, up to POLL_MS_MAX. */
    POLL_MS = 20,
    POLL_MS_MAX = 250,
    CHECK_MS = 500, /* How often the mover checks the destination while it waits for holders. */
    PROGRESS_NOTE_MS = 2000,
    HOLDER_NOTE_MS = 5000,
    /* The operator must accept this pause for a large directory, plus group_size_pause_ms().  It
     * includes the wait for clients' caches. */
    LARGE_PAUSE_MS = 4000,
};

static void begin_turn(struct mover *m);
static void announce_next(struct mover *m);
static void probe_next(struct mover *m);

static int compare_routes(const void *first, const void *second)
{
    const struct copy *a = first, *b = second;
    if (a->at != b->at) {
        return a->at < b->at ? -1 : 1;
    }
    if (a->to != b->to) {
        return a->to < b->to ? -1 : 1;
    }
    return bytes_compare(a->name, b->name);
}

void mover_migrate_all(struct mover *m)
{
    const struct copy *first = m->names.copies;
    qsort(m->names.copies, m->names.count, sizeof *first, compare_routes);
    memset(&m->window, 0, sizeof m->window);
    if (m->names.count == 1) {
        mover_note(m, "moving %.*s from %.*s to %.*s", SHOWN(first->name),
                   SHOWN(first->at->cell.name), SHOWN(first->to->cell.name));
    } else {
        mover_note(m, "moving %zu names", m->names.count);
    }
    begin_turn(m);
}

/* ---------------------------------------------- one directory of the window */

static struct window_slot *current(struct mover *m)
{
    return &m->window.slots[m->window.next];
}

/* Takes the current directory out of the window (the batch of pending migrations), and reports
 * progress.  Its slot is refilled in the next pass. */
static void free_slot(struct mover *m)
{
    current(m)->copy = NULL;
    m->window.advanced = true;
    m->window.busy = 0;
    m->window.done++;
    if (m->names.count > 1 && mover_note_due(m, PROGRESS_NOTE_MS)) {
        mover_note(m, "%zu of %zu names done", m->window.done, m->names.count);
    }
}

/* Continues with the next directory in the batch. */
static void next_slot(struct mover *m)
{
    m->window.next++;
    (m->window.probing ? probe_next : announce_next)(m);
}

static void withdraw(struct mover *m)
{
    const struct group_order order = {.step = GROUP_WITHDRAW, .name = current(m)->copy->name};
    const bool announced = current(m)->announced;
    free_slot(m);
    if (announced) {
        mover_send(m, m->window.from, order, next_slot);
    } else {
        next_slot(m);
    }
}

MOVER_PRINTF(2) static void skip(struct mover *m, const char *format, ...)
{
    const struct copy *copy = current(m)->copy;
    char reason[MOVER_TEXT_MAX];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    mover_note(m, "%.*s stays in %.*s: %s", SHOWN(copy->name), SHOWN(copy->at->cell.name), reason);
    if (!copy_list_add(&m->remembered.skipped, (struct copy){.name = copy->name})) {
        mover_out_of_memory(m);
        return;
    }
    m->totals.skipped++;
    mover_progress(m);
    withdraw(m);
}

/* Handles a directory that can't migrate yet, because a client holds a lock in it but has no
 * session at the destination cell.  Leaves the directory for a later pass, or skips it once
 * `goal.bind_ms` has passed.  `label` identifies the client's session, and is empty if the cell
 * didn't report it. */
static void await_holder(struct mover *m, struct bytes label)
{
    struct window_slot *slot = current(m);
    const struct bytes to = m->window.to->cell.name;
    const char *space = label.size > 0 ? " " : "";
    slot->unbound_ms = slot->unbound_ms != 0 ? slot->unbound_ms : m->now_ms;
    const uint64_t waited_ms = m->now_ms - slot->unbound_ms;
    if (waited_ms >= m->goal.bind_ms) {
        skip(m,
             "its holder%s%.*s hasn't opened a session at %.*s within %.3g s; that client can't "
             "reach the cell, has --only-given, or its library is too old to support groups",
             space, SHOWN(label), SHOWN(to), m->goal.bind_ms / 1000.0);
        return;
    }
    if (waited_ms >= HOLDER_NOTE_MS / 2 && mover_note_due(m, HOLDER_NOTE_MS)) {
        mover_note(m, "waiting up to %" PRIu64 " s for the holder%s%.*s of %.*s to reach %.*s",
                   (m->goal.bind_ms - waited_ms + 999) / 1000, space, SHOWN(label),
                   SHOWN(slot->copy->name), SHOWN(to));
    }
    next_slot(m);
}

static void forget_announcements(struct mover *m)
{
    for (uint32_t i = 0; i < m->window.count; i++) {
        m->window.slots[i].announced = false;
    }
}

static void on_attempt_ended(struct mover *m);

static void migrate_again(struct mover *m)
{
    mover_migrate(m, current(m)->copy, current(m)->large, on_attempt_ended);
}

static void on_refusal(struct mover *m, enum group_verdict verdict, struct bytes label)
{
    const struct group_report *from = &m->window.from->cell.report;
    if (verdict == GROUP_UNBOUND) {
        await_holder(m, label);
    } else if (verdict == GROUP_MISSING) {
        /* The directory was deleted, or another mover has already migrated it. */
        mover_progress(m);
        withdraw(m);
    } else if (verdict == GROUP_TOO_LARGE) {
        next_slot(m); /* It has grown since GROUP_PROBE, which the next pass repeats. */
    } else if (verdict == GROUP_MALFORMED) {
        skip(m, "%.*s can't read it, probably because it runs an older release; upgrade that cell",
             SHOWN(m->window.to->cell.name));
    } else if (verdict == GROUP_NO_ROOM || verdict == GROUP_OTHER_PRINCIPAL) {
        skip(m, "%.*s refuses it: %s", SHOWN(m->window.to->cell.name), group_verdict_text(verdict));
    } else if ((verdict == GROUP_BUSY || verdict == GROUP_OUTDATED) && from->seal == 0 &&
               from->epoch == m->in_force.map.epoch && m->window.busy++ < BUSY_MAX) {
        /* Another mover is migrating a directory (GROUP_BUSY), or has cancelled the migrations that
         * this mover announced (GROUP_OUTDATED), as the source's master does if this mover is slow.
         * They must then be announced again. */
        if (verdict == GROUP_OUTDATED) {
            forget_announcements(m);
        }
        mover_wait(m, 1 + m->random % BUSY_MS, begin_turn);
    } else if (!mover_await_twophase(m, verdict, migrate_again)) {
        mover_retry(m, "%.*s can't move from %.*s to %.*s: %s", SHOWN(current(m)->copy->name),
                    SHOWN(m->window.from->cell.name), SHOWN(m->window.to->cell.name),
                    group_verdict_text(verdict));
    }
}

/* Returns the value for --max-pause that comes closest to allowing this pause. */
static uint64_t pause_option_s(uint64_t pause_ms)
{
    return (min_of(pause_ms, GROUP_LARGE_FREEZE_MS_MAX) + 999) / 1000;
}

static void on_attempt_ended(struct mover *m)
{
    if (m->migration.result == MIGRATION_THAWED) {
        current(m)->unbound_ms = 0; /* All holders were bound, so a wait for one begins again. */
    }
    /* No holder could bind while a large directory stalled both cells, or a cell didn't answer. */
    const bool has_stalled = (m->migration.large && m->migration.number != 0) || m->repeats > 0;
    for (uint32_t i = 0; has_stalled && i < m->window.count; i++) {
        m->window.slots[i].unbound_ms = 0;
    }
    if (m->migration.result == MIGRATION_DONE) {
        m->totals.moved++;
        m->reserved_waits = 0;
        mover_progress(m);
        free_slot(m);
        next_slot(m);
    } else if (m->order.step == GROUP_FREEZE && m->migration.verdict == GROUP_NO_ROOM &&
               ++current(m)->thaws < THAWS_MAX) {
        current(m)->large = false; /* It has grown, so the next pass checks its size again. */
        next_slot(m);
    } else if (m->migration.result == MIGRATION_REFUSED) {
        on_refusal(m, m->migration.verdict, /* label= */ bytes_of(NULL, 0));
    } else if (current(m)->large && m->migration.took_ms >= m->goal.freeze_ms) {
        skip(m, "its move takes too long; repeat the command with --max-pause %" PRIu64 "s",
             pause_option_s(3 * (uint64_t)m->goal.freeze_ms));
    } else if (++current(m)->thaws < THAWS_MAX) {
        next_slot(m);
    } else if (m->migration.took_ms >= m->goal.freeze_ms) {
        skip(m, "its move takes longer than the %" PRIu32 " ms of --max-pause", m->goal.freeze_ms);
    } else {
        skip(m, "it changed during each of %d attempts to move it%s", THAWS_MAX,
             m->goal.freeze_ms > GROUP_FREEZE_MS_DEFAULT
                 ? ""
                 : "; with a longer --max-pause, its expiries wait for the move");
    }
}

/* ------------------------------------------------------------ large directories */

static uint64_t mib(uint64_t bytes)
{
    return (bytes >> 20) + 1;
}

/* Checks the answer of `cell` to GROUP_PROBE.  If the cell can't take part in the migration of the
 * current, large directory, skips the directory and returns true. */
static bool skip_unless_capable(struct mover *m, const struct peer *cell, enum group_copies copies)
{
    const uint64_t needed = group_size_room(m->window.size, copies);
    struct group_size has;
    if (m->report.verdict == GROUP_UNBOUND || !group_size_decode(m->report.size, &has)) {
        /* Other goals would move the directory in spite of a pin. */
        const bool rebalances = m->goal.kind == MOVER_ADD || m->goal.kind == MOVER_REBALANCE;
        skip(m,
             "it has more than %d nodes or %d MiB, which is too large to move while %.*s has "
             "replicas of an older release; upgrade them%s",
             GROUP_MIGRATION_NODES_MAX, GROUP_MIGRATION_BYTES_MAX >> 20, SHOWN(cell->cell.name),
             rebalances ? ", or keep it where it is: lockctl group pin NAME CELL" : "");
        return true;
    }
    const uint64_t free_bytes = min_of(has.free_memory, has.free_disk);
    if (free_bytes < needed) {
        skip(m,
             "its move needs %" PRIu64 " MiB of %s in each replica of %.*s, whose master has less "
             "than %" PRIu64 " MiB free; add some, or delete files",
             mib(needed), free_bytes == has.free_memory ? "memory" : "disk space",
             SHOWN(cell->cell.name), mib(free_bytes));
        return true;
    }
    return false;
}

static void on_destination_probed(struct mover *m)
{
    if (skip_unless_capable(m, m->window.to, GROUP_DESTINATION_COPIES)) {
        return;
    }
    const struct group_size *size = &m->window.size;
    const uint64_t needed_s = pause_option_s(LARGE_PAUSE_MS + group_size_pause_ms(*size));
    if (m->goal.freeze_ms < needed_s * 1000) {
        skip(m,
             "with %" PRIu64 " nodes and %" PRIu64 " MiB, it is too large to move within "
             "--max-pause; if its writes may pause for that long, repeat the command with "
             "--max-pause %" PRIu64 "s",
             size->nodes, mib(size->bytes), needed_s);
        return;
    }
    mover_note(m, "%.*s has %" PRIu64 " nodes and %" PRIu64 " MiB; its writes pause while it moves",
               SHOWN(current(m)->copy->name), size->nodes, mib(size->bytes));
    current(m)->large = true;
    probe_next(m);
}

/* A large directory migrates only if both cells can do that, and the operator accepts the pause. */
static void on_large(struct mover *m)
{
    (void)group_size_decode(m->report.size, &m->window.size);
    if (!skip_unless_capable(m, m->window.from, GROUP_SOURCE_COPIES)) {
        const struct group_order probe = {.step = GROUP_PROBE, .name = current(m)->copy->name};
        mover_send(m, m->window.to, probe, on_destination_probed);
    }
}

/* ------------------------------------------------- one pass over the window */

static void await_destination(struct mover *m)
{
    mover_send(m, m->window.to, (struct group_order){.step = GROUP_LOOK}, begin_turn);
}

static void on_destination_checked(struct mover *m)
{
    if (m->answered) {
        m->window.checked_ms = m->now_ms;
        begin_turn(m);
        return;
    }
    mover_note(m, "%.*s doesn't answer; the move waits for it, and %.*s serves as usual",
               SHOWN(m->window.to->cell.name), SHOWN(m->window.from->cell.name));
    forget_announcements(m);
    mover_send(m, m->window.from, (struct group_order){.step = GROUP_WITHDRAW}, await_destination);
}

static void end_turn(struct mover *m)
{
    if (m->window.advanced) {
        m->window.idle_turns = 0;
        begin_turn(m);
        return;
    }
    if (m->now_ms - m->window.checked_ms >= CHECK_MS) {
        mover_send_once(m, m->window.to, (struct group_order){.step = GROUP_LOOK},
                        on_destination_checked);
        return;
    }
    const uint64_t wait_ms = (uint64_t)POLL_MS * ++m->window.idle_turns;
    mover_wait(m, wait_ms < POLL_MS_MAX ? wait_ms : POLL_MS_MAX, begin_turn);
}

static void on_probed(struct mover *m)
{
    if (m->report.epoch != m->in_force.map.epoch) {
        mover_retry(m, "the map keeps changing");
    } else if (m->report.verdict == GROUP_DONE) {
        const uint64_t gap = current(m)->large ? GROUP_LARGE_REVISION_GAP : GROUP_REVISION_GAP;
        if (!mover_await_line(m, m->report.highest + gap)) {
            mover_migrate(m, current(m)->copy, current(m)->large, on_attempt_ended);
        }
    } else if (m->report.verdict == GROUP_TOO_LARGE) {
        on_large(m);
    } else {
        on_refusal(m, m->report.verdict, m->report.unbound_label);
    }
}

static void probe_next(struct mover *m)
{
    while (m->window.next < m->window.count && current(m)->copy == NULL) {
        m->window.next++;
    }
    if (m->window.next == m->window.count) {
        end_turn(m);
        return;
    }
    const struct group_order probe = {.step = GROUP_PROBE,
                                      .name = current(m)->copy->name,
                                      .peer = m->window.to->cell.id,
                                      .large = current(m)->large};
    mover_send(m, m->window.from, probe, on_probed);
}

static void on_announced(struct mover *m)
{
    if (m->report.verdict != GROUP_DONE) {
        on_refusal(m, m->report.verdict, /* label= */ bytes_of(NULL, 0));
        return;
    }
    current(m)->announced = true;
    next_slot(m);
}

static void announce_next(struct mover *m)
{
    while (m->window.next < m->window.count && current(m)->announced) {
        m->window.next++;
    }
    if (m->window.next == m->window.count) {
        m->window.next = 0;
        m->window.probing = true;
        probe_next(m);
        return;
    }
    const struct group_order announce = {
        .step = GROUP_ANNOUNCE, .name = current(m)->copy->name, .peer = m->window.to->cell.id};
    mover_send(m, m->window.from, announce, on_announced);
}

static void begin_turn(struct mover *m)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < m->window.count; i++) {
        if (m->window.slots[i].copy != NULL) {
            m->window.slots[count++] = m->window.slots[i];
        }
    }
    for (; count < GROUP_ANNOUNCED_MAX && m->window.next_copy < m->names.count;
         m->window.next_copy++) {
        const struct copy *copy = &m->names.copies[m->window.next_copy];
        if (count > 0 && (copy->at != m->window.from || copy->to != m->window.to)) {
            break;
        }
        m->window.from = copy->at;
        m->window.to = copy->to;
        m->window.slots[count++] = (struct window_slot){.copy = copy};
    }
    m->window.count = count;
    m->window.next = 0;
    m->window.advanced = m->window.probing = false;
    if (count > 0) {
        announce_next(m);
    } else if (m->goal.kind == MOVER_MOVE && m->totals.moved > 0) {
        mover_done(m);
    } else {
        mover_survey(m);
    }
}
