/* SPDX-License-Identifier: Apache-2.0
 *
 * observer.c -- the current leader of an election, from a read of its file and the events
 * after it.
 *
 * The leader is the holder of the file's lock, once it has written the file.  A read shows
 * both at one revision.  After that the events show changes:
 *
 *     GRANTED   a new holder; no leader until it has written its value
 *     WRITTEN   the holder leads, with this value
 *     RELEASED  no leader
 *     DELETED   no leader
 *
 * The client reads the file again when events aren't enough: after a gap, a coalesced event,
 * or content too long for an event.  It ignores events during a read, because the answer
 * should include them.  If the answer is older than the newest event, it repeats the read.
 *
 * A read shows the revision of the file's last change.  If the names of its access lists have
 * ever changed, that isn't always a write.  Then the events since the grant decide.  If the
 * client lacks them, it watches the file from the grant on, and repeats the read.
 */
#include "libclient/engine/internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "libclient/engine/block.h"

/* Whether the holder with this token wrote the value of revision `written`. */
static bool leads(uint64_t token, uint64_t written)
{
    return token != 0 && written > token;
}

/* ---------------------------------------------------------------- reporting */

void lockd_leader_free(struct lockd_leader *leader)
{
    free(leader); /* Its value is in the same block. */
}

static struct lockd_leader *leader_new(enum lockd_rc rc, uint64_t revision, uint64_t token,
                                       struct bytes value)
{
    struct lockd_leader *leader = malloc(sizeof *leader + value.size + 1);
    if (leader != NULL) {
        char *at = (char *)(leader + 1);
        *leader = (struct lockd_leader){.rc = rc,
                                        .revision = revision,
                                        .token = token,
                                        .value = block_text(&at, value),
                                        .size = value.size};
    }
    return leader;
}

static void drop_next(struct lockd_observer *o)
{
    lockd_leader_free(o->next);
    o->next = NULL;
    list_remove(&o->event.at);
}

static bool same_term(const struct term *a, const struct term *b)
{
    return a->token == b->token && a->written == b->written;
}

/* False: `leader` is NULL, because memory has run out. */
static bool set_next(struct lockd_observer *o, struct lockd_leader *leader)
{
    o->next = leader;
    if (leader != NULL && o->observed != NULL) {
        event_push(o->engine, &o->event);
    }
    return leader != NULL;
}

/* Replaces an untaken leader.  Does nothing if the program already has this leader and value.
 * False: out of memory. */
static bool report_leader(struct lockd_observer *o, uint64_t revision, struct term term,
                          struct bytes value)
{
    if (o->next != NULL && same_term(&term, &o->next_term)) {
        return true;
    }
    drop_next(o);
    if (o->reported_any && same_term(&term, &o->reported)) {
        return true;
    }
    o->next_term = term;
    return set_next(o, leader_new(LOCKD_OK, revision, term.token, value));
}

static bool report_no_leader(struct lockd_observer *o, uint64_t revision)
{
    return report_leader(o, revision, (struct term){.token = 0},
                         (struct bytes){.chars = NULL});
}

struct lockd_leader *observer_take(struct lockd_observer *o)
{
    struct lockd_leader *leader = o->next;
    if (leader != NULL) {
        o->next = NULL;
        o->reported_any = true;
        o->reported = o->next_term;
        list_remove(&o->event.at);
    }
    return leader;
}

/* ------------------------------------------------------------------ reading */

static const struct call_kind observer_read;

/* False: out of memory. */
static bool begin_read(struct lockd_observer *o)
{
    const struct wire_request request = request_for(OP_NODE_GET, o->name);
    assert(o->call == NULL);
    o->call = call_new(o->engine, &observer_read, /* session= */ NULL, &request,
                       /* answer= */ NULL);
    if (o->call == NULL) {
        return false;
    }
    o->call->observer = o;
    call_begin(o->call, TIMER_NEVER);
    return true;
}

/* If a read is already under way, on_read() repeats it if its answer is too old. */
static void read_again(struct lockd_observer *o)
{
    o->lacks_read = o->call == NULL && !begin_read(o);
}

static struct lockd_watch *watch_from(struct lockd_observer *o, uint64_t revision)
{
    const struct lockd_watch_options options = {
        .size = sizeof options,
        .scope = LOCKD_SCOPE_NODE,
        .watched = LOCKD_WATCH_CONTENT | LOCKD_WATCH_LOCK | LOCKD_WATCH_DELETE,
        .from_given = true,
        .from = revision,
        .content = true,
    };
    struct lockd_watch *w = watch_new(o->engine, o->name, &options);
    if (w != NULL) {
        w->observer = o;
    }
    return w;
}

static void drop_watch(struct lockd_observer *o)
{
    if (o->watch != NULL) {
        o->watch->observer = NULL;
        watch_discard(o->watch);
        o->watch = NULL;
    }
}

