/* SPDX-License-Identifier: Apache-2.0
 *
 * notify.c -- sends events to watches.
 *
 * All events are read from the replicated history, so nothing is buffered for slow clients.
 * Each turn walks through the history three times, after all commands are applied and before
 * the turn's replies are handed out:
 *
 *  1. For watchers that are current, from where the last turn ended.  A watcher that is slow
 *     or has used up its credit for this turn falls behind.
 *  2. For watchers that are behind and get a reply in this turn.  The reply must not show a
 *     later state of a node than the events before it.
 *  3. For all others that are behind, together.  This walk is limited and may take several
 *     turns.
 *
 * A client that is behind because it reads too slowly receives fewer events: consecutive
 * changes of one node are coalesced.  If that is not enough, or the history no longer
 * reaches back, it receives a gap event.
 *
 * All events of one revision are sent to a client together.  So a single revision says which
 * events the client has received.
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/access.h"
#include "lockd/core/core.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/pure.h"

/* ------------------------------------------------------------------- output */

uint32_t event_add(struct service *s, const struct service_event *event)
{
    struct watches *all = s->watches;
    const size_t wanted = (size_t)all->events_count + 1;
    all->events = table_grow(s, all->events, all->events_count, &all->events_capacity, wanted,
                             sizeof *all->events);
    all->ranges = table_grow(s, all->ranges, all->events_count, &all->ranges_capacity, wanted,
                             sizeof *all->ranges);
    all->events[all->events_count] = *event;
    all->events[all->events_count].group = s->group_name;
    all->ranges[all->events_count] = (struct change_range){0};
    return all->events_count++;
}

/* Stores a change that is reported in this turn.  Returns its index, from 1. */
static uint32_t change_add(struct service *s, const struct lease_event *event)
{
    struct watches *all = s->watches;
    all->changes = table_grow(s, all->changes, all->changes_count, &all->changes_capacity,
                              (size_t)all->changes_count + 1, sizeof *all->changes);
    all->changes[all->changes_count++] = (struct sent_change){.event = *event};
    return all->changes_count;
}

void notify_gap(struct service *s, struct watch *w, uint64_t revision)
{
    if (s->in_group && watch_is_stray(s, w)) {
        notify_moved(s, w, revision);
        return;
    }
    w->start = revision;
    w->last = event_add(s, &(struct service_event){
                               .client = w->watcher->client,
                               .kind = SERVICE_EVENT_GAP,
                               .watch = w->id,
                               .revision = revision,
                           });
}

void notify_end(struct service *s, const struct watcher *c)
{
    event_add(s, &(struct service_event){
                     .client = c->client, .kind = SERVICE_EVENT_END, .master = s->master});
}

void events_forget(struct service *s)
{
    struct watches *all = s->watches;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < all->events_count; i++) {
        /* No other events are added between turns. */
        assert(all->events[i].kind == SERVICE_EVENT_END);
        if (!has_disconnected(s, all->events[i].client)) {
            all->events[kept++] = all->events[i];
        }
    }
    all->events_count = kept;
}

/* Returns the newest change with the old content of the oldest one.  Watches that report the
 * same share the copy. */
static uint32_t coalesce_changes(struct service *s, const struct change_range *range)
{
    struct sent_change *newest = &s->watches->changes[range->newest - 1];
    if (newest->coalesced != 0 && newest->coalesced_oldest == range->oldest) {
        return newest->coalesced;
    }
    const struct lease_event *oldest = &s->watches->changes[range->oldest - 1].event;
    struct lease_event event = newest->event;
    event.has_old = oldest->has_old;
    event.old = oldest->old;
    event.old_revision = oldest->old_revision;
    const uint32_t coalesced = change_add(s, &event); /* This may move the table. */
    newest = &s->watches->changes[range->newest - 1];
    newest->coalesced = coalesced;
    newest->coalesced_oldest = range->oldest;
    return coalesced;
}

/* The table of changes no longer grows, so the events can point into it. */
static void point_events(struct service *s)
{
    struct watches *all = s->watches;
    for (uint32_t i = 0; i < all->events_count; i++) {
        struct change_range *range = &all->ranges[i];
        if (all->events[i].old && range->oldest != range->newest) {
            range->newest = coalesce_changes(s, range);
        }
    }
    for (uint32_t i = 0; i < all->events_count; i++) {
        if (all->events[i].kind == SERVICE_EVENT_CHANGE) {
            all->events[i].change = &all->changes[all->ranges[i].newest - 1].event;
        }
    }
}

