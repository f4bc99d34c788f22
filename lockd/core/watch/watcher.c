/* SPDX-License-Identifier: Apache-2.0
 *
 * watcher.c -- the states of a client that watches.
 *
 *                 costs too much, or sets a watch         slow
 *          LIVE ---- from an older revision ---> QUEUED <------> PAUSED
 *          ^  ^                                  | |  ^
 *          |  '----------- caught up ------------' |  | costs too much
 *          |                                       |  |
 *          |              few changes concern it   v  |
 *          |                               BOARDING --> SWEPT
 *          '------------------ caught up -----------------'
 *
 * LIVE and SWEPT watchers are the members of the two shared walks (walk.c).  A BOARDING one
 * waits for the next sweep.  QUEUED ones take turns (queue.c).  In every state but LIVE, the
 * watcher is *behind*.
 *
 * When its watches end, a watcher is GONE.  They are freed over several turns, because to free
 * a million takes longer than a turn may last.  Meanwhile the client may get a new watcher.
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/base/core.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/hash.h"
#include "paxos/base/pure.h"

/* -------------------------------------------------------------------- table */

static uint64_t client_hash(uint64_t client)
{
    return hash64(&client, sizeof client);
}

static uint64_t hash_of_watcher(const void *context, const struct hash_link *link)
{
    (void)context;
    return client_hash(HASH_ELEMENT(link, const struct watcher, by_client)->client);
}

static bool is_watcher(const struct hash_link *link, const void *key)
{
    return HASH_ELEMENT(link, const struct watcher, by_client)->client ==
           *(const uint64_t *)key;
}

struct watcher *watcher_find(const struct service *s, uint64_t client)
{
    struct hash_link *link =
        hash_table_find(&s->watches->watchers, client_hash(client), is_watcher, &client);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct watcher, by_client);
}

struct watcher *watcher_make(struct service *s, uint64_t client)
{
    struct watches *all = s->watches;
    struct watcher *c = watcher_find(s, client);
    if (c == NULL) {
        c = table_new(s, 1, sizeof *c);
        *c = (struct watcher){.client = client,
                              .serial = ++all->serial,
                              .quiet_ms = s->now_ms,
                              .state = WATCHER_LIVE,
                              .cursor = cursor_after(0),
                              .delayed_end = &c->delayed};
        all->states[WATCHER_LIVE]++;
        list_push_back(&all->walks[WALK_LIVE].members, &c->in_state);
        list_push_back(&all->quiet, &c->quiet);
        list_init(&c->delaying);
        table_insert(s, &all->watchers, &c->by_client, hash_of_watcher);
    }
    return c;
}

void watchers_each(struct service *s, void (*visit)(struct service *s, struct watcher *c))
{
    struct hash_walk walk = {.table = &s->watches->watchers};
    for (struct hash_link *link; (link = hash_table_next(&walk)) != NULL;) {
        visit(s, HASH_ELEMENT(link, struct watcher, by_client));
    }
}

void watcher_not_quiet(const struct service *s, struct watcher *c)
{
    if (c->quiet_ms != s->now_ms) {
        c->quiet_ms = s->now_ms;
        list_remove(&c->quiet);
        list_push_back(&s->watches->quiet, &c->quiet);
    }
}

/* ------------------------------------------------------------------- states */

void watcher_enter(struct service *s, struct watcher *c, enum watcher_state state)
{
    struct watches *all = s->watches;
    struct list *const lists[] = {
        [WATCHER_LIVE] = &all->walks[WALK_LIVE].members,
        [WATCHER_QUEUED] = &all->queue,
        [WATCHER_PAUSED] = NULL,
        [WATCHER_BOARDING] = &all->boarding,
        [WATCHER_SWEPT] = &all->walks[WALK_SWEEP].members,
        [WATCHER_GONE] = &all->gone,
    };
    all->states[c->state]--;
    all->states[state]++;
    c->state = state;
    c->coalesces = state != WATCHER_LIVE && (c->coalesces || c->slow);
    list_remove(&c->in_state);
    if (lists[state] != NULL) {
        list_push_back(lists[state], &c->in_state);
    }
}

void watcher_queue(struct service *s, struct watcher *c, bool newcomer)
{
    watcher_enter(s, c, c->slow ? WATCHER_PAUSED : WATCHER_QUEUED);
    if (newcomer && !c->slow) {
        list_remove(&c->in_state);
        list_push_front(&s->watches->newcomers, &c->in_state);
    }
}

void watches_set_slow(struct service *s, uint64_t client, bool slow)
{
    struct watcher *c = slow ? watcher_make(s, client) : watcher_find(s, client);
    if (c == NULL || c->slow == slow) {
        return;
    }
    c->slow = slow;
    c->reading_ms = s->now_ms;
    if (c->state == WATCHER_QUEUED || c->state == WATCHER_PAUSED) {
        watcher_queue(s, c, /* newcomer= */ true);
    }
    watcher_free_if_unused(s, c);
}

/* ---------------------------------------------------------------- positions */

