/* SPDX-License-Identifier: Apache-2.0
 *
 * hold.c -- holds a lock, a leadership or an open node while the user's command runs.
 *
 *     OPENING <-> WAITING --> HELD --> RUNNING --> STOPPING
 *        |           |         | \        | \          |
 *        |           |         |  '-------+--'-> KEEPING
 *        |           |         |          |         |  |
 *        '-----------'---------'----------'---------'--'--> CLOSING --> OVER
 *
 * The command and all processes that it started must have ended before another session gets the
 * lock.  So lockctl releases the lock only when none of them is left, except with
 * --leave-running.  If the lease can't be renewed, they get SIGTERM `stop_ms` before its end
 * and SIGKILL `kill_ms` before it.  liblockd counts the lease from when it sent the last
 * KeepAlive that was answered, so the lease ends here before it ends at the cell.
 *
 * The job (job.h) sends these signals, even if this process hangs, is stopped or is killed.
 * Everything else happens here, in one loop.  With --min-hold, another process stands between
 * this one and lockctl's caller (front.h).
 */
#include "tools/lockctl/commands/hold/hold.h"

#include "paxos/base/min_max.h"
#include "tools/lockctl/os/clock.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    /* How long before the end of the lease SIGTERM and SIGKILL come.  For a lease shorter than
     * STOP_MS * STOP_PART it is a quarter and a twentieth of the lease instead. */
    STOP_MS = 3000,
    STOP_PART = 4,
    KILL_MS = 500,
    KILL_PART = 20,
    STATUS_MAX_HOLD = 124, /* As timeout(1) exits. */
    STATUS_KILLED = 128 + SIGKILL,
    STOPPED_MS = 500, /* If a wait takes so much longer, lockctl was stopped. */
    CLOSE_LOST_SESSION_MS = 1000,
    CLOSE_IN_OUTAGE_MS = 500, /* Enough for most failovers. */
};

/* -------------------------------------------------------------------- closing */

static void on_closed(void *context, const struct lockd_answer *answer)
{
    struct hold *h = context;
    if (h->phase == HOLD_OVER) {
        return;
    }
    if (answer->rc != LOCKD_OK && answer->rc != LOCKD_E_EXPIRED && h->was_held) {
        print_error(h->ctl, h->name,
                    "%s could not be released (%s); it becomes free when the lease ends",
                    h->kind->what, lockd_strerror(answer->rc));
    }
    h->phase = HOLD_OVER;
}

/* What the owner does no longer matters. */
static void forget_owner(struct hold *h)
{
    owner_end(&h->owner);
    h->loop.other_fd = -1;
}

static void close_session(struct hold *h, int exit_code, uint64_t timeout_ms)
{
    assert(h->phase != HOLD_CLOSING && h->phase != HOLD_OVER);
    forget_owner(h);
    h->exit_code = exit_code;
    h->phase = HOLD_CLOSING;
    if (lockd_session_close_async(h->session, (int)timeout_ms, on_closed, h) != LOCKD_OK) {
        h->phase = HOLD_OVER; /* There is no session to close. */
    }
}

bool hold_lacks_master(const struct hold *h)
{
    char trouble[512];
    lockd_client_trouble(h->ctl->client, trouble, sizeof trouble);
    return h->unanswered || trouble[0] != '\0';
}

/* Waits for the cell for at most a lease, after which the session ends anyway.  If an outage has
 * ended the wait for the lock, lockctl's time is already over, so it waits only briefly. */
void hold_release(struct hold *h, int exit_code)
{
    const bool is_outage = h->phase == HOLD_WAITING && hold_lacks_master(h);
    close_session(h, exit_code,
                  is_outage ? CLOSE_IN_OUTAGE_MS : min_of(h->ctl->timeout_ms, h->lease_ms));
}

/* Ends this process as if it had been killed: the supervisor stops the command, and the lock
 * stays closed until the lease and the lock-delay are over. */
__attribute__((noreturn)) static void leave_session(void)
{
    _exit(EXIT_DONE);
}

/* Whether Ctrl-C ended the command, if lockctl exits with the command's status. */
static enum child_interrupt interrupt_of(const struct hold *h, int exit_code)
{
    return exit_code == h->command_status ? h->job.interrupted : CHILD_NOT_INTERRUPTED;
}

