/* SPDX-License-Identifier: Apache-2.0
 *
 * txn.c -- conditions on locks, and transactions: the parameters and the result of node.txn.
 *
 * An operation is parsed and printed like the request of the same name.
 */
#include "libclient/shared/wire/params.h"

#include "libclient/shared/nearest.h"

#include <assert.h>
#include <stdalign.h>
#include <stdio.h>
#include <string.h>

/* ------------------------------------------------------------------- guards */

static bool take_guard_once(struct wire_parse *p)
{
    return p->request.guard.name.data == NULL ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "send either \"if_held\" or \"if_lock\", not both");
}

static bool take_sequencer(struct wire_parse *p, const char *name,
                           const struct wire_value *value, struct wire_guard *ret_guard)
{
    struct wire_text text;
    return (wire_json_text(value, &text) &&
            wire_parse_sequencer(text, &ret_guard->name, &ret_guard->mode, &ret_guard->token) &&
            ret_guard->token != 0) ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" must be what lock.acquire gave: NAME:MODE:TOKEN", name);
}

bool wire_take_if_held(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return take_guard_once(p) && take_sequencer(p, name, value, &p->request.guard);
}

bool wire_take_if_lock(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    return take_guard_once(p) && wire_param_text(p, name, value, &p->request.guard.name);
}

bool wire_check_guard(struct wire_parse *p, const struct wire_guard *guard, const char *name,
                      const char *other)
{
    const struct wire_request *r = p->txn == NULL ? &p->request : p->txn;
    return guard->name.data == NULL || guard->token != 0 || r->has_session ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"%s\" names a lock of the request's own session; without one, send "
                       "\"%s\"",
                       name, other);
}

/* --------------------------------------------------------------- proposals */

/* Copies what the client wrote, so that it can be compared.  A longer word is never near. */
static struct nearest nearest_to(struct wire_text typed, char ret_copy[NEAREST_SIZE_MAX + 2])
{
    const size_t size = typed.size <= NEAREST_SIZE_MAX ? typed.size : 0;
    memcpy(ret_copy, typed.data, size);
    ret_copy[size] = '\0';
    return (struct nearest){.typed = ret_copy};
}

/* "; did you mean ...?", or nothing. */
static const char *proposal(const struct nearest *n, char ret_text[NEAREST_SIZE_MAX + 32])
{
    snprintf(ret_text, NEAREST_SIZE_MAX + 32, n->word == NULL ? "%s" : "; did you mean \"%s\"?",
             n->word == NULL ? "" : n->word);
    return ret_text;
}

/* --------------------------------------------------------------- conditions */

static bool set_test(struct wire_parse *p, struct wire_condition *c, enum wire_test test)
{
    if (c->test != 0) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "a condition tests one thing; write one condition for each");
    }
    c->test = test;
    return true;
}

static bool refuse_condition_member(struct wire_parse *p, struct wire_text key)
{
    static const char *const members[] = {"name",    "exists", "generation", "instance",
                                          "content", "locked", "held",       "lock"};
    char copy[NEAREST_SIZE_MAX + 2], text[NEAREST_SIZE_MAX + 32];
    struct nearest n = nearest_to(key, copy);
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++) {
        nearest_consider(&n, members[i]);
    }
    return wire_refuse(p, WIRE_INVALID_PARAMS, "a condition has no member \"%.*s\"%s",
                       wire_quoted_size(key), key.data, proposal(&n, text));
}

static bool take_condition_member(struct wire_parse *p, const struct wire_value *value,
                                  struct wire_condition *c)
{
    const struct wire_text key = value->name;
    bool yes = false;
    if (WIRE_TEXT_IS(key, "name")) {
        return wire_param_text(p, "name", value, &c->name);
    }
    if (WIRE_TEXT_IS(key, "exists")) {
        return wire_param_bool(p, "exists", value, &yes) &&
               set_test(p, c, yes ? WIRE_IF_EXISTS : WIRE_IF_MISSING);
    }
    if (WIRE_TEXT_IS(key, "locked")) {
        return wire_param_bool(p, "locked", value, &yes) &&
               set_test(p, c, yes ? WIRE_IF_LOCKED : WIRE_IF_FREE);
    }
    if (WIRE_TEXT_IS(key, "generation")) {
        return wire_param_number(p, "generation", value, &c->number) &&
               set_test(p, c, WIRE_IF_GENERATION);
    }
    if (WIRE_TEXT_IS(key, "instance")) {
        return wire_param_positive(p, "instance", value, &c->number) &&
               set_test(p, c, WIRE_IF_INSTANCE);
    }
    if (WIRE_TEXT_IS(key, "content")) {
        return wire_param_text(p, "content", value, &c->content) &&
               set_test(p, c, WIRE_IF_CONTENT);
    }
    if (WIRE_TEXT_IS(key, "content_base64")) {
        return wire_take_base64(p, "content_base64", value, &c->content) &&
               set_test(p, c, WIRE_IF_CONTENT);
    }
    if (WIRE_TEXT_IS(key, "held")) {
        return take_sequencer(p, "held", value, &c->guard) && set_test(p, c, WIRE_IF_HELD);
    }
    if (WIRE_TEXT_IS(key, "lock")) {
        return wire_param_text(p, "lock", value, &c->guard.name) &&
               set_test(p, c, WIRE_IF_HELD);
    }
    return refuse_condition_member(p, key);
}

