/* SPDX-License-Identifier: Apache-2.0
 *
 * lock.c -- keeps a second process out of the store.
 *
 * SQLite's own lock is a POSIX record lock.  It is taken late, after a start has replaced the
 * WAL, and it is lost when this process closes any descriptor of the file.  So the store has a
 * lock of its own, which lasts as long as its descriptor:
 *
 *     the folder       with flock(), as released builds do; on NFS, only this machine sees it
 *     store.lock       as an open file description lock, which an NFS server keeps, so that
 *                      it keeps out other machines, and the server's own processes too
 *
 * It can't be store.db, because SQLite's lock would conflict with this one.  The file stays
 * when the store is closed: if it were deleted, two processes could lock two files of that
 * name.
 *
 * On an NFS mount with `nolock`, `local_lock=posix` or `local_lock=all`, neither lock keeps out
 * other machines.
 */
#include "lockd/store/internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

static enum store_rc locked(struct store *store, int rc, const char *dir)
{
    if (rc == 0) {
        return STORE_OK;
    }
    if (errno == EWOULDBLOCK || errno == EACCES) {
        return store_fail(store, STORE_BUSY,
                          "%s: another process uses the store, perhaps on another machine",
                          dir);
    }
    return store_fail(store, STORE_IO,
                      "%s: locking failed: %s.  A store needs a file system with locks", dir,
                      strerror(errno));
}

/* The superuser may start a replica that usually runs as another user.  That user must not get
 * any other file by a link of this name. */
static void give_to_owner(const struct store *store)
{
    struct stat own, owner;
    if (fstat(store->lock, &own) == 0 && own.st_uid == 0 && S_ISREG(own.st_mode) &&
        own.st_nlink == 1 && own.st_size == 0 &&
        fstatat(store->dir, STORE_FILE, &owner, AT_SYMLINK_NOFOLLOW) == 0) {
        (void)!fchown(store->lock, owner.st_uid, owner.st_gid);
    }
}

/* Some sandboxes don't have these locks.  There, the lock of the folder must do. */
static int lock_file(int fd, bool write)
{
    struct flock whole = {.l_type = write ? F_WRLCK : F_RDLCK, .l_whence = SEEK_SET};
    const int rc = fcntl(fd, F_OFD_SETLK, &whole);
    return rc != 0 && errno == EINVAL ? 0 : rc;
}

static int64_t ms_of(struct timespec time)
{
    return (int64_t)time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

/* Creating or renaming a file sets its ctime together with the folder's mtime.  So if the folder is
 * newer than all its files, one was deleted or moved away.  See witness.c for the use. */
static bool is_after_deletion(const struct store *store, const char *dir)
{
    struct stat folder, file;
    struct dirent **entries = NULL;
    const int count = stat(dir, &folder) == 0 ? scandir(dir, &entries, NULL, NULL) : -1;
    bool is_newest = count > 0;
    for (int i = 0; i < count; i++) {
        const char *name = entries[i]->d_name;
        if (is_newest && strcmp(name, ".") != 0 && strcmp(name, "..") != 0) {
            /* The lock is never renamed, and give_to_owner() changes its ctime. */
            const struct timespec *changed =
                strcmp(name, STORE_LOCK) == 0 ? &file.st_mtim : &file.st_ctim;
            is_newest = fstatat(store->dir, name, &file, AT_SYMLINK_NOFOLLOW) == 0 &&
                        ms_of(folder.st_mtim) > ms_of(*changed) + STORE_SAME_TIME_MS;
        }
        free(entries[i]);
    }
    free((void *)entries);
    return is_newest;
}

enum store_rc store_lock(struct store *store, const char *dir, bool make)
{
    store->dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (store->dir < 0) {
        const enum store_rc rc = errno == ENOENT ? STORE_MISSING : STORE_IO;
        return store_fail(store, rc, "%s: %s", dir, strerror(errno));
    }
    const enum store_rc rc = locked(store, flock(store->dir, LOCK_EX | LOCK_NB), dir);
    if (rc != STORE_OK) {
        return rc;
    }
    /* A folder without a store stays as it is, and so does one that is only inspected. */
    const bool write = store->mode != STORE_INSPECT;
    const bool create = make || (write && faccessat(store->dir, STORE_FILE, F_OK, 0) == 0);
    store->after_deletion = is_after_deletion(store, dir);
    store->made_lock = create && faccessat(store->dir, STORE_LOCK, F_OK, 0) != 0;
    store->lock = openat(
        store->dir, STORE_LOCK,
        (write ? O_RDWR : O_RDONLY) | (create ? O_CREAT : 0) | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (store->lock < 0) {
        return errno == ENOENT
                   ? STORE_OK
                   : store_fail(store, STORE_IO, "%s/" STORE_LOCK ": %s", dir, strerror(errno));
    }
    if (create) {
        give_to_owner(store);
    }
    return locked(store, lock_file(store->lock, write), dir);
}

void store_unlock(struct store *store)
{
    if (store->lock >= 0) {
        close(store->lock);
    }
    if (store->dir >= 0) {
        close(store->dir);
    }
}
