/* SPDX-License-Identifier: Apache-2.0
 *
 * watches.c -- sets and removes watches.
 *
 * Watches are volatile.  They belong to a connection to the master.  A WATCH_ADD is answered
 * like a read, after a confirmation round.  Its watches start from the same state as the
 * answer, so no change is lost between the answer and the first event.  A WATCH_ADD is called a
 * page.  Until its round it has an allocation of its own, because it may be large.
 *
 * A client receives events as changes happen, unless it is *behind*.  That is so if it asked
 * for earlier changes, or reads too slowly.  Then its events are read from the history until it
 * has caught up with the others (notify.c):
 *
 *                         slow, out of credit, set from an older revision
 *     current         ------------------------------------------------->   behind
 *     has events      <-------------------------------------------------   has events
 *     up to `notified`       it has received the rest of the history       up to `cursor`
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/access.h"
#include "lockd/core/chain.h"
#include "lockd/core/core.h"
#include "lockd/core/exceeded.h"
#include "lockd/core/group.h"
#include "lockd/core/reads.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/pure.h"

/* One watch of a page.  The paths of all watches follow after the last one. */
struct page_watch {
    uint64_t watch;
    uint64_t from;
    uint64_t if_instance;
    uint16_t path_size;
    uint8_t scope;
    uint8_t watched; /* 0: removed before it was set. */
    bool content;
    bool old;
};

struct watch_page {
    struct watch_page *next;
    uint64_t client;
    uint64_t tag;
    uint64_t round;
    uint64_t epoch;
    size_t bytes; /* Size of this struct with its watches and paths. */
    uint32_t principal;
    uint32_t count;
    bool forgotten;
    struct page_watch watches[];
};

/* ------------------------------------------------------------------ requests */

/* SERVICE_DONE if all names are valid.  Returns the size of their paths. */
static enum service_outcome page_paths(const struct service *s,
                                       const struct service_request *request, size_t *ret_bytes)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < request->watches_count; i++) {
        struct bytes path;
        if (!name_path(s, request->watches[i].name, /* prefix= */ false, &path)) {
            return name_refusal(s, request->watches[i].name);
        }
        bytes += path.size;
    }
    *ret_bytes = bytes;
    return SERVICE_DONE;
}

static void page_fill(const struct service *s, struct watch_page *page,
                      const struct service_request *request)
{
    uint8_t *paths = (uint8_t *)&page->watches[page->count];
    for (uint32_t i = 0; i < page->count; i++) {
        const struct service_watch *from = &request->watches[i];
        struct bytes path = bytes_of(NULL, 0);
        const bool named = name_path(s, from->name, /* prefix= */ false, &path);
        assert(named);
        (void)named;
        page->watches[i] = (struct page_watch){
            .watch = from->watch,
            .from = from->from,
            .if_instance = from->if_instance,
            .path_size = (uint16_t)path.size,
            .scope = (uint8_t)from->scope,
            .watched = (uint8_t)(from->watched & SERVICE_WATCH_ALL),
            .content = from->content,
            .old = from->old,
        };
        if (path.size > 0) {
            memcpy(paths, path.data, path.size);
        }
        paths += path.size;
    }
}

static void page_push(struct service *s, struct watch_page *page)
{
    page->next = NULL;
    *s->watches->pages_end = page;
    s->watches->pages_end = &page->next;
    s->watches->pages_bytes += page->bytes;
}

static void page_drop(struct service *s)
{
    struct watch_page *page = s->watches->pages;
    s->watches->pages = page->next;
    if (page->next == NULL) {
        s->watches->pages_end = &s->watches->pages;
    }
    s->watches->pages_bytes -= page->bytes;
    table_free(s, page, page->bytes, 1);
}

