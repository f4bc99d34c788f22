/* SPDX-License-Identifier: Apache-2.0
 *
 * errand.h -- work in a group that takes several requests to several cells.
 *
 * An errand goes in steps.  A step makes any number of requests, and the next one begins when
 * all of them have ended.  The requests have the errand's deadline, and end when the engine
 * closes.  So an errand needs no timer, and is in no list.
 */
#ifndef LIBCLIENT_GROUP_FANOUT_H
#define LIBCLIENT_GROUP_FANOUT_H

#include "libclient/engine/call.h"

struct fanout;

struct fanout_kind {
    /* Receives a result or a refusal.  May make further requests of the same step. */
    void (*replied)(struct fanout *f, uint64_t now_ms, const struct call *c,
                    const struct wire_reply *reply);
    /* Begins the next step.  False: the errand has ended, and is freed. */
    bool (*proceed)(struct fanout *f, uint64_t now_ms);
};

/* Part of its owner's struct. */
struct fanout {
    const struct fanout_kind *kind;
    uint64_t deadline_ms;
    uint32_t pending; /* Requests that haven't ended. */
    uint32_t backoff; /* Above 0, requests begin with a pause, which grows with it. */
    enum lockd_rc rc; /* The first failure; LOCKD_OK: none. */
    uint32_t failed;  /* The tag of the request that has failed. */
    char why[WIRE_DETAIL_MAX];
};

/* Runs steps until one has made a request.  May free the errand. */
void fanout_run(struct fanout *f, uint64_t now_ms);

/* Sends a request to the cell of `e`.  With `routed`, to the cell that has its name.  `tag` is
 * in the call that `replied` receives.  If `e` is NULL, or no reply comes, the errand fails. */
void fanout_send(struct fanout *f, uint64_t now_ms, struct engine *e,
                 const struct wire_request *request, uint32_t tag, bool routed);

/* Records a failure, unless there is one already. */
void fanout_fail(struct fanout *f, enum lockd_rc rc, uint32_t tag, const char *why);
void fanout_fail_with_reply(struct fanout *f, uint32_t tag, const struct wire_reply *reply);

/* Whether the client has the map of this epoch, which the cell of `e` has, or a newer one.  If
 * not, the errand fails or has made a request that ends with the map's arrival.  Its tag is
 * FANOUT_TAG_MAP, and `replied` doesn't receive it. */
bool fanout_has_map(struct fanout *f, uint64_t now_ms, struct engine *e, uint64_t epoch);
#define FANOUT_TAG_MAP UINT32_MAX

/* Copies a text, and cuts it if it is too long. */
void copy_terminated(char *ret_text, size_t size, const void *text, size_t text_size);

#endif
