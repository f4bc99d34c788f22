/* SPDX-License-Identifier: Apache-2.0
 *
 * Agents' reads: at every level, at any replica, and from the caches of sessions.
 *
 * The results are added to the history, which is checked at the end of the run
 * (tools/check/check.h).  Cached answers are also checked at once, and again whenever a command
 * is applied.  As long as a client may answer from its cache, the answer must equal the cell's
 * state (G12).
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/agents/agents_internal.h"
#include "tests/sim/checks/audit.h"
#include "tests/sim/clients/workload.h"
#include "tests/sim/world/sometimes.h"

enum {
    LIST_LIMIT = 4,
    AGES_MS_MAX = 800,
    READS_MAX = 4,     /* That a seat begins at a time. */
    HOT_NAMES = 10,    /* The first of names[], which most reads are of. */
    ROUNDED_US = 2000, /* Two clocks in milliseconds, each up to 1 ms off. */
};

/* The first three are the files of CALL_GET and CALL_PUT.  Others come and go; "never" never
 * exists. */
static const char *const names[] = {"s0",    "s1",  "s2",    "q/a",   "q",   "a",
                                    "b",     "t",   "t/e",   "p",     "h",   "d/x",
                                    "never", "",    "acl/x", "acl/y", "d",   "d/y",
                                    "o",     "o/d", "o/d/l", "o/l",   "q/d", "u"};
enum {
    ORDER_NAMES = 6, /* The last ones, which are read only in a plan with `orders`. */
    READ_NAMES = sizeof names / sizeof *names - ORDER_NAMES,
};

static struct bytes text(const char *text)
{
    return bytes_of(text, strlen(text));
}

/* ----------------------------------------------------------- acknowledged indices */

void reads_acknowledged(struct world *w, struct history_index index)
{
    struct agents *all = w->agents;
    const uint32_t count = all->acknowledged_count;
    if (index.slot == 0 ||
        (count > 0 && history_index_compare(index, all->acknowledged[count - 1].index) <= 0)) {
        return;
    }
    if (all->acknowledged_count == all->acknowledged_capacity) {
        all->acknowledged_capacity = 2 * all->acknowledged_capacity + 64;
        all->acknowledged = sim_resize(all->acknowledged,
                                       all->acknowledged_capacity * sizeof *all->acknowledged);
    }
    all->acknowledged[all->acknowledged_count++] =
        (struct acknowledged){.at_us = w->now_us, .index = index};
}

struct history_index reads_acknowledged_before(const struct world *w, uint64_t before_us)
{
    const struct agents *all = w->agents;
    uint32_t i = all->acknowledged_count;
    while (i > 0 && all->acknowledged[i - 1].at_us >= before_us) {
        i--;
    }
    return i == 0 ? (struct history_index){.slot = 0} : all->acknowledged[i - 1].index;
}

/* Allows for the replica's clock: it may run slow, and it counts milliseconds. */
uint64_t reads_as_of_us(const struct world *w, uint64_t told_us, uint64_t age_ms)
{
    const uint64_t age_us_max =
        age_ms * WORLD_MS + age_ms * WORLD_MS * PLAN_DRIFT_PPM / 1000000 + ROUNDED_US;
    return audit_timely(w) && told_us > age_us_max ? told_us - age_us_max : 0;
}

/* ----------------------------------------------------------------- cached answers */

struct lease_stat agent_stat(const struct lockd_stat *s)
{
    return (struct lease_stat){
        .kind = (enum lease_kind)s->kind,
        .instance = s->instance,
        .content_generation = s->generation,
        .lock_generation = s->lock_generation,
        .acl_generation = s->acl_generation,
        .checksum = s->checksum,
        .revision = s->revision,
        .modified_wall_ms = s->modified_ms,
        .size = s->size,
        .children = s->children,
        .lock_token = s->lock_token,
        .ephemeral = s->ephemeral,
    };
}

/* Converts the outcomes that a cached answer may have.  Returns false for all others. */
static bool outcome_of(enum lockd_rc rc, enum lease_rc *ret_rc)
{
    *ret_rc = rc == LOCKD_OK ? LEASE_OK : rc == LOCKD_E_NO_NODE ? LEASE_NO_NODE : LEASE_DENIED;
    return rc == LOCKD_OK || rc == LOCKD_E_NO_NODE || rc == LOCKD_E_DENIED;
}

/* The first part of the answer that differs from the cell's state; NULL if none does.  Fields
 * about locks are not compared: caches don't cover them. */
