/* SPDX-License-Identifier: Apache-2.0
 *
 * mover.c -- the runtime of the mover, the state machine that changes a group's shard map and
 * migrates directories.  It calls the mover's step functions, resends unanswered requests
 * ("orders"), backs off after conflicts, and queues progress messages ("notes").
 */
#include "lockd/mover/internal.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    /* An unanswered request is first resent at once, then after this delay, which doubles each
     * time. */
    REPEAT_MS = 10,
    REPEAT_DOUBLINGS_MAX = 5,
    /* The upper bound of the random backoff after a conflict.  It doubles with each retry. */
    RETRY_MS = 40,
    RETRY_DOUBLINGS_MAX = 6,
};

static void handle_answer(struct mover *m);
static void remember_report(struct peer *peer, const struct group_report *report, bool is_look);
static void set_action(struct mover *m, enum mover_action_kind kind, mover_step *then);
static void give_up(struct mover *m);
static void finish(struct mover *m);

static uint32_t or_default(uint32_t value, uint32_t otherwise)
{
    return value != 0 ? value : otherwise;
}

struct mover *mover_create(const struct mover_goal *goal)
{
    assert(goal->lost_count <= GROUP_CELLS_MAX && goal->restored_count <= GROUP_CELLS_MAX);
    struct mover *m = calloc(1, sizeof *m);
    if (m == NULL) {
        return NULL;
    }
    m->goal = *goal;
    m->goal.lost_ms = or_default(goal->lost_ms, MOVER_LOST_MS);
    m->goal.freeze_ms = or_default(goal->freeze_ms, GROUP_FREEZE_MS_DEFAULT);
    m->goal.bind_ms = or_default(goal->bind_ms, MOVER_BIND_MS_DEFAULT);
    m->goal.timeout_ms = or_default(goal->timeout_ms, MOVER_TIMEOUT_MS_DEFAULT);
    m->then = mover_check_goal;
    return m;
}

const struct mover_action *mover_next(struct mover *m, uint64_t now_ms, uint64_t random)
{
    assert(!m->awaited);
    m->now_ms = now_ms + 1;
    m->start_ms = m->start_ms != 0 ? m->start_ms : m->now_ms;
    m->random = random;
    if (!m->has_action && m->action.kind == MOVER_SEND && m->asked != NULL) {
        handle_answer(m);
    } else if (!m->has_action && m->action.kind == MOVER_WAIT && now_ms < m->action.until_ms) {
        m->has_action = true;
    } else if (!m->has_action) {
        m->then(m);
    }
    assert(m->has_action);

    if (m->notes_read < m->notes_size) {
        m->note = (struct mover_action){.kind = MOVER_NOTE, .text = m->notes + m->notes_read};
        m->notes_read += strlen(m->note.text) + 1;
        return &m->note;
    }
    m->notes_read = m->notes_size = 0;
    m->has_action = m->action.kind == MOVER_END;
    m->awaited = m->action.kind == MOVER_SEND;
    return &m->action;
}

void mover_receive(struct mover *m, uint64_t now_ms, const struct group_report *report)
{
    assert(m->awaited);
    m->awaited = false;
    m->now_ms = now_ms + 1;
    m->answered = report != NULL && report->data.size <= sizeof m->data;
    if (!m->answered) {
        return;
    }
    remember_report(m->asked, report, m->order.step == GROUP_LOOK);
    m->report = m->asked->cell.report;
    if (report->data.size > 0) {
        memcpy(m->data, report->data.data, report->data.size);
    }
    m->report.data = bytes_of(m->data, report->data.size);
}

struct mover_totals mover_totals(const struct mover *m)
{
    return m->totals;
}

void mover_destroy(struct mover *m)
{
    if (m != NULL) {
        copy_list_clear(&m->names);
        copy_list_clear(&m->remembered.skipped);
        free(m->notes);
        free(m);
    }
}

/* ----------------------------------------------------------- sending orders */

static void send_again(struct mover *m)
{
    set_action(m, MOVER_SEND, /* then= */ NULL);
    m->action.endpoints = m->asked->cell.endpoints;
    m->action.cell = m->asked->cell.name;
    m->action.id = m->asked->cell.id;
    m->action.order = m->order;
}

void mover_send_once(struct mover *m, struct peer *to, struct group_order order, mover_step *then)
{
    m->asked = to;
    m->order = order;
    m->order.cell = order.step == GROUP_LOOK ? 0 : to->cell.id;
    m->on_answer = then;
    m->until_answered = false;
    m->sent_ms = m->now_ms;
    m->repeats = 0;
    send_again(m);
}

void mover_send(struct mover *m, struct peer *to, struct group_order order, mover_step *then)
{
    mover_send_once(m, to, order, then);
    m->until_answered = true;
}

