/* SPDX-License-Identifier: Apache-2.0
 *
 * health.c -- lockctl health: does a cell survive as many failures as its size allows?
 *
 * It also prints the problems that it finds; libclient/shared/health/ has their words.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/admin_request.h"
#include "tools/lockctl/os/clock.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

static void print_text(const struct health *health)
{
    printf("%s: %s\n", health_word(health->verdict), health->summary);
    for (uint32_t i = 0; i < health->count; i++) {
        const struct health_finding *finding = &health->findings[i];
        if (finding->replica != 0) {
            printf("replica %" PRIu64 " ", finding->replica);
        }
        printf("%s\n", finding->text);
    }
}

static json_t *problem_of(uint64_t replica, json_t *text)
{
    json_t *object = json_object();
    if (replica != 0) {
        json_object_set_new(object, "replica", json_integer((json_int_t)replica));
    }
    json_object_set_new(object, "problem", text);
    return object;
}

static void print_json(const struct health *health, const struct wire_status *master)
{
    json_t *object = json_pack("{s:s}", "health", health_word(health->verdict));
    json_t *problems = json_array();
    if (health->verdict == HEALTH_UNKNOWN) {
        json_object_set_new(object, "reason", json_string(health->summary));
    }
    if (master != NULL && health->verdict != HEALTH_UNKNOWN) {
        json_object_set_new(object, "voters",
                            json_integer((json_int_t)health_count_voters(master)));
        json_object_set_new(object, "survives", json_integer((json_int_t)master->survives));
        json_object_set_new(object, "allowed",
                            json_integer((json_int_t)health_allowed_failures(master)));
        if (health_count_read_replicas(master) > 0) {
            json_object_set_new(object, "read_replicas",
                                json_integer((json_int_t)health_count_read_replicas(master)));
        }
    } else {
        /* The verdict is the first problem. */
        json_t *text = json_sprintf("%s: %s", health_word(health->verdict), health->summary);
        json_array_append_new(problems, problem_of(/* replica= */ 0, text));
    }
    for (uint32_t i = 0; i < health->count; i++) {
        const struct health_finding *finding = &health->findings[i];
        json_array_append_new(problems,
                              problem_of(finding->replica, json_string(finding->text)));
    }
    json_object_set_new(object, "problems", problems);
    json_dumpf(object, stdout, JSON_COMPACT);
    putchar('\n');
    json_decref(object);
}

static enum exit_code cmd_health(struct lockctl *ctl, int argc, char **argv)
{
    struct admin_request a;
    parse_no_options(ctl, argc, argv);
    if (argc != optind) {
        return usage_error(ctl, "expected no arguments");
    }
    if (!admin_request_begin(&a, ctl)) {
        return EXIT_OTHER;
    }
    /* Doesn't wait for a master, because the user wants to see what is wrong now. */
    cell_status_take(a.cell, clock_now_ms() + ctl->timeout_ms, &a.cell_status);
    cell_status_confirm(a.cell, ctl->timeout_ms, &a.cell_status);
    struct health health = {.count = 0};
    cell_status_judge(&a.cell_status, a.cell, ctl, &health);
    if (ctl->output == OUTPUT_JSON) {
        print_json(&health, a.cell_status.master);
    } else {
        print_text(&health);
    }
    /* The verdicts about a cell are the exit codes.  Monitoring must also notice "unknown". */
    const enum exit_code code =
        (enum exit_code)(health.verdict == HEALTH_UNKNOWN ? HEALTH_DOWN : health.verdict);
    health_free(&health);
    admin_request_end(&a);
    return code;
}

const struct command health_command = {
    .name = "health",
    .run = cmd_health,
    .driver = DRIVER_COMMAND,
    .forms = {{.operands = ""}},
    .summary = "Check whether the cell has its full fault tolerance.",
    .text = "Also prints what is wrong.\n",
    .notes = "Exit status: 0 healthy; 1 the cell works, but tolerates fewer failures than its\n"
             "size allows, refuses writes, or grants no locks yet; 2 no master is serving\n"
             "(down), or this client can't tell (unknown).\n"};
