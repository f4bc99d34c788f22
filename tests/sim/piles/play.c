/* SPDX-License-Identifier: Apache-2.0
 *
 * The phases of a run with piles, and their checks.
 */
#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "paxos/base/min_max.h"
#include "tests/sim/piles/internal.h"

enum {
    PILING_MS = 20000,
    ENDING_MS = 35000, /* Both together are shorter than the sessions' leases. */
    CACHE_LEASE_MS = 25000,
    CLIENTS_MAX = 90000, /* Of all piles; within the limits of sessions and waiters. */
    ENDING_CHANGES = 100,
};

static uint32_t rows_of(const struct kind *table)
{
    uint32_t count = 0;
    while (table[count].name != NULL) {
        count++;
    }
    return count;
}

uint32_t piles_kinds(void)
{
    return rows_of(native_kinds) + (LOCKD_ZOOKEEPER ? rows_of(zookeeper_kinds) : 0);
}

static const struct kind *kind_at(uint32_t index)
{
    const uint32_t native = rows_of(native_kinds);
    return index < native ? &native_kinds[index] : &zookeeper_kinds[index - native];
}

const char *piles_kind_name(uint32_t kind)
{
    return kind_at(kind)->name;
}

void piles_configure(struct service_config *config)
{
    config->paxos.value_max = PAXOS_VALUE_MAX;
    config->paxos.part_bytes = PAXOS_PART_BYTES;
    config->limits = LEASE_LIMITS_DEFAULT;
    config->limits.history_bytes = HISTORY_BYTES; /* Or its growth would count as the ending's. */
    config->queue_commands_max = config->reads_max = 65536;
    config->queue_bytes_max = 256 << 20;
    config->watches_max = config->cached_max = 1000000;
    config->cache_lease_ms = CACHE_LEASE_MS; /* The clients send no KeepAlives. */
    config->zookeeper = LOCKD_ZOOKEEPER;
}

void piles_fail(const char *check, const char *format, ...)
{
    char text[256];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    host_fail(check, text);
}

/* ------------------------------------------------------------------ piling */

static void open_session(struct client *c, bool expires)
{
    const uint32_t lease_ms = expires ? pile_left_ms(c->pile) : LEASE_SESSION_MS_MAX;
    (pile_is(c->pile, ZOOKEEPER) ? client_connect_zookeeper : client_open_session)(c, lease_ms);
}

static void add_clients(struct pile *pile)
{
    pile->owner = clients_add(pile, 1);
    pile->other = clients_add(pile, 1);
    open_session(pile->owner, pile_is(pile, EXPIRES) && !pile_is(pile, EACH));
    client_open_session(pile->other, LEASE_SESSION_MS_MAX);
    if (pile_is(pile, EACH)) {
        pile->clients = clients_add(pile, pile->count);
        for (uint32_t i = 0; i < pile->count && !pile_is(pile, NO_SESSION); i++) {
            open_session(&pile->clients[i], pile_is(pile, EXPIRES));
        }
    }
}

static void build(struct pile *pile)
{
    char name[64];
    const int size = snprintf(name, sizeof name, "/ls/local%s", pile->directory);
    add_clients(pile);
    client_send(pile->other, (struct wire_request){.method = OP_NODE_CREATE,
                                                   .name = bytes_of(name, (size_t)size),
                                                   .kind = LEASE_DIRECTORY});
    clients_drain();
    if (pile->kind->prepare != NULL) {
        pile->kind->prepare(pile);
        clients_drain();
    }
    for (uint32_t item = 0; item < pile->count; item++) {
        pile->kind->add(pile, item);
    }
    clients_drain();
    for (uint32_t item = 0; pile->kind->is_left != NULL && item < pile->count; item++) {
        while (!pile->kind->is_left(pile, item) && host_now_ms() < pile->end_ms) {
            clients_pass();
        }
    }
    if (host_now_ms() >= pile->end_ms) {
        piles_fail("pile", "%s: it isn't complete in time", pile->kind->name);
    }
}

/* An operator's view mustn't depend on the piles either. */
static void survey(struct client *c)
{
    static const enum operation operations[] = {OP_CELL_STATUS, OP_CELL_OVERVIEW, OP_LOCK_LIST,
                                                OP_SESSION_LIST};
    for (size_t i = 0; i < sizeof operations / sizeof *operations; i++) {
        client_send(c, (struct wire_request){.method = operations[i]});
        clients_drain();
    }
}

/* ------------------------------------------------------------------ ending */

bool pile_is_gone(struct pile *pile)
{
    while (pile->gone < pile->count &&
           (pile->kind->is_left == NULL || !pile->kind->is_left(pile, pile->gone))) {
        pile->gone++;
    }
    return pile->gone == pile->count;
}

static struct pile *first_left(struct pile *piles, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (!pile_is_gone(&piles[i])) {
            return &piles[i];
        }
    }
    return NULL;
}

