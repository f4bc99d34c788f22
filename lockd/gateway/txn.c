/* SPDX-License-Identifier: Apache-2.0
 *
 * txn.c -- translates the results of transactions, and explains refusals by them and by quotas.
 */
#include "lockd/gateway/internal.h"

#include <assert.h>
#include <stdio.h>

/* ------------------------------------------------------------------ results */

struct bytes gateway_numbered(const struct gateway *g, struct bytes path, uint64_t instance,
                              char ret_name[GATEWAY_NAME_MAX])
{
    if (path.size > LEASE_PATH_MAX - LEASE_SEQUENCE_DIGITS) {
        return gateway_text(""); /* Another command under the request number of this one. */
    }
    struct bytes name = gateway_name(g, path, ret_name);
    const char *slash = path.size == 0 ? "/" : "";
    const int size = snprintf(ret_name + name.size, GATEWAY_NAME_MAX - name.size, "%s%0*llu",
                              slash, (int)LEASE_SEQUENCE_DIGITS, (unsigned long long)instance);
    assert(size > 0 && (size_t)size < GATEWAY_NAME_MAX - name.size);
    name.size += (size_t)size;
    return name;
}

/* The operations that were executed; `ret_count` is how many these are. */
static struct lease_txn_reader operations_of(const struct lease_command *txn, bool succeeded,
                                             uint32_t *ret_count)
{
    struct lease_txn_reader body = lease_txn_reader_of(txn);
    for (uint32_t i = 0; i < body.conditions; i++) {
        struct lease_condition condition;
        lease_next_condition(&body, &condition);
    }
    for (uint32_t i = 0; i < (succeeded ? 0 : body.then); i++) {
        struct lease_command operation;
        lease_next_operation(&body, &operation);
    }
    *ret_count = succeeded ? body.then : body.otherwise;
    return body;
}

/* A client may repeat a request number with another transaction.  It gets the results of the
 * first one, and the operations here are not theirs. */
void gateway_put_txn(struct gateway *g, const struct service_reply *in, struct wire_reply *out)
{
    const struct lease_command txn = {.type = LEASE_CMD_TXN, .txn_body = in->txn_body};
    struct lease_txn_result results = lease_txn_result(in->results);
    uint32_t known = 0;
    struct lease_txn_reader operations = operations_of(&txn, results.succeeded, &known);
    assert(results.count <= LEASE_TXN_MAX);
    for (uint32_t i = 0; i < results.count; i++) {
        struct lease_command operation = {.type = LEASE_CMD_GET};
        struct lease_op_result result;
        lease_next_result(&results, &result);
        if (i < known) {
            lease_next_operation(&operations, &operation);
        }
        g->results[i] = (struct wire_result){
            .has_stat = result.stat.instance != 0,
            .stat = result.stat,
            .created = result.created,
            .has_content = result.content.data != NULL,
            .content = result.content,
        };
        if (operation.sequential && result.created) {
            g->results[i].name =
                gateway_numbered(g, operation.path, result.stat.instance, g->names[i]);
        }
    }
    out->succeeded = results.succeeded;
    out->results = g->results;
    out->results_count = results.count;
}

struct wire_quota gateway_quota(struct gateway *g, const struct lease_quota *quota,
                                char ret_name[GATEWAY_NAME_MAX])
{
    return service_wire_quota(
        quota, gateway_name(g, bytes_of(quota->path, quota->path_size), ret_name));
}

void gateway_put_more(struct gateway *g, const struct lease_more *more, struct wire_reply *out)
{
    out->owner = more->owner;
    out->ttl_ms = more->ttl_ms;
    if (more->has_quota) {
        g->quotas[0] = gateway_quota(g, &more->quota, g->names[0]);
        out->quota = &g->quotas[0];
    }
    if (more->has_owner_quota) {
        g->quotas[1] = gateway_quota(g, &more->owner_quota, g->names[1]);
        out->owner_quota = &g->quotas[1];
    }
}

/* ------------------------------------------------------------------ reasons */

static const char *section_name(enum lease_section section)
{
    return section == LEASE_SECTION_IF ? "if" : section == LEASE_SECTION_THEN ? "then" : "else";
}

