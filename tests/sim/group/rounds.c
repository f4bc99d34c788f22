/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures cross-cell transactions in virtual time, without faults.
 *
 * A sync takes a hundred times as long as a message.  So the latency of a call, divided by the
 * time of a sync, is the number of rounds of consensus that it waits for.
 *
 * Then many clients compete for two accounts in different cells, with transfers, audits, plain
 * writes and reads, while an operator moves one of the two.  All checks of the seeds apply.
 */
#include "tests/sim/group/groups.h"
#include "tests/sim/group/txns.h"

enum {
    DELAY_US = 100,
    SYNC_US = 10000,
    /* The pause after every second call; the other calls follow immediately.  No call then
     * coincides with the checkpoint, which comes a second after a change. */
    PAUSE_US = 1500000,
    WARM_UP_CALLS = 2,
    CALLS = 10,
    /* The limit of consecutive messages for one call: of the client, between cells and within
     * cells. */
    HOPS_MAX = 12,

    STORM_CELLS = 3,
    STORM_CLIENTS = 16,
    STORM_DELAY_US = 1000,
    STORM_US = 6000000,
    STORM_WAIT_MS_MAX = 2000,
};

struct measurement {
    uint32_t cells;
    struct group *group;
    uint64_t begun_us, shortest_us, longest_us;
    uint32_t answered;
};

static void set_cells(struct group *g, uint32_t sync_us)
{
    cells_init(g);
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        g->cells[i].world.plan = (struct plan){.founders = CELL_REPLICAS_MAX,
                                               .replicas = CELL_REPLICAS_MAX,
                                               .delay_us_min = g->plan.delay_us_min,
                                               .delay_us_max = g->plan.delay_us_max,
                                               .sync_us_min = sync_us,
                                               .sync_us_max = sync_us,
                                               .unchecked = true};
    }
}

static void make_group(struct group *g)
{
    group_run_for(g, 2 * WORLD_SECOND);
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        movers_run_goal(g, i == 0 ? MOVER_CREATE : MOVER_ADD, &g->cells[i]);
    }
}

/* ------------------------------------------------------------------ rounds */

static void set_alone(struct group *g, void *context)
{
    const struct measurement *m = context;
    g->plan = (struct group_plan){.cells = m->cells,
                                  .users = 1,
                                  .delay_us_min = DELAY_US,
                                  .delay_us_max = DELAY_US,
                                  .measuring = true};
    set_cells(g, SYNC_US);
    for (uint32_t i = 0; i < m->cells; i++) {
        g->cells[i].world.plan.no_digests = true; /* A call might wait for that entry's sync. */
    }
}

static void on_answer(void *context, const struct lockd_answer *answer)
{
    struct measurement *m = context;
    const uint64_t took_us = m->group->world.now_us - m->begun_us;
    if (answer->rc != LOCKD_OK) {
        world_fail(&m->group->world, "healthy", "a call fails: %s", lockd_strerror(answer->rc));
    }
    if (m->answered++ > WARM_UP_CALLS) { /* The first answer is for opening the session. */
        m->shortest_us = took_us < m->shortest_us ? took_us : m->shortest_us;
        m->longest_us = took_us > m->longest_us ? took_us : m->longest_us;
    }
}

/* Starts a transaction that writes one top-level name in each cell, and at least two names. */
static void commit(struct measurement *m, struct user *u)
{
    static struct wire_request puts[CELLS_MAX];
    char names[CELLS_MAX][NAME_SIZE];
    const struct group *g = m->group;
    const uint32_t count = m->cells < 2 ? 2 : m->cells;
    for (uint32_t found = 0, i = 0; found < count; i++) {
        snprintf(names[found], NAME_SIZE, "/ls/local/n%u", i);
        puts[found] = (struct wire_request){.method = OP_NODE_PUT,
                                            .name = text_of_string(names[found]),
                                            .has_content = true,
                                            .content = text_of_string("sixteen bytes..."),
                                            .if_generation = LEASE_ANY,
                                            .if_instance = LEASE_ANY};
        const struct bytes top = bytes_of_string(strrchr(names[found], '/') + 1);
        found += group_default_cell(cells_map(g), top)->id == g->cells[found % m->cells].id;
    }
    const struct wire_request request = {.method = OP_NODE_TXN,
                                         .if_generation = LEASE_ANY,
                                         .if_instance = LEASE_ANY,
                                         .txn.then = puts,
                                         .txn.then_count = count};
    m->begun_us = g->world.now_us;
    const enum lockd_rc rc = engine_call(u->engine, user_now_ms(u), u->seats[0].session,
                                         &request, LOCKD_FOR_EVER, on_answer, m);
    assert(rc == LOCKD_OK);
}

static void live_alone(struct group *g, void *context)
{
    struct measurement *m = context;
    struct user *u = g->users->all;
    const struct lockd_session_options options = {.size = sizeof options};
    m->group = g;
    make_group(g);
    user_start(g, u->index);
    const enum lockd_rc rc =
        engine_session_open(u->engine, user_now_ms(u), &options, LOCKD_FOR_EVER, on_answer, m,
                            &u->seats[0].session);
    assert(rc == LOCKD_OK);
    for (uint32_t i = 0; i <= WARM_UP_CALLS + CALLS; i++) {
        if (i > 0) {
            commit(m, u);
        }
        user_settle(u);
        const uint64_t until_us = g->world.now_us + PAUSE_US;
        while (g->world.now_us < until_us && (i % 2 == 0 || m->answered == i)) {
            group_run_for(g, DELAY_US);
        }
        if (m->answered != i + 1) {
            world_fail(&g->world, "pause", "a call takes more than a second");
        }
    }
}

