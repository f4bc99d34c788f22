/* SPDX-License-Identifier: Apache-2.0
 *
 * notify.c -- sends events to watches.
 *
 * All events are read from the replicated history, so none is buffered for a client that is
 * behind.  Watches times changes may be far more than a turn can serve.  So a turn has four
 * stages with a budget each, after all commands are applied:
 *
 *  1. The live walk reports the new changes (walk.c).
 *  2. Watchers that have just fallen behind get a first share (queue.c).
 *  3. All that are behind take turns (queue.c).
 *  4. The sweep reads old changes once for all watchers that few of them concern (walk.c).
 *
 * Then replies that would overtake an event are delayed (delayed.c).
 *
 * A client that is behind because it reads too slowly receives fewer events: consecutive
 * changes of one node are coalesced.  If the history no longer reaches back, or a reply has
 * waited too long, it receives a gap event.
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/access/access.h"
#include "lockd/core/base/core.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/pure.h"

/* ------------------------------------------------------------------- output */

uint32_t event_add(struct service *s, const struct service_event *event)
{
    struct watches *all = s->watches;
    if (all->events_count == all->events_capacity) {
        const size_t wanted = (size_t)all->events_count + 1;
        all->events = table_grow(s, all->events, all->events_count, &all->events_capacity,
                                 wanted, sizeof *all->events);
        all->ranges = table_grow(s, all->ranges, all->events_count, &all->ranges_capacity,
                                 wanted, sizeof *all->ranges);
    }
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
    w->start = w->seen_revision = revision;
    w->seen_index = WHOLE_REVISION;
    w->last = event_add(s, &(struct service_event){
                               .client = w->interest->watcher->client,
                               .kind = SERVICE_EVENT_GAP,
                               .watch = w->id,
                               .revision = revision,
                               .cursor_cell = w->has_cursor ? s->cell_id : 0,
                               .cursor_index = WHOLE_REVISION,
                           });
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

/* The watch's newest event of this turn; NULL: there is none. */
static struct service_event *last_event(const struct service *s, const struct watch *w)
{
    if (w->last >= s->watches->events_count) {
        return NULL;
    }
    struct service_event *last = &s->watches->events[w->last];
    const bool own = last->client == w->interest->watcher->client && last->watch == w->id;
    return own && last->kind == SERVICE_EVENT_CHANGE ? last : NULL;
}

/* Whether the remaining changes of the event's revision concern only other watches. */
static bool ends_revision(const struct service *s, const struct service_event *event)
{
    const struct watch *w = watch_find(s, event->client, event->watch);
    return w != NULL && last_event(s, w) == event &&
           position_complete(watcher_position(s, w->interest->watcher)) >= event->revision;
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
            all->events[i].more = all->events[i].more && !ends_revision(s, &all->events[i]);
        }
    }
}

/* ------------------------------------------------------------------- credit */

void stage_begin(struct service *s, uint32_t steps)
{
    struct watches *all = s->watches;
    all->stage++;
    all->steps_max = all->steps + steps;
    all->acl_work = STAGE_ACL_WORK;
}

void credit_grant(const struct service *s, struct watcher *c, int32_t steps)
{
    c->credit_stage = s->watches->stage;
    c->credit = steps;
    c->overdraft = CREDIT_OVERDRAFT * steps;
}

void notify_charge(struct service *s, struct watcher *c, size_t bytes)
{
    credit_use(s->watches, c, (uint32_t)(STEPS_EVENT + bytes / STEP_BYTES));
    if (c->sent_turn != s->turn) {
        c->sent_turn = s->turn;
        s->watches->steps += STEPS_SEND;
        watcher_not_quiet(s, c);
    }
}

/* ------------------------------------------------------------------ changes */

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

/* The event with which this one can be coalesced; NULL: none.
 *
 * After a reconnect, a client resumes from the revision before the newest one that it received.
 * It recognizes and skips the events that it already has.  So these must be the same when they
 * are sent again.  Therefore the first revision of a watch is never coalesced, and neither are
 * events of one revision. */
