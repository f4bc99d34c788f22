/* SPDX-License-Identifier: Apache-2.0
 *
 * set.c -- see set.h.
 */
#include "tools/lockctl/commands/backup/set.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

/* The path of the unfinished folder; "": there is none.  It leaves room for a file's name. */
static char unfinished[PATH_MAX - NAME_MAX - 1];

/* A signal handler calls this, so it can't use readdir(), which allocates memory. */
bool set_remove(int parent, const char *name)
{
    const int folder = openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (folder < 0) {
        return false;
    }
    struct dirent64 entries[8];
    for (long size; (size = syscall(SYS_getdents64, folder, entries, sizeof entries)) > 0;) {
        for (long at = 0; at < size;) {
            const struct dirent64 *entry = (const void *)((const char *)entries + at);
            if (strstr(entry->d_name, SET_SUFFIX) != NULL) {
                (void)unlinkat(folder, entry->d_name, /* flags= */ 0);
            }
            at += entry->d_reclen;
        }
    }
    close(folder);
    return unlinkat(parent, name, AT_REMOVEDIR) == 0;
}

void set_end(void)
{
    if (unfinished[0] != '\0') {
        (void)set_remove(AT_FDCWD, unfinished);
        unfinished[0] = '\0';
    }
}

static void on_signal(int number)
{
    set_end();
    signal(number, SIG_DFL);
    raise(number);
}

static bool is_free(const char *path)
{
    DIR *folder = opendir(path);
    if (folder == NULL) {
        errno = errno == ENOTDIR ? EEXIST : errno;
        return errno == ENOENT;
    }
    bool is_empty = true;
    for (const struct dirent *entry; is_empty && (entry = readdir(folder)) != NULL;) {
        is_empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;
    }
    closedir(folder);
    errno = EEXIST;
    return is_empty;
}

bool set_begin(const char *path)
{
    char name[sizeof unfinished];
    int size = (int)strnlen(path, PATH_MAX);
    while (size > 1 && path[size - 1] == '/') {
        size--;
    }
    if (snprintf(name, sizeof name, "%.*s.XXXXXX", size, path) >= (int)sizeof name) {
        errno = ENAMETOOLONG;
        return false;
    }
    if (!is_free(path) || mkdtemp(name) == NULL) {
        return false;
    }
    memcpy(unfinished, name, sizeof name);
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        struct sigaction before;
        /* Leaves ignored signals alone, such as SIGHUP under nohup(1). */
        if (sigaction(signals[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL) {
            sigaction(signals[i], &(struct sigaction){.sa_handler = on_signal}, NULL);
        }
    }
    return true;
}

void set_file(const char *cell, char ret_path[PATH_MAX])
{
    snprintf(ret_path, PATH_MAX, "%s/%.63s" SET_SUFFIX, unfinished, cell);
}

bool set_publish(const char *path)
{
    char parent[PATH_MAX];
    if (rename(unfinished, path) != 0) {
        return false;
    }
    unfinished[0] = '\0';
    /* Not every file system can sync a folder. */
    snprintf(parent, sizeof parent, "%s/..", path);
    const int fd = open(parent, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        fsync(fd);
        close(fd);
    }
    return true;
}
