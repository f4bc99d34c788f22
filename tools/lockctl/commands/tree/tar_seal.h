/* SPDX-License-Identifier: Apache-2.0
 *
 * tar_seal.h -- a checksum for tar archives, whose format has none for contents.
 *
 * The *seal* is a block after the archive's end, with the XXH3 of all blocks before it.  Other
 * programs don't read that far, and an archive that they write has no seal:
 *
 *     first header | ... | two blocks of zeros | "lockctl checksum xxh3 0123456789abcdef\n"
 *
 * A flag in unused bytes of the first header announces the seal, so that its loss is noticed.
 * tar --append and tar --delete keep the flag and drop the seal.  They write whole records of
 * 20 blocks, and a sealed archive never has such a length; so only they may lack the seal.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_TAR_SEAL_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_TAR_SEAL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    TAR_BLOCK = 512,
    TAR_MAGIC_AT = 257,
    TAR_SEAL_MAX = 2 * TAR_BLOCK,
};

struct tar_seal;

struct tar_seal *tar_seal_new(void);
/* Takes NULL. */
void tar_seal_free(struct tar_seal *s);

/* Hashes the next bytes of an archive that is written or read: full blocks, except at its
 * end. */
void tar_seal_add(struct tar_seal *s, const uint8_t *data, size_t size);

/* Announces the seal in the first block of an archive that is written.  Call it before
 * tar_seal_add(). */
void tar_seal_announce(uint8_t header[TAR_BLOCK]);

/* Sets the checksum that the tar format has in each header. */
void tar_set_header_sum(uint8_t header[TAR_BLOCK]);

/* Produces the blocks to write after the archive's end, and returns their size. */
size_t tar_seal_finish(struct tar_seal *s, uint8_t ret_blocks[TAR_SEAL_MAX]);

/* Whether an archive that was read completely has only zeros, as a crash may leave a file, and
 * isn't as long as an empty archive: two blocks, or one record. */
bool tar_seal_is_wiped(const struct tar_seal *s);

/* Checks an archive that was read completely, and whose entries end at `entries_size`.  Returns
 * how it is damaged, or NULL if it is intact. */
const char *tar_seal_check(const struct tar_seal *s, uint64_t entries_size);

#endif
