/* SPDX-License-Identifier: Apache-2.0
 *
 * The kinds of floods.  To add one, add a row to the table at the end.
 */
#include "tests/sim/piles/flood_kinds.h"

#include <stdio.h>

#include "tests/sim/piles/packets.h"

#define PREFIX "/ls/local"

enum {
    FILE_BYTES = 32 * 1024,
    TXN_FILES = 4,
    OTHERS_FILES = 64,
    NAME_DIGITS = 200,
    LISTS = 256, /* Two rights combine them in more ways than a flood needs. */
};

static const uint8_t content[FILE_BYTES];

/* The last TXN_FILES names are valid. */
static struct bytes name_of(uint32_t item)
{
    static char names[TXN_FILES][sizeof PREFIX + 1 + NAME_DIGITS];
    static uint32_t next;
    char *name = names[next++ % TXN_FILES];
    const int size = snprintf(name, sizeof names[0], PREFIX "/%0*u", NAME_DIGITS, item);
    return bytes_of(name, (size_t)size);
}

static struct bytes znode_of(uint32_t item)
{
    const struct bytes name = name_of(item);
    return bytes_of(name.data + sizeof PREFIX - 1, name.size - (sizeof PREFIX - 1));
}

static struct wire_request operation(enum operation method, uint32_t item)
{
    const size_t size = method == OP_NODE_PUT ? FILE_BYTES : 0;
    return (struct wire_request){.method = method,
                                 .name = name_of(item),
                                 .content = bytes_of(content, size),
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

/* Applies the method to the files from `first` on. */
static void transact(struct client *c, enum operation method, uint32_t first)
{
    struct wire_request then[TXN_FILES];
    for (uint32_t i = 0; i < TXN_FILES; i++) {
        then[i] = operation(method, first + i);
    }
    client_send_numbered(c, (struct wire_request){.method = OP_NODE_TXN,
                                                  .txn = {.then = then, .then_count = TXN_FILES}});
}

/* --------------------------------------------------------------------- add */

static void add_file(struct client *c, uint32_t item)
{
    client_send(c, operation(OP_NODE_PUT, item));
}

static void add_files(struct client *c, uint32_t item)
{
    transact(c, OP_NODE_PUT, item * TXN_FILES);
}

static void write_first_files(struct client *c)
{
    add_files(c, 0);
}

static void add_result(struct client *c, uint32_t item)
{
    (void)item;
    c->withholds_acks = true;
    transact(c, OP_NODE_GET, 0);
}

static void write_first_file(struct client *c)
{
    add_file(c, 0);
}

/* With another user of some size, a large user's locks are refused a stage earlier. */
static void write_others_files(struct client *c)
{
    for (uint32_t item = 0; item < OTHERS_FILES; item++) {
        struct wire_request put = operation(OP_NODE_PUT, UINT32_MAX - item);
        put.caller.principal = PILE_TEXT("other");
        client_send(c, put);
    }
    write_first_file(c);
}

static void add_outcome(struct client *c, uint32_t item)
{
    c->withholds_acks = true;
    client_send_numbered(c, operation(OP_NODE_DELETE, item));
}

/* Valid until the next call for the same right. */
static struct bytes list_of(enum lease_right right, uint32_t number)
{
    static char names[LEASE_RIGHTS][sizeof "list000"];
    snprintf(names[right], sizeof names[right], "list%03u", number % LISTS);
    return bytes_of(names[right], sizeof names[right] - 1);
}

static void write_lists(struct client *c)
{
    for (uint32_t i = 0; i < LISTS; i++) {
        char name[sizeof PREFIX "/acl/list000"];
        snprintf(name, sizeof name, PREFIX "/acl/%s", (const char *)list_of(LEASE_READ, i).data);
        client_send(c, (struct wire_request){.method = OP_NODE_PUT,
                                             .caller.principal = PILE_TEXT(LEASE_ROOT),
                                             .name = bytes_of(name, sizeof name - 1),
                                             .content = PILE_TEXT("greedy0\n"),
                                             .parents = true});
    }
}

static void add_protected_file(struct client *c, uint32_t item)
{
    client_send(c, (struct wire_request){.method = OP_NODE_PUT, .name = name_of(item)});
    client_send(c, (struct wire_request){.method = OP_NODE_SET_ACL,
                                         .name = name_of(item),
                                         .acl[LEASE_READ] = list_of(LEASE_READ, item),
                                         .acl[LEASE_WRITE] = list_of(LEASE_WRITE, item / LISTS)});
}

static void add_holder(struct client *c, uint32_t item)
{
    client_send_numbered(c, (struct wire_request){.method = OP_LOCK_ACQUIRE,
                                                  .name = name_of(0),
                                                  .mode = LEASE_SHARED,
                                                  .handle = item + 1});
}

static void add_lock(struct client *c, uint32_t item)
{
    client_send_numbered(c, (struct wire_request){.method = OP_LOCK_ACQUIRE,
                                                  .name = name_of(item),
                                                  .mode = LEASE_EXCLUSIVE,
                                                  .create = true,
                                                  .ephemeral = true});
}

static void add_watch(struct client *c, uint32_t item)
{
    const struct wire_watch added = {.watch = item + 1,
                                     .name = name_of(item),
                                     .scope = WIRE_SCOPE_NODE,
                                     .watched = WIRE_WATCHED_ALL,
                                     .from = LEASE_ANY,
                                     .if_instance = LEASE_ANY};
    client_send(
        c, (struct wire_request){.method = OP_WATCH_ADD, .watches = &added, .watches_count = 1});
}

static void add_connection(struct client *c, uint32_t item)
{
    (void)item;
    c->refused += !flood_connect();
}

/* The port closes a connection instead of refusing a watch. */
static bool reconnect(struct client *c)
{
    if (c->has_missed || c->epoch != clients_epoch()) {
        client_connect_zookeeper(c, LEASE_SESSION_MS_MAX);
        clients_drain();
    }
    return !c->has_missed;
}

static void add_znode(struct client *c, uint32_t item)
{
    if (reconnect(c)) {
        struct writer w = packet_begin(ZK_CREATE);
        packet_write_create(&w, znode_of(item), ZK_EPHEMERAL);
        packet_send(c, &w);
    }
}

static void add_znode_watch(struct client *c, uint32_t item)
{
    if (reconnect(c)) {
        packet_send_exists(c, znode_of(item));
    }
}

/* --------------------------------------------------------------------- end */

static void delete_files(struct flood *f)
{
    for (uint32_t item = 0; item < f->count; item++) {
        client_send(flood_client(f, item), operation(OP_NODE_DELETE, item));
    }
}

static void delete_in_transactions(struct flood *f)
{
    for (uint32_t item = 0; item < f->count; item++) {
        transact(flood_client(f, item), OP_NODE_DELETE, item * TXN_FILES);
    }
}

static void close_sessions(struct flood *f)
{
    for (struct client *c = f->clients; c < f->clients + f->kind->clients; c++) {
        c->withholds_acks = false;
        if (!f->kind->is_zookeeper) {
            client_send_numbered(c, (struct wire_request){.method = OP_SESSION_CLOSE});
        } else if (reconnect(c)) {
            const struct writer w = packet_begin(ZK_CLOSE_SESSION);
            packet_send(c, &w);
        }
    }
}

/* The sessions are too large to grow by then, although each request stores an outcome. */
static void tidy_and_close(struct flood *f)
{
    for (uint32_t item = 0; item < f->kind->clients; item++) {
        struct client *c = flood_client(f, item);
        client_send_numbered(c, (struct wire_request){.method = OP_LOCK_RELEASE,
                                                      .name = name_of(0),
                                                      .handle = item + 1});
        client_send_numbered(c, operation(OP_NODE_DELETE, 1));
        transact(c, OP_NODE_DELETE, 1);
    }
    clients_drain();
    close_sessions(f);
}

static void disconnect(struct flood *f)
{
    flood_close_connections();
    for (uint32_t i = 0; i < f->kind->clients; i++) {
        client_disconnect(&f->clients[i]);
    }
}

/* ------------------------------------------------------------------- table */

const struct flood_kind flood_kinds[] = {
    {"files", 1, 1, 8, NULL, add_file, delete_files, false},
    {"files of many users", 200, 200, 8, NULL, add_file, delete_files, false},
    {"files in transactions", 1, 1, 2, NULL, add_files, delete_in_transactions, false},
    {"unacknowledged results", 16, 1, 2, write_first_files, add_result, close_sessions, false},
    {"holders of one lock", 8, 1, 1000, write_first_file, add_holder, tidy_and_close, false},
    {"ephemeral locks", 8, 1, 400, NULL, add_lock, close_sessions, false},
    {"watches", 4, 1, 500, NULL, add_watch, disconnect, false},
    {"unacknowledged outcomes", 200, 1, 1000, NULL, add_outcome, close_sessions, false},
    {"combinations of ACLs", 1, 1, 250, write_lists, add_protected_file, delete_files, false},
    {"connections", 1, 1, 8, NULL, add_connection, disconnect, false},
    {"holders beside files", 8, 1, 1000, write_others_files, add_holder, tidy_and_close, false},
    {"ephemeral znodes", 4, 1, 400, NULL, add_znode, close_sessions, true},
    {"ephemeral znodes beside files", 4, 1, 400, write_others_files, add_znode, close_sessions,
     true},
    {"ZooKeeper's watches", 4, 1, 500, NULL, add_znode_watch, disconnect, true},
    {.name = NULL},
};
