/* SPDX-License-Identifier: Apache-2.0
 *
 * The timeline of a lock pairs the right waits, grants and releases.
 */
#include "lockd/http/views/timeline.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

/* An event is its time, which is also its revision, then a kind and a session.  The kinds are w
 * (begins to wait), W (still waits), g (granted), s (granted, shared), r (released), x (lost) and d
 * (lost, with a lock-delay).  A turn is its session, its three times, and its state. */
static const struct {
    const char *name, *events, *turns;
} stories[] = {
    {"a queue", "1ga 2wb 3wc 4ra 4gb 5rb 5gc", "c:3-5-0:holds b:2-4-5:released a:1-1-4:released"},
    {"a waiter that retries", "1ga 2wb 3wb 4ra 4gb",
     "b:3-4-0:holds b:2-0-0:gave-up a:1-1-4:released"},
    {"a waiter gives up, and finds the lock free later", "1ga 2wb 3ra 4gb",
     "b:4-4-0:holds b:2-0-0:gave-up a:1-1-3:released"},
    {"two threads of one session", "1ga 2wb 3wb 4ra 4gb 5rb 5gb",
     "b:3-5-0:holds b:2-4-5:released a:1-1-4:released"},
    {"one of them still waits", "1ga 2wb 3Wb 4ra 4gb",
     "b:3-0-0:waits b:2-4-0:holds a:1-1-4:released"},
    {"a lock-delay", "1ga 2wb 3da 9gb", "b:2-9-0:holds a:1-1-3:lost"},
    {"shared holders", "1ga 2wb 3wc 4xa 4gb 4gc 5rc",
     "c:3-4-5:released b:2-4-0:holds a:1-1-4:lost"},
    {"a waiter gives up, and then shares the lock", "1sa 2wb 5sb 6wc 7sd",
     "d:7-7-0:holds c:6-0-0:gave-up b:5-5-0:holds b:2-0-0:gave-up a:1-1-0:holds"},
    {"the start is missing", "4ra 4gb", "b:0-4-0:holds a:0-0-4:released"},
};

static bool still_waits(void *context, uint64_t session, uint64_t since_ms)
{
    char event[32];
    snprintf(event, sizeof event, "%dW%c", (int)since_ms, (char)session);
    return strstr(context, event) != NULL;
}

static void add_events(struct timeline *t, const char *events)
{
    for (size_t end = strlen(events) + 1; end >= 4; end -= 4) {
        const char *e = events + end - 4;
        const struct lease_event event = {
            .revision = (uint64_t)(e[0] - '0'),
            .wall_ms = (uint64_t)(e[0] - '0'),
            .mode = e[1] == 's' ? LEASE_SHARED : LEASE_EXCLUSIVE,
            .change = strchr("gs", e[1]) != NULL   ? LEASE_GRANTED
                      : strchr("wW", e[1]) != NULL ? LEASE_CONTENDED
                                                   : LEASE_RELEASED,
            .failed = strchr("xd", e[1]) != NULL,
            .delay_ms = e[1] == 'd',
            .session = (uint64_t)e[2]};
        assert_true(timeline_add(t, &event));
    }
}

static void assert_turns(const struct timeline *t, const char *name, const char *expected)
{
    static const char *const states[] = {"waits", "gave-up", "holds", "released", "lost"};
    char line[256] = "";
    size_t size = 0;
    for (const struct timeline_turn *turn = t->turns; turn < t->turns + t->turns_count; turn++) {
        size += (size_t)snprintf(line + size, sizeof line - size, " %c:%d-%d-%d:%s",
                                 (char)turn->session, (int)turn->asked_ms, (int)turn->granted_ms,
                                 (int)turn->ended_ms, states[turn->state]);
    }
    if (strcmp(line + 1, expected) != 0) {
        fail_msg("%s:%s", name, line);
    }
}

static void events_become_turns(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof stories / sizeof stories[0]; i++) {
        static struct timeline t;
        memset(&t, 0, sizeof t);
        add_events(&t, stories[i].events);
        timeline_finish(&t, /* claims= */ NULL, 0, still_waits, (void *)stories[i].events);
        assert_turns(&t, stories[i].name, stories[i].turns);
    }
}

static void claims_older_than_the_history_are_added_once(void **state)
{
    (void)state;
    static struct timeline t;
    const struct lease_claim claims[] = {{.held = true, .session = 'a', .since_wall_ms = 1},
                                         {.session = 'b', .since_wall_ms = 2},
                                         {.session = 'c', .since_wall_ms = 3}};
    add_events(&t, "3Wc");
    timeline_finish(&t, claims, 3, still_waits, "3Wc");
    assert_turns(&t, "claims", "c:3-0-0:waits b:2-0-0:waits a:0-1-0:holds");
}

static void clients_that_retry_leave_the_holder_in_the_timeline(void **state)
{
    (void)state;
    static struct timeline t;
    const struct lease_claim holder = {.held = true, .session = 'a', .since_wall_ms = 1};
    while (timeline_add(&t, &(struct lease_event){.change = LEASE_CONTENDED, .wall_ms = 5})) {
    }
    timeline_finish(&t, &holder, 1, still_waits, "");
    assert_true(timeline_shorten(&t));
    assert_int_equal(t.turns_count, TIMELINE_GAVE_UP + 1);
    assert_int_equal(t.turns[TIMELINE_GAVE_UP].state, TURN_HOLDS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(events_become_turns),
        cmocka_unit_test(claims_older_than_the_history_are_added_once),
        cmocka_unit_test(clients_that_retry_leave_the_holder_in_the_timeline),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
