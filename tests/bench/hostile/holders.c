/* SPDX-License-Identifier: Apache-2.0
 *
 * holders.c -- sessions that each hold a lock, and report how close they came to losing it.
 *
 *     holders ENDPOINTS CLIENTS SESSIONS LEASE_MS
 *
 * Each client has one connection with SESSIONS sessions.  Once all locks are held, the program
 * prints `{"held":N}`.  Then it answers each line of its input with what has happened since
 * the previous one:
 *
 *     jeopardies   leases that ran out before a KeepAlive was answered
 *     lost         sessions that expired
 *     left_ms      the lowest remaining time of any lease
 *
 * At the end of its input it closes all sessions and exits.
 */
#include <lockd.h>

#include <poll.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    TIMEOUT_MS = 20000, /* Of a call to the cell. */
    POLL_MS = 20,       /* Interval of the checks of all leases. */
};

struct holder {
    struct lockd_session *session;
    struct lockd_lock *lock;
};

struct holders {
    struct lockd_client **clients;
    struct holder *all;
    uint32_t clients_count, count;
    _Atomic uint32_t jeopardies, lost; /* Counted by the clients' threads. */
    uint64_t left_ms;
};

static void changed(void *context, struct lockd_session *session, enum lockd_state state)
{
    struct holders *h = context;
    (void)session;
    h->jeopardies += state == LOCKD_JEOPARDY;
    h->lost += state == LOCKD_EXPIRED;
}

static int fail(const char *what, enum lockd_rc rc)
{
    fprintf(stderr, "holders: %s: %s\n", what, lockd_strerror(rc));
    return EXIT_FAILURE;
}

static enum lockd_rc hold(struct holders *h, uint32_t number, uint32_t lease_ms)
{
    struct holder *holder = &h->all[number];
    const struct lockd_session_options session = {
        .size = sizeof session, .lease_ms = lease_ms, .changed = changed, .context = h};
    const struct lockd_lock_options lock = {.size = sizeof lock, .create = true};
    char name[64];
    snprintf(name, sizeof name, "/ls/local/held-%u", number);
    const enum lockd_rc rc = lockd_session_open(h->clients[number % h->clients_count], &session,
                                                TIMEOUT_MS, &holder->session);
    return rc != LOCKD_OK
               ? rc
               : lockd_acquire(holder->session, name, &lock, TIMEOUT_MS, &holder->lock);
}

static enum lockd_rc start(struct holders *h, const char *endpoints, uint32_t lease_ms)
{
    const struct lockd_client_options options = {.size = sizeof options,
                                                 .endpoints = endpoints};
    enum lockd_rc rc = LOCKD_OK;
    for (uint32_t i = 0; i < h->clients_count && rc == LOCKD_OK; i++) {
        rc = lockd_client_new(&options, &h->clients[i]);
        if (rc == LOCKD_OK) {
            rc = lockd_client_start(h->clients[i]);
        }
    }
    for (uint32_t i = 0; i < h->count && rc == LOCKD_OK; i++) {
        rc = hold(h, i, lease_ms);
    }
    return rc;
}

static void check_leases(struct holders *h)
{
    for (uint32_t i = 0; i < h->count; i++) {
        const uint64_t left_ms = lockd_lock_valid_for_ms(h->all[i].lock);
        h->left_ms = left_ms < h->left_ms ? left_ms : h->left_ms;
    }
}

static void report(struct holders *h)
{
    printf("{\"jeopardies\":%u,\"lost\":%u,\"left_ms\":%llu}\n",
           atomic_exchange(&h->jeopardies, 0), atomic_exchange(&h->lost, 0),
           (unsigned long long)h->left_ms);
    fflush(stdout);
    h->left_ms = UINT64_MAX;
}

/* Answers each line of the input, up to its end. */
static void serve(struct holders *h)
{
    struct pollfd input = {.fd = STDIN_FILENO, .events = POLLIN};
    while (true) {
        check_leases(h);
        if (poll(&input, 1, POLL_MS) <= 0) {
            continue;
        }
        char byte;
        if (read(STDIN_FILENO, &byte, 1) != 1) {
            return;
        }
        if (byte == '\n') {
            report(h);
        }
    }
}

static void end(struct holders *h)
{
    for (uint32_t i = 0; i < h->count; i++) {
        lockd_lock_free(h->all[i].lock);
        if (h->all[i].session != NULL) {
            (void)lockd_session_close(h->all[i].session, TIMEOUT_MS);
            lockd_session_free(h->all[i].session);
        }
    }
    for (uint32_t i = 0; i < h->clients_count; i++) {
        lockd_client_free(h->clients[i]);
    }
}

int main(int argc, char **argv)
{
    if (argc != 5 || atoi(argv[2]) < 1 || atoi(argv[3]) < 1) {
        fprintf(stderr, "usage: holders ENDPOINTS CLIENTS SESSIONS LEASE_MS\n");
        return 2;
    }
    struct holders h = {.clients_count = (uint32_t)atoi(argv[2]), .left_ms = UINT64_MAX};
    h.count = h.clients_count * (uint32_t)atoi(argv[3]);
    h.clients = calloc(h.clients_count, sizeof *h.clients);
    h.all = calloc(h.count, sizeof *h.all);
    if (h.clients == NULL || h.all == NULL) {
        return fail("start", LOCKD_E_NO_MEMORY);
    }
    const enum lockd_rc rc = start(&h, argv[1], (uint32_t)atoi(argv[4]));
    if (rc == LOCKD_OK) {
        printf("{\"held\":%u}\n", h.count);
        fflush(stdout);
        serve(&h);
    }
    end(&h);
    free(h.all);
    free(h.clients);
    return rc == LOCKD_OK ? EXIT_SUCCESS : fail("start", rc);
}
