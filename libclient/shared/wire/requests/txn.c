/* SPDX-License-Identifier: Apache-2.0
 *
 * txn.c -- the parameters of node.txn: conditions, operations and, for a cross-cell transaction,
 * the coordinator's name (`home`) and the client's sessions in the other cells.
 */
#include "libclient/shared/wire/requests/params.h"

/* --------------------------------------------------------------- conditions */

/* A condition has one member whose row has a `test`.  The rows `exists` and `locked` stand for two
 * tests each: their own if the value is true, and the opposite one if it is false. */
static enum lease_test opposite_of(enum lease_test test)
{
    return test == LEASE_IF_EXISTS ? LEASE_IF_MISSING : test == LEASE_IF_LOCKED ? LEASE_IF_FREE : 0;
}

static void print_if_tested(struct wire_output *out, const struct wire_field *field,
                            const void *record)
{
    const struct lease_condition *c = record;
    if (c->test == field->test || c->test == opposite_of(field->test)) {
        wire_print_member(out, field, record);
    }
}

static void print_truth(struct wire_buffer *b, const struct wire_field *field, const void *record)
{
    wire_printf(b, "%s", wire_load(record, field->member) == field->test ? "true" : "false");
}

/* check_condition() stores the test. */
static bool parse_truth(const struct wire_value *value, const struct wire_field *field,
                        void *record)
{
    (void)field, (void)record;
    return wire_is_bool(value);
}

static const struct wire_codec truth_codec = {
    .print = print_truth, .parse = parse_truth, .schema = "{\"type\":\"boolean\"}"};

static bool tests_node(const void *record)
{
    return ((const struct lease_condition *)record)->test != LEASE_IF_HELD;
}

static bool guard_has_no_token(const void *record)
{
    return ((const struct lease_condition *)record)->guard.token == 0;
}

static bool check_condition(struct wire_parse *p, const struct wire_value *object, void *record);

#define TESTS(test_) .test = (test_), .print = print_if_tested
#define WIRE_RECORD struct lease_condition
static const struct wire_table wire_condition_table = {
    .noun = "a condition", .check = check_condition, WIRE_ROWS(
    WIRE_FIELD(TEXT, path, "name", LENIENT, "The node to test, except with `held` and `lock`.",
               .print_when = tests_node),
    WIRE_FIELD(CUSTOM, test, "exists", LENIENT, "The node exists or, with false, is missing.",
               TESTS(LEASE_IF_EXISTS), .codec = &truth_codec, .expected = "true or false"),
    WIRE_FIELD(NUMBER, number, "generation", LENIENT,
               "The node has this generation; 0: it is missing.", TESTS(LEASE_IF_GENERATION)),
    WIRE_FIELD(NUMBER, number, "instance", LENIENT, "The node is this instance.",
               TESTS(LEASE_IF_INSTANCE), .min = 1),
    WIRE_FIELD(CONTENT, content, "content", LENIENT, "The node has exactly this content.",
               TESTS(LEASE_IF_CONTENT)),
    WIRE_FIELD(CUSTOM, test, "locked", LENIENT,
               "The node's lock is held or in its lock-delay; with false, neither.",
               TESTS(LEASE_IF_LOCKED), .codec = &truth_codec, .expected = "true or false"),
    PARAMS_GUARD("lock", "held", "The request's session holds this lock.",
                 "The lock of this sequencer is still held.", guard_has_no_token,
                 TESTS(LEASE_IF_HELD)))};
#undef WIRE_RECORD

static bool check_condition(struct wire_parse *p, const struct wire_value *object, void *record)
{
    struct lease_condition *c = record;
    assert(object != NULL); /* Only a method's parameters can be missing. */
    const struct wire_value *value = wire_first(object);
    for (uint32_t left = object->count; left > 0; left--, value = wire_next(value)) {
        const enum lease_test test = wire_find_field(&wire_condition_table, value->name)->test;
        if (test != 0 && c->test != 0) {
            return wire_refuse(p, "a condition tests one thing; write one condition for each");
        }
        if (test != 0) {
            c->test = wire_is(value, WIRE_TYPE_FALSE) ? opposite_of(test) : test;
        }
    }
    if (c->test == 0 || (c->path.data == NULL) != (c->test == LEASE_IF_HELD)) {
        return wire_refuse(p, "a condition has \"name\" and one of exists, generation, instance, "
                              "content and locked, or only \"held\" or \"lock\"");
    }
    return wire_check_guard(p, object, "lock", "held");
}