void watch_request(struct service *s, uint64_t now_ms, const struct service_request *request)
{
    size_t bytes = 0;
    const enum service_outcome named = page_paths(s, request, &bytes);
    if (named != SERVICE_DONE) {
        reply_to(s, request, named);
        return;
    }
    if (request->watches_count > SERVICE_WATCHES_PAGE) {
        reply_to(s, request, SERVICE_TOO_LARGE);
        return;
    }
    uint64_t round = 0;
    if (s->epoch == 0 || s->closing ||
        paxos_confirm(s->paxos, now_ms, /* urgent= */ true, &round) != PAXOS_OK) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return;
    }
    bytes += sizeof(struct watch_page) + request->watches_count * sizeof(struct page_watch);
    if (PAGES_BYTES_MAX - s->watches->pages_bytes < bytes) {
        reply_to(s, request, SERVICE_OVERLOADED);
        return;
    }
    struct watch_page *page = table_new(s, bytes, 1);
    *page = (struct watch_page){
        .client = request->client,
        .tag = request->tag,
        .round = round,
        .epoch = s->epoch,
        .bytes = bytes,
        .principal = access_principal(s, request->principal),
        .count = request->watches_count,
    };
    page_fill(s, page, request);
    page_push(s, page);
}

static void mark_watches(struct service *s, struct watcher *c)
{
    for (const struct watch *w = c->watches; w != NULL; w = w->client_next) {
        access_mark(s, w->principal);
    }
}

void watches_mark_principals(struct service *s)
{
    for (const struct watch_page *page = s->watches->pages; page != NULL; page = page->next) {
        access_mark(s, page->principal);
    }
    watchers_each(s, mark_watches);
}

/* Call when the watcher has lost a watch, or is no longer slow. */
static void free_unused_watcher(struct service *s, struct watcher *c)
{
    if (c->count == 0) {
        watcher_set_current(c);
        if (!c->slow) {
            watcher_free(s, c);
        }
    }
}

void watch_delete(struct service *s, struct watch *w)
{
    struct watcher *c = w->watcher;
    watch_free(s, w);
    free_unused_watcher(s, c);
}

/* Removes watches that are not set yet. */
static void remove_from_page(struct watch_page *page, const struct service_request *request)
{
    for (uint32_t i = 0; i < page->count; i++) {
        for (uint32_t j = 0; j < request->unwatch_count; j++) {
            if (page->watches[i].watch == request->removed_watches[j]) {
                page->watches[i].watched = 0;
            }
        }
    }
}

/* The request is answered without a round, because it affects only the client's own watches. */
void unwatch_request(struct service *s, const struct service_request *request)
{
    if (s->epoch == 0) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return;
    }
    for (uint32_t i = 0; i < request->unwatch_count; i++) {
        struct watch *w = watch_find(s, request->client, request->removed_watches[i]);
        if (w != NULL) {
            watch_delete(s, w);
        }
    }
    for (struct watch_page *page = s->watches->pages; page != NULL; page = page->next) {
        if (page->client == request->client) {
            remove_from_page(page, request);
        }
    }
    reply_from_state(s, request->client, request->tag, request->op, LEASE_OK);
}

/* --------------------------------------------------------- current and behind */

void watcher_set_current(struct watcher *c)
{
    if (c->behind_link != NULL) {
        CHAIN_REMOVE(c, behind_next, behind_link);
    }
    c->in_sweep = false;
    c->coalesces = false;
}

void watcher_set_behind(struct service *s, struct watcher *c, uint64_t cursor)
{
    struct watches *all = s->watches;
    if (c->behind_link == NULL) {
        CHAIN_ADD(&all->behind, c, behind_next, behind_link);
    }
    c->cursor = cursor;
    c->coalesces = c->coalesces || c->slow;
    c->in_sweep = all->sweep.running && !c->slow && cursor >= all->sweep.at;
}

uint64_t watcher_cursor(const struct service *s, const struct watcher *c)
{
    assert(c->behind_link != NULL);
    return c->in_sweep && s->watches->sweep.at > c->cursor ? s->watches->sweep.at : c->cursor;
}

void service_slow(struct service *s, uint64_t client, bool slow)
{
    struct watcher *c = slow ? watcher_make(s, client) : watcher_find(s, client);
    if (c == NULL) {
        return;
    }
    c->slow = slow;
    c->coalesces = c->coalesces || (slow && c->behind_link != NULL);
    if (slow && c->in_sweep) {
        c->cursor = watcher_cursor(s, c);
        c->in_sweep = false;
    }
    free_unused_watcher(s, c);
}

/* ----------------------------------------------------------------- setting */

static bool has_event_in(const struct service *s, uint64_t after, uint64_t up_to)
{
    if (after >= up_to) {
        return false;
    }
    struct lease_history_place place = lease_history_seek(s->state, after);
    struct lease_event event;
    return lease_history_next(s->state, &place, &event) && event.revision <= up_to;
}

