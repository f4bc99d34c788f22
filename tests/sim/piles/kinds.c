/* SPDX-License-Identifier: Apache-2.0
 *
 * The kinds of piles that native clients make.  To add one, add a row to the table at the end.
 * Mutants name the first rows by their numbers, which are seeds of the simulator.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "tests/sim/piles/internal.h"

#define PREFIX "/ls/local/"
#define LIST_NAME PREFIX "acl/users"
#define CREDENTIALS_NAME PREFIX "acl/credentials"

enum {
    THE_NODE = 0, /* The item's name that all items use, if they concern one node. */
    DEEP_PARENTS = 60,
    DELAY_MS = 1000,
    CHANGES = 200, /* That each watcher receives. */
    HIDDEN_CHANGES = 20,
    UNRELATED_CHANGES = 2000, /* That a search of the history must pass. */
    CACHED_NAMES = 5000, /* Of one session. */
    LONG_HISTORY_BYTES = 1 << 30,
};

static const uint8_t content[LEASE_EVENT_CONTENT_MAX];
static const uint8_t large_content[LEASE_CONTENT_MAX];

/* Valid until the next call. */
static struct bytes name_of(const struct pile *pile, uint32_t item, uint32_t parents)
{
    static char name[sizeof PREFIX + LEASE_PATH_MAX];
    int size = snprintf(name, sizeof name, PREFIX "%s/%07u", pile->directory + 1, item);
    for (uint32_t i = 0; i < parents; i++) {
        size += snprintf(name + size, sizeof name - (size_t)size, "/long-component");
    }
    return bytes_of(name, (size_t)size);
}

static struct bytes directory_of(const struct pile *pile)
{
    return lease_directory_of(name_of(pile, THE_NODE, 0));
}

static struct client *client_of(const struct pile *pile, uint32_t item)
{
    return pile_is(pile, EACH) ? &pile->clients[item] : pile->owner;
}

static void put(struct client *c, struct bytes name, struct bytes data)
{
    client_send(c, (struct wire_request){.method = OP_NODE_PUT,
                                         .caller.principal = PILE_TEXT(LEASE_ROOT),
                                         .name = name,
                                         .content = data,
                                         .parents = true});
}

/* ----------------------------------------------------------------- prepare */

static void acquire(struct client *c, uint32_t item, struct wire_request request)
{
    const struct pile *pile = c->pile;
    request.method = OP_LOCK_ACQUIRE;
    request.name = name_of(pile, item, pile_is(pile, DEEP) ? DEEP_PARENTS : 0);
    request.create = true;
    request.ephemeral = pile_is(pile, EPHEMERAL);
    request.parents = pile_is(pile, DEEP);
    request.delay_ms = pile_is(pile, DELAYED) ? DELAY_MS : 0;
    client_send_numbered(c, request);
}

static void block_node(struct pile *pile)
{
    acquire(pile->owner, THE_NODE, (struct wire_request){.mode = LEASE_EXCLUSIVE});
}

static void write_node(struct pile *pile)
{
    put(pile->other, name_of(pile, THE_NODE, 0), PILE_TEXT("x"));
}

static void protect_directory(struct pile *pile)
{
    put(pile->other, PILE_TEXT(LIST_NAME), PILE_TEXT("user\n"));
    client_send(pile->other,
                (struct wire_request){.method = OP_NODE_SET_ACL,
                                      .caller.principal = PILE_TEXT(LEASE_ROOT),
                                      .name = directory_of(pile),
                                      .acl = {PILE_TEXT("users"), PILE_TEXT("users")}});
}

static void protect_and_block(struct pile *pile)
{
    protect_directory(pile);
    clients_drain();
    block_node(pile);
}

static void set_history(struct pile *pile, uint64_t bytes)
{
    client_send(pile->other, (struct wire_request){.method = OP_CELL_CONFIGURE,
                                                   .caller.principal = PILE_TEXT(LEASE_ROOT),
                                                   .history_bytes = bytes});
}

