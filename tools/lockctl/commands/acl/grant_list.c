/* SPDX-License-Identifier: Apache-2.0
 *
 * grant_list.c -- see grant_list.h.
 */
#include "tools/lockctl/commands/acl/grant_list.h"

#include "paxos/base/hash.h"
#include "tools/lockctl/client/once.h"
#include "tools/lockctl/commands/tree/batch.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define HEADING "# lockctl acl grant "
#define INHERITED "  # inherited"
#define REPLACING "  # inherited, being replaced"
#define ADMINISTRATORS "  # administrators"

enum { LISTS_MAX = 2, PLAIN_MAX = ACL_NAME_MAX - (sizeof ":write" - 1), HASHED_PREFIX = 32 };

/* ----------------------------------------------------------------------- names */

/* Slashes become dots.  If that could be ambiguous or too long, a hash of the path is added. */
void grant_list_name(const char *path, const char *right, char ret_name[ACL_NAME_MAX + 1])
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-/";
    const char *text = path + 1;
    const size_t size = strlen(text);
    const bool hashed = strspn(text, plain) < size || size > PLAIN_MAX || text[0] == '-';
    size_t at = 0;
    for (; at < size && (!hashed || at < HASHED_PREFIX); at++) {
        const bool fits = strchr(plain, text[at]) != NULL && (at > 0 || text[at] != '-');
        ret_name[at] = (char)(text[at] == '/' ? '.' : fits ? text[at] : '_');
    }
    if (hashed) {
        snprintf(ret_name + at, ACL_NAME_MAX + 1 - at, "+%016" PRIx64 ":%s", hash64(text, size),
                 right);
    } else {
        snprintf(ret_name + at, ACL_NAME_MAX + 1 - at, "%s:%s", size == 0 ? "+root" : "", right);
    }
}

/* ----------------------------------------------------------------------- lines */

static void append_line(struct grant_list *list, const char *line)
{
    list->lines = batch_require(reallocarray(list->lines, list->count + 1, sizeof(char *)));
    list->lines[list->count++] = batch_require(strdup(line));
}

/* Whether the line has this entry, perhaps with blanks and a comment. */
static bool has_entry(const char *line, const char *entry)
{
    line += strspn(line, " \t");
    const size_t size = strlen(entry);
    if (strncmp(line, entry, size) != 0) {
        return false;
    }
    const char next = line[size + strspn(line + size, " \t\r")];
    return next == 0 || next == '#';
}

bool grant_list_add(struct grant_list *list, const char *grantee)
{
    for (size_t i = 0; i < list->count; i++) {
        if (has_entry(list->lines[i], grantee)) {
            return false;
        }
    }
    append_line(list, grantee);
    list->edited = true;
    return true;
}

bool grant_list_remove(struct grant_list *list, const char *grantee)
{
    size_t kept = 0;
    for (size_t i = 0; i < list->count; i++) {
        if (has_entry(list->lines[i], grantee)) {
            free(list->lines[i]);
        } else {
            list->lines[kept++] = list->lines[i];
        }
    }
    const bool removed = kept < list->count;
    list->count = kept;
    list->edited |= removed;
    return removed;
}

/* If the line is "list NAME" followed by `comment`, copies the NAME and returns true. */
static bool take_commented(const char *line, const char *comment, char ret_name[ACL_NAME_MAX + 1])
{
    const size_t before = strlen("list ");
    const char *end = strstr(line, "  #");
    if (strncmp(line, "list ", before) != 0 || end == NULL || strcmp(end, comment) != 0 ||
        end <= line + before || end - line > (ptrdiff_t)before + ACL_NAME_MAX) {
        return false;
    }
    snprintf(ret_name, ACL_NAME_MAX + 1, "%.*s", (int)(end - line - (ptrdiff_t)before),
             line + before);
    return true;
}

static void parse(struct grant_list *list, const char *content, size_t size)
{
    if (strlen(content) != size || strncmp(content, HEADING "/", sizeof HEADING) != 0) {
        return;
    }
    char *text = batch_require(strdup(content));
    char *rest = text;
    list->path = batch_require(strdup(strsep(&rest, "\n") + strlen(HEADING)));
    while (rest != NULL) {
        const char *line = strsep(&rest, "\n");
        if (take_commented(line, REPLACING, list->inherited)) {
            list->replacing = true;
        } else if (!take_commented(line, INHERITED, list->inherited) &&
                   !take_commented(line, ADMINISTRATORS, list->administrators) && line[0] != 0) {
            append_line(list, line);
        }
    }
    free(text);
}

/* Returns the content of the list's file, which the caller frees. */
static char *print(const struct grant_list *list, size_t *ret_size)
{
    char *content = NULL;
    FILE *file = batch_require(open_memstream(&content, ret_size));
    fprintf(file, HEADING "%s\n", list->path);
    if (list->inherited[0] != 0) {
        fprintf(file, "list %s%s\n", list->inherited, list->replacing ? REPLACING : INHERITED);
    }
    if (list->administrators[0] != 0 && strcmp(list->administrators, list->inherited) != 0) {
        fprintf(file, "list %s" ADMINISTRATORS "\n", list->administrators);
    }
    for (size_t i = 0; i < list->count; i++) {
        fprintf(file, "%s\n", list->lines[i]);
    }
    const bool failed = ferror(file) != 0;
    return batch_require(fclose(file) != 0 || failed ? NULL : content);
}

/* ----------------------------------------------------------------------- files */

