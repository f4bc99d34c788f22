/* SPDX-License-Identifier: Apache-2.0
 *
 * grant_list.h -- the access list in which `lockctl acl grant` keeps one right on one directory.
 *
 *     # lockctl acl grant /teams/web
 *     list teams:read  # inherited
 *     list admins  # administrators
 *     ann
 *     list oncall
 *
 * The *inherited* list is the one that the directory had before.  Until all nodes that had it
 * are changed, its comment is "inherited, being replaced".  The lines without such a comment are
 * the *grantees*.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_ACL_GRANT_LIST_H
#define TOOLS_LOCKCTL_COMMANDS_ACL_GRANT_LIST_H

#include "tools/lockctl/client/acl_list.h"

#define ACL_DIRECTORY "/ls/local/acl"

struct grant_list {
    char name[ACL_NAME_MAX + 1];
    uint64_t generation; /* The generation of the list's file; 0 if there is no file. */
    /* The directory's path below /ls/CELL; NULL if the file isn't a grant's list. */
    char *path;
    char inherited[ACL_NAME_MAX + 1];
    char administrators[ACL_NAME_MAX + 1]; /* "": none. */
    bool replacing;
    char **lines; /* The grantees, and lines that an administrator has added. */
    size_t count;
    bool edited; /* The list differs from its file. */
};

/* Writes the name of the list for a path such as "/teams/web" and the right "read" or
 * "write". */
void grant_list_name(const char *path, const char *right, char ret_name[ACL_NAME_MAX + 1]);

/* Reads the list `name`.  A missing file is not an error.  Call grant_list_free() whatever the
 * outcome. */
enum exit_code grant_list_read(const struct lockctl *ctl, const char *name,
                               struct grant_list *ret_list);
void grant_list_free(struct grant_list *list);

/* Add or remove a grantee, which is a principal or "list NAME".  Both return whether the list
 * has changed. */
bool grant_list_add(struct grant_list *list, const char *grantee);
bool grant_list_remove(struct grant_list *list, const char *grantee);

/* Atomically writes the edited lists among up to two.  If another client has changed one since
 * it was read, sets `*ret_outdated` and returns EXIT_AGAIN without a message. */
enum exit_code grant_lists_write(struct lockctl *ctl, struct grant_list *lists, size_t count,
                                 bool *ret_outdated);

/* Returns how many lists the cell reads to check the list `name`, or 0 if there is no such
 * list. */
size_t acl_lists_behind(const struct lockctl *ctl, const char *name);

/* Whether the list, or one that it includes, gives rights to the grantee. */
bool acl_list_includes(const struct lockctl *ctl, const char *name, const char *grantee);

/* Refuses, with a message, a list that includes more lists than the cell would read. */
enum exit_code grant_list_check(const struct lockctl *ctl, const char *directory,
                                const struct grant_list *list);

#endif
