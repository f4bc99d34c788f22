/* SPDX-License-Identifier: Apache-2.0
 *
 * file.c -- see file.h.
 */
#include "tools/lockctl/commands/backup/file.h"

#include "lease/group/backup.h"
#include "lease/lease.h"
#include "lease/node_key.h"
#include "lockd/store/backup.h"
#include "paxos/base/hash.h"
#include "paxos/types.h"
#include "tools/lockctl/commands/backup/file_seal.h"
#include "tools/lockctl/os/new_file.h"

#include <errno.h>
#include <inttypes.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum {
    CHILDREN_MAX = 32,    /* Of a directory, listed at a time. */
    STEP_BYTES = 1 << 20, /* Of rows, between two checks of the free space. */
    UNSEEN_BYTES =
        8 << 20,    /* May still be written after a check: a step, and SQLite's cache. */
    ROW_BYTES = 32, /* Of a row besides its key and value. */
};

/* `state` has rowids, because otherwise each row above 1,000 bytes takes an overflow page.  `paths`
 * refers to keys, because VACUUM may change rowids.  The view has a subquery instead of a join, so
 * that it keeps the order of `paths`, and reads `state` only for `content`. */
#define SCHEMA                                                                                 \
    "PRAGMA page_size=4096; PRAGMA auto_vacuum=NONE;" /* For the seal. */                      \
    "PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF; PRAGMA locking_mode=EXCLUSIVE;"          \
    "PRAGMA application_id=0x6c6b6270; PRAGMA user_version=1; BEGIN;" /* "lkbp" */             \
    "CREATE TABLE backup (name TEXT PRIMARY KEY, value) WITHOUT ROWID;"                        \
    "CREATE TABLE state (key BLOB PRIMARY KEY NOT NULL, value BLOB NOT NULL);"                 \
    "CREATE TABLE paths (path TEXT, kind TEXT, size INTEGER, revision INTEGER, key BLOB);"     \
    "CREATE VIEW nodes AS SELECT path, kind, size, revision, CAST(CASE"                        \
    " WHEN kind = 'directory' THEN NULL WHEN size = 0 THEN x''"                                \
    " ELSE (SELECT substr(value, -size) FROM state WHERE state.key = paths.key)"               \
    " END AS BLOB) AS content FROM paths"

struct backup_file {
    sqlite3 *db;
    sqlite3_stmt *put_row;
    sqlite3_stmt *put_fact;
    sqlite3_stmt *put_node;
    uint64_t rows;
    uint64_t total;           /* Sum of the checksums of all pieces so far. */
    uint64_t free_min;        /* See backup_leave_free(); 0: no limit. */
    uint64_t unchecked_bytes; /* Added since the free space was checked. */
    bool is_short;            /* Too little was free. */
    int scratch;              /* For standard output; -1: the backup is `new_file`. */
    struct new_file new_file;
};

/* -------------------------------------------------------------------- failures */

#define NOT_WRITTEN "the backup can't be written" /* Without its name, which may be long. */

static bool fail(char ret_why[BACKUP_WHY_MAX], const char *what, const char *why)
{
    snprintf(ret_why, BACKUP_WHY_MAX, "%.250s: %.250s", what, why);
    return false;
}

static bool fail_sql(const struct backup_file *f, char ret_why[BACKUP_WHY_MAX])
{
    if (f->is_short) {
        snprintf(ret_why, BACKUP_WHY_MAX,
                 NOT_WRITTEN
                 ": it would leave less free space than %" PRIu64 " MiB plus its own size, which a "
                 "replica on this disk needs; free some space, or delete older backups",
                 f->free_min >> 20);
        return false;
    }
    return fail(ret_why,
                f->scratch >= 0 ? "the backup can't be written to a scratch file in TMPDIR"
                                : NOT_WRITTEN,
                sqlite3_errmsg(f->db));
}

/* ------------------------------------------------------------------- begin, end */

