/* SPDX-License-Identifier: Apache-2.0
 *
 * limits.h -- how many requests and bytes a second each principal may use.
 *
 * Each limit of a principal is a token bucket that holds what one second allows.  A request is
 * refused if a bucket has too little left.  A reply counts when its size is known, so a bucket
 * may owe for it, and nothing is accepted until that is paid.
 *
 * What renews or frees something is never refused, nor is cell.status.  Together these use at
 * most half of a limit, so that other requests always get the rest.  `root` has no limits.
 *
 * The empty principal has no account.  It stands for a client without an identity, which may
 * request only cell.status, and for one that has lost its identity before a reply.
 *
 * A refused client is told when to come back.  It keeps its position in a queue, and new requests
 * leave it its share.  So clients of one principal get equal shares, and a client that ignores
 * its refusals gets no more than the others.
 */
#ifndef LOCKD_CORE_ACCESS_LIMITS_H
#define LOCKD_CORE_ACCESS_LIMITS_H

#include "lease/api/operation.h"
#include "paxos/base/bytes.h"

enum {
    LIMITS_RULES_MAX = 256,
    /* Principals without a rule of their own that can be limited at the same time.  Beyond
     * this, the one that was silent longest gets a full bucket. */
    LIMITS_ACTIVE_MAX = 16384,
    LIMITS_RETRY_SLOTS = 65536,    /* Size of the table of refused clients. */
    LIMITS_RETRY_MS = 1000,   /* A refused client is told to wait longer only if it must. */
    LIMITS_RETRY_QUEUE_MS = 60000,  /* The longest queue of refused clients. */
    LIMITS_PERIOD_MS = 10000, /* Refusals are counted in periods of this length. */
    LIMITS_REPORTED_MAX = 8,  /* Principals that are reported in a period. */
};

enum limits_kind { LIMITS_REQUESTS, LIMITS_BYTES, LIMITS_KINDS };

struct limits_rule {
    struct bytes principal;            /* "*": each principal that has no rule of its own. */
    uint64_t per_second[LIMITS_KINDS]; /* 0: no limit. */
};

struct limits_request {
    struct bytes principal;
    uint64_t client;
    enum operation op;
    size_t bytes;
};

struct limits_refusal {
    enum limits_kind kind;
    uint64_t per_second;
    uint64_t retry_ms;
    /* To log it: the principal's first refusal in this period, unless too many others have had
     * one.  `before` is the number of its refusals in the previous period. */
    bool report;
    uint64_t before;
};

/* A principal that was refused lately. */
struct limits_refused {
    struct bytes principal;
    enum limits_kind kind;
    uint64_t per_second;
    uint64_t requests; /* Requests that were refused within a period. */
    bool delayed;      /* They were only delayed, by limits_reserve(). */
};

struct limits;

/* Makes limits in `memory`, which has limits_size() zeroed bytes.  Copies the rules. */
size_t limits_size(void);
struct limits *limits_init(void *memory, const struct limits_rule *rules, uint32_t count);

/* Counts a request against its principal's limits.  Returns false if the request is refused.
 * `now_ms` must never decrease. */
bool limits_admit(struct limits *l, uint64_t now_ms, const struct limits_request *request,
                  struct limits_refusal *ret_refusal);

/* For a client that can't be refused: counts the request in any case, and sets `retry_ms` to its
 * delay, or returns true if it needs none.  A bucket owes at most LIMITS_PERIOD_MS, because the
 * caller may shorten delays.  Requests are served in the order of the calls. */
bool limits_reserve(struct limits *l, uint64_t now_ms, struct bytes principal, size_t bytes,
                    struct limits_refusal *ret_delay);

/* Counts a reply of `bytes` bytes. */
void limits_replied(struct limits *l, uint64_t now_ms, struct bytes principal,
                    enum operation op, size_t bytes);

/* The refused principal `at`, from 0, of the last whole period or, if that had none, of this
 * one. False: there are no more.  Its name is valid until the next call of any function. */
bool limits_refused(struct limits *l, uint64_t now_ms, uint32_t at,
                    struct limits_refused *ret_refused);

#endif