static const char *difference(struct world *w, const char *principal, struct bytes path,
                              bool is_get, const struct lockd_answer *answer)
{
    const struct history_request request = {.type = is_get ? HISTORY_GET : HISTORY_STAT,
                                            .principal = text(principal),
                                            .path = path,
                                            .if_generation = HISTORY_ANY,
                                            .if_instance = HISTORY_ANY};
    struct history_result now;
    enum lease_rc rc;
    audit_execute(w, &request, &now);
    const struct lease_stat cached = agent_stat(&answer->stat);
    now.stat.lock_generation = now.stat.lock_token = 0;
    if (!outcome_of(answer->rc, &rc) || rc != now.rc) {
        return "outcome";
    }
    if (rc != LEASE_OK) {
        return NULL;
    }
    const bool content_differs =
        is_get && !bytes_equal(bytes_of(answer->content, answer->content_size), now.content);
    return content_differs ? "content" : history_stat_difference(&cached, &now.stat);
}

static void check_cached(struct world *w, uint32_t agent, struct bytes path, bool is_get,
                         const struct lockd_answer *answer, const char *when)
{
    const char *what =
        audit_timely(w) ? difference(w, agent_principal(w, agent), path, is_get, answer) : NULL;
    if (what != NULL) {
        world_fail(
            w, "cache",
            "agent %u %s `%s' to %s of `%.*s' from its cache; in the cell's state at slot "
            "%" PRIu64 " the %s differs",
            agent, when, lockd_strerror(answer->rc), is_get ? "a get" : "a stat",
            (int)path.size, (const char *)path.data, audit_last(w), what);
    }
}

static struct wire_request request_of(enum operation method, const char *name, bool cache)
{
    return (struct wire_request){.method = method,
                                 .name = {.chars = name, .size = strlen(name)},
                                 .cache = cache,
                                 .if_generation = LEASE_ANY,
                                 .if_instance = LEASE_ANY};
}

static void check_name(struct world *w, uint32_t agent, struct lockd_session *session,
                       uint32_t i)
{
    char name[AGENT_NAME_MAX];
    for (uint32_t is_get = 0; is_get < 2; is_get++) {
        for (uint32_t cell = 0; cell < 2; cell++) {
            agents_name_in(cell == 0 ? "local" : "sim", names[i], name);
            const struct wire_request request =
                request_of(is_get ? OP_NODE_GET : OP_NODE_STAT, name, /* cache= */ true);
            struct lockd_answer *answer;
            if (engine_cached(session, &request, &answer)) {
                check_cached(w, agent, text(names[i]), is_get, answer, "would answer");
                lockd_answer_free(answer);
            }
        }
    }
}

/* A cached answer counts only while the session's cache lease holds. */
void reads_check_cached(struct world *w)
{
    const struct agents *all = w->agents;
    for (uint32_t i = 0; all->timely && i < all->count; i++) {
        const struct agent *a = &all->all[i];
        for (uint32_t j = 0; a->engine != NULL && !a->clock.frozen && j < all->seats; j++) {
            struct lockd_session *session = a->seats[j].session;
            if (session == NULL || engine_cache_until_ms(session) <= agent_now_ms(w, a)) {
                continue;
            }
            for (uint32_t k = 0; k < READ_NAMES + (w->plan.orders ? ORDER_NAMES : 0U); k++) {
                check_name(w, i, session, k);
            }
        }
    }
}

bool reads_any_cached(const struct world *w)
{
    const struct agents *all = w->agents;
    bool any = false;
    for (uint32_t i = 0; i < all->count; i++) {
        const struct agent *a = &all->all[i];
        for (uint32_t j = 0; a->engine != NULL && j < all->seats; j++) {
            const struct lockd_session *session = a->seats[j].session;
            any |= session != NULL && engine_cache_until_ms(session) > agent_now_ms(w, a);
        }
    }
    return any;
}

/* ------------------------------------------------------------------ beginning reads */

static bool may_cache(const struct seat *s)
{
    return s->session != NULL && s->caches && engine_session_state(s->session) != LOCKD_OPENING;
}

/* Records the request in the newest call, and passes it to the library. */
static void begin(struct world *w, uint32_t agent, uint32_t seat, uint32_t read,
                  struct wire_request request, int timeout_ms)
{
    struct agent *a = &w->agents->all[agent];
    struct call *c = agent_call_newest(w);
    c->read_name = read;
    c->read_type = request.method == OP_NODE_GET    ? HISTORY_GET
                   : request.method == OP_NODE_STAT ? HISTORY_STAT
                   : request.method == OP_NODE_LIST ? HISTORY_LIST
                                                    : HISTORY_GET_ACL;
    c->seen_revision = a->seen_revision;
    c->acknowledged = reads_acknowledged_before(w, WORLD_NEVER);
    agent_call_within(w, timeout_ms);
    agent_call_begun(w, engine_call(a->engine, agent_now_ms(w, a),
                                    request.cache ? a->seats[seat].session : NULL, &request,
                                    timeout_ms, agent_call_done,
                                    (void *)(uintptr_t)w->agents->calls_count));
}