static bool open_tables(struct backup_file *f)
{
    return (f->db != NULL || backup_open_named(f->new_file.temporary, SQLITE_OPEN_READWRITE,
                                               &f->db) == SQLITE_OK) &&
           sqlite3_exec(f->db, SCHEMA, NULL, NULL, NULL) == SQLITE_OK &&
           sqlite3_prepare_v2(f->db, "INSERT INTO state VALUES (?1, ?2)", -1, &f->put_row,
                              NULL) == SQLITE_OK &&
           sqlite3_prepare_v2(f->db, "INSERT INTO backup VALUES (?1, ?2)", -1, &f->put_fact,
                              NULL) == SQLITE_OK &&
           sqlite3_prepare_v2(f->db, "INSERT INTO paths VALUES (?1, ?2, ?3, ?4, ?5)", -1,
                              &f->put_node, NULL) == SQLITE_OK;
}

static bool is_standard_output(const struct stat *file)
{
    struct stat out;
    return fstat(STDOUT_FILENO, &out) == 0 && out.st_dev == file->st_dev &&
           out.st_ino == file->st_ino;
}

/* Why the backup must not replace what has this name, such as /dev/stdout; NULL: it may. */
static const char *find_obstacle(const char *path)
{
    struct stat found, link;
    if (stat(path, &found) != 0 || lstat(path, &link) != 0) {
        return NULL;
    }
    if (S_ISDIR(found.st_mode)) {
        return "FILE is a folder; add a name in it, or use --keep N";
    }
    return !S_ISREG(found.st_mode) || (S_ISLNK(link.st_mode) && is_standard_output(&found))
               ? "FILE isn't a regular file; use - for standard output"
               : NULL;
}

static bool create_file(struct backup_file *f, const char *path, char ret_why[BACKUP_WHY_MAX])
{
    if (strcmp(path, "-") == 0) {
        f->scratch = backup_scratch_open(SQLITE_OPEN_READWRITE, &f->db);
        return f->scratch >= 0 ||
               fail(ret_why, "can't create a scratch file; set TMPDIR to a writable folder",
                    strerror(errno));
    }
    const char *obstacle = find_obstacle(path);
    if (obstacle != NULL) {
        return fail(ret_why, NOT_WRITTEN, obstacle);
    }
    /* Only the owner may read it, because it has content that ACLs protect. */
    return new_file_begin(&f->new_file, path, 0600) ||
           fail(ret_why, NOT_WRITTEN,
                errno == ENOENT ? "No such file or directory; create its folder first"
                                : strerror(errno));
}

struct backup_file *backup_begin(const char *path, char ret_why[BACKUP_WHY_MAX])
{
    struct backup_file *f = calloc(1, sizeof *f);
    if (f == NULL) {
        fail(ret_why, NOT_WRITTEN, "out of memory");
        return NULL;
    }
    f->scratch = -1;
    if (!create_file(f, path, ret_why)) {
        backup_end(f);
        return NULL;
    }
    if (!open_tables(f)) {
        fail_sql(f, ret_why);
        backup_end(f);
        return NULL;
    }
    return f;
}

void backup_leave_free(struct backup_file *f, uint64_t bytes)
{
    f->free_min = bytes;
    f->unchecked_bytes = STEP_BYTES;
}

bool backup_rename(struct backup_file *f, const char *path)
{
    return new_file_rename(&f->new_file, path);
}

static void close_tables(struct backup_file *f)
{
    sqlite3_finalize(f->put_row);
    sqlite3_finalize(f->put_fact);
    sqlite3_finalize(f->put_node);
    sqlite3_close(f->db);
    f->put_row = f->put_fact = f->put_node = NULL;
    f->db = NULL;
}

void backup_end(struct backup_file *f)
{
    if (f == NULL) {
        return;
    }
    close_tables(f);
    new_file_end(&f->new_file);
    if (f->scratch >= 0) {
        close(f->scratch);
    }
    free(f);
}

/* ------------------------------------------------------------------------- rows */

uint64_t backup_rows(const struct backup_file *f)
{
    return f->rows;
}

bool backup_restart(struct backup_file *f, char ret_why[BACKUP_WHY_MAX])
{
    f->rows = 0;
    f->total = 0;
    return sqlite3_exec(f->db, "DELETE FROM state", NULL, NULL, NULL) == SQLITE_OK ||
           fail_sql(f, ret_why);
}

/* Call before a row of this size is added.  A file system of size 0 doesn't report its space.
 */
