/* SPDX-License-Identifier: Apache-2.0
 *
 * fanout.h -- a fan-out: an operation that sends requests to several cells of a group.
 *
 * A fan-out runs in steps.  A step sends any number of requests, and the next step begins when
 * all of them have ended.  The requests have the fan-out's deadline, and end when the engine
 * closes, so a fan-out needs no timer of its own and isn't in any list.
 */
#ifndef LIBCLIENT_GROUP_FANOUT_H
#define LIBCLIENT_GROUP_FANOUT_H

#include "libclient/engine/call.h"

struct fanout;

/* The callbacks that define one kind of fan-out (an operation that sends requests to several cells,
 * in steps). */
struct fanout_kind {
    /* Receives the result or error of one request.  May send further requests in the same
     * step. */
    void (*replied)(struct fanout *f, uint64_t now_ms, const struct call *c,
                    const struct wire_reply *reply);
    /* Begins the operation's next step, once all requests of the previous step have ended.  Returns
     * false if the operation has finished and has freed itself. */
    bool (*proceed)(struct fanout *f, uint64_t now_ms);
};

/* The progress of an operation that sends requests to several cells.  Embedded in that
 * operation's own struct. */
struct fanout {
    const struct fanout_kind *kind;
    uint64_t deadline_ms;
    uint32_t pending; /* The number of requests that haven't ended. */
    /* If not 0, new requests are delayed as if they had been retried this many times. */
    uint32_t backoff;
    enum lockd_rc rc; /* The first failure, or LOCKD_OK. */
    uint32_t failed;  /* The tag, given to fanout_send(), of the request that caused `rc`. */
    char why[WIRE_DETAIL_MAX];
};

/* Runs the steps of the multi-cell operation `f` until one has sent a request or the operation has
 * finished.  May free `f`. */
void fanout_run(struct fanout *f, uint64_t now_ms);

/* Sends a request to the cell of engine `e` or, if `routed`, to the cell that stores the request's
 * name.  The `replied` callback finds `tag` in the call's `fanout_tag`.  The whole operation `f`
 * fails if `e` is NULL or no reply arrives. */
void fanout_send(struct fanout *f, uint64_t now_ms, struct engine *e,
                 const struct wire_request *request, uint32_t tag, bool routed);

/* Records that the multi-cell operation `f` has failed.  Only the first failure is kept. */
void fanout_fail(struct fanout *f, enum lockd_rc rc, uint32_t tag, const char *why);
/* Like fanout_fail(), with the error and message of a cell's reply. */
void fanout_fail_with_reply(struct fanout *f, uint32_t tag, const struct wire_reply *reply);

/* Returns true if the client's map of the group is at least as new as `epoch`, a map version that
 * the cell of `e` has reported.  Otherwise sends a dummy request, to delay the next step of `f`
 * while the map is read.  That request has the tag FANOUT_TAG_MAP, and isn't passed to `replied`.
 * If the client is restricted to the endpoints that the program gave, `f` fails instead. */
bool fanout_has_map(struct fanout *f, uint64_t now_ms, struct engine *e, uint64_t epoch);
#define FANOUT_TAG_MAP UINT32_MAX

/* Copies a text into a buffer of `size` bytes, truncates it if necessary, and appends a NUL. */
void copy_terminated(char *ret_text, size_t size, const void *text, size_t text_size);

#endif
