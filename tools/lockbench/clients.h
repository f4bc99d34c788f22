/* SPDX-License-Identifier: Apache-2.0
 *
 * clients.h -- the clients of lockbench, and the files that they make.
 */
#ifndef TOOLS_LOCKBENCH_CLIENTS_H
#define TOOLS_LOCKBENCH_CLIENTS_H

#include "tools/lockbench/lockbench.h"

/* Timeout for calls that only need a cell that serves. */
enum { CALL_TIMEOUT_MS = 30000 };

/* Clients with one connection each.  One thread drives them all with epoll. */
struct clients {
    struct lockd_client **clients;
    uint32_t count;
    int epoll;
    uint32_t calls_max;    /* Limit on concurrent calls of clients_call_all(). */
    uint32_t begun, ended; /* Calls of the current clients_call_all(). */
    bool failed;           /* An error message was printed, and the run must end. */
};

/* False: it failed with a message.  The caller must call clients_close() in any case. */
bool clients_open(struct clients *c, const char *endpoints, uint32_t count);

/* Frees the clients, with their sessions, locks and watches. */
void clients_close(struct clients *c);

/* Processes the clients' events.  Waits for the first one, but at most `timeout_us`. */
void clients_poll(struct clients *c, uint64_t timeout_us);

/* Processes events for this long. */
void clients_poll_for(struct clients *c, uint64_t ms);

/* Returns the client that handles an item.  Items are spread evenly over the clients. */
struct lockd_client *clients_pick(const struct clients *c, uint32_t item);

/* Calls `begin` for each item from 0 to `items` - 1, and waits until all calls have ended.
 * `begin` starts an asynchronous call whose callback is clients_done(), with the clients as
 * context.  False: it failed with a message, which contains `what`. */
typedef enum lockd_rc clients_begin_call(void *context, uint32_t item);
bool clients_call_all(struct clients *c, const char *what, uint32_t items,
                      clients_begin_call *begin, void *context);
void clients_done(void *context, const struct lockd_answer *answer);

/* Like clients_call_all(), for writes of up to `bytes`.  Large ones don't overload the cell. */
bool clients_write_all(struct clients *c, uint32_t items, uint32_t bytes,
                       clients_begin_call *begin, void *context);

/* Makes BENCH_FOLDER, if it is missing. */
bool clients_make_folder(struct clients *c);

/* A source of random numbers.  The same seed gives the same numbers. */
struct rng {
    unsigned short state[3];
};

void rng_seed(struct rng *r, uint32_t seed);
uint32_t rng_below(struct rng *r, uint64_t limit);
uint32_t sizes_draw(const struct sizes *s, struct rng *r);

/* Allocates the bytes from which values are taken.  The caller frees them.  NULL: it failed
 * with a message. */
char *values_new_pool(const struct settings *s);

/* Returns the start of a value, which is long enough for the largest size. */
const char *values_draw(const char *pool, enum data data, struct rng *r);

/* Many files below a folder, in directories of 1,000. */
struct fill {
    struct clients *clients;
    const char *folder; /* fill_make() makes it, too.  Its parent must exist. */
    uint32_t nodes;     /* Number of files. */
    const struct sizes *sizes;
    struct rng rng;
    const char *pool; /* For values_draw(). */
    enum data data;
};

const char *fill_name(const char *folder, uint32_t item, char ret_name[64]);

/* Makes the directories, then the files. */
bool fill_make(struct fill *f);

/* The two steps of fill_make(), for clients_call_all().  Their context is the fill. */
uint32_t fill_directories(const struct fill *f); /* Number of directories. */
enum lockd_rc fill_directory(void *context, uint32_t item);
enum lockd_rc fill_node(void *context, uint32_t item);

/* One client with a thread of its own, as in most programs. */
struct solo {
    struct lockd_client *client;
    struct lockd_session *session; /* NULL: none. */
};

/* False: it failed with a message.  The caller must call solo_close() in any case. */
bool solo_start(struct solo *s, const char *endpoints);

/* Like solo_start(), but also opens a session. */
bool solo_open(struct solo *s, const char *endpoints, bool cache);
void solo_close(struct solo *s);

/* Makes BENCH_FOLDER, if it is missing. */
bool solo_make_folder(const struct solo *s);

#endif
