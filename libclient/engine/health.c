/* SPDX-License-Identifier: Apache-2.0
 *
 * health.c -- the call of lockd_health(): requests the master's status, and judges it.
 */
#include "libclient/engine/internal.h"
#include "libclient/shared/health/health.h"

static void on_status(struct call *c, uint64_t now_ms, const struct wire_reply *reply)
{
    const struct wire_status *status = reply->status;
    if (status == NULL) {
        call_reply_malformed(c, now_ms, "the reply lacks the status");
        return;
    }
    if (!wire_is_master(status)) { /* Any replica answers this request, even a former master. */
        call_enqueue(c, /* front= */ true);
        link_refused(c->engine, now_ms, status->master_address);
        return;
    }
    const struct health_answer answer = {
        .status = status,
        .trouble = "this client has no principal",
        .advice = "; give it a certificate or a credential",
    };
    struct health health = {.count = 0};
    health_judge_cell(&health, status, &answer, /* count= */ 1);
    c->answer = answer_fill_health(c->answer, &health);
    health_free(&health);
    call_end(c, now_ms, c->answer->public.rc);
}

const struct call_kind call_health = {.succeeded = on_status};
