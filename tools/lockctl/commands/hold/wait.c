/* SPDX-License-Identifier: Apache-2.0
 *
 * wait.c -- acquires the lock or leadership that lockctl holds, and explains a wait or a
 * refusal.
 *
 * A wait ends only with its --timeout.  If its session expires first, it continues in a new
 * session, at the end of the queue.
 */
#include "paxos/base/min_max.h"
#include "tools/lockctl/commands/hold/hold.h"
#include "tools/lockctl/os/clock.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum {
    LOOK_MS = 200, /* A wait shorter than this needs no explanation. */
    LOOK_ON_TERMINAL_MS = 1000,
    LOOK_AGAIN_MS = 10000, /* With --verbose. */
    RESUME_MS = 200,       /* Keeps a cell that ends each session at once from being flooded. */
};

static const char *awaited(const struct hold *h)
{
    return h->awaited != NULL ? h->awaited : h->name;
}

/* Returns what is left of --timeout, or UINT64_MAX if there is no limit. */
static uint64_t time_left_ms(const struct hold *h)
{
    return h->wait_ms < 0 ? UINT64_MAX : clock_until_ms(h->began_ms + (uint64_t)h->wait_ms);
}

/* Schedules hold_resume() to repeat the request.  Returns false if the time is over, or this
 * kind of hold never waits. */
static bool resume_soon(struct hold *h)
{
    if (!h->kind->queues || time_left_ms(h) == 0) {
        return false;
    }
    h->interrupted = true;
    h->resume_ms = clock_now_ms() + min_of(RESUME_MS, time_left_ms(h));
    return true;
}

/* -------------------------------------------------------------------- acquired */

void hold_acquired(struct hold *h)
{
    if (h->phase != HOLD_WAITING) {
        return; /* The session is being closed, which releases this, too. */
    }
    const uint64_t now_ms = clock_now_ms();
    h->phase = HOLD_HELD;
    h->was_held = h->ctl->holds = true;
    h->min_end_ms = now_ms + h->min_ms;
    h->max_end_ms = h->max_ms == UINT64_MAX ? UINT64_MAX : now_ms + h->max_ms;
    if (h->command == NULL) {
        h->kind->print(h);
        if (fflush(stdout) != 0 || ferror(stdout)) {
            print_error(h->ctl, h->name, "standard output: %s; releasing %s", strerror(errno),
                        h->kind->what);
            hold_release(h, EXIT_OTHER);
        }
    }
}

/* ---------------------------------------------------------------- not acquired */

void hold_not_acquired(struct hold *h, int exit_code)
{
    if (h->phase == HOLD_WAITING) {
        hold_release(h, exit_code);
    }
}

/* Gives up because the lock is held by others, or closed.  Prints "not acquired" and the rest
 * of the sentence, except with --quiet. */
__attribute__((format(printf, 2, 3))) static void refuse(struct hold *h, const char *format,
                                                         ...)
{
    char reason[512];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(reason, sizeof reason, format, arguments);
    va_end(arguments);
    if (!h->quiet) {
        print_error(h->ctl, awaited(h), "not acquired%s", reason);
    }
    hold_not_acquired(h, h->refused_status);
}

static void refuse_late(struct hold *h)
{
    assert(h->wait_ms >= 0);
    refuse(h, " within %g s", (double)h->wait_ms / 1000);
}

/* The time is over, and the last request has ended without an answer. */
static void give_up_unanswered(struct hold *h)
{
    if (h->tried_again || !hold_lacks_master(h)) {
        refuse_late(h);
    } else {
        hold_not_acquired(h, (int)report_failure(h->ctl, awaited(h), LOCKD_E_UNAVAILABLE,
                                                 /* answer= */ NULL, /* creates= */ true));
    }
}

void hold_not_requested(struct hold *h, enum lockd_rc rc)
{
    if (rc != LOCKD_E_EXPIRED || !resume_soon(h)) {
        hold_not_acquired(h, (int)report_failure(h->ctl, awaited(h), rc, /* answer= */ NULL,
                                                 /* creates= */ true));
    }
}

/* The lock is closed, and the cell has named no failed holder: either this client may not read
 * the name, or there is none, because the cell was restored. */
static void on_closed_lock(void *context, const struct lockd_answer *answer)
{
    struct hold *h = context;
    bool restored = answer->rc == LOCKD_OK || answer->rc == LOCKD_E_NO_NODE;
    for (size_t i = 0; i < answer->locks_count; i++) {
        for (size_t j = 0; j < answer->locks[i].count; j++) {
            restored = restored && !answer->locks[i].claims[j].delayed;
        }
    }
    if (h->phase != HOLD_WAITING) {
        return;
    }
    if (restored) {
        refuse(h, ": all locks are closed for %.0f s more, because the cell was restored",
               (double)h->closed_ms / 1000);
    } else {
        refuse(h, ": closed by a lock-delay for %.1f s more", (double)h->closed_ms / 1000);
    }
}

