/* SPDX-License-Identifier: Apache-2.0
 *
 * report.c -- prints results, as text or as a JSON object for each run.
 *
 * Settings and the medians of several runs are always text.  With --json they are printed on
 * standard error, so that standard output contains only objects.
 */
#include "tools/lockbench/lockbench.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* What the latencies of a workload measure; NULL: it has none. */
static const char *const latency_meanings[WORKLOADS_COUNT] = {
    [WORKLOAD_LOCK] = "of the acquire",
    [WORKLOAD_HANDOFF] = "from a release to the next grant",
    [WORKLOAD_PUT] = "of the write",
    [WORKLOAD_GET] = "of the read",
    [WORKLOAD_MIXED] = "of reads and writes",
    [WORKLOAD_ELECT] = "of the acquire",
    [WORKLOAD_APP] = "of a read, a write, or an acquire and its release",
    [WORKLOAD_CACHED] = "of one read in 64",
    [WORKLOAD_WATCH] = "until the last watcher was notified",
    [WORKLOAD_FAILOVER] = "without a grant",
    [WORKLOAD_RECONNECT] = "from the loss of the master to the first read",
    [WORKLOAD_RESTART] = "from the start to the first read"};

static const char *const rc_names[RC_COUNT] = {
#define NAME_RC(name, value, text) [name] = #name,
    LOCKD_RC_MAP(NAME_RC)
#undef NAME_RC
};

static FILE *text_output(const struct settings *s)
{
    return s->output == OUTPUT_JSON ? stderr : stdout;
}

/* Whether the workload consists of trials, in which replicas stop and start. */
static bool has_trials(const struct settings *s)
{
    return s->workload == WORKLOAD_FAILOVER || s->workload == WORKLOAD_RECONNECT ||
           s->workload == WORKLOAD_RESTART;
}

/* The clients that do the work; in a watch load, the watchers. */
static uint32_t clients_of(const struct settings *s)
{
    return s->workload == WORKLOAD_WATCH ? s->watchers : s->clients;
}

static uint32_t connections_of(const struct settings *s)
{
    return s->connections > 0 ? s->connections : clients_of(s);
}

static uint64_t errors_of(const struct result *r)
{
    uint64_t sum = r->gaps;
    for (size_t rc = 0; rc < RC_COUNT; rc++) {
        sum += r->failures[rc];
    }
    return sum;
}

static bool has_level(const struct settings *s)
{
    return s->workload == WORKLOAD_GET || s->workload == WORKLOAD_MIXED;
}

/* ----------------------------------------------------------------------- JSON */

static json_t *number_or_null(bool known, double number)
{
    return known ? json_real(number) : json_null();
}

static json_t *count_or_null(bool known, uint64_t count)
{
    return known ? json_integer((json_int_t)count) : json_null();
}

static void add_latencies(json_t *object, const struct settings *s, const struct histogram *h)
{
    static const struct {
        const char *name;
        double share;
    } quantiles[] = {{"p50_us", 0.5}, {"p99_us", 0.99}, {"p999_us", 0.999}, {"max_us", 1}};
    for (size_t i = 0; i < sizeof quantiles / sizeof quantiles[0]; i++) {
        json_object_set_new(object, quantiles[i].name,
                            count_or_null(latency_meanings[s->workload] != NULL,
                                          histogram_quantile(h, quantiles[i].share)));
    }
}

static void add_errors(json_t *object, const struct result *r)
{
    json_t *codes = json_object();
    for (size_t rc = 0; rc < RC_COUNT; rc++) {
        if (r->failures[rc] > 0) {
            json_object_set_new(codes, rc_names[rc], json_integer((json_int_t)r->failures[rc]));
        }
    }
    if (r->gaps > 0) {
        json_object_set_new(codes, "LOCKD_GAP", json_integer((json_int_t)r->gaps));
    }
    json_object_set_new(object, "errors", json_integer((json_int_t)errors_of(r)));
    json_object_set_new(object, "errors_by_code", codes);
}

