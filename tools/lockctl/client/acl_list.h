/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_list.h -- the entries of access lists, and the lists that they include.
 */
#ifndef TOOLS_LOCKCTL_CLIENT_ACL_LIST_H
#define TOOLS_LOCKCTL_CLIENT_ACL_LIST_H

#include "tools/lockctl/lockctl.h"

enum {
    ACL_LISTS_MAX = 32, /* As many lists as the cell reads to check a right. */
    ACL_NAME_MAX = 64,
};

/* A principal or, with `includes`, the name of another list. */
struct acl_entry {
    const char *text;
    bool includes;
    size_t line;
};

struct acl_list {
    char *path;       /* The full name of its file. */
    const char *name; /* The end of `path`. */
    char *content;    /* The entries point into it. */
    struct acl_entry *entries;
    size_t count;
    bool denied; /* The client may not read it, so there are no entries. */
};

/* The first list, and those that it includes, in the order in which the cell reads them. */
struct acl_lists {
    struct acl_list list[ACL_LISTS_MAX];
    size_t count;
};

/* Reads the list `acl` in `directory`, the full name of acl/.  With `follow`, also reads the
 * lists that it includes.  Warns of lines that give no right.  Free the lists with
 * acl_lists_free(), whatever the outcome.  After LOCKD_E_DENIED there is one, without entries.
 */
enum lockd_rc acl_lists_read(const struct lockctl *ctl, const char *directory, const char *acl,
                             bool follow, struct acl_lists *ret_lists,
                             struct lockd_answer **ret_answer);
void acl_lists_free(struct acl_lists *lists);

/* Has the text only characters of a principal, and not too many? */
bool acl_can_be_principal(const char *line);

/* Warns if a file that is about to be written is an access list with lines that give no right.
 */
void acl_warn_of_content(const struct lockctl *ctl, const char *name, const char *content,
                         size_t size);

#endif
