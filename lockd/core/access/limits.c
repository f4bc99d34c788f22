/* SPDX-License-Identifier: Apache-2.0
 *
 * limits.c -- token buckets of principals.
 *
 * A bucket is one number: the time at which it will be full again.  Using something moves that
 * time into the future, by as long as the limit takes to allow it again.  A full bucket needs
 * no memory, so accounts of silent principals are reused.
 *
 * Refused clients are queued (limits.h), because a plain token bucket gives each token to the
 * request that happens to arrive next.  Clients that wait as they are told would then starve beside
 * clients that retry all the time.
 *
 * The size of a message is computed from its strings, because only the connection's thread sees the
 * bytes on the wire.
 *
 * A connection beyond its limit is read as often as any other, because its KeepAlives wait behind
 * its other requests.  By default there are no limits: they would punish one busy connection,
 * although it costs no more than many quiet ones.
 */
#include "lockd/core/access/limits.h"

#include "lease/types.h"
#include "paxos/base/hash.h"
#include "paxos/base/hash_table.h"
#include "paxos/base/list.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

enum {
    BUCKETS = 4096, /* Of the hash table of accounts. */
    SLOTS_PER_BUCKET = 8, /* A client's retry slot is one of this many in the table. */
    MEAN_DIVISOR = 16,    /* A request moves the mean by the difference divided by this. */
};

#define MS_NS UINT64_C(1000000)
#define BURST_NS (1000 * MS_NS) /* The time for which a full bucket lasts. */

struct account {
    struct hash_link by_principal;
    struct list used; /* In limits.used, unless it has a rule of its own. */
    uint64_t per_second[LIMITS_KINDS];
    uint64_t full_ns[LIMITS_KINDS];
    uint64_t upkeep_ns[LIMITS_KINDS]; /* Like `full_ns`, for upkeep alone, at half the rate. */
    uint64_t mean_ns[LIMITS_KINDS];   /* How long the limits take to allow another request. */
    uint64_t queue_ns; /* The latest retry time given to a refused client. */
    uint64_t period;   /* The last period with a refusal. */
    uint32_t reported; /* Index in limits.refused of that period. */
    uint8_t size;
    uint8_t principal[LEASE_PRINCIPAL_MAX];
};

/* A refused client's position in its principal's queue of retries, as the time at which its
 * turn is due. */
struct retry_slot {
    uint64_t client;
    uint64_t due_ns;  /* 0: the client isn't queued. */
    uint64_t told_ns; /* When its last refused request may come back. */
};

struct refused {
    uint64_t requests;
    uint64_t per_second;
    enum limits_kind kind;
    bool delayed;
    uint8_t size;
    uint8_t principal[LEASE_PRINCIPAL_MAX];
};

/* Refusals of one period.  Element LIMITS_REPORTED_MAX counts those of all further
 * principals. */
struct period {
    uint64_t number;
    uint32_t count;
    struct refused refused[LIMITS_REPORTED_MAX + 1];
};

struct limits {
    struct hash_table accounts; /* Of a fixed size. */
    struct hash_link *buckets[BUCKETS];
    struct list used; /* The account that was used last comes first. */
    struct account ruled[LIMITS_RULES_MAX];
    uint32_t ruled_count;
    bool has_default;
    uint64_t default_per_second[LIMITS_KINDS];
    uint32_t active_count;
    struct period now, before;
    struct retry_slot slots[LIMITS_RETRY_SLOTS];
    struct account active[LIMITS_ACTIVE_MAX];
};

/* ----------------------------------------------------------------- accounts */

static bool has_principal(const struct hash_link *link, const void *principal)
{
    const struct account *a = HASH_ELEMENT(link, const struct account, by_principal);
    return bytes_equal(bytes_of(a->principal, a->size), *(const struct bytes *)principal);
}

static struct account *find(struct limits *l, struct bytes principal)
{
    struct hash_link *link = hash_table_find(
        &l->accounts, hash64(principal.data, principal.size), has_principal, &principal);
    return link == NULL ? NULL : HASH_ELEMENT(link, struct account, by_principal);
}

static void begin(struct limits *l, struct account *a, struct bytes principal,
                  const uint64_t per_second[LIMITS_KINDS])
{
    assert(principal.size > 0 && principal.size <= LEASE_PRINCIPAL_MAX);
    *a = (struct account){.size = (uint8_t)principal.size};
    memcpy(a->principal, principal.data, principal.size);
    memcpy(a->per_second, per_second, sizeof a->per_second);
    list_init(&a->used);
    hash_table_add(&l->accounts, &a->by_principal, hash64(a->principal, a->size));
}

