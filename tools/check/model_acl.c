/* SPDX-License-Identifier: Apache-2.0
 *
 * model_acl.c -- access rights.  Every check parses the ACL's file again.
 */
#include "tools/check/model.h"

#include <string.h>
#include <strings.h>

/* ------------------------------------------------------------------- lists */

static struct bytes text(const char *text)
{
    return bytes_of(text, strlen(text));
}

static struct bytes trim(struct bytes line)
{
    static const char blanks[] = " \t\r";
    while (line.size > 0 && memchr(blanks, line.data[0], sizeof blanks - 1) != NULL) {
        line = bytes_of(line.data + 1, line.size - 1);
    }
    while (line.size > 0 &&
           memchr(blanks, line.data[line.size - 1], sizeof blanks - 1) != NULL) {
        line.size--;
    }
    return line;
}

/* The next line of an ACL, without its comment; false: there are no more.  Moves `from` behind
 * the line. */
static bool next_line(struct bytes content, size_t *from, struct bytes *ret_line)
{
    const size_t first = *from;
    size_t end = first;
    size_t used = 0; /* Bytes before the comment. */
    if (first >= content.size) {
        return false;
    }
    while (end < content.size && content.data[end] != '\n') {
        end++;
    }
    while (first + used < end && content.data[first + used] != '#') {
        used++;
    }
    *ret_line = trim(bytes_of(content.data + first, used));
    *from = end + 1;
    return true;
}

static bool is_listed(struct bytes content, struct bytes principal)
{
    struct bytes line;
    for (size_t from = 0; next_line(content, &from, &line);) {
        if (line.size > 0 && (bytes_equal(line, text("*")) || bytes_equal(line, principal))) {
            return true;
        }
    }
    return false;
}

/* Whether the line is `list NAME`. */
static bool names_list(struct bytes line, struct bytes *ret_name)
{
    if (line.size < 6 || strncasecmp((const char *)line.data, "list", 4) != 0) {
        return false;
    }
    const struct bytes name = trim(bytes_of(line.data + 4, line.size - 4));
    *ret_name = name;
    return name.size < line.size - 4; /* There was a blank before the name. */
}

/* Returns the path acl/NAME.  If NAME is too long, it returns "acl/", a path that no node has.
 */
static struct bytes path_of(struct bytes acl, uint8_t path[LEASE_PATH_MAX])
{
    struct writer w = writer_over(path, LEASE_PATH_MAX);
    write_raw(&w, "acl/", 4);
    write_raw(&w, acl.data, acl.size);
    return bytes_of(path, w.size);
}

static const struct model_node *file_of(const struct model *m, struct bytes acl)
{
    uint8_t path[LEASE_PATH_MAX];
    const struct model_node *node = model_find(m, path_of(acl, path));
    return node != NULL && node->kind == LEASE_FILE ? node : NULL;
}

/* Names of ACLs, each once. */
struct names {
    struct bytes name[LEASE_ACL_LISTS_MAX];
    uint32_t count;
};

static void add_name(struct names *names, struct bytes name)
{
    for (uint32_t i = 0; i < names->count; i++) {
        if (bytes_equal(names->name[i], name)) {
            return;
        }
    }
    if (names->count < LEASE_ACL_LISTS_MAX) {
        names->name[names->count++] = name;
    }
}

/* The content, without a byte-order mark if the command's version ignores it. */
static struct bytes content_of(const struct model *m, const struct model_node *file)
{
    const bool marked = m->version >= LEASE_VERSION_PRINCIPALS && file->content.size >= 3 &&
                        memcmp(file->content.data, "\xef\xbb\xbf", 3) == 0;
    return marked ? bytes_of(file->content.data + 3, file->content.size - 3) : file->content;
}

static bool is_acl_name(struct bytes name)
{
    return name.size <= LEASE_ACL_NAME_MAX && memchr(name.data, '/', name.size) == NULL;
}

