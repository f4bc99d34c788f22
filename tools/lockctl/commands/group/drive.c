/* SPDX-License-Identifier: Apache-2.0
 *
 * drive.c -- runs the mover, the state machine that changes a group's shard map and migrates
 * directories.  The mover does no I/O itself; this file supplies the time and random numbers, sends
 * its requests to the cells, and prints its messages.
 */
#include "tools/lockctl/commands/group/internal.h"

#include "libclient/shared/nearest.h"
#include "paxos/base/min_max.h"
#include "tools/lockctl/os/clock.h"
#include "tools/lockctl/output/json_members.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>

enum {
    /* How long one attempt to send a request waits for the cell to have a master. */
    FAIL_OVER_MS = 2000,
    /* How long a look at a lost cell waits for hosts that don't answer.  Hosts that boot meanwhile
     * are found only by the next look, because TCP repeats its first packet after a second. */
    WATCH_MS = 1000,
    SLEEP_MS_MAX = 500,
};

struct drive {
    const struct lockctl *ctl;
    struct remotes *all;
    struct mover *mover;
    /* The cells for which warn_if_obstructed() has printed its warning. */
    uint64_t warned[GROUP_CELLS_MAX];
    size_t warned_count;
    bool has_sent;
    struct znodes_left znodes;
    uint8_t order[GROUP_MESSAGE_MAX];
};

static struct remote *find(struct drive *d, uint64_t id, struct bytes endpoints)
{
    struct remote *r = remote_find(d->all, id, endpoints);
    if (r == NULL) {
        print_error(d->ctl, /* name= */ NULL, "the map has malformed endpoints: %.*s",
                    SHOWN(endpoints));
    }
    return r;
}

/* The mover takes a cell that it can't use for one that has stopped.  This is only a warning,
 * because an unrelated server may have taken over the address of a cell that is really lost. */
static void warn_if_obstructed(struct drive *d, const struct remote *r,
                               const struct mover_action *watch)
{
    size_t i = 0;
    while (i < d->warned_count && d->warned[i] != watch->id) {
        i++;
    }
    if (i == d->warned_count && i < GROUP_CELLS_MAX && remote_is_obstructed(r)) {
        d->warned[d->warned_count++] = watch->id;
        print_error(d->ctl, "warning",
                    "can't check that the cell %.*s has stopped (%s); if it still runs, interrupt "
                    "this command, or two cells will grant one lock",
                    SHOWN(watch->cell), remote_trouble(r));
    }
}

static enum exit_code send_order(struct drive *d, const struct mover_action *action)
{
    struct remote *r = find(d, action->id, action->endpoints);
    if (r == NULL) {
        return EXIT_OTHER;
    }
    if (action->is_watch) {
        const struct group_report found = {.cell = action->id};
        bool is_invalid = false;
        const bool runs = remote_has_master(r, action->id, WATCH_MS, &is_invalid);
        if (is_invalid && !runs) { /* Its open connections outlast the certificate. */
            print_error(d->ctl, /* name= */ NULL,
                        "a replica with an invalid certificate still runs at an address of the "
                        "cell %.*s; renew its certificate, or stop it and repeat the command",
                        SHOWN(action->cell));
            return EXIT_CONFLICT;
        }
        warn_if_obstructed(d, r, action);
        mover_receive(d->mover, clock_now_ms(), runs ? &found : NULL);
        return EXIT_DONE;
    }
    struct writer w = writer_over(d->order, sizeof d->order);
    group_order_encode(&action->order, &w);
    assert(!w.failed);
    struct wire_request request =
        remote_request(group_is_query(action->order.step) ? OP_GROUP_QUERY : OP_GROUP_ORDER);
    request.has_content = true;
    request.content = bytes_of(w.data, w.size);

    struct wire_reply reply;
    struct group_report report;
    const bool answered =
        remote_call(r, &request, min_of(d->ctl->timeout_ms, FAIL_OVER_MS), &reply);
    if (answered && reply.error != WIRE_OK) {
        return remote_refused(r, &reply);
    }
    if (answered &&
        !group_report_decode(reply.content, &report)) {
        print_error(
            d->ctl, /* name= */ NULL,
            "the cell at %s sent a report that this lockctl can't read; use a newer one",
            remote_endpoints(r));
        return EXIT_OTHER;
    }
    const struct bytes name = group_order_to_raw(&action->order).name;
    print_verbose(d->ctl, /* name= */ NULL, "%s: %s%s%.*s: %s", remote_endpoints(r),
                  group_step_text(action->order.step), name.size > 0 ? " " : "",
                  SHOWN(name),
                  answered ? group_verdict_text(report.verdict) : remote_trouble(r));
    d->has_sent = true;
    mover_receive(d->mover, clock_now_ms(), answered ? &report : NULL);
    return EXIT_DONE;
}

static enum exit_code act(struct drive *d, const struct mover_action *action)
{
    if (action->kind == MOVER_SEND) {
        return send_order(d, action);
    }
    if (action->kind == MOVER_COPY_ACLS) {
        struct remote *from = find(d, action->source_id, action->source);
        struct remote *to = from == NULL ? NULL : find(d, action->id, action->endpoints);
        return to == NULL ? EXIT_OTHER : copy_acls(d->ctl, from, to, action);
    }
    if (action->kind == MOVER_WAIT) {
        clock_sleep_ms((long)min_of(clock_until_ms(action->until_ms), SLEEP_MS_MAX));
    } else {
        print_error(d->ctl, /* name= */ NULL, "%s", action->text);
    }
    return EXIT_DONE;
}

/* ------------------------------------------------------ printing the result */

