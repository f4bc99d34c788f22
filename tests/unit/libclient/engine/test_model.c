/* SPDX-License-Identifier: Apache-2.0
 *
 * test_model.c -- parts of the engine against simple models, and the whole engine against a
 * cell in random runs.
 *
 * The cell delays, reorders and refuses requests, and connections break.  Each call must end
 * exactly once, with the outcome that the cell has stored, and no request is executed twice.
 */
#include "tests/unit/libclient/engine/support.h"

#include "libclient/engine/acks.h"
#include "libclient/engine/endpoints.h"
#include "libclient/engine/timers.h"

static uint64_t chance_state;

static uint64_t chance(uint64_t bound)
{
    chance_state += UINT64_C(0x9e3779b97f4a7c15);
    uint64_t z = chance_state;
    z = (z ^ (z >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ (z >> 27)) * UINT64_C(0x94d049bb133111eb);
    return (z ^ (z >> 31)) % bound;
}

/* --------------------------------------------------------------------- parts */

static void test_acks(void **state)
{
    (void)state;
    enum { IDS = 200 };
    for (uint64_t seed = 1; seed < 50; seed++) {
        bool model[IDS + 2] = {false};
        struct acks a = {.floor = 0};
        chance_state = seed;
        for (int left = IDS; left > 0; left--) {
            uint64_t id;
            do {
                id = 1 + chance(IDS);
            } while (model[id]);
            model[id] = true;
            assert_true(acks_reserve(&a, IDS));
            acks_add(&a, id);
            uint64_t at = 1;
            while (model[at]) {
                at++;
            }
            assert_int_equal(a.floor, at - 1);
            for (size_t i = 0; i < a.count; i++) {
                assert_true(!model[a.ranges[i].first - 1] && !model[a.ranges[i].last + 1]);
                for (; at < a.ranges[i].first; at++) {
                    assert_false(model[at]);
                }
                for (; at <= a.ranges[i].last; at++) {
                    assert_true(model[at]);
                }
            }
            for (; at <= IDS; at++) {
                assert_false(model[at]);
            }
        }
        assert_int_equal(a.floor, IDS);
        assert_int_equal(a.count, 0);
        acks_free(&a);
    }
}

/* There are more ranges than fit into a request, so successive requests carry all of them. */
static void test_acks_in_turn(void **state)
{
    (void)state;
    struct acks a = {.floor = 0};
    struct wire_request r;
    assert_true(acks_reserve(&a, 100));
    for (uint64_t id = 2; id <= 80; id += 2) {
        acks_add(&a, id);
    }
    uint64_t last = 0;
    for (int i = 0; i < 3; i++) {
        acks_fill(&a, &r);
        assert_int_equal(r.ack_floor, 0);
        for (uint32_t j = 0; j < r.acks_count; j++) {
            assert_int_equal(r.acks[j].first, last + 2);
            last = r.acks[j].last;
        }
    }
    assert_int_equal(last, 80);
    acks_fill(&a, &r);
    assert_int_equal(r.acks[0].first, 2);
    acks_free(&a);
}

static void test_heap(void **state)
{
    (void)state;
    enum { TIMERS = 100 };
    struct timer timers[TIMERS] = {{.at_ms = 0}};
    struct timers h = {.reserved = 0};
    chance_state = 3;
    for (int i = 0; i < TIMERS; i++) {
        assert_true(timers_reserve(&h));
    }
    for (int i = 0; i < 20000; i++) {
        struct timer *t = &timers[chance(TIMERS)];
        timers_set(&h, t, chance(4) == 0 ? TIMER_NEVER : chance(50));
        const struct timer *first = NULL;
        for (int j = 0; j < TIMERS; j++) {
            t = &timers[j];
            if (timer_set(t) && (first == NULL || t->at_ms < first->at_ms ||
                                 (t->at_ms == first->at_ms && t->order < first->order))) {
                first = t;
            }
        }
        assert_ptr_equal(timers_first(&h), first);
    }
    for (int i = 0; i < TIMERS; i++) {
        timers_forget(&h, &timers[i]);
    }
    assert_null(timers_first(&h));
    timers_free(&h);
}

/* Goes on to the next endpoint other than "d". */
static void next_except_d(struct endpoints *l, uint64_t now_ms)
{
    do {
        (void)endpoints_next(l, now_ms, true);
    } while (endpoints_address(l)[0] == 'd');
}

/* Each round tries all endpoints.  Pauses are short at first, and limited. */
static void test_search(void **state)
{
    (void)state;
    struct endpoints l;
    bool seen[3] = {false};
    assert_true(endpoints_init(&l, "a,b,c", /* only_given= */ false, 5));
    uint64_t now_ms = 1000;
    for (int i = 0; i < 30; i++) {
        seen[endpoints_address(&l)[0] - 'a'] = true;
        const uint64_t pause_ms = endpoints_next(&l, now_ms, true);
        assert_int_equal(pause_ms == 0, i % 3 != 2);
        assert_true(pause_ms <= (now_ms < 2500 ? 50 : 1000));
        now_ms += pause_ms + 100;
    }
    assert_true(seen[0] && seen[1] && seen[2]);

    /* A hint is followed unless the address has just failed.  A newer epoch clears that. */
    const struct bytes d = {.chars = "d:7400", .size = 6};
    assert_true(endpoints_hint(&l, now_ms, d));
    assert_string_equal(endpoints_address(&l), "d:7400");
    next_except_d(&l, now_ms);
    assert_false(endpoints_hint(&l, now_ms + 249, d));
    endpoints_note_epoch(&l, 65537);
    assert_true(endpoints_hint(&l, now_ms + 249, d));
    assert_false(endpoints_is_doubtful(&l));
    next_except_d(&l, now_ms);
    assert_true(endpoints_hint(&l, now_ms + 1000, d));
    assert_true(endpoints_is_doubtful(&l));
    assert_false(endpoints_hint(&l, now_ms + 5000, d)); /* It is the current endpoint. */
}

/* Hints to an address that keeps failing are ignored for longer, up to a second. */
static void test_ignored_hints(void **state)
{
    (void)state;
    static const uint64_t ignored_ms[] = {250, 500, 1000, 1000};
    const struct bytes d = {.chars = "d:7400", .size = 6};
    struct endpoints l;
    assert_true(endpoints_init(&l, "a", /* only_given= */ false, 5));
    assert_true(endpoints_hint(&l, 0, d));
    for (size_t i = 0; i < 4; i++) {
        (void)endpoints_next(&l, 0, /* failed= */ true);
        assert_string_equal(endpoints_address(&l), "a:7400");
        assert_false(endpoints_hint(&l, ignored_ms[i] - 1, d));
        assert_true(endpoints_hint(&l, ignored_ms[i], d));
        l.round_at = l.current; /* As if the round had reached it. */
    }
    endpoints_found(&l, 1);
    (void)endpoints_next(&l, 0, /* failed= */ true);
    assert_true(endpoints_hint(&l, 250, d));
}

/* -------------------------------------------------------------------- members */

struct list_case {
    const char *name;
    const char *given;
    bool only_given;
    struct {
        bool serving;
        uint64_t slot;
        const char *members; /* "ID ADDRESS,..."; "?": no address. */
    } lists[3];
    const char *known; /* The endpoints after that, in order. */
};

static const struct list_case list_cases[] = {
    {"all members are learned", "a", false, {{true, 5, "1 a,2 b:1,3 c"}}, "a:7400,b:1,c:7400"},
    {"only_given: none is learned", "a", true, {{true, 5, "1 a,2 b,3 c"}}, "a:7400"},
    {"removed members are forgotten, but not given endpoints",
     "a,b",
     false,
     {{true, 5, "1 a,2 b,3 c"}, {true, 9, "1 a,4 d"}},
     "a:7400,b:7400,d:7400"},
    {"an older list is ignored, unless it is the master's",
     "a",
     false,
     {{true, 9, "1 a,4 d"}, {false, 5, "1 a,2 b"}},
     "a:7400,d:7400"},
    {"the master's list counts after a recovery, with lower slots",
     "a",
     false,
     {{true, 9, "1 a,4 d"}, {true, 2, "1 a,2 b"}},
     "a:7400,b:7400"},
    {"a list of the same slot counts",
     "a",
     false,
     {{false, 9, "1 a,4 d"}, {false, 9, "1 a"}},
     "a:7400"},
    {"a member without an address keeps its last one",
     "a",
     false,
     {{true, 5, "1 a,2 b,3 c"}, {true, 6, "1 a,2 ?,3 ?"}, {true, 7, "1 a,2 b2,3 ?"}},
     "a:7400,c:7400,b2:7400"},
    {"loopback addresses of other hosts are ignored",
     "a",
     false,
     {{true, 5,
       "1 127.0.0.1,2 localhost:7,3 0.0.0.0:7400,4 [::1],5 [::]:7,6 1.2.3.4,7 unix:/x"}},
     "a:7400,1.2.3.4:7400"},
    {"loopback addresses are learned on the same host",
     "127.0.0.1",
     false,
     {{true, 5, "1 127.0.0.1,2 localhost:7,3 b"}},
     "127.0.0.1:7400,localhost:7,b:7400"},
    {"on a local socket no members are learned",
     "unix:/x",
     false,
     {{true, 5, "1 a,2 b"}},
     "unix:/x"},
};

/* Passes in a status with these members. */
static void receive_members(struct endpoints *l, bool serving, uint64_t slot, const char *text)
{
    struct wire_member members[8] = {{.id = 0}};
    struct wire_status status = {
        .replica = 1, .serving = serving, .slot_applied = slot, .members = members};
    for (const char *at = text; *at != 0; at += *at == ',' ? 1 : 0) {
        const size_t size = strcspn(at, ",");
        struct wire_member *m = &members[status.members_count++];
        m->id = (uint64_t)(at[0] - '0');
        if (at[2] != '?') {
            m->client = (struct bytes){.chars = at + 2, .size = size - 2};
        }
        at += size;
    }
    endpoints_members(l, &status);
}

static void test_members(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof list_cases / sizeof list_cases[0]; i++) {
        const struct list_case *c = &list_cases[i];
        struct endpoints l;
        assert_true(endpoints_init(&l, c->given, c->only_given, 5));
        l.current = l.round_at = 0;
        for (size_t j = 0; j < 3 && c->lists[j].members != NULL; j++) {
            receive_members(&l, c->lists[j].serving, c->lists[j].slot, c->lists[j].members);
        }
        char known[512] = "";
        for (uint32_t j = 0; j < l.count; j++) {
            snprintf(known + strlen(known), sizeof known - strlen(known), "%s%s",
                     j == 0 ? "" : ",", l.endpoints[j].address);
        }
        if (strcmp(known, c->known) != 0) {
            fail_msg("%s: %s", c->name, known);
        }
    }
}

