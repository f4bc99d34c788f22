/* SPDX-License-Identifier: Apache-2.0
 *
 * cache.c -- a session's cache of what it has read, and how long it is valid.
 *
 * The master tracks which names each session caches.  Before it proposes a write, it
 * invalidates the names that the write may change, and waits for the caches to drop them
 * (Chubby, 2.7).  A cached answer is therefore as new as anything that the cell has
 * acknowledged to any client.  This rests on three rules:
 *
 *   - *The client receives every invalidation.*  The master sends them over one
 *     connection per session, in order with its replies.  When that connection is
 *     lost, the client drops the whole cache.  Its first request for the cache over
 *     the next connection is cache.begin, which makes the master forget the names
 *     cached so far.  Only answers received after its reply are cached.
 *   - *The client acknowledges in time, or stops reading from the cache.*  The master
 *     waits for a silent client only until its cache lease expires.  The client counts
 *     the lease from when it *sent* the request that renewed it, shortened by the
 *     assumed drift.  The master counts the full lease from when it *answered*.  While
 *     the lease is expired, the cache answers nothing.  It may answer again once the
 *     lease is renewed, because a delayed invalidation arrives before the renewal.
 *   - *The client drops a name before it acknowledges.*  A reply from before an
 *     invalidation may be processed after it.  Such a reply isn't cached: each reply
 *     carries the number of the last invalidation before it.
 *
 *        NONE --session.open answered--> BOUND --connection lost, or--> UNBOUND
 *                                          ^     its replica no longer    |
 *                                          |     the master               |
 *                                          +----- cache.begin answered ---+
 */
#include "libclient/engine/internal.h"

#include "paxos/base/min_max.h"

#include <assert.h>
#include <string.h>

/* -------------------------------------------------------------------- validity */

uint64_t engine_cache_until_ms(const struct lockd_session *session)
{
    if (session->is_group_session) {
        return group_session_cache_until_ms(session);
    }
    const struct cache *cache = &session->cache;
    const uint64_t valid_ms = engine_session_valid_until_ms(session);
    return cache->valid_until_ms < valid_ms ? cache->valid_until_ms : valid_ms;
}

/* Renews the cache lease after the answer to a request that was sent at `sent_ms`. */
static void extend(struct lockd_session *s, uint64_t sent_ms, uint64_t cache_ms)
{
    struct cache *cache = &s->cache;
    const uint64_t until_ms =
        sent_ms + cache_ms * (1000000 - s->engine->config.drift_ppm) / 1000000;
    cache->lease_ms = cache_ms;
    if (until_ms > cache->valid_until_ms) {
        cache->valid_until_ms = until_ms;
    }
}

uint64_t cache_lease_ms(const struct lockd_session *s)
{
    return s->cache.bound && s->cache.lease_ms > 0 ? s->cache.lease_ms : TIMER_NEVER;
}

static bool is_cache_lease(uint64_t cache_ms)
{
    return cache_ms > 0 && cache_ms <= UINT32_MAX;
}

/* --------------------------------------------------------------------- binding */

/* Empties the cache.  It stays off until the master has answered cache.begin. */
static void unbind(struct lockd_session *s)
{
    struct cache *cache = &s->cache;
    cache->bound = false;
    cache->valid_until_ms = cache->lease_ms = 0;
    cache->received = cache->acknowledged = 0;
    cache_table_clear(&cache->table);
}

static void request_begin(struct lockd_session *s)
{
    if (s->cache.begin->state == CALL_IDLE) {
        call_enqueue(s->cache.begin, /* front= */ true);
    }
}

static const struct call_kind cache_upkeep;

bool cache_init(struct lockd_session *s)
{
    const struct wire_request begin = request_for(OP_CACHE_BEGIN, /* name= */ NULL);
    const struct wire_request ack = request_for(OP_CACHE_ACK, /* name= */ NULL);
    s->cache.begin = call_new(s->engine, &cache_upkeep, s, &begin, /* answer= */ NULL);
    s->cache.ack = call_new(s->engine, &cache_upkeep, s, &ack, /* answer= */ NULL);
    return s->cache.begin != NULL && s->cache.ack != NULL;
}

