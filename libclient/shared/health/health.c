/* SPDX-License-Identifier: Apache-2.0
 *
 * health.c -- judges a cell by the answers of its replicas, and keeps the findings.
 *
 * Most problems are in the master's status, which covers all members.  Replicas without a state
 * report that themselves.
 */
#include "libclient/shared/health/internal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* --------------------------------------------------------------------- findings */

void health_begin(struct health *h, enum health_verdict verdict, const char *format, ...)
{
    h->verdict = verdict;
    h->count = h->group_count = 0;
    h->is_unconfirmed = verdict == HEALTH_UNKNOWN;
    h->failed = false;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(h->summary, sizeof h->summary, format, arguments);
    va_end(arguments);
}

static bool grow(struct health *h)
{
    const uint32_t capacity = h->capacity == 0 ? 8 : 2 * h->capacity;
    struct health_finding *findings = realloc(h->findings, capacity * sizeof *findings);
    if (findings == NULL) {
        return false;
    }
    h->findings = findings;
    h->capacity = capacity;
    return true;
}

void health_add(struct health *h, uint64_t replica, const char *format, ...)
{
    if (h->count == h->capacity && !grow(h)) {
        h->failed = true;
        return;
    }
    struct health_finding *finding = &h->findings[h->count++];
    finding->replica = replica;
    finding->cell = 0;
    finding->command = 0;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(finding->text, sizeof finding->text, format, arguments);
    va_end(arguments);
}

void health_note_command(struct health *h, const char *before)
{
    struct health_finding *finding = h->count > 0 ? &h->findings[h->count - 1] : NULL;
    const char *found = finding != NULL ? strstr(finding->text, before) : NULL;
    if (found != NULL) {
        finding->command = (size_t)(found - finding->text) + strlen(before);
    }
}

void health_add_command(struct health *h, const char *text, const char *command)
{
    health_add(h, /* replica= */ 0, "%s%s", text, command);
    health_note_command(h, text);
}

void health_free(struct health *h)
{
    free(h->findings);
    *h = (struct health){.count = 0};
}

void health_print_finding(const struct health_finding *finding, char ret_line[HEALTH_LINE_MAX])
{
    if (finding->replica == 0) {
        snprintf(ret_line, HEALTH_LINE_MAX, "%s", finding->text);
    } else {
        snprintf(ret_line, HEALTH_LINE_MAX, "replica %" PRIu64 " %s", finding->replica,
                 finding->text);
    }
}

const char *health_word(enum health_verdict verdict)
{
    switch (verdict) {
    case HEALTH_HEALTHY:
        return "healthy";
    case HEALTH_WEAK:
        return "weak";
    case HEALTH_DOWN:
        return "down";
    case HEALTH_FORMING:
        return "forming";
    case HEALTH_FOLLOWER:
        return "follower";
    case HEALTH_NO_MASTER:
        return "no master";
    case HEALTH_UNKNOWN:
        return "unknown";
    }
    assert(false && "there is no other verdict");
    return "?";
}

/* ---------------------------------------------------------------------- members */

bool health_is_silent(const struct wire_status *master, const struct wire_member *m)
{
    /* If the cell is weak, name every member that `survives` leaves out. */
    const bool missed = !m->read_replica && master->survives < health_allowed_failures(master);
    const uint64_t silent_ms = missed ? NOT_COUNTED_MS : SILENT_MS;
    return !m->heard || m->heard_ms_ago >= silent_ms;
}

/* The advice for a replica that is down.  The status doesn't show whether its store was
 * retired, but such a replica refuses to start, with a message in these words. */
#define REPAIR                                                                                   \
    "; start it, or if its disk is lost or it reports at startup that it no longer takes part: "
#define REPLACE "lockctl member replace %" PRIu64 " NEW HOST:PORT"

