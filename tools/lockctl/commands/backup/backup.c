/* SPDX-License-Identifier: Apache-2.0
 *
 * backup.c -- fetches a snapshot of a cell's state, piece by piece, and reports good backups.
 *
 *     choose a replica --> first piece --> next piece ... --> last piece
 *            ^                                 |
 *            '---- the replica is down, or has dropped the snapshot
 *
 * A replica keeps its snapshot while clients read it.  So if a connection breaks, lockctl
 * requests the next piece from the same replica over a new connection.  Only if that fails does
 * it start again from the first piece, at another replica if there is one.
 */
#include "tools/lockctl/commands/backup/backup.h"

#include "paxos/base/min_max.h"
#include "tools/lockctl/commands/backup/transfer.h"
#include "tools/lockctl/os/clock.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum {
    PAUSE_MS = 200,
    PROGRESS_MS = 500, /* Between two progress messages. */
    FAILURES_MAX = 5,  /* Failures in a row until lockctl tries another replica. */
    LOSSES_MAX = 10,   /* Unfinished snapshots until the backup fails. */
    LAG_MS = 3000,     /* How long to wait for a replica's tables to catch up with the
                        * acknowledged writes.  They take about a second. */
    CONFIRM_MS = 5000, /* How long to wait for a master's confirmation; outlasts an election. */
    ROUND_MS = 1000,   /* Ample for a confirmation, with the default heartbeats. */
    LEVEL_WITHOUT_AGES = 3, /* The cell may have members of 0.1.0, which report no age. */
};

static_assert(CELL_ENDPOINTS_MAX <= 32, "each is a bit");

struct backup {
    const struct lockctl *ctl;
    struct master *master;
    struct transfer transfer;
    size_t source;             /* The endpoint in use; CELL_ENDPOINTS_MAX: none. */
    uint32_t tried;            /* The endpoints tried since the last piece came, a bit each. */
    unsigned failures;         /* In a row. */
    unsigned losses;           /* Snapshots that ended after some of their pieces. */
    bool denied;               /* By an endpoint; at another, this client may have the right. */
    bool refused;              /* `why` is a refusal, as of a certificate. */
    bool omits_level;          /* The source has refused `max_level`: it is older than 0.4.0. */
    uint64_t start_ms;
    uint64_t slot_min; /* Includes all writes acknowledged before the start; 0: not known. */
    uint64_t confirm_deadline_ms; /* Until then, wait for `slot_min`. */
    bool only_current;            /* Wait for it beyond that time too. */
    bool asks_all;                /* Although the only endpoint is a local socket. */
    bool unconfirmed;             /* A replica is ready, but `slot_min` is not known yet. */
    uint64_t lag_deadline_ms; /* Until then, wait for the best replica to reach `slot_min`. */
    uint64_t received_ms;        /* When the last piece came, else the start; for --timeout. */
    uint64_t progress_ms;        /* When the last progress message was printed. */
    char why[BACKUP_WHY_MAX];    /* The reason of the last failure. */
    char denial[BACKUP_WHY_MAX]; /* The replica's message, with `denied`. */
    const char *denial_advice;   /* What to append to a denial from `source`. */
};

/* --------------------------------------------------------------------- progress */

static void show_progress(struct backup *b, bool last)
{
    const uint64_t now_ms = clock_now_ms();
    if (!isatty(STDERR_FILENO) || (!last && now_ms < b->progress_ms + PROGRESS_MS)) {
        return;
    }
    b->progress_ms = now_ms;
    fprintf(stderr, "\rlockctl: backup: %.1f MiB, %" PRIu64 " rows%s",
            (double)b->transfer.bytes / (1024 * 1024), backup_rows(b->transfer.file),
            last ? "\n" : "");
}

/* ----------------------------------------------------------------------- source */

/* How suitable a replica is; the higher, the better.  Followers are best: the master has other
 * work, and a learner or a read replica may lag.  0: the replica has no state, or didn't answer. */
static unsigned rank_of(const struct cell_status *s, size_t endpoint)
{
    const struct view *view = &s->views[endpoint];
    if (!view->answered || view->status->stateless) {
        return 0;
    }
    const struct wire_member *member = cell_status_member(s->master, view->status->replica);
    if (view->status->serving) {
        return 2;
    }
    return member != NULL && member->learner ? 1 : 3;
}

