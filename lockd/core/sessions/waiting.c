/* SPDX-License-Identifier: Apache-2.0
 *
 * waiting.c -- requests that are answered later than their log entry.
 *
 * An acquire that must wait is in the log, and so is the command that later ends the wait.
 * Until then a waiter, found by session and request, says which client to answer.  The wait
 * itself is replicated, so it continues when this replica is no longer master.  The library
 * then sends the request again to the next master, and that retry joins the wait.
 *
 * A KeepAlive of a session whose expiry is proposed also waits here, under request 0, which no
 * acquire has.  So does the close of a session whose holdings aren't cleared yet, under
 * LEASE_REQUEST_CLOSE.  The refusals that must follow its reply have the numbers below that.
 *
 * There are two indexes, because waiters are removed in two ways: an outcome names the
 * session and the request, and a lost connection removes all of its waiters.
 *
 * There may be millions, so the waiters of a lost connection or mastership are removed over several
 * turns.  If this replica is master again meanwhile, such a waiter may still get its outcome.
 *
 * A waiter never moves, because a reply borrows its path until the turn is over.
 */
#include "lockd/core/sessions/waiting.h"

#include "lockd/core/base/core.h"

#include "paxos/base/list.h"
#include "paxos/base/pure.h"

/* All waiting acquires of a session, and as many KeepAlives. */
enum { DEFERRED_MAX = 2 * LEASE_WAITING_MAX };

/* A client that has waiters. */
struct waiting_client {
    struct hash_link by_number; /* Not in the table once it is gone. */
    struct list at;             /* In `steady` or `ending`. */
    struct list waiters;        /* The oldest first. */
    uint64_t number;
    bool gone;
};

struct waiter {
    struct hash_link by_key; /* Also links the answered waiters. */
    struct list of_client;
    struct waiting_client *client;
    uint64_t epoch;
    uint64_t session;
    uint64_t request;
    uint64_t tag;
    enum lease_mode mode;
    uint16_t deferred;
    uint8_t op;
    uint16_t path_size;
    uint8_t path[];
};

struct waiting {
    struct hash_table by_key; /* By session and request. */
    struct hash_table clients;
    struct list steady;
    struct list ending;         /* Clients that are gone, or may have waiters of earlier epochs. */
    struct hash_link *answered; /* In this turn.  Replies borrow their paths. */
};

static struct waiter *waiter_of(struct hash_link *link)
{
    return link == NULL ? NULL : HASH_ELEMENT(link, struct waiter, by_key);
}

static uint64_t hash_of(const void *context, const struct hash_link *link)
{
    const struct waiter *w = HASH_ELEMENT(link, const struct waiter, by_key);
    return table_hash_pair(context, w->session, w->request);
}

static bool is_key(const struct hash_link *link, const void *key)
{
    const struct waiter *w = HASH_ELEMENT(link, const struct waiter, by_key);
    const uint64_t *wanted = key;
    return w->session == wanted[0] && w->request == wanted[1];
}

static struct waiter *find(const struct service *s, uint64_t session, uint64_t request)
{
    const uint64_t key[2] = {session, request};
    return waiter_of(hash_table_find(&s->waiting->by_key, table_hash_pair(s, session, request),
                                     is_key, key));
}

/* ------------------------------------------------------------------ clients */

static uint64_t hash_of_client(const void *context, const struct hash_link *link)
{
    return table_hash_pair(context,
                           HASH_ELEMENT(link, const struct waiting_client, by_number)->number, 0);
}

static bool is_client(const struct hash_link *link, const void *key)
{
    return HASH_ELEMENT(link, const struct waiting_client, by_number)->number ==
           *(const uint64_t *)key;
}

static struct waiting_client *find_client(const struct service *s, uint64_t number)
{
    struct hash_link *link =
        hash_table_find(&s->waiting->clients, table_hash_pair(s, number, 0), is_client, &number);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct waiting_client, by_number);
}

