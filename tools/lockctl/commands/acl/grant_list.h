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
    uint64_t generation; /* Of its file; 0: there is none. */
    char *path;          /* Of the directory, below /ls/CELL; NULL: the file is no such list. */
    char inherited[ACL_NAME_MAX + 1];
    char administrators[ACL_NAME_MAX + 1]; /* "": none. */
    bool replacing;
    char **lines; /* The grantees, and what an administrator has added by hand. */
    size_t count;
    bool edited; /* It differs from its file. */
};

/* The name of the list for a path such as "/teams/web", and the right "read" or "write". */
void grant_list_name(const char *path, const char *right, char ret_name[ACL_NAME_MAX + 1]);

/* A missing file is no error.  Call grant_list_free() whatever the outcome. */
enum exit_code grant_list_read(const struct lockctl *ctl, const char *name,
                               struct grant_list *ret_list);
void grant_list_free(struct grant_list *list);

/* `grantee` is a principal, or "list NAME".  False: nothing had to change. */
bool grant_list_add(struct grant_list *list, const char *grantee);
bool grant_list_remove(struct grant_list *list, const char *grantee);

/* Writes those of up to two lists that were edited, atomically.  EXIT_AGAIN with
 * `*ret_outdated`, and without a message: another client has changed one since it was read. */
enum exit_code grant_lists_write(struct lockctl *ctl, struct grant_list *lists, size_t count,
                                 bool *ret_outdated);

/* How many lists a check of this one reads; 0: there is no such list. */
size_t acl_lists_behind(const struct lockctl *ctl, const char *name);

/* Does the list, or one that it includes, give rights to the grantee? */
bool acl_list_includes(const struct lockctl *ctl, const char *name, const char *grantee);

/* Refuses, with a message, a list of which the cell would ignore some included ones. */
enum exit_code grant_list_check(const struct lockctl *ctl, const char *directory,
                                const struct grant_list *list);

#endif
