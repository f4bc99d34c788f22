/* SPDX-License-Identifier: Apache-2.0
 *
 * init.c -- makes a new store: completely, or not at all.
 *
 * A replica needs a new store only once.  If it has none later, the store was lost, and a new
 * one must not silently take its place.  So a store is only made on request, and never over an
 * existing one.
 */
#include "lockd/store/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { BALLAST_BYTES = 16 * 1024 * 1024, KEPT_STORES_MAX = 100000 };

static enum store_rc run_sql(struct store *store, const char *sql)
{
    if (sqlite3_exec(store->db, sql, NULL, NULL, NULL) != SQLITE_OK) {
        return store_fail_sqlite(store, "creating the store");
    }
    return STORE_OK;
}

/* Writes the rows of a store in which nothing is chosen or applied yet.  content->fill() adds
 * everything else. */
static bool put_first_rows(struct store *store, const struct store_content *content)
{
    const struct store_identity *identity = content->identity;
    uint8_t buffer[STORE_IDENTITY_MAX];
    struct writer w = writer_over(buffer, sizeof(buffer));
    write_u16(&w, identity->replica);
    write_u64(&w, identity->identity);
    write_raw(&w, identity->cell, strlen(identity->cell));
    assert(!w.failed);
    if (!store_meta_put(store, META_IDENTITY, bytes_of(buffer, w.size)) ||
        !store_hard_put(store, content->hard)) {
        return false;
    }
    w = writer_over(buffer, sizeof(buffer));
    write_u64(&w, content->incarnation);
    if (!store_meta_put(store, META_INCARNATION, bytes_of(buffer, w.size))) {
        return false;
    }
    /* The stamp shows that this store hasn't run yet, which an old build's store doesn't. */
    store->stamp.closed = true;
    if (content->incarnation == 0 && !store_stamp_put(store)) {
        return false;
    }
    const struct store_set start = {.members = &content->hard->members};
    memset(buffer, 0, sizeof(buffer));
    return store_meta_put(store, META_CHOSEN, bytes_of(buffer, 8)) &&
           store_applied_put(store, &start) && store_file_id_put(store, STORE_FILE ".new");
}

/* Fills the file at store->path.  The last step makes it a WAL file, so that everything is in
 * the one file that will be renamed. */
static enum store_rc fill_file(struct store *store, const struct store_content *content)
{
    char head[256];
    snprintf(head, sizeof(head),
             "PRAGMA locking_mode=EXCLUSIVE; PRAGMA page_size=%d; PRAGMA synchronous=FULL;"
             "BEGIN; PRAGMA application_id=%d",
             STORE_PAGE, STORE_APPLICATION_ID);
    enum store_rc rc = run_sql(store, head);
    for (int i = 0; i < STORE_TABLES && rc == STORE_OK; i++) {
        rc = run_sql(store, store_schema[i]);
    }
    if (rc == STORE_OK) {
        rc = store_prepare(store);
    }
    if (rc == STORE_OK && !put_first_rows(store, content)) {
        rc = store_fail_sqlite(store, "creating the store");
    }
    if (rc == STORE_OK) {
        rc = run_sql(store, "COMMIT");
    }
    if (rc == STORE_OK && content->fill != NULL) {
        rc = content->fill(content->context, store);
    }
    store_finalize(store);
    return rc == STORE_OK ? run_sql(store, "PRAGMA journal_mode=WAL") : rc;
}

static enum store_rc write_file(struct store *store, const struct store_content *content)
{
    const int flags = SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX;
    if (sqlite3_open_v2(store->path, &store->db, flags, NULL) != SQLITE_OK) {
        const enum store_rc rc = store->db == NULL
                                     ? store_fail(store, STORE_IO, "out of memory")
                                     : store_fail_sqlite(store, "creating the store");
        (void)sqlite3_close(store->db);
        return rc;
    }
    const enum store_rc rc = fill_file(store, content);
    if (sqlite3_close(store->db) != SQLITE_OK && rc == STORE_OK) {
        return store_fail(store, STORE_IO, "%s: closing failed", store->path);
    }
    return rc;
}

/* Reserves space that an operator can free by hand when the disk is full. */
static enum store_rc make_ballast(struct store *store)
{
    const int fd = openat(store->dir, STORE_BALLAST, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return store_fail(store, STORE_IO, "%s: no ballast file: %s", store->path,
                          strerror(errno));
    }
    const int error = posix_fallocate(fd, 0, BALLAST_BYTES);
    close(fd);
    return error == 0 ? STORE_OK
                      : store_fail(store, STORE_IO, "%s: no room for the ballast file: %s",
                                   store->path, strerror(error));
}

