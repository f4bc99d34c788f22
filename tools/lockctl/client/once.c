/* SPDX-License-Identifier: Apache-2.0
 *
 * once.c -- writes that the cell executes exactly once, also if its master dies meanwhile.
 *
 * The library repeats a write after a fail-over only within a session, because the cell then
 * recognizes the repetition.  Opening and closing a session costs two more commands.  So only
 * those writes have one whose users can't simply run them again: a repeated transaction finds
 * other conditions, a repeated `create --sequential` makes a second node, and a write under a
 * lock can't be repeated when the lock is lost.  The session holds nothing.
 */
#include "tools/lockctl/client/once.h"

#include "paxos/base/min_max.h"
#include "tools/lockctl/os/clock.h"

enum { CLOSE_MS = 1000 };

static void forget_session(struct lockctl *ctl)
{
    lockd_session_free(ctl->session);
    ctl->session = NULL;
}

static enum lockd_rc open_session(struct lockctl *ctl)
{
    if (ctl->session != NULL) {
        return LOCKD_OK;
    }
    const enum lockd_rc rc = lockd_session_open(ctl->client, /* options= */ NULL,
                                                (int)ctl->timeout_ms, &ctl->session);
    return opening_result(rc);
}

static int left_until(uint64_t end_ms)
{
    const uint64_t left_ms = clock_until_ms(end_ms);
    return left_ms > 0 ? (int)left_ms : 1;
}

/* If no master answers any more, the session can't be closed, and ends with its lease. */
static enum lockd_rc take_outcome(struct lockctl *ctl, enum lockd_rc rc)
{
    if (rc == LOCKD_E_UNKNOWN || rc == LOCKD_E_UNAVAILABLE || rc == LOCKD_E_EXPIRED) {
        forget_session(ctl);
    }
    /* To the user, an expired session would be that of a lock. */
    return rc == LOCKD_E_EXPIRED ? LOCKD_E_UNAVAILABLE : rc;
}

enum lockd_rc once_write(struct lockctl *ctl, const struct lockd_op *op,
                         struct lockd_answer **ret_answer)
{
    if (op->if_held == NULL && !op->sequential) {
        return lockd_write(ctl->client, /* session= */ NULL, op, (int)ctl->timeout_ms,
                           ret_answer);
    }
    const uint64_t end_ms = clock_now_ms() + ctl->timeout_ms;
    const enum lockd_rc rc = open_session(ctl);
    if (rc != LOCKD_OK) {
        return rc;
    }
    return take_outcome(
        ctl, lockd_write(ctl->client, ctl->session, op, left_until(end_ms), ret_answer));
}

enum lockd_rc once_commit(struct lockctl *ctl, const struct lockd_txn *txn,
                          struct lockd_answer **ret_answer)
{
    const uint64_t end_ms = clock_now_ms() + ctl->timeout_ms;
    const enum lockd_rc rc = open_session(ctl);
    if (rc != LOCKD_OK) {
        return rc;
    }
    return take_outcome(
        ctl, lockd_commit(ctl->client, ctl->session, txn, left_until(end_ms), ret_answer));
}

void once_end(struct lockctl *ctl)
{
    if (ctl->session != NULL) {
        (void)lockd_session_close(ctl->session, (int)min_of(ctl->timeout_ms, CLOSE_MS));
        forget_session(ctl);
    }
}
