/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules for forwarding.  Each story is one connection at replica 1, with a master lease of
 * 500 ms, so a connection is held for 2 s and lingers for 1.5 s.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "lockd/core/replica/forward.h"

#define NEVER UINT64_MAX

enum { SELF = 1, LEASE_MS = 500, STEPS_MAX = 10 };

enum input { END, BEGIN, BEGIN_LINK, LOOK, ACCEPTED, LOST, REFUSED, VIEW_ONLY };
enum condition { USUAL, ELECTED /* but not serving yet */, STOPPING, OLD_LEVEL, FORMING };

struct step {
    uint64_t now_ms;
    paxos_id master;
    enum input input;
    enum forward_action action;
    uint64_t wake_ms;
    enum condition condition;
};

/* clang-format off */
#define STEP(now, master_id, what, result, ...) \
    {.now_ms = now, .master = master_id, .input = what, .action = FORWARD_##result, \
     .wake_ms = __VA_ARGS__}
#define RELAYS_TO_2 STEP(0, 2, BEGIN, DIAL, 2000), STEP(1, 2, ACCEPTED, NOTHING, NEVER)

static const struct story {
    const char *name;
    struct step steps[STEPS_MAX];
} stories[] = {
    {"another master dismisses a connection, which lingers", {
        RELAYS_TO_2,
        STEP(100, 3, LOOK, DISMISS, 1600),
        STEP(1599, 2, LOOK, NOTHING, 1600),
        STEP(1600, 2, LOOK, CLOSE, 1600)}},
    {"a follower that becomes the master dismisses too", {
        RELAYS_TO_2,
        STEP(100, SELF, LOOK, NOTHING, 2100, ELECTED),
        STEP(110, SELF, LOOK, DISMISS, 1610)}},
    {"a link outlives missed heartbeats, but not a long election", {
        RELAYS_TO_2,
        STEP(100, 0, LOOK, NOTHING, 2100),
        STEP(900, 2, LOOK, NOTHING, NEVER),
        STEP(1000, 0, LOOK, NOTHING, 3000),
        STEP(3000, 0, LOOK, DISMISS, 4500)}},
    {"a follower that stops dismisses", {
        RELAYS_TO_2,
        STEP(100, 2, LOOK, DISMISS, 1600, STOPPING)}},
    {"a connection is held during an election", {
        STEP(0, 0, BEGIN, NOTHING, 2000),
        STEP(300, 3, LOOK, DIAL, 2000),
        STEP(310, 0, LOOK, HOLD, 2000),
        STEP(400, SELF, LOOK, SERVE, NEVER)}},
    {"the hold counts from the loss of the master", {
        STEP(0, 0, VIEW_ONLY, NOTHING, NEVER),
        STEP(1500, 0, BEGIN, NOTHING, 2000),
        STEP(2000, 0, LOOK, FAIL, NEVER),
        STEP(2500, 2, LOOK, DISMISS, 4000)}},
    {"dials back off, and another master is dialed at once", {
        STEP(0, 2, BEGIN, DIAL, 2000),
        STEP(1, 2, LOST, NOTHING, 11),
        STEP(11, 2, LOOK, DIAL, 2000),
        STEP(12, 2, LOST, NOTHING, 32),
        STEP(13, 3, LOOK, DIAL, 2000),
        STEP(14, 3, LOST, NOTHING, 24),
        STEP(2000, 3, LOOK, FAIL, NEVER)}},
    {"a refused link isn't dialed again", {
        STEP(0, 2, BEGIN, DIAL, 2000),
        STEP(1, 2, REFUSED, FAIL, NEVER),
        STEP(9000, 2, LOOK, NOTHING, NEVER)}},
    {"an old member prevents forwarding", {STEP(0, 2, BEGIN, FAIL, NEVER, OLD_LEVEL)}},
    {"... but not the master's own service", {STEP(0, SELF, BEGIN, SERVE, NEVER, OLD_LEVEL)}},
    {"a new cell's level isn't known yet", {STEP(0, 2, BEGIN, DIAL, 2000, FORMING)}},
    {"a master that stops takes no connection", {STEP(0, SELF, BEGIN, FAIL, NEVER, STOPPING)}},
    {"a deposed master dismisses its own clients", {
        STEP(0, SELF, BEGIN, SERVE, NEVER),
        STEP(100, 0, LOOK, DISMISS, 1600)}},
    {"a link is never forwarded", {
        STEP(0, 2, BEGIN_LINK, NOTHING, 2000),
        STEP(2000, 2, LOOK, CLOSE, NEVER)}},
    {"a link waits for its master, and stays until that replica stops", {
        STEP(0, SELF, BEGIN_LINK, NOTHING, 2000, ELECTED),
        STEP(10, SELF, LOOK, SERVE, NEVER),
        STEP(100, 2, LOOK, NOTHING, NEVER),
        STEP(200, 2, LOOK, DISMISS, 1700, STOPPING)}},
};
/* clang-format on */

