/* SPDX-License-Identifier: Apache-2.0
 *
 * The ledger's locks.  A holder has a different session after a migration, so the ledger
 * identifies a holder by its process, handle and token.
 */
#include "tests/sim/group/txns.h"

enum { CLAIMS_MAX = 256 };

/* Returns the number of the process from a session's label, which is "p" and that number. */
static uint32_t process_of(struct bytes label)
{
    uint64_t number = 0;
    return label.size > 1 &&
                   group_parse_number(bytes_of(label.data + 1, label.size - 1), 10, &number)
               ? (uint32_t)number
               : 0;
}

static bool lasts(const struct holding *h)
{
    return h->until_us == WORLD_NEVER;
}

/* The token of a shared holding is valid until the holding ends. */
static bool is_void(const struct applied *a, const struct lease_claim *c)
{
    struct lease_session session;
    return (c->mode == LEASE_EXCLUSIVE || c->places > 0) &&
           lease_session_get(a->cell->state, c->session, &session) && session.ended;
}

static bool mark_seen(const struct applied *a, struct node *n, const struct lease_claim *c)
{
    for (uint32_t i = n->holdings_over; i < n->holdings_count; i++) {
        struct holding *h = &n->holdings[i];
        if (lasts(h) && !h->seen && h->token == c->token && h->handle == c->handle &&
            h->process == process_of(c->label) && h->mode == c->mode &&
            h->places == c->places && h->delay_ms == c->delay_ms) {
            h->seen = true;
            if (h->void_us == WORLD_NEVER && is_void(a, c)) {
                h->void_us = a->cell->world.now_us;
            }
            return true;
        }
    }
    return false;
}

/* A cleanup may clear both closed and expired sessions, so only its events show which it was. */
static bool fails_in_cleanup(const struct applied *a, const struct node *n, const struct holding *h)
{
    const struct lease_state *l = a->cell->state;
    const uint64_t revision = lease_position(l).revision;
    if (lease_history_floor(l) == revision) {
        return false; /* The history has dropped these events, so the milder checks apply. */
    }
    struct lease_history_place place = lease_history_seek(l, revision - 1);
    struct lease_event e;
    bool failed = false;
    while (lease_history_next(l, &place, &e)) {
        failed |= e.change == LEASE_RELEASED && e.failed && e.token == h->token &&
                  e.delay_ms == h->delay_ms && bytes_equal(e.path, bytes_of_string(n->path));
    }
    return failed;
}

static void end_holding(const struct applied *a, const struct node *n, struct holding *h,
                        bool restored)
{
    struct world *w = &a->cell->world;
    const bool failed = a->command->type == LEASE_CMD_SESSION_EXPIRE || a->order != NULL ||
                        (a->command->type == LEASE_CMD_CLEANUP && fails_in_cleanup(a, n, h));
    world_trace(w->outer, WORLD_ITSELF, "ledger", "%s  p%u %s token %" PRIu64, n->path,
                h->process, failed ? "loses" : "releases", h->token);
    h->until_us = w->now_us;
    if (!restored && a->command->type == LEASE_CMD_RELEASE) {
        sometimes_if(shares_reserve(a->cell->group, n), release_passes_twophase);
        shares_released(a->cell->group, n);
    }
    if (!failed || restored) {
        return;
    }
    const struct group_plan *plan = &a->cell->group->plan;
    if (!plan->user_faults && !plan->cell_faults && plan->losses == 0 &&
        !holds_closed_lately(a->cell->group, h->process)) {
        world_fail(w, "healthy", "p%u loses `%s' at %s", h->process, n->path, a->cell->name);
    }
    sometimes_if(a->order != NULL, holder_fails_at_take);
    /* The master's clock may be fast, and counts whole milliseconds. */
    const uint64_t delay_us = h->delay_ms * WORLD_MS;
    h->closed_until_us =
        delay_us == 0 ? 0 : w->now_us + delay_us - delay_us / 100 - 2 * WORLD_MS;
}

