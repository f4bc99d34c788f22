/* SPDX-License-Identifier: Apache-2.0
 *
 * caching.h -- sessions with a cache, and the replies that fill it.
 */
#ifndef TESTS_UNIT_LIBCLIENT_ENGINE_CACHING_H
#define TESTS_UNIT_LIBCLIENT_ENGINE_CACHING_H

#include "tests/unit/libclient/engine/support.h"

enum { CACHE_MS = 3000, CACHE_HERE_MS = 2970 /* The client's count, less the drift. */ };

static inline struct bytes text(const char *word)
{
    return (struct bytes){.chars = word, .size = strlen(word)};
}

static inline struct wire_request read_request(enum operation method, const char *name)
{
    return (struct wire_request){.method = method,
                                 .name = text(name),
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY,
                                 .cache = true};
}

/* A request with a copy of its id, so that the test can answer it after later requests. */
struct saved_request {
    struct wire_request r;
    char id[WIRE_ID_MAX];
};

static inline void expect_and_save(struct world *w, enum operation method,
                                   struct saved_request *ret_saved)
{
    ret_saved->r = expect(w, method);
    assert_true(ret_saved->r.id.size <= sizeof ret_saved->id);
    memcpy(ret_saved->id, ret_saved->r.id.chars, ret_saved->r.id.size);
    ret_saved->r.id.chars = ret_saved->id;
}

/* Opens a session with a cache.  Both leases begin now. */
static inline struct lockd_session *open_caching(struct world *w, uint64_t cache_ms)
{
    const struct lockd_session_options options = {.size = sizeof options,
                                                  .lease_ms = LEASE_MS,
                                                  .changed = changed,
                                                  .context = w,
                                                  .cache = true};
    struct outcome o = {.times = 0};
    struct lockd_session *session = NULL;
    assert_int_equal(
        engine_session_open(w->engine, w->now_ms, &options, 5000, done, &o, &session),
        LOCKD_OK);
    if (w->link == 0) {
        connect_to_master(w);
    }
    const struct wire_request r = expect(w, OP_SESSION_OPEN);
    assert_true(r.cache);
    const struct wire_reply opened = {
        .has_position = true,
        .revision = 10,
        .slot = 10,
        .session = SESSION_ID + w->sessions_opened++,
        .secret = {.chars = CREDENTIAL_SECRET, .size = WIRE_SECRET},
        .lease_ms = LEASE_MS,
        .cache_ms = cache_ms,
    };
    reply(w, &r, opened);
    assert_int_equal(o.rc, LOCKD_OK);
    return session;
}

static inline void reply_keepalive(struct world *w, const struct wire_request *to,
                                   uint64_t lease_ms, uint64_t cache_ms)
{
    reply(
        w, to,
        (struct wire_reply){.has_position = true, .lease_ms = lease_ms, .cache_ms = cache_ms});
}

static inline void reply_begun(struct world *w, const struct wire_request *to,
                               uint64_t cache_ms, uint64_t number)
{
    reply(w, to,
          (struct wire_reply){
              .has_position = true, .cache_ms = cache_ms, .cache_number = number});
}

/* The reply to a get or a stat at `revision`, which the client may cache.  `number` is that of
 * the last invalidation before it. */
static inline struct wire_reply cacheable_reply(const struct wire_request *to,
                                                const char *content, uint64_t revision,
                                                uint64_t number)
{
    const bool is_get = to->method == OP_NODE_GET;
    return (struct wire_reply){
        .has_position = true,
        .epoch = 65537,
        .revision = revision,
        .slot = revision,
        .position = 1,
        .has_stat = true,
        .stat = {.kind = LEASE_FILE,
                 .instance = 7,
                 .content_generation = revision,
                 .revision = revision,
                 .lock_generation = 3,
                 .lock_token = 9},
        .has_content = is_get,
        .content = text(is_get ? content : ""),
        .cached = true,
        .cache_number = number,
    };
}

static inline struct wire_reply absent_reply(uint64_t revision, uint64_t number)
{
    return (struct wire_reply){.error = WIRE_NO_NODE,
                               .has_position = true,
                               .epoch = 65537,
                               .revision = revision,
                               .slot = revision,
                               .position = 1,
                               .cached = true,
                               .cache_number = number};
}

static inline void begin_read(struct world *w, struct lockd_session *s, enum operation method,
                              const char *name, struct outcome *o)
{
    const struct wire_request r = read_request(method, name);
    assert_int_equal(engine_call(w->engine, w->now_ms, s, &r, 5000, done, o), LOCKD_OK);
    flush(w);
}

/* Reads the file from the cell, and so fills the cache. */
static inline void fill(struct world *w, struct lockd_session *s, const char *name,
                        const char *content, uint64_t revision, uint64_t number)
{
    struct outcome o = {.times = 0};
    begin_read(w, s, OP_NODE_GET, name, &o);
    const struct wire_request r = expect(w, OP_NODE_GET);
    assert_true(r.cache && r.has_session);
    reply(w, &r, cacheable_reply(&r, content, revision, number));
    assert_int_equal(o.times, 1);
    assert_int_equal(o.rc, LOCKD_OK);
    assert_string_equal(o.content, content);
}

/* Reads from the cache, like a synchronous read.  NULL: the cache has no valid answer. */
static inline struct lockd_answer *cached(struct world *w, struct lockd_session *s,
                                          enum operation method, const char *name)
{
    const struct wire_request r = read_request(method, name);
    struct lockd_answer *answer = NULL;
    if (!engine_cached(s, &r, &answer)) {
        assert_null(answer);
        return NULL;
    }
    if (w->now_ms < engine_cache_until_ms(s)) {
        return answer;
    }
    lockd_answer_free(answer);
    return NULL;
}

static inline bool is_cached(struct world *w, struct lockd_session *s, const char *name)
{
    struct lockd_answer *answer = cached(w, s, OP_NODE_GET, name);
    lockd_answer_free(answer);
    return answer != NULL;
}

static inline void invalidate(struct world *w, uint64_t session, uint64_t number,
                              const struct bytes *names, uint32_t count)
{
    const struct wire_notification n = {.notice = WIRE_CACHE_INVALIDATE,
                                        .session = session,
                                        .number = number,
                                        .names = names,
                                        .names_count = count};
    notify(w, &n);
}

static inline void invalidate_name(struct world *w, uint64_t session, uint64_t number,
                                   const char *name)
{
    const struct bytes names[] = {text(name)};
    invalidate(w, session, number, names, 1);
}

#endif
