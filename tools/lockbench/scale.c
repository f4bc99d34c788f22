/* SPDX-License-Identifier: Apache-2.0
 *
 * scale.c -- the memory that each item in a large cell needs, and whether all items survive
 * the loss of the master.
 *
 * A few clients fill the cell, one kind of item after the other (contents_kinds).  After each
 * kind the memory of every replica is read.  Its growth, divided by the number of items, is
 * the memory that one item needs.
 *
 * Then the master is killed.  A client repeats a write until it is acknowledged, and writes a
 * sample of the watched files.  Every watch of these files must report the change.  After all
 * leases that the old master granted have ended, all sessions and locks must still exist.
 */
#include "tools/lockbench/contents.h"

#include <assert.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    POLL_US = 10000,
    SETTLE_MS = 2000,    /* Until memory is stable enough to be read. */
    FAILOVER_MS = 60000, /* Timeout for all watches to be set again and to report. */
    OUTLIVE_MS = CONTENTS_LEASE_MS * 3 / 2, /* Longer than any lease of the old master. */
    SAMPLE_MAX = 1000,
    STEPS_MAX = CONTENTS_KINDS + 1,
};

/* The memory of the replicas after a step. */
struct step {
    const char *what;
    uint32_t items;
    double seconds;
    uint64_t resident[CELL_REPLICAS_MAX];
};

struct scale {
    const struct settings *settings;
    struct cell *cell;
    struct contents contents;

    struct step steps[STEPS_MAX];
    uint32_t steps_count;
    int master; /* The replica that was killed, from 0; -1: none yet. */
    uint64_t killed_us;

    /* When the first write was acknowledged, all watches were set again, and the whole sample
     * had reported.  They count from the kill. */
    uint64_t acknowledged_us, set_us, changed_us;

    uint32_t watched_files;
    uint32_t sample; /* The number of files in the sample. */
    struct losses lost;
};

/* Adds a step, with the memory that the replicas use. */
static void add_step(struct scale *s, const char *what, uint32_t items, double seconds)
{
    assert(s->steps_count < STEPS_MAX);
    struct step *step = &s->steps[s->steps_count++];
    *step = (struct step){.what = what, .items = items, .seconds = seconds};
    for (uint32_t i = 0; i < s->cell->count; i++) {
        step->resident[i] = meter_resident_bytes(s->cell->pids[i]);
    }
}

/* Makes one kind of item after the other, and reads the memory after each. */
static bool make_all(struct scale *s)
{
    for (uint32_t kind = 0; kind < CONTENTS_KINDS; kind++) {
        const uint64_t begun_us = bench_now_us();
        if (!contents_make(&s->contents, kind)) {
            return false;
        }
        const double seconds = (double)(bench_now_us() - begun_us) / 1e6;
        clients_poll_for(&s->contents.clients, SETTLE_MS);
        add_step(s, contents_kinds[kind], contents_items(&s->contents, kind), seconds);
    }
    return !s->contents.clients.failed;
}

/* ----------------------------------------------------------------- fail-over */

struct write_result {
    bool done;
    enum lockd_rc rc;
};

static void on_written(void *context, const struct lockd_answer *answer)
{
    struct write_result *result = context;
    *result = (struct write_result){.done = true, .rc = answer->rc};
}

/* Repeats a write until it is acknowledged. */
static bool write_until_acknowledged(struct scale *s)
{
    struct write_result result = {.rc = LOCKD_E_UNAVAILABLE};
    while (result.rc != LOCKD_OK && !s->contents.clients.failed) {
        result.done = false;
        const enum lockd_rc rc = lockd_put_async(
            s->contents.clients.clients[0], /* session= */ NULL, CONTENTS_FOLDER "/alive", "1",
            1, LOCKD_ANY, FAILOVER_MS, on_written, &result);
        if (rc != LOCKD_OK) {
            return bench_fail("can't begin a write: %s", lockd_strerror(rc));
        }
        while (!result.done) {
            clients_poll(&s->contents.clients, POLL_US);
        }
        if (result.rc != LOCKD_OK && result.rc != LOCKD_E_UNKNOWN) {
            return bench_fail("a write after the loss of the master: %s",
                              lockd_strerror(result.rc));
        }
    }
    return !s->contents.clients.failed;
}

static bool all_watches_set(const struct scale *s)
{
    for (uint32_t i = 0; i < s->settings->watches; i++) {
        if (!lockd_watch_current(s->contents.watchers[i].watch)) {
            return false;
        }
    }
    return true;
}

/* The number of a file in the sample, which is spread evenly over the watched files. */
static uint32_t sample_file(const struct scale *s, uint32_t item)
{
    return (uint32_t)((uint64_t)item * s->watched_files / s->sample);
}

static uint32_t count_sample_watches(const struct scale *s)
{
    const uint32_t nodes = s->settings->nodes;
    uint32_t count = 0;
    for (uint32_t i = 0; i < s->sample; i++) {
        /* The file has the watches `file`, `file` + `nodes`, `file` + 2 * `nodes`, ... */
        count += (s->settings->watches - sample_file(s, i) + nodes - 1) / nodes;
    }
    return count;
}

/* Waits until every watch is set again, and all watches of the sample have reported. */
static bool wait_watches(struct scale *s)
{
    const uint32_t expected = count_sample_watches(s);
    const uint64_t until = bench_now_us() + (uint64_t)FAILOVER_MS * 1000;
    while (!s->contents.clients.failed && (s->set_us == 0 || s->changed_us == 0)) {
        const uint64_t now = bench_now_us();
        if (now > until) {
            return bench_fail(
                "after %d s, only %u of %u watches of the sample had reported a write",
                FAILOVER_MS / 1000, s->contents.changed, expected);
        }
        if (s->set_us == 0 && all_watches_set(s)) {
            s->set_us = now - s->killed_us;
        }
        if (s->changed_us == 0 && s->contents.changed >= expected) {
            s->changed_us = now - s->killed_us;
        }
        clients_poll(&s->contents.clients, POLL_US);
    }
    return !s->contents.clients.failed;
}

