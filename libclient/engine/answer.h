/* SPDX-License-Identifier: Apache-2.0
 *
 * answer.h -- the result of a call, in one block of memory.
 *
 * The block is allocated together with the call, so the call's result can be reported even
 * when memory has run out.  The block grows only for the data that a read returns.  When the
 * call has ended, the block itself is the event that reports this.
 *
 * A session's cache shares its answers with their readers, instead of copying them.  A shared
 * answer doesn't change, and its last owner frees it.  The owners may be on any thread, and
 * may outlive the session.
 *
 * Finding an answer in the cache still takes the client's mutex.  An uncontended mutex is cheap,
 * and lock-free reclamation would be hard to prove safe.
 */
#ifndef LIBCLIENT_ENGINE_ANSWER_H
#define LIBCLIENT_ENGINE_ANSWER_H

#include "libclient/lockd.h"
#include "libclient/shared/wire/wire.h"
#include "paxos/base/list.h"

enum event_kind { EVENT_ANSWER = 1, EVENT_STATE, EVENT_WATCH, EVENT_LEADER, EVENT_LOG };

/* Links an answer, a session, a watch, an observer or a log line into the queue of events. */
struct event_node {
    struct list at;
    enum event_kind kind;
};

struct answer {
    struct lockd_answer public; /* First, because lockd_answer_free() frees the whole block. */
    struct event_node event;
    lockd_done *done;
    void *context;
    uint64_t caller; /* That began the call; see engine_set_caller(). */
    uint32_t owners; /* Reference count; atomic. */
    char detail[WIRE_DETAIL_MAX];
    _Alignas(max_align_t) char data[];
};

struct answer *answer_new(lockd_done *done, void *context); /* NULL: out of memory. */
void answer_free(struct answer *a);                         /* Takes NULL. */

/* Sets the text that explains the result.  Cuts a long one. */
void answer_detail(struct answer *a, struct bytes text);

/* Copies the contents of a reply into the answer.  `rc` is the call's result.  May move the
 * block, and returns its new address.  Without memory for the contents, the answer's rc is
 * LOCKD_E_NO_MEMORY, or LOCKD_E_UNKNOWN if the cell has executed a write. */
struct answer *answer_fill(struct answer *a, enum lockd_rc rc, const struct wire_reply *reply);

/* The same for the verdict on a cell. */
struct health;
struct answer *answer_fill_health(struct answer *a, const struct health *health);

/* -------------------------------------------------------------- cached answers */

/* A point in the cell's history.  Slot and index order all commands. */
struct position {
    uint64_t epoch, revision, slot, index;
};

/* Creates the answer that a cache stores, from the reply to a get or a stat.  It leaves out
 * the state of the lock, quotas, the owner and the time after which the file expires: their
 * changes invalidate no cache, or only a stat returns them.  NULL: out of memory. */
struct answer *answer_for_cache(enum lockd_rc rc, const struct wire_reply *reply);

/* Returns an unshared copy, with or without the content.  NULL: out of memory. */
struct answer *answer_copy(const struct answer *a, bool content);

/* Shares the cached answer `*entry`, as of the position `now`.  If the position must change
 * while the answer is already shared, a copy first replaces it in `*entry`.  NULL: out of
 * memory. */
struct lockd_answer *answer_share(struct answer **entry, const struct position *now);

/* Sets the position at which the answer is valid.  The answer must not be shared. */
void answer_set_position(struct answer *a, const struct position *now);

size_t answer_bytes(const struct answer *a); /* 0 for NULL. */

#endif