void cache_free(struct lockd_session *s)
{
    call_free(s->cache.begin);
    call_free(s->cache.ack);
    cache_table_end(&s->cache.table);
    list_remove(&s->cache.at);
}

static struct list *chain_of(struct engine *e, uint64_t id)
{
    return &e->caching[id % ENGINE_CACHING_CHAINS];
}

void cache_session_opened(struct lockd_session *s, uint64_t sent_ms, uint64_t cache_ms)
{
    if (s->cache.begin == NULL) {
        return;
    }
    list_push_back(chain_of(s->engine, s->id), &s->cache.at);
    /* A reply without a cache lease means that the master isn't tracking this cache, for
     * example because it was just deposed.  The answer to the first KeepAlive then triggers
     * cache.begin. */
    if (is_cache_lease(cache_ms)) {
        s->cache.bound = true;
        extend(s, sent_ms, cache_ms);
    }
}

void cache_renewed(struct lockd_session *s, uint64_t sent_ms, uint64_t cache_ms)
{
    struct cache *cache = &s->cache;
    if (cache->begin == NULL) {
        return;
    }
    if (cache->bound && is_cache_lease(cache_ms)) {
        extend(s, sent_ms, cache_ms);
    } else if (cache->bound && cache->lease_ms > 0) {
        /* The master no longer renews the cache lease.  It may have been elected since, or an
         * acknowledgement is overdue. */
        unbind(s);
    }
    if (!cache->bound) {
        request_begin(s);
    }
}

/* Also drops cache requests under way.  They must not be repeated over another connection,
 * because each master numbers its invalidations itself. */
static void reset(struct lockd_session *s)
{
    call_detach(s->cache.begin);
    call_detach(s->cache.ack);
    unbind(s);
}

void cache_ended(struct lockd_session *s)
{
    if (s->cache.begin != NULL) {
        reset(s);
        cache_table_clear(&s->cache.table);
        list_remove(&s->cache.at);
    }
}

void cache_paused(struct lockd_session *s, uint64_t now_ms, uint64_t paused_ms)
{
    struct cache *cache = &s->cache;
    cache->valid_until_ms = end_after_pause(cache->valid_until_ms, now_ms, paused_ms);
    if (cache->begin != NULL && cache->begin->state == CALL_SENT) {
        call_enqueue(cache->begin, /* front= */ true);
    }
}

static void on_begun(struct lockd_session *s, const struct wire_reply *reply)
{
    struct cache *cache = &s->cache;
    cache->bound = true;
    cache->received = max_of(cache->received, reply->cache_number);
    cache->acknowledged = max_of(cache->acknowledged, reply->cache_number);
    if (is_cache_lease(reply->cache_ms)) {
        extend(s, cache->begin->sent_ms, reply->cache_ms);
        session_keepalive_sooner(s, cache->begin->sent_ms);
    }
}

/* Acknowledges all invalidations received so far.  If an acknowledgement is already under
 * way, its answer triggers the next. */
static void acknowledge(struct lockd_session *s)
{
    struct cache *cache = &s->cache;
    if (cache->ack->state == CALL_IDLE && cache->acknowledged < cache->received) {
        cache->acknowledged = cache->ack->request.cache_number = cache->received;
        call_enqueue(cache->ack, /* front= */ false);
    }
}

static void on_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct lockd_session *s = c->session;
    const bool begins = c == s->cache.begin;
    call_detach(c);
    if (error_is_not_master(reply->error)) {
        link_refused(s->engine, now_ms, reply->master);
    } else if (reply->error == WIRE_SESSION_EXPIRED || reply->error == WIRE_DENIED) {
        session_renewed(s, now_ms, reply);
    } else if (reply->error == WIRE_OK && begins) {
        on_begun(s, reply);
    } else if (reply->error == WIRE_OK) {
        acknowledge(s);
    } else {
        unbind(s); /* The answer to the next KeepAlive triggers cache.begin. */
    }
}

/* cache.begin and cache.ack. */
static const struct call_kind cache_upkeep = {
    .upkeep = true, .urgent = true, .answered = on_answered};

enum next_begin { BEGIN_NEVER, BEGIN_QUEUED, BEGIN_NOW };

