/* SPDX-License-Identifier: Apache-2.0
 *
 * output.c -- passes replies and events to the part of their client.
 *
 * If the part has a thread, that takes them from a channel and calls the same functions of
 * conn.h that are called here for a part at home.
 */
#include "lockd/clients/internal.h"

#include <assert.h>
#include <string.h>
#include <unistd.h>

enum { EVENT_BYTES = 256 }; /* Of a printed event, without its name and contents. */

void clients_reply(struct clients *all, uint64_t client, uint64_t tag, struct wire_reply *reply)
{
    struct part *p = part_of(all, client);
    if (p->away) {
        put_message(p->replies, CLIENTS_REPLY, client, tag);
        parcel_put_reply(p->replies, reply);
    } else {
        conns_reply(p->conns, client, tag, reply);
    }
}

/* A thread reports a slow client only between its turns, and a message for an event is much
 * smaller than the output that it causes.  So the loop could overflow a connection before it
 * receives that report, unless it waits for the thread from time to time. */
static void pace_events(struct part *p, size_t bytes)
{
    p->event_bytes += EVENT_BYTES + bytes;
    if (p->event_bytes > CLIENTS_REPLIES_BYTES) {
        p->event_bytes = 0;
        channel_send(p->replies);
        while (channel_unread(p->replies) > 0 && !atomic_load(&p->ended)) {
            usleep(CLIENTS_WAIT_US);
        }
    }
}

void clients_notify(struct clients *all, uint64_t client, const struct wire_notification *n)
{
    struct part *p = part_of(all, client);
    if (p->away) {
        put_message(p->replies, CLIENTS_NOTIFY, client, 0);
        parcel_put_notification(p->replies, n);
        pace_events(p, /* bytes= */ 0);
    } else {
        conns_notify(p->conns, client, n);
    }
}

void clients_set_event(struct clients *all, const struct wire_notification *event)
{
    all->event = event;
    for (uint32_t i = 0; i < all->parts_count; i++) {
        all->parts[i].event_known = false;
    }
}

/* Passes the event to the part, before the first client there is told of it. */
static void pass_event(struct part *p)
{
    p->event_known = true;
    if (p->away) {
        put_message(p->replies, CLIENTS_EVENT, 0, 0);
        parcel_put_notification(p->replies, p->all->event);
    } else {
        conns_set_event(p->conns, &p->all->event->event);
    }
}

void clients_tell(struct clients *all, uint64_t client, uint64_t watch)
{
    struct part *p = part_of(all, client);
    if (!p->event_known) {
        pass_event(p);
    }
    if (p->away) {
        const struct wire_event *event = &all->event->event;
        put_message(p->replies, CLIENTS_TELL, client, watch);
        pace_events(p, event->name.size + (event->has_content ? event->content.size : 0) +
                           (event->has_old ? event->old.size : 0));
    } else {
        conns_tell(p->conns, client, watch);
    }
}

void clients_extend_deadline(struct clients *all, uint64_t client, uint64_t tag)
{
    struct part *p = part_of(all, client);
    if (p->away) {
        put_message(p->replies, CLIENTS_EXTEND, client, tag);
    } else {
        conns_extend_deadline(p->conns, client, tag);
    }
}

void clients_close(struct clients *all, uint64_t client, const char *reason)
{
    struct part *p = part_of(all, client);
    if (p->away) {
        put_message(p->replies, CLIENTS_CLOSE, client, 0);
        memcpy(channel_add(p->replies, sizeof reason), &reason, sizeof reason);
    } else {
        conns_close(p->conns, client, reason);
    }
}

void clients_revoke(struct clients *all, uint32_t port, struct tls_context *context)
{
    for (uint32_t i = 0; i < all->parts_count; i++) {
        struct part *p = &all->parts[i];
        struct tls_context *shared = tls_context_share(context);
        if (p->away) {
            put_message(p->replies, CLIENTS_REVOKE, 0, port);
            memcpy(channel_add(p->replies, sizeof shared), &shared, sizeof shared);
        } else {
            conns_revoke(p->conns, port, shared);
        }
    }
    tls_context_release(context);
}

static void take_reply(struct part *p, struct batch *batch)
{
    const struct message *m = batch_read(batch, sizeof *m);
    struct wire_reply reply;
    struct wire_notification notification;
    const struct conn_accepted *accepted;
    void *pointer;
    switch (m->kind) {
    case CLIENTS_ACCEPT:
        accepted = batch_read(batch, sizeof *accepted);
        conns_accept(p->conns, m->client, accepted);
        atomic_fetch_sub(&p->accepts, 1);
        return;
    case CLIENTS_REPLY:
        parcel_take_reply(batch, &reply);
        conns_reply(p->conns, m->client, m->number, &reply);
        return;
    case CLIENTS_EVENT:
        parcel_take_notification(batch, &notification);
        conns_set_event(p->conns, &notification.event);
        return;
    case CLIENTS_TELL:
        conns_tell(p->conns, m->client, m->number);
        return;
    case CLIENTS_NOTIFY:
        parcel_take_notification(batch, &notification);
        conns_notify(p->conns, m->client, &notification);
        return;
    case CLIENTS_EXTEND:
        conns_extend_deadline(p->conns, m->client, m->number);
        return;
    case CLIENTS_CLOSE:
        memcpy(&pointer, batch_read(batch, sizeof pointer), sizeof pointer);
        conns_close(p->conns, m->client, pointer);
        return;
    case CLIENTS_REVOKE:
        memcpy(&pointer, batch_read(batch, sizeof pointer), sizeof pointer);
        conns_revoke(p->conns, (uint32_t)m->number, pointer);
        return;
    case CLIENTS_REQUEST:
    case CLIENTS_GONE:
    case CLIENTS_IDENTIFIED:
    case CLIENTS_REFUSED:
    case CLIENTS_SLOW:
    case CLIENTS_TURNED:
        break;
    }
    assert(false && "the loop sends no other message");
}

void part_take_replies(struct part *p)
{
    struct batch *batch;
    while ((batch = channel_receive(p->replies)) != NULL) {
        while (batch->read < batch->size) {
            take_reply(p, batch);
        }
        channel_release(p->replies, batch);
    }
}