static void lengthen_history(struct pile *pile)
{
    set_history(pile, LONG_HISTORY_BYTES);
}

static void write_large_node(struct pile *pile)
{
    put(pile->other, name_of(pile, THE_NODE, 0), bytes_of(large_content, sizeof large_content));
}

static void write_unrelated(struct pile *pile)
{
    for (uint32_t i = 0; i < UNRELATED_CHANGES; i++) {
        put(pile->other, name_of(pile, THE_NODE + 1, 0), PILE_TEXT("x"));
    }
}

static void reserve_for_root(struct pile *pile, struct bytes name)
{
    put(pile->other, PILE_TEXT(PREFIX "acl/none"), PILE_TEXT(""));
    client_send(pile->other, (struct wire_request){.method = OP_NODE_SET_ACL,
                                                   .caller.principal = PILE_TEXT(LEASE_ROOT),
                                                   .name = name,
                                                   .acl[LEASE_WRITE] = PILE_TEXT("none"),
                                                   .acl[LEASE_CHANGE] = PILE_TEXT("none")});
}

/* After a change of the node's ACLs, only the history shows whether its holder has written it. */
static void elect_leader(struct pile *pile)
{
    write_node(pile);
    block_node(pile);
    write_unrelated(pile);
    reserve_for_root(pile, name_of(pile, THE_NODE, 0));
}

static void protect_credentials(struct pile *pile)
{
    put(pile->other, PILE_TEXT(CREDENTIALS_NAME "/first"), PILE_TEXT(""));
    reserve_for_root(pile, PILE_TEXT(CREDENTIALS_NAME));
}

/* --------------------------------------------------------------------- add */

static void add_lock(struct pile *pile, uint32_t item)
{
    acquire(client_of(pile, item), item, (struct wire_request){.mode = LEASE_EXCLUSIVE});
}

static void add_holder(struct pile *pile, uint32_t item)
{
    acquire(client_of(pile, item), THE_NODE,
            (struct wire_request){.mode = LEASE_SHARED, .handle = item + 1});
}

static void add_waiter(struct pile *pile, uint32_t item)
{
    const uint64_t wait_ms = pile_is(pile, TIMED) ? pile_left_ms(pile) : WIRE_FOR_EVER;
    acquire(client_of(pile, item), THE_NODE,
            (struct wire_request){.mode = LEASE_SHARED, .wait_ms = wait_ms});
}

static void open_file(struct client *c, uint32_t item, uint64_t handle, bool replace)
{
    const size_t size = pile_is(c->pile, FILLED) ? sizeof content : 0;
    client_send_numbered(c, (struct wire_request){.method = OP_NODE_OPEN,
                                                  .content = bytes_of(content, size),
                                                  .name = name_of(c->pile, item, 0),
                                                  .kind = LEASE_FILE,
                                                  .ephemeral = true,
                                                  .replace = replace,
                                                  .handle = handle});
}

static void add_open_file(struct pile *pile, uint32_t item)
{
    open_file(pile->owner, item, item + 1, /* replace= */ false);
}

static void add_opener(struct pile *pile, uint32_t item)
{
    open_file(pile->owner, THE_NODE, item + 1, /* replace= */ false);
}

static void add_file(struct pile *pile, uint32_t item)
{
    client_send(pile->owner,
                (struct wire_request){.method = OP_NODE_PUT,
                                      .name = name_of(pile, item, 0),
                                      .ttl_ms = pile_is(pile, TIMED) ? pile_left_ms(pile) : 0});
}

static void add_event(struct pile *pile, uint32_t item)
{
    (void)item;
    put(pile->owner, name_of(pile, THE_NODE, 0), bytes_of(content, sizeof content));
}

static void watch(struct client *c, uint32_t item, struct bytes name, enum wire_scope scope,
                  uint64_t from)
{
    const struct wire_watch added = {.watch = item + 1,
                                     .name = name,
                                     .scope = scope,
                                     .watched = WIRE_WATCHED_ALL,
                                     .from = from,
                                     .if_instance = LEASE_ANY};
    client_send(
        c, (struct wire_request){.method = OP_WATCH_ADD, .watches = &added, .watches_count = 1});
}

