/* SPDX-License-Identifier: Apache-2.0
 *
 * usage.c -- adds up how much of each budget, and how much memory, the clients use.
 */
#include "lease/session_shares.h"
#include "lease/znode/znode.h"
#include "lockd/core/access/budgets.h"
#include "lockd/core/access/shortage.h"
#include "lockd/core/base/hooks.h"
#include "lockd/core/cache/caches.h"
#include "lockd/core/watch/watches.h"
#include "lockd/core/znode/port.h"

#include "paxos/base/pure.h"

enum {
    NO_RIGHT_NAMED = 1000, /* With so many sessions it is reported... */
    NO_RIGHT_ROWS = 4,     /* ...unless so many others are. */
};

/* ------------------------------------------------------------------ budgets */

static struct wire_budget *report_sessions(const struct service *s, struct budget_report *report,
                                           const struct share *user)
{
    struct wire_budget *row = budget_report_add(report, "sessions", lease_counts(s->state).sessions,
                                                s->config.limits.sessions, user);
    if (user != NULL && bytes_equal(share_name(user), ZNODE_PRINCIPAL)) {
        row->user = ZK_TEXT("zookeeper");
        row->host = share_name(share_part(user, 0));
    }
    return row;
}

/* Visits the user at `at` of the heap, and those below it.  Few can have so many sessions. */
static void report_without_right(struct service *s, struct budget_report *report, size_t at,
                                 uint32_t *rows_left)
{
    const struct share *user = share_part(&lease_session_shares(s->state)->whole, at);
    if (share_amount(user) < NO_RIGHT_NAMED || *rows_left == 0) {
        return;
    }
    if (service_has_no_right(s, share_name(user))) {
        (at == 0 ? &report->rows[report->count - 1] : report_sessions(s, report, user))->no_right =
            true;
        --*rows_left;
    }
    report_without_right(s, report, 2 * at + 1, rows_left);
    report_without_right(s, report, 2 * at + 2, rows_left);
}

void service_budgets(struct service *s, struct budget_report *report)
{
    uint32_t rows_left = NO_RIGHT_ROWS;
    if (s->epoch == 0) {
        return;
    }
    report_sessions(s, report, share_part(&lease_session_shares(s->state)->whole, 0));
    report_without_right(s, report, 0, &rows_left);
    watches_report(s, report);
    if (SERVES_ZOOKEEPER(s)) {
        zookeeper_report(s, report);
    }
}

/* ------------------------------------------------------------------- memory */

static uint64_t zookeeper_bytes(const struct service *s)
{
    return SERVES_ZOOKEEPER(s) ? zookeeper_watch_bytes(s) : 0;
}

uint64_t hook_local_bytes(const struct service *s, struct bytes principal)
{
    const struct shares *watches = watches_sizes(s);
    return (bytes_equal(principal, connections_user(s)) ? s->connections.bytes : 0) +
           caches_bytes_of(s, principal) +
           (bytes_equal(principal, ZNODE_PRINCIPAL)
                ? zookeeper_bytes(s)
                : share_amount(share_find(watches, &watches->whole, principal)));
}

uint64_t service_local_bytes(const struct service *s)
{
    return watches_sizes(s)->whole.amount + zookeeper_bytes(s) + caches_bytes(s);
}

struct memory_use service_memory_use(const struct service *s)
{
    const struct share *watcher = share_part(&watches_sizes(s)->whole, 0);
    const struct bytes candidates[] = {lease_largest_user(s->state).principal, connections_user(s),
                                       watcher != NULL ? share_name(watcher) : ZNODE_PRINCIPAL,
                                       caches_largest_user(s), ZNODE_PRINCIPAL};
    struct memory_use use = {
        .bytes = lease_users_bytes(s->state) + service_local_bytes(s) + s->connections.bytes,
        .negligible_bytes = s->negligible};
    for (size_t i = 0; i < sizeof candidates / sizeof *candidates; i++) {
        const uint64_t bytes =
            lease_user_of(s->state, candidates[i]).bytes + hook_local_bytes(s, candidates[i]);
        if (bytes > use.largest_bytes) {
            use.largest = candidates[i];
            use.largest_bytes = bytes;
        }
    }
    return use;
}
