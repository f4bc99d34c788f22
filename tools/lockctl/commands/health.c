/* SPDX-License-Identifier: Apache-2.0
 *
 * health.c -- lockctl health: does a cell survive as many failures as its size allows?
 *
 * It also prints the problems that it finds; libclient/shared/health/ has their words.  With
 * --group, it judges all cells of the group.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/master.h"
#include "tools/lockctl/commands/survey_json.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/output/json_members.h"

#include <inttypes.h>
#include <stdio.h>

/* The verdicts about a cell are the exit codes.  Monitoring must also notice "unknown". */
static enum exit_code exit_code_of(const struct health *health)
{
    return (enum exit_code)(health->verdict == HEALTH_UNKNOWN ? HEALTH_DOWN : health->verdict);
}

/* ----------------------------------------------------------------- one cell */

static void print_text(const struct health *health)
{
    char line[HEALTH_LINE_MAX];
    printf("%s: %s\n", health_word(health->verdict), health->summary);
    for (uint32_t i = 0; i < health->count; i++) {
        health_print_finding(&health->findings[i], line);
        puts(line);
    }
}

static json_t *cell_json(const struct health *health, const struct wire_status *master)
{
    json_t *object = json_pack("{s:s}", "health", health_word(health->verdict));
    json_t *problems = json_array();
    if (health->is_unconfirmed) {
        set_text(object, "reason", health->summary);
    }
    if (master != NULL && health->verdict != HEALTH_UNKNOWN && health->verdict != HEALTH_DOWN) {
        set_tolerance(object, master);
    } else {
        /* The verdict is the first problem. */
        char text[HEALTH_LINE_MAX];
        snprintf(text, sizeof text, "%s: %s", health_word(health->verdict), health->summary);
        json_array_append_new(problems, problem_json(/* cell= */ NULL, /* replica= */ 0, text));
    }
    for (uint32_t i = 0; i < health->count; i++) {
        const struct health_finding *finding = &health->findings[i];
        json_array_append_new(problems,
                              problem_json(/* cell= */ NULL, finding->replica, finding->text));
    }
    json_object_set_new(object, "problems", problems);
    return object;
}

/* Returns the master's status, or else the status of any replica that is in a group, or NULL. */
static const struct wire_status *status_in_group(const struct cell_status *s)
{
    const struct wire_status *status = s->master != NULL ? s->master : survey_first_in_group(s);
    return status != NULL && status->group.size > 0 ? status : NULL;
}

/* Prints the verdict of the cell in `m->cell_status`, and names its group. */
static enum exit_code show_cell(struct master *m, uint64_t confirm_ms)
{
    struct health health = {.count = 0};
    cell_status_confirm(m->cell, confirm_ms, &m->cell_status);
    cell_status_judge(&m->cell_status, m->cell, m->ctl, &health);
    const struct wire_status *status = status_in_group(&m->cell_status);
    if (m->ctl->output == OUTPUT_JSON) {
        json_t *object = cell_json(&health, m->cell_status.master);
        if (status != NULL) {
            set_bytes(object, "cell", status->cell.chars, status->cell.size);
            set_bytes(object, "group", status->group.chars, status->group.size);
            set_number(object, "epoch", status->group_epoch);
        }
        print_line(object);
    } else {
        print_text(&health);
        if (status != NULL) {
            printf("group %.*s, epoch %" PRIu64 ": this verdict covers only the cell %.*s; for all "
                   "cells: lockctl health --group\n",
                   width(status->group), status->group.chars, status->group_epoch,
                   width(status->cell), status->cell.chars);
        }
    }
    const enum exit_code code = exit_code_of(&health);
    health_free(&health);
    return code;
}

/* -------------------------------------------------------------------- group */

/* The text may come from any cell's map or configuration. */
static void print_safely(const char *text)
{
    print_escaped(text, strlen(text));
    putchar('\n');
}

static void print_group(const struct survey_sample *sample)
{
    const struct health *health = &sample->health;
    char line[HEALTH_LINE_MAX];
    printf("%s: %s\n", health_word(health->verdict), health->summary);
    for (uint32_t i = 0, at = 0; i < sample->group.count; i++) {
        const struct health_cell *cell = &sample->judged[i];
        printf("%s%s is %s: ", cell->is_listed ? "" : "the former ", cell->name,
               health_state_word(cell->state));
        print_safely(health_cell_summary(cell));
        for (; at < health->count && health->findings[at].cell == i; at++) {
            health_print_finding(&health->findings[at], line);
            fputs("  ", stdout);
            print_safely(line);
        }
    }
    if (sample->acls_denied) {
        puts("the cells' access lists weren't compared, because that takes an administrator");
    }
}

