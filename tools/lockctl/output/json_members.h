/* SPDX-License-Identifier: Apache-2.0
 *
 * json_members.h -- for the files that print JSON: members that occur in several results.
 */
#ifndef TOOLS_LOCKCTL_OUTPUT_JSON_MEMBERS_H
#define TOOLS_LOCKCTL_OUTPUT_JSON_MEMBERS_H

#include "tools/lockctl/lockctl.h"

#include <jansson.h>

/* All numbers of a cell are below 2^53, so json_int_t has room. */
void set_number(json_t *object, const char *key, uint64_t number);
void set_text(json_t *object, const char *key, const char *text);
void set_true(json_t *object, const char *key);
/* Adds the bytes as member `key` if they are text, else as `key`_base64. */
void set_bytes(json_t *object, const char *key, const void *bytes, size_t size);

json_t *stat_of(const struct lockd_stat *stat);

/* A callback for json_dump_callback().  JSON allows the control characters from U+0080 to
 * U+009F unescaped.  But a terminal might interpret them, so this function escapes them. */
int put_json(const char *text, size_t size, void *file);

/* Prints and frees an object.  main() reports a failed write. */
void print_line(json_t *object);

#endif