static void add_usage(json_t *object, const struct run *run)
{
    const struct result *r = &run->result;
    const bool known = r->used.server_rss_kib > 0, steady = !has_trials(run->settings);
    const double ops = (double)r->ops;
    json_object_set_new(
        object, "server_cpu_us_per_op",
        number_or_null(known && steady && ops > 0, (double)r->used.server_cpu_us / ops));
    json_object_set_new(object, "client_cpu_us_per_op",
                        number_or_null(ops > 0, (double)r->used.client_cpu_us / ops));
    json_object_set_new(
        object, "server_cpu_us_per_s",
        number_or_null(known && steady, (double)r->used.server_cpu_us / r->seconds));
    json_object_set_new(object, "server_rss_kib", count_or_null(known, r->used.server_rss_kib));
    json_object_set_new(object, "server_rss_before_kib",
                        count_or_null(known, r->before.server_rss_kib));
}

/* The time of the busiest thread of all replicas limits the cell, wherever it runs. */
static void add_threads(json_t *object, const struct run *run)
{
    const struct result *r = &run->result;
    const double ops = (double)r->ops;
    const bool known = r->threads.count > 0 && !has_trials(run->settings);
    json_t *threads = known ? json_array() : json_null();
    for (uint32_t i = 0; known && i < r->threads.count; i++) {
        const struct thread *t = &r->threads.of[i];
        json_array_append_new(threads,
                              json_pack("{s:i, s:s, s:o, s:f}", "pid", (int)t->process, "name",
                                        t->name, "cpu_us_per_op",
                                        number_or_null(ops > 0, (double)t->cpu_us / ops),
                                        "cpu_us_per_s", (double)t->cpu_us / r->seconds));
    }
    json_object_set_new(
        object, "busiest_cpu_us_per_op",
        number_or_null(known && ops > 0, (double)r->threads.of[0].cpu_us / ops));
    json_object_set_new(object, "threads", threads);
}

/* Adds members under names that the benchmarks of other services use too, so that one script
 * can compare them. */
static void add_peer_names(json_t *object, const struct run *run)
{
    const struct settings *s = run->settings;
    json_t *cpu = json_object_get(object, "server_cpu_us_per_op");
    const bool names_level = has_level(s) && s->level != LOCKD_LINEARIZABLE;
    char work[64];
    snprintf(work, sizeof work, "%s%s%s", options_workload_name(s->workload),
             names_level ? "-" : "", names_level ? options_level_name(s->level) : "");
    json_object_set_new(object, "peer", json_string("lockd"));
    json_object_set_new(object, "w", json_string(work));
    json_object_set_new(object, "n", json_integer(clients_of(s)));
    json_object_set_new(object, "conns", json_integer(connections_of(s)));
    json_object_set_new(object, "at", json_string("all"));
    if (!json_is_null(cpu)) { /* The comparison ignores runs without these members. */
        json_object_set(object, "ops_s", json_object_get(object, "ops_per_s"));
        json_object_set(object, "srv_cpu_us_op", cpu);
        json_object_set(object, "cli_cpu_us_op",
                        json_object_get(object, "client_cpu_us_per_op"));
    }
}

static json_t *run_to_json(const struct run *run)
{
    const struct settings *s = run->settings;
    const struct result *r = &run->result;
    json_t *object =
        json_pack("{s:s, s:I, s:I, s:f, s:I, s:f}", "workload",
                  options_workload_name(s->workload), "clients", (json_int_t)clients_of(s),
                  "value_bytes", (json_int_t)sizes_mean(&s->value_bytes), "seconds", r->seconds,
                  "ops", (json_int_t)r->ops, "ops_per_s", (double)r->ops / r->seconds);
    add_latencies(object, s, &r->latencies);
    add_errors(object, r);
    add_usage(object, run);
    add_threads(object, run);
    json_object_set_new(object, "level",
                        has_level(s) ? json_string(options_level_name(s->level)) : json_null());
    json_object_set_new(object, "missed",
                        count_or_null(s->workload == WORKLOAD_CACHED, r->missed));
    json_object_set_new(object, "events", count_or_null(s->workload == WORKLOAD_APP, r->events));
    json_object_set_new(object, "late", count_or_null(s->rate > 0, r->late));
    json_object_set_new(object, "unbegun", count_or_null(s->rate > 0, r->unbegun));
    add_peer_names(object, run);
    json_object_set_new(object, "settings", options_json(s));
    return object;
}