/* After a failure the order is: members that worked, other endpoints that worked, and those
 * that failed. */
static void test_members_come_first(void **state)
{
    (void)state;
    static const char *const expected[] = {"b:7400", "c:7400", "gone:7400", "a:7400"};
    struct endpoints l;
    assert_true(endpoints_init(&l, "name,gone", /* only_given= */ false, 5));
    l.current = l.round_at = 0;
    receive_members(&l, /* serving= */ true, 5, "1 a,2 b,3 c");
    endpoints_found(&l, 65537);
    for (size_t i = 0; i < 4; i++) {
        /* Replica 1 fails under its name, so its address counts as failed too. */
        assert_int_equal(endpoints_next(&l, 1000, /* failed= */ i == 0), 0);
        assert_string_equal(endpoints_address(&l), expected[i]);
    }
    assert_int_not_equal(endpoints_next(&l, 1000, /* failed= */ false), 0);
}

/* ------------------------------------------------------------------ the model */

enum { CALLS_MAX = 400, REQUESTS_MAX = 1000, HELD_MAX = 64 };

/* A request that the cell has read and not yet answered. */
struct held {
    char id[WIRE_ID_MAX];
    struct wire_request request;
};

struct cell {
    struct world *w;
    struct lockd_session *session;
    enum operation executed[REQUESTS_MAX]; /* By request id. */
    uint64_t slots[REQUESTS_MAX];
    uint64_t cancelled[REQUESTS_MAX];
    uint64_t slot;
    struct held held[HELD_MAX];
    size_t held_count;
    struct outcome outcomes[CALLS_MAX];
    struct lockd_lock *locks[CALLS_MAX];
    size_t calls;
};

