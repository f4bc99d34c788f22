/* SPDX-License-Identifier: Apache-2.0
 *
 * The kinds of piles that ZooKeeper's clients make.  Their seeds follow those of kinds.c.
 */
#include <stdio.h>
#include <string.h>

#include "tests/sim/piles/packets.h"

enum {
    CHANGES = 1000, /* Of one multi. */
    RECURSIVE = 1,  /* The mode of ZK_ADD_WATCH. */
    ANY_WATCH = 3,  /* The type of ZK_REMOVE_WATCHES. */
};

/* Valid until the next call. */
static struct bytes path_of(const struct pile *pile, uint32_t item)
{
    static char path[64];
    return bytes_of(path, (size_t)snprintf(path, sizeof path, "%s/%07u", pile->directory, item));
}

static struct bytes directory_of(const struct pile *pile)
{
    return bytes_of(pile->directory, strlen(pile->directory));
}

static void write_operation_head(struct writer *w, int32_t type)
{
    write_u32(w, (uint32_t)type);
    write_u8(w, type == ZK_ERROR);
    write_u32(w, (uint32_t)ZK_ERROR);
}

/* False: the session has ended. */
static bool reconnect(struct client *c)
{
    if (c->epoch != clients_epoch()) {
        client_connect_zookeeper(c, LEASE_SESSION_MS_MAX);
        clients_drain();
    }
    return !c->has_missed;
}

/* --------------------------------------------------------------------- add */

static void create_directory(struct pile *pile)
{
    struct writer w = packet_begin(ZK_CREATE);
    packet_write_create(&w, directory_of(pile), ZK_PERSISTENT);
    packet_send(pile->owner, &w);
}

static void add_ephemeral(struct pile *pile, uint32_t item)
{
    struct writer w = packet_begin(ZK_CREATE);
    packet_write_create(&w, path_of(pile, item), ZK_EPHEMERAL);
    packet_send(pile_is(pile, EACH) ? &pile->clients[item] : pile->owner, &w);
}

static void add_timed(struct pile *pile, uint32_t item)
{
    struct writer w = packet_begin(ZK_CREATE_TTL);
    packet_write_create(&w, path_of(pile, item), ZK_TTL);
    write_u64(&w, pile_left_ms(pile));
    packet_send(pile->owner, &w);
}

static void add_watcher(struct pile *pile, uint32_t item)
{
    struct writer w = packet_begin(ZK_ADD_WATCH);
    write_bytes(&w, directory_of(pile));
    write_u32(&w, RECURSIVE);
    packet_send(&pile->clients[item], &w);
}

static void add_watch(struct pile *pile, uint32_t item)
{
    packet_send_exists(pile->owner, path_of(pile, item));
}

/* --------------------------------------------------------------------- end */

static void close_session(struct pile *pile)
{
    if (reconnect(pile->owner)) {
        const struct writer w = packet_begin(ZK_CLOSE_SESSION);
        packet_send(pile->owner, &w);
        pile->owner->is_closing = true;
    }
}

static void disconnect(struct pile *pile)
{
    client_disconnect(pile->owner);
}

static void remove_watches(struct pile *pile)
{
    if (!reconnect(pile->owner)) {
        return;
    }
    for (uint32_t i = 0; i < 2 * pile->count; i++) {
        struct writer w = packet_begin(i % 2 == 0 ? ZK_CHECK_WATCHES : ZK_REMOVE_WATCHES);
        write_bytes(&w, path_of(pile, i / 2));
        write_u32(&w, ANY_WATCH);
        packet_send(pile->owner, &w);
    }
}

static void send_multi(struct pile *pile)
{
    if (!reconnect(pile->owner)) {
        return;
    }
    struct writer w = packet_begin(ZK_MULTI);
    for (uint32_t i = 0; i < CHANGES; i++) {
        write_operation_head(&w, ZK_CREATE);
        packet_write_create(&w, path_of(pile, i), ZK_PERSISTENT);
    }
    write_operation_head(&w, ZK_ERROR);
    packet_send(pile->owner, &w);
}

/* ----------------------------------------------------------------- is left */

static bool exists(struct pile *pile, uint32_t item)
{
    struct zk_stat stat;
    return znode_stat(master_state(), path_of(pile, item), &stat);
}

static bool lacks_events(struct pile *pile, uint32_t item)
{
    return client_awaits(&pile->clients[item], CHANGES);
}

/* ------------------------------------------------------------------- table */

const struct kind zookeeper_kinds[] = {
    {"recursive watchers of a multi", 1000, ZOOKEEPER | EACH,
     create_directory, add_watcher, send_multi, lacks_events},
    {"watches of a ZooKeeper connection that ends", 100000, ZOOKEEPER,
     create_directory, add_watch, disconnect, NULL},
    {"ephemeral znodes of a session that closes", 30000, ZOOKEEPER,
     create_directory, add_ephemeral, close_session, exists},
    {"ephemeral znodes of a session that expires", 30000, ZOOKEEPER | EXPIRES,
     create_directory, add_ephemeral, NULL, exists},
    {"ZooKeeper sessions that expire together", 20000, ZOOKEEPER | EACH | EXPIRES,
     create_directory, add_ephemeral, NULL, exists},
    {"znodes that expire", 20000, ZOOKEEPER,
     create_directory, add_timed, NULL, exists},
    {"watches that a ZooKeeper client removes", 30000, ZOOKEEPER,
     create_directory, add_watch, remove_watches, NULL},
    {.name = NULL},
};