/* The existing ACLs that a check of `acl` reads. */
static void find_lists(const struct model *m, struct bytes acl, struct names *ret_names)
{
    *ret_names = (struct names){.count = 0};
    if (file_of(m, acl) != NULL) {
        add_name(ret_names, acl);
    }
    for (uint32_t i = 0; i < ret_names->count && m->version >= LEASE_VERSION_PRINCIPALS; i++) {
        const struct bytes content = content_of(m, file_of(m, ret_names->name[i]));
        struct bytes line, name;
        for (size_t from = 0; next_line(content, &from, &line);) {
            if (names_list(line, &name) && is_acl_name(name) && file_of(m, name) != NULL) {
                add_name(ret_names, name);
            }
        }
    }
}

bool model_acl_lists(const struct model *m, struct bytes acl, struct bytes principal)
{
    bool listed = acl.size == 0 || bytes_equal(principal, text(LEASE_ROOT));
    struct names names;
    find_lists(m, acl, &names);
    for (uint32_t i = 0; i < names.count && !listed; i++) {
        listed = is_listed(content_of(m, file_of(m, names.name[i])), principal);
    }
    return listed;
}

/* Whether the file of this ACL has not been written, created or deleted since the revision. */
static bool file_unchanged_since(const struct model *m, struct bytes acl, uint64_t revision)
{
    uint8_t room[LEASE_PATH_MAX];
    const struct bytes path = path_of(acl, room);
    const struct model_node *node = model_find(m, path);
    if (node != NULL) {
        return node->revision <= revision;
    }
    for (uint32_t i = m->events_count; i > 0 && m->events[i - 1].event.revision > revision;
         i--) {
        if (bytes_equal(m->events[i - 1].event.path, path)) {
            return false;
        }
    }
    return true;
}

/* Lists that are missing now may have existed, so each name in an ACL counts. */
bool model_acl_unchanged_since(const struct model *m, struct bytes acl, uint64_t revision)
{
    struct names names;
    bool unchanged = file_unchanged_since(m, acl, revision);
    find_lists(m, acl, &names);
    for (uint32_t i = 0; i < names.count && unchanged; i++) {
        const struct bytes content = content_of(m, file_of(m, names.name[i]));
        struct bytes line, name;
        for (size_t from = 0; next_line(content, &from, &line) && unchanged;) {
            unchanged = !names_list(line, &name) || !is_acl_name(name) ||
                        file_unchanged_since(m, name, revision);
        }
    }
    return unchanged;
}

/* ------------------------------------------------------------------- checks */

bool model_may(const struct model *m, struct bytes path, struct bytes principal,
               enum lease_right right)
{
    const struct model_node *node = model_find(m, path);
    while (node == NULL) { /* The nearest existing directory above it decides. */
        path = model_parent_path(path);
        node = model_find(m, path);
        node = node != NULL && node->kind == LEASE_DIRECTORY ? node : NULL;
    }
    return model_acl_lists(m, node->acl[right], principal);
}

