/* SPDX-License-Identifier: Apache-2.0
 *
 * delayed.c -- delays replies until the events before them are sent.
 *
 * On one connection, an event comes before any reply that shows a later state of its node.  A
 * client that is behind may lack more events than a turn can send.  So its reply is copied, and
 * waits until the client has all events up to the revision of that turn.  Later events wait for
 * the reply in turn.  Replies that show no node, such as those to KeepAlives, pass.
 *
 * The wait and the memory are limited:
 *
 *     the reply has waited too long    the remaining events become a gap
 *     DELAYED_UNCOUNTED_BYTES          further requests count as outstanding, so the connection
 *                                      is read more slowly
 *     DELAYED_CLIENT_BYTES, or         the client's watches end, and the replies are sent
 *     DELAYED_BYTES_MAX in all, or an
 *     eighth of the free memory
 *
 * The events can't be forced out instead, because even one gap for each watch may be more than a
 * turn can send.  Nor can the request be executed later: under steady writes a connection may never
 * be up to date, and the reply to a command already exists.
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/base/core.h"

#include "paxos/base/shares.h"
#include "paxos/base/pure.h"

enum {
    /* A reply waits for one event to each watch, and then for this many steps or this long. */
    DELAYED_STEPS = 256 * 1024,
    DELAYED_MS = 1000,

    DELAYED_UNCOUNTED_BYTES = 1024 * 1024,
    DELAYED_CLIENT_BYTES = 24 * 1024 * 1024,
    DELAYED_BYTES_MAX = 64 * 1024 * 1024,
    RELEASED_TURN_BYTES = 4 * 1024 * 1024,
};

/* A copy of something that the reply has borrowed. */
struct delayed_piece {
    struct delayed_piece *next;
    size_t size;
    uint64_t data[]; /* Aligned for any struct. */
};

struct delayed_reply {
    struct delayed_reply *next;
    struct delayed_piece *pieces;
    size_t bytes;      /* With the pieces. */
    uint64_t revision; /* It follows the events up to this one. */
    uint64_t since_ms;
    uint64_t steps; /* Of the watcher at that time. */
    struct service_reply reply;
};

/* ------------------------------------------------------------------- copies */

struct copying {
    struct service *s;
    struct delayed_reply *delayed;
};

/* NULL stays NULL. */
static void *copy(const struct copying *to, const void *from, size_t size)
{
    if (from == NULL) {
        return NULL;
    }
    struct delayed_piece *piece = table_new(to->s, 1, sizeof *piece + size);
    piece->next = to->delayed->pieces;
    piece->size = size;
    to->delayed->pieces = piece;
    to->delayed->bytes += sizeof *piece + size;
    return memcpy(piece->data, from, size);
}

static void copy_bytes(const struct copying *to, struct bytes *bytes)
{
    bytes->data = copy(to, bytes->data, bytes->size);
}

static const struct lease_claim *copy_claims(const struct copying *to,
                                             const struct lease_claim *from, uint32_t count)
{
    struct lease_claim *claims = copy(to, from, count * sizeof *claims);
    for (uint32_t i = 0; claims != NULL && i < count; i++) {
        copy_bytes(to, &claims[i].label);
        copy_bytes(to, &claims[i].principal);
    }
    return claims;
}

static void copy_lists(const struct copying *to, struct service_reply *reply)
{
    struct lease_child *children =
        copy(to, reply->children, reply->children_count * sizeof *children);
    for (uint32_t i = 0; children != NULL && i < reply->children_count; i++) {
        copy_bytes(to, &children[i].name);
    }
    reply->children = children;
    struct service_lock *locks = copy(to, reply->locks, reply->locks_count * sizeof *locks);
    for (uint32_t i = 0; locks != NULL && i < reply->locks_count; i++) {
        struct service_lock *lock = &locks[i];
        copy_bytes(to, &lock->path);
        lock->claims = copy_claims(to, lock->claims, lock->claims_count);
        lock->left_ms = copy(to, lock->left_ms, lock->claims_count * sizeof *lock->left_ms);
    }
    reply->locks = locks;
}

