/* SPDX-License-Identifier: Apache-2.0
 *
 * compare_command.c -- compares the result of one command with the model's, and all that the state
 * machine reports about it: events, ended waits, lock-delays and predicted effects.
 */
#include "tests/unit/lease/model/run.h"

/* What the comparisons need of the model's state before the command. */
struct before {
    uint64_t revision;
    uint32_t events_count;
    struct model_claim claims[CLAIMS_MAX];
    uint32_t claims_count;
};

/* ------------------------------------------------------------------ results */

static void compare_txn_results(const struct run *run, struct bytes results, struct bytes expected)
{
    uint8_t room[2048];
    struct writer w = writer_over(room, sizeof room);
    struct lease_txn_result given = lease_txn_result(results);
    model_results_begin(&w, given.succeeded, given.refused, given.index, given.count);
    for (uint32_t i = 0; i < given.count; i++) {
        struct lease_op_result result;
        lease_next_result(&given, &result);
        model_result_encode(&w, &result);
        EXPECT(run, result.content.data == NULL || result.stat.content_generation > 0, text(""));
    }
    EXPECT(run, read_done(&given.reader), text(""));
    EXPECT(run, bytes_equal(bytes_of(room, w.size), expected), text(""));
}

static bool is_current(const struct run *run, uint64_t slot, uint32_t position)
{
    return slot == run->at.slot && position == run->at.position;
}

static void compare_refusing_quota(const struct run *run, bool refused)
{
    const struct model_quota *expected = &run->m.refusing;
    struct lease_quota quota;
    EXPECT(run, lease_quota_refusing(run->l, &quota) == refused, text(""));
    if (refused && expected->instance == 0) {
        EXPECT(run, bytes_equal(quota.principal, expected->principal), text(""));
    } else if (refused) {
        const struct bytes path = model_find_instance(&run->m, expected->instance)->path;
        EXPECT(run, quota.principal.size == 0, path);
        EXPECT(run, bytes_equal(bytes_of(quota.path, quota.path_size), path), path);
    }
}

static void compare_result(const struct run *run, const struct lease_command *command,
                           const struct lease_result *result, const struct model_outcome *outcome)
{
    const struct bytes path = command->path;
    if (result->rc != outcome->rc) {
        run_fail(run, lease_rc_text(outcome->rc), path);
    }
    EXPECT(run, result->slot == outcome->index.slot, path);
    EXPECT(run, result->position == outcome->index.position, path);
    EXPECT(run, result->token == outcome->token, path);
    EXPECT(run, result->created == outcome->created, path);
    compare_stat(run, &result->stat, &outcome->stat, path);
    if (outcome->results.size > 0) {
        compare_txn_results(run, result->results, outcome->results);
    }
    EXPECT(run, lease_position(run->l).revision == run->m.revision, path);
    /* A retry and a CANCEL may return a stored outcome. */
    if (is_current(run, result->slot, result->position) && command->type != LEASE_CMD_CANCEL) {
        EXPECT(run, result->revision == run->m.revision, path);
        compare_refusing_quota(run, /* refused= */ result->rc == LEASE_QUOTA);
    }
}

/* ------------------------------------------------------------------- events */

static void compare_event(const struct run *run, struct lease_event *e, const struct lease_event *x)
{
    EXPECT(run, e->revision == x->revision && e->wall_ms == x->wall_ms, x->path);
    EXPECT(run, e->change == x->change && e->failed == x->failed, x->path);
    EXPECT(run, bytes_equal(e->path, x->path), x->path);
    EXPECT(run, e->instance == x->instance && e->parent == x->parent, x->path);
    EXPECT(run, e->kind == x->kind && e->ephemeral == x->ephemeral, x->path);
    EXPECT(run, e->session == x->session && e->mode == x->mode, x->path);
    EXPECT(run, e->token == x->token && e->delay_ms == x->delay_ms, x->path);
    EXPECT(run, bytes_equal(e->principal, x->principal), x->path);
    EXPECT(run, bytes_equal(e->acl_read, x->acl_read), x->path);
    EXPECT(run, e->generation == x->generation && e->content_size == x->content_size, x->path);
    EXPECT(run, e->has_content == x->has_content && bytes_equal(e->content, x->content), x->path);
    /* History may have dropped the event that has the old content. */
    if (e->old_revision == 0 || e->old_revision > lease_history_floor(run->l)) {
        lease_history_fetch_old(run->l, e);
        EXPECT(run, e->has_old == x->has_old && bytes_equal(e->old, x->old), x->path);
    }
}

