/* SPDX-License-Identifier: Apache-2.0
 *
 * failover.c -- the gap in service when the cell loses its master.
 *
 * One client acquires and releases a lock repeatedly.  Between two cycles a signal is sent to
 * the master.  The gap is the longest time after the signal in which no acquire was granted.
 * It may begin later than the signal: after SIGTERM the master serves until another replica
 * can take over.
 *
 * Further clients put all the time, in a process of their own.
 */
#include "tools/lockbench/clients.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define NAME BENCH_FOLDER "/failover"

enum {
    MEASURED_MS = 1000, /* Minimum time from the signal to the end of a trial. */
    LOAD_SECONDS = 30 * 86400,
};

static const int signals[LOSSES_COUNT] = {
    [LOSS_KILL] = SIGKILL, [LOSS_STOP] = SIGSTOP, [LOSS_TERM] = SIGTERM};

/* Acquires and releases the lock once.  Returns the time of the grant; 0: there was none. */
static uint64_t cycle(const struct solo *s, struct result *r)
{
    static const struct lockd_lock_options options = {.size = sizeof options, .create = true};
    struct lockd_lock *lock = NULL;
    enum lockd_rc rc = lockd_acquire(s->session, NAME, &options, CALL_TIMEOUT_MS, &lock);
    const uint64_t granted_us = rc == LOCKD_OK ? bench_now_us() : 0;
    if (rc == LOCKD_OK) {
        rc = lockd_release(lock, CALL_TIMEOUT_MS);
    }
    lockd_lock_free(lock);
    r->failures[rc] += rc != LOCKD_OK;
    return granted_us;
}

/* False: the run must end.  A message was printed. */
static bool can_continue(const struct solo *s)
{
    return (!bench_interrupted() || bench_fail("interrupted")) &&
           (lockd_session_state(s->session) != LOCKD_EXPIRED ||
            bench_fail("the session was lost with the master"));
}

static bool has_new_master(const struct cell *c, int lost)
{
    const int master = cell_master(c);
    return master >= 0 && master != lost;
}

/* Sends the signal to `lost`, the master, and measures the gap.  False: it failed with a
 * message. */
static bool measure_gap(const struct solo *s, struct run *run, int lost, uint64_t *ret_gap_us)
{
    const uint64_t begun_us = bench_now_us();
    uint64_t last_us = begun_us, gap_us = 0;
    kill(run->cell->pids[lost], signals[run->settings->loss]);
    while (can_continue(s)) {
        const uint64_t granted_us = cycle(s, &run->result);
        if (granted_us == 0) {
            continue;
        }
        gap_us = granted_us - last_us > gap_us ? granted_us - last_us : gap_us;
        last_us = granted_us;
        if (granted_us - begun_us >= (uint64_t)MEASURED_MS * 1000) {
            if (has_new_master(run->cell, lost)) {
                *ret_gap_us = gap_us;
                return true;
            }
            /* has_new_master() may have waited for a stopped replica.  This time isn't part
             * of a gap. */
            last_us = bench_now_us();
        }
    }
    return false;
}

static bool restore_replica(struct run *run, int lost)
{
    if (run->settings->loss == LOSS_STOP) {
        kill(run->cell->pids[lost], SIGCONT);
        return true;
    }
    cell_kill_replica(run->cell, (uint32_t)lost);
    return cell_start_replica(run->cell, (uint32_t)lost);
}

static bool find_master(const struct run *run, int *ret_master)
{
    *ret_master = cell_master(run->cell);
    return *ret_master >= 0 || bench_fail("the cell has no master");
}

/* Kills the master, starts its replica again at once, and waits for the next grant.  Adds that
 * time to `gap_us`. */
static bool kill_and_restart(const struct solo *s, struct run *run, uint64_t *gap_us)
{
    int master;
    if (!find_master(run, &master)) {
        return false;
    }
    const uint64_t begun_us = bench_now_us();
    if (!restore_replica(run, master)) {
        return false;
    }
    uint64_t granted_us = 0;
    while (granted_us == 0 && can_continue(s)) {
        granted_us = cycle(s, &run->result);
    }
    *gap_us += granted_us - begun_us;
    return granted_us != 0;
}

static bool run_trial(const struct solo *s, struct run *run)
{
    uint64_t earlier_us = 0, gap_us = 0;
    int master;
    if (!cell_await_synced(run->cell)) {
        return false;
    }
    cycle(s, &run->result); /* Makes the client find the master. */
    for (uint32_t death = 1; death < run->settings->deaths; death++) {
        if (!kill_and_restart(s, run, &earlier_us)) {
            return false;
        }
    }
    if (!find_master(run, &master) || !measure_gap(s, run, master, &gap_us) ||
        !restore_replica(run, master)) {
        return false;
    }
    histogram_add(&run->result.latencies, earlier_us + gap_us);
    run->result.ops++;
    return true;
}

/* Starts the process of the other clients.  Call it before this one has threads. */
static bool start_load(const struct run *run, pid_t *ret_pid)
{
    *ret_pid = run->settings->clients > 1 ? fork() : 0;
    if (run->settings->clients > 1 && *ret_pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        struct settings settings = *run->settings;
        settings.workload = WORKLOAD_PUT;
        settings.clients--;
        settings.seconds = LOAD_SECONDS;
        load_run(&(struct run){.settings = &settings, .endpoints = run->endpoints});
        _exit(1);
    }
    return *ret_pid >= 0 || bench_fail("can't start a process: %s", strerror(errno));
}

/* False: the load had ended by itself, with a message. */
static bool end_load(pid_t pid)
{
    int status = 0;
    return pid <= 0 ||
           (kill(pid, SIGKILL) == 0 && waitpid(pid, &status, 0) == pid && WIFSIGNALED(status));
}

bool failover_run(struct run *run)
{
    struct solo s = {.client = NULL};
    pid_t load;
    bool ok = start_load(run, &load) && solo_open(&s, run->endpoints, /* cache= */ false) &&
              solo_make_folder(&s);
    if (ok && load > 0) {
        usleep(MEASURED_MS * 1000); /* Its clients connect and begin. */
    }
    meter_begin(run);
    for (uint32_t i = 0; ok && i < run->settings->trials; i++) {
        ok = run_trial(&s, run);
    }
    meter_end(run);
    solo_close(&s);
    return end_load(load) && ok;
}
