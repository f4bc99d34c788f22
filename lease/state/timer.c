/* SPDX-License-Identifier: Apache-2.0
 *
 * timer.c -- see timer.h.
 */
#include "lease/state/timer.h"

#include "lease/machine/machine.h"
#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* ------------------------------------------------------------------ timers */

struct timer *timer_of(const struct lease_state *l, const struct node *node)
{
    assert(node->timed);
    struct record *record =
        record_from(l, (struct record_key){RECORD_TIMER, node->record.key.id, 0});
    assert(record != NULL && record->key.id == node->record.key.id);
    return timer_of_record(record);
}

/* Tells the keeper. `ttl_ms` is 0 if the timer has ended. */
static void note(struct lease_state *l, const struct node *node, uint64_t ttl_ms)
{
    if (l->timers_count == l->timers_capacity) {
        l->timers = memory_grow(l, l->timers, &l->timers_capacity, sizeof *l->timers);
    }
    l->timers[l->timers_count++] = (struct lease_timer){
        .instance = node->record.key.id,
        .generation = node->content_generation,
        .left_ms = ttl_ms,
    };
}

static struct timer *add_timer(struct lease_state *l, struct record_key key, struct node *node,
                               uint64_t ttl_ms, uint64_t written_ms)
{
    struct timer *timer = memory_allocate(l, sizeof *timer);
    *timer = (struct timer){.node = node, .ttl_ms = ttl_ms, .written_ms = written_ms};
    node->timed = true;
    record_added(l, &timer->record, key);
    return timer;
}

/* Clients are refused other times, but a row with one would not load again. */
static uint64_t within_limits(uint64_t ttl_ms)
{
    if (ttl_ms < LEASE_TTL_MS_MIN) {
        return LEASE_TTL_MS_MIN;
    }
    return ttl_ms > LEASE_TTL_MS_MAX ? LEASE_TTL_MS_MAX : ttl_ms;
}

static void renew(struct lease_state *l, struct timer *timer)
{
    timer->written_ms = l->counters.clock_ms;
    timer->node->expired = false;
    record_changed(l, &timer->record);
}

void timer_written(struct lease_state *l, struct node *node, uint64_t ttl_ms)
{
    if (ttl_ms == LEASE_TTL_NONE) {
        if (node->timed) {
            timer_remove(l, node);
        }
        return;
    }
    if (!node->timed) {
        if (ttl_ms != 0) {
            const struct record_key key = {RECORD_TIMER, node->record.key.id,
                                           node->content_generation};
            add_timer(l, key, node, within_limits(ttl_ms), l->counters.clock_ms);
            note(l, node, within_limits(ttl_ms));
        }
        return;
    }
    struct timer *timer = timer_of(l, node);
    timer->ttl_ms = ttl_ms == 0 ? timer->ttl_ms : within_limits(ttl_ms);
    renew(l, timer);
    note(l, node, timer->ttl_ms);
}

void timers_renew(struct lease_state *l)
{
    struct record *record = record_from(l, (struct record_key){.kind = RECORD_TIMER});
    for (; record != NULL; record = record_next(record)) {
        renew(l, timer_of_record(record));
    }
}

uint64_t timer_passed_ms(const struct lease_state *l, const struct timer *timer)
{
    /* See timer.h for the step that is left out. */
    const uint64_t counted_ms = l->counters.clock_ms - timer->written_ms;
    return counted_ms > LEASE_CLOCK_STEP_MS ? counted_ms - LEASE_CLOCK_STEP_MS : 0;
}

void timer_import(struct lease_state *l, struct node *node, uint64_t ttl_ms, uint64_t passed_ms,
                  bool expired, bool may_predate_clock)
{
    const struct record_key key = {RECORD_TIMER, node->record.key.id, node->content_generation};
    const uint64_t clock_ms = l->counters.clock_ms;
    node->expired = expired;
    const uint64_t age_ms_max = may_predate_clock ? LEASE_TTL_MS_MAX : clock_ms;
    add_timer(l, key, node, ttl_ms, clock_ms - min_of(passed_ms, age_ms_max));
    if (!expired) {
        note(l, node, passed_ms < ttl_ms ? ttl_ms - passed_ms : 1);
    }
}

void timer_remove(struct lease_state *l, struct node *node)
{
    struct timer *timer = timer_of(l, node);
    note(l, node, 0);
    node->timed = false;
    node->expired = false;
    record_removed(l, &timer->record);
}

