/* SPDX-License-Identifier: Apache-2.0
 *
 * zkbench.c -- a load generator for servers that speak ZooKeeper's protocol.  zkbench.py and
 * table.py build and run it.
 *
 *     zkbench [-l] [-w SECONDS] HOST1,HOST2,HOST3 put|get|syncget|lock|handoff CLIENTS SECONDS
 *     zkbench [-w SECONDS] HOST1,HOST2,HOST3 app CLIENTS SECONDS
 *     zkbench HOST1,HOST2,HOST3 fill CLIENTS ZNODES
 *     zkbench HOST1,HOST2,HOST3 failover 1 PID
 *
 * The first two forms print operations per second, or with -l the median latency in
 * microseconds.  For a lock, that is the latency of the acquire.  -w sets the warm-up (default:
 * 1).  The third form prints the number of new znodes.  The last kills the process PID, and
 * prints the milliseconds until its client holds a lock again.
 *
 * -t CA,CERT,KEY names the PEM files for mutual TLS.  A lost connection then ends the program.
 *
 * Each client has its own session and one operation in progress.
 */
#include "tests/peers/measure.h"
#include "tests/peers/zk_app.h"
#include "tests/peers/zk_loops.h"
#include "tests/peers/zk_sessions.h"
#include "tests/peers/zk_tls.h"

#include <err.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <zookeeper/zookeeper.h>

enum {
    VALUE_BYTES = 256,
    SEQUENCE_DIGITS = 10, /* At the end of a sequential znode's name. */
};

static char value[VALUE_BYTES];
static double warm_up_ms = 1000;

static void ensure(const struct client *c, const char *path)
{
    const int rc = await(
        zoo_acreate(c->handle, path, value, VALUE_BYTES, &ZOO_OPEN_ACL_UNSAFE, 0, on_name, c));
    require(rc == ZNODEEXISTS ? ZOK : rc, path);
}

/* -------------------------------------------------------------- workloads */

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
    static long znodes;
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "/bench/%07ld", ++znodes);
    require(
        zoo_acreate(c->handle, path, value, VALUE_BYTES, &ZOO_OPEN_ACL_UNSAFE, 0, fill_done, c),
        "create");
}

static void home_created(int rc, const char *name, const void *context)
{
    (void)name;
    finish(rc == ZNODEEXISTS ? ZOK : rc, context);
}

static void ensure_home(struct client *c)
{
    require(zoo_acreate(c->handle, c->home, value, VALUE_BYTES, &ZOO_OPEN_ACL_UNSAFE, 0,
                        home_created, c),
            "create");
}

static double measure(void (*operation)(struct client *c), long seconds)
{
    run_loops(ensure_home, client_count);
    return measure_loops(operation, warm_up_ms, seconds);
}

/* --------------------------------------------------------------- failover */

static int64_t lock_owner;

static void on_stat(int rc, const struct Stat *stat, const void *context)
{
    lock_owner = rc == ZOK ? stat->ephemeralOwner : 0;
    on_void(rc, context);
}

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
           lock_owner == zoo_client_id(c->handle)->client_id;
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
            return measure(rates[i].operation, amount);
        }
    }
    if (strcmp(workload, "handoff") == 0) {
        for (int i = 0; i < client_count; i++) {
            snprintf(clients[i].home, sizeof clients[i].home, "/bench/handoff");
        }
        return measure(lock, amount);
    }
    if (strcmp(workload, "app") == 0) {
        return app_measure(warm_up_ms, amount);
    }
    if (strcmp(workload, "fill") == 0) {
        run_loops(fill, amount);
        return (double)amount;
    }
    if (strcmp(workload, "failover") == 0) {
        return measure_failover(&clients[0], (pid_t)amount);
    }
    errx(64, "unknown workload %s; use put, get, syncget, lock, handoff, app, fill or failover",
         workload);
}

static void split(char *list, int count, const char *noun, char **ret_items)
{
    for (int i = 0; i < count; i++) {
        ret_items[i] = strsep(&list, ",");
        if (ret_items[i] == NULL) {
            errx(64, "name %d %s, with commas between them", count, noun);
        }
    }
}

int main(int argc, char **argv)
{
    for (int option; (option = getopt(argc, argv, "lt:w:")) != -1;) {
        if (option == 'l') {
            prints_latency = true;
        } else if (option == 't') {
            char *files[3];
            split(optarg, 3, "files", files);
            tls_enable(files[0], files[1], files[2]);
        } else if (option == 'w') {
            warm_up_ms = (double)number(optarg, 0, SECONDS_MAX) * 1e3;
        } else {
            return 64;
        }
    }
    if (argc - optind != 4) {
        errx(64, "usage: zkbench [-l] [-t CA,CERT,KEY] [-w SECONDS] HOST1,HOST2,HOST3 WORKLOAD "
                 "CLIENTS AMOUNT");
    }
    char **words = argv + optind;
    char *hosts[SERVERS];
    split(words[0], SERVERS, "servers", hosts);
    const int count = (int)number(words[2], 1, CLIENTS_MAX);
    const long amount = number(words[3], 1, INT32_MAX);

    signal(SIGPIPE, SIG_IGN);
    memset(value, 'x', sizeof value);
    open_clients(count, hosts);
    ensure(&clients[0], "/bench");
    printf("%.1f\n", run(words[1], amount));
    for (int i = 0; i < client_count; i++) {
        zookeeper_close(clients[i].handle);
    }
    return 0;
}