static void add_contact(struct health *h, const struct wire_member *m, bool answers)
{
    if (answers) {
        health_add(h, m->id,
                   "is running, but the master has no contact with it at %.*s: check the network "
                   "between them, and the logs of both",
                   health_width(m->peer), m->peer.chars);
        return;
    }
    if (!m->heard && m->read_replica) {
        /* A new master can't tell whether it has ever run. */
        health_add(h, m->id,
                   "at %.*s is a read replica, and has no contact with the master" REPAIR REPLACE,
                   health_width(m->peer), m->peer.chars, m->id);
        health_note_command(h, REPAIR);
        return;
    }
    if (!m->heard && m->learner) {
        health_add(h, m->id, "at %.*s was added and has not connected yet: start it there",
                   health_width(m->peer), m->peer.chars);
        return;
    }
    if (!m->heard) {
        health_add(
            h, m->id,
            "at %.*s is down or cut off: the master has no contact with it" REPAIR REPLACE,
            health_width(m->peer), m->peer.chars, m->id);
    } else {
        health_add(h, m->id,
                   "at %.*s%s is down or cut off: its last message to the master was %.1f s "
                   "ago" REPAIR REPLACE,
                   health_width(m->peer), m->peer.chars, m->read_replica ? ", a read replica," : "",
                   (double)m->heard_ms_ago / 1000, m->id);
    }
    health_note_command(h, REPAIR);
}

/* Whether the member `m` of the master's cell is among the replicas that have answered. */
static bool has_answered(const struct wire_status *master, const struct wire_member *m,
                         const struct health_answer *answers, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct wire_status *status = answers[i].status;
        if (status != NULL && status->replica == m->id &&
            health_same_text(status->cell_id, master->cell_id)) {
            return true;
        }
    }
    return false;
}

void health_add_progress(struct health *h, const struct wire_member *m)
{
    if (m->learner && !m->read_replica && m->heard) {
        health_add(h, m->id, "is catching up, %" PRIu64 " slots behind, and isn't a voter yet",
                   m->behind);
    } else if (m->behind >= BEHIND_SLOTS) {
        health_add(h, m->id, "lags: its disk is %" PRIu64 " slots behind", m->behind);
    }
    if (m->disk_ms >= DISK_MS) {
        health_add(h, m->id, "has a slow disk: a write took %.1f s recently",
                   (double)m->disk_ms / 1000);
    }
    if (m->low_space) {
        health_add(h, m->id, "has a disk that is nearly full");
    }
    if (m->low_memory) {
        health_add(h, m->id, "%s",
                   m->learner && !m->read_replica
                       ? "has little memory left, and won't become a voter: give it more"
                       : "has little memory left: give it more, delete what isn't needed, or keep "
                         "less history (`lockctl settings`)");
    }
}

void health_add_state(struct health *h, const struct wire_status *status)
{
    if (health_is_orphan(status)) {
        health_add_orphan(h, status);
        return;
    }
    for (uint32_t i = 0; i < status->warnings_count; i++) {
        health_add(h, status->replica, "warns: %.*s", health_width(status->warnings[i]),
                   status->warnings[i].chars);
    }
    health_add_budgets(h, status);
    if (status->receiving > 0) {
        health_add(h, status->replica, "%s and is fetching the snapshot of slot %" PRIu64,
                   status->stateless ? "has no state yet" : "lags", status->receiving);
    } else if (status->stateless) {
        health_add(h, status->replica, "has no state yet and is waiting for a snapshot");
    }
}

/* ------------------------------------------------------------------------- cell */

/* Returns for how many more seconds a restored cell grants no locks.  Rounds up, so that a
 * message doesn't show 0 s too early. */
static uint64_t closed_s(const struct wire_status *master)
{
    return (master->closed_ms + 999) / 1000;
}

uint64_t health_count_read_replicas(const struct wire_status *master)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < master->members_count; i++) {
        count += master->members[i].read_replica;
    }
    return count;
}

