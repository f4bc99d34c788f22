/* SPDX-License-Identifier: Apache-2.0
 *
 * zkbench.c -- a load generator for servers that speak ZooKeeper's protocol.  zkbench.py and
 * table.py build and run it.
 *
 *     zkbench [-l] [-w SECONDS] HOST1,HOST2,HOST3 put|get|syncget|lock|handoff CLIENTS SECONDS
 *     zkbench HOST1,HOST2,HOST3 fill CLIENTS ZNODES
 *     zkbench HOST1,HOST2,HOST3 failover 1 PID
 *
 * The first form prints operations per second, or with -l the median latency in microseconds.
 * For a lock, that is the latency of the acquire.  -w sets the warm-up (default: 1).  The second
 * form prints the number of new znodes.  The last kills the process PID, and prints the
 * milliseconds until its client holds a lock again.
 *
 * Each client has its own session and one operation in progress.  The sessions are spread over
 * the servers.  They use ZooKeeper's single-threaded C library, and share one epoll loop.
 */
#include "tests/peers/measure.h"

#include <err.h>
#include <errno.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

enum {
    SERVERS = 3,
    CLIENTS_MAX = 4096,
    VALUE_BYTES = 256,
    PATH_BYTES = 128,
    SESSION_TIMEOUT_MS = 12000,
    SEQUENCE_DIGITS = 10, /* At the end of a sequential znode's name. */
    TICK_MS = 5,
    CONNECTING_MAX = 32, /* More could overflow ZooKeeper's listen backlog. */
};

struct client {
    zhandle_t *handle;
    int fd; /* The socket that epoll watches, or -1. */
    uint32_t events;
    double due_ms;             /* When the library wants to ping or reconnect. */
    char home[PATH_BYTES / 2]; /* The client's own znode, or the shared lock. */
    char lock[PATH_BYTES];     /* The child of `home` that the client has created. */
    double begun_ms;           /* When the current operation began. */
};

static struct client clients[CLIENTS_MAX];
static int client_count;
static int epoll_fd;
static char value[VALUE_BYTES];
static double warm_up_ms = 1000;
static bool prints_latency;
static struct latencies latencies;

static void require(int rc, const char *operation)
{
    if (rc != ZOK) {
        errx(1, "%s: %s", operation, zerror(rc));
    }
}

/* --------------------------------------------------------------- sessions */

static bool is_connected(const struct client *c)
{
    return zoo_state(c->handle) == ZOO_CONNECTED_STATE;
}

/* Runs the library's timers, and passes its interest in the socket on to epoll. */
static void arm(struct client *c)
{
    int fd = -1;
    int interest = 0;
    struct timeval timeout = {0};
    const int rc = zookeeper_interest(c->handle, &fd, &interest, &timeout);
    c->due_ms = now_ms() + (double)timeout.tv_sec * 1e3 + (double)timeout.tv_usec / 1e3;
    if (rc != ZOK || fd < 0) {
        c->fd = -1;
        return;
    }
    struct epoll_event event = {.data.ptr = c};
    event.events |= (interest & ZOOKEEPER_READ) != 0 ? EPOLLIN : 0;
    event.events |= (interest & ZOOKEEPER_WRITE) != 0 ? EPOLLOUT : 0;
    if (fd == c->fd && event.events == c->events && is_connected(c)) {
        return;
    }
    if (epoll_ctl(epoll_fd, EPOLL_CTL_MOD, fd, &event) != 0 &&
        (errno != ENOENT || epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0)) {
        err(1, "epoll_ctl");
    }
    c->fd = fd;
    c->events = event.events;
}

static void loop_once(int timeout_ms)
{
    static double ticked_ms;
    struct epoll_event ready[512];
    const int count = epoll_wait(epoll_fd, ready, sizeof ready / sizeof *ready, timeout_ms);
    for (int i = 0; i < count; i++) {
        struct client *c = ready[i].data.ptr;
        int events = (ready[i].events & EPOLLOUT) != 0 ? ZOOKEEPER_WRITE : 0;
        events |= (ready[i].events & (EPOLLIN | EPOLLHUP | EPOLLERR)) != 0 ? ZOOKEEPER_READ : 0;
        if (zookeeper_process(c->handle, events) != ZOK) {
            c->fd = -1;
        }
        arm(c);
    }
    const double now = now_ms();
    if (now - ticked_ms < TICK_MS) {
        return;
    }
    ticked_ms = now;
    for (int i = 0; i < client_count; i++) {
        if (now >= clients[i].due_ms) {
            arm(&clients[i]);
        }
    }
}

