/* SPDX-License-Identifier: Apache-2.0
 *
 * unpack.h -- reads a file or pipe, and removes its compression: gzip, bzip2, xz or zstd.
 *
 * A checksum follows the data that it covers.  So the data are verified only when
 * unpack_next() has returned 0.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_UNPACK_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_UNPACK_H

#include "tools/lockctl/commands/tree/archive_library.h"

#include <stdint.h>
#include <sys/types.h>

struct unpack;

/* Begins to read from `fd`, or returns NULL on failure.  All functions write the reason for a
 * failure to `why`, which must outlive the result. */
struct unpack *unpack_open(int fd, char why[ARCHIVE_WHY_MAX]);

/* Doesn't close the descriptor.  Takes NULL. */
void unpack_free(struct unpack *u);

/* Whether the first piece has these bytes at this offset.  Call it only before
 * unpack_next(). */
bool unpack_has(const struct unpack *u, size_t at, const char *magic);

bool unpack_is_compressed(const struct unpack *u);

/* How many bytes were read from the descriptor. */
uint64_t unpack_input_bytes(const struct unpack *u);

/* Returns the size of the next piece, which is valid until the next call.  All pieces but the
 * last have ARCHIVE_BUFFER_SIZE bytes.  Returns 0 at the end, and less on failure. */
ssize_t unpack_next(struct unpack *u, const void **ret_data);

#endif