static enum exit_code show_unreadable(const struct lockctl *ctl, const char *trouble)
{
    struct health health = {.verdict = HEALTH_UNKNOWN, .is_unconfirmed = true};
    snprintf(health.summary, sizeof health.summary, "this client can't read the group's map at %s",
             trouble);
    if (ctl->output == OUTPUT_JSON) {
        print_line(cell_json(&health, /* master= */ NULL));
    } else {
        print_text(&health);
    }
    return exit_code_of(&health);
}

static enum exit_code show_survey(struct master *m, uint64_t step_ms, uint64_t deadline_ms)
{
    struct survey *survey = survey_new(m->ctl, /* overview_limit= */ 0);
    struct survey_sample *sample = NULL;
    enum exit_code code = (enum exit_code)HEALTH_DOWN;
    if (survey != NULL && !survey_find(survey, m->cell, &m->cell_status, deadline_ms)) {
        code = show_unreadable(m->ctl, survey_trouble(survey));
    } else if (survey == NULL || (sample = survey_settle(survey, step_ms, deadline_ms)) == NULL) {
        print_error(m->ctl, /* name= */ NULL, "out of memory");
    } else {
        if (m->ctl->output == OUTPUT_JSON) {
            print_line(survey_json(sample));
        } else {
            print_group(sample);
        }
        code = exit_code_of(&sample->health);
    }
    survey_sample_free(sample);
    survey_free(survey);
    return code;
}

static enum exit_code show_group(struct master *m)
{
    const uint64_t deadline_ms = clock_now_ms() + m->ctl->timeout_ms;
    /* A replica that hangs must leave time for the step that follows. */
    const uint64_t step_ms = m->ctl->timeout_ms / 2;
    cell_status_take(m->cell, clock_now_ms() + step_ms, &m->cell_status);
    if (survey_first_in_group(&m->cell_status) != NULL) {
        return show_survey(m, step_ms, deadline_ms);
    }
    const enum exit_code code = show_cell(m, step_ms / 2);
    if (m->ctl->output != OUTPUT_JSON) {
        puts(m->cell_status.master != NULL
                 ? "the cell is in no group"
                 : "no group was found at these endpoints; if there is one, add the endpoints of "
                   "its other cells");
    }
    return code;
}

/* ------------------------------------------------------------------ command */

struct health_line {
    bool group;
};

static const struct option_row health_options[] = {
    {"group", SETS_FLAG(struct health_line, group),
     .help = "give one verdict for all cells of the group"},
    OPTIONS_END};

static enum exit_code cmd_health(struct lockctl *ctl, int argc, char **argv)
{
    struct health_line line = {.group = false};
    struct master m;
    enum exit_code code;
    if (!parse_options(ctl, argc, argv, &line)) {
        return EXIT_USAGE;
    }
    if (argc != optind) {
        return usage_error(ctl, "expected no arguments");
    }
    if (!master_begin(&m, ctl)) {
        return EXIT_OTHER;
    }
    if (line.group) {
        code = show_group(&m);
    } else {
        /* Doesn't wait for a master, because the user wants to see what is wrong now. */
        cell_status_take(m.cell, clock_now_ms() + ctl->timeout_ms, &m.cell_status);
        code = show_cell(&m, ctl->timeout_ms);
    }
    master_end(&m);
    return code;
}

const struct command health_command = {
    .name = "health",
    .run = cmd_health,
    .driver = DRIVER_COMMAND,
    .options = health_options,
    .forms = {{.operands = ""}},
    .summary = "Check whether the cell has its full fault tolerance.",
    .text = "Also prints what is wrong.\n",
    .notes = "Exit status: 0 healthy; 1 the cell works, but tolerates fewer failures than its\n"
             "size allows, refuses writes, or grants no locks yet; 2 no master answers\n"
             "(down), or this client is refused or cut off (unknown).\n"
             "With --group: 1 also for unfinished changes and moves, old reservations, broken\n"
             "links and differing copies; 2 if any cell serves no names, or is unknown.\n"};
