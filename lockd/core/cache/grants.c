/* SPDX-License-Identifier: Apache-2.0
 *
 * grants.c -- client caches: grants, and why cached reads are linearizable.
 *
 * A session that has declared a cache may answer reads from memory (Chubby, 2.7).  The
 * claim: no linearizable read, whether it is answered from a cache or by a master, is older
 * than a write that was acknowledged before the read began.  Suppose that a client has
 * cached a node, a write W has changed the node, and the client answers a read from its
 * cache although W was acknowledged before that read began.  Each of the following cases
 * excludes this.
 *
 *  1. The client cached the answer of a master.  That answer came after a confirmation round,
 *     over the connection to which the cache is bound.  The step that read the state also
 *     recorded the grant (cache_grant()).  Let M be the master that proposed W.
 *
 *  2. The answer came from M, in the same mastership.  There are three cases:
 *     a. The grant was recorded before W was checked for the last time.  W marks the node of
 *        the answer, whether it exists or not (marks.c).  So the session was sent an
 *        invalidation.  W was held until the session had acknowledged it or had ended, or its
 *        cache lease was over.
 *     b. The grant was requested after that check and before W was applied.  But the name
 *        was marked then, and nothing is granted under a mark.
 *     c. The grant was recorded after W was applied.  Then the answer shows W.
 *
 *     marks.c explains why W may be checked against an earlier state than the one in which it
 *     takes effect.  Commands that were proposed before any session had declared a cache were
 *     not checked.  They are applied before the first name is granted.
 *
 *  3. A client that acknowledges has dropped the name.  The invalidation follows the answer
 *     over the same connection: a turn first checks commands and sends invalidations, then
 *     answers reads, and checks no command after that.  A client may process the two out of
 *     order.  So the answer carries the number of the last invalidation before it, and a
 *     client that has received a later one doesn't cache the answer.  A client caches no
 *     answers from other connections.
 *
 *  4. The cache lease.  The client counts (1 - drift) x lease from when it sent the request,
 *     and the master counts the whole lease from when it answered, which is later.  The
 *     rates of the clocks differ by the drift at most.  So when the lease is over for the
 *     master, it is over for the client.  If the lease is renewed later, the client uses its
 *     cache again.  So invalidations are also sent while the lease is over, and in the order of
 *     3 they arrive before the renewal.  A cache lease never outlasts the lease of its session.
 *
 *  5. The answer came from another mastership.  That was an earlier one, L, because a later
 *     master's answer would show W.  The last answer of L that granted a cache lease rests
 *     on a round, or an entry, from before M served.  M proposes nothing until each session
 *     that declared a cache has sent cache.begin to M, and so has dropped everything that L
 *     granted, or until a whole cache lease has passed since M began to serve.  The
 *     declarations are replicated, so M has them.  (M waits for its own cache_lease_ms, so L
 *     must not have granted more.  So all replicas need the same setting, and it may change
 *     only while all of them are stopped.  To lower it, leave them stopped for the old time.)
 *
 *  6. The connection.  With cache.begin the client has dropped everything that was granted
 *     before, over any connection.  But a cache.begin may arrive late, from a connection
 *     that the client has already replaced by another, over which it was granted more names.
 *     So cache.begin frees only the names that were granted over the same connection.
 *     Commands wait for the others until the old cache lease is over.
 *
 *  7. W was written in another cell of the group.  Then the node's directory was frozen here
 *     before, or the cell was sealed.  Both commands mark all names.  From then on nothing is
 *     granted that may leave.  So the later steps of a move wait for no cache.  Commands that
 *     were checked before a directory arrived count as not checked, as in 2.
 *
 *  8. W is a share of a transaction between cells.  Its reservation was checked like a command
 *     that executes it, and nothing near a reserved name is granted.  So the command that ends
 *     the reservation waits for no cache.  A deletion that the reservation has put off was
 *     marked by the command that caused it.
 *
 *  9. W copies the root cell's ACLs.  A cell that has just started must not serve with revoked
 *     rights, so W doesn't wait as in 5.  It changes only copies in acl/, which are never granted.
 *     A client that loses a right by W may thus keep what it has read until its cache lease ends.
 *
 * A turn invalidates and frees only a limited number of names (sweep.c).  That doesn't affect
 * the argument.  A session that still has a marked name counts as one that has not acknowledged
 * yet.  So does a session that has cached an absence in a directory whose rights may change
 * (mark_awaited()).
 *
 * A node's content, metadata and absence can be cached.  Its lock can't, and neither can
 * lists.  Absence is cached only where the node could be created: in an existing directory,
 * whose ACLs then decide which clients may learn of it.
 *
 * A client that renews its lease but never acknowledges could block all writers.  So the lease
 * is renewed only if the client has acknowledged all invalidations that were sent before the
 * last renewal.  It can delay a write by two leases at most.
 */
#include "lockd/core/cache/cache.h"

#include "lockd/core/access/shortage.h"
#include "lockd/core/base/core.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/commands/due.h"