static bool has_room(struct backup_file *f, size_t size)
{
    f->unchecked_bytes += size + ROW_BYTES;
    if (f->free_min == 0 || f->unchecked_bytes < STEP_BYTES) {
        return true;
    }
    f->unchecked_bytes = 0;
    struct statvfs disk;
    struct stat file;
    f->is_short = fstatvfs(f->new_file.fd, &disk) == 0 && disk.f_blocks > 0 &&
                  fstat(f->new_file.fd, &file) == 0 &&
                  (uint64_t)disk.f_bavail * disk.f_frsize <
                      f->free_min + (uint64_t)file.st_size + UNSEEN_BYTES;
    return !f->is_short;
}

static bool put_blob(sqlite3_stmt *stmt, int index, struct bytes bytes)
{
    const void *data = bytes.size == 0 ? (const void *)"" : bytes.data;
    return sqlite3_bind_blob64(stmt, index, data, bytes.size, SQLITE_STATIC) == SQLITE_OK;
}

static bool put(sqlite3_stmt *stmt)
{
    return sqlite3_step(stmt) == SQLITE_DONE && sqlite3_reset(stmt) == SQLITE_OK;
}

bool backup_add(struct backup_file *f, const void *data, size_t size, uint64_t checksum,
                char ret_why[BACKUP_WHY_MAX])
{
    if (hash64(data, size) != checksum) {
        return fail(ret_why, "a piece of the snapshot", "it was damaged in transit");
    }
    f->total += checksum;
    struct reader r = reader_over(bytes_of(data, size));
    while (read_left(&r) > 0) {
        const size_t key_size = read_u8(&r);
        const struct bytes key = bytes_of(read_raw(&r, key_size), key_size);
        const size_t value_size = read_u32(&r);
        const struct bytes value = bytes_of(read_raw(&r, value_size), value_size);
        if (r.failed) {
            return fail(ret_why, "a piece of the snapshot", "it is malformed");
        }
        if (!has_room(f, key_size + value_size) || !put_blob(f->put_row, 1, key) ||
            !put_blob(f->put_row, 2, value) || !put(f->put_row)) {
            return fail_sql(f, ret_why);
        }
        f->rows++;
    }
    return true;
}

/* ------------------------------------------------------------------------ facts */

static bool put_text(struct backup_file *f, const char *name, const char *value)
{
    return sqlite3_bind_text(f->put_fact, 1, name, -1, SQLITE_STATIC) == SQLITE_OK &&
           sqlite3_bind_text(f->put_fact, 2, value, -1, SQLITE_STATIC) == SQLITE_OK &&
           put(f->put_fact);
}

static bool put_number(struct backup_file *f, const char *name, uint64_t value)
{
    return sqlite3_bind_text(f->put_fact, 1, name, -1, SQLITE_STATIC) == SQLITE_OK &&
           sqlite3_bind_int64(f->put_fact, 2, (sqlite3_int64)value) == SQLITE_OK &&
           put(f->put_fact);
}

/* For numbers that use all 64 bits.  SQLite's integers are signed. */
static bool put_hex(struct backup_file *f, const char *name, uint64_t value)
{
    char text[17];
    snprintf(text, sizeof text, "%016" PRIx64, value);
    return put_text(f, name, text);
}

static bool mark_group_backup(struct backup_file *f, uint64_t id)
{
    static_assert(BACKUP_VERSION_GROUP == 2, "as in the statement");
    return put_hex(f, "group_backup", id) &&
           sqlite3_exec(f->db, "PRAGMA user_version=2", NULL, NULL, NULL) == SQLITE_OK;
}

static bool put_facts(struct backup_file *f, const struct backup_facts *facts,
                      uint64_t revision)
{
    return put_text(f, "cell", facts->cell) && put_text(f, "cell_id", facts->cell_id) &&
           put_number(f, "slot", facts->slot) && put_number(f, "position", facts->position) &&
           put_hex(f, "digest", facts->digest) &&
           put_number(f, "members_number", facts->members_number) &&
           put_number(f, "revision", revision) && put_number(f, "made_ms", facts->made_ms) &&
           put_number(f, "rows", f->rows) && put_hex(f, "total", facts->total) &&
           put_number(f, "level", facts->level) && put_text(f, "lockd", LOCKD_VERSION) &&
           put_number(f, "maybe_old", facts->maybe_old) &&
           (facts->group_backup == 0 || mark_group_backup(f, facts->group_backup)) &&
           put_text(f, "checksum", BACKUP_SEAL_BLANK);
}

