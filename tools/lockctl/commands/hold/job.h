/* SPDX-License-Identifier: Apache-2.0
 *
 * job.h -- runs the user's command, and all that it starts, only while a lease lasts.
 *
 * This is lockctl's side.  The supervisor (supervisor.h), a process between lockctl and the
 * command, runs the command and ends it in time.  If the supervisor is killed, its children
 * become children of this process, which kills them.
 *
 * A process can have one job at a time.  It must have blocked SIGCHLD and SIGCONT, and must
 * call job_next() after each of them.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_HOLD_JOB_H
#define TOOLS_LOCKCTL_COMMANDS_HOLD_JOB_H

#include "tools/lockctl/os/child.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct lockd_client;

struct command_job {
    pid_t supervisor; /* The supervisor's process; 0: there is no job. */
    int socket;       /* To the supervisor. */
    int suspended;    /* An eventfd; see supervisor.h. */
    enum {
        JOB_SUPERVISED,
        JOB_RELEASED, /* The supervisor has exited: nothing is left to wait for. */
        JOB_ORPHANED, /* The supervisor was killed, which job_next() has yet to report. */
        JOB_KILLING, /* The supervisor has ended too early, and this process kills what is left. */
    } state;
    uint64_t started;    /* See process_started().  Older children don't belong to the job. */
    uint64_t kill_at_ms; /* As last sent to the supervisor. */
    enum child_interrupt interrupted; /* Whether Ctrl-C ended the command. */
    bool never_ran;                   /* The command could not be executed. */
};

struct job_lease {
    uint64_t valid_ms; /* How long the lease lasts from now. */
    uint64_t stop_ms;  /* How long before its end the processes get SIGTERM. */
    uint64_t kill_ms;  /* How long before its end they get SIGKILL. */
};

struct job_start {
    struct child_start command;
    struct job_lease lease;
    bool leave_running;          /* Wait only for the command itself. */
    struct lockd_client *client; /* To free the supervisor's copy of it. */
};

/* Starts the supervisor, which starts the command.  Returns false, with errno set, on
 * failure. */
bool job_start(struct command_job *j, const struct job_start *start);

/* Sends the supervisor new deadlines if the lease was renewed or lost. */
void job_renew(struct command_job *j, const struct job_lease *lease);

/* Passes a signal to the command's process group.  If the command has ended, SIGTERM, SIGINT,
 * SIGHUP and SIGQUIT end the processes that it left running. */
void job_signal(const struct command_job *j, int number);

enum job_event {
    JOB_NO_EVENT,
    JOB_FAILED,       /* The command could not be started: `ret_number` is the errno. */
    JOB_SUSPENDED,    /* The terminal stopped the command with the signal `ret_number`.  Call
                    * loop_suspend(), then job_signal() with SIGCONT. */
    JOB_STOPPING,     /* All processes get SIGTERM; `ret_number` is 1 if the lease ends. */
    JOB_ENDED,        /* The command itself has ended, with the exit status `ret_number`. */
    JOB_UNSUPERVISED, /* The supervisor was killed, so all processes of the job are being killed. */
    JOB_OVER,         /* No process is left that the job waits for. */
};

/* Returns the job's next event.  Call it until it returns JOB_NO_EVENT. */
enum job_event job_next(struct command_job *j, int *ret_number);

/* Lists the processes that still run, as "sh (12), sleep (13) and 2 more".  With `denied`,
 * lists only processes that neither this process nor the supervisor can signal, because they
 * belong to another user.  Returns false if there are none. */
bool job_names(const struct command_job *j, bool denied, char *text, size_t size);

/* How soon job_next() must be called even without a signal; UINT64_MAX: only after one. */
uint64_t job_timeout_ms(const struct command_job *j);

#endif
