/* SPDX-License-Identifier: Apache-2.0
 *
 * owner.c -- see owner.h.
 */
#include "tools/lockctl/commands/hold/owner.h"

#include <errno.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { EVENTS_MAX = 3 /* Two processes and the reader. */ };

/* Registers a descriptor.  With EPOLLONESHOT, one event is enough, because neither a process
 * nor a reader comes back. */
static bool watch(const struct owner_watch *o, int fd, uint32_t events)
{
    struct epoll_event event = {.events = events | EPOLLONESHOT, .data = {.fd = fd}};
    return epoll_ctl(o->epoll, EPOLL_CTL_ADD, fd, &event) == 0;
}

static int watch_process(const struct owner_watch *o, pid_t pid)
{
    const int fd = (int)syscall(SYS_pidfd_open, pid, 0);
    if (fd >= 0 && !watch(o, fd, EPOLLIN)) {
        close(fd);
        return -1;
    }
    return fd;
}

bool owner_begin(struct owner_watch *o, pid_t process, bool script)
{
    *o = (struct owner_watch){.epoll = epoll_create1(EPOLL_CLOEXEC), .process = -1, .parent = -1};
    if (o->epoll < 0) {
        return false;
    }
    if (process != 0) {
        o->process = watch_process(o, process);
        if (o->process < 0) {
            const int error = errno;
            owner_end(o);
            errno = error;
            return false;
        }
    }
    /* If standard output is a regular file, it has no reader, and epoll refuses it. */
    if (script && watch(o, STDOUT_FILENO, /* events= */ 0)) {
        /* The process that started lockctl has the same session id (getsid(2)), unless lockctl
         * leads a new session.  So a parent with a different id has adopted lockctl as an
         * orphan. */
        o->parent_ended = getsid(0) != getpid() && getsid(getppid()) != getsid(0);
        o->parent = o->parent_ended ? -1 : watch_process(o, getppid());
    }
    return true;
}

void owner_end(struct owner_watch *o)
{
    int *const fds[] = {&o->process, &o->parent, &o->epoll};
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        if (*fds[i] >= 0) {
            close(*fds[i]);
            *fds[i] = -1;
        }
    }
}

const char *owner_gone(struct owner_watch *o)
{
    struct epoll_event events[EVENTS_MAX];
    const int count = o->epoll >= 0 ? epoll_wait(o->epoll, events, EVENTS_MAX, 0) : 0;
    for (int i = 0; i < count; i++) {
        const int fd = events[i].data.fd;
        o->process_ended = o->process_ended || fd == o->process;
        o->parent_ended = o->parent_ended || fd == o->parent;
        o->reader_gone = o->reader_gone || fd == STDOUT_FILENO;
    }
    if (count <= 0) {
        return NULL;
    }
    if (o->process_ended) {
        return "the process of --while-pid has ended";
    }
    return o->parent_ended && o->reader_gone
               ? "the process that started lockctl has ended, and nothing reads its output"
               : NULL;
}