/* ------------------------------------------------------------------- credit */

static size_t event_size(const struct watch *w, const struct lease_event *event)
{
    return event->path.size + (w->content ? event->content.size : 0) +
           (w->old ? event->old.size : 0);
}

static void renew_credit(const struct service *s, struct watcher *c)
{
    if (c->turn != s->turn) {
        c->turn = s->turn;
        c->credit = NOTIFY_CREDIT;
        c->credit_bytes = NOTIFY_CREDIT_BYTES;
    }
}

static void use_credit(struct service *s, struct watcher *c, size_t bytes)
{
    s->watches->events_bytes += bytes;
    c->credit -= c->credit > 0;
    c->credit_bytes -= bytes < c->credit_bytes ? (uint32_t)bytes : c->credit_bytes;
}

static bool has_credit(const struct service *s, struct watcher *c)
{
    renew_credit(s, c);
    return c->credit > 0 && c->credit_bytes > 0;
}

/* ------------------------------------------------------------------ matching */

enum walk_kind { WALK_CURRENT, WALK_URGENT, WALK_SWEEP };

struct walk {
    struct service *s;
    enum walk_kind kind;
    const struct lease_event *event;
    uint32_t change; /* Its index in watches.changes; 0: not reported to any watch yet. */
};

/* Does this walk serve the watch, and is the event new to it? */
static bool is_new_to(const struct walk *walk, const struct watch *w)
{
    const struct watcher *c = w->watcher;
    const uint64_t revision = walk->event->revision;
    if (w->ended || c->gone || revision <= w->start) {
        return false;
    }
    switch (walk->kind) {
    case WALK_CURRENT:
        return c->behind_link == NULL;
    case WALK_URGENT:
        return c->urgent && revision > c->cursor;
    case WALK_SWEEP:
        return c->in_sweep && revision > c->cursor;
    }
    return false;
}

/* Is the watch limited to another instance of the node? */
static bool is_of_another(const struct watch *w, const struct lease_event *event, bool is_child)
{
    return w->if_instance != LEASE_ANY &&
           (is_child ? event->parent : event->instance) != w->if_instance;
}

static bool ends_watch(const struct watch *w, const struct lease_event *event, bool is_child)
{
    return w->if_instance != LEASE_ANY && !is_child &&
           (event->instance > w->if_instance ||
            (event->instance == w->if_instance && event->change == LEASE_DELETED));
}

static bool is_lock_change(enum lease_change change)
{
    return change == LEASE_GRANTED || change == LEASE_RELEASED || change == LEASE_CONTENDED;
}

/* Can two consecutive events of a watch be coalesced? */
static bool can_coalesce(const struct lease_event *older, const struct lease_event *newer)
{
    return older->instance == newer->instance &&
           ((older->change == LEASE_WRITTEN && newer->change == LEASE_WRITTEN) ||
            (is_lock_change(older->change) && is_lock_change(newer->change)));
}

/* The watch's newest event of this turn; NULL: there is none. */
static struct service_event *last_event(const struct service *s, const struct watch *w)
{
    if (w->last >= s->watches->events_count) {
        return NULL;
    }
    struct service_event *last = &s->watches->events[w->last];
    const bool own = last->client == w->watcher->client && last->watch == w->id;
    return own && last->kind == SERVICE_EVENT_CHANGE ? last : NULL;
}

/* The event with which this one can be coalesced; NULL: none.
 *
 * After a reconnect, a client resumes from the revision before the newest one that it received.
 * It recognizes and skips the events that it already has.  So these must be the same when they
 * are sent again.  Therefore the first revision of a watch is never coalesced, and neither are
 * events of one revision. */
static struct service_event *coalescible(const struct walk *walk, const struct watch *w)
{
    const struct watches *all = walk->s->watches;
    const bool coalesces = walk->kind != WALK_CURRENT && w->watcher->coalesces;
    struct service_event *last = coalesces ? last_event(walk->s, w) : NULL;
    const bool fits =
        last != NULL && last->first_revision > w->start + 1 &&
        last->revision < walk->event->revision &&
        can_coalesce(&all->changes[all->ranges[w->last].newest - 1].event, walk->event);
    return fits ? last : NULL;
}