/* The holding has served its purpose.  Releases the lock, or lets lockctl return and keeps the
 * lock until --min-hold is over. */
static void finish(struct hold *h, int exit_code)
{
    if (clock_until_ms(h->min_end_ms) == 0) {
        hold_release(h, exit_code);
        return;
    }
    if (h->told_to_end) {
        front_report(&h->front, exit_code, interrupt_of(h, exit_code));
        leave_session();
    }
    h->phase = HOLD_KEEPING;
    forget_owner(h);
    front_detach(&h->front);
    front_report(&h->front, exit_code, interrupt_of(h, exit_code));
}

/* The lock is lost, or the lease ends too soon to go on. */
static void handle_loss(struct hold *h)
{
    if (lockd_session_was_ended(h->session)) {
        print_error(h->ctl, h->name, "%s is lost: an operator has ended the session",
                    h->kind->what);
    } else if (h->stopped_ms > 0) {
        print_error(h->ctl, h->name, "%s is lost: lockctl was stopped for %.1f s",
                    h->kind->what, (double)h->stopped_ms / 1000);
    } else {
        char trouble[512];
        lockd_client_trouble(h->ctl->client, trouble, sizeof trouble);
        print_error(h->ctl, h->name, "%s is lost: no KeepAlive was answered in time%s%s",
                    h->kind->what, trouble[0] == '\0' ? "" : "; ", trouble);
    }
    close_session(h, EXIT_LOST, CLOSE_LOST_SESSION_MS);
}

/* -------------------------------------------------------------------- holding */

uint64_t hold_valid_ms(const struct hold *h)
{
    return h->lock != NULL ? lockd_lock_valid_for_ms(h->lock)
                           : lockd_session_valid_for_ms(h->session);
}

/* Does a command or the user rely on it?  Not if it is only kept for --min-hold.  Then the end
 * of the lease does no harm, and the session may yet survive at the cell. */
static bool is_in_use(const struct hold *h)
{
    return h->phase >= HOLD_HELD && h->phase <= HOLD_STOPPING;
}

/* SIGTERM comes at the end of --max-hold if that is sooner.  The job counts it back from the
 * end of the lease. */
static struct job_lease lease_of(const struct hold *h)
{
    const uint64_t valid_ms = hold_valid_ms(h), left_ms = clock_until_ms(h->max_end_ms);
    const bool max_first = left_ms < valid_ms && valid_ms - left_ms > h->stop_ms;
    return (struct job_lease){.valid_ms = valid_ms,
                              .stop_ms = max_first ? valid_ms - left_ms : h->stop_ms,
                              .kill_ms = h->kill_ms};
}

static void run_command(struct hold *h)
{
    setenv("LOCKD_NAME", h->name, 1);
    setenv("LOCKD_SESSION", lockd_session_id(h->session), 1);
    h->kind->export(h);
    const struct job_start start = {.command = {.subcommand = h->ctl->command->name,
                                                .argv = h->command,
                                                .mask = &h->loop.original_mask,
                                                .input = -1,
                                                .lockctl_group = h->front.group},
                                    .lease = lease_of(h),
                                    .leave_running = h->leave_running,
                                    .client = h->ctl->client};
    if (job_start(&h->job, &start)) {
        h->phase = HOLD_RUNNING;
        h->command_status = STATUS_KILLED; /* Unless the job reports another one. */
        return;
    }
    print_error(h->ctl, h->name, "can't start a process: %s", strerror(errno));
    hold_release(h, EXIT_OTHER);
}

/* How soon to call check_lease() again. */
static uint64_t check_lease_in_ms(const struct hold *h)
{
    if (h->phase != HOLD_HELD) {
        return UINT64_MAX;
    }
    const uint64_t valid_ms = hold_valid_ms(h);
    return valid_ms > h->kill_ms ? valid_ms - h->kill_ms : 0;
}

/* Depending on what is left of the lease, starts the command, renews the job or gives up. */
static void check_lease(struct hold *h)
{
    if (!is_in_use(h)) {
        return;
    }
    const struct job_lease lease = lease_of(h);
    if (h->phase != HOLD_HELD) {
        job_renew(&h->job, &lease);
    } else if (lease.valid_ms <= h->kill_ms) {
        handle_loss(h);
    } else if (h->command != NULL && lease.valid_ms > h->stop_ms) {
        run_command(h);
    }
}

