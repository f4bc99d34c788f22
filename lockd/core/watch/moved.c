/* SPDX-License-Identifier: Apache-2.0
 *
 * moved.c -- ends or interrupts the watches on names that migrate between the cells of a group.
 *
 * A watch ends with a MOVED event when the history shows that its name has left this cell.  If the
 * name is in another cell from the start, the client gets that event before the reply to its
 * request.  In both cases the watch is first only flagged and freed later, because the walk over
 * the history holds pointers to it.
 *
 * If a name has left this cell and come back before the client was told, the client gets a gap
 * event (which says that changes were missed), because the name may have changed while it was in
 * another cell.
 *
 * A migration is one event in the history, and is compared with all watches.  An index by top-level
 * name would cost memory for every watch, and migrations are rare.  A gap might hide that event, so
 * a watch whose name is in another cell gets MOVED instead of the gap.
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/base/core.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/pure.h"

bool watch_covers_all_cells(const struct service *s, struct bytes path, uint8_t scope)
{
    return path.size == 0 && scope != WIRE_SCOPE_NODE && lease_group_map(s->state) != NULL;
}

bool watch_is_stray(const struct service *s, const struct watch *w)
{
    return watch_covers_all_cells(s, watch_path(w), w->interest->target->scope) ||
           !hook_serves(s, watch_path(w));
}

/* Returns true if the top-level name exists in this cell, and already existed at the time of
 * `event`, a change of the shard map.  Such a change never moves an existing name, so it didn't
 * affect this one.  If the name has migrated here since, that migration has its own event. */
static bool existed_at(const struct service *s, struct bytes top, const struct lease_event *event)
{
    struct lease_stat stat;
    struct bytes content;
    return lease_get(s->state, top, &stat, &content) == LEASE_OK &&
           (stat.revision <= event->revision || stat.instance <= event->instance);
}

/* Returns true if this LEASE_RELOCATED event may have changed which cell serves the watched name.
 * The event's path is the name that migrated, or empty for a map change. */
static bool is_relocated(const struct service *s, const struct watch *w,
                         const struct lease_event *event)
{
    const struct bytes top = group_top(watch_path(w));
    if (event->path.size > 0) {
        return bytes_equal(top, event->path);
    }
    return group_is_sharded(top) ? !existed_at(s, top, event) : s->in_group && watch_is_stray(s, w);
}

/* Scans all of the client's watches for those that the migration or map change affects.  A linear
 * scan suffices, because these events are too rare to justify an index by top-level name. */
struct watch *notify_relocated(struct service *s, struct watch *first, const struct change *change)
{
    struct watcher *c = first->interest->watcher;
    const struct lease_event *event = &change->event;
    for (struct watch *w = first; w != NULL; w = w->client_next) {
        if (!credit_left(s->watches, c, event->revision)) {
            return w;
        }
        credit_use(s->watches, c, 1);
        if (!w->ended && position_before(watch_seen(w), change->after.position) &&
            is_relocated(s, w, event)) {
            c->sent_revision = event->revision;
            notify_charge(s, c, /* bytes= */ 0);
            notify_gap(s, w, event->revision);
            s->watches->events[w->last].top = group_top(watch_path(w));
        }
    }
    return NULL;
}

void notify_moved(struct service *s, struct watch *w, uint64_t revision)
{
    w->ended = true;
    w->moved = true;
    s->watches->has_moved = true;
    w->last = event_add(s, &(struct service_event){
                               .client = w->interest->watcher->client,
                               .kind = SERVICE_EVENT_MOVED,
                               .watch = w->id,
                               .revision = revision,
                           });
}

void moved_watches_remove(struct service *s)
{
    struct watches *all = s->watches;
    all->has_moved = false;
    for (uint32_t i = 0; i < all->events_count; i++) {
        const struct service_event *event = &all->events[i];
        struct watch *w =
            event->kind == SERVICE_EVENT_MOVED ? watch_find(s, event->client, event->watch) : NULL;
        if (w != NULL && w->moved) {
            struct watcher *c = w->interest->watcher;
            watch_free(s, w);
            watcher_free_if_unused(s, c);
        }
    }
}
