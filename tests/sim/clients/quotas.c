/* SPDX-License-Identifier: Apache-2.0
 *
 * An operator who sets quotas, for directories and for agents. When the faults end, all of them
 * are removed, so that clients can make progress.
 */
#include "tests/sim/clients/operator.h"

#include <string.h>

#include "tests/sim/checks/audit.h"

enum { PAUSE_US_MIN = 500000, PAUSE_US_MAX = 6000000, ONE_IN = 2 };

static struct bytes text(const char *text)
{
    return bytes_of(text, strlen(text));
}

static struct wire_request request_of(struct bytes name, struct bytes owner)
{
    return (struct wire_request){.caller.client = OPERATOR_CLIENT,
                                 .method = OP_CELL_CONFIGURE,
                                 .caller.principal = text(LEASE_ROOT),
                                 .name = name,
                                 .sets_quota = true,
                                 .owner = owner,
                                 .quota_nodes = LEASE_QUOTA_NONE,
                                 .quota_bytes = LEASE_QUOTA_NONE,
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

static struct wire_request any_quota(struct rng *rng)
{
    static const char *const directories[] = {"/ls/local/q", "/ls/sim/q", "/ls/local/q/d",
                                              "/ls/local/d"};
    static const char *const principals[] = {"u0", "u1", "u2"};
    const bool of_directory = chance_percent(rng, 60);
    struct wire_request request =
        request_of(of_directory ? text(directories[rng_below(rng, 4)]) : bytes_of(NULL, 0),
                   of_directory ? bytes_of(NULL, 0) : text(principals[rng_below(rng, 3)]));
    if (chance_percent(rng, 70)) {
        request.quota_nodes = rng_between(rng, of_directory ? 1 : 4, 12);
    }
    if (chance_percent(rng, 50)) {
        request.quota_bytes = rng_between(rng, 40, 400);
    }
    return request;
}

/* Removes the first quota that there is. */
static void remove_quota(struct world *w, struct replica *master)
{
    const struct model *m = audit_model(w);
    const struct model_quota *quota = &m->quotas[0];
    if (quota->instance != 0) {
        char name[64];
        const struct bytes path = model_find_instance(m, quota->instance)->path;
        struct writer writer = writer_over(name, sizeof name);
        write_raw(&writer, "/ls/local/", 10);
        write_raw(&writer, path.data, path.size);
        const struct wire_request request =
            request_of(bytes_of(name, writer.size), bytes_of(NULL, 0));
        replica_request(w, master, &request);
    } else {
        const struct wire_request request = request_of(bytes_of(NULL, 0), quota->principal);
        replica_request(w, master, &request);
    }
}

static void on_quota(struct world *w, const struct event *event)
{
    struct rng rng = {.state = event->a};
    struct replica *master = replica_master(w);
    const bool ready = master != NULL && master->state == REPLICA_UP;
    if (w->healed && audit_model(w)->quotas_count == 0) {
        return;
    }
    if (ready && w->healed) {
        remove_quota(w, master);
    } else if (ready) {
        const struct wire_request request = any_quota(&rng);
        replica_request(w, master, &request);
    }
    const uint64_t pause_us =
        w->healed ? PAUSE_US_MIN : rng_between(&rng, PAUSE_US_MIN, PAUSE_US_MAX);
    world_at(w, w->now_us + pause_us, (struct event){.run = on_quota, .a = rng_next(&rng)});
}

void quotas_start(struct world *w)
{
    if (w->plan.quotas) {
        world_at(w, PAUSE_US_MAX, (struct event){.run = on_quota, .a = w->seed});
    }
}