/* How soon to call check_limits() again. */
static uint64_t check_limits_in_ms(const struct hold *h)
{
    return h->phase == HOLD_KEEPING                      ? clock_until_ms(h->min_end_ms)
           : h->phase == HOLD_HELD && h->command == NULL ? clock_until_ms(h->max_end_ms)
                                                         : UINT64_MAX;
}

/* Releases the lock at the end of --min-hold, or without a command at that of --max-hold. */
static void check_limits(struct hold *h)
{
    if (check_limits_in_ms(h) > 0) {
        return;
    }
    if (h->phase == HOLD_HELD) {
        print_error(h->ctl, h->name, "releasing %s because --max-hold has elapsed", h->kind->what);
    }
    hold_release(h, STATUS_MAX_HOLD);
}

/* -------------------------------------------------------------------------- job */

static void on_job_over(struct hold *h)
{
    if (h->phase == HOLD_RUNNING && hold_valid_ms(h) > 0) {
        finish(h, h->max_reached ? STATUS_MAX_HOLD : h->command_status);
    } else {
        handle_loss(h);
    }
}

static void continue_command(struct hold *h)
{
    h->passed_stop = false;
    job_signal(&h->job, SIGCONT);
}

/* The terminal stopped the command.  Stops lockctl as well, so that the shell returns, and
 * later continues both.  Meanwhile the supervisor enforces the deadlines. */
static void suspend(struct hold *h, int number)
{
    const uint64_t valid = hold_valid_ms(h);
    if (number == SIGTSTP && valid > h->stop_ms) {
        print_error(h->ctl, h->name, "stopped; continue it within %llu s, or %s is lost",
                    (unsigned long long)(valid - h->stop_ms) / 1000, h->kind->what);
    }
    loop_suspend(number);
    continue_command(h);
}

/* A deadline of the job has passed, so all its processes get SIGTERM. */
static void on_deadline(struct hold *h)
{
    const uint64_t valid_ms = hold_valid_ms(h);
    h->max_reached = clock_until_ms(h->max_end_ms) == 0 && valid_ms > h->stop_ms;
    if (h->max_reached) {
        print_error(h->ctl, h->name, "asking the command to end, because --max-hold has elapsed");
    } else {
        h->phase = HOLD_STOPPING;
        print_error(h->ctl, h->name, "the lease ends in %llu ms: asking the command to end",
                    (unsigned long long)valid_ms);
    }
}

static void on_job(struct hold *h)
{
    int number;
    for (enum job_event event; (event = job_next(&h->job, &number)) != JOB_NO_EVENT;) {
        switch (event) {
        case JOB_FAILED:
            print_error(h->ctl, h->name, "can't start a process: %s", strerror(number));
            h->command_status = EXIT_OTHER;
            h->min_end_ms = 0; /* Nothing has run, so another host may try. */
            break;
        case JOB_SUSPENDED:
            suspend(h, number);
            break;
        case JOB_STOPPING:
            if (number == 1) {
                on_deadline(h);
            }
            hold_report_signalled(h);
            break;
        case JOB_ENDED:
            h->command_ended = true;
            h->command_status = number;
            h->min_end_ms = h->job.never_ran ? 0 : h->min_end_ms;
            hold_report_running_later(h);
            break;
        case JOB_UNSUPERVISED:
            print_error(h->ctl, h->name,
                        "the process that guards the command was killed: killing the command");
            hold_report_signalled(h);
            break;
        case JOB_OVER:
            on_job_over(h);
            break;
        case JOB_NO_EVENT:
            break;
        }
    }
}

/* --------------------------------------------------------------------- session */

static void on_opened(void *context, const struct lockd_answer *answer)
{
    struct hold *h = context;
    if (h->phase != HOLD_OPENING) {
        return;
    }
    if (answer->rc == LOCKD_OK) {
        hold_wait(h);
    } else if (!h->interrupted || !hold_not_reopened(h, answer->rc)) {
        h->exit_code = (int)report_failure(h->ctl, h->name, opening_result(answer->rc), answer,
                                           /* creates= */ false);
        h->phase = HOLD_OVER;
    }
}

