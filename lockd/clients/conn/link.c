/* SPDX-License-Identifier: Apache-2.0
 *
 * link.c -- a follower's connection to the master for one client, and the copying of lines
 * between the two; see forward.h.
 */
#include "lockd/clients/conn/forward.h"

#include "lockd/clients/origin.h"
#include "lockd/os/clock.h"
#include "lockd/os/listener.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Unsent bytes at which the partner isn't read, and as many in the link's socket.  They are few,
 * because a KeepAlive waits behind them. */
enum { RELAY_PAUSE = 32 * 1024 };

/* ------------------------------------------------------------------ dialing */

static void refuse_link(struct conn_forward *f, enum wire_error error, const char *detail,
                        size_t size)
{
    f->error = error;
    snprintf(f->detail, sizeof f->detail, "%.*s", (int)size, detail);
    forward_link_refused(&f->rule);
    conn_forward_wake(f->client->all, f);
}

static bool is_local(const struct conn *c)
{
    return c->port == c->all->config->listeners_count;
}

/* Returns the socket, or -1 with errno. */
static int connect_to(const struct address *address)
{
    const int segment = CONN_SEGMENT_BYTES, unsent = RELAY_PAUSE;
    const int fd =
        socket(address->storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_TCP);
    if (fd < 0) {
        return -1;
    }
    listener_socket_options(fd);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &segment, sizeof segment);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof unsent);
    if (connect(fd, (const struct sockaddr *)&address->storage, address->size) != 0 &&
        errno != EINPROGRESS) {
        const int error = errno;
        close(fd);
        errno = error;
        return -1;
    }
    return fd;
}

void conn_link_refuse_for_room(struct conn_forward *f)
{
    char detail[WIRE_DETAIL_MAX];
    snprintf(detail, sizeof detail,
             "this replica has too many connections to forward another: at most %u "
             "(clients_max), and each forwarded client takes two; try again later",
             f->client->all->clients_max);
    refuse_link(f, WIRE_OVERLOADED, detail, strlen(detail));
}

/* CONN_NO_ROOM: the client has been refused, or has lost its own place. */
static enum conn_room find_room(struct conn_forward *f)
{
    struct conn *c = f->client;
    struct conns *all = c->all;
    char detail[WIRE_DETAIL_MAX];
    if ((c->tls != NULL || is_local(c)) && all->master.tls == NULL) {
        snprintf(detail, sizeof detail,
                 "%s isn't forwarded over a plain connection between replicas; connect to the "
                 "master, replica %u, or see \"%s\" in lockd.conf(5)",
                 is_local(c) ? "the local socket" : "a client with TLS", f->rule.master,
                 is_local(c) ? "local_socket_forwards" : "peer_tls");
        refuse_link(f, WIRE_NOT_POSSIBLE, detail, strlen(detail));
        return CONN_NO_ROOM;
    }
    const enum conn_room room = conns_find_room(all, is_local(c));
    if (c->state == CONN_DEAD) { /* Making room has closed this very client. */
        return CONN_NO_ROOM;
    }
    if (room == CONN_NO_ROOM) {
        conn_link_refuse_for_room(f);
    }
    return room;
}

void conn_link_dial(struct conn_forward *f, uint64_t now_ms)
{
    struct conns *all = f->client->all;
    f->error = WIRE_OK;
    if (f->dialed != f->rule.master) {
        f->dialed = f->rule.master;
        f->detail[0] = '\0';
    }
    const enum conn_room room = find_room(f);
    if (room == CONN_NO_ROOM) {
        return;
    }
    const int fd = connect_to(&all->master.address);
    struct conn *link = fd < 0 ? NULL : conn_new(all, f->client->number | CONN_LINK_BIT, fd);
    if (link == NULL) {
        f->error = WIRE_UNAVAILABLE;
        snprintf(f->detail, sizeof f->detail, "%s", strerror(errno));
        forward_link_lost(&f->rule, now_ms);
        if (fd >= 0) {
            close(fd);
        }
        return;
    }
    f->link = link;
    link->forward = f;
    link->principal = "";
    link->port = CONN_PORT_PEERS;
    link->state = CONN_DIALING;
    link->use = CONN_RELAYS;
    link->zookeeper = f->client->zookeeper;
    link->tls_context = all->master.tls != NULL ? tls_context_share(all->master.tls) : NULL;
    atomic_fetch_add(&all->links, 1);
    ev_io_start(all->loop, &link->writer);
    if (room == CONN_SPARE_ROOM) {
        conn_enter_spare(link);
        conn_ask_for_place(f->client);
    }
}

