/* SPDX-License-Identifier: Apache-2.0
 *
 * reads.h -- linearizable reads.
 */
#ifndef LOCKD_CORE_REQUESTS_READS_H
#define LOCKD_CORE_REQUESTS_READS_H

#include "lockd/core/base/core.h"

/* A read that waits for its confirmation round.  Its names, the path and `after`, are stored
 * separately. */
struct pending_read {
    uint64_t client;
    uint64_t tag;
    uint64_t round;
    uint64_t epoch;           /* The epoch of the mastership to which the round belongs. */
    uint64_t denied_session;  /* Refuse the request, because its secret doesn't belong to this
                               * session; 0: don't. */
    uint64_t caching_session; /* GET, STAT: asks to cache the answer; 0: none. */
    uint64_t if_instance;
    union {
        uint64_t token;          /* LOCK_CHECK. */
        uint64_t target_session; /* SESSION_LIST: the only session to list; 0: all. */
    };
    uint64_t page_cursor;    /* LOCK_LIST without a name, SESSION_LIST. */
    uint32_t skip;           /* LOCK_LIST with a name. */
    uint32_t limit;
    uint32_t principal; /* The principal's number from access_principal(). */
    uint16_t path_size;
    uint16_t after_size;
    uint8_t op;   /* 0: the client has disconnected. */
    uint8_t mode; /* LOCK_CHECK. */
    bool named;   /* LOCK_LIST, SESSION_LIST: only the lock at the path. */
    bool sees_all; /* SESSION_LIST: an operator has asked.  `after` is a principal. */
    bool leader;   /* GET: also report the leader. */
    bool bad_name; /* Refuse the request.  In place of the path is the name to quote, if any. */
};

/* Finds the path below /ls/<cell>/.  With `prefix`, a number will be added to it, so it may end
 * with a slash.  False: the name is invalid, or belongs to another cell. */
bool name_path(const struct service *s, struct bytes name, bool prefix, struct bytes *ret_path);

/* Like name_path(), for the first operation of a transaction. */
bool txn_first_path(const struct service *s, const struct wire_txn *txn, struct bytes *ret_path);

/* Refuses a request for a name that name_path() has rejected.  If the name's cell is unknown, this
 * may take a confirmation round.  With `quote`, the reply repeats the name. */
void name_refuse(struct service *s, const struct wire_request *request, struct bytes name,
                 bool quote);

/* For a GROUP_QUERY, `path` is the encoded query. */
void read_request(struct service *s, uint64_t now_ms, const struct wire_request *request,
                  struct bytes path);

/* Refuses a request with a wrong secret, after a confirmation round: a deposed master must not
 * decide about rights. */
void read_denied(struct service *s, uint64_t now_ms, const struct wire_request *request);

/* Answers the reads whose rounds are confirmed.  False when some of them are left for the
 * next turn. */
bool reads_answer(struct service *s, uint64_t confirmed);
void reads_lost(struct service *s);
void reads_forget(struct service *s);
void reads_keep_principals(struct service *s); /* See access_principal(). */
bool reads_wait(const struct service *s); /* Is any linearizable read unanswered? */
void reads_recycle(struct service *s);    /* No reply borrows anything any longer. */
void reads_init(struct service *s);
void reads_free(struct service *s);
void reads_check(const struct service *s);

/* For read_levels.c, which has its own queue.  read_names_size() returns the size of `names`,
 * read_fill() copies the request, and read_answer() answers it from the current state.  The
 * reply is borrowed until the next one. */
size_t read_names_size(const struct wire_request *request, struct bytes path);
void read_fill(struct service *s, struct pending_read *read,
               const struct wire_request *request, struct bytes path, uint8_t *names);
struct service_reply *read_answer(struct service *s, const struct pending_read *read,
                                  const uint8_t *names);

/* Has this turn room for the answer? */
bool read_fits(const struct service *s, const struct pending_read *read);

/* Is the answer so small that it needn't wait for large ones?  If so, this reserves its room. */
bool read_passes(struct service *s, const struct pending_read *read, const uint8_t *names);

/* The content and the children that this turn has returned so far, as bytes. */
size_t reads_spent(const struct service *s);

#endif
