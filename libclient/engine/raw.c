/* SPDX-License-Identifier: Apache-2.0
 *
 * raw.c -- requests of operators' tools, whose replies the engine only passes on.
 *
 * These requests belong to no session, so the cell can't recognise a retry.  The tool decides
 * what to do if a reply is lost.
 */
#include "libclient/engine/internal.h"

#include <assert.h>

enum lockd_rc engine_send(struct engine *e, uint64_t now_ms, const struct wire_request *request,
                          int timeout_ms, lockd_done *done, void *context)
{
    assert(engine_is_raw(e) && !e->closed);
    struct answer *answer = answer_new(done, context);
    struct call *c =
        answer == NULL ? NULL : call_new(e, &call_raw, /* session= */ NULL, request, answer);
    if (c == NULL) {
        answer_free(answer);
        return LOCKD_E_NO_MEMORY;
    }
    if (e->link.state == LINK_NONE) { /* Earlier failures don't concern this call. */
        e->trouble[0] = 0;
        endpoints_forget_misfits(&e->endpoints);
    }
    call_begin(c, deadline_after(now_ms, timeout_ms));
    link_update(e, now_ms);
    return LOCKD_OK;
}

void raw_answered(struct call *c, uint64_t now_ms, const struct wire_reply *reply,
                  struct bytes line)
{
    struct engine *e = c->engine;
    const bool deposed = reply->status != NULL && !wire_is_master(reply->status);
    if (e->config.use == ENGINE_RAW_MASTER && (deposed || error_is_not_master(reply->error))) {
        if (c->request.method == OP_CELL_TRANSFER) {
            /* Don't retry a transfer.  The next master may be the result of an earlier attempt,
             * and would pass the mastership on again. */
            call_end(c, now_ms, LOCKD_E_UNAVAILABLE);
        } else {
            call_enqueue(c, /* front= */ true);
        }
        link_refused(e, now_ms, deposed ? reply->status->master_address : reply->master);
        return;
    }
    call_end_with(c, now_ms, LOCKD_OK,
                  &(struct wire_reply){.has_content = true, .content = line});
}

void raw_notify(struct engine *e, struct bytes line)
{
    struct answer *a = e->config.notified == NULL
                           ? NULL
                           : answer_new(e->config.notified, e->config.notified_context);
    if (a != NULL) {
        a = answer_fill(a, LOCKD_OK,
                        &(struct wire_reply){.has_content = line.size > 0, .content = line});
        answer_report(e, a, a->public.rc);
    }
}

/* Handles the deadline of a raw call.  If the call was sent, leaving the connection ends it,
 * and keeps the next call away from a replica that may hang. */
static void on_timed_out(struct call *c, uint64_t now_ms)
{
    if (c->state == CALL_SENT) {
        link_leave(c->engine, now_ms, "no answer in time");
    } else {
        link_explain_wait(c->engine);
        call_end(c, now_ms, LOCKD_E_UNAVAILABLE);
    }
}

const struct call_kind call_raw = {.timed_out = on_timed_out};
