/* SPDX-License-Identifier: Apache-2.0
 *
 * sqlite.c -- opens, maintains and closes the SQLite files.
 *
 *     store.db       three tables; only WAL checkpoints write to it
 *     store.db-wal   transactions since the last checkpoint, each with one sync
 *
 * A single connection has the file locked from opening to closing.  Because this lock is
 * exclusive, the index of the WAL is on the heap, not in shared memory, and no other process
 * can run a checkpoint.
 *
 * After a write or a sync has failed it is unknown what the disk holds.  The store then writes
 * nothing more, not even when it is closed.  The next start reads what is there, and rewrites
 * it before relying on it.
 *
 * Pages have 4 KiB, like the blocks of common file systems.  Free pages count as free space only
 * while the file system has WAL_RESERVE_BYTES left, because the WAL must be able to grow.
 */
#include "lockd/store/internal.h"

#include "paxos/base/min_max.h"
#include "paxos/describe.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum {
    /* Sizes above which a WAL checkpoint is due.  No vote is written during one, so a larger WAL
     * raises the tail latency.  A smaller one costs more syncs. */
    WAL_BUSY_BYTES = 4 * 1024 * 1024,
    WAL_IDLE_BYTES = 1024 * 1024,
    WAL_RESERVE_BYTES = 16 * 1024 * 1024,
    GARBAGE_STEPS_MAX = 16, /* In one pass.  A step deletes up to 1 MiB. */
    DISK_TIGHT_BYTES = 256 * 1024 * 1024,
    GARBAGE_EVERY = 8, /* Calls of store_maintain() for each deletion, while busy. */
};

/* -------------------------------------------------------------- the settings */

#define CACHE_SMALL "-1024" /* A negative size is in KiB. */
#define CACHE_LARGE "-8192"

struct setting {
    const char *name;
    const char *value;
    const char *answer; /* What SQLite must return when asked afterwards. */
};

/* locking_mode must be set before the WAL is first used, so it comes first.  The file comment
 * explains it.  The reasons for the other settings:
 *
 *     journal_mode, synchronous  A commit is one sequential write and one sync.  NORMAL would omit
 *                                the sync.
 *     wal_autocheckpoint         store_maintain() runs WAL checkpoints between commits.
 *     journal_size_limit         The WAL is overwritten, not truncated, because a file that doesn't
 *                                grow syncs faster.
 *     mmap_size                  A read error is a return code, not SIGBUS.
 *     secure_delete              Debian's default would overwrite each page of a trimmed log.
 *     auto_vacuum                New log rows reuse the pages of trimmed ones, without pointer maps
 *                                in each commit.  The file never shrinks.
 *     cell_size_check,           A damaged page or schema is an error.
 *     trusted_schema
 *     temp_store                 There are no temporary files.
 *     cache_size                 Requests are served from memory, and a checkpoint writes its rows
 *                                in order.  See also store_size_cache().
 *     cache_spill                A usual checkpoint stays in memory until its commit.  If a page
 *                                changes after it was spilled into the WAL, SQLite rewrites the
 *                                header of each later frame.
 */
static const struct setting settings[] = {
    {"locking_mode", "EXCLUSIVE", "exclusive"},
    {"mmap_size", "0", "0"},
    {"cell_size_check", "ON", "1"},
    {"trusted_schema", "OFF", "0"},
    {"temp_store", "MEMORY", "2"},
    {"cache_size", CACHE_SMALL, CACHE_SMALL},
    {"cache_spill", "1000", "1000"},
    {"journal_mode", "WAL", "wal"},
    {"synchronous", "FULL", "2"},
    {"wal_autocheckpoint", "0", "0"},
    {"secure_delete", "OFF", "0"},
    {"auto_vacuum", "NONE", "0"},
    {"journal_size_limit", "-1", "-1"},
};

/* Runs a pragma.  If `answer` isn't NULL and the last row returned is different, returns
 * `otherwise`. */
static enum store_rc pragma(struct store *store, const char *text, const char *answer,
                            enum store_rc otherwise)
{
    char sql[80];
    snprintf(sql, sizeof(sql), "PRAGMA %s", text);
    sqlite3_stmt *stmt = NULL;
    if (sqlite3_prepare_v2(store->db, sql, -1, &stmt, NULL) != SQLITE_OK) {
        return store_fail_sqlite(store, sql);
    }
    char value[80] = "";
    int step;
    while ((step = sqlite3_step(stmt)) == SQLITE_ROW) {
        const char *column = (const char *)sqlite3_column_text(stmt, 0);
        snprintf(value, sizeof(value), "%s", column == NULL ? "" : column);
    }
    const enum store_rc rc = step == SQLITE_DONE ? STORE_OK : store_fail_sqlite(store, sql);
    sqlite3_finalize(stmt);
    if (rc == STORE_OK && answer != NULL && strcmp(value, answer) != 0) {
        return store_fail(store, otherwise, "%s: %s returns \"%s\" instead of \"%s\"",
                          store->path, sql, value, answer);
    }
    return rc;
}