/* The best endpoint that is not in `tried`; CELL_ENDPOINTS_MAX: there is none. */
static size_t best_source(const struct backup *b)
{
    const struct cell_status *s = &b->master->cell_status;
    size_t best = CELL_ENDPOINTS_MAX;
    for (size_t i = 0; i < s->count; i++) {
        if (rank_of(s, i) > 0 && (b->tried >> i & 1) == 0 &&
            (best == CELL_ENDPOINTS_MAX || rank_of(s, i) > rank_of(s, best))) {
            best = i;
        }
    }
    return best;
}

/* Asks only the first endpoint.  Its status is valid until the next request. */
static void take_own_status(struct cell *cell, uint64_t deadline_ms,
                            struct cell_status *ret_status)
{
    struct wire_request request = {
        .method = OP_CELL_STATUS, .if_generation = LEASE_ANY, .if_instance = LEASE_ANY};
    struct wire_reply reply;
    *ret_status = (struct cell_status){.count = 1};
    if (cell_call(cell, /* endpoint= */ 0, &request, deadline_ms, &reply) == CELL_ANSWERED &&
        reply.error == WIRE_OK) {
        ret_status->views[0] = (struct view){.answered = true, .status = reply.status};
    } else {
        snprintf(ret_status->views[0].trouble, sizeof ret_status->views[0].trouble, "%s",
                 cell_trouble(cell, /* endpoint= */ 0));
    }
}

/* The replica at a local socket sends the backup itself, and lockctl contacts no other: it may
 * have no certificate for them.  That needs a replica with a state, and one that reports its
 * age. */
static const struct cell_status *take_status(struct master *m, bool of_all)
{
    struct cell_status *s = &m->cell_status;
    const uint64_t deadline_ms = clock_now_ms() + m->ctl->timeout_ms;
    cell_status_free(s);
    if (!of_all && cell_is_local(m->cell) && cell_endpoint_count(m->cell) == 1) {
        take_own_status(m->cell, deadline_ms, s);
        const struct wire_status *own = s->views[0].status;
        if (own == NULL || (!own->stateless && own->level > LEVEL_WITHOUT_AGES)) {
            return s;
        }
        cell_status_free(s);
    }
    cell_status_take(m->cell, deadline_ms, s);
    return s;
}

/* A slot that includes all writes acknowledged before `start_ms`; 0: none is known yet.  A
 * replica shows that by the age of its state, which a majority has confirmed.  A master's word
 * isn't enough, because it may have been replaced.  `asked_ms`: a time before `s` was
 * requested. */
static uint64_t confirmed_slot(const struct cell_status *s, uint64_t start_ms,
                               uint64_t asked_ms)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct wire_status *status = s->views[i].status;
        if (s->views[i].answered && !cell_status_is_foreign(s->master, status) &&
            status->has_age && start_ms + status->age_ms < asked_ms) {
            return status->slot_applied;
        }
    }
    const bool reports_no_age =
        s->master != NULL && !s->master->has_age && s->master->level <= LEVEL_WITHOUT_AGES;
    return reports_no_age ? s->master->slot_applied : 0;
}

/* Does every endpoint refuse this client, so that waiting is useless? */
static bool is_locked_out(const struct cell *cell)
{
    bool refused = true;
    for (size_t i = 0; i < cell_endpoint_count(cell); i++) {
        refused = refused && cell_is_refused(cell, i);
    }
    return refused;
}

/* Is there still hope for a confirmation?  A follower needs about three heartbeats for one.  If
 * those are so rare that it hasn't come, the master itself is the last resort. */
static bool keeps_waiting(struct backup *b, const struct wire_status *source)
{
    const uint64_t now_ms = clock_now_ms();
    if (now_ms >= b->confirm_deadline_ms && !b->asks_all && source->master != 0 &&
        !source->serving && b->master->cell_status.count == 1) {
        b->asks_all = true;
        b->confirm_deadline_ms = now_ms + min_of(ROUND_MS, b->ctl->timeout_ms / 8);
        return true;
    }
    return b->only_current || now_ms < b->confirm_deadline_ms;
}

/* A read makes the master confirm its state at once, even if the read is denied.  Mostly a
 * heartbeat has done that earlier.  Ends the validity of a status from take_own_status(). */
