/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers of a server that is no replica of the client's cell.  It may be a proxy, or a replica
 * of another version or cell that has taken over an address.  It parses the request, does
 * nothing, and answers with an error that depends on no cell's state, or with an empty result.
 *
 * Only requests without lasting effects are answered this way: reads, session.open, KeepAlives,
 * cell.status and watch.add.
 */
#include "tests/sim/links/links_internal.h"

#include "tests/sim/world/sometimes.h"

static bool may_be_odd(enum operation method)
{
    return method == OP_NODE_GET || method == OP_NODE_STAT || method == OP_LOCK_CHECK ||
           method == OP_LOCK_LIST || method == OP_SESSION_OPEN ||
           method == OP_SESSION_KEEPALIVE || method == OP_CELL_STATUS || method == OP_WATCH_ADD;
}

/* Must a client reject an empty result? */
static bool needs_result(enum operation method)
{
    return method == OP_NODE_STAT || method == OP_SESSION_OPEN ||
           method == OP_SESSION_KEEPALIVE || method == OP_CELL_STATUS;
}

static void print_empty_result(struct wire_buffer *b, struct bytes id)
{
    static const char head[] = "{\"jsonrpc\":\"2.0\",\"id\":";
    static const char tail[] = ",\"result\":{}}\n";
    wire_append(b, head, sizeof head - 1);
    wire_append(b, id.chars, id.size);
    wire_append(b, tail, sizeof tail - 1);
}

static void print_error(struct rng *rng, struct wire_buffer *b, const struct wire_request *wire)
{
    static const enum wire_error errors[] = {
        WIRE_PARSE_ERROR, WIRE_INVALID_REQUEST, WIRE_METHOD_NOT_FOUND, WIRE_INVALID_PARAMS,
        WIRE_NOT_MASTER,  WIRE_SESSION_EXPIRED, WIRE_BAD_NAME,         WIRE_DENIED,
        WIRE_TOO_LARGE,   WIRE_OVERLOADED,      WIRE_OLD_EPOCH,        WIRE_UNKNOWN_OUTCOME,
        WIRE_UNAVAILABLE};
    const struct wire_reply reply = {
        .id = wire->id,
        .method = wire->method,
        .error = errors[rng_below(rng, sizeof errors / sizeof *errors)]};
    wire_print_reply(b, &reply);
}

bool odd_answer(struct world *w, uint64_t link, const struct wire_request *wire)
{
    struct links *l = w->links;
    if (w->healed || !may_be_odd(wire->method) || !chance_ppm(&l->rng, l->odd_ppm)) {
        return false;
    }
    l->buffer.size = 0;
    if (needs_result(wire->method) && chance_percent(&l->rng, 30)) {
        print_empty_result(&l->buffer, wire->id);
    } else {
        print_error(&l->rng, &l->buffer, wire);
    }
    sometimes(answer_odd);
    link_send_down(w, link);
    return true;
}
