/* SPDX-License-Identifier: Apache-2.0
 *
 * goal.c -- validates the names, endpoints and weight in the mover's goal (the task that an
 * operator has given to `lockctl group`), before any request is sent to a cell.
 */
#include "lockd/mover/internal.h"

static bool has_any(struct bytes text, const char *bytes, size_t count)
{
    for (size_t i = 0; i < text.size; i++) {
        if (memchr(bytes, text.data[i], count) != NULL) {
            return true;
        }
    }
    return false;
}

static bool check_name(struct mover *m, const char *kind, struct bytes name)
{
    if (group_is_word(name, "local")) {
        return REFUSE(m, "a %s can't be named \"local\" here, since /ls/local is the whole group",
                      kind);
    }
    if (group_is_word(name, ".") || group_is_word(name, "..")) {
        return REFUSE(m, "a %s can't be named . or .., since no path may have such a component",
                      kind);
    }
    return group_name_valid(name) ||
           REFUSE(m,
                  "the name of a %s must have 1 to %d printable characters, and no space or slash",
                  kind, GROUP_NAME_MAX);
}

static bool check_cell(struct mover *m, const struct group_cell *cell)
{
    assert(cell->id != 0);
    if (cell->endpoints.size == 0 || cell->endpoints.size > GROUP_ENDPOINTS_MAX ||
        has_any(cell->endpoints, "\n", sizeof "\n")) {
        return REFUSE(m, "a cell's endpoints must be one line of at most %d bytes",
                      GROUP_ENDPOINTS_MAX);
    }
    if (cell->weight > GROUP_WEIGHT_MAX) {
        return REFUSE(m, "the weight must be at most %d", GROUP_WEIGHT_MAX);
    }
    return check_name(m, "cell", cell->name);
}

static bool check_top(struct mover *m, struct bytes name)
{
    /* sizeof includes the string's NUL, so a NUL byte in the name is refused too. */
    if (name.size == 0 || name.size > GROUP_TOP_MAX || has_any(name, "/\n", sizeof "/\n")) {
        return REFUSE(m, "only a top-level name can be assigned to a cell; everything below it is "
                         "in the same cell");
    }
    return group_is_sharded(name) || m->goal.kind == MOVER_SHOW ||
           REFUSE(m, "every cell has a copy of %.*s, so it can't be moved or pinned", SHOWN(name));
}

void mover_check_goal(struct mover *m)
{
    const struct mover_goal *goal = &m->goal;
    const enum mover_goal_kind kind = goal->kind;
    if (kind == MOVER_CREATE || kind == MOVER_ADD) {
        m->goal_cell = (struct group_cell){.name = goal->cell,
                                           .id = goal->id,
                                           .weight = goal->has_weight ? goal->weight : 1,
                                           .endpoints = goal->endpoints};
    }
    const bool has_top = kind == MOVER_PIN || kind == MOVER_UNPIN || kind == MOVER_MOVE ||
                         (kind == MOVER_SHOW && goal->name.size > 0);
    if ((kind != MOVER_CREATE || check_name(m, "group", goal->group_name)) &&
        (m->goal_cell.id == 0 || check_cell(m, &m->goal_cell)) &&
        (!has_top || check_top(m, goal->name))) {
        mover_survey(m);
    }
}