static void notify_watch(struct walk *walk, struct watch *w)
{
    struct service *s = walk->s;
    struct watcher *c = w->watcher;
    if (walk->change == 0) {
        walk->change = change_add(s, walk->event);
    }
    c->sent_revision = walk->event->revision;
    watcher_not_quiet(s, c);
    struct service_event *last = coalescible(walk, w);
    if (last != NULL) {
        last->revision = walk->event->revision;
        last->count++;
        s->watches->ranges[w->last].newest = walk->change;
        return;
    }
    struct lease_event *event = &s->watches->changes[walk->change - 1].event;
    if (w->old) {
        lease_history_fetch_old(s->state, event);
    }
    use_credit(s, c, event_size(w, event));
    w->last = event_add(s, &(struct service_event){
                               .client = c->client,
                               .kind = SERVICE_EVENT_CHANGE,
                               .watch = w->id,
                               .revision = walk->event->revision,
                               .first_revision = walk->event->revision,
                               .count = 1,
                               .content = w->content,
                               .old = w->old,
                           });
    s->watches->ranges[w->last] =
        (struct change_range){.newest = walk->change, .oldest = walk->change};
}

/* May the client receive this event now?  If it has received some events of the revision, it
 * receives all of them. */
static bool may_notify(const struct walk *walk, const struct watch *w)
{
    struct watcher *c = w->watcher;
    const struct service *s = walk->s;
    if (coalescible(walk, w) != NULL) {
        return true; /* Coalescing takes no space. */
    }
    const bool room =
        s->watches->events_count < NOTIFY_MAX && s->watches->events_bytes < NOTIFY_MAX_BYTES;
    if (walk->kind == WALK_URGENT) {
        return room; /* Many events at once are better than a gap. */
    }
    return c->sent_revision == walk->event->revision || (!c->slow && room && has_credit(s, c));
}

/* An urgent event that can't be sent now becomes a gap.  Others are sent later. */
static void postpone_event(struct walk *walk, struct watch *w)
{
    struct service *s = walk->s;
    if (walk->kind == WALK_URGENT) {
        notify_gap(s, w, s->watches->notified);
        return;
    }
    watcher_set_behind(s, w->watcher, walk->event->revision - 1);
    if (walk->kind == WALK_SWEEP) {
        w->watcher->in_sweep = false; /* The next sweep serves it. */
    }
}

static void match(void *context, struct watch *w, uint32_t kinds, bool is_child)
{
    struct walk *walk = context;
    walk->s->watches->comparisons++;
    if (!is_new_to(walk, w)) {
        return;
    }
    if ((kinds & w->watched) != 0 && !is_of_another(w, walk->event, is_child) &&
        access_event(walk->s, w->principal, walk->event)) {
        if (!may_notify(walk, w)) {
            postpone_event(walk, w);
            return;
        }
        notify_watch(walk, w);
    }
    w->ended = ends_watch(w, walk->event, is_child);
}

/* Sends a gap, or MOVED, to those watches of the client that the event concerns. */
static void relocate_watcher(struct walk *walk, struct watcher *c)
{
    struct service *s = walk->s;
    for (struct watch *w = c->watches; w != NULL; w = w->client_next) {
        if (!is_new_to(walk, w) || !watch_is_relocated(s, w, walk->event)) {
            continue;
        }
        if (!may_notify(walk, w)) {
            postpone_event(walk, w);
            continue;
        }
        c->sent_revision = walk->event->revision;
        use_credit(s, c, /* bytes= */ 0);
        notify_relocated(s, w, walk->event->revision);
    }
}

/* Moves are too rare for an index by top-level name, so all watches of the walk are visited. */
static void relocate(struct walk *walk)
{
    struct watches *all = walk->s->watches;
    if (walk->kind != WALK_CURRENT) {
        for (struct watcher *c = all->behind; c != NULL; c = c->behind_next) {
            all->comparisons += c->count;
            relocate_watcher(walk, c);
        }
        return;
    }
    struct hash_walk watchers = {.table = &all->watchers};
    for (struct hash_link *link; (link = hash_table_next(&watchers)) != NULL;) {
        relocate_watcher(walk, HASH_ELEMENT(link, struct watcher, by_client));
    }
}

/* Sends the events after revision `after`.  Stops after `limit` events, or earlier if many
 * watches match, but always at the end of a revision.  Returns the last revision that was
 * visited. */
