/* SPDX-License-Identifier: Apache-2.0
 *
 * survey_json.c -- see survey_json.h.
 */
#include "tools/lockctl/commands/survey_json.h"

#include "tools/lockctl/output/json_members.h"

#include <stdio.h>

void set_tolerance(json_t *object, const struct wire_status *master)
{
    set_number(object, "voters", health_count_voters(master));
    set_number(object, "survives", master->survives);
    set_number(object, "allowed", health_allowed_failures(master));
    if (health_count_read_replicas(master) > 0) {
        set_number(object, "read_replicas", health_count_read_replicas(master));
    }
}

json_t *problem_json(const char *cell, uint64_t replica, const char *text)
{
    json_t *object = json_object();
    if (cell != NULL) {
        set_text(object, "cell", cell);
    }
    if (replica != 0) {
        set_number(object, "replica", replica);
    }
    set_text(object, "problem", text);
    return object;
}

static json_t *cell_json(const struct health_cell *cell)
{
    const struct wire_status *master = cell->status;
    json_t *object = json_object();
    set_text(object, "name", cell->name);
    set_text(object, "id", cell->id);
    json_object_set_new(object, "member", json_boolean(cell->is_listed));
    set_text(object, "state", health_state_word(cell->state));
    set_text(object, "summary", health_cell_summary(cell));
    if (!health_cell_has_master(cell)) {
        return object;
    }
    set_tolerance(object, master);
    set_number(object, "epoch", master->group_epoch);
    if (master->group_sealed) {
        set_true(object, "sealed");
    }
    if (master->group_move.size > 0) {
        set_bytes(object, "move", master->group_move.chars, master->group_move.size);
        set_number(object, "move_ms", master->group_move_ms);
    }
    if (master->reservations > 0) {
        set_number(object, "reservations", master->reservations);
        set_number(object, "reserved_ms", master->reserved_ms);
    }
    return object;
}

json_t *survey_json(const struct survey_sample *sample)
{
    const struct health *health = &sample->health;
    json_t *object = json_object(), *cells = json_array(), *problems = json_array();
    bool compared = true;
    for (uint32_t i = 0, at = 0; i < sample->group.count; i++) {
        const struct health_cell *cell = &sample->judged[i];
        json_array_append_new(cells, cell_json(cell));
        compared = compared && (cell->has_acls || !cell->is_listed);
        if (cell->state != HEALTH_CELL_HEALTHY) { /* The state is the cell's first problem. */
            char text[HEALTH_LINE_MAX];
            snprintf(text, sizeof text, "%s: %s", health_state_word(cell->state),
                     health_cell_summary(cell));
            json_array_append_new(problems, problem_json(cell->name, /* replica= */ 0, text));
        }
        for (; at < health->count && health->findings[at].cell == i; at++) {
            const struct health_finding *finding = &health->findings[at];
            json_array_append_new(problems,
                                  problem_json(cell->name, finding->replica, finding->text));
        }
    }
    set_text(object, "health", health_word(health->verdict));
    if (health->verdict == HEALTH_UNKNOWN) {
        set_text(object, "reason", health->summary);
    }
    set_text(object, "group", sample->name);
    set_number(object, "epoch", sample->group.epoch);
    json_object_set_new(object, "acls_compared", json_boolean(compared));
    json_object_set_new(object, "cells", cells);
    json_object_set_new(object, "problems", problems);
    return object;
}
