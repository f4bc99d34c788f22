/* SPDX-License-Identifier: Apache-2.0
 *
 * file_check.c -- see file_check.h.
 */
#include "tools/lockctl/commands/backup/file_check.h"

#include "lease/lease.h"
#include "lease/znode/znode.h"
#include "lockd/store/backup.h"
#include "tools/lockctl/commands/backup/file_seal.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define RESTORABLE "; its state is intact, so `lockd restore` still accepts it"

static bool load_row(void *context, const struct lease_row *row)
{
    return lease_row_load(context, row);
}

/* Whether the query returns a row whose first column isn't 0. */
static bool holds(sqlite3 *db, const char *query)
{
    sqlite3_stmt *stmt = NULL;
    const bool good = sqlite3_prepare_v2(db, query, -1, &stmt, NULL) == SQLITE_OK &&
                      sqlite3_step(stmt) == SQLITE_ROW && sqlite3_column_int(stmt, 0) != 0;
    sqlite3_finalize(stmt);
    return good;
}

static bool is_in_state(const struct lease_state *l, sqlite3_stmt *node)
{
    struct lease_stat stat;
    struct bytes content = bytes_of("", 0);
    return lease_get(l, backup_column(node, 0), &stat, &content) == LEASE_OK &&
           stat.revision == (uint64_t)sqlite3_column_int64(node, 1) &&
           stat.size == (uint64_t)sqlite3_column_int64(node, 2) &&
           bytes_equal(content, backup_column(node, 3));
}

/* Whether the files in the table `nodes`, which is for people, match the loaded state. */
static bool has_true_files(sqlite3 *db, const struct lease_state *l)
{
    sqlite3_stmt *node = NULL;
    int rc = sqlite3_prepare_v2(
        db, "SELECT path, revision, size, content FROM nodes WHERE kind IS NOT 'directory'", -1,
        &node, NULL);
    if (rc == SQLITE_OK) {
        do {
            rc = sqlite3_step(node);
        } while (rc == SQLITE_ROW && is_in_state(l, node));
    }
    sqlite3_finalize(node);
    return rc == SQLITE_DONE;
}

/* Returns what is damaged besides the state, or NULL if nothing is.  Backups before 0.4.0 have
 * no seal. */
static const char *find_other_damage(const struct backup_input *input,
                                     const struct lease_state *l)
{
    if (input->size != input->stated_size) {
        return input->size < input->stated_size ? "the backup is truncated" RESTORABLE
                                                : "other data follows the backup" RESTORABLE;
    }
    const enum backup_seal seal = backup_seal_check(input->fd);
    if (seal == SEAL_UNREADABLE) {
        return "a part of the backup can't be read" RESTORABLE;
    }
    const bool intact =
        seal == SEAL_INTACT ||
        (seal == SEAL_ABSENT &&
         holds(input->db, "SELECT count(*) = 0 FROM backup WHERE name = 'checksum'") &&
         holds(input->db, "SELECT integrity_check = 'ok' FROM pragma_integrity_check(1)") &&
         has_true_files(input->db, l));
    return intact ? NULL : "the backup is damaged, or was edited" RESTORABLE;
}

static enum backup_verdict verdict_of(enum store_rc rc)
{
    return rc == STORE_DAMAGED ? BACKUP_BAD : BACKUP_UNKNOWN;
}

static const char *find_damage(const struct backup_input *input, struct lease_state *l,
                               const struct store_backup *head)
{
    if (!backup_is_name(head->cell)) {
        return "the backup is damaged: the name of its cell is not valid";
    }
    if (!lease_loaded(l, head->slot, head->position, head->digest)) {
        return "the backup is damaged: its rows and their digest contradict each other";
    }
    if (head->cell_id[strspn(head->cell_id, "0123456789abcdef")] != '\0') {
        return "the backup is damaged: the id of its cell is not valid" RESTORABLE;
    }
    return find_other_damage(input, l);
}

static enum backup_verdict judge(const struct backup_input *input, struct lease_state *l,
                                 uint64_t now_ms, struct backup_summary *ret_summary,
                                 char ret_why[BACKUP_WHY_MAX])
{
    const enum store_rc rc =
        backup_input_read(input, &ret_summary->head, load_row, l, ret_why, BACKUP_WHY_MAX);
    if (rc != STORE_OK) {
        if (rc == STORE_FORMAT_UNKNOWN && backup_seal_check(input->fd) == SEAL_BROKEN) {
            snprintf(ret_why, BACKUP_WHY_MAX, "%s: the backup is damaged", input->name);
            return BACKUP_BAD;
        }
        return verdict_of(rc);
    }
    const char *damage = find_damage(input, l, &ret_summary->head);
    if (damage != NULL) {
        snprintf(ret_why, BACKUP_WHY_MAX, "%s: %s", input->name, damage);
        return BACKUP_BAD;
    }
    if (now_ms + STORE_CLOCK_SLACK_MS < ret_summary->head.made_ms) {
        snprintf(
            ret_why, BACKUP_WHY_MAX,
            "%s: this machine's clock is behind the time of the backup, so `lockd restore` "
            "would refuse it here; check the clocks of both machines",
            input->name);
        return BACKUP_UNKNOWN;
    }
    ret_summary->revision = lease_position(l).revision;
    ret_summary->nodes = lease_counts(l).nodes;
    ret_summary->znodes = znode_counts(l).created;
    ret_summary->file_bytes = input->size;
    ret_summary->group_backup = backup_input_group_id(input);
    backup_describe_group(l, &ret_summary->group);
    return BACKUP_GOOD;
}

