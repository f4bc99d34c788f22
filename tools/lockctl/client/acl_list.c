/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_list.c -- reads access lists as the cell does.
 *
 * Each line has at most one entry.  Blanks around it are ignored, # begins a comment, and
 * "list NAME" includes another list.  The cell accepts any other line, too, but it can't be a
 * principal, because these have no blanks.
 */
#include "tools/lockctl/client/acl_list.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static const char blanks[] = " \t\r";

enum { PRINCIPAL_MAX = 64, NUL_MARK = 1 };

/* --------------------------------------------------------------------- lines */

/* Cuts the next line off `rest`, which becomes NULL at the end.  Returns it without its comment
 * and without blanks around it. */
static char *next_line(char **rest)
{
    char *line = strsep(rest, "\n");
    line[strcspn(line, "#")] = 0;
    line += strspn(line, blanks);
    size_t size = strlen(line);
    while (size > 0 && strchr(blanks, line[size - 1]) != NULL) {
        size--;
    }
    line[size] = 0;
    return line;
}

/* The NAME of a line "list NAME"; NULL: it is another line. */
static const char *included_list(const char *line)
{
    static const char keyword[] = "list";
    const size_t size = sizeof keyword - 1;
    if (strncasecmp(line, keyword, size) != 0 || strspn(line + size, blanks) == 0) {
        return NULL;
    }
    return line + size + strspn(line + size, blanks);
}

bool acl_can_be_principal(const char *line)
{
    size_t size = 0;
    while (line[size] > ' ' && line[size] <= '~') {
        size++;
    }
    return size <= PRINCIPAL_MAX && line[size] == '\0';
}

/* Some editors save a byte-order mark at the beginning of a file. */
static char *skip_mark(char *content)
{
    static const char mark[] = "\xef\xbb\xbf";
    return strncmp(content, mark, sizeof mark - 1) == 0 ? content + sizeof mark - 1 : content;
}

static size_t count_lines(const char *text)
{
    size_t count = 1;
    for (; (text = strchr(text, '\n')) != NULL; text++) {
        count++;
    }
    return count;
}

/* The cell reads the lines after a NUL, too.  So NUL_MARK takes its place.  malloc'ed. */
static char *copy_as_text(const char *content, size_t size)
{
    char *text = calloc(size + 1, 1);
    for (size_t i = 0; i < size && text != NULL; i++) {
        text[i] = (char)(content[i] != 0 ? content[i] : NUL_MARK);
    }
    return text;
}

/* Sets the entries from the file's content, and warns of those that give no right.  The
 * warnings don't quote the file, which may have any bytes.  False: out of memory. */
static bool parse(const struct lockctl *ctl, struct acl_list *list, const char *content,
                  size_t size)
{
    list->content = copy_as_text(content, size);
    list->entries = list->content != NULL
                        ? calloc(count_lines(list->content), sizeof *list->entries)
                        : NULL;
    if (list->entries == NULL) {
        return false;
    }
    const bool is_text = size == 0 || memchr(content, 0, size) == NULL;
    if (!is_text) {
        print_error(ctl, list->path, "the file has NUL bytes, as in UTF-16: save it as UTF-8");
    }
    char *rest = skip_mark(list->content);
    for (size_t line = 1; rest != NULL; line++) {
        const char *text = next_line(&rest);
        const char *included = included_list(text);
        if (is_text && included == NULL && !acl_can_be_principal(text)) {
            print_error(ctl, list->path,
                        "line %zu grants nothing: it is neither \"list NAME\" nor a principal, "
                        "which can't contain spaces",
                        line);
        }
        if (text[0] != 0 && (is_text || strchr(text, NUL_MARK) == NULL)) {
            list->entries[list->count++] = (struct acl_entry){
                .text = included != NULL ? included : text,
                .includes = included != NULL,
                .line = line,
            };
        }
    }
    return true;
}

/* --------------------------------------------------------------------- lists */

static void list_free(struct acl_list *list)
{
    free(list->path);
    free(list->content);
    free(list->entries);
}

