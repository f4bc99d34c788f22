/* SPDX-License-Identifier: Apache-2.0
 *
 * log.c -- logs what the service reports to the operator.
 */
#include "lockd/loop/internal.h"

#include "lockd/os/trace.h"
#include "paxos/describe.h"

#include <stdio.h>

/* -------------------------------------------------------------------- notes */

static enum trace_level note_level(enum paxos_note_kind kind)
{
    switch (kind) {
    case PAXOS_NOTE_STEPPED_DOWN:
    case PAXOS_NOTE_IDENTITY_REFUSED:
    case PAXOS_NOTE_FOUNDER_LOST:
    case PAXOS_NOTE_FOUNDER_MISSED:
    case PAXOS_NOTE_MEMBERS_DIFFER:
    case PAXOS_NOTE_TERMS_DIFFER:
    case PAXOS_NOTE_NOT_A_MEMBER:
    case PAXOS_NOTE_OTHER_CELL:
    case PAXOS_NOTE_OLD_INCARNATION:
    case PAXOS_NOTE_DISK_STALLED:
    case PAXOS_NOTE_DISK_SLOW:
    case PAXOS_NOTE_TIE_BREAKER:
    case PAXOS_NOTE_ASKS_TO_JOIN:
    case PAXOS_NOTE_JOINING:
    case PAXOS_NOTE_ROLLED_BACK:
    case PAXOS_NOTE_OLD_BUILD:
        return TRACE_WARN;
    case PAXOS_NOTE_ENDED:
    case PAXOS_NOTE_DIGEST_OWN:
    case PAXOS_NOTE_DIGEST_OTHERS:
    case PAXOS_NOTE_DIGEST_NOBODY:
        return TRACE_ERROR;
    case PAXOS_NOTE_FOLLOWING:
    case PAXOS_NOTE_PREVOTING:
    case PAXOS_NOTE_PREPARING:
    case PAXOS_NOTE_LEADING:
    case PAXOS_NOTE_SERVING:
    case PAXOS_NOTE_RELEASED:
    case PAXOS_NOTE_PINNED:
    case PAXOS_NOTE_FORMED:
    case PAXOS_NOTE_MEMBERS:
    case PAXOS_NOTE_PROMOTING:
    case PAXOS_NOTE_JOINED:
    case PAXOS_NOTE_RECEIVING:
    case PAXOS_NOTE_RECEIVED:
    case PAXOS_NOTE_SAME:
    case PAXOS_NOTES:
        break;
    }
    return TRACE_INFO;
}

static void log_note(struct loop *l, uint64_t now_ms, const struct paxos_note *note)
{
    l->meter.master_changes +=
        note->kind == PAXOS_NOTE_FOLLOWING || note->kind == PAXOS_NOTE_LEADING;
    char text[256];
    const bool repeated = l->note_ms != 0 && note->kind == l->note.kind &&
                          note->a == l->note.a && note->b == l->note.b;
    if (repeated && now_ms - l->note_ms < LOOP_NOTE_MS) {
        l->note_repeats++;
        return;
    }
    if (l->note_repeats > 0) {
        trace_event(TRACE_INFO, "paxos.repeated", trace_number("times", l->note_repeats),
                    trace_text("note", paxos_describe_note(&l->note, text, sizeof text)));
    }
    trace_event(note_level(note->kind), "paxos",
                trace_text("note", paxos_describe_note(note, text, sizeof text)));
    l->note = *note;
    l->note_ms = now_ms;
    l->note_repeats = 0;
}

/* -------------------------------------------------------------------- ownership */

static void log_session(const struct service_ownership *ownership, const char *session,
                        const char *label)
{
    const enum service_ownership_kind kind = ownership->kind;
    const struct trace_field id = trace_text("session", session);
    const struct trace_field client = trace_text("label", label);
    if (kind == SERVICE_OWNER_OPENED) {
        trace_event(TRACE_INFO, "session.opened", id, client);
    } else if (kind == SERVICE_OWNER_CLOSED) {
        trace_event(TRACE_INFO, "session.closed", id, client);
    } else if (kind == SERVICE_OWNER_ENDING) {
        char by[LEASE_PRINCIPAL_MAX + 1];
        snprintf(by, sizeof by, "%.*s", (int)ownership->by.size,
                 (const char *)ownership->by.data);
        trace_event(TRACE_INFO, "session.ending", id, client, trace_text("by", by));
    } else {
        trace_event(TRACE_INFO, "session.expired", id, client,
                    trace_text("reason", ownership->was_ending
                                             ? "an operator ended it"
                                             : "no KeepAlive for as long as its lease"));
    }
}

