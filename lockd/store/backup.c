/* SPDX-License-Identifier: Apache-2.0
 *
 * backup.c -- reads the description and the rows of a backup.
 */
#include "lockd/store/backup.h"

#include "lease/loader/wrapper.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct backup {
    sqlite3 *db;
    const char *file;
    uint32_t version; /* Of the format. */
    char *detail;
    size_t detail_size;
    bool (*visit)(void *context, const struct lease_row *row);
    void *context;
    struct unwrapper *unwrapper; /* NULL: the rows aren't a wrapper. */
    sqlite3_stmt *find;          /* For the unwrapper. */
};

static enum store_rc refuse(const struct backup *backup, const char *why)
{
    snprintf(backup->detail, backup->detail_size, "%s: %s", backup->file, why);
    return STORE_DAMAGED;
}

static enum store_rc refuse_sqlite(const struct backup *backup)
{
    const int code = sqlite3_errcode(backup->db);
    const bool unreadable = code == SQLITE_IOERR || code == SQLITE_NOMEM || code == SQLITE_BUSY;
    snprintf(backup->detail, backup->detail_size, "%s: the backup %s: %s", backup->file,
             unreadable ? "can't be read" : "is damaged", sqlite3_errstr(code));
    return unreadable ? STORE_IO : STORE_DAMAGED;
}

struct bytes backup_column(sqlite3_stmt *stmt, int index)
{
    const void *data = sqlite3_column_blob(stmt, index);
    return data == NULL ? bytes_of("", 0)
                        : bytes_of(data, (size_t)sqlite3_column_bytes(stmt, index));
}

/* Returns the first column of the first row as a number; 0: there is no row. */
static uint64_t query_number(const struct backup *backup, const char *sql)
{
    sqlite3_stmt *stmt = NULL;
    uint64_t number = 0;
    if (sqlite3_prepare_v2(backup->db, sql, -1, &stmt, NULL) == SQLITE_OK &&
        sqlite3_step(stmt) == SQLITE_ROW) {
        number = (uint64_t)sqlite3_column_int64(stmt, 0);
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

static uint64_t read_group_id(const struct backup *backup)
{
    uint64_t id = 0;
    return read_number(backup, "group_backup", 16, &id) ? id : 0;
}

uint64_t backup_input_group_id(const struct backup_input *input)
{
    return read_group_id(&(struct backup){.db = input->db});
}

static enum store_rc read_head(const struct backup *backup, struct store_backup *ret_head)
{
    if (backup->version != BACKUP_VERSION && backup->version != BACKUP_VERSION_GROUP) {
        (void)refuse(backup, "this backup has a format that this build does not support");
        return STORE_FORMAT_UNKNOWN;
    }
    if (sqlite3_exec(backup->db, "SELECT 1 FROM backup LIMIT 1", NULL, NULL, NULL) !=
        SQLITE_OK) {
        return refuse_sqlite(backup);
    }
    struct store_backup head = {.slot = 0};
    uint64_t position = 0;
    if ((backup->version == BACKUP_VERSION_GROUP && read_group_id(backup) == 0) ||
        !read_text(backup, "cell", head.cell, sizeof(head.cell)) ||
        !read_number(backup, "slot", 10, &head.slot) ||
        !read_number(backup, "position", 10, &position) ||
        !read_number(backup, "digest", 16, &head.digest) ||
        !read_number(backup, "made_ms", 10, &head.made_ms) || position > UINT32_MAX) {
        return refuse(backup, "the backup is damaged: its description is incomplete");
    }
    head.position = (uint32_t)position;
    head.level =
        (uint32_t)query_number(backup, "SELECT value FROM backup WHERE name = 'level'");
    head.maybe_old =
        query_number(backup, "SELECT value FROM backup WHERE name = 'maybe_old'") != 0;
    (void)read_text(backup, "cell_id", head.cell_id, sizeof(head.cell_id));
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
    return found ? backup_column(backup->find, 0) : bytes_of(NULL, 0);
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
        return refuse(backup, "the backup is damaged: one of its rows is invalid");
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
        const struct lease_row row = {.key = backup_column(stmt, 0),
                                      .value = backup_column(stmt, 1)};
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

enum store_rc backup_input_read(const struct backup_input *input,
                                struct store_backup *ret_backup,
                                bool (*visit)(void *context, const struct lease_row *row),
                                void *context, char *ret_detail, size_t detail_size)
{
    struct backup backup = {.db = input->db,
                            .file = input->name,
                            .version = input->version,
                            .detail = ret_detail,
                            .detail_size = detail_size,
                            .visit = visit,
                            .context = context};
    enum store_rc rc = read_head(&backup, ret_backup);
    if (rc == STORE_OK) {
        rc = read_rows(&backup, ret_backup);
    }
    if (rc != STORE_OK && input->size < input->stated_size) {
        snprintf(ret_detail, detail_size,
                 "%s: the backup is truncated: it has %" PRIu64 " of %" PRIu64
                 " bytes; copy it again",
                 input->name, input->size, input->stated_size);
        rc = STORE_DAMAGED;
    }
    free(backup.unwrapper);
    sqlite3_finalize(backup.find);
    return rc;
}

enum store_rc store_backup_read(const char *file, struct store_backup *ret_backup,
                                bool (*visit)(void *context, const struct lease_row *row),
                                void *context, char *ret_detail, size_t detail_size)
{
    struct backup_input input;
    enum store_rc rc = backup_input_open(&input, file, ret_detail, detail_size);
    if (rc == STORE_OK) {
        rc = backup_input_read(&input, ret_backup, visit, context, ret_detail, detail_size);
    }
    backup_input_close(&input);
    return rc;
}