uint64_t health_allowed_failures(const struct wire_status *master)
{
    const uint64_t size = master->members_count - health_count_read_replicas(master);
    return size > 0 ? (size - 1) / 2 : 0;
}

uint64_t health_count_voters(const struct wire_status *master)
{
    uint64_t voters = 0;
    for (uint32_t i = 0; i < master->members_count; i++) {
        voters += !master->members[i].learner;
    }
    return voters;
}

/* The status doesn't show how little space is left.  Below half of the reserve, the cell also
 * refuses new sessions, which clients need for locks. */
#define REFUSED_LOCKS                                                                          \
    "; so are locks on files that don't exist, and with even less space all locks for new "    \
    "clients"

/* Adds the findings from the master's status.  `answers` shows which members are running. */
static void add_cell(struct health *h, const struct wire_status *master,
                     const struct health_answer *answers, size_t count)
{
    const struct wire_member *last = NULL; /* The voter that has the least of the log. */
    bool is_explained = master->survives >= health_allowed_failures(master);
    for (uint32_t i = 0; i < master->members_count; i++) {
        const struct wire_member *m = &master->members[i];
        if (health_is_silent(master, m)) {
            add_contact(h, m, has_answered(master, m, answers, count));
        }
        if (m->learner || health_is_silent(master, m)) {
            is_explained = is_explained || !m->read_replica;
        } else if (m->id != master->replica &&
                   (last == NULL || m->durable_slot < last->durable_slot)) {
            last = m;
        }
        health_add_progress(h, m);
    }
    if (!is_explained && last != NULL) {
        health_add(h, last->id, "needs a snapshot before it can stand in for another voter");
    }
    if (master->low_space) {
        health_add(h, 0,
                   "writes that need space are refused, because too many disks are nearly "
                   "full" REFUSED_LOCKS);
    }
    if (master->low_memory) {
        health_add(h, 0,
                   "writes that need space are refused, because a replica has little memory "
                   "left" REFUSED_LOCKS);
    }
    if (master->closed_ms > 0) {
        health_add(h, 0,
                   "no lock is granted for another %" PRIu64
                   " s, because the cell was restored, and clients of the old one may still "
                   "rely on their locks: wait",
                   closed_s(master));
    }
}

static bool is_voter_in_contact(const struct wire_status *master, uint64_t id)
{
    for (uint32_t i = 0; i < master->members_count; i++) {
        if (master->members[i].id == id) {
            return !master->members[i].learner && !health_is_silent(master, &master->members[i]);
        }
    }
    return false;
}

/* Returns a voter that the master reaches, but the voter with this status doesn't; else NULL.  The
 * two need that link only when the master fails. */
static const struct wire_member *broken_link(const struct wire_status *master,
                                             const struct wire_status *status)
{
    const bool is_voter = health_same_text(status->cell_id, master->cell_id) &&
                          is_voter_in_contact(master, status->replica);
    for (uint32_t i = 0; is_voter && i < status->members_count; i++) {
        if (status->members[i].unreachable && is_voter_in_contact(master, status->members[i].id)) {
            return &status->members[i];
        }
    }
    return NULL;
}

/* A recovery or a restore gives a cell a new id, so the old and the new cell can both serve.  In a
 * group, the map admits only one of them. */
static bool is_rival(const struct wire_status *master, const struct wire_status *status)
{
    return status->serving && health_same_text(status->cell, master->cell) &&
           !health_same_text(status->cell_id, master->cell_id) && master->group.size == 0 &&
           status->group.size == 0;
}

/* Returns the start of the summary for a fault that the master's own status doesn't show, or "". */
static const char *hidden_fault(const struct wire_status *master,
                                const struct health_answer *answers, size_t count)
{
    const char *fault = "";
    for (size_t i = 0; i < count; i++) {
        const struct wire_status *status = answers[i].status;
        if (status != NULL && is_rival(master, status)) {
            return "two cells of this name serve; ";
        }
        if (status != NULL && broken_link(master, status) != NULL) {
            fault = "a link between replicas needs repair; ";
        }
    }
    return fault;
}

