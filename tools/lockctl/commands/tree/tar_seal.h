/* SPDX-License-Identifier: Apache-2.0
 *
 * tar_seal.h -- a checksum for tar archives, whose format has none for contents.
 *
 * The *seal* is in the 12 unused bytes at the end of the last entry's header, which other programs
 * ignore.  It has the header's block number and the XXH3 of all entries:
 *
 *     first header, with a flag | ... | last header, with the seal | content | blocks of zeros
 *
 * The flag, in the same bytes of the first header, announces the seal, so that its loss is noticed.
 * tar --append keeps the seal valid for the entries before it.  tar --delete may keep the flag, and
 * drop the seal or move it to a different block, where it doesn't count.  But tar writes whole
 * records of 20 blocks, and an export never has such a length; so only those may lack the seal.
 *
 * lockctl 0.4.0 wrote a different flag, and a *trailing seal*: a block after the archive's end with
 * "lockctl checksum xxh3 0123456789abcdef\n", the XXH3 of all blocks before it.  That is verified,
 * but not written, because tar --ignore-zeros takes the block for a damaged header.
 */
#ifndef TOOLS_LOCKCTL_COMMANDS_TREE_TAR_SEAL_H
#define TOOLS_LOCKCTL_COMMANDS_TREE_TAR_SEAL_H

#include "tools/lockctl/commands/tree/archive_library.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    TAR_BLOCK = 512,
    TAR_MAGIC_AT = 257,
    TAR_SIZE_AT = 124,
    TAR_SIZE_SIZE = 12,
    TAR_END_SIZE = 2 * TAR_BLOCK,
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

/* Instead of tar_seal_add(), takes the last entries of an archive that is written, and seals them.
 * `is_partial`: the export lacks nodes.  Returns how many bytes of zeros must follow the archive's
 * end. */
size_t tar_seal_finish(struct tar_seal *s, uint8_t *entries, size_t size, bool is_partial);

/* Whether the seal of an archive that was read marks it as an export that lacks nodes. */
bool tar_seal_is_partial(const struct tar_seal *s);

/* Whether an archive that was read completely has only zeros, as a crash may leave a file, and
 * isn't as long as an empty archive: two blocks, or one record. */
bool tar_seal_is_wiped(const struct tar_seal *s);

/* Checks an archive that was read completely, and whose entries end at `entries_size`.  Returns
 * false, with the reason in `why`, unless it is intact.  Only text may follow its end. */
bool tar_seal_check(const struct tar_seal *s, uint64_t entries_size, char why[ARCHIVE_WHY_MAX]);

#endif