/* SQLite silently ignores a pragma that it can't apply, so each one is read back. */
static enum store_rc apply_settings(struct store *store)
{
    enum store_rc rc = STORE_OK;
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]) && rc == STORE_OK; i++) {
        char text[64];
        snprintf(text, sizeof(text), "%s=%s", settings[i].name, settings[i].value);
        rc = pragma(store, text, /* answer= */ NULL, STORE_IO);
        if (rc == STORE_OK) {
            rc = pragma(store, settings[i].name, settings[i].answer, STORE_IO);
        }
    }
    return rc;
}

/* --------------------------------------------------------------------- open */

/* Returns "file:" and the path, with all but the plainest characters escaped, and the
 * parameters. */
static char *uri_of(const char *path, const char *parameters)
{
    const size_t size = 5 + 3 * strlen(path) + strlen(parameters) + 1;
    char *uri = malloc(size);
    if (uri == NULL) {
        return NULL;
    }
    size_t at = (size_t)snprintf(uri, size, "file:");
    for (const char *c = path; *c != '\0'; c++) {
        const bool plain = (*c >= 'a' && *c <= 'z') || (*c >= 'A' && *c <= 'Z') ||
                           (*c >= '0' && *c <= '9') || strchr("/._-", *c) != NULL;
        at += (size_t)snprintf(uri + at, size - at, plain ? "%c" : "%%%02X", (unsigned char)*c);
    }
    snprintf(uri + at, size - at, "%s", parameters);
    return uri;
}

/* How to open a store for serving.  psow=0 tells SQLite that a power failure during a write may
 * damage the rest of the sector too.  Each commit then begins in a sector of its own. */
static const char serve_parameters[] = "?mode=rw&psow=0";

static int count_frames(void *context, sqlite3 *db, const char *name, int frames)
{
    (void)db;
    (void)name;
    struct store *store = context;
    store->wal_frames = (uint32_t)frames;
    return SQLITE_OK;
}

static enum store_rc connect_file(struct store *store)
{
    char *uri = uri_of(store->path, serve_parameters);
    if (uri == NULL) {
        return store_fail(store, STORE_IO, "out of memory");
    }
    const int flags =
        SQLITE_OPEN_READWRITE | SQLITE_OPEN_URI | SQLITE_OPEN_NOMUTEX | SQLITE_OPEN_EXRESCODE;
    const int code = sqlite3_open_v2(uri, &store->db, flags, store_vfs_name());
    free(uri);
    if (code != SQLITE_OK) {
        return store->db == NULL ? store_fail(store, STORE_IO, "out of memory")
                                 : store_fail_sqlite(store, "opening");
    }
    /* Closing must never write, because it also follows a failure. */
    int on = 0;
    if (sqlite3_db_config(store->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, &on) != SQLITE_OK ||
        on != 1) {
        return store_fail(store, STORE_IO, "%s: SQLite can't be kept from writing at its close",
                          store->path);
    }
    return STORE_OK;
}

static enum store_rc configure(struct store *store)
{
    enum store_rc rc = apply_settings(store);
    if (rc == STORE_OK) {
        sqlite3_wal_hook(store->db, count_frames, store);
        rc = store_check_schema(store);
    }
    return rc;
}

/* Also records the identity of the file, because stores of released builds lack a part. */
static enum store_rc raise_incarnation(struct store *store)
{
    uint8_t buffer[8];
    struct bytes value;
    const enum store_rc rc =
        store_meta_get(store, META_INCARNATION, buffer, sizeof(buffer), &value);
    if (rc != STORE_OK) {
        return rc;
    }
    struct reader r = reader_over(value);
    const uint64_t incarnation = read_u64(&r);
    struct writer w = writer_over(buffer, sizeof(buffer));
    write_u64(&w, incarnation + 1);
    if (!read_done(&r) || incarnation == UINT64_MAX) {
        return store_fail(store, STORE_DAMAGED, "%s: the incarnation is malformed",
                          store->path);
    }
    if (!store_run(store, STMT_BEGIN) ||
        !store_meta_put(store, META_INCARNATION, bytes_of(buffer, w.size)) ||
        !store_file_id_put(store, STORE_FILE)) {
        return store_fail_sqlite(store, "raising the incarnation");
    }
    store->stamp.incarnation = incarnation + 1;
    store->stamp.generation = 0;
    store->stamp.closed = false;
    return store_commit_stamp(store);
}

