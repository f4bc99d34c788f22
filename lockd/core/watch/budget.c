/* SPDX-License-Identifier: Apache-2.0
 *
 * budget.c -- admits watches by the shares of their principal and their connection.
 *
 * Watches of one name share its memory.  A share counts it for each watch, so that it doesn't
 * depend on the order of arrival.
 */
#include "lockd/core/watch/watch.h"

#include "lockd/core/access/access.h"
#include "lockd/core/access/budgets.h"
#include "lockd/core/access/shortage.h"
#include "lockd/core/base/core.h"
#include "lockd/core/base/exceeded.h"
#include "lockd/core/watch/watches.h"

#include "paxos/base/pure.h"

enum { WATCH_BYTES = 256 }; /* Of a watch, its interest and its target, without the name. */

const struct shares *watches_sizes(const struct service *s)
{
    return &s->watches->sizes;
}

/* `request` has the limit, and what is used and wanted. */
static bool admits(const struct service *s, const struct watch_asker *asker,
                   const struct shares *all, struct share_request request)
{
    if (request.used + request.wanted <= request.limit) {
        return true;
    }
    const struct bytes principal = access_name(s, asker->principal);
    const struct share *user = share_find(all, &all->whole, principal);
    request.user = share_amount(user);
    request.part =
        share_amount(share_find(all, user, bytes_of(&asker->client, sizeof asker->client)));
    request.is_operator = service_has_reserve(s, principal, asker->identified);
    return shares_admit(&request);
}

static bool refuse(struct service *s, const struct watch_asker *asker, enum service_limit limit,
                   uint64_t value)
{
    exceeded_set(s, reply_add(s, asker->client, asker->tag, OP_WATCH_ADD, SERVICE_OVERLOADED),
                 limit, value);
    return false;
}

static struct share *share_of(const struct service *s, struct shares *all,
                              const struct watch_asker *asker)
{
    struct share *user = share_make(all, &all->whole, access_name(s, asker->principal));
    return share_make_numbered(all, user, asker->client);
}

struct share *watch_budget_queue(struct service *s, const struct watch_asker *asker, size_t bytes)
{
    struct shares *all = &s->watches->queued;
    const struct share_request request = {
        .limit = PAGES_BYTES_MAX, .used = all->whole.amount, .wanted = bytes};
    if (!admits(s, asker, all, request)) {
        refuse(s, asker, SERVICE_LIMIT_WATCH_QUEUE, PAGES_BYTES_MAX);
        return NULL;
    }
    struct share *share = share_of(s, all, asker);
    share_add(share, bytes);
    return share;
}

bool watch_budget_admit(struct service *s, const struct watch_asker *asker, uint32_t count)
{
    const struct watches *all = s->watches;
    const struct share_request watches = {
        .limit = s->config.watches_max, .used = all->by_id.count, .wanted = count};
    if (!admits(s, asker, &all->counts, watches)) {
        return refuse(s, asker, SERVICE_LIMIT_WATCHES, watches.limit);
    }
    if ((s->shortages & PAXOS_MEMORY_LOW) == 0) {
        return true;
    }
    const uint64_t bytes =
        share_amount(share_find(&all->sizes, &all->sizes.whole, access_name(s, asker->principal)));
    return !shortage_is_caused_by(s, bytes) ||
           refuse(s, asker, SERVICE_LIMIT_WATCH_BYTES, bytes >> 20 << 20);
}

void watch_budget_add(struct service *s, const struct watch_asker *asker, const struct watch *w)
{
    struct watcher *c = w->interest->watcher;
    if (c->count_share == NULL) {
        c->count_share = share_of(s, &s->watches->counts, asker);
        c->size_share = share_of(s, &s->watches->sizes, asker);
    }
    share_add(c->count_share, 1);
    share_add(c->size_share, WATCH_BYTES + watch_path(w).size);
}

/* A watcher that is gone may have the same shares as its client's new one. */
void watch_budget_remove(struct service *s, const struct watch *w)
{
    struct watcher *c = w->interest->watcher;
    (void)share_subtract(&s->watches->counts, c->count_share, 1);
    (void)share_subtract(&s->watches->sizes, c->size_share, WATCH_BYTES + watch_path(w).size);
    if (c->count == 1) {
        c->count_share = c->size_share = NULL;
    }
}

void watches_report(const struct service *s, struct budget_report *report)
{
    const struct watches *all = s->watches;
    budget_report_add(report, "watches", all->by_id.count, s->config.watches_max,
                      share_part(&all->counts.whole, 0));
}
