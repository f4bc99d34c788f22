/* SPDX-License-Identifier: Apache-2.0
 *
 * client.h -- what the threads of the chaos client share.
 */
#ifndef TESTS_PROCESS_CHAOS_CLIENT_H
#define TESTS_PROCESS_CHAOS_CLIENT_H

#include "libclient/lockd.h"

enum {
    THREADS_MAX = 9,
    DIRECTORIES_MAX = 256,
    NAME_SIZE = 128,
    LINE_SIZE = 512,
    TIMEOUT_MS = 60000, /* No call should take so long while all cells have a majority. */
    MS = 1000000,       /* In the unit of now(). */
};

/* One thread. */
struct worker {
    struct lockd_client *client;
    struct lockd_session *session; /* Its own; NULL: it has none at the moment. */
    int process, number;
    int directories;
    uint32_t lease_ms;
    int rest_ms; /* Between the calls to one cell, at most. */
    unsigned seed;
    uint64_t written; /* Makes each value unique. */
    bool caches;      /* It reads balances through the cache of its session. */
};

/* A thread calls its role again and again, until is_stopping(). */
typedef void role(struct worker *w);

/* ---------------------------------------------------------------- client.c */

/* Nanoseconds on the clock that all processes of the machine share. */
uint64_t now(void);
bool is_stopping(void);
int draw(struct worker *w, int below);
/* Sleeps for a random time, up to `ms`. */
void rest(struct worker *w, int ms);
__attribute__((noreturn)) void give_up(const char *what, const char *why);

/* The directory that is to move next. */
int focus(void);
/* A random directory; that in focus half of the time. */
int draw_directory(struct worker *w);
/* Writes the whole name of a node, and returns `ret_name`. */
const char *name_in(char ret_name[NAME_SIZE], int directory, const char *node);

/* Adds a line to the history by one write(2), so that lines of different threads don't mix. */
__attribute__((format(printf, 1, 2))) void record_line(const char *format, ...);
/* The same for the workloads of a group; history.py describes the members. */
void record(const char *kind, int directory, uint64_t start, uint64_t end, enum lockd_rc rc,
            const char *word, uint64_t number);

/* Opens a session unless the worker has one that lives.  False: that failed. */
bool has_session(struct worker *w, uint32_t lease_ms, bool cache);
/* Closes and frees the worker's session, if it has one. */
void end_session(struct worker *w);

/* ------------------------------------------------------------------- roles */

/* cell_files.c, cell_locks.c and cell_transactions.c */
role map_pending, use_files, watch_files, use_locks, use_locks_slowly, use_transactions;
/* group_files.c and group_locks.c */
role write_files, probe, watch_counters, check_watches, contend, keep, abandon;
/* bank.c */
role transfer, transfer_cached, transfer_guarded, audit;

#endif
