/* SPDX-License-Identifier: Apache-2.0
 *
 * mover_stories.h -- one group and goal for each kind of map change, and ways to interrupt and
 * finish one.
 */
#ifndef TESTS_UNIT_TOOLS_MOVER_STORIES_H
#define TESTS_UNIT_TOOLS_MOVER_STORIES_H

#include "tests/unit/tools/mover_fixture.h"

enum { NAMES = 10 };

#define FLOOR group_line(WALL_MS)

/* Each story leaves the world ready for its goal. */
static inline struct mover_goal create_story(struct world *w)
{
    form(w, 0, NAMES);
    return goal_of(w, MOVER_CREATE, "prod", A);
}

static inline struct mover_goal add_story(struct world *w)
{
    form(w, 2, NAMES);
    for (; w->names < NAMES + 3; w->names++) {
        must(w->cells[C].l, put(name_of(w->names), name_of(w->names)));
    }
    return through(B, adding(w, C));
}

static inline struct mover_goal remove_story(struct world *w)
{
    form(w, 3, NAMES);
    return through(B, removing(w, A));
}

static inline struct mover_goal pin_story(struct world *w)
{
    form(w, 3, NAMES);
    return through(B, goal_of(w, MOVER_PIN, "n0", (owner(w, "n0") + 1) % 3));
}

/* The root's backup has a name that has left since. */
static inline struct mover_goal readmit_story(struct world *w)
{
    form(w, 3, NAMES);
    char name[NAME_SIZE];
    snprintf(name, sizeof name, "%s", name_of(first_in(w, C)));
    succeed(w, goal_of(w, MOVER_MOVE, name, A));
    must(w->cells[A].l, put(name, "stale"));
    struct lease_state *backup = back_up(w, A);
    must(w->cells[A].l, put(name, name));
    succeed(w, rebalancing(w));
    restore(w, A, backup);
    open_locks(&w->cells[A]);
    return through(B, adding(w, A));
}

static inline struct mover_goal lost_story(struct world *w)
{
    form(w, 3, NAMES);
    struct mover_goal goal = adding(w, A);
    goal.has_weight = true;
    succeed(w, goal);
    w->cells[A].down = true;
    goal = through(B, removing(w, A));
    goal.lost = true;
    return goal;
}

static const struct {
    struct mover_goal (*prepare)(struct world *w);
    unsigned member, cells;
} stories[] = {{create_story, A, 1}, {add_story, A, 3},     {remove_story, B, 2},
               {pin_story, A, 3},    {readmit_story, A, 3}, {lost_story, B, 2}};

enum { STORIES = sizeof stories / sizeof stories[0] };

/* Returns the goal with which the cell's master finishes the latest interrupted map change. */
static inline struct mover_goal finishing(struct world *w, unsigned cell)
{
    struct mover_goal goal = {.kind = MOVER_FINISH,
                              .entry = text(cell_names[cell]),
                              .id = w->cells[cell].id};
    for (struct cell *other = w->cells; other < w->cells + CELLS; other++) {
        const struct group_report report = look(other);
        if (!other->down && report.seal != 0 && report.sealed_epoch > goal.finish.change) {
            goal.finish.change = report.sealed_epoch;
        }
    }
    const struct group_report own = look(&w->cells[cell]);
    goal.finish.gives_up =
        own.sealed_epoch == goal.finish.change && lease_group_seal_gives_up(w->cells[cell].l);
    goal.finish.epoch = own.epoch;
    return goal;
}

/* Runs the mover until it has sent this many orders of the kind `step`. */
static inline void die_after(struct world *w, struct mover_goal goal, enum group_step step,
                             uint64_t count)
{
    goal.wall_ms = WALL_MS + w->now_ms;
    struct mover *m = mover_create(&goal);
    for (const uint64_t last = w->steps[step] + count; w->steps[step] < last;) {
        assert_null(act(w, m, UINT64_MAX));
    }
    mover_destroy(m);
}

#endif