static struct service_event *coalescible(const struct service *s, const struct watch *w,
                                         const struct lease_event *event)
{
    const struct watches *all = s->watches;
    struct service_event *last = last_event(s, w);
    const bool fits = last != NULL && !w->each && last->first_revision > w->start + 1 &&
                      last->revision < event->revision &&
                      can_coalesce(&all->changes[all->ranges[w->last].newest - 1].event, event);
    return fits ? last : NULL;
}

/* Searches a further list for one change.  `work`: the budget before the first search, which must
 * not keep this one from ever starting. */
static enum access_answer access_also(struct service *s, const struct watch *w, struct bytes acl,
                                      int64_t work)
{
    int64_t left = work;
    const enum access_answer answer = access_try(s, w->principal, acl, &left);
    s->watches->acl_work -= work - left;
    return answer;
}

/* May the watch have the contents in the change?  Without this check, history would show what was
 * in a file after it was closed. */
static enum access_answer access_contents(struct service *s, const struct watch *w,
                                          struct change *change, int64_t work)
{
    if (!(w->content || w->old)) {
        return ACCESS_LISTED;
    }
    if (!change->has_guards) {
        change->has_guards = true;
        lease_history_guards(s->state, &change->event, &change->guards);
    }
    enum access_answer answer = ACCESS_LISTED;
    for (uint32_t i = 0; i < change->guards.count && answer == ACCESS_LISTED; i++) {
        answer = access_also(s, w, change->guards.acls[i], work);
    }
    return answer;
}

/* The index of a copy of the change in this turn's table. */
static uint32_t change_copy(struct service *s, struct change *change, bool with_contents)
{
    if (with_contents) {
        change->sent = change->sent != 0 ? change->sent : change_add(s, &change->event);
        return change->sent;
    }
    if (change->bare == 0) {
        struct lease_event event = change->event;
        event.has_content = event.has_old = false;
        event.content = event.old = bytes_of(NULL, 0);
        event.old_revision = 0;
        change->bare = change_add(s, &event);
    }
    return change->bare;
}

static void notify_watch(struct service *s, struct watcher *c, struct watch *w,
                         struct change *change, bool with_contents)
{
    struct watches *all = s->watches;
    const uint64_t revision = change->event.revision;
    if (change->sent == 0 && change->bare == 0) {
        struct lease_history_place place = change->after.place;
        struct lease_event next;
        change->more = lease_history_next(s->state, &place, &next) && next.revision == revision;
    }
    const uint32_t sent = change_copy(s, change, with_contents);
    c->sent_revision = revision;
    struct service_event *last = c->coalesces ? coalescible(s, w, &change->event) : NULL;
    if (last != NULL) {
        last->revision = revision;
        last->count++;
        last->more = change->more;
        all->ranges[w->last].newest = sent;
        return;
    }
    struct lease_event *event = &all->changes[sent - 1].event;
    if (w->old && with_contents && !change->old_fetched) {
        change->old_fetched = true;
        all->steps += event->old_revision != 0 ? STEPS_SEEK : 0;
        lease_history_fetch_old(s->state, event);
    }
    notify_charge(s, c,
                  event->path.size + (w->content ? event->content.size : 0) +
                      (w->old ? event->old.size : 0));
    w->last = event_add(s, &(struct service_event){
                               .client = c->client,
                               .kind = SERVICE_EVENT_CHANGE,
                               .watch = w->id,
                               .revision = revision,
                               .first_revision = revision,
                               .count = 1,
                               .more = change->more,
                               .content = w->content,
                               .old = w->old,
                               .cursor_cell = w->has_cursor ? s->cell_id : 0,
                               .cursor_index = change->after.position.index,
                           });
    all->ranges[w->last] = (struct change_range){.newest = sent, .oldest = sent};
}

