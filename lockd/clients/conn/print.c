/* SPDX-License-Identifier: Apache-2.0
 *
 * print.c -- prints replies and notifications for connections.
 */
#include "lockd/clients/conn/internal.h"

void conns_reply(struct conns *all, uint64_t client, uint64_t tag, struct wire_reply *reply)
{
    if ((reply->method == OP_CLIENT_IDENTIFY && reply->error == WIRE_OK) || reply->identified) {
        struct conn *c = conn_find(all, client);
        if (c != NULL) {
            conn_mark_identified(c);
        }
    }
    struct wire_buffer *out = conn_reply_begin(all, client, tag, &reply->id);
    if (out != NULL) {
        wire_print_reply(out, reply);
        conn_reply_end(all, client, tag);
    }
}

void conns_set_event(struct conns *all, const struct wire_event *event)
{
    struct wire_buffer bytes = {.data = NULL};
    conn_shared_release(all->event);
    wire_print_event_tail(&bytes, event);
    all->event = conn_shared_new(all, &bytes);
}

/* Sends what was printed into all->notice. */
static void send_notice(struct conns *all, uint64_t client, struct conn_shared *shared)
{
    struct wire_buffer *notice = &all->notice;
    conn_notify(
        all, client,
        (struct bytes){.chars = notice->failed ? NULL : notice->data, .size = notice->size},
        shared);
    if (notice->failed) {
        wire_buffer_free(notice);
    }
}

void conns_tell(struct conns *all, uint64_t client, uint64_t watch)
{
    all->notice.size = 0;
    all->notice.failed = all->event == NULL;
    wire_print_event_head(&all->notice, watch);
    send_notice(all, client, all->event);
}

void conns_notify(struct conns *all, uint64_t client, const struct wire_notification *n)
{
    all->notice.size = 0;
    wire_print_notification(&all->notice, n);
    send_notice(all, client, /* shared= */ NULL);
}