static void cause_round(const struct backup *b, const struct cell_status *s)
{
    const struct wire_request request = {.method = OP_NODE_STAT,
                                         .name = text_of("/ls/local"),
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY};
    const uint64_t now_ms = clock_now_ms();
    const bool is_late = now_ms >= b->start_ms + min_of(ROUND_MS, b->ctl->timeout_ms / 8);
    for (size_t i = 0; is_late && i < s->count; i++) {
        if (s->views[i].answered && s->views[i].status->serving) {
            struct wire_reply reply;
            (void)cell_call(b->master->cell, i, &request, now_ms + PAUSE_MS, &reply);
        }
    }
}

static const char *denial_advice(const struct lockctl *ctl, const struct wire_status *status)
{
    if (health_is_withheld(status)) {
        return identity_advice(ctl);
    }
    return cell_status_denies_without_reason(status)
               ? "; only root may do this, on the machine of any replica: lockctl --endpoints "
                 "unix:DATA_DIR/lockd.sock backup ..."
               : "";
}

/* Chooses a replica to fetch a new snapshot from.  False: none is suitable now. */
static bool choose_source(struct backup *b)
{
    const uint64_t asked_ms = clock_now_ms();
    const struct cell_status *s = take_status(b->master, b->asks_all);
    if (b->slot_min == 0) {
        b->slot_min = confirmed_slot(s, b->start_ms, asked_ms);
        b->lag_deadline_ms = clock_now_ms() + LAG_MS;
    }
    b->unconfirmed = b->refused = false;
    const size_t best = best_source(b);
    if (best == CELL_ENDPOINTS_MAX) {
        for (size_t i = s->count; b->tried == 0 && i-- > 0;) {
            if (!s->views[i].answered &&
                (i + 1 == s->count || cell_is_refused(b->master->cell, i))) {
                snprintf(b->why, sizeof b->why, "%.100s: %.300s%.100s",
                         cell_endpoint(b->master->cell, i), s->views[i].trouble,
                         cell_tls_advice(b->master->cell, i));
                b->refused = cell_is_refused(b->master->cell, i);
            }
        }
        b->tried = 0; /* The next call tries them all again. */
        return false;
    }
    const struct wire_status *status = s->views[best].status;
    /* A replica that hides its status from this client will refuse the backup too. */
    b->unconfirmed =
        b->slot_min == 0 && !health_is_withheld(status) && keeps_waiting(b, status);
    if (b->unconfirmed) {
        snprintf(b->why, sizeof b->why, "waiting for a master to confirm the replica's state");
        cause_round(b, s);
        return false;
    }
    /* The replica reads a snapshot from its tables, which lag a little. */
    const bool new_enough = status->slot_tables >= b->slot_min;
    if (!new_enough) {
        snprintf(b->why, sizeof b->why, "replica %" PRIu64 " lags", status->replica);
    }
    if (!new_enough && clock_now_ms() < b->lag_deadline_ms) {
        return false;
    }
    b->lag_deadline_ms = clock_now_ms() + LAG_MS;
    b->tried |= UINT32_C(1) << best;
    if (!new_enough) {
        return false;
    }
    b->source = best;
    b->denial_advice = denial_advice(b->ctl, status);
    b->failures = 0;
    b->omits_level = false;
    b->transfer = (struct transfer){.file = b->transfer.file, .facts.level = status->level};
    struct backup_facts *facts = &b->transfer.facts;
    snprintf(facts->cell, sizeof facts->cell, "%.*s", width(status->cell), status->cell.chars);
    snprintf(facts->cell_id, sizeof facts->cell_id, "%.*s", width(status->cell_id),
             status->cell_id.chars);
    print_verbose(b->ctl, /* name= */ NULL, "from replica %" PRIu64 " at %s", status->replica,
                  cell_endpoint(b->master->cell, best));
    return true;
}

/* ----------------------------------------------------------------------- pieces */

enum step {
    PIECE,
    LAST_PIECE,
    RETRY,  /* Request the same piece again. */
    GONE,   /* This replica can't send the rest of the snapshot. */
    FAILED, /* The backup has failed; see `why`. */
    DENIED, /* This client has no right to it at this endpoint. */
};

static enum step store_piece(struct backup *b, const struct wire_snapshot_piece *part)
{
    if (!transfer_expects(&b->transfer, part)) {
        snprintf(b->why, sizeof b->why, "the replica continued with a different snapshot");
        return GONE;
    }
    if (part->slot < b->slot_min) { /* Replicas before 0.3.0 send whichever one is open. */
        snprintf(b->why, sizeof b->why,
                 "the replica still has an older snapshot open; try again in a minute");
        return GONE;
    }
    if (!transfer_store(&b->transfer, part, b->why)) {
        return FAILED;
    }
    b->received_ms = clock_now_ms();
    b->failures = 0;
    b->tried = 0;
    b->denied = false;
    return part->next.size > 0 ? PIECE : LAST_PIECE;
}

