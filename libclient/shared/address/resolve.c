/* SPDX-License-Identifier: Apache-2.0
 *
 * resolve.c -- see resolve.h.
 */
#include "libclient/shared/address/resolve.h"

#include "libclient/shared/address/host_port.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

struct resolve {
    atomic_int owners; /* The caller and the thread; the last one frees the struct. */
    int fd;
    struct addrinfo *list;
    char why[RESOLVE_ERROR_MAX];
    char address[]; /* "host:port" */
};

/* Longer than any host that a caller accepts. */
enum { HOST_SIZE = 512 };

/* glibc's resolver has locks that a fork doesn't reset, so a fork waits for the lookups' threads.
 * A lookup that takes longer than FORK_WAIT_NS awaits the network, and holds no lock then. */
enum { FORK_WAIT_NS = 50 * 1000 * 1000, SECOND_NS = 1000 * 1000 * 1000 };
static pthread_rwlock_t looking_up = PTHREAD_RWLOCK_INITIALIZER;
static _Thread_local bool fork_has_lock;

static void before_fork(void)
{
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_nsec += FORK_WAIT_NS;
    until.tv_sec += until.tv_nsec / SECOND_NS;
    until.tv_nsec %= SECOND_NS;
    fork_has_lock = pthread_rwlock_timedwrlock(&looking_up, &until) == 0;
}

static void in_parent(void)
{
    if (fork_has_lock) {
        pthread_rwlock_unlock(&looking_up);
    }
}

static void in_child(void)
{
    pthread_rwlock_init(&looking_up, /* attributes= */ NULL);
}

__attribute__((constructor)) static void register_fork_handlers(void)
{
    (void)pthread_atfork(before_fork, in_parent, in_child); /* Fails only without memory. */
}

int resolve_blocking(const char *address, int flags, struct addrinfo **ret_list)
{
    char host[HOST_SIZE];
    const struct host_port split = host_port_split_last(address, strlen(address));
    if (address[split.host_end] != ':' || !host_port_copy_host(split, host, sizeof host)) {
        return EAI_NONAME;
    }
    const struct addrinfo hints = {
        .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = flags | AI_NUMERICSERV};
    const int rc = getaddrinfo(host, address + split.host_end + 1, &hints, ret_list);
    if (rc == 0 && *ret_list == NULL) {
        return EAI_NONAME;
    }
    if (rc == 0 && (*ret_list)->ai_addrlen > sizeof(struct sockaddr_storage)) {
        freeaddrinfo(*ret_list);
        *ret_list = NULL;
        return EAI_FAMILY;
    }
    return rc;
}

static struct addrinfo *look_up(const char *address, int flags, char ret_why[RESOLVE_ERROR_MAX],
                                int *ret_error)
{
    struct addrinfo *list = NULL;
    *ret_error = resolve_blocking(address, flags, &list);
    if (*ret_error == 0) {
        return list;
    }
    snprintf(ret_why, RESOLVE_ERROR_MAX, "%s",
             *ret_error == EAI_SYSTEM ? strerror(errno) : gai_strerror(*ret_error));
    return NULL;
}

/* For one of the two owners. */
static void release(struct resolve *r)
{
    if (atomic_fetch_sub(&r->owners, 1) == 1) {
        resolve_abandon(r);
    }
}

static void *run_lookup(void *context)
{
    struct resolve *r = context;
    int error = 0;
    pthread_rwlock_rdlock(&looking_up);
    r->list = look_up(r->address, 0, r->why, &error);
    pthread_rwlock_unlock(&looking_up);
    const uint64_t one = 1;
    ssize_t written = write(r->fd, &one, sizeof one);
    (void)written; /* Can't fail, because the eventfd's counter is 0. */
    release(r);
    return NULL;
}

static bool start_thread(struct resolve *r)
{
    pthread_t thread;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    const int error = pthread_create(&thread, NULL, run_lookup, r);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error == 0) {
        pthread_detach(thread);
    }
    return error == 0;
}

bool resolve_begin(const char *address, struct resolve **ret_lookup, struct addrinfo **ret_list,
                   char ret_why[RESOLVE_ERROR_MAX])
{
    int error = 0;
    *ret_list = look_up(address, AI_NUMERICHOST, ret_why, &error);
    if (error != EAI_NONAME) {
        return true;
    }
    struct resolve *r = calloc(1, sizeof *r + strlen(address) + 1);
    if (r == NULL) {
        snprintf(ret_why, RESOLVE_ERROR_MAX, "out of memory");
        return true;
    }
    memcpy(r->address, address, strlen(address) + 1);
    atomic_init(&r->owners, 2);
    r->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (r->fd < 0 || !start_thread(r)) {
        snprintf(ret_why, RESOLVE_ERROR_MAX, "the resolver can't be started");
        resolve_abandon(r);
        return true;
    }
    *ret_lookup = r;
    return false;
}

int resolve_fd(const struct resolve *lookup)
{
    return lookup->fd;
}

bool resolve_is_ready(const struct resolve *lookup)
{
    struct pollfd ready = {.fd = lookup->fd, .events = POLLIN};
    return poll(&ready, 1, /* timeout= */ 0) > 0;
}

bool resolve_is_temporary(const char *why)
{
    return strcmp(why, gai_strerror(EAI_AGAIN)) == 0;
}

void resolve_end(struct resolve *lookup, struct addrinfo **ret_list,
                 char ret_why[RESOLVE_ERROR_MAX])
{
    /* The thread wrote the result before it wrote to the descriptor. */
    uint64_t one;
    const ssize_t size = read(lookup->fd, &one, sizeof one);
    (void)size;
    *ret_list = lookup->list;
    lookup->list = NULL;
    memcpy(ret_why, lookup->why, sizeof lookup->why);
    release(lookup);
}

void resolve_close(struct resolve *lookup)
{
    if (lookup != NULL) {
        release(lookup);
    }
}

void resolve_abandon(struct resolve *lookup)
{
    if (lookup == NULL) {
        return;
    }
    if (lookup->fd >= 0) {
        close(lookup->fd);
    }
    if (lookup->list != NULL) {
        freeaddrinfo(lookup->list);
    }
    free(lookup);
}