static void loop_for(double ms)
{
    for (const double end = now_ms() + ms; now_ms() < end;) {
        loop_once(TICK_MS);
    }
}

static void await_session(const struct client *c)
{
    while (!is_connected(c)) {
        loop_once(TICK_MS);
    }
}

static void open_clients(int count, char *const hosts[SERVERS])
{
    zoo_set_debug_level(0);
    zoo_deterministic_conn_order(1);
    while (client_count < count) {
        const int i = client_count++;
        struct client *c = &clients[i];
        char list[256];
        snprintf(list, sizeof list, "%s,%s,%s", hosts[i % SERVERS], hosts[(i + 1) % SERVERS],
                 hosts[(i + 2) % SERVERS]);
        c->handle = zookeeper_init(list, /* watcher= */ NULL, SESSION_TIMEOUT_MS,
                                   /* clientid= */ NULL, c, 0);
        if (c->handle == NULL) {
            err(1, "%s", list);
        }
        /* By default, the library calls getaddrinfo() in each turn of the loop. */
        zoo_set_servers_resolution_delay(c->handle, -1);
        c->fd = -1;
        snprintf(c->home, sizeof c->home, "/bench/%05d", i);
        arm(c);
        if (i >= CONNECTING_MAX) {
            await_session(&clients[i - CONNECTING_MAX]);
        }
    }
    for (int i = 0; i < count; i++) {
        await_session(&clients[i]);
    }
}

/* ------------------------------------------------------ one call at a time */

static struct {
    bool done;
    int rc;
    int64_t owner;
} reply;

static void on_void(int rc, const void *context)
{
    (void)context;
    reply.done = true;
    reply.rc = rc;
}

static void on_name(int rc, const char *name, const void *context)
{
    (void)name;
    on_void(rc, context);
}

static void on_stat(int rc, const struct Stat *stat, const void *context)
{
    reply.owner = rc == ZOK ? stat->ephemeralOwner : 0;
    on_void(rc, context);
}

/* Takes the result of sending a request, and returns the request's result. */
static int await(int sent)
{
    for (reply.done = false; sent == ZOK && !reply.done;) {
        loop_once(TICK_MS);
    }
    return sent == ZOK ? reply.rc : sent;
}

static void ensure(const struct client *c, const char *path)
{
    const int rc = await(
        zoo_acreate(c->handle, path, value, VALUE_BYTES, &ZOO_OPEN_ACL_UNSAFE, 0, on_name, c));
    require(rc == ZNODEEXISTS ? ZOK : rc, path);
}

/* ------------------------------------------------------------ closed loops */

static void (*begin)(struct client *c);
static long begun;
static long begun_max;
static long finished;

static void begin_next(struct client *c)
{
    if (begun < begun_max) {
        begun++;
        c->begun_ms = prints_latency ? now_ms() : 0;
        begin(c);
    }
}

static void record_latency(const struct client *c)
{
    if (prints_latency) {
        latencies_add(&latencies, now_ms() - c->begun_ms);
    }
}

static void finish(int rc, const void *context)
{
    require(rc, "an operation failed");
    finished++;
    begin_next((struct client *)context);
}

static void put_done(int rc, const struct Stat *stat, const void *context)
{
    (void)stat;
    record_latency(context);
    finish(rc, context);
}

static void put(struct client *c)
{
    require(zoo_aset(c->handle, c->home, value, VALUE_BYTES, -1, put_done, c), "set");
}

static void get_done(int rc, const char *data, int bytes, const struct Stat *stat,
                     const void *context)
{
    (void)data, (void)stat;
    record_latency(context);
    finish(rc == ZOK && bytes != VALUE_BYTES ? ZDATAINCONSISTENCY : rc, context);
}

