/* SPDX-License-Identifier: Apache-2.0
 *
 * watches.c -- sets and removes the watches of ZooKeeper's clients; see watches.h.
 *
 * A watch ends with its connection, and the client sets it again with the last zxid that it has
 * received.  The limits and the counts take all kinds that a connection has at a path as one watch.
 */
#include "lockd/core/znode/watches.h"

#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

enum {
    ANY_KIND = (1 << ZK_WATCH_KINDS) - 1, /* A set of kinds has a bit for each. */
    PATH_COST = 512,   /* A path of a setWatches counts as this many bytes of output... */
    WATCH_COST = 1536, /* ...and so does a new watch, for which the tables may have to grow. */
};

struct watched_key {
    struct zk_path path;
    enum zk_watch_kind kind;
};

/* ------------------------------------------------------------------- paths */

static struct zk_path extend(const struct service *s, struct zk_path above, struct bytes path)
{
    const size_t at = above.bytes.size;
    const uint64_t seed = at == 0 ? s->config.paxos.seed : above.hash;
    return (struct zk_path){path, hash64_seeded(path.data + at, path.size - at, seed)};
}

struct zk_path zk_path_descend(const struct service *s, struct zk_path above, struct bytes path)
{
    const size_t at = above.bytes.size + 1;
    const uint8_t *slash = memchr(path.data + at, '/', path.size - at);
    const size_t size = slash == NULL ? path.size : (size_t)(slash - path.data);
    return extend(s, above, bytes_of(path.data, size));
}

/* A watch may name any bytes, so the names below the deepest znode are hashed as one. */
static struct zk_path hash_path(const struct service *s, struct bytes bytes)
{
    struct zk_path path = {.bytes = ZK_TEXT("")};
    for (uint32_t depth = 0; path.bytes.size < bytes.size; depth++) {
        path = depth < ZNODE_DEPTH_MAX ? zk_path_descend(s, path, bytes) : extend(s, path, bytes);
    }
    return path;
}

/* ------------------------------------------------------------------- index */

static uint64_t hash_of_watched(const void *s, const struct hash_link *link)
{
    (void)s;
    return HASH_ELEMENT(link, const struct zk_watched, by_path)->hash;
}

static bool has_key(const struct hash_link *link, const void *key)
{
    const struct zk_watched *watched = HASH_ELEMENT(link, const struct zk_watched, by_path);
    const struct watched_key *wanted = key;
    return watched->hash == wanted->path.hash && watched->kind == wanted->kind &&
           bytes_equal(zk_path_of(watched).bytes, wanted->path.bytes);
}

struct zk_watched *zk_watched_find(const struct service *s, struct zk_path path,
                                   enum zk_watch_kind kind)
{
    const struct zookeeper *z = s->zookeeper;
    const struct watched_key key = {path, kind};
    struct hash_link *link =
        z->of_kind[kind] == 0 ? NULL : hash_table_find(&z->watched, path.hash, has_key, &key);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct zk_watched, by_path);
}

static uint64_t hash_of_watch(const void *s, const struct hash_link *link)
{
    const struct zk_watch *watch = HASH_ELEMENT(link, const struct zk_watch, by_pair);
    return table_hash_pair(s, watch->connection->client, watch->watched->hash);
}

static bool is_same_pair(const struct hash_link *link, const void *key)
{
    const struct zk_watch *watch = HASH_ELEMENT(link, const struct zk_watch, by_pair);
    const struct zk_watch *wanted = key;
    return watch->connection == wanted->connection && watch->watched == wanted->watched;
}

struct zk_watch *zk_watch_find(const struct service *s, struct zk_connection *c,
                               struct zk_watched *watched)
{
    const struct zk_watch key = {.connection = c, .watched = watched};
    struct hash_link *link =
        watched == NULL ? NULL
                        : hash_table_find(&s->zookeeper->watches, hash_of_watch(s, &key.by_pair),
                                          is_same_pair, &key);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct zk_watch, by_pair);
}

static struct zk_watch *find_watch(const struct service *s, struct zk_connection *c,
                                   struct zk_path path, enum zk_watch_kind kind)
{
    return zk_watch_find(s, c, zk_watched_find(s, path, kind));
}

/* Which kinds of the set `among` does the connection have at the path, or any if `c` is NULL? */
static unsigned kinds_at(const struct service *s, struct zk_connection *c, struct zk_path path,
                         unsigned among)
{
    unsigned kinds = 0;
    for (enum zk_watch_kind kind = ON_DATA; kind <= RECURSIVE; kind++) {
        if ((among & 1u << kind) != 0 && (c == NULL ? zk_watched_find(s, path, kind) != NULL
                                                    : find_watch(s, c, path, kind) != NULL)) {
            kinds |= 1u << kind;
        }
    }
    return kinds;
}

static bool has_other_kinds(const struct service *s, struct zk_connection *c,
                            const struct zk_watched *watched)
{
    return kinds_at(s, c, zk_path_of(watched), ~(1u << watched->kind)) != 0;
}

