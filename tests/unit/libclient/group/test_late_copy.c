/* SPDX-License-Identifier: Apache-2.0
 *
 * test_late_copy.c -- pipelined writes that a lost connection may still deliver, after the cell has
 * answered an earlier write with `moved`.
 */
#include "tests/unit/libclient/group/fixture.h"

#define NAME "/ls/local/w/f"
#define UNRELATED "/ls/local/w2/f"

/* Three writes that WEST hasn't answered. */
struct pipeline {
    struct lockd_session *session;
    const struct wire_request *sent[3];
    struct outcome outcomes[3];
};

static void fill(struct cells *g, struct pipeline *p)
{
    strcat(g->map, "pin west w2\n");
    *p = (struct pipeline){.session = session_in(g, /* cache= */ false)};
    write_to(g, p->session, NAME, NULL);
    for (size_t i = 0; i < 3; i++) {
        write_to(g, p->session, NAME, &p->outcomes[i]);
    }
    answer_ok(g, WEST, got(g, WEST, OP_NODE_PUT));
    for (size_t i = 0; i < 3; i++) {
        p->sent[i] = got(g, WEST, OP_NODE_PUT);
    }
}

static bool acknowledges(const struct wire_request *r, const struct wire_request *earlier)
{
    bool found = earlier->request <= r->ack_floor;
    for (size_t i = 0; i < r->acks_count; i++) {
        found |= r->acks[i].first <= earlier->request && earlier->request <= r->acks[i].last;
    }
    return found;
}

static const struct wire_request *next_command(struct cells *g, const struct pipeline *p)
{
    write_to(g, p->session, UNRELATED, NULL);
    const struct wire_request *r = awaited(g, WEST, OP_NODE_PUT);
    answer_ok(g, WEST, r);
    return r;
}

static void answer_cancelled(struct cells *g, const struct wire_request *to)
{
    answer(g, WEST, to, (struct wire_reply){.error = WIRE_CANCELLED});
}

/* Takes the cancellations of the second and the third write, and answers one of them. */
static const struct wire_request *last_cancellation(struct cells *g, const struct pipeline *p)
{
    const struct wire_request *a = got(g, WEST, OP_LOCK_CANCEL), *b = got(g, WEST, OP_LOCK_CANCEL);
    assert_true(a->cancel == p->sent[1]->request || b->cancel == p->sent[1]->request);
    assert_true(a->cancel == p->sent[2]->request || b->cancel == p->sent[2]->request);
    assert_false(acknowledges(a, p->sent[0]) || acknowledges(b, p->sent[0]));
    answer_cancelled(g, a);
    const struct wire_request *next = next_command(g, p);
    assert_false(acknowledges(next, p->sent[0]));
    assert_true(acknowledges(next, a)); /* Or the cell could run out of room for outcomes. */
    return b;
}

static void lose_then_redirect(struct cells *g, struct pipeline *p)
{
    fill(g, p);
    cut(g, WEST, /* down= */ false);
    answer_moved(g, WEST, awaited(g, WEST, OP_NODE_PUT), NORTH);
}

static void test_moved_is_acknowledged_after_the_cancellations(void **state)
{
    struct cells *g = *state;
    struct pipeline p;
    lose_then_redirect(g, &p);
    answer_cancelled(g, last_cancellation(g, &p));
    assert_true(acknowledges(next_command(g, &p), p.sent[0]));

    answer_ok(g, NORTH, got(g, NORTH, OP_NODE_PUT));
    for (size_t i = 1; i < 3; i++) {
        const struct wire_request *again = got(g, WEST, OP_NODE_PUT);
        assert_int_equal(again->request, p.sent[i]->request);
        answer_cancelled(g, again);
        answer_ok(g, NORTH, got(g, NORTH, OP_NODE_PUT));
        assert_outcome(&p.outcomes[i], LOCKD_OK);
    }
}

static void test_connection_is_lost_after_moved(void **state)
{
    struct cells *g = *state;
    struct pipeline p;
    fill(g, &p);
    answer_moved(g, WEST, p.sent[0], NORTH);
    cut(g, WEST, /* down= */ false);
    pass(g, 100);
    answer_cancelled(g, last_cancellation(g, &p));
    assert_true(acknowledges(next_command(g, &p), p.sent[0]));
}

static void test_forwarder_loses_its_connection_after_moved(void **state)
{
    struct cells *g = *state;
    struct pipeline p;
    fill(g, &p);
    answer_moved(g, WEST, p.sent[0], NORTH);
    answer(g, WEST, p.sent[1], (struct wire_reply){.error = WIRE_UNKNOWN_OUTCOME});
    const struct wire_request *cancel = got(g, WEST, OP_LOCK_CANCEL);
    answer(g, WEST, cancel, (struct wire_reply){.error = WIRE_UNKNOWN_OUTCOME});
    const struct wire_request *again = awaited(g, WEST, OP_LOCK_CANCEL);
    assert_int_equal(again->cancel, p.sent[1]->request);
    assert_false(acknowledges(again, p.sent[0]));
}

static void test_intact_connection_needs_no_cancellation(void **state)
{
    struct cells *g = *state;
    struct pipeline p;
    fill(g, &p);
    answer_moved(g, WEST, p.sent[0], NORTH);
    assert_true(acknowledges(next_command(g, &p), p.sent[0]));
}

static void test_full_cell_gets_all_acknowledgements_in_the_end(void **state)
{
    struct cells *g = *state;
    struct pipeline p;
    lose_then_redirect(g, &p);
    const struct wire_request *cancel = last_cancellation(g, &p);
    for (int i = 0; i < 20 && !acknowledges(cancel, p.sent[0]); i++) {
        answer(g, WEST, cancel, (struct wire_reply){.error = WIRE_OVERLOADED});
        cancel = awaited(g, WEST, OP_LOCK_CANCEL);
    }
    assert_true(acknowledges(cancel, p.sent[0]));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        GROUP_TEST(test_moved_is_acknowledged_after_the_cancellations),
        GROUP_TEST(test_connection_is_lost_after_moved),
        GROUP_TEST(test_forwarder_loses_its_connection_after_moved),
        GROUP_TEST(test_intact_connection_needs_no_cancellation),
        GROUP_TEST(test_full_cell_gets_all_acknowledgements_in_the_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
