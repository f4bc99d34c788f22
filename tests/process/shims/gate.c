/* SPDX-License-Identifier: Apache-2.0
 *
 * gate.c -- stops the main thread in a call, in a process with this library in LD_PRELOAD.
 *
 * The call waits while the folder LOCKD_TEST_GATE has a file named `lock`, `sync`, `resolve` or
 * `poll`.  It creates the file `waiting` there first.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <unistd.h>

static void pass(const char *name)
{
    const char *folder = getenv("LOCKD_TEST_GATE");
    char gate[PATH_MAX], waiting[PATH_MAX];
    if (folder == NULL || syscall(SYS_gettid) != getpid()) {
        return;
    }
    snprintf(gate, sizeof gate, "%s/%s", folder, name);
    snprintf(waiting, sizeof waiting, "%s/waiting", folder);
    if (access(gate, F_OK) == 0) {
        close(open(waiting, O_WRONLY | O_CREAT | O_CLOEXEC, 0666));
    }
    while (access(gate, F_OK) == 0) {
        usleep(5000);
    }
}

int flock(int fd, int operation)
{
    pass("lock");
    return (int)syscall(SYS_flock, fd, operation);
}

int fsync(int fd)
{
    pass("sync");
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    pass("sync");
    return (int)syscall(SYS_fdatasync, fd);
}

int epoll_wait(int fd, struct epoll_event *events, int capacity, int timeout_ms)
{
    pass("poll");
    return epoll_pwait(fd, events, capacity, timeout_ms, NULL);
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                struct addrinfo **ret_list)
{
    int (*next)(const char *, const char *, const struct addrinfo *, struct addrinfo **) = NULL;
    *(void **)&next = dlsym(RTLD_NEXT, "getaddrinfo");
    if (hints == NULL || (hints->ai_flags & AI_NUMERICHOST) == 0) {
        pass("resolve");
    }
    return next(name, service, hints, ret_list);
}