/* Watches the file from the grant of this token on.  If memory has run out, the next answer
 * tries again. */
static void search_grant(struct lockd_observer *o, uint64_t token)
{
    struct lockd_watch *w = watch_from(o, token - 1);
    if (w != NULL) {
        drop_watch(o);
        o->watch = w;
        o->watching = true;
        o->searched = token;
        watch_begin(w);
    }
}

/* Whether the holder has written the file, according to a read.  False: `ret_written` isn't
 * known yet. */
static bool find_written(struct lockd_observer *o, const struct lease_stat *stat,
                         bool *ret_written)
{
    const uint64_t token = o->holder_token;
    *ret_written = leads(token, stat->revision);
    if (!*ret_written || stat->acl_generation == 0 || o->written > token) {
        return true;
    }
    if (o->granted != token && o->searched != token) {
        search_grant(o, token);
        return false;
    }
    if (o->watch->state != WATCH_SET) {
        return false;
    }
    /* The cell sends events before a reply that shows their effects, so none is missing.  If
     * history doesn't have the grant any more, it was long ago, and leaders write at once. */
    *ret_written = o->granted != token;
    return true;
}

/* False: the read must be repeated. */
static bool take_read(struct lockd_observer *o, const struct wire_reply *reply)
{
    const struct lease_stat *stat = &reply->stat;
    bool written = false;
    o->holder_token = reply->error == WIRE_OK ? stat->lock_token : 0;
    if (o->holder_token != 0 && o->holder_token == o->known_token &&
        stat->content_generation != 0 &&
        stat->content_generation == o->known_generation) {
        return true; /* Whatever a gap hides, it is neither a grant nor a write. */
    }
    if (!find_written(o, stat, &written)) {
        return false;
    }
    const struct term term = {.token = o->holder_token, .written = stat->revision};
    const bool reported = written ? report_leader(o, reply->revision, term, reply->content)
                                  : report_no_leader(o, reply->revision);
    o->known_token = reported ? o->holder_token : 0;
    o->known_generation = stat->content_generation;
    return reported;
}

/* Whether the reply shows if there is a leader.  A missing file or a directory has none. */
static bool shows_leader(const struct wire_reply *reply)
{
    return reply->error == WIRE_NO_NODE || reply->error == WIRE_WRONG_KIND ||
           (reply->error == WIRE_OK && reply->has_stat);
}

/* If the cell will never answer this read, reports the error to the program, once.  False: the
 * read is worth repeating, or out of memory. */
static bool report_final_error(struct lockd_observer *o, const struct wire_reply *reply)
{
    const bool is_final = reply->error == WIRE_BAD_NAME || reply->error == WIRE_DENIED ||
                          reply->error == WIRE_INVALID_PARAMS || reply->error == WIRE_TOO_LARGE;
    const bool is_stranded = reply->error == WIRE_MOVED; /* The client may not follow the name. */
    if (!is_stranded && (!is_final || o->watching)) {
        return false;
    }
    if (is_stranded) {
        engine_set_trouble(o->engine, ENGINE_ONLY_GIVEN);
    }
    drop_next(o);
    const enum lockd_rc rc = is_stranded ? LOCKD_E_UNAVAILABLE : error_rc(reply->error);
    o->has_failed = set_next(
        o, leader_new(rc, /* revision= */ 0, /* token= */ 0, (struct bytes){.chars = NULL}));
    return o->has_failed;
}

static void on_read(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct lockd_observer *o = c->observer;
    if (report_final_error(o, reply)) {
        call_end(c, now_ms, error_rc(reply->error));
        return;
    }
    if (!shows_leader(reply) || !reply->has_position || reply->revision < o->event_revision ||
        !take_read(o, reply)) {
        call_retry(c, now_ms);
        return;
    }
    o->read_revision = reply->revision;
    call_end(c, now_ms, LOCKD_OK);
    if (!o->watching) {
        o->watching = true;
        o->watch->has_revision = true;
        o->watch->received_revision = o->read_revision;
        watch_begin(o->watch);
    }
}

/* An error may show that there is no leader. */
static void on_read_failed(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                           const struct wire_reply *reply)
{
    (void)rc;
    on_read(c, now_ms, reply);
}

static void on_read_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    (void)now_ms;
    (void)rc;
    c->observer->call = NULL;
}

static const struct call_kind observer_read = {
    .succeeded = on_read, .failed = on_read_failed, .ended = on_read_ended};

/* ------------------------------------------------------------------- events */

static void on_no_leader(struct lockd_observer *o, uint64_t revision)
{
    o->known_token = 0;
    if (!report_no_leader(o, revision)) {
        read_again(o);
    }
}

static void on_written(struct lockd_observer *o, const struct wire_event *event)
{
    if (!leads(o->holder_token, event->revision)) {
        return;
    }
    const struct term term = {.token = o->holder_token, .written = event->revision};
    const bool has_value = event->has_content || event->size == 0;
    if (!has_value || !report_leader(o, event->revision, term, event->content)) {
        o->known_token = 0;
        read_again(o);
    } else {
        o->known_token = o->holder_token;
        o->known_generation = event->generation;
    }
}

