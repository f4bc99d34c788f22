/* SPDX-License-Identifier: Apache-2.0
 *
 * watch.c -- detects, while the replica runs, that its files were deleted, replaced or cut off.
 *
 * Writes and syncs succeed on a file that has lost its name, and on one that was truncated. But
 * the next start wouldn't find them.  So a commit counts only if the names still lead to the
 * open files, and the WAL still has the commit before it.  That takes a few system calls, and
 * no sync.
 *
 * An idle replica checks once a second.  If a check fails, the replica stops.  A deleted file can
 * be read until the process ends, so its content is saved first: a last WAL checkpoint copies a
 * deleted WAL into store.db, and a deleted store.db is copied to store.db.rescued.
 */
#include "lockd/store/internal.h"
#include "lockd/store/libc.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <time.h>
#include <unistd.h>

enum { COMMAND_MS = 200 };

/* Lets the cp(1) or rm(1) that has changed one file finish with the others. */
static void wait_for_command(void)
{
    (void)nanosleep(&(struct timespec){.tv_nsec = COMMAND_MS * 1000000L}, NULL);
}

/* Old contents of all three files would agree with each other, so this renews the witness. */
static enum store_rc fail_changed(struct store *store, const char *what)
{
    wait_for_command();
    (void)store_witness_put(store, /* copying= */ false, /* sync= */ true);
    store->failed = true;
    return store_fail(store, STORE_IO, "%s: %s while the replica ran", store->folder, what);
}

static bool is_same_file(const struct stat *a, const struct stat *b)
{
    return a->st_ino == b->st_ino && a->st_dev == b->st_dev;
}

enum store_rc store_watch_reset(struct store *store)
{
    const off_t size = store->watch.file.st_size;
    if (fstat(store->file, &store->watch.file) != 0 ||
        fstat(store->wal_file, &store->watch.wal) != 0) {
        return store_fail(store, STORE_IO, "%s: %s", store->path, strerror(errno));
    }
    store->watch.on = true;
    /* The file never shrinks, so this happened during the WAL checkpoint. */
    return store->watch.file.st_size >= size ? STORE_OK
                                             : fail_changed(store, STORE_FILE " was truncated");
}

/* ----------------------------------------------------------------- contents */

enum store_rc store_watch_length(struct store *store)
{
    if (!store->watch.on || store->wal.frames == 0) {
        return STORE_OK;
    }
    /* A commit is synced up to the end of its last sector. */
    const off_t last = (wal_frame_at(store->wal.frames + 1) - 1) | (WAL_SECTOR - 1);
    uint8_t byte;
    return pread(store->wal_file, &byte, 1, last) == 1
               ? STORE_OK
               : fail_changed(store, STORE_WAL " was truncated or became unreadable");
}

static enum store_rc check_last_frame(struct store *store)
{
    return store->wal.frames == 0 ||
                   wal_frame_page(store->wal_file, store->wal.frames, store->wal.salt) != 0
               ? STORE_OK
               : fail_changed(store, STORE_WAL " was truncated or overwritten");
}

/* Only WAL checkpoints change the file, but touch(1) changes its time too.  Single pages that were
 * overwritten are left to scrub.c. */
static enum store_rc check_file(struct store *store, const struct stat *now)
{
    struct stat *before = &store->watch.file;
    if (now->st_size < before->st_size) {
        return fail_changed(store, STORE_FILE " was truncated or overwritten");
    }
    if (now->st_mtim.tv_sec == before->st_mtim.tv_sec &&
        now->st_mtim.tv_nsec == before->st_mtim.tv_nsec) {
        return STORE_OK;
    }
    const struct store_stamp file = store_stamp_read(store, /* frames= */ 0);
    if (store_stamp_mismatch(&file, &store->stamp) != NULL ||
        (!file.known && store_check_header(store) != STORE_OK)) {
        return fail_changed(store, STORE_FILE " was overwritten");
    }
    *before = *now;
    return STORE_OK;
}