enum backup_verdict backup_check(const char *file, uint64_t now_ms,
                                 struct backup_summary *ret_summary,
                                 char ret_why[BACKUP_WHY_MAX])
{
    struct backup_input input;
    const enum store_rc rc = backup_input_open(&input, file, ret_why, BACKUP_WHY_MAX);
    enum backup_verdict verdict = verdict_of(rc);
    if (rc == STORE_OK) {
        struct lease_state *l = backup_new_state(/* unfinished= */ NULL);
        verdict = judge(&input, l, now_ms, ret_summary, ret_why);
        lease_free(l);
    } else if (rc == STORE_IO && (errno == ENOENT || errno == ENOTDIR)) {
        verdict = BACKUP_MISSING;
    } else if (rc == STORE_IO && errno == EACCES) {
        verdict = BACKUP_DENIED;
    }
    backup_input_close(&input);
    return verdict;
}

static void read_origin(const char *path, struct backup_origin *ret_origin)
{
    static const char query[] = "SELECT (SELECT value FROM backup WHERE name = 'cell_id'),"
                                " (SELECT value FROM backup WHERE name = 'slot'),"
                                " (SELECT value FROM backup WHERE name = 'position'),"
                                " (SELECT 1 FROM backup WHERE name = 'group_backup')";
    sqlite3 *db = NULL;
    sqlite3_stmt *stmt = NULL;
    if (backup_open_named(path, SQLITE_OPEN_READONLY, &db) == SQLITE_OK &&
        sqlite3_prepare_v2(db, query, -1, &stmt, NULL) == SQLITE_OK &&
        sqlite3_step(stmt) == SQLITE_ROW && sqlite3_column_text(stmt, 0) != NULL) {
        snprintf(ret_origin->cell_id, sizeof ret_origin->cell_id, "%s",
                 (const char *)sqlite3_column_text(stmt, 0));
        ret_origin->slot = (uint64_t)sqlite3_column_int64(stmt, 1);
        ret_origin->position = (uint64_t)sqlite3_column_int64(stmt, 2);
        ret_origin->of_group = sqlite3_column_int(stmt, 3) != 0;
    }
    sqlite3_finalize(stmt);
    sqlite3_close(db);
}

/* Is `path` one of the FILES of lockd(8), in a replica's folder?  Every build creates store.lock or
 * ballast there.  With `exact`, a name with a suffix doesn't count. */
static bool is_replicas_name(const char *path, bool exact)
{
    static const char *const names[] = {
        "store.db",      "store.db-wal",     "store.db-wal.new",  "store.db-journal",
        "store.db.new*", "store.db.before*", "store.db.rescued*", "store.lock",
        "ballast",       "last-backup",      "first-admin",       "tls-*.pem",
        "old-builds",    "peers-use-tls",    "lockd.sock",        "tls-*.cas",
        "ancestors",     "tls-*.readmitted"};
    const char *slash = strrchr(path, '/'), *name = slash != NULL ? slash + 1 : path;
    char lock[PATH_MAX], ballast[PATH_MAX];
    snprintf(lock, sizeof lock, "%.*sstore.lock", (int)(name - path), path);
    snprintf(ballast, sizeof ballast, "%.*sballast", (int)(name - path), path);
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const size_t size = strlen(names[i]);
        const bool has_suffix = names[i][size - 1] == '*' && strlen(name) >= size;
        if (fnmatch(names[i], name, /* flags= */ 0) == 0 && !(exact && has_suffix)) {
            return access(lock, F_OK) == 0 || access(ballast, F_OK) == 0;
        }
    }
    return false;
}

bool backup_folder_obstructs(const char *path)
{
    char name[PATH_MAX];
    snprintf(name, sizeof name, "%s", path);
    for (size_t size = strlen(name); size > 1 && name[size - 1] == '/'; size--) {
        name[size - 1] = '\0';
    }
    return access(name, F_OK) != 0 && is_replicas_name(name, /* exact= */ true);
}

enum backup_occupant backup_identify(const char *path, struct backup_origin *ret_origin)
{
    enum { APPLICATION_AT = 68 };
    char header[APPLICATION_AT + 4] = "";
    struct stat found, link;
    *ret_origin = (struct backup_origin){.slot = 0};
    if (is_replicas_name(path, /* exact= */ false)) {
        return OCCUPANT_STORE;
    }
    if (stat(path, &found) != 0 || lstat(path, &link) != 0 || !S_ISREG(found.st_mode)) {
        return OCCUPANT_NONE;
    }
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        (void)!fread(header, 1, sizeof header, file);
        fclose(file);
    }
    const bool is_sqlite = strncmp(header, "SQLite format 3", sizeof header) == 0;
    if ((is_sqlite && memcmp(header + APPLICATION_AT, "lock", 4) == 0) ||
        memcmp(header, "\x37\x7f\x06", 3) == 0) {
        return OCCUPANT_STORE;
    }
    if (S_ISLNK(link.st_mode) || found.st_size == 0) {
        return OCCUPANT_NONE;
    }
    if (!is_sqlite || memcmp(header + APPLICATION_AT, "lkbp", 4) != 0) {
        return OCCUPANT_OTHER;
    }
    read_origin(path, ret_origin);
    return OCCUPANT_BACKUP;
}