void read_file(struct world *w, uint32_t agent, uint32_t seat, uint32_t file, int timeout_ms)
{
    struct rng *rng = &w->agents->rng;
    char name[AGENT_NAME_MAX];
    agents_name_in(chance_percent(rng, 20) ? "sim" : "local", names[file - 1], name);
    const bool cache = may_cache(&w->agents->all[agent].seats[seat]) && chance_percent(rng, 70);
    struct wire_request request = request_of(OP_NODE_GET, name, cache);
    request.level = !cache && chance_percent(rng, 40) ? WIRE_LEASE : WIRE_LINEARIZABLE;
    (void)agent_call_begin(w, agent, seat, 0, CALL_GET);
    agent_call_newest(w)->file = file;
    begin(w, agent, seat, file, request, timeout_ms);
}

/* Mostly one of a few names, and often the last one again while it may still be cached. */
static uint32_t any_read(struct world *w, const struct seat *s)
{
    struct rng *rng = &w->agents->rng;
    if (s->last_read != 0 && chance_percent(rng, 50)) {
        return s->last_read;
    }
    if (w->plan.orders && chance_percent(rng, 60)) {
        return 1 + READ_NAMES + (uint32_t)rng_below(rng, ORDER_NAMES);
    }
    return 1 + (uint32_t)rng_below(rng, chance_percent(rng, 75) ? HOT_NAMES : READ_NAMES);
}

static void read_any(struct world *w, uint32_t agent, uint32_t seat)
{
    static const enum wire_level levels[] = {WIRE_LINEARIZABLE, WIRE_LEASE, WIRE_SEQUENTIAL,
                                             WIRE_STALE};
    struct rng *rng = &w->agents->rng;
    struct seat *s = &w->agents->all[agent].seats[seat];
    const uint32_t read = any_read(w, s);
    char name[AGENT_NAME_MAX];
    agents_name_in(chance_percent(rng, 20) ? "sim" : "local", names[read - 1], name);
    s->last_read = read;
    const bool cache = may_cache(s) && chance_percent(rng, 80);
    struct wire_request request =
        request_of(chance_percent(rng, 70) ? OP_NODE_GET : OP_NODE_STAT, name, cache);
    if (!cache) {
        request.level = levels[rng_below(rng, sizeof levels / sizeof *levels)];
        if (chance_percent(rng, 20)) {
            request.method = OP_NODE_LIST;
            request.limit = LIST_LIMIT;
        } else if (chance_percent(rng, 10)) {
            request.method = OP_NODE_GET_ACL;
        }
    }
    const bool may_be_old = request.level == WIRE_SEQUENTIAL || request.level == WIRE_STALE;
    if (may_be_old && chance_percent(rng, 30)) {
        request.max_age_ms = rng_between(rng, 1, AGES_MS_MAX);
    }
    (void)agent_call_begin(w, agent, seat, 0, CALL_READ);
    begin(w, agent, seat, read, request, (int)rng_between(rng, 200, 4000));
}

void read_use(struct world *w, uint32_t agent, uint32_t seat)
{
    const uint64_t count = rng_between(&w->agents->rng, 1, READS_MAX);
    for (uint64_t i = 0; i < count; i++) {
        read_any(w, agent, seat);
    }
}

/* -------------------------------------------------------------------- their answers */

static struct bytes copy_entries(struct history *h, const struct lockd_answer *answer)
{
    uint8_t room[LIST_LIMIT * HISTORY_CHILD_MAX];
    struct writer w = writer_over(room, sizeof room);
    for (size_t i = 0; i < answer->entries_count; i++) {
        const struct lease_stat stat = agent_stat(&answer->entries[i].stat);
        history_child_encode(&w, text(answer->entries[i].name), &stat);
    }
    return history_copy(h, bytes_of(w.data, w.size));
}

static struct bytes copy_acl(struct history *h, const struct lockd_acl *acl)
{
    const struct bytes names_of[LEASE_RIGHTS] = {text(acl->read), text(acl->write),
                                                 text(acl->change)};
    uint8_t room[HISTORY_ACL_MAX];
    struct writer w = writer_over(room, sizeof room);
    history_acl_encode(&w, names_of);
    return history_copy(h, bytes_of(w.data, w.size));
}

