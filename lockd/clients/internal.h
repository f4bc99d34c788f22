/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- a part of the connections, shared by the files of this folder.
 *
 *     clients.c          the loop's side: connections, requests, turns
 *     output.c   replies and events, on both sides
 *     thread.c   the thread of a part
 *     balance.c  when threads begin and end
 *
 *     HOME ---- part_lend() ----> AWAY ---- part_recall(), part_join() ----> HOME
 *
 * HOME: the loop handles the part.  It polls the part's own event loop through its own.
 * AWAY: only the thread uses `loop` and `conns`.  The loop uses the channels.
 */
#ifndef LOCKD_CLIENTS_INTERNAL_H
#define LOCKD_CLIENTS_INTERNAL_H

#include "lockd/os/bell.h"
#include "lockd/os/channel.h"
#include "lockd/clients/clients.h"
#include "lockd/clients/parcel.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

/* The messages of a channel.  Most are followed by what parcel.h packs. */
enum clients_message {
    /* To the thread: */
    CLIENTS_ACCEPT, /* And a struct conn_accepted. */
    CLIENTS_REPLY,  /* And a reply. */
    CLIENTS_EVENT,  /* And a notification, whose event is set. */
    CLIENTS_TELL,   /* `number` is the watch. */
    CLIENTS_NOTIFY, /* And a notification. */
    CLIENTS_EXTEND,
    CLIENTS_CLOSE,  /* And a pointer to the reason. */
    CLIENTS_REVOKE, /* `number` is the port; and a pointer to a context. */
    /* To the loop: */
    CLIENTS_REQUEST, /* And a request. */
    CLIENTS_GONE,
    CLIENTS_IDENTIFIED, /* And a struct certified. */
    CLIENTS_REFUSED,    /* `number` has the method and, in its lower half, the error. */
    CLIENTS_SLOW,       /* `number` is 1 if the client is slow. */
    CLIENTS_TURNED,     /* The end of a turn; `number` is conns_heard_ms(). */
};

struct message {
    enum clients_message kind;
    uint32_t unused;
    uint64_t client;
    uint64_t number; /* Mostly the request's tag. */
};

struct part {
    struct clients *all;
    struct ev_loop *loop;
    struct conns *conns;
    uint32_t index;

    /* Only the loop uses these. */
    bool away;
    bool has_more;     /* AWAY: the loop has not taken all requests. */
    bool event_known;  /* The thread has the event that was set last. */
    uint32_t count;    /* Connections. */
    uint32_t limit;    /* How many it accepts. */
    uint64_t heard_ms; /* AWAY: as the thread has last told. */
    uint64_t cpu_ns;   /* Of the thread, when it was last checked. */
    size_t event_bytes; /* Of the events since the loop last waited for the thread. */
    ev_embed embed;
    pthread_t thread;

    struct channel *requests; /* To the loop. */
    struct channel *replies;  /* To the thread. */
    struct bell wake;         /* Begins a turn of the thread. */
    atomic_bool recalled;     /* The thread should end. */
    atomic_bool ended;
    atomic_bool full; /* The thread waits until the loop has taken requests. */
    atomic_uint accepts; /* New connections that the thread has yet to take. */

    /* Only the thread uses these. */
    bool tells; /* This turn has something to tell the loop. */
    ev_prepare prepare;
    ev_timer tick;
};

struct clients {
    struct ev_loop *loop;
    const struct config *config;
    struct conns_handler handler;
    uint32_t parts_count;
    bool threads; /* Parts have loops of their own, and may get threads. */
    bool batches; /* See clients_use_batches(). */
    bool crowd;   /* See clients_are_crowd(). */
    bool paused;
    bool keep_home; /* clients_end_threads() was called. */
    uint64_t number_last;
    uint32_t next; /* The part to try first for the next connection. */
    const char *principals[CONN_PORTS_MAX]; /* Of the ports. */
    struct identities identities;
    const struct wire_notification *event; /* The one that was set last. */
    struct bell news;                      /* A thread has sent something, or has ended. */
    ev_timer sweep;                        /* Runs the timers of the parts' loops. */
    uint64_t balanced_ms, busy_ms;         /* When the load was last compared; was last high. */
    uint64_t cpu_ns;                       /* Of the loop's thread at that time. */
    struct part parts[CONFIG_IO_THREADS_MAX];
};

/* A client's number has those of its part and its port, so that nothing has to be looked up. */
enum { PORT_BITS = 4, PART_BITS = 4 };
static_assert(CONN_PORTS_MAX == 1 << PORT_BITS && CONFIG_IO_THREADS_MAX <= 1 << PART_BITS,
              "a number has room for them");

static inline struct part *part_of(struct clients *all, uint64_t client)
{
    return &all->parts[client >> PORT_BITS & ((1 << PART_BITS) - 1)];
}

static inline void put_message(struct channel *to, enum clients_message kind, uint64_t client,
                               uint64_t number)
{
    channel_begin(to);
    struct message *message = channel_add(to, sizeof *message);
    *message = (struct message){.kind = kind, .client = client, .number = number};
}

/* output.c */

/* Handles the loop's messages to a part, on whichever thread has it. */
void part_take_replies(struct part *p);

/* clients.c */

/* Sets how long a loop that reads so many active clients waits between its turns. */
void clients_gather(struct ev_loop *loop, uint32_t active);

/* The handler of a part that is at home. */
struct conns_handler part_home_handler(struct part *p);

/* thread.c */

/* Starts the part's thread.  False: the part stays at home. */
bool part_lend(struct part *p);

/* Asks the thread to end.  It sets `ended` some time later. */
void part_recall(struct part *p);

/* Waits until the thread has ended.  Then the part is at home.  Replies to the thread that it
 * has not taken are handled here, before any later ones. */
void part_join(struct part *p);

/* balance.c */

/* Lends all parts, or recalls them, if that suits the load. */
void clients_balance(struct clients *all, uint64_t now_ms);

#endif
