/* SPDX-License-Identifier: Apache-2.0
 *
 * witness.c -- detects, at a start, that the files lack commits that were acknowledged.
 *
 * To SQLite, a WAL that is missing, cut off or old looks like one after a crash, and any WAL
 * fits any file.  Two records tell these cases apart:
 *
 * The *stamp* is a row of `meta`.  After each WAL checkpoint, a transaction of its own begins the
 * next *generation* of the WAL by raising it.  So the file alone has the stamp of its WAL or the
 * one before.  The stamp also shows a clean stop.
 *
 * The *witness* is the content of store.lock: the generation, and how many frames it has.  It
 * is written after each commit is synced, so it is never ahead of the disk.  It is synced once
 * in a generation: after a power cut it may lack frames.
 *
 * Builds before 0.4.0 write neither record, but raise the incarnation.  Both records count only in
 * the incarnation that wrote them, so old and new builds may alternate on one store.
 *
 *     loss                                          detected by
 *     WAL missing, empty or zeroed after a crash,   the witness; without it, the stamp
 *     or only store.db copied
 *     WAL cut off, damaged at its end, or older     the witness
 *     WAL of another store, or of another age       the stamps of the file with and without the WAL
 *     than store.db
 *     both files replaced by older copies           the witness
 *     WAL of release 0.3.0 or earlier missing       an incarnation without a stamp, because these
 *                                                   releases always leave a WAL; or a lockd.sock
 *                                                   that is newer than store.db; or, if store.db
 *                                                   shows no run, the time of the folder
 *
 * If commits are missing, a start and `lockd adopt` refuse the store and change nothing.  Three
 * losses look like a legitimate store, and only the other members can detect them:
 *
 * - the end of the WAL, if store.lock is lost too, or a power cut has taken its latest writes;
 * - an old copy of all three files, put in place while the replica was stopped;
 * - the WAL of release 0.3.0 or earlier, if it is only cut off, or if store.db shows no run of such
 *   a release, the replica has left no socket, and the folder was copied or changed again.
 *
 * The unsynced witness survives a crash of the process, and the kernel stores it within about half
 * a minute.  It costs five system calls for each commit, and two more syncs for each WAL
 * checkpoint.  A counter in `meta` instead would add a page to most commits.  The files' times
 * can't replace the witness either, because copying and touch(1) change them.
 */
#include "lockd/store/libc.h"
#include "lockd/store/pages.h"

#include "paxos/base/hash.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum {
    STAMP_BYTES = 17,   /* u64 incarnation | u64 generation | u8 closed */
    WITNESS_BYTES = 45, /* The fields of struct witness, in order | u64 checksum */
};

struct witness {
    uint64_t identity, incarnation, generation;
    uint64_t salt;   /* Of the WAL. */
    uint32_t frames; /* The WAL must have this many; 0: the file has them all. */
    bool copying;    /* A WAL checkpoint has begun, so the file may have a part of them. */
};

/* -------------------------------------------------------------------- stamp */

bool store_stamp_put(struct store *store)
{
    uint8_t buffer[STAMP_BYTES];
    struct writer w = writer_over(buffer, sizeof(buffer));
    write_u64(&w, store->stamp.incarnation);
    write_u64(&w, store->stamp.generation);
    write_u8(&w, store->stamp.closed);
    return store_meta_put(store, META_STAMP, bytes_of(buffer, w.size));
}

struct stamp_search {
    struct store_stamp stamp;
    bool has_incarnation;
    uint64_t stamped_in; /* The incarnation that wrote the stamp. */
};

static void take_meta_row(void *context, const struct pages_row *row)
{
    struct stamp_search *search = context;
    struct reader r = reader_over(row->value);
    if (row->intact && row->id == META_IDENTITY) {
        search->stamp.replica = read_u16(&r);
        search->stamp.identity = read_u64(&r);
    } else if (row->intact && row->id == META_INCARNATION) {
        search->stamp.incarnation = read_u64(&r);
        search->has_incarnation = true;
    } else if (row->intact && row->id == META_STAMP) {
        search->stamped_in = read_u64(&r);
        search->stamp.generation = read_u64(&r);
        search->stamp.closed = read_u8(&r) != 0;
        search->stamp.stamped = read_done(&r);
    }
}

struct store_stamp store_stamp_read(const struct store *store, uint32_t frames)
{
    struct stamp_search search = {.has_incarnation = false};
    struct pages *p = pages_new(store->file, store->wal_file, frames, store->wal.salt);
    if (p != NULL) {
        const struct pages_visitor visitor = {.row = take_meta_row, .context = &search};
        search.stamp.one_page = pages_walk(p, TREE_META, &visitor) == 1;
    }
    pages_free(p);
    struct store_stamp stamp = search.stamp;
    stamp.known = stamp.identity != 0 && search.has_incarnation;
    stamp.stamped = stamp.stamped && search.stamped_in == stamp.incarnation;
    stamp.generation = stamp.stamped ? stamp.generation : 0;
    stamp.closed = stamp.stamped && stamp.closed;
    return stamp;
}

