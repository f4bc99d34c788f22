/* SPDX-License-Identifier: Apache-2.0
 *
 * acl_diff.h -- compares two cells' ACL nodes, and turns the differences into orders.
 */
#ifndef LOCKD_STEWARD_ACL_DIFF_H
#define LOCKD_STEWARD_ACL_DIFF_H

#include "lease/group/acl_copy.h"

/* A growing buffer, which owns `data`.  `failed` is set if memory has run out. */
struct acl_buffer {
    uint8_t *data;
    size_t size, capacity;
    bool failed;
};

void acl_buffer_append(struct acl_buffer *buffer, const void *data, size_t size);

/* Leaves the buffer empty and usable. */
void acl_buffer_free(struct acl_buffer *buffer);

static inline struct bytes acl_buffer_bytes(const struct acl_buffer *buffer)
{
    return bytes_of(buffer->data, buffer->size);
}

/* Compares paths in the order of a depth-first walk. */
int acl_path_compare(struct bytes a, struct bytes b);

struct acl_diff_input {
    struct bytes originals, copies; /* The entries of all pages, validated and in order. */
    uint64_t root, epoch;           /* For the head of each order. */
    bool only_deletions;
    /* Called for each node that differs.  `revision` is the copy's revision; 0: no copy exists. */
    void (*differs)(void *context, struct bytes path, uint64_t revision);
    void *context;
};

/* Appends the data of each GROUP_COPY_ACLS that is needed to `ret_orders`, as write_bytes() would.
 * They must be executed in this sequence.  Returns false if out of memory. */
bool acl_diff(const struct acl_diff_input *input, struct acl_buffer *ret_orders);

#endif
