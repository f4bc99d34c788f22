/* SPDX-License-Identifier: Apache-2.0
 *
 * process.c -- see process.h.
 */
#include "lockd/os/process.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

static double seconds_of(struct timeval time)
{
    return (double)time.tv_sec + (double)time.tv_usec / 1e6;
}

static uint64_t read_resident(void)
{
    char text[128] = ""; /* Size and resident pages, in this order, and more. */
    uint64_t pages = 0;
    FILE *file = fopen("/proc/self/statm", "re");
    if (file != NULL) {
        char *at = fgets(text, sizeof text, file);
        if (at != NULL) {
            (void)strtoull(at, &at, 10);
            pages = strtoull(at, NULL, 10);
        }
        fclose(file);
    }
    return pages * (uint64_t)sysconf(_SC_PAGESIZE);
}

/* Newer kernels report the number as the size of the folder.  With older ones it takes some
 * milliseconds to count tens of thousands. */
static uint64_t count_descriptors(void)
{
    static const char folder[] = "/proc/self/fd";
    struct stat status;
    uint64_t count = 0;
    if (stat(folder, &status) == 0 && status.st_size > 0) {
        return (uint64_t)status.st_size;
    }
    DIR *open = opendir(folder);
    while (open != NULL && readdir(open) != NULL) {
        count++;
    }
    if (open != NULL) {
        closedir(open);
    }
    return count > 3 ? count - 3 : 0; /* ".", ".." and the folder itself. */
}

void process_read(struct process *ret_process)
{
    struct rusage usage = {0};
    struct rlimit limit = {0};
    (void)getrusage(RUSAGE_SELF, &usage);
    (void)getrlimit(RLIMIT_NOFILE, &limit);
    *ret_process = (struct process){
        .cpu_seconds = seconds_of(usage.ru_utime) + seconds_of(usage.ru_stime),
        .resident_bytes = read_resident(),
        .descriptors = count_descriptors(),
        .descriptors_max = limit.rlim_cur,
    };
}