void timer_release(struct lease_state *l, struct timer *timer)
{
    memory_release(l, timer, sizeof *timer);
}

/* ----------------------------------------------------------------- records */

/* u8 version | u64 ttl_ms | u64 written_ms | u8 expired. */
void timer_encode(const struct timer *timer, struct writer *w)
{
    write_u8(w, RECORD_VERSION);
    write_u64(w, timer->ttl_ms);
    write_u64(w, timer->written_ms);
    write_u8(w, timer->node->expired);
}

bool load_timer(struct lease_state *l, struct record_key key, struct reader *r)
{
    const uint64_t ttl_ms = read_u64(r);
    const uint64_t written_ms = read_u64(r);
    const uint8_t expired = read_u8(r);
    struct node *node = node_find_instance(l, key.id);
    if (!read_done(r) || node == NULL || node->kind != LEASE_FILE || node->timed ||
        key.sub == 0 || key.sub > node->content_generation || ttl_ms != within_limits(ttl_ms) ||
        !timer_written_valid(l, written_ms) || expired > 1) {
        return false;
    }
    struct timer *timer = add_timer(l, key, node, ttl_ms, written_ms);
    node->expired = expired == 1;
    record_changed(l, &timer->record);
    record_loaded(l, &timer->record);
    return true;
}

/* ---------------------------------------------------------------- commands */

enum lease_rc machine_node_old(struct lease_state *l, const struct lease_at *at,
                               const struct lease_command *c, struct session *session,
                               struct lease_result *ret_result)
{
    (void)session;
    (void)ret_result;
    struct node *node = node_find_instance(l, c->node_old.instance);
    if (node == NULL || !node->timed || node->content_generation != c->node_old.generation) {
        return LEASE_OK; /* The file was written or deleted in the meantime. */
    }
    if (!node->expired) {
        node->expired = true;
        record_changed(l, &timer_of(l, node)->record);
        /* If it is locked, it goes with its last claim. */
        node_delete_if_abandoned(l, at, node);
    }
    return LEASE_OK;
}

enum lease_rc machine_clock(struct lease_state *l, const struct lease_at *at,
                            const struct lease_command *c, struct session *session,
                            struct lease_result *ret_result)
{
    (void)at;
    (void)session;
    (void)ret_result;
    const uint64_t clock_ms = l->counters.clock_ms;
    if (c->clock_ms <= clock_ms || c->clock_ms - clock_ms > LEASE_CLOCK_STEP_MS) {
        return LEASE_CONFLICT;
    }
    l->counters.clock_ms = c->clock_ms;
    l->counters_changed = true;
    return LEASE_OK;
}

bool effects_node_old(const struct effects_context *f, const struct lease_command *c)
{
    const struct node *node = node_find_instance(f->l, c->node_old.instance);
    uint8_t path[LEASE_PATH_MAX];
    if (node != NULL && node->timed) {
        effects_add_deletion(f, bytes_of(path, node_path(node, path)));
    }
    return true;
}

/* ----------------------------------------------------------------- queries */

const struct lease_timer *lease_timers_changed(const struct lease_state *l, uint32_t *ret_count)
{
    *ret_count = l->timers_count;
    return l->timers;
}

uint64_t lease_clock_ms(const struct lease_state *l)
{
    return l->counters.clock_ms;
}

uint64_t timer_left_ms(const struct lease_state *l, const struct timer *timer)
{
    const uint64_t passed_ms = timer_passed_ms(l, timer);
    return passed_ms < timer->ttl_ms ? timer->ttl_ms - passed_ms : 1;
}

static struct lease_timer view(const struct lease_state *l, const struct timer *timer)
{
    return (struct lease_timer){
        .instance = timer->record.key.id,
        .generation = timer->node->content_generation,
        .left_ms = timer_left_ms(l, timer),
    };
}

uint64_t lease_timers_visit(const struct lease_state *l, uint64_t instance, uint32_t count,
                            void (*visit)(void *context, const struct lease_timer *timer),
                            void *context)
{
    struct record *record = record_from(l, (struct record_key){RECORD_TIMER, instance, 0});
    for (; record != NULL && count > 0; record = record_next(record), count--) {
        const struct timer *timer = timer_of_record(record);
        if (!timer->node->expired) {
            const struct lease_timer left = view(l, timer);
            visit(context, &left);
        }
    }
    return record == NULL ? 0 : record->key.id;
}

bool lease_has_timers(const struct lease_state *l)
{
    return l->records[RECORD_TIMER].root != NULL;
}