static void on_granted(struct lockd_observer *o, const struct wire_event *event)
{
    if (event->mode != LEASE_EXCLUSIVE) {
        return; /* A shared holder doesn't lead. */
    }
    o->holder_token = event->token;
    on_no_leader(o, event->revision);
}

static void on_change(struct lockd_observer *o, const struct wire_event *event)
{
    switch (event->change) {
    case WIRE_CREATED:
    case WIRE_WRITTEN:
        on_written(o, event);
        break;
    case WIRE_GRANTED:
        on_granted(o, event);
        break;
    case WIRE_RELEASED:
        if (event->token == o->holder_token) {
            o->holder_token = 0;
            on_no_leader(o, event->revision);
        }
        break;
    case WIRE_DELETED:
        o->holder_token = 0;
        on_no_leader(o, event->revision);
        break;
    case WIRE_ACL_CHANGED:
    case WIRE_CONTENDED:
    case WIRE_GAP:
    case WIRE_MOVED_AWAY:
    case WIRE_NO_CHANGE:
        break;
    }
}

bool observer_event(struct lockd_observer *o, const struct wire_event *event)
{
    if (o->has_failed) {
        return true;
    }
    if (event->change == WIRE_GRANTED) {
        o->granted = event->token;
    } else if (event->change == WIRE_WRITTEN) {
        o->written = event->revision;
    }
    if (event->change == WIRE_GAP) {
        o->event_revision = event->revision; /* May be lower than before. */
        o->read_revision = 0;
        o->granted = o->written = 0;
    } else if (event->revision > o->event_revision) {
        o->event_revision = event->revision;
    }
    const bool is_new = o->call == NULL && event->revision > o->read_revision;
    if (event->change == WIRE_GAP || o->lacks_read || (is_new && event->count > 1)) {
        read_again(o);
    } else if (is_new) {
        on_change(o, event);
    }
    return !o->lacks_read;
}

void observers_cell_replaced(struct engine *e)
{
    for (struct list *at = e->observers.next; at != &e->observers; at = at->next) {
        struct lockd_observer *o = LIST_ELEMENT(at, struct lockd_observer, at);
        o->reported.written = o->next_term.written = 0; /* No leader's term equals these. */
        o->known_token = o->searched = 0;
    }
}

/* ---------------------------------------------------------------- open, free */

static struct lockd_observer *observer_new(struct engine *e, const char *name,
                                           lockd_observed *observed, void *context)
{
    const size_t size = strlen(name) + 1;
    struct lockd_observer *o = calloc(1, sizeof *o + size);
    if (o == NULL) {
        return NULL;
    }
    memcpy(o->name, name, size);
    o->engine = e;
    o->observed = observed;
    o->context = context;
    o->event.kind = EVENT_LEADER;
    list_init(&o->at);
    list_init(&o->event.at);
    o->watch = watch_from(o, /* revision= */ 0); /* Begins from the first read. */
    if (o->watch == NULL || !begin_read(o)) {
        observer_destroy(o, /* now_ms= */ 0);
        return NULL;
    }
    list_push_back(&e->observers, &o->at);
    return o;
}

void observer_destroy(struct lockd_observer *o, uint64_t now_ms)
{
    drop_next(o);
    if (o->call != NULL) {
        call_end(o->call, now_ms, LOCKD_E_CLOSED);
    }
    drop_watch(o);
    list_remove(&o->at);
    free(o);
}

enum lockd_rc engine_observe(struct engine *e, uint64_t now_ms, const char *name,
                             lockd_observed *observed, void *context,
                             struct lockd_observer **ret_observer)
{
    if (name == NULL || ret_observer == NULL) {
        return name == NULL ? INVALID_NULL(name) : INVALID_NULL(ret_observer);
    }
    const enum lockd_rc rc = e->closed ? LOCKD_E_CLOSED : check_name(name);
    if (rc != LOCKD_OK) {
        return rc;
    }
    struct lockd_observer *o = observer_new(e, name, observed, context);
    if (o == NULL) {
        return LOCKD_E_NO_MEMORY;
    }
    *ret_observer = o;
    link_update(e, now_ms);
    return LOCKD_OK;
}

void engine_observer_free(struct lockd_observer *observer, uint64_t now_ms)
{
    if (observer != NULL) {
        struct engine *e = observer->engine;
        observer_destroy(observer, now_ms);
        link_update(e, now_ms);
    }
}

struct lockd_leader *engine_observer_next(struct lockd_observer *observer, uint64_t now_ms)
{
    (void)now_ms;
    return observer->observed != NULL ? NULL : observer_take(observer);
}

struct engine *engine_of_observer(const struct lockd_observer *observer)
{
    return observer->engine;
}
