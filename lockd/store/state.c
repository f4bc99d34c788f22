/* SPDX-License-Identifier: Apache-2.0
 *
 * state.c -- makes a store that starts with a state, and reads such states from backups.
 *
 * When a cell is lost, what is left of it becomes the start of a new one: a store or a backup.
 * The new store is made like any other, completely or not at all.  An existing store is kept
 * beside it, because operators do this by hand and in an emergency.
 */
#include "lockd/store/internal.h"

#include "lease/wrapper.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    BACKUP_APPLICATION_ID = 0x6c6b6270, /* "lkbp" */
    BACKUP_VERSION = 1,
};

/* -------------------------------------------------------------- the new store */

struct row_sink {
    struct store *store;
    bool good;
};

static void put_row(void *context, const struct lease_row *row)
{
    struct row_sink *sink = context;
    sink->good = sink->good && store_row_put(sink->store, row);
}

static enum store_rc put_state(void *context, struct store *store)
{
    const struct store_state *state = context;
    struct row_sink sink = {.store = store, .good = store_run(store, STMT_BEGIN)};
    state->rows(state->source, put_row, &sink);
    if (!sink.good || !store_run(store, STMT_COMMIT)) {
        return store_fail_sqlite(store, "writing the state");
    }
    const struct store_batch batch = {.set = &state->at};
    return store_write(store, &batch, 1);
}

enum store_rc store_replace(struct store *old, const struct store_content *content)
{
    enum store_rc rc =
        old->survey != NULL ? STORE_OK : store_checkpoint(old, /* truncate= */ true);
    if (rc != STORE_OK) {
        return rc;
    }
    struct store store = {.dir = old->dir, .copy = 1};
    if (asprintf(&store.path, "%s.new", old->path) < 0) {
        return store_fail(old, STORE_IO, "out of memory");
    }
    rc = store_make_file(&store, content, /* replace= */ true);
    if (rc != STORE_OK) {
        (void)store_fail(old, rc, "%s", store.error);
    }
    old->failed = true; /* Its file has another name now. */
    free(store.scratch);
    free(store.path);
    return rc;
}

enum store_rc store_init_state(const char *dir, const struct store_identity *identity,
                               const struct paxos_hard *hard, const struct store_state *state,
                               struct store *old, char *ret_detail, size_t detail_size)
{
    const struct store_content content = {
        .identity = identity, .hard = hard, .fill = put_state, .context = (void *)state};
    if (old == NULL) {
        return store_make(dir, &content, ret_detail, detail_size);
    }
    const enum store_rc rc = store_replace(old, &content);
    if (rc != STORE_OK) {
        snprintf(ret_detail, detail_size, "%s", store_error(old));
    }
    return rc;
}

/* ----------------------------------------------------------------- the backup */

struct backup {
    sqlite3 *db;
    const char *file;
    char *detail;
    size_t detail_size;
    bool (*visit)(void *context, const struct lease_row *row);
    void *context;
    struct unwrapper *unwrapper; /* NULL: the rows are no wrapper. */
    sqlite3_stmt *find;          /* For the unwrapper. */
};

static enum store_rc refuse(const struct backup *backup, const char *why)
{
    snprintf(backup->detail, backup->detail_size, "%s: %s", backup->file, why);
    return STORE_DAMAGED;
}

static enum store_rc refuse_sqlite(const struct backup *backup)
{
    return refuse(backup, sqlite3_errmsg(backup->db));
}

/* Returns the first column of the first row as a number; 0: there is no row. */
static uint64_t query_number(const struct backup *backup, const char *sql)
{
    sqlite3_stmt *stmt = NULL;
    uint64_t number = 0;
    if (sqlite3_prepare_v2(backup->db, sql, -1, &stmt, NULL) == SQLITE_OK &&
        sqlite3_step(stmt) == SQLITE_ROW) {
        number = store_column_u64(stmt, 0);
    }
    sqlite3_finalize(stmt);
    return number;
}

/* Reads a value from the table `backup`.  False: it is missing or doesn't fit. */
static bool read_text(const struct backup *backup, const char *name, char *ret_text,
                      size_t size)
{
    sqlite3_stmt *stmt = NULL;
    bool good = false;
    if (sqlite3_prepare_v2(backup->db, "SELECT value FROM backup WHERE name = ?1", -1, &stmt,
                           NULL) == SQLITE_OK &&
        sqlite3_bind_text(stmt, 1, name, -1, SQLITE_STATIC) == SQLITE_OK &&
        sqlite3_step(stmt) == SQLITE_ROW) {
        const char *text = (const char *)sqlite3_column_text(stmt, 0);
        good = text != NULL && strlen(text) < size;
        snprintf(ret_text, size, "%s", good ? text : "");
    }
    sqlite3_finalize(stmt);
    return good;
}

static bool read_number(const struct backup *backup, const char *name, int base,
                        uint64_t *ret_value)
{
    char text[32];
    char *end = NULL;
    if (!read_text(backup, name, text, sizeof(text)) || *text == '\0') {
        return false;
    }
    *ret_value = strtoull(text, &end, base);
    return *end == '\0';
}

