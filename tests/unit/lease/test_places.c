/* SPDX-License-Identifier: Apache-2.0
 *
 * Locks with places: one story for each rule. model/next_lock.c makes random ones.
 */
#include "tests/unit/lease/reload.h"

enum { SESSIONS = 9, PLACES = 2 };

/* A file "p" and sessions 1 to 9. */
static struct lease_state *fixture(struct heap *heap)
{
    *heap = heap_new();
    struct lease_state *l = state_new(heap, LEASE_LIMITS_DEFAULT);
    must(l, put("p", ""));
    for (uint64_t session = 1; session <= SESSIONS; session++) {
        must(l, open_session(session));
    }
    return l;
}

static void end(struct heap *heap, struct lease_state *l)
{
    lease_check(l);
    lease_free(l);
    assert_int_equal(heap->used, 0);
}

static struct lease_command take(uint64_t session, uint64_t request, uint32_t places)
{
    struct lease_command command = acquire(session, request, "p", LEASE_SHARED);
    command.places = places;
    return command;
}

static struct lease_command take_with_delay(uint64_t session, uint64_t request)
{
    struct lease_command command = take(session, request, PLACES);
    command.delay_ms = 1000;
    return command;
}

/* The last command has granted a place to this session only. Returns its token. */
static uint64_t granted(const struct lease_state *l, uint64_t session)
{
    uint32_t count = 0;
    const struct lease_settled *settled = lease_settled(l, &count);
    assert_int_equal(count, 1);
    assert_int_equal(settled->session, session);
    assert_int_equal(settled->result.rc, LEASE_OK);
    return settled->result.token;
}

static void assert_claims(const struct lease_state *l, uint64_t held, uint64_t delayed,
                          uint64_t waiting)
{
    const struct lease_counts counts = lease_counts(l);
    assert_int_equal(counts.held, held);
    assert_int_equal(counts.delayed, delayed);
    assert_int_equal(counts.waiting, waiting);
    lease_check(l);
}

static void test_queue(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    const uint64_t first = must(l, take(1, 1, PLACES)).token;
    const uint64_t second = must(l, take(2, 1, PLACES)).token;
    assert_true(second > first);
    assert_int_equal(apply(l, take(3, 1, PLACES)).rc, LEASE_WAITING);
    assert_int_equal(apply(l, take(4, 1, PLACES)).rc, LEASE_WAITING);
    assert_claims(l, 2, 0, 2);

    must(l, release(2, 2, "p", second));
    const uint64_t third = granted(l, 3);
    assert_true(third > second);
    /* Not to a new one, while another waits. */
    struct lease_command try = take(5, 1, PLACES);
    try.wait = false;
    assert_int_equal(apply(l, try).rc, LEASE_LOCKED);
    must(l, release(1, 2, "p", first));
    assert_true(granted(l, 4) > third);
    assert_claims(l, 2, 0, 0);
    end(&heap, l);
}

/* A cancel that came too late, or a wait limit, frees no place. */
static void test_end_of_wait(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    must(l, take(1, 1, PLACES));
    const uint64_t token = must(l, take(2, 1, PLACES)).token;
    for (uint64_t session = 3; session <= 5; session++) {
        assert_int_equal(apply(l, take(session, 1, PLACES)).rc, LEASE_WAITING);
    }
    assert_int_equal(apply(l, cancel(3, 2, 1)).rc, LEASE_CANCELLED);
    must(l, time_out(4, 1, 0));
    uint32_t count = 0;
    const struct lease_settled *settled = lease_settled(l, &count);
    assert_int_equal(count, 1);
    assert_int_equal(settled->result.rc, LEASE_LOCKED);
    assert_claims(l, 2, 0, 1);
    must(l, release(2, 2, "p", token));
    granted(l, 5);
    end(&heap, l);
}

