/* SPDX-License-Identifier: Apache-2.0
 *
 * budgets.c -- collects the budgets for cell.status, and tells the connections who a client is.
 */
#include "lockd/loop/internal.h"

#include "lease/znode/znode.h"
#include "lockd/os/headroom.h"

#include <string.h>

static struct bytes principal_of(const struct loop *l, uint64_t client, bool *ret_identified)
{
    const char *principal = clients_principal(l->clients, client);
    *ret_identified = identity_is_own(identities_find(clients_identities(l->clients), client));
    return bytes_of(principal, strlen(principal));
}

enum conn_standing loop_standing(void *context, uint64_t client)
{
    const struct loop *l = context;
    bool identified;
    const struct bytes principal = principal_of(l, client, &identified);
    if (principal.size == 0) {
        return CONN_ORDINARY; /* A follower doesn't learn the principals of credentials. */
    }
    return service_has_reserve(l->service, principal, identified) ? CONN_OPERATOR
           : service_has_no_right(l->service, principal)          ? CONN_NO_RIGHT
                                                                  : CONN_ORDINARY;
}

/* Other programs may use the machine's memory too.  So the budget is what clients have, and what
 * they can get before this replica refuses writes. */
static void add_memory(const struct loop *l, struct budget_report *report)
{
    const struct memory_use use = service_memory_use(l->service);
    const uint64_t used = use.bytes, reserve = headroom_reserve(l->headroom.limit);
    const uint64_t left = l->headroom.free > reserve ? l->headroom.free - reserve : 0;
    /* If something else has taken the memory, the largest user is a bystander. */
    if (used == 0 || l->headroom.limit == 0 || used + left < use.negligible_bytes) {
        return;
    }
    struct wire_budget *row =
        budget_report_add(report, "memory", used, used + left, /* user= */ NULL);
    row->user = bytes_equal(use.largest, ZNODE_PRINCIPAL) ? ZK_TEXT("zookeeper") : use.largest;
    row->user_amount = use.largest_bytes;
}

void loop_put_budgets(struct loop *l, struct bytes principal, bool identified,
                      struct wire_status *status)
{
    struct budget_report *report = &l->budgets;
    report->rows[0] = clients_budget(l->clients);
    report->count = clients_buffers_budget(l->clients, &report->rows[1]) ? 2 : 1;
    service_budgets(l->service, report);
    add_memory(l, report);
    const bool shows_users = service_shows_users(l->service, principal, identified);
    for (uint32_t i = 0; i < report->count && !shows_users; i++) {
        struct wire_budget *row = &report->rows[i];
        if (!bytes_equal(row->user, principal)) {
            row->user.size = 0;
        }
        row->host.size = 0;
    }
    status->budgets = report->rows;
    status->budgets_count = report->count;
}

void loop_put_budgets_for(struct loop *l, uint64_t client, struct wire_status *status)
{
    bool identified;
    const struct bytes principal = principal_of(l, client, &identified);
    loop_put_budgets(l, principal, identified, status);
}
