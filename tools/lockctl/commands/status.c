/* SPDX-License-Identifier: Apache-2.0
 *
 * status.c -- lockctl status: shows the state of a cell and of each replica.
 */
#include "tools/lockctl/cli/commands.h"
#include "tools/lockctl/client/cell_rows.h"
#include "tools/lockctl/client/master.h"
#include "tools/lockctl/commands/reservations.h"
#include "tools/lockctl/os/clock.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

enum { PAUSE_MS = 100 };

/* ------------------------------------------------------------------- as text */

static void print_cell(const struct wire_status *status)
{
    printf("cell       %.*s, id %.*s, level %" PRIu64 "\n", width(status->cell),
           status->cell.chars, width(status->cell_id), status->cell_id.chars, status->level);
    if (status->group.size > 0) {
        printf("group      %.*s, map %" PRIu64 "\n", width(status->group), status->group.chars,
               status->group_epoch);
    }
    if (status->group_move.size > 0) {
        printf("move       %.*s for %.1f s\n", width(status->group_move), status->group_move.chars,
               (double)status->group_move_ms / 1000);
    }
    for (uint32_t i = 0; i < status->group_links_count; i++) {
        const struct wire_group_link *link = &status->group_links[i];
        printf("%s%.*s %.*s%s", i == 0 ? "links      " : "", width(link->cell), link->cell.chars,
               width(link->state), link->state.chars,
               i + 1 < status->group_links_count ? ", " : "\n");
    }
    printf("master     replica %" PRIu64, status->replica);
    if (status->master_address.size > 0) {
        printf(" at %.*s", width(status->master_address), status->master_address.chars);
    }
    printf(", epoch %" PRIu64 "\n", status->epoch);
    if (health_is_withheld(status)) {
        return;
    }
    if (status->survives_known) {
        printf("survives   %" PRIu64 " more failure%s\n", status->survives,
               status->survives == 1 ? "" : "s");
    }
    printf("state      revision %" PRIu64 ", %" PRIu64 " nodes, %" PRIu64 " bytes",
           status->revision, status->nodes, status->content_bytes);
    end_with_znodes(status->znodes);
    printf("sessions   %" PRIu64 ", %" PRIu64 " locks held, %" PRIu64 " awaited, %" PRIu64
           " in lock-delay, %" PRIu64 " ephemerals open\n",
           status->sessions, status->locks_held, status->locks_waiting, status->locks_delayed,
           status->opens);
    printf("events     %" PRIu64 " watches, history of %" PRIu64
           " bytes, above revision %" PRIu64 "\n",
           status->watches, status->history_bytes, status->history_floor);
    printf("caches     %" PRIu64 " names cached by clients, %" PRIu64
           " commands wait for them\n",
           status->cached, status->held);
    reservations_print_counts(status);
    if (status->stretch_ms > 0) {
        printf("leases     stretched up to %.1f s, because the master is loaded\n",
               (double)status->stretch_ms / 1000);
    }
    printf("log        chosen %" PRIu64 ", kept from %" PRIu64 ", tables at %" PRIu64 "\n",
           status->slot_chosen, status->log_first, status->slot_tables);
    if (status->changing) {
        printf("members    a change is under way\n");
    }
    if (status->closed_ms > 0) {
        printf("locks      none is granted for another %.1f s, because the cell was restored\n",
               (double)status->closed_ms / 1000);
    }
    if (status->low_space) {
        printf("alarm      the disk is nearly full: writes that need space are refused\n");
    }
    if (status->low_memory) {
        printf("alarm      memory is nearly full: writes that need space are refused\n");
    }
}

/* Each replica knows only the backups that were reported to it. */
static void print_backup(const struct cell_status *s)
{
    const struct wire_status *newest = NULL;
    for (size_t i = 0; i < s->count; i++) {
        const struct wire_status *status = s->views[i].status;
        if (s->views[i].answered && status->backup_ms_ago != 0 &&
            text_equals(status->cell_id, s->master->cell_id) &&
            (newest == NULL || status->backup_ms_ago < newest->backup_ms_ago)) {
            newest = status;
        }
    }
    if (newest != NULL) {
        const uint64_t minutes = newest->backup_ms_ago / 60000;
        printf("backup     %" PRIu64 " h %" PRIu64 " min ago, noted by replica %" PRIu64 "\n",
               minutes / 60, minutes % 60, newest->replica);
    }
}

