/* SPDX-License-Identifier: Apache-2.0
 *
 * json.h -- parses a line into JSON values, and gives typed access to them.  Private to
 * libclient/shared/wire/.
 */
#ifndef LIBCLIENT_SHARED_WIRE_JSON_H
#define LIBCLIENT_SHARED_WIRE_JSON_H

#include "libclient/shared/wire/value.h"

struct wire_json {
    const struct wire_value *root; /* An object, owned by the wire_memory. */
    struct bytes id;           /* As written in the line; empty if there is none. */
};

/* Parses a line whose top level must be an object.  If it fails, `ret_detail` has the
 * reason. */
enum wire_error wire_json_load(struct wire_memory *m, struct bytes line,
                               struct wire_json *ret_json, char ret_detail[WIRE_DETAIL_MAX]);

/* The same without wire_plain_load().  wire_json_load() uses it for lines that are not in the
 * plain form. */
enum wire_error wire_jansson_load(struct wire_memory *m, struct bytes line,
                                  struct wire_json *ret_json, char ret_detail[WIRE_DETAIL_MAX]);

/* Returns the scratch block, with room for at least `size` bytes; NULL: out of memory.  Its
 * content is preserved.  It moves only if it has to grow. */
char *wire_scratch(struct wire_memory *m, size_t size);

/* Is `value` an integer from 0 to WIRE_NUMBER_MAX? */
bool wire_json_number(const struct wire_value *value, uint64_t *ret_number);

/* Is `value` an array of two such numbers? */
bool wire_json_pair(const struct wire_value *value, uint64_t *ret_first, uint64_t *ret_last);

/* Is `value` a string?  `ret_text` is borrowed from the wire_memory. */
bool wire_json_text(const struct wire_value *value, struct bytes *ret_text);

/* Is this a valid request id?  It must be a string, null, or a number between -2^53 and 2^53,
 * of at most WIRE_ID_MAX bytes as written in the line. */
bool wire_json_id(const struct wire_json *json);

/* For an X(id, name) map in a function with a parameter `word`: returns the id of that name. */
#define WIRE_RETURN_IF_NAMED(id, name)                                                         \
    if (WIRE_TEXT_IS(word, name)) {                                                            \
        return id;                                                                             \
    }

/* Is `text` the key of a session, "ID-SECRET", with an id other than 0?  `ret_secret` is borrowed
 * from `text`. */
bool wire_session_of(struct bytes text, uint64_t *ret_session,
                     struct bytes *ret_secret);

#endif