/* Kills the master and measures how the cell recovers. */
static bool fail_over(struct scale *s)
{
    const uint32_t watches = s->settings->watches, nodes = s->settings->nodes;
    s->watched_files = watches < nodes ? watches : nodes;
    s->sample = s->watched_files < SAMPLE_MAX ? s->watched_files : SAMPLE_MAX;
    s->master = cell_master(s->cell);
    if (s->master < 0) {
        return bench_fail("the cell has no master");
    }
    s->killed_us = bench_now_us();
    cell_kill_replica(s->cell, (uint32_t)s->master);
    if (!write_until_acknowledged(s)) {
        return false;
    }
    s->acknowledged_us = bench_now_us() - s->killed_us;
    for (uint32_t i = 0; i < s->sample; i++) {
        if (fill_node(&s->contents.fill, sample_file(s, i)) != LOCKD_OK) {
            return bench_fail("can't begin a write to the sample");
        }
    }
    if (!wait_watches(s)) {
        return false;
    }
    clients_poll_for(&s->contents.clients, OUTLIVE_MS);
    add_step(s, "after fail-over", 0, 0);
    s->lost = contents_count_losses(&s->contents);
    return !s->contents.clients.failed;
}

/* -------------------------------------------------------------------- report */

/* The memory that one item of a step needs on a replica. */
static double bytes_per_item(const struct scale *s, uint32_t step, uint32_t replica)
{
    const struct step *now = &s->steps[step], *before = &s->steps[step - 1];
    return ((double)now->resident[replica] - (double)before->resident[replica]) / now->items;
}

static void print_steps(const struct scale *s)
{
    printf("%-16s %8s %8s  bytes on each replica, and per item\n", "", "items", "seconds");
    for (uint32_t i = 0; i < s->steps_count; i++) {
        const struct step *step = &s->steps[i];
        printf("%-16s %8u %8.1f ", step->what, step->items, step->seconds);
        for (uint32_t r = 0; r < s->cell->count; r++) {
            printf("  %12" PRIu64, step->resident[r]);
            if (step->items > 0 && i > 0) {
                printf(" %7.0f", bytes_per_item(s, i, r));
            } else {
                printf(" %7s", "-");
            }
        }
        printf("\n");
    }
}

static void print_simple(const struct scale *s)
{
    print_steps(s);
    printf("\n"
           "master     replica %d, killed\n"
           "write      acknowledged after %.2f s\n"
           "watches    all re-established after %.2f s; %u of the sample had reported after %.2f "
           "s; %u gaps\n"
           "lost       %u of %u sessions, %u of %u locks, %u of %u waiters\n",
           s->master + 1, (double)s->acknowledged_us / 1e6, (double)s->set_us / 1e6,
           s->contents.changed, (double)s->changed_us / 1e6, s->contents.gaps, s->lost.sessions,
           s->settings->sessions, s->lost.locks, s->settings->locks, s->lost.waiters,
           s->settings->waiters);
}

static json_t *step_to_json(const struct scale *s, uint32_t number)
{
    const struct step *step = &s->steps[number];
    json_t *resident = json_array(), *each = json_array();
    for (uint32_t r = 0; r < s->cell->count; r++) {
        json_array_append_new(resident, json_integer((json_int_t)step->resident[r]));
        if (step->items > 0 && number > 0) {
            json_array_append_new(each, json_real(bytes_per_item(s, number, r)));
        }
    }
    return json_pack("{s:s, s:I, s:f, s:o, s:o}", "step", step->what, "items",
                     (json_int_t)step->items, "seconds", step->seconds, "resident_bytes",
                     resident, "bytes_per_item", each);
}

static void print_json(const struct scale *s)
{
    json_t *steps = json_array();
    for (uint32_t i = 0; i < s->steps_count; i++) {
        json_array_append_new(steps, step_to_json(s, i));
    }
    json_t *object = json_pack(
        "{s:o, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:o}", "steps", steps, "master",
        (json_int_t)s->master + 1, "write_acknowledged_us", (json_int_t)s->acknowledged_us,
        "watches_set_us", (json_int_t)s->set_us, "sample_told_us", (json_int_t)s->changed_us,
        "sample_told", (json_int_t)s->contents.changed, "gaps", (json_int_t)s->contents.gaps,
        "sessions_lost", (json_int_t)s->lost.sessions, "locks_lost", (json_int_t)s->lost.locks,
        "waiters_lost", (json_int_t)s->lost.waiters, "settings", options_json(s->settings));
    json_dumpf(object, stdout, JSON_COMPACT | JSON_REAL_PRECISION(6));
    json_decref(object);
    fputc('\n', stdout);
}

/* ----------------------------------------------------------------------- run */

bool scale_run(struct run *run)
{
    struct scale s = {.settings = run->settings, .cell = run->cell, .master = -1};
    bool ok =
        contents_open(&s.contents, run->settings, run->endpoints, run->settings->clients) &&
        make_all(&s) && fail_over(&s);
    if (ok && s.settings->output == OUTPUT_JSON) {
        print_json(&s);
    } else if (s.steps_count > 0) {
        print_simple(&s);
    }
    if (ok && s.lost.sessions + s.lost.locks + s.lost.waiters > 0) {
        ok = bench_fail("sessions, locks or waiters were lost");
    }
    contents_close(&s.contents);
    return ok && fflush(stdout) == 0;
}
