/* SPDX-License-Identifier: Apache-2.0
 *
 * lease.c -- cache leases, and the acknowledgements for which commands wait.
 *
 *                       cache.begin, session opened
 *     (no connection) --------------------------------> bound, lease over
 *         |    ^                                          |    ^
 *         |    |                                  renewed |    | lease runs out: invalidations
 *         |    |                                          |    | are still sent, and commands
 *         |    | connection lost                          v    | don't wait for it
 *         |    '---------------------------------- bound, lease runs
 *         |
 *         '--> lease runs out: all of its names are freed
 *
 * Commands wait for a cache while its lease runs and it owes an acknowledgement or has no
 * connection.
 */
#include "lockd/core/cache/cache.h"

#include "lockd/core/base/core.h"
#include "lockd/core/cache/caches.h"

#include "paxos/base/pure.h"

/* -------------------------------------------------------- acknowledgements */

/* Commands wait for one acknowledgement less. */
static void drop_awaited(struct service *s, struct cached_name *name)
{
    assert(name->awaited > 0);
    if (--name->awaited == 0) {
        marks_recheck(s, name);
    }
}

/* Commands no longer wait for this session to drop the name. */
static void stop_awaiting(struct service *s, const struct cache_entry *entry)
{
    struct cached_name *directory = entry->name->directory;
    drop_awaited(s, entry->name);
    drop_awaited(s, s->caches->everything);
    if (directory != NULL) {
        assert(directory->awaited_absent_names > 0);
        if (--directory->awaited_absent_names == 0 && directory->sight > 0) {
            marks_recheck(s, directory);
        }
    }
}

static void free_oldest_owed(struct service *s, struct client_cache *c)
{
    assert(c->owed != NULL);
    if (!c->lease_over) {
        stop_awaiting(s, c->owed);
    }
    cache_entry_free(s, c->owed);
}

void client_cache_clear(struct service *s, struct client_cache *c)
{
    while (c->owed != NULL) {
        free_oldest_owed(s, c);
    }
    while (c->entries != NULL) {
        cache_entry_free(s, c->entries);
    }
}

void client_cache_drop_sent(struct service *s, struct client_cache *c)
{
    while (c->owed != NULL && c->owed->number != 0) {
        free_oldest_owed(s, c);
    }
}

void client_cache_drop_acknowledged(struct service *s, struct client_cache *c)
{
    while (c->owed != NULL && c->owed->number != 0 && c->owed->number <= c->acknowledged) {
        if (!caches_have_time(s)) {
            s->caches->acknowledging = true;
            return;
        }
        free_oldest_owed(s, c);
    }
}

/* If the connection is open, the lease may be renewed.  So the cache retains its names and is
 * still sent invalidations.  Otherwise its names are freed. */
static void end_lease(struct service *s, struct client_cache *c)
{
    for (const struct cache_entry *entry = c->owed; entry != NULL && !c->lease_over;
         entry = entry->cache_next) {
        stop_awaiting(s, entry);
    }
    c->lease_over = true;
    if (c->bound) {
        client_cache_drop_sent(s, c);
        return;
    }
    client_cache_clear(s, c);
    if (!c->current) {
        client_cache_free(s, c);
    }
}

bool client_cache_end_if_expired(struct service *s, struct client_cache *c)
{
    const bool bound = c->bound;
    if (!c->lease_over && s->now_ms >= c->until_ms) {
        end_lease(s, c);
        return !bound;
    }
    return false;
}

bool client_cache_is_awaited(const struct client_cache *c)
{
    return c->lease_over ? !c->bound && c->count > 0 : c->owed != NULL || !c->bound;
}

void client_cache_schedule_end(struct service *s, const struct client_cache *c)
{
    if (client_cache_is_awaited(c) && c->until_ms < s->caches->over_ms) {
        s->caches->over_ms = c->until_ms;
    }
}

void client_cache_remove(struct service *s, struct client_cache *c)
{
    if (caches_have_time(s)) {
        client_cache_clear(s, c);
        client_cache_free(s, c);
        return;
    }
    if (c->current) {
        client_cache_replace(s, c);
    }
    c->lease_over = c->lease_over && c->count > 0; /* So that caches_end_leases() frees it. */
    c->until_ms = c->until_ms < s->now_ms ? c->until_ms : s->now_ms;
    client_cache_schedule_end(s, c);
}

static void end_wait_for_caches(struct service *s)
{
    s->caches->missing_sessions = 0;
    intents_try_admit_all(s);
}

/* A search for expired leases visits all caches.  With many caches a lease may expire every
 * millisecond.  So the more caches there are, the longer is the pause between two searches. */
enum { CACHES_SEARCHED_A_MS = 4096 };