static void test_other_places(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    const uint64_t token = must(l, take(1, 1, PLACES)).token;
    assert_int_equal(apply(l, take(2, 1, PLACES + 1)).rc, LEASE_OTHER_PLACES);
    assert_int_equal(apply(l, take(2, 2, 0)).rc, LEASE_OTHER_PLACES);
    assert_int_equal(apply(l, acquire(2, 3, "p", LEASE_EXCLUSIVE)).rc, LEASE_OTHER_PLACES);
    assert_int_equal(apply(l, take(2, 4, LEASE_PLACES_MAX + 1)).rc, LEASE_TOO_LARGE);
    assert_int_equal(lease_places(l, text("p")), PLACES);
    must(l, release(1, 2, "p", token));
    assert_int_equal(lease_places(l, text("p")), 0);

    /* Without a claim, the next one chooses. */
    const uint64_t higher = must(l, take(2, 5, LEASE_PLACES_MAX)).token;
    assert_true(higher > token);
    must(l, release(2, 6, "p", higher));
    const uint64_t ordinary = must(l, acquire(2, 7, "p", LEASE_EXCLUSIVE)).token;
    assert_true(ordinary > higher);
    assert_int_equal(apply(l, take(3, 1, 1)).rc, LEASE_OTHER_PLACES);
    end(&heap, l);
}

static void test_several_places_of_a_session(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    const uint64_t first = must(l, take(1, 1, PLACES)).token;
    assert_int_equal(apply(l, take(1, 2, PLACES)).rc, LEASE_OWNED);
    const uint64_t second = must(l, with_handle(2, take(1, 3, PLACES))).token;
    assert_int_equal(apply(l, with_handle(3, take(1, 4, PLACES))).rc, LEASE_WAITING);
    assert_int_equal(apply(l, take(2, 1, PLACES)).rc, LEASE_WAITING);
    /* Each token is that of one handle. */
    assert_int_equal(apply(l, release(1, 5, "p", second)).rc, LEASE_NOT_HELD);
    must(l, with_handle(2, release(1, 6, "p", second)));
    granted(l, 1);
    assert_int_equal(lease_check_token(l, text("p"), LEASE_SHARED, first), LEASE_OK);
    /* Both places and the one that it would get next go to others. */
    must(l, close_session(1, 7));
    granted(l, 2);
    assert_claims(l, 1, 0, 0);
    end(&heap, l);
}

static void test_lock_delay(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    const uint64_t failed = must(l, take_with_delay(1, 1)).token;
    const uint64_t token = must(l, take_with_delay(2, 1)).token;
    assert_int_equal(apply(l, take_with_delay(3, 1)).rc, LEASE_WAITING);
    assert_int_equal(apply(l, take_with_delay(4, 1)).rc, LEASE_WAITING);
    must(l, expire_session(1, 0));
    uint32_t count = 0;
    const struct lease_delay delay = *lease_delays_begun(l, &count);
    assert_int_equal(count, 1);
    assert_claims(l, 1, 1, 2);
    assert_int_equal(lease_check_token(l, text("p"), LEASE_SHARED, failed), LEASE_NOT_HELD);

    /* The metadata show a token that is valid. */
    struct lease_stat stat;
    struct bytes content;
    lease_get(l, text("p"), &stat, &content);
    assert_int_equal(stat.lock_token, token);

    /* The other place goes on. */
    must(l, release(2, 2, "p", token));
    granted(l, 3);
    assert_claims(l, 1, 1, 1);
    must(l, expire_session(3, 0));
    assert_claims(l, 0, 2, 1);
    must(l, time_out(4, 1, 0));
    assert_int_equal(lease_settled(l, &count)->result.rc, LEASE_LOCK_DELAY);
    assert_int_equal(apply(l, take(5, 1, PLACES)).rc, LEASE_WAITING);
    reload(&heap, &l);
    must(l, delay_over(delay.instance, delay.number, 0));
    granted(l, 5);
    assert_claims(l, 1, 1, 0);
    end(&heap, l);
}

static struct lease_command guarded(struct lease_command command, uint64_t token)
{
    command.guard = (struct lease_guard){
        .path = text("p"), .token = token, .mode = token == 0 ? 0 : LEASE_SHARED};
    return command;
}

