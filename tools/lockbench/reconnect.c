/* SPDX-License-Identifier: Apache-2.0
 *
 * reconnect.c -- how soon all clients are served again when the cell loses its master.
 *
 * Each client has a connection and a session of its own.  When the master is killed, each
 * requests a read that only a master can answer.  Its latency counts from the kill.  The run
 * continues until all leases that the old master has granted are over.  By then, every session
 * that was not renewed has ended.
 *
 * A process can have a limited number of descriptors, so several share the clients:
 *
 *     open sessions --> write to the pipe `up` --> idle --> the time of the kill is in the pipe
 *     `down` --> read --> wait --> write the outcome to `up`
 */
#include "tools/lockbench/clients.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    DESCRIPTORS = 5, /* Of each client, with a margin. */
    PROCESSES_MAX = 64,
    OPENED_AT_ONCE = 50, /* By each process. */
    IDLE_MS = 35000,     /* Between the last session and the kill: clients that use TLS open
                          * their spare connections meanwhile. */
    LEASE_MS = 12000,
    OUTLIVE_MS = LEASE_MS * 5 / 4,
    POLL_US = 1000000,
};

struct client {
    struct lockd_session *session;
    struct crowd *crowd;
    uint64_t latency_us;
    enum lockd_rc rc;
};

/* The clients of one process. */
struct crowd {
    struct clients clients;
    struct client *each;
    uint64_t killed_us;
    uint32_t served;
};

struct process {
    pid_t pid;
    int up, down;
    uint32_t clients;
};

/* ----------------------------------------------------------- in each process */

static enum lockd_rc begin_session(void *context, uint32_t item)
{
    struct crowd *c = context;
    const struct lockd_session_options options = {.size = sizeof options, .lease_ms = LEASE_MS};
    return lockd_session_open_async(clients_pick(&c->clients, item), &options, CALL_TIMEOUT_MS,
                                    clients_done, &c->clients, &c->each[item].session);
}

static void on_served(void *context, const struct lockd_answer *answer)
{
    struct client *client = context;
    client->latency_us = bench_now_us() - client->crowd->killed_us;
    client->rc = answer->rc;
    client->crowd->served++;
}

static bool read_again(struct crowd *c)
{
    for (uint32_t i = 0; i < c->clients.count; i++) {
        c->each[i].crowd = c;
        const enum lockd_rc rc =
            lockd_stat_node_async(c->clients.clients[i], "/ls/local", /* options= */ NULL,
                                  CALL_TIMEOUT_MS, on_served, &c->each[i]);
        if (rc != LOCKD_OK) {
            return bench_fail("client %u: %s", i, lockd_strerror(rc));
        }
    }
    while (c->served < c->clients.count && !c->clients.failed) {
        clients_poll(&c->clients, POLL_US);
    }
    return !c->clients.failed;
}

static bool await_kill(struct crowd *c, int down)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = NULL};
    if (epoll_ctl(c->clients.epoll, EPOLL_CTL_ADD, down, &event) != 0) {
        return bench_fail("epoll: %s", strerror(errno));
    }
    while (!c->clients.failed) {
        const ssize_t got = read(down, &c->killed_us, sizeof c->killed_us);
        if (got == (ssize_t)sizeof c->killed_us) {
            return epoll_ctl(c->clients.epoll, EPOLL_CTL_DEL, down, NULL) == 0;
        }
        if (got == 0 || errno != EAGAIN) {
            return false; /* The parent process has ended. */
        }
        clients_poll(&c->clients, POLL_US);
    }
    return false;
}

/* Sends what the parent reads in add_outcome(). */
static bool report(const struct crowd *c, int up)
{
    for (uint32_t i = 0; i < c->clients.count; i++) {
        const enum lockd_state state = lockd_session_state(c->each[i].session);
        const bool lost = state != LOCKD_SAFE && state != LOCKD_LEASE_LOW;
        const uint64_t outcome[2] = {c->each[i].latency_us,
                                     lost ? LOCKD_E_EXPIRED : c->each[i].rc};
        if (write(up, outcome, sizeof outcome) != (ssize_t)sizeof outcome) {
            return false;
        }
    }
    return true;
}

static bool open_clients(struct crowd *c, const char *endpoints, uint32_t clients)
{
    const bool ok = clients_open(&c->clients, endpoints, clients);
    c->clients.calls_max =
        OPENED_AT_ONCE; /* They come one after the other, and leave together. */
    return ok;
}

