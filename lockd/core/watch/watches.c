/* SPDX-License-Identifier: Apache-2.0
 *
 * watches.c -- sets and removes watches.
 *
 * Watches are volatile.  They belong to a connection to the master.  A WATCH_ADD is answered
 * like a read, after a confirmation round.  Its watches start from the same state as the
 * answer, so no change is lost between the answer and the first event.  A WATCH_ADD is called a
 * page.  Until its round it has an allocation of its own, because it may be large.
 *
 * If watches outlived their connection, the limit on connections wouldn't bound their memory.
 * Clients would still have to set them again after a failover.
 */
#include "lockd/core/watch/watches.h"

#include "lockd/core/access/access.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/base/names.h"
#include "lockd/core/watch/watch.h"

#include "paxos/base/pure.h"

enum {
    PAGE_CLIENT_BUCKETS = 256,
    REMOVED_PLACES = 2048, /* A power of two. */
};

static_assert((int)REMOVED_PLACES >= 2 * WIRE_WATCHES_MAX, "the set is half empty");

/* One watch of a page.  The paths of all watches follow after the last one. */
struct page_watch {
    uint64_t watch;
    uint64_t from;
    uint64_t if_instance;
    uint32_t reported; /* The client already has this many changes of the revision after `from`. */
    uint16_t path_size;
    uint8_t scope;
    uint8_t watched; /* 0: removed before it was set. */
    bool content;
    bool old;
    bool each;
    bool has_cursor;
};

struct watch_page {
    struct watch_page *next;
    struct client_link by_client; /* Unless `forgotten`. */
    struct watch_asker asker;
    struct share *share; /* In watches.queued. */
    uint64_t round;
    uint64_t epoch;
    size_t bytes; /* Size of this struct with its watches and paths. */
    uint32_t count;
    bool forgotten;
    struct page_watch watches[];
};

/* ------------------------------------------------------------------ requests */

/* Returns the size of the watches' paths.  False: a name is invalid, and the request is refused. */
static bool page_paths(struct service *s, const struct wire_request *request, size_t *ret_bytes)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < request->watches_count; i++) {
        struct bytes path;
        if (!name_path(s, request->watches[i].name, /* prefix= */ false, &path)) {
            name_refuse(s, request, request->watches[i].name, /* quote= */ false);
            return false;
        }
        bytes += path.size;
    }
    *ret_bytes = bytes;
    return true;
}

/* Sets where the watch resumes.  The cursor of another cell counts as a revision that this cell
 * hasn't reached, so that the watch starts with a gap. */
static void resume_at(const struct service *s, struct page_watch *w, struct watch_cursor cursor)
{
    if (cursor.cell != s->cell_id) {
        w->from = LEASE_ANY - 1;
    } else if (cursor.index == WHOLE_REVISION) {
        w->from = cursor.revision;
    } else {
        w->from = cursor.revision - 1;
        w->reported = cursor.index;
    }
}

static void page_fill(const struct service *s, struct watch_page *page,
                      const struct wire_request *request)
{
    uint8_t *paths = (uint8_t *)&page->watches[page->count];
    for (uint32_t i = 0; i < page->count; i++) {
        const struct wire_watch *from = &request->watches[i];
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
            .watched = (uint8_t)(from->watched & WIRE_WATCHED_ALL),
            .content = from->content,
            .old = from->old,
            .each = from->each,
            .has_cursor = from->has_cursor,
        };
        if (from->cursor.cell != 0) {
            resume_at(s, &page->watches[i], from->cursor);
        }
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
    client_index_resize(s, &s->watches->page_clients, PAGE_CLIENT_BUCKETS);
    client_index_add(&s->watches->page_clients, &page->by_client, page->asker.client);
}

/* The client's page after `page`, or its first for NULL.  NULL: there is none. */
static struct watch_page *page_of_client(const struct service *s, uint64_t client,
                                         const struct watch_page *page)
{
    struct client_link *link = client_index_next(&s->watches->page_clients, client,
                                                 page == NULL ? NULL : &page->by_client);
    return link == NULL ? NULL : LIST_ELEMENT(link, struct watch_page, by_client);
}