static enum step step_after_error(struct backup *b, const struct wire_reply *reply)
{
    snprintf(b->why, sizeof b->why, "%.*s", width(reply->message), reply->message.chars);
    switch ((int)reply->error) {
    case WIRE_DENIED:
        snprintf(b->denial, sizeof b->denial, "%.*s%s", width(reply->message),
                 reply->message.chars, b->denial_advice);
        return DENIED;
    case WIRE_OVERLOADED:
        return RETRY;
    case WIRE_METHOD_NOT_FOUND: /* An older version; another replica may be newer. */
    default:
        return GONE;
    }
}

static enum step request_piece(struct backup *b)
{
    const bool states_level = b->transfer.facts.slot == 0 && !b->omits_level;
    struct wire_request request = transfer_request(&b->transfer);
    request.max_level = states_level ? request.max_level : 0;
    struct wire_reply reply;
    /* Leaves time for other replicas. */
    const uint64_t piece_timeout_ms = b->ctl->timeout_ms / FAILURES_MAX + 1;
    if (cell_call(b->master->cell, b->source, &request,
                  clock_now_ms() + piece_timeout_ms, &reply) != CELL_ANSWERED) {
        snprintf(b->why, sizeof b->why, "%s: %s",
                 cell_endpoint(b->master->cell, b->source),
                 cell_trouble(b->master->cell, b->source));
        return ++b->failures < FAILURES_MAX ? RETRY : GONE;
    }
    if (reply.error == WIRE_INVALID_PARAMS && states_level) {
        b->omits_level = true;
        return request_piece(b);
    }
    return reply.error == WIRE_OK ? store_piece(b, reply.piece) : step_after_error(b, &reply);
}

/* Fetches pieces until the last one has come, the backup fails, or no piece comes within
 * --timeout. */
static enum step fetch(struct backup *b)
{
    while (clock_now_ms() < b->received_ms + b->ctl->timeout_ms) {
        enum step step = RETRY;
        if (b->source != CELL_ENDPOINTS_MAX || choose_source(b)) {
            step = request_piece(b);
        } else if (b->denied && b->tried == 0) {
            return DENIED;
        } else if (is_locked_out(b->master->cell)) {
            return GONE;
        }
        if (step == LAST_PIECE || step == FAILED) {
            return step;
        }
        b->denied = b->denied || step == DENIED;
        if (step == PIECE) {
            show_progress(b, /* last= */ false);
            continue;
        }
        print_verbose(b->ctl, /* name= */ NULL, "%s", b->why);
        if (step == GONE && b->transfer.facts.slot != 0 && ++b->losses == LOSSES_MAX) {
            return GONE;
        }
        if (step == GONE || step == DENIED) {
            b->source = CELL_ENDPOINTS_MAX;
        }
        clock_sleep_ms(PAUSE_MS);
    }
    return GONE;
}

enum exit_code backup_fetch(struct master *m, struct backup_file *file,
                            bool only_current, struct backup_fetched *ret_fetched)
{
    const uint64_t now_ms = clock_now_ms();
    const uint64_t half_ms = m->ctl->timeout_ms / 2;
    struct backup b = {.ctl = m->ctl,
                       .master = m,
                       .transfer.file = file,
                       .source = CELL_ENDPOINTS_MAX,
                       .start_ms = now_ms,
                       .received_ms = now_ms,
                       .only_current = only_current,
                       .confirm_deadline_ms = now_ms + min_of(half_ms, CONFIRM_MS)};
    const enum step step = fetch(&b);
    if (step == LAST_PIECE) {
        show_progress(&b, /* last= */ true);
        b.transfer.facts.maybe_old = b.slot_min == 0;
        *ret_fetched = (struct backup_fetched){
            .facts = b.transfer.facts, .bytes = b.transfer.bytes, .source = b.source};
        if (!b.transfer.facts.maybe_old || !only_current) {
            return EXIT_DONE;
        }
    }
    if (step == DENIED) {
        print_error(b.ctl, /* name= */ NULL, "%s", b.denial);
        return EXIT_DENIED;
    }
    if (step == LAST_PIECE || (step == GONE && b.unconfirmed)) {
        print_error(
            b.ctl, /* name= */ NULL,
            "no master is serving, or the replica is cut off from it, so a backup might lack the "
            "newest writes; no backup was written; see `lockctl health`");
        return EXIT_AGAIN;
    }
    if (b.losses == LOSSES_MAX) {
        print_error(b.ctl, /* name= */ NULL,
                    "%u snapshots ended unfinished (%s); no backup was written; if the replicas "
                    "log snapshot.dropped, free some space on their disks, and try again",
                    b.losses, b.why);
        return EXIT_UNAVAILABLE;
    }
    if (step == GONE) {
        print_error(b.ctl, /* name= */ NULL, "%s; %s%s",
                    b.refused ? "no backup was written" : "no replica sent a piece of the snapshot",
                    b.why[0] != 0 ? b.why : "none of them answers",
                    is_locked_out(m->cell) ? "" : endpoint_advice(b.ctl, ""));
        return EXIT_UNAVAILABLE;
    }
    print_error(b.ctl, /* name= */ NULL, "%s", b.why);
    return EXIT_OTHER;
}

