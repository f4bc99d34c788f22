/* SPDX-License-Identifier: Apache-2.0
 *
 * errand.c -- see errand.h.
 */
#include "libclient/group/errand.h"

#include "libclient/engine/internal.h"

void errand_copy_text(char *ret_text, size_t size, const void *text, size_t text_size)
{
    const size_t copied = text_size < size ? text_size : size - 1;
    if (copied > 0) {
        memcpy(ret_text, text, copied);
    }
    ret_text[copied] = 0;
}

void errand_fail(struct errand *x, enum lockd_rc rc, uint32_t tag, const char *why)
{
    if (x->rc == LOCKD_OK) {
        x->rc = rc;
        x->failed = tag;
        JOIN(x->why, why);
    }
}

void errand_refused(struct errand *x, uint32_t tag, const struct wire_reply *reply)
{
    char why[WIRE_DETAIL_MAX];
    errand_copy_text(why, sizeof why, reply->message.data, reply->message.size);
    errand_fail(x, error_rc(reply->error), tag,
                why[0] != 0 ? why : wire_error_text(reply->error));
}

void errand_run(struct errand *x, uint64_t now_ms)
{
    while (x->pending == 0 && x->kind->proceed(x, now_ms)) {
    }
}

/* ----------------------------------------------------------------- requests */

static void on_replied(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct errand *x = c->owner;
    if (c->tag != ERRAND_MAP) {
        x->kind->replied(x, now_ms, c, reply);
    }
    call_end(c, now_ms, LOCKD_OK);
}

static void on_refused(struct call *c, uint64_t now_ms, enum lockd_rc rc,
                       const struct wire_reply *reply)
{
    (void)rc;
    on_replied(c, now_ms, reply);
}

static void on_ended(struct call *c, uint64_t now_ms, enum lockd_rc rc)
{
    struct errand *x = c->owner;
    if (rc != LOCKD_OK) {
        const char *trouble = c->engine->trouble;
        errand_fail(x, rc, c->tag, trouble[0] != 0 ? trouble : "no answer in time");
    }
    x->pending--;
    errand_run(x, now_ms);
}

static const struct call_kind errand_request = {
    .succeeded = on_replied, .failed = on_refused, .ended = on_ended};

void errand_ask(struct errand *x, uint64_t now_ms, struct engine *e,
                const struct wire_request *request, uint32_t tag, bool routed)
{
    if (e == NULL) {
        errand_fail(x, LOCKD_E_UNAVAILABLE, tag, "the client can't connect to it");
        return;
    }
    if (e->closed) {
        errand_fail(x, LOCKD_E_CLOSED, tag, "the client was closed");
        return;
    }
    struct call *c =
        call_new(e, &errand_request, /* session= */ NULL, request, /* answer= */ NULL);
    if (c == NULL) {
        errand_fail(x, LOCKD_E_NO_MEMORY, tag, "out of memory");
        return;
    }
    c->owner = x;
    c->tag = tag;
    c->fixed = !routed;
    x->pending++;
    call_begin(c, x->deadline_ms);
    if (x->backoff > 0) {
        c->retries = x->backoff - 1;
        call_retry(c, now_ms);
    }
}

/* ---------------------------------------------------------------------- map */

/* The client reads the map by itself, and mostly over the same connection before this stat. */
bool errand_has_map(struct errand *x, uint64_t now_ms, struct engine *e, uint64_t epoch)
{
    const struct wire_request stat = request_for(OP_NODE_STAT, "/ls/local/" GROUP_FILE);
    const struct group_map *map = group_map_of(e);
    if (map != NULL && map->epoch >= epoch) {
        x->backoff = 0;
        return true;
    }
    if (e->config.only_given) {
        errand_fail(x, LOCKD_E_UNAVAILABLE, ERRAND_MAP,
                    "this client may use only its given endpoints");
        return false;
    }
    group_note_epoch(e, epoch);
    errand_ask(x, now_ms, e, &stat, ERRAND_MAP, /* routed= */ false);
    x->backoff++;
    return false;
}
