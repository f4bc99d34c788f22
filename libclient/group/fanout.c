/* SPDX-License-Identifier: Apache-2.0
 *
 * fanout.c -- runs an operation that sends requests to several cells, step by step; fanout.h has
 * the contract.
 */
#include "libclient/group/fanout.h"

#include "libclient/engine/internal.h"

void copy_terminated(char *ret_text, size_t size, const void *text, size_t text_size)
{
    const size_t copied = text_size < size ? text_size : size - 1;
    if (copied > 0) {
        memcpy(ret_text, text, copied);
    }
    ret_text[copied] = 0;
}

void fanout_fail(struct fanout *f, enum lockd_rc rc, uint32_t tag, const char *why)
{
    if (f->rc == LOCKD_OK) {
        f->rc = rc;
        f->failed = tag;
        JOIN(f->why, why);
    }
}

void fanout_fail_with_reply(struct fanout *f, uint32_t tag, const struct wire_reply *reply)
{
    char why[WIRE_DETAIL_MAX];
    copy_terminated(why, sizeof why, reply->message.chars, reply->message.size);
    fanout_fail(f, error_rc(reply->error), tag,
                why[0] != 0 ? why : wire_error_text(reply->error));
}

void fanout_run(struct fanout *f, uint64_t now_ms)
{
    while (f->pending == 0 && f->kind->proceed(f, now_ms)) {
    }
}

/* --------------------------------------------- sending the requests of a step */

static void on_replied(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    struct fanout *f = c->fanout;
    if (c->fanout_tag != FANOUT_TAG_MAP) {
        f->kind->replied(f, now_ms, c, reply);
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
    struct fanout *f = c->fanout;
    if (rc != LOCKD_OK) {
        const char *trouble = c->engine->trouble;
        fanout_fail(f, rc, c->fanout_tag, trouble[0] != 0 ? trouble : "no answer in time");
    }
    f->pending--;
    fanout_run(f, now_ms);
}

static const struct call_kind fanout_request = {
    .succeeded = on_replied, .failed = on_refused, .ended = on_ended};

void fanout_send(struct fanout *f, uint64_t now_ms, struct engine *e,
                 const struct wire_request *request, uint32_t tag, bool routed)
{
    if (e == NULL) {
        fanout_fail(f, LOCKD_E_UNAVAILABLE, tag, "the client can't connect to it");
        return;
    }
    if (e->closed) {
        fanout_fail(f, LOCKD_E_CLOSED, tag, "the client was closed");
        return;
    }
    struct call *c =
        call_new(e, &fanout_request, /* session= */ NULL, request, /* answer= */ NULL);
    if (c == NULL) {
        fanout_fail(f, LOCKD_E_NO_MEMORY, tag, "out of memory");
        return;
    }
    c->fanout = f;
    c->fanout_tag = tag;
    c->fixed_cell = !routed;
    f->pending++;
    call_begin(c, f->deadline_ms);
    if (f->backoff > 0) {
        c->retries = f->backoff - 1;
        call_retry(c, now_ms);
    }
}

/* ------------------------------------------------ waiting for the group's map */

/* Returns whether the client's map of the group is at least as new as `epoch`.  If it isn't, sends
 * a stat request just to pass the time, and ignores the result.  map.c requests the map itself,
 * usually earlier and over the same connection, so the map normally arrives before the stat is
 * answered. */
bool fanout_has_map(struct fanout *f, uint64_t now_ms, struct engine *e, uint64_t epoch)
{
    const struct wire_request stat = request_for(OP_NODE_STAT, "/ls/local/" GROUP_FILE);
    const struct group_map *map = group_map_of(e);
    if (map != NULL && map->epoch >= epoch) {
        f->backoff = 0;
        return true;
    }
    if (e->config.only_given) {
        fanout_fail(f, LOCKD_E_UNAVAILABLE, FANOUT_TAG_MAP,
                    "this client may use only its given endpoints");
        return false;
    }
    group_note_epoch(e, epoch);
    fanout_send(f, now_ms, e, &stat, FANOUT_TAG_MAP, /* routed= */ false);
    f->backoff++;
    return false;
}