static void refuse_closed(struct hold *h, const struct lockd_answer *answer)
{
    const struct lockd_claim *holder = answer->holder;
    h->closed_ms = answer->left_ms;
    if (holder != NULL) {
        refuse(h,
               ": closed by a lock-delay for %.1f s more, because %s failed while holding it, "
               "session %s",
               (double)answer->left_ms / 1000, holder->label, holder->session);
    } else if (h->quiet ||
               lockd_locks_async(h->ctl->client, awaited(h), /* next= */ 0,
                                 (int)h->ctl->timeout_ms, on_closed_lock, h) != LOCKD_OK) {
        refuse(h, ": closed for %.1f s more", (double)answer->left_ms / 1000);
    }
}

/* Makes one more try after a timeout, to explain it.  The answer to a timeout doesn't show
 * whether the lock is closed, but the answer to a try does. */
static bool try_again(struct hold *h)
{
    if (h->tried_again || h->quiet) {
        return false;
    }
    h->tried_again = true;
    return h->kind->acquire(h, /* wait_ms= */ 0) == LOCKD_OK;
}

/* If a quota has no room for the lock's file, files of earlier locks may be why.  A full cell gives
 * this advice in its own message. */
static void advise_ephemeral(const struct hold *h, const struct lockd_answer *answer)
{
    if (answer->rc == LOCKD_E_OVERLOADED && answer->quota != NULL &&
        answer->quota->nodes != LOCKD_ANY && !h->lock_options.ephemeral) {
        print_error(h->ctl, awaited(h),
                    "each name that was ever locked keeps its file; for a lock per order, user or "
                    "job give --ephemeral, and delete the old files with lockctl rm");
    }
}

void hold_on_lock(void *context, const struct lockd_answer *answer)
{
    struct hold *h = context;
    if (h->phase != HOLD_WAITING) {
        return;
    }
    h->unanswered = answer->rc == LOCKD_E_UNKNOWN;
    switch ((int)answer->rc) {
    case LOCKD_OK:
        h->granted = true;
        hold_resume(h);
        return;
    case LOCKD_E_LOCK_DELAY:
        refuse_closed(h, answer);
        return;
    case LOCKD_E_LOCKED:
        if (!h->tried_again) {
            refuse(h, ": %s", lockd_strerror(answer->rc));
        } else {
            refuse_late(h);
        }
        return;
    case LOCKD_E_TIMEOUT:
        if (!try_again(h)) {
            refuse_late(h);
        }
        return;
    case LOCKD_E_UNKNOWN:
    case LOCKD_E_EXPIRED:
        if (resume_soon(h)) {
            return;
        }
        break;
    default:
        if (answer->rc != LOCKD_E_UNAVAILABLE ||
            !(h->tried_again || (h->interrupted && time_left_ms(h) == 0))) {
            const enum exit_code code =
                report_failure(h->ctl, awaited(h), answer->rc, answer, /* creates= */ true);
            advise_ephemeral(h, answer);
            hold_not_acquired(h, (int)code);
            return;
        }
    }
    give_up_unanswered(h);
}

/* --------------------------------------------------------------------- the wait */

int hold_wait_left_ms(const struct hold *h)
{
    if (h->wait_ms <= 0) {
        return h->wait_ms; /* --try, or no limit. */
    }
    /* At least 1 ms, because 0 means --try. */
    const uint64_t passed_ms = clock_now_ms() - h->began_ms;
    return passed_ms < (uint64_t)h->wait_ms ? h->wait_ms - (int)passed_ms : 1;
}

void hold_wait(struct hold *h)
{
    const bool on_terminal = isatty(STDERR_FILENO) == 1;
    h->phase = HOLD_WAITING;
    h->waiting_ms = clock_now_ms();
    h->look_at_ms = UINT64_MAX;
    if (h->kind->queues && !h->quiet) {
        h->limit_misplaced =
            h->ctl->timeout_given && h->wait_ms == LOCKD_FOR_EVER && !h->interrupted;
        h->explains = h->ctl->verbose || on_terminal;
        h->look_at_ms = h->ctl->verbose || h->limit_misplaced ? h->waiting_ms + LOOK_MS
                        : on_terminal ? h->waiting_ms + LOOK_ON_TERMINAL_MS
                                      : UINT64_MAX;
    }
    const enum lockd_rc rc = h->kind->acquire(h, hold_wait_left_ms(h));
    if (rc != LOCKD_OK) {
        hold_not_requested(h, rc);
    }
}

/* ----------------------------------------------------- a wait that is interrupted */

bool hold_not_reopened(struct hold *h, enum lockd_rc rc)
{
    if (rc != LOCKD_E_UNAVAILABLE && rc != LOCKD_E_UNKNOWN && rc != LOCKD_E_OVERLOADED) {
        return false;
    }
    h->phase = HOLD_WAITING;
    if (!resume_soon(h)) {
        give_up_unanswered(h);
    }
    return true;
}

