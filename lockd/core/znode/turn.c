/* SPDX-License-Identifier: Apache-2.0
 *
 * turn.c -- the part of ZooKeeper's clients in a turn of the service; see port.h.
 */
#include "lockd/core/commands/backlog.h"
#include "lockd/core/commands/commands.h"
#include "lockd/core/znode/watches.h"

#include "paxos/base/min_max.h"
#include "paxos/base/pure.h"

/* ---------------------------------------------------------------- lifetime */

void zookeeper_init(struct service *s)
{
    struct zookeeper *z = module_new(s, sizeof *z);
    s->zookeeper = z;
    z->observer = (struct znode_observer){.changed = zk_on_change, .context = s};
    z->watch_counts.allocator = z->watch_sizes.allocator = table_allocator(s);
    list_init(&z->all);
    list_init(&z->ready);
    list_init(&z->delayed);
    list_init(&z->unasked);
    list_init(&z->confirming);
    list_init(&z->with_output);
    list_init(&z->costly);
    list_init(&z->readers);
    list_init(&z->gone);
    list_init(&z->newcomers);
    list_init(&z->behind);
    z->stage_steps = STEPS_LIVE;
}

void zookeeper_set_pace(struct service *s, uint32_t steps, uint32_t rest_ms)
{
    s->zookeeper->stage_steps = steps;
    s->zookeeper->rest_ms = rest_ms;
}

void zookeeper_free(struct service *s)
{
    struct zookeeper *z = s->zookeeper;
    zookeeper_lost(s);
    do {
        zk_send_events(s);
        (void)zk_send_output(s);
        zk_tidy_events(s);
        zookeeper_recycle(s);
    } while (!list_empty(&z->all) || zk_events_left(s));
    while (z->spares_count > 0) {
        table_free(s, z->spares[--z->spares_count], ZK_OUTPUT_FIRST, 1);
    }
    shares_clear(&z->watch_counts);
    shares_clear(&z->watch_sizes);
    table_end(s, &z->connections);
    table_end(s, &z->sessions);
    table_end(s, &z->watched);
    table_end(s, &z->watches);
    table_free(s, z->sends, z->sends_capacity, sizeof *z->sends);
    table_free(s, z->answers, z->answers_capacity, sizeof *z->answers);
    module_free(s, z, sizeof *z);
}

void zookeeper_begin(struct service *s)
{
    s->zookeeper->sweep_ms = s->now_ms + ZOOKEEPER_SWEEP_MS;
    znode_observe(s->state, &s->zookeeper->observer);
}

void zookeeper_lost(struct service *s)
{
    znode_observe(s->state, /* observer= */ NULL);
    s->zookeeper->masterships_lost++;
    LIST_FOR_EACH(c, &s->zookeeper->all, struct zk_connection, all_at) {
        zk_dismiss(s, c);
    }
    zk_sessions_drop(s);
}

void zookeeper_forget(struct service *s, uint64_t client)
{
    struct zk_connection *c = zk_connection_find(s, client);
    if (c != NULL) {
        zk_close(s, c, "the client has disconnected");
        zk_connection_end(s, c);
    }
}

bool zookeeper_slow(struct service *s, uint64_t client, bool slow)
{
    struct zk_connection *c = zk_connection_find(s, client);
    if (c != NULL) {
        if (slow && c->slow && c->state == ZK_SERVING) { /* Its pings wait unread. */
            zk_renew_if_due(s, c);
        }
        c->slow = slow;
        zk_make_ready(s, c);
    }
    return c != NULL;
}

struct zookeeper_counts zookeeper_counts(const struct service *s)
{
    const struct zookeeper *z = s->zookeeper;
    return (struct zookeeper_counts){.connections = z->connections.count,
                                     .outstanding = z->outstanding,
                                     .watches = z->watch_count,
                                     .watched_paths = z->watched_paths,
                                     .masterships_lost = z->masterships_lost};
}

/* ------------------------------------------------------------------- sweep */

static bool may_sweep(const struct service *s)
{
    return s->epoch != 0 && !s->closing && znode_due_ms(s->state) != INT64_MAX;
}

