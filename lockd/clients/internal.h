/* SPDX-License-Identifier: Apache-2.0
 *
 * internal.h -- struct worker, which serves a share of the connections.
 *
 *     clients.c   the loop's side: connections, requests, turns
 *     output.c    replies and events, on both sides
 *     thread.c    a worker's thread
 *     places.c    which client loses when there are too many
 *     balance.c   when threads start and stop
 *
 * A worker starts without a thread: the loop runs it, and polls the worker's event loop through
 * its own.  From worker_start_thread() until worker_join_thread(), only the worker's thread uses
 * `loop` and `conns`, and the loop uses the channels.
 */
#ifndef LOCKD_CLIENTS_INTERNAL_H
#define LOCKD_CLIENTS_INTERNAL_H

#include "lockd/clients/clients.h"
#include "lockd/clients/message_copy.h"
#include "lockd/os/channel.h"
#include "lockd/os/recent.h"
#include "lockd/os/wakeup.h"
#include "paxos/base/shares.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

/* The kinds of messages between the loop and a worker's thread. */
enum clients_message {
    /* To the thread: */
    CLIENTS_ACCEPT, /* A struct conn_accepted follows. */
    CLIENTS_REPLY,  /* A reply follows. */
    CLIENTS_EVENT,  /* A notification follows, whose event the next CLIENTS_TELL sends. */
    CLIENTS_TELL,
    CLIENTS_NOTIFY, /* A notification follows. */
    CLIENTS_PACKETS, /* A struct conn_output follows, and its bytes. */
    CLIENTS_EXTEND,
    CLIENTS_PLACE,
    CLIENTS_CLOSE,  /* A pointer to the reason follows. */
    CLIENTS_REVOKE, /* A pointer to a TLS context follows. */
    CLIENTS_MASTER, /* A struct conns_master follows. */
    /* To the loop: */
    CLIENTS_REQUEST, /* A request follows. */
    CLIENTS_PACKET,  /* A struct conn_packet follows, its bytes, and its peer if it has one. */
    CLIENTS_GONE,
    CLIENTS_IDENTIFIED, /* A struct certified follows. */
    CLIENTS_FORWARDED,  /* A struct conn_forwarded follows. */
    CLIENTS_REFUSED,
    CLIENTS_SLOW,
    CLIENTS_CROWDED,
    CLIENTS_BUFFERS, /* A struct conn_buffers follows. */
    CLIENTS_OVERDRAWN,
    CLIENTS_TURNED, /* The thread has ended a turn. */
};

struct worker_message {
    enum clients_message kind;
    uint64_t client;
    union {
        uint64_t tag;      /* REQUEST, REPLY, EXTEND: identifies the request. */
        uint64_t watch;    /* TELL: the watch that receives the event. */
        uint32_t port;     /* REVOKE: the port whose certificates have changed. */
        bool slow;         /* SLOW: the client has become slow; false: it has caught up. */
        int excess;        /* CROWDED: see conns_handler.crowded. */
        bool granted;      /* PLACE: see conns_place(). */
        uint64_t heard_ms; /* TURNED: the value of conns_heard_ms(). */
        struct {
            enum operation method;
            enum wire_error error;
        } refused;
    };
};

struct worker {
    struct clients *all;
    struct ev_loop *loop;
    struct conns *conns;
    uint32_t index;

    /* Only the loop uses these. */
    bool threaded;
    bool has_more;     /* With a thread: the loop has not taken all of its requests yet. */
    bool event_known;  /* The thread has the event that was set last. */
    uint32_t count;    /* Connections. */
    uint32_t limit;    /* How many it accepts. */
    uint64_t heard_ms; /* With a thread: its last report of conns_heard_ms(). */
    uint64_t cpu_ns;   /* The thread's processor time when it was last checked. */
    size_t event_bytes; /* The size of the events since the loop last waited for the thread. */
    struct shares shares; /* Its connections that aren't spare, by user, host and client. */
    struct conn_buffers buffers; /* Its last report. */
    ev_embed embed;
    pthread_t thread;

    struct channel *requests; /* To the loop. */
    struct channel *replies;  /* To the thread. */
    struct wakeup wake;         /* Begins a turn of the thread. */
    atomic_bool stop_requested;     /* The thread should end. */
    atomic_bool ended;
    atomic_bool full; /* The thread waits until the loop has taken requests. */
    atomic_uint accepts; /* New connections that the thread has yet to take. */

