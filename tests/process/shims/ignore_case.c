/* SPDX-License-Identifier: Apache-2.0
 *
 * ignore_case.c -- a file system that keeps the case of names but ignores it, for a process with
 * this library in LD_PRELOAD.  It covers the calls with which lockctl export fills a folder.
 */
#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Returns the directory's own spelling of `name`.  The result is valid until the next call. */
static const char *spelling(int directory, const char *name)
{
    static _Thread_local char found[NAME_MAX + 1];
    DIR *entries = fdopendir((int)syscall(SYS_openat, directory, ".", O_RDONLY));
    for (const struct dirent *entry; entries != NULL && (entry = readdir(entries)) != NULL;) {
        if (strcasecmp(entry->d_name, name) == 0) {
            snprintf(found, sizeof found, "%s", entry->d_name);
            name = found;
        }
    }
    if (entries != NULL) {
        closedir(entries);
    }
    return name;
}

int openat(int directory, const char *name, int flags, ...)
{
    va_list arguments;
    va_start(arguments, flags);
    const mode_t mode = (flags & O_CREAT) != 0 ? va_arg(arguments, mode_t) : 0;
    va_end(arguments);
    return (int)syscall(SYS_openat, directory, spelling(directory, name), flags, mode);
}

int fstatat(int directory, const char *name, struct stat *ret_stat, int flags)
{
    return (int)syscall(SYS_newfstatat, directory, spelling(directory, name), ret_stat, flags);
}

int renameat(int from, const char *old, int to, const char *name)
{
    return (int)syscall(SYS_renameat2, from, old, to, spelling(to, name), /* flags= */ 0);
}
