/* SPDX-License-Identifier: Apache-2.0
 *
 * file.c -- the disk of a fence: a file that is locked, and replaced by renaming.
 *
 * PATH is the fence.  PATH.lock is locked while the fence is open.  PATH.new is written, and
 * then replaces PATH.  The lock needs a file of its own, because PATH is a different file after
 * each renaming.
 */
#include "libclient/fence/fence.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

/* Above the largest fence: a million names of 1,024 bytes, each encoded in up to three times as
 * many, before the file is rewritten.  Usual ones are much smaller: 65,536 names of 100 bytes take
 * less than 50 MB. */
#define FILE_SIZE_MAX ((off_t)16 << 30)

enum { FILE_MODE = 0600 };

struct file {
    int fd;        /* PATH, open for appending; -1: not yet. */
    int directory; /* The directory of PATH. */
    int lock;      /* PATH.lock. */
    char *name;    /* Of PATH in that directory. */
    char *lock_name, *new_name;
};

/* Closes `fd`, if it is open, and preserves errno. */
static void close_quietly(int fd)
{
    const int error = errno;
    if (fd >= 0) {
        close(fd);
    }
    errno = error;
}

static void file_close(void *context)
{
    struct file *f = context;
    if (f == NULL) {
        return;
    }
    close_quietly(f->fd);
    close_quietly(f->directory);
    close_quietly(f->lock); /* Last: without the lock another process may use the files. */
    free(f->name);
    free(f->lock_name);
    free(f->new_name);
    free(f);
}

/* ----------------------------------------------------- reading and writing */

static enum lockd_rc write_all(int fd, const char *text, size_t size)
{
    while (size > 0) {
        const ssize_t count = write(fd, text, size);
        if (count < 0 && errno != EINTR) {
            return LOCKD_E_SYSTEM;
        }
        if (count > 0) {
            text += count;
            size -= (size_t)count;
        }
    }
    return LOCKD_OK;
}

static enum lockd_rc read_from(int fd, char **ret_text, size_t *ret_size)
{
    struct stat info;
    if (fstat(fd, &info) != 0) {
        return LOCKD_E_SYSTEM;
    }
    if (!S_ISREG(info.st_mode) || info.st_size > FILE_SIZE_MAX) {
        return LOCKD_E_PROTOCOL;
    }
    const size_t size = (size_t)info.st_size;
    char *text = malloc(size + 1); /* Never NULL, which would mean that there is no file. */
    if (text == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    for (size_t at = 0; at < size;) {
        const ssize_t count = read(fd, text + at, size - at);
        if (count < 0 && errno == EINTR) {
            continue;
        }
        if (count <= 0) {
            errno = count == 0 ? EIO : errno; /* The file was truncated meanwhile. */
            free(text);
            return LOCKD_E_SYSTEM;
        }
        at += (size_t)count;
    }
    *ret_text = text;
    *ret_size = size;
    return LOCKD_OK;
}

static enum lockd_rc file_read(void *context, char **ret_text, size_t *ret_size)
{
    const struct file *f = context;
    /* Don't follow a symbolic link: renaming would replace the link, and its target would keep
     * old marks. */
    const int fd =
        openat(f->directory, f->name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0) {
        return errno == ENOENT ? LOCKD_OK : LOCKD_E_SYSTEM;
    }
    const enum lockd_rc rc = read_from(fd, ret_text, ret_size);
    close_quietly(fd);
    return rc;
}

static enum lockd_rc file_replace(void *context, const char *text, size_t size)
{
    struct file *f = context;
    const int fd =
        openat(f->directory, f->new_name,
               O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC | O_NOFOLLOW, FILE_MODE);
    if (fd < 0) {
        return LOCKD_E_SYSTEM;
    }
    if (write_all(fd, text, size) != LOCKD_OK || fsync(fd) != 0 ||
        renameat(f->directory, f->new_name, f->directory, f->name) != 0 ||
        fsync(f->directory) != 0) {
        close_quietly(fd);
        return LOCKD_E_SYSTEM;
    }
    close_quietly(f->fd);
    f->fd = fd;
    return LOCKD_OK;
}

static enum lockd_rc file_append(void *context, const char *text, size_t size)
{
    const struct file *f = context;
    return write_all(f->fd, text, size);
}

static enum lockd_rc file_sync(void *context)
{
    const struct file *f = context;
    return fdatasync(f->fd) == 0 ? LOCKD_OK : LOCKD_E_SYSTEM;
}

/* ------------------------------------------------------------------ opening */

static bool make_names(struct file *f, const char *name)
{
    f->name = strdup(name);
    if (asprintf(&f->lock_name, "%s.lock", name) < 0) {
        f->lock_name = NULL;
    }
    if (asprintf(&f->new_name, "%s.new", name) < 0) {
        f->new_name = NULL;
    }
    return f->name != NULL && f->lock_name != NULL && f->new_name != NULL;
}

static int open_directory(const char *path, size_t size)
{
    char *directory = strndup(path, size);
    if (directory == NULL) {
        return -1;
    }
    const int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int error = errno;
    free(directory);
    errno = error;
    return fd;
}

static enum lockd_rc open_and_lock(struct file *f, const char *path)
{
    const char *slash = strrchr(path, '/');
    const char *name = slash != NULL ? slash + 1 : path;
    if (*name == 0) {
        return invalid("path ends with a slash, but must name a file");
    }
    if (!make_names(f, name)) {
        return LOCKD_E_NO_MEMORY;
    }
    f->directory =
        slash != NULL ? open_directory(path, (size_t)(name - path)) : open_directory(".", 1);
    if (f->directory < 0) {
        return LOCKD_E_SYSTEM;
    }
    f->lock = openat(f->directory, f->lock_name, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW,
                     FILE_MODE);
    if (f->lock < 0) {
        return LOCKD_E_SYSTEM;
    }
    if (flock(f->lock, LOCK_EX | LOCK_NB) != 0) {
        return errno == EWOULDBLOCK ? LOCKD_E_LOCKED : LOCKD_E_SYSTEM;
    }
    return LOCKD_OK;
}

enum lockd_rc lockd_fence_open(const char *path, const struct lockd_fence_options *options,
                               struct lockd_fence **ret_fence)
{
    if (path == NULL || *path == 0) {
        return invalid("path must not be NULL or empty");
    }
    if (ret_fence == NULL) {
        return INVALID_NULL(ret_fence);
    }
    if (options != NULL && options->size < sizeof options->size) {
        return invalid("options->size must be set to sizeof the structure");
    }
    struct file *f = malloc(sizeof *f);
    if (f == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    *f = (struct file){.fd = -1, .directory = -1, .lock = -1};
    const struct fence_disk disk = {.context = f,
                                    .read = file_read,
                                    .replace = file_replace,
                                    .append = file_append,
                                    .sync = file_sync,
                                    .close = file_close};
    enum lockd_rc rc = open_and_lock(f, path);
    if (rc == LOCKD_OK) {
        rc = fence_open(&disk, options, ret_fence);
    }
    if (rc != LOCKD_OK) {
        const int error = errno;
        file_close(f);
        errno = error;
    }
    return rc;
}