static void answer(struct cell *c, const struct wire_request *r)
{
    const uint64_t id = r->request;
    if (r->method == OP_CELL_STATUS) {
        reply_status(c->w, r, chance(10) != 0, NULL, 65537);
    } else if (chance(20) == 0) {
        static const enum wire_error refusals[] = {WIRE_NOT_MASTER, WIRE_UNAVAILABLE,
                                                   WIRE_OVERLOADED};
        reply_error(c->w, r, refusals[chance(3)]);
    } else if (id == 0) {
        reply_ok_at(c->w, r, ++c->slot);
    } else {
        assert_true(id < REQUESTS_MAX);
        assert_true(id > r->ack_floor);
        if (c->executed[id] == 0) {
            c->executed[id] = r->method;
            c->slots[id] = ++c->slot;
        }
        assert_int_equal(c->executed[id], r->method);
        if (r->method == OP_LOCK_CANCEL && c->executed[r->cancel] == 0) {
            c->executed[r->cancel] = OP_LOCK_ACQUIRE;
            c->slots[r->cancel] = c->slot;
            c->cancelled[r->cancel] = 1;
        }
        if (c->cancelled[id] != 0) {
            reply_error(c->w, r, WIRE_CANCELLED);
        } else {
            reply_ok_at(c->w, r, c->slots[id]);
        }
    }
}

