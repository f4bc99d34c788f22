/* SPDX-License-Identifier: Apache-2.0
 *
 * budgets.c -- see budgets.h.
 *
 * A session can't be taken back, because its client relies on its lease.  The cell's limit is part
 * of the replicated state machine, so the reserves of shares_admit() lie below that limit.
 */
#include "lockd/core/access/budgets.h"

#include "lease/session_shares.h"
#include "lease/znode/znode.h"
#include "lockd/core/access/operators.h"
#include "lockd/core/base/core.h"

#include "paxos/base/pure.h"

enum {
    /* A principal without any right may have the free sessions divided by this. */
    NO_RIGHT_DIVISOR = 16,
    RIGHTS_MEMOS = 256,
    RIGHTS_MEMO_MS = 1000,
    RIGHTS_WORK = 50 * 1000, /* Of one turn; see lease_acl_search(). */
    OPENING_MS = 10 * 1000,  /* See budgets_session_queued(). */
};

struct rights_memo {
    uint64_t hash; /* Of the principal. */
    uint64_t until_ms;
    bool has_no_right;
};

struct budgets {
    struct shares opening; /* Sessions on their way through the log, like lease_session_shares(). */
    uint64_t opening_until_ms;
    struct rights_memo memos[RIGHTS_MEMOS];
    uint64_t work_turn;
    int64_t work_left;
};

/* -------------------------------------------------------------------- users */

bool service_has_reserve(const struct service *s, struct bytes principal, bool identified)
{
    return bytes_equal(principal, bytes_of(LEASE_ROOT, strlen(LEASE_ROOT))) ||
           (identified && service_lists_operator(s, principal));
}

bool service_shows_users(const struct service *s, struct bytes principal, bool identified)
{
    const struct bytes lists = bytes_of("acl", 3);
    /* A replica without its state can't know whether the cell has access lists. */
    return (!s->stateless && !s->awaits_lists && is_unrestricted(s, principal)) ||
           service_has_reserve(s, principal, identified) ||
           (lease_acl_at(s->state, lists, LEASE_CHANGE).size > 0 &&
            lease_check_right(s->state, lists, principal, LEASE_CHANGE) == LEASE_OK);
}

bool service_has_no_right(struct service *s, struct bytes principal)
{
    struct budgets *all = s->budgets;
    const uint64_t hash = table_hash_path(s, principal);
    struct rights_memo *memo = &all->memos[hash % RIGHTS_MEMOS];
    if (all->work_turn != s->turn) {
        all->work_turn = s->turn;
        all->work_left = RIGHTS_WORK;
    }
    if ((memo->hash != hash || s->now_ms >= memo->until_ms) && all->work_left > 0) {
        *memo = (struct rights_memo){
            .hash = hash,
            .until_ms = s->now_ms + RIGHTS_MEMO_MS,
            .has_no_right = !bytes_equal(principal, ZNODE_PRINCIPAL) &&
                            lease_has_no_right(s->state, principal, &all->work_left) &&
                            !service_lists_operator(s, principal),
        };
    }
    return memo->hash == hash && memo->has_no_right;
}

/* ----------------------------------------------------------------- sessions */

/* The limit that, with both reserves, makes up the cell's. */
static uint64_t sessions_limit(const struct service *s)
{
    enum { RESERVED = SHARES_FOR_OPERATORS / SHARES_RESERVE + 1 };
    const uint64_t most = s->config.limits.sessions;
    return most - most / (SHARES_FOR_OPERATORS + RESERVED) * RESERVED;
}

static struct share *find_host(const struct shares *all, const struct lease_command *open)
{
    return share_find(all, share_find(all, &all->whole, open->principal),
                      lease_session_host(open->principal, open->label));
}

static void count_sessions(const struct shares *all, const struct lease_command *open,
                           struct share_request *request)
{
    request->used += all->whole.amount;
    request->user += share_amount(share_find(all, &all->whole, open->principal));
    request->part += share_amount(find_host(all, open));
}

bool budgets_admit_session(struct service *s, const struct lease_command *open, bool identified)
{
    struct budgets *all = s->budgets;
    struct share_request request = {.limit = sessions_limit(s), .wanted = 1};
    if (s->now_ms >= all->opening_until_ms) {
        shares_clear(&all->opening);
        all->opening_until_ms = s->now_ms + OPENING_MS;
    }
    if (request.limit == s->config.limits.sessions) {
        return true; /* It is too small for a reserve. */
    }
    count_sessions(lease_session_shares(s->state), open, &request);
    count_sessions(&all->opening, open, &request);
    /* In a group, the principal may have its rights in another cell. */
    const uint64_t divisor = s->in_group ? 1 : NO_RIGHT_DIVISOR;
    if (request.used + request.user * divisor >= request.limit &&
        service_has_no_right(s, open->principal)) {
        return false;
    }
    request.is_operator =
        request.used >= request.limit && service_has_reserve(s, open->principal, identified);
    return shares_admit(&request);
}

/* Otherwise a full queue of such commands could take the whole reserve.  A command may be dropped
 * in many places, and would then count forever, so the count starts again every OPENING_MS. */
void budgets_session_queued(struct service *s, const struct lease_command *open)
{
    struct shares *all = &s->budgets->opening;
    struct share *user = share_make(all, &all->whole, open->principal);
    share_add(share_make(all, user, lease_session_host(open->principal, open->label)), 1);
}

void budgets_session_applied(struct service *s, const struct lease_command *open)
{
    struct share *host = find_host(&s->budgets->opening, open);
    if (host != NULL) {
        (void)share_subtract(&s->budgets->opening, host, 1);
    }
}

/* ------------------------------------------------------------------- report */

struct wire_budget *budget_report_add(struct budget_report *report, const char *budget,
                                      uint64_t used, uint64_t limit, const struct share *user)
{
    assert(report->count < BUDGETS_MAX);
    struct wire_budget *row = &report->rows[report->count++];
    *row = (struct wire_budget){
        .budget = {.chars = budget, .size = strlen(budget)},
        .used = used,
        .limit = limit,
        .user = user != NULL ? share_name(user) : bytes_of("", 0),
        .user_amount = share_amount(user),
    };
    return row;
}

/* --------------------------------------------------------------------- life */

void budgets_init(struct service *s)
{
    s->budgets = module_new(s, sizeof *s->budgets);
    s->budgets->opening.allocator = table_allocator(s);
    s->budgets->work_left = RIGHTS_WORK;
}

void budgets_free(struct service *s)
{
    shares_clear(&s->budgets->opening);
    module_free(s, s->budgets, sizeof *s->budgets);
}