#include "paxos/base/list.h"
#include "paxos/base/pure.h"

/* --------------------------------------------------------------------- grants */

/* The name of a numbered node isn't known before the command for it is applied, so clients
 * can't be told to drop it. */
static bool may_be_numbered(struct bytes path)
{
    size_t digits = 0;
    while (digits < path.size && path.data[path.size - 1 - digits] >= '0' &&
           path.data[path.size - 1 - digits] <= '9') {
        digits++;
    }
    return digits >= LEASE_SEQUENCE_DIGITS;
}

/* Absence is cached only where the node could be created, and while no command may change
 * the right to see it. */
static bool may_cache_absence(const struct service *s, struct bytes path)
{
    struct lease_stat stat;
    struct bytes content;
    const struct bytes directory = lease_directory_of(path);
    const struct cached_name *name = cached_name_find(s, directory);
    return !may_be_numbered(path) &&
           lease_get(s->state, directory, &stat, &content) == LEASE_OK &&
           stat.kind == LEASE_DIRECTORY && (name == NULL || name->sight == 0);
}

static bool is_absent(const struct service *s, struct bytes path)
{
    struct lease_stat stat;
    struct bytes content;
    return lease_get(s->state, path, &stat, &content) != LEASE_OK;
}

/* May a command under way change the node?  Each cleanup marks all names.  A client that cached one
 * between two cleanups could delay each of them by its cache lease. */
static bool is_marked(const struct service *s, const struct cached_name *name)
{
    return (name != NULL && name->marks != NULL) || s->caches->everything->marks != NULL ||
           caches_have_unmarked_commands(s) || lease_has_leftovers(s->state);
}

/* Records that the absence of the node is cached. */
static void join_directory(struct service *s, struct cached_name *name)
{
    assert(name->entries != NULL);
    if (name->absent_link != NULL) {
        return;
    }
    struct cached_name *directory = name->directory;
    if (directory == NULL) {
        directory =
            cached_name_make(s, lease_directory_of(bytes_of(name->path, name->path_size)));
        directory->uses++;
        directory->awaited_absent_names += name->awaited;
        name->directory = directory;
    }
    LIST_THIN_PUSH_FRONT(&directory->absent, name, absent_next, absent_link);
}

static bool has_room(const struct service *s, const struct client_cache *c, struct bytes path)
{
    const struct caches *all = s->caches;
    const uint64_t most = s->config.cached_max;
    const struct shares *users = &all->shares;
    const uint64_t own = share_amount(
        c->count > 0 ? c->share : share_find(users, &users->whole, cache_principal(s, c)));
    struct share_request names = {.limit = most, .used = all->count, .wanted = 1};
    struct share_request bytes = {
        .limit = most * CACHED_NAME_BYTES, .used = all->names_bytes, .wanted = path.size};
    names.user = names.part = own / CACHED_NAME_BYTES;
    bytes.user = bytes.part = own;
    const bool is_short = (s->shortages & PAXOS_MEMORY_CRITICAL) != 0 ||
                          ((s->shortages & PAXOS_MEMORY_LOW) != 0 &&
                           shortage_is_caused_by(s, caches_bytes_of(s, cache_principal(s, c))));
    return !is_short && c->count < CACHED_SESSION_MAX && shares_admit(&names) &&
           shares_admit(&bytes);
}

bool cache_grant(struct service *s, uint64_t client, uint64_t session, struct bytes path,
                 uint64_t *ret_number)
{
    struct caches *all = s->caches;
    struct client_cache *c = all->active ? client_cache_find(s, session) : NULL;
    if (c == NULL || !c->bound || c->client != client || c->lease_over ||
        s->now_ms >= c->until_ms) {
        return false;
    }
    struct cached_name *name = cached_name_find(s, path);
    if (is_marked(s, name)) {
        return false;
    }
    const bool absent = is_absent(s, path);
    if (absent && !may_cache_absence(s, path)) {
        return false;
    }
    if (name == NULL || cache_entry_find(s, c, name) == NULL) {
        if (!has_room(s, c, path)) {
            return false;
        }
        name = cached_name_make(s, path);
        cache_entry_new(s, c, name);
    }
    if (absent) {
        join_directory(s, name);
    }
    *ret_number = c->number;
    return true;
}

/* ----------------------------------------------------------------------- life */

/* From now on commands are checked against client caches.  Those already under way were not, or
 * not against all names. */
static void activate(struct service *s)
{
    struct caches *all = s->caches;
    if (all->everything == NULL) {
        all->everything = table_new(s, 1, sizeof *all->everything);
        *all->everything = (struct cached_name){.uses = 1};
    }
    all->active = true;
    all->unmarked = commands_count(s);
    all->unmarked_slot = due_proposed_slot(s);
    due_admit(s);
}

static bool is_declared(const struct service *s)
{
    return s->config.cache_lease_ms > 0 && lease_counts(s->state).caching > 0;
}