/* ----------------------------------------------------------------------- text */

static void print_latencies(const struct settings *s, const struct histogram *h)
{
    printf("latency    p50 %" PRIu64 " us, p99 %" PRIu64 " us, p99.9 %" PRIu64
           " us, max %" PRIu64 " us (%s)\n",
           histogram_quantile(h, 0.5), histogram_quantile(h, 0.99),
           histogram_quantile(h, 0.999), h->max, latency_meanings[s->workload]);
}

static void print_errors(const struct result *r)
{
    for (size_t rc = 0; rc < RC_COUNT; rc++) {
        if (r->failures[rc] > 0) {
            printf("errors     %" PRIu64 " %s: %s\n", r->failures[rc], rc_names[rc],
                   lockd_strerror((enum lockd_rc)rc));
        }
    }
    if (r->gaps > 0) {
        printf("errors     %" PRIu64 " watches may have missed changes\n", r->gaps);
    }
}

static void print_work(const struct run *run)
{
    const struct settings *s = run->settings;
    const struct result *r = &run->result;
    printf("ops        %" PRIu64 " in %.2f s: %.0f a second, %" PRIu64 " errors\n", r->ops,
           r->seconds, (double)r->ops / r->seconds, errors_of(r));
    print_latencies(s, &r->latencies);
    if (s->rate > 0) {
        printf("rate       %u a second requested; %" PRIu64 " began late, %" PRIu64
               " were due at the end, but had not begun\n",
               s->rate, r->late, r->unbegun);
    }
    if (s->workload == WORKLOAD_APP) {
        printf("watches    %" PRIu64 " events\n", r->events);
    }
    if (s->workload == WORKLOAD_CACHED) {
        printf("cache      %" PRIu64 " reads were cache misses\n", r->missed);
    }
}

static void print_trials(const struct run *run)
{
    const struct histogram *h = &run->result.latencies;
    printf("%s %" PRIu64 " in %.1f s, %" PRIu64 " errors\n"
           "time       median %.3f s, worst %.3f s (%s)\n",
           run->settings->workload == WORKLOAD_RECONNECT ? "clients   " : "trials    ",
           run->result.ops, run->result.seconds, errors_of(&run->result),
           (double)histogram_quantile(h, 0.5) / 1e6, (double)h->max / 1e6,
           latency_meanings[run->settings->workload]);
}

/* Prints what each thread of the replica with the busiest one has used. */
static void print_threads(const struct result *r)
{
    const struct thread *busiest = &r->threads.of[0];
    printf("threads    of process %d:", (int)busiest->process);
    for (uint32_t i = 0; i < r->threads.count; i++) {
        const struct thread *t = &r->threads.of[i];
        if (t->process != busiest->process || t->cpu_us == 0) {
            continue;
        }
        printf("%s %s %.1f %%", i > 0 ? "," : "", t->name,
               (double)t->cpu_us / r->seconds / 1e4);
        if (r->ops > 0) {
            printf(" (%.2f us an operation)", (double)t->cpu_us / (double)r->ops);
        }
    }
    printf("\n");
}

