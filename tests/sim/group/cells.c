/* SPDX-License-Identifier: Apache-2.0
 *
 * The cells of a group.  Each is an inner world, and all have the same time.
 *
 * When the first replica applies an entry, a copy of the cell's state applies it too, one
 * command after the other.  That is the true time at which these commands take effect, and the
 * ledger looks at the copy after each of them.
 */
#include "paxos/codec.h"
#include "tests/sim/cell/net.h"
#include "tests/sim/group/disasters.h"
#include "tests/sim/group/ledger.h"

enum { QUEUE_COMMANDS = 1024, PART_BYTES = 4096 };

/* ------------------------------------------------------------------ states */

struct lease_state *cell_new_state(const struct cell *c)
{
    return world_new_state(&c->world);
}

static void update_report(struct cell *c)
{
    struct writer w = writer_over(c->report_bytes, sizeof c->report_bytes);
    lease_group_report(c->state, c->id, GROUP_DONE, &w);
    if (w.failed || !group_report_decode(bytes_of(c->report_bytes, w.size), &c->report)) {
        world_fail(&c->world, "codec", "the report of %s can't be decoded", c->name);
    }
}

static void note_digest(struct cell *c)
{
    const uint64_t slot = lease_position(c->state).slot;
    if (slot >= c->digests_capacity) {
        c->digests_capacity = 2 * slot + 256;
        c->digests = sim_resize(c->digests, c->digests_capacity * sizeof *c->digests);
    }
    c->digests[slot] = lease_digest(c->state);
}

void cell_set_state(struct cell *c, struct lease_state *state)
{
    lease_free(c->state);
    c->state = state;
    note_digest(c);
    update_report(c);
    large_state_replaced(c);
}

struct lease_state *cell_load_state(struct cell *c, const struct disk *d)
{
    struct lease_state *l = cell_new_state(c);
    bool good = true;
    for (uint32_t i = 0; good && i < d->rows_count; i++) {
        good = lease_row_load(
            l, &(struct lease_row){.key = d->rows[i].key, .value = d->rows[i].value});
    }
    if (!good || !lease_loaded(l, d->applied_slot, d->applied_position, d->digest)) {
        world_fail(&c->world, "tables", "the rows of %s at slot %" PRIu64 " can't be loaded",
                   c->name, d->applied_slot);
    }
    return l;
}

/* ----------------------------------------------------------------- entries */

/* Returns the cell with this id, or NULL. */
static struct cell *cell_with_id(struct group *g, uint64_t id)
{
    struct cell *found = NULL;
    for (struct cell *c = g->cells; c < g->cells + g->plan.cells; c++) {
        found = c->id == id ? c : found;
    }
    return found;
}

static void on_command(void *context, const struct lease_at *at,
                       const struct lease_command *command, const struct lease_result *result)
{
    struct cell *c = context;
    struct group_order order = {0};
    const bool is_order =
        command->type == LEASE_CMD_GROUP && group_order_decode(command->order, &order);
    struct twophase_message step;
    const bool is_step =
        (command->type == LEASE_CMD_TWOPHASE_STEP || command->type == LEASE_CMD_RESERVE) &&
        twophase_message_decode(command->message, &step);
    if (c->world.tracing) {
        char text[400];
        world_trace(&c->world, WORLD_ITSELF, "apply", "[%" PRIu64 ",%u] %s: %s", at->slot,
                    at->position, lease_command_describe(command, text, sizeof text),
                    is_order && result->rc == LEASE_OK
                        ? group_verdict_text(result->verdict)
                        : lease_rc_text(result->rc));
    }
    const struct group_report before = c->report;
    update_report(c);

    if (c->group->disasters != NULL && is_order) {
        disasters_applied(c, &before);
    }
    if (c->group->plan.measuring) {
        return;
    }
    given_up_applied(c, command, result);
    if (c->fate != CELL_ALIVE) {
        return;
    }
    const struct applied applied = {.cell = c,
                                    .at = at,
                                    .command = command,
                                    .result = result,
                                    .order = is_order ? &order : NULL,
                                    .step = is_step ? &step : NULL,
                                    .before = &before};
    ledger_applied(&applied);
    large_applied(&applied);
    copies_applied(c, is_order ? &order : NULL);
    if (is_order && result->verdict == GROUP_DONE) {
        faults_aim(c, &order);
    }
    if (is_step || command->type == LEASE_CMD_TWOPHASE_START) {
        faults_aim_at_twophase(c, is_step ? cell_with_id(c->group, step.from) : NULL,
                               is_step ? step.step : TWOPHASE_PREPARE, /* is_applied= */ true);
    }
    sometimes_if(is_order && result->verdict == GROUP_RESERVED, order_meets_reservation);
    sometimes_if(command->type == LEASE_CMD_SESSION_END &&
                     before.outgoing.phase != c->report.outgoing.phase,
                 ending_thaws);
}