static void add_watcher(struct pile *pile, uint32_t item)
{
    watch(client_of(pile, item), item, directory_of(pile), WIRE_SCOPE_SUBTREE, LEASE_ANY);
}

static void add_watch(struct pile *pile, uint32_t item)
{
    watch(pile->owner, item, name_of(pile, item, 0), WIRE_SCOPE_NODE, LEASE_ANY);
}

static void cache(struct client *c, uint32_t item)
{
    client_send(c, (struct wire_request){.method = OP_NODE_GET,
                                         .name = name_of(c->pile, item, 0),
                                         .session = c->number,
                                         .cache = true});
}

static void add_cache(struct pile *pile, uint32_t item)
{
    cache(client_of(pile, item), THE_NODE);
}

static void add_absent_names(struct pile *pile, uint32_t item)
{
    for (uint32_t i = 0; i < CACHED_NAMES; i++) {
        cache(client_of(pile, item), item * CACHED_NAMES + i);
    }
}

static void add_nothing(struct pile *pile, uint32_t item)
{
    (void)pile;
    (void)item;
}

/* Its hash is all zeros. */
static struct service_credential credential_of(const struct pile *pile, uint32_t item)
{
    return (struct service_credential){.id = (uint64_t)pile->owner->number << 32 | item};
}

static void add_credential(struct pile *pile, uint32_t item)
{
    char name[64], text[96];
    const int name_size =
        snprintf(name, sizeof name, CREDENTIALS_NAME "/%016" PRIx64, credential_of(pile, item).id);
    const int size = snprintf(text, sizeof text, "web sha256:%064d\n", 0);
    client_send(pile->owner, (struct wire_request){.method = OP_NODE_PUT,
                                                   .caller.principal = PILE_TEXT(LEASE_ROOT),
                                                   .name = bytes_of(name, (size_t)name_size),
                                                   .content = bytes_of(text, (size_t)size),
                                                   .ttl_ms = pile_left_ms(pile)});
}

/* --------------------------------------------------------------------- end */

static void send_reads(struct pile *pile, bool leader)
{
    static const enum wire_level levels[] = {WIRE_LINEARIZABLE, WIRE_LEASE, WIRE_SEQUENTIAL,
                                             WIRE_STALE};
    clients_drain(); /* All reads then arrive in one batch. */
    struct wire_request read = {
        .method = OP_NODE_GET, .name = name_of(pile, THE_NODE, 0), .leader = leader};
    for (uint32_t i = 0; i < pile->count; i++) {
        read.level = levels[i % (sizeof levels / sizeof *levels)];
        client_send(pile->owner, read);
    }
    read.level = WIRE_LINEARIZABLE; /* It waits for its round, so it is the last in any case. */
    client_send(pile->other, read);
}

static void read_node(struct pile *pile)
{
    send_reads(pile, /* leader= */ false);
}

static void read_leader(struct pile *pile)
{
    send_reads(pile, /* leader= */ true);
}

static void close_session(struct pile *pile)
{
    client_send_numbered(pile->owner, (struct wire_request){.method = OP_SESSION_CLOSE});
}

static void close_sessions(struct pile *pile)
{
    for (uint32_t i = 0; i < pile->count; i++) {
        client_send_numbered(&pile->clients[i], (struct wire_request){.method = OP_SESSION_CLOSE});
    }
}

static void disconnect(struct pile *pile)
{
    for (uint32_t i = 0; i < (pile_is(pile, EACH) ? pile->count : 1); i++) {
        client_disconnect(client_of(pile, i));
    }
}

static void delete_node(struct pile *pile)
{
    const struct bytes name = name_of(pile, THE_NODE, 0);
    client_send_numbered(pile->owner,
                         (struct wire_request){.method = OP_NODE_DELETE, .name = name});
}

static void replace_node(struct pile *pile)
{
    open_file(pile->other, THE_NODE, 1, /* replace= */ true);
}

