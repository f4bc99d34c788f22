/* SPDX-License-Identifier: Apache-2.0
 *
 * zk_app.c -- the mixed workload, with ZooKeeper's cheapest recipes.  Its locks are
 * uncontended, so each is one ephemeral znode without a queue.
 */
#include "tests/peers/zk_app.h"

#include "tests/peers/measure.h"
#include "tests/peers/zk_loops.h"
#include "tests/peers/zk_sessions.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    KEYS = 10000,
    KEYS_PER_BATCH = 100,
    WATCHES_PER_CLIENT = 4,
    GET_PERCENT = 70,
    PUT_PERCENT = 20,
    ORDER_PERCENT = 9, /* The remaining operations are elections. */
    ELECTION_BYTES = 10000,
    POOL_BYTES = 1 << 20,
    EVENT_DELAY_MS_MAX = 10000,
};

struct key {
    char path[PATH_BYTES / 4];
    int puts;         /* Equals the znode's version once all puts have completed. */
    int seen_version; /* When the watch was last armed, or -1. */
};

static struct key keys[KEYS];
static char pool[POOL_BYTES];

static int random_below(int limit)
{
    return (int)(random() % limit);
}

static int random_size(void)
{
    const int percent = random_below(100);
    if (percent < 60) {
        return 100;
    }
    return percent < 95 ? 1000 : 10000;
}

static const char *random_value(int bytes)
{
    return pool + random_below(POOL_BYTES - bytes);
}

/* ------------------------------------------------------------- operations */

static void sync_done(int rc, const char *name, const void *context)
{
    (void)name, (void)context;
    require(rc, "sync");
}

static void get_done(int rc, const char *data, int bytes, const struct Stat *stat,
                     const void *context)
{
    (void)data, (void)bytes, (void)stat;
    finish(rc, context);
}

static void get(const struct client *c, const struct key *key)
{
    require(zoo_async(c->handle, key->path, sync_done, c), "sync");
    require(zoo_aget(c->handle, key->path, /* watch= */ 0, get_done, c), "get");
}

static void put_done(int rc, const struct Stat *stat, const void *context)
{
    (void)stat;
    finish(rc, context);
}

static void put(const struct client *c, struct key *key)
{
    const int bytes = random_size();
    key->puts++;
    require(zoo_aset(c->handle, key->path, random_value(bytes), bytes, -1, put_done, c), "set");
}

static void acquired(int rc, const char *name, const void *context)
{
    const struct client *c = context;
    require(rc, "acquire");
    require(zoo_adelete(c->handle, name, -1, finish, c), "delete");
}

static void acquire_and_release(const struct client *c)
{
    require(zoo_acreate(c->handle, c->lock, "", 0, &ZOO_OPEN_ACL_UNSAFE, ZOO_EPHEMERAL,
                        acquired, c),
            "create");
}

static void random_operation(struct client *c)
{
    static long orders;
    const int percent = random_below(100);
    if (percent < GET_PERCENT) {
        get(c, &keys[random_below(KEYS)]);
    } else if (percent < GET_PERCENT + PUT_PERCENT) {
        put(c, &keys[random_below(KEYS)]);
    } else if (percent < GET_PERCENT + PUT_PERCENT + ORDER_PERCENT) {
        snprintf(c->lock, sizeof c->lock, "/app/order%ld", orders++);
        acquire_and_release(c);
    } else {
        snprintf(c->lock, sizeof c->lock, "%s/leader", c->home);
        acquire_and_release(c);
    }
}

/* ---------------------------------------------------------------- watches */

static void watch(zhandle_t *handle, struct key *key);

static void key_changed(zhandle_t *handle, int type, int state, const char *path, void *context)
{
    (void)state, (void)path;
    if (type == ZOO_CHANGED_EVENT) {
        watch(handle, context);
    }
}

static void watch_armed(int rc, const struct Stat *stat, const void *context)
{
    require(rc, "watch");
    ((struct key *)context)->seen_version = stat->version;
}