void conn_link_connected(struct conn *link)
{
    struct conns *all = link->all;
    const bool has_tls = link->tls_context != NULL;
    const char first = has_tls ? CONN_LINK_TLS : CONN_LINK_PLAIN;
    ev_io_stop(all->loop, &link->writer);
    if (send(link->fd, &first, 1, MSG_NOSIGNAL | MSG_DONTWAIT | MSG_MORE) != 1) {
        conn_kill(link, strerror(errno)); /* Also the reason why connect() has failed. */
    } else if (has_tls) {
        char uri[CERTIFICATES_URI_MAX];
        certificates_uri(all->config->cell, link->forward->rule.master, uri);
        conn_tls_connect(link, uri, all->ticket, clock_boottime_ms());
    } else {
        link->state = CONN_OPEN;
        ev_io_start(all->loop, &link->reader);
        conn_link_send_origin(link);
    }
}

static uint64_t own_identity(const struct conns_master *master)
{
    for (uint32_t i = 0; i < master->members.count; i++) {
        if (master->members.member[i].id == master->view.self) {
            return master->members.member[i].identity;
        }
    }
    return 0;
}

void conn_link_send_origin(struct conn *link)
{
    const struct conns *all = link->all;
    const struct conn *c = link->forward->client;
    uint8_t *certificates = NULL;
    size_t size = 0;
    if (c == NULL || (c->tls != NULL && !tls_stream_export(c->tls, &certificates, &size))) {
        conn_kill(link, c == NULL ? "its client is gone" : "out of memory");
        return;
    }
    struct origin origin = {
        .from = all->master.view.self,
        .to = link->forward->rule.master,
        .identity = own_identity(&all->master),
        .tls = c->tls != NULL,
        .local = is_local(c),
        .forwards = !is_local(c) && all->config->listeners[c->port].forward,
        .zookeeper = c->zookeeper,
        .address = "local",
        .has_credential = c->credential != NULL,
        .certificates = bytes_of(certificates, size),
    };
    struct address from = {.size = sizeof from.storage};
    struct wire_buffer line = {.data = NULL};
    snprintf(origin.principal, sizeof origin.principal, "%s", c->principal);
    if (c->credential != NULL) {
        origin.credential = *c->credential;
    }
    if (!origin.local && getpeername(c->fd, (struct sockaddr *)&from.storage, &from.size) != 0) {
        link->forward->link_ended = true; /* The client isn't read, so only this shows its reset. */
        conn_kill(link, "its client is gone");
    } else {
        if (!origin.local) {
            address_format(&from, origin.address);
        }
        origin_print(&origin, &line);
        conn_append(link, line.failed ? NULL : line.data, line.size);
    }
    wire_buffer_free(&line);
    free(certificates);
}

/* ------------------------------------------------------------ control lines */

static bool begins_with(struct bytes line, const char *start)
{
    return line.size >= strlen(start) && memcmp(line.chars, start, strlen(start)) == 0;
}

static void on_accepted(struct conn *link)
{
    struct conns *all = link->all;
    struct conn_forward *f = link->forward;
    const bool is_current = f->rule.master == all->master.view.master;
    struct tls_ticket *ticket =
        link->tls != NULL && is_current ? tls_stream_take_ticket(link->tls) : NULL;
    if (ticket != NULL) {
        tls_ticket_free(all->ticket);
        all->ticket = ticket;
    }
    forward_link_accepted(&f->rule);
    f->client->use = CONN_RELAYS;
    conn_forward_wake(all, f);
}