/* A large directory may stall its cells for a good part of the pause that is allowed.  So may the
 * deletion of its restored copy, and an OPEN that unpacks one, although the operator has then named
 * no pause. */
static uint64_t stall_ms(const struct mover *m)
{
    enum { NODE_BYTES_MIN = 64 }; /* In a payload, roughly. */
    if (m->order.step != GROUP_OPEN || m->order.open.adopt == 0) {
        return m->migration.large || m->remembered.deletes_copies ? m->goal.freeze_ms : 0;
    }
    const struct group_report *report = &m->asked->cell.report;
    const uint64_t bytes =
        ((uint64_t)report->outgoing.pieces + report->incoming.pieces) * GROUP_PIECE_MAX;
    const struct group_size size = {.nodes = bytes / NODE_BYTES_MIN, .bytes = bytes};
    return m->goal.freeze_ms + group_size_pause_ms(size);
}

static const char *advice_if_lost(const struct mover *m)
{
    if (!mover_recovers(m)) {
        return "";
    }
    return m->goal.lost ? "; if it is lost too, give up all lost cells in one command: lockctl "
                          "group remove CELL... --lost"
                        : "; if it is lost too, name all lost cells in one command: lockctl group "
                          "add RESTORED... --give-up CELL";
}

static void handle_no_answer(struct mover *m)
{
    const struct mover_cell *cell = &m->asked->cell;
    if (m->now_ms - m->sent_ms < m->goal.timeout_ms + stall_ms(m)) {
        const unsigned doublings =
            m->repeats < REPEAT_DOUBLINGS_MAX ? m->repeats : REPEAT_DOUBLINGS_MAX;
        if (m->repeats++ == 0) {
            send_again(m);
        } else {
            mover_wait(m, (uint64_t)REPEAT_MS << (doublings - 1), send_again);
        }
        return;
    }
    m->silent = cell;
    if (m->goal.kind == MOVER_FINISH) {
        mover_end(m, MOVER_UNREACHABLE, "the cell %.*s doesn't answer, or refuses this master",
                  SHOWN(cell->name));
    } else if (cell->name.size == 0) {
        mover_end(m, MOVER_UNREACHABLE, "no master answers at %.*s", SHOWN(cell->endpoints));
    } else {
        mover_end(m, MOVER_UNREACHABLE,
                  "the cell %.*s doesn't answer at %.*s; repeat the command when it is back, "
                  "or see: lockctl group show%s",
                  SHOWN(cell->name), SHOWN(cell->endpoints),
                  advice_if_lost(m));
    }
}

static void handle_answer(struct mover *m)
{
    if (m->until_answered && !m->answered) {
        handle_no_answer(m);
    } else if (m->until_answered && m->order.cell != 0 && m->report.cell != m->order.cell) {
        mover_retry(m, "a different cell answers at the endpoints of %.*s",
                    SHOWN(m->asked->cell.name));
    } else {
        m->on_answer(m);
    }
}

static struct bytes remember_name(struct name_buffer *room, struct bytes name)
{
    assert(name.size <= sizeof room->data);
    if (name.size > 0) {
        memcpy(room->data, name.data, name.size);
    }
    return bytes_of(room->data, name.size);
}

static void remember_report(struct peer *peer, const struct group_report *report, bool is_look)
{
    struct group_report *kept = &peer->cell.report;
    const uint64_t acls = is_look ? report->acls_digest : kept->acls_digest;
    if (is_look) {
        peer->has_recovery = group_recovery_decode(report->recovery, &peer->recovery);
        peer->cell.is_waiting = peer->has_recovery && peer->recovery.is_waiting;
    }
    *kept = *report;
    kept->acls_digest = acls;
    kept->data = bytes_of(NULL, 0);
    kept->outgoing.name = remember_name(&peer->outgoing, report->outgoing.name);
    kept->incoming.name = remember_name(&peer->incoming, report->incoming.name);
}

/* ----------------------------------------------------------- other actions */

static void set_action(struct mover *m, enum mover_action_kind kind, mover_step *then)
{
    assert(!m->has_action);
    m->action = (struct mover_action){.kind = kind};
    m->has_action = true;
    m->then = then;
}

void mover_wait(struct mover *m, uint64_t wait_ms, mover_step *then)
{
    set_action(m, MOVER_WAIT, then);
    m->action.until_ms = m->now_ms - 1 + wait_ms;
}

void mover_copy_acls(struct mover *m, const struct peer *from, const struct peer *to)
{
    set_action(m, MOVER_COPY_ACLS, mover_survey);
    m->action.source = from->cell.endpoints;
    m->action.endpoints = to->cell.endpoints;
    m->action.cell = to->cell.name;
    m->action.id = to->cell.id;
    m->action.source_id = from->cell.id;
    m->action.joining = mover_is_joining(to);
    m->action.is_former = to->cell.report.membership == GROUP_FORMER;
}

