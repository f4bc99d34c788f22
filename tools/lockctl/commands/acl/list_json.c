/* SPDX-License-Identifier: Apache-2.0
 *
 * list_json.c -- prints an access list, with the lists that it includes, as JSON.
 */
#include "tools/lockctl/client/acl_list.h"
#include "tools/lockctl/output/json_members.h"

#include <string.h>

static bool array_has(const json_t *array, const char *text)
{
    size_t i = 0;
    while (i < json_array_size(array) &&
           strcmp(json_string_value(json_array_get(array, i)), text) != 0) {
        i++;
    }
    return i < json_array_size(array);
}

static void add_principals(json_t *principals, const struct acl_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        const char *text = list->entries[i].text;
        if (!list->entries[i].includes && !array_has(principals, text)) {
            json_array_append_new(principals, json_string(text));
        }
    }
}

/* Adds the array unless it is empty. */
static void set_names(json_t *object, const char *key, json_t *names)
{
    if (json_array_size(names) > 0) {
        json_object_set(object, key, names);
    }
    json_decref(names);
}

void print_json_acl_lists(const struct acl_lists *lists)
{
    json_t *object = json_object();
    set_text(object, "name", lists->list[0].name);
    if (lists->list[0].denied) {
        set_true(object, "denied");
        print_line(object);
        return;
    }
    json_t *principals = json_array();
    json_t *included = json_array();
    json_t *denied = json_array();
    for (size_t i = 0; i < lists->count; i++) {
        const struct acl_list *list = &lists->list[i];
        add_principals(principals, list);
        if (i > 0) {
            json_array_append_new(list->denied ? denied : included, json_string(list->name));
        }
    }
    json_object_set_new(object, "principals", principals);
    set_names(object, "lists", included);
    set_names(object, "denied_lists", denied);
    print_line(object);
}