enum store_rc store_check_ended(struct store *store)
{
    struct store_boot boot = {0};
    if (store_boot_own(store, &boot) != STORE_OK || boot.hard.end == PAXOS_END_NONE) {
        return STORE_OK; /* Damage is handled elsewhere. */
    }
    return store_fail(store, STORE_ENDED,
                      "%s: this replica no longer takes part: %s.  " STORE_REPLACE("%u"),
                      store->path, paxos_describe_end(boot.hard.end), boot.identity.replica);
}

/* Is this the file that its replica wrote last, and does that replica still take part? */
static enum store_rc check_may_serve(struct store *store)
{
    const enum store_rc rc = store_file_id_check(store);
    return rc == STORE_OK ? store_check_ended(store) : rc;
}

/* Finds the highest copy of the state.  All but the one in use are garbage, because snapshots
 * don't survive the process. */
static enum store_rc find_last_copy(struct store *store)
{
    sqlite3_stmt *stmt = store->stmt[STMT_COPY_LAST];
    if (sqlite3_step(stmt) != SQLITE_ROW) {
        return store_fail_sqlite(store, "reading the state");
    }
    const uint64_t last = store_column_u64(stmt, 0); /* NULL reads as 0. */
    sqlite3_reset(stmt);
    store->copy_last = last > store->copy ? last : store->copy;
    store->has_garbage = true;
    return STORE_OK;
}

/* SQLite reports a page that it can't read like one that is damaged.  For damage a replica
 * drops its state, so a failure that may be over is not enough. */
static enum store_rc check_pages(struct store *store)
{
    static const char check[] = "quick_check(1)";
    const enum store_rc first = pragma(store, check, "ok", STORE_DAMAGED);
    return first == STORE_DAMAGED ? pragma(store, check, "ok", STORE_DAMAGED) : first;
}

/* If a sync failed in an earlier run, transactions of the WAL may exist only in the page
 * cache.  The checkpoint copies them to the file and syncs that.  Only data read after it is
 * reliable. */
static enum store_rc begin_serving(struct store *store)
{
    enum store_rc rc = store_open_disk(store);
    if (rc == STORE_OK && !store->adopting) {
        rc = check_may_serve(store);
    }
    /* If this fails, the next hello of an old build sets it. */
    if (rc == STORE_OK && store->after_old_build) {
        (void)store_set_old_builds(store->folder, /* any= */ true);
    }
    store_read_ahead(store, true);
    if (rc == STORE_OK) {
        rc = check_pages(store);
    }
    if (rc == STORE_OK) {
        rc = store_check_log_rows(store);
    }
    store_read_ahead(store, false);
    if (rc == STORE_OK) {
        rc = store_wal_checkpoint(store, /* truncate= */ true);
    }
    if (rc == STORE_OK) {
        struct store_boot boot;
        rc = store_boot(store, &boot);
    }
    if (rc == STORE_OK && !store->stamp.known) {
        rc = store_fail(store, STORE_IO, "%s: reading meta failed earlier", store->path);
    }
    if (rc == STORE_OK) {
        rc = find_last_copy(store);
    }
    if (rc == STORE_OK && !store->adopting) {
        rc = raise_incarnation(store);
    }
    /* From here on the file alone shows that it needs its WAL. */
    if (rc == STORE_OK) {
        rc = store_restart_wal(store, /* truncate= */ false);
    }
    return rc == STORE_OK ? store_watch_reset(store) : rc;
}

/* Opens both files for reading without SQLite.  Either may be missing. */
static enum store_rc open_files(struct store *store)
{
    /* If the file is a symbolic link, SQLite keeps the WAL beside its target. */
    char *real = realpath(store->path, /* resolved_path= */ NULL);
    const int size = asprintf(&store->wal_path, "%s-wal", real != NULL ? real : store->path);
    free(real);
    if (size < 0) {
        store->wal_path = NULL;
        return store_fail(store, STORE_IO, "out of memory");
    }
    store->file = open(store->path, O_RDONLY | O_CLOEXEC);
    if (store->file < 0 && errno != ENOENT) {
        return store_fail(store, STORE_IO, "%s: %s", store->path, strerror(errno));
    }
    if (store_has_replaced_wal(store)) {
        return STORE_OK; /* store_renew_wal() puts an empty one in its place. */
    }
    store->wal_file = open(store->wal_path, O_RDONLY | O_CLOEXEC);
    return store->wal_file >= 0 || errno == ENOENT
               ? STORE_OK
               : store_fail(store, STORE_IO, "%s: %s", store->wal_path, strerror(errno));
}

