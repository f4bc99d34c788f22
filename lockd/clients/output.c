/* SPDX-License-Identifier: Apache-2.0
 *
 * output.c -- passes replies and events to their client's worker.
 *
 * If the worker has a thread, the thread takes them from a channel and calls the same functions of
 * conn.h that are called here for a worker without one.
 */
#include "lockd/clients/internal.h"

#include <assert.h>
#include <string.h>
#include <unistd.h>

enum { EVENT_BYTES = 256 }; /* Of a printed event, without its name and contents. */

void clients_reply(struct clients *all, uint64_t client, uint64_t tag, struct wire_reply *reply)
{
    struct worker *w = worker_of(all, client);
    if (w->threaded) {
        put_message(w->replies, CLIENTS_REPLY, client)->tag = tag;
        message_pack_reply(w->replies, reply);
    } else {
        conns_reply(w->conns, client, tag, reply);
    }
}

/* A thread reports a slow client only between its turns, and a message for an event is much
 * smaller than the output that it causes.  So the loop could overflow a connection before it
 * receives that report, unless it waits for the thread from time to time. */
static void pace_events(struct worker *w, size_t bytes)
{
    w->event_bytes += EVENT_BYTES + bytes;
    if (w->event_bytes > CLIENTS_REPLIES_BYTES) {
        w->event_bytes = 0;
        channel_send(w->replies);
        while (channel_unread(w->replies) > 0 && !atomic_load(&w->ended)) {
            usleep(CLIENTS_WAIT_US);
        }
    }
}

void clients_notify(struct clients *all, uint64_t client, const struct wire_notification *n)
{
    struct worker *w = worker_of(all, client);
    if (w->threaded) {
        put_message(w->replies, CLIENTS_NOTIFY, client);
        message_pack_notification(w->replies, n);
        pace_events(w, /* bytes= */ 0);
    } else {
        conns_notify(w->conns, client, n);
    }
}

void clients_send_packets(struct clients *all, uint64_t client, const struct conn_output *output)
{
    struct worker *w = worker_of(all, client);
    if (w->threaded) {
        put_message(w->replies, CLIENTS_PACKETS, client);
        put_bytes(w->replies, bytes_of(output, sizeof *output));
        put_bytes(w->replies, output->bytes);
    } else {
        conns_send_packets(w->conns, client, output);
    }
}

void clients_set_event(struct clients *all, const struct wire_notification *event)
{
    all->event = event;
    for (uint32_t i = 0; i < all->workers_count; i++) {
        all->workers[i].event_known = false;
    }
}

/* Passes the event to the worker, before the first of its clients receives it. */
static void pass_event(struct worker *w)
{
    w->event_known = true;
    if (w->threaded) {
        put_message(w->replies, CLIENTS_EVENT, /* client= */ 0);
        message_pack_notification(w->replies, w->all->event);
    } else {
        conns_set_event(w->conns, &w->all->event->event);
    }
}

void clients_tell(struct clients *all, uint64_t client, uint64_t watch)
{
    struct worker *w = worker_of(all, client);
    if (!w->event_known) {
        pass_event(w);
    }
    if (w->threaded) {
        const struct wire_event *event = &all->event->event;
        put_message(w->replies, CLIENTS_TELL, client)->watch = watch;
        pace_events(w, event->name.size + (event->has_content ? event->content.size : 0) +
                           (event->has_old ? event->old.size : 0));
    } else {
        conns_tell(w->conns, client, watch);
    }
}

void clients_extend_deadline(struct clients *all, uint64_t client, uint64_t tag)
{
    struct worker *w = worker_of(all, client);
    if (w->threaded) {
        put_message(w->replies, CLIENTS_EXTEND, client)->tag = tag;
    } else {
        conns_extend_deadline(w->conns, client, tag);
    }
}

void clients_place(struct clients *all, uint64_t client, bool granted)
{
    struct worker *w = worker_of(all, client);
    if (w->threaded) {
        put_message(w->replies, CLIENTS_PLACE, client)->granted = granted;
    } else {
        conns_place(w->conns, client, granted);
    }
}

void clients_close(struct clients *all, uint64_t client, const char *reason)
{
    struct worker *w = worker_of(all, client);
    if (w->threaded) {
        put_message(w->replies, CLIENTS_CLOSE, client);
        memcpy(channel_add(w->replies, sizeof reason), &reason, sizeof reason);
    } else {
        conns_close(w->conns, client, reason);
    }
}