static void copy_extras(const struct copying *to, struct service_reply *reply)
{
    struct lease_more *more = copy(to, reply->more_stat, sizeof *more);
    if (more != NULL) {
        copy_bytes(to, &more->owner);
        copy_bytes(to, &more->quota.principal);
        copy_bytes(to, &more->owner_quota.principal);
    }
    reply->more_stat = more;
    struct lease_quota *quota = copy(to, reply->quota, sizeof *quota);
    if (quota != NULL) {
        copy_bytes(to, &quota->principal);
    }
    reply->quota = quota;
    struct service_directions *directions = copy(to, reply->directions, sizeof *directions);
    if (directions != NULL) {
        copy_bytes(to, &directions->moves.in_transit);
        copy_bytes(to, &directions->endpoints);
    }
    reply->directions = directions;
    reply->exceeded = copy(to, reply->exceeded, sizeof *reply->exceeded);
    if (reply->detail != NULL) {
        reply->detail = copy(to, reply->detail, strlen(reply->detail) + 1);
    }
}

/* Copies all that the reply to a read or a numbered command can borrow. */
static void copy_borrowed(const struct copying *to, struct service_reply *reply)
{
    assert(reply->status == NULL && reply->overview == NULL && reply->part == NULL);
    struct bytes *const texts[] = {
        &reply->content,           &reply->path,
        &reply->numbered,          &reply->txn_body,
        &reply->results,           &reply->refused_path,
        &reply->principal,         &reply->origin.owner,
        &reply->acl[LEASE_READ],   &reply->acl[LEASE_WRITE],
        &reply->acl[LEASE_CHANGE],
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        copy_bytes(to, texts[i]);
    }
    reply->holder = copy_claims(to, reply->holder, 1);
    copy_lists(to, reply);
    copy_extras(to, reply);
}

static void delayed_free(struct service *s, struct delayed_reply *delayed)
{
    while (delayed->pieces != NULL) {
        struct delayed_piece *piece = delayed->pieces;
        delayed->pieces = piece->next;
        table_free(s, piece, 1, sizeof *piece + piece->size);
    }
    table_free(s, delayed, 1, sizeof *delayed);
}

/* ----------------------------------------------------------------- delaying */

/* The watcher's first delayed reply is a new one. */
static void await_first(struct service *s, struct watcher *c)
{
    c->delayed_revision = c->delayed->revision;
    if (c->state == WATCHER_QUEUED) {
        watcher_queue(s, c, /* newcomer= */ true);
    }
}

static void delay(struct service *s, struct watcher *c, const struct service_reply *reply)
{
    struct watches *all = s->watches;
    struct delayed_reply *delayed = table_new(s, 1, sizeof *delayed);
    *delayed = (struct delayed_reply){.bytes = sizeof *delayed,
                                      .revision = all->revision,
                                      .since_ms = s->now_ms,
                                      .steps = c->steps,
                                      .reply = *reply};
    copy_borrowed(&(struct copying){.s = s, .delayed = delayed}, &delayed->reply);
    /* The reply to a CACHE_BEGIN, which ends the grant, may overtake this one. */
    delayed->reply.cached = false;
    *c->delayed_end = delayed;
    c->delayed_end = &delayed->next;
    c->delayed_bytes += delayed->bytes;
    c->delayed_newest = all->revision;
    all->delayed_bytes += delayed->bytes;
    if (c->delayed == delayed) {
        list_push_back(&all->delaying, &c->delaying);
        all->delaying_count++;
        await_first(s, c);
    }
    if (c->delayed_bytes <= DELAYED_UNCOUNTED_BYTES) {
        reply_is_held(s, reply->client, reply->tag);
    }
}

/* Does the reply show the state of nodes?  Lists of sessions and znodes are for people. */
static bool shows_state(const struct service_reply *reply)
{
    return (reply->outcome == SERVICE_DONE || reply->outcome == SERVICE_REFUSED) &&
           operation_is(reply->op, OP_IS_READ | OP_IS_NUMBERED) && reply->op != OP_SESSION_LIST &&
           reply->op != OP_ZNODE_QUERY;
}

static void delay_replies(struct service *s)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < s->replies_count; i++) {
        const struct service_reply *reply = &s->replies[i];
        struct watcher *c = shows_state(reply) ? watcher_find(s, reply->client) : NULL;
        if (c != NULL &&
            (c->delayed != NULL || !watcher_has_reached(s, c, s->watches->revision))) {
            delay(s, c, reply);
        } else if (kept++ != i) {
            s->replies[kept - 1] = *reply;
        }
    }
    s->replies_count = kept;
}