static bool run_crowd(const char *endpoints, uint32_t clients, int up, int down)
{
    struct crowd c = {.each = calloc(clients, sizeof *c.each)};
    return (c.each != NULL || bench_fail("not enough memory for %u clients", clients)) &&
           open_clients(&c, endpoints, clients) &&
           clients_call_all(&c.clients, "sessions", clients, begin_session, &c) &&
           write(up, "", 1) == 1 && await_kill(&c, down) && read_again(&c) &&
           (clients_poll_for(&c.clients, OUTLIVE_MS), !c.clients.failed) && report(&c, up);
}

/* ------------------------------------------------------------------ the parent */

static bool start_process(struct process *p, const char *endpoints)
{
    int up[2], down[2];
    if (pipe2(up, O_CLOEXEC) != 0 || pipe2(down, O_CLOEXEC | O_NONBLOCK) != 0) {
        return bench_fail("can't create a pipe: %s", strerror(errno));
    }
    p->pid = fork();
    if (p->pid == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        close(up[0]);
        close(down[1]);
        _exit(run_crowd(endpoints, p->clients, up[1], down[0]) ? 0 : 1);
    }
    close(up[1]);
    close(down[0]);
    p->up = up[0];
    p->down = down[1];
    return p->pid > 0 || bench_fail("can't start a process: %s", strerror(errno));
}

/* Reads `size` bytes, which arrive in parts.  False: the process has ended, with a message. */
static bool read_all(int fd, void *data, size_t size)
{
    size_t done = 0;
    while (done < size) {
        const ssize_t got = read(fd, (char *)data + done, size - done);
        if (got <= 0) {
            return false;
        }
        done += (size_t)got;
    }
    return true;
}

static bool add_outcome(const struct process *p, struct result *r)
{
    for (uint32_t i = 0; i < p->clients; i++) {
        uint64_t outcome[2];
        if (!read_all(p->up, outcome, sizeof outcome)) {
            return false;
        }
        r->failures[outcome[1]] += outcome[1] != LOCKD_OK;
        r->ops += outcome[1] == LOCKD_OK;
        histogram_add(&r->latencies, outcome[0]);
    }
    return true;
}

static uint32_t clients_per_process(void)
{
    struct rlimit limit;
    return getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_max < UINT32_MAX &&
                   limit.rlim_max > DESCRIPTORS
               ? (uint32_t)limit.rlim_max / DESCRIPTORS
               : 4000;
}

static bool kill_master(struct run *run, int master, const struct process *processes,
                        uint32_t count)
{
    if (master < 0) {
        return bench_fail("the cell has no master");
    }
    const uint64_t now_us = bench_now_us();
    cell_kill_replica(run->cell, (uint32_t)master);
    for (uint32_t i = 0; i < count; i++) {
        if (write(processes[i].down, &now_us, sizeof now_us) != (ssize_t)sizeof now_us) {
            return bench_fail("a process with clients has ended");
        }
    }
    return true;
}

bool reconnect_run(struct run *run)
{
    struct process processes[PROCESSES_MAX] = {{0}};
    const uint32_t each = clients_per_process(), clients = run->settings->clients;
    const uint32_t count = (clients + each - 1) / each;
    bool ok = count <= PROCESSES_MAX || bench_fail("too many clients for the available "
                                                   "descriptors");
    uint32_t started = 0;
    int master = -1;
    char byte;
    ok = ok && cell_await_synced(run->cell);
    for (uint32_t left = clients; ok && started < count; started++) {
        processes[started].clients = left / (count - started);
        left -= processes[started].clients;
        ok = start_process(&processes[started], run->endpoints);
    }
    for (uint32_t i = 0; ok && i < started; i++) {
        ok = read_all(processes[i].up, &byte, 1);
    }
    if (ok) {
        usleep(IDLE_MS * 1000);
        meter_begin(run);
        master = cell_master(run->cell);
        ok = kill_master(run, master, processes, started);
    }
    for (uint32_t i = 0; i < started; i++) {
        ok = ok && add_outcome(&processes[i], &run->result);
        close(processes[i].up);
        close(processes[i].down);
        ok = (processes[i].pid <= 0 || waitpid(processes[i].pid, NULL, 0) > 0) && ok;
    }
    ok =
        ok && cell_start_replica(run->cell, (uint32_t)master); /* Else its memory is unknown. */
    meter_end(run);
    return ok;
}