static void on_changed(void *context, struct lockd_session *session, enum lockd_state state)
{
    struct hold *h = context;
    if (h->phase == HOLD_KEEPING && state == LOCKD_EXPIRED) {
        h->phase = HOLD_OVER;
    }
    if (h->phase == HOLD_OPENING || h->phase >= HOLD_KEEPING) {
        return;
    }
    if (state == LOCKD_LEASE_LOW) {
        h->warned = true;
        print_error(h->ctl, h->name,
                    "no KeepAlive has been answered for half the lease; %llu ms are left",
                    (unsigned long long)lockd_session_valid_for_ms(session));
    } else if (state == LOCKD_SAFE && h->warned) {
        h->warned = false;
        print_error(h->ctl, h->name, "the cell is answering again");
    }
}

enum lockd_rc hold_open_session(struct hold *h, int timeout_ms)
{
    const struct lockd_session_options options = {
        .size = sizeof options, .lease_ms = h->lease_ms, .changed = on_changed, .context = h};
    struct lockd_session *ended = h->session;
    const enum lockd_rc rc = lockd_session_open_async(h->ctl->client, &options, timeout_ms,
                                                      on_opened, h, &h->session);
    if (rc == LOCKD_OK) {
        h->phase = HOLD_OPENING;
        h->warned = false;
        lockd_session_free(ended);
    }
    return rc;
}

/* ----------------------------------------------------------------------- loop */

/* While lockctl only keeps the lock for --min-hold, SIGINT releases it.  Others come when a
 * service, a container or the machine stops, which must not open the lock early. */
static void on_signal_keeping(struct hold *h, int number)
{
    if (number == SIGINT) {
        hold_release(h, EXIT_DONE);
    } else if (number == SIGTERM || number == SIGHUP) {
        leave_session();
    }
}

static void on_signal(struct hold *h, int number)
{
    const bool ends = number == SIGINT || number == SIGTERM || number == SIGHUP;
    if (h->phase == HOLD_KEEPING) {
        on_signal_keeping(h, number);
    } else if (number == SIGCONT && h->passed_stop && h->job.supervisor != 0) {
        continue_command(h); /* Without a terminal, only the command has stopped. */
    } else if (number == SIGCHLD || number == SIGCONT) {
        on_job(h);
    } else if (number == SIGTSTP && (h->job.supervisor == 0 || h->command_ended)) {
        loop_suspend(number);
    } else if (h->job.supervisor != 0) {
        job_signal(&h->job, number);
        h->passed_stop = h->passed_stop || number == SIGTSTP;
        if (ends) {
            hold_report_signalled(h);
        }
    } else if (number == SIGWINCH) {
        return;
    } else if (h->phase == HOLD_CLOSING) {
        h->phase = HOLD_OVER; /* A second signal: don't wait for the cell. */
    } else if (h->phase == HOLD_HELD && h->command == NULL) {
        finish(h, EXIT_DONE);
    } else if (h->phase != HOLD_OVER) {
        hold_release(h, 128 + number);
    }
}

/* A service manager sends SIGTERM to all processes, and then waits for this one, too. */
static void take_signals(struct hold *h)
{
    bool passed_on;
    for (int number; (number = loop_next_signal_from(&h->loop, &passed_on)) != 0;) {
        if (!passed_on && (number == SIGTERM || number == SIGHUP)) {
            h->told_to_end = true;
        }
        if (!passed_on || h->phase != HOLD_KEEPING) { /* Else it was meant for the command. */
            on_signal(h, number);
        }
    }
}

/* The process that the caller waited for was killed.  Then the command must end, as if this
 * process had been killed. */
static void on_front_gone(struct hold *h)
{
    if (h->job.supervisor != 0) {
        leave_session();
    }
    if (h->phase < HOLD_CLOSING) {
        on_signal(h, SIGTERM);
    }
}

/* How long the next wait may be. */
static uint64_t wait_ms(const struct hold *h)
{
    const int client = lockd_timeout_ms(h->ctl->client);
    const uint64_t report_ms = min_of(
        min_of(hold_report_in_ms(h), hold_explain_in_ms(h)), hold_resume_in_ms(h));
    return min_of(min_of(min_of(check_lease_in_ms(h), check_limits_in_ms(h)),
                         job_timeout_ms(&h->job)),
                  min_of(report_ms, client >= 0 ? (uint64_t)client : UINT64_MAX));
}