static bool update(struct forward_view *view, const struct step *s, uint32_t lease_ms)
{
    const bool formed = s->condition != FORMING;
    const struct paxos_members members = {
        .number = 1, .level = formed ? PAXOS_LEVEL_FORWARDING - (s->condition == OLD_LEVEL) : 0};
    const struct paxos_status status = {.cell = formed,
                                        .master = s->master,
                                        .serving = s->master == SELF && s->condition != ELECTED,
                                        .members = &members};
    return forward_view_update(view, &status, SELF, lease_ms, s->condition == STOPPING, s->now_ms);
}

static void tell(const struct story *story)
{
    struct forward_view view = {.self = 0};
    struct forward f = {.state = FORWARD_OFF};
    for (const struct step *s = story->steps; s->input != END; s++) {
        (void)update(&view, s, LEASE_MS);
        if (s->input == BEGIN || s->input == BEGIN_LINK) {
            forward_begin(&f, &view, s->input == BEGIN_LINK, s->now_ms);
        } else if (s->input == ACCEPTED) {
            forward_link_accepted(&f);
        } else if (s->input == LOST) {
            forward_link_lost(&f, s->now_ms);
        } else if (s->input == REFUSED) {
            forward_link_refused(&f);
        }
        const enum forward_action action = forward_step(&f, &view, s->now_ms);
        const uint64_t wake_ms = forward_wake_ms(&f, &view);
        if (action != s->action || wake_ms != s->wake_ms) {
            fail_msg("%s: at %d ms, action %d and wake time %d", story->name, (int)s->now_ms,
                     (int)action, (int)wake_ms);
        }
    }
}

static void connections_follow_their_stories(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof stories / sizeof *stories; i++) {
        tell(&stories[i]);
    }
}

static void the_hold_scales_with_the_lease_within_limits(void **state)
{
    static const uint32_t rows[][2] = {{100, 2000}, {1000, 4000}, {60000, 8000}};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct forward_view view = {.self = 0};
        struct forward f;
        (void)update(&view, &(struct step){.master = 0}, rows[i][0]);
        forward_begin(&f, &view, /* is_link= */ false, /* now_ms= */ 0);
        assert_int_equal(forward_wake_ms(&f, &view), rows[i][1]);
        forward_hold_briefly(&f, /* now_ms= */ 0);
        assert_int_equal(forward_wake_ms(&f, &view), 2000);
    }
}

static void only_a_change_of_the_view_is_reported(void **state)
{
    static const struct step changes[] = {{.master = 2},
                                          {.master = 2, .condition = OLD_LEVEL},
                                          {.master = 2},
                                          {.master = 0},
                                          {.master = SELF},
                                          {.master = SELF, .condition = STOPPING}};
    struct forward_view view = {.self = 0};
    (void)state;
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        assert_true(update(&view, &changes[i], LEASE_MS));
        assert_false(update(&view, &changes[i], LEASE_MS));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(connections_follow_their_stories),
        cmocka_unit_test(the_hold_scales_with_the_lease_within_limits),
        cmocka_unit_test(only_a_change_of_the_view_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
