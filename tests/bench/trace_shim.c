/* SPDX-License-Identifier: Apache-2.0
 *
 * trace_shim.c -- records when the threads of a process send, receive and use the disk.
 *
 *     LD_PRELOAD=trace_shim.so TRACE_SHIM=FOLDER PROGRAM
 *
 * Each process appends to a mapped file, FOLDER/PID, until that is full.  All use the same
 * clock, so timeline.py can merge the files.  A record costs two looks at the clock, and needs
 * no rights, unlike the kernel's tracing.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

enum { RECORDS_MAX = 256 * 1024 };

/* timeline.py has the same numbers and layout. */
enum call { CALL_RECEIVE = 1, CALL_SEND, CALL_SQL, CALL_WRITE, CALL_SYNC };

struct record {
    uint64_t begin_ns, end_ns;
    int32_t thread, call, fd, result;
};

static struct record *records; /* NULL: nothing is recorded. */
static atomic_uint records_count;

__attribute__((constructor)) static void open_trace(void)
{
    const char *folder = getenv("TRACE_SHIM");
    if (folder == NULL) {
        return;
    }
    char path[4096];
    snprintf(path, sizeof path, "%s/%d", folder, (int)getpid());
    const size_t size = RECORDS_MAX * sizeof *records;
    const int fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd >= 0 && ftruncate(fd, (off_t)size) == 0) {
        /* With all pages in place, no page fault delays a traced call. */
        records = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, fd, 0);
    }
    if (records == NULL || records == MAP_FAILED) {
        perror(path);
        _exit(1);
    }
    close(fd);
}

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static void add_record(enum call call, int fd, uint64_t begin_ns, long result)
{
    static _Thread_local int32_t thread;
    if (records == NULL || atomic_load(&records_count) >= RECORDS_MAX) {
        return;
    }
    thread = thread != 0 ? thread : gettid();
    const unsigned at = atomic_fetch_add(&records_count, 1);
    if (at < RECORDS_MAX) {
        records[at] =
            (struct record){begin_ns, now_ns(), thread, (int32_t)call, fd, (int32_t)result};
    }
}

/* Defines a function that records the calls of the real one. */
#define TRACE(type, name, call, fd, parameters, arguments)                                     \
    type name parameters                                                                       \
    {                                                                                          \
        static _Thread_local __typeof__(&name) real;                                           \
        if (real == NULL) {                                                                    \
            real = __extension__(__typeof__(&name)) dlsym(RTLD_NEXT, #name);                   \
        }                                                                                      \
        const uint64_t begin_ns = now_ns();                                                    \
        const type result = real arguments;                                                    \
        add_record(call, fd, begin_ns, result);                                                \
        return result;                                                                         \
    }

TRACE(ssize_t, recv, CALL_RECEIVE, fd, (int fd, void *data, size_t size, int flags),
      (fd, data, size, flags))
TRACE(ssize_t, send, CALL_SEND, fd, (int fd, const void *data, size_t size, int flags),
      (fd, data, size, flags))
TRACE(ssize_t, sendmsg, CALL_SEND, fd, (int fd, const struct msghdr *message, int flags),
      (fd, message, flags))
TRACE(int, sqlite3_step, CALL_SQL, -1, (sqlite3_stmt * statement), (statement))
TRACE(ssize_t, pwrite64, CALL_WRITE, fd, (int fd, const void *data, size_t size, off64_t at),
      (fd, data, size, at))
TRACE(int, fdatasync, CALL_SYNC, fd, (int fd), (fd))
TRACE(int, fsync, CALL_SYNC, fd, (int fd), (fd))
