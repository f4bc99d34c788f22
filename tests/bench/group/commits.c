/* SPDX-License-Identifier: Apache-2.0
 *
 * commits.c -- measures transactions that write one file in each of several directories.
 *
 *     commits ENDPOINTS CLIENTS MS REST_MS own|shared DIRECTORY...
 *
 * Each client has a thread, a session and connections of its own.  For MS it commits one
 * transaction after the other, with REST_MS between them, on files of its own or on the same
 * ones as all others.  The output is the microseconds that each transaction took.
 */
#include "libclient/lockd.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { CLIENTS_MAX = 256, WRITES_MAX = 8, NAME_SIZE = 128, TIMEOUT_MS = 60000, FIRST = 6 };

struct committer {
    struct lockd_client *client;
    struct lockd_session *session;
    char names[WRITES_MAX][NAME_SIZE];
    struct lockd_op puts[WRITES_MAX];
    size_t count;
    pthread_t thread;
};

static uint64_t end_us;
static long rest_ms;

static uint64_t now_us(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

static void check(enum lockd_rc rc, const char *what)
{
    if (rc != LOCKD_OK) {
        fprintf(stderr, "commits: %s: %s\n", what, lockd_strerror(rc));
        _Exit(1);
    }
}

static void commit(struct committer *c)
{
    const struct lockd_txn txn = {.size = sizeof(txn), .then = c->puts, .then_count = c->count};
    check(lockd_commit(c->client, c->session, &txn, TIMEOUT_MS, NULL), "a transaction");
}

/* The first transaction isn't measured: it makes the connections and the files. */
static void begin(struct committer *c, const char *endpoints, long file, char **directories)
{
    static const char content[256];
    const struct lockd_client_options options = {.size = sizeof(options),
                                                 .endpoints = endpoints};
    for (; directories[c->count] != NULL; c->count++) {
        snprintf(c->names[c->count], NAME_SIZE, "/ls/local/%s/%ld.%zu", directories[c->count],
                 file, c->count);
        c->puts[c->count] = (struct lockd_op){.size = sizeof(c->puts[0]),
                                              .type = LOCKD_PUT,
                                              .name = c->names[c->count],
                                              .content = content,
                                              .content_size = sizeof(content)};
    }
    check(lockd_client_new(&options, &c->client), "a new client");
    check(lockd_client_start(c->client), "the client's thread");
    check(lockd_session_open(c->client, NULL, TIMEOUT_MS, &c->session), "a session");
    commit(c);
}

static void *run(void *context)
{
    for (uint64_t start = now_us(); start < end_us; start = now_us()) {
        commit(context);
        printf("%" PRIu64 "\n", now_us() - start);
        if (rest_ms > 0) {
            nanosleep(&(struct timespec){rest_ms / 1000, rest_ms % 1000 * 1000000}, NULL);
        }
    }
    return NULL;
}

int main(int argc, char **argv)
{
    static struct committer all[CLIENTS_MAX];
    const long count = argc > FIRST ? strtol(argv[2], NULL, 10) : 0;
    if (count < 1 || count > CLIENTS_MAX || argc > FIRST + WRITES_MAX) {
        fprintf(stderr,
                "usage: commits ENDPOINTS CLIENTS MS REST_MS own|shared DIRECTORY...\n");
        return 64;
    }
    for (long i = 0; i < count; i++) {
        begin(&all[i], argv[1], strcmp(argv[5], "own") == 0 ? i : 0, argv + FIRST);
    }
    rest_ms = strtol(argv[4], NULL, 10);
    end_us = now_us() + 1000 * strtoull(argv[3], NULL, 10);
    for (long i = 0; i < count; i++) {
        if (pthread_create(&all[i].thread, NULL, run, &all[i]) != 0) {
            abort();
        }
    }
    for (long i = 0; i < count; i++) {
        pthread_join(all[i].thread, NULL);
    }
    for (long i = 0; i < count; i++) {
        lockd_session_close(all[i].session, TIMEOUT_MS);
        lockd_session_free(all[i].session);
        lockd_client_free(all[i].client);
    }
    return 0;
}