void caches_begin(struct service *s)
{
    if (!is_declared(s)) {
        return;
    }
    activate(s);
    s->caches->missing_sessions = lease_counts(s->state).caching;
    s->caches->missing_until_ms = s->now_ms + s->config.cache_lease_ms;
}

static void drop_caches(struct service *s)
{
    struct caches *all = s->caches;
    all->to_notify = NULL;
    all->to_notify_end = &all->to_notify;
    all->unsent = 0;
    all->over_ms = UINT64_MAX;
    all->search_ms = 0;
    client_caches_remove_all(s);
    caches_end_sweeps(s);
}

void caches_lost(struct service *s)
{
    drop_caches(s);
    intents_lost(s);
    s->caches->active = false;
    s->caches->missing_sessions = 0;
    s->caches->unmarked = 0;
    s->caches->unmarked_slot = 0;
}

void caches_names_arrived(struct service *s)
{
    s->caches->arrived = s->caches->active;
}

void caches_applied(struct service *s, uint64_t slot)
{
    struct caches *all = s->caches;
    intents_applied(s, slot);
    if (all->unmarked_slot != 0 && slot >= all->unmarked_slot) {
        all->unmarked_slot = 0;
        intents_try_admit_all(s);
    }
    const bool declared = is_declared(s);
    const bool arrived = all->arrived;
    all->arrived = false;
    if (declared && (!all->active || arrived)) {
        activate(s);
    } else if (!declared && all->active && all->held == 0 && all->keeper_postponed == NULL) {
        drop_caches(s);
        all->active = false;
        all->missing_sessions = 0; /* All of these sessions have ended. */
    }
}

void cache_session_over(struct service *s, uint64_t session)
{
    struct client_cache *c = client_cache_find(s, session);
    if (c != NULL) {
        client_cache_remove(s, c);
    }
}

void caches_forget(struct service *s, uint64_t client)
{
    struct client_cache *c = client_cache_of_client(s, client);
    for (; c != NULL; c = client_cache_of_client(s, client)) {
        client_cache_unbind(c);
        if (c->lease_over && caches_have_time(s)) {
            client_cache_clear(s, c);
        }
        client_cache_schedule_end(s, c);
    }
}

uint64_t caches_wake_ms(const struct service *s)
{
    const struct caches *all = s->caches;
    const uint64_t at_ms = all->over_ms < all->search_ms ? all->search_ms : all->over_ms;
    return all->missing_sessions > 0 && all->missing_until_ms < at_ms ? all->missing_until_ms
                                                                      : at_ms;
}

bool caches_ready(const struct service *s)
{
    return intents_may_release(s) || s->caches->sweeps != NULL || s->caches->acknowledging;
}

void caches_init(struct service *s)
{
    struct caches *all = module_new(s, sizeof *all);
    s->caches = all;
    all->shares.allocator = table_allocator(s);
    all->over_ms = UINT64_MAX;
    all->visits = CACHE_VISITS_TURN;
    all->to_notify_end = &all->to_notify;
    all->sweeps_end = &all->sweeps;
    all->ready_end = &all->ready;
    all->keeper_proposed_end = &all->keeper_proposed;
}

static void settle_pending(void *context, struct pending *pending)
{
    cache_settled(context, pending->intent);
}

void caches_free(struct service *s)
{
    caches_lost(s);
    s->caches->swept = 0;
    while (s->caches->all != NULL) {
        client_cache_remove(s, s->caches->all);
        s->caches->swept = 0;
    }
    commands_each(s, settle_pending);
    cache_index_free(s);
    shares_clear(&s->caches->shares);
    module_free(s, s->caches, sizeof *s->caches);
}

uint32_t caches_held(const struct service *s)
{
    return s->caches->held;
}

void caches_status(const struct service *s, struct wire_status *status)
{
    status->cached = s->caches->count;
    status->held = s->caches->held;
}

/* Checks the counters of a cache.  Returns for how many acknowledgements commands may wait. */
static uint32_t check_owed(const struct service *s, const struct client_cache *c)
{
    uint32_t awaited = 0;
    for (const struct cache_entry *entry = c->owed; entry != NULL; entry = entry->cache_next) {
        assert(c->lease_over || entry->name->awaited > 0);
        awaited += !c->lease_over;
    }
    assert(!client_cache_is_awaited(c) || s->caches->over_ms <= c->until_ms);
    assert(c->sending || c->unsent == NULL);
    return awaited;
}

void caches_check(const struct service *s)
{
    const struct caches *all = s->caches;
    cache_index_check(s);
    intents_check(s);
    uint32_t awaited = 0;
    for (const struct client_cache *c = all->all; c != NULL; c = c->all_next) {
        awaited += check_owed(s, c);
    }
    assert(awaited == (all->everything == NULL ? 0 : all->everything->awaited));
    assert(s->epoch != 0 || (all->held == 0 && !all->active));
    assert(all->count <= s->config.cached_max + s->config.cached_max / SHARES_RESERVE);
    assert(all->held <= commands_room(s));
}
