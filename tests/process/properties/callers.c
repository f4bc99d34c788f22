/* SPDX-License-Identifier: Apache-2.0
 *
 * callers.c -- see callers.h.
 *
 * The threads share as little as they can, because each lock or atomic variable of the test
 * would hide races of the library from ThreadSanitizer.
 */
#include "tests/process/properties/callers.h"

#include <assert.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { SHARING = 4, WORKERS = 6, FAST_STEPS = 60 };

const char *const names[NAMES] = {"lock", "office", "kept", "places", "ephemeral"};
char directories[2][PATH_SIZE], paths[NAMES][PATH_SIZE], counters[NAMES][PATH_SIZE];

static struct client clients[2] = {{.label = "shared"}, {.label = "rival"}};
static struct worker workers[WORKERS];
static pthread_barrier_t barrier; /* Of all workers and the main thread. */
static char command[16];
static atomic_bool stopping;

unsigned draw(struct worker *w, unsigned count)
{
    return (unsigned)(nrand48(w->random) >> 8) % count;
}

/* ------------------------------------------------------------------ history */

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

/* A pipe takes a short write whole. */
static void print(const char *line)
{
    const ssize_t written = write(STDOUT_FILENO, line, strlen(line));
    assert(written == (ssize_t)strlen(line));
}

uint64_t history_begin(const struct session *s, const char *kind, const char *name,
                       const char *mode, int timeout_ms, uint64_t lock_id)
{
    static atomic_uint last_id;
    const uint64_t id = atomic_fetch_add_explicit(&last_id, 1, memory_order_relaxed) + 1;
    char line[256];
    snprintf(line, sizeof line, "> %" PRIu64 " %" PRIu64 " %s %s %s %s %d %" PRIu64 "\n", id,
             now_ns(), s->name, kind, name, mode, timeout_ms, lock_id);
    print(line);
    return id;
}

void history_end(uint64_t id, const char *outcome, uint64_t number)
{
    char line[256];
    snprintf(line, sizeof line, "< %" PRIu64 " %" PRIu64 " %s %" PRIu64 "\n", id, now_ns(),
             outcome, number);
    for (char *at = line; *at != 0; at++) {
        *at = (char)tolower(*at);
    }
    print(line);
}

const char *outcome_of(enum lockd_rc rc)
{
#define NAME_OF(name, value, text) [value] = #name,
    static const char *const all[] = {LOCKD_RC_MAP(NAME_OF)};
    return rc == LOCKD_OK ? "ok" : all[rc] + strlen("LOCKD_E_");
}

/* -------------------------------------------------------------------- calls */

struct call *call_begin(struct worker *w, const struct session *s, const char *kind,
                        const char *name, const char *mode, int timeout_ms, uint64_t lock_id)
{
    struct call *c = malloc(sizeof *c);
    assert(c != NULL);
    *c = (struct call){.worker = w, .older = w->calls, .session = s, .timeout_ms = timeout_ms};
    c->id = history_begin(s, kind, name, mode, timeout_ms, lock_id);
    w->calls = c;
    return c;
}

void call_end(struct call *c, enum lockd_rc rc, const struct lockd_answer *answer)
{
    if (rc == LOCKD_OK && answer != NULL && !answer->valid && !answer->succeeded) {
        rc = c->if_false;
    }
    const bool has_stat = rc == LOCKD_OK && answer != NULL && answer->has_stat;
    history_end(c->id, outcome_of(rc),
                !has_stat                ? 0
                : answer->stat.ephemeral ? answer->stat.instance
                                         : answer->cached);
    pthread_mutex_lock(&c->worker->mutex);
    c->ended = true;
    c->rc = rc;
    c->generation = has_stat ? answer->stat.generation : 0;
    pthread_cond_signal(&c->worker->changed);
    pthread_mutex_unlock(&c->worker->mutex);
}

void call_done(void *call, const struct lockd_answer *answer)
{
    call_end(call, answer->rc, answer);
}