static uint64_t walk_from(struct service *s, enum walk_kind kind, uint64_t after,
                          uint64_t limit)
{
    struct lease_history_place place = lease_history_seek(s->state, after);
    uint64_t revision = after;
    struct lease_event event;
    s->watches->comparisons = 0;
    for (uint64_t seen = 0; lease_history_next(s->state, &place, &event); seen++) {
        assert(event.revision >= revision);
        if ((seen >= limit || s->watches->comparisons >= NOTIFY_COMPARISONS) &&
            event.revision != revision) {
            return revision;
        }
        revision = event.revision;
        struct walk walk = {.s = s, .kind = kind, .event = &event};
        if (event.change == LEASE_RELOCATED) {
            relocate(&walk);
        } else {
            watch_match(s, &event, match, &walk);
        }
    }
    return lease_position(s->state).revision;
}

/* ------------------------------------------------------------------- current */

static void fall_behind(struct service *s, struct watcher *c)
{
    if (c->count > 0 && !c->gone && c->behind_link == NULL) {
        watcher_set_behind(s, c, s->watches->notified);
    }
}

/* All watchers fall behind if more was applied than the history retains, or than a turn can
 * send. */
static void notify_current(struct service *s)
{
    const uint64_t revision = lease_position(s->state).revision;
    if (s->watches->notified == revision) {
        return;
    }
    if (s->watches->notified < lease_history_floor(s->state)) {
        watchers_each(s, fall_behind);
    } else {
        s->watches->notified =
            walk_from(s, WALK_CURRENT, s->watches->notified, /* limit= */ UINT64_MAX);
        if (s->watches->notified < revision) {
            watchers_each(s, fall_behind);
        }
    }
    s->watches->notified = revision;
}

/* ------------------------------------------------------------------- urgent */

/* Does the reply show the state of nodes? */
static bool shows_state(const struct service_reply *reply)
{
    return (reply->outcome == SERVICE_DONE || reply->outcome == SERVICE_REFUSED) &&
           operation_is(reply->op, OP_IS_READ | OP_IS_NUMBERED);
}

/* Reports to each watch a gap for all that it has not reported yet. */
static void notify_gaps(struct service *s, struct watcher *c)
{
    for (struct watch *w = c->watches; w != NULL; w = w->client_next) {
        if (!w->ended && w->start < s->watches->notified) {
            notify_gap(s, w, s->watches->notified);
        }
    }
}

/* Marks the watchers that are behind and get a reply.  If the history no longer reaches back to
 * a watcher's cursor, that watcher gets a gap instead.  Returns the oldest cursor. */
static uint64_t find_urgent(struct service *s)
{
    const uint64_t floor = lease_history_floor(s->state);
    uint64_t first = UINT64_MAX;
    for (uint32_t i = 0; i < s->replies_count; i++) {
        struct watcher *c =
            shows_state(&s->replies[i]) ? watcher_find(s, s->replies[i].client) : NULL;
        if (c == NULL || c->behind_link == NULL || c->urgent) {
            continue;
        }
        c->cursor = watcher_cursor(s, c);
        c->in_sweep = false;
        if (c->cursor < floor) {
            notify_gaps(s, c);
            watcher_set_current(c);
            continue;
        }
        c->urgent = true;
        first = c->cursor < first ? c->cursor : first;
    }
    return first;
}

/* All urgent watchers are current now.  If the walk ended early, at `reached`, the rest is a
 * gap. */
static void end_urgent(struct service *s, uint64_t reached)
{
    for (struct watcher *c = s->watches->behind, *next; c != NULL; c = next) {
        next = c->behind_next;
        if (!c->urgent) {
            continue;
        }
        if (reached < s->watches->notified) {
            notify_gaps(s, c);
        }
        c->urgent = false;
        watcher_set_current(c);
    }
}

static void notify_urgent(struct service *s)
{
    if (s->watches->behind == NULL) {
        return;
    }
    const uint64_t first = find_urgent(s);
    if (first != UINT64_MAX) {
        end_urgent(s, walk_from(s, WALK_URGENT, first, NOTIFY_SCAN));
    }
}

/* -------------------------------------------------------------------- sweep */

/* Reports to each watch a gap for what the history no longer has.  False: the client's credit
 * was used up before all gaps were reported. */
static bool notify_trimmed(struct service *s, struct watcher *c, uint64_t floor)
{
    for (struct watch *w = c->watches; w != NULL; w = w->client_next) {
        if (w->ended || w->start >= floor) {
            continue;
        }
        if (!has_credit(s, c)) {
            return false;
        }
        use_credit(s, c, /* bytes= */ 0);
        notify_gap(s, w, floor);
    }
    c->cursor = floor;
    return true;
}

