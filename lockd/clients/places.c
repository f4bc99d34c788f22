/* SPDX-License-Identifier: Apache-2.0
 *
 * places.c -- decides which client loses when a worker has no place for another connection.
 *
 * A newcomer gets the first of these:
 *
 *     the reserve                 if it is an operator or a replica, and has few connections
 *     a larger user's place       the newest connection of that user's largest host
 *     a larger host's place       of its own user
 *     a refusal
 *
 * The loser has more than the newcomer has afterwards, so it can't take the place back.  Each
 * worker has its own limit and shares.  Connections are spread evenly, so the shares are similar.
 */
#include "lockd/clients/internal.h"

#include "lockd/os/clock.h"
#include "lockd/os/memory.h"
#include "lockd/os/trace.h"
#include "paxos/base/hash.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    BUCKETS_FIRST = 64,
    RESERVE = CONN_LOCAL_SPARE / 2, /* The local socket keeps the other half. */
    CANDIDATES = 15,                /* The top of the heap of users. */
    DISPLACED_MAX = 2,              /* A forwarded client needs two places. */
    SHED_DIVISOR = 8,               /* clients_shed() closes this part of a user's connections... */
    SHED_MAX = 256,                 /* ...but no more for each worker. */
    /* A connection of the ZooKeeper port's largest host, or of a principal without any right,
     * counts as so many.  That host thus keeps a fifth of the places against a native user. */
    ZOOKEEPER_WEIGHT = 4,
    NO_RIGHT_WEIGHT = 1024,
};

struct place {
    struct hash_link by_client;
    uint64_t client;
    struct share *share; /* By user, host and client.  NULL: it has no place, or is being closed. */
    uint32_t bytes;      /* An estimate of the connection's memory. */
    char host[SHARE_NAME_MAX + 1];
};

static struct bytes text(const char *string)
{
    return bytes_of(string, strlen(string));
}

/* -------------------------------------------------------------------- table */

static uint64_t hash_of_place(const void *context, const struct hash_link *link)
{
    (void)context;
    return hash64(&HASH_ELEMENT(link, const struct place, by_client)->client, sizeof(uint64_t));
}

static bool is_of_client(const struct hash_link *link, const void *client)
{
    return HASH_ELEMENT(link, const struct place, by_client)->client == *(const uint64_t *)client;
}

/* NULL: the client is gone, or is a follower's link to the master. */
static struct place *find_place(const struct clients *all, uint64_t client)
{
    struct hash_link *link =
        hash_table_find(&all->places, hash64(&client, sizeof client), is_of_client, &client);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct place, by_client);
}

static struct place *place_of(const struct clients *all, uint64_t client)
{
    struct place *p = find_place(all, client);
    assert(p != NULL);
    return p;
}

static const char *replica_of(const struct clients *all, uint64_t client)
{
    const struct identity *identity = identities_find(&all->identities, client);
    return identity != NULL && identity->replica[0] != '\0' ? identity->replica : NULL;
}

static void uncount(struct clients *all, struct place *p)
{
    if (p->share != NULL) {
        p->share = share_subtract(&worker_of(all, p->client)->shares, p->share, 1);
    }
}

static void count(struct clients *all, struct place *p)
{
    struct shares *shares = &worker_of(all, p->client)->shares;
    const char *replica = replica_of(all, p->client);
    const char *name = replica != NULL ? replica : clients_principal(all, p->client);
    uncount(all, p);
    struct share *user = share_make(shares, &shares->whole, text(name));
    p->share = share_make_numbered(shares, share_make(shares, user, text(p->host)), p->client);
    share_add(p->share, 1);
}

void place_set_host(struct clients *all, uint64_t client, const char *address)
{
    struct place *p = place_of(all, client);
    snprintf(p->host, sizeof p->host, "%.*s", (int)share_host(text(address)).size, address);
}

void place_add(struct clients *all, uint64_t client, const struct conn_accepted *accepted)
{
    char address[ADDRESS_MAX];
    struct place *p = MEMORY_ALLOCATOR.allocate(NULL, sizeof *p);
    p->client = client;
    p->bytes = accepted->tls != NULL ? CLIENTS_TLS_BYTES : CLIENTS_PLAIN_BYTES;
    (void)hash_table_reserve(&all->places, BUCKETS_FIRST, hash_of_place, MEMORY_ALLOCATOR);
    hash_table_add(&all->places, &p->by_client, hash_of_place(NULL, &p->by_client));
    address_format(&accepted->from, address);
    place_set_host(all, client, address);
}

