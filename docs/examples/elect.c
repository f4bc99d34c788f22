/* SPDX-License-Identifier: Apache-2.0
 *
 * elect.c -- elects a leader among the processes that run it.
 *
 *     elect ENDPOINTS NAME SECONDS
 *     cc elect.c $(pkg-config --cflags --libs lockd) -o elect
 *
 * The leader holds the lock NAME, and has written its process id to the file of that
 * name.  It steps down after SECONDS, and the next process in the queue leads.  Three
 * rules keep this safe and fast:
 *
 *   - Before each piece of work, the leader checks with lockd_lock_valid_for_ms()
 *     that the lease outlasts it.
 *   - The value contains the lock's token.  So a reader or a resource can refuse an
 *     older leader that was paused and hasn't noticed that it no longer leads.
 *   - The leader releases the lock, so the next one needn't wait for a lease to end.
 */
#include <lockd.h>

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    PATIENCE_MS = 10000, /* Timeout of a call. */
    WORK_MS = 100,       /* One piece of work. */
    MARGIN_MS = 1000,    /* The longest that a piece may take. */
};

static int fail(const char *what, enum lockd_rc rc)
{
    fprintf(stderr, "elect: %s: %s\n", what,
            rc == LOCKD_E_INVALID ? lockd_invalid_reason() : lockd_strerror(rc));
    return EXIT_FAILURE;
}

/* Called on the client's thread when the session is at risk or has ended.  The loop in
 * lead() also checks this by itself. */
static void changed(void *context, struct lockd_session *session, enum lockd_state state)
{
    (void)context;
    if (state == LOCKD_LEASE_LOW || state == LOCKD_JEOPARDY || state == LOCKD_EXPIRED) {
        fprintf(stderr, "elect: session %s: %s\n", lockd_session_id(session),
                lockd_state_text(state));
    }
}

/* Observers of the election receive the token with the value.  Programs that only read
 * the file need it in the content: they ignore a leader with a lower token than one that
 * they have seen. */
static enum lockd_rc announce(struct lockd_lock *lock)
{
    char value[128];
    const int size = snprintf(value, sizeof value, "leader %ld token %llu\n", (long)getpid(),
                              (unsigned long long)lockd_lock_token(lock));
    return lockd_proclaim(lock, value, (size_t)size, PATIENCE_MS);
}

/* Works for this time, or until the leadership is no longer certain. */
static void lead(const struct lockd_lock *lock, int seconds)
{
    printf("leading token=%llu sequencer=%s\n", (unsigned long long)lockd_lock_token(lock),
           lockd_lock_sequencer(lock));
    fflush(stdout);
    for (int left_ms = seconds * 1000; left_ms > 0; left_ms -= WORK_MS) {
        if (lockd_lock_valid_for_ms(lock) < MARGIN_MS) {
            printf("no longer certain\n");
            return;
        }
        usleep(WORK_MS * 1000);
    }
    printf("stepping down\n");
}

static enum lockd_rc open_session(struct lockd_client *client, int timeout_ms,
                                  struct lockd_session **ret_session)
{
    const struct lockd_session_options options = {.size = sizeof options, .changed = changed};
    return lockd_session_open(client, &options, timeout_ms, ret_session);
}

/* A wait ends with its session, if the cell is out of reach for too long.  It then continues in
 * a new one. */
static enum lockd_rc campaign(struct lockd_client *client, struct lockd_session **session,
                              const char *name, struct lockd_lock **ret_lock)
{
    char value[32];
    const int size = snprintf(value, sizeof value, "leader %ld\n", (long)getpid());
    enum lockd_rc rc;
    do {
        if (lockd_session_state(*session) == LOCKD_EXPIRED) {
            lockd_session_free(*session);
            *session = NULL;
            if ((rc = open_session(client, LOCKD_FOR_EVER, session)) != LOCKD_OK) {
                return rc;
            }
        }
        rc = lockd_campaign(*session, name, value, (size_t)size, /* options= */ NULL,
                            LOCKD_FOR_EVER, ret_lock);
    } while (rc == LOCKD_E_EXPIRED || rc == LOCKD_E_UNKNOWN);
    return rc;
}

static int run(struct lockd_client *client, struct lockd_session **session, const char *name,
               int seconds)
{
    struct lockd_lock *lock = NULL;
    enum lockd_rc rc = campaign(client, session, name, &lock);
    if (rc != LOCKD_OK) {
        return fail("campaign", rc);
    }
    rc = announce(lock);
    if (rc == LOCKD_OK) {
        lead(lock, seconds);
        rc = lockd_resign(lock, PATIENCE_MS);
    }
    lockd_lock_free(lock);
    return rc == LOCKD_OK ? EXIT_SUCCESS : fail("lead", rc);
}

int main(int argc, char **argv)
{
    struct lockd_client *client = NULL;
    struct lockd_session *session = NULL;
    if (argc != 4) {
        fprintf(stderr, "usage: elect ENDPOINTS NAME SECONDS\n");
        return 2;
    }
    const struct lockd_client_options options = {
        .size = sizeof options, .endpoints = argv[1], .environment = true};
    enum lockd_rc rc = lockd_client_new(&options, &client);
    if (rc != LOCKD_OK) {
        return fail("client", rc);
    }
    rc = lockd_client_start(client);
    if (rc == LOCKD_OK) {
        rc = open_session(client, PATIENCE_MS, &session);
    }
    const int status =
        rc == LOCKD_OK ? run(client, &session, argv[2], atoi(argv[3])) : fail("session", rc);
    if (session != NULL) {
        /* Without this, the cell ends the session when its lease is over. */
        (void)lockd_session_close(session, PATIENCE_MS);
        lockd_session_free(session);
    }
    lockd_client_free(client);
    return status;
}
