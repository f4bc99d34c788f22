/* SPDX-License-Identifier: Apache-2.0
 *
 * odd_libraries.c -- libraries that behave differently from the installed versions, for a process
 * with this library in LD_PRELOAD.
 *
 * An oddity applies while the folder LOCKD_TEST_ODD has a file with its name:
 *
 *     http-next    libmicrohttpd announces a connection in its next run, as version 1.0 does
 *     http-late    it announces every second connection only when the next one is added
 *     http-silent  it accepts every second connection, and closes it unannounced
 *     random       getrandom() fails
 *     resolver     getaddrinfo() succeeds without an address for the host "nowhere.test"
 */
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <microhttpd.h>
#include <netdb.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/syscall.h>
#include <unistd.h>

#define FIND_REAL(name)                                                                            \
    __typeof__(&(name)) real;                                                                      \
    *(void **)&real = dlsym(RTLD_NEXT, #name)

/* The connection that libmicrohttpd hasn't been given yet. */
static _Thread_local struct {
    struct sockaddr_storage from;
    socklen_t size; /* 0: there is none. */
    int fd;
} held;

static bool is_chosen(const char *oddity)
{
    const char *folder = getenv("LOCKD_TEST_ODD");
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", folder != NULL ? folder : "", oddity);
    return folder != NULL && access(path, F_OK) == 0;
}

static void add_held(struct MHD_Daemon *daemon)
{
    FIND_REAL(MHD_add_connection);
    if (held.size > 0) {
        (void)real(daemon, held.fd, (const struct sockaddr *)&held.from, held.size);
        held.size = 0;
    }
}

enum MHD_Result MHD_add_connection(struct MHD_Daemon *daemon, MHD_socket fd,
                                   const struct sockaddr *from, socklen_t size)
{
    static _Thread_local unsigned count;
    FIND_REAL(MHD_add_connection);
    const bool is_hit = count++ % 2 == 0;
    add_held(daemon);
    if (is_chosen("http-next") || (is_hit && is_chosen("http-late"))) {
        memcpy(&held.from, from, size);
        held.size = size;
        held.fd = fd;
        return MHD_YES;
    }
    if (is_hit && is_chosen("http-silent")) {
        close(fd);
        return MHD_YES;
    }
    return real(daemon, fd, from, size);
}

enum MHD_Result MHD_run(struct MHD_Daemon *daemon)
{
    FIND_REAL(MHD_run);
    if (is_chosen("http-next")) {
        add_held(daemon);
    }
    return real(daemon);
}

ssize_t getrandom(void *data, size_t size, unsigned flags)
{
    if (is_chosen("random")) {
        errno = ENOMEM;
        return -1;
    }
    return syscall(SYS_getrandom, data, size, flags);
}

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **ret_list)
{
    FIND_REAL(getaddrinfo);
    if (host != NULL && strcmp(host, "nowhere.test") == 0 && is_chosen("resolver")) {
        *ret_list = NULL;
        return 0;
    }
    return real(host, port, hints, ret_list);
}