static void print_number_or_dash(bool known, uint64_t number)
{
    if (known) {
        printf("  %10" PRIu64, number);
    } else {
        printf("  %10s", "-");
    }
}

static void print_replica(const struct cell_row *row)
{
    const struct wire_status *status = row->status;
    const struct bytes role = cell_row_role(row);
    printf("%7" PRIu64 "  %-21s  %-9.*s", status->replica, row->endpoint, width(role),
           role.chars);
    printf("  %10" PRIu64, status->epoch);
    print_number_or_dash(!health_is_withheld(status), status->slot_chosen);
    print_number_or_dash(!health_is_withheld(status), status->slot_applied);
    const bool durable = row->member != NULL && row->member->durable_slot > 0;
    print_number_or_dash(durable, durable ? row->member->durable_slot : 0);
    print_number_or_dash(durable, durable ? row->member->disk_ms : 0);
    if (status->has_age) {
        printf("  %8.1f\n", (double)status->age_ms / 1000);
    } else {
        printf("  %8s\n", "-");
    }
}

static void print_replicas(const struct cell_status *s, const struct cell *cell)
{
    struct cell_row rows[CELL_ROWS_MAX];
    const size_t count = cell_rows_list(s, cell, rows);
    printf("%7s  %-21s  %-9s  %10s  %10s  %10s  %10s  %10s  %8s\n", "REPLICA", "ENDPOINT",
           "ROLE", "EPOCH", "CHOSEN", "APPLIED", "DURABLE", "DISK ms", "AGE s");
    for (size_t i = 0; i < count; i++) {
        if (rows[i].status != NULL) {
            print_replica(&rows[i]);
        } else {
            char number[24] = "?";
            if (rows[i].replica != 0) {
                snprintf(number, sizeof number, "%" PRIu64, rows[i].replica);
            }
            printf("%7s  %-21s  %-9s  %s\n", number, rows[i].endpoint, "-", rows[i].trouble);
        }
    }
}

static void print_warnings(const struct cell_status *s)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct view *view = &s->views[i];
        for (uint32_t at = 0;
             view->answered && !view->duplicate && at < view->status->warnings_count; at++) {
            printf("\nreplica %" PRIu64 " warns: %.*s\n", view->status->replica,
                   width(view->status->warnings[at]), view->status->warnings[at].chars);
        }
    }
}

/* ------------------------------------------------------------------- as JSON */

/* A replica sends 0, "" or false in place of what it withholds, because clients require these
 * members. */
static void mark_withheld(json_t *result)
{
    static const char shown[] = " cell cell_id group group_epoch replica role serving master_id "
                                "master epoch stateless level members_number members warnings "
                                "orphaned orphaned_by ";
    const char *key;
    json_t *value;
    json_object_foreach(result, key, value)
    {
        char word[64];
        snprintf(word, sizeof word, " %s ", key);
        if (strstr(shown, word) == NULL) {
            json_object_iter_set_new(result, json_object_key_to_iter(key), json_null());
        }
    }
    json_object_set_new(result, "withheld", json_true());
}

/* The result as the replica sent it. */
static json_t *json_of(const struct view *view)
{
    json_t *root = json_loadb(view->line.data, view->line.size, 0, NULL);
    json_t *result = json_incref(json_object_get(root, "result"));
    json_decref(root);
    if (health_is_withheld(view->status)) {
        mark_withheld(result);
    }
    return result;
}