static void write_files(struct pile *pile)
{
    for (uint32_t i = 0; i < CHANGES; i++) {
        put(pile->other, name_of(pile, i, 0), PILE_TEXT("x"));
    }
}

/* Only the last of the changes that they have missed concerns them. */
static void resume_watches(struct pile *pile)
{
    const uint64_t from = lease_position(master_state()).revision;
    write_unrelated(pile);
    write_node(pile);
    clients_drain();
    for (uint32_t i = 0; i < pile->count; i++) {
        watch(&pile->clients[i], i, name_of(pile, THE_NODE, 0), WIRE_SCOPE_NODE, from);
    }
}

static void revoke(struct pile *pile)
{
    put(pile->other, PILE_TEXT(LIST_NAME), PILE_TEXT("another\n"));
    for (uint32_t i = 0; i < HIDDEN_CHANGES; i++) {
        write_node(pile);
    }
}

static void revoke_and_close(struct pile *pile)
{
    revoke(pile);
    clients_drain();
    close_session(pile);
}

static void shorten_history(struct pile *pile)
{
    set_history(pile, HISTORY_BYTES);
}

static void set_quota(struct pile *pile)
{
    client_send(pile->other, (struct wire_request){.method = OP_CELL_CONFIGURE,
                                                   .caller.principal = PILE_TEXT(LEASE_ROOT),
                                                   .sets_quota = true,
                                                   .name = directory_of(pile),
                                                   .quota_nodes = 2 * (uint64_t)pile->count,
                                                   .quota_bytes = LEASE_QUOTA_NONE});
}

/* ----------------------------------------------------------------- is left */

static bool stat_of(struct pile *pile, uint32_t item, struct lease_stat *ret_stat)
{
    const struct bytes name = name_of(pile, item, 0);
    const size_t skip = strlen(PREFIX);
    struct bytes data;
    return lease_get(master_state(), bytes_of(name.data + skip, name.size - skip), ret_stat,
                     &data) == LEASE_OK;
}

static bool exists(struct pile *pile, uint32_t item)
{
    struct lease_stat stat;
    return stat_of(pile, item, &stat);
}

static bool is_held(struct pile *pile, uint32_t item)
{
    struct lease_stat stat;
    return stat_of(pile, item, &stat) && stat.lock_token != 0;
}

/* All zero if the session has ended. */
static struct lease_session session_of(struct pile *pile, uint32_t item)
{
    struct lease_session session;
    return lease_session_get(master_state(), client_of(pile, item)->number, &session)
               ? session
               : (struct lease_session){.id = 0};
}

static bool holds(struct pile *pile, uint32_t item)
{
    return session_of(pile, item).held > 0;
}

static bool waits(struct pile *pile, uint32_t item)
{
    return session_of(pile, item).waiting > 0;
}

static bool has_open(struct pile *pile, uint32_t item)
{
    return session_of(pile, item).opens > 0;
}

static bool lacks_events(struct pile *pile, uint32_t item)
{
    return client_awaits(client_of(pile, item), pile_is(pile, EACH) ? CHANGES : pile->count);
}

static bool lacks_first_event(struct pile *pile, uint32_t item)
{
    return client_awaits(client_of(pile, item), 1);
}

static bool identifies(struct pile *pile, uint32_t item)
{
    struct service_credential credential = credential_of(pile, item);
    struct service_reply right, wrong;
    service_identify(host_master(), &credential, &right);
    credential.hash[item % SERVICE_CREDENTIAL_HASH] = 1;
    service_identify(host_master(), &credential, &wrong);
    if (wrong.outcome == SERVICE_DONE) {
        piles_fail("secret", "credential %u accepts another hash", item);
    }
    return right.outcome == SERVICE_DONE;
}

static bool has_long_history(struct pile *pile, uint32_t item)
{
    (void)pile;
    (void)item;
    return lease_counts(master_state()).history_bytes > 2 * HISTORY_BYTES;
}

/* ------------------------------------------------------------------- table */

