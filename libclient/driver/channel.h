/* SPDX-License-Identifier: Apache-2.0
 *
 * channel.h -- the connections of one engine to its cell: the main connection, which the engine
 * requests, and with TLS a spare connection.
 *
 * The spare connection leads to the replica that the engine would try next.  So when a master
 * is lost, its clients don't all have to begin a TLS handshake at the same time.  The spare is
 * opened some time after the main connection, and carries only an occasional empty line, so
 * that the replica keeps it open.
 */
#ifndef LIBCLIENT_DRIVER_CHANNEL_H
#define LIBCLIENT_DRIVER_CHANNEL_H

#include "libclient/driver/connection.h"
#include "libclient/shared/clock/steady.h"

/* What all channels of a client have in common. */
struct channel_shared {
    struct engine *entry_engine; /* Borrowed. */
    struct connection_tls tls;
    /* See client_tls_fault() and client_set_tls_advice(). */
    enum tls_fault fault;
    const char *(*advice)(enum tls_fault fault);
    bool unroutable; /* See client_is_unroutable(). */
    char input[CONNECTION_INPUT];
};

struct engine_channel {
    struct channel_shared *shared; /* Borrowed. */
    uint64_t link;                 /* The engine's link that `connection` is for; 0: none. */
    struct connection connection;
    struct connection spare;
    struct hosts hosts;
    /* Where the spare connection should lead; "" if no spare is wanted. */
    char spare_address[ENGINE_ADDRESS_MAX];
    /* When channel_apply() opens the spare connection, or sends an empty line on it;
     * ENGINE_NEVER if no spare is wanted. */
    uint64_t spare_ms;
};

static inline uint64_t channel_now_ms(void)
{
    return (uint64_t)steady_ns() / 1000000;
}

void channel_init(struct engine_channel *c, struct channel_shared *shared, int epoll);
void channel_close(struct engine_channel *c);

/* Instead of channel_close() in a forked child: closes only the child's descriptors. */
void channel_abandon(struct engine_channel *c);

/* Frees the TLS state.  Call it after channel_close() or channel_abandon(). */
void channel_free_tls(struct engine_channel *c);

/* Carries out engine_request(), as far as that is possible without blocking.  Returns whether
 * it has reported anything to the engine. */
bool channel_apply(struct engine_channel *c, struct engine *e);

/* Processes the events that epoll has returned for a descriptor.  Returns false if the
 * descriptor doesn't belong to this channel. */
bool channel_ready(struct engine_channel *c, struct engine *e, int fd, uint32_t events);

/* Reads from the connection, which must be open, and passes the input to the engine.  Returns
 * false if there was no input and the connection is still open. */
bool channel_read(struct engine_channel *c, struct engine *e);

#endif