const char *store_stamp_mismatch(const struct store_stamp *file, const struct store_stamp *wal)
{
    if (!file->known || !wal->known) {
        return NULL;
    }
    if (file->identity != wal->identity) {
        return STORE_FILE " and " STORE_WAL " belong to different stores";
    }
    const bool same_run =
        file->incarnation == wal->incarnation && file->stamped && wal->stamped;
    if (wal->incarnation < file->incarnation ||
        (same_run && wal->generation < file->generation)) {
        return STORE_WAL " is an old copy, older than " STORE_FILE;
    }
    const bool is_next =
        wal->incarnation == file->incarnation
            ? !same_run || wal->generation <= file->generation + 1
            : wal->incarnation == file->incarnation + 1 && wal->generation == 0;
    /* In an interrupted WAL checkpoint, a new root may lead to a page that was free, with old
     * rows. */
    return is_next || !file->one_page ? NULL
                                      : STORE_FILE " is an old copy, older than " STORE_WAL;
}

/* ------------------------------------------------------------------ witness */

enum store_rc store_witness_put(struct store *store, bool copying, bool sync)
{
    if (!store->stamp.known) {
        return STORE_OK; /* The start is about to fail, and must leave the witness as it is. */
    }
    uint8_t buffer[WITNESS_BYTES];
    struct writer w = writer_over(buffer, sizeof(buffer));
    write_u64(&w, store->stamp.identity);
    write_u64(&w, store->stamp.incarnation);
    write_u64(&w, store->stamp.generation);
    write_u64(&w, store->wal.salt);
    write_u32(&w, store->wal.frames);
    write_u8(&w, copying);
    write_u64(&w, hash64(buffer, w.size));
    assert(!w.failed && w.size == sizeof(buffer));
    ssize_t count = 0;
    for (size_t done = 0; done < sizeof(buffer) && count >= 0; done += (size_t)count) {
        count = pwrite(store->lock, buffer + done, sizeof(buffer) - done, (off_t)done);
    }
    if (count < 0 || (sync && fdatasync(store->lock) != 0)) {
        return store_fail(store, STORE_IO, "%s: writing " STORE_LOCK " failed: %s", store->path,
                          strerror(errno));
    }
    return STORE_OK;
}

/* Returns a witness of zeros if there is none, or if it is damaged. */
static enum store_rc read_witness(struct store *store, struct witness *ret_witness)
{
    uint8_t buffer[WITNESS_BYTES] = {0};
    if (store->lock >= 0 && pread(store->lock, buffer, sizeof(buffer), 0) < 0) {
        return store_fail(store, STORE_IO, "%s: reading " STORE_LOCK " failed: %s", store->path,
                          strerror(errno));
    }
    struct reader r = reader_over(bytes_of(buffer, sizeof(buffer)));
    struct witness witness = {.identity = read_u64(&r)};
    witness.incarnation = read_u64(&r);
    witness.generation = read_u64(&r);
    witness.salt = read_u64(&r);
    witness.frames = read_u32(&r);
    witness.copying = read_u8(&r) != 0;
    const bool intact = read_u64(&r) == hash64(buffer, sizeof(buffer) - 8);
    *ret_witness = intact ? witness : (struct witness){.identity = 0};
    return STORE_OK;
}

/* -------------------------------------------------------------------- start */

/* `file` is the stamp of store.db alone; store->stamp is the one with the WAL on top. */
static bool lacks_commits(const struct store *store, const struct store_stamp *file,
                          const struct witness *witness)
{
    const struct store_stamp *both = &store->stamp;
    const struct wal_scan *wal = &store->wal;
    const bool ours = witness->identity == both->identity;
    if (ours && witness->incarnation > both->incarnation) {
        return true;
    }
    if (!ours || witness->incarnation < both->incarnation ||
        (file->incarnation == both->incarnation && witness->generation < file->generation)) {
        /* Only the stamp is left.  While a replica runs, its WAL has at least that. */
        return both->stamped && !both->closed && wal->frames == 0;
    }
    if (wal->has_header && wal->salt == witness->salt && witness->frames > 0) {
        return wal->frames < witness->frames;
    }
    /* The witnessed WAL is gone, so a checkpoint must have copied all of it.  That may have
     * been one of sqlite3(1).  SQLite writes a new header only after a complete checkpoint. */
    const struct store_stamp *copied = file->known && file->one_page ? file : both;
    return (witness->copying && !wal->has_header) || copied->incarnation < both->incarnation ||
           (copied->stamped && copied->generation < witness->generation);
}