static bool take_condition(struct wire_parse *p, const struct wire_value *object,
                           struct wire_condition *ret_condition)
{
    struct wire_condition c = {.name = {.data = NULL}};
    if (!wire_is(object, WIRE_TYPE_OBJECT)) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "a condition is an object, such as {\"name\":NAME,\"exists\":true}");
    }
    const struct wire_value *value = wire_first(object);
    for (uint32_t left = object->count; left > 0; left--, value = wire_next(value)) {
        if (!take_condition_member(p, value, &c)) {
            return false;
        }
    }
    if (c.test == 0 || (c.name.data == NULL) != (c.test == WIRE_IF_HELD)) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "a condition has \"name\" and one of exists, generation, instance, "
                           "content and locked, or only \"held\" or \"lock\"");
    }
    if (!wire_check_guard(p, &c.guard, "lock", "held")) {
        return false;
    }
    *ret_condition = c;
    return true;
}

/* --------------------------------------------------------------- operations */

/* Operations have the names of their methods without "node.". */
static const enum operation operations[] = {OP_NODE_PUT, OP_NODE_CREATE, OP_NODE_DELETE,
                                            OP_NODE_SET_ACL, OP_NODE_GET};
enum { OPERATIONS = sizeof operations / sizeof operations[0], NODE = sizeof "node." - 1 };

static enum operation operation_of(struct wire_text word)
{
    for (size_t i = 0; i < OPERATIONS; i++) {
        const char *name = operation_name(operations[i]) + NODE;
        if (wire_text_is(word, name, strlen(name))) {
            return operations[i];
        }
    }
    return OP_NONE;
}

static bool refuse_operation(struct wire_parse *p, const struct wire_value *op)
{
    static const char node[] = "node.";
    struct wire_text word;
    if (!wire_json_text(op, &word)) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "an operation is an object with \"op\", which is put, create, "
                           "delete, set_acl or get");
    }
    const size_t prefix = word.size > NODE && memcmp(word.data, node, NODE) == 0 ? NODE : 0;
    char copy[NEAREST_SIZE_MAX + 2], text[NEAREST_SIZE_MAX + 32];
    struct nearest n = nearest_to(wire_text_of(word.data + prefix, word.size - prefix), copy);
    for (size_t i = 0; i < OPERATIONS; i++) {
        nearest_consider(&n, operation_name(operations[i]) + NODE);
    }
    return wire_refuse(p, WIRE_INVALID_PARAMS,
                       "\"op\" must be put, create, delete, set_acl or get, not \"%.*s\"%s",
                       wire_quoted_size(word), word.data, proposal(&n, text));
}

static bool take_operation(struct wire_parse *p, const struct wire_value *object,
                           struct wire_request *ret_request)
{
    const struct wire_value *op = wire_member(object, "op");
    struct wire_text word;
    const enum operation method = wire_json_text(op, &word) ? operation_of(word) : OP_NONE;
    if (method == OP_NONE) {
        return refuse_operation(p, op);
    }
    const struct wire_request txn = p->request;
    p->txn = &txn;
    p->request = wire_request_of(method);
    const bool taken = wire_take_params(p, object);
    *ret_request = p->request;
    p->request = txn;
    p->txn = NULL;
    return taken;
}

/* ------------------------------------------------------------- transactions */

static const char *const part_names[] = {"if", "then", "else"};

bool wire_take_list(struct wire_parse *p, const char *name, const struct wire_value *value)
{
    unsigned part = 0;
    while (strcmp(part_names[part], name) != 0) {
        part++;
    }
    p->parts[part] = value;
    return wire_is(value, WIRE_TYPE_ARRAY) ||
           wire_refuse(p, WIRE_INVALID_PARAMS, "\"%s\" must be a list", name);
}

