/* SPDX-License-Identifier: Apache-2.0
 *
 * paused_clock.c -- the clocks of a virtual machine, for a process with this library in
 * LD_PRELOAD.
 *
 * The file named by LOCKD_TEST_CLOCK has two numbers of nanoseconds, which may change at any
 * time: how much the kernel's clocks are behind because the machine was paused, and how far the
 * time of day was set forward.  Change the first only while the process is stopped.  The time
 * stamp counter runs on.
 */
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

struct clocks {
    int64_t behind_ns, set_ns;
};

static const volatile struct clocks *clocks;

__attribute__((constructor)) static void open_file(void)
{
    const char *path = getenv("LOCKD_TEST_CLOCK");
    const int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    void *page = fd < 0
                     ? MAP_FAILED
                     : mmap(NULL, sizeof *clocks, PROT_READ, MAP_SHARED, fd, /* offset= */ 0);
    if (page == MAP_FAILED) {
        abort();
    }
    close(fd);
    clocks = page;
}

int clock_gettime(clockid_t clock, struct timespec *ret_time)
{
    const int rc = (int)syscall(SYS_clock_gettime, clock, ret_time);
    const int is_time = clock != CLOCK_PROCESS_CPUTIME_ID && clock != CLOCK_THREAD_CPUTIME_ID;
    const int is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
    if (rc == 0 && is_time && clocks != NULL) {
        const int64_t second_ns = 1000000000;
        const int64_t ahead_ns = (is_wall ? clocks->set_ns : 0) - clocks->behind_ns;
        const int64_t ns = (int64_t)ret_time->tv_sec * second_ns + ret_time->tv_nsec + ahead_ns;
        *ret_time =
            (struct timespec){.tv_sec = ns / second_ns, .tv_nsec = (long)(ns % second_ns)};
    }
    return rc;
}
