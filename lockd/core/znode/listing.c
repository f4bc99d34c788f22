/* SPDX-License-Identifier: Apache-2.0
 *
 * listing.c -- lists all watches in bounded steps, while clients set and end them.
 *
 * A watch carries the number of the last listing that must pass over it: one that has shown the
 * same connection and path, or that began before the watch was set.  So it is harmless that the
 * walk meets a watch twice, as it does when the table grows.
 */
#include "lockd/core/znode/watches.h"

#include "paxos/base/pure.h"

enum { STEPS_LISTING = 4096, STEPS_LINE = 4 };

struct walk {
    struct service *s;
    zookeeper_watch_visitor *visit;
    void *context;
    uint64_t steps;
    struct zk_watched *kinds[ZK_WATCH_KINDS]; /* Of the current path; NULL: no such watch. */
};

/* `node` is the `all_at` of a connection, or the head of that list. */
static void enter_connection(struct zookeeper *z, struct list *node)
{
    struct zk_listing *listing = &z->listing;
    listing->connection = node == &z->all ? NULL : LIST_ELEMENT(node, struct zk_connection, all_at);
    listing->next = node == &z->all ? NULL : listing->connection->watches.next;
    listing->is_in_group = false;
}

void zookeeper_begin_listing(struct service *s, bool by_path)
{
    struct zookeeper *z = s->zookeeper;
    z->listing = (struct zk_listing){.number = z->listing.number + 1, .by_path = by_path};
    enter_connection(z, z->all.next);
}

void zk_listing_drop_connection(struct service *s, const struct zk_connection *c)
{
    if (s->zookeeper->listing.connection == c) {
        enter_connection(s->zookeeper, c->all_at.next);
    }
}

void zk_listing_drop_watch(struct service *s, const struct zk_watch *watch)
{
    if (s->zookeeper->listing.next == &watch->connection_at) {
        s->zookeeper->listing.next = watch->connection_at.next;
    }
}

static void enter_path(struct walk *walk, struct zk_watched *watched)
{
    for (enum zk_watch_kind kind = ON_DATA; kind <= RECURSIVE; kind++) {
        walk->kinds[kind] =
            kind == watched->kind ? watched : zk_watched_find(walk->s, zk_path_of(watched), kind);
    }
    walk->steps += 1 + zk_steps_of(watched->size);
}

/* The watch is one of the current path. */
static void show_watch(struct walk *walk, struct zk_watch *watch)
{
    struct zk_listing *listing = &walk->s->zookeeper->listing;
    struct zk_connection *c = watch->connection;
    walk->steps += STEPS_LINE;
    if (watch->listed == listing->number || c->session == NULL) {
        return;
    }
    for (enum zk_watch_kind kind = ON_DATA; kind <= RECURSIVE; kind++) {
        struct zk_watch *same =
            kind == watch->watched->kind ? watch : zk_watch_find(walk->s, c, walk->kinds[kind]);
        if (same != NULL) {
            same->listed = listing->number;
        }
    }
    walk->visit(walk->context, c->session->id, zk_path_of(watch->watched).bytes,
                /* begins_group= */ !listing->is_in_group);
    listing->is_in_group = true;
}

/* False: the listing is complete. */
static bool step_by_session(struct walk *walk)
{
    struct zookeeper *z = walk->s->zookeeper;
    struct zk_listing *listing = &z->listing;
    struct zk_connection *c = listing->connection;
    if (c == NULL) {
        return false;
    }
    if (listing->next == &c->watches) {
        enter_connection(z, c->all_at.next);
        return true;
    }
    struct zk_watch *watch = LIST_ELEMENT(listing->next, struct zk_watch, connection_at);
    listing->next = listing->next->next;
    enter_path(walk, watch->watched);
    show_watch(walk, watch);
    return true;
}

/* A path has at most one watch for each connection and kind, so it needs no pause. */
static void show_path(struct walk *walk)
{
    walk->s->zookeeper->listing.is_in_group = false;
    for (enum zk_watch_kind kind = ON_DATA; kind <= RECURSIVE; kind++) {
        if (walk->kinds[kind] != NULL) {
            LIST_FOR_EACH(watch, &walk->kinds[kind]->watches, struct zk_watch, watched_at) {
                show_watch(walk, watch);
            }
        }
    }
}

static bool is_first_kind(const struct walk *walk, const struct zk_watched *watched)
{
    enum zk_watch_kind kind = ON_DATA;
    while (walk->kinds[kind] == NULL) {
        kind++;
    }
    return kind == watched->kind;
}

/* All kinds of a path are in one bucket, and the table only moves them to a higher one. */
static bool step_by_path(struct walk *walk)
{
    struct zookeeper *z = walk->s->zookeeper;
    if (z->listing.bucket >= z->watched.buckets) {
        return false;
    }
    struct hash_link *link = z->watched.first[z->listing.bucket++];
    for (; link != NULL; link = link->next) {
        struct zk_watched *watched = HASH_ELEMENT(link, struct zk_watched, by_path);
        enter_path(walk, watched);
        if (is_first_kind(walk, watched)) {
            show_path(walk);
        }
    }
    return true;
}

enum zookeeper_progress zookeeper_continue_listing(struct service *s,
                                                   zookeeper_watch_visitor *visit, void *context)
{
    const struct zk_listing *listing = &s->zookeeper->listing;
    if (listing->is_cut) {
        return ZOOKEEPER_CUT;
    }
    struct walk walk = {.s = s, .visit = visit, .context = context};
    for (; walk.steps < STEPS_LISTING; walk.steps++) {
        if (!(listing->by_path ? step_by_path(&walk) : step_by_session(&walk))) {
            return ZOOKEEPER_COMPLETE;
        }
    }
    return ZOOKEEPER_UNFINISHED;
}