static size_t contents_size(const struct wire_value *list)
{
    size_t size = 0;
    const struct wire_value *item = wire_first(list);
    for (uint32_t left = wire_count(list); left > 0; left--, item = wire_next(item)) {
        size += wire_base64_bound(wire_length(wire_member(item, "content_base64")));
    }
    return size;
}

/* Names the refused part before the reason. */
static bool refuse_part(struct wire_parse *p, unsigned part, uint32_t at)
{
    char detail[WIRE_DETAIL_MAX];
    memcpy(detail, p->refusal.detail, sizeof detail);
    return wire_refuse(p, p->refusal.error, "%s[%u]: %s", part_names[part], at, detail);
}

/* Counts before it looks at any element: a long list is refused at once. */
static bool count_parts(struct wire_parse *p, uint32_t ret_counts[3])
{
    uint64_t count = 0;
    for (unsigned part = 0; part < 3; part++) {
        ret_counts[part] = wire_count(p->parts[part]);
        count += ret_counts[part];
    }
    if (ret_counts[1] + ret_counts[2] == 0) {
        return wire_refuse(p, WIRE_INVALID_PARAMS,
                           "a transaction needs an operation in \"then\" or \"else\"");
    }
    return count <= WIRE_TXN_MAX ||
           wire_refuse(p, WIRE_INVALID_PARAMS,
                       "a transaction has at most %d conditions and operations, not %llu",
                       WIRE_TXN_MAX, (unsigned long long)count);
}

/* Conditions, operations and partners are in the scratch block after the id, and contents after
 * them. */
bool wire_take_txn(struct wire_parse *p)
{
    static_assert(WIRE_ID_MAX % alignof(struct wire_condition) == 0 &&
                      sizeof(struct wire_condition) % alignof(struct wire_request) == 0 &&
                      sizeof(struct wire_request) % alignof(struct wire_partner) == 0,
                  "structs after the id are aligned");
    uint32_t counts[3];
    if (!count_parts(p, counts)) {
        return false;
    }
    size_t size = WIRE_ID_MAX + counts[0] * sizeof(struct wire_condition) +
                  ((size_t)counts[1] + counts[2]) * sizeof(struct wire_request) +
                  wire_count(p->partners) * sizeof(struct wire_partner);
    for (unsigned part = 0; part < 3; part++) {
        size += contents_size(p->parts[part]);
    }
    char *scratch = wire_scratch(p->memory, size);
    if (scratch == NULL) {
        return wire_refuse(p, WIRE_OVERLOADED, "out of memory; not executed");
    }
    struct wire_condition *condition = (void *)(scratch + WIRE_ID_MAX);
    struct wire_request *operation = (void *)(condition + counts[0]);
    struct wire_partner *partners = (void *)(operation + counts[1] + counts[2]);
    p->contents = (char *)(partners + wire_count(p->partners));
    p->request.conditions = condition;
    p->request.conditions_count = counts[0];
    p->request.then = operation;
    p->request.then_count = counts[1];
    p->request.otherwise = operation + counts[1];
    p->request.otherwise_count = counts[2];
    for (unsigned part = 0; part < 3; part++) {
        const struct wire_value *item = wire_first(p->parts[part]);
        for (uint32_t i = 0; i < counts[part]; i++, item = wire_next(item)) {
            if (!(part == 0 ? take_condition(p, item, condition++)
                            : take_operation(p, item, operation++))) {
                return refuse_part(p, part, i);
            }
        }
    }
    return wire_finish_span(p, partners);
}

/* An operation has two places in the iteration, for its node and for its lock. */
bool wire_txn_next_name(const struct wire_request *txn, uint32_t *at,
                        struct wire_text *ret_name)
{
    const uint32_t of_operations = 2 * (txn->then_count + txn->otherwise_count);
    while (*at < of_operations) {
        const uint32_t i = *at / 2;
        const struct wire_request *r =
            i < txn->then_count ? &txn->then[i] : &txn->otherwise[i - txn->then_count];
        *ret_name = *at % 2 == 0 ? r->name : r->guard.name;
        ++*at;
        if (ret_name->data != NULL) {
            return true;
        }
    }
    if (*at - of_operations >= txn->conditions_count) {
        return false;
    }
    const struct wire_condition *c = &txn->conditions[*at - of_operations];
    *ret_name = c->test == WIRE_IF_HELD ? c->guard.name : c->name;
    ++*at;
    return true;
}