uint64_t delayed_overdue(const struct service *s, const struct watcher *c)
{
    if (c->delayed == NULL || watcher_has_reached(s, c, c->delayed_revision)) {
        return 0;
    }
    /* Gaps cost as much as one event to each watch, so they wouldn't be faster than that. */
    const uint64_t least = (uint64_t)c->count * (1 + STEPS_EVENT) + CREDIT_MIN;
    const uint64_t steps = c->steps - c->delayed->steps;
    const uint64_t since_ms =
        c->reading_ms > c->delayed->since_ms ? c->reading_ms : c->delayed->since_ms;
    const bool overdue =
        steps > least + DELAYED_STEPS || (steps > least && s->now_ms - since_ms >= DELAYED_MS);
    return overdue ? c->delayed_newest : 0;
}

/* ---------------------------------------------------------------- releasing */

static struct delayed_reply *take_first(struct service *s, struct watcher *c)
{
    struct delayed_reply *delayed = c->delayed;
    c->delayed = delayed->next;
    c->delayed_bytes -= delayed->bytes;
    s->watches->delayed_bytes -= delayed->bytes;
    if (c->delayed == NULL) {
        c->delayed_end = &c->delayed;
        list_remove(&c->delaying);
        s->watches->delaying_count--;
    }
    return delayed;
}

static void release_first(struct service *s, struct watcher *c)
{
    struct delayed_reply *delayed = take_first(s, c);
    struct service_reply *reply = &delayed->reply;
    if (reply->has_age && reply->level != WIRE_LEASE) {
        reply->has_age = !was_paused_since(s, delayed->since_ms);
        reply->age_ms = reply->has_age ? reply->age_ms + (s->now_ms - delayed->since_ms) : 0;
    }
    *reply_add(s, reply->client, reply->tag, reply->op, reply->outcome) = *reply;
    delayed->next = s->watches->released;
    s->watches->released = delayed;
}

/* Sends the watcher's replies that are due.  Adds their size to `*bytes`. */
static void release_due(struct service *s, struct watcher *c, size_t *bytes)
{
    const struct delayed_reply *first = c->delayed;
    while (c->delayed != NULL && watcher_has_reached(s, c, c->delayed->revision)) {
        if (*bytes >= RELEASED_TURN_BYTES) {
            s->watches->releases_left = true;
            break;
        }
        *bytes += c->delayed->bytes;
        release_first(s, c);
    }
    if (c->delayed == NULL) {
        watcher_free_if_unused(s, c);
    } else if (c->delayed != first) {
        await_first(s, c);
    }
}

void delayed_update(struct service *s)
{
    struct list *delaying = &s->watches->delaying;
    delay_replies(s);
    size_t bytes = 0;
    for (struct list *at = delaying->next, *next; at != delaying; at = next) {
        next = at->next;
        release_due(s, LIST_ELEMENT(at, struct watcher, delaying), &bytes);
    }
}

void delayed_flush(struct service *s, struct watcher *c, bool answer)
{
    while (c->delayed != NULL) {
        if (answer) {
            release_first(s, c);
        } else {
            delayed_free(s, take_first(s, c));
        }
    }
}

/* If all together have too much, only clients with at least the average are ended. */
void delayed_limit(struct service *s)
{
    struct watches *all = s->watches;
    const uint64_t limit =
        s->free_memory == 0 ? DELAYED_BYTES_MAX : budget_fit(DELAYED_BYTES_MAX, s->free_memory / 8);
    for (struct list *at = all->delaying.next, *next;
         at != &all->delaying && all->delayed_bytes > min_of(DELAYED_CLIENT_BYTES, limit);
         at = next) {
        next = at->next;
        struct watcher *c = LIST_ELEMENT(at, struct watcher, delaying);
        if (c->delayed_bytes > DELAYED_CLIENT_BYTES ||
            (all->delayed_bytes > limit &&
             c->delayed_bytes >= all->delayed_bytes / all->delaying_count)) {
            watcher_end(s, c);
        }
    }
}

void delayed_recycle(struct service *s)
{
    while (s->watches->released != NULL) {
        struct delayed_reply *delayed = s->watches->released;
        s->watches->released = delayed->next;
        delayed_free(s, delayed);
    }
}
