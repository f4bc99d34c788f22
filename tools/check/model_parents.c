/* SPDX-License-Identifier: Apache-2.0
 *
 * model_parents.c -- directories that a command creates above its node.
 *
 * Those of an ephemeral lock are *implicit*: they are ephemeral until a command makes a lasting
 * use of them.
 */
#include "tools/check/model.h"

enum lease_rc model_check_way(const struct model_step *step, struct bytes path)
{
    const enum lease_rc rc = model_check_parents(step->m, path);
    const bool creates = step->command != NULL && step->command->parents;
    return rc == LEASE_NO_PARENT && creates ? LEASE_OK : rc;
}

static bool ends_missing_parent(const struct model *m, struct bytes path, size_t at)
{
    return path.data[at] == '/' && model_find(m, bytes_of(path.data, at)) == NULL;
}

uint32_t model_missing_parents(const struct model *m, struct bytes path)
{
    uint32_t count = 0;
    for (size_t i = 0; i < path.size; i++) {
        count += ends_missing_parent(m, path, i);
    }
    return count;
}

void model_make_parents(struct model_step *step, struct bytes path, bool implicit)
{
    for (size_t i = 0; i < path.size; i++) {
        if (ends_missing_parent(step->m, path, i)) {
            model_make_node(step, bytes_of(path.data, i), LEASE_DIRECTORY, bytes_of(NULL, 0),
                            implicit)
                ->implicit = implicit;
        }
    }
}

void model_make_permanent(struct model *m, struct model_node *node)
{
    for (; node->implicit; node = model_find(m, model_parent_path(node->path))) {
        node->implicit = node->ephemeral = false;
        model_close_node(m, node->instance);
        m->made_permanent++;
    }
}
