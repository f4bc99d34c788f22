/* SPDX-License-Identifier: Apache-2.0
 *
 * archive_file.h -- reads a tar or zip archive, which may be compressed, and verifies it.
 *
 * Some checksums are at the very end.  So entries may be damaged until archive_file_next() has
 * returned ARCHIVE_FILE_OVER.
 */
#ifndef TOOLS_LOCKCTL_TREE_ARCHIVE_FILE_H
#define TOOLS_LOCKCTL_TREE_ARCHIVE_FILE_H

#include "tools/lockctl/tree/spool.h"

#include <sys/types.h>

struct archive_file;

/* An entry of an archive. */
struct archived {
    const char *name;  /* As it is there, with any bytes; valid until the next entry.  NULL: it
                        * can't be decoded. */
    bool directory;    /* Else it is a file, unless `other` is set. */
    const char *other; /* What it is instead, and what to do about it. */
    bool has_size;
    uint64_t size;
    int64_t modified_ms; /* Unix time. */
};

/* Call archive_library_load() first.  A zip archive that is compressed or comes through a pipe
 * is copied to `spool`, which must be empty.  All functions write the reason of a failure to
 * `why`.  Both must outlive the result.  NULL: failed. */
struct archive_file *archive_file_open(int fd, struct spool *spool, char why[ARCHIVE_WHY_MAX]);

enum archive_file_next { ARCHIVE_FILE_ENTRY, ARCHIVE_FILE_OVER, ARCHIVE_FILE_FAILED };
enum archive_file_next archive_file_next(struct archive_file *f, struct archived *ret_entry);

/* Reads the next bytes of the entry's content; 0: its end, below 0: failed. */
ssize_t archive_file_content(struct archive_file *f, void *buffer, size_t size);

/* How many bytes of the archive, as it is stored, were read so far. */
uint64_t archive_file_input_bytes(const struct archive_file *f);

/* Frees it, and doesn't close the descriptor.  Takes NULL. */
void archive_file_free(struct archive_file *f);

#endif
