/* SPDX-License-Identifier: Apache-2.0
 *
 * tags.h -- stores the JSON ids of outstanding requests.
 *
 * The service identifies a request by a tag.  The client identifies it by any JSON value as its
 * id, which the reply must repeat exactly.  Released tags are reused, so a request normally
 * allocates no memory.
 */
#ifndef LOCKD_CLIENTS_TAGS_H
#define LOCKD_CLIENTS_TAGS_H

#include <stdbool.h>
#include <stdint.h>

#include "libclient/shared/wire/wire.h"

struct tags;

enum tag_kind {
    TAG_PLAIN,
    TAG_PATIENT, /* The reply may take long by design. */
    TAG_LARGE,   /* The reply may be large. */
};

/* The tags of one connection.  Must be zeroed before use. */
struct tag_list {
    uint32_t first;
    uint32_t count;          /* Tags of all kinds. */
    uint32_t patient, large; /* Tags of these kinds. */
    size_t command_bytes;    /* Size of the commands that aren't patient. */
};

struct tags *tags_new(void); /* NULL: out of memory. */
void tags_free(struct tags *t);

/* Stores a copy of `id` for `client`, and returns its tag.  `command_bytes` is the size of the
 * request if it is a command, else 0.  Returns 0 if there is no memory. */
uint32_t tags_take(struct tags *t, struct tag_list *list, uint64_t client, struct bytes id,
                   enum tag_kind kind, uint32_t command_bytes);

/* Returns the id stored under `tag`, borrowed until the tag is released.  False: `client` has
 * no such tag. */
bool tags_find(const struct tags *t, uint64_t tag, uint64_t client, struct bytes *ret_id);

/* `tag` must be in use. */
void tags_be_patient(struct tags *t, struct tag_list *list, uint64_t tag);
void tags_release(struct tags *t, struct tag_list *list, uint64_t tag);
void tags_release_all(struct tags *t, struct tag_list *list);

#endif
