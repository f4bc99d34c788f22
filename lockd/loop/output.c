/* SPDX-License-Identifier: Apache-2.0
 *
 * output.c -- carries out what the service decides in a round.
 */
#include "lockd/loop/internal.h"

#include "lockd/os/clock.h"

/* ---------------------------------------------------------- replies and events */

void loop_reply(struct loop *l, uint64_t client, uint64_t tag, struct wire_reply *reply)
{
    if (reply->status != NULL || reply->master.size > 0) {
        loop_adapt_reply(l, client, reply);
    }
    meter_reply(&l->meter, reply->method, reply->error, meter_since_us(tag, l->now_us));
    audit_reply(l->audit, client, tag, reply);
    clients_reply(l->clients, client, meter_tag(tag), reply);
}

static void reply(struct loop *l, uint64_t now_ms, const struct service_reply *answer)
{
    if (answer->client == SERVICE_STEWARD) {
        steward_reply(l->steward, now_ms, answer);
        return;
    }
    struct wire_reply wire;
    const char *principal = clients_principal(l->clients, answer->client);
    gateway_reply(l->gateway, answer, clients_port_principal(l->clients, answer->client),
                  &wire);
    if (answer->op == OP_CELL_STATUS && *principal == '\0') {
        gateway_hide_status(&wire);
    } else if (wire.status != NULL) {
        loop_put_budgets_for(l, answer->client, (struct wire_status *)wire.status);
    }
    if (answer->op == OP_CELL_BACKUP && answer->outcome == SERVICE_DONE && answer->part == NULL) {
        last_backup_note(l->last_backup, clock_wall_ms(), answer->backup_age_ms);
    }
    loop_count_reply(l, now_ms, principal, &wire);
    loop_reply(l, answer->client, answer->tag, &wire);
}

/* Can both receivers get the same printed event? */
static bool same_event(const struct service_event *a, const struct service_event *b)
{
    return a->change == b->change && a->count == b->count && a->more == b->more &&
           a->first_revision == b->first_revision && a->content == b->content &&
           a->old == b->old && a->cursor_cell == b->cursor_cell;
}

/* Sets a change once for all its receivers.  Their events are adjacent. */
static void send_events(struct loop *l, const struct service_event *events, uint32_t count)
{
    struct wire_notification wire;
    const struct service_event *set = NULL; /* The event for which `wire` is set. */
    for (uint32_t i = 0; i < count; i++) {
        const struct service_event *event = &events[i];
        l->meter.events += event->kind == SERVICE_EVENT_CHANGE;
        l->meter.gaps += event->kind == SERVICE_EVENT_GAP;
        l->meter.invalidations += event->kind == SERVICE_EVENT_INVALIDATE;
        const char *principal = clients_port_principal(l->clients, event->client);
        if (event->kind != SERVICE_EVENT_CHANGE) {
            gateway_event(l->gateway, event, principal, &wire);
            if (wire.master.size > 0 && loop_hides_addresses(l, event->client)) {
                wire.master.size = 0;
            }
            clients_notify(l->clients, event->client, &wire);
            set = NULL;
            continue;
        }
        if (set == NULL || !same_event(set, event)) {
            gateway_event(l->gateway, event, principal, &wire);
            clients_set_event(l->clients, &wire);
            set = event;
        }
        clients_tell(l->clients, event->client, event->watch);
    }
}

/* --------------------------------------------------------------------- output */

static void send_messages(struct loop *l, const struct paxos_message *messages, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        meter_sent(&l->meter, l->now_us, &messages[i]);
        peers_send(l->peers, &messages[i]);
    }
}

void loop_act(struct loop *l, uint64_t now_ms, const struct service_output *out)
{
    for (uint32_t i = 0; i < out->held_count; i++) {
        if (out->held[i].client != SERVICE_STEWARD) {
            clients_extend_deadline(l->clients, out->held[i].client, meter_tag(out->held[i].tag));
        }
    }
    /* Send messages first, so that the peers' disks work at the same time as ours. */
    send_messages(l, out->at_once, out->at_once_count);
    send_messages(l, out->released, out->released_count);
    peers_flush(l->peers);
    if (out->store != NULL) {
        writer_put(l->writer, out->store);
        loop_count_entries(l, out->store);
        loop_poll_for(l, out->store);
    }
    if (out->relays_count > 0) {
        loop_send_relays(l, out);
    }
    if (out->reads_maps) {
        loop_read_maps(l);
    }
    for (uint32_t i = 0; i < out->reads_count; i++) {
        writer_read_log(l->writer, &out->reads[i]);
    }
    for (uint32_t i = 0; i < out->parts_count; i++) {
        writer_read_part(l->writer, &out->parts[i].wanted, out->parts[i].tag);
    }
    if (out->members != NULL) {
        peers_update(l->peers, out->members);
    }
    if (out->end != PAXOS_END_NONE && l->end == PAXOS_END_NONE) {
        l->end = out->end;
        l->end_ticket = out->store != NULL ? out->store->ticket : 0;
    }
    audit_set_group(l->audit, out->group);
    send_events(l, out->events, out->events_count);
    for (uint32_t i = 0; i < out->replies_count; i++) {
        reply(l, now_ms, &out->replies[i]);
    }
    if (LOCKD_ZOOKEEPER && out->zookeeper != NULL) {
        loop_send_packets(l, out->zookeeper);
    }
    loop_revoke(l, out);
    loop_log(l, now_ms, out);
}