static bool has_expired(const struct hold *h)
{
    return lockd_session_state(h->session) == LOCKD_EXPIRED;
}

/* Repeats the request, in a new session if the old one has expired.  In a group the session may
 * still be alive, having lost only its lease at the lock's cell. */
static void request_again(struct hold *h)
{
    const bool expired = has_expired(h);
    if (h->kind->forget != NULL) {
        h->kind->forget(h, /* all= */ expired);
    } else {
        lockd_lock_free(h->lock);
    }
    h->lock = NULL;
    if (!expired) {
        hold_wait(h);
        return;
    }
    if (!h->quiet && lockd_session_id(h->session)[0] != 0) {
        print_error(h->ctl, awaited(h), "%s; continuing to wait in a new session",
                    lockd_session_was_ended(h->session) ? "an operator has ended the session"
                                                        : "the session has expired");
    }
    h->look_at_ms = UINT64_MAX;
    const enum lockd_rc rc = hold_open_session(h, hold_wait_left_ms(h));
    if (rc != LOCKD_OK) {
        hold_not_requested(h, rc);
    }
}

uint64_t hold_resume_in_ms(const struct hold *h)
{
    return h->phase != HOLD_WAITING ? UINT64_MAX
           : h->granted             ? time_left_ms(h)
                                    : clock_until_ms(h->resume_ms);
}

/* A grant may be read long after it was sent, if lockctl was stopped or cut off.  The next
 * KeepAlive then shows whether it still counts. */
void hold_resume(struct hold *h)
{
    if (h->phase != HOLD_WAITING) {
        return;
    }
    if (h->granted && (hold_valid_ms(h) > h->stop_ms || time_left_ms(h) == 0)) {
        hold_acquired(h);
    } else if (h->granted && has_expired(h)) {
        h->granted = false;
        h->interrupted = true;
        request_again(h);
    } else if (clock_until_ms(h->resume_ms) == 0) {
        h->resume_ms = UINT64_MAX;
        if (time_left_ms(h) == 0) {
            give_up_unanswered(h);
        } else {
            request_again(h);
        }
    }
}

/* Whether this session is among the waiters.  If it isn't, the lock was just granted. */
static bool is_waiting(const struct hold *h, const struct lockd_claims *claims)
{
    for (size_t i = 0; i < claims->count; i++) {
        if (strcmp(claims->claims[i].session, lockd_session_id(h->session)) == 0) {
            return !claims->claims[i].held;
        }
    }
    return claims->more;
}

static void on_claims(void *context, const struct lockd_answer *answer)
{
    struct hold *h = context;
    const bool listed = answer->rc == LOCKD_OK && answer->locks_count > 0;
    if (h->phase != HOLD_WAITING ||
        (listed ? !is_waiting(h, &answer->locks[0]) : answer->rc != LOCKD_E_DENIED)) {
        return;
    }
    if (h->limit_misplaced) {
        h->limit_misplaced = false;
        print_error(
            h->ctl, awaited(h),
            "waiting without a limit: --timeout before %s only limits each exchange with the cell; "
            "to limit the wait, put it after %s",
            h->ctl->command->name, h->ctl->command->name);
    }
    if (listed && h->explains &&
        (h->ctl->verbose || clock_now_ms() >= h->waiting_ms + LOOK_ON_TERMINAL_MS)) {
        struct lockctl verbose = *h->ctl; /* The user on a terminal needs no --verbose. */
        verbose.verbose = true;
        explain_wait(&verbose, &answer->locks[0], lockd_session_id(h->session));
        h->explains = h->ctl->verbose;
    }
}

void hold_look_for_master(struct hold *h)
{
    const bool tells = !h->quiet && isatty(STDERR_FILENO) == 1;
    h->look_at_ms = tells ? clock_now_ms() + LOOK_ON_TERMINAL_MS : UINT64_MAX;
}

uint64_t hold_explain_in_ms(const struct hold *h)
{
    return h->phase <= HOLD_WAITING ? clock_until_ms(h->look_at_ms) : UINT64_MAX;
}

void hold_explain(struct hold *h)
{
    if (hold_explain_in_ms(h) > 0) {
        return;
    }
    if (h->phase == HOLD_OPENING) {
        char trouble[512];
        h->look_at_ms = UINT64_MAX;
        lockd_client_trouble(h->ctl->client, trouble, sizeof trouble);
        print_error(h->ctl, h->name, "looking for a master%s%s", trouble[0] != 0 ? ": " : "",
                    trouble);
    } else {
        h->look_at_ms = h->ctl->verbose ? clock_now_ms() + LOOK_AGAIN_MS
                        : h->explains || h->limit_misplaced
                            ? clock_now_ms() + LOOK_ON_TERMINAL_MS
                            : UINT64_MAX;
        lockd_locks_async(h->ctl->client, awaited(h), /* next= */ 0, (int)h->ctl->timeout_ms,
                          on_claims, h);
    }
}
