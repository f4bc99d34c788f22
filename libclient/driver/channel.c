/* SPDX-License-Identifier: Apache-2.0
 *
 * channel.c -- see channel.h.
 *
 * The replica after the last master usually becomes the next master (paxos/election.c), so most
 * spare connections lead to the right replica.  TLS session tickets that all replicas accept would
 * be worse: a resumed handshake still costs a third of a full one, and a holder of the shared key
 * could impersonate every replica.
 */
#include "libclient/driver/channel.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>

enum {
    READS_PER_TURN = 16, /* After this many reads, callbacks get a turn. */
    /* Clients open their spare connections spread over a long time, and after a fail-over not
     * before all of them have reached the new master. */
    SPARE_DELAY_MS = 10000,
    SPARE_SPREAD_MS = 20000,
    SPARE_RETRY_MS = 10000,
    /* The interval between empty lines on the spare connection.  A replica may close a
     * connection that is idle for 60 s. */
    SPARE_LINE_MS = 20000,
};

/* ----------------------------------------------------------------- lifetime */

void channel_init(struct engine_channel *c, struct channel_shared *shared, int epoll)
{
    *c = (struct engine_channel){.shared = shared, .spare_ms = ENGINE_NEVER};
    c->connection = c->spare = CONNECTION_CLOSED(epoll);
}

void channel_close(struct engine_channel *c)
{
    connection_close(&c->connection);
    connection_close(&c->spare);
    hosts_free(&c->hosts, resolve_close);
}

void channel_abandon(struct engine_channel *c)
{
    connection_abandon(&c->connection);
    connection_abandon(&c->spare);
    hosts_free(&c->hosts, resolve_abandon);
}

void channel_free_tls(struct engine_channel *c)
{
    connection_free_tls(&c->connection);
    connection_free_tls(&c->spare);
}

/* --------------------------------------------------------------------- link */

/* Tells the engine how the connection has changed since it was in state `before`. */
static void report(struct engine_channel *c, struct engine *e, enum connection_state before)
{
    const uint64_t link = c->link, now_ms = channel_now_ms();
    if (c->connection.state == CONNECTION_OPEN && before != CONNECTION_OPEN) {
        const char *credential = connection_credential(&c->connection, &c->shared->tls);
        engine_set_credential(c->shared->entry_engine, credential != NULL ? credential : "");
    }
    const enum connection_state state = c->connection.state;
    if (state == CONNECTION_NONE) {
        char why[CONNECTION_WHY_MAX];
        memcpy(why, c->connection.why, sizeof why);
        c->shared->fault = c->connection.fault;
        c->shared->unroutable = c->connection.unroutable;
        if (c->shared->advice != NULL) {
            strncat(why, c->shared->advice(c->shared->fault), sizeof why - strlen(why) - 1);
        }
        c->link = 0;
        if (c->connection.refused) {
            engine_refused(e, now_ms, link, why);
        } else {
            engine_lost(e, now_ms, link, why);
        }
    } else if (state == CONNECTION_HANDSHAKING && before != state) {
        engine_accepted(e, now_ms, link);
    } else if (state == CONNECTION_OPEN && before != state) {
        engine_connected(e, now_ms, link);
    }
}

static void lose(struct engine_channel *c, struct engine *e, const char *why)
{
    snprintf(c->connection.why, sizeof c->connection.why, "%s", why);
    connection_close(&c->connection);
    report(c, e, CONNECTION_OPEN);
}

static void begin_link(struct engine_channel *c, struct engine *e,
                       const struct engine_request *request)
{
    c->link = request->link;
    if (c->spare.state != CONNECTION_NONE && strcmp(c->spare_address, request->address) == 0) {
        connection_free_tls(&c->connection);
        c->connection = c->spare;
        c->spare = CONNECTION_CLOSED(c->connection.epoll);
        c->spare_address[0] = 0;
    } else {
        connection_begin(&c->connection, &c->hosts, request->address);
    }
    report(c, e, CONNECTION_OPENING);
}

bool channel_read(struct engine_channel *c, struct engine *e)
{
    const uint64_t link = c->link;
    bool has_read = false;
    for (int i = 0; i < READS_PER_TURN && c->link == link; i++) {
        bool full = false;
        const ssize_t size = connection_receive(&c->connection, c->shared->input, &full);
        if (size > 0) {
            /* Read the clock after the bytes, so that the time is not before their arrival. */
            engine_received(e, channel_now_ms(), link, c->shared->input, (size_t)size);
            has_read = true;
            if (!full || engine_request(e)->link != link) {
                break;
            }
        } else if (size == 0) {
            lose(c, e, connection_end_reason(&c->connection));
        } else if (errno != EINTR) {
            if (errno != EAGAIN) {
                lose(c, e, strerror(errno));
            }
            break;
        }
    }
    return has_read || c->link != link;
}