/* Waits for a backoff, and then starts over by reading the cells' state.  Fails with the given
 * message instead if the retries have lasted for `goal.timeout_ms`.  The backoff is random, so that
 * two competing runs of `lockctl group` don't keep blocking each other. */
void mover_retry(struct mover *m, const char *format, ...)
{
    if (m->blocked_ms == 0) {
        m->blocked_ms = m->now_ms;
    }
    const bool yields = m->goal.kind == MOVER_FINISH;
    if (yields || m->now_ms - m->blocked_ms >= m->goal.timeout_ms) {
        char reason[MOVER_TEXT_MAX];
        va_list arguments;
        va_start(arguments, format);
        vsnprintf(reason, sizeof reason, format, arguments);
        va_end(arguments);
        mover_end(m, MOVER_CONTENDED, "%s%s", reason,
                  yields ? ""
                         : "; if another 'lockctl group' is running, wait for it to finish, then "
                           "repeat the command");
        return;
    }
    const unsigned doublings =
        m->retries < RETRY_DOUBLINGS_MAX ? m->retries++ : RETRY_DOUBLINGS_MAX;
    mover_wait(m, 1 + group_mix(m->random) % ((uint64_t)RETRY_MS << doublings), mover_survey);
}

bool mover_await_twophase(struct mover *m, enum group_verdict verdict, mover_step *again)
{
    /* Wait while a prepared transaction blocks the request.  After about 0.6 s, return false, so
     * that the caller uses mover_retry(), which can time out. */
    enum { WAITS_MAX = 64, WAIT_MS = 10 };
    if (verdict != GROUP_RESERVED || ++m->reserved_waits % WAITS_MAX == 0) {
        return false;
    }
    mover_wait(m, WAIT_MS, again);
    return true;
}

void mover_retry_refused(struct mover *m)
{
    const enum group_verdict verdict =
        m->report.verdict == GROUP_DONE ? GROUP_OUTDATED : m->report.verdict;
    mover_retry(m, "the cell %.*s refuses: %s", SHOWN(m->asked->cell.name),
                group_verdict_text(verdict));
}

void mover_progress(struct mover *m)
{
    m->blocked_ms = 0;
    m->retries = 0;
}

/* --------------------------------------------------------- ending the mover */

void mover_end(struct mover *m, enum mover_outcome outcome, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(m->text, sizeof m->text, format, arguments);
    va_end(arguments);
    m->outcome = outcome;
    give_up(m);
}

void mover_done(struct mover *m)
{
    if (m->goal.acls_from.size > 0 && !m->remembered.has_used_acls_from) {
        mover_note(m, "--acls-from had no effect: the root cell wasn't lost, or an earlier command "
                      "has replaced it; check the access lists, and lockctl credential list");
    }
    m->outcome = MOVER_DONE;
    finish(m);
}

void mover_out_of_memory(struct mover *m)
{
    mover_end(m, MOVER_NO_MEMORY, "out of memory");
}

/* Ends the mover after a failure.  First tries once to cancel the migrations that it has announced,
 * because they make clients wait for a destination cell that may be down. */
static void give_up(struct mover *m)
{
    if (m->window.from != NULL && m->window.from != m->asked) {
        mover_send_once(m, m->window.from, (struct group_order){.step = GROUP_WITHDRAW}, finish);
    } else {
        finish(m);
    }
}

static void finish(struct mover *m)
{
    set_action(m, MOVER_END, /* then= */ NULL);
    m->action.outcome = m->outcome;
    m->action.text = m->text;
    if (m->silent != NULL) {
        m->action.endpoints = m->silent->endpoints;
        m->action.cell = m->silent->name;
        m->action.id = m->silent->id;
    }
}

/* -------------------------------------------------------- progress messages */

/* Queues a progress message for the user.  If memory runs out, the message is silently dropped. */
void mover_note(struct mover *m, const char *format, ...)
{
    if (m->notes_capacity - m->notes_size < MOVER_TEXT_MAX) {
        const size_t capacity = 2 * m->notes_capacity + MOVER_TEXT_MAX;
        char *notes = realloc(m->notes, capacity);
        if (notes == NULL) {
            return;
        }
        m->notes = notes;
        m->notes_capacity = capacity;
    }
    char *note = m->notes + m->notes_size;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(note, MOVER_TEXT_MAX, format, arguments);
    va_end(arguments);
    m->notes_size += strlen(note) + 1;
    m->noted_ms = m->now_ms;
}

bool mover_note_due(const struct mover *m, uint64_t interval_ms)
{
    return m->noted_ms == 0 || m->now_ms - m->noted_ms >= interval_ms;
}
