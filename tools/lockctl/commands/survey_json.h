/* SPDX-License-Identifier: Apache-2.0
 *
 * survey_json.h -- the verdict of a group as JSON, for `lockctl health` and `lockctl top`.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_SURVEY_JSON_H
#define TOOLS_LOCKCTL_COMMANDS_SURVEY_JSON_H

#include "tools/lockctl/client/survey.h"

#include <jansson.h>

/* Adds the members that tell how many failures the cell of this master survives. */
void set_tolerance(json_t *object, const struct wire_status *master);

/* An element of `problems`.  `cell` NULL and `replica` 0 are left out. */
json_t *problem_json(const char *cell, uint64_t replica, const char *text);

/* The sample must be judged.  The elements of `cells` are in the sample's order. */
json_t *survey_json(const struct survey_sample *sample);

#endif
