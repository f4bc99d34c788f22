/* SPDX-License-Identifier: Apache-2.0 */
#include <inttypes.h>

#include "lease/session_shares.h"
#include "lockd/core/access/budgets.h"
#include "lockd/core/znode/zookeeper.h"
#include "paxos/base/hash.h"
#include "tests/sim/checks/monitor_internal.h"

enum { CLAIMS_MAX = 64 }; /* Of a longer queue, only these are compared. */

void monitor_expect_within(const struct monitor *m, const char *what, uint64_t reported,
                           uint64_t least, uint64_t most)
{
    if (reported < least || reported > most) {
        world_fail(m->w, "report",
                   "replica %u reports %" PRIu64 " for %s, not %" PRIu64 " to %" PRIu64,
                   m->r->index + 1, reported, what, least, most);
    }
}

/* ------------------------------------------------------- locks and sessions */

/* Pages of one claim must add up to the whole queue. */
static void check_pages(const struct monitor *m, struct bytes path)
{
    struct lease_claim all[CLAIMS_MAX], next;
    uint32_t count = 0;
    bool is_longer = false;
    (void)lease_claims(m->state, path, /* skip= */ 0, CLAIMS_MAX, all, &count, &is_longer);
    monitor_expect_within(m, "the claims of a lock", count, 1, CLAIMS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t found = 0;
        bool more = false;
        (void)lease_claims_after(m->state, path, &all[i], /* limit= */ 1, &next, &found, &more);
        monitor_expect(m, "the size of a page", found, i + 1 < count || is_longer);
        if (i + 1 < count) {
            monitor_expect(m, "the next claim", next.number, all[i + 1].number);
            monitor_expect(m, "further pages", more, i + 2 < count || is_longer);
        }
    }
}

static void check_locks(const struct monitor *m)
{
    uint8_t path[LEASE_PATH_MAX];
    size_t size = 0;
    for (uint64_t key = 0; (key = lease_locked_next(m->state, key, path, &size)) != 0;) {
        check_pages(m, bytes_of(path, size));
    }
}

static void check_sessions(const struct monitor *m)
{
    uint64_t caching = 0;
    struct lease_session session;
    for (uint64_t id = 0; (id = lease_caching_next(m->state, id)) != 0;) {
        caching++;
    }
    monitor_expect(m, "sessions with a cache", caching, lease_counts(m->state).caching);
    for (uint64_t id = 0; (id = lease_session_next(m->state, id)) != 0;) {
        /* The service remembers its answer for a second, so the state must confirm it. */
        int64_t work = INT64_MAX;
        if (lease_session_get(m->state, id, &session) &&
            service_has_no_right(m->r->service, session.principal) &&
            lease_has_no_right(m->state, session.principal, &work)) {
            const enum lease_rc rc =
                lease_check_right(m->state, bytes_of("", 0), session.principal, LEASE_READ);
            monitor_expect(m, "a read by a principal without rights", rc, LEASE_DENIED);
        }
    }
}

static void check_overview(const struct monitor *m, struct service_viewer root)
{
    const struct wire_overview *overview =
        service_overview(root, m->w->now_us / WORLD_MS, WIRE_OVERVIEW_MAX);
    for (uint32_t i = 0; i < overview->sessions_count; i++) {
        const struct wire_overview_session *listed = &overview->sessions[i];
        monitor_expect(m, "the rest of a lease", listed->left_ms,
                       service_lease_left_ms(root.s, /* now_ms= */ 0, listed->session));
    }
    struct lease_reservation stored = {.number = 0};
    for (uint32_t i = 0; i < overview->reservations_count; i++) {
        const struct wire_reservation *listed = &overview->reservations[i];
        monitor_expect(m, "a reservation", lease_reservation_next(m->state, stored.number, &stored),
                       true);
        monitor_expect(m, "reserved names", listed->names_count + listed->more_names, stored.names);
    }
}

/* ------------------------------------------------------------------ budgets */

static void check_budgets(const struct monitor *m)
{
    struct budget_report report = {.count = 0};
    service_budgets(m->r->service, &report);
    if (report.count > 0) {
        monitor_expect(m, "sessions", report.rows[0].used, lease_counts(m->state).sessions);
    }
    for (const struct wire_budget *row = report.rows; row < report.rows + report.count; row++) {
        monitor_expect_within(m, row->budget.chars, row->user_amount, row->used > 0, row->used);
    }
    const struct memory_use use = service_memory_use(m->r->service);
    monitor_expect_within(m, "the memory of the largest user", use.largest_bytes, 0, use.bytes);
}

static void check_rate_limits(const struct monitor *m)
{
    const uint64_t now_ms = replica_now_ms(m->w, m->r);
    struct limits_refused refused;
    for (uint32_t at = 0; limits_refused(m->r->limits, now_ms, at, &refused); at++) {
        monitor_expect_within(m, "refused requests", refused.requests, 1, UINT64_MAX);
        if (refused.kind == LIMITS_REQUESTS) {
            monitor_expect(m, "a rate limit", refused.per_second, m->w->plan.requests_per_second);
        }
    }
}

/* ------------------------------------------------------ ZooKeeper's clients */

struct listing {
    uint64_t count;
    uint64_t digest; /* Of the pairs of a session and a path, in any order. */
    uint64_t groups;
};

static void add_watch(void *context, uint64_t session, struct bytes path, bool begins_group)
{
    struct listing *listing = context;
    listing->count++;
    listing->digest += hash64_seeded(path.data, path.size, session);
    listing->groups += begins_group;
}

static struct listing list_watches(struct service *s, bool by_path)
{
    struct listing listing = {.count = 0};
    zookeeper_begin_listing(s, by_path);
    while (zookeeper_continue_listing(s, add_watch, &listing)) {
    }
    return listing;
}

static void add_client(void *context, const struct zookeeper_client *client)
{
    struct listing *listing = context;
    listing->count++;
    listing->groups += client->has_watches && client->session != 0;
}

static void check_zookeeper(const struct monitor *m)
{
    struct service *s = m->r->service;
    const struct zookeeper_counts counts = zookeeper_counts(s);
    const struct listing paths = list_watches(s, /* by_path= */ true);
    const struct listing sessions = list_watches(s, /* by_path= */ false);
    struct listing clients = {.count = 0};
    zookeeper_list_clients(s, add_client, &clients);
    monitor_expect(m, "the digest of the watches by path", paths.digest, sessions.digest);
    monitor_expect(m, "connections with watches", sessions.groups, clients.groups);
    monitor_expect(m, "connections", clients.count, counts.connections);
    /* The watches of a closed connection still count until they are freed. */
    monitor_expect_within(m, "watches", paths.count, 0, counts.watches);
    monitor_expect_within(m, "watched paths", paths.groups, 0, counts.watched_paths);
}

void monitor_check(struct world *w, const struct replica *r)
{
    const struct monitor m = {.w = w, .r = r, .state = service_state(r->service)};
    const struct bytes root = BYTES_LITERAL(LEASE_ROOT);
    monitor_expect(&m, "root's right to see users",
                   service_shows_users(r->service, root, /* identified= */ true), true);
    check_locks(&m);
    check_sessions(&m);
    check_overview(&m, service_viewer(r->service, root, /* identified= */ true));
    monitor_check_console(&m, service_viewer(r->service, root, /* identified= */ true));
    check_budgets(&m);
    if (r->limits != NULL) {
        check_rate_limits(&m);
    }
    if (w->hooks != NULL && w->hooks->zookeeper != NULL) {
        check_zookeeper(&m);
    }
}
