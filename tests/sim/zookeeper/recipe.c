/* SPDX-License-Identifier: Apache-2.0
 *
 * ZooKeeper's lock recipe, as Curator implements it.  A client creates an ephemeral sequential
 * znode in a container, and holds the lock while that has the lowest suffix.  Otherwise it watches
 * its predecessor.  The name includes the session, so the client can search for its znode when
 * the reply to the create is lost.
 */
#include "tests/sim/zookeeper/internal.h"

enum { SUFFIX_DIGITS = 10, HOLD_US_MAX = 4000000, IDLE_US_MAX = 500000 };

static void prefix_of(const struct zoo_client *c, char ret_prefix[ZOO_PATH_MAX])
{
    snprintf(ret_prefix, ZOO_PATH_MAX, ZOO_LOCK "/%" PRIu64 "-", c->session);
}

static const char *suffix_of(const char *path)
{
    return path + strlen(path) - SUFFIX_DIGITS;
}

static void request(struct zoo *z, struct zoo_client *c, int32_t type, const char *path,
                    int32_t number)
{
    zoo_send(z, c, type, path, number)->is_of_recipe = true;
    c->recipe.is_pending = true;
}

static bool holds(const struct zoo *z, const struct zoo_client *c)
{
    return c->recipe.phase == HOLDING && z->world.now_us < c->relies_until_us;
}

static void check_only_holder(struct zoo *z, const struct zoo_client *c)
{
    for (uint32_t i = 0; i < z->clients_count; i++) {
        if (i != c->index && holds(z, c) && holds(z, &z->clients[i])) {
            world_fail(&z->world, "zk-lock", "both %s and %s hold the lock", c->recipe.own,
                       z->clients[i].recipe.own);
        }
    }
}

void zoo_recipe_step(struct zoo *z, struct zoo_client *c)
{
    struct zoo_recipe *recipe = &c->recipe;
    const bool is_due = z->world.now_us >= recipe->next_us;
    check_only_holder(z, c);
    if (recipe->is_pending) {
        return;
    }
    if (recipe->phase == IDLE && is_due) {
        char prefix[ZOO_PATH_MAX];
        prefix_of(c, prefix);
        recipe->phase = CREATING;
        zoo_send(z, c, ZK_CREATE_CONTAINER, ZOO_LOCK, ZK_CONTAINER);
        request(z, c, ZK_CREATE, prefix, ZK_EPHEMERAL_SEQUENTIAL);
    } else if (recipe->phase == SEARCHING || recipe->phase == LISTING) {
        request(z, c, ZK_GET_CHILDREN2, ZOO_LOCK, /* number= */ 0);
    } else if (recipe->phase == RELEASING || (recipe->phase == HOLDING && is_due)) {
        recipe->phase = RELEASING;
        request(z, c, ZK_DELETE, recipe->own, /* number= */ 0);
    }
}

static void read_child(struct reader *r, char ret_path[ZOO_PATH_MAX])
{
    const struct bytes name = read_bytes(r);
    snprintf(ret_path, ZOO_PATH_MAX, ZOO_LOCK "/%.*s", (int)name.size, (const char *)name.data);
}

/* Sets `own`, and returns the number of the session's znodes among the children. */
static uint32_t find_own(struct zoo_client *c, struct reader children)
{
    char prefix[ZOO_PATH_MAX], path[ZOO_PATH_MAX];
    uint32_t found = 0;
    prefix_of(c, prefix);
    for (uint32_t count = read_u32(&children); count > 0; count--) {
        read_child(&children, path);
        if (strncmp(path, prefix, strlen(prefix)) == 0) {
            memcpy(c->recipe.own, path, sizeof path);
            found++;
        }
    }
    return found;
}

/* Sets `awaited`.  False: the client's own znode is the first. */
static bool find_predecessor(struct zoo_recipe *recipe, struct reader children)
{
    char path[ZOO_PATH_MAX];
    bool found = false;
    for (uint32_t count = read_u32(&children); count > 0; count--) {
        read_child(&children, path);
        if (strcmp(suffix_of(path), suffix_of(recipe->own)) < 0 &&
            (!found || strcmp(suffix_of(path), suffix_of(recipe->awaited)) > 0)) {
            memcpy(recipe->awaited, path, sizeof path);
            found = true;
        }
    }
    return found;
}

/* `children` is empty if the container is missing. */
static void on_listing(struct zoo *z, struct zoo_client *c, struct reader children)
{
    struct zoo_recipe *recipe = &c->recipe;
    const uint32_t found = find_own(c, children);
    if (found > 1 || (found == 0 && recipe->phase == LISTING)) {
        world_fail(&z->world, "zk-lock", "session %" PRIu64 " has %u znodes in the lock",
                   c->session, found);
    }
    sometimes_if(recipe->phase == SEARCHING && found == 1, zk_znode_found);
    sometimes_if(found == 0, zk_znode_not_found);
    if (found == 0) {
        recipe->phase = IDLE;
    } else if (find_predecessor(recipe, children)) {
        recipe->phase = WAITING;
        request(z, c, ZK_GET_DATA, recipe->awaited, /* number= */ 1);
    } else {
        world_trace(&z->world, WORLD_CLIENT + c->index, "holds", "%s", recipe->own);
        recipe->phase = HOLDING;
        recipe->grants++;
        const uint64_t for_us = rng_below(&z->rng, HOLD_US_MAX) >> rng_below(&z->rng, 6);
        recipe->next_us = z->world.now_us + for_us;
    }
}

void zoo_recipe_reply(struct zoo *z, struct zoo_client *c, enum zk_error error, struct reader *r)
{
    struct zoo_recipe *recipe = &c->recipe;
    recipe->is_pending = false;
    if (recipe->phase == CREATING) {
        recipe->phase = error == ZK_OK ? LISTING : IDLE;
    } else if (recipe->phase == WAITING) {
        recipe->phase = error == ZK_OK ? WAITING : LISTING;
    } else if (recipe->phase == RELEASING) {
        recipe->phase = IDLE;
        recipe->next_us = z->world.now_us + rng_below(&z->rng, IDLE_US_MAX);
    } else {
        on_listing(z, c, *r);
    }
}

void zoo_recipe_event(struct zoo_client *c, const char *path)
{
    struct zoo_recipe *recipe = &c->recipe;
    if (recipe->phase == WAITING && !recipe->is_pending && strcmp(path, recipe->awaited) == 0) {
        recipe->phase = LISTING;
    }
}

void zoo_recipe_disconnected(struct zoo_client *c)
{
    struct zoo_recipe *recipe = &c->recipe;
    if (recipe->phase == CREATING) {
        recipe->phase = SEARCHING;
    } else if (recipe->phase == WAITING && recipe->is_pending) {
        recipe->phase = LISTING;
    }
    recipe->is_pending = false;
}