const struct kind native_kinds[] = {
    {"ephemeral locks of a session that closes", 30000, EPHEMERAL,
     NULL, add_lock, close_session, exists},
    {"deep ephemeral locks of a session that closes", 1500, EPHEMERAL | DEEP,
     NULL, add_lock, close_session, exists},
    {"locks of a session that closes", 30000, 0,
     NULL, add_lock, close_session, is_held},
    {"locks of a session that expires", 30000, EXPIRES,
     NULL, add_lock, NULL, is_held},
    {"ephemeral locks with a lock-delay", 30000, EXPIRES | EPHEMERAL | DELAYED,
     NULL, add_lock, NULL, exists},
    {"deep ephemeral locks with a lock-delay", 1500, EXPIRES | EPHEMERAL | DEEP | DELAYED,
     NULL, add_lock, NULL, exists},
    {"open ephemeral files of a session that closes", 30000, 0,
     NULL, add_open_file, close_session, exists},
    {"ephemeral files with content of a session that closes", 12000, FILLED,
     NULL, add_open_file, close_session, exists},
    {"openers of a file that is deleted", 60000, 0,
     NULL, add_opener, delete_node, has_open},
    {"openers of a file that is replaced", 60000, 0,
     NULL, add_opener, replace_node, has_open},
    {"holders of one lock in a session that closes", 40000, 0,
     NULL, add_holder, close_session, holds},
    {"holders of a lock that expire with a lock-delay", 20000, EACH | EXPIRES | DELAYED,
     NULL, add_holder, NULL, holds},
    {"sessions that expire together", 20000, EACH | EXPIRES | EPHEMERAL,
     NULL, add_lock, NULL, exists},
    {"sessions with deep locks that expire together", 1500, EACH | EXPIRES | EPHEMERAL | DEEP,
     NULL, add_lock, NULL, exists},
    {"shared waiters that are granted", 20000, EACH,
     block_node, add_waiter, close_session, waits},
    {"waiters that lose their right", 20000, EACH,
     protect_and_block, add_waiter, revoke_and_close, waits},
    {"waiters that time out", 20000, EACH | TIMED,
     block_node, add_waiter, NULL, waits},
    {"waiters whose sessions expire", 20000, EACH | EXPIRES,
     block_node, add_waiter, NULL, waits},
    {"waiters whose connections end", 20000, EACH,
     block_node, add_waiter, disconnect, NULL},
    {"files that expire", 20000, TIMED,
     NULL, add_file, NULL, exists},
    {"files of a directory that gets a quota", 60000, 0,
     NULL, add_file, set_quota, NULL},
    {"history that is shortened", 12000, 0,
     lengthen_history, add_event, shorten_history, has_long_history},
    {"watchers of many changes", 3000, EACH | NO_SESSION,
     NULL, add_watcher, write_files, lacks_events},
    {"watchers that lose their right", 20000, EACH | NO_SESSION,
     protect_directory, add_watcher, revoke, NULL},
    {"watches of a connection for one change", 60000, 0,
     NULL, add_watcher, write_node, lacks_events},
    {"watches of a connection that ends", 150000, 0,
     NULL, add_watch, disconnect, NULL},
    {"cached names of sessions that close", 40, EACH | CACHES,
     NULL, add_absent_names, close_sessions, NULL},
    {"cached names in a directory that gets an ACL", 40, EACH | CACHES,
     NULL, add_absent_names, protect_directory, NULL},
    {"caches of a file that is written", 20000, EACH | CACHES,
     write_node, add_cache, write_node, NULL},
    {"reads of a large file", 250, READS,
     write_large_node, add_nothing, read_node, NULL},
    {"reads of a leader whose ACLs have changed", 250, 0,
     elect_leader, add_nothing, read_leader, NULL},
    {"credentials that expire", 20000, 0,
     protect_credentials, add_credential, NULL, identifies},
    {"watchers that resume together", 3000, EACH,
     NULL, add_nothing, resume_watches, lacks_first_event},
    {.name = NULL},
};
