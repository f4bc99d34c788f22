/* SPDX-License-Identifier: Apache-2.0
 *
 * listing.c -- lists all watches in bounded steps, while clients set and end them.
 *
 * A watch carries the number of the last listing that must pass over it: one that has shown the
 * same connection and path, or that began before the watch was set.  So it is harmless that the
 * walk meets a watch twice, as it does when the table grows.
 */
#include "lockd/core/znode/watches.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum { STEPS_LISTING = 4096, STEPS_WATCH = 4 };

struct walk {
    struct service *s;
    zookeeper_watch_visitor *visit;
    void *context;
    uint64_t steps;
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
    z->listing = (struct zk_listing){
        .number = z->listing.number + 1, .by_path = by_path, .paths = z->listing.paths};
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

/* Marks the watch.  False: it had the mark already, or its connection is closed. */
static bool take_watch(struct walk *walk, struct zk_watch *watch)
{
    const uint64_t number = walk->s->zookeeper->listing.number;
    const bool is_new = watch->listed != number;
    watch->listed = number;
    walk->steps += STEPS_WATCH;
    return is_new && watch->connection->session != NULL;
}

static void show_watch(struct walk *walk, const struct zk_watch *watch)
{
    struct zk_listing *listing = &walk->s->zookeeper->listing;
    walk->visit(walk->context, watch->connection->session->id, zk_path_of(watch->watched).bytes,
                /* begins_group= */ !listing->is_in_group);
    listing->is_in_group = true;
}

/* The watches of this kind at the same path; NULL: there are none. */
static struct zk_watched *find_kind(const struct walk *walk, struct zk_watched *watched,
                                    enum zk_watch_kind kind)
{
    return kind == watched->kind ? watched : zk_watched_find(walk->s, zk_path_of(watched), kind);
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
    if (take_watch(walk, watch)) {
        show_watch(walk, watch);
        walk->steps += zk_steps_of(watch->watched->size);
        for (enum zk_watch_kind kind = ON_DATA; kind <= RECURSIVE; kind++) {
            struct zk_watch *same =
                kind == watch->watched->kind
                    ? NULL
                    : zk_watch_find(walk->s, c, find_kind(walk, watch->watched, kind));
            if (same != NULL) {
                same->listed = listing->number;
            }
        }
    }
    return true;
}

/* Events reorder the watches of a path, so the walk can't pause among them.  They are at most one
 * for each connection and kind. */
static void show_path(struct walk *walk, struct zk_watched *first)
{
    struct zk_listing *listing = &walk->s->zookeeper->listing;
    listing->is_in_group = false;
    listing->paths++;
    for (enum zk_watch_kind kind = first->kind; kind <= RECURSIVE; kind++) {
        const struct zk_watched *watched = find_kind(walk, first, kind);
        if (watched == NULL) {
            continue;
        }
        LIST_FOR_EACH(watch, &watched->watches, struct zk_watch, watched_at) {
            if (take_watch(walk, watch) && watch->connection->listed_path != listing->paths) {
                watch->connection->listed_path = listing->paths;
                show_watch(walk, watch);
            }
        }
    }
}

static bool is_first_kind(const struct walk *walk, struct zk_watched *watched)
{
    enum zk_watch_kind kind = ON_DATA;
    while (find_kind(walk, watched, kind) == NULL) {
        kind++;
    }
    return kind == watched->kind;
}

/* Shows the paths of a bucket in the order of their hashes, which all kinds of a path share.  The
 * table only ever moves a path to a higher bucket. */
static bool step_by_path(struct walk *walk)
{
    struct zookeeper *z = walk->s->zookeeper;
    struct zk_listing *listing = &z->listing;
    if (listing->bucket >= z->watched.buckets) {
        return false;
    }
    struct hash_link *first = z->watched.first[listing->bucket];
    uint64_t least = UINT64_MAX;
    for (struct hash_link *link = first; link != NULL; link = link->next) {
        const uint64_t hash = HASH_ELEMENT(link, struct zk_watched, by_path)->hash;
        least = hash >= listing->hash ? min_of(least, hash) : least;
    }
    for (struct hash_link *link = first; link != NULL; link = link->next) {
        struct zk_watched *watched = HASH_ELEMENT(link, struct zk_watched, by_path);
        if (watched->hash == least && is_first_kind(walk, watched)) {
            walk->steps += zk_steps_of(watched->size);
            show_path(walk, watched);
        }
    }
    listing->bucket += least == UINT64_MAX;
    listing->hash = least == UINT64_MAX ? 0 : least + 1;
    return true;
}

bool zookeeper_continue_listing(struct service *s, zookeeper_watch_visitor *visit, void *context)
{
    struct walk walk = {.s = s, .visit = visit, .context = context};
    for (; walk.steps < STEPS_LISTING; walk.steps++) {
        if (!(s->zookeeper->listing.by_path ? step_by_path(&walk) : step_by_session(&walk))) {
            return false;
        }
    }
    return true;
}
