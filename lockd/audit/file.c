/* SPDX-License-Identifier: Apache-2.0
 *
 * file.c -- see file.h.
 */
#include "lockd/audit/file.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum { MODE_MAX = 0640, MODE_BITS = 07777 };

/* Returns false. */
static bool refuse(char ret_reason[AUDIT_REASON_MAX], const char *reason)
{
    snprintf(ret_reason, AUDIT_REASON_MAX, "%s", reason);
    return false;
}

/* The same with the reason of the last system call. */
static bool fail(char ret_reason[AUDIT_REASON_MAX], const char *what)
{
    snprintf(ret_reason, AUDIT_REASON_MAX, "%s%s", what, strerror(errno));
    return false;
}

bool audit_file_check(const char *path, char ret_reason[AUDIT_REASON_MAX])
{
    char folder[CONFIG_PATH_MAX] = ".";
    const char *slash = strrchr(path, '/');
    if (slash != NULL) {
        const size_t size = slash == path ? 1 : (size_t)(slash - path);
        memcpy(folder, path, size);
        folder[size] = '\0';
    }
    /* A full file that can't be renamed would be noticed only after weeks. */
    return faccessat(AT_FDCWD, folder, W_OK | X_OK, AT_EACCESS) == 0 ||
           fail(ret_reason, "lockd must be able to create and rename files in its folder: ");
}

/* Is the open file the one that the path names? */
static bool is_current(const struct audit_file *f)
{
    struct stat named, opened;
    return f->fd >= 0 && stat(f->path, &named) == 0 && fstat(f->fd, &opened) == 0 &&
           named.st_dev == opened.st_dev && named.st_ino == opened.st_ino;
}

static bool end_last_line(int fd, uint64_t *size)
{
    char last = '\n';
    if (*size > 0 && pread(fd, &last, 1, (off_t)*size - 1) != 1) {
        return false;
    }
    if (last == '\n') {
        return true;
    }
    *size += 1;
    return write(fd, "\n", 1) == 1;
}

/* Writes to `fd` from now on, which was just opened. */
static bool adopt(struct audit_file *f, int fd, char ret_reason[AUDIT_REASON_MAX])
{
    struct stat stat;
    if (fstat(fd, &stat) != 0) {
        return fail(ret_reason, "");
    }
    if (!S_ISREG(stat.st_mode)) {
        return refuse(ret_reason, "it is not a regular file");
    }
    /* Two writers would rename each other's files.  Some file systems have no locks. */
    if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        return refuse(ret_reason,
                      "another process writes to it; each replica needs a file of its own");
    }
    const mode_t mode = stat.st_mode & MODE_BITS;
    if ((mode & ~(mode_t)MODE_MAX) != 0 && fchmod(fd, mode & MODE_MAX) != 0) {
        return fail(ret_reason, "its mode must be 0640 or stricter, and can't be changed: ");
    }
    uint64_t size = (uint64_t)stat.st_size;
    if (!end_last_line(fd, &size)) {
        return fail(ret_reason, "");
    }
    audit_file_close(f);
    f->fd = fd;
    f->size = size;
    return true;
}

static bool open_path(struct audit_file *f, char ret_reason[AUDIT_REASON_MAX])
{
    /* O_NONBLOCK is for a pipe: without it, open() would wait for a reader. */
    const int flags = O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC | O_NOCTTY | O_NONBLOCK;
    const int fd = open(f->path, flags, MODE_MAX);
    if (fd < 0) {
        return fail(ret_reason, "");
    }
    const bool adopted = adopt(f, fd, ret_reason);
    if (!adopted) {
        close(fd);
    }
    return adopted;
}

bool audit_file_open(struct audit_file *f, const char *path, uint64_t bytes_max,
                     char ret_reason[AUDIT_REASON_MAX])
{
    *f = (struct audit_file){.bytes_max = bytes_max, .fd = -1};
    snprintf(f->path, sizeof f->path, "%s", path);
    return audit_file_check(path, ret_reason) && open_path(f, ret_reason);
}

void audit_file_close(struct audit_file *f)
{
    if (f->fd >= 0) {
        close(f->fd);
        f->fd = -1;
    }
}

bool audit_file_reopen(struct audit_file *f, bool *ret_changed,
                       char ret_reason[AUDIT_REASON_MAX])
{
    *ret_changed = false;
    if (is_current(f)) {
        return true;
    }
    *ret_changed = open_path(f, ret_reason);
    return *ret_changed;
}

/* ------------------------------------------------------------------ writing */

/* If another program has renamed the full file, it stays as it is. */
static bool begin_new(struct audit_file *f, char ret_reason[AUDIT_REASON_MAX])
{
    char old[CONFIG_PATH_MAX + 2];
    snprintf(old, sizeof old, "%s.1", f->path);
    if (is_current(f) && rename(f->path, old) != 0) {
        return fail(ret_reason, "it is full and can't be renamed: ");
    }
    return open_path(f, ret_reason);
}

/* How many of these bytes the file has room for, in whole lines. */
static size_t room_for(const struct audit_file *f, const char *lines, size_t size)
{
    const uint64_t room = f->size < f->bytes_max ? f->bytes_max - f->size : 0;
    if (size <= room) {
        return size;
    }
    const char *end = memrchr(lines, '\n', (size_t)room);
    return end == NULL ? 0 : (size_t)(end - lines) + 1;
}

size_t audit_file_write(struct audit_file *f, const char *lines, size_t size,
                        char ret_reason[AUDIT_REASON_MAX])
{
    struct statvfs disk;
    if (f->free_min > 0 && fstatvfs(f->fd, &disk) == 0 && disk.f_blocks > 0 &&
        (uint64_t)disk.f_bavail * disk.f_frsize < f->free_min) {
        refuse(ret_reason, "the store needs the space that is left on this disk");
        return 0;
    }
    struct stat stat;
    size_t fitting = room_for(f, lines, size);
    if (fitting == 0 && fstat(f->fd, &stat) == 0) {
        f->size = (uint64_t)stat.st_size; /* Smaller, if another program has emptied the file. */
        fitting = room_for(f, lines, size);
    }
    while (fitting == 0) {
        assert(f->size > 0 && "an empty file has room for a line");
        if (!begin_new(f, ret_reason)) {
            return 0;
        }
        fitting = room_for(f, lines, size);
    }
    const ssize_t written = write(f->fd, lines, fitting);
    if (written <= 0) {
        fail(ret_reason, "");
        return 0;
    }
    f->size += (uint64_t)written;
    return (size_t)written;
}