static void watch(zhandle_t *handle, struct key *key)
{
    require(zoo_awexists(handle, key->path, key_changed, key, watch_armed, key), "watch");
}

/* One event can stand for several puts, so this compares versions instead of counting events.
 */
static void await_watches(void)
{
    const double deadline_ms = now_ms() + EVENT_DELAY_MS_MAX;
    for (int i = 0; i < client_count * WATCHES_PER_CLIENT; i++) {
        while (keys[i].seen_version != keys[i].puts) {
            if (now_ms() > deadline_ms) {
                errx(1, "the watch of %s is at version %d instead of %d", keys[i].path,
                     keys[i].seen_version, keys[i].puts);
            }
            loop_once(TICK_MS);
        }
    }
}

/* ------------------------------------------------------ setup and cleanup */

static void create_key(zoo_op_t *ret_op, const char *path)
{
    const int bytes = random_size();
    zoo_create_op_init(ret_op, path, random_value(bytes), bytes, &ZOO_OPEN_ACL_UNSAFE, 0,
                       /* path_buffer= */ NULL, 0);
}

static void delete_key(zoo_op_t *ret_op, const char *path)
{
    zoo_delete_op_init(ret_op, path, -1);
}

static void change_all_keys(void (*change)(zoo_op_t *ret_op, const char *path))
{
    for (int first = 0; first < KEYS; first += KEYS_PER_BATCH) {
        zoo_op_t ops[KEYS_PER_BATCH];
        zoo_op_result_t results[KEYS_PER_BATCH] = {0};
        for (int i = 0; i < KEYS_PER_BATCH; i++) {
            change(&ops[i], keys[first + i].path);
        }
        require(await(zoo_amulti(clients[0].handle, KEYS_PER_BATCH, ops, results, on_void,
                                 clients)),
                "multi");
    }
}

static void home_created(int rc, const char *name, const void *context)
{
    (void)name;
    finish(rc, context);
}

/* The watches follow the client's write, so its server has all keys by then. */
static void create_home_and_watch(struct client *c)
{
    const int index = (int)(c - clients);
    snprintf(c->home, sizeof c->home, "/app/election%05d", index);
    require(zoo_acreate(c->handle, c->home, random_value(ELECTION_BYTES), ELECTION_BYTES,
                        &ZOO_OPEN_ACL_UNSAFE, 0, home_created, c),
            "create");
    for (int i = 0; i < WATCHES_PER_CLIENT; i++) {
        watch(c->handle, &keys[index * WATCHES_PER_CLIENT + i]);
    }
}

static void delete_home(struct client *c)
{
    require(zoo_adelete(c->handle, c->home, -1, finish, c), "delete");
}

double app_measure(double warm_up_ms, long seconds)
{
    static const char alphabet[] =
        "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    if (client_count > KEYS / WATCHES_PER_CLIENT || prints_latency) {
        errx(64, "app takes at most %d clients, and no -l", KEYS / WATCHES_PER_CLIENT);
    }
    for (int i = 0; i < POOL_BYTES; i++) {
        pool[i] = alphabet[random_below(sizeof alphabet - 1)];
    }
    for (int i = 0; i < KEYS; i++) {
        snprintf(keys[i].path, sizeof keys[i].path, "/app/key%05d", i);
        keys[i].seen_version = -1;
    }
    const struct client *c = &clients[0];
    require(await(zoo_acreate(c->handle, "/app", "", 0, &ZOO_OPEN_ACL_UNSAFE, 0, on_name, c)),
            "create /app");
    change_all_keys(create_key);
    run_loops(create_home_and_watch, client_count);
    await_watches();

    const double rate = measure_loops(random_operation, warm_up_ms, seconds);
    await_watches();

    change_all_keys(delete_key);
    run_loops(delete_home, client_count);
    /* This fails if an order has left a znode behind. */
    require(await(zoo_adelete(c->handle, "/app", -1, on_void, c)), "delete /app");
    return rate;
}