bool call_has_ended(struct call *c)
{
    pthread_mutex_lock(&c->worker->mutex);
    const bool ended = c->ended;
    pthread_mutex_unlock(&c->worker->mutex);
    return ended;
}

enum lockd_rc call_await(struct call *c)
{
    pthread_mutex_lock(&c->worker->mutex);
    while (!c->ended) {
        pthread_cond_wait(&c->worker->changed, &c->worker->mutex);
    }
    pthread_mutex_unlock(&c->worker->mutex);
    return c->rc;
}

/* ------------------------------------------------------------------ clients */

static void on_state(void *context, struct lockd_session *session, enum lockd_state state)
{
    (void)context;
    assert(state < LOCKD_EXPIRED || lockd_session_state(session) == state); /* It is final. */
}

static void open_session(struct worker *w)
{
    struct client *client = w->client;
    struct session *s = calloc(1, sizeof *s);
    assert(s != NULL);
    s->older = client->newest;
    snprintf(s->name, sizeof s->name, "%s.%u", client->label, ++client->sessions);
    struct call *c = call_begin(w, s, "open_session", "-", "-", LOCKD_FOR_EVER, 0);
    const enum lockd_rc rc = lockd_session_open_async(
        client->client, &client->options, LOCKD_FOR_EVER, call_done, c, &s->session);
    assert(rc == LOCKD_OK);
    if (draw(w, 2) == 0) { /* Otherwise the next calls find it still opening. */
        (void)call_await(c);
    }
    client->newest = s;
}

void client_replace_session(struct worker *w, struct session *old)
{
    pthread_mutex_lock(&w->client->replacing);
    const bool replaces = w->client->newest == old;
    if (replaces) {
        open_session(w);
    }
    pthread_mutex_unlock(&w->client->replacing);
    if (replaces) {
        struct call *c = call_begin(w, old, "close", "-", "-", LOCKD_FOR_EVER, 0);
        call_end(c, lockd_session_close(old->session, LOCKD_FOR_EVER), NULL);
    }
}

static void client_begin(struct client *client, const char *endpoints, uint32_t lease_ms,
                         bool cache)
{
    const struct lockd_client_options options = {
        .size = sizeof options,
        .endpoints = endpoints,
        .label = client->label,
        .ca = getenv("LOCKD_CA"),
        .cert = getenv("LOCKD_CERT"),
        .key = getenv("LOCKD_KEY"),
        .credential = getenv("LOCKD_CREDENTIAL_FILE"),
    };
    client->options = (struct lockd_session_options){.size = sizeof client->options,
                                                     .lease_ms = lease_ms,
                                                     .changed = on_state,
                                                     .cache = cache};
    pthread_mutex_init(&client->replacing, NULL);
    if (lockd_client_new(&options, &client->client) != LOCKD_OK ||
        lockd_client_start(client->client) != LOCKD_OK) {
        abort();
    }
}

/* ------------------------------------------------------------------ threads */

/* Stays inside a blocking call, so that the client may be freed meanwhile. */
static void *wait_for_ever(void *call)
{
    struct call *c = call;
    const struct lockd_lock_options options = {.size = sizeof options, .create = true};
    struct lockd_lock *lock = NULL;
    const enum lockd_rc rc =
        lockd_acquire(c->session->session, paths[NAME_LOCK], &options, LOCKD_FOR_EVER, &lock);
    c->worker->last_lock = lock;
    call_end(c, rc, NULL);
    return NULL;
}

static void *work(void *worker)
{
    struct worker *w = worker;
    while (pthread_barrier_wait(&barrier), strcmp(command, "end\n") != 0) {
        const bool goes = strcmp(command, "go\n") == 0;
        for (unsigned steps = 0; goes && !atomic_load_explicit(&stopping, memory_order_relaxed);
             steps++) {
            step_at_random(w);
            /* A rival that is always there would prevent all deletes. */
            const bool fast = steps < FAST_STEPS && w->client == &clients[0];
            usleep(draw(w, fast ? 500 : 1000 * (steps < 1000 ? steps + 10 : 1000)));
        }
        step_look_at_all(w);
        pthread_barrier_wait(&barrier);
    }
    return NULL;
}