/* Sends the client events from revision `from` on.  Its other watches report only what they
 * have not reported yet. */
static void resume_from(struct service *s, struct watcher *c, uint64_t from)
{
    const bool behind = c->behind_link != NULL;
    const uint64_t notified = behind ? watcher_cursor(s, c) : s->watches->notified;
    if (!has_event_in(s, from, notified)) {
        return;
    }
    for (struct watch *w = c->watches; w != NULL; w = w->client_next) {
        w->start = w->start < notified ? notified : w->start;
    }
    watcher_set_behind(s, c, from);
}

/* Has the expected instance already been deleted?  This matters only for a watch that starts
 * now.  Others find the deletion in the history. */
static bool is_gone(const struct service *s, const struct page_watch *from, struct bytes path)
{
    struct lease_stat stat;
    struct bytes content;
    return from->if_instance != LEASE_ANY && from->from == LEASE_ANY &&
           (lease_get(s->state, path, &stat, &content) != LEASE_OK ||
            stat.instance != from->if_instance);
}

/* Returns the revision after which changes are reported. */
static uint64_t set_start(struct service *s, struct watch *w, uint64_t from)
{
    const uint64_t revision = lease_position(s->state).revision;
    const uint64_t floor = lease_history_floor(s->state);
    uint64_t start = from == LEASE_ANY ? revision : from;
    const uint64_t wanted = start;
    if (start > revision) {
        start = revision; /* The cell has lost revisions in a restore. */
    } else if (start < floor) {
        start = floor;
    }
    if (start < s->watches->notified) {
        resume_from(s, w->watcher, start);
    }
    w->start = start;
    if (start != wanted) {
        notify_gap(s, w, start);
    }
    return start;
}

static uint64_t set_watch(struct service *s, const struct watch_page *page,
                          const struct page_watch *from, struct bytes path)
{
    struct watch *w = watch_find(s, page->client, from->watch);
    if (w != NULL) {
        watch_delete(s, w);
    }
    w = watch_make(s, watcher_make(s, page->client), from->watch,
                   (enum service_scope)from->scope, path);
    w->principal = page->principal;
    w->if_instance = from->if_instance;
    w->watched = from->watched;
    w->content = from->content;
    w->old = from->old;
    w->last = UINT32_MAX;
    if (!group_serves(s, path)) {
        w->start = lease_position(s->state).revision;
        notify_moved(s, w, w->start);
        return w->start;
    }
    w->ended = is_gone(s, from, path);
    return set_start(s, w, from->from);
}

/* LEASE_DENIED unless the client may read all names of the page that this cell serves.
 * LEASE_SPANS: a watch would cover several cells. */
static enum lease_rc page_check(const struct service *s, const struct watch_page *page)
{
    const uint8_t *paths = (const uint8_t *)&page->watches[page->count];
    for (uint32_t i = 0; i < page->count; i++) {
        const struct page_watch *from = &page->watches[i];
        const struct bytes path = bytes_of(paths, from->path_size);
        paths += from->path_size;
        if (from->watched == 0) {
            continue;
        }
        if (watch_spans_cells(s, path, from->scope)) {
            return LEASE_SPANS;
        }
        if (group_serves(s, path) && access_read(s, page->principal, path) != LEASE_OK) {
            return LEASE_DENIED;
        }
    }
    return LEASE_OK;
}

/* The reply's revision is the one after which events are reported.  If any watch starts from
 * now on, that is the current revision, because the client knows the starts of the others.  If
 * not, it is the earliest start. */