static void add_hidden_fault(struct health *h, const struct wire_status *master,
                             const struct health_answer *answer)
{
    const struct wire_member *m = broken_link(master, answer->status);
    if (is_rival(master, answer->status)) {
        health_add(h, 0,
                   "%s is the master of a second cell of this name, with the id %.*s, and both "
                   "grant the same locks: stop all replicas of one of the two cells",
                   answer->endpoint, health_width(answer->status->cell_id),
                   answer->status->cell_id.chars);
    } else if (m != NULL) {
        health_add(h, answer->status->replica,
                   "can't connect to replica %" PRIu64 " at %.*s, so the two may not replace a "
                   "failed master: check the firewall, and peer.unreachable in its log",
                   m->id, health_width(m->peer), m->peer.chars);
    }
}

void health_judge_cell(struct health *h, const struct wire_status *master,
                       const struct health_answer *answers, size_t count)
{
    if (health_judge_orphans(h, master, answers, count)) {
        return;
    }
    if (master == NULL || health_is_withheld(master)) {
        health_judge_without_master(h, master, answers, count);
        return;
    }
    if (master->group_waiting) {
        health_judge_waiting(h, master);
        return;
    }
    const uint64_t voters = health_count_voters(master);
    const uint64_t allowed = health_allowed_failures(master);
    const bool refuses_growth = master->low_space || master->low_memory;
    const bool serves_names = !master->group_restored && !master->group_given_up;
    const bool is_shut_out = health_is_shut_out(master);
    const char *fault = hidden_fault(master, answers, count);
    const bool healthy = master->survives >= allowed && !refuses_growth && fault[0] == '\0' &&
                         master->closed_ms == 0 && serves_names && !is_shut_out;
    char closed[64] = "";
    if (!serves_names) {
        snprintf(closed, sizeof closed, "no name is served; ");
    } else if (master->closed_ms > 0) {
        snprintf(closed, sizeof closed, "no lock is granted for another %" PRIu64 " s; ",
                 closed_s(master));
    } else if (is_shut_out) {
        snprintf(closed, sizeof closed, "a link to another cell needs repair; ");
    }
    const uint64_t read_replicas = health_count_read_replicas(master);
    char besides[48] = "";
    if (read_replicas > 0) {
        snprintf(besides, sizeof besides, "; %" PRIu64 " read replica%s", read_replicas,
                 read_replicas == 1 ? "" : "s");
    }
    health_begin(h, healthy ? HEALTH_HEALTHY : HEALTH_WEAK,
                 "%s%s%s%" PRIu64 " voter%s, survives %" PRIu64 " more failure%s of the %" PRIu64
                 " that its size allows%s",
                 fault, closed, refuses_growth ? "writes that need space are refused; " : "",
                 voters, voters == 1 ? "" : "s", master->survives,
                 master->survives == 1 ? "" : "s", allowed, besides);
    health_add_member(h, master);
    h->group_count = h->count;
    add_cell(h, master, answers, count);
    for (size_t i = 0; i < count; i++) {
        const struct health_answer *answer = &answers[i];
        if (answer->status != NULL && answer->foreign) {
            if (master->group.size > 0 && health_same_text(answer->status->group, master->group)) {
                continue; /* Clients of a group should have the endpoints of several cells. */
            }
            health_add(h, 0,
                       "%s belongs to another cell, %.*s: clients given both may use either",
                       answer->endpoint, health_width(answer->status->cell),
                       answer->status->cell.chars);
        } else if (answer->status != NULL && !answer->duplicate) {
            add_hidden_fault(h, master, answer);
            health_add_state(h, answer->status);
            if (!health_is_orphan(answer->status)) {
                health_add_revocations(h, answer->status, answers, count);
            }
        }
    }
}