/* Names the limits, and how much of them is used.  The write may exceed either. */
static void explain_quota(struct gateway *g, const struct lease_quota *quota,
                          struct wire_reply *out)
{
    const struct wire_quota *q = &g->quotas[0];
    g->quotas[0] = gateway_quota(g, quota, g->names[0]);
    out->quota = q;
    const struct bytes subject = q->principal.size > 0 ? q->principal : q->name;
    char nodes[64] = "", bytes[64] = "";
    if (q->nodes != LEASE_ANY) {
        snprintf(nodes, sizeof nodes, "%llu of %llu nodes", (unsigned long long)q->used_nodes,
                 (unsigned long long)q->nodes);
    }
    if (q->bytes != LEASE_ANY) {
        snprintf(bytes, sizeof bytes, "%llu of %llu bytes", (unsigned long long)q->used_bytes,
                 (unsigned long long)q->bytes);
    }
    snprintf(g->message, sizeof g->message, "the quota of %.*s is reached: %s%s%s are used",
             (int)subject.size, subject.chars, nodes,
             nodes[0] != '\0' && bytes[0] != '\0' ? " and " : "", bytes);
    out->message = gateway_text(g->message);
}

static void explain_places(struct gateway *g, uint32_t places, struct wire_reply *out)
{
    out->places = places;
    if (places > 0) {
        snprintf(g->message, sizeof g->message,
                 "the lock has %lu places: all that ask for it must name this number",
                 (unsigned long)places);
        out->message = gateway_text(g->message);
    } else {
        out->message =
            gateway_text("the lock is in use without places: ask for it without a number");
    }
}

/* The node, or the lock, that the refused element of a transaction names.  `data` NULL: this is
 * another transaction, under the request number of the refused one. */
static struct bytes refused_path(const struct service_reply *in,
                                 const struct lease_txn_result *result)
{
    const struct lease_command txn = {.type = LEASE_CMD_TXN, .txn_body = in->txn_body};
    struct lease_txn_reader body = lease_txn_reader_of(&txn);
    struct lease_condition condition = {.test = LEASE_IF_EXISTS};
    struct lease_command operation = {.type = LEASE_CMD_GET};
    const bool is_condition = result->refused == LEASE_SECTION_IF;
    const uint32_t before = result->refused == LEASE_SECTION_ELSE ? body.then : 0;
    const uint32_t count = is_condition                         ? body.conditions
                           : result->refused == LEASE_SECTION_THEN ? body.then
                                                                : body.otherwise;
    if (result->index >= count) {
        return bytes_of(NULL, 0);
    }
    for (uint32_t i = 0; i < (is_condition ? result->index + 1 : body.conditions); i++) {
        lease_next_condition(&body, &condition);
    }
    if (is_condition) {
        return condition.test == LEASE_IF_HELD ? condition.guard.path : condition.path;
    }
    for (uint32_t i = 0; i <= before + result->index; i++) {
        lease_next_operation(&body, &operation);
    }
    return in->rc == LEASE_NOT_HELD ? operation.guard.path : operation.path;
}

/* Names the refused element of the transaction before the reason. */
static void explain_element(struct gateway *g, const struct service_reply *in,
                            const struct lease_txn_result *result, struct wire_reply *out)
{
    char why[GATEWAY_MESSAGE_MAX];
    const struct bytes reason =
        out->message.size > 0 ? out->message : gateway_text(wire_error_text(out->error));
    const struct bytes path = refused_path(in, result);
    /* A name that is too long may be the reason. */
    const struct bytes name = path.data == NULL || path.size > LEASE_PATH_MAX
                                      ? gateway_text("")
                                      : gateway_name(g, path, g->names[1]);
    assert(reason.size < sizeof why);
    memcpy(why, reason.chars, reason.size);
    out->refused_part = gateway_text(section_name(result->refused));
    out->refused_place = result->index;
    const int size =
        snprintf(g->message, sizeof g->message, "%s[%lu]%s%.*s: %.*s",
                 section_name(result->refused), (unsigned long)result->index,
                 name.size > 0 ? ", " : "", (int)name.size, name.chars, (int)reason.size, why);
    assert(size > 0 && (size_t)size < sizeof g->message);
    out->message = (struct bytes){.chars = g->message, .size = (size_t)size};
}

void gateway_put_reason(struct gateway *g, const struct service_reply *in,
                        struct wire_reply *out)
{
    if (in->quota != NULL) {
        explain_quota(g, in->quota, out);
    }
    if (in->rc == LEASE_OTHER_PLACES) {
        explain_places(g, in->places, out);
    }
    if (in->rc == LEASE_NOT_HELD && in->op != OP_LOCK_RELEASE && in->op != OP_LOCK_CANCEL) {
        out->message = gateway_text("the lock on which the write depends is not held");
    }
    const struct lease_txn_result result = lease_txn_result(in->results);
    if (in->results.size > 0 && result.refused != LEASE_SECTION_NONE) {
        explain_element(g, in, &result, out);
    }
}