static void apply_first(struct cell *c, const struct paxos_entry *entry)
{
    const struct paxos_value *value = &entry->value;
    const struct lease_entry applied = {.slot = entry->slot,
                                        .epoch = value->epoch,
                                        .wall_ms = value->wall_ms,
                                        .self_made = paxos_is_masters_own(value->kind),
                                        .commands = value->data};
    struct paxos_members members;
    if (applied.self_made && value->epoch > lease_position(c->state).epoch) {
        c->group->masters++;
        sometimes_if(c->report.outgoing.phase == GROUP_PENDING, failover_while_frozen);
        sometimes_if(c->report.seal != 0, failover_while_sealed);
        sometimes_if(lease_twophase_counts(c->state).reservations > 0, failover_while_reserved);
        sometimes_if(lease_twophase_counts(c->state).decisions > 0, failover_with_decision);
    }
    if ((value->kind == PAXOS_FOUNDING &&
         !paxos_founding_decode(value->data, &c->id, &members)) ||
        !lease_apply_entry(c->state, &applied, on_command, c)) {
        world_fail(&c->world, "codec", "slot %" PRIu64 " of %s can't be decoded", entry->slot,
                   c->name);
    }
    note_digest(c);
    restore_slot_done(c);
}

static void on_applied(void *context, const struct paxos_entry *entry, bool in_force,
                       uint64_t digest)
{
    struct cell_replica *own = context;
    struct cell *c = own->cell;
    (void)in_force;
    if (entry->slot > lease_position(c->state).slot) {
        apply_first(c, entry);
    }
    if (digest != c->digests[entry->slot]) {
        world_fail(&c->world, "digest", "a replica of %s differs after slot %" PRIu64, c->name,
                   entry->slot);
    }
    world_mix(&c->group->world, digest);
    large_entry_applied(own, entry->slot);
}

static void configure(struct world *w, struct service_config *config)
{
    struct cell *c = (struct cell *)w;
    snprintf(config->cell, sizeof config->cell, "%s", c->name);
    config->observe = on_applied;
    c->replicas[config->paxos.self - 1].cell = c;
    config->observe_context = &c->replicas[config->paxos.self - 1];
    config->paxos.part_bytes = PART_BYTES;
    config->paxos.value_max = SERVICE_BATCH_BYTES;
    config->queue_bytes_max = SERVICE_BATCH_BYTES;
    config->queue_commands_max = QUEUE_COMMANDS;
}

static void before_turn(struct world *w, struct replica *r)
{
    large_before_turn(&((struct cell *)w)->replicas[r->index], r);
    stewards_run(w, r);
}

static void on_reply(struct world *w, struct replica *r, const struct service_reply *reply)
{
    (reply->client == SERVICE_STEWARD ? stewards_reply : tcp_reply)(w, r, reply);
}

/* ------------------------------------------------------------- start and stop */

void cells_init(struct group *g)
{
    static const struct world_hooks hooks = {
        .configure = configure,
        .reply = on_reply,
        .event = tcp_event,
        .relay = relays_send,
        .read_maps = given_up_read_maps,
        .before_turn = before_turn,
        .wake_ms = stewards_wake_ms,
    };
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        struct cell *c = &g->cells[i];
        world_init(&c->world, rng_next(&g->world.chance), g->world.tracing);
        c->world.outer = &g->world;
        c->world.hooks = &hooks;
        c->world.letter = (char)('A' + i);
        c->group = g;
        c->index = i;
        snprintf(c->name, sizeof c->name, "cell-%c", c->world.letter);
    }
}

