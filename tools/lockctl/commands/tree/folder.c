/* SPDX-License-Identifier: Apache-2.0
 *
 * folder.c -- see folder.h.
 */
#include "tools/lockctl/commands/tree/folder.h"

#include "paxos/base/hash.h"
#include "tools/lockctl/commands/tree/batch.h"
#include "tools/lockctl/output/json_memory.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

enum { DIRECTORY_FLAGS = O_RDONLY | O_DIRECTORY | O_CLOEXEC };

bool folder_is_named(const char *path, const char *name)
{
    const char *slash = strrchr(path, '/');
    return strcmp(slash != NULL ? slash + 1 : path, name) == 0;
}

/* Closes a descriptor, and keeps errno. */
static void close_quietly(int fd)
{
    const int error = errno;
    close(fd);
    errno = error;
}

int folder_open(const char *path)
{
    if (mkdir(path, 0777) != 0 && errno != EEXIST) {
        return -1;
    }
    const int folder = open(path, DIRECTORY_FLAGS);
    /* Some file systems can't lock a folder. */
    if (folder >= 0 && flock(folder, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        close_quietly(folder);
        return -1;
    }
    return folder;
}

/* Opens the directory that consists of the first `size` bytes of `path`.  With `create`,
 * creates its missing components.  Returns -1, with errno set, on failure. */
static int open_directory(int folder, const char *path, size_t size, bool create)
{
    int directory = fcntl(folder, F_DUPFD_CLOEXEC, 0);
    while (size > 0 && directory >= 0) {
        char name[256];
        const size_t length = strcspn(path, "/");
        snprintf(name, sizeof name, "%.*s", (int)length, path);
        const int above = directory;
        if (strcmp(name, "..") == 0) { /* Only a hostile server sends it. */
            close(above);
            errno = EINVAL;
            return -1;
        }
        directory = openat(above, name, DIRECTORY_FLAGS | O_NOFOLLOW);
        if (directory < 0 && errno == ENOENT && create &&
            (mkdirat(above, name, 0777) == 0 || errno == EEXIST)) {
            directory = openat(above, name, DIRECTORY_FLAGS | O_NOFOLLOW);
        }
        close_quietly(above);
        path += length + 1;
        size -= length < size ? length + 1 : length;
    }
    return directory;
}

/* Opens the directory of a file, and returns the file's own name. */
static int open_parent(int folder, const char *path, bool create, const char **ret_name)
{
    const char *slash = strrchr(path, '/');
    *ret_name = slash != NULL ? slash + 1 : path;
    return open_directory(folder, path, slash != NULL ? (size_t)(slash - path) : 0, create);
}

bool folder_add_directory(int folder, const char *path)
{
    const int directory = open_directory(folder, path, strlen(path), /* create= */ true);
    if (directory >= 0) {
        close(directory);
    }
    return directory >= 0;
}

bool folder_set_partial(int folder, const char *source, bool is_partial)
{
    char mark[sizeof FOLDER_PARTIAL "/0123456789abcdef"];
    snprintf(mark, sizeof mark, FOLDER_PARTIAL "/%016" PRIx64, hash64(source, strlen(source)));
    if (is_partial) {
        /* An export may be allowed to write only to the folders below this one. */
        return folder_add_directory(folder, mark) || errno == EACCES || errno == EROFS;
    }
    if (faccessat(folder, FOLDER_PARTIAL, F_OK, 0) != 0) {
        return true;
    }
    return (unlinkat(folder, mark, AT_REMOVEDIR) == 0 || errno == ENOENT) &&
           (unlinkat(folder, FOLDER_PARTIAL, AT_REMOVEDIR) == 0 || errno == ENOTEMPTY);
}

static bool has_content(int file, uint64_t size, uint64_t checksum)
{
    struct stat stat;
    if (fstat(file, &stat) != 0 || !S_ISREG(stat.st_mode) || (uint64_t)stat.st_size != size) {
        return false;
    }
    char *content = malloc(size + 1);
    const bool same = content != NULL && read(file, content, size + 1) == (ssize_t)size &&
                      hash64(content, size) == checksum;
    free(content);
    return same;
}

bool folder_has(int folder, const char *path, uint64_t size, uint64_t checksum)
{
    const char *name;
    const int directory = open_parent(folder, path, /* create= */ false, &name);
    if (directory < 0) {
        return false;
    }
    const int file = openat(directory, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    const bool same = file >= 0 && has_content(file, size, checksum);
    if (file >= 0) {
        close(file);
    }
    close(directory);
    return same;
}

/* The names in one directory, as the file system spells them. */
struct folder_listing {
    struct folder_listing *above; /* The nearest directory above that has been listed. */
    json_t *names;                /* Its keys; NULL if the directory can't be listed. */
    char path[];                  /* With a final slash; "" for the folder itself. */
};

static json_t *read_names(int directory)
{
    const int fd = openat(directory, ".", DIRECTORY_FLAGS);
    DIR *entries = fd < 0 ? NULL : fdopendir(fd);
    if (entries == NULL) {
        if (fd >= 0) {
            close(fd);
        }
        return NULL;
    }
    json_require_memory();
    json_t *names = json_object();
    for (const struct dirent *entry; (entry = readdir(entries)) != NULL;) {
        json_object_set_new_nocheck(names, entry->d_name, json_null());
    }
    closedir(entries);
    return names;
}

static void forget_last(struct folder_listing **listings)
{
    struct folder_listing *last = *listings;
    *listings = last->above;
    json_decref(last->names);
    free(last);
}

void folder_forget(struct folder_listing **listings)
{
    while (*listings != NULL) {
        forget_last(listings);
    }
}

/* Inode numbers can't answer this: FUSE gives each spelling its own, and hard links share one.  A
 * listing may be older than this export's files, because no name is asked about twice. */
bool folder_has_alias(int folder, const char *path, struct folder_listing **listings)
{
    const char *name;
    struct stat found;
    const int directory = open_parent(folder, path, /* create= */ false, &name);
    if (directory < 0) {
        return false;
    }
    while (*listings != NULL && strncmp((*listings)->path, path, strlen((*listings)->path)) != 0) {
        forget_last(listings);
    }
    const size_t size = (size_t)(name - path);
    const bool exists = fstatat(directory, name, &found, AT_SYMLINK_NOFOLLOW) == 0;
    if (exists && (*listings == NULL || strlen((*listings)->path) != size)) {
        struct folder_listing *listing = batch_allocate(sizeof *listing + size + 1);
        listing->above = *listings;
        listing->names = read_names(directory);
        memcpy(listing->path, path, size);
        *listings = listing;
    }
    close(directory);
    return exists && (*listings)->names != NULL &&
           json_object_get((*listings)->names, name) == NULL;
}

static bool write_all(int file, const char *content, size_t size)
{
    while (size > 0) {
        const ssize_t written = write(file, content, size);
        if (written < 0 && errno != EINTR) {
            return false;
        }
        content += written > 0 ? written : 0;
        size -= written > 0 ? (size_t)written : 0;
    }
    return true;
}

static bool replace_file(int directory, const char *name, const void *content, size_t size,
                         uint64_t modified_ms)
{
    const struct timespec modified = {.tv_sec = (time_t)(modified_ms / 1000),
                                      .tv_nsec = (long)(modified_ms % 1000) * 1000000};
    struct stat old;
    unlinkat(directory, FOLDER_UNFINISHED, 0);
    const int file =
        openat(directory, FOLDER_UNFINISHED, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666);
    if (file < 0) {
        return false;
    }
    bool ok = true;
    /* Like cp(1), keeps the permissions of the file that it replaces, and its owner, which only
     * root may set. */
    if (fstatat(directory, name, &old, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(old.st_mode)) {
        (void)!fchown(file, old.st_uid, old.st_gid);
        ok = fchmod(file, old.st_mode & 0777) == 0;
    }
    ok = ok && write_all(file, content, size) &&
         futimens(file, (struct timespec[]){modified, modified}) == 0;
    /* A file server can report only here that it has no space. */
    ok = close(file) == 0 && ok;
    ok = ok && renameat(directory, FOLDER_UNFINISHED, directory, name) == 0;
    if (!ok) {
        const int error = errno;
        unlinkat(directory, FOLDER_UNFINISHED, 0);
        errno = error;
    }
    return ok;
}

bool folder_write(int folder, const char *path, const void *content, size_t size,
                  uint64_t modified_ms)
{
    const char *name;
    const int directory = open_parent(folder, path, /* create= */ true, &name);
    if (directory < 0) {
        return false;
    }
    /* A signal must not leave an unfinished file behind. */
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    const bool ok = replace_file(directory, name, content, size, modified_ms);
    const int error = errno;
    sigprocmask(SIG_SETMASK, &before, NULL);
    errno = error;
    close_quietly(directory);
    return ok;
}