void compare_history(const struct run *run, uint64_t revision)
{
    const struct model *m = &run->m;
    struct lease_history_place place = lease_history_seek(run->l, revision);
    struct lease_event event;
    uint32_t i = m->events_count;
    while (i > 0 && m->events[i - 1].event.revision > revision) {
        i--;
    }
    for (; i < m->events_count; i++) {
        EXPECT(run, lease_history_next(run->l, &place, &event), m->events[i].event.path);
        compare_event(run, &event, &m->events[i].event);
    }
    EXPECT(run, !lease_history_next(run->l, &place, &event), event.path);
}

/* A grant has the token of the current holding, or a higher one than all before it. */
static void check_tokens(struct run *run, const struct before *before)
{
    for (uint32_t i = before->events_count; i < run->m.events_count; i++) {
        const struct lease_event *e = &run->m.events[i].event;
        for (uint32_t at = 0; e->change == LEASE_GRANTED && at < run->paths_count; at++) {
            if (bytes_equal(e->path, text(run->workload->paths[at]))) {
                EXPECT(run, e->token >= run->tokens[at] + (e->mode == LEASE_EXCLUSIVE), e->path);
                run->tokens[at] = e->token;
            }
        }
    }
}

/* ---------------------------------------------------- waits and lock-delays */

static void compare_ended_wait(const struct run *run, const struct model_claim *claim)
{
    /* The model stores no outcome for a waiter whose session ends. */
    static const struct model_outcome no_session = {.rc = LEASE_NO_SESSION};
    const struct model_outcome *outcome = model_outcome(&run->m, claim->session, claim->request);
    outcome = outcome != NULL ? outcome : &no_session;
    uint32_t count = 0, found = 0;
    const struct lease_settled *settled = lease_settled(run->l, &count);
    for (uint32_t i = 0; i < count; i++) {
        const struct lease_result *result = &settled[i].result;
        if (settled[i].session == claim->session && settled[i].request == claim->request) {
            EXPECT(run, result->rc == outcome->rc && result->token == outcome->token, text(""));
            EXPECT(run, is_current(run, result->slot, result->position), text(""));
            EXPECT(run, result->revision == run->m.revision, text(""));
            found++;
        }
    }
    EXPECT(run, found == 1, text(""));
}