void caches_end_leases(struct service *s)
{
    struct caches *all = s->caches;
    if (all->missing_sessions > 0 && s->now_ms >= all->missing_until_ms) {
        end_wait_for_caches(s);
    }
    if (s->now_ms < all->over_ms || s->now_ms < all->search_ms) {
        return;
    }
    all->over_ms = UINT64_MAX;
    for (struct client_cache *c = all->all, *next; c != NULL; c = next) {
        next = c->all_next;
        if (!caches_have_time(s)) {
            all->over_ms = 0; /* The next turn searches again. */
            break;
        }
        if (client_cache_is_awaited(c) && s->now_ms >= c->until_ms) {
            end_lease(s, c);
        } else {
            client_cache_schedule_end(s, c);
        }
    }
    all->search_ms = all->over_ms <= s->now_ms
                         ? s->now_ms
                         : s->now_ms + all->all_count / CACHES_SEARCHED_A_MS;
}

/* --------------------------------------------------------------------- leases */

static uint32_t cache_lease_ms(const struct service *s, uint32_t lease_ms)
{
    return lease_ms < s->config.cache_lease_ms ? lease_ms : s->config.cache_lease_ms;
}

/* Does it owe an acknowledgement that a healthy client would have sent by now? */
static bool is_overdue(const struct client_cache *c)
{
    return c->owed != NULL && c->owed->number != 0 && c->owed->number <= c->due;
}

/* `left_ms` is what is left of the session's lease. */
static uint32_t renew(struct service *s, struct client_cache *c, uint64_t left_ms)
{
    if (is_overdue(c) || left_ms == 0) {
        return 0;
    }
    assert(c->unsent == NULL && (!c->lease_over || c->owed == NULL));
    const uint32_t cache_ms = c->cache_ms < left_ms ? c->cache_ms : (uint32_t)left_ms;
    /* An answer never shortens the lease that an earlier one granted. */
    if (s->now_ms + cache_ms > c->until_ms) {
        c->until_ms = s->now_ms + cache_ms;
    }
    c->lease_over = false;
    c->due = c->number;
    return cache_ms;
}

uint32_t cache_lease(struct service *s, uint64_t client, uint64_t session)
{
    struct client_cache *c = client_cache_find(s, session);
    return c != NULL && c->bound && c->client == client
               ? renew(s, c, keeper_lease_left_ms(s->keeper, session, s->now_ms))
               : 0;
}

/* Binds the session's cache to this connection, over which it receives invalidations from
 * now on.  The names that were granted over the same connection before are freed. */
static struct client_cache *bind(struct service *s, uint64_t client, uint64_t session,
                                 uint32_t lease_ms)
{
    struct client_cache *c = client_cache_find(s, session);
    const bool same = c != NULL && c->bound && c->client == client;
    if (same && caches_have_time(s)) {
        client_cache_clear(s, c);
        return c;
    }
    const uint64_t number = same ? c->number : 0;
    if (c != NULL && (same || c->lease_over || c->count == 0)) {
        client_cache_remove(s, c);
    } else if (c != NULL) {
        client_cache_replace(s, c);
        client_cache_schedule_end(s, c);
    }
    c = client_cache_new(s, session);
    client_cache_bind(s, c, client);
    c->number = number;
    c->cache_ms = cache_lease_ms(s, lease_ms);
    return c;
}

uint32_t cache_opened(struct service *s, uint64_t client, uint64_t session, uint32_t lease_ms)
{
    if (s->epoch == 0 || s->config.cache_lease_ms == 0) {
        return 0;
    }
    return renew(s, bind(s, client, session, lease_ms), lease_ms);
}

void cache_begun(struct service *s, const struct lease_session *session,
                 struct service_reply *reply)
{
    if (!session->cache || s->config.cache_lease_ms == 0) {
        return;
    }
    const bool missing =
        s->caches->missing_sessions > 0 && client_cache_find(s, session->id) == NULL;
    reply->cache_number = bind(s, reply->client, session->id, session->lease_ms)->number;
    reply->cache_ms = cache_lease(s, reply->client, session->id);
    if (missing && --s->caches->missing_sessions == 0) {
        end_wait_for_caches(s);
    }
}

void cache_acknowledged(struct service *s, const struct wire_request *request)
{
    if (s->epoch == 0) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return;
    }
    struct client_cache *c = client_cache_find(s, request->session);
    if (c != NULL && c->bound && c->client == request->caller.client) {
        if (request->cache_number > c->acknowledged) {
            c->acknowledged =
                request->cache_number < c->number ? request->cache_number : c->number;
        }
        client_cache_drop_acknowledged(s, c);
    }
    reply_to(s, request, SERVICE_DONE);
}