static void get(struct client *c)
{
    require(zoo_aget(c->handle, "/bench", /* watch= */ 0, get_done, c), "get");
}

static void sync_done(int rc, const char *name, const void *context)
{
    (void)name, (void)context;
    require(rc, "sync");
}

/* The get follows at once, because the requests of a session keep their order. */
static void sync_and_get(struct client *c)
{
    require(zoo_async(c->handle, "/bench", sync_done, c), "sync");
    get(c);
}

static void list_contenders(struct client *c);

static void predecessor_changed(zhandle_t *handle, int type, int state, const char *path,
                                void *context)
{
    (void)handle, (void)state, (void)path;
    if (type == ZOO_DELETED_EVENT) {
        list_contenders(context);
    }
}

static void predecessor_read(int rc, const char *data, int bytes, const struct Stat *stat,
                             const void *context)
{
    (void)data, (void)bytes, (void)stat;
    if (rc == ZNONODE) {
        list_contenders((struct client *)context);
    } else {
        require(rc, "watch");
    }
}

static bool precedes(const char *a, const char *b)
{
    return strcmp(a + strlen(a) - SEQUENCE_DIGITS, b + strlen(b) - SEQUENCE_DIGITS) < 0;
}

static void lock_listed(int rc, const struct String_vector *children, const void *context)
{
    struct client *c = (struct client *)context;
    require(rc, "getChildren");
    const char *predecessor = NULL;
    for (int i = 0; i < children->count; i++) {
        const char *child = children->data[i];
        if (precedes(child, c->lock) && (predecessor == NULL || precedes(predecessor, child))) {
            predecessor = child;
        }
    }
    if (predecessor == NULL) {
        record_latency(c);
        require(zoo_adelete(c->handle, c->lock, -1, finish, c), "delete");
        return;
    }
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "%s/%s", c->home, predecessor);
    require(zoo_awget(c->handle, path, predecessor_changed, c, predecessor_read, c), "watch");
}

static void list_contenders(struct client *c)
{
    require(zoo_aget_children(c->handle, c->home, /* watch= */ 0, lock_listed, c),
            "getChildren");
}

static void lock_created(int rc, const char *name, const void *context)
{
    struct client *c = (struct client *)context;
    require(rc, "create");
    snprintf(c->lock, sizeof c->lock, "%s", name);
    list_contenders(c);
}

/* ZooKeeper's recipe: create, list, wait for the predecessor if there is one, and delete. */
static void lock(struct client *c)
{
    char prefix[PATH_BYTES];
    snprintf(prefix, sizeof prefix, "%s/%016llx-lock-", c->home,
             (unsigned long long)zoo_client_id(c->handle)->client_id);
    require(zoo_acreate(c->handle, prefix, "", 0, &ZOO_OPEN_ACL_UNSAFE,
                        ZOO_EPHEMERAL | ZOO_SEQUENCE, lock_created, c),
            "create");
}

static void fill_done(int rc, const char *name, const void *context)
{
    (void)name;
    finish(rc, context);
}

static void fill(struct client *c)
{
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "/bench/%07ld", begun);
    require(
        zoo_acreate(c->handle, path, value, VALUE_BYTES, &ZOO_OPEN_ACL_UNSAFE, 0, fill_done, c),
        "create");
}

static void start_loops(void (*operation)(struct client *c), long count)
{
    begin = operation;
    begun_max = count;
    for (int i = 0; i < client_count; i++) {
        begin_next(&clients[i]);
    }
}

static double finish_loops(void)
{
    while (finished < begun) {
        loop_once(TICK_MS);
    }
    return (double)finished;
}

static double measure_loops(void (*operation)(struct client *c), long seconds)
{
    for (int i = 0; i < client_count; i++) {
        ensure(&clients[i], clients[i].home);
    }
    start_loops(operation, INT64_MAX);
    loop_for(warm_up_ms);
    latencies.count = 0;
    const long before = finished;
    const double start_ms = now_ms();
    loop_for((double)seconds * 1e3);
    const double rate = (double)(finished - before) * 1e3 / (now_ms() - start_ms);
    begun_max = begun;
    finish_loops();
    return prints_latency ? latencies_median_us(&latencies) : rate;
}