static const char *describe_loss(const struct store *store, const struct store_stamp *file,
                                 const struct witness *witness)
{
    const struct store_stamp *both = &store->stamp;
    if (witness->identity == both->identity &&
        (both->closed || witness->incarnation > both->incarnation ||
         witness->generation > file->generation + 1)) {
        return STORE_LOCK
            " has recorded later writes of this replica, so its store is an old copy";
    }
    if (store->wal_file < 0) {
        return STORE_WAL " is missing, and the replica was not stopped cleanly";
    }
    return store->wal.frames == 0 ? STORE_WAL
               " is empty or wiped, and the replica was not stopped cleanly"
                                  : STORE_WAL " lacks its last transactions: it was cut off or "
                                              "damaged, or its store is an old copy";
}

/* Builds before 0.4.0 leave a WAL at every stop.  But all of their last run may be in it, so
 * that only the local socket of a killed replica shows that run. */
static bool lacks_wal_of_old_build(const struct store *store)
{
    struct stat file, socket;
    if (store->wal_file >= 0 || fstat(store->file, &file) != 0) {
        return false;
    }
    if (store->after_old_build) {
        return true;
    }
    return fstatat(store->dir, STORE_SOCKET, &socket, AT_SYMLINK_NOFOLLOW) == 0 &&
           S_ISSOCK(socket.st_mode) &&
           (socket.st_mtim.tv_sec != file.st_mtim.tv_sec
                ? socket.st_mtim.tv_sec > file.st_mtim.tv_sec
                : socket.st_mtim.tv_nsec > file.st_mtim.tv_nsec);
}

/* Does the folder still have the files that an operator may delete?  These are the ballast and,
 * if store.db was made later than the ballast, the store that it has replaced. */
static bool has_spare_files(const struct store *store)
{
    struct statx ballast, file;
    if (statx(store->dir, STORE_BALLAST, /* flags= */ 0, STATX_MTIME, &ballast) != 0 ||
        statx(store->dir, STORE_FILE, /* flags= */ 0, STATX_BTIME, &file) != 0) {
        return false;
    }
    const int64_t later_ms =
        (file.stx_btime.tv_sec - ballast.stx_mtime.tv_sec) * 1000 +
        ((int64_t)file.stx_btime.tv_nsec - ballast.stx_mtime.tv_nsec) / 1000000;
    return (file.stx_mask & STATX_BTIME) == 0 || later_ms <= STORE_SAME_TIME_MS ||
           faccessat(store->dir, STORE_BEFORE, F_OK, /* flags= */ 0) == 0;
}

/* After its first run and a clean stop, an old build leaves store.db as it was made.  Only the
 * folder shows that a file was deleted since, and nothing shows which one. */
static bool may_lack_first_wal(const struct store *store)
{
    return store->wal_file < 0 && store->stamp.incarnation == 0 && !store->stamp.stamped &&
           store->after_deletion && has_spare_files(store);
}

enum store_rc store_check_complete(struct store *store)
{
    struct witness witness = {.identity = 0};
    const enum store_rc rc = read_witness(store, &witness);
    if (rc != STORE_OK) {
        return rc;
    }
    const struct store_stamp file = store_stamp_read(store, /* frames= */ 0);
    store->stamp = store_stamp_read(store, store->wal.frames);
    /* A repair also leaves a store without a stamp, but with a witness. */
    store->after_old_build = store->stamp.incarnation > 0 && !store->stamp.stamped &&
                             (witness.identity != store->stamp.identity ||
                              witness.incarnation != store->stamp.incarnation);
    const char *why = store_stamp_mismatch(&file, &store->stamp);
    if (why != NULL) {
        store->stamp = file;
        store->wal.frames = 0;
    } else if (store->stamp.known && lacks_commits(store, &file, &witness)) {
        why = describe_loss(store, &file, &witness);
    } else if (store->stamp.known && lacks_wal_of_old_build(store)) {
        why = STORE_WAL " is missing, and builds before 0.4.0 need it even after a clean stop "
                        "(if sqlite3 has merged it into " STORE_FILE ", create an empty one)";
    } else if (store->stamp.known && may_lack_first_wal(store)) {
        why = STORE_WAL " is missing, and a file was deleted from this folder; builds before 0.4.0 "
                        "keep all of their first run in it (if this store has never been started, "
                        "create an empty one)";
        /* Release 0.1.0 has no store.lock.  A new one would hide the deletion next time. */
        if (store->made_lock) {
            (void)unlinkat(store->dir, STORE_LOCK, /* flags= */ 0);
        }
    }
    return why == NULL ? STORE_OK
                       : store_fail(store, STORE_INCOMPLETE, "%s: %s", store->folder, why);
}