static bool is_full(const struct account *a, uint64_t now_ns)
{
    return a->full_ns[LIMITS_REQUESTS] <= now_ns && a->full_ns[LIMITS_BYTES] <= now_ns;
}

/* Returns an account for a principal without a rule of its own.  If the one that was silent
 * longest needs none any more, or all are in use, it gives way. */
static struct account *open_account(struct limits *l, struct bytes principal, uint64_t now_ns)
{
    struct account *a = LIST_ELEMENT(l->used.prev, struct account, used);
    if (l->active_count == LIMITS_ACTIVE_MAX || (!list_empty(&l->used) && is_full(a, now_ns))) {
        list_remove(&a->used);
        hash_table_remove(&l->accounts, &a->by_principal, hash64(a->principal, a->size));
    } else {
        a = &l->active[l->active_count++];
    }
    begin(l, a, principal, l->default_per_second);
    return a;
}

/* Returns the principal's account, or NULL if the principal has no limits. */
static struct account *account_of(struct limits *l, struct bytes principal, uint64_t now_ns)
{
    struct account *a = find(l, principal);
    if (a == NULL) {
        if (!l->has_default || principal.size == 0 ||
            bytes_equal(principal, bytes_of(LEASE_ROOT, sizeof LEASE_ROOT - 1))) {
            return NULL;
        }
        a = open_account(l, principal, now_ns);
    }
    if (a < l->ruled || a >= l->ruled + LIMITS_RULES_MAX) {
        list_remove(&a->used);
        list_push_front(&l->used, &a->used);
    }
    return a;
}

size_t limits_size(void)
{
    return sizeof(struct limits);
}

struct limits *limits_init(void *memory, const struct limits_rule *rules, uint32_t count)
{
    struct limits *l = memory;
    assert(count <= LIMITS_RULES_MAX);
    l->accounts = (struct hash_table){.first = l->buckets, .buckets = BUCKETS};
    list_init(&l->used);
    for (uint32_t i = 0; i < count; i++) {
        if (bytes_equal(rules[i].principal, bytes_of("*", 1))) {
            l->has_default = true;
            memcpy(l->default_per_second, rules[i].per_second, sizeof l->default_per_second);
        } else {
            begin(l, &l->ruled[l->ruled_count++], rules[i].principal, rules[i].per_second);
        }
    }
    return l;
}

/* ------------------------------------------------------------------ buckets */

/* Returns how long the limit takes to allow this amount, or 0 if there is no limit. */
static uint64_t cost_ns(const struct account *a, enum limits_kind kind, uint64_t amount)
{
    return a->per_second[kind] == 0 ? 0 : amount * BURST_NS / a->per_second[kind];
}

static void use(struct account *a, enum limits_kind kind, uint64_t amount, uint64_t now_ns)
{
    a->full_ns[kind] = max_of(a->full_ns[kind], now_ns) + cost_ns(a, kind, amount);
    a->mean_ns[kind] += cost_ns(a, kind, amount) / MEAN_DIVISOR;
}

/* Upkeep counts only as far as it uses at most half of the limit.  So it at most doubles the
 * time for another request. */
static void use_for_upkeep(struct account *a, enum limits_kind kind, uint64_t amount,
                           uint64_t now_ns)
{
    const uint64_t upkeep_ns = max_of(a->upkeep_ns[kind], now_ns) + 2 * cost_ns(a, kind, amount);
    if (upkeep_ns <= now_ns + BURST_NS) {
        const uint64_t mean_ns = a->mean_ns[kind];
        a->upkeep_ns[kind] = upkeep_ns;
        use(a, kind, amount, now_ns);
        a->mean_ns[kind] = min_of(a->mean_ns[kind], max_of(mean_ns, 2 * cost_ns(a, kind, 1)));
    }
}

/* When the bucket has enough.  What is larger than a bucket needs a full one. */
static uint64_t enough_at_ns(const struct account *a, enum limits_kind kind, uint64_t amount,
                             uint64_t now_ns)
{
    const uint64_t needed_ns = min_of(cost_ns(a, kind, amount), BURST_NS);
    const uint64_t at_ns = max_of(a->full_ns[kind], now_ns) + needed_ns;
    return at_ns > BURST_NS ? at_ns - BURST_NS : 0;
}

static void accept(struct account *a, uint64_t bytes, uint64_t now_ns)
{
    a->mean_ns[LIMITS_REQUESTS] -= a->mean_ns[LIMITS_REQUESTS] / MEAN_DIVISOR;
    a->mean_ns[LIMITS_BYTES] -= a->mean_ns[LIMITS_BYTES] / MEAN_DIVISOR;
    use(a, LIMITS_REQUESTS, 1, now_ns);
    use(a, LIMITS_BYTES, bytes, now_ns);
}