/* ----------------------------------------------------------------- verification */

static void *allocate(void *context, size_t size)
{
    (void)context;
    return malloc(size);
}

static void release(void *context, void *memory, size_t size)
{
    (void)context;
    (void)size;
    free(memory);
}

static __attribute__((noreturn)) void exhausted(void *context)
{
    fputs("lockctl: backup: out of memory while loading the state to verify the copy\n",
          stderr);
    if (context != NULL) {
        new_file_end(context);
    }
    exit(1);
}

struct lease_state *backup_new_state(struct new_file *unfinished)
{
    static struct lease_allocator allocator = {
        .allocate = allocate, .release = release, .exhausted = exhausted};
    const struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    allocator.context = unfinished;
    return lease_new(&allocator, &limits);
}

void backup_describe_group(const struct lease_state *l, struct backup_group *ret_group)
{
    const struct group_map *map = lease_group_map(l);
    *ret_group = (struct backup_group){.count = 0};
    if (map == NULL) {
        return;
    }
    memcpy(ret_group->name, map->name.data, map->name.size);
    ret_group->epoch = map->epoch;
    ret_group->count = map->cells_count;
    for (uint32_t i = 0; i < map->cells_count; i++) {
        memcpy(ret_group->cells[i], map->cells[i].name.data, map->cells[i].name.size);
    }
}

