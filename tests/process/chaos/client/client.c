/* SPDX-License-Identifier: Apache-2.0
 *
 * client.c -- an application of liblockd that records the history of its calls.
 *
 *     client WORKLOAD ENDPOINTS PROCESS SEED DIRECTORIES LEASE_MS REST_MS
 *
 * The history goes to standard output.  The identity comes from lockctl's environment
 * variables.  At the end of standard input the client closes its sessions and exits.
 *
 * The workloads of a group need the directories d0, d1, ..., each with a file `counter` and a
 * directory `log`.  Each line of standard input is the number of the one that is to move next.
 */
#include "tests/process/chaos/client/client.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

struct workload {
    const char *name;
    role *threads[THREADS_MAX];
    role *first, *last; /* Called once, before and after the threads; may be NULL. */
};

static const struct workload workloads[] = {
    {"cell",
     {use_files, use_files, use_files, use_transactions, use_locks, watch_files},
     .first = map_pending},
    {"cell-unfenced", {use_locks_slowly}, .first = map_pending},
    {"moves",
     {probe, write_files, write_files, contend, contend, abandon, keep, keep, keep},
     .first = watch_counters,
     .last = check_watches},
    {"probe", .threads = {probe}},
    {"transfers", .threads = {transfer, transfer, transfer_guarded, audit}},
    {"transfers-cached", .threads = {transfer_cached, transfer, transfer_guarded, audit}},
};

static const struct workload *workload;
static atomic_bool stopping;
static atomic_int focused;

uint64_t now(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 * MS + (uint64_t)t.tv_nsec;
}

bool is_stopping(void)
{
    return stopping;
}

int draw(struct worker *w, int below)
{
    return rand_r(&w->seed) % below;
}

void rest(struct worker *w, int ms)
{
    const long us = draw(w, 1 + ms * 1000);
    nanosleep(&(struct timespec){.tv_sec = us / 1000000, .tv_nsec = us % 1000000 * 1000}, NULL);
}

void give_up(const char *what, const char *why)
{
    fprintf(stderr, "client: %s: %s\n", what, why);
    exit(1);
}

int focus(void)
{
    return focused;
}

int draw_directory(struct worker *w)
{
    return draw(w, 2) == 0 ? focus() : draw(w, w->directories);
}

const char *name_in(char ret_name[NAME_SIZE], int directory, const char *node)
{
    snprintf(ret_name, NAME_SIZE, "/ls/local/d%d/%s", directory, node);
    return ret_name;
}

void record_line(const char *format, ...)
{
    char line[LINE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    const int size = vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    if (size >= LINE_SIZE || write(STDOUT_FILENO, line, (size_t)size) != size) {
        give_up("can't record", line);
    }
}

void record(const char *kind, int directory, uint64_t start, uint64_t end, enum lockd_rc rc,
            const char *word, uint64_t number)
{
    static const char *const outcomes[] = {
#define OUTCOME(name, value, text) [value] = #name,
        LOCKD_RC_MAP(OUTCOME)
#undef OUTCOME
    };
    record_line("%s %d %" PRIu64 " %" PRIu64 " %s %s %" PRIu64 "\n", kind, directory, start,
                end, outcomes[rc], word, number);
}

bool has_session(struct worker *w, uint32_t lease_ms, bool cache)
{
    if (w->session != NULL && lockd_session_state(w->session) != LOCKD_EXPIRED) {
        return true;
    }
    end_session(w);
    const struct lockd_session_options options = {
        .size = sizeof(options), .lease_ms = lease_ms, .cache = cache};
    if (lockd_session_open(w->client, &options, TIMEOUT_MS, &w->session) != LOCKD_OK) {
        lockd_session_free(w->session);
        w->session = NULL;
        rest(w, 100);
    }
    return w->session != NULL;
}

void end_session(struct worker *w)
{
    if (w->session != NULL) {
        lockd_session_close(w->session, TIMEOUT_MS);
        lockd_session_free(w->session);
        w->session = NULL;
    }
}

static void *run(void *context)
{
    struct worker *w = context;
    while (!stopping) {
        workload->threads[w->number](w);
    }
    end_session(w);
    return NULL;
}

static void log_line(void *context, enum lockd_severity severity, const char *text)
{
    (void)context;
    if (severity >= LOCKD_INFO) {
        fprintf(stderr, "%" PRIu64 " %s\n", now(), text);
    }
}

static int number_of(const char *text)
{
    return (int)strtol(text, NULL, 10);
}

static struct lockd_client *start_client(const char *endpoints)
{
    const struct lockd_client_options options = {.size = sizeof(options),
                                                 .endpoints = endpoints,
                                                 .log = log_line,
                                                 .ca = getenv("LOCKD_CA"),
                                                 .cert = getenv("LOCKD_CERT"),
                                                 .key = getenv("LOCKD_KEY"),
                                                 .credential = getenv("LOCKD_CREDENTIAL_FILE")};
    struct lockd_client *client = NULL;
    if (lockd_client_new(&options, &client) != LOCKD_OK ||
        lockd_client_start(client) != LOCKD_OK) {
        char why[LINE_SIZE];
        lockd_client_check(&options, why, sizeof(why));
        give_up("can't start", why);
    }
    return client;
}

int main(int argc, char **argv)
{
    for (size_t i = 0; argc == 8 && i < sizeof(workloads) / sizeof(workloads[0]); i++) {
        workload = strcmp(argv[1], workloads[i].name) == 0 ? &workloads[i] : workload;
    }
    if (workload == NULL || number_of(argv[5]) < 1 || number_of(argv[5]) > DIRECTORIES_MAX) {
        give_up("usage", "client WORKLOAD ENDPOINTS PROCESS SEED DIRECTORIES LEASE_MS REST_MS");
    }
    struct worker first = {.client = start_client(argv[2]),
                           .process = number_of(argv[3]),
                           .directories = number_of(argv[5]),
                           .lease_ms = (uint32_t)number_of(argv[6]),
                           .rest_ms = number_of(argv[7])};
    if (workload->first != NULL) {
        workload->first(&first);
    }

    static struct worker workers[THREADS_MAX];
    pthread_t threads[THREADS_MAX];
    int count = 0;
    for (; count < THREADS_MAX && workload->threads[count] != NULL; count++) {
        workers[count] = first;
        workers[count].number = count;
        workers[count].seed = (unsigned)number_of(argv[4]) * THREADS_MAX + (unsigned)count;
        if (pthread_create(&threads[count], NULL, run, &workers[count]) != 0) {
            abort();
        }
    }
    for (char line[32]; fgets(line, sizeof(line), stdin) != NULL;) {
        focused = number_of(line);
    }
    stopping = true;
    for (int i = 0; i < count; i++) {
        pthread_join(threads[i], NULL);
    }

    if (workload->last != NULL) {
        workload->last(&first);
    }
    lockd_client_free(first.client);
    return 0;
}
