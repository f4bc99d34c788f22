/* SPDX-License-Identifier: Apache-2.0
 *
 * front.c -- see front.h.
 */
#include "tools/lockctl/commands/hold/front.h"

#include "tools/lockctl/commands/hold/supervisor.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdint.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/wait.h>
#include <unistd.h>

enum { STATUS_SIGNAL = 128 /* Plus the signal's number. */ };

struct report {
    int status;
    enum child_interrupt interrupted;
};

/* Whether a descriptor reports this event of poll(2) now. */
static bool has_event(int file, short event)
{
    struct pollfd found = {.fd = file, .events = event};
    return poll(&found, 1, /* timeout= */ 0) == 1 && (found.revents & event) != 0;
}

/* ------------------------------------------------------------------- the front */

/* Call when the holder has stopped.  If the terminal stopped it with the command, the front
 * stops too, and continues the holder afterwards. */
static void suspend(pid_t holder, int number)
{
    if (number == SIGTSTP || number == SIGTTIN || number == SIGTTOU) {
        loop_suspend(number);
        kill(holder, SIGCONT);
    }
}

/* Reaps the holder, and orphans that process 1 of a container inherits.  Returns the exit
 * status of the holder, or -1 while it runs. */
static int reap(pid_t holder)
{
    siginfo_t info = {.si_pid = 0};
    while (waitid(P_ALL, 0, &info, WEXITED | WSTOPPED | WNOHANG | __WALL) == 0 &&
           info.si_pid != 0) {
        if (info.si_pid != holder) {
            continue;
        }
        if (info.si_code == CLD_STOPPED) {
            suspend(holder, info.si_status);
        } else {
            return info.si_code == CLD_EXITED ? info.si_status : STATUS_SIGNAL + info.si_status;
        }
    }
    return -1;
}

/* Returns the status with which the front must exit. */
static int wait_for_report(const struct loop *loop, int pipe, pid_t holder)
{
    struct loop l = *loop;
    l.other_fd = pipe;
    for (;;) {
        loop_wait(&l, UINT64_MAX, /* client= */ false);
        for (int number; (number = loop_next_signal(&l)) != 0;) {
            /* The SIGCONT that announces the report is meant only for the front. */
            if (number != SIGCHLD && !(number == SIGCONT && has_event(pipe, POLLIN))) {
                loop_pass_on(holder, number);
            }
        }
        /* Comes before reading the pipe: if the holder has ended, its report has arrived. */
        const int ended = reap(holder);
        struct report report;
        if (has_event(pipe, POLLIN) &&
            read(pipe, &report, sizeof report) == (ssize_t)sizeof report) {
            loop_interrupt(&l, report.interrupted);
            return report.status;
        }
        if (ended >= 0) {
            return ended;
        }
    }
}

/* ------------------------------------------------------------------ the holder */

void front_none(struct front *f)
{
    *f = (struct front){.pipe = -1, .group = getpgrp()};
}

bool front_begin(struct front *f, const struct loop *loop, int *ret_status)
{
    int ends[2];
    front_none(f);
    const bool connected = pipe2(ends, O_CLOEXEC) == 0;
    const pid_t pid = connected ? fork() : -1;
    if (pid < 0) {
        print_error(loop->ctl, /* name= */ NULL, "can't start a process: %s",
                    strerror(errno));
        *ret_status = EXIT_OTHER;
        return false;
    }
    if (pid == 0) {
        close(ends[0]);
        setpgid(0, 0);
        supervisor_wake_on(ends[1]);
        f->pipe = ends[1];
        return true;
    }
    close(ends[1]);
    setpgid(pid, pid); /* Here too, because a signal may follow before the holder has run. */
    supervisor_wake_on(ends[0]);
    *ret_status = wait_for_report(loop, ends[0], pid);
    close(ends[0]);
    return false;
}

bool front_gone(struct front *f)
{
    const bool gone = f->pipe >= 0 && has_event(f->pipe, POLLERR);
    if (gone) {
        close(f->pipe);
        f->pipe = -1;
    }
    return gone;
}

void front_report(struct front *f, int status, enum child_interrupt interrupted)
{
    if (f->pipe >= 0) {
        const struct report report = {.status = status, .interrupted = interrupted};
        /* It is the only report, so the pipe has room. */
        (void)!write(f->pipe, &report, sizeof report);
        close(f->pipe);
        f->pipe = -1;
    }
}

/* Closes the descriptors that lockctl was started with.  It opens all its own with
 * FD_CLOEXEC. */
static void close_inherited(void)
{
    uint64_t file;
    DIR *folder = opendir("/proc/self/fd");
    for (const struct dirent *entry; folder != NULL && (entry = readdir(folder)) != NULL;) {
        if (!parse_number(entry->d_name, &file) || file <= STDERR_FILENO) {
            continue;
        }
        const int flags = fcntl((int)file, F_GETFD);
        if (flags >= 0 && (flags & FD_CLOEXEC) == 0) {
            close((int)file);
        }
    }
    if (folder != NULL) {
        closedir(folder);
    }
}

void front_detach(const struct front *f)
{
    int nowhere = open("/dev/null", O_RDWR | O_CLOEXEC);
    if (nowhere < 0) {
        nowhere = epoll_create1(EPOLL_CLOEXEC); /* Refuses to be read and written. */
    }
    for (int file = STDIN_FILENO; file <= STDERR_FILENO; file++) {
        dup2(nowhere, file);
    }
    close(nowhere);
    close_inherited();
    signal(SIGCHLD, SIG_IGN); /* The kernel reaps what CMD has left running. */
    setpgid(0, f->group);     /* The leader of a process group can't begin a session. */
    setsid();
    if (chdir("/") != 0) {
        return; /* The process then keeps its folder. */
    }
}
