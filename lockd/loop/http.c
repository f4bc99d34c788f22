/* SPDX-License-Identifier: Apache-2.0
 *
 * http.c -- what the HTTP port answers.
 *
 *     /         the web console, with further pages; see console/internal.h
 *     /metrics  for Prometheus and others
 *     /livez    does this process turn?  A replica that is cut off is alive.
 *     /readyz   can it serve?
 *     /masterz  does it serve as the master?
 */
#include "lockd/loop/internal.h"

#include "lockd/metrics/metrics.h"
#include "lockd/metrics/text.h"
#include "lockd/os/clock.h"

#include <string.h>

enum { CONTACT_MS = 5000 }; /* Several elections. */

/* Is this replica the master, or has it heard from the master lately? */
static bool is_in_contact(const struct service_status *status)
{
    return wire_is_master(&status->report) ||
           (status->paxos.master != 0 && status->report.has_age &&
            status->report.age_ms < CONTACT_MS);
}

/* ------------------------------------------------------------------- probes */

struct probe_check {
    const char *name;
    bool passed;
    const char *trouble;
};

static bool is_verbose(const struct http_request *request)
{
    return http_argument(request, "verbose") != NULL;
}

/* The status code tells the outcome.  The text is for people. */
static void answer_checks(const struct probe_check *checks, size_t count, bool verbose,
                          struct http_answer *answer)
{
    bool passed = true;
    for (size_t i = 0; i < count; i++) {
        passed = passed && checks[i].passed;
    }
    for (size_t i = 0; i < count; i++) {
        if (verbose && checks[i].passed) {
            wire_printf(&answer->body, "[+] %s ok\n", checks[i].name);
        } else if (!checks[i].passed) {
            wire_printf(&answer->body, "[-] %s: %s\n", checks[i].name, checks[i].trouble);
        }
    }
    if (passed) {
        wire_printf(&answer->body, "ok\n");
    } else {
        answer->status = 503;
    }
}

/* That this runs at all is the answer. */
static void answer_alive(bool verbose, struct http_answer *answer)
{
    const struct probe_check checks[] = {{"loop", /* passed= */ true, ""}};
    answer_checks(checks, 1, verbose, answer);
}

static void answer_ready(const struct loop *l, bool verbose, struct http_answer *answer)
{
    struct service_status status;
    service_status(l->service, clock_boottime_ms(), &status);
    const struct probe_check checks[] = {
        {"state", !status.paxos.stateless, "this replica is fetching the cell's state"},
        {"master", is_in_contact(&status),
         "this replica has no contact with a master, so it can't serve; `lockctl health` says "
         "why"},
        {"group", !loop_is_out_of_group(l, status.now_ms),
         "the cell waits for its group, or was given up; `lockctl health` says which"},
        {"vote", !status.paxos.learner || status.paxos.read_replica,
         "this replica has no vote yet"},
        {"running", !l->stopping, "this replica is stopping"},
    };
    answer_checks(checks, sizeof checks / sizeof checks[0], verbose, answer);
}

static void answer_master(const struct loop *l, bool verbose, struct http_answer *answer)
{
    struct service_status status;
    service_status(l->service, clock_boottime_ms(), &status);
    const struct probe_check checks[] = {
        {"serving", wire_is_master(&status.report) && !loop_is_out_of_group(l, status.now_ms),
         "this replica doesn't serve as the master"},
        {"running", !l->stopping, "this replica is stopping"},
    };
    answer_checks(checks, sizeof checks / sizeof checks[0], verbose, answer);
}

/* ------------------------------------------------------------------- routes */

static void put_metrics(const struct loop *l, bool openmetrics, struct wire_buffer *out)
{
    struct service_status status;
    service_status(l->service, clock_boottime_ms(), &status);
    struct wire_group_link group_links[GROUP_CELLS_MAX];
    struct metrics_sources sources = {
        .config = l->config,
        .service = l->service,
        .status = &status,
        .meter = &l->meter,
        .report = &l->report,
        .headroom = &l->headroom,
        .first_chosen = l->first_chosen,
        .started_wall_ms = l->started_wall_ms,
        .last_backup_wall_ms = last_backup_ms(l->last_backup, clock_wall_ms()),
        .connections_max = clients_max(l->clients),
        .links = clients_links(l->clients),
        .group_links = group_links,
        .group_links_count = loop_list_group_links(l, group_links),
        .in_contact = is_in_contact(&status),
        .port_certificates = l->files->ports,
        .peer_certificates = l->files->peers,
        .cell_certificates = l->files->other_cells,
        .http_certificates = l->files->http,
    };
    while (loop_warning(l, sources.warnings_count) != NULL) {
        sources.warnings_count++;
    }
    metrics_print(&sources, openmetrics, out);
}

static void on_http(void *context, const struct http_request *request,
                    struct http_answer *answer)
{
    struct loop *l = context;
    const bool verbose = is_verbose(request);
    if (strcmp(request->path, "/metrics") == 0) {
        const bool openmetrics = metrics_wants_openmetrics(request->accept);
        answer->type = metrics_content_type(openmetrics);
        put_metrics(l, openmetrics, &answer->body);
    } else if (strcmp(request->path, "/livez") == 0) {
        answer_alive(verbose, answer);
    } else if (strcmp(request->path, "/readyz") == 0) {
        answer_ready(l, verbose, answer);
    } else if (strcmp(request->path, "/masterz") == 0) {
        answer_master(l, verbose, answer);
    } else if (!loop_console_take(l, request, answer)) {
        answer->status = 404;
        wire_printf(&answer->body,
                    "no such page; the web console is at /, and monitoring uses /metrics, "
                    "/livez, /readyz and /masterz\n");
    }
}

/* Runs in another thread, so it can't look at the service. */
static void on_http_while_stalled(void *context, const struct http_request *request,
                                  struct http_answer *answer)
{
    (void)context;
    const struct probe_check checks[] = {
        {"loop", strcmp(request->path, "/livez") == 0,
         "this replica is busy moving a large directory; try again later"}};
    answer_checks(checks, 1, is_verbose(request), answer);
}

void loop_http_expect_stall(struct loop *l)
{
    if (l->http != NULL && l->stand_in == NULL) {
        l->stand_in = stand_in_new(l->ev, l->http, on_http_while_stalled);
    }
    if (l->stand_in != NULL) {
        stand_in_expect_stall(l->stand_in);
    }
}

bool loop_open_http(struct loop *l, char ret_error[CONFIG_ERROR_MAX])
{
    const struct http_handler handler = {
        .answer = on_http, .abandon = loop_console_abandon, .context = l};
    if (l->config->http.listen[0] == '\0') {
        return true;
    }
    l->http = http_open(l->ev, l->config, loop_http_certificates(l), &handler, ret_error);
    if (l->http != NULL) {
        loop_announce_http(l);
    }
    return l->http != NULL;
}