/* A WAL without its store counts as a store, because SQLite would replay it into any file that
 * gets the store's name. */
static enum store_rc check_absent(struct store *store, const char *dir)
{
    static const char *const names[] = {STORE_FILE, STORE_WAL, STORE_FILE "-journal"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (faccessat(store->dir, names[i], F_OK, AT_SYMLINK_NOFOLLOW) == 0) {
            return store_fail(store, STORE_EXISTS,
                              "%s: there is a store already (%s); to start it, no init is "
                              "needed; a new replica needs an empty \"data_dir\"",
                              dir, names[i]);
        }
    }
    return STORE_OK;
}

static bool remove_file(const struct store *store, const char *name)
{
    return unlinkat(store->dir, name, 0) == 0 || errno == ENOENT;
}

static bool link_file(const struct store *store, const char *name, const char *second)
{
    return linkat(store->dir, name, store->dir, second, 0) == 0 || errno == ENOENT;
}

static bool is_linked(const struct store *store, const char *name, const char *second)
{
    struct stat a, b;
    return fstatat(store->dir, name, &a, AT_SYMLINK_NOFOLLOW) == 0 &&
           fstatat(store->dir, second, &b, AT_SYMLINK_NOFOLLOW) == 0 && a.st_ino == b.st_ino;
}

bool store_has_replaced_wal(const struct store *store)
{
    if (!is_linked(store, STORE_WAL, STORE_BEFORE_WAL) ||
        is_linked(store, STORE_FILE, STORE_BEFORE)) {
        return false;
    }
    const struct store_stamp file = store_stamp_read(store, /* frames= */ 0);
    return file.known && file.incarnation == 0; /* It has never been started. */
}

/* Is `name` free, or already a second name of `other`? */
static bool is_spare(const struct store *store, const char *name, const char *other)
{
    struct stat file;
    return fstatat(store->dir, name, &file, AT_SYMLINK_NOFOLLOW) != 0
               ? errno == ENOENT
               : is_linked(store, name, other);
}

/* A store that was replaced earlier may be the only intact one, so it moves to the first free
 * number.  Both files get their new names before either loses its old one.  Links of an
 * interrupted run are reused. */
static bool number_earlier_store(const struct store *store)
{
    if (is_spare(store, STORE_BEFORE, STORE_FILE) && is_spare(store, STORE_BEFORE_WAL, STORE_WAL)) {
        return true;
    }
    for (unsigned number = 1; number <= KEPT_STORES_MAX; number++) {
        char file[sizeof(STORE_BEFORE) + 16], wal[sizeof(file) + 4];
        snprintf(file, sizeof(file), STORE_BEFORE ".%u", number);
        snprintf(wal, sizeof(wal), "%s-wal", file);
        const bool has_wal = faccessat(store->dir, STORE_BEFORE_WAL, F_OK, 0) == 0;
        if (is_spare(store, file, STORE_BEFORE) &&
            (is_spare(store, wal, STORE_BEFORE_WAL) ||
             (!has_wal && is_linked(store, file, STORE_BEFORE)))) {
            return (link_file(store, STORE_BEFORE, file) || errno == EEXIST) &&
                   (link_file(store, STORE_BEFORE_WAL, wal) || errno == EEXIST) &&
                   fsync(store->dir) == 0;
        }
    }
    errno = EMLINK;
    return false;
}

/* Gives both files of the existing store a second name.  An empty WAL is deleted instead,
 * because a power cut could undo its truncation. */
static bool back_up_old_store(const struct store *store)
{
    struct stat wal;
    const bool is_empty =
        fstatat(store->dir, STORE_WAL, &wal, /* flags= */ 0) == 0 && wal.st_size == 0;
    return number_earlier_store(store) && remove_file(store, STORE_BEFORE_WAL) &&
           remove_file(store, STORE_BEFORE) && link_file(store, STORE_FILE, STORE_BEFORE) &&
           (is_empty ? remove_file(store, STORE_WAL)
                     : link_file(store, STORE_WAL, STORE_BEFORE_WAL)) &&
           fsync(store->dir) == 0;
}

/* The rename is the one step that changes the store.  The old file needs its WAL until then,
 * and SQLite must never see that WAL afterwards: see store_has_replaced_wal(). */