void clients_revoke(struct clients *all, uint32_t port, struct tls_context *context)
{
    for (uint32_t i = 0; i < all->workers_count; i++) {
        struct worker *w = &all->workers[i];
        struct tls_context *shared = tls_context_share(context);
        if (w->threaded) {
            put_message(w->replies, CLIENTS_REVOKE, /* client= */ 0)->port = port;
            memcpy(channel_add(w->replies, sizeof shared), &shared, sizeof shared);
        } else {
            conns_revoke(w->conns, port, shared);
        }
    }
    tls_context_release(context);
}

void clients_set_master(struct clients *all, const struct conns_master *master)
{
    for (uint32_t i = 0; i < all->workers_count; i++) {
        struct worker *w = &all->workers[i];
        if (master->tls != NULL) {
            (void)tls_context_share(master->tls);
        }
        if (w->threaded) {
            put_message(w->replies, CLIENTS_MASTER, /* client= */ 0);
            memcpy(channel_add(w->replies, sizeof *master), master, sizeof *master);
        } else {
            conns_set_master(w->conns, master);
        }
    }
}

static void take_reply(struct worker *w, struct batch *batch)
{
    const struct worker_message *m = batch_read(batch, sizeof *m);
    struct wire_reply reply;
    struct wire_notification notification;
    struct conn_output output;
    const struct conn_accepted *accepted;
    void *pointer;
    switch (m->kind) {
    case CLIENTS_ACCEPT:
        accepted = batch_read(batch, sizeof *accepted);
        conns_accept(w->conns, m->client, accepted);
        atomic_fetch_sub(&w->accepts, 1);
        return;
    case CLIENTS_REPLY:
        message_unpack_reply(batch, &reply);
        conns_reply(w->conns, m->client, m->tag, &reply);
        return;
    case CLIENTS_EVENT:
        message_unpack_notification(batch, &notification);
        conns_set_event(w->conns, &notification.event);
        return;
    case CLIENTS_TELL:
        conns_tell(w->conns, m->client, m->watch);
        return;
    case CLIENTS_NOTIFY:
        message_unpack_notification(batch, &notification);
        conns_notify(w->conns, m->client, &notification);
        return;
    case CLIENTS_PACKETS:
        output = *(const struct conn_output *)batch_read(batch, sizeof output);
        output.bytes = take_bytes(batch, output.bytes.size);
        conns_send_packets(w->conns, m->client, &output);
        return;
    case CLIENTS_EXTEND:
        conns_extend_deadline(w->conns, m->client, m->tag);
        return;
    case CLIENTS_PLACE:
        conns_place(w->conns, m->client, m->granted);
        return;
    case CLIENTS_CLOSE:
        memcpy(&pointer, batch_read(batch, sizeof pointer), sizeof pointer);
        conns_close(w->conns, m->client, pointer);
        return;
    case CLIENTS_REVOKE:
        memcpy(&pointer, batch_read(batch, sizeof pointer), sizeof pointer);
        conns_revoke(w->conns, m->port, pointer);
        return;
    case CLIENTS_MASTER:
        conns_set_master(w->conns, batch_read(batch, sizeof(struct conns_master)));
        return;
    case CLIENTS_FORWARDED:
    case CLIENTS_REQUEST:
    case CLIENTS_PACKET:
    case CLIENTS_GONE:
    case CLIENTS_IDENTIFIED:
    case CLIENTS_REFUSED:
    case CLIENTS_SLOW:
    case CLIENTS_CROWDED:
    case CLIENTS_BUFFERS:
    case CLIENTS_OVERDRAWN:
    case CLIENTS_TURNED:
        break;
    }
    assert(false && "the loop sends no other message");
}

void worker_take_replies(struct worker *w)
{
    struct batch *batch;
    while ((batch = channel_receive(w->replies)) != NULL) {
        while (batch->read < batch->size) {
            take_reply(w, batch);
        }
        channel_release(w->replies, batch);
        /* The loop may add batches as fast as they are taken, so the turn's end may be far off. */
        if (conns_are_overdrawn(w->conns)) {
            conns_flush(w->conns);
        }
    }
}