static enum exit_code print_json(struct master *m, const struct health *health)
{
    const struct cell_status *s = &m->cell_status;
    const struct cell *cell = m->cell;
    json_t *replicas = json_array();
    for (size_t i = 0; i < s->count; i++) {
        const struct view *view = &s->views[i];
        const char *endpoint = cell_endpoint(cell, i);
        if (view->redundant) {
            continue;
        }
        if (!view->answered) {
            json_t *row = json_pack("{s:s, s:s}", "endpoint", endpoint, "error", view->trouble);
            if (cell_status_is_in_contact(s->master, cell_status_member_at(s->master, endpoint))) {
                json_object_set_new(row, "in_contact", json_true());
            }
            if (cell_has_certificate_fault(cell, i) || (view->denied && m->ctl->cert != NULL)) {
                json_object_set_new(row, "certificate_refused", json_true());
            }
            json_array_append_new(replicas, row);
        } else if (!view->duplicate) {
            json_array_append_new(replicas, json_pack("{s:s, s:o}", "endpoint", endpoint,
                                                      "status", json_of(view)));
        }
    }
    json_t *master = s->master != NULL ? json_of(&s->views[s->master_endpoint]) : json_null();
    json_t *root = json_pack("{s:b, s:o, s:o}", "serving", s->master != NULL, "master", master,
                             "replicas", replicas);
    if (health->is_unconfirmed) {
        json_object_set_new(root, "unknown", json_string(health->summary));
    }
    json_t *reservations = reservations_json(m);
    if (reservations != NULL) {
        json_object_set_new(root, "reservations", reservations);
    }
    const int rc = json_dumpf(root, stdout, JSON_COMPACT);
    fputc('\n', stdout);
    json_decref(root);
    return rc == 0 ? EXIT_DONE : EXIT_OTHER;
}

/* ------------------------------------------------------------------- command */

static bool is_serving(const struct cell_status *s)
{
    return s->master != NULL && s->master->serving;
}

static enum exit_code show(struct master *m)
{
    const struct lockctl *ctl = m->ctl;
    const struct cell_status *s = &m->cell_status;
    enum exit_code code = EXIT_DONE;
    struct health health = {.count = 0};
    cell_status_judge(s, m->cell, ctl, &health);
    if (ctl->output == OUTPUT_JSON) {
        code = print_json(m, &health);
    } else {
        if (ctl->output == OUTPUT_SIMPLE && s->master != NULL) {
            print_cell(s->master);
            print_backup(s);
            printf("\n");
        }
        print_replicas(s, m->cell);
        if (ctl->output == OUTPUT_SIMPLE) {
            print_warnings(s);
            reservations_print(m);
        }
    }
    fflush(stdout);
    if (health.is_unconfirmed) {
        print_error(ctl, /* name= */ NULL, "%s%s",
                    s->master == NULL ? "no master has answered; " : "", health.summary);
    } else if (s->master == NULL) {
        print_error(ctl, /* name= */ NULL, "no master is serving at any of these endpoints");
    } else if (!is_serving(s)) {
        print_error(ctl, /* name= */ NULL, "%s; see lockctl health", health.summary);
    }
    health_free(&health);
    return !is_serving(s) ? EXIT_UNAVAILABLE : code;
}

/* Requests the status repeatedly, until a master serves or `wait_ms` have passed. */
static void wait_for_master(struct master *m, uint64_t wait_ms)
{
    const uint64_t deadline_ms = clock_now_ms() + wait_ms;
    for (;;) {
        cell_status_take(m->cell, clock_now_ms() + m->ctl->timeout_ms, &m->cell_status);
        if (is_serving(&m->cell_status) || clock_now_ms() >= deadline_ms) {
            return;
        }
        cell_status_free(&m->cell_status);
        clock_sleep_ms(PAUSE_MS);
    }
}

struct status_line {
    uint64_t wait_ms;
};

static const struct option_row status_options[] = {
    {"wait", .argument = "D", SETS_DURATION(struct status_line, wait_ms),
     .help = "wait up to D for a master to serve"},
    OPTIONS_END};

static enum exit_code cmd_status(struct lockctl *ctl, int argc, char **argv)
{
    struct status_line line = {.wait_ms = 0};
    if (!parse_options(ctl, argc, argv, &line)) {
        return EXIT_USAGE;
    }
    if (optind != argc) {
        return usage_error(ctl, "expected no arguments");
    }
    struct master m;
    if (!master_begin(&m, ctl)) {
        return EXIT_OTHER;
    }
    wait_for_master(&m, line.wait_ms);
    if (m.cell_status.master != NULL) {
        cell_status_confirm(m.cell, ctl->timeout_ms, &m.cell_status);
    }
    const enum exit_code code = show(&m);
    master_end(&m);
    return code;
}

const struct command status_command = {
    .name = "status",
    .run = cmd_status,
    .driver = DRIVER_COMMAND,
    .options = status_options,
    .forms = {{.operands = ""}},
    .summary = "Show the replicas, and how many more failures the cell can survive.",
    .text = "Requests the status of all endpoints. If the replies differ, the master's reply\n"
            "takes precedence.\n"};