static void set_page(struct service *s, const struct watch_page *page)
{
    if (s->config.watches_max - s->watches->by_id.count < page->count) {
        exceeded_set(s, reply_add(s, page->client, page->tag, OP_WATCH_ADD, SERVICE_OVERLOADED),
                     SERVICE_LIMIT_WATCHES, s->config.watches_max);
        return;
    }
    const enum lease_rc rc = page_check(s, page);
    if (rc != LEASE_OK) {
        reply_from_state(s, page->client, page->tag, OP_WATCH_ADD, rc);
        return;
    }
    const uint64_t revision = lease_position(s->state).revision;
    uint64_t begins = revision;
    bool from_now = false;
    const uint8_t *paths = (const uint8_t *)&page->watches[page->count];
    for (uint32_t i = 0; i < page->count; i++) {
        const struct page_watch *from = &page->watches[i];
        if (from->watched != 0) {
            const uint64_t start = set_watch(s, page, from, bytes_of(paths, from->path_size));
            begins = start < begins ? start : begins;
            from_now |= from->from == LEASE_ANY;
        }
        paths += from->path_size;
    }
    reply_from_state(s, page->client, page->tag, OP_WATCH_ADD, LEASE_OK)->revision =
        from_now ? revision : begins;
}

uint64_t watches_answer(struct service *s, uint64_t confirmed)
{
    if (s->watches->by_id.count == 0) {
        s->watches->notified = lease_position(s->state).revision;
    }
    for (uint32_t set = 0; s->watches->pages != NULL; set++) {
        const struct watch_page *page = s->watches->pages;
        assert(page->epoch == s->epoch);
        if (page->round > confirmed) {
            return confirmed;
        }
        if (set == PAGES_TURN) {
            return page->round - 1;
        }
        if (!page->forgotten) {
            set_page(s, page);
        }
        page_drop(s);
    }
    return confirmed;
}

/* --------------------------------------------------------------------- life */

static void drop_watches(struct service *s, struct watcher *c)
{
    while (c->watches != NULL) {
        watch_free(s, c->watches);
    }
    free_unused_watcher(s, c);
}

void watchers_free_gone(struct service *s)
{
    uint32_t left = FORGET_TURN;
    while (s->watches->gone != NULL && left > 0) {
        struct watcher *c = s->watches->gone;
        for (; c->watches != NULL && left > 0; left--) {
            watch_free(s, c->watches);
        }
        if (c->watches == NULL) {
            s->watches->gone = c->behind_next;
            watcher_free(s, c);
        }
    }
}

/* Only marks the watcher.  To free a million watches takes longer than a turn may last. */
void watches_forget(struct service *s, uint64_t client)
{
    for (struct watch_page *page = s->watches->pages; page != NULL; page = page->next) {
        page->forgotten = page->forgotten || page->client == client;
    }
    struct watcher *c = watcher_find(s, client);
    if (c != NULL) {
        watcher_set_current(c);
        c->gone = true;
        c->behind_next = s->watches->gone;
        s->watches->gone = c;
    }
}

void watches_begin(struct service *s)
{
    s->watches->notified = lease_position(s->state).revision;
}

static void end_watcher(struct service *s, struct watcher *c)
{
    if (c->gone) {
        return;
    }
    if (c->count > 0) {
        notify_end(s, c);
    }
    drop_watches(s, c);
}

void watchers_lost(struct service *s)
{
    while (s->watches->pages != NULL) {
        const struct watch_page *page = s->watches->pages;
        if (!page->forgotten) {
            reply_add(s, page->client, page->tag, OP_WATCH_ADD, SERVICE_NOT_MASTER);
        }
        page_drop(s);
    }
    watchers_each(s, end_watcher);
    s->watches->sweep.running = false;
}

static void free_watcher(struct service *s, struct watcher *c)
{
    c->slow = false;
    drop_watches(s, c);
}

void watchers_init(struct service *s)
{
    s->watches = part_new(s, sizeof *s->watches);
    s->watches->pages_end = &s->watches->pages;
    list_init(&s->watches->quiet);
}

void watchers_free(struct service *s)
{
    while (s->watches->pages != NULL) {
        page_drop(s);
    }
    while (s->watches->gone != NULL) {
        watchers_free_gone(s);
    }
    watchers_each(s, free_watcher);
    watch_index_free(s);
    table_free(s, s->watches->events, s->watches->events_capacity, sizeof *s->watches->events);
    table_free(s, s->watches->ranges, s->watches->ranges_capacity, sizeof *s->watches->ranges);
    table_free(s, s->watches->changes, s->watches->changes_capacity,
               sizeof *s->watches->changes);
    part_free(s, s->watches, sizeof *s->watches);
}

bool watches_wait(const struct service *s)
{
    return s->watches->pages != NULL;
}

uint64_t watches_count(const struct service *s)
{
    return s->watches->by_id.count;
}