static void page_drop(struct service *s)
{
    struct watch_page *page = s->watches->pages;
    s->watches->pages = page->next;
    if (page->next == NULL) {
        s->watches->pages_end = &s->watches->pages;
    }
    (void)share_subtract(&s->watches->queued, page->share, page->bytes);
    client_index_remove(&page->by_client);
    table_free(s, page, page->bytes, 1);
}

void watch_request(struct service *s, uint64_t now_ms, const struct wire_request *request)
{
    size_t bytes = 0;
    if (!page_paths(s, request, &bytes)) {
        return;
    }
    if (request->watches_count > WIRE_WATCHES_MAX) {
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
    const struct watch_asker asker = {.client = request->caller.client,
                                      .tag = request->caller.tag,
                                      .principal = access_principal(s, request->caller.principal),
                                      .identified = request->caller.identified};
    struct share *share = watch_budget_queue(s, &asker, bytes);
    if (share == NULL) {
        return;
    }
    struct watch_page *page = table_new(s, bytes, 1);
    *page = (struct watch_page){
        .asker = asker,
        .share = share,
        .round = round,
        .epoch = s->epoch,
        .bytes = bytes,
        .count = request->watches_count,
    };
    page_fill(s, page, request);
    page_push(s, page);
}

static void mark_watches(struct service *s, struct watcher *c)
{
    for (const struct watch *w = c->watches; w != NULL; w = c->mixed ? w->client_next : NULL) {
        access_keep(s, w->principal);
    }
}

void watches_keep_principals(struct service *s)
{
    for (const struct watch_page *page = s->watches->pages; page != NULL; page = page->next) {
        access_keep(s, page->asker.principal);
    }
    watchers_each(s, mark_watches);
}

static void watch_delete(struct service *s, uint64_t client, uint64_t id)
{
    struct watch *w = watch_find(s, client, id);
    if (w != NULL) {
        struct watcher *c = w->interest->watcher;
        watch_free(s, w);
        watcher_free_if_unused(s, c);
    }
}

/* `places` is a hash set of the request's numbers, as indexes from 1.  Returns the place that
 * has the number, or else the empty one where it belongs. */
static uint16_t *removed_place(const struct service *s, const struct wire_request *request,
                               uint16_t places[REMOVED_PLACES], uint64_t id)
{
    size_t at = table_hash_pair(s, id, 0) % REMOVED_PLACES;
    while (places[at] != 0 && request->removed_watches[places[at] - 1] != id) {
        at = (at + 1) % REMOVED_PLACES;
    }
    return &places[at];
}

/* Removes watches that are not set yet. */
static void remove_from_pages(struct service *s, const struct wire_request *request)
{
    struct watch_page *page = page_of_client(s, request->caller.client, /* page= */ NULL);
    if (page == NULL) {
        return;
    }
    assert(request->unwatch_count <= WIRE_WATCHES_MAX);
    uint16_t places[REMOVED_PLACES] = {0};
    for (uint32_t i = 0; i < request->unwatch_count; i++) {
        *removed_place(s, request, places, request->removed_watches[i]) = (uint16_t)(i + 1);
    }
    for (; page != NULL; page = page_of_client(s, request->caller.client, page)) {
        for (uint32_t i = 0; i < page->count; i++) {
            if (*removed_place(s, request, places, page->watches[i].watch) != 0) {
                page->watches[i].watched = 0;
            }
        }
    }
}

/* The request is answered without a round, because it affects only the client's own watches. */
void unwatch_request(struct service *s, const struct wire_request *request)
{
    if (s->epoch == 0) {
        reply_to(s, request, SERVICE_NOT_MASTER);
        return;
    }
    for (uint32_t i = 0; i < request->unwatch_count; i++) {
        watch_delete(s, request->caller.client, request->removed_watches[i]);
    }
    remove_from_pages(s, request);
    reply_from_state(s, request->caller.client, request->caller.tag, request->method, LEASE_OK);
}

/* ----------------------------------------------------------------- setting */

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

/* Returns the revision after which changes are reported.  `from` may be older than the history,
 * or above the cell's revision if that has lost some in a restore. */
static uint64_t start_of(const struct service *s, uint64_t from)
{
    const uint64_t revision = lease_position(s->state).revision;
    if (from == LEASE_ANY || from >= revision) {
        return revision;
    }
    const uint64_t floor = lease_history_floor(s->state);
    return from < floor ? floor : from;
}

static uint64_t set_watch(struct service *s, const struct watch_page *page,
                          const struct page_watch *from, struct bytes path)
{
    watch_delete(s, page->asker.client, from->watch);
    const bool served = hook_serves(s, path);
    const uint64_t start = start_of(s, served ? from->from : LEASE_ANY);
    struct watcher *c = watcher_make(s, page->asker.client);
    watcher_rewind(s, c, start);
    c->mixed = c->count > 0 && (c->mixed || c->watches->principal != page->asker.principal);
    struct watch *w = watch_make(s, c, from->watch, (enum wire_scope)from->scope, path);
    watch_budget_add(s, &page->asker, w);
    w->principal = page->asker.principal;
    w->if_instance = from->if_instance;
    w->watched = from->watched;
    w->content = from->content;
    w->old = from->old;
    w->each = from->each || from->has_cursor;
    w->has_cursor = from->has_cursor;
    c->has_cursors |= from->has_cursor;
    w->last = UINT32_MAX;
    w->rewinds = c->rewinds;
    w->start = w->seen_revision = start;
    w->seen_index = WHOLE_REVISION;
    if (!served) {
        notify_moved(s, w, start);
        return start;
    }
    w->ended = is_gone(s, from, path);
    /* A cursor within the next revision, which doesn't exist yet, can't be from this history. */
    const bool is_ahead = from->reported > 0 && start == lease_position(s->state).revision;
    if (from->from != LEASE_ANY && (from->from != start || is_ahead)) {
        notify_gap(s, w, start);
    } else if (from->reported > 0) {
        w->seen_revision = start + 1;
        w->seen_index = from->reported;
    }
    return start;
}

/* LEASE_DENIED unless the client may read all names of the page that this cell serves.
 * LEASE_SEVERAL_TOP_NAMES: a watch would cover several cells.
 * LEASE_MOVED: this cell doesn't serve `*ret_path`, the name of a watch with a cursor.
 * Subtracts its cost from `*acl_work`. */
static enum lease_rc page_check(struct service *s, const struct watch_page *page,
                                int64_t *acl_work, struct bytes *ret_path)
{
    const uint8_t *paths = (const uint8_t *)&page->watches[page->count];
    for (uint32_t i = 0; i < page->count; i++) {
        const struct page_watch *from = &page->watches[i];
        const struct bytes path = bytes_of(paths, from->path_size);
        paths += from->path_size;
        if (from->watched == 0) {
            continue;
        }
        if (watch_covers_all_cells(s, path, from->scope)) {
            return LEASE_SEVERAL_TOP_NAMES;
        }
        if (from->has_cursor && !hook_serves(s, path)) {
            *ret_path = path;
            return LEASE_MOVED;
        }
        if (lease_has_no_acls(s->state) || !hook_serves(s, path)) {
            continue;
        }
        const struct bytes acl = lease_acl_at(s->state, path, LEASE_READ);
        if (access_try(s, page->asker.principal, acl, acl_work) != ACCESS_LISTED) {
            return LEASE_DENIED;
        }
    }
    return LEASE_OK;
}

/* The reply's revision is the one after which events are reported.  If any watch starts from
 * now on, that is the current revision, because the client knows the starts of the others.  If
 * not, it is the earliest start. */
static void set_page(struct service *s, const struct watch_page *page, int64_t *acl_work)
{
    if (!watch_budget_admit(s, &page->asker, page->count)) {
        return;
    }
    struct bytes elsewhere = bytes_of(NULL, 0);
    const enum lease_rc rc = page_check(s, page, acl_work, &elsewhere);
    if (rc != LEASE_OK) {
        struct service_reply *reply =
            reply_from_state(s, page->asker.client, page->asker.tag, OP_WATCH_ADD, rc);
        reply->rc = rc == LEASE_MOVED ? hook_direct(s, elsewhere, reply) : rc;
        return;
    }
    const uint64_t revision = lease_position(s->state).revision;
    uint64_t begins = revision;
    bool from_now = false, needs_cursor = false;
    const uint8_t *paths = (const uint8_t *)&page->watches[page->count];
    for (uint32_t i = 0; i < page->count; i++) {
        const struct page_watch *from = &page->watches[i];
        if (from->watched != 0) {
            const uint64_t start = set_watch(s, page, from, bytes_of(paths, from->path_size));
            begins = start < begins ? start : begins;
            from_now |= from->from == LEASE_ANY;
            needs_cursor |= from->from == LEASE_ANY && from->has_cursor;
        }
        paths += from->path_size;
    }
    struct service_reply *reply =
        reply_from_state(s, page->asker.client, page->asker.tag, OP_WATCH_ADD, LEASE_OK);
    reply->revision = from_now ? revision : begins;
    reply->cursor_cell = needs_cursor ? s->cell_id : 0;
}

uint64_t watches_answer(struct service *s, uint64_t confirmed)
{
    struct watches *all = s->watches;
    if (all->delaying_count > 0) {
        delayed_limit(s); /* Not later, or it would end watches whose reply follows the END. */
    }
    int64_t acl_work = INT64_MAX; /* A page that has begun is checked to its end. */
    for (uint32_t set = 0; all->pages != NULL; set++) {
        const struct watch_page *page = all->pages;
        assert(page->epoch == s->epoch);
        if (page->round > confirmed) {
            return confirmed;
        }
        if (set == PAGES_TURN || INT64_MAX - acl_work >= STAGE_ACL_WORK) {
            return page->round - 1;
        }
        if (all->by_id.count == 0) {
            watches_begin(s);
        }
        if (!page->forgotten) {
            set_page(s, page, &acl_work);
        }
        page_drop(s);
    }
    return confirmed;
}

/* --------------------------------------------------------------------- life */

void watches_forget(struct service *s, uint64_t client)
{
    for (struct watch_page *page; (page = page_of_client(s, client, NULL)) != NULL;) {
        page->forgotten = true;
        client_index_remove(&page->by_client);
    }
    struct watcher *c = watcher_find(s, client);
    if (c != NULL) {
        watcher_forget(s, c);
    }
}

void watches_begin(struct service *s)
{
    s->watches->walks[WALK_LIVE].cursor = cursor_after(lease_position(s->state).revision);
}

void watchers_lost(struct service *s)
{
    while (s->watches->pages != NULL) {
        const struct watch_page *page = s->watches->pages;
        if (!page->forgotten) {
            reply_not_master(s, page->asker.client, page->asker.tag, OP_WATCH_ADD);
        }
        page_drop(s);
    }
    watchers_each(s, watcher_end);
}

void watchers_init(struct service *s)
{
    struct watches *all = module_new(s, sizeof *all);
    s->watches = all;
    all->pages_end = &all->pages;
    all->counts.allocator = all->sizes.allocator = all->queued.allocator = table_allocator(s);
    for (int kind = 0; kind < WALKS; kind++) {
        all->walks[kind].cursor = cursor_after(0);
        list_init(&all->walks[kind].members);
    }
    list_init(&all->newcomers);
    list_init(&all->queue);
    list_init(&all->boarding);
    list_init(&all->gone);
    list_init(&all->quiet);
    list_init(&all->delaying);
}

void watchers_free(struct service *s)
{
    struct watches *all = s->watches;
    while (all->pages != NULL) {
        page_drop(s);
    }
    watchers_each(s, watcher_forget);
    while (!list_empty(&all->gone)) {
        watchers_free_gone(s);
    }
    delayed_recycle(s);
    watch_index_free(s);
    client_index_free(s, &all->page_clients);
    table_free(s, all->events, all->events_capacity, sizeof *all->events);
    table_free(s, all->ranges, all->ranges_capacity, sizeof *all->ranges);
    table_free(s, all->changes, all->changes_capacity, sizeof *all->changes);
    module_free(s, all, sizeof *all);
}

bool watches_wait(const struct service *s)
{
    return s->watches->pages != NULL;
}

uint64_t watches_count(const struct service *s)
{
    return s->watches->by_id.count;
}