void acl_lists_free(struct acl_lists *lists)
{
    for (size_t i = 0; i < lists->count; i++) {
        list_free(&lists->list[i]);
    }
    lists->count = 0;
}

/* Reads a list and appends it; also one that the client may not read, with LOCKD_E_DENIED. */
static enum lockd_rc add_list(const struct lockctl *ctl, const char *directory, const char *acl,
                              struct acl_lists *lists, struct lockd_answer **ret_answer)
{
    struct acl_list list = {.count = 0};
    *ret_answer = NULL;
    if (asprintf(&list.path, "%s/%s", directory, acl) < 0) {
        return LOCKD_E_NO_MEMORY;
    }
    list.name = list.path + strlen(directory) + 1;
    enum lockd_rc rc = lockd_get(ctl->client, list.path, /* options= */ NULL,
                                 (int)ctl->timeout_ms, ret_answer);
    list.denied = rc == LOCKD_E_DENIED;
    if (rc == LOCKD_OK &&
        !parse(ctl, &list, (*ret_answer)->content, (*ret_answer)->content_size)) {
        rc = LOCKD_E_NO_MEMORY;
    }
    if (rc == LOCKD_OK || list.denied) {
        lists->list[lists->count++] = list;
    } else {
        list_free(&list);
    }
    return rc;
}

static bool has_list(const struct acl_lists *lists, const char *acl)
{
    size_t i = 0;
    while (i < lists->count && strcmp(lists->list[i].name, acl) != 0) {
        i++;
    }
    return i < lists->count;
}

/* Adds the list that an entry includes. */
static enum lockd_rc include(const struct lockctl *ctl, const char *directory,
                             const struct acl_list *from, const struct acl_entry *entry,
                             struct acl_lists *lists)
{
    if (has_list(lists, entry->text)) {
        return LOCKD_OK;
    }
    if (lists->count == ACL_LISTS_MAX) {
        print_error(ctl, from->path, "line %zu grants nothing: only the first %d lists count",
                    entry->line, ACL_LISTS_MAX);
        return LOCKD_OK;
    }
    struct lockd_answer *answer = NULL;
    const bool valid = strchr(entry->text, '/') == NULL && strlen(entry->text) <= ACL_NAME_MAX;
    const enum lockd_rc rc =
        valid ? add_list(ctl, directory, entry->text, lists, &answer) : LOCKD_E_BAD_NAME;
    lockd_answer_free(answer);
    if (rc == LOCKD_E_NO_NODE || rc == LOCKD_E_WRONG_KIND || rc == LOCKD_E_BAD_NAME) {
        print_error(ctl, from->path, "line %zu grants nothing: there is no such list",
                    entry->line);
        return LOCKD_OK;
    }
    return rc == LOCKD_E_DENIED ? LOCKD_OK : rc;
}

enum lockd_rc acl_lists_read(const struct lockctl *ctl, const char *directory, const char *acl,
                             bool follow, struct acl_lists *ret_lists,
                             struct lockd_answer **ret_answer)
{
    ret_lists->count = 0;
    enum lockd_rc rc = add_list(ctl, directory, acl, ret_lists, ret_answer);
    for (size_t i = 0; i < ret_lists->count && follow; i++) {
        const struct acl_list *list = &ret_lists->list[i];
        for (size_t j = 0; j < list->count && rc == LOCKD_OK; j++) {
            if (list->entries[j].includes) {
                rc = include(ctl, directory, list, &list->entries[j], ret_lists);
            }
        }
    }
    return rc;
}

void acl_warn_of_content(const struct lockctl *ctl, const char *name, const char *content,
                         size_t size)
{
    static const char directory[] = "/acl/";
    const char *path = strchr(name + strlen("/ls/"), '/');
    if (path == NULL || strncmp(path, directory, sizeof directory - 1) != 0 ||
        strchr(path + sizeof directory - 1, '/') != NULL) {
        return;
    }
    struct acl_list list = {.path = strdup(name)};
    if (list.path != NULL) {
        parse(ctl, &list, content, size); /* Without memory there is no warning. */
    }
    list_free(&list);
}