/* --------------------------------------------------------------- operations */

const enum operation wire_op_methods[WIRE_OP_METHODS] = {
    OP_NODE_PUT, OP_NODE_CREATE, OP_NODE_DELETE, OP_NODE_SET_ACL, OP_NODE_GET};

#define OP_WORDS "put, create, delete, set_acl or get"

static bool refuse_op(struct wire_parse *p, struct bytes op)
{
    wire_refuse(p, "\"op\" must be " OP_WORDS ", not \"%.*s\"", wire_quoted_size(op), op.chars);
    const size_t prefix = strlen(WIRE_OP_PREFIX);
    if (op.size > prefix && memcmp(op.chars, WIRE_OP_PREFIX, prefix) == 0) {
        op = bytes_of(op.chars + prefix, op.size - prefix);
    }
    const char *names[WIRE_OP_METHODS];
    for (size_t i = 0; i < WIRE_OP_METHODS; i++) {
        names[i] = wire_op_name(wire_op_methods[i]);
    }
    return wire_suggest(p, op, names, WIRE_OP_METHODS);
}

static bool take_operation(struct wire_parse *p, const struct wire_table *table,
                           const struct wire_value *object, void *record)
{
    struct bytes op;
    if (!wire_json_text(wire_member(object, "op"), &op)) {
        return wire_refuse(p, "an operation is an object with \"op\", which is " OP_WORDS);
    }
    for (size_t i = 0; i < WIRE_OP_METHODS; i++) {
        const char *name = wire_op_name(wire_op_methods[i]);
        if (wire_text_is(op, name, strlen(name))) {
            *(struct wire_request *)record = wire_request_of(wire_op_methods[i]);
            p->in_operation = true;
            const bool taken = wire_take_members(p, table->select(record), object, record);
            p->in_operation = false;
            return taken;
        }
    }
    return refuse_op(p, op);
}

/* The record of an operation may have a session, because the client wraps some plain writes in
 * a transaction.  Only the transaction itself prints its session. */
static void print_operation(struct wire_output *out, const struct wire_table *table,
                            const struct wire_request *operation)
{
    for (uint32_t row = 0; row < table->count; row++) {
        const struct wire_field *f = &table->fields[row];
        if (!f->not_in_operation && wire_is_printed(out, f, operation)) {
            (f->print != NULL ? f->print : wire_print_member)(out, f, operation);
        }
    }
}

static void print_operations(struct wire_output *out, const struct wire_field *field,
                             const void *record)
{
    const struct wire_request *const *list = wire_at(record, field->member);
    const uint64_t count = wire_load(record, field->count);
    struct wire_buffer *b = out->buffer;
    wire_print_key(b, field);
    WIRE_PUT(b, "[");
    for (uint64_t i = 0; i < count; i++) {
        const struct wire_request *operation = &(*list)[i];
        wire_put_comma(b);
        WIRE_PUT(b, "{\"op\":");
        wire_put_string(b, wire_word(wire_op_name(operation->method)));
        print_operation(out, field->table->select(operation), operation);
        WIRE_PUT(b, "}");
    }
    WIRE_PUT(b, "]");
}

static const struct wire_table *table_of_operation(const void *record)
{
    return wire_method_params(((const struct wire_request *)record)->method);
}

static const struct wire_table operation_table = {.record_size = sizeof(struct wire_request),
                                                  .select = table_of_operation};

/* ---------------------------------------------------- sessions in other cells */

#define WIRE_RECORD struct wire_partner
static const struct wire_table wire_partner_table = {.noun = "a session in another cell", WIRE_ROWS(
    PARAM_ID("cell", cell, "cell", REQUIRED, "The id of the other cell."),
    PARAM_SESSION_KEY(REQUIRED, "The key that session.open returned in that cell."))};
#undef WIRE_RECORD

static bool check_partners(struct wire_parse *p, const struct wire_request *request)
{
    for (uint32_t i = 0; i < request->txn.partners_count; i++) {
        for (uint32_t before = 0; before < i; before++) {
            if (request->txn.partners[before].cell == request->txn.partners[i].cell) {
                return wire_refuse(
                    p, "sessions[%u] has the cell of sessions[%u]; send one session for each cell",
                    i, before);
            }
        }
    }
    return request->txn.partners_count == 0 || request->has_session ||
           wire_refuse(p, "\"sessions\" requires the parameter \"session\"");
}