static void print_usage(const struct run *run)
{
    const struct result *r = &run->result;
    const double ops = (double)r->ops, server_us = (double)r->used.server_cpu_us;
    if (r->used.server_rss_kib == 0) {
        return;
    }
    if (!has_trials(run->settings)) {
        printf("cpu        servers %.1f %% of a processor", server_us / r->seconds / 1e4);
        if (ops > 0) {
            printf(", %.1f us an operation; client %.1f us", server_us / ops,
                   (double)r->used.client_cpu_us / ops);
        }
        printf("\n");
        if (r->threads.count > 0) {
            print_threads(r);
        }
    }
    printf("memory     servers %.1f MiB together, %.1f MiB before\n",
           (double)r->used.server_rss_kib / 1024, (double)r->before.server_rss_kib / 1024);
}

static void print_run(const struct run *run)
{
    if (has_trials(run->settings)) {
        print_trials(run);
    } else if (run->settings->workload == WORKLOAD_IDLE) {
        printf("sessions   %u over %u connections for %.1f s, %" PRIu64 " lost\n",
               clients_of(run->settings), connections_of(run->settings), run->result.seconds,
               errors_of(&run->result));
    } else {
        print_work(run);
    }
    print_errors(&run->result);
    print_usage(run);
}

/* -------------------------------------------------------------------- reports */

void report_settings(const struct run *run)
{
    json_t *settings = options_json(run->settings);
    const char *name;
    json_t *value;
    FILE *file = text_output(run->settings);
    fprintf(file, "settings  ");
    json_object_foreach(settings, name, value)
    {
        char *text = json_dumps(value, JSON_ENCODE_ANY | JSON_REAL_PRECISION(6));
        fprintf(file, " %s=%s", name, text != NULL ? text : "?");
        free(text);
    }
    fprintf(file, "\ncell       %s%s%s\n", run->endpoints,
            run->cell != NULL ? ", started for this run in " : "",
            run->cell != NULL ? run->cell->folder : "");
    fflush(file);
    json_decref(settings);
}

bool report_run(const struct run *run, json_t *runs)
{
    json_t *object = run_to_json(run);
    bool ok = true;
    if (run->settings->output == OUTPUT_JSON) {
        ok = json_dumpf(object, stdout, JSON_COMPACT | JSON_REAL_PRECISION(6)) == 0;
        fputc('\n', stdout);
    } else {
        print_run(run);
    }
    ok = json_array_append_new(runs, object) == 0 && fflush(stdout) == 0 && ok;
    if (latency_meanings[run->settings->workload] != NULL && run->result.ops == 0) {
        return bench_fail("no operation succeeded");
    }
    return ok;
}

static int compare(const void *a, const void *b)
{
    const double x = *(const double *)a, y = *(const double *)b;
    return (x > y) - (x < y);
}

/* Prints the median and extremes of a member over all runs, if every run has it. */
static void print_median(FILE *file, const char *name, const json_t *runs)
{
    const size_t count = json_array_size(runs);
    double *values = calloc(count, sizeof *values);
    bool known = values != NULL;
    for (size_t i = 0; i < count && known; i++) {
        const json_t *value = json_object_get(json_array_get(runs, i), name);
        known = json_is_number(value);
        values[i] = json_number_value(value);
    }
    if (known) {
        qsort(values, count, sizeof *values, compare);
        fprintf(file, "  %-22s %12.1f (%.1f to %.1f)\n", name,
                (values[(count - 1) / 2] + values[count / 2]) / 2, values[0],
                values[count - 1]);
    }
    free(values);
}

void report_runs(const struct settings *s, const json_t *runs)
{
    static const char *const figures[] = {"ops_per_s",
                                          "p50_us",
                                          "p99_us",
                                          "p999_us",
                                          "max_us",
                                          "errors",
                                          "server_cpu_us_per_op",
                                          "busiest_cpu_us_per_op",
                                          "client_cpu_us_per_op",
                                          "server_cpu_us_per_s",
                                          "server_rss_kib"};
    fprintf(text_output(s), "medians of %zu runs, and their extremes\n", json_array_size(runs));
    for (size_t i = 0; i < sizeof figures / sizeof figures[0]; i++) {
        print_median(text_output(s), figures[i], runs);
    }
}
