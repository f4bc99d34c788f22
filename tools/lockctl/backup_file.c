/* SPDX-License-Identifier: Apache-2.0
 *
 * backup_file.c -- see backup_file.h.
 */
#include "tools/lockctl/backup_file.h"

#include "lease/lease.h"
#include "paxos/base/hash.h"
#include "paxos/types.h"
#include "tools/lockctl/new_file.h"

#include <errno.h>
#include <inttypes.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum { CHILDREN_MAX = 32 }; /* Of a directory, listed at a time. */

#define SCHEMA                                                                                 \
    "PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF; PRAGMA locking_mode=EXCLUSIVE;"          \
    "PRAGMA application_id=0x6c6b6270; PRAGMA user_version=1; BEGIN;" /* "lkbp" */             \
    "CREATE TABLE backup (name TEXT PRIMARY KEY, value) WITHOUT ROWID;"                        \
    "CREATE TABLE state (key BLOB PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;"            \
    "CREATE TABLE nodes (path TEXT, kind TEXT, size INTEGER, revision INTEGER, content BLOB)"

struct backup_file {
    sqlite3 *db;
    sqlite3_stmt *put_row;
    sqlite3_stmt *put_fact;
    sqlite3_stmt *put_node;
    uint64_t rows;
    uint64_t total; /* Sum of the checksums of all pieces so far. */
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
    return fail(ret_why, NOT_WRITTEN, sqlite3_errmsg(f->db));
}

/* ------------------------------------------------------------------- begin, end */

static bool open_tables(struct backup_file *f)
{
    return sqlite3_open_v2(f->new_file.temporary, &f->db, SQLITE_OPEN_READWRITE, NULL) ==
               SQLITE_OK &&
           sqlite3_exec(f->db, SCHEMA, NULL, NULL, NULL) == SQLITE_OK &&
           sqlite3_prepare_v2(f->db, "INSERT INTO state VALUES (?1, ?2)", -1, &f->put_row,
                              NULL) == SQLITE_OK &&
           sqlite3_prepare_v2(f->db, "INSERT INTO backup VALUES (?1, ?2)", -1, &f->put_fact,
                              NULL) == SQLITE_OK &&
           sqlite3_prepare_v2(f->db, "INSERT INTO nodes VALUES (?1, ?2, ?3, ?4, ?5)", -1,
                              &f->put_node, NULL) == SQLITE_OK;
}

static bool is_folder(const char *path)
{
    struct stat found;
    return stat(path, &found) == 0 && S_ISDIR(found.st_mode);
}

struct backup_file *backup_begin(const char *path, char ret_why[BACKUP_WHY_MAX])
{
    if (is_folder(path)) {
        fail(ret_why, NOT_WRITTEN, "FILE is a folder; add a name in it");
        return NULL;
    }
    struct backup_file *f = calloc(1, sizeof *f);
    if (f == NULL) {
        fail(ret_why, NOT_WRITTEN, "out of memory");
        return NULL;
    }
    /* Only the owner may read it, because it has content that ACLs protect. */
    if (!new_file_begin(&f->new_file, path, 0600)) {
        fail(ret_why, NOT_WRITTEN,
             errno == ENOENT ? "No such file or directory; make its folder first"
                             : strerror(errno));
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
        if (!put_blob(f->put_row, 1, key) || !put_blob(f->put_row, 2, value) ||
            !put(f->put_row)) {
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

static bool put_facts(struct backup_file *f, const struct backup_facts *facts,
                      uint64_t revision)
{
    return put_text(f, "cell", facts->cell) && put_text(f, "cell_id", facts->cell_id) &&
           put_number(f, "slot", facts->slot) && put_number(f, "position", facts->position) &&
           put_hex(f, "digest", facts->digest) &&
           put_number(f, "members_number", facts->members_number) &&
           put_number(f, "revision", revision) && put_number(f, "made_ms", facts->made_ms) &&
           put_number(f, "rows", f->rows) && put_hex(f, "total", facts->total) &&
           put_number(f, "level", facts->level) && put_text(f, "lockd", LOCKD_VERSION);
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
    new_file_end(context);
    exit(1);
}

static struct bytes column(sqlite3_stmt *stmt, int index)
{
    const void *data = sqlite3_column_blob(stmt, index);
    return bytes_of(data, (size_t)sqlite3_column_bytes(stmt, index));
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
        const struct lease_row row = {.key = column(rows, 0), .value = column(rows, 1)};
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
    struct lease_stat same;
    struct bytes content = bytes_of(NULL, 0);
    if (file && lease_get(l, path, &same, &content) != LEASE_OK) {
        return false;
    }
    return sqlite3_bind_text(f->put_node, 1, (const char *)path.data, (int)path.size,
                             SQLITE_STATIC) == SQLITE_OK &&
           sqlite3_bind_text(f->put_node, 2, file ? "file" : "directory", -1, SQLITE_STATIC) ==
               SQLITE_OK &&
           sqlite3_bind_int64(f->put_node, 3, (sqlite3_int64)stat->size) == SQLITE_OK &&
           sqlite3_bind_int64(f->put_node, 4, (sqlite3_int64)stat->revision) == SQLITE_OK &&
           (file ? put_blob(f->put_node, 5, content)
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

/* Loads the state, and stores its nodes in the table for people. */
static bool verify(struct backup_file *f, const struct backup_facts *facts,
                   struct backup_result *ret_result, char ret_why[BACKUP_WHY_MAX])
{
    const struct lease_allocator allocator = {.allocate = allocate,
                                              .release = release,
                                              .exhausted = exhausted,
                                              .context = &f->new_file};
    const struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    char path[LEASE_PATH_MAX];
    struct lease_state *l = lease_new(&allocator, &limits);
    bool loaded = false;
    const bool ok = (load(f, l, facts, &loaded) && (!loaded || put_nodes(f, l, path, 0))) ||
                    fail_sql(f, ret_why);
    *ret_result = (struct backup_result){.revision = lease_position(l).revision,
                                         .loaded = loaded && !facts->wrapped};
    lease_free(l);
    return ok && (loaded || facts->level > backup_max_level() ||
                  fail(ret_why, "the snapshot isn't a valid state with the cell's digest",
                       "the replica's store may be damaged; see its log"));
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
    return new_file_publish(&f->new_file) || fail(ret_why, NOT_WRITTEN, strerror(errno));
}