static struct history_result result_of(struct history *h, const struct call *c,
                                       const struct lockd_answer *answer, enum lease_rc rc)
{
    struct history_result result = {
        .rc = rc,
        .epoch = answer->epoch,
        .revision = answer->revision,
        .index = {.slot = answer->slot, .position = (uint32_t)answer->position}};
    if (rc == LEASE_OK && c->read_type == HISTORY_LIST) {
        result.children = copy_entries(h, answer);
        result.children_count = (uint32_t)answer->entries_count;
        result.more = answer->more;
    } else if (rc == LEASE_OK && c->read_type == HISTORY_GET_ACL) {
        result.children = copy_acl(h, answer->acl);
    } else if (rc == LEASE_OK) {
        result.stat = agent_stat(&answer->stat);
    }
    if (rc == LEASE_OK && c->read_type == HISTORY_GET) {
        result.content = history_copy(h, bytes_of(answer->content, answer->content_size));
    }
    return result;
}

/* The revision of a read is at least that of all answers before it, unless it is a stale read
 * (G13). */
static void check_order(struct world *w, uint32_t number, const struct lockd_answer *answer)
{
    const struct call *c = &w->agents->calls[number];
    if (answer->level != LOCKD_STALE && answer->revision < c->seen_revision) {
        world_fail(w, "session-order",
                   "call %u reads revision %" PRIu64 " at level %d after revision %" PRIu64
                   " was seen",
                   number, answer->revision, (int)answer->level, c->seen_revision);
    }
}

static void count_situations(const struct call *c, const struct lockd_answer *answer)
{
    const bool may_be_old = answer->level == LOCKD_SEQUENTIAL || answer->level == LOCKD_STALE;
    sometimes_if(answer->cached, cache_answers);
    sometimes_if(answer->cached && answer->rc == LOCKD_E_NO_NODE, cache_answers_nothing);
    sometimes_if(answer->level == LOCKD_LEASE, read_by_lease);
    sometimes_if(may_be_old && answer->has_age, read_with_age);
    sometimes_if(may_be_old &&
                     history_index_compare((struct history_index){.slot = answer->slot},
                                           c->acknowledged) < 0,
                 read_behind);
}

void agent_read(struct world *w, uint32_t number, const struct lockd_answer *answer)
{
    struct agents *all = w->agents;
    const struct call *c = &all->calls[number];
    struct agent *a = &all->all[c->agent];
    struct history *h = workload_history(w);
    enum lease_rc rc;
    sometimes_if(answer->rc == LOCKD_E_TOO_OLD, read_too_old);
    if (c->read_name == 0 || answer->slot == 0 || !outcome_of(answer->rc, &rc)) {
        return; /* Not a result that the history can check, such as that of listing a file. */
    }
    const struct bytes path = text(names[c->read_name - 1]);
    const bool may_be_old = answer->level == LOCKD_SEQUENTIAL || answer->level == LOCKD_STALE;
    check_order(w, number, answer);
    count_situations(c, answer);
    if (answer->cached) {
        check_cached(w, c->agent, path, c->read_type == HISTORY_GET, answer, "answers");
    }
    if (answer->level != LOCKD_STALE && answer->revision > a->seen_revision) {
        a->seen_revision = answer->revision;
    }
    if (answer->cached && !audit_timely(w)) {
        return;
    }
    struct history_op op = {
        .invoked_us = c->begun_us,
        .ended_us = w->now_us,
        .connection = UINT64_MAX,
        .outcome = HISTORY_ANSWERED,
        .level = answer->cached ? HISTORY_CACHED
                 : may_be_old   ? HISTORY_OLD
                                : HISTORY_NEWEST,
        .as_of_us = answer->has_age ? reads_as_of_us(w, c->begun_us, answer->age_ms) : 0,
        .request = {.type = c->read_type,
                    .principal = text(agent_principal(w, c->agent)),
                    .path = path,
                    .limit = c->read_type == HISTORY_LIST ? LIST_LIMIT : 0,
                    .if_generation = HISTORY_ANY,
                    .if_instance = HISTORY_ANY},
        .result = result_of(h, c, answer, rc)};
    if (answer->cached && history_index_compare(c->acknowledged, op.result.index) > 0) {
        op.result.index = c->acknowledged;
    }
    all->reads =
        alloc_grow(all->reads, all->reads_count, &all->reads_capacity, sizeof *all->reads);
    all->reads[all->reads_count++] = op;
}

void agent_read_cached(struct world *w, uint32_t agent, uint32_t name, bool is_get,
                       const struct lockd_answer *answer)
{
    sometimes(cache_answers_handle);
    check_cached(w, agent, agent_path(name), is_get, answer, "answers");
}

void reads_add_to(const struct world *w, struct history *h)
{
    for (uint32_t i = 0; i < w->agents->reads_count; i++) {
        history_op_add(h, &w->agents->reads[i]);
    }
}