static void join_client(struct service *s, struct waiter *w, const struct pending *asker)
{
    struct waiting_client *c = find_client(s, asker->client);
    if (c == NULL) {
        c = module_new(s, sizeof *c);
        c->number = asker->client;
        list_init(&c->waiters);
        list_push_back(&s->waiting->steady, &c->at);
        table_insert(s, &s->waiting->clients, &c->by_number, hash_of_client);
    }
    list_push_back(&c->waiters, &w->of_client);
    w->client = c;
    w->epoch = s->epoch;
    w->tag = asker->tag;
    w->op = asker->op;
}

static void leave_client(struct service *s, struct waiter *w)
{
    struct waiting_client *c = w->client;
    list_remove(&w->of_client);
    if (list_empty(&c->waiters)) {
        if (!c->gone) {
            table_remove(s, &s->waiting->clients, &c->by_number, hash_of_client);
        }
        list_remove(&c->at);
        module_free(s, c, sizeof *c);
    }
}

/* ------------------------------------------------------------------ waiters */

/* Answers the earlier request with an unknown outcome.  From now on the client of the retry
 * waits. */
static void replace_client(struct service *s, struct waiter *w, const struct pending *asker)
{
    if (!w->client->gone) {
        reply_add(s, w->client->number, w->tag, w->op, SERVICE_UNKNOWN);
    }
    waiting_refuse_deferred(s, w->session, w->deferred);
    w->deferred = 0;
    leave_client(s, w);
    join_client(s, w, asker);
}

void waiting_add(struct service *s, const struct pending *asker, uint64_t session,
                 uint64_t request, enum lease_mode mode, struct bytes path)
{
    assert(s->epoch != 0 && session != 0 && asker->op != 0);
    struct waiter *w = find(s, session, request);
    if (w != NULL) {
        replace_client(s, w, asker);
        return;
    }
    assert(path.size <= LEASE_PATH_MAX);
    w = table_new(s, sizeof *w + path.size, 1);
    *w = (struct waiter){
        .session = session,
        .request = request,
        .mode = mode,
        .path_size = (uint16_t)path.size,
    };
    if (path.size > 0) {
        memcpy(w->path, path.data, path.size);
    }
    table_insert(s, &s->waiting->by_key, &w->by_key, hash_of);
    join_client(s, w, asker);
}

/* ------------------------------------------------------------------ removal */

/* The waiter is freed by waiting_recycle(). */
static void remove_waiter(struct service *s, struct waiter *w)
{
    table_remove(s, &s->waiting->by_key, &w->by_key, hash_of);
    leave_client(s, w);
    w->by_key.next = s->waiting->answered;
    s->waiting->answered = &w->by_key;
}

bool waiting_end(struct service *s, uint64_t session, uint64_t request,
                 struct ended_wait *ret_wait)
{
    struct waiter *w = find(s, session, request);
    if (w == NULL) {
        return false;
    }
    const bool gone = w->client->gone;
    *ret_wait = (struct ended_wait){
        .asker = {.client = w->client->number, .tag = w->tag, .op = w->op},
        .mode = w->mode,
        .path = bytes_of(w->path, w->path_size),
        .deferred = w->deferred,
    };
    remove_waiter(s, w);
    return !gone;
}

bool waiting_defer(struct service *s, const struct pending *asker, uint64_t session)
{
    struct waiter *close = find(s, session, LEASE_REQUEST_CLOSE);
    if (close == NULL || close->client->number != asker->client || close->client->gone ||
        close->epoch != s->epoch || close->deferred == DEFERRED_MAX) {
        return false;
    }
    close->deferred++;
    waiting_add(s, asker, session, LEASE_REQUEST_CLOSE - close->deferred, LEASE_SHARED,
                bytes_of(NULL, 0));
    return true;
}

