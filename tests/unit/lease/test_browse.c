/* SPDX-License-Identifier: Apache-2.0
 *
 * The resumable searches find what the plain queries find, whatever their steps are.
 */
#include <stdio.h>

#include "tests/unit/lease/support.h"

#include "lease/browse.h"
#include "paxos/base/rng.h"

enum { SESSIONS = 40, FOUND_MAX = 8192 };

struct found {
    struct rng *rng; /* Not NULL: visitors refuse now and then. */
    uint64_t items[FOUND_MAX];
    uint32_t count;
};

static bool add(struct found *found, uint64_t item)
{
    if (found->rng != NULL && rng_below(found->rng, 4) == 0) {
        return false;
    }
    assert_true(found->count < FOUND_MAX);
    found->items[found->count++] = item;
    return true;
}

static void assert_same(const struct found *a, const struct found *b)
{
    assert_int_equal(a->count, b->count);
    assert_memory_equal(a->items, b->items, a->count * sizeof *a->items);
}

static uint64_t fingerprint(struct bytes path, uint64_t number)
{
    for (size_t i = 0; i < path.size; i++) {
        number = number * 131 + path.data[i];
    }
    return number;
}

/* Nodes below `h` have the read list "hidden". */
static struct lease_state *random_state(struct heap *heap, struct rng *rng, uint32_t commands)
{
    static const char *const directories[] = {"a", "a/b", "ab", "h"};
    static char content[LEASE_EVENT_CONTENT_MAX + 10];
    struct lease_limits limits = LEASE_LIMITS_DEFAULT;
    limits.history_bytes = (uint64_t)96 * 1024;
    *heap = heap_new();
    struct lease_state *l = state_new(heap, limits);
    must(l, create("acl", LEASE_DIRECTORY, ""));
    must(l, put("acl/hidden", "other"));
    for (size_t i = 0; i < 4; i++) {
        must(l, create(directories[i], LEASE_DIRECTORY, ""));
    }
    must(l, set_acl("h", "hidden", "", ""));
    for (uint64_t id = 1; id <= SESSIONS; id++) {
        must(l, as("ann", open_session(id * 7919)));
    }
    for (uint64_t request = 1; request <= commands; request++) {
        char path[32];
        snprintf(path, sizeof path, "%s/%d", directories[rng_below(rng, 4)],
                 (int)rng_below(rng, 1 + commands / 16));
        const size_t size = rng_below(rng, 50) == 0 ? sizeof content - 1 - rng_below(rng, 20) : 5;
        memset(content, 'a' + (int)rng_below(rng, 26), size);
        content[size] = '\0';
        const uint64_t session = 7919 * (1 + rng_below(rng, SESSIONS)), kind = rng_below(rng, 40);
        struct lease_command c = acquire(session, request, path, 1 + (kind & 1));
        c.create = true;
        c.handle = request;
        c.delay_ms = 1000;
        (void)apply(l, as("ann", kind < 24   ? c
                                 : kind < 37 ? put(path, content)
                                             : delete_any(path)));
    }
    (void)apply(l, expire_session(7919, lease_position(l).epoch));
    return l;
}

static bool is_not_hidden(void *context, struct bytes acl)
{
    (void)context;
    return acl.size == 0;
}

static const struct lease_reader reader = {.is_listed = is_not_hidden};

/* ----------------------------------------------------------------- history */

static bool add_event(void *context, const struct lease_event *event)
{
    return add(context, fingerprint(event->path, event->revision * 16 + event->change));
}

static bool is_below(struct bytes name, const char *path)
{
    const size_t size = strlen(path);
    return size == 0 ||
           (name.size > size && name.data[size] == '/' && memcmp(name.data, path, size) == 0);
}

static void test_history_is_the_plain_history_backwards(void **state)
{
    (void)state;
    static const char *const paths[] = {"", "a", "a/b", "a/1", "ab", "none"};
    static struct found expected, found;
    uint64_t events = 0;
    for (uint64_t seed = 1; seed <= 24; seed++) {
        struct rng rng = {.state = seed};
        struct heap heap;
        struct lease_state *l = random_state(&heap, &rng, seed % 2 == 0 ? 100 : 2000);
        const char *path = paths[seed / 2 % 6];
        const bool below = seed > 12;
        const uint64_t floor = lease_history_floor(l);
        struct lease_history_place place = lease_history_seek(l, floor);
        struct lease_event event;
        expected.count = 0;
        while (lease_history_next(l, &place, &event)) {
            if (bytes_equal(event.path, text(path)) || (below && is_below(event.path, path))) {
                (void)add_event(&expected, &event);
            }
        }
        found = (struct found){.rng = &rng};
        struct lease_history_cursor cursor = lease_history_cursor_after(UINT64_MAX);
        while (lease_browse_history(l, &cursor, text(path), below, add_event, &found)) {
        }
        /* The search also finds the rest of the revision at the floor. */
        assert_in_range(found.count, expected.count, expected.count + 1);
        for (uint32_t i = 0; i < expected.count; i++) {
            assert_int_equal(found.items[i], expected.items[expected.count - 1 - i]);
        }
        events += expected.count;
        lease_free(l);
    }
    assert_true(events > 500);
}