static enum store_rc open_steps(struct store *store, const char *dir)
{
    enum store_rc rc = store_lock(store, dir, /* make= */ false);
    if (rc == STORE_OK) {
        rc = open_files(store);
    }
    if (rc != STORE_OK || store->mode != STORE_SERVE) {
        return rc == STORE_OK ? survey_open(store) : rc;
    }
    rc = store_check_header(store);
    if (rc == STORE_OK) {
        rc = store_scan_wal(store, &store->wal);
    }
    if (rc == STORE_OK) {
        rc = store_check_complete(store);
    }
    if (rc == STORE_OK) {
        rc = store_renew_wal(store);
    }
    if (rc == STORE_OK) {
        rc = connect_file(store);
    }
    if (rc == STORE_OK) {
        rc = configure(store);
    }
    if (rc == STORE_OK) {
        rc = store_prepare(store);
    }
    if (rc == STORE_OK) {
        rc = begin_serving(store);
    }
    return rc;
}

/* Opens the store.  `ret_repaired`: a new file has replaced a damaged one and must be opened.
 * NULL: don't repair. */
static enum store_rc open_once(const char *dir, enum store_mode mode, struct store **ret_store,
                               char *ret_detail, size_t detail_size, bool *ret_repaired)
{
    struct store *store = calloc(1, sizeof(*store));
    char *path = store_path(dir, "");
    char *folder = strdup(dir);
    if (store == NULL || path == NULL || folder == NULL) {
        snprintf(ret_detail, detail_size, "out of memory");
        free(folder);
        free(path);
        free(store);
        return STORE_IO;
    }
    *store = (struct store){.dir = -1,
                            .lock = -1,
                            .disk = -1,
                            .file = -1,
                            .wal_file = -1,
                            .mode = mode == STORE_ADOPT ? STORE_SERVE : mode,
                            .adopting = mode == STORE_ADOPT,
                            .path = path,
                            .folder = folder};
    enum store_rc rc = open_steps(store, dir);
    if (rc == STORE_OK) {
        *ret_store = store;
        return STORE_OK;
    }
    const bool readable = store->stmt[STORE_STMTS - 1] != NULL;
    if (rc == STORE_DAMAGED && mode == STORE_SERVE && readable && ret_repaired != NULL) {
        rc = store_repair_file(store);
        *ret_repaired = rc == STORE_OK;
    } else if (rc == STORE_DAMAGED && mode == STORE_SERVE && !readable) {
        rc = store_fail_for_good(store);
    } else if (rc == STORE_INCOMPLETE) {
        rc = store_fail_incomplete(store);
    }
    snprintf(ret_detail, detail_size, "%s", store->error);
    store_close(store);
    return rc;
}

enum store_rc store_open(const char *dir, enum store_mode mode, struct store **ret_store,
                         char *ret_detail, size_t detail_size)
{
    bool repaired = false;
    snprintf(ret_detail, detail_size, "%s", "");
    const enum store_rc rc =
        open_once(dir, mode, ret_store, ret_detail, detail_size, &repaired);
    if (!repaired) {
        return rc;
    }
    char detail[STORE_ERROR_MAX];
    const enum store_rc again =
        open_once(dir, mode, ret_store, detail, sizeof(detail), /* ret_repaired= */ NULL);
    if (again != STORE_OK) {
        snprintf(ret_detail, detail_size, "%s", detail);
    }
    return again;
}

void store_close(struct store *store)
{
    if (store == NULL) {
        return;
    }
    store_finalize(store);
    (void)sqlite3_close(store->db); /* Writes nothing, so nothing can be lost. */
    store_close_disk(store);        /* Not earlier: it would end SQLite's lock. */
    survey_close(store->survey);
    if (store->file >= 0) {
        close(store->file);
    }
    if (store->wal_file >= 0) {
        close(store->wal_file);
    }
    store_unlock(store);
    free(store->scratch);
    free(store->wal_path);
    free(store->folder);
    free(store->path);
    free(store);
}

/* ----------------------------------------------------------------- maintain */

/* While more pages are dirty than its cache holds, SQLite keeps no clean page, and reads the path
 * from the root again for each row.  A failure only leaves the old size. */
