/* SPDX-License-Identifier: Apache-2.0
 *
 * params.h -- the parameters of requests, as one table of fields (fields.h) for each method.
 *
 * The files of this folder have the tables by topic; parse.c is their parser.  A new parameter is
 * a member of struct wire_request and a row in its method's table.  Clients print parameters in
 * the order of the rows.  Rules that concern several parameters are in a table's `check`.
 */
#ifndef LIBCLIENT_SHARED_WIRE_REQUESTS_PARAMS_H
#define LIBCLIENT_SHARED_WIRE_REQUESTS_PARAMS_H

#include "libclient/shared/wire/fields_print.h"
#include "libclient/shared/wire/json.h"

/* ------------------------------------------------------------------ parsing */

/* A request while it is being parsed. */
struct wire_parse {
    struct wire_memory *memory;
    size_t line_size;
    const struct wire_value *params; /* NULL: the request has none. */
    struct wire_input input;         /* `scratch` is NULL until a parameter needs memory. */
    bool in_operation;               /* An operation of a transaction is being parsed. */
    struct wire_request request;
    struct wire_refusal refusal;
};

/* Sets the refusal.  Returns false, so that a parser can return the result. */
__attribute__((format(printf, 3, 4))) bool
wire_refuse_as(struct wire_parse *p, enum wire_error error, const char *format, ...);

#define wire_refuse(p, ...) wire_refuse_as(p, WIRE_INVALID_PARAMS, __VA_ARGS__)

/* Refuses a row's value with a sentence that states the row's type and bounds. */
bool wire_refuse_value(struct wire_parse *p, const struct wire_field *field);

/* Appends "; did you mean ...?" to the refusal if `typed` resembles one of the words.  Returns
 * false. */
bool wire_suggest(struct wire_parse *p, struct bytes typed, const char *const *words,
                  size_t count);

/* For "%.*s": how many bytes of a client's `word` a refusal repeats. */
int wire_quoted_size(struct bytes word);

/* Returns a request of `method` before its parameters are parsed.  The daemon reads some members
 * for every method, so these are "not given" even if the method's table lacks them. */
struct wire_request wire_request_of(enum operation method);

/* Returns the row for the member of this name; NULL: the table has none. */
const struct wire_field *wire_find_field(const struct wire_table *table, struct bytes name);

/* Parses a JSON value into `record`.  Like all parsers here it returns false if the request is
 * refused. */
typedef bool wire_taker(struct wire_parse *p, const struct wire_table *table,
                        const struct wire_value *value, void *record);

/* Parses the members of an object, and then calls the table's `check`.  Refuses unknown
 * members. */
wire_taker wire_take_members;

/* Parses an element of a list: an object, or the value of a bare table. */
wire_taker wire_take_element;

/* Parses the value of a LIST row, each element with `take`.  If an element is refused, the list's
 * count in the record is that element's index. */
bool wire_take_list(struct wire_parse *p, const struct wire_field *field,
                    const struct wire_value *value, void *record, wire_taker *take);

/* A row's `take` for a uint32_t that stores UINT32_MAX in place of any higher number. */
bool wire_take_clipped(struct wire_parse *p, const struct wire_field *field,
                       const struct wire_value *value, void *record);

/* ------------------------------------------------------------------- tables */