void clients_recount(struct clients *all, uint64_t client)
{
    struct place *p = place_of(all, client);
    if (p->share != NULL) {
        count(all, p);
    }
}

void place_remove(struct clients *all, uint64_t client)
{
    struct place *p = place_of(all, client);
    uncount(all, p);
    hash_table_remove(&all->places, &p->by_client, hash_of_place(NULL, &p->by_client));
    free(p);
}

void places_free(struct clients *all)
{
    struct hash_walk walk = {.table = &all->places};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        free(HASH_ELEMENT(link, struct place, by_client));
    }
    free((void *)all->places.first);
    for (uint32_t i = 0; i < all->workers_count; i++) {
        shares_clear(&all->workers[i].shares);
    }
}

/* ----------------------------------------------------------------- deciding */

struct rank {
    uint64_t weighted; /* Its connections. */
    bool has_reserve;
    bool has_no_right;
};

static struct rank rank_of(const struct clients *all, struct share *user)
{
    const uint64_t client = share_number(share_largest_leaf(user));
    if (conns_is_zookeeper(all->config, clients_port(all, client))) {
        return (struct rank){
            .weighted = user->amount + share_part(user, 0)->amount * (ZOOKEEPER_WEIGHT - 1)};
    }
    const enum conn_standing standing = replica_of(all, client) != NULL
                                            ? CONN_OPERATOR
                                            : all->handler.standing(all->handler.context, client);
    return (struct rank){
        .weighted = user->amount * (standing == CONN_NO_RIGHT ? NO_RIGHT_WEIGHT : 1),
        .has_reserve = standing == CONN_OPERATOR && user->amount <= RESERVE,
        .has_no_right = standing == CONN_NO_RIGHT,
    };
}

/* The user or host that loses a connection to the newcomer, which is counted; NULL: none. */
static struct share *find_loser(struct clients *all, const struct place *newcomer)
{
    const struct shares *shares = &worker_of(all, newcomer->client)->shares;
    const struct share *host = newcomer->share->whole;
    const struct rank own = rank_of(all, host->whole);
    struct share *loser = NULL;
    uint64_t most = own.has_reserve ? 0 : own.weighted;
    for (size_t at = 0; at <= CANDIDATES; at++) {
        struct share *user =
            at < CANDIDATES ? share_part(&shares->whole, at)
                            : share_find(shares, &shares->whole, text(CONFIG_ZOOKEEPER_PRINCIPAL));
        if (user == NULL || user == host->whole) {
            continue;
        }
        const struct rank rank = rank_of(all, user);
        if (rank.weighted > most && !rank.has_reserve && (rank.has_no_right || !own.has_no_right)) {
            loser = user;
            most = rank.weighted;
        }
    }
    struct share *largest_host = share_part(host->whole, 0);
    return loser == NULL && largest_host->amount > host->amount ? largest_host : loser;
}

static void log_loser(struct clients *all, const struct place *p, const char *reason)
{
    const char *principal = clients_principal(all, p->client);
    const bool logged = recent_was_logged(&all->displaced, clock_boottime_ms(), principal, p->host);
    trace_event(logged ? TRACE_DEBUG : TRACE_WARN, "client.refused", trace_text("from", p->host),
                trace_text("principal", principal), trace_text("reason", reason));
}

void place_log_overdrawn(struct clients *all, uint64_t client)
{
    const struct place *p = find_place(all, client);
    if (p != NULL) {
        log_loser(all, p, "the buffers of all connections are full");
    }
}

/* `reason` is a constant. */
static void displace(struct clients *all, struct share *loser, const char *reason)
{
    struct place *p = place_of(all, share_number(share_largest_leaf(loser)));
    log_loser(all, p, reason);
    uncount(all, p);
    clients_close(all, p->client, reason);
}