/* A write may depend on the place of one holder. */
static void test_guards(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    const uint64_t first = must(l, take(1, 1, PLACES)).token;
    const uint64_t second = must(l, take(2, 1, PLACES)).token;
    apply(l, take(3, 1, PLACES));
    const uint64_t awaited = lease_position(l).revision; /* The token that it will get. */
    assert_int_equal(apply(l, guarded(put("f", "0"), awaited)).rc, LEASE_NOT_HELD);
    must(l, guarded(put("f", "a"), first));
    must(l, guarded(put("f", "b"), second));
    must(l, by(2, 2, guarded(put("f", "c"), 0)));
    assert_int_equal(apply(l, by(3, 2, guarded(put("f", "d"), 0))).rc, LEASE_NOT_HELD);
    must(l, release(1, 2, "p", first));
    assert_int_equal(apply(l, guarded(put("f", "e"), first)).rc, LEASE_NOT_HELD);
    must(l, guarded(put("f", "f"), second));
    must(l, by(3, 3, guarded(put("f", "g"), 0)));
    must(l, guarded(put("f", "h"), awaited));

    /* Any handle of the session counts, but only if it holds a place. */
    apply(l, with_handle(0, take(3, 4, PLACES)));
    must(l, by(3, 5, guarded(put("f", "i"), 0)));
    must(l, release(3, 6, "p", awaited));
    must(l, by(3, 7, guarded(put("f", "j"), 0)));
    end(&heap, l);
}

/* The same commands give the same state after a load, with claims in all states. The token of
 * the lock is part of what a write returns, and so of the digest. */
static void test_load(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    for (uint64_t session = 1; session <= 5; session++) {
        struct lease_command command = take_with_delay(session, 1);
        command.places = 3;
        apply(l, command);
    }
    must(l, expire_session(1, 0));
    assert_claims(l, 2, 1, 2);
    struct lease_state *copy = loaded(&heap, l);
    const struct lease_command commands[] = {
        by(9, 1, put("p", "a")), expire_session(2, 0),    by(9, 2, put("p", "b")),
        expire_session(3, 0),    by(9, 3, put("p", "c")), delay_over(2, 1, 0),
        by(9, 4, put("p", "d")), delay_over(2, 3, 0),     by(9, 5, put("p", "e")),
        close_session(4, 2),     by(9, 6, put("p", "f")),
    };
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        const struct lease_result result = must(l, commands[i]);
        const struct lease_result other = must(copy, commands[i]);
        assert_same_result(&result, &other);
        assert_true(lease_digest(l) == lease_digest(copy));
        lease_check(l);
        lease_check(copy);
    }
    assert_claims(l, 1, 1, 0);
    lease_free(copy);
    end(&heap, l);
}

/* After a restore, claims wait until all locks open. Then the places go to the first ones. */
static void test_new_cell(void **state)
{
    (void)state;
    struct heap heap;
    struct lease_state *l = fixture(&heap);
    const uint64_t old = must(l, take_with_delay(1, 1)).token;
    must(l, take_with_delay(2, 1));
    must(l, expire_session(2, 0));
    lease_convert_to_new_cell(l, 1000, 0, 5000);
    assert_claims(l, 0, 0, 0);
    for (uint64_t session = 1; session <= 4; session++) {
        must(l, open_session(session));
        assert_int_equal(apply(l, take(session, 1, PLACES)).rc, LEASE_WAITING);
    }
    assert_int_equal(apply(l, take(4, 2, PLACES + 1)).rc, LEASE_OWNED);
    assert_int_equal(apply(l, with_handle(2, take(4, 3, PLACES + 1))).rc, LEASE_OTHER_PLACES);
    reload(&heap, &l);
    must(l, delay_over(0, 0, lease_position(l).epoch));
    uint32_t count = 0;
    const struct lease_settled *settled = lease_settled(l, &count);
    assert_int_equal(count, PLACES);
    assert_int_equal(settled[0].session, 1);
    assert_int_equal(settled[1].session, 2);
    assert_true(settled[0].result.token > old && settled[0].result.token > 1000);
    assert_true(settled[1].result.token > settled[0].result.token);
    assert_claims(l, PLACES, 0, 2);
    end(&heap, l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_queue),        cmocka_unit_test(test_end_of_wait),
        cmocka_unit_test(test_other_places), cmocka_unit_test(test_several_places_of_a_session),
        cmocka_unit_test(test_lock_delay),   cmocka_unit_test(test_guards),
        cmocka_unit_test(test_load),         cmocka_unit_test(test_new_cell),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
