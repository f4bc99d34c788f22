/* SPDX-License-Identifier: Apache-2.0
 *
 * group_locks.c -- the chaos client's locks and ephemeral nodes.
 *
 * A holding is recorded with the time for which the library called it certain, not with what
 * the cell did.  So two holdings overlap exactly if two programs could have acted at once.
 */
#include "tests/process/chaos/client/client.h"

#include <stdio.h>

enum {
    ABANDONED_LEASE_MS = 1000,
    ABANDONED_DELAY_MS = 300,
    SHORT_LEASE_MS = 4000,
};

struct holding {
    int directory;
    const char *node;
    struct lockd_lock *lock;
    uint64_t token;
    uint64_t since, certain_until;
};

/* Extends `certain_until`.  False: the lock is lost. */
static bool refresh(struct holding *h)
{
    const uint64_t at = now();
    const uint64_t valid_ms = lockd_lock_valid_for_ms(h->lock);
    if (valid_ms > 0 && at + valid_ms * MS > h->certain_until) {
        h->certain_until = at + valid_ms * MS;
    }
    return lockd_lock_held(h->lock);
}

static bool acquire(struct worker *w, struct holding *h, int timeout_ms, uint32_t delay_ms)
{
    char name[NAME_SIZE];
    const struct lockd_lock_options options = {
        .size = sizeof(options), .create = true, .delay_ms = delay_ms};
    const uint64_t start = now();
    const enum lockd_rc rc = lockd_acquire(w->session, name_in(name, h->directory, h->node),
                                           &options, timeout_ms, &h->lock);
    h->since = now();
    record("acquire", h->directory, start, h->since, rc, h->node, 0);
    if (rc != LOCKD_OK) {
        lockd_lock_free(h->lock);
        return false;
    }
    h->token = lockd_lock_token(h->lock);
    refresh(h);
    return true;
}

static void record_holding(const struct holding *h, uint64_t end)
{
    if (h->token != 0 && h->certain_until > h->since) {
        record("hold", h->directory, h->since, end, LOCKD_OK, h->node, h->token);
    }
}

static void release(struct holding *h)
{
    const uint64_t start = now();
    record_holding(h, start < h->certain_until ? start : h->certain_until);
    const enum lockd_rc rc = lockd_release(h->lock, TIMEOUT_MS);
    record("own", h->directory, start, now(), rc, "release", 0);
    lockd_lock_free(h->lock);
}

/* Queues for a lock, or tries one that another thread keeps. */
void contend(struct worker *w)
{
    if (!has_session(w, w->lease_ms, /* cache= */ false)) {
        return;
    }
    const bool kept = draw(w, 4) == 0;
    struct holding h = {.directory = draw_directory(w), .node = kept ? "kept" : "contended"};
    if (acquire(w, &h, kept ? 0 : TIMEOUT_MS, /* delay_ms= */ 0)) {
        rest(w, 30);
        release(&h);
    }
    rest(w, 30);
}

/* Takes a lock, and stops renewing the session, as a client that dies. */
void abandon(struct worker *w)
{
    for (int i = 0; i < 50 && !is_stopping(); i++) {
        rest(w, 100);
    }
    if (!has_session(w, ABANDONED_LEASE_MS, /* cache= */ false)) {
        return;
    }
    struct holding h = {.directory = draw_directory(w), .node = "kept"};
    if (acquire(w, &h, /* timeout_ms= */ 0, ABANDONED_DELAY_MS)) {
        record_holding(&h, h.certain_until + (uint64_t)ABANDONED_DELAY_MS * MS);
    }
    lockd_session_free(w->session);
    w->session = NULL;
}

/* Does the cell agree that the session has its lock and its ephemeral node? */
static void use(struct worker *w, const struct holding *h, struct lockd_handle *handle)
{
    bool valid = false;
    uint64_t start = now();
    enum lockd_rc rc =
        lockd_check(w->client, lockd_lock_sequencer(h->lock), TIMEOUT_MS, &valid);
    record("own", h->directory, start, now(), rc == LOCKD_OK && !valid ? LOCKD_E_NOT_HELD : rc,
           "check", 0);

    const struct lockd_op op = {.size = sizeof(op),
                                .type = LOCKD_PUT,
                                .name = lockd_lock_name(h->lock),
                                .if_lock = h->lock};
    start = now();
    rc = lockd_write(w->client, w->session, &op, TIMEOUT_MS, NULL);
    record("own", h->directory, start, now(), rc, "guarded", 0);

    start = now();
    rc = lockd_handle_put(handle, "", 0, LOCKD_ANY, TIMEOUT_MS, NULL);
    record("own", h->directory, start, now(), rc, "handle", 0);
}

/* Keeps a lock and an ephemeral node.  One thread does so until the client ends; the others go
 * to another directory now and then. */
void keep(struct worker *w)
{
    rest(w, 100);
    /* A move waits for the next KeepAlive.  With a cache there is one a second, however long
     * the lease is. */
    if (!has_session(w, w->lease_ms, /* cache= */ w->lease_ms > SHORT_LEASE_MS)) {
        return;
    }
    const bool for_ever = w->number % 3 == 0;
    struct holding h = {.directory = for_ever ? w->process % w->directories : draw_directory(w),
                        .node = "kept"};
    if (!acquire(w, &h, /* timeout_ms= */ 0, /* delay_ms= */ 0)) {
        return;
    }
    char node[32], name[NAME_SIZE];
    snprintf(node, sizeof(node), "alive-%d.%d", w->process, w->number);
    const struct lockd_open_options options = {
        .size = sizeof(options), .create = LOCKD_FILE, .ephemeral = true};
    struct lockd_handle *handle = NULL;
    uint64_t start = now();
    enum lockd_rc rc =
        lockd_open(w->session, name_in(name, h.directory, node), &options, TIMEOUT_MS, &handle);
    record("own", h.directory, start, now(), rc, "open", 0);
    if (rc == LOCKD_OK) {
        while (refresh(&h) && !is_stopping() && (for_ever || draw(w, 30) != 0)) {
            use(w, &h, handle);
            rest(w, 300);
        }
        start = now();
        rc = lockd_close(handle, TIMEOUT_MS);
        record("own", h.directory, start, now(), rc, "close", 0);
    }
    lockd_handle_free(handle);
    release(&h);
}
