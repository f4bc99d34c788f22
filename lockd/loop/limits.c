/* SPDX-License-Identifier: Apache-2.0
 *
 * limits.c -- refuses requests of principals that exceed their limits, and tells the
 * operator.
 *
 * lockd/core/access/limits.h decides.  Sizes are computed from the texts of a message, because it
 * may have been parsed, or will be printed, by another thread.
 */
#include "lockd/loop/internal.h"

#include "lockd/core/access/limits.h"
#include "lockd/core/znode/zookeeper.h"
#include "lockd/os/clock.h"
#include "lockd/os/trace.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static_assert((int)CONFIG_LIMITS_MAX == (int)LIMITS_RULES_MAX, "each limit is a rule");

enum {
    /* Bytes of JSON around the texts of a message, and of each element of its lists. */
    REQUEST_BYTES = 100,
    REPLY_BYTES = 150,
    STAT_BYTES = 200,
    ELEMENT_BYTES = 150,
    TEXT_MAX = 256,
};

struct loop_limits {
    char message[TEXT_MAX];
    char warnings[LIMITS_REPORTED_MAX][TEXT_MAX];
    struct limits *limits;
};

static const char *unit_of(enum limits_kind kind)
{
    return kind == LIMITS_BYTES ? "bytes" : "requests";
}

bool loop_open_limits(struct loop *l)
{
    struct limits_rule rules[LIMITS_RULES_MAX];
    const struct config *config = l->config;
    if (config->limits_count == 0) {
        return true;
    }
    for (uint32_t i = 0; i < config->limits_count; i++) {
        const struct config_limit *limit = &config->limits[i];
        rules[i] = (struct limits_rule){
            .principal = bytes_of(limit->principal, strlen(limit->principal)),
            .per_second = {[LIMITS_REQUESTS] = limit->requests, [LIMITS_BYTES] = limit->bytes}};
    }
    /* Most of this memory is never touched. */
    l->limits = calloc(1, sizeof *l->limits);
    void *memory = calloc(1, limits_size());
    if (l->limits == NULL || memory == NULL) {
        free(memory);
        return false;
    }
    l->limits->limits = limits_init(memory, rules, config->limits_count);
    if (LOCKD_ZOOKEEPER && config->zookeeper.listen[0] != '\0') {
        zookeeper_set_limits(l->service, l->limits->limits, ZK_TEXT(CONFIG_ZOOKEEPER_PRINCIPAL));
    }
    return true;
}

void loop_close_limits(struct loop *l)
{
    if (l->limits != NULL) {
        free(l->limits->limits);
        free(l->limits);
    }
}

/* -------------------------------------------------------------------- sizes */

static size_t request_bytes(const struct wire_request *r)
{
    size_t bytes = REQUEST_BYTES + r->name.size + r->content.size;
    for (uint32_t i = 0; i < r->watches_count; i++) {
        bytes += ELEMENT_BYTES + r->watches[i].name.size;
    }
    return bytes;
}

static size_t reply_bytes(const struct wire_reply *r)
{
    size_t bytes = REPLY_BYTES + r->content.size;
    if (r->has_stat) {
        bytes += STAT_BYTES;
    }
    for (uint32_t i = 0; i < r->children_count; i++) {
        bytes += STAT_BYTES + r->children[i].name.size;
    }
    for (uint32_t i = 0; i < r->locks_count; i++) {
        bytes += r->locks[i].name.size + (size_t)(1 + r->locks[i].claims_count) * ELEMENT_BYTES;
    }
    if (r->piece != NULL) { /* In base64. */
        bytes += r->piece->data.size / 3 * 4;
    }
    return bytes;
}

/* ----------------------------------------------------------------- requests */

void loop_log_limit(const char *principal, const struct limits_refusal *refusal,
                    const char *count_name)
{
    if (refusal->report) {
        trace_event(
            TRACE_WARN, "limit.reached", trace_text("principal", principal),
            trace_number(refusal->kind == LIMITS_BYTES ? "bytes_per_s" : "requests_per_s",
                         refusal->per_second),
            trace_number(count_name, refusal->before));
    }
}

static void refuse(struct loop *l, uint64_t client, uint64_t tag, const char *principal,
                   enum operation method, const struct limits_refusal *refusal)
{
    char *message = l->limits->message;
    snprintf(message, TEXT_MAX,
             "the principal \"%s\" is at its limit of %" PRIu64
             " %s a second; it was not executed",
             principal, refusal->per_second, unit_of(refusal->kind));
    struct wire_reply reply = {.method = method,
                               .error = WIRE_OVERLOADED,
                               .message = {.chars = message, .size = strlen(message)},
                               .retry_ms = refusal->retry_ms};
    loop_reply(l, client, tag, &reply);
    loop_log_limit(principal, refusal, "refused_before");
}

bool loop_admit(struct loop *l, uint64_t now_ms, uint64_t client, uint64_t tag,
                const char *principal, const struct wire_request *request)
{
    struct limits_refusal refusal;
    if (l->limits == NULL) {
        return true;
    }
    const struct limits_request asked = {.principal = bytes_of(principal, strlen(principal)),
                                         .client = client,
                                         .op = request->method,
                                         .bytes = request_bytes(request)};
    if (limits_admit(l->limits->limits, now_ms, &asked, &refusal)) {
        return true;
    }
    refuse(l, client, tag, principal, request->method, &refusal);
    return false;
}

void loop_count_reply(struct loop *l, uint64_t now_ms, const char *principal,
                      const struct wire_reply *reply)
{
    if (l->limits != NULL) {
        limits_replied(l->limits->limits, now_ms, bytes_of(principal, strlen(principal)),
                       reply->method, reply_bytes(reply));
    }
}

/* ----------------------------------------------------------------- warnings */

const char *loop_limits_warning(const struct loop *l, uint32_t at)
{
    struct limits_refused refused;
    if (l->limits == NULL ||
        !limits_refused(l->limits->limits, clock_boottime_ms(), at, &refused)) {
        return NULL;
    }
    char *text = l->limits->warnings[at];
    snprintf(text, TEXT_MAX,
             "the principal \"%.*s\" is at its limit of %" PRIu64 " %s a second: %" PRIu64
             " requests were %s within %d s",
             (int)refused.principal.size, (const char *)refused.principal.data,
             refused.per_second, unit_of(refused.kind), refused.requests,
             refused.delayed ? "delayed" : "refused", LIMITS_PERIOD_MS / 1000);
    return text;
}
