/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures how the throughput of a group grows with its cells, in virtual time.
 *
 * The bottleneck is each master's processor: a replica works on one request at a time, for
 * REQUEST_US, whatever its method.  So KeepAlives, redirections and reads of the map count too.
 * Clients cost no time.  Each keeps the same number of writes outstanding, to random top-level
 * names that the real engine places by the real map.
 */
#include "tests/sim/groups.h"
#include "tests/sim/group/users.h"

enum {
    REQUEST_US = 200,
    DELAY_US = 100,
    SYNC_US = 500,
    CLIENTS = 16,
    OUTSTANDING = 32, /* Of each client. */
    NAMES = 8192,
    WARM_UP_MS = 300,
    MEASURED_MS = 700,
    PERCENT_MIN = 90, /* Of N times the throughput of one cell. */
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
    snprintf(name, sizeof name, "/ls/local/n%u", (unsigned)draw_below(u->group, NAMES));
    const struct wire_request put = {.method = OP_NODE_PUT,
                                     .name = text_of_string(name),
                                     .has_content = true,
                                     .content = text_of_string("sixteen bytes..."),
                                     .if_generation = WIRE_ANY,
                                     .if_instance = WIRE_ANY};
    const enum lockd_rc rc = engine_call(u->engine, user_now_ms(u), u->seats[0].session, &put,
                                         LOCKD_FOR_EVER, on_written, u);
    assert(rc == LOCKD_OK);
}

static void on_opened(void *context, const struct lockd_answer *answer)
{
    for (uint32_t i = 0; i < OUTSTANDING; i++) {
        on_written(context, answer);
    }
}

static void live(struct group *g, void *context)
{
    struct measurement *m = context;
    group_run_for(g, 2 * WORLD_SECOND);
    for (uint32_t i = 0; i < m->cells; i++) {
        movers_achieve(g, i == 0 ? MOVER_CREATE : MOVER_ADD, &g->cells[i]);
    }
    for (struct user *u = g->users->all; u < g->users->all + CLIENTS; u++) {
        const struct lockd_session_options options = {.size = sizeof options};
        user_start(g, u->index);
        const enum lockd_rc rc =
            engine_session_open(u->engine, user_now_ms(u), &options, LOCKD_FOR_EVER, on_opened,
                                u, &u->seats[0].session);
        assert(rc == LOCKD_OK);
        user_settle(u);
    }
    group_run_for(g, WARM_UP_MS * WORLD_MS);
    const uint32_t before = g->users->answered;
    group_run_for(g, MEASURED_MS * WORLD_MS);
    m->writes = g->users->answered - before;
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
    return good ? EXIT_SUCCESS : EXIT_FAILURE;
}