static struct zk_watched *add_watched(struct service *s, struct zk_path path,
                                      enum zk_watch_kind kind)
{
    struct zookeeper *z = s->zookeeper;
    const size_t size = path.bytes.size;
    struct zk_watched *watched = table_new(s, 1, sizeof *watched + size);
    *watched =
        (struct zk_watched){.hash = path.hash, .size = size & ZK_PACKET_MAX, .kind = kind & 3};
    memcpy(watched->path, path.bytes.data, size);
    list_init(&watched->watches);
    z->watched_paths += !has_other_kinds(s, /* c= */ NULL, watched);
    z->watched_bytes += size;
    z->of_kind[kind]++;
    table_insert(s, &z->watched, &watched->by_path, hash_of_watched);
    return watched;
}

static void free_watched(struct service *s, struct zk_watched *watched)
{
    struct zookeeper *z = s->zookeeper;
    table_remove(s, &z->watched, &watched->by_path, hash_of_watched);
    z->of_kind[watched->kind]--;
    z->watched_bytes -= watched->size;
    z->watched_paths -= !has_other_kinds(s, /* c= */ NULL, watched);
    table_free(s, watched, 1, sizeof *watched + watched->size);
}

/* The watches of connections that are gone make room first. */
static void make_room(struct service *s, struct bytes path, bool is_new_pair)
{
    const struct zookeeper *z = s->zookeeper;
    while ((z->watch_count + is_new_pair > s->config.watches_max ||
            z->watched_bytes + path.size > s->config.queue_bytes_max) &&
           zk_watch_forget(s)) {
    }
}

/* The protocol has no way to refuse a watch, so a limit closes a connection. */
static void add_watch(struct service *s, struct zk_connection *c, struct bytes name,
                      enum zk_watch_kind kind)
{
    struct zookeeper *z = s->zookeeper;
    const struct zk_path path = hash_path(s, name.size == 0 ? ZK_TEXT("/") : name);
    assert(z->triggered == NULL);
    if (find_watch(s, c, path, kind) != NULL) {
        return;
    }
    const bool is_new_pair = kinds_at(s, c, path, ~(1u << kind)) == 0;
    make_room(s, path.bytes, is_new_pair);
    struct zk_watched *watched = zk_watched_find(s, path, kind);
    if (!zk_budget_add_watch(s, c, is_new_pair, watched == NULL ? path.bytes.size : 0)) {
        return;
    }
    struct zk_watch *watch = module_new(s, sizeof *watch);
    watch->watched = watched != NULL ? watched : add_watched(s, path, kind);
    watch->watched->payer = watched != NULL ? watched->payer : watch;
    watch->watched->count++;
    watch->connection = c;
    watch->listed = z->listing.number;
    list_push_back(&watch->watched->watches, &watch->watched_at);
    list_push_back(&c->watches, &watch->connection_at);
    table_insert(s, &z->watches, &watch->by_pair, hash_of_watch);
    z->watch_count += is_new_pair;
    z->turn_bytes += WATCH_COST;
}

void zk_watch_end(struct service *s, struct zk_watch *watch)
{
    struct zookeeper *z = s->zookeeper;
    struct zk_watched *watched = watch->watched;
    table_remove(s, &z->watches, &watch->by_pair, hash_of_watch);
    zk_listing_drop_watch(s, watch);
    list_remove(&watch->watched_at);
    list_remove(&watch->connection_at);
    const bool ends_pair = !has_other_kinds(s, watch->connection, watched);
    z->watch_count -= ends_pair;
    const bool has_paid = watched->payer == watch;
    zk_budget_remove_watch(s, watch->connection, ends_pair, has_paid ? watched->size : 0);
    if (has_paid && watched->count > 1) {
        watched->payer = LIST_FRONT(&watched->watches, struct zk_watch, watched_at);
        zk_budget_charge(s, watched->payer->connection, watched->size);
    }
    z->steps += STEPS_EVENT + (size_t)watched->size / STEP_BYTES;
    if (--watched->count == 0) {
        free_watched(s, watched);
    }
    watch->watched = NULL;
    watch->last_number = z->event_number;
    if (watch->notice == NULL) {
        module_free(s, watch, sizeof *watch);
    }
}

bool zk_watch_forget(struct service *s)
{
    struct zk_connection *c = LIST_FRONT(&s->zookeeper->gone, struct zk_connection, all_at);
    if (c == NULL) {
        return false;
    }
    if (c->due.count > 0) { /* The last one of a heap is the cheapest to remove. */
        struct heap_link *last = c->due.links[c->due.count - 1];
        zk_watch_move(s, HEAP_ELEMENT(last, struct zk_watch, due_at), /* notice= */ NULL);
    } else if (!list_empty(&c->watches)) {
        zk_watch_end(s, LIST_FRONT(&c->watches, struct zk_watch, connection_at));
    } else {
        zk_connection_free(s, c);
    }
    return true;
}