void waiting_refuse_deferred(struct service *s, uint64_t session, uint32_t deferred)
{
    struct ended_wait wait;
    for (uint32_t i = 1; i <= deferred; i++) {
        if (waiting_end(s, session, LEASE_REQUEST_CLOSE - i, &wait)) {
            reply_from_state(s, wait.asker.client, wait.asker.tag, wait.asker.op, LEASE_NO_SESSION);
        }
    }
}

void waiting_recycle(struct service *s)
{
    while (s->waiting->answered != NULL) {
        struct waiter *w = waiter_of(s->waiting->answered);
        s->waiting->answered = w->by_key.next;
        table_free(s, w, sizeof *w + w->path_size, 1);
    }
}

void waiting_forget(struct service *s, uint64_t client)
{
    struct waiting_client *c = find_client(s, client);
    if (c != NULL) {
        c->gone = true;
        table_remove(s, &s->waiting->clients, &c->by_number, hash_of_client);
        list_remove(&c->at);
        list_push_back(&s->waiting->ending, &c->at);
    }
}

void waiting_lost(struct service *s)
{
    list_splice(&s->waiting->ending, &s->waiting->steady);
}

/* A KeepAlive had no effect, so the client can repeat it.  The acquires are in the log, so
 * only the next master can report their outcomes. */
static void reply_lost(struct service *s, const struct waiter *w)
{
    const enum service_outcome outcome =
        operation_is((enum operation)w->op, OP_IS_COMMAND) ? SERVICE_UNKNOWN : SERVICE_NOT_MASTER;
    reply_add(s, w->client->number, w->tag, w->op, outcome)->master = s->master;
}

bool waiting_continue(struct service *s)
{
    struct waiting *all = s->waiting;
    for (uint32_t i = 0; i < REPLIES_STEP && !list_empty(&all->ending); i++) {
        struct waiting_client *c = LIST_ELEMENT(all->ending.next, struct waiting_client, at);
        struct waiter *w = LIST_ELEMENT(c->waiters.next, struct waiter, of_client);
        if (c->gone) {
            remove_waiter(s, w);
        } else if (w->epoch != s->epoch) {
            reply_lost(s, w);
            remove_waiter(s, w);
        } else {
            list_remove(&c->at);
            list_push_back(&all->steady, &c->at);
        }
    }
    return !list_empty(&all->ending);
}

bool waiting_any(const struct service *s)
{
    return s->waiting->by_key.count > 0;
}

void waiting_init(struct service *s)
{
    s->waiting = module_new(s, sizeof *s->waiting);
    list_init(&s->waiting->steady);
    list_init(&s->waiting->ending);
}

void waiting_free(struct service *s)
{
    struct waiting *all = s->waiting;
    struct hash_walk walk = {.table = &all->by_key};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        remove_waiter(s, waiter_of(link));
    }
    waiting_recycle(s);
    table_end(s, &all->by_key);
    table_end(s, &all->clients);
    module_free(s, all, sizeof *all);
}

/* Asserts that each wait is replicated. */
void waiting_check(const struct service *s)
{
    assert(s->waiting->answered == NULL);
    assert(list_empty(&s->waiting->steady) || s->epoch != 0);
    struct hash_walk walk = {.table = &s->waiting->by_key};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        const struct waiter *w = waiter_of(link);
        uint32_t wait_ms;
        assert(w->client->gone || find_client(s, w->client->number) == w->client);
        if (w->epoch != s->epoch) {
            assert(!list_empty(&s->waiting->ending));
        } else if (w->request == 0) {
            assert(keeper_expiring(s->keeper, w->session));
        } else if (w->request >= LEASE_REQUEST_CLOSE - DEFERRED_MAX) {
            struct lease_session session;
            assert(w->client->gone ||
                   (lease_session_get(s->state, w->session, &session) && session.ended));
        } else {
            assert(lease_waiting(s->state, w->session, w->request, &wait_ms));
        }
    }
}