struct position watcher_position(const struct service *s, const struct watcher *c)
{
    if (c->state != WATCHER_LIVE && c->state != WATCHER_SWEPT) {
        return c->cursor.position;
    }
    const enum walk_kind kind = c->state == WATCHER_LIVE ? WALK_LIVE : WALK_SWEEP;
    const struct position walked = s->watches->walks[kind].cursor.position;
    return position_before(c->cursor.position, walked) ? walked : c->cursor.position;
}

bool watcher_has_reached(const struct service *s, const struct watcher *c, uint64_t revision)
{
    return c->count == 0 ||
           (c->chore != CHORE_GAPS && position_complete(watcher_position(s, c)) >= revision);
}

void watcher_rewind(struct service *s, struct watcher *c, uint64_t revision)
{
    if (c->count == 0) {
        c->cursor = cursor_after(revision);
    }
    const struct position position = watcher_position(s, c);
    if (c->chore == CHORE_NONE && revision <= position.revision) {
        c->next_watch = NULL; /* The new watch needs the change that is partly reported. */
    }
    if (!position_before(cursor_after(revision).position, position)) {
        return;
    }
    if (c->chore != CHORE_GAPS && position_complete(position) >= c->rewound_from) {
        c->rewound_from = position_complete(position);
        c->rewinds++;
    }
    c->cursor = cursor_after(revision);
    watcher_queue(s, c, /* newcomer= */ true);
}

/* --------------------------------------------------------------------- ends */

static void free_gone(struct service *s, struct watcher *c)
{
    assert(c->state == WATCHER_GONE && c->count == 0);
    s->watches->states[WATCHER_GONE]--;
    list_remove(&c->in_state);
    table_free(s, c, 1, sizeof *c);
}

void watcher_forget(struct service *s, struct watcher *c)
{
    delayed_flush(s, c, /* answer= */ false);
    list_remove(&c->quiet);
    table_remove(s, &s->watches->watchers, &c->by_client, hash_of_watcher);
    watcher_enter(s, c, WATCHER_GONE);
    if (c->count == 0) {
        free_gone(s, c);
    }
}

void watcher_free_if_unused(struct service *s, struct watcher *c)
{
    if (c->count > 0) {
        return;
    }
    c->chore = CHORE_NONE;
    watcher_enter(s, c, WATCHER_LIVE);
    if (!c->slow && c->delayed == NULL) {
        watcher_forget(s, c);
    }
}

void watcher_end(struct service *s, struct watcher *c)
{
    delayed_flush(s, c, /* answer= */ true);
    if (c->count == 0) {
        watcher_free_if_unused(s, c);
        return;
    }
    event_add(s, &(struct service_event){
                     .client = c->client, .kind = SERVICE_EVENT_END, .master = s->master});
    watcher_forget(s, c);
    watches_set_slow(s, c->client, c->slow); /* The connection stays as slow as it was. */
}

void watchers_free_gone(struct service *s)
{
    uint32_t left = FORGET_TURN;
    while (!list_empty(&s->watches->gone) && left > 0) {
        struct watcher *c = LIST_ELEMENT(s->watches->gone.next, struct watcher, in_state);
        for (; c->watches != NULL && left > 0; left--) {
            watch_free(s, c->watches);
        }
        if (c->watches == NULL) {
            free_gone(s, c);
        }
    }
}

/* -------------------------------------------------------------------- check */

static void check_watcher(const struct service *s, const struct watcher *c)
{
    assert(watcher_find(s, c->client) == c);
    assert(c->count > 0 || (c->state == WATCHER_LIVE && (c->slow || c->delayed != NULL)));
    assert(c->count == 0 || s->epoch != 0);
    assert(c->state != WATCHER_QUEUED || !c->slow);
    assert(c->state != WATCHER_PAUSED || c->slow);
    assert(c->state != WATCHER_LIVE || c->detached[WALK_LIVE] == NULL);
    assert((c->state != WATCHER_BOARDING && c->state != WATCHER_SWEPT) ||
           c->detached[WALK_SWEEP] == NULL);
    assert(c->state == WATCHER_QUEUED || c->state == WATCHER_PAUSED ||
           (c->chore == CHORE_NONE && c->next_watch == NULL));
    assert((c->delayed != NULL) == list_linked(&c->delaying));
    watch_index_check(s, c);
}

void watchers_check(const struct service *s)
{
    const struct watches *all = s->watches;
    size_t watches = 0;
    size_t watchers = 0;
    size_t delayed_bytes = 0;
    uint64_t quiet_ms = 0;
    for (const struct list *at = all->quiet.next; at != &all->quiet; at = at->next) {
        const struct watcher *c = LIST_ELEMENT(at, const struct watcher, quiet);
        assert(c->quiet_ms >= quiet_ms && c->quiet_ms <= s->now_ms);
        quiet_ms = c->quiet_ms;
        check_watcher(s, c);
        watches += c->count;
        delayed_bytes += c->delayed_bytes;
        watchers++;
    }
    for (const struct list *at = all->gone.next; at != &all->gone; at = at->next) {
        watches += LIST_ELEMENT(at, const struct watcher, in_state)->count;
    }
    assert(watches == all->by_id.count && watchers == all->watchers.count);
    assert(delayed_bytes == all->delayed_bytes);
}
