/* SPDX-License-Identifier: Apache-2.0
 *
 * faulty_disk.c -- makes syncs slow or fail, in a process with this library in LD_PRELOAD.
 *
 * Each sync reads the file named by LOCKD_TEST_DISK, which may change at any time:
 *
 *     (empty, or no file)   the sync works normally
 *     slow 3000             it takes 3000 ms longer
 *     fail                  it fails with EIO
 *     kill 5                if it is the process's fifth sync, the process is killed
 */
#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int fsync(int fd);
int fdatasync(int fd);

/* Delays the sync if requested; returns 0 if it must fail. */
static int sync_may_succeed(void)
{
    static atomic_long syncs;
    const char *path = getenv("LOCKD_TEST_DISK");
    FILE *file = path == NULL ? NULL : fopen(path, "re");
    char words[32] = "";
    long ms = 0, fatal = 0;
    if (file != NULL) {
        (void)fgets(words, sizeof words, file);
        fclose(file);
    }
    if (sscanf(words, "slow %ld", &ms) == 1) {
        const struct timespec wait = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};
        nanosleep(&wait, NULL);
    }
    if (sscanf(words, "kill %ld", &fatal) == 1 && ++syncs == fatal) {
        raise(SIGKILL);
    }
    errno = EIO;
    return strncmp(words, "fail", 4) != 0;
}

int fsync(int fd)
{
    return sync_may_succeed() ? (int)syscall(SYS_fsync, fd) : -1;
}

int fdatasync(int fd)
{
    return sync_may_succeed() ? (int)syscall(SYS_fdatasync, fd) : -1;
}