static void compare_ended_waits(const struct run *run, const struct before *before)
{
    uint32_t count = 0, expected = 0;
    const struct lease_settled *settled = lease_settled(run->l, &count);
    for (uint32_t i = 0; i < before->claims_count; i++) {
        const struct model_claim *claim = &before->claims[i];
        if (!claim->held && !claim->delayed &&
            model_find_waiter(&run->m, claim->session, claim->request) == NULL) {
            compare_ended_wait(run, claim);
            expected++;
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        expected += settled[i].request == LEASE_REQUEST_CLOSE &&
                    run->last.type == LEASE_CMD_CLEANUP &&
                    !model_has_holdings(&run->m, settled[i].session);
    }
    EXPECT(run, count == expected, text(""));
}

static const struct model_claim *find_claim(const struct model_claim *claims, uint32_t count,
                                            uint64_t number)
{
    for (uint32_t i = 0; i < count; i++) {
        if (claims[i].number == number) {
            return &claims[i];
        }
    }
    return NULL;
}

/* Each lock-delay begins with the event of a failed holder. */
static void compare_begun_delays(const struct run *run, const struct before *before)
{
    const struct model *m = &run->m;
    uint32_t count = 0, seen = 0;
    const struct lease_delay *delays = lease_delays_begun(run->l, &count);
    for (uint32_t i = before->events_count; i < m->events_count; i++) {
        const struct lease_event *e = &m->events[i].event;
        if (e->delay_ms == 0) {
            continue;
        }
        EXPECT(run, seen < count, e->path);
        const struct lease_delay *delay = &delays[seen++];
        const struct model_claim *claim = find_claim(m->claims, m->claims_count, delay->number);
        EXPECT(run, delay->instance == e->instance && delay->delay_ms == e->delay_ms, e->path);
        EXPECT(run, claim != NULL && claim->delayed && claim->instance == e->instance, e->path);
        EXPECT(run, !find_claim(before->claims, before->claims_count, delay->number)->delayed,
               e->path);
        EXPECT(run, seen == 1 || delay->number != delay[-1].number, e->path);
    }
    EXPECT(run, seen == count, text(""));
}

/* -------------------------------------------------------- predicted effects */

/* The metadata that a client may have cached for each path, and whether the prediction of a
 * command's effects would invalidate them. */
struct cache {
    const struct run *run;
    struct lease_stat stats[PATHS_MAX];
    bool invalidated[PATHS_MAX];
};

static struct lease_stat cached_stat(const struct model *m, const char *path)
{
    const struct model_node *node = model_find(m, text(path));
    struct lease_stat stat = node == NULL ? (struct lease_stat){0} : model_stat(m, node);
    stat.lock_generation = stat.lock_token = 0;
    return stat;
}

static bool has_earlier_command(void *context, struct bytes path)
{
    (void)context, (void)path;
    return false;
}

static bool is_settled(void *context, uint64_t session, bool whole)
{
    (void)context, (void)session, (void)whole;
    return true;
}

static void invalidate(void *context, struct bytes path, unsigned effects)
{
    struct cache *cache = context;
    for (uint32_t i = 0; (effects & LEASE_CHANGES_NODE) != 0 && i < cache->run->paths_count; i++) {
        cache->invalidated[i] |= bytes_equal(path, text(cache->run->workload->paths[i]));
    }
}

static void invalidate_all(void *context, unsigned effects)
{
    struct cache *cache = context;
    for (uint32_t i = 0; i < PATHS_MAX; i++) {
        cache->invalidated[i] |= (effects & LEASE_CHANGES_NODE) != 0;
    }
}

static void fill_cache(const struct run *run, const struct lease_command *command,
                       struct cache *ret_cache)
{
    *ret_cache = (struct cache){.run = run};
    for (uint32_t i = 0; i < run->paths_count; i++) {
        ret_cache->stats[i] = cached_stat(&run->m, run->workload->paths[i]);
    }
    const struct lease_effects effects = {ret_cache,  has_earlier_command, is_settled,
                                          invalidate, invalidate_all,      /* visits= */ NULL};
    EXPECT(run, lease_effects(run->l, command, &effects), command->path);
}

static void check_cache(const struct run *run, const struct cache *cache)
{
    for (uint32_t i = 0; i < run->paths_count; i++) {
        const struct lease_stat now = cached_stat(&run->m, run->workload->paths[i]);
        EXPECT(run, cache->invalidated[i] || !history_stat_difference(&now, &cache->stats[i]),
               text(run->workload->paths[i]));
    }
}

/* -------------------------------------------------------------- one command */

static void count_met(struct run *run, const struct lease_command *command,
                      const struct before *before, enum lease_rc rc)
{
    const struct model *m = &run->m;
    run->met[rc] += run->workload->counts == NULL || run->workload->counts(command);
    run->met[MET_CHANGING_TXN] += command->type == LEASE_CMD_TXN && m->revision > before->revision;
    for (uint32_t i = before->events_count; i < m->events_count; i++) {
        const struct lease_event *e = &m->events[i].event;
        run->met[MET_EXPIRED_FILE] += e->change == LEASE_DELETED && e->failed;
        run->met[MET_GRANT_IN_CLEANUP] +=
            e->change == LEASE_GRANTED && command->type == LEASE_CMD_CLEANUP;
    }
}

struct lease_result compare_command(struct run *run, const struct lease_command *command)
{
    struct model *m = &run->m;
    struct before before = {
        .revision = m->revision, .events_count = m->events_count, .claims_count = m->claims_count};
    assert_true(m->claims_count <= CLAIMS_MAX);
    for (uint32_t i = 0; i < m->claims_count; i++) {
        before.claims[i] = m->claims[i];
    }
    for (uint32_t i = 0; command->type == LEASE_CMD_CLEANUP && i < m->opens_count; i++) {
        run->met[MET_CLOSED_OPENER] += m->opens[i].closed;
    }
    struct cache cache;
    fill_cache(run, command, &cache);

    struct lease_result result;
    struct model_outcome outcome;
    lease_apply(run->l, &run->at, command, &result);
    model_command(m,
                  &(struct history_entry){.index = {run->at.slot, run->at.position},
                                          .epoch = run->at.epoch,
                                          .wall_ms = run->at.wall_ms,
                                          .command = command},
                  &outcome);

    compare_result(run, command, &result, &outcome);
    compare_history(run, before.revision);
    compare_ended_waits(run, &before);
    compare_begun_delays(run, &before);
    check_tokens(run, &before);
    check_cache(run, &cache);
    count_met(run, command, &before, result.rc);
    return result;
}