    /* Only the thread uses these. */
    bool has_news; /* This turn has something to tell the loop. */
    ev_prepare prepare;
    ev_timer tick;
};

struct clients {
    struct ev_loop *loop;
    const struct config *config;
    struct conns_handler handler;
    uint32_t workers_count;
    bool threads; /* Workers have event loops of their own, and may get threads. */
    bool batches; /* See clients_use_batches(). */
    bool crowd;   /* See clients_are_crowd(). */
    bool paused;
    bool threads_ended; /* clients_end_threads() was called. */
    uint64_t number_last;
    uint32_t next; /* The worker to try first for the next connection. */
    const char *principals[CONN_PORTS_MAX]; /* The principal of each port. */
    struct identities identities;
    struct hash_table places; /* Of places.c, by client. */
    struct recent displaced;  /* Those that were logged. */
    const struct wire_notification *event; /* The one that was set last. */
    struct wakeup news;                      /* A thread has sent something, or has ended. */
    ev_timer sweep;                        /* Runs the timers of the workers' loops. */
    uint64_t balanced_ms, busy_ms;         /* When the load was last compared; was last high. */
    /* The processor time of the loop's thread at `balanced_ms`. */
    uint64_t cpu_ns;
    struct worker workers[CONFIG_IO_THREADS_MAX];
};

/* A client's number contains the indices of its worker and its port, so that nothing has to be
 * looked up. */
enum { PORT_BITS = 4, WORKER_BITS = 4 };
static_assert(CONN_PORTS_MAX == 1 << PORT_BITS && CONFIG_IO_THREADS_MAX <= 1 << WORKER_BITS,
              "a number has room for them");

static inline struct worker *worker_of(struct clients *all, uint64_t client)
{
    return &all->workers[client >> PORT_BITS & ((1 << WORKER_BITS) - 1)];
}

/* Begins a message.  The caller may fill in the union before it adds anything else. */
static inline struct worker_message *put_message(struct channel *to, enum clients_message kind,
                                                 uint64_t client)
{
    channel_begin(to);
    struct worker_message *message = channel_add(to, sizeof *message);
    *message = (struct worker_message){.kind = kind, .client = client};
    return message;
}

static inline void put_bytes(struct channel *to, struct bytes bytes)
{
    if (bytes.size > 0) {
        memcpy(channel_add(to, bytes.size), bytes.data, bytes.size);
    }
}

static inline struct bytes take_bytes(struct batch *batch, size_t size)
{
    return bytes_of(size > 0 ? batch_read(batch, size) : "", size);
}

/* output.c */

/* Handles the loop's messages to a worker, on whichever thread runs that worker. */
void worker_take_replies(struct worker *w);

void clients_place(struct clients *all, uint64_t client, bool granted); /* See conns_place(). */

/* places.c */

void place_add(struct clients *all, uint64_t client, const struct conn_accepted *accepted);
void place_set_host(struct clients *all, uint64_t client, const char *address); /* Then recount. */
void place_decide(struct clients *all, uint64_t client, int excess); /* conns_handler.crowded */
void place_log_overdrawn(struct clients *all, uint64_t client);
void place_remove(struct clients *all, uint64_t client);
void places_free(struct clients *all);

/* clients.c */

/* Sets how long a loop that reads this many ready clients waits between its turns. */
void clients_gather(struct ev_loop *loop, uint32_t ready);

/* Returns the callbacks for the connections of a worker that has no thread. */
struct conns_handler worker_inline_handler(struct worker *w);

/* thread.c */

/* Starts the worker's thread.  False: that failed, and the loop continues to run the worker. */
bool worker_start_thread(struct worker *w);

/* Asks the thread to end.  It sets `ended` some time later. */
void worker_stop_thread(struct worker *w);

/* Waits until the thread has ended; the loop then runs the worker again.  Replies that the thread
 * has not taken are handled here, before any later ones. */
void worker_join_thread(struct worker *w);

/* balance.c */

/* Starts or stops the threads of all workers, according to the load. */
void clients_balance(struct clients *all, uint64_t now_ms);

#endif