static void end(struct pile *piles, uint32_t count)
{
    const uint64_t changes = lease_counts(master_state()).changes;
    bool has_begun = false;
    uint64_t epoch = 0;
    struct pile *left = piles;
    while (left != NULL || epoch != clients_epoch()) {
        const bool is_new_master = epoch != clients_epoch();
        epoch = clients_epoch();
        for (uint32_t i = 0; i < count && is_new_master; i++) {
            if (piles[i].kind->end != NULL) {
                piles[i].kind->end(&piles[i]);
            }
        }
        clients_pass();
        left = first_left(piles, count);
        if (!has_begun &&
            (left == NULL || lease_counts(master_state()).changes > changes + ENDING_CHANGES)) {
            has_begun = true;
            host_reached(PILES_ENDING);
            clients_pass();
        }
        if (left != NULL && host_now_ms() > left->end_ms + ENDING_MS) {
            piles_fail("pile", "%s: item %u is still there", left->kind->name, left->gone);
        }
    }
    clients_drain();
}

static void await_empty_cell(void)
{
    const uint64_t deadline_ms = host_now_ms() + LEASE_SESSION_MS_MAX + ENDING_MS;
    for (;; clients_pass()) {
        const struct lease_counts c = lease_counts(master_state());
        const uint64_t claims = c.held + c.waiting + c.delayed;
        const uint64_t opens = c.opens + znode_counts(master_state()).ephemerals;
        if (c.sessions + claims + opens == 0) {
            return;
        }
        if (host_now_ms() > deadline_ms) {
            piles_fail("pile", "%" PRIu64 " sessions, %" PRIu64 " claims and %" PRIu64
                       " openers or ephemeral znodes stay", c.sessions, claims, opens);
        }
    }
}

/* ----------------------------------------------------------------- figures */

/* Returns the highest values of all replicas since the last call. */
static struct meter read_meters(void)
{
    struct meter most = {.allocated = 0};
    struct meter *meter;
    for (uint32_t i = 0; (meter = host_meter(i)) != NULL; i++) {
        most.allocated = max_of(most.allocated, meter->allocated);
        most.peak_bytes = max_of(most.peak_bytes, meter->peak_bytes);
        most.longest.work = max_of(most.longest.work, meter->longest.work);
        most.longest.bytes = max_of(most.longest.bytes, meter->longest.bytes);
        meter->longest = (struct meter_cost){.work = 0};
        meter->peak_bytes = meter->allocated;
    }
    return most;
}

struct piles_result piles_play(const struct pile_order *orders, uint32_t count)
{
    static struct pile piles[PILES_MAX];
    uint32_t clients = 0;
    assert(count > 0 && count <= PILES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        struct pile *pile = &piles[i];
        *pile = (struct pile){.kind = kind_at(orders[i].kind)};
        snprintf(pile->directory, sizeof pile->directory, "/pile%u", i);
        pile->count = (uint32_t)((uint64_t)pile->kind->count * orders[i].percent / 100);
        if (pile_is(pile, EACH)) {
            pile->count = (uint32_t)min_of(pile->count, CLIENTS_MAX / count);
            clients += pile->count;
        }
    }
    clients_start(clients + 2 * count);
    clients_await_level();
    host_reached(PILES_EMPTY);
    const uint64_t end_ms = host_now_ms() + PILING_MS;
    for (uint32_t i = 0; i < count; i++) {
        piles[i].end_ms = end_ms;
        build(&piles[i]);
    }
    survey(piles[0].other);
    const struct meter built = read_meters();

    host_reached(PILES_BUILT);
    do {
        clients_pass();
    } while (host_now_ms() < end_ms);
    end(piles, count);
    host_reached(PILES_GONE);
    clients_disconnect_all();
    await_empty_cell();
    const struct meter ended = read_meters();
    clients_stop();
    return (struct piles_result){.piling = built.longest,
                                 .ending = ended.longest,
                                 .extra_bytes = ended.peak_bytes - built.allocated};
}

void piles_judge(const struct piles_result *r)
{
    char text[256];
    piles_describe(r, text, sizeof text);
    if (max_of(r->piling.bytes, r->ending.bytes) > METER_BYTES_MAX ||
        r->extra_bytes > PILES_EXTRA_BYTES_MAX) {
        piles_fail("memory", "%s", text);
    }
    if (max_of(r->piling.work, r->ending.work) > METER_WORK_MAX) {
        piles_fail("work", "%s", text);
    }
}

const char *piles_describe(const struct piles_result *r, char *text, size_t size)
{
    const double million = 1e6, mib = 1 << 20;
    snprintf(text, size,
             "a turn takes %.1f M units and %.1f MiB while piling, %.1f M and %.1f MiB while "
             "ending; %.1f MiB beyond the pile",
             (double)r->piling.work / million, (double)r->piling.bytes / mib,
             (double)r->ending.work / million, (double)r->ending.bytes / mib,
             (double)r->extra_bytes / mib);
    return text;
}