bool backup_is_name(const char *text)
{
    return text[0] != '\0' &&
           text[strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789-_.")] == '\0';
}

/* Loads all rows as a replica does at its start.  `ret_loaded`: they are a valid state with the
 * cell's digest.  False: they can't be read. */
static bool load(struct backup_file *f, struct lease_state *l, const struct backup_facts *facts,
                 bool *ret_loaded)
{
    sqlite3_stmt *rows = NULL;
    if (sqlite3_prepare_v2(f->db, "SELECT key, value FROM state ORDER BY key", -1, &rows,
                           NULL) != SQLITE_OK) {
        return false;
    }
    bool valid = true;
    int rc = SQLITE_DONE;
    while (valid && (rc = sqlite3_step(rows)) == SQLITE_ROW) {
        const struct lease_row row = {.key = backup_column(rows, 0),
                                      .value = backup_column(rows, 1)};
        valid = lease_row_load(l, &row);
    }
    sqlite3_finalize(rows);
    *ret_loaded = valid && lease_loaded(l, facts->slot, facts->position, facts->digest);
    return !valid || rc == SQLITE_DONE;
}

uint8_t backup_max_level(void)
{
    return (uint8_t)paxos_level;
}

/* ------------------------------------------------------------------------ nodes */

static bool put_node(struct backup_file *f, const struct lease_state *l, struct bytes path,
                     const struct lease_stat *stat)
{
    const bool file = stat->kind == LEASE_FILE;
    const bool has_content = file && stat->size > 0;
    uint8_t key[LEASE_NODE_KEY_SIZE];
    if (has_content && lease_node_key(l, path, key) != LEASE_OK) {
        return false;
    }
    return has_room(f, path.size + sizeof key) &&
           sqlite3_bind_text(f->put_node, 1, (const char *)path.data, (int)path.size,
                             SQLITE_STATIC) == SQLITE_OK &&
           sqlite3_bind_text(f->put_node, 2, file ? "file" : "directory", -1, SQLITE_STATIC) ==
               SQLITE_OK &&
           sqlite3_bind_int64(f->put_node, 3, (sqlite3_int64)stat->size) == SQLITE_OK &&
           sqlite3_bind_int64(f->put_node, 4, (sqlite3_int64)stat->revision) == SQLITE_OK &&
           (has_content ? put_blob(f->put_node, 5, bytes_of(key, sizeof key))
                        : sqlite3_bind_null(f->put_node, 5) == SQLITE_OK) &&
           put(f->put_node);
}

/* Stores all nodes below a directory.  Its path is the first `size` bytes of `path`; the rest
 * is overwritten. */
static bool put_nodes(struct backup_file *f, const struct lease_state *l,
                      char path[LEASE_PATH_MAX], size_t size)
{
    struct lease_child children[CHILDREN_MAX];
    struct bytes after = bytes_of(NULL, 0);
    uint32_t count = 0;
    bool more = true;
    while (more) {
        if (lease_list(l, bytes_of(path, size), after, CHILDREN_MAX,
                       bytes_of(LEASE_ROOT, strlen(LEASE_ROOT)), children, &count,
                       &more) != LEASE_OK) {
            return false;
        }
        for (uint32_t i = 0; i < count; i++) {
            size_t end = size;
            if (end > 0) {
                path[end++] = '/';
            }
            memcpy(path + end, children[i].name.data, children[i].name.size);
            end += children[i].name.size;
            if (!put_node(f, l, bytes_of(path, end), &children[i].stat) ||
                (children[i].stat.kind == LEASE_DIRECTORY && !put_nodes(f, l, path, end))) {
                return false;
            }
            after = children[i].name;
        }
    }
    return true;
}

/* ----------------------------------------------------------------------- finish */

/* Loads the state, and stores the paths of its nodes. */
static bool verify(struct backup_file *f, const struct backup_facts *facts,
                   struct backup_result *ret_result, char ret_why[BACKUP_WHY_MAX])
{
    char path[LEASE_PATH_MAX];
    struct lease_state *l = backup_new_state(&f->new_file);
    bool loaded = false;
    const bool ok = (load(f, l, facts, &loaded) && (!loaded || put_nodes(f, l, path, 0))) ||
                    fail_sql(f, ret_why);
    *ret_result = (struct backup_result){.revision = lease_position(l).revision,
                                         .rows = f->rows,
                                         .loaded = loaded && !facts->wrapped};
    bool is_at_cut = true;
    if (ret_result->loaded) {
        backup_describe_group(l, &ret_result->group);
        is_at_cut = facts->group_backup == 0 || lease_group_activity(l).number == facts->activity;
    }
    lease_free(l);
    if (ok && !is_at_cut) {
        return fail(ret_why, "the snapshot isn't the one that the cell has confirmed",
                    "give --endpoints of one cell, and check that the map's endpoints are right");
    }
    return ok && (loaded || facts->level > backup_max_level() ||
                  fail(ret_why, "the snapshot isn't a valid state with the cell's digest",
                       "the replica's store may be damaged; see its log"));
}

/* `ret_durable`: standard output is a file that has just these bytes, and they are on disk.
 * False: see errno. */
static bool copy_out(int scratch, bool *ret_durable)
{
    struct stat from, to;
    if (fstat(scratch, &from) != 0 ||
        !backup_copy(scratch, STDOUT_FILENO, (uint64_t)from.st_size) ||
        fstat(STDOUT_FILENO, &to) != 0) {
        return false;
    }
    *ret_durable = S_ISREG(to.st_mode) && to.st_nlink > 0 && to.st_size == from.st_size;
    return !S_ISREG(to.st_mode) || fsync(STDOUT_FILENO) == 0;
}

bool backup_finish(struct backup_file *f, const struct backup_facts *facts,
                   struct backup_result *ret_result, char ret_why[BACKUP_WHY_MAX])
{
    if (f->total != facts->total) {
        return fail(ret_why, "the snapshot", "a piece of it is missing");
    }
    if (!verify(f, facts, ret_result, ret_why)) {
        return false;
    }
    if (!put_facts(f, facts, ret_result->revision) ||
        sqlite3_exec(f->db, "COMMIT", NULL, NULL, NULL) != SQLITE_OK) {
        return fail_sql(f, ret_why);
    }
    close_tables(f);
    if (f->scratch >= 0) {
        return (backup_seal_write(f->scratch) && copy_out(f->scratch, &ret_result->durable)) ||
               fail(ret_why, NOT_WRITTEN " to standard output", strerror(errno));
    }
    ret_result->durable = backup_seal_write(f->new_file.fd) && new_file_publish(&f->new_file);
    return ret_result->durable || fail(ret_why, NOT_WRITTEN, strerror(errno));
}
