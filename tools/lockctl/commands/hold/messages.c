/* SPDX-License-Identifier: Apache-2.0
 *
 * messages.c -- what lockctl prints about a lock that it holds: its token, and processes of the
 * job that have yet to end.
 */
#include "tools/lockctl/commands/hold/hold.h"
#include "tools/lockctl/os/clock.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    RUNNING_MS = 500, /* Processes that end by themselves this soon are not reported. */
    NAMES_SIZE = 200,
};

/* -------------------------------------------------------------------- a lock */

void hold_export_lock(const struct hold *h)
{
    char token[24];
    snprintf(token, sizeof token, "%llu", (unsigned long long)lockd_lock_token(h->lock));
    setenv("LOCKD_TOKEN", token, 1);
    setenv("LOCKD_SEQUENCER", lockd_lock_sequencer(h->lock), 1);
    setenv("LOCKD_SEQUENCERS", lockd_lock_sequencer(h->lock), 1);
}

void hold_print_one(const struct hold *h, const char *name, const struct lockd_lock *lock)
{
    if (h->ctl->output == OUTPUT_JSON) {
        print_json_lock(lock, lockd_session_id(h->session));
    } else {
        printf("%s token %llu sequencer %s\n", name, (unsigned long long)lockd_lock_token(lock),
               lockd_lock_sequencer(lock));
    }
}

void hold_print_lock(const struct hold *h)
{
    hold_print_one(h, h->name, h->lock);
}

/* --------------------------------------------------------------- its processes */

void hold_report_running_later(struct hold *h)
{
    h->report_running_at_ms = clock_now_ms() + RUNNING_MS;
}

void hold_report_signalled(struct hold *h)
{
    char names[NAMES_SIZE];
    hold_report_running_later(h);
    if (job_names(&h->job, /* denied= */ true, names, sizeof names)) {
        print_error(h->ctl, h->name,
                    "may not signal %s: another user's process; %s %s; to let lockctl end such "
                    "processes, start lockctl itself under sudo",
                    names, h->kind->what,
                    h->phase == HOLD_RUNNING ? "is held until it ends"
                                             : "may be lost before it ends");
    }
}

void hold_report(struct hold *h)
{
    char names[NAMES_SIZE];
    if (clock_until_ms(h->report_running_at_ms) > 0) {
        return;
    }
    h->report_running_at_ms = UINT64_MAX;
    if (h->job.supervisor == 0 || !job_names(&h->job, /* denied= */ false, names, sizeof names)) {
        return;
    }
    if (h->phase == HOLD_RUNNING) {
        print_error(h->ctl, h->name, "waiting for %s to end; %s is held until then%s", names,
                    h->kind->what, h->command_ended ? " (--leave-running doesn't wait)" : "");
    } else if (hold_valid_ms(h) > 0) { /* SIGKILL is still to come. */
        h->report_running_at_ms = clock_now_ms() + hold_valid_ms(h) + RUNNING_MS;
    } else {
        print_error(h->ctl, h->name, "%s is lost, and these are still running: %s",
                    h->kind->what, names);
    }
}

uint64_t hold_report_in_ms(const struct hold *h)
{
    return clock_until_ms(h->report_running_at_ms);
}
