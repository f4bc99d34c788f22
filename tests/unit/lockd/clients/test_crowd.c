/* SPDX-License-Identifier: Apache-2.0
 *
 * Which clients count as active, and which of them as ready to send.
 */
#include "lockd/clients/crowd.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { CLIENTS = 5, FIRST = 0, SECOND = CROWD_INTERVAL_MS, THIRD = 2 * CROWD_INTERVAL_MS };

struct world {
    struct crowd crowd;
    struct crowd_member members[CLIENTS];
};

static void send_from(struct world *w, unsigned count, uint64_t now_ms)
{
    for (unsigned i = 0; i < count; i++) {
        crowd_on_input(&w->crowd, &w->members[i], now_ms);
    }
}

static void reply_to(struct world *w, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        crowd_on_output(&w->crowd, &w->members[i]);
    }
}

static void a_client_is_active_once_and_for_one_interval(void **state)
{
    (void)state;
    struct world w = {0};
    send_from(&w, 3, FIRST);
    send_from(&w, 4, SECOND - 1);
    assert_int_equal(crowd_count(&w.crowd, SECOND - 1).active, 0);
    assert_int_equal(crowd_count(&w.crowd, SECOND).active, 4);
    send_from(&w, 2, SECOND);
    assert_int_equal(crowd_count(&w.crowd, THIRD + CROWD_INTERVAL_MS).active, 0);
}

static void a_client_is_not_ready_while_it_waits(void **state)
{
    (void)state;
    struct world w = {0};
    send_from(&w, 4, FIRST);
    reply_to(&w, 4);
    send_from(&w, 3, SECOND);
    send_from(&w, 3, SECOND);
    assert_int_equal(crowd_count(&w.crowd, SECOND).ready, 1);
    reply_to(&w, 2);
    reply_to(&w, 2);
    assert_int_equal(crowd_count(&w.crowd, SECOND).ready, 3);
    send_from(&w, CLIENTS, SECOND);
    assert_int_equal(crowd_count(&w.crowd, SECOND).ready, 0);
    assert_int_equal(crowd_count(&w.crowd, SECOND).active, 4);
}

static void a_wait_counts_only_in_its_own_interval(void **state)
{
    (void)state;
    struct world w = {0};
    send_from(&w, CLIENTS, FIRST);
    assert_int_equal(crowd_count(&w.crowd, SECOND).ready, CLIENTS);
    send_from(&w, 1, SECOND);
    assert_int_equal(crowd_count(&w.crowd, SECOND).ready, CLIENTS - 1);
    reply_to(&w, CLIENTS);
    assert_int_equal(crowd_count(&w.crowd, SECOND).ready, CLIENTS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_client_is_active_once_and_for_one_interval),
        cmocka_unit_test(a_client_is_not_ready_while_it_waits),
        cmocka_unit_test(a_wait_counts_only_in_its_own_interval),
    };
    return cmocka_run_group_tests_name("crowd", tests, NULL, NULL);
}