/* `text` is an error's word, a blank, and the reason. */
static void on_refused(struct conn_forward *f, struct bytes text)
{
    static const enum wire_error errors[] = {WIRE_DENIED, WIRE_OVERLOADED, WIRE_NOT_POSSIBLE};
    for (size_t i = 0; i < sizeof errors / sizeof errors[0]; i++) {
        const size_t word = strlen(wire_error_name(errors[i])) + 1;
        if (begins_with(text, wire_error_name(errors[i])) && text.size >= word) {
            refuse_link(f, errors[i], text.chars + word, text.size - word);
        }
    }
}

/* Takes a line of the master while control lines may still come.  `line` has its newline. */
static void take_early_line(struct conn *link, struct bytes line)
{
    struct conn_forward *f = link->forward;
    const size_t refused = strlen(CONTROL_REFUSED);
    if (f->rule.state != FORWARD_DIALING && begins_with(line, CONTROL_IDENTIFIED)) {
        f->identified = true;
        f->client->stranger = false;
        conn_mark_requested(f->client);
    } else if (f->rule.state != FORWARD_DIALING) {
        conn_append(f->client, line.chars, line.size);
    } else if (begins_with(line, CONTROL_ACCEPTED)) {
        on_accepted(link);
    } else {
        if (begins_with(line, CONTROL_REFUSED)) {
            on_refused(f, bytes_of(line.data + refused, line.size - refused - 1));
        }
        conn_kill(link, "its peer port refuses the connection; its log has the reason");
    }
}

/* ------------------------------------------------------------------ copying */

static struct conn *partner_of(const struct conn *c)
{
    const struct conn_forward *f = c->forward;
    return f == NULL ? NULL : c == f->client ? f->link : f->client;
}

bool conn_has_partner(const struct conn *c)
{
    return partner_of(c) != NULL;
}

bool conn_may_relay(const struct conn *c)
{
    const struct conn *to = partner_of(c);
    return to != NULL && conn_unsent(to) < RELAY_PAUSE;
}

size_t conn_relay(struct conn *c, uint64_t now_ms, struct bytes input, size_t scanned)
{
    struct conn *to = partner_of(c);
    const char *last =
        input.size > scanned ? memrchr(input.chars + scanned, '\n', input.size - scanned) : NULL;
    size_t whole = last == NULL ? 0 : (size_t)(last - input.chars) + 1;
    size_t at = 0;
    while (conn_is_link(c) && at < whole && c->state == CONN_OPEN && !c->forward->identified) {
        const size_t size = (size_t)((const char *)memchr(input.chars + at, '\n', whole - at) -
                                     (input.chars + at)) + 1;
        take_early_line(c, (struct bytes){.chars = input.chars + at, .size = size});
        at += size;
    }
    if (c->state == CONN_OPEN && c->zookeeper && (!conn_is_link(c) || c->forward->identified)) {
        whole = input.size;
    }
    if (c->state == CONN_OPEN && at < whole) {
        conn_append(to, input.chars + at, whole - at);
    }
    if (!conn_is_link(c) && input.size - whole >= WIRE_LINE_MAX) {
        conn_refuse_long_line(c, now_ms);
    }
    return whole;
}

void conn_relay_end_of_input(struct conn *c)
{
    conn_mark_dirty(partner_of(c));
}

void conn_link_drained(struct conn *link)
{
    const struct conn *c = partner_of(link);
    if (c != NULL && c->state == CONN_ENDING) {
        shutdown(link->fd, SHUT_WR); /* The master closes the link after its last reply. */
    }
}

uint32_t conns_links(const struct conns *all)
{
    return atomic_load(&all->links);
}