static bool has_right(const struct model *m, const struct lease_command *c)
{
    const struct model_node *node = model_find(m, c->path);
    switch (c->type) {
    case LEASE_CMD_CREATE: /* A numbered node has no name yet, so its directory decides. */
        return model_may(m, c->sequential ? model_parent_path(c->path) : c->path, c->principal,
                         LEASE_WRITE);
    case LEASE_CMD_PUT:
    case LEASE_CMD_DELETE:
    case LEASE_CMD_ACQUIRE:
        return model_may(m, c->path, c->principal, LEASE_WRITE);
    case LEASE_CMD_GET:
        return model_may(m, c->path, c->principal, LEASE_READ);
    case LEASE_CMD_OPEN:
        return model_may(m, c->path, c->principal,
                         c->replace || (node == NULL ? c->kind != 0 : node->ephemeral)
                             ? LEASE_WRITE
                             : LEASE_READ);
    case LEASE_CMD_SET_ACL:
        return model_may(m, c->path, c->principal, LEASE_CHANGE);
    case LEASE_CMD_SESSION_OPEN:
    case LEASE_CMD_SESSION_CLOSE:
    case LEASE_CMD_SESSION_EXPIRE:
    case LEASE_CMD_SESSION_END:
    case LEASE_CMD_ZNODE:
    case LEASE_CMD_RELEASE:
    case LEASE_CMD_CANCEL:
    case LEASE_CMD_TIMEOUT:
    case LEASE_CMD_CLOSE:
    case LEASE_CMD_DELAY_OVER:
    case LEASE_CMD_CONFIGURE:
    case LEASE_CMD_STRETCH:
    case LEASE_CMD_TXN: /* model_txn() checks the parts. */
    case LEASE_CMD_SET_QUOTA:
    case LEASE_CMD_NODE_OLD:
    case LEASE_CMD_CLOCK:
    case LEASE_CMD_CLEANUP:
    case LEASE_CMD_GROUP:
    case LEASE_CMD_BIND:
    case LEASE_CMD_TWOPHASE_START:
    case LEASE_CMD_RESERVE:
    case LEASE_CMD_TWOPHASE_STEP:
        break;
    }
    return true;
}

/* A token in a guard shows whether a lock is held, so it needs the right to read that lock, except
 * in a PUT of the lock's own node. */
bool model_may_command(const struct model *m, const struct lease_command *c)
{
    if (!has_right(m, c)) {
        return false;
    }
    if (c->guard.path.data == NULL || c->guard.token == 0) {
        return true;
    }
    if (c->type == LEASE_CMD_PUT && m->version >= LEASE_VERSION_EPHEMERAL &&
        bytes_equal(c->guard.path, c->path)) {
        return true;
    }
    return model_may(m, c->guard.path, c->principal, LEASE_READ);
}

/* ------------------------------------------------------------------ changes */

/* Whether this is the name of an existing ACL, or the empty name, which allows everyone. */
static bool is_acl(const struct model *m, struct bytes name)
{
    return name.size == 0 || (is_acl_name(name) && file_of(m, name) != NULL);
}

static enum lease_rc check_names(const struct model *m, const struct lease_command *c,
                                 const struct model_node *node)
{
    if (node == NULL) {
        return model_explain_missing(m, c->path);
    }
    if (model_is_other(node, c->if_instance)) {
        return LEASE_STALE_INSTANCE;
    }
    if (c->if_generation != LEASE_ANY && c->if_generation != node->acl_generation) {
        return LEASE_CONFLICT;
    }
    for (int right = 0; right < LEASE_RIGHTS; right++) {
        if (!is_acl(m, c->acl[right])) {
            return LEASE_NO_ACL;
        }
    }
    return LEASE_OK;
}

enum lease_rc model_set_acl(struct model_step *step, struct lease_stat *ret_stat)
{
    const struct lease_command *c = step->command;
    struct model_node *node = model_find(step->m, c->path);
    const enum lease_rc rc = check_names(step->m, c, node);
    bool changes = false;
    for (int right = 0; rc == LEASE_OK && right < LEASE_RIGHTS; right++) {
        const bool given = c->acl[right].data != NULL;
        changes |= given && !bytes_equal(c->acl[right], node->acl[right]);
        node->acl[right] = given ? c->acl[right] : node->acl[right];
    }
    if (rc == LEASE_OK) {
        model_make_permanent(step->m, node);
    }
    if (changes) {
        node->acl_generation++;
        node->revision = step->revision;
        node->modified_wall_ms = step->wall_ms;
        model_add_event(step, node, &(struct lease_event){.change = LEASE_ACL_CHANGED});
    }
    if (rc == LEASE_OK || rc == LEASE_CONFLICT) {
        *ret_stat = model_stat(step->m, node);
    }
    return rc;
}
