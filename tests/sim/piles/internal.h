/* SPDX-License-Identifier: Apache-2.0
 *
 * What the kinds of piles share with the code that plays them.
 */
#ifndef TESTS_SIM_PILES_INTERNAL_H
#define TESTS_SIM_PILES_INTERNAL_H

#include "lockd/core/znode/zookeeper.h"
#include "tests/sim/piles/piles.h"

#define PILE_TEXT(literal) bytes_of("" literal, sizeof(literal) - 1)

enum { HISTORY_BYTES = 1 << 20 };

/* A connection.  Its session has the same number. */
struct client {
    uint32_t number;
    struct pile *pile;
    uint64_t requests, acknowledged;
    uint64_t batch;      /* In which it has sent its last request. */
    uint32_t unanswered; /* Of its ZooKeeper requests. */
    uint64_t changes;    /* That its events have reported; with READS, its answered reads. */
    uint64_t epoch;      /* Of the master to which it has connected. */
    bool has_missed;     /* It has received a gap, or the master has closed the connection. */
    bool is_closing;

    /* For floods. */
    char principal[24];  /* Empty: "user". */
    bool withholds_acks;
    bool may_be_refused; /* No failure ends the run. */
    uint32_t refused;    /* Requests that were refused for a shortage, or lost with a connection. */
};

enum kind_trait {
    EACH = 1,       /* Each item has a client of its own. */
    NO_SESSION = 2, /* Those clients have none. */
    EXPIRES = 4,    /* Their sessions, or else the owner's, expire when the piles end. */
    CACHES = 8,
    ZOOKEEPER = 16, /* The clients use that protocol. */
    EPHEMERAL = 32, /* Of locks, like the next two. */
    DEEP = 64,
    DELAYED = 128,
    TIMED = 256,  /* Waits or files that end with the piles. */
    FILLED = 512, /* Files with as much content as events include. */
    READS = 1024, /* The items are large reads, which are sent when the piles end. */
};

struct kind {
    const char *name;
    uint32_t count; /* Of items: so many that ending them in one turn exceeds the bound. */
    unsigned traits;
    void (*prepare)(struct pile *pile); /* May be NULL. */
    void (*add)(struct pile *pile, uint32_t item);
    /* Sends the requests that end the pile, again to each new master.  NULL: time ends it. */
    void (*end)(struct pile *pile);
    /* NULL: the replicated state and the events don't show it. */
    bool (*is_left)(struct pile *pile, uint32_t item);
};

struct pile {
    const struct kind *kind;
    char directory[16]; /* Also a znode. */
    uint32_t count;
    uint32_t gone;    /* Items below this one are. */
    uint64_t end_ms;  /* When all piles end. */
    struct client *owner, *other;
    struct client *clients; /* With EACH, one for each item. */
};

extern const struct kind native_kinds[], zookeeper_kinds[]; /* The last row has no name. */

static inline bool pile_is(const struct pile *pile, enum kind_trait trait)
{
    return (pile->kind->traits & trait) != 0;
}

static inline uint32_t pile_left_ms(const struct pile *pile)
{
    return (uint32_t)(pile->end_ms - host_now_ms());
}

static inline const struct lease_state *master_state(void)
{
    return service_state(host_master());
}

/* ------------------------------------------------------------------ play.c */

bool pile_is_gone(struct pile *pile);

__attribute__((format(printf, 2, 3))) _Noreturn void piles_fail(const char *check,
                                                                const char *format, ...);

/* --------------------------------------------------------------- clients.c */

void clients_start(uint32_t count);
void clients_stop(void);
struct client *clients_add(struct pile *pile, uint32_t count);

/* Lets a millisecond pass, or more until a master serves.  Clients acknowledge invalidations. */
void clients_pass(void);

/* Waits until the new cell has raised its format level. */
void clients_await_level(void);

/* Waits for all replies, except those of acquires that wait, and those that a master has lost. */
void clients_drain(void);
uint64_t clients_epoch(void);
void clients_disconnect_all(void);

/* The functions below drain first if a turn has enough input.  Every request must succeed, unless
 * the master has changed. */
void client_send(struct client *c, struct wire_request request);
void client_send_numbered(struct client *c, struct wire_request request); /* In its session. */
void client_open_session(struct client *c, uint32_t lease_ms);
void client_disconnect(struct client *c);

/* Opens a ZooKeeper session, or resumes it at a new master. */
void client_connect_zookeeper(struct client *c, uint32_t timeout_ms);
void client_send_packet(struct client *c, struct bytes packet);

/* Might events of a watch still come? */
bool client_awaits(const struct client *c, uint64_t changes);

#endif