/* Includes all watchers that can receive events, and starts at the oldest cursor. */
static void sweep_begin(struct service *s)
{
    struct sweep *sweep = &s->watches->sweep;
    const uint64_t floor = lease_history_floor(s->state);
    sweep->at = UINT64_MAX;
    for (struct watcher *c = s->watches->behind; c != NULL; c = c->behind_next) {
        if (c->slow || (c->cursor < floor && !notify_trimmed(s, c, floor))) {
            continue;
        }
        c->in_sweep = true;
        sweep->at = c->cursor < sweep->at ? c->cursor : sweep->at;
    }
    sweep->running = sweep->at != UINT64_MAX;
}

/* If the sweep is complete, its watchers are current now.  Otherwise they wait for another
 * one. */
static void sweep_end(struct service *s, bool done)
{
    s->watches->sweep.running = false;
    for (struct watcher *c = s->watches->behind, *next; c != NULL; c = next) {
        next = c->behind_next;
        if (!c->in_sweep) {
            continue;
        }
        if (done) {
            watcher_set_current(c);
        } else {
            c->cursor = watcher_cursor(s, c);
            c->in_sweep = false;
        }
    }
}

static void notify_sweep(struct service *s)
{
    struct sweep *sweep = &s->watches->sweep;
    if (sweep->running && sweep->at < lease_history_floor(s->state)) {
        sweep_end(s, /* done= */ false);
    }
    if (!sweep->running && s->watches->behind != NULL) {
        sweep_begin(s);
    }
    if (sweep->running) {
        sweep->at = walk_from(s, WALK_SWEEP, sweep->at, NOTIFY_SCAN);
        if (sweep->at == s->watches->notified) {
            sweep_end(s, /* done= */ true);
        }
    }
}

bool events_left(const struct service *s)
{
    if (s->watches->gone != NULL) {
        return true;
    }
    for (const struct watcher *c = s->watches->behind; c != NULL; c = c->behind_next) {
        if (!c->slow) {
            return true;
        }
    }
    return false;
}

/* ----------------------------------------------------------------- progress */

/* A client whose watches are quiet for SERVICE_PROGRESS_MS receives a progress event.  It shows
 * that the master is alive, keeps the connection open, and gives a revision to resume from.
 * Otherwise an idle client might resume from a revision that the history no longer has. */

static uint64_t progress_ms(const struct watcher *c)
{
    return c->quiet_ms + SERVICE_PROGRESS_MS;
}

static struct watcher *longest_quiet(const struct service *s)
{
    return LIST_ELEMENT(s->watches->quiet.next, struct watcher, quiet);
}

static void notify_progress(struct service *s)
{
    for (uint32_t i = 0; i < PROGRESS_TURN && !list_empty(&s->watches->quiet); i++) {
        struct watcher *c = longest_quiet(s);
        if (s->now_ms < progress_ms(c)) {
            return;
        }
        watcher_not_quiet(s, c);
        if (c->count > 0 && !c->gone && !c->slow && c->behind_link == NULL) {
            if (s->sealed) {
                notify_strays(s, c);
            }
            event_add(s, &(struct service_event){.client = c->client,
                                                 .kind = SERVICE_EVENT_PROGRESS,
                                                 .revision = s->watches->notified});
        }
    }
}

uint64_t events_wake_ms(const struct service *s)
{
    return s->watches->by_id.count == 0 ? UINT64_MAX : progress_ms(longest_quiet(s));
}

/* --------------------------------------------------------------------- turn */

void events_notify(struct service *s)
{
    struct watches *all = s->watches;
    watchers_free_gone(s);
    if (all->by_id.count == 0) {
        all->notified = lease_position(s->state).revision;
        all->sweep.running = false;
        return;
    }
    notify_current(s);
    notify_urgent(s);
    notify_sweep(s);
    notify_progress(s);
    if (all->has_moved) {
        moved_watches_remove(s);
    }
    point_events(s);
}

const struct service_event *events_of_turn(const struct service *s, uint32_t *ret_count)
{
    *ret_count = s->watches->events_count;
    return s->watches->events;
}

void events_recycle(struct service *s)
{
    s->watches->events_count = 0;
    s->watches->events_bytes = 0;
    s->watches->changes_count = 0;
}