/* Reads all requests.  Answers some of them, in any order, and the others later. */
static void serve(struct cell *c)
{
    struct wire_request r;
    while (c->held_count < HELD_MAX && next_request(c->w, &r)) {
        struct held *h = &c->held[c->held_count++];
        h->request = r;
        memcpy(h->id, r.id.chars, r.id.size);
        h->request.id.chars = h->id;
    }
    const uint64_t link = c->w->link;
    while (c->held_count > 0 && chance(4) != 0 && c->w->link == link) {
        const size_t i = chance(c->held_count);
        struct held h = c->held[i];
        c->held[i] = c->held[--c->held_count];
        c->held[i].request.id.chars = c->held[i].id;
        h.request.id.chars = h.id;
        /* The strings in the request were part of a line that has been overwritten. */
        h.request.name = (struct bytes){.chars = "/ls/local/l", .size = 11};
        answer(c, &h.request);
    }
}

static void begin_random_call(struct cell *c)
{
    struct world *w = c->w;
    if (c->calls == CALLS_MAX) {
        return;
    }
    struct outcome *o = &c->outcomes[c->calls];
    struct lockd_lock *lock = c->calls == 0 ? NULL : c->locks[chance(c->calls)];
    enum lockd_rc rc = LOCKD_OK;
    switch (chance(6)) {
    case 0:
    case 1:
        put(w, c->session, o);
        break;
    case 2:
        rc = engine_acquire(c->session, w->now_ms, "/ls/local/l", NULL, (int)chance(3) * 300,
                            done, o, &c->locks[c->calls]);
        break;
    case 3:
        rc = lock == NULL ? LOCKD_E_INVALID : engine_release(lock, w->now_ms, 1000, done, o);
        break;
    case 4:
        if (lock != NULL) {
            (void)engine_acquire_cancel(lock, w->now_ms);
        }
        return;
    default:
        for (size_t i = 0; i < c->calls; i++) {
            if (lock != NULL && c->locks[i] == lock && chance(4) == 0) {
                c->locks[i] = NULL;
                engine_lock_free(lock, w->now_ms);
            }
        }
        return;
    }
    c->calls += rc == LOCKD_OK ? 1 : 0;
}

/* Makes, refuses or breaks a connection. */
static void disturb(struct cell *c)
{
    struct world *w = c->w;
    flush(w);
    const uint64_t wanted = engine_request(w->engine)->link;
    if (wanted != w->link) {
        c->held_count = 0;
        if (wanted != 0 && chance(4) == 0) {
            refuse_link(w);
        } else if (wanted != 0) {
            connect_link(w);
        }
    } else if (w->link != 0 && chance(30) == 0) {
        c->held_count = 0;
        lose_link(w);
    }
}

static void check_ends(const struct cell *c)
{
    for (size_t i = 0; i < c->calls; i++) {
        assert_in_range(c->outcomes[i].times, 0, 1);
        if (c->outcomes[i].times == 1 && c->outcomes[i].rc == LOCKD_OK) {
            assert_true(c->outcomes[i].slot > 0);
        }
    }
}

static void run_model(uint64_t seed)
{
    struct cell *c = calloc(1, sizeof *c);
    assert_non_null(c);
    chance_state = seed;
    c->w = world_new("10.0.0.1,10.0.0.2");
    c->session = open_session(c->w);
    c->w->states_count = 0;
    for (int step = 0; step < 600; step++) {
        begin_random_call(c);
        disturb(c);
        serve(c);
        advance(c->w, chance(60));
        c->w->states_count = 0;
        check_ends(c);
    }
    if (chance(2) == 0) { /* Let the calls end before the engine is closed. */
        for (int step = 0; step < 2000; step++) {
            disturb(c);
            serve(c);
            advance(c->w, 20);
            c->w->states_count = 0;
        }
    }
    engine_close(c->w->engine, c->w->now_ms);
    flush(c->w);
    for (size_t i = 0; i < c->calls; i++) {
        assert_int_equal(c->outcomes[i].times, 1);
    }
    world_free(c->w);
    free(c);
}

static void test_model(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 60; seed++) {
        run_model(seed);
    }
}

/* The same seed and inputs give the same output. */
static void test_deterministic(void **state)
{
    (void)state;
    uint64_t sums[2] = {0, 0};
    for (int i = 0; i < 2; i++) {
        struct world *w = world_new("10.0.0.1,10.0.0.2,10.0.0.3");
        open_session(w);
        lose_link(w);
        for (int step = 0; step < 200; step++) {
            if (engine_request(w->engine)->link != w->link) {
                refuse_link(w);
            }
            sums[i] = sums[i] * 31 + engine_request(w->engine)->wake_at_ms;
            advance(w, 13);
        }
        world_free(w);
    }
    assert_int_equal(sums[0], sums[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_acks),
        cmocka_unit_test(test_acks_in_turn),
        cmocka_unit_test(test_heap),
        cmocka_unit_test(test_search),
        cmocka_unit_test(test_ignored_hints),
        cmocka_unit_test(test_members),
        cmocka_unit_test(test_members_come_first),
        cmocka_unit_test(test_model),
        cmocka_unit_test(test_deterministic),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