static void check_grant(const struct applied *a, const struct node *n,
                        const struct lease_claim *c)
{
    struct world *w = &a->cell->world;
    uint32_t holders = 0, delayed = 0;
    bool exclusive = c->mode == LEASE_EXCLUSIVE;
    for (uint32_t i = n->holdings_over; i < n->holdings_count; i++) {
        const struct holding *h = &n->holdings[i];
        holders += lasts(h);
        delayed += h->closed_until_us > w->now_us;
        exclusive |= lasts(h) && h->mode == LEASE_EXCLUSIVE;
    }
    /* Of a mover's orders, only a seal may grant a lock: it ends the reservations of a lost
     * coordinator, which may have blocked a waiter. */
    if (a->order != NULL && a->order->step != GROUP_SEAL) {
        world_fail(w, "moved", "`%s' has another holder after an order to %s", n->path,
                   a->cell->name);
    }
    if (shares_reserve(a->cell->group, n)) {
        world_fail(w, "exclusion", "%s grants `%s' while it is reserved", a->cell->name,
                   n->path);
    }
    if (c->places > 0 ? holders >= c->places : exclusive && holders > 0) {
        world_fail(w, "exclusion", "%s grants `%s' beside %u holders", a->cell->name, n->path,
                   holders);
    }
    if (c->places > 0 ? holders + delayed >= c->places : delayed > 0) {
        world_fail(w, "lock-delay", "%s grants `%s' during a lock-delay", a->cell->name,
                   n->path);
    }
    if (c->token < n->highest_token + (holders == 0)) {
        world_fail(w, "token", "%s grants `%s' with token %" PRIu64 " after %" PRIu64,
                   a->cell->name, n->path, c->token, n->highest_token);
    }
}

static void add_holding(const struct applied *a, struct node *n, const struct lease_claim *c)
{
    struct world *w = a->cell->world.outer;
    world_trace(w, WORLD_ITSELF, "ledger", "%s  p%u holds token %" PRIu64, n->path,
                process_of(c->label), c->token);
    n->highest_token = c->token > n->highest_token ? c->token : n->highest_token;
    n->holdings = sim_resize(n->holdings, (n->holdings_count + 1) * sizeof *n->holdings);
    n->holdings[n->holdings_count++] = (struct holding){.process = process_of(c->label),
                                                        .token = c->token,
                                                        .handle = c->handle,
                                                        .mode = c->mode,
                                                        .places = c->places,
                                                        .delay_ms = c->delay_ms,
                                                        .from_us = w->now_us,
                                                        .until_us = WORLD_NEVER,
                                                        .void_us = WORLD_NEVER};
}

void ledger_compare_lock(const struct applied *a, struct node *n, bool restored)
{
    static struct lease_claim claims[CLAIMS_MAX];
    bool is_new[CLAIMS_MAX];
    uint32_t count = 0;
    bool more = false;
    if (lease_claims(a->cell->state, bytes_of_string(n->path), /* skip= */ 0, CLAIMS_MAX,
                     claims, &count, &more) != LEASE_OK) {
        count = 0;
    }
    n->unlocked_us = n->locked || n->waiters > 0 ? a->cell->world.now_us : n->unlocked_us;
    n->locked = count > 0 && (claims[0].held || claims[0].delayed);
    n->waiters = 0;
    for (uint32_t i = 0; i < count; i++) {
        is_new[i] = claims[i].held && !mark_seen(a, n, &claims[i]);
        n->waiters += !claims[i].held && !claims[i].delayed;
    }
    sometimes_if(n->waiters > 0 && !n->locked && shares_reserve(a->cell->group, n),
                 waiter_kept_by_twophase);
    for (uint32_t i = n->holdings_over; i < n->holdings_count; i++) {
        struct holding *h = &n->holdings[i];
        if (lasts(h) && !h->seen) {
            end_holding(a, n, h, restored);
        }
        h->seen = false;
        h->closed_until_us = restored ? 0 : h->closed_until_us;
        n->holdings_over +=
            i == n->holdings_over && !lasts(h) && h->closed_until_us <= a->cell->world.now_us;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (is_new[i] && !restored) {
            check_grant(a, n, &claims[i]);
        }
        if (is_new[i]) {
            add_holding(a, n, &claims[i]);
        }
    }
}

bool node_was_held(const struct node *n, uint64_t token, uint64_t since_us)
{
    bool found = false;
    for (uint32_t i = 0; i < n->holdings_count; i++) {
        found |= n->holdings[i].token == token && n->holdings[i].until_us >= since_us &&
                 n->holdings[i].void_us >= since_us;
    }
    return found;
}

bool node_stayed_held(const struct node *n, uint64_t token, uint64_t since_us)
{
    bool found = false;
    for (uint32_t i = n->holdings_over; i < n->holdings_count; i++) {
        const struct holding *h = &n->holdings[i];
        found |= h->token == token && h->from_us < since_us && lasts(h) &&
                 h->void_us == WORLD_NEVER;
    }
    return found;
}

bool node_is_held_by(const struct node *n, uint64_t token, uint32_t process)
{
    bool found = false;
    for (uint32_t i = n->holdings_over; i < n->holdings_count; i++) {
        const struct holding *h = &n->holdings[i];
        found |= h->token == token && h->process == process && lasts(h);
    }
    return found;
}

uint32_t node_holders(const struct node *n)
{
    uint32_t count = 0;
    for (uint32_t i = n->holdings_over; i < n->holdings_count; i++) {
        count += lasts(&n->holdings[i]);
    }
    return count;
}