/* ---------------------------------------------------------------------- reports */

#define NOT_NOTED "the cell hasn't recorded this backup, so its metric shows an older one: %s"

/* EXIT_OTHER: the replica is older than 0.4.0. */
static enum exit_code report(struct master *m, size_t endpoint, uint64_t age_ms,
                             char ret_why[BACKUP_WHY_MAX])
{
    struct wire_request request = {
        .method = OP_CELL_BACKUP,
        .stored_age_ms = age_ms < WIRE_AGE_MS_MAX ? (uint32_t)age_ms + 1 : WIRE_AGE_MS_MAX,
        .if_generation = LEASE_ANY,
        .if_instance = LEASE_ANY};
    struct wire_reply reply;
    const uint64_t deadline_ms = clock_now_ms() + m->ctl->timeout_ms;
    /* The connection may have ended while lockctl verified the backup. */
    enum cell_outcome outcome = CELL_LOST;
    for (unsigned i = 0; i < 2 && outcome != CELL_ANSWERED; i++) {
        outcome = cell_call(m->cell, endpoint, &request, deadline_ms, &reply);
    }
    if (outcome != CELL_ANSWERED) {
        snprintf(ret_why, BACKUP_WHY_MAX, "%s", cell_trouble(m->cell, endpoint));
        return EXIT_UNAVAILABLE;
    }
    if (reply.error == WIRE_INVALID_PARAMS) {
        snprintf(ret_why, BACKUP_WHY_MAX, "the replica is older than 0.4.0");
        return EXIT_OTHER;
    }
    snprintf(ret_why, BACKUP_WHY_MAX, "%.*s", width(reply.message), reply.message.chars);
    return reply.error == WIRE_OK       ? EXIT_DONE
           : reply.error == WIRE_DENIED ? EXIT_DENIED
                                        : EXIT_UNAVAILABLE;
}

void backup_report(struct master *m, size_t source, uint64_t age_ms)
{
    char why[BACKUP_WHY_MAX];
    const enum exit_code code = report(m, source, age_ms, why);
    if (code !=
        EXIT_DONE) { /* An old replica has no such metric, and cron would mail a message. */
        (code == EXIT_OTHER ? print_verbose : print_error)(m->ctl, /* name= */ NULL, NOT_NOTED,
                                                           why);
    }
}

enum exit_code backup_report_anywhere(struct master *m, const char *cell_id,
                                      uint64_t age_ms)
{
    char why[BACKUP_WHY_MAX];
    const struct cell_status *s = take_status(m, /* of_all= */ false);
    enum exit_code code = EXIT_UNAVAILABLE;
    snprintf(why, sizeof why, "%s: %s", cell_endpoint(m->cell, 0), s->views[0].trouble);
    for (size_t i = 0; i < s->count && code != EXIT_DONE; i++) {
        if (s->views[i].answered &&
            text_equals(s->views[i].status->cell_id, text_of(cell_id))) {
            code = report(m, i, age_ms, why);
        } else if (s->views[i].answered && code == EXIT_UNAVAILABLE) {
            snprintf(why, sizeof why, "it is a backup of a cell with a different id");
            code = EXIT_CONFLICT;
        }
    }
    if (code != EXIT_DONE) {
        print_error(m->ctl, /* name= */ NULL, NOT_NOTED, why);
    }
    return code;
}
