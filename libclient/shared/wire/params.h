/* SPDX-License-Identifier: Apache-2.0
 *
 * params.h -- a request while it is being parsed.  Private to request.c and to the files that
 * parse parameters.
 */
#ifndef LIBCLIENT_SHARED_WIRE_PARAMS_H
#define LIBCLIENT_SHARED_WIRE_PARAMS_H

#include "libclient/shared/wire/json.h"

struct wire_parse {
    struct wire_memory *memory;
    struct wire_request request;
    struct wire_refusal refusal;
    /* NODE_TXN: its lists, which wire_take_txn() parses, and where their decoded contents go.
     */
    const struct wire_value *parts[3];
    const struct wire_value *partners;
    char *contents;
    /* `request` is an operation of this transaction; NULL: it stands alone. */
    const struct wire_request *txn;
};

/* Sets the refusal.  Returns false, so that a parser can `return wire_refuse(...)`. */
__attribute__((format(printf, 3, 4))) bool
wire_refuse(struct wire_parse *p, enum wire_error error, const char *format, ...);

/* For "%.*s": how many bytes of a client's `word` a refusal repeats. */
int wire_quoted_size(struct wire_text word);

/* Parse a value of a common type.  The refusal names the parameter. */
bool wire_param_text(struct wire_parse *p, const char *name, const struct wire_value *value,
                     struct wire_text *ret_text);
bool wire_param_bool(struct wire_parse *p, const char *name, const struct wire_value *value,
                     bool *ret_bool);
bool wire_param_number(struct wire_parse *p, const char *name, const struct wire_value *value,
                       uint64_t *ret_number);
bool wire_param_range(struct wire_parse *p, const char *name, const struct wire_value *value,
                      uint64_t min, uint64_t max, uint64_t *ret_number);

/* For ids and limits, which are never 0. */
bool wire_param_positive(struct wire_parse *p, const char *name, const struct wire_value *value,
                         uint64_t *ret_number);

/* Parses the parameters of p->request.method; `params` may be NULL.  False: refused. */
bool wire_take_params(struct wire_parse *p, const struct wire_value *params);

/* Parses the content of a request or a condition from base64. */
bool wire_take_base64(struct wire_parse *p, const char *name, const struct wire_value *value,
                      struct wire_text *ret_content);

/* The request that a client sends without any parameters. */
struct wire_request wire_request_of(enum operation method);

/* txn.c: conditions on locks, and transactions.  wire_check_guard() checks that "if_lock" has a
 * session.  wire_take_list() notes a list of a transaction, and wire_take_txn() parses all of
 * them. */
bool wire_take_if_held(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_take_if_lock(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_check_guard(struct wire_parse *p, const struct wire_guard *guard, const char *name,
                      const char *other);
bool wire_take_list(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_take_txn(struct wire_parse *p);

/* read_params.c: parameters of reads.  wire_check_read() checks them against each other. */
bool wire_take_level(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_take_min_revision(struct wire_parse *p, const char *name,
                            const struct wire_value *value);
bool wire_take_read_wait_ms(struct wire_parse *p, const char *name,
                            const struct wire_value *value);
bool wire_take_max_age_ms(struct wire_parse *p, const char *name,
                          const struct wire_value *value);
bool wire_take_cache(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_check_read(struct wire_parse *p, const struct wire_value *params);

/* operator.c: parameters of member.*, cell.* and client.identify. */
bool wire_take_replica(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_take_history(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_take_principal(struct wire_parse *p, const char *name,
                         const struct wire_value *value);
bool wire_take_quota(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_check_configure(struct wire_parse *p);
bool wire_take_address(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_take_slot(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_take_at(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_take_max_level(struct wire_parse *p, const char *name,
                         const struct wire_value *value);
bool wire_take_stored_age(struct wire_parse *p, const char *name,
                          const struct wire_value *value);
bool wire_check_backup(struct wire_parse *p);
bool wire_take_credential(struct wire_parse *p, const char *name,
                          const struct wire_value *value);

/* group.c: parameters of session.bind and group.take, and `home` and `sessions` of node.txn.
 * wire_take_sessions() notes the list.  wire_finish_span() parses it into `partners`, once the
 * transaction's other lists are parsed. */
bool wire_take_home(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_take_sessions(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_finish_span(struct wire_parse *p, struct wire_partner *partners);
bool wire_take_binding(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_check_binding(struct wire_parse *p);
bool wire_take_ticket(struct wire_parse *p, const char *name, const struct wire_value *value);

/* sessions.c: parameters of session.list and session.end. */
bool wire_take_session_id(struct wire_parse *p, const char *name,
                          const struct wire_value *value);
bool wire_check_session_list(struct wire_parse *p);

/* watch.c: parameters of watch.add and watch.remove. */
bool wire_take_watches(struct wire_parse *p, const char *name, const struct wire_value *value);
bool wire_take_unwatch(struct wire_parse *p, const char *name, const struct wire_value *value);

#endif
