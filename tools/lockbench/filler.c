/* SPDX-License-Identifier: Apache-2.0
 *
 * filler.c -- a process that fills the cell and keeps the sessions alive during a run.
 *
 *     fill the cell --> write to the pipe `ready` --> keep sessions alive
 *                   --> the pipe `end` is closed --> count lost items
 */
#include "tools/lockbench/contents.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum { CONNECTIONS = 100, POLL_US = 1000000 };

static bool fill(struct contents *c)
{
    for (uint32_t kind = 0; kind < CONTENTS_KINDS; kind++) {
        if (!contents_make(c, kind)) {
            return false;
        }
    }
    return true;
}

static bool is_open(int fd)
{
    char byte;
    return read(fd, &byte, 1) < 0 && errno == EAGAIN;
}

/* Returns when `end` is closed.  False: it failed with a message, or items were lost. */
static bool keep_alive(struct contents *c, int ready, int end)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = NULL};
    if (epoll_ctl(c->clients.epoll, EPOLL_CTL_ADD, end, &event) != 0 ||
        write(ready, "", 1) != 1) {
        return bench_fail("the parent process has ended");
    }
    while (!c->clients.failed && is_open(end)) {
        clients_poll(&c->clients, POLL_US);
    }
    const struct losses lost = contents_count_losses(c);
    if (lost.sessions + lost.locks + lost.waiters > 0) {
        return bench_fail("%u sessions, %u locks and %u waiters were lost during the run",
                          lost.sessions, lost.locks, lost.waiters);
    }
    return !c->clients.failed;
}

static bool run_filler(const struct run *run, int ready, int end)
{
    struct contents c;
    const bool ok = contents_open(&c, run->settings, run->endpoints, CONNECTIONS) && fill(&c) &&
                    keep_alive(&c, ready, end);
    contents_close(&c);
    return ok;
}

static bool is_needed(const struct settings *s)
{
    return s->nodes + s->sessions + s->watches + s->writes > 0;
}

bool filler_start(struct filler *f, const struct run *run)
{
    int ready[2], end[2];
    char byte;
    *f = (struct filler){.pid = 0, .end = -1};
    if (!is_needed(run->settings)) {
        return true;
    }
    if (pipe2(ready, O_CLOEXEC) != 0 || pipe2(end, O_CLOEXEC | O_NONBLOCK) != 0) {
        return bench_fail("can't create a pipe: %s", strerror(errno));
    }
    f->pid = fork();
    if (f->pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL); /* It reads `end` only when the cell is full. */
        close(end[1]);
        _exit(run_filler(run, ready[1], end[0]) ? 0 : 1);
    }
    close(ready[1]);
    close(end[0]);
    f->end = end[1];
    /* If the process fails, it prints the message. */
    const bool ok = (f->pid > 0 || bench_fail("can't start a process: %s", strerror(errno))) &&
                    read(ready[0], &byte, 1) == 1;
    close(ready[0]);
    return ok;
}

bool filler_end(struct filler *f)
{
    int status = 0;
    if (f->end >= 0) {
        close(f->end);
    }
    return f->pid <= 0 || (waitpid(f->pid, &status, 0) == f->pid && status == 0);
}