static void propose_sweep(struct service *s)
{
    static const uint8_t order = ZNODE_SWEEP;
    struct zookeeper *z = s->zookeeper;
    if (s->now_ms < z->sweep_ms) {
        return;
    }
    if (zk_reads_pause_writes(s)) {
        z->sweep_ms = s->now_ms + ZK_RETRY_MS;
        return;
    }
    const struct lease_command command = {.type = LEASE_CMD_ZNODE, .packet = bytes_of(&order, 1)};
    const bool proposed = may_sweep(s) && (uint64_t)znode_due_ms(s->state) <= s->wall_ms &&
                          commands_queue_own(s, &command, /* order= */ 0);
    z->sweep_ms = proposed ? UINT64_MAX : s->now_ms + ZOOKEEPER_SWEEP_MS;
}

static bool is_sweep(const struct lease_command *command)
{
    return command->type == LEASE_CMD_ZNODE && command->target.session == 0 &&
           command->packet.size == 1 && command->packet.data[0] == ZNODE_SWEEP;
}

/* -------------------------------------------------------------------- turn */

static void close_unless_serving(struct service *s)
{
    const char *refusal = zk_gate_refusal(s);
    if (refusal != NULL) {
        LIST_FOR_EACH(c, &s->zookeeper->all, struct zk_connection, all_at) {
            zk_refuse(s, c, refusal);
        }
    }
}

void zookeeper_propose(struct service *s)
{
    close_unless_serving(s);
    LIST_FOR_EACH(c, &s->zookeeper->delayed, struct zk_connection, ready_at) {
        if (c->resume_ms <= s->now_ms) {
            list_remove(&c->ready_at);
            zk_make_ready(s, c);
        }
    }
    zk_budget_shed_buffers(s);
    zk_serve_ready(s);
    zk_ask_rounds(s);
    propose_sweep(s);
    if (s->zookeeper->read_from_ms <= s->now_ms) {
        s->zookeeper->read_from_ms = 0;
    }
}

void zookeeper_applied(struct service *s, const struct lease_at *at,
                       const struct lease_command *command, const struct lease_result *result)
{
    if (at->epoch != s->epoch) {
        return; /* A successor's command: this mastership is about to end. */
    }
    if (is_sweep(command)) {
        const bool is_unfinished = (uint64_t)znode_due_ms(s->state) <= at->wall_ms;
        s->zookeeper->sweep_ms = s->now_ms + (is_unfinished ? 0 : ZOOKEEPER_SWEEP_MS);
    } else if (command->type == LEASE_CMD_CLEANUP) {
        zk_cleanup_applied(s);
    } else {
        zk_session_applied(s, command, result);
    }
    s->zookeeper->caused_steps = 0;
}

void zookeeper_answer(struct service *s, uint64_t confirmed, struct service_output *output)
{
    struct zookeeper *z = s->zookeeper;
    const uint32_t unproposed = commands_unproposed(s) + backlog_count(s);
    zk_confirm_rounds(s, confirmed);
    zk_trigger_watches(s, z->stage_steps);
    zk_serve_ready(s);
    zk_serve_costly(s);
    zk_continue_reading(s);
    zk_send_events(s);
    z->output_left = zk_send_output(s);
    zk_tidy_events(s);
    z->output.sends = z->sends;
    z->output.answers = z->answers;
    output->zookeeper = &z->output;
    output->more = output->more || !list_empty(&z->ready) || !list_empty(&z->costly) ||
                   !list_empty(&z->unasked) ||
                   commands_unproposed(s) + backlog_count(s) > unproposed;
}

/* Events and output that are left don't set `more`, so that the sockets are served in between. */
uint64_t zookeeper_wake_ms(const struct service *s)
{
    uint64_t at_ms = may_sweep(s) ? s->zookeeper->sweep_ms : UINT64_MAX;
    at_ms = min_of(at_ms, zk_reads_wake_ms(s));
    if (s->zookeeper->output_left || zk_events_left(s)) {
        at_ms = min_of(at_ms, s->now_ms + s->zookeeper->rest_ms);
    }
    LIST_FOR_EACH(c, &s->zookeeper->delayed, struct zk_connection, ready_at) {
        at_ms = min_of(at_ms, c->resume_ms);
    }
    return at_ms;
}

void zookeeper_recycle(struct service *s)
{
    struct zookeeper *z = s->zookeeper;
    for (uint32_t i = 0; i < z->output.sends_count; i++) {
        void *buffer = (void *)z->sends[i].packets.data;
        if (z->sends[i].capacity == ZK_OUTPUT_FIRST && z->spares_count < ZK_SPARES_MAX) {
            z->spares[z->spares_count++] = buffer;
        } else {
            table_free(s, buffer, z->sends[i].capacity, 1);
        }
    }
    z->output = (struct zookeeper_output){.sends = NULL};
    z->turn_bytes = 0;
    z->steps = 0;
}