/* ----------------------------------------------------------------- refusals */

/* Returns the client's retry slot.  A client without one takes over the slot that is due first
 * in its hash bucket, because that slot's client has probably gone. */
static struct retry_slot *slot_of(struct limits *l, uint64_t client)
{
    const uint64_t table_bucket =
        hash64(&client, sizeof client) % (LIMITS_RETRY_SLOTS / SLOTS_PER_BUCKET);
    struct retry_slot *slots = &l->slots[table_bucket * SLOTS_PER_BUCKET];
    struct retry_slot *first = slots;
    for (uint32_t i = 0; i < SLOTS_PER_BUCKET; i++) {
        if (slots[i].client == client) {
            return &slots[i];
        }
        first = slots[i].due_ns < first->due_ns ? &slots[i] : first;
    }
    *first = (struct retry_slot){.client = client};
    return first;
}

/* How long new requests must leave the bucket alone, for refused clients that come back.  Those
 * may be late, so half of their time is enough. */
static uint64_t reserved_ns(const struct account *a, uint64_t now_ns)
{
    return a->queue_ns > now_ns ? min_of((a->queue_ns - now_ns) / 2, BURST_NS / 2) : 0;
}

/* Returns when a refused client should retry.  The client joins the end of its principal's
 * queue, or keeps its position while its turn isn't due yet.  Its further requests are spread
 * out behind that position, within LIMITS_RETRY_MS. */
static uint64_t retry_after_ms(struct account *a, struct retry_slot *slot, uint64_t enough_ns,
                               uint64_t now_ns)
{
    const uint64_t mean_ns = max_of(a->mean_ns[LIMITS_REQUESTS], a->mean_ns[LIMITS_BYTES]);
    const uint64_t step_ns = max_of(mean_ns, cost_ns(a, LIMITS_REQUESTS, 1));
    const uint64_t from_ns = max_of(enough_ns, now_ns);
    if (slot->due_ns <= now_ns) {
        a->queue_ns =
            min_of(max_of(a->queue_ns + step_ns, from_ns), from_ns + LIMITS_RETRY_QUEUE_MS * MS_NS);
        slot->due_ns = slot->told_ns = a->queue_ns;
    } else {
        const uint64_t first_ns = max_of(slot->due_ns, from_ns);
        const uint64_t next_ns = max_of(slot->told_ns + step_ns, first_ns);
        slot->told_ns = next_ns > first_ns + LIMITS_RETRY_MS * MS_NS ? first_ns : next_ns;
    }
    const uint64_t longest_ns = max_of(from_ns - now_ns, LIMITS_RETRY_MS * MS_NS);
    const uint64_t wait_ns = min_of(slot->told_ns - now_ns, longest_ns);
    return max_of((wait_ns + MS_NS - 1) / MS_NS, 1);
}

static void update_period(struct limits *l, uint64_t now_ms)
{
    const uint64_t number = now_ms / LIMITS_PERIOD_MS + 1;
    if (number != l->now.number) {
        l->before = l->now.number + 1 == number ? l->now : (struct period){.count = 0};
        l->now = (struct period){.number = number};
    }
}

static uint64_t refused_before(const struct limits *l, const struct account *a)
{
    for (uint32_t i = 0; i < l->before.count; i++) {
        const struct refused *r = &l->before.refused[i];
        if (bytes_equal(bytes_of(r->principal, r->size), bytes_of(a->principal, a->size))) {
            return r->requests;
        }
    }
    return 0;
}

/* Counts a refusal.  True: it should be reported. */
static bool count_refusal(struct limits *l, struct account *a, enum limits_kind kind)
{
    const bool is_first = a->period != l->now.number;
    const bool report = is_first && l->now.count < LIMITS_REPORTED_MAX;
    if (is_first) {
        a->period = l->now.number;
        a->reported = report ? l->now.count++ : LIMITS_REPORTED_MAX;
    }
    struct refused *r = &l->now.refused[a->reported];
    r->requests++;
    if (report) {
        r->kind = kind;
        r->per_second = a->per_second[kind];
        r->size = a->size;
        memcpy(r->principal, a->principal, a->size);
    }
    return report;
}

/* ---------------------------------------------------------------- interface */

/* Requests that keep or free something, and the one by which clients find the master. */
static bool is_never_refused(enum operation op)
{
    return operation_is(op, OP_IS_UPKEEP | OP_FREES) || op == OP_WATCH_REMOVE ||
           op == OP_CELL_STATUS;
}

/* Returns whether a request may be accepted now.  `enough_ns` is the time at which the buckets
 * have enough for the request.  The queue of retries matters only while refused clients are
 * waiting. */
