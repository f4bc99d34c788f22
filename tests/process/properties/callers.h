/* SPDX-License-Identifier: Apache-2.0
 *
 * callers.h -- a program whose threads make random calls of liblockd.
 *
 * rounds.py describes its arguments and commands, and holdings.py its output.  callers.c has
 * the threads and the history, and callers_steps.c chooses the calls.
 */
#ifndef TESTS_PROCESS_PROPERTIES_CALLERS_H
#define TESTS_PROCESS_PROPERTIES_CALLERS_H

#include <lockd.h>

#include <pthread.h>
#include <stdatomic.h>

enum name { NAME_LOCK, NAME_OFFICE, NAME_KEPT, NAME_PLACES, NAME_EPHEMERAL, NAMES };
enum { PATH_SIZE = 128, PLACES = 2 };

/* It lasts until its client is freed, so that threads may still call after it was closed. */
struct session {
    struct lockd_session *session;
    char name[32];
    struct session *older;
};

struct client {
    const char *label;
    struct lockd_client *client;
    struct lockd_session_options options;
    _Atomic(struct session *) newest;
    pthread_mutex_t replacing;
    unsigned sessions;
};

/* A call in the history.  It belongs to its worker, and lasts until the program ends. */
struct call {
    struct worker *worker;
    struct call *older;
    const struct session *session;
    uint64_t id;
    int timeout_ms;
    enum lockd_rc if_false; /* Replaces LOCKD_OK if a check or a condition has failed. */
    /* Guarded by the worker's mutex. */
    bool ended;
    enum lockd_rc rc;
    uint64_t generation;
};

/* What a worker has of one name. */
struct slot {
    enum name name;
    struct call *acquire; /* NULL: none.  `lock` may still be from the previous acquire. */
    struct lockd_lock *lock;
    const char *mode;
    const void *owner;
    bool unsure_write; /* The cell may yet execute a write under this lock. */
    uint64_t former_id;
    char former_sequencer[2 * PATH_SIZE];
};

struct worker {
    struct client *client;
    unsigned short random[3];
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    struct call *calls;
    struct slot slots[NAMES];
    struct call *open; /* That has returned `handle`. */
    struct lockd_handle *handle;
    struct lockd_watch *watch;
    struct lockd_observer *observer;
    uint64_t *newest_seen; /* By the callback of the watch or observer; freed with these. */
    /* The blocking acquire of the command "last". */
    pthread_t last_thread;
    struct call *last;
    struct lockd_lock *last_lock;
};

extern const char *const names[NAMES];
extern char directories[2][PATH_SIZE], paths[NAMES][PATH_SIZE], counters[NAMES][PATH_SIZE];

/* From 0 to `count` - 1. */
unsigned draw(struct worker *w, unsigned count);

/* Print the two lines of a call.  `lock_id` may be 0. */
uint64_t history_begin(const struct session *s, const char *kind, const char *name,
                       const char *mode, int timeout_ms, uint64_t lock_id);
void history_end(uint64_t id, const char *outcome, uint64_t number);
const char *outcome_of(enum lockd_rc rc);

struct call *call_begin(struct worker *w, const struct session *s, const char *kind,
                        const char *name, const char *mode, int timeout_ms, uint64_t lock_id);
/* `answer` may be NULL. */
void call_end(struct call *c, enum lockd_rc rc, const struct lockd_answer *answer);
void call_done(void *call, const struct lockd_answer *answer);
bool call_has_ended(struct call *c);
enum lockd_rc call_await(struct call *c);

/* Opens a session in place of `old`, unless another thread has done so, and closes `old`. */
void client_replace_session(struct worker *w, struct session *old);

void step_at_random(struct worker *w);
void step_look_at_all(struct worker *w);

#endif