/* ---------------------------------------------------------------- requests */

void zk_watch_read(struct service *s, struct zk_connection *c, const struct zk_request *request,
                   enum zk_error error)
{
    const bool lists = request->type == ZK_GET_CHILDREN || request->type == ZK_GET_CHILDREN2;
    if (request->watch && (error == ZK_OK || (error == ZK_NO_NODE && request->type == ZK_EXISTS))) {
        add_watch(s, c, request->path, lists ? ON_CHILDREN : ON_DATA);
    }
}

/* The lists of ZK_SET_WATCHES2, in their order.  ZK_SET_WATCHES has the first three. */
enum list_of { OF_DATA, OF_MISSING, OF_CHILDREN, OF_PERSISTENT, OF_RECURSIVE };

/* The event that a one-shot watch has missed since `zxid`; 0: none. */
static enum zk_event missed_event(const struct service *s, enum list_of list, struct bytes path,
                                  int64_t zxid)
{
    struct zk_stat stat;
    const bool exists = znode_stat(s->state, path, &stat);
    if (list == OF_MISSING || !exists) {
        return list != OF_MISSING ? ZK_DELETED : exists ? ZK_CREATED : 0;
    }
    if (list == OF_DATA) {
        return stat.mzxid > zxid ? ZK_DATA_CHANGED : 0;
    }
    return stat.pzxid > zxid ? ZK_CHILDREN_CHANGED : 0;
}

static void send_missed(struct service *s, struct zk_connection *c, enum zk_event event,
                        struct bytes path)
{
    struct writer w = zk_packet_begin(s, c, ZK_EVENT_HEAD + path.size);
    zk_event_write(&w, event, ZK_NO_ZXID, path);
    zk_packet_end(s, c, &w);
    s->zookeeper->output.events += c->state != ZK_CLOSED;
}

bool zk_set_watches(struct service *s, struct zk_connection *c, const struct zk_request *q)
{
    static const enum zk_watch_kind kind_of[] = {[OF_DATA] = ON_DATA,
                                                 [OF_MISSING] = ON_DATA,
                                                 [OF_CHILDREN] = ON_CHILDREN,
                                                 [OF_PERSISTENT] = PERSISTENT,
                                                 [OF_RECURSIVE] = RECURSIVE};
    const enum list_of last = q->type == ZK_SET_WATCHES ? OF_CHILDREN : OF_RECURSIVE;
    /* A client may take a later zxid from a reply on this connection, before it has sent all its
     * watches.  They have missed every change since the previous connection. */
    const int64_t since = c->last_zxid > 0 && c->last_zxid < q->zxid ? c->last_zxid : q->zxid;
    struct reader r = reader_over(q->rest);
    uint32_t index = 0;
    for (enum list_of list = OF_DATA; list <= last; list++) {
        for (uint32_t count = zk_read_count(&r); count > 0; count--) {
            const struct bytes path = zk_read_string(&r);
            if (index++ < c->watches_set || c->state == ZK_CLOSED) {
                continue;
            }
            if (s->zookeeper->turn_bytes >= ZK_TURN_BYTES) {
                return false;
            }
            s->zookeeper->turn_bytes += PATH_COST + path.size;
            c->watches_set++;
            const enum zk_event event =
                list <= OF_CHILDREN ? missed_event(s, list, path, since) : 0;
            if (event != 0) {
                send_missed(s, c, event, path);
            } else {
                add_watch(s, c, path, kind_of[list]);
            }
        }
    }
    c->watches_set = 0;
    return true;
}

static enum zk_error check_or_remove(struct service *s, struct zk_connection *c,
                                     const struct zk_request *q)
{
    static const unsigned kinds_of[] = {
        0, 1 << ON_CHILDREN, 1 << ON_DATA, ANY_KIND, 1 << PERSISTENT, 1 << RECURSIVE};
    if (q->number < 1 || (size_t)q->number >= sizeof kinds_of / sizeof kinds_of[0]) {
        return ZK_MALFORMED;
    }
    const struct zk_path path = hash_path(s, q->path);
    const unsigned kinds = kinds_at(s, c, path, kinds_of[q->number]);
    for (enum zk_watch_kind kind = ON_DATA; kind <= RECURSIVE; kind++) {
        if (q->type == ZK_REMOVE_WATCHES && (kinds & 1u << kind) != 0) {
            zk_watch_end(s, find_watch(s, c, path, kind));
        }
    }
    return kinds == 0 ? ZK_NO_WATCHER : ZK_OK;
}

enum zk_error zk_watch_request(struct service *s, struct zk_connection *c,
                               const struct zk_request *request)
{
    if (request->type == ZK_CHECK_WATCHES || request->type == ZK_REMOVE_WATCHES) {
        return check_or_remove(s, c, request);
    }
    if (request->number != 0 && request->number != 1) {
        return ZK_MALFORMED;
    }
    add_watch(s, c, request->path, request->number == 0 ? PERSISTENT : RECURSIVE);
    return ZK_OK;
}