static bool measure_rounds(uint32_t cells, bool tracing)
{
    struct measurement m = {.cells = cells, .shortest_us = UINT64_MAX};
    const struct group_play play = {.set = set_alone, .live = live_alone, .context = &m};
    struct run_result result;
    group_play(/* seed= */ 1, tracing, &play, &result);
    if (!result.good) {
        printf("%u cells FAILED  %s: %s\n", cells, result.check, result.text);
        return false;
    }
    const uint64_t rounds = cells == 1 ? 1 : 2;
    const bool good = m.shortest_us >= rounds * SYNC_US &&
                      m.shortest_us <= rounds * SYNC_US + (uint64_t)HOPS_MAX * DELAY_US &&
                      m.longest_us < (rounds + 1) * SYNC_US;
    printf("%5u  %8.1f  %7.1f  %6" PRIu64 "%s\n", cells, (double)m.shortest_us / WORLD_MS,
           (double)m.longest_us / WORLD_MS, m.longest_us / SYNC_US, good ? "" : "  WRONG");
    return good;
}

/* -------------------------------------------------------------- contention */

static void set_storm(struct group *g, void *context)
{
    (void)context;
    g->plan = (struct group_plan){.cells = STORM_CELLS,
                                  .users = STORM_CLIENTS,
                                  .delay_us_min = STORM_DELAY_US / 2,
                                  .delay_us_max = STORM_DELAY_US,
                                  .workloads = 1U << WORK_TRANSFERS};
    set_cells(g, STORM_DELAY_US);
}

/* Prints the count and the longest latency of one kind of call.  Returns whether none has
 * waited too long. */
static bool print_calls(const struct group *g, const char *what)
{
    uint64_t count = 0, longest_us = 0;
    for (uint64_t i = 0; i < g->users->ops_count; i++) {
        const struct op *op = g->users->ops[i];
        if (strcmp(op->what, what) == 0 && op->ended_us > op->begun_us) {
            const uint64_t took_us = op->ended_us - op->begun_us;
            longest_us = took_us > longest_us ? took_us : longest_us;
            count++;
        }
    }
    const bool good = count > 0 && longest_us < STORM_WAIT_MS_MAX * WORLD_MS;
    printf("%-8s  %5" PRIu64 "  %7" PRIu64 "%s\n", what, count, longest_us / WORLD_MS,
           good ? "" : "  STARVED");
    return good;
}

static void live_storm(struct group *g, void *context)
{
    static const char *const kinds[] = {"transfer", "audit", "put", "get"};
    bool *good = context;
    make_group(g);
    g->settled = true;
    for (uint32_t i = 0; i < STORM_CLIENTS; i++) {
        user_start(g, i);
    }
    for (uint32_t i = 0; i < TOP_DIRECTORIES; i++) {
        files_make_directory(g->users->all, /* seat= */ NULL, g->ledger->tops[i].nodes[0]);
        user_settle(g->users->all);
        group_run_for(g, PAUSE_US);
        movers_move(g, g->ledger->tops[i].name, &g->cells[i]);
    }
    bank_storm(g, STORM_US);
    group_run_for(g, STORM_US / 3);
    const uint64_t begun_us = g->world.now_us;
    movers_move(g, g->ledger->tops[0].name, &g->cells[STORM_CELLS - 1]);
    const uint64_t move_ms = (g->ledger->tops[0].moved_us - begun_us) / WORLD_MS;
    group_run_for(g, STORM_US * 2 / 3);
    group_run_until(g, ops_open, STORM_US / WORLD_SECOND);
    group_run_until(g, shares_left, STORM_US / WORLD_SECOND);
    bank_check_total(g);
    *good = move_ms < STORM_WAIT_MS_MAX;
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        *good &= print_calls(g, kinds[i]);
    }
    printf("%-8s  %5d  %7" PRIu64 "%s\n", "move", 1, move_ms,
           move_ms < STORM_WAIT_MS_MAX ? "" : "  STARVED");
}

static bool measure_contention(bool tracing)
{
    bool good = false;
    const struct group_play play = {.set = set_storm, .live = live_storm, .context = &good};
    struct run_result result;
    printf("\n%d clients use two accounts for %d s; a sync or message takes up to %d us\n",
           STORM_CLIENTS, (int)(STORM_US / WORLD_SECOND), STORM_DELAY_US);
    printf("call      count  longest (ms)\n");
    group_play(/* seed= */ 1, tracing, &play, &result);
    if (!result.good) {
        printf("contention FAILED  %s: %s\n", result.check, result.text);
    }
    return good && result.good;
}

int rounds_run(bool tracing)
{
    static const uint32_t sizes[] = {1, 2, 3, 4, CELLS_MAX};
    bool good = true;
    printf("a transaction writes a name in each cell; a sync takes %d us, a message %d us\n",
           SYNC_US, DELAY_US);
    printf("cells  shortest  longest  rounds\n");
    for (size_t i = 0; good && i < sizeof sizes / sizeof *sizes; i++) {
        good = measure_rounds(sizes[i], tracing);
    }
    return good && measure_contention(tracing) ? EXIT_SUCCESS : EXIT_FAILURE;
}