void place_decide(struct clients *all, uint64_t client, int excess)
{
    struct place *p = place_of(all, client);
    const bool had_place = p->share != NULL;
    if (!had_place) {
        count(all, p);
    }
    if (excess == 0) {
        return;
    }
    bool granted = excess <= RESERVE && rank_of(all, p->share->whole->whole).has_reserve;
    const int wanted = granted ? 0 : excess < DISPLACED_MAX ? excess : DISPLACED_MAX;
    struct share *loser = NULL;
    for (int i = 0; i < wanted && (loser = find_loser(all, p)) != NULL; i++) {
        displace(all, loser, "too many connections, and its user or host has the most");
        granted = true;
    }
    if (!granted && !had_place) {
        uncount(all, p);
    }
    clients_place(all, client, granted);
}

void clients_shed(struct clients *all, struct bytes user)
{
    for (uint32_t i = 0; i < all->workers_count; i++) {
        const struct shares *shares = &all->workers[i].shares;
        struct share *share = share_find(shares, &shares->whole, user);
        const uint64_t count = min_of(share_amount(share) / SHED_DIVISOR, SHED_MAX);
        for (uint64_t closed = 0; closed < count; closed++) {
            displace(all, share, "memory is short, and the connections of its user take the most");
        }
    }
}

/* ------------------------------------------------------------------- report */

static uint64_t amount_in_all(const struct clients *all, const struct share *user)
{
    uint64_t amount = 0;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        const struct shares *shares = &all->workers[i].shares;
        amount += share_amount(share_find(shares, &shares->whole, share_name(user)));
    }
    return amount;
}

struct wire_budget clients_budget(const struct clients *all)
{
    struct wire_budget row = {.budget = text("connections"),
                              .used = clients_links(all),
                              .limit = clients_max(all)};
    for (uint32_t i = 0; i < all->workers_count; i++) {
        const struct share *user = share_part(&all->workers[i].shares.whole, 0);
        row.used += all->workers[i].shares.whole.amount;
        if (user != NULL && amount_in_all(all, user) > row.user_amount) {
            row.user_amount = amount_in_all(all, user);
            row.user = share_name(user);
            row.host = share_name(share_part(user, 0));
        }
    }
    return row;
}

bool clients_buffers_budget(const struct clients *all, struct wire_budget *ret_row)
{
    *ret_row = (struct wire_budget){.budget = text("buffer_bytes")};
    for (uint32_t i = 0; i < all->workers_count; i++) {
        const struct conn_buffers *use = &all->workers[i].buffers;
        const struct place *p = use->used > ret_row->used ? find_place(all, use->client) : NULL;
        if (p != NULL) {
            ret_row->used = use->used;
            ret_row->limit = use->limit;
            ret_row->user = text(clients_principal(all, p->client));
            ret_row->host = text(p->host);
            ret_row->user_amount = use->user_bytes;
        }
    }
    return ret_row->used > 0;
}

uint64_t clients_largest_memory(const struct clients *all, struct bytes *ret_user,
                                bool *ret_is_zookeeper)
{
    uint64_t most = 0;
    *ret_user = bytes_of(NULL, 0);
    *ret_is_zookeeper = false;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        struct share *user = share_part(&all->workers[i].shares.whole, 0);
        if (user == NULL) {
            continue;
        }
        const uint64_t client = share_number(share_largest_leaf(user));
        const uint64_t bytes = amount_in_all(all, user) * place_of(all, client)->bytes;
        if (bytes > most) {
            most = bytes;
            *ret_user = share_name(user);
            *ret_is_zookeeper = conns_is_zookeeper(all->config, clients_port(all, client));
        }
    }
    return most;
}

void clients_set_full(struct clients *all, bool is_full)
{
    for (uint32_t i = 0; i < all->workers_count; i++) {
        conns_set_full(all->workers[i].conns, is_full);
    }
}

void clients_fit_buffers(struct clients *all, uint64_t free_bytes)
{
    const uint64_t bytes = budget_fit(all->config->buffered_max, free_bytes / 2);
    for (uint32_t i = 0; i < all->workers_count; i++) {
        conns_set_buffered_max(all->workers[i].conns,
                               max_of(bytes / all->workers_count, CONN_BUFFERED_MIN));
    }
}

uint64_t clients_count(const struct clients *all)
{
    return all->places.count;
}