static void log_lock(const char *cell, const struct service_ownership *ownership,
                     const char *session, const char *label)
{
    char path[sizeof "/ls//" + SERVICE_CELL_MAX + LEASE_PATH_MAX];
    snprintf(path, sizeof path, "/ls/%s/%.*s", cell, (int)ownership->path.size,
             (const char *)ownership->path.data);
    const struct trace_field name = trace_text("name", path);
    const struct trace_field token = trace_number("token", ownership->token);
    const struct trace_field id = trace_text("session", session);
    const struct trace_field client = trace_text("label", label);
    if (ownership->kind == SERVICE_OWNER_GRANTED) {
        trace_event(
            TRACE_INFO, "lock.granted", name, token, id, client,
            trace_text("mode", ownership->mode == LEASE_SHARED ? "shared" : "exclusive"));
    } else if (ownership->kind == SERVICE_OWNER_RELEASED) {
        trace_event(TRACE_INFO, "lock.released", name, token, id, client,
                    trace_text("reason", ownership->closed ? "its session was closed"
                                                           : "its holder released it"));
    } else {
        trace_event(TRACE_INFO, "lock.lost", name, token, id, client,
                    trace_text("reason", "its session expired"),
                    trace_number("lock_delay_ms", ownership->delay_ms));
    }
}

static void log_owner(const char *cell, const struct service_ownership *ownership)
{
    char session[17], label[LEASE_LABEL_MAX + 1];
    const bool is_loss = service_is_loss(ownership->kind);
    if (ownership->omitted > 0) {
        trace_event(TRACE_INFO, "log.suppressed",
                    trace_text("event", is_loss ? "session.expired, lock.lost"
                                                : "session and lock events"),
                    trace_number("lines", ownership->omitted));
    }
    snprintf(session, sizeof session, "%016llx", (unsigned long long)ownership->session);
    snprintf(label, sizeof label, "%.*s", (int)ownership->label.size,
             (const char *)ownership->label.data);
    if (ownership->kind >= SERVICE_OWNER_GRANTED) {
        log_lock(cell, ownership, session, label);
    } else {
        log_session(ownership, session, label);
    }
}

/* ------------------------------------------------------------------ orphans */

static void log_orphan(struct loop *l, uint64_t now_ms)
{
    const struct service_orphan orphan = service_orphan(l->service, now_ms);
    const bool was_orphaned = l->orphan_cause != SERVICE_ORPHAN_NONE;
    const bool was_replaced = l->orphan_cause == SERVICE_ORPHAN_REPLACED;
    const bool is_orphaned = orphan.cause != SERVICE_ORPHAN_NONE;
    l->orphan_cause = orphan.cause;
    if (orphan.cause == SERVICE_ORPHAN_REPLACED && !was_replaced) {
        trace_event(TRACE_ERROR, "replica.orphaned", trace_number("peer", orphan.peer),
                    trace_text("reason", "no master, and the cell at the peer's address was "
                                         "recovered or restored from this one"),
                    trace_text("consequence", "this replica doesn't campaign, and sequential reads "
                                              "are refused"),
                    trace_text("help", "keep one of the two cells; to keep this one, as after a "
                                       "drill, stop the other, move its stores away, wait a "
                                       "minute, and restart this replica; otherwise stop it, and "
                                       "see `lockctl health`"));
    } else if (is_orphaned && !was_orphaned) {
        trace_event(TRACE_ERROR, "replica.orphaned", trace_number("peer", orphan.peer),
                    trace_text("reason", orphan.cause == SERVICE_ORPHAN_OTHER_CELL
                                             ? "no master, and the peer has a different cell id"
                                             : "no master, and the replica at the peer's address "
                                               "doesn't accept this one as a member"),
                    trace_text("consequence", "sequential reads are refused"),
                    trace_text("help", "if the cell serves without this replica, stop it, delete "
                                       "its data_dir, and add its host under a new id; otherwise "
                                       "keep the store; see `lockctl health`"));
    } else if (was_orphaned && !is_orphaned) {
        trace_event(TRACE_INFO, "replica.not_orphaned",
                    trace_text("reason", "its cell has a master again"));
    }
}

void loop_log(struct loop *l, uint64_t now_ms, const struct service_output *output)
{
    for (uint32_t i = 0; i < output->notes_count; i++) {
        log_note(l, now_ms, &output->notes[i]);
    }
    for (uint32_t i = 0; i < output->ownership_count; i++) {
        log_owner(output->group[0] != '\0' ? output->group : l->config->cell,
                  &output->ownership[i]);
    }
    log_orphan(l, now_ms);
}
