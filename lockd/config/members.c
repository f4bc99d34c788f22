/* SPDX-License-Identifier: Apache-2.0
 *
 * members.c -- reads an object of the file by a table of its members.
 */
#include "lockd/config/internal.h"

#include <stdio.h>
#include <string.h>

/* Lists the names as in `"file", "reads" and "max_mib"`. */
static void list_names(const struct member *members, size_t count, char *text, size_t size)
{
    size_t used = 0;
    for (size_t i = 0; i < count && used < size; i++) {
        const char *between = i == 0 ? "" : i + 1 == count ? " and " : ", ";
        used += (size_t)snprintf(text + used, size - used, "%s\"%s\"", between, members[i].name);
    }
}

static bool read_member(const struct source *source, const char *parent,
                        const struct member *members, size_t count, const char *name,
                        const json_t *value, void *into)
{
    char names[CONFIG_ERROR_MAX] = "";
    for (size_t i = 0; i < count; i++) {
        if (strcmp(members[i].name, name) == 0) {
            return members[i].read(value, into) ||
                   config_refuse(source, parent, name, "\"%s\" in \"%s\" must be %s", name,
                                 parent, members[i].expected);
        }
    }
    list_names(members, count, names, sizeof names);
    return config_refuse(source, parent, name,
                         "\"%s\" in \"%s\" is not a known field; the fields are %s",
                         name, parent, names);
}

bool config_read_members(const struct source *source, const char *parent, const json_t *object,
                         const struct member *members, size_t count, void *into)
{
    const char *name = NULL;
    json_t *value = NULL;
    if (!json_is_object(object)) {
        return config_refuse(source, NULL, parent, "\"%s\" must be %s", parent,
                             config_field(parent)->expected);
    }
    json_object_foreach((json_t *)object, name, value)
    {
        if (!read_member(source, parent, members, count, name, value, into)) {
            return false;
        }
    }
    return true;
}