static bool install_file(const struct store *store, bool replace)
{
    return (!replace || back_up_old_store(store)) &&
           renameat(store->dir, STORE_FILE ".new", store->dir, STORE_FILE) == 0 &&
           (!replace || (fsync(store->dir) == 0 && remove_file(store, STORE_WAL)));
}

enum store_rc store_write_companion(struct store *store, const struct store_companion *companion)
{
    char detail[sizeof(store->error)];
    return companion == NULL || companion->write(companion->context, detail, sizeof(detail))
               ? STORE_OK
               : store_fail(store, STORE_IO, "%s", detail);
}

enum store_rc store_make_file(struct store *store, const struct store_content *content,
                              bool replace)
{
    static const char *const leftovers[] = {STORE_FILE ".new", STORE_FILE ".new-journal",
                                            STORE_FILE ".new-wal"};
    for (size_t i = 0; i < sizeof(leftovers) / sizeof(leftovers[0]); i++) {
        (void)unlinkat(store->dir, leftovers[i], 0);
    }
    const int fd =
        openat(store->dir, STORE_FILE ".new", O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return store_fail(store, STORE_IO, "%s: %s", store->path, strerror(errno));
    }
    enum store_rc rc = write_file(store, content);
    if (rc == STORE_OK) {
        rc = store_write_companion(store, content->companion);
    }
    if (rc == STORE_OK && (fsync(fd) != 0 || !install_file(store, replace))) {
        rc = store_fail(store, STORE_IO, "%s: %s", store->path, strerror(errno));
    }
    if (rc == STORE_OK && fsync(store->dir) != 0) {
        rc = store_fail(store, STORE_IO, "%s: %s", store->path, strerror(errno));
        if (!replace) {
            (void)unlinkat(store->dir, STORE_FILE, 0); /* A failure must leave no store. */
        }
    }
    close(fd);
    return rc;
}

/* Makes the directory and locks it.  If it is new, its entry in the parent is synced. */
static enum store_rc make_dir(struct store *store, const char *dir)
{
    const bool made = mkdir(dir, 0700) == 0;
    if (!made && errno != EEXIST) {
        return errno == ENOENT
                   ? store_fail(store, STORE_IO, "%s: create the folder above it first", dir)
                   : store_fail(store, STORE_IO, "%s: %s", dir, strerror(errno));
    }
    const enum store_rc rc = store_lock(store, dir, /* make= */ true);
    if (rc != STORE_OK || !made) {
        return rc;
    }
    const int parent = openat(store->dir, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool synced = parent >= 0 && fsync(parent) == 0;
    const int error = errno;
    if (parent >= 0) {
        close(parent);
    }
    return synced ? STORE_OK : store_fail(store, STORE_IO, "%s/..: %s", dir, strerror(error));
}

enum store_rc store_make(const char *dir, const struct store_content *content, char *ret_detail,
                         size_t detail_size)
{
    const struct store_identity *identity = content->identity;
    assert(memchr(identity->cell, '\0', sizeof(identity->cell)) != NULL);
    assert(identity->replica != 0);
    assert(identity->identity != 0);

    struct store store = {.dir = -1, .lock = -1, .path = store_path(dir, ".new"), .copy = 1};
    enum store_rc rc = store.path == NULL ? store_fail(&store, STORE_IO, "out of memory")
                                          : make_dir(&store, dir);
    if (rc == STORE_OK) {
        rc = check_absent(&store, dir);
    }
    if (rc == STORE_OK && ftruncate(store.lock, 0) != 0) { /* The witness of a deleted store. */
        rc = store_fail(&store, STORE_IO, "%s/" STORE_LOCK ": %s", dir, strerror(errno));
    }
    if (rc == STORE_OK) {
        rc = make_ballast(&store);
    }
    if (rc == STORE_OK) {
        rc = store_make_file(&store, content, /* replace= */ false);
    }
    if (rc != STORE_OK && detail_size > 0) {
        snprintf(ret_detail, detail_size, "%s", store.error);
    }
    store_unlock(&store);
    free(store.scratch);
    free(store.path);
    return rc;
}

enum store_rc store_init(const char *dir, const struct store_identity *identity,
                         const struct paxos_hard *hard, const struct store_companion *companion,
                         char *ret_detail, size_t detail_size)
{
    const struct store_content content = {
        .identity = identity, .hard = hard, .companion = companion};
    return store_make(dir, &content, ret_detail, detail_size);
}