/* Sets `stopped_ms` if a wait of at most `max_ms` took much longer.  Clears it when a KeepAlive
 * has renewed the lease. */
static void notice_stop(struct hold *h, uint64_t max_ms)
{
    const uint64_t now = clock_now_ms(), took = now - h->turn_ms;
    if (took > STOPPED_MS && took - STOPPED_MS > max_ms) {
        h->stopped_ms = took;
    } else if (is_in_use(h) && hold_valid_ms(h) > h->lease_ms / 2) {
        h->stopped_ms = 0;
    }
    h->turn_ms = now;
}

static void check_owner(struct hold *h)
{
    const char *why = owner_gone(&h->owner);
    if (why != NULL) {
        print_error(h->ctl, h->name, "%s: %s %s", why,
                    h->was_held ? "releasing" : "no longer waiting for", h->kind->what);
        on_signal(h, SIGTERM);
    }
}

static void turn(struct hold *h)
{
    const uint64_t max_ms = wait_ms(h);
    loop_wait(&h->loop, max_ms, /* client= */ true);
    notice_stop(h, max_ms);
    check_lease(h);
    take_signals(h);
    on_job(h);
    check_owner(h);
    if (front_gone(&h->front)) {
        on_front_gone(h);
    }
    lockd_process(h->ctl->client);
    hold_resume(h);
    check_lease(h);
    check_limits(h);
    hold_report(h);
    hold_explain(h);
}

static enum exit_code hold_in_session(struct hold *h)
{
    /* Reaching the cell is part of the wait. */
    const uint64_t open_ms = h->wait_ms > 0 ? (uint64_t)h->wait_ms : h->ctl->timeout_ms;
    h->began_ms = h->turn_ms = clock_now_ms();
    hold_look_for_master(h);
    const enum lockd_rc rc = hold_open_session(h, (int)open_ms);
    if (rc != LOCKD_OK) {
        return report_failure(h->ctl, h->name, rc, /* answer= */ NULL, /* creates= */ false);
    }
    while (h->phase != HOLD_OVER) {
        turn(h);
    }
    assert(h->job.supervisor == 0);
    lockd_lock_free(h->lock);
    lockd_handle_free(h->handle);
    lockd_session_free(h->session);
    return (enum exit_code)h->exit_code; /* The user's command may return any status. */
}

/* Does the work, in this process or behind a front. */
static enum exit_code run_in_loop(struct hold *h)
{
    int status;
    front_none(&h->front);
    if (h->min_ms == 0) {
        const enum exit_code code = hold_in_session(h);
        loop_interrupt(&h->loop, interrupt_of(h, (int)code));
        return code;
    }
    if (!front_begin(&h->front, &h->loop, &status)) {
        return (enum exit_code)status;
    }
    hold_connect_again(h);
    status = (int)hold_in_session(h);
    front_report(&h->front, status, interrupt_of(h, status));
    return (enum exit_code)status;
}

static enum exit_code run(struct hold *h)
{
    if (!loop_begin(&h->loop, h->ctl, h->command != NULL || h->min_ms > 0)) {
        return EXIT_OTHER;
    }
    if (!owner_begin(&h->owner, h->while_pid, /* script= */ h->command == NULL)) {
        if (h->while_pid != 0 && errno != EMFILE && errno != ENFILE) {
            return usage_error(h->ctl, "--while-pid: %s", strerror(errno));
        }
        print_error(h->ctl, h->name, "%s", strerror(errno));
        return EXIT_OTHER;
    }
    h->loop.other_fd = h->owner.epoll;
    loop_ignore_output();
    const enum exit_code code = run_in_loop(h);
    owner_end(&h->owner);
    loop_end(&h->loop);
    return code;
}

enum exit_code hold_run(struct hold *h)
{
    const bool is_long = h->lease_ms >= STOP_MS * STOP_PART;
    h->stop_ms = is_long ? STOP_MS : h->lease_ms / STOP_PART;
    h->kill_ms = is_long ? KILL_MS : h->lease_ms / KILL_PART;
    if (h->wait_ms > 0 && (uint64_t)h->wait_ms < h->ctl->timeout_ms) {
        h->ctl->timeout_ms = (uint64_t)h->wait_ms;
    }
    const enum exit_code code = run(h);
    free(h->name);
    return code;
}