/* Sends as much of the engine's output as the socket accepts.  Returns whether it has reported
 * anything to the engine. */
static bool send_output(struct engine_channel *c, struct engine *e)
{
    for (bool reported = false;;) {
        const struct engine_request *request = engine_request(e);
        if (request->link != c->link || request->output.size == 0) {
            connection_flush(&c->connection);
            return reported;
        }
        const ssize_t size =
            connection_send(&c->connection, request->output.chars, request->output.size);
        if (size >= 0) {
            engine_sent(e, channel_now_ms(), c->link, (size_t)size);
            reported = true;
        } else if (errno == EAGAIN) {
            return reported;
        } else if (errno != EINTR) {
            /* The server may have sent something before it closed the connection. */
            channel_read(c, e);
            if (c->link != 0 && c->link == engine_request(e)->link) {
                lose(c, e, strerror(EPIPE));
            }
            return true;
        }
    }
}

/* -------------------------------------------------------------------- spare */

/* Returns a pseudo-random delay that differs between clients, even if they call this function
 * at the same time. */
static uint64_t spread_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_nsec / 64 % SPARE_SPREAD_MS;
}

static void close_spare(struct engine_channel *c, uint64_t next_ms)
{
    connection_close(&c->spare);
    c->spare_ms = next_ms;
}

static void update_spare(struct engine_channel *c, const char *address)
{
    const uint64_t now_ms = channel_now_ms();
    const char *wanted = c->shared->tls.certificates != NULL && address != NULL ? address : "";
    if (strcmp(wanted, c->spare_address) != 0) {
        close_spare(c, now_ms + SPARE_DELAY_MS + spread_ms());
        snprintf(c->spare_address, sizeof c->spare_address, "%s", wanted);
    }
    if (c->spare_address[0] == 0) {
        c->spare_ms = ENGINE_NEVER;
    } else if (now_ms >= c->spare_ms && c->spare.state == CONNECTION_NONE) {
        c->spare_ms = now_ms + SPARE_RETRY_MS;
        connection_begin(&c->spare, &c->hosts, c->spare_address);
    } else if (now_ms >= c->spare_ms && c->spare.state == CONNECTION_OPEN) {
        c->spare_ms = now_ms + SPARE_LINE_MS;
        (void)connection_send(&c->spare, "\n", 1); /* The next read reports an error. */
    } else if (now_ms >= c->spare_ms) {
        close_spare(c, now_ms + SPARE_RETRY_MS);
    }
}

/* Handles an event on the spare connection.  Once that connection is open, the only expected
 * event is its end. */
static void spare_ready(struct engine_channel *c)
{
    bool full = false;
    if (c->spare.state != CONNECTION_OPEN) {
        connection_continue(&c->spare, &c->shared->tls);
    } else if (connection_receive(&c->spare, c->shared->input, &full) == 0 ||
               (errno != EAGAIN && errno != EINTR)) {
        close_spare(c, channel_now_ms() + SPARE_RETRY_MS);
    }
}

/* ---------------------------------------------------- requests of the engine */

bool channel_apply(struct engine_channel *c, struct engine *e)
{
    bool reported = false;
    for (;;) {
        const struct engine_request *request = engine_request(e);
        if (request->link != c->link) {
            connection_close(&c->connection);
            c->link = 0;
            if (request->link != 0) {
                begin_link(c, e, request);
                reported = true;
            }
            continue;
        }
        if (c->connection.state == CONNECTION_OPEN &&
            (request->output.size > 0 || c->connection.watch_write)) {
            reported |= send_output(c, e);
        }
        if (engine_request(e)->link == c->link) {
            break;
        }
    }
    if (c->shared->tls.certificates != NULL) {
        update_spare(c, engine_spare(e));
    }
    return reported;
}

bool channel_ready(struct engine_channel *c, struct engine *e, int fd, uint32_t events)
{
    if (connection_owns(&c->spare, fd)) {
        spare_ready(c);
        return true;
    }
    if (!connection_owns(&c->connection, fd)) {
        return false;
    }
    const enum connection_state before = c->connection.state;
    if (before != CONNECTION_OPEN) {
        connection_continue(&c->connection, &c->shared->tls);
        report(c, e, before);
    } else if ((events & ~(uint32_t)EPOLLOUT) != 0) {
        channel_read(c, e);
    }
    return true;
}
