/* SPDX-License-Identifier: Apache-2.0
 *
 * word.c -- delivers the answer to a four-letter word of ZooKeeper's protocol.
 *
 * An answer has no length, and ends with its connection.  A script would take a part of it for the
 * whole, so an incomplete answer must end with a line that says so, or else with a reset.
 */
#include "lockd/clients/conn/internal.h"

#include <linux/sockios.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

static void append(struct conn *c, const void *text, size_t size)
{
    const size_t capacity = c->out.capacity;
    wire_append(&c->out, text, size);
    c->all->buffered += c->out.capacity - capacity;
    conn_mark_dirty(c);
}

void conn_word_send(struct conn *c, const struct conn_output *output)
{
    if (c->tags.count == 0) {
        return; /* It has been cut. */
    }
    append(c, output->bytes.data, output->bytes.size);
    if (output->closed != NULL) {
        c->tags = (struct tag_list){.count = 0};
    }
    conns_note_growth(c->all, output->bytes.size);
}

void conn_word_cut(struct conn *c)
{
    static const char last[] =
        "The listing is cut because the buffers for unread output are full.\n";
    const size_t unsent = c->out.size - c->out_sent;
    if (!c->has_word || unsent <= CONN_SMALL_BUFFER) {
        return;
    }
    const char *rest = c->out.data + c->out_sent, *newline = memchr(rest, '\n', unsent);
    struct wire_buffer line = {.data = NULL};
    wire_append(&line, rest, newline == NULL ? 0 : (size_t)(newline + 1 - rest));
    conn_drop_output(c);
    c->out = line;
    c->all->buffered += line.capacity;
    append(c, last, strlen(last));
    c->tags = (struct tag_list){.count = 0};
}

bool conn_word_is_on_its_way(const struct conn *c)
{
    int queued = 0;
    return c->has_word && ioctl(c->fd, SIOCOUTQ, &queued) == 0 && queued > 0;
}

void conn_word_end(const struct conn *c)
{
    if (c->has_word && (c->tags.count > 0 || conn_unsent(c) > 0)) {
        const struct linger reset = {.l_onoff = 1, .l_linger = 0};
        (void)setsockopt(c->fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    }
}