/* Drops all caches.  `begin` says when each sends cache.begin; only BEGIN_NOW uses `now_ms`. */
static void reset_all(struct engine *e, enum next_begin begin, uint64_t now_ms)
{
    for (size_t i = 0; i < ENGINE_CACHING_CHAINS; i++) {
        for (struct list *at = e->caching[i].next; at != &e->caching[i]; at = at->next) {
            struct lockd_session *s = LIST_ELEMENT(at, struct lockd_session, cache.at);
            reset(s);
            if (begin == BEGIN_QUEUED) {
                request_begin(s);
            } else if (begin == BEGIN_NOW) {
                call_send(s->cache.begin, now_ms);
            }
        }
    }
}

void caches_unlinked(struct engine *e)
{
    reset_all(e, BEGIN_NEVER, /* now_ms= */ 0);
}

void caches_rebind(struct engine *e)
{
    reset_all(e, BEGIN_QUEUED, /* now_ms= */ 0);
}

void caches_empty(struct engine *e, uint64_t now_ms)
{
    reset_all(e, BEGIN_NOW, now_ms);
}

/* ---------------------------------------------------------------- invalidation */

static struct lockd_session *session_of(struct engine *e, uint64_t id)
{
    struct list *chain = chain_of(e, id);
    for (struct list *at = chain->next; at != chain; at = at->next) {
        struct lockd_session *s = LIST_ELEMENT(at, struct lockd_session, cache.at);
        if (s->id == id) {
            return s;
        }
    }
    return NULL;
}

void caches_invalidated(struct engine *e, const struct wire_notification *n)
{
    struct lockd_session *s = session_of(e, n->session);
    if (s == NULL) {
        return; /* The session has ended. */
    }
    for (uint32_t i = 0; i < n->names_count; i++) {
        cache_table_drop(&s->cache.table, n->names[i]);
    }
    if (n->names_count == 0) {
        cache_table_clear(&s->cache.table);
    }
    s->cache.received = max_of(s->cache.received, n->number);
    acknowledge(s);
}

/* --------------------------------------------------------- reading and storing */

void cache_fill(struct call *c, const struct wire_reply *reply)
{
    struct cache *cache = &c->session->cache;
    const bool is_absent = reply->error == WIRE_NO_NODE;
    /* An invalidation that followed the reply has been processed before it. */
    const bool is_overtaken = reply->cache_number < cache->received;
    if (!reply->cached || !cache->bound || is_overtaken ||
        (!is_absent && (reply->error != WIRE_OK || !reply->has_stat))) {
        return;
    }
    cache_table_put(&cache->table, c->request.name, c->request.method == OP_NODE_GET,
                    answer_for_cache(is_absent ? LOCKD_E_NO_NODE : LOCKD_OK, reply));
}

/* NULL: not cached. */
static struct answer **find(struct lockd_session *s, const struct wire_request *arguments)
{
    return cache_table_lookup(&s->cache.table, arguments->name,
                              arguments->method == OP_NODE_GET, arguments->if_instance);
}

bool engine_cached(struct lockd_session *session, const struct wire_request *arguments,
                   struct lockd_answer **ret_answer)
{
    if (session->is_group_session &&
        (session = group_session_cache_of(session, arguments->name)) == NULL) {
        return false;
    }
    struct answer **entry = find(session, arguments);
    struct lockd_answer *answer =
        entry == NULL ? NULL : answer_share(entry, &session->engine->newest_position);
    if (answer != NULL) {
        *ret_answer = answer;
    }
    return answer != NULL;
}

struct answer *cache_answer(struct lockd_session *s, uint64_t now_ms,
                            const struct wire_request *arguments)
{
    if (s->is_group_session && (s = group_session_cache_of(s, arguments->name)) == NULL) {
        return NULL;
    }
    struct answer **entry = now_ms < engine_cache_until_ms(s) ? find(s, arguments) : NULL;
    struct answer *answer = entry == NULL ? NULL : answer_copy(*entry, /* content= */ true);
    if (answer != NULL) {
        answer_set_position(answer, &s->engine->newest_position);
    }
    return answer;
}
