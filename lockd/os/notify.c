/* SPDX-License-Identifier: Apache-2.0
 *
 * notify.c -- see notify.h.
 */
#include "lockd/os/notify.h"

#include "lockd/os/trace.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static bool is_extended; /* The last message came from notify_expect_stall(). */

bool notify_wanted(void)
{
    const char *path = getenv("NOTIFY_SOCKET");
    return path != NULL && *path != '\0';
}

/* The size of the address; 0: the path can't be one.  A first '@' stands for the zero byte of
 * an abstract address. */
static socklen_t read_address(struct sockaddr_un *ret_address)
{
    const char *path = getenv("NOTIFY_SOCKET");
    const size_t size = strlen(path);
    if ((path[0] != '/' && path[0] != '@') || size < 2 ||
        size >= sizeof ret_address->sun_path) {
        errno = EINVAL;
        return 0;
    }
    *ret_address = (struct sockaddr_un){.sun_family = AF_UNIX};
    memcpy(ret_address->sun_path, path, size);
    if (path[0] == '@') {
        ret_address->sun_path[0] = '\0';
    }
    /* All bytes of an abstract name count, so it has no zero at its end. */
    return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size + (path[0] == '/'));
}

static bool try_to_send(const char *message)
{
    struct sockaddr_un address;
    const socklen_t address_size = read_address(&address);
    if (address_size == 0) {
        return false;
    }
    const int fd =
        socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, /* protocol= */ 0);
    if (fd < 0) {
        return false;
    }
    const ssize_t sent = sendto(fd, message, strlen(message), MSG_NOSIGNAL,
                                (const struct sockaddr *)&address, address_size);
    const int error = errno;
    close(fd);
    errno = error;
    return sent >= 0;
}

bool notify_send(const char *message)
{
    static bool reported;
    if (!notify_wanted()) {
        return true;
    }
    if (try_to_send(message)) {
        is_extended = false;
        return true;
    }
    if (errno != EAGAIN && !reported) {
        reported = true; /* Once, because the caller tries again and again. */
        trace_event(TRACE_WARN, "notify.failed", trace_text("socket", getenv("NOTIFY_SOCKET")),
                    trace_text("reason", strerror(errno)),
                    trace_text("consequence", "the service manager doesn't learn that this "
                                              "replica is ready, and may end it"));
    }
    return false;
}

uint64_t notify_watchdog_ms(void)
{
    const char *period = getenv("WATCHDOG_USEC");
    const char *process = getenv("WATCHDOG_PID");
    if (!notify_wanted() || period == NULL) {
        return 0;
    }
    /* A parent may have left its own settings behind. */
    if (process != NULL && strtoull(process, NULL, 10) != (unsigned long long)getpid()) {
        return 0;
    }
    return strtoull(period, NULL, 10) / 1000;
}

void notify_expect_stall(void)
{
    if (!is_extended && notify_watchdog_ms() > 0) {
        is_extended = notify_send("WATCHDOG_USEC=3600000000\nWATCHDOG=1");
    }
}

uint64_t notify_interval_ms(uint64_t watchdog_ms)
{
    enum { INTERVAL_MS_MAX = 1000 };
    const uint64_t half_ms = (watchdog_ms + 1) / 2;
    return half_ms > 0 && half_ms < INTERVAL_MS_MAX ? half_ms : INTERVAL_MS_MAX;
}