struct watch *notify_watches(struct service *s, struct watch *first, struct change *change,
                             const struct match *match)
{
    struct watches *all = s->watches;
    struct watcher *c = first->interest->watcher;
    const struct lease_event *event = &change->event;
    const struct position position = change->after.position;
    for (struct watch *w = first; w != NULL; w = w->next) {
        if (!credit_left(all, c, event->revision)) {
            return w;
        }
        credit_use(all, c, 1);
        if (w->ended || !position_before(watch_seen(w), position)) {
            continue;
        }
        if ((match->kinds & w->watched) != 0 && !is_of_another(w, event, match->is_child)) {
            const int64_t work = all->acl_work;
            const enum access_answer answer =
                event->acl_read.size == 0
                    ? ACCESS_LISTED
                    : access_try(s, w->principal, event->acl_read, &all->acl_work);
            const enum access_answer contents =
                answer == ACCESS_LISTED ? access_contents(s, w, change, work) : answer;
            if (contents == ACCESS_UNKNOWN || (answer == ACCESS_LISTED && c->slow)) {
                return w;
            }
            if (answer == ACCESS_LISTED) {
                notify_watch(s, c, w, change, /* with_contents= */ contents != ACCESS_UNLISTED);
            }
        }
        w->seen_revision = position.revision;
        w->seen_index = position.index;
        w->ended = ends_watch(w, event, match->is_child);
    }
    return NULL;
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

void notify_progress(struct service *s, const struct watcher *c, uint64_t revision)
{
    /* A client applies the cursor to all its watches, so none of them may be beyond it. */
    const bool has_cursor = c->has_cursors && revision == s->watches->revision;
    event_add(s, &(struct service_event){.client = c->client,
                                         .kind = SERVICE_EVENT_PROGRESS,
                                         .revision = revision,
                                         .cursor_cell = has_cursor ? s->cell_id : 0,
                                         .cursor_index = WHOLE_REVISION});
}

static void notify_quiet(struct service *s)
{
    for (uint32_t i = 0; i < PROGRESS_TURN && !list_empty(&s->watches->quiet); i++) {
        struct watcher *c = longest_quiet(s);
        if (s->now_ms < progress_ms(c)) {
            return;
        }
        watcher_not_quiet(s, c);
        if (c->count > 0 && !c->slow && c->state == WATCHER_LIVE) {
            const uint64_t revision = position_complete(watcher_position(s, c));
            if (s->sealed) {
                /* Progress may be above the revision at which the next map lets another cell
                 * create a missing name. */
                chore_begin(s, c, CHORE_STRAYS, revision);
            } else {
                notify_progress(s, c, revision);
            }
        }
    }
}

uint64_t events_wake_ms(const struct service *s)
{
    const struct watches *all = s->watches;
    return all->by_id.count == 0 || list_empty(&all->quiet) ? UINT64_MAX
                                                            : progress_ms(longest_quiet(s));
}

/* --------------------------------------------------------------------- turn */

/* Is there a watcher that lacks events and can receive them? */
static bool has_backlog(const struct watches *all)
{
    return position_complete(all->walks[WALK_LIVE].cursor.position) < all->revision ||
           all->states[WATCHER_QUEUED] > 0 || all->states[WATCHER_BOARDING] > 0 ||
           all->states[WATCHER_SWEPT] > 0;
}

static void serve_watches(struct service *s)
{
    struct watches *all = s->watches;
    if (has_backlog(all)) {
        all->floor = lease_history_floor(s->state);
        walk_live(s);
        queue_serve(s);
        walk_sweep(s);
    }
    notify_quiet(s);
    if (all->has_moved) {
        moved_watches_remove(s);
    }
    point_events(s);
}

void events_notify(struct service *s)
{
    struct watches *all = s->watches;
    all->revision = lease_position(s->state).revision;
    all->steps = 0;
    if (all->states[WATCHER_GONE] > 0) {
        watchers_free_gone(s);
    }
    if (all->by_id.count == 0 || s->epoch == 0) {
        all->walks[WALK_LIVE].cursor = cursor_after(all->revision);
    } else {
        serve_watches(s);
    }
    if (all->delaying_count > 0 || all->states[WATCHER_PAUSED] > 0 || has_backlog(all)) {
        delayed_update(s);
    }
}

bool events_left(const struct service *s)
{
    const struct watches *all = s->watches;
    return has_backlog(all) || all->states[WATCHER_GONE] > 0 || all->releases_left;
}

const struct service_event *events_of_turn(const struct service *s, uint32_t *ret_count)
{
    *ret_count = s->watches->events_count;
    return s->watches->events;
}

void events_recycle(struct service *s)
{
    s->watches->events_count = 0;
    s->watches->changes_count = 0;
    s->watches->releases_left = false;
    if (s->watches->released != NULL) {
        delayed_recycle(s);
    }
}
