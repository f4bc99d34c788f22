/* SPDX-License-Identifier: Apache-2.0
 *
 * channel.h -- the connections of one engine to its cell: the one that it requests, and with
 * TLS a spare one.
 *
 * The spare connection leads to the replica that the engine would try next.  When a master is
 * lost, its clients needn't all begin with TLS at the same moment.  It is opened some time
 * after the other one, and carries nothing but an empty line now and then, so that the replica
 * keeps it.
 */
#ifndef LIBCLIENT_DRIVER_CHANNEL_H
#define LIBCLIENT_DRIVER_CHANNEL_H

#include "libclient/shared/clock/steady.h"
#include "libclient/driver/connection.h"

/* What all channels of a client have in common. */
struct channel_shared {
    struct engine *entry_engine; /* Borrowed. */
    struct connection_tls tls;
    char input[CONNECTION_INPUT];
};

struct channel {
    struct channel_shared *shared; /* Borrowed. */
    uint64_t link;                 /* The engine's link that `connection` is for; 0: none. */
    struct connection connection;
    struct connection spare;
    char spare_address[ENGINE_ADDRESS_MAX]; /* "": none is wanted. */
    uint64_t spare_ms; /* When channel_apply() opens the spare connection, or sends an empty
                        * line; ENGINE_NEVER: none is wanted. */
};

static inline uint64_t channel_now_ms(void)
{
    return (uint64_t)steady_ns() / 1000000;
}

void channel_init(struct channel *c, struct channel_shared *shared, int epoll);
void channel_close(struct channel *c);

/* Instead of channel_close() in a forked child: closes only the child's descriptors. */
void channel_abandon(struct channel *c);

/* After either of them. */
void channel_free_tls(struct channel *c);

/* Carries out engine_request(), as far as that is possible without blocking.  False: it has
 * reported nothing to the engine. */
bool channel_apply(struct channel *c, struct engine *e);

/* Processes what epoll has returned for a descriptor.  False: it is not of this channel. */
bool channel_ready(struct channel *c, struct engine *e, int fd, uint32_t events);

/* Passes input to the engine.  The connection must be open.  False: there was none. */
bool channel_read(struct channel *c, struct engine *e);

#endif
