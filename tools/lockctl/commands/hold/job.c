/* SPDX-License-Identifier: Apache-2.0
 *
 * job.c -- see job.h.
 */
#include "tools/lockctl/commands/hold/job.h"

#include "libclient/lockd.h"
#include "tools/lockctl/commands/hold/processes.h"
#include "tools/lockctl/commands/hold/supervisor.h"
#include "tools/lockctl/os/clock.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    KILL_PAUSE_MS = 20,  /* Between two rounds of SIGKILL, if the supervisor was killed. */
    RENEWED_MS_MIN = 20, /* Smaller changes of the deadlines are only rounding. */
    NAMES_MAX = 5,
};

static struct supervisor_message lease_message(const struct job_lease *lease)
{
    const uint64_t end = clock_now_ms() + lease->valid_ms;
    return (struct supervisor_message){
        .kind = SUPERVISOR_LEASE,
        .stop_at_ms = end > lease->stop_ms ? end - lease->stop_ms : 0,
        .kill_at_ms = end > lease->kill_ms ? end - lease->kill_ms : 0,
        .end_at_ms = end};
}

static void close_keeping_errno(int descriptor)
{
    const int error = errno;
    close(descriptor);
    errno = error;
}

bool job_start(struct command_job *j, const struct job_start *start)
{
    int sockets[2];
    sigset_t all, before;
    struct supervisor_start supervisor = {.command = &start->command,
                                          .lease = lease_message(&start->lease),
                                          .lockctl = getpid(),
                                          .leave_running = start->leave_running,
                                          .suspended = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
    if (supervisor.suspended < 0) {
        return false;
    }
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) != 0) {
        close_keeping_errno(supervisor.suspended);
        return false;
    }
    supervisor.socket = sockets[1];
    static bool has_warned;
    if (!has_warned && !processes_are_visible()) {
        has_warned = true;
        fputs("lockctl: warning: /proc doesn't show this process, so a lost lock stops only the "
              "command's process group\n", stderr);
    }
    /* If the supervisor is killed, its children become children of this process. */
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    supervisor_wake_on(sockets[0]);
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    const pid_t pid = fork();
    if (pid == 0) {
        close(sockets[0]);
        lockd_client_abandon(start->client);
        supervisor_run(&supervisor);
    }
    close_keeping_errno(sockets[1]);
    sigprocmask(SIG_SETMASK, &before, NULL);
    if (pid < 0) {
        close_keeping_errno(sockets[0]);
        close_keeping_errno(supervisor.suspended);
        return false;
    }
    *j = (struct command_job){.supervisor = pid,
                              .socket = sockets[0],
                              .started = process_started(pid),
                              .suspended = supervisor.suspended,
                              .kill_at_ms = supervisor.lease.kill_at_ms};
    return true;
}

void job_renew(struct command_job *j, const struct job_lease *lease)
{
    const struct supervisor_message message = lease_message(lease);
    const uint64_t before = j->kill_at_ms, after = message.kill_at_ms;
    if (after > before + RENEWED_MS_MIN || after + RENEWED_MS_MIN < before) {
        supervisor_send(j->socket, &message);
        j->kill_at_ms = after;
    }
}

void job_signal(const struct command_job *j, int number)
{
    supervisor_send(j->socket,
                    &(struct supervisor_message){.kind = SUPERVISOR_SIGNAL, .number = number});
}

/* Reaps the supervisor and orphans, and notes how the supervisor has ended. */
static void reap(struct command_job *j)
{
    siginfo_t info = {.si_pid = 0};
    while (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | __WALL) == 0 && info.si_pid != 0) {
        if (info.si_pid == j->supervisor) {
            j->state = info.si_code != CLD_EXITED             ? JOB_ORPHANED
                       : info.si_status == SUPERVISOR_HUNG_UP ? JOB_KILLING
                                                              : JOB_RELEASED;
        }
    }
}

/* Kills the processes that the supervisor left behind.  Returns false if none is left. */
static bool kill_orphans(const struct command_job *j)
{
    siginfo_t info;
    if (processes_kill(j->started, getpgrp()) > 0) {
        return true;
    }
    /* Without /proc no start time is known, so every child of this process counts as the
     * job's. */
    return j->started == 0 &&
           waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT | __WALL) == 0;
}

enum job_event job_next(struct command_job *j, int *ret_number)
{
    struct supervisor_message message;
    if (j->supervisor == 0) {
        return JOB_NO_EVENT;
    }
    /* Comes before reading the socket: if the supervisor has ended, all its messages have
     * arrived. */
    reap(j);
    eventfd_t suspended;
    if (eventfd_read(j->suspended, &suspended) == 0) {
        *ret_number = (int)suspended;
        return JOB_SUSPENDED;
    }
    if (recv(j->socket, &message, sizeof message, MSG_DONTWAIT) == (ssize_t)sizeof message) {
        *ret_number = message.number;
        if (message.kind == SUPERVISOR_ENDED) {
            j->interrupted = message.interrupted;
            j->never_ran = message.never_ran;
        }
        return message.kind == SUPERVISOR_FAILED     ? JOB_FAILED
               : message.kind == SUPERVISOR_STOPPING ? JOB_STOPPING
                                                     : JOB_ENDED;
    }
    if (j->state == JOB_ORPHANED) {
        j->state = JOB_KILLING;
        return JOB_UNSUPERVISED;
    }
    if (j->state == JOB_SUPERVISED || (j->state == JOB_KILLING && kill_orphans(j))) {
        return JOB_NO_EVENT;
    }
    close(j->socket);
    close(j->suspended);
    j->supervisor = 0;
    return JOB_OVER;
}

bool job_names(const struct command_job *j, bool denied, char *text, size_t size)
{
    const struct descendant *below;
    const bool supervised = j->state == JOB_SUPERVISED;
    const size_t count = processes_below(supervised ? j->supervisor : getpid(),
                                         supervised ? 0 : j->started, &below);
    size_t found = 0, used = 0;
    for (size_t i = 0; i < count; i++) {
        /* The supervisor reaches its own session through a terminal. */
        if (denied && (process_signal(&below[i], 0) || getsid(below[i].pid) == j->supervisor)) {
            continue;
        }
        if (found++ < NAMES_MAX && used < size) {
            char name[PROCESS_NAME_MAX];
            process_name(below[i].pid, name);
            used += (size_t)snprintf(text + used, size - used, "%s%s (%d)",
                                     used > 0 ? ", " : "", name, (int)below[i].pid);
        }
    }
    if (found > NAMES_MAX && used < size) {
        snprintf(text + used, size - used, " and %zu more", found - NAMES_MAX);
    }
    return found > 0;
}

uint64_t job_timeout_ms(const struct command_job *j)
{
    return j->supervisor != 0 && j->state == JOB_KILLING ? (uint64_t)KILL_PAUSE_MS : UINT64_MAX;
}