static void test_any_history_cursor_ends(void **state)
{
    (void)state;
    static const uint64_t numbers[] = {0, 1, 77, 1500, 8191, UINT64_MAX};
    static struct found found;
    struct rng rng = {.state = 1};
    struct heap heap;
    struct lease_state *l = random_state(&heap, &rng, 2000);
    for (unsigned i = 0; i < 6 * 6 * 6; i++) {
        struct lease_history_cursor cursor = {numbers[i % 6], numbers[i / 6 % 6], numbers[i / 36]};
        unsigned steps = 0;
        found.count = 0;
        while (lease_browse_history(l, &cursor, text(""), /* below= */ true, add_event, &found)) {
            assert_true(++steps < 100);
        }
    }
    lease_free(l);
}

/* ------------------------------------------------------ locks and sessions */

static bool add_lock(void *context, const struct lease_brief_lock *lock)
{
    return add(context, fingerprint(lock->path, lock->holder + lock->waiting));
}

static void add_claim(void *context, const struct lease_brief_claim *claim)
{
    (void)add(context, claim->number * 4 + (uint64_t)claim->held * 2 + claim->waits);
}

static bool add_session(void *context, uint64_t session, struct bytes label, struct bytes principal)
{
    (void)label;
    return add(context, fingerprint(principal, session));
}

static int by_number(const void *a, const void *b)
{
    const struct lease_claim *x = a, *y = b;
    return (x->number > y->number) - (x->number < y->number);
}

static void list_plainly(const struct lease_state *l, struct found *locks, struct found *queues)
{
    uint8_t room[LEASE_PATH_MAX];
    size_t size = 0;
    for (uint64_t key = 0; (key = lease_locked_next(l, key, room, &size)) != 0;) {
        const struct bytes path = bytes_of(room, size);
        struct lease_claim claims[64];
        uint32_t count = 0, waiting = 0;
        bool more = false;
        assert_int_equal(lease_claims(l, path, 0, 64, claims, &count, &more), LEASE_OK);
        if (room[0] == 'h') {
            continue;
        }
        qsort(claims, count, sizeof *claims, by_number);
        for (uint32_t i = 0; i < count; i++) {
            waiting += !claims[i].held && !claims[i].delayed;
        }
        (void)add(locks, fingerprint(path, (claims[0].held ? claims[0].session : 0) + waiting));
        for (const struct lease_claim *c = claims; waiting > 0 && c < claims + count; c++) {
            (void)add(queues, c->number * 4 + (uint64_t)c->held * 2 + (!c->held && !c->delayed));
        }
    }
}

static void test_locks_queues_and_sessions_are_complete(void **state)
{
    (void)state;
    static struct found expected[3], found[3];
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct rng rng = {.state = seed};
        struct heap heap;
        struct lease_state *l = random_state(&heap, &rng, 50U << seed);
        const uint32_t steps = seed % 2 == 0 ? 3 : 500;
        struct lease_claim_cursor claim = {0};
        uint64_t lock = 0, session = 0;
        memset(expected, 0, sizeof expected);
        memset(found, 0, sizeof found);
        list_plainly(l, &expected[0], &expected[1]);
        for (uint64_t id = 0; (id = lease_session_next(l, id)) != 0;) {
            (void)add(&expected[2], fingerprint(text("ann"), id));
        }
        found[0].rng = found[2].rng = &rng;
        while (lease_browse_locks(l, &lock, steps, &reader, add_lock, &found[0])) {
        }
        while (lease_browse_queues(l, &claim, steps, &reader, add_claim, &found[1])) {
        }
        while (lease_browse_sessions(l, &session, steps, add_session, &found[2])) {
        }
        for (int i = 0; i < 3; i++) {
            assert_true(expected[i].count > 10);
            assert_same(&found[i], &expected[i]);
        }
        lease_free(l);
    }
}

/* With this many sessions, the search of the locks prefetches them too. */
static void test_locks_of_many_sessions_are_complete(void **state)
{
    (void)state;
    static struct found found;
    struct heap heap = heap_new();
    struct lease_state *l = state_new(&heap, LEASE_LIMITS_DEFAULT);
    uint64_t cursor = 0;
    for (uint64_t id = 1; id <= 17000; id++) {
        char path[16];
        snprintf(path, sizeof path, "%d", (int)id);
        struct lease_command c = acquire(id, 1, path, LEASE_EXCLUSIVE);
        c.create = true;
        must(l, open_session(id));
        if (id % 17 == 0) {
            must(l, c);
        }
    }
    while (lease_browse_locks(l, &cursor, 100, &reader, add_lock, &found)) {
    }
    assert_int_equal(found.count, 1000);
    lease_free(l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_history_is_the_plain_history_backwards),
        cmocka_unit_test(test_any_history_cursor_ends),
        cmocka_unit_test(test_locks_queues_and_sessions_are_complete),
        cmocka_unit_test(test_locks_of_many_sessions_are_complete),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
