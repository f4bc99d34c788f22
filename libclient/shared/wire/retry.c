/* SPDX-License-Identifier: Apache-2.0
 *
 * retry.c -- the members of an error that tell a client how to continue.
 *
 * They follow from the other members, so they are only printed.  liblockd must also work with
 * replicas that predate them, and has its own rules in libclient/engine/reply.c.
 */
#include "libclient/shared/wire/records.h"

#include "libclient/shared/wire/text.h"

enum retry { RETRY_NO, RETRY_SAME, RETRY_NEW };

static bool needs_reconnect(const void *record)
{
    const struct wire_reply *reply = record;
    return reply->error == WIRE_NOT_MASTER || reply->error == WIRE_UNAVAILABLE;
}

static bool may_be_executed(const void *record)
{
    return ((const struct wire_reply *)record)->error == WIRE_UNKNOWN_OUTCOME;
}

static enum retry retry_of(const struct wire_reply *reply)
{
    const enum wire_error error = reply->error;
    if (needs_reconnect(reply) || error == WIRE_TOO_OLD || error == WIRE_OLD_EPOCH ||
        error == WIRE_PAUSED) {
        return RETRY_SAME;
    }
    if (error == WIRE_UNKNOWN_OUTCOME) {
        /* With a position, the outcome was acknowledged and forgotten. */
        return reply->has_position ? RETRY_NO : RETRY_SAME;
    }
    if (error == WIRE_OVERLOADED) {
        /* The cell stores the refusal by a quota, which has no retry_ms. */
        return reply->has_position && reply->retry_ms == 0 ? RETRY_NO : RETRY_SAME;
    }
    /* A cancellation that is too late only repeats its target's error. */
    return error == WIRE_MOVED && reply->method != OP_LOCK_CANCEL ? RETRY_NEW : RETRY_NO;
}

/* The state has refused the request number itself, and so every attempt with that number.  That
 * isn't known for `denied`, which may concern only this connection's principal. */
static bool is_final(const void *record)
{
    const struct wire_reply *reply = record;
    return reply->has_position && retry_of(reply) != RETRY_SAME && reply->error != WIRE_DENIED &&
           reply->error != WIRE_SESSION_EXPIRED && !may_be_executed(reply);
}

static void print_retry(struct wire_buffer *b, const struct wire_field *field, const void *record)
{
    static const char *const words[] = {
        [RETRY_NO] = "no", [RETRY_SAME] = "same", [RETRY_NEW] = "new"};
    (void)field;
    wire_put_plain_string(b, wire_word(words[retry_of(record)]));
}

static const struct wire_codec retry_codec = {
    .print = print_retry,
    .schema = "{\"enum\":[\"same\",\"new\",\"no\"]}",
};

#define WIRE_RECORD struct wire_reply
const struct wire_table wire_retry_table = {
    .pointer_free = true,
    WIRE_ROWS(WIRE_ROW(CUSTOM, "retry", UNPARSED,
                       "Whether to repeat the request under the same number, under a new one, or "
                       "not at all.  Builds before 0.4.0 omit it.",
                       .codec = &retry_codec),
              WIRE_ROW(CONSTANT, "reconnect", UNPARSED, "The retry needs a new connection.",
                       .constant = "true", .print_when = needs_reconnect),
              WIRE_ROW(CONSTANT, "maybe_executed", UNPARSED,
                       "This attempt counts as unanswered: it may take effect.",
                       .constant = "true", .print_when = may_be_executed),
              WIRE_ROW(CONSTANT, "final", UNPARSED,
                       "No earlier attempt with this request number has taken effect either.",
                       .constant = "true", .print_when = is_final)),
};