enum exit_code grant_list_read(const struct lockctl *ctl, const char *name,
                               struct grant_list *ret_list)
{
    *ret_list = (struct grant_list){.generation = 0};
    snprintf(ret_list->name, sizeof ret_list->name, "%s", name);
    char *file = batch_join(ACL_DIRECTORY, name);
    struct lockd_answer *answer = NULL;
    enum exit_code code = EXIT_DONE;
    const enum lockd_rc rc =
        lockd_get(ctl->client, file, /* options= */ NULL, (int)ctl->timeout_ms, &answer);
    if (rc == LOCKD_OK) {
        ret_list->generation = answer->stat.generation;
        parse(ret_list, answer->content_size > 0 ? answer->content : "", answer->content_size);
    } else if (rc != LOCKD_E_NO_NODE) {
        code = report_failure(ctl, file, rc, answer, /* creates= */ false);
    }
    lockd_answer_free(answer);
    free(file);
    return code;
}

void grant_list_free(struct grant_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        free(list->lines[i]);
    }
    free(list->lines);
    free(list->path);
    *list = (struct grant_list){.generation = 0};
}

/* Even a single list is written by a transaction.  A cell whose level is too low for lists that
 * include others refuses transactions, and so no node gets a list that would lock principals
 * out. */
enum exit_code grant_lists_write(struct lockctl *ctl, struct grant_list *lists, size_t count,
                                 bool *ret_outdated)
{
    assert(count <= LISTS_MAX);
    struct lockd_op puts[LISTS_MAX];
    struct lockd_txn txn = {.size = sizeof txn, .then = puts};
    for (size_t i = 0; i < count; i++) {
        if (lists[i].edited) {
            struct lockd_op *put = &puts[txn.then_count++];
            *put = (struct lockd_op){.size = sizeof *put,
                                     .type = LOCKD_PUT,
                                     .name = batch_join(ACL_DIRECTORY, lists[i].name),
                                     .generation_given = true,
                                     .if_generation = lists[i].generation};
            put->content = print(&lists[i], &put->content_size);
        }
    }
    struct lockd_answer *answer = NULL;
    enum lockd_rc rc = txn.then_count > 0 ? once_commit(ctl, &txn, &answer) : LOCKD_OK;
    if (rc == LOCKD_E_OVERLOADED && ctl->session == NULL) {
        /* A cell that is too full for another session still accepts a revocation. */
        rc = lockd_commit(ctl->client, /* session= */ NULL, &txn, (int)ctl->timeout_ms, &answer);
    }
    *ret_outdated = rc == LOCKD_E_CONFLICT || rc == LOCKD_E_EXISTS;
    const enum exit_code code = rc == LOCKD_OK  ? EXIT_DONE
                                : *ret_outdated ? EXIT_AGAIN
                                                : report_refused(ctl, &txn, rc, answer);
    lockd_answer_free(answer);
    for (size_t i = 0; i < txn.then_count; i++) {
        free((char *)puts[i].name);
        free((void *)puts[i].content);
    }
    return code;
}

/* -------------------------------------------------------------- included lists */

/* Returns how many lists the cell reads to check the list `name`, or 0 if that list can't be
 * read.  Sets `*ret_includes` if they give rights to `wanted`, which is a principal or "list
 * NAME". */
static size_t count_lists(const struct lockctl *ctl, const char *name, const char *wanted,
                          bool *ret_includes)
{
    struct acl_lists lists;
    struct lockd_answer *answer = NULL;
    (void)acl_lists_read(ctl, ACL_DIRECTORY, name, /* follow= */ true, &lists, &answer);
    const size_t count = lists.count;
    for (size_t i = 0; wanted != NULL && i < count; i++) {
        const bool wants_list = strncmp(wanted, "list ", strlen("list ")) == 0;
        const struct acl_list *list = &lists.list[i];
        *ret_includes |= wants_list && strcmp(list->name, wanted + strlen("list ")) == 0;
        for (size_t j = 0; j < list->count; j++) {
            const struct acl_entry *entry = &list->entries[j];
            *ret_includes |= !entry->includes &&
                             (strcmp(entry->text, "*") == 0 || strcmp(entry->text, wanted) == 0);
        }
    }
    lockd_answer_free(answer);
    acl_lists_free(&lists);
    return count;
}

size_t acl_lists_behind(const struct lockctl *ctl, const char *name)
{
    return count_lists(ctl, name, /* wanted= */ NULL, /* ret_includes= */ NULL);
}

bool acl_list_includes(const struct lockctl *ctl, const char *name, const char *grantee)
{
    bool found = false;
    (void)count_lists(ctl, name, grantee, &found);
    return found;
}

enum exit_code grant_list_check(const struct lockctl *ctl, const char *directory,
                                const struct grant_list *list)
{
    size_t count = 1 + acl_lists_behind(ctl, list->inherited);
    if (strcmp(list->administrators, list->inherited) != 0) {
        count += acl_lists_behind(ctl, list->administrators);
    }
    for (size_t i = 0; i < list->count; i++) {
        if (strncmp(list->lines[i], "list ", strlen("list ")) == 0) {
            count += acl_lists_behind(ctl, list->lines[i] + strlen("list "));
        }
    }
    if (count <= ACL_LISTS_MAX) {
        return EXIT_DONE;
    }
    print_error(ctl, directory,
                "its list %s would include too many others: the cell reads at most %d; grant to "
                "principals rather than to lists, or nest fewer grants",
                list->name, ACL_LISTS_MAX);
    return EXIT_CONFLICT;
}