void cell_set_address(struct cell *c, uint32_t address)
{
    struct writer all = writer_over(c->endpoints, sizeof c->endpoints - 1);
    for (uint32_t j = 0; j < c->world.plan.replicas; j++) {
        snprintf(c->addresses[j], sizeof c->addresses[j], "%c%c:1", 'a' + address, '1' + j);
        write_raw(&all, ",", j > 0);
        write_raw(&all, c->addresses[j], strlen(c->addresses[j]));
    }
    c->group->at_address[address] = c;
}

void cells_start(struct group *g)
{
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        struct cell *c = &g->cells[i];
        cell_set_address(c, i);
        cell_set_state(c, cell_new_state(c));
        net_start(&c->world);
        replicas_start(&c->world);
    }
}

void cells_stop(struct group *g)
{
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        struct cell *c = &g->cells[i];
        replicas_stop(&c->world);
        net_stop(&c->world);
        world_free(&c->world);
        lease_free(c->state);
        disk_copy_free(&c->backup);
        free(c->digests);
    }
}

bool cells_step(struct group *g, uint64_t until_us)
{
    struct world *next = &g->world;
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        struct world *w = &g->cells[i].world;
        next = world_next_us(w) < world_next_us(next) ? w : next;
    }
    g->world.now_us = world_next_us(next) < until_us ? world_next_us(next) : until_us;
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        g->cells[i].world.now_us = g->world.now_us;
    }
    return world_step(next, until_us);
}

void cell_crash_all(struct cell *c)
{
    const bool dark = draw_percent(c->group, 50);
    for (uint32_t i = 0; i < c->world.plan.replicas; i++) {
        if (replica_is_up(c->world.replicas[i])) {
            replica_crash(&c->world, c->world.replicas[i], dark);
        }
    }
}

/* ----------------------------------------------------------------- queries */

struct cell *cell_at(struct group *g, struct bytes address, uint32_t *ret_replica)
{
    assert(address.size >= 2 && address.data[0] - (unsigned)'a' < g->plan.cells);
    if (ret_replica != NULL) {
        *ret_replica = address.data[1] - (unsigned)'1';
    }
    return g->at_address[address.data[0] - 'a'];
}

const struct group_map *cells_map(const struct group *g)
{
    const struct group_map *newest = NULL;
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        const struct cell *c = &g->cells[i];
        const struct group_map *map = c->fate == CELL_ALIVE ? lease_group_map(c->state) : NULL;
        newest = map != NULL && (newest == NULL || map->epoch > newest->epoch) ? map : newest;
    }
    return newest;
}

struct cell *cells_any_member(struct group *g)
{
    const struct group_map *map = cells_map(g);
    const uint64_t first = draw_below(g, g->plan.cells);
    struct cell *found = &g->cells[0];
    for (uint32_t i = 0; map != NULL && i < g->plan.cells; i++) {
        struct cell *c = &g->cells[(first + i) % g->plan.cells];
        if (c->fate == CELL_ALIVE && c->report.membership == GROUP_MEMBER) {
            found = c;
            if (group_cell_by_id(map, c->id) != NULL) {
                break;
            }
        }
    }
    return found;
}

void cells_check(struct group *g)
{
    for (uint32_t i = 0; i < g->plan.cells; i++) {
        struct cell *c = &g->cells[i];
        for (uint32_t j = 0; c->fate == CELL_ALIVE && j < c->world.plan.replicas; j++) {
            const struct replica *r = c->world.replicas[j];
            if (replica_is_up(r)) {
                service_check(r->service);
            }
            if (r->disk.applied_slot > 0) {
                struct lease_state *l = cell_load_state(c, &r->disk);
                lease_check(l);
                lease_free(l);
            }
        }
    }
}
