/* SPDX-License-Identifier: Apache-2.0
 *
 * members.h -- typed access to the members of a server's line, for replies and notifications.
 * Private to libclient/shared/wire/.
 *
 * Known members must have the right form.  Unknown ones are ignored, so that a newer cell can
 * add members.  (In requests, unknown members are refused.)
 */
#ifndef LIBCLIENT_SHARED_WIRE_MEMBERS_H
#define LIBCLIENT_SHARED_WIRE_MEMBERS_H

#include "libclient/shared/wire/json.h"

/* A server's line while it is being parsed. */
struct wire_input {
    char *at; /* Next free byte of the scratch block, which has room for the whole result. */
    char *detail; /* Why the line was refused. */
};

/* Sets `detail`.  Returns false, so that a parser can `return wire_refuse_member(...)`. */
bool wire_refuse_member(struct wire_input *in, const char *name);

/* Takes `size` bytes from the scratch block.  Take structs before bytes, so that they are
 * aligned. */
void *wire_take_scratch(struct wire_input *in, size_t size);

bool wire_take_number(struct wire_input *in, const struct wire_value *object, const char *name,
                      uint64_t *ret_number);
bool wire_take_text(struct wire_input *in, const struct wire_value *object, const char *name,
                    struct wire_text *ret_text);
bool wire_take_bool(struct wire_input *in, const struct wire_value *object, const char *name,
                    bool *ret_bool);
bool wire_take_hex(struct wire_input *in, const struct wire_value *object, const char *name,
                   uint64_t *ret_number);

/* Optional members: true if the member is missing or has the right form. */
bool wire_maybe_number(struct wire_input *in, const struct wire_value *object, const char *name,
                       uint64_t *ret_number);
bool wire_maybe_text(struct wire_input *in, const struct wire_value *object, const char *name,
                     struct wire_text *ret_text);
bool wire_maybe_bool(struct wire_input *in, const struct wire_value *object, const char *name,
                     bool *ret_bool);

/* Content: a string under `name`, or base64 under `name_base64`, which is decoded into the
 * scratch block. */
bool wire_take_content(struct wire_input *in, const struct wire_value *object, const char *name,
                       const char *name_base64, struct wire_text *ret_content);

/* A node's metadata, from the member `stat`. */
bool wire_read_stat(struct wire_input *in, const struct wire_value *object,
                    struct wire_stat *ret_stat);

/* A quota.  wire_read_quota() takes it from an optional member; `ret_quota` is in the scratch
 * block then; NULL: there is none. */
bool wire_take_quota_of(struct wire_input *in, const struct wire_value *object,
                        struct wire_quota *ret_quota);
bool wire_read_quota(struct wire_input *in, const struct wire_value *object, const char *name,
                     const struct wire_quota **ret_quota);

/* The result of node.txn, and what it takes from the scratch block. */
bool wire_read_results(struct wire_input *in, const struct wire_value *result,
                       struct wire_reply *reply);
size_t wire_results_scratch(const struct wire_value *result);

/* Those of `cell`, `bind`, `group_epoch` and `ticket` that `object` has. */
bool wire_read_directions(struct wire_input *in, const struct wire_value *object,
                          struct wire_reply *reply);

/* The results of cell.status (status.c), cell.overview (overview.c) and cell.backup
 * (operator.c).  They are stored in the scratch block, with everything that they point at. */
bool wire_take_status(struct wire_input *in, const struct wire_value *result,
                      const struct wire_status **ret_status);
bool wire_take_overview(struct wire_input *in, const struct wire_value *result,
                        const struct wire_overview **ret_overview);

/* What wire_take_overview() takes from the scratch block. */
size_t wire_overview_scratch(const struct wire_value *result);

/* The result of session.list (sessions.c), and what it takes from the scratch block. */
bool wire_read_sessions(struct wire_input *in, const struct wire_value *result,
                        const struct wire_sessions **ret_list);
size_t wire_sessions_scratch(const struct wire_value *result);

/* The member `reservations` of cell.overview (reservations.c). */
void wire_put_reservations(struct wire_buffer *b, const struct wire_overview *o);
bool wire_take_reservations(struct wire_input *in, const struct wire_value *result,
                            struct wire_overview *o);
size_t wire_reservations_scratch(const struct wire_value *result);

bool wire_take_part(struct wire_input *in, const struct wire_value *result,
                    const struct wire_snapshot_piece **ret_part);

#endif