static bool may_accept(struct limits *l, const struct account *a, uint64_t client,
                       uint64_t enough_ns, uint64_t now_ns)
{
    if (enough_ns > now_ns || a->queue_ns <= now_ns) {
        return enough_ns <= now_ns;
    }
    struct retry_slot *slot = slot_of(l, client);
    const bool is_due = slot->due_ns != 0 && slot->due_ns <= now_ns;
    if (!is_due && enough_ns + reserved_ns(a, now_ns) > now_ns) {
        return false;
    }
    slot->due_ns = 0;
    return true;
}

bool limits_admit(struct limits *l, uint64_t now_ms, const struct limits_request *request,
                  struct limits_refusal *ret_refusal)
{
    const uint64_t now_ns = now_ms * MS_NS;
    struct account *a = account_of(l, request->principal, now_ns);
    if (a == NULL) {
        return true;
    }
    if (is_never_refused(request->op)) {
        use_for_upkeep(a, LIMITS_REQUESTS, 1, now_ns);
        use_for_upkeep(a, LIMITS_BYTES, request->bytes, now_ns);
        return true;
    }
    const uint64_t requests_ns = enough_at_ns(a, LIMITS_REQUESTS, 1, now_ns);
    const uint64_t bytes_ns = enough_at_ns(a, LIMITS_BYTES, request->bytes, now_ns);
    const uint64_t enough_ns = max_of(requests_ns, bytes_ns);
    if (may_accept(l, a, request->client, enough_ns, now_ns)) {
        accept(a, request->bytes, now_ns);
        return true;
    }
    const enum limits_kind kind = bytes_ns > requests_ns ? LIMITS_BYTES : LIMITS_REQUESTS;
    update_period(l, now_ms);
    const bool report = count_refusal(l, a, kind);
    *ret_refusal = (struct limits_refusal){
        .kind = kind,
        .per_second = a->per_second[kind],
        .retry_ms = retry_after_ms(a, slot_of(l, request->client), enough_ns, now_ns),
        .report = report,
        .before = report ? refused_before(l, a) : 0,
    };
    return false;
}

bool limits_reserve(struct limits *l, uint64_t now_ms, struct bytes principal, size_t bytes,
                    struct limits_refusal *ret_delay)
{
    const uint64_t now_ns = now_ms * MS_NS;
    struct account *a = account_of(l, principal, now_ns);
    if (a == NULL) {
        return true;
    }
    for (enum limits_kind kind = 0; kind < LIMITS_KINDS; kind++) {
        a->full_ns[kind] = min_of(a->full_ns[kind], now_ns + BURST_NS + LIMITS_PERIOD_MS * MS_NS);
    }
    const uint64_t requests_ns = enough_at_ns(a, LIMITS_REQUESTS, 1, now_ns);
    const uint64_t bytes_ns = enough_at_ns(a, LIMITS_BYTES, bytes, now_ns);
    const uint64_t enough_ns = max_of(requests_ns, bytes_ns);
    accept(a, bytes, now_ns);
    if (enough_ns <= now_ns) {
        return true;
    }
    const enum limits_kind kind = bytes_ns > requests_ns ? LIMITS_BYTES : LIMITS_REQUESTS;
    update_period(l, now_ms);
    const bool report = count_refusal(l, a, kind);
    l->now.refused[a->reported].delayed = true;
    *ret_delay = (struct limits_refusal){
        .kind = kind,
        .per_second = a->per_second[kind],
        .retry_ms = (enough_ns - now_ns + MS_NS - 1) / MS_NS,
        .report = report,
        .before = report ? refused_before(l, a) : 0,
    };
    return false;
}

void limits_replied(struct limits *l, uint64_t now_ms, struct bytes principal,
                    enum operation op, size_t bytes)
{
    const uint64_t now_ns = now_ms * MS_NS;
    struct account *a = account_of(l, principal, now_ns);
    if (a == NULL) {
        return;
    }
    if (is_never_refused(op)) {
        use_for_upkeep(a, LIMITS_BYTES, bytes, now_ns);
    } else {
        use(a, LIMITS_BYTES, bytes, now_ns);
    }
}

bool limits_refused(struct limits *l, uint64_t now_ms, uint32_t at,
                    struct limits_refused *ret_refused)
{
    update_period(l, now_ms);
    const struct period *p = l->before.count > 0 ? &l->before : &l->now;
    if (at >= p->count) {
        return false;
    }
    const struct refused *r = &p->refused[at];
    *ret_refused = (struct limits_refused){.principal = bytes_of(r->principal, r->size),
                                           .kind = r->kind,
                                           .per_second = r->per_second,
                                           .requests = r->requests,
                                           .delayed = r->delayed};
    return true;
}