/* --------------------------------------------------------------- failover */

/* The lock is one ephemeral znode.  Returns whether the client holds it. */
static bool try_acquire(const struct client *c)
{
    if (is_unrecoverable(c->handle) != ZOK) {
        errx(1, "the session has expired during the failover");
    }
    if (!is_connected(c)) {
        return false;
    }
    const int rc = await(zoo_acreate(c->handle, "/bench/failover", "", 0, &ZOO_OPEN_ACL_UNSAFE,
                                     ZOO_EPHEMERAL, on_name, c));
    if (rc != ZNODEEXISTS) {
        return rc == ZOK;
    }
    /* The reply to an earlier attempt may have been lost. */
    return await(zoo_aexists(c->handle, "/bench/failover", /* watch= */ 0, on_stat, c)) ==
               ZOK &&
           reply.owner == zoo_client_id(c->handle)->client_id;
}

static void acquire(const struct client *c)
{
    while (!try_acquire(c)) {
        loop_once(1);
    }
}

static double measure_failover(const struct client *c, pid_t master)
{
    for (const double end = now_ms() + warm_up_ms; now_ms() < end;) {
        acquire(c);
        require(await(zoo_adelete(c->handle, "/bench/failover", -1, on_void, c)), "delete");
    }
    const double start_ms = now_ms();
    if (kill(master, SIGKILL) != 0) {
        err(1, "kill %d", master);
    }
    acquire(c);
    return now_ms() - start_ms;
}

/* ------------------------------------------------------------------- main */

static double run(const char *workload, long amount)
{
    static const struct {
        const char *name;
        void (*operation)(struct client *c);
    } rates[] = {{"put", put}, {"get", get}, {"syncget", sync_and_get}, {"lock", lock}};

    for (size_t i = 0; i < sizeof rates / sizeof *rates; i++) {
        if (strcmp(workload, rates[i].name) == 0) {
            return measure_loops(rates[i].operation, amount);
        }
    }
    if (strcmp(workload, "handoff") == 0) {
        for (int i = 0; i < client_count; i++) {
            snprintf(clients[i].home, sizeof clients[i].home, "/bench/handoff");
        }
        return measure_loops(lock, amount);
    }
    if (strcmp(workload, "fill") == 0) {
        start_loops(fill, amount);
        return finish_loops();
    }
    if (strcmp(workload, "failover") == 0) {
        return measure_failover(&clients[0], (pid_t)amount);
    }
    errx(64, "unknown workload %s; use put, get, syncget, lock, handoff, fill or failover",
         workload);
}

int main(int argc, char **argv)
{
    for (int option; (option = getopt(argc, argv, "lw:")) != -1;) {
        if (option == 'l') {
            prints_latency = true;
        } else if (option == 'w') {
            warm_up_ms = (double)number(optarg, 0, SECONDS_MAX) * 1e3;
        } else {
            return 64;
        }
    }
    if (argc - optind != 4) {
        errx(64, "usage: zkbench [-l] [-w SECONDS] HOST1,HOST2,HOST3 WORKLOAD CLIENTS AMOUNT");
    }
    char **words = argv + optind;
    char *hosts[SERVERS];
    for (int i = 0; i < SERVERS; i++) {
        hosts[i] = strsep(&words[0], ",");
        if (hosts[i] == NULL) {
            errx(64, "name %d servers, with commas between them", SERVERS);
        }
    }
    const int count = (int)number(words[2], 1, CLIENTS_MAX);
    const long amount = number(words[3], 1, INT32_MAX);

    signal(SIGPIPE, SIG_IGN);
    memset(value, 'x', sizeof value);
    epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (epoll_fd < 0) {
        err(1, "epoll_create1");
    }
    open_clients(count, hosts);
    ensure(&clients[0], "/bench");
    printf("%.1f\n", run(words[1], amount));
    for (int i = 0; i < client_count; i++) {
        zookeeper_close(clients[i].handle);
    }
    return 0;
}
