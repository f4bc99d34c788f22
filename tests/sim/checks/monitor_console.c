/* SPDX-License-Identifier: Apache-2.0
 *
 * The searches of the web console, in steps so small that each call continues from a cursor.
 */
#include "lease/browse.h"
#include "paxos/base/hash.h"
#include "tests/sim/checks/monitor_internal.h"

enum { STEPS = 2, REVISIONS = 16 /* Of the history, only the last are compared. */ };

struct sums {
    const struct monitor *m;
    uint64_t sessions, opens, waiting, waiting_in_queues;
};

static bool add_lock(void *context, const struct lease_brief_lock *lock)
{
    struct sums *sums = context;
    struct lease_locked_node node;
    monitor_expect(sums->m, "a locked node", lease_locked_node(sums->m->state, lock->path, &node),
                   true);
    monitor_expect(sums->m, "the waiters of a lock", lock->waiting, node.lock.waiting);
    sums->waiting += lock->waiting;
    return true;
}

static void add_claim(void *context, const struct lease_brief_claim *claim)
{
    struct sums *sums = context;
    monitor_expect_within(sums->m, "the number of a claim", claim->number, 1,
                          lease_last_claim_number(sums->m->state));
    sums->waiting_in_queues += claim->waits;
}

static void add_open(void *context, struct bytes path)
{
    (void)path;
    ((struct sums *)context)->opens++;
}

static bool add_session(void *context, uint64_t session, struct bytes label, struct bytes principal)
{
    (void)label;
    (void)principal;
    struct sums *sums = context;
    sums->sessions++;
    lease_session_opens(sums->m->state, session, UINT32_MAX, add_open, sums);
    return true;
}

static void check_searches(const struct monitor *m, const struct lease_reader *root)
{
    const struct lease_counts counts = lease_counts(m->state);
    struct sums sums = {.m = m};
    uint64_t lock = 0, session = 0;
    struct lease_claim_cursor claim = {0};
    while (lease_browse_locks(m->state, &lock, STEPS, root, add_lock, &sums)) {
    }
    while (lease_browse_queues(m->state, &claim, STEPS, root, add_claim, &sums)) {
    }
    while (lease_browse_sessions(m->state, &session, STEPS, add_session, &sums)) {
    }
    monitor_expect(m, "waiters", sums.waiting, counts.waiting);
    monitor_expect(m, "waiters in queues", sums.waiting_in_queues, counts.waiting);
    /* A session that has ended still counts until its holdings are cleared. */
    if (!lease_has_leftovers(m->state)) {
        monitor_expect(m, "sessions", sums.sessions, counts.sessions);
        monitor_expect(m, "open nodes", sums.opens, counts.opens);
    }
}

/* ------------------------------------------------------------------ history */

struct events {
    uint64_t above; /* A revision. */
    uint64_t digest;
    bool is_complete;
};

static bool add_event(void *context, const struct lease_event *event)
{
    struct events *events = context;
    events->is_complete = event->revision <= events->above;
    if (!events->is_complete) {
        events->digest += hash64_seeded(event->path.data, event->path.size, event->revision);
    }
    return !events->is_complete;
}

static void check_history(const struct monitor *m)
{
    const uint64_t revision = lease_position(m->state).revision;
    const uint64_t floor = lease_history_floor(m->state);
    const uint64_t above = revision - floor > REVISIONS ? revision - REVISIONS : floor;
    struct events forward = {.above = above}, backward = {.above = above};
    struct lease_history_place place = lease_history_seek(m->state, above);
    struct lease_history_cursor cursor = lease_history_cursor_after(revision);
    for (struct lease_event event; lease_history_next(m->state, &place, &event);) {
        (void)add_event(&forward, &event);
    }
    while (!backward.is_complete && lease_browse_history(m->state, &cursor, bytes_of("", 0),
                                                         /* below= */ true, add_event, &backward)) {
    }
    monitor_expect(m, "the digest of the last events", backward.digest, forward.digest);
}

void monitor_check_console(const struct monitor *m, struct service_viewer root)
{
    const struct lease_reader reader = service_reader(&root);
    check_searches(m, &reader);
    check_history(m);
}
