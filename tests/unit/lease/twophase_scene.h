/* SPDX-License-Identifier: Apache-2.0
 *
 * twophase_scene.h -- a coordinator and a participant, for tests of single rules of two-phase
 * commit.
 *
 *     coordinator   a/ with a/f
 *     participant   b/ with b/f, b/g, b/d/ and b/d/f
 *
 * The top-level names c (coordinator) and d (participant) are missing.  Both cells have the
 * sessions 1 and 2.  Each state is reloaded from its rows before each command.
 */
#ifndef TESTS_UNIT_LEASE_TWOPHASE_SCENE_H
#define TESTS_UNIT_LEASE_TWOPHASE_SCENE_H

#include "tests/unit/lease/twophase_fixture.h"

enum { COORDINATOR = 1, PARTICIPANT = 2 };

#define WRITES(...) txn(NONE, THEN(__VA_ARGS__), NONE)
#define ASKS(...) txn(IF(__VA_ARGS__), NONE, NONE)

static inline struct cell *coordinator_of(void **state)
{
    return &((struct twophase_group *)*state)->cell[0];
}

static inline struct cell *participant_of(void **state)
{
    return &((struct twophase_group *)*state)->cell[1];
}

static inline struct twophase_id twophase_number(uint64_t number)
{
    return (struct twophase_id){.coordinator = COORDINATOR, .number = number};
}

/* A cell's vote and reservation number.  The vote is borrowed until that cell's next command. */
struct voted {
    struct twophase_id id;
    uint64_t reservation;
    struct twophase_vote vote;
};

static inline struct voted voted_by(struct twophase_id id, struct lease_result result)
{
    struct voted voted = {.id = id, .reservation = result.reservation};
    assert_true(twophase_vote_decode(result.results, &voted.vote));
    return voted;
}

static inline struct voted offer(struct cell *cell, uint64_t number, struct lease_command share)
{
    const struct twophase_id id = twophase_number(number);
    return voted_by(id, run(cell, reserve_at(cell, id, share)));
}

/* Reserves a share at a participant, and asserts that the cell accepts it. */
static inline struct voted reserve(struct cell *cell, uint64_t number,
                                   struct lease_command share)
{
    const struct voted voted = offer(cell, number, share);
    assert_int_equal(voted.vote.rc, LEASE_OK);
    assert_int_not_equal(voted.reservation, 0);
    return voted;
}

static inline struct voted start_txn(struct cell *coordinator, uint64_t number,
                                     struct lease_command share)
{
    const struct lease_result result = run(coordinator, start_at("a", number, share));
    assert_int_equal(result.rc, LEASE_WAITING);
    return voted_by(twophase_number(number), result);
}

static inline struct lease_command commit_of(struct voted voted)
{
    return order_of(TWOPHASE_COMMIT, voted.id, voted.reservation, /* succeeded= */ true);
}

static inline struct lease_command abort_of(struct voted voted)
{
    return order_of(TWOPHASE_ABORT, voted.id, voted.reservation, /* succeeded= */ false);
}

/* Returns the DECIDE command for the coordinator's reservation.  It lists the scene's
 * participant, and has the results of an empty branch. */
static inline struct lease_command decision_of(struct voted voted, enum lease_rc rc)
{
    const struct twophase_decision decision = {.rc = rc,
                                               .results = bytes_of("\1\0\0", 4),
                                               .count = rc == LEASE_OK,
                                               .participants = {{PARTICIPANT, 77}}};
    return decide_of(voted.id, voted.reservation, /* succeeded= */ true, &decision);
}

static inline void assert_counts(const struct cell *cell, uint64_t reservations,
                                 uint64_t decisions)
{
    assert_int_equal(lease_twophase_counts(cell->l).reservations, reservations);
    assert_int_equal(lease_twophase_counts(cell->l).decisions, decisions);
}

/* Asserts the content of a node or, if `content` is NULL, that the node is missing. */
static inline void assert_content(const struct cell *cell, const char *path,
                                  const char *expected)
{
    struct lease_stat stat;
    struct bytes content;
    const enum lease_rc rc = lease_get(cell->l, text(path), &stat, &content);
    assert_int_equal(rc == LEASE_OK, expected != NULL);
    assert_true(expected == NULL || bytes_equal(content, text(expected)));
}

static inline struct twophase_group *scene_new(struct lease_limits limits)
{
    struct twophase_group *g = twophase_group_new(2, limits);
    for (int i = 0; i < 2; i++) {
        must(g->cell[i].l, open_proven(1));
        must(g->cell[i].l, open_proven(2));
    }
    must(g->cell[0].l, WRITES(put_directory("a", ""), put("a/f", "old")));
    must(g->cell[1].l, WRITES(put_directory("b", ""), put("b/f", "old"), put("b/g", "old"),
                              put_directory("b/d", ""), put("b/d/f", "old")));
    return g;
}

static inline int scene_begin(void **state)
{
    *state = scene_new(LEASE_LIMITS_DEFAULT);
    coordinator_of(state)->reloads = true;
    participant_of(state)->reloads = true;
    return 0;
}

static inline int scene_end(void **state)
{
    twophase_group_free(*state);
    return 0;
}

/* Replaces the scene by a fresh one, for the next row of a test's table. */
static inline void scene_renew(void **state)
{
    scene_end(state);
    scene_begin(state);
}

#define scene_test(test) cmocka_unit_test_setup_teardown(test, scene_begin, scene_end)

#endif