static enum store_rc read_head(const struct backup *backup, struct store_backup *ret_head)
{
    if (query_number(backup, "PRAGMA application_id") != BACKUP_APPLICATION_ID) {
        return refuse(backup, "this is no backup that `lockctl backup` has made");
    }
    if (query_number(backup, "PRAGMA user_version") != BACKUP_VERSION) {
        (void)refuse(backup, "this backup has a format that this build does not support");
        return STORE_FORMAT_UNKNOWN;
    }
    struct store_backup head = {.slot = 0};
    uint64_t position = 0;
    if (!read_text(backup, "cell", head.cell, sizeof(head.cell)) ||
        !read_number(backup, "slot", 10, &head.slot) ||
        !read_number(backup, "position", 10, &position) ||
        !read_number(backup, "digest", 16, &head.digest) ||
        !read_number(backup, "made_ms", 10, &head.made_ms) || position > UINT32_MAX) {
        return refuse(backup, "the backup is damaged: its description is not whole");
    }
    head.position = (uint32_t)position;
    head.level =
        (uint32_t)query_number(backup, "SELECT value FROM backup WHERE name = 'level'");
    *ret_head = head;
    return STORE_OK;
}

static struct bytes find_row(void *context, struct bytes key)
{
    const struct backup *backup = context;
    sqlite3_reset(backup->find);
    const bool found = sqlite3_bind_blob64(backup->find, 1, key.data, key.size,
                                           SQLITE_TRANSIENT) == SQLITE_OK &&
                       sqlite3_step(backup->find) == SQLITE_ROW;
    return found ? store_column_bytes(backup->find, 0) : bytes_of(NULL, 0);
}

static bool visit_true_row(void *context, const struct lease_row *row)
{
    const struct backup *backup = context;
    return backup->visit(backup->context, row);
}

static enum store_rc begin_unwrapping(struct backup *backup)
{
    backup->unwrapper = calloc(1, sizeof(*backup->unwrapper));
    if (backup->unwrapper == NULL) {
        (void)refuse(backup, "out of memory");
        return STORE_IO;
    }
    backup->unwrapper->find = find_row;
    backup->unwrapper->visit = visit_true_row;
    backup->unwrapper->context = backup;
    return sqlite3_prepare_v2(backup->db, "SELECT value FROM state WHERE key = ?1", -1,
                              &backup->find, NULL) == SQLITE_OK
               ? STORE_OK
               : refuse_sqlite(backup);
}

static enum store_rc refuse_row(const struct backup *backup, uint32_t level)
{
    if (level <= paxos_level) {
        return refuse(backup, "the backup is damaged: a row of it makes no sense");
    }
    snprintf(backup->detail, backup->detail_size,
             "%s: this is a backup of a cell at level %u, and this build supports levels up to "
             "%u; use a newer one",
             backup->file, level, paxos_level);
    return STORE_FORMAT_UNKNOWN;
}

static enum store_rc read_rows(struct backup *backup, struct store_backup *head)
{
    sqlite3_stmt *stmt = NULL;
    if (sqlite3_prepare_v2(backup->db, "SELECT key, value FROM state ORDER BY key", -1, &stmt,
                           NULL) != SQLITE_OK) {
        return refuse_sqlite(backup);
    }
    enum store_rc rc = STORE_OK;
    int step = SQLITE_DONE;
    for (bool first = true; rc == STORE_OK && (step = sqlite3_step(stmt)) == SQLITE_ROW;
         first = false) {
        const struct lease_row row = {.key = store_column_bytes(stmt, 0),
                                      .value = store_column_bytes(stmt, 1)};
        if (first && wrapper_begins(&row, &head->level)) {
            rc = begin_unwrapping(backup);
        } else if (backup->unwrapper != NULL ? !wrapper_unwrap(backup->unwrapper, &row)
                                             : !visit_true_row(backup, &row)) {
            rc = refuse_row(backup, head->level);
        }
    }
    if (rc == STORE_OK && step != SQLITE_DONE) {
        rc = refuse_sqlite(backup);
    }
    sqlite3_finalize(stmt);
    return rc;
}

enum store_rc store_backup_read(const char *file, struct store_backup *ret_backup,
                                bool (*visit)(void *context, const struct lease_row *row),
                                void *context, char *ret_detail, size_t detail_size)
{
    struct backup backup = {.file = file,
                            .detail = ret_detail,
                            .detail_size = detail_size,
                            .visit = visit,
                            .context = context};
    enum store_rc rc = STORE_OK;
    if (sqlite3_open_v2(file, &backup.db, SQLITE_OPEN_READONLY, NULL) != SQLITE_OK) {
        (void)refuse_sqlite(&backup);
        rc = STORE_IO;
    }
    if (rc == STORE_OK) {
        rc = read_head(&backup, ret_backup);
    }
    if (rc == STORE_OK) {
        rc = read_rows(&backup, ret_backup);
    }
    free(backup.unwrapper);
    sqlite3_finalize(backup.find);
    (void)sqlite3_close(backup.db);
    return rc;
}