/* Until the command "end". */
static void obey(void)
{
    char line[sizeof command];
    while (fgets(line, sizeof line, stdin) != NULL && strcmp(line, "end\n") != 0) {
        const bool stops = strcmp(line, "stop\n") == 0;
        atomic_store_explicit(&stopping, stops, memory_order_relaxed);
        if (!stops) {
            memcpy(command, line, sizeof command);
            pthread_barrier_wait(&barrier);
        }
        if (strcmp(line, "go\n") != 0) {
            pthread_barrier_wait(&barrier);
        }
        for (int i = 0; i < WORKERS && strcmp(line, "last\n") == 0; i++) {
            struct worker *w = &workers[i];
            w->last = call_begin(w, w->client->newest, "acquire", names[NAME_LOCK], "exclusive",
                                 LOCKD_FOR_EVER, 0);
            pthread_create(&w->last_thread, NULL, wait_for_ever, w->last);
        }
        print("done\n");
    }
    strcpy(command, "end\n");
    pthread_barrier_wait(&barrier);
}

static void end_all(void)
{
    for (int i = 0; i < WORKERS; i++) {
        pthread_join(workers[i].thread, NULL);
    }
    for (int i = 0; i < 2; i++) {
        const uint64_t id =
            history_begin(clients[i].newest, "close", "-", "-", LOCKD_FOR_EVER, 0);
        lockd_client_free(clients[i].client);
        history_end(id, "ok", 0);
    }
    for (int i = 0; i < WORKERS; i++) {
        struct worker *w = &workers[i];
        pthread_join(w->last_thread, NULL);
        free(w->newest_seen);
        for (struct call *c; (c = w->calls) != NULL; free(c)) {
            w->calls = c->older;
        }
    }
    for (int i = 0; i < 2; i++) {
        for (struct session *s; (s = clients[i].newest) != NULL; free(s)) {
            clients[i].newest = s->older;
        }
        clients[i].client = NULL; /* So that LeakSanitizer finds what is left. */
    }
    memset(workers, 0, sizeof workers);
}

int main(int argc, char **argv)
{
    assert(argc == 6);
    const unsigned long seed = strtoul(argv[2], NULL, 10);
    for (int i = 0; i < 2; i++) {
        snprintf(directories[i], PATH_SIZE, "/ls/local/%s", argv[4 + i]);
        client_begin(&clients[i], argv[1], (uint32_t)strtoul(argv[3], NULL, 10),
                     /* cache= */ (seed + (unsigned)i) % 2 == 1);
    }
    for (int i = 0; i < NAMES; i++) {
        const int second = i >= NAME_PLACES ? 1 : 0;
        snprintf(paths[i], PATH_SIZE, "/ls/local/%s/%s", argv[4 + second], names[i]);
        snprintf(counters[i], PATH_SIZE, "/ls/local/%s/%s.counter", argv[5 - second], names[i]);
    }
    pthread_barrier_init(&barrier, NULL, WORKERS + 1);
    for (int i = 0; i < WORKERS; i++) {
        struct worker *w = &workers[i];
        *w = (struct worker){
            .client = &clients[i < SHARING ? 0 : 1],
            .random = {(unsigned short)i, (unsigned short)seed, (unsigned short)(seed >> 16)}};
        pthread_mutex_init(&w->mutex, NULL);
        pthread_cond_init(&w->changed, NULL);
        for (int name = 0; name < NAMES; name++) {
            w->slots[name].name = (enum name)name;
        }
        if (w->client->newest == NULL) {
            open_session(w);
        }
        pthread_create(&w->thread, NULL, work, w);
    }
    obey();
    end_all();
    print("done\n");
    return 0;
}