/* ------------------------------------------------------------- transactions */

/* Parses any list of a transaction, and names a refused element before the reason.  It counts the
 * conditions and operations first, so that too many are refused at once. */
static bool take_list(struct wire_parse *p, const struct wire_field *field,
                      const struct wire_value *value, void *record)
{
    const uint32_t total = wire_count(wire_member(p->params, "if")) +
                           wire_count(wire_member(p->params, "then")) +
                           wire_count(wire_member(p->params, "else"));
    if (total > LEASE_TXN_MAX) {
        return wire_refuse(p, "a transaction has at most %d conditions and operations, not %u",
                           LEASE_TXN_MAX, total);
    }
    if (wire_take_list(p, field, value, record,
                       field->table == &operation_table ? take_operation : wire_take_element)) {
        return true;
    }
    if (wire_load(record, field->member) == 0) {
        return false; /* The list itself was refused, not an element. */
    }
    const struct wire_refusal reason = p->refusal;
    return wire_refuse(p, "%s[%u]: %s", field->name, (unsigned)wire_load(record, field->count),
                       reason.detail);
}

static bool check_home(struct wire_parse *p, const struct wire_request *request)
{
    struct bytes name;
    for (uint32_t at = 0; wire_txn_next_name(request, &at, &name);) {
        if (wire_text_is(request->txn.coordinating_name, name.chars, name.size)) {
            return true;
        }
    }
    return wire_refuse(p, "\"home\" must be one of the transaction's names, in the same spelling");
}

static bool check_txn(struct wire_parse *p, const struct wire_value *params, void *record)
{
    const struct wire_request *request = record;
    (void)params;
    if (request->txn.then_count + request->txn.otherwise_count == 0) {
        return wire_refuse(p, "a transaction needs an operation in \"then\" or \"else\"");
    }
    return wire_check_command(p) && check_partners(p, request) &&
           (request->txn.coordinating_name.data == NULL || check_home(p, request));
}

#define WIRE_RECORD struct wire_request
WIRE_PARAMS(OP_NODE_TXN, "Reads and writes several nodes atomically.", check_txn,
    PARAMS_COMMAND(OPTIONAL),
    WIRE_LIST(wire_condition, txn.conditions, "if", OPTIONAL, "The conditions.",
              .max = LEASE_TXN_MAX, .take = take_list),
    WIRE_LIST(operation, txn.then, "then", LENIENT,
              "The operations to execute if all conditions hold.",
              .max = LEASE_TXN_MAX, .take = take_list, .print = print_operations),
    WIRE_LIST(operation, txn.otherwise, "else", OPTIONAL, "The operations to execute otherwise.",
              .max = LEASE_TXN_MAX, .take = take_list, .print = print_operations),
    WIRE_FIELD(TEXT, txn.coordinating_name, "home", OPTIONAL,
               "In a group: one of the transaction's names, whose cell is the coordinator."),
    WIRE_LIST(wire_partner, txn.partners, "sessions", OPTIONAL,
              "In a group: the client's sessions in the other cells.", .max = GROUP_CELLS_MAX,
              .take = take_list));

/* An operation has two positions in the iteration, for its node and for its guard's lock. */
bool wire_txn_next_name(const struct wire_request *request, uint32_t *at, struct bytes *ret_name)
{
    const struct wire_txn *txn = &request->txn;
    const uint32_t of_operations = 2 * (txn->then_count + txn->otherwise_count);
    while (*at < of_operations) {
        const uint32_t i = *at / 2;
        const struct wire_request *r =
            i < txn->then_count ? &txn->then[i] : &txn->otherwise[i - txn->then_count];
        *ret_name = *at % 2 == 0 ? r->name : r->guard.path;
        ++*at;
        if (ret_name->data != NULL) {
            return true;
        }
    }
    if (*at - of_operations >= txn->conditions_count) {
        return false;
    }
    const struct lease_condition *c = &txn->conditions[*at - of_operations];
    *ret_name = c->test == LEASE_IF_HELD ? c->guard.path : c->path;
    ++*at;
    return true;
}