/* Defines the table of a method's parameters, and its printer.  `check_` may be NULL. */
#define WIRE_PARAMS(operation, doc_, check_, ...)                                              \
    static void operation##_print(struct wire_output *out, const void *request)                \
    {                                                                                          \
        wire_print_unrolled(out, &operation##_params, request);                                \
    }                                                                                          \
    const struct wire_table operation##_params = {                                             \
        .doc = doc_, .check = check_, .print_members = operation##_print, WIRE_ROWS(__VA_ARGS__)}

#define DECLARE_PARAMS(operation, name, command, traits)                                       \
    extern const struct wire_table operation##_params;
OPERATION_MAP(DECLARE_PARAMS)
#undef DECLARE_PARAMS

/* The methods that can be operations of a transaction.  An operation's `op` is the name of its
 * method without the prefix. */
#define WIRE_OP_PREFIX "node."
enum { WIRE_OP_METHODS = 5 };
extern const enum operation wire_op_methods[WIRE_OP_METHODS];

static inline const char *wire_op_name(enum operation method)
{
    return operation_name(method) + strlen(WIRE_OP_PREFIX);
}

/* ------------------------------------------------- rows that several tables have */

/* An optional string that is printed even if it is empty, unless its `data` is NULL. */
#define PARAM_STRING(member, name, ...)                                                        \
    WIRE_FIELD(TEXT, member, name, LENIENT, __VA_ARGS__, WIRE_WITH(member.chars))

/* An optional number whose absence is LEASE_ANY, because 0 has a meaning. */
#define PARAM_OR_ANY(member, name, ...)                                                        \
    WIRE_FIELD(NUMBER, member, name, OPTIONAL, __VA_ARGS__, .unset = LEASE_ANY)

/* The id of a cell or session; `owner` is one of these two words. */
#define PARAM_ID(owner, member, name, presence, doc)                                           \
    WIRE_FIELD(HEX, member, name, presence, doc, .min = 1,                                     \
               .expected = "the id of a " owner ": 16 hexadecimal digits, not all 0")

#define PARAM_NAME                                                                             \
    WIRE_FIELD(TEXT, name, "name", REQUIRED, "The node's name: /ls/CELL/PATH.",                \
               WIRE_WITH(name.chars))

#define PARAM_IF_INSTANCE                                                                      \
    PARAM_OR_ANY(if_instance, "if_instance", "Execute only on this instance of the node.")

#define PARAM_LIMIT(doc)                                                                       \
    WIRE_FIELD(NUMBER, limit, "limit", OPTIONAL, doc, .min = 1, .take = wire_take_clipped)

#define PARAM_HANDLE                                                                           \
    WIRE_FIELD(NUMBER, handle, "handle", OPTIONAL,                                             \
               "A number that tells several owners within one session apart; by default 0.")

#define PARAM_PARENTS                                                                          \
    WIRE_FIELD(BOOL, parents, "parents", OPTIONAL,                                             \
               "Also create the missing directories above a new node, atomically.")

#define PARAM_PRINCIPAL(doc)                                                                   \
    PARAM_STRING(owner, "principal", doc, .min = 1, .max = LEASE_PRINCIPAL_MAX,             \
                 .is_valid = wire_is_principal, .expected = "a principal",                     \
                 .hint = ", all printable, without blanks and #")

#define PARAM_SESSION_KEY(presence, ...)                                                       \
    WIRE_FIELD(CUSTOM, session, "session", presence, __VA_ARGS__,                              \
               .codec = &wire_session_key_codec, .text = WIRE_AT(secret),                      \
               .expected = "what session.open gave: 16 and 32 hexadecimal digits with a "      \
                           "hyphen between")

#define PARAM_SESSION(presence)                                                                \
    PARAM_SESSION_KEY(presence, "The key that session.open returned.", WIRE_FLAG(has_session), \
                      WIRE_WITH(has_session), .not_in_operation = true)

/* The parameters of every command, mainly those with which it is executed at most once. */
#define PARAMS_COMMAND(presence)                                                               \
    PARAM_SESSION(presence),                                                                   \
        WIRE_FIELD(NUMBER, request, "request", presence,                                       \
                   "The command's number in its session; a retry has the same number.",        \
                   .min = 1, WIRE_WITH(has_session), .not_in_operation = true),                \
        WIRE_FIELD(CUSTOM, ack_floor, "ack", LENIENT,                                          \
                   "[floor, [first, last], ...]: requests whose outcomes may be forgotten.",   \
                   WIRE_WITH(has_session), .print_when = wire_has_ack,                         \
                   .codec = &wire_ack_codec, .take = wire_take_ack, .not_in_operation = true), \
        WIRE_FIELD(BOOL, at_root, "at_root", OPTIONAL,                                         \
                   "In a group: for acl or the root, answer moved except in the root cell.",   \
                   .not_in_operation = true)

/* The two forms of a struct lease_guard.  The copy between threads finds the guard's name in the
 * first row, whichever form the guard has. */
#define PARAMS_GUARD(lock_name, held_name, lock_doc, held_doc, print_lock_when, ...)           \
    PARAM_STRING(guard.path, lock_name, lock_doc, .print_when = print_lock_when, __VA_ARGS__), \
        WIRE_FIELD(CUSTOM, guard, held_name, LENIENT, held_doc, WIRE_WITH(guard.token),        \
                   .codec = &wire_guard_codec, .expected = WIRE_EXPECTED_SEQUENCER, __VA_ARGS__)

#define WIRE_EXPECTED_SEQUENCER "what lock.acquire gave: NAME:MODE:TOKEN"

/* What these rows refer to, from sessions.c and locks.c. */
extern const struct wire_codec wire_ack_codec, wire_guard_codec;
bool wire_has_ack(const void *request);
bool wire_take_ack(struct wire_parse *p, const struct wire_field *field,
                   const struct wire_value *value, void *request);
bool wire_is_principal(struct bytes text);

/* Checks the rows of PARAMS_COMMAND(OPTIONAL) against each other. */
bool wire_check_command(struct wire_parse *p);

/* Checks the rows of PARAMS_GUARD(), whose names these are, against each other and against the
 * request's session. */
bool wire_check_guard(struct wire_parse *p, const struct wire_value *object,
                      const char *lock_name, const char *held_name);

#endif