void store_size_cache(struct store *store, bool large)
{
    if (large == store->large_cache) {
        return;
    }
    store_cache_votes(store); /* A cache that shrinks keeps the pages that were used last. */
    const char *sql = large ? "PRAGMA cache_size=" CACHE_LARGE : "PRAGMA cache_size=" CACHE_SMALL;
    if (sqlite3_exec(store->db, sql, NULL, NULL, NULL) == SQLITE_OK) {
        store->large_cache = large;
    }
}

static uint64_t free_page_bytes(struct store *store)
{
    sqlite3_stmt *stmt = store->stmt[STMT_FREELIST];
    const uint64_t pages = sqlite3_step(stmt) == SQLITE_ROW ? store_column_u64(stmt, 0) : 0;
    sqlite3_reset(stmt);
    return pages * STORE_PAGE;
}

/* The file never shrinks, so it must not grow into the WAL's reserve while it contains garbage.
 * The log that follows a snapshot arrives faster than single steps delete the old state. */
static bool delete_garbage(struct store *store)
{
    const bool is_nearly_full = store->disk_free_bytes < 4 * (uint64_t)WAL_RESERVE_BYTES;
    bool good = store_delete_garbage(store);
    for (int step = 1; good && is_nearly_full && store->has_garbage && step < GARBAGE_STEPS_MAX &&
                       free_page_bytes(store) < WAL_RESERVE_BYTES; step++) {
        good = store_delete_garbage(store);
    }
    return good;
}

enum store_rc store_maintain(struct store *store, bool idle)
{
    assert(store->mode == STORE_SERVE);
    if (store->failed) {
        return STORE_IO;
    }
    if (idle) {
        store_size_cache(store, /* large= */ false);
    }
    /* A snapshot that begins again must reuse the space of the abandoned one. */
    const bool receiving = store->receiving.copy != 0;
    const bool is_urgent = receiving || store->disk_free_bytes < DISK_TIGHT_BYTES;
    const bool due =
        store->has_garbage && (idle || is_urgent || ++store->passes % GARBAGE_EVERY == 0);
    if (due && store_watch_length(store) != STORE_OK) {
        return STORE_IO;
    }
    if (due && !delete_garbage(store)) {
        store->failed = true;
        (void)store_fail_sqlite(store, "clearing away");
        return STORE_IO;
    }
    const uint64_t bytes = (uint64_t)store->wal_frames * WAL_FRAME;
    /* A snapshot's pages are written only once, so a large WAL would just make larger bursts. */
    if (bytes <= (idle || receiving ? WAL_IDLE_BYTES : WAL_BUSY_BYTES)) {
        return STORE_OK;
    }
    return store_restart_wal(store, /* truncate= */ false) == STORE_OK ? STORE_OK : STORE_IO;
}

bool store_has_room(struct store *store)
{
    return store_free_bytes(store) >= WAL_RESERVE_BYTES;
}

enum store_rc store_settle(struct store *store)
{
    if (store->failed) {
        return STORE_IO;
    }
    return store_has_room(store) ? store_restart_wal(store, /* truncate= */ true) : STORE_OK;
}

uint64_t store_free_bytes(struct store *store)
{
    struct statvfs fs;
    if (fstatvfs(store->dir, &fs) != 0) {
        return 0;
    }
    /* Some file systems, such as ramfs, report no size at all. */
    const uint64_t disk =
        fs.f_blocks == 0 ? UINT64_C(1) << 40 : (uint64_t)fs.f_bavail * fs.f_frsize;
    store->disk_free_bytes = disk;
    /* Free pages of the file are only of use while the WAL can still grow. */
    return disk < WAL_RESERVE_BYTES ? disk : disk + free_page_bytes(store);
}

bool store_may_grow(struct store *store)
{
    return free_page_bytes(store) >= WAL_IDLE_BYTES ||
           store_free_bytes(store) >= WAL_RESERVE_BYTES + WAL_BUSY_BYTES + WAL_IDLE_BYTES;
}

/* A row needs space in the WAL and in the file, and may fill its pages only partly.  The file must
 * also take what the WAL holds already.  Only the file can use free pages. */
uint64_t store_spare_bytes(struct store *store)
{
    const uint64_t all = store_free_bytes(store), disk = store->disk_free_bytes;
    const uint64_t kept = 2 * (uint64_t)WAL_RESERVE_BYTES + (uint64_t)store->wal_frames * WAL_FRAME;
    return min_of((all - min_of(all, kept)) / 3, (disk - min_of(disk, WAL_RESERVE_BYTES)) / 2);
}

uint64_t store_wal_room(const struct store *store)
{
    return store->disk_free_bytes;
}