/* -------------------------------------------------------------------- names */

/* The file is in place, so a last WAL checkpoint makes it complete. */
static enum store_rc finish_without(struct store *store, const char *name)
{
    store->watch.on = false;
    const bool saved = store_finish(store) == STORE_OK;
    store->failed = true;
    struct stat wal;
    const bool has_other_wal =
        stat(store->wal_path, &wal) == 0 && !is_same_file(&wal, &store->watch.wal);
    const char *next = has_other_wal ? "; " STORE_FILE " has all writes, so delete " STORE_WAL
                                       ", and start the replica again"
                                     : "; " STORE_FILE " has all writes, so start it again";
    return store_fail(store, STORE_IO,
                      "%s: %s was deleted, renamed or replaced while the replica ran%s",
                      store->folder, name, saved ? next : "");
}

static bool is_deleted(int fd)
{
    struct stat file;
    return fstat(fd, &file) == 0 && file.st_nlink == 0;
}

/* The file of an earlier rescue may be the only copy of its data. */
static bool number_earlier_rescue(const struct store *store)
{
    char name[sizeof(STORE_RESCUED) + 16];
    unsigned number = 0;
    do {
        snprintf(name, sizeof(name), STORE_RESCUED ".%u", ++number);
    } while (faccessat(store->dir, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0);
    return renameat(store->dir, STORE_RESCUED, store->dir, name) == 0 || errno == ENOENT;
}

static bool rescue_file(struct store *store)
{
    wait_for_command(); /* A new file would make an `rm -r` of the folder fail. */
    store->watch.on = false;
    return (!is_deleted(store->wal_file) || store_finish(store) == STORE_OK) &&
           number_earlier_rescue(store) &&
           store_copy_file(store, store->file, /* size= */ UINT64_MAX, STORE_RESCUED);
}

static enum store_rc fail_without_file(struct store *store)
{
    const bool saved = is_deleted(store->file) && rescue_file(store);
    store->failed = true;
    return store_fail(store, STORE_IO,
                      "%s: " STORE_FILE " or its folder was deleted, renamed or replaced while "
                      "the replica ran; %s",
                      store->folder,
                      saved ? "rename " STORE_RESCUED " to " STORE_FILE ", then `lockd adopt`"
                            : "put it back if you can");
}

/* Unlike stat(), this doesn't request the file's times.  Since Linux 6.13, a request for them
 * makes the next write update the inode, which costs a lone put a quarter of its speed. */
static bool is_wal_in_place(const struct store *store)
{
    struct statx named;
    return statx(AT_FDCWD, store->wal_path, /* flags= */ 0, STATX_INO, &named) == 0 &&
           named.stx_ino == store->watch.wal.st_ino &&
           makedev(named.stx_dev_major, named.stx_dev_minor) == store->watch.wal.st_dev;
}

enum store_rc store_watch_files(struct store *store)
{
    if (!store->watch.on) {
        return STORE_OK;
    }
    struct stat now;
    if (stat(store->path, &now) != 0 || !is_same_file(&now, &store->watch.file)) {
        return fail_without_file(store);
    }
    enum store_rc rc = check_file(store, &now);
    if (rc == STORE_OK) {
        rc = check_last_frame(store);
    }
    if (rc == STORE_OK && !is_wal_in_place(store)) {
        rc = finish_without(store, STORE_WAL);
    }
    return rc;
}

enum store_rc store_watch(struct store *store)
{
    enum store_rc rc = store->failed ? STORE_IO : store_watch_length(store);
    if (rc == STORE_OK) {
        rc = store_watch_files(store);
    }
    if (rc != STORE_OK || !store->watch.on) {
        return rc;
    }
    struct stat held, named;
    if (fstat(store->lock, &held) != 0 ||
        fstatat(store->dir, STORE_LOCK, &named, /* flags= */ 0) != 0 ||
        !is_same_file(&held, &named)) {
        return finish_without(store, STORE_LOCK);
    }
    return STORE_OK;
}
