/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures how the throughput of a group grows with its cells, in virtual time.
 *
 * The bottleneck is each master's processor: a replica works on one request at a time, for
 * REQUEST_US, whatever its method.  So KeepAlives, redirections and reads of the map count too.
 * Clients cost no time.  Each keeps the same number of writes outstanding, to random top-level
 * names that the real engine places by the real map.
 *
 * Then one session keeps many writes outstanding while a few of its names move.  The cell
 * pauses all that follow a paused write, and the session must recover from that at once.
 */
#include "tests/sim/group/groups.h"
#include "tests/sim/group/users.h"

enum {
    REQUEST_US = 200,
    DELAY_US = 100,
    SYNC_US = 500,
    CLIENTS = 16,
    OUTSTANDING = 32, /* The pending writes of each client. */
    NAMES = 8192,
    WARM_UP_MS = 300,
    MEASURED_MS = 700,
    PERCENT_MIN = 90, /* N cells must reach this percentage of N times one cell's throughput. */

    BUSY_OUTSTANDING = 200,
    BUSY_NAMES = 250,
    BUSY_MOVED = 2, /* This many names migrate there and back. */
    BUSY_MS = 50,
};

struct measurement {
    uint32_t cells;
    uint64_t writes;
};

static void set(struct group *g, void *context)
{
    const struct measurement *m = context;
    g->plan = (struct group_plan){.cells = m->cells,
                                  .users = CLIENTS,
                                  .delay_us_min = DELAY_US,
                                  .delay_us_max = DELAY_US,
                                  .request_us = REQUEST_US,
                                  .names = NAMES,
                                  .outstanding = OUTSTANDING,
                                  .measuring = true};
    cells_init(g);
    for (uint32_t i = 0; i < m->cells; i++) {
        g->cells[i].world.plan = (struct plan){.founders = CELL_REPLICAS_MAX,
                                               .replicas = CELL_REPLICAS_MAX,
                                               .delay_us_min = DELAY_US,
                                               .delay_us_max = DELAY_US,
                                               .sync_us_min = SYNC_US,
                                               .sync_us_max = SYNC_US,
                                               .unchecked = true};
    }
}

static void write_next(struct user *u);

static void on_written(void *context, const struct lockd_answer *answer)
{
    struct user *u = context;
    if (answer->rc != LOCKD_OK) {
        world_fail(&u->group->world, "healthy", "a call fails: %s", lockd_strerror(answer->rc));
    }
    u->group->users->answered++;
    write_next(u);
}

static void write_next(struct user *u)
{
    char name[NAME_SIZE];
    snprintf(name, sizeof name, "/ls/local/n%u",
             (unsigned)draw_below(u->group, u->group->plan.names));
    const struct wire_request put = {.method = OP_NODE_PUT,
                                     .name = text_of_string(name),
                                     .has_content = true,
                                     .content = text_of_string("sixteen bytes..."),
                                     .if_generation = LEASE_ANY,
                                     .if_instance = LEASE_ANY};
    const enum lockd_rc rc = engine_call(u->engine, user_now_ms(u), u->seats[0].session, &put,
                                         LOCKD_FOR_EVER, on_written, u);
    assert(rc == LOCKD_OK);
}

static void on_opened(void *context, const struct lockd_answer *answer)
{
    const struct user *u = context;
    for (uint32_t i = 0; i < u->group->plan.outstanding; i++) {
        on_written(context, answer);
    }
}

static void start_writing(struct group *g)
{
    group_run_for(g, 2 * WORLD_SECOND);
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        movers_run_goal(g, i == 0 ? MOVER_CREATE : MOVER_ADD, &g->cells[i]);
    }
    for (struct user *u = g->users->all; u < g->users->all + g->plan.users; u++) {
        const struct lockd_session_options options = {.size = sizeof options};
        user_start(g, u->index);
        const enum lockd_rc rc =
            engine_session_open(u->engine, user_now_ms(u), &options, LOCKD_FOR_EVER, on_opened,
                                u, &u->seats[0].session);
        assert(rc == LOCKD_OK);
        user_settle(u);
    }
}

static uint64_t count_writes(struct group *g, uint64_t for_ms)
{
    const uint32_t before = g->users->answered;
    group_run_for(g, for_ms * WORLD_MS);
    return g->users->answered - before;
}

static void live(struct group *g, void *context)
{
    struct measurement *m = context;
    start_writing(g);
    group_run_for(g, WARM_UP_MS * WORLD_MS);
    m->writes = count_writes(g, MEASURED_MS);
}

static void set_busy(struct group *g, void *context)
{
    set(g, context);
    g->plan.users = 1;
    g->plan.request_us = 0;
    g->plan.names = BUSY_NAMES;
    g->plan.outstanding = BUSY_OUTSTANDING;
    g->plan.delay_us_min = g->plan.delay_us_max = 10 * DELAY_US;
}

static void live_busy(struct group *g, void *context)
{
    (void)context;
    start_writing(g);
    group_run_for(g, BUSY_MS * WORLD_MS);
    const uint64_t before = count_writes(g, BUSY_MS);
    for (uint32_t i = 0; i < 2 * BUSY_MOVED; i++) {
        char name[NAME_SIZE];
        snprintf(name, sizeof name, "n%u", i / 2);
        movers_move(g, name, &g->cells[i % 2]);
    }
    const uint64_t after = count_writes(g, BUSY_MS);
    printf("a session with %d writes outstanding: %" PRIu64 " writes/s, after moves %" PRIu64
           "\n",
           BUSY_OUTSTANDING, before * 1000 / BUSY_MS, after * 1000 / BUSY_MS);
    if (2 * after < before || before == 0) {
        world_fail(&g->world, "pause", "the session's writes keep pausing each other");
    }
}

static bool recovers(bool tracing)
{
    struct measurement m = {.cells = 2};
    const struct group_play play = {.set = set_busy, .live = live_busy, .context = &m};
    struct run_result result;
    group_play(/* seed= */ 1, tracing, &play, &result);
    if (!result.good) {
        printf("moves FAILED  %s: %s\n", result.check, result.text);
    }
    return result.good;
}

int scaling_run(bool tracing)
{
    uint64_t single = 0;
    bool good = true;
    printf("%d clients with %d writes outstanding each; a request takes %d us of a master\n",
           CLIENTS, OUTSTANDING, REQUEST_US);
    printf("cells  writes/s  ratio\n");
    for (uint32_t cells = 1; cells <= CELLS_MAX; cells *= 2) {
        struct measurement m = {.cells = cells};
        const struct group_play play = {.set = set, .live = live, .context = &m};
        struct run_result result;
        group_play(/* seed= */ 1, tracing, &play, &result);
        if (!result.good || m.writes == 0) {
            printf("%u cells FAILED  %s: %s\n", cells, result.check, result.text);
            return EXIT_FAILURE;
        }
        single = cells == 1 ? m.writes : single;
        const bool enough = 100 * m.writes >= PERCENT_MIN * single * cells;
        printf("%5u  %8" PRIu64 "  %5.2f%s\n", cells, m.writes * 1000 / MEASURED_MS,
               (double)m.writes / (double)single, enough ? "" : "  TOO LOW");
        good = good && enough;
    }
    return good && recovers(tracing) ? EXIT_SUCCESS : EXIT_FAILURE;
}
