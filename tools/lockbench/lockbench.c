/* SPDX-License-Identifier: Apache-2.0
 *
 * lockbench.c -- measures the performance of a cell, in one or more runs.
 *
 * Each run starts a cell of its own or uses one that is running already.
 * docs/reference/performance.md explains what is measured and how to read the results.
 */
#include "tools/lockbench/lockbench.h"

#include <jansson.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <time.h>

enum { REASON_MAX = 512 };

bool bench_fail(const char *format, ...)
{
    va_list arguments;
    fputs("lockbench: ", stderr);
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    fputc('\n', stderr);
    return false;
}

bool bench_fail_call(const struct lockd_client *client, const char *what, enum lockd_rc rc)
{
    char reason[REASON_MAX];
    lockd_client_trouble(client, reason, sizeof reason);
    return bench_fail("%s: %s%s%s", what, lockd_strerror(rc), reason[0] != 0 ? "; " : "",
                      reason);
}

static char tls_paths[4][CELL_PATH_SIZE]; /* CA, certificate, key, credential; "": none. */

/* For all clients, because a run has one cell. */
static void use_tls(const struct settings *s, const struct cell *cell)
{
    static const char *const names[] = {"ca.pem", "client-bench.pem", "client-bench.key"};
    const char *const given[] = {s->ca, s->cert, s->key, s->credential};
    for (size_t i = 0; i < 4; i++) {
        if (cell->tls && i < 3) {
            cell_tls_path(cell, names[i], tls_paths[i]);
        } else {
            snprintf(tls_paths[i], CELL_PATH_SIZE, "%s", given[i] != NULL ? given[i] : "");
        }
    }
}

static const char *tls_path(size_t index)
{
    return tls_paths[index][0] != 0 ? tls_paths[index] : NULL;
}

struct lockd_client_options bench_client_options(const char *endpoints, const char *label)
{
    return (struct lockd_client_options){.size = sizeof(struct lockd_client_options),
                                         .endpoints = endpoints,
                                         .label = label,
                                         .ca = tls_path(0),
                                         .cert = tls_path(1),
                                         .key = tls_path(2),
                                         .credential = tls_path(3)};
}

uint64_t bench_now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static volatile sig_atomic_t interrupted;

static void on_signal(int number)
{
    (void)number;
    interrupted = 1;
}

bool bench_interrupted(void)
{
    return interrupted != 0;
}

/* The second signal ends the process immediately.  The kernel then kills the replicas. */
static void handle_signals(void)
{
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
}

static bool start_cell(const struct settings *s, struct cell *cell)
{
    const char *lockd = s->lockd != NULL ? s->lockd : cell_find_lockd();
    if (lockd == NULL) {
        return bench_fail("lockd was not found; give its path with --lockd");
    }
    return cell_start(cell, s, lockd);
}

/* False: the endpoints or the files for TLS are unusable, and a message names the cause. */
static bool check_client_options(const char *endpoints)
{
    char reason[REASON_MAX];
    const struct lockd_client_options options = bench_client_options(endpoints, "lockbench");
    lockd_client_check(&options, reason, sizeof reason);
    return reason[0] == 0 || bench_fail("%s", reason);
}

static bool run_workload(struct run *run)
{
    static bool (*const workloads[])(struct run *) = {
        [WORKLOAD_LOCK] = load_run,         [WORKLOAD_HANDOFF] = load_run,
        [WORKLOAD_PUT] = load_run,          [WORKLOAD_GET] = load_run,
        [WORKLOAD_MIXED] = load_run,        [WORKLOAD_CACHED] = cached_run,
        [WORKLOAD_ELECT] = load_run,        [WORKLOAD_APP] = load_run,
        [WORKLOAD_WATCH] = load_run,        [WORKLOAD_IDLE] = idle_run,
        [WORKLOAD_FAILOVER] = failover_run, [WORKLOAD_RECONNECT] = reconnect_run,
        [WORKLOAD_RESTART] = restart_run,   [WORKLOAD_SCALE] = scale_run};
    return workloads[run->settings->workload](run);
}

static bool run_once(const struct settings *s, json_t *runs)
{
    struct cell cell = {.count = 0};
    pid_t pids[PIDS_MAX];
    struct run run = {.settings = s, .endpoints = s->endpoints, .pids = pids};
    if (s->endpoints == NULL) {
        run = (struct run){.settings = s,
                           .endpoints = cell.endpoints,
                           .cell = &cell,
                           .pids = cell.pids,
                           .pids_count = s->cell};
    } else if (s->pids != NULL) {
        run.pids_count = options_parse_pids(s->pids, pids);
    }
    bool ok = run.cell == NULL || start_cell(s, &cell);
    if (ok) {
        use_tls(s, &cell);
        ok = check_client_options(run.endpoints);
    }
    if (ok) {
        report_settings(&run);
        ok = run_workload(&run) && (s->workload == WORKLOAD_SCALE || report_run(&run, runs));
    }
    cell_stop(&cell);
    return ok;
}

int main(int argc, char **argv)
{
    struct settings settings;
    options_read(&settings, argc, argv);
    handle_signals();
    json_t *runs = json_array();
    bool ok = true;
    for (uint32_t i = 0; ok && i < settings.runs; i++) {
        ok = run_once(&settings, runs);
    }
    if (ok && settings.runs > 1) {
        report_runs(&settings, runs);
    }
    json_decref(runs);
    return ok ? 0 : 1;
}