static void print_totals(const struct drive *d)
{
    const struct mover_totals totals = mover_totals(d->mover);
    const struct group_map *map = mover_map_in_force(d->mover);
    if (d->ctl->output == OUTPUT_JSON) {
        json_t *object = json_object();
        set_bytes(object, "group", map->name.data, map->name.size);
        set_number(object, "epoch", map->epoch);
        set_number(object, "cells", map->cells_count);
        set_number(object, "moved", totals.moved);
        set_number(object, "skipped", totals.skipped);
        set_number(object, "longest_pause_ms", totals.longest_pause_ms);
        print_line(object);
        return;
    }
    printf("group %.*s, epoch %" PRIu64 ", %" PRIu32 " %s", SHOWN(map->name), map->epoch,
           map->cells_count, map->cells_count == 1 ? "cell" : "cells");
    if (totals.moved > 0) {
        printf("; moved %" PRIu64 " %s, longest pause %" PRIu64 " ms", totals.moved,
               totals.moved == 1 ? "name" : "names", totals.longest_pause_ms);
    } else if (totals.changes == 0 && totals.skipped == 0) {
        printf("; nothing to move");
    }
    putchar('\n');
}

/* If the user gave a cell name that isn't in the map, suggests the most similar name that is. */
static void propose_cell(const struct drive *d, const struct mover_goal *goal)
{
    const struct group_map *map = mover_map_in_force(d->mover);
    char typed[NEAREST_SIZE_MAX + 2], names[GROUP_CELLS_MAX][GROUP_NAME_MAX + 1];
    if (map == NULL || goal->cell.size == 0 || group_cell_by_name(map, goal->cell) != NULL) {
        return;
    }
    snprintf(typed, sizeof typed, "%.*s", SHOWN(goal->cell));
    struct nearest nearest = {.typed = typed};
    for (uint32_t i = 0; i < map->cells_count; i++) {
        snprintf(names[i], sizeof names[i], "%.*s", SHOWN(map->cells[i].name));
        nearest_consider(&nearest, names[i]);
    }
    if (nearest.word != NULL) {
        print_error(d->ctl, /* name= */ NULL, "did you mean the cell %s?", nearest.word);
    }
}

static void print_failure(const struct drive *d, const struct mover_action *action)
{
    const struct remote *silent =
        action->endpoints.size > 0 ? remote_find(d->all, action->id, action->endpoints) : NULL;
    if (silent != NULL && remote_is_obstructed(silent)) {
        remote_report_obstruction(silent, action->cell);
        return;
    }
    if (silent != NULL) {
        print_error(d->ctl, /* name= */ NULL, "%s", remote_trouble(silent));
    }
    print_error(d->ctl, /* name= */ NULL, "%s", action->text);
}

static enum exit_code end(const struct drive *d, const struct mover_goal *goal,
                          const struct mover_action *action)
{
    static const enum exit_code codes[] = {
        [MOVER_DONE] = EXIT_DONE,
        [MOVER_INCOMPLETE] = EXIT_AGAIN,
        [MOVER_REFUSED] = EXIT_CONFLICT,
        [MOVER_NOT_FOUND] = EXIT_NO_NODE,
        [MOVER_UNREACHABLE] = EXIT_UNAVAILABLE,
        [MOVER_CONTENDED] = EXIT_AGAIN,
        [MOVER_NO_MEMORY] = EXIT_OTHER,
    };
    const enum mover_outcome outcome = action->outcome;
    if (outcome == MOVER_REFUSED && !d->has_sent) {
        return usage_error(d->ctl, "%s", action->text);
    }
    if (outcome == MOVER_DONE && goal->kind == MOVER_SHOW && goal->name.size > 0) {
        show_name(d->ctl, d->mover, goal->name);
    } else if (outcome == MOVER_DONE && goal->kind == MOVER_SHOW) {
        show_group(d->all, d->mover);
    } else if (outcome == MOVER_DONE || outcome == MOVER_INCOMPLETE) {
        print_totals(d);
        fflush(stdout);
        znodes_left_warn(&d->znodes, d->ctl, goal->cell);
    }
    if (outcome != MOVER_DONE) {
        print_failure(d, action);
    }
    if (outcome == MOVER_NOT_FOUND) {
        propose_cell(d, goal);
    }
    return codes[outcome];
}

static enum exit_code run(struct drive *d, const struct mover_goal *goal)
{
    for (;;) {
        uint64_t random = 0;
        if (getrandom(&random, sizeof random, 0) != (ssize_t)sizeof random) {
            print_error(d->ctl, /* name= */ NULL, "can't get random numbers: %s", strerror(errno));
            return EXIT_OTHER;
        }
        const struct mover_action *action = mover_next(d->mover, clock_now_ms(), random);
        znodes_left_note(&d->znodes, d->all, d->mover, goal);
        if (action->kind == MOVER_END) {
            return end(d, goal, action);
        }
        const enum exit_code code = act(d, action);
        if (code != EXIT_DONE) {
            return code;
        }
    }
}

enum exit_code drive_mover(struct remotes *all, const struct mover_goal *goal)
{
    struct drive *d = calloc(1, sizeof *d);
    struct mover_goal timed = *goal;
    timed.wall_ms = clock_us(CLOCK_REALTIME) / 1000;
    struct mover *mover = mover_create(&timed);
    enum exit_code code = EXIT_OTHER;
    if (d == NULL || mover == NULL) {
        print_error(all->ctl, /* name= */ NULL, "out of memory");
    } else {
        d->ctl = all->ctl;
        d->all = all;
        d->mover = mover;
        code = run(d, goal);
    }
    mover_destroy(mover);
    free(d);
    return code;
}
