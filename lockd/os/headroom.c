/* SPDX-License-Identifier: Apache-2.0
 *
 * headroom.c -- see headroom.h.
 *
 * Memory that caches files doesn't count as used, because the kernel frees it when needed.
 */
#include "lockd/os/headroom.h"

#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { TEXT_MAX = 16384, RESERVE_MAX = 512 * 1024 * 1024 };

/* Reads a small file as text.  False: there is none. */
__attribute__((format(printf, 2, 3))) static bool read_text(char text[TEXT_MAX],
                                                            const char *format, ...)
{
    char path[PATH_MAX];
    va_list arguments;
    va_start(arguments, format);
    const int size = vsnprintf(path, sizeof path, format, arguments);
    va_end(arguments);
    const int file =
        size > 0 && size < (int)sizeof path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    if (file < 0) {
        return false;
    }
    const ssize_t got = read(file, text, TEXT_MAX - 1);
    close(file);
    text[got > 0 ? got : 0] = '\0';
    return got > 0;
}

/* The number after `name` at the beginning of a line; 0: there is no such line. */
static uint64_t field(const char *text, const char *name)
{
    const size_t size = strlen(name);
    for (const char *line = text; line != NULL; line = strchr(line, '\n')) {
        line += *line == '\n';
        if (strncmp(line, name, size) == 0 && (line[size] == ' ' || line[size] == ':')) {
            return strtoull(line + size + 1, NULL, 10);
        }
    }
    return 0;
}

static void restrict_to(struct headroom *h, uint64_t limit, uint64_t used)
{
    const uint64_t unused = limit > used ? limit - used : 0;
    h->limit = limit < h->limit ? limit : h->limit;
    h->free = unused < h->free ? unused : h->free;
}

static void read_machine(const char *root, struct headroom *h)
{
    char text[TEXT_MAX];
    if (read_text(text, "%s/proc/meminfo", root)) {
        const uint64_t total = field(text, "MemTotal") * 1024;
        const uint64_t available = field(text, "MemAvailable") * 1024;
        if (total > 0) {
            restrict_to(h, total, total > available ? total - available : 0);
        }
    }
}

static void read_process(const char *root, uint64_t configured, struct headroom *h)
{
    char text[TEXT_MAX];
    if (configured > 0 && read_text(text, "%s/proc/self/statm", root)) {
        char *at = text; /* Size, resident and shared pages, in this order. */
        (void)strtoull(at, &at, 10);
        const uint64_t resident = strtoull(at, &at, 10);
        const uint64_t shared = strtoull(at, &at, 10);
        restrict_to(h, configured, (resident - shared) * (uint64_t)sysconf(_SC_PAGESIZE));
    }
}

/* The names of what a cgroup reports, which depend on the version of cgroups. */
struct cgroup_files {
    const char *root;
    const char *limit, *used;      /* Files. */
    const char *throttle;          /* A file with a second limit; NULL: there is none. */
    const char *cached, *unmapped; /* Fields of memory.stat; the second is part of the first. */
};

static uint64_t read_limit(const char *folder, const char *file)
{
    char text[TEXT_MAX];
    return file != NULL && read_text(text, "%s/%s", folder, file) && text[0] != 'm' /* "max" */
               ? strtoull(text, NULL, 10)
               : UINT64_MAX;
}

/* Above `throttle` the kernel doesn't kill a process, but stalls it for longer than a lease. */
static void read_cgroup(const char *folder, const struct cgroup_files *files,
                        struct headroom *h)
{
    char used[TEXT_MAX], stat[TEXT_MAX];
    const uint64_t hard = read_limit(folder, files->limit);
    const uint64_t throttle = read_limit(folder, files->throttle);
    const uint64_t limit = throttle < hard ? throttle : hard;
    if (limit == UINT64_MAX || !read_text(used, "%s/%s", folder, files->used) ||
        !read_text(stat, "%s/memory.stat", folder)) {
        return;
    }
    const uint64_t in_use = strtoull(used, NULL, 10);
    const uint64_t caches = field(stat, files->cached) - field(stat, files->unmapped);
    restrict_to(h, limit, in_use > caches ? in_use - caches : 0);
}

/* A limit holds for all cgroups below, so it may come from any folder up to the root.  In a
 * container the path may name folders that only the host sees. */
static void read_cgroups(const char *root, const char *path, const struct cgroup_files *files,
                         struct headroom *h)
{
    char folder[PATH_MAX];
    const int base = snprintf(folder, sizeof folder, "%s%s", root, files->root);
    const int size = snprintf(folder, sizeof folder, "%s%s%s", root, files->root, path);
    if (base <= 0 || size >= (int)sizeof folder) {
        return;
    }
    for (;;) {
        read_cgroup(folder, files, h);
        char *end = strrchr(folder, '/');
        if (end == NULL || end < folder + base) {
            return;
        }
        *end = '\0';
    }
}

/* A line is `NUMBER:CONTROLLERS:PATH`.  Version 2 has the line `0::PATH`. */
static void read_own_cgroups(const char *root, struct headroom *h)
{
    static const struct cgroup_files version_1 = {
        .root = "/sys/fs/cgroup/memory",
        .limit = "memory.limit_in_bytes",
        .used = "memory.usage_in_bytes",
        .cached = "total_cache",
        .unmapped = "total_shmem",
    };
    static const struct cgroup_files version_2 = {
        .root = "/sys/fs/cgroup",
        .limit = "memory.max",
        .used = "memory.current",
        .throttle = "memory.high",
        .cached = "file",
        .unmapped = "shmem",
    };
    char text[TEXT_MAX];
    char *rest = text;
    if (!read_text(text, "%s/proc/self/cgroup", root)) {
        return;
    }
    for (char *line; (line = strsep(&rest, "\n")) != NULL;) {
        const char *memory = strstr(line, ":memory:");
        if (memory != NULL) {
            read_cgroups(root, memory + strlen(":memory:"), &version_1, h);
        } else if (strncmp(line, "0::", 3) == 0) {
            read_cgroups(root, line + 3, &version_2, h);
        }
    }
}

struct headroom headroom_read(const char *root, uint64_t configured)
{
    struct headroom h = {.limit = UINT64_MAX, .free = UINT64_MAX};
    read_machine(root, &h);
    read_process(root, configured, &h);
    read_own_cgroups(root, &h);
    return h;
}

uint64_t headroom_reserve(uint64_t limit)
{
    return limit / 4 < RESERVE_MAX ? limit / 4 : RESERVE_MAX;
}
