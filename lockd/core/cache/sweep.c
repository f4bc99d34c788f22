/* SPDX-License-Identifier: Apache-2.0
 *
 * sweep.c -- invalidates cached names, a limited number per turn.
 *
 *     cached --- a command marks the name ---> owed, not sent --- end of turn ---> owed, sent
 *
 * All sessions may have cached the same name, or absences in the same directory, and a
 * changed ACL file concerns everything.  To invalidate a million names at once would block
 * the event loop for half a second.  So a turn invalidates a limited number, and the next
 * one continues.  In the meantime no other session is granted the name, because it is marked.
 * The command also waits for the sessions that were not sent their invalidation yet.  If the
 * marks are removed, the remaining invalidations are not sent.
 *
 * The same limit applies to freeing names that are acknowledged, or whose sessions have ended.
 * Names that are not freed in this turn still count as owed in the next.
 */
#include "lockd/core/cache/cache.h"

#include "lockd/core/base/core.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/pure.h"

/* -------------------------------------------------------- acknowledgements */

static void notify_later(struct service *s, struct client_cache *c)
{
    struct caches *all = s->caches;
    all->unsent++;
    if (!c->sending) {
        c->sending = true;
        c->notify_next = NULL;
        *all->to_notify_end = c;
        all->to_notify_end = &c->notify_next;
    }
}

static void invalidate_entry(struct service *s, struct cache_entry *entry)
{
    struct client_cache *c = entry->cache;
    cache_entry_invalidate(s, entry);
    if (!c->lease_over) {
        entry->name->awaited++;
        if (entry->name->directory != NULL) {
            entry->name->directory->awaited_absent_names++;
        }
        s->caches->everything->awaited++;
        client_cache_schedule_end(s, c);
    }
    if (c->bound) {
        notify_later(s, c);
    }
}

/* ----------------------------------------------------------------- sweeping */

bool caches_have_time(const struct service *s)
{
    return s->caches->swept < CACHE_SWEEP_MAX;
}

static void sweep_name(struct service *s, struct cached_name *name)
{
    while (name->entries != NULL && caches_have_time(s)) {
        if (!client_cache_end_if_expired(s, name->entries->cache)) {
            invalidate_entry(s, name->entries);
        }
    }
}

/* A name is removed from this list when no session has cached it any longer. */
static void sweep_absent(struct service *s, struct cached_name *directory)
{
    while (directory->absent != NULL && caches_have_time(s)) {
        sweep_name(s, directory->absent);
    }
}

/* One invalidation tells a session to drop everything, so all its names are invalidated in the
 * same turn. */
static void sweep_all(struct service *s)
{
    struct client_cache *next;
    for (struct client_cache *c = s->caches->all; c != NULL && caches_have_time(s); c = next) {
        next = c->all_next;
        if (c->entries == NULL || client_cache_end_if_expired(s, c)) {
            continue;
        }
        c->drop_all = true;
        while (c->entries != NULL) {
            invalidate_entry(s, c->entries);
        }
    }
}

/* Must the name still be invalidated for any session? */
static bool is_unfinished(const struct service *s, const struct cached_name *name)
{
    if (name == s->caches->everything) {
        return name->marks != NULL && s->caches->entries.count > 0;
    }
    return (name->marks != NULL && name->entries != NULL) ||
           (name->sight > 0 && name->absent != NULL);
}

static void sweep(struct service *s, struct cached_name *name)
{
    if (!is_unfinished(s, name)) {
        return;
    }
    if (name == s->caches->everything) {
        sweep_all(s);
        return;
    }
    sweep_name(s, name);
    if (name->sight > 0) {
        sweep_absent(s, name);
    }
}

void cache_invalidate(struct service *s, struct cached_name *name)
{
    assert(name->marks != NULL);
    sweep(s, name);
    if (is_unfinished(s, name) && !name->sweeping) {
        name->sweeping = true;
        name->uses++;
        name->sweep_next = NULL;
        *s->caches->sweeps_end = name;
        s->caches->sweeps_end = &name->sweep_next;
    }
}

static void sweep_acknowledged(struct service *s)
{
    s->caches->acknowledging = false;
    for (struct client_cache *c = s->caches->all; c != NULL; c = c->all_next) {
        client_cache_drop_acknowledged(s, c);
    }
}

static void end_sweep(struct service *s)
{
    struct caches *all = s->caches;
    struct cached_name *name = all->sweeps;
    all->sweeps = name->sweep_next;
    all->sweeps_end = all->sweeps == NULL ? &all->sweeps : all->sweeps_end;
    name->sweeping = false;
    marks_recheck(s, name);
    cached_name_unref(s, name);
}

void caches_sweep(struct service *s)
{
    if (s->caches->acknowledging) {
        sweep_acknowledged(s);
    }
    while (s->caches->sweeps != NULL) {
        sweep(s, s->caches->sweeps);
        if (is_unfinished(s, s->caches->sweeps)) {
            return;
        }
        end_sweep(s);
    }
}

void caches_end_sweeps(struct service *s)
{
    while (s->caches->sweeps != NULL) {
        end_sweep(s);
    }
}

/* ------------------------------------------------------------------- sending */

/* Sends as many invalidations as the names need, or a single one that tells the session to
 * drop everything. */
static uint32_t send_invalidations(struct service *s, struct client_cache *c,
                                   struct bytes *names)
{
    uint32_t count = 0;
    while (c->unsent != NULL) {
        const struct bytes *first = names + count;
        const uint64_t number = ++s->caches->number;
        uint32_t named = 0;
        while (c->unsent != NULL && (c->drop_all || named < WIRE_INVALIDATE_MAX)) {
            const struct cached_name *name = c->unsent->name;
            names[count++] = bytes_of(name->path, name->path_size);
            c->unsent->number = number;
            c->unsent = c->unsent->cache_next;
            named++;
        }
        c->number = number;
        event_add(s, &(struct service_event){
                         .client = c->client,
                         .kind = SERVICE_EVENT_INVALIDATE,
                         .session = c->session,
                         .number = number,
                         .names = c->drop_all ? NULL : first,
                         .names_count = c->drop_all ? 0 : named,
                     });
    }
    return count;
}

void caches_notify(struct service *s)
{
    struct caches *all = s->caches;
    if (all->to_notify == NULL) {
        return;
    }
    all->sent_names = table_grow(s, all->sent_names, 0, &all->sent_names_capacity, all->unsent,
                                 sizeof *all->sent_names);
    uint32_t count = 0;
    for (struct client_cache *c = all->to_notify; c != NULL; c = c->notify_next) {
        count += send_invalidations(s, c, all->sent_names + count);
        c->sending = false;
        c->drop_all = false;
        if (c->lease_over) {
            client_cache_drop_sent(s, c);
        }
    }
    assert(count <= all->unsent);
    all->to_notify = NULL;
    all->to_notify_end = &all->to_notify;
    all->unsent = 0;
}
